//! Local Group: reads of this member's own copy of a group whose leader keeps locks or counters.
//!
//! A statement at a follower of the first group finds its locks in a *stale snapshot* of that copy,
//! without a barrier. The leader confirms a read index after it has given the locks, and sends it
//! with them. If the first group has all rows of the database, that index replaces the barrier of
//! the statement's real snapshot. Other homes need none of this: their sessions run at the leader.

use crate::limits::{CLUSTER_TIMEOUT, READ_INDEX_LEVEL};
use crate::{ClusterSnapshot, Database, LastWaitReason, Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use sql_rows::{PackedRows, ReadError, Reader, RowCount, ShardTable, Span, Timestamp};
use sql_transactions::{Direction, Route, Routes, Row, RowSnapshot, Unready};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// Which rows each group has, with what its table of shards had counted then.
#[derive(Default)]
pub(crate) struct LocalRoutes(Mutex<BTreeMap<GroupId, (u32, Arc<Routes>)>>);

/// A group as this member has it now.
pub struct LocalGroup {
    group: GroupId,
    reader: Arc<Reader>,
    /// They do not say where rows are that have left.
    routes: Arc<Routes>,
}

/// The rows of a [`LocalGroup`], until that is dropped. Reads of other rows fail.
struct StaleSnapshot {
    tables: Arc<Tables>,
    group: GroupId,
    reader: Weak<Reader>,
    routes: Arc<Routes>,
    clock: Timestamp,
    feature_level: u32,
    shared_since: Option<Timestamp>,
}

impl Tables {
    /// Whether this member follows the leader of the locks with a copy, and grants bring it read
    /// indexes.
    pub fn follows_locks(&self, host: &dyn Host, database: Option<&Database>) -> bool {
        let home = database.and_then(Database::home);
        let is_whole_in =
            |first| home.is_none() || database.and_then(Database::whole_in) == Some(first);
        self.first().is_some_and(|first| is_whole_in(first) && self.follows(host, first))
    }

    pub(crate) fn follows(&self, host: &dyn Host, group: GroupId) -> bool {
        host.leads(group).is_none()
            && host.engine().holds(group)
            && self.has_level(host, READ_INDEX_LEVEL)
    }

    /// `None` if this member has no copy that can be read.
    pub fn first_group(&self, host: &dyn Host) -> Option<LocalGroup> {
        self.local_group(host, self.first()?)
    }

    /// The same for any group.
    pub(crate) fn local_group(&self, host: &dyn Host, group: GroupId) -> Option<LocalGroup> {
        host.engine().holds(group).then_some(())?;
        let reader = self.newest.own_or_new(host, group).ok().filter(|it| it.fence().is_none())?;
        let known = lock(&self.local_routes.0).get(&group).cloned();
        let routes = match known.filter(|(places, _)| *places == reader.places()) {
            Some((_, routes)) => routes,
            None => {
                let routes = Arc::new(match self.first() == Some(group) {
                    true => {
                        let mut tables = vec![(group, reader.shards().ok()?)];
                        tables.extend(
                            reader.groups().iter().map(|other| (*other, ShardTable::default())),
                        );
                        Routes::new(&tables)
                    }
                    false => Routes::of_arrivals(group, &reader.shards().ok()?),
                });
                lock(&self.local_routes.0).insert(group, (reader.places(), Arc::clone(&routes)));
                routes
            }
        };
        Some(LocalGroup { group, reader, routes })
    }

    /// As [`Tables::read`], as of the moment at which the leader has confirmed this index of the
    /// first group. `None`: that index does not suffice.
    pub async fn read_from(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, index): (Option<&Database>, LogIndex),
        wait_reason: &LastWaitReason,
    ) -> Option<ClusterSnapshot> {
        let only_group = || self.first_group(&**host).filter(|it| it.reader.groups().is_empty());
        let whole =
            database.filter(|it| it.whole_in().is_some_and(|home| self.first() == Some(home)));
        let group = if whole.is_some() { self.first_group(&**host) } else { only_group() }?.group;
        if host.visible(group) < index {
            // The barrier ends the wait if this member loses its copy or its leader.
            let barrier = async { host.barrier_within(group, CLUSTER_TIMEOUT).await.is_ok() };
            let applied = async {
                host.applied_beyond(group, index - 1).await;
                true
            };
            Box::pin(first_of(applied, barrier)).await.then_some(())?;
        }
        match whole {
            Some(database) => self.read_first_as_home(host, database, wait_reason),
            None => self.snapshot_of_only_group(host, (group, only_group()?.reader), wait_reason),
        }
    }

    fn snapshot_of_only_group(
        self: &Arc<Tables>,
        host: &SharedHost,
        first: (GroupId, Arc<Reader>),
        wait_reason: &LastWaitReason,
    ) -> Option<ClusterSnapshot> {
        let (missing, newest) = (BTreeSet::new(), |group| self.newest.own_or_new(&**host, group));
        let snapshots = self.open_others(first, &*host.engine(), &missing, newest).ok()?;
        ClusterSnapshot::new(host, self, (snapshots, missing), wait_reason).ok()
    }
}

impl LocalGroup {
    /// It may lack acknowledged transactions. `None` below the feature level of read indexes.
    #[must_use]
    pub fn stale_snapshot(&self, tables: &Arc<Tables>) -> Option<Arc<dyn RowSnapshot>> {
        let LocalGroup { group, reader, routes } = self;
        let snapshot = StaleSnapshot {
            tables: Arc::clone(tables),
            group: *group,
            reader: Arc::downgrade(reader),
            routes: Arc::clone(routes),
            clock: reader.clock(),
            feature_level: reader.feature_level(),
            shared_since: reader.shared_since().ok(),
        };
        (snapshot.feature_level >= READ_INDEX_LEVEL).then(|| Arc::new(snapshot) as _)
    }

    pub(crate) fn reader(&self) -> &Reader {
        &self.reader
    }

    pub(crate) fn has(&self, row: &[u8]) -> bool {
        self.routes.of(row) == Route::In(self.group)
    }

    /// See [`Reader::last_decided`].
    pub(crate) fn last_decided(&self) -> Option<Timestamp> {
        self.reader.last_decided()
    }

    /// See [`Reader::changed_at`].
    pub(crate) fn changed_at(&self, row: &[u8]) -> Timestamp {
        self.reader.changed_at(row).unwrap_or_default()
    }

    /// Whether a committed transaction has written the row after this timestamp. One that is only
    /// prepared does not count.
    pub(crate) fn is_committed_after(&self, row: &[u8], since: Timestamp) -> bool {
        self.has(row)
            && self.changed_at(row) > since
            && self.reader.get(row, self.reader.clock()).is_ok()
    }
}

impl StaleSnapshot {
    fn read<T>(
        &self,
        is_here: bool,
        read: impl FnOnce(&Reader) -> Result<T, ReadError>,
    ) -> Result<T, Unready> {
        let reader = self.reader.upgrade().filter(|_| is_here);
        let found = reader.and_then(|reader| read(&reader).ok());
        found.ok_or_else(|| Unready::Failed("the rows need a current view".to_owned()))
    }

    fn has_all(&self, span: &Span) -> bool {
        self.routes.groups().len() == 1 || self.routes.are_in(span, self.group)
    }
}

impl RowSnapshot for StaleSnapshot {
    fn timestamp(&self) -> Timestamp {
        self.clock
    }

    fn feature_level(&self) -> u32 {
        self.feature_level
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.shared_since
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        let is_here = self.routes.of(key) == Route::In(self.group);
        self.read(is_here, |reader| reader.get(key, self.clock))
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
        let deleted = &self.tables.deleted;
        self.read(self.has_all(span), |reader| {
            deleted.scan(reader, span, direction, limit, self.clock)
        })
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        self.read(self.has_all(span), |_| Ok(vec![(span.clone(), self.group.0)]))
    }

    /// The planner keeps its plans, so it must not take a part of a table for the whole.
    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        let is_here = self.has_all(&Span::prefix(&storage.to_be_bytes()));
        self.read(is_here, |reader| Ok(reader.count(storage)?))
    }
}
