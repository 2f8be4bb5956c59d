//! Locks and elections as requests to the KV service. The keys under one prefix form a queue, and
//! each belongs to a lease. The lease whose key was created first holds the lock, or leads.
//!
//! etcd's server and its Go client use the same keys, so that all of them share one queue. The
//! revision at which a key was created is its fencing token (docs/use/locks.md).

use super::errors::{Code, ProtocolError};
use super::{mvccpb, pb};
use bytes::{BufMut, Bytes, BytesMut};
use keyspace::range::Revision;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request;
use pb::response_op::Response;

/// Time to live, in seconds, of the lease for a caller without one (as in etcd's sessions).
pub const SESSION_TTL_S: i64 = 60;

/// The election has no leader (etcd's text and code).
#[must_use]
pub fn no_leader() -> ProtocolError {
    ProtocolError::of(Code::Unknown, "election: no leader")
}

/// The caller is not the leader.
#[must_use]
pub fn not_leader() -> ProtocolError {
    ProtocolError::of(Code::Unknown, "election: not leader")
}

/// The caller's lease ended while it waited.
#[must_use]
pub fn session_expired() -> ProtocolError {
    ProtocolError::of(Code::Unknown, "mutex: session is expired")
}

/// The request of an election does not name the leader's key.
#[must_use]
pub fn missing_leader() -> ProtocolError {
    ProtocolError::of(Code::Unknown, "\"leader\" field must be provided")
}

/// The queue of a lock or an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Prefix of every key in the queue.
    prefix: Bytes,
}

/// A place in a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub key: Bytes,
    /// The revision at which the key was created: the fencing token.
    pub created: Revision,
}

/// The answer to entering a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct Entered {
    pub header: Option<pb::ResponseHeader>,
    /// The caller's place.
    pub place: Place,
    /// Whether the caller's lease was in the queue before.
    pub found: bool,
    /// Whether the place is the first one.
    pub is_first: bool,
    /// The revision of this call. Later calls with the same lease have greater ones.
    pub claimed: Revision,
}

impl Line {
    /// The queue of the lock or election with this name.
    #[must_use]
    pub fn of(name: &[u8]) -> Line {
        let mut prefix = BytesMut::with_capacity(name.len() + 1);
        prefix.put_slice(name);
        prefix.put_u8(b'/');
        Line { prefix: prefix.freeze() }
    }

    /// The key for a lease: the prefix and the lease's id in hexadecimal, in Go's format.
    #[must_use]
    pub fn key(&self, lease: i64) -> Bytes {
        let sign = if lease < 0 { "-" } else { "" };
        let mut key = BytesMut::from(&self.prefix[..]);
        key.put_slice(format!("{sign}{:x}", lease.unsigned_abs()).as_bytes());
        key.freeze()
    }

    /// The end of the queue's range of keys.
    #[must_use]
    pub fn end(&self) -> Bytes {
        let mut end = BytesMut::from(&self.prefix[..]);
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        end.freeze()
    }

    /// The prefix of all keys in the queue.
    #[must_use]
    pub fn prefix(&self) -> Bytes {
        self.prefix.clone()
    }

    /// Enters the queue. If the lease is in it already, the place stays and belongs to this call
    /// from now on. The cleanup of an earlier call then no longer removes it.
    #[must_use]
    pub fn enter(&self, lease: i64, value: Bytes) -> pb::TxnRequest {
        let key = self.key(lease);
        let put = pb::PutRequest { key, value, lease, prev_kv: true, ..Default::default() };
        let first = operation(Request::RequestRange(self.first()));
        let success = vec![operation(Request::RequestPut(put)), first];
        pb::TxnRequest { success, ..Default::default() }
    }

    /// Reads the answer to [`Line::enter`]; `None` if it belongs to another request.
    #[must_use]
    pub fn entered(&self, lease: i64, reply: pb::TxnResponse) -> Option<Entered> {
        let mut responses = reply.responses.into_iter().map(|op| op.response);
        let Some(Response::ResponsePut(put)) = responses.next()? else { return None };
        let Some(Response::ResponseRange(first)) = responses.next()? else { return None };
        let claimed = reply.header.as_ref()?.revision;
        let created = put.prev_kv.as_ref().map_or(claimed, |own| own.create_revision);
        Some(Entered {
            place: Place { key: self.key(lease), created },
            found: put.prev_kv.is_some(),
            is_first: first.kvs.first()?.create_revision == created,
            header: reply.header,
            claimed,
        })
    }

    /// Reads the first key: that of the holder or leader.
    #[must_use]
    pub fn first(&self) -> pb::RangeRequest {
        self.one(SortOrder::Ascend)
    }

    /// Reads the key directly before a place.
    #[must_use]
    pub fn before(&self, place: &Place) -> pb::RangeRequest {
        let max_create_revision = place.created - 1;
        pb::RangeRequest { max_create_revision, ..self.one(SortOrder::Descend) }
    }

    fn one(&self, order: SortOrder) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.prefix(),
            range_end: self.end(),
            limit: 1,
            sort_order: order.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        }
    }
}

impl Entered {
    /// Leaves the queue, unless a later call with the same lease has taken over the place.
    #[must_use]
    pub fn withdraw(&self) -> pb::TxnRequest {
        let claimed = pb::Compare {
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(self.claimed)),
            ..created_at(self.place.key.clone(), self.place.created)
        };
        pb::TxnRequest { compare: vec![claimed], ..self.place.leave() }
    }
}

impl Place {
    #[must_use]
    pub fn look(&self) -> pb::RangeRequest {
        pb::RangeRequest { key: self.key.clone(), ..Default::default() }
    }

    /// Whether the key still belongs to this place.
    #[must_use]
    pub fn is(&self, found: Option<&mvccpb::KeyValue>) -> bool {
        found.is_some_and(|pair| pair.create_revision == self.created)
    }

    /// Sets the value of the key, if it still belongs to this place.
    #[must_use]
    pub fn proclaim(&self, lease: i64, value: Bytes) -> pb::TxnRequest {
        let put = pb::PutRequest { key: self.key.clone(), value, lease, ..Default::default() };
        self.if_held(Request::RequestPut(put))
    }

    /// Deletes the key, if it still belongs to this place.
    #[must_use]
    pub fn leave(&self) -> pb::TxnRequest {
        let delete = pb::DeleteRangeRequest { key: self.key.clone(), ..Default::default() };
        self.if_held(Request::RequestDeleteRange(delete))
    }

    fn if_held(&self, request: Request) -> pb::TxnRequest {
        pb::TxnRequest {
            compare: vec![created_at(self.key.clone(), self.created)],
            success: vec![operation(request)],
            failure: Vec::new(),
        }
    }
}

fn created_at(key: Bytes, revision: Revision) -> pb::Compare {
    pb::Compare {
        key,
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

fn operation(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::keyspace_request;

    #[test]
    fn keys_are_those_of_etcds_own_clients() {
        let line = Line::of(b"lock");
        assert_eq!(&line.key(0x694d_81a3_0d41_930c)[..], b"lock/694d81a30d41930c");
        assert_eq!(&line.key(-16)[..], b"lock/-10");
        assert_eq!(&line.key(i64::MIN)[..], b"lock/-8000000000000000");
        assert_eq!((&line.prefix()[..], &line.end()[..]), (&b"lock/"[..], &b"lock0"[..]));
    }

    #[test]
    fn what_is_asked_is_sound() {
        let line = Line::of(b"");
        assert!(keyspace_request::txn(line.enter(7, Bytes::new())).is_ok());
        let place = Place { key: line.key(7), created: 5 };
        assert!(keyspace_request::txn(place.leave()).is_ok());
        assert!(keyspace_request::txn(place.proclaim(7, Bytes::new())).is_ok());
        for range in [line.first(), line.before(&place), place.look()] {
            assert!(keyspace_request::range(range).is_ok());
        }
    }

    fn pair(created: Revision) -> mvccpb::KeyValue {
        mvccpb::KeyValue { create_revision: created, ..Default::default() }
    }

    #[test]
    fn the_place_is_where_the_key_was_created() {
        let line = Line::of(b"lock");
        let header = Some(pb::ResponseHeader { revision: 9, ..Default::default() });
        let put = |own: Option<Revision>| {
            let put = pb::PutResponse { prev_kv: own.map(pair), ..Default::default() };
            pb::ResponseOp { response: Some(Response::ResponsePut(put)) }
        };
        let first = |created| {
            let range = pb::RangeResponse { kvs: vec![pair(created)], ..Default::default() };
            pb::ResponseOp { response: Some(Response::ResponseRange(range)) }
        };
        let answer = |responses| {
            let reply = pb::TxnResponse { header, succeeded: true, responses };
            let entered = line.entered(7, reply)?;
            assert_eq!(entered.claimed, 9);
            Some((entered.place.created, entered.found, entered.is_first))
        };
        assert_eq!(answer(vec![put(None), first(9)]), Some((9, false, true)));
        assert_eq!(answer(vec![put(None), first(4)]), Some((9, false, false)));
        assert_eq!(answer(vec![put(Some(4)), first(4)]), Some((4, true, true)));
        assert_eq!(answer(vec![put(Some(4)), first(3)]), Some((4, true, false)));
        assert_eq!(answer(vec![first(3)]), None, "that answers something else");
        assert_eq!(answer(vec![]), None);
    }
}
