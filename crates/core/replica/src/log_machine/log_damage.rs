//! Damage that the log machine meets in its log while it runs, and the scrub that looks for it.
//!
//! A peer that needs damaged entries gets a snapshot instead. Only the applier cannot do without
//! them. The host reports the damage, and starts the node again once the others can spare it: then
//! recovery cuts the log there (`open_log`).

use super::{LogMachine, LogReader};
use clocks::{GroupId, LogIndex, Monotonic};
use std::ops::Bound;
use wal::{Damage, Disk, ReadToken, WalError};

/// Bytes of entries that the scrub reads at a time.
const SCRUBBED_AT_ONCE: usize = 1 << 20;

/// What the log machine knows of damage since it started.
#[derive(Default)]
pub(super) struct LogDamage {
    /// The newest damage that the host has not taken yet.
    unreported: Option<Damage>,
    /// Whether the states of all groups have to be written behind the damage.
    repeats_states: bool,
    scrub: Option<Scrub>,
}

/// Where the scrub goes on.
#[derive(Clone, Copy)]
struct Scrub {
    group: GroupId,
    next: LogIndex,
    /// The group's last entry when its turn began.
    last: LogIndex,
    is_reading: bool,
}

impl LogMachine {
    /// Begins to read all entries of the log, unless that is under way.
    pub fn scrub_log(&mut self) {
        if self.log_damage.scrub.is_none() {
            self.log_damage.scrub = self.scrub_from(Bound::Unbounded);
        }
    }

    /// Damage that was found since the last call. The host asks after every `flush`.
    pub fn take_log_damage(&mut self) -> Option<Damage> {
        self.log_damage.unreported.take()
    }

    fn scrub_from(&self, first: Bound<GroupId>) -> Option<Scrub> {
        let (&group, _) = self.groups.range((first, Bound::Unbounded)).next()?;
        Some(Scrub { group, next: 0, last: self.wal.last_index(group), is_reading: false })
    }

    /// Starts the scrub's next read, and writes the states that are due.
    pub(super) fn look_for_damage(&mut self, now: Monotonic, disk: &mut dyn Disk) {
        if self.log_damage.repeats_states {
            self.log_damage.repeats_states = !self.wal.repeat_states();
        }
        while let Some(scrub) = self.log_damage.scrub.filter(|scrub| !scrub.is_reading) {
            let (group, next) = (scrub.group, scrub.next.max(self.wal.first_index(scrub.group)));
            if next > scrub.last {
                self.log_damage.scrub = self.scrub_from(Bound::Excluded(group));
                continue;
            }
            self.log_damage.scrub = Some(Scrub { next, is_reading: true, ..scrub });
            self.read_log(group, LogReader::Scrub, next, SCRUBBED_AT_ONCE, now, disk);
        }
    }

    /// The scrub has read entries up to this one. `None`: they are released or damaged.
    pub(super) fn on_scrubbed(&mut self, through: Option<LogIndex>) {
        if let Some(scrub) = &mut self.log_damage.scrub {
            let first = self.wal.first_index(scrub.group);
            let without = if first > scrub.next { first } else { scrub.last + 1 };
            (scrub.next, scrub.is_reading) = (through.map_or(without, |index| index + 1), false);
        }
    }

    pub(super) fn on_log_damaged(
        &mut self,
        token: ReadToken,
        damage: Damage,
        detail: String,
        now: Monotonic,
    ) {
        self.log_damage.repeats_states = true;
        self.log_damage.unreported = Some(damage.clone());
        match self.log_readers.get(&token) {
            Some((_, LogReader::Applier(_))) => {
                self.fatal(WalError::Corrupt { damage, detail }.to_string());
            }
            _ => self.on_log_read(token, Vec::new(), now),
        }
    }
}
