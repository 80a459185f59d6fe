//go:build etcd

package main

import (
	"fmt"
	"os/exec"
)

// Like the k8s snap's driver, it takes any loop device that the image has, and detaches all of them at the end. It has no
// staging, and neither makes nor deletes an image.
var rawfileDriver = csiDriver{
	name: "rawfile.csi.openebs.io",
	publish: runOnImage(`[ -n "$(devices)" ] || losetup --find "$image"
		mkdir -p "$2"; mountpoint -q "$2" || mount -t ext4 "$(devices | head -n 1)" "$2"`),
	unpublish: runOnImage(`if mountpoint -q "$2"; then umount "$2"; fi
		rm -df "$2"; devices | xargs -r losetup --detach`),
}

func runOnImage(script string) func(volume, target string) error {
	const prelude = `image=/var/snap/k8s/common/rawfile-storage/$1/disk.img
		devices() { losetup --noheadings --output NAME --associated "$image"; }
		`
	return func(volume, target string) error {
		if said, err := exec.Command("sh", "-ec", prelude+script, "sh", volume, target).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, said)
		}
		return nil
	}
}
