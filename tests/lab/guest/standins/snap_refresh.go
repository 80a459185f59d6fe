package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Where the lab's store and snapd keep what they know.
const (
	// offered holds the revision that the channel has, such as x2. Without it there is nothing newer.
	offered = "/var/lib/snapd/lab-offered"
	// held is there while snapd refreshes nothing by itself.
	held = "/var/lib/snapd/lab-held"
	// channelFile holds the channel that is followed.
	channelFile = "/var/lib/snapd/lab-channel"
	// previous holds the revision from before the last refresh.
	previous    = "/var/lib/snapd/lab-previous"
	snapdSocket = "/run/snapd.socket"
)

// The tracks of the lab's store. All have the same programs.
const firstMinor, lastMinor = 32, 35

// channelFormat is the name of a stable channel.
var channelFormat = bySnap("1.%d-classic/stable", "1.%d/stable")

func channelOf(minor int) string { return fmt.Sprintf(channelFormat, minor) }

func followedChannel() string { return noted(channelFile, channelOf(firstMinor)) }

// numbersOf are those of the version that the lab gives a revision: x1 is v1.32.0, and x102 is v1.33.1.
func numbersOf(revision string) (minor, patch int) {
	number, _ := strconv.Atoi(strings.TrimPrefix(revision, "x"))
	return firstMinor + number/100, max(number%100-1, 0)
}

// offerOf is the revision that a track has.
func offerOf(minor int, installed string) string {
	for _, revision := range []string{noted(offered, installed), installed} {
		if its, _ := numbersOf(revision); its == minor {
			return revision
		}
	}
	return fmt.Sprintf("x%d", 100*(minor-firstMinor)+1)
}

// currentRevision is the one that `current` leads to.
func currentRevision() (string, error) {
	target, err := os.Readlink(snapRoot + "/current")
	return filepath.Base(target), err
}

func versionOf(revision string) string {
	minor, patch := numbersOf(revision)
	return fmt.Sprintf("v1.%d.%d", minor, patch)
}

// noted is a small file's content, or what holds without it.
func noted(path, without string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return without
	}
	return strings.TrimSpace(string(text))
}

func snapList() error {
	revision, err := currentRevision()
	if err != nil {
		return errors.New("no matching snaps installed")
	}
	notes := "classic"
	if there, err := exists(held); err != nil || there {
		notes += ",held"
	}
	fmt.Printf("Name  Version  Rev  Tracking             Publisher  Notes\n%-4s  %-7s  %-3s  %-19s  %-9s  %s\n",
		snapName, versionOf(revision), revision, followedChannel(), "-", notes)
	return nil
}

func snapInfo() error {
	revision, err := currentRevision()
	if err != nil {
		return err
	}
	fmt.Printf("name:      %s\nchannels:\n", snapName)
	for minor := firstMinor; minor <= lastMinor; minor++ {
		newest := offerOf(minor, revision)
		fmt.Printf("  %s: %s 2026-08-01 (%s) 1MB classic\n  %s: ↑\n", channelOf(minor), versionOf(newest), newest,
			strings.Replace(channelOf(minor), "stable", "candidate", 1))
	}
	fmt.Printf("installed: %s (%s) 1MB classic\n", versionOf(revision), revision)
	return nil
}

// snapRefresh holds refreshes off, or makes one.
func snapRefresh(args []string) error {
	channel := followedChannel()
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		switch {
		case name == "--hold":
			fmt.Printf("General refreshes of %q held indefinitely\n", snapName)
			return note(held, "forever")
		case name == "--channel":
			channel = value
		case arg == snapName:
		default:
			return fmt.Errorf("the lab's snap does not know: refresh %s", arg)
		}
	}
	var minor int
	if _, err := fmt.Sscanf(channel, channelFormat, &minor); err != nil || minor < firstMinor || minor > lastMinor {
		return fmt.Errorf("snap %q is not available on %s", snapName, channel)
	}
	from, err := currentRevision()
	if err != nil {
		return err
	}
	to := offerOf(minor, from)
	if to == from {
		fmt.Printf("snap %q has no updates available\n", snapName)
		return nil
	}
	change, err := beginChange(syscall.LOCK_EX, "service-control")
	if err != nil {
		return err
	}
	defer change.Close()
	if err := exchange(from, to, true); err != nil {
		return fmt.Errorf("refresh from %s to %s: %w", from, to, err)
	}
	fmt.Printf("%s (%s) %s refreshed\n", snapName, channel, versionOf(to))
	return errors.Join(note(previous, from), note(channelFile, channel))
}

// snapRevert goes back to the revision from before the last refresh, or to that of --revision=, and follows the same
// channel.
func snapRevert(args []string) error {
	from, err := currentRevision()
	to := noted(previous, from)
	for _, arg := range args {
		if named, ok := strings.CutPrefix(arg, "--revision="); ok {
			to = named
		}
	}
	if err != nil || to == from {
		return errors.Join(err, fmt.Errorf("cannot revert %q: no revision to revert to", snapName))
	}
	change, err := beginChange(syscall.LOCK_EX, "service-control")
	if err != nil {
		return err
	}
	defer change.Close()
	if err := exchange(from, to, false); err != nil {
		return fmt.Errorf("revert from %s to %s: %w", from, to, err)
	}
	fmt.Printf("%s reverted to %s\n", snapName, versionOf(to))
	return nil
}

func note(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text+"\n"), 0o644)
}

// exchange replaces the revision in the original's order: every service is stopped, one by one and in no order, the units
// are deleted, `current` goes and comes back, units are written, and what was enabled is started. A refresh copies the
// revision's data; a revert finds it as it was left.
func exchange(from, to string, copies bool) error {
	ctx := context.Background()
	if err := os.RemoveAll(snapRoot + "/" + to); err != nil {
		return err
	}
	// Links: each process shows from which revision it runs, and the disk holds one.
	if err := runCommand(ctx, "cp", "-al", snapRoot+"/"+from, snapRoot+"/"+to); err != nil {
		return err
	}
	changes, err := serveChanges()
	if err != nil {
		return err
	}
	defer changes.close()
	systemctl := func(args ...string) error { return runCommand(ctx, "systemctl", args...) }

	changes.set("stop-snap-services", "Doing")
	var enabled []string
	for _, service := range allServices {
		if there, err := exists("/etc/systemd/system/multi-user.target.wants/" + unitName(service)); err != nil {
			return err
		} else if there {
			enabled = append(enabled, unitName(service))
		}
	}
	for _, i := range rand.Perm(len(allServices)) {
		if err := systemctl("stop", unitName(allServices[i])); err != nil {
			return err
		}
	}
	changes.set("stop-snap-services", "Done")

	units := map[string]string{}
	for _, service := range allServices {
		path := "/etc/systemd/system/" + unitName(service)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		units[path] = strings.ReplaceAll(string(text), "/"+from+"\n", "/"+to+"\n")
		if err := systemctl("--no-reload", "disable", unitName(service)); err != nil {
			return err
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	if err := systemctl("daemon-reload"); err != nil {
		return err
	}
	for _, root := range []string{snapRoot, snapData} {
		if err := os.Remove(root + "/current"); err != nil {
			return err
		}
	}
	if copies {
		if err := os.RemoveAll(snapData + "/" + to); err != nil {
			return err
		}
		if err := runCommand(ctx, "cp", "-a", snapData+"/"+from, snapData+"/"+to); err != nil {
			return err
		}
	}
	for path, text := range units {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	for _, root := range []string{snapRoot, snapData} {
		if err := os.Symlink(to, root+"/current"); err != nil {
			return err
		}
	}
	if err := systemctl("daemon-reload"); err != nil {
		return err
	}
	// snapd finishes a refresh that a power cut has interrupted. This one cannot, so it keeps that time short.
	syscall.Sync()
	changes.set("start-snap-services", "Doing")
	if len(enabled) > 0 {
		if err := systemctl(append([]string{"--no-reload", "enable"}, enabled...)...); err != nil {
			return err
		}
		if err := systemctl(append([]string{"start"}, enabled...)...); err != nil {
			return err
		}
	}
	changes.set("start-snap-services", "Done")
	if !onMicroK8s {
		return nil
	}
	// The configure hook. The slash leads through a link.
	_ = runCommand(ctx, "chgrp", "-R", "microk8s", k8sDqliteStateDir+"/")
	return systemctl("restart", unitName("daemon-kubelite"))
}

// task is what snapd says of one, as far as anybody here reads it.
type task struct {
	Kind    string `json:"kind"`
	Summary string `json:"summary"`
	Status  string `json:"status"`
	Spawned string `json:"spawn-time"`
	Ready   string `json:"ready-time,omitempty"`
}

// changes is the one change that the lab's snapd has, as its socket tells it while it goes on.
type changes struct {
	lock     sync.Mutex
	began    string
	tasks    []task
	listener net.Listener
}

func serveChanges() (*changes, error) {
	// Left by one that was cut off.
	if err := os.Remove(snapdSocket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	listener, err := net.Listen("unix", snapdSocket)
	if err != nil {
		return nil, err
	}
	now := time.Now().Format(time.RFC3339Nano)
	c := &changes{began: now, listener: listener}
	for kind, verb := range map[string]string{"stop-snap-services": "Stop", "start-snap-services": "Start"} {
		c.tasks = append(c.tasks, task{kind, fmt.Sprintf("%s snap %q services", verb, snapName), "Do", now, ""})
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v2/changes", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		// Whoever asked is gone, then.
		_ = json.NewEncoder(w).Encode(c.answer())
	})
	go func() { _ = http.Serve(listener, mux) }()
	return c, nil
}

func (c *changes) answer() map[string]interface{} {
	c.lock.Lock()
	defer c.lock.Unlock()
	change := map[string]interface{}{
		"id": "1", "kind": "refresh-snap", "summary": fmt.Sprintf("Refresh %q snap", snapName), "status": "Doing",
		"ready": false, "spawn-time": c.began, "tasks": append([]task(nil), c.tasks...),
	}
	return map[string]interface{}{
		"type": "sync", "status-code": 200, "status": "OK", "result": []interface{}{change},
	}
}

func (c *changes) set(kind, status string) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for i := range c.tasks {
		if c.tasks[i].Kind == kind {
			c.tasks[i].Status = status
			if status == "Done" {
				c.tasks[i].Ready = time.Now().Format(time.RFC3339Nano)
			}
		}
	}
}

// close also removes the socket.
func (c *changes) close() { _ = c.listener.Close() }
