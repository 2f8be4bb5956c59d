"""PgBouncer, which asks the server for the verifiers of passwords and pools transactions.

Usage: with_pgbouncer.py PROGRAM PORT
"""

import os
import pathlib
import subprocess
import sys
import tempfile
import time

import psycopg

PROGRAM, PORT = sys.argv[1], sys.argv[2]
CONFIGURATION = f"""[databases]
* = host={os.environ["PGHOST"]} port={os.environ["PGPORT"]}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {PORT}
unix_socket_dir =
pool_mode = transaction
auth_type = scram-sha-256
auth_user = postgres
{"user = nobody" if os.geteuid() == 0 else ""}
"""


def connect(password: str) -> psycopg.Connection:
    return psycopg.connect(host="127.0.0.1", port=PORT, user="pooled", password=password,
                           prepare_threshold=None)


def refusal(password: str) -> str:
    try:
        connect(password).close()
    except psycopg.OperationalError as error:
        return str(error)
    return ""


def use() -> None:
    for _ in range(100):
        if "refused" not in refusal("right"):
            break
        time.sleep(0.1)
    assert "authentication failed" in refusal("wrong"), refusal("wrong")
    for number in range(20):
        with connect("right") as pooled:
            added = pooled.execute("insert into visits values (%s) returning current_user", [number])
            assert added.fetchall() == [("pooled",)]


with psycopg.connect(autocommit=True) as direct, tempfile.TemporaryDirectory() as folder:
    direct.execute("create user pooled password 'right'")
    direct.execute("create table visits (number int primary key)")
    direct.execute("grant all on visits to public")
    file = pathlib.Path(folder, "pgbouncer.ini")
    file.write_text(CONFIGURATION, encoding="utf-8")
    with subprocess.Popen([PROGRAM, file]) as pooler:
        try:
            use()
        finally:
            pooler.kill()
    assert direct.execute("select count(*) from visits").fetchall() == [(20,)]
