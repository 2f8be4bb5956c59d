//! Concurrent index builds, with other sessions between any two of their commits.

use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use sql::{Request, Step};

use super::client;
use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::{is_done, waits, works};

const TABLE: &str = "
    create table t (id int primary key, x int, y int, tags int[]);
    insert into t select g, g, 0, array[g, 0] from generate_series(1, 12) g";

/// The commits of a build in batches of four: its numbers, step 1, three batches, and step 3.
const COMMITS: usize = 6;

const INDEXES: [&str; 4] = [
    "index {} on t (x)",
    "unique index {} on t (x)",
    "index {} on t ((x + 1)) where x % 2 = 0",
    "index {} on t using gin (tags)",
];

const WRITES: &str = "
    update t set x = x + 101, tags = array[x + 101] where id % 4 = 2; update t set y = 1;
    delete from t where id % 4 = 3; update t set id = -id where id % 4 = 0;
    insert into t values (0, 50, 0, '{50}'), (13, 52, 0, '{52}')";

fn small_batches() -> ShrunkThresholds {
    ShrunkThresholds::new(&[(Threshold::IndexedRows, 4)].into())
}

fn create(index: &str, name: &str) -> String {
    format!("create {}", index.replace("{}", name))
}

/// Runs a build, and `other` at another node before one of its commits. Returns the answer.
fn build_beside(before: &str, build: &str, commit: usize, other: &str) -> (Client, String) {
    let mut host = MemoryHost::default();
    let mut builder = client(&mut host, before);
    let (mut competitor, other) = (host.another_node().connect(), other.to_owned());
    builder.competitor = Some(Box::new(move || works(&mut competitor, &other)));
    builder.competitor_delay = commit;
    let answer = builder.query(build, "");
    assert!(builder.competitor.is_none(), "{build} has no commit {commit}");
    (builder, answer)
}

/// Whether the index `i` is valid, and as large as one that is built at once.
fn equals_table(client: &mut Client, index: &str) -> bool {
    works(client, &create(index, "twin"));
    let query = "select indisvalid and pg_relation_size('i') = pg_relation_size('twin') as same
                 from pg_index where indexrelid = 'i'::regclass";
    client.query(query, "") == "same\nt\n"
}

/// For each index and commit, whether the index equals its table after writes before that commit.
fn builds_beside_writers() -> Vec<bool> {
    let mut results = Vec::new();
    for index in INDEXES {
        for commit in 1..COMMITS {
            let build = create(index, "concurrently i");
            let (mut builder, answer) = build_beside(TABLE, &build, commit, WRITES);
            results.push(answer == "CREATE INDEX\n" && equals_table(&mut builder, index));
        }
    }
    results
}

fn invalid_indexes(client: &mut Client, names: &str) {
    let query = "select string_agg(indexrelid::regclass::text, ' ') as names from pg_index
                 where not indisvalid";
    run(client, query, &format!("names\n{names}"));
}

#[test]
fn a_valid_index_equals_its_table() {
    let _shrunk = small_batches();
    assert_eq!(builds_beside_writers(), [true; INDEXES.len() * (COMMITS - 1)]);
}

#[test]
fn a_build_that_does_not_depend_on_its_rows_is_caught() {
    let (_shrunk, _bug) = (small_batches(), plant(Some(Bug::BuildUnchecked), Assertions::On));
    assert!(builds_beside_writers().contains(&false));
}

#[test]
fn other_schema_changes_pass_between_the_steps() {
    let _shrunk = small_batches();
    for other in [
        "truncate t; insert into t values (1, 1), (20, 20)",
        "alter table t alter x type numeric",
        "alter table t drop constraint t_pkey",
        "alter table t alter x type bigint, add z int default 1",
        "alter table t rename y to z",
        "reindex index i",
        "reindex index concurrently i",
    ] {
        for commit in 2..COMMITS {
            let build = create(INDEXES[1], "concurrently i");
            let (mut builder, answer) = build_beside(TABLE, &build, commit, other);
            assert_eq!(answer, "CREATE INDEX\n", "{other} before commit {commit}");
            assert!(equals_table(&mut builder, INDEXES[1]), "{other} before commit {commit}");
        }
    }
}

#[test]
fn an_index_that_is_dropped_during_its_build_leaves_no_entries() {
    let _shrunk = small_batches();
    let drops =
        [("drop index concurrently i", 1), ("alter table t drop x", 1), ("drop table t", 0)];
    for (other, storages) in drops {
        for commit in 2..COMMITS {
            let build = create(INDEXES[0], "concurrently i");
            let (builder, answer) = build_beside(TABLE, &build, commit, other);
            assert!(answer.ends_with("dropped during its build\nCREATE INDEX\n"), "{answer}");
            assert_eq!(builder.storages().len(), storages, "{other} before commit {commit}");
        }
    }
}

#[test]
fn a_duplicate_that_a_writer_adds_before_the_build_comes_by_is_found() {
    let _shrunk = small_batches();
    let build = create(INDEXES[1], "concurrently i");
    let (mut builder, answer) = build_beside(TABLE, &build, 2, "insert into t values (20, 12)");
    fails(&answer, "23505");
    invalid_indexes(&mut builder, "i");
    works(&mut builder, "delete from t where id = 12");
    fails(&builder.query("insert into t values (21, 12)", ""), "23505");
    works(&mut builder, "reindex index concurrently i");
    assert!(equals_table(&mut builder, INDEXES[1]));
}

#[test]
fn a_refused_batch_is_halved_and_the_next_ones_grow() {
    let _shrunk = small_batches();
    let mut host = MemoryHost::default();
    let mut builder = client(&mut host, TABLE);
    let mut competitor = host.connect();
    builder.competitor = Some(Box::new(move || {
        // The batch holds no lock that a writer needs.
        works(&mut competitor, "update t set y = 1 where id = 4");
    }));
    builder.competitor_delay = 2;
    let before = host.clock();
    works(&mut builder, &create(INDEXES[1], "concurrently i"));
    // The writer's commit, and batches of 2, 4, 4 and 2 rows.
    assert_eq!(host.clock() - before, COMMITS as u64 + 2);
}

#[test]
fn no_batch_is_staged() {
    let mut host = MemoryHost::default();
    let mut builder = client(
        &mut host,
        "create table t (tags int[], name text);
         insert into t select array(select generate_series(g, g + 99)), repeat('a', 9000) || g
             from generate_series(1, 70) g",
    );
    let stages = builder.stages;
    for index in ["using gin (tags)", "(name)"] {
        let before = host.clock();
        works(&mut builder, &format!("create index concurrently on t {index}"));
        assert!(host.clock() - before >= COMMITS as u64, "{index}");
    }
    assert_eq!(builder.stages, stages);
}

#[test]
fn a_build_waits_for_open_writers_of_its_node_and_has_those_of_others_retried() {
    let mut host = MemoryHost::with_shared_locks();
    let mut builder = client(&mut host, TABLE);
    let (mut near, mut far) = (host.connect(), host.another_node().connect());
    works(&mut near, "begin; insert into t values (20, 20)");
    works(&mut far, "begin; insert into t values (21, 21)");
    waits(&mut builder, "create index concurrently i on t (x)");
    run(&mut near, "commit", "COMMIT");
    assert_eq!(builder.resume(), "CREATE INDEX\n");
    fails(&far.query("commit", ""), "40001");
    is_done(&far.repeat("begin; insert into t values (21, 21); commit"), "the repetition");
    assert!(equals_table(&mut builder, INDEXES[0]));
}

/// A client whose index `i` has no entries yet.
fn after_failed_build() -> Client {
    let mut builder = client(&mut MemoryHost::default(), TABLE);
    works(&mut builder, "update t set x = 1 where id = 2");
    fails(&builder.query(&create(INDEXES[1], "concurrently i"), ""), "23505");
    works(&mut builder, "update t set x = 2 where id = 2");
    builder
}

#[test]
fn a_cancelled_build_leaves_an_invalid_index_and_a_usable_session() {
    let _shrunk = small_batches();
    let mut builder = after_failed_build();
    builder.commits_late = true;
    fails(&builder.query("reindex index concurrently i", ""), "57014");
    builder.commits_late = false;
    invalid_indexes(&mut builder, "i");
    run(&mut builder, "select id from t where x = 12", "id\n12");
    works(&mut builder, "reindex index concurrently i");
    assert!(equals_table(&mut builder, INDEXES[1]));
}

#[test]
fn steps_with_an_unknown_outcome_run_again() {
    let _shrunk = small_batches();
    let mut builder = after_failed_build();
    builder.loses_outcomes = true;
    run(&mut builder, "reindex index concurrently i", "REINDEX");
    builder.loses_outcomes = false;
    assert!(equals_table(&mut builder, INDEXES[1]));
}

#[test]
fn reindex_replaces_the_entries_and_keeps_the_constraint() {
    let _shrunk = small_batches();
    let before = format!(
        "{TABLE}; alter table t add constraint i unique (x);
         create table c (x int references t (x)); insert into c values (1)"
    );
    // The session has numbers left, which saves a commit.
    for commit in 0..COMMITS - 1 {
        let (mut builder, answer) =
            build_beside(&before, "reindex table concurrently t", commit, WRITES);
        assert_eq!(answer, "REINDEX\n");
        assert_eq!(builder.storages().len(), 3, "both tables, and one index");
        run(&mut builder, "select count(*) from pg_indexes where tablename = 't'", "count\n2");
        assert!(equals_table(&mut builder, INDEXES[1]), "before commit {commit}");
        works(&mut builder, "insert into c values (5), (103)");
        fails(&builder.query("insert into c values (2)", ""), "23503");
    }
    for statement in ["index i", "index concurrently i", "schema public", "database postgres"] {
        for block in ["", "select; "] {
            let mut builder = client(&mut MemoryHost::default(), &before);
            let old = builder.storages();
            works(&mut builder, &format!("{block}reindex {statement}"));
            let new = builder.storages();
            assert_eq!((new.len(), new.difference(&old).count()), (3, 1), "{block}{statement}");
        }
    }
}

#[test]
fn partitions_are_filled_in_turn_and_new_ones_at_once() {
    let _shrunk = small_batches();
    let before = "create table t (id int, x int) partition by range (id);
        create table low partition of t for values from (0) to (7);
        create table high partition of t for values from (7) to (20) partition by list (x);
        create table rest partition of high default;
        create table loose (id int, x int); insert into loose values (20, 20);
        insert into t select g, g from generate_series(1, 12) g";
    let attach = "alter table t attach partition loose for values from (20) to (30)";
    let (mut builder, answer) =
        build_beside(before, "create index concurrently i on t (x)", 5, attach);
    assert_eq!(answer, "CREATE INDEX\n");
    invalid_indexes(&mut builder, "NULL");
    for (table, x) in [("low", 6), ("rest", 12), ("loose", 20)] {
        let query = format!(
            "select pg_relation_size('{table}_x_idx') > 0 as filled, id from t where x = {x}"
        );
        run(&mut builder, &query, &format!("filled|id\nt|{x}"));
    }
}

#[test]
fn a_build_commits_by_itself_in_the_extended_protocol() {
    let _shrunk = small_batches();
    let mut host = MemoryHost::default();
    let mut builder = client(&mut host, TABLE);
    let (before, name) = (host.clock(), String::new);
    let text = create(INDEXES[0], "concurrently i");
    builder.request(Request::Parse { statement: name(), text, parameter_types: Vec::new() });
    builder.request(Request::Bind {
        portal: name(),
        statement: name(),
        parameters: Vec::new(),
        parameter_formats: Vec::new(),
        result_formats: Vec::new(),
    });
    let steps =
        builder.request(Request::Execute { portal: name(), row_limit: 0, sync_follows: false });
    assert!(matches!(&steps[..], [Step::Complete(_), Step::Done]), "{steps:?}");
    assert_eq!(host.clock() - before, COMMITS as u64);
    builder.request(Request::Sync);
    assert!(equals_table(&mut builder, INDEXES[0]));
}

#[test]
fn a_build_is_one_transaction_in_a_block_and_below_level_6() {
    for (level, before, after) in [(5, "", ""), (6, "begin;", "; commit"), (6, "select;", "")] {
        let mut host = MemoryHost::default();
        host.set_feature_level(level);
        let mut builder = client(&mut host, TABLE);
        let build = format!("{before} create unique index concurrently i on t (y) {after}");
        assert!(builder.query(&build, "").contains("23505"));
        works(&mut builder, "rollback");
        invalid_indexes(&mut builder, "NULL");
    }
}
