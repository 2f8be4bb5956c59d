"""Generated values and patterns give the same results, types and SQLSTATEs as in PostgreSQL 15.

Usage: with_values.py HOST:PORT… SEED=N chooses the expressions, and COUNT=N says how many.
ONLY=WORD runs the families with that word in their name. All new differences go to standard error.
`values/known.py` lists the accepted ones.

PGVECTOR=FOLDER names the programs of a PostgreSQL with that extension, and runs vectors instead.
CONDITIONS=FILE saves the boolean expressions whose opposite answer would be a new difference.
"""

import collections
import functools
import itertools
import os
import pathlib
import random
import sys

import psycopg
from psycopg import pq
from report import holds, title
from stock_server import BINARIES, stock_server
from values import expressions, literals, patterns, vectors
from values.known import KNOWN

HOST, PORT = sys.argv[1].rsplit(":", 1)
SEED, COUNT = int(os.environ.get("SEED", "0")), int(os.environ.get("COUNT", "20000"))
PGVECTOR = os.environ.get("PGVECTOR")
SCHEMA = (vectors if PGVECTOR else literals).SCHEMA + "set timezone = 'Europe/Berlin'"
CONDITIONS = pathlib.Path(os.environ.get("CONDITIONS", os.devnull))
BATCH = 60
# Types from here on have other OIDs in each database.
FIRST_USER_OID = 10000


def connect(server):
    with psycopg.connect(
        server, user="postgres", dbname="postgres", autocommit=True
    ) as admin:
        admin.execute("drop database if exists generated_values")
        admin.execute(
            "create database generated_values template template0 lc_ctype 'C.utf8'"
        )
    connection = psycopg.connect(
        server, user="postgres", dbname="generated_values", autocommit=True
    )
    connection.execute(SCHEMA)
    return connection


def select(server, columns, parameters=(), form=pq.Format.TEXT):
    """For each column `TYPE:VALUE` or `TYPE null`, or one `error SQLSTATE` for all."""
    statement = f"select {', '.join(columns)}".encode()
    formats = [pq.Format.BINARY] * len(parameters)
    result = server.pgconn.exec_params(statement, parameters, None, formats, form)
    assert server.pgconn.status == pq.ConnStatus.OK, (
        f"the connection ended at {statement}"
    )
    if result.status != pq.ExecStatus.TUPLES_OK:
        return ["error " + result.error_field(pq.DiagnosticField.SQLSTATE).decode()]
    return [shown(result, column, form) for column in range(len(columns))]


def shown(result, column, form):
    kind, value = result.ftype(column), result.get_value(0, column)
    kind = kind if kind < FIRST_USER_OID else "user"
    if value is None:
        return f"{kind} null"
    return f"{kind}:{value.hex() if form == pq.Format.BINARY else value.decode()}"


def together(server, columns, form):
    """One statement for all columns. If it fails, each half gets its own."""
    found = select(server, columns, form=form) if columns else []
    if len(found) == len(columns):
        return found
    half = len(columns) // 2
    return together(server, columns[:half], form) + together(
        server, columns[half:], form
    )


def as_text(batch, form=pq.Format.TEXT):
    """Yields each expression with the answers here and at PostgreSQL."""
    wanted = {one: select(STOCK, [one], form=form)[0] for one in batch}
    valid = [one for one, answer in wanted.items() if not answer.startswith("error")]
    got = dict(zip(valid, together(HERE, valid, form), strict=True))
    for one in batch:
        yield one, got.get(one) or select(HERE, [one], form=form)[0], wanted[one]


def as_binary(batch):
    """Compares the bytes of each value, and then what both servers read from them."""
    for value, got, wanted in as_text(batch, pq.Format.BINARY):
        kind = value.rsplit("::", 1)[1]
        answers = [got, wanted]
        if kind.endswith("[]") and wanted.startswith("user:"):
            # The third word of an array is the OID of its elements.
            got, wanted = (one[:21] + one[29:] for one in answers)
        if got == wanted and ":" in wanted:
            got, wanted = (
                select(server, [f"$1::{kind}"], [bytes.fromhex(answer.split(":")[1])])[
                    0
                ]
                for server, answer in zip([HERE, STOCK], answers, strict=True)
            )
        yield value, got, wanted


def check(family, compare, count):
    draw = random.Random(f"{SEED} {family.__name__}")
    endless = itertools.chain.from_iterable(map(family, itertools.repeat(draw)))
    stream = itertools.islice(endless, count)
    new, known, errors = [], collections.Counter(), 0
    while batch := list(itertools.islice(stream, BATCH)):
        for expression, got, wanted in compare(batch):
            errors += wanted.startswith("error")
            if got == wanted:
                save_condition(expression, wanted)
                continue
            if listed := next(
                (one for one in KNOWN if one.covers(expression, got, wanted)), None
            ):
                known[listed.reason] += 1
            else:
                new.append(f"{expression} gives {got}, PostgreSQL {wanted}")
    new = sorted(map(visible, new), key=len)
    summary = f"{title(family)}: {count} expressions, {errors} invalid, {len(new)} new differences"
    reasons = [
        f"known, {times} times: {reason}" for reason, times in known.most_common()
    ]
    print(summary, *reasons, *new, sep="\n  ", file=sys.stderr)
    assert errors < count / 2, "most expressions must be valid"
    assert not new, f"seed {SEED}: {len(new)} of {count} differ, such as {new[0]}"


def save_condition(expression, wanted):
    opposite = {"16:t": "16:f", "16:f": "16:t"}.get(wanted)
    if "CONDITIONS" not in os.environ or not opposite:
        return
    if not any(one.covers(expression, opposite, wanted) for one in KNOWN):
        SAVED.write(f"{wanted[-1]}{expression}\0")


def visible(text):
    return "".join(one if one.isprintable() else f"<U+{ord(one):04X}>" for one in text)


# Each family, how it is compared, and its percentage of all expressions.
FAMILIES = [
    (expressions.text_forms, as_text, 15),
    (expressions.binary_forms, as_binary, 5),
    (expressions.casts, as_text, 10),
    (expressions.operators, as_text, 20),
    (expressions.functions, as_text, 10),
    (expressions.mixed_types, as_text, 5),
    (expressions.lists, as_text, 9),
    (expressions.lists_of_numbers, as_text, 1),
    (expressions.sorting_and_grouping, as_text, 5),
    (patterns.regular_expressions, as_text, 17),
    (patterns.like_and_similar_to, as_text, 3),
]
VECTOR_FAMILIES = [
    (vectors.binary_vectors, as_binary, 10),
    (vectors.vector_casts, as_text, 30),
    (vectors.vector_functions, as_text, 60),
]

with (
    CONDITIONS.open("w", newline="") as SAVED,
    stock_server(binaries=pathlib.Path(PGVECTOR or BINARIES)) as socket,
    connect(f"host={socket}") as STOCK,
    connect(f"host={HOST} port={PORT}") as HERE,
):
    SAVED.write(SCHEMA + "\0")
    results = [
        holds(
            title(family),
            functools.partial(check, family, compare, COUNT * percent // 100),
        )
        for family, compare, percent in (VECTOR_FAMILIES if PGVECTOR else FAMILIES)
        if os.environ.get("ONLY", "") in family.__name__
    ]
    sys.exit(not (results and all(results)))
