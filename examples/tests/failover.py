"""Inserts rows for six seconds: quorate dev --kill-leaders -- python failover.py [--retry]"""

import os
import sys
import time

import psycopg

connection = None


def execute(statement, *values):
    """A failed attempt may have been committed, so the statement must be idempotent."""
    global connection
    while True:
        try:
            if connection is None or connection.closed:
                connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
            return connection.execute(statement, values)
        except psycopg.OperationalError:
            if "--retry" not in sys.argv:
                raise
            time.sleep(0.05)


execute("create table if not exists payments (id int primary key)")
paid, end = 0, time.monotonic() + 6
while time.monotonic() < end:
    execute("insert into payments values (%s) on conflict do nothing", paid)
    paid += 1
    time.sleep(0.01)
assert execute("select count(*) from payments").fetchone() == (paid,)
print(f"{paid} payments, none lost")
