"""One schema gives the same rows in every catalog as in PostgreSQL 15.

Usage: with_catalogs.py HOST:PORT… ONLY=WORD compares the catalogs with that word in their name.
All new differences go to standard error. `catalogs/known.py` lists the accepted ones.

The numbers of objects differ between the servers, so each is replaced by the name of its object.
Rows are then matched by their keys and compared column by column.
"""

import collections
import functools
import os
import pathlib
import re
import sys
from collections.abc import Iterator

from catalogs.known import KNOWN, UNCOMPARED, Difference
from catalogs.layout import KEYS, NAMES, REFERENCES, TREES
from catalogs.servers import Connection, both_servers, texts
from report import holds

Row = dict[str, str]
SCHEMA = pathlib.Path(__file__).parent / "catalogs/schema.sql"
RELATIONS = """select nspname, relname from pg_class join pg_namespace n on n.oid = relnamespace
    where nspname in ('pg_catalog', 'information_schema') and relkind in ('r', 'v')
        and relname !~ '^_' order by 1 desc, 2"""
# The catalog that lists an object stands in a column beside its number.
CLASS_COLUMNS = {"objid": "classid", "refobjid": "refclassid", "objoid": "classoid"}


class Server:
    """Reads catalogs, with names in place of numbers."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        connection.execute("drop role if exists catalog_reader")
        connection.execute(SCHEMA.read_bytes())
        self.names = {
            catalog: {row["oid"]: row["name"] for row in texts(connection, query)}
            for catalog, query in NAMES.items()
        }

    def rows(self, schema: str, relation: str) -> list[Row]:
        trees = "".join(
            f", {shown} as {column}" for column, shown in TREES.get(relation, {}).items()
        )
        found = texts(self.connection, f"select *{trees} from {schema}.{relation}")
        return [{column: self.named(relation, column, row) for column in row} for row in found]

    def named(self, relation: str, column: str, row: Row) -> str:
        value = row[column]
        if column.endswith("specific_name"):
            return self.names["pg_proc"].get(value.rpartition("_")[2], value)
        if column == "object_name" and row["object_type"] == "ROUTINE":
            return self.names["pg_proc"].get(value.rpartition("_")[2], value)
        if column == "constraint_name" and (place := re.match(r"\d+_(\d+)_(\d+_not_null)", value)):
            return f"{self.names['pg_class'][place[1]]}_{place[2]}"
        catalog = relation if column == "oid" else REFERENCES.get(column)
        if column in CLASS_COLUMNS:
            catalog = self.names["pg_class"].get(row[CLASS_COLUMNS[column]], "").split(".")[-1]
        if column == "dbid" or (column == "oid" and catalog not in self.names):
            return ""
        names = self.names.get(catalog or "", {})
        return re.sub(r"\d+", lambda number: names.get(number[0], number[0]), value)


def differences(relation: str, here: list[Row], stock: list[Row]) -> Iterator[Difference]:
    def by_key(rows: list[Row]) -> dict[str, Row]:
        columns = KEYS.get(relation, "").split()
        return {" ".join(row[column] for column in columns or row): row for row in rows}

    got, wanted = by_key(here), by_key(stock)
    assert len(got) == len(here) or len(wanted) < len(stock), "two rows have the same key"
    for key in sorted(got.keys() | wanted.keys()):
        if key not in got or key not in wanted:
            yield Difference(relation, key, "missing" if key in wanted else "further", "", "")
            continue
        assert list(got[key]) == list(wanted[key]), f"the columns are {list(got[key])}"
        for column, value in wanted[key].items():
            if got[key][column] != value:
                yield Difference(relation, key, column, got[key][column], value)


def check(here: Server, stock: Server, schema: str, relation: str) -> None:
    rows = stock.rows(schema, relation)
    new, known = [], collections.Counter[str]()
    for difference in differences(relation, here.rows(schema, relation), rows):
        if listed := next((one for one in KNOWN if one.covers(difference)), None):
            known[listed.reason] += 1
        else:
            new.append(str(difference))
    reasons = [f"known, {times} times: {reason}" for reason, times in known.most_common()]
    summary = f"{relation}: {len(rows)} rows, {len(new)} new differences"
    print(summary, *reasons, *new, sep="\n  ", file=sys.stderr)
    assert not new, f"{len(new)} differences, such as {new[0]}"


def main() -> bool:
    with both_servers("compared_catalogs") as connections:
        here, stock = map(Server, connections)
        results = [
            holds(relation, functools.partial(check, here, stock, schema, relation))
            for schema, relation in stock.connection.execute(RELATIONS).fetchall()
            if os.environ.get("ONLY", "") in relation
            and not any(re.fullmatch(pattern, relation) for pattern in UNCOMPARED)
        ]
    return bool(results) and all(results)


sys.exit(not main())
