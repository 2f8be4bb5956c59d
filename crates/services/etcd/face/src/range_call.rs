//! A Range call: a small one is read on the runtime's thread, any other one elsewhere and in parts,
//! so that it delays no other call and takes no memory that is not there.

use super::admission::Admitted;
use super::keyspace_service::{ReadResult, ReadSize};
use super::large_reply::{Divisible, LargeReply};
use super::limits::{LARGE_REPLY_BYTES, REPLY_PART_BYTES};
use super::read_budget::ReadBudget;
use crate::wire::keyspace_reply::{Answerer, key_value};
use crate::wire::pb;
use clocks::Term;
use keyspace::limits::REPLY_BYTES_MAX;
use keyspace::range::Range;
use keyspace::reply::KeyspaceError;
use keyspace::{RangeChunk, Reader, StreamError};
use memory::Shortage;
use node::NodeHandle;
use prost::Message;
use tonic::Response;

#[derive(Clone)]
pub(super) struct RangeCall {
    pub(super) handle: NodeHandle,
    pub(super) admitted: Admitted,
    pub(super) range: Range,
    pub(super) answerer: Answerer,
    pub(super) term: Term,
}

impl RangeCall {
    /// The answer, unless the read is too large for the runtime's thread.
    pub(super) fn read_small(&self, reader: &Reader) -> ReadResult<Option<pb::RangeResponse>> {
        if ReadSize::of_range(reader, &self.range)? == ReadSize::Large {
            return Ok(Ok(None));
        }
        if let Err(refusal) = self.check(reader)? {
            return Ok(Err(refusal));
        }
        Ok(self.read_at_once(reader)?.map(Some))
    }

    /// Reads a range of any size. The innermost error is a lack of memory for the answer.
    pub(super) fn read(
        &self,
        reader: &Reader,
    ) -> ReadResult<Result<Response<pb::RangeResponse>, Shortage>> {
        if let Err(refusal) = self.check(reader)? {
            return Ok(Err(refusal));
        }
        let memory = self.handle.memory();
        let mut cursor = match reader.stream(&self.range) {
            Ok(cursor) => cursor,
            Err(StreamError::Store(refusal)) => return Ok(Err(refusal)),
            Err(StreamError::NotInKeyOrder) => return self.read_whole(reader),
        };
        let mut reply = LargeReply::default();
        while let Some(chunk) = reader.next_chunk(&mut cursor, REPLY_PART_BYTES)? {
            let is_last = chunk.end.is_some();
            let part = self.part(reader, reply.bytes() == 0, chunk);
            if is_last && reply.bytes() == 0 && part.encoded_len() < LARGE_REPLY_BYTES {
                return Ok(Ok(Ok(Response::new(part))));
            }
            if let Err(shortage) = reply.push(memory, &part) {
                return Ok(Ok(Err(shortage)));
            }
            if reply.bytes() > REPLY_BYTES_MAX {
                return Ok(Err(KeyspaceError::TooMuchAtOnce));
            }
        }
        Ok(Ok(Ok(reply.into_reply())))
    }

    fn check(&self, reader: &Reader) -> ReadResult<()> {
        self.admitted.check(&self.handle, reader, |caller| caller.may_read(&self.range.keys))
    }

    /// For reads that sort or filter: these need the whole range.
    fn read_whole(
        &self,
        reader: &Reader,
    ) -> ReadResult<Result<Response<pb::RangeResponse>, Shortage>> {
        let memory = self.handle.memory();
        let budget = ReadBudget::new(memory);
        let reply = reader.range_within(&self.range, &|bytes| budget.grants(bytes))?;
        let reply = match budget.settle(reply) {
            Ok(reply) => reply,
            Err(shortage) => return Ok(Ok(Err(shortage))),
        };
        Ok(reply.map(|reply| self.answerer.range(self.term, reply).encoded(memory)))
    }

    fn read_at_once(&self, reader: &Reader) -> ReadResult<pb::RangeResponse> {
        let reply = reader.range(&self.range)?;
        Ok(reply.map(|reply| self.answerer.range(self.term, reply)))
    }

    /// The parts together are the answer; the first one has its header.
    fn part(&self, reader: &Reader, is_first: bool, chunk: RangeChunk) -> pb::RangeResponse {
        let header = is_first.then(|| self.answerer.header(reader.revision(), self.term));
        let kvs = chunk.pairs.into_iter().map(key_value).collect();
        let (more, count) = chunk.end.map_or((false, 0), |end| (end.more, end.count));
        pb::RangeResponse { header, kvs, more, count }
    }
}
