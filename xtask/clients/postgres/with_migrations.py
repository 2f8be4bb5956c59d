"""Migrations, as Django and Rails make them, while clients at all nodes write.

Usage: with_migrations.py [--kill PID] POSTGRES… (one for each node). Each migration commits, and
each acknowledged write is there afterwards, once and with its value. With --kill, the process of
the last node is killed in the middle of one of its migrations.
"""

import itertools
import os
import random
import signal
import sys
import threading
import time

import psycopg
from report import equal, run

KILLED = int(sys.argv[2]) if sys.argv[1] == "--kill" else None
NODES = sys.argv[3:] if KILLED else sys.argv[1:]
COUNTERS = 5
# Between the statements of a migration, so that writers come in between.
THOUGHT = 0.03
# Longer than a writer waits for other reservations.
LONG = 40
IDS = itertools.count(1)

SCHEMA = """
create domain amount as int;
create table users (id bigint primary key, visits int not null default 0);
create table notes (id bigint primary key, usr bigint, price int, checked amount);
create table stored (id bigint primary key, price int);
create view shown as select * from stored;
create table events (id bigint, price int) partition by range (id);
create table rest partition of events default;
create table log (id bigint primary key);
create function logs() returns trigger language plpgsql as
    $$ begin insert into log values (new.id); return new; end $$;
insert into users select generate_series(1, 5);
"""

MIGRATIONS = {
    "add and fill a column": [
        "alter table notes add cents bigint",
        "update notes set cents = price",
        "alter table notes drop price",
        "alter table notes rename cents to price",
    ],
    "change types": [
        "alter table users alter visits type numeric",
        "alter table users alter visits type bigint",
    ],
    "rename and copy a table": [
        "alter table notes rename to old_notes",
        "create table notes (id bigint primary key, usr bigint, price int, checked amount)",
        "insert into notes select id, usr, price, checked from old_notes",
        "drop table old_notes",
    ],
    "attach a partition": [
        "create table past (id bigint, price int)",
        "alter table events detach partition rest",
        "insert into past select * from rest where id < 1000000",
        "delete from rest where id < 1000000",
        "alter table events attach partition past for values from (0) to (1000000)",
        "alter table events attach partition rest default",
    ],
    "detach a partition": [
        "alter table events detach partition past",
        "insert into events select * from past",
        "drop table past",
    ],
    "add constraints and an index": [
        "alter table notes add constraint positive check (price > 0)",
        "alter table notes add foreign key (usr) references users initially deferred",
        "create index by_user on notes (usr)",
        "alter table notes alter price set not null",
    ],
    "add a trigger": [
        "create trigger logs after insert on notes for each row execute function logs()",
        "truncate log",
        "insert into log select id from notes",
    ],
    "copy the table behind a view": [
        "drop view shown",
        "create table copied (id bigint primary key, price int)",
        "insert into copied select * from stored",
        "drop table stored",
        "alter table copied rename to stored",
        "create view shown as select * from stored",
    ],
    "empty and fill a table": [
        "lock table events",
        "create temp table kept on commit drop as select * from events",
        "truncate events",
        "insert into events select * from kept",
    ],
    "constrain a domain": [
        "alter domain amount add constraint small check (value < 100)",
        "alter domain amount drop constraint small",
    ],
}


def connect(node):
    host, port = NODES[node % len(NODES)].rsplit(":", 1)
    options = {"user": "postgres", "dbname": "postgres", "autocommit": True}
    return psycopg.connect(host=host, port=port, connect_timeout=20, **options)


def price(row):
    return 1 + row % 1000


def insert_note(connection, row):
    text = "insert into notes (id, usr, price, checked) values (%s, %s, %s, 1)"
    connection.execute(text, [row, 1 + row % COUNTERS, price(row)])
    return "notes"


def insert_slowly(connection, row):
    with connection.transaction():
        insert_note(connection, row)
        time.sleep(random.random() * 0.1)
    return "notes"


def insert_event(connection, row):
    connection.execute("insert into events values (%s, %s)", [row, price(row)])
    return "events"


def insert_through_view(connection, row):
    connection.execute("insert into shown values (%s, %s)", [row, price(row)])
    return "shown"


def count_visit(connection, row):
    connection.execute("update users set visits = visits + 1 where id = %s", [1 + row % COUNTERS])
    return "users"


WRITES = [insert_note, insert_slowly, insert_event, insert_through_view, count_visit]


class Writers:
    """One client for each kind of write at each node."""

    def __init__(self):
        self.acknowledged = {"notes": [], "events": [], "shown": [], "users": []}
        # The connection broke before the answer.
        self.doubtful = []
        self.failures = []
        self.is_over = threading.Event()
        clients = itertools.product(WRITES, range(len(NODES)))
        self.threads = [threading.Thread(target=self.repeat, args=one) for one in clients]

    def repeat(self, write, node):
        with connect(node) as connection:
            while not self.is_over.wait(0.05):
                row = next(IDS)
                try:
                    self.acknowledged[write(connection, row)].append(row)
                except psycopg.Error as error:
                    if not (KILLED and node == len(NODES) - 1 and connection.broken):
                        self.failures.append(f"{write.__name__} at node {node}: {error!r}")
                    if connection.broken:
                        self.doubtful.append(row)
                        return

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    def await_each_kind(self):
        """Writers go on between two migrations."""
        before = {table: len(rows) for table, rows in self.acknowledged.items()}
        give_up = time.monotonic() + 60
        while any(len(self.acknowledged[table]) < count + 2 for table, count in before.items()):
            assert time.monotonic() < give_up, f"writers are stuck: {self.failures[:3]}"
            time.sleep(0.02)

    def check(self, connection):
        print({table: len(rows) for table, rows in self.acknowledged.items()}, file=sys.stderr)
        equal(self.failures[:3], [])
        for table in ("notes", "events", "shown"):
            found = connection.execute(f"select id, price from {table} order by id").fetchall()
            found = [row for row in found if row[0] not in self.doubtful]
            expected = [(row, price(row)) for row in sorted(self.acknowledged[table])]
            equal((table, sorted(set(found) ^ set(expected))[:5]), (table, []))
            equal((table, len(found)), (table, len(expected)))
        visits = connection.execute("select sum(visits) from users").fetchone()[0]
        further = visits - len(self.acknowledged["users"])
        assert 0 <= further <= len(self.doubtful), f"{further} visits too many"
        unlogged = "select count(*) from notes where id not in (select id from log)"
        equal(connection.execute(unlogged).fetchone()[0], 0)
        hidden = "select (select count(*) from events) - count(*) from events where id < 1000000"
        equal(connection.execute(hidden).fetchone()[0], 0)


def prepare(connection):
    connection.execute("drop schema public cascade; create schema public")
    connection.execute(SCHEMA)


def spread(connection):
    """Puts rows into several groups. Tables that were copied are back in the first one."""
    connection.execute("alter table users move from values (3)")
    connection.execute(f"alter table notes move from values ({next(IDS) + 20})")
    connection.execute("alter table rest move")


def migrate(name, node, thought=THOUGHT):
    try:
        with connect(node) as connection, connection.transaction():
            for statement in MIGRATIONS[name]:
                connection.execute(statement)
                time.sleep(thought)
    except psycopg.Error as error:
        raise AssertionError(f"{name} at node {node}: {error!r}") from error


def migrate_all(writers, nodes, before=lambda: None):
    for name, node in zip(MIGRATIONS, nodes):
        before()
        writers.await_each_kind()
        migrate(name, node)
    writers.await_each_kind()


def migrations_commit_and_lose_no_write():
    with connect(0) as admin:
        prepare(admin)
        with Writers() as writers:
            migrate_all(writers, itertools.count())
        writers.check(admin)


def migrations_lose_no_write_in_several_groups():
    with connect(0) as admin:
        prepare(admin)
        with Writers() as writers:
            migrate_all(writers, itertools.count(1), lambda: spread(admin))
        writers.check(admin)


def writers_outwait_a_long_migration():
    with connect(0) as admin:
        prepare(admin)
        with Writers() as writers:
            migrate("add a trigger", 0)
            writers.await_each_kind()
            migrate("add and fill a column", 1, LONG / 4)
            writers.await_each_kind()
        writers.check(admin)


def a_node_that_is_killed_in_its_migration_loses_no_write():
    with connect(0) as admin:
        prepare(admin)
        spread(admin)
        with Writers() as writers:
            writers.await_each_kind()
            doomed = connect(-1)
            doomed.execute("begin")
            for statement in MIGRATIONS["rename and copy a table"]:
                doomed.execute(statement)
            os.kill(KILLED, signal.SIGKILL)
            doomed.close()
            migrate_all(writers, itertools.cycle(range(len(NODES) - 1)))
        writers.check(admin)


run(
    [a_node_that_is_killed_in_its_migration_loses_no_write]
    if KILLED
    else [
        migrations_commit_and_lose_no_write,
        migrations_lose_no_write_in_several_groups,
        writers_outwait_a_long_migration,
    ]
)
