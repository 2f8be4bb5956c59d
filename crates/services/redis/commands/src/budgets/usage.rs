//! Usage: what a group holds, and what its budgets have evicted and rejected.

use super::Databases;
use crate::failure::Result;
use crate::limits::DATABASES;
use crate::ranges;
use crate::state::State;
use crate::value::{BUDGET_TALLIES, DatabaseRecord};
use bytes::Bytes;
use store::codec::get_u64;
use store::{StoreFailure, Usage, after_prefix};
use structures::Reader;

type Checked<T> = std::result::Result<T, StoreFailure>;

/// How a group holds its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Layout {
    #[default]
    Databases,
    Ranges,
}

/// Reads the figures of a group. Databases are named as their budgets are.
///
/// # Errors
/// If the state cannot be read.
pub fn usage(reader: &Reader, layout: Layout) -> Checked<Usage> {
    let mut usage = Usage::default();
    for (index, database) in databases(reader, layout)? {
        usage.is_counting |= database.needs_backfill();
        usage.bytes += database.bytes;
        if layout == Layout::Databases && database.keys > 0 {
            usage.named.insert(format!("database:{index}"), database.bytes);
        }
    }
    for pair in reader.scan(BUDGET_TALLIES, &after_prefix(BUDGET_TALLIES)) {
        let (name, record) = pair?;
        let name = String::from_utf8_lossy(&name[BUDGET_TALLIES.len()..]).into_owned();
        let Tally { evicted, rejected } = Tally::decode(record);
        usage.evicted.insert(name.clone(), evicted);
        usage.rejected.insert(name, rejected);
    }
    Ok(usage)
}

pub(crate) fn databases(reader: &Reader, layout: Layout) -> Checked<Databases> {
    if layout == Layout::Ranges {
        return ranges::served_databases(reader);
    }
    let of = |index| {
        let record = DatabaseRecord::decode(index, reader.get(&DatabaseRecord::name(index))?);
        Ok((index, record.map_err(|_| reader.corrupt("a database"))?))
    };
    (0..DATABASES).map(of).collect()
}

/// The lines of a script's `INFO memory`. A member that only reads knows no budget.
pub(crate) fn memory_section(state: &State<'_>) -> Result<String> {
    let used: u64 = state.databases()?.values().map(|database| database.bytes).sum();
    let mut limits = state.budgets.iter().flat_map(|budgets| &budgets.limits);
    let of_port = limits.find(|limit| limit.is_of_port()).map(|limit| &limit.budget);
    let (limit, policy) = of_port.map(|budget| (budget.limit, budget.policy)).unwrap_or_default();
    Ok(format!("used_memory:{used}\r\nmaxmemory:{limit}\r\nmaxmemory_policy:{}\r\n", policy.name()))
}

/// Keys that a budget has evicted, and calls that it has rejected.
#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) evicted: u64,
    pub(super) rejected: u64,
}

impl Tally {
    fn decode(mut record: Bytes) -> Tally {
        let mut next = || get_u64(&mut record).unwrap_or(0);
        Tally { evicted: next(), rejected: next() }
    }

    pub(super) fn add_to(self, state: &mut State<'_>, budget: &str) -> Result<()> {
        let name = state.records.join(BUDGET_TALLIES, budget.as_bytes());
        let old = Tally::decode(state.records.get(&name)?.unwrap_or_default());
        let sums = [old.evicted + self.evicted, old.rejected + self.rejected];
        state.records.put(name, sums.map(u64::to_be_bytes).concat().into());
        Ok(())
    }
}
