//! Schema changes and table locks beside writers.
//!
//! The host reserves nothing, so at two nodes these tests see what is left if all waiting fails.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nodes {
    One,
    Two,
}

pub(crate) fn clients(nodes: Nodes, schema: &str) -> (Client, Client) {
    let mut host = MemoryHost::with_shared_locks();
    let mut first = host.connect();
    let second = if nodes == Nodes::One { host.connect() } else { host.another_node().connect() };
    works(&mut first, schema);
    (first, second)
}

/// Runs statements that neither fail nor wait.
#[track_caller]
pub(crate) fn works(client: &mut Client, query: &str) {
    is_done(&client.query(query, ""), query);
}

#[track_caller]
pub(crate) fn is_done(answer: &str, query: &str) {
    assert!(!answer.contains("ERROR") && !answer.ends_with("waits\n"), "{query}: {answer}");
}

#[track_caller]
pub(crate) fn waits(client: &mut Client, query: &str) {
    let answer = client.query(query, "");
    assert!(answer.ends_with("waits\n"), "{query}: {answer}");
}

const SCHEMA: &str = "
    create domain amount as int;
    create table t (id int primary key, x int, d amount);
    insert into t values (1, 1, 1), (2, 2, 2);
    create index t_x on t (x);
    create view v as select * from t;
    create view w as select * from v;
    create table parent (id int primary key);
    insert into parent values (1), (2), (3);
    create table child (parent int references parent on delete cascade);
    insert into child values (1);
    create table events (day int, x int) partition by range (day);
    create table early partition of events for values from (0) to (10);
    create table rest partition of events default;
    insert into events values (1, 0);
    create table loose (day int, x int);
    create table log (x int);
    create function logs() returns trigger language plpgsql as
        $$ begin insert into log values (1); return new; end $$;
    create table logged (x int);
    create trigger logs after insert on logged for each row execute function logs()";

const INSERT: &str = "insert into t values (3, 3, 3)";

/// A schema change or lock, and a write that it has to keep away.
const EXCLUDED: &[(&str, &str)] = &[
    ("alter table t add y int", INSERT),
    ("alter table t add y int", "update t set x = 5 where id = 1"),
    ("alter table t add y int", "delete from t where id = 1"),
    ("alter table t add y int", "select from t where id = 1 for update"),
    ("alter table t add y int", "insert into w values (3, 3, 3)"),
    ("alter table t add y int", "with n as (delete from t returning x) select count(*) from n"),
    (
        "alter table t add y int",
        "merge into t using (select 7 a) s on id = a when not matched then insert values (a)",
    ),
    ("alter table t rename to u", INSERT),
    ("alter table t alter x set not null", INSERT),
    ("alter table t add check (x < 3) not valid", INSERT),
    ("alter table t add foreign key (x) references parent", "delete from parent where id = 3"),
    ("alter table child drop constraint child_parent_fkey", "delete from parent where id = 3"),
    ("create table u (a int references parent)", "delete from parent where id = 3"),
    ("create unique index on t (x)", INSERT),
    ("drop index t_x", INSERT),
    ("create trigger logs after insert on t for each row execute function logs()", INSERT),
    ("truncate t", INSERT),
    ("drop table t cascade", INSERT),
    ("drop schema public cascade", INSERT),
    ("do $$ begin truncate t; end $$", INSERT),
    ("lock table t", INSERT),
    ("lock table t in share mode", INSERT),
    ("savepoint s; lock table t; rollback to s", INSERT),
    ("lock table w", INSERT),
    ("create or replace view v as select * from t where x > 0", "insert into w values (3, 3, 3)"),
    ("drop view w", "update w set x = 9"),
    ("alter domain amount add check (value < 3)", INSERT),
    ("alter domain amount set not null", "insert into t values (3)"),
    ("alter table parent alter id type bigint", "select from parent where id = 2 for update"),
    ("truncate child", "delete from parent where id = 1"),
    ("alter table log add y int", "insert into logged values (1)"),
    ("lock table events", "insert into early values (2)"),
    ("alter table early rename to first", "insert into events values (2)"),
    ("alter table events add y int", "insert into rest values (15)"),
    ("alter table events detach partition early", "insert into events values (2)"),
    ("alter table events detach partition early", "insert into early values (2)"),
    ("drop table early", "update events set x = 1"),
    (
        "create table late partition of events for values from (10) to (20)",
        "insert into rest values (15)",
    ),
    (
        "alter table events attach partition loose for values from (10) to (20)",
        "insert into events values (15)",
    ),
    (
        "alter table events attach partition loose for values from (10) to (20)",
        "insert into loose values (99)",
    ),
];

/// Gives a transaction something to commit.
const MARK: &str = "create temp table mark as select 1; notify done";

#[test]
#[ignore = "slow"]
fn a_writer_at_the_same_node_waits_for_the_change() {
    for (change, write) in EXCLUDED {
        let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
        works(&mut migration, &format!("begin; {change}"));
        waits(&mut writer, &format!("/* {change} */ begin; {write}"));
        works(&mut migration, "rollback");
        is_done(&writer.resume(), write);
        works(&mut writer, "commit");
    }
}

#[test]
#[ignore = "slow"]
fn a_change_waits_for_the_writers_of_its_node() {
    for (change, write) in EXCLUDED {
        let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
        works(&mut writer, &format!("begin; {write}"));
        waits(&mut migration, &format!("/* {write} */ begin; {change}"));
        works(&mut writer, "rollback");
        is_done(&migration.resume(), change);
        works(&mut migration, "commit");
    }
}

#[test]
#[ignore = "slow"]
fn of_a_change_and_a_writer_at_another_node_the_second_to_commit_is_refused() {
    for (change, write) in EXCLUDED {
        for writer_is_first in [true, false] {
            let (mut migration, mut writer) = clients(Nodes::Two, SCHEMA);
            works(&mut writer, &format!("begin; {write}"));
            works(&mut migration, &format!("begin; {change}; {MARK}"));
            let (mut first, mut second) =
                if writer_is_first { (writer, migration) } else { (migration, writer) };
            works(&mut first, "commit");
            let answer = second.query("commit", "");
            assert!(answer.contains("40001"), "{change}, {write}, {writer_is_first}: {answer}");
        }
    }
}

#[test]
fn writers_pass_what_they_pass_in_postgresql() {
    let schema = format!("{SCHEMA}; alter table t add constraint c check (x > 0) not valid");
    let passed = [
        ("comment on table t is 'a'", INSERT),
        ("alter table t validate constraint c", INSERT),
        ("create index concurrently on t (d)", INSERT),
        ("drop index concurrently t_x", INSERT),
        ("alter table events detach partition early concurrently", "insert into events values (2)"),
        ("create view sums as select sum(x) from t", INSERT),
        ("lock table t in row exclusive mode", INSERT),
        ("alter table t add y int", "select * from t"),
        ("alter table parent add y int", "delete from child"),
        ("create index on parent (id)", "insert into child values (2)"),
        ("create index on t (d)", "select from t for update"),
    ];
    for (change, write) in passed {
        let (mut migration, mut writer) = clients(Nodes::One, &schema);
        works(&mut migration, &format!("begin; {change}"));
        works(&mut writer, &format!("/* {change} */ {write}"));
    }
}

#[test]
fn a_writer_that_has_waited_writes_to_the_new_table() {
    for isolation in ["read committed", "serializable"] {
        let schema = "create table notes (id int primary key); insert into notes values (1)";
        let (mut migration, mut writer) = clients(Nodes::One, schema);
        works(&mut migration, "begin; alter table notes rename to old");
        works(
            &mut migration,
            "create table notes (id bigint); insert into notes select * from old",
        );
        works(&mut writer, &format!("begin isolation level {isolation}"));
        waits(&mut writer, "insert into notes values (2)");
        works(&mut migration, "drop table old; commit");
        assert_eq!(writer.resume(), "INSERT 0 1\n");
        works(&mut writer, "commit");
        run(&mut writer, "select count(*) from notes", "count\n2");
    }
}

#[test]
fn literals_of_a_writer_that_has_waited_get_the_new_types() {
    let schema = "create type mood as enum ('a'); create table m (x mood, y text)";
    let (mut migration, mut writer) = clients(Nodes::One, schema);
    works(&mut migration, "begin; alter type mood rename to old");
    works(&mut migration, "create type mood as enum ('b', 'a')");
    works(&mut migration, "alter table m alter x type mood using x::text::mood");
    works(&mut migration, "alter table m alter y type int using y::int; drop type old");
    waits(&mut writer, "insert into m (x, y) values ('a', '7')");
    works(&mut migration, "commit");
    assert_eq!(writer.resume(), "INSERT 0 1\n");
    run(&mut writer, "select x, y + 1 y from m", "x|y\na|8");
}

#[test]
fn a_change_that_has_waited_sees_the_rows_of_the_writer() {
    let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
    works(&mut writer, &format!("begin; {INSERT}"));
    waits(&mut migration, "alter domain amount add check (value < 3)");
    works(&mut writer, "commit");
    fails(&migration.resume(), "23514");

    works(&mut writer, "begin; insert into rest values (15)");
    waits(&mut migration, "create table late partition of events for values from (10) to (20)");
    works(&mut writer, "commit");
    fails(&migration.resume(), "23514");
}

#[test]
fn a_repeatable_read_transaction_that_begins_with_locks_takes_its_snapshot_afterwards() {
    let (mut holder, mut writer) = clients(Nodes::One, SCHEMA);
    works(&mut writer, &format!("begin; {INSERT}"));
    works(&mut holder, "begin isolation level repeatable read; lock table log");
    waits(&mut holder, "lock table t");
    works(&mut writer, "commit");
    assert_eq!(holder.resume(), "LOCK TABLE\n");
    works(&mut writer, "insert into loose values (1)");
    run(&mut holder, "select count(*) from t, loose", "count\n3");
    works(&mut holder, "insert into log values (1); commit");
}

#[test]
fn a_lock_behind_the_snapshot_of_a_repeatable_read_transaction_depends_on_the_snapshot() {
    let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
    works(&mut migration, "begin isolation level repeatable read; select from log");
    works(&mut writer, INSERT);
    works(&mut migration, "truncate t");
    fails(&migration.query("commit", ""), "40001");
}

#[test]
fn a_locked_table_gets_no_new_references_once_its_holder_has_looked() {
    for look in ["select count(*) from child", "delete from parent where id = 3"] {
        let (mut holder, mut writer) = clients(Nodes::Two, SCHEMA);
        works(&mut holder, &format!("begin; lock table parent; {look}; {MARK}"));
        works(&mut writer, "insert into child values (2)");
        fails(&holder.query("commit", ""), "40001");
    }
    let (mut holder, mut writer) = clients(Nodes::One, SCHEMA);
    works(&mut holder, "begin; lock table parent");
    waits(&mut writer, "insert into child values (2)");
    // The writer holds nothing while it waits.
    works(&mut holder, "alter table child add y int; delete from parent where id = 2; commit");
    fails(&writer.resume(), "23503");
}

#[test]
fn a_change_of_two_tables_is_in_no_deadlock_with_a_writer_of_both() {
    let (in_t, in_parent) = ("insert into t values (3, 3, 3)", "insert into parent values (4)");
    for (first, second) in [(in_t, in_parent), (in_parent, in_t)] {
        let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
        works(&mut writer, &format!("begin; {first}"));
        waits(&mut migration, "alter table t add foreign key (x) references parent");
        works(&mut writer, &format!("{second}; commit"));
        assert_eq!(migration.resume(), "ALTER TABLE\n");
    }
}

#[test]
fn a_replaced_view_keeps_the_commits_of_its_writers_away() {
    let (mut migration, mut writer) = clients(Nodes::Two, SCHEMA);
    works(&mut migration, "begin; create table u (like t)");
    works(
        &mut migration,
        "create or replace view v as select * from u; insert into u select * from t",
    );
    works(&mut writer, "insert into w values (3, 3, 3)");
    fails(&migration.query("commit", ""), "40001");
}

#[test]
fn a_deferred_check_fails_whose_table_was_rewritten_before_the_commit() {
    let schema = "create table parent (id int primary key); insert into parent values (1);
        create table child (parent int references parent deferrable initially deferred, x int)";
    let (mut migration, mut writer) = clients(Nodes::Two, schema);
    works(&mut writer, "begin; delete from parent");
    works(&mut migration, "alter table child alter x type bigint; insert into child values (1)");
    assert!(writer.query("commit", "").starts_with("ERROR"));
    run(&mut writer, "select count(*) from parent", "count\n1");
}

#[test]
fn lock_table_obeys_nowait_and_ends_with_a_failed_transaction() {
    for nodes in [Nodes::One, Nodes::Two] {
        let (mut first, mut second) = clients(nodes, SCHEMA);
        works(&mut first, "begin; alter table early rename to first");
        works(&mut second, "begin");
        fails(&second.query("lock table events nowait", ""), "55P03");
        fails(&first.query("select 1 / 0", ""), "22012");
        works(&mut second, "rollback; begin; lock table events nowait; commit");
    }
}

#[test]
#[ignore = "slow"]
fn a_program_that_changes_many_tables_reserves_each_once() {
    let each = |statement: &str| {
        format!(
            "do $$ begin for i in 1..60 loop execute format('{statement}', i); end loop; end $$"
        )
    };
    let (mut migration, mut writer) = clients(Nodes::One, &each("create table t%s (x int)"));
    assert_eq!(migration.reservations, 0, "no other transaction sees new tables");
    works(&mut writer, "begin; insert into t50 values (null)");
    waits(&mut migration, &each("alter table t%s alter x set not null"));
    works(&mut writer, "commit");
    fails(&migration.resume(), "23502");
    migration.reservations = 0;
    works(&mut migration, &format!("begin; {}", each("truncate t%s")));
    assert_eq!(migration.reservations, 60);
    waits(&mut writer, "insert into t60 values (1)");
    works(&mut migration, "commit");
    assert_eq!(writer.resume(), "INSERT 0 1\n");
}

#[test]
fn changes_in_two_databases_both_commit_and_share_no_storage() {
    let mut host = MemoryHost::default();
    let mut first = host.connect();
    works(&mut first, "create database other");
    let mut second = host.connect_to("other").expect("it exists");
    works(&mut first, "begin; create table a (x int); insert into a values (1)");
    for table in ["b", "c"] {
        works(
            &mut second,
            &format!("create table {table} (x int); insert into {table} values (2)"),
        );
        works(&mut second, &format!("create database beside_{table}"));
        works(&mut first, &format!("create table {table} as select 3 x"));
    }
    works(&mut first, "commit");
    let all = "select sum(x) from (select x from b union all select x from c) t";
    run(&mut first, all, "sum\n6");
    run(&mut second, all, "sum\n4");
    assert_eq!(first.storages().len(), 5);
}

#[test]
fn a_sequence_gives_no_number_while_it_is_altered() {
    let changes = [
        ("alter sequence s_id_seq restart with 7", 8),
        ("alter sequence s_id_seq increment 5", 11),
        ("truncate s restart identity", 2),
    ];
    let schema = "create table s (id serial); insert into s default values";
    let next = "select nextval('s_id_seq')";
    for (change, number) in changes {
        let (mut migration, mut other) = clients(Nodes::One, schema);
        works(&mut migration, &format!("begin; {change}"));
        waits(&mut other, next);
        works(&mut migration, &format!("{next}; commit"));
        assert_eq!(other.resume(), format!("nextval\n{number}\n"));

        let (mut migration, mut other) = clients(Nodes::Two, schema);
        works(&mut migration, &format!("begin; {change}"));
        works(&mut other, next);
        fails(&migration.query("commit", ""), "40001");
    }
}

#[test]
fn a_retried_writer_keeps_its_numbers_unless_the_sequence_was_set_back() {
    let changes = [
        ("alter table s add y int", 2, 3),
        ("lock table s; select setval('s_id_seq', 10); notify done", 2, 11),
        ("lock table s; select setval('s_id_seq', max(id)) from s; notify done", 2, 3),
        ("truncate s restart identity", 1, 2),
    ];
    for (change, repeated, next) in changes {
        let schema = "create table s (id serial, x int); insert into s (x) values (0)";
        let (mut migration, mut writer) = clients(Nodes::Two, schema);
        let insert = "insert into s (x) values (0) returning id";
        works(&mut writer, &format!("begin; {insert}"));
        works(&mut migration, &format!("begin; {change}; commit"));
        fails(&writer.query("commit", ""), "40001");
        assert_eq!(writer.repeat(insert), format!("id\n{repeated}\nINSERT 0 1\n"), "{change}");
        run(&mut migration, insert, &format!("id\n{next}\nINSERT 0 1"));
    }
}

#[test]
fn a_retried_writer_drops_a_number_from_before_a_restart_that_it_has_met() {
    let schema = "create table s (id serial, x int); select setval('s_id_seq', 2)";
    let (mut migration, mut writer) = clients(Nodes::Two, schema);
    let insert = "insert into s (x) values (0)";
    works(&mut writer, &format!("begin; {insert}"));
    works(&mut migration, "truncate s restart identity");
    works(&mut writer, insert);
    fails(&writer.query("commit", ""), "40001");
    is_done(&writer.repeat(&format!("{insert}; {insert}")), insert);
    works(&mut migration, &format!("{insert}; {insert}"));
    run(&mut migration, "select count(*) - count(distinct id) doubled from s", "doubled\n0");
}

#[test]
fn a_number_follows_the_steps_that_were_committed_last() {
    let (mut migration, mut other) = clients(Nodes::Two, "create sequence s; select nextval('s')");
    works(&mut other, "begin isolation level repeatable read; select 1");
    works(&mut migration, "alter sequence s increment by 100");
    run(&mut other, "select nextval('s')", "nextval\n101");
}

#[test]
fn dropping_a_temporary_view_locks_no_table() {
    let (mut first, _) = clients(Nodes::Two, SCHEMA);
    works(&mut first, "create temporary view own as select * from t");
    first.reservations = 0;
    works(&mut first, "begin; drop view own");
    assert_eq!(first.reservations, 0);
}

#[test]
fn a_migration_waits_for_the_open_writers_of_a_child_before_it_changes_its_rows() {
    for change in ["update child set parent = 2", "delete from parent where id = 1"] {
        let (mut migration, mut writer) = clients(Nodes::One, SCHEMA);
        works(&mut writer, "begin; delete from child");
        works(&mut migration, "begin; alter table parent add y int");
        migration.reservations = 0;
        waits(&mut migration, change);
        assert_eq!(migration.reservations, 0, "that would keep the writer from committing");
        works(&mut writer, "commit");
        is_done(&migration.resume(), change);
        works(&mut migration, "commit");
    }
}

#[test]
fn a_new_function_takes_no_calls_of_an_index() {
    let mut client = MemoryHost::default().connect();
    let create = |kind: &str| {
        format!("create function f({kind}) returns int immutable language sql as 'select 1'")
    };
    client.query(&create("bigint"), "");
    client.query("create table t (v int); create unique index on t (f(v))", "");
    assert!(client.query(&create("int"), "").contains("0A000"));
    assert_eq!(client.query(&create("text"), ""), "CREATE FUNCTION\n");
}

#[test]
fn a_key_with_a_cascading_reference_is_not_deferred() {
    let mut client = MemoryHost::default().connect();
    works(
        &mut client,
        "create table p (k int primary key deferrable initially deferred); insert into p values (1);
         create table c (k int references p on delete cascade); insert into c values (1)",
    );
    works(&mut client, "begin");
    fails(&client.query("insert into p values (1)", ""), "23505");
}

#[test]
fn values_from_before_a_change_of_their_type_are_not_misread() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (host.connect(), host.connect());
    works(
        &mut client,
        "create type v as (a int, b text, c int); create table p (v v primary key);
         create table c (v v references p deferrable initially deferred)",
    );
    let change = "alter type v drop attribute a";
    works(&mut client, "begin; insert into c values ('(1,x,3)')");
    fails(&client.query(change, ""), "55006");
    works(&mut client, "rollback");
    let block = format!(
        "do $$ declare x v := '(1,x,3)'; begin
           {change}; insert into p values (x); end $$"
    );
    fails(&client.query(&block, ""), "42804");

    works(&mut other, "create temporary table t as select '(1,x,3)'::v");
    works(&mut other, &format!("begin; {change}; table t; rollback"));
    works(&mut other, "table t");
    works(&mut client, change);
    fails(&other.query("select (v).c from t", ""), "55000");
    works(&mut other, "truncate t; insert into t values ('(x,3)'); table t");
}

#[test]
fn using_does_not_read_what_the_statement_has_changed_in_a_parent() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create table p (a int, b int); create table c () inherits (p)");
    let swap = "alter table p alter a type int using b, alter b type int using a";
    fails(&client.query(swap, ""), "0A000");
}

#[test]
fn the_comment_on_a_key_is_kept_from_feature_level_7_on() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create table t (id int primary key)");
    let shown = "select obj_description(oid, 'pg_constraint') a, description b from pg_constraint
        left join pg_description on objoid = oid where conname = 't_pkey'";
    for (level, expected) in [(6, "a|b\nNULL|NULL\n"), (7, "a|b\nkey|key\n")] {
        host.set_feature_level(level);
        works(&mut client, "comment on constraint t_pkey on t is 'key'");
        assert_eq!(client.query(shown, ""), expected);
    }
}

#[test]
fn on_delete_names_columns_from_feature_level_7_on() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create table t (a int, b int, c int, primary key (a, b))");
    let add = "alter table t add foreign key (a, c) references t on delete set null (c)";
    host.set_feature_level(6);
    fails(&client.query(add, ""), "0A000");
    host.set_feature_level(7);
    works(&mut client, add);
}
