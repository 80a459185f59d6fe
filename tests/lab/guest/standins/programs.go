//go:build !k8sd && !etcd

package main

// programs is everything but k8sd and what speaks etcd's API, which are binaries of their own: what they are made of
// would burden each start of the others.
func programs() map[string]program {
	return map[string]program{
		"k8s":                     runK8s,
		"kubectl":                 runKubectl,
		"snap":                    runSnap,
		"snapctl":                 runSnapctl,
		"lab-snapd":               runSnapd,
		"lab-cluster":             runLabCluster,
		"lab-probe":               runProbe,
		"containerd":              runIdleContainerd,
		"kubelet":                 runIdle,
		"kube-controller-manager": runIdle,
		"kube-proxy":              runIdle,
		"kube-scheduler":          runIdle,
		"microk8s":                runMicroK8s,
		"python3":                 runMicroK8sScript,
		"kubelite":                runKubelite,
		"daemon-containerd":       runIdle,
		"daemon-cluster-agent":    runClusterAgent,
		"lab-install":             runMicroK8sInstall,
	}
}
