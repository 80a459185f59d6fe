#!/bin/sh
# Runs a program in the top directory of a volume, which it can only read. It needs a mount namespace of its own.
#
#   enter.sh path|image|claim PLACE live|stopped PROGRAM...
set -eu
kind=$1 place=$2 pods=$3
shift 3
# The mount must not hide the program.
case $1 in /tmp/*) top=/var/tmp ;; *) top=/tmp ;; esac
fail() { echo "$1" >&2; exit "${2:-1}"; }
[ -e "$place" ] || fail "$place does not exist"
command -v rsync >/dev/null || fail "rsync is not installed: apt-get install rsync"

attach() {
    if [ -d "$place" ]; then
        mount --rbind "$place" "$top"
        return
    fi
    device=$place
    [ "$kind" = path ] || device=$(losetup --noheadings --output NAME --associated "$place" | head -n 1)
    [ "$kind" = image ] || [ -b "$place" ] || fail "$place is neither a directory nor a device"
    # The first mount is the whole volume; that of a subPath comes later.
    if [ -n "$device" ] && point=$(findmnt --noheadings --first-only --output TARGET --source "$device"); then
        # Once it is open, the kubelet cannot unmount it and leave an empty directory.
        cd "$point" && mountpoint -q . && mount --bind . "$top"
    elif [ "$pods" = live ]; then
        # A pod that started now would share this read-only mount.
        fail "$place is not mounted by a pod" 75
    else
        mount -o ro "$place" "$top"
    fi
}
attach || { sleep 1; attach; }
cd "$top"
mount -o remount,bind,ro "$top"
[ "$kind" = claim ] || [ -n "$(find . -mindepth 1 -print -quit)" ] || fail "$place is empty. Mount its disk, or create a new claim in place of an import"
exec "$@"
