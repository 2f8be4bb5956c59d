"""Frameworks that were written for Redis, unmodified, while the leader of the keys is killed.

Usage: checks.py QUORATE DIRECTORY FIRST_PORT [PROGRAM…]

Each program uses one of the other nodes, does half of its work, and says `middle`. Then the leader is
killed, and comes back some seconds later. The program fails unless all that it has done has happened
once. Then each program runs again behind a load balancer, with each connection at another node.
"""

import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import redis
from nodes import Cluster, until
from report import run

HERE = pathlib.Path(__file__).resolve().parent
BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), int(sys.argv[3])
WANTED = sys.argv[4:]
# A framework that hangs fails.
SECONDS = 240


def call(*command, **options):
    """Runs what prepares a program."""
    done = subprocess.run(command, check=False, text=True, timeout=SECONDS, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, **options)
    assert done.returncode == 0, " ".join(done.stdout.split())[-500:]


def python(program):
    return sys.executable, HERE / program


def javascript(program):
    """Node looks for packages beside the program."""
    folder = DIRECTORY / "javascript"
    if not folder.exists():
        folder.mkdir(parents=True)
        for source in [*HERE.glob("*.js"), HERE / "package.json"]:
            shutil.copy(source, folder)
        call("npm", "install", "--silent", "--no-audit", "--ignore-scripts", cwd=folder)
    return "node", folder / program


def java(program):
    """Java's are run from their source."""
    jars = DIRECTORY / "jars"
    call("mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "--file",
         HERE / "java/pom.xml", f"-DoutputDirectory={jars}")
    return "java", "-Xmx300m", "-cp", jars / "*", HERE / "java" / program


PROGRAMS = {
    "celery": lambda: python("with_celery.py"),
    "rq": lambda: python("with_rq.py"),
    "redis-py's lock": lambda: python("with_locks.py"),
    "bullmq": lambda: javascript("with_bullmq.js"),
    "rate-limiter-flexible": lambda: javascript("with_rate_limits.js"),
    "socket.io": lambda: javascript("with_socket_io.js"),
    "sidekiq": lambda: ("ruby", HERE / "with_sidekiq.rb"),
    "redisson": lambda: java("Locks.java"),
}


def leader_of_keys(cluster):
    """The last one may have been killed just before. Without a leader, the node does not answer."""
    for _ in range(100):
        try:
            groups = cluster.groups(cluster.nodes[0], "structures")
        except subprocess.CalledProcessError:
            time.sleep(0.3)
            continue
        leaders = [leader for leader, _ in groups.values()]
        if not leaders:
            return cluster.nodes[0]
        found = [node for node in cluster.nodes if node.name == leaders[0]]
        if found:
            return found[0]
        time.sleep(0.3)
    raise AssertionError("no node leads the keys")


def interrupt(node):
    node.kill()
    time.sleep(3)
    node.start()


@contextlib.contextmanager
def round_robin(nodes):
    """The address of a load balancer for these nodes."""
    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def accept(listener):
        with contextlib.suppress(OSError):
            for node in itertools.cycle(nodes):
                ends = listener.accept()[0], socket.create_connection(node.at["redis"].split(":"))
                for pair in (ends, ends[::-1]):
                    pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=copy, args=pair, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, args=[listener], daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def run_program(command, address, in_the_middle):
    host, port = address.split(":")
    said, meanwhile = [], None
    # It may start others, which end with it.
    process = subprocess.Popen(
        command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        start_new_session=True,
        env={**os.environ, "REDIS_HOST": host, "REDIS_PORT": port, "PYTHONPATH": str(HERE),
             "REDIS_URL": f"redis://{host}:{port}/0"})
    watchdog = threading.Timer(SECONDS, os.killpg, [process.pid, signal.SIGKILL])
    watchdog.start()
    try:
        for line in process.stdout:
            if line == "middle\n" and not meanwhile:
                meanwhile = threading.Thread(target=in_the_middle)
                meanwhile.start()
            else:
                said.append(line.strip())
        assert process.wait() == 0, " … ".join(said[-8:])
        assert meanwhile, "it has not said `middle`"
    finally:
        watchdog.cancel()
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        if meanwhile:
            meanwhile.join()


def with_failover(cluster, name):
    """Runs one program, whose node stays up."""
    def works():
        command = PROGRAMS[name]()
        leader = leader_of_keys(cluster)
        used = next(node for node in cluster.nodes if node != leader)
        run_program(command, used.at["redis"], lambda: interrupt(leader))
    works.__name__ = f"{name} works while the leader is killed"
    return works


def at_all_nodes(cluster, name):
    def works():
        command = PROGRAMS[name]()
        for node in cluster.nodes:
            until(node.is_ready, 60, f"{node.name} is not ready")
        with round_robin(cluster.nodes) as address:
            redis.Redis.from_url(f"redis://{address}").flushall()
            run_program(command, address, lambda: None)
    works.__name__ = f"{name} works with each connection at another node"
    return works


# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
DIRECTORY.mkdir(parents=True, exist_ok=True)
with Cluster(BINARY, DIRECTORY, FIRST_PORT, 3) as nodes:
    run([check(nodes, name) for check in (with_failover, at_all_nodes) for name in WANTED or PROGRAMS])
