//! Task Host: lets the tasks of production (`tasks`) wait through a simulated member.
//!
//! A task runs when something happens that it waits for, after a delay that the seed draws. Between
//! two waits no time passes. Any task can end at any wait: a client leaves, a process dies.

mod member_calls;
pub(crate) mod world_link;

use crate::client::{Response, Sent};
use crate::cluster::front_end::Origin;
use crate::cluster::network::Slot;
use crate::cluster::world::{Event, World};
use crate::mark::Mark;
use bytes::Bytes;
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use determinism::{Chance, Instant, MILLISECOND, Rng};
use replica::{Reply, Request, RequestError};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use store::{Engine, MemEngine, RoutedEngine};
use tasks::{Asked, Host, Job, Pending, SharedHost};

/// How often a client leaves, or a leader's work ends, before it goes on after a wait.
const ENDS: Chance = Chance(3_000);
/// Mean nanoseconds until a task goes on that can.
const DELAY: u64 = 50_000;
/// Mean nanoseconds that a job takes.
const JOB: u64 = MILLISECOND / 2;
/// Limit on reads of the clock between two waits. A task beyond it spins, and fails the run.
const LOOKS_MAX: u32 = 1_000_000;

/// One wait of one task.
pub(crate) type WaitId = u64;
pub(crate) type TaskId = u64;

/// What the world has to do for a task.
enum Order {
    Ask(Asked),
    Sleep(Monotonic),
    Beyond(GroupId, LogIndex),
    Work(Job),
    Call(NodeId, Bytes),
}

/// What a wait has ended with.
enum Done {
    Answer(Result<Reply, RequestError>),
    Called(Option<Bytes>),
    Time,
}

/// What tasks see of their member. The world brings it up to date before anything looks.
pub(crate) struct SimulatedHost {
    engine: Arc<RoutedEngine>,
    state: Mutex<State>,
    /// By channel. Without it, the member takes no part in those calls between members.
    answering: [OnceLock<Answering>; 2],
}

/// Whose calls a task makes and answers. Tables work without calls in some worlds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Channel {
    Services,
    Backups,
}

impl Channel {
    fn of(call: &[u8]) -> Channel {
        if call.first() == Some(&archive::CALL) { Channel::Backups } else { Channel::Services }
    }
}

/// How a member answers calls.
struct Answering {
    member: NodeId,
    answer: Box<dyn Fn(SharedHost, Bytes) -> Pending<Option<Bytes>> + Send + Sync>,
}

struct State {
    now: Monotonic,
    /// How often `now` was read since the world set it.
    looks: u32,
    wall_ms: i64,
    visible: BTreeMap<GroupId, LogIndex>,
    led: BTreeMap<GroupId, Term>,
    leaders: BTreeMap<GroupId, NodeId>,
    rng: Rng,
    waits: WaitId,
    orders: Vec<(WaitId, Order)>,
    spawned: Vec<Pending<()>>,
    done: BTreeMap<WaitId, Done>,
}

impl SimulatedHost {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The host, as those have it that keep it.
#[derive(Clone)]
struct Handle(Arc<SimulatedHost>, Channel);

/// The future of a wait.
struct Wait {
    host: Arc<SimulatedHost>,
    order: Option<Order>,
    id: WaitId,
}

impl Future for Wait {
    type Output = Done;

    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Done> {
        let host = Arc::clone(&self.host);
        let mut state = host.state();
        if let Some(order) = self.order.take() {
            state.waits += 1;
            self.id = state.waits;
            state.orders.push((self.id, order));
        }
        state.done.remove(&self.id).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Handle {
    fn answering(&self) -> Option<&Answering> {
        self.0.answering[self.1 as usize].get()
    }

    fn wait(&self, order: Order) -> Wait {
        Wait { host: Arc::clone(&self.0), order: Some(order), id: 0 }
    }

    fn pass(&self, order: Order) -> Pending<()> {
        let wait = self.wait(order);
        Box::pin(async { drop(wait.await) })
    }

    /// Begins to answer a call.
    fn called(&self, content: Bytes) -> Pending<Option<Bytes>> {
        match self.answering() {
            Some(answering) => (answering.answer)(Arc::new(self.clone()), content),
            None => Box::pin(std::future::ready(None)),
        }
    }
}

impl Host for Handle {
    fn ask(&self, asked: Asked) -> Pending<Result<Reply, RequestError>> {
        let wait = self.wait(Order::Ask(asked));
        Box::pin(async {
            match wait.await {
                Done::Answer(answer) => answer,
                Done::Called(_) | Done::Time => unreachable!("a request ends with an answer"),
            }
        })
    }

    fn applied_beyond(&self, group: GroupId, index: LogIndex) -> Pending<()> {
        self.pass(Order::Beyond(group, index))
    }

    fn sleep(&self, until: Monotonic) -> Pending<()> {
        self.pass(Order::Sleep(until))
    }

    fn work(&self, job: Job) -> Pending<()> {
        self.pass(Order::Work(job))
    }

    fn spawn(&self, task: Pending<()>) {
        self.0.state().spawned.push(task);
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(&self.0.engine) as Arc<dyn Engine>
    }

    fn visible(&self, group: GroupId) -> LogIndex {
        self.0.state().visible.get(&group).copied().unwrap_or_default()
    }

    fn leads(&self, group: GroupId) -> Option<Term> {
        self.0.state().led.get(&group).copied()
    }

    fn member(&self) -> NodeId {
        self.answering().map_or(NodeId(0), |answering| answering.member)
    }

    fn leader(&self, group: GroupId) -> Option<NodeId> {
        self.answering().and(self.0.state().leaders.get(&group).copied())
    }

    fn call(&self, member: NodeId, content: Bytes) -> Pending<Option<Bytes>> {
        if member == self.member() || self.answering().is_none() {
            return self.called(content);
        }
        let wait = self.wait(Order::Call(member, content));
        Box::pin(async {
            match wait.await {
                Done::Called(answer) => answer,
                Done::Answer(_) | Done::Time => unreachable!("a call ends as one"),
            }
        })
    }

    fn now(&self) -> Monotonic {
        let mut state = self.0.state();
        state.looks += 1;
        assert!(state.looks < LOOKS_MAX, "a task repeats something without ever waiting");
        state.now
    }

    fn wall_ms(&self) -> i64 {
        self.0.state().wall_ms
    }

    fn random(&self) -> u128 {
        let rng = &mut self.0.state().rng;
        u128::from(rng.bits()) << 64 | u128::from(rng.bits())
    }
}

/// A task. A call ends with the response for its client.
type Task = Pending<Option<Response>>;

struct Running {
    task: Task,
    /// The client that waits for it; `None` for the work of leaders.
    client: Option<usize>,
    origin: Origin,
    lifetime: Lifetime,
    is_scheduled: bool,
}

/// How long a task runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifetime {
    /// It ends when its client leaves, which can happen at any wait.
    OfClient,
    /// It ends early only with its process.
    ToItsEnd,
}

/// Tasks that other tasks have woken, through a lock or a channel.
type Woken = Arc<Mutex<Vec<TaskId>>>;

struct TaskWaker {
    task: TaskId,
    woken: Woken,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.task);
    }
}

/// The tasks of a process; lost with it.
pub(crate) struct Tasks {
    host: Arc<SimulatedHost>,

    running: BTreeMap<TaskId, Running>,
    begun: TaskId,
    woken: Woken,
    /// The task of each wait.
    waits: BTreeMap<WaitId, TaskId>,

    change_waiters: BTreeMap<WaitId, (GroupId, LogIndex)>,
    jobs: BTreeMap<WaitId, Job>,
    answers: member_calls::Answers,
    /// Those who wait for this process to answer a call of a backup.
    backup_callers: Vec<member_calls::Caller>,
    pub(crate) link: world_link::WorldLink,
    /// The terms in which the member leads.
    pub(crate) led: BTreeMap<GroupId, Term>,
    /// Groups that are read at another member.
    routed: BTreeSet<GroupId>,
}

impl Tasks {
    pub(crate) fn new(engine: &MemEngine, rng: Rng) -> Tasks {
        let state = State {
            now: Monotonic(0),
            looks: 0,
            wall_ms: 0,
            visible: BTreeMap::new(),
            led: BTreeMap::new(),
            leaders: BTreeMap::new(),
            rng,
            waits: 0,
            orders: Vec::new(),
            spawned: Vec::new(),
            done: BTreeMap::new(),
        };
        let engine = Arc::new(RoutedEngine::new(Arc::new(engine.clone())));
        let answering = Default::default();
        Tasks {
            host: Arc::new(SimulatedHost { engine, state: Mutex::new(state), answering }),

            running: BTreeMap::new(),
            begun: 0,
            woken: Woken::default(),
            waits: BTreeMap::new(),

            change_waiters: BTreeMap::new(),
            jobs: BTreeMap::new(),
            answers: member_calls::Answers::default(),
            backup_callers: Vec::new(),
            link: world_link::WorldLink::default(),
            led: BTreeMap::new(),
            routed: BTreeSet::new(),
        }
    }

    pub(crate) fn host(&self) -> SharedHost {
        Arc::new(self.handle(Channel::Services))
    }

    /// The host of cuts and of the archive.
    pub(crate) fn backup_host(&self) -> SharedHost {
        Arc::new(self.handle(Channel::Backups))
    }

    fn handle(&self, channel: Channel) -> Handle {
        Handle(Arc::clone(&self.host), channel)
    }

    /// The flow of the task that was begun last.
    pub(crate) fn newest_flow(&self) -> replica::FlowId {
        replica::FlowId(!self.begun)
    }

    /// From now on the tasks of this member call other members, and answer their calls.
    pub(crate) fn answer_calls(
        &self,
        member: NodeId,
        answer: impl Fn(SharedHost, Bytes) -> Pending<Option<Bytes>> + Send + Sync + 'static,
    ) {
        self.answer_on(Channel::Services, Answering { member, answer: Box::new(answer) });
    }

    /// The same for the calls of backups.
    pub(crate) fn answer_backups(
        &self,
        member: NodeId,
        answer: impl Fn(SharedHost, Bytes) -> Pending<Option<Bytes>> + Send + Sync + 'static,
    ) {
        self.answer_on(Channel::Backups, Answering { member, answer: Box::new(answer) });
    }

    fn answer_on(&self, channel: Channel, answering: Answering) {
        let set = self.host.answering[channel as usize].set(answering);
        assert!(set.is_ok(), "a member has one handler of calls");
    }

    /// The member has learnt who leads a group, or that it does not know.
    pub(crate) fn note_leader(&mut self, group: GroupId, leader: Option<NodeId>) {
        let leaders = &mut self.host.state().leaders;
        match leader {
            Some(leader) => _ = leaders.insert(group, leader),
            None => _ = leaders.remove(&group),
        }
    }

    /// Draws from the random stream of the process.
    pub(crate) fn chance(&self, chance: Chance) -> bool {
        self.host.state().rng.chance(chance)
    }

    /// Drops a task. Its requests go on.
    fn end(&mut self, task: TaskId) {
        self.running.remove(&task);
        let of_task = |(wait, of): (&WaitId, &TaskId)| (*of == task).then_some(*wait);
        let waits: Vec<WaitId> = self.waits.iter().filter_map(of_task).collect();
        for wait in waits {
            self.waits.remove(&wait);
            self.change_waiters.remove(&wait);
            self.jobs.remove(&wait);
            self.host.state().done.remove(&wait);
        }
    }

    /// A wait is over. Returns its task.
    fn done(&mut self, wait: WaitId, done: Done) -> Option<TaskId> {
        let task = self.waits.remove(&wait)?;
        self.host.state().done.insert(wait, done);
        Some(task)
    }
}

impl World {
    /// Begins the task that serves a call of a client.
    pub(crate) fn begin_call(
        &mut self,
        sent: &Sent,
        lifetime: Lifetime,
        call: impl Future<Output = Response> + Send + 'static,
    ) {
        self.begin_task(
            sent.slot,
            Box::pin(async { Some(call.await) }),
            Some(sent.client),
            lifetime,
        );
    }

    /// Begins work that no client waits for.
    pub(crate) fn begin_background(&mut self, slot: Slot, work: Pending<()>) {
        self.begin_task(
            slot,
            Box::pin(async {
                work.await;
                None
            }),
            None,
            Lifetime::ToItsEnd,
        );
    }

    fn begin_task(&mut self, slot: Slot, task: Task, client: Option<usize>, lifetime: Lifetime) {
        let tasks = &mut self.process(slot).tasks;
        tasks.begun += 1;
        let (id, origin) = (tasks.begun, client.map_or(Origin::Background(slot), |_| Origin::Call));
        tasks.running.insert(id, Running { task, client, origin, lifetime, is_scheduled: false });
        self.schedule_task(slot, id);
    }

    /// Lets a task go on soon, unless it has ended or is about to go on.
    fn schedule_task(&mut self, slot: Slot, task: TaskId) {
        let Some(running) = self.process(slot).tasks.running.get_mut(&task) else { return };
        if !std::mem::replace(&mut running.is_scheduled, true) {
            let delay = self.local_delay(DELAY);
            self.schedule_after(slot, task, delay);
        }
    }

    /// Draws the nanoseconds of something that takes so many on average.
    fn local_delay(&mut self, mean: u64) -> u64 {
        let is_free = self.swarm.features.contains(&crate::Feature::COUNTED_TRIPS);
        if is_free { 0 } else { self.rng.exponential(mean) }
    }

    /// Brings up to date what tasks see. False: a copy that they read is out of reach.
    pub(crate) fn refresh_host(&mut self, slot: Slot) -> bool {
        let now = self.heap.now();
        let node = &self.nodes[slot];
        let process = node.process.as_ref().expect("it runs");
        let mut visible = process.appliers.positions();
        let mut routes = Vec::new();
        let (now, wall) = (node.clock.monotonic(now), node.clock.wall(now));
        for (group, seen) in process.copies.lacking().collect::<Vec<_>>() {
            let Some(copy) = self.remote_engine(slot, group) else { return false };
            routes.push((group, copy));
            visible.insert(group, seen);
        }
        let tasks = &mut self.process(slot).tasks;
        let before = std::mem::take(&mut tasks.routed);
        for (group, copy) in routes {
            tasks.host.engine.route(group, Some(copy));
            tasks.routed.insert(group);
        }
        for group in before.difference(&tasks.routed) {
            tasks.host.engine.route(*group, None);
        }
        let mut state = tasks.host.state();
        (state.now, state.looks, state.visible) = (now, 0, visible);
        state.wall_ms = i64::try_from(wall.0).unwrap_or(i64::MAX);
        state.led.clone_from(&tasks.led);
        true
    }

    pub(crate) fn on_task(&mut self, slot: Slot, id: TaskId) {
        if !self.process(slot).tasks.running.contains_key(&id) {
            return;
        }
        if !self.refresh_host(slot) {
            // A read at another member waits for that member.
            self.marks.reach(Mark::CopyOutOfReach);
            return self.schedule_after(slot, id, 20 * MILLISECOND);
        }
        let ends = self.rng.chance(ENDS);
        let tasks = &mut self.process(slot).tasks;
        let running = tasks.running.get_mut(&id).expect("it was there before");
        running.is_scheduled = false;
        let (client, origin) = (running.client, running.origin);
        let waker = Waker::from(Arc::new(TaskWaker { task: id, woken: Arc::clone(&tasks.woken) }));
        let polled = match ends && running.lifetime == Lifetime::OfClient {
            true => Poll::Ready(None),
            false => running.task.as_mut().poll(&mut Context::from_waker(&waker)),
        };
        let (orders, spawned) = {
            let mut state = tasks.host.state();
            (std::mem::take(&mut state.orders), std::mem::take(&mut state.spawned))
        };
        for task in spawned {
            self.begin_background(slot, task);
        }
        for (wait, order) in orders {
            self.process(slot).tasks.waits.insert(wait, id);
            self.obey(slot, wait, origin, order);
        }
        if let Poll::Ready(called) = polled {
            self.process(slot).tasks.end(id);
            if let Some(client) = client {
                if called.is_none() {
                    self.marks.reach(Mark::ClientDied);
                }
                self.respond(client, called.unwrap_or(Response::Unknown));
            }
        }
        self.send_answers(slot);
        self.run_linked_operations(slot);
        self.schedule_woken(slot);
    }

    fn schedule_woken(&mut self, slot: Slot) {
        let woken = &self.process(slot).tasks.woken;
        let woken = std::mem::take(&mut *woken.lock().unwrap_or_else(PoisonError::into_inner));
        woken.into_iter().for_each(|task| self.schedule_task(slot, task));
    }

    fn schedule_after(&mut self, slot: Slot, task: TaskId, delay: u64) {
        let life = self.nodes[slot].life;
        self.heap.after(delay, Event::Task { slot, life, task });
    }

    fn obey(&mut self, slot: Slot, wait: WaitId, origin: Origin, order: Order) {
        let (now, life) = (self.heap.now(), self.nodes[slot].life);
        let time = |at: Instant| (at, Event::TaskWait { slot, life, wait });
        match order {
            Order::Ask(asked) => self.ask_for_task(slot, wait, origin, asked),
            Order::Sleep(until) => {
                let (at, event) = time(self.nodes[slot].clock.when(now, until));
                self.heap.at(at, event);
            }
            Order::Beyond(group, index) => {
                self.process(slot).tasks.change_waiters.insert(wait, (group, index));
                self.tell_tasks_of_events(slot);
            }
            Order::Call(member, content) => self.call_member(slot, wait, member, content),
            Order::Work(job) => {
                self.process(slot).tasks.jobs.insert(wait, job);
                let (at, event) = time(now.after(self.local_delay(JOB)));
                self.heap.at(at, event);
            }
        }
    }

    fn ask_for_task(&mut self, slot: Slot, wait: WaitId, origin: Origin, asked: Asked) {
        let Asked { group, caller, ask, deadline } = asked;
        let id = self.next_request();
        self.counts.operations += 1;
        // Members answer sooner than in production, where they wait for whole minutes of trouble.
        let deadline = deadline.min(self.deadline(slot));
        let caller = self.admitted(slot, group, caller);
        // As at a node, each task is a flow. Clients have the low numbers.
        let flow = replica::FlowId(!self.process(slot).tasks.waits[&wait]);

        self.submit(
            slot,
            origin,
            Request { id, flow, group, deadline, caller, ask },
            move |world, result| {
                world.counts.acknowledged += u64::from(result.is_ok());
                if matches!(result, Err(RequestError::NotCapable)) {
                    world.marks.reach(Mark::NotCapable);
                }
                world.end_wait(slot, wait, Done::Answer(result));
            },
        );
    }

    pub(crate) fn on_task_wait(&mut self, slot: Slot, wait: WaitId) {
        if let Some(job) = self.process(slot).tasks.jobs.remove(&wait) {
            if !self.refresh_host(slot) {
                self.process(slot).tasks.jobs.insert(wait, job);
                let life = self.nodes[slot].life;
                let event = Event::TaskWait { slot, life, wait };
                return self.heap.after(20 * MILLISECOND, event);
            }
            job();
        }
        self.end_wait(slot, wait, Done::Time);
    }

    fn end_wait(&mut self, slot: Slot, wait: WaitId, done: Done) {
        if let Some(task) = self.process(slot).tasks.done(wait, done) {
            self.schedule_task(slot, task);
        }
    }

    /// The member has applied something.
    pub(crate) fn tell_tasks_of_events(&mut self, slot: Slot) {
        let Some(process) = &self.nodes[slot].process else { return };
        let has_events = |(wait, (group, index)): (&WaitId, &(GroupId, LogIndex))| {
            let (applied, _) = process.appliers.chain_hash(*group)?;
            (applied.index > *index).then_some(*wait)
        };
        let waits: Vec<WaitId> =
            process.tasks.change_waiters.iter().filter_map(has_events).collect();
        for wait in waits {
            self.process(slot).tasks.change_waiters.remove(&wait);
            self.end_wait(slot, wait, Done::Time);
        }
    }

    /// A client waits no longer.
    pub(crate) fn end_call(&mut self, slot: Slot, client: usize) {
        let Some(process) = &mut self.nodes[slot].process else { return };
        let mut running = process.tasks.running.iter_mut();
        let Some((&task, own)) = running.rfind(|(_, running)| running.client == Some(client))
        else {
            return;
        };
        own.client = None;
        if own.lifetime == Lifetime::OfClient {
            process.tasks.end(task);
            self.schedule_woken(slot);
        }
    }
}
