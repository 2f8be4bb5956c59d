"""Compares the results of a test suite with its list of expected failures."""

import collections
import sys

from report import holds
from results import Result


def none(tests: list[str]) -> None:
    print(*tests, sep="\n", file=sys.stderr)
    assert not tests, f"{len(tests)} differ, such as {tests[0]}"


def judge(results: dict[str, Result], expected: dict[str, str], is_whole: bool) -> bool:
    counts = collections.Counter(
        f"failed ({expected.get(test, 'unexpected')})" if result.has_failed() else result.outcome
        for test, result in results.items()
    )
    summary = ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items()))
    print(f"{len(results)} tests: {summary}")
    failed = {test for test, result in results.items() if result.has_failed()}
    new = [f"{test}: {results[test].last_error()}" for test in sorted(failed - set(expected))]
    mended = [test for test in expected if test not in failed and (is_whole or test in results)]
    return all(
        [
            holds("only listed tests fail", lambda: none(new)),
            holds("every listed test fails", lambda: none(mended)),
        ]
    )
