"""Nodes with the port of Redis Cluster, and clients that never repeat a command."""

import contextlib
import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import redis
from nodes import HOST, Cluster, Node, until
from redis.backoff import NoBackoff
from redis.cluster import RedisCluster
from redis.crc import key_slot
from redis.retry import Retry

FACE = "redis-cluster"
RANGE_SLOTS = 64
# go-redis follows no more.
REDIRECTS_MAX = 3
# Sizes are divided by this, for a first try with a slow binary.
SCALE = int(os.environ.get("SLOTS_SCALE", "1"))


def plain(address: str) -> Any:
    """A connection that follows no redirect and repeats nothing."""
    host, port = address.rsplit(":", 1)
    client = redis.Redis(host, int(port), protocol=2, decode_responses=True, socket_timeout=30,
                         retry=Retry(NoBackoff(), 0))
    client.response_callbacks.clear()
    return client


class SlotCluster(Cluster):
    """Each node takes ten ports."""

    def __init__(self, binary: str, directory: str, first_port: int, count: int):
        os.makedirs(directory, exist_ok=True)
        super().__init__(binary, directory, first_port, 0, "--reserve-mib", "0")
        self.faces = ("etcd", "peer", "admin", FACE)
        for _ in range(count):
            self.add_node()

    def add_node(self) -> Node:
        node = Node(self, len(self.nodes) + 1)
        node.at[FACE] = f"{HOST}:{self.first_port + 10 * (len(self.nodes) + 1) + 9}"
        self.nodes.append(node)
        return node

    def join(self) -> Node:
        node = self.add_node()
        node.launch("join", "--from", self.nodes[0].at["etcd"])
        until(node.votes, 120, f"{node.name} does not vote")
        return node

    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.process and node.process.poll() is None]

    def admin(self, *arguments: str) -> str:
        endpoints = ",".join(node.at["etcd"] for node in self.running())
        return self.run(*arguments, "--endpoints", endpoints)

    def client(self, **options: Any) -> Any:
        """Returns once each share has a leader."""
        client = RedisCluster.from_url(f"redis://{self.running()[0].at[FACE]}", **options)
        client.exists("any")
        self.settle()
        client.nodes_manager.initialize()
        return client

    def report(self) -> Any:
        return json.loads(self.admin("slots", "--json"))

    def shares(self) -> list[Any]:
        """The groups with slots."""
        return [group for group in self.report()["groups"] if group["ranges"]]

    def settle(self, is_so: Callable[[list[Any]], bool] = bool, seconds: int = 300) -> None:
        """Waits until nothing moves, all groups answer, and those with slots are as wanted."""
        def is_settled() -> bool:
            with contextlib.suppress(subprocess.CalledProcessError):
                report = self.report()
                groups = report["groups"]
                answer = all(it["leader"] and it["keys"] is not None for it in groups)
                rest = not report["repaired"] and not any(it["moving"] for it in groups)
                return answer and rest and is_so([it for it in groups if it["ranges"]])
            return False
        until(is_settled, seconds, "the slots are not at rest")

    def placed(self) -> dict[int, set[str]]:
        """The voters of each group of slots, once each member votes in three of them."""
        voters: dict[int, set[str]] = {}

        def is_level() -> bool:
            groups = self.groups(self.nodes[0], "slots").items()
            voters.update({int(number): set(names) for number, (_, names) in groups})
            votes = [sum(node.name in names for names in voters.values()) for node in self.nodes]
            return set(votes) == {3} and all(len(names) == 3 for names in voters.values())
        until(is_level, 120, "the groups are not placed")
        self.settle()
        return voters

    def owner(self, key: str) -> Any:
        slot = key_slot(key.encode())
        for group in self.shares():
            runs = (run.split("-") for run in group["slots"].split(","))
            if any(int(first) <= slot <= int(last) for first, last in runs):
                return group
        raise AssertionError(f"no group has slot {slot}")

    def move(self, key: str) -> None:
        """Moves the range of a key to the next group."""
        groups = [group["group"] for group in self.report()["groups"]]
        target = groups[(groups.index(self.owner(key)["group"]) + 1) % len(groups)]
        first = key_slot(key.encode()) // RANGE_SLOTS * RANGE_SLOTS
        self.admin("slots", "move", f"{first}-{first + RANGE_SLOTS - 1}", "--to-group", str(target))

    def remove(self, name: str) -> None:
        """The cluster refuses while its groups are changing."""
        def is_removed() -> bool:
            with contextlib.suppress(subprocess.CalledProcessError):
                self.admin("member", "remove", name)
            with contextlib.suppress(subprocess.CalledProcessError):
                return name not in self.admin("member", "list").split()
            return False
        until(is_removed, 120, f"{name} cannot be removed")

    def named(self, name: str) -> Node:
        return next(node for node in self.nodes if node.name == name)

    def restart(self, node: Node) -> None:
        """Kills it, and starts it again once the others have had to elect."""
        node.kill()
        time.sleep(2)
        node.launch("start")
        until(node.is_ready, 120, f"{node.name} is not ready")

    @contextlib.contextmanager
    def moving(self, *keys: str) -> Iterator[list[str]]:
        """Keeps moving the ranges of these keys. Yields a list with an entry for each move."""
        moved: list[str] = []
        turns = itertools.cycle(keys)

        def step() -> None:
            with contextlib.suppress(subprocess.CalledProcessError):
                self.move(key := next(turns))
                moved.append(key)
        with repeating(step):
            yield moved


@contextlib.contextmanager
def repeating(*steps: Callable[[], None]) -> Iterator[None]:
    """Repeats each step on a thread of its own. What one raises is raised at the end."""
    stop, failures = threading.Event(), list[Exception]()

    def repeat(step: Callable[[], None]) -> None:
        try:
            while not stop.is_set():
                step()
        except Exception as error:  # noqa: BLE001 (it is raised below)
            failures.append(error)
    threads = [threading.Thread(target=repeat, args=(step,), daemon=True) for step in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


class Counter:
    """Raises counters in turn, and repeats no increment. It is the only one that uses its keys."""

    def __init__(self, cluster: SlotCluster, keys: list[str]):
        self.nodes, self.keys = itertools.cycle(cluster.nodes[:3]), itertools.cycle(keys)
        self.connections: dict[str, Any] = {}
        self.sums, self.open = dict.fromkeys(keys, 0), dict.fromkeys(keys, 0)
        self.answered, self.failed, self.longest = 0, 0, 0.0

    def ask(self, *words: str) -> Any:
        address = next(self.nodes).at[FACE]
        for _ in range(REDIRECTS_MAX + 1):
            if address not in self.connections:
                self.connections[address] = plain(address)
            try:
                return self.connections[address].execute_command(*words)
            except redis.exceptions.MovedError as moved:
                address = f"{moved.host}:{moved.port}"
        raise AssertionError(f"{words} is redirected more than {REDIRECTS_MAX} times")

    def step(self) -> None:
        key, begun = next(self.keys), time.monotonic()
        self.open[key] += 1
        try:
            self.note(key, self.ask("INCR", key), 1)
            self.answered += 1
        except redis.RedisError:
            self.failed += 1
        self.longest = max(self.longest, time.monotonic() - begun)
        time.sleep(0.005)

    def note(self, key: str, found: int, acknowledged: int) -> None:
        """An increment without an answer may still count, but once."""
        known, most = self.sums[key], self.sums[key] + self.open[key]
        assert known + acknowledged <= found <= most, f"{key} is {found}, after {known}, of {most}"
        self.sums[key], self.open[key] = found, most - found

    def check(self) -> None:
        assert self.answered, "no increment was answered"
        for key in self.sums:
            self.note(key, int(self.ask("GET", key) or 0), 0)


def fill(client: Any, count: int, prefix: str = "key") -> None:
    for first in range(0, count, 2000):
        pipeline = client.pipeline()
        for number in range(first, min(count, first + 2000)):
            pipeline.set(f"{prefix}:{number}", number)
        pipeline.execute()
