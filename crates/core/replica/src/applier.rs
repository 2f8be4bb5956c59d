//! The applier: applies committed entries to the state machines, in order, and answers the requests
//! that wait for them.
//!
//! Each applier runs on a thread of its own and serves groups of certain kinds, so a slow kind does
//! not delay the others. Invariants:
//!
//! - A write of this node is answered only after it is applied here. So its caller sees it in every
//!   later read from this member.
//! - A read is answered only once this member has applied the index that the leader named.
//!
//! Not here: the meaning of commands (the state machines), and what is committed (`consensus`).

mod core_events;
mod remote_answers;

use crate::log_record_codec;
use crate::{
    AppliedState, ApplierEffect, ApplierEvent, CoreConfig, LogEvent, Passage, ReplicaLimits, Reply,
    RequestError, RequestId, StateAtCut,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId};
use cluster::{GroupTable, WriteFence};
use consensus::{Applied, Entry, Membership, Payload, SnapshotRead};
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use store::{
    Answered, Content, Engine, Kind, Outcome, Parcel, Refusal, SessionId, SnapshotReader,
    SnapshotRefusal, SnapshotWrite, StateMachine, StateView, StoreFailure, StoreLimits, ToApply,
};

/// Versions or keys that one step of background work visits.
const BACKGROUND_STEP: usize = 256;

/// A snapshot that a lagging peer is reading.
struct OpenSnapshot {
    reader: SnapshotReader,
    membership: Membership,
}

/// A request of this node whose entry is not applied yet.
#[derive(Clone, Copy)]
struct Expected {
    request: Option<RequestId>,
    admitted: Monotonic,
}

struct Group {
    machine: StateMachine,
    /// The members before any entry names others.
    initial_membership: Membership,
    /// Unanswered requests of this node, by session and sequence number.
    expected: BTreeMap<(SessionId, u64), Expected>,
    /// Reads that wait until an index is applied.
    awaiting: BTreeSet<(LogIndex, RequestId)>,
    snapshots: BTreeMap<NodeId, OpenSnapshot>,
    incoming: IncomingSize,
    /// See [`StateAtCut::last_request`].
    last_request: LogIndex,
}

/// The size of the snapshot that the group receives.
#[derive(Clone, Copy, Default)]
struct IncomingSize {
    /// Bytes received so far.
    received: u64,
    /// Bytes of the last one that did not fit, up to the chunk for which there was no room.
    too_large: u64,
}

/// The groups that an applier serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApplierScope {
    Everything,
    /// The groups of the kind with this number.
    Kind(u8),
}

impl ApplierScope {
    fn holds(self, kind: &Kind) -> bool {
        match self {
            ApplierScope::Everything => true,
            ApplierScope::Kind(code) => kind.code() == code,
        }
    }
}

/// Runs the state machines of some groups of one node.
pub struct Applier {
    node: NodeId,
    engine: Arc<dyn Engine>,
    groups: BTreeMap<GroupId, Group>,
    /// The groups that every member has a copy of.
    of_all: BTreeSet<GroupId>,
    directory_id: u128,
    feature_level: u32,
    store: StoreLimits,
    limits: ReplicaLimits,
    effects: VecDeque<ApplierEffect>,
    /// Entries that did not fit into the last batch, with the weight of the whole `Apply` event.
    left: Option<(GroupId, Vec<ToApply>, usize)>,
    /// Weight applied since the last flush began.
    unflushed: u64,
    /// The positions that are durable once the current flush completes. `None` without a flush.
    flushing: Option<BTreeMap<GroupId, LogPosition>>,
    /// A group table that is not durable yet, and the position that must be flushed first.
    founding: Option<(LogPosition, GroupTable)>,
    /// The group table that the log machine received last.
    told_groups: GroupTable,
    /// What the log machine knows of the write fence.
    is_fenced: bool,
    idle_wanted: bool,
    stopped: bool,
}

impl Applier {
    /// An applier without groups. [`ApplierEvent::Open`] adds them.
    #[must_use]
    pub fn new(config: &CoreConfig, engine: Arc<dyn Engine>) -> Applier {
        Applier {
            node: config.node,
            engine,
            groups: BTreeMap::new(),
            of_all: config.groups.iter().map(|(group, _)| *group).collect(),
            directory_id: config.member.directory_id,
            feature_level: config.feature_level,
            store: StoreLimits { feature_level: config.feature_level, ..config.store },
            limits: config.limits.clone(),
            effects: VecDeque::new(),
            left: None,
            unflushed: 0,
            flushing: None,
            founding: None,
            told_groups: GroupTable::new(),
            is_fenced: false,
            idle_wanted: false,
            stopped: false,
        }
    }

    /// Opens the state machines of the node's groups that are in `scope`.
    ///
    /// # Errors
    /// A message for the operator: the engine failed, its format is unknown, or this build does not
    /// support the cluster's feature level.
    pub fn open(
        config: &CoreConfig,
        engine: Arc<dyn Engine>,
        scope: ApplierScope,
    ) -> Result<Applier, String> {
        let mut applier = Applier::new(config, engine);
        let plain = |failure: StoreFailure| failure.to_string();
        let core = cluster::Reader::open(&applier.engine).map_err(plain)?;
        applier.is_fenced = core.write_fence().map_err(plain)? != WriteFence::Open;
        for group in config.hosted(&applier.group_table(&core).map_err(plain)?)? {
            if scope.holds(&group.kind) {
                let membership = group.initial.membership;
                applier.open_group(group.id, group.kind, membership).map_err(plain)?;
            }
        }
        if let Some(core) = applier.groups.get(&GroupId::CONSISTENT_CORE) {
            core_events::check_spoken(core.machine.feature_level(), config.feature_level)?;
        }
        Ok(applier)
    }

    /// Deals the groups of a newly opened applier to at most `most` appliers, in turn.
    #[must_use]
    pub fn deal(self, config: &CoreConfig, most: usize) -> Vec<Applier> {
        let count = most.min(self.groups.len());
        let empty = |_| Applier {
            is_fenced: self.is_fenced,
            ..Applier::new(config, Arc::clone(&self.engine))
        };
        let mut appliers: Vec<Applier> = (0..count).map(empty).collect();
        for (turn, (id, group)) in self.groups.into_iter().enumerate() {
            appliers[turn % count].groups.insert(id, group);
        }
        appliers
    }

    fn open_group(
        &mut self,
        id: GroupId,
        kind: Kind,
        initial_membership: Membership,
    ) -> Result<(), StoreFailure> {
        let machine = StateMachine::open(Arc::clone(&self.engine), id, kind, self.store)?;
        let group = Group {
            last_request: machine.applied().index,
            machine,
            initial_membership,
            expected: BTreeMap::new(),
            awaiting: BTreeSet::new(),
            snapshots: BTreeMap::new(),
            incoming: IncomingSize::default(),
        };
        self.groups.insert(id, group);
        Ok(())
    }

    /// The applied state of its groups, for `LogMachine::recover`.
    ///
    /// # Errors
    /// A message for the operator: the state was written by another version.
    pub fn applied(&self) -> Result<AppliedState, String> {
        let mut state = AppliedState::default();
        for (&id, group) in &self.groups {
            let membership = group.membership().map_err(|failure| failure.to_string())?;
            let applied = Applied { position: group.machine.applied(), membership };
            state.groups.insert(id, applied);
            state.rules.insert(id, group.machine.feature_level());
        }
        if let Some(core) = self.groups.get(&GroupId::CONSISTENT_CORE) {
            let reader = cluster::Reader::from(core.machine.view());
            let plain = |failure: StoreFailure| failure.to_string();
            state.feature_level = reader.feature_level();
            state.is_fenced = self.is_fenced;
            state.member_table = reader.member_table().map_err(plain)?;
            state.group_table = self.group_table(&reader).map_err(plain)?;
            state.latest_starts = core_events::latest_starts(&core.machine);
        }
        Ok(state)
    }

    /// A consistent view of a group's state, as of the last batch applied.
    ///
    /// # Panics
    /// If the group is not one of this applier's.
    #[must_use]
    pub fn view(&self, group: GroupId) -> StateView {
        self.groups[&group].machine.view()
    }

    /// The groups that this applier serves.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.groups.keys().copied()
    }

    /// A group's state machine, if it is one of this applier's.
    #[must_use]
    pub fn machine(&self, group: GroupId) -> Option<&StateMachine> {
        self.groups.get(&group).map(|group| &group.machine)
    }

    /// The applied position of a group and the chain hash of its state there, for checkers.
    #[must_use]
    pub fn chain_hash(&self, group: GroupId) -> Option<(LogPosition, u64)> {
        let machine = self.machine(group)?;
        Some((machine.applied(), machine.chain_hash()))
    }

    /// The next effect, in order. The host takes all of them after every `handle`. Entries that did
    /// not fit into one batch are applied once the host has taken the effects before them.
    pub fn poll(&mut self) -> Option<ApplierEffect> {
        while self.effects.is_empty() && self.apply_left() {}
        self.effects.pop_front()
    }

    /// The effects that are ready without applying more entries.
    pub fn ready(&mut self) -> impl Iterator<Item = ApplierEffect> + '_ {
        self.effects.drain(..)
    }

    /// Processes one event.
    pub fn handle(&mut self, event: ApplierEvent) {
        while self.apply_left() {}
        if self.stopped {
            return;
        }
        let handled = self.on_event(event);
        self.end_if_failed(handled);
    }

    fn apply_left(&mut self) -> bool {
        let Some((group, entries, weight)) = self.left.take() else { return false };
        let applied = self.apply_batch(group, entries, weight);
        self.end_if_failed(applied);
        true
    }

    fn end_if_failed(&mut self, handled: Result<(), StoreFailure>) {
        if let Err(failure) = handled {
            self.fatal(failure.to_string());
        }
    }

    fn on_event(&mut self, event: ApplierEvent) -> Result<(), StoreFailure> {
        match event {
            ApplierEvent::Open { group, kind, membership } => {
                self.open_group(group, kind, membership)?;
            }
            ApplierEvent::GiveUp { group } => self.give_up(group)?,
            ApplierEvent::Apply { group, entries } => self.apply(group, entries)?,
            ApplierEvent::Inspect { group, request } => self.inspect(group, request)?,
            ApplierEvent::Decide { group, term, now, requests, allowance } => {
                self.group(group).machine.allow(allowance);
                let decisions = self.group(group).machine.decide(term, requests, now)?;
                self.tell_log(LogEvent::Decided { group, term, decisions });
            }
            ApplierEvent::Expect { group, session, sequence, request, admitted } => {
                let expected = Expected { request, admitted };
                self.group(group).expected.insert((session, sequence), expected);
            }
            ApplierEvent::Forget { group, session, sequence } => {
                self.group(group).expected.remove(&(session, sequence));
            }
            ApplierEvent::AwaitApplied { requests, group, index } => {
                self.await_applied(group, index, requests);
            }
            ApplierEvent::ForgetRead { group, index, request } => {
                self.group(group).awaiting.remove(&(index, request));
            }
            ApplierEvent::ReadSnapshot { group, peer, position, chunk } => {
                self.read_snapshot(group, peer, position, chunk)?;
            }
            ApplierEvent::CloseSnapshot { group, peer } => {
                self.group(group).snapshots.remove(&peer);
            }
            ApplierEvent::WriteSnapshot { group, position, chunk, data, done } => {
                self.write_snapshot(group, position, chunk, &data, done)?;
            }
            ApplierEvent::FlushSoon => {
                self.unflushed = self.limits.flush_bytes;
                self.flush_if_due()?;
            }
            ApplierEvent::Flushed => self.on_flushed()?,
            ApplierEvent::Idle => self.background_step()?,
        }
        Ok(())
    }

    fn group(&mut self, group: GroupId) -> &mut Group {
        self.groups.get_mut(&group).expect("the log machine has the same groups")
    }

    fn fatal(&mut self, why: String) {
        (self.stopped, self.left) = (true, None);
        self.effects.push_back(ApplierEffect::Fatal(why));
    }

    fn reply(&mut self, request: RequestId, result: Result<Reply, RequestError>) {
        self.effects.push_back(ApplierEffect::Reply { request, result, passage: None });
    }

    fn tell_log(&mut self, event: LogEvent) {
        self.effects.push_back(ApplierEffect::Log(event));
    }

    fn tell_host(&mut self, group: GroupId, events: Vec<Parcel>) {
        let told = events.into_iter().map(|event| ApplierEffect::Told { group, event });
        self.effects.extend(told);
    }
}

impl Group {
    fn membership(&self) -> Result<Membership, StoreFailure> {
        self.named(self.machine.membership().as_ref())
    }

    /// The members in a state machine's membership record. Without one, the initial members.
    fn named(&self, named: Option<&Bytes>) -> Result<Membership, StoreFailure> {
        match named {
            None => Ok(self.initial_membership.clone()),
            Some(bytes) => log_record_codec::decode_membership(bytes.clone())
                .map_err(|_| self.machine.view().corrupt("membership")),
        }
    }
}

/// Applying.
impl Applier {
    fn apply(&mut self, group: GroupId, entries: Vec<Entry>) -> Result<(), StoreFailure> {
        let weight: usize = entries.iter().map(Entry::weight).sum();
        let state = self.group(group);
        let before = state.machine.applied().index;
        // A snapshot may have replaced the state after these entries were queued.
        let entries = entries.into_iter().filter(|entry| entry.position.index > before);
        let entries = entries.map(to_apply).collect();
        self.apply_batch(group, entries, weight)
    }

    /// Applies the entries that fit into one batch. The log machine learns the weight of the whole
    /// `Apply` event with its last batch.
    fn apply_batch(
        &mut self,
        group: GroupId,
        entries: Vec<ToApply>,
        mut weight: usize,
    ) -> Result<(), StoreFailure> {
        let state = self.group(group);
        let applied = state.machine.apply(entries)?;
        state.last_request = applied.answers.last().map_or(state.last_request, |last| last.index);
        if !applied.rest.is_empty() {
            self.left = Some((group, applied.rest, std::mem::take(&mut weight)));
        }
        let is_core = group == GroupId::CONSISTENT_CORE;
        let mut flush_now = is_core && core_events::changes_members(&applied.answers);
        if flush_now || (is_core && core_events::asks_for_groups(&applied.answers)) {
            flush_now |= self.tell_tables()?;
        }
        if is_core && core_events::tells_of_starts(&applied.answers) {
            self.tell_starts();
        }
        self.answer_remote(group, &applied.answers)?;
        let (answered, sessions) = self.answer(group, applied.answers);
        self.tell_host(group, applied.events);
        self.release_reads(group);
        let machine = &self.group(group).machine;
        let (index, rules) = (machine.applied().index, machine.feature_level());
        let (hashes, told) = (applied.hashes, applied.for_leader);
        self.tell_log(LogEvent::Applied { group, index, weight, answered, hashes, rules, told });
        if is_core {
            self.tell_fence()?;
        }
        // This event must come last: when a session ends, the log machine sends all requests again
        // that have no outcome yet.
        for (session, open) in sessions {
            self.tell_log(LogEvent::Session { group, session, open });
        }
        if is_core {
            self.check_feature_level()?;
        }
        self.want_idle();
        self.unflushed += if flush_now { self.limits.flush_bytes } else { weight as u64 };
        self.flush_if_due()
    }

    /// Answers the requests of this node. Returns the sequence numbers that now have an outcome,
    /// and this node's sessions that were opened or have expired.
    fn answer(
        &mut self,
        group: GroupId,
        answers: Vec<Answered>,
    ) -> (Vec<u64>, Vec<(SessionId, bool)>) {
        let (mut answered, mut sessions) = (Vec::new(), Vec::new());
        for Answered { session, sequence, index, outcome } in answers {
            if session.member != self.node {
                continue;
            }
            let result = match outcome {
                Outcome::SessionOpened => {
                    sessions.push((session, true));
                    continue;
                }
                Outcome::Refused(Refusal::SESSION_EXPIRED) => {
                    // The log machine opens a new session and sends the request again there.
                    self.group(group).expected.remove(&(session, sequence));
                    sessions.push((session, false));
                    continue;
                }
                Outcome::Refused(refusal) => Err(refusal),
                Outcome::Done(answer) => Ok(answer),
            };
            // The request is from before a restart, or its caller no longer waits.
            let Some(expected) = self.group(group).expected.remove(&(session, sequence)) else {
                continue;
            };
            answered.push(sequence);
            let passage = Passage { admitted: expected.admitted, index };
            match (expected.request, result) {
                (Some(request), Ok(answer)) if core_events::waits_for_groups(group, &answer) => {
                    self.tell_log(LogEvent::MembershipApplied { request, sequence, answer });
                }
                (Some(request), result) => {
                    let result = result.map(Reply::Written).map_err(RequestError::Refused);
                    let passage = Some(passage);
                    self.effects.push_back(ApplierEffect::Reply { request, result, passage });
                }
                // Only the consistent core gets requests from the node core itself.
                (None, Err(refusal)) => self.on_core_refusal(refusal),
                (None, Ok(_)) => {}
            }
        }
        (answered, sessions)
    }

    fn inspect(&mut self, group: GroupId, request: RequestId) -> Result<(), StoreFailure> {
        let Group { machine, last_request, .. } = self.group(group);
        let groups = match group {
            GroupId::CONSISTENT_CORE => cluster::Reader::from(machine.view()).groups()?,
            _ => GroupTable::new(),
        };
        let at = Box::new(StateAtCut {
            position: machine.applied(),
            chain_hash: machine.chain_hash(),
            feature_level: machine.feature_level(),
            last_request: *last_request,
            groups: groups.into_keys().collect(),
        });
        self.tell_log(LogEvent::Inspected { group, request, at });
        Ok(())
    }

    fn await_applied(&mut self, group: GroupId, index: LogIndex, requests: Vec<RequestId>) {
        self.group(group).awaiting.extend(requests.into_iter().map(|request| (index, request)));
        self.release_reads(group);
    }

    fn release_reads(&mut self, group: GroupId) {
        let state = self.group(group);
        let applied = state.machine.applied().index;
        let later = state.awaiting.split_off(&(applied + 1, RequestId(0)));
        let ready = std::mem::replace(&mut state.awaiting, later);
        for (_, request) in ready {
            self.reply(request, Ok(Reply::ReadReady));
        }
    }
}

/// Durability, snapshots, background work.
impl Applier {
    fn flush_if_due(&mut self) -> Result<(), StoreFailure> {
        if self.unflushed < self.limits.flush_bytes || self.flushing.is_some() {
            return Ok(());
        }
        self.unflushed = 0;
        let applied = self.groups.iter().map(|(&id, state)| (id, state.machine.applied()));
        self.flushing = Some(applied.collect());
        self.effects.push_back(ApplierEffect::Flush);
        Ok(())
    }

    fn on_flushed(&mut self) -> Result<(), StoreFailure> {
        let Some(flushed) = self.flushing.take() else { return Ok(()) };
        let core = flushed.get(&GroupId::CONSISTENT_CORE).copied();
        for (group, position) in flushed {
            self.tell_log(LogEvent::Flushed { group, position });
        }
        let durable = |founded: &mut (LogPosition, GroupTable)| Some(founded.0) <= core;
        if let Some((_, table)) = self.founding.take_if(durable) {
            self.tell_log(LogEvent::GroupTable { table, durable: true });
        }
        self.flush_if_due()
    }

    /// Deletes a group's state, of which this node keeps no copy any more. Its requests stay:
    /// others answer them.
    fn give_up(&mut self, group: GroupId) -> Result<(), StoreFailure> {
        if let Some(flushing) = &mut self.flushing {
            // The log machine must not hear of the old state after this.
            flushing.remove(&group);
        }
        let state = self.group(group);
        state.machine.clear()?;
        state.awaiting.clear();
        state.snapshots.clear();
        self.tell_log(LogEvent::GivenUp { group });
        self.want_idle();
        Ok(())
    }

    fn want_idle(&mut self) {
        if !self.idle_wanted {
            self.idle_wanted = true;
            self.effects.push_back(ApplierEffect::WantsIdle);
        }
    }

    fn background_step(&mut self) -> Result<(), StoreFailure> {
        self.idle_wanted = false;
        let (mut more, mut told) = (false, Vec::new());
        let budget = Threshold::BackgroundStep.of(BACKGROUND_STEP);
        for (&group, state) in &mut self.groups {
            more |= state.machine.background_step(budget)?;
            more |= state.machine.delete_step(budget)?;
            told.push((group, state.machine.events()));
        }
        for (group, events) in told {
            self.tell_host(group, events);
        }
        if Threshold::BackgroundStep.crossed_if(more) {
            self.want_idle();
        }
        Ok(())
    }

    fn read_snapshot(
        &mut self,
        group: GroupId,
        peer: NodeId,
        position: Option<LogPosition>,
        chunk: u64,
    ) -> Result<(), StoreFailure> {
        let limit = self.limits.open_snapshots;
        let state = self.group(group);
        let open = state.snapshots.get(&peer);
        let resumed = open.is_some_and(|open| Some(open.reader.position()) == position);
        if !resumed {
            state.snapshots.remove(&peer);
            let reader = state.machine.open_snapshot()?;
            let membership = state.named(reader.membership())?;
            // With a lower limit than members, two lagging members would close each other's
            // snapshots again and again.
            while state.snapshots.len() >= limit.max(membership.len()) {
                state.snapshots.pop_first();
            }
            state.snapshots.insert(peer, OpenSnapshot { reader, membership });
        }
        let open = state.snapshots.get_mut(&peer).expect("opened above");
        let (chunk, read) = match open.reader.chunk(if resumed { chunk } else { 0 })? {
            Some(read) => (if resumed { chunk } else { 0 }, read),
            // The reader cannot go back that far, so the peer starts over at chunk 0.
            None => (0, open.reader.chunk(0)?.expect("chunk 0 can always be read")),
        };
        let (position, membership) = (open.reader.position(), open.membership.clone());
        let read = SnapshotRead { position, membership, chunk, data: read.data, done: read.done };
        self.tell_log(LogEvent::SnapshotRead { group, peer, read });
        Ok(())
    }

    fn write_snapshot(
        &mut self,
        group: GroupId,
        position: LogPosition,
        chunk: u64,
        data: &Bytes,
        done: bool,
    ) -> Result<(), StoreFailure> {
        if !self.has_room_for_snapshot(group, chunk, data.len() as u64) {
            self.group(group).machine.drop_snapshot();
            self.want_idle();
            self.engine.reclaim();
            self.tell_log(LogEvent::SnapshotTooLarge { group, position, chunk });
            return Ok(());
        }
        let machine = &mut self.group(group).machine;
        let done = match machine.write_snapshot_chunk(position, chunk, data, done)? {
            SnapshotWrite::Written => false,
            SnapshotWrite::Installed => {
                self.group(group).incoming = IncomingSize::default();
                self.after_install(group)?;
                true
            }
            SnapshotWrite::Refused(SnapshotRefusal::Stale { .. }) => done,
            SnapshotWrite::Refused(_) => {
                self.tell_log(LogEvent::SnapshotRefused { group, position, chunk });
                return Ok(());
            }
        };
        let membership = self.group(group).membership()?;
        self.tell_log(LogEvent::SnapshotWritten { group, position, membership, chunk, done });
        Ok(())
    }

    /// Whether the next chunk fits beside the present state. The size of a snapshot is unknown
    /// before its end. But after one that did not fit, the next one begins only when there is more
    /// room than that took.
    fn has_room_for_snapshot(&mut self, group: GroupId, chunk: u64, bytes: u64) -> bool {
        let (engine, small) = (Arc::clone(&self.engine), self.limits.small_snapshot_bytes);
        let state = self.group(group);
        let Some(shortage) = state.machine.gives_way_at() else { return true };
        let incoming = &mut state.incoming;
        if chunk == 0 {
            incoming.received = bytes;
            let needed = incoming.too_large + incoming.too_large / 8;
            return needed == 0 || engine.room_before(shortage) >= needed;
        }
        incoming.received += bytes;
        let has_room = engine.room_before(shortage) > small + 2 * bytes;
        let fits = incoming.received < small || has_room || planted(Bug::CopyTooLarge);
        if !fits {
            incoming.too_large = incoming.received;
        }
        fits
    }

    /// After a snapshot was installed: ends the requests whose entries it includes or may include,
    /// since their replies are lost.
    fn after_install(&mut self, group: GroupId) -> Result<(), StoreFailure> {
        let state = self.group(group);
        let machine = &state.machine;
        let superseded: Vec<_> = state
            .expected
            .iter()
            .filter(|((session, sequence), expected)| {
                // If the session has expired, the write may have been applied. Sending it again
                // in a new session could apply it twice. That is harmless only for the core's
                // own requests.
                machine.session_applied(*session, *sequence) == Some(true)
                    || (expected.request.is_some() && machine.session_has_ended(*session))
            })
            .map(|(&key, expected)| (key, expected.request))
            .collect();
        let (index, rules) = (machine.applied().index, machine.feature_level());
        state.last_request = index;
        for (key, _) in &superseded {
            state.expected.remove(key);
        }
        let (events, told) = state.machine.events_after_snapshot();
        let answered = superseded.iter().map(|&((_, sequence), _)| sequence).collect();
        for request in superseded.into_iter().filter_map(|(_, request)| request) {
            self.reply(request, Err(RequestError::OutcomeUnknown));
        }
        let is_core = group == GroupId::CONSISTENT_CORE;
        if is_core {
            self.tell_tables()?;
            self.tell_starts();
            // An installed snapshot is durable.
            if let Some((_, table)) = self.founding.take() {
                self.tell_log(LogEvent::GroupTable { table, durable: true });
            }
        }
        let (hashes, weight) = (Vec::new(), 0);
        self.tell_log(LogEvent::Applied { group, index, weight, answered, hashes, rules, told });
        self.tell_host(group, events);
        if is_core {
            self.check_feature_level()?;
            self.tell_fence()?;
        }
        self.release_reads(group);
        self.want_idle();
        Ok(())
    }
}

pub(crate) fn to_apply(entry: Entry) -> ToApply {
    let content = match entry.payload {
        Payload::Barrier => Content::Barrier,
        Payload::Command(command) => Content::Command(command),
        Payload::Membership(membership) => {
            Content::Membership(log_record_codec::encode_membership(&membership))
        }
    };
    ToApply { position: entry.position, content }
}
