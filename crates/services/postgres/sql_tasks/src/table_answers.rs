//! Table Answers: says in SQL's terms how work on the groups of tables has ended (`table_tasks`).

use bytes::Bytes;
use replica::RequestError;
use sql::{Error, Outcome, SqlState, state};
use sql_rows::{RowCount, Span, Timestamp};
use sql_transactions::{Direction, Row, RowSnapshot, Unready};
use table_tasks::limits::TRANSACTION_BYTES_MAX;
use table_tasks::{Ending, NotMoved, Refused};

const DISK_FULL: SqlState = SqlState("53100");
const TOO_BUSY: SqlState = SqlState("53000");
const NOT_READY: SqlState = SqlState("55000");

/// How a commit has ended.
pub(crate) fn outcome(ending: Ending) -> Outcome {
    match ending {
        Ending::Committed(timestamp) => Outcome::Committed(timestamp),
        Ending::Conflict => Outcome::Conflict,
        Ending::Unknown => Outcome::Unknown,
        Ending::Refused(refused) => Outcome::Refused(Box::new(refusal(refused))),
    }
}

fn refusal(refused: Refused) -> Error {
    match refused {
        Refused::TooLarge(bytes) => {
            let (writes, most) = (bytes >> 20, TRANSACTION_BYTES_MAX >> 20);
            let message =
                format!("the transaction writes {writes} MiB; at most {most} MiB are allowed");
            Error::new(state::PROGRAM_LIMIT, message).hint("Commit more often.")
        }
        Refused::KeyTooLong => {
            let most = sql_rows::limits::KEY_BYTES_MAX;
            let message = format!("a key or an index entry has more than {most} bytes");
            let hint = "Index a hash of the value, such as md5(column), or a part of it.";
            Error::new(state::PROGRAM_LIMIT, message).hint(hint)
        }
        Refused::TooOld => {
            Error::new(state::SERIALIZATION_FAILURE, "the transaction is too old to commit")
        }
        Refused::By(error) => {
            let code = match error {
                RequestError::NoSpace => DISK_FULL,
                RequestError::Fenced => state::READ_ONLY_TRANSACTION,
                RequestError::TooLarge => state::PROGRAM_LIMIT,
                RequestError::NotCapable => state::FEATURE_NOT_SUPPORTED,
                _ => TOO_BUSY,
            };
            Error::new(code, format!("the transaction was not committed: {error}"))
        }
        Refused::Spill(error) => sql::spill_error(error),
        Refused::Because(why) => Error::new(TOO_BUSY, why),
    }
}

/// Why rows did not move.
pub(crate) fn not_moved(why: NotMoved) -> Error {
    match why {
        NotMoved::NoGroup(number) => {
            let message = format!("there is no group {number} with tables");
            Error::new(state::UNDEFINED_OBJECT, message)
                .hint("Without TO GROUP, the server chooses one.")
        }
        NotMoved::Because(why) => Error::new(NOT_READY, why),
    }
}

/// Takes the place of rows that cannot be had now. Every read fails with the reason.
pub(crate) struct NoSnapshot(pub(crate) String);

impl RowSnapshot for NoSnapshot {
    /// No lock is newer, so that statements go on to their first read.
    fn timestamp(&self) -> Timestamp {
        Timestamp(u64::MAX)
    }

    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Unready> {
        Err(Unready::Failed(self.0.clone()))
    }

    fn scan(&self, _: &Span, _: Direction, _: usize) -> Result<Vec<Row>, Unready> {
        Err(Unready::Failed(self.0.clone()))
    }

    fn places(&self, _: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        Err(Unready::Failed(self.0.clone()))
    }

    fn count(&self, _: u32) -> Result<RowCount, Unready> {
        Err(Unready::Failed(self.0.clone()))
    }
}
