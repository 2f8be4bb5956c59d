//! A connection to one member that makes the calls of Temporal's `WorkflowService`, without an SDK.
//! It reconnects by itself.
//!
//! Not here: which member to ask, and when to repeat a call.

use std::time::Duration;

use prost::Message;
use temporal_api::workflowservice::v1 as service;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use crate::client_access::{ClientAccess, ConnectError, Transport};

/// Largest message from a member.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// A request of `WorkflowService`.
pub trait Call: Message + Clone + 'static {
    const PATH: &'static str;
    /// Whether it may wait for a task or an event.
    const IS_POLL: bool;
    type Answer: Message + Default + 'static;
}

macro_rules! calls {
    ($($name:literal, $request:ident, $answer:ident, $is_poll:literal;)*) => {
        $(impl Call for service::$request {
            const PATH: &'static str =
                concat!("/temporal.api.workflowservice.v1.WorkflowService/", $name);
            const IS_POLL: bool = $is_poll;
            type Answer = service::$answer;
        })*
    };
}

calls! {
    "DeleteWorkflowExecution",
        DeleteWorkflowExecutionRequest, DeleteWorkflowExecutionResponse, false;
    "DescribeNamespace", DescribeNamespaceRequest, DescribeNamespaceResponse, false;
    "DescribeTaskQueue", DescribeTaskQueueRequest, DescribeTaskQueueResponse, false;
    "GetClusterInfo", GetClusterInfoRequest, GetClusterInfoResponse, false;
    "GetWorkflowExecutionHistory",
        GetWorkflowExecutionHistoryRequest, GetWorkflowExecutionHistoryResponse, true;
    "PollActivityTaskQueue", PollActivityTaskQueueRequest, PollActivityTaskQueueResponse, true;
    "PollWorkflowTaskQueue", PollWorkflowTaskQueueRequest, PollWorkflowTaskQueueResponse, true;
    "RecordActivityTaskHeartbeat",
        RecordActivityTaskHeartbeatRequest, RecordActivityTaskHeartbeatResponse, false;
    "RegisterNamespace", RegisterNamespaceRequest, RegisterNamespaceResponse, false;
    "RequestCancelWorkflowExecution",
        RequestCancelWorkflowExecutionRequest, RequestCancelWorkflowExecutionResponse, false;
    "RespondActivityTaskCanceled",
        RespondActivityTaskCanceledRequest, RespondActivityTaskCanceledResponse, false;
    "RespondActivityTaskCompleted",
        RespondActivityTaskCompletedRequest, RespondActivityTaskCompletedResponse, false;
    "RespondActivityTaskFailed",
        RespondActivityTaskFailedRequest, RespondActivityTaskFailedResponse, false;
    "RespondWorkflowTaskCompleted",
        RespondWorkflowTaskCompletedRequest, RespondWorkflowTaskCompletedResponse, false;
    "SignalWorkflowExecution",
        SignalWorkflowExecutionRequest, SignalWorkflowExecutionResponse, false;
    "StartWorkflowExecution",
        StartWorkflowExecutionRequest, StartWorkflowExecutionResponse, false;
}

#[derive(Debug, Clone)]
pub struct TemporalConnection {
    grpc: Grpc<Transport>,
    is_anonymous: bool,
}

impl TemporalConnection {
    /// No call may take longer than `timeout`.
    pub async fn open(
        access: &ClientAccess,
        address: &str,
        timeout: Duration,
    ) -> Result<TemporalConnection, ConnectError> {
        let grpc = Grpc::new(access.temporal_channel(address, timeout).await?);
        let grpc = grpc.max_decoding_message_size(MESSAGE_BYTES_MAX);
        Ok(TemporalConnection { grpc, is_anonymous: false })
    }

    /// Keeps the client's certificate from counting as its login.
    #[must_use]
    pub fn anonymous(self) -> TemporalConnection {
        TemporalConnection { is_anonymous: true, ..self }
    }

    /// The server ends a poll shortly before `timeout`. After an error, the call may have taken
    /// effect.
    pub async fn call<C: Call>(&self, call: C, timeout: Duration) -> Result<C::Answer, Status> {
        let mut grpc = self.grpc.clone();
        grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let mut request = Request::new(call);
        request.set_timeout(timeout);
        if self.is_anonymous {
            request.metadata_mut().insert("authorization", MetadataValue::from_static("none"));
        }
        let path = PathAndQuery::from_static(C::PATH);
        Ok(grpc.unary(request, path, ProstCodec::default()).await?.into_inner())
    }
}
