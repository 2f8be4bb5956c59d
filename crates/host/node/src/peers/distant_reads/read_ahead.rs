//! Read-ahead: statements that write many rows look up one key after the other. Once keys come in
//! order, a view fetches those that follow, too, and answers most lookups without a round trip.
//!
//! Invariant: what is kept is part of an unchanging view, with all pairs between its bounds.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::{EngineError, Pair};

/// Keys in a row that show an order.
const ORDERED: u32 = 4;
/// The first bytes of a key: group, generation, space, and the storage in groups of tables. A
/// statement reads a table and its indexes in turn.
const STREAM_BYTES: usize = 13;
/// Orders that are watched at a time.
const STREAMS_MAX: usize = 16;
const FIRST_PAIRS: u32 = 64;
const PAIRS_FACTOR: u32 = 4;
const MOST_PAIRS: u32 = 4096;

/// The keys with the same first bytes.
#[derive(Default)]
struct Stream {
    last: Bytes,
    in_order: u32,
    pairs_max: u32,
    /// What was fetched: everything from `from` to `to`.
    from: Bytes,
    to: Option<Bound<Bytes>>,
    pairs: BTreeMap<Bytes, Bytes>,
}

impl Stream {
    fn covers(&self, key: &[u8]) -> bool {
        *self.from <= *key
            && match &self.to {
                None => false,
                Some(Bound::Included(to)) => *key <= **to,
                Some(Bound::Excluded(to)) => *key < **to,
                Some(Bound::Unbounded) => true,
            }
    }
}

#[derive(Default)]
pub(super) struct ReadAhead(BTreeMap<Bytes, Stream>);

impl ReadAhead {
    /// Looks a key up. `scan` returns the first pairs from a key on, and whether there are more.
    pub(super) fn get(
        &mut self,
        key: &[u8],
        get: impl FnOnce() -> Result<Option<Bytes>, EngineError>,
        scan: impl FnOnce(Bytes, u32) -> Result<(Vec<Pair>, bool), EngineError>,
    ) -> Result<Option<Bytes>, EngineError> {
        let name = Bytes::copy_from_slice(&key[..key.len().min(STREAM_BYTES)]);
        if self.0.len() >= STREAMS_MAX && !self.0.contains_key(&name) {
            self.0.clear();
        }
        let stream = self.0.entry(name).or_default();
        if stream.covers(key) {
            return Ok(stream.pairs.get(key).cloned());
        }
        stream.in_order = if *key > *stream.last { stream.in_order + 1 } else { 0 };
        stream.last = Bytes::copy_from_slice(key);
        if stream.in_order < ORDERED {
            return get();
        }
        stream.pairs_max = (stream.pairs_max * PAIRS_FACTOR).clamp(FIRST_PAIRS, MOST_PAIRS);
        let (pairs, has_more) = scan(stream.last.clone(), stream.pairs_max)?;
        stream.from = stream.last.clone();
        stream.to = Some(match pairs.last().filter(|_| has_more) {
            Some((last, _)) => Bound::Included(last.clone()),
            None if has_more => Bound::Excluded(stream.from.clone()),
            None => Bound::Unbounded,
        });
        stream.pairs = pairs.into_iter().collect();
        Ok(stream.pairs.get(key).cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    fn key(stream: u8, number: u32) -> Bytes {
        [&[stream; STREAM_BYTES][..], &number.to_be_bytes()].concat().into()
    }

    /// Every third key of two tables.
    fn rows() -> BTreeMap<Bytes, Bytes> {
        let row = |number| [1, 2].map(|stream| (key(stream, number), key(number as u8, number)));
        (0..30_000).step_by(3).flat_map(row).collect()
    }

    /// Looks keys up, checks what was found, and returns the number of round trips.
    fn trips(rows: &BTreeMap<Bytes, Bytes>, keys: impl Iterator<Item = Bytes>) -> u32 {
        let (trips, mut ahead) = (Cell::new(0), ReadAhead::default());
        for key in keys {
            let get = || {
                trips.set(trips.get() + 1);
                Ok(rows.get(&key).cloned())
            };
            let scan = |from: Bytes, most: u32| {
                trips.set(trips.get() + 1);
                let mut found = rows.range(from..).map(|(key, value)| (key.clone(), value.clone()));
                let pairs: Vec<Pair> = found.by_ref().take(most as usize).collect();
                Ok((pairs, found.next().is_some()))
            };
            let found = ahead.get(&key, get, scan).expect("memory does not fail");
            assert_eq!(found.as_ref(), rows.get(&key));
        }
        trips.get()
    }

    #[test]
    fn lookups_in_order_take_few_round_trips() {
        let rows = rows();
        let in_turn = (0..30_000).flat_map(|number| [key(1, number), key(2, number)]);
        assert!(trips(&rows, in_turn) < 40);
        let beyond_the_end = (30_000..40_000).map(|number| key(2, number));
        assert!(trips(&rows, beyond_the_end) < 10);
    }

    #[test]
    fn lookups_without_an_order_fetch_one_pair_each() {
        let rows = rows();
        let scattered = (0..2_000).map(|number: u32| key(1, number * 7_919 % 30_000));
        assert!(trips(&rows, scattered) > 1_500);
        let backwards = (0..2_000).rev().map(|number| key(1, number));
        assert_eq!(trips(&rows, backwards), 2_000);
    }
}
