"""redis-py's own tests pass, except those that `expected_failures.toml` lists.

Usage: checks.py plain|cluster FOLDER HOST:PORT…
The addresses are those of all nodes. FOLDER gets the source package, the log and the results.
ONLY="TEST…" runs some tests, by pytest's names.
"""

import importlib.metadata
import os
import pathlib
import shutil
import subprocess
import sys
import tomllib

from report import holds

HERE = pathlib.Path(__file__).resolve().parent
# It has the modules that record and judge the results.
FRAMEWORKS = HERE.parents[1] / "frameworks"
sys.path.append(str(FRAMEWORKS))

from results import read
from verdict import judge

# The other files need no server, or one with modules, TLS or Sentinels at fixed ports.
SUBJECTS = """cache cluster cluster_transaction command_metadata command_parser command_policies commands
connection_pool encoding function hash keyspace_notifications lock monitor pipeline pubsub scripting"""
# These tests need further servers at fixed ports, or listen there themselves.
OTHER_SERVERS = "address_remap or psync or Sentinel or regular_command_after_ssubscribe"
# Kinds of failures that depend on which node has which slots.
MAY_PASS = {"layout"}
LEFT_OUT = {"plain": "onlycluster", "cluster": "onlynoncluster"}


def sources(folder: pathlib.Path) -> pathlib.Path:
    """The unpacked source package of the installed version."""
    version = importlib.metadata.version("redis")
    unpacked = folder / f"redis-{version}"
    if not (unpacked / "unpacked").exists():
        download = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps"]
        subprocess.run([*download, "--no-binary", "redis", "--dest", folder, f"redis=={version}"], check=True)
        shutil.unpack_archive(f"{unpacked}.tar.gz", folder)
        (unpacked / "unpacked").touch()
    return unpacked


def run_tests(port: str, folder: pathlib.Path, addresses: list[str], only: list[str]) -> None:
    package, results, log = sources(folder), folder / f"{port}.jsonl", folder / f"{port}.log"
    files = [f"{tests}/test_{name}.py" for tests in ["tests", "tests/test_asyncio"] for name in SUBJECTS.split()]
    url = f"redis://{addresses[0]}/0"
    command = [sys.executable, "-m", "pytest", "-p", "own_server", "-p", "results"]
    command += ["--tb=native", f"--redis-url={url}", f"--redis-mod-url={url}"]
    command += [f"--redis-cluster-nodes={len(addresses)}", "--timeout=120"]
    command += ["-m", f"not {LEFT_OUT[port]} and not redismod and not ssl and not cp_integration"]
    command += ["-k", f"not ({OTHER_SERVERS})"]
    command += only or [file for file in files if (package / file).exists()]
    variables = {
        "PYTHONPATH": f"{HERE}:{FRAMEWORKS}",
        "RESULTS": str(results),
        "REDIS_ADDRESS": addresses[0],
        "OTHER_PORTS": " ".join(address.split(":")[1] for address in addresses[1:]),
    }
    results.write_text("")
    with open(log, "w") as out:
        ended = subprocess.run(command, cwd=package, env=os.environ | variables, stdout=out, stderr=out, check=False)
    assert ended.returncode in (0, 1) and results.stat().st_size > 0, f"see {log}"


def expected_failures(port: str) -> dict[str, str]:
    """The kind of each listed test."""
    causes = tomllib.loads((HERE / "expected_failures.toml").read_text())["cause"]
    return {test: cause["kind"] for cause in causes for test in cause.get("both", []) + cause.get(port, [])}


def main() -> bool:
    port, folder, addresses = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), sys.argv[3:]
    only = os.environ.get("ONLY", "").split()
    folder.mkdir(parents=True, exist_ok=True)
    if not holds("the tests run to their end", lambda: run_tests(port, folder, addresses, only)):
        return False
    results, listed = read(folder / f"{port}.jsonl"), expected_failures(port)
    passed = {test for test, result in results.items() if not result.has_failed()}
    expected = {test: kind for test, kind in listed.items() if kind not in MAY_PASS or test not in passed}
    return judge(results, expected, not only)


sys.exit(not main())
