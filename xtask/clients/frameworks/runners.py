"""Downloads each framework's source package, and runs the tests in it that use a database."""

import importlib.metadata
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable

import psycopg

HERE = pathlib.Path(__file__).resolve().parent

# Each group has one run of `runtests.py`, with databases of its own.
DJANGO_APPS = [
    "postgres_tests",
    "schema indexes constraints introspection inspectdb",
    "migrations migration_test_data_persistence migrate_signals",
    "backends transactions transaction_hooks select_for_update get_or_create",
    "queries lookup or_lookups xor_lookups null_queries ordering distinct_on_fields extra_regress raw_query",
    "aggregation aggregation_regress annotations expressions expressions_case expressions_window",
    "db_functions custom_lookups dates datetimes datatypes timezones filtered_relation",
    "model_fields field_defaults composite_pk custom_pk custom_columns reserved_names string_lookup",
    "basic bulk_create update update_only_fields delete delete_regress force_insert_update",
    "many_to_many many_to_one one_to_one m2m_through foreign_object generic_relations model_inheritance",
    "prefetch_related select_related defer fixtures fixtures_regress multiple_database",
]
SQLALCHEMY_TESTS = ["test/dialect/test_suite.py", "test/dialect/postgresql"]
# The others need no server, or start one themselves.
ASYNCPG_FILES = """cache_invalidation cancellation codecs copy cursor exceptions execute introspection
listeners logging pool prepare record timeout transaction utils"""
ASYNCPG_TESTS = [f"tests/test_{name}.py" for name in ASYNCPG_FILES.split()] + [
    f"tests/test_connect.py::{name}" for name in ["TestSettings", "TestConnection"]
]
# If it fails, it leaves a table behind that its neighbours create.
ASYNCPG_LAST = "tests/test_execute.py::TestExecuteMany::test_executemany_client_failure_in_transaction"

PGTAP_SCRIPT = "/usr/share/postgresql/15/extension/pgtap.sql"


class Run:
    """One framework's tests at one server."""

    def __init__(self, folder: pathlib.Path, name: str, host: str, port: str, labels: list[str]):
        self.folder, self.labels = folder, labels
        self.results, self.log = folder / f"{name}.jsonl", folder / f"{name}.log"
        self.server = {"host": host, "port": port, "user": "postgres"}
        folder.mkdir(parents=True, exist_ok=True)
        for file in [self.results, self.log]:
            file.write_text("")

    def sources(self, package: str) -> pathlib.Path:
        """The unpacked source package of the installed version."""
        version = importlib.metadata.version(package)
        unpacked = self.folder / f"{package}-{version}"
        if not (unpacked / "unpacked").exists():
            download = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps"]
            download += ["--no-binary", package, "--dest", str(self.folder), f"{package}=={version}"]
            subprocess.run(download, check=True)
            shutil.unpack_archive(f"{unpacked}.tar.gz", self.folder)
            (unpacked / "unpacked").touch()
        return unpacked

    def execute(self, database: str, *statements: str) -> None:
        server = " ".join(f"{name}={value}" for name, value in self.server.items())
        with psycopg.connect(server, dbname=database, autocommit=True) as connection:
            for statement in statements:
                connection.execute(statement.encode())

    def python(self, directory: pathlib.Path, arguments: list[str], **variables: str) -> None:
        """The runners end with 1 if a test fails, and also if they cannot begin."""
        variables |= {f"PG{name.upper()}": value for name, value in self.server.items()}
        variables |= {"PYTHONPATH": str(HERE), "RESULTS": str(self.results)}
        before = self.results.stat().st_size
        with open(self.log, "a") as log:
            ended = subprocess.run(
                [sys.executable, *arguments],
                cwd=directory,
                env=os.environ | variables,
                stdout=log,
                stderr=log,
                check=False,
            )
        has_run = self.results.stat().st_size > before
        assert ended.returncode in (0, 1) and has_run, f"see {self.log}"

    def pytest(self, directory: pathlib.Path, arguments: list[str], **variables: str) -> None:
        options = ["-p", "results", "-p", "no:cacheprovider", "--maxfail=0", "--tb=native"]
        self.python(directory, ["-m", "pytest", *options, *arguments], **variables)


def django(run: Run) -> None:
    options = ["--settings=django_settings", "--parallel=1", "--noinput"]
    for labels in [run.labels] if run.labels else map(str.split, DJANGO_APPS):
        run.python(run.sources("django") / "tests", ["runtests.py", *options, *labels])


def sqlalchemy(run: Run) -> None:
    """The database is prepared as SQLAlchemy's README.unittests.rst says."""
    run.execute("postgres", "drop database if exists test", "create database test")
    run.execute(
        "test",
        "create schema test_schema; create schema test_schema_2",
        "create extension btree_gist; create extension citext; create extension hstore",
        # The machine may lack this locale.
        """create collation "en_US" (provider = icu, locale = 'en-US')""",
        "alter database test set default_text_search_config = 'pg_catalog.english'",
    )
    url = "postgresql+psycopg://{user}:unused@{host}:{port}/test".format(**run.server)
    # This one also names PostgreSQL's default port, where another server may listen.
    options = ["--dburi", url, "--backend-only", "-k", "not test_multiple_host_real_connect"]
    run.pytest(run.sources("sqlalchemy"), options + (run.labels or SQLALCHEMY_TESTS))


def asyncpg(run: Run) -> None:
    """The tests import the installed package, which is compiled."""
    sources = run.sources("asyncpg")
    shutil.rmtree(sources / "asyncpg", ignore_errors=True)
    whole = [[*ASYNCPG_TESTS, "--deselect", ASYNCPG_LAST], [ASYNCPG_LAST]]
    for labels in [run.labels] if run.labels else whole:
        run.pytest(sources, ["-p", "asyncpg_timeout", *labels], PGDATABASE="postgres")


def pgtap(run: Run) -> None:
    """Debian's package lacks pgTAP's own tests, so `pgtap_suite.sql` uses each kind of assertion."""
    run.execute("postgres", "drop database if exists pgtap", "create database pgtap")
    server = [f"--{name}={value}" for name, value in run.server.items()]
    psql = ["psql", "-XAtq", "--set=ON_ERROR_STOP=1", "--dbname=pgtap", *server]
    files = ["--file", PGTAP_SCRIPT, "--file", str(HERE / "pgtap_suite.sql")]
    ended = subprocess.run([*psql, *files], capture_output=True, text=True, check=False)
    run.log.write_text(ended.stdout + ended.stderr)
    assert ended.returncode == 0, f"see {run.log}"
    answers = re.findall(r"^(not )?ok \d+ - (.*)((?:\n#.*)*)", ended.stdout, re.MULTILINE)
    assert f"1..{len(answers)}" in ended.stdout.splitlines(), f"see {run.log}"
    outcomes = [[test, "failed" if failed else "passed", why] for failed, test, why in answers]
    run.results.write_text("".join(json.dumps(outcome) + "\n" for outcome in outcomes))


RUNNERS: dict[str, Callable[[Run], None]] = {
    runner.__name__: runner for runner in [django, sqlalchemy, asyncpg, pgtap]
}
