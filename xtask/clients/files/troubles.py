"""Files through kills, rot, full disks, backups and jobs. BINARY DIRECTORY FIRST_PORT [CHECK…]

FILES_MIB scales the large file, 5,000 by default. FILES_COUNT is the counter's goal, 1,000.
"""

import contextlib
import hashlib
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import report
from botocore.exceptions import BotoCoreError, ClientError
from file_cluster import MIB, FileCluster, client, noise, read, sha256_of, write_noise
from nodes import Node, until
from report import equal

BINARY, DIRECTORY, FIRST_PORT, *CHOSEN = sys.argv[1:]
LARGE_MIB = int(os.environ.get("FILES_MIB", "5000"))
GOAL = int(os.environ.get("FILES_COUNT", "1000"))
RESIDENT_MIB_MAX = 700


@contextlib.contextmanager
def lake(count: int, *options: str, disk_mib: int | None = None) -> Iterator[FileCluster]:
    """A cluster with the bucket `lake`. Its files are removed if the check holds."""
    with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), count, *options,
                     disk_mib=disk_mib) as cluster:
        at(cluster.nodes[0]).create_bucket(Bucket="lake")
        yield cluster
    shutil.rmtree(cluster.directory)


def at(node: Node) -> Any:
    return client(node.at["s3"], attempts=10)


def metric(node: Node, name: str) -> float:
    return float(sum(node.metrics(name).values()))


def peak_mib(node: Node) -> int:
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) >> 10


def a_large_file_survives_a_killed_leader_and_a_restore() -> None:
    with lake(3) as cluster, ThreadPoolExecutor(1) as pool:
        source, backup = cluster.directory / "source", cluster.directory / "backup"
        digest, leader = write_noise(source, LARGE_MIB), cluster.leader_of_names()
        other = next(node for node in cluster.nodes if node is not leader)
        uploading = pool.submit(at(other).upload_file, str(source), "lake", "large")
        third = LARGE_MIB * MIB / 3
        until(lambda: uploading.done() or metric(other, "quorate_file_written") > third,
              1800, "the upload stands still")
        assert not uploading.done(), f"the upload ended before the kill: {uploading.exception()}"
        leader.kill()
        cluster.start_again(leader)
        uploading.result()
        source.unlink()
        equal(sha256_of(at(leader), "lake", "large"), digest)
        cluster.run("snapshot", "save", str(backup), "--endpoints", other.at["etcd"])
        peaks = [peak_mib(node) for node in cluster.nodes]
        print(f"peaks of resident memory in MiB: {peaks}")
        for node in cluster.nodes:
            node.kill()
            shutil.rmtree(node.data)
        cluster.restore(backup)
        at(other).put_object(Bucket="lake", Key="new", Body=b"after the restore")
        equal(sha256_of(at(other), "lake", "large"), digest)
        assert max(peaks) <= RESIDENT_MIB_MAX, peaks


def a_backup_can_leave_files_out() -> None:
    with lake(1, "--backup-files=false") as cluster:
        s3, backup = at(cluster.nodes[0]), cluster.directory / "backup"
        s3.put_object(Bucket="lake", Key="a", Body=b"".join(noise(2)))
        cluster.admin("snapshot", "save", str(backup))
        assert backup.stat().st_size < MIB
        cluster.restore(backup)
        equal(s3.list_buckets()["Buckets"], [])
        s3.create_bucket(Bucket="lake")
        s3.put_object(Bucket="lake", Key="a", Body=b"again")
        equal(read(s3, "lake", "a"), b"again")


def sixteen_clients_count_through_kills() -> None:
    """The file lists its increments, so a client can tell whether one that it made is there."""
    def count(number: int, s3: Any) -> list[str]:
        acknowledged: list[str] = []
        for attempt in range(sys.maxsize):
            with contextlib.suppress(BotoCoreError, ClientError):
                got = s3.get_object(Bucket="lake", Key="counter")
                marks = got["Body"].read().decode().split()
                if len(marks) >= GOAL:
                    break
                body = " ".join([*marks, f"{number}.{attempt}"])
                s3.put_object(Bucket="lake", Key="counter", Body=body, IfMatch=got["ETag"])
                acknowledged.append(f"{number}.{attempt}")
                continue
            time.sleep(random.random() / 10)
        return acknowledged

    with lake(3) as cluster, ThreadPoolExecutor(16) as pool:
        s3 = at(cluster.nodes[0])
        s3.put_object(Bucket="lake", Key="counter", Body=b"")
        clients = [client(cluster.nodes[number % 3].at["s3"]) for number in range(16)]
        counting = [pool.submit(count, *numbered) for numbered in enumerate(clients)]
        for share in (0.2, 0.4, 0.6):
            until(lambda share=share: len(read(s3, "lake", "counter").split()) >= share * GOAL,
                  600, "the counter stands still")
            leader = cluster.leader_of_names()
            leader.kill()
            cluster.start_again(leader)
        acknowledged = {mark for one in counting for mark in one.result()}
        marks = read(s3, "lake", "counter").decode().split()
        equal((len(marks), len(set(marks)), acknowledged - set(marks)), (GOAL, GOAL, set()))


def a_flipped_byte_is_repaired() -> None:
    with lake(3) as cluster:
        node, body = cluster.nodes[1], b"".join(noise(8))
        at(node).put_object(Bucket="lake", Key="a", Body=body)
        cluster.admin("defrag")
        node.process.terminate()
        node.process.wait()
        values = max((node.data / "state/long-values").iterdir(),
                     key=lambda file: file.stat().st_size)
        damaged = bytearray(values.read_bytes())
        # The middle itself lies between two blocks.
        damaged[len(damaged) // 2 + 1000] ^= 1
        values.write_bytes(damaged)
        cluster.start_again(node)
        assert read(at(node), "lake", "a") == body
        until(lambda: "repaired" in node.log.read_text(), 30, "the log reports no repair")
        assert "0 damaged" in cluster.run("buckets", "check", "lake",
                                          "--endpoints", node.at["etcd"])


def writes_return_after_a_full_disk_is_emptied() -> None:
    with lake(1, "--reserve-mib=32", disk_mib=900) as cluster:
        s3, body, names = client(cluster.nodes[0].at["s3"]), b"".join(noise(8)), list[str]()

        def is_taken(name: str) -> bool:
            try:
                s3.put_object(Bucket="lake", Key=name, Body=body)
            except ClientError as error:
                equal(error.response["Error"]["Code"], "InsufficientStorage")
                return False
            names.append(name)
            return True

        # Space that the log gives back is used up too.
        refusals = 0
        while refusals < 10:
            refusals = 0 if is_taken(str(len(names))) else refusals + 1
            time.sleep(min(refusals, 1))
        cluster.admin("put", "key", "etcd's keys still fit")
        s3.delete_objects(Bucket="lake", Delete={"Objects": [{"Key": name} for name in names]})
        began = time.monotonic()
        until(lambda: time.sleep(2) is None and is_taken("again"), 180, "writes are still refused")
        print(f"writes returned after {time.monotonic() - began:.0f} s")


def files_do_not_count_towards_the_quota_of_keys() -> None:
    with lake(1, f"--quota-backend-bytes={8 * MIB}") as cluster:
        s3 = at(cluster.nodes[0])
        for name in ("a", "b"):
            s3.put_object(Bucket="lake", Key=name, Body=b"".join(noise(12)))
            # It ends with a look at the quota.
            cluster.admin("defrag")
        cluster.admin("put", "key", "value")
        equal(cluster.admin("get", "key").split()[-1], "value")


def spread(cluster: FileCluster) -> None:
    """Waits until each group of files is on three members."""
    def is_placed() -> bool:
        groups = cluster.groups(cluster.nodes[0], "files").values()
        return len(groups) == 6 and all(len(voters) == 3 for _, voters in groups)

    until(is_placed, 180, "the groups are not placed")


def five_members_share_a_bucket() -> None:
    with lake(5) as cluster:
        spread(cluster)
        source = cluster.directory / "source"
        digest = write_noise(source, LARGE_MIB)
        at(cluster.nodes[0]).upload_file(str(source), "lake", "large")
        equal(sha256_of(at(cluster.nodes[4]), "lake", "large"), digest)

        def shares() -> list[float]:
            stored = [metric(node, "quorate_file_stored") / MIB / LARGE_MIB
                      for node in cluster.nodes]
            return stored if abs(sum(stored) - 3) < 0.01 else []

        found = until(shares, 120, "the bucket does not have three copies")
        print(f"shares of the members: {[round(share, 2) for share in found]}")
        assert max(found) <= 0.8, found


def word_count(cluster: FileCluster, output: str, killed: int | None) -> dict[str, int]:
    """Runs the job with a worker at each member, and kills this worker and the fourth member.
    Returns its counters."""
    temporal = ["--temporal", cluster.all("temporal")]
    environment = os.environ | {"XDG_STATE_HOME": str(cluster.directory)}
    workers: list[subprocess.Popen[bytes]] = []
    try:
        for place, node in enumerate(cluster.nodes):
            s3 = ",".join(one.at["s3"] for one in cluster.nodes[place:] + cluster.nodes[:place])
            workers.append(subprocess.Popen(
                [BINARY, "worker", *temporal, "--s3", s3, "--slots=1", "--machine", node.name,
                 "--scratch", cluster.directory, "--allow-anyone", "--allow-root"],
                stderr=subprocess.DEVNULL))
        split_bytes = 1 << (LARGE_MIB * MIB // 500).bit_length() - 1
        job = subprocess.Popen(
            [BINARY, "mapreduce", *temporal, "--s3", cluster.all("s3"),
             "--input", "s3://lake/books",
             "--mapper", r"tr ' ' '\n'", "--reducer", "uniq -c", "--output", f"s3://lake/{output}",
             f"--split-bytes={split_bytes}"], env=environment, stdout=subprocess.PIPE)
        workers.append(job)
        if killed is not None:
            s3 = at(cluster.nodes[0])
            until(lambda: s3.list_objects_v2(Bucket="batch")["KeyCount"] > 10, 600, "no task ends")
            workers[killed].kill()
            cluster.nodes[3].kill()
        said = job.communicate()[0].decode()
        assert job.returncode == 0, said
    finally:
        for worker in workers:
            worker.kill()
            worker.wait()
    counters = (line.removeprefix("counter ").split(": ") for line in said.splitlines()
                if line.startswith("counter "))
    return {name: int(value) for name, value in counters}


def word_count_over_a_bucket_equals_the_shell_and_reads_local_copies() -> None:
    with lake(5) as cluster:
        spread(cluster)
        s3, generator, text = at(cluster.nodes[0]), random.Random(1), cluster.directory / "text"
        words = [f"w{generator.getrandbits(30):x}" for _ in range(5000)]
        lines = [" ".join(generator.choices(words, k=10)) + "\n" for _ in range(20_000)]
        # A fifth of the large size, in ten files.
        with text.open("wb") as whole:
            for number in range(10):
                book = "".join(generator.choices(lines, k=LARGE_MIB * MIB // 50 // 100)).encode()
                s3.put_object(Bucket="lake", Key=f"books//{number}.txt", Body=book)
                whole.write(book)
        shell = subprocess.run(r"tr ' ' '\n' < text | LC_ALL=C sort -T . | uniq -c", shell=True,
                               cwd=cluster.directory, check=True, capture_output=True).stdout
        expected = hashlib.sha256(b"\n".join(sorted(shell.splitlines()))).hexdigest()
        # A worker that outlives its member has no local copies. It is one of the four that are left.
        for output, killed, share in (("calm", None, 0.9), ("one", 3, 0.9), ("two", 1, 0.7)):
            counters = word_count(cluster, output, killed)
            parts = s3.list_objects_v2(Bucket="lake", Prefix=f"{output}/part-")["Contents"]
            counts = b"".join(read(s3, "lake", part["Key"]) for part in parts)
            equal(hashlib.sha256(b"\n".join(sorted(counts.splitlines()))).hexdigest(), expected)
            equal(s3.list_objects_v2(Bucket="batch")["KeyCount"], 0)
            print(f"{output}: {counters}")
            assert counters["splits from a local copy"] >= share * counters["splits from buckets"]
            if killed is not None:
                cluster.start_again(cluster.nodes[3])


CHECKS = [
    a_large_file_survives_a_killed_leader_and_a_restore,
    a_backup_can_leave_files_out,
    sixteen_clients_count_through_kills,
    a_flipped_byte_is_repaired,
    writes_return_after_a_full_disk_is_emptied,
    files_do_not_count_towards_the_quota_of_keys,
    five_members_share_a_bucket,
    word_count_over_a_bucket_equals_the_shell_and_reads_local_copies,
]
report.run(one for one in CHECKS if not CHOSEN or any(word in one.__name__ for word in CHOSEN))
