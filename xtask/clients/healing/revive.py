"""Groups lose their majority while a replica is behind, and `quorate revive` repairs the tables.

Usage: revive.py CHECK QUORATE DIRECTORY FIRST_PORT [ROWS]. CHECK is rollback, first-group, rebuild,
sequences, lost-table, two-survivors or copy. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import contextlib
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import psycopg
from nodes import Cluster, Node, until
from report import equal, run

CHECK, PLACE = sys.argv[1], (sys.argv[2], sys.argv[3], int(sys.argv[4]))
ROWS = int(sys.argv[5]) if len(sys.argv) > 5 else 50_000
TIMEOUT = 180
# The accounts from 2 on lie in another group than their index and the orders.
SCHEMA = f"""
    create table accounts (id int primary key, name text unique, money int);
    create table orders (id serial primary key, account int references accounts, item int);
    create index on orders (item);
    create table notes (id int primary key);
    insert into notes values (1);
    insert into accounts select n, 'a' || n, 1000 from generate_series(1, {ROWS}) n;
    insert into orders (account, item) select n, n from generate_series(1, 10) n"""
TRANSFER = "update accounts set money = money + case id when 1 then -10 else 10 end where id < 3"
Rows = list[tuple[Any, ...]]


def connect(node: Node) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://postgres@{node.at['postgres']}", autocommit=True)


def ask(node: Node, statement: str) -> Rows:
    with connect(node) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []


def error_of(node: Node, statement: str) -> str:
    try:
        ask(node, statement)
    except psycopg.Error as error:
        return str(error)
    return ""


def contents(node: Node) -> list[Rows]:
    """All rows, and some lookups in the indexes."""
    tables = [f"select * from {table} order by id" for table in ("accounts", "orders", "notes")]
    lookups = [f"select id from accounts where name = '{name}'" for name in ("a5", "b5", "new")]
    return [ask(node, one) for one in (*tables, *lookups, "select id from orders where item = 7")]


def command(node: Node, *words: str) -> list[str]:
    return [PLACE[0], *words, "--endpoints", node.at["etcd"]]


def attempt(node: Node, *words: str) -> tuple[int, str]:
    done = subprocess.run(command(node, *words), check=False, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def revive(node: Node, *words: str, status: int = 0) -> str:
    found, said = attempt(node, "revive", *words)
    print(said, end="", flush=True)
    assert found == status, said
    return said


def settle(cluster: Cluster, node: Node, factor: int) -> dict[str, list[str]]:
    """The voters of the groups of tables, once they have stopped changing."""

    def voters() -> dict[str, list[str]]:
        return {group: names for group, (_, names) in cluster.groups(node, "tables").items()}

    def settled() -> dict[str, list[str]] | None:
        before = voters()
        time.sleep(4)
        is_placed = all(len(names) == factor for names in before.values())
        return before if is_placed and before == voters() else None

    return until(settled, TIMEOUT, f"the tables have not {factor} replicas")


@contextlib.contextmanager
def shop(which: str = "max", factor: int = 3,
         copies: str = "false") -> Iterator[tuple[Cluster, str, list[Node]]]:
    """A cluster, the first (`min`) or second (`max`) group of the accounts, and its voters."""
    with Cluster(*PLACE, factor + 2, f"--non-voting-copies={copies}") as cluster:
        node = cluster.nodes[0]
        if factor != 3:
            until(lambda: attempt(node, "replicas", str(factor))[0] == 0, TIMEOUT, "no new factor")
        ask(node, SCHEMA)
        ask(node, "alter table accounts split at values (2)")
        shards = f"select {which}(groupid) from quorate_shards where tablename = 'accounts'"
        group = str(ask(node, shards)[0][0])
        voters = settle(cluster, node, factor)[group]
        yield cluster, group, [one for one in cluster.nodes if one.name in voters]


def sparing(cluster: Cluster, first: str, table: str) -> tuple[Node, list[Node], str]:
    """One voter of the first group, the other two, and a group of the table that survives these."""
    shards = f"select max(groupid) from quorate_shards where tablename = '{table}'"
    voters = settle(cluster, cluster.nodes[0], 3)
    other = str(ask(cluster.nodes[0], shards)[0][0])
    nodes = [one for one in cluster.nodes if one.name in voters[first]]
    late, *lost = sorted(nodes, key=lambda one: one.name not in voters[other])
    assert not all(one.name in voters[other] for one in lost), "both groups have the same voters"
    return late, lost, other


def fall_behind(late: Node, other: Node) -> None:
    # A replica gets the last entries within moments, and no call tells when.
    time.sleep(3)
    late.kill()
    until(lambda: not error_of(other, "select count(*) from accounts"), TIMEOUT, "no failover")


def write(node: Node) -> None:
    """Twelve commits in both groups, the last one large."""
    for _ in range(10):
        ask(node, TRANSFER)
    ask(node, f"""insert into accounts values ({ROWS + 1}, 'new', 0);
                  insert into orders (account, item) values ({ROWS + 1}, 7)""")
    ask(node, "update accounts set name = 'b' || id where id > 1")


def restart(*nodes: Node) -> None:
    for node in nodes:
        node.start()
    for node in nodes:
        until(lambda node=node: attempt(node, "put", "back", "yes")[0] == 0, TIMEOUT, "it is down")


def lose(lost: list[Node], *late: Node) -> None:
    for node in lost:
        node.kill()
    restart(*late)
    assert "does not answer" in revive(late[0], status=1)
    for node in lost:

        def is_removed(name: str = node.name) -> bool:
            attempt(late[0], "member", "remove", name)
            status, said = attempt(late[0], "member", "list")
            return status == 0 and name not in said.split()

        until(is_removed, TIMEOUT, f"{node.name} cannot be removed")


def check_recovered(cluster: Cluster, lost: list[Node], expected: list[Rows]) -> None:
    left = [node for node in cluster.nodes if node not in lost]
    for node in left:
        assert contents(node) == expected, f"{node.name} has other rows"
    assert "foreign key" in error_of(left[0], f"insert into orders (account) values ({ROWS + 1})")
    for node in left:
        ask(node, f"{TRANSFER}; insert into orders (account) values (5)")
    assert "no repair is due" in revive(left[0])
    settle(cluster, left[0], len(left))
    for node in left:
        equal(ask(node, "select sum(money) from accounts"), [(1000 * ROWS,)])


def an_interrupted_revive_rolls_torn_transactions_back() -> None:
    with shop() as (cluster, group, (late, *lost)):
        expected = contents(late)
        fall_behind(late, lost[0])
        write(lost[0])
        ask(lost[0], "drop table notes; create table later (id int)")
        lose(lost, late)
        assert "no group 999" in revive(late, "999", status=1)
        with subprocess.Popen(command(late, "revive"), stdout=subprocess.PIPE, text=True) as first:
            assert any(line.startswith(f"group {group} continues") for line in first.stdout or [])
            first.kill()
        # The coordinator dies once it has stored its plan.
        with subprocess.Popen(command(late, "revive"), stdout=subprocess.DEVNULL) as second:
            while "repairing the tables" not in late.log.read_text(errors="replace"):
                assert second.poll() is None, "the repair has not begun"
                time.sleep(0.002)
            late.kill()
            second.kill()
        restart(late)
        until(lambda: "quorate revive" in error_of(late, "table accounts"), TIMEOUT, "no fence")
        said = revive(late)
        assert "not repaired" not in said, said
        check_recovered(cluster, lost, expected)
        assert "does not exist" in error_of(late, "table later")


def the_first_group_is_revived_by_its_number() -> None:
    with shop("min") as (cluster, group, (late, *lost)):
        expected = contents(late)
        fall_behind(late, lost[0])
        write(lost[0])
        ask(lost[0], "truncate accounts cascade")
        session = connect(next(node for node in cluster.nodes if node not in (late, *lost)))
        groups = cluster.groups(lost[0], "tables")
        lose(lost, late)
        said = ""
        for number, (_, voters) in groups.items():
            # A group that was changing its voters is revived together with the last named one.
            is_revived = f"group {number} continues" in said
            if all(node.name in voters for node in lost) and not is_revived:
                said += revive(late, number)
        assert f"group {group} continues" in said, said
        with session, contextlib.suppress(psycopg.OperationalError):
            session.execute("select 1")
            raise AssertionError("a session has outlived the repair")
        assert "needs no help" in revive(late, group, status=1)
        check_recovered(cluster, lost, expected)


def without_a_rollback_indexes_are_rebuilt_and_violations_listed() -> None:
    with shop() as (_, _, (late, *lost)):
        fall_behind(late, lost[0])
        write(lost[0])
        ask(lost[0], "update accounts set name = 'a6' where id = 1")
        lose(lost, late)
        said = revive(late, "--keep-commits", status=1)
        assert "may be half applied" in said and "(a6)" in said, said
        ask(late, "update accounts set name = 'a1' where id = 1")
        said = revive(late)
        assert "rebuilt index accounts_name_key" in said, said
        (line,) = [one for one in said.splitlines() if "1 rows violate foreign key orders_" in one]
        equal([row[1] for row in ask(late, line.split(": ")[-1])], [ROWS + 1])
        equal(contents(late)[3:6], [[(5,)], [], []])
        assert "foreign key" in error_of(late, f"insert into orders (account) values ({ROWS + 1})")
        ask(late, "insert into orders (account) values (5)")
        assert "no repair is due" in revive(late)


def commits_stay_if_none_is_torn_and_sequences_pass_their_rows() -> None:
    with shop("min") as (cluster, group, _):
        node = cluster.nodes[0]
        ask(node, "create table events (id serial primary key)")
        ask(node, "alter table events split at values (0)")
        late, lost, _ = sparing(cluster, group, "events")
        fall_behind(late, lost[0])
        ask(lost[0], "insert into events select from generate_series(1, 100)")
        lose(lost, late)
        said = revive(late)
        assert "no commit had to be" in said and "advanced sequence events_id_seq" in said, said
        ask(late, "insert into events default values")
        equal(ask(late, "select count(*) from events"), [(101,)])


def rows_of_a_lost_table_do_not_appear_in_the_next_one() -> None:
    with shop("min") as (cluster, group, _):
        create = "create table {} (id int primary key)"
        late, lost, other = sparing(cluster, group, "accounts")
        expected = contents(late)
        fall_behind(late, lost[0])
        ask(lost[0], create.format("lost"))
        ask(lost[0], "insert into lost select generate_series(1, 100)")
        ask(lost[0], f"alter table lost move to group {other}")
        lose(lost, late)
        revive(late, "--keep-commits")
        ask(late, create.format("next"))
        equal(ask(late, "table next"), [])
        check_recovered(cluster, lost, expected)


def the_more_current_of_two_survivors_wins() -> None:
    with shop(factor=5) as (cluster, group, (older, newer, *lost)):
        fall_behind(older, newer)
        ask(newer, TRANSFER)
        expected = contents(newer)
        fall_behind(newer, lost[0])
        # After 30 s, another node would take the place of the older one.
        ask(lost[0], TRANSFER)
        lose(lost, older, newer)
        assert f"group {group} continues with the replica of {newer.name}" in revive(older)
        check_recovered(cluster, lost, expected)


def a_non_voting_copy_has_what_the_last_voter_lacks() -> None:
    with shop("min", copies="true") as (cluster, group, _):
        late, lost, _ = sparing(cluster, group, "accounts")
        fall_behind(late, lost[0])
        write(lost[0])
        expected = contents(lost[0])
        for node in cluster.nodes:
            if node is not late:
                equal(contents(node), expected)
        lose(lost, late)
        said = revive(late)
        assert f"group {group} continues with the replica of" in said, said
        assert f"group {group} continues with the replica of {late.name}" not in said, said
        for node in cluster.nodes:
            if node not in lost:
                equal(contents(node), expected)


CHECKS = {
    "rollback": an_interrupted_revive_rolls_torn_transactions_back,
    "first-group": the_first_group_is_revived_by_its_number,
    "rebuild": without_a_rollback_indexes_are_rebuilt_and_violations_listed,
    "sequences": commits_stay_if_none_is_torn_and_sequences_pass_their_rows,
    "lost-table": rows_of_a_lost_table_do_not_appear_in_the_next_one,
    "two-survivors": the_more_current_of_two_survivors_wins,
    "copy": a_non_voting_copy_has_what_the_last_voter_lacks,
}

# A program that takes too long is asked to end, and ends its nodes.
signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
run([CHECKS[CHECK]])
