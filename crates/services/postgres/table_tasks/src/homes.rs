//! Homes: what a member knows of each database's home (`sql_transactions`), and the snapshots that
//! involve only that group.
//!
//! A snapshot of a whole database takes one read barrier, at its home, and has that group's clock
//! as its timestamp. It contains every acknowledged transaction of the database, because the home
//! decides them all. The exception is a change of shared rows, which the first group decides. So
//! while such a change is prepared, and once after it, a snapshot asks all groups.
//!
//! A snapshot of a spread database takes a stamp, or the clock of the one group that its statement
//! reads. It asks all groups in the same exceptional cases.
//!
//! Invariant: no snapshot of a whole database is later than the clock of its home. So its commits
//! need no stamps. Not here: moves (`home_moves`, `reconciler`).

pub(crate) mod home_moves;
pub(crate) mod load_balancer;
pub(crate) mod reconciler;
pub(crate) mod relays;
mod tenant_splits;

use crate::limits::{CLUSTER_TIMEOUT, DATABASE_IDLE};
use crate::snapshots::group_heads::Head;
use crate::{ClusterSnapshot, LastWaitReason, Tables, lock, unread};
use clocks::{GroupId, Monotonic};
use replica::RequestError;
use sql_rows::Timestamp;
use sql_rows::limits::HOMES_LEVEL;
use sql_transactions::{
    DatabaseRows, Home, HomeState, LockLayout, LockRanges, RowSnapshot, SnapshotScope,
};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use tasks::{Host, SharedHost};

/// Reads what SQL stores about databases. Each function returns `None` if a read fails.
#[derive(Clone, Copy)]
pub struct DatabaseCatalog {
    pub numbers: fn(Arc<dyn RowSnapshot>) -> Option<Vec<u32>>,
    pub rows: fn(Arc<dyn RowSnapshot>, u32) -> Option<DatabaseRows>,
    pub tenant_keys: fn(Arc<dyn RowSnapshot>, u32) -> Option<Vec<sql_transactions::TenantKey>>,
    /// The longest history that a database has asked for; zero if none has.
    pub retention: fn(Arc<dyn RowSnapshot>) -> Option<std::time::Duration>,
    /// How many bytes of changes a slot of this database may retain.
    pub slot_bytes: fn(Arc<dyn RowSnapshot>, u32) -> Option<u64>,
}

/// Whose commits a snapshot has to contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Groups {
    /// Those of its database. Without a database, those of shared rows.
    Home,
    /// Those in this group, if its database is [routed](Database::is_routed). Otherwise as `Home`.
    One(GroupId),
    All,
}

#[derive(Default)]
pub(crate) struct Databases {
    /// Without it, no database gets a home.
    pub(crate) catalog: Option<DatabaseCatalog>,
    /// Whether spread databases are [routed](Database::is_routed), once that is known.
    routes_spread: OnceLock<bool>,
    known: Mutex<BTreeMap<u32, Listed>>,
}

struct Listed {
    database: Arc<Database>,
    /// Since when no session has had it open.
    idle_since: Option<Monotonic>,
}

/// What the sessions of one database share at a member.
pub struct Database {
    number: u32,
    /// Spares the lock below in a cluster with one group.
    has_home: AtomicBool,
    verified: Mutex<Verified>,
    /// Since the balancer has asked last.
    snapshots: AtomicU64,
    commits: AtomicU64,
    wide: AtomicU64,
}

/// The database has had this home at all timestamps from `since` to `until`.
#[derive(Clone, Copy, Default)]
struct Verified {
    home: Option<Home>,
    is_routed: bool,
    since: Timestamp,
    until: Timestamp,
}

impl Verified {
    fn whole_in(self) -> Option<GroupId> {
        self.home.filter(|home| home.state == HomeState::Whole).map(|home| home.group)
    }

    fn is_spread(self) -> bool {
        self.home.is_some_and(|home| home.state != HomeState::Whole)
    }

    /// Whether it still holds in a group with this head.
    fn holds_at(self, head: &Head) -> bool {
        head.shared_since <= self.until && self.since <= head.clock
    }
}

impl Database {
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// As far as this member knows. `None`: the cluster has only one group of tables.
    #[must_use]
    pub fn home(&self) -> Option<Home> {
        self.verified()?.home
    }

    /// The group that has all its rows, as far as this member knows.
    pub(crate) fn whole_in(&self) -> Option<GroupId> {
        self.verified()?.whole_in()
    }

    /// Whether its rows may lie in several groups, as far as this member knows.
    #[must_use]
    pub fn is_spread(&self) -> bool {
        self.verified().is_some_and(Verified::is_spread)
    }

    /// Whether it is spread, has narrow snapshots, and has its sessions run where their rows are.
    #[must_use]
    pub fn is_routed(&self) -> bool {
        self.verified().is_some_and(|verified| verified.is_routed)
    }

    /// Counts a commit for the balancer.
    pub fn note_commit(&self) {
        self.commits.fetch_add(1, Relaxed);
    }

    fn verified(&self) -> Option<Verified> {
        self.has_home.load(Relaxed).then(|| *lock(&self.verified))
    }
}

impl Tables {
    /// The same tables, whose databases get homes.
    #[must_use]
    pub fn with_databases(mut self, catalog: DatabaseCatalog) -> Tables {
        self.databases.catalog = Some(catalog);
        self
    }

    /// Says whether spread databases are [routed](Database::is_routed). Without that, they are in a
    /// cluster that has begun with homes.
    pub fn route_spread_databases(&self, is_wanted: bool) {
        let _ = self.databases.routes_spread.set(is_wanted);
    }

    /// For a session that has opened this database. Its locks belong to that until
    /// [`Tables::end_locks`].
    ///
    /// # Errors
    /// As for [`Tables::read`].
    pub async fn open_database(
        self: &Arc<Tables>,
        host: &SharedHost,
        session: u64,
        number: u32,
    ) -> Result<Arc<Database>, String> {
        let database = self.database(number);
        self.locks.open_session(session, number);
        // The session may ask for a lock before its first snapshot.
        if self.has_homes() {
            Box::pin(self.verify_home(host, number)).await?;
        }
        Ok(database)
    }

    /// As [`Tables::read`], for a session of this database.
    ///
    /// # Errors
    /// One sentence: why the tables cannot be read now.
    pub async fn read_for(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: Option<&Database>,
        groups: Groups,
        wait_reason: &LastWaitReason,
    ) -> Result<Arc<ClusterSnapshot>, String> {
        database.inspect(|database| _ = database.snapshots.fetch_add(1, Relaxed));
        let verified = database.and_then(Database::verified);
        let home = match (groups, database) {
            (Groups::All, _) => None,
            (_, Some(_)) => verified.and_then(Verified::whole_in),
            (_, None) => self.first().filter(|_| self.has_homes()),
        };
        let found = match (home, verified) {
            (Some(home), _) => {
                let holds = |head: &Head| verified.is_none_or(|verified| verified.holds_at(head));
                let read = self.read_group(host, (home, SnapshotScope::Home), holds, wait_reason);
                Box::pin(read).await?
            }
            (None, Some(verified)) if verified.is_spread() && groups != Groups::All => {
                Box::pin(self.read_spread(host, verified, groups, wait_reason)).await?
            }
            (None, _) => match self.only_remote_group(&**host) {
                Some(only) => {
                    let (all, holds) = (SnapshotScope::Cluster, |head: &Head| head.others == 0);
                    Box::pin(self.read_group(host, (only, all), holds, wait_reason)).await?
                }
                None => None,
            },
        };
        if let Some(found) = found {
            let wide = database.filter(|_| found.scope() == SnapshotScope::Database);
            wide.inspect(|database| _ = database.wide.fetch_add(1, Relaxed));
            return Ok(Arc::new(found));
        }
        let snapshot = Arc::new(self.read(host, wait_reason).await?);
        match database.filter(|_| self.may_have_homes(&snapshot)) {
            Some(database) => Box::pin(self.fit_to(host, database, groups, snapshot)).await,
            None => Ok(snapshot),
        }
    }

    /// A narrow or a wide snapshot. `None`: shared rows have changed since the home was verified.
    async fn read_spread(
        self: &Arc<Tables>,
        host: &SharedHost,
        verified: Verified,
        groups: Groups,
        wait_reason: &LastWaitReason,
    ) -> Result<Option<ClusterSnapshot>, String> {
        if let (Groups::One(group), true) = (groups, verified.is_routed) {
            let (narrow, holds) =
                (SnapshotScope::Group(group.0), |it: &Head| verified.holds_at(it));
            if let Some(found) = self.read_group(host, (group, narrow), holds, wait_reason).await? {
                return Ok(Some(found));
            }
        }
        let stamp = self.snapshot_stamp(host, verified.since).await?;
        let is_current = stamp.shared_since.is_some_and(|since| since <= verified.until);
        let late = self.open_late().filter(|_| is_current);
        Ok(late.map(|late| ClusterSnapshot::wide(host, self, (late, stamp), wait_reason)))
    }

    /// Makes a snapshot of all groups one that the commits of this database follow.
    async fn fit_to(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: &Database,
        groups: Groups,
        mut snapshot: Arc<ClusterSnapshot>,
    ) -> Result<Arc<ClusterSnapshot>, String> {
        let mut verified = self.follow_home(host, database, groups, &snapshot).await?;
        if verified.is_spread() && snapshot.is_whole() {
            snapshot = Arc::new(self.at_next_stamp(host, &snapshot).await?);
            verified = self.follow_home(host, database, groups, &snapshot).await?;
        }
        // The commits of a database without a home take no stamps.
        match verified.home.is_some() || snapshot.is_whole() {
            true => Ok(snapshot),
            false => Err(unread(&RequestError::TimedOut)),
        }
    }

    /// The home of a database, by this member's copy of the first group if it has one.
    ///
    /// # Errors
    /// As for [`Tables::read`].
    pub async fn find_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        find: impl Fn(Arc<dyn RowSnapshot>) -> Option<Option<u32>> + Send + Sync + 'static,
    ) -> Result<Option<Home>, String> {
        let home = move |rows: Arc<dyn RowSnapshot>| match find(Arc::clone(&rows))? {
            Some(database) => Home::read(&*rows, database).ok(),
            None => Some(None),
        };
        if self.find_first(&**host).map_err(|failure| failure.to_string())?.is_none() {
            return Ok(None);
        }
        let local = self.first_group(&**host);
        match local.as_ref().and_then(|first| home(first.stale_snapshot(self)?)) {
            Some(found) => Ok(found),
            None => {
                let snapshot = self.read_for(host, None, Groups::Home, &Default::default()).await?;
                self.read_settled(&**host, &snapshot, home).await
            }
        }
    }

    /// Whether all members can run the sessions of others.
    pub fn relays_sessions(&self, host: &dyn Host) -> bool {
        self.has_level(host, HOMES_LEVEL)
    }

    /// Forgets all homes and their keepers. A repair may take the last moves back.
    pub fn forget_homes(&self) {
        self.stamps.forget();
        for (number, Listed { database, .. }) in lock(&self.databases.known).iter() {
            *lock(&database.verified) = Verified::default();
            self.forget_site(*number);
        }
    }

    /// Forgets the databases that have had no session for long. Call it from time to time.
    pub(crate) fn forget_idle_databases(&self, now: Monotonic) {
        lock(&self.databases.known).retain(|number, Listed { database, idle_since }| {
            let is_used = Arc::strong_count(database) > 1;
            *idle_since = (!is_used).then(|| idle_since.unwrap_or(now));
            let is_kept = idle_since.is_none_or(|since| now.since(since) < DATABASE_IDLE);
            if !is_kept {
                self.forget_site(*number);
            }
            is_kept
        });
    }

    pub(crate) fn database(&self, number: u32) -> Arc<Database> {
        let mut known = lock(&self.databases.known);
        let listed = known.entry(number).or_insert_with(|| {
            let (has_home, verified, snapshots, commits, wide) = Default::default();
            let database = Database { number, has_home, verified, snapshots, commits, wide };
            Listed { database: Arc::new(database), idle_since: None }
        });
        listed.idle_since = None;
        Arc::clone(&listed.database)
    }

    /// Has this member learn where a database is now. Returns a snapshot of it.
    pub(crate) async fn verify_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
    ) -> Result<Arc<ClusterSnapshot>, String> {
        let (database, wait_reason) = (self.database(database), LastWaitReason::default());
        self.read_for(host, Some(&database), Groups::Home, &wait_reason).await
    }

    /// As [`Tables::read_for`], if this member's copy of the first group shows a current state of
    /// a database that is whole there.
    pub(crate) fn read_first_as_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: &Database,
        wait_reason: &LastWaitReason,
    ) -> Option<ClusterSnapshot> {
        let verified = database.verified()?;
        let first = self.first().filter(|first| verified.whole_in() == Some(*first))?;
        let (head, reader) = self.newest_head(&**host, first)?;
        verified.holds_at(&head).then_some(())?;
        self.snapshot_of_group(host, (first, head, Some(reader)), SnapshotScope::Home, wait_reason)
    }

    /// Runs reads of a snapshot on a thread that may wait, and again until nothing blocks them.
    pub(crate) async fn read_settled<T: Send + 'static>(
        &self,
        host: &dyn Host,
        snapshot: &Arc<ClusterSnapshot>,
        read: impl Fn(Arc<dyn RowSnapshot>) -> Option<T> + Send + Sync + 'static,
    ) -> Result<T, String> {
        let (read, give_up) = (Arc::new(read), host.now().after(CLUSTER_TIMEOUT));
        loop {
            let (rows, reading) = (Arc::clone(snapshot), Arc::clone(&read));
            let found = host.read(move |_| reading(rows)).await.ok_or("the node stops")?;
            match (found, snapshot.take_wait_reason()) {
                (Some(found), _) => return Ok(found),
                (None, Some(met)) if host.now() < give_up => self.settle(host, met).await?,
                (None, _) => return Err("the list of databases cannot be read now".to_owned()),
            }
        }
    }

    /// Whether databases can have homes, as far as this member knows.
    fn has_homes(&self) -> bool {
        self.databases.catalog.is_some()
            && self.routes.feature_level() >= HOMES_LEVEL
            && self.routes().is_some_and(|routes| routes.groups().len() > 1)
    }

    fn may_have_homes(&self, snapshot: &ClusterSnapshot) -> bool {
        !snapshot.is_of_one_group()
            && snapshot.feature_level() >= HOMES_LEVEL
            && self.databases.catalog.is_some()
    }

    /// Learns the database's home from a snapshot of all groups, and keeps the invariant.
    async fn follow_home(
        &self,
        host: &SharedHost,
        database: &Database,
        groups: Groups,
        snapshot: &Arc<ClusterSnapshot>,
    ) -> Result<Verified, String> {
        let (number, until) = (database.number, snapshot.timestamp());
        let since = snapshot.shared_since().unwrap_or(until);
        let mut verified = *lock(&database.verified);
        if since > verified.until {
            let read = move |rows: Arc<dyn RowSnapshot>| {
                Some((Home::read(&*rows, number).ok()?, LockRanges::read(&*rows, number).ok()?))
            };
            let (home, ranges) = self.read_settled(&**host, snapshot, read).await?;
            if let Some(Home { group, epoch, .. }) = home {
                self.adopt_layout(LockLayout::new(number, (group, epoch), ranges));
            }
            verified = Verified { home, is_routed: false, since, until };
            verified.is_routed = verified.is_spread() && self.routes_spread(host, snapshot).await?;
        }
        {
            let mut known = lock(&database.verified);
            if until > known.until {
                *known = Verified { until, ..verified };
                database.has_home.store(known.home.is_some(), Relaxed);
            }
        }
        let Some(home) = verified.whole_in() else { return Ok(verified) };
        // Notifications are committed in the first group, and a listener needs later timestamps.
        let first = self.first().filter(|first| groups == Groups::All && *first != home);
        let behind = [home].into_iter().chain(first).filter(|group| snapshot.is_ahead_of(*group));
        for group in behind.collect::<Vec<_>>() {
            self.advance(&**host, group, until).await?;
            snapshot.rest();
        }
        Ok(verified)
    }

    /// See [`Tables::route_spread_databases`].
    pub(crate) async fn routes_spread(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
    ) -> Result<bool, String> {
        if let Some(known) = self.databases.routes_spread.get() {
            return Ok(*known);
        }
        let is_new = self.began_with_homes(host, snapshot).await?;
        Ok(*self.databases.routes_spread.get_or_init(|| is_new))
    }

    /// Has the locks of a database go to these keepers, unless later ones are known.
    pub(crate) fn adopt_layout(&self, layout: LockLayout) {
        let main = layout.main;
        // The entry has the layout forgotten in the end.
        drop(self.database(main.database));
        if self.locks.adopt(layout) {
            self.keepers.end_earlier(main);
        }
    }

    fn forget_site(&self, database: u32) {
        self.locks.forget(database);
        self.keepers.end(database);
    }
}
