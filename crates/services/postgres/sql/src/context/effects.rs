//! Effects: what a transaction does outside the tables once it commits.
//!
//! The transaction keeps them as rows (`outbox`), so a rollback takes them back. The host knows
//! what they are about, and who may do it.

mod dead_letters;
pub(crate) mod notifications;
mod record_options;
pub(crate) mod slots;

use mutants::Threshold;
use outbox::limits::{PACK_BYTES, PACKS_LEVEL};
use outbox::{FeedRecord, Message, Stamp};
use sql_replication::{PackName, pack_rows};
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
        if may_pack || self.transaction.open_packs.feeds.bytes() > 0 {
            self.transaction.open_packs.feeds.push(record.bytes(), record);
            if Threshold::FeedBytes
                .is_reached(self.transaction.open_packs.feeds.bytes(), PACK_BYTES)
            {
                self.close_packs();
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

    /// The same for a change of a published table, which goes to the change log in this storage.
    pub(crate) fn add_published(
        &mut self,
        log: u32,
        change: sql_replication::Change,
    ) -> Result<()> {
        // This spills the packs before it, if they are many.
        self.transaction()?;
        let packs = &mut self.transaction.open_packs;
        packs.log = log;
        packs.published.push(change.bytes(), change);
        if Threshold::FeedBytes
            .is_reached(packs.published.bytes(), sql_replication::limits::PACK_BYTES)
        {
            self.close_packs();
        }
        Ok(())
    }

    /// Writes the open packs as rows. Must come before the commit.
    pub(crate) fn close_packs(&mut self) {
        let packs = std::mem::take(&mut self.transaction.open_packs);
        let name = PackName {
            began: self.transaction_number.cast_unsigned(),
            session: self.session_number(),
        };
        if packs.feeds.bytes() + packs.published.bytes() == 0 {
            return;
        }
        let rows = self.transaction.rows.as_mut().expect("a transaction has made the records");
        if packs.feeds.bytes() > 0 {
            self.effects_made += 1;
            let (key, row) =
                FeedRecord::pack(&packs.feeds.records(), name.session, self.effects_made);
            rows.put(key, row);
        }
        if packs.published.bytes() > 0 {
            rows.forget_new_storage(packs.log);
            for row in pack_rows(&packs.published.records(), self.now) {
                self.effects_made += 1;
                rows.put(name.key(packs.log, self.effects_made, &row), row);
            }
        }
    }

    /// The time of the statement, since 1970.
    pub(crate) fn unix_millis(&self) -> i64 {
        (self.statement.start + UNIX_EPOCH_DAYS * MICROS_PER_DAY).div_euclid(1000)
    }
}
