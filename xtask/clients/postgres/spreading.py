"""A database with indexes and foreign keys spreads over six nodes by itself, and merges again.

Usage: spreading.py BINARY DIRECTORY FIRST_PORT [MIB], with xtask/clients/shared in PYTHONPATH.
The database grows to MIB (default 64) under pgbench, which must have no failure. Needs psql and pgbench.
"""

import re
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from nodes import Cluster, until

MIB = int(sys.argv[4]) if len(sys.argv) > 4 else 64
SHARE_MAX = 0.65
ROUND_SECONDS = 2
TIMEOUT_SECONDS = 200
ACCOUNTS, BATCH = 1000, 250
# A node may exceed the average by half of `spread-mib`, so the first check comes at four times that size.
OPTIONS = (f"--spread-mib={max(MIB // 8, 1)}", f"--spread-seconds={ROUND_SECONDS}")
cluster = Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 6, *OPTIONS)
URLS = [f"postgres://postgres@{node.at['postgres']}/postgres" for node in cluster.nodes]

# One family, in which no table or index has half of the bytes.
SCHEMA = f"""
create table accounts (id int primary key, balance bigint not null);
create table orders (id int primary key, account int references accounts, code text unique, paid bigint, note text);
create index on orders (account);
create table items (order_id int primary key references orders on delete cascade, label text);
create index on items (label);
insert into accounts select i, 0 from generate_series(1, {ACCOUNTS}) i;
create sequence newest minvalue 0 start 0
"""
# Pays for one of every 500th order, which the deletion keeps, and changes its entry in an index.
PAYMENT = f"""
select last_value / 500 as kept from newest \\gset
\\set id 500 * random(0, :kept)
\\set account random(1, {ACCOUNTS})
begin;
update orders set paid = paid + 1, account = :account where id = :id;
update accounts set balance = balance + 1 where id = :account;
select label from items where order_id = :id;
commit;
"""


def query(statement: str) -> list[list[str]]:
    output = subprocess.check_output(["psql", "-XAtq", "-c", statement, URLS[0]], text=True)
    return [line.split("|") for line in output.splitlines()]


def number(statement: str) -> int:
    return int(query(statement)[0][0])


def add_orders(first: int) -> None:
    ids = f"from generate_series({first}, {first + BATCH - 1}) i"
    query(f"insert into orders select i, 1 + i % {ACCOUNTS}, repeat(md5(i::text), 12), 0, repeat('n', 500) {ids};"
          f"insert into items select i, repeat(md5(i::text), 24) {ids}")
    query(f"select setval('newest', {first})")


def pay(url: str, stop: threading.Event) -> int:
    """Runs pgbench, without retries, until it is told to stop. Returns the number of transactions."""
    done = 0
    while not stop.is_set():
        command = ["pgbench", "-n", "-f", "-", "-M", "prepared", "-c", "2", "-R", "20", "-T", "10", url]
        run = subprocess.run(command, input=PAYMENT, capture_output=True, text=True, check=False)
        assert run.returncode == 0 and "failed transactions: 0 " in run.stdout, run.stdout + run.stderr
        done += int(re.findall(r"actually processed: (\d+)", run.stdout)[0])
    return done


def total_bytes() -> int:
    return number("select sum(bytes) from quorate_shard_sizes")


def largest_share() -> float:
    """The part of the database on the node that has most of it, without non-voting copies."""
    lines = cluster.run("shards", "--endpoints", cluster.all("etcd")).splitlines()
    holders = {line.split()[0]: line.split()[3].split(",") for line in lines if " tables " in line}
    sizes = query("select groupid, sum(bytes) from quorate_shard_sizes group by 1")
    nodes: Counter[str] = Counter()
    for group, size in sizes:
        assert len(holders[group]) >= 3, lines
        nodes.update(dict.fromkeys(holders[group], int(size)))
    return max(nodes.values()) / sum(int(size) for _, size in sizes)


def ranges() -> int:
    return number("select count(*) from quorate_shards")


def is_at_rest() -> bool:
    """Whether no move begins for some rounds."""

    def begun() -> int:
        return sum(node.log.read_text().count("moving rows to another group") for node in cluster.nodes)

    before = begun()
    time.sleep(4 * ROUND_SECONDS)
    return begun() == before


def check_rows(expected: int) -> None:
    for rows in ("orders", "orders where code > ''", "orders where account > 0", "items where label > ''"):
        assert number(f"select count(*) from {rows}") == expected, rows


def grow() -> int:
    """Returns the number of orders."""
    orders = BATCH
    for quarters in (2, 3, 4):
        while total_bytes() < (MIB << 20) * quarters // 4:
            add_orders(orders)
            orders += BATCH
        began, meanwhile = time.monotonic(), largest_share()
        until(lambda: largest_share() <= SHARE_MAX, TIMEOUT_SECONDS, "a node has more than its share")
        print(f"{total_bytes() >> 20} MiB: the fullest node has {meanwhile:.0%}, "
              f"and {largest_share():.0%} after {time.monotonic() - began:.0f} s", flush=True)
    until(is_at_rest, TIMEOUT_SECONDS, "rows still move")
    print(f"at rest: {largest_share():.0%}, in {ranges()} ranges", flush=True)
    assert largest_share() <= SHARE_MAX
    check_rows(orders)
    return orders


def shrink(orders: int, undivided: int) -> None:
    assert ranges() > undivided
    for first in range(0, orders, 500):
        query(f"delete from orders where id > {first} and id < {first + 500}")
    began = time.monotonic()
    until(lambda: ranges() == undivided, TIMEOUT_SECONDS, "the ranges have not merged")
    print(f"{time.monotonic() - began:.0f} s after the deletion: {undivided} ranges", flush=True)
    assert number("select count(distinct groupid) from quorate_shards") == 1, "the family is apart"
    check_rows(len(range(0, orders, 500)))


def main() -> None:
    query(SCHEMA)
    add_orders(0)
    undivided, stop = ranges(), threading.Event()
    with ThreadPoolExecutor() as pool:
        loads = [pool.submit(pay, url, stop) for url in (URLS[1], URLS[-1])]
        try:
            shrink(grow(), undivided)
        finally:
            stop.set()
        payments = sum(load.result() for load in loads)
    assert number("select sum(paid) from orders") == number("select sum(balance) from accounts") == payments > 0
    print(f"pgbench: {payments} transactions, none failed")


with cluster:
    main()
