"""Failures from which a cluster has to heal by itself, while stock clients go on.

Usage: checks.py CHECK QUORATE DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import collections
import hashlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.error

import psycopg
import redis
from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import Cluster, until
from report import equal, run

CHECK, PLACE = sys.argv[1], (sys.argv[2], sys.argv[3], int(sys.argv[4]))
PARTITIONS = 3
# Room for merges is a part of the reserve.
DISK_MIB, RESERVE_MIB, EACH_MB = 1000, "128", 50
REFUSED = (urllib.error.HTTPError, psycopg.Error, KafkaException)


def start(count, *options, disk_mib=None):
    return Cluster(*PLACE, count, *options, disk_mib=disk_mib)


def connect(node):
    host, port = node.at["postgres"].split(":")
    return psycopg.connect(host=host, port=port, user="postgres", dbname="postgres",
                           autocommit=True)


def connect_redis(node):
    host, port = node.at["redis"].split(":")
    return redis.Redis(host=host, port=int(port), decode_responses=True)


def kafka(cluster, **options):
    return {"bootstrap.servers": cluster.all("kafka"), "log_level": 0,
            **{name.replace("_", "."): value for name, value in options.items()}}


def create_topic(cluster, name, partitions=PARTITIONS):
    admin = AdminClient(kafka(cluster))
    admin.create_topics([NewTopic(name, partitions)])[name].result(60)
    return admin


def read_topic(cluster, name, partitions=PARTITIONS):
    """All records of each partition, up to its end at this moment."""
    reader = Consumer(kafka(cluster, group_id="checks", enable_partition_eof=True))
    reader.assign([TopicPartition(name, partition, 0) for partition in range(partitions)])
    records, ended = [[] for _ in range(partitions)], set()
    give_up = time.monotonic() + 60
    while len(ended) < partitions:
        assert time.monotonic() < give_up, f"topic {name} cannot be read to its end"
        for message in reader.consume(1000, 1):
            if message.error():
                ended.add(message.partition())
            else:
                records[message.partition()].append(message.value())
    reader.close()
    return records


# A full disk


def big_keys(cluster):
    """Writes a megabyte, and deletes all that was written."""
    node = cluster.nodes[0]

    def delete():
        revision = node.call("kv/deleterange", key=b"big")["header"]["revision"]
        node.call("kv/compaction", revision=revision)

    return lambda: node.call("kv/put", key=b"big", value=os.urandom(1_000_000)), delete


def big_rows(cluster):
    connection, numbers = connect(cluster.nodes[1]), itertools.count()
    connection.execute("create table big (id int primary key, v bytea)")
    insert = "insert into big values (%s, %s)"
    return (lambda: connection.execute(insert, [next(numbers), os.urandom(1_000_000)]),
            lambda: connection.execute("delete from big"))


def big_records(cluster):
    admin = create_topic(cluster, "big", 1)
    producer = Producer(kafka(cluster, message_timeout_ms=5000))

    def write():
        errors = []
        producer.produce("big", os.urandom(990_000),
                         on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if errors[0] is not None:
            raise KafkaException(errors[0])

    end = TopicPartition("big", 0, OFFSET_END)
    return write, lambda: admin.delete_records([end])[end].result(30)


def fill(write):
    """Writes until the disk is full. Merges give some space back at first."""
    written, refused, give_up = 0, 0, time.monotonic() + 150
    while refused < 4:
        assert time.monotonic() < give_up, f"the disk is not full after {written} MB"
        try:
            write()
            written, refused = written + 1, 0
        except REFUSED:
            refused += 1
            time.sleep(1)
    return written


def succeeds(write):
    try:
        write()
    except REFUSED:
        return False
    return True


def writes_return_once_a_full_disk_has_space_again():
    """Records and rows are refused first, and keys once they are the largest service."""
    with start(3, "--reserve-mib", RESERVE_MIB, disk_mib=DISK_MIB) as cluster:
        kinds = {kind.__name__: kind(cluster) for kind in (big_records, big_rows, big_keys)}
        for write, _ in kinds.values():
            for _ in range(EACH_MB):
                write()
        written = {name: EACH_MB + fill(write) for name, (write, _) in kinds.items()}
        print(f"megabytes until the disk was full: {written}", flush=True)
        for _, delete in kinds.values():
            delete()
        began = time.monotonic()
        for name, (write, _) in reversed(kinds.items()):
            left = began + 60 - time.monotonic()
            until(lambda: succeeds(write), left, f"{name} are still refused")
            print(f"{name}: taken {time.monotonic() - began:.0f} s after the deletion", flush=True)
        for node in cluster.nodes:
            node.check_runs()


# A member that was away


class Load:
    """Writes keys, rows, records and fields of a Redis hash at nodes that stay."""

    def __init__(self, cluster, node):
        create_topic(cluster, "records")
        self.pause, self.stopping, self.failures = 0, threading.Event(), []
        self.counts = collections.Counter()
        connection, structures = connect(node), connect_redis(node)
        connection.execute("create table rows (id int primary key, v text)")
        producer = Producer(kafka(cluster, enable_idempotence=True))

        def record(number):
            size = 1 if self.pause else 40
            producer.produce("records", text(number) * size, partition=number % PARTITIONS)
            assert producer.flush(60) == 0, "a record is not answered"

        self.threads = [threading.Thread(target=self.repeat, args=work, daemon=True) for work in (
            ("keys", lambda number: node.call("kv/put", key=b"%d" % number, value=text(number))),
            ("rows", lambda number: connection.execute(
                "insert into rows values (%s, %s)", [number, text(number).decode()])),
            ("records", record),
            ("fields", lambda number: structures.hset("hash", number, text(number))))]
        for thread in self.threads:
            thread.start()

    def repeat(self, kind, write):
        try:
            for number in itertools.count():
                if self.stopping.wait(self.pause):
                    break
                write(number)
                self.counts[kind] += 1
        except Exception as error:  # pylint: disable=broad-except
            self.failures.append(error)

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        equal(self.failures, [])
        return self.counts


def text(number):
    return b"%020d" % number * 1000


def read_from(cluster, node):
    """What this node reads from its own copies. It leads the topics for that."""
    others = [other.name for other in cluster.nodes if other is not node]
    for name in others:
        cluster.run("drain", name, "--endpoints", node.at["etcd"])
    leads = lambda: all(leader == node.name for leader, _ in cluster.groups(node).values())
    until(leads, 60, f"{node.name} does not lead each group")
    with connect(node) as connection:
        rows = connection.execute("select id, md5(v) from rows order by id").fetchall()
    records = [[hashlib.md5(value).digest() for value in partition]
               for partition in read_topic(cluster, "records")]
    read = {"keys": node.call("maintenance/hash")["hash"], "rows": rows, "records": records,
            "fields": connect_redis(node).hgetall("hash")}
    for name in others:
        cluster.run("drain", name, "--end", "--endpoints", node.at["etcd"])
    return read


def copies_sent(nodes):
    return sum(sum(node.metrics("quorate_snapshot_sends_total").values()) for node in nodes)


def is_complete(nodes):
    """Whether each member gets its entries from the log."""
    states = [state for node in nodes for state in node.metrics("quorate_peer_state").items()]
    return all("replicate" in labels for labels, value in states if value)


def a_member_that_was_away_gets_one_copy_of_each_group_and_has_all_of_it():
    """The log of the others keeps a sixteenth of the disk for it, which is not enough."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=6000m", "tmpfs", PLACE[1]], check=True)
    try:
        check_absence(lambda sent, groups: 0 < sent <= groups)
    finally:
        subprocess.run(["umount", "--lazy", PLACE[1]], check=True)


def a_member_that_was_away_for_a_moment_gets_what_it_missed():
    check_absence(lambda sent, groups: sent == 0)


def check_absence(may_send):
    with start(3) as cluster:
        *others, late = cluster.nodes
        load = Load(cluster, others[0])
        late.kill()
        until(lambda: load.counts["records"] > 400 or load.failures, 300, "the load is too slow")
        written, before = dict(load.counts), copies_sent(others)
        load.pause = 0.02
        late.start()
        until(late.is_ready, 60, f"{late.name} is not ready")
        until(lambda: is_complete(cluster.nodes), 90, f"{late.name} has not all copies")
        time.sleep(3)
        sent, groups = copies_sent(others) - before, len(cluster.groups(late))
        counts = load.stop()
        print(f"{sent:.0f} copies of {groups} groups after {written}", flush=True)
        assert may_send(sent, groups), f"{sent:.0f} copies were sent for {groups} groups"
        expected, *copies = [read_from(cluster, node) for node in cluster.nodes]
        for node, found in zip(cluster.nodes[1:], copies):
            for kind in expected:
                assert found[kind] == expected[kind], f"{node.name} reads other {kind}"
        keys = late.call("kv/range", key=b"0", range_end=b":", count_only=True)
        read = {"keys": int(keys["count"]), "rows": len(found["rows"]),
                "records": sum(map(len, found["records"])), "fields": len(found["fields"])}
        equal(read, dict(counts))


# Members that are removed


def two_members_are_removed_and_tables_keep_two_voters():
    with start(5) as cluster:
        with connect(cluster.nodes[0]) as connection:
            connection.execute("create table t (id int primary key, pad text)")
            for first in range(0, 60_000, 20_000):
                connection.execute("insert into t select n, repeat('x', 640) from "
                                   "generate_series(%s::int, %s::int) n", [first, first + 19_999])
        whole = lambda: all(len(voters) == 3 and is_complete(cluster.nodes)
                            for _, voters in cluster.groups(cluster.nodes[0], "tables").values())
        until(whole, 90, "the tables have not three copies")
        (leader, voters), = cluster.groups(cluster.nodes[0], "tables").values()
        asked = next(node for node in cluster.nodes if node.name not in voters)
        members = {member["name"]: member["ID"]
                   for member in asked.call("cluster/member/list")["members"]}
        removed = []
        for name in [name for name in voters if name != leader]:
            until(lambda: remove(asked, members[name]), 90, f"{name} cannot be removed")
            removed.append(name)
            for _, voters in cluster.groups(asked, "tables").values():
                left = set(voters) - set(removed)
                assert len(left) >= 2, f"without {removed}, only {left} have the tables"
        stay = {node.name for node in cluster.nodes} - set(removed)
        healed = lambda: all(set(voters) == stay
                             for _, voters in cluster.groups(asked, "tables").values())
        until(healed, 90, "the tables have not three copies again")
        with connect(asked) as connection:
            equal(connection.execute("select count(*) from t").fetchone(), (60_000,))


def remove(node, member):
    try:
        return node.call("cluster/member/remove", timeout=60, ID=member)
    except urllib.error.HTTPError as error:
        refusal = error.read().decode()
        # A group without a leader keeps the answer away, but not the removal.
        if "member not found" in refusal:
            return True
        assert "unhealthy cluster" in refusal or "timed out" in refusal, refusal
        return None


def a_table_goes_on_with_its_last_copy():
    with start(5, "--non-voting-copies=false") as cluster:
        with connect(cluster.nodes[0]) as connection:
            connection.execute("create table t (id int primary key)")
            connection.execute("insert into t select generate_series(1, 1000)")
        whole = lambda: all(len(voters) == 3 and is_complete(cluster.nodes)
                            for _, voters in cluster.groups(cluster.nodes[0], "tables").values())
        until(whole, 90, "the tables have not three copies")
        (group, (_, voters)), = cluster.groups(cluster.nodes[0], "tables").items()
        asked = next(node for node in cluster.nodes if node.name not in voters)
        members = {member["name"]: member["ID"]
                   for member in asked.call("cluster/member/list")["members"]}
        lost = [node for node in cluster.nodes if node.name in voters[1:]]
        for node in lost:
            node.kill()
        revive = ("revive", group, "--endpoints", asked.at["etcd"])
        refusal = cluster.refusal(*revive)
        assert "remove it from the cluster" in refusal, refusal
        for node in lost:
            until(lambda: remove(asked, members[node.name]), 90, f"{node.name} cannot be removed")
        said = cluster.run(*revive)
        assert f"continues with the replica of {voters[0]}" in said, said
        with connect(asked) as connection:
            equal(connection.execute("select count(*) from t").fetchone(), (1000,))
            connection.execute("insert into t values (0)")
        healed = lambda: all(len(voters) == 3
                             for _, voters in cluster.groups(asked, "tables").values())
        until(healed, 90, "the tables have not three copies again")


# Older copies of a directory


def a_member_on_an_older_copy_stops_or_recovers():
    with start(3) as cluster:
        leader, late = cluster.nodes[0], cluster.nodes[2]
        put = lambda value: leader.call("kv/put", key=b"key", value=value)
        put(b"first")
        snapshot = late.data.with_name("snapshot")
        late.pause()
        shutil.copytree(late.data, snapshot)
        late.go_on()
        for number in range(100):
            put(b"%d" % number)
        late.kill()

        def set_back():
            shutil.rmtree(late.data)
            shutil.copytree(snapshot, late.data)
            late.start()

        set_back()
        until(late.is_ready, 60, "a member on a copy of its current run does not recover")
        put(b"second")
        late.kill()
        set_back()
        until(lambda: late.process.poll() is not None, 60, "a member on an older copy goes on")
        said = late.log.read_text(errors="replace")
        assert "was set back to an older copy" in said, said[-500:]


# A backup


class Stream:
    """An idempotent producer and a consumer that run all the while."""

    def __init__(self, cluster):
        self.cluster, self.stopping = cluster, threading.Event()
        self.acknowledged, self.seen, self.failures = [], [], []
        self.threads = [threading.Thread(target=work, daemon=True)
                        for work in (self.produce, self.consume)]
        for thread in self.threads:
            thread.start()

    def produce(self):
        producer = Producer(kafka(self.cluster, enable_idempotence=True, linger_ms=5))

        def answered(error, message):
            (self.failures if error else self.acknowledged).append(
                str(error) if error else int(message.value()))

        for number in itertools.count():
            if self.stopping.wait(0.002):
                break
            producer.produce("stream", b"%d" % number, partition=number % PARTITIONS,
                             on_delivery=answered)
            producer.poll(0)
        if producer.flush(60):
            self.failures.append("some records are never answered")

    def consume(self):
        reader = Consumer(kafka(self.cluster, group_id="stream", auto_offset_reset="latest"))
        reader.subscribe(["stream"])
        while not self.stopping.is_set():
            for message in reader.consume(1000, 0.1):
                if not message.error():
                    self.seen.append(int(message.value()))
        reader.close()

    def goes_on(self, seconds=60):
        """Whether records that are written from now on are acknowledged and read."""
        last = max(self.acknowledged)
        for what in ("acknowledged", "seen"):
            values = getattr(self, what)
            until(lambda: self.failures or values and values[-1] > last + 100, seconds,
                  f"no new record is {what}")
        equal(self.failures, [])

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        equal(self.failures, [])


def clients_go_on_with_a_backup_of_a_member_that_was_paused():
    with start(3) as cluster:
        late, backup = cluster.nodes[2], cluster.directory / "backup"
        for topic in ("stream", "effects"):
            create_topic(cluster, topic)
        with connect(cluster.nodes[0]) as connection:
            connection.execute("create table t (id int primary key, pad text)")
            stream = Stream(cluster)
            effects = [act(connection, number) for number in range(5)]
            until(lambda: stream.seen, 30, "the consumer reads nothing")
            late.pause()
            # Enough that the member is still behind when the backup begins.
            for first in range(1, 6):
                connection.execute("insert into t select n, repeat('x', 2000) from "
                                   "generate_series(%s::int, %s::int) n",
                                   [first * 5000, first * 5000 + 4999])
            effects += [act(connection, number) for number in range(5, 10)]
            stream.goes_on()
        saved = list(stream.acknowledged)
        late.go_on()
        late.save(backup)
        stream.goes_on()
        cluster.restore(backup)
        stream.goes_on()
        with connect(cluster.nodes[0]) as connection:
            effects += [act(connection, number) for number in range(10, 15)]
        arrived = lambda: sorted(sum(read_topic(cluster, "effects"), [])) == sorted(effects)
        until(arrived, 30, "the topic has not each effect once")
        key = lambda: late.call("kv/range", key=b"effect")["kvs"][0]["version"] == str(len(effects))
        until(key, 30, "the key has not each effect once")
        stream.stop()
        found = [int(value) for records in read_topic(cluster, "stream") for value in records]
        equal(len(found), len(set(found)))
        lost = set(saved) - set(found)
        assert not lost, f"{len(lost)} of {len(saved)} records of the backup are lost"


def act(connection, number):
    """A transaction with effects on a topic and on the keyspace."""
    value = str(number)
    with connection.transaction():
        connection.execute("insert into t values (%s)", [number])
        connection.execute("select quorate.send('effects', %s, %s)", [value, value])
        connection.execute("select quorate.put('effect', %s)", [value])
    return value.encode()


# Structures that lived for a moment


def commands_are_as_quick_after_a_load_of_short_lived_structures():
    with start(1) as cluster:
        node, = cluster.nodes
        client = connect_redis(node)

        def cost():
            """Processor milliseconds for a sorted set that is made and deleted."""
            before = node.processor_seconds()
            for number in range(50):
                client.zadd(f"one:{number}", {"a": 1})
                client.delete(f"one:{number}")
                time.sleep(0.02)
            return (node.processor_seconds() - before) * 1000 / 50

        first, worst = cost(), 0
        for start_at in range(0, 150_000, 500):
            for command, *rest in (("zadd", {"a": 1}), ("delete",)):
                with client.pipeline(transaction=False) as pipe:
                    for number in range(start_at, start_at + 500):
                        getattr(pipe, command)(f"many:{number}", *rest)
                    pipe.execute()
            # A flush may hide it for a while.
            if start_at % 50_000 == 49_500:
                worst = max(worst, cost())
        print(f"{first:.1f} ms of processor time at first, {worst:.1f} ms then", flush=True)
        assert worst <= 3 * first + 2, f"a pair costs {worst:.1f} ms, {first:.1f} ms at first"


CHECKS = {
    "full-disk": writes_return_once_a_full_disk_has_space_again,
    "absence": a_member_that_was_away_gets_one_copy_of_each_group_and_has_all_of_it,
    "moment": a_member_that_was_away_for_a_moment_gets_what_it_missed,
    "removals": two_members_are_removed_and_tables_keep_two_voters,
    "last-copy": a_table_goes_on_with_its_last_copy,
    "set-back": a_member_on_an_older_copy_stops_or_recovers,
    "backup": clients_go_on_with_a_backup_of_a_member_that_was_paused,
    "short-lived": commands_are_as_quick_after_a_load_of_short_lived_structures,
}

# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
run([CHECKS[CHECK]])
