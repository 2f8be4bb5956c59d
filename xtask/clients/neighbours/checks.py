"""One client after the other asks for too much, and the others must not notice.

Usage: checks.py QUORATE DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.

The node may take 2 GiB of memory. While each of these clients runs, puts of etcd's clients and
`select 1` are measured. They may be slow only as far as the machine's busy cores and disk explain
it: that share is measured while the client runs at a twin node.
"""

import contextlib
import json
import multiprocessing
import os
import pathlib
import socket
import struct
import sys
import threading
import time
import urllib.request

from nodes import Cluster, memory_group, until
from report import run

PLACE = (sys.argv[1], sys.argv[2], int(sys.argv[3]))
LIMIT_BYTES = 2 << 30
SECONDS, PAUSE = 8, 0.02
# Of a hundred calls, one may take longer than this, or than so many times the machine's share.
LONGEST, RATIO = 0.1, 3
CORES = os.cpu_count()


def address(node, face):
    host, port = node.at[face].split(":")
    return host, int(port)


class Postgres:
    """Sends queries, and reads answers only if it is asked to."""

    def __init__(self, at):
        self.socket = socket.create_connection(at, 60)
        settings = b"user\0postgres\0database\0postgres\0\0"
        self.socket.sendall(struct.pack(">ii", len(settings) + 8, 3 << 16) + settings)
        self.received = b""
        self.answer()

    def send(self, query):
        body = query if isinstance(query, bytes) else query.encode()
        self.socket.sendall(b"Q" + struct.pack(">i", len(body) + 5) + body + b"\0")

    def answer(self):
        """The types of all messages up to the next turn of the client."""
        kinds = b""
        while not kinds.endswith(b"Z"):
            while len(self.received) < 5 or len(self.received) <= self.length():
                more = self.socket.recv(1 << 16)
                if not more:
                    raise ConnectionError("the node has closed the connection")
                self.received += more
            kinds += self.received[:1]
            self.received = self.received[self.length() + 1:]
        return kinds

    def length(self):
        return struct.unpack(">i", self.received[1:5])[0]

    def ask(self, query):
        self.send(query)
        return self.answer()


def again(act):
    """Until the program is ended. A client that is refused or dropped comes back."""
    while True:
        with contextlib.suppress(OSError):
            act()
        time.sleep(PAUSE)


def endless_joins(at):
    clients = [Postgres(at["postgres"]) for _ in range(2 * CORES)]
    for client in clients:
        client.send("select count(*) from generate_series(1, 1000000) a, "
                    "generate_series(1, 1000000) b")
    time.sleep(3600)


def wide_rows(at):
    columns = ", ".join(f"repeat('x', 100000000) as c{number}" for number in range(40))
    client = Postgres(at["postgres"])
    again(lambda: client.ask(f"select length(c0) from (select {columns} offset 0) as wide"))


def large_sorts(at):
    client = Postgres(at["postgres"])
    again(lambda: client.ask("select a, md5(a::text) from generate_series(1, 20000000) a "
                             "order by 2 limit 1"))


def long_texts(at):
    client = Postgres(at["postgres"])
    again(lambda: client.ask(b"select " + b"(" * 60_000_000))


def unread_rows(at):
    clients = [Postgres(at["postgres"]) for _ in range(20)]
    for client in clients:
        client.send("select repeat('x', 1000000) from generate_series(1, 100000)")
    time.sleep(3600)


def open_transactions(at):
    clients = [Postgres(at["postgres"]) for _ in range(10)]
    for client in clients:
        client.ask("begin")
    for number, client in enumerate(clients):
        client.ask("insert into filled select g, repeat('x', 100) from "
                   f"generate_series({number * 400_000}, {number * 400_000 + 399_999}) g")
    time.sleep(3600)


def half_sent_requests(at):
    """Kafka's and Redis' ports, and the JSON gateway of etcd's."""
    begun = []
    for _ in range(300):
        for face, start in (("kafka", struct.pack(">i", 60_000) + b"x" * 59_000),
                            ("redis", b"*2\r\n$3\r\nGET\r\n$60000\r\n" + b"x" * 50_000),
                            ("etcd", b"POST /v3/kv/put HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                                     b"Content-Length: 1400000\r\n\r\n" + b" " * 1_000_000)):
            with contextlib.suppress(OSError):
                client = socket.create_connection(at[face], 5)
                begun.append(client)
                client.settimeout(0.2)
                client.sendall(start)
    time.sleep(3600)


def unread_values(at):
    """Large answers through the gateway and from Redis, of which nothing is taken."""
    begun = []
    body = b'{"key":"AA==","range_end":"AA=="}'
    read = b"POST /v3/kv/range HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s"
    for _ in range(40):
        for face, request in (("etcd", read % (len(body), body)), ("redis", b"GET large\r\n" * 50)):
            with contextlib.suppress(OSError):
                client = socket.create_connection(at[face], 5)
                begun.append(client)
                client.settimeout(0.2)
                client.sendall(request)
    time.sleep(3600)


HOSTILE = (endless_joins, wide_rows, large_sorts, long_texts, unread_rows, open_transactions,
           half_sent_requests, unread_values)


class Calls:
    """How long the calls of an ordinary client take."""

    def __init__(self, call):
        self.took, self.failure, self.stopped = [], None, threading.Event()
        self.thread = threading.Thread(target=self.run, args=(call,), daemon=True)
        self.thread.start()

    def run(self, call):
        while not self.stopped.wait(PAUSE):
            begun = time.monotonic()
            try:
                call()
            except Exception as error:
                self.failure = error
                return
            self.took.append(time.monotonic() - begun)

    def end(self, name):
        self.thread.join(60)
        assert not self.thread.is_alive(), f"{name}: a call hangs"
        assert self.failure is None, f"{name}: a call fails: {self.failure!r}"
        assert len(self.took) > 50, f"{name}: only {len(self.took)} calls in {SECONDS} s"
        return sorted(self.took)[len(self.took) * 99 // 100]


def fill(node):
    """What the hostile clients read."""
    client = Postgres(address(node, "postgres"))
    client.ask("create table filled (id int primary key, text text)")
    for number in range(100):
        node.call("kv/put", key=f"large{number}".encode(), value=os.urandom(1_000_000))
    with socket.create_connection(address(node, "redis"), 30) as redis:
        redis.sendall(b"*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$4000000\r\n" + b"x" * 4_000_000 + b"\r\n")
        assert redis.recv(5) == b"+OK\r\n"


def p99_beside(hostile, target, node):
    """Of each ordinary client at the node, while the hostile one runs at the target."""
    at = {face: address(target, face) for face in target.at}
    client = Postgres(address(node, "postgres"))
    calls = {"put": Calls(lambda: node.call("kv/put", key=b"k", value=b"v")),
             "select 1": Calls(lambda: client.ask("select 1"))}
    process = multiprocessing.Process(target=hostile, args=(at,), daemon=True)
    process.start()
    try:
        time.sleep(SECONDS)
    finally:
        process.kill()
        for call in calls.values():
            call.stopped.set()
        late = {name: call.end(name) for name, call in calls.items()}
    target.check_runs()
    shown = {name: f"{seconds * 1000:.0f} ms" for name, seconds in late.items()}
    place = "" if target is node else " at the twin"
    print(f"{hostile.__name__}{place}: {json.dumps(shown)}, {taken(target)} MiB", flush=True)
    until(lambda: not busy(target), 20, "the node still works for a client that has left")
    return late


def check_of(hostile, node, twin):
    def check():
        late = p99_beside(hostile, node, node)
        if max(late.values()) >= LONGEST:
            for name, idle in p99_beside(hostile, twin, node).items():
                assert late[name] < max(LONGEST, RATIO * idle), \
                    f"{name}: the 99th percentile is {late[name] * 1000:.0f} ms"

    check.__name__ = f"{hostile.__name__} cost others nothing".replace("_", " ")
    return check


def busy(node):
    before = node.processor_seconds()
    time.sleep(1)
    return node.processor_seconds() - before > 0.3


def taken(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) // 1024 for line in status if line.startswith("VmRSS"))


@contextlib.contextmanager
def filled_node(name, first_port):
    directory = pathlib.Path(PLACE[1], name)
    directory.mkdir()
    with (memory_group(name, LIMIT_BYTES) as group,
          Cluster(PLACE[0], directory, first_port, 1, group=group) as cluster):
        node = cluster.nodes[0]
        with urllib.request.urlopen(f"http://{node.at['admin']}/metrics", timeout=10) as answer:
            answer.read()
        fill(node)
        yield node


def main():
    with filled_node("neighbours", PLACE[2]) as node, filled_node("twin", PLACE[2] + 10) as twin:
        run([check_of(hostile, node, twin) for hostile in HOSTILE])


if __name__ == "__main__":
    main()
