//! Fail: why code that runs a statement returns early.
//!
//! A pause unwinds the innermost statement, which runs again from its beginning once the host has
//! answered. Not here: which statements wait in place instead (`context::waits`).

use std::sync::Arc;

use sql_transactions::spill::SpillError;
use sql_transactions::{SequenceState, Unready};
use sql_types::error::{Error, state};
use sql_types::work::Stop;

use crate::catalog::Relation;
use crate::step::Need;

pub(crate) type Result<T, E = Fail> = std::result::Result<T, E>;

#[derive(Debug)]
pub(crate) enum Fail {
    /// The client is told.
    Error(Box<Error>),
    /// The statement runs again after this.
    Pause(Pause),
}

#[derive(Clone, Debug)]
pub(crate) enum Pause {
    /// The host supplies it. For the other pauses, the session runs a transaction of its own.
    Host(Need),
    /// A schema change needs so many numbers, none of them below `least`.
    Numbers { least: u32, count: u32, is_for_copy: bool },
    /// A sequence's numbers are used up. How many more are wanted.
    Sequence { sequence: Arc<Relation>, count: u32 },
    /// `setval`, which no rollback takes back.
    SetSequence { oid: u32, state: SequenceState },
    /// What a sequence has reached, which belongs to no snapshot.
    ReadSequence { oid: u32, start: i64 },
    /// The same for sequences of any database: their cluster numbers, each with its start.
    ReadOtherSequences(Vec<(u32, i64)>),
}

impl From<Need> for Pause {
    fn from(need: Need) -> Self {
        Self::Host(need)
    }
}

impl From<Need> for Fail {
    fn from(need: Need) -> Self {
        Self::Pause(Pause::Host(need))
    }
}

impl From<Error> for Fail {
    fn from(error: Error) -> Self {
        Self::Error(Box::new(error))
    }
}

impl From<sql_syntax::Error> for Fail {
    fn from(error: sql_syntax::Error) -> Self {
        Error::from(error).into()
    }
}

impl From<Stop> for Fail {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Error(error) => error.into(),
            Stop::GiveWay => Need::Thread.into(),
        }
    }
}

/// The message of [`Unready::Missed`]. A newer snapshot may have the rows.
pub(crate) const MISSED_ROWS: &str =
    "could not serialize access: the rows were out of reach when the transaction began";

impl From<Unready> for Fail {
    fn from(unready: Unready) -> Self {
        match unready {
            Unready::TooOld => Error::new(state::SNAPSHOT_TOO_OLD, "snapshot too old")
                .hint("The transaction was open for too long: old versions of rows are gone.")
                .into(),
            Unready::Unsettled => Need::Settle.into(),
            Unready::TooNarrow => Need::Snapshot.into(),
            Unready::Remote => Need::WaitingThread.into(),
            Unready::Missed => Error::new(state::SERIALIZATION_FAILURE, MISSED_ROWS).into(),
            Unready::Failed(reason) => Error::new(state::IO_ERROR, reason).into(),
        }
    }
}

impl From<SpillError> for Fail {
    fn from(error: SpillError) -> Self {
        spill_error(error).into()
    }
}

/// What a client is told if a temporary file fails.
pub fn spill_error(error: SpillError) -> Error {
    match error {
        SpillError::DiskFull(reason) => {
            Error::new(state::DISK_FULL, format!("could not write to a temporary file: {reason}"))
                .hint("Work on fewer rows at a time. TRUNCATE needs no temporary space.")
        }
        SpillError::OverLimit(bytes) => {
            let kib = bytes >> 10;
            let message = format!("temporary file size exceeds temp_file_limit ({kib}kB)");
            Error::new(state::CONFIGURATION_LIMIT, message)
        }
        SpillError::Failed(reason) => Error::new(state::IO_ERROR, reason),
    }
}

impl Fail {
    /// Says where in the statement an error is, if it concerns what is written there.
    pub(crate) fn spotted(self, code: crate::SqlState, location: Option<u32>) -> Self {
        match self {
            Self::Error(error) if error.code == code && error.location.is_none() => {
                (*error).spotted(location).into()
            }
            other => other,
        }
    }

    /// Turns the place of an error into the position that clients are told.
    pub(crate) fn positioned(self, text: &str) -> Self {
        match self {
            Self::Error(error) => {
                let position =
                    error.location.and_then(|place| sql_syntax::position_of(text, place));
                (*error).at(position).into()
            }
            other => other,
        }
    }
}

/// Returns early with an error.
pub(crate) fn refuse<T>(code: crate::SqlState, message: impl Into<String>) -> Result<T> {
    Err(Error::new(code, message).into())
}
