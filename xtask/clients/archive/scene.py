"""The arguments of this folder's programs, an archive, and a cluster that serves all protocols.

Usage of each program: PROGRAM QUORATE MINIO DIRECTORY FIRST_PORT. It takes 100 ports, and prints
`ok <name>` or `FAIL <name>: <why>`. ARCHIVE_SHARE=0.1 shrinks sizes and durations to a tenth.
ARCHIVE_CHECK runs only the checks with that text in their names.
"""

import datetime
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import report
from nodes import NEW_FACES, PORTS, Cluster, until

BINARY, MINIO, DIRECTORY = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
FIRST_PORT = int(sys.argv[4])
# After the ports of five nodes. There is room for three restored ones.
RESTORED_PORT = FIRST_PORT + 50
SHARE = float(os.environ.get("ARCHIVE_SHARE", "1"))
TIMEOUT = 180
ACCESS_KEY = ("archivist", "archivist-secret")

for variable in [name for name in os.environ if name.startswith(("AWS_", "QUORATE_ARCHIVE"))]:
    del os.environ[variable]
os.environ |= {
    "AWS_ACCESS_KEY_ID": ACCESS_KEY[0], "AWS_SECRET_ACCESS_KEY": ACCESS_KEY[1],
    "AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull, "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "TMPDIR": str(DIRECTORY),
}


def run(*checks):
    sys.stdout.reconfigure(line_buffering=True)
    # The servers must also end after a timeout.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    wanted = os.environ.get("ARCHIVE_CHECK", "")
    chosen = [check for check in checks if wanted in check.__name__]
    assert chosen, f"no check has {wanted} in its name"
    report.run(chosen)


def scaled(full, least=1):
    return max(least, round(full * SHARE))


def folder(name):
    return pathlib.Path(tempfile.mkdtemp(prefix=f"{name}-", dir=DIRECTORY))


def attempt(*words, **environment):
    return subprocess.run([BINARY, *words], check=False, capture_output=True, text=True,
                          env=os.environ | environment)


def quorate(*words):
    done = attempt(*words)
    assert done.returncode == 0, f"{' '.join(map(str, words[:2]))}: {done.stdout} {done.stderr}"
    return done.stdout


def instant(seconds):
    """A time for `--at`."""
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat("T", "milliseconds")


def new_key():
    key = folder("key") / "archive.key"
    quorate("archive", "keygen", key)
    return key


class Archive:
    """Without a location, it is in a new directory."""

    def __init__(self, location=None, endpoint=None, key=None):
        self.location, self.endpoint = location or folder("archive"), endpoint
        self.key = key or new_key()
        # The arguments of a command that reads it, and the options of a node.
        self.source = (self.location, "--archive-key", self.key)
        self.source += ("--archive-endpoint", endpoint) if endpoint else ()
        self.options = ("--archive", *self.source)

    def at(self, target):
        return (*self.source, "--at", target)

    def extent(self):
        return json.loads(quorate("archive", "status", *self.source, "--json"))["restorable"]

    def verify(self):
        said = quorate("archive", "verify", *self.source, "--replay")
        assert "the hashes match" in said, said


class FullCluster(Cluster):
    """Removes its data when it is left without a failure."""

    def __init__(self, count, *options, first_port=FIRST_PORT, name="cluster"):
        super().__init__(BINARY, folder(name), first_port, count, *options)
        self.faces = (*PORTS, *NEW_FACES)

    def __exit__(self, failure=True, *_):
        super().__exit__()
        if not failure:
            for node in self.nodes:
                shutil.rmtree(node.data)

    def ask(self, *words):
        return attempt(*words, "--endpoints", self.all("etcd"))

    def admin(self, *words):
        return quorate(*words, "--endpoints", self.all("etcd"))

    def succeeds(self, *words, seconds=TIMEOUT):
        """Repeats a command until it does."""
        self.says(words, lambda done: done.returncode == 0, seconds)

    def says(self, words, is_wanted, seconds=TIMEOUT):
        """Repeats a command until its result is wanted, and returns its output."""
        give_up = time.monotonic() + seconds
        while not is_wanted(done := self.ask(*words)):
            assert time.monotonic() < give_up, f"{' '.join(words)}: {done.stdout} {done.stderr}"
            time.sleep(0.5)
        return done.stdout

    def mark(self, name, seconds=TIMEOUT):
        """Returns the mark as `--at` takes it."""
        self.succeeds("archive", "mark", name, seconds=seconds)
        return f"mark:{name}"

    def coordinator(self):
        def leader():
            rows = [line.split() for line in self.ask("shards").stdout.splitlines()]
            names = [row[2] for row in rows if row[:1] == ["0"]]
            return next((node for node in self.nodes if node.name in names), None)

        return until(leader, TIMEOUT, "group 0 has no leader")

    def start_again(self, node):
        node.start()
        until(node.has_caught_up, TIMEOUT, f"{node.name} has not caught up")

    def restart(self, nodes):
        """One at a time, in an orderly way, with the cluster's present options."""
        for node in nodes:
            node.process.terminate()
            node.process.wait(TIMEOUT)
            self.start_again(node)

    def restore_command(self, node, source):
        return ("restore", *source, "--name", node.name, "--data-dir", node.data,
                "--initial-cluster", self.members(), "--initial-cluster-token", "restored")


def restored(source, count=1, first_port=RESTORED_PORT):
    """A new cluster that has not started."""
    cluster = FullCluster(count, first_port=first_port, name="restored")
    for node in cluster.nodes:
        quorate(*cluster.restore_command(node, source))
    return cluster
