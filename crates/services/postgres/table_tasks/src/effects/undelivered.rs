//! Counts and logs the outbox messages that this member's relays could not deliver.

use crate::lock;
use outbox::Lane;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// Of one lane, since the member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UndeliveredCounts {
    pub dead_letters: u64,
    /// Below the feature level of dead letters, and for a changefeed whose topic was deleted.
    pub dropped: u64,
}

#[derive(Default)]
pub struct Undelivered(Mutex<BTreeMap<Lane, UndeliveredCounts>>);

impl Undelivered {
    #[must_use]
    pub fn of(&self, lane: Lane) -> UndeliveredCounts {
        lock(&self.0).get(&lane).copied().unwrap_or_default()
    }

    pub(crate) fn on_dead_letters(&self, lane: Lane, reasons: &[String]) {
        lock(&self.0).entry(lane).or_default().dead_letters += reasons.len() as u64;
        tracing::warn!(
            count = reasons.len(),
            first = reasons.first(),
            "outbox messages cannot be delivered: see the view quorate_dead_letters"
        );
    }

    /// The log is all that is left of these, so it names each reason.
    pub(crate) fn on_dropped(&self, lane: Lane, reasons: &[String]) {
        lock(&self.0).entry(lane).or_default().dropped += reasons.len() as u64;
        // Every write of its table would add a line. `quorate_changefeeds` shows the state.
        if lane == Lane::Feeds {
            return;
        }
        for same in reasons.chunk_by(|one, next| one == next) {
            tracing::warn!(
                count = same.len(),
                reason = same[0],
                "outbox messages cannot be delivered and are dropped; after `quorate upgrade \
                 finalize`, such messages are kept as dead letters"
            );
        }
    }
}
