//! Removes duplicate names from a request.
//!
//! A description can be far larger than its name. A request may hold half a million names, so one
//! that repeats a name would otherwise take any amount of memory.

use std::collections::BTreeSet;

/// The items in their order, each once.
pub(crate) fn distinct<T: Ord + Clone>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(item.clone()));
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_equal_items_stays() {
        assert_eq!(distinct(vec![3, 1, 3, 2, 1]), [3, 1, 2]);
    }
}
