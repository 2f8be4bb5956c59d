//! Error: what a statement is refused with, in the fields that PostgreSQL's clients read.

use std::collections::BTreeSet;
use std::sync::Mutex;

/// Five characters that clients act on: they retry 40001, and map 23505 to an exception.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlState(pub &'static str);

/// Codes of their own that the programs of users have raised, at most.
const OWN_CODES: usize = 10_000;

impl SqlState {
    /// The code that a program names; `None` if it cannot be one, or if there are too many already.
    pub fn named(code: &str) -> Option<Self> {
        static KNOWN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        if code.len() != 5
            || !code.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
        {
            return None;
        }
        let mut known = KNOWN.lock().expect("nothing here panics");
        if let Some(code) = known.get(code) {
            return Some(Self(code));
        }
        if known.len() >= OWN_CODES {
            return Some(state::RAISED);
        }
        // Errors are copied often, and few programs have codes of their own.
        let code: &'static str = Box::leak(code.to_owned().into_boxed_str());
        known.insert(code);
        Some(Self(code))
    }
}

/// The codes that this crate answers with (PostgreSQL manual, appendix A).
pub mod state {
    use super::SqlState;

    pub const SUCCESS: SqlState = SqlState("00000");
    pub const WARNING: SqlState = SqlState("01000");
    pub const FEATURE_NOT_SUPPORTED: SqlState = SqlState("0A000");
    pub const CARDINALITY_VIOLATION: SqlState = SqlState("21000");
    pub const DATA_EXCEPTION: SqlState = SqlState("22000");
    pub const STRING_TOO_LONG: SqlState = SqlState("22001");
    pub const NUMERIC_OUT_OF_RANGE: SqlState = SqlState("22003");
    pub const INVALID_DATETIME: SqlState = SqlState("22007");
    pub const INVALID_FRAME: SqlState = SqlState("22013");
    pub const INVALID_NAME: SqlState = SqlState("42602");
    pub const DATETIME_OVERFLOW: SqlState = SqlState("22008");
    pub const INVALID_OFFSET: SqlState = SqlState("22009");
    pub const INTERVAL_OVERFLOW: SqlState = SqlState("22015");
    pub const DIVISION_BY_ZERO: SqlState = SqlState("22012");
    pub const INVALID_CHARACTER: SqlState = SqlState("22021");
    pub const INVALID_LOGARITHM: SqlState = SqlState("2201E");
    pub const INVALID_TILES: SqlState = SqlState("22014");
    pub const INVALID_NTH_VALUE: SqlState = SqlState("22016");
    pub const INVALID_BUCKETS: SqlState = SqlState("2201G");
    pub const INVALID_ARGUMENT: SqlState = SqlState("2201F");
    pub const SUBSTRING: SqlState = SqlState("22011");
    pub const NULL_NOT_ALLOWED: SqlState = SqlState("22004");
    pub const INVALID_PARAMETER_VALUE: SqlState = SqlState("22023");
    pub const INVALID_ESCAPE_USE: SqlState = SqlState("2200C");
    pub const INVALID_ESCAPE: SqlState = SqlState("22025");
    pub const ZERO_LENGTH: SqlState = SqlState("2200F");
    pub const STRING_LENGTH_MISMATCH: SqlState = SqlState("22026");
    pub const INVALID_REGULAR_EXPRESSION: SqlState = SqlState("2201B");
    pub const INVALID_LIMIT: SqlState = SqlState("2201W");
    pub const INVALID_TEXT: SqlState = SqlState("22P02");
    pub const INVALID_BINARY: SqlState = SqlState("22P03");
    pub const BAD_COPY_FORMAT: SqlState = SqlState("22P04");
    pub const ARRAY_SUBSCRIPT: SqlState = SqlState("2202E");
    pub const UNTRANSLATABLE: SqlState = SqlState("22P05");
    pub const NOT_NULL_VIOLATION: SqlState = SqlState("23502");
    pub const FOREIGN_KEY_VIOLATION: SqlState = SqlState("23503");
    pub const UNIQUE_VIOLATION: SqlState = SqlState("23505");
    pub const CHECK_VIOLATION: SqlState = SqlState("23514");
    pub const EXCLUSION_VIOLATION: SqlState = SqlState("23P01");
    pub const ACTIVE_TRANSACTION: SqlState = SqlState("25001");
    pub const READ_ONLY_TRANSACTION: SqlState = SqlState("25006");
    pub const NO_ACTIVE_TRANSACTION: SqlState = SqlState("25P01");
    pub const IN_FAILED_TRANSACTION: SqlState = SqlState("25P02");
    pub const INVALID_STATEMENT_NAME: SqlState = SqlState("26000");
    pub const DEPENDENT_OBJECTS: SqlState = SqlState("2BP01");
    pub const CHECK_OPTION_VIOLATION: SqlState = SqlState("44000");
    pub const INVALID_CURSOR_NAME: SqlState = SqlState("34000");
    pub const INVALID_SAVEPOINT: SqlState = SqlState("3B001");
    pub const INVALID_DATABASE: SqlState = SqlState("3D000");
    pub const INVALID_SCHEMA: SqlState = SqlState("3F000");
    pub const SERIALIZATION_FAILURE: SqlState = SqlState("40001");
    pub const DEADLOCK_DETECTED: SqlState = SqlState("40P01");
    pub const COMPLETION_UNKNOWN: SqlState = SqlState("40003");
    pub const INSUFFICIENT_PRIVILEGE: SqlState = SqlState("42501");
    pub const SYNTAX_ERROR: SqlState = SqlState("42601");
    pub const ERROR_IN_ASSIGNMENT: SqlState = SqlState("22005");
    pub const CASE_NOT_FOUND: SqlState = SqlState("20000");
    pub const INVALID_FUNCTION_DEFINITION: SqlState = SqlState("42P13");
    pub const DUPLICATE_FUNCTION: SqlState = SqlState("42723");
    pub const TRIGGERED_CHANGE: SqlState = SqlState("27000");
    pub const NO_RETURN: SqlState = SqlState("2F005");
    pub const INVALID_TERMINATION: SqlState = SqlState("2D000");
    pub const RAISED: SqlState = SqlState("P0001");
    pub const NO_DATA: SqlState = SqlState("P0002");
    pub const TOO_MANY_ROWS: SqlState = SqlState("P0003");
    pub const ASSERT_FAILURE: SqlState = SqlState("P0004");
    pub const GENERATED_ALWAYS: SqlState = SqlState("428C9");
    pub const TOO_MANY_COLUMNS: SqlState = SqlState("54011");
    pub const DUPLICATE_COLUMN: SqlState = SqlState("42701");
    pub const AMBIGUOUS_COLUMN: SqlState = SqlState("42702");
    pub const UNDEFINED_COLUMN: SqlState = SqlState("42703");
    pub const UNDEFINED_OBJECT: SqlState = SqlState("42704");
    pub const NAME_TOO_LONG: SqlState = SqlState("42622");
    pub const EXTERNAL_ROUTINE: SqlState = SqlState("39000");
    pub const RESERVED_NAME: SqlState = SqlState("42939");
    pub const DUPLICATE_OBJECT: SqlState = SqlState("42710");
    pub const DUPLICATE_ALIAS: SqlState = SqlState("42712");
    pub const AMBIGUOUS_FUNCTION: SqlState = SqlState("42725");
    pub const WINDOWING_ERROR: SqlState = SqlState("42P20");
    pub const COLLATION_MISMATCH: SqlState = SqlState("42P21");
    pub const INDETERMINATE_COLLATION: SqlState = SqlState("42P22");
    pub const GROUPING_ERROR: SqlState = SqlState("42803");
    pub const DATATYPE_MISMATCH: SqlState = SqlState("42804");
    pub const WRONG_OBJECT_TYPE: SqlState = SqlState("42809");
    pub const INVALID_DEFINITION: SqlState = SqlState("42P17");
    pub const INVALID_FOREIGN_KEY: SqlState = SqlState("42830");
    pub const CANNOT_COERCE: SqlState = SqlState("42846");
    pub const UNDEFINED_FUNCTION: SqlState = SqlState("42883");
    pub const UNDEFINED_TABLE: SqlState = SqlState("42P01");
    pub const UNDEFINED_PARAMETER: SqlState = SqlState("42P02");
    pub const DUPLICATE_CURSOR: SqlState = SqlState("42P03");
    pub const DUPLICATE_DATABASE: SqlState = SqlState("42P04");
    pub const DUPLICATE_PREPARED_STATEMENT: SqlState = SqlState("42P05");
    pub const DUPLICATE_SCHEMA: SqlState = SqlState("42P06");
    pub const DUPLICATE_TABLE: SqlState = SqlState("42P07");
    pub const INVALID_COLUMN_REFERENCE: SqlState = SqlState("42P10");
    pub const INVALID_TABLE_DEFINITION: SqlState = SqlState("42P16");
    pub const INDETERMINATE_DATATYPE: SqlState = SqlState("42P18");
    pub const DISK_FULL: SqlState = SqlState("53100");
    pub const OUT_OF_MEMORY: SqlState = SqlState("53200");
    pub const CONFIGURATION_LIMIT: SqlState = SqlState("53400");
    pub const PROGRAM_LIMIT: SqlState = SqlState("54000");
    pub const TOO_COMPLEX: SqlState = SqlState("54001");
    pub const NOT_IN_PREREQUISITE_STATE: SqlState = SqlState("55000");
    pub const OBJECT_IN_USE: SqlState = SqlState("55006");
    pub const LOCK_NOT_AVAILABLE: SqlState = SqlState("55P03");
    pub const QUERY_CANCELED: SqlState = SqlState("57014");
    pub const ADMIN_SHUTDOWN: SqlState = SqlState("57P01");
    pub const CANNOT_CONNECT_NOW: SqlState = SqlState("57P03");
    pub const IO_ERROR: SqlState = SqlState("58030");
    pub const SNAPSHOT_TOO_OLD: SqlState = SqlState("72000");
    pub const SEQUENCE_LIMIT: SqlState = SqlState("2200H");
    pub const PROTOCOL_VIOLATION: SqlState = SqlState("08P01");
    pub const INTERNAL: SqlState = SqlState("XX000");
}

/// What the client is told. In a box, because most results are none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Box<ErrorFields>);

/// The fields of an ErrorResponse or NoticeResponse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorFields {
    pub code: SqlState,
    pub message: String,
    pub detail: Option<String>,
    pub hint: Option<String>,
    /// Where in its data a statement was, such as a line of COPY.
    pub context: Option<String>,
    /// `context` names all functions that were running when it was raised.
    pub has_call_stack: bool,
    /// The character of the statement's text, the first one is 1.
    pub position: Option<u32>,
    pub schema: Option<String>,
    pub table: Option<String>,
    pub column: Option<String>,
    pub data_type: Option<String>,
    pub constraint: Option<String>,
    /// The function of PostgreSQL by which drivers tell errors with the same code apart.
    pub routine: Option<&'static str>,
    /// The byte of the statement's text, until that text is at hand.
    pub location: Option<u32>,
}

impl Error {
    pub fn new(code: SqlState, message: impl Into<String>) -> Self {
        Self(Box::new(ErrorFields {
            code,
            message: message.into(),
            detail: None,
            hint: None,
            context: None,
            has_call_stack: false,
            position: None,
            schema: None,
            table: None,
            column: None,
            data_type: None,
            constraint: None,
            routine: None,
            location: None,
        }))
    }

    /// The same error in other words.
    #[must_use]
    pub fn reworded(mut self, message: String) -> Self {
        self.message = message;
        self
    }

    /// For what PostgreSQL serves and this server does not.
    pub fn unsupported(what: impl std::fmt::Display) -> Self {
        Self::new(state::FEATURE_NOT_SUPPORTED, format!("{what} is not supported"))
            .hint("docs/reference/postgresql.md lists what is served.")
    }

    #[must_use]
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = Some(detail.into());
        self
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    #[must_use]
    pub fn at(mut self, position: Option<u32>) -> Self {
        self.position = self.position.or(position);
        self
    }

    /// Says where in the statement's text the error is.
    #[must_use]
    pub fn spotted(mut self, location: Option<u32>) -> Self {
        self.location = location;
        self
    }

    /// Names the table that a constraint belongs to.
    #[must_use]
    pub fn of_table(mut self, schema: &str, table: &str) -> Self {
        self.schema = Some(schema.to_owned());
        self.table = Some(table.to_owned());
        self
    }

    #[must_use]
    pub fn of_column(mut self, column: &str) -> Self {
        self.column = Some(column.to_owned());
        self
    }

    #[must_use]
    pub fn of_type(mut self, schema: &str, name: &str) -> Self {
        self.schema = Some(schema.to_owned());
        self.data_type = Some(name.to_owned());
        self
    }

    #[must_use]
    pub fn of_constraint(mut self, constraint: &str) -> Self {
        self.constraint = Some(constraint.to_owned());
        self
    }
}

impl From<sql_syntax::Error> for Error {
    fn from(error: sql_syntax::Error) -> Self {
        let mut converted = Self::new(SqlState(error.code), error.message).at(error.position);
        converted.hint = error.hint.map(str::to_owned);
        converted
    }
}

impl std::ops::Deref for Error {
    type Target = ErrorFields;

    fn deref(&self) -> &ErrorFields {
        &self.0
    }
}

impl std::ops::DerefMut for Error {
    fn deref_mut(&mut self) -> &mut ErrorFields {
        &mut self.0
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} ({})", self.message, self.code.0)
    }
}

impl std::error::Error for Error {}
