"""pgbench's TPC-B-like script through HAProxy. All its clients update one branch.

pgbench does not connect again, so each call is a short run.
"""

import re
import subprocess

from report import equal
from scene import Scene, outlasts_faults

CONNECTIONS = 3
BALANCES = """select (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
    (select sum(bbalance) from pgbench_branches), sum(delta), count(*) from pgbench_history"""
# The transactions that each run was told of, and how many more it may have committed.
runs = []


def pgbench(*options):
    return subprocess.run(["pgbench", *options, scene.url("postgres")], capture_output=True, text=True, check=False)


def run(_mark):
    done = pgbench("--no-vacuum", f"--client={CONNECTIONS}", "--time=2")
    processed = re.search(r"actually processed: (\d+)", done.stdout)
    runs.append((int(processed[1]) if processed else 0, CONNECTIONS if done.returncode else 0))
    assert done.returncode == 0, done.stderr[-300:]
    assert "failed transactions: 0 " in done.stdout, f"serialization failures or deadlocks: {done.stdout}"
    assert runs[-1][0] > 0, "it has committed nothing"


def audit(_acknowledged):
    [(*sums, committed)] = scene.sql(BALANCES)
    told, unknown = map(sum, zip(*runs))
    print(f"      {told} transactions were acknowledged, {committed} are there")
    equal(len(set(sums)), 1)
    assert told <= committed <= told + unknown


with Scene() as scene:
    scene.start()
    loaded = pgbench("--initialize", "--quiet")
    assert loaded.returncode == 0, loaded.stderr
    outlasts_faults(scene, [run, run], audit)
