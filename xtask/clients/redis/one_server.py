"""Clients at different nodes see one server, also while a node is killed or paused.

Usage: one_server.py QUORATE DIRECTORY FIRST_PORT
"""

import pathlib
import random
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from nodes import Cluster, Node, until
from report import equal, run

# For what a node that is down may delay.
DELAY_SECONDS = 4


def client(node: Node) -> redis.Redis:
    host, port = node.at["redis"].split(":")
    return redis.Redis(host, int(port), protocol=2, decode_responses=True, socket_timeout=60,
                       single_connection_client=True, retry=None)


def send(node: Node, *words: object) -> redis.Connection:
    """Its reply is read later, if at all."""
    host, port = node.at["redis"].split(":")
    connection = redis.Connection(host, int(port), protocol=2, decode_responses=True, socket_timeout=60)
    connection.send_command(*words)
    return connection


def block(node: Node, *words: object) -> redis.Connection:
    other = client(node)
    before = other.info("clients")["blocked_clients"]
    connection = send(node, *words)
    until(lambda: other.info("clients")["blocked_clients"] > before, 30, "the client does not wait")
    return connection


def subscribe(node: Node, *words: str) -> redis.Connection:
    connection = send(node, *words)
    for _ in words[1:]:
        connection.read_response()
    return connection


def leader_first() -> list[Node]:
    client(CLUSTER.nodes[0]).flushall()
    (leader, _), = CLUSTER.groups(CLUSTER.nodes[0], "structures").values()
    return sorted(CLUSTER.nodes, key=lambda node: node.name != leader)


def restart(node: Node) -> None:
    node.start()
    until(node.is_ready, 60, f"{node.name} is not ready")


def subscriptions_of_all_nodes_are_counted_and_listed() -> None:
    nodes = leader_first()
    held = [subscribe(node, "subscribe", "news", node.name) for node in nodes]
    held += [subscribe(node, "psubscribe", "ne*") for node in nodes[1:]]
    held += [subscribe(nodes[2], "ssubscribe", "part")]
    for asking in map(client, nodes):
        equal(asking.pubsub_numsub("news", "n1", "none"), [("news", 3), ("n1", 1), ("none", 0)])
        equal(sorted(asking.pubsub_channels("n?")), ["n1", "n2", "n3"])
        equal([asking.pubsub_numpat(), asking.pubsub_shardchannels()], [1, ["part"]])
        equal([asking.publish("news", "a"), asking.spublish("part", "a")], [5, 1])
        equal(asking.pipeline().publish("n2", "a").set("a", 1).publish("next", "a").execute(), [1, True, 2])
        equal(asking.info("stats")["pubsub_channels"], 4)
    for connection in held:
        connection.disconnect()


def clients_of_other_nodes_are_listed_unblocked_and_killed() -> None:
    nodes = leader_first()
    clients = [client(node) for node in nodes for _ in range(20)]
    ids = [one.client_id() for one in clients]
    equal(len(set(ids)), len(ids))
    assert set(ids) <= {int(one["id"]) for one in clients[0].client_list()}
    waiting = send(nodes[2], "client", "id")
    number = waiting.read_response()
    waiting.send_command("blpop", "never", 0)
    until(lambda: clients[0].client_unblock(number), 30, "the client is not unblocked")
    equal(waiting.read_response(), None)
    equal(clients[0].client_kill_filter(_id=number), 1)


def invalidations_are_redirected_between_nodes() -> None:
    first, second, third = leader_first()
    listener, cache, writer = send(first, "client", "id"), client(second), client(third)
    number = listener.read_response()
    listener.send_command("subscribe", "__redis__:invalidate")
    listener.read_response()
    cache.client_tracking_on(clientid=number, noloop=True)
    cache.mget("own", "other")
    cache.set("own", 1)
    writer.set("other", 1)
    equal(listener.read_response(), ["message", "__redis__:invalidate", ["other"]])
    writer.flushall()
    equal(listener.read_response(), ["message", "__redis__:invalidate", None])


def blocked_clients_keep_their_order_through_a_failover() -> None:
    leader, *others = leader_first()
    waiting = [block(others[number % 2], "blpop", "jobs", 0) for number in range(4)]
    leader.kill()
    try:
        pipeline = client(others[0]).pipeline(transaction=False)
        equal(pipeline.rpush("jobs", 0, 1, 2, 3).lpop("jobs").execute(), [4, None])
        equal([one.read_response() for one in waiting], [["jobs", str(job)] for job in range(4)])
    finally:
        restart(leader)


def a_client_that_leaves_during_a_failover_takes_nothing() -> None:
    leader, *others = leader_first()
    pushers = [client(others[number % 2]) for number in range(8)]
    workers = [send(others[number % 2], "ping") for number in range(8)]
    equal({one.read_response() for one in workers}, {"PONG"})
    leader.pause()
    try:
        for number, worker in enumerate(workers):
            worker.send_command("blpop", f"jobs{number}", 0)
        time.sleep(0.05)
        for worker in workers:
            worker.disconnect()
        pushes = [send(others[(number + 1) % 2], "rpush", f"jobs{number}", "job") for number in range(8)]
        equal({one.read_response() for one in pushes}, {1})
        time.sleep(DELAY_SECONDS)
        equal([one.llen(f"jobs{number}") for number, one in enumerate(pushers)], [1] * 8)
    finally:
        leader.kill()
        restart(leader)


def is_left_out(paused: bool) -> None:
    _, up, down = leader_first()
    giver = client(up)
    giver.xgroup_create("events", "g", mkstream=True)
    calls = [("blmove", "jobs", "mine", "left", "left", 0),
             ("xreadgroup", "group", "g", "c", "block", 0, "streams", "events", ">")]
    lost = [block(down, *call) for call in calls for _ in range(3)] + [subscribe(down, "subscribe", "news")]
    mover, consumer = [block(up, *call) for call in calls]
    (down.pause if paused else down.kill)()
    try:
        begun = time.monotonic()
        giver.rpush("jobs", "job")
        giver.xadd("events", {"a": 1}, "1-1")
        equal([giver.publish("news", "a") for _ in range(10)], [0] * 10)
        equal([mover.read_response(), consumer.read_response()], ["job", [["events", [["1-1", ["a", "1"]]]]]])
        assert time.monotonic() - begun < DELAY_SECONDS, f"it took {time.monotonic() - begun:.1f} s"
        equal([giver.lrange("mine", 0, -1), giver.xpending("events", "g")["pending"]], [["job"], 1])
    finally:
        down.go_on() if paused else restart(down)
    if paused:
        # Its clients wait again, and have got nothing twice.
        giver.rpush("jobs", "a", "b", "c")
        equal(sorted(one.read_response() for one in lost[:3]), ["a", "b", "c"])
        until(lambda: giver.publish("news", "a") == 1, 30, "its subscriber is not counted")
    for connection in lost:
        connection.disconnect()


def a_killed_node_delays_no_client_for_long() -> None:
    is_left_out(paused=False)


def a_paused_node_delays_no_client_for_long() -> None:
    is_left_out(paused=True)


def no_job_is_lost_to_clients_that_time_out_or_leave() -> None:
    nodes, jobs, give_up = leader_first(), 300, time.monotonic() + 10

    def work(number: int) -> list[str]:
        taken, chance = [], random.Random(number)
        while time.monotonic() < give_up:
            host, port = chance.choice(nodes).at["redis"].split(":")
            with socket.create_connection((host, int(port)), 60) as connection:
                connection.sendall(f"blpop jobs {chance.choice([0, 0.02])}\r\n".encode())
                time.sleep(chance.uniform(0, 0.1))
                connection.shutdown(socket.SHUT_WR)
                reply = connection.makefile().read().split()
            taken += reply[-1:] if reply[:1] == ["*2"] else []
        return taken

    giver = client(nodes[1])
    with ThreadPoolExecutor(6) as pool:
        workers = pool.map(work, range(6))
        for job in range(jobs):
            giver.rpush("jobs", job)
            time.sleep(0.02)
        taken = [job for worker in workers for job in worker]
    assert len(taken) > 10, "the workers got hardly any jobs"
    until(lambda: len(taken) + giver.llen("jobs") >= jobs, 10, "jobs are missing")
    equal(sorted(map(int, taken + giver.lrange("jobs", 0, -1))), list(range(jobs)))


# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
pathlib.Path(sys.argv[2]).mkdir(parents=True, exist_ok=True)
with Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3) as CLUSTER:
    run([
        subscriptions_of_all_nodes_are_counted_and_listed,
        clients_of_other_nodes_are_listed_unblocked_and_killed,
        invalidations_are_redirected_between_nodes,
        no_job_is_lost_to_clients_that_time_out_or_leave,
        a_paused_node_delays_no_client_for_long,
        a_killed_node_delays_no_client_for_long,
        blocked_clients_keep_their_order_through_a_failover,
        a_client_that_leaves_during_a_failover_takes_nothing,
    ])
