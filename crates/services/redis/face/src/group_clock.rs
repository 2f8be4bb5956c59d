//! Group Clock: estimates the group's time on a member, to tell how long keys still live.
//!
//! Every decision holds the time at which the leader made it, so the time now is at least that time
//! and what has passed since the decision was applied here. An estimate never regresses while one
//! leader goes on.

use clocks::GroupId;
use node::NodeHandle;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use structures::{Progress, Reader};

#[derive(Default)]
pub(crate) struct GroupClock {
    best: Mutex<Option<Estimate>>,
}

struct Estimate {
    round: u64,
    /// The group's time at this moment.
    time_ms: u64,
    at: Instant,
}

impl GroupClock {
    /// How far the group's time has come since the last decision that the reader sees.
    pub(crate) fn since_applied_ms(
        &self,
        node: &NodeHandle,
        group: GroupId,
        reader: &Reader,
    ) -> u64 {
        if node.is_frozen() {
            return 0;
        }
        let since = node.since_applied(group, reader.applied()).unwrap_or_default();
        self.now_ms(reader.progress(), since, Instant::now()) - reader.progress().time_ms
    }

    fn now_ms(&self, progress: Progress, since: Duration, now: Instant) -> u64 {
        let time_ms = progress.time_ms + since.as_millis() as u64;
        let mut best = self.best.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = best.as_ref().filter(|known| known.round == progress.round) {
            let passed = now.saturating_duration_since(known.at).as_millis() as u64;
            if known.time_ms + passed >= time_ms {
                return known.time_ms + passed;
            }
        }
        *best = Some(Estimate { round: progress.round, time_ms, at: now });
        time_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_estimate_counts_until_the_leader_changes() {
        let (clock, start) = (GroupClock::default(), Instant::now());
        let at = |round, time_ms, since_ms, now_ms| {
            let progress = Progress { round, time_ms, ..Progress::default() };
            let since = Duration::from_millis(since_ms);
            clock.now_ms(progress, since, start + Duration::from_millis(now_ms))
        };
        assert_eq!(at(1, 1000, 20, 0), 1020);
        // An entry without a time was applied after the decision.
        assert_eq!(at(1, 1000, 0, 500), 1520);
        assert_eq!(at(1, 2000, 5, 600), 2005);
        assert_eq!(at(2, 1900, 0, 700), 1900, "the group's time stood still");
    }
}
