//! Tenant Split: cuts all tables and indexes that begin with a tenant's column at the same values.
//!
//! A transaction of one tenant then needs only one group. Whether a database gains by that follows
//! from a sample of its commits. Not here: which columns are a tenant's (`sql`), and the moves
//! (`table_tasks`).

use crate::{Changed, Route, Routes};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::Span;
use std::collections::{BTreeMap, BTreeSet};

/// What a commit over several groups costs each of them, if one in a single group costs 1.
const CROSSING_COST: f64 = 2.0;
/// A smaller sample says nothing.
const SAMPLED_COMMITS_MIN: usize = 100;

/// The tables and indexes whose keys begin with the same column. Its values are named by their
/// ascending keys.
#[derive(Clone, Debug)]
pub struct TenantKey {
    /// By storage: whether the column descends.
    pub storages: BTreeMap<u32, bool>,
    /// The length of the value that an ascending key begins with.
    pub length: fn(&[u8]) -> Option<usize>,
}

/// Where to cut a database.
#[derive(Clone, Debug, PartialEq)]
pub struct TenantSplit {
    /// The first value of each range but the first.
    pub bounds: Vec<Bytes>,
    /// The work of each range, as a part of the whole database's. Rows without a tenant belong to
    /// the first one.
    pub shares: Vec<f64>,
}

/// The first byte says whether the value is NULL.
fn inverted(value: &[u8]) -> Vec<u8> {
    value.iter().enumerate().map(|(place, byte)| if place == 0 { *byte } else { !byte }).collect()
}

impl TenantKey {
    /// The rows from one value on and before another.
    #[must_use]
    pub fn spans(&self, from: Option<&[u8]>, before: Option<&[u8]>) -> Vec<Span> {
        let span = |(storage, descends): (&u32, &bool)| {
            let prefix = storage.to_be_bytes();
            let bound = |value: &[u8]| match descends {
                true => Span::prefix(&[&prefix[..], &inverted(value)].concat()).end,
                false => [&prefix[..], value].concat().into(),
            };
            let (start, end) = if *descends { (before, from) } else { (from, before) };
            let all = Span::prefix(&prefix);
            Span { start: start.map_or(all.start, bound), end: end.map_or(all.end, bound) }
        };
        self.storages.iter().map(span).filter(|span| span.start < span.end).collect()
    }

    /// The rows of each range between these ascending values.
    #[must_use]
    pub fn ranges(&self, bounds: &[Bytes]) -> Vec<Vec<Span>> {
        let bound = |place: Option<usize>| bounds.get(place?).map(|value| &value[..]);
        (0..=bounds.len()).map(|at| self.spans(bound(at.checked_sub(1)), bound(Some(at)))).collect()
    }

    fn tenant_of(&self, key: &[u8]) -> Option<Bytes> {
        let (storage, rest) = key.split_first_chunk()?;
        let descends = *self.storages.get(&u32::from_be_bytes(*storage))?;
        let mut value = if descends { inverted(rest) } else { rest.to_vec() };
        value.truncate((self.length)(&value)?);
        Some(value.into())
    }

    /// Cuts the commits of a sample into at most so many even ranges. `None`: it is too small.
    #[must_use]
    pub fn plan(&self, commits: &[Changed], most: usize) -> Option<TenantSplit> {
        let tenants_of = |keys: &Changed| keys.iter().map(|key| self.tenant_of(key)).collect();
        let commits: Vec<BTreeSet<Option<Bytes>>> = commits.iter().map(tenants_of).collect();
        (commits.len() >= SAMPLED_COMMITS_MIN).then_some(())?;
        let mut tenants: Vec<&Bytes> = commits.iter().flatten().flatten().collect();
        tenants.sort_unstable();
        let cut = |part| nearest(&tenants, tenants.len() * part / most);
        let mut bounds: Vec<Bytes> = (1..most).filter_map(cut).collect();
        bounds.dedup();
        bounds.retain(|bound| Some(&bound) != tenants.first());
        let mut shares = vec![0.0; bounds.len() + 1];
        for commit in &commits {
            let range = |tenant: &Option<Bytes>| {
                tenant.as_ref().map_or(0, |own| bounds.partition_point(|bound| bound <= own))
            };
            let ranges: BTreeSet<usize> = commit.iter().map(range).collect();
            let cost = if ranges.len() > 1 { CROSSING_COST } else { 1.0 };
            ranges.into_iter().for_each(|range| shares[range] += cost / commits.len() as f64);
        }
        Some(TenantSplit { bounds, shares })
    }
}

/// The tenant whose first commit is nearest to this place among all, which are sorted.
fn nearest(tenants: &[&Bytes], place: usize) -> Option<Bytes> {
    let own = tenants.get(place)?;
    let first = tenants.partition_point(|other| other < own);
    let next = tenants.partition_point(|other| other <= own);
    let nearer = if place - first <= next - place { Some(own) } else { tenants.get(next) };
    nearer.map(|tenant| Bytes::clone(tenant))
}

/// A group for each range, and another one for each as far as there are groups. A range stays with
/// most of its rows if it can, so the same statement places a new table and moves nothing else.
#[must_use]
pub fn groups_for(ranges: &[Vec<Span>], routes: &Routes, groups: &[GroupId]) -> Vec<GroupId> {
    let mut free = Vec::new();
    let choose = |spans: &Vec<Span>| {
        if free.is_empty() {
            free = groups.to_vec();
        }
        let pieces: Vec<_> = spans.iter().flat_map(|span| routes.cut(span)).collect();
        let lacks = |group| pieces.iter().filter(|(_, route)| *route != Route::In(group)).count();
        let best = (0..free.len()).min_by_key(|at| (lacks(free[*at]), routes.pieces_in(free[*at])));
        best.map(|place| free.remove(place))
    };
    ranges.iter().filter_map(choose).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table, and an index that descends.
    fn key() -> TenantKey {
        TenantKey { storages: [(20, false), (21, true)].into(), length: |_| Some(2) }
    }

    fn row(storage: u8, tenant: u8) -> Bytes {
        vec![0, 0, 0, storage, 1, if storage == 21 { !tenant } else { tenant }, 7].into()
    }

    #[test]
    fn a_tenant_has_its_rows_and_entries_in_one_range() {
        let ranges = key().ranges(&[vec![1, 3].into(), vec![1, 6].into()]);
        for (tenant, range) in [(0, 0), (2, 0), (3, 1), (5, 1), (6, 2), (255, 2)] {
            for row in [row(20, tenant), row(21, tenant)] {
                let has = |spans: &Vec<Span>| spans.iter().any(|span| span.contains(&row));
                let found: Vec<usize> = (0..3).filter(|at| has(&ranges[*at])).collect();
                assert_eq!(found, [range], "{row:?}");
            }
        }
    }

    #[test]
    fn commits_of_single_tenants_are_shared_evenly() {
        let commit = |number: u32| vec![row(20, number as u8 % 6), row(21, number as u8 % 6)];
        let split = key().plan(&Vec::from_iter((0..120).map(commit)), 3).expect("it is large");
        assert_eq!(split.bounds, [vec![1, 2], vec![1, 4]]);
        assert!(split.shares.iter().all(|share| (share - 1.0 / 3.0).abs() < 0.01), "{split:?}");
    }

    #[test]
    fn an_index_without_the_tenant_leaves_more_work_than_before() {
        let commit = |number: u32| vec![row(20, number as u8 % 6), row(22, 0)];
        let split = key().plan(&Vec::from_iter((0..120).map(commit)), 3).expect("it is large");
        assert!(split.shares[0] > 1.0, "{split:?}");
    }

    #[test]
    fn a_single_tenant_is_not_cut() {
        let split = key().plan(&vec![vec![row(20, 4)]; 120], 3).expect("it is large");
        assert!(split.bounds.is_empty());
    }
}
