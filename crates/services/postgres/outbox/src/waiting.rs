//! Waiting effects: how many there are, and for how long they have waited.
//!
//! Rows carry no date, and finding the oldest one would read them all. So each look notes the first
//! and the last row of a lane, and later looks ask which of the noted rows are still there. The age
//! is a lower bound: it begins at the first look that met the row.

use crate::backlog::BACKLOG_STORAGE;
use crate::effect::Lane;
use crate::limits::NOTED_ROWS_MAX;
use bytes::Bytes;
use clocks::Monotonic;
use rows::{Direction, ReadError, Reader, Span, Timestamp};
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
        LaneWatch { lane, noted: VecDeque::new() }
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
        let backlogs = (self.lane == Lane::Topics).then_some(BACKLOG_STORAGE);
        let mut count = 0;
        for storage in backlogs.into_iter().chain([self.lane.storage()]) {
            let rows = reader.count(storage)?.rows;
            count += rows;
            if rows > 0 {
                self.note(reader, storage, Direction::Ascending, now)?;
                self.note(reader, storage, Direction::Descending, now)?;
            }
        }
        let oldest = self.noted.front().map_or(Duration::ZERO, |row| now.since(row.met));
        Ok(WaitingEffects { count, oldest })
    }

    fn note(
        &mut self,
        reader: &Reader,
        storage: u32,
        direction: Direction,
        now: Monotonic,
    ) -> Result<(), StoreFailure> {
        let all = Span::prefix(&storage.to_be_bytes());
        let found = match reader.scan(&all, direction, 1, reader.clock()) {
            Ok(found) => found,
            Err(ReadError::Failed(failure)) => return Err(failure),
            // A transaction is about to commit an effect.
            Err(_) => return Ok(()),
        };
        let Some((key, _)) = found.into_iter().next() else { return Ok(()) };
        let written = reader.changed_at(&key)?;
        if self.noted.iter().any(|row| row.key == key && row.written == written) {
            return Ok(());
        }
        if self.noted.len() == NOTED_ROWS_MAX {
            // Every second one stays, so the rest still spans the whole time.
            self.noted = self.noted.drain(..).step_by(2).collect();
        }
        self.noted.push_back(NotedRow { key: Bytes::copy_from_slice(&key), written, met: now });
        Ok(())
    }
}
