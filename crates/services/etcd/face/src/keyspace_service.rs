//! The KV service: validates and translates each call, then sends it to the core or reads the local
//! state.
//!
//! Reads take a snapshot of the engine after their barrier. Small reads run on the runtime's
//! thread. Large ones run on other threads, a few at a time, so that they delay no other call
//! (bulkhead).

use super::admission::Admitted;
use super::deadline::{Deadline, asked};
use super::large_reply::{self, Divisible};
use super::limits::{
    INLINE_BYTES, INLINE_OPERATIONS, LARGE_READS, RANGE_PART_BYTES, RANGE_STREAMS,
};
use super::range_call::RangeCall;
use super::range_deletions::RangeDeletions;
use super::read_budget::ReadBudget;
use super::reading::Reading;
use super::refusal;
use super::streamed_reply::{StreamedReply, streamed};
use crate::wire::errors::{
    DEADLINE_EXCEEDED, NOT_SUPPORTED_FOR_LEARNER, STOPPED, TOO_MANY_REQUESTS,
};
use crate::wire::keyspace_reply::Answerer;
use crate::wire::keyspace_request::{self as request, Consistency, TxnPlan};
use crate::wire::{ProtocolError, pb};
use clocks::{GroupId, Term};
use etcd_api::etcdserverpb::kv_server::Kv;
use keyspace::command::{Command, Txn, TxnOp};
use keyspace::range::{KeyRange, Range, Revision};
use keyspace::reply::{KeyspaceError, Outcome};
use keyspace::{RangeCursor, Reader, StreamError};
use node::NodeHandle;
use node::{RangeLengths, Subject};
use replica::RequestError;
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::StoreFailure;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

/// Result of a local read: the outer error means that the engine failed, the inner one refuses the
/// request.
pub(super) type ReadResult<T> = Result<Result<T, KeyspaceError>, StoreFailure>;

pub(super) struct KeyspaceService {
    handle: NodeHandle,
    pub(super) large_reads: Arc<Semaphore>,
    pub(super) range_streams: Arc<Semaphore>,
}

impl KeyspaceService {
    pub(super) fn new(handle: NodeHandle) -> KeyspaceService {
        let large_reads = Arc::new(Semaphore::new(LARGE_READS));
        let range_streams = Arc::new(Semaphore::new(RANGE_STREAMS));
        KeyspaceService { handle, large_reads, range_streams }
    }

    pub(super) fn answerer(&self) -> Answerer {
        Answerer { cluster_id: self.handle.cluster_id(), member: self.handle.member_id() }
    }

    pub(super) fn term(&self) -> Term {
        self.handle.term(GroupId::KEYSPACE)
    }

    /// Applies a command on behalf of a call, within the call's deadline.
    pub(super) async fn write(
        &self,
        metadata: &MetadataMap,
        admitted: &Admitted,
        command: Command,
    ) -> Result<Outcome, Status> {
        let deadline = Deadline::of(metadata, &self.handle);
        let (caller, group) = (admitted.caller(), GroupId::KEYSPACE);
        let deletions = RangeDeletions::of(&command, admitted);
        let outcome = self.handle.write_as(caller, group, command, deadline.timeout).await;
        if let Some(deletions) = deletions {
            deletions.end(&self.handle, admitted, &outcome);
        }
        outcome.map_err(|error| match error {
            RequestError::NoSpace => refusal::no_space(&self.handle),
            error => refusal::status(deadline.explain(error)),
        })
    }

    /// The deadline of a call with this metadata.
    pub(super) fn deadline(&self, metadata: &MetadataMap) -> Deadline {
        Deadline::of(metadata, &self.handle)
    }

    /// Waits until local reads have the requested consistency. Returns what is left of the call's
    /// time.
    pub(super) async fn settle(
        &self,
        deadline: Deadline,
        consistency: Consistency,
    ) -> Result<Deadline, Status> {
        match consistency {
            Consistency::Serializable => Ok(deadline),
            Consistency::Linearizable => {
                let begun = Instant::now();
                let barrier = self.handle.read_barrier(GroupId::KEYSPACE, deadline.timeout).await;
                barrier.map_err(|error| refusal::status(deadline.explain(error)))?;
                Ok(deadline.after(begun.elapsed()))
            }
        }
    }

    /// Reads with the requested consistency.
    async fn settled_read<T: Send + 'static>(
        &self,
        reading: &mut Reading<'_>,
        (deadline, consistency): (Deadline, Consistency),
        size: impl FnOnce(&Reader) -> Result<ReadSize, StoreFailure>,
        read: impl FnOnce(&Reader) -> ReadResult<T> + Send + 'static,
    ) -> Result<T, Status> {
        let deadline = self.settle(deadline, consistency).await?;
        reading.settled();
        self.read(deadline, size, read).await
    }

    /// Reads from a new snapshot. A large read waits for its turn, within the call's deadline.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        deadline: Deadline,
        size: impl FnOnce(&Reader) -> Result<ReadSize, StoreFailure>,
        read: impl FnOnce(&Reader) -> ReadResult<T> + Send + 'static,
    ) -> Result<T, Status> {
        let result = match self.read_here(size, read) {
            Ok(result) => result,
            Err(read) => {
                let permit = self.turn(&self.large_reads, deadline).await?;
                let handle = self.handle.clone();
                let run = move || {
                    // Held until the read ends, even if the caller has gone.
                    let _permit = permit;
                    read(&handle.keyspace()?)
                };
                let beside = tokio::task::spawn_blocking(run).await;
                beside
                    .map_err(|error| Status::internal(format!("quorate: a read died: {error}")))?
            }
        };
        status_of(result)
    }

    /// Returns the answer to a write. If there is no memory for a large one, the error says that
    /// the write took effect.
    async fn written<T: Divisible>(
        &self,
        answer: Result<T, ProtocolError>,
    ) -> Result<Response<T>, Status> {
        let answer = self.answer(answer.map_err(refusal::status)?).await;
        answer.map_err(|status| {
            Status::new(status.code(), format!("{}; the write took effect", status.message()))
        })
    }

    async fn read_range(
        &self,
        reading: &mut Reading<'_>,
        (deadline, consistency): (Deadline, Consistency),
        admitted: Admitted,
        range: Range,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let deadline = self.settle(deadline, consistency).await?;
        reading.settled();
        let (handle, answerer, term) = (self.handle.clone(), self.answerer(), self.term());
        let call = RangeCall { handle, admitted, range, answerer, term };
        let small = self.handle.keyspace().and_then(|reader| call.read_small(&reader));
        if let Some(answer) = status_of(small)? {
            return self.answer(answer).await;
        }
        let large = |_: &Reader| Ok(ReadSize::Large);
        let reply = self.read(deadline, large, move |reader| call.read(reader)).await?;
        reply.map_err(large_reply::no_memory)
    }

    /// Waits for one of a few permits, within the call's deadline.
    async fn turn(
        &self,
        places: &Arc<Semaphore>,
        deadline: Deadline,
    ) -> Result<OwnedSemaphorePermit, Status> {
        let place = Arc::clone(places).acquire_owned();
        let place = tokio::time::timeout(deadline.timeout, place).await;
        let place = place.map_err(|_| refusal::status(deadline.over(TOO_MANY_REQUESTS)))?;
        place.map_err(|_| Status::unavailable("quorate: stopping"))
    }

    /// Returns the answer to a read. It may be large, if there is memory for it.
    pub(super) async fn answer<T: Divisible>(&self, answer: T) -> Result<Response<T>, Status> {
        large_reply::reply(self.handle.memory(), answer).await
    }

    /// Runs a small read here; returns a large one to the caller.
    fn read_here<T, F: FnOnce(&Reader) -> ReadResult<T>>(
        &self,
        size: impl FnOnce(&Reader) -> Result<ReadSize, StoreFailure>,
        read: F,
    ) -> Result<ReadResult<T>, F> {
        let reader = match self.handle.keyspace() {
            Ok(reader) => reader,
            Err(failure) => return Ok(Err(failure)),
        };
        match size(&reader) {
            Ok(ReadSize::Small) => Ok(read(&reader)),
            Ok(ReadSize::Large) => Err(read),
            Err(failure) => Ok(Err(failure)),
        }
    }
}

#[tonic::async_trait]
impl Kv for KeyspaceService {
    async fn range(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        if self.handle.is_learner() && !message.serializable {
            return Err(refusal::status(NOT_SUPPORTED_FOR_LEARNER));
        }
        let (range, consistency) = request::range(message).map_err(refusal::status)?;
        let mut reading =
            Reading::begin(&self.handle, Subject::Range(RangeLengths::of(&range.keys)));
        let when = (self.deadline(&metadata), consistency);
        let reply = self.read_range(&mut reading, when, admitted, range).await;
        reading.end(reply)
    }

    type RangeStreamStream = StreamedReply<pb::RangeStreamResponse>;

    /// Reads a range in parts from one snapshot, no faster than the client receives them.
    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        if self.handle.is_learner() && !message.serializable {
            return Err(refusal::status(NOT_SUPPORTED_FOR_LEARNER));
        }
        let (range, consistency) = request::range_stream(message).map_err(refusal::status)?;
        let (deadline, begun) = (self.deadline(&metadata), Instant::now());
        let permit = self.turn(&self.range_streams, deadline).await?;
        self.settle(deadline.after(begun.elapsed()), consistency).await?;
        let reader = self.handle.keyspace();
        let reader = reader.map_err(|failure| refusal::failed_read(&failure))?;
        admitted
            .check(&self.handle, &reader, |caller| caller.may_read(&range.keys))
            .map_err(|failure| refusal::failed_read(&failure))?
            .map_err(|error| refusal::status(error.into()))?;
        let cursor = reader.stream(&range).map_err(|error| match error {
            StreamError::Store(error) => refusal::status(error.into()),
            StreamError::NotInKeyOrder => unreachable!("refused above"),
        })?;
        let (answerer, term) = (self.answerer(), self.term());
        let read = move |(reader, cursor): &mut (Reader, RangeCursor)| {
            let chunk = reader.next_chunk(cursor, RANGE_PART_BYTES)?;
            Ok(chunk.map(|chunk| answerer.range_part(term, reader.revision(), chunk)))
        };
        Ok(Response::new(streamed(self.handle.clone(), permit, (reader, cursor), read)))
    }

    async fn put(
        &self,
        request: Request<pb::PutRequest>,
    ) -> Result<Response<pb::PutResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let command = request::put(message).map_err(refusal::status)?;
        let outcome = self.write(&metadata, &admitted, command).await?;
        answer(self.answerer().put(self.term(), outcome))
    }

    async fn delete_range(
        &self,
        request: Request<pb::DeleteRangeRequest>,
    ) -> Result<Response<pb::DeleteRangeResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let command = request::delete_range(message).map_err(refusal::status)?;
        let outcome = self.write(&metadata, &admitted, command).await?;
        self.written(self.answerer().delete_range(self.term(), outcome)).await
    }

    async fn txn(
        &self,
        request: Request<pb::TxnRequest>,
    ) -> Result<Response<pb::TxnResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        match request::txn(message).map_err(refusal::status)? {
            TxnPlan::Write(command) => {
                let outcome = self.write(&metadata, &admitted, command).await?;
                self.written(self.answerer().txn(self.term(), outcome)).await
            }
            TxnPlan::Read(txn, consistency) => {
                let mut reading = Reading::begin(&self.handle, Subject::of_txn(&txn));
                let asked = txn.clone();
                let size = move |reader: &Reader| ReadSize::of_txn(reader, &asked);
                let handle = self.handle.clone();
                let read =
                    move |reader: &Reader| match admitted
                        .check(&handle, reader, |caller| caller.may_read_txn(&txn))?
                    {
                        Ok(()) => {
                            let budget = ReadBudget::new(handle.memory());
                            let reply = reader.read_txn(&txn, &|bytes| budget.grants(bytes))?;
                            Ok(match budget.settle(reply) {
                                Ok(reply) => reply.map(|reply| Ok((reader.revision(), reply))),
                                Err(shortage) => Ok(Err(shortage)),
                            })
                        }
                        Err(refusal) => Ok(Err(refusal)),
                    };
                let when = (self.deadline(&metadata), consistency);
                let reply = self.settled_read(&mut reading, when, size, read).await;
                let reply = reply.and_then(|reply| reply.map_err(large_reply::no_memory));
                let (revision, reply) = reading.end(reply)?;
                self.answer(self.answerer().txn_reply(self.term(), revision, reply)).await
            }
        }
    }

    async fn compact(
        &self,
        request: Request<pb::CompactionRequest>,
    ) -> Result<Response<pb::CompactionResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let begun = Instant::now();
        let outcome = self.write(&metadata, &admitted, request::compact(&message)).await?;
        if message.physical {
            // Wait as long as the client does, as in etcd: a client that repeats the call would get
            // `COMPACTED`.
            let timeout = asked(&metadata).unwrap_or(Duration::MAX);
            let timeout = timeout.saturating_sub(begun.elapsed());
            tokio::select! {
                done = self.handle.physically_compacted(message.revision, timeout) => {
                    done.map_err(|_| refusal::status(DEADLINE_EXCEEDED))?;
                }
                () = self.handle.stopping() => return Err(refusal::status(STOPPED)),
            }
        }
        answer(self.answerer().compact(self.term(), outcome))
    }
}

fn status_of<T>(result: ReadResult<T>) -> Result<T, Status> {
    result
        .map_err(|failure| refusal::failed_read(&failure))?
        .map_err(|error| refusal::status(error.into()))
}

fn answer<T>(reply: Result<T, ProtocolError>) -> Result<Response<T>, Status> {
    reply.map(Response::new).map_err(refusal::status)
}

/// Where a read runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadSize {
    /// On the runtime's thread.
    Small,
    /// On another thread.
    Large,
}

impl ReadSize {
    pub(super) fn of_range(reader: &Reader, range: &Range) -> Result<ReadSize, StoreFailure> {
        // The limit bounds only the returned pairs. The others are still read, to count or sort
        // them.
        ReadSize::of_keys(reader, &range.keys, range.revision)
    }

    fn of_keys(
        reader: &Reader,
        keys: &KeyRange,
        revision: Revision,
    ) -> Result<ReadSize, StoreFailure> {
        let small = match keys {
            KeyRange::Key(_) => true,
            // At an old revision, a range may hold any number of keys that are deleted now.
            KeyRange::Span { .. } | KeyRange::From(_) => revision <= 0 && is_short(reader, keys)?,
        };
        Ok(if small { ReadSize::Small } else { ReadSize::Large })
    }

    fn of_txn(reader: &Reader, txn: &Txn) -> Result<ReadSize, StoreFailure> {
        for compare in &txn.compare {
            if ReadSize::of_keys(reader, &compare.keys, 0)? == ReadSize::Large {
                return Ok(ReadSize::Large);
            }
        }
        // Each of them may read a large value.
        if txn.success.len().max(txn.failure.len()) > INLINE_OPERATIONS {
            return Ok(ReadSize::Large);
        }
        for operation in txn.success.iter().chain(&txn.failure) {
            let size = match operation {
                TxnOp::Range(range) => ReadSize::of_range(reader, range)?,
                TxnOp::Put(_) | TxnOp::DeleteRange(_) | TxnOp::Txn(_) => ReadSize::Large,
            };
            if size == ReadSize::Large {
                return Ok(ReadSize::Large);
            }
        }
        Ok(ReadSize::Small)
    }
}

/// Whether all pairs of a range fit into [`INLINE_BYTES`]. Reads little more than that, while to
/// skip a pair takes as long as to read its value.
fn is_short(reader: &Reader, keys: &KeyRange) -> Result<bool, StoreFailure> {
    let Ok(mut cursor) = reader.stream(&Range::of(keys.clone())) else { return Ok(true) };
    let chunk = reader.next_chunk(&mut cursor, INLINE_BYTES)?;
    Ok(chunk.is_none_or(|chunk| chunk.end.is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use clocks::{LogPosition, NodeId};
    use keyspace::command::{Compare, CompareResult, CompareTarget, Put};
    use store::{
        Content, Envelope, FrameCommand, MemEngine, Proposable, SessionId, StateMachine,
        StoreLimits, ToApply,
    };

    /// A keyspace of more bytes than are read on the runtime's thread; all keys are below "b".
    fn reader() -> Reader {
        let (engine, kind) = (Arc::new(MemEngine::new()), keyspace::kind());
        let machine = StateMachine::open(engine, GroupId::KEYSPACE, kind, StoreLimits::default());
        let mut machine = machine.expect("memory does not fail");
        let session = SessionId { member: NodeId(1), incarnation: 1 };
        let puts = (0..4).map(|number| {
            let key = Bytes::from(format!("a{number:04}"));
            let value = Bytes::from(vec![b'v'; INLINE_BYTES / 4]);
            Command::Put(Put { key, value, ..Put::default() }).to_bytes()
        });
        let entries = std::iter::once(FrameCommand::OpenSession.encode())
            .chain(puts)
            .zip(0u64..)
            .map(|(command, sequence)| {
                let (answered_below, advisory_time_ms) = (0, 0);
                let envelope = Envelope {
                    session,
                    sequence,
                    answered_below,
                    advisory_time_ms,
                    caller: None,
                    command,
                };
                let position = LogPosition::new(Term(1), sequence + 1);
                ToApply { position, content: Content::Command(envelope.encode()) }
            });
        machine.apply(entries.collect()).expect("memory does not fail");
        Reader::of(machine.view()).expect("memory does not fail")
    }

    fn span(start: &'static str, end: &'static str) -> KeyRange {
        KeyRange::Span { start: Bytes::from(start), end: Bytes::from(end) }
    }

    fn size_of(range: &Range) -> ReadSize {
        ReadSize::of_range(&reader(), range).expect("memory does not fail")
    }

    #[test]
    fn a_read_is_as_large_as_what_it_looks_at_whatever_its_limit() {
        let all = Range { limit: 1, ..Range::of(span("a", "b")) };
        assert_eq!(size_of(&all), ReadSize::Large, "the rest is counted");
        assert_eq!(size_of(&Range::of(span("a0001", "b"))), ReadSize::Small);
        assert_eq!(size_of(&Range::of(KeyRange::Key(Bytes::from("a0000")))), ReadSize::Small);
        let past = Range { revision: 3, ..Range::of(span("a0001", "a0002")) };
        assert_eq!(size_of(&past), ReadSize::Large);
    }

    #[test]
    fn a_transaction_is_as_large_as_its_largest_part() {
        let reader = reader();
        let size = |txn: &Txn| ReadSize::of_txn(&reader, txn).expect("memory does not fail");
        let compare = |keys| Compare {
            keys,
            result: CompareResult::Equal,
            target: CompareTarget::Version(1),
        };
        let get = TxnOp::Range(Range::of(KeyRange::Key(Bytes::from("a0000"))));
        let small =
            Txn { compare: vec![compare(span("a0001", "b"))], success: vec![get], failure: vec![] };
        assert_eq!(size(&small), ReadSize::Small);
        let compares_all = Txn { compare: vec![compare(span("a", "b"))], ..small.clone() };
        assert_eq!(size(&compares_all), ReadSize::Large);
        let reads_all = Txn { failure: vec![TxnOp::Range(Range::of(span("a", "b")))], ..small };
        assert_eq!(size(&reads_all), ReadSize::Large);
    }
}
