#!/bin/sh
# Run by ../build-go.sh. /out gets standins, k8sd, lab-etcd, go_clock.so, and lib: their libraries with the loader. Like
# the snap they bring their own, and run on whatever Debian the guest is.
set -eu

if [ -n "$VET" ]; then
    unformatted=$(gofmt -l .)
    if [ -n "$unformatted" ]; then
        gofmt -d . >&2
        exit 1
    fi
    for tags in libsqlite3 libsqlite3,k8sd libsqlite3,etcd; do
        go vet -trimpath -tags "$tags" .
        go test -trimpath -tags "$tags" .
    done
    exit 0
fi
# The old kind of rpath, which holds for the libraries of libraries, too.
lib=/usr/lib/two-node-ha-lab/lib
own="-s -w -linkmode external -extldflags \"-Wl,--dynamic-linker=$lib/ld.so -Wl,--disable-new-dtags,-rpath,$lib\""
go build -trimpath -tags libsqlite3 -ldflags "$own" -o /out/standins.new .
go build -trimpath -tags libsqlite3,k8sd -ldflags "$own" -o /out/k8sd.new .
go build -trimpath -tags libsqlite3,etcd -ldflags "$own" -o /out/lab-etcd.new .
gcc -shared -fPIC -nostdlib -O2 -Wall -Werror -o /out/go_clock.so clock/go_clock.c
rm -rf /out/lib.new /out/lib
mkdir /out/lib.new
loader=$(readlink -f /lib64/ld-linux-x86-64.so.2)
for program in /out/standins.new /out/k8sd.new /out/lab-etcd.new; do
    LD_TRACE_LOADED_OBJECTS=1 "$loader" "$program" | sed -n "s/.*=> \(.*\) (0x.*/\1/p"
done | sort -u | xargs cp -L -t /out/lib.new
cp "$loader" /out/lib.new/ld.so
mv /out/lib.new /out/lib
mv /out/standins.new /out/standins
mv /out/k8sd.new /out/k8sd
mv /out/lab-etcd.new /out/lab-etcd
