//! The names of records (docs/internals/formats.md, Workflows). A namespace is a database of
//! `structures::Space`, and a run is a structure in it.

use bytes::{BufMut, Bytes, BytesMut};
use structures::Space;

/// Structures that are no runs. Runs have smaller numbers.
const QUEUES: u64 = u64::MAX;
const VISIBLE: u64 = u64::MAX - 1;
const SEARCH_INDEX: u64 = u64::MAX - 2;

/// What a record of a run is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Part {
    Run = 0,
    /// By the first event's id.
    Events = 1,
    /// By the id of the event that scheduled it.
    Activity = 2,
    /// By its id, as text.
    Timer = 3,
    /// By the id of the event that initiated it.
    Child = 4,
    /// Events that wait for the end of a workflow task, by their order.
    Buffered = 5,
    /// Questions to workers, by their numbers.
    Query = 6,
    /// By the activity's id, as text: the id of the event that scheduled it.
    ActivityId = 7,
    /// By the update's id, as text.
    Update = 8,
    /// Signals of other runs that are held back, by their order. From feature level 5 on.
    Held = 9,
    /// Of a batch operation, whose number stands in the place of a run's. From feature level 6 on.
    BatchRequest = 10,
    /// The number of a run that a batch operation has still to change.
    BatchTarget = 11,
}

/// What a deadline is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Due {
    /// A worker has had its time, or nobody has taken the task from the worker's own queue.
    Task = 1,
    /// The run or its whole execution has had its time.
    Run = 2,
    /// Its first workflow task begins.
    Begin = 3,
    Timer = 4,
    /// An activity has had its time or is tried again.
    Activity = 5,
    /// A closed run is forgotten.
    Forget = 6,
    /// What a run does to others and did not fit into an earlier decision.
    Effect = 7,
    /// Nobody has answered a question.
    Query = 8,
    /// A schedule fires. Its number stands in the place of a run's.
    Schedule = 9,
    /// A task queue may give out tasks again.
    Queue = 10,
    /// More tasks of a deployment wait for the wrong workers.
    Deployment = 11,
    /// The record that the deadline names is deleted once the run is gone. From feature level 5 on.
    Expiry = 12,
    /// More activities of a closed run are removed. From feature level 5 on.
    Leftovers = 13,
    /// A batch operation takes its next step, or is forgotten. From feature level 6 on.
    Batch = 14,
    /// More runs are added to the search index. The id is their namespace.
    Backfill = 15,
    /// More deadlines and queue limits of a deleted namespace, which is the id, are removed.
    Purge = 16,
}

fn named(space: Space, namespace: u32) -> BytesMut {
    let mut name = BytesMut::with_capacity(32);
    name.put_u8(space as u8);
    name.put_u32(namespace);
    name
}

/// The last run of a workflow id.
pub(crate) fn current(namespace: u32, workflow: &str) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(1);
    name.put_slice(workflow.as_bytes());
    name.freeze()
}

/// A schedule.
pub(crate) fn schedule(namespace: u32, id: &str) -> Bytes {
    let mut name = BytesMut::from(&schedules(namespace)[..]);
    name.put_slice(id.as_bytes());
    name.freeze()
}

/// The schedules of a namespace begin with this.
pub(crate) fn schedules(namespace: u32) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(2);
    name.freeze()
}

/// A deployment of workers.
pub(crate) fn deployment(namespace: u32, name: &str) -> Bytes {
    [&deployments(namespace), name.as_bytes()].concat().into()
}

/// The deployments of a namespace begin with this.
pub(crate) fn deployments(namespace: u32) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(3);
    name.freeze()
}

/// The name of the deployment that a task queue belongs to.
pub(crate) fn deployed_queue(namespace: u32, queue: &str) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(4);
    name.put_slice(queue.as_bytes());
    name.freeze()
}

/// An older request to a chain of runs or to a schedule, by the number of the first run or of the
/// schedule.
pub(crate) fn request(namespace: u32, receiver: u64, id: &str) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(5);
    name.put_u64(receiver);
    name.put_slice(id.as_bytes());
    name.freeze()
}

/// The request that has started an earlier chain of a workflow's runs.
pub(crate) fn earlier_start(namespace: u32, workflow: &str, id: &str) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(6);
    name.put_u16(workflow.len() as u16);
    name.put_slice(workflow.as_bytes());
    name.put_slice(id.as_bytes());
    name.freeze()
}

/// How the last runs of a schedule have ended, by its number. From feature level 5 on.
pub(crate) fn last_outcome(namespace: u32, schedule: u64) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(7);
    name.put_u64(schedule);
    name.freeze()
}

/// The last heartbeat of a worker, by its instance key. From feature level 5 on.
pub(crate) fn worker(namespace: u32, instance: &str) -> Bytes {
    [&workers(namespace), instance.as_bytes()].concat().into()
}

/// The workers of a namespace begin with this.
pub(crate) fn workers(namespace: u32) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(8);
    name.freeze()
}

/// A worker that has said that it ends. From feature level 5 on.
pub(crate) fn ended_worker(namespace: u32, instance: &str) -> Bytes {
    let mut name = named(Space::Keys, namespace);
    name.put_u8(9);
    name.put_slice(instance.as_bytes());
    name.freeze()
}

/// A batch operation. From feature level 6 on.
pub(crate) fn batch(namespace: u32, job_id: &str) -> Bytes {
    [&named(Space::Keys, namespace)[..], &[10], job_id.as_bytes()].concat().into()
}

/// The job ids of batch operations begin with this: the running ones first, the latest first.
pub(crate) fn batches(namespace: u32) -> Bytes {
    [&named(Space::Keys, namespace)[..], &[11]].concat().into()
}

pub(crate) fn running_batches(namespace: u32) -> Bytes {
    [&batches(namespace)[..], &[0]].concat().into()
}

/// The limits of all task queues begin with this.
pub(crate) const LIMITS: &[u8] = &[Space::Counters as u8, b'q'];

pub(crate) fn limits(namespace: u32, queue: &str) -> Bytes {
    [LIMITS, &namespace.to_be_bytes(), queue.as_bytes()].concat().into()
}

/// The attempts that are in flight at queues with limits begin with this.
pub(crate) const IN_FLIGHT: &[u8] = &[Space::Counters as u8, b'f'];

pub(crate) fn in_flight(stamp: u64) -> Bytes {
    [IN_FLIGHT, &stamp.to_be_bytes()].concat().into()
}

/// All records of one kind of a run begin with this.
pub(crate) fn parts(namespace: u32, run: u64, part: Part) -> Bytes {
    let mut name = named(Space::Elements, namespace);
    name.put_u64(run);
    name.put_u8(part as u8);
    name.freeze()
}

pub(crate) fn part(namespace: u32, run: u64, part: Part, id: u64) -> Bytes {
    let mut name = BytesMut::from(&parts(namespace, run, part)[..]);
    if part != Part::Run {
        name.put_u64(id);
    }
    name.freeze()
}

/// As [`part`], by a text.
pub(crate) fn part_by_text(namespace: u32, run: u64, part: Part, id: &str) -> Bytes {
    let mut name = BytesMut::from(&parts(namespace, run, part)[..]);
    name.put_slice(id.as_bytes());
    name.freeze()
}

/// The number at the end of a name.
pub(crate) fn last_number(name: &[u8]) -> u64 {
    name.last_chunk().map_or(0, |number| u64::from_be_bytes(*number))
}

/// A deleted run, whose records go in the background.
pub(crate) fn deleted(namespace: u32, run: u64) -> Bytes {
    let mut name = named(Space::Deleted, namespace);
    name.put_u64(run);
    name.freeze()
}

/// A deleted namespace, whose records go in the background. From feature level 6 on.
pub(crate) fn deleted_namespace(namespace: u32) -> Bytes {
    named(Space::Deleted, namespace).freeze()
}

/// What stays of a deleted namespace.
pub(crate) fn tombstone(namespace: u32) -> Bytes {
    [GREATEST_DELETED, &namespace.to_be_bytes()].concat().into()
}

/// The greatest number of a deleted namespace.
pub(crate) const GREATEST_DELETED: &[u8] = &[Space::Counters as u8, b'd'];

/// A deadline of a run, at a date in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DueAt {
    pub(crate) at_ms: u64,
    pub(crate) namespace: u32,
    pub(crate) run: u64,
    pub(crate) due: Due,
    pub(crate) id: u64,
}

impl DueAt {
    pub(crate) fn name(&self) -> Bytes {
        let mut name = BytesMut::with_capacity(30);
        name.put_u8(Space::Deadlines as u8);
        name.put_u64(self.at_ms);
        name.put_u32(self.namespace);
        name.put_u64(self.run);
        name.put_u8(self.due as u8);
        name.put_u64(self.id);
        name.freeze()
    }

    /// `None` if it is none.
    pub(crate) fn read(name: &[u8]) -> Option<DueAt> {
        let (_, rest) = name.split_first()?;
        let (at_ms, rest) = rest.split_first_chunk()?;
        let (namespace, rest) = rest.split_first_chunk()?;
        let (run, rest) = rest.split_first_chunk()?;
        let (due, rest) = rest.split_first()?;
        let due = match due {
            1 => Due::Task,
            2 => Due::Run,
            3 => Due::Begin,
            4 => Due::Timer,
            5 => Due::Activity,
            6 => Due::Forget,
            7 => Due::Effect,
            8 => Due::Query,
            9 => Due::Schedule,
            10 => Due::Queue,
            11 => Due::Deployment,
            12 => Due::Expiry,
            13 => Due::Leftovers,
            14 => Due::Batch,
            15 => Due::Backfill,
            16 => Due::Purge,
            _ => return None,
        };
        Some(DueAt {
            at_ms: u64::from_be_bytes(*at_ms),
            namespace: u32::from_be_bytes(*namespace),
            run: u64::from_be_bytes(*run),
            due,
            id: u64::from_be_bytes(rest.try_into().ok()?),
        })
    }
}

/// The deadlines up to a date, as bounds of a scan.
pub(crate) fn deadlines_until(at_ms: u64) -> (Bytes, Bytes) {
    let mut to = BytesMut::with_capacity(9);
    to.put_u8(Space::Deadlines as u8);
    to.put_u64(at_ms.saturating_add(1));
    (Bytes::from_static(&[Space::Deadlines as u8]), to.freeze())
}

/// What a queue holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub(crate) enum Line {
    WorkflowTasks = 0,
    WorkflowWorkers = 1,
    ActivityTasks = 2,
    ActivityWorkers = 3,
}

/// Everything that waits in a line of a task queue begins with this. The rest is a number.
pub(crate) fn line(namespace: u32, queue: &str, line: Line) -> Bytes {
    let mut name = named(Space::Order, namespace);
    name.put_u64(QUEUES);
    name.put_u16(queue.len() as u16);
    name.put_slice(queue.as_bytes());
    name.put_u8(line as u8);
    name.freeze()
}

pub(crate) fn in_line(line: &[u8], number: u64) -> Bytes {
    let mut name = BytesMut::with_capacity(line.len() + 8);
    name.put_slice(line);
    name.put_u64(number);
    name.freeze()
}

/// The summaries of runs begin with this. The rest is a `search::Position`.
pub(crate) fn all_visible(namespace: u32) -> Bytes {
    let mut name = named(Space::Order, namespace);
    name.put_u64(VISIBLE);
    name.freeze()
}

/// The entries of the search index begin with this. From feature level 6 on.
pub(crate) fn search_index(namespace: u32) -> Bytes {
    let mut name = named(Space::Order, namespace);
    name.put_u64(SEARCH_INDEX);
    name.freeze()
}

/// Whether the search index has all runs.
pub(crate) const INDEX_STATE: &[u8] = &[Space::Counters as u8, b'i'];

/// The last round of starts from SQL.
pub(crate) const SQL_ROUND: &[u8] = &[Space::Counters as u8, b'o'];

/// All notices begin with this.
pub(crate) const NOTICES: &[u8] = &[Space::Counters as u8, b'n'];

/// What members are told by a decision.
pub(crate) fn notice(decision: u64) -> Bytes {
    [NOTICES, &decision.to_be_bytes()].concat().into()
}

/// All tasks of deleted notices that their member had not heard begin with this.
pub(crate) const UNHEARD: &[u8] = &[Space::Counters as u8, b'u'];

pub(crate) fn unheard(decision: u64) -> Bytes {
    [UNHEARD, &decision.to_be_bytes()].concat().into()
}

/// A registered namespace.
pub(crate) fn namespace(name: &str) -> Bytes {
    [NAMESPACES, name.as_bytes()].concat().into()
}

pub(crate) const NAMESPACES: &[u8] = &[Space::Counters as u8, b's'];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_are_read_as_written() {
        let due = DueAt { at_ms: 7, namespace: 1, run: 9, due: Due::Activity, id: 5 };
        assert_eq!(DueAt::read(&due.name()), Some(due));
        assert_eq!(DueAt::read(&due.name()[..20]), None);
        let (from, to) = deadlines_until(7);
        assert!(from <= due.name() && due.name() < to);
        assert!(deadlines_until(6).1 <= due.name());
    }
}
