"""All six services with stock clients: quorate dev --init seed.sh -- pytest python"""

import asyncio
import os
import uuid

import boto3
import confluent_kafka
import etcd3gw
import psycopg
import pytest
import redis
from temporalio.client import Client


@pytest.fixture
def database():
    """A copy of the seeded database for each test."""
    name = f"test_{uuid.uuid4().hex}"
    with psycopg.connect(os.environ["DATABASE_URL"], dbname="template1", autocommit=True) as admin:
        admin.execute(f"create database {name} template postgres")
        with psycopg.connect(os.environ["DATABASE_URL"], dbname=name) as connection:
            yield connection
        admin.execute(f"drop database {name}")


@pytest.mark.parametrize("item", ["tea", "coffee"])
def test_each_test_has_its_own_tables(database, item):
    added = database.execute("insert into orders (item) values (%s) returning id", [item])
    assert added.fetchone() == (1,)
    database.commit()


def test_redis():
    assert redis.from_url(os.environ["REDIS_URL"]).incr("visits") == 1


def test_s3():
    s3 = boto3.client("s3")
    s3.put_object(Bucket="invoices", Key="7.txt", Body=b"paid")
    assert s3.get_object(Bucket="invoices", Key="7.txt")["Body"].read() == b"paid"


def test_kafka():
    servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    producer = confluent_kafka.Producer(servers)
    producer.produce("orders", b"tea")
    assert producer.flush(30) == 0
    consumer = confluent_kafka.Consumer({**servers, "group.id": "test"})
    consumer.assign([confluent_kafka.TopicPartition("orders", 0, 0)])
    assert consumer.poll(30).value() == b"tea"
    consumer.close()


def test_etcd():
    host, port = os.environ["ETCD_ENDPOINTS"].split(",")[0].split(":")
    etcd = etcd3gw.client(host, port, api_path="/v3/")
    etcd.put("flag", "on")
    assert etcd.get("flag") == [b"on"]


def test_temporal():
    async def start():
        client = await Client.connect(os.environ["TEMPORAL_ADDRESS"])
        workflow = await client.start_workflow("Ship", id="order-7", task_queue="shipping")
        return await workflow.describe()

    assert asyncio.run(start()).status.name == "RUNNING"
