//go:build !k8sd && !etcd

package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"
	probePause     = 500 * time.Millisecond
	// probePatience is long enough for a busy node. A connection that was sent to a dead one never comes up.
	probePatience = 4 * time.Second
	// probesKept covers half an hour.
	probesKept = 7200
)

type attempt struct {
	target   string
	began    time.Time
	answered bool
}

type prober struct {
	client   http.Client
	mu       sync.Mutex
	attempts []attempt
}

// runProbe is a pod that answers with its node's name. It also asks its own Service by name, and the API by the Service
// `kubernetes`, each time over a new connection. GET /attempts has a line for each: target, age in ms, success.
func runProbe([]string) int {
	secure := &tls.Config{RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM([]byte(noted(serviceAccount+"/ca.crt", "")))
	p := &prober{client: http.Client{Timeout: probePatience, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: secure}}}
	go func() {
		for range time.Tick(probePause) {
			go p.ask("service", "http://probe.lab.svc.cluster.local./", "")
			go p.ask("api", "https://"+apiServiceAddress+"/api/v1/namespaces/lab", noted(serviceAccount+"/token", ""))
		}
	}()
	http.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, os.Getenv("NODE_NAME")) })
	http.HandleFunc("GET /attempts", func(w http.ResponseWriter, _ *http.Request) {
		p.mu.Lock()
		all, now := p.attempts, time.Now()
		p.mu.Unlock()
		for _, one := range all {
			fmt.Fprintln(w, one.target, now.Sub(one.began).Milliseconds(), one.answered)
		}
	})
	log.Print(http.ListenAndServe(":80", nil))
	return 1
}

func (p *prober) ask(target, url, token string) {
	one := attempt{target: target, began: time.Now()}
	if request, err := http.NewRequest(http.MethodGet, url, nil); err == nil {
		request.Header.Set("Authorization", "Bearer "+token)
		if answer, err := p.client.Do(request); err == nil {
			answer.Body.Close()
			one.answered = answer.StatusCode == http.StatusOK
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attempts = append(p.attempts[max(len(p.attempts)-probesKept, 0):], one)
}
