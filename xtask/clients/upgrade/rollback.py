"""The last release is upgraded, rolled back, upgraded again and finalized, while clients write.

Usage: rollback.py OLD NEW DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import json
import os
import signal
import time

import boto3
import botocore.config
import botocore.exceptions
import psycopg
import redis
from all_protocols import (
    DIRECTORY,
    FIRST_PORT,
    NEW,
    OLD,
    TIMEOUT,
    AvailableFields,
    Fields,
    Keys,
    Load,
    Rows,
    Workflows,
    connect,
    connect_redis,
    create,
    read_records,
)
from nodes import NEW_FACES, PORTS, Cluster, until
from report import equal, run

# No client reads the settings of the machine's user, or asks another address for a key.
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull,
               "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}


def s3(node):
    config = botocore.config.Config(retries={"total_max_attempts": 1}, read_timeout=10)
    return boto3.client("s3", endpoint_url=f"http://{node.at['s3']}", region_name="us-east-1",
                        config=config)


class Objects(Fields):
    """Puts objects into a bucket."""

    def write(self, node, number):
        self.client = self.client or s3(node)
        try:
            self.client.put_object(Bucket="lake", Key=str(number), Body=b"%d" % number)
        except botocore.exceptions.ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
                raise
            raise ConnectionError(str(error)) from error
        except botocore.exceptions.BotoCoreError as error:
            raise ConnectionError(str(error)) from error

    @staticmethod
    def read(node):
        pages = s3(node).get_paginator("list_objects_v2").paginate(Bucket="lake")
        return sum(page["KeyCount"] for page in pages)


def slots(node):
    host, port = node.at["redis-cluster"].split(":")
    return redis.RedisCluster(host=host, port=int(port), socket_timeout=5)


class SlotFields(Fields):
    """Sets fields of hashes at the port of Redis Cluster."""

    HASHES = 16

    def write(self, node, number):
        try:
            self.client = self.client or slots(node)
            self.client.hset(f"hash{number % self.HASHES}", number, number)
        except (redis.exceptions.RedisClusterException, redis.exceptions.ClusterError) as error:
            raise ConnectionError(str(error)) from error

    @classmethod
    def read(cls, node):
        client = slots(node)
        return sum(client.hlen(f"hash{number}") for number in range(cls.HASHES))


class Outbox(Rows):
    """Inserts rows, and writes one of etcd's keys in the same transaction."""

    def write(self, node, number):
        self.connection = self.connection or connect(node)
        self.connection.execute(
            "with new as (insert into sent values (%s) on conflict do nothing returning id) "
            "select quorate.put('sent/' || id, 'x') from new", [number])

    @staticmethod
    def read(node):
        found = node.call("kv/range", key=b"sent/", range_end=b"sent0").get("kvs", [])
        return sum(int(pair["version"]) for pair in found)


KINDS = [Keys, Rows, Fields, AvailableFields, Workflows, Objects, SlotFields, Outbox]

cluster = Cluster(OLD, DIRECTORY, FIRST_PORT, 3)
cluster.faces = (*PORTS, *NEW_FACES)
backup = cluster.directory / "unfinalized.backup"
before_backup = {}


def command(*words):
    return [*words, "--endpoints", cluster.all("etcd")]


def pending_upgrade():
    return json.loads(cluster.run(*command("status", "--json")))["upgrade"]


def prepare():
    create(cluster)
    first = cluster.nodes[0]
    connect_redis(first).config_set("database-8", "available w=2")
    s3(first).create_bucket(Bucket="lake")
    with connect(first) as connection:
        connection.execute("create table sent (id int primary key)")


def go_on(load, when):
    before = load.counts.copy()
    names = [kind.__name__ for kind in KINDS]
    until(lambda: load.failures or all(load.counts[name] > before[name] + 20 for name in names),
          TIMEOUT, f"clients stand still {when}")
    equal(load.failures, [])


def replace(load, binary, nodes, how=signal.SIGTERM):
    cluster.binary = binary
    for node in nodes:
        node.process.send_signal(how)
        node.process.wait(TIMEOUT)
        node.start()
        until(node.has_caught_up, TIMEOUT, f"{node.name} has not caught up")
        go_on(load, f"after {node.name}")


def new_features_wait_for_finalizing(node):
    """The old release could not read what they store."""
    lake, connection = s3(node), connect(node)
    rules = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]}
    uses = [
        lambda: lake.put_bucket_cors(Bucket="lake", CORSConfiguration=rules),
        lambda: lake.put_object(Bucket="lake", Key="new", ACL="public-read"),
        lambda: lake.put_object(Bucket="lake", Key="new", Tagging="a=b"),
        lambda: connection.execute("create changefeed feed for table sent"),
    ]
    with connection:
        for number, use in enumerate(uses):
            try:
                use()
            except (botocore.exceptions.ClientError, psycopg.Error) as error:
                assert "feature level 6" in str(error), error
            else:
                raise AssertionError(f"use {number} is not rejected")


def there_and_back(load):
    go_on(load, "at the start")
    replace(load, NEW, cluster.nodes[:2])
    refusal = cluster.refusal(*command("upgrade", "finalize"))
    assert "upgrade n3" in refusal or "older version" in refusal, refusal
    replace(load, NEW, cluster.nodes[2:])
    until(lambda: pending_upgrade()["can_finalize"], TIMEOUT, "finalizing is not due")
    if pending_upgrade()["in_force"] < 6:
        new_features_wait_for_finalizing(cluster.nodes[0])
    before_backup.update(load.counts)
    cluster.run(*command("snapshot", "save", backup))
    # The old release also reads a log that was not closed in order.
    replace(load, OLD, cluster.nodes[:1], signal.SIGKILL)
    replace(load, OLD, cluster.nodes[1:])
    replace(load, NEW, cluster.nodes)
    assert pending_upgrade() is not None, "the level has risen by itself"
    said = cluster.run(*command("upgrade", "finalize"))
    assert said.startswith("finalized"), said
    go_on(load, "after finalizing")
    equal(pending_upgrade(), None)


def an_upgrade_its_rollback_and_finalizing_lose_nothing():
    prepare()
    load = Load(cluster, KINDS)
    try:
        there_and_back(load)
    finally:
        load.stop()
    print(f"{dict(load.counts)}, seen {dict(load.seen)}, longest {dict(load.longest)}")
    # The outbox and available databases follow a moment later.
    time.sleep(3)
    for kind in KINDS:
        found = [kind.read(node) for node in cluster.nodes]
        equal((kind.__name__, found), (kind.__name__, [load.counts[kind.__name__]] * 3))
    equal(read_records(cluster), list(range(load.counts["Records"])))


def the_old_release_does_not_start_after_finalizing():
    node = cluster.nodes[0]
    node.process.send_signal(signal.SIGTERM)
    node.process.wait(TIMEOUT)
    cluster.binary = OLD
    node.start()
    equal(node.process.wait(TIMEOUT), 1)
    assert "start a newer quorate" in node.log.read_text().splitlines()[-1]


def the_old_release_restores_a_backup_from_before_finalizing():
    cluster.binary = OLD
    cluster.restore(backup)
    node = cluster.nodes[0]
    until(node.has_caught_up, TIMEOUT, "the restored cluster does not serve")
    for kind in KINDS:
        name = kind.__name__
        until(lambda kind=kind, name=name: kind.read(node) >= before_backup[name], TIMEOUT,
              f"the backup lacks {name}")
    count = before_backup["Records"]
    equal(read_records(cluster)[:count], list(range(count)))


with cluster:
    run([an_upgrade_its_rollback_and_finalizing_lose_nothing,
         the_old_release_does_not_start_after_finalizing,
         the_old_release_restores_a_backup_from_before_finalizing])
