"""The accepted differences from PostgreSQL, each with its reason."""

import math
import re
from collections.abc import Callable
from typing import NamedTuple


class Known(NamedTuple):
    reason: str
    # A regular expression that finds the SQL.
    expression: str
    # How the answers here and at PostgreSQL may differ.
    answers: Callable[[str, str], object]

    def covers(self, expression, got, wanted):
        return re.search(self.expression, expression, re.DOTALL) and self.answers(
            got, wanted
        )


def are(here, there):
    return lambda got, wanted: re.match(here, got) and re.match(there, wanted)


def equal_without(part):
    return lambda got, wanted: re.sub(part, "", got) == re.sub(part, "", wanted)


def are_close(got, wanted):
    return VALUES(got, wanted) and abs(float(got[4:]) / float(wanted[4:]) - 1) < 1e-15


def are_close_as_reals(got, wanted):
    return are("701:", "701:")(got, wanted) and math.isclose(
        float(got[4:]), float(wanted[4:]), rel_tol=1e-5, abs_tol=1e-6
    )


VALUE = "(?!error)"
VALUES = are(VALUE, VALUE)
ORDERING = r"(?=.*( [<>]=? | between |^greatest|^least|order by x))"
PATTERN = r"(?=regexp_|substring|.* !?~\*? |.* similar to )"
KNOWN = [
    Known(
        "With lookaround or back references, the first match counts, not the longest or shortest.",
        r"^(?!regexp_like)(regexp_|substring)(?=.*(\(\?<?[=!]|\)\\1)).*(\||[*+?}]\?|\)[*+?{])",
        VALUES,
    ),
    Known(
        "If groups can divide a match in several ways, they do so as in Perl. The match is the same.",
        r"^(regexp_match|regexp_substr|substring)\(.*', '(?=.*\((?!\?)).*(\)[*+?{]|\||[*+?}]\?)",
        VALUES,
    ),
    Known(
        "Unicode spaces around a number or boolean are accepted: stored definitions may rely on it.",
        "[\u00a0\u3000].*::(int4|bool)",
        are(VALUE, "error 22P02"),
    ),
    Known(
        "PostgreSQL 15 has no SQLSTATE for bad hstore.",
        "::hstore",
        are("error 42601", "error XX000"),
    ),
    Known(
        "A LIKE pattern that ends in its escape is invalid. The servers notice that at different points.",
        r"~~\*? '.*(\\|5c) *'::",
        lambda got, wanted: "error 22025" in (got, wanted),
    ),
    Known(
        "Removing no keys from a jsonb scalar is no error.",
        r"(?i)::jsonb - '[^{]*\{(null|[, ])*\}'",
        are(VALUE, "error 22023"),
    ),
    Known(
        "An array of paths is checked for NULL even if it is not needed.",
        r"::l\w+\[\]",
        are("error 22004", VALUE),
    ),
    Known(
        "Of two equal corners of a box, either may get -0.",
        "::box",
        equal_without("-(?=0[,)])"),
    ),
    Known(
        "A list of keys may be an array with several dimensions.",
        r"(?=.*::(jsonb|hstore|l)).*'\{\{",
        are(VALUE + "|error 22023", "error 2202E"),
    ),
    Known(
        "An array of paths must have one dimension even if it is compared with no query.",
        r"(?=.*'\{\}'::lquery\[\]).*'\{\{",
        are("error 2202E", "16:f"),
    ),
    Known(
        "Of two invalid ranges in a statement, the servers name different ones.",
        r"(214748364|922337203685477580)[78].*::int[48](multi)?range",
        are("error 2200[03]", "error 2200[03]"),
    ),
    Known(
        "A power of ten below 1e-300 may show one zero more or less.",
        r"'1e-30'::numeric \^ ",
        lambda got, wanted: got + "0" == wanted or wanted + "0" == got,
    ),
    Known(
        "Patterns in the dialect of Rust's `regex` are accepted: stored definitions may hold them.",
        PATTERN,
        are(VALUE, "error 2201B"),
    ),
    Known(
        "An empty jsonb array sorts with the other arrays. Stored indexes have this order.",
        ORDERING + r".*'\[\]'::jsonb|" + ORDERING + r'.*"\[\]".*::jsonb\[\]',
        VALUES,
    ),
    Known(
        "PostgreSQL orders hstore by its bytes on disk, and has no `<` for it.",
        ORDERING + ".*::hstore",
        are(VALUE, VALUE + "|error 42883"),
    ),
    Known(
        "PostgreSQL orders tsquery by checksums of its words.",
        ORDERING + ".*::tsquery",
        VALUES,
    ),
    Known(
        "Two tsvectors of one size sort by their bytes. Stored indexes have this order.",
        ORDERING + ".*::tsvector",
        VALUES,
    ),
    Known(
        "PostgreSQL takes the queries `a` and `a:*` for equal, though they match different texts.",
        r"""(?=.*['"{ ,]a['"},])(?!.*(@@|\|\|)).*a:\*.*::tsquery""",
        VALUES,
    ),
    Known(
        "char(n) is stored without padding, so a result of a type without a length has none.",
        r"(?=array_|coalesce|greatest|least|.* \|\| ).*::char\(5\)",
        equal_without(r'^\d+|[ "]'),
    ),
    Known(
        "NULLIF and COALESCE choose another of two types with the same representation.",
        r"^(nullif|coalesce).*::(varchar|code|name|cidr)",
        equal_without(r"^\d+|/32$|/128$"),
    ),
    Known(
        "SQL leaves open whether an operand that cannot change the result is evaluated.",
        r"(?=.*( in | between |^case|^coalesce| any | all )).*'0'::positive",
        lambda got, wanted: "error 23514" in (got, wanted),
    ),
    Known(
        "The binary form of an infinite numeric has a scale without meaning.",
        "Infinity.*::num",
        equal_without("(?<=[df]000)00[02]0"),
    ),
    Known(
        "IN agrees with `=` on a varchar's blanks. In PostgreSQL, only a list of one char(n) does.",
        r" '(::\w+)?::varchar in \(.*::char\(5\), null\)",
        are("16:t", "16 null"),
    ),
    Known(
        "A vector with NaN or infinity and a later fault is invalid. The servers name different faults.",
        r"(NaN|inf).*::(vector|halfvec)",
        are("error 22(003|P02)", "error 22000"),
    ),
    Known(
        "A number of an array that is too small for a real becomes 0 in a vector.",
        r"1e-46.*::numeric\[\]::(vector|halfvec)",
        are(VALUE, "error 22003"),
    ),
    Known(
        "Distances of vectors add up in single precision. pgvector's order depends on its compiler.",
        r"(?=.*(<->|<=>|<#>|<\+>|_distance|_product|_norm\()).*::(vector|halfvec)",
        are_close_as_reals,
    ),
    Known("A vector stores -0 as 0.", "::(vector|halfvec)", equal_without("-(?=0[],}])")),
    Known("Cube roots differ from glibc's in the last digit.", r"^\|\|/", are_close),
    Known(
        "The distance to an infinite time is an error. btree_gist gives the largest interval.",
        "(?=.*infinity).* <-> ",
        are("error 22008", "1186:178956970 years"),
    ),
    Known(
        "PostgreSQL overflows when it negates the least bigint.",
        "::inet - '-9223372036854775808'",
        are(VALUE, VALUE + "|error 22003"),
    ),
    Known(
        "The values of an hstore for an array of keys are a plain list, whatever that array's shape.",
        r"::hstore -> '(\[|\{\{)",
        equal_without(r"\[0:1\]=|[{}]"),
    ),
    Known(
        "With empty or missing parts, these functions treat citext as they treat text.",
        r"^(split_part|replace)\(.*::citext, ''::citext, |^split_part.*::citext, (-.|0)\)",
        VALUES,
    ),
    Known(
        "Unknown encodings are unsupported. PostgreSQL takes a garbled name such as `ÉaBc` too.",
        "^length.*::name",
        are("error 0A000", VALUE + "|error 22023"),
    ),
]
