//! Evaluation of expressions.

use std::borrow::Cow;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::built::check_built;
use sql_types::value::cast::cast;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::{Datum, Record, Row};
use sql_types::work::units;

use crate::context::Context;
use crate::execute::lookup::memoized;
use crate::execute::members::is_member;
use crate::execute::{Demand, RowSpool, lists, open_for, spooled};
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::plan::{Call, Comparison, Expr, Quantifier, Signature, Subquery, SubqueryKind};

pub(crate) fn evaluate(expr: &Expr, row: &[Datum], context: &mut Context) -> Result<Datum> {
    Ok(match expr {
        Expr::Constant(value) => value.clone(),
        Expr::Parameter(position) => {
            context.statement.run.parameters.get(*position).cloned().unwrap_or_default()
        }
        Expr::Column(column) => row[*column].clone(),
        Expr::Outer { level, column } => {
            let outer = &context.statement.run.outer;
            outer[outer.len() - level][*column].clone()
        }
        Expr::And(conditions) => return connect(conditions, false, row, context),
        Expr::Or(conditions) => return connect(conditions, true, row, context),
        Expr::Not(value) => match evaluate(value, row, context)? {
            Datum::Bool(value) => Datum::Bool(!value),
            _ => Datum::Null,
        },
        Expr::IsNull(value) => Datum::Bool(evaluate(value, row, context)?.is_null()),
        Expr::Compare { comparison, left, right } => {
            holds(*comparison, left, right, row, context)?.map_or(Datum::Null, Datum::Bool)
        }
        Expr::IsDistinct(left, right) => {
            Datum::Bool(evaluate(left, row, context)? != evaluate(right, row, context)?)
        }
        Expr::Cast { value, from, to, how } => {
            let value = evaluate(value, row, context)?;
            context.charge(units(&value))?;
            if let (Datum::Text(text), oid::TID) = (&value, to.oid)
                && let Some(key) = context.key_of_tuple_id(text)?
            {
                return Ok(key);
            }
            cast(value, *from, *to, *how, &context.forms())?
        }
        Expr::Call(call) if call.signature.spreads => {
            return spread(call, evaluate_all(&call.arguments, row, context)?, context);
        }
        Expr::Call(call) => {
            return with_values(&call.arguments, row, context, |arguments, context| {
                if call.function.is_strict() && arguments.iter().any(Datum::is_null) {
                    return Ok(Datum::Null);
                }
                context.charge(1 + arguments.iter().map(units).sum::<usize>())?;
                let value = call.function.body.call(context, arguments, &call.signature)?;
                context.charge(units(&value))?;
                Ok(value)
            });
        }
        Expr::Program(call) => {
            let arguments = evaluate_all(&call.arguments, row, context)?;
            return crate::plpgsql::call(call, arguments, context);
        }
        other => return evaluate_more(other, row, context),
    })
}

/// `None` is NULL.
fn holds(
    comparison: Comparison,
    left: &Expr,
    right: &Expr,
    row: &[Datum],
    context: &mut Context,
) -> Result<Option<bool>> {
    if let (Some(left), Some(right)) = (at_hand(left, row), at_hand(right, row)) {
        return Ok((!left.is_null() && !right.is_null()).then(|| comparison.holds(left.cmp(right))));
    }
    let left = operand(left, row, context)?;
    if left.is_null() {
        return Ok(None);
    }
    let right = operand(right, row, context)?;
    Ok((!right.is_null()).then(|| comparison.holds(left.cmp(&right))))
}

/// Lends the values of expressions. Up to two need no allocation, and a lone column no copy.
#[inline]
pub(super) fn with_values<T>(
    values: &[Expr],
    row: &[Datum],
    context: &mut Context,
    inside: impl FnOnce(&[Datum], &mut Context) -> Result<T>,
) -> Result<T> {
    let (one, two, many);
    let values: &[Datum] = match values {
        [] => &[],
        [Expr::Column(column)] => std::slice::from_ref(&row[*column]),
        [only] => {
            one = [evaluate(only, row, context)?];
            &one
        }
        [first, second] => {
            two = [evaluate(first, row, context)?, evaluate(second, row, context)?];
            &two
        }
        _ => {
            many = evaluate_all(values, row, context)?;
            &many
        }
    };
    inside(values, context)
}

/// The value of an expression, without a copy if the row or the plan has it.
#[inline]
fn operand<'a>(expr: &'a Expr, row: &'a [Datum], context: &mut Context) -> Result<Cow<'a, Datum>> {
    match at_hand(expr, row) {
        Some(value) => Ok(Cow::Borrowed(value)),
        None => evaluate(expr, row, context).map(Cow::Owned),
    }
}

#[inline]
fn at_hand<'a>(expr: &'a Expr, row: &'a [Datum]) -> Option<&'a Datum> {
    match expr {
        Expr::Constant(value) => Some(value),
        Expr::Column(column) => Some(&row[*column]),
        _ => None,
    }
}

/// A call whose last argument is a list of arguments.
fn spread(call: &Call, mut arguments: Vec<Datum>, context: &mut Context) -> Result<Datum> {
    let Some(Datum::Array(list)) = arguments.pop() else { return Ok(Datum::Null) };
    arguments.extend(list.values.iter().cloned());
    if call.function.is_strict() && arguments.iter().any(Datum::is_null) {
        return Ok(Datum::Null);
    }
    context.charge(1 + arguments.iter().map(units).sum::<usize>())?;
    let mut signature = Signature { spreads: false, ..call.signature.clone() };
    signature.arguments.pop();
    signature.arguments.resize(arguments.len(), DataType::plain(list.element));
    call.function.body.call(context, &arguments, &signature)
}

/// The expressions that are less frequent, which keeps the frequent ones small on the stack.
fn evaluate_more(expr: &Expr, row: &[Datum], context: &mut Context) -> Result<Datum> {
    Ok(match expr {
        Expr::Quantified { comparison, quantifier, value, array } => {
            let value = evaluate(value, row, context)?;
            let Datum::Array(array) = evaluate(array, row, context)? else {
                return Ok(Datum::Null);
            };
            return lists::quantified(*comparison, *quantifier, &value, &array, context);
        }
        Expr::Case { branches, otherwise } => {
            for (when, then) in branches {
                if evaluate(when, row, context)?.is_true() {
                    return evaluate(then, row, context);
                }
            }
            return evaluate(otherwise, row, context);
        }
        Expr::Coalesce(values) => {
            for value in values {
                let value = evaluate(value, row, context)?;
                if !value.is_null() {
                    return Ok(value);
                }
            }
            Datum::Null
        }
        Expr::Let { operands, body } => {
            return with_operands(operands, row, context, |it| evaluate(body, row, it));
        }
        Expr::Operand(position) => {
            let operands = &context.statement.run.operands;
            operands[operands.len() - 1 - position].clone()
        }
        Expr::Subquery(subquery) => {
            let compute = |context: &mut Context| evaluate_subquery(subquery, row, context);
            return memoized(subquery, row, context, compute);
        }
        Expr::Array { element, values } => {
            context.charge(values.len() / 16)?;
            let array = array(*element, evaluate_all(values, row, context)?)?;
            check_built(&array, &context.work).map(|()| array)?
        }
        Expr::Record { fields, values } => {
            let values = evaluate_all(values, row, context)?;
            let record = Record { fields: fields.clone(), values };
            if record.text_bytes_max() > limits::RECORD_TEXT_BYTES {
                return refuse(state::PROGRAM_LIMIT, "a record is nested too deeply or too large");
            }
            let record = Datum::Record(Arc::new(record));
            check_built(&record, &context.work).map(|()| record)?
        }
        Expr::Field(record, position) => match evaluate(record, row, context)? {
            Datum::Record(record) => record.values.get(*position).cloned().unwrap_or_default(),
            _ => Datum::Null,
        },
        Expr::Implied(_) => Datum::Bool(true),
        _ => unreachable!("the binder replaces results of aggregates, windows and sets"),
    })
}

/// Computes the operands of an [`Expr::Let`], which `inside` can then refer to.
pub(super) fn with_operands<T>(
    operands: &[Expr],
    row: &[Datum],
    context: &mut Context,
    inside: impl FnOnce(&mut Context) -> Result<T>,
) -> Result<T> {
    let outer = context.statement.run.operands.len();
    with_values(operands, row, context, |values, context| {
        context.statement.run.operands.extend(values.iter().rev().cloned());
        Ok(())
    })?;
    let result = inside(context);
    context.statement.run.operands.truncate(outer);
    result
}

pub(crate) fn evaluate_all(values: &[Expr], row: &[Datum], context: &mut Context) -> Result<Row> {
    let mut results = Row::with_capacity(values.len());
    evaluate_into(values, row, &mut results, context)?;
    Ok(results)
}

/// Replaces the values of `results`.
pub(super) fn evaluate_into(
    values: &[Expr],
    row: &[Datum],
    results: &mut Row,
    context: &mut Context,
) -> Result<()> {
    results.clear();
    results.reserve_exact(values.len());
    results.resize_with(values.len(), Datum::default);
    for (value, result) in values.iter().zip(results) {
        match value {
            // A column that is not in use.
            Expr::Constant(Datum::Null) => {}
            Expr::Column(column) => *result = row[*column].clone(),
            value => *result = evaluate(value, row, context)?,
        }
    }
    Ok(())
}

/// Replaces the values of `copy`. NULLs cost less than in a clone, and wide rows have many.
pub(super) fn copy_row(row: &[Datum], copy: &mut Row) {
    copy.truncate(row.len());
    copy.resize_with(row.len(), Datum::default);
    let pairs = row.iter().zip(copy).filter(|(value, old)| !value.is_null() || !old.is_null());
    pairs.for_each(|(value, old)| *old = value.clone());
}

/// NULL ends an AND here, as false does: the operands behind it may fail for this row.
pub(crate) fn is_true(condition: &Expr, row: &[Datum], context: &mut Context) -> Result<bool> {
    let conditions = match condition {
        Expr::And(conditions) => conditions,
        Expr::Compare { comparison, left, right } => {
            return Ok(holds(*comparison, left, right, row, context)? == Some(true));
        }
        _ => return Ok(evaluate(condition, row, context)?.is_true()),
    };
    for condition in conditions {
        if !is_true(condition, row, context)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// AND and OR: the first value that decides ends it; NULL leaves it open.
fn connect(
    conditions: &[Expr],
    decides: bool,
    row: &[Datum],
    context: &mut Context,
) -> Result<Datum> {
    let mut open = false;
    for condition in conditions {
        match evaluate(condition, row, context)?.as_bool() {
            Some(value) if value == decides => return Ok(Datum::Bool(decides)),
            Some(_) => {}
            None => open = true,
        }
    }
    Ok(if open { Datum::Null } else { Datum::Bool(!decides) })
}

pub(crate) fn compare(comparison: Comparison, left: &Datum, right: &Datum) -> Datum {
    if left.is_null() || right.is_null() {
        return Datum::Null;
    }
    Datum::Bool(comparison.holds(left.cmp(right)))
}

pub(crate) fn quantify(quantifier: Quantifier, mut results: impl Iterator<Item = Datum>) -> Datum {
    let decides = quantifier == Quantifier::Any;
    let mut open = false;
    let decided = results.any(|result| {
        open |= result.is_null();
        result.as_bool() == Some(decides)
    });
    match (decided, open) {
        (true, _) => Datum::Bool(decides),
        (false, true) => Datum::Null,
        (false, false) => Datum::Bool(!decides),
    }
}

/// ARRAY[…]: arrays as elements make another dimension.
fn array(element: u32, values: Row) -> Result<Datum> {
    let Some(Datum::Array(first)) = values.first() else {
        return Ok(Datum::array(element, values));
    };
    let mut dimensions = vec![(i32::try_from(values.len()).unwrap_or(i32::MAX), 1)];
    dimensions.extend(&first.dimensions);
    let mut elements = Row::new();
    for value in &values {
        match value {
            Datum::Array(array) if array.dimensions == first.dimensions => {
                elements.extend(array.values.iter().cloned());
            }
            _ => {
                let message =
                    "multidimensional arrays must have array expressions with matching dimensions";
                return refuse(state::ARRAY_SUBSCRIPT, message);
            }
        }
    }
    let element = first.element;
    Ok(Datum::Array(Arc::new(sql_types::value::datum::Array {
        element,
        dimensions,
        values: elements,
    })))
}

/// The rows of a subquery. Those that do not depend on the row at hand are read once.
fn subquery_rows(
    subquery: &Subquery,
    row: &[Datum],
    context: &mut Context,
) -> Result<Arc<RowSpool>> {
    if !subquery.correlated
        && let Some(rows) = context.statement.run.results.get(&subquery.id)
    {
        return Ok(rows.clone());
    }
    let cost = context.statement.run.meter.cost;
    let mut outer = Row::new();
    copy_row(row, &mut outer);
    let rows = with_outer(&mut outer, context, |context| match subquery.kind {
        SubqueryKind::Exists => {
            let is_plain = !subquery.correlated && subquery.plan.is_repeatable();
            let demand = if is_plain { Demand::AtMost(1) } else { Demand::About(1) };
            let first = open_for(&subquery.plan, demand, context)?.next(context)?;
            Ok(Vec::from_iter(first).into())
        }
        _ => spooled(&subquery.plan, context),
    });
    let rows = Arc::new(rows?);
    if !subquery.correlated {
        context.statement.run.results.insert(subquery.id, rows.clone());
        // A query that begins again has these rows, and its lookups must count the same.
        context.statement.run.meter.cost = cost;
    }
    Ok(rows)
}

/// More rows than these are mapped before anything is looked for among them.
const SEARCHED_ROWS: usize = 16;

/// Whether an array is made of a subquery whose rows exceed `work_mem`.
pub(super) fn is_spilled(array: &Expr, context: &mut Context) -> Result<bool> {
    match array {
        Expr::Subquery(subquery)
            if matches!(subquery.kind, SubqueryKind::Array(_)) && !subquery.correlated =>
        {
            Ok(subquery_rows(subquery, &[], context)?.in_memory().is_none())
        }
        _ => Ok(false),
    }
}

/// Lets what runs inside refer to `row`, which is lent to the run meanwhile.
pub(super) fn with_outer<T>(
    row: &mut Row,
    context: &mut Context,
    inside: impl FnOnce(&mut Context) -> Result<T>,
) -> Result<T> {
    // Each query within another one may add a lookup.
    if context.statement.run.outer.len() >= 2 * limits::QUERY_DEPTH {
        return refuse(state::TOO_COMPLEX, "queries are nested too deeply");
    }
    context.statement.run.outer.push(std::mem::take(row));
    let result = inside(context);
    *row = context.statement.run.outer.pop().unwrap_or_default();
    result
}

fn evaluate_subquery(subquery: &Subquery, row: &[Datum], context: &mut Context) -> Result<Datum> {
    match &subquery.kind {
        SubqueryKind::Exists => Ok(Datum::Bool(!subquery_rows(subquery, row, context)?.is_empty())),
        SubqueryKind::Scalar => {
            let scalars = &context.statement.run.scalars;
            if let Some(known) = scalars.get(&subquery.id).filter(|_| !subquery.correlated) {
                return Ok(known.clone());
            }
            let rows = subquery_rows(subquery, row, context)?;
            if rows.len() > 1 {
                let message = "more than one row returned by a subquery used as an expression";
                return refuse(state::CARDINALITY_VIOLATION, message);
            }
            let value = rows.rows_from(0).next().map_or(Ok(Datum::Null), first_value)?;
            if !subquery.correlated {
                context.statement.run.scalars.insert(subquery.id, value.clone());
            }
            Ok(value)
        }
        SubqueryKind::Array(element) => {
            if let Some(known) = context.statement.run.arrays.get(&subquery.id) {
                return Ok(known.clone());
            }
            let rows = subquery_rows(subquery, row, context)?;
            context.charge(rows.len() / 16)?;
            context.work.reserve(rows.len() * size_of::<Datum>())?;
            let values = rows.rows_from(0).map(first_value);
            let array = array(*element, values.collect::<Result<_>>()?)?;
            check_built(&array, &context.work)?;
            if !subquery.correlated {
                context.statement.run.arrays.insert(subquery.id, array.clone());
            }
            Ok(array)
        }
        SubqueryKind::Quantified { comparison, quantifier, values } => {
            let values = evaluate_all(values, row, context)?;
            let rows = subquery_rows(subquery, row, context)?;
            if (*comparison, *quantifier) == (Comparison::Equal, Quantifier::Any)
                && !subquery.correlated
                && rows.len() > SEARCHED_ROWS
                && !values.iter().any(Datum::is_null)
            {
                return is_member(&values, subquery.id, &rows, context);
            }
            let (decides, mut answer) = (*quantifier == Quantifier::Any, None);
            for (place, row) in rows.rows_from(0).enumerate() {
                context.charge(usize::from(place % 16 == 15))?;
                match compare_rows(*comparison, &values, &row?) {
                    Datum::Bool(holds) if holds == decides => return Ok(Datum::Bool(decides)),
                    Datum::Bool(_) => {}
                    open if values.iter().all(Datum::is_null) => return Ok(open),
                    open => answer = Some(open),
                }
            }
            Ok(answer.unwrap_or(Datum::Bool(!decides)))
        }
    }
}

fn first_value(row: Result<Row>) -> Result<Datum> {
    Ok(row?.into_iter().next().unwrap_or_default())
}

/// Compares several values at once, as `(a, b) = (c, d)` does.
pub(crate) fn compare_rows(comparison: Comparison, left: &[Datum], right: &[Datum]) -> Datum {
    let mut open = false;
    for (left, right) in left.iter().zip(right) {
        if left.is_null() || right.is_null() {
            open = true;
            if !matches!(comparison, Comparison::Equal | Comparison::NotEqual) {
                return Datum::Null;
            }
        } else if left != right {
            return Datum::Bool(comparison.holds(left.cmp(right)));
        }
    }
    if open { Datum::Null } else { Datum::Bool(comparison.holds(std::cmp::Ordering::Equal)) }
}
