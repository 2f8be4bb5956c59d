//! Hypothetical-set aggregates: `rank(5) WITHIN GROUP (ORDER BY a)` is the rank that a row with 5
//! would have. It follows from how many rows come before that one.

use sql_syntax::tree::{
    Call, CastForm, Expr as Ast, ExprKind, Literal, Name, Operator, SortKey, Test, TypeName, When,
};
use sql_types::error::{Error, state};

use crate::bind::operands::differs_each_time;
use crate::bind::{Binder, Typed, is_descending};
use crate::outcome::Result;

pub(in crate::bind) const NAMES: [&str; 4] = ["rank", "dense_rank", "percent_rank", "cume_dist"];

fn binary(left: Ast, symbol: &'static str, right: Ast) -> Ast {
    ExprKind::Binary { left: left.into(), operator: Operator::new(symbol), right: right.into() }
        .into()
}

fn and(left: Ast, right: Ast) -> Ast {
    ExprKind::And(vec![left, right]).into()
}

fn number(digits: &str) -> Ast {
    ExprKind::Literal(Literal::Number(digits.to_owned())).into()
}

/// Whether a row's key sorts before the given value.
fn precedes(key: &SortKey, value: &Ast) -> Result<Ast> {
    let descending = is_descending(key.direction.as_ref())?;
    let nulls_first = key.nulls_first.unwrap_or(descending);
    let is_null = |value: &Ast, negated| {
        ExprKind::Is { value: value.clone().into(), test: Test::Null, negated }.into()
    };
    let by_nulls = and(is_null(&key.expr, !nulls_first), is_null(value, nulls_first));
    let by_values = binary(key.expr.clone(), if descending { ">" } else { "<" }, value.clone());
    Ok(ExprKind::Or(vec![by_values, by_nulls]).into())
}

fn equals(key: &SortKey, value: &Ast) -> Ast {
    let (left, right) = (key.expr.clone().into(), value.clone().into());
    ExprKind::IsDistinct { left, right, negated: true }.into()
}

/// `count(DISTINCT what) FILTER (WHERE condition)`, over the rows of a call.
fn count(call: &Call, distinct: Option<Ast>, condition: Option<Ast>) -> Ast {
    ExprKind::Call(Box::new(Call {
        star: distinct.is_none(),
        distinct: distinct.is_some(),
        filter: call.filter.clone().into_iter().chain(condition).reduce(and),
        over: call.over.clone(),
        ..Call::new(Name::new(&["count"]), distinct.into_iter().collect())
    }))
    .into()
}

fn as_float(value: Ast) -> Ast {
    let to = Box::new(TypeName::new(Name::new(&["float8"])));
    ExprKind::Cast { value: value.into(), to, form: CastForm::Operator }.into()
}

impl Binder<'_> {
    /// `None` if the call is no such aggregate.
    pub(in crate::bind) fn hypothetical(
        &mut self,
        name: &str,
        call: &Call,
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
        let mut earlier = Vec::new();
        for (place, (key, value)) in pairs().enumerate() {
            let same = pairs().take(place).map(|(key, value)| equals(key, value));
            earlier.push(ExprKind::And(same.chain([precedes(key, value)?]).collect()).into());
        }
        let before = Ast::from(ExprKind::Or(earlier));
        let all = || count(call, None, None);
        let plus_one = |value| binary(value, "+", number("1"));
        let result = match name {
            "rank" => plus_one(count(call, None, Some(before))),
            "dense_rank" => {
                let fields = keys.iter().map(|key| key.expr.clone()).collect();
                let row = ExprKind::Row { fields, explicit: true }.into();
                plus_one(count(call, Some(row), Some(before)))
            }
            "percent_rank" => {
                let share = binary(as_float(count(call, None, Some(before))), "/", all());
                let empty =
                    When { condition: binary(all(), "=", number("0")), result: number("0") };
                ExprKind::Case {
                    operand: None,
                    branches: vec![empty],
                    otherwise: Some(share.into()),
                }
                .into()
            }
            _ => {
                let same = ExprKind::And(pairs().map(|(key, value)| equals(key, value)).collect());
                let reached = ExprKind::Or(vec![before, same.into()]).into();
                binary(as_float(plus_one(count(call, None, Some(reached)))), "/", plus_one(all()))
            }
        };
        let known = self.calls.aggregates.len();
        let bound = self.expression(&result)?;
        // Each key and argument stands in several places.
        let mut filters = self.calls.aggregates.iter().skip(known).flat_map(|it| &it.filter);
        if call.filter.is_none() && filters.any(differs_each_time) {
            let what = "A volatile function in a hypothetical-set aggregate";
            return Err(Error::unsupported(what).into());
        }
        Ok(Some(bound))
    }
}
