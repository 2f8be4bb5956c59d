"""An RDB file of 1 GB, with a sorted set of a million members, imports in bounded memory."""

import random
import time

from redis_servers import Server, assert_same, client, keys_of
from report import equal
from scene import Importer, kill_leader, quorate, run, scaled

FILE_BYTES = scaled(10**9)
MEMBERS = scaled(1_000_000)
# With the pages of the program itself.
PEAK_MIB_MAX = 64
LARGE_KEYS = [b"ranking", b"profiles", b"queue", b"seen", b"events"]


def steps(count, size=1000):
    return (range(start, min(count, start + size)) for start in range(0, count, size))


def fill(old):
    """Returns the names of the strings."""
    draw = random.Random(7)
    for step in steps(MEMBERS):
        old.say("ZADD", "ranking", *(part for n in step for part in (draw.random() * 1e6, f"player:{n}")))
    for step in steps(MEMBERS // 5):
        old.say("HSET", "profiles", *(part for n in step for part in (n, draw.randbytes(200))))
        old.say("RPUSH", "queue", *(f"job {n}" for n in step))
        old.say("SADD", "seen", *(f"visitor {n}" for n in step))
        pipeline = client(old.address).pipeline(transaction=False)
        for n in step:
            pipeline.execute_command("XADD", "events", f"{n + 1}-0", "number", n)
        pipeline.execute()
    old.say("XGROUP", "CREATE", "events", "workers", 0)
    old.say("XREADGROUP", "GROUP", "workers", "ann", "COUNT", MEMBERS // 100, "STREAMS", "events", ">")
    count = (FILE_BYTES - old.save().stat().st_size) // 4000 + 1
    for step in steps(count):
        old.say("MSET", *(part for n in step for part in (f"session:{n}", draw.randbytes(4000))))
    return [b"session:%d" % n for n in range(count)]


def a_large_file_imports_in_bounded_memory_through_a_killed_leader_and_compares_equal():
    with Server("REDIS") as old, quorate(3) as cluster:
        strings, file = fill(old), old.save()
        assert file.stat().st_size >= FILE_BYTES
        first, started = client(cluster.nodes[0].at["redis"]).execute_command, time.monotonic()
        with Importer("redis", file, f"redis://{cluster.all('redis')}") as importer:
            importer.wait_for(lambda: first("ZCARD", "ranking") > MEMBERS // 10, 1200)
            leader = kill_leader(cluster, "structures")
            if leader is not cluster.nodes[0]:
                # The importer is to lose its connection too.
                leader.start()
                importer.wait_for(lambda: first("ZCARD", "ranking") > MEMBERS // 5)
                leader = cluster.nodes[0]
                leader.kill()
            importer.wait_for("trying again")
            leader.start()
            importer.end(0, 1800)
        seconds, new = time.monotonic() - started, client(cluster.nodes[1].at["redis"]).execute_command
        print(f"{file.stat().st_size / 1e6:.0f} MB with {MEMBERS} members: {seconds:.0f} s, {importer.peak_mib} MiB")
        assert 0 < importer.peak_mib <= PEAK_MIB_MAX, f"the importer took {importer.peak_mib} MiB"
        assert keys_of(new) == {*strings, *LARGE_KEYS}, "the names of the keys differ"
        equal(new("ZCARD", "ranking"), MEMBERS)
        assert_same(old.say, new, LARGE_KEYS)
        for step in steps(len(strings)):
            names = strings[step.start:step.stop]
            assert new("MGET", *names) == old.say("MGET", *names), f"strings from {names[0]} on differ"


run([a_large_file_imports_in_bounded_memory_through_a_killed_leader_and_compares_equal])
