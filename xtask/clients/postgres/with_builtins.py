"""Every built-in function, operator and cast gives PostgreSQL 15's result for ordinary arguments.

Usage: with_builtins.py HOST:PORT… The calls are made from Quorate's own `pg_proc`, `pg_operator` and
`pg_cast`, so nothing is listed there that cannot be called. Each is also tried with NULL in each
place. All new differences go to standard error. `catalogs/calls.py` has the arguments, and the
accepted differences.
"""

import collections
import functools
import re
import sys
from collections.abc import Callable, Iterator

from catalogs.calls import (
    ARGUMENTS,
    INQUIRIES,
    KNOWN,
    NOT_CALLED,
    NUMBERS,
    POLYMORPHIC,
    SCHEMA,
    UNLISTED,
    VALUES,
    VARYING,
)
from catalogs.servers import Connection, both_servers, shown
from psycopg import pq
from report import holds, title

# Types from here on have other OIDs in each database.
FIRST_USER_OID = 10000
TYPE = "(select typname::text from pg_type t where t.oid = {})"
FUNCTIONS = f"""select oid::regprocedure::text, pronamespace::regnamespace::text, proname, prokind,
        array(select {TYPE.format("kind")} from unnest(proargtypes::oid[]) with ordinality
            a (kind, place) order by place),
        provariadic <> 0, (select aggkind from pg_aggregate where aggfnoid = p.oid)
    from pg_proc p where prolang in (12, 13) and prorettype <> 'trigger'::regtype order by oid"""
OPERATORS = f"""select oid::regoperator::text, oprname, {TYPE.format("oprleft")},
    {TYPE.format("oprright")} from pg_operator order by oid"""
CASTS = f"""select {TYPE.format("castsource")}, {TYPE.format("casttarget")} from pg_cast
    order by oid"""
ROWS = "from (values (1), (2), (3)) sample (place)"


def value(kind: str, place: int) -> str:
    kind = POLYMORPHIC.get(kind, kind)
    choices = VALUES[kind]
    return f"'{choices[place % len(choices)]}'::\"{kind}\""


def inquiry(name: str, kinds: list[str]) -> list[str | None]:
    """The role if one is taken, the object, its column if one is taken, and the privilege."""
    target, name_type, privilege = INQUIRIES[name]
    column = [{"int2": "2", "text": "'name'"}[kinds[-2]]] if name == "has_column_privilege" else []
    *role, kind = kinds[: -1 - len(column)]
    number = f"'{target}'::{name_type}" if name_type else NUMBERS[target]
    roles = ["'postgres'::regrole" if one == "oid" else "'postgres'" for one in role]
    return [*roles, number if kind == "oid" else f"'{target}'", *column, f"'{privilege}'"]


def variants(name: str, kinds: list[str]) -> Iterator[list[str]]:
    """Ordinary arguments in two orders, and then with a NULL in each place."""
    given = ARGUMENTS.get(f"{name}({','.join(kinds)})") or ARGUMENTS.get(name, [])
    if name in INQUIRIES:
        given = inquiry(name, kinds)
    for shift in (1, 0):
        arguments = [value(kind, place + shift) for place, kind in enumerate(kinds)]
        for place, (text, kind) in enumerate(zip(given, kinds)):
            if text is not None:
                arguments[place] = text if kind in POLYMORPHIC else f'({text})::"{kind}"'
        yield arguments
    for place, kind in enumerate(kinds):
        null = f'null::"{POLYMORPHIC.get(kind, kind)}"'
        yield [*arguments[:place], null, *arguments[place + 1 :]]


def functions(here: Connection, stock: Connection) -> Iterator[str]:
    of_stock = {row[0] for row in stock.execute(FUNCTIONS)}
    for signature, schema, name, kind, kinds, is_variadic, order in here.execute(FUNCTIONS):
        if signature not in of_stock or any(re.search(it, signature) for it in NOT_CALLED):
            continue
        if is_variadic:
            kinds = [*kinds[:-1], *[kinds[-1].lstrip("_")] * (1 if order == "h" else 2)]
        for arguments in variants(name, kinds):
            direct = arguments[:-1] if order == "o" else arguments
            call = f'{schema}."{name}"({", ".join(direct)})'
            if order in ("o", "h"):
                yield f"select {call} within group (order by {arguments[-1]}) {ROWS}"
            elif kind == "w":
                yield f"select {call} over (order by place) {ROWS}"
            elif kind == "a":
                yield f"select {call.replace('()', '(*)')} {ROWS}"
            elif re.match("pg_(available|lock_status|prepared_st|show_all|timezone)", name):
                yield f"select count(*) from {call}"
            elif "_to_record" in name:
                yield f"select * from {call} fields (a int)"
            else:
                yield f"select {call}"


def operators(here: Connection, stock: Connection) -> Iterator[str]:
    of_stock = {row[0] for row in stock.execute(OPERATORS)}
    for signature, symbol, left, right in here.execute(OPERATORS):
        assert signature in of_stock, f"PostgreSQL lacks {signature}"
        for *first, last in variants(symbol, [left, right] if left else [right]):
            yield f"select {''.join(first)} {symbol} ({last})"
        if left:
            yield f"select {value(left, 0)} {symbol} {value(right, 0)}"


def casts(here: Connection, stock: Connection) -> Iterator[str]:
    of_stock = set(stock.execute(CASTS))
    for source, target in here.execute(CASTS):
        if (source, target) in of_stock and source in VALUES and target != "xml":
            yield from (f'select {value(source, place)}::"{target}"' for place in (0, 1))


def answer(server: Connection, statement: str) -> str:
    """`TYPE:VALUE|…`, or `error SQLSTATE`."""
    result = server.pgconn.exec_(statement.encode())
    assert server.pgconn.status == pq.ConnStatus.OK, f"the connection ended at {statement}"
    if result.status != pq.ExecStatus.TUPLES_OK:
        return f"error {shown(result.error_field(pq.DiagnosticField.SQLSTATE))}"
    kind = result.ftype(0) if result.ftype(0) < FIRST_USER_OID else "user"
    values = [shown(result.get_value(row, 0)) for row in range(result.ntuples)]
    if any(re.search(pattern, statement) for pattern in VARYING):
        values = ["null" if one == "null" else "a value" for one in values[:1]]
    return f"{kind}:{'|'.join(values)}"


Family = Callable[[Connection, Connection], Iterator[str]]


def check(family: Family, here: Connection, stock: Connection) -> None:
    statements = list(dict.fromkeys(family(here, stock)))
    new, known, errors = [], collections.Counter[str](), 0
    for statement in statements:
        got, wanted = answer(here, statement), answer(stock, statement)
        errors += wanted.startswith("error")
        if got == wanted:
            continue
        if listed := next((one for one in KNOWN if one.covers(statement, got, wanted)), None):
            known[listed.reason] += 1
        else:
            new.append(f"{statement} gives {got[:200]}, PostgreSQL {wanted[:200]}")
    summary = (
        f"{title(family)}: {len(statements)} calls, {errors} invalid, {len(new)} new differences"
    )
    reasons = [f"known, {times} times: {reason}" for reason, times in known.most_common()]
    print(summary, *reasons, *new, sep="\n  ", file=sys.stderr)
    assert errors < len(statements) / 10, "nearly all calls must be valid"
    assert not new, f"{len(new)} of {len(statements)} differ, such as {new[0]}"


def unlisted_functions_cannot_be_called(here: Connection, stock: Connection) -> None:
    listed = {row[0] for row in here.execute(FUNCTIONS)}
    callable_ones = []
    for signature, schema, name, _, kinds, *_ in stock.execute(FUNCTIONS):
        if signature in listed or not all(POLYMORPHIC.get(it, it) in VALUES for it in kinds):
            continue
        nulls = ", ".join(f'null::"{POLYMORPHIC.get(kind, kind)}"' for kind in kinds)
        if not answer(here, f'select {schema}."{name}"({nulls})').startswith("error"):
            callable_ones.append(signature)
    assert callable_ones == UNLISTED, callable_ones


def main() -> bool:
    with both_servers("called_builtins") as servers:
        for server in servers:
            server.execute(SCHEMA)
        families: list[Family] = [functions, operators, casts]
        results = [holds(title(it), functools.partial(check, it, *servers)) for it in families]
        reverse = unlisted_functions_cannot_be_called
        results.append(holds(title(reverse), functools.partial(reverse, *servers)))
    return all(results)


sys.exit(not main())
