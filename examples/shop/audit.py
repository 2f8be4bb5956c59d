"""Checks that orders, events, sagas, totals, money, stock, reports and baskets agree.

Run as a program, it is the check of `quorate chaos --check`.
"""

import asyncio
import json
import sys
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from temporalio.client import Client, WorkflowExecutionStatus

import orders
from cluster import TOPIC, Cluster, repeated
from payment import PaymentService


class Audit:
    """`accepted` has the orders that customers were told of, and `visitors` those with a basket."""

    def __init__(self, cluster: Cluster, accepted: list[str], visitors: list[str]) -> None:
        self.cluster, self.accepted, self.visitors = cluster, accepted, visitors
        self.orders = {row["id"]: row for row in self.rows("select * from orders")}
        self.findings: list[dict[str, str]] = []
        self.agrees = True

    async def run(self) -> bool:
        """Prints a line for each check, and returns whether all passed."""
        self.once("orders", "orders", self.accepted, Counter(self.orders.keys()))
        self.once("events", "totals", self.accepted, events(self.cluster))
        await self.workflows()
        self.sums()
        self.stock()
        filled = {
            it: len(repeated(partial(orders.basket, self.cluster, it))) for it in self.visitors
        }
        self.once("baskets", "baskets", self.visitors, filled)
        return self.agrees

    async def workflows(self) -> None:
        client = await Client.connect(self.cluster.addresses["temporal"][0])
        done = WorkflowExecutionStatus.COMPLETED
        runs = [run async for run in client.list_workflows() if run.status == done]
        self.once("sagas", "sagas", self.accepted, Counter(run.id for run in runs))
        fired = Counter(run.id for run in runs if run.workflow_type == "Report")
        written = {row["id"] for row in self.rows("select id from reports")}
        self.once("reports", "sagas", fired, {key: fired[key] for key in written})

    def sums(self) -> None:
        (counted,) = self.rows("select sum(orders) as orders, sum(cents) as cents from totals")
        cents = sum(order["cents"] for order in self.orders.values())
        self.compare("totals", counted, {"orders": len(self.orders), "cents": cents})
        states = Counter(order["state"] for order in self.orders.values())
        summary = f"{states['shipped']} shipped, {states['canceled']} canceled and refunded"
        self.compare("ends", {"open": states["open"]}, {"open": 0}, summary)
        taken = PaymentService(self.cluster.directory).taken()
        due = {key: it["cents"] for key, it in self.orders.items() if it["state"] == "shipped"}
        self.compare("money", taken, due, f"{sum(due.values())} cents for the shipped orders")

    def stock(self) -> None:
        query = (
            "select item, quantity as found,"
            " (select coalesce(sum(quantity), 0) from deliveries d where d.item = s.item) -"
            " (select coalesce(sum(quantity), 0) from orders o"
            "  where o.item = s.item and state <> 'canceled') as expected from stock s"
        )
        rows = self.rows(query)
        found, expected = ({row["item"]: row[of] for row in rows} for of in ("found", "expected"))
        self.compare("stock", found, expected)
        tokens = [row["token"] for row in self.rows("select token from deliveries order by number")]
        summary = f"{len(tokens)} deliveries by {len(set(tokens))} leaders, in their order"
        self.compare("fence", dict(enumerate(tokens)), dict(enumerate(sorted(tokens))), summary)

    def once(self, name: str, service: str, owed: Iterable[str], times: Mapping[str, int]) -> None:
        counts = {key: times.get(key, 0) for key in owed}
        lost = [{"service": service, "lost": key} for key, n in counts.items() if n == 0]
        doubled = [{"service": service, "doubled": key} for key, n in counts.items() if n > 1]
        self.findings += lost + doubled
        words = f"{len(counts)} owed, {len(lost)} lost, {len(doubled)} doubled"
        self.tell(name, not lost and not doubled, words)

    def compare(
        self, name: str, found: Mapping[Any, int], expected: Mapping[Any, int], summary: str = ""
    ) -> None:
        pairs = {key: (found.get(key, 0), expected.get(key, 0)) for key in {**found, **expected}}
        wrong = [f"{key}: {has}, not {due}" for key, (has, due) in pairs.items() if has != due]
        summary = summary or ", ".join(f"{value} {key}" for key, value in found.items())
        self.tell(name, not wrong, "; ".join(wrong[:3]) or summary)

    def tell(self, name: str, agrees: bool, words: str) -> None:
        self.agrees &= agrees
        print(f"{'ok' if agrees else 'WRONG':6}{name:9}{words}", flush=True)

    def rows(self, query: str) -> list[dict[str, Any]]:
        return repeated(partial(self.cluster.rows, query))


def events(cluster: Cluster) -> Counter[str]:
    """How often the topic has each order."""
    # The client requires a group id. Without a commit, the cluster creates no consumer group.
    settings = {"group.id": "audit", "enable.auto.commit": False, "enable.partition.eof": True}
    reader = Consumer(cluster.kafka | settings)
    unread = set(reader.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions)
    reader.assign([TopicPartition(TOPIC, part, OFFSET_BEGINNING) for part in unread])
    found: Counter[str] = Counter()
    while unread:
        event = reader.poll(30)
        if event is None:
            raise TimeoutError(f"the partitions {unread} of {TOPIC} cannot be read")
        if (error := event.error()) is None:
            found[json.loads(event.value() or b"")["id"]] += 1
        elif error.code() == KafkaError._PARTITION_EOF:
            unread.discard(event.partition() or 0)
    reader.close()
    return found


def main() -> int:
    cluster = Cluster.of_chaos()
    with open(cluster.directory / "load.out") as lines:
        told = [json.loads(line) for line in lines if line.startswith('{"service"')]

    def acknowledged(service: str) -> list[str]:
        return [it["id"] for it in told if it["service"] == service and it["ok"]]

    audit = Audit(cluster, acknowledged("orders"), acknowledged("baskets"))
    agrees = asyncio.run(audit.run())
    for finding in audit.findings:
        print(json.dumps(finding))
    return 0 if agrees else 1


if __name__ == "__main__":
    sys.exit(main())
