"""A Kafka and a Redis Cluster client that know only one network, for `two_networks`.

Usage: network_client.py NAME KAFKA REDIS-CLUSTER. It writes until its input ends, and prints a line
of JSON for each round that was acknowledged, and one at the end with all that it has read.
"""

import contextlib
import itertools
import json
import logging
import select
import sys
import time

import confluent_kafka
import redis

NAME, KAFKA, REDIS_CLUSTER = sys.argv[1:]
TOPIC, PARTITIONS = "marks", 6
# Each producer ends each partition with a record of this value.
LAST = "last"


class Clients:
    def __init__(self) -> None:
        settings = {"bootstrap.servers": KAFKA, "log_level": 0}
        self.producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
        self.consumer = confluent_kafka.Consumer({**settings, "group.id": NAME, "auto.offset.reset": "earliest"})
        self.consumer.subscribe([TOPIC])
        # By default, it would forget the proxy, and know only the nodes that led slots at its last refresh.
        self.slots = redis.RedisCluster.from_url(f"redis://{REDIS_CLUSTER}", socket_timeout=10,
                                                 dynamic_startup_nodes=False)
        self.consumed: list[str] = []
        self.brokers: set[str] = set()
        self.shards: set[str] = set()

    def write(self, mark: str) -> list[str]:
        """Writes to each partition, and as many keys."""
        marks, errors = [f"{NAME}-{mark}-{partition}" for partition in range(PARTITIONS)], []
        for partition, value in enumerate(marks):
            self.producer.produce(TOPIC, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(120) == 0 and not any(errors), errors
        for value in marks:
            self.set(value)
        # The request stays with one broker, even if that has just been killed.
        with contextlib.suppress(confluent_kafka.KafkaException):
            self.brokers |= {f"{it.host}:{it.port}" for it in self.producer.list_topics(timeout=3).brokers.values()}
        self.shards |= {node.name for node in self.slots.get_nodes()}
        return marks

    def set(self, key: str) -> None:
        """redis-py gives up before an election has ended."""
        give_up = time.monotonic() + 120
        while True:
            try:
                self.slots.set(key, 1)
                return
            except (redis.RedisError, redis.exceptions.RedisClusterException):
                assert time.monotonic() < give_up, f"{key} cannot be set"
                time.sleep(0.5)

    def consume(self) -> None:
        records = self.consumer.consume(1000, 0.2)
        self.consumed += [value.decode() for it in records if not it.error() and (value := it.value())]


def main() -> None:
    logging.getLogger("redis").setLevel(logging.ERROR)
    clients, written = Clients(), []
    for number in itertools.takewhile(lambda _: not select.select([sys.stdin], [], [], 0)[0], itertools.count()):
        written += clients.write(str(number))
        clients.consume()
        print(json.dumps({"written": len(written), "consumed": len(clients.consumed)}), flush=True)
    written += clients.write(LAST)
    give_up = time.monotonic() + 120
    while len({it for it in clients.consumed if LAST in it}) < 2 * PARTITIONS and time.monotonic() < give_up:
        clients.consume()
    clients.consumer.close()
    print(json.dumps({"marks": written, "records": clients.consumed, "brokers": sorted(clients.brokers),
                      "shards": sorted(clients.shards), "keys": clients.slots.exists(*written)}))


if __name__ == "__main__":
    main()
