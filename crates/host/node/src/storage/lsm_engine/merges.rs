//! Merges: which tables the background thread merges, and what it does for the space of deleted
//! data.
//!
//! Usually a merge takes all new tables and those below them, beside which the result must fit.
//! All services share the tree, so a few small writes can span all of its keys. New tables that are
//! far smaller than those below are therefore merged only with each other, as in Pebble's and
//! RocksDB's intra-L0 compactions.
//!
//! With less room, tables *sink*: new ones are cut into narrow ones, and each is merged alone with
//! the part of the last level that it covers. There deletions meet what they deleted.
//!
//! Invariant: only the background thread merges. Not here: what happens to a merge that finds no
//! room (`room`).

use super::checks::is_damage;
use super::memtable::Memtable;
use super::room::{Failure, held_back, small_bytes};
use super::{DAMAGE_INTERVAL, Shared, TABLES, failed, lock};
use crate::storage::damage::{FileKind, tells_of_damage, without_damage};
use lsm_tree::AbstractTree;
use lsm_tree::compaction::{Choice, CompactionStrategy, Leveled, PullDown};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::EngineError;

/// Size of the tables that merges make.
const TABLE_BYTES: u64 = 64 << 20;

/// New tables go down once they change at least one part in so many of what is rewritten for them.
pub(super) const REWRITE_FACTOR_MAX: u64 = 10;

/// Smallest size of the tables that sink.
const NARROW_TABLE_BYTES: u64 = 4 << 10;

/// How long a merge that frees space waits for readers of what was deleted a moment ago.
const READERS_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest pause between two merges that free space. Otherwise they rest three times as long as
/// they have worked.
const RECLAIM_PAUSE_MAX: Duration = Duration::from_secs(20);

/// The result of work that frees space.
#[derive(Clone, Copy)]
pub(super) enum Reclaimed {
    Yes,
    /// The existing tables take `needed` bytes, and their replacements could take as many.
    NoRoom {
        needed: u64,
        free: u64,
    },
    /// A damaged file prevents it.
    Damaged,
}

impl Reclaimed {
    pub(super) fn sentence(self) -> Result<(), String> {
        match self {
            Reclaimed::Yes => Ok(()),
            Reclaimed::Damaged => Err("cannot defragment while a file is corrupt".to_owned()),
            Reclaimed::NoRoom { needed, free } => Err(format!(
                "no room to defragment: it takes {needed} bytes next to the reserve, and {free} \
                 are free"
            )),
        }
    }
}

impl Shared {
    /// Flushes and merges what is due. Without room, or after damage, merges are left for later.
    pub(super) fn merge_tables(&self, reclaim: bool) -> Result<Reclaimed, EngineError> {
        let met_damage = lock(&self.chores).met_damage;
        let is_damaged = met_damage.is_some_and(|at| at.elapsed() < DAMAGE_INTERVAL);
        let repairs = self.damage.repairs();
        self.begin_borrowing();
        let merged = self.written_behind(|| {
            if is_damaged {
                return self.flush_sealed().map(|()| Reclaimed::Damaged);
            }
            let merged = self.flush_sealed().and_then(|()| self.merge());
            match merged {
                // This may make the room that was missing.
                Ok(()) | Err(Failure::NoRoom) if reclaim => self.reclaim(),
                Ok(()) => self.tidy_values(false),
                Err(failure) => Err(failure),
            }
        });
        self.delete_unfinished();
        self.end_borrowing();
        let without_room = match merged {
            Ok(reclaimed) => {
                let mut chores = lock(&self.chores);
                (chores.without_room, chores.met_damage) =
                    (None, met_damage.filter(|_| is_damaged));
                return Ok(reclaimed);
            }
            Err(Failure::Engine(error)) if tells_of_damage(&error.0) => {
                if self.damage.first(FileKind::Values).is_none() {
                    self.find_damaged_table(&[], &mut |_| !lock(&self.chores).stopping);
                }
                let was_sound = self.damage.is_state_sound() && self.damage.repairs() == repairs;
                if was_sound && !lock(&self.chores).stopping {
                    // So a write or a sync has failed, which is final.
                    return Err(EngineError(without_damage(&error.0)));
                }
                tracing::warn!("merges of tables wait for a repair: {error}");
                lock(&self.chores).met_damage = Some(Instant::now());
                return Ok(Reclaimed::Damaged);
            }
            Err(Failure::Engine(error)) => return Err(error),
            Err(Failure::NoRoom) => {
                Reclaimed::NoRoom { needed: self.tree.disk_space(), free: self.free_bytes()? }
            }
        };
        if lock(&self.chores).without_room.replace(Instant::now()).is_none() {
            tracing::warn!("no room to merge tables: this waits until there is more");
        }
        Ok(without_room)
    }

    /// Merges tables until nothing is left to merge, or a flush is due.
    fn merge(&self) -> Result<(), Failure> {
        let sinks = std::mem::take(&mut lock(&self.chores).sinks);
        loop {
            let before = self.tree.current_version().id();
            let usual = Leveled::default();
            if !sinks && self.has_room_for(&usual)? {
                match self.rewrites_too_much(&usual) {
                    true => self.merge_new_tables()?,
                    false => self.merge_by(usual)?,
                }
            } else {
                let sinking = self.sinking();
                if !self.has_room_for(&sinking)? {
                    return Err(Failure::NoRoom);
                }
                self.merge_by(sinking)?;
            }
            // The merged tables take room until then.
            self.release_merged()?;
            self.chore_done.notify_all();
            let chores = lock(&self.chores);
            if self.tree.current_version().id() == before || chores.wanted || chores.stopping {
                return Ok(());
            }
        }
    }

    /// Whether the result of the next merge fits beside the reserve, even if nothing was deleted.
    fn has_room_for(&self, strategy: &Leveled) -> Result<bool, EngineError> {
        let Choice::Merge(merge) = self.next_merge(strategy) else { return Ok(true) };
        let tables = self.tree.tree_config().path.join(TABLES);
        let bytes =
            |table| std::fs::metadata(tables.join(format!("{table}"))).map_or(0, |file| file.len());
        let needed: u64 = merge.table_ids.iter().map(bytes).sum();
        let room = self.free_bytes()?.saturating_sub(self.limits.reserve_bytes);
        Ok(needed <= room.max(small_bytes(&self.limits)))
    }

    /// Whether the next merge takes new tables down, and would mostly rewrite unchanged data.
    fn rewrites_too_much(&self, strategy: &Leveled) -> bool {
        let version = self.tree.current_version();
        let (Choice::Merge(merge), Some(new)) = (self.next_merge(strategy), version.level(0))
        else {
            return false;
        };
        let new_ids = new.list_ids();
        let merged = version.iter_tables().filter(|table| merge.table_ids.contains(&table.id()));
        let (new_tables, below): (Vec<_>, Vec<_>) =
            merged.partition(|table| new_ids.contains(&table.id()));
        let below_bytes: u64 = below.iter().map(|table| table.metadata.file_size).sum();
        let below_items: u64 = below.iter().map(|table| table.metadata.item_count).sum();
        // A deletion counts with the bytes that it is likely to free.
        let deletions: u64 = new_tables.iter().map(|table| table.tombstone_count()).sum();
        let changed = new.size() + deletions * (below_bytes / below_items.max(1));
        // The result must be a single table, or the same merge would be due again.
        let is_small = new_tables.len() > 1 && new.size() < TABLE_BYTES / 2;
        is_small && changed * REWRITE_FACTOR_MAX < below_bytes
    }

    /// Merges the new tables with each other. Their deletions stay.
    fn merge_new_tables(&self) -> Result<(), Failure> {
        // The result counts as the newest table, so no flush may end meanwhile.
        let _flushing = self.tree.get_flush_lock();
        self.merging(|| self.tree.compact(Arc::new(PullDown(0, 0)), self.oldest_needed()))
    }

    fn next_merge(&self, strategy: &Leveled) -> Choice {
        // No table is being merged.
        let merging = Default::default();
        strategy.choose(&self.tree.current_version(), self.tree.tree_config(), &merging)
    }

    pub(super) fn merge_by(&self, strategy: Leveled) -> Result<(), Failure> {
        self.merging(|| self.tree.compact(Arc::new(strategy), self.oldest_needed()))
    }

    fn merging(&self, merge: impl FnOnce() -> lsm_tree::Result<()>) -> Result<(), Failure> {
        self.making_tables(|| {
            let merged = merge();
            self.publish_tables();
            merged?;
            Ok(self.tree.current_version().iter_tables().map(|table| table.id()).collect())
        })
    }

    /// Merges the new tables with those right below them, and no others.
    pub(super) fn newest_only(&self) -> Leveled {
        // No level is larger than it may be.
        let target = self.tree.disk_space().max(TABLE_BYTES);
        Leveled::default().with_l0_threshold(1).with_table_target_size(target)
    }

    /// Brings all tables down to the last level, each time with as few others as possible.
    pub(super) fn sinking(&self) -> Leveled {
        // No level above the last one may keep anything.
        let sinking = Leveled::default().with_l0_threshold(0);
        let version = self.tree.current_version();
        let last = version.level_count() - 1;
        match self.next_merge(&sinking) {
            Choice::Merge(merge) if usize::from(merge.dest_level) < last => {
                // Narrow tables: each then covers about one table of the last level.
                let below = version.level(last).map_or(0, |level| level.table_count() as u64);
                let bytes = version.level(0).map_or(0, |level| level.size()) / (2 * below + 1);
                sinking.with_table_target_size(bytes.clamp(NARROW_TABLE_BYTES, TABLE_BYTES))
            }
            _ => sinking,
        }
    }

    /// Frees the space of deleted data.
    fn reclaim(&self) -> Result<Reclaimed, Failure> {
        let begun = Instant::now();
        let deletions = self.deletions.swap(0, Ordering::Relaxed);
        self.change_memtable(Memtable::seal);
        let reclaimed = self.drop_deleted(deletions > 0);
        if !matches!(reclaimed, Ok(Reclaimed::Yes)) {
            self.deletions.fetch_add(deletions, Ordering::Relaxed);
        }
        let mut chores = lock(&self.chores);
        // Requests that came meanwhile are dropped. Their callers ask again if they still need to.
        (chores.reclaim, chores.reclaimed_at) = (false, Some(Instant::now()));
        chores.reclaim_pause = (3 * begun.elapsed()).min(RECLAIM_PAUSE_MAX);
        reclaimed
    }

    fn drop_deleted(&self, has_new_deletions: bool) -> Result<Reclaimed, Failure> {
        match self.flush_sealed() {
            // What follows may make the room that is missing.
            Ok(()) | Err(Failure::NoRoom) => {}
            failed => failed?,
        }
        if has_new_deletions {
            lock(&self.chores).deleted_below = self.sequence.get();
        }
        let tidied = self.tidy_values(true)?;
        let (needed, free) = (self.tree.disk_space(), self.free_bytes()?);
        let has_room = free.saturating_sub(self.limits.reserve_bytes) >= needed;
        if !has_room {
            self.wait_for_readers();
        }
        let mark = self.oldest_mark();
        let mut chores = lock(&self.chores);
        // The merge keeps what the oldest snapshot may need, even if it was deleted since. Another
        // merge can drop that once the snapshot has ended.
        chores.kept_for = (mark < chores.deleted_below).then_some(mark);
        drop(chores);
        // With room for both copies, one merge of all tables does it.
        match if has_room { self.merge_all(mark) } else { self.sink(mark) } {
            Err(Failure::NoRoom) => {
                tracing::warn!("no room to give back what was deleted: {free} bytes are free");
                Ok(Reclaimed::NoRoom { needed, free })
            }
            merged => {
                merged?;
                self.flush_sealed()?;
                Ok(tidied)
            }
        }
    }

    pub(super) fn merge_all(&self, mark: u64) -> Result<(), Failure> {
        self.merging(|| self.tree.major_compact(TABLE_BYTES, mark.saturating_sub(1)))
    }

    fn sink(&self, mark: u64) -> Result<(), Failure> {
        // The deletions first: what they delete need not sink, and there may be no room for that.
        match self.merge_by(self.newest_only()) {
            Ok(()) => {}
            // What it has written takes the room that the next merges need.
            Err(Failure::NoRoom) => self.delete_unfinished(),
            failed => failed?,
        }
        self.release_merged()?;
        loop {
            let before = self.tree.current_version().id();
            self.merge_by(self.sinking())?;
            self.release_merged()?;
            if lock(&self.chores).stopping {
                return Ok(());
            }
            if self.tree.current_version().id() == before {
                break;
            }
        }
        // Tables of the last level keep deletions that met an old snapshot. And one that covers
        // more than the last level does not sink. All tables together may fit if most is deleted.
        let room = self.free_bytes()?.saturating_sub(held_back(&self.limits));
        let may_fit = self.tree.disk_space() / 8 < room;
        if self.tree.tombstone_count() > 0 && may_fit { self.merge_all(mark) } else { Ok(()) }
    }

    /// What readers still see cannot be freed, and most of them end soon.
    fn wait_for_readers(&self) {
        let until = Instant::now() + READERS_TIMEOUT;
        let deleted_below = lock(&self.chores).deleted_below;
        while self.oldest_mark() < deleted_below && Instant::now() < until {
            std::thread::sleep(READERS_TIMEOUT / 100);
        }
    }

    /// Writes the needed values of wasteful files again, so that these files can be deleted. Ends
    /// early if a flush is due, except if it is to be done `thoroughly`.
    fn tidy_values(&self, thoroughly: bool) -> Result<Reclaimed, Failure> {
        let reserve = self.limits.reserve_bytes;
        let reserve = if thoroughly { held_back(&self.limits) } else { reserve };
        while let Some((file, needed)) = self.values.most_wasteful(thoroughly) {
            let chores = lock(&self.chores);
            if chores.stopping || chores.wanted && !thoroughly {
                break;
            }
            drop(chores);
            let free = self.free_bytes()?;
            if free.saturating_sub(reserve) < needed {
                return Ok(Reclaimed::NoRoom { needed, free });
            }
            let flushing = self.tree.get_flush_lock();
            match self.values.needed(&self.tree, file) {
                Ok(values) => self.write_table(values, needed)?,
                Err(error) if is_damage(&error) => {}
                Err(error) => return Err(failed(error.into()).into()),
            }
            drop(flushing);
            if self.values.is_used(file) {
                // The rest lies behind damage, which may be in a value that nothing needs.
                self.rewrite_values(file)?;
            }
            self.release_merged()?;
            match self.merge() {
                Err(Failure::NoRoom) if thoroughly => {}
                merged => merged?,
            }
        }
        Ok(Reclaimed::Yes)
    }

    /// Deletes merged tables that no snapshot needs any more. The tree itself does so only at its
    /// next list of tables, which may be long after the last write.
    pub(super) fn release_merged(&self) -> Result<(), EngineError> {
        let directory = &self.tree.tree_config().path;
        let mark = self.oldest_mark();
        self.values.release(mark)?;
        self.tree.get_version_history_lock().maintenance(directory, mark).map_err(failed)?;
        self.end_table_sets(mark);
        Ok(())
    }
}
