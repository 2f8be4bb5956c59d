//! Progress: which rows a changefeed has copied, and how writers keep out of the copier's way.
//!
//! A *place* is a row's key without its storage, so it outlasts a rewrite of the table. A feed's
//! storage has two rows: the progress, and the *mark*, whose key is the first uncopied place.
//!
//! - A writer of a copied place sends its record. Places stay copied, so it depends on nothing.
//! - A writer of an uncopied place sends nothing, and depends on there being no mark beyond it. So
//!   it conflicts with the step that passes its row, and with no earlier one.
//! - That step depends on its rows. Whichever of the two commits second runs again.
//!
//! Places behind the table's last row count as copied from the start, so appends never conflict.
//!
//! A later snapshot has a row of its own, and no mark: all writers send meanwhile.

use std::collections::BTreeSet;

use bytes::{Buf, Bytes};
use mutants::{Bug, planted};
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;
use sql_transactions::Check;
use sql_types::error::{Error, state};

use crate::catalog::Changefeed;
use crate::context::Context;
use crate::limits::UNCOPIED_WRITES;
use crate::outcome::Result;

/// The bytes behind a feed's storage.
const PROGRESS: u8 = 0;
const MARK: u8 = 1;
const LATER_PROGRESS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Snapshot {
    /// Rows send no change before it has passed them.
    Initial,
    /// One of a feed that is live.
    Later,
}

/// Exists from the copy's first step on.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    pub(crate) copied_rows: u64,
    /// Places. It only shrinks, from its start; the feed is live once it is empty.
    pub(crate) uncopied: Span,
}

/// What a session has learnt about changefeeds.
#[derive(Default)]
pub(crate) struct KnownFeeds {
    /// By storage. A feed stays live.
    live: BTreeSet<u32>,
    /// Writes of uncopied rows in the open transaction.
    uncopied_writes: usize,
    /// The last commit had such writes, and was refused.
    has_lost: bool,
}

impl KnownFeeds {
    /// The transaction is likely to write many rows.
    pub(crate) fn expect_bulk(&mut self) {
        self.uncopied_writes = UNCOPIED_WRITES;
    }

    /// Must come before the transaction ends.
    pub(crate) fn on_outcome(&mut self, is_conflict: bool) {
        self.has_lost = is_conflict && self.uncopied_writes > 0;
    }

    pub(crate) fn end_transaction(&mut self) {
        self.uncopied_writes = 0;
    }
}

impl Progress {
    /// Its row. The copier locks it, and so do transactions that the copier has to wait for.
    pub(crate) fn key(feed: &Changefeed, snapshot: Snapshot) -> Bytes {
        own_key(feed, if snapshot == Snapshot::Initial { PROGRESS } else { LATER_PROGRESS }, &[])
    }

    /// Makes a new feed live without an initial snapshot.
    pub(crate) fn skip_initial(context: &mut Context, feed: &Changefeed) -> Result<()> {
        let uncopied = Span { start: Bytes::new(), end: Bytes::new() };
        Self { copied_rows: 0, uncopied }.save(context, feed, Snapshot::Initial, None)
    }

    /// The snapshot that a pending copy is about, and how far it has come.
    pub(crate) fn current(
        context: &mut Context,
        feed: &Changefeed,
        check: Check,
    ) -> Result<(Snapshot, Option<Self>)> {
        match Self::read(context, feed, Snapshot::Initial, check)? {
            Some(initial) if initial.uncopied.is_empty() => {
                Ok((Snapshot::Later, Self::read(context, feed, Snapshot::Later, check)?))
            }
            initial => Ok((Snapshot::Initial, initial)),
        }
    }

    pub(crate) fn read(
        context: &mut Context,
        feed: &Changefeed,
        snapshot: Snapshot,
        check: Check,
    ) -> Result<Option<Self>> {
        let damaged = || Error::new(state::IO_ERROR, "the progress of a changefeed is corrupt");
        let stored = context.get(&Self::key(feed, snapshot), check)?;
        Ok(stored.map(|stored| Self::decode(stored).ok_or_else(damaged)).transpose()?)
    }

    /// Writes it in the place of `before`, and moves the mark.
    pub(super) fn save(
        &self,
        context: &mut Context,
        feed: &Changefeed,
        snapshot: Snapshot,
        before: Option<&Self>,
    ) -> Result<()> {
        let transaction = context.transaction()?;
        if snapshot == Snapshot::Initial {
            if let Some(before) = before {
                transaction.delete(own_key(feed, MARK, &before.uncopied.start));
            }
            transaction.put(own_key(feed, MARK, &self.uncopied.start), Bytes::new());
        }
        transaction.put(Self::key(feed, snapshot), self.encode());
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let Span { start, end } = &self.uncopied;
        let numbers = [self.copied_rows, start.len() as u64].map(u64::to_be_bytes);
        [numbers.as_flattened(), start, end].concat().into()
    }

    fn decode(mut stored: Bytes) -> Option<Self> {
        let (copied_rows, length) = (stored.try_get_u64().ok()?, stored.try_get_u64().ok()?);
        let length = usize::try_from(length).ok().filter(|length| *length <= stored.len())?;
        Some(Self { copied_rows, uncopied: Span { start: stored.split_to(length), end: stored } })
    }
}

pub(super) fn own_key(feed: &Changefeed, tag: u8, rest: &[u8]) -> Bytes {
    [&feed.storage.to_be_bytes()[..], &[tag], rest].concat().into()
}

/// Whether the writer of this row sends its change. If not, the copier will send the row, or the
/// commit is refused.
pub(super) fn is_copied(context: &mut Context, feed: &Changefeed, key: &[u8]) -> Result<bool> {
    if context.feeds.live.contains(&feed.storage) {
        return Ok(true);
    }
    let progress = Progress::read(context, feed, Snapshot::Initial, Check::Never)?;
    let own_row = Progress::key(feed, Snapshot::Initial);
    let Some(Progress { uncopied, .. }) = progress else {
        // The first step locks the table, so it waits for this transaction.
        context.transaction()?.depend_on_row(&own_row);
        return Ok(false);
    };
    // The number of a feed that is rolled back may be given out again.
    if uncopied.is_empty() && !context.transaction()?.writes(&own_row) {
        context.feeds.live.insert(feed.storage);
    }
    let place = &key[STORAGE_BYTES..];
    if !uncopied.contains(place) || planted(Bug::UncopiedRowsSend) {
        return Ok(true);
    }
    // A large or slow transaction would lose against the copier each time.
    context.feeds.uncopied_writes += 1;
    if context.feeds.uncopied_writes > UNCOPIED_WRITES || context.feeds.has_lost {
        context.locker().share_row(&own_row)?;
    }
    if !planted(Bug::FeedMarkUnchecked) {
        let start = Span::key(&own_key(feed, MARK, place)).end;
        let transaction = context.transaction()?;
        let beyond = Span { start, end: own_key(feed, MARK + 1, &[]) };
        transaction.depend_on(beyond, transaction.timestamp());
    }
    Ok(false)
}
