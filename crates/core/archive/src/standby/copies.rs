//! Copies: brings a standby's groups from one cut to a later one.
//!
//! A copy continues with the log, and ignores newer bases. It begins again from a base after a gap,
//! if the log that it needs has expired, or if its hash differs from the cut's.

use super::Standby;
use super::record::Cursor;
use super::staged_engine::atomically;
use crate::downloads::{BaseReader, LogReader};
use crate::restore::{Replica, missing_after};
use crate::{Error, Manifest, Position, Restore, Span};
use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};
use store::{Shortage, ToApply, WriteBatch};

/// Keys that one batch deletes.
const DELETED_AT_ONCE: usize = 4096;

/// By group: the first manifest that may have entries for a copy, and its last entry.
type Starts = BTreeMap<u32, (u64, Position)>;

impl<'a> Standby<'a> {
    /// Reads all that `advance` will read, and changes no copy. Returns false if the disk has no
    /// room for that.
    pub(super) async fn download(&mut self, restore: &Restore<'_>) -> Result<bool, Error> {
        let (manifest, mut starts) = (&restore.point.manifest, Starts::new());
        restore.archive.manifest(manifest.number).await?;
        for &group in &restore.groups {
            if self.continues(restore, group) {
                self.prepare(restore, group).await?;
                starts.insert(group, (self.record.cursor(group).since, self.applied(group)));
                continue;
            }
            let base = restore.base(group)?;
            let mut chunks = BaseReader::new(restore.archive, base);
            while self.downloaded.get(&group) != Some(base) && chunks.next().await?.is_some() {
                if !self.spool.has_room() {
                    return Ok(false);
                }
            }
            self.downloaded.insert(group, base.clone());
            starts.insert(group, (first_manifest(manifest, group), base.position));
        }
        let mut select = |it: &Manifest| Ok(needed_spans(restore, &starts, it));
        let mut log = LogReader::new(restore.archive, manifests(restore, &starts), &mut select);
        while self.spool.has_room() {
            let next = log.next().await;
            if self.note_lost_log(restore, &starts, next)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Brings the groups of `restore` to its cut. After an error, it can be repeated for the same
    /// or a later cut.
    pub(super) async fn advance(&mut self, restore: &Restore<'_>) -> Result<(), Error> {
        for &group in &restore.groups {
            self.prepare(restore, group).await?;
        }
        let replayed = self.replay_logs(restore).await;
        let reached = self.starts(restore);
        self.note_lost_log(restore, &reached, replayed)?;
        restore.groups.iter().try_for_each(|group| self.check_hash(restore, *group))
    }

    /// If a part of the logs cannot be read, the copies that have a later base begin there.
    fn note_lost_log<T>(
        &mut self,
        restore: &Restore<'_>,
        starts: &Starts,
        read: Result<T, Error>,
    ) -> Result<T, Error> {
        if let Err(Error::Missing { .. } | Error::Corrupt { .. } | Error::WrongKey { .. }) = read {
            for (&group, (_, applied)) in starts {
                if *applied < restore.base(group)?.position {
                    self.record.copies.insert(group, None);
                }
            }
        }
        read
    }

    /// Whether a copy can go on with the log.
    fn continues(&self, restore: &Restore<'_>, group: u32) -> bool {
        let manifest = &restore.point.manifest;
        let epoch = manifest.streams.get(&group).map(|stream| stream.epoch);
        // The clock of a leaderless copy has followed the times of cuts, also wrong ones.
        let is_dated = self.settings.leaderless.is_some_and(|state| state.group().0 == group);
        let cursor = self.record.copies.get(&group).copied().flatten();
        cursor.is_some_and(|it| Some(it.epoch) == epoch && (it.era == manifest.era || !is_dated))
    }

    /// Opens a copy, or installs its base.
    async fn prepare(&mut self, restore: &Restore<'_>, group: u32) -> Result<(), Error> {
        let (manifest, base) = (&restore.point.manifest, restore.base(group)?);
        let (epoch, era) = (manifest.streams[&group].epoch, manifest.era);
        let since = first_manifest(manifest, group);
        if !self.continues(restore, group) {
            self.discard(group)?;
            restore.install(group, &mut |_| self.check_room()).await?;
            let cursor =
                Cursor { epoch, era, since, applied: base.position, time_ms: base.time_ms };
            self.record.copies.insert(group, Some(cursor));
            self.record.write(&*self.engine)?;
            self.unproven.insert(group, base.clone());
        }
        if !self.replicas.contains_key(&group) {
            let replica = self.open_copy(restore, group)?;
            self.replicas.insert(group, replica);
        }
        if self.applied(group) >= base.position {
            let cursor = self.record.cursor(group);
            cursor.since = cursor.since.max(since);
        }
        Ok(())
    }

    fn open_copy(&mut self, restore: &Restore<'_>, group: u32) -> Result<Replica<'a>, Error> {
        if let Replica::Logged(machine) = restore.open(group)? {
            return Ok(Replica::Logged(machine));
        }
        let Cursor { applied, time_ms, .. } = *self.record.cursor(group);
        let state = self.settings.leaderless.expect("the restore has it from these settings");
        Ok(Replica::Leaderless { state, applied: applied.into(), time_ms })
    }

    fn applied(&self, group: u32) -> Position {
        self.replicas[&group].applied().into()
    }

    fn starts(&mut self, restore: &Restore<'_>) -> Starts {
        let start =
            |group: &u32| (*group, (self.record.cursor(*group).since, self.applied(*group)));
        restore.groups.iter().map(start).collect()
    }

    async fn replay_logs(&mut self, restore: &Restore<'_>) -> Result<(), Error> {
        let (last, cut) = (restore.point.manifest.number, &restore.point.cut.groups);
        let starts = self.starts(restore);
        // By group: the first manifest with entries beyond the cut.
        let mut beyond = BTreeMap::new();
        let mut select = |manifest: &Manifest| {
            for Span { group, through, .. } in &manifest.spans {
                let has_begun = starts.get(group).is_some_and(|(it, _)| *it <= manifest.number);
                if has_begun && *through > cut[group].position {
                    beyond.entry(*group).or_insert(manifest.number);
                }
            }
            Ok(needed_spans(restore, &starts, manifest))
        };
        let mut log = LogReader::new(restore.archive, manifests(restore, &starts), &mut select);
        log.fetched.clone_from(&self.tail.fetched);
        while let Some((span, entries)) = log.next().await? {
            self.check_room()?;
            self.replay(restore, span.group, entries)?;
        }
        for &group in &restore.groups {
            if self.applied(group) < cut[&group].position {
                return Err(missing_after(group, self.applied(group).into()));
            }
            self.record.cursor(group).since = beyond.get(&group).copied().unwrap_or(last + 1);
        }
        Ok(())
    }

    fn replay(
        &mut self,
        restore: &Restore<'_>,
        group: u32,
        entries: Vec<ToApply>,
    ) -> Result<(), Error> {
        let replica = self.replicas.get_mut(&group).expect("only their spans are read");
        if matches!(replica, Replica::Logged(_)) {
            return restore.replay(group, replica, entries);
        }
        // A page that is replayed twice would advance the clock twice.
        self.record = atomically(&self.engine, |engine| {
            Restore { engine, groups: [group].into(), ..*restore }
                .replay(group, replica, entries)?;
            let mut record = self.record.clone();
            if let Replica::Leaderless { applied, time_ms, .. } = *replica {
                let cursor = record.cursor(group);
                (cursor.applied, cursor.time_ms) = (applied.into(), time_ms);
            }
            record.write(&**engine).map(|()| record)
        })?;
        Ok(())
    }

    fn check_hash(&mut self, restore: &Restore<'_>, group: u32) -> Result<(), Error> {
        let replica @ Replica::Logged(_) = &self.replicas[&group] else { return Ok(()) };
        let checked = restore.finish(group, replica);
        if checked.is_ok() {
            self.unproven.remove(&group);
        } else if self.unproven.get(&group) != Some(restore.base(group)?) {
            self.record.copies.insert(group, None);
        }
        checked
    }

    fn check_room(&self) -> Result<(), Error> {
        if self.engine.room_before(Shortage::Keys) > 0 {
            return Ok(());
        }
        self.engine.reclaim();
        Err(Error::Failed("the standby's disk is full".to_owned()))
    }

    /// Deletes all that the engine has of a group.
    pub(super) fn discard(&mut self, group: u32) -> Result<(), Error> {
        self.replicas.remove(&group);
        self.record.copies.insert(group, None);
        self.record.write(&*self.engine)?;
        let [from, to] = [group, group.saturating_add(1)].map(u32::to_be_bytes);
        let snapshot = self.engine.snapshot();
        let mut pairs = snapshot.scan(Bound::Included(&from), Bound::Excluded(&to)).peekable();
        while pairs.peek().is_some() {
            let mut batch = WriteBatch::default();
            for pair in pairs.by_ref().take(DELETED_AT_ONCE) {
                batch.delete(pair?.0);
            }
            self.engine.write(batch)?;
        }
        Ok(())
    }
}

/// The first manifest that can have entries after a group's base.
fn first_manifest(manifest: &Manifest, group: u32) -> u64 {
    manifest.streams[&group].log_since.unwrap_or(manifest.number + 1)
}

fn manifests(restore: &Restore<'_>, starts: &Starts) -> RangeInclusive<u64> {
    let last = restore.point.manifest.number;
    starts.values().map(|(since, _)| *since).fold(last + 1, u64::min)..=last
}

fn needed_spans(restore: &Restore<'_>, starts: &Starts, manifest: &Manifest) -> Vec<bool> {
    let is_needed = |span: &Span| {
        starts.get(&span.group).is_some_and(|(since, applied)| {
            *since <= manifest.number
                && *applied < span.through
                && span.after < restore.point.cut.groups[&span.group].position
        })
    };
    manifest.spans.iter().map(is_needed).collect()
}
