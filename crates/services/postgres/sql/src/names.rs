//! Names: the parts of those that are written, and those that PostgreSQL makes up.

use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

/// Bytes of a name; the rest is cut off.
const NAME_BYTES: usize = 63;

/// Lower-case, unless it was written in quotes.
pub(crate) fn folded(name: &Ident) -> String {
    name.value.clone()
}

pub(crate) fn parts(name: &Name) -> Vec<String> {
    name.0.iter().map(folded).collect()
}

/// Schema, if one is written, and name.
pub(crate) fn qualified(name: &Name) -> Result<(Option<String>, String), Error> {
    let mut parts = parts(name);
    match (parts.pop(), parts.pop(), parts.len()) {
        (Some(name), schema, 0 | 1) => Ok((schema, name)),
        _ => {
            let message = format!("improper qualified name (too many dotted names): {name}");
            Err(Error::new(state::SYNTAX_ERROR, message))
        }
    }
}

/// `database.schema.name` can only mean an object of the session's own database.
pub(crate) fn refuse_other_database(name: &Name, database: &str) -> Result<(), Error> {
    match &name.0[..] {
        [first, _, _] if first.value != database => {
            let name = parts(name).join(".");
            let message = format!("cross-database references are not implemented: \"{name}\"");
            Err(Error::new(state::FEATURE_NOT_SUPPORTED, message))
        }
        _ => Ok(()),
    }
}

/// Names that PostgreSQL makes of a table, its columns and a label, shortened as it does; the first
/// one that is free.
pub(crate) fn made(
    table: &str,
    columns: &str,
    label: &str,
    is_taken: impl Fn(&str) -> bool,
) -> String {
    let numbered = (1..).map(|number| format!("{label}{number}"));
    let mut labels = std::iter::once(label.to_owned()).chain(numbered);
    let name = |label: String| {
        let separators = if columns.is_empty() { 1 } else { 2 };
        let room = NAME_BYTES.saturating_sub(label.len() + separators);
        let (mut first, mut second) = (table.len(), columns.len());
        while first + second > room {
            *(if first > second { &mut first } else { &mut second }) -= 1;
        }
        let first = &table[..table.floor_char_boundary(first)];
        match &columns[..columns.floor_char_boundary(second)] {
            "" => format!("{first}_{label}"),
            second => format!("{first}_{second}_{label}"),
        }
    };
    labels.find_map(|label| Some(name(label)).filter(|name| !is_taken(name))).unwrap_or_default()
}
