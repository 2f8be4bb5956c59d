//! Quorum calls: linearizable reads and writes without a leader (ABD: Attiya, Bar-Noy and Dolev
//! 1995).
//!
//! ```text
//! begin ─▶ a quorum tells what it has ─▶ merged here ─▶ the host acts ─▶ a quorum has the result
//! ```
//! Two quorums share a member, so a call sees what earlier calls have read or written. Calls that
//! arrive together share their questions. Invariant: an answer counts for a call only if the
//! question was sent after the call began.
//!
//! Answers count only if they come from the list of members that this member has. So two lists that
//! follow each other share a member in each pair of quorums, too.

use crate::{Exchange, Vector};
use clocks::{Monotonic, NodeId};
use mutants::{Bug, planted};
use std::collections::BTreeSet;

/// Rounds of questions that are open at the same time. Further calls share the next one. Each scope
/// counts its own, since a wider one can wait for members that a narrower one does not need.
const ROUNDS_MAX: usize = 8;

/// The members that a call needs. A later scope asks all members that an earlier one asks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// More than half of the voters in the region of this member.
    Region,
    /// More than half of all voters.
    #[default]
    Cluster,
    /// Every member. Learners count, since they take writes too.
    All,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Voters {
    others: BTreeSet<NodeId>,
    votes_itself: bool,
}

impl Voters {
    fn new(voters: &BTreeSet<NodeId>, own: NodeId) -> Voters {
        let others = voters.iter().copied().filter(|member| *member != own).collect();
        Voters { others, votes_itself: voters.contains(&own) }
    }

    /// Whether this member and the others that agree are more than half.
    fn is_majority(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        let own = usize::from(self.votes_itself);
        let others = self.others.iter().filter(|member| agrees(**member)).count();
        others + own > (self.others.len() + own) / 2 || planted(Bug::OneCopy)
    }
}

/// A call with what the host wants to do.
#[derive(Debug)]
pub struct QuorumCall<T> {
    pub work: T,
    scope: Scope,
    until: Monotonic,
}

/// The calls of the clients of one member.
#[derive(Debug)]
pub struct QuorumCalls<T> {
    cluster: Voters,
    region: Voters,
    all: Voters,
    /// The number of the last round of questions.
    round: u64,
    /// Calls that a quorum has not answered yet, with their rounds. 0: none was begun for them.
    asking: Vec<(u64, QuorumCall<T>)>,
    /// Calls whose results a quorum must have before the client may see them.
    settling: Vec<(Vector, QuorumCall<T>)>,
    /// Whether calls that settle need new answers, too.
    asks_again: bool,
}

impl<T> Default for QuorumCalls<T> {
    fn default() -> QuorumCalls<T> {
        QuorumCalls {
            cluster: Voters::default(),
            region: Voters::default(),
            all: Voters::default(),
            round: 0,
            asking: Vec::new(),
            settling: Vec::new(),
            asks_again: false,
        }
    }
}

impl<T> QuorumCalls<T> {
    /// Follows a new list of members. Open calls ask again.
    pub fn set_voters(
        &mut self,
        own: NodeId,
        all: &BTreeSet<NodeId>,
        cluster: &BTreeSet<NodeId>,
        region: &BTreeSet<NodeId>,
    ) {
        (self.cluster, self.region) = (Voters::new(cluster, own), Voters::new(region, own));
        self.all = Voters::new(all, own);
        self.asking.iter_mut().for_each(|(round, _)| *round = 0);
        self.asks_again = true;
    }

    fn voters(&self, scope: Scope) -> &Voters {
        match scope {
            Scope::Cluster => &self.cluster,
            Scope::Region => &self.region,
            Scope::All => &self.all,
        }
    }

    fn is_quorum(&self, scope: Scope, agrees: impl Fn(NodeId) -> bool) -> bool {
        match scope {
            // Until the members are known, the list is empty.
            Scope::All => self.all.votes_itself && self.all.others.iter().copied().all(agrees),
            _ => self.voters(scope).is_majority(agrees),
        }
    }

    pub fn begin(&mut self, work: T, scope: Scope, until: Monotonic) {
        self.asking.push((0, QuorumCall { work, scope, until }));
    }

    /// Has the next round ask for calls that settle, since messages may be lost.
    pub fn ask_again(&mut self) {
        self.asks_again = true;
    }

    /// Begins a round for the calls that have none. Returns its number and the members to ask.
    pub fn next_round(&mut self) -> Option<(u64, BTreeSet<NodeId>)> {
        let open: BTreeSet<_> =
            self.asking.iter().map(|(round, call)| (call.scope, *round)).collect();
        let has_room = |scope| open.range((scope, 1)..=(scope, u64::MAX)).count() < ROUNDS_MAX;
        let mut scopes = BTreeSet::new();
        for (round, call) in
            self.asking.iter_mut().filter(|(round, call)| *round == 0 && has_room(call.scope))
        {
            *round = self.round + 1;
            scopes.insert(call.scope);
        }
        if std::mem::take(&mut self.asks_again) {
            let settling = self.settling.iter();
            scopes.extend(settling.map(|(_, call)| call.scope));
        }
        let widest = *scopes.last()?;
        self.round += 1;
        Some((self.round, self.voters(widest).others.clone()))
    }

    /// The round in which a member is to be asked again whose last answer was of no use.
    #[must_use]
    pub fn round_for(&self, member: NodeId, exchange: &Exchange) -> Option<u64> {
        let lacks = |round: u64| !exchange.has_answered(member, round);
        let rounds = self.asking.iter().map(|(round, _)| *round);
        rounds.filter(|round| *round > 0 && lacks(*round)).max()
    }

    /// Takes the calls that a quorum has answered, once `seen` has what it told. The host acts on
    /// them now, and then calls [`QuorumCalls::settle`]. `may_act` can hold a call back.
    pub fn take_answered(
        &mut self,
        exchange: &Exchange,
        seen: &Vector,
        may_act: impl Fn(&T) -> bool,
    ) -> Vec<QuorumCall<T>> {
        let (mut answered, mut asking) = (Vec::new(), Vec::new());
        for (round, call) in std::mem::take(&mut self.asking) {
            let agrees = |member| exchange.is_merged(member, round, seen);
            let is_answered = round > 0 && self.is_quorum(call.scope, agrees);
            match is_answered && may_act(&call.work) {
                true => answered.push(call),
                false => asking.push((round, call)),
            }
        }
        self.asking = asking;
        answered
    }

    /// The host has acted. The call ends once a quorum has `result`.
    pub fn settle(&mut self, call: QuorumCall<T>, result: Vector) {
        self.settling.push((result, call));
    }

    /// Takes the calls whose results a quorum has. Call it when everything here is synced.
    pub fn take_settled(&mut self, exchange: &Exchange) -> Vec<T> {
        let (mut settled, mut settling) = (Vec::new(), Vec::new());
        for (result, call) in std::mem::take(&mut self.settling) {
            match self.is_quorum(call.scope, |member| exchange.is_told(member, &result)) {
                true => settled.push(call.work),
                false => settling.push((result, call)),
            }
        }
        self.settling = settling;
        settled
    }

    /// Takes the calls whose time is over: those that have done nothing, and those whose results
    /// may still reach a quorum.
    pub fn take_late(&mut self, now: Monotonic) -> (Vec<T>, Vec<T>) {
        let asking = self.asking.extract_if(.., |(_, call)| call.until <= now);
        let without_effect = asking.map(|(_, call)| call.work).collect();
        let settling = self.settling.extract_if(.., |(_, call)| call.until <= now);
        (without_effect, settling.map(|(_, call)| call.work).collect())
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.asking.is_empty() && self.settling.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Dot, Origin, ReadUpTo};

    const OWN: NodeId = NodeId(1);
    const NOW: Monotonic = Monotonic(0);

    fn vector(number: u64) -> Vector {
        [Dot { origin: Origin(1), number }].into_iter().collect()
    }

    fn world() -> (QuorumCalls<&'static str>, Exchange) {
        let (mut calls, mut exchange) = (QuorumCalls::default(), Exchange::default());
        let others = [NodeId(2), NodeId(3)].into();
        let all = [OWN, NodeId(2), NodeId(3)].into();
        calls.set_voters(OWN, &all, &all, &[OWN].into());
        exchange.set_members(5, &others);
        (calls, exchange)
    }

    fn answer(number: u64, list: u64) -> Answer {
        let read = ReadUpTo { log: 7, serial: 1, version: number };
        Answer::Changes { read, list, has: vector(number), entries: Vec::new() }
    }

    #[test]
    fn calls_that_wait_for_all_members_leave_rounds_to_a_quorum() {
        let (mut calls, _) = world();
        for open in 0..=ROUNDS_MAX {
            calls.begin("all", Scope::All, NOW);
            assert_eq!(calls.next_round().is_some(), open < ROUNDS_MAX);
        }
        calls.begin("quorum", Scope::Cluster, NOW);
        assert!(calls.next_round().is_some());
    }

    #[test]
    fn a_call_acts_on_what_a_quorum_tells_after_it_began() {
        let (mut calls, mut exchange) = world();
        exchange.on_answer(NodeId(2), answer(3, 9), 0, NOW);
        calls.begin("read", Scope::Cluster, NOW);
        let (round, asked) = calls.next_round().expect("a call waits");
        assert_eq!(asked, [NodeId(2), NodeId(3)].into());
        let mut answered = |exchange: &Exchange, seen| {
            let taken = calls.take_answered(exchange, &vector(seen), |_| true);
            taken.into_iter().next()
        };
        assert!(answered(&exchange, 3).is_none(), "the answer is older than the call");
        exchange.on_answer(NodeId(2), answer(4, 9), round, NOW);
        assert!(answered(&exchange, 4).is_none(), "it comes from another list of members");
        exchange.on_answer(NodeId(2), answer(4, 5), round, NOW);
        assert!(answered(&exchange, 3).is_none(), "a change is missing here");
        let call = answered(&exchange, 4).expect("a quorum has answered");
        calls.settle(call, vector(5));
        assert!(calls.take_settled(&exchange).is_empty());
        exchange.on_answer(NodeId(3), answer(5, 5), 0, NOW);
        assert_eq!(calls.take_settled(&exchange), ["read"]);
    }

    #[test]
    fn a_call_of_all_members_waits_for_the_last_one_in_both_phases() {
        let (mut calls, mut exchange) = world();
        calls.begin("write", Scope::All, NOW);
        let (round, _) = calls.next_round().expect("a call waits");
        exchange.on_answer(NodeId(2), answer(4, 5), round, NOW);
        assert!(calls.take_answered(&exchange, &vector(4), |_| true).is_empty());
        exchange.on_answer(NodeId(3), answer(4, 5), round, NOW);
        let call = calls.take_answered(&exchange, &vector(4), |_| true).pop();
        calls.settle(call.expect("all have answered"), vector(5));
        exchange.on_answer(NodeId(2), answer(5, 5), 0, NOW);
        assert!(calls.take_settled(&exchange).is_empty());
        exchange.on_answer(NodeId(3), answer(5, 5), 0, NOW);
        assert_eq!(calls.take_settled(&exchange), ["write"]);
    }

    #[test]
    fn a_region_needs_no_others_and_late_calls_say_whether_they_acted() {
        let (mut calls, exchange) = world();
        calls.begin("near", Scope::Region, NOW);
        calls.begin("far", Scope::Cluster, NOW);
        calls.next_round();
        let near = calls.take_answered(&exchange, &vector(1), |_| true);
        let [near] = <[_; 1]>::try_from(near).expect("its region is this member alone");
        calls.settle(near, vector(1));
        assert_eq!(calls.take_late(NOW), (vec!["far"], vec!["near"]));
        assert!(calls.is_empty());
    }
}
