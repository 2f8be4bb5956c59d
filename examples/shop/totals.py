"""A consumer group that counts each event exactly once.

A rebalance or a crash delivers events again. So the offset is stored in the same row as the sums,
and an event below it changes nothing. The group's own offsets only say where to resume.
"""

import json
import threading
from collections.abc import Callable
from functools import partial

from confluent_kafka import Consumer, KafkaException, Message

from cluster import TOPIC, Cluster, repeated

GROUP = "totals"
SETTINGS = {
    "group.id": GROUP,
    "auto.offset.reset": "earliest",
    "enable.auto.offset.store": False,
    "auto.commit.interval.ms": 250,
    "heartbeat.interval.ms": 500,
    "session.timeout.ms": 6000,
    # In a rebalance, a member waits this long for a coordinator that is lost.
    "max.poll.interval.ms": 10000,
    "socket.timeout.ms": 3000,
    "reconnect.backoff.max.ms": 500,
}


def consume(cluster: Cluster, counted: Callable[[str], None], stop: threading.Event) -> None:
    """Runs one member of the group. `counted` hears of each order."""
    consumer = Consumer(cluster.kafka | SETTINGS)
    consumer.subscribe([TOPIC])
    while not stop.is_set():
        event = consumer.poll(0.2)
        if event is None or event.error():
            continue  # the client recovers by itself
        order = json.loads(event.value() or b"")
        repeated(partial(count, cluster, event, order["cents"]))
        counted(order["id"])
        try:
            consumer.store_offsets(event)
        except KafkaException:
            continue  # another member has the partition now
    consumer.close()


def count(cluster: Cluster, event: Message, cents: int) -> None:
    with cluster.transaction() as sql:
        sql.execute(
            "update totals set orders = orders + 1, cents = cents + %(cents)s,"
            " next_offset = %(offset)s + 1 where part = %(part)s and next_offset <= %(offset)s",
            {"cents": cents, "part": event.partition(), "offset": event.offset()},
        )
