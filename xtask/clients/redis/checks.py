"""redis-py against a running cluster, at every node in turn.

Usage: SENTINELS=HOST:PORT,… checks.py [--kill SECONDS] HOST:PORT=PID… Prints `ok <name>` or `FAIL <name>: <why>` per check
and fails if one did. With `--kill`, it kills a node every few seconds, which something else has to
start again.
"""

import os
import signal
import socket
import sys
import threading
import time

import redis
from redis.cache import CacheConfig
from redis.sentinel import Sentinel
from report import run

KILL_INTERVAL = 5


def arguments():
    """Returns how long to kill nodes, and their addresses with their processes."""
    words = sys.argv[1:]
    seconds = int(words[1]) if words[0] == "--kill" else 0
    nodes = words[2:] if seconds else words
    return seconds, [tuple(node.split("=")) for node in nodes]


SECONDS, NODES = arguments()


def client(number, **options):
    host, port = NODES[number % len(NODES)][0].split(":")
    return redis.Redis(host=host, port=int(port), decode_responses=True, **options)


def every_node_counts_the_same():
    clients = [client(number) for number in range(3)]
    clients[0].flushall()
    assert [clients[i % 3].incr("n") for i in range(300)] == list(range(1, 301))


def both_versions_of_the_protocol_answer():
    for protocol in (2, 3):
        one, other = client(0, protocol=protocol), client(1, protocol=protocol)
        one.delete("h", "s", "z", "l")
        assert one.hset("h", mapping={"a": 1, "b": "two"}) == 2
        assert other.hgetall("h") == {"a": "1", "b": "two"}
        assert one.sadd("s", "x", "y") == 2 and other.smembers("s") == {"x", "y"}
        assert one.zadd("z", {"a": 1.5, "b": 2}) == 2
        scores = [list(pair) for pair in other.zrange("z", 0, -1, withscores=True)]
        assert scores == [["a", 1.5], ["b", 2.0]], scores
        assert one.rpush("l", *range(5)) == 5 and other.lrange("l", 1, 2) == ["1", "2"]
        assert other.lpop("l", 2) == ["0", "1"]


def pipelines_answer_in_their_order():
    with client(2).pipeline(transaction=False) as pipe:
        for value in range(50):
            pipe.set("p", value)
            pipe.get("p")
        answers = pipe.execute()
    assert answers == [answer for value in range(50) for answer in (True, str(value))], answers


def watched_transactions_lose_no_update():
    client(0).set("sum", 0)

    def add(number):
        one = client(number)

        def raise_it(pipe):
            value = int(pipe.get("sum"))
            pipe.multi()
            pipe.set("sum", value + 1)

        for _ in range(20):
            one.transaction(raise_it, "sum")

    threads = [threading.Thread(target=add, args=(number,)) for number in range(3)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert client(1).get("sum") == "60", client(1).get("sum")


def a_lock_is_held_once_and_ends():
    assert client(0).set("lock", "a", nx=True, px=500)
    assert not client(1).set("lock", "b", nx=True, px=500)
    time.sleep(0.9)
    assert client(2).set("lock", "b", nx=True, px=500)
    assert 0 < client(1).pttl("lock") <= 500


def scan_finds_every_key():
    one = client(1)
    with one.pipeline() as pipe:
        [pipe.set(f"scan:{number}", "") for number in range(500)]
        pipe.execute()
    assert len(set(client(2).scan_iter("scan:*", count=7))) == 500


def nothing_runs_behind_the_end_of_a_connection():
    host, port = NODES[0][0].split(":")
    for sent in (b"QUIT\r\nSET late 1\r\n", b"POST / HTTP/1.1\r\nHost: x\r\n\r\nSET late 1\r\n"):
        with socket.create_connection((host, int(port)), timeout=10) as plain:
            plain.sendall(sent)
            while plain.recv(1000):
                pass
    assert not client(1).exists("late")


def locks_of_the_library_work():
    one, other = client(0).lock("held", timeout=5), client(1).lock("held", timeout=5)
    assert one.acquire() and not other.acquire(blocking=False)
    one.extend(5)
    one.release()
    assert other.acquire(blocking=False)
    other.release()


def every_node_knows_every_script():
    digest = client(0).script_load("return redis.call('incrby', KEYS[1], ARGV[1])")
    client(0).delete("scripted")
    assert [client(i % 3).evalsha(digest, 1, "scripted", 2) for i in range(6)] == list(range(2, 14, 2))


def elements_and_messages_reach_clients_of_other_nodes():
    taken = []
    waiting = threading.Thread(target=lambda: taken.append(client(1).blpop("queue", 10)))
    waiting.start()
    time.sleep(0.2)
    assert client(2).rpush("queue", "job") == 1
    waiting.join()
    assert list(taken[0]) == ["queue", "job"], taken
    with client(0).pubsub(ignore_subscribe_messages=True) as listener:
        listener.subscribe("news")
        listener.get_message(timeout=5)
        client(2).publish("news", "said")
        ending, message = time.monotonic() + 10, None
        while message is None and time.monotonic() < ending:
            message = listener.get_message(timeout=1)
        assert message and message["data"] == "said", message


def subscribers_and_clients_of_all_nodes_are_known():
    subscribers = [client(number).pubsub() for number in range(3)]
    for subscriber in subscribers:
        subscriber.subscribe("counted")
        assert subscriber.get_message(timeout=30)["type"] == "subscribe"
    assert client(0).pubsub_numsub("counted") == [("counted", 3)]
    assert client(1).publish("counted", "hello") == 3
    target, cache = client(1, single_connection_client=True), client(2)
    assert cache.client_tracking_on(clientid=target.client_id())


def consumers_share_the_entries_of_a_stream():
    client(0).delete("jobs")
    client(1).xgroup_create("jobs", "workers", "0", mkstream=True)
    added = [client(i % 3).xadd("jobs", {"number": i}) for i in range(30)]
    taken = []

    def work(number):
        one = client(number)
        while found := one.xreadgroup("workers", f"w{number}", {"jobs": ">"}, count=2, block=500):
            entries = found["jobs"][0] if isinstance(found, dict) else found[0][1]
            for entry, _ in entries:
                taken.append(entry)
                assert one.xack("jobs", "workers", entry) == 1

    threads = [threading.Thread(target=work, args=(number,)) for number in range(3)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert sorted(taken) == sorted(added), (len(taken), len(added))
    assert client(2).xpending("jobs", "workers")["pending"] == 0
    # An entry of a lost worker goes to another one.
    client(0).xadd("jobs", {"number": 99})
    client(0).xreadgroup("workers", "lost", {"jobs": ">"})
    claimed = client(1).xautoclaim("jobs", "workers", "w1", 0)
    assert claimed[1][0][1] == {"number": "99"}, claimed


def subscribers_hear_of_expired_keys():
    client(0).config_set("notify-keyspace-events", "Ex")
    with client(1).pubsub(ignore_subscribe_messages=True) as listener:
        listener.subscribe("__keyevent@0__:expired")
        listener.get_message(timeout=5)
        client(2).set("session", 1, px=100)
        ending, message = time.monotonic() + 10, None
        while message is None and time.monotonic() < ending:
            message = listener.get_message(timeout=1)
        assert message and message["data"] == "session", message
    client(0).config_set("notify-keyspace-events", "")


def copies_are_dropped_when_another_client_writes():
    near, other = client(0, protocol=3, cache_config=CacheConfig()), client(1)
    other.set("copied", 0)
    for value in range(5):
        other.set("copied", value)
        ending = time.monotonic() + 5
        while near.get("copied") != str(value):
            assert time.monotonic() < ending, "the copy stays"
            time.sleep(0.01)
    assert near.get_cache().size > 0


def every_node_counts_alone_in_an_available_database():
    client(0).config_set("database-8", "available w=1")
    clients = [client(number, db=8) for number in range(3)]
    clients[0].flushdb()
    for number in range(300):
        clients[number % 3].incr("n")
    ending = time.monotonic() + 10
    while (shown := [one.get("n") for one in clients]) != ["300"] * 3:
        assert time.monotonic() < ending, shown
        time.sleep(0.01)


def clients_find_a_server_through_a_sentinel():
    places = [place.rsplit(":", 1) for place in os.environ["SENTINELS"].split(",")]
    sentinel = Sentinel([(host, int(port)) for host, port in places], socket_timeout=5)
    host, port = sentinel.discover_master("mymaster")
    assert f"{host}:{port}" in [address for address, _ in NODES], (host, port)
    assert len(sentinel.discover_slaves("mymaster")) == len(NODES) - 1
    one = sentinel.master_for("mymaster", decode_responses=True)
    assert one.set("through", "a sentinel") and one.get("through") == "a sentinel"


def values_move_with_dump_and_restore():
    client(0).delete("from", "to")
    client(0).zadd("from", {"a": 1, "b": 2.5})
    client(1).restore("to", 0, client(2).dump("from"))
    assert client(0).zrange("to", 0, -1, withscores=True) == client(0).zrange(
        "from", 0, -1, withscores=True
    )


def what_is_not_there_is_refused():
    for command in (["MONITOR"], ["PSYNC", "a", "b"], ["DPING"]):
        try:
            client(0).execute_command(*command)
        except redis.ResponseError as error:
            assert "unknown command" in str(error), error
        else:
            raise AssertionError(f"{command} was taken")


def no_number_is_given_twice_while_nodes_are_killed():
    client(0).delete("drawn")
    ending = time.monotonic() + SECONDS
    drawn, wrong = [], []

    def draw(number):
        one, last = client(number), 0
        while time.monotonic() < ending:
            try:
                value = one.incr("drawn")
            except redis.RedisError:
                number += 1
                one = client(number)
                time.sleep(0.05)
                continue
            if value <= last:
                wrong.append((last, value))
            last = value
            drawn.append(value)

    threads = [threading.Thread(target=draw, args=(number,)) for number in range(6)]
    [thread.start() for thread in threads]
    # Two of them die, one after the other.
    for _, process in NODES[:2]:
        time.sleep(KILL_INTERVAL)
        os.kill(int(process), signal.SIGKILL)
    [thread.join() for thread in threads]
    assert not wrong, f"a client got an older number: {wrong[:3]}"
    assert len(drawn) == len(set(drawn)), "a number was given twice"
    left = int(client(1).get("drawn"))
    assert len(drawn) > 100 and max(drawn) <= left <= len(drawn) + 100, (len(drawn), left)


CHECKS = [
    every_node_counts_the_same,
    both_versions_of_the_protocol_answer,
    pipelines_answer_in_their_order,
    watched_transactions_lose_no_update,
    a_lock_is_held_once_and_ends,
    scan_finds_every_key,
    nothing_runs_behind_the_end_of_a_connection,
    locks_of_the_library_work,
    every_node_knows_every_script,
    elements_and_messages_reach_clients_of_other_nodes,
    subscribers_and_clients_of_all_nodes_are_known,
    consumers_share_the_entries_of_a_stream,
    subscribers_hear_of_expired_keys,
    copies_are_dropped_when_another_client_writes,
    every_node_counts_alone_in_an_available_database,
    clients_find_a_server_through_a_sentinel,
    values_move_with_dump_and_restore,
    what_is_not_there_is_refused,
]


run(CHECKS + ([no_number_is_given_twice_while_nodes_are_killed] if SECONDS else []))
