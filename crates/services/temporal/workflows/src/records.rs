//! What records hold (docs/internals/formats.md, Workflows). They are encoded as protocol messages,
//! so a later version can add fields. Dates are milliseconds since 1970, and 0 stands for none.

use crate::exchange::Given;
use crate::runs::run_ids::run_id;
use bytes::Bytes;
use prost::Message;
use temporal_api::common::v1::{
    Memo, Payloads, Priority, RetryPolicy, SearchAttributes, WorkflowExecution,
};
use temporal_api::failure::v1::Failure;
use temporal_api::schedule::v1::{Schedule, ScheduleActionResult};

/// The last run of a workflow id.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Current {
    #[prost(uint64, tag = "1")]
    pub(crate) run: u64,
    /// When it was created: a part of its id.
    #[prost(uint64, tag = "2")]
    pub(crate) created_ms: u64,
    /// `WorkflowExecutionStatus`.
    #[prost(int32, tag = "3")]
    pub(crate) status: i32,
    /// Of the call that started it. Another call with it is a repetition.
    #[prost(string, tag = "4")]
    pub(crate) request_id: String,
    /// The id of the first run in its chain.
    #[prost(string, tag = "5")]
    pub(crate) first_run_id: String,
}

/// The state of a run, beside its history.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RunRecord {
    #[prost(string, tag = "1")]
    pub(crate) workflow: String,
    #[prost(uint64, tag = "2")]
    pub(crate) created_ms: u64,
    #[prost(int32, tag = "3")]
    pub(crate) status: i32,
    #[prost(string, tag = "4")]
    pub(crate) workflow_type: String,
    #[prost(string, tag = "5")]
    pub(crate) queue: String,
    #[prost(int64, tag = "6")]
    pub(crate) next_event_id: i64,
    /// Of all events.
    #[prost(uint64, tag = "7")]
    pub(crate) history_bytes: u64,
    #[prost(uint64, tag = "8")]
    pub(crate) closed_ms: u64,
    #[prost(uint64, tag = "9")]
    pub(crate) task_timeout_ms: u64,
    /// When this run ends at the latest.
    #[prost(uint64, tag = "10")]
    pub(crate) run_due_ms: u64,
    /// When the last run of its chain ends at the latest.
    #[prost(uint64, tag = "11")]
    pub(crate) execution_due_ms: u64,
    #[prost(message, optional, tag = "12")]
    pub(crate) task: Option<TaskRecord>,
    /// The event that started the last completed workflow task.
    #[prost(int64, tag = "13")]
    pub(crate) last_started_event_id: i64,
    #[prost(message, optional, tag = "14")]
    pub(crate) sticky: Option<StickyRecord>,
    #[prost(bool, tag = "15")]
    pub(crate) cancel_requested: bool,
    #[prost(message, optional, tag = "16")]
    pub(crate) parent: Option<ParentRecord>,
    #[prost(string, tag = "17")]
    pub(crate) first_run_id: String,
    #[prost(int32, tag = "18")]
    pub(crate) attempt: i32,
    #[prost(message, optional, tag = "19")]
    pub(crate) retry_policy: Option<RetryPolicy>,
    /// Events that wait for the end of the workflow task, and their bytes.
    #[prost(uint32, tag = "20")]
    pub(crate) buffered: u32,
    #[prost(uint32, tag = "21")]
    pub(crate) buffered_bytes: u32,
    /// Open activities, timers and children.
    #[prost(uint32, tag = "22")]
    pub(crate) activities: u32,
    #[prost(uint32, tag = "23")]
    pub(crate) timers: u32,
    #[prost(uint32, tag = "24")]
    pub(crate) children: u32,
    /// When the first workflow task may begin, if not at once.
    #[prost(uint64, tag = "25")]
    pub(crate) begins_ms: u64,
    #[prost(uint64, tag = "26")]
    pub(crate) run_timeout_ms: u64,
    #[prost(message, optional, tag = "27")]
    pub(crate) memo: Option<Memo>,
    #[prost(message, optional, tag = "28")]
    pub(crate) search_attributes: Option<SearchAttributes>,
    /// Request ids of signals and cancellations, the last ones.
    #[prost(string, repeated, tag = "29")]
    pub(crate) request_ids: Vec<String>,
    /// Questions that wait for a worker.
    #[prost(uint32, tag = "30")]
    pub(crate) queries: u32,
    /// When its first run began.
    #[prost(uint64, tag = "31")]
    pub(crate) first_started_ms: u64,
    /// The namespace's name.
    #[prost(string, tag = "32")]
    pub(crate) namespace: String,
    /// Updates that are not answered, and all of them.
    #[prost(uint32, tag = "33")]
    pub(crate) updates_open: u32,
    #[prost(uint32, tag = "34")]
    pub(crate) updates: u32,
    /// The schedule that has started it.
    #[prost(string, tag = "35")]
    pub(crate) schedule: String,
    /// When the next run begins after this one has ended.
    #[prost(string, tag = "36")]
    pub(crate) cron: String,
    /// The run without a parent from which it descends, unless that is itself.
    #[prost(message, optional, tag = "37")]
    pub(crate) root: Option<ParentRecord>,
    /// What its last worker has said of it (`VersioningBehavior`), and that worker's version.
    #[prost(int32, tag = "38")]
    pub(crate) behavior: i32,
    #[prost(message, optional, tag = "39")]
    pub(crate) version: Option<VersionName>,
    /// An operator or a caller has chosen its version, or that it follows its deployment.
    #[prost(message, optional, tag = "40")]
    pub(crate) pinned_to: Option<VersionName>,
    #[prost(bool, tag = "41")]
    pub(crate) is_unpinned: bool,
    /// Its first task is for the version that is ramped up.
    #[prost(bool, tag = "42")]
    pub(crate) begins_on_ramp: bool,
    #[prost(message, optional, tag = "43")]
    pub(crate) answered: Option<AnsweredTask>,
    /// The cluster in which it has begun, workers that have forgotten it since a restore, and the
    /// cluster in which they have (`restored_runs`).
    #[prost(uint64, tag = "44")]
    pub(crate) cluster: u64,
    #[prost(uint64, repeated, tag = "45")]
    pub(crate) forgotten_by: Vec<u64>,
    #[prost(uint64, tag = "46")]
    pub(crate) forgotten_in: u64,
    /// Its last task could not close it, because events had come (`held_signals`).
    #[prost(bool, tag = "47")]
    pub(crate) has_tried_to_close: bool,
    /// Bytes of the signals of other runs that wait for the end of the next task.
    #[prost(uint32, tag = "48")]
    pub(crate) held_bytes: u32,
    /// What its activities and children inherit. From feature level 5 on.
    #[prost(message, optional, tag = "49")]
    pub(crate) priority: Option<Priority>,
    /// Workflow tasks that have failed since one was completed. From feature level 8 on.
    #[prost(uint32, tag = "50")]
    pub(crate) failed_tasks: u32,
    /// Their `WorkflowTaskFailedCause`. `None`: they timed out.
    #[prost(int32, optional, tag = "51")]
    pub(crate) failure_cause: Option<i32>,
}

/// The last workflow task that a worker has completed.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct AnsweredTask {
    /// See [`TaskRecord::stamp`].
    #[prost(uint64, tag = "1")]
    pub(crate) stamp: u64,
    /// The next tasks, which the worker got with the answer.
    #[prost(message, repeated, tag = "2")]
    pub(crate) given: Vec<Given>,
    #[prost(uint64, tag = "3")]
    pub(crate) started_ms: u64,
}

/// A version of workers.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct VersionName {
    #[prost(string, tag = "1")]
    pub(crate) deployment: String,
    #[prost(string, tag = "2")]
    pub(crate) build: String,
}

/// Versions of workers that follow each other.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DeploymentRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) created_ms: u64,
    /// Differs after each change by an operator.
    #[prost(uint64, tag = "2")]
    pub(crate) changed: u64,
    #[prost(string, tag = "3")]
    pub(crate) changed_by: String,
    #[prost(message, repeated, tag = "4")]
    pub(crate) versions: Vec<DeployedVersion>,
    /// The build that gets new work. An empty one stands for workers without a version.
    #[prost(string, tag = "5")]
    pub(crate) current: String,
    #[prost(uint64, tag = "6")]
    pub(crate) current_since_ms: u64,
    /// The build that gets a share of it, and that share in percent.
    #[prost(bool, tag = "7")]
    pub(crate) is_ramping: bool,
    #[prost(string, tag = "8")]
    pub(crate) ramping: String,
    #[prost(uint64, tag = "9")]
    pub(crate) ramping_since_ms: u64,
    #[prost(float, tag = "10")]
    pub(crate) ramp_percent: f32,
    /// The only identity that may change it, if there is one. From feature level 5 on.
    #[prost(string, tag = "11")]
    pub(crate) manager: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DeployedVersion {
    #[prost(string, tag = "1")]
    pub(crate) build: String,
    #[prost(uint64, tag = "2")]
    pub(crate) created_ms: u64,
    /// What its workers have asked.
    #[prost(message, repeated, tag = "3")]
    pub(crate) queues: Vec<ServedQueue>,
    /// It has had new work, as the current version or on a ramp.
    #[prost(bool, tag = "4")]
    pub(crate) was_current: bool,
    /// It is not drained before then. From feature level 5 on.
    #[prost(uint64, tag = "5")]
    pub(crate) draining_until_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct ServedQueue {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// `names::Line`.
    #[prost(uint32, tag = "2")]
    pub(crate) line: u32,
}

/// Where the search for tasks of a deployment that wait for the wrong workers goes on.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Rerouting {
    #[prost(string, tag = "1")]
    pub(crate) deployment: String,
    /// The name of the next task in a queue.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) from: Bytes,
}

/// A workflow task that is scheduled or started. Its start is written into history when it ends.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TaskRecord {
    /// From the second attempt on, this event is not written either before the task is completed.
    #[prost(int64, tag = "1")]
    pub(crate) scheduled_event_id: i64,
    #[prost(uint64, tag = "2")]
    pub(crate) scheduled_ms: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) started_ms: u64,
    #[prost(int32, tag = "4")]
    pub(crate) attempt: i32,
    /// Differs for each task and attempt.
    #[prost(uint64, tag = "5")]
    pub(crate) stamp: u64,
    /// Who works at it.
    #[prost(string, tag = "6")]
    pub(crate) identity: String,
    #[prost(string, tag = "7")]
    pub(crate) request_id: String,
    /// Its place in the queue, until a worker has it.
    #[prost(uint64, tag = "8")]
    pub(crate) place: u64,
    /// Where it waits, or waited.
    #[prost(string, tag = "9")]
    pub(crate) queue: String,
    #[prost(uint64, tag = "10")]
    pub(crate) due_ms: u64,
    #[prost(uint64, tag = "11")]
    pub(crate) timeout_ms: u64,
    /// When the first of several tasks began that only prolong each other.
    #[prost(uint64, tag = "12")]
    pub(crate) prolonged_since_ms: u64,
    /// It exists only because of updates.
    #[prost(bool, tag = "13")]
    pub(crate) is_speculative: bool,
    /// Why its worker should continue as new (`SuggestContinueAsNewReason`), if it should.
    #[prost(int32, tag = "14")]
    pub(crate) is_long_by: i32,
    /// The line of that queue in which it waits, if it is for workers of one version.
    #[prost(string, tag = "15")]
    pub(crate) line: String,
    /// The run is pinned, and its deployment wants another version for new ones.
    #[prost(bool, tag = "16")]
    pub(crate) has_other_target: bool,
}

impl TaskRecord {
    pub(crate) fn line(&self) -> &str {
        if self.line.is_empty() { &self.queue } else { &self.line }
    }

    pub(crate) fn is_started(&self) -> bool {
        self.started_ms != 0
    }

    /// Whether history has no event of its scheduling.
    pub(crate) fn is_transient(&self) -> bool {
        self.attempt > 1 || self.is_speculative
    }

    pub(crate) fn started_event_id(&self, next_event_id: i64) -> i64 {
        next_event_id + i64::from(self.is_transient())
    }
}

/// The queue of a worker that still knows the run.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct StickyRecord {
    #[prost(string, tag = "1")]
    pub(crate) queue: String,
    #[prost(uint64, tag = "2")]
    pub(crate) timeout_ms: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ParentRecord {
    #[prost(string, tag = "1")]
    pub(crate) workflow: String,
    #[prost(uint64, tag = "2")]
    pub(crate) run: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) created_ms: u64,
    #[prost(int64, tag = "4")]
    pub(crate) initiated_event_id: i64,
}

impl ParentRecord {
    pub(crate) fn execution(&self) -> WorkflowExecution {
        WorkflowExecution {
            workflow_id: self.workflow.clone(),
            run_id: run_id(self.created_ms, self.run),
        }
    }
}

/// An activity that is not closed.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ActivityRecord {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) activity_type: String,
    #[prost(string, tag = "3")]
    pub(crate) queue: String,
    /// Of the first attempt, and of this one.
    #[prost(uint64, tag = "4")]
    pub(crate) first_scheduled_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) scheduled_ms: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) started_ms: u64,
    #[prost(int32, tag = "7")]
    pub(crate) attempt: i32,
    #[prost(uint64, tag = "8")]
    pub(crate) stamp: u64,
    #[prost(uint64, tag = "9")]
    pub(crate) place: u64,
    /// The next of its deadlines.
    #[prost(uint64, tag = "10")]
    pub(crate) due_ms: u64,
    #[prost(uint64, tag = "11")]
    pub(crate) schedule_to_close_ms: u64,
    #[prost(uint64, tag = "12")]
    pub(crate) schedule_to_start_ms: u64,
    #[prost(uint64, tag = "13")]
    pub(crate) start_to_close_ms: u64,
    #[prost(uint64, tag = "14")]
    pub(crate) heartbeat_ms: u64,
    #[prost(message, optional, tag = "15")]
    pub(crate) retry_policy: Option<RetryPolicy>,
    #[prost(message, optional, tag = "16")]
    pub(crate) last_failure: Option<Failure>,
    #[prost(message, optional, tag = "17")]
    pub(crate) heartbeat_details: Option<Payloads>,
    #[prost(uint64, tag = "18")]
    pub(crate) heard_ms: u64,
    #[prost(string, tag = "19")]
    pub(crate) identity: String,
    /// The event that asked for its cancellation.
    #[prost(int64, tag = "20")]
    pub(crate) cancel_event_id: i64,
    /// When it is tried again, while it waits for that.
    #[prost(uint64, tag = "21")]
    pub(crate) retried_ms: u64,
    #[prost(string, tag = "22")]
    pub(crate) request_id: String,
    /// An operator has paused it: no further attempt begins.
    #[prost(message, optional, tag = "23")]
    pub(crate) pause: Option<PauseRecord>,
    /// An operator wants it to restart. The next attempt has all the time again …
    #[prost(bool, tag = "24")]
    pub(crate) is_reset: bool,
    /// … and knows nothing of the heartbeats before.
    #[prost(bool, tag = "25")]
    pub(crate) forgets_heartbeat: bool,
    /// As that of a workflow task.
    #[prost(string, tag = "26")]
    pub(crate) line: String,
    /// With 0, it has its run's priority. From feature level 6 on.
    #[prost(int32, tag = "27")]
    pub(crate) priority_key: i32,
}

impl ActivityRecord {
    pub(crate) fn line(&self) -> &str {
        if self.line.is_empty() { &self.queue } else { &self.line }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct PauseRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) at_ms: u64,
    #[prost(string, tag = "2")]
    pub(crate) identity: String,
    #[prost(string, tag = "3")]
    pub(crate) reason: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TimerRecord {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(uint64, tag = "2")]
    pub(crate) due_ms: u64,
    #[prost(int64, tag = "3")]
    pub(crate) started_event_id: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ChildRecord {
    #[prost(string, tag = "1")]
    pub(crate) workflow: String,
    #[prost(string, tag = "2")]
    pub(crate) workflow_type: String,
    /// 0 until it has started.
    #[prost(uint64, tag = "3")]
    pub(crate) run: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) created_ms: u64,
    #[prost(int64, tag = "5")]
    pub(crate) started_event_id: i64,
    /// `ParentClosePolicy`.
    #[prost(int32, tag = "6")]
    pub(crate) close_policy: i32,
}

/// A task in a queue.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct QueuedTask {
    #[prost(uint64, tag = "1")]
    pub(crate) run: u64,
    /// The activity, or 0 for a workflow task.
    #[prost(int64, tag = "2")]
    pub(crate) scheduled_event_id: i64,
    /// The question, if it is one.
    #[prost(uint64, tag = "3")]
    pub(crate) query: u64,
}

/// The activities of one type in a queue, for which its limits hold.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct FlowName {
    #[prost(uint32, tag = "1")]
    pub(crate) namespace: u32,
    #[prost(string, tag = "2")]
    pub(crate) queue: String,
    #[prost(string, tag = "3")]
    pub(crate) activity_type: String,
}

/// A worker that waits for a task.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct QueuedWorker {
    /// The member that it talks to, since its last start.
    #[prost(uint64, tag = "1")]
    pub(crate) face: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) ticket: u64,
    #[prost(string, tag = "3")]
    pub(crate) identity: String,
}

/// What a worker has said of itself last. From feature level 5 on.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WorkerRecord {
    /// When it is forgotten, and the id of that deadline.
    #[prost(uint64, tag = "1")]
    pub(crate) due_ms: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) number: u64,
    #[prost(message, optional, tag = "3")]
    pub(crate) heartbeat: Option<temporal_api::worker::v1::WorkerHeartbeat>,
}

/// An update of a workflow.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct UpdateRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// Until it is accepted.
    #[prost(message, optional, tag = "2")]
    pub(crate) request: Option<temporal_api::update::v1::Request>,
    #[prost(int64, tag = "3")]
    pub(crate) accepted_event_id: i64,
    #[prost(message, optional, tag = "4")]
    pub(crate) outcome: Option<temporal_api::update::v1::Outcome>,
    #[prost(message, repeated, tag = "5")]
    pub(crate) waiters: Vec<UpdateWaiter>,
    /// The outcome is not the worker's: there was none in time.
    #[prost(bool, tag = "6")]
    pub(crate) is_cut_off: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct UpdateWaiter {
    #[prost(uint64, tag = "1")]
    pub(crate) face: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) ticket: u64,
    /// `UpdateWorkflowExecutionLifecycleStage`.
    #[prost(int32, tag = "3")]
    pub(crate) stage: i32,
}

/// A question to a worker.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct QueryRecord {
    /// Who waits for the answer.
    #[prost(uint64, tag = "1")]
    pub(crate) face: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) ticket: u64,
    /// An encoded `WorkflowQuery`.
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) query: Bytes,
    #[prost(uint64, tag = "4")]
    pub(crate) due_ms: u64,
    /// Its place in the queue, while it waits there alone.
    #[prost(uint64, tag = "5")]
    pub(crate) place: u64,
    #[prost(string, tag = "6")]
    pub(crate) queue: String,
}

/// What lists show of a run.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Summary {
    #[prost(string, tag = "1")]
    pub(crate) workflow: String,
    #[prost(string, tag = "2")]
    pub(crate) workflow_type: String,
    #[prost(int32, tag = "3")]
    pub(crate) status: i32,
    #[prost(uint64, tag = "4")]
    pub(crate) created_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) closed_ms: u64,
    #[prost(string, tag = "6")]
    pub(crate) queue: String,
    #[prost(int64, tag = "7")]
    pub(crate) history_length: i64,
    #[prost(message, optional, tag = "8")]
    pub(crate) memo: Option<Memo>,
    #[prost(message, optional, tag = "9")]
    pub(crate) search_attributes: Option<SearchAttributes>,
    #[prost(message, optional, tag = "10")]
    pub(crate) parent: Option<ParentRecord>,
    #[prost(uint64, tag = "11")]
    pub(crate) history_bytes: u64,
    #[prost(string, tag = "12")]
    pub(crate) first_run_id: String,
    #[prost(uint64, tag = "13")]
    pub(crate) begins_ms: u64,
    #[prost(message, optional, tag = "14")]
    pub(crate) root: Option<ParentRecord>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct NamespaceRecord {
    #[prost(uint32, tag = "1")]
    pub(crate) number: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) retention_ms: u64,
    #[prost(string, tag = "3")]
    pub(crate) description: String,
    #[prost(string, tag = "4")]
    pub(crate) owner_email: String,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) data: std::collections::BTreeMap<String, String>,
    /// Names and `IndexedValueType`s.
    #[prost(btree_map = "string, int32", tag = "6")]
    pub(crate) search_attributes: std::collections::BTreeMap<String, i32>,
}

/// A schedule, and what it has done.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ScheduleRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    #[prost(message, optional, tag = "2")]
    pub(crate) schedule: Option<Schedule>,
    #[prost(message, optional, tag = "3")]
    pub(crate) memo: Option<Memo>,
    #[prost(message, optional, tag = "4")]
    pub(crate) search_attributes: Option<SearchAttributes>,
    #[prost(uint64, tag = "5")]
    pub(crate) created_ms: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) updated_ms: u64,
    /// Differs after each update.
    #[prost(uint64, tag = "7")]
    pub(crate) version: u64,
    /// Everything up to this time has fired, or was left out.
    #[prost(uint64, tag = "8")]
    pub(crate) fired_until_ms: u64,
    /// When it fires next.
    #[prost(uint64, tag = "9")]
    pub(crate) due_ms: u64,
    #[prost(uint64, tag = "10")]
    pub(crate) actions: u64,
    #[prost(uint64, tag = "11")]
    pub(crate) missed: u64,
    #[prost(uint64, tag = "12")]
    pub(crate) skipped: u64,
    #[prost(uint64, tag = "13")]
    pub(crate) dropped: u64,
    #[prost(message, repeated, tag = "14")]
    pub(crate) running: Vec<ParentRecord>,
    /// Firings that wait for the end of a run.
    #[prost(message, repeated, tag = "15")]
    pub(crate) waiting: Vec<FiringRecord>,
    #[prost(message, repeated, tag = "16")]
    pub(crate) recent: Vec<ScheduleActionResult>,
    /// Until it has a [`LastOutcome`].
    #[prost(message, optional, tag = "17")]
    pub(crate) last_result: Option<Payloads>,
    #[prost(string, tag = "18")]
    pub(crate) request_id: String,
    /// The namespace's name.
    #[prost(string, tag = "19")]
    pub(crate) namespace: String,
    /// Of changes, the last ones.
    #[prost(string, repeated, tag = "20")]
    pub(crate) request_ids: Vec<String>,
}

/// What the next run of a schedule is told.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct LastOutcome {
    /// Of the last run that has completed.
    #[prost(message, optional, tag = "1")]
    pub(crate) result: Option<Payloads>,
    /// Of the last run that has failed since.
    #[prost(message, optional, tag = "2")]
    pub(crate) failure: Option<Failure>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FiringRecord {
    /// When the schedule says that it fires.
    #[prost(uint64, tag = "1")]
    pub(crate) nominal_ms: u64,
    /// `ScheduleOverlapPolicy`.
    #[prost(int32, tag = "2")]
    pub(crate) overlap: i32,
    /// Somebody has asked for it.
    #[prost(bool, tag = "3")]
    pub(crate) is_manual: bool,
}

/// The progress of a batch operation. From feature level 6 on.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct BatchRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// `BatchOperationType`.
    #[prost(int32, tag = "2")]
    pub(crate) operation: i32,
    /// `BatchOperationState`.
    #[prost(int32, tag = "3")]
    pub(crate) state: i32,
    #[prost(uint64, tag = "4")]
    pub(crate) started_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) closed_ms: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) due_ms: u64,
    #[prost(string, tag = "7")]
    pub(crate) identity: String,
    /// Of its start, or of its stop.
    #[prost(string, tag = "8")]
    pub(crate) reason: String,
    /// Whether all its targets are stored.
    #[prost(bool, tag = "9")]
    pub(crate) is_selected: bool,
    /// Where its search continues, and then its targets.
    #[prost(bytes = "bytes", tag = "10")]
    pub(crate) next: Bytes,
    #[prost(int64, tag = "11")]
    pub(crate) total: i64,
    #[prost(int64, tag = "12")]
    pub(crate) completed: i64,
    #[prost(int64, tag = "13")]
    pub(crate) failed: i64,
}
