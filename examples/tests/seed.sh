#!/bin/sh
# quorate dev --init seed.sh -- pytest python
set -e
quorate buckets create invoices --if-not-exists
quorate topics create orders --if-not-exists
psql -q -c 'create table if not exists orders (id serial primary key, item text)'
