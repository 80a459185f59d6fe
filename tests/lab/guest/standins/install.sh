#!/bin/sh
# Lays the stand-ins into the root file system of a guest, as installing the snap would.
#
#   install.sh OUT_DIR ROOT [ETCD_DIR [KUBERNETES_DIR [workloads]]]
#
# OUT_DIR holds the programs that ../build-go.sh made. With ETCD_DIR, which holds etcd, the snap has that in place of
# k8s-dqlite. With KUBERNETES_DIR it has the real kube-apiserver and kubectl from there, and with `workloads` also the
# controller manager, the scheduler and the kubelet; containerd then comes from the packages in CONTAINER_DEBS.
# With SNAPD=real in the environment the snap is only laid ready, and a node's first boot gives it to Debian's snapd.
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
sources=$(dirname "$0")
snapd=${SNAPD:-stand-in}
tree=$root/usr/lib/two-node-ha-lab/snap
bin=$tree/bin
lib=/usr/lib/two-node-ha-lab/lib
for file in "$program" "$k8sd"; do
    if [ ! -x "$file" ]; then
        echo "$0: $file is not there: run build-go.sh first" >&2
        exit 1
    fi
done

# Hard links, not symbolic ones: each process then shows its own name in /proc/PID/exe, as the snap's programs do.
mkdir -p "$bin" "$root$lib" "$root/snap/bin" "$root/snap/$snap" "$root/usr/bin" "$root/usr/sbin" "$tree/meta/hooks"
install -m 0755 "$sources/hooks/$snap"/* "$tree/meta/hooks/"
install -m 0755 "$1/lib"/* "$root$lib/"
install -m 0755 "$program" "$bin/$snap"
link() {
    ln -f "$bin/$snap" "$1" 2>/dev/null || install -m 0755 "$program" "$1"
}
for name in containerd kubelet kube-controller-manager kube-proxy kube-scheduler kubectl snap; do
    link "$bin/$name"
done
link "$root/usr/sbin/lab-cluster"
# The programs that speak etcd's API are one binary. Its name lab-etcd tells the others that the datastore is etcd.
grpc=$root/usr/sbin/lab-fill
install -m 0755 "$1/lab-etcd" "$grpc"
ln -f "$grpc" "$bin/kube-apiserver"
# shellcheck disable=SC2034 # install-k8s.sh reads it
if [ -n "$etcd" ]; then
    datastore=etcd
    install -m 0755 "$etcd/etcd" "$bin/"
    ln -f "$grpc" "$root/usr/sbin/lab-etcd"
else
    datastore=k8s-dqlite
    ln -f "$grpc" "$bin/k8s-dqlite"
fi

mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
enable_unit() {
    ln -sfn "/etc/systemd/system/$1.service" "$root/etc/systemd/system/multi-user.target.wants/$1.service"
}
# shellcheck source=/dev/null
. "$sources/install-$snap.sh"

# lab_unit PROGRAM DESCRIPTION [SETTING]: a service of the lab's own, which starts at boot.
lab_unit() {
    printf '%s\n' '[Unit]' "Description=$2" After=host.mount "${3-}" '[Service]' "ExecStart=/usr/sbin/$1" Restart=always \
        >"$root/etc/systemd/system/$1.service"
    ln -sfn "../$1.service" "$root/etc/systemd/system/multi-user.target.wants/"
}
if [ -n "$kubernetes" ]; then
    install -m 0755 "$kubernetes/kube-apiserver" "$kubernetes/kubectl" "$bin/"
    ln -f "$grpc" "$root/usr/sbin/lab-kv"
    lab_unit lab-kv "The lab's keys as ConfigMaps"
fi
if [ -n "$workloads" ]; then
    install -m 0755 "$kubernetes/kube-controller-manager" "$kubernetes/kube-scheduler" "$kubernetes/kubelet" "$bin/"
    ln -f "$grpc" "$root/usr/sbin/lab-pods"
    # At a shutdown it outlasts the containers, whose ends it logs.
    lab_unit lab-pods "The application's Service and volume" Before=two-node-ha-halt.service
    sh "$sources/../containers/install.sh" "$CONTAINER_DEBS" "$root" "$bin" "$snap" "$containerd"
fi

# See clock/go_clock.c.
install -m 0644 "$1/go_clock.so" "$root$lib/"
for unit in $(echo "$services" | sed "s/ .*//; s/^/snap.$snap./") snapd lab-kv lab-pods; do
    mkdir -p "$root/usr/lib/systemd/system/$unit.service.d"
    printf '%s\n' '[Service]' "Environment=LD_PRELOAD=$lib/go_clock.so" \
        >"$root/usr/lib/systemd/system/$unit.service.d/lab-clock.conf"
done

# shellcheck source=/dev/null
. "$sources/install-$snapd-snapd.sh"
