//! Dead Letter Channel: messages that can never be delivered as they are.
//!
//! The commit that takes such a message from the outbox also writes its dead letter, and takes
//! effect only if no other relay has recorded a round since. So each dead letter is written once.
//! Below [`ENVELOPE_LEVEL`] it is dropped, and only reported. Not here: showing, retrying and
//! discarding dead letters, which transactions do (`sql`).

use crate::effect::Lane;
use crate::limits::ENVELOPE_LEVEL;
use crate::message::Message;
use crate::round::record_key;
use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::{ReadError, Reader, Span, Write};
use store::codec::{get_i64, get_string, get_u32, get_u64, put_bytes};
use store::{DecodeError, StoreFailure};

/// Holds all dead letters, by id. Its rows stay in the first group.
const DEAD_LETTER_STORAGE: u32 = 4;
/// The lanes before that of changefeeds take ids in turn.
const LANES_WITH_IDS: u64 = Lane::Feeds as u64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// Never used again. Those of a lane grow in the order in which their messages failed.
    pub id: u64,
    /// In milliseconds since 1970.
    pub failed_ms: i64,
    pub reason: String,
    pub message: Message,
}

/// Why the messages were not delivered that a round takes from the outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failures {
    DeadLetters(Vec<String>),
    Dropped(Vec<String>),
}

/// A message, and why it cannot be delivered.
pub(crate) struct Undeliverable {
    pub(crate) message: Message,
    pub(crate) reason: String,
}

impl DeadLetter {
    /// The rows of all dead letters.
    #[must_use]
    pub fn span() -> Span {
        Span::prefix(&DEAD_LETTER_STORAGE.to_be_bytes())
    }

    /// The row of one.
    #[must_use]
    pub fn key(id: u64) -> Bytes {
        [&DEAD_LETTER_STORAGE.to_be_bytes()[..], &id.to_be_bytes()].concat().into()
    }

    /// How many there are. The reader is of the first group with rows.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn count(reader: &Reader) -> Result<u64, StoreFailure> {
        Ok(reader.count(DEAD_LETTER_STORAGE)?.rows)
    }

    /// Reads a row.
    ///
    /// # Errors
    /// If it is no dead letter.
    pub fn decode(mut key: Bytes, mut value: Bytes) -> Result<DeadLetter, DecodeError> {
        let (_storage, id) = (get_u32(&mut key)?, get_u64(&mut key)?);
        let (failed_ms, reason) = (get_i64(&mut value)?, get_string(&mut value)?);
        Ok(DeadLetter { id, failed_ms, reason, message: Message::decode(value)? })
    }

    fn write(&self) -> Write {
        let mut out = BytesMut::new();
        out.put_i64(self.failed_ms);
        put_bytes(&mut out, self.reason.as_bytes());
        out.put_slice(&self.message.encode());
        Write { key: DeadLetter::key(self.id), value: Some(out.freeze()) }
    }
}

impl Undeliverable {
    /// A record whose topic does not exist any more.
    pub(crate) fn of_deleted_topic(message: Message) -> Undeliverable {
        let reason = format!("{} was deleted", topic_of(&message));
        Undeliverable { message, reason }
    }

    /// A record for a partition that its topic lacks.
    pub(crate) fn of_missing_partition(message: Message, index: u32) -> Undeliverable {
        let reason = format!("{} has no partition {index}", topic_of(&message));
        Undeliverable { message, reason }
    }
}

fn topic_of(message: &Message) -> String {
    let named = message.envelope.as_ref().map(|envelope| format!("topic \"{}\"", envelope.topic));
    named.unwrap_or_else(|| "the topic".to_owned())
}

/// Adds the dead letters of these messages to the commit that records the lane's next round.
pub(crate) fn keep(
    reader: &Reader,
    lane: Lane,
    undeliverable: Vec<Undeliverable>,
    now_ms: i64,
    writes: &mut Vec<Write>,
) -> Result<Option<Failures>, StoreFailure> {
    if undeliverable.is_empty() {
        return Ok(None);
    }
    let reasons = undeliverable.iter().map(|one| one.reason.clone()).collect();
    // A changefeed without its topic has ended, and its records would only repeat the table.
    if reader.feature_level() < ENVELOPE_LEVEL || lane == Lane::Feeds {
        return Ok(Some(Failures::Dropped(reasons)));
    }
    // Each lane counts its own, so that lanes never conflict. The row changes only with a round.
    let key = Bytes::from([&record_key(lane)[..], b"d"].concat());
    let corrupt = || reader.corrupt("the number of dead letters");
    let mut made = match reader.get(&key, reader.clock()) {
        Ok(Some(mut made)) => get_u64(&mut made).map_err(|_| corrupt())?,
        Ok(None) => 0,
        Err(ReadError::Failed(failure)) => return Err(failure),
        Err(_) => return Err(corrupt()),
    };
    for Undeliverable { message, reason } in undeliverable {
        let id = made * LANES_WITH_IDS + lane as u64 + 1;
        writes.push(DeadLetter { id, failed_ms: now_ms, reason, message }.write());
        made += 1;
    }
    writes.push(Write { key, value: Some(Bytes::copy_from_slice(&made.to_be_bytes())) });
    Ok(Some(Failures::DeadLetters(reasons)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::Effect;

    #[test]
    fn a_dead_letter_has_the_form_of_feature_level_6() {
        let message = Message { effect: Effect::Start { request: "r".into() }, envelope: None };
        let letter = DeadLetter { id: 3, failed_ms: 9, reason: "why".to_owned(), message };
        let key = Bytes::from_static(b"\0\0\0\x04\0\0\0\0\0\0\0\x03");
        let value = Bytes::from_static(b"\0\0\0\0\0\0\0\x09\0\0\0\x03why\x03\0\0\0\x01r");
        assert_eq!(letter.write(), Write { key: key.clone(), value: Some(value.clone()) });
        assert_eq!(DeadLetter::decode(key.clone(), value.clone()), Ok(letter));
        for cut in 0..value.len() {
            assert!(DeadLetter::decode(key.clone(), value.slice(..cut)).is_err());
        }
    }
}
