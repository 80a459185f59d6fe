#!/bin/sh
# Run by ../build-go.sh. With cgo, like the stand-ins, so that both share what Go has compiled of gRPC.
set -eu

go build -trimpath -ldflags '-s -w' -o /out/etcd go.etcd.io/etcd/server/v3
