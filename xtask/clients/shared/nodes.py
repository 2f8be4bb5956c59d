"""A cluster whose nodes can be killed, paused and restored one by one, and can have small disks."""

import base64
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import time
import urllib.request

HOST = "127.0.0.1"
FACES = ("etcd", "peer", "admin", "kafka", "postgres", "redis")
# Workflows are served only where a check asks for them.
PORTS = (*FACES, "temporal")
# So are these, which came with feature level 5.
NEW_FACES = ("web", "redis-cluster", "s3")
# The disk belongs to the process that follows, and is gone once that ends.
SMALL_DISK = ["unshare", "--mount", "sh", "-c",
              'mount -t tmpfs -o "size=$0m" tmpfs "$1" && shift && exec "$@"']


# The process joins a control group before it begins.
IN_GROUP = ["sh", "-c", 'echo $$ > "$0" && exec "$@"']


def until(is_so, seconds, what):
    """Returns the first result that counts as true."""
    give_up = time.monotonic() + seconds
    while time.monotonic() < give_up:
        try:
            if result := is_so():
                return result
        except OSError:
            pass
        time.sleep(0.2)
    raise AssertionError(f"after {seconds:.0f} s, {what}")


@contextlib.contextmanager
def memory_group(name, limit_bytes):
    """A control group with the limit, in either version. Takes root."""
    root = pathlib.Path("/sys/fs/cgroup")
    is_second = (root / "cgroup.controllers").exists()
    group = (root if is_second else root / "memory") / f"quorate-{name}-{os.getpid()}"
    group.mkdir()
    setting = "memory.max" if is_second else "memory.limit_in_bytes"
    try:
        (group / setting).write_text(str(limit_bytes))
        yield group
    finally:
        until(lambda: not (group / "cgroup.procs").read_text(), 30, "the group is in use")
        group.rmdir()


class Node:
    """One process, which is started again with the same addresses."""

    def __init__(self, cluster, number):
        self.cluster, self.name = cluster, f"n{number}"
        self.data, self.log = cluster.directory / self.name, cluster.directory / f"{self.name}.log"
        first = cluster.first_port + 10 * number
        places = enumerate((*PORTS, *NEW_FACES))
        self.at = {face: f"{HOST}:{first + place}" for place, face in places}
        self.process, self.said_before = None, 0

    def start(self):
        self.launch("start", "--initial-cluster", self.cluster.members())

    def join(self, member, replaces):
        """Begins without data, in the place of a member that is lost."""
        self.said_before = self.log.stat().st_size
        self.launch("join", "--from", member.at["etcd"], "--replace", replaces)

    def votes(self):
        """Whether it has said so since it joined."""
        self.check_runs()
        said = self.log.read_bytes()[self.said_before:]
        return b"this member votes in every group" in said

    def launch(self, *order):
        command = [self.cluster.binary, *order, "--name", self.name, "--data-dir", self.data,
                   *self.cluster.options]
        for face in self.cluster.faces:
            command += [f"--{face}", self.at[face]]
        if self.cluster.group:
            command = [*IN_GROUP, self.cluster.group / "cgroup.procs", *command]
        if self.cluster.disk_mib:
            self.data.mkdir()
            command = [*SMALL_DISK, str(self.cluster.disk_mib), self.data, *command]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def is_ready(self):
        self.check_runs()
        with urllib.request.urlopen(f"http://{self.at['etcd']}/readyz", timeout=5) as answer:
            return answer.status == 200

    def passes(self, check: str) -> bool:
        """Whether one check of `/readyz` succeeds."""
        with contextlib.suppress(OSError):
            urllib.request.urlopen(f"http://{self.at['etcd']}/readyz/{check}", timeout=5).close()
            return True
        return False

    def has_caught_up(self):
        self.check_runs()
        url = f"http://{self.at['admin']}/readyz/caught_up"
        with urllib.request.urlopen(url, timeout=10) as answer:
            return answer.status == 200

    def check_runs(self):
        if self.process.poll() is not None:
            last = (self.log.read_text(errors="replace").splitlines() or ["it said nothing"])[-1]
            raise AssertionError(f"{self.name} has ended: {last}")

    def pause(self):
        """Returns once all its threads have stopped: until then, it may still answer."""
        self.process.send_signal(signal.SIGSTOP)
        if self.process.returncode is None:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def go_on(self):
        self.process.send_signal(signal.SIGCONT)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def call(self, path, timeout=30, **fields):
        """A call of etcd's API, in JSON."""
        body = {name: base64.b64encode(value).decode() if isinstance(value, bytes) else value
                for name, value in fields.items()}
        request = urllib.request.Request(f"http://{self.at['etcd']}/v3/{path}",
                                         json.dumps(body).encode())
        with urllib.request.urlopen(request, timeout=timeout) as answer:
            return json.load(answer)

    def save(self, backup):
        """Makes a backup, as `etcdctl snapshot save` does."""
        request = urllib.request.Request(f"http://{self.at['etcd']}/v3/maintenance/snapshot", b"{}")
        with urllib.request.urlopen(request, timeout=120) as answer, open(backup, "wb") as file:
            for line in answer:
                file.write(base64.b64decode(json.loads(line)["result"].get("blob", "")))

    def metrics(self, name):
        """The values of all series of this name, by their labels."""
        with urllib.request.urlopen(f"http://{self.at['admin']}/metrics", timeout=10) as answer:
            lines = answer.read().decode().splitlines()
        series = (line.rsplit(" ", 1) for line in lines if line.startswith(name))
        return {labels: float(value) for labels, value in series}

    def processor_seconds(self):
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1]
        return sum(map(int, fields.split()[11:13])) / os.sysconf("SC_CLK_TCK")


class Cluster:
    """Ends its nodes when it is left."""

    def __init__(self, binary, directory, first_port, count, *options, disk_mib=None, group=None):
        self.binary, self.first_port = binary, first_port
        self.directory = pathlib.Path(directory)
        self.options, self.disk_mib, self.group = options, disk_mib, group
        self.faces = FACES
        self.nodes = [Node(self, number) for number in range(1, count + 1)]

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            if node.process and node.process.poll() is None:
                node.kill()

    def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            until(node.is_ready, 60, f"{node.name} is not ready")

    def members(self):
        return ",".join(f"{node.name}={node.at['peer']}" for node in self.nodes)

    def all(self, face):
        return ",".join(node.at[face] for node in self.nodes)

    def run(self, *arguments):
        """What a command of the binary says."""
        return subprocess.run([self.binary, *arguments], check=True, capture_output=True,
                              text=True).stdout

    def refusal(self, *arguments):
        """Why a command of the binary fails."""
        done = subprocess.run([self.binary, *arguments], check=False, capture_output=True, text=True)
        assert done.returncode != 0, f"{arguments} succeeds: {done.stdout}"
        return done.stderr

    def groups(self, node, kind=""):
        """Leader and voters of each group of this kind, as the node lists them."""
        lines = self.run("shards", "--endpoints", node.at["etcd"]).splitlines()[1:]
        rows = [line.split() for line in lines]
        return {row[0]: (row[2], row[3].split(",")) for row in rows if kind in row[1]}

    def restore(self, backup):
        """All nodes begin anew with the backup, at the same addresses."""
        for node in self.nodes:
            node.kill()
            node.data = self.directory / f"{node.name}-restored"
            self.run("restore", backup, "--name", node.name, "--data-dir", node.data,
                     "--initial-cluster", self.members(), "--initial-cluster-token", "restored")
        self.start()
