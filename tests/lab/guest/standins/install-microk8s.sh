# shellcheck shell=sh disable=SC2154
# The part of install.sh that is about MicroK8s.
install -m 0755 "$sources"/microk8s/daemon-* "$bin/"
mkdir -p "$bin/../usr/bin"
for name in kubelite daemon-containerd daemon-cluster-agent ../usr/bin/python3; do
    link "$bin/$name"
done
ln -sfn bin/kubectl "$bin/../kubectl"
printf '#!/bin/sh\nexec /usr/bin/snap run microk8s "$@"\n' >"$root/snap/bin/microk8s"
chmod 0755 "$root/snap/bin/microk8s"
echo microk8s:x:1999: >>"$root/etc/group"

unit daemon-containerd daemon-kubelite '' notify always 30
unit daemon-kubelite '' daemon-containerd simple on-failure 30
for name in k8s-dqlite cluster-agent apiserver-kicker apiserver-proxy etcd flanneld; do
    unit "daemon-$name" '' '' simple on-failure 30
done
# On a node of the control plane these end at once, with 0.
for name in apiserver-proxy etcd flanneld; do
    printf '#!/bin/sh\n' >"$bin/daemon-$name"
    chmod 0755 "$bin/daemon-$name"
done
all=
for file in "$root"/etc/systemd/system/snap.microk8s.*.service; do
    enable_unit "$(basename "$file" .service)"
    all="$all $(basename "$file")"
done

# Both nodes boot from one image, so the install hook runs at the first boot.
link "$root/usr/sbin/lab-install"
printf '%s\n' '[Unit]' "Description=The install hook of MicroK8s" After=lab-net.service "Before=$all" \
    ConditionPathExists=!/var/snap/microk8s/current/args '[Service]' Type=oneshot ExecStart=/usr/sbin/lab-install \
    >"$root/etc/systemd/system/lab-install.service"
enable_unit lab-install
