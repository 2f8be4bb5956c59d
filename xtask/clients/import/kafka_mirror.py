"""The guide to migrating from Kafka, with its own `mirror.properties`.

MIRROR_CLASSPATH names the packages of the broker and of MirrorMaker 2.
"""

import contextlib
import os
import pathlib
import re
import subprocess
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from nodes import HOST, until
from report import equal
from scene import OLD_PORTS, folder, quorate, run

GUIDE = pathlib.Path(__file__).resolve().parents[3] / "docs/migrate/kafka.md"
JAVA = ["java", "-Xmx500m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", os.environ["MIRROR_CLASSPATH"]]
DAY_MS, PARTITIONS = 86_400_000, 2


@contextlib.contextmanager
def java(directory, *arguments):
    with open(directory / "log", "wb") as log, subprocess.Popen([*JAVA, *arguments], stdout=log, stderr=log) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def broker():
    """Its topics keep their records for 90 days, by a setting of the broker."""
    directory, address, controller = folder("kafka"), f"{HOST}:{next(OLD_PORTS)}", f"{HOST}:{next(OLD_PORTS)}"
    settings = {
        "process.roles": "broker,controller", "node.id": 1, "controller.quorum.voters": f"1@{controller}",
        "controller.listener.names": "CONTROLLER", "listeners": f"PLAINTEXT://{address},CONTROLLER://{controller}",
        "log.dirs": directory / "data", "log.retention.hours": 90 * 24, "transaction.state.log.min.isr": 1,
        "group.initial.rebalance.delay.ms": 0,
    }
    for log in ("offsets.topic", "transaction.state.log"):
        settings |= {f"{log}.replication.factor": 1, f"{log}.num.partitions": 1}
    file = directory / "server.properties"
    file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    subprocess.run([*JAVA, "kafka.tools.StorageTool", "format", "-t", "5L6g3nShT-eMCtK--X86sw", "-c", file],
                   check=True, capture_output=True)
    with java(directory, "kafka.Kafka", file):
        yield address


def client(kind, address, **settings):
    named = {name.replace("_", "."): value for name, value in settings.items()}
    return kind({"bootstrap.servers": address, "log_level": 0, **named})


def write(producer, name, commits=True):
    """A transaction with five records in each partition, dated a month ago."""
    producer.begin_transaction()
    for number in range(5 * PARTITIONS):
        producer.produce("orders", key=f"{name} {number}", value=name, partition=number % PARTITIONS,
                         headers={"of": name}, timestamp=int(time.time() * 1000) - 30 * DAY_MS)
    producer.flush(60)
    (producer.commit_transaction if commits else producer.abort_transaction)(60)


def read(address, group="reader", offset=OFFSET_BEGINNING, commits=False):
    """The committed records of each partition, from an offset to the end."""
    consumer = client(Consumer, address, group_id=group, enable_auto_commit=False, enable_partition_eof=True)
    consumer.assign([TopicPartition("orders", index, offset) for index in range(PARTITIONS)])
    records, ended = [[] for _ in range(PARTITIONS)], 0
    while ended < PARTITIONS and (record := consumer.poll(20)) is not None:
        if record.error():
            ended += 1
        else:
            records[record.partition()].append((record.key(), record.value(), record.headers(), record.timestamp()))
    if commits:
        consumer.commit(asynchronous=False)
    consumer.close()
    return records


def committed(address, group):
    with contextlib.closing(client(Consumer, address, group_id=group)) as consumer:
        places = [TopicPartition("orders", index) for index in range(PARTITIONS)]
        return [place.offset for place in consumer.committed(places, timeout=30)]


def the_guide_copies_committed_records_their_retention_and_the_offsets_of_groups():
    with broker() as old, quorate(3) as cluster:
        new, directory, admin = cluster.all("kafka"), folder("mirror"), client(AdminClient, old)
        admin.create_topics([NewTopic("orders", PARTITIONS, 1)], request_timeout=180)["orders"].result()
        producer = client(Producer, old, transactional_id="shop")
        producer.init_transactions(120)
        write(producer, "before")
        write(producer, "aborted", commits=False)
        settings = re.search(r"```text\n(clusters = .*?)```", GUIDE.read_text(), re.DOTALL)[1]
        (directory / "mirror.properties").write_text(settings.replace("OLD:9092", old).replace("NEW:9092", new))
        main, admin = "org.apache.kafka.connect.mirror.MirrorMaker", client(AdminClient, new)
        with java(directory, main, directory / "mirror.properties", "--clusters", "new"):
            until(lambda: "orders" in admin.list_topics(timeout=30).topics, 300, "the topic is not created")
            write(producer, "aborted", commits=False)
            write(producer, "meanwhile")
            records = read(old, "billing", commits=True)
            equal([len(partition) for partition in records], [10] * PARTITIONS)
            until(lambda: sum(map(len, read(new))) >= 10 * PARTITIONS, 120, "records are missing")
            equal(read(new), records)
            until(lambda: committed(new, "billing") == [10] * PARTITIONS, 300, "the group's offsets are not copied")
        topic = ConfigResource("topic", "orders")
        equal(admin.describe_configs([topic])[topic].result()["retention.ms"].value, str(90 * DAY_MS))


run([the_guide_copies_committed_records_their_retention_and_the_offsets_of_groups])
