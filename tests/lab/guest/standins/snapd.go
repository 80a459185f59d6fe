package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const snapdSocket = "/run/snapd.socket"

// task and snapChange are what snapd says of one, as far as anybody here reads it.
type task struct {
	Kind    string `json:"kind"`
	Summary string `json:"summary"`
	Status  string `json:"status"`
	Spawned string `json:"spawn-time"`
	Ready   string `json:"ready-time,omitempty"`
}

type snapChange struct {
	ID      string  `json:"id"`
	Kind    string  `json:"kind"`
	Status  string  `json:"status"`
	Spawned string  `json:"spawn-time"`
	Tasks   []*task `json:"tasks"`
}

// snapd is the daemon behind `snap`. A change goes on when its client is killed, and the snap has one at a time.
type snapd struct {
	// state is held by some tasks for seconds. Nothing is answered meanwhile.
	state   sync.Mutex
	current *snapChange
	changes int
}

// work is a task that is yet to be done.
type work struct {
	kind, summary string
	do            func() error
}

func runSnapd([]string) int {
	setupLog("snapd")
	_ = os.Remove(snapdSocket)
	listener, err := net.Listen("unix", snapdSocket)
	if err == nil {
		daemon, mux := &snapd{}, http.NewServeMux()
		mux.HandleFunc("GET /v2/changes", daemon.listChanges)
		mux.HandleFunc("POST /lab/snap", daemon.serveCommand)
		notifyReady()
		err = http.Serve(listener, mux)
	}
	log.Print(err)
	return 1
}

func (d *snapd) listChanges(w http.ResponseWriter, _ *http.Request) {
	d.state.Lock()
	defer d.state.Unlock()
	open := []*snapChange{}
	if d.current != nil {
		open = append(open, d.current)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(jsonObject{"type": "sync", "status-code": 200, "status": "OK", "result": open})
}

// serveCommand takes the arguments of `snap`, and answers with its output or its error.
func (d *snapd) serveCommand(w http.ResponseWriter, r *http.Request) {
	var args []string
	var out strings.Builder
	err := json.NewDecoder(r.Body).Decode(&args)
	if err == nil {
		err = d.command(&out, args[0], args[1:])
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprint(w, out.String())
}

func (d *snapd) command(out io.Writer, verb string, args []string) error {
	switch verb {
	case "services":
		return snapServices(out, args)
	case "start", "stop", "restart":
		return d.control(out, verb, args)
	case "hook":
		return d.controlForHook(args[0], args[1:])
	case "refresh":
		return d.refresh(out, args)
	case "revert":
		return d.revert(out, args)
	case "list":
		return d.locked(func() error { return snapList(out, args) })
	case "info":
		return d.locked(func() error { return snapInfo(out) })
	}
	return fmt.Errorf("unknown command %q, see 'snap help'", verb)
}

func (d *snapd) locked(do func() error) error {
	d.state.Lock()
	defer d.state.Unlock()
	return do()
}

func timestamp() string { return time.Now().Format(time.RFC3339Nano) }

// begin opens a change, and does its tasks in the background until one fails. The channel has the result.
func (d *snapd) begin(kind string, all ...work) (<-chan error, error) {
	d.state.Lock()
	defer d.state.Unlock()
	if d.current != nil {
		return nil, fmt.Errorf("snap %q has %q change in progress", snapName, d.current.Kind)
	}
	d.changes++
	d.current = &snapChange{ID: strconv.Itoa(d.changes), Kind: kind, Status: "Doing", Spawned: timestamp()}
	for _, one := range all {
		d.addTask(one)
	}
	tasks, ended := d.current.Tasks, make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < len(all) && err == nil; i++ {
			err = d.doTask(tasks[i], all[i].do)
		}
		d.state.Lock()
		defer d.state.Unlock()
		d.current = nil
		ended <- err
	}()
	return ended, nil
}

// addTask needs the lock, and an open change.
func (d *snapd) addTask(one work) *task {
	added := &task{Kind: one.kind, Summary: one.summary, Status: "Do", Spawned: timestamp()}
	d.current.Tasks = append(d.current.Tasks, added)
	return added
}

func (d *snapd) doTask(one *task, do func() error) error {
	set := func(status, ready string) {
		d.state.Lock()
		defer d.state.Unlock()
		one.Status, one.Ready = status, ready
	}
	set("Doing", "")
	if err := do(); err != nil {
		set("Error", timestamp())
		return fmt.Errorf("cannot perform the following tasks:\n- %s (%w)", one.Summary, err)
	}
	set("Done", timestamp())
	return nil
}
