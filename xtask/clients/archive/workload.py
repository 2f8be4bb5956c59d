"""Writers whose writes depend on each other across services, and the check of a restored copy.

A relay writes each id to one service after the other, through different nodes. A booker commits
Kafka transactions over all partitions. A teller moves money between two Raft groups, with an order
and its outbox message. A copy is of one instant if no write that it lacks was acknowledged before
one that it has began.
"""

import base64
import contextlib
import functools
import itertools
import math
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import file_cluster
import redis
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Producer,
    TopicPartition,
)
from nodes import until
from psycopg.errors import SerializationFailure
from report import equal
from scene import TIMEOUT
from service_loads import etcd_client, redis_client, sql_client

PARTITIONS = 3
RELAYS, BOOKERS, TELLERS = 3, 2, 2
KAFKA = {"log_level": 0, "retry.backoff.ms": 10, "reconnect.backoff.max.ms": 500}

creating_s3 = threading.Lock()


def s3_client(at, attempts=1):
    """All clients share boto3's default session, which is costly to create and not thread-safe."""
    with creating_s3:
        return file_cluster.client(at["s3"], attempts=attempts)


def put_key(at, key):
    """On a new connection, since this client does not reopen an idle one that a node has closed."""
    etcd_client(at)("kv/put", key=base64.b64encode(key.encode()).decode())


def slots_client(at):
    return redis.RedisCluster.from_url(f"redis://{at['redis-cluster']}", socket_timeout=60)


def booker(number, at):
    """It ends the open transaction of its predecessor."""
    own = {"bootstrap.servers": at["kafka"], "transactional.id": f"booker-{number}", "linger.ms": 0}
    producer = Producer(KAFKA | own)
    producer.list_topics("bookings", 10)
    producer.init_transactions(60)
    return producer


def book(producer, key):
    producer.begin_transaction()
    for partition in range(PARTITIONS):
        producer.produce("bookings", key, partition=partition)
    producer.commit_transaction(60)


def transfer(account, sql, key):
    while True:
        with contextlib.suppress(SerializationFailure), sql.transaction():
            return sql.execute(f"""update debits set cents = cents + 1 where id = {account};
                                   update credits set cents = cents + 1 where id = {account};
                                   insert into orders values ('{key}');
                                   select quorate.send('events', '{account}', '{key}')""")


# For each kind of write: how to connect, and how to write an id.
RELAY = {
    "row": (sql_client, lambda sql, key: sql.execute("insert into jobs values (%s)", [key])),
    "member": (redis_client, lambda client, key: client.sadd("jobs", key)),
    "key": (lambda at: at, put_key),
    "object": (s3_client, lambda s3, key: s3.put_object(Bucket="jobs", Key=key, Body=key)),
    "slot": (slots_client, lambda client, key: client.sadd("jobs", key)),
}


def records(node, topic):
    """The committed values."""
    own = {"bootstrap.servers": node.at["kafka"], "group.id": "audit", "enable.auto.commit": False,
           "enable.partition.eof": True, "fetch.wait.max.ms": 10, "fetch.queue.backoff.ms": 10}
    with contextlib.closing(Consumer(KAFKA | own)) as reader:
        unread = set(reader.list_topics(topic, TIMEOUT).topics[topic].partitions)
        reader.assign([TopicPartition(topic, part, OFFSET_BEGINNING) for part in unread])
        while unread:
            record = reader.poll(TIMEOUT)
            assert record is not None, f"the partitions {unread} of {topic} cannot be read"
            if not record.error():
                yield record.value()
            elif record.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(record.partition())


class Workload:
    """Writes while it is entered. Each writer rests for `pause` seconds after each id.

    `short_relays` adds relays with only some kinds of writes, which notice smaller skews.
    """

    def __init__(self, cluster, pause, short_relays=()):
        self.nodes, self.pause, self.stop = cluster.nodes, pause, threading.Event()
        # The times of writes, by kind and id.
        self.begun, self.acknowledged, self.failures = {}, {}, []
        writers = [RELAY] * RELAYS
        writers += [{kind: RELAY[kind] for kind in kinds} for kinds in short_relays]
        writers += [{"booking": (functools.partial(booker, n), book)} for n in range(BOOKERS)]
        writers += [{"order": (sql_client, functools.partial(transfer, n))} for n in range(TELLERS)]
        self.threads = [threading.Thread(target=self.write, args=writer, daemon=True)
                        for writer in enumerate(writers)]
        self.last_success = {kind: 0 for writer in writers for kind in writer}
        for topic in ("bookings", "events"):
            cluster.succeeds("topics", "create", topic, "--partitions", str(PARTITIONS))
        s3_client(self.nodes[0].at).create_bucket(Bucket="jobs")
        with sql_client(self.nodes[0].at) as sql:
            for table in ("jobs", "orders"):
                sql.execute(f"create table {table} (id text primary key)")
            for table in ("debits", "credits"):
                sql.execute(f"create table {table} (id int primary key, cents int)")
                sql.execute(f"insert into {table} select generate_series(0, {TELLERS}), 0")
            groups = "select distinct groupid from quorate_shards where tablename ~ 'debit|credit'"
            if len(self.nodes) > 1 and sql.execute(groups).rowcount == 1:
                sql.execute("alter table credits move")

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.advance()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join(TIMEOUT)

    def advance(self):
        """Waits for a new write of each kind."""
        now = time.time()
        try:
            until(lambda: min(self.last_success.values()) > now, TIMEOUT, "a writer is stuck")
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.failures[-3:]}") from None

    def write(self, writer, kinds):
        clients, turns = {}, itertools.count(writer)
        for key in (f"id-{writer}-{number}" for number in itertools.count()):
            for kind, (connect, write) in kinds.items():
                try:
                    if kind not in clients:
                        clients[kind] = connect(self.nodes[next(turns) % len(self.nodes)].at)
                    self.begun[kind, key] = time.time()
                    write(clients[kind], key)
                    self.acknowledged[kind, key] = self.last_success[kind] = time.time()
                except Exception as error:  # noqa: BLE001 (each client has errors of its own)
                    self.failures.append(f"{kind} {key}: {error!r}")
                    clients.pop(kind, None)
                    self.stop.wait(0.2)
            if self.stop.wait(self.pause):
                return

    def check(self, copy, earliest, latest=math.inf):
        """Starts a restored cluster. It must be of one instant between the two times."""
        with copy:
            found, anomalies = contents(copy.nodes[0])
            anomalies += self.out_of_order(found, earliest, latest)
            assert not anomalies, "; ".join(anomalies)

    def out_of_order(self, found, earliest, latest):
        began, newest = max((self.begun[write], write) for write in found)
        missing = [(at, write) for write, at in self.acknowledged.items() if write not in found]
        ended, oldest = min(missing, default=(math.inf, None))
        if ended < began:
            yield f"it has {newest}, but not {oldest} from {began - ended:.3f} s before"
        if ended < earliest:
            yield f"it lacks {oldest} from {earliest - ended:.3f} s before the instant"
        if began > latest:
            yield f"it has {newest} from {began - latest:.3f} s after the instant"


def delivered_events(node, sql):
    """Records of one key arrive in commit order, so a last one shows that the outbox is empty."""
    def all_events():
        events = Counter(map(bytes.decode, records(node, "events")))
        return events["last"] >= TELLERS and events

    for account in range(TELLERS):
        sql.execute(f"select quorate.send('events', '{account}', 'last')")
    return until(all_events, TIMEOUT, "the outbox is stuck") - Counter(last=TELLERS)


def contents(node):
    """The writes that a cluster has, and what is wrong with its transactions."""
    with ThreadPoolExecutor() as threads, sql_client(node.at) as sql:
        bookers = threads.map(booker, range(BOOKERS), itertools.repeat(node.at))
        rows, orders = ([key for (key,) in sql.execute(f"select id from {table}")]
                        for table in ("jobs", "orders"))
        sums = [sql.execute(f"select sum(cents) from {table}").fetchone()[0]
                for table in ("debits", "credits")]
        events = delivered_events(node, sql)
        list(bookers)
    bookings = Counter(map(bytes.decode, records(node, "bookings")))
    s3, keys = s3_client(node.at), node.call("kv/range", key=b"id-", range_end=b"id.")
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="jobs")
    objects = [it["Key"] for page in pages for it in page.get("Contents", [])]
    for key in sorted(objects, key=lambda key: int(key.split("-")[2]))[-2 * RELAYS:]:
        equal(s3.get_object(Bucket="jobs", Key=key)["Body"].read().decode(), key)
    found = {"row": rows, "order": orders, "booking": bookings, "object": objects,
             "key": [base64.b64decode(it["key"]).decode() for it in keys.get("kvs", [])],
             "member": map(bytes.decode, redis_client(node.at).smembers("jobs")),
             "slot": map(bytes.decode, slots_client(node.at).smembers("jobs"))}
    wrong = {"torn Kafka transactions": [key for key, n in bookings.items() if n != PARTITIONS],
             "events that are doubled or have no order": list(events - Counter(orders)),
             "orders without events": list(Counter(orders) - events),
             f"balances after {len(orders)} transfers": [it for it in sums if it != len(orders)]}
    return ({(kind, key) for kind, keys in found.items() for key in keys},
            [f"{what}: {which[:3]}" for what, which in wrong.items() if which])
