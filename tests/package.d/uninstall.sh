#!/bin/bash
# Part of tests/package: `make uninstall` removes what `make install` has installed, and nothing that is in use.
# It begins with the package installed.

mkdir "$root/source"
cp --archive packaging units udev-rules man "$root/source/"
uninstall() {
    inside /source/packaging/install --remove
}

check "make uninstall refuses the files of the package" fails uninstall
check "and leaves them" same "" "$(inside dpkg --verify two-node-ha)"
inside dpkg --purge two-node-ha >/dev/null 2>&1

files() {
    listing | grep -v '^[^ ]* d ' || true
}
files >"$scratch/before"
check "make install installs" make --no-print-directory install DESTDIR="$root" RELEASE="$release"
touch "$root/agent.runs"
check "make uninstall is refused beneath a running agent" fails uninstall
check "the program is still there" inside two-node-ha --version
rm "$root/agent.runs"
check "make uninstall succeeds once the agent has ended" uninstall
check "no file is left" diff "$scratch/before" <(files)
check "nor a directory of ours" same "" "$(cd "$root" && find usr etc -name '*two-node-ha*' -type d)"
check "a second make uninstall finds nothing to do" uninstall
