//! Snapshot View: the rows of all groups at one timestamp, for as long as a transaction needs them.
//!
//! A snapshot of the engine keeps deleted data on disk. So a long transaction does not hold one: it
//! opens another after a while, and reads older versions there. Invariant: all reads give the rows
//! of the same timestamp. Where a group could still commit at that timestamp, the read fails, and
//! the view notes what has to be settled first.
//!
//! A group that did not answer when the view was opened may have committed something since that
//! has to be seen. So the view never reads from it.

use crate::limits::{COUNTED_ROWS, SNAPSHOT_LIFE};
use crate::settlement::{MetObstacle, Obstacle};
use crate::{Snapshots, Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use mutants::{Bug, planted};
use sql_rows::{PackedRows, ReadError, Reader, RowCount, Span, Timestamp, is_shared};
use sql_transactions::{Direction, Route, Row, RowView, Unready};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use store::StoreFailure;
use tasks::SharedHost;

/// What an error of this member's engine begins with if a file is damaged.
const DAMAGED: &str = "damaged data: ";

pub struct SnapshotView {
    host: SharedHost,
    tables: Arc<Tables>,
    timestamp: Timestamp,
    /// Shared rows have not changed between this timestamp, which the first group has reached, and
    /// that of the view.
    shared_at: Timestamp,
    /// See [`RowView::shared_since`].
    shared_since: Option<Timestamp>,
    feature_level: u32,
    /// Groups that did not answer.
    missing: BTreeSet<GroupId>,
    /// Groups that have held a transaction which a missing one decides. Others may have been told
    /// of its commit before the view was opened, though it is later than the view's timestamp.
    doubtful: Mutex<BTreeSet<GroupId>>,
    /// The snapshots that are in use, and since when.
    open: Mutex<Option<(Monotonic, Arc<Snapshots>)>>,
    obstacle: MetObstacle,
    /// How many rows it has given, until there are [`COUNTED_ROWS`].
    rows_read: AtomicUsize,
}

impl Snapshots {
    /// The last commit of the group that is ahead, so that no acknowledged transaction is missing.
    pub(crate) fn clock(&self) -> Timestamp {
        let known = if planted(Bug::FirstClockRead) { 1 } else { self.readers.len() };
        let clocks = self.readers[..known].iter().map(|(_, reader)| reader.clock());
        clocks.max().unwrap_or_default()
    }

    /// A timestamp at which the first group has the same shared rows as at `timestamp`. All groups
    /// know of changes to them, so the group that is ahead can tell.
    fn shared_at(&self, timestamp: Timestamp) -> Result<Timestamp, StoreFailure> {
        let (_, first) = &self.readers[0];
        if first.clock() >= timestamp {
            return Ok(timestamp);
        }
        let knows =
            |reader: &Reader| reader.clock() == timestamp && reader.horizon() > Timestamp(0);
        let ahead = self.readers.iter().find(|(_, reader)| knows(reader));
        let since = ahead.map_or(Ok(timestamp), |(_, reader)| reader.shared_since())?;
        Ok(if since <= first.clock() { first.clock() } else { timestamp })
    }

    fn reader(&self, route: Route) -> Result<(GroupId, &Reader), Obstacle> {
        match route {
            Route::In(id) => {
                let reader = self.readers.iter().find(|(group, _)| *group == id);
                reader.map(|(_, reader)| (id, &**reader)).ok_or(Obstacle::Moving(id))
            }
            Route::MovingTo(group) => Err(Obstacle::Moving(group)),
        }
    }
}

impl SnapshotView {
    /// The rows as of the engine's last write.
    pub(crate) fn new(
        host: &SharedHost,
        tables: &Arc<Tables>,
        (snapshots, missing): (Snapshots, BTreeSet<GroupId>),
        obstacle: &MetObstacle,
    ) -> Result<SnapshotView, StoreFailure> {
        let timestamp = snapshots.clock();
        let shared_at = snapshots.shared_at(timestamp)?;
        let (_, first) = &snapshots.readers[0];
        let shared_since =
            (shared_at <= first.clock()).then(|| first.shared_since().ok()).flatten();
        // The rules of a group change once all members know the new ones.
        let feature_level = first.feature_level();
        let open = Mutex::new(Some((host.now(), Arc::new(snapshots))));
        let (host, tables) = (Arc::clone(host), Arc::clone(tables));
        let obstacle = Arc::clone(obstacle);
        let doubtful = Mutex::default();
        Ok(SnapshotView {
            host,
            tables,
            timestamp,
            shared_at,
            shared_since,
            feature_level,
            missing,
            doubtful,
            open,
            obstacle,
            rows_read: AtomicUsize::new(0),
        })
    }

    /// The same view at an earlier timestamp, if that can still be read. It has not read yet.
    pub(crate) fn back_to(mut self, at: Timestamp) -> Result<Option<SnapshotView>, StoreFailure> {
        let (_, snapshots) = lock(&self.open).clone().expect("a new view has its snapshots");
        if at > self.timestamp || at < snapshots.readers[0].1.horizon() {
            return Ok(None);
        }
        (self.timestamp, self.shared_at) = (at, snapshots.shared_at(at)?);
        self.shared_since = self.shared_since.filter(|since| *since <= self.shared_at);
        Ok(Some(self))
    }

    /// The timestamp at which a row is read. A hold keeps only the view's own one.
    fn moment_of(&self, key: &[u8], reader: &Reader) -> Timestamp {
        match is_shared(key) {
            true => self.shared_at.max(reader.horizon()).min(self.timestamp),
            false => self.timestamp,
        }
    }

    /// Whether it can be read in all groups. If not, others may have committed at a later timestamp
    /// in those that it never reads from.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.missing.is_empty()
    }

    /// Gives the snapshots back while the client thinks. The next read opens others.
    pub fn rest(&self) {
        *lock(&self.open) = None;
    }

    fn snapshots(&self) -> Result<Arc<Snapshots>, Unready> {
        let mut open = lock(&self.open);
        let now = self.host.now();
        if let Some((since, snapshots)) = &*open
            && now.since(*since) < SNAPSHOT_LIFE
        {
            return Ok(Arc::clone(snapshots));
        }
        let engine = self.host.engine();
        match self.tables.open(&engine, &self.missing) {
            Ok(snapshots) => {
                let snapshots = Arc::new(snapshots);
                *open = Some((now, Arc::clone(&snapshots)));
                Ok(snapshots)
            }
            Err(_) if self.tables.has_distant(&*engine) => {
                drop(open);
                Err(self.met(Obstacle::OutOfReach))
            }
            Err(failure) => Err(Unready::Failed(failure.to_string())),
        }
    }

    /// Reads from the group that has the rows.
    fn read<T>(
        &self,
        snapshots: &Snapshots,
        route: Route,
        read: impl FnOnce(&Reader) -> Result<T, ReadError>,
    ) -> Result<T, Unready> {
        let (Route::In(group) | Route::MovingTo(group)) = route;
        if self.missing.contains(&group) {
            return Err(match self.tables.is_silent(group) {
                true => self.met(Obstacle::Silent(group)),
                false => Unready::Missed,
            });
        }
        let obstacle = match snapshots.reader(route) {
            Ok((_, reader)) if reader.fence().is_some() => {
                return Err(Unready::Failed(crate::repair::CLOSED.to_owned()));
            }
            Ok((group, reader)) => match read(reader) {
                Ok(_) if self.is_outdated(group, reader) => return Err(Unready::Missed),
                Ok(found) => return Ok(found),
                Err(ReadError::TooOld) => return Err(Unready::TooOld),
                Err(ReadError::Failed(failure)) => self.lost(group, &failure)?,
                Err(ReadError::Behind) => Obstacle::Behind(group, self.timestamp),
                Err(ReadError::Held(holder)) => {
                    if self.missing.contains(&holder.decided_in) {
                        lock(&self.doubtful).insert(group);
                    }
                    Obstacle::Held(group, holder)
                }
            },
            Err(obstacle) => obstacle,
        };
        Err(self.met(obstacle))
    }

    /// Whether the group may have learnt since of a commit that the view lacks.
    fn is_outdated(&self, group: GroupId, reader: &Reader) -> bool {
        reader.clock() > self.timestamp && lock(&self.doubtful).contains(&group)
    }

    /// The member that was read from is gone, and another one has the rows, too. By now that can be
    /// this one. Damage in its own files fails the statement.
    fn lost(&self, group: GroupId, failure: &StoreFailure) -> Result<Obstacle, Unready> {
        match failure {
            StoreFailure::Engine(error) if error.0.starts_with(DAMAGED) => {
                Err(Unready::Failed(failure.to_string()))
            }
            StoreFailure::Engine(_) => Ok(Obstacle::Moving(group)),
            _ if !self.host.engine().holds(group) => Ok(Obstacle::Moving(group)),
            failure => Err(Unready::Failed(failure.to_string())),
        }
    }

    /// The next attempt needs newer snapshots.
    fn met(&self, obstacle: Obstacle) -> Unready {
        self.rest();
        *lock(&self.obstacle) = Some(obstacle);
        Unready::Unsettled
    }
}

impl SnapshotView {
    /// Reads so that the session's memory grows by the rows alone.
    fn own<T>(
        &self,
        read: impl FnOnce() -> Result<T, Unready>,
        rows: impl FnOnce(&T) -> usize,
        copy: impl FnOnce(&T) -> T,
    ) -> Result<T, Unready> {
        if self.rows_read.load(Relaxed) < COUNTED_ROWS {
            return read().inspect(|found| _ = self.rows_read.fetch_add(rows(found), Relaxed));
        }
        let found = memory::uncounted(read)?;
        let own = copy(&found);
        memory::uncounted(|| drop(found));
        Ok(own)
    }

    fn find(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        let snapshots = self.snapshots()?;
        let route = snapshots.routes.of(key);
        self.read(&snapshots, route, |reader| reader.get(key, self.moment_of(key, reader)))
    }

    fn find_all(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<PackedRows, Unready> {
        let snapshots = self.snapshots()?;
        let mut pieces = snapshots.routes.cut(span);
        if direction == Direction::Descending {
            pieces.reverse();
        }
        let mut rows = PackedRows::default();
        for (piece, route) in pieces {
            let left = limit - rows.len();
            if left == 0 {
                break;
            }
            let scan = |reader: &Reader| {
                let at = self.moment_of(&piece.start, reader);
                self.tables.deleted.scan(reader, &piece, direction, left, at)
            };
            rows.append(self.read(&snapshots, route, scan)?);
        }
        Ok(rows)
    }
}

impl RowView for SnapshotView {
    fn timestamp(&self) -> Timestamp {
        self.timestamp
    }

    fn feature_level(&self) -> u32 {
        self.feature_level
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.shared_since
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.own(|| self.find(key), |_| 1, |value| value.as_deref().map(Bytes::copy_from_slice))
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        self.scan_packed(span, direction, limit).map(PackedRows::into_rows)
    }

    fn scan_packed(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<PackedRows, Unready> {
        self.own(|| self.find_all(span, direction, limit), |rows| 1 + rows.len(), PackedRows::clone)
    }

    fn piece_keys(&self, span: &Span, limit: usize) -> Result<Vec<Bytes>, Unready> {
        let (snapshots, mut keys) = (self.snapshots()?, Vec::new());
        for (part, route) in snapshots.routes.cut(span) {
            let left = limit - keys.len();
            let list = |reader: &Reader| {
                reader.piece_keys(&part, left, self.moment_of(&part.start, reader))
            };
            keys.extend(self.read(&snapshots, route, list)?);
        }
        Ok(keys)
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        let pieces = self.snapshots()?.routes.cut(span).into_iter();
        Ok(pieces
            .map(|(piece, route)| match route {
                Route::In(group) | Route::MovingTo(group) => (piece, group.0),
            })
            .collect())
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        let snapshots = self.snapshots()?;
        let mut all = RowCount::default();
        for (group, reader) in &snapshots.readers {
            let count = match reader.count(storage) {
                Ok(count) => count,
                Err(failure) => return Err(self.met(self.lost(*group, &failure)?)),
            };
            all.rows += count.rows;
            all.bytes += count.bytes;
        }
        Ok(all)
    }

    fn count_in(&self, group: u32, storage: u32) -> Result<RowCount, Unready> {
        let route = Route::In(GroupId(group));
        self.read(&*self.snapshots()?, route, |reader| Ok(reader.count(storage)?))
    }
}
