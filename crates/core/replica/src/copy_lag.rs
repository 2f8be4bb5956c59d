//! Copy Lag: decides when the readers at a non-voting copy use it, and when they read elsewhere.
//!
//! The copy is watched with one probe at a time: an index that is committed, and a time by which it
//! should be applied. A copy that misses it lags. Its readers then go to other members, and each
//! of their requests raises the index that the copy must reach before they can come back. Under
//! load it would never do so. So once it meets a short probe, requests are held for a moment.
//!
//! Only speed depends on this module. What readers must see is kept in `copy_state`.

use clocks::{LogIndex, Monotonic};
use std::time::Duration;

/// Times, as parts of the election timeout: the lag at which readers leave the copy, the lag at
/// which they try to come back, and the longest that they wait for that.
const LEAVING_PART: u32 = 2;
const RETURNING_PART: u32 = 8;
const HOLDING_PART: u32 = 4;

#[derive(Clone, Copy)]
struct Probe {
    index: LogIndex,
    due: Monotonic,
}

#[derive(Default)]
pub(crate) struct CopyLag {
    /// The highest index that other members have called committed.
    committed: LogIndex,
    probe: Option<Probe>,
    holds_until: Option<Monotonic>,
}

impl CopyLag {
    pub(crate) fn on_committed(&mut self, index: LogIndex) {
        self.committed = self.committed.max(index);
    }

    /// Whether new requests wait, so that readers can return to the copy.
    pub(crate) fn is_holding(&self) -> bool {
        self.holds_until.is_some()
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.holds_until.or(self.probe.map(|probe| probe.due))
    }

    /// Readers use the copy. If it lags, returns the index that they must see elsewhere.
    pub(crate) fn watch_use(
        &mut self,
        applied: LogIndex,
        now: Monotonic,
        election_timeout: Duration,
    ) -> Option<LogIndex> {
        if self.holds_until.take().is_some() {
            self.probe = None;
        }
        self.probe.take_if(|probe| probe.index <= applied);
        if self.probe.take_if(|probe| probe.due <= now).is_some() {
            return Some(self.committed);
        }
        if applied < self.committed {
            let due = now.after(election_timeout / LEAVING_PART);
            self.probe.get_or_insert(Probe { index: self.committed, due });
        }
        None
    }

    /// Readers are elsewhere, and have seen `seen`, which the copy has not applied.
    pub(crate) fn watch_return(
        &mut self,
        applied: LogIndex,
        seen: LogIndex,
        now: Monotonic,
        election_timeout: Duration,
    ) {
        assert!(applied < seen, "readers use a copy that has all they have seen");
        self.holds_until.take_if(|until| *until <= now);
        if self.is_holding() {
            return;
        }
        self.probe.take_if(|probe| probe.due <= now);
        if self.probe.take_if(|probe| probe.index <= applied).is_some() {
            self.holds_until = Some(now.after(election_timeout / HOLDING_PART));
        } else {
            let due = now.after(election_timeout / RETURNING_PART);
            self.probe.get_or_insert(Probe { index: seen, due });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(800);

    fn at(ms: u64) -> Monotonic {
        Monotonic(ms * 1_000_000)
    }

    #[test]
    fn readers_stay_at_a_copy_that_is_always_a_little_behind() {
        let mut lag = CopyLag::default();
        for step in 0..10 {
            lag.on_committed(step + 1);
            assert_eq!(lag.watch_use(step, at(300 * step), TIMEOUT), None);
        }
        lag.on_committed(20);
        assert_eq!(lag.deadline(), Some(at(3_100)));
        assert_eq!(lag.watch_use(9, at(3_100), TIMEOUT), Some(20));
    }

    #[test]
    fn requests_are_held_only_for_a_copy_that_keeps_up_and_not_for_long() {
        let mut lag = CopyLag::default();
        let mut holds = |applied, seen, ms| {
            lag.watch_return(applied, seen, at(ms), TIMEOUT);
            lag.is_holding()
        };
        assert!(!holds(0, 10, 0));
        assert!(!holds(10, 20, 100), "too late");
        assert!(holds(20, 30, 150));
        assert!(holds(25, 30, 349));
        assert!(!holds(25, 30, 350));
    }
}
