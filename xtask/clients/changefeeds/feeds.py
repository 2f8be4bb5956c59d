"""What the programs of this folder share: sessions, pgbench, and the replay of a topic."""

import json
import re
import subprocess
import time

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from nodes import until


def url(cluster, login="postgres"):
    return f"postgresql://{login}@{cluster.all('postgres')}/postgres"


def query(address, text):
    """The rows of the last statement, if it has any."""
    with psycopg.connect(address, autocommit=True) as session:
        cursor = session.execute(text)
        while cursor.nextset():
            pass
        return cursor.fetchall() if cursor.description else None


def code_of(address, text):
    """The SQLSTATE with which a statement fails."""
    try:
        query(address, text)
    except psycopg.Error as error:
        return error.sqlstate
    raise AssertionError(f"{text} succeeds")


def progress(address, name):
    """State and copied rows; nothing while the cluster does not answer."""
    try:
        return query(address, f"select state, copied_rows from quorate_changefeeds where name = '{name}'")[0]
    except psycopg.OperationalError:
        return None, 0


def await_state(address, name, state, seconds=60):
    until(lambda: progress(address, name)[0] == state, seconds, f"{name} is not {state}")


def await_delivery(cluster):
    """Until no node has seen a record wait for a second."""
    def is_empty():
        counts = (node.metrics('quorate_effects_waiting{target="feeds"}') for node in cluster.nodes)
        return not any(count for one in counts for count in one.values())

    until(lambda: is_empty() and not time.sleep(1) and is_empty(), 900, "records still wait")


def pgbench(address, *options):
    """Transactions a second, and how many have failed."""
    done = subprocess.run(["pgbench", "-n", "-M", "prepared", *options, address],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-600:]
    failed = re.search(r"failed transactions: (\d+)", done.stdout)
    return float(re.search(r"tps = ([\d.]+)", done.stdout)[1]), int(failed[1])


class Replay:
    """Reads a topic from its beginning. Each record must continue the ones before it."""

    def __init__(self, cluster, topic):
        self.consumer = Consumer({"bootstrap.servers": cluster.all("kafka"), "group.id": "replay",
                                  "enable.auto.commit": False, "fetch.max.bytes": 16 << 20, "log_level": 0})

        def partitions():
            found = self.consumer.list_topics(timeout=10).topics.get(topic)
            return found and found.partitions

        self.places = [TopicPartition(topic, index, OFFSET_BEGINNING) for index in until(partitions, 120, "no topic")]
        self.consumer.assign(self.places)
        self.rows, self.counts = {}, dict.fromkeys("rcud", 0)

    def read(self, seconds=0.5):
        """Returns the new keys and values."""
        records = [it for it in self.consumer.consume(10_000, seconds) if not it.error()]
        new = [(json.loads(it.key()), it.value() and json.loads(it.value())) for it in records]
        for key, change in new:
            self.apply(tuple(key.values()), change)
        return new

    def apply(self, key, change):
        if change is None:
            assert key not in self.rows, f"a tombstone erases {key}"
            return
        before, after = (row and tuple(row.values()) for row in (change["before"], change["after"]))
        left = self.rows.pop(key, None)
        assert before == left, f"{change} follows {left}"
        self.counts[change["op"]] += 1
        if after:
            self.rows[key] = after

    def take(self, count, seconds=120):
        records, give_up = [], time.monotonic() + seconds
        while len(records) < count:
            assert time.monotonic() < give_up, f"{len(records)} of {count} records have arrived"
            records += self.read()
        return records

    def catch_up(self, cluster):
        """Reads all that was committed."""
        await_delivery(cluster)
        ends = [self.consumer.get_watermark_offsets(place, timeout=30)[1] for place in self.places]
        while any(max(at.offset, 0) < end for at, end in zip(self.consumer.position(self.places), ends, strict=True)):
            self.read()

    def assert_equals(self, address, table):
        """The table's first column is its primary key."""
        rows = {row[:1]: row for row in query(address, f"select * from {table}")}
        differing = [key for key in rows.keys() | self.rows.keys() if rows.get(key) != self.rows.get(key)]
        assert not differing, f"{len(differing)} rows differ, such as {differing[0]}"
