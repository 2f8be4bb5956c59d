"""JDBC's XA resource moves money between Quorate and PostgreSQL, and no kill changes the total.

Usage: xa_transfers.py JARS BINARY DIRECTORY FIRST_PORT [POSTGRES_PORT]

Each round kills a node, and then the coordinator between its two phases. Rows move in between. The
last check restores a backup that has a prepared transaction.
"""

import contextlib
import pathlib
import random
import signal
import subprocess
import sys
import time
from functools import partial
from typing import Any

import psycopg
from nodes import Cluster, Node, until
from report import equal, holds, title

CLIENTS = pathlib.Path(__file__).resolve().parent.parent
sys.path.append(str(CLIENTS / "postgres"))
from stock_server import stock_server

JARS, BINARY, DIRECTORY, FIRST_PORT = *sys.argv[1:4], int(sys.argv[4])
POSTGRES_PORT = int(sys.argv[5]) if len(sys.argv) > 5 else FIRST_PORT
DECISIONS = pathlib.Path(DIRECTORY) / "decisions"
LOG = pathlib.Path(DIRECTORY) / "coordinator.log"
ROUNDS = 6
SCHEMA = """
    create table accounts (id int primary key, balance int);
    insert into accounts select generate_series(0, 9), 100;
    create table transfers (name text primary key)"""
MOVES = {1: "alter table accounts split at values (5)", 3: "alter database postgres move"}
# A lost connection, an unknown outcome, a lost block, no leader or rows out of reach, and a lock
# that a late PREPARE has taken after the coordinator's recovery.
EXPLAINED = ("08", "57P01", "40003", "40001", "53000", "58030", "55P03")


def connect(address: str) -> psycopg.Connection[Any]:
    host, port = address.split(":")
    return psycopg.connect(host=host, port=port, user="postgres", autocommit=True)


def query(address: str, text: str) -> list[tuple[Any, ...]]:
    with connect(address) as connection:
        cursor = connection.execute(text)  # type: ignore[arg-type]
        return cursor.fetchall() if cursor.description else []


def coordinator(cluster: Cluster, mode: str) -> subprocess.Popen[bytes]:
    options = "user=postgres&loadBalanceHosts=true&options=-c%20lock_timeout=3s"
    servers = cluster.all("postgres"), f"127.0.0.1:{POSTGRES_PORT}"
    urls = [f"jdbc:postgresql://{hosts}/postgres?{options}" for hosts in servers]
    source = CLIENTS / "postgres/java/src/main/java/Transfers.java"
    with open(LOG, "ab") as log:
        command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{JARS}/*", source, mode, DECISIONS]
        return subprocess.Popen([*command, *urls], stdout=log, stderr=log)


def await_transfers(count: int) -> None:
    goal = len(DECISIONS.read_text().split()) + count
    until(lambda: len(DECISIONS.read_text().split()) >= goal, 120, "transfers stand still")


def stops_in_doubt(running: subprocess.Popen[bytes], address: str) -> bool:
    """Pauses the coordinator, and lets it go on unless Quorate has a prepared transaction."""
    time.sleep(random.random() / 10)
    running.send_signal(signal.SIGSTOP)
    if query(address, "table pg_prepared_xacts"):
        return True
    running.send_signal(signal.SIGCONT)
    return False


def restart(node: Node) -> None:
    node.start()
    until(node.is_ready, 60, f"{node.name} is not ready")


def the_total_outlasts_kills_of_nodes_and_of_the_coordinator(cluster: Cluster) -> None:
    addresses = cluster.nodes[0].at["postgres"], f"127.0.0.1:{POSTGRES_PORT}"
    for address in addresses:
        query(address, SCHEMA)
    DECISIONS.write_text("")
    for number in range(ROUNDS):
        running, node = coordinator(cluster, "run"), cluster.nodes[number % 3]
        try:
            await_transfers(10)
            node.kill()
            await_transfers(10)
            survivor = cluster.nodes[(number + 1) % 3].at["postgres"]
            until(partial(stops_in_doubt, running, survivor), 120, "nothing is ever prepared")
        finally:
            running.kill()
            running.wait()
        restart(node)
        if number in MOVES:
            query(addresses[0], MOVES[number])
    recovery = coordinator(cluster, "recover")
    try:
        equal(recovery.wait(120), 0)
    finally:
        recovery.kill()
    equal(sum(query(at, "select sum(balance) from accounts")[0][0] for at in addresses), 2000)
    decided = set(DECISIONS.read_text().split())
    for address in addresses:
        equal({name for (name,) in query(address, "table transfers")}, decided)
        equal(query(address, "table pg_prepared_xacts"), [])
    lines = [line.split() for line in LOG.read_text().splitlines()]
    failures = [words for words in lines if words[:1] == ["failed"]]
    equal([words for words in failures if not words[1].startswith(EXPLAINED)], [])
    recovered = sum(int(words[1]) for words in lines if words[:1] == ["recovered"])
    print(f"{len(decided)} transfers, {len(failures)} failures, {recovered} recovered at Quorate")
    assert recovered > 0, "no kill has left a prepared transaction"


def a_restored_cluster_keeps_a_prepared_transaction_and_its_locks(cluster: Cluster) -> None:
    first, second, third = (node.at["postgres"] for node in cluster.nodes)
    query(first, "alter table accounts split at values (3)")
    [(total,)] = query(first, "select sum(balance) from accounts")
    query(first, "begin; update accounts set balance = balance + 1; prepare transaction 'saved'")
    backup = cluster.directory / "backup"
    cluster.nodes[0].save(backup)
    query(first, "rollback prepared 'saved'")
    cluster.restore(backup)
    equal(query(second, "select gid from pg_prepared_xacts"), [("saved",)])
    gauge = "quorate_sql_prepared_transactions"
    until(lambda: cluster.nodes[1].metrics(gauge) == {gauge: 1}, 10, "no metric counts it")
    for account in (0, 9):
        with contextlib.suppress(psycopg.errors.LockNotAvailable):
            query(second, f"set lock_timeout = 300; delete from accounts where id = {account}")
            raise AssertionError(f"account {account} is not locked")
    query(third, "commit prepared 'saved'")
    equal(query(first, "select sum(balance) from accounts"), [(total + 10,)])


def main() -> None:
    options = f"-c listen_addresses=127.0.0.1 -p {POSTGRES_PORT} -c max_prepared_transactions=10"
    cluster = Cluster(BINARY, DIRECTORY, FIRST_PORT, 3, "--spread-tables=false")
    with stock_server(options), cluster:
        checks = [
            the_total_outlasts_kills_of_nodes_and_of_the_coordinator,
            a_restored_cluster_keeps_a_prepared_transaction_and_its_locks,
        ]
        results = [holds(title(check), partial(check, cluster)) for check in checks]
    sys.exit(not all(results))


main()
