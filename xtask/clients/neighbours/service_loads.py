"""For each service, a small request and a bulk request, with stock clients.

Each function takes a node's addresses, and returns a function that sends one request or raises an
error. Those of floods return the bytes that they have written.
"""

import asyncio
import base64
import http.client
import json
import os
import time
import uuid

import boto3
import psycopg
import redis
from botocore.config import Config
from confluent_kafka import Producer
from temporalio.client import Client

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
LEASE_SECONDS = 5


def etcd_client(at):
    connection = http.client.HTTPConnection(at["etcd"], timeout=60)

    def call(path, **fields):
        connection.request("POST", f"/v3/{path}", json.dumps(fields))
        answer = connection.getresponse()
        body = answer.read()
        assert answer.status == 200, body
        return json.loads(body)

    return call


def sql_client(at):
    return psycopg.connect(f"postgresql://postgres@{at['postgres']}/postgres", autocommit=True)


def redis_client(at):
    return redis.Redis.from_url(f"redis://{at['redis']}", retry=None, socket_timeout=60)


def s3_client(at):
    return boto3.session.Session().client(
        "s3", endpoint_url=f"http://{at['s3']}", aws_access_key_id="any",
        aws_secret_access_key="any", region_name="us-east-1",
        config=Config(retries={"total_max_attempts": 1}))


def put(at, size=8):
    call, value = etcd_client(at), base64.b64encode(os.urandom(size)).decode()
    return lambda: call("kv/put", key=value[:8], value=value) and size


def renew(at):
    call = etcd_client(at)
    lease = call("lease/grant", TTL=LEASE_SECONDS)["ID"]

    def request():
        assert call("lease/keepalive", ID=lease)["result"].get("TTL"), "the lease is lost"

    return request


def produce(at, size=8, records=1):
    settings = {"bootstrap.servers": at["kafka"], "log_level": 0, "retries": 0}
    producer, value = Producer(settings), os.urandom(size)

    def request():
        errors, first = [], time.monotonic_ns()
        for number in range(first, first + records):
            producer.produce("events", value, partition=number % 3,
                             on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(60) == 0 and not any(errors), set(map(str, errors))
        return size * records

    return request


def set_key(at, size=8):
    client, value = redis_client(at), os.urandom(size)
    return lambda: client.set(value[:8], value) and size


def upload(at, size=8):
    client, value = s3_client(at), os.urandom(size)
    return lambda: client.put_object(Bucket="uploads", Key=value[:8].hex(), Body=value) and size


def insert(at, size=8):
    client, value = sql_client(at), os.urandom(size)
    return lambda: client.execute("insert into notes values (%s, %s)", (uuid.uuid4(), value))


def copy(at, size=20_000, rows=500):
    client, value = sql_client(at), os.urandom(size // 2).hex()

    def request():
        with client.cursor().copy("copy pages from stdin") as rest:
            for _ in range(rows):
                rest.write(f"{uuid.uuid4()}\t{value}\n")
        return size * rows

    return request


def start_workflow(at):
    run = asyncio.new_event_loop().run_until_complete
    client = run(Client.connect(at["temporal"]))
    return lambda: run(client.start_workflow("Order", id=str(uuid.uuid4()), task_queue="orders"))


SMALL = {"etcd": put, "lease": renew, "Kafka": produce, "Redis": set_key, "S3": upload,
         "SQL": insert, "Temporal": start_workflow}
# With the number of clients.
FLOODS = {"Kafka": (2, lambda at: produce(at, 100_000, 150)),
          "S3": (4, lambda at: upload(at, 8 << 20)),
          "Redis": (100, lambda at: set_key(at, 100_000)),
          "SQL": (2, copy),
          "etcd": (30, lambda at: put(at, 300_000))}
