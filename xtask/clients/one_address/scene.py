"""Three nodes behind the HAProxy of `deploy`, and clients that must outlast the loss of a node.

Usage of each program: PROGRAM QUORATE DIRECTORY. With ONE_SQL_NODE set, SQL goes to its leader, and
ONE_REDIS_NODE does the same for Redis.
"""

import contextlib
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import NamedTuple

import psycopg
from containers import Container, isolate, name_hosts
from nodes import until
from proxy import CONFIGURATION, PORTS, Proxy
from report import equal, holds

QUORATE, DIRECTORY = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
QUIET_SECONDS = float(os.environ.get("QUIET_SECONDS", "30"))
# After a fault, every client must succeed so often within this time.
SUCCESSES, RECOVERY_SECONDS = 3, 90
CONFLICT = "could not serialize access"

# Sends a request on one connection, and fails if that connection has broken.
Probe = Callable[[], None]


@contextlib.contextmanager
def sql_connection(address: str) -> Iterator[Probe]:
    with psycopg.connect(f"postgresql://postgres@{address}/postgres", autocommit=True) as session:
        yield lambda: equal(session.execute("select 1").fetchall(), [(1,)])


@contextlib.contextmanager
def redis_connection(address: str) -> Iterator[Probe]:
    """A plain socket, because redis-py would hide a broken connection by opening another."""
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), 30) as connection, connection.makefile("rb") as replies:
        def probe() -> None:
            connection.sendall(b"SET probe 1\r\n")
            equal(replies.readline(), b"+OK\r\n")

        yield probe


class LeaderRoute(NamedTuple):
    """An option of the proxy that sends a protocol's connections to one leader."""

    variable: str
    # The proxy's section that checks which node leads.
    backend: str
    # What the Raft group holds, as `quorate shards` says it.
    holds: str
    connect: Callable[[str], contextlib.AbstractContextManager[Probe]]


LEADER_ROUTES = {
    "postgres": LeaderRoute("ONE_SQL_NODE", "sql-leader", "tables", sql_connection),
    "redis": LeaderRoute("ONE_REDIS_NODE", "redis-leader", "structures", redis_connection),
}
CHOSEN_ROUTES = {section: route for section, route in LEADER_ROUTES.items() if route.variable in os.environ}


class Scene(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        isolate()
        signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
        addresses = name_hosts(DIRECTORY, ["n1", "n2", "n3", "proxy"])
        self.proxy = Proxy(DIRECTORY, "proxy", addresses.pop("proxy"))
        self.proxy.mount("/etc/quorate/haproxy.cfg", CONFIGURATION)
        self.proxy.variables = {f"NODE{name[1]}": address for name, address in addresses.items()}
        self.proxy.variables["LISTEN"] = self.proxy.address
        self.proxy.variables.update({route.variable: "1" for route in CHOSEN_ROUTES.values()})
        self.nodes = {name: node(name, addresses) for name in addresses}
        self.applications = []

    def start(self):
        for one in [*self.nodes.values(), self.proxy]:
            self.enter_context(one)
        self.proxy.await_nodes()

    def sql(self, statement, database="postgres"):
        with psycopg.connect(self.url(database), autocommit=True) as session:
            cursor = session.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def url(self, database):
        return f"postgresql://postgres@{self.proxy.at['postgres']}/{database}"

    def launch(self, name, command, variables, health):
        """Starts an application, and waits until a URL answers."""
        log = DIRECTORY / f"{name}.log"
        variables = {"PATH": os.environ["PATH"], "HOME": str(DIRECTORY), **variables}
        with open(log, "wb") as said:
            process = subprocess.Popen(command, env=variables, cwd=DIRECTORY, stdout=said,
                                       stderr=said, start_new_session=True)
        self.callback(end_group, process)
        self.applications.append((process, log))
        until(lambda: self.check_applications() or call(health), 600, f"{name} does not answer")

    def check_applications(self):
        for process, log in self.applications:
            assert process.poll() is None, f"{log.stem} has ended: {log.read_text()[-300:]}"

    def leader(self, route: LeaderRoute) -> str | None:
        """The leader of the route's group, if it alone passes the proxy's check."""
        command = [QUORATE, "shards", "--json", "--endpoints", self.proxy.at["etcd"]]
        groups = json.loads(subprocess.check_output(command))
        leader = next(group["leader"] for group in groups if group["holds"] == route.holds)
        up = [name for name, row in self.proxy.servers(route.backend).items() if row["status"] == "UP"]
        return leader if up == [leader] else None

    def follows_the_leader(self, section: str, route: LeaderRoute) -> None:
        """New connections go to the leader, and an open one outlasts a change of leader."""
        @contextlib.contextmanager
        def connection_to(leader: str) -> Iterator[Probe]:
            before = self.proxy.servers(section)
            with route.connect(self.proxy.at[section]) as probe:
                probe()
                after = self.proxy.servers(section)
                equal([name for name in after if after[name]["stot"] != before[name]["stot"]], [leader])
                yield probe

        old = until(lambda: self.leader(route), 30, "the proxy finds no leader")
        command = ["--endpoints", self.nodes[old].at["etcd"]]
        with connection_to(old) as probe_old:
            subprocess.run([QUORATE, "drain", old, *command], check=True)
            new = until(lambda: (now := self.leader(route)) != old and now, 30, "the proxy keeps the old leader")
            with connection_to(new):
                probe_old()
        subprocess.run([QUORATE, "drain", old, "--end", *command], check=True)

    def busiest(self, section):
        """The node with the most connections of a protocol."""
        servers = self.proxy.servers(section)
        return self.nodes[max(servers, key=lambda name: int(servers[name]["scur"]))]


def node(name, addresses):
    made = Container(DIRECTORY, name, addresses[name])
    made.at = {face: f"{made.address}:{port}" for face, port in {**PORTS, "peer": 2380, "admin": 2381}.items()}
    members = ",".join(f"{other}={address}:2380" for other, address in addresses.items())
    made.command = [QUORATE, "start", "--name", name, "--data-dir", "/data", "--initial-cluster", members]
    made.command += [word for face, at in made.at.items() for word in (f"--{face}", at)]
    made.mount("/data")
    return made


def end_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def call(url, body=None, method=None, headers=None):
    """An HTTP request. A body that is no bytes is sent as JSON. Returns the answer and its headers."""
    kind = "application/octet-stream" if isinstance(body, bytes) else "application/json"
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": kind, **(headers or {})}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            return answer.read(), answer.headers
    except urllib.error.HTTPError as error:
        raise OSError(f"{url}: {error.code} {error.read()[:300]}") from None


class Load:
    """Each client calls its function with one new mark after the other. A return acknowledges it."""

    def __init__(self, scene, clients, section):
        self.scene, self.section, self.ending = scene, section, threading.Event()
        self.acknowledged, self.errors = {}, []
        self.begun = [[] for _ in clients]
        self.threads = [threading.Thread(target=self.work, args=one, daemon=True) for one in enumerate(clients)]

    def work(self, number, client):
        for count in itertools.takewhile(lambda _: not self.ending.is_set(), itertools.count()):
            mark, begun = f"mark-{number}-{count}-end", time.monotonic()
            try:
                self.acknowledged[mark] = client(mark)
                self.begun[number].append(begun)
            except Exception as error:  # noqa: BLE001 (a fault may cause any)
                self.errors.append(f"{type(error).__name__}: {error}")
                self.ending.wait(0.2)

    def await_successes(self):
        """Returns how long the slowest client took until it began the first of them."""
        since = time.monotonic()

        def have_all():
            self.scene.check_applications()
            return all(sum(at > since for at in begun) >= SUCCESSES for begun in self.begun)

        try:
            until(have_all, RECOVERY_SECONDS, "a client does not continue")
        except AssertionError as error:
            raise AssertionError(f"{error}; last errors: {self.errors[-2:]}") from None
        return max(min(at for at in begun if at > since) for begun in self.begun) - since

    def without_a_fault(self):
        for thread in self.threads:
            thread.start()
        time.sleep(QUIET_SECONDS)
        self.await_successes()
        print(f"      {len(self.acknowledged)} calls succeeded, {len(self.errors)} failed")
        equal(self.errors[:2], [])
        equal([log.name for _, log in self.scene.applications if CONFLICT in log.read_text()], [])
        if self.section in CHOSEN_ROUTES:
            self.scene.follows_the_leader(self.section, CHOSEN_ROUTES[self.section])
        elif self.section == "postgres":
            used = [row for row in self.scene.proxy.servers(self.section).values() if row["stot"] != "0"]
            equal(len(used), 3)

    def survives(self, fault, repair):
        proxy, errors = self.scene.proxy, len(self.errors)
        victim = self.scene.busiest(self.section)

        def dropped():
            return {name: int(row["chkdown"]) for name, row in proxy.servers("ready").items()}

        expected = dropped()
        expected[victim.name] += 1
        fault(victim)
        try:
            seconds = self.await_successes()
            until(lambda: proxy.servers("ready")[victim.name]["status"] == "DOWN", 30, "it is still up")
        finally:
            repair(victim)
        print(f"      without {victim.name}, all continued after {seconds:.1f} s; {len(self.errors) - errors} calls failed")
        proxy.await_nodes()
        self.await_successes()
        assert dropped() == expected, f"the proxy has dropped a healthy node: {dropped()}"

    def ends_with(self, audit):
        self.ending.set()
        for thread in self.threads:
            thread.join(RECOVERY_SECONDS)
            assert not thread.is_alive(), "a client hangs"
        assert self.acknowledged, "no call has succeeded"
        audit(self.acknowledged)


def outlasts_faults(scene, clients, audit, section="postgres"):
    """Runs all checks, and ends the program. `audit` gets each acknowledged mark with its result."""
    load = Load(scene, clients, section)
    checks = [
        ("without a fault, no call fails or gets 40001", load.without_a_fault),
        ("clients continue after a node is killed", lambda: load.survives(Container.kill, Container.start)),
        ("clients continue after a node goes silent", lambda: load.survives(Container.pause, Container.go_on)),
        ("nothing that was acknowledged is lost", lambda: load.ends_with(audit)),
    ]
    results = [holds(name, check) for name, check in checks]
    sys.exit(not all(results))
