"""What a transaction costs if its rows are in two groups, and while rows move.

Usage: bench_groups.py BINARY DIRECTORY FIRST_PORT, with xtask/clients/shared in PYTHONPATH.
Starts three nodes, and is a client of the first. Needs psql and pgbench.
"""

import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from nodes import Cluster

cluster = Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3, "--spread-tables=false")
URL = f"postgres://postgres@{cluster.nodes[0].at['postgres']}/postgres"
ROWS = 500_000
HALF = ROWS // 2
SECONDS = 10
# The load must outlast the move.
MOVE_SECONDS_MAX = 60


def execute(statement: str) -> str:
    return subprocess.check_output(["psql", "-XAtq", "-c", statement, URL], text=True).strip()


def updates(*ranges: tuple[int, int]) -> str:
    """A script for pgbench: one transaction that updates a random row in each range."""
    update = "\\set id random({}, {})\nupdate spread set n = n + 1 where id = :id;\n"
    return "begin;\n" + "".join(update.format(*ids) for ids in ranges) + "commit;\n"


def measure(title: str, script: str, clients: int, meanwhile: str | None = None) -> None:
    """Prints latencies. With `meanwhile`, only transactions that overlap that statement count."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "script").write_text(script)
        seconds = MOVE_SECONDS_MAX if meanwhile else SECONDS
        options = f"-n -l -M prepared -f script --max-tries 0 -c {clients} -T {seconds}".split()
        began = time.time()
        with subprocess.Popen(["pgbench", *options, URL], cwd=directory, stdout=subprocess.DEVNULL) as load:
            if meanwhile:
                execute(meanwhile)
                if load.poll() is not None:
                    sys.exit("pgbench ended before the move")
            else:
                load.wait()
            ended = time.time()
        if load.returncode:
            sys.exit("pgbench failed")
        (log,) = Path(directory).glob("pgbench_log.*")
        took = latencies(log, ended)
    cuts = statistics.quantiles(took, n=100)
    print(f"{title}, {ended - began:.0f} s: p50 {cuts[49]:.1f}, p99 {cuts[98]:.1f}, longest {max(took):.0f} ms")


def latencies(log: Path, begun_before: float) -> list[float]:
    """Milliseconds of the transactions in a log of pgbench."""
    found = []
    for line in log.read_text().splitlines():
        _, _, took, _, end_seconds, end_micros, *_ = line.split()
        # A transaction that is still being repeated when the load ends has no time.
        if took.isdigit() and int(end_seconds) + (int(end_micros) - int(took)) / 1e6 < begun_before:
            found.append(int(took) / 1000)
    return found


def main() -> None:
    execute("create table spread (id int primary key, n int not null)")
    for first in range(0, ROWS, 50_000):
        execute(f"insert into spread select id, 0 from generate_series({first}, {first + 49_999}) id")
    any_row = updates((0, ROWS - 1))
    measure("one row, 8 clients", any_row, 8)
    measure("the same while half of the rows move", any_row, 8, f"alter table spread split at values ({HALF})")
    if execute("select count(distinct groupid) from quorate_shards where tablename = 'spread'") != "2":
        sys.exit("the rows are not in two groups")
    first_quarter = (0, HALF // 2)
    for clients in (1, 8):
        measure(f"two rows in one group, {clients} at once", updates(first_quarter, (HALF // 2 + 1, HALF - 1)), clients)
        measure(f"two rows in two groups, {clients} at once", updates(first_quarter, (HALF, ROWS - 1)), clients)


if __name__ == "__main__":
    with cluster:
        main()
