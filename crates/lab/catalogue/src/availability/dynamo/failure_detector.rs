//! A purely local failure detector (§4.8.3): a node suspects a peer that does not answer it.
//!
//! Only an answer ends the suspicion. Another message does not show that this node is heard.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::{NodeId, Now, Setup};

pub(super) struct FailureDetector {
    me: NodeId,
    max_wait: Duration,
    /// When the oldest unanswered request went to each peer.
    asked: BTreeMap<NodeId, Duration>,
}

impl FailureDetector {
    /// A stand-in must answer before the client's own timeout.
    pub(super) fn new(setup: &Setup) -> FailureDetector {
        FailureDetector { me: setup.me, max_wait: setup.timing.timeout / 2, asked: BTreeMap::new() }
    }

    pub(super) fn asked(&mut self, peer: NodeId, now: Now) {
        if peer != self.me {
            self.asked.entry(peer).or_insert(now.monotonic);
        }
    }

    pub(super) fn answered(&mut self, peer: NodeId) {
        self.asked.remove(&peer);
    }

    pub(super) fn suspects(&self, peer: NodeId, now: Now) -> bool {
        self.asked.get(&peer).is_some_and(|since| *since + self.max_wait <= now.monotonic)
    }

    pub(super) fn suspected(&self, now: Now) -> Vec<NodeId> {
        self.asked.keys().copied().filter(|peer| self.suspects(*peer, now)).collect()
    }
}
