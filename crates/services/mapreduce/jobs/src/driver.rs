//! The coordinator of jobs: answers a workflow task with the attempts to start and to cancel.
//!
//! Every worker has a driver, and any of them can take a job over, since all that it knows is in
//! the history. It keeps the state between workflow tasks only to read each event once.
//!
//! Invariant: a kept state has no decision that the history lacks. So it is kept only once the
//! server has accepted the answer.
//!
//! Data locality: a task goes first to a worker whose member has a copy of its input.

use crate::assignment::{Constraints, Slots, Worker};
use crate::attempt::{AttemptError, AttemptId, Order, Work};
use crate::job_state::{Ending, JobState};
use crate::limits::{
    CACHED_JOBS_MAX, DOUBLINGS_MAX, FAILURES_MAX, LOOK_PAUSE_MAX, OPEN_ATTEMPTS_MAX,
    ORDER_BYTES_MAX,
};
use crate::outline::{Outline, TaskKind};
use crate::payload::{self, duration};
use mutants::{Bug, planted};
use std::collections::VecDeque;
use temporal_api::command::v1::command::Attributes as Action;
use temporal_api::command::v1::{
    Command, CompleteWorkflowExecutionCommandAttributes, FailWorkflowExecutionCommandAttributes,
    RequestCancelActivityTaskCommandAttributes, ScheduleActivityTaskCommandAttributes,
    StartTimerCommandAttributes,
};
use temporal_api::common::v1::{ActivityType, RetryPolicy, WorkflowType};
use temporal_api::enums::v1::{TaskQueueKind, WorkflowIdReusePolicy};
use temporal_api::history::v1::HistoryEvent;
use temporal_api::taskqueue::v1::{StickyExecutionAttributes, TaskQueue};
use temporal_api::workflowservice::v1::StartWorkflowExecutionRequest;

/// The type of a job's workflow and of its activities, and the queue of its workflow tasks.
pub const JOB_TYPE: &str = "quorate.batch";

/// An attempt runs as long as its heartbeats come. The protocol wants some limit: ten years.
const ATTEMPT_TIME_MS: u64 = 10 * 365 * 24 * 3_600_000;

/// The request that starts a job. It can be repeated.
pub fn start_request(
    namespace: &str,
    job: &str,
    outline: &Outline,
) -> StartWorkflowExecutionRequest {
    StartWorkflowExecutionRequest {
        namespace: namespace.to_owned(),
        workflow_id: job.to_owned(),
        workflow_type: Some(WorkflowType { name: JOB_TYPE.to_owned() }),
        task_queue: Some(queue(JOB_TYPE.to_owned())),
        input: Some(payload::encode(outline)),
        workflow_task_timeout: duration(outline.timeout_ms / 2),
        request_id: job.to_owned(),
        // A start that arrives late must not run the job again.
        workflow_id_reuse_policy: WorkflowIdReusePolicy::RejectDuplicate as i32,
        ..StartWorkflowExecutionRequest::default()
    }
}

pub fn queue(name: String) -> TaskQueue {
    TaskQueue { name, ..TaskQueue::default() }
}

/// The queue of the workflow tasks whose jobs this worker's driver knows.
pub fn sticky_queue(worker: &Worker) -> TaskQueue {
    let (kind, normal_name) = (TaskQueueKind::Sticky as i32, JOB_TYPE.to_owned());
    TaskQueue { name: format!("{}/driver", worker.queue()), kind, normal_name }
}

pub struct Driver {
    worker: Worker,
    /// By the id of the run; the one that was used last is at the end.
    jobs: VecDeque<(String, JobState)>,
}

/// The answer to a workflow task.
pub struct Decision {
    pub commands: Vec<Command>,
    pub sticky: Option<StickyExecutionAttributes>,
    run: String,
    /// None once the job is closed.
    state: Option<JobState>,
}

/// What has become of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    Accepted,
    /// Refused, or without an answer.
    InDoubt,
}

impl Driver {
    pub fn new(worker: Worker) -> Driver {
        Driver { worker, jobs: VecDeque::new() }
    }

    /// Decides on a workflow task with these events. None if it needs the whole history.
    pub fn decide(
        &mut self,
        run: &str,
        events: &[HistoryEvent],
        workers: &[Worker],
    ) -> Option<Decision> {
        let first = events.first()?;
        let known = self.jobs.iter().position(|(id, _)| id == run);
        let known = known.and_then(|index| self.jobs.remove(index)).map(|(_, state)| state);
        let state = match known.filter(|state| first.event_id <= state.next_event_id) {
            Some(state) => Some(state),
            None if first.event_id == 1 => JobState::begin(first),
            None => return None,
        };
        let Some(mut state) = state else {
            let why = "this worker cannot read the job: it may be of another version".to_owned();
            let commands = vec![command(closing(Ending::Failed(why), None))];
            return Some(Decision { commands, sticky: None, run: run.to_owned(), state: None });
        };
        events.iter().for_each(|event| drop(state.apply(event)));
        let sticky = Some(StickyExecutionAttributes {
            worker_task_queue: Some(sticky_queue(&self.worker)),
            schedule_to_start_timeout: duration(state.outline.timeout_ms / 10),
        });
        if let Some(ending) = ending(&state) {
            let commands = vec![command(closing(ending, Some(&state)))];
            return Some(Decision { commands, sticky: None, run: run.to_owned(), state: None });
        }
        // The list can lack a worker that is between two polls.
        let all = || workers.iter().chain([&self.worker]).cloned().collect();
        let workers: Vec<Worker> = state.roster.clone().unwrap_or_else(all);
        let commands = Round::new(&mut state, &workers).run().into_iter().map(command).collect();
        Some(Decision { commands, sticky, run: run.to_owned(), state: Some(state) })
    }

    pub fn on_receipt(&mut self, decision: Decision, receipt: Receipt) {
        if receipt == Receipt::Accepted || planted(Bug::DriverKeepsRefusedState) {
            self.jobs.extend(decision.state.map(|state| (decision.run, state)));
            if self.jobs.len() > CACHED_JOBS_MAX {
                self.jobs.pop_front();
            }
        }
    }
}

/// How the job ends, once nothing is left to do.
fn ending(state: &JobState) -> Option<Ending> {
    let is_done = |task: usize| {
        let is_needed = state.stopped.is_none() || *state.kind(task) == TaskKind::Clear;
        !is_needed || state.tasks[task].winner.is_some() || state.tasks[task].is_given_up()
    };
    let is_over = (0..state.tasks.len()).rev().all(is_done);
    is_over.then(|| state.stopped.clone().unwrap_or(Ending::Completed))
}

fn closing(ending: Ending, state: Option<&JobState>) -> Action {
    match ending {
        Ending::Completed => {
            let result = state.map(|state| payload::encode(&state.counters));
            let completed = CompleteWorkflowExecutionCommandAttributes { result };
            Action::CompleteWorkflowExecutionCommandAttributes(Box::new(completed))
        }
        Ending::Failed(why) => {
            let failure = Some(payload::encode_error(&AttemptError::Final(why)));
            let failed = FailWorkflowExecutionCommandAttributes { failure };
            Action::FailWorkflowExecutionCommandAttributes(Box::new(failed))
        }
        Ending::Cancelled => Action::CancelWorkflowExecutionCommandAttributes(Box::default()),
    }
}

fn command(action: Action) -> Command {
    Command { attributes: Some(action), ..Command::default() }
}

/// The decisions of one workflow task.
struct Round<'a> {
    state: &'a mut JobState,
    slots: Slots,
    actions: Vec<Action>,
    order_bytes: usize,
    /// When the driver has to look again, even if no attempt ends.
    due_ms: Option<u64>,
}

impl<'a> Round<'a> {
    fn new(state: &'a mut JobState, workers: &[Worker]) -> Round<'a> {
        let open = state.open.values().map(|open| open.queue.as_str());
        let slots = Slots::new(workers, open, &state.setbacks);
        Round { state, slots, actions: Vec::new(), order_bytes: 0, due_ms: None }
    }

    fn run(mut self) -> Vec<Action> {
        self.cancel_useless();
        self.start_near_inputs();
        for task in self.waiting() {
            self.start(task, self.avoided_machine(task).as_deref(), None, &[]);
        }
        if self.state.outline.has_backups && self.state.stopped.is_none() {
            self.start_backups();
        }
        self.set_timer();
        self.actions
    }

    fn cancel_useless(&mut self) {
        let is_useless = |attempt: &&AttemptId| {
            self.state.tasks[attempt.task].winner.is_some()
                || self.state.stopped.is_some() && *self.state.kind(attempt.task) != TaskKind::Clear
        };
        let open = self.state.open.iter().filter(|(id, open)| is_useless(id) && !open.is_cancelled);
        for scheduled_event_id in open.filter_map(|(_, open)| open.event_id) {
            let cancel = RequestCancelActivityTaskCommandAttributes { scheduled_event_id };
            self.actions.push(Action::RequestCancelActivityTaskCommandAttributes(Box::new(cancel)));
        }
    }

    /// Locality (section 3.4 of the paper): a free slot first takes a task that is bound to its
    /// machine, or whose input its member has. Other tasks get the slots that are left.
    fn start_near_inputs(&mut self) {
        if self.state.outline.near.is_empty() {
            return;
        }
        for task in self.waiting() {
            let near = self.state.outline.near.get(&task).cloned().unwrap_or_default();
            if !near.is_empty() || self.state.kind(task).machine().is_some() {
                self.start(task, self.avoided_machine(task).as_deref(), None, &near);
            }
        }
    }

    /// One broken machine must not fail the job.
    fn avoided_machine(&self, task: usize) -> Option<String> {
        let task = &self.state.tasks[task];
        task.failed_on.clone().filter(|_| task.failures + 1 == FAILURES_MAX)
    }

    /// Tasks that can start. Those that are bound to a machine come first, since others can use any
    /// slot.
    fn waiting(&self) -> Vec<usize> {
        let state = &*self.state;
        let is_ready = |stage: &usize| {
            let outline = &state.outline.stages[*stage];
            let mut needs = outline.needs.iter().map(|need| state.is_complete(*need));
            if state.stopped.is_some() {
                outline.tasks == [TaskKind::Clear]
            } else if planted(Bug::StageStartsEarly) && outline.tasks.contains(&TaskKind::Merge) {
                needs.any(|is_complete| is_complete)
            } else {
                needs.all(|is_complete| is_complete)
            }
        };
        let ready = (0..state.stages.len()).filter(is_ready);
        let tasks = ready.flat_map(|stage| state.stages[stage].tasks.clone());
        let waits = |task: &usize| {
            let task = &state.tasks[*task];
            task.winner.is_none() && task.open == 0 && !task.is_given_up()
        };
        let mut waiting: Vec<usize> = tasks.filter(waits).collect();
        waiting.sort_by_key(|task| state.kind(*task).machine().is_none());
        waiting
    }

    /// Backup tasks (section 3.6 of the paper), in slots that no waiting task can use.
    fn start_backups(&mut self) {
        let state = &*self.state;
        let mut slow = Vec::new();
        for (attempt, open) in &state.open {
            let task = &state.tasks[attempt.task];
            let durations = &state.stages[task.stage].durations_ms;
            let is_alone = task.open == 1 && task.winner.is_none();
            let Some(median_ms) = durations.get(durations.len() / 2) else { continue };
            if is_alone && state.kind(attempt.task).is_command() {
                let allowed_ms = state.outline.timeout_ms.max(median_ms.saturating_mul(2));
                slow.push((open.since_ms.saturating_add(allowed_ms), *attempt, open.queue.clone()));
            }
        }
        slow.sort();
        for (due_ms, attempt, queue) in slow {
            if due_ms <= self.state.now_ms {
                self.start(attempt.task, None, Some(&queue), &[]);
            } else if self.slots.are_all_used() {
                // An attempt that ends wakes the driver anyway.
                self.look_for_workers();
            } else {
                self.look_at(due_ms);
            }
        }
    }

    fn start(
        &mut self,
        task: usize,
        avoided_machine: Option<&str>,
        excluded_queue: Option<&str>,
        members: &[String],
    ) {
        if self.order_bytes > ORDER_BYTES_MAX {
            return self.look_at(self.state.now_ms);
        }
        let machine = self.state.kind(task).machine();
        let constraints = Constraints { machine, avoided_machine, excluded_queue, members };
        let has_room = self.state.open.len() < OPEN_ATTEMPTS_MAX && !self.slots.are_all_used();
        let Some(name) = has_room.then(|| self.slots.take(constraints)).flatten() else {
            if members.is_empty() {
                self.look_for_workers();
            }
            return;
        };
        let Some(work) = self.work(task) else { return };
        let state = &mut *self.state;
        let attempt = AttemptId { task, number: state.tasks[task].attempts.saturating_add(1) };
        let plan_digest = state.outline.plan_digest.clone();
        let input = payload::encode(&Order { plan_digest, attempt, work });
        self.order_bytes += input.payloads.iter().map(|payload| payload.data.len()).sum::<usize>();
        let timeout_ms = state.outline.timeout_ms;
        let doublings = state.tasks[task].unstarted.min(DOUBLINGS_MAX);
        let activity = ScheduleActivityTaskCommandAttributes {
            activity_id: attempt.to_string(),
            activity_type: Some(ActivityType { name: JOB_TYPE.to_owned() }),
            task_queue: Some(queue(name.clone())),
            input: Some(input),
            schedule_to_start_timeout: duration(timeout_ms << doublings),
            start_to_close_timeout: duration(ATTEMPT_TIME_MS),
            heartbeat_timeout: duration(timeout_ms),
            retry_policy: Some(RetryPolicy { maximum_attempts: 1, ..RetryPolicy::default() }),
            ..ScheduleActivityTaskCommandAttributes::default()
        };
        self.actions.push(Action::ScheduleActivityTaskCommandAttributes(Box::new(activity)));
        state.open_attempt(attempt, name);
    }

    /// None if it follows a task that has no winner yet.
    fn work(&self, task: usize) -> Option<Work> {
        let state = &*self.state;
        let parts =
            |stage: usize| state.stages[stage].tasks.clone().filter_map(|task| state.part(task));
        Some(match state.kind(task) {
            TaskKind::Read(_) => Work::Read,
            TaskKind::Follow(earlier) => Work::Follow(state.part(*earlier)?),
            TaskKind::Merge => {
                let needs = state.outline.stages[state.tasks[task].stage].needs.iter();
                Work::Merge(needs.flat_map(|need| parts(*need)).map(|part| part.attempt).collect())
            }
            TaskKind::Publish { stage, .. } => {
                let (parts, counters) = (parts(*stage).collect(), state.counters.clone());
                Work::Publish { stage: *stage, parts, counters }
            }
            TaskKind::Clear => Work::Clear,
            TaskKind::List(place) => Work::List(place.clone()),
            TaskKind::Vacant(place) => Work::Vacant(place.clone()),
        })
    }

    /// A worker that comes causes no event. The pause grows with the job's age, since each timer
    /// takes five events of its history.
    fn look_for_workers(&mut self) {
        let JobState { now_ms, started_ms, .. } = *self.state;
        let timeout_ms = self.state.outline.timeout_ms;
        if self.state.roster.is_none() {
            let pause_ms = (now_ms - started_ms) / 20;
            self.look_at(now_ms + pause_ms.clamp(timeout_ms / 10, timeout_ms * LOOK_PAUSE_MAX));
        }
    }

    fn look_at(&mut self, due_ms: u64) {
        self.due_ms = Some(self.due_ms.map_or(due_ms, |earlier| earlier.min(due_ms)));
    }

    fn set_timer(&mut self) {
        let Some(due_ms) = self.due_ms else { return };
        // A timer begins a little after its decision, so one that is slightly late will do.
        let latest_ms = due_ms.saturating_add(self.state.outline.timeout_ms / 10);
        if self.state.timers.values().all(|fires_ms| *fires_ms > latest_ms) {
            let timer = StartTimerCommandAttributes {
                timer_id: self.state.next_event_id.to_string(),
                start_to_fire_timeout: duration((due_ms - self.state.now_ms).max(1)),
            };
            self.actions.push(Action::StartTimerCommandAttributes(Box::new(timer)));
        }
    }
}
