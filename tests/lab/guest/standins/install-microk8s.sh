# shellcheck shell=sh disable=SC2034,SC2154
# The part of install.sh that is about MicroK8s.
install -m 0755 "$sources"/microk8s/daemon-* "$bin/"
mkdir -p "$bin/../usr/bin"
for name in kubelite daemon-containerd daemon-cluster-agent lab-install ../usr/bin/python3; do
    link "$bin/$name"
done
ln -sfn bin/kubectl "$bin/../kubectl"
echo microk8s:x:1999: >>"$root/etc/group"
containerd=daemon-containerd

# As in install-k8s.sh.
services="daemon-containerd enable 30
daemon-kubelite             enable 30 daemon-containerd
daemon-k8s-dqlite           enable 30
daemon-cluster-agent        enable 30
daemon-apiserver-kicker     enable 30
daemon-apiserver-proxy      enable 30
daemon-etcd                 enable 30
daemon-flanneld             enable 30"
# On a node of the control plane these end at once, with 0.
for name in apiserver-proxy etcd flanneld; do
    printf '#!/bin/sh\n' >"$bin/daemon-$name"
    chmod 0755 "$bin/daemon-$name"
done
