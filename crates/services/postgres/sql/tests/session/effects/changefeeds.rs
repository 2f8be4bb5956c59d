//! Changefeeds: the records that statements and the copy leave in the outbox.

use mutants::{ShrunkThresholds, Threshold};
use serde_json::{Value, json};
use sql::{CopyStep, Request, Step};

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

/// A client, and the records that it has not looked at yet.
struct Feed {
    host: MemoryHost,
    client: Client,
    seen: usize,
}

impl Feed {
    /// Runs the statements, and creates the feed `f` for the table `t`.
    fn created(statements: &str) -> Feed {
        let mut host = MemoryHost::default();
        host.set_feature_level(7);
        // Each read makes its statement run twice.
        host.holds_rows = true;
        let mut client = host.connect();
        works(&mut client, statements);
        run(&mut client, "create changefeed f for table t", "CREATE CHANGEFEED");
        Feed { host, client, seen: 0 }
    }

    /// The same, once its snapshot is sent.
    fn live(statements: &str) -> Feed {
        let mut feed = Feed::created(statements);
        feed.finish_copy();
        feed.records();
        feed
    }

    fn step(&mut self) {
        let copier = self.host.connect();
        self.step_with(copier);
    }

    fn step_with(&mut self, mut copier: Client) {
        let copy = self.host.pending_copies().remove(0);
        let step = CopyStep { feed: copy.feed, topic_problem: None };
        let steps = copier.request(Request::CopyChangefeed(step));
        assert!(matches!(steps.last(), Some(Step::Done)), "{steps:?}");
    }

    #[track_caller]
    fn step_waits(&mut self) {
        let step = CopyStep { feed: self.host.pending_copies()[0].feed, topic_problem: None };
        let mut copier = self.host.connect();
        copier.session.start(Request::CopyChangefeed(step));
        assert_eq!(copier.resume(), "waits\n");
    }

    fn finish_copy(&mut self) {
        while !self.host.pending_copies().is_empty() {
            self.step();
        }
    }

    /// Key and value of the new ones.
    fn records(&mut self) -> Vec<(String, Option<Value>)> {
        let new = self.host.feed_records().split_off(self.seen);
        self.seen += new.len();
        let parsed = |value: String| serde_json::from_str(&value).expect("a record is JSON");
        new.into_iter().map(|(key, value)| (key, value.map(parsed))).collect()
    }

    /// Each new record as its operation and `id`; a tombstone has the operation `x`.
    fn operations(&mut self) -> String {
        let shown = |(key, value): (String, Option<Value>)| {
            let id = serde_json::from_str::<Value>(&key).unwrap()["id"].to_string();
            let operation = value.as_ref().map_or("x", |value| value["op"].as_str().unwrap());
            format!("{operation}{}", id.trim_matches('"'))
        };
        self.records().into_iter().map(shown).collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn sends(&mut self, statements: &str, operations: &str) {
        works(&mut self.client, statements);
        assert_eq!(self.operations(), operations, "{statements}");
    }

    #[track_caller]
    fn refuses(&mut self, statement: &str, code: &str) {
        fails(&self.client.query(statement, ""), code);
    }

    #[track_caller]
    fn shows(&mut self, columns: &str, row: &str) {
        let answer = self.client.query(&format!("select {columns} from quorate_changefeeds"), "");
        assert_eq!(answer.lines().nth(1).unwrap_or_default(), row);
    }
}

const TABLE: &str = "create table t (id int primary key, v text)";
const SIX_ROWS: &str = "create table t (id int primary key, v text); \
                        insert into t select n, 'a' from generate_series(10, 60, 10) n";

fn two_rows_a_step() -> ShrunkThresholds {
    ShrunkThresholds::new(&[(Threshold::IndexedRows, 2)].into())
}

#[test]
fn a_record_has_debeziums_envelope() {
    let mut feed = Feed::live(TABLE);
    works(&mut feed.client, "insert into t values (7, 'new')");
    let source = feed.records().remove(0).1.unwrap()["source"].take();
    assert_eq!(
        ["ts_ms", "txId", "lsn"].map(|field| source[field].clone()),
        [1, 2, 3].map(Value::from)
    );
    feed.host.set_feature_level(6);
    works(&mut feed.client, "update t set v = 'paid'");
    let (key, value) = feed.records().pop().unwrap();
    let time = 1_700_000_000_000_i64;
    let source = json!({
        "connector": "quorate", "db": "postgres", "schema": "public", "table": "t",
        "snapshot": "false", "ts_ms": time,
    });
    let expected = json!({
        "before": {"id": 7, "v": "new"}, "after": {"id": 7, "v": "paid"},
        "source": source, "op": "u", "ts_ms": time,
    });
    assert_eq!((key.as_str(), value), (r#"{"id":7}"#, Some(expected)));
}

#[test]
fn only_copied_rows_and_those_behind_the_last_one_send() {
    let _shrunk = two_rows_a_step();
    let mut feed = Feed::created(SIX_ROWS);
    feed.sends("update t set v = 'b'", "");
    feed.step();
    feed.sends("insert into t values (5), (70)", "c70");
    feed.step();
    feed.sends("update t set v = 'c' where id < 40", "r5 r10 u5 u10");
    feed.shows("state, copied_rows", "copying|2");
    feed.sends("update t set id = 45 where id = 5; update t set id = 6 where id = 50", "d5 x5 c6");
    works(&mut feed.client, "alter table t add drawn float8 default random()");
    feed.finish_copy();
    assert_eq!(feed.operations(), "r20 r30 r40 r45 r60");
    feed.shows("name, topic, state, copied_rows, problem", "f|f|live|7|NULL");
}

#[test]
fn an_open_writer_conflicts_only_with_the_step_that_passes_its_row() {
    let _shrunk = two_rows_a_step();
    let mut feed = Feed::created(SIX_ROWS);
    feed.step();
    let [mut passed, mut ahead] = [(); 2].map(|()| feed.host.connect());
    works(&mut passed, "begin; insert into t values (15)");
    works(&mut ahead, "begin; update t set v = 'b' where id = 30");
    feed.step();
    fails(&passed.query("commit", ""), "40001");
    run(&mut ahead, "commit", "COMMIT");
    feed.finish_copy();
    assert_eq!(feed.records()[2].1.as_ref().unwrap()["after"], json!({"id": 30, "v": "b"}));
}

#[test]
fn a_step_that_loses_against_a_writer_runs_again() {
    let mut feed = Feed::created(SIX_ROWS);
    for change in ["", "u20 "] {
        feed.step();
        let [mut copier, mut writer] = [(); 2].map(|()| feed.host.connect());
        let update = "update t set v = v || 'b' where id = 20";
        copier.competitor = Some(Box::new(move || works(&mut writer, update)));
        feed.step_with(copier);
        assert_eq!(feed.operations(), format!("{change}r10 r20 r30 r40 r50 r60"));
        works(&mut feed.client, "alter changefeed f snapshot");
    }
}

#[test]
fn the_copy_waits_for_a_long_writer_of_uncopied_rows() {
    for load in ["copy t from stdin", "insert into t select generate_series(-2000, 0)"] {
        let mut feed = Feed::created(SIX_ROWS);
        feed.step();
        // With waits, the statement would run once for each of its rows.
        feed.host.holds_rows = false;
        feed.client = feed.host.connect();
        works(&mut feed.client, "begin");
        assert!(!feed.client.query(load, "15\tb\n").contains("ERROR"));
        feed.step_waits();
        run(&mut feed.client, "commit", "COMMIT");
    }
}

#[test]
fn the_copy_waits_for_a_writer_that_has_lost_against_it() {
    let _shrunk = two_rows_a_step();
    let mut feed = Feed::created(SIX_ROWS);
    feed.step();
    works(&mut feed.client, "begin; update t set v = 'b'");
    feed.step();
    feed.refuses("commit", "40001");
    works(&mut feed.client, "begin; update t set v = 'b'");
    feed.step_waits();
    run(&mut feed.client, "commit", "COMMIT");
}

#[test]
fn a_writer_from_before_the_feed_cannot_commit_after_the_copy() {
    let mut host = MemoryHost::default();
    let mut writer = host.connect();
    works(&mut writer, TABLE);
    works(&mut writer, "begin isolation level repeatable read; select from t");
    let mut client = host.connect();
    works(&mut client, "create changefeed f for table t");
    Feed { host, client, seen: 0 }.finish_copy();
    fails(
        &writer.query("insert into t values (1); commit", "").replace("INSERT 0 1\n", ""),
        "40001",
    );
}

#[test]
fn all_deletions_of_changed_keys_come_first() {
    let mut feed = Feed::live("create table t (id int primary key); insert into t values (1), (2)");
    feed.sends("update t set id = id + 1", "d1 x1 d2 x2 c2 c3");
    let mut feed =
        Feed::live("create table t (id numeric primary key); insert into t values (1.0)");
    feed.sends("update t set id = 1.00", "d1.0 x1.0 c1.00");
    let mut feed = Feed::live("create extension citext; create table t (id citext primary key)");
    feed.sends("insert into t values ('a'); update t set id = 'A'", "ca da xa cA");
}

#[test]
fn every_kind_of_write_sends_and_no_undone_one_does() {
    let mut feed = Feed::live(
        "create table parent (id int primary key); insert into parent values (1);
         create table t (id int primary key, v text, p int references parent on delete cascade);
         create function add() returns trigger language plpgsql as
             'begin insert into t values (new.id); return new; end';
         create trigger adds after insert on parent for each row execute function add()",
    );
    feed.client.query("copy t from stdin", "1\ta\t1\n");
    feed.sends("insert into t values (1), (2) on conflict (id) do update set v = 'b'", "c1 u1 c2");
    feed.sends("merge into t using (values (2)) s(n) on id = n when matched then delete", "d2 x2");
    feed.sends("insert into parent values (3); delete from parent where id = 1", "c3 d1 x1");
    feed.sends("set session_replication_role = replica; insert into t values (4)", "c4");
    feed.sends("begin; savepoint s; delete from t; rollback to s; commit", "");
    feed.refuses("insert into t values (5), (4)", "23505");
    feed.sends("truncate t", "d3 x3 d4 x4");
    feed.sends("create table other (like t including all); insert into other values (1)", "");
    feed.sends("create table child () inherits (t); insert into child values (1)", "");
}

#[test]
fn no_setting_changes_the_form_of_a_value() {
    let cases = [
        ("bool", "true", json!(true)),
        ("bigint", "-9007199254740993", json!(-9_007_199_254_740_993_i64)),
        ("float8", "0.30000000000000004", json!(0.300_000_000_000_000_04)),
        ("float8", "NaN", json!("NaN")),
        ("real", "-Infinity", json!("-Infinity")),
        ("numeric(6, 2)", "1.5", json!("1.50")),
        ("text", "\"a\"\n\\", json!("\"a\"\n\\")),
        ("char(3)", "a", json!("a  ")),
        ("bytea", "\\x00ff", json!("AP8=")),
        ("jsonb", "{\"a\":[1]}", json!("{\"a\": [1]}")),
        ("date", "2026-01-02", json!("2026-01-02")),
        ("timestamp", "2026-01-02 03:04:05.6", json!("2026-01-02T03:04:05.6")),
        ("timestamptz", "2026-01-02 03:04:05+02", json!("2026-01-02T01:04:05Z")),
        ("timestamptz", "infinity", json!("infinity")),
        ("interval", "1 day 2 hours", json!("1 day 02:00:00")),
        ("mood", "glad", json!("glad")),
        ("int[]", "{{1,2},{3,NULL}}", json!([[1, 2], [3, null]])),
        ("text[]", "{}", json!([])),
    ];
    for (kind, literal, expected) in cases {
        let mut feed = Feed::live(&format!(
            "create type mood as enum ('glad'); create table t (id int primary key, v {kind})"
        ));
        let settings = "set timezone = 'Asia/Tokyo'; set datestyle = german; \
                        set intervalstyle = iso_8601; set bytea_output = escape; \
                        set extra_float_digits = 0";
        works(&mut feed.client, &format!("{settings}; insert into t values (1, '{literal}')"));
        assert_eq!(feed.records()[0].1.as_ref().unwrap()["after"]["v"], expected, "{kind}");
    }
}

#[test]
fn a_record_is_whole_or_its_write_fails() {
    let mut feed = Feed::live("create table t (id int primary key, v text, n int)");
    feed.sends("insert into t values (1, repeat('x', 3000000))", "c1");
    works(&mut feed.client, "update t set n = 1");
    let before = feed.records().remove(0).1.unwrap()["before"]["v"].take();
    assert_eq!(before.as_str().map(str::len), Some(3_000_000));
    feed.refuses("update t set v = repeat('x', 6000000)", "54000");
}

#[test]
fn a_row_that_is_too_large_blocks_the_copy_until_it_is_changed() {
    let mut feed =
        Feed::created(&format!("{SIX_ROWS}; update t set v = repeat('x', 9000000) where id = 30"));
    (0..3).for_each(|_| feed.step());
    assert_eq!(feed.operations(), "r10 r20");
    feed.shows("state, problem like '%{\"id\":30}' as names_key", "blocked|t");
    works(&mut feed.client, "create role ann; set role ann");
    feed.shows("state, problem", "blocked|NULL");
    feed.sends("reset role; update t set v = '' where id = 30", "");
    feed.finish_copy();
    assert_eq!(feed.operations(), "r30 r40 r50 r60");
}

#[test]
fn schema_changes_go_on_unless_they_change_what_was_sent() {
    let mut feed = Feed::live("create table t (id int primary key, v varchar(5), n int)");
    feed.sends("insert into t values (1, 'a', 2)", "c1");
    for change in [
        "alter n type int using n + 1",
        "alter n type text",
        "alter v type varchar(3)",
        "rename id to code",
        "drop id",
        "drop constraint t_pkey",
    ] {
        feed.refuses(&format!("alter table t {change}"), "55000");
    }
    let changes =
        "alter table t alter id type bigint, alter v type text, drop n, add m int default 3;
                   alter table t rename v to w; alter table t rename to u; update u set m = 4";
    works(&mut feed.client, changes);
    let record = feed.records().remove(0).1.unwrap();
    assert_eq!(record["before"], json!({"id": 1, "w": "a", "m": 3}));
    assert_eq!(record["source"]["table"], "u");
    feed.refuses("drop table u", "2BP01");
    works(&mut feed.client, "drop table u cascade");
    assert_eq!(feed.client.storages(), [].into());
}

#[test]
fn no_rewrite_changes_a_generated_column_that_is_sent() {
    let mut feed = Feed::live(
        "create table t (id int primary key, n int, g bigint generated always as (n << 31) stored);
         insert into t values (1, 1)",
    );
    feed.refuses("alter table t alter n type bigint", "55000");
    feed.sends("alter table t add h int generated always as (n) stored", "");
}

#[test]
fn no_type_changes_the_text_of_a_key() {
    let mut feed = Feed::live(
        "create type e as enum ('a'); create table t (id e[] primary key);
         create table named (id regclass primary key); create table whole (id t primary key)",
    );
    feed.refuses("alter type e rename value 'a' to 'z'", "55000");
    feed.sends("alter type e add value 'b' before 'a'", "");
    for table in ["named", "whole"] {
        feed.refuses(&format!("create changefeed g for table {table}"), "0A000");
    }
}

#[test]
fn truncate_keeps_what_its_trigger_has_defined() {
    let mut feed = Feed::live(&format!(
        "{SIX_ROWS}; create function ends() returns trigger language plpgsql as
             'begin drop changefeed f; return null; end';
         create trigger ends before truncate on t execute function ends()"
    ));
    feed.sends("truncate t", "");
    feed.shows("count(*)", "0");
}

#[test]
fn a_feed_of_some_columns_leaves_the_others_free() {
    let mut feed = Feed::live("create table t (id int primary key, v text, secret int)");
    feed.refuses("create changefeed g for table t (v)", "42P10");
    let create = "create changefeed g for table t (id, v) into 'Some.topic' with (partitions = 6)";
    works(&mut feed.client, &format!("drop changefeed f; {create}"));
    let copy = feed.host.pending_copies().remove(0);
    assert_eq!((copy.topic.as_str(), copy.partitions), ("Some.topic", 6));
    feed.finish_copy();
    works(&mut feed.client, "alter table t alter secret type text, add more int");
    works(&mut feed.client, "insert into t values (1, 'a', 'b', 2)");
    assert_eq!(feed.records()[0].1.as_ref().unwrap()["after"], json!({"id": 1, "v": "a"}));
}

#[test]
fn a_feed_that_cannot_work_is_refused() {
    let mut feed = Feed::created(
        "create table t (id int primary key); create table keyless (id int);
         create view v as select * from t; create temporary table short (id int primary key);
         create table parts (id int) partition by range (id)",
    );
    for table in ["keyless", "v", "short", "parts"] {
        feed.refuses(&format!("create changefeed g for table {table}"), "0A000");
    }
    for taken in ["f for table t", "g for table t into 'f'", "orders for table t"] {
        feed.refuses(&format!("create changefeed {taken}"), "42710");
    }
    for option in
        ["partitions = 0", "partitions = 1001", "other = 1", "schemas = 2", "snapshot = false"]
    {
        feed.refuses(&format!("create changefeed g for table t with ({option})"), "22023");
    }
    feed.refuses("drop changefeed g", "42704");
    let undone = "begin; create changefeed g for table t; rollback";
    works(&mut feed.client, &format!("{undone}; create changefeed if not exists f for table t"));
    works(&mut feed.client, "drop changefeed if exists g; drop changefeed f");
    assert_eq!(feed.host.pending_copies(), []);
    feed.host.set_feature_level(6);
    for late in ["into 'orders'", "with (schemas = true)"] {
        feed.refuses(&format!("create changefeed g for table t {late}"), "0A000");
    }
    feed.host.set_feature_level(5);
    feed.refuses("create changefeed g for table t", "0A000");
}

#[test]
fn only_an_owner_who_reads_all_rows_and_columns_creates_a_feed() {
    let mut feed = Feed::created(&format!("{TABLE}; create role ann; grant all on t to ann"));
    let as_ann = |statement| format!("set role ann; {statement}; reset role");
    let mut refuses = |setup: &str, statement| {
        works(&mut feed.client, setup);
        fails(&feed.client.query(&as_ann(statement), "").replace("SET\n", ""), "42501");
    };
    refuses("select", "create changefeed g for table t");
    refuses("select", "drop changefeed f");
    let owns = "alter table t owner to ann; revoke select on t from ann";
    refuses(&format!("{owns}; grant select (id) on t to ann"), "create changefeed g for table t");
    let secured = "alter table t enable row level security, force row level security";
    refuses(secured, "create changefeed g for table t (id)");
    works(&mut feed.client, "alter table t no force row level security");
    works(&mut feed.client, &as_ann("create changefeed g for table t (id)"));
}

#[test]
fn a_feed_that_continues_a_topic_sends_every_change_while_it_copies() {
    let _shrunk = two_rows_a_step();
    let mut feed = Feed::live(SIX_ROWS);
    let create = "drop changefeed f; create changefeed f for table t into 'orders'";
    feed.sends(
        &format!("{create} with (snapshot = false); delete from t where id = 10"),
        "d10 x10",
    );
    feed.shows("state, copied_rows", "live|0");
    feed.sends(&format!("{create}; delete from t where id = 60"), "d60 x60");
    (0..2).for_each(|_| feed.step());
    feed.sends("update t set v = 'b' where id = 50", "r20 r30 u50");
    feed.finish_copy();
    assert_eq!(feed.operations(), "r40 r50");
}

#[test]
fn a_later_snapshot_sends_all_rows_again_in_their_new_form() {
    let _shrunk = two_rows_a_step();
    let mut feed = Feed::created(SIX_ROWS);
    feed.refuses("alter changefeed f snapshot", "55000");
    feed.refuses("alter changefeed g snapshot", "42704");
    feed.refuses("alter changefeed f rename to g", "0A000");
    feed.finish_copy();
    feed.records();
    feed.sends("alter table t add n int default 3; alter changefeed f snapshot", "");
    (0..2).for_each(|_| feed.step());
    feed.shows("state, copied_rows", "copying|2");
    feed.sends(
        "delete from t where id > 30; alter changefeed f snapshot",
        "r10 r20 d40 x40 d50 x50 d60 x60",
    );
    feed.finish_copy();
    let rows: Vec<_> = feed.records().into_iter().map(|it| it.1.unwrap()["after"].take()).collect();
    assert_eq!(rows, [10, 20, 30].map(|id| json!({"id": id, "v": "a", "n": 3})));
    works(&mut feed.client, "create role ann; set role ann");
    feed.refuses("alter changefeed f snapshot", "42501");
}

#[test]
fn the_feed_of_a_partitioned_table_follows_its_partitions() {
    let mut feed = Feed::created(
        "create table t (id int primary key, v text) partition by range (id);
         create table low partition of t for values from (0) to (10);
         create table deep partition of t for values from (10) to (20) partition by range (id);
         create table leaf partition of deep default; insert into t values (1), (11);
         create table apart (v text, id int not null); insert into apart values ('a', 31)",
    );
    feed.finish_copy();
    feed.shows("tablename, state, copied_rows, count(*) over ()", "t|live|2|1");
    feed.sends("update t set id = 12 where id = 1", "r1 r11 d1 x1 c12");
    let create = "create table late partition of t for values from (20) to (30)";
    works(&mut feed.client, &format!("{create}; insert into late values (21)"));
    assert_eq!(feed.records()[0].1.as_ref().unwrap()["source"]["table"], "t");
    feed.sends("alter table t attach partition apart default", "");
    feed.finish_copy();
    feed.sends("alter table t detach partition apart; delete from apart", "r31 d31 x31");
    feed.sends("drop table deep", "d11 x11 d12 x12");
    feed.refuses("alter table t alter v type int using 1", "55000");
    feed.sends("alter changefeed f snapshot", "");
    feed.finish_copy();
    feed.sends("truncate t", "r21 d21 x21");
    feed.refuses("drop table t", "2BP01");
    feed.sends("drop changefeed f; insert into t values (2); drop table t, apart", "");
    assert_eq!(feed.client.storages(), [].into());
}

#[test]
fn with_schemas_a_record_describes_itself() {
    let mut feed = Feed::live("create table t (id int primary key, v text, n smallint[] not null)");
    works(
        &mut feed.client,
        "drop changefeed f; create changefeed g for table t with (schemas = true)",
    );
    feed.finish_copy();
    works(&mut feed.client, "insert into t values (7, null, '{{1},{2}}')");
    let (key, value) = feed.records().remove(0);
    let id = r#"{"type":"int32","optional":false,"field":"id"}"#;
    let schema = format!(r#"{{"type":"struct","fields":[{id}],"optional":false,"name":"g.Key"}}"#);
    assert_eq!(key, format!(r#"{{"schema":{schema},"payload":{{"id":7}}}}"#));
    let (schema, payload) = value.map(|it| (it["schema"].clone(), it["payload"].clone())).unwrap();
    assert_eq!(payload["after"], json!({"id": 7, "v": null, "n": [1, 2]}));
    let items = json!({"type": "int16", "optional": true});
    let array = json!({"type": "array", "items": items, "optional": false, "field": "n"});
    assert_eq!(
        (&schema["name"], &schema["fields"][1]["fields"][2]),
        (&json!("g.Envelope"), &array)
    );
    for (schema, value) in [(&schema, &payload), (&schema["fields"][2], &payload["source"])] {
        let fields = schema["fields"].as_array().unwrap();
        assert_eq!(fields.len(), value.as_object().unwrap().len());
        assert!(fields.iter().all(|it| value.get(it["field"].as_str().unwrap()).is_some()));
    }
    feed.refuses("alter table t alter id type bigint", "55000");
}

#[test]
fn a_rollback_takes_records_from_open_and_closed_packs() {
    let mut feed = Feed::live(TABLE);
    let closes = "insert into t values (9, repeat('x', 70000))";
    let undone = format!("savepoint s; insert into t values (2); {closes}; rollback to s");
    let caught = format!("do $$ begin {closes}; perform 1 / 0; exception when others then end $$");
    let kept = format!("insert into t values (3); {closes}; insert into t values (4)");
    feed.sends(&format!("begin; insert into t values (1); {undone}; {caught}; {kept}"), "");
    feed.sends("commit", "c1 c3 c9 c4");
    feed.sends("begin; delete from t; rollback; insert into t values (5)", "c5");
}
