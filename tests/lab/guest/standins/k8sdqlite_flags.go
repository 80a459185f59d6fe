package main

import (
	"flag"
	"fmt"
	"time"
)

type k8sDqliteFlags struct {
	storageDir string
	listen     string
	tls        bool
	logLevel   string
	lowStorage string
}

func parseK8sDqliteFlags(args []string) (k8sDqliteFlags, error) {
	var o k8sDqliteFlags
	set := flag.NewFlagSet("k8s-dqlite", flag.ContinueOnError)
	set.StringVar(&o.storageDir, "storage-dir", "/var/tmp/k8s-dqlite", "directory with the dqlite datastore")
	set.StringVar(&o.listen, "listen", "tcp://127.0.0.1:12379", "endpoint of the key-value front")
	set.BoolVar(&o.tls, "enable-tls", true, "mutual TLS by cluster.crt and cluster.key")
	set.StringVar(&o.logLevel, "log-level", "info", "log level")
	set.StringVar(&o.lowStorage, "low-available-storage-action", "none", "only none is stood in for")
	// Accepted, because the snap passes them; without effect here.
	set.Bool("debug", false, "ignored")
	set.Bool("metrics", false, "ignored")
	set.String("metrics-listen", "", "ignored")
	set.Bool("otel", false, "ignored")
	set.String("otel-listen", "", "ignored")
	set.Uint("tls-client-session-cache-size", 0, "ignored")
	set.String("min-tls-version", "tls12", "ignored")
	set.Duration("watch-storage-available-size-interval", 5*time.Second, "ignored")
	set.Uint64("watch-storage-available-size-min-bytes", 10<<20, "ignored")
	set.Int("datastore-max-idle-connections", 5, "ignored")
	set.Int("datastore-max-open-connections", 5, "ignored")
	set.Duration("datastore-connection-max-lifetime", time.Minute, "ignored")
	if err := set.Parse(args); err != nil {
		return o, err
	}
	if o.lowStorage != "none" {
		return o, fmt.Errorf("--low-available-storage-action=%s is not stood in for: only none", o.lowStorage)
	}
	return o, nil
}
