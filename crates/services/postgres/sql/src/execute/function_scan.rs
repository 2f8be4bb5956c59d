//! Functions that return rows, in FROM and in the select list.

use std::collections::VecDeque;

use sql_types::value::datum::{Datum, Row};

use super::{Cursor, Ready, evaluate};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Expr;

/// The rows of several functions, side by side. `widths` tells how many fields their records have.
pub(super) fn open(
    calls: &[Expr],
    widths: &[usize],
    ordinality: bool,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let mut results = Vec::new();
    for call in calls {
        let returns_set = call.returns_set();
        results.push(match evaluate(call, &[], context)? {
            Datum::Array(array) if returns_set => array.values.clone(),
            Datum::Null if returns_set => Vec::new(),
            value => vec![value],
        });
    }
    let longest = results.iter().map(Vec::len).max().unwrap_or(0);
    let mut rows = VecDeque::with_capacity(longest);
    for position in 0..longest {
        context.burn(1)?;
        let mut row = Row::new();
        for (values, &width) in results.iter().zip(widths) {
            match (values.get(position), width) {
                (Some(Datum::Record(record)), 1..) => {
                    let values = record.values.iter().cloned();
                    row.extend(values.chain(std::iter::repeat(Datum::Null)).take(width));
                }
                (value, 0) => row.push(value.cloned().unwrap_or_default()),
                (_, width) => row.extend(std::iter::repeat_n(Datum::Null, width)),
            }
        }
        if ordinality {
            row.push(Datum::Int(i64::try_from(position + 1).unwrap_or(i64::MAX)));
        }
        rows.push_back(row);
    }
    Ok(Box::new(Ready(rows)))
}

struct ProjectSet {
    input: Box<dyn Cursor>,
    calls: Vec<Expr>,
    ready: VecDeque<Row>,
}

pub(super) fn open_set(input: Box<dyn Cursor>, calls: Vec<Expr>) -> Box<dyn Cursor> {
    Box::new(ProjectSet { input, calls, ready: VecDeque::new() })
}

impl Cursor for ProjectSet {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        loop {
            if let Some(row) = self.ready.pop_front() {
                return Ok(Some(row));
            }
            let Some(row) = self.input.next(context)? else { return Ok(None) };
            let mut results = Vec::new();
            for call in &self.calls {
                results.push(match evaluate(call, &row, context)? {
                    Datum::Array(array) => array.values.clone(),
                    _ => Vec::new(),
                });
            }
            let longest = results.iter().map(Vec::len).max().unwrap_or(0);
            for position in 0..longest {
                context.burn(1)?;
                let mut next = row.clone();
                let values = results.iter().map(|values| values.get(position).cloned());
                next.extend(values.map(Option::unwrap_or_default));
                self.ready.push_back(next);
            }
        }
    }
}
