package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// k8sRefreshCerts is `k8s refresh-certs --expires-in TIME [--extra-sans NAME]…`, for a real API server's certificate. Like
// the snap's it forgets the extra names that it is not given again.
func k8sRefreshCerts(args []string) int {
	wanted := certificate{path: "apiserver", signer: kubernetesCA, name: "kube-apiserver"}
	set := flag.NewFlagSet("k8s refresh-certs", flag.ContinueOnError)
	set.Func("expires-in", "such as 30s or 1y", func(text string) (err error) {
		if years, ok := strings.CutSuffix(text, "y"); ok {
			wanted.valid, err = time.ParseDuration(years + "h")
			wanted.valid *= year / time.Hour
			return err
		}
		wanted.valid, err = time.ParseDuration(text)
		return err
	})
	set.Func("extra-sans", "one more name or address", func(name string) error {
		wanted.addNames([]string{name})
		return nil
	})
	if set.Parse(args) != nil || wanted.valid == 0 {
		return 1
	}
	if err := reissue(wanted); err != nil {
		return failStatus("refresh the certificates", err)
	}
	fmt.Printf("Certificates have been successfully refreshed, and will expire at %v.\n", time.Now().Add(wanted.valid))
	return 0
}

func reissue(wanted certificate) error {
	ctx := context.Background()
	var node nodeStatus
	asked := controlClient().fetch(ctx, "/1.0/k8sd/node", &node)
	crt, readCrt := os.ReadFile(filepath.Join(pkiDir, kubernetesCA+".crt"))
	key, readKey := os.ReadFile(filepath.Join(pkiDir, kubernetesCA+".key"))
	if err := errors.Join(asked, readCrt, readKey); err != nil {
		return err
	}
	wanted.nameNode(node.Name, strings.TrimSuffix(node.Address, ":"+k8sdPort))
	made, err := sharedPKI{kubernetesCA: {Crt: crt, Key: key}}.issue(wanted)
	if err != nil {
		return err
	}
	if err := writeCertificate(pkiDir, wanted.path, made.Crt, made.Key); err != nil {
		return err
	}
	return runCommand(ctx, "snap", "restart", snapName+".kube-apiserver")
}
