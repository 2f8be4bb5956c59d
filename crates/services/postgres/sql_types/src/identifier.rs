//! Identifiers: how the name of a table, a column or a type is written.

/// Quotes a name if it would not come back as written.
pub fn quoted(name: &str) -> String {
    sql_syntax::quote_name(name).into_owned()
}
