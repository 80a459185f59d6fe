package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

// baseDirectoryFile has the directory below which containerd keeps everything. It outlasts the node's removal.
var baseDirectoryFile = snapCommon + "/lock/.containerd-base-dir"

// containerdDefaults is the configuration that each join gives a real containerd.
const containerdDefaults = "/usr/lib/two-node-ha-lab/containerd.toml"

func containerdConfigDir() string {
	return filepath.Join(noted(baseDirectoryFile, "/"), "etc/containerd")
}

func containerdRootDir() string {
	return filepath.Join(noted(baseDirectoryFile, "/"), "var/lib/containerd")
}

// setUpContainerd writes containerd's configuration over any that is there, and returns its arguments. Up to 1.35, k8sd
// appends a directory of its own to the option containerd-base-dir.
func setUpContainerd() (map[string]string, error) {
	base := noted(baseDirectoryFile, "/")
	if json.Unmarshal(joinOptions()["containerd-base-dir"], &base) == nil && installedVersion() < "v1.36" {
		base = filepath.Join(base, "k8s-containerd")
	}
	config := filepath.Join(base, "etc/containerd/config.toml")
	err := errors.Join(
		os.MkdirAll(filepath.Dir(baseDirectoryFile), 0o700),
		os.WriteFile(baseDirectoryFile, []byte(base), 0o600),
		os.MkdirAll(filepath.Join(base, "etc/containerd/hosts.d"), 0o700),
		os.WriteFile(config, []byte(noted(containerdDefaults, "version = 2")+"\n"), 0o600),
	)
	return map[string]string{
		"address": filepath.Join(base, "run/containerd/containerd.sock"),
		"config":  config,
		"root":    filepath.Join(base, "var/lib/containerd"),
		"state":   filepath.Join(base, "run/containerd"),
	}, err
}
