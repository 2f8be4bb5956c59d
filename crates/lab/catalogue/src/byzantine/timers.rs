//! Two timers that run only while a replica has work, so that an idle cluster is silent.
//!
//! The papers assume that lost messages are sent again. Here a replica that is stuck says where it
//! stands, and its peers send what it lacks ([`Stall`]). If that does not help, it gives up on the
//! leader ([`LeaderTimeout`]).

use protocol::{Effects, Protocol, RequestId, Setup};

use super::ledger::Ledger;

/// How often the timeout doubles at most.
const DOUBLINGS_MAX: u32 = 2;

/// Notices that a replica has executed nothing for two heartbeats.
#[derive(Default)]
pub(super) struct Stall {
    /// While the timer runs: the position when it was set.
    since: Option<u64>,
}

impl Stall {
    pub(super) fn watch<P: Protocol>(
        &mut self,
        ledger: &Ledger,
        timer: P::Timer,
        setup: &Setup,
        out: &mut Effects<P>,
    ) {
        if self.since.is_none() {
            self.since = Some(ledger.executed());
            out.set_timer(timer, setup.timing.heartbeat * 2);
        }
    }

    /// Takes the timer, and returns whether the replica is stuck.
    pub(super) fn expire(&mut self, ledger: &Ledger) -> bool {
        self.since.take() == Some(ledger.executed())
    }
}

/// Times the oldest pending request. Other requests do not reset it, so a leader cannot pass one
/// client over.
#[derive(Default)]
pub(super) struct LeaderTimeout {
    watched: Option<RequestId>,
    /// The leaders that were given up since a watched request was last executed.
    failures: u32,
}

impl LeaderTimeout {
    pub(super) fn watch<P: Protocol>(
        &mut self,
        ledger: &Ledger,
        timer: P::Timer,
        setup: &Setup,
        out: &mut Effects<P>,
    ) {
        if self.watched.take_if(|watched| ledger.has_executed(*watched)).is_some() {
            self.failures = 0;
            out.cancel_timer(timer.clone());
        }
        if let (None, Some(oldest)) = (self.watched, ledger.pending().first()) {
            self.watched = Some(oldest.id);
            let doublings = self.failures.saturating_sub(1).min(DOUBLINGS_MAX);
            out.set_timer(timer, setup.timing.timeout * (1 << doublings));
        }
    }

    /// The replica leaves its view. From the second failure on, each leader gets twice the time.
    pub(super) fn give_up<P: Protocol>(&mut self, timer: P::Timer, out: &mut Effects<P>) {
        (self.watched, self.failures) = (None, self.failures.saturating_add(1));
        out.cancel_timer(timer);
    }
}
