//! Which operands get parentheses (PostgreSQL manual, section 4.1.6).

use crate::tree::{Expr, ExprKind, Literal, Special};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Parentheses {
    /// Only where the order of operators needs them, or is hard to remember.
    #[default]
    Few,
    /// As `pg_get_expr(…, true)` and `\d` show an expression.
    Pretty,
    /// Around each operator, as `pg_get_expr` shows it.
    Full,
}

/// How tightly the outermost operator of an expression binds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Or,
    And,
    Not,
    /// Also COLLATE, AT TIME ZONE and OVERLAPS, which the grammar does not allow in all operands.
    Is,
    Comparison,
    Like,
    Other,
    Sum,
    Product,
    Sign,
    Power,
    Atom,
}

pub(super) fn rank(expr: &Expr) -> Rank {
    match &expr.kind {
        ExprKind::Or(_) => Rank::Or,
        ExprKind::And(_) => Rank::And,
        ExprKind::Not(_) => Rank::Not,
        ExprKind::Is { .. }
        | ExprKind::IsDistinct { .. }
        | ExprKind::Collate { .. }
        | ExprKind::Special { function: Special::AtTimeZone | Special::Overlaps, .. } => Rank::Is,
        ExprKind::QuantifiedArray { .. } | ExprKind::QuantifiedQuery { .. } => Rank::Comparison,
        ExprKind::Between { .. }
        | ExprKind::Like { .. }
        | ExprKind::InList { .. }
        | ExprKind::InQuery { .. } => Rank::Like,
        ExprKind::Binary { operator, .. } if operator.schema.is_none() => match &*operator.symbol {
            "=" | "<>" | "<" | "<=" | ">" | ">=" => Rank::Comparison,
            "+" | "-" => Rank::Sum,
            "*" | "/" | "%" => Rank::Product,
            "^" => Rank::Power,
            _ => Rank::Other,
        },
        ExprKind::Prefix { operator, .. }
            if operator.schema.is_none() && matches!(&*operator.symbol, "+" | "-") =>
        {
            Rank::Sign
        }
        ExprKind::Binary { .. } | ExprKind::Prefix { .. } => Rank::Other,
        ExprKind::Literal(Literal::Number(digits)) if digits.starts_with('-') => Rank::Sign,
        _ => Rank::Atom,
    }
}

impl Parentheses {
    /// Whether an expression has parentheses wherever it stands.
    pub(super) fn always_enclose(self, expr: &Expr) -> bool {
        match (self, &expr.kind) {
            (Self::Few, _) | (_, ExprKind::Literal(_)) => false,
            (_, ExprKind::Exists(_)) => self == Self::Full,
            (_, ExprKind::Special { .. }) => rank(expr) != Rank::Atom,
            _ => self == Self::Full && rank(expr) != Rank::Atom,
        }
    }

    /// Whether an operand of `parent` needs them.
    pub(super) fn enclose(self, parent: &Expr, operand: &Expr, is_first: bool) -> bool {
        let (outer, inner) = (rank(parent), rank(operand));
        let is_pretty = self == Self::Pretty;
        match (&parent.kind, &operand.kind) {
            // It could be taken for a whole item of a select list.
            (_, ExprKind::Star(_)) => self == Self::Few,
            _ if inner == Rank::Atom => false,
            (ExprKind::Prefix { .. } | ExprKind::Collate { .. } | ExprKind::Special { .. }, _) => {
                true
            }
            (ExprKind::QuantifiedArray { .. } | ExprKind::QuantifiedQuery { .. }, _) => true,
            (_, ExprKind::Literal(_)) => inner <= outer,
            (_, ExprKind::QuantifiedArray { .. }) if is_pretty => true,
            _ if is_pretty && outer > Rank::Not => {
                let is_arithmetic = |rank| matches!(rank, Rank::Sum | Rank::Product);
                !(is_arithmetic(outer) && is_arithmetic(inner))
                    || inner < outer
                    || (inner == outer && !is_first)
            }
            // Release 0.6 reads all that follows as its second operand.
            (_, ExprKind::IsDistinct { .. }) if !is_pretty => true,
            (
                ExprKind::Binary { operator: first, .. },
                ExprKind::Binary { operator: second, .. },
            ) if inner == outer && is_first => match inner {
                Rank::Comparison => true,
                Rank::Other => first != second,
                _ => false,
            },
            _ => inner <= outer,
        }
    }
}
