//! Feed Record: a change of a row, whose JSON lacks what only its commit decides.
//!
//! A transaction writes its records in *packs*, since a row of the outbox costs far more than its
//! bytes. Not here: the rest of the JSON (`sql::changefeeds`), and what a record is stamped
//! with (`stamps`).

use crate::effect::{Effect, Lane};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::fmt::Write;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u8, get_u128, put_bytes};

/// No message begins with this.
const PACK: u8 = 5;
const IS_WRAPPED: u8 = 1;
/// Otherwise the record has the topic of the one before.
const HAS_TOPIC: u8 = 2;
/// Of a tail, and of what a pack adds to a record, at most.
const EXTRA_BYTES: usize = 128;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedRecord {
    pub topic: u128,
    pub key: Bytes,
    /// The value up to the stamped fields of its `source`.
    pub head: Bytes,
    pub tail: Tail,
}

/// What follows the stamp in a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tail {
    /// Debezium's letter.
    pub operation: u8,
    /// The envelope is the payload beside a schema.
    pub is_wrapped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    pub time_ms: i64,
    /// The commit's timestamp, and the record's number. Below
    /// [`PACKS_LEVEL`](crate::limits::PACKS_LEVEL), records have neither.
    pub position: Option<[u64; 2]>,
}

impl FeedRecord {
    /// What it adds to a pack, about.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.head.len()
    }

    /// What the topic gets.
    pub fn stamped(self, stamp: Stamp) -> impl Iterator<Item = Effect> {
        let tail = self.tail;
        self.unstamped().map(move |mut effect| {
            tail.complete(&mut effect, stamp);
            effect
        })
    }

    /// Each needs [`Tail::complete`]. A tombstone follows a deletion, for compaction.
    pub(crate) fn unstamped(self) -> impl Iterator<Item = Effect> {
        let FeedRecord { topic, key, head, tail } = self;
        let values = std::iter::once(Some(head)).chain((tail.operation == b'd').then_some(None));
        values.map(move |value| Effect::Send {
            topic,
            key: Some(key.clone()),
            value,
            timestamp_ms: 0,
        })
    }

    /// The row that holds these records. See [`Effect::row`].
    #[must_use]
    pub fn pack(records: &[&FeedRecord], session: u64, number: u64) -> (Bytes, Bytes) {
        let bytes: usize = records.iter().map(|record| record.bytes() + 10).sum();
        let (mut out, mut last_topic) = (BytesMut::with_capacity(bytes + EXTRA_BYTES), None);
        out.put_u8(PACK);
        for FeedRecord { topic, key, head, tail } in records {
            let has_topic = last_topic.replace(*topic) != Some(*topic);
            let flag = |is_set, flag| if is_set { flag } else { 0 };
            out.put_u8(flag(tail.is_wrapped, IS_WRAPPED) | flag(has_topic, HAS_TOPIC));
            if has_topic {
                out.put_u128(*topic);
            }
            out.put_u8(tail.operation);
            put_bytes(&mut out, key);
            put_bytes(&mut out, head);
        }
        (Lane::Feeds.key(session, number), out.freeze())
    }

    /// Reads the value of a row. `None` if it is no pack.
    ///
    /// # Errors
    /// If the pack is damaged.
    pub fn unpack(row: &Bytes) -> Result<Option<Vec<FeedRecord>>, DecodeError> {
        if row.first() != Some(&PACK) {
            return Ok(None);
        }
        let (input, mut records) = (&mut row.slice(1..), Vec::<FeedRecord>::new());
        while records.is_empty() || input.has_remaining() {
            let flags = get_flags(input, IS_WRAPPED | HAS_TOPIC)?;
            let topic = match flags & HAS_TOPIC {
                0 => records.last().ok_or(DecodeError("a pack has no topic"))?.topic,
                _ => get_u128(input)?,
            };
            let tail = Tail { operation: get_u8(input)?, is_wrapped: flags & IS_WRAPPED != 0 };
            records.push(FeedRecord {
                topic,
                key: get_bytes(input)?,
                head: get_bytes(input)?,
                tail,
            });
        }
        Ok(Some(records))
    }
}

impl Tail {
    pub(crate) fn complete(self, effect: &mut Effect, Stamp { time_ms, position }: Stamp) {
        let Effect::Send { value, timestamp_ms, .. } = effect else { return };
        *timestamp_ms = time_ms;
        let Some(value) = value else { return };
        let mut out = BytesMut::with_capacity(value.len() + EXTRA_BYTES);
        out.put_slice(value);
        let _ = write!(out, r#","ts_ms":{time_ms}"#);
        if let Some([commit, number]) = position {
            let _ = write!(out, r#","txId":{commit},"lsn":{number}"#);
        }
        let (operation, end) = (char::from(self.operation), if self.is_wrapped { "}" } else { "" });
        let _ = write!(out, r#"}},"op":"{operation}","ts_ms":{time_ms}}}{end}"#);
        *value = out.freeze();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pack_has_the_form_of_feature_level_7() {
        let record = |operation, is_wrapped| {
            let tail = Tail { operation, is_wrapped };
            FeedRecord { topic: 9, key: "k".into(), head: "h".into(), tail }
        };
        let records = vec![record(b'c', false), record(b'd', true)];
        let (_, row) = FeedRecord::pack(&[&records[0], &records[1]], 3, 4);
        let fields = b"\0\0\0\x01k\0\0\0\x01h";
        assert_eq!(
            row,
            [&b"\x05\x02"[..], &9_u128.to_be_bytes(), b"c", fields, b"\x01d", fields].concat()
        );
        assert_eq!(FeedRecord::unpack(&row), Ok(Some(records)));
        for cut in [1, 2, row.len() - 1] {
            assert!(FeedRecord::unpack(&row.slice(..cut)).is_err());
        }
    }
}
