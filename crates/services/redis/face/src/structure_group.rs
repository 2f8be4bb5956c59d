//! Structure Group: sends programs to the group that holds the keys, and reads from it.

use crate::administration::maintenance::MaintenanceState;
use crate::available::Available;
use crate::group_clock::GroupClock;
use crate::limits::{INFORMED_WITHIN, LONG_READS, OUTPUT_BYTES, QUICK_READ_FUEL, WATCHED_AT_ONCE};
use crate::slots::unserved;
use crate::thread_share::ThreadShare;
use bytes::Bytes;
use clocks::GroupId;
use memory::{Share, Shortage};
use node::{DecidedGroup, NodeHandle, wall_now};
use redis_commands::{
    Access, Answer, BROKEN, Call, Ending, Keyspace, Layout, Program, Surroundings, Watched, named,
};
use redis_slot_tasks::Unserved;
use replica::RequestError;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use store::{Proposable, StoreFailure};
use structures::frame::Stopped;
use structures::{Reader, Request};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The group that holds the keys.
pub(crate) struct StructureGroup {
    group: DecidedGroup,
    pub(crate) clock: Arc<GroupClock>,
    pub(crate) maintenance: MaintenanceState,
    /// Turns of reads that take long.
    long_reads: Arc<Semaphore>,
}

/// Figures of the keys.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) keyspaces: Vec<Keyspace>,
    /// Keys that have expired.
    pub(crate) expired: u64,
    /// The last entry that this node has applied.
    pub(crate) applied: u64,
    /// Logical bytes, as budgets count them.
    pub(crate) bytes: u64,
    pub(crate) evicted: u64,
    /// How many groups have added their figures.
    pub(crate) groups: u64,
}

impl Stored {
    /// Adds the figures of a group, but for its keyspaces.
    pub(crate) fn add(&mut self, reader: &Reader, layout: Layout) -> Result<(), StoreFailure> {
        let usage = redis_commands::usage(reader, layout)?;
        self.expired += redis_commands::expired_keys(reader)?;
        self.applied += reader.applied();
        self.bytes += usage.bytes;
        self.evicted += usage.evicted.values().sum::<u64>();
        self.groups += 1;
        Ok(())
    }
}

/// Tells a read that its client has left.
#[derive(Default)]
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A text for the client.
pub(crate) type Failed = String;

/// What came of calls that only read.
type Read = Result<Result<Ending, Failed>, StoreFailure>;

pub(crate) fn failed(error: &RequestError) -> Failed {
    match error {
        RequestError::NoSpace => format!("OOM {error}"),
        RequestError::Fenced => format!("READONLY {error}"),
        RequestError::TimedOut => {
            "ERR too few members answer in time; a write may still take effect".to_owned()
        }
        RequestError::OutcomeUnknown => {
            "ERR the write may have taken effect: its reply was lost, or leaders ended while they \
             had it"
                .to_owned()
        }
        error => format!("ERR {error}"),
    }
}

/// Opens a group for reads that must not see expired keys.
pub(crate) fn open_keys(node: &NodeHandle, group: GroupId) -> Result<Reader, StoreFailure> {
    Ok(Reader::open(node.engine(), group)?.advanced_if_restored(wall_now))
}

fn stopped(why: Stopped) -> Failed {
    match why {
        Stopped::Panicked => BROKEN.to_owned(),
        Stopped::Memory(shortage) => no_memory(shortage),
        why => format!("ERR the read was stopped: {why}"),
    }
}

fn no_memory(why: Shortage) -> Failed {
    format!("ERR no memory for the answer: {why}")
}

/// Large answers take a share of the node's memory until the client has them. Without one, the
/// client gets an error in their place.
pub(crate) fn share_for(node: &NodeHandle, ending: &mut Result<Ending, Failed>) -> Option<Share> {
    let Ok(Ending::Done(answers)) = ending else { return None };
    let bytes = answers.iter().map(Answer::weight).sum::<usize>();
    if bytes <= OUTPUT_BYTES {
        return None;
    }
    node.memory().reserve(bytes).map_err(|why| *ending = Err(no_memory(why))).ok()
}

impl Default for StructureGroup {
    fn default() -> StructureGroup {
        let long_reads = Arc::new(Semaphore::new(LONG_READS));
        let since = Request::default().needs().feature_level;
        let group = DecidedGroup::new(structures::CODE, since);
        StructureGroup {
            group,
            clock: Arc::default(),
            maintenance: MaintenanceState::default(),
            long_reads,
        }
    }
}

impl StructureGroup {
    /// The group, if there is one already.
    pub(crate) fn known(&self, node: &NodeHandle) -> Option<GroupId> {
        self.group.known(node)
    }

    /// Runs an encoded program at the leader, once.
    pub(crate) async fn run(
        &self,
        node: &NodeHandle,
        takes_space: bool,
        program: Bytes,
    ) -> Result<Ending, Failed> {
        self.try_run(node, takes_space, program).await.map_err(unserved)
    }

    /// As `run`. The error tells whether the program may have taken effect.
    pub(crate) async fn try_run(
        &self,
        node: &NodeHandle,
        takes_space: bool,
        program: Bytes,
    ) -> Result<Ending, Unserved> {
        let ending =
            self.group.run(node, self.maintenance.takes_space(takes_space), program).await?;
        Ending::decode(ending).map_err(|error| Unserved::Failed(error.to_string()))
    }

    /// Runs calls that only read. They see everything that was acknowledged before. If the future
    /// is dropped, the reading ends soon.
    pub(crate) fn read(
        &self,
        node: &NodeHandle,
        thread: &ThreadShare,
        calls: &[Call],
    ) -> impl Future<Output = Result<Ending, Failed>> {
        self.read_as(node, thread, calls, false)
    }

    /// As `read`, for calls between MULTI and EXEC.
    pub(crate) async fn read_transaction(
        &self,
        node: &NodeHandle,
        thread: &ThreadShare,
        calls: &[Call],
    ) -> Result<Ending, Failed> {
        self.read_as(node, thread, calls, true).await
    }

    async fn read_as(
        &self,
        node: &NodeHandle,
        thread: &ThreadShare,
        calls: &[Call],
        is_transaction: bool,
    ) -> Result<Ending, Failed> {
        let follows = self.known(node).is_some_and(|group| node.led_term(group).is_none());
        let group = match follows && may_share(node) {
            true => thread.barriers.pass().await?,
            false => self.caught_up(node).await?,
        };
        self.maintenance.note_reads(group, calls);
        let (mut is_quick, mut asks) = (true, false);
        for command in calls.iter().filter_map(|call| named(&call.arguments[0])) {
            is_quick &= command.is_quick();
            asks |= command.access == Access::Ask;
        }
        let is_here = node.engine().holds(group);
        let quickly = || {
            let open = || open_keys(node, group);
            let reader = thread.readers.at(node.applied(group), open)?;
            let mut beside = surroundings(is_transaction);
            if asks {
                beside.since_applied_ms = self.clock.since_applied_ms(node, group, reader.state());
            }
            reader.read(calls, &beside).map(Ok)
        };
        if is_here
            && is_quick
            && let Some(ending) = at_once(node, quickly)
        {
            return ending;
        }
        if !is_here && asks {
            let program = Program::encode(wall_ms(), &[], calls);
            return Box::pin(self.run(node, false, program)).await;
        }
        let (calls, clock) = (calls.to_vec(), Arc::clone(&self.clock));
        let read = move |node: &NodeHandle, stop: &Arc<AtomicBool>| {
            let wanted = if is_here { Vec::new() } else { redis_commands::first_records(&calls) };
            let reader = Reader::open_for(node.engine(), group, wanted)?;
            let reader = reader.advanced_if_restored(wall_now);
            let (since_applied_ms, stop) =
                (clock.since_applied_ms(node, group, &reader), Some(stop));
            let beside = Surroundings { since_applied_ms, stop, ..surroundings(is_transaction) };
            redis_commands::read(&reader, &calls, &beside).map(Ok)
        };
        Box::pin(self.answers(node, true, read)).await
    }

    /// What INFO tells of the keys. Without a majority, it is what this node knows.
    pub(crate) async fn stored(
        &self,
        node: &NodeHandle,
        available: Arc<Available>,
    ) -> Result<Stored, Failed> {
        let caught_up = timeout(INFORMED_WITHIN, self.caught_up(node)).await;
        let group = match (caught_up, self.known(node)) {
            (Ok(Ok(group)), _) | (_, Some(group)) => group,
            (Ok(Err(why)), None) => return Err(why),
            (Err(_), None) => return Err("ERR this node knows no keys yet".to_owned()),
        };
        let is_long = !node.engine().holds(group);
        let read = move |node: &NodeHandle| {
            let reader = Reader::open(node.engine(), group)?;
            let mut found = redis_commands::keyspaces(&reader)?;
            for (index, count) in available.keys(node)? {
                found[usize::from(index)] = Keyspace { keys: count.keys, expiring: count.expiring };
            }
            let mut stored = Stored { keyspaces: found, ..Stored::default() };
            stored.add(&reader, Layout::Databases).map(|()| stored)
        };
        self.framed(node, is_long, read).await
    }

    /// The states of keys for WATCH.
    pub(crate) async fn stamps(
        &self,
        node: &NodeHandle,
        database: u8,
        keys: &[Bytes],
    ) -> Result<Vec<Watched>, Failed> {
        let group = self.caught_up(node).await?;
        let keys = keys.to_vec();
        let is_long = !node.engine().holds(group) || keys.len() > WATCHED_AT_ONCE;
        let read = move |node: &NodeHandle| {
            redis_commands::stamps(&open_keys(node, group)?, database, &keys)
        };
        self.framed(node, is_long, read).await
    }

    /// Runs calls that only read in a frame. Their answers keep a share of the node's memory while
    /// they wait for the client's thread.
    pub(crate) async fn answers(
        &self,
        node: &NodeHandle,
        is_long: bool,
        read: impl Fn(&NodeHandle, &Arc<AtomicBool>) -> Read + Send + 'static,
    ) -> Result<Ending, Failed> {
        if !is_long && let Some(ending) = at_once(node, || read(node, &Arc::default())) {
            return ending;
        }
        let node = node.clone();
        let framed = move |stop: &Arc<AtomicBool>| {
            let ran = node.read_budget().until(Arc::clone(stop)).run(|| read(&node, stop));
            let mut ending = match ran {
                Ok(read) => read.unwrap_or_else(|error| Err(format!("ERR {error}"))),
                Err(Stopped::Fuel | Stopped::Time | Stopped::Memory(Shortage::Own(_))) => {
                    Ok(Ending::TooLarge)
                }
                Err(why) => Err(stopped(why)),
            };
            let share = share_for(&node, &mut ending);
            (ending, share)
        };
        self.apart(true, framed).await?.0
    }

    /// Runs a read with a small result in a frame.
    async fn framed<T: Send + 'static>(
        &self,
        node: &NodeHandle,
        is_long: bool,
        read: impl FnOnce(&NodeHandle) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<T, Failed> {
        let node = node.clone();
        let framed = move |stop: &Arc<AtomicBool>| {
            node.read_budget().until(Arc::clone(stop)).run(|| read(&node))
        };
        let read = self.apart(is_long, framed).await?.map_err(stopped)?;
        read.map_err(|error| format!("ERR {error}"))
    }

    /// Reads at once, or on another thread if it takes long, so that the other clients of this one
    /// need not wait. Some threads are left for password checks.
    async fn apart<T: Send + 'static>(
        &self,
        is_long: bool,
        read: impl FnOnce(&Arc<AtomicBool>) -> T + Send + 'static,
    ) -> Result<T, Failed> {
        if !is_long {
            return Ok(read(&Arc::default()));
        }
        let turn = Arc::clone(&self.long_reads).acquire_owned().await;
        let turn = turn.map_err(|why| format!("ERR {why}"))?;
        let stop = StopOnDrop::default();
        let told = Arc::clone(&stop.0);
        let read = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            read(&told)
        });
        read.await.map_err(|why| format!("ERR {why}"))
    }

    /// Returns once this node has everything that was acknowledged before the call.
    pub(crate) async fn caught_up(&self, node: &NodeHandle) -> Result<GroupId, Failed> {
        self.group.caught_up(node).await.map_err(|error| match error {
            RequestError::TimedOut => {
                "ERR this cannot be read now: too few nodes answer".to_owned()
            }
            error => failed(&error),
        })
    }
}

/// Whether a call may share its request to the cluster with other calls. A trace records only the
/// requests that its own call makes.
pub(crate) fn may_share(node: &NodeHandle) -> bool {
    !node.exports_traces()
}

/// Reads on this thread. `None`: that takes too long here.
fn at_once(node: &NodeHandle, read: impl FnOnce() -> Read) -> Option<Result<Ending, Failed>> {
    match node.read_budget().with_fuel(QUICK_READ_FUEL).run(read) {
        Ok(Ok(Ok(Ending::TooLarge))) | Err(Stopped::Fuel) => None,
        Ok(read) => Some(read.unwrap_or_else(|error| Err(format!("ERR {error}")))),
        Err(why) => Some(Err(stopped(why))),
    }
}

/// Of a read that cannot be stopped, and does not tell how long keys live.
pub(crate) fn surroundings(is_transaction: bool) -> Surroundings<'static> {
    let seed = RandomState::new().build_hasher().finish();
    Surroundings { wall_ms: wall_ms(), seed, is_transaction, ..Surroundings::default() }
}

/// The date in milliseconds.
pub(crate) fn wall_ms() -> u64 {
    now().as_millis() as u64
}

/// The wall clock. It only turns dates into durations, and back.
pub(crate) fn now() -> std::time::Duration {
    node::wall_since_epoch()
}
