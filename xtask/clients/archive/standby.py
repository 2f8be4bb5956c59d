"""Standby clusters take over: after the loss of a region, by plan, and two at once."""

import asyncio
import contextlib
import http.client
import itertools
import json
import random
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import redis
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import Node, until
from object_stores import BUCKET, RemoteProxy, certificates, minio
from scene import (
    FIRST_PORT,
    TIMEOUT,
    Archive,
    FullCluster,
    attempt,
    quorate,
    run,
    scaled,
)
from service_loads import SMALL, redis_client, s3_client, sql_client
from shop_instants import SHOP, copy_passes_audit, shop_variables
from temporalio.client import Client

LOSSES, ROUND_TRIP_SECONDS = scaled(10), 0.08
RPO_SECONDS, RTO_SECONDS = 5, 30
WEST_PORT, NORTH_PORT = FIRST_PORT + 30, FIRST_PORT + 60


class Standby(FullCluster):
    """Once it is promoted, it archives to the location that it has followed."""

    def __init__(self, count: int, archive: Archive, first_port: int) -> None:
        options = ("--standby-of", archive.location, *archive.options)
        super().__init__(count, *options, first_port=first_port, name="standby")
        self.promotion = ("promote", "--admin", self.all("admin"), "--archive-key", archive.key,
                          "--json", "--timeout", str(TIMEOUT))

    def start(self) -> None:
        for node in self.nodes:
            node.start()

    def status(self) -> dict[str, Any]:
        for node in self.nodes:
            node.check_runs()
        said = attempt("standby", "status", "--admin", self.all("admin"), "--json")
        return json.loads(said.stdout)

    def wait_until_following(self) -> None:
        until(lambda: not self.status()["problems"], TIMEOUT, "the standby does not follow")

    def promote(self, *options: str) -> dict[str, Any]:
        return json.loads(quorate(*self.promotion, *options))


class Writer(threading.Thread):
    """Writes until the first error. `sent` has the time at which each acknowledged write began."""

    def __init__(self, write: Callable[[], object]) -> None:
        super().__init__(daemon=True)
        self.write, self.last = write, None
        self.sent: list[float] = []
        self.start()

    def run(self) -> None:
        with contextlib.suppress(Exception):
            while True:
                began, self.last = time.time(), self.write()
                self.sent.append(began)
                time.sleep(0.02)


def put_probe(node: Node) -> int:
    """Returns the revision, which is what locks use as their fencing token."""
    return int(node.call("kv/put", key=b"probe")["header"]["revision"])


def probes(node: Node) -> int:
    return int(node.call("kv/range", key=b"probe")["kvs"][0]["version"])


def active_active(node: Node) -> redis.Redis:
    return redis.Redis.from_url(f"redis://{node.at['redis']}/8", retry=None, socket_timeout=60)


def writes(node: Node) -> dict[str, Callable[[], object]]:
    """For each service, a write that `counts` counts."""
    s3, names = s3_client(node.at), itertools.count()
    strong, local = redis_client(node.at), active_active(node)
    return {name: SMALL[name](node.at) for name in ("Kafka", "SQL", "Temporal")} | {
        "etcd": lambda: put_probe(node),
        "Redis": lambda: strong.incr("probe"),
        "active-active": lambda: local.incr("probe"),
        "S3": lambda: s3.put_object(Bucket="uploads", Key=f"{node.name}-{next(names)}", Body=b"x"),
    }


def counts(node: Node) -> dict[str, int]:
    settings = {"bootstrap.servers": node.at["kafka"], "group.id": "count", "log_level": 0}
    with contextlib.closing(Consumer(settings)) as kafka, sql_client(node.at) as sql:
        ends = [kafka.get_watermark_offsets(TopicPartition("events", it), 60) for it in range(3)]
        pages = s3_client(node.at).get_paginator("list_objects_v2").paginate(Bucket="uploads")
        return {
            "Kafka": sum(end for _, end in ends),
            "SQL": sql.execute("select count(*) from notes").fetchone()[0],
            "Temporal": asyncio.run(count_workflows(node)),
            "etcd": probes(node),
            "Redis": int(redis_client(node.at).get("probe")),
            "active-active": int(active_active(node).get("probe")),
            "S3": sum(page["KeyCount"] for page in pages),
        }


async def count_workflows(node: Node) -> int:
    client = await Client.connect(node.at["temporal"])
    return len([it async for it in client.list_workflows()])


def prepare(node: Node) -> None:
    with sql_client(node.at) as sql:
        sql.execute("create table notes (id uuid primary key, body bytea)")
    kafka = AdminClient({"bootstrap.servers": node.at["kafka"], "log_level": 0})
    kafka.create_topics([NewTopic("events", 3)])["events"].result()
    s3_client(node.at).create_bucket(Bucket="uploads")
    redis_client(node.at).config_set("database-8", "available w=1")


def readiness(node: Node) -> str:
    with contextlib.closing(http.client.HTTPConnection(node.at["admin"])) as connection:
        connection.request("GET", "/readyz")
        return connection.getresponse().read().decode()


def check_fenced(node: Node) -> None:
    before = counts(node)
    for service, write in writes(node).items():
        try:
            write()
        except Exception as error:  # noqa: BLE001 - each client has its own errors
            said = error.read().decode() if service == "etcd" else str(error)
            wanted = "KAFKA_STORAGE_ERROR" if service == "Kafka" else "read-only"
            assert wanted in said, f"{service}: {said}"
        else:
            raise AssertionError(f"the old cluster accepts a write of {service}")
    assert counts(node) == before
    until(lambda: "a standby was promoted" in readiness(node), TIMEOUT, "it passes /readyz")


@contextlib.contextmanager
def shop_load(cluster: FullCluster) -> Iterator[None]:
    """Yields once all parts of the shop work, and kills it afterwards."""
    output, variables = cluster.directory / "load.out", shop_variables(cluster)
    with open(output, "w") as file:
        load = subprocess.Popen([*SHOP, "load"], env=variables | {"CHAOS_SEED": "1"},
                                stdin=subprocess.PIPE, stdout=file, stderr=file)
    try:
        until(lambda: '"ok": true' in output.read_text(), TIMEOUT, f"no shop works: see {output}")
        yield
    finally:
        load.kill()
        load.wait()


def lose_region(primary: FullCluster, standby: Standby) -> tuple[float, float, dict[str, Any]]:
    """Returns RPO, RTO, and the times between which the last cut was taken.

    RPO is the age of the newest probe that survives. RTO ends once every service has taken a write.
    """
    with primary:
        prepare(primary.nodes[0])
        with shop_load(primary):
            probe = Writer(lambda: put_probe(primary.nodes[0]))
            standby.wait_until_following()
            time.sleep(random.uniform(6, 10))
            assert probe.is_alive(), "a probe failed before the loss"
            lost = time.time()
            for node in primary.nodes:
                node.process.kill()
    cut, node = standby.promote()["cut"], standby.nodes[0]
    until(node.is_ready, TIMEOUT, "the first node does not serve")
    began = probe.sent[:probes(node)][-1]
    assert put_probe(node) > probe.last, "a fencing token repeats"
    for write in writes(node).values():
        write()
    mark = {"cut": cut["number"], "began": began, "at": cut["time_ms"] / 1000}
    return lost - began, time.time() - lost, mark


def losses_of_the_primary_region_meet_rpo_and_rto() -> None:
    rpos, rtos = [], []
    audits: list[Future[bool]] = []

    def audit(running: contextlib.ExitStack, *arguments: Any) -> bool:
        with running:
            return copy_passes_audit(*arguments)

    with minio() as direct, ThreadPoolExecutor(2) as threads:
        endpoint = RemoteProxy(direct, ROUND_TRIP_SECONDS).archive.endpoint
        for number in range(LOSSES):
            # An audit runs beside the next loss, and then frees its ports.
            assert all(it.result() for it in audits[:-1]), "an audit fails"
            archive = Archive(f"s3://{BUCKET}/loss-{number}", endpoint, direct.key)
            primary, port = FullCluster(3, *archive.options), (WEST_PORT, NORTH_PORT)[number % 2]
            with contextlib.ExitStack() as running:
                standby = running.enter_context(Standby(3, archive, port))
                rpo, rto, mark = lose_region(primary, standby)
                arguments = (running.pop_all(), standby, mark, primary.directory)
                audits.append(threads.submit(audit, *arguments))
            print(f"loss {number + 1}: RPO {rpo:.1f} s, RTO {rto:.1f} s")
            rpos.append(rpo)
            rtos.append(rto)
    for name, seconds in (("RPO", rpos), ("RTO", rtos)):
        print(f"{name}: median {statistics.median(seconds):.1f} s, most {max(seconds):.1f} s")
    assert all(it.result() for it in audits), "an audit fails"
    assert max(rpos) < RPO_SECONDS and max(rtos) < RTO_SECONDS, "RPO or RTO is too long"


def a_planned_promotion_loses_nothing_and_fences_all_services() -> None:
    """The standby has five nodes, so each has only some groups. They are founded as it follows."""
    archive = Archive()
    with FullCluster(3, *archive.options) as primary, Standby(5, archive, WEST_PORT) as standby:
        standby.wait_until_following()
        prepare(primary.nodes[0])
        writers = [(service, Writer(write))
                   for node in primary.nodes[:2] for service, write in writes(node).items()]
        until(lambda: all(len(it.sent) > 10 for _, it in writers), TIMEOUT, "a writer fails")
        standby.nodes[1].kill()
        standby.nodes[1].start()
        standby.wait_until_following()
        assert all(it.is_alive() for _, it in writers), "a writer failed before the promotion"
        assert standby.promote("--planned")["lossless"]
        pause = time.time() - min(it.sent[-1] for _, it in writers)
        until(lambda: not any(it.is_alive() for _, it in writers), TIMEOUT, "writes continue")
        standby.succeeds("status")
        for service, count in counts(standby.nodes[1]).items():
            told = sum(len(it.sent) for name, it in writers if name == service)
            # The last write of each writer may have had an unknown outcome.
            assert told <= count <= told + 2, f"{service} has {count} of {told} writes"
        print(f"{sum(len(it.sent) for _, it in writers)} writes arrived; pause {pause:.1f} s")
        standby.mark("archived-again")

        primary.says(["archive", "status"], lambda done: "a standby was promoted" in done.stdout)
        for node in primary.nodes:
            node.kill()
        primary.options = ()
        for node in primary.nodes:
            node.start()
        for node in primary.nodes:
            until(node.has_caught_up, TIMEOUT, f"{node.name} has not caught up")
        check_fenced(primary.nodes[2])


def of_two_standbys_promoted_at_once_one_wins() -> None:
    archive = Archive()
    with (FullCluster(1, *archive.options) as primary, Standby(1, archive, WEST_PORT) as west,
          Standby(1, archive, NORTH_PORT) as north, ThreadPoolExecutor(2) as threads):
        prepare(primary.nodes[0])
        for write in writes(primary.nodes[0]).values():
            write()
        primary.mark("written")
        probe = Writer(lambda: put_probe(primary.nodes[0]))
        west.wait_until_following()
        north.wait_until_following()
        first, second = threads.map(lambda it: attempt(*it.promotion), (west, north))
        assert {first.returncode, second.returncode} == {0, 1}, (first, second)
        assert "another standby" in first.stderr + second.stderr, (first, second)
        winner, loser = (north, west) if first.returncode else (west, north)
        until(lambda: loser.status()["nodes"][0]["state"] == "superseded", TIMEOUT, "both follow")
        until(lambda: not probe.is_alive(), TIMEOUT, "the old cluster accepts writes")
        check_fenced(primary.nodes[0])
        assert all(counts(winner.nodes[0]).values())
        assert put_probe(winner.nodes[0]) > probe.last, "a fencing token repeats"


def a_majority_is_enough_and_a_node_killed_during_promotion_joins() -> None:
    """Afterwards the old side becomes a standby, and takes over again."""
    archive = Archive()
    with Standby(3, archive, WEST_PORT) as west:
        with FullCluster(1, *archive.options) as primary:
            prepare(primary.nodes[0])
            for write in writes(primary.nodes[0]).values():
                write()
            primary.mark("written")
            west.wait_until_following()
        late = west.nodes[2]
        late.kill()
        done = attempt("promote", "--admin", west.nodes[0].at["admin"], "--archive-key", archive.key)
        assert done.returncode and "only 1 of the standby's 3 nodes" in done.stderr, done
        west.promote()
        west.mark("without-a-node")
        # Each kill comes a little later, until one is too late.
        kills = 0
        while not (late.data / "promoted").exists():
            late.start()
            time.sleep(0.01 * 1.15 ** kills)
            late.check_runs()
            late.kill()
            kills += 1
        west.start_again(late)
        west.succeeds("status")
        assert set(counts(late).values()) == {1}
        revisions = {it.call("kv/range", key=b"probe")["header"]["revision"] for it in west.nodes}
        assert len(revisions) == 1, revisions
        print(f"the node joined after {kills} kills")

        with Standby(1, archive, FIRST_PORT) as east:
            east.wait_until_following()
            token = put_probe(late)
            east.promote("--planned")
            assert probes(east.nodes[0]) == 2 and put_probe(east.nodes[0]) > token


def no_switchover_goes_to_nodes_that_cannot_serve() -> None:
    """The standby's certificate names 127.0.0.1, but not localhost."""
    archive, tls = Archive(), certificates()
    west = Standby(3, archive, WEST_PORT)
    west.options += ("--peer-cert-file", tls / "public.crt", "--peer-key-file", tls / "private.key",
                     "--peer-trusted-ca-file", tls / "ca.pem")
    for node, host in zip(west.nodes, ("127.0.0.1", "127.0.0.1", "localhost"), strict=True):
        node.at["peer"] = f"https://{host}:{node.at['peer'].split(':')[1]}"
    with FullCluster(1, *archive.options) as primary, west:
        until(lambda: [it["state"] for it in west.status()["nodes"]] == ["following"] * 3, TIMEOUT,
              "the standby does not follow")
        for admin, why in ((west.nodes[0].at["admin"], "n2 may not be ready"),
                           (west.all("admin"), "n3: its peer certificate is not valid")):
            done = attempt("promote", "--planned", "--admin", admin, "--archive-key", archive.key)
            assert done.returncode and why in done.stderr, done
        put_probe(primary.nodes[0])


def an_emptied_node_does_not_promote_itself_by_an_old_seal() -> None:
    archive = Archive()
    with FullCluster(1, *archive.options), Standby(2, archive, WEST_PORT) as west:
        west.wait_until_following()
        west.options += ("--standby-cluster", west.status()["nodes"][0]["cluster"])
        west.promote("--planned")
        for node in west.nodes:
            node.kill()
            shutil.rmtree(node.data)
        west.start()
        until(lambda: str(west.status()["problems"]).count("has sealed") == 2, TIMEOUT, "it serves")


if __name__ == "__main__":
    run(losses_of_the_primary_region_meet_rpo_and_rto,
        a_planned_promotion_loses_nothing_and_fences_all_services,
        of_two_standbys_promoted_at_once_one_wins,
        a_majority_is_enough_and_a_node_killed_during_promotion_joins,
        no_switchover_goes_to_nodes_that_cannot_serve,
        an_emptied_node_does_not_promote_itself_by_an_old_seal)
