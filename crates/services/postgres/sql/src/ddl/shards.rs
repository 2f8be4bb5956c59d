//! Moves rows of a table to another group. The host does it, while other transactions go on.

use sql_rows::Span;
use sql_rows::limits::KEY_BYTES_MAX;
use sql_syntax::definition::{MoveRows, MovedRows};
use sql_syntax::tree::Expr;
use sql_types::error::{Error, state};

use super::find_table;
use crate::bind::bind_over;
use crate::catalog::{Relation, storage_prefix};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::{Result, refuse};
use crate::step::{Need, ShardMove};
use sql_rows::limits::HOMES_LEVEL;

/// Returns once the host has moved the rows.
pub(super) fn move_rows(context: &mut Context, statement: &MoveRows) -> Result<()> {
    if let Some(outcome) = context.statement.moved.take() {
        return Ok(outcome?);
    }
    context.refuse_if_read_only("ALTER TABLE")?;
    let table = find_table(context, &statement.table)?;
    if table.storage == 0 || table.is_temporary() {
        return refuse(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name));
    }
    let rows = Span::prefix(&storage_prefix(table.storage));
    let spans = match &statement.rows {
        MovedRows::From(values) => {
            let start = place(context, &table, values)?;
            vec![Span { start: start.into(), ..rows }]
        }
        MovedRows::Before(values) => {
            let end = place(context, &table, values)?;
            vec![Span { end: end.into(), ..rows }]
        }
        MovedRows::All => {
            let indexes = table.stored_indexes().filter(|index| !index.primary);
            let others = table.witness.into_iter().chain(indexes.map(|index| index.storage));
            let others = others.map(|storage| Span::prefix(&storage_prefix(storage)));
            std::iter::once(rows).chain(others).collect()
        }
    };
    let (database, spans) = (context.known_catalog.database, Some(spans));
    Err(Need::Move(Box::new(ShardMove { database, spans, to: statement.to })).into())
}

/// Returns once the host has moved all rows of a database, and its home.
pub(super) fn move_database(context: &mut Context, database: u32, to: Option<u32>) -> Result<()> {
    if let Some(outcome) = context.statement.moved.take() {
        return Ok(outcome?);
    }
    super::require_level(context, HOMES_LEVEL, "a move of a database")?;
    Err(Need::Move(Box::new(ShardMove { database, spans: None, to })).into())
}

/// The key before which all rows with smaller values of the primary key are.
fn place(context: &mut Context, table: &Relation, values: &[Expr]) -> Result<Vec<u8>> {
    let Some(index) = table.primary_key() else {
        let message = format!("table \"{}\" has no primary key to split it by", table.name);
        return Err(Error::new(state::WRONG_OBJECT_TYPE, message)
            .hint("Move the whole table: ALTER TABLE … MOVE.")
            .into());
    };
    if values.len() > index.keys.len() {
        let message = format!("the primary key has only {} columns", index.keys.len());
        return refuse(state::SYNTAX_ERROR, message);
    }
    let mut key = storage_prefix(table.storage);
    for (value, part) in values.iter().zip(&index.keys) {
        let column = &table.columns[part.column.unwrap_or(0)];
        let value = evaluate(&bind_over(context, value, &[], column.data_type)?, &[], context)?;
        index.key_format.encode(&value, part.descending, part.nulls_first, &mut key);
    }
    if key.len() > KEY_BYTES_MAX {
        return refuse(state::PROGRAM_LIMIT, "no primary key is as long as this");
    }
    Ok(key)
}
