//! Task queues with limits: which of their tasks workers get, and when.

use crate::activities::activity;
use crate::exchange::{Answer, Given, QueueFlow, QueueFlows, QueueLimits};
use crate::failure::{Result, invalid};
use crate::limits::{NAME_BYTES, SPARE_FUEL};
use crate::names::{self, Due, DueAt, Line, Part, last_number, line};
use crate::queues::queue_limits::{Flow, Held};
use crate::records::{ActivityRecord, FlowName, QueuedTask, VersionName};
use crate::runs::workflow_task::give;
use crate::schedules::calendar::hash;
use crate::versioning::deployments;
use crate::versioning::routing::line_of;
use crate::work::Work;
use bytes::Bytes;
use std::ops::Range;
use std::time::Duration;
use store::Pair;
use structures::frame;

/// Tasks of one priority that are passed because their type of activity has to wait.
const PASSED_MAX: usize = 200;
/// When a line is looked at again whose first tasks were too large to be passed.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Sets what a queue allows. Without any limit, it is as every other one.
pub(crate) fn set(work: &mut Work<'_>, namespace: u32, limits: QueueLimits) -> Result<Answer> {
    let has_name = (1..=NAME_BYTES).contains(&limits.queue.len());
    if !has_name || limits.breaker > 100 || !(0.0..1e9).contains(&limits.rate) {
        return invalid("a queue has a name, a rate of at least 0, and a breaker of 0 to 100 %");
    }
    let queue = (namespace, limits.queue.clone());
    let plain = QueueLimits {
        namespace: limits.namespace.clone(),
        queue: limits.queue.clone(),
        ..QueueLimits::default()
    };
    let name = names::limits(namespace, &limits.queue);
    if limits == plain {
        work.draft.delete(name);
        work.set_limits(namespace, &queue.1, None);
    } else {
        work.put(name, &limits);
        work.set_limits(namespace, &queue.1, Some(limits));
    }
    work.freed.insert(queue);
    Ok(Answer::default())
}

/// What was given out of a queue since this leader began.
pub(crate) fn describe(work: &Work<'_>, (namespace, queue): (u32, &str)) -> Answer {
    let now = work.lines.now;
    let of_queue = work.lines.memory.limits.flows_of(namespace, queue);
    let flow = |(name, flow): (&FlowName, &Flow)| QueueFlow {
        activity_type: name.activity_type.clone(),
        in_flight: flow.in_flight(),
        failed_percent: flow.failed_percent(),
        is_open: flow.is_open(now),
    };
    Answer::of(&QueueFlows { flows: of_queue.map(flow).collect() })
}

/// An activity in a line.
struct Waiting {
    place: u64,
    task: QueuedTask,
    activity: ActivityRecord,
}

/// Gives a worker the next task that may go.
pub(crate) fn poll(
    work: &mut Work<'_>,
    queue: (u32, &str),
    identity: &str,
) -> Result<Option<Given>> {
    let Some(waiting) = next(work, queue)? else { return Ok(None) };
    start(work, queue, waiting, identity)
}

fn start(
    work: &mut Work<'_>,
    queue: (u32, &str),
    waiting: Waiting,
    identity: &str,
) -> Result<Option<Given>> {
    let Waiting { place, task, activity } = waiting;
    work.unqueue(queue, Line::ActivityTasks, place);
    let Some(run) = work.open(queue.0, task.run)? else { return Ok(None) };
    let of = task.scheduled_event_id;
    let given = run.is_open().then(|| activity::start(work, &run, of, activity, identity));
    work.keep(run);
    given.transpose()
}

/// The activity of a task, if it still waits.
fn waiting(work: &Work<'_>, namespace: u32, (name, record): Pair) -> Result<Option<Waiting>> {
    let task: QueuedTask = work.decode(record, "a task in a queue")?;
    let of = names::part(namespace, task.run, Part::Activity, task.scheduled_event_id as u64);
    let Some(record) = work.draft.get(&of)? else { return Ok(None) };
    let activity: ActivityRecord = work.decode(record, "an activity")?;
    let place = last_number(&name);
    Ok((activity.place == place).then_some(Waiting { place, task, activity }))
}

/// The next task that may go. If all have to wait for some time, the queue is looked at again then.
fn next(work: &mut Work<'_>, queue: (u32, &str)) -> Result<Option<Waiting>> {
    let tasks = line(queue.0, queue.1, Line::ActivityTasks);
    if work.first(&tasks)?.is_none() {
        return Ok(None);
    }
    let ranges = work.lines.ranges(&tasks);
    let mut soonest: Option<Duration> = None;
    let queued = ranges.iter().flat_map(|range| {
        work.draft.scan(&range.start, &range.end).take(PASSED_MAX).map(move |pair| (range, pair))
    });
    for (range, pair) in queued {
        let Some(found) = waiting(work, queue.0, pair?)? else { continue };
        match work.allowed(queue.0, &found.activity) {
            Ok(()) if work.prefers_newest(queue.0, &found.activity) => {
                return newest_like(work, queue.0, range, found).map(Some);
            }
            Ok(()) => return Ok(Some(found)),
            // Large ones are in the way, which says nothing of those behind them.
            Err(_) if frame::fuel_left() < SPARE_FUEL => {
                soonest = Some(LOOK_INTERVAL);
                break;
            }
            Err(Held::Full) => {}
            Err(Held::For(time)) => {
                soonest = Some(soonest.map_or(time, |soonest| soonest.min(time)));
            }
            Err(Held::AllFor(time)) => {
                soonest = Some(time);
                break;
            }
        }
    }
    if let Some(time) = soonest {
        look_again(work, queue, time);
    }
    Ok(None)
}

/// The last task of a range that has the type of this one and may go. Those of decisions that are
/// not applied yet are left out.
fn newest_like(
    work: &Work<'_>,
    namespace: u32,
    range: &Range<Bytes>,
    oldest: Waiting,
) -> Result<Waiting> {
    for pair in work.draft.reader().scan_back(&range.start, &range.end).take(PASSED_MAX) {
        let Some(found) = waiting(work, namespace, pair?)? else { continue };
        let is_alike = found.activity.activity_type == oldest.activity.activity_type;
        if is_alike && work.allowed(namespace, &found.activity).is_ok() {
            return Ok(found);
        }
        if frame::fuel_left() < SPARE_FUEL {
            break;
        }
    }
    Ok(oldest)
}

fn look_again(work: &mut Work<'_>, (namespace, queue): (u32, &str), time: Duration) {
    let at_ms = work.now_ms + (time.as_millis() as u64).max(1);
    let due = DueAt { at_ms, namespace, run: 0, due: Due::Queue, id: hash(queue.bytes()) };
    work.draft.put(due.name(), Bytes::copy_from_slice(queue.as_bytes()));
}

/// Gives tasks of a line to workers that wait, as far as the limits go.
pub(crate) fn dispatch(work: &mut Work<'_>, queue: (u32, &str)) -> Result<()> {
    loop {
        if work.is_full() {
            look_again(work, queue, Duration::ZERO);
            break;
        }
        let Some(waiting) = next(work, queue)? else { break };
        let Some(worker) = work.next_worker(queue, Line::ActivityWorkers)? else { break };
        match start(work, queue, waiting, &worker.identity)? {
            Some(given) => give(work, &worker, given),
            None => work.serve(worker.face, worker.ticket, Answer::default()),
        }
    }
    Ok(())
}

/// As [`dispatch`], for the lines of all versions of workers.
pub(crate) fn dispatch_all(work: &mut Work<'_>, namespace: u32, queue: &str) -> Result<()> {
    dispatch(work, (namespace, queue))?;
    let Some(name) = deployments::queue_s_deployment(work, namespace, queue)? else {
        return Ok(());
    };
    for version in deployments::find(work, namespace, &name)?.unwrap_or_default().versions {
        let version = VersionName { deployment: name.clone(), build: version.build };
        dispatch(work, (namespace, &line_of(queue, Some(&version))))?;
    }
    Ok(())
}

impl Work<'_> {
    /// Whether an attempt may be given out now. If not, its line is looked at again in time.
    pub(crate) fn may_start(&mut self, namespace: u32, activity: &ActivityRecord) -> bool {
        let allowed = self.allowed(namespace, activity);
        if let Err(Held::For(time) | Held::AllFor(time)) = allowed {
            look_again(self, (namespace, activity.line()), time);
        }
        allowed.is_ok()
    }
}
