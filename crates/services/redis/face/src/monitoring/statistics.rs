//! Statistics: what INFO tells of this node's work for clients.

use redis_commands::{Answer, Call, Command};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub(crate) struct Statistics {
    pub(crate) since: Instant,
    /// All connections that there ever were.
    pub(crate) connections: AtomicU64,
    pub(crate) commands: AtomicU64,
    /// Keys that reads have found, and others.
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

    /// Counts the keys that commands have looked up, if they only read.
    pub(crate) fn count_reads(&self, calls: &[Call], commands: &[&Command], answers: &[Answer]) {
        let (mut hits, mut misses) = (0, 0);
        for ((call, command), answer) in calls.iter().zip(commands).zip(answers) {
            let is_found = |answer: &&Answer| !matches!(answer, Answer::Null | Answer::NullList);
            let (found, keys) = match (command.name, answer) {
                ("mget", Answer::List(values)) => {
                    (values.iter().filter(is_found).count(), values.len())
                }
                ("exists", Answer::Integer(count)) => {
                    (count.unsigned_abs() as usize, call.arguments.len() - 1)
                }
                ("ttl" | "pttl", Answer::Integer(-2))
                | ("llen" | "scard" | "hlen" | "zcard", Answer::Integer(0)) => (0, 1),
                (
                    "hgetall" | "hkeys" | "hvals" | "smembers",
                    Answer::Map(all) | Answer::Set(all) | Answer::List(all),
                ) => (usize::from(!all.is_empty()), 1),
                _ if !command.names_keys() => (0, 0),
                _ => (usize::from(is_found(&answer)), 1),
            };
            (hits, misses) = (hits + found, misses + keys.saturating_sub(found));
        }
        for (counter, count) in [(&self.misses, misses), (&self.hits, hits)] {
            if count > 0 {
                counter.fetch_add(count as u64, Ordering::Relaxed);
            }
        }
    }
}
