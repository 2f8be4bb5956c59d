"""PostgreSQL on loopback, and psql for both sides. IMPORT_POSTGRES names other programs than Debian's."""

import contextlib
import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile

from nodes import HOST
from report import equal
from scene import NUMBERS, OLD_PORTS, certificate

BINARIES = pathlib.Path(os.environ.get("IMPORT_POSTGRES", "/usr/lib/postgresql/15/bin"))
os.environ["PATH"] = f"{BINARIES}:{os.environ['PATH']}"
# The server refuses to run as root.
AS_SERVER = ["runuser", "-u", "postgres", "--"] if os.geteuid() == 0 else []
LOGINS = """hostssl all scram all scram-sha-256
host all hashed all md5
host all postgres all trust
local all postgres trust
"""


class Postgres(contextlib.AbstractContextManager):
    def __init__(self, *settings):
        self.port, self.temporary = next(OLD_PORTS), tempfile.TemporaryDirectory()
        self.directory = pathlib.Path(self.temporary.name)
        self.data, (self.cert, key) = self.directory / "data", certificate()
        for path in (self.directory, *(shutil.copy(file, self.directory) for file in (self.cert, key))):
            if AS_SERVER:
                shutil.chown(path, "postgres")
        self.call("initdb", "-U", "postgres", "-E", "UTF8", "--locale", "C", "--no-sync")
        (self.data / "pg_hba.conf").write_text(LOGINS)
        lines = [f"port={self.port}", f"listen_addresses='{HOST}'", f"unix_socket_directories='{self.directory}'",
                 "fsync=off", "wal_level=logical", "ssl=on", "ssl_cert_file='../cert.pem'",
                 "ssl_key_file='../key.pem'", *settings]
        (self.data / "postgresql.auto.conf").write_text("\n".join(lines))
        self.control("start")

    def call(self, program, *arguments):
        done = subprocess.run([*AS_SERVER, BINARIES / program, "-D", self.data, *arguments],
                              capture_output=True, text=True, check=False, cwd=self.directory)
        assert done.returncode == 0, done.stdout + done.stderr

    def control(self, order):
        self.call("pg_ctl", "-w", "-l", self.directory / "log", "-m", "fast", order)

    def __exit__(self, *_):
        self.call("pg_ctl", "-w", "-m", "immediate", "stop")
        self.temporary.cleanup()


def databases(server, cluster):
    """The URLs of a new database at each side."""
    name = f"shop{next(NUMBERS)}"
    urls = [f"postgresql://postgres@{hosts}/" for hosts in (f"{HOST}:{server.port}", cluster.all("postgres"))]
    for url in urls:
        sql(url + "postgres", f"create database {name}")
    return [url + name for url in urls]


def psql(url):
    return ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url]


def sql(url, script):
    done = subprocess.run(psql(url), input=script, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def digest(url, table):
    """The number of rows, and a sum that ignores their order. A dump reorders inherited columns."""
    count, total, name = 0, 0, table.replace("'", "''")
    columns = sql(url, f"""select string_agg(quote_ident(attname), ', ' order by attname) from pg_attribute
        where attrelid = '{name}'::regclass and attnum > 0 and not attisdropped""")
    copy = f"set timezone = 'UTC'; reset datestyle; copy (select {columns} from only {table}) to stdout"
    with subprocess.Popen([*psql(url), "-c", copy], stdout=subprocess.PIPE) as reader:
        for line in reader.stdout:
            count, total = count + 1, total + int.from_bytes(hashlib.md5(line).digest(), "big")
    equal(reader.returncode, 0)
    return count, total


def assert_same(old, new, tables):
    equal({table: digest(new, table) for table in tables}, {table: digest(old, table) for table in tables})


def assert_clean(old, new):
    """Nothing of an import is left."""
    slots = "select count(*) from pg_replication_slots where database = current_database() and not temporary"
    equal(sql(old, f"{slots}; select count(*) from pg_publication"), "0\n0")
    equal(sql(new, "select count(*) from pg_namespace where nspname = 'quorate_import'"), "0")
