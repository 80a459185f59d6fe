package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// linkTime is how much longer than its work snapd answers nothing, when it unlinks and when it links a revision.
const linkTime = time.Second

// exchange is the way from one revision to another.
type exchange struct {
	from, to string
	// enabled are the units to start afterwards, and units has the new text of each file.
	enabled []string
	units   map[string]string
}

// exchange replaces the revision in the original's order. A refresh copies the revision's data; a revert finds it as it was
// left, and runs only the last hook. A task that fails is not undone.
func (d *snapd) exchange(kind, from, to string) error {
	e := &exchange{from: from, to: to, units: map[string]string{}}
	slowly := func(do func() error) func() error {
		return func() error { return d.locked(func() error { time.Sleep(linkTime); return do() }) }
	}
	var all []work
	add := func(wanted bool, kind, summary string, do func() error) {
		if wanted {
			all = append(all, work{kind, fmt.Sprintf(summary, snapName), do})
		}
	}
	hook := func(wanted bool, name string) {
		add(wanted, "run-hook", "Run "+name+" hook of %q snap if present", func() error { return runHook(name) })
	}
	refreshes := kind == "refresh-snap"
	add(true, "prepare-snap", "Prepare snap %q", e.prepare)
	hook(refreshes, "pre-refresh")
	add(true, "stop-snap-services", "Stop snap %q services", e.stop)
	add(true, "unlink-current-snap", "Make current revision for snap %q unavailable", slowly(e.unlink))
	add(refreshes, "copy-snap-data", "Copy snap %q data", e.copyData)
	add(true, "link-snap", "Make snap %q available to the system", slowly(e.link))
	hook(refreshes, "post-refresh")
	add(true, "start-snap-services", "Start snap %q services", e.start)
	hook(true, "configure")
	ended, err := d.begin(kind, all...)
	if err != nil {
		return err
	}
	return <-ended
}

func copyAnew(flags, from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return runCommand(context.Background(), "cp", flags, from, to)
}

// prepare makes hard links: each process shows from which revision it runs, and the disk holds one.
func (e *exchange) prepare() error { return copyAnew("-al", snapRoot+"/"+e.from, snapRoot+"/"+e.to) }

func (e *exchange) copyData() error { return copyAnew("-a", snapData+"/"+e.from, snapData+"/"+e.to) }

// stop takes the services one by one, in no order.
func (e *exchange) stop() error {
	for _, i := range rand.Perm(len(allServices)) {
		unit := unitName(allServices[i])
		if isEnabled(unit) {
			e.enabled = append(e.enabled, unit)
		}
		if err := systemctl("stop", unit); err != nil {
			return err
		}
	}
	return nil
}

func (e *exchange) unlink() error {
	if err := systemctl("--no-reload disable", unitNames(allServices)...); err != nil {
		return err
	}
	for _, unit := range unitNames(allServices) {
		path := "/etc/systemd/system/" + unit
		text, err := os.ReadFile(path)
		if err := errors.Join(err, os.Remove(path)); err != nil {
			return err
		}
		e.units[path] = strings.ReplaceAll(string(text), "/"+e.from+"\n", "/"+e.to+"\n")
	}
	return errors.Join(systemctl("daemon-reload"), os.Remove(snapRoot+"/current"), os.Remove(snapData+"/current"))
}

func (e *exchange) link() error {
	// snapd finishes a refresh that a power cut has interrupted. This one cannot, so it keeps that time short.
	defer syscall.Sync()
	for path, text := range e.units {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return errors.Join(os.Symlink(e.to, snapRoot+"/current"), os.Symlink(e.to, snapData+"/current"), systemctl("daemon-reload"))
}

func (e *exchange) start() error {
	if len(e.enabled) == 0 {
		return nil
	}
	return startUnits(e.enabled, true)
}

func runHook(name string) error {
	path := snapRoot + "/current/meta/hooks/" + name
	if !installed(path) {
		return nil
	}
	environment, err := snapEnvironment()
	if err != nil {
		return err
	}
	hook := exec.Command(path)
	hook.Env = append(environment, inHook+"="+name)
	if said, err := hook.CombinedOutput(); err != nil {
		return fmt.Errorf("run hook %q: %w: %s", name, err, said)
	}
	return nil
}
