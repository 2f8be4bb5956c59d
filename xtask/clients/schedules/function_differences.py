"""The known differences of schedules with functions, each with its reason.

In all of them Quorate waits or reports a deadlock where PostgreSQL goes on. None has other rows.
"""

import re
from dataclasses import dataclass

from report import title


@dataclass
class Delay:
    # "waits" or an error.
    found: str
    expected: str
    # All SQL that the step can run, and that the other sessions have run.
    code: str
    code_of_others: str


def a_duplicate_waits_for_an_unchanged_row(delay: Delay) -> bool:
    """A lock counts as a change if a write has taken it, even one that was skipped."""
    is_skipped = "do update set n = periods.n + 1 where" in delay.code_of_others
    return delay.found == "waits" and delay.expected == "ERROR 23505" and is_skipped


def a_row_lock_waits_for_a_table_lock_as_a_write_does(delay: Delay) -> bool:
    """The commit of FOR UPDATE writes its row, so that a lost lock is noticed."""
    return (
        delay.found == "waits"
        and bool(re.search("periods[^;]* for (no key )?update", delay.code))
        and "lock table periods in share row exclusive" in delay.code_of_others
    )


def a_writer_does_not_pass_the_queue_of_a_table_lock(delay: Delay) -> bool:
    """PostgreSQL lets a writer lock its table ahead of those that wait for it."""
    tables = re.findall(r"(?:into|update) (\w+) .*lock table \1 ", delay.code)
    is_awaited = any(f"lock table {table} " in delay.code_of_others for table in tables)
    return delay.found == "ERROR 40P01" and is_awaited


KNOWN = [
    a_duplicate_waits_for_an_unchanged_row,
    a_row_lock_waits_for_a_table_lock_as_a_write_does,
    a_writer_does_not_pass_the_queue_of_a_table_lock,
]


def known_name(delay: Delay) -> str | None:
    return next((title(matches) for matches in KNOWN if matches(delay)), None)
