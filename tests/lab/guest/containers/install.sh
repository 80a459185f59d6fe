#!/bin/sh
# Lays containerd, runc and the application's image into the root file system of a guest.
#
#   install.sh DEBS ROOT SNAP_BIN SNAP SERVICE
#
# DEBS holds Debian's containerd, runc and busybox-static. containerd becomes the program of the snap's SERVICE.
set -eu
debs=$1 root=$2 bin=$3 snap=$4 service=$5
sources=$(dirname "$0")
lab=/usr/lib/two-node-ha-lab
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

for deb in "$debs"/*.deb; do dpkg-deb --extract "$deb" "$work/debs"; done
take() { # PROGRAM TO
    install -m 0755 "$(find "$work/debs" -type f -path "*bin/$1")" "$2"
}
for name in containerd containerd-shim-runc-v2 ctr; do take "$name" "$bin/"; done
take runc "$root/usr/bin/"
cp -R "$sources/root/." "$root/"
cp "$root/etc/containerd/config.toml" "$root$lab/containerd.toml"
socket=/run/containerd/containerd.sock
if [ "$snap" = microk8s ]; then
    socket=/var/snap/microk8s/common/run/containerd.sock
    install -m 0755 "$sources/daemon-containerd" "$bin/"
fi
echo "containerRuntimeEndpoint: unix://$socket" >>"$root$lab/kubelet.yaml"
# For the scenarios. two-node-ha has to find the socket by itself.
printf '#!/bin/sh\nexec /snap/%s/current/bin/ctr --address %s "$@"\n' "$snap" "$socket" >"$root/usr/bin/ctr"
chmod 0755 "$root/usr/bin/ctr"

drop_ins=$root/usr/lib/systemd/system/snap.$snap.$service.service.d
mkdir -p "$drop_ins"
printf '%s\n' '[Service]' Delegate=yes "ExecStartPre=$lab/prepare-containers" "ExecStartPost=$lab/import-image" \
    >"$drop_ins/lab-containers.conf"
# The agent chooses its cipher by the processor, which has to be the same throughout a boot.
mkdir -p "$root/usr/lib/systemd/system/two-node-ha-k8s.service.d"
printf '%s\n' '[Service]' "ExecStartPre=+$lab/prepare-containers" >"$root/usr/lib/systemd/system/two-node-ha-k8s.service.d/lab-containers.conf"

# Without a command the first image is the pods' sandbox.
mkdir -p "$work/layer/bin"
take busybox "$work/layer/bin/"
for name in sh sleep mkdir httpd; do ln -s busybox "$work/layer/bin/$name"; done
install -m 0755 "$sources"/image/* "$work/layer/bin/"
"$sources/pack.sh" "$work/layer" lab SIGTERM "$root$lab"
if [ -d "$work/debs/usr/lib/postgresql" ]; then
    "$sources/postgresql/install.sh" "$work/debs" "$root" "$work/layer"
    "$sources/pack.sh" "$work/layer" postgresql SIGINT "$root$lab"
fi
