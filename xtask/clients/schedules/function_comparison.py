"""Compares a schedule with functions on two servers, and shrinks one that differs.

PostgreSQL runs first and fixes the order of the steps. Quorate must have the same waits, responses
and final rows. The only alternative is exactly what PostgreSQL gives if each innermost statement
restarts after its wait. A serial order of whole functions is no excuse: a function that restarts
has such a result, but has forgotten its first reading.
"""

import itertools
import re
from collections import Counter
from dataclasses import dataclass, replace

from comparison import DEADLOCK, has_race, removals
from function_differences import Delay, known_name
from function_generator import FunctionSchedule
from function_run import Conflicts, FunctionRun, FunctionServer
from generator import Step
from psycopg.pq import TransactionStatus
from server import Event

# What each blocked session waits for.
AWAITED = """select pid, case
        when objid = 9 or exists (
            select from pg_locks own where own.pid = l.pid and own.locktype = 'tuple'
                and own.relation = 'gates'::regclass) then 'gate'
        when locktype in ('advisory', 'relation') then locktype else 'row' end
    from pg_locks l where not granted"""


@dataclass
class Difference:
    # What shrinking preserves.
    kind: str
    text: str
    # The name of its reason, if it is accepted.
    known: str | None = None


@dataclass
class Result:
    # The steps that ran, up to the difference.
    schedule: FunctionSchedule
    events: list[Event]
    difference: Difference | None
    has_restarted: bool = False


def compare(postgres: FunctionServer, tested: FunctionServer, schedule: FunctionSchedule) -> Result:
    oracle = run_oracle(postgres, schedule)
    run = FunctionRun(tested, schedule)
    difference = follow(run, oracle)
    ran = replace(schedule, steps=[event.step for event in run.events])
    if difference and not follow(FunctionRun(postgres, schedule, Conflicts.RESTART_STATEMENT), run):
        return Result(ran, run.events, None, has_restarted=True)
    return Result(ran, run.events, difference)


def follow(run: FunctionRun, model: FunctionRun) -> Difference | None:
    """Repeats the model's steps until the first difference, and then commits what is open."""
    for expected, following in zip(model.events, [*model.events[1:], None]):
        if following and can_overlap(expected, following):
            run.overlap(expected)
            continue
        wanted, found = expected.outcomes(), run.execute(expected.step, expected).outcomes()
        for step in wanted:
            if wanted[step] != found[step]:
                run.finish()
                return Difference(
                    f"{category(found[step])} instead of {category(wanted[step])}",
                    f"session {step.session} gets {found[step]}, PostgreSQL {wanted[step]}",
                    known_name(delay_of(run, step, found[step], wanted[step])),
                )
    run.finish()
    rows, wanted_rows = run.final_rows["all"], model.final_rows["all"]
    if rows == wanted_rows:
        return None
    is_busy = any(map(can_overlap, run.events, run.events[1:]))
    return Difference(
        "other final rows" + (" after a commit during a computation" if is_busy else ""),
        f"the final rows have {surplus(rows, wanted_rows)}, PostgreSQL {surplus(wanted_rows, rows)}",
    )


def delay_of(run: FunctionRun, step: Step, found: str, expected: str) -> Delay:
    others = [event.step for event in run.events if event.step.session != step.session]
    own = [event.step for event in run.events if event.step.session == step.session]
    code_of = run.functions.code_of
    # A commit completes what the earlier steps have begun.
    code = " ".join(map(code_of, own)) if step.sql == "commit" else code_of(step)
    return Delay(found, expected, code, " ".join(map(code_of, others)))


def can_overlap(event: Event, following: Event) -> bool:
    """Whether a slow step only waits for the next one, a commit. Their timing then has no effect."""
    return (
        "spin()" in event.step.sql
        and list(event.waits) == [event.step]
        and following.step.sql == "commit"
        and event.step in following.responses
    )


def category(outcome: str) -> str:
    return outcome if outcome.startswith(("ERROR", "waits")) else "rows"


def surplus(rows: list[str], others: list[str]) -> list[str]:
    return list((Counter(rows) - Counter(others)).elements())


def run_oracle(postgres: FunctionServer, schedule: FunctionSchedule) -> FunctionRun:
    """Postpones the steps of blocked sessions, and drops those without a certain outcome."""
    steps = dict(enumerate(schedule.steps))
    while True:
        run, pending = FunctionRun(postgres, schedule), dict(steps)
        last: dict[str, int] = {}
        awaited: dict[Step, str] = {}
        while True:
            place = next((at for at in pending if pending[at].session not in run.running), None)
            step = run.closing_step() if place is None else pending.pop(place)
            if step is None:
                run.finish()
                return run
            if not is_useful(run, step):
                continue
            if place is not None and step.sql not in ("commit", "rollback"):
                last[step.session] = place
            event, before = run.execute(step), awaited
            awaited = awaited_locks(run)
            if has_race(run, event) or is_uncertain(schedule, run.events, before, awaited):
                break
        del steps[max(last[one.session] for one in event.outcomes() if one.session in last)]
        run.finish()


def is_useful(run: FunctionRun, step: Step) -> bool:
    status = run.status(step.session)
    if step.sql in ("commit", "rollback"):
        return status != TransactionStatus.IDLE
    if step.sql == "begin":
        return status == TransactionStatus.IDLE
    if step.sql.startswith("lock"):
        return status == TransactionStatus.INTRANS
    return status != TransactionStatus.INERROR


def awaited_locks(run: FunctionRun) -> dict[Step, str]:
    kinds = dict(row.split("|") for row in run.monitor.query(AWAITED)) if run.running else {}
    return {step: kinds.get(run.pid(name), "row") for name, step in run.running.items()}


def is_uncertain(
    schedule: FunctionSchedule, events: list[Event], before: dict[Step, str], after: dict[Step, str]
) -> bool:
    """Whether the last event depends on a plan or on a lock queue's policy.

    The servers differ there, and differences.py accepts that for plain statements.
    """
    event, earlier_waits = events[-1], events[-2].waits if events[1:] else {}
    victims = [step for step, response in event.responses.items() if response == DEADLOCK]
    # The servers agree on a victim only if it closes a cycle of row locks.
    if victims and (victims != [event.step] or set(before.values()) - {"gate"} != {"row"}):
        return True
    advanced = [
        step
        for step in event.outcomes()
        if step in event.responses or event.waits[step] != earlier_waits.get(step)
    ]
    # A holder frees its locks one after the other, so a woken step may still meet the next one.
    woken = (schedule.code_of(step) for step in advanced if before.get(step) == "relation")
    if any("mode nowait" in code for code in woken):
        return True
    for (waiter, kind), step in itertools.product([*before.items(), *after.items()], advanced):
        if step == waiter:
            continue
        code = schedule.code_of(step)
        # PostgreSQL grants a shared row lock ahead of a waiting writer, and Quorate does not.
        if kind == "row" and re.search("periods[^;]* for (key )?share", code):
            return True
        # Only Quorate lets a holder upgrade its advisory lock ahead of waiters without a wait.
        if kind == "advisory" and "pg_try_" in code:
            return True
        # Which rows a blocked statement has already locked depends on its plan.
        if kind == "row" and "id > 0" in schedule.code_of(waiter) and "periods" in code:
            return True
    return False


def shrink(
    postgres: FunctionServer, tested: FunctionServer, result: Result, attempts: int
) -> Result:
    """Removes steps while the same kind of difference remains."""
    assert result.difference
    kind, schedule = result.difference.kind, result.schedule
    steps = dict(enumerate(schedule.steps))
    for removed in list(removals(steps))[:attempts]:
        rest = {place: step for place, step in steps.items() if place not in removed}
        if len(rest) < len(steps):
            smaller = compare(postgres, tested, replace(schedule, steps=list(rest.values())))
            found = smaller.difference
            if found and found.kind == kind and not found.known:
                steps, result = rest, smaller
    return result
