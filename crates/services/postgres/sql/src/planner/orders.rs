//! Orders: how far the entries of an index have a wanted order, read forward or backward.
//!
//! Keys that equalities fix do not count. Entries with equal keys follow the primary key. Ranges
//! that are merged have the order of the keys behind those that name them.

use sql_transactions::Direction;
use sql_types::value::key_encoding::keeps_order;

use super::rewrites::rejects_null;
use crate::catalog::Relation;
use crate::plan::indexed::EntryKey;
use crate::plan::{Expr, KeyPart, KeyRange, SortKey};

#[derive(Clone, Copy)]
pub(super) struct Order {
    /// So many of the wanted keys.
    pub(super) sorted: usize,
    pub(super) direction: Direction,
    /// Rows that are equal in these keys share so many keys of the index.
    pub(super) depth: usize,
}

impl Order {
    pub(super) const NONE: Self = Self { sorted: 0, direction: Direction::Ascending, depth: 0 };

    /// Of the rows in these ranges that meet the conditions.
    pub(super) fn of(
        table: &Relation,
        keys: &[EntryKey],
        ranges: &[KeyRange],
        conditions: &[Expr],
        wanted: &[SortKey],
    ) -> Self {
        let is_fixed = |position: usize| {
            let part = ranges.first().and_then(|range| range.parts.get(position));
            matches!(part, Some(KeyPart::Equal(_) | KeyPart::Null))
                && ranges.iter().all(|range| range.parts.get(position) == part)
        };
        let start = ranges.first().filter(|range| range.is_merged).map_or(0, |it| it.parts.len());
        // A value that is the same in all rows with the keys from `start` to `depth`.
        let is_settled = |value: &Expr, depth: usize| {
            let mut same = keys
                .iter()
                .enumerate()
                .filter(|(_, key)| key.value.split_key().0 == value.split_key().0);
            same.any(|(position, _)| (start..depth).contains(&position) || is_fixed(position))
        };
        let is_total = table.primary_key().is_some_and(|it| start + it.keys.len() <= keys.len());
        let (mut order, mut direction) = (Self { depth: start, ..Self::NONE }, None);
        for key in wanted {
            while keys.get(order.depth).is_some_and(|next| is_settled(&next.value, order.depth)) {
                order.depth += 1;
            }
            match keys.get(order.depth) {
                _ if is_settled(&key.value, order.depth) => {}
                None if is_total => {}
                Some(next) if next.value == key.value && keeps_order(next.data_type) => {
                    let is_backward = next.descending != key.descending;
                    let nulls_fit = (next.nulls_first != is_backward) == key.nulls_first
                        || is_never_null(table, key.value.split_key().0, conditions);
                    if !nulls_fit || *direction.get_or_insert(is_backward) != is_backward {
                        break;
                    }
                    order.depth += 1;
                    if is_backward {
                        order.direction = Direction::Descending;
                    }
                }
                _ => break,
            }
            order.sorted += 1;
        }
        order
    }
}

fn is_never_null(table: &Relation, value: &Expr, conditions: &[Expr]) -> bool {
    let is_declared = |column: &usize| table.columns.get(*column).is_some_and(|one| one.not_null);
    let mut computed = conditions.iter().filter(|one| !matches!(one, Expr::Implied(_)));
    matches!(value, Expr::Column(column) if is_declared(column))
        || computed.any(|condition| rejects_null(condition, &|expr| expr == value))
}
