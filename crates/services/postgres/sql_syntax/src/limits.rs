//! Limits of the lexer and the parser.

/// Bytes of a name; the rest is cut off.
pub const NAME_BYTES: usize = 63;

/// Expressions, queries and joins within each other. Each link of a chain of operators or joins
/// counts, and so does each pair of parentheses. AND, OR, UNION and lists count once.
pub const HEIGHT: usize = 400;

/// The paths and columns of one JSON_TABLE, times its variables: each call passes them all.
pub const JSON_TABLE_VARIABLES: usize = 65_536;
