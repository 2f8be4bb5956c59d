"""PostgreSQL's own regression tests, sent to PostgreSQL 15 and here. Counts the equal answers of each file.

Usage: with_regression.py FOLDER HOST:PORT… The folder is `src/test/regress` of PostgreSQL's source. A file fails
if its share of equal answers is below that in docs/internals/testing.md. RECORD=1 prints the lines for that table.
"""

import functools
import os
import pathlib
import re
import select
import sys
import time

from psycopg import OperationalError, pq
from report import run
from stock_server import stock_server

FOLDER = pathlib.Path(sys.argv[1])
HOST, PORT = sys.argv[2].rsplit(":", 1)
RECORDED = pathlib.Path(__file__).parents[3] / "docs/internals/testing.md"
SECONDS_EACH = 5

# About the server itself, or its files.
LEFT_OUT = re.compile(
    r"\s*(explain|vacuum|analyze|cluster|load|checkpoint|reindex|alter\s+system)\b|.*(regresslib|/data/)",
    re.IGNORECASE | re.DOTALL,
)
# Columns of these tests' tables, which their first file makes.
NUMBERS = "unique1 unique2 two four ten twenty hundred thousand twothousand fivethous tenthous odd even"
TABLES = {
    "char_tbl": ("f1 char(4)", "('a'), ('ab'), ('abcd'), ('abcd    ')"),
    "varchar_tbl": ("f1 varchar(4)", "('a'), ('ab'), ('abcd'), ('abcd    ')"),
    "text_tbl": ("f1 text", "('doh!'), ('hi de ho neighbor')"),
    "int2_tbl": ("f1 int2", "(0), (1234), (-1234), (32767), (-32767)"),
    "int4_tbl": ("f1 int4", "(0), (123456), (-123456), (2147483647), (-2147483647)"),
    "int8_tbl": ("q1 int8, q2 int8", "(123, 456), (123, 4567890123456789), (4567890123456789, -123)"),
    "float8_tbl": ("f1 float8", "(0), (-34.84), (-1004.3), (-1.2345678901234e+200), (-1.2345678901234e-200)"),
}
COPIED = {"onek": "onek", "onek2": "onek", "tenk1": "tenk", "tenk2": "tenk"}

# A statement's end, and what may hide one.
TOKEN = re.compile(
    r"""--[^\n]*|/\*.*?\*/|\b[eE]'(?:\\.|''|[^'\\])*'|'(?:''|[^'])*'|"[^"]*"|\$(\w*)\$.*?\$\1\$|\\[^\n]*|[();]""",
    re.DOTALL,
)


def statements(text):
    """Each statement with the data that follows it. Commands of psql are left out."""
    at = start = depth = 0
    while token := TOKEN.search(text, at):
        at, found = token.end(), token[0]
        depth += {"(": 1, ")": -1}.get(found, 0)
        if found.startswith("\\"):
            start, depth = at, 0
        elif found == ";" and depth <= 0:
            statement, data = text[start : token.start()].strip(), None
            if re.match(r"copy\b.*\bfrom\s+stdin\b", without_comments(statement), re.IGNORECASE | re.DOTALL):
                if (end := text.find("\\.\n", at)) >= 0:
                    data, at = text[text.find("\n", at) + 1 : end], end + 3
            start, depth = at, 0
            if without_comments(statement) and not re.search(r"(?<![:\w]):'?[a-z_]\w*", statement):
                yield statement, data


def without_comments(text):
    return re.sub(r"--[^\n]*|/\*.*?\*/", "", text, flags=re.DOTALL).strip()


class Server:
    """One client of one server."""

    def __init__(self, options, database):
        self.options = f"{options} user=postgres dbname={database}".encode()
        self.connect()

    def connect(self):
        self.connection = pq.PGconn.connect(self.options)
        assert self.connection.status == pq.ConnStatus.OK, self.connection.error_message.decode()

    def answer(self, statement, data=None):
        """What the client learns, or the states of errors."""
        try:
            return self.results(statement, data)
        except OperationalError:
            self.connect()
            return ["the connection was lost"]

    def results(self, statement, data):
        """A statement that takes too long is cancelled."""
        connection, results, deadline = self.connection, [], time.monotonic() + SECONDS_EACH
        connection.send_query(statement.encode())
        while True:
            while connection.status == pq.ConnStatus.OK and connection.is_busy():
                if select.select([connection.socket], [], [], 0.2)[0]:
                    connection.consume_input()
                elif time.monotonic() > deadline:
                    connection.get_cancel().cancel()
                    deadline = time.monotonic() + SECONDS_EACH
            result = connection.get_result()
            if result is None:
                return results
            if connection.status != pq.ConnStatus.OK:
                raise OperationalError
            results.append(self.told(result, data))

    def told(self, result, data):
        if result.status == pq.ExecStatus.COPY_IN:
            self.connection.put_copy_data((data or "").encode())
            self.connection.put_copy_end()
            return "takes data"
        if result.status == pq.ExecStatus.COPY_OUT:
            lines = []
            while (line := self.connection.get_copy_data(0))[0] > 0:
                lines.append(bytes(line[1]))
            return lines
        if state := result.error_field(pq.DiagnosticField.SQLSTATE):
            return state
        fields = range(result.nfields)
        columns = [(result.fname(field), min(result.ftype(field), 16384)) for field in fields]
        rows = [tuple(result.get_value(row, field) for field in fields) for row in range(result.ntuples)]
        return result.command_status, columns, sorted(rows, key=repr)

    def must(self, statement, data=None):
        answer = self.answer(statement, data)
        assert not any(isinstance(one, bytes) for one in answer), f"{statement[:80]}: {answer}"

    def follow(self, other):
        """Has its transaction stand where that of the other server does, so that a difference counts once."""
        wanted, states = other.connection.transaction_status, pq.TransactionStatus
        if self.connection.transaction_status != wanted:
            self.answer("rollback")
            for statement in {states.INTRANS: ["begin"], states.INERROR: ["begin", "select 1/0"]}.get(wanted, []):
                self.answer(statement)


def prepare(server, text):
    """Makes the tables that the file reads."""
    for name, (columns, rows) in TABLES.items():
        if name in text.lower():
            server.must(f"create table {name} ({columns})")
            server.must(f"insert into {name} values {rows}")
    numbers = ", ".join(f"{name} int4" for name in NUMBERS.split())
    for name, file in COPIED.items():
        if re.search(rf"\b{name}\b", text):
            server.must(f"create table {name} ({numbers}, stringu1 name, stringu2 name, string4 name)")
            server.must(f"copy {name} from stdin", (FOLDER / f"data/{file}.data").read_text())


def recorded():
    """Name, and the equal answers of a hundred."""
    lines = re.findall(r"^(\w+) +\d+ +(\d+) %", RECORDED.read_text(encoding="utf-8"), re.MULTILINE)
    return {name: int(share) for name, share in lines}


def compare(socket, name, share):
    text = (FOLDER / f"sql/{name}.sql").read_text(encoding="utf-8", errors="replace")
    servers = []
    for place in [f"host={socket}", f"host={HOST} port={PORT}"]:
        Server(place, "postgres").must(f"create database regression_{name}")
        servers.append(Server(place, f"regression_{name}"))
        prepare(servers[-1], text)
    stock, here = servers
    count = equal = 0
    for statement, data in statements(text):
        if LEFT_OUT.match(without_comments(statement)):
            continue
        expected, found = stock.answer(statement, data), here.answer(statement, data)
        here.follow(stock)
        count, equal = count + 1, equal + (expected == found)
        if "TRACE" in os.environ and expected != found:
            print(f"      {' '.join(statement.split())[:90]}: {str(found)[:150]} instead of {str(expected)[:150]}")
    now = 100 * equal // max(1, count)
    if "RECORD" in os.environ:
        print(f"{name:22}{count:6}{now:6} %")
    assert now >= share, f"{now} % of {count} answers are equal; it was {share} %"


def named(socket, name, share):
    check = functools.partial(compare, socket, name, share)
    check.__name__ = name
    return check


SHARES = recorded()
assert SHARES, f"{RECORDED} names no file"
with stock_server() as directory:
    run([named(directory, name, share) for name, share in SHARES.items()])
