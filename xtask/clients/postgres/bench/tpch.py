"""Writes TPC-H's tables and queries into a directory, with DuckDB's generator.

    tpch.py DIRECTORY SCALE

psql runs `load.sql` there. The queries are `1.sql` to `22.sql`.
"""

import sys
from importlib.resources import files
from pathlib import Path

import duckdb

# The other tables have their first column as the key.
KEYS = {"partsupp": "ps_partkey, ps_suppkey", "lineitem": "l_orderkey, l_linenumber"}
INDEXES = ["partsupp (ps_suppkey)", "orders (o_custkey)", "lineitem (l_partkey, l_suppkey)"]


def main(directory: Path, scale: float) -> None:
    source = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    (extension,) = Path(str(files("duckdb_extension_tpch"))).glob("extensions/*/tpch.duckdb_extension")
    source.execute(f"set enable_progress_bar = false; load '{extension}'; call dbgen(sf = {scale})")
    load = []
    for (table,) in source.execute("show tables").fetchall():
        columns = source.execute(f"describe {table}").fetchall()
        definitions = ", ".join(f"{name} {data_type}" for name, data_type, *_ in columns)
        rows = directory / f"{table}.csv"
        source.execute(f"copy {table} to '{rows}' (format csv, header false)")
        load.append(f"create table {table} ({definitions}, primary key ({KEYS.get(table, columns[0][0])}));")
        load.append(f"\\copy {table} from '{rows}' (format csv)")
    load += [f"create index on {index};" for index in INDEXES]
    (directory / "load.sql").write_text("\n".join(load) + "\n")
    for number, query in source.execute("from tpch_queries()").fetchall():
        (directory / f"{number}.sql").write_text(query)


if __name__ == "__main__":
    main(Path(sys.argv[1]), float(sys.argv[2]))
