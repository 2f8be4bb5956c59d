//! Sleep: a statement that waits for a while. It runs again afterwards, and does not wait for what
//! it has slept already.

use super::Context;
use crate::outcome::Result;
use crate::step::Need;

/// In microseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sleep {
    /// What the running attempt has asked for so far.
    asked: u64,
    /// What the statement has slept in all of its attempts.
    slept: u64,
}

impl Sleep {
    pub(super) fn begin_attempt(&mut self) {
        self.asked = 0;
    }
}

impl Context {
    pub(crate) fn sleep(&mut self, micros: u64) -> Result<()> {
        self.claim_assumed()?;
        let Sleep { asked, slept } = &mut self.statement.sleep;
        *asked = asked.saturating_add(micros);
        if *asked <= *slept {
            return Ok(());
        }
        let micros = *asked - *slept;
        *slept = *asked;
        self.statement.activity = None;
        Err(Need::Sleep { micros }.into())
    }
}
