"""A Kafka library's own tests pass, except those that `expected_failures.toml` lists.

Usage: checks.py aiokafka|confluent-classic|confluent-consumer FOLDER HOST:PORT…
The libraries' source packages have no tests, so these come from the repositories; Git's setting
`url.MIRROR.insteadOf` selects a mirror. They test the installed wheels. FOLDER gets the tests, the logs
and the results. ONLY="TEST…" runs some tests, by pytest's names.
"""

import importlib.metadata
import os
import pathlib
import shutil
import subprocess
import sys
import tomllib
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
FRAMEWORKS = HERE.parents[1] / "frameworks"
sys.path.append(str(FRAMEWORKS))

from report import holds
from results import read
from verdict import judge


class Library(NamedTuple):
    package: str
    repository: str
    # What the tag of the installed version must point to.
    commit: str
    options: list[str]
    tests: list[str]


# The other files need no server, or Kerberos and Kafka's own tools.
AIOKAFKA_FILES = "admin client conn consumer coordinator pep492 producer sender transactional_consumer transactional_producer"
AIOKAFKA = Library(
    "aiokafka",
    "https://github.com/aio-libs/aiokafka",
    "672947afe85c91b7d953f0259e69837a711d3246",
    ["--noconftest", "-p", "aiokafka_fixtures", "-m", "not ssl"],
    [f"tests/test_{name}.py" for name in AIOKAFKA_FILES.split()],
)
# The other folders need a schema registry or share groups, and the ignored file a Kafka of its own.
CONFLUENT = Library(
    "confluent-kafka",
    "https://github.com/confluentinc/confluent-kafka-python",
    "8b1c7a613434eee3d0e1287d624d7af04932f410",
    ["-p", "without_trivup", "--ignore=tests/integration/admin/test_describe_operations.py"],
    [f"tests/integration/{name}" for name in ["admin", "consumer", "producer", "serialization"]],
)
SUITES = {"aiokafka": AIOKAFKA, "confluent-classic": CONFLUENT, "confluent-consumer": CONFLUENT}


def fetch_tests(library: Library, folder: pathlib.Path) -> pathlib.Path:
    """A directory that has only the folder `tests` of the installed version."""
    tag = f"v{importlib.metadata.version(library.package)}"
    directory, clone = folder / f"{library.package}-{tag}", folder / "clone"
    if not (directory / "tests").exists():
        shutil.rmtree(clone, ignore_errors=True)
        git = ["git", "-c", "advice.detachedHead=false", "clone", "--quiet", "--depth=1", "--branch", tag]
        subprocess.run([*git, library.repository, str(clone)], check=True)
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=clone, text=True).strip()
        assert commit == library.commit, f"{tag} is the commit {commit}"
        directory.mkdir(exist_ok=True)
        (directory / "pytest.ini").write_text("[pytest]\nasyncio_mode = auto\n")
        (clone / "tests").rename(directory / "tests")
        shutil.rmtree(clone)
    return directory


def run_tests(suite: str, folder: pathlib.Path, addresses: list[str], only: list[str]) -> None:
    library, results, log = SUITES[suite], folder / f"{suite}.jsonl", folder / f"{suite}.log"
    command = [sys.executable, "-m", "pytest", "-p", "results", "-p", "no:cacheprovider", "--tb=native"]
    command += ["--timeout=240", *library.options, *(only or library.tests)]
    variables = {
        "PYTHONPATH": f"{HERE}:{FRAMEWORKS}",
        "RESULTS": str(results),
        "BROKERS": ",".join(addresses),
        "TEST_CONSUMER_GROUP_PROTOCOL": suite.removeprefix("confluent-"),
    }
    directory = fetch_tests(library, folder)
    results.write_text("")
    with open(log, "w") as out:
        ended = subprocess.run(command, cwd=directory, env=os.environ | variables, stdout=out, stderr=out, check=False)
    assert ended.returncode in (0, 1) and results.stat().st_size > 0, f"see {log}"


def expected_failures(suite: str) -> dict[str, str]:
    """The kind of each listed test."""
    causes = tomllib.loads((HERE / "expected_failures.toml").read_text()).get(SUITES[suite].package, [])
    return {test: cause["kind"] for cause in causes for test in cause["tests"]}


def main() -> bool:
    suite, folder, addresses = sys.argv[1], pathlib.Path(sys.argv[2]).resolve(), sys.argv[3:]
    only = os.environ.get("ONLY", "").split()
    folder.mkdir(parents=True, exist_ok=True)
    if not holds("the tests run to their end", lambda: run_tests(suite, folder, addresses, only)):
        return False
    results = read(folder / f"{suite}.jsonl")
    passed = {test for test, result in results.items() if not result.has_failed()}
    expected = {test: kind for test, kind in expected_failures(suite).items() if kind != "race" or test not in passed}
    return judge(results, expected, not only)


sys.exit(not main())
