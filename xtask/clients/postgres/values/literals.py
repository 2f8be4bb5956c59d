"""Random input texts for each type: ordinary, empty, extreme, non-ASCII and a few invalid ones."""

import json
import struct

SCHEMA = """
create extension citext; create extension hstore; create extension ltree; create extension pg_trgm;
create extension btree_gist;
create type mood as enum ('sad', 'so so', 'glücklich');
create type pair as (a int, b text);
create type textrange as range (subtype = text, collation = "C");
create domain positive as int check (value > 0);
create domain code as varchar(3);
create domain tags as text[];
"""
LETTERS = "aaabbcAB019  _%-.,'\"\\{}()\t\n\véÉ山😀\u00a0\u3000"
RANGES = {"int4": "int4", "int8": "int8", "num": "numeric", "date": "date"}
RANGES |= {"ts": "timestamp", "tstz": "timestamptz", "text": "text"}
DOMAINS = ["positive", "code", "tags"]


def one_of(choices):
    """Texts with semicolons between them."""
    return lambda draw: draw.choice(choices.split(";"))


def mostly(usual, rare):
    return lambda draw: usual(draw) if draw.random() < 0.75 else one_of(rare)(draw)


def several(draw, part, most=3):
    return [part(draw) for _ in range(draw.randint(0, most))]


def string(draw):
    if draw.random() < 0.3:
        return one_of("a;A;a ;ab;NULL;null;1;t;a%;山田\u3000太郎;sale\u00a0")(draw)
    return "".join(draw.choices(LETTERS, k=draw.randrange(5)))


def integer(bits):
    def usual(draw):
        return str(
            draw.choice([1, 1, -1]) * draw.getrandbits(draw.choice([2, 2, 6, bits - 1]))
        )

    limit = 2 ** (bits - 1)
    return mostly(usual, f"0;1;-1; +7 ;007;{limit - 1};{-limit};{limit}")


def decimal(draw):
    return f"{draw.uniform(-1, 2) * 10 ** draw.choice([0, 1, 3, 9, 20]):.{draw.randrange(7)}f}"


def floating(form):
    def usual(draw):
        any_bits = struct.unpack(form, draw.randbytes(struct.calcsize(form)))[0]
        # These often lie halfway between two decimals, or have a decimal halfway to their neighbor.
        few_bits = draw.getrandbits(draw.choice([1, 11, 24])) * 2.0 ** draw.randint(
            -24, 40
        )
        return str(draw.choice([any_bits, few_bits, few_bits, decimal(draw)]))

    return mostly(
        usual, "0;-0;1;-1;0.1;0.5;2.5;NaN;inf;-Infinity;1e23;3.4028235e38;1e-45;5e-324"
    )


def date(draw):
    return (
        f"{draw.randint(1960, 2040)}-{draw.randint(1, 12):02}-{draw.randint(1, 28):02}"
    )


def time(draw):
    fraction = draw.choice(["", ".5", f".{draw.randrange(10**6):06}"])
    return f"{draw.randrange(24):02}:{draw.randrange(60):02}:{draw.randrange(60):02}{fraction}"


def interval(draw):
    units = draw.sample(
        ["years", "mons", "days", "hours", "min", "sec"], draw.randint(1, 3)
    )
    return " ".join(
        f"{draw.randint(-40, 99)}{one_of(';;.5')(draw)} {unit}" for unit in units
    )


def document(draw, depth=2):
    kind = draw.randrange(5 if depth else 2)
    if kind < 2:
        return (
            string(draw)
            if kind
            else draw.choice([None, True, False, 0, 1, 1.0, -2.5, 1e20])
        )
    parts = several(draw, lambda _: document(draw, depth - 1))
    return (
        parts
        if kind == 2
        else {draw.choice(["a", "ab", string(draw)]): one for one in parts}
    )


def address(draw):
    if draw.random() < 0.5:
        return ".".join(draw.choices(["0", "1", "10", "255"], k=4)) + one_of(
            ";;/8;/31"
        )(draw)
    return ":".join(draw.choices(["0"] * 6 + ["1", "ffff", "a0b"], k=8)) + one_of(
        ";;/64"
    )(draw)


def nested(draw, kind):
    """A value within an array, a record, a range or an hstore."""
    inner = text(draw, kind)
    if inner and not set(inner) & set('"\\{}()[], \t\n') and draw.random() < 0.7:
        return inner
    return '"' + inner.replace("\\", "\\\\").replace('"', '\\"') + '"'


def array(draw, kind):
    def row(length):
        values = [
            "NULL" if draw.random() < 0.1 else nested(draw, kind) for _ in range(length)
        ]
        return "{" + comma.join(values) + "}"

    comma = (";" if kind == "box" else ",") + draw.choice(["", " "])
    match draw.randrange(12):
        case 0:
            return "{" + row(2) + comma + row(2) + "}"
        case 1:
            return "[0:1]=" + row(2)
    return row(draw.randrange(4))


def span(kind):
    def usual(draw):
        bounds = sorted(
            (nested(draw, kind) for _ in range(2)), key=lambda one: one.strip('"')
        )
        low, high = ("" if draw.random() < 0.25 else bound for bound in bounds)
        return f"{draw.choice('[(')}{low},{high}{draw.choice(')]')}"

    return mostly(usual, "empty;(,)")


def spans(kind):
    return lambda draw: "{" + ",".join(several(draw, span(kind), 2)) + "}"


def entry(draw):
    return f"{nested(draw, 'text')}=>{nested(draw, 'text')}"


def point(draw):
    return f"({draw.randint(-4, 4) / 2},{draw.randint(-4, 4) / 2})"


def bits(draw):
    return "".join(draw.choices("01", k=draw.choice([0, 1, 4, 4, 4, 9])))


ZONE = one_of("Z;+02;-08;+05:30")
DAYS = "infinity;-infinity;epoch;2024-02-29;2023-02-29;2024-01-31;0001-01-01;9999-12-31;0044-03-15 BC"
MOMENTS = DAYS + ";2024-03-31 02:30;2024-10-27T02:30;1999-12-31 23:59:59.9999995"
TYPES = {
    "bool": one_of("t;f;TRUE; no ;on;0"),
    "int2": integer(16),
    "int4": integer(32),
    "int8": integer(64),
    "oid": one_of("0;1;77;2147483648;4294967295"),
    "numeric": mostly(
        decimal, "0;-0.00;1;1.0;0.1;.5;2.5;1e40;1e-30;NaN;Infinity;-Infinity"
    ),
    "float4": floating("f"),
    "float8": floating("d"),
    **dict.fromkeys(["text", "varchar", "char(5)", "name", "citext", "code"], string),
    "bytea": mostly(
        lambda draw: "\\x" + draw.randbytes(draw.randrange(4)).hex(), r"a;é;\000;a\\"
    ),
    "uuid": mostly(lambda draw: draw.randbytes(16).hex(), f"{'0' * 32};{{{'F' * 32}}}"),
    "date": mostly(date, DAYS + ";Jan 8 1999;19990108;1/8/1999"),
    "time": mostly(time, "00:00;24:00;23:59:59.999999;4:05 PM"),
    "timetz": lambda draw: text(draw, "time") + " " + ZONE(draw),
    "timestamp": mostly(lambda draw: f"{date(draw)} {time(draw)}", MOMENTS),
    "timestamptz": mostly(
        lambda draw: f"{date(draw)}T{time(draw)}{ZONE(draw)}", MOMENTS
    ),
    "interval": mostly(
        interval, "0;1 mon;30 days;720:00;P1Y2M3DT4H;1-2;1 day ago;1 us;9999 years"
    ),
    "json": lambda draw: json.dumps(document(draw), ensure_ascii=draw.random() < 0.3),
    "jsonb": lambda draw: text(draw, "json"),
    "jsonpath": one_of(
        '$;$.a;$[*];strict $.a[0];$.* ? (@ > 0);$.a == 1;$."é";$ like_regex "^a"'
    ),
    "inet": mostly(address, "::;::1.2.3.4;::ffff:1.2.3.4;0.0.0.0/0;10.1/16"),
    "cidr": mostly(address, "10/8;10.1;192.168.1;::/0;2001:db8::/32"),
    "macaddr": mostly(
        lambda draw: draw.randbytes(6).hex(":"), "0800.2b01.0203;08002B010203"
    ),
    "macaddr8": mostly(lambda draw: draw.randbytes(8).hex("-"), "08:00:2b:01:02:03"),
    "bit(4)": bits,
    "varbit": bits,
    "tsvector": lambda draw: " ".join(
        several(draw, one_of("a;a:1;b:2A,3;'c d':4;é;ab;a\u00a0b"))
    ),
    "tsquery": one_of("a;b:A;a & b;a | !b;a <-> b;a:*;!(a & é);'c d' <2> b;a\u00a0b"),
    "hstore": lambda draw: ", ".join(several(draw, entry)),
    "ltree": lambda draw: ".".join(several(draw, one_of("a;b;ab;A;a_1;é"))),
    "lquery": one_of("*;a.*;*.b.*;a*;a@;!a.*{1};a|b;a%"),
    "ltxtquery": one_of("a;a & b;a* | !b;a@"),
    "point": point,
    "box": lambda draw: f"{point(draw)},{point(draw)}",
    "circle": lambda draw: f"<{point(draw)},{draw.randrange(4)}>",
    "mood": one_of("sad;so so;glücklich"),
    "pair": lambda draw: (
        f"({one_of(';1;2')(draw)},{draw.choice(['', nested(draw, 'text')])})"
    ),
    "positive": one_of("1;2;3;77;2147483647;0"),
    "tags": lambda draw: array(draw, "text"),
    **{f"{name}range": span(kind) for name, kind in RANGES.items()},
    **{f"{name}multirange": spans(kind) for name, kind in RANGES.items()},
}
ELEMENTS = [kind for kind in TYPES if kind not in DOMAINS]


def text(draw, kind):
    return array(draw, kind[:-2]) if kind.endswith("[]") else TYPES[kind](draw)


def quoted(content):
    return "'" + content.replace("'", "''") + "'"


def untyped(draw, kind):
    return "null" if draw.random() < 0.05 else quoted(text(draw, kind))


def literal(draw, kind):
    return f"{untyped(draw, kind)}::{kind}"
