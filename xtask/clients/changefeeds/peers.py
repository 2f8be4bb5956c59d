"""Flink SQL reads a changefeed, and Debezium's records are compared with a changefeed's.

FLINK_CLASSPATH and DEBEZIUM_CLASSPATH name their packages.
"""

import contextlib
import os
import pathlib
import random
import re
import subprocess
import time

import psycopg
from feeds import Replay, await_state, query, url
from nodes import HOST, until
from postgres_servers import Postgres
from report import equal
from scene import FIRST_PORT, folder, kill_leader, quorate, run

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/use/changefeeds.md"
# Type, value, and Debezium's form if it is not the changefeed's. The manual lists these.
SAME = object()
TYPES = [
    ("boolean", "true", SAME), ("integer", "-7", SAME), ("bigint", "9007199254740993", SAME),
    ("float8", "0.1", SAME), ("numeric(8, 2)", "12.5", SAME), ("text", 'a "b" ü', SAME), ("char(3)", "a", SAME),
    ("bytea", "\\x00ff", SAME), ("uuid", "00000000-0000-4000-8000-000000000001", SAME),
    ("jsonb", '{"a":[1]}', SAME), ("int[]", "{1,NULL}", SAME), ("inet", "10.0.0.1/8", SAME),
    ("date", "2026-01-02", "2026-01-02Z"), ("time", "03:04:05", "03:04:05Z"),
    ("timestamp", "2026-01-02 03:04:05.6", "2026-01-02T03:04:05.6Z"),
    ("timestamptz", "2026-01-02 03:04:05.6+02", "2026-01-02T01:04:05.600000Z"),
    ("interval", "1 day 2 hours", "P0Y0M1DT2H0M0S"),
]


@contextlib.contextmanager
def java(packages, directory, *arguments):
    opened = [f"--add-opens=java.base/java.{name}=ALL-UNNAMED" for name in ("util", "lang")]
    command = ["java", "-Xmx800m", "-XX:TieredStopAtLevel=1", f"-Djava.io.tmpdir={directory}", *opened,
               "-cp", os.environ[f"{packages}_CLASSPATH"], *arguments]
    with open(directory / "log", "wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            yield process
        finally:
            process.kill()


def write_orders(address, seconds):
    give_up = time.monotonic() + seconds
    while time.monotonic() < give_up:
        number, state = random.randrange(20_000), random.choice(["new", "paid", "sent"])
        statement = random.choice([
            f"insert into orders values ({number}, '{state}') on conflict (id) do update set state = '{state}'",
            f"update orders set state = '{state}' where id between {number} and {number + 50}",
            f"update orders set id = -id where id = {number}",
            f"delete from orders where id = {number}"])
        with contextlib.suppress(psycopg.OperationalError, psycopg.IntegrityError):
            query(address, statement)


def flink_sql_keeps_an_aggregate_through_a_killed_node():
    with quorate(3) as cluster:
        address, directory = url(cluster), folder("flink")
        query(address, """create table orders (id int primary key, state text);
            create table totals (state text primary key, n bigint);
            insert into orders select n, 'old' from generate_series(1, 10000) n;
            create changefeed order_changes for table orders""")
        await_state(address, "order_changes", "live")
        job = re.search(r"```text\n(create table orders.*?)```", MANUAL.read_text(), re.DOTALL)[1]
        job = job.replace("127.0.0.1:9092", cluster.all("kafka")).replace("127.0.0.1:5433", cluster.all("postgres"))
        (directory / "job.sql").write_text(job)

        def is_equal():
            assert flink.poll() is None, (directory / "log").read_text()[-1500:]
            counted = query(address, "select state, count(*) from orders group by 1 order by 1")
            return query(address, "select * from totals order by 1") == counted

        with java("FLINK", directory, "RunSql", directory / "job.sql") as flink:
            until(is_equal, 300, "the snapshot is not counted")
            for kind in ("tables", "topics"):
                write_orders(address, 3)
                node = kill_leader(cluster, kind)
                write_orders(address, 5)
                until(is_equal, 180, f"the totals differ without the leader of {kind}")
                node.start()
                until(node.is_ready, 60, "the node does not come back")


def debezium(cluster, server, directory):
    worker = {"bootstrap.servers": cluster.all("kafka"), "listeners": f"HTTP://{HOST}:{FIRST_PORT + 99}",
              "offset.storage.file.filename": directory / "offsets", "plugin.discovery": "service_load"}
    for converter in ("key.converter", "value.converter"):
        worker |= {converter: "org.apache.kafka.connect.json.JsonConverter", f"{converter}.schemas.enable": "false"}
    connector = {"name": "types", "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
                 "plugin.name": "pgoutput", "topic.prefix": "old", "database.hostname": HOST,
                 "database.port": server.port, "database.user": "postgres", "database.password": "none",
                 "database.dbname": "postgres", "decimal.handling.mode": "string",
                 "time.precision.mode": "isostring", "interval.handling.mode": "string"}
    for name, settings in (("worker", worker), ("connector", connector)):
        (directory / name).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    main = "org.apache.kafka.connect.cli.ConnectStandalone"
    return java("DEBEZIUM", directory, main, directory / "worker", directory / "connector")


def records_equal_debeziums_but_for_the_listed_types():
    columns = ", ".join(f"c{place} {kind}" for place, (kind, _, _) in enumerate(TYPES))
    values = ", ".join(f"'{value}'" for _, value, _ in TYPES)
    table = f"create table t (id int primary key, {columns}); insert into t values (1, {values})"
    changes = "insert into t (id) values (2); update t set c1 = 8 where id = 1; update t set id = 3 where id = 1"
    with Postgres() as server, quorate(1) as cluster:
        old, new = f"postgresql://postgres@{HOST}:{server.port}/postgres", url(cluster)
        query(old, f"{table}; alter table t replica identity full")
        query(new, f"{table}; create changefeed f for table t with (partitions = 1)")
        cluster.run("topics", "create", "old.public.t", "--partitions", "1", "--endpoints", cluster.all("etcd"))
        await_state(new, "f", "live")
        both = []
        with debezium(cluster, server, folder("debezium")):
            for address, topic in ((old, "old.public.t"), (new, "f")):
                replay = Replay(cluster, topic)
                snapshot = replay.take(1, 240)
                query(address, changes)
                both.append(snapshot + replay.take(5))
    forms = {f"c{place}": form for place, (_, _, form) in enumerate(TYPES) if form is not SAME}
    for (their_key, theirs), (key, ours) in zip(*both, strict=True):
        equal((key, ours and ours["op"]), (their_key, theirs and theirs["op"]))
        for field in ("before", "after") if ours else ():
            row = ours[field] and {name: value and forms.get(name, value) for name, value in ours[field].items()}
            equal(row, theirs[field])
        if ours:
            assert ours.keys() <= theirs.keys() and ours["source"].keys() <= theirs["source"].keys(), theirs


run([flink_sql_keeps_an_aggregate_through_a_killed_node, records_equal_debeziums_but_for_the_listed_types])
