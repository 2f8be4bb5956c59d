"""A release of level 4 is upgraded under the shop's load, and then serves all that it lacked.

Usage: with_shop.py OLD NEW DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import collections
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import urllib.request

import boto3
import pycrdt
import redis
import websockets.sync.client
from nodes import NEW_FACES, PORTS, Cluster, until
from report import equal, run

OLD, NEW, DIRECTORY, FIRST_PORT = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
SHOP = pathlib.Path(__file__).resolve().parents[3] / "examples/shop"
TIMEOUT = 90
TEXT = "".join(f"word{number % 97}\n" for number in range(50_000)).encode()
LARGE = random.Random(1).randbytes(20 << 20)

# No client reads the settings of the machine's user, or asks another address for a key.
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull,
               "AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any",
               "XDG_STATE_HOME": DIRECTORY}

cluster = Cluster(OLD, DIRECTORY, FIRST_PORT, 3)
cluster.faces = PORTS


def shop(program, **streams):
    """Starts a program of the shop, as `quorate chaos` does."""
    names = {f"CHAOS_{face.upper()}": cluster.all(face) for face in PORTS}
    names |= {"CHAOS_DIR": DIRECTORY, "CHAOS_SEED": "1", "CHAOS_QUORATE": NEW,
              "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.Popen([sys.executable, SHOP / program], env=os.environ | names, **streams)


def successes():
    lines = (cluster.directory / "load.out").read_text().split("\n")[:-1]
    return collections.Counter(it["service"] for it in map(json.loads, lines) if it.get("ok"))


def wait_for_orders(load, when):
    before = successes()

    def go_on():
        assert load.poll() is None, f"the shop has ended {when}"
        done = successes() - before
        return all(done[service] >= 20 for service in ("orders", "sagas", "totals", "baskets"))

    until(go_on, TIMEOUT, f"the shop stands still {when}")


def audit():
    auditor = shop("audit.py", stdout=subprocess.PIPE, text=True)
    said = auditor.communicate(timeout=TIMEOUT)[0]
    assert auditor.returncode == 0, said
    print(said, end="", file=sys.stderr)


def the_shop_loses_nothing_while_members_are_upgraded():
    with open(cluster.directory / "load.out", "wb") as out:
        load = shop("load.py", stdin=subprocess.PIPE, stdout=out)
    try:
        wait_for_orders(load, "before the upgrade")
        cluster.binary, cluster.faces = NEW, (*PORTS, *NEW_FACES)
        for node in cluster.nodes:
            node.process.send_signal(signal.SIGTERM)
            node.process.wait(TIMEOUT)
            node.start()
            until(node.has_caught_up, TIMEOUT, f"{node.name} has not caught up")
            wait_for_orders(load, f"after {node.name}")
        load.stdin.close()
        equal(load.wait(2 * TIMEOUT), 0)
    finally:
        load.kill()
    audit()


def command(*words):
    return cluster.run(*words, "--endpoints", cluster.all("etcd"))


def slots(node):
    host, port = node.at["redis-cluster"].split(":")
    return redis.RedisCluster(host=host, port=int(port), socket_timeout=10)


def read_slots():
    keys = slots(cluster.nodes[2])
    equal([int(keys.get(f"key{number}")) for number in range(200)], list(range(200)))


def keys_are_sharded():
    keys = slots(cluster.nodes[0])
    for number in range(200):
        keys.incrby(f"key{number}", number)
    read_slots()


def s3(node):
    return boto3.client("s3", endpoint_url=f"http://{node.at['s3']}", region_name="us-east-1")


def read_file(name):
    return s3(cluster.nodes[1]).get_object(Bucket="lake", Key=name)["Body"].read()


def files_are_kept():
    files = s3(cluster.nodes[0])
    files.create_bucket(Bucket="lake")
    files.put_object(Bucket="lake", Key="large", Body=LARGE)
    files.put_object(Bucket="lake", Key="text", Body=TEXT)
    assert read_file("large") == LARGE


def a_job_counts_the_words_of_a_file():
    s3(cluster.nodes[0]).create_bucket(Bucket="batch")
    places = ["--temporal", cluster.all("temporal"), "--s3", cluster.all("s3"),
              "--endpoints", cluster.all("etcd")]
    worker = subprocess.Popen([NEW, "worker", "--allow-anyone", "--allow-root", *places])
    try:
        job = ["--input", "s3://lake/text", "--mapper", "cat", "--reducer", "uniq -c",
               "--output", "s3://lake/counts"]
        subprocess.run([NEW, "mapreduce", *places, *job], check=True, timeout=TIMEOUT,
                       stdout=sys.stderr)
    finally:
        worker.kill()
    listed = s3(cluster.nodes[2]).list_objects_v2(Bucket="lake", Prefix="counts/part-")["Contents"]
    lines = b"".join(read_file(part["Key"]) for part in listed).splitlines()
    equal({word: int(times) for times, word in map(bytes.split, lines)},
          dict(collections.Counter(TEXT.split())))


def editor(node):
    """In the database that has the shop's baskets."""
    return websockets.sync.client.connect(f"ws://{node.at['web']}/yjs/8/notes")


def text_at(node):
    document = pycrdt.Doc()
    with editor(node) as socket:
        socket.send(pycrdt.create_sync_message(document))
        while True:
            message = socket.recv(10)
            if message[:2] == bytes([pycrdt.YMessageType.SYNC, pycrdt.YSyncMessageType.SYNC_STEP2]):
                pycrdt.handle_sync_message(message[1:], document)
                return str(document.get("text", type=pycrdt.Text))


def a_document_reaches_another_node():
    document = pycrdt.Doc()
    document.get("text", type=pycrdt.Text).insert(0, "upgraded")
    with editor(cluster.nodes[0]) as socket:
        socket.send(pycrdt.create_update_message(document.get_update()))
        until(lambda: text_at(cluster.nodes[2]) == "upgraded", 30, "the text has not arrived")


def an_available_database_takes_conditions():
    host, port = cluster.nodes[1].at["redis"].split(":")
    redis.Redis(host=host, port=int(port)).config_set("database-9", "available w=1 conditions=local")
    sessions = redis.Redis(host=host, port=int(port), db=9)
    equal([sessions.set("session", value, nx=True) for value in "ab"], [True, None])


def the_console_is_served():
    with urllib.request.urlopen(f"http://{cluster.nodes[0].at['web']}/", timeout=10) as page:
        assert b"Quorate" in page.read()


def check_all():
    audit()
    read_slots()
    assert read_file("large") == LARGE
    until(lambda: text_at(cluster.nodes[1]) == "upgraded", 30, "the text is gone")


def all_is_there_after_every_node_is_killed():
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    check_all()


def all_is_there_in_a_restored_backup():
    backup = cluster.directory / "backup"
    command("snapshot", "save", backup)
    cluster.restore(backup)
    check_all()


with cluster:
    run([the_shop_loses_nothing_while_members_are_upgraded, keys_are_sharded, files_are_kept,
         a_job_counts_the_words_of_a_file, a_document_reaches_another_node,
         an_available_database_takes_conditions, the_console_is_served,
         all_is_there_after_every_node_is_killed, all_is_there_in_a_restored_backup])
