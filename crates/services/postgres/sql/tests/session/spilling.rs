//! Queries whose rows exceed `work_mem`: the same answers, in bounded memory.

mod inverted_searches;
mod partitions;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mutants::{ShrunkThresholds, Threshold, Thresholds};
use sql::Interrupt;
use sql_transactions::Phase;
use sql_transactions::spill::{Purpose, Scratch, ScratchFile, SpillError};

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

/// Lets queries spill beyond so many bytes, and writes after a few rows.
pub(crate) fn spill_early(work_memory: usize) -> ShrunkThresholds {
    ShrunkThresholds::new(&early_spills(work_memory))
}

pub(crate) fn early_spills(work_memory: usize) -> Thresholds {
    Thresholds::from([
        (Threshold::WorkMemory, work_memory),
        (Threshold::SpilledWriteBytes, 600),
        (Threshold::SpooledBytes, 300),
        (Threshold::SpillBlockBytes, 100),
        (Threshold::MergedRuns, 3),
        (Threshold::StagedKeys, 2),
    ])
}

/// Is called before each write, and each read with its length.
type Watcher = Arc<dyn Fn(Option<usize>) -> Result<(), SpillError> + Send + Sync>;

/// Files that do not count as the session's memory: other threads allocate their contents.
struct Disk(Watcher);

struct File {
    watcher: Watcher,
    bytes: Vec<u8>,
}

impl Scratch for Disk {
    fn create(&self, _: Purpose) -> Result<Box<dyn ScratchFile>, SpillError> {
        Ok(Box::new(File { watcher: self.0.clone(), bytes: Vec::new() }))
    }
}

fn elsewhere(work: impl FnOnce() + Send) {
    std::thread::scope(|scope| drop(std::thread::Builder::new().spawn_scoped(scope, work)));
}

impl ScratchFile for File {
    fn append(&mut self, bytes: &[u8]) -> Result<(), SpillError> {
        (self.watcher)(None)?;
        if self.bytes.capacity() < self.bytes.len() + bytes.len() {
            elsewhere(|| self.bytes.reserve(bytes.len().max(1 << 20)));
        }
        ScratchFile::append(&mut self.bytes, bytes)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<(), SpillError> {
        (self.watcher)(Some(bytes.len()))?;
        self.bytes.read_at(bytes, offset)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        elsewhere(|| self.bytes = Vec::new());
    }
}

fn watch(
    client: &mut Client,
    watcher: impl Fn(Option<usize>) -> Result<(), SpillError> + Send + Sync + 'static,
) {
    client.session.set_scratch(Arc::new(Disk(Arc::new(watcher))));
}

const TABLE: &str = "
    create table t (id int primary key, k int, n numeric, word text);
    insert into t
    select g, nullif(g * 37 % 23, 5), round(g % 7, g % 3), left(md5((g % 40)::text), 3)
    from generate_series(1, 120) g";

/// Most leave their order open: that must not depend on a spill either.
const QUERIES: [&str; 29] = [
    "select id from t order by k desc nulls last, n",
    "select id from t order by k + 0 limit 70 offset 5",
    "select to_json(r) from (select t as r from t order by word offset 0) s",
    "select k, n, count(*), sum(id), min(word) from t group by k, n",
    "select k, array_agg(id), string_agg(word, '' order by n desc) from t group by k",
    "select k, n, grouping(k, n), count(distinct word) from t group by cube (k, n)",
    "select array_agg(distinct n), count(distinct k), jsonb_agg(id order by word) from t",
    "select percentile_cont(array[0, 0.33, 1]) within group (order by k),
        mode() within group (order by word) from t",
    "select distinct k, n from t",
    "select distinct on (word) word, id from t order by word, k",
    "select k from t union select n from t",
    "select k, n from t except all select k, n from t where id % 3 = 0",
    "select n from t intersect select k from t",
    "select a.id, b.id from t a full join t b on a.k = b.k + 15 and a.n = b.n",
    "select a.id, b.id from t a join t b on a.k + b.k = 43 where a.id < 40",
    "select a.id, b.id from t a left join t b on a.n = b.k and a.id % 3 <> b.id % 3",
    "select a.id, b.id from t a join t b on a.word = b.word and a.k + 0 = b.k",
    "select a.id, b.word from t a left join t b on a.id = b.k * 4 where b.id is null",
    "select id from t a where exists (select from t b where b.k * 3 = a.id)",
    "select k, n, word, grouping(k, word), sum(id) from t group by n, rollup (k, word)",
    "select id, (select max(id) from t b where b.word || '' = a.word) from t a",
    "select id, k in (select k + 10 from t), (k, n) in (select id, k from t) from t",
    "select id from t where id in (select k * 2 from t) order by id",
    "select id, rank() over (order by k), lag(id, 50) over (),
        ntile(7) over (partition by n) from t",
    "select id, sum(n) over (order by k range between 2 preceding and 3 following),
        max(id) over (order by k groups between 1 preceding and 1 following exclude ties),
        variance(id) over (order by k rows between current row and unbounded following) from t",
    "with w as materialized (select * from t) select (select sum(k) from w), count(*) from w",
    "with recursive r (n) as (select k from t union select (n * 7 + 1) % 300 from r)
        select * from r",
    "declare c scroll cursor with hold for select id from t; move 100 c; fetch backward 70 c;
        fetch all c; fetch absolute 60 c; close c",
    "begin; declare c cursor for select id, random() < 2 from t; fetch 3 c; delete from t;
        fetch all c; rollback",
];

#[test]
fn a_spill_changes_neither_rows_nor_their_order() {
    let mut client = MemoryHost::default().connect();
    client.measure(TABLE);
    for query in QUERIES {
        let (expected, _) = client.measure(query);
        for work_memory in [0, 900] {
            let shrunk = spill_early(work_memory);
            assert_eq!(client.measure(query).0, expected, "{work_memory}: {query}");
            assert!(shrunk.crossings().contains_key(&Threshold::SpillBlockBytes), "{query}");
        }
    }
}

/// 12 MB in few rows, so that the tests are fast.
const WIDE: &str = "(select g, repeat(md5(g::text), 125) body from generate_series(1, 3000) g)";

#[test]
#[ignore = "slow"]
fn operators_work_in_less_memory_than_their_rows_take() {
    let mut client = MemoryHost::default().connect();
    watch(&mut client, |_| Ok(()));
    client.limit_memory(6 << 20);
    client.measure("set work_mem = '1MB'");
    for rows in [
        "select body from W s order by body",
        "select g, lag(body) over (order by body) from W s",
        "select body from W s group by body",
        "select length(string_agg(body, '')) from W s group by g % 1500 union all
            select generate_series(1, 1500)",
        "select generate_series(1, count(distinct body)) from W s",
        "select max(body) from W s group by g having max(body) > ''",
        "select distinct body from W s",
        "select body from W s intersect select body from W s",
        "select a.g from W a full join W b using (body)",
        "select g from W s where body in (select body from W s)",
        "with w as materialized W select body from w",
        "with recursive r as (select body from W s union select body from r)
            select body from r",
    ] {
        let query = format!("select count(s) from ({}) s", rows.replace('W', WIDE));
        let answer = client.query(&query, "");
        assert_eq!(answer, "count\n3000\n", "{rows}");
    }
    client.measure(&format!("declare c cursor with hold for select * from {WIDE} s"));
    run(&mut client, "move all c", "MOVE 3000");
}

#[test]
fn a_series_is_computed_as_it_is_read() {
    let mut client = MemoryHost::default().connect();
    for series in ["generate_series(1, 1e18::int8) g", "(select generate_series(1, 1e30) g) s"] {
        run(&mut client, &format!("select g from {series} limit 2"), "g\n1\n2");
    }
}

#[test]
fn a_spilled_join_reads_a_small_page_for_each_row() {
    let mut client = MemoryHost::default().connect();
    let read = Arc::new(AtomicUsize::new(0));
    let counted = read.clone();
    watch(&mut client, move |bytes| Ok(_ = counted.fetch_add(bytes.unwrap_or(0), Relaxed)));
    client.measure("set work_mem = '64kB'");
    let query = "select count(*) from generate_series(1, 2000) a
                 full join (select g, repeat('x', 500) from generate_series(1, 2000) g offset 0) b
                 on a * 761 % 2000 + 1 = g where repeat is not null or a is null";
    run(&mut client, query, "count\n2000");
    assert!((1 << 20..2000 * 8192).contains(&read.load(Relaxed)), "{read:?}");
}

const SORT: &str = "select count(*) from (select md5(g::text) from generate_series(1, 4000) g
                    order by 1 offset 0) s";

#[test]
fn a_lack_of_space_ends_the_statement_and_frees_its_files() {
    let mut client = MemoryHost::default().connect();
    let progress = client.session.progress();
    let kept = format!("with w as materialized {WIDE} select count(*) from w a, w b");
    client.measure("set work_mem = '256kB'; set temp_file_limit = '64kB'");
    let answer = client.query(&format!("select body from {WIDE} s order by body"), "");
    assert!(answer.contains("53400") && answer.contains("temp_file_limit (64kB)"), "{answer}");
    assert_eq!((progress.temporary_bytes(), progress.phase()), (0, None));
    client.measure("set temp_file_limit = '15MB'");
    fails(&client.query(&format!("{kept} where a.body = b.body"), ""), "53400");
    assert_eq!(progress.temporary_bytes(), 0);
    watch(&mut client, |_| Err(SpillError::DiskFull("no room".to_owned())));
    fails(&client.query(&kept, ""), "53100");
    assert_eq!(progress.temporary_bytes(), 0);
}

#[test]
fn a_merge_is_shown_as_sorting_and_can_be_cancelled() {
    let mut client = MemoryHost::default().connect();
    let (progress, interrupter) = (client.session.progress(), client.session.interrupter());
    let _shrunk = spill_early(2000);
    watch(&mut client, move |read| {
        if read.is_some() {
            assert_eq!(progress.phase(), Some(Phase::Sorting));
            interrupter.interrupt(Interrupt::Cancelled);
        }
        Ok(())
    });
    fails(&client.query(SORT, ""), "57014");
    assert_eq!(client.session.progress().temporary_bytes(), 0);
}

#[test]
fn work_mem_has_units_and_decides_whether_a_sort_goes_to_disk() {
    let mut client = MemoryHost::default().connect();
    let spills = |client: &mut Client, query: &str| {
        let (plan, _) = client.measure(&format!("explain analyze {query}"));
        plan.contains("Sort Method: external merge  Disk: ")
    };
    run(&mut client, "show work_mem", "work_mem\n32MB");
    assert!(!spills(&mut client, SORT));
    for (value, shown) in [("2048", "2MB"), ("'1.5 GB'", "1536MB"), ("'65536B'", "64kB")] {
        client.measure(&format!("set work_mem = {value}"));
        run(&mut client, "show work_mem", &format!("work_mem\n{shown}"));
    }
    assert!(spills(&mut client, SORT));
    assert!(!spills(&mut client, &SORT.replace("offset 0", "limit 10")));
    for value in ["63", "'1mb'", "'much'", "'3TB'"] {
        fails(&client.query(&format!("set work_mem = {value}"), ""), "22023");
    }
}
