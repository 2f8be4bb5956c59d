//! Limits of single values, and of the work between two looks around.

/// Dimensions of an array, as in PostgreSQL.
pub const ARRAY_DIMENSIONS: usize = 6;

/// Levels of a JSON document.
pub const JSON_DEPTH: usize = 256;

/// Bytes that a compiled regular expression may take.
pub const REGEX_BYTES: usize = 1 << 20;

/// Steps that a regular expression may take which looks around or refers back.
pub const REGEX_STEPS: usize = 1_000_000;

/// Rows, comparisons and calls that a statement takes at once: about a millisecond.
pub const SHORT_TURN: usize = 4000;

/// Bytes of one value that a function makes.
pub const VALUE_BYTES: usize = 256 << 20;
/// Bytes of the text of a value, or of a row that is sent, as in PostgreSQL.
pub const TEXT_BYTES: usize = 1 << 30;
