"""Each kind of store through kills; wrong settings, damaged objects, retention and key rotation."""

import base64
import functools
import os
import re
import time
from unittest import mock

from file_cluster import FileCluster, client
from nodes import until
from object_stores import BUCKET, LOCATION, certificates, minio, objects
from report import equal
from scene import (
    BINARY,
    DIRECTORY,
    FIRST_PORT,
    TIMEOUT,
    Archive,
    FullCluster,
    attempt,
    folder,
    instant,
    new_key,
    restored,
    run,
    scaled,
)
from service_loads import redis_client
from workload import Workload

# Every second kill hits the coordinator.
KILLS = scaled(3, 2)
KEEP_SECONDS = 8
SHORT_KEEP = ("--archive-keep", f"{KEEP_SECONDS}s")
# Such a value does not fit into a manifest.
LARGE_BYTES = 400_000


def survives_kills(archive, restored_nodes=1):
    with FullCluster(3, *archive.options) as cluster, Workload(cluster, pause=0.5) as load:
        cluster.mark("begun")
        for kill in range(KILLS):
            victim = cluster.nodes[cluster.nodes.index(cluster.coordinator()) - kill % 2]
            victim.kill()
            began = time.time()
            while_down = (cluster.mark(f"kill-{kill}"), began, time.time())
            cluster.start_again(victim)
            load.advance()
        last = time.time()
        cluster.mark("last")
    archive.verify()
    equal(archive.extent()["gaps"], [])
    mark, *times = while_down
    load.check(restored(archive.at(mark)), *times)
    load.check(restored(archive.source, restored_nodes), last)


def minio_restores_after_kills():
    with minio() as archive:
        survives_kills(archive, restored_nodes=3)


def minio_over_tls_restores_after_kills():
    tls = certificates()
    with minio(tls) as archive:
        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(tls / "ca.pem")):
            survives_kills(archive)
        is_refused(archive.source, "certificate")


def a_second_quorate_restores_after_kills():
    with FileCluster(BINARY, DIRECTORY, FIRST_PORT + 80, 1) as store:
        key = store.guard()
        client(store.all("s3"), key).create_bucket(Bucket=BUCKET)
        with mock.patch.dict(os.environ, AWS_ACCESS_KEY_ID=key[0], AWS_SECRET_ACCESS_KEY=key[1]):
            survives_kills(Archive(LOCATION, f"http://{store.all('s3')}"))


def a_directory_restores_after_kills():
    survives_kills(Archive())


def is_refused(source, cause, **environment):
    """Both restore and verify name the cause, and leave nothing behind."""
    place = folder("refused")
    for command in (["archive", "verify", "--replay"], ["restore", "--data-dir", place / "data"]):
        done = attempt(*command, *source, TMPDIR=str(place), **environment)
        assert done.returncode == 1, f"{command[0]} ends with {done.returncode}, despite: {cause}"
        assert re.search(cause, done.stderr), f"{done.stderr} does not say: {cause}"
        equal(list(place.iterdir()), [])
    print(done.stderr.splitlines()[-1])
    place.rmdir()


class Keys:
    """etcd keys, each followed by a mark of its name."""

    def __init__(self, cluster):
        self.cluster, self.values = cluster, {}

    def add(self, size=8):
        name, node = f"key-{len(self.values):04}", self.cluster.nodes[0]
        self.values[name.encode()] = value = os.urandom(size)
        until(lambda: node.call("kv/put", key=name.encode(), value=value), TIMEOUT, "no put works")
        return self.cluster.mark(name)

    def restored_count(self, source):
        """A restored cluster must have the first so many."""
        with restored(source) as copy:
            found = copy.nodes[0].call("kv/range", key=b"key-", range_end=b"key.").get("kvs", [])
        pairs = [(base64.b64decode(it["key"]), base64.b64decode(it["value"])) for it in found]
        assert pairs == list(self.values.items())[:len(pairs)], "the restored keys differ"
        return len(pairs)

    def are_in(self, archive):
        archive.verify()
        equal(self.restored_count(archive.source), len(self.values))


def wrong_arguments_are_named():
    with minio() as archive:
        with FullCluster(1, *archive.options) as cluster:
            Keys(cluster).add()
        for key in (new_key(), "none"):
            is_refused(Archive(LOCATION, archive.endpoint, key).source, "wrong archive key")
        is_refused(archive.source, "(?i)signature|secret", AWS_SECRET_ACCESS_KEY="wrong")
        is_refused(Archive("s3://absent/shop", archive.endpoint).source, "(?i)bucket")
        for target in (instant(time.time() - 3600), instant(time.time() + 3600), "cut:99999"):
            is_refused(archive.at(target), "outside the archive")
        is_refused(archive.at("mark:absent"), "no mark")


def damage(archive, name, other):
    s3 = archive.s3
    own, others = (s3.get_object(Bucket=BUCKET, Key=it)["Body"].read() for it in (name, other))
    shown = name.split("/", 2)[2]
    s3.delete_object(Bucket=BUCKET, Key=name)
    is_refused(archive.source, f"{shown} is missing")
    for content in (own[:len(own) // 2], b"", others):
        s3.put_object(Bucket=BUCKET, Key=name, Body=content)
        is_refused(archive.source, f"{shown} is corrupt")
    s3.put_object(Bucket=BUCKET, Key=name, Body=own)


def missing_truncated_and_swapped_objects_are_named():
    backup = folder("backup") / "backup.db"
    with minio() as archive:
        with FullCluster(1) as cluster:
            redis_client(cluster.nodes[0].at).set("key", "in a second group")
            cluster.admin("snapshot", "save", backup)
        # A restored cluster has no log from its beginning, so it uploads bases.
        cluster = restored([backup])
        cluster.options = archive.options
        with cluster:
            keys = Keys(cluster)
            for size in (8, LARGE_BYTES, LARGE_BYTES, 8):
                keys.add(size)
        for kind in ("base", "log", "manifest"):
            damage(archive, *[name for name in objects(archive) if f"/{kind}/" in name][-2:])
        keys.are_in(archive)


def status_names_a_node_with_another_key_or_directory():
    archive = Archive()
    mistakes = {"key differs": Archive(archive.location),
                "share one location": Archive(key=archive.key)}
    with FullCluster(3, *archive.options) as cluster:
        keys = Keys(cluster)
        keys.add()
        for cause, other in mistakes.items():
            odd = cluster.nodes[cluster.nodes.index(cluster.coordinator()) - 1]
            cluster.options = other.options
            cluster.restart([odd])
            line = re.compile(rf".*\b{odd.name}\b.*{cause}.*")
            for command in (["status"], ["archive", "status"]):
                said = cluster.says(command, lambda done, line=line: line.search(done.stdout), 60)
            print(line.search(said)[0])
            cluster.options = archive.options
            cluster.restart([odd])
            keys.add()
            cluster.succeeds("archive", "status")
    keys.are_in(archive)


def retention_deletes_and_the_rest_restores():
    with minio() as archive:
        with FullCluster(1, *archive.options, *SHORT_KEEP) as cluster:
            keys = Keys(cluster)
            first = keys.add(LARGE_BYTES)

            def has_replaced_all(old):
                keys.add()
                return not old & set(objects(archive))

            # The second time, that includes a base which the keys (group 1) got meanwhile.
            for _ in range(2):
                old = {it for it in objects(archive)
                       if re.search("/(log|manifest|mark|base/1)/", it)}
                until(functools.partial(has_replaced_all, old), TIMEOUT, "old objects remain")
            assert any("/base/" in name for name in old), "no base has expired"
        is_refused(archive.at(first), "no mark")
        is_refused(archive.at("cut:1"), "outside the archive")
        oldest, newest = (archive.extent()[end] for end in ("first", "last"))
        assert newest["time_ms"] - oldest["time_ms"] > (KEEP_SECONDS - 2) * 1000, "too few are kept"
        assert 0 < keys.restored_count(archive.at(f"cut:{oldest['number']}")) < len(keys.values)
        keys.are_in(archive)


def the_key_is_rotated():
    archive = Archive()
    only_new = Archive(archive.location)
    old, new = archive.key.read_text(), only_new.key.read_text()
    with FullCluster(3, *archive.options, *SHORT_KEEP) as cluster:
        keys = Keys(cluster)
        redis_client(cluster.nodes[0].at).set("key", "in a group that never changes again")
        keys.add()
        is_refused(only_new.source, "wrong archive key")

        def restart_with(content):
            archive.key.write_text(content)
            cluster.restart(cluster.nodes)
            keys.add()

        restart_with(old + new)
        restart_with(new + old)
        until(lambda: keys.add() and attempt("archive", "verify", *only_new.source).returncode == 0,
              TIMEOUT, "the old key is still needed")
        restart_with(new)
        first = only_new.extent()["first"]
        until(lambda: keys.add() and only_new.extent()["first"] != first,
              TIMEOUT, "nothing expires")
        cluster.succeeds("archive", "status")
    keys.are_in(only_new)


if __name__ == "__main__":
    run(wrong_arguments_are_named, missing_truncated_and_swapped_objects_are_named,
        status_names_a_node_with_another_key_or_directory, retention_deletes_and_the_rest_restores,
        the_key_is_rotated, minio_restores_after_kills, minio_over_tls_restores_after_kills,
        a_second_quorate_restores_after_kills, a_directory_restores_after_kills)
