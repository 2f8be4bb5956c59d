//! Budget Table: the storage budgets that operators have set, by name.
//!
//! A budget is independent of its resource: it can be set first, and outlives a deletion. Not here:
//! which names exist, and enforcement (the host).

use crate::key_layout::BUDGETS;
use crate::limits::{BUDGET_NAME_BYTES_MAX, BUDGETS_MAX};
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use store::codec::{get_flags, get_u8, get_u64};
use store::{
    Batch, Budget, DecodeError, EngineSnapshot, EvictionPolicy, Layout, PREFIX_LENGTH, Refusal,
    Stop, StoreFailure, as_slices,
};

/// From this feature level on, members know budgets.
pub const BUDGETS_LEVEL: u32 = 6;
/// The table has [`BUDGETS_MAX`] budgets, or the name is longer than [`BUDGET_NAME_BYTES_MAX`].
pub const BUDGET_DOES_NOT_FIT: Refusal = Refusal { code: 61, detail: 0 };

const HAS_LIMIT: u8 = 1;
const PER_GROUP: u8 = 2;

pub type BudgetTable = BTreeMap<String, Budget>;

pub(crate) fn set(batch: &mut Batch, name: &str, budget: Budget) -> Result<(), Stop> {
    let known = read(&batch.overlay, batch.layout)?;
    let is_removal = budget.limit.is_none() && budget.policy == EvictionPolicy::NoEviction;
    let has_room = is_removal || known.len() < BUDGETS_MAX || known.contains_key(name);
    if !has_room || name.len() > BUDGET_NAME_BYTES_MAX {
        return Err(Stop::Refused(BUDGET_DOES_NOT_FIT));
    }
    let (key, mut record) = (batch.layout.key(BUDGETS, name.as_bytes()), BytesMut::new());
    put_budget(&mut record, budget);
    batch.hash.note("budget", &[&record[..], name.as_bytes()].concat());
    if is_removal {
        batch.overlay.delete(key);
    } else {
        batch.overlay.put(key, record.freeze());
    }
    Ok(())
}

pub(crate) fn put_budget(out: &mut BytesMut, Budget { limit, policy, is_per_group }: Budget) {
    out.put_u8((u8::from(limit.is_some()) * HAS_LIMIT) | (u8::from(is_per_group) * PER_GROUP));
    out.put_u8(policy as u8);
    if let Some(limit) = limit {
        out.put_u64(limit);
    }
}

pub(crate) fn get_budget(input: &mut Bytes) -> Result<Budget, DecodeError> {
    let flags = get_flags(input, HAS_LIMIT | PER_GROUP)?;
    let policy = EvictionPolicy::ALL.get(usize::from(get_u8(input)?)).copied();
    let policy = policy.ok_or(DecodeError("an eviction policy is unknown"))?;
    let limit = (flags & HAS_LIMIT != 0).then(|| get_u64(input)).transpose()?;
    Ok(Budget { limit, policy, is_per_group: flags & PER_GROUP != 0 })
}

/// Reads a record. `name` is the part of its key after the space.
pub(crate) fn decode(name: &[u8], mut record: Bytes) -> Result<(String, Budget), DecodeError> {
    let name = str::from_utf8(name).map_err(|_| DecodeError("a budget's name is not UTF-8"))?;
    let budget = get_budget(&mut record)?;
    if !record.is_empty() {
        return Err(DecodeError("bytes follow the end of a budget"));
    }
    Ok((name.to_owned(), budget))
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<BudgetTable, StoreFailure> {
    let bounds = layout.space_bounds(BUDGETS);
    let (from, to) = as_slices(&bounds);
    let corrupt = |_| StoreFailure::CorruptState { group: layout.group, record: "a budget" };
    let parse = |pair: Result<(Bytes, Bytes), _>| {
        let (key, record) = pair?;
        decode(&key[PREFIX_LENGTH..], record).map_err(corrupt)
    };
    snapshot.scan(from, to).map(parse).collect()
}
