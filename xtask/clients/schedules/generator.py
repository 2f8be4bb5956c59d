"""Generates a schedule from a seed: the statements of two to four sessions, in one order.

Each workload has few rows, so that its sessions meet. All transactions are READ COMMITTED.
"""

import random
import re
from dataclasses import dataclass
from typing import NamedTuple

SESSIONS = "ABCD"
NODES = 3
# Seeds that are multiples of this cross the limit of 10,000 row locks.
LARGE_EVERY = 25

# The first rows of the tables in schema.sql. Tables that affect each other are reset together.
FIXTURES = [
    {"accounts": "values (1, 100), (2, 100), (3, 100)"},
    {"tags": "values (1, 't1', 0), (2, 't2', 0)"},
    {
        "jobs": "select g, 'new', 0 from generate_series(1, 4) g",
        "notes": "values (1, 1), (2, 2), (3, 3)",
    },
    {
        "orders": "values (1, 0), (2, 0), (3, 0)",
        "lines": "values (1, 1), (2, 2)",
        "invoices": "values (1, 1)",
        "parcels": "values (1, 2)",
    },
    {"totals": "values (1, 0)", "sales": "values (2, 1)"},
    {
        "items": "select g, g between 101 and 10500 and g <> 5000, 0 from generate_series(1, 10600) g"
    },
]

# `{a|b}` is a choice, `{k}` a key from 1 to 3, and `{n}` a number that no other statement has.
LOCK = "for {update|update|no key update|share|key share}{||| nowait| skip locked}"
ACCOUNTS = [
    "update accounts set n = n + {n} where id = {k}{| returning n}",
    "update accounts set n = {n} where id = {k}",
    "update accounts set n = n - 60 where id = {k}{| and n >= 60}",
    "update accounts set n = n + {n} where {id <= 2|id >= 2|n = 100}",
    "select withdraw_from_accounts({k}, 60)",
    "select * from accounts where id = {k} " + LOCK,
    "select * from accounts order by id " + LOCK,
    "select * from accounts",
    "delete from accounts where id = {k} returning n",
    "insert into accounts values ({3|4}, {n}){| on conflict do nothing}",
    "insert into accounts select {n}, n from accounts where id = {k}",
]
UPSERTS = [
    "insert into tags values ({n}, 't{k}', 0){| on conflict do nothing}",
    "insert into tags values ({k}, 't{n}', 0) on conflict do nothing",
    "insert into tags values ({n}, 't{k}', 1) on conflict (name) do update set n = tags.n + 1 returning *",
    "insert into tags values ({k}, 't{n}', 1) on conflict (id) do update set n = {n}{| where tags.n > 0}",
    "update tags set n = {n} where {id = {k}|name = 't{k}'}",
    "update tags set n = {n} where id = {k}",
    "update tags set name = 't{3|4}' where id = {k}",
    "delete from tags where name = 't{k}'",
    "select * from tags where name = 't{k}' " + LOCK,
    "select * from tags",
]
NEXT_JOB = "select id from jobs where state = 'new' order by id limit 1 for update skip locked"
QUEUE = [
    NEXT_JOB,
    "select id from jobs where state = 'new' order by id limit 2 for update{| skip locked}",
    f"delete from jobs where id = ({NEXT_JOB}) returning id",
    f"with next as ({NEXT_JOB}) update jobs set state = 'taken' from next where jobs.id = next.id returning jobs.id",
    "update jobs set state = '{new|done}', n = {n} where id = {k}",
    "delete from jobs where id = {k}",
    "insert into jobs values ({n}, 'new', 0)",
    "insert into notes values ({n}, {k})",
    "select * from notes where job = {k}",
]
CHILD = "{lines|invoices|parcels}"
FOREIGN_KEYS = [
    "insert into " + CHILD + " values ({n}, {1|2|3|3|4})",
    "copy " + CHILD + " from stdin csv -- {n},{k}",
    "update " + CHILD + " set parent = {k} where id = 1",
    "delete from " + CHILD + " where parent = {k}",
    "select * from " + CHILD + " where parent = {k}",
    "select * from orders where id = {k} " + LOCK,
    "update orders set {n|n|id} = {n} where id = {k}",
    "delete from orders where id = {k}",
    "insert into orders values ({3|4}, {n}) on conflict (id) do {nothing|update set n = excluded.n}",
]
TRIGGERS = [
    "insert into sales values ({k}, {n}){|, ({k}, {n})}",
    "copy sales from stdin csv -- {k},{n} {k},{n}",
    "copy totals from stdin csv -- {3|4},{n}",
    "update totals set n = {n} where shop = {k}",
    "delete from totals where shop = {k} returning n",
    "select * from totals where shop = {k} " + LOCK,
    "select * from totals",
]
ADVISORY = [
    "select pg_{|try_}advisory_xact_lock{||_shared}({1|2})",
    "select pg_advisory_xact_lock({1|2})",
    "select pg_{advisory_lock|try_advisory_lock|advisory_unlock}({2|3})",
    "insert into accounts values ({k}, 0) on conflict do nothing",
    "update accounts set n = {n} where id = {k}",
    "select * from accounts",
]
WORKLOADS = [ACCOUNTS, UPSERTS, QUEUE, FOREIGN_KEYS, TRIGGERS, ADVISORY]
# These run only outside transaction blocks.
ADMINISTRATION = ["grant select on TABLE to public", "comment on table TABLE is '{n}'"]

BATCHES = ["101 and 3600", "3701 and 7200", "7301 and 10500"]
LARGE = [
    ["delete from items where expired"],
    ["update items set n = n + 1 where expired"],
    ["select count(*) from (select from items where expired for {update|share}) locked"],
    [f"update items set n = n + 1 where id between {batch}" for batch in BATCHES],
    [f"delete from items where expired and id between {batch}" for batch in BATCHES],
    [
        "insert into items select g, false, 0 from generate_series(20001, 30500) g{| on conflict do nothing}"
    ],
    [
        "insert into items select g, true, 0 from generate_series(101, 10500) g on conflict (id) do update set n = items.n + 1"
    ],
]
# Rows before, in, between and after those of the large statements.
ITEM = "{1|107|107|3650|5000|10400|10400|10600}"
# These lie outside the key range of every large statement.
UNRELATED_ITEMS = {0, 1, 10600, 15000, 40000}
BESIDE_LARGE = [
    "update items set expired = false, n = n + {n} where id = " + ITEM + "{| returning n}",
    "update items set expired = false, n = {n} where id = " + ITEM,
    "select * from items where id = " + ITEM + " for {update|share}{|| nowait| skip locked}",
    "delete from items where id = " + ITEM,
    "insert into items values ({0|107|15000|30400|40000}, false, {n}){| on conflict do nothing}",
    "update accounts set n = n + {n} where id = {1|2} returning n",
]


class Step(NamedTuple):
    session: str
    sql: str

    def __str__(self) -> str:
        return f"{self.session}: {self.sql}"


@dataclass(frozen=True)
class Schedule:
    steps: list[Step]
    # The node of each session, from 1.
    nodes: list[int]
    # `simple` or `extended`.
    protocol: str

    def __str__(self) -> str:
        head = f"{self.protocol} protocol at nodes {' '.join(map(str, self.nodes))}"
        return "\n".join([head, *map(str, self.steps)])

    @staticmethod
    def parse(script: str) -> "Schedule":
        head, *lines = script.strip().splitlines()
        steps = [Step(*line.strip().split(": ", 1)) for line in lines]
        return Schedule(steps, [int(node) for node in re.findall(r"\d", head)], head.split()[0])


def tables_of(statements: list[str]) -> dict[str, str]:
    """The tables that the statements can touch, with their first rows."""
    text = " ".join(statements)
    used = [fixture for fixture in FIXTURES if any(table in text for table in fixture)]
    return {table: rows for fixture in used for table, rows in fixture.items()}


def generate(seed: int) -> Schedule:
    draw = random.Random(seed)
    sessions = SESSIONS[: draw.randint(2, len(SESSIONS))]
    if seed % LARGE_EVERY == 0:
        programs = {session: program(draw, BESIDE_LARGE) for session in sessions}
        large = LARGE[seed // LARGE_EVERY % len(LARGE)]
        block = ["begin", *large, *draw.choices(BESIDE_LARGE, k=4), "{commit|commit|rollback}"]
        programs["A"] = draw.choices(BESIDE_LARGE) + (block if draw.random() < 0.8 else large)
    else:
        # Swarm testing: with few kinds of statements, each pair of them meets more often.
        kinds = [kind for one in draw.sample(WORKLOADS, draw.choice([1, 1, 1, 2])) for kind in one]
        kinds = draw.sample(kinds, draw.randint(3, len(kinds)))
        programs = {session: program(draw, kinds) for session in sessions}
    order = [session for session in sessions for _ in programs[session]]
    draw.shuffle(order)
    if seed % LARGE_EVERY == 0:
        # A large transaction is expensive, so it stays open for all other steps.
        order.append(order.pop("".join(order).rindex("A")))
    steps = [
        Step(session, expand(draw, programs[session].pop(0), number))
        for number, session in enumerate(order, 10)
    ]
    # A node that alone writes a table grants its locks without the leader.
    first, stride = draw.randrange(NODES), draw.choice([0, 1, 1, 2])
    nodes = [1 + (first + stride * place) % NODES for place in range(len(SESSIONS))]
    return Schedule(steps, nodes, draw.choice(["simple", "extended"]))


def program(draw: random.Random, kinds: list[str]) -> list[str]:
    """What one session does: transaction blocks and single statements."""
    statements: list[str] = []
    while len(statements) < 6:
        chance, tables = draw.random(), list(tables_of(kinds))
        if chance < 0.03 and tables:
            statements.append(draw.choice(ADMINISTRATION).replace("TABLE", draw.choice(tables)))
        elif chance < 0.45:
            statements.append(draw.choice(kinds))
        else:
            statements += transaction(draw, kinds)
    return statements


def transaction(draw: random.Random, kinds: list[str]) -> list[str]:
    body = draw.choices(kinds, k=draw.randint(1, 4))
    if draw.random() < 0.3:
        start = draw.randrange(len(body))
        body.insert(draw.randint(start + 1, len(body)), "{rollback to|rollback to|release} s")
        body.insert(start, "savepoint s")
    # This forbids a replay, which could hide a rejected commit.
    if draw.random() < 0.3:
        body.append("prepare p as select 1; deallocate p")
    return ["begin", *body, "{commit|commit|commit|commit|rollback}"]


def expand(draw: random.Random, template: str, number: int) -> str:
    text = template.replace("{n}", str(number)).replace("{k}", "{1|2|3}")
    while "{" in text:
        text = re.sub(r"\{([^{}]*)\}", lambda choice: draw.choice(choice[1].split("|")), text)
    return text
