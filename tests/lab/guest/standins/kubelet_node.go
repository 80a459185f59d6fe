//go:build !k8sd && !etcd

package main

import (
	"net/http"
	"slices"
	"time"
)

const (
	// heartbeat is how often a kubelet renews its lease, and compares its Node's status with the truth.
	heartbeat  = 10 * time.Second
	nodeLeases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
)

// register creates the Node, unless it exists.
func (k *kubelet) register() {
	node := jsonObject{"metadata": jsonObject{
		"name":        k.node,
		"labels":      jsonObject{"kubernetes.io/hostname": k.node},
		"annotations": jsonObject{"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
	}}
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 7*time.Second) {
		if err := k.send(http.MethodPost, "/api/v1/nodes", node); err == nil || hasStatus(err, http.StatusConflict) {
			return
		}
		time.Sleep(pause)
	}
}

func (k *kubelet) renewLease() error {
	spec := jsonObject{
		"holderIdentity": k.node, "leaseDurationSeconds": 40,
		"renewTime": time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"),
	}
	err := k.send(http.MethodPatch, nodeLeases+"/"+k.node, jsonObject{"spec": spec})
	if hasStatus(err, http.StatusNotFound) {
		return k.send(http.MethodPost, nodeLeases, jsonObject{"metadata": jsonObject{"name": k.node}, "spec": spec})
	}
	return err
}

// reportStatus posts the Node's status after the kubelet's start, and whenever it differs.
func (k *kubelet) reportStatus(first bool) error {
	inUse := []string{}
	for _, pod := range k.pods.all() {
		inUse = append(inUse, volumesOf(pod)...)
	}
	slices.Sort(inUse)
	inUse = slices.Compact(inUse)
	if node := k.ownNode(); !first && node.isReady() && slices.Equal(node.Status.VolumesInUse, inUse) {
		return nil
	}
	now := time.Now().UTC().Format(time.RFC3339)
	var conditions []jsonObject
	for kind, status := range map[string]string{
		"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False",
	} {
		conditions = append(conditions, jsonObject{"type": kind, "status": status, "reason": "Lab", "lastHeartbeatTime": now})
	}
	room := jsonObject{"cpu": "8", "memory": "16Gi", "pods": "110"}
	status := jsonObject{"capacity": room, "allocatable": room, "volumesInUse": inUse, "conditions": conditions}
	return k.send(http.MethodPatch, "/api/v1/nodes/"+k.node+"/status", jsonObject{"status": status})
}

func (k *kubelet) ownNode() resource {
	for _, node := range k.nodes.all() {
		return node
	}
	return resource{}
}

// every repeats a task at the heartbeat's interval. It tells the task whether it has yet to succeed.
func every(task func(first bool) error) {
	for first := true; ; time.Sleep(heartbeat) {
		first = task(first) != nil && first
	}
}
