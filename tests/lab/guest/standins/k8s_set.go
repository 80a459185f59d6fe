package main

import (
	"context"
	"errors"
	"net/http"
	"strings"
)

// The ConfigMap from which each k8sd takes its kubelet's settings.
const (
	systemConfigMaps = "/api/v1/namespaces/kube-system/configmaps"
	kubeletSettings  = "k8sd-config"
)

// k8sSet is `k8s set dns.cluster-domain=DOMAIN`. It needs the real API server.
func k8sSet(args []string) int {
	domain, ok := strings.CutPrefix(strings.Join(args, " "), "dns.cluster-domain=")
	if !ok {
		return failStatus("set the option", errors.New("the lab knows only dns.cluster-domain"))
	}
	api, ctx := &kubeClient{}, context.Background()
	settings := jsonObject{"metadata": jsonObject{"name": kubeletSettings}, "data": jsonObject{"cluster-domain": domain}}
	err := api.call(ctx, http.MethodPost, systemConfigMaps, settings, nil)
	if hasStatus(err, http.StatusConflict) {
		err = api.call(ctx, http.MethodPut, systemConfigMaps+"/"+kubeletSettings, settings, nil)
	}
	if err != nil {
		return failStatus("apply the requested configuration changes", err)
	}
	return 0
}
