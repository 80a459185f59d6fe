//go:build k8sd

package main

import (
	"context"
	"log"
	"net/http"
	"slices"
	"time"
)

// withoutProxy stands for the setting of a cluster that was founded on 1.36.
var withoutProxy = snapCommon + "/lab-no-kube-proxy"

func listWantedServices() []string {
	return slices.DeleteFunc(slices.Clone(controlPlaneServices), func(service string) bool {
		return service == "kube-proxy" && installed(withoutProxy)
	})
}

// applyNetwork does what k8sd 1.36 does at each start, once the API answers: it restarts Cilium, whether anything has
// changed or not, and switches a kube-proxy off that Cilium replaces.
func applyNetwork(ctx context.Context) {
	if installedVersion() < "v1.36" {
		return
	}
	for {
		err := rollOut(ctx, &kubeClient{}, "daemonsets/cilium")
		log.Printf("restarting Cilium: %v", err)
		if err == nil || hasStatus(err, http.StatusNotFound) {
			break
		}
		time.Sleep(3 * time.Second)
	}
	if installed(withoutProxy) {
		log.Printf("switching kube-proxy off: %v", runCommand(ctx, "snap", "stop", "--disable", "k8s.kube-proxy"))
	}
}

// rollOut is `kubectl rollout restart` in kube-system.
func rollOut(ctx context.Context, api *kubeClient, object string) error {
	restarted := jsonObject{"annotations": jsonObject{"kubectl.kubernetes.io/restartedAt": timestamp()}}
	patch := jsonObject{"spec": jsonObject{"template": jsonObject{"metadata": restarted}}}
	return api.call(ctx, http.MethodPatch, "/apis/apps/v1/namespaces/kube-system/"+object, patch, nil)
}
