//! Limits of single values, and of the work between two looks around.

/// Dimensions of an array, as in PostgreSQL.
pub const ARRAY_DIMENSIONS: usize = 6;

/// Levels of a JSON document.
pub const JSON_DEPTH: usize = 256;

/// Bytes that a compiled regular expression may take.
pub const REGEX_BYTES: usize = 1 << 20;

/// Named classes of a regular expression that is larger than that, and so is compiled in parts.
pub const REGEX_CLASSES: usize = 100;

/// Bytes of a regular expression, and named classes that it may have at all.
pub const REGEX_PATTERN_BYTES: usize = 256 << 10;
pub const REGEX_CLASSES_READ: usize = 2000;

/// Groups within each other in a regular expression.
pub const REGEX_DEPTH: usize = 100;

/// Steps that a regular expression may take which looks around or refers back.
pub const REGEX_STEPS: usize = 1_000_000;

/// Rows, comparisons and calls that a statement takes at once: about a millisecond.
pub const SHORT_TURN: usize = 4000;

/// Bytes of one value that a function makes.
pub const VALUE_BYTES: usize = 256 << 20;
/// Bytes of the text of a value, or of a row that is sent, as in PostgreSQL.
pub const TEXT_BYTES: usize = 1 << 30;

/// Records, arrays and ranges within each other in a stored value.
pub const STORED_DEPTH: usize = 8;

/// Elements of a `vector` or `halfvec`, as in pgvector.
pub const VECTOR_DIMENSIONS: usize = 16_000;

/// Labels of an `ltree` or of a query for one, as in PostgreSQL.
pub const LTREE_LABELS: usize = 65_535;

/// Characters of one such label, as in PostgreSQL 15.
pub const LTREE_LABEL_CHARACTERS: usize = 255;

/// Parentheses and negations within each other in an `ltxtquery`.
pub const LTXTQUERY_DEPTH: usize = 100;

/// Bytes of the name of a locale.
pub const LOCALE_BYTES: usize = 256;

/// Collators that a thread keeps.
pub const CACHED_COLLATORS: usize = 32;

/// Combining marks in a row that a collator sees together. Its work grows with their square.
pub const COMBINING_MARKS: usize = 128;

/// Of a `cube`, as in PostgreSQL.
pub const CUBE_DIMENSIONS: usize = 100;
