//! Counts calls as etcd's gRPC dashboards expect: `grpc_server_started_total` and
//! `grpc_server_handled_total`, by service, method, kind and code. A stream counts as handled only
//! when it has ended; dashboards derive the number of open streams from the difference.

use crate::users::access_guard::GUARDS;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use node::{CallCounts, CallTotals, Histogram, MetricFamily};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tonic::body::Body as ReplyBody;
use tonic::codegen::Body;
use tonic::codegen::http::{HeaderMap, Response};
use tonic::{Code, Status};

/// The names of gRPC codes 0 to 16.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

/// The unary calls that wait for other clients, so that their duration says nothing about the node.
pub const LONG_POLLS: &[&str] = &["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"];

/// Whether client and server send one message or a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CallKind {
    Unary,
    ServerStream,
    BidiStream,
}

impl CallKind {
    fn of(path: &str) -> CallKind {
        match path {
            "/etcdserverpb.KV/RangeStream"
            | "/etcdserverpb.Maintenance/Snapshot"
            | "/v3electionpb.Election/Observe"
            | "/grpc.health.v1.Health/Watch" => CallKind::ServerStream,
            "/etcdserverpb.Watch/Watch"
            | "/etcdserverpb.Lease/LeaseKeepAlive"
            | "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
            | "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo" => {
                CallKind::BidiStream
            }
            _ => CallKind::Unary,
        }
    }

    fn label(self) -> &'static str {
        match self {
            CallKind::Unary => "unary",
            CallKind::ServerStream => "server_stream",
            CallKind::BidiStream => "bidi_stream",
        }
    }
}

/// A method that is counted, as an index into the table of guards. Unknown methods are not counted,
/// because clients could invent any number of names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Method(usize);

impl Method {
    /// The method at this path, if it is counted.
    pub(super) fn at(path: &str) -> Option<Method> {
        GUARDS.iter().position(|(known, _)| *known == path).map(Method)
    }

    pub(super) fn path(self) -> &'static str {
        GUARDS[self.0].0
    }

    /// Whether each call of it has an audit event.
    pub(super) fn is_administrative(self) -> bool {
        static ALL: LazyLock<[bool; GUARDS.len()]> =
            LazyLock::new(|| GUARDS.map(|(path, _)| crate::audit::is_administrative(path)));
        ALL[self.0]
    }

    /// The path, if the method is unary.
    pub(super) fn unary_path(self) -> Option<&'static str> {
        let (path, _) = GUARDS[self.0];
        (CallKind::of(path) == CallKind::Unary).then_some(path)
    }
}

#[derive(Debug, Default)]
struct MethodMeters {
    started: AtomicU64,
    handled: [AtomicU64; CODES.len()],
    handling: Histogram,
}

/// The counters of all methods; shared by all runtimes.
#[derive(Debug)]
pub(super) struct CallMeters {
    methods: [MethodMeters; GUARDS.len()],
}

impl Default for CallMeters {
    fn default() -> CallMeters {
        CallMeters { methods: std::array::from_fn(|_| MethodMeters::default()) }
    }
}

impl CallMeters {
    /// Counts the begin of a call.
    pub(super) fn started(self: &Arc<Self>, method: Method) -> CountedCall {
        self.methods[method.0].started.fetch_add(1, Ordering::Relaxed);
        CountedCall { meters: Arc::clone(self), method, begun: Instant::now(), code: None }
    }

    /// Number of calls to the method at `path` that succeeded.
    fn done(&self, path: &str) -> u64 {
        let method = Method::at(path).expect("every method is counted");
        self.methods[method.0].handled[0].load(Ordering::Relaxed)
    }

    fn handled(&self, method: Method, code: Code, took: Duration) {
        if method.unary_path().is_some() {
            self.methods[method.0].handling.record(took);
        }
        let code = usize::try_from(i32::from(code)).expect("codes are not negative");
        self.methods[method.0].handled[code].fetch_add(1, Ordering::Relaxed);
    }

    /// Renders the metrics as Prometheus text. Codes that never occurred are left out.
    pub(super) fn render(&self, text: &mut String) {
        let name = "grpc_server_started_total";
        let mut started = MetricFamily::counter(text, name, "Requests that began.");
        for ((path, _), meters) in GUARDS.iter().zip(&self.methods) {
            started.sample(&labels(path), meters.started.load(Ordering::Relaxed));
        }
        let name = "grpc_server_handled_total";
        let mut handled = MetricFamily::counter(text, name, "Requests that ended, by code.");
        for ((path, _), meters) in GUARDS.iter().zip(&self.methods) {
            for (code, count) in CODES.iter().zip(&meters.handled) {
                let count = count.load(Ordering::Relaxed);
                if count > 0 || *code == "OK" {
                    handled.sample(&[&labels(path)[..], &[("grpc_code", code)]].concat(), count);
                }
            }
        }
        let name = "grpc_server_handling_seconds";
        let mut durations = MetricFamily::histogram(text, name, "Request durations.");
        for ((path, _), meters) in GUARDS.iter().zip(&self.methods) {
            // The duration of a stream says nothing about the server. Methods without calls are
            // left out.
            if CallKind::of(path) == CallKind::Unary && meters.handling.count() > 0 {
                meters.handling.render(&mut durations, &labels(path));
            }
        }
        for (name, help, path) in [
            ("etcd_mvcc_range_total", "Ranges read for clients.", "/etcdserverpb.KV/Range"),
            ("etcd_mvcc_txn_total", "Transactions made for clients.", "/etcdserverpb.KV/Txn"),
        ] {
            MetricFamily::counter(text, name, help).sample(&[], self.done(path));
        }
    }
}

impl CallCounts for CallMeters {
    /// Streams have no duration, and are left out.
    fn counts(&self) -> Vec<(&'static str, CallTotals)> {
        let totals = |meters: &MethodMeters| {
            let failed = meters.handled[1..].iter().map(|count| count.load(Ordering::Relaxed));
            CallTotals::of(&meters.handling, failed.sum())
        };
        let made = GUARDS.iter().zip(&self.methods).filter(|(_, one)| one.handling.count() > 0);
        made.map(|((path, _), meters)| (*path, totals(meters))).collect()
    }
}

/// A call in progress. If it is dropped early, the client has gone.
pub(super) struct CountedCall {
    meters: Arc<CallMeters>,
    method: Method,
    begun: Instant,
    code: Option<Code>,
}

impl CountedCall {
    /// Records the begin of the reply. This ends a unary call, while a stream goes on.
    pub(super) fn replied(mut self, reply: Response<ReplyBody>) -> Response<ReplyBody> {
        self.code = code_of(reply.headers());
        if self.code.is_none() && self.method.unary_path().is_none() {
            return reply.map(|body| ReplyBody::new(CountedBody { body, call: self }));
        }
        // A unary reply with a message ends with the status `Ok`.
        self.code = self.code.or(Some(Code::Ok));
        reply
    }
}

impl Drop for CountedCall {
    fn drop(&mut self) {
        let code = self.code.unwrap_or(Code::Cancelled);
        self.meters.handled(self.method, code, self.begun.elapsed());
    }
}

/// The status in these headers or trailers, if the call has ended.
fn code_of(headers: &HeaderMap) -> Option<Code> {
    headers.get("grpc-status").map(|value| Code::from_bytes(value.as_bytes()))
}

/// The body of a stream; records how the stream ends.
struct CountedBody {
    body: ReplyBody,
    call: CountedCall,
}

impl Body for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => {
                if let Some(trailers) = frame.trailers_ref() {
                    self.call.code = code_of(trailers);
                }
            }
            Some(Err(status)) => self.call.code = Some(status.code()),
            None => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

fn labels(path: &str) -> [(&str, &str); 3] {
    let (service, method) = path[1..].split_once('/').expect("a path has a service and a method");
    let kind = CallKind::of(path).label();
    [("grpc_method", method), ("grpc_service", service), ("grpc_type", kind)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::access_guard::described_calls;

    #[test]
    fn kinds_are_what_the_protocol_files_say() {
        for (path, streams) in described_calls() {
            let kind = match streams {
                (false, false) => CallKind::Unary,
                (false, true) => CallKind::ServerStream,
                (true, _) => CallKind::BidiStream,
            };
            assert_eq!(CallKind::of(&path), kind, "{path}");
            assert!(Method::at(&path).is_some(), "{path} is not counted");
        }
    }

    #[test]
    fn counts_by_method_and_code_and_ignores_strangers() {
        let meters = Arc::new(CallMeters::default());
        let put = Method::at("/etcdserverpb.KV/Put").expect("counted");
        assert!(Method::at("/etcdserverpb.KV/Drop\"}").is_none());
        let reply = meters.started(put).replied(Status::unavailable("").into_http());
        assert_eq!(code_of(reply.headers()), Some(Code::Unavailable));
        let mut text = String::new();
        meters.render(&mut text);
        let labels = "grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"";
        assert!(text.contains(&format!("grpc_server_started_total{{{labels}}} 1\n")));
        let handled =
            format!("grpc_server_handled_total{{{labels},grpc_code=\"Unavailable\"}} 1\n");
        assert!(text.contains(&handled), "{text}");
        assert!(text.contains(&format!("grpc_server_handling_seconds_count{{{labels}}} 1\n")));
        assert!(!text.contains("handling_seconds_count{grpc_method=\"Txn\""), "none was made");
    }

    #[test]
    fn a_stream_is_handled_once_it_has_ended() {
        let meters = Arc::new(CallMeters::default());
        let watch = Method::at("/etcdserverpb.Watch/Watch").expect("counted");
        let handled =
            |code: Code| meters.methods[watch.0].handled[code as usize].load(Ordering::Relaxed);
        let body = ReplyBody::new(axum::body::Body::from("a message"));
        let reply = meters.started(watch).replied(Response::new(body));
        assert_eq!(handled(Code::Ok) + handled(Code::Cancelled), 0);
        drop(reply);
        assert_eq!(handled(Code::Cancelled), 1, "its client has gone away");
        drop(meters.started(watch).replied(Status::internal("").into_http()));
        assert_eq!(handled(Code::Internal), 1);
    }
}
