//go:build etcd

package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

const (
	// ruleFile names the node of the Service's ready pod. Like kube-proxy's rules it outlives the process, and not the boot.
	ruleFile       = "/run/lab-service"
	endpointSlices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3Ddb"
)

// followService is kube-proxy for the Service db. While the API is away, the rule stays as it was.
func followService(api *kubeClient) {
	changed := make(chan struct{}, 1)
	slices := newMirror(api, endpointSlices, changed)
	for range changed {
		if err := os.WriteFile(ruleFile, []byte(readyNode(slices.all())), 0o644); err != nil {
			log.Print(err)
		}
	}
}

func readyNode(slices map[string]resource) string {
	for _, slice := range slices {
		for _, endpoint := range slice.Endpoints {
			if endpoint.Conditions.Ready {
				return endpoint.NodeName
			}
		}
	}
	return ""
}

// forwardToEndpoint hands a request to the node that the rule names, whether that is alive or not.
func forwardToEndpoint(w http.ResponseWriter) {
	node, _ := os.ReadFile(ruleFile)
	if len(node) == 0 {
		http.Error(w, "the Service has no endpoints", http.StatusServiceUnavailable)
		return
	}
	client := http.Client{Timeout: time.Second}
	answer, err := client.Get("http://" + string(node) + ":" + containerPort)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	w.WriteHeader(answer.StatusCode)
	_, _ = w.Write(body)
}
