"""What threads cost and save: appliers with one Raft group and with four, SET with 1 and 16 front ends.

Usage: bench_threads.py BINARY DIRECTORY FIRST_PORT [SHARE], with xtask/clients/shared in PYTHONPATH.
Starts a cluster for each case. SHARE scales the number of requests. Needs psql, pgbench and redis-benchmark.
With enough cores, the busiest thread limits throughput, so its CPU time shows a gain that two cores hide.
"""

import contextlib
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from nodes import Cluster, Node

SHARE = float(sys.argv[4]) if len(sys.argv) > 4 else 1.0
ROWS, SQL_CLIENTS = 4000, 16


def run(*command: str, stdin: str = "") -> str:
    return subprocess.check_output(command, input=stdin, text=True).strip()


@contextlib.contextmanager
def started(count: int, *options: str) -> Iterator[list[Node]]:
    with (tempfile.TemporaryDirectory(dir=sys.argv[2]) as directory,
          Cluster(sys.argv[1], directory, int(sys.argv[3]), count, *options) as cluster):
        yield cluster.nodes


def thread_times(nodes: list[Node]) -> Counter[tuple[str, str]]:
    """Nanoseconds of CPU time, by the name and id of the thread."""
    times: Counter[tuple[str, str]] = Counter()
    for task in (task for node in nodes for task in Path(f"/proc/{node.process.pid}/task").iterdir()):
        # A thread may end meanwhile.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            times[(task / "comm").read_text().strip(), task.name] = int((task / "schedstat").read_text().split()[0])
    return times


@contextlib.contextmanager
def measured(title: str, nodes: list[Node], requests: int) -> Iterator[None]:
    before = thread_times(nodes)
    yield
    times = thread_times(nodes) - before
    print(f"{title}: {times.total() / requests / 1000:.1f} µs of CPU time for each request")
    for kind in ("applier", "front-end", "log"):
        own = [time for (name, _), time in times.most_common() if name == kind]
        shown = [f"{time / requests / 1000:.1f}" for time in own if time >= own[0] / 20]
        print(f"  {kind} threads, busiest first: {' '.join(shown)}", flush=True)


def updates(groups: int, appliers: int) -> None:
    # A cluster has at most one group of tables for each node.
    with started(4, "--spread-tables=false", "--appliers", str(appliers)) as nodes:
        url = f"postgres://postgres@{nodes[0].at['postgres']}/postgres"
        psql = ("psql", "-XAtq", url, "-c")
        run(*psql, "create table spread (id int primary key, n int not null)")
        run(*psql, f"insert into spread select id, 0 from generate_series(1, {ROWS}) id")
        for part in range(1, groups):
            run(*psql, f"alter table spread split at values ({part * ROWS // groups})")
        found = run(*psql, "select count(distinct groupid) from quorate_shards where tablename = 'spread'")
        if int(found) != groups:
            sys.exit(f"the rows are in {found} groups, not in {groups}")
        each = max(int(2000 * SHARE), 1)
        script = f"\\set id random(1, {ROWS})\nupdate spread set n = n + 1 where id = :id;\n"
        with measured(f"UPDATE, groups: {groups}, appliers: {appliers}", nodes, each * SQL_CLIENTS):
            run(*f"pgbench -n -M prepared -f - --max-tries 100 -c {SQL_CLIENTS} -t {each} {url}".split(), stdin=script)
        if int(run(*psql, "select sum(n) from spread")) != each * SQL_CLIENTS:
            sys.exit("updates are missing")


def sets(front_ends: int) -> None:
    with started(1, "--front-ends", str(front_ends)) as nodes:
        host, port = nodes[0].at["redis"].split(":")
        load = f"redis-benchmark -h {host} -p {port} -c 50 -r 100000 -t set --csv -n".split()
        # The first writes create the group.
        run(*load, "500")
        requests = max(int(200_000 * SHARE), 1)
        with measured(f"SET, front ends: {front_ends}", nodes, requests):
            run(*load, str(requests))


if __name__ == "__main__":
    sets(1)
    sets(16)
    updates(groups=1, appliers=4)
    updates(groups=4, appliers=1)
    updates(groups=4, appliers=4)
