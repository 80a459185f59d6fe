# shellcheck shell=sh disable=SC2034,SC2154
# The part of install.sh that is about the k8s snap.
install -m 0755 "$k8sd" "$bin/k8sd"
containerd=containerd

# Name, what the installation does with it, seconds for its stop, and the services after which it starts.
services="containerd     disable 30
$datastore               disable 30
k8sd                     enable  30
kube-apiserver           disable  5 $datastore
kubelet                  disable 30 containerd kube-apiserver
kube-controller-manager  disable 30 kube-apiserver
kube-proxy               disable 30 kube-apiserver
kube-scheduler           disable 30 kube-apiserver"
