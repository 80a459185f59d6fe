package main

import (
	"fmt"
	"net"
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

// installedVersion is that of the snap. Under the real snapd all revisions have the same.
func installedVersion() string {
	var meta struct{ Version string }
	if readYaml(snapRoot+"/current/meta/snap.yaml", &meta) == nil {
		return meta.Version
	}
	revision, _ := os.Readlink(snapRoot + "/current")
	return versionOf(revision)
}
