#!/bin/bash
# Part of tests/package: two-node-ha-install does with the programs of `cargo install` what the package does.
# It begins with nothing installed.

check "the installer builds" cargo build --quiet --locked -p two-node-ha-install
mkdir "$root/cargo-bin"
cp "${CARGO_TARGET_DIR:-target}/debug/two-node-ha-install" "$root/cargo-bin/"
installer() {
    inside /cargo-bin/two-node-ha-install "$@"
}
check "without the programs it installs nothing" fails installer
cp "$scratch/output" "$scratch/said"
check "and says which to name" grep -q 'two-node-ha-generator two-node-ha-hook' "$scratch/said"
cp "$release"/two-node-ha{,-generator,-hook} "$root/cargo-bin/"

files >"$scratch/before"
calls >/dev/null
check "with them it installs" installer
check "and starts nothing" only_harmless_calls
check "the account is there" inside getent passwd two-node-ha
dpkg-deb --extract "$deb" "$scratch/unpacked"
check "every file is as in the package, but for Debian's papers" same "" "$(cd "$scratch/unpacked" &&
    find . -type f ! -path './usr/share/lintian/*' ! -path './usr/share/doc/two-node-ha/*.gz' ! -name copyright \
        ! -exec cmp --quiet {} "$root/{}" ';' -print)"
while read -r link target; do
    check "so is the link $link" same "$target" "$(readlink "$root/$link")"
done < <(find "$scratch/unpacked" -type l -printf '%P %l\n')
touch "$root/agent.runs"
cp two-node-ha.toml.example "$root/etc/two-node-ha.toml"
check "it installs again over a running agent" installer
check "which is restarted" grep -qx 'restart two-node-ha-k8s.service' <(calls)
rm "$root/agent.runs" "$root/etc/two-node-ha.toml"
check "it removes" installer --remove
check "no file of it is left" diff <(grep -v ^etc/ "$scratch/before") <(files | grep -v ^etc/)
inside dpkg --install /two-node-ha.deb >/dev/null 2>&1
check "it overwrites no package" fails installer
