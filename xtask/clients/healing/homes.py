"""Databases move between home groups, and their sessions follow them.

Usage: homes.py CHECK QUORATE DIRECTORY FIRST_PORT. CHECK is sessions, pauses, tenants, load,
backup, revive or revive-first. Needs haproxy and pgbench. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import contextlib
import itertools
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import psycopg
from nodes import HOST, Cluster, Node, until
from report import equal, run

CHECK, PLACE = sys.argv[1], (sys.argv[2], sys.argv[3], int(sys.argv[4]))
TIMEOUT = 180
PASSWORD = "secret"
SCHEMA = """
    create table orders (id bigserial primary key, token bigint);
    create table totals (orders bigint);
    insert into totals values (0);
    grant all on orders, orders_id_seq, totals to clerk"""
AUDIT = "select array(select token from orders order by token), (select orders from totals)"
ORDER = "insert into orders (token) values ({}); update totals set orders = orders + 1"
Rows = list[tuple[Any, ...]]


def connect(address: str, database: str = "postgres", user: str = "root") -> psycopg.Connection:
    url = f"postgresql://{user}:{PASSWORD}@{address}/{database}"
    return psycopg.connect(url, autocommit=True, prepare_threshold=0, connect_timeout=30)


def rows(session: psycopg.Connection, statement: str) -> Rows:
    cursor = session.execute(statement.encode(), prepare=False)
    return cursor.fetchall() if cursor.description else []


def ask(node: Node, statement: str, database: str = "postgres") -> Rows:
    with connect(node.at["postgres"], database) as session:
        return rows(session, statement)


def code_of(session: psycopg.Connection, statement: str, prepare: bool = True) -> str | None:
    try:
        session.execute(statement.encode(), prepare=prepare)
    except psycopg.Error as error:
        return error.sqlstate or "closed"
    return None


def answers(node: Node, database: str) -> bool:
    with contextlib.suppress(psycopg.Error):
        return bool(ask(node, "table totals", database))
    return False


def admin(node: Node, *words: str) -> tuple[int, str]:
    command = [PLACE[0], *words, "--endpoints", node.at["etcd"]]
    done = subprocess.run(command, check=False, capture_output=True, text=True, input=PASSWORD)
    return done.returncode, done.stdout + done.stderr


def create(node: Node, databases: list[str]) -> None:
    ask(node, "create role clerk")
    for database in databases:
        ask(node, f"create database {database}")
        ask(node, SCHEMA, database)


def home_of(node: Node, database: str) -> str:
    ((group, state),) = ask(node, f"select groupid, state from quorate_homes where datname = '{database}'")
    equal(state, "whole")
    return str(group)


def leader_of(cluster: Cluster, database: str) -> Node:
    """The node that has been answering a proxy's check for this database for three seconds."""

    def leaders() -> list[Node]:
        running = [node for node in cluster.nodes if node.process.poll() is None]
        return [node for node in running if node.passes(f"leader/tables?database={database}")]

    def settled() -> Node | None:
        before = leaders()
        time.sleep(3)
        return before[0] if len(before) == 1 and before == leaders() else None

    return until(settled, TIMEOUT, f"{database} has no leader")


def restart(node: Node) -> None:
    node.start()
    until(node.is_ready, TIMEOUT, f"{node.name} is not ready")


def check_identity(cluster: Cluster, session: psycopg.Connection) -> None:
    """Other sessions see one session with the client's address, and can stop its statement."""
    pid, (port,) = session.info.backend_pid, rows(session, "select inet_client_port()")[0]
    equal(rows(session, "select pg_backend_pid(), current_user"), [(pid, "clerk")])
    with ThreadPoolExecutor() as pool:
        for node in [*cluster.nodes, None]:
            sleeping = pool.submit(code_of, session, "select pg_sleep(100)")
            shown = f"select client_port, state from pg_stat_activity where pid = {pid}"
            watcher = node or cluster.nodes[0]
            until(lambda at=watcher, q=shown: ask(at, q) == [(port, "active")], 20, "it is not shown")
            if node:
                equal(ask(node, f"select pg_cancel_backend({pid})"), [(True,)])
            else:
                session.cancel()
            equal(sleeping.result(20), "57014")


def check_copy(session: psycopg.Connection) -> None:
    lines = 200_000
    rows(session, "begin")
    with session.cursor().copy("copy orders (token) from stdin") as copy:
        copy.write("123456789012\n" * lines)
    with session.cursor().copy("copy (select token from orders where token > 99) to stdout") as copy:
        equal(sum(1 for _ in copy), lines)
    rows(session, "rollback")


def a_moved_session_behaves_as_one_session() -> None:
    with Cluster(*PLACE, 3) as cluster:
        first = cluster.nodes[0]
        create(first, ["shop"])
        for words in ("user add root", "user grant-role root root", "auth enable"):
            equal(admin(first, *words.split())[0], 0)
        ask(first, f"create user ann password '{PASSWORD}' in role clerk")
        sessions = {node: connect(node.at["postgres"], "shop", "ann") for node in cluster.nodes}
        pinned = {node: connect(node.at["postgres"], "shop") for node in cluster.nodes}
        insert, ports = "insert into orders (token) values (1)", {}
        for node, session in sessions.items():
            rows(session, "set role clerk; set work_mem = '7MB'")
            equal(code_of(session, insert), None)
            ports[node] = rows(session, "select inet_client_port()")[0][0]
            rows(pinned[node], "create temporary table notes as select 1")
        for _ in range(2):
            ask(first, "alter database shop move")
            leader = leader_of(cluster, "shop")
            for number, (node, session) in enumerate(sessions.items(), 1):
                state = "select lastval(), current_setting('work_mem'), inet_client_port()"
                equal(rows(session, "table totals"), [(0,)])
                equal(rows(session, state), [(number, "7MB", ports[node])])
                equal(rows(pinned[node], "table notes"), [(1,)])
        gateway, other = (node for node in cluster.nodes if node is not leader)
        session = sessions[gateway]
        check_identity(cluster, session)
        check_copy(session)
        equal(code_of(session, "set is_superuser = on"), "55P02")
        with connect(gateway.at["postgres"], "shop") as listener:
            late = "begin isolation level repeatable read; table totals; listen orders; commit"
            equal(code_of(listener, late, prepare=False), "0A000")
            rows(listener, "begin; table totals; listen orders; commit")
            rows(listener, "do 'begin listen others; end'")

        rows(sessions[other], "begin; update totals set orders = 1")
        leader.kill()
        until(lambda: answers(gateway, "shop"), TIMEOUT, "no failover")
        equal(code_of(session, insert), None)
        equal([code_of(sessions[other], insert) for _ in range(2)], ["40001", "25P02"])
        equal(rows(sessions[other], "rollback") + rows(sessions[other], "table totals"), [(0,)])
        restart(leader)
        leader_of(cluster, "shop")
        check_identity(cluster, session)
        ask(first, "revoke insert on orders from clerk", "shop")
        equal(code_of(session, insert), "42501")

        def events() -> list[str]:
            lines = (line for node in cluster.nodes for line in node.log.read_text().splitlines())
            own = (line for line in lines if f'address="{HOST}:{ports[gateway]}"' in line)
            return sorted(line.split('"')[1] for line in own if 'user="ann"' in line)

        until(lambda: len(events()) > 1, 20, "the audit log lacks an event")
        equal(events(), ["access", "login"])
        with connect(gateway.at["postgres"], "shop") as last:
            rows(last, "select")
            with socket.socket(fileno=os.dup(last.fileno())) as raw:
                raw.settimeout(20)
                raw.sendall(b"X\0\0\0\4")
                equal(raw.recv(100), b"")
        ask(other, f"select pg_terminate_backend({session.info.backend_pid})")
        until(lambda: code_of(session, "select") in ("57P01", "closed"), 20, "it goes on")


def a_paused_node_commits_nothing_late_and_keeps_no_locks() -> None:
    with Cluster(*PLACE, 3) as cluster:
        create(cluster.nodes[0], ["shop"])
        ask(cluster.nodes[0], "alter database shop move")
        leader = leader_of(cluster, "shop")
        gateway = next(node for node in cluster.nodes if node is not leader)
        lone, block = (connect(gateway.at["postgres"], "shop") for _ in range(2))
        equal(rows(lone, "table totals"), [(0,)])
        rows(block, "begin; set role clerk; commit and chain; insert into orders (token) values (1)")
        leader.pause()
        with ThreadPoolExecutor() as pool:
            statements = ["update totals set orders = 1", "commit"]
            codes = pool.map(code_of, [lone, block], statements, [False, False])
            equal(list(codes), ["40003", "40003"])
        until(lambda: answers(gateway, "shop"), TIMEOUT, "no failover")
        rows(lone, "update totals set orders = 2")
        leader.go_on()
        leader = leader_of(cluster, "shop")
        equal(rows(block, f"{AUDIT}, current_user"), [([], 2, "clerk")])

        gateway = next(node for node in cluster.nodes if node is not leader)
        holder = connect(gateway.at["postgres"], "shop")
        rows(holder, "begin; update totals set orders = 3")
        gateway.pause()
        ask(leader, "set lock_timeout = '30s'; update totals set orders = 4", "shop")
        gateway.go_on()
        assert code_of(holder, "commit") in ("40001", "40003")
        equal(ask(leader, "table totals", "shop"), [(4,)])


class Writer(threading.Thread):
    """Sends orders, and notes what it was told of each."""

    def __init__(self, address: str, database: str, first_token: int) -> None:
        super().__init__(daemon=True)
        self.address, self.database, self.tokens = address, database, itertools.count(first_token)
        self.committed: set[int] = set()
        self.unknown: set[int] = set()
        self.failure: BaseException | None = None
        self.is_stopped = False

    def run(self) -> None:
        while not self.is_stopped:
            try:
                with connect(self.address, self.database) as session:
                    rows(session, "set role clerk")
                    while not self.is_stopped:
                        self.order(session, next(self.tokens))
                        time.sleep(0.1)
            except psycopg.OperationalError:
                time.sleep(0.2)
            except (psycopg.Error, AssertionError) as failure:
                self.failure = failure
                return

    def order(self, session: psycopg.Connection, token: int) -> None:
        try:
            with session.transaction():
                insert = "insert into orders (token) values (%s) returning current_user"
                equal(session.execute(insert, [token]).fetchall(), [("clerk",)])
                session.execute("update totals set orders = orders + 1")
                if token % 4 == 0:
                    session.execute("select pg_notify('orders', %s)", [str(token)])
                self.unknown.add(token)
            self.committed.add(token)
        except psycopg.errors.SerializationFailure:
            self.unknown.discard(token)
        except psycopg.errors.StatementCompletionUnknown:
            pass


@contextlib.contextmanager
def one_address(cluster: Cluster, nodes: list[Node]) -> Iterator[str]:
    address, settings = f"{HOST}:{cluster.first_port}", cluster.directory / "haproxy.cfg"
    lines = ["listen sql", f"bind {address}", "timeout connect 2s", "timeout client 5m",
             "timeout server 5m", "option redispatch", "option httpchk GET /readyz"]
    for node in nodes:
        check = f"check port {node.at['admin'].split(':')[1]} inter 500"
        lines.append(f"server {node.name} {node.at['postgres']} {check}")
    settings.write_text("\n".join([*lines, ""]))
    with subprocess.Popen(["haproxy", "-q", "-f", settings]) as proxy:
        try:
            yield address
        finally:
            proxy.kill()


@contextlib.contextmanager
def writing(address: str, databases: list[str]) -> Iterator[list[Writer]]:
    writers = [Writer(address, name, first) for name in databases for first in (0, 10**9)]
    for writer in writers:
        writer.start()
    try:
        yield writers
    finally:
        for writer in writers:
            writer.is_stopped = True
    for writer in writers:
        writer.join(TIMEOUT)
        assert not writer.is_alive() and not writer.failure, f"{writer.database}: {writer.failure}"


def progress(writers: list[Writer]) -> None:
    """Waits until each writer has committed some more orders."""
    for writer, before in [(writer, len(writer.committed)) for writer in writers]:
        until(lambda one=writer, least=before + 5: one.failure or len(one.committed) > least,
              TIMEOUT, f"{writer.database} commits nothing")


def audit(node: Node, database: str, least: set[int], most: set[int]) -> None:
    ((tokens, total),) = ask(node, AUDIT, database)
    equal((len(set(tokens)), total), (len(tokens), len(tokens)))
    assert least <= set(tokens), f"{database} has lost {sorted(least - set(tokens))}"
    assert set(tokens) <= most, f"{database} has the refused {sorted(set(tokens) - most)}"


def of_database(writers: list[Writer], database: str, fate: str) -> set[int]:
    return {token for one in writers if one.database == database for token in set(getattr(one, fate))}


def nine_tenants_lose_nothing_while_the_cluster_grows_and_nodes_die() -> None:
    tenants = [f"tenant{number}" for number in range(9)]
    with Cluster(*PLACE, 3) as cluster:
        first, new = cluster.nodes[0], [Node(cluster, number) for number in (4, 5, 6)]
        create(first, tenants)
        with one_address(cluster, cluster.nodes + new) as address, writing(address, tenants) as writers:
            for tenant in tenants[:3]:
                progress(writers)
                ask(first, f"alter database {tenant} move")
            for node in new:
                cluster.nodes.append(node)
                node.launch("join", "--from", first.at["etcd"])
                until(node.is_ready, TIMEOUT, f"{node.name} does not join")
            for tenant in tenants:
                ask(first, f"alter database {tenant} move")
            equal(len({home_of(first, tenant) for tenant in tenants}), 5)
            # Each node is the gateway of some sessions, and all but one lead a home.
            for tenant in tenants[:2]:
                progress(writers)
                leader = leader_of(cluster, tenant)
                leader.kill()
                progress(writers)
                restart(leader)
            progress(writers)
        for node, tenant in zip(itertools.cycle(cluster.nodes), tenants):
            audit(node, tenant, *(of_database(writers, tenant, it) for it in ("committed", "unknown")))


def busy_databases_move_apart_by_themselves() -> None:
    tenants = ["one", "two", "three"]
    with Cluster(*PLACE, 3, "--spread-seconds=3") as cluster:
        first = cluster.nodes[0]
        create(first, tenants)
        stop = threading.Event()

        def load(node: Node, tenant: str) -> int:
            """Returns the number of orders. pgbench fails if one does."""
            url, orders = f"postgresql://root@{node.at['postgres']}/{tenant}", 0
            while not stop.is_set():
                command = ["pgbench", "-n", "-f", "-", "-M", "prepared", "-c", "4", "-t", "500", url]
                script = "insert into orders (token) values (1);"
                subprocess.run(command, input=script, text=True, check=True, capture_output=True)
                orders += 2_000
            return orders

        with ThreadPoolExecutor() as pool:
            loads = [pool.submit(load, *pair) for pair in zip(cluster.nodes, tenants)]
            try:
                homes = "select distinct groupid from quorate_homes where state = 'whole' and datname <> 'postgres'"
                until(lambda: len(ask(first, homes)) > 1, TIMEOUT, "no database moves")
            finally:
                stop.set()
        for tenant, done in zip(tenants, loads):
            equal(ask(first, "select count(*) from orders", tenant), [(done.result(),)])


def run_ahead(node: Node, database: str) -> None:
    """Each commit advances the clock of the database's home."""
    with connect(node.at["postgres"], database) as session:
        for _ in range(2_000):
            session.execute("update totals set orders = orders")


def a_backup_has_each_database_at_one_instant() -> None:
    tenants = ["ahead", "behind", "unmoved"]
    with Cluster(*PLACE, 3) as cluster:
        first, backup = cluster.nodes[0], cluster.directory / "backup"
        create(first, tenants)
        for tenant in tenants[:2]:
            ask(first, f"alter database {tenant} move")
        run_ahead(first, "ahead")
        with writing(first.at["postgres"], tenants) as writers:
            progress(writers)
            before = {tenant: of_database(writers, tenant, "committed") for tenant in tenants}
            first.save(backup)
        cluster.restore(backup)
        for node, tenant in itertools.product(cluster.nodes, tenants):
            audit(node, tenant, before[tenant], of_database(writers, tenant, "unknown"))
        equal(len({home_of(first, tenant) for tenant in tenants}), 3)
        with writing(first.at["postgres"], tenants) as writers:
            progress(writers)


def settled_voters(cluster: Cluster, homes: dict[str, str]) -> dict[str, set[str]]:
    def settled() -> dict[str, set[str]] | None:
        before = cluster.groups(cluster.nodes[0], "tables")
        time.sleep(5)
        voters = {name: set(before[group][1]) for name, group in homes.items()}
        is_placed = all(len(names) == 3 for names in voters.values())
        return voters if is_placed and before == cluster.groups(cluster.nodes[0], "tables") else None

    return until(settled, TIMEOUT, "the groups do not come to rest")


def check_revive(candidates: list[str]) -> None:
    """The home of a candidate loses a part of its orders. A database far ahead keeps all of its own."""
    tenants = [f"tenant{number}" for number in range(4)]
    with Cluster(*PLACE, 5, "--non-voting-copies=false") as cluster:
        first = cluster.nodes[0]
        create(first, tenants)
        ask(first, SCHEMA)
        for tenant in tenants:
            ask(first, f"alter database {tenant} move")
        homes = {tenant: home_of(first, tenant) for tenant in ["postgres", *tenants]}
        voters = settled_voters(cluster, homes)
        # Two nodes that are the majority of one home, but not of another one.
        hurt, healthy, names = next(
            (hurt, healthy, set(pair)) for hurt, healthy in itertools.product(candidates, tenants)
            for pair in itertools.combinations(sorted(voters[hurt]), 2)
            if not set(pair) <= voters[healthy] and (hurt == "postgres" or not set(pair) <= voters["postgres"]))
        lost = [node for node in cluster.nodes if node.name in names]
        (late,) = (node for node in cluster.nodes if node.name in voters[hurt] - names)
        ask(first, f"alter table totals move to group {homes[healthy]}", hurt)
        ask(first, ORDER.format(1), hurt)
        run_ahead(first, healthy)
        # A replica gets the last entries within moments, and no call tells when.
        time.sleep(3)
        late.kill()
        for tenant in (hurt, healthy):
            until(lambda name=tenant: answers(lost[0], name), TIMEOUT, "no failover")
            for token in (2, 3):
                ask(lost[0], ORDER.format(token), tenant)
        for node in lost:
            node.kill()
        restart(late)
        for name in names:
            until(lambda name=name: admin(late, "member", "remove", name)[0] == 0
                  or name not in admin(late, "member", "list")[1].split(), TIMEOUT, f"{name} stays")
        status, said = admin(late, "revive")
        print(said, end="", flush=True)
        equal(status, 0)
        for node in (node for node in cluster.nodes if node not in lost):
            audit(node, hurt, {1}, {1})
            audit(node, healthy, {2, 3}, {2, 3})
        with writing(late.at["postgres"], ["postgres", *tenants]) as writers:
            progress(writers)


def revive_rolls_back_only_the_database_with_a_torn_transaction() -> None:
    check_revive([f"tenant{number}" for number in range(4)])


def a_revived_first_group_costs_other_homes_nothing() -> None:
    check_revive(["postgres"])


CHECKS = {
    "sessions": a_moved_session_behaves_as_one_session,
    "pauses": a_paused_node_commits_nothing_late_and_keeps_no_locks,
    "tenants": nine_tenants_lose_nothing_while_the_cluster_grows_and_nodes_die,
    "load": busy_databases_move_apart_by_themselves,
    "backup": a_backup_has_each_database_at_one_instant,
    "revive": revive_rolls_back_only_the_database_with_a_torn_transaction,
    "revive-first": a_revived_first_group_costs_other_homes_nothing,
}

# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
run([CHECKS[CHECK]])
