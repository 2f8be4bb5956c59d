"""The load of `quorate chaos --load`: the shop and its customers. docs/learn/chaos.md has the protocol.

It prints each operation, the breaker's state and the consumers' lag. Its input names the faults.
"""

import asyncio
import itertools
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import customers
import leader
import shop
import totals
from cluster import Cluster, repeated

CUSTOMERS, ORDER_EVERY_SECONDS = 4, 0.6
BASKET_EVERY_SECONDS = 0.1
SLOW_PAYMENT_SECONDS = 3
SHOWN_SECONDS = 10  # long enough for a label in the report
# The threshold of QuorateConsumerLag in packaging/prometheus/topics.yaml.
LAG_ALERT_SECONDS = 600

SERVICES = {"baskets", "leader", "orders", "sagas", "totals"}

printing, stop, pause_leader = threading.RLock(), threading.Event(), threading.Event()
working: set[str] = set()
unprinted: list[dict[str, object]] = []


def say(**fields: object) -> None:
    with printing:
        print(json.dumps(fields), flush=True)


def done(service: str, key: object) -> None:
    """The first success starts the faults, so none is printed before all services work."""
    with printing:
        working.add(service)
        unprinted.append({"service": service, "ok": True, "id": key})
        while unprinted and working >= SERVICES:
            say(**unprinted.pop(0))


class PausedCandidate(leader.Candidate):
    """Stalls once between its last look at the lock and its write, until another one leads."""

    def restock(self, token: int) -> bool:
        if not pause_leader.is_set():
            return super().restock(token)
        pause_leader.clear()
        say(state="paused leader", value="paused")
        time.sleep(2 * leader.LEASE_SECONDS)
        is_accepted = repeated(partial(super().restock, token))
        say(state="paused leader", value="accepted" if is_accepted else "fenced off")
        time.sleep(SHOWN_SECONDS)
        say(state="paused leader", value="none")
        return is_accepted


def keep(service: str, name: str, pace: float, act: Callable[..., None]) -> None:
    for number in itertools.count():
        if stop.wait(pace):
            return
        key = f"{os.environ['CHAOS_SEED']}-{name}-{number}"
        act(key, failed=partial(say, service=service, ok=False))
        done(service, key)


def watch(look: Callable[[], None]) -> None:
    while not stop.wait(0.5):
        with suppress(subprocess.SubprocessError):
            look()


def breaker(cluster: Cluster) -> None:
    for line in cluster.quorate("queue", "show", "payments", timeout=2).splitlines():
        if line.startswith("charge"):
            say(state="breaker", value=line.split()[-1])


def lag(cluster: Cluster) -> None:
    for group in json.loads(cluster.quorate("groups", "--json", timeout=2)):
        if group["name"] == totals.GROUP:
            seconds = max((it["lag_seconds"] for it in group["positions"]), default=0)
            say(gauge="lag in seconds", value=seconds, alert=LAG_ALERT_SECONDS)


def follow_faults(running: shop.Shop) -> None:
    for line in sys.stdin:
        match line.split():
            case ["begin", "dependency"]:
                running.payments.delay_seconds = SLOW_PAYMENT_SECONDS
                say(injected=f"each payment took {SLOW_PAYMENT_SECONDS} s")
            case ["end", "dependency"]:
                running.payments.delay_seconds = 0
            case ["begin", "clock"]:
                pause_leader.set()


async def main() -> None:
    cluster, two_writes = Cluster.of_chaos(), "--two-writes" in sys.argv
    async with shop.running(cluster, 0, done, two_writes, PausedCandidate) as running:
        say(state="paused leader", value="none")
        threads = ThreadPoolExecutor(CUSTOMERS + 3)
        browse = partial(customers.browse, running.url)
        work = [threads.submit(keep, "baskets", "visitor", BASKET_EVERY_SECONDS, browse)]
        for name in (f"customer{number}" for number in range(CUSTOMERS)):
            order = partial(customers.order, running.url, customer=name)
            work.append(threads.submit(keep, "orders", name, ORDER_EVERY_SECONDS, order))
            await asyncio.sleep(ORDER_EVERY_SECONDS / CUSTOMERS)
        work += [threads.submit(watch, partial(look, cluster)) for look in (breaker, lag)]
        await asyncio.to_thread(follow_faults, running)
        stop.set()
        await asyncio.gather(*map(asyncio.wrap_future, work))
        await running.settle()


if __name__ == "__main__":
    asyncio.run(main())
