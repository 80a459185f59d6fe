package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// renewable are the values of --certificates. The lab keeps a kubeconfig's certificate in a file, admin.crt for admin.conf.
var renewable = []string{
	"admin.conf", "apiserver", "apiserver-kubelet-client", "controller.conf", "front-proxy-client", "kubelet",
	"kubelet.conf", "proxy.conf", "scheduler.conf",
}

// renewal is what `k8s refresh-certs` is asked for.
type renewal struct {
	certificates, extraNames []string
	valid, timeout           time.Duration
}

// k8sRefreshCerts is `k8s refresh-certs`. Like the snap's it renews all certificates unless some are named, forgets the
// extra names that it is not given again, and restarts all services but the databases. Unlike it, it waits for the restart.
func k8sRefreshCerts(args []string) int {
	listed, err := exec.Command("snap", "list", snapName).Output()
	if err != nil {
		return failStatus("read the version of the snap", err)
	}
	wanted, err := parseRenewal(args, !regexp.MustCompile(`\sv?1\.3[12]\.`).Match(listed))
	if err != nil {
		fmt.Fprintf(os.Stderr, "Error: %v\n", err)
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), wanted.timeout)
	defer cancel()
	if err := controlClient().fetch(ctx, "/1.0/k8sd/node", &nodeStatus{}); err != nil {
		return failStatus("check the current node status", err)
	}
	if err := wanted.reissue(pkiDir); err != nil {
		return failStatus("refresh the certificates", err)
	}
	fmt.Printf("Certificates have been successfully refreshed, and will expire at %v.\n", time.Now().Add(wanted.valid))
	restart := []string{"restart"}
	for _, service := range controlPlaneServices {
		restart = append(restart, snapName+"."+service)
	}
	// k8sd only logs a restart that fails.
	if err := runCommand(context.Background(), "snap", restart...); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return 0
}

// parseRenewal reads the command line. The snap can select certificates since 1.33.
func parseRenewal(args []string, canSelect bool) (wanted renewal, err error) {
	set := flag.NewFlagSet("k8s refresh-certs", flag.ContinueOnError)
	lifetime := set.String("expires-in", "", "such as 30s, 2d, 6mo or 20y")
	set.DurationVar(&wanted.timeout, "timeout", 90*time.Second, "how long to wait for k8sd")
	set.Func("extra-sans", "one more name or address; a comma separates nothing", func(name string) error {
		wanted.extraNames = append(wanted.extraNames, name)
		return nil
	})
	if canSelect {
		set.Func("certificates", "some of "+strings.Join(renewable, ","), func(list string) error {
			wanted.certificates = append(wanted.certificates, strings.Split(list, ",")...)
			return nil
		})
	}
	if err := set.Parse(args); err != nil {
		return wanted, err
	}
	if set.NArg() > 0 {
		return wanted, fmt.Errorf("%q is no option", set.Arg(0))
	}
	for _, name := range wanted.certificates {
		if !slices.Contains(renewable, name) {
			return wanted, fmt.Errorf("--certificates takes %v, and not %q", renewable, name)
		}
	}
	if wanted.certificates == nil {
		wanted.certificates = renewable
	}
	wanted.valid, err = parseLifetime(*lifetime)
	return wanted, err
}

// parseLifetime reads a whole number with one unit.
func parseLifetime(text string) (time.Duration, error) {
	const day = 24 * time.Hour
	units := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": day, "mo": 30 * day, "y": year}
	unit := strings.TrimLeft(text, "0123456789")
	count, _ := strconv.Atoi(strings.TrimSuffix(text, unit))
	if valid := time.Duration(count) * units[unit]; valid > 0 {
		return valid, nil
	}
	return 0, fmt.Errorf("--expires-in needs a time such as 20y, and has %q", text)
}

// reissue renews those of the wanted certificates that the lab has in dir.
func (r renewal) reissue(dir string) error {
	crt, readCrt := os.ReadFile(filepath.Join(dir, kubernetesCA+".crt"))
	key, readKey := os.ReadFile(filepath.Join(dir, kubernetesCA+".key"))
	addresses, listed := net.InterfaceAddrs()
	if err := errors.Join(readCrt, readKey, listed); err != nil {
		return err
	}
	for _, name := range r.certificates {
		path := strings.TrimSuffix(name, ".conf")
		old, err := tls.LoadX509KeyPair(filepath.Join(dir, path+".crt"), filepath.Join(dir, path+".key"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		wanted := certificate{
			signer: kubernetesCA, name: old.Leaf.Subject.CommonName, groups: old.Leaf.Subject.Organization,
			hosts: old.Leaf.DNSNames, addresses: old.Leaf.IPAddresses, valid: r.valid,
		}
		if path == apiServerCert {
			// It gets every address that the machine has now, and not the machine's name.
			wanted.hosts, wanted.addresses = []string{"kubernetes", "kubernetes.default.svc"}, nil
			wanted.addNames(r.extraNames)
			for _, address := range addresses {
				if network, ok := address.(*net.IPNet); ok {
					wanted.addresses = append(wanted.addresses, network.IP)
				}
			}
		}
		made, err := sharedPKI{kubernetesCA: {Crt: crt, Key: key}}.issue(wanted)
		if err != nil {
			return err
		}
		if err := writeCertificate(dir, path, made.Crt, made.Key); err != nil {
			return err
		}
	}
	return nil
}
