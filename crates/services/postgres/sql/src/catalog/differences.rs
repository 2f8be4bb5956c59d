//! Differences: the descriptors that two catalogs do not share, found in one pass over both.
//!
//! A changed catalog shares all other descriptors with the one before, so addresses tell.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A descriptor that is new, gone or replaced.
pub(crate) struct Difference<'a, T> {
    pub(crate) oid: u32,
    pub(crate) old: Option<&'a Arc<T>>,
    pub(crate) new: Option<&'a Arc<T>>,
}

/// In the order of their numbers.
pub(crate) fn differences<'a, T>(
    before: &'a BTreeMap<u32, Arc<T>>,
    after: &'a BTreeMap<u32, Arc<T>>,
) -> Vec<Difference<'a, T>> {
    let (mut before, mut after, mut all) = (before.iter(), after.iter(), Vec::new());
    let (mut old, mut new) = (before.next(), after.next());
    loop {
        let (oid, order) = match (old, new) {
            (None, None) => return all,
            (Some((oid, _)), None) => (*oid, Ordering::Less),
            (None, Some((oid, _))) => (*oid, Ordering::Greater),
            (Some((one, _)), Some((other, _))) => (*one.min(other), one.cmp(other)),
        };
        let mut found = Difference { oid, old: None, new: None };
        if order.is_le() {
            found.old = std::mem::replace(&mut old, before.next()).map(|(_, old)| old);
        }
        if order.is_ge() {
            found.new = std::mem::replace(&mut new, after.next()).map(|(_, new)| new);
        }
        if found.old.map(Arc::as_ptr) != found.new.map(Arc::as_ptr) {
            all.push(found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_are_those_that_a_search_for_each_number_finds() {
        let versions = [None, Some(Arc::new(0)), Some(Arc::new(0))];
        let map = |choice: u32| -> BTreeMap<u32, Arc<i32>> {
            let version = |oid: u32| versions[(choice / 3_u32.pow(oid) % 3) as usize].clone();
            (0..3).filter_map(|oid| Some((oid, version(oid)?))).collect()
        };
        let address = |one: Option<&Arc<i32>>| one.map(Arc::as_ptr);
        for (before, after) in (0..27 * 27).map(|both| (map(both / 27), map(both % 27))) {
            let each = (0..3).map(|oid| (oid, address(before.get(&oid)), address(after.get(&oid))));
            let found = differences(&before, &after).into_iter();
            let found = found.map(|one| (one.oid, address(one.old), address(one.new)));
            assert!(found.eq(each.filter(|(_, old, new)| old != new)));
        }
    }
}
