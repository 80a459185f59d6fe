#!/bin/sh
# Makes an image as a registry has it: an OCI archive with packed layers, and an index of two platforms. It shares no
# layer with another image, and has more layers of random bytes on top of the one of ORIGINAL.
#
#   variant.sh ORIGINAL NAME LAYERS MEGABYTES_EACH ARCHIVE
set -eu
original=$1 name=$2 count=$3 megabytes=$4 archive=$5
work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -r "$work"' EXIT
oci=application/vnd.oci.image
mkdir -p "$work/out/blobs/sha256"
digest() { sha256sum <"$1" | head --bytes=64; }
store() { # FILE KIND; prints the fields of its descriptor
    sum=$(digest "$1")
    printf '"mediaType": "%s.%s", "digest": "sha256:%s", "size": %s' "$oci" "$2" "$sum" "$(stat --format=%s "$1")"
    mv "$1" "$work/out/blobs/sha256/$sum"
}

tar --directory "$work" --extract --file "$original" layer.tar
ids='' layers=''
for n in $(seq 0 "$count"); do
    head --bytes=$((n ? megabytes * 1000000 : 16)) /dev/urandom >"$work/random-$n"
    tar --directory "$work" --append --file "$work/layer.tar" --remove-files "random-$n"
    ids="$ids${ids:+, }\"sha256:$(digest "$work/layer.tar")\""
    gzip --fast "$work/layer.tar"
    layers="$layers${layers:+, }{$(store "$work/layer.tar.gz" layer.v1.tar+gzip)}"
done
manifests=''
for architecture in amd64 386; do
    platform="\"os\": \"linux\", \"architecture\": \"$architecture\""
    settings=$(tar --extract --to-stdout --file "$original" config.json | grep -o '"config": {[^}]*}')
    echo "{$platform, $settings, \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [$ids]}}" >"$work/json"
    config=$(store "$work/json" config.v1+json)
    echo "{\"schemaVersion\": 2, \"mediaType\": \"$oci.manifest.v1+json\", \"config\": {$config}, \"layers\": [$layers]}" >"$work/json"
    manifests="$manifests${manifests:+, }{$(store "$work/json" manifest.v1+json), \"platform\": {$platform}}"
done
echo "{\"schemaVersion\": 2, \"mediaType\": \"$oci.index.v1+json\", \"manifests\": [$manifests]}" >"$work/json"
index=$(store "$work/json" index.v1+json)
echo "{\"schemaVersion\": 2, \"manifests\": [{$index, \"annotations\": {\"io.containerd.image.name\": \"$name\"}}]}" >"$work/out/index.json"
echo '{"imageLayoutVersion": "1.0.0"}' >"$work/out/oci-layout"
tar --directory "$work/out" --create --file "$archive" oci-layout index.json blobs
