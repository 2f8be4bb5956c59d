//! Requests that a client makes, and the steps in which a session answers them.

use bytes::Bytes;
use sql_rows::{Commit, Span, Timestamp};
use sql_transactions::{Bulk, SequenceRequest};

use crate::Error;
use crate::locks::LockRequest;
use crate::statistics::StatisticsRequest;

/// What a session commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitKind {
    Transaction,
    /// A transaction that creates, renames or drops a database. That takes the permission to write
    /// to all of them.
    Databases,
    /// Numbers taken from a sequence, or for a schema change. They stay with the session, also if
    /// its transaction has to run again.
    Numbers,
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

impl Request {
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
    pub spans: Vec<Span>,
    /// `None`: another group than now.
    pub to: Option<u32>,
}

/// What a session needs from its host. The host calls `next` again once it has supplied it.
#[derive(Clone, Debug)]
pub enum Need {
    /// Make a linearizable read, and call [`provide_snapshot`](crate::Session::provide_snapshot).
    Snapshot,
    /// Read as of this timestamp, and call
    /// [`provide_imported_snapshot`](crate::Session::provide_imported_snapshot).
    ImportedSnapshot(Timestamp),
    /// Send this, and call [`provide_outcome`](crate::Session::provide_outcome).
    Commit(Box<Commit>),
    /// Stage the bulk of a large transaction, and call
    /// [`provide_staged`](crate::Session::provide_staged). The next [`Need::Commit`] that is no
    /// autonomous transaction's commits it too. If the request ends before, it is discarded.
    Stage(Box<Bulk>),
    /// Ask the counters of sequences, and call
    /// [`provide_sequences`](crate::Session::provide_sequences). If the host sends none of the
    /// requests, the session uses the sequences' rows.
    Sequences(Vec<SequenceRequest>),
    /// Resolve what has blocked the last read. The snapshot has recorded it.
    Settle,
    /// Move rows, and call [`provide_moved`](crate::Session::provide_moved).
    Move(Box<ShardMove>),
    /// Pass this to the other nodes, and call
    /// [`provide_statistics`](crate::Session::provide_statistics).
    Statistics(Box<StatisticsRequest>),
    /// Collect what the sessions of all nodes do, and call
    /// [`provide_activity`](crate::Session::provide_activity).
    Activity,
    /// Wait for so long.
    Sleep { micros: u64 },
    /// Count this timeout from now on: another statement of a script, or another wait, begins.
    RestartTimer(crate::Timeout),
    /// Go on with a turn on a thread that serves no other client: this takes long.
    Thread,
    /// Another session of this node holds this row or advisory lock. Wait until it is free, or for
    /// [`LOCK_WAIT_MILLIS`](crate::limits::LOCK_WAIT_MILLIS) at most.
    LocalLock(Bytes),
    /// Ask for locks that all nodes know, and call
    /// [`provide_locks`](crate::Session::provide_locks). If others have them and the session waits,
    /// that comes once they are free, or after a second.
    ClusterLocks(Box<LockRequest>),
    /// Keep the commits of others away from these rows, as long as the session
    /// [`holds_tables`](crate::Session::holds_tables). They replace those of the need before. If
    /// the host fails to, the transaction may be refused. Counters of sequences are written back
    /// to their rows first.
    Reserve(Vec<Span>),
    /// A procedure has ended a transaction, and goes on in another one. The request must not be
    /// repeated any more. Send the answer so far, and tell a later time from now on.
    NextTransaction,
    /// COPY has used up what the client has sent. Call [`copy_data`](crate::Session::copy_data).
    CopyData,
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

/// What became of a [`Commit`].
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
