"""Writes the numbers and signatures that PostgreSQL gives to built-in objects.

Usage: declarations.py FOLDER. The folder has the programs of a newer PostgreSQL with pgvector, as
`cargo xtask deep oracle` installs them in `target/ci/pgvector/bin`. Debian's PostgreSQL 15 supplies
all that it has, and the newer one the rest. Objects of extensions have no fixed numbers in
PostgreSQL; they keep those that they have in the files.
"""

import pathlib
import sys
from collections.abc import Iterable
from typing import Any

import psycopg
from psycopg.rows import namedtuple_row
from stock_server import stock_server

CRATES = pathlib.Path(__file__).parents[3] / "crates/services/postgres"
CATALOG = CRATES / "sql/src/catalog"
TARGET = CATALOG / "declarations"
EXTENSIONS = [
    "btree_gist", "citext", "hstore", "ltree", "pg_stat_statements", "pg_trgm", "pgcrypto",
    "unaccent", "uuid-ossp", "cube", "earthdistance", "fuzzystrmatch",
]  # fmt: skip
FIRST_USER_OID = 16384
# Where the numbers begin for the objects of extensions.
FIRST_PROCEDURE, FIRST_OPERATOR = 14000, 15000
INTERNAL, XML = 2281, 142

HOME = """coalesce((select extname from pg_depend join pg_extension e on e.oid = refobjid
    where deptype = 'e' and classid = o.tableoid and objid = o.oid), {})"""
NAMESPACE = HOME.format("nullif({}::regnamespace::text, 'pg_catalog'), '-'")
PROCEDURES = f"""select oid, proname, {NAMESPACE.format("pronamespace")} home, prokind, prorettype,
    proretset, proisstrict, provolatile, proparallel, proargnames, proargmodes::text[] modes,
    coalesce(proallargtypes, proargtypes::oid[]) types,
    array(select pg_get_function_arg_default(oid, place)
        from generate_series(1, coalesce(cardinality(proallargtypes), pronargs)) place) defaults
    from pg_proc o order by oid"""
SUPPORT = """select unnest(array[typinput, typoutput, typreceive, typsend, typmodin, typmodout,
        typsubscript])::oid from pg_type where oid = any (%s) or typtype = 'd'
    union select oid from pg_proc where proname ~ '^enum_(in|out|recv|send)$'
    union select unnest(array[prsstart, prstoken, prsend, prsheadline, prslextype]) from pg_ts_parser
    union select unnest(array[tmplinit, tmpllexize]) from pg_ts_template
        where tmplname in ('simple', 'snowball')"""
OPERATORS = f"""select oid, oprname, {NAMESPACE.format("oprnamespace")} home, oprleft, oprright,
    oprresult, oprcode::oid, oprcom, oprnegate, oprcanmerge, oprcanhash from pg_operator o
    order by oid"""
CASTS = f"""select {HOME.format("'-'")} home, castsource, casttarget, castfunc, castmethod
    from pg_cast o order by oid"""
MEMBERS = """select a.*, opfname, amname from pg_amop a join pg_opfamily f on f.oid = amopfamily
    join pg_am m on m.oid = amopmethod order by a.oid"""
VIEWS = """select c.oid, relname, relkind, array_agg(attname || ':' ||
        replace(coalesce(b.typname, t.typname), 'varchar', 'text') order by attnum) fields
    from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0
        join pg_type t on t.oid = atttypid left join pg_type b on b.oid = t.typbasetype
    where relnamespace = 'information_schema'::regnamespace and relname !~ '^_'
    group by 1, 2, 3 order by relname"""
METHODS = {"hnsw": 16100, "ivfflat": 16101}


def words(path: pathlib.Path, separator: str = " ") -> list[list[str]]:
    text = path.read_text() if path.exists() else ""
    return [line.split(separator) for line in text.splitlines()]


def letter(flag: bool) -> str:
    return "t" if flag else "f"


class Numbers:
    """The numbers of one kind of object, by name and argument types."""

    def __init__(self, first: int, earlier: dict[str, int]) -> None:
        self.first, self.earlier = first, earlier
        self.given: dict[str, int] = {}

    def give(self, key: str, oid: int) -> int:
        if oid >= FIRST_USER_OID:
            taken = [self.first - 1, *self.earlier.values(), *self.given.values()]
            oid = self.earlier.get(key) or max(taken) + 1
        self.given[key] = oid
        return oid


def procedure_key(name: str, parameters: Iterable[str]) -> str:
    inputs = [one.split(" ")[1] for one in parameters if one[0] in "ibv"]
    return " ".join([name, *inputs])


TYPES = {line[1]: int(line[0]) for line in words(CRATES / "sql_types/src/value/data_types.txt")}
TYPES |= {
    f"_{line[1]}": int(line[8])
    for line in words(CRATES / "sql_types/src/value/data_types.txt")
    if line[8] != "0"
}
FAMILIES = {(int(it[1]), it[2]): int(it[3]) for it in words(CATALOG / "operator_classes.txt")}
PROCEDURE_NUMBERS = Numbers(
    FIRST_PROCEDURE,
    {procedure_key(it[1], it[6:]): int(it[0]) for it in words(TARGET / "procedures.txt", ";")},
)
OPERATOR_NUMBERS = Numbers(
    FIRST_OPERATOR,
    {f"{it[1]} {it[3]} {it[4]}": int(it[0]) for it in words(TARGET / "operators.txt")},
)
LINES: dict[str, list[list[object]]] = {
    name: [] for name in ["procedures", "operators", "casts", "families", "family_members"]
}


class Source:
    """One server. `only` names the extension whose operators and casts a newer one supplies."""

    def __init__(self, connection: psycopg.Connection[Any], only: str | None) -> None:
        self.connection, self.only = connection, only
        for extension in [only] if only else EXTENSIONS:
            connection.execute(f'create extension "{extension}"')
        types = self.rows("select oid, typname from pg_type")
        self.types = {it.oid: TYPES[it.typname] for it in types if it.typname in TYPES} | {0: 0}
        self.procedures, self.operators = {0: 0}, {0: 0}

    def rows(self, query: str, *parameters: object) -> list[Any]:
        return self.connection.execute(query, parameters or None).fetchall()

    def has(self, *types: int) -> bool:
        return all(kind in self.types and kind != XML for kind in types)

    def add_procedures(self) -> None:
        support = {row[0] for row in self.rows(SUPPORT, list(self.types))}
        known = {(line[1], line[4]) for line in LINES["procedures"]}
        for row in self.rows(PROCEDURES):
            types = [*row.types, row.prorettype]
            is_callable = self.has(*types) and INTERNAL not in types and row.home != "plpgsql"
            if not is_callable and (row.oid not in support or set(types) - set(self.types)):
                continue
            modes, names = row.modes or "i" * len(types), row.proargnames or [""] * len(types)
            parameters = [
                f"{mode} {self.types[kind]} {name} {default or ''}".rstrip()
                for mode, kind, name, default in zip(modes, row.types, names, row.defaults)
            ]
            key, result = procedure_key(row.proname, parameters), self.types[row.prorettype]
            is_taken = key in PROCEDURE_NUMBERS.given or row.oid in PROCEDURE_NUMBERS.given.values()
            # Newer versions have added defaults and OUT parameters to some functions.
            is_variant = self.only and any(row.defaults) and (row.proname, result) in known
            if is_taken or is_variant:
                continue
            self.procedures[row.oid] = PROCEDURE_NUMBERS.give(key, row.oid)
            flags = [letter(row.proretset), letter(row.proisstrict), row.provolatile]
            flags += [row.proparallel, letter(row.oid in support)]
            head = [self.procedures[row.oid], row.proname, row.home, row.prokind, result]
            LINES["procedures"].append([*head, "".join(flags), *parameters])

    def add_operators(self) -> None:
        rows = [row for row in self.rows(OPERATORS) if self.only in (None, row.home)]
        rows = [row for row in rows if row.oprcode in self.procedures]
        for row in rows:
            key = f"{row.oprname} {self.types[row.oprleft]} {self.types[row.oprright]}"
            self.operators[row.oid] = OPERATOR_NUMBERS.give(key, row.oid)
        for row in rows:
            types = [self.types[kind] for kind in (row.oprleft, row.oprright, row.oprresult)]
            related = [self.operators.get(oid, 0) for oid in (row.oprcom, row.oprnegate)]
            head = [self.operators[row.oid], row.oprname, row.home, *types]
            flags = letter(row.oprcanmerge) + letter(row.oprcanhash)
            LINES["operators"].append([*head, self.procedures[row.oprcode], *related, flags])

    def add_casts(self) -> None:
        for row in self.rows(CASTS):
            if self.only in (None, row.home) and self.has(row.castsource, row.casttarget):
                types = [self.types[row.castsource], self.types[row.casttarget]]
                function = self.procedures[row.castfunc]
                LINES["casts"].append([*types, function, row.castmethod])

    def add_families(self) -> None:
        if not self.only:
            query = f"select oid, opfmethod, opfname from pg_opfamily where oid < {FIRST_USER_OID}"
            LINES["families"] += map(list, self.rows(query))
        for row in self.rows(MEMBERS):
            family = row.amopfamily
            if family >= FIRST_USER_OID:
                family = FAMILIES.get((METHODS.get(row.amname, row.amopmethod), row.opfname))
            if family and row.amopopr in self.operators:
                operator = self.operators[row.amopopr]
                member = [family, row.amopstrategy, operator, row.amopsortfamily]
                LINES["family_members"].append(member)

    def add_all(self) -> None:
        self.add_procedures()
        self.add_operators()
        self.add_casts()
        self.add_families()


def write(path: pathlib.Path, lines: Iterable[Iterable[object]], separator: str = " ") -> None:
    path.write_text("".join(separator.join(map(str, line)) + "\n" for line in lines))


def main() -> None:
    newer = {"binaries": pathlib.Path(sys.argv[1])}
    for options, only in [({}, None), (newer, "vector")]:
        with (
            stock_server(**options) as socket,
            psycopg.connect(host=socket, user="postgres", row_factory=namedtuple_row) as connection,
        ):
            source = Source(connection, only)
            source.add_all()
            if not only:
                views = [[it.relname, it.oid, it.relkind, *it.fields] for it in source.rows(VIEWS)]
                write(CATALOG / "standard_relations.txt", views)
    for name, lines in LINES.items():
        ordered = lines if name == "casts" else sorted(lines, key=lambda line: int(str(line[0])))
        write(TARGET / f"{name}.txt", ordered, ";" if name == "procedures" else " ")


main()
