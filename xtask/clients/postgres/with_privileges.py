"""A generated matrix of roles, objects and statements is allowed and denied as by PostgreSQL 15.

Usage: with_privileges.py HOST:PORT… SEEDS=FIRST..END chooses the sets of roles, grants and policies.
Both servers must give the same rows or error, and show the same rows to a function in WHERE.
"""

import os
import pathlib
import random
import subprocess
import sys

import psycopg
from report import equal, run
from stock_server import BINARIES, stock_server

HOST, PORT = sys.argv[1].rsplit(":", 1)
SEEDS = range(*map(int, os.environ.get("SEEDS", "0..20").split("..")))
USERS = ["ann", "bob", "cat"]
GRANTEES = ["bob", "cat", "team", "public"]
OF_TABLES = ["select", "select", "insert", "update", "delete", "truncate", "references", "trigger", "all"]
OF_COLUMNS = ["select (id, author)", "insert (id, author)", "update (author)", "references (id)"]
WITH_COLUMNS = "notes events people staff plain invoked fenced stacked"
TABLES = "notes members remarks log logged audited app.items early late of_app counted calling defaulted"
ROUTINES = "count_notes all_notes notes_of_owner who app.one add_line write_line audit"
GRANTABLE = [
    *[(name, OF_TABLES + OF_COLUMNS) for name in WITH_COLUMNS.split()],
    *[(name, OF_TABLES) for name in TABLES.split()],
    *[(f"sequence {name}", ["usage", "select", "update"]) for name in ["numbers", "app.items_id_seq"]],
    *[(f"routine {name}", ["execute"]) for name in ROUTINES.split()],
    ("notes", ["update (level)"]),
    ("schema app", ["usage", "usage", "create"]),
    ("schema public", ["create"]),
    ("type mood", ["usage"]),
    ("database matrix", ["create", "temporary"]),
]
CONDITIONS = [
    "true",
    "author = current_user",
    "coalesce(level, 0) < 3",
    "id in (select note from members where name = current_user)",
    "exists (select from members where note = id)",
]


def lines(name):
    text = (pathlib.Path(__file__).parent / "privileges" / name).read_text()
    return [line for line in text.splitlines() if not line.startswith("--")]


def random_roles(draw):
    yield "create role team"
    for user in [*USERS, "dan"]:
        attributes = [one for one in ["noinherit", "createrole", "bypassrls"] if draw.random() < 0.15]
        yield f"create user {user} {' '.join(attributes)}"
    for user in USERS:
        if draw.random() < 0.5:
            yield f"grant team to {user}" + draw.choice(["", " with admin option"])
    for role in ["ann", "pg_read_all_data", "pg_write_all_data"]:
        if draw.random() < 0.1:
            yield f"grant {role} to cat"


def random_grants(draw):
    for name in ["view plain", "function who", "database matrix", "table app.items"]:
        if draw.random() < 0.3:
            yield f"alter {name} owner to {draw.choice(['bob', 'team'])}"
    for name, privileges in GRANTABLE:
        for _ in range(draw.randrange(2 * len(privileges) + 1)):
            grantee, privilege = draw.choice(GRANTEES), draw.choice(privileges)
            option = " with grant option" if grantee != "public" and draw.random() < 0.2 else ""
            yield f"grant {privilege} on {name} to {grantee}{option}"
        if draw.random() < 0.5:
            yield f"revoke {draw.choice(privileges)} on {name} from {draw.choice(['public', 'public', 'ann'])}"
    creator = f"alter default privileges for role {draw.choice(USERS)}"
    yield f"{creator} in schema app grant select on {draw.choice(['tables', 'sequences'])} to team"
    yield f"{creator} revoke execute on functions from public"


def random_policies(draw):
    for table in ["notes", "events", "people"]:
        for switch, share in [("enable", 0.7), ("force", 0.2)]:
            if draw.random() < share:
                yield f"alter table {table} {switch} row level security"
        for number in range(draw.randrange(1, 9)):
            command = draw.choice(["all", "all", "select", "insert", "update", "delete"])
            kind = "restrictive" if draw.random() < 0.2 else "permissive"
            policy = f"create policy p{number} on {table} as {kind} for {command} to {draw.choice(GRANTEES)}"
            if command != "insert":
                policy += f" using ({draw.choice(CONDITIONS)})"
            if command == "insert" or (command in ["all", "update"] and draw.random() < 0.5):
                policy += f" with check ({draw.choice(CONDITIONS)})"
            yield policy


def connect(server, user="postgres", database="matrix"):
    return psycopg.connect(server, user=user, dbname=database, autocommit=True, prepare_threshold=None)


def build(server, seed):
    with connect(server, database="postgres") as admin:
        for database in ["matrix", "moved"]:
            admin.execute(f"drop database if exists {database} with (force)")
            admin.execute(f"create database {database}")
        admin.execute("drop role if exists ann, bob, cat, dan, team")
    draw = random.Random(seed)
    with connect(server) as admin:
        for line in [*random_roles(draw), *lines("objects.sql"), *random_grants(draw), *random_policies(draw)]:
            admin.execute(line)


def answer(cursor, statement):
    if statement.startswith("copy"):
        with cursor.copy(statement) as copy:
            return sorted(copy.rows()) if "stdout" in statement else copy.write("8\tbob\n")
    cursor.execute(statement)
    while cursor.nextset():
        pass
    if statement.startswith("explain"):
        return "a plan"
    return sorted(map(repr, cursor.fetchall())) if cursor.description else cursor.statusmessage


def answers(server, user):
    notices = set()
    with connect(server, user) as connection:
        connection.add_notice_handler(lambda notice: notices.add(notice.message_primary))
        for statement in lines("statements.sql"):
            notices.clear()
            connection.execute("begin")
            try:
                rows = answer(connection.cursor(), statement)
                yield rows, sorted(one for one in notices if one.startswith("seen"))
            except psycopg.DatabaseError as error:
                yield error.sqlstate
            connection.execute("rollback")


def statements_are_allowed_and_denied_alike():
    differences, denied, count = [], 0, 0
    for seed in SEEDS:
        build(STOCK, seed)
        build(HERE, seed)
        for user in USERS:
            both = zip(lines("statements.sql"), answers(STOCK, user), answers(HERE, user), strict=True)
            for statement, wanted, got in both:
                count, denied = count + 1, denied + (wanted == "42501")
                if wanted != got:
                    differences.append(f"seed {seed}, {user}: {statement}: {got}, PostgreSQL {wanted}")
    print(f"{count} cases, {denied} denied", *differences, sep="\n", file=sys.stderr)
    assert count / 5 < denied < count * 4 / 5, "the matrix must allow some and deny some"
    equal(differences[:3], [])


def tool(name, server, database, *arguments, given=None):
    command = [BINARIES / name, *arguments, f"{server} user=postgres dbname={database}"]
    ended = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
    assert ended.returncode == 0 and not ended.stderr, ended.stderr
    return ended.stdout


def a_dump_has_all_owners_grants_and_policies():
    def dump(database):
        found = tool("pg_dump", STOCK, database, "-s").split(";\n")
        words = ["GRANT", "REVOKE", "OWNER TO", "POLICY", "SECURITY", "security_"]
        return {one for one in found if any(word in one for word in words) and "restrict" not in one}

    load = ["-qX", "-v", "ON_ERROR_STOP=1"]
    # PostgreSQL, too, cannot restore a materialized view over a table with forced row-level security.
    tool("psql", HERE, "moved", *load, given=tool("pg_dump", STOCK, "matrix", "--exclude-table-data=counted"))
    tool("psql", STOCK, "moved", *load, given=tool("pg_dump", HERE, "moved"))
    equal(dump("moved") ^ dump("matrix"), set())


def psql_lists_the_same():
    for command in ["\\du", "\\dp log", "\\dp plain", "\\ddp", "\\dn+", "\\dt"]:
        equal(*[tool("psql", one, "matrix", "-XAc", command) for one in (HERE, STOCK)])


with stock_server() as socket:
    STOCK, HERE = f"host={socket}", f"host={HOST} port={PORT}"
    run([statements_are_allowed_and_denied_alike, a_dump_has_all_owners_grants_and_policies, psql_lists_the_same])
