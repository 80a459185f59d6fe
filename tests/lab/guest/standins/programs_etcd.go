//go:build etcd

package main

// programs are those that speak gRPC, and lab-kv.
func programs() map[string]program {
	return map[string]program{
		"k8s-dqlite":     runK8sDqlite,
		"kube-apiserver": runAPIServer,
		"lab-etcd":       runLabEtcd,
		"lab-fill":       runLabFill,
		"lab-kv":         runLabKV,
		"lab-pods":       runLabPods,
	}
}
