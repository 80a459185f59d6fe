//go:build !k8sd && !etcd

package main

// programs is everything but k8sd and the clients of etcd, which are binaries of their own: what they are made of would
// burden each start of the others.
func programs() map[string]program {
	return map[string]program{
		"k8s-dqlite":              runK8sDqlite,
		"kube-apiserver":          runAPIServer,
		"k8s":                     runK8s,
		"kubectl":                 runKubectl,
		"snap":                    runSnap,
		"lab-cluster":             runLabCluster,
		"containerd":              runIdle,
		"kubelet":                 runIdle,
		"kube-controller-manager": runIdle,
		"kube-proxy":              runIdle,
		"kube-scheduler":          runIdle,
	}
}
