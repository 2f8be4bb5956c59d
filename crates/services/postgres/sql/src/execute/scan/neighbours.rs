//! Neighbours: the rows of the next index entries are read ahead in the order of their keys, by one
//! scan of the table if they lie close together, and otherwise by a sorted batch of gets.
//!
//! A get costs as much as eight scanned rows. Keys that end in an integer show whether rows are
//! close. For other keys, a small trial scan finds out: the next one is larger if it succeeds, and
//! comes later if it fails. Rows are still taken by gets, so results, their order, fuel and the
//! reads that a commit checks are the same either way (`sql_transactions::ReadAhead`).

use bytes::Bytes;
use mutants::Threshold;
use sql_rows::Span;
use sql_transactions::ReadAhead;

use super::row_key;
use crate::catalog::Relation;
use crate::context::Context;
use crate::execute::Demand;
use crate::limits::CHUNK_BYTES;
use crate::outcome::Result;
use crate::settings::PlanChoice;

/// Entries that one scan serves, at least and at most.
const ENTRIES_MIN: usize = 8;
const ENTRIES_MAX: usize = 128;
/// Most rows that it reads for each of them.
const ROWS_PER_ENTRY: usize = 3;
/// Larger rows cost more to copy than to look up.
const ROW_BYTES_MAX: usize = 2 << 10;
/// Gets before the first trial. A trial that fails costs about four.
const FIRST_BACKOFF: usize = 64;
/// Entries of a sorted batch, at least. So many rows are also fetched one by one before the first.
const BATCH_MIN: usize = 16;
/// A batch has so many entries for each one before it. Beyond a LIMIT, it is the other way round.
const BATCH_GROWTH: usize = 4;

/// Belongs to one scan of an index.
#[derive(Default)]
pub(super) struct Neighbours {
    /// Rows that a LIMIT probably takes.
    wanted: Option<usize>,
    /// Entries so far, and how many of the next ones were found to be in key order already.
    entries: usize,
    ascending: usize,
    ahead: Option<ReadAhead>,
    has_batches: bool,
    /// Entries that it has yet to serve.
    left: usize,
    /// Entries of the last scan, if that found all their rows.
    served: usize,
    /// Gets since the last scan, and how many more than [`FIRST_BACKOFF`] a trial waits for.
    gets: usize,
    backoff: usize,
    /// The largest row so far; `None` before the first one.
    row_bytes: Option<usize>,
}

impl Neighbours {
    pub(super) fn new(demand: Demand) -> Self {
        let wanted = match demand {
            Demand::All => None,
            Demand::About(rows) | Demand::AtMost(rows) => Some(rows),
        };
        Self { wanted, ..Self::default() }
    }

    /// Must come before the get of `key`. `places` are the values of its entry and of those that
    /// follow.
    pub(super) fn prepare_get<'a>(
        &mut self,
        table: &Relation,
        key: &[u8],
        places: impl Iterator<Item = &'a [u8]> + Clone,
        context: &mut Context,
    ) -> Result<()> {
        if self.left == 0 {
            self.ahead = None;
            self.gets += 1;
            if self.row_bytes.is_some_and(|bytes| bytes <= ROW_BYTES_MAX) {
                self.read_ahead(table, places.clone(), context)?;
            }
            if self.left == 0 && self.ascending == 0 {
                self.read_batch(table, places, context)?;
            }
        }
        (self.entries, self.ascending) = (self.entries + 1, self.ascending.saturating_sub(1));
        self.left = self.left.saturating_sub(1);
        if let Some(ahead) = &mut self.ahead {
            context.transaction()?.prepare_get(key, ahead);
        }
        Ok(())
    }

    /// Whether all rows are wanted, and have come in sorted batches. Larger ones then find more of
    /// their rows in the same blocks.
    pub(super) fn gains_by_larger_batches(&self) -> bool {
        self.wanted.is_none() && self.has_batches
    }

    pub(super) fn note_row(&mut self, bytes: usize) {
        self.row_bytes = self.row_bytes.max(Some(bytes));
    }

    fn read_batch<'a>(
        &mut self,
        table: &Relation,
        places: impl Iterator<Item = &'a [u8]>,
        context: &mut Context,
    ) -> Result<()> {
        let least = Threshold::ScanChunk.of(BATCH_MIN);
        if self.entries < least || context.settings.plan_choice == PlanChoice::Plain {
            return Ok(());
        }
        let bytes = CHUNK_BYTES.min(context.operator_floor());
        let useful = self.wanted.map_or(usize::MAX, |wanted| {
            wanted.saturating_sub(self.entries).max(self.entries / BATCH_GROWTH)
        });
        let fitting = bytes / (1 + self.row_bytes.unwrap_or(0));
        let most = (BATCH_GROWTH * self.entries).min(useful).min(fitting);
        if most < least {
            return Ok(());
        }
        let places = Vec::from_iter(places.take(most));
        if places.is_sorted() {
            self.ascending = places.len();
            return Ok(());
        }
        (self.left, self.gets) = (places.len(), self.gets + places.len() - 1);
        self.has_batches = true;
        let keys = row_keys(table, &places);
        self.ahead = Some(context.transaction()?.read_keys_ahead(keys, bytes));
        Ok(())
    }

    fn read_ahead<'a>(
        &mut self,
        table: &Relation,
        places: impl Iterator<Item = &'a [u8]> + Clone,
        context: &mut Context,
    ) -> Result<()> {
        let least = Threshold::ScanChunk.of(ENTRIES_MIN);
        let wanted = match count_close(places.clone().take(ENTRIES_MAX)) {
            close if close >= least => close,
            _ if self.served > 0 => (2 * self.served).min(ENTRIES_MAX),
            _ if self.gets > FIRST_BACKOFF + self.backoff => least,
            _ => return Ok(()),
        };
        let places = places.take(wanted);
        let entries = places.clone().count();
        let bounds = places.clone().min().zip(places.max());
        let Some((first, last)) = bounds.filter(|_| entries >= least) else { return Ok(()) };
        let span = Span { start: row_key(table, first), end: Span::key(&row_key(table, last)).end };
        let limit = ROWS_PER_ENTRY * entries + 1;
        self.ahead = context.transaction()?.read_ahead(&span, limit);
        (self.left, self.gets) = (entries, 0);
        (self.served, self.backoff) = match &self.ahead {
            Some(ahead) if ahead.rows() < limit => (entries, 0),
            _ => (0, 2 * self.backoff + FIRST_BACKOFF),
        };
        Ok(())
    }
}

/// As [`row_key`] for each place, in one buffer.
fn row_keys(table: &Relation, places: &[&[u8]]) -> Vec<Bytes> {
    let storage = table.storage.to_be_bytes();
    let parts = Vec::from_iter(places.iter().flat_map(|place| [&storage[..], place]));
    let mut all = Bytes::from(parts.concat());
    places.iter().map(|place| all.split_to(storage.len() + place.len())).collect()
}

/// How many of the first keys differ so little that few others of their length fit between them.
fn count_close<'a>(places: impl Iterator<Item = &'a [u8]>) -> usize {
    let (mut shared, mut least, mut greatest, mut count) = (None, u16::MAX, 0, 0);
    for (beginning, end) in places.map_while(<[u8]>::split_last_chunk) {
        let number = u16::from_be_bytes(*end);
        (least, greatest) = (least.min(number), greatest.max(number));
        let rows_max = ROWS_PER_ENTRY * ENTRIES_MIN.max(count + 1);
        if *shared.get_or_insert(beginning) != beginning
            || usize::from(greatest - least) >= rows_max
        {
            break;
        }
        count += 1;
    }
    count
}
