//! Stamps: a group's part in ordering the commits of spread databases.
//!
//! One counter at the first group's leader gives out *stamps*, which are multiples of a step
//! (`sql_transactions::StampCounter`). A commit gets a timestamp above its stamp, and below the
//! stamp that follows the last one which the group knows. So a snapshot at any later stamp has it.
//!
//! Other entries may take a clock past the counter. The group then rejects a stamped commit, whose
//! sender takes a stamp above that clock. Commands without a stamp are never rejected for that
//! reason, so the counter can always log its next block.

use crate::command::{Command, Outcome};
use crate::commit::{Commit, Timestamp};
use crate::limits::{STAMP_STEP, STAMPS_PER_BLOCK};
use crate::row_machine::{RowMachine, drop_parts};
use mutants::{Bug, Threshold, planted};
use store::{Batch, Stop};

/// The part of the main record that exists once a group has seen a stamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamps {
    /// The greatest one that a command has carried.
    pub(crate) known: Timestamp,
    /// In the first group: the end of the counter's last block.
    pub(crate) reserved: Timestamp,
}

/// The distance between two stamps.
#[must_use]
pub fn stamp_step() -> u64 {
    Threshold::StampStep.of(STAMP_STEP) as u64
}

/// The timestamps that one [`Command::ReserveStamps`] reserves.
#[must_use]
pub fn stamp_block() -> u64 {
    stamp_step() * STAMPS_PER_BLOCK.min(4 * stamp_step())
}

impl RowMachine {
    pub(crate) fn apply_stamped(
        &mut self,
        batch: &mut Batch,
        stamp: Timestamp,
        command: Command,
    ) -> Result<Outcome, Stop> {
        self.main.stamps.known = self.main.stamps.known.max(stamp);
        batch.hash.note("stamp", &self.main.stamps.known.0.to_be_bytes());
        match command {
            Command::Commit(commit) => self.commit_stamped(batch, stamp, commit),
            command => self.execute(batch, command),
        }
    }

    fn commit_stamped(
        &mut self,
        batch: &mut Batch,
        stamp: Timestamp,
        commit: Commit,
    ) -> Result<Outcome, Stop> {
        let floor = self.main.clock.max(commit.start()).max(stamp);
        let next_stamp = self.main.stamps.known.0.saturating_add(stamp_step());
        if floor.0.saturating_add(1) >= next_stamp && !planted(Bug::CommitPassesStamp) {
            drop_parts(batch, commit.parts);
            return Ok(Outcome::Ahead(floor));
        }
        self.commit(batch, commit, stamp)
    }

    /// Each block lies above all earlier ones, and ends the counter that had the last one.
    pub(crate) fn reserve_stamps(&mut self, batch: &mut Batch, above: Timestamp) -> Outcome {
        let floor = self.main.stamps.reserved.max(self.main.clock).max(above).0;
        let start = floor - floor % stamp_step();
        self.main.stamps.reserved = Timestamp(start.saturating_add(stamp_block()));
        batch.hash.note("stamps", &self.main.stamps.reserved.0.to_be_bytes());
        Outcome::Stamps(Timestamp(start))
    }
}

impl crate::Reader {
    /// In the first group: the end of the last block of stamps.
    #[must_use]
    pub fn reserved_stamps(&self) -> Timestamp {
        self.main.stamps.reserved
    }
}
