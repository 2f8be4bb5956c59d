//! Delivery: what SQL transactions write to the keyspace, each delivery once.
//!
//! Deliveries have growing numbers, and the keyspace remembers the last one (Idempotent Receiver).
//! So the sender repeats a delivery until it is answered. Not here: where the writes come
//! from (`outbox`).

use crate::command::Put;
use crate::keyspace_view::Stop;
use crate::limits::KEY_BYTES_MAX;
use crate::range::Revision;
use crate::reply::{KeyspaceError, Outcome, TxnReply};
use bytes::{BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use store::codec::{get_bytes, get_u8, get_u32, get_u64, put_bytes, put_count};
use store::{Batch, DecodeError, EngineSnapshot, Needs, Proposable, StoreFailure, TypedCommand};

/// Is answered as a transaction, which succeeds unless a later delivery took place already.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    pub number: u64,
    /// The keys and values that each transaction writes. Each transaction has a revision, and
    /// writes a key once.
    pub transactions: Vec<Vec<(Bytes, Bytes)>>,
}

/// No other command has this number.
const DELIVER: u8 = 14;
/// A single record of the keyspace: the number of the last delivery. Missing before the first one.
pub(crate) const META_DELIVERED: u8 = b'd';

impl Delivery {
    /// Whether these are the bytes of a delivery, and not of a [`crate::command::Command`].
    pub(crate) fn is_in(command: &Bytes) -> bool {
        command.first() == Some(&DELIVER)
    }

    /// Reads a delivery.
    ///
    /// # Errors
    /// If the bytes are not exactly one delivery.
    pub fn decode(mut bytes: Bytes) -> Result<Delivery, DecodeError> {
        let input = &mut bytes;
        if get_u8(input)? != DELIVER {
            return Err(DecodeError("it is no delivery"));
        }
        let number = get_u64(input)?;
        let transaction = |input: &mut Bytes| {
            let count = get_u32(input)?;
            (0..count).map(|_| Ok((get_bytes(input)?, get_bytes(input)?))).collect()
        };
        let count = get_u32(input)?;
        let transactions = (0..count).map(|_| transaction(input)).collect::<Result<_, _>>()?;
        if bytes.is_empty() {
            Ok(Delivery { number, transactions })
        } else {
            Err(DecodeError("bytes follow a delivery"))
        }
    }

    /// The writes of each transaction, if this delivery is the next one. Otherwise the answer.
    pub(crate) fn accept(
        self,
        batch: &mut Batch,
        revision: Revision,
    ) -> Result<Result<Vec<Vec<Put>>, Outcome>, Stop> {
        let key = batch.layout.meta(META_DELIVERED);
        let last = batch.overlay.get(&key)?.map_or(Ok(0), decode_last);
        let corrupt = StoreFailure::CorruptState {
            group: batch.layout.group,
            record: "the number of the last delivery",
        };
        let last = last.map_err(|_| corrupt)?;
        if self.number <= last && !planted(Bug::DeliveryRepeated) {
            return Ok(Err(answer(revision, self.number == last)));
        }
        let mut keys = self.transactions.iter().flatten().map(|(key, _)| key);
        if keys.any(|key| key.len() > KEY_BYTES_MAX) {
            return Err(KeyspaceError::KeyTooLong.into());
        }
        let record = Bytes::copy_from_slice(&self.number.to_be_bytes());
        batch.hash.note("delivered", &record);
        batch.overlay.put(key, record);
        let put = |(key, value)| Put { key, value, ..Put::default() };
        let puts = |writes: Vec<_>| writes.into_iter().map(put).collect();
        Ok(Ok(self.transactions.into_iter().map(puts).collect()))
    }
}

pub(crate) fn answer(revision: Revision, succeeded: bool) -> Outcome {
    Outcome::Txn { revision, reply: TxnReply { succeeded, replies: Vec::new() } }
}

/// Reads [`META_DELIVERED`].
pub(crate) fn decode_last(mut record: Bytes) -> Result<u64, DecodeError> {
    let last = get_u64(&mut record)?;
    if record.is_empty() { Ok(last) } else { Err(DecodeError("a number is too long")) }
}

impl Proposable for Delivery {
    fn encode(&self, out: &mut BytesMut) {
        out.put_u8(DELIVER);
        out.put_u64(self.number);
        put_count(out, self.transactions.len());
        for writes in &self.transactions {
            put_count(out, writes.len());
            for (key, value) in writes {
                put_bytes(out, key);
                put_bytes(out, value);
            }
        }
    }

    fn weight(&self) -> usize {
        const FIXED: usize = 64;
        let writes = self.transactions.iter().flatten();
        FIXED + writes.map(|(key, value)| FIXED + key.len() + value.len()).sum::<usize>()
    }

    fn needs(&self) -> Needs {
        Needs { feature_level: 3, takes_space: true, is_leaders: false }
    }
}

impl TypedCommand for Delivery {
    type Answer = Outcome;
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_delivery_is_read_as_written(
            number: u64,
            transactions in prop::collection::vec(
                prop::collection::vec((any::<Vec<u8>>(), any::<Vec<u8>>()), 0..3), 0..3),
        ) {
            let write = |(key, value)| (Bytes::from(key), Bytes::from(value));
            let writes = |one: Vec<_>| one.into_iter().map(write).collect();
            let transactions = transactions.into_iter().map(writes).collect();
            let delivery = Delivery { number, transactions };
            let bytes = delivery.to_bytes();
            prop_assert!(Delivery::is_in(&bytes));
            for cut in 0..bytes.len() {
                prop_assert!(Delivery::decode(bytes.slice(..cut)).is_err());
            }
            prop_assert_eq!(Delivery::decode(bytes), Ok(delivery));
        }
    }
}
