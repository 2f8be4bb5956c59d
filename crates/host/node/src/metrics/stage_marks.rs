//! Records when the log of a group reached which index, for each stage. This tells where a slow or
//! traced write spent its time.
//!
//! The thread that processes a batch makes one mark for it. Nothing is recorded for single
//! requests, and no thread of the core waits for a lock. Invariant: readers see only complete
//! marks; a mark that was overwritten is not found. Not here: the use of the marks
//! (`slow_requests`, `call_traces`).

use clocks::{LogIndex, Monotonic};
use std::sync::atomic::{AtomicU64, Ordering, fence};

/// Number of marks kept for each stage: some seconds under full load.
const KEPT_MARKS: usize = 8 << 10;

/// The stages of one group's log on this member.
#[derive(Debug)]
pub(crate) struct StageMarks {
    /// In this member's log, but not yet synced or replicated.
    pub(crate) appended: MarkRing,
    /// Synced by this member.
    pub(crate) durable: MarkRing,
    /// Durable on a quorum.
    pub(crate) committed: MarkRing,
    /// Applied by this member.
    pub(crate) applied: MarkRing,
}

impl Default for StageMarks {
    fn default() -> StageMarks {
        let ring = || MarkRing::new(KEPT_MARKS);
        StageMarks { appended: ring(), durable: ring(), committed: ring(), applied: ring() }
    }
}

/// The latest marks of one stage. One thread writes them, any thread may read.
#[derive(Debug)]
pub(crate) struct MarkRing {
    slots: Box<[Slot]>,
    /// Number of marks that were begun; `done` counts the completed ones.
    begun: AtomicU64,
    done: AtomicU64,
}

#[derive(Debug, Default)]
struct Slot {
    index: AtomicU64,
    at: AtomicU64,
}

impl MarkRing {
    fn new(slots: usize) -> MarkRing {
        let slots = (0..slots).map(|_| Slot::default()).collect();
        MarkRing { slots, begun: AtomicU64::new(0), done: AtomicU64::new(0) }
    }

    /// Records that the stage reached `index`. If that is below the last one, the entries above it
    /// were replaced.
    pub(crate) fn mark(&self, index: LogIndex, at: Monotonic) {
        let number = self.done.load(Ordering::Relaxed);
        self.begun.store(number + 1, Ordering::Relaxed);
        // A reader that sees any part of the following writes also sees that they were begun.
        fence(Ordering::Release);
        let slot = self.slot(number);
        slot.index.store(index, Ordering::Relaxed);
        slot.at.store(at.0, Ordering::Relaxed);
        self.done.store(number + 1, Ordering::Release);
    }

    /// When the stage reached `index`; `None` if it did not, or if the mark was overwritten.
    pub(crate) fn reached(&self, index: LogIndex) -> Option<Monotonic> {
        let done = self.done.load(Ordering::Acquire);
        let mut reached = None;
        for number in (done.saturating_sub(self.slots.len() as u64)..done).rev() {
            let slot = self.slot(number);
            let (marked, at) =
                (slot.index.load(Ordering::Relaxed), slot.at.load(Ordering::Relaxed));
            fence(Ordering::Acquire);
            if self.begun.load(Ordering::Relaxed) > number + self.slots.len() as u64 {
                return None;
            }
            if marked < index {
                return reached;
            }
            reached = Some(Monotonic(at));
        }
        // If older marks were overwritten, the oldest one left may not be the first that reached
        // the index.
        reached.filter(|_| done <= self.slots.len() as u64)
    }

    fn slot(&self, number: u64) -> &Slot {
        &self.slots[(number % self.slots.len() as u64) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ring: &MarkRing, index: LogIndex) -> Option<u64> {
        ring.reached(index).map(|at| at.0)
    }

    #[test]
    fn the_first_mark_at_or_above_an_index_counts() {
        let ring = MarkRing::new(8);
        assert_eq!(at(&ring, 1), None);
        ring.mark(3, Monotonic(30));
        ring.mark(7, Monotonic(70));
        assert_eq!(
            [1, 3, 4, 7, 8].map(|index| at(&ring, index)),
            [Some(30), Some(30), Some(70), Some(70), None]
        );
    }

    #[test]
    fn what_a_new_leader_replaced_is_timed_again() {
        let ring = MarkRing::new(8);
        ring.mark(5, Monotonic(50));
        ring.mark(3, Monotonic(60));
        ring.mark(5, Monotonic(70));
        assert_eq!(at(&ring, 4), Some(70));
    }

    #[test]
    fn what_has_been_overwritten_is_not_found() {
        let ring = MarkRing::new(4);
        for index in 1..=9 {
            ring.mark(index, Monotonic(index * 10));
        }
        assert_eq!(at(&ring, 6), None, "an older mark may have reached it first");
        assert_eq!(at(&ring, 7), Some(70));
        assert_eq!(at(&ring, 9), Some(90));
    }

    #[test]
    fn a_reader_beside_the_writer_never_sees_half_a_mark() {
        let ring = MarkRing::new(4);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for index in 1..=200_000 {
                    ring.mark(index, Monotonic(index * 10));
                }
            });
            let mut found = 0;
            while found < 200_000 {
                let newest = ring.done.load(Ordering::Acquire).max(1);
                if let Some(at) = ring.reached(newest) {
                    assert_eq!(at.0, newest * 10);
                    found = newest;
                }
            }
        });
    }
}
