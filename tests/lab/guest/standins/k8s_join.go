package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"time"
)

// joinRequest asks this node's k8sd to join a cluster.
type joinRequest struct {
	Name    string        `json:"name"`
	Address string        `json:"address"`
	Token   string        `json:"token"`
	Config  string        `json:"config"`
	Timeout time.Duration `json:"timeout"`
}

// k8sJoinCluster is `k8s join-cluster TOKEN`.
func k8sJoinCluster(args []string) int {
	if err := requestJoin(args); err != nil {
		return failStatus("join the cluster using the provided token", err)
	}
	fmt.Println("Cluster services have started.")
	return 0
}

func requestJoin(args []string) error {
	tokens, options := splitOptions(args)
	host, _ := os.Hostname()
	own, _ := ownAddress()
	set := flag.NewFlagSet("k8s join-cluster", flag.ContinueOnError)
	address := set.String("address", own, "this node's address")
	timeout := set.Duration("timeout", 90*time.Second, "the max time to wait for the command to execute")
	name := set.String("name", host, "this node's name")
	file := set.String("file", "", "-, for options on standard input")
	if err := set.Parse(options); err != nil || len(tokens) != 1 {
		return errors.Join(err, errors.New("takes one argument, the token"))
	}
	request := joinRequest{Name: *name, Address: net.JoinHostPort(*address, k8sdPort), Token: tokens[0], Timeout: *timeout}
	if *file != "" {
		text, err := io.ReadAll(os.Stdin)
		if err != nil {
			return err
		}
		request.Config = string(text)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute+*timeout)
	defer cancel()
	for controlClient().fetch(ctx, "/core/1.0/ready", nil) != nil && ctx.Err() == nil {
		time.Sleep(time.Second)
	}
	return controlClient().call(ctx, http.MethodPost, "/1.0/k8sd/cluster/join", request, nil)
}

// ownAddress is the first that this node can be reached at.
func ownAddress() (string, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	for _, address := range all {
		if ip, ok := address.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			return ip.IP.String(), nil
		}
	}
	return "", errors.New("no interface has one")
}
