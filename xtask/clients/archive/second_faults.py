"""Each procedure of recovery meets each second fault.

A pair ends with a passing audit. Where a command fails first, it must name a way on, and the check
follows that.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

from faulty_store import LOCATION, FaultyStore
from ledger import TRANSFER, Ledger, ask
from nodes import FACES, Node, until
from psycopg import Error as SqlError
from report import equal
from scene import (
    BINARY,
    FIRST_PORT,
    TIMEOUT,
    Archive,
    FullCluster,
    attempt,
    folder,
    new_key,
    quorate,
    run,
)

FAULTS = {"away": "the store away", "full": "the store full", "missing": "an object missing",
          "killed": "the command killed"}
WEST_PORT, COPY_PORT = FIRST_PORT + 60, FIRST_PORT + 70
Words = tuple[Any, ...]


class Scene:
    """A primary whose ledger is archived. Everything that it starts ends with `stack`."""

    def __init__(self, stack: contextlib.ExitStack, nodes: int) -> None:
        self.stack, self.store = stack, stack.enter_context(FaultyStore())
        self.archive = Archive(LOCATION, self.store.endpoint)
        self.primary = stack.enter_context(self.cluster(nodes, FIRST_PORT, *self.archive.options))
        self.node = self.primary.nodes[0]
        self.primary.mark("begun")
        self.ledger = Ledger(self.node)
        self.primary.mark("written")

    def cluster(self, nodes: int, first_port: int, *options: Any) -> FullCluster:
        cluster = FullCluster(nodes, *options, first_port=first_port)
        cluster.faces = FACES
        return cluster

    def add(self, cluster: FullCluster) -> set[str]:
        """Archives a further entry, and returns the objects with its log."""
        before = self.store.names("/log/")
        self.ledger.add(cluster.nodes[0])
        cluster.mark("added")
        return self.store.names("/log/") - before

    def standby(self, first_port: int, key: pathlib.Path | None = None) -> FullCluster:
        archive = Archive(LOCATION, self.store.endpoint, key or self.archive.key)
        standby = self.cluster(1, first_port, "--standby-of", LOCATION, *archive.options)
        self.stack.push(standby.__exit__)
        standby.nodes[0].start()
        return standby

    def promotion(self, standby: FullCluster, *options: str) -> Words:
        return ("promote", "--admin", standby.all("admin"), "--archive-key", self.archive.key,
                "--timeout", str(TIMEOUT), *options)

    def spawn(self, words: Words) -> tuple[subprocess.Popen[bytes], pathlib.Path]:
        """A command in a process group of its own, and the file with its output."""
        output = folder("command") / "output"
        with open(output, "wb") as file:
            process = subprocess.Popen([BINARY, *words], stdout=file, stderr=file,
                                       start_new_session=True)
        self.stack.callback(kill, process)
        return process, output

    def kill_at(self, request: str, words: Words) -> None:
        with self.store.holding(request) as is_held:
            process, output = self.spawn(words)
            assert is_held.wait(TIMEOUT), output.read_text()
            kill(process)

    def verify_and_repair(self) -> None:
        advises("quorate archive repair", ("archive", "verify", *self.archive.source))
        self.primary.admin("archive", "repair")

    def audit_archive(self) -> None:
        copy = self.cluster(1, COPY_PORT)
        quorate(*copy.restore_command(copy.nodes[0], self.archive.source))
        with copy:
            self.ledger.audit(copy.nodes[0])


def kill(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def advises(way_on: str, words: Words) -> None:
    done = attempt(*words)
    said = done.stdout + done.stderr
    assert done.returncode and re.search(way_on, said), f"{words[0]}: {done.returncode}: {said}"


def problems(standby: FullCluster) -> str:
    standby.nodes[0].check_runs()
    said = attempt("standby", "status", "--admin", standby.all("admin"), "--json").stdout
    return "; ".join(json.loads(said)["problems"])


def await_advice(standby: FullCluster, way_on: str) -> None:
    until(lambda: way_on in problems(standby), TIMEOUT, f"the standby does not name {way_on}")


def await_cut(scene: Scene, standby: FullCluster, primary: FullCluster) -> None:
    """Until the standby is healthy, and has all that the primary has now."""
    wanted = re.findall(r"cut:(\d+)", primary.says(["archive", "mark", "awaited"],
                                                   lambda done: done.returncode == 0))

    def has_it() -> bool:
        done = attempt("standby", "status", "--admin", standby.all("admin"))
        reached = re.findall(r"at cut:(\d+)", done.stdout)
        return done.returncode == 0 and int(reached[0]) >= int(wanted[0])

    until(has_it, TIMEOUT, f"the standby does not follow {scene.archive.location}")


def restart(node: Node, *options: str) -> None:
    node.process.terminate()
    equal(node.process.wait(TIMEOUT), 0)
    node.cluster.options += options
    node.start()


def copy_from_archive(scene: Scene, fault: str, words: Words, data: pathlib.Path,
                      ) -> tuple[subprocess.Popen[bytes], pathlib.Path]:
    """Gets a command that reads the archive past the fault. Returns its last run."""
    pieces = scene.add(scene.primary)
    if fault == "away":
        with scene.store.being(fault):
            process, output = scene.spawn(words)
            until(lambda: "retr" in output.read_text(), TIMEOUT, "it does not say that it waits")
        return process, output
    if fault == "full":
        scene.stack.enter_context(scene.store.being(fault))
    elif fault == "missing":
        scene.store.lose(pieces)
        advises("quorate archive repair", words)
        scene.primary.admin("archive", "repair")
    else:
        scene.kill_at("GET .*/log/", words)
        advises("needs an empty one|delete the directory|a new --data-dir", words)
        shutil.rmtree(data)
    return scene.spawn(words)


def restore(scene: Scene, fault: str) -> None:
    copy = scene.cluster(1, COPY_PORT)
    words = copy.restore_command(copy.nodes[0], scene.archive.source)
    process, output = copy_from_archive(scene, fault, words, copy.nodes[0].data)
    assert process.wait(TIMEOUT) == 0, output.read_text()
    with copy:
        scene.ledger.goes_on(copy.nodes[0])


def clone(scene: Scene, fault: str) -> None:
    data, node = folder("clone") / "data", scene.cluster(1, COPY_PORT).nodes[0]
    words = ("dev", "--from", *scene.archive.source, "--data-dir", data)
    process, output = copy_from_archive(scene, fault, words, data)

    def address(face: str) -> str | None:
        assert process.poll() is None, output.read_text()
        found = re.search(rf"(?i){face}.*?(127\.0\.0\.1:\d+)", output.read_text())
        return found[1] if found else None

    for face in ("etcd", "postgres", "redis"):
        node.at[face] = until(lambda face=face: address(face), TIMEOUT, f"no address of {face}")
    scene.ledger.audit(node)
    process.terminate()
    process.wait(TIMEOUT)
    shutil.rmtree(data)


def promote(scene: Scene, fault: str) -> None:
    west = scene.standby(WEST_PORT)
    (node,), promotion = west.nodes, scene.promotion(west)
    await_cut(scene, west, scene.primary)
    scene.add(scene.primary)
    await_cut(scene, west, scene.primary)
    entries = scene.ledger.entries
    if fault == "missing":
        node.pause()
        scene.store.lose(scene.add(scene.primary))
        node.go_on()
        await_advice(west, "--force-new-cluster")
    scene.node.kill()
    if fault == "killed":
        scene.kill_at("PUT .*/manifest/", promotion)
        scene.ledger.goes_on(node)
        returning_primary_takes_no_write(scene)
        return
    with scene.store.being(fault):
        advises("--force-new-cluster", promotion)
        restart(node, "--force-new-cluster")
        scene.ledger.goes_on(node, entries)
    west.mark("archived-again")


def returning_primary_takes_no_write(scene: Scene) -> None:
    scene.node.start()

    def is_rejected() -> bool:
        try:
            ask(scene.node, "insert into orders values (0)")
        except SqlError as error:
            return error.sqlstate == "25006"
        raise AssertionError("the old primary has acknowledged a commit")

    until(is_rejected, TIMEOUT, "the old primary does not answer")


def failback(scene: Scene, fault: str) -> None:
    west = scene.standby(WEST_PORT)
    await_cut(scene, west, scene.primary)
    scene.node.kill()
    old_bases = scene.store.names("/base/1/")
    quorate(*scene.promotion(west))
    scene.add(west)
    if fault == "missing":
        scene.store.lose(scene.store.names("/base/1/") - old_bases)
    east = scene.standby(FIRST_PORT)
    promotion = scene.promotion(east, "--planned")
    if fault == "missing":
        await_advice(east, "quorate archive repair")
        advises("quorate archive repair", promotion)
        west.admin("archive", "repair")
    await_cut(scene, east, west)
    if fault in ("away", "full"):
        with scene.store.being(fault):
            advises("repeat the command", promotion)
            scene.ledger.add(west.nodes[0])
        await_cut(scene, east, west)
    if fault == "killed":
        west.nodes[0].pause()
        scene.kill_at("PUT .*/manifest/", promotion)
        west.nodes[0].go_on()
    else:
        assert "no acknowledged write is lost" in quorate(*promotion)
    scene.ledger.goes_on(east.nodes[0])


def tear_a_transfer(scene: Scene) -> Node:
    """Loses two nodes and a part of a transfer. Then a healthy group takes an order."""
    cluster, node = scene.primary, scene.node
    ask(node, "alter table accounts split at values (2)")
    shards = "select min(groupid), max(groupid) from quorate_shards where tablename = 'accounts'"
    groups = [str(it) for it in ask(node, shards)[0]]

    def placed() -> list[list[str]] | None:
        before = cluster.groups(node, "tables")
        time.sleep(3)
        first, second = (cluster.groups(node, "tables")[it][1] for it in groups)
        is_settled = [first, second] == [before[it][1] for it in groups] and first != second
        return [first, second] if is_settled and len(first) == len(second) == 3 else None

    first, second = until(placed, TIMEOUT, "both groups have the same voters")
    *lost, late = sorted((it for it in cluster.nodes if it.name in second),
                         key=lambda it: it.name in first)
    cluster.mark("placed")
    until(late.has_caught_up, TIMEOUT, f"{late.name} is behind")
    late.kill()
    until(lambda: succeeds(lost[0], "select sum(money) from accounts"), TIMEOUT, "no failover")
    ask(lost[0], TRANSFER)
    for one in lost:
        one.kill()
        cluster.nodes.remove(one)
    late.start()
    order = "insert into orders values (0) on conflict do nothing"
    until(lambda: succeeds(late, order), TIMEOUT, "the healthy group takes no order")
    for one in lost:
        until(lambda one=one: is_removed(cluster, one), TIMEOUT, f"{one.name} stays a member")
    return late


def succeeds(node: Node, statement: str) -> bool:
    with contextlib.suppress(SqlError):
        ask(node, statement)
        return True
    return False


def is_removed(cluster: FullCluster, node: Node) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run([BINARY, "member", "remove", node.name, "--endpoints", cluster.all("etcd")],
                       check=False, capture_output=True, timeout=3)
    done = cluster.ask("member", "list")
    return done.returncode == 0 and node.name not in done.stdout.split()


def revive(scene: Scene, fault: str) -> None:
    cluster, node = scene.primary, tear_a_transfer(scene)
    words = ("revive", "--endpoints", cluster.all("etcd"))
    if fault == "missing":
        scene.store.lose(scene.store.names("/log/"))
    with scene.store.being(fault):
        said = quorate(*words, "--dry-run")
        assert "1 row changes in postgres.public.orders, 1 of healthy commits" in said, said
        advises("--roll-back", words)
        equal(ask(node, "select count(*) from orders where id = 0"), [(1,)])
        if fault == "killed":
            process, output = scene.spawn((*words, "--roll-back"))
            until(lambda: "continues with" in output.read_text(), TIMEOUT, "nothing is revived")
            kill(process)
        quorate(*words, "--roll-back")
        scene.ledger.goes_on(node)
    if fault == "missing":
        scene.verify_and_repair()
    cluster.mark("revived")
    scene.audit_archive()


def key_rotation(scene: Scene, fault: str) -> None:
    """The operator forgets the standby."""
    key, node, store = scene.archive.key, scene.node, scene.store
    west_key = folder("key") / "archive.key"
    shutil.copy(key, west_key)
    west = scene.standby(WEST_PORT, west_key)
    await_cut(scene, west, scene.primary)
    key.write_text(new_key().read_text() + key.read_text())
    if fault == "missing":
        store.lose(store.names("/log/"))
    if fault == "killed":
        with store.holding("PUT .*/base/") as is_held:
            restart(node)
            assert is_held.wait(TIMEOUT), "no base is written with the new key"
            node.kill()
    with store.being(fault):
        if fault == "killed":
            node.start()
        else:
            restart(node)
        scene.ledger.goes_on(node)
    if fault == "missing":
        scene.verify_and_repair()
    scene.primary.mark("rotated")
    await_advice(west, "copy the primary's key file")
    shutil.copy(key, west_key)
    await_cut(scene, west, scene.primary)
    scene.audit_archive()
    quorate(*scene.promotion(west, "--planned"))
    scene.ledger.goes_on(west.nodes[0])


def pairs() -> Iterator[Callable[[], None]]:
    for procedure in (restore, clone, promote, failback, revive, key_rotation):
        for fault, title in FAULTS.items():

            def check(procedure: Callable[[Scene, str], None] = procedure,
                      fault: str = fault) -> None:
                with contextlib.ExitStack() as stack:
                    procedure(Scene(stack, 5 if procedure is revive else 1), fault)

            check.__name__ = f"{procedure.__name__}_with_{title.replace(' ', '_')}"
            yield check


def a_standby_of_an_abandoned_archive_fails_its_status_and_can_be_promoted() -> None:
    """It waits for two minutes."""
    with contextlib.ExitStack() as stack:
        scene = Scene(stack, 1)
        west = scene.standby(WEST_PORT)
        await_cut(scene, west, scene.primary)
        scene.node.kill()
        await_advice(west, "has archived nothing")
        assert min(west.nodes[0].metrics("quorate_standby_cut_age_seconds").values()) > 120
        assert re.search(r"that cut is 1\d\d s old", quorate(*scene.promotion(west)))
        scene.ledger.goes_on(west.nodes[0])


if __name__ == "__main__":
    run(*pairs(), a_standby_of_an_abandoned_archive_fails_its_status_and_can_be_promoted)
