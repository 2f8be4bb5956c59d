//! Rewrites operators into the form in which PostgreSQL shows them. Frameworks compare that text.
//!
//! IN, BETWEEN and LIKE become operators, and the usual implicit casts appear. An operator of an
//! extension gets its schema for a session that does not search it: PostgreSQL would otherwise load
//! a dump with its own operator of that symbol.

use sql_syntax::tree::{Expr, ExprKind, Ident, LikeKind, Literal, Operator, Quantifier, Special};
use sql_types::value::data_type::{array_of, category, element_of, oid};

use super::notes::is_concrete;
use super::rewrite::{Reader, Rewriter};
use crate::catalog::extensions::of_type;
use crate::functions::extension_of;

impl Rewriter<'_> {
    /// The nodes below have been rewritten.
    pub(super) fn operators(&self, expr: &mut Expr) {
        let schema = self.schema_of_operator(expr);
        if self.queries == 0 || schema.is_some() {
            let kind = std::mem::replace(&mut expr.kind, ExprKind::Default);
            expr.kind = self.spelled(kind, schema.as_ref());
        }
        if self.queries == 0 {
            self.type_results(expr);
        }
        if let ExprKind::Binary { operator, .. }
        | ExprKind::Prefix { operator, .. }
        | ExprKind::QuantifiedArray { operator, .. }
        | ExprKind::QuantifiedQuery { operator, .. } = &mut expr.kind
        {
            operator.schema = schema.map(Box::new);
        }
    }

    /// Here an operator is found under any schema, so stored text needs none.
    fn schema_of_operator(&self, expr: &Expr) -> Option<Ident> {
        let Reader::Session { .. } = self.reader else { return None };
        let (left, right) = match &expr.kind {
            ExprKind::Binary { left, operator, right } if operator.symbol != "||" => (left, right),
            ExprKind::Like { value, pattern, .. } => (value, pattern),
            ExprKind::Between { value, low, .. } => (value, low),
            ExprKind::InList { value, .. }
            | ExprKind::QuantifiedArray { left: value, .. }
            | ExprKind::QuantifiedQuery { left: value, .. }
            | ExprKind::InQuery { value, .. } => (value, value),
            ExprKind::Binary { .. } => return self.schema_of(self.extension_of_call(expr)?),
            _ => return None,
        };
        let of_operand = |operand| self.kind(operand).filter(|kind| element_of(*kind).is_none());
        let of_operands = || {
            let [left, right] = [&**left, &**right].map(|one| of_operand(one).and_then(of_type));
            // Beside a text, a `citext` is one, too.
            left.filter(|_| left == right)
        };
        self.schema_of(self.extension_of_call(expr).or_else(of_operands)?)
    }

    fn extension_of_call(&self, expr: &Expr) -> Option<&'static str> {
        extension_of(self.notes.value(expr)?.call.as_ref()?.0)
    }

    fn schema_of(&self, extension: &str) -> Option<Ident> {
        let schema = self.hidden(self.catalog.extension_named(extension)?.schema)?;
        Some(Ident::new(self.catalog.schema_name(schema)))
    }

    fn spelled(&self, kind: ExprKind, schema: Option<&Ident>) -> ExprKind {
        match kind {
            ExprKind::Binary { left, operator, right } => self.binary(left, operator, right),
            ExprKind::Like { kind, value, pattern, escape: None, negated }
                if kind != LikeKind::SimilarTo =>
            {
                let symbols = if kind == LikeKind::Like { ["~~", "!~~"] } else { ["~~*", "!~~*"] };
                self.binary(value, Operator::new(symbols[usize::from(negated)]), pattern)
            }
            ExprKind::Between { value, low, high, symmetric, negated }
                if symmetric || !negated || schema.is_some() =>
            {
                let range = |low, high| self.between(&value, low, high, schema);
                let found = match symmetric {
                    true => {
                        ExprKind::Or(vec![range(&low, &high).into(), range(&high, &low).into()])
                    }
                    false => range(&low, &high),
                };
                negated_if(negated, found)
            }
            ExprKind::IsDistinct { mut left, mut right, negated } => {
                self.convert(&mut left, &mut right);
                negated_if(negated, ExprKind::IsDistinct { left, right, negated: false })
            }
            ExprKind::InList { value, list, negated } if self.is_array_of(&list, &value) => {
                self.any_of(value, list, negated)
            }
            ExprKind::InQuery { value, query, negated } if schema.is_some() => {
                let (operator, quantifier) = membership(negated);
                ExprKind::QuantifiedQuery { left: value, operator, quantifier, query }
            }
            // The elements say the type.
            ExprKind::Cast { value, to, form } => match &value.kind {
                ExprKind::Array(all) if self.has_elements(all, &to) => value.kind,
                _ => ExprKind::Cast { value, to, form },
            },
            other => other,
        }
    }

    fn binary(&self, mut left: Box<Expr>, operator: Operator, mut right: Box<Expr>) -> ExprKind {
        self.convert(&mut left, &mut right);
        ExprKind::Binary { left, operator, right }
    }

    fn between(&self, value: &Expr, low: &Expr, high: &Expr, schema: Option<&Ident>) -> ExprKind {
        let bound = |symbol, bound: &Expr| {
            let operator =
                Operator { schema: schema.cloned().map(Box::new), ..Operator::new(symbol) };
            self.binary(Box::new(value.clone()), operator, Box::new(bound.clone())).into()
        };
        ExprKind::And(vec![bound(">=", low), bound("<=", high)])
    }

    /// Shows the casts that an operator makes.
    fn convert(&self, left: &mut Expr, right: &mut Expr) {
        match (self.kind(left), self.kind(right)) {
            (Some(oid::NUMERIC), Some(oid::INT4)) => self.cast(right, oid::NUMERIC),
            (Some(oid::VARCHAR | oid::TEXT), Some(oid::VARCHAR | oid::TEXT)) => {
                self.as_text(left);
                self.as_text(right);
            }
            _ => {}
        }
    }

    fn as_text(&self, operand: &mut Expr) {
        if self.kind(operand) != Some(oid::VARCHAR) {
            return;
        }
        // A string without a type would have been read as a text.
        if let ExprKind::Cast { value, .. } = &operand.kind
            && self.notes.constant(operand.span).is_some()
        {
            operand.kind = value.kind.clone();
        }
        self.cast(operand, oid::TEXT);
    }

    /// Whether `= ANY` of the list as an array compares as IN does.
    fn is_array_of(&self, list: &[Expr], value: &Expr) -> bool {
        let is_exact = |kind: u32| category(kind) == 'N' && kind != oid::FLOAT4;
        let Some(kind) = self.kind(value) else { return false };
        let mut kinds = list.iter().filter_map(|one| self.kind(one)).peekable();
        is_concrete(kind)
            && kind != oid::FLOAT4
            && element_of(kind).is_none()
            && array_of(kind).is_some()
            && kinds.peek().is_some()
            && kinds.all(|other| other == kind || (is_exact(kind) && is_exact(other)))
    }

    fn any_of(&self, mut left: Box<Expr>, mut list: Vec<Expr>, negated: bool) -> ExprKind {
        let kind = self.kind(&left).unwrap_or(oid::UNKNOWN);
        list.iter_mut().for_each(|one| self.type_null(one, kind));
        let mut array = Box::new(ExprKind::Array(list).into());
        if let (oid::VARCHAR, Some(texts)) = (kind, array_of(oid::TEXT)) {
            self.as_text(&mut left);
            self.cast(&mut array, texts);
        }
        let (operator, quantifier) = membership(negated);
        ExprKind::QuantifiedArray { left, operator, quantifier, array }
    }

    fn has_elements(&self, elements: &[Expr], to: &sql_syntax::tree::TypeName) -> bool {
        let has_type = |element: &Expr| {
            let found = self.kind(element).and_then(array_of).and_then(|kind| self.type_of(kind));
            found.is_some_and(|found| found == *to)
        };
        !elements.is_empty() && elements.iter().all(has_type)
    }

    /// A NULL among the results of CASE and its like has their type.
    fn type_results(&self, expr: &mut Expr) {
        let Some(kind) = self.kind(expr).filter(|kind| is_concrete(*kind)) else { return };
        let results: Vec<&mut Expr> = match &mut expr.kind {
            ExprKind::Case { branches, otherwise, .. } => {
                let null = || Box::new(ExprKind::Literal(Literal::Null).into());
                let results = branches.iter_mut().map(|branch| &mut branch.result);
                results.chain([&mut **otherwise.get_or_insert_with(null)]).collect()
            }
            ExprKind::Special {
                function: Special::Coalesce | Special::Greatest | Special::Least,
                arguments,
            } => arguments.iter_mut().collect(),
            _ => return,
        };
        results.into_iter().for_each(|result| self.type_null(result, kind));
    }
}

fn membership(negated: bool) -> (Operator, Quantifier) {
    match negated {
        true => (Operator::new("<>"), Quantifier::All),
        false => (Operator::new("="), Quantifier::Any),
    }
}

fn negated_if(negated: bool, condition: ExprKind) -> ExprKind {
    if negated { ExprKind::Not(Box::new(condition.into())) } else { condition }
}
