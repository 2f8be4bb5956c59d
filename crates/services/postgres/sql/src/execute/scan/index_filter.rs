//! Index filter: the rows that a second index names, so that a scan need not fetch others.
//!
//! It keeps a hash of each row's key. The scan still checks its whole condition, so a hash that two
//! rows share costs only a needless fetch.
//!
//! Invariant: a filter admits each row that its index names. A scan whose commit is checked depends
//! on the index's spans, which cover the rows that it has left out.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use mutants::{Bug, Threshold, planted};
use sql_rows::Span;
use sql_transactions::Direction;

use super::{FIRST_CHUNK, Reader, next_chunk};
use crate::context::Context;
use crate::outcome::Result;

/// The hashes, in ascending order.
pub(super) struct IndexFilter(Vec<u32>);

fn hash_of(place: &[u8]) -> u32 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(place) as u32
}

impl IndexFilter {
    /// Reads the entries in these spans. `None` if their hashes exceed an operator's memory.
    pub(super) fn read(
        spans: Vec<Span>,
        reader: Reader,
        context: &mut Context,
    ) -> Result<Option<IndexFilter>> {
        let (mut hashes, mut chunk) = (Vec::new(), FIRST_CHUNK);
        let hashes_max = Threshold::WorkMemory.of(context.operator_floor()) / size_of::<u32>();
        for mut span in spans {
            loop {
                let limit = Threshold::ScanChunk.of(chunk);
                let found = reader.scan(&span, Direction::Ascending, limit, context)?;
                context.charge(found.len())?;
                hashes.extend(found.iter().map(|(_, place)| hash_of(place)));
                if hashes.len() > hashes_max {
                    return Ok(None);
                }
                let has_more = found.len() == limit && !planted(Bug::IndexFilterCutShort);
                let Some(last) = found.last_key().filter(|_| has_more) else { break };
                span.start = Span::key(&last).end;
                chunk = next_chunk(chunk, &found, context);
            }
        }
        hashes.sort_unstable();
        Ok(Some(IndexFilter(hashes)))
    }

    /// `place` is the value of an index entry.
    pub(super) fn admits(&self, place: &[u8]) -> bool {
        self.0.binary_search(&hash_of(place)).is_ok()
    }
}
