"""Applications on a cluster of three nodes, one of which is killed for a moment while each runs.

Usage: checks.py QUORATE DIRECTORY FIRST_PORT [PROGRAM…]

The programs are unmodified packages, which are installed into DIRECTORY: schemas that they make by
themselves, and some seconds of use. Their dumps must then load into Quorate and PostgreSQL.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time

import psycopg
from dumps import load_everywhere
from nodes import Cluster
from report import run

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "postgres"))
from stock_server import stock_server

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), int(sys.argv[3])
WANTED = sys.argv[4:]
# An application that hangs fails.
SECONDS = 300
MINIFLUX = "miniflux.app/v2@v2.3.6"
EXPORTER = "github.com/prometheus-community/postgres_exporter/cmd/postgres_exporter@v0.19.0"
# Later releases need a newer Go than 1.26.8, even for the download.
TEMPORAL = "go.temporal.io/server@v1.32.1"
ORY = {"kratos": "github.com/ory/kratos@v1.3.1", "hydra": "github.com/ory/hydra/v2@v2.3.0"}
NO_TELEMETRY = {"CHECKPOINT_DISABLE": "1", "LIQUIBASE_ANALYTICS_ENABLED": "false"}


def call(*command, **options):
    """What a program says, which must succeed."""
    done = subprocess.run(command, check=False, text=True, timeout=SECONDS, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, **options)
    lines = done.stdout.strip().splitlines()
    why = next((line for line in lines if "rror" in line), lines[-1] if lines else "no reason")
    assert done.returncode == 0, f"{why} … {' '.join(lines[-3:])}"
    return done.stdout


def javascript(program):
    """Node looks for packages beside the program."""
    folder = DIRECTORY / "javascript"
    if not folder.exists():
        folder.mkdir(parents=True)
        for source in [*HERE.glob("*.js"), HERE / "package.json"]:
            shutil.copy(source, folder)
        call("npm", "install", "--silent", "--no-audit", "--ignore-scripts", cwd=folder)
    return "node", folder / program


def ory(name):
    """The migrations of one of Ory's services."""
    go = {**os.environ, "GOFLAGS": "-mod=mod"}
    call("go", "mod", "download", ORY[name], env=go, cwd=HERE / "go")
    module = pathlib.Path(call("go", "env", "GOMODCACHE").strip(), ORY[name])
    inner = {"kratos": "persistence/sql/migrations/sql", "hydra": "persistence/sql/migrations"}
    return sys.executable, HERE / "with_ory.py", module / inner[name]


def river():
    """Go's programs are built."""
    call("go", "build", "-o", DIRECTORY / "river", ".", cwd=HERE / "go")
    return (DIRECTORY / "river",)


def temporal():
    """The schemas of Temporal's server."""
    go = {**os.environ, "GOFLAGS": "-mod=mod"}
    call("go", "mod", "download", TEMPORAL, env=go, cwd=HERE / "go")
    module = pathlib.Path(call("go", "env", "GOMODCACHE").strip(), TEMPORAL)
    return sys.executable, HERE / "with_temporal.py", module / "schema/postgresql/v12"


def installed(script, package, program):
    """A program in Go that serves its own port."""
    call("go", "install", package, env={**os.environ, "GOBIN": str(DIRECTORY)})
    return sys.executable, HERE / script, DIRECTORY / program, str(FIRST_PORT)


def unpacked(package):
    """Debian's package, without the questions and services that its installation brings."""
    folder = DIRECTORY / package
    folder.mkdir()
    call("apt-get", "download", package, cwd=folder)
    call("dpkg", "--extract", *folder.glob("*.deb"), folder)
    return folder


def beside(script, package, program):
    """A program of Debian's that serves its own port."""
    return sys.executable, HERE / script, unpacked(package) / program, str(FIRST_PORT)


def liquibase(node, database):
    """Java's are run from their source."""
    jars = DIRECTORY / "jars"
    call("mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "--file",
         HERE / "java/pom.xml", f"-DoutputDirectory={jars}")
    return ("java", "-cp", jars / "*", HERE / "java/src/main/java/Changes.java", HERE / "java",
            f"jdbc:postgresql://{node.at['postgres']}/{database}")


PROGRAMS = {
    "pg-boss": lambda *_: javascript("with_pg_boss.js"),
    "graphile-worker": lambda *_: javascript("with_graphile_worker.js"),
    "sequelize": lambda *_: javascript("with_sequelize.js"),
    "typeorm": lambda *_: javascript("with_typeorm.js"),
    "prisma": lambda *_: javascript("with_prisma.js"),
    "procrastinate": lambda *_: (sys.executable, HERE / "with_procrastinate.py"),
    "pgqueuer": lambda *_: (sys.executable, HERE / "with_pgqueuer.py"),
    "tryton": lambda *_: (sys.executable, HERE / "with_tryton.py"),
    "wagtail": lambda *_: (sys.executable, HERE / "with_wagtail.py"),
    "miniflux": lambda *_: installed("with_miniflux.py", MINIFLUX, "miniflux.app"),
    "redmine": lambda *_: ("ruby", HERE / "with_redmine.rb", unpacked("redmine")),
    "temporal": lambda *_: temporal(),
    "kratos": lambda *_: ory("kratos"),
    "hydra": lambda *_: ory("hydra"),
    "river": lambda *_: river(),
    "liquibase": liquibase,
    # The name is also the database's, and "pgbouncer" is that of the pooler's console.
    "pooler": lambda *_: beside("with_pgbouncer.py", "pgbouncer", "usr/sbin/pgbouncer"),
    "postgres-exporter": lambda *_: installed("with_exporter.py", EXPORTER, "postgres_exporter"),
}


def interrupt(node):
    """Another node than the one that the application uses is gone for some seconds."""
    time.sleep(2)
    node.kill()
    time.sleep(3)
    node.start()


def check(cluster, name):
    """Runs one application in a database of its own."""
    def works():
        first, others = cluster.nodes[0], cluster.nodes[1:]
        host, port = first.at["postgres"].rsplit(":", 1)
        database = name.replace("-", "_")
        command = PROGRAMS[name](first, database)
        with psycopg.connect(host=host, port=port, user="postgres", autocommit=True) as connection:
            connection.execute(f"create database {database}")
        victim = others[list(PROGRAMS).index(name) % 2]
        killer = threading.Thread(target=interrupt, args=[victim])
        killer.start()
        try:
            call(*command, env={**os.environ, "PGHOST": host, "PGPORT": port, "PGUSER": "postgres",
                                "PGDATABASE": database, "PYTHONPATH": str(HERE), **NO_TELEMETRY})
        finally:
            killer.join()
    works.__name__ = f"{name} works while a node is killed"
    return works


def check_dumps(cluster, name, socket):
    def load():
        host, port = cluster.nodes[0].at["postgres"].rsplit(":", 1)
        own = {"host": host, "port": port, "user": "postgres"}
        stock = {"host": socket, "port": "5432", "user": "postgres"}
        load_everywhere(name.replace("-", "_"), own, [own, stock])
    load.__name__ = f"the dumps of {name} load"
    return load


# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
DIRECTORY.mkdir(parents=True, exist_ok=True)
with Cluster(BINARY, DIRECTORY, FIRST_PORT, 3) as nodes, stock_server() as stock_socket:
    run([one for name in WANTED or PROGRAMS
         for one in (check(nodes, name), check_dumps(nodes, name, stock_socket))])
