//! The load on workflows in a chaos run. Callers start workflows, and repeat each start under its
//! request id at the next member until it is acknowledged. Workers at every member carry them out
//! as Temporal's SDKs do: an activity and a timer, and then the end with the activity's result.
//!
//! Each attempt of an activity has a result of its own, so the history shows which one counted. Not
//! here: the checks (`workflow_verdict`).

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, ConnectError};
use clients::temporal_connection::TemporalConnection;
use temporal_api::command::v1::command::Attributes as Step;
use temporal_api::command::v1::{
    Command, CompleteWorkflowExecutionCommandAttributes, ScheduleActivityTaskCommandAttributes,
    StartTimerCommandAttributes,
};
use temporal_api::common::v1::{ActivityType, Payload, Payloads, WorkflowExecution, WorkflowType};
use temporal_api::history::v1::HistoryEvent;
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1 as calls;
use tokio::task::{JoinHandle, spawn_local};
use tonic::{Code, Status};

use crate::loads::client_load::Load;
use crate::loads::service_log::ServiceLog;
use crate::verdicts::verdict::Verdict;
use crate::verdicts::workflow_verdict::{ENDS, Progress, STARTS, TIMER, Told};

/// Workers of each kind at each member.
const WORKERS_PER_MEMBER: usize = 3;
/// Pause between the starts of a caller. Each member has one.
const PACE: Duration = Duration::from_millis(200);
/// Pause after a call that failed.
const AGAIN_AFTER: Duration = Duration::from_millis(100);
/// Time limit of a call. The server ends a long poll shortly before.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time, a task goes to another worker.
const TASK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the workflows may take to end once the load is off.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Histories that are read at the same time in the end.
const READERS: usize = 16;

const NAMESPACE: &str = "default";
/// Of the task queue, and the types of workflow and activity.
const NAME: &str = "chaos";

/// All callers and workers.
pub(crate) struct WorkflowLoad {
    shared: Rc<Shared>,
    callers: Vec<JoinHandle<()>>,
    workers: Vec<JoinHandle<()>>,
}

struct Shared {
    load: Rc<Load>,
    log: Rc<ServiceLog>,
    members: Vec<TemporalConnection>,
    told: RefCell<Told>,
}

impl WorkflowLoad {
    /// Starts the clients as local tasks. `addresses` are those for Temporal's clients.
    pub(crate) async fn start(
        load: &Rc<Load>,
        log: &Rc<ServiceLog>,
        addresses: &[String],
    ) -> Result<WorkflowLoad, ConnectError> {
        let mut members = Vec::new();
        for address in addresses {
            members.push(
                TemporalConnection::open(&ClientAccess::default(), address, CALL_TIMEOUT).await?,
            );
        }
        let (load, log) = (Rc::clone(load), Rc::clone(log));
        let shared = Rc::new(Shared { load, log, members, told: RefCell::default() });
        let (mut callers, mut workers) = (Vec::new(), Vec::new());
        for member in 0..addresses.len() {
            callers.push(spawn_local(Rc::clone(&shared).call(member)));
            for _ in 0..WORKERS_PER_MEMBER {
                workers.push(spawn_local(Rc::clone(&shared).work(member, Kind::Workflow)));
                workers.push(spawn_local(Rc::clone(&shared).work(member, Kind::Activity)));
            }
        }
        Ok(WorkflowLoad { shared, callers, workers })
    }

    pub(crate) fn excuse_timers(&self, time: Range<u64>) {
        self.shared.told.borrow_mut().date_jumps.push(time);
    }

    /// Waits for the workflows once the whole load is finished, reads their histories, and judges.
    pub(crate) async fn end(self) -> Vec<Verdict> {
        let mut missing = Vec::new();
        for caller in self.callers {
            missing.extend(caller.await.err().map(|why| format!("a caller failed: {why}")));
        }
        let give_up = Instant::now() + TIMEOUT;
        let ids: Vec<String> = self.shared.told.borrow().started.iter().cloned().collect();
        let read = |reader: usize| {
            let own: Vec<String> = ids.iter().skip(reader).step_by(READERS).cloned().collect();
            let shared = Rc::clone(&self.shared);
            spawn_local(async move {
                for id in own {
                    let history = shared.last_history(reader, &id, give_up).await;
                    shared.told.borrow_mut().compare(&id, history.as_deref(), &shared.log);
                }
            })
        };
        for reader in (0..READERS).map(read).collect::<Vec<_>>() {
            missing.extend(reader.await.err().map(|why| format!("a reader failed: {why}")));
        }
        self.workers.iter().for_each(JoinHandle::abort);
        self.shared.told.take().judge(missing)
    }
}

/// The tasks that a worker takes.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Workflow,
    Activity,
}

impl Shared {
    async fn call(self: Rc<Shared>, caller: usize) {
        let (mut member, mut number) = (caller, 0_u64);
        while !self.load.finished.get() {
            let id = format!("chaos-{caller}.{number}");
            let request = calls::StartWorkflowExecutionRequest {
                namespace: NAMESPACE.to_owned(),
                workflow_id: id.clone(),
                request_id: id.clone(),
                workflow_type: Some(WorkflowType { name: NAME.to_owned() }),
                task_queue: queue(),
                workflow_task_timeout: TASK_TIMEOUT.try_into().ok(),
                ..Default::default()
            };
            let connection = &self.members[member % self.members.len()];
            match connection.call(request, CALL_TIMEOUT).await {
                Ok(calls::StartWorkflowExecutionResponse { run_id, .. }) => {
                    self.log.acknowledged(STARTS, Some(&id), self.load.now());
                    self.told.borrow_mut().note_start(&id, run_id);
                    number += 1;
                }
                Err(_) => {
                    self.log.failed(STARTS, self.load.now());
                    member += 1;
                }
            }
            tokio::time::sleep(PACE).await;
        }
    }

    async fn work(self: Rc<Shared>, member: usize, kind: Kind) {
        loop {
            let done = match kind {
                Kind::Workflow => self.workflow_task(&self.members[member]).await,
                Kind::Activity => self.activity_task(&self.members[member]).await,
            };
            if done.is_err() {
                tokio::time::sleep(AGAIN_AFTER).await;
            }
        }
    }

    async fn workflow_task(&self, member: &TemporalConnection) -> Result<(), Status> {
        let poll = calls::PollWorkflowTaskQueueRequest {
            namespace: NAMESPACE.to_owned(),
            task_queue: queue(),
            ..Default::default()
        };
        let task = member.call(poll, CALL_TIMEOUT).await?;
        let (Some(execution), Some(history)) = (task.workflow_execution, task.history) else {
            return Ok(());
        };
        let progress = Progress::of(&history.events);
        self.told.borrow_mut().note_task(&execution, &progress, self.load.now());
        let steps = next_steps(&progress);
        let ends = matches!(steps[..], [Step::CompleteWorkflowExecutionCommandAttributes(_)]);
        let command = |step| Command { attributes: Some(step), ..Default::default() };
        let answer = calls::RespondWorkflowTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            commands: steps.into_iter().map(command).collect(),
            ..Default::default()
        };
        member.call(answer, CALL_TIMEOUT).await?;
        if ends {
            self.log.acknowledged(ENDS, Some(&execution.workflow_id), self.load.now());
        }
        Ok(())
    }

    async fn activity_task(&self, member: &TemporalConnection) -> Result<(), Status> {
        let poll = calls::PollActivityTaskQueueRequest {
            namespace: NAMESPACE.to_owned(),
            task_queue: queue(),
            ..Default::default()
        };
        let task = member.call(poll, CALL_TIMEOUT).await?;
        let Some(execution) = task.workflow_execution else { return Ok(()) };
        let result = format!("attempt {} at {}", task.attempt, self.load.now());
        let answer = calls::RespondActivityTaskCompletedRequest {
            namespace: NAMESPACE.to_owned(),
            task_token: task.task_token,
            result: payloads(&result),
            ..Default::default()
        };
        member.call(answer, CALL_TIMEOUT).await?;
        self.told.borrow_mut().note_result(&execution.workflow_id, result);
        Ok(())
    }

    /// The history once the workflow has ended, or as it is when the time is up. It is empty if
    /// there is no such workflow.
    async fn last_history(
        &self,
        member: usize,
        id: &str,
        give_up: Instant,
    ) -> Result<Vec<HistoryEvent>, Status> {
        let execution = WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() };
        let request = calls::GetWorkflowExecutionHistoryRequest {
            namespace: NAMESPACE.to_owned(),
            execution: Some(execution),
            ..Default::default()
        };
        let member = &self.members[member % self.members.len()];
        loop {
            let answer = member.call(request.clone(), CALL_TIMEOUT).await;
            let events = answer.map(|answer| answer.history.unwrap_or_default().events);
            match &events {
                Err(status) if status.code() == Code::NotFound => return Ok(Vec::new()),
                Ok(found) if Progress::of(found).ended_with.is_some() => return events,
                _ if Instant::now() > give_up => return events,
                _ => tokio::time::sleep(AGAIN_AFTER).await,
            }
        }
    }
}

/// The workflow's program.
fn next_steps(progress: &Progress) -> Vec<Step> {
    if !progress.has_begun {
        let activity = ScheduleActivityTaskCommandAttributes {
            activity_id: "1".to_owned(),
            activity_type: Some(ActivityType { name: NAME.to_owned() }),
            task_queue: queue(),
            start_to_close_timeout: TASK_TIMEOUT.try_into().ok(),
            ..Default::default()
        };
        let timer = StartTimerCommandAttributes {
            timer_id: "1".to_owned(),
            start_to_fire_timeout: TIMER.try_into().ok(),
        };
        return vec![
            Step::ScheduleActivityTaskCommandAttributes(Box::new(activity)),
            Step::StartTimerCommandAttributes(Box::new(timer)),
        ];
    }
    let result = progress.results.first().filter(|_| progress.firings > 0);
    let end = |result: &String| {
        let end = CompleteWorkflowExecutionCommandAttributes { result: payloads(result) };
        Step::CompleteWorkflowExecutionCommandAttributes(Box::new(end))
    };
    result.map(end).into_iter().collect()
}

fn queue() -> Option<TaskQueue> {
    Some(TaskQueue { name: NAME.to_owned(), ..Default::default() })
}

pub(crate) fn payloads(text: &str) -> Option<Payloads> {
    let payload = Payload { data: text.to_owned().into(), ..Default::default() };
    Some(Payloads { payloads: vec![payload] })
}
