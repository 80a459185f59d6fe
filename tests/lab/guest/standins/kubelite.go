//go:build !k8sd && !etcd

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// retryPeriod is how often a leader renews its lease.
const retryPeriod = 2 * time.Second

// runKubelite is MicroK8s' one process for the API server, the controllers and the kubelet. Here they are children that
// end with it, and it ends with any of them.
func runKubelite([]string) int {
	setupLog("kubelite")
	// A child is killed when the thread that started it ends.
	runtime.LockOSThread()
	stop, release := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer release()
	ended := make(chan error, 4)
	api := startPart("kube-apiserver", ended)
	ready := make(chan struct{})
	go func() {
		for ask(stop, func(ctx context.Context) error { _, err := fetchAPI(ctx, "/readyz"); return err }) != nil {
			time.Sleep(time.Second)
		}
		close(ready)
	}()
	for {
		select {
		case <-ready:
			ready = nil
			if !hasWorkloads() {
				go func() { ended <- holdLease() }()
				continue
			}
			for _, part := range []string{"kube-controller-manager", "kube-scheduler", "kubelet"} {
				startPart(part, ended)
			}
		case err := <-ended:
			log.Print(err)
			return 1
		case <-stop.Done():
			// The API server waits for its clients' watches, for longer than systemd does.
			if api.Process != nil {
				_ = api.Process.Signal(syscall.SIGTERM)
			}
			<-ended
			return 0
		}
	}
}

func argumentsOf(part string) []string { return parseArgs(os.ExpandEnv(noted(snapArgs+"/"+part, ""))) }

func startPart(part string, ended chan<- error) *exec.Cmd {
	cmd := exec.Command(os.Getenv("SNAP")+"/bin/"+part, argumentsOf(part)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err := cmd.Start()
	go func() {
		if err == nil {
			err = cmd.Wait()
		}
		ended <- fmt.Errorf("%s has ended: %v", part, err)
	}()
	return cmd
}

func ask(parent context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(parent, 5*time.Second)
	defer cancel()
	return request(ctx)
}

// holdLease stands in for the controller manager, and returns once it has not written for its deadline. Both nodes play
// the leader, which is the worse case on each.
func holdLease() error {
	deadline := 10 * time.Second
	for _, arg := range argumentsOf("kube-controller-manager") {
		if value, ok := strings.CutPrefix(arg, "--leader-elect-renew-deadline="); ok {
			parsed, err := time.ParseDuration(value)
			if err != nil {
				return err
			}
			deadline = parsed
		}
	}
	node, _ := os.Hostname()
	renew := func(ctx context.Context) error { return putAPI(ctx, "/kv/kubelite-"+node, "leader") }
	for renewed := time.Now(); time.Since(renewed) < deadline; time.Sleep(retryPeriod) {
		if ask(context.Background(), renew) == nil {
			renewed = time.Now()
		}
	}
	return errors.New("leaderelection lost")
}
