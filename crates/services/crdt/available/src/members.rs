//! Changes of members: whose answers count, and how a member leaves without losing writes that only
//! it has.

use crate::{Host, Keeper};
use clocks::{LogIndex, Monotonic, NodeId};
use redis_commands::limits::ALL_COPIES;
use std::collections::BTreeSet;
use std::time::Duration;

/// A member that is to be removed takes changes again after this, unless it was removed.
const LEAVES_FOR: Duration = Duration::from_secs(30);

/// The members, as the keeper follows them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Electorate {
    pub members: BTreeSet<NodeId>,
    /// Those whose answers count: the voters that have started.
    pub voters: BTreeSet<NodeId>,
    /// Those in the region of this member.
    pub region: BTreeSet<NodeId>,
    pub changed_at: LogIndex,
}

impl Electorate {
    /// The members that must have a write, for the number that its database declares.
    pub(crate) fn copies(&self, declared: usize) -> usize {
        if declared == usize::from(ALL_COPIES) { self.members.len() } else { declared }
    }

    /// A number that two different lists do not share.
    pub(crate) fn number(&self) -> u64 {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let ids = self.members.iter().chain([&NodeId(0)]).chain(&self.voters);
        ids.flat_map(|id| id.0.to_be_bytes()).fold(0xcbf2_9ce4_8422_2325, step).max(1)
    }
}

impl<H: Host> Keeper<H> {
    /// Follows the member table, if it has changed.
    pub fn note_members(&mut self, electorate: Electorate) {
        let own = self.member;
        if electorate.members.is_empty() || electorate == self.electorate {
            return;
        }
        let others = electorate.members.iter().copied().filter(|member| *member != own).collect();
        let list = electorate.number();
        self.merger.adopt_list(list);
        self.exchange.set_members(list, &others);
        self.views.calls.set_voters(
            own,
            &electorate.members,
            &electorate.voters,
            &electorate.region,
        );
        self.electorate = electorate;
    }

    /// Has this member take no more changes, since it is to be removed. Or ends that.
    pub(crate) fn leave(&mut self, leaves: bool, done: H::Reply<usize>) {
        self.leaving = leaves.then(|| self.host.now().after(LEAVES_FOR));
        self.handing_over.extend(leaves.then_some(done));
    }

    pub(crate) fn is_leaving(&self, now: Monotonic) -> bool {
        self.leaving.is_some_and(|until| now < until)
            || !self.electorate.members.contains(&self.member)
    }

    /// Tells who waits for it that other members have everything. Call it when all is synced.
    pub(crate) fn answer_handed_over(&mut self) {
        if self.handing_over.is_empty() {
            return;
        }
        let copies = self.exchange.copies_of_all(self.merger.seen());
        if copies > 0 || self.electorate.members.len() < 2 {
            for done in self.handing_over.drain(..) {
                H::reply(done, copies);
            }
        }
    }
}
