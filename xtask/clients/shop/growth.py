"""Under the shop's load, three nodes become six and three again. One non-voting copy is paused, and
another's disk is filled. Nothing acknowledged may be lost, and no read may be stale.

Usage: growth.py BINARY DIRECTORY FIRST_PORT. Needs root. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import collections
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable

import cluster as clients
from nodes import PORTS, Cluster, Node, until
from report import equal, holds, title

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
SHOP = pathlib.Path(__file__).resolve().parents[3] / "examples/shop"
TIMEOUT = 180
DISK_MIB = 1024
PROBE_SECONDS = 0.1
COPIED = ("tables", "structures", "workflows")

cluster = Cluster(BINARY, DIRECTORY, FIRST_PORT, 3, "--reserve-mib=16", disk_mib=DISK_MIB)
cluster.faces = PORTS
OLD, NEW = list(cluster.nodes), [Node(cluster, number) for number in (4, 5, 6)]


def addresses(nodes: Iterable[Node]) -> dict[str, list[str]]:
    return {face: [node.at[face] for node in nodes] for face in clients.PROTOCOLS}


class Probe:
    """A number that only grows. Each node must return at least what was acknowledged before a read."""

    def __init__(self, write: Callable[[clients.Cluster, int], object],
                 read: Callable[[clients.Cluster], int]) -> None:
        self.write, self.read, self.acknowledged = write, read, 0
        self.reads: collections.Counter[str] = collections.Counter()
        self.failures: list[str] = []

    def start(self) -> None:
        for node in [None, *OLD, *NEW]:
            threading.Thread(target=self.run, args=[node], daemon=True).start()

    def run(self, reader: Node | None) -> None:
        nodes = clients.Cluster(addresses([reader] if reader else OLD + NEW), BINARY, cluster.directory)
        while not stop.wait(PROBE_SECONDS):
            before = self.acknowledged
            try:
                if not reader:
                    self.write(nodes, before + 1)
                    self.acknowledged = before + 1
                elif before > 0:
                    found = self.read(nodes)
                    assert found >= before, f"{reader.name} has read {found} after {before}"
                    self.reads[reader.name] += 1
            except clients.TRANSIENT:
                pass
            except Exception as error:  # noqa: BLE001 (any other failure is the check's result)
                self.failures.append(repr(error))

    def advance(self, readers: Iterable[Node], when: str) -> None:
        written, before = self.acknowledged + 20, self.reads.copy()
        until(lambda: self.acknowledged >= written, TIMEOUT, f"nothing is written {when}")
        until(lambda: all(self.reads[node.name] >= before[node.name] + 20 for node in readers),
              TIMEOUT, f"a node answers no read {when}")
        equal(self.failures, [])


def raise_score(nodes: clients.Cluster, number: int) -> None:
    with nodes.redis() as redis:
        redis.zadd("probe", {"number": number}, gt=True)


def read_score(nodes: clients.Cluster) -> int:
    with nodes.redis() as redis:
        return int(redis.zscore("probe", "number") or 0)


stop = threading.Event()
rows = Probe(lambda nodes, n: nodes.rows("update probe set n = greatest(n, %s) returning n", n),
             lambda nodes: nodes.rows("select n from probe")[0]["n"])
keys = Probe(raise_score, read_score)


def shop(program: str, **streams: int) -> subprocess.Popen[bytes]:
    # Temporal's clients connect at once, so they know only the first nodes.
    known = addresses(OLD + NEW) | {face: addresses(OLD)[face] for face in ("temporal", "kafka")}
    names = {f"CHAOS_{face.upper()}": ",".join(all_of) for face, all_of in known.items()}
    names |= {"CHAOS_DIR": DIRECTORY, "CHAOS_SEED": "1", "CHAOS_QUORATE": BINARY}
    return subprocess.Popen([sys.executable, "-B", SHOP / program], env=os.environ | names, **streams)


def successes() -> collections.Counter[str]:
    lines = (cluster.directory / "load.out").read_text().split("\n")[:-1]
    return collections.Counter(it["service"] for it in map(json.loads, lines) if it.get("ok"))


def all_goes_on(readers: list[Node], when: str) -> None:
    before = successes()

    def go_on() -> bool:
        assert load.poll() is None, f"the shop has ended {when}"
        done = successes() - before
        return all(done[service] >= 10 for service in ("orders", "sagas", "totals", "baskets"))

    rows.advance(readers, when)
    keys.advance(readers, when)
    until(go_on, TIMEOUT, f"the shop stands still {when}")


def command(*words: str) -> str:
    return cluster.run(*words, "--endpoints", cluster.all("etcd"))


def copies(holds_what: str) -> list[Node]:
    names = next(it["copies"] for it in json.loads(command("shards", "--json")) if it["holds"] == holds_what)
    return [node for node in OLD + NEW if node.name in names]


def wait_for_copies(count: int) -> None:
    def are_there() -> bool:
        groups = json.loads(command("shards", "--json"))
        first = [next(it for it in groups if it["holds"] == what) for what in COPIED]
        return all((len(it["voters"]), len(it["copies"])) == (3, count) for it in first)

    until(are_there, TIMEOUT, f"the unsharded groups have not {count} copies")


def the_shop_runs_on_three_nodes() -> None:
    all_goes_on(OLD, "at first")


def each_new_node_gets_a_copy() -> None:
    for count, node in enumerate(NEW, 1):
        node.launch("join", "--from", OLD[0].at["etcd"])
        until(node.votes, TIMEOUT, f"{node.name} has not joined")
        wait_for_copies(count)
    all_goes_on(OLD + NEW, "on six nodes")


def nothing_waits_for_a_paused_copy() -> None:
    paused = copies("tables")[0]
    paused.pause()
    try:
        all_goes_on([node for node in OLD + NEW if node is not paused], "beside a paused copy")
    finally:
        paused.go_on()
    all_goes_on(OLD + NEW, "after the pause")
    wait_for_copies(3)


def a_full_disk_loses_its_copies_and_gets_them_back() -> None:
    full = copies("tables")[-1]
    filler = pathlib.Path(f"/proc/{full.process.pid}/root{full.data.resolve()}/filler")
    with contextlib.suppress(OSError), open(filler, "wb", buffering=0) as file:
        while True:
            file.write(bytes(1 << 20))
    equal(os.statvfs(filler).f_bavail * os.statvfs(filler).f_frsize >> 20, 0)
    until(lambda: all(full not in copies(what) for what in COPIED), TIMEOUT, "it keeps a copy")
    # Groups in which it votes refuse writes meanwhile.
    rows.advance(OLD + NEW, "beside a full disk")
    filler.unlink()
    wait_for_copies(3)
    all_goes_on(OLD + NEW, "with space again")


def the_cluster_shrinks_to_three_nodes() -> None:
    for node in NEW:
        command("drain", node.name)
        command("member", "remove", node.name)
        node.process.wait(TIMEOUT)
    wait_for_copies(0)
    all_goes_on(OLD, "on three nodes again")


def nothing_is_lost_and_no_read_was_stale() -> None:
    stop.set()
    assert load.stdin
    load.stdin.close()
    equal(load.wait(2 * TIMEOUT), 0)
    equal(shop("audit.py", stdout=sys.stderr.fileno()).wait(TIMEOUT), 0)
    equal(rows.failures + keys.failures, [])
    print(f"{(rows.reads + keys.reads).total()} reads of {rows.acknowledged + keys.acknowledged} writes")


# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
with cluster, open(cluster.directory / "load.out", "wb") as out:
    with clients.open_sql(*OLD[0].at["postgres"].split(":")) as sql:
        sql.execute("create table probe (n bigint); insert into probe values (0)")
    load = shop("load.py", stdin=subprocess.PIPE, stdout=out.fileno())
    try:
        rows.start()
        keys.start()
        # Each check goes on from the state that the last one has left.
        passed = all(holds(title(check), check) for check in (
            the_shop_runs_on_three_nodes, each_new_node_gets_a_copy, nothing_waits_for_a_paused_copy,
            a_full_disk_loses_its_copies_and_gets_them_back, the_cluster_shrinks_to_three_nodes,
            nothing_is_lost_and_no_read_was_stale))
    finally:
        load.kill()
        for joined in NEW:
            if joined.process:
                joined.kill()
sys.exit(not passed)
