"""Creates what the shop needs in the cluster, and runs all its parts in one process."""

import asyncio
import logging
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from temporalio.client import Client
from temporalio.runtime import LoggingConfig, Runtime, TelemetryConfig

import saga
import totals
from cluster import BASKETS_DATABASE, TOPIC, Cluster, repeated
from leader import Candidate
from payment import PaymentService
from two_writes import SecondWrite
from web import Web

PARTITIONS = 3
CONSUMERS = CANDIDATES = 2
SETTLE_SECONDS = 100
QUIET_SECONDS = 8


def create_tables(cluster: Cluster) -> None:
    """Idempotent, so it can be retried."""
    with cluster.sql() as sql:
        taken = "select 1 where to_regclass('orders') is not null and to_regclass('stock') is null"
        if sql.execute(taken).rowcount:
            raise SystemExit("another application has a table named orders: pass a new --data-dir")
        sql.execute(Path(__file__).with_name("schema.sql").read_text())
        parts = "insert into totals select generate_series(0, %s::int) on conflict do nothing"
        sql.execute(parts, [PARTITIONS - 1])
        groups = (
            "select distinct groupid from quorate_shards where tablename in ('orders', 'stock')"
        )
        if len(cluster.addresses["postgres"]) > 1 and sql.execute(groups).rowcount == 1:
            sql.execute("alter table stock move")


def set_up(cluster: Cluster) -> None:
    """Idempotent: each start of the shop runs it."""
    repeated(partial(create_tables, cluster))
    if TOPIC not in cluster.quorate("topics").split():
        cluster.quorate("topics", "create", TOPIC, "--partitions", str(PARTITIONS))
    # A circuit breaker, a bulkhead and a retry budget protect the payment service.
    limits = ["--breaker", "50%", "--in-flight", "20", "--retry-budget", "20%"]
    cluster.quorate("queue", "set", "payments", *limits)

    def declare_baskets() -> None:
        with cluster.redis() as redis:
            redis.config_set(f"database-{BASKETS_DATABASE}", "available w=1")

    repeated(declare_baskets)


@dataclass
class Shop:
    cluster: Cluster
    url: str
    payments: PaymentService
    temporal: Client

    async def settle(self) -> None:
        """Waits until all orders are through, or until no saga runs and nothing moves."""
        owed = (
            "select (select count(*) from orders where state = 'open') as sagas,"
            " (select count(*) from orders) - (select sum(orders) from totals) as events"
        )
        running = "WorkflowType = 'Checkout' and ExecutionStatus = 'Running'"
        began = moved = time.monotonic()
        last = None
        while time.monotonic() < min(began + SETTLE_SECONDS, moved + QUIET_SECONDS):
            (now,) = await asyncio.to_thread(repeated, partial(self.cluster.rows, owed))
            if now != last or (await self.temporal.count_workflows(running)).count:
                last, moved = now, time.monotonic()
            elif not any(now.values()):
                return
            await asyncio.sleep(0.5)


@asynccontextmanager
async def running(
    cluster: Cluster,
    port: int,
    done: Callable[[str, object], None],
    two_writes: bool = False,
    candidate: type[Candidate] = Candidate,
) -> AsyncIterator[Shop]:
    """`done` hears of each piece of work in the background: its service, and its id."""
    # Declined cards and calls that are repeated are part of the show.
    logging.getLogger("temporalio.activity").setLevel(logging.ERROR)
    quiet = Runtime(telemetry=TelemetryConfig(logging=LoggingConfig("error")))
    set_up(cluster)
    clients = [await Client.connect(node, runtime=quiet) for node in cluster.addresses["temporal"]]
    await saga.schedule_report(clients[0])
    steps, stop = saga.Steps(cluster, partial(done, "sagas")), threading.Event()
    async with AsyncExitStack() as parts:
        web = Web(cluster, port, SecondWrite(cluster, clients) if two_writes else None)
        parts.enter_context(web)

        def spawn(work: Callable[..., None], *arguments: object) -> None:
            thread = threading.Thread(target=work, args=arguments, daemon=True)
            thread.start()
            parts.push_async_callback(asyncio.to_thread, thread.join, 5)

        for client in clients:
            for worker in saga.workers(client, steps):
                await parts.enter_async_context(worker)
        for _ in range(CONSUMERS):
            spawn(totals.consume, cluster, partial(done, "totals"), stop)
        for _ in range(CANDIDATES):
            spawn(candidate(cluster, partial(done, "leader")).run, stop)
        spawn(web.serve_forever)
        parts.callback(web.shutdown)
        parts.callback(stop.set)
        yield Shop(cluster, web.url, steps.payments, clients[0])
