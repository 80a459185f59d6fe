# MicroK8s' wrapper sleeps 6 s before each start of k8s-dqlite, to space out restarts. This leaves out that one pause.
# shellcheck shell=bash
sleep() { [[ $* == 6 ]] || command sleep "$@"; }
