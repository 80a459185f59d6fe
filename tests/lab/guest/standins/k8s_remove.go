package main

import (
	"context"
	"flag"
	"fmt"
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
