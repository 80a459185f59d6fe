#!/bin/sh
# Sets the nodes' image up as Ubuntu Server's installer leaves a machine. Runs in its tree, after ../setup.sh.
set -eu

systemctl enable systemd-networkd.service systemd-networkd-wait-online.service
echo 'session optional pam_systemd.so' >>/etc/pam.d/common-session

passwd --quiet --lock root
useradd --create-home --shell /bin/bash --groups sudo admin
# With what a shell would take apart.
(umask 077 && printf '%s\n' "$(mcookie) \$x '\\n\"" >/etc/lab-password)
printf 'admin:%s\n' "$(cat /etc/lab-password)" | chpasswd

find /usr/lib/modules/*/kernel/drivers/watchdog -name '*.ko*' -printf 'blacklist %f\n' |
    sed 's/\.ko.*//' >/usr/lib/modprobe.d/blacklist_linux.conf

# shellcheck disable=SC2016
echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/ubuntu.conf
echo 'Unattended-Upgrade::Origins-Pattern { "origin=lab"; };' >/etc/apt/apt.conf.d/51lab
: >/etc/apt/sources.list

# Each update is Debian's package under a higher version. It also provides its own, on which other packages depend.
cd /srv/updates
for deb in *.deb; do
    name=$(dpkg-deb --field "$deb" Package) version=$(dpkg-deb --field "$deb" Version)
    provides=$(dpkg-deb --field "$deb" Provides)
    dpkg-deb --raw-extract "$deb" tree
    sed -i "/^Provides:/d; s/^Version: .*/&+lab\nProvides: ${provides:+$provides, }$name (= $version)/" tree/DEBIAN/control
    dpkg-deb -Znone --build tree "$name.deb" >/dev/null
    rm -r tree "$deb"
    dpkg-deb --field "$name.deb"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name.deb" "$(stat -c %s "$name.deb")" "$(sha256sum <"$name.deb" | cut -c-64)"
done >Packages
printf 'Origin: lab\nSuite: security\nDate: %s\nSHA256:\n %s %s Packages\n' \
    "$(date -Ru -d yesterday)" "$(sha256sum <Packages | cut -c-64)" "$(stat -c %s Packages)" >Release

# Ubuntu 26.04 has these in place of sudo and of GNU's coreutils, but for cp, mv and rm.
# The stand-ins run sleep under the names of their services, which only that of GNU allows.
if [ -d /usr/lib/cargo/bin/coreutils ]; then
    for program in /usr/lib/cargo/bin/sudo /usr/lib/cargo/bin/coreutils/*; do
        name=${program##*/}
        case $name in cp | mv | rm | sleep) continue ;; esac
        if grep -qxF "/usr/bin/$name" /var/lib/dpkg/info/coreutils.list /var/lib/dpkg/info/sudo.list; then
            cp -s --remove-destination "$program" "/usr/bin/$name"
        fi
    done
fi
