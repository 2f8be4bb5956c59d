//! Requests that a client makes, and the steps in which a session answers them.

mod needs;

use bytes::Bytes;
use sql_rows::{Span, Timestamp};

pub use self::needs::{Answer, Need, PastRows, StatementThread, Wait, WaitTerms};
use crate::Error;

/// What a session commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitKind {
    Transaction,
    /// A transaction that creates, renames or drops a database. That takes the permission to write
    /// to all of them.
    Databases,
}

/// How values travel: as PostgreSQL's text or as its binary form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    #[default]
    Text,
    Binary,
}

/// What a client asks for. Empty names mean the unnamed statement or portal.
#[derive(Clone, Debug)]
pub enum Request {
    /// Opens the database of the login, which must be the first request.
    Connect,
    /// The same for a session that was [restored](crate::Session::restore).
    Resume,
    /// The same for a session of the server itself. No client can send this, or the next two.
    OpenDatabase {
        oid: u32,
    },
    /// Runs one transaction of a changefeed's initial snapshot.
    CopyChangefeed(crate::CopyStep),
    /// Drops the copy of a table's primary keys that foreign keys depend on.
    ResetWitnesses {
        table: u32,
    },
    /// Any number of statements, which are one transaction unless they say otherwise.
    Query {
        text: String,
    },
    /// Names one statement. Parameter types that are 0 or missing are inferred.
    Parse {
        statement: String,
        text: String,
        parameter_types: Vec<u32>,
    },
    /// Gives a statement its parameters.
    Bind {
        portal: String,
        statement: String,
        /// `None` is NULL.
        parameters: Vec<Option<Bytes>>,
        /// None for text, one for all, or one each.
        parameter_formats: Vec<Format>,
        /// None for text, one for all, or one each.
        result_formats: Vec<Format>,
    },
    DescribeStatement {
        statement: String,
    },
    DescribePortal {
        portal: String,
    },
    Execute {
        portal: String,
        /// 0 for all rows.
        row_limit: u64,
        /// The client's next message is Sync. Then the statement commits before it is answered,
        /// and is repeated by itself if another transaction came first.
        sync_follows: bool,
    },
    CloseStatement {
        statement: String,
    },
    ClosePortal {
        portal: String,
    },
    /// Ends a transaction that no BEGIN has opened.
    Sync,
    /// The messages of one statement that arrived together, such as Bind, Describe, Execute and
    /// Sync. They run in order with one timeout, and the first error ends the request.
    Batch(Vec<Request>),
}

/// The portal of a fast-path call. No client can send a name with a zero byte.
pub(crate) const FAST_PATH: &str = "\0";

impl Request {
    /// A fast-path call of a function by its number, which is answered with
    /// [`Step::FunctionResult`]. Outside a block, it is a transaction of its own.
    pub fn function_call(
        function: u32,
        parameters: Vec<Option<Bytes>>,
        parameter_formats: Vec<Format>,
        result_format: Format,
    ) -> Self {
        let (portal, statement) = (FAST_PATH.to_owned(), format!("{FAST_PATH}{function}"));
        let execute = Self::Execute { portal: portal.clone(), row_limit: 0, sync_follows: true };
        let result_formats = vec![result_format];
        let bind = Self::Bind { portal, statement, parameters, parameter_formats, result_formats };
        Self::Batch(vec![bind, execute, Self::Sync])
    }

    /// The messages of a batch, or the request itself.
    pub fn parts(&self) -> &[Request] {
        match self {
            Request::Batch(parts) => parts,
            single => std::slice::from_ref(single),
        }
    }
}

/// One column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnDescription {
    pub name: String,
    /// 0 if the column is computed.
    pub table: u32,
    /// 0 if the column is computed.
    pub attribute: i16,
    pub type_oid: u32,
    /// In bytes; -1 if it varies.
    pub type_size: i16,
    /// Such as the length of a varchar; -1 if there is none.
    pub type_modifier: i32,
    pub format: Format,
}

/// The values of one row, in the formats that the client asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataRow {
    values: Vec<u8>,
    /// Where each value ends in `values`; negative for NULL.
    ends: Vec<i64>,
}

impl DataRow {
    /// `None` is NULL.
    pub fn values(&self) -> impl ExactSizeIterator<Item = Option<&[u8]>> {
        let mut start = 0;
        self.ends.iter().map(move |&end| {
            let end = usize::try_from(end).ok()?;
            Some(&self.values[std::mem::replace(&mut start, end)..end])
        })
    }

    /// Size of all values.
    pub fn bytes(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn push(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.values);
        self.ends.push(i64::try_from(self.values.len()).expect("a row fits into memory"));
    }

    pub(crate) fn push_null(&mut self) {
        self.ends.push(-1);
    }
}

/// Something that the client is told besides the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// WARNING, NOTICE or INFO.
    pub severity: &'static str,
    pub content: Error,
}

/// Rows that move to another group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardMove {
    pub database: u32,
    pub rows: MovingRows,
    /// `None`: another group than now.
    pub to: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MovingRows {
    /// All, with the database's home.
    Database,
    Spans(Vec<Span>),
    /// Each of these goes to a group of its own.
    Ranges(Vec<Vec<Span>>),
}

/// What the host does next.
#[derive(Clone, Debug)]
pub enum Step {
    Need(Need),

    // For the client.
    /// Answer Parse, Bind, and both kinds of Close.
    Parsed,
    Bound,
    Closed,
    /// Types of the parameters: answer to the description of a statement.
    Parameters(Vec<u32>),
    Columns(Vec<ColumnDescription>),
    /// The described statement returns no rows.
    NoColumns,
    Row(DataRow),
    /// The only value of this row answers a fast-path call.
    FunctionResult(DataRow),
    Notice(Notice),
    /// A setting has changed that clients are told about.
    Setting {
        name: &'static str,
        value: String,
    },
    /// Ask the client for data, and pass it to [`copy_data`](crate::Session::copy_data).
    CopyIn {
        format: Format,
        columns: usize,
    },
    CopyOut {
        format: Format,
        columns: usize,
    },
    CopyData(Bytes),
    CopyDone,
    /// A statement is complete. This is its command tag, such as `INSERT 0 1`.
    Complete(String),
    /// The query holds no statement.
    Empty,
    /// The row limit is reached; the portal goes on with the next `Execute`.
    Suspended,

    // Ends of a request.
    Done,
    Failed(Box<Error>),
}

/// What became of a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed(Timestamp),
    /// Something that it depended on has changed. Nothing was written.
    Conflict,
    /// Nothing was written, for this reason.
    Refused(Box<Error>),
    /// It may have been written: the node lost contact with the others.
    Unknown,
}

/// Between requests: what ReadyForQuery says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    Idle,
    Open,
    /// Refuses all statements until ROLLBACK.
    Failed,
}
