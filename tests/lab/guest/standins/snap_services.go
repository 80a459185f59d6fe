package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
)

// chosenServices turns k8s and k8s.SERVICE into names of services. k8s alone means all, the disabled ones too.
func chosenServices(names []string) (services []string, whole bool, err error) {
	if len(names) == 0 {
		return nil, false, fmt.Errorf("the required argument `<service>` was not provided")
	}
	for _, name := range names {
		if name == snapName {
			return allServices, true, nil
		}
		service, ok := strings.CutPrefix(name, snapName+".")
		if !ok {
			return nil, false, fmt.Errorf("snap %q not found", name)
		}
		if !slices.Contains(allServices, service) {
			return nil, false, fmt.Errorf("snap %q has no service %q", snapName, service)
		}
		services = append(services, service)
	}
	return services, false, nil
}

func unitNames(services []string) (units []string) {
	for _, service := range services {
		units = append(units, unitName(service))
	}
	return units
}

func systemctl(words string, units ...string) error {
	return runCommand(context.Background(), "systemctl", append(strings.Fields(words), units...)...)
}

// control is `snap start`, `stop` or `restart`.
func (d *snapd) control(out io.Writer, verb string, args []string) error {
	one, err := serviceWork(verb, args)
	if err != nil {
		return err
	}
	ended, err := d.begin("service-control", one)
	if err != nil || slices.Contains(args, "--no-wait") {
		return err
	}
	fmt.Fprintln(out, map[string]string{"start": "Started.", "stop": "Stopped.", "restart": "Restarted."}[verb])
	return <-ended
}

// controlForHook does the same as a task of the change whose hook asks for it.
func (d *snapd) controlForHook(verb string, args []string) error {
	one, err := serviceWork(verb, args)
	if err != nil {
		return err
	}
	d.state.Lock()
	added := d.addTask(one)
	d.state.Unlock()
	return d.doTask(added, one.do)
}

func serviceWork(verb string, args []string) (work, error) {
	names, flags := splitOptions(args)
	services, whole, err := chosenServices(names)
	if err != nil {
		return work{}, err
	}
	own := map[string]string{"start": "--enable", "stop": "--disable", "restart": "--reload"}[verb]
	for _, flag := range flags {
		if flag != own && flag != "--no-wait" {
			return work{}, fmt.Errorf("unknown flag `%s'", strings.TrimLeft(flag, "-"))
		}
	}
	units := unitNames(services)
	summary := fmt.Sprintf("Run service command %q for services %q of snap %q", verb, services, snapName)
	return work{"service-control", summary, map[string]func() error{
		"start":   func() error { return startUnits(units, slices.Contains(flags, own)) },
		"stop":    func() error { return stopUnits(units, slices.Contains(flags, own)) },
		"restart": func() error { return restartUnits(units, whole) },
	}[verb]}, nil
}

// startUnits uses one systemctl for all: k8sd asks for this at each of its starts, and a process is dear in a guest. Like
// the original it stops all of them if one does not start.
func startUnits(units []string, enable bool) error {
	if enable {
		if err := systemctl("--no-reload enable", units...); err != nil {
			return err
		}
	}
	if err := systemctl("start", units...); err != nil {
		return errors.Join(err, stopUnits(units, enable))
	}
	return nil
}

func stopUnits(units []string, disable bool) error {
	for _, unit := range units {
		if err := systemctl("stop", unit); err != nil {
			return err
		}
	}
	if !disable {
		return nil
	}
	return systemctl("--no-reload disable", units...)
}

// restartUnits stops and starts each in turn, and gives up at the first error, such as a job that somebody has cancelled.
func restartUnits(units []string, onlyActive bool) error {
	states, err := showUnits(units)
	if err != nil {
		return err
	}
	for _, unit := range units {
		if onlyActive && states[unit]["ActiveState"] != "active" {
			continue
		}
		for _, verb := range []string{"stop", "start"} {
			if err := systemctl(verb, unit); err != nil {
				return err
			}
		}
	}
	return nil
}

// isEnabled does not ask systemd, which notices a change only at a reload.
func isEnabled(unit string) bool {
	return installed("/etc/systemd/system/multi-user.target.wants/" + unit)
}

func showUnits(units []string) (map[string]map[string]string, error) {
	args := append([]string{"show", "--property=Id,ActiveState,MainPID"}, units...)
	shown, err := exec.Command("systemctl", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("ask systemd for the services: %w", err)
	}
	return parseShow(string(shown)), nil
}

// snapServices prints snapd's table, from one call of systemctl.
func snapServices(out io.Writer, names []string) error {
	if len(names) == 0 {
		names = []string{snapName}
	}
	services, _, err := chosenServices(names)
	if err != nil {
		return err
	}
	states, err := showUnits(unitNames(services))
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%-28s  %-8s  %-8s  %s\n", "Service", "Startup", "Current", "Notes")
	for _, service := range services {
		state := states[unitName(service)]
		startup, current := "disabled", "inactive"
		if isEnabled(unitName(service)) {
			startup = "enabled"
		}
		if state["ActiveState"] == "active" {
			current = "active"
		}
		fmt.Fprintf(out, "%-28s  %-8s  %-8s  -\n", snapName+"."+service, startup, current)
	}
	return nil
}

// parseShow reads the blocks of `systemctl show`, by unit.
func parseShow(text string) map[string]map[string]string {
	units := map[string]map[string]string{}
	for _, block := range strings.Split(text, "\n\n") {
		values := map[string]string{}
		for _, line := range strings.Split(block, "\n") {
			if key, value, ok := strings.Cut(line, "="); ok {
				values[key] = value
			}
		}
		units[values["Id"]] = values
	}
	return units
}
