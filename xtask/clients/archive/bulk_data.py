"""Data that cannot be compressed, in objects, records, rows and keys, with its checksums."""

import base64
import os
import zlib
from collections import Counter

from confluent_kafka import Producer
from report import equal
from scene import TIMEOUT
from service_loads import redis_client, sql_client
from workload import KAFKA, records, s3_client

OBJECT_BYTES, RECORD_BYTES, VALUE_BYTES = 5_000_000, 250_000, 50_000
RECORDS_IN_FLIGHT = 16


def checksums(values):
    return Counter(map(zlib.crc32, values))


def fill_topic(node, topic, count, size):
    """Returns the checksums of the new records."""
    producer = Producer(KAFKA | {"bootstrap.servers": node.at["kafka"], "enable.idempotence": True})
    partitions = len(producer.list_topics(topic, TIMEOUT).topics[topic].partitions)
    written, errors = Counter(), set()
    for number in range(count):
        value = os.urandom(size)
        written[zlib.crc32(value)] += 1
        producer.produce(topic, value, partition=number % partitions,
                         on_delivery=lambda error, _: errors.add(error))
        if number % RECORDS_IN_FLIGHT == 0:
            producer.flush(TIMEOUT)
    equal((producer.flush(TIMEOUT), errors), (0, {None}))
    return written


def named_values(node):
    """For each service: its percentage of the bytes, a value's size, and how to write and read."""
    s3, sql, cache = s3_client(node.at, attempts=5), sql_client(node.at), redis_client(node.at)

    def select(name):
        query = "select content from bulk where name = %s"
        return sql.execute(query, [name], binary=True).fetchone()[0]

    def get(name):
        return base64.b64decode(node.call("kv/range", key=name.encode())["kvs"][0]["value"])

    return {
        "S3": (60, OBJECT_BYTES, lambda name, it: s3.put_object(Bucket="bulk", Key=name, Body=it),
               lambda name: s3.get_object(Bucket="bulk", Key=name)["Body"].read()),
        "SQL": (2, VALUE_BYTES, lambda *row: sql.execute("insert into bulk values (%s, %b)", row),
                select),
        "Redis": (2, VALUE_BYTES, cache.set, cache.get),
        "etcd": (1, VALUE_BYTES, lambda name, it: node.call("kv/put", key=name.encode(), value=it),
                 get),
    }


class BulkData:
    def __init__(self, cluster):
        self.values, self.records, self.node = {}, Counter(), cluster.nodes[0]
        cluster.succeeds("topics", "create", "bulk", "--partitions", "3")
        s3_client(self.node.at).create_bucket(Bucket="bulk")
        sql_client(self.node.at).execute("create table bulk (name text primary key, content bytea)")

    def add(self, total_bytes):
        """Records take what the other services leave."""
        left = total_bytes
        for service, (percent, size, write, _) in named_values(self.node).items():
            for _ in range(total_bytes * percent // 100 // size):
                name, value = f"value-{len(self.values)}", os.urandom(size)
                write(name, value)
                self.values[service, name] = zlib.crc32(value)
                left -= size
        self.records += fill_topic(self.node, "bulk", left // RECORD_BYTES, RECORD_BYTES)

    def compare(self, node):
        services = named_values(node)
        for (service, name), checksum in self.values.items():
            *_, read = services[service]
            assert zlib.crc32(read(name)) == checksum, f"{name} of {service} differs"
        assert checksums(records(node, "bulk")) == self.records, "the records differ"
