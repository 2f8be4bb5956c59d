"""An empty database on each server, and results as text."""

import contextlib
import sys
from collections.abc import Iterator
from typing import Any

import psycopg
from psycopg import pq
from stock_server import stock_server

Connection = psycopg.Connection[Any]


@contextlib.contextmanager
def both_servers(database: str) -> Iterator[tuple[Connection, Connection]]:
    """Quorate, at the address in the first argument, and PostgreSQL."""
    host, port = sys.argv[1].rsplit(":", 1)
    with (
        stock_server() as socket,
        connect(f"host={host} port={port}", database) as here,
        connect(f"host={socket}", database) as stock,
    ):
        yield here, stock


def connect(server: str, database: str) -> Connection:
    with psycopg.connect(server, user="postgres", dbname="postgres", autocommit=True) as admin:
        admin.execute(f"drop database if exists {database}")
        admin.execute(f"create database {database}")
    connection = psycopg.connect(server, user="postgres", dbname=database, autocommit=True)
    connection.execute("set timezone = 'UTC'")
    return connection


def texts(connection: Connection, query: str) -> list[dict[str, str]]:
    """Of two columns with the same name, a row has the place of the first and the last value."""
    result = connection.pgconn.exec_(query.encode())
    assert result.status == pq.ExecStatus.TUPLES_OK, result.get_error_message()
    names = [(result.fname(column) or b"").decode() for column in range(result.nfields)]
    return [
        {name: shown(result.get_value(row, column)) for column, name in enumerate(names)}
        for row in range(result.ntuples)
    ]


def shown(value: bytes | None) -> str:
    return "null" if value is None else value.decode()
