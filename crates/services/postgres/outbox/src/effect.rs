//! Effects, and the rows that hold them until they are delivered.

use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_i64, get_u8, get_u128, put_bytes};

/// Effects of one lane are delivered in the order of their commits. Lanes do not wait for each
/// other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Topics,
    Keyspace,
    Workflows,
    /// The records of changefeeds. A bulk update thus delays no other record.
    Feeds,
}

impl Lane {
    pub const ALL: [Lane; 4] = [Lane::Topics, Lane::Keyspace, Lane::Workflows, Lane::Feeds];
}

/// What a transaction does outside the tables once it commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Adds a record to a topic.
    Send {
        /// The topic's id. Another topic of the same name gets nothing.
        topic: u128,
        key: Option<Bytes>,
        value: Option<Bytes>,
        timestamp_ms: i64,
    },
    /// Writes a key of etcd's keyspace.
    Put { key: Bytes, value: Bytes },
    /// Starts a workflow: a request as the group of workflows reads it.
    Start { request: Bytes },
}

const SEND: u8 = 1;
const PUT: u8 = 2;
const START: u8 = 3;
const HAS_KEY: u8 = 1;
const HAS_VALUE: u8 = 2;

impl Lane {
    /// The storage that holds the lane's effects. All of its rows stay in the first group.
    pub(crate) fn storage(self) -> u32 {
        match self {
            Lane::Topics => 6,
            Lane::Keyspace => 7,
            Lane::Workflows => 14,
            Lane::Feeds => 2,
        }
    }

    pub(crate) fn key(self, session: u64, number: u64) -> Bytes {
        let mut key = BytesMut::with_capacity(20);
        key.put_u32(self.storage());
        key.put_u64(session);
        key.put_u64(number);
        key.freeze()
    }
}

impl Effect {
    pub(crate) fn lane(&self) -> Lane {
        match self {
            Effect::Send { .. } => Lane::Topics,
            Effect::Put { .. } => Lane::Keyspace,
            Effect::Start { .. } => Lane::Workflows,
        }
    }

    /// The row that a transaction writes. No two effects of the cluster may have the same session
    /// and number, so that transactions never meet there. Within a transaction, effects take place
    /// in the order of their numbers.
    #[must_use]
    pub fn row(&self, session: u64, number: u64) -> (Bytes, Bytes) {
        self.row_in(self.lane(), session, number)
    }

    /// The same for the record of a changefeed.
    #[must_use]
    pub fn feed_row(&self, session: u64, number: u64) -> (Bytes, Bytes) {
        self.row_in(Lane::Feeds, session, number)
    }

    fn row_in(&self, lane: Lane, session: u64, number: u64) -> (Bytes, Bytes) {
        let mut value = BytesMut::with_capacity(40 + self.bytes());
        self.encode(&mut value);
        (lane.key(session, number), value.freeze())
    }

    /// Bytes of key and value.
    pub(crate) fn bytes(&self) -> usize {
        let length = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
        match self {
            Effect::Send { key, value, .. } => length(key) + length(value),
            Effect::Put { key, value } => key.len() + value.len(),
            Effect::Start { request } => request.len(),
        }
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            Effect::Send { topic, key, value, timestamp_ms } => {
                out.put_u8(SEND);
                out.put_u128(*topic);
                out.put_i64(*timestamp_ms);
                let flag = |field: &Option<Bytes>, flag| if field.is_some() { flag } else { 0 };
                out.put_u8(flag(key, HAS_KEY) | flag(value, HAS_VALUE));
                [key, value].into_iter().flatten().for_each(|field| put_bytes(out, field));
            }
            Effect::Put { key, value } => {
                out.put_u8(PUT);
                put_bytes(out, key);
                put_bytes(out, value);
            }
            Effect::Start { request } => {
                out.put_u8(START);
                put_bytes(out, request);
            }
        }
    }

    /// Reads the value of a row without an envelope.
    ///
    /// # Errors
    /// If it is no effect.
    pub fn decode(mut bytes: Bytes) -> Result<Effect, DecodeError> {
        let input = &mut bytes;
        let effect = match get_u8(input)? {
            SEND => {
                let (topic, timestamp_ms) = (get_u128(input)?, get_i64(input)?);
                let flags = get_flags(input, HAS_KEY | HAS_VALUE)?;
                let mut field = |flag| (flags & flag != 0).then(|| get_bytes(input)).transpose();
                Effect::Send { topic, key: field(HAS_KEY)?, value: field(HAS_VALUE)?, timestamp_ms }
            }
            PUT => Effect::Put { key: get_bytes(input)?, value: get_bytes(input)? },
            START => Effect::Start { request: get_bytes(input)? },
            _ => return Err(DecodeError("the effect is unknown")),
        };
        if bytes.is_empty() { Ok(effect) } else { Err(DecodeError("bytes follow an effect")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effects_are_read_as_written() {
        let field = |text: &'static str| Bytes::from_static(text.as_bytes());
        let send = |key, value| Effect::Send { topic: 1 << 100, key, value, timestamp_ms: -5 };
        let effects = [
            send(None, None),
            send(Some(field("")), None),
            send(None, Some(field("value"))),
            send(Some(field("key")), Some(field(""))),
            Effect::Put { key: field("key"), value: field("") },
            Effect::Start { request: field("request") },
        ];
        for effect in effects {
            let (row, stored) = effect.row(3, 4);
            assert_eq!(row.len(), 20);
            assert_eq!(Effect::decode(stored.clone()), Ok(effect));
            for cut in 0..stored.len() {
                assert!(Effect::decode(stored.slice(..cut)).is_err());
            }
        }
    }
}
