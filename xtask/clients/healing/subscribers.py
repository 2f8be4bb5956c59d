"""PostgreSQL 15, PostgreSQL 18 and Debezium follow pgbench at a cluster whose nodes are killed.

Usage: subscribers.py JARS:BIN_OF_18 BINARY DIRECTORY FIRST_PORT [SCALE]

Meanwhile the database moves, gets a column, commits a prepared transaction, and has all its accounts
updated by one statement. There are 100,000 for each unit of the scale. At the end, a backup is
restored, which the slots have to notice.
"""

import contextlib
import pathlib
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

import psycopg
from nodes import Cluster, Node, until
from report import equal, holds, title

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "postgres"))
from stock_server import BINARIES, stock_server

JARS, BIN_OF_18 = sys.argv[1].split(":")
BINARY, DIRECTORY, FIRST_PORT = sys.argv[2], pathlib.Path(sys.argv[3]), int(sys.argv[4])
SCALE = int(sys.argv[5]) if len(sys.argv) > 5 else 10
PATIENCE = 900
# With the places of its key and of its balance. The history has a key only in this test.
TABLES = {"accounts": (0, 2), "tellers": (0, 2), "branches": (0, 1), "history": (6, 3)}
SUMS = """select (select sum(tbalance) from pgbench_tellers), (select sum(bbalance) from pgbench_branches),
    (select coalesce(sum(delta), 0) from pgbench_history), (select sum(abalance) from pgbench_accounts)"""
CHECKSUM = "select count(*), sum(('x' || left(md5(it::text), 8))::bit(32)::int) from pgbench_{} it"
TRANSFER = """update pgbench_accounts set abalance = abalance + 5 where aid = 1;
    update pgbench_accounts set abalance = abalance - 5 where aid = 2"""


def query(server: str, text: str) -> list[tuple[Any, ...]]:
    with psycopg.connect(server, autocommit=True) as connection:
        cursor = connection.execute(text)  # type: ignore[arg-type]
        return cursor.fetchall() if cursor.description else []


def address(nodes: list[Node]) -> str:
    ports = ",".join(node.at["postgres"].split(":")[1] for node in nodes)
    return f"host={','.join(['127.0.0.1'] * len(nodes))} port={ports} user=postgres dbname=postgres"


def debezium(node: Node) -> subprocess.Popen[bytes]:
    source, port = HERE / "debezium/Follow.java", node.at["postgres"].split(":")[1]
    with open(DIRECTORY / "debezium.log", "ab") as log:
        command = ["java", "-Xmx1g", "-cp", f"{JARS}/*", source, port, DIRECTORY]
        return subprocess.Popen(command, stdout=log, stderr=log)


@contextlib.contextmanager
def repeated(step: Any, pause: float) -> Iterator[None]:
    """Runs `step` again and again, and raises what it has raised."""
    ended, failures = threading.Event(), list[BaseException]()

    def run() -> None:
        try:
            while not ended.wait(pause):
                step()
        except (AssertionError, psycopg.Error) as failure:
            failures.append(failure)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
    if failures:
        raise failures[0]


def pgbench(server: str) -> None:
    """A killed node ends it early."""
    command = [BINARIES / "pgbench", "-n", "-s", str(SCALE), "-c", "4", "-R", "150", "-T", "3", server]
    subprocess.run(command, capture_output=True, check=False)


def check_balances(subscribers: list[str]) -> None:
    for subscriber in subscribers:
        sums = query(subscriber, SUMS)[0]
        assert len(set(sums)) == 1, f"the balances of {subscriber} are {sums}"


def has_copied(subscriber: str) -> bool:
    return len(query(subscriber, "select 1 from pg_subscription_rel where srsubstate = 'r'")) == len(TABLES)


def is_confirmed(publisher: str) -> bool:
    """Debezium is left out, because it confirms a transaction only with a row of the next one."""
    confirmed = "select confirmed_flush_lsn >= pg_current_wal_lsn() from pg_replication_slots"
    return query(publisher, f"{confirmed} where slot_name <> 'debezium'") == [(True,), (True,)]


def rows_of_debezium() -> dict[str, dict[int, int]]:
    """The last balance of each row. A line that a kill has cut is sent again."""
    rows: dict[str, dict[int, int]] = {table: {} for table in TABLES}
    with open(DIRECTORY / "rows") as lines:
        for line in lines:
            name, *values = line.rstrip("\n").split("|")
            with contextlib.suppress(KeyError, IndexError, ValueError):
                key, balance = TABLES[name.removeprefix("pgbench_")]
                rows[name.removeprefix("pgbench_")][int(values[key])] = int(values[balance])
    return rows


def has_debezium_all_rows(publisher: str) -> bool:
    followed = rows_of_debezium()
    for table, (key, balance) in TABLES.items():
        rows = {row[key]: row[balance] for row in query(publisher, f"table pgbench_{table}")}
        if not rows or followed[table] != rows:
            return False
    return True


def disturb(cluster: Cluster, subscribers: list[str], connector: list[subprocess.Popen[bytes]]) -> None:
    publisher = address(cluster.nodes)
    for number, node in enumerate(cluster.nodes):
        time.sleep(10)
        node.kill()
        time.sleep(5)
        node.start()
        until(node.is_ready, 120, f"{node.name} is not ready")
        if number == 0:
            query(publisher, f"begin; {TRANSFER}; prepare transaction 'late'")
            query(publisher, "alter database postgres move")
            query(publisher, "commit prepared 'late'")
        elif number == 1:
            for server in [*subscribers, publisher]:
                query(server, "alter table pgbench_tellers add visits int default 1")
            query(publisher, "update pgbench_accounts set abalance = abalance + 1 - aid % 2 * 2")
    connector[0].kill()
    connector[0].wait()
    with open(DIRECTORY / "rows", "a") as rows:
        rows.write("|cut\n")
    connector[0] = debezium(cluster.nodes[2])


def subscribers_follow_through_kills_a_move_and_large_changes(cluster: Cluster, subscribers: list[str]) -> None:
    publisher = address(cluster.nodes)
    for server in [publisher, *subscribers]:
        steps = "dtGp" if server == publisher else "dtp"
        subprocess.run([BINARIES / "pgbench", "-iq", "-I", steps, "-s", str(SCALE), server], check=True, capture_output=True)
        query(server, "alter table pgbench_history add id bigserial primary key")
    query(publisher, "create publication bank for all tables")
    connector = [debezium(cluster.nodes[0])]
    try:
        until(lambda: (DIRECTORY / "rows").exists() and (DIRECTORY / "rows").stat().st_size, PATIENCE, "Debezium copies nothing")
        with repeated(partial(pgbench, publisher), 0):
            for number, subscriber in enumerate(subscribers):
                query(subscriber, f"create subscription s{number} connection '{publisher}' publication bank")
                until(partial(has_copied, subscriber), PATIENCE, "the first copy does not end")
            with repeated(partial(check_balances, subscribers), 0.2 * SCALE):
                disturb(cluster, subscribers, connector)
        until(lambda: is_confirmed(publisher), PATIENCE, "the slots stay behind")
        until(lambda: has_debezium_all_rows(publisher), PATIENCE, "Debezium has other rows")
    finally:
        connector[0].kill()
    for table in TABLES:
        expected = query(publisher, CHECKSUM.format(table))
        for subscriber in subscribers:
            equal(query(subscriber, CHECKSUM.format(table)), expected)


def slots_are_lost_after_a_restore(cluster: Cluster, subscribers: list[str]) -> None:
    publisher, backup = address(cluster.nodes), str(DIRECTORY / "backup")
    cluster.nodes[0].save(backup)
    query(publisher, TRANSFER)
    cluster.restore(backup)
    equal(query(publisher, "select wal_status from pg_replication_slots"), [("lost",)] * 3)
    status = ["status", "--endpoints", cluster.all("etcd")]
    until(lambda: "is lost, because the cluster was restored" in cluster.run(*status), 60, "the status names no slot")
    for number, subscriber in enumerate(subscribers):
        query(subscriber, f"drop subscription s{number}")


def main() -> None:
    DIRECTORY.mkdir(exist_ok=True)
    options = "-c wal_retrieve_retry_interval=1s -c max_wal_size=4GB"
    with (
        stock_server(options) as older,
        stock_server(options, pathlib.Path(BIN_OF_18)) as newer,
        Cluster(BINARY, DIRECTORY, FIRST_PORT, 3) as cluster,
    ):
        subscribers = [f"host={directory} user=postgres" for directory in (older, newer)]
        checks = [subscribers_follow_through_kills_a_move_and_large_changes, slots_are_lost_after_a_restore]
        results = [holds(title(check), partial(check, cluster, subscribers)) for check in checks]
    sys.exit(not all(results))


main()
