"""Writes to a release of the chart in three protocols, and later finds each acknowledged write."""

import itertools
import pathlib
import threading
import time
from collections.abc import Callable, Iterator

import confluent_kafka
import psycopg
import redis
from control_plane import NAMESPACE
from nodes import until
from report import equal

PROXY = f"quorate-proxy.{NAMESPACE}.svc"
TOPIC, PARTITIONS = "marks", 6
# A slow pace leaves the cores to the nodes.
PAUSE_SECONDS = 0.1


class Load:
    """SQL and Redis clients use the proxy, and Kafka clients the listener for outside."""

    def __init__(self, secret: pathlib.Path, kafka: str) -> None:
        self.authority, self.password = str(secret / "ca.pem"), (secret / "root-password").read_text().strip()
        self.kafka: dict[str, str | int | float | bool] = {
            "bootstrap.servers": kafka, "security.protocol": "SASL_SSL", "log_level": 0,
            "ssl.ca.location": self.authority, "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "root", "sasl.password": self.password}
        self.numbers, self.ending = itertools.count(), threading.Event()
        writers = {"sql": self.insert_rows, "redis": self.add_members, "kafka": self.produce_records}
        self.acknowledged: dict[str, list[int]] = {name: [] for name in writers}
        self.errors: dict[str, list[str]] = {name: [] for name in writers}
        self.threads = [threading.Thread(target=self.repeat, args=it, daemon=True) for it in writers.items()]

    def session(self) -> psycopg.Connection:
        return psycopg.connect(host=PROXY, user="root", password=self.password, dbname="postgres",
                               sslmode="verify-full", sslrootcert=self.authority, connect_timeout=10,
                               tcp_user_timeout=10_000, autocommit=True)

    def redis(self) -> redis.Redis:
        return redis.Redis(PROXY, username="root", password=self.password, ssl=True,
                           ssl_ca_certs=self.authority, socket_timeout=20)

    def start(self) -> None:
        with self.session() as session:
            session.execute("create table marks (number bigint primary key)")
        for thread in self.threads:
            thread.start()
        self.await_writes()

    def repeat(self, name: str, write: Callable[[], None]) -> None:
        while not self.ending.wait(0.5):
            try:
                write()
            except (psycopg.Error, redis.RedisError, confluent_kafka.KafkaException) as error:
                self.errors[name].append(str(error))

    def marks(self) -> Iterator[int]:
        while not self.ending.wait(PAUSE_SECONDS):
            yield next(self.numbers)

    def insert_rows(self) -> None:
        with self.session() as session:
            for number in self.marks():
                session.execute("insert into marks values (%s)", [number])
                self.acknowledged["sql"].append(number)

    def add_members(self) -> None:
        with self.redis() as client:
            for number in self.marks():
                client.sadd("marks", number)
                self.acknowledged["redis"].append(number)

    def produce_records(self) -> None:
        producer = confluent_kafka.Producer({**self.kafka, "enable.idempotence": True, "message.timeout.ms": 20_000})
        results: list[confluent_kafka.KafkaError | None] = []
        for number in self.marks():
            producer.produce(TOPIC, str(number), partition=number % PARTITIONS,
                             on_delivery=lambda error, _: results.append(error))
            producer.flush()
            if error := results.pop():
                raise confluent_kafka.KafkaException(error)
            self.acknowledged["kafka"].append(number)

    def await_writes(self) -> None:
        for name, before in {name: len(marks) for name, marks in self.acknowledged.items()}.items():
            try:
                until(lambda n=name, b=before: len(self.acknowledged[n]) > b + PARTITIONS, 120, f"{name} stalls")
            except AssertionError as error:
                raise AssertionError(f"{error}: {self.errors[name][-1:]}") from None

    def finish(self) -> None:
        """Fails if an acknowledged write is missing."""
        self.ending.set()
        for thread in self.threads:
            thread.join(60)
            assert not thread.is_alive(), "a client hangs"
        with self.session() as session, self.redis() as client:
            found = {"sql": {number for (number,) in session.execute("select number from marks")},
                     "redis": set(map(int, client.smembers("marks"))), "kafka": self.records()}
        for name, marks in self.acknowledged.items():
            print(f"      {name}: {len(marks)} writes were acknowledged, {len(self.errors[name])} calls failed")
            equal((name, sorted(set(marks) - found[name])), (name, []))

    def records(self) -> set[int]:
        consumer = confluent_kafka.Consumer({**self.kafka, "group.id": "audit", "enable.partition.eof": True})
        consumer.assign([confluent_kafka.TopicPartition(TOPIC, number, confluent_kafka.OFFSET_BEGINNING)
                         for number in range(PARTITIONS)])
        found: set[int] = set()
        ended: set[int | None] = set()
        give_up = time.monotonic() + 120
        while len(ended) < PARTITIONS and time.monotonic() < give_up:
            if (record := consumer.poll(1)) is None:
                continue
            if record.error():
                ended.add(record.partition())
            elif value := record.value():
                found.add(int(value))
        consumer.close()
        return found
