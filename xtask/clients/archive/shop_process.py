"""The example shop, for the cluster that the variables of `quorate chaos` name.

Usage: shop_process.py load | finish. `load` is the shop's own load. It also records the times of
its operations, payments and faults, and sets marks. `finish` runs the shop without customers until
it has no work left.
"""

import asyncio
import contextlib
import functools
import itertools
import json
import random
import subprocess
import sys
import threading
import time

import load
import shop
from cluster import Cluster, repeated
from payment import PaymentService

PAYMENT_HISTORY = """
    create table history (id text, cents int, at real);
    create trigger record after insert on payments begin
        insert into history values (new.id, new.cents, (julianday('now') - 2440587.5) * 86400);
    end"""
IS_FINISHED = """select not exists (select from orders where state = 'open')
                    and (select count(*) from orders) <= (select sum(orders) from totals) as it"""
FINISH_SECONDS = 200

cluster = Cluster.of_chaos()


def record(kind, **fields):
    with open(cluster.directory / "times.jsonl", "a") as file:
        file.write(json.dumps({"kind": kind, "at": time.time(), **fields}) + "\n")


def mark(name):
    began = time.time()
    with contextlib.suppress(subprocess.SubprocessError):
        cut = json.loads(cluster.quorate("archive", "mark", name, "--json"))["cut"]
        record("mark", cut=cut, began=began)


def set_marks():
    for number in itertools.count():
        if load.stop.wait(random.uniform(0.5, 1.5)):
            return
        if load.working >= load.SERVICES:
            threading.Thread(target=mark, args=[f"instant-{number}"]).start()


def recorded_faults(lines):
    for line in lines:
        record("fault", words=line.split())
        yield line


def recorded_done(done, service, key):
    record(service, id=key)
    done(service, key)


async def recorded_load():
    PaymentService(cluster.directory).books.executescript(PAYMENT_HISTORY)
    sys.stdin, load.done = recorded_faults(sys.stdin), functools.partial(recorded_done, load.done)
    threading.Thread(target=set_marks, daemon=True).start()
    await load.main()


async def finish():
    """The consumers can wait for the sessions of the old ones for longer than `settle` does."""
    give_up = time.monotonic() + FINISH_SECONDS
    async with shop.running(cluster, 0, lambda *_: None) as running:
        while time.monotonic() < give_up:
            if (await asyncio.to_thread(repeated, lambda: cluster.rows(IS_FINISHED)))[0]["it"]:
                return await running.settle()
            await asyncio.sleep(1)


if __name__ == "__main__":
    asyncio.run({"load": recorded_load, "finish": finish}[sys.argv[1]]())
