#!/bin/sh
# Makes applications.tar, an image with Debian's MariaDB and Redis, and the libraries that they load.
#
#   build.sh DEBS ROOT DIRECTORY
set -eu
debs=$1 root=$2 to=$3
sources=$(dirname "$0")
lib=usr/lib/x86_64-linux-gnu
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
layer=$work/layer
for deb in "$debs"/*.deb; do dpkg-deb --extract "$deb" "$work/debs"; done
mkdir -p "$layer/bin" "$layer/$lib" "$layer/lib64"
mkdir -m 1777 "$layer/tmp"
install -m 0755 "$sources/ledger" "$layer/bin/"
for name in busybox mariadbd redis-server; do cp "$(find "$work/debs" -path "*bin/$name")" "$layer/bin/"; done
ln -s busybox "$layer/bin/sh"
cp "$root/$lib/ld-linux-x86-64.so.2" "$layer/lib64/"
for name in mariadbd redis-server; do
    "$root/$lib/ld-linux-x86-64.so.2" --library-path "$work/debs/$lib:$root/$lib" --list "$layer/bin/$name"
done | awk '$2 == "=>" {print $3}' | sort -u | xargs cp --target-directory "$layer/$lib"
"$sources/../containers/pack.sh" "$layer" applications SIGTERM "$to"
