//! What members and the leader tell each other. A call of a client travels as it came.

use crate::failure::{Code, Refusal};
use bytes::Bytes;
use prost::{Enumeration, Message};
use prost_types::Any;

/// What a client or its member wants from the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Call {
    /// A member tells its clock, and that workers wait at it.
    Report = 0,
    /// A worker waits no more.
    Leave = 1,
    /// A worker that was given a task has left.
    GiveBack = 2,
    StartWorkflow = 3,
    PollWorkflowTask = 4,
    PollActivityTask = 5,
    CompleteWorkflowTask = 6,
    FailWorkflowTask = 7,
    CompleteActivity = 8,
    FailActivity = 9,
    CancelActivity = 10,
    Heartbeat = 11,
    CompleteActivityById = 12,
    FailActivityById = 13,
    CancelActivityById = 14,
    HeartbeatById = 15,
    Signal = 16,
    SignalWithStart = 17,
    RequestCancel = 18,
    Terminate = 19,
    Delete = 20,
    Query = 21,
    AnswerQuery = 22,
    ResetSticky = 23,
    RegisterNamespace = 24,
    UpdateNamespace = 25,
    AddSearchAttributes = 26,
    RemoveSearchAttributes = 27,
    /// A worker ends: its own queue is served no more.
    EndWorker = 28,
    Update = 29,
    PollUpdate = 30,
    /// Starts a workflow and updates it.
    MultiOperation = 31,
    CreateSchedule = 32,
    UpdateSchedule = 33,
    PatchSchedule = 34,
    DeleteSchedule = 35,
    SetQueue = 36,
    DescribeQueue = 37,
    /// Starts what SQL transactions have started (`sql_starts`).
    StartRound = 38,
    /// Has a workflow go on from an earlier point.
    Reset = 39,
    PauseActivity = 40,
    UnpauseActivity = 41,
    ResetActivity = 42,
    UpdateActivityOptions = 43,
    SetCurrentVersion = 44,
    SetRampingVersion = 45,
    UpdateWorkflowOptions = 46,
    /// From feature level 5 on.
    WorkerHeartbeats = 47,
    SetDeploymentManager = 48,
    /// From feature level 6 on.
    StartBatch = 49,
    /// The same call for a batch that needs space.
    StartSignalBatch = 50,
    StopBatch = 51,
    DeleteNamespace = 52,
}

/// A request to the leader.
#[derive(Clone, PartialEq, Message)]
pub struct Ask {
    #[prost(enumeration = "Call", tag = "1")]
    pub call: i32,
    /// The client's request.
    #[prost(bytes = "bytes", tag = "2")]
    pub message: Bytes,
    /// The member, and a number that it has chosen at its start.
    #[prost(uint64, tag = "3")]
    pub member: u64,
    #[prost(uint64, tag = "4")]
    pub face: u64,
    /// Its wall clock, in milliseconds; 0 if it does not say.
    #[prost(uint64, tag = "5")]
    pub wall_ms: u64,
    /// How many members vote in the group; 0 if the member does not say.
    #[prost(uint32, tag = "6")]
    pub voters: u32,
    /// The member's number for a client that may have to wait.
    #[prost(uint64, tag = "7")]
    pub ticket: u64,
    /// What a worker was given, for [`Call::GiveBack`].
    #[prost(message, optional, tag = "8")]
    pub given: Option<Given>,
    /// The client's place, for [`Call::Leave`].
    #[prost(uint64, tag = "9")]
    pub place: u64,
    /// Members that the leader's member cannot reach, for [`Call::Report`].
    #[prost(uint64, repeated, tag = "10")]
    pub absent: Vec<u64>,
    /// The group's term when the member read its clock; 0 if it does not know one. A request that
    /// has waited for a new leader tells an old time.
    #[prost(uint64, tag = "11")]
    pub term: u64,
    /// The cluster's id, which is another one after a restore; 0 if the member does not say.
    #[prost(uint64, tag = "12")]
    pub cluster: u64,
    /// The member has heard the notices up to this decision; 0 if it does not say.
    #[prost(uint64, tag = "13")]
    pub seen: u64,
}

/// What kind of task a worker was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum GivenKind {
    Workflow = 0,
    Activity = 1,
    /// A question on a run, without a task.
    Query = 2,
}

/// Names a task. The worker's member reads it from its own state.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Given {
    #[prost(enumeration = "GivenKind", tag = "1")]
    pub kind: i32,
    #[prost(uint32, tag = "2")]
    pub namespace: u32,
    #[prost(uint64, tag = "3")]
    pub run: u64,
    /// Of an activity.
    #[prost(int64, tag = "4")]
    pub scheduled_event_id: i64,
    #[prost(uint64, tag = "5")]
    pub stamp: u64,
    /// Whether the worker still knows the run.
    #[prost(bool, tag = "6")]
    pub is_sticky: bool,
    /// The question.
    #[prost(uint64, tag = "7")]
    pub query: u64,
    /// When the worker got it. A cluster that is founded again, from a backup or from nothing,
    /// gives the same numbers again, and workers may still answer what they got before.
    #[prost(uint64, tag = "8")]
    pub started_ms: u64,
}

impl Given {
    /// Whether this is the attempt with that stamp, which began then.
    pub(crate) fn is_of(&self, stamp: u64, started_ms: u64) -> bool {
        // Members of earlier versions do not pass the date on.
        self.stamp == stamp && [0, started_ms].contains(&self.started_ms)
    }
}

/// What a worker sends back with a task's result. It is [`Given`], encoded.
pub type Token = Given;

/// The leader's answer.
#[derive(Clone, PartialEq, Message)]
pub struct Answer {
    /// gRPC's code; 0: done.
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub text: String,
    #[prost(message, optional, tag = "3")]
    pub detail: Option<Any>,
    /// The encoded answer to the client, if it is complete.
    #[prost(bytes = "bytes", tag = "4")]
    pub message: Bytes,
    /// Tasks for the worker that asked.
    #[prost(message, repeated, tag = "5")]
    pub given: Vec<Given>,
    /// The client's place among those that wait, if it does. A notice follows.
    #[prost(uint64, tag = "6")]
    pub place: u64,
    /// The worker has seen events that history does not have, and goes back to this one.
    #[prost(int64, tag = "7")]
    pub reset_event_id: i64,
    /// Nothing has happened: a new leader does not know the date yet. The member asks again.
    #[prost(bool, tag = "8")]
    pub is_too_early: bool,
    /// The worker that asks for a task has said that it ends, so it does not wait.
    #[prost(bool, tag = "9")]
    pub has_worker_ended: bool,
}

impl Answer {
    pub(crate) fn too_early() -> Answer {
        let text = "a new leader waits for the clocks of a majority of nodes";
        let refusal = Refusal::new(Code::Unavailable, text);
        Answer { is_too_early: true, ..Answer::refused(refusal) }
    }

    pub(crate) fn of(message: &impl Message) -> Answer {
        Answer { message: message.encode_to_vec().into(), ..Answer::default() }
    }

    pub(crate) fn refused(refusal: Refusal) -> Answer {
        let Refusal { code, text, detail } = refusal;
        Answer { code: code as i32, text, detail, ..Answer::default() }
    }
}

/// What members are told by a decision.
#[derive(Clone, PartialEq, Message)]
pub struct Notice {
    #[prost(message, repeated, tag = "1")]
    pub served: Vec<Served>,
    /// Runs with new events.
    #[prost(uint64, repeated, tag = "2")]
    pub changed: Vec<u64>,
    /// The instance keys of workers that end. Their polls ask again.
    #[prost(string, repeated, tag = "3")]
    pub ended_workers: Vec<String>,
}

/// Something for a client that waits at a member.
#[derive(Clone, PartialEq, Message)]
pub struct Served {
    #[prost(uint64, tag = "1")]
    pub face: u64,
    #[prost(uint64, tag = "2")]
    pub ticket: u64,
    #[prost(message, optional, tag = "3")]
    pub answer: Option<Answer>,
}

/// `RespondWorkflowTaskCompletedRequest`, as far as it names its task.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TaskEnd {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) task_token: Bytes,
    #[prost(string, tag = "9")]
    pub(crate) namespace: String,
}

/// What a task queue allows for each type of activity. 0 stands for no limit.
#[derive(Clone, PartialEq, Message)]
pub struct QueueLimits {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(string, tag = "2")]
    pub queue: String,
    /// Attempts at a time: a bulkhead.
    #[prost(uint32, tag = "3")]
    pub in_flight: u32,
    /// Attempts a second.
    #[prost(double, tag = "4")]
    pub rate: f64,
    /// Of the last attempts, the share in percent that may fail before no more are given out.
    #[prost(uint32, tag = "5")]
    pub breaker: u32,
    /// Retries for each hundred first attempts.
    #[prost(uint32, tag = "6")]
    pub retry_budget: u32,
}

/// What the leader has given out of a queue with limits, by types of activities.
#[derive(Clone, PartialEq, Message)]
pub struct QueueFlows {
    #[prost(message, repeated, tag = "1")]
    pub flows: Vec<QueueFlow>,
}

#[derive(Clone, PartialEq, Message)]
pub struct QueueFlow {
    #[prost(string, tag = "1")]
    pub activity_type: String,
    #[prost(uint32, tag = "2")]
    pub in_flight: u32,
    /// Of the last attempts.
    #[prost(uint32, tag = "3")]
    pub failed_percent: u32,
    /// The circuit breaker lets nothing but probes through.
    #[prost(bool, tag = "4")]
    pub is_open: bool,
}
