//! Operands that a construct uses more than once, such as `x` in `CASE x WHEN … WHEN …`.
//!
//! `nullif(nextval('s'), 0)` becomes `let v = nextval('s') in case when v = 0 then null else v`.
//! An operand stays in its places instead if no client can tell, since the planner finds indexes
//! only for conditions that it sees.
//!
//! Invariant: an expression has a size linear in its text, apart from copies of bounded size.

use sql_types::value::data_type::oid;

use super::{Binder, Typed};
use crate::plan::Expr;

/// Parts of an operand without calls that is copied, because that costs less than keeping it.
const TRIVIAL_PARTS: usize = 8;

/// Parts of an operand that is copied, because an index may serve its comparisons.
const SEARCHED_PARTS: usize = 256;

/// The operands of one construct.
#[derive(Default)]
pub(super) struct Operands(Vec<Expr>);

impl Operands {
    /// Returns what stands for the value in each of its places.
    pub(super) fn share(&mut self, value: Typed) -> Typed {
        let is_dear = |part: &Expr, _| match part {
            Expr::Call(_) | Expr::Program(_) => true,
            Expr::Subquery(subquery) => subquery.correlated,
            _ => false,
        };
        match parts(&value.expr) > TRIVIAL_PARTS || value.expr.contains(is_dear) {
            true => Typed { expr: self.add(value.expr), ..value },
            false => value,
        }
    }

    /// As [`Self::share`], for a value that an index may be over, or be searched for.
    pub(super) fn share_searched(&mut self, value: Typed) -> Typed {
        match may_copy(&value.expr) {
            true => value,
            false => Typed { expr: self.add(value.expr), ..value },
        }
    }

    /// As [`Self::share`], for a value that may use operands of a construct around this one.
    pub(super) fn share_inner(&mut self, value: Typed) -> Typed {
        match value.expr.needs_operand() {
            true => Typed { expr: self.add(value.expr), ..value },
            false => self.share(value),
        }
    }

    /// Shares even a trivial value. It may be an operand of a construct around this one.
    pub(super) fn add(&mut self, value: Expr) -> Expr {
        self.0.push(value);
        Expr::Operand(self.0.len() - 1)
    }

    /// Computes the operands, and then the construct.
    pub(super) fn around(self, body: Expr) -> Expr {
        match self.0.is_empty() {
            true => body,
            false => Expr::Let { operands: self.0, body: Box::new(body) },
        }
    }
}

impl Binder<'_> {
    /// An operand for its next place. An earlier one may have given a parameter its type.
    pub(super) fn reused(&self, operand: &Typed) -> Typed {
        let data_type = match operand.expr {
            Expr::Parameter(position) if operand.data_type.oid == oid::UNKNOWN => {
                self.parameters[position]
            }
            _ => operand.data_type,
        };
        Typed { expr: operand.expr.clone(), data_type }
    }
}

/// Whether all copies of an expression have the same value, and are small.
pub(super) fn may_copy(value: &Expr) -> bool {
    parts(value) <= SEARCHED_PARTS && !value.is_volatile()
}

/// Whether it calls a function such as `random`. Those of users are often volatile only by default.
pub(super) fn differs_each_time(value: &Expr) -> bool {
    value.contains(|part, _| matches!(part, Expr::Call(_)) && part.is_volatile_call())
}

fn parts(value: &Expr) -> usize {
    let mut parts = 0;
    value.walk(0, &mut |_, _| parts += 1);
    parts
}
