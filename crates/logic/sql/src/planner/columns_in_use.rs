//! Columns in use: scans decode, and projections compute, only what a node above reads.
//!
//! Rows keep their width. A column that is not in use holds NULL. A scan whose index has all
//! columns in use reads no rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::datum::Datum;

use crate::plan::{Covering, Expr, Join, Node, SetOperation};

/// Columns of a node's rows; `None` for all. It may name further ones, which the node lacks.
type Used = Option<BTreeSet<usize>>;

pub(super) fn narrow(node: &mut Arc<Node>, used: Used) {
    if node.inputs().is_empty() && (used.is_none() || !matches!(**node, Node::Scan(_))) {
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
    let below = with(below, node.expressions());
    if let Node::Scan(scan) = node {
        let width = scan.table.columns.len();
        scan.columns = below.map(|used| (0..width).map(|column| used.contains(&column)).collect());
        scan.covering = Covering::of(scan, &scan.access).map(Arc::new);
        return;
    }
    node.inputs_mut().into_iter().for_each(|(input, _)| narrow(input, below.clone()));
}

fn narrow_join(join: &mut Join, used: Used) {
    let used = with(used, [&join.condition]);
    let right: Used = used
        .as_ref()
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

fn with<'a>(mut used: Used, exprs: impl IntoIterator<Item = &'a Expr>) -> Used {
    if let Some(used) = &mut used {
        used.extend(exprs.into_iter().flat_map(Expr::columns));
    }
    used
}

fn has_effects(value: &Expr) -> bool {
    value.contains(|part, _| match part {
        Expr::Subquery(subquery) => {
            subquery.plan.locks_or_writes()
                || subquery.plan.contains(&|node| node.expressions().into_iter().any(has_effects))
        }
        part => part.is_volatile_call(),
    })
}
