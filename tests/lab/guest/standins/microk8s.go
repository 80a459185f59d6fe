//go:build !k8sd && !etcd

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

const microK8sUsage = "the lab's microk8s knows: status, start, stop, kubectl, add-node, join, leave, remove-node"

var stoppedLock = revisionData + "/var/lock/stopped.lock"

// runMicroK8s is the operator's command microk8s.
func runMicroK8s(args []string) int {
	if len(args) == 0 {
		return report(errors.New(microK8sUsage))
	}
	switch verb, rest := args[0], args[1:]; verb {
	case "status", "kubectl":
		if installed(stoppedLock) {
			return report(errors.New("microk8s is not running, try microk8s start"))
		}
		if verb == "kubectl" {
			return k8sKubectl(rest)
		}
		return labStatusOfMicroK8s()
	case "stop":
		return report(errors.Join(
			snapctl("stop", "microk8s.daemon-kubelite", "--disable"),
			snapctl("stop", "microk8s", "--disable"),
			note(stoppedLock, "")))
	case "start":
		return report(errors.Join(snapctl("start", "microk8s", "--enable"), os.RemoveAll(stoppedLock)))
	case "add-node":
		return report(addNode(rest))
	case "remove-node":
		return report(removeNode(rest))
	case "leave":
		return report(leave())
	case "join":
		// The original is a script, and is recognised by its command line.
		root := os.Getenv("SNAP")
		line := append([]string{root + "/usr/bin/python3", root + "/scripts/wrappers/join.py"}, rest...)
		return report(syscall.Exec(line[0], line, os.Environ()))
	}
	return report(errors.New(microK8sUsage))
}

// runMicroK8sScript is the snap's Python, with its one script.
func runMicroK8sScript(args []string) int {
	if len(args) != 2 {
		return report(errors.New("usage: microk8s join ADDRESS:PORT/TOKEN/CHECK"))
	}
	return report(join(args[1]))
}

// report prints an error to standard output, as MicroK8s does, and returns the exit code.
func report(err error) int {
	if err == nil {
		return 0
	}
	fmt.Println(err)
	return 1
}

func labStatusOfMicroK8s() int {
	if err := ask(context.Background(), func(ctx context.Context) error { return serving(ctx, 1) }); err != nil {
		return report(errors.New("microk8s is not running. Use microk8s inspect for a deeper inspection."))
	}
	fmt.Println("microk8s is running\nhigh-availability: no")
	return 0
}

// runMicroK8sInstall is the snap's install hook, at a node's first boot: it makes the node a cluster of its own.
func runMicroK8sInstall([]string) int {
	address, err := ownAddress()
	err = errors.Join(err, os.MkdirAll(snapArgs, 0o750), os.MkdirAll(revisionData+"/var/lock", 0o750), writeAdminConfig())
	if err == nil {
		err = beginAlone()
	}
	if err == nil {
		err = writeControlPlane(nil)
	}
	const backend = "${SNAP_DATA}/var/kubernetes/backend/"
	return report(errors.Join(err,
		note(snapArgs+"/cluster-agent", "--bind 0.0.0.0:"+clusterAgentPort),
		note(snapArgs+"/k8s-dqlite", "--storage-dir="+backend+"\n--listen=unix://"+backend+"kine.sock:12379"),
		writeServiceArgs("kube-controller-manager", leaderArgs("kube-controller-manager")),
		writeServiceArgs("kubelet", kubeletArgs(address)),
		writeServiceArgs("kube-scheduler", leaderArgs("kube-scheduler"))))
}

func beginAlone() error {
	crt, key, err := newCertificate("k8s")
	if err != nil {
		return err
	}
	return makeBackend(clusterKey{crt, key}, initConfig{Address: net.JoinHostPort("127.0.0.1", k8sDqlitePort)})
}

// makeBackend fails if there is anything in the directory's place, a link included.
func makeBackend(key clusterKey, config initConfig) error {
	if err := errors.Join(os.MkdirAll(revisionData+"/var/kubernetes", 0o755), os.Mkdir(k8sDqliteStateDir, 0o770)); err != nil {
		return err
	}
	// In the order and the form of Python's YAML.
	text := "Address: " + config.Address
	for i, voter := range config.Cluster {
		if i == 0 {
			text += "\nCluster:"
		}
		text += "\n- " + voter
	}
	return errors.Join(writeCertificate(k8sDqliteStateDir, "cluster", key.Crt, key.Key), note(k8sDqliteStateDir+"/init.yaml", text))
}

var sharedPKIFile = pkiDir + "/lab-shared.yaml"

// writeControlPlane writes the API server's arguments, and for a real one the certificates; new ones without pki.
func writeControlPlane(pki sharedPKI) error {
	address, err := ownAddress()
	if err != nil {
		return err
	}
	if hasRealAPIServer() {
		if pki == nil {
			if pki, err = newSharedPKI(); err != nil {
				return err
			}
		}
		node, _ := os.Hostname()
		if err := errors.Join(pki.write(pkiDir, node, address), writeYaml(sharedPKIFile, pki, 0o600)); err != nil {
			return err
		}
	}
	args := apiServerArgs(address)
	args["etcd-servers"] = "unix://${SNAP_DATA}/var/kubernetes/backend/kine.sock:12379"
	return writeServiceArgs("kube-apiserver", args)
}
