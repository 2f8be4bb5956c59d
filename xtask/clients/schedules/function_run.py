"""Runs a schedule with functions on one server, and installs the definitions that it needs.

PostgreSQL can also run it as Quorate handles a write conflict: the innermost statement restarts.
"""

import pathlib
import re
import time
from enum import Enum, auto

from function_generator import FunctionSchedule
from generator import Step
from server import HANG_SECONDS, Event, Run, Server, is_stable

# An unexpected wait counts once it has lasted so long. A lock may be on its way back.
CONFIRMATION_SECONDS = 0.25
# A third of the time that `spin` takes.
HEAD_START_SECONDS = 0.01
RESET = """delete from periods; delete from postings; delete from stock; delete from requests;
    insert into periods values (1, 0), (2, 0); insert into stock values (1, 0), (2, 0);
    insert into postings values (1, 1)"""
FINAL_ROWS = """select 'periods', id, n, '' from periods
    union all select 'postings', id, amount, '' from postings
    union all select 'stock', id, n, seen from stock
    union all select 'requests', id, n, seen from requests
    union all select 'readings', 0, 0, source || ' ' || seen from readings"""
# The statements whose restart can have another result than PostgreSQL's recheck of one row.
RESTARTABLE = re.compile(
    r"(?:update|delete from|insert into) periods\b[^;]*"
    r"|select (?:n|sum\(n\)) (?:into v )?from (?:periods|\()[^;]* for [^;]*"
)


class Conflicts(Enum):
    """What PostgreSQL does after a wait for a row."""

    RECHECK_ROW = auto()
    RESTART_STATEMENT = auto()


class FunctionServer(Server):
    def __init__(self, addresses: list[str]) -> None:
        super().__init__(addresses)
        self.monitors[0].query((pathlib.Path(__file__).parent / "function_schema.sql").read_text())
        self.installed: dict[str, str] = {}

    def install(self, definitions: dict[str, str]) -> None:
        if missing := [sql for name, sql in definitions.items() if self.installed.get(name) != sql]:
            self.monitors[0].query(";".join(missing))
            self.installed |= definitions


class FunctionRun(Run):
    def __init__(
        self,
        server: FunctionServer,
        schedule: FunctionSchedule,
        conflicts: Conflicts = Conflicts.RECHECK_ROW,
    ) -> None:
        super().__init__(server, schedule)
        self.functions, self.conflicts = schedule, conflicts
        used = schedule.definitions_for(" ".join(step.sql for step in schedule.steps))
        server.install({name: self.as_sent(sql) for name, sql in used.items()})
        # A deferred trigger on `periods` adds readings when the reset commits.
        self.monitor.query(RESET)
        (first,) = self.monitor.query("delete from readings; select nextval('runs')")
        self.first_run = int(first)

    def as_sent(self, sql: str) -> str:
        if self.conflicts is Conflicts.RECHECK_ROW:
            return sql
        if "$$" in sql:
            return RESTARTABLE.sub(lambda found: f"{rehearsal(found[0])} {found[0]}", sql)
        if RESTARTABLE.fullmatch(sql):
            return f"do $$ begin {rehearsal(re.sub('^select', 'perform', sql))} end $$; {sql}"
        return sql

    def start(self, step: Step) -> Event:
        self.sessions[step.session].send(self.as_sent(step.sql), self.protocol)
        self.running[step.session] = step
        self.events.append(Event(step, {}, {}))
        return self.events[-1]

    def overlap(self, expected: Event) -> Event:
        """Leaves a step under way, so that the next one ends before it asks for its lock."""
        event = self.start(expected.step)
        time.sleep(HEAD_START_SECONDS)
        event.waits = expected.waits
        return event

    def execute(self, step: Step, expected: Event | None = None) -> Event:
        """Code can wait several times, so a wait is as expected only with the expected blocker."""
        event = self.start(step)
        give_up, pause, still_since = time.monotonic() + HANG_SECONDS, 0.002, None
        while self.running:
            if time.monotonic() > give_up:
                raise TimeoutError(f"no response and no blocker: {[*self.running.values()]}")
            may_wait = expected is None or set(self.running.values()) <= set(expected.waits)
            if self.receive(event, pause if may_wait else 0.05):
                still_since = None
                continue
            pause = min(0.05, pause * 1.3)
            blockers = self.blockers()
            if self.receive(event, 0) or not is_stable(blockers):
                still_since = None
                continue
            waits = {self.running[name]: holders for name, holders in blockers.items()}
            is_expected = expected is None or all(
                holders & expected.waits.get(waiter, set()) for waiter, holders in waits.items()
            )
            still_since = still_since or time.monotonic()
            if is_expected or time.monotonic() - still_since > CONFIRMATION_SECONDS:
                event.waits = waits
                break
        return event

    def finish(self) -> None:
        super().finish()
        (last,) = self.monitor.query("select nextval('runs')")
        runs = f"nextval ran {int(last) - self.first_run - 1} times"
        self.final_rows = {"all": [*self.monitor.query(FINAL_ROWS), runs]}


def rehearsal(statement: str) -> str:
    """Waits as the statement does and rolls back, so that the statement then has a new snapshot."""
    statement = re.sub(r" returning .*", "", statement)
    return (
        f"begin {statement}; raise exception 'restart';"
        " exception when raise_exception or unique_violation then null; end;"
    )
