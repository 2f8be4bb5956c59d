//! Key Set: a set of keys that spills, as the writes of a transaction do.

use bytes::Bytes;
use mutants::Threshold;

use super::runs::SPILLED_BYTES;
use super::write_set::WriteSet;
use crate::spill::{SpillError, TempSpace};

/// Takes the room of a pointer while it is empty.
#[derive(Default)]
pub struct KeySet(Option<Box<WriteSet>>);

impl KeySet {
    pub fn add(&mut self, key: Bytes) {
        self.0.get_or_insert_default().write(key, None);
    }

    pub fn contains(&self, key: &[u8]) -> Result<bool, SpillError> {
        self.0.as_ref().map_or(Ok(false), |keys| Ok(keys.get(key, keys.alive())?.is_some()))
    }

    /// Whether it is time to [spill](KeySet::spill).
    #[must_use]
    pub fn is_full(&self) -> bool {
        let bytes = self.0.as_ref().map_or(0, |keys| keys.spillable_bytes());
        Threshold::SpooledBytes.is_exceeded(bytes, SPILLED_BYTES)
    }

    pub fn spill(&mut self, space: &TempSpace) -> Result<(), SpillError> {
        self.0.as_mut().map_or(Ok(()), |keys| keys.spill(&(0..0), space))
    }
}
