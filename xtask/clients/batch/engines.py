"""Runs the recipes of examples/engines. BINARY DIRECTORY FIRST_PORT CONNECTORS"""

import os
import pathlib
import shlex
import subprocess
import sys
from importlib.resources import files

import duckdb
import report
from nodes import Cluster, until
from report import equal

BINARY, DIRECTORY, FIRST_PORT, CONNECTORS = sys.argv[1:]
RECIPES = pathlib.Path(__file__).resolve().parents[3] / "examples/engines"


def run(*command, text=None, **variables):
    done = subprocess.run(command, input=text, cwd=DIRECTORY, env=os.environ | variables,
                          check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr[-1500:]
    return done.stdout


def check_recipe(name, *arguments, **variables):
    """Each recipe joins `clicks` and `users`, and writes the totals to a table and a topic."""
    directory = pathlib.Path(DIRECTORY, name)
    directory.mkdir()
    with Cluster(BINARY, directory, int(FIRST_PORT), 1) as cluster:
        at = cluster.nodes[0].at
        psql = ["psql", "-XAtq", f"postgres://postgres@{at['postgres']}/postgres", "-c"]
        kcat = ["kcat", "-b", at["kafka"], "-t"]
        for topic in ("clicks", "totals"):
            cluster.run("topics", "create", topic, "--endpoints", at["etcd"])
        run(*kcat, "clicks", "-P", "-K", ":", text="1:/home\n2:/cart\n1:/cart\n")
        run(*psql, "create table users (id int primary key, name text);"
                   "insert into users values (1, 'ann'), (2, 'bob')")
        run(sys.executable, RECIPES / name, *(at[face] for face in arguments),
            PATH=f"{pathlib.Path(BINARY).parent}:{os.environ['PATH']}", **variables)
        equal(run(*psql, "select * from totals order by 1"), "ann|2\nbob|1\n")

        def records():
            return sorted(run(*kcat, "totals", "-C", "-e", "-q", "-K", "|").split())

        until(lambda: len(records()) >= 2, 30, "the records have not arrived")
        equal(records(), ["ann|2", "bob|1"])


def spark_reads_and_writes_topics_and_tables():
    jars = ",".join(str(jar) for jar in pathlib.Path(CONNECTORS).glob("*.jar"))
    options = shlex.join(["--jars", jars, "pyspark-shell"])
    check_recipe("with_spark.py", "kafka", "postgres", PYSPARK_SUBMIT_ARGS=options,
                 SPARK_LOCAL_IP="127.0.0.1")


def duckdb_reads_and_writes_topics_and_tables():
    check_recipe("with_duckdb.py", "etcd", "postgres")


def duckdb_updates_and_deletes_attached_rows():
    directory = pathlib.Path(DIRECTORY, "attached")
    directory.mkdir()
    [extension] = pathlib.Path(str(files("duckdb_extension_postgres_scanner"))).rglob("*.duckdb_extension")
    db = duckdb.connect(config={"autoinstall_known_extensions": False})
    db.load_extension(str(extension))
    with Cluster(BINARY, directory, int(FIRST_PORT), 1) as cluster:
        url = f"postgres://postgres@{cluster.nodes[0].at['postgres']}/postgres"
        psql = ["psql", "-XAtq", url, "-c"]
        run(*psql, "create table t (k text primary key, n int, v int);"
                   "insert into t select 'key ' || n, n, 0 from generate_series(1, 100000) n")
        db.sql(f"attach '{url}' as quorate (type postgres)")
        db.sql("update quorate.t set v = n where n % 10 != 0")
        db.sql("delete from quorate.t where n % 100 = 1")
        counts = "select count(*), count(*) filter (where v = n), count(*) filter (where v = 0) from t"
        equal(run(*psql, counts), "99000|89000|10000\n")


report.run([duckdb_reads_and_writes_topics_and_tables, duckdb_updates_and_deletes_attached_rows,
            spark_reads_and_writes_topics_and_tables])
