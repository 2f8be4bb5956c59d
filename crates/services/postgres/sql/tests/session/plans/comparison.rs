//! Comparison: generated queries give the same rows under the plain, the cheapest and seeded plans.
//! The plain plan has no hashes, batches or semi-joins. Every third seed spills, and every second
//! one begins its batches after a few rows.
//!
//! `cargo xtask deep plans` makes a long run. Each seed makes its own tables, so
//! `cargo t sql -- --include-ignored generated_queries queries=1 seed=7` repeats a failure.

use std::ops::Range;

use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, Thresholds, plant};

use super::generator::{Generator, NUMBER, Query, ZONE};
use crate::memory_host::{Client, MemoryHost};
use crate::spilling::early_spills;

const QUERIES_PER_SEED: usize = 16;
const SEEDED_PLANS: usize = 5;
/// A planted bug has to show within so many seeds.
const SEEDS_PER_BUG: usize = 100;

#[derive(Debug, Default)]
struct Counts {
    queries: usize,
    with_rows: usize,
    /// Writes of the second session that changed a result, and the others that were no conflict.
    conflicts: usize,
    passed_writes: usize,
}

#[test]
#[ignore = "slow"]
fn generated_queries_give_the_same_rows_under_every_plan() {
    let (first, queries) = (argument("seed=").unwrap_or(0), argument("queries=").unwrap_or(176));
    let counts = compare(first..first + queries.div_ceil(QUERIES_PER_SEED));
    let counts = counts.unwrap_or_else(|difference| panic!("{difference}"));
    println!("{counts:?}");
    assert!(counts.with_rows * 3 > counts.queries, "most results are empty: {counts:?}");
    assert!(counts.conflicts > 0 && counts.passed_writes > 0, "{counts:?}");
}

#[test]
#[ignore = "slow"]
fn the_comparison_catches_each_planted_bug() {
    for bug in Bug::OF_PLANS {
        let _planting = plant(Some(bug), Assertions::On);
        let difference = compare(0..SEEDS_PER_BUG).expect_err(&format!("{bug:?} goes unnoticed"));
        let symptom = match bug {
            Bug::LastRowUnchecked => "misses the last write",
            _ => "has other rows",
        };
        assert!(difference.contains(symptom), "{bug:?}: {difference}");
        println!("{bug:?}: {}", difference.lines().next().unwrap());
    }
}

/// A number on the command line. The test harness takes it for a filter that fits no test.
fn argument(name: &str) -> Option<usize> {
    std::env::args().find_map(|word| Some(word.strip_prefix(name)?.parse().expect("a number")))
}

/// Ends with the first difference, and all statements that lead to it.
fn compare(seeds: Range<usize>) -> Result<Counts, String> {
    let mut counts = Counts::default();
    for seed in seeds {
        let mut thresholds =
            if seed % 3 == 2 { early_spills(seed % 4 * 400) } else { Thresholds::new() };
        thresholds.extend((seed % 2 == 1).then_some((Threshold::ScanChunk, 2 + seed % 5)));
        let _shrunk = ShrunkThresholds::new(&thresholds);
        let mut world = World::new(seed);
        world
            .check(&mut counts)
            .map_err(|difference| format!("{}\n{difference}", world.story()))?;
    }
    Ok(counts)
}

struct World {
    seed: usize,
    generator: Generator,
    reader: Client,
    competitor: Client,
    /// What has changed the tables so far.
    history: Vec<String>,
}

impl World {
    fn new(seed: usize) -> Self {
        let (mut host, mut generator) = (MemoryHost::default(), Generator::new(seed as u64));
        // Below level 8, indexes on ranges and points are not built.
        host.set_feature_level(if seed.is_multiple_of(8) { 6 } else { 8 });
        let mut competitor = host.connect();
        // A read that waits restarts its query, which must find the same order.
        host.holds_rows = generator.one_in(10);
        let history = generator.schema();
        for statement in &history {
            competitor.measure(statement);
        }
        competitor.measure("create table commits (n int)");
        let mut reader = host.connect();
        for client in [&mut reader, &mut competitor] {
            client.measure(&format!("set timezone = '{ZONE}'"));
        }
        Self { seed, generator, reader, competitor, history }
    }

    fn check(&mut self, counts: &mut Counts) -> Result<(), String> {
        for _ in 0..QUERIES_PER_SEED {
            let query = self.generator.query();
            counts.queries += 1;
            counts.with_rows += usize::from(self.compare_plans(&query)?);
            // A page stops early, so it has the most to miss.
            let checks = if query.page.is_some() { 3 } else { usize::from(!query.writes) };
            (0..checks).try_for_each(|_| self.check_conflict(&query, counts))?;
        }
        Ok(())
    }

    /// Returns whether the query has rows.
    fn compare_plans(&mut self, query: &Query) -> Result<bool, String> {
        let mut own = vec!["begin".to_owned()];
        own.extend((0..self.generator.below(4).saturating_sub(1)).map(|_| self.generator.write()));
        let runs = if query.text.contains(NUMBER) && self.generator.one_in(2) {
            // The second run has the plan that was made for the values of the first.
            let parts: Vec<&str> = query.text.split(NUMBER).collect();
            let numbered =
                parts.iter().enumerate().skip(1).map(|(at, part)| format!("${at}{part}"));
            let types = vec!["int"; parts.len() - 1].join(", ");
            own.push(format!(
                "prepare q ({types}) as {}{}",
                parts[0],
                numbered.collect::<String>()
            ));
            let mut values =
                || Vec::from_iter(parts[1..].iter().map(|_| self.generator.below(6).to_string()));
            [values(), values()].map(|values| format!("execute q ({})", values.join(", "))).into()
        } else {
            own.push(format!("prepare q as {}", self.with_literals(query)));
            vec!["execute q".to_owned()]
        };
        own.iter().for_each(|statement| drop(self.reader.measure(statement)));
        let mut choices = vec!["cheapest".to_owned()];
        choices.extend((0..SEEDED_PLANS).map(|_| self.generator.below(1 << 30).to_string()));
        let expected = self.answers("plain", &runs, query);
        for choice in choices {
            let got = self.answers(&choice, &runs, query);
            if got != expected {
                let run = format!("{own:#?}\n{runs:#?}");
                return Err(format!("{run}\nplan {choice} has other rows\n{got:?}\n{expected:?}"));
            }
        }
        self.reader.measure("rollback; deallocate all");
        Ok(expected.iter().any(|rows| !rows.all.is_empty()))
    }

    fn answers(&mut self, choice: &str, runs: &[String], query: &Query) -> Vec<Rows> {
        let mut answers = Vec::new();
        self.reader.measure(&format!("set quorate.plan = '{choice}'"));
        if query.writes {
            self.reader.measure("savepoint s");
        }
        for run in runs {
            answers.push(Rows::of(&self.reader.measure(run).0, query));
            if query.writes {
                self.reader.measure("rollback to s");
            }
        }
        answers
    }

    /// A serializable reader must not commit after a write that changes its result.
    fn check_conflict(&mut self, query: &Query, counts: &mut Counts) -> Result<(), String> {
        let text = self.with_literals(query);
        let choice = match self.generator.one_in(2) {
            true => "cheapest".to_owned(),
            false => self.generator.below(1 << 30).to_string(),
        };
        self.reader.measure(&format!("set quorate.plan = '{choice}'"));
        self.reader.measure("begin isolation level serializable");
        let before = Rows::of(&self.reader.measure(&text).0, query);
        let last = before.keys.last().and_then(|keys| keys.first());
        let write = self.generator.write_beside(query, last.map(String::as_str));
        self.competitor.measure(&write);
        self.history.push(write);
        let is_changed = before != Rows::of(&self.competitor.measure(&text).0, query);
        self.reader.measure("insert into commits values (1)");
        let is_refused = self.reader.query("commit", "").contains("40001");
        if is_changed && !is_refused {
            return Err(format!("plan {choice} misses the last write: {text}"));
        }
        counts.conflicts += usize::from(is_changed);
        counts.passed_writes += usize::from(!is_refused);
        // Deletions would empty the tables.
        if self.history.last().is_some_and(|write| write.starts_with("delete")) {
            let refill = self.generator.refill(Some(query));
            self.competitor.measure(&refill);
            self.history.push(refill);
        }
        Ok(())
    }

    fn with_literals(&mut self, query: &Query) -> String {
        let literal = |letter| match letter {
            NUMBER => char::from(b'0' + self.generator.below(6) as u8),
            letter => letter,
        };
        query.text.chars().map(literal).collect()
    }

    fn story(&self) -> String {
        format!("seed {}\n{};", self.seed, self.history.join(";\n"))
    }
}

/// What has to be the same in all answers to a query.
#[derive(Debug, PartialEq)]
struct Rows {
    /// Sorted.
    all: Vec<String>,
    /// The sort keys, as they came.
    keys: Vec<Vec<String>>,
}

impl Rows {
    fn of(answer: &str, query: &Query) -> Self {
        let mut all: Vec<String> = answer.lines().skip(1).map(str::to_owned).collect();
        let keys = |row: &String| row.split('|').take(query.sorted).map(str::to_owned).collect();
        let keys = all.iter().map(keys).collect();
        all.sort();
        Self { all, keys }
    }
}
