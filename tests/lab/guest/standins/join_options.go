package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// joinOptionsFile hands the options of `k8s join-cluster --file=-` to k8sd's hooks.
const joinOptionsFile = "/run/lab-join-options.json"

// options are those of a join, by their keys. Without any, a node is one of the lab's usual cluster.
type options map[string]json.RawMessage

// keepJoinOptions understands of YAML only JSON. Like the snap it refuses unknown keys.
func keepJoinOptions(text []byte) error {
	var given options
	if err := json.Unmarshal(text, &given); err != nil {
		return err
	}
	known := []string{"extra-sans", "extra-node-config-files", "containerd-base-dir"}
	for _, service := range allServices {
		known = append(known, "extra-node-"+service+"-args")
	}
	for key := range given {
		if !slices.Contains(known, key) {
			return fmt.Errorf("field %s not found", key)
		}
	}
	if err := os.MkdirAll(filepath.Join(snapArgs, "conf.d"), 0o700); err != nil {
		return err
	}
	for name, content := range given.texts("extra-node-config-files") {
		if err := os.WriteFile(filepath.Join(snapArgs, "conf.d", name), []byte(content), 0o400); err != nil {
			return err
		}
	}
	return os.WriteFile(joinOptionsFile, text, 0o600)
}

func joinOptions() (given options) {
	_ = json.Unmarshal([]byte(noted(joinOptionsFile, "null")), &given)
	return given
}

func (o options) texts(key string) (all map[string]string) {
	_ = json.Unmarshal(o[key], &all)
	return all
}

func (o options) sans() (names []string) {
	if o == nil {
		return []string{followingAddress}
	}
	_ = json.Unmarshal(o["extra-sans"], &names)
	return names
}

// over gives the service's arguments with the extra ones, which win.
func (o options) over(service string, args map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, args)
	for name, value := range o.texts("extra-node-" + service + "-args") {
		all[strings.TrimPrefix(name, "--")] = value
	}
	return all
}
