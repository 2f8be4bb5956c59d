//! Strict reconfiguration: etcd's additional check of changes of members, for clusters that are
//! started like etcd's.
//!
//! A voter may be added, or an active one removed, only if this member has been connected to enough
//! voters for some time. etcd's clients know the error. Quorate's own rules are different and
//! always apply (ARCHITECTURE.md, "Membership").

use clocks::NodeId;
use etcd::wire::ProtocolError;
use etcd::wire::errors::UNHEALTHY;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

static IS_WANTED: AtomicBool = AtomicBool::new(false);

/// Connections of this age count. etcd requires 5 seconds; this is a little less, so that scripts
/// which wait just that long succeed.
const SETTLED: Duration = Duration::from_secs(4);

/// Turns the check on for this process, as it is by default in etcd (`--strict-reconfig-check`).
pub fn check_reconfigurations_strictly() {
    IS_WANTED.store(true, Ordering::Relaxed);
}

/// The voters and their connections, as this member sees them.
pub(crate) struct Electorate {
    voters: usize,
    /// This member, and those with a connection of sufficient age.
    settled: usize,
}

impl Electorate {
    /// `None` if the check is off. `connected_for` returns the age of the connection to another
    /// member.
    pub(crate) fn seen_by(
        own: NodeId,
        voters: &[NodeId],
        connected_for: impl Fn(NodeId) -> Option<Duration>,
    ) -> Option<Electorate> {
        if !IS_WANTED.load(Ordering::Relaxed) {
            return None;
        }
        Some(Electorate::count(own, voters, connected_for))
    }

    fn count(
        own: NodeId,
        voters: &[NodeId],
        connected_for: impl Fn(NodeId) -> Option<Duration>,
    ) -> Electorate {
        let is_settled = |voter: &&NodeId| {
            **voter == own || connected_for(**voter).is_some_and(|lasts| lasts >= SETTLED)
        };
        Electorate { voters: voters.len(), settled: voters.iter().filter(is_settled).count() }
    }

    /// Whether a voter may be added. The new one counts as failed.
    pub(crate) fn may_add(&self) -> Result<(), ProtocolError> {
        let majority = self.voters.div_ceil(2) + 1;
        healthy(self.voters == 1 || self.settled >= majority)
    }

    /// Whether an active voter may be removed. The removal of the only one is refused elsewhere,
    /// when the change is applied.
    pub(crate) fn may_remove(&self) -> Result<(), ProtocolError> {
        healthy(self.voters <= 1 || self.settled > 1 + (self.voters - 1) / 2)
    }
}

fn healthy(is: bool) -> Result<(), ProtocolError> {
    if is { Ok(()) } else { Err(UNHEALTHY) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn electorate(lasts: &[u64]) -> Electorate {
        let voters: Vec<NodeId> = (0..=lasts.len() as u64).map(NodeId).collect();
        Electorate::count(NodeId(0), &voters, |voter| {
            Some(Duration::from_secs(lasts[voter.0 as usize - 1])).filter(|lasts| !lasts.is_zero())
        })
    }

    #[test]
    fn connections_must_have_lasted_as_in_etcd() {
        for (lasts, may_add, may_remove) in [
            (&[][..], true, true),
            (&[9], true, true),
            (&[1], false, false),
            (&[9, 9], true, true),
            (&[9, 1], false, false),
            (&[0, 0], false, false),
            (&[9, 9, 9], true, true),
            (&[9, 9, 0], true, true),
            (&[9, 9, 9, 0], true, true),
            (&[9, 9, 0, 0], false, false),
        ] {
            let electorate = electorate(lasts);
            assert_eq!(electorate.may_add().is_ok(), may_add, "add to {lasts:?}");
            assert_eq!(electorate.may_remove().is_ok(), may_remove, "remove from {lasts:?}");
        }
    }
}
