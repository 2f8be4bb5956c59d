"""`quorate import postgres`: the traps of logical replication, and everything that must stop it."""

import pathlib
import subprocess

from nodes import HOST, until
from postgres_servers import Postgres, assert_clean, assert_same, databases, psql, sql
from report import equal
from scene import Importer, certificate, fails, folder, mentions, quorate, run, succeeds

HERE = pathlib.Path(__file__).parent
TABLES = "select oid::regclass from pg_class where relkind = 'r' and oid > 16384"
ITEMS = "create table items (id int primary key, name text); insert into items values (1, 'a'), (2, 'b');"


def pair(script):
    old, new = databases(SERVER, CLUSTER)
    sql(old, script)
    return old, new


def following(old, new, *options):
    importer = Importer("postgres", old, new, *options)
    importer.wait_for("following")
    return importer


def refused(url, statement):
    try:
        sql(url, statement)
    except AssertionError as error:
        return str(error)
    raise AssertionError(f"{statement} succeeds")


def every_trap_arrives_as_it_is():
    old, new = pair((HERE / "traps.sql").read_text())
    name = old.rsplit("/", 1)[1]
    sql(old, f"alter database {name} set timezone = 'Asia/Kolkata'; alter database {name} set extra_float_digits = -3")
    mentions(succeeds("postgres", old, new, "--check"), "nothing stands in the way", "tsvector", "ALTER DATABASE")
    equal(sql(new, "select count(*) from pg_tables where schemaname !~ '^pg_|^information'"), "0")
    assert_clean(old, new)
    with following(old, new) as importer:
        sql(old, (HERE / "trap_changes.sql").read_text() + f"alter database {name} reset extra_float_digits;")
        importer.wait_for("; lag 0 B; the slot keeps")
        said = succeeds("postgres", old, new, "--finish")
        mentions(said, "checksums agree", "1 materialized view", "TABLE public.kinds has changed", "tsvector")
        importer.end(0)
    assert_clean(old, new)
    assert_same(old, new, [*sql(old, TABLES).splitlines(), "cheap"])
    equal(sql(new, "select length(body) from documents where id in (1, 30); table totals"), "16000\n16000\n3")
    after = "insert into orders (price) values (9) returning *; select nextval('unused'), max(id), one() from audit"
    equal(sql(new, after), sql(old, after))
    mentions(refused(new, "insert into orders (id, price) values (77, 1)"), "non-DEFAULT")
    mentions(refused(new, "insert into legacy values (3, -1)"), "check constraint")
    mentions(refused(new, "insert into parts values (3, 77)"), "foreign key")


def views_of_materialized_views_arrive():
    old, new = pair(ITEMS + """create materialized view totals as select count(*) from items;
        create materialized view report as select count * 2 as twice from totals;
        create view shown as select twice from report;""")
    following(old, new).kill()
    mentions(succeeds("postgres", old, new, "--finish"), "2 materialized views")
    equal(sql(new, "table shown"), "4")


def the_check_lists_every_obstacle_and_the_old_application_is_unharmed():
    with Postgres("wal_level=replica") as server:
        old, new = databases(server, CLUSTER)
        sql(old, ITEMS + """
            create table log (line text); insert into log values ('x');
            create table deferred (id int primary key deferrable);
            create table computed (n int, id int generated always as (n + 1) stored primary key);
            create unlogged table cache (id int primary key);
            create table prices (id int primary key, price money);
            create rule quiet as on delete to items do instead nothing;
            select lo_create(0);""")
        sql(new, "create table cache (id int)")
        for options in (["--check"], []):
            said = fails("postgres", old, new, *options)
            mentions(said, "wal_level", "large objects", "TABLE public.cache: it is unlogged", "already exists",
                     "TABLE public.prices", "RULE public.items quiet", "nothing was changed",
                     *(f"TABLE public.{table}: it has no replica identity" for table in ("log", "deferred", "computed")))
        sql(old, "update log set line = 'y'")
        assert_clean(old, new)
        equal(sql(new, "select string_agg(tablename, ' ') from pg_tables where schemaname = 'public'"), "cache")


def skipped_objects_stay_behind():
    old, new = pair(ITEMS + "create extension tablefunc; create table log (line text);")
    skips = ["--skip=EXTENSION tablefunc", "--skip=COMMENT EXTENSION tablefunc", "--skip=TABLE public.log"]
    mentions(fails("postgres", old, new, *skips, "--skip=TABLE nothing"), "names no object", "1 obstacle")
    with following(old, new, *skips):
        sql(old, "insert into log values ('x'); update log set line = 'y'; delete from items where id = 1")
    mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 1 table, 1 row")


def changed_columns_stop_the_import_until_both_sides_agree():
    old, new = pair(ITEMS)
    change = "alter table items drop name, add price int; create table late (id int primary key);"
    with following(old, new) as importer:
        sql(old, f"insert into items values (3, 'c'); {change} insert into items values (4, 40); insert into late values (1)")
        mentions(importer.end(1), "table public.items: its columns have changed", '"price" integer', "--abort")
    equal(sql(new, "select string_agg(name, '' order by id) from items"), "abc")
    sql(new, change.split(";")[0])
    mentions(fails("postgres", old, new, "--finish"), "table public.late: it is missing at Quorate")
    sql(new, change.split(";")[1])
    mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 2 tables, 5 rows")
    assert_same(old, new, ["items", "late"])


def a_missing_row_stops_the_import_and_abort_frees_the_old_server():
    old, new = pair(ITEMS)
    with following(old, new) as importer:
        sql(new, "delete from items where id = 2")
        sql(old, "update items set name = 'z' where id = 2")
        mentions(importer.end(1), "table public.items", "does not find the row \"id\" = '2'")
    other_old, other_new = databases(SERVER, CLUSTER)
    mentions(fails("postgres", other_old, new, "--abort"), "imports from another database")
    mentions(fails("postgres", old, other_new, "--abort"), "no import", "pg_drop_replication_slot")
    succeeds("postgres", old, new, "--abort")
    assert_clean(old, new)
    with following(other_old, other_new) as importer:
        succeeds("postgres", other_old, other_new, "--abort")
        importer.end(0)
    assert_clean(other_old, other_new)


def finish_refuses_differences_and_open_writers():
    old, new = pair(ITEMS)
    with following(old, new) as importer:
        sql(new, "update items set name = 'B' where id = 2")
        refusal = fails("postgres", old, new, "--finish")
        mentions(refusal, "table public.items: the checksums of its 2 rows differ")
        mentions(refusal, r'lacks the row that begins "2\t')
        sql(old, "update items set name = 'b' where id = 2")
        with subprocess.Popen(psql(old), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:
            print("begin; insert into items values (3, 'c') returning id;", file=writer.stdin, flush=True)
            equal(writer.stdout.readline(), "3\n")
            mentions(fails("postgres", old, new, "--finish"), "still written")
            writer.communicate("commit;")
        mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 1 table, 3 rows")
        importer.end(0)
    mentions(fails("postgres", old, new, "--finish"), "no import")


def a_second_importer_and_a_restart_of_the_old_server_double_nothing():
    old, new = pair("create table log (n int); alter table log replica identity full")
    rows = "".join(f"insert into log values ({number});" for number in range(200))
    with following(old, new) as first, Importer("postgres", old, new) as second:
        sql(old, rows)
        second.wait_for("another importer is at work")
        SERVER.control("restart")
        sql(old, rows)
        first.kill()
        sql(old, rows)
        second.wait_for(lambda: sql(new, "select count(*) from log") == "600")
        mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 1 table, 600 rows")


def a_slot_that_has_lost_changes_is_refused():
    old, new = pair(ITEMS)
    following(old, new).kill()
    slot = "from pg_replication_slots where database = current_database() and not temporary"
    until(lambda: sql(old, f"select active {slot}") == "f", 30, "the slot stays in use")
    sql(old, f"delete from items; select pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) {slot}")
    mentions(fails("postgres", old, new), "Quorate has only the changes before")
    sql(old, f"select pg_drop_replication_slot(slot_name) {slot}")
    mentions(fails("postgres", old, new, "--finish"), "is gone")
    succeeds("postgres", old, new, "--abort")
    assert_clean(old, new)


def a_table_that_is_truncated_after_the_snapshot_gets_another_one():
    old, new = pair(ITEMS + """create table large (id int primary key, filler text);
        insert into large select n, repeat('x', 1000) from generate_series(1, 20000) n; analyze""")
    with Importer("postgres", old, new, "--jobs=1") as importer:
        importer.wait_for("copying 2 tables")
        sql(old, "update items set name = 'z'; truncate items; insert into items values (5, 'e')")
        importer.wait_for("following")
        mentions(importer.said(), "copying 1 table")
        sql(old, "update items set name = 'f'")
        mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 2 tables, 20001 rows")


def an_owner_logs_in_with_tls_and_passwords():
    old, new = pair("""create role scram login replication password 'p@ss:word';
        set password_encryption = md5; create role hashed login password 'other';""")
    name, passwords = old.rsplit("/", 1)[1], folder("login") / "pgpass"
    sql(old, f"alter database {name} owner to scram; set role scram; {ITEMS}")
    place = f"host={HOST} port={SERVER.port} dbname={name}"
    mentions(fails("postgres", f"{place} user=hashed", new, "--check", PGPASSWORD="other"),
             "replication is not possible", "privilege CREATE", "privileges of its owner")
    mentions(fails("postgres", f"{place} user=scram password=wrong", new), "password authentication failed")
    verified = f"{place} user=scram sslmode=verify-full sslrootcert="
    mentions(fails("postgres", f"{verified}{certificate()[0]}", new), "TLS fails")
    succeeds("postgres", f"host={SERVER.directory} port={SERVER.port} dbname={name}", new, "--check")
    passwords.touch(0o600)
    passwords.write_text(f"{HOST}:*:*:scram:p@ss\\:word\n")
    arguments, variables = ("postgres", f"{verified}{SERVER.cert}", new), {"PGPASSFILE": str(passwords)}
    with Importer(*arguments, **variables) as importer:
        importer.wait_for("following")
        mentions(succeeds(*arguments, "--finish", **variables), "checksums agree: 1 table, 2 rows")
    assert_clean(old, new)


with Postgres() as SERVER, quorate(1) as CLUSTER:
    run([
        every_trap_arrives_as_it_is,
        views_of_materialized_views_arrive,
        the_check_lists_every_obstacle_and_the_old_application_is_unharmed,
        skipped_objects_stay_behind,
        changed_columns_stop_the_import_until_both_sides_agree,
        a_missing_row_stops_the_import_and_abort_frees_the_old_server,
        finish_refuses_differences_and_open_writers,
        a_second_importer_and_a_restart_of_the_old_server_double_nothing,
        a_slot_that_has_lost_changes_is_refused,
        a_table_that_is_truncated_after_the_snapshot_gets_another_one,
        an_owner_logs_in_with_tls_and_passwords,
    ])
