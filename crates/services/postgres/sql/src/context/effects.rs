//! Effects: what a transaction does outside the tables once it commits.
//!
//! The transaction keeps them as rows (`outbox`), so a rollback takes them back. The host knows
//! what they are about, and who may do it.

mod dead_letters;
pub(crate) mod notifications;
mod record_options;

use mutants::Threshold;
use outbox::limits::{PACK_BYTES, PACKS_LEVEL};
use outbox::{FeedRecord, Message, Stamp};
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};

pub(crate) use self::dead_letters::VisibleLetter;
pub(crate) use self::record_options::record_options;
use crate::context::Context;
use crate::outcome::Result;
use crate::outside::Reach;

impl Context {
    /// `predefined` is the role that reaches all sessions.
    pub(crate) fn reach(&self, predefined: &str) -> Reach {
        let principal = self.roles.known.principal(self.settings.current_user());
        if principal.inherits(predefined) { Reach::All } else { Reach::Own }
    }

    /// Has this done when the transaction commits.
    pub(crate) fn add_effect(&mut self, message: &Message) -> Result<()> {
        self.effects_made += 1;
        let (key, value) = message.row(self.session_number(), self.effects_made);
        self.transaction()?.put(key, value);
        Ok(())
    }

    /// The same for the record of a changefeed.
    pub(crate) fn add_change(&mut self, record: FeedRecord) -> Result<()> {
        let may_pack = self.transaction()?.feature_level() >= PACKS_LEVEL;
        if may_pack || self.transaction.open_pack.bytes() > 0 {
            self.transaction.open_pack.push(record);
            if Threshold::FeedBytes.is_reached(self.transaction.open_pack.bytes(), PACK_BYTES) {
                self.close_pack();
            }
            return Ok(());
        }
        for effect in record.stamped(Stamp { time_ms: self.unix_millis(), position: None }) {
            self.effects_made += 1;
            let (key, value) = effect.feed_row(self.session_number(), self.effects_made);
            self.transaction()?.put(key, value);
        }
        Ok(())
    }

    /// The time of the statement, since 1970.
    pub(crate) fn unix_millis(&self) -> i64 {
        (self.statement.start + UNIX_EPOCH_DAYS * MICROS_PER_DAY).div_euclid(1000)
    }
}
