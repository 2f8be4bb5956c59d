//! Load-based rebalancing: which rows should leave a group that has much more to do than another
//! one.
//!
//! A transaction over two groups costs twice as much as one in a single group. So rows that are
//! written together stay together, as far as the last transactions show it (Schism, Curino and
//! others, 2010). As in CockroachDB's load-based splitting, a table is divided at a key that has
//! half the work on either side, if there is one.

use bytes::Bytes;
use sql_rows::Span;
use std::collections::{BTreeMap, BTreeSet};

/// Rows that one transaction has changed.
pub type Changed = Vec<Bytes>;

/// One of so many transactions may change rows on both sides of a border.
const CROSSING: usize = 10;
/// Of one transaction, so many families count.
const USED_MAX: usize = 16;
/// A move has to take at least one part of so many from the group that has more.
const GAIN: u64 = 5;

/// What one group has to do or to keep, by storage.
pub type Weights = BTreeMap<u32, u64>;

/// The number of rows that these transactions have changed, by storage.
#[must_use]
pub fn weigh(transactions: &[Changed]) -> Weights {
    let mut weights = Weights::new();
    for key in transactions.iter().flatten() {
        *weights.entry(storage(key)).or_default() += 1;
    }
    weights
}

/// What should leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadMove {
    /// These storages as a whole.
    Whole(BTreeSet<u32>),
    /// A part of this storage, of about this weight.
    Part(u32, u64),
}

/// Chooses what should go from a group with these weights to one whose weights have this sum. In
/// each family, the rows are used together. `None`: nothing would help much.
#[must_use]
pub fn choose_load_move(
    weights: &Weights,
    other: u64,
    families: &[BTreeSet<u32>],
    last: &[Changed],
) -> Option<LoadMove> {
    let total: u64 = weights.values().sum();
    let worse = |moved: u64| (total - moved).max(other + moved);
    let is_worth_it = |moved: u64| worse(moved) <= total - total / GAIN;
    let weight = |family: &BTreeSet<u32>| -> u64 {
        family.iter().filter_map(|storage| weights.get(storage)).sum()
    };
    let families = united(families, last);
    // Some rows that are written with others belong to no family, and cannot move.
    let is_apart = |family: &BTreeSet<u32>| {
        let inside = |key: &Bytes| family.contains(&storage(key));
        let crosses =
            |changed: &&Changed| changed.iter().any(inside) && !changed.iter().all(inside);
        last.iter().filter(crosses).count() * CROSSING <= last.len()
    };
    let whole = families.iter().filter(|family| is_worth_it(weight(family)) && is_apart(family));
    if let Some(best) = whole.min_by_key(|family| worse(weight(family))) {
        return Some(LoadMove::Whole(best.clone()));
    }
    let heaviest = families.iter().max_by_key(|family| weight(family))?;
    let wanted = total.saturating_sub(other) / 2;
    match heaviest.first() {
        Some(storage)
            if heaviest.len() == 1
                && is_apart(heaviest)
                && is_worth_it(wanted.min(weight(heaviest))) =>
        {
            Some(LoadMove::Part(*storage, wanted.min(weight(heaviest))))
        }
        _ => None,
    }
}

/// The families, without borders that many of the last transactions have crossed.
#[must_use]
pub fn united(families: &[BTreeSet<u32>], last: &[Changed]) -> Vec<BTreeSet<u32>> {
    let places = families.iter().enumerate();
    let places = places.flat_map(|(at, family)| family.iter().map(move |storage| (*storage, at)));
    let places: BTreeMap<u32, usize> = places.collect();
    let mut uses: BTreeMap<usize, usize> = BTreeMap::new();
    let mut together: BTreeMap<[usize; 2], usize> = BTreeMap::new();
    for transaction in last {
        let used = transaction.iter().filter_map(|key| places.get(&storage(key)).copied());
        let used: BTreeSet<usize> = used.collect();
        for one in used.iter().take(USED_MAX) {
            *uses.entry(*one).or_default() += 1;
            for other in used.range(one + 1..).take(USED_MAX) {
                *together.entry([*one, *other]).or_default() += 1;
            }
        }
    }
    let mut groups: Vec<BTreeSet<usize>> = (0..families.len()).map(|at| [at].into()).collect();
    for (pair, times) in together {
        if times * CROSSING >= pair.iter().map(|one| uses[one]).min().unwrap_or(0) {
            let is_one = |group: &mut BTreeSet<usize>| pair.iter().any(|one| group.contains(one));
            let both: Vec<_> = groups.extract_if(.., is_one).collect();
            groups.push(both.into_iter().flatten().collect());
        }
    }
    let united = |group: BTreeSet<usize>| {
        group.into_iter().flat_map(|at| families[at].iter().copied()).collect()
    };
    groups.into_iter().map(united).collect()
}

fn storage(key: &Bytes) -> u32 {
    key.first_chunk().map_or(0, |storage| u32::from_be_bytes(*storage))
}

/// A key with half of a storage's changes on either side, in the earlier and in the later ones of
/// these transactions. There is none if rows are added at one end, or many transactions change rows
/// on both sides.
#[must_use]
pub fn middle(within: u32, transactions: &[Changed]) -> Option<Bytes> {
    let rows = |transactions: &[Changed]| -> Vec<Bytes> {
        transactions.iter().flatten().filter(|key| storage(key) == within).cloned().collect()
    };
    let (earlier, later) = transactions.split_at(transactions.len() / 2);
    let (mut earlier, later) = (rows(earlier), rows(later));
    earlier.sort_unstable();
    let middle = earlier.get(earlier.len() / 2)?.clone();
    let above = later.iter().filter(|key| **key >= middle).count();
    let is_even = above * 10 >= later.len() * 3 && above * 10 <= later.len() * 7;
    let crosses = |changed: &&Changed| {
        let mut sides = changed.iter().filter(|key| storage(key) == within);
        let first = sides.next().is_some_and(|key| *key >= middle);
        sides.any(|key| (*key >= middle) != first)
    };
    let crossing = transactions.iter().filter(crosses).count();
    let is_there = middle.len() > 4 && !later.is_empty();
    (is_there && is_even && crossing * CROSSING <= transactions.len()).then_some(middle)
}

/// The rows of a storage from a key on.
#[must_use]
pub fn from(key: Bytes) -> Span {
    Span { end: Span::prefix(&key[..4]).end, start: key }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(storage: u32, row: u32) -> Bytes {
        [storage.to_be_bytes(), row.to_be_bytes()].concat().into()
    }

    /// Numbers that look like chance.
    fn scattered(number: u32) -> u32 {
        number.wrapping_mul(2_654_435_761)
    }

    const ALONE: [u32; 3] = [20, 30, 40];

    fn alone() -> Vec<BTreeSet<u32>> {
        ALONE.map(|storage| [storage].into()).to_vec()
    }

    #[test]
    fn a_table_leaves_if_that_divides_the_work() {
        let last: Vec<Changed> =
            (0..100).map(|number| vec![key(ALONE[number as usize % 3], number)]).collect();
        let weights = weigh(&last);
        let found = choose_load_move(&weights, 0, &alone(), &last);
        assert!(matches!(&found, Some(LoadMove::Whole(family)) if family.len() == 1), "{found:?}");
        assert_eq!(
            choose_load_move(&weights, 90, &alone(), &last),
            None,
            "the other one has as much to do"
        );
    }

    #[test]
    fn tables_that_are_written_together_stay_together() {
        let last: Vec<Changed> =
            (0..100).map(|number| ALONE.map(|storage| key(storage, number)).to_vec()).collect();
        assert_eq!(choose_load_move(&weigh(&last), 0, &alone(), &last), None);
    }

    #[test]
    fn a_table_that_is_written_with_each_of_the_others_stays() {
        let log = 99;
        let tables = (20..40).chain([log]).map(|storage| [storage].into()).collect::<Vec<_>>();
        let last: Vec<Changed> =
            (0..200).map(|number| vec![key(20 + number % 20, number), key(log, number)]).collect();
        assert_eq!(choose_load_move(&weigh(&last), 0, &tables, &last), None);
    }

    #[test]
    fn a_table_whose_transactions_write_what_cannot_move_stays() {
        let outbox = 6;
        let last: Vec<Changed> = (0..90)
            .map(|number| {
                let table = ALONE[number as usize % 3];
                let effect = (table == 20).then(|| key(outbox, number));
                effect.into_iter().chain([key(table, number)]).collect()
            })
            .collect();
        let found = choose_load_move(&weigh(&last), 0, &alone(), &last);
        assert!(
            matches!(&found, Some(LoadMove::Whole(family)) if !family.contains(&20)),
            "{found:?}"
        );
    }

    #[test]
    fn a_table_is_divided_where_half_the_work_is_on_either_side() {
        let last: Vec<Changed> = (0..100).map(|number| vec![key(20, scattered(number))]).collect();
        assert_eq!(
            choose_load_move(&weigh(&last), 0, &alone(), &last),
            Some(LoadMove::Part(20, 50))
        );
        let middle = middle(20, &last).expect("the rows are scattered");
        let above = last.iter().flatten().filter(|key| **key >= middle).count();
        assert!((40..60).contains(&above), "{above}");
        assert!(from(middle.clone()).contains(&middle) && !from(middle).contains(&key(30, 0)));
    }

    #[test]
    fn a_table_that_grows_at_one_end_is_not_divided() {
        let last: Vec<Changed> = (0..100).map(|number| vec![key(20, number)]).collect();
        assert_eq!(middle(20, &last), None);
    }

    #[test]
    fn rows_that_are_written_together_are_not_divided() {
        let pair = |number| vec![key(20, scattered(number)), key(20, !scattered(number))];
        let last: Vec<Changed> = (0..100).map(pair).collect();
        assert_eq!(middle(20, &last), None);
    }
}
