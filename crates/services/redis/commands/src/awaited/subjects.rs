//! Subjects: which changes can give a waiting client something (`store::Changes`).
//!
//! Invariant: a look finds the same until one of its subjects changes, or the number of its
//! database. Expiry counts once the leader has deleted the key.

use crate::data_types::streams::reads::Reading;
use crate::data_types::streams::stream;
use crate::program::Call;
use crate::state::State;
use crate::value::{DatabaseRecord, MESSAGES, key_name};
use store::{StoreFailure, Subject};
use structures::{Reader, Space, subject_of};

/// What a call of [`Call::looks`] has found.
#[derive(Debug, Default)]
pub struct Found {
    /// How many clients have a reason to try again.
    pub clients: usize,
    pub subjects: Vec<Subject>,
}

/// For names in the spaces that have subjects.
pub(crate) fn subject(name: &[u8]) -> Subject {
    subject_of(name).expect("keys, orders and counters have subjects")
}

/// The subject of a look's key.
pub(crate) fn key_subject(look: &Call) -> Subject {
    let key = Reading::parse(&look.arguments).map_or(&look.arguments[1], |read| &read.keys[0]);
    subject(&key_name(0, key))
}

/// The subject of the consumer groups of a look's stream. `XGROUP SETID` changes nothing else.
pub(crate) fn groups_subject(state: &State<'_>, look: &Call) -> Option<Subject> {
    let stream = stream(state, &Reading::parse(&look.arguments).ok()?.keys[0]).ok()??;
    Some(subject(&state.within(Space::Order, &stream)))
}

/// It changes with each message for subscribers.
#[must_use]
pub fn message_subject() -> Subject {
    subject(MESSAGES)
}

/// It changes with [`database_number`], and more often.
#[must_use]
pub fn database_subject(index: u8) -> Subject {
    subject(&DatabaseRecord::name(index))
}

/// `SWAPDB` changes it, and no key.
///
/// # Errors
/// The node must stop.
pub fn database_number(reader: &Reader, index: u8) -> Result<u32, StoreFailure> {
    let database = DatabaseRecord::decode(index, reader.get(&DatabaseRecord::name(index))?);
    Ok(database.map_err(|_| reader.corrupt("a database"))?.number)
}
