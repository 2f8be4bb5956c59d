//! A simulated process as the host of its keeper (`crdt_available`), with a journal and an engine.
//!
//! A batch takes effect at the end of its sync. A crash in the middle of a step may hit the sync
//! instead: the keeper then stands still in it while the tasks go on, and the batch is durable or
//! lost.

use super::gossip_host::run_tasks;
use super::judge;
use super::judge::Batch;
use super::member::member_at;
use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::world::{Phase, World};
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::available::archived_copy::ArchivedCopy;
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, NodeId, WallTime};
use crdt_available::{Electorate, Keeper, KeyChanges, Limits, Salvage, Urgent};
use crdt_available_tasks::{Host, Notice};
use crdt_leaderless::{Origin, Vector};
use crdt_merging::Start;
use determinism::{Chance, MILLISECOND};
use replica::LogEvent;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, EngineError, MemEngine, StoreFailure};
use tokio::sync::{broadcast, oneshot};

/// How often the engine is flushed after a batch, so that the journal can go.
const FLUSHES: Chance = Chance::percent(2);
/// How often a step takes over a crash that is planned for the middle of one.
const CRASHES: Chance = Chance::percent(70);
/// Mean nanoseconds of a sync that a crash ends.
const LAST_SYNC: u64 = 30 * MILLISECOND;

pub(super) type Input = crdt_available::Input<KeeperHost>;

/// What outlives the processes of a member.
#[derive(Clone, Default)]
struct Disk {
    engine: MemEngine,
    /// The batches since the last flush.
    journal: Vec<Bytes>,
}

/// The disks of all members, and older copies of them.
#[derive(Default)]
struct Disks {
    current: BTreeMap<NodeId, Disk>,
    older: BTreeMap<NodeId, Disk>,
}

/// What a keeper sees during a step, and what it leaves for the world.
#[derive(Default)]
pub(super) struct KeeperHost {
    now: Monotonic,
    wall: WallTime,
    /// Whether the next sync never returns.
    hangs: bool,
    written: Option<Bytes>,
    version: u64,
    urgent: Vec<Urgent>,
    settled: Vec<LogEvent>,
    /// For the rooms of documents, from the first one on.
    notices: Option<broadcast::Sender<Notice>>,
    copy: Arc<ArchivedCopy>,
}

pub(super) struct KeeperThread {
    keeper: Keeper<KeeperHost>,
    pub(super) engine: MemEngine,
    /// What the next step will follow.
    pub(super) electorate: Option<Electorate>,
    /// The members that it follows.
    members: BTreeSet<NodeId>,
    inputs: Vec<Input>,
    /// Whether a step is planned, or the last one never ends.
    is_busy: bool,
}

impl KeeperThread {
    /// Opens the copy on what the last process of the member left.
    pub(super) fn open(
        world: &mut World,
        slot: Slot,
        is_founder: bool,
        electorate: Electorate,
    ) -> KeeperThread {
        let (member, members) = (world.nodes[slot].id, electorate.members.clone());
        let goes_back = go_back(world, member);
        let disk = world.workloads.of::<Disks>().current.entry(member).or_default();
        disk.engine = disk.engine.crash(world.rng.index(disk.engine.unflushed() + 1));
        for batch in &disk.journal {
            crdt_merging::replay(&disk.engine, batch.clone()).expect("the journal is whole");
        }
        let engine = disk.engine.clone();
        let wall = world.nodes[slot].clock.wall(world.heap.now());
        crdt_merging::advance_restored_clock(&engine, wall).expect("memory does not fail");
        let mut limits = match world.swarm.features.contains(&Feature::SHORT_LOGS) {
            true => Limits {
                log_bytes: world.rng.pick(&[0, 1 << 10, 4 << 10, 64 << 10]),
                compared_at_once: world.rng.pick(&[2, 1_000]),
                ..Limits::default()
            },
            false => Limits::default(),
        };
        if !world.swarm.features.contains(&Feature::RESUMPTION) {
            limits.resumed_within = None;
        }
        let start = Start { member, origin: Origin(world.rng.bits().max(1)), is_founder };
        let now = world.nodes[slot].clock.monotonic(world.heap.now());
        let copy = Arc::clone(world.process(slot).workloads.of::<Arc<ArchivedCopy>>());
        copy.engine.get_or_init(|| Arc::new(engine.clone()));
        let (host, shared) =
            (KeeperHost { now, copy, ..KeeperHost::default() }, Arc::new(engine.clone()));
        let keeper = Keeper::open(host, shared, start, Salvage::default(), electorate, limits);
        let mut keeper = keeper.expect("memory does not fail");
        keeper.host().version = keeper.version();
        keeper.host().settled.drain(..).for_each(|settled| world.tell(slot, settled));
        match goes_back {
            true => judge(world).on_older_disk(member, keeper.seen()),
            false => {
                let checked = judge(world).on_opened(member, keeper.seen());
                world.check(checked);
            }
        }
        KeeperThread {
            keeper,
            engine,
            electorate: None,
            members,
            inputs: Vec::new(),
            is_busy: false,
        }
    }

    pub(super) fn version(&self) -> u64 {
        self.keeper.version()
    }

    pub(super) fn notices(&mut self) -> broadcast::Receiver<Notice> {
        self.keeper.host().notices.get_or_insert_with(|| broadcast::Sender::new(4)).subscribe()
    }

    /// Runs a batch of all inputs. Returns whether there is more to do.
    fn run_batch(&mut self) -> Result<bool, StoreFailure> {
        if let Some(electorate) = self.electorate.take() {
            self.members.clone_from(&electorate.members);
            self.keeper.note_members(electorate);
        }
        self.inputs.drain(..).try_for_each(|input| self.keeper.take(input))?;
        self.keeper.end_batch()
    }
}

/// May replace the disk of a member by an older copy, and may take such a copy. Returns whether it
/// was replaced.
fn go_back(world: &mut World, member: NodeId) -> bool {
    if !world.swarm.features.contains(&Feature::OLDER_DISKS) || world.phase != Phase::Safety {
        return false;
    }
    let Disks { current, older } = world.workloads.of();
    let Some(disk) = current.get_mut(&member) else { return false };
    match older.remove(&member).filter(|_| world.rng.flip()) {
        Some(older) => {
            *disk = older;
            world.marks.reach(Mark::OlderDiskOpened);
            true
        }
        None => {
            let engine = disk.engine.crash(0);
            older.insert(member, Disk { engine, journal: disk.journal.clone() });
            false
        }
    }
}

/// Another member compares its state with that of this one, which must not lose what it has shown.
pub(super) fn forget_older_disk(world: &mut World, member: NodeId) {
    world.workloads.of::<Disks>().older.remove(&member);
}

/// A member of a new cluster begins with this copy.
pub(super) fn install_disk(world: &mut World, member: NodeId, engine: MemEngine) {
    world.workloads.of::<Disks>().current.insert(member, Disk { engine, journal: Vec::new() });
}

/// Passes an input to the keeper of a process.
pub(super) fn send(world: &mut World, slot: Slot, input: Input) {
    thread(world, slot).inputs.push(input);
    wake(world, slot);
}

fn thread(world: &mut World, slot: Slot) -> &mut KeeperThread {
    &mut member_at(world, slot).expect("it runs").keeper
}

fn wake(world: &mut World, slot: Slot) {
    if std::mem::replace(&mut thread(world, slot).is_busy, true) {
        return;
    }
    let mut delay = world.scheduling_delay() + world.rng.exponential(world.swarm.disk.mean_latency);
    if world.rng.chance(world.swarm.disk.stall) {
        delay += world.rng.exponential(world.swarm.disk.mean_stall);
    }
    world.in_process(slot, delay, move |world| step(world, slot));
}

fn step(world: &mut World, slot: Slot) {
    let (now, node) = (world.heap.now(), &world.nodes[slot]);
    let (monotonic, wall) = (node.clock.monotonic(now), node.clock.wall(now));
    let room = node.disk.is_full().then_some(0);
    let doom = world.process(slot).doom.filter(|_| world.rng.chance(CRASHES));
    let own = thread(world, slot);
    own.engine.limit(room);
    let host = own.keeper.host();
    (host.now, host.wall, host.hangs) = (monotonic, wall, doom.is_some());
    let ran = own.run_batch();
    let written = own.keeper.host().written.take();
    match (ran, doom) {
        (Ok(has_more), _) => {
            own.is_busy = false;
            written.into_iter().for_each(|batch| make_durable(world, slot, batch));
            if has_more {
                wake(world, slot);
            }
        }
        (Err(_), Some((_, crash))) if written.is_some() => {
            crash_in_sync(world, slot, written, crash)
        }
        (Err(failure), _) => {
            return world
                .violate("no node stops by itself", format!("node {}: {failure}", slot + 1));
        }
    }
    pass_on(world, slot);
}

fn make_durable(world: &mut World, slot: Slot, record: Bytes) {
    let (member, now) = (world.nodes[slot].id, world.heap.now());
    world.trace.bytes(&record);
    let own = thread(world, slot);
    let (has, members, engine) =
        (own.keeper.seen().clone(), own.members.clone(), own.engine.clone());
    // Of a sync that has not returned, the engine lacks the batch.
    let is_published = !own.is_busy;
    let disk = world.workloads.of::<Disks>().current.get_mut(&member).expect("it is open");
    disk.journal.push(record.clone());
    if is_published && world.rng.chance(FLUSHES) {
        disk.engine.flush().expect("memory does not fail");
        disk.journal.clear();
    }
    let state = is_published.then(|| engine.snapshot());
    let batch = Batch { member, members: &members, record, has, state: state.as_deref(), now };
    let checked = judge(world).on_batch(&batch);
    world.check(checked);
}

fn crash_in_sync(world: &mut World, slot: Slot, written: Option<Bytes>, crash: Crash) {
    world.marks.reach(Mark::CrashedInJournalSync);
    world.process(slot).doom = None;
    if let Some(batch) = written.filter(|_| world.rng.flip()) {
        make_durable(world, slot, batch);
    }
    let length = world.rng.exponential(LAST_SYNC);
    world.in_process(slot, length, move |world| match world.phase {
        Phase::Safety => world.crash_and_restart(slot, crash),
        _ => {
            // The member was healed meanwhile.
            world.crash(slot, crash);
            world.start(slot);
        }
    });
}

/// Hands what a step has left to the tasks and to the core.
fn pass_on(world: &mut World, slot: Slot) {
    let member = member_at(world, slot).expect("it runs");
    let (gossip, host) = (&member.host, member.keeper.keeper.host());
    gossip.set_version(host.version);
    for urgent in host.urgent.drain(..) {
        gossip.spawn(Box::pin(crdt_available_tasks::ask_at_once(gossip.clone(), urgent)));
    }
    for settled in std::mem::take(&mut host.settled) {
        world.tell(slot, settled);
    }
    run_tasks(world, slot);
}

impl crdt_available::Host for KeeperHost {
    type Reply<T> = oneshot::Sender<T>;

    fn reply<T>(to: oneshot::Sender<T>, answer: T) {
        drop(to.send(answer));
    }

    fn has_left<T>(asker: &oneshot::Sender<T>) -> bool {
        asker.is_closed()
    }

    fn now(&self) -> Monotonic {
        self.now
    }

    fn wall(&self) -> WallTime {
        self.wall
    }

    fn sync(&mut self, batch: &Bytes) -> Result<(), StoreFailure> {
        assert!(self.written.replace(batch.clone()).is_none(), "a step syncs one batch");
        match self.hangs {
            true => Err(EngineError("the process ends during this sync".to_owned()).into()),
            false => Ok(()),
        }
    }

    fn archived(&self) -> Option<Vector> {
        self.copy.archiving.archived()
    }

    fn has_listeners(&self) -> bool {
        self.notices.as_ref().is_some_and(|notices| notices.receiver_count() > 0)
    }

    fn published(&mut self, version: u64, keys: Option<KeyChanges>) -> Result<(), StoreFailure> {
        if let Some((notices, keys)) = self.notices.as_ref().zip(keys) {
            drop(notices.send(keys.map(Arc::new)));
        }
        self.version = version;
        Ok(())
    }

    fn ask(&mut self, question: Urgent) {
        self.urgent.push(question);
    }

    fn settled(&mut self, changed_at: LogIndex, voters: &BTreeSet<NodeId>) {
        self.settled.push(LogEvent::AvailableSettled { changed_at, voters: voters.clone() });
    }

    fn allow_member_changes(&mut self) {
        self.settled.push(LogEvent::AvailableDamaged);
    }

    fn set_mending(&mut self, is_mending: bool) {
        assert!(!is_mending, "no journal is damaged");
    }

    fn end_copying(&mut self) -> bool {
        unreachable!("no engine is damaged")
    }

    fn end_salvage(&mut self) {
        unreachable!("no journal is damaged")
    }

    fn title_of(&self, member: NodeId) -> String {
        member.to_string()
    }
}
