"""The known differences from PostgreSQL, each with its reason.

None may lose a write or ignore a lock: a run that matches one must also pass
`comparison.safety_violation`.
"""

import re
from dataclasses import dataclass

from generator import UNRELATED_ITEMS, Step
from report import title
from server import Event

FINAL_ROWS = Step("all", "final rows")
ROWS_IN_HEAP_ORDER = r"^update accounts .* where (id [<>]= 2|n = 100)"
# A condition on a column that other statements change.
CHANGING_CONDITION = r"where .*\b(n|name|state|parent|expired)\b"


@dataclass
class Difference:
    step: Step
    expected: str
    found: str
    # The events on each server, up to and including the one that differs.
    postgres: list[Event]
    quorate: list[Event]
    violation: str | None = None

    def __str__(self) -> str:
        unsafe = f"; in order of completion, {self.violation}" if self.violation else ""
        return f"`{self.step}` gives {self.found}, PostgreSQL {self.expected}{unsafe}"

    def kind(self) -> str:
        """What shrinking preserves."""
        outcomes = [
            one if one.startswith(("ERROR", "waits")) else "rows"
            for one in (self.found, self.expected)
        ]
        return " ".join([self.step.sql.split()[0], *outcomes, "unsafe" if self.violation else ""])

    def blocked_before(self) -> set[Step]:
        return {step for event in self.quorate[-2:-1] for step in event.waits}

    def blockers(self) -> set[str]:
        """On the server where the step waits."""
        return (self.postgres[-1].waits | self.quorate[-1].waits).get(self.step, set())

    def item(self) -> int | None:
        """The row of the large table, if the step names just one."""
        found = re.search(r"items .*?(?:where id = |values \()(\d+)", self.step.sql)
        return int(found[1]) if found else None


def a_statement_restarts_after_a_wait(difference: Difference) -> bool:
    """It then sees all rows committed meanwhile. PostgreSQL rechecks only the rows it had found."""
    return difference.step in difference.blocked_before() and difference.found not in (
        "waits",
        "ERROR 40P01",
    )


def a_row_is_locked_before_its_check_constraints(difference: Difference) -> bool:
    """PostgreSQL checks the new row first, and so fails without waiting for the holder."""
    is_rejected = difference.expected == "ERROR 23514" or (
        "withdraw" in difference.step.sql and difference.expected == "SELECT 1 (f)"
    )
    return is_rejected and difference.found in ("waits", "ERROR 40P01")


def a_duplicate_waits_for_an_unchanged_row(difference: Difference) -> bool:
    """A lock counts as a change if a write or a large statement has taken it.

    PostgreSQL does not wait if that write was skipped or rolled back, or the statement only selects.
    """
    earlier = [event.step for event in difference.quorate if event.step != difference.step]
    holders = " ".join(step.sql for step in earlier if step.session in difference.blockers())
    return (
        difference.found == "waits"
        and difference.expected in ("ERROR 23505", "INSERT 0 0")
        and bool(re.search(r"rollback to|where tags\.n > 0|withdraw|\) locked", holders))
    )


def a_blocked_statement_holds_other_locks(difference: Difference) -> bool:
    """The servers lock a statement's rows and keys in different orders.

    Quorate also queues shared locks behind a waiting writer, which PostgreSQL lets starve.
    """
    blocked = {step.session for step in difference.blocked_before()}
    blockers = difference.blockers()
    # PostgreSQL's heap has updated rows last, so one server may lack a lock of a cycle.
    has_order = any(re.search(ROWS_IN_HEAP_ORDER, step.sql) for step in difference.blocked_before())
    if has_order and "ERROR 40P01" in (difference.found, difference.expected):
        return True
    return bool(blockers) and blockers <= blocked and difference.item() not in UNRELATED_ITEMS


def a_row_that_no_longer_matches_is_not_locked(difference: Difference) -> bool:
    """After a wait, PostgreSQL locks the row before it tests the condition again, and keeps it."""
    waited = {step for event in difference.postgres[:-1] for step in event.waits}
    sessions = {step.session for step in waited if re.search(CHANGING_CONDITION, step.sql)}
    if difference.expected == "waits":
        return bool(difference.blockers() & sessions)
    never_waits = re.search("nowait|skip locked", difference.step.sql)
    names_no_holder = never_waits or difference.expected == "ERROR 40P01"
    return bool(names_no_holder and sessions - {difference.step.session})


def a_deadlock_is_found_after_a_third_holder_ends(difference: Difference) -> bool:
    """A deletion waits for a row's writer first, and only then for those that refer to the row."""
    has_two = any(len(holders) > 1 for holders in difference.quorate[-1].waits.values())
    return has_two and difference.found == "waits" and difference.expected == "ERROR 40P01"


def a_deadlock_over_an_advisory_lock_ends_its_waiter(difference: Difference) -> bool:
    """The leader finds a cycle through a node's own locks. PostgreSQL ends the last to wait."""
    responses = difference.quorate[-1].responses.items()
    is_broken = any("advisory" in step.sql and found == "ERROR 40P01" for step, found in responses)
    return is_broken and difference.expected == "ERROR 40P01"


def a_holder_upgrades_an_advisory_lock_ahead_of_waiters(difference: Difference) -> bool:
    """PostgreSQL allows that only to the functions that can wait."""
    is_granted = "pg_try_" in difference.step.sql and difference.found == "SELECT 1 (t)"
    return is_granted and any("advisory" in step.sql for step in difference.blocked_before())


KNOWN = [
    a_statement_restarts_after_a_wait,
    a_row_is_locked_before_its_check_constraints,
    a_duplicate_waits_for_an_unchanged_row,
    a_blocked_statement_holds_other_locks,
    a_row_that_no_longer_matches_is_not_locked,
    a_deadlock_is_found_after_a_third_holder_ends,
    a_deadlock_over_an_advisory_lock_ends_its_waiter,
    a_holder_upgrades_an_advisory_lock_ahead_of_waiters,
]


def known_name(difference: Difference) -> str | None:
    return next((title(matches) for matches in KNOWN if matches(difference)), None)
