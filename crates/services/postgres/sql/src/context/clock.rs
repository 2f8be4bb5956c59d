//! Clock: what a statement reads of the host's time, and its sleeps.

use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};

use super::Context;
use crate::outcome::Result;
use crate::step::Need;

/// From 1970-01-01, where the host counts from, to 2000-01-01, where SQL does.
pub(crate) const UNIX_EPOCH_MICROS: i64 = UNIX_EPOCH_DAYS * MICROS_PER_DAY;
/// What a statement uses in a microsecond, at most.
const UNITS_PER_MICRO: usize = 16;

/// The host's wall clock, in microseconds since 1970-01-01 UTC.
pub type Clock = Box<dyn Fn() -> i64 + Send + Sync>;

impl Context {
    /// What `clock_timestamp()` returns, in microseconds since 2000-01-01 UTC.
    pub(crate) fn read_clock(&self) -> i64 {
        match &self.clock {
            Some(clock) => self.now.max(clock() - UNIX_EPOCH_MICROS),
            None => {
                let worked = i64::try_from(self.work.charged() / UNITS_PER_MICRO).unwrap_or(0);
                self.now.saturating_add(worked).saturating_add(self.statement.slept_micros)
            }
        }
    }

    /// The time for a new key. A plain statement that restarts only to ask for the locks of its
    /// keys gets the same one again.
    pub(crate) fn read_clock_for_key(&mut self) -> i64 {
        let (now, waits) = (self.read_clock(), self.sequences.waits());
        match &mut self.statement.first_clock_reading {
            _ if self.waits.has_effects() => now,
            Some((first, waits_then)) if *waits_then == waits => *first,
            first => first.insert((now, waits)).0,
        }
    }

    pub(crate) fn sleep(&mut self, micros: u64) -> Result<()> {
        if micros == 0 {
            return Ok(());
        }
        self.begin_ordered_effect()?;
        self.wait(Need::Sleep { micros })?;
        let slept = &mut self.statement.slept_micros;
        *slept = slept.saturating_add_unsigned(micros);
        self.note_time_passed();
        Ok(())
    }
}
