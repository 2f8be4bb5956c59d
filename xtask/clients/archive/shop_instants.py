"""Random instants of the shop's run under faults are restored, and pass the shop's own audit.

The faults move the nodes' clocks by hours. So the instants are cuts with a mark, whose call gives
the true times between which the cut was taken.
"""

import contextlib
import json
import os
import pathlib
import random
import shlex
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import audit
from cluster import PROTOCOLS
from payment import PaymentService
from run import FAULTS
from scene import BINARY, DIRECTORY, FIRST_PORT, Archive, attempt, restored, run, scaled
from service_loads import sql_client

INSTANTS, LANES = scaled(20), 4
# Of the ports of `quorate chaos`.
OFFSET = "3700"
REPORT = DIRECTORY / "chaos"
SHOP = [sys.executable, str(pathlib.Path(__file__).with_name("shop_process.py"))]
AUDIT = [sys.executable, audit.__file__]
# A node passes on a basket within this time, and is reachable so long after a fault.
SPREAD_SECONDS, RETURN_SECONDS = 1, 5


def run_chaos(archive):
    seed = os.environ.get("ARCHIVE_SEED", str(random.randrange(1, 1000)))
    done = attempt("chaos", "--load", shlex.join([*SHOP, "load"]), "--check", shlex.join(AUDIT),
                   "--faults", FAULTS, "--for", "40s", "--offset", OFFSET, "--seed", seed,
                   "--report", REPORT, QUORATE_ARCHIVE=str(archive.location),
                   QUORATE_ARCHIVE_KEY=str(archive.key))
    assert done.returncode == 0, f"ARCHIVE_SEED={seed}: {done.stdout} {done.stderr}"
    print(f"ARCHIVE_SEED={seed}: {done.stdout.splitlines()[-1]}")


def recorded(kind, report=REPORT):
    lines = next(report.rglob("times.jsonl")).read_text().splitlines()
    return [entry for entry in map(json.loads, lines) if entry["kind"] == kind]


def faults_near(mark, report):
    """The name and beginning of each fault that can have lasted until the cut."""
    faults = recorded("fault", report)
    return [(begin["words"][1], begin["at"])
            for begin, end in zip(faults[::2], faults[1::2], strict=True)
            if begin["at"] < mark["at"] and mark["began"] < end["at"] + RETURN_SECONDS]


def write_acknowledged(directory, mark, orders, report):
    """The audit's input. An order that is there must be whole, even if no customer was told.

    Baskets are active-active: a cut lacks those that only an unreachable node has.
    """
    splits = [at - SPREAD_SECONDS for name, at in faults_near(mark, report)
              if name in ("kill", "partition")]
    ends = {"orders": mark["began"], "baskets": min([mark["began"], *splits])}
    owed = {(kind, it["id"]) for kind, end in ends.items()
            for it in recorded(kind, report) if it["at"] < end}
    with open(directory / "load.out", "w") as file:
        for service, key in owed | {("orders", key) for key in orders}:
            print(json.dumps({"service": service, "ok": True, "id": key}), file=file)


def write_payments(directory, mark, orders, report):
    """The books of the payment service, had the shop lost power at the cut.

    That was after the mark began, and before the first payment for an order that the cut lacks.
    """
    with contextlib.closing(sqlite3.connect(next(report.rglob("payments.sqlite")))) as old:
        history = old.execute("select id, cents, at from history order by rowid").fetchall()
    with contextlib.closing(PaymentService(directory).books) as books:
        for key, cents, at in history:
            if at > mark["at"] or (at > mark["began"] and key not in orders):
                break
            books.execute("insert or replace into payments values (?, ?)", [key, cents])


def shop_variables(cluster):
    variables = os.environ | {f"CHAOS_{name.upper()}": cluster.all(name) for name in PROTOCOLS}
    return variables | {"CHAOS_QUORATE": BINARY, "CHAOS_DIR": str(cluster.directory)}


def passes_audit(archive, mark, first_port):
    with restored(archive.at(f"cut:{mark['cut']}"), first_port=first_port) as copy:
        return copy_passes_audit(copy, mark, REPORT)


def copy_passes_audit(copy, mark, report):
    """`report` is the folder with the records of the load."""
    with sql_client(copy.nodes[0].at) as sql:
        orders = dict(sql.execute("select id, state from orders").fetchall())
    write_acknowledged(copy.directory, mark, orders, report)
    write_payments(copy.directory, mark, orders, report)
    variables = shop_variables(copy)
    subprocess.run([*SHOP, "finish"], env=variables, check=True)
    done = subprocess.run(AUDIT, env=variables, check=False, capture_output=True, text=True)
    wrong = [line for line in done.stdout.splitlines() if line.startswith("WRONG")]
    verdict = "; ".join(wrong) or done.stderr if done.returncode else "the audit passes"
    faults = ", ".join(name for name, _ in faults_near(mark, report)) or "no fault"
    print(f"cut:{mark['cut']} ({faults}) has {len(orders)} orders, "
          f"{list(orders.values()).count('open')} of them open: {verdict}")
    return done.returncode == 0


def random_instants_of_the_shop_pass_its_audit():
    archive = Archive()
    run_chaos(archive)
    archive.verify()
    marks = {mark["cut"]: mark for mark in sorted(recorded("mark"), key=lambda it: it["began"])}
    assert len(marks) >= INSTANTS, f"only {len(marks)} cuts have marks"
    chosen = random.sample(list(marks.values()), INSTANTS)
    print(f"{INSTANTS} of {len(marks)} marked cuts, among {archive.extent()['last']['number']}")

    def failures(lane):
        port = FIRST_PORT + 10 * lane
        return sum(not passes_audit(archive, mark, port) for mark in chosen[lane::LANES])

    with ThreadPoolExecutor(LANES) as threads:
        failed = sum(threads.map(failures, range(LANES)))
    assert not failed, f"{failed} of {INSTANTS} instants fail the audit"


if __name__ == "__main__":
    run(random_instants_of_the_shop_pass_its_audit)
