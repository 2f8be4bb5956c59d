"""What the programs of this folder share: their arguments, Quorate, and the importer as a process.

Usage: PROGRAM QUORATE DIRECTORY FIRST_PORT. Each prints `ok <name>` or `FAIL <name>: <why>` for its
checks. IMPORT_SHARE=0.1 shrinks sizes to a tenth, and IMPORT_ONLY=WORD runs the checks that have
this word in their names.
"""

import contextlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

import report
from nodes import FACES, Cluster

BINARY = os.path.abspath(sys.argv[1])
DIRECTORY, FIRST_PORT = pathlib.Path(sys.argv[2]).absolute(), int(sys.argv[3])
SHARE = float(os.environ.get("IMPORT_SHARE", "1"))
# Nodes take the ports from 10 to 39, and old servers these.
OLD_PORTS = itertools.count(FIRST_PORT + 50)
NUMBERS = itertools.count()

signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))


def scaled(full):
    return max(1, round(full * SHARE))


def run(checks):
    report.run(check for check in checks if os.environ.get("IMPORT_ONLY", "") in check.__name__)


def folder(name):
    path = DIRECTORY / f"{name}-{next(NUMBERS)}"
    path.mkdir(parents=True)
    return path


def quorate(count):
    cluster = Cluster(BINARY, folder("quorate"), FIRST_PORT, count)
    cluster.faces = (*FACES, "redis-cluster")
    return cluster


def kill_leader(cluster, kind):
    """Kills the leader of the first Raft group of this kind, and returns that node."""
    leader, _ = next(iter(cluster.groups(cluster.nodes[0], kind).values()))
    node = next(node for node in cluster.nodes if node.name == leader)
    node.kill()
    return node


def certificate():
    """The files of a self-signed certificate for 127.0.0.1, and of its key."""
    cert, key = (folder("tls") / name for name in ("cert.pem", "key.pem"))
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
         "-subj", "/CN=old", "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key],
        check=True, capture_output=True,
    )
    return cert, key


class Importer(contextlib.AbstractContextManager):
    """A run of `quorate import`. It is killed when it is left."""

    def __init__(self, *arguments, **variables):
        self.log, self.peak_mib = folder("importer") / "log", 0
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen([BINARY, "import", *arguments], stdout=log, stderr=log,
                                            env={**os.environ, **variables})

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def said(self):
        return self.log.read_text()

    def runs(self):
        """Also notes the peak of its resident memory."""
        with contextlib.suppress(OSError):
            status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
            if peak := re.search(r"VmHWM:\s*(\d+)", status):
                self.peak_mib = int(peak[1]) // 1024
        return self.process.poll() is None

    def wait_for(self, is_so, seconds=300):
        """Until it has printed a text, or a condition holds."""
        holds = is_so if callable(is_so) else lambda: is_so in self.said()
        give_up = time.monotonic() + seconds
        while True:
            was_running = self.runs()
            if holds():
                return
            assert was_running, f"the importer has ended: {self.said()[-1500:]}"
            assert time.monotonic() < give_up, f"no progress in {seconds} s: {self.said()[-1500:]}"
            time.sleep(0.05)

    def end(self, code, seconds=300):
        """Waits for this exit code, and returns what it has printed."""
        self.wait_for(lambda: not self.runs(), seconds)
        assert self.process.returncode == code, f"exit {self.process.returncode}: {self.said()[-1500:]}"
        return self.said()


def succeeds(*arguments, **variables):
    with Importer(*arguments, **variables) as importer:
        return importer.end(0)


def fails(*arguments, **variables):
    with Importer(*arguments, **variables) as importer:
        return importer.end(1)


def mentions(text, *parts):
    missing = [part for part in parts if part not in text]
    assert not missing, f"{missing} missing in: {text[-2500:]}"
