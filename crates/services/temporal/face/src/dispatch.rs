//! Finds the call by its path, and answers within its deadline.

use crate::calls::{CALLS, Client, OPERATOR_CALLS, OWN_CALLS, Served};
use crate::counted_bodies::{Arriving, CallShare, Leaving};
use crate::limits::{
    ANSWER_BYTES_MAX, BEFORE_DEADLINE, COMPRESSED_FROM, HEALTH_BYTES_MAX, MESSAGE_BYTES_MAX,
};
use crate::raw_codec::RawCodec;
use crate::shared::Shared;
use bytes::Bytes;
use node::audit::Actor;
use node::{CallSummary, NodeHandle, TraceParent};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tonic::body::Body as ReplyBody;
use tonic::codegen::http::{HeaderMap, Request, Response, Uri};
use tonic::codegen::{Body, BoxFuture, CompressionEncoding, Service, StdError};
use tonic::server::{Grpc, UnaryService};
use tonic::{Code, Status};

const WORKFLOWS: &str = "/temporal.api.workflowservice.v1.WorkflowService/";
const OPERATOR: &str = "/temporal.api.operatorservice.v1.OperatorService/";
const OWN: &str = "/quorate.Workflows/";
const HEALTH: &str = "/grpc.health.v1.Health/Check";
/// `HealthCheckResponse` with the status SERVING.
const SERVING: &[u8] = &[8, 1];

/// Routes the calls of one connection.
#[derive(Clone)]
pub(crate) struct Dispatch {
    pub(crate) node: NodeHandle,
    pub(crate) shared: Arc<Shared>,
    /// The user of the client's certificate.
    pub(crate) certified: Option<String>,
    pub(crate) from: Option<SocketAddr>,
}

fn find(path: &str) -> Result<&'static Served, Status> {
    let (name, calls) = if let Some(name) = path.strip_prefix(WORKFLOWS) {
        (name, &CALLS[..])
    } else if let Some(name) = path.strip_prefix(OPERATOR) {
        (name, &OPERATOR_CALLS[..])
    } else if let Some(name) = path.strip_prefix(OWN) {
        (name, &OWN_CALLS[..])
    } else {
        return Err(Status::unimplemented(format!("{path} is not supported")));
    };
    match calls.binary_search_by_key(&name, |call| call.name) {
        Ok(at) => Ok(&calls[at]),
        Err(_) => Err(Status::unimplemented(format!("{name} is not supported yet"))),
    }
}

/// When the client stops waiting, with some time left to answer.
fn deadline(headers: &HeaderMap) -> Option<Instant> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok()?;
    let left = match unit {
        "H" => Duration::from_secs(count.checked_mul(3600)?),
        "M" => Duration::from_secs(count.checked_mul(60)?),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    };
    let left = left.saturating_sub(BEFORE_DEADLINE).max(left / 2);
    Instant::now().checked_add(left)
}

/// People's tools do not see what history will not keep.
fn is_worker(headers: &HeaderMap) -> bool {
    let name = headers.get("client-name").and_then(|name| name.to_str().ok()).unwrap_or_default();
    !["temporal-cli", "temporal-ui", "temporal-ui-server"].contains(&name)
}

/// One call of a client.
struct Call {
    dispatch: Dispatch,
    served: Result<&'static Served, Status>,
    uri: Uri,
    headers: HeaderMap,
    is_health: bool,
    share: CallShare,
}

impl Call {
    /// Refuses before the body is read, so that strangers take no memory.
    async fn admit(&self) -> Result<(), Status> {
        if self.is_health {
            return Ok(());
        }
        let Dispatch { node, shared, certified, from } = &self.dispatch;
        let (served, begun) = (self.served.clone()?, Instant::now());
        let caller = shared.logins.caller(node, certified.as_deref(), *from, &self.headers).await;
        caller.map(drop).inspect_err(|status| {
            shared.calls.add(served.name, begun.elapsed(), true);
            // A wrong key has the event of its login.
            if self.headers.get("authorization").is_none_or(|key| key.to_str().is_err()) {
                Actor::new(crate::login::PROTOCOL, "", *from).denied(served.name, status.message());
            }
        })
    }
}

impl UnaryService<Bytes> for Call {
    type Response = Bytes;
    type Future = BoxFuture<tonic::Response<Bytes>, Status>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        let Dispatch { node, shared, certified, from } = self.dispatch.clone();
        let (served, headers) = (self.served.clone(), std::mem::take(&mut self.headers));
        if self.is_health {
            return Box::pin(async { Ok(tonic::Response::new(Bytes::from_static(SERVING))) });
        }
        let (share, uri) = (self.share.clone(), std::mem::take(&mut self.uri));
        Box::pin(async move {
            let served = served?;
            // It may have come compressed.
            share.resize(request.get_ref().len())?;
            let begun = Instant::now();
            let trace = node.begin_trace(|| TraceParent::of_headers(&headers));
            let answered = async {
                let caller =
                    shared.logins.caller(&node, certified.as_deref(), from, &headers).await?;
                let (is_worker, deadline) = (is_worker(&headers), deadline(&headers));
                let client = Client { caller, from, is_worker, deadline };
                served.answer(&node, &shared, client, request.into_inner()).await
            };
            let answered = trace.follow(pin!(answered)).await;
            let code = answered.as_ref().map_or_else(Status::code, |_| Code::Ok);
            trace.end(|| CallSummary::of_grpc(uri.path(), code));
            shared.calls.add(served.name, begun.elapsed(), answered.is_err());
            let mut answer = tonic::Response::new(answered?);
            // A task would be lost with its answer.
            let counted = share.resize(answer.get_ref().len());
            if served.only_reads() {
                counted?;
            }
            if answer.get_ref().len() < COMPRESSED_FROM {
                answer.disable_compression();
            }
            Ok(answer)
        })
    }
}

impl<B> Service<Request<B>> for Dispatch
where
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError> + Send,
{
    type Response = Response<ReplyBody>;
    type Error = Infallible;
    type Future = BoxFuture<Response<ReplyBody>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        if let Err(status) = grpc::answer_in_kind(request.headers_mut()) {
            return Box::pin(async move { Ok(status.into_http()) });
        }
        let path = request.uri().path();
        let share = CallShare::new(self.node.memory());
        let call = Call {
            dispatch: self.clone(),
            served: find(path),
            uri: request.uri().clone(),
            headers: request.headers().clone(),
            is_health: path == HEALTH,
            share: share.clone(),
        };
        let request = request.map(|body| Arriving {
            body: ReplyBody::new(body),
            share: share.clone(),
            bytes: 0,
            give_up: None,
        });
        Box::pin(async move {
            if let Err(status) = call.admit().await {
                return Ok(status.into_http());
            }
            let bytes_max = if call.is_health { HEALTH_BYTES_MAX } else { MESSAGE_BYTES_MAX };
            let mut grpc = Grpc::new(RawCodec)
                .accept_compressed(CompressionEncoding::Gzip)
                .send_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size(bytes_max)
                .max_encoding_message_size(ANSWER_BYTES_MAX);
            let reply = in_known_words(grpc.unary(call, request).await);
            Ok(reply.map(|body| ReplyBody::new(Leaving { body, share })))
        })
    }
}

/// SDKs know a message that is too large by the beginning of grpc-go's text.
fn in_known_words(reply: Response<ReplyBody>) -> Response<ReplyBody> {
    let Some(status) = Status::from_header_map(reply.headers()) else { return reply };
    let is_too_large = status.code() == Code::OutOfRange
        || status.code() == Code::ResourceExhausted && status.message().contains("size limit");
    if !is_too_large {
        return reply;
    }
    let text = format!("grpc: received message larger than max ({MESSAGE_BYTES_MAX})");
    Status::resource_exhausted(text).into_http()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_lead_to_calls() {
        let found = find("/temporal.api.workflowservice.v1.WorkflowService/GetSystemInfo");
        assert_eq!(found.map(|call| call.name).ok(), Some("GetSystemInfo"));
        for path in [
            "/temporal.api.workflowservice.v1.WorkflowService/PauseWorkflowExecution",
            "/temporal.api.operatorservice.v1.OperatorService/ListClusters",
            "",
        ] {
            let refused = find(path).expect_err("it is not served");
            assert_eq!(refused.code(), Code::Unimplemented, "{path}");
        }
    }

    #[test]
    fn deadlines_leave_time_to_answer() {
        let at = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", text.parse().expect("a value"));
            deadline(&headers).map(|at| at.duration_since(Instant::now()).as_millis())
        };
        assert!(at("70000000u").is_some_and(|left| (68_000..69_001).contains(&left)));
        assert!(at("500m").is_some_and(|left| left <= 250));
        for text in ["", "S", "xS", "5", "99999999999999999999H"] {
            assert_eq!(at(text), None, "{text}");
        }
    }
}
