"""A framework's own tests pass, except those that `expected_failures.toml` lists.

Usage: checks.py django|sqlalchemy|asyncpg|pgtap FOLDER HOST:PORT…
With `stock` in the place of the address, the tests run on PostgreSQL 15. Only those of the kind
`postgresql` may fail there. FOLDER gets the source packages, the logs and the results.
ONLY="LABEL…" runs some tests, by the labels of the framework's runner.
"""

import os
import pathlib
import socket
import sys
import tomllib

from report import holds
from results import read
from runners import RUNNERS, Run
from verdict import judge

HERE = pathlib.Path(__file__).resolve().parent


def expected_failures(framework: str, is_stock: bool) -> dict[str, str]:
    """The kind of each listed test."""
    causes = tomllib.loads((HERE / "expected_failures.toml").read_text()).get(framework, [])
    listed = [(test, cause["kind"]) for cause in causes for test in cause["tests"]]
    assert len(dict(listed)) == len(listed), "a test is listed twice"
    return {test: kind for test, kind in listed if kind == "postgresql" or not is_stock}


def check(framework: str, folder: pathlib.Path, address: str, is_stock: bool) -> bool:
    host, port = address.rsplit(":", 1)
    name = f"{framework}-stock" if is_stock else framework
    run = Run(folder, name, host, port, os.environ.get("ONLY", "").split())
    if not holds("the tests run to their end", lambda: RUNNERS[framework](run)):
        return False
    return judge(read(run.results), expected_failures(framework, is_stock), not run.labels)


def main() -> bool:
    framework, folder, address = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), sys.argv[3]
    if address != "stock":
        return check(framework, folder, address, is_stock=False)
    sys.path.append(str(HERE.parent / "postgres"))
    from stock_server import stock_server

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    options = f"-c listen_addresses=127.0.0.1 -p {port} -c max_prepared_transactions=10"
    with stock_server(options, ctype="C.utf8"):
        return check(framework, folder, f"127.0.0.1:{port}", is_stock=True)


sys.exit(not main())
