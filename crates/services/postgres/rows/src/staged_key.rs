//! What a large transaction wants of one key.

use crate::commit::Timestamp;
use bytes::Bytes;

/// One key of a stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagedKey {
    pub key: Bytes,
    /// When the transaction first read the key, if its commit depends on that.
    pub since: Option<Timestamp>,
    pub intent: Intent,
}

/// What the commit does to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intent {
    Put(Bytes),
    Delete,
    /// Nothing, but the key must stay as it was read.
    Read,
}

impl StagedKey {
    /// Approximate size when encoded, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        let value = match &self.intent {
            Intent::Put(value) => value.len(),
            Intent::Delete | Intent::Read => 0,
        };
        17 + self.key.len() + value
    }
}
