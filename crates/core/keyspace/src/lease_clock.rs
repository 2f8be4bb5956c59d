//! Lease Clock: the time that leases are measured by. The leader keeps it and writes it to the log,
//! so that all members have the same time.
//!
//! Leases need a clock that never runs faster than real time. The lease clock advances only while
//! there is a leader. A new leader first applies an entry of its own term. It then takes the last
//! logged time, adds the time that its monotonic clock has measured since, and logs the sum as a
//! `LeaseTick`. It does so:
//!
//! - directly before each batch with a new or renewed lease,
//! - when a lease is due, and
//! - regularly while there are leases: at first after a quarter of a second, then whenever its
//!   leadership has lasted twice as long as it has logged, and at least every second.
//!
//! Invariants: a tick is logged only in the term of the leader that measured it, so a deposed
//! leader revokes nothing. Ticks of a term never go back.
//!
//! **No lease ends early.** Let `p` be the moment at which a renewal is proposed, which is after
//! the request arrived. The leader logs a tick of `p` in the same batch before the renewal. If it
//! has no clock yet, its clock starts after `p` at the last logged time. In both cases, at least
//! `ttl + slack` has passed since `p` when the clock reaches the end of the lease. A change of
//! leader does not break this, because the new clock starts at a time that was already reached. A
//! front end that takes longer to answer than the slack tells the client a shorter time to live
//! (`node`). All this assumes monotonic clocks within their error bound.
//!
//! **No lease ends much too late.** A new leader loses at most the time that its predecessor had
//! not logged, which is one second. The slack adds another second. Even if leaders change often, at
//! least half of each leadership that lasts a quarter of a second is logged, so the clock advances.
//! If many leases are due together, they are revoked in portions. After each portion, the leader
//! pauses as long as the portion took, up to half a second, so that other requests can proceed.

use crate::command::Command;
use crate::command_codec::{LEASE_GRANT, LEASE_RENEW};
use crate::lease::LeaseStatus;
use crate::limits::{
    LEASE_FIRST_TICK, LEASE_REVOKE_MAX, LEASE_REVOKE_PACE, LEASE_REVOKE_PACE_MAX,
    LEASE_TICK_INTERVAL,
};
use bytes::{Bytes, BytesMut};
use clocks::{LogIndex, Monotonic, Term};
use std::time::Duration;
use store::{LeaderSide, Parcel, Proposable};

/// A `LeaseTick` to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Tick {
    clock_ms: u64,
    revoke_max: u32,
}

impl Tick {
    fn encode(&self) -> Bytes {
        let Tick { clock_ms, revoke_max } = *self;
        let mut out = BytesMut::new();
        Command::LeaseTick { clock_ms, revoke_max }.encode(&mut out);
        out.freeze()
    }
}

/// The lease clock of one group at one member. It runs only while that member leads.
#[derive(Default)]
pub(crate) struct LeaseClock {
    /// The state of the leases, as last applied on this member.
    status: LeaseStatus,
    running: Option<Running>,
    /// The tick that was returned last and may not be appended yet.
    proposed: Option<Tick>,
}

/// The clock of one leadership.
struct Running {
    /// The time of the clock at `since`.
    base_ms: u64,
    since: Monotonic,
    /// The last appended tick.
    ticked_ms: u64,
    ticked_at: Monotonic,
    /// The last tick that may revoke leases, if it is not applied yet, and the time of its append.
    under_way: Option<(LogIndex, Monotonic)>,
    /// No tick that may revoke leases is proposed before this time.
    paced_until: Monotonic,
}

impl Running {
    fn at(&self, now: Monotonic) -> u64 {
        let elapsed = u64::try_from(now.since(self.since).as_millis()).unwrap_or(u64::MAX);
        self.base_ms.saturating_add(elapsed)
    }

    /// When the next regular tick is due. So at least half of the leadership is always logged, and
    /// never more than one interval is missing.
    fn next_tick(&self) -> Monotonic {
        let logged = self.ticked_at.since(self.since);
        let half = self.since.after(LEASE_FIRST_TICK.max(logged * 2));
        half.min(self.ticked_at.after(LEASE_TICK_INTERVAL))
    }
}

impl LeaseClock {
    /// The tick to log before a batch that creates or renews leases. It revokes none, since
    /// revocations are paced separately.
    fn tick_before_batch(&self, now: Monotonic) -> Option<Tick> {
        let running = self.running.as_ref()?;
        let clock_ms = running.at(now);
        (clock_ms > running.ticked_ms).then_some(Tick { clock_ms, revoke_max: 0 })
    }

    /// The tick to log now, if a regular one is due or a lease has ended.
    fn tick_due(&self, now: Monotonic) -> Option<Tick> {
        self.deadline().filter(|&at| at <= now)?;
        let clock_ms = self.running.as_ref()?.at(now);
        Some(Tick { clock_ms, revoke_max: LEASE_REVOKE_MAX })
    }

    fn appended(&mut self, tick: &Tick, now: Monotonic) {
        let running = self.running.as_mut().expect("a tick was made by a running clock");
        assert!(tick.clock_ms >= running.ticked_ms, "ticks of a term never regress");
        running.ticked_ms = tick.clock_ms;
        running.ticked_at = now;
    }
}

impl LeaderSide for LeaseClock {
    fn on_lead(&mut self, _: Term, _: LogIndex, now: Monotonic) {
        let base_ms = self.status.clock_ms;
        self.running = Some(Running {
            base_ms,
            since: now,
            ticked_ms: base_ms,
            ticked_at: now,
            under_way: None,
            paced_until: now,
        });
    }

    fn on_deposed(&mut self) {
        self.running = None;
    }

    fn on_applied(&mut self, applied: LogIndex, told: Option<&Parcel>, now: Monotonic) {
        if let Some(status) = told.and_then(Parcel::open::<LeaseStatus>) {
            self.status = *status;
        }
        let Some(running) = &mut self.running else { return };
        if let Some((_, appended)) = running.under_way.take_if(|(tick, _)| *tick <= applied) {
            let pace = now.since(appended).clamp(LEASE_REVOKE_PACE, LEASE_REVOKE_PACE_MAX);
            running.paced_until = now.after(pace);
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        let running = self.running.as_ref().filter(|running| running.under_way.is_none())?;
        let wait_ms = self.status.next_due_ms?.saturating_sub(running.base_ms);
        let due = running.since.after(Duration::from_millis(wait_ms));
        let at = due.min(running.next_tick());
        Some(at.max(running.paced_until))
    }

    fn on_time(&mut self, now: Monotonic) -> Option<Bytes> {
        self.proposed = self.tick_due(now);
        self.proposed.as_ref().map(Tick::encode)
    }

    fn on_proposed(&mut self, at: Option<LogIndex>, now: Monotonic) {
        let Some(tick) = self.proposed.take() else { return };
        match at {
            Some(index) => {
                self.appended(&tick, now);
                self.running.as_mut().expect("it ticks").under_way = Some((index, now));
            }
            // The tick could not be appended. Try again after a pause.
            None => {
                let running = self.running.as_mut().expect("it ticks");
                running.paced_until = now.after(LEASE_REVOKE_PACE);
            }
        }
    }

    fn before(&mut self, mut kinds: &mut dyn Iterator<Item = u8>, now: Monotonic) -> Option<Bytes> {
        self.proposed = None;
        if Iterator::any(&mut kinds, |kind| matches!(kind, LEASE_GRANT | LEASE_RENEW)) {
            self.proposed = self.tick_before_batch(now);
        }
        self.proposed.as_ref().map(Tick::encode)
    }

    fn on_proposed_before(&mut self, now: Monotonic) {
        if let Some(tick) = self.proposed.take() {
            self.appended(&tick, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: Term = Term(3);

    fn ms(millis: u64) -> Monotonic {
        Monotonic(millis * 1_000_000)
    }

    fn status(clock_ms: u64, next_due_ms: Option<u64>) -> LeaseStatus {
        LeaseStatus { clock_ms, next_due_ms, count: next_due_ms.iter().count() as u64 }
    }

    /// A clock that showed 5 s at 100 s.
    fn started(next_due_ms: Option<u64>) -> LeaseClock {
        let mut clock = LeaseClock::default();
        applied(&mut clock, 1, status(5_000, next_due_ms), ms(100_000));
        clock.on_lead(TERM, 1, ms(100_000));
        clock
    }

    fn applied(clock: &mut LeaseClock, index: LogIndex, status: LeaseStatus, now: Monotonic) {
        clock.on_applied(index, Some(&Parcel::new(status)), now);
    }

    /// Has the tick appended that is due.
    fn tick(clock: &mut LeaseClock, index: LogIndex, now: Monotonic) -> Option<Tick> {
        clock.on_time(now)?;
        let tick = clock.proposed;
        clock.on_proposed(Some(index), now);
        tick
    }

    /// Has the tick appended that comes before a batch with a grant.
    fn tick_before(clock: &mut LeaseClock, now: Monotonic) -> Option<Tick> {
        clock.before(&mut [2, LEASE_GRANT].into_iter(), now)?;
        let tick = clock.proposed;
        clock.on_proposed_before(now);
        tick
    }

    #[test]
    fn it_stands_still_until_an_entry_of_the_own_term_is_applied() {
        let mut clock = LeaseClock::default();
        applied(&mut clock, 1, status(5_000, Some(9_000)), ms(100_000));
        assert_eq!(tick_before(&mut clock, ms(200_000)), None);
        assert_eq!(clock.deadline(), None);
        applied(&mut clock, 2, status(5_000, Some(9_000)), ms(200_000));
        clock.on_lead(TERM, 2, ms(200_000));
        let tick = tick_before(&mut clock, ms(200_700)).unwrap();
        assert_eq!(tick.clock_ms, 5_700, "the time without a leader does not count");
    }

    #[test]
    fn a_deposed_leader_says_nothing() {
        let mut clock = started(Some(9_000));
        clock.on_deposed();
        assert_eq!(tick_before(&mut clock, ms(150_000)), None);
        assert_eq!(tick(&mut clock, 2, ms(150_000)), None);
    }

    #[test]
    fn batches_that_begin_no_lease_need_no_tick() {
        let mut clock = started(None);
        assert_eq!(clock.before(&mut [2, 3].into_iter(), ms(100_500)), None);
        assert!(tick_before(&mut clock, ms(100_500)).is_some());
    }

    /// Trap: leaders that change faster than they log, under whom no time passes.
    #[test]
    fn at_least_half_of_a_short_leadership_is_logged() {
        let mut clock = started(Some(60_000));
        for (index, at) in (2..).zip([100_250, 100_500, 101_000, 102_000, 103_000]) {
            assert_eq!(clock.deadline(), Some(ms(at)));
            tick(&mut clock, index, ms(at)).unwrap();
            applied(&mut clock, index, status(at - 95_000, Some(60_000)), ms(at));
        }
    }

    /// Trap: ticks before batches put the next one off.
    #[test]
    fn at_least_half_is_logged_whatever_is_granted_between() {
        for grants_every in [1, 7, 10, 100, 240, 249, 251, 400, 900] {
            let (mut clock, mut logged, mut due) = (started(Some(60_000)), 0, 0);
            for at in 1..5_000 {
                let now = ms(100_000 + at);
                let granted = at == 10 || at % grants_every == 0 && at % 1_700 < 800;
                if let Some(tick) = tick(&mut clock, at, now) {
                    (logged, due) = (tick.clock_ms - 5_000, due + 1);
                    applied(&mut clock, at, status(tick.clock_ms, Some(60_000)), now);
                } else if granted {
                    let tick = tick_before(&mut clock, now).expect("time has passed");
                    logged = tick.clock_ms - 5_000;
                }
                assert!(at < 250 || 2 * logged >= at, "{logged} of {at} ms, {grants_every}");
                assert!(at - logged <= 1_000, "{logged} of {at} ms, {grants_every}");
            }
            assert!(due <= 7, "{due} ticks of its own in five seconds, {grants_every}");
        }
    }

    #[test]
    fn it_ticks_every_second_while_there_are_leases_and_when_one_is_due() {
        let mut clock = started(Some(6_500));
        let ticked = tick(&mut clock, 7, ms(101_000)).unwrap();
        assert_eq!(ticked, Tick { clock_ms: 6_000, revoke_max: LEASE_REVOKE_MAX });
        assert_eq!(clock.deadline(), None, "one at a time");
        applied(&mut clock, 7, status(6_000, Some(6_500)), ms(101_001));
        assert_eq!(clock.deadline(), Some(ms(101_500)), "the lease is due");
        applied(&mut clock, 8, status(6_000, None), ms(101_002));
        assert_eq!(clock.deadline(), None, "no lease is left");
    }

    #[test]
    fn batches_tick_once_a_millisecond_and_revoke_nothing() {
        let mut clock = started(None);
        assert_eq!(tick_before(&mut clock, ms(100_000)), None, "it has not moved");
        let tick = tick_before(&mut clock, ms(100_001)).unwrap();
        assert_eq!(tick, Tick { clock_ms: 5_001, revoke_max: 0 });
        assert_eq!(tick_before(&mut clock, ms(100_001)), None);
    }

    /// Renewals in every batch must not keep leases that are due alive.
    #[test]
    fn ticks_of_batches_do_not_put_revocation_off() {
        let mut clock = started(Some(5_100));
        tick_before(&mut clock, ms(100_200)).unwrap();
        let tick = tick(&mut clock, 7, ms(100_200)).unwrap();
        assert_eq!(tick.revoke_max, LEASE_REVOKE_MAX);
    }

    /// Trap: a tick that no quorum took for a while, after which leases lived on for as long again.
    #[test]
    fn a_tick_that_waited_for_a_quorum_does_not_put_revocation_off_by_as_long() {
        let mut clock = started(Some(5_100));
        tick(&mut clock, 7, ms(100_200)).unwrap();
        applied(&mut clock, 7, status(5_200, Some(5_100)), ms(113_200));
        assert_eq!(clock.deadline(), Some(ms(113_200).after(LEASE_REVOKE_PACE_MAX)));
    }

    #[test]
    fn revocation_pauses_at_least_as_long_as_it_took() {
        let mut clock = started(Some(5_100));
        tick(&mut clock, 7, ms(100_200)).unwrap();
        applied(&mut clock, 6, status(5_000, Some(5_100)), ms(100_210));
        assert_eq!(clock.deadline(), None, "it is not applied yet");
        applied(&mut clock, 7, status(5_200, Some(5_100)), ms(100_280));
        assert_eq!(clock.deadline(), Some(ms(100_360)));
        clock.on_time(ms(100_360)).unwrap();
        clock.on_proposed(None, ms(100_360));
        assert_eq!(clock.deadline(), Some(ms(100_360).after(LEASE_REVOKE_PACE)));
    }
}
