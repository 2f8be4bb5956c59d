"""Three nodes with default settings, each in a control group of 512 MiB, serve all protocols.

Usage: small_nodes.py QUORATE DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.

The clients write more than fits into the memory, so all caches fill. One member misses it, and
catches up afterwards.
"""

import contextlib
import functools
import multiprocessing
import pathlib
import re
import sys
from collections.abc import Iterator

import psycopg
from all_protocols import CLIENTS, VALUE_BYTES
from nodes import NEW_FACES, PORTS, Cluster, Node, memory_group, until
from report import equal, holds

LIMIT_BYTES = 512 << 20
# For each protocol.
VALUES = (192 << 20) // VALUE_BYTES


def start(node: Node, group: pathlib.Path) -> None:
    node.cluster.group = group
    node.start()


@contextlib.contextmanager
def small_cluster() -> Iterator[dict[Node, pathlib.Path]]:
    """The nodes with their control groups."""
    cluster = Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3)
    cluster.faces = (*PORTS, *NEW_FACES)
    with contextlib.ExitStack() as stack:
        groups = {node: stack.enter_context(memory_group(node.name, LIMIT_BYTES))
                  for node in cluster.nodes}
        stack.push(cluster)
        for node, group in groups.items():
            start(node, group)
        for node in cluster.nodes:
            until(node.has_caught_up, 60, f"{node.name} is not ready")
        yield groups


def all_protocols_are_served(running: list[Node]) -> None:
    """The clients are processes, since they wait for ever for a node that the kernel has killed."""
    def are_done() -> bool:
        for node in running:
            node.check_runs()
        return not any(client.is_alive() for client in clients)

    fork = multiprocessing.get_context("fork")
    clients = [fork.Process(target=client, args=(running[0], VALUES), daemon=True)
               for client in CLIENTS]
    for client in clients:
        client.start()
    until(are_done, 400, "a client is not done")
    equal([client.exitcode for client in clients], [0] * len(CLIENTS))


def too_much_is_refused(node: Node) -> None:
    with psycopg.connect(f"postgresql://postgres@{node.at['postgres']}/postgres",
                         autocommit=True) as session:
        try:
            session.execute("select length(string_agg(content, '')) from files")
        except psycopg.errors.OutOfMemory as refusal:
            assert "64 MiB that one client may take" in str(refusal), refusal
        else:
            raise AssertionError("the query took more than its share")
        equal(session.execute("select count(*) from files").fetchone(), (VALUES,))


def catches_up(node: Node, group: pathlib.Path) -> None:
    start(node, group)
    until(node.has_caught_up, 300, f"{node.name} is behind")


def has_room_left(node: Node) -> None:
    node.check_runs()
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    peak = int(re.findall(r"VmHWM:\s*(\d+) kB", status)[0]) << 10
    print(f"{node.name} took at most {peak >> 20} MiB")
    # The kernel's buffers for sockets and files count too.
    assert peak < LIMIT_BYTES * 7 // 8, f"it took {peak >> 20} MiB"


def main() -> None:
    with small_cluster() as groups:
        first, second, last = groups
        last.kill()
        checks = [
            ("all protocols are served at once", lambda: all_protocols_are_served([first, second])),
            ("a query that needs too much is refused", lambda: too_much_is_refused(first)),
            ("a member that missed all of it catches up", lambda: catches_up(last, groups[last])),
            *((f"{node.name} has room left", functools.partial(has_room_left, node))
              for node in groups),
        ]
        sys.exit(not all(holds(name, check) for name, check in checks))


if __name__ == "__main__":
    main()
