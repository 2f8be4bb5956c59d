//! Workflow workers: start workflows, signal them, and carry out their tasks by replaying
//! histories, as Temporal's SDKs do. Some die with a task, and some are slow.
//!
//! Each workflow schedules an activity and a timer, and completes once both are over. Histories are
//! whole, each activity has one result, no timer fires early, and an acknowledged signal is there.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::workflows::WorkflowJudges;
use bytes::Bytes;
use clocks::GroupId;
use cluster::Command;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use store::Parcel;
use structures::{Outcome, Reader};
use temporal_api::command::v1::command::Attributes as Step;
use temporal_api::command::v1::{
    Command as Order, ScheduleActivityTaskCommandAttributes, StartTimerCommandAttributes,
};
use temporal_api::common::v1::{ActivityType, WorkflowExecution, WorkflowType};
use temporal_api::history::v1::HistoryEvent;
use temporal_api::history::v1::history_event::Attributes as Past;
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::*;
use workflows::{Answer, Ask, Call, Given, GivenKind, reading};

/// How long the timer of a workflow takes.
const TIMER: u64 = 1_500 * MILLISECOND;
/// How long workers have for tasks.
const TASK_TIME: u64 = 500 * MILLISECOND;
/// A worker dies with what it was given.
const DIES: Chance = Chance::percent(10);
/// How often a worker that waits looks before it leaves.
const LOOKS: u32 = 6;
/// One member's wall clock steps ahead by an hour, again and again.
const AHEAD_MS: u64 = 3_600_000;
const STEP: u64 = 1_000 * MILLISECOND;
/// The date at the beginning.
const BEGUN_MS: u64 = 1_700_000_000_000;

/// What was acknowledged of a group, and what was seen.
#[derive(Default)]
pub(crate) struct WorkflowJudge {
    /// Workflows and the signals that they have.
    signals: BTreeMap<String, BTreeSet<String>>,
    started: Vec<String>,
    /// When the timer of a workflow was asked for first.
    timers: BTreeMap<String, Instant>,
}

fn violation<T>(invariant: &'static str, detail: String) -> Result<T, Violation> {
    Err(Violation { invariant, detail })
}

impl WorkflowJudge {
    /// Every member has the histories that clients were told of.
    pub(crate) fn check(&self, state: &State, group: GroupId) -> Result<(), Violation> {
        let reader = Reader::open(&state.0, group).expect("memory does not fail");
        for workflow in &self.started {
            let execution =
                WorkflowExecution { workflow_id: workflow.clone(), run_id: String::new() };
            let Ok(place) = reading::place(&reader, "default", &execution, false) else {
                return violation(THERE, format!("{workflow} was started and is not there"));
            };
            let page = reading::events(&reader, &place, usize::MAX);
            let Ok(page) = page else {
                return violation(THERE, format!("{workflow} is unreadable"));
            };
            check_whole(workflow, &page.events)?;
            let known = self.signals.get(workflow).into_iter().flatten();
            for signal in known {
                let is_it = |event: &&HistoryEvent| {
                    matches!(&event.attributes, Some(Past::WorkflowExecutionSignaledEventAttributes(
                        signaled)) if signaled.signal_name == *signal)
                };
                let count = page.events.iter().filter(is_it).count();
                // One that waits for the end of a task is not in history yet.
                if count > 1 || count == 0 && !page.is_open {
                    let detail = format!("{workflow} has signal {signal} {count} times");
                    return violation("a workflow has each signal once", detail);
                }
            }
        }
        Ok(())
    }
}

const THERE: &str = "an acknowledged workflow is there";

/// A history has all its numbers, and no command has two effects.
fn check_whole(workflow: &str, events: &[HistoryEvent]) -> Result<(), Violation> {
    const WHOLE: &str = "histories are whole";
    let (mut results, mut fired) = (0, 0);
    for (at, event) in events.iter().enumerate() {
        if event.event_id != at as i64 + 1 {
            return violation(WHOLE, format!("{workflow} has event {} at {at}", event.event_id));
        }
        match &event.attributes {
            Some(Past::ActivityTaskCompletedEventAttributes(_)) => results += 1,
            Some(Past::TimerFiredEventAttributes(_)) => fired += 1,
            Some(Past::WorkflowExecutionCompletedEventAttributes(_)) if at + 1 != events.len() => {
                return violation(WHOLE, format!("{workflow} goes on after its end"));
            }
            _ => {}
        }
    }
    if results > 1 || fired > 1 {
        let detail = format!("{workflow}: {results} results of an activity, {fired} of a timer");
        return violation("each command has one effect", detail);
    }
    Ok(())
}

pub(crate) struct WorkflowWorker {
    rng: Rng,
    number: u64,
    group: Option<GroupId>,
    counted: u64,
    /// The last thing that it asked the leader for.
    asked: Option<Asked>,
    held: Held,
    /// Up to which decision it has heard the events.
    seen: u64,
}

/// What a worker has.
enum Held {
    Nothing,
    /// A place among those that wait, and how often it has looked.
    Place {
        call: Call,
        ticket: u64,
        place: u64,
        looks: u32,
    },
    /// A task that it has not read yet.
    Given(Given),
    Workflow(Box<PollWorkflowTaskQueueResponse>),
    Activity(Bytes),
}

enum Asked {
    Start(String),
    Signal(String, String),
    Poll(Call, u64),
    /// Of which workflow, and whether with a timer.
    Complete(String, bool),
    Other,
}

impl WorkflowWorker {
    pub(crate) fn new(number: u64, rng: Rng) -> WorkflowWorker {
        let (group, asked, held) = (None, None, Held::Nothing);
        WorkflowWorker { rng, number, group, counted: 0, asked, held, seen: 0 }
    }

    fn propose(&self, now: Instant, call: Call, message: &impl Message, more: Ask) -> Action {
        let member = self.number % 3 + 1;
        let ahead_ms = if member == 1 { (now.0 / STEP) * AHEAD_MS } else { 0 };
        let ask = Ask {
            call: call as i32,
            message: message.encode_to_vec().into(),
            member,
            face: 1000 + self.number,
            wall_ms: BEGUN_MS + now.0 / MILLISECOND + ahead_ms,
            voters: 3,
            ..more
        };
        Action::Propose(
            structures::Request { takes_space: true, body: ask.encode_to_vec().into() }.into(),
        )
    }

    fn poll(&mut self, now: Instant, call: Call, more: Ask) -> Action {
        let (namespace, task_queue) = ("default".to_owned(), queue());
        if call == Call::PollActivityTask {
            let request =
                PollActivityTaskQueueRequest { namespace, task_queue, ..Default::default() };
            return self.propose(now, call, &request, more);
        }
        let request = PollWorkflowTaskQueueRequest { namespace, task_queue, ..Default::default() };
        self.propose(now, call, &request, more)
    }

    /// What a worker with free hands does.
    fn begin(&mut self, now: Instant, judges: &mut Judges, group: GroupId) -> Action {
        self.counted += 1;
        let judge = judges.of::<WorkflowJudges>().groups.entry(group).or_default();
        match self.rng.between(1, 10) {
            1 | 2 => {
                let id = format!("w{}-{}", self.number, self.counted);
                let request = StartWorkflowExecutionRequest {
                    namespace: "default".to_owned(),
                    workflow_id: id.clone(),
                    workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
                    task_queue: queue(),
                    workflow_task_timeout: duration(TASK_TIME),
                    ..Default::default()
                };
                self.asked = Some(Asked::Start(id));
                self.propose(now, Call::StartWorkflow, &request, Ask::default())
            }
            3 | 4 if !judge.started.is_empty() => {
                // The latest are still open.
                let near = judge.started.len().min(5);
                let at = judge.started.len() - 1 - self.rng.index(near);
                let id = judge.started[at].clone();
                let signal = format!("s{}-{}", self.number, self.counted);
                let request = SignalWorkflowExecutionRequest {
                    namespace: "default".to_owned(),
                    workflow_execution: Some(WorkflowExecution {
                        workflow_id: id.clone(),
                        run_id: String::new(),
                    }),
                    signal_name: signal.clone(),
                    ..Default::default()
                };
                self.asked = Some(Asked::Signal(id, signal));
                self.propose(now, Call::Signal, &request, Ask::default())
            }
            other => {
                let is_activity = other % 2 == 0;
                let call =
                    if is_activity { Call::PollActivityTask } else { Call::PollWorkflowTask };
                let ticket = self.counted;
                self.asked = Some(Asked::Poll(call, ticket));
                self.poll(now, call, Ask { ticket, ..Ask::default() })
            }
        }
    }

    fn complete(&mut self, now: Instant, task: PollWorkflowTaskQueueResponse) -> Action {
        let events = task.history.unwrap_or_default().events;
        let steps = next_steps(&events);
        let has_timer =
            steps.iter().any(|step| matches!(step, Step::StartTimerCommandAttributes(_)));
        let id = task.workflow_execution.unwrap_or_default().workflow_id;
        self.asked = Some(Asked::Complete(id, has_timer));
        let order = |attributes| Order { attributes: Some(attributes), ..Order::default() };
        let request = RespondWorkflowTaskCompletedRequest {
            namespace: "default".to_owned(),
            task_token: task.task_token,
            commands: steps.into_iter().map(order).collect(),
            ..Default::default()
        };
        self.propose(now, Call::CompleteWorkflowTask, &request, Ask::default())
    }

    /// Looks for what was given to it, and reads the task.
    fn look(
        &mut self,
        state: &State,
        group: GroupId,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let reader = Reader::open(&state.0, group).expect("memory does not fail");
        if let Held::Place { ticket, looks, .. } = &mut self.held {
            *looks += 1;
            let batch =
                workflows::notices::since(&reader, self.seen).expect("memory does not fail");
            let face = 1000 + self.number;
            let mut served = batch.notices.into_iter().flat_map(|notice| notice.served);
            let mine = served.find(|served| served.face == face && served.ticket == *ticket);
            let Some(answer) = mine.and_then(|served| served.answer) else { return Ok(()) };
            self.held = answer.given.into_iter().next().map_or(Held::Nothing, Held::Given);
            judges.marks.reach(Mark::WorkerServed);
        }
        let Held::Given(given) = &self.held else { return Ok(()) };
        if given.kind == GivenKind::Activity as i32 {
            let task = reading::activity_task(&reader, given).expect("it is readable");
            self.held = task.map_or(Held::Nothing, |task| Held::Activity(task.task_token));
            return Ok(());
        }
        let task = reading::workflow_task(&reader, given).expect("it is readable");
        self.held = task.map_or(Held::Nothing, |task| Held::Workflow(Box::new(task)));
        Ok(())
    }

    fn check_task(
        &self,
        now: Instant,
        judges: &mut Judges,
        group: GroupId,
    ) -> Result<(), Violation> {
        let Held::Workflow(task) = &self.held else { return Ok(()) };
        let id = &task.workflow_execution.as_ref().expect("it is named").workflow_id;
        let events = &task.history.as_ref().expect("it has one").events;
        check_whole(id, events)?;
        let last = events.last().map_or(0, |event| event.event_id);
        if last != task.started_event_id {
            let detail = format!("{id} ends with {last}, not {}", task.started_event_id);
            return violation("a worker sees its task's start last", detail);
        }
        let has_fired = events
            .iter()
            .any(|event| matches!(event.attributes, Some(Past::TimerFiredEventAttributes(_))));
        let judge = judges.of::<WorkflowJudges>().groups.entry(group).or_default();
        if let Some(asked) = judge.timers.get(id).filter(|_| has_fired) {
            // The leader's clock may be fast, and its time is counted in milliseconds.
            let least = (TIMER - TIMER / 100).saturating_sub(2 * MILLISECOND);
            if now.0 < asked.0 + least {
                let detail = format!("{id}: after {} ms", (now.0 - asked.0) / MILLISECOND);
                return violation("no timer fires early", detail);
            }
        }
        Ok(())
    }

    fn hear_answer(
        &mut self,
        answer: &Answer,
        (group, span): (GroupId, Span),
        judges: &mut Judges,
    ) {
        let judge = judges.of::<WorkflowJudges>().groups.entry(group).or_default();
        match self.asked.take() {
            Some(Asked::Start(id)) if answer.code == 0 => judge.started.push(id),
            Some(Asked::Signal(id, signal)) if answer.code == 0 => {
                judge.signals.entry(id).or_default().insert(signal);
            }
            Some(Asked::Poll(call, ticket)) => {
                let place = answer.place;
                self.held = match answer.given.first() {
                    Some(given) => Held::Given(given.clone()),
                    None if place != 0 => Held::Place { call, ticket, place, looks: 0 },
                    None => Held::Nothing,
                };
            }
            Some(Asked::Complete(id, true)) if answer.code == 0 => {
                judge.timers.entry(id).or_insert(span.asked);
            }
            _ => {}
        }
    }
}

fn queue() -> Option<TaskQueue> {
    Some(TaskQueue { name: "q".to_owned(), ..TaskQueue::default() })
}

fn duration(nanos: u64) -> Option<prost_types::Duration> {
    let (seconds, nanos) = (nanos / 1_000_000_000, nanos % 1_000_000_000);
    Some(prost_types::Duration { seconds: seconds as i64, nanos: nanos as i32 })
}

/// The program of every workflow: what follows from its past.
fn next_steps(events: &[HistoryEvent]) -> Vec<Step> {
    let has = |is_it: fn(&Past) -> bool| {
        events.iter().filter_map(|event| event.attributes.as_ref()).any(is_it)
    };
    if !has(|past| matches!(past, Past::ActivityTaskScheduledEventAttributes(_))) {
        let activity = ScheduleActivityTaskCommandAttributes {
            activity_id: "pay".to_owned(),
            activity_type: Some(ActivityType { name: "Pay".to_owned() }),
            task_queue: queue(),
            start_to_close_timeout: duration(TASK_TIME),
            ..Default::default()
        };
        let timer = StartTimerCommandAttributes {
            timer_id: "wait".to_owned(),
            start_to_fire_timeout: duration(TIMER),
        };
        return vec![
            Step::ScheduleActivityTaskCommandAttributes(Box::new(activity)),
            Step::StartTimerCommandAttributes(Box::new(timer)),
        ];
    }
    let is_over = has(|past| matches!(past, Past::ActivityTaskCompletedEventAttributes(_)))
        && has(|past| matches!(past, Past::TimerFiredEventAttributes(_)));
    if is_over {
        return vec![Step::CompleteWorkflowExecutionCommandAttributes(Box::default())];
    }
    Vec::new()
}

impl Client for WorkflowWorker {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        let Some(group) = self.group else {
            let command = Command::FoundGroup { kind: workflows::CODE, wanted: 1, since: 3 };
            let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
            return Request { group, caller: None, action };
        };
        if self.rng.chance(DIES) && !matches!(self.held, Held::Place { .. }) {
            self.held = Held::Nothing;
        }
        let action = match std::mem::replace(&mut self.held, Held::Nothing) {
            Held::Nothing => self.begin(now, judges, group),
            Held::Place { call, place, looks, .. } if looks >= LOOKS => {
                self.asked = Some(Asked::Other);
                let kind = match call {
                    Call::PollActivityTask => GivenKind::Activity,
                    _ => GivenKind::Workflow,
                };
                let given = Some(Given { kind: kind as i32, ..Given::default() });
                let request = PollWorkflowTaskQueueRequest {
                    namespace: "default".to_owned(),
                    task_queue: queue(),
                    ..Default::default()
                };
                self.propose(now, Call::Leave, &request, Ask { place, given, ..Ask::default() })
            }
            Held::Workflow(task) => self.complete(now, *task),
            Held::Activity(task_token) => {
                self.asked = Some(Asked::Other);
                let request = RespondActivityTaskCompletedRequest {
                    namespace: "default".to_owned(),
                    task_token,
                    ..Default::default()
                };
                self.propose(now, Call::CompleteActivity, &request, Ask::default())
            }
            held => {
                self.held = held;
                Action::LookAfter
            }
        };
        Request { group, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let (group, answer): (GroupId, Parcel) = match response {
            Response::Answered(group, answer) => (group, answer),
            Response::Looked(group, state) => {
                self.look(&state, group, judges)?;
                return self.check_task(span.answered, judges, group);
            }
            _ => return Ok(()),
        };
        if let Some(cluster::Outcome::Groups(groups)) = answer.open() {
            self.group = groups.first().map(|group| group.id);
        }
        if let Some(Outcome::Done(bytes)) = answer.open::<Outcome>() {
            let answer = Answer::decode(bytes.clone()).expect("it was encoded");
            self.hear_answer(&answer, (group, span), judges);
        }
        Ok(())
    }

    /// Its group is not in the backup.
    fn on_restored(&mut self) {
        (self.group, self.held, self.seen) = (None, Held::Nothing, 0);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(40 * MILLISECOND)
    }
}
