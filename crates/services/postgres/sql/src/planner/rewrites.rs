//! Rewrites: conditions in another form, and the nodes through which they can pass.
//!
//! Invariant: a volatile condition stays where it is written, or reaches only the scan below it.

use super::fallible::{is_leakproof, may_fail};
use crate::plan::{Comparison, Expr, Node, Quantifier, SetOperation, SubqueryKind};

/// Parts of an expression into which a projection's values are put. Views over views could double
/// it with each level.
const SUBSTITUTED_PARTS: usize = 500;

/// The conditions that all have to hold. What all branches of an OR share is one of them.
pub(super) fn conjuncts_of(condition: &Expr) -> Vec<Expr> {
    let mut all = Vec::new();
    for conjunct in split(condition) {
        match conjunct {
            Expr::Or(branches) if !conjunct.is_volatile() => factor(branches, &mut all),
            other => all.push(other.clone()),
        }
    }
    all
}

/// The operands of AND, also of nested ones.
pub(super) fn split(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::And(all) => all.iter().flat_map(split).collect(),
        condition if *condition == Expr::TRUE => Vec::new(),
        condition => vec![condition],
    }
}

/// The operands of OR, also of nested ones, each as its conjuncts.
pub(super) fn branches_of(any: &[Expr]) -> Vec<Vec<&Expr>> {
    let mut all = Vec::new();
    for branch in any {
        match branch {
            Expr::Or(nested) => all.extend(branches_of(nested)),
            branch => all.push(split(branch)),
        }
    }
    all
}

/// `(a and b) or (a and c)` is `a and (b or c)`.
fn factor(any: &[Expr], out: &mut Vec<Expr>) {
    let branches = branches_of(any);
    let is_in = |branch: &Vec<&Expr>, one: &Expr| branch.iter().any(|own| is_identical(own, one));
    let mut shared = branches.first().cloned().unwrap_or_default();
    shared.retain(|one| branches.iter().all(|branch| is_in(branch, one)));
    if shared.is_empty() {
        return out.push(Expr::Or(any.to_vec()));
    }
    let rest = |branch: &Vec<&Expr>| {
        let own = branch.iter().filter(|one| !is_in(&shared, one));
        Expr::and(own.map(|one| (*one).clone()).collect())
    };
    let rest: Vec<Expr> = branches.iter().map(rest).collect();
    out.extend(shared.iter().map(|one| (*one).clone()));
    if !rest.contains(&Expr::TRUE) {
        out.push(Expr::Or(rest));
    }
}

/// Equal expressions may still differ in constants such as 1.0 and 1.00, which have other texts.
pub(super) fn is_identical(one: &Expr, other: &Expr) -> bool {
    one == other && format!("{:?}", constants(one)) == format!("{:?}", constants(other))
}

fn constants(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Constant(_) => vec![expr],
        expr => expr.children().into_iter().flat_map(constants).collect(),
    }
}

/// What has to be computed of these conditions. Those that cannot fail come first, so that the
/// others see only the rows that are left. Subqueries for each row come last.
pub(super) fn conjunction(mut conditions: Vec<Expr>) -> Option<Expr> {
    conditions.retain(|condition| !matches!(condition, Expr::Implied(_)));
    if conditions.len() > 1 && !conditions.iter().any(Expr::is_volatile) {
        conditions.sort_by_cached_key(|one| (one.has_correlated_subquery(), may_fail(one)));
    }
    (!conditions.is_empty()).then(|| Expr::and(conditions))
}

/// Splits conditions on a node's rows into those that hold for its inputs, expressed over their
/// rows, and those that stay above it.
pub(super) fn passing(node: &Node, conditions: Vec<Expr>) -> (Vec<Expr>, Vec<Expr>) {
    let (mut below, mut above) = (Vec::new(), Vec::new());
    for condition in conditions {
        match through(node, &condition).filter(|_| !condition.is_volatile()) {
            Some(passed) => below.push(passed),
            None => {
                // An index computes the values of its search once, and from no row.
                if node.is_barrier() && !condition.is_volatile() {
                    below.push(Expr::Implied(Box::new(condition.stated().clone())));
                }
                above.push(condition);
            }
        }
    }
    (below, above)
}

fn through(node: &Node, condition: &Expr) -> Option<Expr> {
    let keeps_groups = || treats_equals_alike(condition);
    let passes = match node {
        Node::Project { values, .. } => return through_projection(condition, values),
        // Other sets, and a query without groups, return rows that their input lacks.
        Node::Aggregate { groups, sets, .. } if sets.len() == 1 && !groups.is_empty() => {
            return through_projection(condition, groups).filter(|_| keeps_groups());
        }
        Node::Window { calls, .. } => {
            let divides = |column: &usize| {
                calls.iter().all(|call| call.partition.contains(&Expr::Column(*column)))
            };
            condition.columns().iter().all(divides) && keeps_groups()
        }
        Node::Distinct { on: Some(on), .. } => {
            let is_key = |column: &usize| on.contains(&Expr::Column(*column));
            condition.columns().iter().all(is_key) && keeps_groups()
        }
        node if node.is_barrier() => is_leakproof(condition),
        // Each copy of the subquery would build its own maps.
        Node::Combine { .. } | Node::Append(_) if condition.has_correlated_subquery() => false,
        Node::Combine { operation: SetOperation::Union, all: true, .. }
        | Node::Sort { .. }
        | Node::Append(_) => true,
        Node::Distinct { on: None, .. } | Node::Combine { .. } => keeps_groups(),
        _ => false,
    };
    passes.then(|| condition.clone())
}

/// Expresses a value by those that a projection computes its columns from.
pub(super) fn through_projection(expr: &Expr, values: &[Expr]) -> Option<Expr> {
    let used: Vec<&Expr> =
        expr.columns().iter().map(|at| values.get(*at)).collect::<Option<_>>()?;
    let mut expr = expr.clone();
    if used.iter().all(|value| matches!(value, Expr::Column(_))) {
        expr.map_columns(&mut |column| match values[column] {
            Expr::Column(source) => source,
            _ => column,
        });
        return Some(expr);
    }
    // A function of a user may be dear, and would run twice.
    let is_simple = |value: &&Expr| {
        !value.contains(|part, _| {
            part.is_volatile_call() || matches!(part, Expr::Subquery(_) | Expr::Program(_))
        })
    };
    let mut parts = 0;
    used.iter().for_each(|value| value.walk(0, &mut |_, _| parts += 1));
    if expr.has_correlated_subquery() || !used.iter().all(is_simple) || parts > SUBSTITUTED_PARTS {
        return None;
    }
    substitute(&mut expr, values);
    Some(expr)
}

fn substitute(expr: &mut Expr, values: &[Expr]) {
    match expr {
        Expr::Column(column) => *expr = values[*column].clone(),
        other => other.children_mut().into_iter().for_each(|child| substitute(child, values)),
    }
}

/// Whether a condition only compares its columns. Otherwise it might tell 1.0 from 1.00, and keep
/// a part of a group.
fn treats_equals_alike(condition: &Expr) -> bool {
    let is_operand =
        |expr: &&Expr| matches!(expr.split_key().0, Expr::Column(_)) || expr.columns().is_empty();
    match condition {
        Expr::And(_) | Expr::Or(_) | Expr::Not(_) | Expr::Implied(_) => {
            condition.children().into_iter().all(treats_equals_alike)
        }
        Expr::Subquery(subquery) if subquery.correlated => condition.columns().is_empty(),
        Expr::Compare { .. }
        | Expr::IsDistinct(..)
        | Expr::IsNull(_)
        | Expr::Quantified { .. }
        | Expr::Subquery(_) => condition.children().iter().all(is_operand),
        other => is_operand(&other),
    }
}

/// Whether no row meets the condition in which all expressions are NULL that `is_null` names.
pub(super) fn rejects_null(condition: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    match condition.stated() {
        Expr::And(all) => all.iter().any(|one| rejects_null(one, is_null)),
        Expr::Or(any) => any.iter().all(|one| rejects_null(one, is_null)),
        Expr::Not(inner) => match &**inner {
            Expr::IsNull(value) => becomes_null(value, is_null),
            inner => becomes_null(inner, is_null),
        },
        Expr::Quantified { quantifier: Quantifier::Any, value, .. } => becomes_null(value, is_null),
        Expr::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Quantified {
                comparison: Comparison::Equal,
                quantifier: Quantifier::Any,
                values,
            } => values.iter().any(|value| becomes_null(value, is_null)),
            _ => false,
        },
        other => becomes_null(other, is_null),
    }
}

fn becomes_null(expr: &Expr, is_null: &dyn Fn(&Expr) -> bool) -> bool {
    let is_strict = match expr {
        Expr::Compare { .. } | Expr::Not(_) | Expr::Cast { .. } => true,
        Expr::Call(call) => call.function.is_strict(),
        _ => false,
    };
    is_null(expr) || (is_strict && expr.children().iter().any(|one| becomes_null(one, is_null)))
}
