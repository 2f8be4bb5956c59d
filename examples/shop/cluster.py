"""Stock clients for a cluster. Every call has a time limit, and a node that fails is avoided."""

import os
import random
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Generic, TypeAlias, TypeVar

import psycopg
import redis
from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception
from psycopg.rows import dict_row
from redis.backoff import NoBackoff
from redis.retry import Retry

PROTOCOLS = ("etcd", "kafka", "postgres", "redis", "temporal")
TOPIC = "orders"
BASKETS_DATABASE = 8
TIMEOUT_SECONDS = 2
AVOID_SECONDS = 5

# After these errors a call may have taken effect or not. All calls of the shop can be repeated.
TRANSIENT = (psycopg.OperationalError, redis.RedisError, Etcd3Exception, OSError)

Connection = TypeVar("Connection")
Sql: TypeAlias = psycopg.Connection[dict[str, Any]]


class Pool(Generic[Connection]):
    """Connections to all nodes."""

    def __init__(self, addresses: list[str], connect: Callable[[str, int], Connection]) -> None:
        self.connect = connect
        self.idle: dict[str, list[Connection]] = {address: [] for address in addresses}
        self.avoided_until = dict.fromkeys(addresses, 0.0)

    @contextmanager
    def __call__(self) -> Iterator[Connection]:
        sound = [node for node, until in self.avoided_until.items() if until < time.monotonic()]
        node = random.choice(sound or list(self.idle))
        try:
            try:
                connection = self.idle[node].pop()
            except IndexError:
                host, port = node.rsplit(":", 1)
                connection = self.connect(host, int(port))
            yield connection
        except psycopg.errors.SerializationFailure:
            self.idle[node].append(connection)
            raise
        except TRANSIENT:
            self.idle[node].clear()
            self.avoided_until[node] = time.monotonic() + AVOID_SECONDS
            raise
        self.idle[node].append(connection)


class Cluster:
    """`addresses` has all nodes for each protocol. The shop keeps its files in `directory`."""

    def __init__(self, addresses: dict[str, list[str]], binary: str, directory: Path) -> None:
        self.addresses, self.binary, self.directory = addresses, binary, directory
        self.kafka = {"bootstrap.servers": ",".join(addresses["kafka"]), "log_level": 2}
        self.sql = Pool(addresses["postgres"], open_sql)
        self.redis = Pool(addresses["redis"], open_redis)
        self.baskets = Pool(addresses["redis"], partial(open_redis, database=BASKETS_DATABASE))
        self.etcd = Pool(addresses["etcd"], partial(Etcd3Client, timeout=TIMEOUT_SECONDS))

    @staticmethod
    def of_chaos() -> "Cluster":
        """The cluster that `quorate chaos` names in the environment."""
        addresses = {name: os.environ[f"CHAOS_{name.upper()}"].split(",") for name in PROTOCOLS}
        return Cluster(addresses, os.environ["CHAOS_QUORATE"], Path(os.environ["CHAOS_DIR"]))

    @contextmanager
    def transaction(self) -> Iterator[Sql]:
        """A transaction. libpq would wait for ever for a frozen node, so a timer hangs up."""
        with self.sql() as sql, socket.socket(fileno=os.dup(sql.fileno())) as line:
            timer = threading.Timer(TIMEOUT_SECONDS, line.shutdown, [socket.SHUT_RDWR])
            timer.start()
            try:
                with sql.transaction():
                    yield sql
            finally:
                timer.cancel()

    def rows(self, query: str, *values: object) -> list[dict[str, Any]]:
        with self.transaction() as sql:
            return sql.execute(query, values).fetchall()

    def shuffled(self, protocol: str) -> str:
        return ",".join(random.sample(self.addresses[protocol], len(self.addresses[protocol])))

    def quorate(self, *words: str, timeout: float = 30) -> str:
        """Runs an operator's command."""
        command = [self.binary, *words, "--endpoints", self.shuffled("etcd")]
        # Older releases do not tell these ports.
        if words[:2] == ("topics", "create"):
            command += ["--kafka", self.shuffled("kafka")]
        elif words[0] == "queue":
            command += ["--temporal", self.shuffled("temporal")]
        return subprocess.check_output(command, text=True, timeout=timeout)


def open_sql(host: str, port: int) -> Sql:
    place = f"host={host} port={port} user=postgres connect_timeout={TIMEOUT_SECONDS}"
    return psycopg.connect(place, autocommit=True, row_factory=dict_row)


def open_redis(host: str, port: int, database: int = 0) -> redis.Redis:
    once = Retry(NoBackoff(), 0)  # the next try goes to another node
    return redis.Redis(
        host, port, database, socket_timeout=TIMEOUT_SECONDS, retry=once, decode_responses=True
    )


Result = TypeVar("Result")


def repeated(call: Callable[[], Result], seconds: float = 60) -> Result:
    """Repeats a call until it succeeds, with exponential backoff and jitter."""
    give_up, pause = time.monotonic() + seconds, 0.02
    while True:
        try:
            return call()
        except TRANSIENT:
            if time.monotonic() > give_up:
                raise
            time.sleep(random.uniform(0, pause))
            pause = min(2 * pause, 0.5)
