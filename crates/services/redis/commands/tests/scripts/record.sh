#!/bin/sh
# Makes the expected answers of all scripts, or of those named, with a Redis or Valkey server of
# version 7 or later. It empties that server, whose port is $PORT (6379). Needs redis-cli.
set -eu
cd "$(dirname "$0")"
[ $# -gt 0 ] || set -- *.txt
ask() { printf '%s\n' "$1" | redis-cli -3 --no-raw -p "${PORT:-6379}"; }
for script in "$@"; do
    ask flushall >/dev/null
    while IFS= read -r line; do
        case $line in
        '> '*) printf '%s\n' "$line"; ask "${line#> }" ;;
        '#'* | '') printf '%s\n' "$line" ;;
        esac
    done <"$script" >"$script.new"
    mv "$script.new" "$script"
done
