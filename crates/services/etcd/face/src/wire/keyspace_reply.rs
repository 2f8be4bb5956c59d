//! Replies of the KV service, made from the answers of `store`.

use super::errors::{Code, ProtocolError};
use super::{mvccpb, pb};
use clocks::{NodeId, Term};
use keyspace::range::{KeyValue, Revision};
use keyspace::reply::{Outcome, RangeReply, TxnOpReply, TxnReply};
use keyspace::{RangeChunk, RangeEnd};
use pb::response_op::Response;

/// The parts of every reply's header that do not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answerer {
    pub cluster_id: u64,
    /// The member that answers.
    pub member: NodeId,
}

impl Answerer {
    #[must_use]
    pub fn header(&self, revision: Revision, term: Term) -> pb::ResponseHeader {
        pb::ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member.0,
            revision,
            raft_term: term.0,
        }
    }

    #[must_use]
    pub fn range(&self, term: Term, reply: RangeReply) -> pb::RangeResponse {
        let header = self.header(reply.revision, term);
        range_response(Some(header), reply)
    }

    /// The answer to one part of a RangeStream, on a snapshot of `revision`.
    #[must_use]
    pub fn range_part(
        &self,
        term: Term,
        revision: Revision,
        chunk: RangeChunk,
    ) -> pb::RangeStreamResponse {
        let kvs = key_values(chunk.pairs);
        let part = match chunk.end {
            None => pb::RangeResponse { kvs, ..pb::RangeResponse::default() },
            Some(RangeEnd { more, count }) => {
                let header = Some(self.header(revision, term));
                pb::RangeResponse { header, kvs, more, count }
            }
        };
        pb::RangeStreamResponse { range_response: Some(part) }
    }

    pub fn put(&self, term: Term, outcome: Outcome) -> Result<pb::PutResponse, ProtocolError> {
        let Outcome::Put { revision, previous } = outcome else { return Err(other_command()) };
        let header = Some(self.header(revision, term));
        Ok(pb::PutResponse { header, prev_kv: previous.map(key_value) })
    }

    pub fn delete_range(
        &self,
        term: Term,
        outcome: Outcome,
    ) -> Result<pb::DeleteRangeResponse, ProtocolError> {
        let Outcome::DeleteRange { revision, deleted, previous } = outcome else {
            return Err(other_command());
        };
        let header = Some(self.header(revision, term));
        Ok(pb::DeleteRangeResponse { header, deleted, prev_kvs: key_values(previous) })
    }

    /// The answer to a Txn that was applied through the log.
    pub fn txn(&self, term: Term, outcome: Outcome) -> Result<pb::TxnResponse, ProtocolError> {
        let Outcome::Txn { revision, reply } = outcome else { return Err(other_command()) };
        Ok(self.txn_reply(term, revision, reply))
    }

    /// The answer to a Txn that only read, on a snapshot of `revision`.
    #[must_use]
    pub fn txn_reply(&self, term: Term, revision: Revision, reply: TxnReply) -> pb::TxnResponse {
        // Steps before the first change see the revision before the transaction, and report that.
        let before = if changes(&reply) { revision - 1 } else { revision };
        let mut steps = Steps { before, after: revision, changed: false };
        let header = Some(self.header(revision, term));
        steps.txn(header, reply)
    }

    /// The header of the answer to a change of users or roles.
    pub fn auth_changed(
        &self,
        term: Term,
        outcome: Outcome,
    ) -> Result<Option<pb::ResponseHeader>, ProtocolError> {
        let Outcome::AuthChanged { revision } = outcome else { return Err(other_command()) };
        Ok(Some(self.header(revision, term)))
    }

    pub fn compact(
        &self,
        term: Term,
        outcome: Outcome,
    ) -> Result<pb::CompactionResponse, ProtocolError> {
        let Outcome::Compacted { revision } = outcome else { return Err(other_command()) };
        Ok(pb::CompactionResponse { header: Some(self.header(revision, term)) })
    }
}

/// A key with its value and revisions, as clients see it.
#[must_use]
pub fn key_value(pair: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: pair.key,
        create_revision: pair.create_revision,
        mod_revision: pair.mod_revision,
        version: pair.version,
        value: pair.value,
        lease: pair.lease,
    }
}

fn key_values(pairs: Vec<KeyValue>) -> Vec<mvccpb::KeyValue> {
    pairs.into_iter().map(key_value).collect()
}

fn range_response(header: Option<pb::ResponseHeader>, reply: RangeReply) -> pb::RangeResponse {
    pb::RangeResponse { header, kvs: key_values(reply.pairs), more: reply.more, count: reply.count }
}

/// The outcome may come from another member, so a wrong one is an error and no panic.
fn other_command() -> ProtocolError {
    ProtocolError::of(Code::Unknown, "quorate: the outcome belongs to another command")
}

fn changes(reply: &TxnReply) -> bool {
    reply.replies.iter().any(|step| match step {
        TxnOpReply::Range(_) => false,
        TxnOpReply::Put { .. } => true,
        TxnOpReply::DeleteRange { deleted, .. } => *deleted > 0,
        TxnOpReply::Txn(nested) => changes(nested),
    })
}

/// The steps of a transaction. Their headers contain only a revision, as in etcd.
struct Steps {
    before: Revision,
    after: Revision,
    changed: bool,
}

impl Steps {
    fn txn(&mut self, header: Option<pb::ResponseHeader>, reply: TxnReply) -> pb::TxnResponse {
        let succeeded = reply.succeeded;
        let responses = reply.replies.into_iter().map(|step| self.step(step)).collect();
        pb::TxnResponse { header, succeeded, responses }
    }

    fn step(&mut self, step: TxnOpReply) -> pb::ResponseOp {
        let response = match step {
            TxnOpReply::Range(reply) => {
                let header = Some(self.header());
                Response::ResponseRange(range_response(header, reply))
            }
            TxnOpReply::Put { previous } => {
                self.changed = true;
                let header = Some(self.header());
                let prev_kv = previous.map(key_value);
                Response::ResponsePut(pb::PutResponse { header, prev_kv })
            }
            TxnOpReply::DeleteRange { deleted, previous } => {
                self.changed |= deleted > 0;
                let header = Some(self.header());
                let prev_kvs = key_values(previous);
                Response::ResponseDeleteRange(pb::DeleteRangeResponse { header, deleted, prev_kvs })
            }
            TxnOpReply::Txn(nested) => {
                let header = Some(pb::ResponseHeader::default());
                Response::ResponseTxn(self.txn(header, nested))
            }
        };
        pb::ResponseOp { response: Some(response) }
    }

    fn header(&self) -> pb::ResponseHeader {
        let revision = if self.changed { self.after } else { self.before };
        pb::ResponseHeader { revision, ..pb::ResponseHeader::default() }
    }
}
