//! Prefetch: asks remote groups for the rows that a snapshot is about to read, all groups at once.
//!
//! Invariant: it changes no result, and fails no statement. The reads that follow go the usual way,
//! and find their records in the snapshots of those groups (`peer::RemoteCopy`).

use super::{ClusterSnapshot, Rows};
use crate::limits::{KEPT_ANNOUNCEMENTS, LONG_SCAN_ROWS, PREFETCHED_RANGES, STEADY_ROWS};
use crate::lock;
use crate::snapshots::{LateGroup, Snapshots};
use clocks::GroupId;
use sql_rows::{Reader, RowCount, Span, wanted};
use sql_transactions::{Direction, Route, SnapshotScope, Unready};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use store::Wanted;
use waiting::may_wait;

type ByGroup = BTreeMap<GroupId, Vec<Wanted>>;

#[derive(Default)]
pub(super) struct Announced {
    /// The last announcements. A snapshot may end before their rows are read.
    last: VecDeque<ByGroup>,
    /// Groups that were not asked, since they have not reached the snapshot's timestamp.
    lagging: BTreeSet<GroupId>,
    /// See [`Announced::expect`].
    expected: BTreeSet<GroupId>,
    /// The shared readers that have got the last announcements too.
    told: BTreeMap<GroupId, Weak<Reader>>,
}

impl Announced {
    /// A wide snapshot will read these groups, and cannot tell whether they lag.
    pub(super) fn expect(&mut self, groups: impl Iterator<Item = GroupId>) {
        self.expected.extend(groups);
    }

    fn of(&self, group: GroupId) -> impl Iterator<Item = &Wanted> {
        self.last.iter().filter_map(move |all| all.get(&group)).flatten()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Count {
    Exact,
    /// Of a remote group, it may be some seconds old.
    Recent,
}

impl ClusterSnapshot {
    /// By the routes that were known last, so that it opens nothing.
    pub(super) fn has_remote_rows(&self, span: &Span) -> bool {
        let (Some(routes), engine) = (self.tables.routes(), self.host.engine()) else {
            return false;
        };
        let mut groups = routes.cut(span).into_iter().map(|(_, route)| route);
        groups.any(|(Route::In(group) | Route::MovingTo(group))| !engine.holds(group))
    }

    /// Whether a group is known to be behind the moment of a row, without asking it.
    pub(super) fn lags(&self, snapshots: &Snapshots, group: GroupId, key: &[u8]) -> bool {
        let at = self.least_moment(key);
        let is_unopened = || snapshots.late(group).is_some_and(|late| !late.is_open());
        self.has_remote.load(Relaxed)
            && snapshots.clock_of(group).is_some_and(|clock| clock < at)
            && !(is_unopened() && lock(&self.tables.advances).has_reached(group, at))
    }

    /// Has the lagging groups advanced with the next one that a read needs. Returns them.
    pub(super) fn wish_advances(&self) -> BTreeSet<GroupId> {
        let (at, announced) = (self.moment.timestamp, &mut *lock(&self.announced));
        let (mut lagging, expected) = (take(&mut announced.lagging), take(&mut announced.expected));
        let mut advances = lock(&self.tables.advances);
        lagging.extend(expected.into_iter().filter(|group| !advances.has_reached(*group, at)));
        advances.wish(&lagging, at);
        lagging
    }

    /// Comes before each read of a remote group, which thus learns the limit of a scan.
    pub(super) fn announce(&self, snapshots: &Snapshots, group: GroupId, rows: Rows<'_>) {
        let mut wanted = vec![rows.wanted()];
        if snapshots.late(group).is_some_and(LateGroup::is_unused) {
            let announced = lock(&self.announced);
            if announced.of(group).any(|one| begin_alike(one, &wanted[0])) {
                wanted.extend(announced.of(group).cloned());
            }
        }
        snapshots.prefetch(&*self.host, group, wanted);
    }

    /// See `RowSnapshot::prefetch`.
    pub(super) fn announce_many(&self, spans: &[Span], direction: Direction, limit: usize) {
        let Ok(snapshots) = self.snapshots() else { return };
        let (mut all, mut lagging) = (ByGroup::new(), BTreeSet::new());
        let mut add = |route, rows: Rows<'_>| match route {
            Route::In(group) if self.missing.contains(&group) => {}
            Route::In(group) if self.lags(&snapshots, group, rows.first_key()) => {
                lagging.insert(group);
            }
            Route::In(group) => all.entry(group).or_default().push(rows.wanted()),
            Route::MovingTo(_) => {}
        };
        for span in spans.iter().filter(|span| !span.is_empty()) {
            if span.is_key() {
                add(snapshots.routes.of(&span.start), Rows::One(&span.start));
                continue;
            }
            let mut pieces = snapshots.routes.cut(span);
            if direction == Direction::Descending {
                pieces.reverse();
            }
            pieces.truncate(if limit >= LONG_SCAN_ROWS { PREFETCHED_RANGES } else { 1 });
            for (piece, route) in pieces {
                add(route, Rows::First(&piece, direction, limit));
            }
        }
        let mut announced = lock(&self.announced);
        match self.scope {
            SnapshotScope::Database => announced.expect(all.keys().copied()),
            SnapshotScope::Group(own) => all.retain(|group, _| group.0 == own),
            SnapshotScope::Cluster | SnapshotScope::Home => {}
        }
        all.retain(|group, _| snapshots.is_remote(&*self.host, *group));
        if !matches!(self.scope, SnapshotScope::Group(_)) {
            announced.lagging.append(&mut lagging);
        }
        if all.is_empty() || !may_wait() {
            return;
        }
        if all.values().map(Vec::len).sum::<usize>() > 1 || limit >= LONG_SCAN_ROWS {
            announced.told.clear();
            announced.last.truncate(KEPT_ANNOUNCEMENTS - 1);
            announced.last.push_front(all.clone());
        }
        drop(announced);
        all.into_iter().for_each(|(group, wanted)| snapshots.prefetch(&*self.host, group, wanted));
    }

    /// A statement asks [`Tables::is_written_after`] about the rows that it has read. So the reader
    /// which answers that gets the announcements too, unless its clock is answer enough.
    ///
    /// [`Tables::is_written_after`]: crate::Tables::is_written_after
    pub(super) fn announce_to_newest(&self, key: &[u8]) -> Result<(), Unready> {
        let route = self.tables.routes().map(|routes| routes.of(key));
        let Some(Route::In(group)) = route else { return Ok(()) };
        if self.host.engine().holds(group) {
            return Ok(());
        }
        if !may_wait() {
            return Err(Unready::Remote);
        }
        let Ok(reader) = self.tables.newest.of(&*self.host, group) else { return Ok(()) };
        let (mut announced, new) = (lock(&self.announced), Arc::downgrade(&reader));
        if reader.clock() > self.moment.timestamp
            && !announced.told.insert(group, new.clone()).is_some_and(|old| old.ptr_eq(&new))
        {
            reader.prefetch(announced.of(group).cloned().collect());
        }
        Ok(())
    }

    /// Adds up what the groups have counted of a storage.
    pub(super) fn count_as(&self, storage: u32, count: Count) -> Result<RowCount, Unready> {
        if !self.opens_late() {
            let snapshots = self.snapshots()?;
            return self.sum(&snapshots, snapshots.groups(), storage);
        }
        memory::uncounted(|| self.count_remote(storage, count))
    }

    /// Asks only the groups that have rows of the storage, and those at once.
    fn count_remote(&self, storage: u32, count: Count) -> Result<RowCount, Unready> {
        let snapshots = self.snapshots()?;
        let pieces = snapshots.routes.cut(&Span::prefix(&storage.to_be_bytes()));
        let may_have = |group: &GroupId| {
            let is_out = self.missing.contains(group) && snapshots.opened(*group).is_none();
            let mut routes = pieces.iter().map(|(_, route)| *route);
            !is_out && routes.any(|route| !matches!(route, Route::In(other) if other != *group))
        };
        let (mut all, mut asked) = (RowCount::default(), Vec::new());
        for group in snapshots.groups().filter(may_have) {
            let known = lock(&self.tables.estimates).get(&(group, storage)).copied();
            let holds = |(known, clock): &(RowCount, _)| {
                known.rows >= STEADY_ROWS || snapshots.clock_of(group) == Some(*clock)
            };
            match known.filter(|known| count == Count::Recent && holds(known)) {
                Some((known, _)) => all = add(all, known),
                None => asked.push(group),
            }
        }
        for group in asked.iter().filter(|group| snapshots.is_remote(&*self.host, **group)) {
            if !may_wait() {
                return Err(Unready::Remote);
            }
            snapshots.prefetch(&*self.host, *group, vec![wanted::count(storage)]);
        }
        Ok(add(all, self.sum(&snapshots, asked.into_iter(), storage)?))
    }

    fn sum(
        &self,
        snapshots: &Snapshots,
        groups: impl Iterator<Item = GroupId>,
        storage: u32,
    ) -> Result<RowCount, Unready> {
        let mut all = RowCount::default();
        for group in groups {
            let reader = self.reader(snapshots, group, || {})?;
            let count = match reader.count(storage) {
                Ok(count) => count,
                Err(failure) => return Err(self.met(self.lost(group, &failure)?)),
            };
            if reader.is_remote() {
                lock(&self.tables.estimates).insert((group, storage), (count, reader.clock()));
            }
            all = add(all, count);
        }
        Ok(all)
    }
}

fn add(mut all: RowCount, count: RowCount) -> RowCount {
    all.rows += count.rows;
    all.bytes += count.bytes;
    all
}

/// Whether two reads are the same but for their limits.
fn begin_alike(one: &Wanted, other: &Wanted) -> bool {
    match (one, other) {
        (Wanted::Range { from, to, .. }, Wanted::Range { from: start, to: end, .. }) => {
            from == start && to == end
        }
        _ => one == other,
    }
}
