"""Tables of real size on three nodes with little memory, while leaders are killed.

Usage: large_tables.py STEP BINARY DIRECTORY FIRST_PORT

`LARGE_TABLES_SHARE=0.1` runs with a tenth of the rows and of the time. Each check prints its time,
the memory of the largest node, and the longest wait of a client of another table.
"""

import contextlib
import os
import pathlib
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import psycopg
from nodes import Cluster, Node, until
from report import equal, holds, title

sys.path.append(str(pathlib.Path(__file__).parent.parent / "postgres"))
from stock_server import BINARIES, stock_server

SHARE = float(os.environ.get("LARGE_TABLES_SHARE", "1"))
SCALE = max(1, round(100 * SHARE))
ACCOUNTS = SCALE * 100_000
ORDERS = round(8_000_000 * SHARE)
TEXTS = round(300_000 * SHARE)
DUMP_SECONDS = 1800 * SHARE
MEMORY_MIB = 1536

Check = Callable[[Cluster], None]


def address(node: Node) -> str:
    host, port = node.at["postgres"].split(":")
    return f"host={host} port={port} user=postgres dbname=postgres"


def connect(node: Node) -> psycopg.Connection[Any]:
    return psycopg.connect(address(node), autocommit=True)


def execute(node: Node, statement: str) -> Any:
    """The first row, if the statement returns rows."""
    with connect(node) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchone() if cursor.description else None


def shell(command: str) -> str:
    path = {"PATH": f"{BINARIES}:{os.environ['PATH']}", "LC_ALL": "C"}
    done = subprocess.run(["bash", "-o", "pipefail", "-c", command], env=os.environ | path,
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stderr[-600:]}"
    return done.stdout


def memory_mib(node: Node) -> float:
    with contextlib.suppress(OSError):
        for line in pathlib.Path(f"/proc/{node.process.pid}/status").read_text().splitlines():
            if line.startswith("VmHWM:"):
                return int(line.split()[1]) / 1024
    return 0


def leader(cluster: Cluster) -> Node:
    def find() -> Node | None:
        with contextlib.suppress(subprocess.CalledProcessError):
            groups = cluster.groups(cluster.nodes[0], "tables")
            name = groups[min(groups, key=int)][0]
            return next((node for node in cluster.nodes if node.name == name), None)
        return None

    found: Node = until(find, 60, "the tables have no leader")
    return found


def follower(cluster: Cluster) -> Node:
    leading = leader(cluster)
    found: Node = next(node for node in cluster.nodes if node is not leading)
    return found


def restart(node: Node) -> None:
    node.kill()
    node.start()
    until(node.is_ready, 300, f"{node.name} is not ready")


@contextlib.contextmanager
def bystander(node: Node) -> Iterator[list[float]]:
    """Writes and reads a small table meanwhile. Gives the seconds of each statement."""
    waits, ended = [0.0], threading.Event()

    def work() -> None:
        with contextlib.suppress(psycopg.OperationalError), connect(node) as connection:
            while not ended.wait(0.05):
                began = time.monotonic()
                connection.execute("update bystander set n = n + 1 returning n")
                waits.append(time.monotonic() - began)

    with ThreadPoolExecutor() as pool:
        working = pool.submit(work)
        try:
            yield waits
        finally:
            ended.set()
        working.result()


def measured(cluster: Cluster, check: Check) -> None:
    began = time.monotonic()
    with bystander(cluster.nodes[0]) as waits:
        check(cluster)
    most = max(map(memory_mib, cluster.nodes))
    print(f"{time.monotonic() - began:.0f} s, {most:.0f} MiB so far, another table waited "
          f"{1000 * max(waits):.0f} ms", flush=True)
    assert most <= MEMORY_MIB, f"a node has taken {most:.0f} MiB"


def balances(node: Node) -> Any:
    return execute(node, "select count(*), min(abalance), max(abalance) from pgbench_accounts")


def pgbench_loads_its_tables(cluster: Cluster) -> None:
    shell(f"pgbench -q -i -s {SCALE} '{address(cluster.nodes[1])}'")
    equal(balances(cluster.nodes[2]), (ACCOUNTS, 0, 0))


def update_until_staging(node: Node, then: Callable[[], None]) -> None:
    def is_staging() -> bool:
        rows, = execute(node, "select max(rows_done) from quorate_progress "
                              "where phase = 'committing'")
        return bool((rows or 0) > ACCOUNTS // 10) or update.done()

    with ThreadPoolExecutor() as pool:
        update = pool.submit(execute, node, "update pgbench_accounts set abalance = abalance + 1")
        until(is_staging, 1800, "the update is not staged")
        if not update.done():
            then()
            update.result()
            return
    update.result()
    raise AssertionError("the update has ended before the kill")


def an_update_whose_node_is_killed_while_staging_changes_no_row(cluster: Cluster) -> None:
    node = leader(cluster)
    with contextlib.suppress(psycopg.OperationalError):
        update_until_staging(node, lambda: restart(node))
    equal(balances(follower(cluster)), (ACCOUNTS, 0, 0))


def an_update_outlives_leaders_that_are_killed_while_staging_and_folding(cluster: Cluster) -> None:
    def kill_another() -> None:
        # The leader may have changed meanwhile.
        leading = leader(cluster)
        restart(follower(cluster) if leading is node else leading)

    node = follower(cluster)
    update_until_staging(node, kill_another)
    # Its own node folds, and then the leader takes that over.
    restart(node)
    restart(leader(cluster))
    equal(balances(follower(cluster)), (ACCOUNTS, 1, 1))


def a_sort_and_a_join_without_an_index_spill(cluster: Cluster) -> None:
    node = cluster.nodes[1]
    shuffled = f"(aid::bigint * 7919) % {ACCOUNTS}"
    last = f"select {shuffled}, filler from pgbench_accounts order by 1 offset {ACCOUNTS - 1}"
    equal(execute(node, last)[0], ACCOUNTS - 1)
    sides = f"(select {shuffled} as n from pgbench_accounts)"
    join = f"select count(*) from {sides} a join {sides} b on a.n = b.n + 1"
    equal(execute(node, join), (ACCOUNTS - 1,))


def columns_change_their_types(cluster: Cluster) -> None:
    node, began = cluster.nodes[1], time.monotonic()
    execute(node, "alter table pgbench_accounts alter aid type bigint")
    print(f"int to bigint: {time.monotonic() - began:.1f} s", flush=True)
    execute(node, "alter table pgbench_accounts alter bid type numeric")
    total = sum(range(1, SCALE + 1)) * 100_000
    equal(execute(node, "select count(*), sum(bid) from pgbench_accounts"), (ACCOUNTS, total))


@contextlib.contextmanager
def under_pgbench(node: Node) -> Iterator[None]:
    """Fails if one of pgbench's transactions does."""
    command = [str(BINARIES / "pgbench"), "-n", "-c", "4", "-R", "50", "-T", "10", address(node)]
    ended = threading.Event()

    def work() -> None:
        while not ended.is_set():
            report = shell(shlex.join(command))
            assert "number of failed transactions: 0 " in report, report

    with ThreadPoolExecutor() as pool:
        working = pool.submit(work)
        try:
            time.sleep(2)
            yield
        finally:
            ended.set()
        working.result()


def an_index_is_built_beside_pgbench_at_the_same_node_and_at_another(cluster: Cluster) -> None:
    for builder in cluster.nodes[:2]:
        with under_pgbench(cluster.nodes[0]):
            execute(builder, "create index concurrently by_balance on pgbench_accounts (abalance)")
        changed = "select count(*), sum(aid) from pgbench_accounts where {} > 1"
        plan = shell(f"psql '{address(builder)}' -c 'explain {changed.format('abalance')}'")
        assert "by_balance" in plan, plan
        equal(execute(builder, changed.format("abalance")),
              execute(builder, changed.format("abalance + 0")))
        execute(builder, "drop index concurrently by_balance")


SHOP = f"""
create table customers (id int primary key, email text not null unique);
insert into customers select n, md5(n::text) || '@example.com' from generate_series(1, 100000) n;
create table orders (id bigint primary key, customer int not null references customers,
                     cents int check (cents >= 0), placed timestamptz, note text);
insert into orders select n, n % 100000 + 1, n % 9973, '2024-01-01Z'::timestamptz + n * interval '1 s',
    repeat(md5(n::text), 6) from generate_series(1, {ORDERS}) n;
create index on orders (customer);
"""


def checksums(database: str, tables: list[str]) -> list[str]:
    return [shell(f"psql '{database}' -c 'copy (select * from {table} order by 1) to stdout' | md5sum")
            for table in tables]


def a_dump_of_postgresql_loads_and_dumps_back(cluster: Cluster) -> None:
    with stock_server() as directory:
        old, back = (f"host={directory} user=postgres dbname={name}" for name in ("postgres", "back"))
        with psycopg.connect(old, autocommit=True) as connection:
            connection.execute(SHOP.encode())
            connection.execute("create database back")
        shell(f"pg_dump '{old}' | psql -q -v ON_ERROR_STOP=1 '{address(cluster.nodes[1])}'")
        dump = cluster.directory / "dump"
        shell(f"pg_dump -Fd -j2 -Z1 -f {dump} '{address(cluster.nodes[2])}'")
        shell(f"pg_restore --exit-on-error -j2 -d '{back}' {dump}")
        equal(checksums(back, ["customers", "orders"]), checksums(old, ["customers", "orders"]))


def a_full_text_index_covers_all_texts(cluster: Cluster) -> None:
    node = cluster.nodes[1]
    execute(node, "create table texts (id int primary key, body text)")
    execute(node, "insert into texts select n, (select string_agg('w' || (n * 31 + word * word) "
                  "% 50000, ' ') from generate_series(1, 120) word) "
                  f"from generate_series(1, {TEXTS}) n")
    execute(node, "create index on texts using gin (to_tsvector('simple', body))")
    search = "to_tsvector('simple', body) @@ to_tsquery('simple', 'w32 & w35')"
    plain = "' ' || body || ' ' like '% w32 %' and ' ' || body || ' ' like '% w35 %'"
    found, expected = (execute(node, f"select count(*), sum(id) from texts where {condition}")
                       for condition in (search, plain))
    assert found == expected and found[0] > 0, f"{found} instead of {expected}"


def a_slow_dump_under_pgbench_is_consistent(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    shell(f"pgbench -q -i -s 1 '{address(node)}'")
    with stock_server() as directory, under_pgbench(node):
        stock = f"host={directory} user=postgres"
        # The first table fills the pipe, so the others are read after the pause.
        shell(f"pg_dump '{address(cluster.nodes[1])}' | (sleep {DUMP_SECONDS}; cat) "
              f"| psql -q -v ON_ERROR_STOP=1 '{stock}'")
        columns = {"accounts": "abalance", "tellers": "tbalance", "branches": "bbalance",
                   "history": "delta"}
        with psycopg.connect(stock) as connection:
            sums = {connection.execute(f"select sum({column}) from pgbench_{table}".encode())
                    .fetchone() for table, column in columns.items()}
        assert len(sums) == 1 and sums != {(None,)}, sums


STEPS: dict[str, list[Check]] = {
    "statements": [pgbench_loads_its_tables, a_sort_and_a_join_without_an_index_spill,
                   columns_change_their_types],
    "kills": [pgbench_loads_its_tables, an_update_whose_node_is_killed_while_staging_changes_no_row,
              an_update_outlives_leaders_that_are_killed_while_staging_and_folding],
    "index": [pgbench_loads_its_tables,
              an_index_is_built_beside_pgbench_at_the_same_node_and_at_another],
    "dump": [a_dump_of_postgresql_loads_and_dumps_back],
    "texts": [a_full_text_index_covers_all_texts],
    "slow-dump": [a_slow_dump_under_pgbench_is_consistent],
}


def main() -> None:
    step, binary, directory, port = sys.argv[1:]
    with Cluster(binary, directory, int(port), 3, "--clients-mib", "512") as cluster:
        execute(cluster.nodes[0], "create table bystander (n int); insert into bystander values (0)")
        results = [holds(title(check), partial(measured, cluster, check)) for check in STEPS[step]]
    sys.exit(not all(results))


main()
