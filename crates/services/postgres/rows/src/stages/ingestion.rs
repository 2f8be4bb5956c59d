//! Ingestion: the rows of a storage that a transaction has created go straight to their places.
//!
//! No other transaction knows such a storage, so its rows need no check, no fold and no list of
//! changes. As with PostgreSQL's `COPY FREEZE`, they carry a timestamp from before their commit.
//!
//! 1. Each [`IngestEntry`] writes rows, and the head of its stage claims their storages. Readers
//!    find a claimed storage empty. Its writers and its moves wait.
//! 2. The commit *publishes* the storages: it ends the claim, adds the counts, and writes one list
//!    of changes that names the storages. Moves and rollbacks find the rows by that list.
//! 3. If the stage is discarded instead, its folds delete the rows, and then end the claim.
//!
//! Invariant: a claimed storage has no live row but those of the stage that claims it.

use super::Stages;
use super::blocks::Blocks;
use super::command::IngestEntry;
use super::head::Head;
use super::sorted_rows::SortedRows;
use super::staging::refusal_by;
use crate::command::{Outcome, get_list};
use crate::commit::{Read, Timestamp};
use crate::garbage::collection::encode_publication;
use crate::key_layout::{self, ASIDE, NOW, PIECES, space_of};
use crate::limits::{KEY_BYTES_MAX, STORAGE_BYTES};
use crate::lock_mark::is_lock_mark;
use crate::row_counts::{RowCount, storage_of};
use crate::row_machine::RowMachine;
use crate::shards::shard_table::Place;
use crate::span::Span;
use crate::version::{self, Version};
use bytes::{BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use store::codec::{get_bytes, get_flags, get_u32, get_u64, put_bytes, put_count};
use store::{Batch, DecodeError, EngineSnapshot, PREFIX_LENGTH, Stop, as_slices};

type Storage = [u8; STORAGE_BYTES];

/// The part of a stage's head that claims storages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Claim {
    /// The timestamp of all ingested rows.
    at: Timestamp,
    storages: BTreeMap<Storage, RowCount>,
    /// After a discard, the first storage has no rows left before this key.
    deleted_below: Bytes,
    /// Whether all its rows are deleted, and that key is one of its pieces.
    deletes_pieces: bool,
}

impl Claim {
    pub(super) fn is_empty(&self) -> bool {
        self.storages.is_empty()
    }

    /// The timestamp of its rows, if there are any.
    pub(super) fn at(&self) -> Option<Timestamp> {
        (!self.is_empty()).then_some(self.at)
    }

    fn has(&self, key: &[u8]) -> bool {
        self.storages.contains_key(&storage_of(key))
    }

    /// The claimed storages that meet a span.
    fn within(&self, span: &Span) -> impl Iterator<Item = Span> {
        let claimed = self.storages.range(storage_of(&span.start)..);
        let claimed = claimed.map(|(storage, _)| Span::prefix(storage));
        claimed.take_while(|one| one.start < span.end).filter(|one| one.meets(span))
    }

    pub(super) fn meets(&self, span: &Span) -> bool {
        self.within(span).next().is_some()
    }

    /// An empty one takes no bytes, as before feature level 8.
    pub(super) fn encode(&self, out: &mut BytesMut) {
        if self.is_empty() {
            return;
        }
        out.put_u64(self.at.0);
        put_count(out, self.storages.len());
        for (storage, count) in &self.storages {
            out.put_slice(storage);
            out.put_u64(count.rows);
            out.put_u64(count.bytes);
        }
        put_bytes(out, &self.deleted_below);
        out.put_u8(self.deletes_pieces.into());
    }

    pub(super) fn decode(input: &mut Bytes) -> Result<Claim, DecodeError> {
        if input.is_empty() {
            return Ok(Claim::default());
        }
        let storage = |input: &mut Bytes| match get_u32(input)? {
            u32::MAX => Err(DecodeError("no storage has the greatest number")),
            storage => {
                let count = RowCount { rows: get_u64(input)?, bytes: get_u64(input)? };
                Ok((storage.to_be_bytes(), count))
            }
        };
        Ok(Claim {
            at: Timestamp(get_u64(input)?),
            storages: get_list(input, storage)?.into_iter().collect(),
            deleted_below: get_bytes(input)?,
            deletes_pieces: get_flags(input, 1)? == 1,
        })
    }

    /// Deletes the next rows of a discarded stage, up to about so many keys and bytes. Other
    /// records do not count: they are deletions, which members remove in their own time.
    pub(super) fn delete_next(
        &mut self,
        batch: &mut Batch,
        (keys_max, bytes_max): (usize, usize),
    ) -> Result<(), Stop> {
        if planted(Bug::IngestedRowsKept) {
            *self = Claim::default();
        }
        let (mut deleted, mut bytes) = (Vec::new(), 0);
        'all: while let Some((storage, _)) = self.storages.first_key_value() {
            let rest = Span::prefix(storage).at_least(&self.deleted_below);
            let space = if self.deletes_pieces { PIECES } else { NOW };
            let bounds = key_layout::in_space(batch.layout, space, &rest);
            let (from, to) = as_slices(&bounds);
            for pair in batch.overlay.scan(from, to) {
                let (key, record) = pair?;
                let version = Version::borrowed(&key, &record)?;
                if !version.is_ingested || version.at != self.at {
                    continue;
                }
                if !deleted.is_empty() && (deleted.len() >= keys_max || bytes >= bytes_max) {
                    self.deleted_below = Bytes::copy_from_slice(&key[PREFIX_LENGTH..]);
                    break 'all;
                }
                bytes += key.len() + record.len();
                deleted.push(key);
            }
            self.deleted_below = Bytes::new();
            if std::mem::replace(&mut self.deletes_pieces, space == NOW) {
                self.storages.pop_first();
            }
        }
        batch.bytes += deleted.iter().map(Bytes::len).sum::<usize>();
        deleted.into_iter().for_each(|key| batch.overlay.delete(key));
        Ok(())
    }
}

impl Stages {
    /// Whether a reader must not find this row.
    pub(crate) fn hides(&self, key: &[u8]) -> bool {
        self.heads().any(|head| head.claim.has(key)) && !planted(Bug::UnpublishedRowsRead)
    }

    /// For a planted bug.
    pub(crate) fn forget_claims(&mut self) {
        self.0.values_mut().for_each(|head| head.claim = Claim::default());
    }

    /// The parts of a span that lie in no claimed storage, ascending.
    pub(super) fn unclaimed(&self, span: &Span) -> Vec<Span> {
        let heads = self.heads().filter(|_| !planted(Bug::UnpublishedRowsRead));
        let claimed = heads.flat_map(|head| head.claim.within(span)).collect();
        let (mut parts, mut rest) = (Vec::new(), span.clone());
        for claimed in Span::without_overlaps(claimed) {
            parts.push(rest.below(&claimed.start));
            rest = rest.at_least(&claimed.end);
        }
        parts.push(rest);
        parts
    }

    /// The answer to a writer of these keys, if one of them lies in a claimed storage.
    pub(super) fn meets_claim<'a>(
        &self,
        batch: &Batch,
        own: Option<u128>,
        keys: impl Iterator<Item = &'a Bytes> + Clone,
    ) -> Option<Outcome> {
        let mut claiming = self.heads().filter(|head| !head.claim.is_empty());
        let head = claiming
            .find(|head| keys.clone().any(|key| head.claim.has(key) && !is_lock_mark(key)))?;
        Some(if Some(head.transaction) == own { Outcome::Aborted } else { refusal_by(batch, head) })
    }
}

impl RowMachine {
    /// Answers `Changed` if a storage may not be new. The sender then stages its rows.
    pub(super) fn ingest(
        &mut self,
        batch: &mut Batch,
        entry: IngestEntry,
    ) -> Result<Outcome, Stop> {
        let IngestEntry { transaction, number, began, since, rows } = entry;
        let mut head = match self.head_for_entry(transaction, number, began) {
            Ok(head) => head,
            Err(answer) => return Ok(answer),
        };
        if rows.first_key < head.next_key {
            return Ok(Outcome::Aborted);
        }
        if rows.longest_key > KEY_BYTES_MAX {
            return Ok(Outcome::KeyTooLong);
        }
        if !self.has_places_of(&rows) {
            return Ok(Outcome::Elsewhere);
        }
        for (storage, _) in rows.counts.iter().filter(|(storage, _)| !head.claim.has(storage)) {
            let span = Span::prefix(storage);
            if let Some(refused) = self.stages.meets_claim(batch, None, [&span.start].into_iter()) {
                return Ok(refused);
            }
            if !self.is_unused(batch, span, since)? {
                return Ok(Outcome::Changed);
            }
        }
        // So a rollback that takes back the numbers of the storages takes back their rows too.
        self.main.clock = Timestamp(self.main.clock.max(since).0.saturating_add(1));
        head.claim.at = head.claim.at().unwrap_or(self.main.clock);
        for (storage, count) in &rows.counts {
            head.claim.storages.entry(*storage).or_default().add(*count);
        }
        write_rows(batch, &rows, head.claim.at);
        head.next_key = Span::key(&rows.last_key).end;
        self.stages.save(batch, Head { entries: number + 1, renewed: self.main.clock, ..head });
        Ok(Outcome::Done)
    }

    fn has_places_of(&self, rows: &SortedRows) -> bool {
        let all = Span { start: rows.first_key.clone(), end: Span::key(&rows.last_key).end };
        if self.shards.has(&all) {
            return true;
        }
        let mut has_all = true;
        rows.for_each(|key, _| has_all &= self.shards.has(&Span::of_key(key.to_vec())));
        has_all
    }

    /// Whether a storage has no row that a reader could find, and no transaction is writing one.
    ///
    /// The answer is the same at all members, although they collect in their own time. Their old
    /// deletions do not count, and a storage that was dropped after `since` is still whole.
    fn is_unused(&self, batch: &Batch, storage: Span, since: Timestamp) -> Result<bool, Stop> {
        let (horizon, read) = (self.main.horizon, [Read { span: storage.clone(), since }]);
        if since < horizon
            || self.held.meets(&read, std::iter::empty()).is_some()
            || self.stages.in_span(Blocks::of_batch(batch), &storage)?.is_some()
        {
            return Ok(false);
        }
        for (own, place) in self.shards.pieces(&storage) {
            match place {
                None | Some(Place::Here { .. }) => {}
                // Members remove the old copies of moved rows in their own time too.
                Some(Place::Away { .. }) => continue,
                // The claim would hide the rows that arrive.
                Some(Place::Arriving { .. }) => return Ok(false),
            }
            for space in [NOW, PIECES, ASIDE] {
                let bounds = key_layout::in_space(batch.layout, space, &own);
                let (from, to) = as_slices(&bounds);
                for pair in batch.overlay.scan(from, to) {
                    let (key, record) = pair?;
                    let version = Version::borrowed(&key, &record)?;
                    if version.value.is_some() || version.at > horizon {
                        return Ok(false);
                    }
                }
            }
        }
        Ok(true)
    }

    /// Makes the claimed storages ordinary ones, by the commit at this timestamp.
    pub(super) fn publish(
        &mut self,
        batch: &mut Batch,
        claim: &Claim,
        at: Timestamp,
    ) -> Result<(), Stop> {
        for (storage, count) in &claim.storages {
            batch.hash.note("published", storage);
            self.counts.add(*storage, *count);
            self.counts.write(batch, *storage);
        }
        let part = self.next_part(batch, at)?;
        let list = encode_publication(claim.storages.keys());
        batch.overlay.put(key_layout::changes(batch.layout, at, part), list);
        self.collection.on_list(at, part);
        // Old versions have waited for the claim.
        self.collection.begin();
        Ok(())
    }
}

/// All records share one buffer, which the engine copies.
fn write_rows(batch: &mut Batch, rows: &SortedRows, at: Timestamp) {
    batch.hash.note("ingested", rows.encoded());
    let count: u64 = rows.counts.iter().map(|(_, count)| count.rows).sum();
    let bytes = rows.bytes() + count as usize * (PREFIX_LENGTH + version::HEAD_BYTES);
    batch.bytes += bytes;
    let [of_rows, of_pieces] = [NOW, PIECES].map(|space| batch.layout.prefix(space, 0));
    let mut out = BytesMut::with_capacity(bytes);
    rows.for_each(|key, value| {
        out.put_slice(if space_of(key) == NOW { &of_rows } else { &of_pieces });
        out.put_slice(key);
        let now = out.split().freeze();
        version::put_ingested(&mut out, (key, value), at);
        batch.overlay.put(now, out.split().freeze());
    });
}
