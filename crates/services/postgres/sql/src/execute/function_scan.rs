//! Functions that return rows, in FROM and in the select list.
//!
//! A series is computed as it is read. Other functions return all their rows as one array.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::series::Series;
use sql_types::value::cast::{Strictness, cast, strictness};
use sql_types::value::datum::{Array, Datum, Record, Row};

use super::{Cursor, evaluate, evaluate_all};
use crate::catalog::Fields;
use crate::context::Context;
use crate::functions::domain::DomainRules;
use crate::outcome::Result;
use crate::plan::Expr;

/// What is left of the rows of one call.
enum Results {
    Series(Series),
    Elements { array: Arc<Array>, next: usize },
    Single(Option<Datum>),
}

impl Results {
    fn of(call: &Expr, row: &[Datum], context: &mut Context) -> Result<Self> {
        if let Expr::Call(call) = call
            && call.function.name == "generate_series"
        {
            let arguments = evaluate_all(&call.arguments, row, context)?;
            return Ok(match arguments.iter().any(Datum::is_null) {
                true => Self::Single(None),
                false => Self::Series(Series::new(&arguments, call.function.result)?),
            });
        }
        Ok(match evaluate(call, row, context)? {
            Datum::Array(array) if call.returns_set() => Self::Elements { array, next: 0 },
            Datum::Null if call.returns_set() => Self::Single(None),
            value => Self::Single(Some(value)),
        })
    }

    fn next(&mut self, context: &mut Context) -> Result<Option<Datum>> {
        match self {
            Self::Series(series) => Ok(series.next(&mut context.for_call())?),
            Self::Elements { array, next } => {
                context.charge(1)?;
                *next += 1;
                Ok(array.values.get(*next - 1).cloned())
            }
            Self::Single(value) => Ok(value.take()),
        }
    }
}

fn begin(calls: &[Expr], row: &[Datum], context: &mut Context) -> Result<Vec<Results>> {
    calls.iter().map(|call| Results::of(call, row, context)).collect()
}

struct FunctionScan {
    results: Vec<Results>,
    widths: Vec<usize>,
    declared: Vec<Option<Fields>>,
    /// WITH ORDINALITY: the number of the last row.
    number: Option<i64>,
}

/// The rows of several functions, side by side. `widths` tells how many fields their records have.
pub(super) fn open(
    calls: &[Expr],
    widths: &[usize],
    declared: &[Option<Fields>],
    ordinality: bool,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let results = begin(calls, &[], context)?;
    let (widths, declared) = (widths.to_vec(), declared.to_vec());
    Ok(Box::new(FunctionScan { results, widths, declared, number: ordinality.then_some(0) }))
}

impl Cursor for FunctionScan {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let (mut row, mut has_value) = (Row::with_capacity(self.widths.len()), false);
        for (at, (results, &width)) in self.results.iter_mut().zip(&self.widths).enumerate() {
            let value = results.next(context)?;
            has_value |= value.is_some();
            match (value, width) {
                (Some(Datum::Record(record)), _) if let Some(fields) = &self.declared[at] => {
                    add_as_declared(&record, fields, &mut row, context)?;
                }
                (Some(Datum::Record(record)), 1..) => {
                    let values = record.values.iter().cloned();
                    row.extend(values.chain(std::iter::repeat(Datum::Null)).take(width));
                }
                (value, 0) => row.push(value.unwrap_or_default()),
                (_, width) => row.extend(std::iter::repeat_n(Datum::Null, width)),
            }
        }
        self.number = self.number.map(|number| number + 1);
        row.extend(self.number.map(Datum::Int));
        Ok(has_value.then_some(row))
    }
}

/// The rest of the plan relies on the declared types.
fn add_as_declared(
    record: &Record,
    declared: &Fields,
    row: &mut Row,
    context: &mut Context,
) -> Result<()> {
    let mismatch = |detail: String| {
        let message = "function return row and query-specified return row do not match";
        Err(Error::new(state::DATATYPE_MISMATCH, message).detail(detail).into())
    };
    let (found, wanted) = (record.values.len(), declared.len());
    if found != wanted {
        return mismatch(format!(
            "Returned row contains {found} attributes, but query expects {wanted}."
        ));
    }
    let types = record.fields.iter().zip(declared.iter()).map(|(from, to)| (from.1, to.1));
    for (place, (value, (from, to))) in record.values.iter().zip(types).enumerate() {
        let is_same = from.oid == to.oid && (to.modifier < 0 || from.modifier == to.modifier);
        if value.is_null() || is_same {
            row.push(value.clone());
        } else if strictness(from.oid, to.oid).is_some_and(|it| it <= Strictness::Assignment) {
            row.push(cast(value.clone(), from, to, Strictness::Assignment, &context.forms())?);
        } else {
            let [from, to] = [from, to].map(|kind| context.type_name(kind));
            return mismatch(format!(
                "Returned type {from} at ordinal position {}, but query expects {to}.",
                place + 1
            ));
        }
        if let (Some(domain), Some(value)) = (to.domain(), row.last()) {
            DomainRules::of(context, domain)?.check(value, context)?;
        }
    }
    Ok(())
}

struct ProjectSet {
    input: Box<dyn Cursor>,
    calls: Vec<Expr>,
    /// The row of the input that the results belong to.
    row: Row,
    results: Vec<Results>,
}

pub(super) fn open_set(input: Box<dyn Cursor>, calls: Vec<Expr>) -> Box<dyn Cursor> {
    Box::new(ProjectSet { input, calls, row: Row::new(), results: Vec::new() })
}

impl Cursor for ProjectSet {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        loop {
            let (mut row, mut has_value) = (self.row.clone(), false);
            row.reserve_exact(self.results.len());
            for results in &mut self.results {
                let value = results.next(context)?;
                has_value |= value.is_some();
                row.push(value.unwrap_or_default());
            }
            if has_value {
                return Ok(Some(row));
            }
            let Some(row) = self.input.next(context)? else { return Ok(None) };
            self.results = begin(&self.calls, &row, context)?;
            self.row = row;
        }
    }
}
