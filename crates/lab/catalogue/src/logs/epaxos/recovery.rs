//! Recovery: any replica finishes an instance that stays open, in a new ballot.
//!
//! As in Paxos, it keeps the accepted proposal of the highest ballot. The hard case is a command
//! that a quorum knows only as pre-accepted, because its owner may have committed it on the fast
//! path. The replica then *validates* it: it looks for a conflicting command such that neither
//! depends on the other. If there is none, the command is safe to commit. If one is committed, the
//! fast path was not taken, and a no-op is safe. Otherwise the replica waits for those commands.

use std::collections::{BTreeMap, BTreeSet};

use protocol::NodeId;

use super::instance::{Instance, InstanceId, Phase, Proposal};
use super::{Epaxos, Message, ONE_BALLOT, Out, Stage};
use crate::logs::ballot::Ballot;

/// A command that may have taken the fast path, and what speaks against it.
pub(super) struct Validation {
    proposal: Proposal,
    /// The replicas whose answers to `Recover` led here.
    quorum: BTreeSet<NodeId>,
    /// How many of them voted for the fast path.
    supporters: usize,
    /// Those of them that have yet to answer `Validate`.
    unanswered: BTreeSet<NodeId>,
    /// The commands that neither depend on this one nor are among its dependencies.
    conflicts: BTreeSet<InstanceId>,
}

impl Epaxos {
    pub(super) fn start_recovery(&mut self, id: &InstanceId, out: &mut Out) {
        let ballot = self.instance(id).promised.next(self.setup.me);
        let recover = Message::Recover { id: id.clone(), ballot };
        // The promise is durable before the ballot is used, so no restart uses it again.
        self.on_recover(self.setup.me, id, ballot, out);
        self.start_round(id, ballot, Stage::Recovering(BTreeMap::new()), recover, out);
    }

    pub(super) fn on_recover(
        &mut self,
        from: NodeId,
        id: &InstanceId,
        ballot: Ballot,
        out: &mut Out,
    ) {
        let mut known = self.instance(id).clone();
        if ballot < known.promised {
            return;
        }
        self.update(id, out, |instance| instance.promised = ballot);
        if self.setup.has_bug(ONE_BALLOT.name)
            && let Phase::Accepted { ballot: accepted_in, .. } = &mut known.phase
        {
            // With one variable for both, each promise makes an old vote look newer.
            *accepted_in = known.promised;
        }
        out.send_after_sync(from, Message::RecoverOk { id: id.clone(), ballot, known });
    }

    pub(super) fn on_recover_ok(
        &mut self,
        from: NodeId,
        id: &InstanceId,
        ballot: Ballot,
        known: Instance,
        out: &mut Out,
    ) {
        let (quorum, tolerated) = (self.quorum(), self.fast_path_failures());
        let answers = match self.stage(id, ballot) {
            Some(Stage::Recovering(answers)) => answers,
            // A late answer can end the wait for conflicting commands.
            Some(Stage::Validating(_)) => {
                if let Some(proposal) = settled(id, &BTreeMap::from([(from, known)])) {
                    self.start_accept(id, ballot, proposal, out);
                }
                return;
            }
            _ => return,
        };
        answers.insert(from, known);
        if answers.len() < quorum {
            return;
        }
        out.count("recoveries");
        if let Some(proposal) = settled(id, answers) {
            return self.start_accept(id, ballot, proposal, out);
        }
        // A fast quorum lacks at most `tolerated` replicas, so it has the rest of this quorum.
        let supporters: Vec<_> = answers.values().filter(|it| it.supports_fast_path()).collect();
        let initial = supporters.first().and_then(|supporter| supporter.initial.clone());
        let Some(proposal) = initial.filter(|_| supporters.len() + tolerated >= quorum) else {
            return self.start_accept(id, ballot, Proposal::no_op(), out);
        };
        let validate = Message::Validate { id: id.clone(), ballot, proposal: proposal.clone() };
        let validation = Validation {
            proposal: proposal.clone(),
            quorum: answers.keys().copied().collect(),
            supporters: supporters.len(),
            unanswered: answers.keys().copied().collect(),
            conflicts: BTreeSet::new(),
        };
        self.on_validate(self.setup.me, id, ballot, &proposal, out);
        self.start_round(id, ballot, Stage::Validating(validation), validate, out);
    }

    /// The replica reports the conflicting commands that it knows. Each command that it pre-accepts
    /// from now on depends on this one, so no new conflicting command can arise.
    pub(super) fn on_validate(
        &mut self,
        from: NodeId,
        id: &InstanceId,
        ballot: Ballot,
        proposal: &Proposal,
        out: &mut Out,
    ) {
        if ballot != self.instance(id).promised {
            return;
        }
        self.update(id, out, |instance| instance.initial = Some(proposal.clone()));
        let mut conflicts = self.keys[&id.key].commands.without(&proposal.dependencies, &id.key);
        conflicts.retain(|other| {
            let instance = self.instance(other);
            let known = instance.committed().or(instance.initial.as_ref());
            other != id && known.is_some_and(|command| command.ignores(id))
        });
        let is_refuted =
            conflicts.iter().any(|conflict| self.instance(conflict).committed().is_some());
        out.send_after_sync(
            from,
            Message::ValidateOk { id: id.clone(), ballot, conflicts, is_refuted },
        );
    }

    pub(super) fn on_validate_ok(
        &mut self,
        from: NodeId,
        id: &InstanceId,
        ballot: Ballot,
        conflicts: &[InstanceId],
        is_refuted: bool,
        out: &mut Out,
    ) {
        let tolerated = self.fast_path_failures();
        let Some(Stage::Validating(validation)) = self.stage(id, ballot) else { return };
        if !validation.unanswered.remove(&from) {
            return;
        }
        validation.conflicts.extend(conflicts.iter().cloned());
        // With so few supporters, the fast quorum had every replica outside this quorum. The owner
        // of a conflicting command cannot have been in it: it would have linked the two commands.
        let needs_all_others = validation.supporters + tolerated == validation.quorum.len();
        let has_owner_outside = conflicts.iter().any(|it| !validation.quorum.contains(&it.owner));
        if is_refuted || (needs_all_others && has_owner_outside) {
            return self.start_accept(id, ballot, Proposal::no_op(), out);
        }
        if validation.unanswered.is_empty() && !validation.conflicts.is_empty() {
            let waiting = Message::Waiting { id: id.clone(), supporters: validation.supporters };
            out.broadcast(self.setup.servers(), waiting);
        }
        for conflict in conflicts {
            self.watch(conflict, out);
        }
    }

    /// Two recoveries must not wait for each other. A command with this many supporters, and its
    /// owner, meet every fast quorum, so none of its conflicting commands has taken the fast path.
    pub(super) fn on_waiting(&mut self, id: &InstanceId, supporters: usize) {
        if supporters + self.fast_path_failures() > self.quorum()
            && let Some(open) = self.open.get_mut(id)
        {
            open.refutes_conflicts = true;
        }
    }

    /// Ends each validation whose conflicting commands have been decided one way or the other.
    pub(super) fn conclude_validations(&mut self, out: &mut Out) {
        let concluded = self.open.iter().filter_map(|(id, open)| {
            let round = open.round.as_ref()?;
            let Stage::Validating(validation) = &round.stage else { return None };
            Some((id.clone(), round.ballot, self.conclusion(id, validation)?))
        });
        for (id, ballot, proposal) in concluded.collect::<Vec<_>>() {
            self.start_accept(&id, ballot, proposal, out);
        }
    }

    fn conclusion(&self, id: &InstanceId, validation: &Validation) -> Option<Proposal> {
        let mut is_safe = validation.unanswered.is_empty();
        for conflict in &validation.conflicts {
            let committed = self.instance(conflict).committed();
            let has_more_support =
                self.open.get(conflict).is_some_and(|open| open.refutes_conflicts);
            if has_more_support || committed.is_some_and(|command| command.ignores(id)) {
                return Some(Proposal::no_op());
            }
            is_safe &= committed.is_some();
        }
        is_safe.then(|| validation.proposal.clone())
    }
}

/// The proposal that these answers dictate without validation. An owner that has promised a new
/// ballot and accepted nothing has not taken the fast path, and never will.
fn settled(id: &InstanceId, answers: &BTreeMap<NodeId, Instance>) -> Option<Proposal> {
    let votes = answers.values().filter_map(|answer| match &answer.phase {
        Phase::Accepted { ballot, proposal } => Some((ballot, proposal)),
        _ => None,
    });
    let highest = votes.max_by_key(|(ballot, _)| **ballot).map(|(_, proposal)| proposal.clone());
    highest.or_else(|| answers.contains_key(&id.owner).then(Proposal::no_op))
}
