"""deploy/compose: the file is valid, and its members and its Prometheus work together as processes.

Usage: compose.py QUORATE DIRECTORY PROMETHEUS. Prints `ok <name>` or `FAIL <name>: <why>`.

Grafana is not run. Prometheus answers the dashboard's queries in its place.
"""

import asyncio
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import urllib.parse
import urllib.request
from typing import Any

import redis
import yaml
from all_protocols import BATCH, CLIENTS
from containers import ROOT, Container, advertised, isolate, name_hosts
from nodes import until
from proxy import PORTS, SECOND_PORTS, Proxy
from report import equal, holds
from temporalio.client import Client

QUORATE, DIRECTORY, PROMETHEUS = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
FILE = ROOT / "deploy/compose/compose.yaml"
SERVICES = yaml.safe_load(FILE.read_text())["services"]
VARIABLES = {"$job": "quorate", "$instance": ".*", "$__rate_interval": "1m"}
# These members have no TLS.
EMPTY_PANELS = ["Certificate expiry"]


def container(name: str, address: str) -> Container:
    service = SERVICES[name]
    made = (Proxy if name == "proxy" else Container)(DIRECTORY, name, address)
    made.variables = service.get("environment", {})
    made.at = advertised(made.variables)
    made.command = [QUORATE, *service["command"]]
    if name == "prometheus":
        made.command = [PROMETHEUS, *service["command"], "--web.listen-address=0.0.0.0:9090"]
    if isinstance(made, Proxy):
        made.command = [made.program, *service["command"]]
        published = {int(inner): outer for outer, inner in (it.rsplit(":", 1) for it in service["ports"])}
        made.at = {protocol: published[port] for protocol, port in (PORTS | SECOND_PORTS).items()}
    for source, path, *_ in (volume.split(":") for volume in service["volumes"]):
        made.mount(path, FILE.parent / source if source.startswith(".") else None)
    for mapping in service["ports"]:
        made.publish(mapping)
    return made


def is_healthy(member: Container) -> bool:
    member.check_runs()
    _, *test = (word.replace("$$", "$") for word in SERVICES[member.name]["healthcheck"]["test"])
    variables = {**member.variables, "PATH": os.environ["PATH"]}
    return subprocess.run(test, env=variables, capture_output=True, check=False).returncode == 0


def ask_prometheus(path: str, **fields: str) -> Any:
    url = f"http://127.0.0.1:9090/api/v1/{path}?{urllib.parse.urlencode(fields)}"
    with urllib.request.urlopen(url, timeout=30) as answer:
        return json.load(answer)["data"]


def file_is_valid() -> None:
    check = [sys.executable, "-m", "check_jsonschema", "--builtin-schema", "vendor.compose-spec"]
    done = subprocess.run([*check, FILE], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    volumes = [volume for service in SERVICES.values() for volume in service["volumes"]]
    sources = [volume.split(":")[0] for volume in volumes if volume.startswith(".")]
    equal([source for source in sources if not (FILE.parent / source).exists()], [])


def members_become_healthy(members: list[Container], stack: contextlib.ExitStack) -> None:
    first = stack.enter_context(members[0])
    until(lambda: urllib.request.urlopen("http://n1:2381/livez", timeout=5).status == 200, 60,
          "n1 does not listen")
    assert not is_healthy(first), "a member is healthy without a majority"
    for member in members[1:]:
        stack.enter_context(member)
    until(lambda: all(map(is_healthy, members)), 120, "a member is not healthy")


def published_ports_serve(members: list[Container], proxy: Proxy) -> None:
    proxy.await_nodes()
    for number, client in enumerate(CLIENTS):
        client([proxy, *members][number // 2], BATCH)
    for member in [proxy, *members]:
        with urllib.request.urlopen(f"http://{member.at['web']}/", timeout=30) as page:
            assert b"<html" in page.read()
    status = subprocess.run([QUORATE, "status"], capture_output=True, text=True, check=False)
    assert "3 of 3" in status.stdout, status.stdout + status.stderr


def give_all_panels_data(member: Container) -> None:
    async def start_without_a_worker() -> None:
        client = await Client.connect(member.at["temporal"])
        await client.start_workflow("Wait", id="waits", task_queue="unserved")

    asyncio.run(start_without_a_worker())
    redis.Redis.from_url(f"redis://{member.at['redis']}").config_set("database-8", "available w=1")
    member.save(DIRECTORY / "backup")


def dashboard_has_data(member: Container) -> None:
    def is_empty(query: str) -> bool:
        for name, value in VARIABLES.items():
            query = query.replace(name, value)
        return not ask_prometheus("query", query=query)["result"]

    def empty_panels() -> list[str]:
        return [panel["title"] for panel in panels
                if any(is_empty(target["expr"]) for target in panel.get("targets", []))]

    give_all_panels_data(member)
    panels = json.loads((ROOT / "packaging/grafana/quorate.json").read_text())["panels"]
    # Workflows are counted once a minute.
    with contextlib.suppress(AssertionError):
        until(lambda: empty_panels() == EMPTY_PANELS, 120, "a panel is empty")
    equal(empty_panels(), EMPTY_PANELS)


def rules_notice_a_dead_member(member: Container) -> None:
    def active() -> set[str]:
        return {alert["labels"]["alertname"] for alert in ask_prometheus("alerts")["alerts"]}

    groups = ask_prometheus("rules")["groups"]
    equal(len(groups), len(list((ROOT / "packaging/prometheus").glob("*.yaml"))))
    rules = [rule for group in groups for rule in group["rules"]]
    equal([rule["name"] for rule in rules if rule["health"] == "err"], [])
    expected = {"QuorateMemberDown", "QuorateScrapeFails"}
    until(lambda: not expected & active(), 60, "all members run, and one is said to be down")
    member.kill()
    until(lambda: expected <= active(), 90, "no alert is pending")


def main() -> None:
    isolate()
    addresses = name_hosts(DIRECTORY, (name for name in SERVICES if name != "grafana"))
    *members, proxy, prometheus = (container(name, address) for name, address in addresses.items())
    with contextlib.ExitStack() as stack:
        stack.enter_context(prometheus)
        checks = [
            ("the file follows the schema, and its sources exist", file_is_valid),
            ("members are healthy with a majority only",
             lambda: members_become_healthy(members, stack)),
            ("the published ports serve all protocols",
             lambda: published_ports_serve(members, stack.enter_context(proxy))),
            ("each query of the dashboard finds data", lambda: dashboard_has_data(members[0])),
            ("the rules notice a dead member", lambda: rules_notice_a_dead_member(members[2])),
        ]
        sys.exit(not all(holds(name, check) for name, check in checks))


if __name__ == "__main__":
    main()
