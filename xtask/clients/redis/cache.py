"""A cache takes twenty times its size under Zipf reads, and its leader is killed halfway.

Usage: [CACHE_MIB=256] cache.py QUORATE DIRECTORY FIRST_PORT

The client reads pages and stores those that it misses. A Redis of the same size gets the same reads.
"""

import contextlib
import itertools
import os
import pathlib
import random
import signal
import subprocess
import sys

import redis
from nodes import HOST, Cluster, Node, until
from redis.backoff import NoBackoff
from redis.retry import Retry
from report import equal, run

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), int(sys.argv[3])
CACHE_MIB = int(os.environ.get("CACHE_MIB", "256"))
CACHE_BYTES = CACHE_MIB << 20
WRITTEN_BYTES = 20 * CACHE_BYTES
PAGE_BYTES = 10_000
PAGES = 10 * CACHE_BYTES // PAGE_BYTES
ZIPF_EXPONENT = 0.9
READS_AT_ONCE = 50
# The log and the files that wait for a merge take room that does not shrink with the cache.
DISK_BYTES_MAX = 3 * CACHE_BYTES + (1536 << 20)
OTHER_KEYS = [f"lock:{number}" for number in range(200)]


def connect(address: str, database: int) -> redis.Redis:
    """It repeats no command, so that every error shows."""
    host, port = address.split(":")
    return redis.Redis(host, int(port), database, socket_timeout=60, retry=Retry(NoBackoff(), 0))


def read_through(client: redis.Redis, keys: list[str]) -> int:
    """Returns how many pages were missing."""
    missed = [key for key, page in zip(keys, client.mget(keys)) if page is None]
    with client.pipeline(transaction=False) as writes:
        for key in missed:
            writes.set(key, os.urandom(PAGE_BYTES))
        writes.execute()
    return len(missed)


def disk_bytes(node: Node) -> int:
    total = 0
    for folder, _, names in os.walk(node.data):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += 512 * os.stat(os.path.join(folder, name)).st_blocks
    return total


class Checks:
    """The first one runs the load, and the others judge its figures."""

    def __init__(self, cluster: Cluster, reference: redis.Redis) -> None:
        self.cluster, self.reference, self.node = cluster, reference, cluster.nodes[0]
        self.reads = self.misses = self.reference_misses = self.disk_peak = 0

    def follow(self) -> Node:
        """Moves the client to a follower. Returns the leader."""
        def leader() -> Node | None:
            [(name, _)] = self.cluster.groups(self.node, "structures").values()
            return next((node for node in self.cluster.nodes if node.name == name), None)
        found = until(leader, 30, "no node leads the keys")
        self.node = next(node for node in self.cluster.nodes if node != found)
        return found

    def load_until(self, share: float) -> None:
        client, chance = connect(self.node.at["redis"], 1), random.Random(share)
        weights = list(itertools.accumulate(rank ** -ZIPF_EXPONENT for rank in range(1, PAGES + 1)))
        while self.misses * PAGE_BYTES < share * WRITTEN_BYTES:
            pages = chance.choices(range(PAGES), cum_weights=weights, k=READS_AT_ONCE)
            keys = [f"page:{page}" for page in pages]
            self.misses += read_through(client, keys)
            self.reference_misses += read_through(self.reference, keys)
            self.reads += len(keys)
            if self.reads % (50 * READS_AT_ONCE) == 0:
                self.disk_peak = max(self.disk_peak, *map(disk_bytes, self.cluster.nodes))
                used = client.info("memory")["used_memory"]
                assert used <= CACHE_BYTES + 100 * len(OTHER_KEYS), f"{used} bytes are used"

    def a_full_cache_takes_writes_and_a_failover_without_an_error(self) -> None:
        connect(self.node.at["redis"], 0).mset(dict.fromkeys(OTHER_KEYS, "mine"))
        self.cluster.run("budget", "set", "database:1", f"{CACHE_MIB}MiB", "--evict", "allkeys-lru",
                         "--endpoints", self.node.at["etcd"])
        self.follow()
        self.load_until(0.5)
        leader = self.follow()
        leader.kill()
        self.load_until(0.55)
        leader.start()
        self.load_until(1)

    def its_hit_rate_is_within_five_points_of_redis(self) -> None:
        ours, theirs = (100 - 100 * missed / self.reads for missed in (self.misses, self.reference_misses))
        print(f"hits of {self.reads} reads: {ours:.1f} %, Redis {theirs:.1f} %", flush=True)
        assert ours >= theirs - 5, f"{ours:.1f} % against {theirs:.1f} %"

    def its_disk_use_is_bounded(self) -> None:
        figure = f"a node took at most {self.disk_peak >> 20} MiB for {WRITTEN_BYTES >> 20} MiB of writes"
        print(figure, flush=True)
        assert 0 < self.disk_peak <= DISK_BYTES_MAX, figure

    def keys_of_other_databases_stay(self) -> None:
        equal(connect(self.node.at["redis"], 0).exists(*OTHER_KEYS), len(OTHER_KEYS))


def start_redis(stack: contextlib.ExitStack) -> redis.Redis:
    log = DIRECTORY / "redis.log"
    log.unlink(missing_ok=True)
    command = ["redis-server", "--bind", HOST, "--port", str(FIRST_PORT), "--save", "", "--logfile", log]
    stack.callback(stack.enter_context(subprocess.Popen(command, cwd=DIRECTORY)).kill)
    until(lambda: "Ready to accept" in log.read_text(), 30, "Redis has not started")
    client = connect(f"{HOST}:{FIRST_PORT}", 0)
    # Redis counts what it needs without keys too.
    client.config_set("maxmemory", CACHE_BYTES + client.info("memory")["used_memory"])
    client.config_set("maxmemory-policy", "allkeys-lru")
    return client


# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
DIRECTORY.mkdir(parents=True, exist_ok=True)
with contextlib.ExitStack() as running:
    checks = Checks(running.enter_context(Cluster(BINARY, DIRECTORY, FIRST_PORT, 3)), start_redis(running))
    run([checks.a_full_cache_takes_writes_and_a_failover_without_an_error,
         checks.its_hit_rate_is_within_five_points_of_redis,
         checks.its_disk_use_is_bounded,
         checks.keys_of_other_databases_stay])
