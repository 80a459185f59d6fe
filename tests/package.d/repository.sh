#!/bin/bash
# Part of tests/package: apt installs and upgrades from the repository of `make release`, and only with its key.
# shellcheck disable=SC2016

for name in maintainer stranger; do
    gpg --quiet --batch --passphrase '' --quick-generate-key "$name@example.invalid" ed25519 sign never 2>/dev/null
done
repository=$root/srv/apt
publish() { # DEB…
    packaging/publish maintainer@example.invalid "$repository" "$@"
}
published() {
    (cd "$root/srv" && find . -type f -print0 | sort -z | xargs -0 sha256sum)
}
# The package with another value in one field.
repacked() { # FIELD VALUE
    local tree=$scratch/$1
    dpkg-deb --raw-extract "$deb" "$tree"
    sed -i "s/^$1: .*/$1: $2/" "$tree/DEBIAN/control"
    dpkg-deb --root-owner-group -Znone --build "$tree" "$tree.deb" >/dev/null
    echo "$tree.deb"
}
# Only this source, so that apt needs no network.
apt_get() {
    inside apt-get --yes --no-install-recommends -o Dir::Etc::SourceList=/dev/null \
        -o Dir::Etc::SourceParts=/etc/apt/only -o APT::Update::Error-Mode=any "$@"
}
installed() {
    inside dpkg-query --show --showformat='${Version}' two-node-ha
}

check "the package is published" publish "$deb"
mkdir -p "$root/etc/apt/only" "$root/etc/apt/keyrings"
sed -n '/^Types:/,/^Signed-By:/{s|^URIs: .*|URIs: file:/srv/apt|;p}' docs/releases.md \
    >"$root/etc/apt/only/two-node-ha.sources"
gpg --armor --export stranger@example.invalid >"$root/etc/apt/keyrings/two-node-ha.asc"
check "apt refuses the repository with another key" fails apt_get update
cp "$repository/two-node-ha.asc" "$root/etc/apt/keyrings/"
check "apt accepts it with its own, and with the source of docs/releases.md" apt_get update
check "apt installs the package by its name" apt_get install two-node-ha

published >"$scratch/published"
check "other bytes under a published version are refused" fails publish "$(repacked Priority extra)"
check "a file that is no package is refused" fails publish README.md
check "a key that gpg does not have is refused" fails packaging/publish nobody@example.invalid "$repository" "$deb"
check "a directory with other files is refused" fails packaging/publish maintainer@example.invalid "$root/srv" "$deb"
check "those refusals change nothing" diff "$scratch/published" <(published)

check "a newer version and another architecture are added" \
    publish "$deb" "$(repacked Version "$version+1")" "$(repacked Architecture riscv64)"
check "each architecture has an index of its own" \
    same "Architecture: riscv64" "$(grep ^Architecture: "$repository/dists/stable/main/binary-riscv64/Packages")"
check "apt reads the repository again" apt_get update
check "apt upgrades" apt_get upgrade
check "to the newer version" same "$version+1" "$(installed)"
check "apt goes back" apt_get install --allow-downgrades "two-node-ha=$version"
check "to the version before" same "$version" "$(installed)"
