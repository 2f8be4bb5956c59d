//! A cluster in memory: each member has a copy of every group, and a `Host` for its tasks.
//!
//! There is no log that could lose something: a request that arrives is the next entry of its
//! group. Its member has applied it with the answer; the others do so a little later, or when they
//! are asked for a read barrier. Time passes only when no task can go on.

use crate::client::{Client, row};
use crate::lost_copy::LostCopy;
use crate::slot::{Filler, Slot, slot};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use replica::{Ask, Reply, RequestError};
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use store::{
    Caller, Content, Engine, Envelope, FrameCommand, Kind, MemEngine, Parcel, Proposable, Proposal,
    Refusal, RoutedEngine, SessionId, StateMachine, StoreLimits, ToApply,
};
use table_tasks::{Tables, leader_tasks};
use tasks::{Asked, Host, Job, Pending, SharedHost};

/// The first group with rows, if none other was founded before.
pub(crate) const FIRST: GroupId = GroupId(16);

/// One storage for each of `three_groups`.
pub(crate) const STORAGES: [u32; 3] = [20, 30, 40];
pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Until a request has arrived, and until the other members have applied it.
const REQUEST: Duration = Duration::from_millis(1);
const FOLLOW: Duration = Duration::from_millis(3);
/// How often a request is sent again to a group that does not answer.
const REPEAT: Duration = Duration::from_millis(50);
const JOB: Duration = Duration::from_micros(100);
const LEVEL: u32 = sql_rows::limits::MOVES_LEVEL;
const SESSION: SessionId = SessionId { member: NodeId(1), incarnation: 1 };
/// No task has to wait for longer.
const RUN_MAX: Duration = Duration::from_secs(600);

/// What becomes of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Answered,
    /// It never arrives.
    Lost,
    /// It takes effect, but its answer is lost.
    Unanswered,
    /// It arrives so much later.
    Late(Duration),
    /// The group does not take it.
    Refused(Refusal),
    NoSpace,
}

type Fates = Box<dyn FnMut(GroupId, &Ask) -> Fate + Send>;
type Answer = Filler<Result<Reply, RequestError>>;

enum Event {
    Request { member: usize, asked: Asked, answer: Answer, is_answered: bool },
    Deadline(Answer),
    Time(Filler<()>),
    Work(Job, Filler<()>),
    Follow { member: usize, group: GroupId },
    Call { member: usize, content: Bytes, answer: Filler<Option<Bytes>> },
}

struct Copies {
    engine: MemEngine,
    machines: BTreeMap<GroupId, StateMachine>,
    /// Whether it believes that it leads all groups.
    leads: bool,
    /// Groups that it has no copy of, and reads at the first member.
    remote: BTreeSet<GroupId>,
    change_waiters: Vec<(GroupId, LogIndex, Filler<()>)>,
    /// What answers the calls of others.
    tables: Option<Arc<Tables>>,
    /// No call comes through, neither to it nor from it.
    is_cut_off: bool,
}

struct State {
    now: Monotonic,
    /// The feature level of all groups.
    level: u32,
    /// Ordered by time, and then as they were added.
    events: BTreeMap<(Monotonic, u64), Event>,
    added: u64,
    /// The entries of each group, with their terms.
    logs: BTreeMap<GroupId, Vec<(Term, Bytes)>>,
    term: Term,
    members: Vec<Copies>,
    silent: BTreeSet<GroupId>,
    /// Whether members cannot read at others now.
    copies_are_lost: bool,
    fates: Fates,
    /// Whether a request is lost when its sender ends before it arrives.
    loses_orphans: bool,
    written: Vec<(GroupId, Proposal)>,
    /// How many jobs tasks have begun.
    jobs: usize,
    idle: Vec<Filler<()>>,
    random: u128,
    spawned: Vec<Pending<()>>,
}

/// Whether a task can go on.
struct Ready(AtomicBool);

impl Wake for Ready {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Running {
    task: Pending<()>,
    ready: Arc<Ready>,
}

pub(crate) struct Cluster {
    state: Arc<Mutex<State>>,
    running: Vec<Running>,
}

/// What the tasks of one member wait through.
struct MemberHost {
    state: Arc<Mutex<State>>,
    member: usize,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

fn poll<F: Future + ?Sized>(future: Pin<&mut F>, ready: &Arc<Ready>) -> Poll<F::Output> {
    ready.0.store(false, Ordering::Relaxed);
    future.poll(&mut Context::from_waker(&Waker::from(Arc::clone(ready))))
}

fn kind_of(code: u8) -> Kind {
    match code {
        sql_rows::CODE => sql_rows::kind(),
        topics::CODE => topics::kind(),
        code => panic!("no test uses groups of kind {code}"),
    }
}

impl State {
    /// Stands for the first entry of a new leader, which these logs lack.
    fn wake_idle(&mut self) {
        self.idle.drain(..).for_each(|task| task.fill(()));
    }

    fn at(&mut self, at: Monotonic, event: Event) {
        self.added += 1;
        self.events.insert((at.max(self.now), self.added), event);
    }

    fn found(&mut self, group: GroupId, kind: &Kind) {
        for copies in &mut self.members {
            let (engine, limits) = (Arc::new(copies.engine.clone()), StoreLimits::default());
            let machine = StateMachine::open(engine, group, Arc::clone(kind), limits);
            copies.machines.insert(group, machine.expect("it is empty"));
        }
        self.logs.insert(group, Vec::new());
        for command in [FrameCommand::OpenSession, FrameCommand::RaiseRules { level: self.level }] {
            self.append(group, None, command.encode());
        }
        (0..self.members.len()).for_each(|member| drop(self.follow(member, group)));
    }

    fn append(&mut self, group: GroupId, caller: Option<Caller>, command: Bytes) {
        let log = self.logs.get_mut(&group).expect("the group was founded");
        let sequence = log.len() as u64 + 1;
        let envelope = Envelope {
            session: SESSION,
            sequence,
            answered_below: sequence,
            advisory_time_ms: 0,
            caller,
            command,
        };
        log.push((self.term, envelope.encode()));
    }

    /// Has a member apply the whole log of a group. Returns the last answer.
    fn follow(&mut self, member: usize, group: GroupId) -> Option<store::Outcome> {
        let copies = &mut self.members[member];
        let machine = copies.machines.get_mut(&group).expect("the group was founded");
        let mut last = None;
        for (term, entry) in &self.logs[&group][machine.applied().index as usize..] {
            let position = LogPosition::new(*term, machine.applied().index + 1);
            let entry = ToApply { position, content: Content::Command(entry.clone()) };
            let mut applied = machine.apply(vec![entry]).expect("memory does not fail");
            last = applied.answers.pop().map(|answer| answer.outcome);
        }
        machine.background_step(100).expect("memory does not fail");
        let applied = machine.applied().index;
        copies.change_waiters.retain(|(of, index, slot)| {
            let is_new = *of == group && applied > *index;
            if is_new {
                slot.fill(());
            }
            !is_new && slot.is_awaited()
        });
        last
    }

    fn write(
        &mut self,
        member: usize,
        (group, caller): (GroupId, Option<Caller>),
        command: &Proposal,
    ) -> Result<Reply, RequestError> {
        self.written.push((group, command.clone()));
        self.append(group, caller, command.to_bytes());
        let outcome = self.follow(member, group).expect("a fresh request is answered");
        for other in (0..self.members.len()).filter(|other| *other != member) {
            self.at(self.now.after(FOLLOW), Event::Follow { member: other, group });
        }
        if group == GroupId::CONSISTENT_CORE {
            self.found_missing(member);
        }
        match outcome {
            store::Outcome::Done(answer) => Ok(Reply::Written(answer)),
            store::Outcome::Refused(refusal) => Err(RequestError::Refused(refusal)),
            store::Outcome::SessionOpened => unreachable!("tasks open no sessions"),
        }
    }

    fn found_missing(&mut self, member: usize) {
        let engine: Arc<dyn Engine> = Arc::new(self.members[member].engine.clone());
        let core = cluster::Reader::open(&engine).expect("it is readable");
        let groups = core.groups().expect("it is readable").into_values();
        for group in groups.filter(|group| !self.logs.contains_key(&group.id)).collect::<Vec<_>>() {
            self.found(group.id, &kind_of(group.kind));
        }
    }

    fn on_request(&mut self, member: usize, asked: Asked, answer: Answer, is_answered: bool) {
        let is_write = matches!(asked.ask, Ask::Write(_));
        if !answer.is_awaited() && (self.loses_orphans || !is_write) {
            return;
        }
        if self.silent.contains(&asked.group) {
            let event = Event::Request { member, asked, answer, is_answered };
            return self.at(self.now.after(REPEAT), event);
        }
        let Asked { group, caller, ask, .. } = asked;
        let result = match ask {
            Ask::Write(command) => self.write(member, (group, caller), &command),
            Ask::ReadBarrier => {
                self.follow(member, group);
                Ok(Reply::ReadReady)
            }
            other => panic!("no task asks for {other:?}"),
        };
        if is_answered {
            answer.fill(result);
        }
    }
}

impl Host for MemberHost {
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>> {
        let (mut state, (filler, answer)) = (lock(&self.state), slot());
        let fate = (state.fates)(asked.group, &asked.ask);
        let arrives = state.now.after(REQUEST);
        state.at(asked.deadline, Event::Deadline(filler.clone()));
        let arrives = match fate {
            Fate::Lost => return Box::pin(answer),
            Fate::Refused(refusal) => {
                filler.fill(Err(RequestError::Refused(refusal)));
                return Box::pin(answer);
            }
            Fate::NoSpace => {
                filler.fill(Err(RequestError::NoSpace));
                return Box::pin(answer);
            }
            Fate::Late(delay) => arrives.after(delay),
            Fate::Answered | Fate::Unanswered => arrives,
        };
        let (member, is_answered) = (self.member, fate != Fate::Unanswered);
        state.at(arrives, Event::Request { member, asked, answer: filler, is_answered });
        Box::pin(answer)
    }

    fn applied_beyond(&self, group: GroupId, index: LogIndex) -> Pending<()> {
        let (mut state, (filler, slot)) = (lock(&self.state), slot());
        if state.members[self.member].remote.contains(&group) {
            return Box::pin(pending());
        }
        state.members[self.member].change_waiters.push((group, index, filler));
        let now = state.now;
        state.at(now, Event::Follow { member: self.member, group });
        Box::pin(slot)
    }

    /// As late as a host may, so that a task which misses its work fails a test.
    fn idle(&self, group: GroupId, index: LogIndex, slack: Duration) -> Pending<()> {
        let (rested, applied) =
            (self.sleep(self.now().after(slack)), self.applied_beyond(group, index));
        let (mut state, (filler, elected)) = (lock(&self.state), slot());
        state.idle.retain(Filler::is_awaited);
        state.idle.push(filler);
        Box::pin(async {
            rested.await;
            tasks::join::first_of(applied, elected).await;
        })
    }

    fn sleep(&self, until: Monotonic) -> Pending<()> {
        let (filler, slot) = slot();
        lock(&self.state).at(until, Event::Time(filler));
        Box::pin(slot)
    }

    fn work(&self, job: Job) -> Pending<()> {
        let (mut state, (filler, slot)) = (lock(&self.state), slot());
        let at = state.now.after(JOB);
        state.jobs += 1;
        state.at(at, Event::Work(job, filler));
        Box::pin(slot)
    }

    fn spawn(&self, task: Pending<()>) {
        lock(&self.state).spawned.push(task);
    }

    fn engine(&self) -> Arc<dyn Engine> {
        let mut state = lock(&self.state);
        let engine = RoutedEngine::new(Arc::new(state.members[self.member].engine.clone()));
        for group in state.members[self.member].remote.clone() {
            let copy: Arc<dyn Engine> = if state.copies_are_lost {
                Arc::new(LostCopy)
            } else {
                state.follow(0, group);
                Arc::new(state.members[0].engine.clone())
            };
            engine.route(group, Some(copy));
        }
        Arc::new(engine)
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        let state = lock(&self.state);
        let machine = state.members[self.member].machines.get(&group);
        machine.map_or(0, |machine| machine.applied().index)
    }

    fn leads(&self, _: GroupId) -> Option<Term> {
        let state = lock(&self.state);
        state.members[self.member].leads.then_some(state.term)
    }

    fn member(&self) -> NodeId {
        NodeId(self.member as u64 + 1)
    }

    fn leader(&self, _: GroupId) -> Option<NodeId> {
        let leader = lock(&self.state).members.iter().position(|member| member.leads);
        leader.map(|leader| NodeId(leader as u64 + 1))
    }

    fn call(&self, member: NodeId, content: Bytes) -> Pending<Option<Bytes>> {
        let (mut state, (answer, slot)) = (lock(&self.state), slot());
        let (member, at) = (member.0 as usize - 1, state.now.after(REQUEST));
        if member == self.member || !state.members[self.member].is_cut_off {
            state.at(at, Event::Call { member, content, answer });
        }
        Box::pin(slot)
    }

    fn now(&self) -> Monotonic {
        lock(&self.state).now
    }

    fn wall_ms(&self) -> i64 {
        (lock(&self.state).now.0 / 1_000_000) as i64
    }

    fn random(&self) -> u128 {
        let mut state = lock(&self.state);
        // An odd step reaches every number, and consecutive ones are far apart.
        state.random = state.random.wrapping_add(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        state.random
    }
}

/// What a member of this feature level says about itself.
fn registration(id: u64, feature_level: u32) -> cluster::Member {
    cluster::Member {
        id: NodeId(id),
        name: format!("n{id}"),
        peer_addresses: vec![format!("n{id}:1")],
        directory_id: id.into(),
        feature_level,
        ..cluster::Member::default()
    }
}

/// Three groups with one row each, which have the number 1.
pub(crate) fn three_groups() -> (Cluster, [Bytes; 3]) {
    let mut cluster = Cluster::new(3);
    let rows = STORAGES.map(|storage| row(storage, 1));
    cluster.run(Client::of(&cluster, 0).add(&rows));
    cluster.spread(&STORAGES);
    (cluster, rows)
}

impl Cluster {
    /// All members are founding ones, and member 0 leads all groups.
    pub(crate) fn new(members: usize) -> Cluster {
        Cluster::of_level(members, LEVEL)
    }

    /// Members and groups have this feature level.
    pub(crate) fn of_level(members: usize, level: u32) -> Cluster {
        let copies = |member| Copies {
            engine: MemEngine::new(),
            machines: BTreeMap::new(),
            leads: member == 0,
            remote: BTreeSet::new(),
            change_waiters: Vec::new(),
            tables: None,
            is_cut_off: false,
        };
        let mut state = State {
            now: Monotonic(1_000_000_000),
            level,
            events: BTreeMap::new(),
            added: 0,
            logs: BTreeMap::new(),
            term: Term(1),
            members: (0..members).map(copies).collect(),
            silent: BTreeSet::new(),
            copies_are_lost: false,
            fates: Box::new(|_, _| Fate::Answered),
            loses_orphans: false,
            written: Vec::new(),
            jobs: 0,
            idle: Vec::new(),
            random: 0,
            spawned: Vec::new(),
        };
        state.found(GroupId::CONSISTENT_CORE, &cluster::kind());
        state.found(GroupId::KEYSPACE, &keyspace::kind());
        let founders = (1..=members as u64).map(|id| registration(id, level)).collect();
        let mut cluster = Cluster { state: Arc::new(Mutex::new(state)), running: Vec::new() };
        let found = cluster::MembershipCommand::Found { founders };
        cluster.enter(GroupId::CONSISTENT_CORE, cluster::Command::Membership(found));
        cluster
    }

    /// Restarts a member in a version of this feature level.
    pub(crate) fn upgrade_member(&mut self, member: usize, level: u32) {
        let member = registration(member as u64 + 1, level);
        self.enter(GroupId::CONSISTENT_CORE, cluster::Command::RegisterMember(member));
    }

    /// All groups follow the rules of this feature level from now on.
    pub(crate) fn raise_rules(&mut self, level: u32) {
        let mut state = self.state();
        state.level = level;
        for group in state.logs.keys().copied().collect::<Vec<_>>() {
            state.append(group, None, FrameCommand::RaiseRules { level }.encode());
            (0..state.members.len()).for_each(|member| drop(state.follow(member, group)));
        }
    }

    /// Raises the rules, and has the first member count the stamps.
    pub(crate) fn begin_stamps(&mut self) {
        self.raise_rules(sql_rows::limits::STAMPS_LEVEL);
        self.answer_calls(&Client::of(self, 0), 0);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(crate) fn host(&self, member: usize) -> SharedHost {
        Arc::new(MemberHost { state: Arc::clone(&self.state), member })
    }

    /// The group gets this entry at once.
    pub(crate) fn enter(&mut self, group: GroupId, command: impl Proposable) -> Parcel {
        match self.state().write(0, (group, None), &command.into()) {
            Ok(Reply::Written(answer)) => answer,
            other => panic!("the group refuses nothing: {other:?}"),
        }
    }

    /// The commands that groups of rows were sent so far.
    pub(crate) fn written(&self) -> Vec<(GroupId, sql_rows::Command)> {
        let state = self.state();
        let written = state.written.iter();
        written
            .filter_map(|(group, sent)| Some((*group, sent.of::<sql_rows::Command>()?.clone())))
            .collect()
    }

    /// The storage of the first member, which has applied all entries of the group.
    pub(crate) fn engine(&mut self, group: GroupId) -> Arc<dyn Engine> {
        self.state().follow(0, group);
        self.host(0).engine()
    }

    pub(crate) fn reader(&mut self, group: GroupId) -> sql_rows::Reader {
        sql_rows::Reader::open(&self.engine(group), group).expect("the state is readable")
    }

    /// From now on, the member believes that it leads all groups. The first one does from the
    /// beginning.
    pub(crate) fn lead(&mut self, member: usize) {
        self.state().members[member].leads = true;
        self.state().wake_idle();
    }

    /// From now on, another member leads all groups.
    pub(crate) fn hand_over(&mut self, to: usize) {
        let mut state = self.state();
        state.term = Term(state.term.0 + 1);
        let members = state.members.iter_mut().enumerate();
        members.for_each(|(member, copies)| copies.leads = member == to);
        state.wake_idle();
    }

    /// The member works from now on, and others can call it.
    pub(crate) fn begin_member(&mut self, client: &Client, member: usize) {
        self.state().members[member].tables = Some(Arc::clone(&client.tables));
        for task in leader_tasks(&client.host, &client.tables, |_| None, None) {
            self.adopt(task);
        }
    }

    /// The member answers calls with the state of this client, and does no other work.
    pub(crate) fn answer_calls(&mut self, client: &Client, member: usize) {
        self.state().members[member].tables = Some(Arc::clone(&client.tables));
    }

    /// Has calls between this member and others be lost, or not.
    pub(crate) fn cut_off(&mut self, member: usize, is_cut_off: bool) {
        self.state().members[member].is_cut_off = is_cut_off;
    }

    /// The prepared parts of transactions, and the decisions that are still known.
    pub(crate) fn leftovers(&mut self) -> usize {
        let groups: Vec<GroupId> = self.state().logs.keys().copied().collect();
        let rows = groups.into_iter().filter(|group| *group >= FIRST);
        rows.map(|group| {
            let reader = self.reader(group);
            let held = reader.held().expect("memory does not fail").len();
            held + reader.committed().expect("memory does not fail").len()
        })
        .sum()
    }

    /// The member has no copy of the group, and reads it at the first member.
    pub(crate) fn remove_copy(&mut self, member: usize, group: GroupId) {
        self.state().members[member].remote.insert(group);
    }

    /// Has members reach the copies of others, or not.
    pub(crate) fn lose_copies(&mut self, are_lost: bool) {
        self.state().copies_are_lost = are_lost;
    }

    /// How many snapshots keep deleted data of a member on its disk.
    pub(crate) fn open_snapshots(&self, member: usize) -> usize {
        self.state().members[member].engine.open_snapshots()
    }

    /// How often tasks have needed another thread.
    pub(crate) fn jobs(&self) -> usize {
        self.state().jobs
    }

    /// How many entries the group has.
    pub(crate) fn entries(&self, group: GroupId) -> usize {
        self.state().logs[&group].len()
    }

    /// Reads the logs as they are at each call.
    pub(crate) fn log_reader(&self) -> impl Fn(GroupId, LogIndex) -> Vec<ToApply> + use<> {
        let state = Arc::clone(&self.state);
        move |group, from| {
            let entry = |((term, entry), index): (&(Term, Bytes), LogIndex)| ToApply {
                position: LogPosition::new(*term, index),
                content: Content::Command(entry.clone()),
            };
            let state = lock(&state);
            state.logs[&group].iter().zip(1..).filter(|(_, at)| *at >= from).map(entry).collect()
        }
    }

    /// Begins a new cluster with the states of this one, of which this group has only so many
    /// entries.
    pub(crate) fn restore(&mut self, group: GroupId, entries: usize) {
        self.kill_all();
        let mut state = self.state();
        state.events.clear();
        state.logs.get_mut(&group).expect("the group was founded").truncate(entries);
        for member in 0..state.members.len() {
            let machine = state.members[member].machines.get_mut(&group);
            machine.expect("the group was founded").clear().expect("memory does not fail");
            state.follow(member, group);
        }
        state.term = Term(state.term.0 + 1000);
    }

    /// The group answers no request until it is heard again.
    pub(crate) fn silence(&mut self, group: GroupId) {
        self.state().silent.insert(group);
    }

    pub(crate) fn hear(&mut self, group: GroupId) {
        self.state().silent.remove(&group);
    }

    /// Decides what becomes of each request from now on.
    pub(crate) fn decide(&mut self, fates: impl FnMut(GroupId, &Ask) -> Fate + Send + 'static) {
        self.state().fates = Box::new(fates);
    }

    /// Has the last requests of a task that is stopped be lost, or not.
    pub(crate) fn lose_orphans(&mut self, are_lost: bool) {
        self.state().loses_orphans = are_lost;
    }

    /// From now on, commands that take space are rejected.
    pub(crate) fn fill_disks(&mut self) {
        self.decide(|_, ask| match ask {
            Ask::Write(proposal) if proposal.needs().takes_space => Fate::NoSpace,
            _ => Fate::Answered,
        });
    }

    pub(crate) fn now(&self) -> Monotonic {
        self.state().now
    }

    /// Begins a task that goes on whenever another one is run.
    pub(crate) fn begin<T: Send + 'static>(
        &mut self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Slot<T> {
        let (filler, result) = slot();
        self.adopt(Box::pin(async move { filler.fill(task.await) }));
        result
    }

    fn adopt(&mut self, task: Pending<()>) {
        self.running.push(Running { task, ready: Arc::new(Ready(AtomicBool::new(true))) });
    }

    /// Ends all tasks that were begun or spawned, as if all processes died.
    pub(crate) fn kill_all(&mut self) {
        self.running.clear();
        let spawned = std::mem::take(&mut self.state().spawned);
        drop(spawned);
    }

    /// Has all tasks go on that can.
    fn settle(&mut self) {
        loop {
            let spawned = std::mem::take(&mut self.state().spawned);
            spawned.into_iter().for_each(|task| self.adopt(task));
            let mut was_ready = false;
            self.running.retain_mut(|Running { task, ready }| {
                let is_ready = ready.0.load(Ordering::Relaxed);
                was_ready |= is_ready;
                !is_ready || poll(task.as_mut(), ready).is_pending()
            });
            if !was_ready {
                return;
            }
        }
    }

    /// Moves the clock to the next event. False: there is none.
    fn advance(&mut self) -> bool {
        let mut state = self.state();
        let Some(((at, _), event)) = state.events.pop_first() else { return false };
        state.now = at;
        match event {
            Event::Request { member, asked, answer, is_answered } => {
                state.on_request(member, asked, answer, is_answered);
            }
            Event::Deadline(answer) => answer.fill(Err(RequestError::TimedOut)),
            Event::Time(slot) => slot.fill(()),
            Event::Work(job, slot) => {
                // It may ask the host.
                drop(state);
                job();
                slot.fill(());
            }
            Event::Follow { member, group } => drop(state.follow(member, group)),
            Event::Call { member, content, answer } => {
                let copies = &state.members[member];
                let tables = copies.tables.clone().filter(|_| !copies.is_cut_off);
                drop(state);
                if let Some(tables) = tables {
                    let answered = tables.on_call(self.host(member), content);
                    self.adopt(Box::pin(async move { answer.fill(answered.await) }));
                }
            }
        }
        true
    }

    /// Runs a task to its end.
    pub(crate) fn run<T>(&mut self, task: impl Future<Output = T>) -> T {
        self.run_for(usize::MAX, task).expect("it has not been stopped")
    }

    /// Runs a task, and stops it at this time. `None`: it was stopped.
    pub(crate) fn run_until<T>(
        &mut self,
        time: Monotonic,
        task: impl Future<Output = T>,
    ) -> Option<T> {
        let (host, mut task) = (self.host(0), pin!(task));
        let mut alarm = host.sleep(time);
        self.run(std::future::poll_fn(|context| match task.as_mut().poll(context) {
            Poll::Pending => alarm.as_mut().poll(context).map(|()| None),
            ready => ready.map(Some),
        }))
    }

    /// Runs a task, and stops it after so many events. `None`: it was stopped.
    pub(crate) fn run_for<T>(&mut self, events: usize, task: impl Future<Output = T>) -> Option<T> {
        let (mut task, ready) = (pin!(task), Arc::new(Ready(AtomicBool::new(true))));
        let (begun, mut left) = (self.now(), events);
        loop {
            if ready.0.load(Ordering::Relaxed)
                && let Poll::Ready(result) = poll(task.as_mut(), &ready)
            {
                return Some(result);
            }
            self.settle();
            if !ready.0.load(Ordering::Relaxed) {
                left = left.checked_sub(1)?;
                assert!(self.advance(), "the task waits for nothing");
                assert!(self.now().since(begun) < RUN_MAX, "the task waits for ever");
            }
        }
    }

    /// Founds a group of rows for each of these storages but the first, and moves it there.
    pub(crate) fn spread(&mut self, storages: &[u32]) {
        let client = Client::of(self, 0);
        let (kind, since) = (sql_rows::CODE, LEVEL);
        for (number, storage) in storages.iter().enumerate().skip(1) {
            let wanted = number as u32 + 1;
            let found = cluster::Command::FoundGroup { kind, wanted, since };
            self.enter(GroupId::CONSISTENT_CORE, found);
            self.run(client.move_to(FIRST.0 + number as u32, &[*storage]));
        }
    }

    /// Lets time pass.
    pub(crate) fn pass(&mut self, length: Duration) {
        let host = self.host(0);
        let until = self.now().after(length);
        self.run(host.sleep(until));
        self.settle();
    }
}
