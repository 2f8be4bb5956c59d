//! Decides which events of an applier must wake the log machine.
//!
//! The event that entries were applied only frees room in the log machine's lists. It can wait
//! until the log machine wakes for another reason, within half a second. Invariant: the log machine
//! is woken before it could run out of that room.

use clocks::GroupId;
use replica::{LogEvent, ReplicaLimits};

/// How soon the leader's side needs what its machine tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderEvents {
    Urgent,
    CanWait,
}

/// Tracks how much was applied since the log machine was last woken.
#[derive(Debug)]
pub(super) struct Urgency {
    unsaid: usize,
    unsaid_max: usize,
    events: LeaderEvents,
}

impl Urgency {
    pub(super) fn new(limits: &ReplicaLimits, events: LeaderEvents) -> Urgency {
        // The log machine passes on at most `unapplied_bytes` before it must hear what was applied.
        Urgency { unsaid: 0, unsaid_max: limits.unapplied_bytes / 2, events }
    }

    /// Whether this event must wake the log machine now.
    pub(super) fn is_urgent(&mut self, event: &LogEvent) -> bool {
        let LogEvent::Applied { group, weight, told, .. } = event else { return true };
        self.unsaid += weight;
        // The leader may have to act at once on what it is told.
        let is_core = *group == GroupId::CONSISTENT_CORE;
        let has_events = told.is_some() && self.events == LeaderEvents::Urgent;
        let urgent = has_events || is_core || self.unsaid >= self.unsaid_max;
        if urgent {
            self.unsaid = 0;
        }
        urgent
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::Parcel;

    fn applied(weight: usize, told: Option<Parcel>) -> LogEvent {
        let (answered, hashes) = (Vec::new(), Vec::new());
        let group = GroupId::KEYSPACE;
        LogEvent::Applied { group, index: 1, weight, answered, hashes, rules: 1, told }
    }

    #[test]
    fn room_is_told_before_it_runs_out_and_what_the_leader_must_know_at_once() {
        let limits = ReplicaLimits { unapplied_bytes: 100, ..ReplicaLimits::default() };
        let mut urgency = Urgency::new(&limits, LeaderEvents::Urgent);
        assert!(!urgency.is_urgent(&applied(20, None)));
        assert!(!urgency.is_urgent(&applied(29, None)));
        assert!(urgency.is_urgent(&applied(1, None)), "half of the room");
        assert!(!urgency.is_urgent(&applied(49, None)));
        assert!(urgency.is_urgent(&applied(1, Some(Parcel::new(5_u64)))), "the leader's side");
        assert!(urgency.is_urgent(&LogEvent::Removed));
        let mut patient = Urgency::new(&limits, LeaderEvents::CanWait);
        assert!(!patient.is_urgent(&applied(1, Some(Parcel::new(5_u64)))));
    }
}
