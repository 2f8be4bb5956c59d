//! The workflows of jobs. A call that gets no answer moves the client to the next member.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clients::client_access::{ClientAccess, ConnectError};
use clients::temporal_connection::{Call, TemporalConnection};
use mapreduce_jobs::assignment::{PRESENCE_QUEUE, Worker};
use mapreduce_jobs::driver::queue;
use mapreduce_jobs::payload;
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::enums::v1::TaskQueueType;
use temporal_api::workflowservice::v1 as service;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::BatchError;
use crate::limits::{CLUSTER_TIMEOUT, PAUSE};

/// Time limit of a call. A heartbeat must be able to try a second member before it is missed.
const CALL_TIME: Duration = Duration::from_secs(4);
/// Time limit of a call that waits for a task or an event.
const POLL_TIME: Duration = Duration::from_secs(20);
/// How long closed jobs are kept in a namespace that is created here: a week.
const RETENTION_MS: u64 = 7 * 24 * 3_600_000;

pub(crate) struct TemporalClient {
    access: ClientAccess,
    /// Invariant: not empty.
    addresses: Vec<String>,
    pub(crate) namespace: String,
    is_anonymous: bool,
    current: Mutex<Member>,
}

#[derive(Clone, Default)]
struct Member {
    /// Counts the changes of the member.
    turn: usize,
    connection: Option<TemporalConnection>,
}

impl TemporalClient {
    pub(crate) fn new(
        access: ClientAccess,
        addresses: Vec<String>,
        namespace: String,
    ) -> TemporalClient {
        assert!(!addresses.is_empty(), "a cluster has an address");
        TemporalClient {
            access,
            addresses,
            namespace,
            is_anonymous: false,
            current: Mutex::default(),
        }
    }

    /// A client that does not log in, for [`TemporalClient::is_open`].
    pub(crate) fn anonymous(&self) -> TemporalClient {
        let access = self.access.without_user();
        let client = TemporalClient::new(access, self.addresses.clone(), self.namespace.clone());
        TemporalClient { is_anonymous: true, ..client }
    }

    /// One try. After a [transient](is_transient) error, the call may have taken effect.
    pub(crate) async fn call<C: Call>(&self, call: C) -> Result<C::Answer, Status> {
        let Member { turn, connection } = self.member().clone();
        let address = &self.addresses[turn % self.addresses.len()];
        let time = if C::IS_POLL { POLL_TIME } else { CALL_TIME };
        let ask = async {
            let connection = match connection {
                Some(connection) => connection,
                None => self.connect(address, turn).await?,
            };
            connection.call(call, time).await
        };
        let silent = |_| Err(Status::unavailable(format!("{address} does not answer")));
        let result = timeout(time, ask).await.unwrap_or_else(silent);
        let mut current = self.member();
        if result.as_ref().is_err_and(is_transient) && current.turn == turn {
            *current = Member { turn: turn + 1, connection: None };
        }
        result
    }

    /// Repeats a call that can be repeated, while no member answers it.
    pub(crate) async fn with_retries<C: Call>(&self, call: C) -> Result<C::Answer, Status> {
        self.within(CLUSTER_TIMEOUT, call).await
    }

    async fn within<C: Call>(&self, timeout: Duration, call: C) -> Result<C::Answer, Status> {
        let give_up = Instant::now() + timeout;
        let mut untried = self.addresses.len();
        loop {
            untried = untried.saturating_sub(1);
            match self.call(call.clone()).await {
                Err(error) if is_transient(&error) && (untried > 0 || Instant::now() < give_up) => {
                    sleep(PAUSE / 4).await;
                }
                result => return result,
            }
        }
    }

    /// Creates the namespace if it is missing. This is the first call of a command, so it does not
    /// wait long for an address that is wrong.
    pub(crate) async fn prepare_namespace(&self) -> Result<(), BatchError> {
        let namespace = self.namespace.clone();
        match self.within(3 * CALL_TIME, self.description()).await {
            Err(missing) if missing.code() == Code::NotFound => {}
            Err(refused) if refused.code() == Code::Unauthenticated => {
                let why = "authentication is on: use --user with the right password";
                return Err(BatchError::Failed(why.to_owned()));
            }
            result => return Ok(result.map(drop)?),
        }
        let registration = service::RegisterNamespaceRequest {
            namespace: namespace.clone(),
            workflow_execution_retention_period: payload::duration(RETENTION_MS),
            ..Default::default()
        };
        match self.with_retries(registration).await {
            Err(error) if error.code() == Code::PermissionDenied => {
                Err(BatchError::Failed(format!(
                    "there is no namespace {namespace}: root can create it with quorate batch init"
                )))
            }
            Err(error) if error.code() != Code::AlreadyExists => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Whether the cluster serves clients that do not log in.
    pub(crate) async fn is_open(&self) -> Result<bool, Status> {
        assert!(self.is_anonymous, "a user is served in any case");
        match self.with_retries(self.description()).await {
            Err(refused) if refused.code() == Code::Unauthenticated => Ok(false),
            Err(error) if error.code() != Code::NotFound => Err(error),
            _ => Ok(true),
        }
    }

    pub(crate) async fn cluster_id(&self) -> Result<String, Status> {
        Ok(self.within(CALL_TIME, service::GetClusterInfoRequest::default()).await?.cluster_id)
    }

    /// The workers that wait at the queue of their presence.
    pub(crate) async fn workers(&self) -> Result<Vec<Worker>, Status> {
        let request = service::DescribeTaskQueueRequest {
            namespace: self.namespace.clone(),
            task_queue: Some(queue(PRESENCE_QUEUE.to_owned())),
            task_queue_type: TaskQueueType::Activity as i32,
            ..Default::default()
        };
        let pollers = self.within(Duration::ZERO, request).await?.pollers;
        Ok(pollers.iter().filter_map(|poller| Worker::from_identity(&poller.identity)).collect())
    }

    /// Asks for the first page of a job's history.
    pub(crate) fn history(&self, job: &str) -> service::GetWorkflowExecutionHistoryRequest {
        let (namespace, execution) = (self.namespace.clone(), execution(job));
        service::GetWorkflowExecutionHistoryRequest { namespace, execution, ..Default::default() }
    }

    fn description(&self) -> service::DescribeNamespaceRequest {
        service::DescribeNamespaceRequest {
            namespace: self.namespace.clone(),
            ..Default::default()
        }
    }

    async fn connect(&self, address: &str, turn: usize) -> Result<TemporalConnection, Status> {
        let connection = match TemporalConnection::open(&self.access, address, POLL_TIME).await {
            Ok(connection) if self.is_anonymous => connection.anonymous(),
            Ok(connection) => connection,
            Err(ConnectError::Unreachable(why)) => return Err(Status::unavailable(why)),
            Err(ConnectError::Refused(why)) => return Err(Status::failed_precondition(why)),
        };
        let mut current = self.member();
        Ok(if current.turn == turn {
            current.connection.get_or_insert(connection).clone()
        } else {
            connection
        })
    }

    fn member(&self) -> MutexGuard<'_, Member> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn execution(job: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution { workflow_id: job.to_owned(), run_id: String::new() })
}

/// Whether the same call may succeed later, or at another member.
pub(crate) fn is_transient(status: &Status) -> bool {
    use Code::{
        Aborted, Cancelled, DeadlineExceeded, Internal, ResourceExhausted, Unavailable, Unknown,
    };
    matches!(
        status.code(),
        Aborted
            | Cancelled
            | DeadlineExceeded
            | Internal
            | ResourceExhausted
            | Unavailable
            | Unknown
    )
}
