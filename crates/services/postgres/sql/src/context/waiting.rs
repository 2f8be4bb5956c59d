//! Waiting: programs that wait for what others commit.
//!
//! A statement reads one snapshot, and gets a newer one only by restarting. That is right for a
//! program that could do nothing else: it would have begun later.

use std::sync::Arc;

use sql_transactions::Savepoint as Written;
use sql_types::value::datum::Datum;

use super::{Context, Isolation};
use crate::outcome::Result;
use crate::step::Need;

/// What a program uses before it restarts for the first time. Each time it takes longer, so
/// that most work is done once.
const FIRST_WORK_LIMIT: usize = 1 << 19;
const GROWTH: usize = 4;
/// Statements of a program that are watched at once.
const WATCHED: usize = 8;
/// Watching shares a program's arrays, so that each change copies them. With a longer array than
/// this, it watches so many statements and then rests.
const LONG_ARRAY: usize = 64;
const WATCHED_IN_A_ROW: usize = 4 * WATCHED;

pub(super) struct Waiting {
    /// The statement holds an advisory lock that it did not hold before, and may read what the lock
    /// guards.
    pub(super) has_new_lock: bool,
    /// It has run a DO block or a volatile function, whose statements see newer commits.
    pub(super) runs_volatile_program: bool,
    work_limit: usize,
    seen: Vec<Reading>,
    watched_in_a_row: usize,
    /// What has to be used before long arrays are watched again.
    rests_until: usize,
}

/// A statement of a program, what its variables were, and what was written until then.
#[derive(PartialEq)]
struct Reading {
    statement: usize,
    values: Arc<[Datum]>,
    written: Written,
}

impl Default for Waiting {
    fn default() -> Self {
        Self {
            has_new_lock: false,
            runs_volatile_program: false,
            work_limit: FIRST_WORK_LIMIT,
            seen: Vec::new(),
            watched_in_a_row: 0,
            rests_until: 0,
        }
    }
}

impl Waiting {
    pub(super) fn begin_attempt(&mut self) {
        self.has_new_lock = false;
        self.seen.clear();
        (self.watched_in_a_row, self.rests_until) = (0, 0);
    }

    fn rests(&mut self, values: &[Datum], charged: usize) -> bool {
        let is_long =
            |value: &Datum| matches!(value, Datum::Array(one) if one.values.len() > LONG_ARRAY);
        if !values.iter().any(is_long) {
            return false;
        }
        self.watched_in_a_row += usize::from(charged >= self.rests_until);
        if self.watched_in_a_row > WATCHED_IN_A_ROW {
            (self.watched_in_a_row, self.rests_until) = (0, charged + charged / 4);
            self.seen.clear();
        }
        charged < self.rests_until
    }
}

impl Context {
    /// A program is about to run a statement or compute an expression.
    pub(crate) fn note_program(&mut self) {
        self.statement.waiting.runs_volatile_program |= !self.programs.may_only_read();
    }

    /// A program is about to read. If it has read the same before, and has written nothing since,
    /// it waits for others.
    pub(crate) fn look_again(&mut self, statement: usize, values: &Arc<[Datum]>) -> Result<()> {
        self.note_program();
        if self.transaction.isolation != Isolation::ReadCommitted {
            return Ok(());
        }
        if std::mem::take(&mut self.statement.waiting.has_new_lock) {
            self.transaction.snapshot_is_current = false;
        }
        let (waiting, charged) = (&mut self.statement.waiting, self.work.charged());
        if charged < waiting.work_limit || waiting.rests(values, charged) {
            return Ok(());
        }
        let reading = Reading { statement, values: values.clone(), written: self.written_so_far() };
        if self.statement.waiting.seen.contains(&reading) {
            self.statement.waiting.work_limit =
                self.statement.waiting.work_limit.saturating_mul(GROWTH);
            (self.transaction.snapshot_is_current, self.statement.activity) = (false, None);
            return Err(Need::Snapshot.into());
        }
        if self.statement.waiting.seen.len() >= WATCHED {
            self.statement.waiting.seen.remove(0);
        }
        self.statement.waiting.seen.push(reading);
        Ok(())
    }
}
