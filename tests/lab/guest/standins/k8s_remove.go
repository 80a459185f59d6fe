package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// removeRequest asks k8sd to take a node out of the cluster.
type removeRequest struct {
	Name  string `json:"name"`
	Force bool   `json:"force"`
}

// splitOptions lets options stand on either side of the other arguments. An option's value follows its `=`.
func splitOptions(args []string) (names, options []string) {
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			options = append(options, arg)
		} else {
			names = append(names, arg)
		}
	}
	return names, options
}

// k8sRemoveNode is `k8s remove-node NAME [--force]`.
func k8sRemoveNode(args []string) int {
	names, options := splitOptions(args)
	set := flag.NewFlagSet("k8s remove-node", flag.ContinueOnError)
	force := set.Bool("force", false, "forcibly remove the cluster member")
	if set.Parse(options) != nil {
		return 1
	}
	if len(names) != 1 {
		fmt.Fprintln(os.Stderr, "Error: takes one argument, the name of the node")
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	name := names[0]
	fmt.Fprintf(os.Stderr, "Removing %q from the Kubernetes cluster. This may take a few seconds, please wait.\n", name)
	request := removeRequest{Name: name, Force: *force}
	if err := controlClient().call(ctx, http.MethodPost, "/1.0/k8sd/cluster/remove", request, nil); err != nil {
		return failStatus(fmt.Sprintf("remove node %q from the cluster", name), err)
	}
	fmt.Printf("Removed %s from cluster.\n", name)
	return 0
}

// k8sJoinCluster is `k8s join-cluster TOKEN`. As with the snap it returns once the API server here is ready; how much
// the other members know by then is not waited for.
func k8sJoinCluster(args []string) int {
	tokens, options := splitOptions(args)
	set := flag.NewFlagSet("k8s join-cluster", flag.ContinueOnError)
	address := set.String("address", "", "this node's address")
	timeout := set.Duration("timeout", 90*time.Second, "the max time to wait for the command to execute")
	set.String("name", "", "ignored: the token has the name")
	file := set.String("file", "", "-, for options on standard input")
	err := set.Parse(options)
	if *file != "" {
		defer os.Remove(joinOptionsFile)
		if err := keepJoinOptions(); err != nil {
			fmt.Fprintf(os.Stderr, "Error: Failed to read join configuration.\n\nThe error was: %v\n", err)
			return 1
		}
	}
	if err == nil && *address == "" {
		*address, err = ownAddress()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "Error: Failed to find the address of this node.\n\nThe error was: %v\n", err)
		return 1
	}
	if code := runLabCluster(append([]string{"join", "--no-wait"}, append(tokens, *address)...)); code != 0 {
		return code
	}
	ctx, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	for {
		_, err := fetchAPI(ctx, "/readyz")
		if err == nil {
			fmt.Println("Cluster services have started.")
			return 0
		}
		select {
		case <-ctx.Done():
			fmt.Fprintf(os.Stderr, "Error: Failed to join the cluster using the provided token.\n\nThe error was: %v\n", err)
			return 1
		case <-time.After(time.Second):
		}
	}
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

// k8sKubectl is `k8s kubectl get nodes`, and what else the lab's kubectl knows.
func k8sKubectl(args []string) int {
	if hasRealAPIServer() {
		fmt.Fprintln(os.Stderr, "Error:", becomeProgram("kubectl", append([]string{"--kubeconfig=" + adminConfig}, args...)))
		return 1
	}
	if strings.Join(args, " ") == "get nodes" {
		args = []string{"get", "--raw=/nodes"}
	}
	return runKubectl(args)
}
