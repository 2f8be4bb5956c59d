//! Meter: the counts of the calling thread. Tests that run beside each other do not disturb them.

use std::cell::Cell;

/// Requests before the measurement, which fill caches and buffers.
const WARM_UP: u32 = 20;
/// Requests that are measured.
pub(crate) const REQUESTS: u32 = 100;

/// What is counted, in the order of a table's columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Counter {
    Snapshots,
    Gets,
    Scans,
    Entries,
    LoggedBytes,
    Allocations,
}

impl Counter {
    pub(crate) const ALL: [Counter; 6] = [
        Counter::Snapshots,
        Counter::Gets,
        Counter::Scans,
        Counter::Entries,
        Counter::LoggedBytes,
        Counter::Allocations,
    ];

    pub(crate) const fn title(self) -> &'static str {
        match self {
            Counter::Snapshots => "snapshots",
            Counter::Gets => "gets",
            Counter::Scans => "scans",
            Counter::Entries => "entries",
            Counter::LoggedBytes => "logged-bytes",
            Counter::Allocations => "allocations",
        }
    }

    pub(crate) fn add(self, amount: u64) {
        COUNTS.with(|counts| counts[self as usize].update(|count| count + amount));
    }

    pub(crate) fn get(self) -> u64 {
        COUNTS.with(|counts| counts[self as usize].get())
    }
}

thread_local! {
    static COUNTS: [Cell<u64>; Counter::ALL.len()] =
        const { [const { Cell::new(0) }; Counter::ALL.len()] };
}

/// What the measured requests of one load have cost together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Costs(pub(crate) [u64; Counter::ALL.len()]);

/// Counts an entry of the log, with the size of its command.
pub fn count_entry(bytes: usize) {
    Counter::Entries.add(1);
    Counter::LoggedBytes.add(bytes as u64);
}

impl Costs {
    /// All that the calling thread has counted.
    #[must_use]
    pub fn of_thread() -> Costs {
        Costs(Counter::ALL.map(Counter::get))
    }

    /// Counts for the calling thread what another one has done for it.
    pub fn adopt(self) {
        Counter::ALL.into_iter().zip(self.0).for_each(|(counter, amount)| counter.add(amount));
    }
}

/// How often one piece of work allocates.
pub fn allocations_of(work: impl FnOnce()) -> u64 {
    let before = Counter::Allocations.get();
    work();
    Counter::Allocations.get() - before
}

/// Runs requests, and counts all but the first ones. Each gets its number, from 0 on and below 120.
pub fn measure(mut request: impl FnMut(u32)) -> Costs {
    (0..WARM_UP).for_each(&mut request);
    let before = Counter::ALL.map(Counter::get);
    (WARM_UP..WARM_UP + REQUESTS).for_each(request);
    Costs(Counter::ALL.map(|counter| counter.get() - before[counter as usize]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MeteredAllocator, MeteredEngine};
    use std::hint::black_box;
    use std::ops::Bound::Unbounded;
    use store::Engine;

    #[global_allocator]
    static ALLOCATOR: MeteredAllocator = MeteredAllocator;

    #[test]
    fn each_counter_counts_its_own_work_after_the_warm_up() {
        let engine = MeteredEngine::default();
        let Costs([looks @ .., _]) = measure(|_| {
            let snapshot = engine.snapshot();
            (0..2).for_each(|_| assert_eq!(snapshot.get(b"key"), Ok(None)));
            (0..2).for_each(|_| drop(snapshot.scan(Unbounded, Unbounded)));
            drop(snapshot.scan_back(Unbounded, Unbounded));
            (0..4).for_each(|_| count_entry(5));
        });
        assert_eq!(looks, [100, 200, 300, 400, 2000]);
        let growing = measure(|_| black_box(Vec::<u8>::with_capacity(1)).reserve(64));
        assert_eq!(growing, Costs([0, 0, 0, 0, 0, 200]));
    }
}
