"""Outbox messages of mixed sizes arrive once and in order, while the relay's node is killed.

Usage: outbox_kills.py MESSAGES BINARY DIRECTORY FIRST_PORT

Two transactions commit before each kill. One kind of message, each in turn, has more bytes in them
than a relay reads at once, so the next leader has to read what waits in several parts. There is one
kill for each 1,000 messages, at least three and at most ten.
"""

import base64
import random
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from nodes import PORTS, Cluster, Node, until
from report import equal, holds, title
from temporalio.client import Client

MESSAGES = int(sys.argv[1])
KILLS = max(3, min(10, MESSAGES // 1000))
PARTITIONS = 4
# What a relay reads at once, and what each transaction has of its large kind.
READ_BYTES = 8 << 20
LARGE_BYTES = 14 << 20
# The kinds are named as in the metrics.
SHARES = {"topics": 7, "keys": 2, "workflows": 1}
CALLS = {
    "topics": "quorate.send('events', (n % 16)::text, n || ':' || repeat('x', size))",
    "keys": "quorate.put('key/' || lpad(n::text, 9, '0'), repeat('x', size))",
    "workflows": "quorate.start('Ship', n::text, 'nobody', to_jsonb(repeat('x', size)))",
}
DELIVERY_SECONDS = 300


@dataclass
class Message:
    number: int
    size: int


# In the order of their commits.
committed: dict[str, list[Message]] = {kind: [] for kind in SHARES}
sizes = random.Random(1)


def connect(node: Node) -> psycopg.Connection[Any]:
    host, port = node.at["postgres"].split(":")
    return psycopg.connect(host=host, port=port, user="postgres", autocommit=True)


def draw(numbers: range, large_kind: str) -> dict[str, list[Message]]:
    """The messages of one transaction."""
    drawn: dict[str, list[Message]] = {kind: [] for kind in SHARES}
    kinds = [kind for kind, share in SHARES.items() for _ in range(share)]
    for number in numbers:
        size = sizes.choice([0, 10, 100, 1000])
        drawn[kinds[number % len(kinds)]].append(Message(number, size))
    missing = LARGE_BYTES
    for message in sizes.sample(drawn[large_kind], len(drawn[large_kind])):
        if missing > 0:
            message.size = sizes.randrange(20_000, 900_000)
            missing -= message.size
    return drawn


def commit(node: Node, transaction: int, drawn: dict[str, list[Message]]) -> bool:
    """Returns whether the transaction has committed, now or at an earlier attempt."""
    try:
        with connect(node) as session, session.transaction():
            note = "insert into done values (%s) on conflict do nothing"
            if session.execute(note, [transaction]).rowcount == 0:
                return True
            for kind, messages in drawn.items():
                call = CALLS[kind].replace("%", "%%")
                session.execute(
                    f"select {call} from unnest(%s::int[], %s::int[]) as message(n, size)",
                    [[one.number for one in messages], [one.size for one in messages]])
    except psycopg.OperationalError as error:
        print(f"transaction {transaction} is retried: {error}", file=sys.stderr)
        return False
    return True


def leader(cluster: Cluster) -> Node | None:
    """The leader of the group with the outbox."""
    try:
        groups = cluster.groups(cluster.nodes[0], "tables")
    except subprocess.CalledProcessError:
        return None
    name = groups[min(groups, key=int)][0]
    return next((node for node in cluster.nodes if node.name == name), None)


def waiting(node: Node) -> dict[str, int]:
    series = node.metrics("quorate_effects_waiting")
    return {kind: int(series[f'quorate_effects_waiting{{target="{kind}"}}']) for kind in SHARES}


def kill_after_commits(cluster: Cluster, kill: int, large_kind: str) -> int:
    """Returns how many bytes of the large kind the next leader finds."""
    victim = until(lambda: leader(cluster), 60, "the tables have no leader")
    other = next(node for node in cluster.nodes if node is not victim)
    for transaction in (2 * kill, 2 * kill + 1):
        first, end = (MESSAGES * at // (2 * KILLS) for at in (transaction, transaction + 1))
        drawn = draw(range(first, end), large_kind)
        until(partial(commit, other, transaction, drawn), 120, "nothing commits")
        for kind, messages in drawn.items():
            committed[kind] += messages
    victim.kill()
    count = until(partial(waiting, other), 60, f"{other.name} has no metrics")[large_kind]
    victim.start()
    until(victim.has_caught_up, 120, f"{victim.name} has not caught up")
    # Messages leave the outbox in the order of their commits.
    return sum(message.size for message in committed[large_kind][::-1][:count])


def the_leader_is_killed_while_more_than_8_mib_wait(cluster: Cluster) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.all("kafka"), "log_level": 0})
    admin.create_topics([NewTopic("events", PARTITIONS)])["events"].result(60)
    with connect(cluster.nodes[0]) as session:
        session.execute("create table done (transaction int primary key)")
    most = dict.fromkeys(SHARES, 0)
    for kill in range(KILLS):
        kind = list(SHARES)[kill % len(SHARES)]
        left = kill_after_commits(cluster, kill, kind)
        print(f"kill {kill + 1} of {KILLS}: {left >> 20} MiB wait for {kind}", flush=True)
        most[kind] = max(most[kind], left)
    equal(sum(map(len, committed.values())), MESSAGES)
    assert min(most.values()) > READ_BYTES, f"only these bytes have waited: {most}"


def the_outbox_empties_without_dead_letters(cluster: Cluster) -> None:
    def is_empty() -> bool:
        return not any(any(waiting(node).values()) for node in cluster.nodes)

    until(is_empty, DELIVERY_SECONDS, "messages still wait")
    # A start that came twice would be one, since no workflow ends.
    equal(cluster.nodes[0].metrics("quorate_effects_dead_letters"),
          {"quorate_effects_dead_letters": 0})


def each_once(kind: str, found: Sequence[int]) -> None:
    missing = {message.number for message in committed[kind]} - set(found)
    repeated = len(found) - len(set(found))
    assert not missing and not repeated, f"{len(missing)} are missing, {repeated} are duplicates"
    equal(len(found), len(committed[kind]))


def records_arrive_once_and_in_order(cluster: Cluster) -> None:
    reader = Consumer({"bootstrap.servers": cluster.all("kafka"), "group.id": "outbox",
                       "enable.auto.commit": False})
    partitions = [TopicPartition("events", index, OFFSET_BEGINNING) for index in range(PARTITIONS)]
    count = sum(reader.get_watermark_offsets(one, 60)[1] for one in partitions)
    reader.assign(partitions)
    found: dict[int | None, list[int]] = {}
    lengths, give_up = {}, time.monotonic() + DELIVERY_SECONDS
    while sum(map(len, found.values())) < count and time.monotonic() < give_up:
        for record in reader.consume(1000, 1):
            if record.error():
                raise KafkaException(record.error())
            number, filling = (record.value() or b"").split(b":")
            found.setdefault(record.partition(), []).append(int(number))
            lengths[int(number)] = len(filling)
    reader.close()
    each_once("topics", [number for numbers in found.values() for number in numbers])
    assert all(numbers == sorted(numbers) for numbers in found.values()), "they are out of order"
    assert all(lengths[one.number] == one.size for one in committed["topics"]), "a value differs"


def keys_are_written_once_and_in_order(cluster: Cluster) -> None:
    found: list[int] = []
    revisions, start = [], b"key/"
    while pairs := cluster.nodes[0].call("kv/range", key=start, range_end=b"key0", limit=5000,
                                         keys_only=True).get("kvs"):
        for pair in pairs:
            key = base64.b64decode(pair["key"])
            found += [int(key.removeprefix(b"key/"))] * int(pair["version"])
            revisions.append(int(pair["mod_revision"]))
        start = key + b"\0"
    each_once("keys", found)
    assert revisions == sorted(revisions), "they are out of order"


async def workflows_start_once_and_in_order(cluster: Cluster) -> None:
    client = await Client.connect(cluster.nodes[0].at["temporal"])
    runs = sorted([(int(run.id), run.start_time) async for run in client.list_workflows()])
    each_once("workflows", [number for number, _ in runs])
    times = [started for _, started in runs]
    assert times == sorted(times), "they are out of order"


def the_view_shows_64_mib_of_dead_letters_and_warns_of_the_rest(cluster: Cluster) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.all("kafka"), "log_level": 0})
    admin.create_topics([NewTopic("doomed", 1)])["doomed"].result(60)
    node, warnings = cluster.nodes[0], list[str | None]()
    with connect(node) as first, connect(node) as second:
        # One transaction cannot write that much. The 68th message crosses the limit.
        with first.transaction(), second.transaction():
            for session, count in ((first, 35), (second, 34)):
                session.execute("select quorate.send('doomed', 'k', repeat('x', 1000000)) "
                                "from generate_series(1, %s)", [count])
            admin.delete_topics(["doomed"])["doomed"].result(60)
        gauge = "quorate_effects_dead_letters"
        until(lambda: node.metrics(gauge) == {gauge: 69}, DELIVERY_SECONDS, "letters are missing")
        first.add_notice_handler(lambda notice: warnings.append(notice.message_primary))

        def shown() -> list[int]:
            return [row[0] for row in first.execute("select id from quorate_dead_letters")]

        before = shown()
        equal((len(before), warnings), (68, ["only the first 68 dead letters are shown"]))
        second.execute("select quorate.discard_dead_letter(%s)", [before[0]])
        after = shown()
        equal((after[:67], len(after), len(warnings)), (before[1:], 68, 1))


def main() -> None:
    cluster = Cluster(sys.argv[2], sys.argv[3], int(sys.argv[4]), 3, "--spread-tables=false")
    cluster.faces = PORTS  # type: ignore[assignment]
    with cluster:
        checks = [
            the_leader_is_killed_while_more_than_8_mib_wait,
            the_outbox_empties_without_dead_letters,
            records_arrive_once_and_in_order,
            keys_are_written_once_and_in_order,
            workflows_start_once_and_in_order,
            the_view_shows_64_mib_of_dead_letters_and_warns_of_the_rest,
        ]
        results = [holds(title(check), partial(check, cluster)) for check in checks]
    sys.exit(not all(results))


main()
