//! Text that earlier releases have stored, and text that the previous one has to read.

use super::all;
use crate::isolation::concurrency::fails;
use crate::memory_host::MemoryHost;

/// Gives a view the text of an earlier release. Returns its rows and its definition.
fn old_view(columns: &str, text: &str) -> (String, String) {
    let mut host = MemoryHost::default();
    let view = format!("create view v as select {columns} where 'old' is null");
    let table = "create table t (a int, list text[]); insert into t values (1, '{x,y}'), (2, '{}')";
    all(&mut host.connect(), &[table, &view]);
    let stored = format!("SELECT {columns} WHERE 'old' IS NULL");
    host.edit_descriptors(&stored, &text.replace('"', "\\\""));
    let mut client = host.connect();
    let shown = client.query("select pg_get_viewdef('v') as t", "");
    (client.query("select * from v", ""), shown["t\n ".len()..].trim_end().to_owned())
}

#[test]
fn markers_keep_their_meaning_and_are_shown_as_plain_sql() {
    for (columns, text, rows, shown) in [
        (
            "'' AS x",
            r#"SELECT concat_ws('-', "VARIADIC" => list) AS x FROM public.t WHERE a = 1"#,
            "x\nx-y\n",
            "SELECT concat_ws('-', VARIADIC list) AS x FROM t WHERE a = 1;",
        ),
        (
            "0 AS a, ARRAY[''] AS list",
            r#"SELECT (t)."*" FROM public.t WHERE a BETWEEN "between symmetric"(1) AND 0"#,
            "a|list\n1|{x,y}\n",
            "SELECT (t).a, (t).list FROM t WHERE a BETWEEN SYMMETRIC 1 AND 0;",
        ),
        (
            "0 AS x",
            r#"SELECT x + y AS x FROM "rows from"(abs(1), abs(2)) AS f (x, y)"#,
            "x\n3\n",
            "SELECT x + y AS x FROM ROWS FROM (abs(1), abs(2)) f(x, y);",
        ),
        (
            "0 AS x",
            r#"SELECT max(a) OVER (ORDER BY a, "exclude current" ROWS 1 PRECEDING) AS x FROM t"#,
            "x\nNULL\n1\n",
            "SELECT max(a) OVER (ORDER BY a ROWS BETWEEN 1 PRECEDING AND CURRENT ROW EXCLUDE \
             CURRENT ROW) AS x FROM t;",
        ),
        (
            "0 AS a",
            "SELECT a FROM public.t WHERE a = 2 FOR SHARE FOR SHARE OF t",
            "a\n2\n",
            "SELECT a FROM t WHERE a = 2 FOR KEY SHARE OF t;",
        ),
    ] {
        assert_eq!(old_view(columns, text), (rows.to_owned(), shown.to_owned()), "{text}");
    }
}

#[test]
fn a_name_without_a_schema_is_found_beside_its_table_first() {
    let mut host = MemoryHost::default();
    all(
        &mut host.connect(),
        &[
            "create schema north; create schema south; create type plan as enum ('free')",
            "create sequence north.numbers start 100; create sequence south.numbers start 900",
            "create table north.t (n int default nextval('north.numbers'), p plan default 'free')",
        ],
    );
    host.edit_descriptors("north.numbers", "numbers");
    host.edit_descriptors("public.plan", "plan");
    let (mut client, insert) = (host.connect(), "insert into north.t default values returning *");
    all(&mut client, &["set search_path = south"]);
    assert_eq!(client.query(insert, ""), "n|p\n100|free\nINSERT 0 1\n");
    let shown = "select string_agg(pg_get_expr(adbin, adrelid), ', ') as t from pg_attrdef";
    let wanted = "t\nnextval('north.numbers'::regclass), 'free'::public.plan\n";
    assert_eq!(client.query(shown, ""), wanted);

    all(&mut client, &["alter table north.t set schema south; alter table south.t rename to u"]);
    assert_eq!(client.query(shown, ""), wanted);
}

#[test]
fn a_former_label_is_replaced_before_another_label_takes_it() {
    let mut host = MemoryHost::default();
    let table = "create table t (s state default 'open')";
    all(&mut host.connect(), &["create type state as enum ('open')", table]);
    host.edit_descriptors("'open'::", "'new'::");
    host.edit_descriptors(r#""name":"open","#, r#""name":"open","former":["new"],"#);
    let (mut client, insert) = (host.connect(), "insert into t default values returning s");
    let shown = client.query("select pg_get_expr(adbin, adrelid) as t from pg_attrdef", "");
    assert_eq!(shown, "t\n'open'::state\n");
    assert_eq!(client.query(insert, ""), "s\nopen\nINSERT 0 1\n");
    all(&mut client, &["alter type state add value 'new'"]);
    assert_eq!(client.query(insert, ""), "s\nopen\nINSERT 0 1\n");
}

#[test]
fn a_column_keeps_its_name_while_an_old_trigger_selects_it_as_a_field() {
    let mut host = MemoryHost::default();
    let function =
        "create function f() returns trigger language plpgsql as 'begin return new; end'";
    let trigger = "create or replace trigger guard before insert on t for each row \
                   when (new.paid_at > 0) execute function f()";
    all(&mut host.connect(), &["create table t (paid int, paid_at int)", function, trigger]);
    host.edit_descriptors("new.paid_at", "(new).paid_at");
    let (mut client, rename) = (host.connect(), "alter table t rename paid_at to settled_at");
    fails(&client.query(rename, ""), "0A000");
    all(&mut client, &["alter table t rename paid to settled", trigger, rename]);
}

#[test]
fn what_the_previous_release_cannot_read_needs_feature_level_7() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let statements = [
        "create view v as select a from t group by distinct a",
        "create view w as select t.a from t, t u for update of t, u",
        "create view x as select ((select 1 limit 1) union select 1)",
        "create view y as select a from t group by grouping sets (a, rollup (a))",
        "alter table t add check (concat(variadic list) <> '')",
    ];
    host.set_feature_level(6);
    all(&mut client, &["create table t (a int check (a between symmetric 2 and 1), list text[])"]);
    for statement in statements {
        fails(&client.query(statement, ""), "0A000");
    }
    host.set_feature_level(7);
    all(&mut client, &statements);
}
