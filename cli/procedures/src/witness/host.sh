#!/bin/sh
# Runs on the witness, as root: ACTION CLUSTER OWNER. It arrives on standard input, so no program here may read that.
set -eu
cluster=$2 owner=$3
authority=/etc/corosync/qnetd/nssdb
# corosync-qnetd-certutil leaves this file, also for a cluster that was set up by hand.
signed=$authority/cluster-$cluster.crt

look() {
    corosync-qnetd-tool -s || true
    if [ -e "$signed" ]; then
        theirs=
        read -r theirs 2>/dev/null <"$signed.owner" || true
        echo "Owner: $theirs"
    fi
}

require_tls() {
    settings=/etc/default/corosync-qnetd
    # shellcheck source=/dev/null
    . "$settings"
    printf '\n# two-node-ha: no client without a certificate.\nCOROSYNC_QNETD_OPTIONS="%s"\n' \
        "${COROSYNC_QNETD_OPTIONS:+$COROSYNC_QNETD_OPTIONS }-s req -c on" >>"$settings"
    systemctl restart corosync-qnetd
}

# Prints the two files of the nodes' database, a line each.
issue() {
    work=$(mktemp -d)
    trap 'rm -r "$work"' EXIT
    {
        certutil -N -d "sql:$work" --empty-password
        certutil -A -d "sql:$work" -t CT,c,c -n 'QNet CA' -i "$authority/qnetd-cacert.crt"
        head -c 64 /dev/urandom >"$work/noise"
        certutil -R -d "sql:$work" -s "CN=$cluster" -z "$work/noise" -o "$work/request"
        echo "$owner" >"$signed.owner"
        : >"$signed"
        # It exits with 0 whatever happens. The import of its result does not.
        corosync-qnetd-certutil -s -c "$work/request" -n "$cluster"
        certutil -A -d "sql:$work" -t u,u,u -n 'Cluster Cert' -i "$signed"
    } >/dev/null
    for file in cert9.db key4.db; do
        base64 -w 0 "$work/$file"
        echo
    done
}

{
    # Several pairs may be set up at once, and the authority has one counter of serial numbers.
    [ "$1" = look ] || { exec 9<"$authority" && flock 9; }
    case $1 in
        look) look ;;
        require-tls) require_tls ;;
        issue) issue ;;
    esac
    sync
} </dev/null
