//! Leased Reads: a group's leader tells the other threads of its node up to when its lease lasts,
//! and its high-water mark. So their reads need not ask the thread of the log.
//!
//! Used by CockroachDB and TiKV (local reads of the leaseholder). Invariant: both are published
//! before the effects of the same turn. So no other member is told of a commit before the mark here
//! includes it, and none is asked to take over while the lease is still published.

use clocks::{LogIndex, Monotonic};
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct LeasedReads {
    /// Zero without a lease.
    until: AtomicU64,
    mark: AtomicU64,
}

impl LeasedReads {
    /// Called by the thread of the log.
    pub(crate) fn publish(&self, until: Option<Monotonic>, mark: LogIndex) {
        if until.is_some() {
            self.mark.store(mark, Ordering::SeqCst);
        }
        self.until.store(until.map_or(0, |until| until.0), Ordering::SeqCst);
    }

    /// The entry that reads must see which arrived at `now`. `None` if the leader must be asked.
    pub(crate) fn mark(&self, now: Monotonic) -> Option<LogIndex> {
        // In this order. The mark only grows, so it is at least that of the moment in which the
        // lease was read.
        let until = self.until.load(Ordering::SeqCst);
        let mark = self.mark.load(Ordering::SeqCst);
        (now.0 < until).then_some(mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_see_the_mark_until_the_lease_ends() {
        let reads = LeasedReads::default();
        assert_eq!(reads.mark(Monotonic(0)), None, "no lease yet");
        reads.publish(Some(Monotonic(10)), 7);
        assert_eq!((reads.mark(Monotonic(9)), reads.mark(Monotonic(10))), (Some(7), None));
        reads.publish(None, 9);
        assert_eq!(reads.mark(Monotonic(9)), None, "it was given up");
    }
}
