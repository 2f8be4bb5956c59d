//! What operators learn about admission control: which writes wait, and for what.

use clocks::{Monotonic, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// A [`Throttle`] describes a period of this length.
const PERIOD: Duration = Duration::from_secs(1);
/// A shorter wait is the log machine's own turn.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// Admission control of this node's writes in one group. Counters begin with the process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdmissionStatus {
    /// Writes that wait for admission.
    pub queued: usize,
    pub queued_bytes: usize,
    /// Bytes of admitted writes without an outcome.
    pub in_flight_bytes: usize,
    /// The limit for bulk writes among them.
    pub window_bytes: usize,
    /// Set if writes were queued for most of the last second.
    pub throttle: Option<Throttle>,
    /// Voters that are so slow that bulk writes no longer wait for them.
    pub unpaced: Vec<NodeId>,
    /// Counts the writes that were admitted after a wait.
    pub delayed: u64,
    /// The sum of their waits.
    pub delay: Duration,
    /// Counts the writes that were rejected at their deadline.
    pub expired: u64,
    /// Counts the writes that were rejected because the queue was full.
    pub overflowed: u64,
}

/// Clients write faster than a group accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Throttle {
    pub bytes_per_second: u64,
    /// `None`: the majority itself is no faster.
    pub bottleneck: Option<Bottleneck>,
}

/// A voter that bulk writes wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bottleneck {
    pub member: NodeId,
    pub stage: Stage,
}

/// Where the entries of a slow voter wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Link,
    Disk,
    Apply,
}

impl Stage {
    /// As in `quorate status` and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Stage::Link => "link",
            Stage::Disk => "disk",
            Stage::Apply => "apply",
        }
    }
}

#[derive(Default)]
pub(crate) struct Statistics {
    delayed: u64,
    delay: Duration,
    pub(super) expired: u64,
    pub(crate) overflowed: u64,
    period: Option<Period>,
    /// Of the last whole period.
    throttle: Option<Throttle>,
    /// Since when writes are queued, and for which voter.
    waiting: Option<(Monotonic, Option<Bottleneck>)>,
}

struct Period {
    begun: Monotonic,
    bytes: u64,
    /// For how long writes were queued, by cause.
    waits: BTreeMap<Option<Bottleneck>, Duration>,
}

impl Statistics {
    pub(super) fn on_dequeued(&mut self, bytes: usize, wait: Duration) {
        if wait >= WAIT_MIN {
            self.delayed += 1;
            self.delay += wait;
        }
        if let Some(period) = &mut self.period {
            period.bytes += bytes as u64;
        }
    }

    /// Notes how many writes stay queued from now on, and for which voter.
    pub(crate) fn observe(&mut self, queued: usize, cause: Option<Bottleneck>, now: Monotonic) {
        let fresh = || Period { begun: now, bytes: 0, waits: BTreeMap::new() };
        let period = self.period.get_or_insert_with(fresh);
        if let Some((since, cause)) = self.waiting {
            *period.waits.entry(cause).or_default() += now.since(since);
        }
        self.waiting = (queued > 0).then_some((now, cause));
        if now.since(period.begun) >= PERIOD {
            self.throttle = std::mem::replace(period, fresh()).throttle(now);
        }
    }

    pub(super) fn status(&self) -> AdmissionStatus {
        let Statistics { delayed, delay, expired, overflowed, throttle, .. } = *self;
        AdmissionStatus { throttle, delayed, delay, expired, overflowed, ..Default::default() }
    }
}

impl Period {
    fn throttle(self, now: Monotonic) -> Option<Throttle> {
        let length = now.since(self.begun);
        let by_voters = self.waits.iter().filter_map(|(cause, wait)| Some((*wait, (*cause)?)));
        // Equal voters also wait for each other now and then.
        let bottleneck = by_voters.max().filter(|(wait, _)| *wait >= length / 5);
        (self.waits.values().sum::<Duration>() >= length / 2).then(|| Throttle {
            bytes_per_second: self.bytes * 1000 / length.as_millis() as u64,
            bottleneck: bottleneck.map(|(_, bottleneck)| bottleneck),
        })
    }
}
