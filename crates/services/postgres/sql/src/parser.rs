//! Parser: the text of a client's query into statements, within this crate's limits.
//!
//! Not here: the grammar (`sql_syntax`).

mod escapes;
mod shape;

use sql_syntax::tree::{Assignment, Query, QueryBody, Statement};
use sql_types::error::{Error, state};

pub(crate) use escapes::{string_length, with_escapes};
pub(crate) use shape::{Literal, shape};

use crate::limits;

/// Memory for each word or sign of a text, and for what becomes of it.
const MEMORY_PER_TOKEN: usize = 256;

/// About what it takes to parse a text. Words within single quotes are one.
pub(crate) fn memory_for(text: &str) -> usize {
    let (mut tokens, mut in_quotes, mut in_word) = (0_usize, false, false);
    for byte in text.bytes() {
        let continues = in_word && (byte.is_ascii_alphanumeric() || byte >= 0x80 || byte == b'_');
        in_word = byte.is_ascii_alphanumeric() || byte >= 0x80 || byte == b'_';
        if byte == b'\'' {
            in_quotes = !in_quotes;
        } else if !in_quotes && !continues {
            tokens += 1;
        }
    }
    tokens.saturating_mul(MEMORY_PER_TOKEN).saturating_add(text.len())
}

/// Reads the statements of a query. Empty ones are left out.
pub(crate) fn parse(text: &str) -> Result<Vec<Statement>, Error> {
    if text.len() > limits::QUERY_BYTES {
        let message = format!("a query may have up to {} bytes", limits::QUERY_BYTES);
        return Err(Error::new(state::PROGRAM_LIMIT, message));
    }
    Ok(sql_syntax::parse(text)?)
}

/// Whether a query is `UPDATE pg_index SET indisready = …`, which loaders send to pause indexes.
pub(crate) fn is_readiness_update(query: &Query) -> bool {
    let QueryBody::Update(update) = &query.body else { return false };
    let sets_readiness = |assignment: &Assignment| match assignment {
        Assignment::Single { column, .. } => column.name.value == "indisready",
        Assignment::Multiple { .. } => false,
    };
    query.with.is_none()
        && update.target.relation.name.builtin() == Some("pg_index")
        && update.returning.items.is_empty()
        && update.assignments.iter().all(sets_readiness)
}
