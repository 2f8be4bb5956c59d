//! The log: entries in the order in which this member has merged them. It is kept for members that
//! lack them, and removed once every member has them.

use crate::change::Head;
use crate::key_layout;
use crate::limits::HOUSEKEEPING_STEP;
use crate::merger::Merger;
use crate::records::corrupt;
use bytes::Bytes;
use crdt_leaderless::Vector;
use mutants::Threshold;
use store::{EngineSnapshot, StoreFailure};

impl Merger {
    pub(crate) fn append(&mut self, entry: Bytes) {
        self.record.log_bytes += entry.len() as u64;
        let serial = self.record.next;
        self.record.next += 1;
        self.overlay().put(key_layout::entry(serial), entry);
    }

    /// Removes entries from the beginning of the log: those that all members have, and more if the
    /// log is too long. Members that lack them have to compare their states. Returns whether there
    /// may be more to remove.
    pub(crate) fn trim(
        &mut self,
        everywhere: &Vector,
        bytes_max: u64,
    ) -> Result<bool, StoreFailure> {
        for _ in 0..Threshold::TrimmedEntries.of(HOUSEKEEPING_STEP) {
            if self.record.first == self.record.next {
                return Ok(false);
            }
            let key = key_layout::entry(self.record.first);
            let entry =
                self.overlay().get(&key)?.ok_or(corrupt("the log, which lacks an entry"))?;
            let head = Head::decode(&mut entry.clone()).map_err(|_| corrupt("an entry"))?;
            let last = head.last();
            if !everywhere.has(last) && self.record.log_bytes <= bytes_max {
                return Ok(false);
            }
            self.overlay().delete(key);
            self.record.first += 1;
            self.record.log_bytes = self.record.log_bytes.saturating_sub(entry.len() as u64);
            let past = self.origins.entry(last.origin).or_default();
            past.trimmed = past.trimmed.max(last.number);
            self.touched.insert(last.origin);
        }
        Ok(Threshold::TrimmedEntries.crossed_if(true))
    }

    pub(crate) fn trim_to_limit(&mut self, everywhere: &Vector) -> Result<bool, StoreFailure> {
        self.trim(everywhere, self.log_bytes_max)
    }
}
