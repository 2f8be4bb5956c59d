//! The encoding of commands in log entries. The byte table is in docs/internals/formats.md,
//! Commands.
//!
//! Invariant: `decode(encode(c)) == c`. The decoder accepts any input: it never panics, its
//! recursion is limited by [`TXN_DEPTH_MAX`], and it allocates at most a small multiple of the
//! input. Keys and values are slices of the input, not copies.

use crate::auth;
use crate::command::{
    Command, Compare, CompareResult, CompareTarget, DeleteRange, Put, Txn, TxnOp,
};
use crate::limits::{LEASE_RENEW_MAX, LEASE_TTL_MAX_S, TXN_DEPTH_MAX, TXN_ITEMS_MAX};
use crate::range::{KeyRange, Projection, Range, SortOrder, SortTarget};
use crate::reply::Outcome;
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::{get_bytes, get_flags, get_i64, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{DecodeError, Needs, Proposable, TypedCommand};

impl TypedCommand for Command {
    type Answer = Outcome;
}

impl Proposable for Command {
    fn encode(&self, out: &mut BytesMut) {
        put_command(out, self);
    }

    fn weight(&self) -> usize {
        const FIXED: usize = 64;
        FIXED
            + match self {
                Command::Compact { .. }
                | Command::LeaseTick { .. }
                | Command::LeaseGrant { .. }
                | Command::LeaseRevoke { .. } => 0,
                Command::Put(put) => put.key.len() + put.value.len(),
                Command::DeleteRange(delete) => key_range_weight(&delete.keys),
                Command::Txn(txn) => txn_weight(txn),
                Command::LeaseRenew { ids } => 8 * ids.len(),
                Command::Auth(command) => auth::weight(command),
            }
    }

    fn needs(&self) -> Needs {
        Needs {
            feature_level: self.feature_level(),
            takes_space: self.takes_space(),
            // A tick contains the time of the leader's own clock.
            is_leaders: matches!(self, Command::LeaseTick { .. }),
        }
    }
}

impl Command {
    /// Reads a command.
    ///
    /// # Errors
    /// If the bytes are not exactly one command.
    pub fn decode(mut bytes: Bytes) -> Result<Command, DecodeError> {
        let command = get_command(&mut bytes)?;
        if bytes.is_empty() { Ok(command) } else { Err(DecodeError("bytes follow its end")) }
    }
}

fn txn_weight(txn: &Txn) -> usize {
    const FIXED: usize = 96;
    let compare = |compare: &Compare| {
        let operand = match &compare.target {
            CompareTarget::Value(value) => value.len(),
            _ => 8,
        };
        FIXED + key_range_weight(&compare.keys) + operand
    };
    let op = |op: &TxnOp| {
        FIXED
            + match op {
                TxnOp::Range(range) => key_range_weight(&range.keys),
                TxnOp::Put(put) => put.key.len() + put.value.len(),
                TxnOp::DeleteRange(delete) => key_range_weight(&delete.keys),
                TxnOp::Txn(txn) => txn_weight(txn),
            }
    };
    txn.compare.iter().map(compare).sum::<usize>()
        + txn.success.iter().chain(&txn.failure).map(op).sum::<usize>()
}

fn key_range_weight(keys: &KeyRange) -> usize {
    match keys {
        KeyRange::Key(key) | KeyRange::From(key) => key.len(),
        KeyRange::Span { start, end } => start.len() + end.len(),
    }
}

// The numbers of commands and operations. No other machine uses the same ones, and none is ever
// reused.
const PUT: u8 = 2;
const DELETE_RANGE: u8 = 3;
const TXN: u8 = 4;
const COMPACT: u8 = 5;
const RANGE: u8 = 8;
const LEASE_TICK: u8 = 9;
pub(crate) const LEASE_GRANT: u8 = 10;
const LEASE_REVOKE: u8 = 11;
pub(crate) const LEASE_RENEW: u8 = 12;

fn put_command(out: &mut BytesMut, command: &Command) {
    match command {
        Command::Put(put) => {
            out.put_u8(PUT);
            put_put(out, put);
        }
        Command::DeleteRange(delete) => {
            out.put_u8(DELETE_RANGE);
            put_delete(out, delete);
        }
        Command::Txn(txn) => {
            out.put_u8(TXN);
            put_txn(out, txn);
        }
        Command::Compact { revision } => {
            out.put_u8(COMPACT);
            out.put_i64(*revision);
        }
        Command::LeaseTick { .. }
        | Command::LeaseGrant { .. }
        | Command::LeaseRevoke { .. }
        | Command::LeaseRenew { .. } => put_lease_command(out, command),
        Command::Auth(command) => auth::put_command(out, command),
    }
}

fn get_command(input: &mut Bytes) -> Result<Command, DecodeError> {
    Ok(match get_u8(input)? {
        PUT => Command::Put(get_put(input)?),
        DELETE_RANGE => Command::DeleteRange(get_delete(input)?),
        TXN => {
            let mut items = TXN_ITEMS_MAX;
            Command::Txn(get_txn(input, &mut items, TXN_DEPTH_MAX)?)
        }
        COMPACT => Command::Compact { revision: get_i64(input)? },
        LEASE_TICK => Command::LeaseTick { clock_ms: get_u64(input)?, revoke_max: get_u32(input)? },
        LEASE_GRANT => Command::LeaseGrant { id: get_i64(input)?, ttl_s: get_ttl(input)? },
        LEASE_REVOKE => Command::LeaseRevoke { id: get_i64(input)? },
        LEASE_RENEW => Command::LeaseRenew { ids: get_lease_ids(input)? },
        kind @ auth::FIRST_COMMAND..=auth::LAST_COMMAND => {
            Command::Auth(auth::get_command(kind, input)?)
        }
        _ => return Err(DecodeError("its command is unknown")),
    })
}

fn put_lease_command(out: &mut BytesMut, command: &Command) {
    match command {
        Command::LeaseTick { clock_ms, revoke_max } => {
            out.put_u8(LEASE_TICK);
            out.put_u64(*clock_ms);
            out.put_u32(*revoke_max);
        }
        Command::LeaseGrant { id, ttl_s } => {
            out.put_u8(LEASE_GRANT);
            out.put_i64(*id);
            out.put_u64(*ttl_s);
        }
        Command::LeaseRevoke { id } => {
            out.put_u8(LEASE_REVOKE);
            out.put_i64(*id);
        }
        Command::LeaseRenew { ids } => {
            out.put_u8(LEASE_RENEW);
            put_count(out, ids.len());
            ids.iter().for_each(|id| out.put_i64(*id));
        }
        other => unreachable!("not of leases: {other:?}"),
    }
}

fn get_ttl(input: &mut Bytes) -> Result<u64, DecodeError> {
    let ttl_s = get_u64(input)?;
    if ttl_s > LEASE_TTL_MAX_S {
        return Err(DecodeError("a lease is to live too long"));
    }
    Ok(ttl_s)
}

fn get_lease_ids(input: &mut Bytes) -> Result<Vec<i64>, DecodeError> {
    let count = get_u32(input)? as usize;
    if count > LEASE_RENEW_MAX {
        return Err(DecodeError("it renews too many leases"));
    }
    (0..count).map(|_| get_i64(input)).collect()
}

fn put_put(out: &mut BytesMut, put: &Put) {
    let flags =
        u8::from(put.prev_kv) | u8::from(put.ignore_value) << 1 | u8::from(put.ignore_lease) << 2;
    out.put_u8(flags);
    out.put_i64(put.lease);
    put_bytes(out, &put.key);
    put_bytes(out, &put.value);
}

fn get_put(input: &mut Bytes) -> Result<Put, DecodeError> {
    let flags = get_flags(input, 0b111)?;
    Ok(Put {
        lease: get_i64(input)?,
        key: get_bytes(input)?,
        value: get_bytes(input)?,
        prev_kv: flags & 1 != 0,
        ignore_value: flags & 2 != 0,
        ignore_lease: flags & 4 != 0,
    })
}

fn put_delete(out: &mut BytesMut, delete: &DeleteRange) {
    out.put_u8(u8::from(delete.prev_kv));
    put_key_range(out, &delete.keys);
}

fn get_delete(input: &mut Bytes) -> Result<DeleteRange, DecodeError> {
    let flags = get_flags(input, 0b1)?;
    Ok(DeleteRange { keys: get_key_range(input)?, prev_kv: flags != 0 })
}

fn put_txn(out: &mut BytesMut, txn: &Txn) {
    put_count(out, txn.compare.len());
    for compare in &txn.compare {
        put_compare(out, compare);
    }
    for branch in [&txn.success, &txn.failure] {
        put_count(out, branch.len());
        for op in branch {
            put_op(out, op);
        }
    }
}

/// Reads a transaction. `items` is the number of comparisons and operations that the rest of the
/// command may have, `depth` the number of levels.
fn get_txn(input: &mut Bytes, items: &mut usize, depth: usize) -> Result<Txn, DecodeError> {
    let Some(depth) = depth.checked_sub(1) else {
        return Err(DecodeError("its transactions are nested too deeply"));
    };
    let mut txn = Txn::default();
    for _ in 0..get_item_count(input, items)? {
        txn.compare.push(get_compare(input)?);
    }
    for branch in [&mut txn.success, &mut txn.failure] {
        for _ in 0..get_item_count(input, items)? {
            branch.push(match get_u8(input)? {
                RANGE => TxnOp::Range(get_range(input)?),
                PUT => TxnOp::Put(get_put(input)?),
                DELETE_RANGE => TxnOp::DeleteRange(get_delete(input)?),
                TXN => TxnOp::Txn(get_txn(input, items, depth)?),
                _ => return Err(DecodeError("an operation of its transaction is unknown")),
            });
        }
    }
    Ok(txn)
}

fn get_item_count(input: &mut Bytes, items: &mut usize) -> Result<usize, DecodeError> {
    let count = get_u32(input)? as usize;
    *items = items
        .checked_sub(count)
        .ok_or(DecodeError("its transaction has too many comparisons or operations"))?;
    Ok(count)
}

fn put_op(out: &mut BytesMut, op: &TxnOp) {
    match op {
        TxnOp::Range(range) => {
            out.put_u8(RANGE);
            put_range(out, range);
        }
        TxnOp::Put(put) => {
            out.put_u8(PUT);
            put_put(out, put);
        }
        TxnOp::DeleteRange(delete) => {
            out.put_u8(DELETE_RANGE);
            put_delete(out, delete);
        }
        TxnOp::Txn(txn) => {
            out.put_u8(TXN);
            put_txn(out, txn);
        }
    }
}

fn put_compare(out: &mut BytesMut, compare: &Compare) {
    out.put_u8(match compare.result {
        CompareResult::Equal => 0,
        CompareResult::Greater => 1,
        CompareResult::Less => 2,
        CompareResult::NotEqual => 3,
    });
    put_key_range(out, &compare.keys);
    let (target, operand) = match &compare.target {
        CompareTarget::Version(version) => (0, *version),
        CompareTarget::Create(revision) => (1, *revision),
        CompareTarget::Mod(revision) => (2, *revision),
        CompareTarget::Lease(lease) => (4, *lease),
        CompareTarget::Value(value) => {
            out.put_u8(3);
            return put_bytes(out, value);
        }
    };
    out.put_u8(target);
    out.put_i64(operand);
}

fn get_compare(input: &mut Bytes) -> Result<Compare, DecodeError> {
    let result = match get_u8(input)? {
        0 => CompareResult::Equal,
        1 => CompareResult::Greater,
        2 => CompareResult::Less,
        3 => CompareResult::NotEqual,
        _ => return Err(DecodeError("a comparison of its transaction is unknown")),
    };
    let keys = get_key_range(input)?;
    let target = match get_u8(input)? {
        0 => CompareTarget::Version(get_i64(input)?),
        1 => CompareTarget::Create(get_i64(input)?),
        2 => CompareTarget::Mod(get_i64(input)?),
        3 => CompareTarget::Value(get_bytes(input)?),
        4 => CompareTarget::Lease(get_i64(input)?),
        _ => return Err(DecodeError("a comparison of its transaction is unknown")),
    };
    Ok(Compare { keys, result, target })
}

fn put_range(out: &mut BytesMut, range: &Range) {
    put_key_range(out, &range.keys);
    out.put_i64(range.revision);
    out.put_i64(range.limit);
    out.put_u8(match range.sort_target {
        SortTarget::Key => 0,
        SortTarget::Version => 1,
        SortTarget::Create => 2,
        SortTarget::Mod => 3,
        SortTarget::Value => 4,
    });
    out.put_u8(match range.sort_order {
        SortOrder::None => 0,
        SortOrder::Ascend => 1,
        SortOrder::Descend => 2,
    });
    out.put_u8(match range.projection {
        Projection::Full => 0,
        Projection::KeysOnly => 1,
        Projection::CountOnly => 2,
    });
    out.put_i64(range.min_mod_revision);
    out.put_i64(range.max_mod_revision);
    out.put_i64(range.min_create_revision);
    out.put_i64(range.max_create_revision);
}

fn get_range(input: &mut Bytes) -> Result<Range, DecodeError> {
    const UNKNOWN: DecodeError = DecodeError("an option of a range is unknown");
    Ok(Range {
        keys: get_key_range(input)?,
        revision: get_i64(input)?,
        limit: get_i64(input)?,
        sort_target: match get_u8(input)? {
            0 => SortTarget::Key,
            1 => SortTarget::Version,
            2 => SortTarget::Create,
            3 => SortTarget::Mod,
            4 => SortTarget::Value,
            _ => return Err(UNKNOWN),
        },
        sort_order: match get_u8(input)? {
            0 => SortOrder::None,
            1 => SortOrder::Ascend,
            2 => SortOrder::Descend,
            _ => return Err(UNKNOWN),
        },
        projection: match get_u8(input)? {
            0 => Projection::Full,
            1 => Projection::KeysOnly,
            2 => Projection::CountOnly,
            _ => return Err(UNKNOWN),
        },
        min_mod_revision: get_i64(input)?,
        max_mod_revision: get_i64(input)?,
        min_create_revision: get_i64(input)?,
        max_create_revision: get_i64(input)?,
    })
}

pub(crate) fn put_key_range(out: &mut BytesMut, keys: &KeyRange) {
    match keys {
        KeyRange::Key(key) => {
            out.put_u8(0);
            put_bytes(out, key);
        }
        KeyRange::Span { start, end } => {
            out.put_u8(1);
            put_bytes(out, start);
            put_bytes(out, end);
        }
        KeyRange::From(start) => {
            out.put_u8(2);
            put_bytes(out, start);
        }
    }
}

pub(crate) fn get_key_range(input: &mut Bytes) -> Result<KeyRange, DecodeError> {
    Ok(match get_u8(input)? {
        0 => KeyRange::Key(get_bytes(input)?),
        1 => KeyRange::Span { start: get_bytes(input)?, end: get_bytes(input)? },
        2 => KeyRange::From(get_bytes(input)?),
        _ => return Err(DecodeError("a kind of key range is unknown")),
    })
}
