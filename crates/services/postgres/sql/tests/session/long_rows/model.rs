//! Seeded statements under a tiny threshold for large values, against a database that has none.
//!
//! That one stays at feature level 6. Its tables have a trigger, so no column is left unread.

use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use serde_json::Value;
use sql::{CopyStep, Request};

use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

const SCHEMA: &str = "
    create table t (id int primary key, n int not null default 0 check (n < 100), name text unique,
        body text not null default 'none of its own', doc jsonb, tags text[]);
    create table child (name text references t (name) on update cascade on delete set null,
        id int references t on update cascade on delete cascade, note text);
    create table parts (id int, n int, body text) partition by range (id);
    create table low partition of parts for values from (minvalue) to (5);
    create table high partition of parts for values from (5) to (maxvalue);
    create table base (id int, n int, body text);
    create table heir (more text default 'more of its own') inherits (base);
    create table fed (id int primary key, n int, body text);
    create table kept (id int primary key, n int, body text, size int generated always as
        (length(body)) stored, note text check (note <> 'refused note'), other text);
    create view few as select id, n from t where n < 50 with check option;
    create function nothing() returns trigger language plpgsql as 'begin return null; end';
    create function longer() returns trigger language plpgsql as
        'begin new.body = left(old.body || new.n, 200); return new; end';
    insert into t select g, 0, 'name number ' || g, repeat('b' || g, 9 * g),
        jsonb_build_object('k', repeat('d', 7 * g)), array['tag', 'of ' || g]
        from generate_series(1, 8) g;
    insert into child select name, id, body from t;
    insert into parts select id, n, body from t;
    insert into heir select id, n, body from t;
    insert into fed select id, n, body from t;
    insert into kept (id, n, body, note, other) select id, n, body, name, name from t";

/// `{id}` is the number of a row, `{text}` a text of some length, and `{new}` a new number.
const STATEMENTS: [&str; 50] = [
    "update t set n = n + 1",
    "update t set n = n + 1 where id = {id} returning id, doc",
    "update t set n = 100 where id = {id}",
    "update t set body = {text} where id >= {id}",
    "update t set body = body, doc = doc || jsonb_build_object('k{id}', {text}), tags = null",
    "update t set tags[2] = {text} where body like 'b%' returning *",
    "update t set id = 9 - id",
    "update t set name = (select name from t u where u.id = 9 - t.id)",
    "update t set name = 'name number 1' where id = {id}",
    "update t set n = length(c.note) % 9 from child c where c.id = t.id returning c.note",
    "update few set n = n + {id}",
    "delete from t where id = {id}",
    "delete from t where name = 'name number {id}' returning body",
    "insert into t (id, name, body) values ({id}, 'name number {id}', {text})
        on conflict (id) do update set n = 1, tags = array[excluded.body] returning *",
    "insert into t (id, body) select g, {text} from generate_series(1, 8) g on conflict do nothing",
    "merge into t using fed f on f.id = t.id when matched and t.id = {id} then delete
        when matched then update set n = length(f.body) % 9
        when not matched then insert (id, body) values (f.id, f.body)",
    "with old as (update t set body = {text} where id = {id} returning id)
        select t.body from t join old using (id)",
    "select * from t where n + id = {id} or doc ? 'k{id}' order by id desc limit 3",
    "select t.body, c.note from t join child c using (name) order by t.id, 2 for update of t",
    "select doc from t where name = 'name number {id}' for no key update",
    "insert into child select name, id, body from t where id = {id}",
    "begin; update t set body = {text}; savepoint s; delete from t; rollback to s;
        update t set n = 2; commit",
    "begin; update t set doc = to_jsonb({text}::text); update t set n = 3; rollback",
    "begin; update t set body = {text} || id; declare c cursor for select body from t order by id;
        fetch c; update t set body = body || 'later'; fetch all c; commit",
    "do $$ declare r record; begin for r in select id, body from t order by id loop
        update t set body = left(r.body || id, 150) where id > r.id; end loop; end $$",
    "create trigger longer before update on t for each row execute function longer();
        update t set n = 4 where id > {id}; drop trigger longer on t",
    "create index on t (left(body, 5)); update t set n = 5; select id from t
        where left(body, 5) > 'b' order by 1; drop index t_left_idx",
    "create index on t using gin (doc); update t set n = 6; select id from t
        where doc ? 'k' order by 1; drop index t_doc_idx",
    "create index concurrently if not exists by_body on child (note)",
    "alter table t add a{new} text default {text}; update t set n = 7 where id < {id}",
    "alter table t add d{new} text; update t set d{new} = {text}; alter table t drop d{new}",
    "alter table t alter body type varchar using body || ''",
    "alter table kept drop constraint kept_pkey; update kept set n = 1;
        alter table kept add primary key (id)",
    "update kept set n = n + 1 where id > {id}",
    "update kept set note = 'refused note' where id = {id}",
    "update kept set body = {text} where id < {id}",
    "update parts set id = 9 - id where id > {id}",
    "update parts set n = n + 1",
    "update low set body = {text} where id = {id}",
    "update base set n = n + 1, body = case when id = {id} then {text} else body end",
    "delete from base where id = {id}",
    "update fed set n = n + 1 where id > {id}",
    "update fed set id = 9 - id, body = {text} || id",
    "create changefeed f{new} for table fed",
    "begin; truncate parts; insert into parts select id, n, body from t; commit",
    "create table copy as select * from t; update copy set n = 0; select * from copy order by id;
        drop table copy",
    "create temp table own as select * from t; update own set n = 0; update t set body = own.body
        from own where own.id = t.id + 1; drop table own",
    "copy (select * from t order by id) to stdout",
    "copy child (note) from stdin",
    "reindex table t",
];

const TABLES: [&str; 6] = ["t", "child", "parts", "heir", "fed", "kept"];

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }

    fn statement(&mut self, pattern: &str, step: usize) -> String {
        let text = format!("repeat('s{step}', {})", [0, 1, 4, 70][self.below(4)]);
        let statement = pattern.replace("{id}", &(1 + self.below(8)).to_string());
        statement.replace("{text}", &text).replace("{new}", &step.to_string())
    }
}

struct Database {
    host: MemoryHost,
    client: Client,
}

impl Database {
    fn new(level: u32) -> Self {
        let mut host = MemoryHost::default();
        host.set_feature_level(level);
        let mut client = host.connect();
        works(&mut client, SCHEMA);
        Self { host, client }
    }

    fn run(&mut self, statement: &str) -> String {
        let answer = self.client.query(statement, "a copied note that is not short\n");
        if answer.contains("ERROR") {
            self.client.query("rollback", "");
        }
        // The snapshot of a new changefeed needs a few steps.
        for _ in 0..4 {
            for copy in self.host.pending_copies() {
                let step = CopyStep { feed: copy.feed, topic_problem: None };
                self.host.connect().request(Request::CopyChangefeed(step));
            }
        }
        answer
    }

    fn contents(&mut self) -> String {
        let rows = TABLES.map(|table| format!("select {table}::text from {table} order by 1"));
        let images = |(key, value): (String, Option<String>)| {
            let value: Value = value.map_or(Value::Null, |text| text.parse().unwrap());
            format!("{key} {} {}\n", value["before"], value["after"])
        };
        let mut records: Vec<String> = self.host.feed_records().into_iter().map(images).collect();
        records.sort();
        self.client.query(&rows.join(";"), "") + &records.concat()
    }
}

/// Runs the statements in a seeded order, each once in 50 steps.
fn compare(seed: u64, steps: usize) -> Result<(), String> {
    let mut random = Random(seed);
    let mut thresholds = vec![(Threshold::InlineBytes, 1 + random.below(12))];
    if seed % 2 == 1 {
        thresholds.extend([
            (Threshold::SpilledWriteBytes, 2000),
            (Threshold::SpooledBytes, 300),
            (Threshold::StagedKeys, 2),
            (Threshold::ScanChunk, 3),
        ]);
    }
    let _shrunk = ShrunkThresholds::new(&thresholds.into_iter().collect());
    // Some seeds begin with the rows of the last release.
    let (mut apart, mut model) =
        (Database::new(if seed % 3 == 2 { 6 } else { 7 }), Database::new(6));
    apart.host.set_feature_level(7);
    for table in ["t", "kept"] {
        let trigger = format!("create trigger all_columns after update or delete on {table}");
        works(&mut model.client, &(trigger + " execute function nothing()"));
    }
    let mut left = Vec::new();
    for step in 0..steps {
        if left.is_empty() {
            left.extend(STATEMENTS);
        }
        let pattern = left.swap_remove(random.below(left.len()));
        let statement = random.statement(pattern, step);
        let mut answers = [&mut apart, &mut model].map(|database| database.run(&statement));
        // A statement that cannot be bound would test nothing.
        assert!(
            !answers[1].contains("ERROR:  42") && !answers[1].contains("0A000"),
            "{statement}: {}",
            answers[1]
        );
        if answers[0] == answers[1] && (step % 10 == 9 || step + 1 == steps) {
            answers = [&mut apart, &mut model].map(Database::contents);
        }
        let faults = apart.host.piece_faults();
        if answers[0] != answers[1] || faults != (0, 0) {
            return Err(format!(
                "step {step}, {statement}: {faults:?}\n{}\n{}",
                answers[0], answers[1]
            ));
        }
    }
    assert!(!apart.host.value_pieces().is_empty() && model.host.value_pieces().is_empty());
    Ok(())
}

#[test]
fn values_that_lie_apart_behave_as_those_in_their_rows() {
    compare(1, STATEMENTS.len()).unwrap_or_else(|difference| panic!("{difference}"));
}

#[test]
#[ignore = "slow"]
fn they_do_so_under_many_seeds() {
    for seed in 2..26 {
        compare(seed, 2 * STATEMENTS.len()).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    }
}

#[test]
fn an_update_that_deletes_pieces_which_it_keeps_is_caught() {
    let _planting = plant(Some(Bug::KeptPiecesDeleted), Assertions::On);
    assert!(compare(0, STATEMENTS.len()).is_err());
}
