//! The calls that are served: whose right each needs, and who answers it.

use crate::batches;
use crate::deployments;
use crate::descriptions;
use crate::histories;
use crate::limits::SHORT_READ_FUEL;
use crate::login;
use crate::operator;
use crate::polls;
use crate::shared::Shared;
use crate::updates;
use crate::workers;
use bytes::Bytes;
use keyspace::command::PermissionKind::{self, Read, Write};
use node::NodeHandle;
use node::audit::{Actor, Outcome};
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType, decode_key, skip_field, string};
use std::net::SocketAddr;
use std::sync::Arc;
use store::Caller;
use structures::Reader;
use temporal_api::operatorservice::v1::DeleteNamespaceResponse;
use temporal_api::workflowservice::v1::{
    DeleteScheduleRequest, GetWorkflowExecutionHistoryRequest, RespondWorkflowTaskCompletedResponse,
};
use tokio::time::Instant;
use tonic::Status;
use workflows::{Answer, Ask, Call, GivenKind};

/// Fields of the answers to a start and to the end of a workflow task. Tasks are added as they were
/// encoded within their frame.
const EAGER_WORKFLOW_TASK: u32 = 2;
const WORKFLOW_TASK: u32 = 1;
const ACTIVITY_TASKS: u32 = 2;

/// Answers an encoded request from the state.
type Reading = fn(&Reader, Bytes) -> Result<Bytes, Status>;

/// Who answers a call.
#[derive(Clone, Copy, Debug)]
pub(crate) enum By {
    /// The leader, completely.
    Leader(Call),
    /// The leader, with the first task for an eager worker.
    Start,
    /// The leader, for a worker that waits.
    Poll(Call),
    /// The leader, with tasks for the same worker.
    Completion,
    /// The leader, for a caller that waits for a worker.
    Query,
    /// As above, and the caller may have to ask again.
    Update(Call),
    History,
    /// This node, from the records of one run, schedule or namespace.
    Read(Reading),
    /// This node, from many records.
    List(Reading),
    Count,
    OpenWorkflows,
    Queue,
    System,
    Cluster,
    /// The leader, if all members keep heartbeats of workers.
    WorkerHeartbeats,
}

/// One call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Served {
    pub(crate) name: &'static str,
    /// The field with the namespace; 0: none.
    namespace: u32,
    /// The right on it.
    right: Option<PermissionKind>,
    pub(crate) by: By,
}

const fn served(name: &'static str, namespace: u32, right: PermissionKind, by: By) -> Served {
    Served { name, namespace, right: Some(right), by }
}

/// Of `WorkflowService`, in the order of their names.
pub(crate) const CALLS: [Served; 64] = [
    served("CountSchedules", 1, Read, By::List(descriptions::count_schedules)),
    served("CountWorkflowExecutions", 1, Read, By::Count),
    served("CreateSchedule", 1, Write, By::Leader(Call::CreateSchedule)),
    served("DeleteSchedule", 1, Write, By::Leader(Call::DeleteSchedule)),
    served("DeleteWorkflowExecution", 1, Write, By::Leader(Call::Delete)),
    served("DescribeBatchOperation", 1, Read, By::Read(batches::describe)),
    served("DescribeNamespace", 1, Read, By::Read(descriptions::namespace)),
    served("DescribeSchedule", 1, Read, By::Read(descriptions::schedule)),
    served("DescribeTaskQueue", 1, Read, By::List(descriptions::task_queue)),
    served("DescribeWorker", 1, Read, By::Read(workers::worker)),
    served("DescribeWorkerDeployment", 1, Read, By::List(deployments::deployment)),
    served("DescribeWorkerDeploymentVersion", 1, Read, By::List(deployments::version)),
    served("DescribeWorkflowExecution", 1, Read, By::Read(descriptions::workflow)),
    served("ExecuteMultiOperation", 1, Write, By::Update(Call::MultiOperation)),
    Served { name: "GetClusterInfo", namespace: 0, right: None, by: By::Cluster },
    Served { name: "GetSystemInfo", namespace: 0, right: None, by: By::System },
    served("GetWorkflowExecutionHistory", 1, Read, By::History),
    served("GetWorkflowExecutionHistoryReverse", 1, Read, By::Read(histories::get_back)),
    served("ListBatchOperations", 1, Read, By::List(batches::list)),
    served("ListNamespaces", 0, Read, By::List(descriptions::namespaces)),
    served("ListScheduleMatchingTimes", 1, Read, By::Read(descriptions::matching_times)),
    served("ListSchedules", 1, Read, By::List(descriptions::schedules)),
    served("ListWorkerDeployments", 1, Read, By::List(deployments::deployments)),
    served("ListWorkers", 1, Read, By::List(workers::workers)),
    served("ListWorkflowExecutions", 1, Read, By::List(descriptions::workflows)),
    served("PatchSchedule", 1, Write, By::Leader(Call::PatchSchedule)),
    served("PauseActivity", 1, Write, By::Leader(Call::PauseActivity)),
    served("PollActivityTaskQueue", 1, Write, By::Poll(Call::PollActivityTask)),
    served("PollWorkflowExecutionUpdate", 1, Write, By::Update(Call::PollUpdate)),
    served("PollWorkflowTaskQueue", 1, Write, By::Poll(Call::PollWorkflowTask)),
    served("QueryWorkflow", 1, Read, By::Query),
    served("RecordActivityTaskHeartbeat", 4, Write, By::Leader(Call::Heartbeat)),
    served("RecordActivityTaskHeartbeatById", 1, Write, By::Leader(Call::HeartbeatById)),
    served("RecordWorkerHeartbeat", 1, Write, By::WorkerHeartbeats),
    served("RegisterNamespace", 0, Write, By::Leader(Call::RegisterNamespace)),
    served("RequestCancelWorkflowExecution", 1, Write, By::Leader(Call::RequestCancel)),
    served("ResetActivity", 1, Write, By::Leader(Call::ResetActivity)),
    served("ResetStickyTaskQueue", 1, Write, By::Leader(Call::ResetSticky)),
    served("ResetWorkflowExecution", 1, Write, By::Leader(Call::Reset)),
    served("RespondActivityTaskCanceled", 4, Write, By::Leader(Call::CancelActivity)),
    served("RespondActivityTaskCanceledById", 1, Write, By::Leader(Call::CancelActivityById)),
    served("RespondActivityTaskCompleted", 4, Write, By::Leader(Call::CompleteActivity)),
    served("RespondActivityTaskCompletedById", 1, Write, By::Leader(Call::CompleteActivityById)),
    served("RespondActivityTaskFailed", 4, Write, By::Leader(Call::FailActivity)),
    served("RespondActivityTaskFailedById", 1, Write, By::Leader(Call::FailActivityById)),
    served("RespondQueryTaskCompleted", 6, Write, By::Leader(Call::AnswerQuery)),
    served("RespondWorkflowTaskCompleted", 9, Write, By::Completion),
    served("RespondWorkflowTaskFailed", 6, Write, By::Leader(Call::FailWorkflowTask)),
    served("SetWorkerDeploymentCurrentVersion", 1, Write, By::Leader(Call::SetCurrentVersion)),
    served("SetWorkerDeploymentManager", 1, Write, By::Leader(Call::SetDeploymentManager)),
    served("SetWorkerDeploymentRampingVersion", 1, Write, By::Leader(Call::SetRampingVersion)),
    served("ShutdownWorker", 1, Write, By::Leader(Call::EndWorker)),
    served("SignalWithStartWorkflowExecution", 1, Write, By::Leader(Call::SignalWithStart)),
    served("SignalWorkflowExecution", 1, Write, By::Leader(Call::Signal)),
    served("StartBatchOperation", 1, Write, By::Leader(Call::StartBatch)),
    served("StartWorkflowExecution", 1, Write, By::Start),
    served("StopBatchOperation", 1, Write, By::Leader(Call::StopBatch)),
    served("TerminateWorkflowExecution", 1, Write, By::Leader(Call::Terminate)),
    served("UnpauseActivity", 1, Write, By::Leader(Call::UnpauseActivity)),
    served("UpdateActivityOptions", 1, Write, By::Leader(Call::UpdateActivityOptions)),
    served("UpdateNamespace", 1, Write, By::Leader(Call::UpdateNamespace)),
    served("UpdateSchedule", 1, Write, By::Leader(Call::UpdateSchedule)),
    served("UpdateWorkflowExecution", 1, Write, By::Update(Call::Update)),
    served("UpdateWorkflowExecutionOptions", 1, Write, By::Leader(Call::UpdateWorkflowOptions)),
];

/// Of `OperatorService`.
pub(crate) const OPERATOR_CALLS: [Served; 4] = [
    served("AddSearchAttributes", 2, Write, By::Leader(Call::AddSearchAttributes)),
    served("DeleteNamespace", 0, Write, By::Leader(Call::DeleteNamespace)),
    served("ListSearchAttributes", 1, Read, By::Read(descriptions::attributes)),
    served("RemoveSearchAttributes", 2, Write, By::Leader(Call::RemoveSearchAttributes)),
];

/// Of `quorate.Workflows`.
pub(crate) const OWN_CALLS: [Served; 3] = [
    served("DescribeQueue", 1, Read, By::Queue),
    served("LimitQueue", 1, Write, By::Leader(Call::SetQueue)),
    served("List", 1, Read, By::OpenWorkflows),
];

/// What a call knows of its client.
pub(crate) struct Client {
    pub(crate) caller: Option<Caller>,
    pub(crate) from: Option<SocketAddr>,
    /// Whether it is an SDK, and no person's tool.
    pub(crate) is_worker: bool,
    pub(crate) deadline: Option<Instant>,
}

impl Client {
    pub(crate) fn actor(&self) -> Actor {
        Actor::of(login::PROTOCOL, self.caller.as_ref(), self.from)
    }
}

/// The text in a field of an encoded message. If it is there twice, the last one counts, as it does
/// for those who read the whole message.
pub(crate) fn text(mut message: Bytes, field: u32) -> String {
    let mut last = String::new();
    while let Ok((tag, wire)) = decode_key(&mut message) {
        if tag == field && wire == WireType::LengthDelimited {
            let mut found = String::new();
            let read = string::merge(wire, &mut found, &mut message, DecodeContext::default());
            if read.is_err() {
                break;
            }
            last = found;
            continue;
        }
        if skip_field(wire, tag, &mut message, DecodeContext::default()).is_err() {
            break;
        }
    }
    last
}

impl Served {
    /// Whether its answer may be dropped: the call changes nothing, and gives out no task.
    pub(crate) fn only_reads(&self) -> bool {
        self.right == Some(Read)
    }

    /// Whether it changes settings, or destroys what applications have stored.
    fn is_administrative(&self) -> bool {
        use Call::*;
        matches!(
            self.by,
            By::Leader(
                RegisterNamespace
                    | UpdateNamespace
                    | DeleteNamespace
                    | AddSearchAttributes
                    | RemoveSearchAttributes
                    | SetQueue
                    | SetCurrentVersion
                    | SetRampingVersion
                    | SetDeploymentManager
                    | StartBatch
                    | StopBatch
                    | DeleteSchedule
                    | Delete
            )
        )
    }

    fn check(&self, node: &NodeHandle, client: &Client, request: &Bytes) -> Result<(), Status> {
        let Some(right) = self.right else { return Ok(()) };
        let mut namespace =
            if self.namespace == 0 { String::new() } else { text(request.clone(), self.namespace) };
        if namespace.is_empty() && self.namespace != 0 {
            "default".clone_into(&mut namespace);
        }
        let note = |status: &Status| client.actor().denied(self.name, status.message());
        login::check(node, client.caller.as_ref(), &namespace, right).inspect_err(note)?;
        let grows = match self.by {
            By::Leader(call) | By::Update(call) => adds_work(call),
            by => matches!(by, By::Start),
        };
        if grows {
            check_budgets(node, &namespace)?;
        }
        Ok(())
    }

    pub(crate) async fn answer(
        &self,
        node: &NodeHandle,
        shared: &Arc<Shared>,
        client: Client,
        request: Bytes,
    ) -> Result<Bytes, Status> {
        self.check(node, &client, &request)?;
        let attempt = self.is_administrative().then(|| {
            // Calls that need a right on all namespaces name theirs in the first field.
            let namespace = text(request.clone(), self.namespace.max(1));
            client.actor().attempts(&format!("{} in namespace {namespace}", self.name))
        });
        let answered = self.run(node, shared, client, request).await;
        attempt.into_iter().for_each(|attempt| attempt.end_with_status(answered.as_ref().err()));
        answered
    }

    async fn run(
        &self,
        node: &NodeHandle,
        shared: &Arc<Shared>,
        client: Client,
        request: Bytes,
    ) -> Result<Bytes, Status> {
        match self.by {
            By::Leader(Call::DeleteSchedule) => {
                delete_schedule(node, shared, client, request).await
            }
            By::Leader(Call::DeleteNamespace) => {
                delete_namespace(node, shared, client, request).await
            }
            By::Leader(Call::StartBatch) => batches::start(node, shared, client, request).await,
            By::Leader(call) => {
                let answer = shared.ask(node, call, request, Ask::default()).await?;
                Ok(answer.message)
            }
            By::Start => start(node, shared, request).await,
            By::Poll(call) => {
                let (node, shared) = (node.clone(), Arc::clone(shared));
                polls::poll(node, shared, call, request, client.deadline).await
            }
            By::Completion => complete(node, shared, request).await,
            By::Query => query(node, shared, request).await,
            By::Update(call) => updates::wait(node, shared, call, request, client.deadline).await,
            By::History => {
                let request = GetWorkflowExecutionHistoryRequest::decode(request);
                let request =
                    request.map_err(|error| Status::invalid_argument(error.to_string()))?;
                histories::get(node, shared, request, (client.is_worker, client.deadline)).await
            }
            By::Read(read) if request.len() <= SHORT_READ_FUEL => {
                shared.read(node, move |reader: &Reader| read(reader, request.clone())).await
            }
            By::Read(read) | By::List(read) => {
                shared.read_apart(node, move |reader, _| read(reader, request)).await
            }
            By::Count => {
                let count = shared.read_apart(node, |reader, is_awaited| {
                    descriptions::count(reader, request, is_awaited)
                });
                count.await
            }
            By::OpenWorkflows => operator::open_workflows(node, shared, request).await,
            By::Queue => operator::queue(node, shared, request).await,
            By::System => Ok(descriptions::system()),
            By::Cluster => Ok(descriptions::cluster(node)),
            By::WorkerHeartbeats => workers::hear(node, shared, request).await,
        }
    }
}

/// Whether a short disk or a full budget rejects the call. Runs can always progress and end.
pub(crate) fn adds_work(call: Call) -> bool {
    use Call::{CreateSchedule, MultiOperation, Reset, Signal, SignalWithStart, StartWorkflow};
    matches!(
        call,
        StartWorkflow
            | SignalWithStart
            | Signal
            | Reset
            | MultiOperation
            | CreateSchedule
            | Call::StartSignalBatch
    )
}

pub(crate) fn check_budgets(node: &NodeHandle, namespace: &str) -> Result<(), Status> {
    let fits = node.check_budgets(crate::service::NAME, Some(namespace));
    fits.map_err(|exceeded| crate::refusals::of_budget(&exceeded))
}

async fn delete_namespace(
    node: &NodeHandle,
    shared: &Shared,
    client: Client,
    request: Bytes,
) -> Result<Bytes, Status> {
    let began = node::wall_now();
    let answer = shared.ask(node, Call::DeleteNamespace, request, Ask::default()).await?;
    if let Ok(response) = DeleteNamespaceResponse::decode(answer.message.clone()) {
        let what = format!("DeleteNamespace {}", response.deleted_namespace);
        node.report_destructive(began, &client.actor(), &what, Outcome::Ok);
    }
    Ok(answer.message)
}

async fn delete_schedule(
    node: &NodeHandle,
    shared: &Shared,
    client: Client,
    request: Bytes,
) -> Result<Bytes, Status> {
    let began = node::wall_now();
    let answer = shared.ask(node, Call::DeleteSchedule, request.clone(), Ask::default()).await?;
    if let Ok(DeleteScheduleRequest { namespace, schedule_id, .. }) = Message::decode(request) {
        let what = format!("DeleteSchedule {schedule_id} in namespace {namespace}");
        node.report_destructive(began, &client.actor(), &what, Outcome::Ok);
    }
    Ok(answer.message)
}

/// A caller that works itself gets the first task with the answer, which saves it a call.
async fn start(node: &NodeHandle, shared: &Arc<Shared>, request: Bytes) -> Result<Bytes, Status> {
    let answer = shared.ask(node, Call::StartWorkflow, request, Ask::default()).await?;
    let Some(given) = answer.given.into_iter().next() else { return Ok(answer.message) };
    match polls::task(node, shared, &given).await {
        Ok(Some(task)) => {
            let mut response = answer.message.to_vec();
            encoding::bytes::encode(EAGER_WORKFLOW_TASK, &task, &mut response);
            Ok(response.into())
        }
        // It has started, so that is the answer. Another worker gets the task.
        _ => {
            polls::give_back(node, shared, given).await;
            Ok(answer.message)
        }
    }
}

/// The answer can hold the worker's next tasks, which saves it a call for each.
async fn complete(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    request: Bytes,
) -> Result<Bytes, Status> {
    let answer = shared.ask(node, Call::CompleteWorkflowTask, request, Ask::default()).await?;
    let mut response = RespondWorkflowTaskCompletedResponse {
        reset_history_event_id: answer.reset_event_id,
        ..RespondWorkflowTaskCompletedResponse::default()
    }
    .encode_to_vec();
    for given in answer.given {
        let task = match polls::task(node, shared, &given).await {
            Ok(Some(task)) => task,
            Ok(None) => continue,
            // The worker's task has ended, so that is the answer. Others get the next one.
            Err(_) => {
                polls::give_back(node, shared, given).await;
                continue;
            }
        };
        let field =
            if given.kind == GivenKind::Activity as i32 { ACTIVITY_TASKS } else { WORKFLOW_TASK };
        encoding::bytes::encode(field, &task, &mut response);
    }
    Ok(response.into())
}

/// Waits until a worker has answered.
async fn query(node: &NodeHandle, shared: &Arc<Shared>, request: Bytes) -> Result<Bytes, Status> {
    let mut ticket = shared.ticket();
    let more = Ask { ticket: ticket.number, ..Ask::default() };
    let asked = shared.ask(node, Call::Query, request, more).await?;
    if asked.place == 0 {
        return Ok(asked.message);
    }
    let served = (&mut ticket.served).await;
    let Answer { code, text, detail, message, .. } =
        served.map_err(|_| Status::unavailable("the answer was missed; ask again"))?;
    if code == 0 { Ok(message) } else { Err(crate::refusals::status(code, text, detail)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use temporal_api::workflowservice::v1::RespondWorkflowTaskCompletedRequest;

    #[test]
    fn the_namespace_is_found_behind_other_fields() {
        let request = RespondWorkflowTaskCompletedRequest {
            task_token: Bytes::from_static(b"token"),
            identity: "me".to_owned(),
            namespace: "orders".to_owned(),
            ..RespondWorkflowTaskCompletedRequest::default()
        };
        let bytes: Bytes = request.encode_to_vec().into();
        assert_eq!(text(bytes.clone(), 9), "orders");
        assert_eq!(text(bytes.slice(..3), 9), "");
        let other = RespondWorkflowTaskCompletedRequest {
            namespace: "others".to_owned(),
            ..RespondWorkflowTaskCompletedRequest::default()
        };
        let twice: Bytes = [bytes, other.encode_to_vec().into()].concat().into();
        assert_eq!(text(twice.clone(), 9), "others");
        let read = RespondWorkflowTaskCompletedRequest::decode(twice);
        assert_eq!(read.map(|read| read.namespace), Ok("others".to_owned()));
    }

    #[test]
    fn calls_are_in_order_for_the_search() {
        assert!(CALLS.is_sorted_by_key(|call| call.name));
        assert!(OPERATOR_CALLS.is_sorted_by_key(|call| call.name));
    }
}
