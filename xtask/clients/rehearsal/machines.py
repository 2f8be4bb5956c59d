"""Nodes with 1 GiB each, on their own loopback addresses, and HAProxy before them."""

import contextlib
import csv
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import urllib.request

from access import AUTHORITY, PORTS, PROXY, command
from nodes import IN_GROUP, memory_group, until
from scene import DATA, DIRECTORY, LONG_TIMEOUT, TIMEOUT, record, remember, remembered

MEMORY_BYTES = 1 << 30
SAMPLE_SECONDS = 3
BALANCED = ("n1", "n2", "n3", "n4", "n5", "standby")
HOSTS = {name: f"127.0.0.{number}" for number, name in enumerate((*BALANCED, "new"), 11)}
CERTIFICATE, KEY = DIRECTORY / "node.pem", DIRECTORY / "node.key"
PROXY_CONFIGURATION = pathlib.Path(__file__).parents[3] / "deploy/haproxy/haproxy.cfg"


def create_certificates() -> None:
    create = ("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048")
    authority_key = DIRECTORY / "ca.key"
    names = ",".join(f"IP:{host}" for host in (PROXY, *HOSTS.values()))
    command(*create, "-subj", "/CN=ca", "-keyout", authority_key, "-out", AUTHORITY,
            "-addext", "keyUsage=critical,keyCertSign,cRLSign")
    command(*create, "-subj", "/CN=node", "-keyout", KEY, "-out", CERTIFICATE, "-CA", AUTHORITY,
            "-CAkey", authority_key, "-addext", f"subjectAltName={names}",
            "-addext", "basicConstraints=CA:FALSE")


def founding(*names: str) -> list[str]:
    peers = ",".join(f"{name}=https://{HOSTS[name]}:{PORTS['peer']}" for name in names)
    return ["start", "--initial-cluster", peers, "--initial-cluster-token", names[0]]


class Node:
    """A resumed rehearsal starts it as it was last started."""

    def __init__(self, name: str, group: pathlib.Path) -> None:
        self.name, self.host, self.group = name, HOSTS[name], group
        self.data, self.log = DATA / name, DIRECTORY / f"{name}.log"
        self.process: subprocess.Popen | None = None

    def start(self, *words: object) -> None:
        if words:
            remember(self.name, list(map(str, words)))
        line = [*IN_GROUP, self.group / "cgroup.procs", *remembered(self.name),
                "--name", self.name, "--data-dir", self.data, "--peer-trusted-ca-file", AUTHORITY]
        for side in ("--", "--peer-"):
            line += [f"{side}cert-file", CERTIFICATE, f"{side}key-file", KEY]
        for face, port in PORTS.items():
            scheme = "https://" if face in ("etcd", "peer") else ""
            line += [f"--{face}", f"{scheme}{self.host}:{port}"]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(line, stdout=log, stderr=log)

    def stop(self, is_orderly: bool = False) -> None:
        process, self.process = self.process, None
        if process:
            process.terminate() if is_orderly else process.kill()
            process.wait(TIMEOUT)

    def lose(self) -> None:
        """The machine is gone, with its disk."""
        self.stop()
        remember(self.name, None)
        shutil.rmtree(self.data, ignore_errors=True)

    def check_runs(self) -> None:
        """The kernel kills a node that exceeds its memory."""
        status = self.process and self.process.poll()
        assert status is None, f"{self.name} has ended with {status}: see {self.log}"

    def passes(self, check: str) -> bool:
        self.check_runs()
        with urllib.request.urlopen(f"http://{self.host}:{PORTS['admin']}/{check}", timeout=20):
            return True

    def wait_until_serving(self) -> None:
        until(lambda: self.passes("readyz/caught_up") and self.passes("readyz"), LONG_TIMEOUT,
              f"{self.name} has not caught up")
        if self.name in BALANCED:
            until(lambda: self.name in proxied(), TIMEOUT, f"the proxy lacks {self.name}")

    def usage(self) -> dict[str, float]:
        """CPU seconds and bytes."""
        folder = pathlib.Path(f"/proc/{self.process.pid}")
        text = (folder / "status").read_text() + (folder / "io").read_text()
        counts = {name: int(count) for name, count in re.findall(r"(\w+):\s+(\d+)", text)}
        ticks = (folder / "stat").read_text().rsplit(")", 1)[1].split()[11:13]
        # Files vanish while it counts.
        disk = subprocess.run(["du", "-sB1", self.data], capture_output=True, check=False).stdout
        return {"cpu": sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"),
                "memory": counts["RssAnon"] << 10, "written": counts["write_bytes"],
                "disk": int(disk.split()[0])}


def proxied() -> set[str]:
    with urllib.request.urlopen(f"http://{PROXY}:8404/;csv", timeout=20) as page:
        rows = csv.DictReader(page.read().decode().removeprefix("# ").splitlines())
    return {row["svname"] for row in rows if (row["pxname"], row["status"]) == ("ready", "UP")}


def start_proxy() -> subprocess.Popen:
    """The configuration that ships, with a line for each further node as the manual says."""
    lines = []
    for line in PROXY_CONFIGURATION.read_text().splitlines():
        names = BALANCED[2:] if "server n3" in line else ("n3",)
        lines += [line.replace("n3", name).replace("${NODE3}", HOSTS[name]) for name in names]
    (DIRECTORY / "haproxy.cfg").write_text("\n".join([*lines, ""]))
    with open(DIRECTORY / "haproxy.log", "ab") as log:
        return subprocess.Popen(["/usr/sbin/haproxy", "-f", DIRECTORY / "haproxy.cfg"], stderr=log,
                                env={"NODE1": HOSTS["n1"], "NODE2": HOSTS["n2"]})


def start_machines(cleanup: contextlib.ExitStack) -> dict[str, Node]:
    command("ip", "link", "set", "lo", "up")
    if not CERTIFICATE.exists():
        create_certificates()
    cleanup.callback(start_proxy().kill)
    nodes = {}
    for name in HOSTS:
        # Process ids repeat in a new namespace, and a killed run leaves its groups.
        group = memory_group(f"{name}-{time.time_ns()}", MEMORY_BYTES)
        nodes[name] = Node(name, cleanup.enter_context(group))
        cleanup.callback(nodes[name].stop)
        if remembered(name):
            nodes[name].start()
    threading.Thread(target=sample, args=[nodes], daemon=True).start()
    return nodes


def sample(nodes: dict[str, Node]) -> None:
    while True:
        for node in nodes.values():
            # It is down, or has ended meanwhile.
            with contextlib.suppress(AttributeError, LookupError, OSError):
                record("usage", node=node.name, **node.usage())
        time.sleep(SAMPLE_SECONDS)
