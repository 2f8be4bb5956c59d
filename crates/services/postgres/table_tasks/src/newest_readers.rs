//! Newest Readers: one reader for each group, which all tasks of a member share until it has
//! applied another entry.
//!
//! Invariant: a reader sees each write that this member has acknowledged, and the index of each
//! read barrier that has returned. The host raises the visible index before it sends such answers,
//! so a reader is kept with the index that was visible *before* it was opened. Installing or giving
//! up a copy changes that index too.
//!
//! The engine can be ahead of that index for a moment. A task that has seen something there, and
//! depends on seeing it again, opens a reader of its own.

use crate::lock;
use clocks::{GroupId, LogIndex};
use mutants::{Bug, planted};
use sql_rows::Reader;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use store::{Engine, StoreFailure};
use tasks::Host;

#[derive(Default)]
pub(crate) struct NewestReaders {
    kept: Mutex<BTreeMap<GroupId, Kept>>,
    has_seen_pledges: AtomicBool,
}

struct Kept {
    index: LogIndex,
    /// It reads this member's own copy.
    is_own: bool,
    reader: Arc<Reader>,
}

impl NewestReaders {
    /// For hints, which can do without a reader that fails.
    pub(crate) fn of(&self, host: &dyn Host, group: GroupId) -> Result<Arc<Reader>, StoreFailure> {
        let engine = host.engine();
        self.reuse(&engine, group, host.visible(group), engine.holds(group))
    }

    /// For snapshots. The copy at another member is opened again, since that member may be gone.
    pub(crate) fn own_or_new(
        &self,
        host: &dyn Host,
        group: GroupId,
    ) -> Result<Arc<Reader>, StoreFailure> {
        let engine = host.engine();
        match engine.holds(group) {
            true => self.reuse(&engine, group, host.visible(group), true),
            false => self.open(&engine, group),
        }
    }

    /// Must be called from time to time: each reader keeps deleted data on a disk.
    pub(crate) fn close(&self) {
        lock(&self.kept).clear();
    }

    /// Whether one of the groups that it has read has ever had a pledge.
    pub(crate) fn has_seen_pledges(&self) -> bool {
        self.has_seen_pledges.load(Relaxed)
    }

    fn open(&self, engine: &Arc<dyn Engine>, group: GroupId) -> Result<Arc<Reader>, StoreFailure> {
        let reader = Reader::open(engine, group)?;
        if reader.has_had_pledges() {
            self.has_seen_pledges.store(true, Relaxed);
        }
        Ok(Arc::new(reader))
    }

    fn reuse(
        &self,
        engine: &Arc<dyn Engine>,
        group: GroupId,
        index: LogIndex,
        is_own: bool,
    ) -> Result<Arc<Reader>, StoreFailure> {
        let is_newest = |kept: &&Kept| {
            let is_stale = kept.index + 1 == index && planted(Bug::StaleReaderReused);
            kept.is_own == is_own && (kept.index == index || is_stale)
        };
        if let Some(kept) = lock(&self.kept).get(&group).filter(is_newest) {
            return Ok(Arc::clone(&kept.reader));
        }
        let reader = self.open(engine, group)?;
        let kept = Kept { index, is_own, reader: Arc::clone(&reader) };
        // Closing a snapshot can take a while, and other tasks need not wait for that.
        let replaced = lock(&self.kept).insert(group, kept);
        drop(replaced);
        Ok(reader)
    }
}
