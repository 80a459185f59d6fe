# shellcheck shell=sh disable=SC2154
# The part of install.sh that makes the programs a classic snap for Debian's snapd.
units=$root/etc/systemd/system
{
    printf '%s\n' "name: $snap" 'version: v1.34.3' 'confinement: classic' apps: "  $snap: {command: bin/$snap}"
    echo "$services" | while read -r name mode seconds after; do
        kind='daemon: simple'
        if [ "$name" = "$containerd" ]; then
            kind='daemon: notify, stop-mode: sigterm, restart-condition: always, start-timeout: 5m'
        fi
        echo "  $name: {command: bin/snap run $snap.$name, $kind, install-mode: $mode, stop-timeout: ${seconds}s," \
            "after: [$(echo "$after" | tr ' ' ,)]}"
    done
} >"$tree/meta/snap.yaml"

# It reaches no store, from its first start on, and with a fresh catalogue it does not try to for half a minute.
mkdir -p "$units/snapd.service.d" "$root/var/cache/snapd"
printf '%s\n' '[Service]' 'RestrictAddressFamilies=AF_UNIX AF_NETLINK' 'ExecStartPre=touch /var/cache/snapd/names' \
    >"$units/snapd.service.d/offline.conf"
# For /dev/loop-control, before the first snap is mounted.
echo loop >"$root/etc/modules-load.d/lab-snapd.conf"
mkdir -p "$units/snap-.mount.d"
printf '%s\n' '[Unit]' After=systemd-modules-load.service >"$units/snap-.mount.d/lab.conf"

install -m 0755 "$sources/install-at-first-boot" "$root/usr/lib/two-node-ha-lab/"
printf '%s\n' '[Unit]' 'Description=Installation of the snap' 'After=lab-net.service snapd.seeded.service' \
    "ConditionPathExists=!/var/snap/$snap" '[Service]' Type=oneshot "Environment=LD_PRELOAD=$lib/go_clock.so" \
    "ExecStart=/usr/lib/two-node-ha-lab/install-at-first-boot $snap" >"$units/lab-install.service"
enable_unit lab-install
