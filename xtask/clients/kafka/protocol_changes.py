"""Groups change `group.protocol` member by member, and back, while records arrive.

Usage: protocol_changes.py QUORATE DIRECTORY. Starts three nodes. One group's classic members are eager and
another's cooperative. In a second round, the coordinator is killed amid each replacement of a member.
"""

import collections
import random
import sys
import threading
import time

from confluent_kafka import Consumer, ConsumerGroupType, KafkaException, Producer
from confluent_kafka.admin import AdminClient, ConsumerGroupDescription, NewTopic
from nodes import Cluster, until
from report import equal, holds

FIRST_PORT = 5470
PARTITIONS = 12
MEMBERS = 3
ASSIGNORS = ("range", "cooperative-sticky")
# Longer than the session of a member whose request to leave was lost with the coordinator.
SETTLING_SECONDS = 120
CLUSTER = Cluster(sys.argv[1], sys.argv[2], FIRST_PORT, 3)
SERVERS = {"bootstrap.servers": CLUSTER.all("kafka"), "log_level": 0}


def describe(group: str) -> ConsumerGroupDescription:
    """librdkafka does not follow a coordinator that moves during the call, so a new client asks again."""

    def ask() -> ConsumerGroupDescription | None:
        admin = AdminClient(SERVERS)
        try:
            return admin.describe_consumer_groups([group], request_timeout=10)[group].result()
        except KafkaException:
            return None

    return until(ask, SETTLING_SECONDS, f"{group} is not described")


class Worker(threading.Thread):
    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.stopping = threading.Event()
        self.errors: list[str] = []

    def stop(self) -> None:
        self.stopping.set()
        self.join(SETTLING_SECONDS)
        assert not self.is_alive() and not self.errors, self.errors[:3]


class Writer(Worker):
    """Writes numbers, about a thousand a second."""

    def __init__(self, topic: str) -> None:
        super().__init__()
        self.topic, self.count = topic, 0

    def run(self) -> None:
        producer = Producer({**SERVERS, "enable.idempotence": True, "linger.ms": 20})
        while not self.stopping.wait(0.012):
            for partition in range(PARTITIONS):
                producer.produce(self.topic, str(self.count).encode(), partition=partition, on_delivery=self.answered)
                self.count += 1
            producer.poll(0)
        if producer.flush(60):
            self.errors.append("some records were never answered")

    def answered(self, error: object, _: object) -> None:
        if error:
            self.errors.append(str(error))


class Member(Worker):
    """A consumer that commits as librdkafka does by default."""

    def __init__(self, group: "Group", protocol: str) -> None:
        super().__init__()
        self.group, self.protocol = group, protocol
        self.partitions: list[int] = []

    def run(self) -> None:
        settings = {"group.id": self.group.name, "group.protocol": self.protocol, "auto.offset.reset": "earliest"}
        if self.protocol == "classic":
            settings["partition.assignment.strategy"] = self.group.assignor
        consumer = Consumer({**SERVERS, **settings})
        consumer.subscribe([self.group.topic])
        while not self.stopping.is_set():
            for message in consumer.consume(200, 0.1):
                if message.error():
                    self.errors.append(str(message.error()))
                else:
                    self.group.read.append(int(message.value() or b""))
            self.partitions = [place.partition for place in consumer.assignment()]
        consumer.close()


class Group:
    def __init__(self, topic: str, assignor: str) -> None:
        self.topic, self.assignor, self.name = topic, assignor, f"{topic}-{assignor}"
        self.members: list[Member] = []
        self.read: list[int] = []

    def add(self, protocol: str) -> None:
        self.members.append(Member(self, protocol))
        self.members[-1].start()

    def is_balanced(self) -> bool:
        shares = [member.partitions for member in self.members]
        is_whole = sorted(partition for share in shares for partition in share) == list(range(PARTITIONS))
        return is_whole and len({len(share) for share in shares}) == 1

    def has_right_type(self) -> bool:
        is_classic = all(member.protocol == "classic" for member in self.members)
        return describe(self.name).type == (ConsumerGroupType.CLASSIC if is_classic else ConsumerGroupType.CONSUMER)

    def settle(self) -> None:
        state = f"{self.name} with {[member.protocol for member in self.members]}"
        until(self.is_balanced, SETTLING_SECONDS, f"{state} is not balanced")
        until(self.has_right_type, SETTLING_SECONDS, f"{state} has the other type")

    def finish(self, count: int, may_repeat: bool) -> None:
        until(lambda: len(set(self.read)) == count, SETTLING_SECONDS, f"{self.name} has lost records")
        for member in self.members:
            member.stop()
        repeated = [number for number, times in collections.Counter(self.read).items() if times > 1]
        print(f"{self.name} has read {count} records, {len(repeated)} of them again", flush=True)
        equal(set(self.read) ^ set(range(count)), set())
        assert may_repeat or not repeated, f"{self.name} has read {len(repeated)} records again"


def kill_coordinator(group: str) -> None:
    coordinator = describe(group).coordinator
    [node] = [node for node in CLUSTER.nodes if node.at["kafka"] == f"{coordinator.host}:{coordinator.port}"]
    node.kill()
    time.sleep(2)
    node.start()
    until(node.is_ready, 60, f"{node.name} is not ready")


def change_protocols(topic: str, kills: bool) -> None:
    """Each new member starts before an old one ends, as in a rolling deployment."""
    admin, pauses = AdminClient(SERVERS), random.Random(1)
    admin.create_topics([NewTopic(topic, PARTITIONS)])[topic].result(60)
    writer, groups = Writer(topic), [Group(topic, assignor) for assignor in ASSIGNORS]
    writer.start()

    def settle(is_disturbed: bool) -> None:
        if is_disturbed:
            time.sleep(pauses.uniform(0, 4))
            kill_coordinator(groups[0].name)
        for group in groups:
            group.settle()

    for group in groups * MEMBERS:
        group.add("classic")
    settle(is_disturbed=False)
    # The first member of the new protocol upgrades a group, and the last one's end downgrades it.
    for step, protocol in enumerate(["consumer"] * MEMBERS + ["classic"] * MEMBERS):
        for group in groups:
            group.add(protocol)
        settle(is_disturbed=kills and step % 2 == 0)
        for group in groups:
            group.members.pop(0).stop()
        settle(is_disturbed=kills and step % 2 == 1)
    writer.stop()
    for group in groups:
        group.finish(writer.count, may_repeat=kills)


CLUSTER.directory.mkdir(parents=True)
with CLUSTER:
    right = [
        holds("groups change their protocol and back, and read each record once", lambda: change_protocols("calm", False)),
        holds("they lose no record while their coordinator is killed", lambda: change_protocols("kills", True)),
    ]
sys.exit(not all(right))
