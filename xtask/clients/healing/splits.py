"""A database is split by tenant, and its transactions run at the leaders of their rows.

Usage: splits.py CHECK QUORATE DIRECTORY FIRST_PORT. CHECK is sessions, orders, load, undo or
backup. Needs psql and pgbench. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import contextlib
import itertools
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
from nodes import Cluster, Node, until
from report import equal, run

CHECK, PLACE = sys.argv[1], (sys.argv[2], sys.argv[3], int(sys.argv[4]))
TIMEOUT = 240
BENCH = pathlib.Path(__file__).parent.parent / "postgres" / "bench"
SCHEMA = """
    create table tenants (id int primary key, orders int default 0);
    create table orders (
        tenant int references tenants, id bigserial, note text, primary key (tenant, id));
    create index latest on orders (tenant desc, note);
    insert into tenants select generate_series(1, 9)"""
JOBS = """
    create table jobs (id int primary key, state text, tries int);
    create index on jobs (state);
    insert into jobs select generate_series(4, 9), 'new', 0"""
SPLIT = "alter database postgres split by tenant at values (4), (7)"
ORDER = r"""\set t random(1, 9)
    begin;
    update tenants set orders = orders + 1 where id = :t;
    insert into orders (tenant) values (:t);
    commit;"""
# Nine rows limit the rate of orders, so only their reads make a node busy enough for the balancer.
BUSY_ORDER = ORDER + "\nselect orders from tenants where id = :t;" * 20
ORDERS_ARE_COUNTED = """select count(*) from tenants
    where orders <> (select count(*) from orders where tenant = tenants.id)"""
# TPC-C's consistency conditions 1 to 4, 8 and 9, and one over all warehouses.
CONDITIONS = """select
    (select bool_and(ytd = (select sum(ytd) from district where w = h.id)
        and ytd - 300000 = (select coalesce(sum(amount), 0) from history where w = h.id))
        from warehouse h),
    (select bool_and(next_order - 1 = (select max(id) from sale where w = t.w and d = t.id)
        and ytd - 30000 = (select coalesce(sum(amount), 0) from history where w = t.w and d = t.id))
        from district t),
    (select count(*) from new_sale) = (select count(*) from sale where carrier is null),
    (select sum(next_order - 1) from district) = (select count(*) from sale),
    (select sum(lines) from sale) = (select count(*) from sale_line),
    (select sum(payments - 1) from buyer) = (select count(*) from history)"""
# What a client may be told while nodes die.
LOSSES = re.compile(
    "unknown whether|was lost|could not serialize|backend died|closed the conn|refused|"
    "could not create connection|results are incomplete|not committed|terminating conn"
)
Rows = list[tuple[Any, ...]]


def url(node: Node) -> str:
    return f"postgresql://root@{node.at['postgres']}/postgres"


def connect(node: Node) -> psycopg.Connection:
    return psycopg.connect(url(node), autocommit=True, prepare_threshold=0, connect_timeout=30)


def rows(session: psycopg.Connection, statement: str, *values: object) -> Rows:
    cursor = session.execute(statement.encode(), values or None, prepare=bool(values))
    return cursor.fetchall() if cursor.description else []


def ask(node: Node, statement: str) -> Rows:
    with connect(node) as session:
        return rows(session, statement)


def code_of(session: psycopg.Connection, statement: str, *values: object) -> str | None:
    try:
        rows(session, statement, *values)
    except psycopg.Error as error:
        return error.sqlstate or "closed"
    return None


def state_of(node: Node) -> str:
    return str(ask(node, "select state from quorate_homes")[0][0])


def await_leaders(cluster: Cluster, count: int) -> None:
    def leaders() -> set[str]:
        return {leader for leader, _ in cluster.groups(cluster.nodes[0], "tables").values()}

    until(lambda: len(leaders()) >= count, TIMEOUT, "the leaders do not spread")


def restart(node: Node) -> None:
    node.start()
    until(node.is_ready, TIMEOUT, f"{node.name} is not ready")


@contextlib.contextmanager
def loading(nodes: list[Node], script: str, *options: str) -> Iterator[list[str]]:
    """Runs pgbench at each node again and again. Yields the errors that its clients get."""
    stop, errors = threading.Event(), list[str]()

    def load(node: Node) -> None:
        command = ["pgbench", "-n", "-f", "-", "-M", "prepared", "-T", "4", *options, url(node)]
        while not stop.is_set():
            done = subprocess.run(command, input=script, text=True, check=False, capture_output=True)
            errors.extend(line for line in done.stderr.splitlines() if "error" in line)
            time.sleep(0.5 if done.returncode else 0)

    with ThreadPoolExecutor(len(nodes)) as pool:
        loads = [pool.submit(load, node) for node in nodes]
        try:
            yield errors
        finally:
            stop.set()
    for done in loads:
        done.result()


def check_blocks(cluster: Cluster, session: psycopg.Connection) -> None:
    """What a block has set before its first row holds at the node of that row."""
    state = """update tenants set orders = orders where id = %s returning now(), current_user,
        current_setting('app.tenant'), current_setting('work_mem')"""
    for tenant in [1, 4, 7] * 3:
        rows(session, f"set work_mem = '{tenant}MB'")
        rows(session, "begin")
        rows(session, "set local role clerk")
        first = "select now(), set_config('app.tenant', %s, true)"
        ((now, _),) = rows(session, first, str(tenant))
        equal(rows(session, state, tenant), [(now, "clerk", str(tenant), f"{tenant}MB")])
        shown = f"select state from pg_stat_activity where pid = {session.info.backend_pid}"
        equal(ask(cluster.nodes[0], shown), [("idle in transaction",)])
        rows(session, "commit")
        equal(rows(session, "select current_user, current_setting('app.tenant')"), [("root", "")])
        rows(session, "begin read only")
        equal(code_of(session, state, tenant), "25006")
        rows(session, "rollback")


def check_pipelines(session: psycopg.Connection) -> None:
    """Requests behind a redirected one run once and in order, however many there are."""
    insert = "insert into orders (tenant, note) values (%s, %s) returning tenant, id"
    for size in (10, 1_500):
        tenants = [1, 4, 7] * 400
        with session.pipeline() as pipeline:
            cursors = []
            for place, tenant in enumerate(tenants):
                cursors.append(session.execute(insert, [tenant, "x" * size]))
                if place % 50 == 0:
                    pipeline.sync()
        found = [row for cursor in cursors for row in cursor.fetchall()]
        equal([tenant for tenant, _ in found], tenants)
        equal(rows(session, "select lastval()"), [(found[-1][1],)])
        equal(sorted(rows(session, "delete from orders returning tenant, id")), sorted(found))


def check_deadlock(one: psycopg.Connection, other: psycopg.Connection) -> None:
    update = "update tenants set orders = orders where id = %s"
    for session, tenant in ((one, 1), (other, 7)):
        rows(session, "begin")
        rows(session, update, tenant)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(code_of, one, update, 7)
        time.sleep(0.5)
        equal((code_of(other, update, 1), waiting.result(20)), ("40P01", None))
        rows(other, "rollback")
        waiting = pool.submit(code_of, other, update, 1)
        time.sleep(0.5)
        other.cancel()
        equal(waiting.result(20), "57014")
    rows(one, "rollback")


def check_lock_after_wide_commit(one: psycopg.Connection, other: psycopg.Connection) -> None:
    """A lock counts from its last holder's commit, which the clock of one group may not show."""
    with ThreadPoolExecutor() as pool:
        for _ in range(10):
            rows(one, "begin; select from tenants for share")
            rows(one, "update tenants set orders = 0 where id = 1")
            rows(other, "begin")
            waiting = pool.submit(code_of, other, "update tenants set orders = 0 where id = 4")
            time.sleep(0.1)
            rows(one, "commit")
            equal(waiting.result(20), None)
            rows(other, "select from tenants where id = 7")
            # This rules out a replay, which would hide a refused commit.
            rows(other, "prepare p as select 1; deallocate p")
            equal(code_of(other, "commit"), None)


def check_queue(node: Node) -> None:
    """The index lies in the home, whose clock is behind the last change of the jobs."""
    with connect(node) as session:
        rows(session, JOBS)
        rows(session, "alter table jobs split at values (4)")
        take = "select id from jobs where state = 'new' order by id limit 1 for update skip locked"
        for _ in range(8):
            rows(session, "update jobs set tries = 1")
            equal(rows(session, take), [(4,)])
        rows(session, "drop table jobs")


def check_numbers(session: psycopg.Connection) -> None:
    """A redirected insert leaves no number behind at the node that has refused it."""
    insert = "insert into orders (tenant) values (%s) returning id"
    numbers = [rows(session, insert, tenant)[0][0] for tenant in [1, 4, 7] * 6]
    equal(numbers, sorted(numbers))
    rows(session, "delete from orders")


def check_children(one: psycopg.Connection, other: psycopg.Connection) -> None:
    """A child from before its parent's lock is not taken for a new one by another group's clock."""
    for tenant in (4, 7):
        rows(other, "insert into orders (tenant) values (%s)", tenant)
        rows(one, "begin")
        rows(one, f"select from tenants where id = {tenant} for update")
        rows(one, "select from tenants where id = 1")
        rows(one, f"select * from orders where tenant = {tenant}")
        rows(other, "update orders set note = 'paid' where tenant = %s", tenant)
        equal(code_of(one, "commit"), None)
    rows(one, "delete from orders")


def check_notice(session: psycopg.Connection) -> None:
    notices: list[str | None] = []
    session.add_notice_handler(lambda notice: notices.append(notice.message_primary))
    rows(session, "create table carts (id int primary key, tenant int)")
    rows(session, SPLIT)
    equal(notices, ['table "carts" has no primary key that begins with "tenant", and stays'])


def a_redirected_session_behaves_as_one_session() -> None:
    with Cluster(*PLACE, 3) as cluster:
        first = cluster.nodes[0]
        for node in cluster.nodes:
            check_queue(node)
        ask(first, f"{SCHEMA}; create role clerk; grant all on tenants to clerk")
        ask(first, SPLIT)
        await_leaders(cluster, 3)
        places = "select count(distinct groupid) from quorate_shards group by tablename, indexname"
        equal(ask(first, places), [(3,)] * 3)
        sessions = [connect(node) for node in cluster.nodes]
        for session in sessions:
            check_blocks(cluster, session)
        check_pipelines(sessions[0])
        check_numbers(sessions[0])
        check_children(*sessions[:2])
        check_notice(sessions[1])
        check_deadlock(*sessions[:2])
        for one, other in itertools.pairwise(sessions):
            check_lock_after_wide_commit(one, other)
        insert = "insert into orders (tenant) values (%s)"
        # The session is dormant at one of these nodes, and idle at the other one.
        for node in cluster.nodes[1:]:
            equal([code_of(sessions[0], insert, tenant) for tenant in (1, 4, 7)], [None] * 3)
            node.kill()
            time.sleep(5)
            equal([code_of(sessions[0], insert, tenant) for tenant in (1, 4, 7)], [None] * 3)
            restart(node)
            await_leaders(cluster, 3)
        equal(ask(first, "select count(*) from orders"), [(12,)])


def nine_warehouses_stay_consistent_through_kills_and_moves() -> None:
    sizes = ["warehouses=9", "customers=30", "items=1000"]
    with Cluster(*PLACE, 6) as cluster:
        first = cluster.nodes[0]
        load = ["psql", "-q", "-v", "ON_ERROR_STOP=1", "-f", str(BENCH / "orders_load.sql")]
        subprocess.run([*load, *(f"--set={size}" for size in sizes), url(first)], check=True)
        ask(first, """alter table district add foreign key (w) references warehouse;
            alter table history add id uuid default gen_random_uuid(), add primary key (w, id)""")
        ask(first, "alter database postgres split by w at values (2), (4), (5), (7), (8)")
        script, options = (BENCH / "orders_run.sql").read_text(), [f"-D{size}" for size in sizes]

        def progress(node: Node) -> None:
            def payments() -> int:
                with contextlib.suppress(psycopg.Error):
                    return int(ask(node, "select count(*) from history")[0][0])
                return 0

            least = until(payments, TIMEOUT, "nothing is paid") + 100
            until(lambda: payments() > least, TIMEOUT, "the orders have stopped")
            equal(ask(node, CONDITIONS), [(True,) * 6])

        with loading(cluster.nodes, script, "-c2", "--max-tries=10", *options) as errors:
            for number, (node, other) in enumerate(itertools.pairwise([*cluster.nodes, first]), 1):
                progress(other)
                warehouse = f"from values ({number}) before values ({number + 1})"
                ask(other, f"alter database postgres move by w {warehouse}")
                node.kill()
                progress(other)
                restart(node)
        equal([error for error in errors if not LOSSES.search(error)], [])
        for node in cluster.nodes:
            equal(ask(node, CONDITIONS), [(True,) * 6])


def a_busy_database_is_split_by_itself() -> None:
    with Cluster(*PLACE, 3, "--spread-seconds=3") as cluster:
        first = cluster.nodes[0]
        ask(first, SCHEMA)
        with loading(cluster.nodes, BUSY_ORDER, "-c4") as errors:
            places = "select count(distinct groupid) from quorate_shards"
            until(lambda: ask(first, places) == [(3,)], TIMEOUT, "it is not split")
            time.sleep(20)
            equal(state_of(first), "spread")
        equal((errors, ask(first, ORDERS_ARE_COUNTED)), ([], [(0,)]))


def a_split_that_does_not_help_is_undone() -> None:
    """No sample of commits shows that each transaction also reads all tenants."""
    script = BUSY_ORDER + "\nselect sum(orders) from tenants;" * 8
    with Cluster(*PLACE, 3, "--spread-seconds=3") as cluster:
        first = cluster.nodes[0]
        ask(first, SCHEMA)
        with loading(cluster.nodes, script, "-c4") as errors:
            until(lambda: state_of(first) == "spread", TIMEOUT, "it is not split")
            until(lambda: state_of(first) == "whole", TIMEOUT, "it stays split")
            time.sleep(20)
            equal(state_of(first), "whole")
        equal((errors, ask(first, ORDERS_ARE_COUNTED)), ([], [(0,)]))


def a_restored_database_goes_on_with_later_stamps() -> None:
    with Cluster(*PLACE, 3) as cluster:
        first, backup = cluster.nodes[0], cluster.directory / "backup"
        ask(first, SCHEMA)
        ask(first, SPLIT)
        count = "select count(*) from orders"
        with loading(cluster.nodes, ORDER):
            until(lambda: ask(first, count)[0][0] > 200, TIMEOUT, "there are no orders")
            first.save(backup)
        cluster.restore(backup)
        ((restored,),) = ask(first, count)
        assert restored > 200, restored
        with loading(cluster.nodes, ORDER) as errors:
            until(lambda: ask(first, count)[0][0] > restored + 200, TIMEOUT, "no orders follow")
        equal((errors, ask(first, ORDERS_ARE_COUNTED)), ([], [(0,)]))


CHECKS = {
    "sessions": a_redirected_session_behaves_as_one_session,
    "orders": nine_warehouses_stay_consistent_through_kills_and_moves,
    "load": a_busy_database_is_split_by_itself,
    "undo": a_split_that_does_not_help_is_undone,
    "backup": a_restored_database_goes_on_with_later_stamps,
}

# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
run([CHECKS[CHECK]])
