"""Members of an older release are upgraded one by one, while clients of every protocol write.

Usage: all_protocols.py OLD NEW DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`. If OLD
serves fewer protocols, only their clients write.
"""

import asyncio
import collections
import itertools
import os
import signal
import subprocess
import sys
import threading
import time
import urllib.error
from http import HTTPStatus

import psycopg
import redis
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import PORTS, Cluster, until
from report import equal, run
from temporalio.client import Client
from temporalio.exceptions import WorkflowAlreadyStartedError
from temporalio.service import RPCError, RPCStatusCode

OLD, NEW, DIRECTORY, FIRST_PORT = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
# What clients may see of a member that stops: lost connections, and errors after which docs/use/postgresql.md
# and Redis' clients say to try again. Releases up to level 4 cancel a running statement (57014).
REPEATABLE_STATES = {"40001", "57014", "57P01", "57P02", "57P03"}
REPEATABLE_WORDS = ("LOADING", "TRYAGAIN", "CLUSTERDOWN", "MASTERDOWN")
TIMEOUT = 60


class Keys:
    """Puts keys over etcd's JSON gateway, or by etcdctl where a release has none."""

    def write(self, node, number):
        try:
            node.call("kv/put", timeout=5, key=b"%d" % number, value=b"%d" % number)
        except urllib.error.HTTPError as error:
            if error.code != HTTPStatus.NOT_IMPLEMENTED:
                raise
            self.write_by_etcdctl(node, str(number))

    @staticmethod
    def write_by_etcdctl(node, number):
        """As a process of its own, which says why it failed."""
        command = ["etcdctl", "--endpoints", node.at["etcd"], "--command-timeout", "5s"]
        put = subprocess.run([*command, "put", number, number], capture_output=True, text=True,
                             env={**os.environ, "ETCDCTL_API": "3"}, check=False)
        if put.returncode != 0:
            raise urllib.error.URLError(put.stderr.strip().splitlines()[-1])

    def forget(self):
        """The next write opens a new connection."""

    @staticmethod
    def read(node):
        found = node.call("kv/range", key=b"0", range_end=b":", limit=0)["kvs"]
        return len(found)


class Rows:
    """Inserts rows, which are there already if an answer was lost."""

    def __init__(self):
        self.connection = None

    def write(self, node, number):
        if self.connection is None:
            self.connection = connect(node)
        self.connection.execute("insert into t values (%s) on conflict do nothing", [number])

    def forget(self):
        if self.connection is not None:
            self.connection.close()
        self.connection = None

    @staticmethod
    def read(node):
        with connect(node) as connection:
            return connection.execute("select count(*) from t").fetchone()[0]


class Fields:
    """Sets fields of a Redis hash."""

    def __init__(self):
        self.client = None

    def write(self, node, number):
        if self.client is None:
            self.client = connect_redis(node)
        self.client.hset("hash", number, number)

    def forget(self):
        self.client = None

    @staticmethod
    def read(node):
        return connect_redis(node).hlen("hash")


class AvailableFields(Fields):
    """The same in an available database."""

    def write(self, node, number):
        if self.client is None:
            self.client = connect_redis(node, 8)
        self.client.hset("hash", number, number)

    @staticmethod
    def read(node):
        return connect_redis(node, 8).hlen("hash")


class Workflows:
    """Starts workflows and signals them. No worker runs, so all stay open."""

    def __init__(self):
        self.loop, self.client = asyncio.new_event_loop(), None

    def write(self, node, number):
        try:
            self.loop.run_until_complete(asyncio.wait_for(self.start(node, f"order-{number}"), 5))
        except RuntimeError as error:  # the SDK did not get a connection
            raise ConnectionError(str(error)) from error

    async def start(self, node, name):
        self.client = self.client or await Client.connect(node.at["temporal"])
        try:
            await self.client.start_workflow("Order", id=name, task_queue="orders")
        except WorkflowAlreadyStartedError:
            pass
        await self.client.get_workflow_handle(name).signal("pay")

    def forget(self):
        self.client = None

    @staticmethod
    def read(node):
        async def count():
            client = await Client.connect(node.at["temporal"])
            return (await client.count_workflows()).count

        return asyncio.run(count())


def connect(node):
    host, port = node.at["postgres"].split(":")
    return psycopg.connect(host=host, port=port, user="postgres", dbname="postgres",
                           autocommit=True, connect_timeout=5)


def connect_redis(node, database=0):
    host, port = node.at["redis"].split(":")
    return redis.Redis(host=host, port=int(port), db=database, socket_timeout=5, retry=None)


def is_repeatable(error):
    """Whether a client may see this error while members are replaced."""
    if isinstance(error, psycopg.Error):
        return error.sqlstate is None or error.sqlstate in REPEATABLE_STATES
    if isinstance(error, urllib.error.HTTPError):
        return error.code in (503, 504)
    if isinstance(error, RPCError):
        return error.status in (RPCStatusCode.UNAVAILABLE, RPCStatusCode.CANCELLED)
    if isinstance(error, redis.ResponseError):
        return str(error).startswith(REPEATABLE_WORDS)
    return isinstance(error, (OSError, redis.ConnectionError, redis.TimeoutError))


class Load:
    """Clients that go to the next member after an error, and repeat what failed."""

    def __init__(self, cluster, kinds):
        self.cluster, self.stopping = cluster, threading.Event()
        self.counts, self.seen, self.failures = collections.Counter(), collections.Counter(), []
        self.longest = collections.Counter()
        works = [lambda kind=kind: self.repeat(kind()) for kind in kinds]
        if Rows in kinds:
            works.append(self.produce)
        self.threads = [threading.Thread(target=self.guard, args=[work], daemon=True)
                        for work in works]
        for thread in self.threads:
            thread.start()

    def guard(self, work):
        try:
            work()
        except Exception as error:  # noqa: BLE001 (any failure is the check's result)
            self.failures.append(f"{type(error).__name__}: {error}")

    def repeat(self, client):
        name, place = type(client).__name__, 0
        for number in itertools.count():
            if self.stopping.wait(0.005):
                return
            began = time.monotonic()
            while True:
                try:
                    client.write(self.cluster.nodes[place], number)
                    break
                except Exception as error:
                    if not is_repeatable(error) or time.monotonic() - began > TIMEOUT:
                        raise
                    self.seen[f"{name}: {type(error).__name__}"] += 1
                    client.forget()
                    place = (place + 1) % len(self.cluster.nodes)
                    time.sleep(0.1)
            self.longest[name] = max(self.longest[name], time.monotonic() - began)
            self.counts[name] += 1

    def produce(self):
        producer = Producer({"bootstrap.servers": self.cluster.all("kafka"), "log_level": 0,
                             "enable.idempotence": True, "linger.ms": 5})

        def answered(error, _):
            if error:
                self.failures.append(str(error))
            else:
                self.counts["Records"] += 1

        for number in itertools.count():
            if self.stopping.wait(0.002):
                break
            producer.produce("records", b"%d" % number, partition=0, on_delivery=answered)
            producer.poll(0)
        if producer.flush(TIMEOUT):
            self.failures.append("some records are never answered")

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        equal(self.failures, [])


def read_records(cluster):
    reader = Consumer({"bootstrap.servers": cluster.all("kafka"), "log_level": 0,
                       "group.id": "upgrade", "enable.partition.eof": True})
    reader.assign([TopicPartition("records", 0, 0)])
    records = []
    while True:
        for message in reader.consume(1000, 1):
            if message.error():
                reader.close()
                return records
            records.append(int(message.value()))


def faces_of(binary):
    options = subprocess.run([binary, "start", "--help"], check=True, capture_output=True).stdout
    return tuple(face for face in PORTS if f"--{face}".encode() in options)


def create(cluster):
    """A topic and a table."""
    # Older releases can lose the request for the first topic while their nodes are still starting.
    time.sleep(6)
    admin = AdminClient({"bootstrap.servers": cluster.all("kafka"), "log_level": 0})
    admin.create_topics([NewTopic("records", 1)])["records"].result(60)
    with connect(cluster.nodes[0]) as connection:
        connection.execute("create table t (id int primary key)")


def an_upgrade_under_load_loses_nothing():
    cluster = Cluster(OLD, DIRECTORY, FIRST_PORT, 3)
    cluster.faces = faces_of(OLD)
    has_tables = "postgres" in cluster.faces
    with cluster:
        kinds = [Keys]
        if has_tables:
            create(cluster)
            kinds += [Rows, Fields]
        # Available databases came with the same release.
        if "temporal" in cluster.faces:
            connect_redis(cluster.nodes[0]).config_set("database-8", "available w=1")
            kinds += [AvailableFields, Workflows]
        load = Load(cluster, kinds)
        time.sleep(3)
        cluster.binary, cluster.faces = NEW, PORTS
        for node in cluster.nodes:
            before = load.counts.copy()
            node.process.send_signal(signal.SIGTERM)
            node.process.wait(60)
            node.start()
            until(node.has_caught_up, 60, f"{node.name} has not caught up")

            def goes_on(before=before):
                return load.failures or all(load.counts[kind] > before[kind] + 50 for kind in before)

            until(goes_on, TIMEOUT, f"clients stand still after {node.name}: {load.counts}")
            equal(load.failures, [])
        time.sleep(3)
        load.stop()
        # Available databases agree a moment later.
        time.sleep(1)
        print(f"{dict(load.counts)}, seen {dict(load.seen)}, longest {dict(load.longest)}")
        for kind in kinds:
            equal([kind.read(node) for node in cluster.nodes], [load.counts[kind.__name__]] * 3)
        if has_tables:
            equal(read_records(cluster), list(range(load.counts["Records"])))
        else:
            create(cluster)


if __name__ == "__main__":
    run([an_upgrade_under_load_loses_nothing])
