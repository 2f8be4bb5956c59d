"""Families of random expressions. Each call of a family yields a few of them."""

import pathlib
import random
from collections.abc import Iterator

from values.literals import DOMAINS, ELEMENTS, RANGES, TYPES, literal, untyped

ROOT = pathlib.Path(__file__).resolve().parents[4]
SIGNATURES = ROOT / "crates/services/postgres/sql/tests/signatures/postgresql.txt"
# The reference lists these as missing.
MISSING = ["%#", "%%", "*<", "*<=", "*<>", "*=", "*>", "*>="]
# Everyday functions whose arguments need no special words.
EVERYDAY = """abs ceil floor round trunc sign mod div gcd sqrt scale trim_scale to_hex ascii btrim ltrim
rtrim left right lpad rpad length octet_length lower upper initcap md5 replace reverse split_part
strpos substr translate quote_ident quote_literal string_to_array array_to_string array_append
array_position array_positions array_remove array_replace array_length array_dims cardinality
justify_days justify_hours justify_interval isfinite to_json jsonb_set jsonb_insert jsonb_typeof
jsonb_strip_nulls jsonb_pretty jsonb_path_query_array host network broadcast lower_inc upper_inf"""
CALLS = [
    (name, signature.split(">")[0].split(","))
    for name, *signatures in map(str.split, SIGNATURES.read_text().splitlines())
    for signature in signatures
]
OPERATORS = [
    call for call in CALLS if not call[0][0].isalpha() and call[0] not in MISSING
]
FUNCTIONS = [call for call in CALLS if call[0] in EVERYDAY.split()]
UNORDERED = ["json", "jsonpath", "lquery", "ltxtquery", "point", "box", "circle"]
ORDERED = [kind for kind in TYPES if kind not in UNORDERED]
NUMBERS = ["int2", "int4", "int8", "numeric", "float4", "float8"]
ROUNDED_NUMBERS = ["0.1 0.1 0.10000000000000000001 2", "16777216 16777217 4.45"]
STRINGS = ["text", "varchar", "char(5)", "name", "citext"]
MOMENTS = ["date", "timestamp", "timestamptz"]
# Each source has a cast to each target.
CASTS = [
    (NUMBERS, [*NUMBERS, "numeric(6,2)", "numeric(3,-1)", "positive"]),
    (STRINGS, [*STRINGS, "varchar(2)", "char(2)", "code", "int4", "bool"]),
    (MOMENTS, [*MOMENTS, "timestamp(0)", "timestamptz(3)"]),
    (["timestamptz", "time", "timetz"], ["time", "timetz", "time(0)"]),
    (["time", "interval"], ["time", "interval", "interval(0)", "interval day"]),
    (["json", "jsonb", "hstore"], ["json", "jsonb"]),
    (["jsonb"], [*NUMBERS, "bool"]),
    (["inet", "cidr"], ["inet", "cidr"]),
    (["macaddr", "macaddr8"], ["macaddr", "macaddr8"]),
    (["int4", "int8", "bit(4)"], ["int4", "int8", "bit(4)", "bit(40)"]),
    (["int4", "bool"], ["int4", "bool"]),
    (["box", "circle"], ["box", "circle", "point"]),
]


def any_type(draw, kinds=tuple(TYPES)):
    kind = draw.choice(kinds)
    return kind + "[]" if kind not in DOMAINS and draw.random() < 0.3 else kind


def binary_forms(draw):
    yield literal(draw, any_type(draw))


def text_forms(draw):
    kind = any_type(draw, draw.choice([tuple(TYPES), ["float4", "float8", "text"]]))
    value = literal(draw, kind)
    yield from [value, f"{value}::text", f"row({value}, 1)", f"to_jsonb({value})"]


def casts(draw):
    source, target = map(draw.choice, draw.choice(CASTS + CASTS[:3] * 3))
    brackets = "[]" if target not in DOMAINS and draw.random() < 0.15 else ""
    yield f"{literal(draw, source + brackets)}::{target}{brackets}"


def argument_types(draw, name, arguments):
    """Settles polymorphic types. Returns nothing if a type has no generator."""
    prefix, element = draw.choice(list(RANGES.items()))
    if name == "#=":
        element = "pair"
    elif not any("range" in argument for argument in arguments):
        element = draw.choice([kind for kind in ELEMENTS if kind in ORDERED])
    concrete = {
        **dict.fromkeys(["anyelement", "anynonarray", "anycompatible"], element),
        **dict.fromkeys(["anyarray", "anycompatiblearray"], element + "[]"),
        "anyrange": f"{prefix}range",
        "anymultirange": f"{prefix}multirange",
        "anyenum": "mood",
        "record": "pair",
        "bpchar": "char(5)",
        "bit": "bit(4)",
    }
    kinds = [
        one[1:] + "[]" if one[0] == "_" else concrete.get(one, one) for one in arguments
    ]
    return kinds if all(kind.removesuffix("[]") in TYPES for kind in kinds) else []


def functions(draw):
    """Integers are small, since many of them are lengths."""
    name, arguments = draw.choice(FUNCTIONS)
    if kinds := argument_types(draw, name, arguments):
        values = [
            str(draw.randint(-2, 5)) if one == "int4" else literal(draw, one)
            for one in kinds
        ]
        yield f"{name}({', '.join(values)})"


def operators(draw):
    name, arguments = draw.choice(OPERATORS)
    if kinds := argument_types(draw, name, arguments):
        *left, right = (literal(draw, kind) for kind in kinds)
        yield " ".join([*left, name, right])


def lists(draw):
    kind = any_type(draw, ORDERED)
    pool = [untyped(draw, kind) for _ in range(3)]
    a, b, c = (f"{one}::{kind}" for one in draw.choices(pool, k=3))
    among = draw.choice(["in", "not in"])
    compared = f"{draw.choice(['=', '<>', '<', '>='])} {draw.choice(['any', 'all'])}"
    yield f"{a} {among} ({b}, {c})"
    yield f"(select x {among} ({b}) from (values ({a})) t (x))"
    yield f"({a}, 1) {among} (({b}, 1), ({c}, null))"
    yield f"row({a}, 1) {among} (row({b}, 1), row({c}, 2))"
    yield f"{a} {compared} (select x from (values ({b}), ({c})) t (x))"
    yield f"{a} between {b} and {c}"
    yield f"{a} is distinct from {b}"
    yield f"case {a} when {b} then 1 when {c} then 2 end"
    yield f"{draw.choice(['nullif', 'greatest', 'least', 'coalesce'])}({a}, {b})"
    if kind != "pair":
        yield f"{a} {among} ({pool[0]}, {pool[1]})"
    if kind in ELEMENTS:
        yield f"{a} {compared} (array[{b}, {c}])"
        yield f"{a} {compared} ({literal(draw, kind + '[]')})"


def mixed_types(draw):
    """One text as two related types."""
    first, second = draw.sample(
        draw.choice([NUMBERS, NUMBERS, STRINGS[:4], MOMENTS]), 2
    )
    content = untyped(draw, first)
    a, b = draw.sample([f"{content}::{first}", f"{content}::{first}::{second}"], 2)
    yield from [f"{a} = {b}", f"{a} < {b}", f"{a} in ({b})", f"{a} in ({b}, null)"]
    yield from [
        f"{a} = any (array[{b}])",
        f"{a} in (select {b})",
        f"coalesce({a}, {b})",
    ]


def lists_of_numbers(draw: random.Random) -> Iterator[str]:
    """Columns and constants of several types, with values that some of these types round."""
    contents = draw.choice(ROUNDED_NUMBERS).split()

    def number() -> str:
        return f"{draw.choice(contents)}::{draw.choice(NUMBERS[1:])}"

    members = ["y", "z", number(), number(), draw.choice(contents), "null"]
    among = ", ".join(draw.sample(members, draw.randint(1, 4)))
    row = ", ".join(number() for _ in range(3))
    yield f"(select x in ({among}) from (values ({row})) t (x, y, z))"


def sorting_and_grouping(draw):
    """Results are row numbers, since either of two equal values may stand for a group."""
    kind = any_type(draw, ORDERED)
    chosen = draw.choices([literal(draw, kind) for _ in range(4)], k=5)
    rows = ", ".join(f"({number}, {value})" for number, value in enumerate(chosen))
    table = f"(values {rows}) t (n, x)"
    order = draw.choice(["x", "x desc", "x nulls first"])
    yield f"array(select n from {table} order by {order}, n)"
    yield f"array(select sum(n) from {table} group by x order by 1)"
    yield f"array(select rank() over (order by {order}) from {table} order by n)"
    yield f"(select count(distinct x) from {table})"
    yield f"array(select unnest(array(select generate_series(1, n))) from {table} order by 1)"
