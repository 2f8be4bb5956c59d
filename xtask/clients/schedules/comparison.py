"""Compares a schedule on both servers, and shrinks one that differs.

PostgreSQL runs first and fixes the order of the steps. Quorate follows until the first difference,
and then commits what is open.
"""

import itertools
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from differences import FINAL_ROWS, Difference, known_name
from generator import SESSIONS, Schedule, Step
from psycopg.pq import TransactionStatus
from server import Event, Run, Server

DEADLOCK = "ERROR 40P01"
REPETITIONS = 4
# Aborts a transaction in place of a deadlock.
FAILURE = "select 1 / 0"


@dataclass
class Result:
    # The steps that ran, up to the difference.
    schedule: Schedule
    events: list[Event]
    difference: Difference | None = None
    known: str | None = None

    def failure(self) -> str | None:
        return self.difference.kind() if self.difference and not self.known else None


def compare(postgres: Server, quorate: Server, schedule: Schedule) -> Result:
    oracle = run_with_certain_victims(postgres, schedule)
    schedule = replace(schedule, steps=[event.step for event in oracle.events])
    run, difference = Run(quorate, schedule), None
    for count, expected in enumerate(oracle.events, 1):
        wanted, found = expected.outcomes(), run.execute(expected.step, expected).outcomes()
        if step := next(
            (step for step in [expected.step, *wanted] if wanted[step] != found[step]), None
        ):
            difference = Difference(
                step, wanted[step], found[step], oracle.events[:count], run.events[:]
            )
            schedule = replace(schedule, steps=schedule.steps[:count])
            break
    run.finish()
    if not difference and (table := differing_table(oracle, run)):
        rows = [f"{table} {one.final_rows[table]}" for one in (oracle, run)]
        difference = Difference(FINAL_ROWS, rows[0], rows[1], oracle.events, run.events)
    known = known_name(difference) if difference else None
    if difference and known:
        difference.violation = safety_violation(postgres, schedule, run)
        known = None if difference.violation else known
    return Result(schedule, run.events, difference, known)


def differing_table(one: Run, other: Run) -> str | None:
    return next(
        (name for name, rows in one.final_rows.items() if rows != other.final_rows.get(name, rows)),
        None,
    )


def run_with_certain_victims(postgres: Server, schedule: Schedule) -> Run:
    """On a busy machine, an earlier waiter's timer can fire after the step that closes a cycle."""
    for _ in range(REPETITIONS):
        run = run_without_races(postgres, schedule)
        victims = [(event, step) for event in run.events for step in event.responses]
        if all(step == event.step for event, step in victims if event.responses[step] == DEADLOCK):
            break
    return run


def run_without_races(postgres: Server, schedule: Schedule) -> Run:
    """Postpones the steps of blocked sessions, and drops those whose outcome is a matter of luck."""
    steps = dict(enumerate(schedule.steps))
    while True:
        run, pending, is_racy = Run(postgres, schedule), dict(steps), False
        last: dict[str, int] = {}
        while not is_racy:
            place = next(
                (place for place, step in pending.items() if step.session not in run.running), None
            )
            step = run.closing_step() if place is None else pending.pop(place)
            if step is None:
                run.finish()
                return run
            if is_useful(run, step):
                last |= {} if place is None else {step.session: place}
                is_racy = has_race(run, run.execute(step))
        del steps[max(last[name] for name in run.running)]
        run.finish()


def is_useful(run: Run, step: Step) -> bool:
    status = run.status(step.session)
    if status == TransactionStatus.INERROR:
        return step.sql.startswith(("commit", "rollback"))
    if step.sql.startswith(("begin", "grant", "comment")):
        return status == TransactionStatus.IDLE
    # Which rows a blocked statement has already locked depends on its plan.
    return not (run.running and re.search("nowait|skip locked", step.sql))


def has_race(run: Run, event: Event) -> bool:
    """Whether one step can unblock two sessions. The second waiter for a row names only the first."""
    if len(event.waits) < 2:
        return False
    holders = [holder for holders in event.waits.values() for holder in holders]
    queued = run.monitor.query("select pid from pg_locks where locktype = 'tuple' and not granted")
    return len(set(holders)) < len(holders) or bool(queued)


def safety_violation(postgres: Server, schedule: Schedule, run: Run) -> str | None:
    """Runs the statements on PostgreSQL in the order in which Quorate completed them.

    A statement that waits there has ignored a lock. A lost write changes a response or the final
    rows. The order of the responses to one step is unknown, so any order may explain them.
    """
    choices = [
        itertools.permutations(
            sorted(event.responses.items(), key=lambda one: one[0] != event.step)
        )
        for event in run.events
    ]
    first = None
    for order in itertools.product(*choices):
        serial, violation = Run(postgres, schedule), None
        for step, found in itertools.chain(*order):
            if found == DEADLOCK:
                serial.execute(Step(step.session, "rollback" if step.sql == "commit" else FAILURE))
            elif (wanted := serial.execute(step).outcomes()[step]) != found:
                violation = f"`{step}` gives {found}, PostgreSQL {wanted}"
                break
        serial.finish()
        if not violation and (table := differing_table(serial, run)):
            violation = (
                f"{table} ends as {run.final_rows[table]}, PostgreSQL {serial.final_rows[table]}"
            )
        if not violation:
            return None
        first = first or violation
    return first


def shrink(postgres: Server, quorate: Server, result: Result, attempts: int) -> Result:
    """Removes steps while the same kind of difference remains."""
    steps = dict(enumerate(result.schedule.steps))
    tried = {frozenset(steps)}
    while True:
        count = len(steps)
        for removed in list(removals(steps)):
            rest = {place: step for place, step in steps.items() if place not in removed}
            if len(tried) > attempts or frozenset(rest) in tried:
                continue
            tried.add(frozenset(rest))
            smaller = compare(
                postgres, quorate, replace(result.schedule, steps=list(rest.values()))
            )
            if smaller.failure() == result.failure():
                steps, result = rest, smaller
        if len(steps) == count:
            return result


def removals(steps: dict[int, Step]) -> Iterator[set[int]]:
    """Whole sessions, then transaction blocks, then single steps."""
    sessions = [
        [place for place, step in steps.items() if step.session == name] for name in SESSIONS
    ]
    yield from map(set, sessions)
    for places in sessions:
        ends = [place for place in places if steps[place].sql in ("commit", "rollback")]
        for start, end in itertools.pairwise([-1, *ends]):
            yield {place for place in places if start < place <= end}
    yield from ({place} for place in reversed(steps))
