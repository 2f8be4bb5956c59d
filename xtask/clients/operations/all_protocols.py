"""A client for each protocol. Each writes values of 16 KiB, and reads all of them again."""

import asyncio
import base64
import os
import urllib.request
from collections.abc import Callable
from datetime import timedelta

import confluent_kafka
import psycopg
import redis
from nodes import Node
from report import equal
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

VALUE_BYTES = 16 << 10
# Values in one request.
BATCH = 16
# A workflow costs as much processor time as so many values.
VALUES_PER_WORKFLOW = 64


def value() -> bytes:
    """It cannot be compressed."""
    return os.urandom(VALUE_BYTES)


def keys(node: Node, count: int) -> None:
    def put(key: bytes) -> dict[str, object]:
        fields = {"key": key, "value": value()}
        return {"request_put": {name: base64.b64encode(it).decode() for name, it in fields.items()}}

    batches = range(count // BATCH)
    for batch in batches:
        node.call("kv/txn", success=[put(b"%d/%d" % (batch, n)) for n in range(BATCH)])
    for batch in batches:
        found = node.call("kv/range", key=b"%d/" % batch, range_end=b"%d0" % batch)
        equal(len(found["kvs"]), BATCH)


def topics(node: Node, count: int) -> None:
    servers = {"bootstrap.servers": node.at["kafka"]}
    producer, errors = confluent_kafka.Producer({**servers, "enable.idempotence": True}), []
    for number in range(count):
        producer.produce("records", value(), on_delivery=lambda error, _: errors.append(error))
        if number % BATCH == 0:
            producer.flush(60)
    equal((producer.flush(60), set(errors)), (0, {None}))
    consumer = confluent_kafka.Consumer(
        {**servers, "group.id": "readers", "auto.offset.reset": "earliest"})
    consumer.subscribe(["records"])
    for _ in range(count):
        record = consumer.poll(60)
        assert record is not None and not record.error(), "a record is missing"
    consumer.commit(asynchronous=False)
    consumer.close()


def tables(node: Node, count: int) -> None:
    with psycopg.connect(f"postgresql://postgres@{node.at['postgres']}/postgres",
                         autocommit=True) as session:
        session.execute("create table files (id bigserial primary key, content bytea)")
        insert = "insert into files (content) values " + ", ".join(["(%b)"] * BATCH)
        for _ in range(count // BATCH):
            session.execute(insert, [value() for _ in range(BATCH)])
        total = session.execute("select sum(length(content)) from files").fetchone()
        equal(total, (count * VALUE_BYTES,))


def structures(node: Node, count: int) -> None:
    client = redis.Redis.from_url(f"redis://{node.at['redis']}", socket_timeout=60)
    batches = [range(first, first + BATCH) for first in range(0, count, BATCH)]
    for batch in batches:
        client.mset({str(key): value() for key in batch})
    for batch in batches:
        equal({len(found) for found in client.mget(list(batch))}, {VALUE_BYTES})


def slots(node: Node, count: int) -> None:
    url = f"redis://{node.at['redis-cluster']}"
    client = redis.RedisCluster.from_url(url, socket_timeout=60)
    batches = [[f"{{{batch}}}{n}" for n in range(BATCH)] for batch in range(count // BATCH)]
    for batch in batches:
        client.mset({key: value() for key in batch})
    for batch in batches:
        equal({len(found) for found in client.mget(batch)}, {VALUE_BYTES})


def files(node: Node, count: int) -> None:
    def call(method: str, path: str, body: bytes | None = None) -> bytes:
        request = urllib.request.Request(f"http://{node.at['s3']}/{path}", body, method=method)
        request.add_header("Content-Type", "application/octet-stream")
        with urllib.request.urlopen(request, timeout=60) as answer:
            return bytes(answer.read())

    call("PUT", "files")
    names = [f"files/{batch}" for batch in range(count // BATCH)]
    for name in names:
        call("PUT", name, os.urandom(BATCH * VALUE_BYTES))
    for name in names:
        equal(len(call("GET", name)), BATCH * VALUE_BYTES)


@activity.defn
async def measure(content: bytes) -> int:
    return len(content)


@workflow.defn
class Measure:
    @workflow.run
    async def run(self, content: bytes) -> int:
        limit = timedelta(minutes=1)
        return await workflow.execute_activity(measure, content, start_to_close_timeout=limit)


def workflows(node: Node, count: int) -> None:
    async def run_all() -> None:
        client = await Client.connect(node.at["temporal"])
        async with Worker(client, task_queue="files", workflows=[Measure], activities=[measure],
                          workflow_runner=UnsandboxedWorkflowRunner()):
            for number in range(max(1, count // VALUES_PER_WORKFLOW)):
                name = f"measure-{number}"
                result = client.execute_workflow(Measure.run, value(), id=name, task_queue="files")
                equal(await result, VALUE_BYTES)

    asyncio.run(run_all())


# Each takes a node, and a number of values that is a multiple of `BATCH`.
CLIENTS: list[Callable[[Node, int], None]] = [
    keys, topics, tables, structures, slots, files, workflows]
