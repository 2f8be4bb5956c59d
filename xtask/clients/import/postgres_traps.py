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
        mentions(said, "checksums agree", "1 materialized view", "tsvector")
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


def large_objects_arrive_at_the_cutover():
    old, new = pair(ITEMS + r"""create role archivist; create role visitor;
        select lo_from_bytea(1000 + n, int4send(n)) from generate_series(1, 600) n;
        select lo_create(7), lo_from_bytea(4000000000, convert_to(repeat('abc', 1500000), 'UTF8'));
        alter large object 7 owner to archivist; comment on large object 7 is 'it''s \ empty';
        grant select on large object 7 to visitor with grant option; grant update on large object 1001 to public;""")
    mentions(fails("postgres", old, new, "--check"), "large objects are copied by --finish", "ROLE archivist", "ROLE visitor")
    following(old, new).kill()
    sql(old, "select lo_put(1002, 9, 'late'), lo_unlink(1003)")
    sql(new, "select lo_from_bytea(1003, 'gone'), lo_from_bytea(1004, 'of a copy that was cut short')")
    mentions(succeeds("postgres", old, new, "--finish"), "copied 601 large objects")
    objects = """select oid, lomowner::regrole, md5(lo_get(oid)), obj_description(oid, 'pg_largeobject'),
        array(select unnest(lomacl)::text collate "C" order by 1) from pg_largeobject_metadata order by 1"""
    equal(sql(new, objects), sql(old, objects))


def the_check_lists_every_obstacle_and_the_old_application_is_unharmed():
    with Postgres("wal_level=replica") as server:
        old, new = databases(server, CLUSTER)
        sql(old, ITEMS + """
            create table log (line text); insert into log values ('x');
            create table deferred (id int primary key deferrable);
            create table computed (n int, id int generated always as (n + 1) stored primary key);
            create unlogged table cache (id int primary key);
            create table prices (id int primary key, price money);
            create rule quiet as on delete to items do instead nothing;""")
        sql(new, "create table cache (id int)")
        for options in (["--check"], []):
            said = fails("postgres", old, new, *options)
            mentions(said, "wal_level", "TABLE public.cache: it is unlogged", "already exists",
                     "TABLE public.prices", "RULE public.items quiet", "nothing was changed",
                     *(f"TABLE public.{table}: it has no replica identity" for table in ("log", "deferred", "computed")))
        sql(old, "update log set line = 'y'")
        assert_clean(old, new)
        equal(sql(new, "select string_agg(tablename, ' ') from pg_tables where schemaname = 'public'"), "cache")


def skipped_objects_stay_behind():
    old, new = pair(ITEMS + """create extension tablefunc; create view noise as select * from normal_rand(1, 0, 1);
        create table log (id serial, line text) partition by list (line); create table rest partition of log default;
        create index on log (line); comment on table log is 'x'; create view lines as table log;
        create schema other; create unlogged table other.t (id int); create view outer_view as table other.t;""")
    skips = ["--skip=EXTENSION tablefunc", "--skip=TABLE public.log", "--skip=SCHEMA other"]
    mentions(succeeds("postgres", old, new, *skips, "--check"), "left out", "VIEW public.noise", "VIEW public.outer_view")
    mentions(fails("postgres", old, new, *skips, "--skip=TABLE nothing"), "names no object", "1 obstacle")
    with following(old, new, *skips):
        sql(old, "insert into log values (1, 'x'); update log set line = 'y'; delete from items where id = 1")
    mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 1 table, 1 row")


def the_check_names_causes_roles_and_functions():
    old, new = pair("""create role readers; create role web in role readers;
        create table a (id int primary key, price money); create table b (id int primary key, price money);
        create index on a (price); create view v as table b; grant select on a to readers;
        create function page() returns text language plpgsql as $$ declare x xml; begin
            return length(lower('a')) || query_to_xml('', true, true, ''); end $$;
        create function fine(n int) returns text language plpgsql as $$ declare t text; begin
            return format('%s', coalesce(array_length(array[n], 1), 0)) || to_jsonb(now())::text; end $$;
        create function cash() returns text language sql as 'select 1::money::text';""")
    said = fails("postgres", old, new, "--check")
    mentions(said, "TABLE public.a: ", "the same for TABLE public.b", "ROLE readers: it is missing", "ROLE web: it is",
             "3 obstacles", "FUNCTION public.cash() will fail", "FUNCTION public.page()")
    assert "public.fine" not in said, said
    sql(new, "create role readers; create role web")
    mentions(fails("postgres", old, new, "--check"), "ROLE web: it is no member of readers")
    mentions(fails("postgres", old, new, "--check", "--skip=ROLE web"), "1 obstacle")


def missing_roles_are_created():
    old, new = pair(ITEMS + "create role clerks; create role clerk login in role clerks; grant select on items to clerks")
    with following(old, new) as importer:
        mentions(importer.said(), "ROLE clerks: created", "ROLE clerk: created")
    succeeds("postgres", old, new, "--finish")
    equal(sql(new, "select has_table_privilege('clerk', 'items', 'select') and not rolcanlogin from pg_roles where rolname = 'clerk'"), "t")


def functions_find_what_they_name_without_its_schema():
    # From version 17 on, PostgreSQL itself refreshes a view without the session's path.
    own_path = "set search_path = public" if int(sql(databases(SERVER, CLUSTER)[0], "show server_version_num")) >= 170000 else ""
    old, new = pair(f"""create function twice(n int) returns int immutable language sql as 'select 2 * n';
        create function fourfold(n int) returns int immutable language plpgsql {own_path}
            as 'begin return twice(twice(n)); end';
        create table t (id int primary key check (fourfold(id) > 0)); insert into t values (1);
        create materialized view v as select fourfold(id) from t;""")
    with following(old, new):
        sql(old, "insert into t values (2)")
        succeeds("postgres", old, new, "--finish")
    equal(sql(new, "select sum(fourfold) from v"), "12")


def a_running_import_outlasts_migrations():
    old, new = pair(ITEMS + """create type state as enum ('new', 'gone');
        create table jobs (id int primary key, state state); insert into jobs values (1, 'new');""")
    migrations = [
        "update items set name = 'c'; alter table items add price int; update items set price = id",
        "alter table items add made timestamptz default clock_timestamp()",
        "alter table items alter price type int using price + (random() * 100)::int",
        "alter table items add draft int; update items set draft = 1; alter table items drop draft, drop name",
        """update jobs set id = id + 1; create type next as enum ('new', 'done');
            alter table jobs alter state type next using state::text::next; drop type state; alter type next rename to state""",
        "create table late (id int generated always as identity primary key); insert into late default values",
        "alter table late rename to later; insert into later default values",
    ]
    with following(old, new) as importer:
        for number, migration in enumerate(migrations):
            for url in (old, new) if number % 2 else (new, old):
                sql(url, f"begin; {migration}; commit")
            sql(old, f"insert into items (id) values ({10 + number})")
            importer.wait_for(lambda id=10 + number: sql(new, f"select count(*) from items where id = {id}") == "1")
        sql(old, "alter type state add value 'old'; update jobs set state = 'old'")
        importer.wait_for('lacks the label "old"')
        sql(new, "alter type state add value 'old'")
        mentions(succeeds("postgres", old, new, "--finish"), "checksums agree: 3 tables")
        importer.end(0)
    assert_same(old, new, ["items", "jobs", "later"])
    mentions(refused(new, "insert into later values (7)"), "non-DEFAULT")


def finish_names_each_difference_of_the_schemas():
    old, new = pair(ITEMS + """create table events (id int primary key) partition by range (id);
        create table january partition of events for values from (0) to (10); insert into events values (1);
        create view cheap as select id from items; create function one() returns int language sql as 'select 1';""")
    changes = {
        "drop table january": "TABLE public.january exists only at Quorate",
        "create table march partition of events default": "TABLE public.march is missing at Quorate",
        "create unique index names on items (lower(name)) where id in (1, 2)": "INDEX public.names is missing",
        "alter table items add check (name::varchar in ('a', 'b') or id between 1 and 5)": "items_check is missing",
        "alter table items alter name set default 'x', alter name set not null": "its column name should be",
        "create or replace view cheap as select i.id from items i where id < 5": "VIEW public.cheap: its definition",
        "create or replace function one() returns int language sql as 'select 2'": "FUNCTION public.one(): its",
        "create policy own on items using (name = current_user or id in (1, 2))": "POLICY public.items own is missing",
        """create function same() returns trigger language plpgsql as 'begin return new; end'; create trigger t before
            update on items for each row when (old.name is distinct from new.name) execute function same()""": "TRIGGER",
        """create table notes (id bigserial primary key, item int references items on delete cascade, tags text[] default '{}',
            kind varchar(9) default 'a' check (kind in ('a', 'b')), made timestamp default current_timestamp, unique (item, kind),
            price numeric(6, 2) default 0 check (price >= 0), size int generated always as (length(kind) * 2) stored)""": "notes",
        "grant select on items to public": "TABLE public.items: its privileges",
        "alter default privileges grant select on tables to public": "DEFAULT PRIVILEGES FOR TABLES is missing",
        "alter table events enable row level security": "TABLE public.events: its definition",
    }
    with following(old, new) as importer:
        sql(old, ";".join(changes) + "; alter table items add constraint late check (id > 1) not valid")
        importer.wait_for("table public.march is not followed")
        mentions(importer.said(), "table public.january exists only at Quorate")
        for step in ("--check", "--finish"):
            mentions(fails("postgres", old, new, step), *changes.values())
        sql(new, ";".join(changes) + "; create index mine on items (name)")
        said = fails("postgres", old, new, "--finish")
        equal([line for line in said.splitlines() if "public." in line], ["error: INDEX public.mine exists only at Quorate"])
        succeeds("postgres", old, new, "--finish", "--skip=INDEX public.mine")
    mentions(refused(new, "insert into items values (0, 'a')"), '"late"')


def definitions_are_compared_by_their_meaning():
    old, new = pair(ITEMS + """create table tags (id int primary key, item int, note text, rank int default -1,
            kind varchar(5) default 'a' constraint known check (kind in ('a', 'b')));
        create index kinds on tags (lower(kind)) where kind in ('a', 'c');
        create view ids as select id from tags; create view notes as select name, note from items join tags using (id);
        create materialized view counts as select item, count(*) from tags group by item;
        create policy tagged on items using (exists (select 1 from tags where tags.item = items.id));""")
    migration = """alter table tags rename note to remark; alter table tags rename item to owner;
        alter table tags rename to labels; alter table labels alter kind type text, alter rank type bigint"""
    # Each statement runs with the first value at Quorate alone, and then with the second.
    changes = {
        "VIEW public.ids": ("create or replace view ids as select id from labels t({})", "owner, id", "id, owner"),
        "its column kind": ("alter table labels alter kind set default {}", "'b'", "'a'"),
        "labels known": ("alter table labels drop constraint known, add constraint known check (kind in ({}))",
                         "'a', 'c'", "'a', 'b'"),
        "INDEX public.kinds": ("drop index kinds; create {} index kinds on labels (lower(kind)) where kind in ('a', 'c')",
                               "unique", ""),
        "items tagged": ("alter policy tagged on items using (exists (select 1 from labels t where t.{} = items.id))",
                         "id", "owner"),
    }
    with following(old, new):
        for url in (new, old):
            sql(url, migration)
        succeeds("postgres", old, new, "--check")
        sql(new, ";".join(statement.format(wrong) for statement, wrong, _ in changes.values()))
        mentions(fails("postgres", old, new, "--finish"), *changes)
        sql(new, ";".join(statement.format(right) for statement, _, right in changes.values()))
        succeeds("postgres", old, new, "--finish")


def a_missing_row_is_copied_again_and_abort_frees_the_old_server():
    old, new = pair(ITEMS)
    with following(old, new) as importer:
        sql(new, "delete from items where id = 2")
        sql(old, "update items set name = 'z' where id = 2")
        importer.wait_for(lambda: sql(new, "select name from items where id = 2") == "z")
        mentions(importer.said(), "table public.items", "does not find the row \"id\" = '2'")
        sql(new, "alter table items add check (id < 3)")
        sql(old, "insert into items values (3)")
        mentions(importer.end(1), "table public.items", "check constraint", "--abort")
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
        importer.wait_for(lambda: sql(new, "select name from items where id = 2") == "b")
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
    succeeds("postgres", f"host={SERVER.directory} port={SERVER.port} dbname={name}", new, "--check", "--skip=ROLE scram")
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
        large_objects_arrive_at_the_cutover,
        the_check_lists_every_obstacle_and_the_old_application_is_unharmed,
        skipped_objects_stay_behind,
        the_check_names_causes_roles_and_functions,
        missing_roles_are_created,
        functions_find_what_they_name_without_its_schema,
        a_running_import_outlasts_migrations,
        finish_names_each_difference_of_the_schemas,
        definitions_are_compared_by_their_meaning,
        a_missing_row_is_copied_again_and_abort_frees_the_old_server,
        finish_refuses_differences_and_open_writers,
        a_second_importer_and_a_restart_of_the_old_server_double_nothing,
        a_slot_that_has_lost_changes_is_refused,
        a_table_that_is_truncated_after_the_snapshot_gets_another_one,
        an_owner_logs_in_with_tls_and_passwords,
    ])
