"""Runs steps on one server, PostgreSQL or Quorate, and records responses and waits.

A step ends when each session has its response or is blocked, according to `pg_blocking_pids`.
A slow statement is never taken for a blocked one.
"""

import pathlib
import re
import select
import time
from dataclasses import dataclass

from generator import SESSIONS, Schedule, Step, tables_of
from psycopg import pq

# A statement that neither responds nor names a blocker for so long ends the program.
HANG_SECONDS = 120
# How often in a row the server must report an unexpected wait. A lock may be on its way back.
CONFIRMATIONS = 6
# After so many reports, a cycle counts as a wait if it can outlast an idle session.
PATIENT_POLLS = 12
# All rows of the large table that small statements write, and a checksum of the others.
ITEMS = "select expired, n, count(*), min(id), max(id), sum(id) from items group by 1, 2"
# Each of the keys 1 to 3 lies in a group of its own, and the large table in all of them.
SPLITS = [
    "alter database postgres split by id at values (2), (3)",
    "alter database postgres split by shop at values (2), (3)",
    "alter table items split at values (5000)",
]


@dataclass
class Event:
    """What followed a step."""

    step: Step
    # Of this step, and of earlier ones that it has unblocked.
    responses: dict[Step, str]
    # The sessions that block each waiting step.
    waits: dict[Step, set[str]]

    def outcomes(self) -> dict[Step, str]:
        return self.responses | dict.fromkeys(self.waits, "waits")


class Session:
    """A connection that does not block while its statement runs."""

    def __init__(self, address: str) -> None:
        self.connection = pq.PGconn.connect(f"{address} user=postgres dbname=postgres".encode())
        if self.connection.status != pq.ConnStatus.OK:
            raise ConnectionError(self.connection.get_error_message())
        self.data, self.response = "", ""
        self.rows: list[str] = []

    def fileno(self) -> int:
        return self.connection.socket

    def send(self, sql: str, protocol: str = "simple") -> None:
        """The rows of a COPY follow it as a comment."""
        sql, _, self.data = sql.partition(" -- ")
        if protocol == "simple" or ";" in sql:
            self.connection.send_query(sql.encode())
        else:
            self.connection.send_query_params(sql.encode(), None)

    def has_responded(self) -> bool:
        self.connection.consume_input()
        while not self.connection.is_busy():
            result = self.connection.get_result()
            if result is None:
                return True
            if result.status == pq.ExecStatus.COPY_IN:
                self.connection.put_copy_data(self.data.replace(" ", "\n").encode() + b"\n")
                self.connection.put_copy_end()
            elif result.status == pq.ExecStatus.FATAL_ERROR:
                self.response = f"ERROR {text(result.error_field(pq.DiagnosticField.SQLSTATE))}"
            else:
                self.rows = sorted(
                    "|".join(
                        text(result.get_value(row, column)) for column in range(result.nfields)
                    )
                    for row in range(result.ntuples)
                )
                self.response = " ".join(
                    [text(result.command_status), *(f"({row})" for row in self.rows)]
                )
        return False

    def query(self, sql: str) -> list[str]:
        self.send(sql)
        while not self.has_responded():
            if not select.select([self], [], [], HANG_SECONDS)[0]:
                raise TimeoutError(f"no response to {sql}")
        assert not self.response.startswith("ERROR"), (
            f"{sql}: {self.connection.get_error_message()}"
        )
        return self.rows


def text(value: bytes | None) -> str:
    return "null" if value is None else value.decode()


class Server:
    """Keeps its connections between schedules, as a pool does."""

    def __init__(self, addresses: list[str], is_split: bool = False) -> None:
        self.is_split, self.is_placed = is_split, False
        self.monitors = [Session(address) for address in addresses]
        self.pools = [{name: Session(address) for name in SESSIONS} for address in addresses]
        self.monitors[0].query((pathlib.Path(__file__).parent / "schema.sql").read_text())


class Run:
    """One schedule on one server, from the first rows of its tables."""

    def __init__(self, server: Server, schedule: Schedule) -> None:
        nodes = [(node - 1) % len(server.pools) for node in schedule.nodes]
        self.sessions = {name: server.pools[node][name] for name, node in zip(SESSIONS, nodes)}
        self.monitor, self.protocol = server.monitors[nodes[0]], schedule.protocol
        self.tables = tables_of([step.sql for step in schedule.steps])
        self.running: dict[str, Step] = {}
        self.advisory_holders: set[str] = set()
        self.events: list[Event] = []
        self.final_rows: dict[str, list[str]] = {}
        if self.tables:
            names = ", ".join(self.tables)
            if server.is_split:
                self.empty_split_tables(server, schedule)
            else:
                self.monitor.query(f"truncate {names}")
            if any(step.sql.startswith("grant") for step in schedule.steps):
                self.monitor.query(f"revoke all on {names} from public")
            self.monitor.query(
                ";".join(f"insert into {name} {rows}" for name, rows in self.tables.items())
            )

    def empty_split_tables(self, server: Server, schedule: Schedule) -> None:
        """A table that was truncated or rewritten lies in the home again."""
        self.monitor.query(";".join(f"delete from {name}" for name in reversed(self.tables)))
        for statement in () if server.is_placed else SPLITS:
            self.monitor.query(statement)
        server.is_placed = not any(re.search("truncate|alter", one.sql) for one in schedule.steps)

    def status(self, session: str) -> int:
        return self.sessions[session].connection.transaction_status

    def execute(self, step: Step, expected: Event | None = None) -> Event:
        """`expected` only decides how soon and how often the server is asked about waits."""
        self.sessions[step.session].send(step.sql, self.protocol)
        self.running[step.session] = step
        if "advisory_lock" in step.sql:
            self.advisory_holders.add(step.session)
        event = Event(step, {}, {})
        self.events.append(event)
        give_up, polls, reports = time.monotonic() + HANG_SECONDS, 0, 0
        while self.running:
            if time.monotonic() > give_up:
                raise TimeoutError(
                    f"no response and no blocker: {[*map(str, self.running.values())]}"
                )
            is_expected = expected is None or set(self.running.values()) <= set(expected.waits)
            pause = (
                0.02
                if reports
                else min(0.5, (0.003 if is_expected else 0.05) * 1.5 ** min(polls, 20))
            )
            if self.receive(event, pause):
                polls = reports = 0
                continue
            waits, polls = self.blockers(), polls + 1
            is_still = is_stable(waits) or (polls > PATIENT_POLLS and has_idle_blocker(waits))
            reports = reports + 1 if not self.receive(event, 0) and is_still else 0
            if reports >= (1 if is_expected else CONFIRMATIONS):
                event.waits = {self.running[name]: holders for name, holders in waits.items()}
                break
        return event

    def receive(self, event: Event, seconds: float) -> bool:
        """Returns whether anything arrived."""
        ready = select.select([self.sessions[name] for name in self.running], [], [], seconds)[0]
        for name, session in self.sessions.items():
            if session in ready and session.has_responded():
                event.responses[self.running.pop(name)] = session.response
        return bool(ready)

    def pid(self, session: str) -> str:
        return str(self.sessions[session].connection.backend_pid)

    def blockers(self) -> dict[str, set[str]]:
        calls = ", ".join(f"pg_blocking_pids({self.pid(name)})" for name in self.running)
        (row,) = self.monitor.query(f"select {calls}")
        return {
            waiter: {name for name in self.sessions if self.pid(name) in re.findall(r"\d+", pids)}
            for waiter, pids in zip(self.running, row.split("|"))
        }

    def closing_step(self) -> Step | None:
        """The next step towards a state without transactions and locks."""
        for name in sorted(self.sessions.keys() - self.running.keys()):
            if self.status(name) != pq.TransactionStatus.IDLE:
                return Step(name, "commit")
            if name in self.advisory_holders:
                self.advisory_holders.remove(name)
                return Step(name, "select pg_advisory_unlock_all()")
        return None

    def finish(self) -> None:
        while step := self.closing_step():
            self.execute(step)
        assert not self.running, f"a lock outlives its transaction: {self.events[-1]}"
        for table in self.tables:
            self.final_rows[table] = self.monitor.query(
                ITEMS if table == "items" else f"select * from {table}"
            )


def is_stable(waits: dict[str, set[str]]) -> bool:
    """Whether all waits lead to idle sessions. The server still has to break a cycle."""
    while settled := [
        name for name, holders in waits.items() if holders and not holders & waits.keys()
    ]:
        waits = {name: holders for name, holders in waits.items() if name not in settled}
    return not waits


def has_idle_blocker(waits: dict[str, set[str]]) -> bool:
    """Whether all sessions are blocked, and one both by a waiting session and by an idle one."""
    is_mixed = (holders - waits.keys() and holders & waits.keys() for holders in waits.values())
    return all(waits.values()) and any(is_mixed)
