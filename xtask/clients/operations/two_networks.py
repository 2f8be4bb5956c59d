"""deploy/compose: clients on the host and in a container each use their own addresses through a failover.

Usage: two_networks.py QUORATE DIRECTORY HAPROXY. Prints `ok <name>` or `FAIL <name>: <why>`.

Each service runs in a network namespace. A container cannot reach the published ports, and the host
cannot resolve the services' names. Beyond the file, the nodes trust the proxy, which sends headers.
"""

import contextlib
import json
import pathlib
import socket
import subprocess
import sys
import threading

import yaml
from containers import ROOT, forward
from namespaces import GATEWAY, Host, Image, Network, begin, end, said
from nodes import until
from proxy import CONFIGURATION, servers_at
from report import equal, holds, title

QUORATE, DIRECTORY, HAPROXY = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), sys.argv[3]
SERVICES = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())["services"]
NODES = ("n1", "n2", "n3")
ROUNDS = 5


class Compose(contextlib.ExitStack):
    def __init__(self) -> None:
        super().__init__()
        network = Network(DIRECTORY, QUORATE, lambda name: [self.hosts[name].address] if name in self.hosts else [])
        self.hosts = {name: Host(network, name) for name in (*NODES, "proxy", "client")}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self, name: str) -> None:
        service, host = SERVICES[name], self.hosts[name]
        if name == "proxy":
            image = Image([HAPROXY, "-db", *service["command"]], {**service["environment"], "SEND_PROXY": "1"}, 0,
                          {"/etc/quorate/haproxy.cfg": CONFIGURATION})
        else:
            (DIRECTORY / name).mkdir(exist_ok=True)
            variables = {**service["environment"], "QUORATE_TRUSTED_PROXIES": self.hosts["proxy"].address}
            image = Image(["quorate", *service["command"]], variables, 0, {"/var/lib/quorate": DIRECTORY / name})
        self.processes[name] = host.start(image)
        self.callback(end, self.processes[name])

    def await_nodes(self) -> None:
        def passing() -> list[str]:
            rows = servers_at(self.hosts["proxy"].address, "ready")
            return [name for name, row in rows.items() if row["status"] == "UP" and "L7OK" in row["check_status"]]

        until(lambda: passing() == list(NODES), 120, "a node is not ready")

    def the_services_start(self) -> None:
        for name in (*NODES, "proxy"):
            self.start(name)
            for address, outer, inner in (mapping.split(":") for mapping in SERVICES[name]["ports"]):
                ends = socket.create_server((address, int(outer))), (self.hosts[name].address, int(inner))
                threading.Thread(target=forward, args=ends, daemon=True).start()
        self.await_nodes()
        said(QUORATE, "topics", "create", "marks", "--partitions", 6)

    def clients_in_both_networks_outlast_the_loss_of_each_node(self) -> None:
        clients = {"host": self.client("host", [], "127.0.0.1:39092", "127.0.0.1:37000"),
                   "container": self.client("container", self.hosts["client"].enter(), "proxy:9092", "proxy:7000")}
        for node in NODES:
            await_progress(clients)
            end(self.processes[node])
            await_progress(clients)
            self.start(node)
            self.await_nodes()
        for client in clients.values():
            assert client.stdin
            client.stdin.close()
        equal([client.wait(180) for client in clients.values()], [0, 0])
        results = {name: json.loads(reports(name)[-1]) for name in clients}
        marks = {mark for result in results.values() for mark in result["marks"]}
        addresses = {"host": ["127.0.0.1:1{}", "127.0.0.1:2{}", "127.0.0.1:{}"],
                     "container": ["n1:{}", "n2:{}", "n3:{}"]}
        for name, result in results.items():
            equal(set(result["records"]) ^ marks, set())
            equal(result["keys"], len(result["marks"]))
            equal(result["brokers"], [address.format(9092) for address in addresses[name]])
            equal(result["shards"], [address.format(7000) for address in addresses[name]])
        print(f"      both consumed all {len(marks)} records")

    def client(self, name: str, prefix: list[str], *addresses: str) -> subprocess.Popen[bytes]:
        program = pathlib.Path(__file__).with_name("network_client.py")
        with open(DIRECTORY / f"{name}.json", "wb") as report:
            process = subprocess.Popen([*prefix, sys.executable, program, name, *addresses],
                                       stdin=subprocess.PIPE, stdout=report)
        self.callback(end, process)
        return process

    def the_audit_log_names_the_client_behind_the_proxy(self) -> None:
        client = self.hosts["client"]
        calls = {
            "etcd": ["quorate", "role", "add", "audited", "--endpoints", "proxy:2379"],
            "kafka": ["quorate", "topics", "create", "audited", "--endpoints", "proxy:2379", "--kafka", "proxy:9092"],
            "postgres": ["psql", "--no-psqlrc", "postgresql://postgres@proxy/postgres", "-c", "create role ann"],
            "redis": ["redis-cli", "-h", "proxy", "script", "flush"],
            "s3": ["curl", "--silent", "--fail", "--request", "PUT", "http://proxy:9000/audited"],
        }
        for protocol, command in calls.items():
            equal((protocol, client.start(Image(command, {}, 0, {})).wait(60)), (protocol, 0))
            until(lambda it=protocol: self.events(f'protocol="{it}"', f'address="{client.address}:'), 30,
                  f"no event of {protocol} names the client")
        equal(self.events(f'address="{self.hosts["proxy"].address}:'), [])
        # A client that connects directly sends no header.
        said(QUORATE, "role", "add", "direct")
        until(lambda: self.events("direct", f'address="{GATEWAY}:'), 30, "no event names the direct client")

    def events(self, *parts: str) -> list[str]:
        lines = (line for node in NODES for line in self.hosts[node].log.read_text().splitlines())
        return [line for line in lines if all(part in line for part in ("audit:", *parts))]


def reports(name: str) -> list[str]:
    """The complete lines of a client."""
    return (DIRECTORY / f"{name}.json").read_text().split("\n")[:-1]


def await_progress(clients: dict[str, subprocess.Popen[bytes]]) -> None:
    """Waits until each client has consumed more than all had written until now."""
    def counts(name: str) -> dict[str, int]:
        assert clients[name].poll() is None, f"the client of the {name} has ended"
        return dict(json.loads(lines[-1])) if (lines := reports(name)) else {"written": 0, "consumed": 0}

    before = {name: counts(name)["written"] for name in clients}
    more = 6 * ROUNDS
    until(lambda: all(counts(name)["written"] > before[name] + more
                      and counts(name)["consumed"] > sum(before.values()) + more for name in clients),
          150, "a client does not continue")


def main() -> None:
    begin()
    with Compose() as compose:
        checks = [compose.the_services_start, compose.clients_in_both_networks_outlast_the_loss_of_each_node,
                  compose.the_audit_log_names_the_client_behind_the_proxy]
        sys.exit(not all(holds(title(check), check) for check in checks))


if __name__ == "__main__":
    main()
