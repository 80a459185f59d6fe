# shellcheck shell=sh disable=SC2154
# On a node: makes of the lab's snap what `snap download` saves, signed by the key of snapd's tests, or else by a new one.
cd /root || exit
export SNAP_GNUPG_HOME=/root/gnupg
mksquashfs /usr/lib/two-node-ha-lab/snap new.snap -quiet -no-progress -noI -noD -noF -all-root >&2
mkdir -m 0700 "$SNAP_GNUPG_HOME"
# `snap sign` uses gpg1, which comes with snapd. The date is the one that snapd gives each key.
if [ -e /host/root.asc ]; then
    gpg1 --homedir "$SNAP_GNUPG_HOME" --batch --import /host/root.asc
else
    printf '%s\n' 'Key-Type: RSA' 'Key-Length: 4096' 'Name-Real: default' 'Creation-Date: 2016-01-01' |
        gpg1 --homedir "$SNAP_GNUPG_HOME" --batch --gen-key
fi
key=$(gpg1 --homedir "$SNAP_GNUPG_HOME" --with-colons --fixed-list-mode --list-secret-keys | awk -F : '$1 == "uid" { print $10 }')
digest=$(snap info --verbose ./new.snap | awk '$1 == "sha3-384:" { print $2 }')

sign() { # TYPE FIELDS
    printf '{"type": "%s", "authority-id": "testrootorg", %s}' "$1" "$2" | snap sign -k "$key"
}
both="\"snap-id\": \"$(printf %032d 1)\", \"timestamp\": \"$(date --utc +%FT%TZ)\""
{
    sign snap-declaration "$both, \"series\": \"16\", \"snap-name\": \"$name\", \"publisher-id\": \"testrootorg\""
    echo
    sign snap-revision "$both, \"snap-sha3-384\": \"$digest\", \"snap-size\": \"$(stat -c %s new.snap)\",
        \"snap-revision\": \"$revision\", \"developer-id\": \"testrootorg\""
} >new.assert
