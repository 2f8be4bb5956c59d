"""Generated functions and triggers read, lock and wait as on PostgreSQL 15.

Usage: function_checks.py BINARY DIRECTORY FIRST_PORT FIRST_SEED COUNT [STRIDE]
       function_checks.py BINARY DIRECTORY FIRST_PORT SCRIPT…

PYTHONPATH must name xtask/clients/shared. `NODES` is the size of the cluster, 3 by default. The
word `postgres` as BINARY compares PostgreSQL with a second PostgreSQL, which tests this program.

A schedule that differs is saved in DIRECTORY as a script for the second form. The first of each
kind is shrunk and printed; `SHRINK=0` turns shrinking off. Scripts run on function_schema.sql.
With `PLANTED_BUG`, which an unoptimised server obeys, the program passes at the first difference.
"""

import contextlib
import os
import pathlib
import sys
import textwrap
from collections import Counter
from collections.abc import Iterator

from checks import PLANTED_BUG, POSTGRES_OPTIONS, SHRINK_ATTEMPTS, stock_server
from comparison import DEADLOCK
from function_comparison import can_overlap, compare, shrink
from function_generator import FunctionSchedule, generate
from function_run import FunctionServer
from nodes import Cluster
from report import holds

NODES = int(os.environ.get("NODES", "3"))


def main() -> None:
    binary, folder, first_port, *arguments = sys.argv[1:]
    directory = pathlib.Path(folder)
    directory.mkdir(parents=True, exist_ok=True)
    with (
        stock_server(POSTGRES_OPTIONS) as socket,
        tested_addresses(binary, directory, int(first_port)) as addresses,
    ):
        postgres, tested = FunctionServer([f"host={socket}"]), FunctionServer(addresses)
        if PLANTED_BUG:
            find_planted_bug(postgres, tested, arguments)
        else:
            check_all(postgres, tested, directory, arguments)


@contextlib.contextmanager
def tested_addresses(binary: str, directory: pathlib.Path, first_port: int) -> Iterator[list[str]]:
    if binary == "postgres":
        with stock_server(POSTGRES_OPTIONS) as socket:
            yield [f"host={socket}"]
    else:
        with Cluster(binary, directory, first_port, NODES) as cluster:
            places = (node.at["postgres"].split(":") for node in cluster.nodes)
            yield [f"host={host} port={port}" for host, port in places]


def schedules(arguments: list[str]) -> Iterator[tuple[str, FunctionSchedule]]:
    if arguments[0].isdigit():
        first, count, stride = map(int, [*arguments, "1"][:3])
        for seed in range(first, first + count * stride, stride):
            yield f"seed-{seed}", generate(seed)
    else:
        for path in map(pathlib.Path, arguments):
            yield path.stem, FunctionSchedule.parse(path.read_text())


def check_all(
    postgres: FunctionServer, tested: FunctionServer, directory: pathlib.Path, arguments: list[str]
) -> None:
    counts: Counter[str] = Counter()
    failures: Counter[str] = Counter()
    for name, schedule in schedules(arguments):
        try:
            result = compare(postgres, tested, schedule)
            events = result.events
            counts.update(schedules=1, steps=len(events))
            counts["waits"] += sum(event.step in event.waits for event in events)
            counts["deadlocks"] += sum(DEADLOCK in event.responses.values() for event in events)
            counts["commits during a computation"] += sum(map(can_overlap, events, events[1:]))
            counts["equal once the innermost statement restarts"] += result.has_restarted
            if not result.difference:
                continue
            if result.difference.known:
                counts[f"known: {result.difference.known}"] += 1
                continue
            # One fault can fail hundreds of seeds.
            is_first = result.difference.kind not in failures
            if is_first:
                result = shrink(postgres, tested, result, SHRINK_ATTEMPTS)
        except Exception as error:
            print(textwrap.indent(str(schedule), "    "), flush=True)
            raise RuntimeError(f"{name} did not finish: {error}") from error
        assert result.difference
        failures[result.difference.kind] += 1
        (directory / f"{name}.txt").write_text(f"{result.schedule}\n")
        print(f"FAIL {name}: {result.difference.text}", flush=True)
        if is_first:
            print(textwrap.indent(str(result.schedule), "    "), flush=True)
    for what, count in counts.items():
        print(f"{count:8} {what}")
    for kind, count in failures.items():
        print(f"{count:8} differ: {kind}")
    assert not failures, f"{failures.total()} of {counts['schedules']} schedules differ"


def find_planted_bug(
    postgres: FunctionServer, tested: FunctionServer, arguments: list[str]
) -> None:
    for name, schedule in schedules(arguments):
        try:
            difference = compare(postgres, tested, schedule).difference
        except TimeoutError as error:
            # A statement that restarts for a lock may never end.
            print(f"{name} finds it: {error}")
            return
        if difference and not difference.known:
            print(f"{name} finds it: {difference.text}")
            return
    raise AssertionError("no schedule differs")


if __name__ == "__main__":
    claim = f"find {PLANTED_BUG}" if PLANTED_BUG else "run as on PostgreSQL"
    sys.exit(not holds(f"schedules with functions {claim}", main))
