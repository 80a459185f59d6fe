//go:build etcd

package main

import (
	"encoding/binary"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// podLogDir has an empty file EVENT_NAME_UID_RUN for each start and stop. It is on the host, which gives each file its own
// time, whatever the clock of the node says.
const podLogDir = "/host/pods"

// logContainerEnds adds the stops. A container makes the file of its start and keeps it open, so the kernel reports its
// end, by SIGKILL too.
func logContainerEnds() error {
	if err := os.MkdirAll(podLogDir, 0o755); err != nil {
		return err
	}
	descriptor, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	watch := os.NewFile(uintptr(descriptor), "inotify")
	defer watch.Close()
	if _, err := unix.InotifyAddWatch(descriptor, podLogDir, unix.IN_CLOSE_WRITE); err != nil {
		return err
	}
	for buffer := make([]byte, 4096); ; {
		length, err := watch.Read(buffer)
		if err != nil {
			return err
		}
		for _, name := range namesInEvents(buffer[:length]) {
			if run, ok := strings.CutPrefix(name, "start_"); ok {
				if err := os.WriteFile(podLogDir+"/stop_"+run, nil, 0o644); err != nil {
					return err
				}
			}
		}
	}
}

// namesInEvents reads inotify's events. The last field of each header is the length of the name behind it.
func namesInEvents(events []byte) (names []string) {
	const header = unix.SizeofInotifyEvent
	for len(events) > 0 {
		end := header + binary.NativeEndian.Uint32(events[header-4:])
		names = append(names, unix.ByteSliceToString(events[header:end]))
		events = events[end:]
	}
	return names
}
