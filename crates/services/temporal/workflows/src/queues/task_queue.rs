//! Task Queue: tasks that wait for workers, and workers that wait for tasks, in the order of their
//! priority and arrival. Both are records, so a new leader knows them.

use crate::exchange::{Answer, Ask};
use crate::failure::Result;
use crate::limits::MEMBER_SILENCE;
use crate::names::{Line, in_line, last_number, line};
use crate::notices::Posted;
use crate::queues::limit_memory::{LimitChanges, LimitMemory};
use crate::queues::priority::Priority;
use crate::records::{QueuedTask, QueuedWorker, TaskRecord};
use crate::runs::workflow_task;
use crate::work::Work;
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use store::StoreFailure;
use structures::{Change, Reader, Space};

/// Lines whose beginning is remembered.
const FRONTS_MAX: usize = 10_000;
/// A worker that did not ask its own queue for so long has gone.
const WORKER_SILENCE: Duration = Duration::from_secs(10);
/// Tasks of a worker that ends which others get at once.
const HANDED_ON_MAX: usize = 1000;
/// When a worker has asked last that says that it ends.
const ENDED: Monotonic = Monotonic(0);

/// For each priority of a line, a place before which nothing waits. At the end of its range, the
/// priority has no task. So unused priorities cost no scan.
type Fronts = [u64; Priority::ALL.len()];

/// What a leader remembers of queues. All of it can be forgotten.
#[derive(Debug, Default)]
pub(crate) struct QueueMemory {
    /// Passing deleted records takes long.
    fronts: BTreeMap<Bytes, Fronts>,
    /// Members at which workers wait, by the numbers of their starts.
    faces: BTreeMap<u64, Face>,
    /// When somebody asked a line for tasks last.
    asked: BTreeMap<Bytes, Monotonic>,
    /// No deadline has a smaller name. As with `fronts`, deleted ones lie before it.
    first_due: Bytes,
    pub(crate) limits: LimitMemory,
    since: Monotonic,
    /// See [`Ask::cluster`].
    cluster: u64,
}

#[derive(Debug)]
struct Face {
    member: u64,
    /// When it has asked last.
    heard: Monotonic,
    /// See [`Ask::seen`].
    seen: u64,
}

impl QueueMemory {
    pub(crate) fn begin(
        &mut self,
        reader: &Reader,
        now: Monotonic,
    ) -> std::result::Result<(), StoreFailure> {
        let limits = LimitMemory::open(reader, now)?;
        *self = QueueMemory { limits, since: now, cluster: self.cluster, ..QueueMemory::default() };
        Ok(())
    }

    pub(crate) fn hear(&mut self, ask: &Ask, now: Monotonic) {
        if ask.cluster != 0 {
            self.cluster = ask.cluster;
        }
        self.faces.retain(|_, face| !ask.absent.contains(&face.member));
        self.faces.insert(ask.face, Face { member: ask.member, heard: now, seen: ask.seen });
        if self.faces.len() > FRONTS_MAX {
            self.faces.retain(|_, face| now.since(face.heard) < MEMBER_SILENCE);
        }
    }

    /// Learns from a decision that is logged, and from what it changes.
    pub(crate) fn learn(&mut self, learned: Learned, changes: &[Change], now: Monotonic) {
        if let Some(first) = learned.first_due {
            self.first_due = first;
        }
        let is_set = |(name, new): &&Change| name[0] == Space::Deadlines as u8 && new.is_some();
        let first_set = changes.iter().filter(is_set).map(|(name, _)| name).min();
        if let Some(first) = first_set.filter(|first| **first < self.first_due) {
            self.first_due = Bytes::copy_from_slice(first);
        }
        if self.fronts.len() > FRONTS_MAX {
            self.fronts.clear();
        }
        if self.asked.len() > FRONTS_MAX {
            self.asked.clear();
        }
        self.fronts.extend(learned.fronts);
        self.asked.extend(learned.asked);
        self.limits.learn(learned.limits, now);
    }
}

/// What a decision has learned of queues, if it counts.
#[derive(Debug, Default)]
pub(crate) struct Learned {
    fronts: BTreeMap<Bytes, Fronts>,
    asked: BTreeMap<Bytes, Monotonic>,
    /// Where the next search for deadlines begins.
    pub(crate) first_due: Option<Bytes>,
    pub(crate) posted: Posted,
    pub(crate) limits: LimitChanges,
}

pub(crate) struct Lines<'a> {
    pub(crate) memory: &'a QueueMemory,
    pub(crate) now: Monotonic,
    pub(crate) learned: Learned,
}

impl Lines<'_> {
    pub(crate) fn first_due(&self) -> &Bytes {
        &self.memory.first_due
    }

    /// The id of this cluster; 0 if no member has said it.
    pub(crate) fn cluster(&self) -> u64 {
        self.memory.cluster
    }

    fn fronts(&self, line: &Bytes) -> Fronts {
        let learned = self.learned.fronts.get(line).or_else(|| self.memory.fronts.get(line));
        learned.copied().unwrap_or_default()
    }

    fn set_front(&mut self, line: &Bytes, priority: Priority, place: u64) {
        let mut fronts = self.fronts(line);
        fronts[priority as usize] = place;
        self.learned.fronts.insert(line.clone(), fronts);
    }

    /// The names that records of a line can have, the highest priority first.
    pub(crate) fn ranges(&self, line: &Bytes) -> Vec<Range<Bytes>> {
        let fronts = self.fronts(line);
        Priority::ALL.into_iter().filter_map(|priority| range(line, &fronts, priority)).collect()
    }

    /// Whether this leader has heard a member lately.
    fn is_there(&self, face: u64) -> bool {
        let face = self.memory.faces.get(&face);
        face.is_some_and(|face| self.now.since(face.heard) < MEMBER_SILENCE)
    }

    /// Whether a member has said that it knows the notice of a decision.
    pub(crate) fn has_seen(&self, face: u64, decision: u64) -> bool {
        self.memory.faces.get(&face).is_some_and(|face| face.seen >= decision)
    }

    fn asked(&self, line: &Bytes) -> Option<Monotonic> {
        let asked = self.learned.asked.get(line).or_else(|| self.memory.asked.get(line));
        asked.copied()
    }

    /// Whether workers have asked this line lately, or may have.
    fn is_served(&self, line: &Bytes) -> bool {
        self.now.since(self.asked(line).unwrap_or(self.memory.since)) < WORKER_SILENCE
    }
}

fn range(line: &[u8], fronts: &Fronts, priority: Priority) -> Option<Range<Bytes>> {
    let Range { start, end } = priority.places();
    let front = fronts[priority as usize].max(start);
    (front < end).then(|| in_line(line, front)..in_line(line, end))
}

impl Work<'_> {
    /// The first record of a line, and its place.
    pub(crate) fn first(&mut self, line: &Bytes) -> Result<Option<(u64, Bytes)>> {
        let fronts = self.lines.fronts(line);
        for priority in Priority::ALL {
            let Some(Range { start, end }) = range(line, &fronts, priority) else { continue };
            let found = self.draft.scan(&start, &end).next().transpose()?;
            let found = found.map(|(name, record)| (last_number(&name), record));
            let front = match &found {
                Some((place, _)) => *place,
                // Workers join this range without moving its front.
                None if priority == Priority::Default => self.number(),
                None => priority.places().end,
            };
            self.lines.set_front(line, priority, front);
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Puts a task behind those of its priority, and returns its place.
    pub(crate) fn queue(
        &mut self,
        (namespace, queue): (u32, &str),
        tasks: Line,
        task: &QueuedTask,
        priority: Priority,
    ) -> u64 {
        let priority = if self.has_level_6() { priority } else { Priority::Default };
        let (line, place) =
            (line(namespace, queue, tasks), priority.places().start + self.number());
        assert!(priority.places().contains(&place), "numbers leave room for the priority");
        if place < self.lines.fronts(&line)[priority as usize] {
            self.lines.set_front(&line, priority, place);
        }
        self.put(in_line(&line, place), task);
        place
    }

    /// Takes a task out of its place; 0 stands for none.
    pub(crate) fn unqueue(&mut self, (namespace, queue): (u32, &str), tasks: Line, place: u64) {
        if place != 0 {
            self.draft.delete(in_line(&line(namespace, queue, tasks), place));
        }
    }

    /// Takes the first task.
    pub(crate) fn next_task(
        &mut self,
        (namespace, queue): (u32, &str),
        tasks: Line,
    ) -> Result<Option<QueuedTask>> {
        let line = line(namespace, queue, tasks);
        // A worker that ends can ask once more.
        if self.lines.asked(&line) != Some(ENDED) {
            self.lines.learned.asked.insert(line.clone(), self.lines.now);
        }
        let Some((place, record)) = self.first(&line)? else { return Ok(None) };
        self.draft.delete(in_line(&line, place));
        self.decode(record, "a task in a queue").map(Some)
    }

    /// Takes the worker that has waited longest. Those of members that may have gone have to ask
    /// again, since a task would be lost with its member.
    pub(crate) fn next_worker(
        &mut self,
        (namespace, queue): (u32, &str),
        workers: Line,
    ) -> Result<Option<QueuedWorker>> {
        let line = line(namespace, queue, workers);
        while let Some((place, record)) = self.first(&line)? {
            self.draft.delete(in_line(&line, place));
            let worker: QueuedWorker = self.decode(record, "a worker in a queue")?;
            if self.lines.is_there(worker.face) {
                return Ok(Some(worker));
            }
            self.serve(worker.face, worker.ticket, Answer::default());
        }
        Ok(None)
    }

    /// Has a worker wait, and returns its place.
    pub(crate) fn wait(
        &mut self,
        (namespace, queue): (u32, &str),
        workers: Line,
        worker: &QueuedWorker,
    ) -> u64 {
        let place = self.number();
        self.put(in_line(&line(namespace, queue, workers), place), worker);
        place
    }

    /// A worker's own queue gets nothing more. What waits there goes to others, or does so by its
    /// time limit if there is much of it.
    pub(crate) fn end_service(&mut self, (namespace, queue): (u32, &str)) -> Result<()> {
        let tasks = line(namespace, queue, Line::WorkflowTasks);
        let ranges = self.lines.ranges(&tasks);
        let waiting = ranges.iter().flat_map(|range| self.draft.scan(&range.start, &range.end));
        let found: Vec<_> = waiting.take(HANDED_ON_MAX).collect();
        for pair in found {
            let (name, record) = pair?;
            let task: QueuedTask = self.decode(record, "a task in a queue")?;
            let Some(mut run) = self.open(namespace, task.run)? else { continue };
            let waits_here = |task: &TaskRecord| task.place == last_number(&name);
            // A client can name any queue. What waits in the run's own would come back.
            if run.record.queue != queue && run.record.task.as_ref().is_some_and(waits_here) {
                workflow_task::give_back(self, &mut run)?;
            }
            self.keep(run);
            if self.is_full() {
                break;
            }
        }
        self.lines.learned.asked.insert(tasks, ENDED);
        Ok(())
    }

    /// Whether a worker waits for workflow tasks of its own queue, or has asked for them lately.
    pub(crate) fn is_served(&mut self, (namespace, queue): (u32, &str)) -> Result<bool> {
        let tasks = line(namespace, queue, Line::WorkflowTasks);
        if self.lines.is_served(&tasks) || self.lines.asked(&tasks) == Some(ENDED) {
            return Ok(self.lines.is_served(&tasks));
        }
        let first = self.first(&line(namespace, queue, Line::WorkflowWorkers))?;
        let Some((_, record)) = first else { return Ok(false) };
        let worker: QueuedWorker = self.decode(record, "a worker in a queue")?;
        Ok(self.lines.is_there(worker.face))
    }
}
