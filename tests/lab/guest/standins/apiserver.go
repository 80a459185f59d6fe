package main

import (
	"context"
	"flag"
	"log"
	"net"
	"net/http"
	"os/signal"
	"syscall"
	"time"
)

const (
	// apiServerStart is what the original needs on a server of today before it listens. In the lab's nodes it was 40 to
	// 100 s.
	apiServerStart = 6 * time.Second
	// watchesEnd is how long the original waits for its clients' watches once it was asked to end.
	watchesEnd = time.Minute
)

// readStartTime is apiServerStart, unless a scenario has asked for another time.
func readStartTime() time.Duration {
	if asked, err := time.ParseDuration(noted("/var/lib/lab-api-start", "")); err == nil {
		return asked
	}
	return apiServerStart
}

// datastoreFlags say how the API server reaches its datastore.
type datastoreFlags struct{ servers, ca, cert, key string }

// serveAPI is kube-apiserver. Like the original it takes a while from its start to its first answer, and does not end
// within the 5 s that systemd gives it. Unlike it, it speaks plain HTTP, and only the few paths of the lab.
func serveAPI(args []string, connect func(datastoreFlags) (http.Handler, error)) int {
	began := time.Now()
	setupLog("kube-apiserver")
	set := flag.NewFlagSet("kube-apiserver", flag.ContinueOnError)
	bind := set.String("bind-address", "", "address to listen on; all when empty")
	port := set.String("secure-port", apiServerPort, "port to listen on")
	var datastore datastoreFlags
	set.StringVar(&datastore.servers, "etcd-servers", localK8sDqlite, "where the datastore listens")
	set.StringVar(&datastore.ca, "etcd-cafile", "", "etcd's CA")
	set.StringVar(&datastore.cert, "etcd-certfile", "", "the client certificate for etcd")
	set.StringVar(&datastore.key, "etcd-keyfile", "", "its key")
	set.String("advertise-address", "", "ignored")
	if err := set.Parse(args); err != nil {
		log.Print(err)
		return 1
	}
	handler, err := connect(datastore)
	if err != nil {
		log.Print(err)
		return 1
	}
	server := &http.Server{
		Addr:              net.JoinHostPort(*bind, *port),
		Handler:           handler,
		ReadHeaderTimeout: 10 * time.Second,
	}
	stop, release := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer release()
	time.Sleep(time.Until(began.Add(readStartTime())))
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	log.Printf("serving on %s, datastore %s", server.Addr, datastore.servers)
	select {
	case err := <-failed:
		log.Printf("serve %s: %v", server.Addr, err)
		return 1
	case <-stop.Done():
	}
	log.Print("no request is taken any more; waiting for the watches to end")
	go server.Shutdown(context.Background())
	time.Sleep(watchesEnd)
	return 0
}
