//! What members promise each other: an acknowledgement binds across a crash, a vote for a while.
//!
//! Read off what they say and hear, outside the core. A member is known by its id here: another
//! that comes to live on its machine has promised nothing. Not here: the rules (`checkers`).

use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::swarm::Timing;
use checkers::acknowledgements::{Acknowledgements, LogEnd};
use checkers::campaign_delay::CampaignDelay;
use clocks::{GroupId, LogPosition};
use consensus::{Body, Message};
use determinism::MILLISECOND;
use replica::PeerMessage;

/// Everything promised so far.
pub(crate) struct Promises {
    acknowledgements: Acknowledgements,
    campaign_delay: CampaignDelay,
}

impl Promises {
    /// Nothing is promised yet.
    pub(crate) fn new(timing: &Timing) -> Promises {
        // A clock that runs fast waits for less of true time.
        let fast = timing.election_timeout / 1_000_000 * u64::from(timing.rate_error_max);
        let timeout = timing.election_timeout.saturating_sub(fast + MILLISECOND);
        Promises {
            acknowledgements: Acknowledgements::default(),
            campaign_delay: CampaignDelay::new(timeout),
        }
    }
}

fn end(position: LogPosition) -> LogEnd {
    LogEnd { term: position.term.0, index: position.index }
}

impl World {
    /// A member says something, whether or not it arrives.
    pub(crate) fn witness_said(&mut self, message: &PeerMessage) {
        let PeerMessage::Consensus(Message { group, from, to, term, body }) = message else {
            return;
        };
        let (node, group, term) = (from.0, u64::from(group.0), term.0);
        match body {
            Body::AppendOk { matched } => {
                let promises = &mut self.promises.acknowledgements;
                promises.acknowledged(node, group, term, end(*matched));
            }
            Body::VoteReply { granted: true } => {
                self.promises.campaign_delay.voted(node, group, to.0, term);
                self.witness_vote(node, group, term, to.0);
            }
            Body::Vote { .. } => self.witness_vote(node, group, term, node),
            _ => {}
        }
    }

    fn witness_vote(&mut self, node: u64, group: u64, term: u64, candidate: u64) {
        let checked = self.promises.acknowledgements.voted(node, group, term, candidate);
        self.check(checked.map_err(|twice| Violation {
            invariant: "one vote a term",
            detail: twice.to_string(),
        }));
    }

    /// Something reaches a member, which will look at it soon.
    pub(crate) fn witness_heard(&mut self, message: &PeerMessage) {
        let now = self.heap.now().0;
        let campaign_delay = &mut self.promises.campaign_delay;
        match message {
            PeerMessage::Consensus(Message { group, from, to, term, body }) => {
                let (node, group) = (to.0, u64::from(group.0));
                match body {
                    Body::Vote { .. } => campaign_delay.asked(node, group, from.0, term.0, now),
                    Body::Append { .. } | Body::SnapshotChunk { .. } => {
                        campaign_delay.led(node, group, term.0);
                    }
                    _ => {}
                }
            }
            PeerMessage::Heartbeats(heartbeats) => {
                for beat in &heartbeats.beats {
                    if matches!(beat.body, Body::Heartbeat { .. }) {
                        campaign_delay.led(heartbeats.to.0, u64::from(beat.group.0), beat.term.0);
                    }
                }
            }
            _ => {}
        }
    }

    /// A member asks whether it would be voted for.
    pub(crate) fn witness_campaign(&mut self, slot: Slot, group: GroupId) {
        let (node, now) = (self.nodes[slot].id.0, self.heap.now().0);
        let checked = self.promises.campaign_delay.campaigns(node, u64::from(group.0), now);
        self.check(checked.map_err(|impatient| Violation {
            invariant: "who gives a vote waits",
            detail: impatient.to_string(),
        }));
    }

    /// A process has started on what the last one left, and has heard nothing yet.
    pub(crate) fn witness_return(&mut self, slot: Slot) {
        let node = self.nodes[slot].id.0;
        let status = self.process(slot).log.status();
        if !status.damaged.is_empty() {
            // It says so itself, and vouches for nothing until it has learnt everything again.
            self.promises.acknowledgements.forget(node);
        }
        for found in status.groups {
            let (group, term) = (u64::from(found.group.0), found.term.0);
            if !found.has_copy && self.judges.memberships.has_left(node, group) {
                self.promises.acknowledgements.left(node, group);
            }
            let last = LogEnd { term: found.last_term.0, index: found.last_index };
            self.promises.campaign_delay.restarted(node, group, term);
            let checked = self.promises.acknowledgements.restarted(node, group, term, last);
            self.check(checked.map_err(|forgotten| Violation {
                invariant: "what is acknowledged survives a crash",
                detail: forgotten.to_string(),
            }));
        }
    }
}
