# shellcheck shell=sh disable=SC2154
# The part of install.sh that does what snapd would have done, and installs its stand-in.
units=$root/etc/systemd/system
for name in bin/snap bin/snapctl sbin/lab-snapd; do
    link "$root/usr/$name"
done
printf '%s\n' '[Unit]' 'Description=Stand-in for snapd' Before=network.target \
    '[Service]' Type=notify ExecStart=/usr/sbin/lab-snapd Restart=always >"$units/snapd.service"
enable_unit snapd

mv "$tree" "$root/snap/$snap/x1"
mkdir -p "$root/var/snap/$snap/x1" "$root/var/snap/$snap/common" "$root/var/lib/snapd"
ln -sfn x1 "$root/snap/$snap/current"
ln -sfn x1 "$root/var/snap/$snap/current"
printf '#!/bin/sh\nexec /usr/bin/snap run %s "$@"\n' "$snap" >"$root/snap/bin/$snap"
chmod 0755 "$root/snap/bin/$snap"
# As after `snap refresh --hold k8s`: nothing is refreshed in a scenario that is about something else.
echo forever >"$root/var/lib/snapd/lab-held"

echo "$services" | while read -r name mode seconds after; do
    {
        printf '%s\n' '[Unit]' "Description=Service for snap application $snap.$name" Wants=network.target \
            'After=network.target snapd.apparmor.service' X-Snappy=yes
        for other in $after; do echo "After=snap.$snap.$other.service"; done
        printf '%s\n' '[Service]' EnvironmentFile=-/etc/environment "ExecStart=/usr/bin/snap run $snap.$name" \
            "SyslogIdentifier=$snap.$name" "WorkingDirectory=/var/snap/$snap/x1" "TimeoutStopSec=$seconds"
        if [ "$name" = "$containerd" ]; then
            printf '%s\n' Type=notify NotifyAccess=all Restart=always KillMode=process TimeoutStartSec=300
        else
            printf '%s\n' Type=simple Restart=on-failure
        fi
        printf '%s\n' '[Install]' WantedBy=multi-user.target
    } >"$units/snap.$snap.$name.service"
    if [ "$mode" = enable ]; then enable_unit "snap.$snap.$name"; fi
done

hook="/usr/bin/env SNAP=/snap/$snap/x1 SNAP_COMMON=/var/snap/$snap/common /snap/$snap/x1/meta/hooks/install"
if [ "$snap" = k8s ]; then
    chroot "$root" sh -c "$hook"
else
    # It makes keys, and both nodes boot from one image.
    printf '%s\n' '[Unit]' 'Description=The install hook of MicroK8s' After=lab-net.service Before=network.target \
        ConditionPathExists=!/var/snap/microk8s/current/args '[Service]' Type=oneshot "ExecStart=$hook" \
        >"$units/lab-install.service"
    enable_unit lab-install
fi
