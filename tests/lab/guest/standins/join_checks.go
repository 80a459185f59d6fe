package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
)

// containerdState is made by containerd at its start, and outlives it until the next boot.
const containerdState = "/run/containerd"

// checkBeforeInit has k8sd's refusals of a node that is to begin or join a cluster.
func checkBeforeInit() error {
	ports := map[string]string{
		"kubelet": "10250", "kubelet-healthz": "10248", "kube-proxy-healthz": "10256", "kube-proxy-metrics": "10249",
		"kube-scheduler": "10259", "kube-controller-manager": "10257", "kube-apiserver": apiServerArgs("")["secure-port"],
	}
	if onEtcd {
		ports["etcd"], ports["etcd-peer"] = etcdClientPort, etcdPeerPort
	} else {
		ports["k8s-dqlite"] = k8sDqlitePort
	}
	for service, port := range ports {
		listener, err := net.Listen("tcp", ":"+port)
		if err != nil {
			return fmt.Errorf("pre-init checks failed: port %s (needed by: %s) is already in use: %w", port, service, err)
		}
		listener.Close()
	}
	return checkNoContainerd()
}

func checkNoContainerd() error {
	if installed(containerdState) {
		return fmt.Errorf("pre-init checks failed: the path '%s' for containerd's socket already exists", containerdState)
	}
	return nil
}

// checkVersion lets a node of another minor version in, as the beginning of an upgrade, and none of another patch version.
func checkVersion(own, cluster string) error {
	if own != cluster && strings.HasPrefix(cluster, strings.TrimRight(own, "0123456789")) {
		return fmt.Errorf("this node has a different patch version, %s, than the cluster's nodes, %s", own, cluster)
	}
	return nil
}

// upgradeMark makes a member report an in-place upgrade that has not finished.
const upgradeMark = "/run/lab-upgrade"

// clusterRefusal is why this member's cluster lets no node in. The node that joins learns it, not the one with the token.
func clusterRefusal() string {
	switch {
	case installed(upgradeMark):
		return "no node can join during an in-place upgrade"
	case installed(pkiDir+"/ca.crt") && !installed(pkiDir+"/ca.key"):
		return "an external CA makes no certificate for the kubelet"
	}
	return ""
}

// serveUpgrades is k8sd's list of upgrades in the API.
func serveUpgrades(w http.ResponseWriter, r *http.Request) {
	if !installed(upgradeMark) {
		http.NotFound(w, r)
		return
	}
	fmt.Fprint(w, `{"metadata": {}, "items": [{"metadata": {"name": "lab"}, "status": {"phase": "NodeUpgrade"}}]}`)
}

// installedVersion is that of the snap. Under the real snapd all revisions have the same.
func installedVersion() string {
	var meta struct{ Version string }
	if readYaml(snapRoot+"/current/meta/snap.yaml", &meta) == nil {
		return meta.Version
	}
	revision, _ := os.Readlink(snapRoot + "/current")
	return versionOf(revision)
}
