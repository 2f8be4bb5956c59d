"""psycopg 3 against a running cluster.

Usage: with_psycopg.py HOST:PORT…
"""

import datetime
import decimal
import enum
import sys
import threading
import uuid

import psycopg
from psycopg import sql
from psycopg.rows import class_row, dict_row
from psycopg.types.enum import EnumInfo, register_enum
from psycopg.types.json import Json, Jsonb
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from report import equal, run

ADDRESSES = [
    f"host={host} port={port} user=postgres dbname=postgres"
    for host, port in (endpoint.rsplit(":", 1) for endpoint in sys.argv[1:])
]
UTC = datetime.timezone.utc
VALUES = {
    "smallint": -7,
    "int": 2**31 - 1,
    "bigint": -(2**63),
    "real": 0.5,
    "double precision": 1e300,
    "numeric(20, 5)": decimal.Decimal("12345.67890"),
    "bool": True,
    "text": "a 'quoted' \\ text ☃",
    "varchar(10)": "short",
    "bytea": bytes(range(256)),
    "date": datetime.date(1999, 12, 31),
    "time": datetime.time(23, 59, 59, 999999),
    "timestamp": datetime.datetime(2024, 2, 29, 12, 30, 15, 250000),
    "timestamptz": datetime.datetime(2024, 2, 29, 12, 30, tzinfo=UTC),
    "interval": datetime.timedelta(days=3, hours=4, microseconds=5),
    "uuid": uuid.UUID("12345678-1234-5678-1234-567812345678"),
    "int[]": [1, None, 3],
    "text[]": ["a,b", '"', "", "NULL", None],
    "int[][]": [[1, 2], [3, 4]],
    "numeric[]": [decimal.Decimal("1.5"), decimal.Decimal("-2")],
    "timestamptz[]": [datetime.datetime(2000, 1, 1, tzinfo=UTC)],
    "uuid[]": [uuid.UUID(int=5)],
}


class Mood(enum.Enum):
    SAD = "sad"
    HAPPY = "happy"


class Note:
    def __init__(self, id, text):
        self.id, self.text = id, text


def connect(node=0, **options):
    return psycopg.connect(ADDRESSES[node % len(ADDRESSES)], **options)


def every_node_serves_the_same_tables():
    with connect(0) as connection:
        connection.execute("create table shared (node int primary key)")
    for node in range(len(ADDRESSES)):
        with connect(node) as connection:
            connection.execute("insert into shared values (%s)", [node])
    for node in range(len(ADDRESSES)):
        with connect(node) as connection:
            found = connection.execute("select node from shared order by node").fetchall()
            equal([number for (number,) in found], list(range(len(ADDRESSES))))


def values_come_back_in_text_and_binary_form():
    columns = ", ".join(f"c{at} {kind}" for at, kind in enumerate(VALUES))
    places = ", ".join(["%b"] * len(VALUES))
    with connect() as connection:
        connection.execute(f"create table kinds ({columns})")
        connection.execute(f"insert into kinds values ({places.replace('%b', '%s')})", [*VALUES.values()])
        connection.execute(f"insert into kinds values ({places})", [*VALUES.values()])
        connection.execute(f"insert into kinds values ({places})", [None] * len(VALUES))
        for binary in (False, True):
            rows = connection.execute("select * from kinds", binary=binary).fetchall()
            equal(rows, [tuple(VALUES.values())] * 2 + [(None,) * len(VALUES)])
        document = {"a": [1, 2.5, None, "x"], "b": {"c": True}}
        for wrapper in (Json, Jsonb):
            equal(connection.execute("select %s", [wrapper(document)]).fetchone(), (document,))


def enums_are_registered():
    with connect() as connection:
        connection.execute("create type mood as enum ('sad', 'happy')")
        register_enum(
            EnumInfo.fetch(connection, "mood"), connection, Mood, mapping={mood: mood.value for mood in Mood}
        )
        connection.execute("create table people (name text primary key, mood mood, moods mood[])")
        connection.execute("insert into people values ('ann', %s, %s)", [Mood.HAPPY, [*Mood]])
        for binary in (False, True):
            query = "select mood, moods from people where mood > 'sad' and mood = any(%s)"
            equal(connection.execute(query, [[Mood.HAPPY]], binary=binary).fetchone(), (Mood.HAPPY, [*Mood]))


def copy_moves_rows_in_both_directions():
    rows = [(number, f"row\t{number}\n", None) for number in range(5000)]
    with connect() as connection, connection.cursor() as cursor:
        cursor.execute("create table copied (id int primary key, text text, at timestamptz)")
        with cursor.copy("copy copied from stdin") as copy:
            for row in rows:
                copy.write_row(row)
        equal(cursor.rowcount, 5000)
        cursor.execute("create table again (like copied)")
        with cursor.copy("copy copied to stdout (format binary)") as copy:
            copy.set_types(["int4", "text", "timestamptz"])
            equal(list(copy.rows()), rows)
        with cursor.copy("copy again (id, text, at) from stdin (format binary)") as copy:
            copy.set_types(["int4", "text", "timestamptz"])
            for row in rows:
                copy.write_row(row)
        equal(cursor.execute("select * from again order by id").fetchall(), rows)
        with cursor.copy("copy (select id from again where id < 3) to stdout with csv header") as copy:
            equal(b"".join(copy), b"id\n0\n1\n2\n")


def statements_are_prepared_and_follow_their_tables():
    with connect(prepare_threshold=2) as connection:
        connection.execute("create table prepared (id int primary key, text text)")
        for number in range(10):
            connection.execute("insert into prepared values (%s, %s)", [number, str(number)])
        for _ in range(5):
            equal(connection.execute("select * from prepared where id = %s", [3]).fetchone(), (3, "3"))
        names = connection.execute("select count(*) from pg_prepared_statements").fetchone()
        assert names[0] > 0, "nothing was prepared"
        connection.commit()
        connection.execute("alter table prepared rename column text to name")
        connection.commit()
        connection.execute("deallocate all")
        equal(connection.execute("select name from prepared where id = %s", [3]).fetchone(), ("3",))


def cursors_read_in_portions():
    with connect() as connection:
        with connection.cursor(name="portions") as cursor:
            cursor.itersize = 100
            cursor.execute("select * from generate_series(1, 1000)")
            equal(cursor.fetchone(), (1,))
            equal(sum(number for (number,) in cursor), 500_499)
        with connection.cursor(name="held", withhold=True) as cursor:
            cursor.execute("select generate_series(1, 3) as n")
            connection.commit()
            equal([column.name for column in cursor.description], ["n"])
            equal(cursor.fetchmany(2), [(1,), (2,)])
        equal(list(connection.cursor().stream("select generate_series(1, 3)")), [(1,), (2,), (3,)])


def pipelines_and_batches_run():
    with connect() as connection:
        connection.execute("create table batches (id serial primary key, n int)")
        with connection.pipeline():
            cursors = [connection.execute("select %s::int", [number]) for number in range(20)]
        equal([cursor.fetchone()[0] for cursor in cursors], list(range(20)))
        with connection.cursor() as cursor:
            cursor.executemany(
                "insert into batches (n) values (%s) returning id", [(7,), (8,)], returning=True
            )
            equal([result.fetchone() for result in cursor.results()], [(1,), (2,)])


def errors_say_what_they_are_about():
    with connect() as connection:
        connection.execute("create table strict (id int primary key, n int not null check (n > 0))")
        connection.execute("insert into strict values (1, 1)")
        connection.commit()
        wrong = {
            "insert into strict values (1, 2)": (psycopg.errors.UniqueViolation, "strict_pkey", None),
            "insert into strict values (2, 0)": (psycopg.errors.CheckViolation, "strict_n_check", None),
            "insert into strict values (3, null)": (psycopg.errors.NotNullViolation, None, "n"),
        }
        for statement, (kind, constraint, column) in wrong.items():
            try:
                connection.execute(statement)
            except kind as error:
                found = error.diag.table_name, error.diag.constraint_name, error.diag.column_name
                equal(found, ("strict", constraint, column))
            else:
                raise AssertionError(f"{statement} was accepted")
            connection.rollback()
        try:
            connection.execute("select 1 from\n nowhere")
        except psycopg.errors.UndefinedTable as error:
            equal(error.diag.statement_position, "16")


def transactions_nest():
    with connect(autocommit=True) as connection:
        connection.execute("create table nested (id int)")
        with connection.transaction():
            connection.execute("insert into nested values (1)")
            try:
                with connection.transaction():
                    connection.execute("insert into nested values (2)")
                    raise ValueError
            except ValueError:
                pass
            with connection.transaction(savepoint_name="third"):
                connection.execute("insert into nested values (3)")
        equal(connection.execute("select id from nested order by id").fetchall(), [(1,), (3,)])
        connection.isolation_level = psycopg.IsolationLevel.SERIALIZABLE
        connection.read_only = True
        with connection.transaction():
            equal(connection.execute("show transaction_isolation").fetchone(), ("serializable",))
            try:
                connection.execute("insert into nested values (4)")
            except psycopg.errors.ReadOnlySqlTransaction:
                return
        raise AssertionError("a read-only transaction wrote")


def a_pool_shares_its_connections():
    with connect() as connection:
        connection.execute("create table counted (id int primary key, n int)")
        connection.execute("insert into counted values (1, 0)")
    with ConnectionPool(ADDRESSES[0], min_size=2, max_size=4, check=ConnectionPool.check_connection) as pool:

        def count():
            for _ in range(25):
                with pool.connection() as connection:
                    connection.execute("update counted set n = n + 1 where id = 1")

        threads = [threading.Thread(target=count) for _ in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        with pool.connection() as connection:
            equal(connection.execute("select n from counted").fetchone(), (200,))


async def coroutines_use_a_pool():
    async with AsyncConnectionPool(ADDRESSES[-1], min_size=1, open=False) as pool:
        async with pool.connection() as connection:
            cursor = await connection.execute("select 1 as one")
            equal(await cursor.fetchone(), (1,))


def writers_of_one_row_at_two_nodes_wait_for_each_other():
    with connect(0) as one, connect(1, autocommit=True) as other:
        one.execute("create table met (id int primary key, n int)")
        one.execute("insert into met values (1, 0)")
        one.commit()
        one.execute("update met set n = n + 1 where id = 1")
        second = threading.Thread(target=other.execute, args=["update met set n = n + 10 where id = 1"])
        second.start()
        second.join(1)
        assert second.is_alive(), "the second writer does not wait"
        one.commit()
        second.join()
        equal(other.execute("select n from met").fetchone(), (11,))


def a_lock_for_update_guards_other_rows_at_two_nodes():
    with connect() as connection:
        connection.execute("create table guards (id int primary key)")
        connection.execute("create table guarded (id int primary key, v int)")
        connection.execute("insert into guards values (1)")
        connection.execute("insert into guarded values (1, 0)")
    acknowledged = []

    def increment(address):
        with psycopg.connect(address) as connection:
            for _ in range(100):
                try:
                    connection.execute("select id from guards where id = 1 for update")
                    v = connection.execute("select v from guarded").fetchone()[0]
                    connection.execute("update guarded set v = %s", [v + 1])
                    connection.commit()
                    acknowledged.append(v)
                except psycopg.errors.SerializationFailure:
                    connection.rollback()

    threads = [threading.Thread(target=increment, args=[address]) for address in ADDRESSES]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with connect() as connection:
        equal(connection.execute("select v from guarded").fetchone()[0], len(acknowledged))


def rows_and_statements_are_composed():
    with connect(row_factory=dict_row) as connection:
        table = sql.Identifier("Odd name")
        connection.execute(sql.SQL("create table {} (id int, text text)").format(table))
        connection.execute(
            sql.SQL("insert into {} values ({})").format(
                table, sql.SQL(", ").join([sql.Literal(1), sql.Literal("it's")])
            )
        )
        equal(connection.execute(sql.SQL("table {}").format(table)).fetchall(), [{"id": 1, "text": "it's"}])
        with connection.cursor(row_factory=class_row(Note)) as cursor:
            equal(cursor.execute(sql.SQL("table {}").format(table)).fetchone().text, "it's")


def a_statement_is_cancelled():
    with connect() as connection:
        timer = threading.Timer(0.3, connection.cancel_safe)
        timer.start()
        try:
            connection.execute(
                "select count(*) from generate_series(1, 20000) a, generate_series(1, 20000) b"
            )
        except psycopg.errors.QueryCanceled:
            connection.rollback()
            equal(connection.execute("select 1").fetchone(), (1,))
            return
    raise AssertionError("it ran to its end")


def a_queue_of_all_nodes_hands_out_each_job_once():
    with connect() as connection:
        connection.execute("create table jobs (id int primary key)")
        connection.execute("insert into jobs select generate_series(1, 300)")
    take = (
        "delete from jobs where id in "
        "(select id from jobs order by id for update skip locked limit 1) returning id"
    )
    done, failed = [], []

    def work(node):
        with connect(node, autocommit=True) as connection:
            try:
                while job := connection.execute(take).fetchone():
                    done.append(job[0])
            except psycopg.Error as error:
                failed.append(error.sqlstate)

    threads = [threading.Thread(target=work, args=[worker]) for worker in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal((sorted(done), failed), (list(range(1, 301)), []))


def listeners_at_two_nodes_hear_the_same():
    with connect(0, autocommit=True) as one, connect(1, autocommit=True) as other:
        for connection in (one, other):
            connection.execute("listen news")
        with connect(1) as sender:
            process = sender.info.backend_pid
            for payload in ("first", "twice", "twice", "last"):
                sender.execute("select pg_notify('news', %s)", [payload])
            sender.execute("notify others, 'not heard'")
            sender.commit()
            sender.execute("notify news, 'taken back'")
            sender.rollback()
        one.execute("notify news, 'own'")
        expected = [(process, text) for text in ("first", "twice", "last")]
        expected.append((one.info.backend_pid, "own"))
        for connection in (one, other):
            heard = [(one.pid, one.payload) for one in connection.notifies(timeout=5, stop_after=4)]
            equal(heard, expected)
        one.execute("unlisten news")
        other.execute("notify news, 'late'")
        equal([one.payload for one in one.notifies(timeout=0.3)], [])


AT_TWO_NODES = [
    writers_of_one_row_at_two_nodes_wait_for_each_other,
    a_lock_for_update_guards_other_rows_at_two_nodes,
    a_queue_of_all_nodes_hands_out_each_job_once,
    listeners_at_two_nodes_hear_the_same,
]
run(
    [
        every_node_serves_the_same_tables,
        values_come_back_in_text_and_binary_form,
        enums_are_registered,
        copy_moves_rows_in_both_directions,
        statements_are_prepared_and_follow_their_tables,
        cursors_read_in_portions,
        pipelines_and_batches_run,
        errors_say_what_they_are_about,
        transactions_nest,
        a_pool_shares_its_connections,
        coroutines_use_a_pool,
        *(AT_TWO_NODES if len(set(ADDRESSES)) > 1 else []),
        rows_and_statements_are_composed,
        a_statement_is_cancelled,
    ]
)
