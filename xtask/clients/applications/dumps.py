"""An application's database moves by `pg_dump` into Quorate and PostgreSQL, with all its rows."""

import os
import subprocess
import tempfile

import psycopg

Server = dict[str, str]

TABLES = """select oid::regclass::text from pg_class where relkind = 'r'
    and relnamespace::regnamespace::text not in ('pg_catalog', 'information_schema') order by 1"""


def client(server: Server, *command: str) -> None:
    variables = {f"PG{name.upper()}": value for name, value in server.items()}
    done = subprocess.run(command, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command[0]} at {server['host']}: {done.stderr[-500:]}"


def row_counts(server: Server, database: str) -> dict[str, int]:
    with psycopg.connect(psycopg.conninfo.make_conninfo(dbname=database, **server)) as connection:
        tables = [table for (table,) in connection.execute(TABLES)]
        count = "select count(*) from only {}"
        return {table: connection.execute(count.format(table).encode()).fetchall()[0][0] for table in tables}


def load_everywhere(database: str, source: Server, targets: list[Server]) -> None:
    """Loads a full dump, and one of the rows into the empty tables."""
    forms = {"full": [[]], "rows": [["--schema-only"], ["--data-only", "--disable-triggers"]]}
    expected = row_counts(source, database)
    assert expected, "the application has no tables"
    with tempfile.TemporaryDirectory() as folder:
        for form, parts in forms.items():
            copy, files = f"{database}_{form}", [f"--file={folder}/{part}" for part in range(len(parts))]
            for options, file in zip(parts, files):
                client(source, "pg_dump", file, *options, database)
            for target in targets:
                client(target, "psql", "-Xq", "-c", f"create database {copy}")
                client(target, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", *files, copy)
                assert row_counts(target, copy) == expected, f"{copy} differs at {target['host']}"
