"""Transactions that are open while their rows move to another group.

Usage: with_moves.py POSTGRES… (one for each node). No acknowledged update is lost, none counts
twice, and a snapshot has all of a transfer or nothing.
"""

import random
import sys
import threading
import time

import psycopg
from report import equal, run

NODES = sys.argv[1:]
SECONDS = 45
ROWS = 3
ACCOUNTS = 20
# The server says that the transaction had no effect.
REFUSED = (psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected)


def connect(node=0, **options):
    host, port = NODES[node % len(NODES)].rsplit(":", 1)
    return psycopg.connect(host=host, port=port, user="postgres", dbname="postgres", **options)


def groups_with_tables():
    """Two groups, each with a table that stays there."""
    with connect(autocommit=True) as connection:
        for name in ("stays", "left"):
            connection.execute(f"create table if not exists {name} (id bigint primary key, v int)")
        connection.execute("alter table left move")
        rows = connection.execute("select tablename, groupid from quorate_shards").fetchall()
        return [dict(rows).get(name, 16) for name in ("stays", "left")]


class Load:
    """Runs functions side by side, again and again, and counts what they return."""

    def __init__(self):
        self.until = time.monotonic() + SECONDS
        self.counts, self.lock, self.threads, self.failures = {}, threading.Lock(), [], []

    def add(self, work, node, **options):
        self.threads.append(threading.Thread(target=self.repeat, args=(work, node, options)))

    def repeat(self, work, node, options):
        try:
            with connect(node, **options) as connection:
                while time.monotonic() < self.until:
                    self.count(work, connection)
        except Exception as error:  # pylint: disable=broad-except
            self.failures.append(error)

    def count(self, work, connection):
        try:
            outcome = work(connection)
        except REFUSED:
            connection.rollback()
            outcome = "refused"
        with self.lock:
            self.counts[outcome] = self.counts.get(outcome, 0) + 1

    def run(self):
        for thread in self.threads:
            thread.start()
        for thread in self.threads:
            thread.join()
        print(self.counts, file=sys.stderr)
        equal(self.failures, [])
        assert self.counts.get("moved", 0) > 10, f"the table hardly moved: {self.counts}"
        return self.counts


def mover(table, groups):
    """Moves a table back and forth."""
    places = iter(groups * 10_000)

    def move(connection):
        connection.execute(f"alter table {table} move to group {next(places)}")
        return "moved"

    return move


def an_update_that_an_open_transaction_has_not_seen_is_kept():
    stays, left = groups_with_tables()
    for level in ("serializable", "repeatable read", "read committed"):
        with connect(autocommit=True) as admin, connect(1) as late, connect(2) as other:
            admin.execute("drop table if exists row")
            admin.execute("create table row (id int primary key, v int, pad text)")
            admin.execute(
                "insert into row select n, 0, repeat('x', 100) from generate_series(1, 60000) n")
            other.execute("insert into left values (%s, 1)", [time.time_ns()])
            late.execute(f"set transaction isolation level {level}")
            before = late.execute("select v from row where id = 1").fetchone()[0]
            admin.execute("update row set v = v + 1 where id = 1")
            moving = threading.Thread(target=move_once, args=("row", left))
            moving.start()
            time.sleep(0.4)
            assert moving.is_alive(), "the move ended before the other table's commit"
            other.commit()
            moving.join()
            acknowledged = 1
            try:
                late.execute("update row set v = v + 1 where id = 1")
                late.commit()
                acknowledged += 1
            except REFUSED:
                late.rollback()
            found = admin.execute("select v from row where id = 1").fetchone()[0]
            equal((level, before, found), (level, 0, acknowledged))
            move_once("row", stays)


def move_once(table, group):
    with connect(autocommit=True) as connection:
        connection.execute(f"alter table {table} move to group {group}")


def increments_of_a_table_that_moves_are_counted_once():
    groups = groups_with_tables()
    with connect(autocommit=True) as connection:
        connection.execute("create table counters (id int primary key, v int)")
        connection.execute("insert into counters select n, 0 from generate_series(1, 3000) n")

    def increment(connection):
        row = random.randint(1, ROWS)
        connection.execute("update counters set v = v + 1 where id = %s", [row])
        time.sleep(random.random() * 0.15)
        connection.commit()
        return "incremented"

    def insert(connection):
        table = random.choice(("stays", "left"))
        row = random.getrandbits(60)
        connection.execute(f"insert into {table} values (%s, 1)", [row])
        time.sleep(random.random() * 0.3)
        connection.commit()
        return "inserted"

    load = Load()
    for node in range(6):
        load.add(increment, node)
    for node in range(4):
        load.add(insert, node)
    load.add(mover("counters", groups[::-1]), 0, autocommit=True)
    counts = load.run()
    with connect() as connection:
        found = connection.execute("select sum(v) from counters").fetchone()[0]
    equal(found, counts["incremented"])


def two_clients_that_move_one_table_hold_up_no_writer():
    groups = groups_with_tables()
    with connect(autocommit=True) as connection:
        connection.execute("create table parts (id int primary key, v int)")
        connection.execute("insert into parts select n, 0 from generate_series(1, 3000) n")
        connection.execute("alter table parts move")
    slowest = []

    def write(connection):
        began = time.monotonic()
        connection.execute("update parts set v = v + 1 where id = %s", [random.randint(1, 3000)])
        slowest.append(time.monotonic() - began)
        return "written"

    def move(connection):
        first, group = random.randint(1, 3000), random.choice(groups)
        try:
            connection.execute(f"alter table parts move from values ({first}) to group {group}")
        except psycopg.errors.ObjectNotInPrerequisiteState:
            return "moving already"
        return "moved"

    load = Load()
    load.add(write, 2, autocommit=True)
    for node in range(2):
        load.add(move, node, autocommit=True)
    load.run()
    assert max(slowest) < 5, f"an update took {max(slowest):.1f} s"


def snapshots_are_whole_while_accounts_move():
    groups = groups_with_tables()
    with connect(autocommit=True) as connection:
        connection.execute("create table accounts (id int primary key, v int)")
        connection.execute(
            "insert into accounts select n, 100 from generate_series(1, %s) n", [ACCOUNTS])
        connection.execute(f"alter table accounts split at values ({ACCOUNTS // 2})")

    def transfer(connection):
        one, other = random.sample(range(1, ACCOUNTS + 1), 2)
        connection.execute("update accounts set v = v - 1 where id = %s", [one])
        connection.execute("update accounts set v = v + 1 where id = %s", [other])
        connection.commit()
        return "transferred"

    def audit(connection):
        connection.execute("set transaction isolation level repeatable read")
        for _ in range(3):
            found = connection.execute("select sum(v), count(*) from accounts").fetchone()
            equal(found, (100 * ACCOUNTS, ACCOUNTS))
            time.sleep(random.random() * 0.1)
        connection.commit()
        return "audited"

    load = Load()
    for node in range(4):
        load.add(transfer, node)
    for node in range(3):
        load.add(audit, node)
    load.add(mover("accounts", groups[::-1]), 0, autocommit=True)
    load.run()


run(
    [
        an_update_that_an_open_transaction_has_not_seen_is_kept,
        increments_of_a_table_that_moves_are_counted_once,
        two_clients_that_move_one_table_hold_up_no_writer,
        snapshots_are_whole_while_accounts_move,
    ]
)
