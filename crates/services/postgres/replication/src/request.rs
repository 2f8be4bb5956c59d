//! What a session asks its host about slots, and the answers.

use crate::{Loss, Lsn};
use sql_rows::Timestamp;

/// The session that reads or creates a slot.
#[derive(Clone, Debug)]
pub struct Reader {
    pub process_id: i32,
    /// The name of its database.
    pub database: String,
}

#[derive(Clone, Debug)]
pub enum SlotRequest {
    /// Answered with [`SlotAnswer::Created`].
    Create { name: String, is_temporary: bool, by: Reader },
    /// `waits` says whether to wait for the slot's reader to end.
    Drop { name: String, waits: bool },
    /// Skips changes. Answered with the new position.
    Advance { name: String, to: Lsn, by: Reader },
    /// The host opens a stream, which follows the request.
    Start { name: String, from: Lsn, publications: Vec<String>, by: Reader },
    /// Answered with a position behind all acknowledged commits.
    End,
    /// Answered with the slots of these databases.
    List(Vec<u32>),
}

#[derive(Clone, Debug)]
pub enum SlotAnswer {
    Done,
    /// The slot has exactly the commits that a snapshot at this timestamp lacks.
    Created(Lsn, Timestamp),
    Position(Lsn),
    Slots(Vec<SlotState>),
}

/// A slot as users see it.
#[derive(Clone, Debug)]
pub struct SlotState {
    pub name: String,
    pub database: u32,
    pub database_name: String,
    pub is_temporary: bool,
    /// The process id of its reader.
    pub reader: Option<i32>,
    pub restart: Lsn,
    pub confirmed: Lsn,
    pub retained_bytes: u64,
    pub limit_bytes: u64,
    pub loss: Option<Loss>,
}

/// Why a request has failed, or a stream has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotError {
    Exists,
    Missing,
    /// The session with this process id reads it.
    Active(i32),
    TooMany,
    Lost(Loss),
    /// The position lies behind the end of the log, which is given.
    Ahead(Lsn),
    /// The position lies before the confirmed one, which is given.
    Behind(Lsn),
    /// The subscriber's publications cannot be sent together. One sentence.
    Unsupported(String),
    /// Another attempt may succeed. One sentence.
    Unavailable(String),
}

impl From<String> for SlotError {
    fn from(why: String) -> SlotError {
        SlotError::Unavailable(why)
    }
}
