"""Measures the recipes of docs/use/redis-cluster.md on three nodes, and prints the figures."""

import multiprocessing
import pathlib
import runpy
import statistics
import time
import uuid
from collections.abc import Callable
from typing import Any

from redis.cache import CacheConfig
from redis.cluster import RedisCluster
from report import equal
from slot_cluster import FACE, SCALE, SlotCluster

EXAMPLE = pathlib.Path(__file__).parents[3] / "examples/limiter/blocks.py"
SECONDS = max(2, 10 // SCALE)
PROCESSES = 2
RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"


def decide(address: str, per_second: int, block: int) -> tuple[int, int, float, float, float]:
    """Decisions, how many allowed, when it began and ended, and its processor seconds."""
    cluster = RedisCluster.from_url(f"redis://{address}")
    make = runpy.run_path(str(EXAMPLE))["BlockLimiter"]
    allows = make(cluster, f"limit:{per_second}:{block}", per_second, 10 * block, block).allows
    decisions, allowed, begun, used = 0, 0, time.monotonic(), time.process_time()
    while time.monotonic() < begun + SECONDS:
        allowed += sum([allows() for _ in range(block)])
        decisions += block
    return decisions, allowed, begun, time.monotonic(), time.process_time() - used


def limiter(cluster: SlotCluster, per_second: int, block: int) -> float:
    """Returns the decisions in a second."""
    before = sum(node.processor_seconds() for node in cluster.nodes)
    with multiprocessing.get_context("spawn").Pool(PROCESSES) as pool:
        runs = pool.starmap(decide, [(cluster.nodes[0].at[FACE], per_second, block)] * PROCESSES)
    servers = sum(node.processor_seconds() for node in cluster.nodes) - before
    decisions, allowed, begun, ended, clients = zip(*runs)
    seconds = max(ended) - min(begun)
    most = 10 * block + per_second * seconds
    rate, used = sum(decisions) / seconds, sum(clients) + servers
    print(f"limiter of {per_second}/s in blocks of {block}: {rate:.0f} decisions/s, "
          f"{sum(decisions) / used:.0f} for each processor second, {servers / used:.0%} of these "
          f"at the nodes; {sum(allowed)} allowed, {sum(allowed) / most:.1%} of the limit")
    assert 0 < sum(allowed) <= most, f"{sum(allowed)} were allowed, of {most}"
    return rate


def timed(name: str, count: int, step: Callable[[int], object]) -> None:
    times = []
    for number in range(count):
        begun = time.perf_counter()
        step(number)
        times.append(time.perf_counter() - begun)
    median, slow = statistics.median(times), statistics.quantiles(times, n=100)[98]
    print(f"{name}: {count / sum(times):.0f}/s, median {median * 1e6:.0f} µs, "
          f"99th percentile {slow * 1e6:.0f} µs")


def near_cache(cluster: SlotCluster, writer: Any) -> None:
    """redis-py keeps copies of a hundred keys. One of them changes after each 200 reads."""
    reader = cluster.client(protocol=3, cache_config=CacheConfig())
    for number in range(100):
        writer.set(f"page:{number}", 0)
        reader.get(f"page:{number}")
    times = []
    for version in range(500 // SCALE):
        writer.set(f"page:{version % 100}", version + 1)
        for number in range(200):
            begun = time.perf_counter()
            reader.get(f"page:{number % 100}")
            times.append(time.perf_counter() - begun)
    percentiles = statistics.quantiles(times, n=1000)
    print(f"near cache: {len(times) / sum(times):.0f} reads/s, median {percentiles[499] * 1e6:.0f} "
          f"µs, 99th percentile {percentiles[989] * 1e6:.0f} µs, "
          f"99.9th {percentiles[998] * 1e6:.0f} µs")
    writer.set("page:0", "last")
    give_up = time.monotonic() + 30
    while reader.get("page:0") != b"last":
        assert time.monotonic() < give_up, "a copy is never invalidated"


def recipes(start: Callable[[int], SlotCluster]) -> None:
    with start(3) as cluster:
        client = cluster.client()
        limiter(cluster, 100_000, 1)
        limiter(cluster, 100_000, 1_000)
        limiter(cluster, 10_000_000, 1_000)
        rate = limiter(cluster, 10_000_000, 10_000)
        near_cache(cluster, client)
        release, count = client.script_load(RELEASE), 5_000 // SCALE

        def lock(number: int) -> None:
            key, holder = f"lock:{number % 100}", uuid.uuid4().hex
            equal(client.set(key, holder, nx=True, px=30_000), True)
            equal(client.evalsha(release, 1, key, holder), 1)
        timed("lock, taken and released", count, lock)
        timed("sequence, one number", count, lambda n: equal(client.incr("one"), n + 1))
        timed("sequence, a block of 1,000", count,
              lambda n: equal(client.incrby("blocks", 1000), 1000 * (n + 1)))
        assert rate >= 1_000_000 / SCALE, f"the limiter makes {rate:.0f} decisions a second"
