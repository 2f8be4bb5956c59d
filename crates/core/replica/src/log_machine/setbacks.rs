//! Members that were set back: their disk or virtual machine was replaced by an older copy.
//!
//! Such a member has forgotten entries, votes and promises that it gave. Two checks notice it:
//!
//! - **By its number of starts.** Each start has a higher number than the one before and opens a
//!   session in the consistent core, so the other members know the latest one. They say so in the
//!   first message of every connection. If they know a later start, or this very one before it has
//!   opened a session, the data is older than what this member did since. It stops before it votes.
//! - **By its log.** A copy that was taken while the member ran can have a new number. But the
//!   leader knows what the member acknowledged, and says so in its first heartbeat. The member then
//!   copies the group as after damage (`consensus::returning_member`).
//!
//! Neither helps if only members that lag behind can be reached.

use super::LogMachine;
use crate::{LogEffect, PeerMessage};
use clocks::{GroupId, NodeId};
use consensus::{Body, Message};

/// The first feature level whose members know [`PeerMessage::LatestStart`].
const FIRST_LEVEL: u32 = 4;

impl LogMachine {
    /// Tells a peer that has just connected which of its starts this node knows.
    pub(super) fn tell_latest_start(&mut self, peer: NodeId) {
        let latest = self.latest_starts.get(&peer).filter(|_| self.feature_level >= FIRST_LEVEL);
        if let Some(&number) = latest {
            let message = PeerMessage::LatestStart { number };
            self.effects.push_back(LogEffect::Send { to: peer, message });
        }
    }

    /// Whether a message asks for a vote before this node has told the peer of its latest start.
    pub(super) fn is_too_early(&self, message: &Message) -> bool {
        let asks = matches!(message.body, Body::PreVote { .. } | Body::Vote { .. });
        asks && self.feature_level >= FIRST_LEVEL && !self.present.contains(&message.to)
    }

    pub(super) fn on_latest_start(&mut self, number: u64) {
        let core = &self.groups[&GroupId::CONSISTENT_CORE].waiting;
        let own = self.incarnation;
        if number < own || number == own && core.has_offered_session() {
            return;
        }
        let node = self.config.node;
        self.fatal(format!(
            "the data directory of node {node} was set back to an older copy: this is its start \
             {own}, and the cluster has already seen start {number}; what the node acknowledged \
             in between is gone, so its votes could undo acknowledged writes; replace the node"
        ));
    }
}
