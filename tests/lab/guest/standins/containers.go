//go:build !k8sd && !etcd

package main

import (
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// containerDir has an empty file NAME_UID for each pod that runs. Like a container, it outlives the kubelet and not
	// the boot.
	containerDir = "/run/lab-pods"
	// podLogDir has an empty file EVENT_NAME_UID_NUMBER for each start and stop. It is on the host, which gives each file
	// its own time, whatever the clock of the node says.
	podLogDir = "/host/pods"
	podPort   = "8080"
)

// container is a pod that runs on this node.
type container struct{ name, uid string }

func (c container) file() string { return filepath.Join(containerDir, c.name+"_"+c.uid) }

func runningContainers() map[container]bool {
	entries, _ := os.ReadDir(containerDir)
	running := map[container]bool{}
	for _, entry := range entries {
		name, uid, _ := strings.Cut(entry.Name(), "_")
		running[container{name, uid}] = true
	}
	return running
}

// start and stop write the log so that it covers all the time in which the container runs.
func (c container) start() error {
	if err := c.record("start"); err != nil {
		return err
	}
	return touch(c.file())
}

func (c container) stop() error {
	if err := os.Remove(c.file()); err != nil {
		return err
	}
	return c.record("stop")
}

func (c container) record(event string) error {
	log.Printf("%s of the pod %s, uid %s", event, c.name, c.uid)
	return touch(fmt.Sprintf("%s/%s_%s_%s_%d", podLogDir, event, c.name, c.uid, time.Now().UnixNano()))
}

func touch(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return file.Close()
}

// runLabPods answers GET /NAME with the node's name if that pod runs here. Like a host port it is reached at every
// address of the node. GET /service stands for a NodePort.
func runLabPods([]string) int {
	setupLog("lab-pods")
	node, _ := os.Hostname()
	answer := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/has-address" {
			all, _ := net.InterfaceAddrs()
			fmt.Fprint(w, strings.Contains(fmt.Sprint(all), followingAddress+"/"))
			return
		}
		if r.URL.Path == "/service" {
			forwardToEndpoint(w)
			return
		}
		for running := range runningContainers() {
			if "/"+running.name == r.URL.Path {
				fmt.Fprint(w, node)
				return
			}
		}
		http.Error(w, "no such pod runs on "+node, http.StatusServiceUnavailable)
	}
	server := &http.Server{Addr: ":" + podPort, Handler: http.HandlerFunc(answer), ReadHeaderTimeout: 10 * time.Second}
	log.Print(server.ListenAndServe())
	return 1
}
