//! Snapshots: the readers of all groups of tables, and the routes that follow from them.
//!
//! A group may be opened *late*, by the first read that needs it. Its rows at a timestamp are the
//! same at any later time, unless they have moved away meanwhile. Invariant: each reader has the
//! shard table that the routes were made from.

pub(crate) mod advances;
pub(crate) mod group_heads;

use self::group_heads::Head;
use crate::limits::{COPY_TIMEOUT, OPENING_INTERVAL};
use crate::stamps::Stamp;
use crate::waiting::apart;
use crate::{Tables, lock};
use clocks::GroupId;
use mutants::{Bug, planted};
use sql_rows::{Reader, Timestamp, wanted};
use sql_transactions::Routes;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use store::{Engine, EngineSnapshot, StateView, StoreFailure, Wanted};
use tasks::Host;

/// The rows of all groups, as this member had them at about one moment.
#[derive(Clone)]
pub(crate) struct Snapshots {
    /// The first group is the first one, unless it is late.
    pub(crate) readers: Vec<(GroupId, Arc<Reader>)>,
    /// Only snapshots have any.
    pub(crate) late: Vec<LateGroup>,
    pub(crate) routes: Arc<Routes>,
}

/// A group that is opened on first use.
#[derive(Clone)]
pub(crate) struct LateGroup {
    pub(crate) group: GroupId,
    /// See [`Reader::places`].
    places: u32,
    /// What its leader has said, if the group was not advanced since.
    pub(crate) head: Option<Head>,
    snapshot: OnceLock<Arc<dyn EngineSnapshot>>,
    reader: OnceLock<Arc<Reader>>,
}

impl LateGroup {
    pub(crate) fn new(group: GroupId, places: u32, head: Option<Head>) -> LateGroup {
        LateGroup { group, places, head, snapshot: OnceLock::new(), reader: OnceLock::new() }
    }

    /// Whether nothing was asked of it yet.
    pub(crate) fn is_unused(&self) -> bool {
        self.snapshot.get().is_none()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.reader.get().is_some()
    }

    pub(crate) fn is_remote(&self, host: &dyn Host) -> bool {
        match self.snapshot.get() {
            Some(snapshot) => snapshot.is_remote(self.group),
            None => !host.engine().holds(self.group),
        }
    }

    /// The first call opens the group with the same request.
    fn prefetch(&self, host: &dyn Host, mut wanted: Vec<Wanted>) -> &Arc<dyn EngineSnapshot> {
        let snapshot = self.snapshot.get_or_init(|| host.engine().snapshot().into());
        match self.reader.get() {
            Some(reader) => reader.prefetch(wanted),
            None => {
                wanted.insert(0, wanted::held_rows());
                snapshot.prefetch(self.group, self.head.map_or(0, |head| head.index), wanted);
            }
        }
        snapshot
    }

    /// `None`: rows have moved since the routes were made.
    pub(crate) fn open(&self, host: &dyn Host) -> Result<Option<&Reader>, StoreFailure> {
        let reader = match self.reader.get() {
            Some(reader) => reader,
            None => {
                let snapshot = self.snapshot.get().unwrap_or_else(|| self.prefetch(host, vec![]));
                let reader = Reader::of(StateView::within(Arc::clone(snapshot), self.group)?)?;
                self.reader.get_or_init(|| Arc::new(reader))
            }
        };
        let is_current = reader.places() == self.places || planted(Bug::LateOpenUsesOldRoutes);
        Ok(is_current.then_some(reader))
    }
}

impl Snapshots {
    pub(crate) fn opened(&self, group: GroupId) -> Option<&Reader> {
        self.readers.iter().find(|(id, _)| *id == group).map(|(_, reader)| &**reader)
    }

    pub(crate) fn late(&self, group: GroupId) -> Option<&LateGroup> {
        self.late.iter().find(|late| late.group == group)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> {
        let opened = self.readers.iter().map(|(group, _)| *group);
        opened.chain(self.late.iter().map(|late| late.group))
    }

    pub(crate) fn is_remote(&self, host: &dyn Host, group: GroupId) -> bool {
        self.opened(group).is_some_and(Reader::is_remote)
            || self.late(group).is_some_and(|late| late.is_remote(host))
    }

    /// The clock of a group, if that is known without a read.
    pub(crate) fn clock_of(&self, group: GroupId) -> Option<Timestamp> {
        let Some(late) = self.late(group) else { return self.opened(group).map(Reader::clock) };
        late.reader.get().map(|reader| reader.clock()).or(late.head.map(|head| head.clock))
    }

    pub(crate) fn prefetch(&self, host: &dyn Host, group: GroupId, wanted: Vec<Wanted>) {
        match self.late(group) {
            Some(late) => _ = late.prefetch(host, wanted),
            None => self.opened(group).into_iter().for_each(|one| one.prefetch(wanted.clone())),
        }
    }

    /// The same, but these groups are opened again on their next use.
    pub(crate) fn without(&self, groups: &BTreeSet<GroupId>) -> Snapshots {
        let mut next = self.clone();
        for late in next.late.iter_mut().filter(|late| groups.contains(&late.group)) {
            *late = LateGroup::new(late.group, late.places, None);
        }
        let closed = next.readers.extract_if(.., |(group, _)| groups.contains(group));
        next.late.extend(closed.map(|(group, one)| LateGroup::new(group, one.places(), None)));
        next
    }

    /// The readers, of which none is late.
    pub(crate) fn clocks(&self) -> impl Iterator<Item = &Reader> + Clone {
        assert!(self.late.is_empty(), "all groups are open");
        self.readers.iter().map(|(_, reader)| &**reader)
    }
}

/// The last commit of the group that is ahead, so that no acknowledged transaction is missing.
fn newest_clock<'a>(groups: impl Iterator<Item = &'a Reader>) -> Timestamp {
    let known = if planted(Bug::FirstClockRead) { 1 } else { usize::MAX };
    groups.take(known).map(Reader::clock).max().unwrap_or_default()
}

/// When a snapshot reads.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) timestamp: Timestamp,
    /// Shared rows have not changed between this timestamp, which the first group has reached, and
    /// that of the snapshot.
    pub(crate) shared_at: Timestamp,
    /// See `RowSnapshot::shared_since`.
    pub(crate) shared_since: Option<Timestamp>,
    /// The rules of a group change once all members know the new ones.
    pub(crate) feature_level: u32,
}

impl Moment {
    /// `groups` has the first one first.
    pub(crate) fn newest<'a>(
        groups: impl Iterator<Item = &'a Reader> + Clone,
    ) -> Result<Moment, StoreFailure> {
        let first = groups.clone().next().expect("there is a first group");
        let timestamp = newest_clock(groups.clone());
        let shared_at = shared_at(groups, timestamp)?;
        let shared_since =
            (shared_at <= first.clock()).then(|| first.shared_since().ok()).flatten();
        Ok(Moment { timestamp, shared_at, shared_since, feature_level: first.feature_level() })
    }

    pub(crate) fn of_stamp(Stamp { at, shared_since, feature_level }: Stamp) -> Moment {
        Moment { timestamp: at, shared_at: shared_since.unwrap_or(at), shared_since, feature_level }
    }

    pub(crate) fn back_to(
        self,
        open: Option<&Snapshots>,
        at: Timestamp,
    ) -> Result<Moment, StoreFailure> {
        let all = open.filter(|open| open.late.is_empty());
        let shared_at = all.map_or(Ok(at), |all| shared_at(all.clocks(), at))?;
        let shared_since = self.shared_since.filter(|since| *since <= shared_at);
        Ok(Moment { timestamp: at, shared_at, shared_since, ..self })
    }
}

/// A timestamp at which the first group has the same shared rows as at `timestamp`. All groups know
/// of changes to them, so the group that is ahead can tell.
fn shared_at<'a>(
    mut groups: impl Iterator<Item = &'a Reader>,
    timestamp: Timestamp,
) -> Result<Timestamp, StoreFailure> {
    let first = groups.next().expect("there is a first group");
    if first.clock() >= timestamp {
        return Ok(timestamp);
    }
    let ahead = groups.find(|one| one.clock() == timestamp && one.horizon() > Timestamp(0));
    let since = ahead.map_or(Ok(timestamp), Reader::shared_since)?;
    Ok(if since <= first.clock() { first.clock() } else { timestamp })
}

/// The routes, with what their tables of shards had counted then.
pub(crate) struct KnownRoutes {
    /// Of the groups that could be read.
    pub(crate) places: Vec<(GroupId, u32)>,
    pub(crate) routes: Arc<Routes>,
}

/// What this member has learnt when it opened the groups last.
#[derive(Default)]
pub(crate) struct RouteCache {
    known: Mutex<Option<Arc<KnownRoutes>>>,
    feature_level: AtomicU32,
}

/// The first group and its reader.
pub(crate) type First = (GroupId, Arc<Reader>);

impl RouteCache {
    pub(crate) fn known(&self) -> Option<Arc<KnownRoutes>> {
        lock(&self.known).clone()
    }

    /// Of the first group.
    pub(crate) fn feature_level(&self) -> u32 {
        self.feature_level.load(Relaxed)
    }

    /// Reads the shard tables without the lock, since they may be at other members.
    fn routes_of(
        &self,
        readers: &[(GroupId, Arc<Reader>)],
        others: &[GroupId],
    ) -> Result<Arc<Routes>, StoreFailure> {
        let level = readers[0].1.feature_level();
        if level != self.feature_level() {
            self.feature_level.store(level, Relaxed);
        }
        let places = || readers.iter().map(|(group, reader)| (*group, reader.places()));
        let is_current = |known: &&Arc<KnownRoutes>| places().eq(known.places.iter().copied());
        if let Some(known) = lock(&self.known).as_ref().filter(is_current) {
            return Ok(Arc::clone(&known.routes));
        }
        let tables = readers.iter().map(|(group, reader)| Ok((*group, reader.shards()?)));
        let mut tables = tables.collect::<Result<Vec<_>, StoreFailure>>()?;
        // Rows of a group that cannot be read count as on their way there.
        let unread = others.iter().filter(|other| readers.iter().all(|(group, _)| group != *other));
        tables.extend(unread.map(|group| (*group, sql_rows::ShardTable::default())));
        let routes = Arc::new(Routes::new(&tables));
        let known = KnownRoutes { places: places().collect(), routes: Arc::clone(&routes) };
        *lock(&self.known) = Some(Arc::new(known));
        Ok(routes)
    }

    /// Opens the groups that the first one lists. Missing ones are there only if this member has a
    /// copy. Remote ones are asked at once, and `open` opens the others.
    fn open_others(
        &self,
        first: First,
        engine: &dyn Engine,
        missing: &BTreeSet<GroupId>,
        open: impl Fn(GroupId) -> Result<Arc<Reader>, StoreFailure>,
    ) -> Result<Snapshots, StoreFailure> {
        let others = first.1.groups().to_vec();
        let ask = |group: &GroupId| {
            let snapshot: Arc<dyn EngineSnapshot> = engine.snapshot().into();
            snapshot.prefetch(*group, 0, vec![wanted::held_rows()]);
            (*group, snapshot)
        };
        let is_asked = |group: &&GroupId| !missing.contains(group) && !engine.holds(**group);
        let asked: Vec<_> = others.iter().filter(is_asked).map(ask).collect();
        let mut readers = vec![first];
        for group in others.iter().copied() {
            if let Some((_, snapshot)) = asked.iter().find(|(id, _)| *id == group) {
                let state = StateView::within(Arc::clone(snapshot), group)?;
                readers.push((group, Arc::new(Reader::of(state)?)));
            } else if !missing.contains(&group) || engine.holds(group) {
                readers.push((group, open(group)?));
            }
        }
        for (_, reader) in readers.iter().filter(|(_, reader)| reader.is_remote()) {
            // The reader keeps what this has fetched, for a new snapshot on a front end.
            reader.shared_since()?;
        }
        let routes = self.routes_of(&readers, &others)?;
        Ok(Snapshots { readers, late: Vec::new(), routes })
    }
}

/// Which readers of this member's own copies are opened.
#[derive(Clone, Copy)]
pub(crate) enum Own {
    /// See `NewestReaders`.
    Shared,
    New,
}

impl Tables {
    /// Whether this member has no copy of a group.
    pub(crate) fn has_remote(&self, engine: &dyn Engine) -> bool {
        let known = self.routes.known();
        let groups = known.as_ref().map_or(&[][..], |known| known.routes.groups());
        let lacks = |group: &GroupId| !engine.holds(*group);
        self.first.get().is_some_and(lacks) || groups.iter().skip(1).any(lacks)
    }

    /// Snapshots in which all groups are late, by the routes that were known last.
    pub(crate) fn open_late(&self) -> Option<Snapshots> {
        let known = self.routes.known()?;
        let late = known.places.iter().map(|&(group, places)| LateGroup::new(group, places, None));
        Some(Snapshots { readers: Vec::new(), late: late.collect(), routes: known.routes.clone() })
    }

    /// Opens all groups for reading, on a thread that may wait for other members.
    pub(crate) fn open(
        &self,
        engine: &Arc<dyn Engine>,
        missing: &BTreeSet<GroupId>,
    ) -> Result<Snapshots, StoreFailure> {
        let first = self.first().expect("it was founded before the first read");
        let open = |group| Reader::open(engine, group).map(Arc::new);
        self.open_others((first, open(first)?), &**engine, missing, open)
    }

    /// The same, once the first group is open.
    pub(crate) fn open_others(
        &self,
        first: First,
        engine: &dyn Engine,
        missing: &BTreeSet<GroupId>,
        open: impl Fn(GroupId) -> Result<Arc<Reader>, StoreFailure>,
    ) -> Result<Snapshots, StoreFailure> {
        self.routes.open_others(first, engine, missing, open)
    }

    fn open_own(
        &self,
        host: &dyn Host,
        group: GroupId,
        own: Own,
    ) -> Result<Arc<Reader>, StoreFailure> {
        match own {
            Own::Shared => self.newest.own_or_new(host, group),
            Own::New => Reader::open(&host.engine(), group).map(Arc::new),
        }
    }

    /// Opens the first group, for a task.
    pub(crate) async fn open_first(
        &self,
        host: &dyn Host,
        own: Own,
    ) -> Result<First, StoreFailure> {
        let first = self.first().expect("it was founded before the first read");
        let reader = match host.engine().holds(first) {
            true => self.open_own(host, first, own)?,
            false => Arc::new(apart(host, move |engine| Reader::open(engine, first)).await?),
        };
        Ok((first, reader))
    }

    /// As [`Tables::open_others`], for a task.
    pub(crate) async fn open_beside(
        &self,
        host: &dyn Host,
        first: First,
        missing: &BTreeSet<GroupId>,
        own: Own,
    ) -> Result<Snapshots, StoreFailure> {
        let engine = host.engine();
        let is_near = |group: &GroupId| missing.contains(group) || engine.holds(*group);
        if !first.1.is_remote() && first.1.groups().iter().all(is_near) {
            return self.open_others(first, &*engine, missing, |one| self.open_own(host, one, own));
        }
        let (routes, missing) = (Arc::clone(&self.routes), missing.clone());
        let open = move |engine: &Arc<dyn Engine>| {
            let open = |group| Reader::open(engine, group).map(Arc::new);
            routes.open_others(first, &**engine, &missing, open)
        };
        apart(host, open).await
    }

    /// As [`Tables::open`], for a task.
    pub(crate) async fn open_all(
        &self,
        host: &dyn Host,
        missing: &BTreeSet<GroupId>,
    ) -> Result<Snapshots, StoreFailure> {
        let first = self.open_first(host, Own::New).await?;
        self.open_beside(host, first, missing, Own::New).await
    }

    /// The same. If a member is lost meanwhile whose copy is used, another one is.
    pub(crate) async fn open_soon(
        &self,
        host: &dyn Host,
        missing: &BTreeSet<GroupId>,
    ) -> Result<Snapshots, StoreFailure> {
        Box::pin(self.with_retries(host, || self.open_all(host, missing))).await
    }

    pub(crate) async fn with_retries<T, Read: Future<Output = Result<T, StoreFailure>>>(
        &self,
        host: &dyn Host,
        read: impl Fn() -> Read,
    ) -> Result<T, StoreFailure> {
        let mut give_up = None;
        loop {
            let found = read().await;
            if found.is_ok()
                || host.now() > *give_up.get_or_insert_with(|| host.now().after(COPY_TIMEOUT))
                || !self.has_remote(&*host.engine())
            {
                return found;
            }
            host.pause(OPENING_INTERVAL).await;
        }
    }
}
