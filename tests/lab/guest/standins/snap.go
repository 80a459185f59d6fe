package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// allServices is every service of the snap that the lab has, in the order in which they may be started.
var allServices = bySnap([]string{
	"containerd", datastoreName(), "k8sd", "kube-apiserver",
	"kube-controller-manager", "kube-proxy", "kube-scheduler", "kubelet",
}, []string{
	"daemon-containerd", "daemon-k8s-dqlite", "daemon-kubelite", "daemon-cluster-agent", "daemon-apiserver-kicker",
	"daemon-apiserver-proxy", "daemon-etcd", "daemon-flanneld",
})

// controlPlaneServices is what k8sd starts after the datastore, in its order.
var controlPlaneServices = []string{
	"containerd", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubelet", "kube-apiserver",
}

func unitName(service string) string { return "snap." + snapName + "." + service + ".service" }

// runSnap is snapd's command, for the one snap that is installed.
func runSnap(args []string) int {
	if len(args) == 0 {
		fmt.Fprintln(os.Stderr, "error: the lab's snap knows: run, services, start, stop, restart, refresh, revert, list, info")
		return 1
	}
	var err error
	if args[0] == "run" {
		err = snapRun(args[1:])
	} else {
		err = askSnapd(args)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		return 1
	}
	return 0
}

// inHook is set in the environment of a hook.
const inHook = "LAB_HOOK"

// runSnapctl is how the snap's own programs and hooks control its services.
func runSnapctl(args []string) int {
	if os.Getenv(inHook) != "" {
		args = append([]string{"hook"}, args...)
	}
	return runSnap(args)
}

func snapctl(args ...string) error { return runCommand(context.Background(), "snapctl", args...) }

// askSnapd has the daemon carry out a command, and prints its output.
func askSnapd(args []string) error {
	request, err := json.Marshal(args)
	if err != nil {
		return err
	}
	answer, err := socketClient(snapdSocket).Post("http://snapd/lab/snap", "application/json", bytes.NewReader(request))
	if err != nil {
		return fmt.Errorf("cannot communicate with server: %w", err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return errors.Join(err, errors.New(strings.TrimSpace(string(text))))
	}
	fmt.Print(string(text))
	return nil
}

// snapRun becomes the program, with the arguments that the snap keeps in a file per service. Under the real snapd it is the
// wrapper of each service.
func snapRun(args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("need the application to run as argument")
	}
	app, argv := args[0], args[1:]
	if app == snapName {
		return becomeProgram(snapName, argv)
	}
	service, ok := strings.CutPrefix(app, snapName+".")
	if !ok || !slices.Contains(allServices, service) {
		return fmt.Errorf("cannot find app %q in %q", app, snapName)
	}
	if onMicroK8s {
		return becomeProgram(service, argv)
	}
	// The snap's wrappers wait for the API server, too.
	for hasWorkloads() && slices.Contains([]string{"kubelet", "kube-controller-manager", "kube-scheduler"}, service) ||
		hasPodNetwork() && service == "kube-proxy" {
		if _, err := fetchAPI(context.Background(), "/readyz"); err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	// Without the file there are none, as after `k8s remove-node`.
	kept, err := os.ReadFile(snapArgs + "/" + service)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the arguments of %s: %w", service, err)
	}
	return becomeProgram(service, append(parseArgs(string(kept)), argv...))
}

// parseArgs splits the lines of an arguments file. The original lets a shell do it; the lab has no blanks in values.
func parseArgs(text string) []string {
	args := strings.Fields(text)
	for i, arg := range args {
		args[i] = strings.ReplaceAll(arg, `"`, "")
	}
	return args
}

func snapEnvironment() ([]string, error) {
	revision, err := currentRevision()
	if err != nil {
		return nil, fmt.Errorf("cannot find current revision for snap %s: %w", snapName, err)
	}
	return append(os.Environ(), "SNAP="+snapRoot+"/"+revision, "SNAP_DATA="+snapData+"/"+revision,
		"SNAP_NAME="+snapName, "SNAP_INSTANCE_NAME="+snapName, "SNAP_COMMON="+snapCommon), nil
}

func becomeProgram(name string, args []string) error {
	path := snapBin + "/" + name
	environment, err := snapEnvironment()
	if err != nil {
		return err
	}
	if err := syscall.Exec(path, append([]string{path}, args...), environment); err != nil {
		return fmt.Errorf("run %s: %w", path, err)
	}
	return nil
}
