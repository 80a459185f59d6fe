#!/bin/sh
# Adds Debian's PostgreSQL to a layer of an image, with the libraries that it loads.
#
#   install.sh UNPACKED_DEBS ROOT LAYER
set -eu
debs=$1 root=$2 layer=$3
lib=usr/lib/x86_64-linux-gnu
install -m 0755 "$(dirname "$0")/start" "$root/usr/bin/setpriv" "$layer/bin/"
cd "$debs"
own=$(echo usr/lib/postgresql/*)
cp -R --parents "$own/bin/postgres" "$own/bin/initdb" "$own/lib/plpgsql.so" "$own/lib/dict_snowball.so" \
    usr/share/postgresql/*/ "$layer"
ln -s "/$own/bin/postgres" "/$own/bin/initdb" "$layer/bin/"
mkdir -p "$layer/$lib" "$layer/lib64" "$layer/etc" "$layer/usr/share/zoneinfo"
cp "$root/$lib/ld-linux-x86-64.so.2" "$layer/lib64/"
for program in "$own/bin/postgres" "$own/bin/initdb" "$layer/bin/setpriv"; do
    "$root/$lib/ld-linux-x86-64.so.2" --library-path "$debs/$lib:$root/$lib" --list "$program"
done | awk '$2 == "=>" {print $3}' | sort -u | xargs cp --target-directory "$layer/$lib"
echo 'postgres:x:999:999::/:/bin/sh' >"$layer/etc/passwd"
echo 'host all all all trust' >"$layer/etc/hba"
