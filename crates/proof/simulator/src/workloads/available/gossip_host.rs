//! A simulated process as the host of gossip (`crdt_available_tasks`).
//!
//! These tasks do not run on `task_host`: they read no group, so they go on while the copies of all
//! groups are out of reach. A task leaves orders, which the world carries out once the task waits.

use super::keeper_host::{self, Input, KeeperHost};
use super::member::member_at;
use super::questions;
use crate::cluster::network::Slot;
use crate::cluster::world::{Phase, World};
use crate::feature::Feature;
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use crdt_available_tasks::{Clock, Host, Pending, Reach, Watched};
use crdt_merging::limits::ANSWER_BYTES;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use store::Engine;
use tokio::sync::oneshot;

/// What the world has to do for a task of the process in a slot.
type Order = Box<dyn FnOnce(&mut World, Slot) + Send>;

#[derive(Clone)]
pub(super) struct GossipHost(Arc<Shared>);

struct Shared {
    member: NodeId,
    log: u64,
    engine: Arc<dyn Engine>,
    reach: Reach,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    now: Monotonic,
    answer_bytes: usize,
    members: Published<Vec<NodeId>>,
    version: Published<u64>,
    orders: Vec<Order>,
}

/// A value, and the tasks that wait for its next change.
#[derive(Default)]
struct Published<T> {
    value: T,
    waiting: Vec<oneshot::Sender<()>>,
}

impl<T: Clone + PartialEq> Published<T> {
    fn watch(&mut self) -> Watched<T> {
        let (sender, changed) = oneshot::channel();
        self.waiting.retain(|sender| !sender.is_closed());
        self.waiting.push(sender);
        Watched { value: self.value.clone(), changed: until_dropped(changed) }
    }

    fn set(&mut self, value: T) {
        if value != self.value {
            self.value = value;
            self.waiting.clear();
        }
    }
}

fn until_dropped(receiver: oneshot::Receiver<()>) -> Pending<()> {
    Box::pin(async { _ = receiver.await })
}

impl GossipHost {
    pub(super) fn new(world: &mut World, slot: Slot, engine: Arc<dyn Engine>) -> GossipHost {
        // With small answers, a comparison takes many of them.
        let answer_bytes = match world.swarm.features.contains(&Feature::SHORT_LOGS) {
            true => world.rng.pick(&[50, 200, 400]),
            false => world.rng.pick(&[1_000, ANSWER_BYTES]),
        };
        GossipHost(Arc::new(Shared {
            member: world.nodes[slot].id,
            log: world.rng.bits().max(1),
            engine,
            reach: Reach::default(),
            state: Mutex::new(State { answer_bytes, ..State::default() }),
        }))
    }

    pub(super) fn set_members(&self, members: Vec<NodeId>) {
        self.state().members.set(members);
    }

    pub(super) fn set_version(&self, version: u64) {
        self.state().version.set(version);
    }

    pub(super) fn order(&self, order: impl FnOnce(&mut World, Slot) + Send + 'static) {
        self.state().orders.push(Box::new(order));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clock for GossipHost {
    fn now(&self) -> Monotonic {
        self.state().now
    }

    fn sleep(&self, length: Duration) -> Pending<()> {
        let (until, (sender, over)) = (self.now().after(length), oneshot::channel());
        self.order(move |world, slot| {
            if sender.is_closed() {
                return;
            }
            let now = world.heap.now();
            let delay = world.nodes[slot].clock.when(now, until).0 - now.0;
            world.in_process(slot, delay, move |world| {
                if sender.send(()).is_ok() {
                    run_tasks(world, slot);
                }
            });
        });
        until_dropped(over)
    }
}

impl Host for GossipHost {
    type KeeperHost = KeeperHost;

    fn member(&self) -> NodeId {
        self.0.member
    }

    fn members(&self) -> Watched<Vec<NodeId>> {
        self.state().members.watch()
    }

    fn version(&self) -> Watched<u64> {
        self.state().version.watch()
    }

    fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(&self.0.engine)
    }

    fn log(&self) -> u64 {
        self.0.log
    }

    fn answer_bytes(&self) -> usize {
        self.state().answer_bytes
    }

    fn reach(&self) -> &Reach {
        &self.0.reach
    }

    fn spawn(&self, task: Pending<()>) {
        self.order(|world, slot| member_at(world, slot).expect("it runs").tasks.begin(task));
    }

    fn ask(&self, member: NodeId, question: Bytes) -> Pending<Option<Bytes>> {
        let (sender, answer) = oneshot::channel();
        self.order(move |world, slot| questions::ask(world, slot, member, &question, sender));
        Box::pin(async { answer.await.ok() })
    }

    fn send(&self, input: Input) -> Pending<bool> {
        self.order(|world, slot| keeper_host::send(world, slot, input));
        Box::pin(std::future::ready(true))
    }

    fn request<T: Send + 'static>(
        &self,
        input: impl FnOnce(oneshot::Sender<T>) -> Input,
    ) -> Pending<Option<T>> {
        let (sender, reply) = oneshot::channel();
        let sent = self.send(input(sender));
        Box::pin(async {
            sent.await;
            reply.await.ok()
        })
    }

    fn title_of(&self, member: NodeId) -> String {
        member.to_string()
    }
}

/// The tasks of a process, by their numbers.
#[derive(Default)]
pub(super) struct Tasks {
    running: BTreeMap<u64, Task>,
    begun: u64,
    woken: Woken,
}

struct Task {
    future: Pending<()>,
    waker: Waker,
}

#[derive(Clone, Default)]
struct Woken(Arc<Mutex<BTreeSet<u64>>>);

impl Woken {
    fn tasks(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct TaskWaker {
    task: u64,
    woken: Woken,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.woken.tasks().insert(self.task);
    }
}

impl Tasks {
    fn begin(&mut self, future: Pending<()>) {
        self.begun += 1;
        let waker = Arc::new(TaskWaker { task: self.begun, woken: self.woken.clone() });
        let waker = Waker::from(waker);
        waker.wake_by_ref();
        self.running.insert(self.begun, Task { future, waker });
    }

    /// Returns whether any task was woken.
    fn poll_woken(&mut self) -> bool {
        let woken = std::mem::take(&mut *self.woken.tasks());
        for number in &woken {
            if let Some(Task { future, waker }) = self.running.get_mut(number)
                && future.as_mut().poll(&mut Context::from_waker(waker)).is_ready()
            {
                self.running.remove(number);
            }
        }
        !woken.is_empty()
    }
}

/// Runs the tasks of a process until all of them wait, and carries out their orders.
pub(super) fn run_tasks(world: &mut World, slot: Slot) {
    let now = world.nodes[slot].clock.monotonic(world.heap.now());
    let is_healed = world.phase != Phase::Safety;
    while let Some(member) = member_at(world, slot) {
        {
            let mut state = member.host.state();
            state.now = now;
            if is_healed {
                // Small answers on slow links would not catch up in time.
                state.answer_bytes = ANSWER_BYTES;
            }
        }
        let has_run = member.tasks.poll_woken();
        let orders = std::mem::take(&mut member.host.state().orders);
        if !has_run && orders.is_empty() {
            return;
        }
        orders.into_iter().for_each(|order| order(world, slot));
    }
}
