//! A replica of PBFT.
//!
//! Invariant: all that it has promised is a [`Record`], and `apply` alone turns records into state.
//! So a restart ends where the replica was. The votes of others are not recorded; a replica that
//! lacks some asks for them with its [`Status`].

use std::collections::{BTreeMap, BTreeSet};

use protocol::{Input, KeyValue, NodeId, Operation, Reply, Report, Request, Setup, Signed};
use protocol::{View, digest};
use serde::{Deserialize, Serialize};

use super::certificates::{Certificate, Checkpoint, NewView, Phase, Proposal, Sequence, Stable};
use super::certificates::{StableState, ViewChange, ViewNumber, Vote};
use super::{CHECKPOINT, FAST_READS, Message, Out, RETURNING_VALUE, Timer};
use crate::byzantine::broadcast_after_sync;
use crate::byzantine::client::Answer;
use crate::byzantine::ledger::Ledger;
use crate::byzantine::quorum::{leader, one_correct, quorum, reached_by};
use crate::byzantine::timers::{LeaderTimeout, Stall};

pub(in crate::byzantine) struct Replica {
    setup: Setup,
    view: ViewNumber,
    /// From its `ViewChange` until the `NewView`.
    is_changing: bool,
    /// What began the latest view that this replica has entered; view 0 needs nothing.
    new_view: Option<Signed<NewView>>,
    /// The latest of each replica.
    view_changes: BTreeMap<NodeId, Signed<ViewChange>>,
    /// Invariant: all numbers are above the stable checkpoint.
    log: BTreeMap<Sequence, Slot>,
    stable: StableState,
    /// This replica's checkpoints that are not stable yet.
    snapshots: BTreeMap<Sequence, KeyValue>,
    checkpoints: BTreeMap<Sequence, BTreeMap<NodeId, Signed<Checkpoint>>>,
    ledger: Ledger,
    stall: Stall,
    leader_timeout: LeaderTimeout,
}

#[derive(Default)]
struct Slot {
    /// The one of the latest view.
    proposal: Option<Proposal>,
    /// Each replica's vote of its latest view.
    prepares: BTreeMap<NodeId, Signed<Vote>>,
    commits: BTreeMap<NodeId, Signed<Vote>>,
    prepared: Option<Certificate>,
    committed: Option<Certificate>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::byzantine) enum Record {
    Stable(StableState),
    Left { for_view: ViewNumber },
    Entered(Signed<NewView>),
    Accepted(Proposal),
    Prepared(Certificate),
    Committed(Certificate),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::byzantine) struct Status {
    view: ViewNumber,
    is_changing: bool,
    stable: Sequence,
    executed: Sequence,
}

impl Replica {
    pub(super) fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Replica {
        let mut replica = Replica {
            setup: setup.clone(),
            view: 0,
            is_changing: false,
            new_view: None,
            view_changes: BTreeMap::new(),
            log: BTreeMap::new(),
            stable: StableState::default(),
            snapshots: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
            ledger: Ledger::default(),
            stall: Stall::default(),
            leader_timeout: LeaderTimeout::default(),
        };
        records.into_iter().for_each(|record| replica.apply(record));
        replica.execute(out);
        if replica.is_active() && replica.primary() == setup.me {
            out.report(Report::Leads { epoch: replica.view });
        }
        replica
    }

    pub(super) fn handle(&mut self, input: Input<super::Pbft>, out: &mut Out) {
        match input {
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Stall) => self.on_stall(out),
            Input::Timer(Timer::ViewChange) => self.start_view_change(self.view + 1, out),
            Input::EndOfBatch => {
                self.pre_prepare(out);
                self.watch(out);
            }
            _ => {}
        }
    }

    pub(super) fn view(&self) -> View {
        let role = match self.is_changing {
            true => "view change",
            false if self.primary() == self.setup.me => "primary",
            false => "backup",
        };
        let shown = self.log.values().filter_map(|slot| {
            let proposal =
                slot.committed.as_ref().map(|it| &it.proposal).or(slot.proposal.as_ref())?;
            Some(self.ledger.entry(proposal.sequence(), proposal.view(), &proposal.batch))
        });
        View::new(role)
            .field("view", self.view)
            .field("stable checkpoint", self.low_mark())
            .field("executed", self.ledger.executed())
            .field("pending", self.ledger.pending().len())
            .field("store", self.ledger.store())
            .log(shown)
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Request(request) => self.ledger.admit(request, out),
            Message::Read(Request { id, operation: Operation::Read { key } }) => {
                let reply = Reply::Value(self.ledger.store().get(&key).cloned());
                let names_position = !self.setup.has_bug(RETURNING_VALUE.name);
                let read_at = names_position.then_some(self.ledger.executed());
                let answer = Answer { request: id, reply, read_at };
                out.send_after_sync(from, Message::ReadReply(answer));
            }
            Message::Read(_) | Message::Reply(_) | Message::ReadReply(_) => {}
            Message::PrePrepare(proposal) => self.on_pre_prepare(proposal, out),
            Message::Prepare(vote) | Message::Commit(vote) => self.on_vote(vote, out),
            Message::Checkpoint(checkpoint) => self.on_checkpoint(checkpoint, out),
            Message::ViewChange(change) => self.on_view_change(change, out),
            Message::NewView(new_view) => self.on_new_view(new_view, out),
            Message::Status(status) => self.on_status(from, status, out),
            Message::Committed(certificates) => self.on_committed(certificates, out),
            Message::State(state) => self.on_state(state, out),
        }
    }

    fn record(&mut self, record: Record, out: &mut Out) {
        out.append(record.clone());
        self.apply(record);
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Stable(state) => {
                let sequence = state.stable.checkpoint.sequence;
                if sequence > self.ledger.executed() {
                    self.ledger.install(sequence, state.store.clone());
                }
                self.stable = state;
                self.log = self.log.split_off(&(sequence + 1));
                self.snapshots = self.snapshots.split_off(&(sequence + 1));
                self.checkpoints = self.checkpoints.split_off(&(sequence + 1));
            }
            Record::Left { for_view } => (self.view, self.is_changing) = (for_view, true),
            Record::Entered(new_view) => {
                (self.view, self.is_changing) = (new_view.value().view, false);
                let low_mark = self.low_mark();
                for proposal in
                    new_view.value().proposals.iter().filter(|it| it.sequence() > low_mark)
                {
                    self.slot(proposal).proposal = Some(proposal.clone());
                }
                self.new_view = Some(new_view);
            }
            Record::Accepted(proposal) => drop(self.slot(&proposal).proposal.replace(proposal)),
            Record::Prepared(it) => drop(self.slot(&it.proposal).prepared.replace(it)),
            Record::Committed(it) => drop(self.slot(&it.proposal).committed.replace(it)),
        }
    }

    fn slot(&mut self, proposal: &Proposal) -> &mut Slot {
        assert!(proposal.sequence() > self.low_mark(), "the log is trimmed there");
        self.log.entry(proposal.sequence()).or_default()
    }

    fn primary(&self) -> NodeId {
        leader(&self.setup, self.view)
    }

    fn is_active(&self) -> bool {
        !self.is_changing
    }

    /// The slot's proposal, if this replica may vote on it now.
    fn current(&self, sequence: Sequence) -> Option<&Proposal> {
        let proposal = self.log.get(&sequence)?.proposal.as_ref();
        proposal.filter(|proposal| self.is_active() && proposal.view() == self.view)
    }

    fn low_mark(&self) -> Sequence {
        self.stable.stable.checkpoint.sequence
    }

    /// The water marks keep a primary from using up the sequence numbers (§4.3).
    fn is_in_window(&self, sequence: Sequence) -> bool {
        let high_mark = self.low_mark() + 2 * self.setup.number(CHECKPOINT.name);
        (self.low_mark() + 1..=high_mark).contains(&sequence) || self.log.contains_key(&sequence)
    }

    /// The numbers up to this one were settled when the view began.
    fn inherited(&self) -> Sequence {
        self.new_view.as_ref().map_or(0, |new_view| new_view.value().end())
    }
}

/// Normal operation, §4.2.
impl Replica {
    /// The primary gives the requests that arrived together the next number.
    fn pre_prepare(&mut self, out: &mut Out) {
        if self.is_changing || self.primary() != self.setup.me || self.ledger.pending().is_empty() {
            return;
        }
        let mut last = self.ledger.executed().max(self.inherited());
        let mut assigned = BTreeSet::new();
        let open = self.log.range(self.ledger.executed() + 1..);
        for proposal in open.filter_map(|(sequence, _)| self.current(*sequence)) {
            last = last.max(proposal.sequence());
            assigned.extend(proposal.batch.iter().map(|request| request.id));
        }
        let waiting = self.ledger.pending().iter().filter(|it| !assigned.contains(&it.id));
        let waiting: Vec<_> = waiting.cloned().collect();
        for (sequence, batch) in (last + 1..).zip(waiting.chunks(self.setup.timing.batch)) {
            if !self.is_in_window(sequence) {
                return;
            }
            let proposal = self.propose(sequence, batch, out);
            self.record(Record::Accepted(proposal.clone()), out);
            broadcast_after_sync(self.setup.peers(), &Message::PrePrepare(proposal), out);
        }
    }

    fn propose(&self, sequence: Sequence, batch: &[Request], out: &Out) -> Proposal {
        let (phase, view, batch) = (Phase::PrePrepare, self.view, batch.to_vec());
        let pre_prepare = out.sign(Vote { phase, view, sequence, digest: digest(&batch) });
        Proposal { pre_prepare, batch }
    }

    /// A backup accepts one batch for a number in a view.
    fn on_pre_prepare(&mut self, proposal: Proposal, out: &mut Out) {
        let sequence = proposal.sequence();
        let is_free = sequence > self.inherited() && self.current(sequence).is_none();
        let is_due =
            self.is_active() && proposal.view() == self.view && self.is_in_window(sequence);
        if is_free && is_due && proposal.is_valid(&self.setup) {
            self.record(Record::Accepted(proposal), out);
            self.prepare(sequence, out);
        }
    }

    fn prepare(&mut self, sequence: Sequence, out: &mut Out) {
        if let Some(proposal) = self.current(sequence).filter(|_| self.primary() != self.setup.me) {
            let prepare = Message::Prepare(out.sign(proposal.vote(Phase::Prepare)));
            broadcast_after_sync(self.setup.servers(), &prepare, out);
        }
        self.advance(sequence, out);
    }

    /// A vote may overtake its pre-prepare, or the `NewView` of its view.
    fn on_vote(&mut self, vote: Signed<Vote>, out: &mut Out) {
        let Vote { phase, view, sequence, .. } = *vote.value();
        if !self.is_in_window(sequence) {
            return;
        }
        let slot = self.log.entry(sequence).or_default();
        let votes = if phase == Phase::Commit { &mut slot.commits } else { &mut slot.prepares };
        if votes.get(&vote.signer()).is_none_or(|known| known.value().view < view) {
            votes.insert(vote.signer(), vote);
            self.advance(sequence, out);
        }
    }

    /// Checks the predicates *prepared* and *committed-local*.
    fn advance(&mut self, sequence: Sequence, out: &mut Out) {
        if !self.is_prepared(sequence)
            && let Some(prepared) = self.certify(sequence, Phase::Prepare)
        {
            let commit = Message::Commit(out.sign(prepared.proposal.vote(Phase::Commit)));
            self.record(Record::Prepared(prepared), out);
            broadcast_after_sync(self.setup.servers(), &commit, out);
        }
        if self.is_prepared(sequence)
            && self.log[&sequence].committed.is_none()
            && let Some(committed) = self.certify(sequence, Phase::Commit)
        {
            self.record(Record::Committed(committed), out);
            self.execute(out);
        }
    }

    fn is_prepared(&self, sequence: Sequence) -> bool {
        let prepared = self.log.get(&sequence).and_then(|slot| slot.prepared.as_ref());
        prepared.is_some_and(|prepared| prepared.proposal.view() == self.view)
    }

    fn certify(&self, sequence: Sequence, phase: Phase) -> Option<Certificate> {
        let (proposal, slot) = (self.current(sequence)?, &self.log[&sequence]);
        let votes = if phase == Phase::Commit { &slot.commits } else { &slot.prepares };
        let wanted = proposal.vote(phase);
        let votes: Vec<_> = votes.values().filter(|it| *it.value() == wanted).cloned().collect();
        let is_enough = votes.len() + 1 >= quorum(&self.setup)
            && proposal.has_quorum(phase, &votes, &self.setup);
        is_enough.then(|| Certificate { proposal: proposal.clone(), votes })
    }

    fn execute(&mut self, out: &mut Out) {
        while let Some(Slot { committed: Some(next), .. }) =
            self.log.get(&(self.ledger.executed() + 1))
        {
            self.ledger.execute(&next.proposal.batch, out);
            let (sequence, store) = (self.ledger.executed(), self.ledger.store());
            if sequence.is_multiple_of(self.setup.number(CHECKPOINT.name)) {
                let checkpoint = Checkpoint { sequence, digest: store.digest() };
                self.snapshots.insert(sequence, store.clone());
                out.report(Report::State { position: sequence, digest: checkpoint.digest });
                let message = Message::Checkpoint(out.sign(checkpoint));
                broadcast_after_sync(self.setup.servers(), &message, out);
            }
        }
    }
}

/// Garbage collection, §4.3.
impl Replica {
    fn on_checkpoint(&mut self, signed: Signed<Checkpoint>, out: &mut Out) {
        let checkpoint = *signed.value();
        if !self.is_in_window(checkpoint.sequence) {
            return;
        }
        let known = self.checkpoints.entry(checkpoint.sequence).or_default();
        known.insert(signed.signer(), signed);
        let proof = known.values().filter(|it| *it.value() == checkpoint).cloned().collect();
        self.stabilize(Stable { checkpoint, proof }, out);
    }

    /// A replica that lacks the state of a stable checkpoint gets it when it is stuck.
    fn stabilize(&mut self, stable: Stable, out: &mut Out) {
        let snapshot = self.snapshots.get(&stable.checkpoint.sequence);
        if let Some(store) = snapshot.filter(|_| stable.is_valid(&self.setup)).cloned() {
            self.on_state(StableState { stable, store }, out);
        }
    }

    fn on_state(&mut self, state: StableState, out: &mut Out) {
        let Checkpoint { sequence, digest } = state.stable.checkpoint;
        let is_newer = sequence > self.low_mark();
        if !is_newer || !state.stable.is_valid(&self.setup) || state.store.digest() != digest {
            return;
        }
        if sequence > self.ledger.executed() {
            out.count("state transfers");
        }
        self.apply(Record::Stable(state));
        out.rewrite(self.records());
        self.execute(out);
    }

    fn records(&self) -> Vec<Record> {
        let mut records = vec![Record::Stable(self.stable.clone())];
        records.extend(self.new_view.clone().map(Record::Entered));
        records.extend(self.is_changing.then_some(Record::Left { for_view: self.view }));
        for slot in self.log.values() {
            records.extend(slot.proposal.clone().map(Record::Accepted));
            records.extend(slot.prepared.clone().map(Record::Prepared));
            records.extend(slot.committed.clone().map(Record::Committed));
        }
        records
    }
}

/// View changes, §4.4 and §4.5.2.
impl Replica {
    /// A view change is timed only once a quorum has joined it, so that a replica which is cut off
    /// does not run ahead.
    fn watch(&mut self, out: &mut Out) {
        let joined =
            || self.view_changes.values().filter(|it| it.value().view >= self.view).count();
        if self.is_active() || joined() >= quorum(&self.setup) {
            self.leader_timeout.watch(&self.ledger, Timer::ViewChange, &self.setup, out);
        }
        if !self.ledger.pending().is_empty() {
            self.stall.watch(&self.ledger, Timer::Stall, &self.setup, out);
        }
    }

    fn start_view_change(&mut self, view: ViewNumber, out: &mut Out) {
        assert!(view > self.view, "views only grow");
        self.record(Record::Left { for_view: view }, out);
        self.leader_timeout.give_up(Timer::ViewChange, out);
        broadcast_after_sync(self.setup.servers(), &self.view_change(out), out);
    }

    fn view_change(&self, out: &Out) -> Message {
        let prepared = self.log.values().filter_map(|slot| slot.prepared.clone()).collect();
        let stable = self.stable.stable.clone();
        Message::ViewChange(out.sign(ViewChange { view: self.view, stable, prepared }))
    }

    fn on_view_change(&mut self, change: Signed<ViewChange>, out: &mut Out) {
        let (known, view) = (self.view_changes.get(&change.signer()), change.value().view);
        if known.is_some_and(|it| it.value().view >= view) || !change.value().is_valid(&self.setup)
        {
            return;
        }
        self.view_changes.insert(change.signer(), change);
        // Of f + 1 replicas one is correct, so faulty ones alone cannot force a view change.
        let views = self.view_changes.values().map(|change| change.value().view);
        if let Some(view) = reached_by(one_correct(&self.setup), views).filter(|it| *it > self.view)
        {
            self.start_view_change(view, out);
        }
        if self.is_changing && self.primary() == self.setup.me {
            self.send_new_view(out);
        }
    }

    fn send_new_view(&mut self, out: &mut Out) {
        let changes = self.view_changes.values().filter(|change| change.value().view == self.view);
        if changes.clone().count() < quorum(&self.setup) {
            return;
        }
        let mut new_view =
            NewView { view: self.view, changes: changes.cloned().collect(), proposals: Vec::new() };
        let proposals = new_view.required().map(|(number, batch)| self.propose(number, batch, out));
        new_view.proposals = proposals.collect();
        let new_view = out.sign(new_view);
        self.enter(new_view.clone(), out);
        broadcast_after_sync(self.setup.peers(), &Message::NewView(new_view), out);
        out.report(Report::Leads { epoch: self.view });
        out.count("view changes");
    }

    fn on_new_view(&mut self, new_view: Signed<NewView>, out: &mut Out) {
        let view = new_view.value().view;
        let is_new = view > self.view || (view == self.view && self.is_changing);
        if is_new
            && new_view.signer() == leader(&self.setup, view)
            && new_view.value().is_valid(&self.setup)
        {
            self.enter(new_view, out);
        }
    }

    /// The replicas vote again on all of O, but execute nothing twice.
    fn enter(&mut self, new_view: Signed<NewView>, out: &mut Out) {
        let stable = new_view.value().stable().expect("a quorum has sent one").clone();
        let inherited = stable.checkpoint.sequence + 1..=new_view.value().end();
        self.record(Record::Entered(new_view), out);
        self.stabilize(stable, out);
        inherited.for_each(|sequence| self.prepare(sequence, out));
    }
}

/// Retransmission.
impl Replica {
    /// It asks itself too, because a restart has lost its own votes.
    fn on_stall(&mut self, out: &mut Out) {
        if self.stall.expire(&self.ledger) && !self.ledger.pending().is_empty() {
            let (view, is_changing) = (self.view, self.is_changing);
            let (stable, executed) = (self.low_mark(), self.ledger.executed());
            let status = Status { view, is_changing, stable, executed };
            out.broadcast(self.setup.servers(), Message::Status(status));
            self.ledger.relay(self.primary(), out);
        }
    }

    fn on_status(&self, from: NodeId, status: Status, out: &mut Out) {
        let mut missing = Vec::new();
        if status.stable < self.low_mark() {
            missing.push(Message::State(self.stable.clone()));
        }
        for (&sequence, store) in self.snapshots.iter().filter(|it| *it.0 > status.stable) {
            let checkpoint = Checkpoint { sequence, digest: store.digest() };
            missing.push(Message::Checkpoint(out.sign(checkpoint)));
        }
        if self.is_changing && status.view <= self.view {
            missing.push(self.view_change(out));
        } else if status.view < self.view || (status.view == self.view && status.is_changing) {
            missing.extend(self.new_view.clone().map(Message::NewView));
        }
        let mut committed = Vec::new();
        for (&sequence, slot) in self.log.iter().filter(|it| *it.0 > status.executed) {
            match &slot.committed {
                Some(it) if !self.setup.has_bug(FAST_READS.name) => committed.push(it.clone()),
                _ if status.view <= self.view => missing.extend(self.own_votes(sequence, out)),
                _ => {}
            }
        }
        missing.extend((!committed.is_empty()).then_some(Message::Committed(committed)));
        missing.into_iter().for_each(|message| out.send_after_sync(from, message));
    }

    fn own_votes(&self, sequence: Sequence, out: &Out) -> Vec<Message> {
        let Some(proposal) = self.current(sequence) else { return Vec::new() };
        let mut votes = vec![if self.primary() == self.setup.me {
            Message::PrePrepare(proposal.clone())
        } else {
            Message::Prepare(out.sign(proposal.vote(Phase::Prepare)))
        }];
        if self.is_prepared(sequence) {
            votes.push(Message::Commit(out.sign(proposal.vote(Phase::Commit))));
        }
        votes
    }

    /// A quorum's commits settle a number, whatever view this replica is in.
    fn on_committed(&mut self, certificates: Vec<Certificate>, out: &mut Out) {
        for certificate in certificates {
            let sequence = certificate.proposal.sequence();
            let is_new = self.log.get(&sequence).is_none_or(|slot| slot.committed.is_none());
            if is_new
                && self.is_in_window(sequence)
                && certificate.proves(Phase::Commit, &self.setup)
            {
                self.record(Record::Committed(certificate), out);
            }
        }
        self.execute(out);
    }
}
