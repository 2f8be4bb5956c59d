//! Statistics: what INFO tells of this node's work for clients.

use redis_commands::Answer;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub(crate) struct Statistics {
    pub(crate) since: Instant,
    /// All connections that there ever were.
    pub(crate) connections: AtomicU64,
    pub(crate) commands: AtomicU64,
    /// Reads that have found a value, and others.
    pub(crate) hits: AtomicU64,
    pub(crate) misses: AtomicU64,
    rate: Rate,
}

/// Commands of the last whole second.
#[derive(Default)]
struct Rate {
    second: AtomicU64,
    count: AtomicU64,
    last: AtomicU64,
}

impl Default for Statistics {
    fn default() -> Statistics {
        Statistics {
            since: Instant::now(),
            connections: AtomicU64::default(),
            commands: AtomicU64::default(),
            hits: AtomicU64::default(),
            misses: AtomicU64::default(),
            rate: Rate::default(),
        }
    }
}

impl Statistics {
    pub(crate) fn count(&self, commands: usize, now: Instant) {
        self.commands.fetch_add(commands as u64, Ordering::Relaxed);
        self.turn(now);
        self.rate.count.fetch_add(commands as u64, Ordering::Relaxed);
    }

    /// For CONFIG RESETSTAT.
    pub(crate) fn reset(&self) {
        let all = [&self.connections, &self.commands, &self.hits, &self.misses];
        all.iter().for_each(|counter| counter.store(0, Ordering::Relaxed));
    }

    /// Begins another second if one is over.
    fn turn(&self, now: Instant) {
        let (second, rate) = (now.saturating_duration_since(self.since).as_secs(), &self.rate);
        if rate.second.load(Ordering::Relaxed) >= second {
            return;
        }
        let known = rate.second.fetch_max(second, Ordering::Relaxed);
        if known < second {
            let count = rate.count.swap(0, Ordering::Relaxed);
            rate.last.store(if known + 1 == second { count } else { 0 }, Ordering::Relaxed);
        }
    }

    pub(crate) fn commands_per_second(&self) -> u64 {
        self.turn(Instant::now());
        self.rate.last.load(Ordering::Relaxed)
    }

    /// Counts what was found by commands that only read.
    pub(crate) fn count_reads(&self, answers: &[Answer]) {
        let is_missing = |answer: &&Answer| matches!(answer, Answer::Null | Answer::NullList);
        let misses = answers.iter().filter(is_missing).count();
        for (counter, count) in [(&self.misses, misses), (&self.hits, answers.len() - misses)] {
            if count > 0 {
                counter.fetch_add(count as u64, Ordering::Relaxed);
            }
        }
    }
}
