#!/bin/sh
# Makes the expected answers of all scripts, or of those named, with PostgreSQL 15.
# A script whose second line names another version needs that one, and is made only if it is named.
# Takes the usual settings of psql: PGHOST, PGPORT, PGUSER. Each script gets an empty database.
set -eu
cd "$(dirname "$0")"
# shellcheck disable=SC2046 # no name has a blank
[ $# -gt 0 ] || set -- $(grep -L '^-- Answered by PostgreSQL' ./*.sql)
for script in "$@"; do
    psql -Xq -d postgres -c 'drop database if exists golden' -c 'create database golden' 2>/dev/null
    psql -X -A -d golden -P footer=off -P null=NULL -v VERBOSITY=verbose -f - <"$script" 2>&1 |
        sed -E '/^(LINE [0-9]+:|LOCATION:|HINT:|QUERY:|CONTEXT:|SCHEMA NAME:|TABLE NAME:|COLUMN NAME:|DATATYPE NAME:|CONSTRAINT NAME:|PL.pgSQL function |SQL (function|statement|expression) | +\^)/d;
                s/^psql:<stdin>:[0-9]+: //' >"${script%.sql}.out"
done
