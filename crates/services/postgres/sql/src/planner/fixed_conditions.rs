//! Fixed conditions: those that are the same for all rows.
//!
//! - One that all rows have to meet, such as `1 = 0`, stays above the node, and is computed before
//!   that begins.
//! - One that chooses between others, as in `$1 is null or id = $1`, is computed now, so that an
//!   index can serve what is left. The plan then holds only for runs in which it has that value.

use std::borrow::Cow;

use sql_types::value::datum::Datum;

use super::probes::unless_refused;
use super::rewrites::conjunction;
use super::{Planned, Planner};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::Result;
use crate::plan::{Expr, Node};

/// The value that a condition had when the plan was made.
#[derive(Debug)]
pub(super) struct Assumption {
    condition: Expr,
    value: bool,
}

impl Assumption {
    pub(super) fn holds(&self, context: &mut Context) -> Result<bool> {
        let value = unless_refused(evaluate(&self.condition, &[], context))?;
        Ok(value == Some(Datum::Bool(self.value)))
    }
}

/// Whether a condition is computed once, before a node gives its rows.
pub(super) fn is_gate(node: &Node, condition: &Expr) -> bool {
    // The tables of a WITH may write, whether or not their rows are wanted.
    !matches!(node, Node::With { .. })
        && !matches!(condition, Expr::Implied(_))
        && condition.is_fixed()
}

impl Planner<'_> {
    /// All rows of the input or none.
    pub(super) fn gated(&mut self, input: Planned, gates: Vec<Expr>) -> Planned {
        let Some(condition) = conjunction(gates) else { return input };
        let node = Node::Filter { input: input.node, condition };
        self.planned(node.into(), input.estimate, input.sorted)
    }

    /// A condition without the branches that the values of this run rule out.
    pub(super) fn for_this_run<'a>(&mut self, condition: &'a Expr) -> Result<Cow<'a, Expr>> {
        let chooses =
            |expr: &Expr, _| matches!(expr, Expr::Or(_) | Expr::Coalesce(_) | Expr::Case { .. });
        if !condition.contains(chooses) || condition.is_volatile() {
            return Ok(Cow::Borrowed(condition));
        }
        let mut condition = condition.clone();
        self.prune(&mut condition)?;
        Ok(Cow::Owned(condition))
    }

    fn prune(&mut self, expr: &mut Expr) -> Result<()> {
        expr.children_mut().into_iter().try_for_each(|child| self.prune(child))?;
        let pruned = match expr {
            Expr::And(operands) => self.prune_operands(operands, false)?,
            Expr::Or(operands) => self.prune_operands(operands, true)?,
            Expr::Coalesce(values) if values.len() == 2 && is_of_run(&values[0]) => {
                let [first, null] = [values[0].clone(), Expr::Constant(Datum::Null)].map(Box::new);
                let has_value = self.assume(&Expr::IsDistinct(first, null))?;
                has_value.map(|has_value| values.swap_remove(usize::from(!has_value)))
            }
            Expr::Case { branches, otherwise } if branches.len() == 1 => {
                let (when, then) = &branches[0];
                self.assume(when)?.map(|holds| if holds { then } else { &**otherwise }.clone())
            }
            _ => None,
        };
        if let Some(pruned) = pruned {
            *expr = pruned;
        }
        Ok(())
    }

    /// Drops the known operands of AND or OR. Returns what replaces it, if one of them `decides` or
    /// fewer than two are left.
    fn prune_operands(&mut self, operands: &mut Vec<Expr>, decides: bool) -> Result<Option<Expr>> {
        for operand in std::mem::take(operands) {
            match self.assume(&operand)? {
                Some(value) if value == decides => {
                    return Ok(Some(Expr::Constant(Datum::Bool(value))));
                }
                Some(_) => {}
                None => operands.push(operand),
            }
        }
        let neutral = Expr::Constant(Datum::Bool(!decides));
        Ok((operands.len() < 2).then(|| operands.pop().unwrap_or(neutral)))
    }

    /// Whether a condition holds in this run, if the plan can rest on that.
    fn assume(&mut self, condition: &Expr) -> Result<Option<bool>> {
        if !is_of_run(condition) {
            return Ok(None);
        }
        let value = self.value_of(condition)?.and_then(|value| value.as_bool());
        let assumption = |value| Assumption { condition: condition.clone(), value };
        self.assumptions.extend(value.map(assumption));
        Ok(value)
    }
}

/// Whether a value follows from the parameters, and is cheap to compute for each run.
fn is_of_run(expr: &Expr) -> bool {
    match expr {
        Expr::Constant(_) | Expr::Parameter(_) => true,
        Expr::Cast { .. }
        | Expr::Not(_)
        | Expr::IsNull(_)
        | Expr::IsDistinct(..)
        | Expr::Compare { .. } => expr.children().into_iter().all(is_of_run),
        _ => false,
    }
}
