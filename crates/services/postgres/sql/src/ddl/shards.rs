//! Moves rows to other groups. The host does it, while other transactions go on.

use bytes::Bytes;
use sql_rows::Span;
use sql_rows::limits::{HOMES_LEVEL, KEY_BYTES_MAX};
use sql_syntax::definition::{MoveRows, MovedRows, TenantRanges};
use sql_syntax::tree::Expr;
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::KeyFormat;

use super::find_table;
use super::indexes::reindex::find_index;
use crate::bind::bind_over;
use crate::catalog::tenant_keys::tenancy;
use crate::catalog::{Index, Relation, storage_prefix};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::{Result, refuse};
use crate::step::{MovingRows, Need, ShardMove};

/// Returns once the host has moved the rows.
pub(super) fn move_rows(context: &mut Context, statement: &MoveRows) -> Result<()> {
    if let Some(outcome) = context.statement.moved.take() {
        return Ok(outcome?);
    }
    context.refuse_if_read_only(if statement.is_index { "ALTER INDEX" } else { "ALTER TABLE" })?;
    let catalog = context.catalog()?;
    let (table, index) = match statement.is_index {
        true => find_index(context, &catalog, &statement.table)
            .map(|(table, index)| (table.clone(), Some(index)))?,
        false => (find_table(context, &statement.table)?, None),
    };
    let storage = index.map_or(table.storage, |index| index.storage);
    if storage == 0 || table.is_temporary() {
        return refuse(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name));
    }
    let (rows, key) = (Span::prefix(&storage_prefix(storage)), index.or(table.primary_key()));
    let spans = match &statement.rows {
        MovedRows::From(values) => {
            vec![Span { start: place(context, &table, key, values)?, ..rows }]
        }
        MovedRows::Before(values) => {
            vec![Span { end: place(context, &table, key, values)?, ..rows }]
        }
        MovedRows::All if index.is_some() => vec![rows],
        MovedRows::All => {
            let indexes = table.stored_indexes().filter(|index| !index.primary);
            let others = table.witness.into_iter().chain(indexes.map(|index| index.storage));
            let others = others.map(|storage| Span::prefix(&storage_prefix(storage)));
            std::iter::once(rows).chain(others).collect()
        }
    };
    let spans = if storage == table.storage { with_witnesses(spans, &table) } else { spans };
    ask_to_move(catalog.database, MovingRows::Spans(spans), statement.to)
}

/// The witnesses of rows have the same keys, and are written together with them.
fn with_witnesses(mut spans: Vec<Span>, table: &Relation) -> Vec<Span> {
    let (Some(witness), [rows]) = (table.witness, &spans[..]) else { return spans };
    let (own, all) = (Span::prefix(&storage_prefix(table.storage)), storage_prefix(witness));
    let moved = |key: &Bytes| Bytes::from([&all[..], &key[all.len()..]].concat());
    let end = if rows.end == own.end { Span::prefix(&all).end } else { moved(&rows.end) };
    spans.push(Span { start: moved(&rows.start), end });
    spans
}

/// Returns once the host has moved all rows of a database, and its home.
pub(super) fn move_database(context: &mut Context, database: u32, to: Option<u32>) -> Result<()> {
    if let Some(outcome) = context.statement.moved.take() {
        return Ok(outcome?);
    }
    super::require_level(context, HOMES_LEVEL, "a move of a database")?;
    ask_to_move(database, MovingRows::Database, to)
}

/// Returns once the host has moved the rows of all tables and indexes that begin with a column.
pub(super) fn move_tenants(
    context: &mut Context,
    database: u32,
    column: &str,
    ranges: &TenantRanges,
) -> Result<()> {
    let catalog = context.catalog()?;
    if database != catalog.database {
        let error = Error::new(state::OBJECT_IN_USE, "only the current database can be split");
        return Err(error.hint("Connect to that database.").into());
    }
    let Some(found) = tenancy(&catalog, column) else {
        let message = format!("no primary key begins with column \"{column}\"");
        return refuse(state::UNDEFINED_COLUMN, message);
    };
    if let Some(outcome) = context.statement.moved.take() {
        outcome?;
        for table in found.other_tables {
            let message = format!(
                "table \"{table}\" has no primary key that begins with \"{column}\", and stays"
            );
            let hint = "Put that column first in its primary key, and split the database again.";
            context.notice("NOTICE", Error::new(state::SUCCESS, message).hint(hint));
        }
        for index in found.other_indexes {
            let message = format!("index \"{index}\" does not begin with \"{column}\", and stays");
            let hint = "Transactions that change it need several groups.";
            context.notice("NOTICE", Error::new(state::SUCCESS, message).hint(hint));
        }
        return Ok(());
    }
    super::require_level(context, HOMES_LEVEL, "a split of a database")?;
    let mut bound = |value: &Expr| bound_of(context, value, found.data_type);
    match ranges {
        TenantRanges::SplitAt(values) => {
            let mut bounds = values.iter().map(bound).collect::<Result<Vec<_>>>()?;
            bounds.sort_unstable();
            bounds.dedup();
            ask_to_move(database, MovingRows::Ranges(found.key.ranges(&bounds)), None)
        }
        TenantRanges::Move { bounds, to } => {
            let from = bounds[0].as_ref().map(&mut bound).transpose()?;
            let before = bounds[1].as_ref().map(&mut bound).transpose()?;
            let spans = found.key.spans(from.as_deref(), before.as_deref());
            ask_to_move(database, MovingRows::Spans(spans), *to)
        }
    }
}

fn ask_to_move(database: u32, rows: MovingRows, to: Option<u32>) -> Result<()> {
    Err(Need::Move(Box::new(ShardMove { database, rows, to })).into())
}

fn value_of(context: &mut Context, value: &Expr, data_type: DataType) -> Result<Datum> {
    evaluate(&bind_over(context, value, &[], data_type)?, &[], context)
}

/// The ascending key of a tenant.
fn bound_of(context: &mut Context, value: &Expr, data_type: DataType) -> Result<Bytes> {
    let (value, mut key) = (value_of(context, value, data_type)?, Vec::new());
    if value.is_null() {
        return refuse(state::NULL_NOT_ALLOWED, "a range cannot begin or end at null");
    }
    KeyFormat::Canonical.encode(&value, false, false, &mut key);
    within_limit(key, storage_prefix(0).len())
}

/// The key before which all rows with smaller values are.
fn place(
    context: &mut Context,
    table: &Relation,
    index: Option<&Index>,
    values: &[Expr],
) -> Result<Bytes> {
    let Some(index) = index else {
        let message = format!("table \"{}\" has no primary key to split it by", table.name);
        return Err(Error::new(state::WRONG_OBJECT_TYPE, message)
            .hint("Move the whole table: ALTER TABLE … MOVE.")
            .into());
    };
    if values.len() > index.keys.len() {
        let what = if index.primary { "primary key" } else { "index" };
        let message = format!("the {what} has only {} columns", index.keys.len());
        return refuse(state::SYNTAX_ERROR, message);
    }
    let mut key = storage_prefix(index.storage);
    for (value, part) in values.iter().zip(&index.keys) {
        let Some(column) = part.column.filter(|_| !index.is_inverted()) else {
            return Err(Error::unsupported("A split of this index").into());
        };
        let value = value_of(context, value, table.columns[column].data_type)?;
        index.key_format.encode(&value, part.descending, part.nulls_first, &mut key);
    }
    within_limit(key, 0)
}

fn within_limit(key: Vec<u8>, prefix_bytes: usize) -> Result<Bytes> {
    if key.len() + prefix_bytes > KEY_BYTES_MAX {
        return refuse(state::PROGRAM_LIMIT, "no primary key is as long as this");
    }
    Ok(key.into())
}
