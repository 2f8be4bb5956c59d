//! Starts from SQL: a transaction that commits starts its workflows, each once (Idempotent
//! Receiver).
//!
//! They come in rounds with growing numbers (`outbox`), and the group remembers the last one. So
//! the sender repeats a round until it is answered. A start that the rules refuse by then is left
//! out, since the transaction has committed. The sender makes a dead letter of it, so each
//! repetition of the round is told the same refusals.

use crate::exchange::{Answer, Ask, Call};
use crate::failure::{Failure, Result};
use crate::limits::{NAME_BYTES, PAYLOAD_BYTES};
use crate::names;
use crate::namespaces;
use crate::runs::starts;
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use store::StoreFailure;
use structures::Reader;
use temporal_api::common::v1::{Payload, Payloads, WorkflowType};
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::StartWorkflowExecutionRequest;

pub use crate::namespaces::DEFAULT as DEFAULT_NAMESPACE;

/// A round of starts.
#[derive(Clone, PartialEq, Message)]
pub struct Round {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// See [`request`].
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub requests: Vec<Bytes>,
    /// Asks for [`Started::refusals`]. They are stored, so senders set it from feature level 6 on.
    #[prost(bool, tag = "3")]
    pub keeps_refusals: bool,
}

/// What became of a round.
#[derive(Clone, PartialEq, Message)]
pub struct Started {
    /// A later round came first, and nothing has happened.
    #[prost(bool, tag = "1")]
    pub is_outdated: bool,
    /// Why workflows did not start, without [`Round::keeps_refusals`]. A repetition is not told.
    #[prost(string, repeated, tag = "2")]
    pub refused: Vec<String>,
    /// The starts that were refused, with [`Round::keeps_refusals`].
    #[prost(message, repeated, tag = "3")]
    pub refusals: Vec<RefusedStart>,
}

#[derive(Clone, PartialEq, Message)]
pub struct RefusedStart {
    /// In [`Round::requests`].
    #[prost(uint32, tag = "1")]
    pub place: u32,
    #[prost(string, tag = "2")]
    pub reason: String,
}

/// The last round that was taken.
#[derive(Clone, PartialEq, Message)]
struct LastRound {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(message, repeated, tag = "2")]
    refusals: Vec<RefusedStart>,
}

impl Round {
    /// What the leader is asked.
    #[must_use]
    pub fn ask(&self) -> Ask {
        Ask {
            call: Call::StartRound as i32,
            message: self.encode_to_vec().into(),
            ..Ask::default()
        }
    }
}

/// A workflow that a transaction starts.
#[derive(Clone, Copy, Debug)]
pub struct SqlStart<'a> {
    pub namespace: &'a str,
    pub workflow_type: &'a str,
    pub id: &'a str,
    pub queue: &'a str,
    /// Its only argument, as JSON.
    pub input: Option<&'a str>,
}

/// The request for the leader, or why it would be refused.
///
/// # Errors
/// If a name is missing or something is too long.
pub fn request(start: &SqlStart<'_>) -> std::result::Result<Bytes, String> {
    let SqlStart { namespace, workflow_type, id, queue, input } = *start;
    for (what, name) in [("type", workflow_type), ("id", id), ("task queue", queue)] {
        if name.is_empty() || name.len() > NAME_BYTES {
            return Err(format!("the {what} of a workflow has 1 to {NAME_BYTES} bytes"));
        }
    }
    if input.is_some_and(|input| input.len() > PAYLOAD_BYTES / 2) {
        return Err(format!("the input of a workflow has up to {} bytes", PAYLOAD_BYTES / 2));
    }
    let payload = |json: &str| Payload {
        metadata: [("encoding".to_owned(), Bytes::from_static(b"json/plain"))].into(),
        data: Bytes::copy_from_slice(json.as_bytes()),
        ..Payload::default()
    };
    let request = StartWorkflowExecutionRequest {
        namespace: namespace.to_owned(),
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType { name: workflow_type.to_owned() }),
        task_queue: Some(TaskQueue { name: queue.to_owned(), ..TaskQueue::default() }),
        input: input.map(|json| Payloads { payloads: vec![payload(json)] }),
        identity: "sql".to_owned(),
        ..StartWorkflowExecutionRequest::default()
    };
    Ok(request.encode_to_vec().into())
}

/// Passes on what [`request`] was made from. `None` if these bytes are no such request.
pub fn read_request<T>(request: Bytes, read: impl FnOnce(SqlStart<'_>) -> T) -> Option<T> {
    let request = StartWorkflowExecutionRequest::decode(request).ok()?;
    let input = request.input.as_ref().and_then(|input| input.payloads.first());
    Some(read(SqlStart {
        namespace: &request.namespace,
        workflow_type: &request.workflow_type.as_ref()?.name,
        id: &request.workflow_id,
        queue: &request.task_queue.as_ref()?.name,
        input: input.map(|payload| std::str::from_utf8(&payload.data)).transpose().ok()?,
    }))
}

/// Whether there is such a namespace.
///
/// # Errors
/// If the engine fails.
pub fn has_namespace(reader: &Reader, name: &str) -> std::result::Result<bool, StoreFailure> {
    namespaces::read(reader, name).map(|found| found.is_some())
}

pub(crate) fn start_all(work: &mut Work<'_>, round: Round) -> Result<Answer> {
    let last = work.draft.get(names::SQL_ROUND)?;
    let last: Option<LastRound> =
        last.map(|record| work.decode(record, "the last round of starts")).transpose()?;
    let last = last.unwrap_or_default();
    if round.number < last.number {
        return Ok(Answer::of(&Started { is_outdated: true, ..Started::default() }));
    }
    if round.number == last.number {
        return Ok(Answer::of(&Started { refusals: last.refusals, ..Started::default() }));
    }
    let (mut refused, mut refusals) = (Vec::new(), Vec::new());
    for (place, request) in (0..).zip(round.requests) {
        let request = StartWorkflowExecutionRequest::decode(request).unwrap_or_default();
        let id = request.workflow_id.clone();
        // Whatever refuses a start does so before anything has changed.
        let started = namespaces::number(work, &request.namespace)
            .and_then(|namespace| starts::start(work, namespace, request));
        match started {
            Ok(_) => {}
            Err(Failure::Refused(refusal)) if round.keeps_refusals => {
                refusals.push(RefusedStart { place, reason: refusal.text });
            }
            Err(Failure::Refused(refusal)) => refused.push(format!("{id}: {}", refusal.text)),
            Err(failure) => return Err(failure),
        }
    }
    let last = LastRound { number: round.number, refusals };
    work.put(Bytes::from_static(names::SQL_ROUND), &last);
    Ok(Answer::of(&Started { is_outdated: false, refused, refusals: last.refusals }))
}
