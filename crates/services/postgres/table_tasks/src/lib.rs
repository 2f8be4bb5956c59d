//! Tables: what a member knows of the groups that have the rows of tables, and all work on them
//! that waits.
//!
//! Every member serves all tables. The first group is founded with the first session of the
//! cluster, others when rows are moved to them.
#![forbid(unsafe_code)]

mod attempts;
mod cluster_snapshot;
mod commit;
mod effects;

mod holds;
mod homes;
mod idle;
mod latch;
pub mod limits;
mod local_group;
mod locks;
mod newest_readers;
mod numbers;
mod pledges;
mod recovery;
mod repair;
mod replication;
mod sequence_leader;
mod sequences;
mod settlement;
mod sharding;
mod shared_calls;
mod silent_groups;
mod snapshots;
mod stage_cleanup;
mod staging;
mod stamps;
mod table_reservations;
mod transaction_ids;
mod waiting;

pub use ::waiting::{WaitNotice, noticing_waits, without_waiting};
pub use attempts::Attempts;
pub use cluster_snapshot::{ClusterSnapshot, Touched};
pub use commit::{Blocked, Blocker, Ending, Refused};
pub use effects::changefeeds::{CopyWork, NoTopic, create_feed_topic, feed_relay};
pub use effects::notifications::{NotificationBatch, Told, is_notification};
pub use effects::undelivered::{Undelivered, UndeliveredCounts};

pub use holds::{HeldSnapshot, HoldLimits, SnapshotUse};
pub use homes::relays::{OpenRelay, RelayName};
pub use homes::{Database, DatabaseCatalog, Groups};
pub use local_group::LocalGroup;
pub use locks::commit_notices::Announcement;
pub use locks::{LocalWait, LockEnding, LockOwners, LockWish};
pub use outbox::{Notification, PendingCopy, last_rounds};
pub use repair::{
    Findings, Forecast, Repair, RepairError, RepairOptions, TornTransactions, UnusedStorages,
};
pub use replication::{ChangeStream, HeldSlot};
pub use settlement::{LastWaitReason, WaitReason};
pub use sharding::balancer::{Families, Family, SpreadLimits};
pub use sharding::shard_moves::NotMoved;
pub use staging::{Staging, Unstaged};
pub use topic_tasks::check_topic_name;
pub use transaction_ids::HeldId;

use self::effects::{notifications, relay};
use self::locks::keepers;
use self::sharding::balancer;
use crate::limits::{CLUSTER_TIMEOUT, PART_BYTES};
use clocks::{GroupId, NodeId};
use commit::Finished;
use newest_readers::NewestReaders;
use outbox::Lane;
use replica::RequestError;
use snapshots::{Own, RouteCache, Snapshots, advances, group_heads};
use sql_rows::{Command, Commit, DeletedRuns, Reader, RowCount, Timestamp, is_shared};
use sql_transactions::{Route, Routes, RowSnapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use store::{Proposable, StoreFailure};
use tasks::{GroupKind, Host, Pending, SharedHost};

/// What the tasks of one member share; lost with its process.
pub struct Tables {
    /// Larger transactions are logged in parts of about this size.
    part_bytes: usize,
    first: OnceLock<GroupId>,
    routes: Arc<RouteCache>,
    head_calls: Mutex<group_heads::HeadCalls>,
    advances: Mutex<advances::Advances>,
    /// For the planner: what remote groups have counted of each storage, and their clocks then.
    estimates: Mutex<BTreeMap<(GroupId, u32), (RowCount, Timestamp)>>,
    newest: NewestReaders,
    /// Spans that this member's scans hop over.
    deleted: DeletedRuns,
    /// Groups that did not answer when they were asked last.
    silent: Mutex<BTreeSet<GroupId>>,
    stamps: stamps::Stamps,
    finished: Finished,
    /// The last transaction that was decided because others waited for it.
    decided: Mutex<Option<u128>>,
    /// The last statement whose reservation was ended because it gave no sign of life.
    dead: Mutex<Option<u128>>,
    /// The groups whose stages this member is folding.
    folding: Mutex<BTreeSet<GroupId>>,
    /// What the sessions of this member have locked for all nodes.
    locks: locks::MemberLocks,
    /// The locks of all members, for the homes that this one leads.
    keepers: keepers::Keepers,
    local_routes: local_group::LocalRoutes,
    databases: homes::Databases,
    relays: homes::relays::Relays,
    /// The sequences that count in this member's memory.
    counters: Mutex<sequence_leader::Counters>,
    sequence_calls: Mutex<BTreeMap<GroupId, sequences::Calls>>,
    undelivered: Undelivered,
    holds: holds::Holds,
    transaction_ids: Mutex<transaction_ids::TransactionIds>,
    trimmers: replication::trimmer::Trimmers,
    slot_leases: Mutex<replication::lease_watch::LeaseWatch>,
}

/// A member that has all transactions that were acknowledged before it asked.
pub(crate) struct CaughtUp {
    /// Groups that do not answer. Their transactions may be lacking.
    pub(crate) missing: BTreeSet<GroupId>,
    first: (GroupId, Arc<Reader>),
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What members and the leaders of these groups have to do, for a member that may be one of them.
/// It works until it is dropped. Without limits, rows only move to other groups if a client says
/// so.
#[must_use]
pub fn leader_tasks(
    host: &SharedHost,
    tables: &Arc<Tables>,
    families: Families,
    spread: Option<SpreadLimits>,
) -> Vec<Pending<()>> {
    let shared = || (Arc::clone(host), Arc::clone(tables));
    let mut tasks: Vec<Pending<()>> =
        vec![Box::pin(recovery::run(shared())), Box::pin(silent_groups::run(shared()))];
    if host.member() != NodeId(0) {
        tasks.push(Box::pin(holds::run(shared())));
        tasks.push(Box::pin(transaction_ids::run(shared())));
        tasks.push(Box::pin(locks::free(shared())));
        tasks.push(Box::pin(keepers::run(shared())));
        tasks.push(Box::pin(notifications::remove(shared())));
    }
    if tables.databases.catalog.is_some() {
        tasks.push(Box::pin(keepers::run_for_homes(shared())));
        tasks.push(Box::pin(homes::reconciler::run(shared())));
        let moves_databases = spread.filter(|limits| limits.moves_databases != Some(false));
        let balance = |limits| Box::pin(homes::load_balancer::run(shared(), limits)) as Pending<()>;
        tasks.extend(moves_databases.map(balance));
    }
    // That of changefeeds comes with their copier: see `feed_relay`.
    for lane in [Lane::Topics, Lane::Keyspace, Lane::Workflows] {
        tasks.push(Box::pin(relay::run(shared(), lane)));
    }
    if let Some(limits) = spread {
        tasks.push(Box::pin(balancer::run(shared(), families, limits)));
    }
    tasks
}

/// What a client is told whose rows cannot be had.
fn unread(error: &RequestError) -> String {
    match error {
        RequestError::TimedOut => "the tables cannot be read now: too few nodes answer".to_owned(),
        error => format!("the tables cannot be read now: {error}"),
    }
}

impl Default for Tables {
    fn default() -> Tables {
        Tables::with_parts_of(PART_BYTES)
    }
}

impl Tables {
    /// Knows nothing yet. Transactions above this size are logged in parts.
    #[must_use]
    pub fn with_parts_of(part_bytes: usize) -> Tables {
        Tables {
            part_bytes,
            first: OnceLock::new(),
            routes: Arc::default(),
            head_calls: Mutex::default(),
            advances: Mutex::default(),
            estimates: Mutex::default(),
            newest: NewestReaders::default(),
            deleted: DeletedRuns::default(),
            silent: Mutex::default(),
            stamps: stamps::Stamps::default(),
            finished: Finished::default(),
            decided: Mutex::default(),
            dead: Mutex::default(),
            folding: Mutex::default(),
            locks: locks::MemberLocks::default(),
            keepers: keepers::Keepers::default(),
            local_routes: local_group::LocalRoutes::default(),
            databases: homes::Databases::default(),
            relays: homes::relays::Relays::default(),
            counters: Mutex::default(),
            sequence_calls: Mutex::default(),
            undelivered: Undelivered::default(),
            holds: holds::Holds::default(),
            transaction_ids: Mutex::default(),
            trimmers: Default::default(),
            slot_leases: Mutex::default(),
        }
    }

    /// The first group; `None` until the first session has read.
    #[must_use]
    pub fn first(&self) -> Option<GroupId> {
        self.first.get().copied()
    }

    /// The outbox messages that this member's relays could not deliver.
    #[must_use]
    pub fn undelivered(&self) -> &Undelivered {
        &self.undelivered
    }

    /// Which group has which rows, as far as this member knew last.
    #[must_use]
    pub fn routes(&self) -> Option<Arc<Routes>> {
        self.routes.known().map(|known| Arc::clone(&known.routes))
    }

    /// A snapshot that holds every transaction that was acknowledged before the call.
    /// The snapshot leaves there what its reads meet.
    ///
    /// # Errors
    /// One sentence: why the tables cannot be read now.
    pub async fn read(
        self: &Arc<Tables>,
        host: &SharedHost,
        wait_reason: &LastWaitReason,
    ) -> Result<ClusterSnapshot, String> {
        let CaughtUp { missing, first } = self.catch_up(&**host).await?;
        let snapshots = match self.open_beside(&**host, first, &missing, Own::Shared).await {
            Ok(snapshots) => snapshots,
            Err(_) => self.open_soon(&**host, &missing).await.map_err(|error| error.to_string())?,
        };
        if snapshots.readers.iter().any(|(_, reader)| reader.fence().is_some()) {
            return Err(repair::CLOSED.to_owned());
        }
        let silent = missing.first().copied();
        let snapshot = ClusterSnapshot::new(host, self, (snapshots, missing), wait_reason);
        let snapshot = snapshot.map_err(|error| error.to_string())?;
        match silent {
            None => Ok(snapshot),
            Some(_) if self.uses_stamps() => Box::pin(self.past_silent(host, &snapshot)).await,
            Some(group) => {
                drop(snapshot);
                self.await_answer(&**host, group).await?;
                Box::pin(self.read(host, wait_reason)).await
            }
        }
    }

    /// Moves a snapshot that lacks silent groups to the next stamp. The first group advances to
    /// that stamp, so no later snapshot of all groups has an earlier timestamp.
    async fn past_silent(
        self: &Arc<Tables>,
        host: &SharedHost,
        snapshot: &ClusterSnapshot,
    ) -> Result<ClusterSnapshot, String> {
        let later = self.at_next_stamp(host, snapshot).await?;
        if let Some(first) = self.first().filter(|first| later.is_ahead_of(*first)) {
            self.advance(&**host, first, later.timestamp()).await?;
            later.rest();
        }
        Ok(later)
    }

    /// The same rows as of a stamp, so that no commit which is sent from now on is among them.
    pub(crate) async fn at_next_stamp(
        self: &Arc<Tables>,
        host: &SharedHost,
        snapshot: &ClusterSnapshot,
    ) -> Result<ClusterSnapshot, String> {
        Ok(snapshot.at_stamp(self.snapshot_stamp(host, snapshot.timestamp()).await?))
    }

    /// A snapshot at a timestamp that a client names. `None` if no group has reached it, or if its
    /// versions may be gone.
    ///
    /// # Errors
    /// As for [`Tables::read`].
    pub async fn read_at(
        self: &Arc<Tables>,
        host: &SharedHost,
        at: Timestamp,
        wait_reason: &LastWaitReason,
    ) -> Result<Option<ClusterSnapshot>, String> {
        let mut snapshot = self.read(host, wait_reason).await?;
        if snapshot.timestamp() < at && self.uses_stamps() {
            // A wide snapshot advances only the groups that it reads.
            snapshot = self.at_next_stamp(host, &snapshot).await?;
        }
        snapshot.back_to(at).map_err(|error| error.to_string())
    }

    /// Has this member catch up with all groups that answer.
    pub(crate) async fn catch_up(&self, host: &dyn Host) -> Result<CaughtUp, String> {
        let first = self.found_first(host).await?;
        let routes = self.routes();
        let known = routes.as_ref().map_or(&[][..], |routes| &routes.groups()[1..]);
        let mut missing = self.hear_from(host, first, known.iter().copied()).await?;
        let open = async || {
            let opened = self.with_retries(host, || self.open_first(host, Own::Shared)).await;
            opened.map(|(_, reader)| reader).map_err(|error| error.to_string())
        };
        let mut reader = open().await?;
        // Groups that rows have moved to since this member looked last.
        let others = reader.groups().iter().copied().filter(|group| !known.contains(group));
        let others: Vec<GroupId> = others.collect();
        if !others.is_empty() {
            missing.extend(self.hear_from(host, first, others.into_iter()).await?);
            reader = open().await?;
        }
        Ok(CaughtUp { missing, first: (first, reader) })
    }

    /// The routes of a cluster with several groups, whether clients came to this member or not.
    pub(crate) async fn known(&self, host: &dyn Host) -> Result<Option<Arc<Routes>>, StoreFailure> {
        if self.find_first(host)?.is_none() {
            return Ok(None);
        }
        // This is asked again and again, and need not wait for a member that does not answer.
        let silent = lock(&self.silent).clone();
        let Snapshots { routes, .. } = self.open_all(host, &silent).await?;
        Ok(Some(routes).filter(|routes| routes.groups().len() > 1))
    }

    /// The first group, if the cluster has one.
    pub(crate) fn find_first(&self, host: &dyn Host) -> Result<Option<GroupId>, StoreFailure> {
        if self.first().is_none() {
            let groups = host.cluster()?.groups()?;
            let first = groups.values().find(|group| group.kind == sql_rows::CODE);
            let Some(first) = first else { return Ok(None) };
            self.first.get_or_init(|| first.id);
        }
        Ok(self.first())
    }

    /// Whether a row was changed after a timestamp, or is about to be, as far as this member knows.
    /// It may wait for another member: see `RowSnapshot::check_thread`.
    pub fn is_written_after(
        &self,
        host: &dyn Host,
        database: Option<&Database>,
        key: &[u8],
        seen: Timestamp,
    ) -> bool {
        let home = database.filter(|_| is_shared(key)).and_then(|it| self.shared_copy(host, it));
        let route = home.map(Route::In).or_else(|| self.routes().map(|routes| routes.of(key)));
        let Some(Route::In(group)) = route else { return false };
        let is_written = |reader: Arc<Reader>| {
            // Mostly the group's main record is enough to know. Prepared parts move its clock too.
            let may_be =
                reader.clock() > seen && (!is_shared(key) || reader.shared_since()? > seen);
            Ok(may_be && reader.changed_at(key)? > seen)
        };
        // What the reader keeps is shared by all sessions.
        let is_written = memory::uncounted(|| self.newest.of(host, group).and_then(is_written));
        // Another member may not answer. Then the row counts as changed.
        is_written.unwrap_or(seen < Timestamp(u64::MAX))
    }

    /// The group that is asked about shared rows, unless that is the first one. This member's copy
    /// of the first group may lag behind the home of a whole database.
    fn shared_copy(&self, host: &dyn Host, database: &Database) -> Option<GroupId> {
        if !database.is_spread() {
            return database.whole_in();
        }
        let engine = host.engine();
        self.routes()?.groups().iter().copied().find(|group| engine.holds(*group))
    }

    /// The first group of the tables, which is founded if there is none.
    async fn found_first(&self, host: &dyn Host) -> Result<GroupId, String> {
        if let Some(group) = self.first() {
            return Ok(group);
        }
        let id = Box::pin(found_groups(host, 1)).await?[0];
        Ok(*self.first.get_or_init(|| id))
    }
}

/// At least `wanted` groups for rows. The first one is the first of the cluster.
pub(crate) async fn found_groups(host: &dyn Host, wanted: u32) -> Result<Vec<GroupId>, String> {
    let since = Command::Commit(Commit::default()).needs().feature_level;
    let kind = GroupKind { code: sql_rows::CODE, since };
    let founded = tasks::found_groups(host, kind, wanted, CLUSTER_TIMEOUT).await;
    founded.map_err(|error| format!("tables cannot be created now: {error}"))
}
