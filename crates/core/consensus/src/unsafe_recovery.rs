//! Unsafe Recovery: a group whose other voters are lost for good goes on with one member's copy.
//!
//! The name is TiKV's. The member appends a membership of which it is the only voter,
//! although no majority agrees. Every entry of its log counts as committed from then on; what only
//! the lost members had is lost. The host makes sure that they never come back: together, they
//! could elect another leader.

use crate::raft::Raft;
use crate::timers::Timer;
use crate::{Entry, Membership, Payload};
use alloc::boxed::Box;
use bytes::Bytes;
use clocks::{LogPosition, Monotonic, Term};

/// The lost members may have reached later terms than this one knows. By so many terms at once,
/// others notice that the group was recovered in this way.
pub const TERMS_SKIPPED: u64 = 1000;

impl Raft {
    /// Makes this member the only voter of the group. It leads once that is durable. Does nothing
    /// and returns false if there is a leader, or while the state is being replaced.
    pub fn unsafe_recovery(&mut self, now: Monotonic) -> bool {
        self.unsafe_recovery_with(now, None)
    }

    /// The former name of [`Raft::unsafe_recovery`].
    #[doc(hidden)]
    pub fn begin_anew(&mut self, now: Monotonic) -> bool {
        self.unsafe_recovery(now)
    }

    /// The former name of [`Raft::unsafe_recovery_with`].
    #[doc(hidden)]
    pub fn begin_anew_with(&mut self, now: Monotonic, command: Option<Bytes>) -> bool {
        self.unsafe_recovery_with(now, command)
    }

    /// [`Raft::unsafe_recovery`] with a command that follows the old entries. It precedes the
    /// membership, so no crash lets the group continue without it.
    pub fn unsafe_recovery_with(&mut self, now: Monotonic, command: Option<Bytes>) -> bool {
        if self.leader().is_some() || self.incoming.is_installing() {
            return false;
        }
        let term = Term(self.outbox.term().0 + TERMS_SKIPPED);
        self.enter_term(now, term);
        if self.outbox.hard_state().damaged {
            self.whole_at = None;
            self.outbox.clear_damaged();
        }
        let membership = Box::new(Membership::of_voters([self.config.node]));
        for payload in
            command.map(Payload::Command).into_iter().chain([Payload::Membership(membership)])
        {
            let position = LogPosition::new(term, self.log.last().index + 1);
            self.log.append(Entry { position, payload });
        }
        self.timers.set(Timer::Election, now);
        true
    }
}
