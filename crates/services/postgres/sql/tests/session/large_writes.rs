//! Transactions that exceed their memory.

mod model;
mod reservations;

use std::sync::Arc;

use bytes::Bytes;
use mutants::{ShrunkThresholds, Threshold};
use sql::{Need, Outcome, Request, Step};
use sql_transactions::spill::{MemoryScratch, Purpose, Scratch, ScratchFile, SpillError};

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::{Nodes, clients, works};
use crate::spilling::spill_early;

const TABLE: &str = "create table t (id int primary key, x int)";
const FILLED: &str = "create table t (id int primary key, x int);
    insert into t select g, g from generate_series(1, 200) g";

fn temporary_bytes(client: &Client) -> u64 {
    client.session.progress().temporary_bytes()
}

#[test]
fn a_copy_spills_on_a_thread_of_its_own_and_is_staged() {
    let _shrunk = spill_early(1000);
    let mut host = MemoryHost::default();
    host.gives_way_after = Some(100_000);
    let mut client = host.connect();
    works(&mut client, "create table t (id serial primary key, x int unique); begin");
    let (lines, threads): (String, _) =
        ((0..300).map(|x| format!("{x}\n")).collect(), client.threads);
    assert_eq!(client.query("copy t (x) from stdin", &lines), "COPY 300\n");
    assert!(temporary_bytes(&client) > 0 && client.threads > threads);
    run(&mut client, "commit", "COMMIT");
    assert_eq!((client.stages, temporary_bytes(&client)), (1, 0));
    run(&mut client, "select count(*) from t where id = x + 1", "count\n300");
}

#[test]
fn a_binary_copy_writes_its_rows_as_they_arrive() {
    let (mut client, _) = clients(Nodes::One, TABLE);
    let row = |id: i32| [&[0, 2, 0, 0, 0, 4], &id.to_be_bytes()[..], &[255; 4]].concat();
    let data = [b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0".to_vec(), row(1), row(2), vec![255; 2]];
    client.session.start(Request::Query { text: "copy t from stdin binary".to_owned() });
    let mut bytes = data.concat().into_iter();
    loop {
        match client.next().unwrap() {
            Step::Need(Need::CopyData) => match bytes.next() {
                Some(byte) => client.session.copy_data(Bytes::from(vec![byte])),
                None => {
                    assert_eq!(client.session.progress().rows(), 2);
                    client.session.copy_done();
                }
            },
            Step::Failed(error) => panic!("{error:?}"),
            Step::Done => break,
            _ => {}
        }
    }
    run(&mut client, "select sum(id), count(x) from t", "sum|count\n3|0");
}

#[test]
fn an_import_conflicts_only_with_its_own_keys() {
    let _shrunk =
        ShrunkThresholds::new(&[(Threshold::ReadSpans, 4), (Threshold::StagedKeys, 4)].into());
    for (level, other, commits) in [(6, 51, true), (6, 50, false), (5, 51, false)] {
        let mut host = MemoryHost::default();
        host.set_feature_level(level);
        let (mut importer, mut second) = (host.connect(), host.another_node().connect());
        works(&mut importer, TABLE);
        works(&mut importer, "begin; insert into t select 2 * g from generate_series(1, 200) g");
        works(&mut second, &format!("insert into t values ({other})"));
        assert_eq!(importer.query("commit", "") == "COMMIT\n", commits, "{level} {other}");
        assert_eq!(importer.stages, usize::from(level == 6));
    }
}

#[test]
fn definitions_that_others_commit_during_a_stage_do_not_refuse_it() {
    let _shrunk = spill_early(1000);
    let (mut client, mut other) = clients(Nodes::Two, FILLED);
    works(&mut client, "begin; create table copied as select * from t");
    client.while_staging = Some(Box::new(move || {
        works(&mut other, "create table unrelated (x int)");
        Ok(())
    }));
    run(&mut client, "commit", "COMMIT");
    run(&mut client, "select count(*) from copied left join unrelated using (x)", "count\n200");
}

#[test]
fn a_refused_stage_ends_as_a_refused_commit() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, FILLED);
    client.while_staging = Some(Box::new(|| Err(Outcome::Conflict)));
    run(&mut client, "update t set x = x + 1", "UPDATE 200");
    works(&mut client, "begin; savepoint s; delete from t");
    client.while_staging = Some(Box::new(|| Err(Outcome::Conflict)));
    fails(&client.query("commit", ""), "40001");
    assert!(!client.session.commits_stage());
    run(&mut client, "select count(*) from t where x = id + 1", "count\n200");
}

#[test]
fn a_deferred_check_of_a_staged_transaction_is_depended_on() {
    let _shrunk = spill_early(1000);
    let (mut client, mut other) = clients(Nodes::Two, FILLED);
    works(&mut client, "create table c (id int references t deferrable initially deferred)");
    works(&mut client, "begin; insert into c select generate_series(1, 100)");
    client.while_staging = Some(Box::new(move || {
        works(&mut other, "delete from t where id = 70");
        Ok(())
    }));
    fails(&client.query("commit", ""), "40001");
}

#[test]
fn temporary_rows_are_neither_spilled_nor_staged() {
    let _shrunk = ShrunkThresholds::new(
        &[(Threshold::SpilledWriteBytes, 600), (Threshold::StagedKeys, 2)].into(),
    );
    let (mut client, _) = clients(Nodes::One, "create temp table own (id int primary key)");
    works(&mut client, "begin; insert into own select generate_series(1, 200)");
    assert!(temporary_bytes(&client) < 200);
    works(&mut client, "commit");
    assert_eq!(client.stages, 0);
    works(&mut client, &format!("{FILLED}; insert into own select -id from t"));
    assert_eq!(client.stages, 1);
    run(&mut client, "select count(*) from own", "count\n400");
}

#[test]
fn spilled_rows_exchange_their_keys_cascade_and_fire_triggers() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, FILLED);
    works(
        &mut client,
        "create unique index on t (x);
        create table c (id int references t on update cascade on delete cascade);
        create index on c (id);
        insert into c select id from t;
        create table log (n bigint);
        create function each() returns trigger language plpgsql as
            $$ begin insert into log values (new.id - old.id); return null; end $$;
        create function once() returns trigger language plpgsql as
            $$ begin insert into log select count(*) from changed; return null; end $$;
        create trigger each after update on t for each row execute function each();
        create trigger once after update on t referencing new table as changed
            execute function once()",
    );
    let update = "with u as (update t set id = id + 1, x = x + 1 returning x) select sum(x) from u";
    run(&mut client, update, "sum\n20300");
    run(&mut client, "select count(*), sum(n) from log", "count|sum\n201|400");
    run(&mut client, "delete from t where id > 101", "DELETE 100");
    run(&mut client, "select min(id), max(id), count(*) from c", "min|max|count\n2|101|100");
    let twice = "insert into t select g % 90 + 2 from generate_series(0, 90) g
        on conflict (id) do update set x = null";
    fails(&client.query(twice, ""), "21000");
}

#[test]
fn a_sorted_build_finds_duplicates_in_different_runs() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, FILLED);
    let refusal = "ERROR:  23505: could not create unique index \"u\"\n\
                   DETAIL:  Key ((x % 199))=(1) is duplicated.";
    run(&mut client, "create unique index u on t ((x % 199))", refusal);
    works(&mut client, "alter table t add parent int; update t set parent = 201 - x");
    works(&mut client, "alter table t add unique (x), add foreign key (parent) references t (x)");
    run(&mut client, "select id from t where x = 77", "id\n77");
}

#[test]
fn the_rows_of_storages_that_a_transaction_creates_are_ingested_from_level_8_on() {
    let _shrunk = spill_early(1000);
    let lines: String = (0..50).map(|id| format!("{id}\t1\n")).collect();
    let statements = [
        ("create index i on t (x)", 200),
        ("reindex index i", 200),
        ("alter table t alter x type text", 400),
        ("create table u as select * from t", 200),
        ("create materialized view m as select * from t", 200),
        ("refresh materialized view m", 200),
        ("begin; create table v (id int primary key, x int); copy v from stdin; commit", 50),
        ("begin; truncate v; copy v from stdin; delete from u; commit", 50),
        ("begin; create index on v (x); update v set x = 2 where id = 0; commit", 51),
        ("copy u from stdin", 0),
        ("create index concurrently on t (x, id)", 0),
        ("create database copy template postgres", 200 * 3 + 50 + 200 + 50 * 2),
    ];
    for level in [7, 8] {
        let mut host = MemoryHost::default();
        host.set_feature_level(level);
        let mut client = host.connect();
        works(&mut client, FILLED);
        for (statement, rows) in statements {
            client.ingested = 0;
            let answer = client.query(statement, &lines);
            assert!(!answer.contains("ERROR"), "{statement}: {answer}");
            assert_eq!(client.ingested, if level == 8 { rows } else { 0 }, "{statement}");
        }
    }
}

#[test]
fn a_load_looks_for_few_of_its_keys() {
    let (mut client, _) = clients(Nodes::One, FILLED);
    let (_, reads) = client.measure("insert into t select generate_series(201, 1200)");
    assert!(reads.gets + reads.scans < 30, "{reads:?}");
    let (_, reads) = client.measure("create unique index on t (x)");
    assert!(reads.gets < 5, "{reads:?}");
    fails(&client.query("insert into t select generate_series(-100, 1)", ""), "23505");
}

#[test]
#[ignore = "slow"]
fn a_statement_takes_few_blocks_of_a_sequence() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create sequence s; create table t (x bigint)");
    let before = host.clock();
    works(&mut client, "insert into t select max(nextval('s')) from generate_series(1, 65000)");
    // Blocks double up to `SEQUENCE_BLOCK`, and each is one commit.
    assert!(host.clock() - before <= 22, "{}", host.clock() - before);
    run(&mut client, "select x, nextval('s') from t", "x|nextval\n65000|65001");
}

struct FullDisk;

impl Scratch for FullDisk {
    fn create(&self, purpose: Purpose) -> Result<Box<dyn ScratchFile>, SpillError> {
        match purpose {
            Purpose::Ordinary => Err(SpillError::DiskFull("no space left on device".to_owned())),
            Purpose::FreesSpace => MemoryScratch.create(purpose),
        }
    }
}

#[test]
fn only_a_transaction_that_frees_space_spills_on_a_full_disk() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, FILLED);
    client.session.set_scratch(Arc::new(FullDisk));
    works(&mut client, "begin; insert into t values (0, 0)");
    fails(&client.query("delete from t", ""), "53100");
    works(&mut client, "rollback");
    works(&mut client, "delete from t where id > 1");
    run(&mut client, "select count(*) from t", "count\n1");
}

#[test]
fn a_delete_needs_no_temporary_space_for_the_columns_of_its_rows() {
    let (mut client, _) = clients(Nodes::One, "create table t (id int unique, v text)");
    works(&mut client, "insert into t select g, repeat('x', 400000) from generate_series(1, 40) g");
    works(&mut client, "set temp_file_limit = '1MB'");
    run(&mut client, "delete from t where id > 1", "DELETE 39");
    works(&mut client, "insert into t values (40, '')");
    run(&mut client, "select count(*) from t where id > 0", "count\n2");
}

#[test]
fn a_statement_without_space_changes_nothing_and_frees_its_files() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, TABLE);
    works(&mut client, "begin; insert into t select generate_series(1, 20); savepoint s");
    works(&mut client, "set temp_file_limit = '20kB'");
    let before = temporary_bytes(&client);
    let lines: String = (0..1000).map(|at| format!("{}\n", 21 + at * 37 % 1000)).collect();
    fails(&client.query("copy t (id) from stdin", &lines), "53400");
    assert!(temporary_bytes(&client) < before + 2000, "{}", temporary_bytes(&client));
    works(&mut client, "rollback to s; commit");
    client.session.set_scratch(Arc::new(FullDisk));
    fails(&client.query("update t set x = 1", ""), "53100");
    run(&mut client, "select count(*), count(x) from t", "count|count\n20|0");
}

#[test]
fn effects_and_notifications_are_part_of_the_bulk() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, TABLE);
    let calls = [
        "quorate.send('orders', 'k', 'v')",
        "quorate.put('k', 'v')",
        "quorate.start('Order', 'queue', 'id' || g)",
        "pg_notify('channel', g::text)",
    ];
    for (before, call) in calls.into_iter().enumerate() {
        works(&mut client, &format!("select {call} from generate_series(1, 20) g"));
        assert_eq!(client.stages, before + 1, "{call}");
    }
    assert_eq!((client.effects(), client.notifications().len()), (60, 20));
}

#[test]
fn long_rows_are_read_from_temporary_files() {
    let _shrunk = spill_early(1000);
    let (mut client, _) = clients(Nodes::One, "create table t (id int primary key, v text)");
    works(&mut client, "begin; insert into t values (1, repeat('a', 600000)), (2, 'b')");
    works(&mut client, "declare old cursor for select length(v) from t; savepoint s");
    works(&mut client, "delete from t; rollback to s; update t set v = v || 'c', id = id + 1");
    run(&mut client, "fetch all from old", "length\n600000\n1");
    works(&mut client, "commit");
    run(&mut client, "select id, length(v) from t order by id", "id|length\n2|600001\n3|2");
}

#[test]
fn a_row_that_is_written_very_often_is_not_staged() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::SpilledWriteBytes, 600)].into());
    let (mut client, _) = clients(Nodes::One, FILLED);
    let often = "for i in 1..100 loop update t set x = x + 1 where id = 1; end loop";
    works(&mut client, &format!("begin; do $$ begin {often}; end $$"));
    assert!(temporary_bytes(&client) > 0);
    works(&mut client, "commit");
    assert_eq!(client.stages, 0);
    run(&mut client, "select x from t where id = 1", "x\n101");
}

#[test]
fn nothing_spills_once_the_commit_has_looked_for_a_bulk() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::SpilledWriteBytes, 50_000)].into());
    let mut client = MemoryHost::default().connect();
    works(&mut client, "begin isolation level serializable; create table t (a int)");
    works(
        &mut client,
        "create temp table own (v text); insert into own values (repeat('x', 60000))",
    );
    run(&mut client, "commit", "COMMIT");
}
