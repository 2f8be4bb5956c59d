"""Stock Kafka clients against a running cluster: confluent-kafka (librdkafka) and kafka-python.

Usage: checks.py ENDPOINT… Prints `ok <name>` or `FAIL <name>: <why>` per check and fails if one did.
"""

import sys
import time
import uuid

import kafka
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic
from report import run

ENDPOINTS = sys.argv[1:]
ALL = ",".join(ENDPOINTS)
PATIENCE = 30


def fresh(name):
    return f"{name}-{uuid.uuid4().hex[:8]}"


def create(topic, partitions=1, **config):
    admin = AdminClient({"bootstrap.servers": ALL})
    wanted = NewTopic(topic, partitions, 3, config={k.replace("_", "."): v for k, v in config.items()})
    admin.create_topics([wanted])[topic].result(PATIENCE)
    return admin


def consumer(group, **settings):
    return Consumer({
        "bootstrap.servers": ALL, "group.id": group, "auto.offset.reset": "earliest",
        "enable.partition.eof": True, **{k.replace("_", "."): v for k, v in settings.items()},
    })


def read_to_the_end(reader, partitions):
    """Everything up to the end of so many partitions."""
    values, ended, give_up = [], set(), time.monotonic() + PATIENCE
    while len(ended) < partitions:
        assert time.monotonic() < give_up, f"{len(values)} records after {PATIENCE} s"
        message = reader.poll(0.5)
        if message is None:
            continue
        if message.error():
            ended.add(message.partition())
            continue
        ended.discard(message.partition())
        values.append(int(message.value()))
    return values


def every_node_takes_and_gives_records():
    topic = fresh("everywhere")
    create(topic, 3)
    for number, endpoint in enumerate(ENDPOINTS):
        producer = Producer({"bootstrap.servers": endpoint, "enable.idempotence": True})
        for value in range(100):
            producer.produce(topic, str(100 * number + value).encode(), key=str(value % 5).encode())
        assert producer.flush(PATIENCE) == 0
    for endpoint in ENDPOINTS:
        reader = consumer(fresh("g"), bootstrap_servers=endpoint)
        reader.subscribe([topic])
        values = read_to_the_end(reader, 3)
        reader.close()
        assert sorted(values) == list(range(100 * len(ENDPOINTS))), len(values)


def a_group_shares_the_partitions_and_remembers_where_it_was():
    share_partitions(session_timeout_ms=6000)


def so_does_a_group_whose_coordinator_shares_them_out():
    share_partitions(group_protocol="consumer")


def share_partitions(**settings):
    topic, group = fresh("shared"), fresh("g")
    create(topic, 4)
    settings["enable_auto_commit"] = "false"
    readers = [consumer(group, **settings) for _ in range(2)]
    give_up = time.monotonic() + PATIENCE
    for reader in readers:
        reader.subscribe([topic])
    while sorted(len(reader.assignment()) for reader in readers) != [2, 2]:
        assert time.monotonic() < give_up, [reader.assignment() for reader in readers]
        for reader in readers:
            reader.poll(0.1)
    readers[0].close()
    while len(readers[1].assignment()) != 4:
        assert time.monotonic() < give_up, readers[1].assignment()
        readers[1].poll(0.1)
    producer = Producer({"bootstrap.servers": ALL})
    for value in range(50):
        producer.produce(topic, str(value).encode(), partition=value % 4)
    producer.flush(PATIENCE)
    assert sorted(read_to_the_end(readers[1], 4)) == list(range(50))
    readers[1].commit(asynchronous=False)
    readers[1].close()
    again = consumer(group, **settings)
    again.subscribe([topic])
    assert read_to_the_end(again, 4) == []
    committed = again.committed([TopicPartition(topic, 1)], PATIENCE)
    again.close()
    assert committed[0].offset == 13, committed


def transactions_count_whole_or_not_at_all():
    source, target, group = fresh("in"), fresh("out"), fresh("g")
    create(source, 2)
    create(target, 2)
    producer = Producer({"bootstrap.servers": ALL})
    for value in range(400):
        producer.produce(source, str(value).encode())
    producer.flush(PATIENCE)
    reader = consumer(group, enable_auto_commit="false", isolation_level="read_committed")
    reader.subscribe([source])
    copier = Producer({"bootstrap.servers": ALL, "transactional.id": group})
    copier.init_transactions(PATIENCE)
    copied, round_, give_up = 0, 0, time.monotonic() + PATIENCE
    while copied < 400:
        assert time.monotonic() < give_up, copied
        messages = [message for message in reader.consume(60, 0.5) if not message.error()]
        if not messages:
            continue
        round_ += 1
        copier.begin_transaction()
        for message in messages:
            copier.produce(target, message.value())
        copier.flush(PATIENCE)
        if round_ % 3 == 0:
            copier.abort_transaction(PATIENCE)
            for place in reader.committed(reader.assignment(), PATIENCE):
                place.offset = max(place.offset, 0)
                reader.seek(place)
            continue
        positions = reader.position(reader.assignment())
        copier.send_offsets_to_transaction(positions, reader.consumer_group_metadata())
        copier.commit_transaction(PATIENCE)
        copied += len(messages)
    reader.close()
    seen = {}
    for level in ["read_committed", "read_uncommitted"]:
        checker = consumer(fresh("g"), isolation_level=level)
        checker.subscribe([target])
        seen[level] = read_to_the_end(checker, 2)
        checker.close()
    assert sorted(seen["read_committed"]) == list(range(400)), len(seen["read_committed"])
    assert len(seen["read_uncommitted"]) > 400, "some were aborted"


def a_second_producer_fences_the_first():
    topic, name = fresh("fenced"), fresh("t")
    create(topic)
    first = Producer({"bootstrap.servers": ALL, "transactional.id": name})
    first.init_transactions(PATIENCE)
    first.begin_transaction()
    first.produce(topic, b"1")
    first.flush(PATIENCE)
    second = Producer({"bootstrap.servers": ALL, "transactional.id": name})
    second.init_transactions(PATIENCE)
    try:
        first.commit_transaction(PATIENCE)
    except KafkaException as error:
        assert error.args[0].fatal() or error.args[0].txn_requires_abort(), error
    else:
        raise AssertionError("the first producer committed")
    reader = consumer(fresh("g"), isolation_level="read_committed")
    reader.subscribe([topic])
    assert read_to_the_end(reader, 1) == []
    reader.close()


def topics_are_created_changed_and_deleted():
    topic = fresh("changing")
    admin = create(topic, 2, retention_ms="60000")
    resource = ConfigResource("topic", topic)
    config = admin.describe_configs([resource])[resource].result(PATIENCE)
    assert config["retention.ms"].value == "60000", config["retention.ms"]
    admin.create_partitions([NewPartitions(topic, 5)])[topic].result(PATIENCE)
    described = admin.list_topics(topic, PATIENCE).topics[topic]
    assert len(described.partitions) == 5
    assert all(len(partition.replicas) == 3 for partition in described.partitions.values())
    admin.delete_topics([topic])[topic].result(PATIENCE)
    give_up = time.monotonic() + PATIENCE
    while topic in admin.list_topics(timeout=PATIENCE).topics:
        assert time.monotonic() < give_up, "it is still listed"
    for wrong in [NewTopic("with space", 1), NewTopic(fresh("t"), 1, 9)]:
        try:
            admin.create_topics([wrong])[wrong.topic].result(PATIENCE)
        except KafkaException:
            continue
        raise AssertionError(f"{wrong} was created")


def offsets_are_found_by_time():
    topic = fresh("timed")
    create(topic)
    producer = Producer({"bootstrap.servers": ALL})
    for second in range(10):
        producer.produce(topic, str(second).encode(), timestamp=1000 * (second + 1))
    producer.flush(PATIENCE)
    reader = consumer(fresh("g"))
    found = reader.offsets_for_times([TopicPartition(topic, 0, 4500)], PATIENCE)
    assert found[0].offset == 4, found
    assert reader.get_watermark_offsets(TopicPartition(topic, 0), PATIENCE) == (0, 10)
    reader.close()


def offsets_are_reset_once_the_consumers_have_left() -> None:
    topic, group = fresh("reset"), fresh("g")
    admin, producer = create(topic), Producer({"bootstrap.servers": ALL})
    for value in range(10):
        producer.produce(topic, str(value).encode())
    producer.flush(PATIENCE)

    def reset() -> str:
        offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, 7)])
        try:
            result = admin.alter_consumer_group_offsets([offsets])[group].result(PATIENCE)
        except KafkaException as error:
            return str(error)
        return str(result.topic_partitions[0].error or "")

    for first, protocol in [(0, "classic"), (7, "consumer")]:
        reader = consumer(group, group_protocol=protocol)
        reader.subscribe([topic])
        assert read_to_the_end(reader, 1) == list(range(first, 10))
        assert "UNKNOWN_MEMBER_ID" in reset()
        reader.close()
        assert reset() == ""


def kafka_python_produces_and_consumes():
    topic = fresh("python")
    create(topic)
    producer = kafka.KafkaProducer(bootstrap_servers=ENDPOINTS, acks="all")
    sent = [producer.send(topic, str(value).encode()) for value in range(20)]
    assert [one.get(PATIENCE).offset for one in sent] == list(range(20))
    producer.close()
    reader = kafka.KafkaConsumer(
        topic, bootstrap_servers=ENDPOINTS, group_id=fresh("g"), auto_offset_reset="earliest",
        consumer_timeout_ms=5000)
    values = []
    for record in reader:
        values.append(int(record.value))
        if len(values) == 20:
            break
    reader.close()
    assert values == list(range(20)), values


CHECKS = [
    every_node_takes_and_gives_records,
    a_group_shares_the_partitions_and_remembers_where_it_was,
    so_does_a_group_whose_coordinator_shares_them_out,
    transactions_count_whole_or_not_at_all,
    a_second_producer_fences_the_first,
    topics_are_created_changed_and_deleted,
    offsets_are_found_by_time,
    offsets_are_reset_once_the_consumers_have_left,
    kafka_python_produces_and_consumes,
]


run(CHECKS)
