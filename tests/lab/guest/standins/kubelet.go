//go:build !k8sd && !etcd

package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log"
	"net/http"
	"os"
	"slices"
	"time"
)

const (
	// containerTime is what a container takes to start from an image that is there, and to end on SIGTERM.
	containerTime = time.Second
	attachments   = "/apis/storage.k8s.io/v1/volumeattachments"
)

// kubelet plays the pods of one node, and the CSI driver of their volumes.
type kubelet struct {
	api                      *kubeClient
	node                     string
	pods, nodes, attachments *mirror
	// changing has the containers that start or end, each with the time at which that is done.
	changing map[container]time.Time
}

// runKubelet is idle in a lab without workloads.
func runKubelet(args []string) int {
	if !hasWorkloads() {
		return runIdle(args)
	}
	setupLog("kubelet")
	node, err := os.Hostname()
	if err != nil {
		log.Print(err)
		return 1
	}
	k := &kubelet{api: &kubeClient{}, node: node, changing: map[container]time.Time{}}
	k.register()
	changed := make(chan struct{}, 1)
	k.pods = newMirror(k.api, "/api/v1/pods?fieldSelector=spec.nodeName%3D"+node, changed)
	k.nodes = newMirror(k.api, "/api/v1/nodes?fieldSelector=metadata.name%3D"+node, changed)
	k.attachments = newMirror(k.api, attachments+"?", changed)
	go every(func(bool) error { return k.renewLease() })
	go every(k.reportStatus)
	go followService(k.api)
	for {
		var again <-chan time.Time
		if err := errors.Join(k.attach(), k.syncPods()); err != nil {
			log.Print(err)
			again = time.After(time.Second)
		}
		if len(k.changing) > 0 {
			again = time.After(containerTime / 10)
		}
		select {
		case <-changed:
		case <-again:
		}
	}
}

func (k *kubelet) send(method, path string, body jsonObject) error {
	ctx, cancel := context.WithTimeout(context.Background(), heartbeat)
	defer cancel()
	return k.api.call(ctx, method, path, body, nil)
}

// attach confirms the attachments of this node.
func (k *kubelet) attach() (err error) {
	for _, one := range k.attachments.all() {
		if one.Spec.NodeName == k.node && !one.Status.Attached && one.Metadata.DeletionTimestamp == "" {
			path := attachments + "/" + one.Metadata.Name + "/status"
			err = errors.Join(err, k.send(http.MethodPatch, path, jsonObject{"status": jsonObject{"attached": true}}))
		}
	}
	return err
}

// syncPods starts and stops containers, and reports both. Without a list of pods it leaves all as they are.
func (k *kubelet) syncPods() (err error) {
	pods, running := k.pods.all(), runningContainers()
	if pods == nil {
		return nil
	}
	before := k.changing
	k.changing = map[container]time.Time{}
	// isDue tells whether a container has taken its time to start or to end.
	isDue := func(c container) bool {
		due, begun := before[c]
		if !begun {
			due = time.Now().Add(containerTime)
		}
		k.changing[c] = due
		return time.Now().After(due)
	}
	for c := range running {
		if pod, known := pods[c.uid]; (!known || pod.Metadata.DeletionTimestamp != "") && isDue(c) {
			err = errors.Join(err, c.stop())
		}
	}
	for uid, pod := range pods {
		c := container{pod.Metadata.Name, uid}
		path := "/api/v1/namespaces/" + pod.Metadata.Namespace + "/pods/" + c.name
		switch terminating := pod.Metadata.DeletionTimestamp != ""; {
		case terminating && !running[c]:
			options := jsonObject{"gracePeriodSeconds": 0, "preconditions": jsonObject{"uid": uid}}
			err = errors.Join(err, k.send(http.MethodDelete, path, options))
		case !terminating && !running[c] && k.canMount(pod) && isDue(c):
			err = errors.Join(err, c.start())
		case !terminating && running[c] && !pod.isReady():
			err = errors.Join(err, k.send(http.MethodPatch, path+"/status", readyStatus(uid)))
		}
	}
	return err
}

// canMount tells whether each volume is attached, and reported to be in use. Like the original the kubelet waits for
// that report, which comes with the next heartbeat.
func (k *kubelet) canMount(pod resource) bool {
	status := k.ownNode().Status
	for _, volume := range volumesOf(pod) {
		attached := slices.Contains(status.VolumesAttached, struct{ Name string }{volume})
		if !attached || !slices.Contains(status.VolumesInUse, volume) {
			return false
		}
	}
	return true
}

// volumesOf names a pod's volumes as a Node's status does. In the lab, a volume's handle is the name of its claim.
func volumesOf(pod resource) (names []string) {
	for _, volume := range pod.Spec.Volumes {
		if claim := volume.PersistentVolumeClaim.ClaimName; claim != "" {
			names = append(names, "kubernetes.io/csi/lab.csi^"+claim)
		}
	}
	return names
}

func readyStatus(uid string) jsonObject {
	var conditions []jsonObject
	for _, kind := range []string{"Initialized", "ContainersReady", "Ready"} {
		conditions = append(conditions, jsonObject{"type": kind, "status": "True", "reason": nil})
	}
	sum := crc32.ChecksumIEEE([]byte(uid))
	ip := fmt.Sprintf("10.1.%d.%d", byte(sum>>8), byte(sum))
	return jsonObject{
		"metadata": jsonObject{"uid": uid},
		"status":   jsonObject{"phase": "Running", "podIP": ip, "podIPs": []jsonObject{{"ip": ip}}, "conditions": conditions},
	}
}
