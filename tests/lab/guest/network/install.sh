#!/bin/sh
# Gives the pods of a guest a network. Debian's iptables and CNI plugins are installed already.
#
#   install.sh PROGRAMS ROOT
#
# PROGRAMS holds kube-proxy and coredns.
set -eu
programs=$1 root=$2
cp -R "$(dirname "$0")/root/." "$root/"
install -m 0755 "$programs/coredns" "$root/usr/sbin/"
# Where the snap is depends on the kind of snapd.
find "$root/snap" "$root/usr/lib/two-node-ha-lab" -name kube-proxy -exec install -m 0755 "$programs/kube-proxy" {} \;
ln -f "$root/usr/sbin/lab-cluster" "$root/usr/sbin/lab-probe"
mkdir -p "$root/opt/cni"
ln -s /usr/lib/cni "$root/opt/cni/bin"
# The kernel's nftables has no family `ip`.
for name in iptables ip6tables; do
    chroot "$root" update-alternatives --quiet --set "$name" "/usr/sbin/$name-legacy"
done
printf '%s\n' 'clusterDNS: [10.152.183.10]' 'clusterDomain: cluster.local' >>"$root/usr/lib/two-node-ha-lab/kubelet.yaml"
