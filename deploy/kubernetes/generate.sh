#!/bin/sh
# Renders each overlay's objects.yaml from the Helm chart. With --check, it only fails if one is out of date.
set -eu
cd "$(dirname "$0")"
rendered=$(mktemp)
trap 'rm -f "$rendered"' EXIT

for overlay in base proxy secure trial; do
    only=
    [ "$overlay" != proxy ] || only=--show-only=templates/proxy.yaml
    objects=$(helm template quorate ../helm/quorate --no-hooks --values "$overlay/values.yaml" $only)
    {
        echo "# Generated from deploy/helm/quorate by deploy/kubernetes/generate.sh. Do not edit."
        # Versions of Helm differ in the empty lines between objects.
        printf '%s\n' "$objects" | grep -v -e '^# Source: ' -e '^$'
    } >"$rendered"
    if [ "${1-}" != --check ]; then
        cat "$rendered" >"$overlay/objects.yaml"
    elif ! diff -u "$overlay/objects.yaml" "$rendered"; then
        echo "deploy/kubernetes/$overlay is out of date: run deploy/kubernetes/generate.sh" >&2
        exit 1
    fi
done
