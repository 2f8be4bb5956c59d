//! Waiting effects: how many there are, and for how long they have waited.
//!
//! Rows carry no date, and finding the oldest one would pass all that were deleted. So each look
//! notes the group's clock, and later looks ask how far the relay has come. For backlogs they note
//! the first and the last row, and ask which are still there. The age is a lower bound: it begins
//! at the first look that met the effect.

use crate::backlog;
use crate::effect::Lane;
use crate::limits::NOTED_ROWS_MAX;
use crate::round::{RoundRecord, record_key};
use bytes::Bytes;
use clocks::Monotonic;
use sql_rows::{Reader, Timestamp};
use std::collections::VecDeque;
use std::time::Duration;
use store::StoreFailure;

/// What waits in one lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaitingEffects {
    pub count: u64,
    /// One of them has waited at least so long.
    pub oldest: Duration,
}

/// Follows one lane from look to look.
#[derive(Debug)]
pub struct LaneWatch {
    lane: Lane,
    /// The oldest first.
    noted: VecDeque<NotedRow>,
    /// The group's clock at each look since the commit of the effects that are being delivered.
    clocks: VecDeque<(Timestamp, Monotonic)>,
}

#[derive(Debug)]
struct NotedRow {
    key: Bytes,
    /// A backlog uses its keys again.
    written: Timestamp,
    met: Monotonic,
}

impl LaneWatch {
    #[must_use]
    pub fn new(lane: Lane) -> LaneWatch {
        LaneWatch { lane, noted: VecDeque::new(), clocks: VecDeque::new() }
    }

    /// Looks at the first group with rows. It reads a few rows, however many wait.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn look(
        &mut self,
        reader: &Reader,
        now: Monotonic,
    ) -> Result<WaitingEffects, StoreFailure> {
        while let Some(row) = self.noted.front()
            && reader.changed_at(&row.key)? != row.written
        {
            self.noted.pop_front();
        }
        let round = RoundRecord::read(reader, self.lane)?.unwrap_or_default();
        let (first, last) = (round.backlogs.first_key_value(), round.backlogs.last_key_value());
        let first = first.map(|(partition, one)| backlog::row(self.lane, partition, one.first));
        let last = last.map(|(partition, one)| backlog::row(self.lane, partition, one.end - 1));
        for key in first.into_iter().chain(last) {
            self.note(reader, &key, now)?;
        }
        // Effects leave only with the record of a round.
        let since = match &round.last {
            Some(last) => last.at,
            None => reader.changed_at(&record_key(self.lane))?,
        };
        self.clocks.retain(|(clock, _)| since <= *clock);
        if reader.count(self.lane.storage())?.rows > 0 {
            push_thinning(&mut self.clocks, (reader.clock(), now));
        }
        let count = waiting_count(reader, self.lane)?;
        let met = [self.noted.front().map(|row| row.met), self.clocks.front().map(|look| look.1)];
        let oldest = met.into_iter().flatten().min().map_or(Duration::ZERO, |met| now.since(met));
        Ok(WaitingEffects { count, oldest })
    }

    fn note(&mut self, reader: &Reader, key: &[u8], now: Monotonic) -> Result<(), StoreFailure> {
        let written = reader.changed_at(key)?;
        if self.noted.iter().any(|row| row.key == key && row.written == written) {
            return Ok(());
        }
        let row = NotedRow { key: Bytes::copy_from_slice(key), written, met: now };
        push_thinning(&mut self.noted, row);
        Ok(())
    }
}

/// How many effects of a lane are not delivered yet, with those in backlogs. A pack counts once.
///
/// # Errors
/// If the engine fails.
pub fn waiting_count(reader: &Reader, lane: Lane) -> Result<u64, StoreFailure> {
    let round = RoundRecord::read(reader, lane)?.unwrap_or_default();
    let postponed: u64 = round.backlogs.values().map(|one| one.end - one.first).sum();
    Ok(reader.count(lane.storage())?.rows + postponed)
}

/// The bytes of a lane's effects, without those in backlogs.
///
/// # Errors
/// If the engine fails.
pub fn waiting_bytes(reader: &Reader, lane: Lane) -> Result<u64, StoreFailure> {
    Ok(reader.count(lane.storage())?.bytes)
}

fn push_thinning<T>(looks: &mut VecDeque<T>, look: T) {
    if looks.len() == NOTED_ROWS_MAX {
        // Every second one stays, so the rest still spans the whole time.
        *looks = looks.drain(..).step_by(2).collect();
    }
    looks.push_back(look);
}
