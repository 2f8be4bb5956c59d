"""Generated schedules give the same waits, responses and final rows as on PostgreSQL 15.

Usage: checks.py BINARY DIRECTORY FIRST_PORT FIRST_SEED COUNT [STRIDE]
       checks.py BINARY DIRECTORY FIRST_PORT SCRIPT…

PYTHONPATH must name xtask/clients/shared. A schedule that differs is shrunk, printed, and saved in
DIRECTORY as a script for the second form. `SHRINK=0` turns shrinking off. With `PLANTED_BUG`,
which an unoptimised server obeys, the program passes at the first schedule that differs. With
`SPLIT=1`, Quorate's tables are split over three groups.
"""

import os
import pathlib
import sys
import textwrap
from collections import Counter
from collections.abc import Iterator

from comparison import DEADLOCK, compare, shrink
from generator import NODES, Schedule, generate
from nodes import Cluster
from report import holds
from server import Server

sys.path.append(str(pathlib.Path(__file__).parent.parent / "postgres"))
from stock_server import stock_server

SHRINK_ATTEMPTS = int(os.environ.get("SHRINK", "100"))
PLANTED_BUG = os.environ.get("PLANTED_BUG")
# With an immediate check, the session that closes a cycle is the victim, as in Quorate.
POSTGRES_OPTIONS = "-c deadlock_timeout=1ms -c jit=off -c log_min_messages=fatal"


def schedules(arguments: list[str]) -> Iterator[tuple[str, Schedule]]:
    if arguments[0].isdigit():
        first, count, stride = map(int, [*arguments, "1"][:3])
        for seed in range(first, first + count * stride, stride):
            yield f"seed-{seed}", generate(seed)
    else:
        for path in map(pathlib.Path, arguments):
            yield path.stem, Schedule.parse(path.read_text())


def check_all(
    postgres: Server, quorate: Server, directory: pathlib.Path, arguments: list[str]
) -> None:
    counts: Counter[str] = Counter()
    shrunk = set()
    for name, schedule in schedules(arguments):
        try:
            result = compare(postgres, quorate, schedule)
            counts["schedules"] += 1
            for event in result.events:
                deadlocks = list(event.responses.values()).count(DEADLOCK)
                counts.update(steps=1, waits=int(event.step in event.waits), deadlocks=deadlocks)
            if result.known:
                counts[f"known: {result.known}"] += 1
            if not (kind := result.failure()):
                continue
            # One fault can fail hundreds of seeds.
            if kind not in shrunk:
                result = shrink(postgres, quorate, result, SHRINK_ATTEMPTS)
        except Exception as error:
            raise RuntimeError(f"{name} did not finish: {error}") from error
        counts["failures"] += 1
        (directory / f"{name}.txt").write_text(f"{result.schedule}\n")
        print(f"FAIL {name}: {result.difference}", flush=True)
        if kind not in shrunk:
            print(textwrap.indent(str(result.schedule), "    "), flush=True)
        shrunk.add(kind)
    for what, count in counts.items():
        print(f"{count:8} {what}")
    assert not counts["failures"], f"{counts['failures']} of {counts['schedules']} schedules differ"


def find_planted_bug(postgres: Server, quorate: Server, arguments: list[str]) -> None:
    for name, schedule in schedules(arguments):
        result = compare(postgres, quorate, schedule)
        if result.failure():
            print(f"{name} finds it: {result.difference}")
            return
    raise AssertionError("no schedule differs")


def main() -> None:
    binary, folder, first_port, *arguments = sys.argv[1:]
    directory = pathlib.Path(folder)
    directory.mkdir(parents=True, exist_ok=True)
    with (
        stock_server(POSTGRES_OPTIONS) as socket,
        Cluster(binary, directory, int(first_port), NODES) as cluster,
    ):
        addresses = [
            "host={} port={}".format(*node.at["postgres"].split(":")) for node in cluster.nodes
        ]
        postgres, quorate = Server([f"host={socket}"]), Server(addresses, "SPLIT" in os.environ)
        if PLANTED_BUG:
            find_planted_bug(postgres, quorate, arguments)
        else:
            check_all(postgres, quorate, directory, arguments)


if __name__ == "__main__":
    claim = f"schedules find {PLANTED_BUG}" if PLANTED_BUG else "schedules run as on PostgreSQL"
    sys.exit(not holds(claim, main))
