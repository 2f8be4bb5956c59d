//! Hypothetical-set aggregates: `rank(5) WITHIN GROUP (ORDER BY a)` is the rank that a row with 5
//! would have. It follows from how many rows come before that one.

use sql_types::error::{Error, state};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    self, BinaryOperator, CaseWhen, CastKind, DuplicateTreatment, Expr as Ast, FunctionArg,
    FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident, ObjectName, OrderByExpr,
};

use super::{Binder, Typed};
use crate::outcome::Result;
use crate::parser::query_clauses::is_descending;

pub(super) const NAMES: [&str; 4] = ["rank", "dense_rank", "percent_rank", "cume_dist"];

fn joined(left: Ast, op: BinaryOperator, right: Ast) -> Ast {
    let [left, right] = [left, right].map(|side| Box::new(Ast::Nested(Box::new(side))));
    Ast::BinaryOp { left, op, right }
}

fn number(digits: &str) -> Ast {
    Ast::value(ast::Value::Number(digits.to_owned(), false))
}

/// Whether a row's key sorts before the given value.
fn precedes(key: &OrderByExpr, value: &Ast) -> Result<Ast> {
    let (own, other) = (Box::new(key.expr.clone()), Box::new(value.clone()));
    let descending = is_descending(key)?;
    let less = if descending { BinaryOperator::Gt } else { BinaryOperator::Lt };
    let nulls = match key.options.nulls_first.unwrap_or(descending) {
        true => [Ast::IsNull(own.clone()), Ast::IsNotNull(other.clone())],
        false => [Ast::IsNotNull(own.clone()), Ast::IsNull(other.clone())],
    };
    let [one, two] = nulls;
    let by_nulls = joined(one, BinaryOperator::And, two);
    Ok(joined(joined(*own, less, *other), BinaryOperator::Or, by_nulls))
}

fn equals(key: &OrderByExpr, value: &Ast) -> Ast {
    Ast::IsNotDistinctFrom(Box::new(key.expr.clone()), Box::new(value.clone()))
}

/// `count(DISTINCT what) FILTER (WHERE condition)`, over the rows of a call.
fn count(call: &ast::Function, distinct: Option<Ast>, condition: Option<Ast>) -> Ast {
    let filter = match (call.filter.as_deref().cloned(), condition) {
        (Some(filter), Some(condition)) => Some(joined(filter, BinaryOperator::And, condition)),
        (filter, condition) => filter.or(condition),
    };
    let duplicate_treatment = distinct.as_ref().map(|_| DuplicateTreatment::Distinct);
    let argument = distinct.map_or(FunctionArgExpr::Wildcard, FunctionArgExpr::Expr);
    let args = vec![FunctionArg::Unnamed(argument)];
    let list = FunctionArgumentList { duplicate_treatment, args, clauses: Vec::new() };
    Ast::Function(ast::Function {
        name: ObjectName::from(vec![Ident::new("count")]),
        args: FunctionArguments::List(list),
        filter: filter.map(Box::new),
        within_group: Vec::new(),
        ..call.clone()
    })
}

fn as_float(value: Ast) -> Ast {
    Ast::Cast {
        kind: CastKind::DoubleColon,
        expr: Box::new(Ast::Nested(Box::new(value))),
        data_type: ast::DataType::DoublePrecision,
        format: None,
    }
}

impl Binder<'_> {
    /// `None` if the call is no such aggregate.
    pub(super) fn hypothetical(
        &mut self,
        name: &str,
        call: &ast::Function,
        values: &[&Ast],
    ) -> Result<Option<Typed>> {
        let keys = &call.within_group;
        if keys.is_empty() || !NAMES.contains(&name) {
            return Ok(None);
        }
        if keys.len() != values.len() {
            let message = format!("function {name} does not exist with these arguments");
            return Err(Error::new(state::UNDEFINED_FUNCTION, message)
                .hint("It takes as many arguments as there are columns in WITHIN GROUP.")
                .into());
        }
        let pairs = || keys.iter().zip(values);
        let mut before = number("1");
        for (place, (key, value)) in pairs().enumerate() {
            let mut decides = precedes(key, value)?;
            for (key, value) in pairs().take(place) {
                decides = joined(equals(key, value), BinaryOperator::And, decides);
            }
            before = if place == 0 { decides } else { joined(before, BinaryOperator::Or, decides) };
        }
        let all = || count(call, None, None);
        let plus_one = |value| joined(value, BinaryOperator::Plus, number("1"));
        let result = match name {
            "rank" => plus_one(count(call, None, Some(before))),
            "dense_rank" => {
                let row = Ast::Tuple(keys.iter().map(|key| key.expr.clone()).collect());
                plus_one(count(call, Some(row), Some(before)))
            }
            "percent_rank" => {
                let share = as_float(count(call, None, Some(before)));
                let is_empty = joined(all(), BinaryOperator::Eq, number("0"));
                Ast::Case {
                    case_token: AttachedToken::empty(),
                    end_token: AttachedToken::empty(),
                    operand: None,
                    conditions: vec![CaseWhen { condition: is_empty, result: number("0") }],
                    else_result: Some(Box::new(joined(share, BinaryOperator::Divide, all()))),
                }
            }
            _ => {
                let same = pairs().map(|(key, value)| equals(key, value));
                let same = same.reduce(|all, one| joined(all, BinaryOperator::And, one));
                let reached = joined(before, BinaryOperator::Or, same.unwrap_or(number("1")));
                let share = as_float(plus_one(count(call, None, Some(reached))));
                joined(share, BinaryOperator::Divide, plus_one(all()))
            }
        };
        self.expression(&result).map(Some)
    }
}
