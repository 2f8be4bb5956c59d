//! Message: an effect in its envelope, as the outbox stores it.
//!
//! The envelope says where the message comes from, so that a dead letter is shown only there, and
//! holds what a record has besides key and value. Messages have none below
//! [`ENVELOPE_LEVEL`](crate::limits::ENVELOPE_LEVEL). Writes of keys never have one: the keyspace
//! refuses none permanently.

use crate::effect::Effect;
use crate::partitioner::{Partitioner, Partitioning};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_string, get_u8, get_u32, put_bytes, put_count};
use topics::{NewRecord, RecordHeader};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub effect: Effect,
    pub envelope: Option<Envelope>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Envelope {
    /// The database and the user of the transaction.
    pub database: u32,
    pub user: String,
    /// The name of a record's topic; empty for a workflow.
    pub topic: String,
    pub options: RecordOptions,
}

/// What a sender chooses for a record. The default needs no envelope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordOptions {
    pub headers: Vec<RecordHeader>,
    pub partitioning: Partitioning,
}

/// No effect begins with this.
const ENVELOPE: u8 = 4;
/// In the place of a partitioner's number: a partition follows.
const FIXED_PARTITION: u8 = 0;

impl RecordOptions {
    /// Bytes that the headers take in a record, at most.
    #[must_use]
    pub fn header_bytes(&self) -> usize {
        const LENGTHS: usize = 10;
        let bytes = |header: &RecordHeader| {
            LENGTHS + header.name.len() + header.value.as_ref().map_or(0, Bytes::len)
        };
        self.headers.iter().map(bytes).sum()
    }
}

impl Message {
    /// The row that a transaction writes. See [`Effect::row`].
    #[must_use]
    pub fn row(&self, session: u64, number: u64) -> (Bytes, Bytes) {
        (self.effect.lane().key(session, number), self.encode())
    }

    pub(crate) fn partitioning(&self) -> Partitioning {
        self.envelope.as_ref().map(|envelope| envelope.options.partitioning).unwrap_or_default()
    }

    /// What a topic gets.
    pub(crate) fn record(&self) -> Option<NewRecord> {
        let Effect::Send { key, value, timestamp_ms, .. } = &self.effect else { return None };
        let headers = self.envelope.as_ref().map(|envelope| envelope.options.headers.clone());
        let (key, value, headers) = (key.clone(), value.clone(), headers.unwrap_or_default());
        Some(NewRecord { key, value, headers, timestamp_ms: *timestamp_ms })
    }

    /// Bytes of the fields whose length the sender chooses.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |envelope: &Envelope| {
            envelope.user.len() + envelope.topic.len() + envelope.options.header_bytes()
        };
        self.effect.bytes() + self.envelope.as_ref().map_or(0, bytes)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        if let Some(envelope) = &self.envelope {
            out.put_u8(ENVELOPE);
            envelope.encode(&mut out);
        }
        self.effect.encode(&mut out);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Message, DecodeError> {
        let mut envelope = None;
        if bytes.first() == Some(&ENVELOPE) {
            bytes.advance(1);
            envelope = Some(Envelope::decode(&mut bytes)?);
        }
        Ok(Message { effect: Effect::decode(bytes)?, envelope })
    }
}

impl Envelope {
    fn encode(&self, out: &mut BytesMut) {
        out.put_u32(self.database);
        put_bytes(out, self.user.as_bytes());
        put_bytes(out, self.topic.as_bytes());
        match self.options.partitioning {
            Partitioning::By(partitioner) => out.put_u8(partitioner as u8),
            Partitioning::Fixed(index) => {
                out.put_u8(FIXED_PARTITION);
                out.put_u32(index);
            }
        }
        put_count(out, self.options.headers.len());
        for RecordHeader { name, value } in &self.options.headers {
            put_bytes(out, name);
            out.put_u8(value.is_some().into());
            value.iter().for_each(|value| put_bytes(out, value));
        }
    }

    fn decode(input: &mut Bytes) -> Result<Envelope, DecodeError> {
        let (database, user, topic) = (get_u32(input)?, get_string(input)?, get_string(input)?);
        let partitioning = match get_u8(input)? {
            FIXED_PARTITION => Partitioning::Fixed(get_u32(input)?),
            number => {
                let known = Partitioner::ALL.into_iter().find(|known| *known as u8 == number);
                Partitioning::By(known.ok_or(DecodeError("the partitioner is unknown"))?)
            }
        };
        let count = get_u32(input)?;
        let header = |_| {
            let name = get_bytes(input)?;
            let value = (get_flags(input, 1)? != 0).then(|| get_bytes(input)).transpose()?;
            Ok(RecordHeader { name, value })
        };
        let headers = (0..count).map(header).collect::<Result<_, DecodeError>>()?;
        Ok(Envelope { database, user, topic, options: RecordOptions { headers, partitioning } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(partitioning: Partitioning) -> Message {
        let header = |value| RecordHeader { name: "h".into(), value };
        let headers = vec![header(Some("x".into())), header(None)];
        let options = RecordOptions { headers, partitioning };
        let envelope = Envelope { database: 5, user: "u".into(), topic: "t".into(), options };
        Message { effect: Effect::Start { request: "r".into() }, envelope: Some(envelope) }
    }

    #[test]
    fn messages_are_read_as_written() {
        let all = Partitioner::ALL.map(Partitioning::By);
        for message in all.into_iter().chain([Partitioning::Fixed(7)]).map(message) {
            let stored = message.encode();
            assert_eq!(Message::decode(stored.clone()), Ok(message));
            for cut in 0..stored.len() {
                assert!(Message::decode(stored.slice(..cut)).is_err());
            }
        }
    }

    #[test]
    fn only_the_envelope_is_new_at_feature_level_6() {
        let mut message = message(Partitioning::Fixed(7));
        let envelope = b"\x04\0\0\0\x05\0\0\0\x01u\0\0\0\x01t\0\0\0\0\x07\
                         \0\0\0\x02\0\0\0\x01h\x01\0\0\0\x01x\0\0\0\x01h\0";
        let effect = b"\x03\0\0\0\x01r";
        assert_eq!(message.encode(), [&envelope[..], effect].concat());
        message.envelope = None;
        assert_eq!(message.encode(), &effect[..]);
    }
}
