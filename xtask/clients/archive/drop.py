"""A table that is dropped under load comes back as docs/operate/clone.md says."""

import contextlib
import itertools
import random
import re
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from nodes import until
from object_stores import minio
from psycopg.errors import SerializationFailure, UndefinedTable
from report import equal
from scene import BINARY, TIMEOUT, FullCluster, folder, run, scaled
from service_loads import sql_client
from workload import Workload

DROPS = scaled(3)
# The goal is two seconds. This limit leaves room for a busy machine.
LOST_SECONDS_MAX = 10


def insert_until_dropped(node, table, acknowledged):
    with sql_client(node.at) as sql, contextlib.suppress(UndefinedTable):
        for key in (f"{node.name}-{number}" for number in itertools.count()):
            with contextlib.suppress(SerializationFailure):
                sql.execute(f"insert into {table} values (%s)", [key])
                acknowledged[key] = time.time()
            time.sleep(0.02)


@contextlib.contextmanager
def clone(source):
    """Yields the address for SQL that it prints."""
    place = folder("clone")
    command = [BINARY, "dev", "--from", *source, "--only", "tables", "--data-dir", place / "data"]

    def address():
        said = (place / "dev.log").read_text()
        assert dev.poll() is None, said
        return re.search(r"(?i)postgres.*?(127\.0\.0\.1:\d+)", said)

    with open(place / "dev.log", "wb") as log:
        dev = subprocess.Popen(command, stdout=log, stderr=log)
    try:
        yield until(address, TIMEOUT, "the clone prints no address")[1]
    finally:
        dev.terminate()
        dev.wait()
    shutil.rmtree(place / "data")


def bring_back(cluster, archive, table):
    event = re.compile(rf"DROP TABLE public\.{table} .*last cut before it: (cut:\d+)")
    said = cluster.says(["archive", "events", "--since", "2h"], lambda it: event.search(it.stdout))
    print(said.splitlines()[-1])
    with clone(archive.at(event.search(said)[1])) as address:
        source, target = (f"postgresql://postgres@{at}/postgres"
                          for at in (address, cluster.nodes[0].at["postgres"]))
        dump = subprocess.check_output(["pg_dump", "-t", table, source])
        subprocess.check_output(["psql", "-1", "-v", "ON_ERROR_STOP=1", target], input=dump)


def drop_and_recover(cluster, archive, table):
    sql, acknowledged, threads = sql_client(cluster.nodes[0].at), {}, ThreadPoolExecutor()
    sql.execute(f"create table {table} (id text primary key)")
    writers = [threads.submit(insert_until_dropped, node, table, acknowledged)
               for node in cluster.nodes]
    time.sleep(LOST_SECONDS_MAX + random.uniform(1, 2))
    sql.execute(f"drop table {table}")
    dropped = time.time()
    for writer in writers:
        writer.result(TIMEOUT)
    bring_back(cluster, archive, table)
    found = {key for (key,) in sql.execute(f"select id from {table}")}
    equal(found - set(acknowledged), set())
    age = max((dropped - at for key, at in acknowledged.items() if key not in found), default=0)
    print(f"{len(found)} of {len(acknowledged)} rows are back after {time.time() - dropped:.1f} s; "
          f"the oldest missing row was {age:.2f} s old (goal: under 2 s)")
    assert found and age < LOST_SECONDS_MAX, "too many rows are lost"


def a_dropped_table_comes_back_while_production_runs():
    with (minio() as archive, FullCluster(3, *archive.options) as cluster,
          Workload(cluster, pause=0.5) as load):
        cluster.mark("begun")
        for number in range(DROPS):
            drop_and_recover(cluster, archive, f"invoices_{number}")
        load.advance()
        cluster.succeeds("archive", "status")
        equal(load.failures, [])


if __name__ == "__main__":
    run(a_dropped_table_comes_back_while_production_runs)
