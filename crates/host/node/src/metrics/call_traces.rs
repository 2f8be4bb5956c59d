//! Traces of calls for OpenTelemetry collectors.
//!
//! Each traced call of any protocol becomes a span. Under it, every request to the core has a span
//! for each of its stages (`request_trace`). The caller's `traceparent` (W3C Trace Context) decides
//! whether a call is traced; of calls without one, a small sample is.
//!
//! Invariant: no call waits for a collector. Traces that do not fit the queue are dropped and
//! counted. Not here: the OTLP protocol (`otlp`).

mod call_summary;
mod exporter;
mod otlp;
#[cfg(test)]
mod tests;
mod trace_context;

pub use call_summary::CallSummary;
pub(crate) use exporter::TraceExporter;
pub use trace_context::TraceParent;

use crate::metrics::meters::Meters;
use crate::metrics::request_trace::RequestTrace;
use crate::{NodeHandle, monotonic_now};
use clocks::Monotonic;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::mpsc;
use trace_context::TraceContext;

/// Most calls that wait to be exported.
const QUEUED_CALLS: usize = 2048;
/// Most requests that are recorded for one call.
const REQUESTS_PER_CALL: usize = 16;
/// The increment of SplitMix, which draws the ids of spans (Steele and others).
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

tokio::task_local! {
    /// The traced call that the current task serves.
    static SERVED: Arc<TracedCall>;
}

/// Decides which calls are traced, and queues ended ones for export.
#[derive(Debug)]
pub(crate) struct CallTraces {
    samples_per_million: u32,
    draws: AtomicU64,
    ended: mpsc::Sender<EndedCall>,
    meters: Arc<Meters>,
}

/// The trace of one call; empty if the call is not traced. A trace that is dropped before its end
/// gives no span.
#[derive(Debug)]
pub struct CallTrace(Option<Arc<TracedCall>>);

/// A traced call in progress.
#[derive(Debug)]
struct TracedCall {
    context: TraceContext,
    begun: Monotonic,
    requests: Mutex<Vec<RequestTrace>>,
    ended: mpsc::Sender<EndedCall>,
    meters: Arc<Meters>,
}

/// A traced call that has ended.
#[derive(Debug)]
struct EndedCall {
    context: TraceContext,
    summary: CallSummary,
    begun: Monotonic,
    ended: Monotonic,
    requests: Vec<RequestTrace>,
}

impl NodeHandle {
    /// Whether this node has a collector.
    #[must_use]
    pub fn exports_traces(&self) -> bool {
        self.shared.traces.is_some()
    }

    /// Begins the trace of a call. `parent` finds what the caller says of its own trace; it is not
    /// called without a collector.
    #[must_use]
    pub fn begin_trace(&self, parent: impl FnOnce() -> Option<TraceParent>) -> CallTrace {
        self.shared.traces.as_ref().map_or(CallTrace::NONE, |traces| traces.begin(parent()))
    }
}

impl CallTraces {
    /// Ids of spans are derived from `seed`, which must be unique to this process. The receiver
    /// yields the calls that have ended.
    fn new(
        samples_per_million: u32,
        seed: u64,
        meters: Arc<Meters>,
    ) -> (CallTraces, mpsc::Receiver<EndedCall>) {
        let (ended, receiver) = mpsc::channel(QUEUED_CALLS);
        let draws = AtomicU64::new(seed);
        (CallTraces { samples_per_million, draws, ended, meters }, receiver)
    }

    /// Traces the call if its caller asks for it, or if it is sampled.
    fn begin(&self, parent: Option<TraceParent>) -> CallTrace {
        let chosen = match &parent {
            Some(parent) => parent.sampled,
            None => self.draw() % 1_000_000 < u64::from(self.samples_per_million),
        };
        if !chosen {
            return CallTrace::NONE;
        }
        let context = match parent {
            Some(TraceParent { trace, span, .. }) => {
                TraceContext { trace, parent: Some(span), span: self.span_id() }
            }
            None => {
                let halves = [self.span_id(), self.span_id()].concat();
                let trace = halves.try_into().expect("two halves");
                TraceContext { trace, parent: None, span: self.span_id() }
            }
        };
        CallTrace(Some(Arc::new(TracedCall {
            context,
            begun: monotonic_now(),
            requests: Mutex::default(),
            ended: self.ended.clone(),
            meters: Arc::clone(&self.meters),
        })))
    }

    fn span_id(&self) -> [u8; 8] {
        // Zero means that there is no id.
        self.draw().max(1).to_be_bytes()
    }

    fn draw(&self) -> u64 {
        let mut mixed = self.draws.fetch_add(GOLDEN, Ordering::Relaxed);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

impl CallTrace {
    /// Of a call that is not traced.
    pub const NONE: CallTrace = CallTrace(None);

    /// Runs `serving` as part of this call: its requests to the core are recorded in the trace.
    /// The caller pins it, so that its state is not stored twice.
    pub async fn follow<T>(&self, mut serving: Pin<&mut impl Future<Output = T>>) -> T {
        let polled = std::future::poll_fn(|context| match &self.0 {
            None => serving.as_mut().poll(context),
            Some(call) => SERVED.sync_scope(Arc::clone(call), || serving.as_mut().poll(context)),
        });
        polled.await
    }

    /// Queues the call for export. `summary` is called only if the call is traced.
    pub fn end(self, summary: impl FnOnce() -> CallSummary) {
        let Some(call) = self.0 else { return };
        let requests = std::mem::take(&mut *call.requests());
        let (context, begun, ended) = (call.context, call.begun, monotonic_now());
        let ended = EndedCall { context, summary: summary(), begun, ended, requests };
        if call.ended.try_send(ended).is_err() {
            call.meters.traces_not_queued.increment();
        }
    }
}

impl TracedCall {
    fn requests(&self) -> std::sync::MutexGuard<'_, Vec<RequestTrace>> {
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the current task serves a traced call.
pub(crate) fn is_traced() -> bool {
    SERVED.try_with(|_| ()).is_ok()
}

/// Adds a request that has ended to the current task's call.
pub(crate) fn record(request: RequestTrace) {
    // Fails if the call is not traced.
    let _ = SERVED.try_with(|call| {
        let mut requests = call.requests();
        if requests.len() < REQUESTS_PER_CALL {
            requests.push(request);
        }
    });
}
