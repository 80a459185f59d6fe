#!/bin/sh
# Lays the stand-ins into the root file system of a guest, as installing the snap would.
#
#   install.sh OUT_DIR ROOT [ETCD_DIR [KUBERNETES_DIR [workloads]]]
#
# OUT_DIR holds the programs that ../build-go.sh made. With ETCD_DIR, which holds etcd, the snap has that in place of
# k8s-dqlite. With KUBERNETES_DIR it has the real kube-apiserver and kubectl from there, and with `workloads` also the
# controller manager and the scheduler, and a kubelet that plays pods.
# With SNAP_NAME=microk8s in the environment the snap is MicroK8s, whose services are all enabled.
# As after the k8s snap's installation only k8sd is enabled; k8sd enables the
# others once the node is in a cluster (lab-cluster bootstrap, lab-cluster join).
set -eu

if [ $# -lt 2 ] || [ $# -gt 5 ]; then
    echo "usage: $0 OUT_DIR ROOT [ETCD_DIR [KUBERNETES_DIR [workloads]]]" >&2
    exit 2
fi
program=$1/standins
k8sd=$1/k8sd
root=$2
etcd=${3:-}
kubernetes=${4:-}
workloads=${5:-}
snap=${SNAP_NAME:-k8s}
bin=$root/snap/$snap/x1/bin
lib=/usr/lib/two-node-ha-lab/lib
for file in "$program" "$k8sd"; do
    if [ ! -x "$file" ]; then
        echo "$0: $file is not there: run build-go.sh first" >&2
        exit 1
    fi
done

# Hard links, not symbolic ones: each process then shows its own name in /proc/PID/exe, as the snap's programs do.
mkdir -p "$bin" "$root$lib" "$root/snap/bin" "$root/usr/bin" "$root/usr/sbin"
ln -sfn x1 "$root/snap/$snap/current"
install -m 0755 "$1/lib"/* "$root$lib/"
install -m 0755 "$program" "$bin/$snap"
link() {
    ln -f "$bin/$snap" "$1" 2>/dev/null || install -m 0755 "$program" "$1"
}
for name in containerd kubelet kube-controller-manager kube-proxy kube-scheduler kubectl; do
    link "$bin/$name"
done
link "$root/usr/bin/snap"
link "$root/usr/sbin/lab-cluster"
# The programs that speak etcd's API are one binary. Its name lab-etcd tells the others that the datastore is etcd.
grpc=$root/usr/sbin/lab-fill
install -m 0755 "$1/lab-etcd" "$grpc"
ln -f "$grpc" "$bin/kube-apiserver"
if [ -n "$etcd" ]; then
    datastore=etcd
    install -m 0755 "$etcd/etcd" "$bin/"
    ln -f "$grpc" "$root/usr/sbin/lab-etcd"
else
    datastore=k8s-dqlite
    ln -f "$grpc" "$bin/k8s-dqlite"
fi

# As after `snap refresh --hold k8s`: nothing is refreshed in a scenario that is about something else.
mkdir -p "$root/var/lib/snapd"
echo forever >"$root/var/lib/snapd/lab-held"

mkdir -p "$root/var/snap/$snap/x1" "$root/var/snap/$snap/common"
ln -sfn x1 "$root/var/snap/$snap/current"

# unit SERVICE BEFORE AFTER TYPE RESTART STOP_SECONDS: as snapd writes it from the snap's list of services.
unit() {
    name=snap.$snap.$1.service
    before=
    for other in $2; do before="$before snap.$snap.$other.service"; done
    after=
    for other in $3; do after="$after snap.$snap.$other.service"; done
    {
        echo '[Unit]'
        echo "Description=Service for snap application $snap.$1"
        echo 'Wants=network.target'
        echo "After=network.target snapd.apparmor.service$after"
        if [ -n "$before" ]; then echo "Before=${before# }"; fi
        echo 'X-Snappy=yes'
        echo
        echo '[Service]'
        echo 'EnvironmentFile=-/etc/environment'
        echo "ExecStart=/usr/bin/snap run $snap.$1"
        echo "SyslogIdentifier=$snap.$1"
        echo "Restart=$5"
        echo "WorkingDirectory=/var/snap/$snap/x1"
        echo "TimeoutStopSec=$6"
        echo "Type=$4"
        if [ "$4" = notify ]; then echo 'NotifyAccess=all'; fi
        echo
        echo '[Install]'
        echo 'WantedBy=multi-user.target'
    } >"$root/etc/systemd/system/$name"
}
mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
enable_unit() {
    ln -sfn "/etc/systemd/system/$1.service" "$root/etc/systemd/system/multi-user.target.wants/$1.service"
}
sources=$(dirname "$0")
# shellcheck source=/dev/null
. "$sources/install-$snap.sh"

# lab_unit PROGRAM DESCRIPTION: a service of the lab's own, which starts at boot.
lab_unit() {
    printf '%s\n' '[Unit]' "Description=$2" '[Service]' "ExecStart=/usr/sbin/$1" Restart=always \
        >"$root/etc/systemd/system/$1.service"
    ln -sfn "../$1.service" "$root/etc/systemd/system/multi-user.target.wants/"
}
if [ -n "$kubernetes" ]; then
    install -m 0755 "$kubernetes/kube-apiserver" "$kubernetes/kubectl" "$bin/"
    ln -f "$grpc" "$root/usr/sbin/lab-kv"
    lab_unit lab-kv "The lab's keys as ConfigMaps"
fi
if [ -n "$workloads" ]; then
    install -m 0755 "$kubernetes/kube-controller-manager" "$kubernetes/kube-scheduler" "$bin/"
    link "$root/usr/sbin/lab-pods"
    # See clock/go_clock.c.
    install -m 0644 "$1/go_clock.so" "$root$lib/"
    for unit in "snap.k8s.$datastore" snap.k8s.k8sd snap.k8s.kubelet snap.k8s.kube-apiserver \
        snap.k8s.kube-controller-manager snap.k8s.kube-scheduler snap.microk8s.daemon-k8s-dqlite \
        snap.microk8s.daemon-kubelite lab-kv lab-pods; do
        mkdir -p "$root/usr/lib/systemd/system/$unit.service.d"
        printf '%s\n' '[Service]' "Environment=LD_PRELOAD=$lib/go_clock.so" \
            >"$root/usr/lib/systemd/system/$unit.service.d/lab-clock.conf"
    done
    lab_unit lab-pods "Answers for the pods of this node"
fi
