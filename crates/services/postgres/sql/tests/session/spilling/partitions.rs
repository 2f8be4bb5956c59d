//! Partitions: hash tables that exceed `work_mem` read their files in order, whatever their keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mutants::{Assertions, Bug, plant};

use super::{spill_early, watch};
use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

const ROWS: &str = "(select g, g * 761 % 2000 + 1 k, repeat('x', 200) body
                     from generate_series(1, 2000) g offset 0)";

#[test]
fn each_row_is_read_from_a_file_only_a_few_times() {
    let mut client = MemoryHost::default().connect();
    let read = Arc::new(AtomicUsize::new(0));
    let counted = read.clone();
    watch(&mut client, move |bytes| Ok(_ = counted.fetch_add(bytes.unwrap_or(0), Relaxed)));
    client.measure("set work_mem = '256kB'");
    for query in [
        "select count(b.body) from R a left join R b on a.k = b.g",
        "select count(*) from (select distinct k, body from R a) s",
        "select count(*) from (select k, body, sum(g) from R a group by 1, 2) s",
    ] {
        run(&mut client, &query.replace('R', ROWS), "count\n2000");
        let bytes = read.swap(0, Relaxed);
        assert!((2000 * 100..2000 * 1200).contains(&bytes), "{query}: {bytes}");
    }
}

/// These numbers are all nearest to the same float.
const COLLIDING: &str = "(select g, 1e30 + g % 60 k from generate_series(1, 120) g offset 0)";

#[test]
fn keys_with_one_hash_are_told_apart() {
    let mut client = MemoryHost::default().connect();
    for work_memory in [usize::MAX, 900] {
        let _shrunk = spill_early(work_memory);
        for (query, count) in [
            ("select count(*) from R a join R b using (k)", 240),
            ("select count(*) from (select distinct k from R a) s", 60),
            ("select count(*) from (select from R a group by k having count(*) = 2) s", 60),
        ] {
            run(&mut client, &query.replace('R', COLLIDING), &format!("count\n{count}"));
        }
    }
}

#[test]
fn rows_that_are_longer_than_a_block_keep_their_order() {
    let mut client = MemoryHost::default().connect();
    let rows =
        "(select g, repeat(g::text, g % 3 * 5000) body from generate_series(1, 40) g offset 0)";
    let query = format!(
        "select a.g, md5(b.body) from {rows} a left join (select distinct * from {rows} c) b
         on a.g = 41 - b.g"
    );
    let (expected, _) = client.measure(&query);
    client.measure("set work_mem = '64kB'");
    assert_eq!(client.measure(&query).0, expected);
}

#[test]
fn a_partitioned_join_gives_the_rows_before_its_first_error() {
    let mut client = MemoryHost::default().connect();
    client.measure("set work_mem = '64kB'");
    let query = "select a.g from R a left join R b
                 on a.k = b.g
                 and (case when a.g >= 700 then 'row ' || a.g else b.k::text end)::int > 0";
    let answer = client.query(&query.replace('R', ROWS), "");
    fails(&answer, "22P02");
    assert!(answer.contains("row 700"), "{answer}");
    assert_eq!(client.session.progress().temporary_bytes(), 0);
}

#[test]
fn a_partition_that_loses_rows_changes_the_answer_of_each_operator() {
    let mut client = MemoryHost::default().connect();
    client.measure("set work_mem = '64kB'");
    for query in [
        "select count(b.body) from R a left join R b on a.k = b.g",
        "select count(*) from (select distinct k, body from R a) s",
        "select count(*) from (select k, body, sum(g) from R a group by 1, 2) s",
    ] {
        let query = query.replace('R', ROWS);
        let (expected, _) = client.measure(&query);
        let _planted = plant(Some(Bug::PartitionCutShort), Assertions::On);
        assert_ne!(client.measure(&query).0, expected, "{query}");
    }
}
