"""The outcome of each test, as a line of JSON in the file that RESULTS names.

It is also the plugin that has pytest write these lines.
"""

import json
import os
import pathlib
import re
from typing import Any, NamedTuple


class Result(NamedTuple):
    # `passed`, `skipped` or `failed`. A failure that the framework itself expects is skipped.
    outcome: str
    traceback: str

    def has_failed(self) -> bool:
        return self.outcome == "failed"

    def last_error(self) -> str:
        errors = re.findall(r"^[\w.]+(?:Error|Exception|Warning)\b.*", self.traceback, re.MULTILINE)
        return (errors or [self.traceback.strip()])[-1][:300]


def record(test: str, outcome: str, traceback: str = "") -> None:
    with open(os.environ["RESULTS"], "a") as file:
        print(json.dumps([test, outcome, traceback]), file=file)


def read(path: pathlib.Path) -> dict[str, Result]:
    """A test fails if any of its phases or subtests does."""
    results: dict[str, Result] = {}
    for line in path.read_text().splitlines():
        test, outcome, traceback = json.loads(line)
        if test not in results or not results[test].has_failed():
            results[test] = Result(outcome, traceback)
    return results


def pytest_runtest_logreport(report: Any) -> None:
    if report.when == "call" or not report.passed:
        # SQLAlchemy appends the server's version to the names of classes.
        test = re.sub(r"_postgresql\+psycopg[_\d]+", "", report.nodeid)
        record(test, report.outcome, report.longreprtext if report.failed else "")
