package main

import "os"

// Where etcd listens.
const (
	etcdClientPort = "2379"
	etcdPeerPort   = "2380"
	localEtcd      = "https://127.0.0.1:" + etcdClientPort
)

const (
	// labEtcd speaks to etcd for k8sd and lab-cluster, which would start slower with etcd's client in them.
	labEtcd = "/usr/sbin/lab-etcd"
	// labKV has the stand-in's port in front of a real API server.
	labKV = "/usr/sbin/lab-kv"
	// labPods is installed together with the real controller manager, scheduler, kubelet and containerd.
	labPods = "/usr/sbin/lab-pods"
	// followingAddress is the [[address]] of a lab with workloads.
	followingAddress = "10.77.0.100"
	// realAPIPort is where a real API server listens.
	realAPIPort = "16443"
	realAPI     = "https://127.0.0.1:" + realAPIPort
)

// onEtcd tells which datastore the installed snap has. It has only one, like tracks 1.31 and 1.36.
var onEtcd = installed(labEtcd)

// datastoreName is also the name of the datastore's service.
func datastoreName() string {
	if onEtcd {
		return "etcd"
	}
	return "k8s-dqlite"
}

func hasRealAPIServer() bool { return installed(labKV) }

func hasWorkloads() bool { return installed(labPods) }

// apiServiceAddress is that of the Service `kubernetes`.
const apiServiceAddress = "10.152.183.1"

// hasPodNetwork tells whether kube-proxy is real, too.
func hasPodNetwork() bool { return installed("/usr/sbin/lab-probe") }

func installed(program string) bool {
	_, err := os.Stat(program)
	return err == nil
}
