"""HAProxy with the configuration that ships, as a process beside those of `containers`."""

import csv
import pathlib
import shutil
import subprocess
import urllib.request

from containers import ROOT, Container
from nodes import until

CONFIGURATION = ROOT / "deploy/haproxy/haproxy.cfg"
PORTS = {"etcd": 2379, "kafka": 9092, "postgres": 5432, "redis": 6379, "redis-cluster": 7000,
         "temporal": 7233, "s3": 9000, "web": 2385}
# The listeners for clients on the host of Compose, or outside Kubernetes.
SECOND_PORTS = {"kafka": 9094, "redis-cluster": 7004}


class Proxy(Container):
    """`at` has its own addresses."""

    def __init__(self, directory: pathlib.Path, name: str, address: str) -> None:
        super().__init__(directory, name, address)
        self.program = shutil.which("haproxy") or "/usr/sbin/haproxy"
        self.command = [self.program, "-f", "/etc/quorate/haproxy.cfg"]
        self.at = {protocol: f"{address}:{port}" for protocol, port in PORTS.items()}
        # Names come from the file of hosts. The machine's name server is not asked.
        (directory / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        subprocess.run(["mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf"], check=True)

    def servers(self, section: str) -> dict[str, dict[str, str]]:
        self.check_runs()
        return servers_at(self.address, section)

    def await_nodes(self) -> None:
        def all_pass() -> bool:
            checked = [*self.servers("ready").values(), *self.servers("web").values()]
            return {(row["status"], row["check_status"].lstrip("* ")) for row in checked} == {("UP", "L7OK")}

        until(all_pass, 60, "the proxy lacks a node")


def servers_at(address: str, section: str) -> dict[str, dict[str, str]]:
    """What a proxy's status page says of each node. A template's unused servers are left out."""
    with urllib.request.urlopen(f"http://{address}:8404/;csv", timeout=10) as page:
        rows = csv.DictReader(page.read().decode().removeprefix("# ").splitlines())
    return {row["svname"]: row for row in rows
            if (row["pxname"], row["type"]) == (section, "2") and "resolution" not in row["status"]}
