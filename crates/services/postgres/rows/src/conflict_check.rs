//! Conflict Check: has any of these spans changed since it was read?
//!
//! Optimistic concurrency control by backward validation (Kung and Robinson 1981); FoundationDB's
//! resolvers ask the same question. The answer depends only on the replicated state. Recent changes
//! are also kept in memory, where the check is cheap; how many a member has there depends on its
//! restarts, and the answer does not. So the pieces of rows count neither there nor in the engine.

use crate::commit::{Read, Timestamp};
use crate::garbage::collection;
use crate::key_layout;
use crate::limits::{CHECKED_BYTES, MOVES_LEVEL, RECENT_BYTES, RECENT_CHANGES};
use crate::lock_mark::is_marked_since;
use crate::piece::is_piece;
use crate::reader::Reader;
use crate::span::Span;
use crate::stages::{Blocks, is_among_layers};
use crate::version::Version;
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use store::{Batch, EngineSnapshot, Layout, Stop, StoreFailure, as_slices};

/// The last changes of the group.
#[derive(Debug)]
pub(crate) struct RecentChanges {
    /// Invariant: holds every row that was changed after this.
    after: Timestamp,
    rows: BTreeMap<Bytes, Timestamp>,
    /// In the order of their commits. A row that changed again has an older entry too.
    order: VecDeque<RecentChange>,
    /// Of the keys in `order`.
    bytes: usize,
    /// Invariant: no lock mark is newer. Later reads of marks need not ask the engine.
    last_lock_mark: Timestamp,
}

#[derive(Debug)]
struct RecentChange {
    key: Bytes,
    at: Timestamp,
    /// The latest of all changes up to this one.
    clock: Timestamp,
}

impl RecentChanges {
    /// Knows no change until `clock`.
    pub(crate) fn from(clock: Timestamp) -> RecentChanges {
        let (rows, order) = (BTreeMap::new(), VecDeque::new());
        RecentChanges { after: clock, rows, order, bytes: 0, last_lock_mark: clock }
    }

    pub(crate) fn add_lock_mark(&mut self, at: Timestamp) {
        self.last_lock_mark = self.last_lock_mark.max(at);
    }

    /// Rows were changed at this timestamp that it does not learn of.
    pub(crate) fn forget_until(&mut self, at: Timestamp) {
        self.after = self.after.max(at);
    }

    /// The key is copied, since it may be a part of a large log entry.
    pub(crate) fn add(&mut self, at: Timestamp, key: &[u8]) {
        if is_piece(key) {
            return;
        }
        let key = Bytes::copy_from_slice(key);
        self.rows.insert(key.clone(), at);
        self.bytes += key.len();
        let clock = self.order.back().map_or(at, |last| last.clock.max(at));
        self.order.push_back(RecentChange { key, at, clock });
        while Threshold::RecentChanges.is_exceeded(self.order.len(), RECENT_CHANGES)
            || self.bytes > RECENT_BYTES
        {
            let RecentChange { key, at, .. } = self.order.pop_front().expect("it is not empty");
            self.bytes -= key.len();
            // A transaction over several groups may come after later ones.
            self.after = self.after.max(at);
            if self.rows.get(&key) == Some(&at) {
                self.rows.remove(&key);
            }
        }
    }

    /// Goes through the changed rows that the reads cover, or through the changes since the reads
    /// if those are fewer. The head of a queue covers all rows that were deleted lately.
    fn has_changed(&self, reads: &ReadPieces) -> bool {
        let Some(since) = reads.0.iter().map(|piece| piece.since).min() else { return false };
        let first = self.order.partition_point(|change| change.clock <= since);
        let mut covered = reads.0.iter().flat_map(|piece| {
            let bounds = (Bound::Included(piece.start), Bound::Excluded(piece.end));
            self.rows.range::<Bytes, _>(bounds).map(|(_, at)| is_later(*at, piece.since))
        });
        for RecentChange { key, at, .. } in self.order.range(first..) {
            let Some(is_missed) = covered.next() else { return false };
            if is_missed || reads.miss(key, *at) {
                return true;
            }
        }
        false
    }
}

/// Whether a change at this time was not seen by a read.
fn is_later(at: Timestamp, since: Timestamp) -> bool {
    let unseen = if planted(Bug::NextCommitUnchecked) { 2 } else { 1 };
    at.0 >= since.0 + unseen
}

/// What some reads cover, in the order of the rows. A change is compared with one piece instead of
/// all reads.
#[derive(Debug)]
struct ReadPieces<'a>(Vec<Piece<'a>>);

#[derive(Debug)]
struct Piece<'a> {
    start: &'a Bytes,
    end: &'a Bytes,
    /// The earliest read that covers it.
    since: Timestamp,
}

impl<'a> ReadPieces<'a> {
    /// None of the reads is empty.
    fn of(reads: &[&'a Read]) -> ReadPieces<'a> {
        let mut borders: Vec<(&Bytes, Timestamp, Border)> = Vec::with_capacity(2 * reads.len());
        for Read { span, since } in reads {
            borders.push((&span.start, *since, Border::Start));
            borders.push((&span.end, *since, Border::End));
        }
        borders.sort_unstable();
        let mut pieces = Vec::new();
        // How many reads of each time cover the rows after the last border.
        let mut covering: BTreeMap<Timestamp, usize> = BTreeMap::new();
        let mut last: Option<&Bytes> = None;
        for (key, since, border) in borders {
            if let Some(start) = last.replace(key).filter(|start| *start < key)
                && let Some((earliest, _)) = covering.first_key_value()
            {
                pieces.push(Piece { start, end: key, since: *earliest });
            }
            let count = covering.entry(since).or_default();
            match border {
                Border::Start => *count += 1,
                Border::End if *count > 1 => *count -= 1,
                Border::End => drop(covering.remove(&since)),
            }
        }
        ReadPieces(pieces)
    }

    /// Whether one of the reads would have another result after a change of this row.
    fn miss(&self, key: &[u8], at: Timestamp) -> bool {
        let after = self.0.partition_point(|piece| piece.start[..] <= *key);
        let piece = after.checked_sub(1).map(|before| &self.0[before]);
        piece.is_some_and(|piece| *key < piece.end[..] && is_later(at, piece.since))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Border {
    Start,
    End,
}

/// Whether one of these reads would have another result now.
pub(crate) fn has_conflict(
    batch: &Batch,
    recent: &RecentChanges,
    aside_until: Timestamp,
    reads: &[Read],
) -> Result<bool, Stop> {
    let is_checked = |read: &&Read| read.span.is_key() || !planted(Bug::SpansUnchecked);
    let reads = reads.iter().filter(|read| !read.span.is_empty()).filter(is_checked);
    let (mut known, mut older) = (Vec::new(), Vec::new());
    for read in reads {
        if read.is_of_lock_mark() {
            if read.since < recent.last_lock_mark && is_marked_since(batch, read)? {
                return Ok(true);
            }
        } else if read.since >= recent.after {
            known.push(read);
        } else {
            older.push(read);
        }
    }
    if recent.has_changed(&ReadPieces::of(&known)) {
        return Ok(true);
    }
    has_changed_since(batch, aside_until, &ReadPieces::of(&older))
}

/// Asks the engine about reads that are older than the changes in memory. Each row's newest version
/// tells when it has changed, and deleted ones stay until the horizon. Only if the reads cover very
/// many rows, it is quicker to go through all changes since then.
fn has_changed_since(
    batch: &Batch,
    aside_until: Timestamp,
    reads: &ReadPieces,
) -> Result<bool, Stop> {
    if batch.feature_level < MOVES_LEVEL {
        // Rows may have moved over a list of changes, and older members look at nothing else.
        return Ok(is_among_changes(&batch.overlay, batch.layout, reads)?);
    }
    let mut read_bytes = 0;
    for Piece { start, end, since } in &reads.0 {
        let span = Span { start: Bytes::clone(start), end: Bytes::clone(end) }.with_short_bounds();
        if span.is_empty() {
            continue;
        }
        let pairs = |space| {
            let bounds = key_layout::in_space(batch.layout, space, &span);
            let (from, to) = as_slices(&bounds);
            batch.overlay.scan(from, to)
        };
        let aside = (*since < aside_until).then(|| pairs(key_layout::ASIDE));
        for pair in pairs(key_layout::NOW).chain(aside.into_iter().flatten()) {
            let (key, record) = pair?;
            read_bytes += key.len() + record.len();
            // Only the transaction that ingests a row can have read its storage before.
            let version = Version::borrowed(&key, &record)?;
            if is_later(version.at, *since) && !version.is_ingested {
                return Ok(true);
            }
            if Threshold::CheckedBytes.is_exceeded(read_bytes, CHECKED_BYTES) {
                return Ok(is_among_changes(&batch.overlay, batch.layout, reads)?);
            }
        }
    }
    Ok(false)
}

fn is_among_changes(
    state: &dyn EngineSnapshot,
    layout: Layout,
    reads: &ReadPieces,
) -> Result<bool, StoreFailure> {
    let Some(since) = reads.0.iter().map(|piece| piece.since).min() else { return Ok(false) };
    let corrupt =
        |_| StoreFailure::CorruptState { group: layout.group, record: "a list of changes" };
    let bounds = key_layout::changes_after(layout, since);
    let (from, to) = as_slices(&bounds);
    for pair in state.scan(from, to) {
        let (key, record) = pair?;
        let (at, changes) = collection::read_changes(&key, record).map_err(corrupt)?;
        if changes.iter().any(|change| !is_piece(&change.key) && reads.miss(&change.key, at)) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Reader {
    /// Checks reads as a commit would, and moves their timestamps up to now. The commit then looks
    /// at later changes only, so it stays short. Returns whether all reads are unchanged.
    ///
    /// A read that is too old, whose rows are not all here, or of a lock mark, is left to the
    /// commit.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn renew(&self, reads: &mut [Read]) -> Result<bool, StoreFailure> {
        let shards = self.shards()?;
        let is_checked = |read: &Read| {
            let is_here = shards.is_empty() || shards.has(&read.span);
            is_here
                && !read.is_of_lock_mark()
                && !read.span.is_empty()
                && read.since >= self.horizon()
        };
        let checked: Vec<&Read> = reads.iter().filter(|read| is_checked(read)).collect();
        let (state, layout) = (self.view.snapshot(), self.view.layout());
        if is_among_layers(Blocks::of_view(&self.view), self.heads()?, reads)?
            || is_among_changes(state, layout, &ReadPieces::of(&checked))?
        {
            return Ok(false);
        }
        for read in reads.iter_mut().filter(|read| is_checked(read)) {
            read.since = read.since.max(self.settled(&read.span)?);
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Few and short, so that spans meet, and keys begin with others.
    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(0..3_u8, 0..4).prop_map(Bytes::from)
    }

    fn read() -> impl Strategy<Value = Read> {
        let span = prop_oneof![
            key().prop_map(|key| Span::key(&key)),
            (key(), key()).prop_map(|(start, end)| Span { start, end }),
        ];
        (span, 0..6_u64).prop_map(|(span, since)| Read { span, since: Timestamp(since) })
    }

    proptest! {
        /// Members of older versions compare each read with each change, and all must agree.
        #[test]
        fn pieces_of_reads_miss_the_changes_that_one_of_the_reads_misses(
            reads in prop::collection::vec(read(), 0..9),
            changes in prop::collection::vec((key(), 0..8_u64), 1..9),
        ) {
            let reads: Vec<&Read> = reads.iter().filter(|read| !read.span.is_empty()).collect();
            let pieces = ReadPieces::of(&reads);
            let (mut all, mut is_any_missed) = (RecentChanges::from(Timestamp(0)), false);
            for (key, at) in changes {
                let mut naive = reads.iter().filter(|read| read.span.contains(&key));
                let is_missed = naive.any(|read| at > read.since.0);
                prop_assert_eq!(pieces.miss(&key, Timestamp(at)), is_missed);
                let mut recent = RecentChanges::from(Timestamp(0));
                recent.add(Timestamp(at), &key);
                prop_assert_eq!(recent.has_changed(&pieces), is_missed);
                // The changes of one row come in their order, and those of several in any.
                if all.rows.get(&key).is_none_or(|last| last.0 < at) {
                    all.add(Timestamp(at), &key);
                    is_any_missed |= is_missed;
                }
                prop_assert_eq!(all.has_changed(&pieces), is_any_missed);
            }
        }
    }
}
