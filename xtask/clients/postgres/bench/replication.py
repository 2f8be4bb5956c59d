"""What logical replication costs a publisher, beside PostgreSQL 15. It needs an optimised binary.

Usage: replication.py BINARY DIRECTORY FIRST_PORT

Each server runs pgbench in turns without a publication, and with one that pg_recvlogical reads. It
then sends a backlog of pgbench's transactions, and an update of a million rows, to pg_recvlogical.
"""

import contextlib
import os
import pathlib
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent), str(HERE.parent.parent / "shared")]
from nodes import Cluster
from stock_server import BINARIES, stock_server

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
ROUNDS, SECONDS, BACKLOG = 3, 10, 40_000
# Each of pgbench's transactions changes so many rows.
CHANGES = 4


def run(program: str, *arguments: str) -> str:
    return subprocess.run([BINARIES / program, *arguments], check=True, capture_output=True, text=True).stdout


def sql(server: str, text: str) -> str:
    return run("psql", "-XAtc", text, server).strip()


def pgbench(server: str, *length: str) -> float:
    found = re.search(r"tps = ([\d.]+)", run("pgbench", "-n", "-M", "prepared", "-c", "8", *length, server))
    assert found, "pgbench reports no rate"
    return float(found[1])


@contextlib.contextmanager
def published(server: str) -> Iterator[None]:
    sql(server, "create publication bank for all tables")
    sql(server, "select pg_create_logical_replication_slot('bench', 'pgoutput')")
    yield
    while sql(server, "select active from pg_replication_slots") == "t":
        time.sleep(0.1)
    sql(server, "select pg_drop_replication_slot('bench'); drop publication bank")


def receiver(server: str, *options: str) -> subprocess.Popen[bytes]:
    stream = ["--start", "-S", "bench", "-o", "proto_version=1", "-o", "publication_names=bank", "-F", "1", "-s", "1"]
    return subprocess.Popen([BINARIES / "pg_recvlogical", "-d", server, *stream, "-f", os.devnull, *options])


def seconds_to_send(server: str, used: Callable[[], float]) -> float:
    end, before = sql(server, "select pg_current_wal_lsn()"), used()
    assert receiver(server, "--endpos", end).wait() == 0
    # The sender has to end before its time is counted.
    time.sleep(0.3)
    return used() - before


def measure(name: str, server: str, used: Callable[[], float]) -> None:
    run("pgbench", "-iq", "-s", "10", server)
    plain, followed = [], []
    for _ in range(ROUNDS):
        plain.append(pgbench(server, "-T", str(SECONDS)))
        with published(server):
            reader = receiver(server)
            followed.append(pgbench(server, "-T", str(SECONDS)))
            reader.kill()
            reader.wait()
    rates = [statistics.median(rates) for rates in (plain, followed)]
    print(f"{name}: pgbench {rates[0]:.0f} a second; with a subscriber {rates[1]:.0f}, or {rates[1] / rates[0]:.2f}")
    with published(server):
        pgbench(server, "-t", str(BACKLOG // 8))
        time.sleep(3)
        small = BACKLOG * CHANGES / seconds_to_send(server, used)
        sql(server, "update pgbench_accounts set abalance = abalance + 1")
        time.sleep(20)
        large = 1e6 / seconds_to_send(server, used)
    print(f"{name}: changes for each CPU second: {small:.0f} of small transactions, {large:.0f} of a large one")


def postgres_seconds(directory: str) -> float:
    """The time of the server's processes that have ended."""
    process = pathlib.Path(directory, "data/postmaster.pid").read_text().split()[0]
    fields = pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return sum(map(int, fields[13:15])) / os.sysconf("SC_CLK_TCK")


def main() -> None:
    with stock_server("-c fsync=on -c wal_level=logical -c autovacuum=off -c max_wal_size=4GB") as directory:
        measure("PostgreSQL", f"host={directory} user=postgres dbname=postgres", lambda: postgres_seconds(directory))
    with Cluster(BINARY, DIRECTORY, FIRST_PORT, 1) as cluster:
        node = cluster.nodes[0]
        host, port = node.at["postgres"].split(":")
        measure("Quorate", f"host={host} port={port} user=postgres dbname=postgres", node.processor_seconds)


main()
