//! Columns in use: scans decode, and projections compute, only what a node above reads.
//!
//! Rows keep their width. A column that is not in use holds NULL. A scan whose index has all
//! columns in use reads no rows, and a left join by a unique key reads nothing if it has none.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::join_graph::{kind_of, origin};
use super::rewrites::split;
use crate::catalog::IndexKey;
use crate::plan::{Comparison, Covering, Expr, Join, JoinKind, Node, Scan, SetOperation};

/// Columns of a node's rows; `None` for all. It may name further ones, which the node lacks.
type Used = Option<BTreeSet<usize>>;

pub(super) fn narrow(node: &mut Arc<Node>, used: Used) {
    let is_table = matches!(**node, Node::Scan(_) | Node::Append(_));
    if node.inputs().is_empty() && (used.is_none() || !is_table) {
        return;
    }
    let node = Arc::make_mut(node);
    let below = match node {
        Node::Project { values, .. } => {
            for (place, value) in values.iter_mut().enumerate() {
                if used.as_ref().is_some_and(|used| !used.contains(&place)) && !has_effects(value) {
                    *value = Expr::Constant(Datum::Null);
                }
            }
            Some(BTreeSet::new())
        }
        Node::Aggregate { .. } => Some(BTreeSet::new()),
        Node::Append(append) if append.places.is_none() => return append.used = used,
        Node::Join(join) => return narrow_join(join, used),
        Node::Lookup { input, lookup } => {
            lookup.by_index.iter_mut().for_each(|by_index| narrow(by_index, used.clone()));
            return narrow(input, with(used, &lookup.keys));
        }
        Node::With { .. } => {
            let mut inputs = node.inputs_mut();
            inputs.pop().into_iter().for_each(|(body, _)| narrow(body, used.clone()));
            return inputs.into_iter().for_each(|(table, _)| narrow(table, None));
        }
        Node::Lock { keys, .. } => used.map(|used| used.into_iter().chain(keys.clone()).collect()),
        Node::Combine { operation: SetOperation::Union, all: true, .. } => used,
        // These compare whole rows.
        Node::Distinct { on: None, .. } | Node::Combine { .. } => None,
        _ => used,
    };
    if let Node::Scan(scan) = node {
        scan.returned = flags(&below, scan);
    }
    let below = with(below, node.expressions());
    if let Node::Scan(scan) = node {
        scan.columns = flags(&below, scan);
        scan.covering = Covering::of(scan, &scan.access).map(Arc::new);
        return;
    }
    node.inputs_mut().into_iter().for_each(|(input, _)| narrow(input, below.clone()));
}

fn flags(used: &Used, scan: &Scan) -> Option<Vec<bool>> {
    let used = used.as_ref()?;
    Some((0..scan.flagged_columns()).map(|column| used.contains(&column)).collect())
}

fn narrow_join(join: &mut Join, used: Used) {
    let is_left = |column: &usize| *column < join.left_width;
    if used.as_ref().is_some_and(|used| used.iter().all(is_left)) && keeps_left_rows(join) {
        let nulls = vec![Expr::Constant(Datum::Null); join.right_width];
        (join.right, join.condition) = (Arc::new(Node::Values(vec![nulls])), Expr::TRUE);
    }
    let shown = if join.kind.is_filter() { Some(BTreeSet::new()) } else { used.clone() };
    let used = with(used, [&join.condition]);
    let right: Used = with(shown, [&join.condition])
        .map(|used| used.iter().filter_map(|column| column.checked_sub(join.left_width)).collect());
    let mut left = with(used, &join.lookup.values);
    if let Some(left) = &mut left {
        left.retain(|column| *column < join.left_width);
        left.extend(if join.lateral { join.right.outer_columns() } else { Vec::new() });
    }
    narrow(&mut join.left, left);
    join.lookup.by_index.iter_mut().for_each(|by_index| narrow(by_index, right.clone()));
    narrow(&mut join.right, with(right, &join.lookup.keys));
}

/// Whether a bound join returns each left row once, since it names a unique key of a table.
fn keeps_left_rows(join: &Join) -> bool {
    let is_bound = join.lookup.values.is_empty() && !join.lateral;
    let Node::Scan(scan) = &*join.right else { return false };
    if join.kind != JoinKind::Left || !is_bound || has_effects(&join.condition) {
        return false;
    }
    let named = |condition: &Expr| {
        let Expr::Compare { comparison: Comparison::Equal, left, right } = condition else {
            return None;
        };
        let (&Expr::Column(one), &Expr::Column(other)) = (&**left, &**right) else { return None };
        let key = one.max(other).checked_sub(join.left_width)?;
        let value = Some(one.min(other)).filter(|value| *value < join.left_width)?;
        let value = origin(&join.left, value)?;
        (kind_of(&scan.table, key)? == kind_of(value.table, value.column)?).then_some(key)
    };
    let named: Vec<usize> = split(&join.condition).into_iter().filter_map(named).collect();
    let is_named = |key: &IndexKey| key.column.is_some_and(|column| named.contains(&column));
    let mut unique = scan.table.indexes.iter().filter(|index| index.unique && index.is_plain());
    unique.any(|index| !index.building && index.keys.iter().all(is_named))
}

fn with<'a>(mut used: Used, exprs: impl IntoIterator<Item = &'a Expr>) -> Used {
    if let Some(used) = &mut used {
        used.extend(exprs.into_iter().flat_map(Expr::columns));
    }
    used
}

/// Whether it has to be computed even if its value is not used.
pub(crate) fn has_effects(value: &Expr) -> bool {
    value.contains(|part, _| match part {
        Expr::Subquery(subquery) => {
            subquery.plan.locks_or_writes()
                || subquery.plan.contains(&|node| node.expressions().into_iter().any(has_effects))
        }
        part => part.is_volatile_call(),
    })
}

/// Whether a client could tell that it was computed early, in another order, or once more.
pub(crate) fn may_be_noticed(value: &Expr) -> bool {
    has_effects(value) || value.contains(|part, _| matches!(part, Expr::Program(_)))
}
