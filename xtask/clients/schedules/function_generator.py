"""Generates schedules whose functions, DO blocks and triggers read, lock, wait and read again.

Code appends each reading, and the result of each lock, to the text `seen`, which it returns or
stores. Sessions compete for the rows of `periods` and `stock`, and only add rows to `postings`.
Session D holds a gate, which stops code that is under way. All transactions are READ COMMITTED.
"""

import random
import re
from dataclasses import dataclass

from generator import NODES, SESSIONS, Schedule, Step, expand

# So many consecutive seeds share their functions and triggers, since schema changes are slow.
SEEDS_PER_DEFINITION = 25
FUNCTIONS = 6

# Templates are those of `generator.expand`. KEY and NUMBER stand for a row and a value, and a
# result follows `=>`.
READS = [
    "(select count(*) from postings)",
    "(select sum(amount) from postings)",
    "posted()",
    "(select n from periods where id = KEY)",
    "(select sum(n) from {periods|stock})",
]
ROW_MODE = "for {update|no key update|share|key share}"
UPSERT = "insert into periods values (KEY, NUMBER) on conflict (id) do update set n = periods.n + 1"
WRITES = [
    "update periods set n = n + NUMBER where id = KEY",
    "update periods set n = n + NUMBER where id = KEY and {n = 0|n > 0|false}",
    "delete from periods where id = KEY{| and n > 0| and false}",
    UPSERT,
    UPSERT + " where {false|periods.n > 0}",
]
ROW_LOCKS = [
    *["select n into v from periods where id = KEY " + ROW_MODE + " => v"] * 4,
    *[write + " returning n into v => v" for write in WRITES],
]
ADVISORY_LOCK = "pg_advisory_xact_lock{||_shared}(KEY)"
TABLE_LOCK = "lock table {periods|postings} in {share row exclusive|exclusive} mode"
POST = "insert into postings values ({n}, {n})"
STOCK = "update stock set n = n + NUMBER where id = KEY"
# Each topic has what code does, and what other sessions do to block it.
TOPICS = {
    "rows": (ROW_LOCKS, ["select n from periods where id = KEY " + ROW_MODE, *WRITES[:2]]),
    "shared rows": (ROW_LOCKS, ["select n from periods where id = KEY for {share|key share}"]),
    "writes": (ROW_LOCKS, [*WRITES, "insert into periods values (KEY, NUMBER)"]),
    "no waits": (
        [
            "select n into v from periods where id = KEY " + ROW_MODE + " skip locked => v",
            "select id into v from periods order by id limit 1 " + ROW_MODE + " skip locked => v",
            "select n into v from periods where id = KEY " + ROW_MODE + " nowait => v",
            *ROW_LOCKS[:2],
        ],
        ["select n from periods where id = KEY " + ROW_MODE, WRITES[0]],
    ),
    "keys": (
        ["insert into periods values ({3|KEY}, NUMBER){|| on conflict do nothing} => found"],
        ["insert into periods values (3, NUMBER)", "delete from periods where id = {3|KEY}"],
    ),
    "many rows": (
        [
            "update periods set n = n + NUMBER where id > 0 => found",
            "select sum(n) into v from (select n from periods where id > 0 "
            + ROW_MODE
            + ") locked => v",
        ],
        [WRITES[0], UPSERT, "insert into periods values ({n}, 1)"],
    ),
    "advisory locks": (
        [
            *["perform " + ADVISORY_LOCK] * 2,
            "v := pg_try_advisory_xact_lock{|_shared}(KEY)::int => v",
            "perform pg_advisory_lock(KEY); v := posted(); perform pg_advisory_unlock(KEY) => v",
        ],
        ["select " + ADVISORY_LOCK],
    ),
    "table locks": ([TABLE_LOCK, TABLE_LOCK + " nowait", WRITES[0]], [TABLE_LOCK, WRITES[0]]),
}
CAUGHT = "lock_not_available or unique_violation"
# How code waits at a gate, and how session D closes it.
GATES = [
    ("perform pg_advisory_xact_lock_shared(9)", "select pg_advisory_xact_lock(9)"),
    ("perform from gates for share", "select from gates for update"),
]
# The outer query keeps its snapshot while a function waits.
CALLS = [
    "select FUNCTION(KEY, NUMBER)",
    "select FUNCTION(KEY, NUMBER)",
    "select FUNCTION(KEY, NUMBER), {posted()|(select count(*) from postings)}",
    "select FUNCTION(g, NUMBER) from generate_series(1, 2) g",
    "insert into readings select 'call', FUNCTION(KEY, NUMBER) returning seen",
]
DECLARATIONS = "declare seen text := ''; v int;"
END = "{commit|commit|commit|commit|rollback}"


@dataclass(frozen=True)
class FunctionSchedule(Schedule):
    # The SQL that defines each function, and the trigger of each table.
    definitions: dict[str, str]

    def __str__(self) -> str:
        head, *steps = super().__str__().splitlines()
        used = self.definitions_for(" ".join(steps))
        return "\n".join([head, *(f"define {name}: {sql}" for name, sql in used.items()), *steps])

    @staticmethod
    def parse(script: str) -> "FunctionSchedule":
        plain = Schedule.parse(script)
        steps = [step for step in plain.steps if step.session in SESSIONS]
        definitions = {name.split()[1]: sql for name, sql in plain.steps if name not in SESSIONS}
        return FunctionSchedule(steps, plain.nodes, plain.protocol, definitions)

    def definitions_for(self, sql: str) -> dict[str, str]:
        """The definitions that the SQL can run. Each names only earlier ones."""
        used = {}
        for name, definition in reversed(self.definitions.items()):
            if re.search(rf"\b{name}\(|(update|into|delete from) {name}\b", sql):
                used[name] = definition
                sql += definition
        return dict(reversed(used.items()))

    def code_of(self, step: Step) -> str:
        """All SQL that the step can run. A commit runs its session's deferred triggers."""
        code = [step.sql, *self.definitions_for(step.sql).values()]
        if step.sql == "commit":
            own = " ".join(one.sql for one in self.steps if one.session == step.session)
            for definition in self.definitions_for(own).values():
                if "initially deferred" in definition:
                    code += [definition, *self.definitions_for(definition).values()]
        return " ".join(code)


class Author:
    """Writes the code for a few topics, so that its locks meet often."""

    def __init__(self, draw: random.Random) -> None:
        self.draw = draw
        topics = draw.sample(list(TOPICS.values()), draw.choice([1, 1, 2]))
        self.locks = [lock for locks, _ in topics for lock in locks]
        self.blockers = [blocker for _, blockers in topics for blocker in blockers]
        self.gate, self.closing = draw.choice(GATES)

    def definitions(self) -> dict[str, str]:
        templates = {"periods": "drop trigger if exists on_periods on periods"}
        if self.draw.random() < 0.3:
            # A statement that restarts must roll back what its triggers have written.
            audit = "seen := concat(tg_op, ' ', old.n, ' ', new.n);"
            templates["periods"] = self.trigger("periods", "update or delete", audit)
        for number in range(FUNCTIONS):
            body = self.body(may_call=number > 0) + " " + self.draw.choice(["", store("function")])
            templates[f"f{number}"] = (
                f"create or replace function f{number}(k int, x int) returns text language plpgsql"
                f" as $$ {DECLARATIONS} begin {bind(body, 'k', 'x')} return seen; end $$"
            )
        # An update of `stock` can restart and repeat its trigger, which therefore counts no runs.
        on_stock = bind(self.body(may_count=False), "new.id", "new.n")
        templates["stock"] = self.trigger("stock", "update", on_stock)
        templates["requests"] = self.trigger("requests", "insert", self.body(may_call=True))
        return {name: self.fill(template, 7) for name, template in templates.items()}

    def trigger(self, table: str, event: str, body: str) -> str:
        timings = ["before row", "after row", "deferred row"]
        if table == "requests":
            timings += ["before statement", "after statement"]
        timing, level = self.draw.choice(timings).split()
        head = f"trigger on_{table} {timing} {event} on {table}"
        if timing == "deferred":
            head = f"constraint trigger on_{table} after {event} on {table} initially deferred"
        has_column = (timing, level) == ("before", "row") and table != "periods"
        return (
            f"create or replace function on_{table}() returns trigger language plpgsql as $$"
            f" {DECLARATIONS} begin {body} {'new.seen := seen;' if has_column else store(table)}"
            " if tg_op = 'DELETE' then return old; end if; return new; end $$;"
            f" drop trigger if exists on_{table} on {table};"
            f" create {head} for each {level} execute function on_{table}()"
        )

    def body(self, *, may_call: bool = False, may_count: bool = True) -> str:
        extras = ["insert into postings values (NUMBER, 1);", "perform pg_sleep(0.001);"]
        extras += ["perform nextval('runs');"] * 2 * may_count + [
            note("f0(KEY, NUMBER)")
        ] * may_call
        parts = [self.read()]
        for place in range(self.draw.choice([1, 1, 2])):
            if self.draw.random() < 0.5:
                parts.append(self.draw.choice(extras))
            if place == 0 and self.draw.random() < 0.4:
                parts.append(f"{self.gate};")
            parts += [self.lock(), self.read()]
        return " ".join(parts)

    def read(self) -> str:
        return note(self.draw.choice(READS))

    def lock(self) -> str:
        code = noted(self.draw.choice(self.locks))
        can_fail = re.search("nowait|insert", code)
        if self.draw.random() >= (0.8 if can_fail else 0.15):
            return code
        undone = self.draw.choice(["", store("block") + " "])
        return f"begin {undone}{code} exception when {CAUGHT} then {note('sqlstate')} end;"

    def call(self) -> str:
        """A statement that runs generated code."""
        chance = self.draw.random()
        if chance < 0.4:
            return self.draw.choice(CALLS).replace("FUNCTION", f"f{self.draw.randrange(FUNCTIONS)}")
        if chance < 0.6:
            return block(self.body(may_call=True))
        if chance < 0.7:
            return self.around(STOCK + " returning n into v => v")
        if chance < 0.85:
            return "insert into requests values ({n}, 0){||, (-{n}, 0)} returning seen"
        return STOCK + " returning n, seen"

    def around(self, lock: str) -> str:
        return block(f"{self.read()} {noted(lock)} {self.read()}")

    def slow_call(self) -> str:
        """Reports nothing from before its only lock, so the holder may commit at any time."""
        lock = noted(self.draw.choice(ROW_LOCKS))
        return block(f"perform spin(); {lock} {note(self.draw.choice(READS[:3]))}")

    def holder(self) -> list[str]:
        """A transaction without its end, which takes locks and changes what others read."""
        locks = self.draw.choices(self.blockers, k=self.draw.choice([1, 1, 2]))
        return ["begin", *(locks if self.draw.random() < 0.8 else [self.call()]), POST]

    def transaction(self) -> list[str]:
        chance = self.draw.random()
        if chance < 0.4:
            return [self.call()]
        if chance < 0.6:
            return ["begin", self.call(), END]
        return [POST] if chance < 0.7 else [*self.holder(), END]

    def fill(self, template: str, number: int) -> str:
        key = self.draw.choice("1112")
        return expand(self.draw, bind(template, key, "{n}"), number)


def generate(seed: int) -> FunctionSchedule:
    author = Author(random.Random(f"definitions {seed // SEEDS_PER_DEFINITION}"))
    definitions = author.definitions()
    draw = author.draw = random.Random(seed)
    openings = [behind_a_holder, at_a_gate, while_busy, in_a_cycle, behind_a_replacement]
    opening, programs = draw.choices(openings, [8, 7, 3, 1, 1])[0](author)
    for session in draw.sample("ABC", draw.choice([1, 1, 2])):
        programs[session] = programs.get(session, []) + author.transaction()
    order = [session for session, program in programs.items() for _ in program]
    draw.shuffle(order)
    templates = opening + [Step(session, programs[session].pop(0)) for session in order]
    steps = [
        Step(session, author.fill(template, number))
        for number, (session, template) in enumerate(templates, 10)
    ]
    first, stride = draw.randrange(NODES), draw.choice([0, 1, 1, 2])
    nodes = [1 + (first + stride * place) % NODES for place in range(len(SESSIONS))]
    return FunctionSchedule(steps, nodes, draw.choice(["simple", "extended"]), definitions)


# The first steps in their order, and what each session has left to do.
Opening = tuple[list[Step], dict[str, list[str]]]


def behind_a_holder(author: Author) -> Opening:
    begin, end = author.draw.choice([([], []), (["begin"], [END])])
    steps = steps_of("B", author.holder()) + steps_of("A", [*begin, author.call()])
    return steps, {"A": [*end], "B": [END]}


def at_a_gate(author: Author) -> Opening:
    """The holder can commit while the code is under way, before or after it asks for its lock."""
    gated = block(f"{author.read()} {author.gate}; {author.lock()} {author.read()}")
    call = author.draw.choice([gated, author.call(), author.call()])
    steps = steps_of("D", ["begin", author.closing]) + steps_of("A", [call])
    return steps + steps_of("B", author.holder()), {"B": [END], "D": ["commit"]}


def while_busy(author: Author) -> Opening:
    """The holder leaves the row unchanged, and commits while the code computes without a wait."""
    locks = ["select n from periods where id = KEY " + ROW_MODE] * 3 + [UPSERT + " where false"]
    holder = steps_of("B", ["begin", bind(author.draw.choice(locks), "1", "{n}"), POST])
    return [*holder, Step("A", bind(author.slow_call(), "1", "{n}")), Step("B", "commit")], {}


def in_a_cycle(author: Author) -> Opening:
    """Two transactions lock two rows in opposite orders, the second one in code."""
    steps = []
    for session, key in ("A", "1"), ("B", "2"):
        steps += steps_of(session, ["begin", bind(WRITES[0], key, "{n}"), POST])
    for session, key in ("A", "2"), ("B", "1"):
        steps.append(Step(session, bind(author.around(author.draw.choice(ROW_LOCKS)), key, "{n}")))
    return steps, {"A": [END], "B": [END]}


def behind_a_replacement(author: Author) -> Opening:
    """The holder deletes a row and inserts it again. Only a restarted statement finds the new one."""
    holder = ["begin", "delete from periods where id = 1", "insert into periods values (1, {n})"]
    call = bind(author.around(author.draw.choice(ROW_LOCKS)), "1", "{n}")
    return [*steps_of("B", [*holder, POST]), Step("A", call)], {"B": [END]}


def steps_of(session: str, templates: list[str]) -> list[Step]:
    return [Step(session, template) for template in templates]


def bind(template: str, key: str, number: str) -> str:
    return template.replace("KEY", key).replace("NUMBER", number)


def block(body: str) -> str:
    return f"do $$ {DECLARATIONS} begin {body} {store('do {n}')} end $$"


def note(value: str) -> str:
    return f"seen := concat(seen, {value}, '/');"


def noted(lock: str) -> str:
    statement, _, result = lock.partition(" => ")
    return f"{statement}; {note(result)}" if result else f"{statement};"


def store(source: str) -> str:
    return f"insert into readings values ('{source}', seen);"
