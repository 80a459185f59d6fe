//go:build k8sd

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
)

// argumentsInterval is how often k8sd compares each service with its arguments file.
const argumentsInterval = 2 * time.Minute

// restartOnOtherArguments restarts each service that runs with other arguments than its file has.
func restartOnOtherArguments(ctx context.Context) {
	for range time.Tick(argumentsInterval) {
		units, err := showUnits(unitNames(controlPlaneServices))
		if err != nil {
			log.Print(err)
			continue
		}
		for _, service := range controlPlaneServices {
			file, line := snapArgs+"/"+service, noted("/proc/"+units[unitName(service)]["MainPID"]+"/cmdline", "")
			if installed(file) && hasOtherArguments(service, line, noted(file, "")) {
				log.Printf("the arguments of %s have changed; its restart: %v", service, runCommand(ctx, "snap", "restart", "k8s."+service))
			}
		}
	}
}

// hasOtherArguments compares a command line from /proc with a file. An idle stand-in has dropped its arguments.
func hasOtherArguments(service, line, file string) bool {
	words := strings.Split(strings.TrimSuffix(line, "\x00"), "\x00")
	running, wanted := words[1:], parseArgs(file)
	slices.Sort(running)
	slices.Sort(wanted)
	return strings.HasSuffix(words[0], "/"+service) && !slices.Equal(running, []string{"infinity"}) && !slices.Equal(running, wanted)
}

// followKubeletSettings gives the kubelet the cluster's domain from k8sd's ConfigMap, whoever has written that.
func followKubeletSettings(ctx context.Context) {
	changed := make(chan struct{}, 1)
	settings := newMirror(&kubeClient{}, systemConfigMaps+"?fieldSelector=metadata.name%3D"+kubeletSettings, changed)
	for range changed {
		for _, object := range settings.all() {
			file, wanted := snapArgs+"/kubelet", fmt.Sprintf("--cluster-domain=%q", object.Data["cluster-domain"])
			lines := strings.Fields(noted(file, ""))
			if slices.Contains(lines, wanted) {
				continue
			}
			lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "--cluster-domain=") })
			err := os.WriteFile(file, []byte(strings.Join(append(lines, wanted, ""), "\n")), 0o600)
			log.Printf("the kubelet gets %s: %v", wanted, errors.Join(err, runCommand(ctx, "snap", "restart", "k8s.kubelet")))
		}
	}
}

// spreadDNS rolls CoreDNS if all its pods are on one node while two are ready. It looks whenever a Node changes.
func spreadDNS(ctx context.Context) {
	api, changed := &kubeClient{}, make(chan struct{}, 1)
	nodes := newMirror(api, "/api/v1/nodes?", changed)
	for range changed {
		if ctx.Err() != nil {
			return
		}
		ready := 0
		for _, node := range nodes.all() {
			if node.isReady() {
				ready++
			}
		}
		var pods struct{ Items []resource }
		const list = "/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app%3Dcoredns&fieldSelector=spec.nodeName%21%3D"
		if ready < 2 || api.call(ctx, http.MethodGet, list, nil, &pods) != nil || len(pods.Items) < 2 {
			continue
		}
		if slices.ContainsFunc(pods.Items, func(pod resource) bool { return pod.Spec.NodeName != pods.Items[0].Spec.NodeName }) {
			continue
		}
		log.Printf("rolling CoreDNS: %v", rollOut(ctx, api, "deployments/coredns"))
	}
}
