//! Tables that are written together, and so should stay in one group.
//!
//! A transaction over two groups costs twice as much as one in a single group. The last
//! transactions show which tables belong together (Schism, Curino and others, 2010).

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Rows that one transaction has changed.
pub type Changed = Vec<Bytes>;

/// One of so many transactions may change rows on both sides of a border.
const CROSSING: usize = 10;
/// Of one transaction, so many families count.
const USED_MAX: usize = 16;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_united_if_a_tenth_of_the_transactions_of_one_write_the_other() {
        let key = |storage: u32| Bytes::copy_from_slice(&storage.to_be_bytes());
        let families = [20, 30].map(|storage| BTreeSet::from([storage]));
        for (apart, expected) in [(9, 1), (10, 2)] {
            let mut last = vec![vec![key(20), key(30)]];
            last.extend((0..apart).flat_map(|_| [vec![key(20)], vec![key(30)]]));
            assert_eq!(united(&families, &last).len(), expected);
        }
    }
}
