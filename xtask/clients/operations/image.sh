#!/bin/sh
# Builds packaging/Dockerfile on a base from debootstrap, and runs a node in it. It pulls no image,
# and only the build has a network, for Debian's packages. Takes root.
#
# Usage: image.sh QUORATE DIRECTORY
set -eu
dockerfile=$(dirname "$0")/../../../packaging/Dockerfile
directory=$2
export BUILDAH_RUNTIME=/usr/sbin/runc

engine() {
    buildah --root "$directory/store" --runroot "$directory/run" --storage-driver vfs "$@"
}

# The base must be as new as the system that has built the binary.
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
[ -d "$directory/base" ] || /usr/sbin/debootstrap --variant=minbase "$release" "$directory/base"
base=$(engine from scratch)
engine add --quiet "$base" "$directory/base" /
engine commit --quiet --rm "$base" localhost/base

install -D "$1" "$directory/context/quorate"
engine build --pull-never --network host --build-arg BASE=localhost/base --file "$dockerfile" \
    --tag localhost/quorate "$directory/context"

# shellcheck disable=SC2016
engine run --network none "$(engine from --pull-never localhost/quorate)" -- timeout 120 sh -ec '
    [ "$(id -un)" = quorate ]
    [ -s /etc/ssl/certs/ca-certificates.crt ]
    for program in awk bash curl grep jq sleep; do command -v "$program"; done
    quorate start &
    until quorate put greeting hello; do sleep 1; done
    quorate get greeting | grep hello'
rm -rf "$directory/store" "$directory/base"
