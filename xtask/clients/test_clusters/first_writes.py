"""One write in each of the six protocols, by stock clients that get the variables of `quorate dev`.

As a program, it makes them in its own cluster, and fails if another program has been there.
"""

import asyncio
import os
from collections.abc import Callable, Mapping

import boto3
import confluent_kafka
import etcd3gw
import psycopg
import redis
from botocore.config import Config
from temporalio.client import Client

Variables = Mapping[str, str]
SECONDS = 60
SESSION = boto3.Session("quorate", "quorate-secret", region_name="us-east-1")


def s3_client(endpoint: str):
    return SESSION.client("s3", endpoint_url=endpoint, config=Config(retries={"total_max_attempts": 1}))


def to_postgres(variables: Variables) -> None:
    with psycopg.connect(variables["DATABASE_URL"]) as connection:
        connection.execute("create table first (id int); insert into first values (1)")


def to_kafka(variables: Variables) -> None:
    producer = confluent_kafka.Producer({"bootstrap.servers": variables["KAFKA_BOOTSTRAP_SERVERS"]})
    answers = []
    producer.produce("first", b"1", on_delivery=lambda error, it: answers.append((error, it.offset())))
    producer.flush(SECONDS)
    assert answers == [(None, 0)], answers


def to_redis(variables: Variables) -> None:
    assert redis.from_url(variables["REDIS_URL"]).incr("first") == 1


def to_s3(variables: Variables) -> None:
    client = s3_client(variables["AWS_ENDPOINT_URL"])
    client.create_bucket(Bucket="first")
    client.put_object(Bucket="first", Key="1", Body=b"1", IfNoneMatch="*")


def to_etcd(variables: Variables) -> None:
    host, port = variables["ETCD_ENDPOINTS"].split(",")[0].split(":")
    assert etcd3gw.client(host, port, api_path="/v3/").create("first", "1")


def to_temporal(variables: Variables) -> None:
    async def start() -> None:
        client = await Client.connect(variables["TEMPORAL_ADDRESS"])
        await client.start_workflow("First", id="first", task_queue="first")

    asyncio.run(start())


# By server: the variable that ends with its port, and the write.
WRITES: dict[str, tuple[str, Callable[[Variables], None]]] = {
    "PostgreSQL": ("PGPORT", to_postgres),
    "Kafka": ("KAFKA_BOOTSTRAP_SERVERS", to_kafka),
    "Redis": ("REDIS_URL", to_redis),
    "S3": ("AWS_ENDPOINT_URL", to_s3),
    "etcd": ("ETCD_ENDPOINTS", to_etcd),
    "Temporal": ("TEMPORAL_ADDRESS", to_temporal),
}

if __name__ == "__main__":
    for _, write in WRITES.values():
        write(os.environ)
