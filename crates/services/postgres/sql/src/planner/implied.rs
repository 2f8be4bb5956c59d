//! Implied conditions: what IN and EXISTS say about single columns, so that an index can use them.
//!
//! `exists (select from u where u.id = p.author and u.name = 'a')` implies
//! `p.author in (select id from u where name = 'a')`. A scan of `p` can run that query once and
//! look up its values, each one once. The condition as it is written still decides. Negations and
//! comparisons with `true` imply their plain forms in the same way.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::Planner;
use super::lookups::{is_hint, outer_equality};
use super::rewrites::conjuncts_of;
use crate::plan::{Comparison, Expr, Node, Quantifier, Subquery, SubqueryKind};

/// Values that have to be equal: one of the row at hand, and one of a subquery's row.
type Pairs = Vec<(Expr, Expr)>;

impl Planner<'_> {
    /// The conditions, and those that they imply.
    pub(super) fn with_implied(&mut self, mut conditions: Vec<Expr>) -> Vec<Expr> {
        let mut implied = Vec::new();
        for condition in &conditions {
            let plain = plain_form(condition).filter(is_hint);
            implied.extend(plain.map(|plain| Expr::Implied(Box::new(plain))));
            let Expr::Subquery(subquery) = condition else { continue };
            let values = match &subquery.kind {
                SubqueryKind::Exists => &[][..],
                SubqueryKind::Quantified {
                    comparison: Comparison::Equal,
                    quantifier: Quantifier::Any,
                    values,
                } => values,
                _ => continue,
            };
            // One value among the same rows each time needs no other form.
            if (subquery.correlated || values.len() > 1) && subquery.plan.is_repeatable() {
                implied.extend(self.memberships(subquery, values));
            }
        }
        conditions.extend(implied);
        conditions
    }

    fn memberships(&mut self, subquery: &Subquery, values: &[Expr]) -> Vec<Expr> {
        let (rows, pairs) = match subquery.correlated {
            true => self.uncorrelated(&subquery.plan, values).unzip(),
            false => {
                let pairs = values.iter().cloned().zip((0..).map(Expr::Column));
                (Some(subquery.plan.clone()), Some(pairs.collect()))
            }
        };
        let mut all = Vec::new();
        for (value, among) in pairs.into_iter().flatten() {
            let Some(input) = rows.clone().filter(|_| !value.is_volatile()) else { continue };
            let plan = Arc::new(Node::Project { input, values: vec![among] });
            let (comparison, quantifier) = (Comparison::Equal, Quantifier::Any);
            let kind = SubqueryKind::Quantified { comparison, quantifier, values: vec![value] };
            let subquery = Subquery { id: self.take_id(), plan, correlated: false, kind };
            all.push(Expr::Implied(Box::new(Expr::Subquery(Box::new(subquery)))));
        }
        all
    }

    /// All rows that a correlated query can find for any row at hand.
    fn uncorrelated(&self, plan: &Node, values: &[Expr]) -> Option<(Arc<Node>, Pairs)> {
        let (mut node, mut results) = (plan, Vec::new());
        if let Node::Project { input, values: computed } = node
            && matches!(**input, Node::Filter { .. })
        {
            results.extend(values.iter().cloned().zip(computed.iter().cloned()));
        }
        // None of these returns a row unless its input has one.
        while let Node::Project { input, .. }
        | Node::Limit { input, .. }
        | Node::Sort { input, .. }
        | Node::Distinct { input, .. } = node
        {
            node = input;
        }
        let Node::Filter { input, condition } = node else { return None };
        if !self.is_stable(input) {
            return None;
        }
        let mut own = Vec::new();
        for condition in conjuncts_of(condition) {
            if let Some((key, &Expr::Outer { level: 1, column })) = outer_equality(&condition) {
                results.push((Expr::Column(column), key.clone()));
            } else if self.is_stable_value(&condition) && !condition.has_correlated_subquery() {
                own.push(condition);
            }
        }
        results.retain(|(_, key)| self.is_stable_value(key));
        Some((Arc::new((**input).clone().filtered(Expr::and(own))), results))
    }
}

/// The same condition as an index can use it, if that is another form.
fn plain_form(condition: &Expr) -> Option<Expr> {
    let (value, truth) = match condition {
        Expr::Compare { comparison: Comparison::Equal, left, right } => (left, &**right),
        Expr::Compare { comparison: Comparison::NotEqual, left, right } => {
            let Expr::Constant(Datum::Bool(other)) = **right else { return None };
            return plain_form(&Expr::equal((**left).clone(), Expr::Constant(Datum::Bool(!other))));
        }
        Expr::Not(inner) => match &**inner {
            Expr::IsDistinct(left, right) => (left, &**right),
            Expr::Compare { comparison, left, right } if *comparison != Comparison::Equal => {
                let (comparison, left, right) = (comparison.negated(), left.clone(), right.clone());
                return Some(Expr::Compare { comparison, left, right });
            }
            _ => return None,
        },
        _ => return None,
    };
    let plain = match truth {
        Expr::Constant(Datum::Bool(true)) => (**value).clone(),
        Expr::Constant(Datum::Bool(false)) => Expr::Not(value.clone()),
        _ => return None,
    };
    Some(plain_form(&plain).unwrap_or(plain))
}
