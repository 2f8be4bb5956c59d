//! Sums in tables: clients add one to a few hot rows, or add rows of their own.
//!
//! Transactions stay open for about as long as rows take to move. Few groups are read, so the
//! clocks of others fall behind. At the end, what was acknowledged is there, and nothing was added
//! twice.

use crate::cluster::judges::Judges;
use crate::workloads::tables::judge::TableJudge;
use crate::workloads::tables::lists::{key, number, numbers};
use crate::workloads::tables::table_client::{Next, Script, Statement, Stop};
use checkers::serializability::{Isolation, Outcome};
use determinism::{Instant, MILLISECOND, Rng};
use sql_transactions::Check;

/// Storages: rows that all clients change, and rows that are added.
pub(crate) const HOT_ROWS: u32 = 105;
pub(crate) const ADDED_ROWS: u32 = 106;
pub(crate) const SUMS: [u32; 2] = [HOT_ROWS, ADDED_ROWS];

const HOT_ROW_COUNT: u64 = 3;

/// What clients were told of one storage.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Added {
    pub(crate) acknowledged: u64,
    pub(crate) unknown: u64,
}

/// One client.
pub(crate) struct SumScript {
    client: u64,
    rng: Rng,
    storage: u32,
    transactions: u64,
    has_written: bool,
    is_committing: bool,
}

impl SumScript {
    /// A client that has added nothing to the storage.
    pub(crate) fn new(client: u64, storage: u32, rng: Rng) -> SumScript {
        let (has_written, is_committing) = (false, false);
        SumScript { client, rng, storage, transactions: 0, has_written, is_committing }
    }
}

impl Script for SumScript {
    fn begin(&mut self) -> Isolation {
        self.transactions += 1;
        (self.has_written, self.is_committing) = (false, false);
        Isolation::Serializable
    }

    fn run(&mut self, Statement { transaction, .. }: &mut Statement<'_>) -> Result<Next, Stop> {
        if self.has_written {
            return Ok(Next::Commit);
        }
        let row = match self.storage {
            HOT_ROWS => key(HOT_ROWS, &[self.rng.below(HOT_ROW_COUNT)]),
            _ => key(ADDED_ROWS, &[self.client, self.transactions]),
        };
        let before = transaction.get(&row, Check::AtCommit)?;
        transaction.put(row, number(1 + before.map_or(0, |value| numbers(&value)[0])));
        self.has_written = true;
        Ok(Next::Statement)
    }

    fn pause(&self) -> u64 {
        80 * MILLISECOND
    }

    fn rest(&self) -> u64 {
        20 * MILLISECOND
    }

    fn record(&mut self, _: Instant, outcome: Outcome, judges: &mut Judges) {
        let added = judges.of::<TableJudge>().added.entry(self.storage).or_default();
        if std::mem::replace(&mut self.is_committing, true) {
            added.unknown -= 1;
        }
        match outcome {
            Outcome::Committed(_) => added.acknowledged += 1,
            Outcome::Unknown => added.unknown += 1,
            Outcome::Aborted => {}
        }
    }
}
