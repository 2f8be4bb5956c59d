"""postgres_exporter, none of whose queries may fail.

Usage: with_exporter.py PROGRAM PORT
"""

import os
import subprocess
import sys
import time
import urllib.request

import psycopg

PROGRAM, PORT = sys.argv[1], sys.argv[2]
SOURCE = "postgresql://{PGUSER}@{PGHOST}:{PGPORT}/{PGDATABASE}?sslmode=disable".format(**os.environ)
EXPECTED = ["pg_up 1", "pg_exporter_last_scrape_error 0", "pg_settings_max_connections",
            "pg_settings_statement_timeout_seconds", "pg_stat_database_xact_commit",
            "pg_stat_activity_count", "pg_locks_count", "pg_database_size_bytes"]


def scrape() -> str:
    for _ in range(100):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{PORT}/metrics", timeout=60) as answer:
                return answer.read().decode()
        except OSError:
            time.sleep(0.1)
    raise AssertionError("it does not answer")


with psycopg.connect(autocommit=True) as connection:
    connection.execute("create table watched as select 1 as number")
with subprocess.Popen([PROGRAM, f"--web.listen-address=127.0.0.1:{PORT}"], text=True,
                      env=os.environ | {"DATA_SOURCE_NAME": SOURCE}, stderr=subprocess.PIPE) as exporter:
    try:
        metrics = scrape()
    finally:
        exporter.kill()
    said = exporter.communicate()[1]
assert "level=error" not in said.lower(), said
missing = [start for start in EXPECTED if f"\n{start}" not in metrics]
assert not missing, f"{missing} are missing: {said}"
