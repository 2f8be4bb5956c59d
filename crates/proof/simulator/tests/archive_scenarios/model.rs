//! A model of three members: real state machines, but one copy of each, and no Raft. Member 1 leads
//! all groups. Calls take no time.

use archive::{
    Archive, Archiver, Creation, CutName, Error, Keys, Limits, Manifest, MemoryStore, ObjectStore,
    Restore, Settings, Target,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, Monotonic, NodeId, Term};
use crdt_available_tasks::Archiving;
use keyspace::command::{Command, Put};
use replica::{Ask, CutAsk, CutReply, Reply, RequestError, StateAtCut};
use std::collections::{BTreeMap, BTreeSet};
use std::future::{poll_fn, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use store::{
    Content, Engine, Envelope, FrameCommand, Kind, MemEngine, Proposable, SessionId, StateMachine,
    StoreLimits, ToApply,
};
use tasks::{Asked, Host, Job, Pending, SharedHost};

pub(crate) const CORE: GroupId = GroupId::CONSISTENT_CORE;
pub(crate) const KEYS: GroupId = GroupId::KEYSPACE;
pub(crate) const YEAR_MS: i64 = 365 * 86_400_000;
const TICK: Duration = Duration::from_millis(50);
const MEMBERS: [u64; 3] = [1, 2, 3];

#[derive(Default)]
pub(crate) struct State {
    pub(crate) now: Monotonic,
    /// The date when `now` was zero.
    pub(crate) epoch_ms: i64,
    pub(crate) engine: MemEngine,
    pub(crate) groups: BTreeMap<GroupId, Group>,
    /// Members that do not answer.
    pub(crate) silent: BTreeSet<u64>,
    /// Whether members have writes under way.
    pub(crate) has_writes: bool,
    pub(crate) store_fault: Option<StoreFault>,
    /// Happens once, just before the keyspace is released.
    pub(crate) before_release: Option<fn(&mut State)>,
    /// By how much the time advances once all tasks wait.
    pub(crate) tick: Duration,
    pub(crate) reads: Reads,
    archivers: BTreeMap<u64, Arc<Archiver>>,
    tasks: Vec<Pending<()>>,
    draws: u128,
}

/// Downloads and listings.
#[derive(Default)]
pub(crate) struct Reads {
    pub(crate) requests: u64,
    pub(crate) bytes: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreFault {
    /// Each creation of a new manifest takes effect, and fails.
    LosesAnswers,
    Overwrites,
    /// Members 2 and 3 write to a copy of the archive.
    FollowersElsewhere,
    /// It is full with so many objects.
    Holds(usize),
    RejectsBases,
}

pub(crate) struct Group {
    machine: StateMachine,
    pub(crate) term: u64,
    pub(crate) log: Vec<ToApply>,
    /// Entries that the leader has appended behind `log`.
    pub(crate) uncommitted: u64,
    /// By member: its log begins after this index.
    released: BTreeMap<u64, LogIndex>,
}

pub(crate) fn kinds() -> Vec<Kind> {
    vec![cluster::kind(), keyspace::kind()]
}

impl State {
    fn open(&self, group: GroupId) -> StateMachine {
        let kind = if group == CORE { cluster::kind() } else { keyspace::kind() };
        StateMachine::open(Arc::new(self.engine.clone()), group, kind, StoreLimits::default())
            .unwrap()
    }

    pub(crate) fn group(&mut self, group: GroupId) -> &mut Group {
        self.groups.get_mut(&group).unwrap()
    }

    fn begin(&mut self, group: GroupId) {
        let (machine, released) = (self.open(group), BTreeMap::new());
        self.groups
            .insert(group, Group { machine, term: 1, log: Vec::new(), uncommitted: 0, released });
        self.commit(group, FrameCommand::OpenSession.encode());
    }

    pub(crate) fn commit(&mut self, group: GroupId, command: Bytes) {
        let outcome = self.try_commit(group, command);
        assert!(!matches!(outcome, store::Outcome::Refused(_)), "{outcome:?}");
    }

    pub(crate) fn try_commit(&mut self, group: GroupId, command: Bytes) -> store::Outcome {
        let advisory_time_ms = self.epoch_ms as u64 + self.now.0 / 1_000_000;
        let Group { machine, term, log, .. } = self.group(group);
        let (session, sequence) =
            (SessionId { member: NodeId(1), incarnation: 1 }, log.len() as u64 + 1);
        let envelope = Envelope {
            session,
            sequence,
            answered_below: sequence,
            advisory_time_ms,
            caller: None,
            command,
        };
        let position = LogPosition::new(Term(*term), sequence);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        log.push(entry.clone());
        machine.apply(vec![entry]).unwrap().answers.pop().unwrap().outcome
    }

    pub(crate) fn put(&mut self, group: GroupId, key: &str) {
        let put = Put { key: key.to_owned().into(), ..Put::default() };
        self.commit(group, Command::Put(put).to_bytes());
    }

    /// Founds a second keyspace.
    pub(crate) fn found(&mut self) -> GroupId {
        let kind = keyspace::kind().code();
        self.commit(CORE, cluster::Command::FoundGroup { kind, wanted: 1, since: 3 }.to_bytes());
        let group = self.founded()[0];
        self.begin(group);
        group
    }

    fn founded(&self) -> Vec<GroupId> {
        let core = cluster::Reader::from(self.groups[&CORE].machine.view());
        core.groups().unwrap().into_keys().collect()
    }

    /// These members drop all that they have of the keyspace's log.
    pub(crate) fn release_log(&mut self, members: &[u64]) {
        let Group { log, released, .. } = self.group(KEYS);
        released.extend(members.iter().map(|member| (*member, log.len() as u64)));
    }

    /// The keyspace goes on with a replica that lacks its last entries.
    pub(crate) fn revive(&mut self, lost: usize) {
        let Group { machine, term, log, .. } = self.group(KEYS);
        log.truncate(log.len() - lost);
        machine.clear().unwrap();
        machine.apply(log.clone()).unwrap();
        *term += consensus::TERMS_SKIPPED;
    }

    fn serve(&mut self, member: u64, group: GroupId, ask: &CutAsk) -> CutReply {
        let is_due = group == KEYS && matches!(ask, CutAsk::Release { .. });
        if let Some(happening) = self.before_release.take_if(|_| is_due) {
            happening(self);
        }
        let Group { machine, log, uncommitted, released, .. } = &self.groups[&group];
        let position = machine.applied();
        match *ask {
            CutAsk::Hold { .. } => {
                CutReply::Held(LogPosition::new(position.term, position.index + uncommitted))
            }
            CutAsk::Release { .. } => CutReply::Released(StateAtCut {
                position,
                chain_hash: machine.chain_hash(),
                feature_level: machine.feature_level(),
                last_request: position.index,
                groups: self.founded(),
            }),
            CutAsk::ReadLog { after, through, .. } => {
                let through = through.unwrap_or(position);
                let has = |at: LogPosition| {
                    at.index == 0
                        || log.get(at.index as usize - 1).is_some_and(|it| it.position == at)
                };
                if !has(after) || !has(through) || released.get(&member) > Some(&after.index) {
                    return CutReply::EntriesLost;
                }
                CutReply::Entries(log[after.index as usize..through.index as usize].to_vec())
            }
            CutAsk::InspectLog { .. } => CutReply::EntriesLost,
            CutAsk::Archived(_) | CutAsk::CheckFenced => CutReply::Noted,
        }
    }
}

/// The cluster as one member sees it.
#[derive(Clone)]
pub(crate) struct Model {
    member: u64,
    state: Arc<Mutex<State>>,
    pub(crate) store: MemoryStore,
}

impl Model {
    /// A cluster whose archive has its first cut.
    pub(crate) fn archiving() -> Model {
        let model = Model::new(None, Limits::default());
        model.run(3);
        model
    }

    /// A cluster whose archivers have not run yet.
    pub(crate) fn new(keep: Option<Duration>, limits: Limits) -> Model {
        Model::on(MemoryStore::default(), 1, keep, limits)
    }

    /// The same on a store that may be in use. The ids of the data directories follow from `disks`.
    pub(crate) fn on(
        store: MemoryStore,
        disks: u64,
        keep: Option<Duration>,
        limits: Limits,
    ) -> Model {
        let draws = (store.objects().len() as u128) << 32;
        let mut state = State { epoch_ms: 50 * YEAR_MS, tick: TICK, draws, ..State::default() };
        state.begin(KEYS);
        state.begin(CORE);
        let members = MEMBERS.map(|id| cluster::Member {
            id: NodeId(id),
            name: format!("n{id}"),
            peer_addresses: vec![format!("n{id}:2380")],
            directory_id: (10 * disks + id).into(),
            feature_level: archive::FEATURE_LEVEL,
            ..cluster::Member::default()
        });
        let founding = cluster::MembershipCommand::Found { founders: members.to_vec() };
        let registrations = members.map(cluster::Command::RegisterMember);
        let raise = cluster::Command::RaiseFeatureLevel { level: archive::FEATURE_LEVEL };
        for command in
            registrations.into_iter().chain([raise, cluster::Command::Membership(founding)])
        {
            state.commit(CORE, command.to_bytes());
        }
        let model = Model { member: 1, state: Arc::new(Mutex::new(state)), store };
        for member in MEMBERS {
            let settings = Settings {
                archive: Model { member, ..model.clone() }.archive(),
                keep,
                kinds: kinds(),
                leaderless: Some(Arc::new(Archiving::default())),
                limits,
                store_limits: StoreLimits::default(),
            };
            let archiver = Archiver::new(settings, Monotonic(0));
            model.state().archivers.insert(member, Arc::clone(&archiver));
            model.spawn(archiver.run(model.host(member), Box::new(|| Box::pin(ready(true)))));
        }
        model
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn host(&self, member: u64) -> SharedHost {
        Arc::new(Model { member, ..self.clone() })
    }

    pub(crate) fn archiver(&self) -> Arc<Archiver> {
        Arc::clone(&self.state().archivers[&self.member])
    }

    pub(crate) fn archive(&self) -> Archive {
        Archive::new(Arc::new(self.clone()), Keys::none(), 1)
    }

    /// Runs all tasks until this one has ended.
    pub(crate) fn finish<T>(&self, task: impl Future<Output = T>) -> T {
        let (mut task, context) = (std::pin::pin!(task), &mut Context::from_waker(Waker::noop()));
        loop {
            if let Poll::Ready(result) = task.as_mut().poll(context) {
                return result;
            }
            let mut tasks = std::mem::take(&mut self.state().tasks);
            tasks.retain_mut(|task| task.as_mut().poll(context).is_pending());
            let mut state = self.state();
            state.tasks.append(&mut tasks);
            state.now = state.now.after(state.tick);
        }
    }

    pub(crate) fn run(&self, seconds: u64) {
        self.finish(self.sleep(self.now().after(Duration::from_secs(seconds))));
    }

    pub(crate) fn head(&self) -> Manifest {
        self.finish(self.archive().head()).unwrap()
    }

    /// Puts a key, and returns the next cut that is published.
    pub(crate) fn archive_key(&self, key: &str) -> CutName {
        let before = self.head().last_cut;
        self.state().put(KEYS, key);
        let next = (0..10).find_map(|_| {
            self.run(1);
            self.head().last_cut.filter(|cut| Some(*cut) != before)
        });
        next.unwrap_or_else(|| panic!("no cut: {:?}", self.archiver().health(self)))
    }

    pub(crate) fn restore(&self, target: &Target) -> Result<Arc<dyn Engine>, Error> {
        let (archive, engine): (_, Arc<dyn Engine>) = (self.archive(), Arc::new(MemEngine::new()));
        let (point, archiving) = (self.finish(archive.find(target))?, Archiving::default());
        let restore = Restore {
            archive: &archive,
            point: &point,
            groups: point.cut.groups.keys().copied().collect(),
            engine: &engine,
            kinds: &kinds(),
            leaderless: Some(&archiving),
            store_limits: StoreLimits::default(),
        };
        self.finish(restore.run(&mut |_| Ok(()), &mut || Ok(())))?;
        Ok(engine)
    }

    /// The keys of a restored group, in one string.
    pub(crate) fn restored_keys(&self, group: GroupId, target: &Target) -> String {
        keys_in(&self.restore(target).unwrap(), group)
    }

    pub(crate) fn verify(&self) -> Result<(), Error> {
        self.finish(self.archive().verify(&kinds(), &mut |_| {})).map(drop)
    }
}

pub(crate) fn keys_in(engine: &Arc<dyn Engine>, group: GroupId) -> String {
    let reader = keyspace::Reader::open(engine, group).unwrap();
    let all = keyspace::range::Range::of(keyspace::range::KeyRange::From("\0".into()));
    let pairs = reader.range(&all).unwrap().unwrap().pairs;
    pairs.iter().map(|pair| String::from_utf8_lossy(&pair.key)).collect()
}

impl Host for Model {
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>> {
        let mut state = self.state();
        Box::pin(ready(match asked.ask {
            Ask::Cut(ask) if matches!(*ask, CutAsk::CheckFenced) && state.has_writes => {
                Err(RequestError::Behind)
            }
            Ask::Cut(ask) => Ok(Reply::Cut(Box::new(state.serve(self.member, asked.group, &ask)))),
            Ask::ReadBarrier => Ok(Reply::ReadReady),
            Ask::Write(command) => match state.try_commit(asked.group, command.to_bytes()) {
                store::Outcome::Done(answer) => Ok(Reply::Written(answer)),
                outcome => panic!("{outcome:?}"),
            },
            other => panic!("the archive does not ask for {other:?}"),
        }))
    }

    fn applied_beyond(&self, _: GroupId, _: LogIndex) -> Pending<()> {
        Box::pin(ready(()))
    }

    fn sleep(&self, until: Monotonic) -> Pending<()> {
        let own = self.clone();
        Box::pin(poll_fn(move |_| if own.now() < until { Poll::Pending } else { Poll::Ready(()) }))
    }

    fn work(&self, job: Job) -> Pending<()> {
        Box::pin(async { job() })
    }

    fn spawn(&self, task: Pending<()>) {
        self.state().tasks.push(task);
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::new(self.state().engine.clone())
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        self.state().group(group).log.len() as u64
    }

    fn leads(&self, group: GroupId) -> Option<Term> {
        (self.member == 1).then(|| Term(self.state().group(group).term))
    }

    fn member(&self) -> NodeId {
        NodeId(self.member)
    }

    fn leader(&self, _: GroupId) -> Option<NodeId> {
        Some(NodeId(1))
    }

    fn call(&self, NodeId(member): NodeId, content: Bytes) -> Pending<Option<Bytes>> {
        let state = self.state();
        if state.silent.contains(&member) {
            return Box::pin(ready(None));
        }
        archive::answer(self.host(member), state.archivers.get(&member).cloned(), content)
    }

    fn now(&self) -> Monotonic {
        self.state().now
    }

    fn wall_ms(&self) -> i64 {
        let state = self.state();
        state.epoch_ms + state.now.since(Monotonic(0)).as_millis() as i64
    }

    fn random(&self) -> u128 {
        let mut state = self.state();
        state.draws += 1;
        state.draws
    }
}

impl ObjectStore for Model {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        let fault = self.state().store_fault;
        if matches!(fault, Some(StoreFault::Holds(most)) if self.store.objects().len() >= most)
            || fault == Some(StoreFault::RejectsBases) && name.contains("/base/")
        {
            return Box::pin(ready(Err(Error::Unavailable("it is full".to_owned()))));
        }
        if fault == Some(StoreFault::Overwrites) {
            self.store.objects().remove(name);
        }
        if fault == Some(StoreFault::FollowersElsewhere) && self.member != 1 {
            return MemoryStore::default().create(name, content);
        }
        let is_lost = fault == Some(StoreFault::LosesAnswers) && name.contains("/manifest/");
        let creation = self.store.create(name, content);
        Box::pin(async move {
            match creation.await? {
                Creation::Created if is_lost => Err(Error::Unavailable("timed out".to_owned())),
                creation => Ok(creation),
            }
        })
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        let bytes = self.store.objects().get(name).map_or(0, Bytes::len);
        let reads = &mut self.state().reads;
        (reads.requests, reads.bytes) = (reads.requests + 1, reads.bytes + bytes);
        self.store.get(name)
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        self.store.peek(name, length)
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        self.state().reads.requests += 1;
        self.store.list(folder)
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.store.delete(name)
    }
}
