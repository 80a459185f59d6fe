#!/bin/sh
# Keeps a package's scripts from stopping or restarting a running part of the pair's cluster; systemctl does not ask this.
# See /usr/share/doc/init-system-helpers/README.policy-rc.d: 101 forbids an action, and 0 allows it.
while [ "${1#-}" != "${1:-}" ]; do shift; done
unit=${1%.service}

case ${2:-} in
    # The service is disabled. Without this file invoke-rc.d would not start it either.
    "("*) exit 101 ;;
    stop | restart | try-restart | force-reload) ;;
    *) exit 0 ;;
esac
case $unit in
    corosync | corosync-qdevice | pacemaker) ;;
    *) exit 0 ;;
esac
[ -e "${DPKG_ROOT:-}/var/lib/two-node-ha/accepted.toml" ] || exit 0
case $(systemctl is-active "$unit.service") in
    inactive | failed) exit 0 ;;
esac
echo "two-node-ha: $unit keeps running, and takes its update at the next reboot." >&2
exit 101
