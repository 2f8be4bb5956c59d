//! A simulated process as the host of rooms (`crdt_documents`). Reads and jobs take time, so that
//! other things happen between the steps of a room.

use super::super::gossip_host::GossipHost;
use super::super::keeper_host::Input;
use super::super::member::member_at;
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::mark::Mark;
use clocks::{Monotonic, NodeId};
use crdt_available_tasks::{Clock, Databases, Host as _, Notice, Pending, Words, check_answers};
use crdt_documents::wire::Access;
use crdt_documents::{
    Admission, Closing, DocumentId, Event, Gate, Host, Job, JobFailure, JobKind, JobOutput, Rooms,
    StartTask,
};
use determinism::MILLISECOND;
use memory::Pool;
use redis_commands::{Answer, AvailableProgram, Call, Ending, Surroundings};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use store::Engine;
use tokio::sync::{broadcast, oneshot};

/// The rooms of a process.
#[derive(Clone)]
pub(super) struct ProcessRooms {
    pub(super) rooms: Arc<Rooms>,
    /// Reads and jobs that are under way.
    busy: Arc<AtomicUsize>,
}

impl ProcessRooms {
    /// The process must have opened its available databases.
    pub(super) fn of(world: &mut World, slot: Slot) -> ProcessRooms {
        let sizes = super::editors(world).sizes;
        let gossip = member_at(world, slot).expect("it is open").host.clone();
        let known = world.process(slot).workloads.of::<Option<ProcessRooms>>();
        let open = || {
            let (busy, memory) = (Arc::default(), Arc::new(Pool::new(usize::MAX)));
            let host = RoomHost { gossip, memory, busy: Arc::clone(&busy) };
            ProcessRooms { rooms: Rooms::new(host, sizes), busy }
        };
        known.get_or_insert_with(open).clone()
    }

    /// Whether the rooms have passed on all that they were told of.
    pub(super) fn is_idle(&self) -> bool {
        self.busy.load(Ordering::Relaxed) == 0
    }
}

#[derive(Clone)]
struct RoomHost {
    gossip: GossipHost,
    memory: Arc<Pool>,
    busy: Arc<AtomicUsize>,
}

/// Counts in `busy` until it is dropped.
struct Busy(Arc<AtomicUsize>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl RoomHost {
    /// Does some work after a random time with this mean.
    fn later<T>(&self, mean: u64, work: impl FnOnce() -> T + Send + 'static) -> Pending<T> {
        self.busy.fetch_add(1, Ordering::Relaxed);
        let (busy, host) = (Busy(Arc::clone(&self.busy)), self.clone());
        let length = self.ask_world(move |world, _| world.rng.exponential(mean));
        Box::pin(async move {
            host.sleep(Duration::from_nanos(length.await)).await;
            drop(busy);
            work()
        })
    }

    fn ask_world<T: Send + 'static>(
        &self,
        ask: impl FnOnce(&mut World, Slot) -> T + Send + 'static,
    ) -> Pending<T> {
        let (sender, answer) = oneshot::channel();
        self.gossip.order(|world, slot| drop(sender.send(ask(world, slot))));
        Box::pin(async { answer.await.expect("a task runs only while its orders are carried out") })
    }
}

pub(super) fn read(engine: &Arc<dyn Engine>, now: Monotonic, call: Call) -> Result<Answer, String> {
    let reader = crdt_merging::Reader::open(engine, now).expect("memory does not fail");
    if !reader.is_ready {
        return Err(crdt_available::refusals::NO_COPY.to_owned());
    }
    match redis_commands::read_available(&reader, &[call], &Surroundings::default()) {
        Ok(Ending::Done(mut answers)) => Ok(answers.remove(0)),
        other => unreachable!("a small read ends with {other:?}"),
    }
}

impl Databases for RoomHost {
    fn is_declared(&self, database: u8) -> Pending<bool> {
        self.ask_world(move |world, slot| is_declared(world, slot, database))
    }

    fn read(&self, database: u8, arguments: Words) -> Pending<Result<Answer, String>> {
        let gossip = self.gossip.clone();
        self.later(MILLISECOND, move || {
            read(&gossip.engine(), gossip.now(), Call { database, arguments })
        })
    }

    fn change(&self, database: u8, commands: Vec<Words>) -> Pending<Result<(), String>> {
        let calls = commands.into_iter().map(|arguments| Call { database, arguments });
        let (program, gossip) = (AvailableProgram::new(calls.collect()), self.gossip.clone());
        let copies = self.ask_world(move |world, slot| {
            usize::from(member_at(world, slot).expect("it runs").databases[&database].copies)
        });
        Box::pin(async move {
            let (program, copies) = (program.chained(), copies.await);
            let ran = gossip.request(|done| Input::Run { program, copies, done }).await;
            check_answers(ran.ok_or("ERR the keeper has ended")??.answers)
        })
    }

    fn notices(&self) -> Pending<broadcast::Receiver<Notice>> {
        self.ask_world(|world, slot| member_at(world, slot).expect("it runs").keeper.notices())
    }
}

pub(super) fn is_declared(world: &mut World, slot: Slot, database: u8) -> bool {
    member_at(world, slot).is_some_and(|member| member.databases.contains_key(&database))
}

impl Clock for RoomHost {
    fn now(&self) -> Monotonic {
        self.gossip.now()
    }

    fn sleep(&self, length: Duration) -> Pending<()> {
        self.gossip.sleep(length)
    }
}

impl Host for RoomHost {
    fn member(&self) -> NodeId {
        self.gossip.member()
    }

    fn others(&self) -> Vec<NodeId> {
        self.gossip.members().value.into_iter().filter(|one| *one != self.member()).collect()
    }

    fn databases(&self) -> &dyn Databases {
        self
    }

    fn memory(&self) -> &Arc<Pool> {
        &self.memory
    }

    fn spawn(&self, mut start: StartTask) {
        self.gossip.spawn(start());
    }

    fn run(&self, job: Job) -> Pending<Result<JobOutput, JobFailure>> {
        let compacts = matches!(job.kind, JobKind::Join | JobKind::Rebuild);
        self.later(if compacts { 80 } else { 8 } * MILLISECOND, move || Ok(job.run()))
    }

    fn report(&self, _: &DocumentId, event: Event<'_>) {
        if let Event::Call { name: Event::COMPACT, has_failed: false, .. } = event {
            self.gossip.order(|world, _| world.marks.reach(Mark::DocumentCompacted));
        }
    }
}

/// Authentication is off.
pub(super) struct OpenGate;

impl Gate for OpenGate {
    fn admit(&self, _: &DocumentId, _: &str) -> Result<Admission, Closing> {
        Ok(Admission { access: Access::Write, time_left: Duration::MAX })
    }
}
