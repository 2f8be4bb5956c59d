"""Families of random expressions on the types of pgvector."""

import random
from collections.abc import Iterator

from values.literals import quoted

SCHEMA = "create extension vector;"
KINDS = ["vector", "halfvec"]
RARE = "0 1 -1 +2 .5 1e-8 6e-8 65504 65520 1e19 3.4e38 1e39 1e-46 NaN inf x"
OPERATORS = "<-> <=> <#> <+> + - * || = <> < >="
BINARY = "l2_distance cosine_distance l1_distance inner_product"
UNARY = "vector_dims l2_normalize binary_quantize"


def element(draw: random.Random) -> str:
    if draw.random() < 0.04:
        return draw.choice(RARE.split())
    return str(draw.choice([draw.randint(-3, 3), draw.uniform(-1, 1), draw.uniform(-200, 200)]))


def literal(draw: random.Random, kind: str, dimensions: int = 0) -> str:
    """A few have another number of dimensions, or none."""
    if draw.random() < 0.03:
        return f"null::{kind}"
    if draw.random() < 0.05 or not dimensions:
        dimensions = draw.choice([0, 1, 1, 2, 2, 3, 3, 9, 20])
    elements = draw.choice([",", " , "]).join(element(draw) for _ in range(dimensions))
    return f"{quoted(f'[{elements}]')}::{kind}"


def binary_vectors(draw: random.Random) -> Iterator[str]:
    yield literal(draw, draw.choice(KINDS))


def vector_casts(draw: random.Random) -> Iterator[str]:
    kind, other = draw.choices(KINDS, k=2)
    value = literal(draw, kind)
    yield from [value, f"{value}::{other}", f"{value}::real[]", f"array[{value}, null]::text"]
    yield from [f"{literal(draw, kind, 3)}::{other}(3)", f"to_jsonb({value})"]
    elements = ",".join(element(draw) for _ in range(draw.randint(1, 3)))
    yield f"'{{{elements}}}'::{draw.choice(['real', 'float8', 'numeric'])}[]::{kind}"


def vector_functions(draw: random.Random) -> Iterator[str]:
    kind, dimensions = draw.choice(KINDS), draw.choice([1, 2, 3, 20])
    a, b, c = (literal(draw, kind, dimensions) for _ in range(3))
    table = f"(values (1, {a}), (2, {b}), (3, {c}), (4, {a})) t (n, x)"
    yield from [f"{a} {operator} {b}" for operator in draw.sample(OPERATORS.split(), 4)]
    yield f"{draw.choice(BINARY.split())}({a}, {b})"
    yield f"{draw.choice(UNARY.split())}({a})"
    yield f"{'vector_norm' if kind == 'vector' else 'l2_norm'}({a})"
    yield f"subvector({a}, {draw.randint(-1, 3)}, {draw.randint(0, 4)})"
    yield f"binary_quantize({a}) {draw.choice(['<~>', '<%>'])} binary_quantize({b})"
    yield f"{a} in ({b}, {draw.choice([a, c])})"
    yield f"(select {draw.choice(['sum(x)', 'avg(x)', 'count(distinct x)'])} from {table})"
    yield f"array(select n from {table} order by x, n)"
