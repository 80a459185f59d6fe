package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
)

// runKubectl is the snap's kubectl, as far as `config view` and `get --raw=PATH` go: from the API server on this node.
func runKubectl(args []string) int {
	set := flag.NewFlagSet("kubectl", flag.ContinueOnError)
	config := set.String("kubeconfig", adminConfig, "has to be there; nothing is read from it")
	limit := set.Duration("request-timeout", 0, "how long to wait for the answer")
	if err := set.Parse(args); err != nil {
		return 1
	}
	verb := flag.NewFlagSet("kubectl get", flag.ContinueOnError)
	raw := verb.String("raw", "", "the path to request")
	viewing := set.Arg(0) == "config" && set.Arg(1) == "view"
	if !viewing && (set.Arg(0) != "get" || verb.Parse(set.Args()[1:]) != nil || *raw == "") {
		fmt.Fprintln(os.Stderr, "error: the lab's kubectl knows config view, and get --raw=PATH")
		return 1
	}
	if _, err := os.Stat(*config); err != nil {
		fmt.Fprintf(os.Stderr, "error: stat %s: no such file or directory\n", *config)
		return 1
	}
	if viewing {
		return printJSON(jsonObject{"clusters": []jsonObject{{"cluster": jsonObject{"server": localAPI}}}})
	}
	ctx := context.Background()
	if *limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, *limit)
		defer cancel()
	}
	text, err := fetchAPI(ctx, *raw)
	if err != nil {
		fmt.Fprintf(os.Stderr, "Error from server: %v\n", err)
		return 1
	}
	fmt.Print(text)
	return 0
}

// writeAdminConfig leaves a kubeconfig where the snap leaves its own. The stand-in's server has no TLS.
func writeAdminConfig() error {
	cluster, user := `server: "`+localAPI+`"`, ""
	if hasRealAPIServer() {
		cluster = `server: "` + realAPI + `", certificate-authority: ` + pkiDir + `/ca.crt`
		user = `client-certificate: ` + pkiDir + `/admin.crt, client-key: ` + pkiDir + `/admin.key`
	}
	text := `apiVersion: v1
kind: Config
current-context: k8s
contexts: [{name: k8s, context: {cluster: k8s, user: admin}}]
clusters: [{name: k8s, cluster: {` + cluster + `}}]
users: [{name: admin, user: {` + user + `}}]
`
	if err := os.MkdirAll(filepath.Dir(adminConfig), 0o755); err != nil {
		return err
	}
	return os.WriteFile(adminConfig, []byte(text), 0o600)
}
