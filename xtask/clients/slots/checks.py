"""Slots on real nodes: `checks.py CHECK BINARY DIRECTORY FIRST_PORT`."""

import functools
import itertools
import socket
import sys
import time
from collections.abc import Callable
from typing import Any

import redis
import report
from nodes import until
from recipes import recipes
from report import equal
from slot_cluster import FACE, SCALE, Counter, SlotCluster, fill, plain, repeating
from stock_clients import CLIENTS

Start = Callable[[int], SlotCluster]


def short(start: Start) -> None:
    """redis-py uses all nodes, and goes on while a range moves."""
    with start(3) as cluster:
        client = cluster.client(decode_responses=True)
        fill(client, 300)
        equal(client.dbsize(target_nodes=client.PRIMARIES), 300)
        equal(len(set(client.scan_iter(count=50))), 300)
        equal(client.mget_nonatomic("key:1", "key:2", "key:299"), ["1", "2", "299"])
        digest = client.script_load("return redis.call('incr', KEYS[1])")
        counter = Counter(cluster, ["{foo}other"])
        with repeating(counter.step), cluster.moving("foo") as moved:
            for expected in itertools.count(1):
                equal(client.evalsha(digest, 1, "foo"), expected)
                if len(moved) >= 3 and counter.answered:
                    break
        counter.check()
        with client.pipeline(transaction=True) as both:
            equal(both.incr("{t}a").incrby("{t}b", 2).execute(), [1, 2])
        equal(cluster.admin("slots").split()[:5], ["GROUP", "LEADER", "SLOTS", "KEYS", "MOVING"])
        equal(sum(group["keys"] for group in cluster.shares()), 304)


def pipelines(start: Start) -> None:
    """A pipeline with a key of the node runs whole, unless it would overtake a redirected write."""
    with start(3) as cluster:
        cluster.client()
        cluster.settle(lambda all: len({it["leader"] for it in all}) == 3)
        keys = {cluster.owner(key)["leader"]: key for key in "abc"}
        node = plain(cluster.nodes[0].at[FACE])

        def answers(*leaders: str) -> list[str]:
            pipeline = node.pipeline(transaction=False)
            for leader in leaders:
                pipeline.incr(keys[leader])
            return [type(it).__name__ for it in pipeline.execute(raise_on_error=False)]
        equal(answers("n2", "n1"), ["int", "int"])
        equal(answers("n2", "n2"), ["MovedError", "MovedError"])
        equal(answers("n2", "n1", "n3"), ["MovedError", "int", "int"])
        # The same behind a transaction that began earlier.
        host, port = cluster.nodes[0].at[FACE].split(":")
        with socket.create_connection((host, int(port))) as raw, raw.makefile("rb") as lines:
            def ask(*requests: str) -> bytes:
                raw.sendall("".join(f"{it}\r\n" for it in requests).encode())
                return [lines.readline() for _ in requests][-1]
            assert ask(f"SET {keys['n2']} 1").startswith(b"-MOVED")
            equal(ask("MULTI", f"SET {keys['n1']} 1"), b"+QUEUED\r\n")
            equal(ask("DISCARD", f"SET {keys['n2']} 2")[:6], b"-MOVED")


def covers_all_slots(cluster: SlotCluster) -> None:
    """Jedis rejects a map with holes."""
    for node in cluster.running():
        try:
            runs = plain(node.at[FACE]).execute_command("CLUSTER", "SLOTS")
        except redis.ConnectionError:
            continue
        equal([run[0] for run in runs] + [16384], [0] + [run[1] + 1 for run in runs])
    time.sleep(0.2)


def growth(start: Start) -> None:
    """A fourth node joins and is drained again, while leaders are killed."""
    with start(3) as cluster:
        fill(cluster.client(), 20_000 // SCALE)
        counters = [Counter(cluster, [f"{n}:{key}" for key in range(100)]) for n in range(3)]
        with repeating(*(it.step for it in counters), lambda: covers_all_slots(cluster)):
            cluster.join()
            until(lambda: len(cluster.shares()) == 4, 120, "no range has reached a fourth group")
            cluster.restart(cluster.nodes[1])
            led = [(f"n{number}", 64) for number in range(1, 5)]
            cluster.settle(lambda all: sorted((it["leader"], it["ranges"]) for it in all) == led)
            cluster.admin("drain", "n4")
            cluster.restart(cluster.nodes[2])
            cluster.settle(lambda all: sorted(it["leader"] for it in all) == ["n1", "n2", "n3"])
        for counter in counters:
            counter.check()
        equal(sum(group["keys"] for group in cluster.shares()), 20_000 // SCALE + 300)


def handover(start: Start) -> None:
    """Leaders of sources and targets die while ranges change hands."""
    with start(3) as cluster:
        cluster.client()
        counters = [Counter(cluster, [f"{{{tag}}}count"]) for tag in "abc"]
        with repeating(*(it.step for it in counters)), cluster.moving(*"abc") as moved:
            for turn in range(max(2, 12 // SCALE)):
                enough = len(moved) + 3
                until(lambda: len(moved) >= enough, 120, "no range moves")  # noqa: B023
                cluster.restart(cluster.nodes[turn % 3])
        cluster.settle()
        for counter in counters:
            counter.check()


def terms(cluster: SlotCluster) -> list[dict[str, float]]:
    found = [node.metrics("quorate_group_term") for node in cluster.nodes]
    assert all(found), "the metrics have no terms"
    return found


def large(start: Start) -> None:
    """A hash of 300 MiB moves without an election, while its slot is written."""
    with start(3) as cluster:
        client, fields, value = cluster.client(), 3000 // SCALE, bytes(range(256)) * 410
        for field in range(fields):
            client.hset("{big}hash", field, value)
        before, counter = terms(cluster), Counter(cluster, ["{big}count"])
        with repeating(counter.step):
            cluster.move("big")
        counter.check()
        equal((terms(cluster), counter.failed), (before, 0))
        equal(sum(found == value for _, found in client.hscan_iter("{big}hash")), fields)
        print(f"longest wait while {fields // 10} MiB moved: {counter.longest:.3f} s")


def million(start: Start) -> None:
    """A million keys are spread again without an error, and without a wait above a second."""
    with start(3) as cluster:
        fill(cluster.client(), 1_000_000 // SCALE)
        counter = Counter(cluster, [f"count:{key}" for key in range(1000)])
        with repeating(counter.step):
            cluster.join()
            cluster.settle(lambda all: len({it["leader"] for it in all}) == 4, 1200)
        counter.check()
        print(f"longest wait of {counter.answered} increments: {counter.longest:.3f} s")
        equal((counter.failed, counter.longest < 1), (0, True))


def spread(start: Start) -> None:
    """Each write makes a key, so a node has applied as many writes as it stores keys."""
    writes = 40_000 // SCALE
    for count, most in ((3, 1.0), (6, 0.6), (9, 0.4)):
        with start(count) as cluster:
            client = cluster.client()
            cluster.settle(lambda all: len({it["leader"] for it in all}) == count)  # noqa: B023
            client.nodes_manager.initialize()
            before = [node.processor_seconds() for node in cluster.nodes]
            fill(client, writes)
            used = [node.processor_seconds() - then for node, then in zip(cluster.nodes, before)]
            stored = [sum(node.metrics("quorate_slots_keys").values()) for node in cluster.nodes]
            print(f"{count} nodes: the busiest applies {max(stored) / writes:.0%} of {writes} "
                  f"writes, and takes {max(used):.2f} processor seconds")
            assert sum(stored) >= 2 * writes, f"the nodes keep only {stored}"
            assert max(stored) <= most * writes, f"the nodes keep {stored}"


def has_keys(cluster: SlotCluster, count: int, tagged: int) -> None:
    cluster.settle()
    client = cluster.client()
    equal((client.dbsize(target_nodes=client.PRIMARIES), cluster.report()["lost"]),
          (count + tagged, ""))
    equal(client.mget([f"{{a}}:{number}" for number in range(tagged)]),
          [str(number).encode() for number in range(tagged)])
    client.set("{a}:0", 0)


def backups(start: Start) -> None:
    """Backups from the middle of moves restore every key."""
    with start(3) as cluster:
        client, files = cluster.client(), []
        fill(client, 500)
        fill(client, 500, "{a}")
        with cluster.moving("a", "a", "b") as moved:
            until(lambda: moved, 60, "no range moves")
            for number in range(max(2, 20 // SCALE)):
                files.append(cluster.directory / f"backup-{number}")
                cluster.nodes[number % 3].save(files[-1])
    for file in files:
        cluster = start(3)
        try:
            for node in cluster.nodes:
                cluster.run("restore", file, "--name", node.name, "--data-dir", node.data,
                            "--initial-cluster", cluster.members())
            cluster.start()
            has_keys(cluster, 500, 500)
        finally:
            cluster.__exit__()


def go_on_alone(cluster: SlotCluster, *options: str) -> None:
    cluster.nodes[0].launch("start", "--force-new-cluster", *options)
    until(cluster.nodes[0].is_ready, 60, "the survivor is not ready")


def survivor(start: Start) -> None:
    """One node goes on alone: with all keys if it has them, or else it names what is lost."""
    with start(3) as cluster:
        fill(cluster.client(), 500, "{a}")
        with cluster.moving("a", "b") as moved:
            until(lambda: len(moved) > 2, 60, "no range moves")
            cluster.__exit__()
        go_on_alone(cluster)
        cluster.settle(lambda all: len(all) == 1)
        has_keys(cluster, 0, 500)
    with start(3) as cluster:
        fill(cluster.client(), 10)
        first = plain(cluster.nodes[0].at[FACE])
        for node, state in zip(cluster.nodes[1:], ("ok", "fail"), strict=True):
            node.kill()
            time.sleep(5)
            equal(first.execute_command("CLUSTER", "INFO").split()[0], f"cluster_state:{state}")
    with start(4) as cluster:
        client = cluster.client()
        fill(client, 2000)
        voters = cluster.placed()
        [missing] = [it for it in cluster.shares() if "n1" not in voters[it["group"]]]
        cluster.__exit__()
        go_on_alone(cluster, "--drop-missing-groups")
        cluster.settle(lambda all: len(all) == 1)
        equal(cluster.report()["lost"], missing["slots"])
        equal(cluster.shares()[0]["keys"], 2000 - missing["keys"])
        cluster.admin("slots", "forget-losses")
        equal(cluster.report()["lost"], "")


def revival(start: Start) -> None:
    """A group is revived from a copy that has missed the arrival of one range and the departure of
    another. The first is named as lost, and the second stays where it went."""
    with start(5) as cluster:
        cluster.client()
        placed = cluster.placed()
        keys = {cluster.owner(key)["group"]: key for key in map(str, range(40))}
        # The other groups keep their majorities.
        group, name = next((group, name) for group, voters in placed.items() for name in voters
                           if sum(voters - {name} < others for others in placed.values()) == 1)
        before = sorted(keys)[sorted(keys).index(group) - 1]
        voters, behind = placed[group], cluster.named(name)
        behind.kill()
        for key in (keys[before], keys[group]):
            cluster.move(key)
            cluster.client().set(key, "new")
        for name in voters - {behind.name}:
            cluster.named(name).kill()
        behind.launch("start")
        until(behind.is_ready, 60, "the last voter is not ready")
        for name in voters - {behind.name}:
            cluster.remove(name)
        cluster.admin("revive", str(group))
        until(lambda: cluster.report()["lost"], 120, "no slots are named as lost")
        cluster.settle()
        equal([cluster.client().get(keys[it]) for it in (before, group)], [None, b"new"])


CHECKS: dict[str, Callable[[Start], Any]] = {
    check.__name__: check
    for check in (short, pipelines, growth, handover, large, million, spread, backups, survivor,
                  revival, recipes, *CLIENTS)
}


def main() -> None:
    name, binary, directory, first_port = sys.argv[1:]
    numbers = itertools.count()

    def start(count: int) -> SlotCluster:
        return SlotCluster(binary, f"{directory}/{next(numbers)}", int(first_port), count)
    sys.exit(not report.holds(name, functools.partial(CHECKS[name], start)))


if __name__ == "__main__":
    main()
