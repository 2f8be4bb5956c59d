//! Requests of the KV service: validates them as etcd does, and translates them into commands of
//! `store`.
//!
//! The order of the checks matters to clients that make two mistakes: first the form, then
//! overlaps, then the size.

use super::errors::{
    Code, EMPTY_KEY, INVALID_SORT_OPTION, KEY_NOT_FOUND, LEASE_PROVIDED, ProtocolError,
    REQUEST_TOO_LARGE, TOO_MANY_OPS, VALUE_PROVIDED,
};
use super::limits::{
    TRANSACTION_DEPTH_MAX, TRANSACTION_ITEMS_MAX, request_bytes_max, transaction_operations_max,
};
use super::{overlap, pb};
use bytes::Bytes;
use keyspace::command::{
    Command, Compare, CompareResult, CompareTarget, DeleteRange, Put, Txn, TxnOp,
};
use keyspace::limits::KEY_BYTES_MAX;
use keyspace::range::{KeyRange, Projection, Range, Revision, SortOrder, SortTarget};
use pb::compare::TargetUnion;
use pb::request_op::Request;
use prost::Message;

/// Which writes a read must see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// All that were acknowledged before the read began.
    Linearizable,
    /// Those in the member's own state.
    Serializable,
}

/// A transaction, and how to run it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TxnPlan {
    /// It may write, so it goes through the log.
    Write(Command),
    /// It only reads, so it runs on a snapshot.
    Read(Txn, Consistency),
}

/// The range for a key and a range end. An empty end means only this key. The end "\0" means all
/// keys from this one on.
#[must_use]
pub fn key_range(key: Bytes, range_end: Bytes) -> KeyRange {
    match &range_end[..] {
        [] => KeyRange::Key(key),
        [0] => KeyRange::From(key),
        _ => KeyRange::Span { start: key, end: range_end },
    }
}

pub fn range(request: pb::RangeRequest) -> Result<(Range, Consistency), ProtocolError> {
    let consistency = match request.serializable {
        true => Consistency::Serializable,
        false => Consistency::Linearizable,
    };
    Ok((translate_range(request)?, consistency))
}

/// Translates a RangeStream. Refuses options that need the whole range at once.
pub fn range_stream(request: pb::RangeRequest) -> Result<(Range, Consistency), ProtocolError> {
    let (range, consistency) = range(request)?;
    let unimplemented = |message| Err(ProtocolError::of(Code::Unimplemented, message));
    let in_key_order = match (range.sort_target, range.sort_order) {
        (_, SortOrder::None) | (SortTarget::Key, SortOrder::Ascend) => true,
        (_, SortOrder::Ascend | SortOrder::Descend) => false,
    };
    if !in_key_order {
        return unimplemented("RangeStream does not support custom sort orders");
    }
    let filters = [
        range.min_mod_revision,
        range.max_mod_revision,
        range.min_create_revision,
        range.max_create_revision,
    ];
    if filters.iter().any(|filter| *filter != 0) {
        return unimplemented("RangeStream does not support revision filters");
    }
    // A sort target without an order has no effect here, unlike in a Range.
    Ok((Range { sort_target: SortTarget::Key, ..range }, consistency))
}

pub fn put(request: pb::PutRequest) -> Result<Command, ProtocolError> {
    let bytes = request.encoded_len();
    let command = Command::Put(translate_put(request)?);
    within_size(bytes)?;
    Ok(command)
}

pub fn delete_range(request: pb::DeleteRangeRequest) -> Result<Command, ProtocolError> {
    let bytes = request.encoded_len();
    let command = Command::DeleteRange(translate_delete(request)?);
    within_size(bytes)?;
    Ok(command)
}

pub fn txn(request: pb::TxnRequest) -> Result<TxnPlan, ProtocolError> {
    let bytes = request.encoded_len();
    let mut scan = TxnScan { writes: false, linearizable: false, items: 0 };
    let level = Level { operations_left: transaction_operations_max(), depth: 1 };
    let txn = scan.txn(request, level)?;
    overlap::check(&txn)?;
    within_size(bytes)?;
    Ok(match scan {
        TxnScan { writes: true, .. } => TxnPlan::Write(Command::Txn(txn)),
        // Without any read, the transaction only compares, and comparisons need the current state.
        TxnScan { linearizable: false, .. } if reads_something(&txn) => {
            TxnPlan::Read(txn, Consistency::Serializable)
        }
        TxnScan { .. } => TxnPlan::Read(txn, Consistency::Linearizable),
    })
}

/// Translates a Compact. The caller waits for the physical compaction, if requested.
#[must_use]
pub fn compact(request: &pb::CompactionRequest) -> Command {
    Command::Compact { revision: request.revision }
}

/// The revision of a HashKV; `None` for the current one.
#[must_use]
pub fn hash_revision(request: &pb::HashKvRequest) -> Option<Revision> {
    (request.revision > 0).then_some(request.revision)
}

/// Like [`key_range`], for requests that must name a key. Checks its length.
pub(super) fn checked_range(key: Bytes, range_end: Bytes) -> Result<KeyRange, ProtocolError> {
    let key = checked_key(key)?;
    match range_end.is_empty() {
        true => Ok(KeyRange::Key(key)),
        false => Ok(key_range(key, checked_key(range_end)?)),
    }
}

fn checked_key(key: Bytes) -> Result<Bytes, ProtocolError> {
    match key.len() {
        0 => Err(EMPTY_KEY),
        1..=KEY_BYTES_MAX => Ok(key),
        bytes => {
            let text = format!(
                "quorate: a key of {bytes} bytes is too long, {KEY_BYTES_MAX} are possible"
            );
            Err(ProtocolError::of(Code::InvalidArgument, text))
        }
    }
}

fn within_size(bytes: usize) -> Result<(), ProtocolError> {
    if bytes > request_bytes_max() { Err(REQUEST_TOO_LARGE) } else { Ok(()) }
}

fn reads_something(txn: &Txn) -> bool {
    !(txn.success.is_empty() && txn.failure.is_empty())
}

fn translate_range(request: pb::RangeRequest) -> Result<Range, ProtocolError> {
    use pb::range_request as wire;
    let keys = checked_range(request.key, request.range_end)?;
    let sort_order = match wire::SortOrder::try_from(request.sort_order) {
        Ok(wire::SortOrder::None) => SortOrder::None,
        Ok(wire::SortOrder::Ascend) => SortOrder::Ascend,
        Ok(wire::SortOrder::Descend) => SortOrder::Descend,
        Err(_) => return Err(INVALID_SORT_OPTION),
    };
    let sort_target = match wire::SortTarget::try_from(request.sort_target) {
        Ok(wire::SortTarget::Key) => SortTarget::Key,
        Ok(wire::SortTarget::Version) => SortTarget::Version,
        Ok(wire::SortTarget::Create) => SortTarget::Create,
        Ok(wire::SortTarget::Mod) => SortTarget::Mod,
        Ok(wire::SortTarget::Value) => SortTarget::Value,
        Err(_) => return Err(INVALID_SORT_OPTION),
    };
    let projection = match (request.count_only, request.keys_only) {
        (true, _) => Projection::CountOnly,
        (false, true) => Projection::KeysOnly,
        (false, false) => Projection::Full,
    };
    Ok(Range {
        keys,
        revision: request.revision.max(0),
        limit: request.limit.max(0),
        sort_target,
        sort_order,
        projection,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    })
}

fn translate_put(request: pb::PutRequest) -> Result<Put, ProtocolError> {
    let key = checked_key(request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(VALUE_PROVIDED);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(LEASE_PROVIDED);
    }
    Ok(Put {
        key,
        value: request.value,
        lease: request.lease,
        prev_kv: request.prev_kv,
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    })
}

fn translate_delete(request: pb::DeleteRangeRequest) -> Result<DeleteRange, ProtocolError> {
    let keys = checked_range(request.key, request.range_end)?;
    Ok(DeleteRange { keys, prev_kv: request.prev_kv })
}

/// What the current level of a nested transaction may still contain.
#[derive(Clone, Copy)]
struct Level {
    operations_left: usize,
    depth: usize,
}

/// Facts that are collected while a transaction is translated.
struct TxnScan {
    writes: bool,
    linearizable: bool,
    /// Number of comparisons and operations so far, on all levels.
    items: usize,
}

impl TxnScan {
    fn txn(&mut self, request: pb::TxnRequest, level: Level) -> Result<Txn, ProtocolError> {
        let widest = request.compare.len().max(request.success.len()).max(request.failure.len());
        self.items += request.compare.len() + request.success.len() + request.failure.len();
        if widest > level.operations_left
            || level.depth > TRANSACTION_DEPTH_MAX
            || self.items > TRANSACTION_ITEMS_MAX
        {
            return Err(TOO_MANY_OPS);
        }
        let below =
            Level { operations_left: level.operations_left - widest, depth: level.depth + 1 };
        let compare = request.compare.into_iter().map(translate_compare);
        Ok(Txn {
            compare: compare.collect::<Result<_, _>>()?,
            success: self.branch(request.success, below)?,
            failure: self.branch(request.failure, below)?,
        })
    }

    fn branch(
        &mut self,
        operations: Vec<pb::RequestOp>,
        below: Level,
    ) -> Result<Vec<TxnOp>, ProtocolError> {
        operations.into_iter().map(|operation| self.operation(operation, below)).collect()
    }

    fn operation(
        &mut self,
        operation: pb::RequestOp,
        below: Level,
    ) -> Result<TxnOp, ProtocolError> {
        Ok(match operation.request {
            Some(Request::RequestRange(range)) => {
                self.linearizable |= !range.serializable;
                TxnOp::Range(translate_range(range)?)
            }
            Some(Request::RequestPut(put)) => {
                self.writes = true;
                TxnOp::Put(translate_put(put)?)
            }
            Some(Request::RequestDeleteRange(delete)) => {
                self.writes = true;
                TxnOp::DeleteRange(translate_delete(delete)?)
            }
            Some(Request::RequestTxn(nested)) => TxnOp::Txn(self.txn(nested, below)?),
            // etcd's answer to an operation without content.
            None => return Err(KEY_NOT_FOUND),
        })
    }
}

fn translate_compare(compare: pb::Compare) -> Result<Compare, ProtocolError> {
    use pb::compare as wire;
    let keys = checked_range(compare.key, compare.range_end)?;
    let result = match wire::CompareResult::try_from(compare.result) {
        Ok(wire::CompareResult::Equal) => CompareResult::Equal,
        Ok(wire::CompareResult::Greater) => CompareResult::Greater,
        Ok(wire::CompareResult::Less) => CompareResult::Less,
        Ok(wire::CompareResult::NotEqual) => CompareResult::NotEqual,
        Err(_) => return Err(unknown_comparison("result", compare.result)),
    };
    // A missing operand, or one for another target, counts as zero, because JSON omits zeros.
    let operand = compare.target_union;
    let target = match wire::CompareTarget::try_from(compare.target) {
        Ok(wire::CompareTarget::Version) => CompareTarget::Version(match operand {
            Some(TargetUnion::Version(version)) => version,
            _ => 0,
        }),
        Ok(wire::CompareTarget::Create) => CompareTarget::Create(match operand {
            Some(TargetUnion::CreateRevision(revision)) => revision,
            _ => 0,
        }),
        Ok(wire::CompareTarget::Mod) => CompareTarget::Mod(match operand {
            Some(TargetUnion::ModRevision(revision)) => revision,
            _ => 0,
        }),
        Ok(wire::CompareTarget::Value) => CompareTarget::Value(match operand {
            Some(TargetUnion::Value(value)) => value,
            _ => Bytes::new(),
        }),
        Ok(wire::CompareTarget::Lease) => CompareTarget::Lease(match operand {
            Some(TargetUnion::Lease(lease)) => lease,
            _ => 0,
        }),
        Err(_) => return Err(unknown_comparison("target", compare.target)),
    };
    Ok(Compare { keys, result, target })
}

fn unknown_comparison(field: &str, number: i32) -> ProtocolError {
    let text = format!("quorate: a comparison's {field} has the unknown number {number}");
    ProtocolError::of(Code::InvalidArgument, text)
}
