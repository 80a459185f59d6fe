#!/bin/sh
# Runs SOURCES/compile.sh inside a Debian trixie tree that holds the packages of standins/packages.build.
#
#   build-go.sh BUILDER_TREE OUT_DIR SOURCES
#
# OUT_DIR is /out in there. The tree is only read: the build happens on an overlay in a private mount namespace, which
# ends with this script.
# Needs root, and Go's module proxy while modules are missing: GOPROXY and the proxies of the environment hold. Each
# module is checked against go.sum.
# STANDINS_GOCACHE=DIR and STANDINS_GOMODCACHE=DIR keep Go's build cache and its modules there between runs.
# STANDINS_VET=1 runs gofmt, go vet and the tests in place of the build, and fails on any finding.
set -eu

if [ $# -ne 3 ]; then
    echo "usage: $0 BUILDER_TREE OUT_DIR SOURCES" >&2
    exit 2
fi
sources=$(cd "$3" && pwd)
tree=$(cd "$1" && pwd)
mkdir -p "$2"
out=$(cd "$2" && pwd)
go=/usr/lib/go-1.25/bin

if [ ! -x "$tree$go/go" ]; then
    echo "$0: $tree has no $go/go: install the packages of standins/packages.build there" >&2
    exit 1
fi

work=$(mktemp -d "${TMPDIR:-/var/tmp}/standins-build.XXXXXX")
# Go takes the right to write away from what it has unpacked.
trap 'chmod -R u+w "$work" 2>/dev/null || true; rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
trap 'exit 129' HUP
mkdir "$work/upper" "$work/work" "$work/root"
cache="${STANDINS_GOCACHE:-$work/cache}"
modules="${STANDINS_GOMODCACHE:-$work/modules}"
mkdir -p "$cache" "$modules"
export sources tree out work go cache modules

unshare --mount --propagation private sh -eu <<'INSIDE'
mount -t overlay overlay -o "lowerdir=$tree,upperdir=$work/upper,workdir=$work/work" "$work/root"
root=$work/root
mkdir -p "$root/sources" "$root/gocache" "$root/gomodules" "$root/out" "$root/proc" "$root/dev" "$root/etc/ssl/certs"
mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
mount --bind "$cache" "$root/gocache"
mount --bind "$modules" "$root/gomodules"
mount --bind "$out" "$root/out"
cp -R "$sources/." "$root/sources/"
# Modules come by this machine's network: its resolver, and whom it trusts.
for file in /etc/resolv.conf /etc/hosts /etc/ssl/certs/ca-certificates.crt; do
    if [ -e "$file" ]; then cp -L "$file" "$root$file"; fi
done
# GONOSUMDB: Canonical's modules are not in the checksum database. CGO_LDFLAGS_ALLOW: Debian's hardening flags come
# through pkg-config. GOGC and -dwarf make the compiler quicker, and change nothing in a stripped program.
chroot "$root" /usr/bin/env -i \
    PATH="$go:/usr/sbin:/usr/bin:/sbin:/bin" HOME=/root TMPDIR=/tmp LANG=C.UTF-8 \
    GOCACHE=/gocache GOMODCACHE=/gomodules GOTOOLCHAIN=local GOGC=400 GOFLAGS='-p=2 -mod=readonly -gcflags=all=-dwarf=false' \
    ${GOPROXY:+"GOPROXY=$GOPROXY"} GONOSUMDB='github.com/canonical/*' \
    ${HTTP_PROXY:+"HTTP_PROXY=$HTTP_PROXY"} ${http_proxy:+"http_proxy=$http_proxy"} \
    ${HTTPS_PROXY:+"HTTPS_PROXY=$HTTPS_PROXY"} ${https_proxy:+"https_proxy=$https_proxy"} \
    ${NO_PROXY:+"NO_PROXY=$NO_PROXY"} ${no_proxy:+"no_proxy=$no_proxy"} \
    CGO_ENABLED=1 'CGO_LDFLAGS_ALLOW=-Wl,-z,now' VET="${STANDINS_VET:-}" \
    sh -euc 'cd /sources; sh compile.sh'
INSIDE
