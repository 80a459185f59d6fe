#!/bin/sh
# snap_answers.sh SNAP SERVICE, in a node on which that service runs and no agent.
snap=$1 app=$1.$2 unit=snap.$1.$2.service
drop_in=/run/systemd/system/$unit.d/lab-answers.conf

# expect CODE PATTERN COMMAND…: the output is matched as one line, with single blanks.
expect() {
    wanted=$1 pattern=$2 code=0
    shift 2
    said=$("$@" 2>&1) || code=$?
    if [ $code != "$wanted" ] || ! echo "$said" | tr -s ' \n' ' ' | grep -Eq -- "$pattern"; then
        echo "'$*' was to end with $wanted and say /$pattern/; it ended with $code and said: $said" >&2
        exit 1
    fi
    echo "ok: $*"
}

changes() {
    python3 -S -c 'import socket
with socket.socket(socket.AF_UNIX) as snapd:
    snapd.connect("/run/snapd.socket")
    snapd.sendall(b"GET /v2/changes?select=in-progress HTTP/1.0\r\n\r\n")
    print(snapd.makefile().read())'
}

wait_until() { until "$@"; do sleep 0.5; done; }
is_idle() { changes | grep -qF '"result":[]'; }
is_stopping() { [ "$(systemctl show -P ActiveState "$unit")" = deactivating ]; }

# Files in /run decide whether the unit starts, and when its stop ends.
mkdir -p "${drop_in%/*}"
printf '%s\n' '[Unit]' ConditionPathExists=!/run/lab-gated '[Service]' TimeoutStopSec=300 \
    "ExecStop=sh -c 'while test -e /run/lab-slow; do sleep 0.5; done'" >"$drop_in"
systemctl daemon-reload
wait_until is_idle

expect 0 "^Name Version Rev Tracking Publisher Notes $snap v1\.[0-9.]+ x[0-9]+ .*classic.*held" snap list "$snap"
expect 1 '^error: no matching snaps installed' snap list another
expect 1 '^error: snap "another" not found' snap start another
expect 1 "^error: snap \"$snap\" has no service \"none\"" snap start "$snap.none"
expect 0 "General refreshes of \"$snap\" held indefinitely" snap refresh --hold "$snap"

expect 0 'Stopped\.' snap stop --disable "$app"
expect 0 "$app disabled inactive -" snap services "$app"

echo "a start that a condition skips is a success"
: >/run/lab-gated
expect 0 'Started\.' snap start --enable "$app"
expect 0 "$app enabled inactive -" snap services "$app"
rm /run/lab-gated

echo "a restart starts a service that is named"
expect 0 'Restarted\.' snap restart "$app"
expect 0 "$app enabled active -" snap services "$app"

echo "a change is listed, excludes others, and outlives its client"
: >/run/lab-slow
snap restart "$app" >/dev/null &
wait_until is_stopping
kill -KILL $!
expect 0 '"kind":"service-control","summary":"Run service command ."restart." for services [^:]* of snap ."'"$snap"'."","status":"Doing"' changes
expect 1 "^error: snap \"$snap\" has \"service-control\" change in progress" snap start "$app"
rm /run/lab-slow
wait_until is_idle
expect 0 "$app enabled active -" snap services "$app"

echo "a restart fails if somebody starts the unit while it stops"
: >/run/lab-slow
expect 1 "error: cannot perform the following tasks: .*Job for $unit canceled" snap restart "$app" &
wait_until is_stopping
systemctl start --no-block "$unit"
wait $!
rm /run/lab-slow "$drop_in"
systemctl daemon-reload
