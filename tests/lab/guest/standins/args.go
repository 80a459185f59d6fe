package main

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// writeServiceArgs writes a service's arguments as k8sd does: one a line, with the value in quotes.
func writeServiceArgs(service string, args map[string]string) error {
	args = joinOptions().over(service, args)
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(args)) {
		fmt.Fprintf(&text, "--%s=%q\n", name, args[name])
	}
	return os.WriteFile(filepath.Join(snapArgs, service), []byte(text.String()), 0o600)
}

func httpsURL(host, port string) string { return "https://" + net.JoinHostPort(host, port) }

// etcdArgs are those of a member that joins the others (NAME=PEER_URL each), or of the founder if there are none.
func etcdArgs(name, address string, others []string) map[string]string {
	peer, client := httpsURL(address, etcdPeerPort), httpsURL(address, etcdClientPort)
	state := "existing"
	if len(others) == 0 {
		state = "new"
	}
	members := append([]string{name + "=" + peer}, others...)
	slices.Sort(members)
	return map[string]string{
		"advertise-client-urls":       client,
		"auto-tls":                    "false",
		"cert-file":                   etcdPKIDir + "/server.crt",
		"client-cert-auth":            "true",
		"data-dir":                    etcdDir + "/data",
		"initial-advertise-peer-urls": peer,
		"initial-cluster":             strings.Join(members, ","),
		"initial-cluster-state":       state,
		"key-file":                    etcdPKIDir + "/server.key",
		"listen-client-urls":          client + "," + localEtcd,
		"listen-peer-urls":            peer,
		"name":                        name,
		"peer-auto-tls":               "false",
		"peer-cert-file":              etcdPKIDir + "/peer.crt",
		"peer-client-cert-auth":       "true",
		"peer-key-file":               etcdPKIDir + "/peer.key",
		"peer-trusted-ca-file":        etcdPKIDir + "/ca.crt",
		"trusted-ca-file":             etcdPKIDir + "/ca.crt",
	}
}

// localDatastore is how this node's API server reaches its datastore.
func localDatastore() datastoreFlags {
	if !onEtcd {
		return datastoreFlags{servers: localK8sDqlite}
	}
	client := pkiDir + "/apiserver-etcd-client"
	return datastoreFlags{servers: localEtcd, ca: etcdPKIDir + "/ca.crt", cert: client + ".crt", key: client + ".key"}
}

// apiServerArgs are those of an API server that needs certificates: a real one, or one on etcd.
func apiServerArgs(address string) map[string]string {
	datastore := localDatastore()
	args := map[string]string{"advertise-address": address, "etcd-servers": datastore.servers, "secure-port": apiServerPort}
	if onEtcd {
		args["etcd-cafile"], args["etcd-certfile"], args["etcd-keyfile"] = datastore.ca, datastore.cert, datastore.key
	}
	if hasRealAPIServer() {
		maps.Copy(args, map[string]string{
			"authorization-mode":               "Node,RBAC",
			"client-ca-file":                   pkiDir + "/ca.crt",
			"kubelet-client-certificate":       pkiDir + "/admin.crt",
			"kubelet-client-key":               pkiDir + "/admin.key",
			"kubelet-preferred-address-types":  "InternalIP",
			"secure-port":                      realAPIPort,
			"service-account-issuer":           "https://kubernetes.default.svc",
			"service-account-key-file":         pkiDir + "/serviceaccount.key",
			"service-account-signing-key-file": pkiDir + "/serviceaccount.key",
			"service-cluster-ip-range":         "10.152.183.0/24",
			"tls-cert-file":                    pkiDir + "/" + apiServerCert + ".crt",
			"tls-private-key-file":             pkiDir + "/" + apiServerCert + ".key",
			// The lab looks for lost writes in a list of ConfigMaps, and a cache could still hold what etcd has lost.
			"watch-cache-sizes": "configmaps#0",
		})
	}
	return args
}

// leaderArgs are those of the controller manager or the scheduler, with the snap's times for the election.
func leaderArgs(service string) map[string]string {
	args := map[string]string{
		"authentication-kubeconfig":   adminConfig,
		"authorization-kubeconfig":    adminConfig,
		"kubeconfig":                  adminConfig,
		"leader-elect-lease-duration": bySnap("30s", "60s"),
		"leader-elect-renew-deadline": bySnap("15s", "30s"),
		"profiling":                   "false",
	}
	if service == "kube-controller-manager" {
		maps.Copy(args, map[string]string{
			"root-ca-file":                     pkiDir + "/ca.crt",
			"service-account-private-key-file": pkiDir + "/serviceaccount.key",
			"use-service-account-credentials":  "true",
		})
	}
	return args
}

// kubeletArgs are those of a real kubelet, which acts as the administrator.
func kubeletArgs(address string) map[string]string {
	if !hasWorkloads() {
		return nil
	}
	return map[string]string{
		"client-ca-file": pkiDir + "/ca.crt",
		"config":         "/usr/lib/two-node-ha-lab/kubelet.yaml",
		"kubeconfig":     adminConfig,
		"node-ip":        address,
	}
}

// proxyArgs are those of a real kube-proxy.
func proxyArgs() map[string]string {
	if !hasPodNetwork() {
		return nil
	}
	return map[string]string{"cluster-cidr": "10.1.0.0/16", "kubeconfig": adminConfig, "profiling": "false"}
}
