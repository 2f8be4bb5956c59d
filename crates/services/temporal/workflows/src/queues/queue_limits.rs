//! Limits of task queues: for each type of activity a bulkhead, a rate, a circuit breaker and a
//! retry budget. They protect the service behind the activities from all workflows together.
//!
//! Tasks that may not be given out wait in their queue, within their own time limits. A new leader
//! knows which attempts are in flight (`limit_memory`), and counts all else from zero.

use crate::exchange::QueueLimits;
use clocks::Monotonic;
use std::collections::VecDeque;
use std::time::Duration;

/// Attempts that a breaker looks at.
const WINDOW: usize = 100;
/// So many have to have ended before it can open.
const LEAST: usize = 20;
/// Attempts that begin within [`OPEN`] while none has succeeded lately.
const UNPROVEN: u32 = 50;
/// How long it stays open, and how many probes it takes then.
const OPEN: Duration = Duration::from_secs(60);
const PROBES: u32 = 10;
/// Retries that are always allowed, for each second.
const FREE_RETRIES: f64 = 10.0;
/// Go's workers send this rate if none is set.
const UNLIMITED_RATE: f64 = 100_000.0;
/// A rate of workers ends if none has named it for so long. One that waits does every 20 s.
const RATE_TIME: Duration = Duration::from_secs(45);

/// What was given out lately of one type of activity.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flow {
    in_flight: u32,
    /// Attempts that the rate allows now, as of a moment.
    tokens: Option<(f64, Monotonic)>,
    /// Retries that the budget allows now, as of a moment.
    retries: Option<(f64, Monotonic)>,
    /// Whether the last attempts have failed.
    ended: VecDeque<bool>,
    /// Attempts that have begun since a moment while none had succeeded.
    unproven: Option<(u32, Monotonic)>,
    open_until: Option<Monotonic>,
    /// Attempts that began earlier are no probes.
    probing_from: Monotonic,
    /// Given out since then, and how many attempts have succeeded.
    probes: u32,
    proved: u32,
    /// The last attempt was [`Verdict::Late`].
    is_behind: bool,
}

/// What the end of an attempt says of the service behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It has answered, if only to refuse for good.
    Well,
    Failing,
    /// Nothing: the activity's time was up, and mostly spent before this attempt.
    Late,
    /// Nothing: the attempt was canceled, or its worker never saw it.
    Withdrawn,
}

/// The rate that workers have asked for, for all types of activities of their queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WorkerRate {
    per_second: f64,
    tokens: Option<(f64, Monotonic)>,
    /// When a worker has said so last.
    said: Monotonic,
}

impl WorkerRate {
    /// The rate after a poll that names one. The last poll counts, as at Temporal.
    pub(crate) fn after_poll(
        known: Option<WorkerRate>,
        per_second: f64,
        now: Monotonic,
    ) -> Option<WorkerRate> {
        if per_second > 0.0 && per_second < UNLIMITED_RATE {
            let tokens = known.and_then(|known| known.tokens);
            return Some(WorkerRate { per_second, tokens, said: now });
        }
        // What was given out still counts if another worker names a rate again.
        known.map(|known| WorkerRate { per_second: UNLIMITED_RATE, ..known })
    }

    pub(crate) fn is_current(&self, now: Monotonic) -> bool {
        now.since(self.said) < RATE_TIME
    }

    fn left(&self, now: Monotonic) -> f64 {
        left(self.tokens, self.per_second, self.per_second.max(1.0), now)
    }

    /// How long the next task has to wait, if it has to.
    pub(crate) fn pause(&self, now: Monotonic) -> Option<Duration> {
        let left = self.left(now);
        (left < 1.0).then(|| until_one(left, self.per_second))
    }

    pub(crate) fn began(&mut self, now: Monotonic) {
        self.tokens = Some((self.left(now) - 1.0, now));
    }
}

/// Why a task has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Held {
    /// Until another attempt has ended.
    Full,
    /// For so long.
    For(Duration),
    /// For so long, and so do all other tasks of its queue.
    AllFor(Duration),
}

/// What is left of an allowance that grows by `rate` a second up to `most`.
fn left(known: Option<(f64, Monotonic)>, rate: f64, most: f64, now: Monotonic) -> f64 {
    match known {
        Some((left, then)) => (left + now.since(then).as_secs_f64() * rate).min(most),
        None => most,
    }
}

fn until_one(left: f64, rate: f64) -> Duration {
    Duration::from_secs_f64(((1.0 - left) / rate.max(0.001)).clamp(0.001, 60.0))
}

impl Flow {
    /// Whether a task may be given out now.
    pub(crate) fn allows(
        &self,
        limits: &QueueLimits,
        is_retry: bool,
        now: Monotonic,
    ) -> Result<(), Held> {
        if limits.in_flight != 0 && self.in_flight >= limits.in_flight {
            return Err(Held::Full);
        }
        // Many could be on their way to a service that is down, before the first has failed. Those
        // that have been for long say nothing: they may take hours.
        if let Some((count, since)) = self.unproven.filter(|_| limits.breaker != 0) {
            let later = since.after(OPEN);
            if count >= UNPROVEN && now < later && self.is_unproven() {
                return Err(Held::For(later.since(now)));
            }
        }
        if let Some(until) = self.open_until.filter(|_| limits.breaker != 0) {
            if now < until {
                return Err(Held::For(until.since(now)));
            }
            // Their workers may have died. Then there are others after a while.
            let others = until.after(OPEN);
            if self.probes >= PROBES && now < others {
                return Err(Held::For(others.since(now)));
            }
        }
        if limits.rate > 0.0 {
            let left = left(self.tokens, limits.rate, limits.rate.max(1.0), now);
            if left < 1.0 {
                return Err(Held::For(until_one(left, limits.rate)));
            }
        }
        if limits.retry_budget != 0 && is_retry {
            let left = left(self.retries, FREE_RETRIES, FREE_RETRIES, now);
            if left < 1.0 {
                return Err(Held::For(until_one(left, FREE_RETRIES)));
            }
        }
        Ok(())
    }

    fn is_unproven(&self) -> bool {
        self.ended.iter().all(|has_failed| *has_failed)
    }

    pub(crate) fn began(&mut self, limits: &QueueLimits, is_retry: bool, now: Monotonic) {
        self.in_flight += 1;
        if self.is_unproven() {
            let known = self.unproven.filter(|(_, since)| now < since.after(OPEN));
            let (count, since) = known.unwrap_or((0, now));
            self.unproven = Some((count + 1, since));
        }
        if self.open_until.is_some() {
            if self.probes >= PROBES {
                (self.open_until, self.probes) = (Some(now), 0);
            }
            self.probes += 1;
        }
        if limits.rate > 0.0 {
            let left = left(self.tokens, limits.rate, limits.rate.max(1.0), now);
            self.tokens = Some((left - 1.0, now));
        }
        // First attempts earn retries for those that come later.
        let share = f64::from(limits.retry_budget) / 100.0;
        let most = FREE_RETRIES.max(WINDOW as f64 * share);
        let left = left(self.retries, FREE_RETRIES, most, now);
        self.retries = Some((if is_retry { left - 1.0 } else { (left + share).min(most) }, now));
    }

    /// An attempt of an earlier leader is in flight.
    pub(crate) fn inherit(&mut self) {
        self.in_flight += 1;
    }

    /// Whether new tasks go first. The oldest have little time left, and prove nothing.
    pub(crate) fn prefers_newest(&self, limits: &QueueLimits) -> bool {
        limits.breaker != 0 && (self.open_until.is_some() || self.is_behind)
    }

    /// An attempt has ended that was given out at `began`.
    pub(crate) fn ended(
        &mut self,
        limits: &QueueLimits,
        verdict: Verdict,
        began: Monotonic,
        now: Monotonic,
    ) {
        self.in_flight = self.in_flight.saturating_sub(1);
        if limits.breaker == 0 || began < self.probing_from {
            return;
        }
        if matches!(verdict, Verdict::Late | Verdict::Withdrawn) {
            // Another attempt takes its place.
            self.is_behind |= verdict == Verdict::Late;
            self.probes = self.probes.saturating_sub(1);
            self.unproven = self.unproven.map(|(count, since)| (count.saturating_sub(1), since));
            return;
        }
        self.is_behind = false;
        let has_failed = verdict == Verdict::Failing;
        if self.open_until.is_some() {
            // A probe: one failure opens it again, and enough successes close it.
            self.proved += 1;
            if has_failed {
                self.open(now);
            } else if self.proved >= PROBES {
                (self.open_until, self.probes) = (None, 0);
                self.ended = vec![false; PROBES as usize].into();
            }
            return;
        }
        if self.ended.len() >= WINDOW {
            self.ended.pop_front();
        }
        self.ended.push_back(has_failed);
        let failed = self.ended.iter().filter(|has_failed| **has_failed).count();
        if self.ended.len() >= LEAST && failed * 100 >= self.ended.len() * limits.breaker as usize {
            self.open(now);
            self.ended.clear();
        }
    }

    fn open(&mut self, now: Monotonic) {
        (self.open_until, self.probes, self.proved) = (Some(now.after(OPEN)), 0, 0);
        (self.probing_from, self.unproven) = (now.after(OPEN), None);
    }

    pub(crate) fn in_flight(&self) -> u32 {
        self.in_flight
    }

    /// Of the last attempts.
    pub(crate) fn failed_percent(&self) -> u32 {
        let failed = self.ended.iter().filter(|has_failed| **has_failed).count();
        (failed * 100 / self.ended.len().max(1)) as u32
    }

    pub(crate) fn is_open(&self, now: Monotonic) -> bool {
        self.open_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Monotonic {
        Monotonic(1).after(Duration::from_secs(seconds))
    }

    #[test]
    fn a_bulkhead_is_full_until_one_has_ended() {
        let limits = QueueLimits { in_flight: 2, ..QueueLimits::default() };
        let mut flow = Flow::default();
        for _ in 0..2 {
            assert_eq!(flow.allows(&limits, false, at(0)), Ok(()));
            flow.began(&limits, false, at(0));
        }
        assert_eq!(flow.allows(&limits, false, at(9)), Err(Held::Full));
        flow.ended(&limits, Verdict::Well, at(9), at(9));
        assert_eq!(flow.allows(&limits, false, at(9)), Ok(()));
    }

    #[test]
    fn a_rate_gives_out_so_many_a_second() {
        let limits = QueueLimits { rate: 5.0, ..QueueLimits::default() };
        let mut flow = Flow::default();
        let mut given = 0;
        for tenth in 0..100 {
            let now = Monotonic(1).after(Duration::from_millis(tenth * 100));
            while flow.allows(&limits, false, now).is_ok() {
                flow.began(&limits, false, now);
                given += 1;
            }
        }
        assert!((50..=55).contains(&given), "{given}");
    }

    #[test]
    fn a_breaker_opens_probes_and_closes() {
        let limits = QueueLimits { breaker: 50, ..QueueLimits::default() };
        let mut flow = Flow::default();
        let mut attempts = 0;
        while flow.allows(&limits, false, at(0)).is_ok() {
            flow.began(&limits, false, at(0));
            flow.ended(&limits, Verdict::Failing, at(0), at(0));
            attempts += 1;
        }
        assert_eq!(attempts, LEAST);
        assert!(flow.is_open(at(59)));
        flow.began(&limits, false, at(61));
        flow.ended(&limits, Verdict::Failing, at(61), at(61));
        assert!(flow.is_open(at(120)), "a probe has failed");
        for _ in 0..PROBES {
            assert_eq!(flow.allows(&limits, false, at(122)), Ok(()));
            flow.began(&limits, false, at(122));
        }
        assert!(flow.allows(&limits, false, at(122)).is_err());
        for _ in 0..PROBES {
            flow.ended(&limits, Verdict::Well, at(123), at(123));
        }
        assert_eq!(flow.allows(&limits, false, at(123)), Ok(()));
        assert!(flow.open_until.is_none());
    }

    /// Trap: an attempt can take hours, or its worker has died.
    #[test]
    fn a_breaker_waits_for_no_single_attempt() {
        let limits = QueueLimits { breaker: 50, ..QueueLimits::default() };
        let opened = || {
            let mut flow = Flow::default();
            // It goes on.
            flow.began(&limits, false, at(0));
            for _ in 0..LEAST {
                flow.began(&limits, false, at(0));
                flow.ended(&limits, Verdict::Failing, at(0), at(0));
            }
            assert!(flow.is_open(at(59)));
            (0..PROBES).for_each(|_| flow.began(&limits, false, at(61)));
            flow
        };
        let mut proved = opened();
        (0..PROBES).for_each(|_| proved.ended(&limits, Verdict::Well, at(62), at(62)));
        assert_eq!(proved.allows(&limits, false, at(62)), Ok(()));
        let mut silent = opened();
        let Err(Held::For(time)) = silent.allows(&limits, false, at(62)) else {
            panic!("there are enough probes")
        };
        let later = at(62).after(time);
        assert_eq!(silent.allows(&limits, false, later), Ok(()));
        (0..PROBES).for_each(|_| silent.began(&limits, false, later));
        assert!(silent.allows(&limits, false, later).is_err());
    }

    /// Trap: nothing has ended yet, or nothing since the breaker opened.
    #[test]
    fn a_breaker_lets_more_begin_although_many_take_hours() {
        let limits = QueueLimits { breaker: 50, ..QueueLimits::default() };
        let fill = |flow: &mut Flow, now| {
            let mut begun = 0;
            while flow.allows(&limits, false, now).is_ok() {
                flow.began(&limits, false, now);
                begun += 1;
            }
            begun
        };
        let mut flow = Flow::default();
        assert_eq!(fill(&mut flow, at(0)), UNPROVEN);
        assert_eq!(fill(&mut flow, at(60)), UNPROVEN, "none has failed");
        (0..LEAST).for_each(|_| flow.ended(&limits, Verdict::Failing, at(61), at(61)));
        assert!(flow.is_open(at(120)));
        assert_eq!(fill(&mut flow, at(121)), PROBES);
        (0..PROBES).for_each(|_| flow.ended(&limits, Verdict::Well, at(122), at(122)));
        (0..2 * UNPROVEN).for_each(|_| flow.began(&limits, false, at(122)));
        assert_eq!(flow.allows(&limits, false, at(122)), Ok(()), "the probes have proved it");
    }

    #[test]
    fn only_probes_that_had_their_time_count() {
        let limits = QueueLimits { breaker: 50, ..QueueLimits::default() };
        let mut flow = Flow::default();
        (0..LEAST).for_each(|_| flow.ended(&limits, Verdict::Failing, at(0), at(0)));
        // Attempts from before neither prolong the minute nor begin another one.
        (0..LEAST).for_each(|_| flow.ended(&limits, Verdict::Failing, at(0), at(50)));
        flow.ended(&limits, Verdict::Failing, at(0), at(61));
        for verdict in [Verdict::Late, Verdict::Withdrawn, Verdict::Well] {
            assert!(flow.prefers_newest(&limits));
            for _ in 0..PROBES {
                assert_eq!(flow.allows(&limits, false, at(61)), Ok(()));
                flow.began(&limits, false, at(61));
            }
            (0..PROBES).for_each(|_| flow.ended(&limits, verdict, at(61), at(61)));
        }
        assert!(!flow.prefers_newest(&limits));
    }

    #[test]
    fn retries_have_a_budget_of_their_own() {
        let limits = QueueLimits { retry_budget: 20, ..QueueLimits::default() };
        let mut flow = Flow::default();
        let mut retries = 0;
        while flow.allows(&limits, true, at(0)).is_ok() {
            flow.began(&limits, true, at(0));
            retries += 1;
        }
        assert!((10..=21).contains(&retries), "{retries}");
        assert_eq!(flow.allows(&limits, false, at(0)), Ok(()), "first attempts go on");
    }
}
