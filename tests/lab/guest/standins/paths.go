package main

import "path/filepath"

// onMicroK8s tells which snap is installed. A node has only one.
var onMicroK8s = installed("/snap/microk8s")

// bySnap chooses between the value of the k8s snap and that of MicroK8s.
func bySnap[T any](k8s, microk8s T) T {
	if onMicroK8s {
		return microk8s
	}
	return k8s
}

// Where the snap keeps things on a node.
var (
	snapName          = bySnap("k8s", "microk8s")
	snapRoot          = "/snap/" + snapName
	snapData          = "/var/snap/" + snapName
	snapCommon        = snapData + "/common"
	revisionData      = snapData + "/current"
	snapArgs          = bySnap(snapCommon, revisionData) + "/args"
	snapBin           = snapRoot + "/current/bin"
	k8sDqliteStateDir = bySnap(snapCommon+"/var/lib/k8s-dqlite", revisionData+"/var/kubernetes/backend")
	k8sDqliteSocket   = k8sDqliteStateDir + bySnap("/k8s-dqlite.sock", "/kine.sock:12379")
	localK8sDqlite    = "unix://" + k8sDqliteSocket
	k8sdStateDir      = snapCommon + "/var/lib/k8sd/state"
	etcdDir           = snapCommon + "/var/lib/etcd"
	pkiDir            = bySnap("/etc/kubernetes/pki", revisionData+"/certs")
	etcdPKIDir        = pkiDir + "/etcd"
	// apiServerCert is the name of the API server's certificate and key in pkiDir.
	apiServerCert = bySnap("apiserver", "server")
	// adminConfig is what the snap's kubectl is given.
	adminConfig = bySnap("/etc/kubernetes/admin.conf", revisionData+"/credentials/client.config")
)

// Ports on the node's address.
var k8sDqlitePort = bySnap("9000", "19001")

const (
	k8sdPort         = "6400"
	apiServerPort    = "6443"
	clusterAgentPort = "25000"
)

// controlSocket is where k8sd listens for the node's own programs.
func controlSocket(stateDir string) string { return filepath.Join(stateDir, "control.socket") }
