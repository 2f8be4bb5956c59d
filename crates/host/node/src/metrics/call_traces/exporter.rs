//! Sends ended calls to a collector, in batches. If the collector is down, slow or refuses them,
//! only traces are lost.

use super::otlp::{
    EXPORT, ExportRequest, ExportResponse, FLAG_SAMPLED, KIND_INTERNAL, KIND_SERVER, KeyValue,
    Resource, ResourceSpans, STATUS_ERROR, Scope, ScopeSpans, Span, SpanStatus,
};
use super::trace_context::TraceContext;
use super::{CallTraces, EndedCall};
use crate::config::OtlpConfig;
use crate::metrics::meters::Meters;
use crate::metrics::request_trace::RequestTrace;
use crate::{NodeHandle, monotonic_now};
use clocks::Monotonic;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::mpsc;
use tonic::Status;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

/// Most calls in one batch.
const BATCH_CALLS: usize = 256;
/// How long a batch gathers. A member's own sync may end later than the quorum's, and belongs to
/// the trace.
const GATHERING: Duration = Duration::from_millis(250);
/// Time limit of the collector for a batch, and for the last one.
const TIMEOUT: Duration = Duration::from_secs(5);
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends traces until the node stops.
pub(crate) struct TraceExporter {
    endpoint: Endpoint,
    calls: mpsc::Receiver<EndedCall>,
    meters: Arc<Meters>,
    /// Whether the last batch failed. Only the first failure is logged.
    failing: bool,
}

impl TraceExporter {
    /// Returns the exporter and its counterpart, which decides which calls are traced. Ids of spans
    /// are derived from `seed`.
    ///
    /// # Errors
    /// One sentence: the endpoint is malformed.
    pub(crate) fn open(
        config: &OtlpConfig,
        seed: u64,
        meters: &Arc<Meters>,
    ) -> Result<(CallTraces, TraceExporter), String> {
        let endpoint = Endpoint::from_shared(config.endpoint.clone());
        let endpoint = endpoint.map_err(|error| format!("otlp-endpoint: {error}"))?;
        let (meters, samples) = (Arc::clone(meters), config.samples_per_million);
        let (traces, calls) = CallTraces::new(samples, seed, Arc::clone(&meters));
        let endpoint = endpoint.connect_timeout(TIMEOUT).timeout(TIMEOUT);
        Ok((traces, TraceExporter { endpoint, calls, meters, failing: false }))
    }

    /// Runs until the node stops, then briefly sends what is left.
    pub(crate) async fn run(&mut self, handle: NodeHandle) {
        let mut client = Grpc::new(self.endpoint.connect_lazy());
        let mut batch = Vec::new();
        loop {
            tokio::select! {
                taken = self.calls.recv_many(&mut batch, 1) => if taken == 0 { return },
                () = handle.stopping() => break,
            }
            tokio::select! {
                () = tokio::time::sleep(GATHERING) => {}
                () = handle.stopping() => break,
            }
            self.gather(&mut batch);
            tokio::select! {
                () = self.export(&mut client, &handle, &mut batch, TIMEOUT) => {}
                // A collector that does not answer must not delay the stop.
                () = last_call(&handle) => return,
            }
        }
        self.gather(&mut batch);
        if !batch.is_empty() && !self.failing {
            self.export(&mut client, &handle, &mut batch, LAST_TIMEOUT).await;
        }
    }

    fn gather(&mut self, batch: &mut Vec<EndedCall>) {
        while batch.len() < BATCH_CALLS
            && let Ok(call) = self.calls.try_recv()
        {
            batch.push(call);
        }
    }

    async fn export(
        &mut self,
        client: &mut Grpc<Channel>,
        handle: &NodeHandle,
        batch: &mut Vec<EndedCall>,
        timeout: Duration,
    ) {
        let calls = batch.len() as u64;
        let request = request(handle, batch);
        batch.clear();
        let sent = tokio::time::timeout(timeout, send(client, request)).await;
        match sent.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))) {
            Ok(response) => {
                self.meters.traces_exported.add(calls);
                let rejected = response.partial_success.unwrap_or_default();
                if rejected.rejected_spans > 0 {
                    self.meters.spans_rejected.add(rejected.rejected_spans.unsigned_abs());
                    tracing::debug!("the collector rejected spans: {}", rejected.error_message);
                }
                if std::mem::take(&mut self.failing) {
                    tracing::info!("the collector takes traces again");
                }
            }
            Err(status) => {
                self.meters.traces_not_taken.add(calls);
                if !std::mem::replace(&mut self.failing, true) {
                    let (code, message) = (status.code(), status.message());
                    tracing::warn!("the collector takes no traces ({code}: {message})");
                }
            }
        }
    }
}

/// Returns `LAST_TIMEOUT` after the node began to stop.
async fn last_call(handle: &NodeHandle) {
    handle.stopping().await;
    tokio::time::sleep(LAST_TIMEOUT).await;
}

async fn send(
    client: &mut Grpc<Channel>,
    request: ExportRequest,
) -> Result<ExportResponse, Status> {
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let codec = ProstCodec::<ExportRequest, ExportResponse>::default();
    let path = PathAndQuery::from_static(EXPORT);
    let response = client.unary(tonic::Request::new(request), path, codec).await?;
    Ok(response.into_inner())
}

fn request(handle: &NodeHandle, batch: &[EndedCall]) -> ExportRequest {
    let epoch = Epoch::now();
    let spans = batch.iter().flat_map(|call| spans(handle, call, epoch)).collect();
    let version = env!("CARGO_PKG_VERSION").to_owned();
    let attributes = vec![
        KeyValue::text("service.name", "quorate"),
        KeyValue::text("service.version", &*version),
        KeyValue::text("service.instance.id", handle.member_id().to_string()),
        KeyValue::text("quorate.member.name", &*handle.identity().name),
        KeyValue::text("quorate.cluster", format!("{:x}", handle.cluster_id())),
    ];
    let scope = Some(Scope { name: "quorate".to_owned(), version });
    let scope_spans = vec![ScopeSpans { scope, spans }];
    let resource = Some(Resource { attributes });
    ExportRequest { resource_spans: vec![ResourceSpans { resource, scope_spans }] }
}

/// The wall time at which the monotonic clock was zero.
#[derive(Clone, Copy)]
struct Epoch {
    unix_nanos: u64,
}

impl Epoch {
    fn now() -> Epoch {
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let unix = u64::try_from(unix.as_nanos()).unwrap_or(u64::MAX);
        Epoch { unix_nanos: unix.saturating_sub(monotonic_now().0) }
    }

    fn unix_nanos(self, at: Monotonic) -> u64 {
        self.unix_nanos.saturating_add(at.0)
    }
}

/// The span of the call, then those of its requests, each followed by its stages.
fn spans(handle: &NodeHandle, call: &EndedCall, epoch: Epoch) -> Vec<Span> {
    let Some(traces) = &handle.shared.traces else { return Vec::new() };
    let TraceContext { trace, parent, span } = call.context;
    let new = |parent: &[u8], span: [u8; 8], name: &str, begun: Monotonic, ended: Monotonic| Span {
        trace_id: trace.to_vec(),
        span_id: span.to_vec(),
        parent_span_id: parent.to_vec(),
        name: name.to_owned(),
        kind: KIND_INTERNAL,
        start_time_unix_nano: epoch.unix_nanos(begun),
        end_time_unix_nano: epoch.unix_nanos(ended),
        attributes: Vec::new(),
        status: None,
        flags: FLAG_SAMPLED,
    };
    let root_parent: &[u8] = parent.as_ref().map_or(&[], |parent| &parent[..]);
    let mut spans = vec![Span {
        kind: KIND_SERVER,
        attributes: call.summary.attributes.clone(),
        status: call.summary.failure.clone().map(failed),
        ..new(root_parent, span, &call.summary.name, call.begun, call.ended)
    }];
    for traced in &call.requests {
        let id = traces.span_id();
        spans.push(Span {
            attributes: attributes(handle, traced),
            status: traced.failure.clone().map(failed),
            ..new(&span, id, traced.subject.name(), traced.received, traced.ended)
        });
        let marks = &handle.shared.progress_of(traced.group).marks;
        let stages = traced.stages(marks).into_iter();
        spans.extend(
            stages
                .map(|time| new(&id, traces.span_id(), time.stage.name(), time.begun, time.ended)),
        );
    }
    spans
}

fn attributes(handle: &NodeHandle, traced: &RequestTrace) -> Vec<KeyValue> {
    let mut attributes = vec![
        KeyValue::text("quorate.subject", traced.subject.to_string()),
        KeyValue::number("quorate.group", u64::from(traced.group.0)),
    ];
    if let Some(request) = traced.request {
        attributes.push(KeyValue::number("quorate.request", request.0));
    }
    // An entry has the same index on every member.
    if let Some(index) = traced.index() {
        attributes.push(KeyValue::number("quorate.log.index", index));
    }
    if let Some(leader) = handle.leader(traced.group) {
        attributes.push(KeyValue::text("quorate.leader", leader.to_string()));
    }
    attributes
}

fn failed(message: String) -> SpanStatus {
    SpanStatus { message, code: STATUS_ERROR }
}
