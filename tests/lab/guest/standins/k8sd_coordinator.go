//go:build k8sd

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"
)

// The election of k8sd's controllers, with controller-runtime's default times.
const (
	systemLeases     = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
	coordinatorLease = "oy6981cu.controller-coordinator"
	leaseDuration    = 15 * time.Second
	renewDeadline    = 10 * time.Second
	retryPeriod      = 2 * time.Second
)

// candidate is one run of k8sd in that election.
type candidate struct {
	api      kubeClient
	identity string
	// The lease's version, and when this candidate first saw it.
	version string
	seen    time.Time
}

// coordinate runs the controllers while this k8sd is their leader. Like the original, a leader that cannot renew its
// lease ends them, and never stands for election again.
func coordinate(ctx context.Context, node string) {
	own := candidate{identity: fmt.Sprintf("%s_%d", node, os.Getpid())}
	for own.claim(ctx) != nil {
		time.Sleep(retryPeriod)
	}
	leading, resign := context.WithCancel(ctx)
	defer resign()
	go spreadDNS(leading)
	for renewed := time.Now(); time.Since(renewed) < retryPeriod+renewDeadline; time.Sleep(retryPeriod) {
		if own.claim(ctx) == nil {
			renewed = time.Now()
		}
	}
	log.Print("Failed to start controller coordinator: failed to start manager: leader election lost")
}

// claim acquires or renews the lease.
func (c *candidate) claim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, renewDeadline/2)
	defer cancel()
	var lease struct {
		Metadata struct{ ResourceVersion string }
		Spec     struct{ HolderIdentity string }
	}
	method, path := http.MethodPut, systemLeases+"/"+coordinatorLease
	if err := c.api.call(ctx, http.MethodGet, path, nil, &lease); hasStatus(err, http.StatusNotFound) {
		method, path = http.MethodPost, systemLeases
	} else if err != nil {
		return err
	}
	if lease.Metadata.ResourceVersion != c.version {
		c.version, c.seen = lease.Metadata.ResourceVersion, time.Now()
	}
	if holder := lease.Spec.HolderIdentity; holder != "" && holder != c.identity && time.Since(c.seen) < leaseDuration {
		return errors.New("the lease is held by " + holder)
	}
	return c.api.call(ctx, method, path, jsonObject{
		"metadata": jsonObject{"name": coordinatorLease, "resourceVersion": c.version},
		"spec": jsonObject{
			"holderIdentity":       c.identity,
			"leaseDurationSeconds": int(leaseDuration.Seconds()),
			"renewTime":            time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"),
		},
	}, nil)
}
