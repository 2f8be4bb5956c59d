"""Writes numbers to every service, and checks that each acknowledged one is there exactly once.

No number is sent twice, and where a service allows it, a write that is applied twice shows.
"""

import asyncio
import itertools
import json
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable

import access
import redis
from confluent_kafka import Producer
from nodes import until
from scene import TIMEOUT, record, recorded, remembered
from temporalio.client import Client

PAUSE_SECONDS = 0.25
ACTIVE_ACTIVE_DATABASE, QUORUM_VIEW = 9, 10
LISTS = 16


class Rows:
    def __init__(self, host: str) -> None:
        self.client = access.sql(host=host)
        self.client.execute(f"set statement_timeout = '{access.TIMEOUT_SECONDS}s'")

    def write(self, number: int) -> None:
        self.client.execute("insert into ledger values (gen_random_uuid(), %s)", [number])

    def read(self) -> Iterable:
        return [number for (number,) in self.client.execute("select number from ledger")]


class Records:
    def __init__(self, host: str) -> None:
        options = {"enable.idempotence": True, "message.timeout.ms": 1000 * access.TIMEOUT_SECONDS}
        self.client = Producer(access.kafka_options(host) | options)

    def write(self, number: int) -> None:
        errors = []
        self.client.produce("ledger", str(number), partition=number % 3,
                            on_delivery=lambda error, _: errors.append(error))
        self.client.flush(access.TIMEOUT_SECONDS)
        assert errors == [None], errors or "no response"

    def read(self) -> Iterable:
        return access.topic_values("ledger")


class Lists:
    def __init__(self, host: str) -> None:
        self.client = access.keys(host=host)

    def write(self, number: int) -> None:
        self.client.rpush(f"ledger:{number % LISTS}", number)

    def read(self) -> Iterable:
        return [it for part in range(LISTS) for it in self.client.lrange(f"ledger:{part}", 0, -1)]


class SlotLists(Lists):
    def __init__(self, host: str) -> None:
        port = access.PORTS["redis-cluster"]
        self.client = redis.RedisCluster(host, port, **access.redis_options())


class Strings:
    def __init__(self, host: str) -> None:
        self.client = access.keys(QUORUM_VIEW, host)

    def write(self, number: int) -> None:
        self.client.set(number, "")

    def read(self) -> Iterable:
        return self.client.keys()


class Keys:
    def __init__(self, host: str) -> None:
        self.client = access.etcd(host)

    def write(self, number: int) -> None:
        self.client.put(f"ledger/{number}", str(number))

    def read(self) -> Iterable:
        found = self.client.get_prefix("ledger/")
        return [value for value, key in found for _ in range(int(key["version"]))]


class Objects:
    def __init__(self, host: str) -> None:
        self.client = access.s3(host)

    def write(self, number: int) -> None:
        self.client.put_object(Bucket="ledger", Key=str(number), Body=str(number))

    def read(self) -> Iterable:
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket="ledger")
        return [it["Key"] for page in pages for it in page.get("Contents", [])]


class Workflows:
    def __init__(self, host: str) -> None:
        connect = Client.connect(f"{host}:{access.PORTS['temporal']}", **access.temporal_options())
        self.client = asyncio.run(asyncio.wait_for(connect, access.TIMEOUT_SECONDS))

    def write(self, number: int) -> None:
        start = self.client.start_workflow("Ledger", id=str(number), task_queue="ledger")
        asyncio.run(asyncio.wait_for(start, access.TIMEOUT_SECONDS))

    def read(self) -> Iterable:
        async def listed() -> list[str]:
            return [run.id async for run in self.client.list_workflows("WorkflowType = 'Ledger'")]

        return asyncio.run(listed())


SERVICES = {"SQL": Rows, "Kafka": Records, "Redis": Lists, "Redis Cluster": SlotLists,
            "active-active": Strings, "etcd": Keys, "S3": Objects, "Temporal": Workflows}


def create(host: str = access.PROXY) -> None:
    with access.sql(host=host) as sql:
        sql.execute("create table ledger (id uuid primary key, number bigint)")
    access.create_topic("ledger", host)
    access.s3(host, TIMEOUT).create_bucket(Bucket="ledger")
    keys = access.keys(host=host)
    keys.config_set(f"database-{ACTIVE_ACTIVE_DATABASE}", "available w=1")
    keys.config_set(f"database-{QUORUM_VIEW}", f"view-of {ACTIVE_ACTIVE_DATABASE} w=quorum r=quorum")


class Ledger:
    def __init__(self) -> None:
        self.stopped, self.last_success = threading.Event(), dict.fromkeys(SERVICES, 0.0)
        self.threads = [threading.Thread(target=self.write, args=[name], daemon=True)
                        for name in SERVICES]
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.stopped.set()
        for thread in self.threads:
            thread.join(TIMEOUT)

    def write(self, service: str) -> None:
        client = None
        # Later than all numbers of an interrupted run.
        for number in itertools.count(time.time_ns() // 1_000_000):
            if self.stopped.wait(PAUSE_SECONDS):
                return
            began, error = time.time(), None
            try:
                client = client or SERVICES[service](access.PROXY)
                client.write(number)
                self.last_success[service] = began
            except Exception as failure:  # noqa: BLE001 - each client has its own errors
                client, error = None, f"{type(failure).__name__}: {failure}"[:300]
            record("writes", service=service, number=number, began=began, error=error)

    def advance(self) -> None:
        """Returns once each service has acknowledged a write that began after this call."""
        now = time.time()
        for name in SERVICES:
            until(lambda name=name: self.last_success[name] > now, TIMEOUT, f"{name} is down")


def changed_numbers() -> Iterable:
    return [json.loads(value)["after"]["number"] for value in access.topic_values("ledger_changes")]


def missing(name: str, owed: set[int], read: Callable[[], Iterable]) -> list[int]:
    found = Counter(map(int, read()))
    doubled = [number for number, count in found.items() if count > 1]
    assert not doubled, f"{name} has {len(doubled)} writes twice: {doubled[:3]}"
    return sorted(owed - set(found))


def audit() -> int:
    """Returns the number of acknowledged writes."""
    owed = {name: set() for name in SERVICES}
    for write in recorded("writes"):
        if not write["error"]:
            owed[write["service"]].add(write["number"])
    for name, service in SERVICES.items():
        lost = missing(name, owed[name], service(access.PROXY).read)
        assert owed[name] and not lost, f"{name} has lost {len(lost)} writes: {lost[:3]}"
    if remembered("changefeed"):
        until(lambda: not missing("the changefeed", owed["SQL"], changed_numbers), TIMEOUT,
              "the changefeed lacks rows")
    return sum(map(len, owed.values()))
