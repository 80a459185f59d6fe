#!/bin/sh
# Makes an image with one layer, in the format of `docker save`.
#
#   pack.sh LAYER NAME SIGNAL DIRECTORY
set -eu
layer=$1 name=$2 signal=$3 to=$4
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
tar --directory "$layer" --create --file "$work/layer.tar" .
cat >"$work/config.json" <<END
{"os": "linux", "architecture": "amd64", "config": {"Env": ["PATH=/bin"], "Cmd": ["pause"], "StopSignal": "$signal"},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | head --bytes=64)"]}}
END
printf '[{"RepoTags": ["localhost/%s:1"], "Config": "config.json", "Layers": ["layer.tar"]}]' "$name" >"$work/manifest.json"
tar --directory "$work" --create --file "$to/$name.tar" manifest.json config.json layer.tar
