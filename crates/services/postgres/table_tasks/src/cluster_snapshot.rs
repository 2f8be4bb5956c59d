//! Cluster snapshot: the rows of all groups at one timestamp, for as long as a transaction needs
//! them.
//!
//! A snapshot of the engine keeps deleted data on disk. So a long transaction does not hold one: it
//! opens another after a while, and reads older versions there. Invariant: all reads give the rows
//! of the same timestamp. Where a group could still commit at that timestamp, the read fails, and
//! the snapshot notes what has to be settled first.
//!
//! A group that did not answer when the snapshot was opened may have committed something since that
//! has to be seen. So the snapshot never reads from it.
//!
//! A group without a copy here is opened by its first read (`snapshots`), and announced reads go to
//! it in batches (`prefetch`).
//!
//! A snapshot of a *home* has asked only that group for its clock (`homes`). It opens the others
//! late too, and refuses to read a database's rows there. A spread database has *wide* snapshots,
//! whose timestamp is a stamp, and *narrow* ones of one group (`narrow`).

mod narrow;
mod past;
mod prefetch;

pub use narrow::Touched;

use crate::limits::{COUNTED_ROWS, SNAPSHOT_LIFE};
use crate::settlement::{LastWaitReason, WaitReason};
use crate::snapshots::{Moment, Snapshots};
use crate::stamps::Stamp;
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use mutants::{Bug, planted};
use prefetch::{Announced, Count};
use sql_rows::is_movable;
use sql_rows::{PackedRows, ReadError, Reader, RowCount, Span, Timestamp, is_shared, wanted};
use sql_transactions::Routes;
use sql_transactions::{Direction, Route, Row, RowSnapshot, SnapshotScope, Unready};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use store::StoreFailure;
use tasks::SharedHost;
use waiting::may_wait;

/// What an error of this member's engine begins with if a file is damaged.
const DAMAGED: &str = "damaged data: ";

pub struct ClusterSnapshot {
    host: SharedHost,
    tables: Arc<Tables>,
    moment: Moment,
    /// Groups that did not answer.
    missing: BTreeSet<GroupId>,
    /// The snapshots that are in use, and since when.
    open: Mutex<Option<(Monotonic, Arc<Snapshots>)>>,
    wait_reason: LastWaitReason,
    /// How many rows it has given, until there are [`COUNTED_ROWS`].
    rows_read: AtomicUsize,
    /// Some group has no copy here. For a snapshot of a home, only that group counts.
    has_remote: AtomicBool,
    /// The routes may be old, so the next snapshots open all groups.
    needs_routes: AtomicBool,
    announced: Mutex<Announced>,
    has_several_groups: bool,
    /// The only group that was asked for its clock, and where the rows were then.
    home: Option<(GroupId, Arc<Routes>)>,
    /// It was asked for rows that were not in that group.
    has_left_home: AtomicBool,
    scope: SnapshotScope,
    narrow: narrow::Reads,
}

impl ClusterSnapshot {
    /// The rows as of the engine's last write.
    pub(crate) fn new(
        host: &SharedHost,
        tables: &Arc<Tables>,
        (snapshots, missing): (Snapshots, BTreeSet<GroupId>),
        wait_reason: &LastWaitReason,
    ) -> Result<ClusterSnapshot, StoreFailure> {
        let moment = Moment::newest(snapshots.clocks())?;
        let has_remote = snapshots.groups().any(|group| snapshots.is_remote(&**host, group));
        Ok(ClusterSnapshot {
            missing,
            ..ClusterSnapshot::with(host, tables, moment, (snapshots, has_remote), wait_reason)
        })
    }

    /// A wide snapshot, all of whose groups are late.
    pub(crate) fn wide(
        host: &SharedHost,
        tables: &Arc<Tables>,
        (snapshots, stamp): (Snapshots, Stamp),
        wait_reason: &LastWaitReason,
    ) -> ClusterSnapshot {
        let (moment, has_remote) = (Moment::of_stamp(stamp), tables.has_remote(&*host.engine()));
        ClusterSnapshot {
            scope: SnapshotScope::Database,
            ..ClusterSnapshot::with(host, tables, moment, (snapshots, has_remote), wait_reason)
        }
    }

    /// A snapshot of all groups at a later timestamp, with the same readers while they serve it.
    pub(crate) fn at_stamp(&self, stamp: Stamp) -> ClusterSnapshot {
        let ClusterSnapshot { host, tables, wait_reason, .. } = self;
        ClusterSnapshot {
            missing: self.missing.clone(),
            has_several_groups: true,
            open: Mutex::new(lock(&self.open).clone()),
            has_remote: AtomicBool::new(self.has_remote.load(Relaxed)),
            ..ClusterSnapshot::unopened(host, tables, Moment::of_stamp(stamp), wait_reason)
        }
    }

    pub(crate) fn of_group(
        host: &SharedHost,
        tables: &Arc<Tables>,
        moment: Moment,
        (snapshots, home): (Snapshots, GroupId),
        wait_reason: &LastWaitReason,
    ) -> ClusterSnapshot {
        let has_remote = snapshots.is_remote(&**host, home);
        let home = Some((home, Arc::clone(&snapshots.routes)));
        ClusterSnapshot {
            home,
            ..ClusterSnapshot::with(host, tables, moment, (snapshots, has_remote), wait_reason)
        }
    }

    fn with(
        host: &SharedHost,
        tables: &Arc<Tables>,
        moment: Moment,
        (snapshots, has_remote): (Snapshots, bool),
        wait_reason: &LastWaitReason,
    ) -> ClusterSnapshot {
        ClusterSnapshot {
            has_several_groups: snapshots.routes.groups().len() > 1,
            open: Mutex::new(Some((host.now(), Arc::new(snapshots)))),
            has_remote: AtomicBool::new(has_remote),
            ..ClusterSnapshot::unopened(host, tables, moment, wait_reason)
        }
    }

    fn unopened(
        host: &SharedHost,
        tables: &Arc<Tables>,
        moment: Moment,
        wait_reason: &LastWaitReason,
    ) -> ClusterSnapshot {
        ClusterSnapshot {
            has_several_groups: false,
            scope: SnapshotScope::Cluster,
            narrow: narrow::Reads::default(),
            home: None,
            has_left_home: AtomicBool::new(false),
            host: Arc::clone(host),
            tables: Arc::clone(tables),
            moment,
            missing: BTreeSet::new(),
            open: Mutex::default(),
            wait_reason: Arc::clone(wait_reason),
            rows_read: AtomicUsize::new(0),
            has_remote: AtomicBool::new(false),
            needs_routes: AtomicBool::new(false),
            announced: Mutex::default(),
        }
    }

    /// The same snapshot at an earlier timestamp, if that can still be read. It has not read yet.
    pub(crate) fn back_to(
        mut self,
        at: Timestamp,
    ) -> Result<Option<ClusterSnapshot>, StoreFailure> {
        let open = lock(&self.open).clone().map(|(_, snapshots)| snapshots);
        // Beside a silent group it has given its readers back. Its reads then check the horizon.
        let first = open.as_ref().and_then(|open| open.readers.first());
        if at > self.moment.timestamp || first.is_some_and(|(_, first)| at < first.horizon()) {
            return Ok(None);
        }
        self.moment = self.moment.back_to(open.as_deref(), at)?;
        Ok(Some(self))
    }

    /// The timestamp at which a row is read. A hold keeps only the snapshot's own one.
    fn moment_of(&self, key: &[u8], reader: &Reader) -> Timestamp {
        if let Some(wrong) = self.planted_moment(key, reader) {
            return wrong;
        }
        self.least_moment(key).max(reader.horizon()).min(self.moment.timestamp)
    }

    /// The clock that the group of a row must have reached.
    fn least_moment(&self, key: &[u8]) -> Timestamp {
        if is_shared(key) { self.moment.shared_at } else { self.moment.timestamp }
    }

    /// Whether it can be read in all groups. If not, others may have committed at a later timestamp
    /// in those that it never reads from.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.missing.is_empty()
    }

    /// Whether its timestamp is the clock of one group: its database's home, or the only one.
    #[must_use]
    pub fn is_of_one_group(&self) -> bool {
        self.scope == SnapshotScope::Home || !self.has_several_groups
    }

    /// Whether a snapshot of all groups would have served its reads better.
    #[must_use]
    pub fn has_left_home(&self) -> bool {
        self.has_left_home.load(Relaxed)
    }

    /// Whether a group that has answered could still commit at the snapshot's timestamp.
    pub(crate) fn is_ahead_of(&self, group: GroupId) -> bool {
        let clock = lock(&self.open).as_ref().and_then(|(_, snapshots)| snapshots.clock_of(group));
        !self.missing.contains(&group) && clock.is_none_or(|clock| clock < self.moment.timestamp)
    }

    /// What its last read has met.
    pub(crate) fn take_wait_reason(&self) -> Option<WaitReason> {
        lock(&self.wait_reason).take()
    }

    /// Whether groups are opened by their first reads.
    fn opens_late(&self) -> bool {
        self.scope != SnapshotScope::Cluster || self.has_remote.load(Relaxed)
    }

    /// Fails for a row of a database that was outside the home. The snapshot may lack its last
    /// commits.
    fn check_home(&self, key: &[u8], group: GroupId) -> Result<(), Unready> {
        let is_checked = self.scope == SnapshotScope::Home && !planted(Bug::WholeDatabaseSplit);
        let home = self.home.as_ref().filter(|_| is_checked);
        let Some((home, routes)) = home else { return Ok(()) };
        if group == *home || is_shared(key) || routes.of(key) == Route::In(*home) {
            return Ok(());
        }
        self.has_left_home.store(true, Relaxed);
        if is_movable(key) { Err(Unready::Missed) } else { Ok(()) }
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
        self.check_reopening()?;
        let engine = self.host.engine();
        let has_remote = self.tables.has_remote(&*engine);
        let counts = self.home.as_ref().is_none_or(|(home, _)| !engine.holds(*home));
        self.has_remote.fetch_or(has_remote && counts, Relaxed);
        let is_late = (has_remote || self.opens_late()) && !self.needs_routes.load(Relaxed);
        let opened = match is_late.then(|| self.tables.open_late()).flatten() {
            Some(late) => Ok(late),
            None if has_remote && !may_wait() => return Err(Unready::Remote),
            None if self.scope == SnapshotScope::Cluster => {
                self.tables.open(&engine, &self.missing)
            }
            None => self.tables.open(&engine, &lock(&self.tables.silent).clone()),
        };
        match opened {
            Ok(snapshots) => {
                self.check_routes(&snapshots.routes)?;
                let snapshots = Arc::new(snapshots);
                *open = Some((now, Arc::clone(&snapshots)));
                self.needs_routes.store(false, Relaxed);
                Ok(snapshots)
            }
            Err(_) if self.tables.has_remote(&*engine) => {
                drop(open);
                Err(self.met(WaitReason::OutOfReach))
            }
            Err(failure) => Err(Unready::Failed(failure.to_string())),
        }
    }

    /// The reader of a group. A late one is opened, together with what `announce` asks of it.
    fn reader<'a>(
        &self,
        snapshots: &'a Snapshots,
        group: GroupId,
        announce: impl FnOnce(),
    ) -> Result<&'a Reader, Unready> {
        if self.opens_late() && snapshots.is_remote(&*self.host, group) {
            if !may_wait() {
                return Err(Unready::Remote);
            }
            announce();
        }
        let reader = match snapshots.late(group).map(|late| late.open(&*self.host)) {
            None => snapshots.opened(group),
            Some(Ok(reader)) => reader,
            Some(Err(_)) if snapshots.is_remote(&*self.host, group) => {
                return Err(self.met(WaitReason::OutOfReach));
            }
            Some(Err(failure)) => return Err(Unready::Failed(failure.to_string())),
        };
        reader.ok_or_else(|| self.met(WaitReason::Moving(group)))
    }

    /// Reads from the group that has the rows. `rows` is what a remote group is asked for first.
    fn read<T>(
        &self,
        snapshots: &Snapshots,
        route: Route,
        rows: Option<Rows<'_>>,
        read: impl FnOnce(&Reader) -> Result<T, ReadError>,
    ) -> Result<T, Unready> {
        let (Route::In(group) | Route::MovingTo(group)) = route;
        if let Some(key) = rows.map(Rows::first_key) {
            self.check_home(key, group)?;
            self.touch(key, route)?;
        }
        if self.missing.contains(&group) {
            return Err(match self.tables.is_silent(group) {
                true => self.met(WaitReason::Silent(group)),
                false => Unready::Missed,
            });
        }
        if route != Route::In(group) {
            return Err(self.met(WaitReason::Moving(group)));
        }
        let behind = WaitReason::Behind(group, self.moment.timestamp);
        if rows.is_some_and(|rows| self.lags(snapshots, group, rows.first_key())) {
            return Err(self.met(behind));
        }
        let announce = || rows.into_iter().for_each(|rows| self.announce(snapshots, group, rows));
        let reader = self.reader(snapshots, group, announce)?;
        if reader.fence().is_some() {
            return Err(Unready::Failed(crate::repair::CLOSED.to_owned()));
        }
        let wait_reason = match read(reader) {
            Ok(found) => return Ok(found),
            Err(ReadError::TooOld) => return Err(Unready::TooOld),
            Err(ReadError::Failed(failure)) => self.lost(group, &failure)?,
            Err(ReadError::Behind) => behind,
            Err(ReadError::Held(holder)) => {
                self.check_wait(group)?;
                WaitReason::Held(group, holder)
            }
        };
        Err(self.met(wait_reason))
    }

    /// The member that was read from is gone, and another one has the rows, too. By now that can be
    /// this one. Damage in its own files fails the statement.
    fn lost(&self, group: GroupId, failure: &StoreFailure) -> Result<WaitReason, Unready> {
        match failure {
            StoreFailure::Engine(error) if error.0.starts_with(DAMAGED) => {
                Err(Unready::Failed(failure.to_string()))
            }
            StoreFailure::Engine(_) => Ok(WaitReason::Moving(group)),
            _ if !self.host.engine().holds(group) => Ok(WaitReason::Moving(group)),
            failure => Err(Unready::Failed(failure.to_string())),
        }
    }

    /// The next attempt needs newer snapshots. Remote groups that have no part in it stay open.
    fn met(&self, wait_reason: WaitReason) -> Unready {
        match wait_reason {
            WaitReason::Behind(group, _) | WaitReason::Held(group, _) if self.opens_late() => {
                let mut closed = self.wish_advances();
                closed.insert(group);
                if let Some((_, snapshots)) = &mut *lock(&self.open) {
                    *snapshots = Arc::new(snapshots.without(&closed));
                }
            }
            _ => {
                self.needs_routes.store(true, Relaxed);
                self.rest();
            }
        }
        *lock(&self.wait_reason) = Some(wait_reason);
        Unready::Unsettled
    }
}

/// What a get or a scan reads.
#[derive(Clone, Copy)]
enum Rows<'a> {
    One(&'a [u8]),
    First(&'a Span, Direction, usize),
}

impl<'a> Rows<'a> {
    fn first_key(self) -> &'a [u8] {
        match self {
            Rows::One(key) => key,
            Rows::First(span, ..) => &span.start,
        }
    }

    fn wanted(self) -> store::Wanted {
        match self {
            Rows::One(key) => wanted::row(key),
            Rows::First(span, direction, limit) => wanted::rows(span, direction, limit),
        }
    }
}

impl ClusterSnapshot {
    /// Reads so that the session's memory grows by the rows alone. A remote reader keeps more.
    fn own<T>(
        &self,
        read: impl FnOnce() -> Result<T, Unready>,
        rows: impl FnOnce(&T) -> usize,
        copy: impl FnOnce(&T) -> T,
    ) -> Result<T, Unready> {
        if self.rows_read.load(Relaxed) < COUNTED_ROWS && !self.has_remote.load(Relaxed) {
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
        let get = |reader: &Reader| reader.get(key, self.moment_of(key, reader));
        self.read(&snapshots, route, Some(Rows::One(key)), get)
    }

    fn find_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Result<PackedRows, Unready> {
        let (snapshots, mut rows) = (self.snapshots()?, PackedRows::default());
        let Some((first, last)) = keys.first().zip(keys.last()) else { return Ok(rows) };
        let [start, last] = [first, last].map(|key| Bytes::copy_from_slice(key));
        let mut rest = keys;
        for (piece, route) in snapshots.routes.cut(&Span { start, end: Span::key(&last).end }) {
            let own;
            (own, rest) = rest.split_at(rest.partition_point(|key| **key < piece.end[..]));
            let Some(first) = own.first() else { continue };
            let (Route::In(group) | Route::MovingTo(group)) = route;
            own.iter().try_for_each(|key| self.check_home(key, group))?;
            let left = bytes_max.saturating_sub(rows.bytes());
            let get = |reader: &Reader| reader.get_sorted(own, left, self.moment_of(first, reader));
            rows.append(self.read(&snapshots, route, Some(Rows::One(first)), get)?);
        }
        Ok(rows)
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
        self.touch_all(&pieces, limit)?;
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
            let first = Rows::First(&piece, direction, left);
            rows.append(self.read(&snapshots, route, Some(first), scan)?);
        }
        Ok(rows)
    }
}

impl RowSnapshot for ClusterSnapshot {
    fn timestamp(&self) -> Timestamp {
        self.moment.timestamp
    }

    fn feature_level(&self) -> u32 {
        self.moment.feature_level
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.moment.shared_since
    }

    fn with_newer_shared_rows(&self, read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {
        let Some(group) = self.tables.first_group(&*self.host) else { return };
        let changed = group.reader().shared_since();
        if changed.is_ok_and(|changed| changed > self.moment.shared_at)
            && let Some(newest) = group.stale_snapshot(&self.tables)
        {
            read(newest);
        }
    }

    fn scope(&self) -> SnapshotScope {
        self.scope
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        self.own(|| self.find(key), |_| 1, |value| value.as_deref().map(Bytes::copy_from_slice))
    }

    fn get_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Result<PackedRows, Unready> {
        self.own(|| self.find_sorted(keys, bytes_max), PackedRows::len, PackedRows::clone)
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
            keys.extend(self.read(&snapshots, route, None, list)?);
        }
        Ok(keys)
    }

    fn written_at(&self, key: &[u8]) -> Result<Option<Timestamp>, Unready> {
        let snapshots = self.snapshots()?;
        let written_at = |reader: &Reader| reader.written_at(key, self.moment_of(key, reader));
        let route = snapshots.routes.of(key);
        memory::uncounted(|| self.read(&snapshots, route, Some(Rows::One(key)), written_at))
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        let pieces = self.snapshots()?.routes.cut(span).into_iter();
        Ok(pieces
            .map(|(piece, route)| match route {
                Route::In(group) | Route::MovingTo(group) => (piece, group.0),
            })
            .collect())
    }

    fn is_remote(&self, span: Option<&Span>) -> bool {
        self.has_remote.load(Relaxed) && span.is_none_or(|span| self.has_remote_rows(span))
    }

    fn check_thread(&self, key: Option<&[u8]>) -> Result<(), Unready> {
        self.check_reach(key)?;
        match key {
            Some(key)
                if self.home.as_ref().is_some_and(|(home, routes)| {
                    !is_shared(key) && routes.of(key) != Route::In(*home)
                }) =>
            {
                memory::uncounted(|| self.announce_to_newest(key))
            }
            _ if !self.has_remote.load(Relaxed) => Ok(()),
            Some(key) => memory::uncounted(|| self.announce_to_newest(key)),
            None => may_wait().then_some(()).ok_or(Unready::Remote),
        }
    }

    fn prefetch(&self, spans: &[Span], direction: Direction, limit: usize) {
        if self.has_remote.load(Relaxed) {
            memory::uncounted(|| self.announce_many(spans, direction, limit));
        }
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        self.count_as(storage, Count::Exact)
    }

    fn estimate(&self, storage: u32) -> Result<RowCount, Unready> {
        self.count_as(storage, Count::Recent)
    }

    fn count_in(&self, group: u32, storage: u32) -> Result<RowCount, Unready> {
        let route = Route::In(GroupId(group));
        let count = || self.read(&*self.snapshots()?, route, None, |one| Ok(one.count(storage)?));
        memory::uncounted(count)
    }
}
