"""The functional tests of minio-py pass, except those that `minio_failures.toml` lists.

BINARY DIRECTORY FIRST_PORT [HOST:PORT KEY SECRET]. With an address, they run on the server there.
"""

import contextlib
import importlib.metadata
import importlib.util
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from typing import Any

from file_cluster import FileCluster, Key
from minio.error import S3Error
from report import equal, holds

BINARY, DIRECTORY, FIRST_PORT, *OTHER = sys.argv[1:]
CAUSES = tomllib.loads(pathlib.Path(__file__).with_name("minio_failures.toml").read_text())["cause"]


def functional_tests(folder: str) -> Any:
    """The module from the source package of the installed version."""
    version = importlib.metadata.version("minio")
    download = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--no-binary=minio"]
    subprocess.run([*download, f"--dest={folder}", f"minio=={version}"], check=True)
    shutil.unpack_archive(f"{folder}/minio-{version}.tar.gz", folder)
    path = f"{folder}/minio-{version}/tests/functional/tests.py"
    spec = importlib.util.spec_from_file_location("functional_tests", path)
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def first_error(error: BaseException) -> str:
    """A test's cleanup may fail too, and hide it."""
    while error.__context__:
        error = error.__context__
    return f"{error.code}: {error.message}" if isinstance(error, S3Error) else repr(error)


def outcomes(address: str, key: Key) -> dict[str, str | None]:
    """The error of each test. The suite's own runner would stop at the first one."""
    errors: dict[str, str | None] = {}

    def call_test(test: Callable[..., None]) -> None:
        errors[test.__name__] = None
        try:
            test({"name": test.__name__})
        except Exception as error:  # noqa: BLE001 (any failure is a test's result)
            errors[test.__name__] = first_error(error)

    # Without an endpoint, the suite would call MinIO's public server.
    os.environ.update(SERVER_ENDPOINT=address, ACCESS_KEY=key[0], SECRET_KEY=key[1],
                      ENABLE_HTTPS="0", MINT_MODE="full")
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as folder:
        suite = functional_tests(os.path.abspath(folder))
        suite._call_test = call_test
        with contextlib.chdir(folder):
            suite.main()
    return errors


def judge(errors: dict[str, str | None], expected: dict[str, str]) -> bool:
    failed = {test: error for test, error in errors.items() if error}
    print(f"{len(errors)} tests: {len(errors) - len(failed)} passed, {len(failed)} failed")
    unlisted = {test: error for test, error in failed.items() if test not in expected}
    return all([
        holds("only listed tests of minio-py fail", lambda: equal(unlisted, {})),
        holds("each listed test of minio-py fails with its error",
              lambda: equal({test: errors.get(test) for test in expected}, expected)),
    ])


def main() -> bool:
    if OTHER:
        return judge(outcomes(OTHER[0], (OTHER[1], OTHER[2])), {})
    expected = {test: f"NotImplemented: {cause['message']}"
                for cause in CAUSES for test in cause["tests"]}
    with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 3, "--bcrypt-cost=4") as cluster:
        return judge(outcomes(cluster.nodes[1].at["s3"], cluster.guard()), expected)


sys.exit(not main())
