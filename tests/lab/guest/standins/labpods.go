//go:build etcd

package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	// nodePort is where every node answers for the Service.
	nodePort = "8080"
	// containerPort is where the container of db-0 listens, in its node's network.
	containerPort = "8081"
)

// runLabPods is what the application needs around its containers: kube-proxy, a CSI driver, and a log of their ends.
func runLabPods([]string) int {
	setupLog("lab-pods")
	node, err := os.Hostname()
	if err != nil {
		log.Print(err)
		return 1
	}
	api := &kubeClient{}
	if !hasPodNetwork() {
		go followService(api)
	}
	go confirmAttachments(api, node)

	mux := http.NewServeMux()
	mux.HandleFunc("GET /service", func(w http.ResponseWriter, _ *http.Request) { forwardToEndpoint(w) })
	mux.HandleFunc("GET /has-address", func(w http.ResponseWriter, _ *http.Request) {
		all, _ := net.InterfaceAddrs()
		fmt.Fprint(w, strings.Contains(fmt.Sprint(all), followingAddress+"/"))
	})
	server := &http.Server{Addr: ":" + nodePort, Handler: mux, ReadHeaderTimeout: 10 * time.Second}

	failed := make(chan error)
	go func() { failed <- logContainerEnds() }()
	go func() { failed <- serveCSI(labDriver, node) }()
	go func() { failed <- serveCSI(rawfileDriver, node) }()
	go func() { failed <- server.ListenAndServe() }()
	log.Print(<-failed)
	return 1
}
