"""`quorate dev -- COMMAND` with the samples of docs/use/tests.md, and many such commands at once.

Usage: checks.py QUORATE DIRECTORY samples|at-once [ROUNDS]
"""

import os
import pathlib
import shutil
import subprocess
import sys

from report import equal, run

BINARY, PLACE = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2]).absolute()
HERE = pathlib.Path(__file__).absolute().parent
SAMPLES, TEMPORARY = PLACE / "samples", PLACE / "tmp"
ROUNDS = int(sys.argv[4]) if sys.argv[4:] else 20


def start(*words: str, folder: str = ".") -> subprocess.Popen[str]:
    path = f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = {**os.environ, "PATH": path, "TMPDIR": str(TEMPORARY)}
    return subprocess.Popen(
        [BINARY, "dev", *words],
        cwd=SAMPLES / folder,
        env=variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def finish(command: subprocess.Popen[str], code: int = 0) -> str:
    said = command.communicate(timeout=400)[0]
    assert command.returncode == code, f"exit code {command.returncode}: {said}"
    return said


def pytest_reaches_all_six_services() -> None:
    assert "7 passed" in finish(start("--init", "seed.sh", "--", "pytest", "python"))


def django_tests_in_four_processes() -> None:
    said = finish(start("--", "python", "manage.py", "test", "--parallel", "4", folder="django"))
    equal(said.count("Cloning test database"), 4)


def node_passes() -> None:
    subprocess.run(["npm", "install", "--silent", "--no-audit"], cwd=SAMPLES / "node", check=True)
    assert "pass 1" in finish(start("--", "npm", "test", folder="node"))


def go_passes() -> None:
    finish(start("--", "go", "test", "-count=1", "./...", folder="go"))


def a_backup_seeds_one_node_or_three() -> None:
    finish(start("--init", "seed.sh", "--", "quorate", "snapshot", "save", "seed.db"))
    for nodes in "13":
        said = finish(start("--from", "seed.db", "--nodes", nodes, "--", "pytest", "python"))
        assert "7 passed" in said


def a_client_that_retries_survives_killed_leaders() -> None:
    said = finish(start("--nodes", "3", "--kill-leaders", "--", "python", "failover.py", "--retry"))
    assert "none lost" in said and "was killed, the leader of" in said, said


def a_client_that_does_not_retry_fails() -> None:
    said = finish(start("--nodes", "3", "--kill-leaders", "--", "python", "failover.py"), code=1)
    assert "OperationalError" in said and "was killed" in said, said


def eight_commands_at_once_do_not_clash() -> None:
    for _ in range(ROUNDS):
        commands = [start("--", "python", str(HERE / "first_writes.py")) for _ in range(8)]
        equal([finish(command) for command in commands], [""] * 8)


def no_directory_and_no_process_is_left() -> None:
    equal(list(TEMPORARY.glob("quorate-*")), [])
    listed = subprocess.run(["ps", "-eww", "-o", "args"], capture_output=True, text=True, check=True)
    equal([line for line in listed.stdout.splitlines() if str(TEMPORARY) in line], [])


STEPS = {
    "samples": [
        pytest_reaches_all_six_services,
        django_tests_in_four_processes,
        node_passes,
        go_passes,
        a_backup_seeds_one_node_or_three,
        a_client_that_retries_survives_killed_leaders,
        a_client_that_does_not_retry_fails,
    ],
    "at-once": [eight_commands_at_once_do_not_clash],
}

shutil.copytree(HERE.parents[2] / "examples/tests", SAMPLES, dirs_exist_ok=True)
TEMPORARY.mkdir(exist_ok=True)
run([*STEPS[sys.argv[3]], no_directory_and_no_process_is_left])
