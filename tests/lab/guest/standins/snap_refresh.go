package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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
	previous = "/var/lib/snapd/lab-previous"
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

// withoutBranch is a channel as `snap list` prints it.
func withoutBranch(channel string) string {
	if parts := strings.Split(channel, "/"); len(parts) > 2 {
		return parts[0] + "/" + parts[1] + "/…"
	}
	return channel
}

func snapList(out io.Writer, args []string) error {
	names, _ := splitOptions(args)
	revision, err := currentRevision()
	if err != nil || len(names) > 0 && !slices.Contains(names, snapName) {
		return errors.New("no matching snaps installed")
	}
	notes := "classic"
	if there, err := exists(held); err != nil || there {
		notes += ",held"
	}
	fmt.Fprintf(out, "Name  Version  Rev  Tracking             Publisher  Notes\n%-4s  %-7s  %-3s  %-19s  %-9s  %s\n",
		snapName, versionOf(revision), revision, withoutBranch(followedChannel()), "-", notes)
	return nil
}

func snapInfo(out io.Writer) error {
	revision, err := currentRevision()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "name:      %s\ntracking:  %s\nchannels:\n", snapName, followedChannel())
	for minor := firstMinor; minor <= lastMinor; minor++ {
		newest := offerOf(minor, revision)
		fmt.Fprintf(out, "  %s: %s 2026-08-01 (%s) 1MB classic\n  %s: ↑\n", channelOf(minor), versionOf(newest), newest,
			strings.Replace(channelOf(minor), "stable", "candidate", 1))
	}
	fmt.Fprintf(out, "installed: %s (%s) 1MB classic\n", versionOf(revision), revision)
	return nil
}

// refresh holds refreshes off, or makes one.
func (d *snapd) refresh(out io.Writer, args []string) error {
	channel, revision := followedChannel(), ""
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		switch {
		case name == "--hold":
			fmt.Fprintf(out, "General refreshes of %q held indefinitely\n", snapName)
			return note(held, "forever")
		case name == "--channel":
			channel = value
		case name == "--revision":
			revision = value
		case arg == snapName:
		default:
			return fmt.Errorf("the lab's snap does not know: refresh %s", arg)
		}
	}
	var minor int
	if _, err := fmt.Sscanf(channel, channelFormat, &minor); err != nil || minor < firstMinor || minor > lastMinor ||
		strings.HasSuffix(channel, "…") {
		return fmt.Errorf("snap %q is not available on %s", snapName, channel)
	}
	from, err := currentRevision()
	if err != nil {
		return err
	}
	to := cmp.Or(revision, offerOf(minor, from))
	if to == from {
		fmt.Fprintf(out, "snap %q has no updates available\n", snapName)
		return nil
	}
	if err := d.exchange("refresh-snap", from, to); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s (%s) %s refreshed\n", snapName, channel, versionOf(to))
	return errors.Join(note(previous, from), note(channelFile, channel))
}

// revert goes back to the revision from before the last refresh, or to that of --revision=, and follows the same
// channel.
func (d *snapd) revert(out io.Writer, args []string) error {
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
	if err := d.exchange("revert-snap", from, to); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s reverted to %s\n", snapName, versionOf(to))
	return nil
}

func note(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text+"\n"), 0o644)
}
