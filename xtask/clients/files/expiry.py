"""A lifecycle rule removes many objects while the leader dies, and their space returns.

BINARY DIRECTORY FIRST_PORT. EXPIRY_COUNT scales the number down. Deleted objects stay on disk for 15
minutes, so most of the time is a wait.
"""

import datetime
import http.client
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import report
from file_cluster import MIB, FileCluster, client, read
from nodes import Node, until
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
COUNT, KEPT, WRITERS = int(os.environ.get("EXPIRY_COUNT", "100000")), 100, 24
ALL_BYTES = 400 * MIB
LONG_AGO = datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)


def write(first: int) -> None:
    connection = http.client.HTTPConnection(cluster.nodes[first % 3].at["s3"], timeout=120)
    for number in range(first, COUNT, WRITERS):
        connection.request("PUT", f"/web/tmp/{number:06}", os.urandom(ALL_BYTES // COUNT))
        answer = connection.getresponse()
        equal((answer.status, answer.read()), (200, b""))


def first_left(node: Node) -> str | None:
    page = client(node.at["s3"], attempts=10).list_objects_v2(Bucket="web", Prefix="tmp/", MaxKeys=1)
    return next((one["Key"] for one in page.get("Contents", [])), None)


def state_bytes(node: Node) -> int:
    return sum(path.stat().st_size for path in (node.data / "state").rglob("*"))


def objects_expire_across_the_death_of_their_leader() -> None:
    leader = cluster.leader_of_names()
    other = next(node for node in cluster.nodes if node is not leader)
    watcher = http.client.HTTPConnection(other.at["s3"], timeout=120)

    def has_begun() -> bool:
        watcher.request("HEAD", "/web/tmp/000000")
        with watcher.getresponse() as answer:
            return answer.status == 404

    rule = {"Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Date": LONG_AGO}}
    s3.put_bucket_lifecycle_configuration(Bucket="web", LifecycleConfiguration={"Rules": [rule]})
    give_up = time.monotonic() + 60
    while not has_begun():
        assert time.monotonic() < give_up, "nothing expires"
    leader.kill()
    killed, left = time.monotonic(), first_left(other)
    assert left, "all objects had expired before the kill"
    until(lambda: not first_left(other), 300, "objects are left")
    print(f"the leader died before {left}; the rest took {time.monotonic() - killed:.0f} s")
    cluster.start_again(leader)
    equal([read(s3, "web", f"tmp{n}") for n in range(KEPT)], [b"%d" % n for n in range(KEPT)])
    assert f"web {KEPT} " in " ".join(cluster.admin("buckets").split())


def their_space_returns() -> None:
    kept_bytes, began = sum(len(str(number)) for number in range(KEPT)), time.monotonic()
    for node, before in zip(cluster.nodes, BEFORE, strict=True):
        def is_collected(node: Node = node) -> bool:
            time.sleep(2)
            return list(node.metrics("quorate_file_stored_bytes").values()) == [kept_bytes]

        until(is_collected, 20 * 60, f"{node.name} keeps blocks")
        until(lambda node=node: state_bytes(node) < ALL_BYTES / 2, 180, f"{node.name} keeps files")
        print(f"after {time.monotonic() - began:.0f} s, the state of {node.name} has "
              f"{state_bytes(node) // MIB} MiB in place of {before // MIB}")


with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 3) as cluster:
    s3 = client(cluster.nodes[0].at["s3"], attempts=10)
    s3.create_bucket(Bucket="web")
    for kept in range(KEPT):
        s3.put_object(Bucket="web", Key=f"tmp{kept}", Body=str(kept))
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, range(WRITERS)))
    BEFORE = [state_bytes(node) for node in cluster.nodes]
    assert min(BEFORE) > ALL_BYTES / 2, BEFORE
    report.run([objects_expire_across_the_death_of_their_leader, their_space_returns])
