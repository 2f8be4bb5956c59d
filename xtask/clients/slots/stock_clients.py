"""Stock clients in other languages, while the ranges of their keys keep moving."""

import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable

from report import equal
from slot_cluster import FACE, SCALE, SlotCluster

Start = Callable[[int], SlotCluster]
SOURCES = pathlib.Path(__file__).parent
# The hash tags that the programs use.
TAGS = ("a", "b", "jobs")


def run(*command: str, folder: pathlib.Path | None = None) -> str:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False,
                          timeout=900, env={**os.environ, "npm_config_update_notifier": "false"})
    assert done.returncode == 0, f"{command[0]}: {done.stdout[-500:]} {done.stderr[-1500:]}"
    return done.stdout


def copied(cluster: SlotCluster, name: str) -> pathlib.Path:
    """Libraries are installed outside the sources."""
    return shutil.copytree(SOURCES / name, cluster.directory / name)


def during_moves(cluster: SlotCluster, folder: pathlib.Path, *command: str) -> None:
    cluster.client()
    with cluster.moving(*TAGS) as moved:
        run(*command, cluster.all(FACE), folder=folder)
    assert len(moved) >= len(TAGS), f"only {moved} have moved"


def tools(start: Start) -> None:
    """redis-cli and redis-benchmark."""
    with start(3) as cluster:
        cluster.client()
        port = cluster.nodes[0].at[FACE].split(":")[1]
        for key in "abc":
            equal(run("redis-cli", "-c", "-p", port, "incr", key), "1\n")
        said = run("redis-cli", "--cluster", "check", cluster.nodes[0].at[FACE])
        assert "All 16384 slots covered" in said, said
        said = run("redis-benchmark", "--cluster", "-p", port, "-n", str(3000 // SCALE),
                   "-c", "6", "--csv", "-t", "set,get,incr,lpush,hset,mset")
        equal(sum(line.startswith('"') for line in said.splitlines()), 7)


def javascript(start: Start) -> None:
    """ioredis with pipelines, and BullMQ."""
    with start(3) as cluster:
        folder = copied(cluster, "javascript")
        run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", folder=folder)
        during_moves(cluster, folder, "node", "checks.js")


def go(start: Start) -> None:
    """go-redis."""
    with start(3) as cluster:
        folder = copied(cluster, "go")
        run("go", "build", "-o", "checks", folder=folder)
        during_moves(cluster, folder, "./checks")


def java(start: Start) -> None:
    """Jedis and Lettuce. The program then kills the first node, which both must leave."""
    with start(3) as cluster:
        folder = copied(cluster, "java")
        run("mvn", "-q", "dependency:copy-dependencies", "-DoutputDirectory=lib", folder=folder)
        victim = str(cluster.nodes[0].process.pid)
        during_moves(cluster, folder, "java", "-cp", "lib/*", "Checks.java", victim)


CLIENTS = (tools, javascript, go, java)
