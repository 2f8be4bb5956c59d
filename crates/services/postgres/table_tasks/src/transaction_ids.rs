//! Transaction ids: a member renews the open rows of its long transactions, and deletes those that
//! no member renews (`sql_transactions::TransactionId`).
//!
//! The row of a failed node would keep the lower bound of all snapshots back for ever. So a member
//! whose sessions use ids looks at the open rows of their database. It deletes one that it has seen
//! a lease ago, in a commit that is refused if the row was renewed since.
//!
//! Invariant: only progress depends on the lease. A transaction whose row is deleted too early
//! cannot commit, and its client gets a serialization failure.

use crate::latch::Latch;
use crate::limits::{ID_LEASE_PART, ID_RENEWALS};
use crate::{Attempts, Ending, Groups, Tables, lock};
use clocks::Monotonic;
use sql_rows::{Commit, Timestamp};
use sql_transactions::{OpenRow, RowSnapshot, TransactionId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tasks::SharedHost;
use tasks::join::{all, first_of};

#[derive(Default)]
pub(crate) struct TransactionIds {
    /// Those of this member's sessions, and when each was taken.
    held: BTreeMap<OpenRow, (Timestamp, Monotonic)>,
    /// Rows that this member's sessions have left behind.
    abandoned: Vec<OpenRow>,
    /// Databases whose sessions have used ids since the last look.
    used: BTreeSet<u32>,
    /// Most members never use ids, and need no timers for them.
    first_use: Arc<Latch<()>>,
}

/// When the open rows of a database were first seen without a later renewal.
type Sightings = BTreeMap<OpenRow, (Timestamp, Monotonic)>;

/// The id of an open transaction. Its row is renewed until this is dropped, and deleted then.
pub struct HeldId {
    tables: Arc<Tables>,
    id: TransactionId,
}

impl HeldId {
    #[must_use]
    pub fn id(&self) -> TransactionId {
        self.id
    }

    /// Its transaction has committed, which has deleted its row.
    pub fn forget(self) {
        lock(&self.tables.transaction_ids).held.remove(&self.id.row);
    }

    /// Ends a transaction that has committed nothing.
    pub async fn close(self, host: &SharedHost) {
        if let Ending::Committed(_) = self.tables.commit_once(host, self.id.row.closing()).await {
            self.forget();
        }
    }

    /// Whether another member has deleted its row.
    pub async fn has_expired(&self, host: &SharedHost) -> bool {
        self.tables.commit_once(host, self.id.renewal()).await == Ending::Conflict
    }
}

impl Drop for HeldId {
    fn drop(&mut self) {
        let ids = &mut *lock(&self.tables.transaction_ids);
        ids.abandoned.extend(ids.held.remove(&self.id.row).map(|_| self.id.row));
    }
}

impl Tables {
    /// Commits an open row. `order` may add what spares that commit a stamp.
    ///
    /// # Errors
    /// How that commit has ended otherwise.
    pub async fn take_transaction_id(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        order: impl FnOnce(&mut Commit),
    ) -> Result<HeldId, Ending> {
        let name = u128::from(host.wall_ms().unsigned_abs()) << 80 | host.random() >> 48;
        let (row, taken) = (OpenRow { database, name }, host.now());
        self.note_use_of_ids(database);
        let mut opening = row.opening();
        order(&mut opening);
        let mut ending = self.commit_once(host, opening).await;
        if matches!(ending, Ending::Conflict | Ending::Refused(crate::Refused::TooOld)) {
            ending = self.commit_once(host, row.opening()).await;
        }
        let Ending::Committed(at) = ending else { return Err(ending) };
        lock(&self.transaction_ids).held.insert(row, (at, taken));
        Ok(HeldId { tables: Arc::clone(self), id: TransactionId { row, at } })
    }

    /// Has this member look for open rows of a database that no member renews.
    pub fn note_use_of_ids(&self, database: u32) {
        let mut ids = lock(&self.transaction_ids);
        ids.used.insert(database);
        ids.first_use.set(());
    }

    fn id_lease(&self) -> Duration {
        self.holds.retention() / ID_LEASE_PART
    }

    async fn commit_once(self: &Arc<Tables>, host: &SharedHost, commit: Commit) -> Ending {
        self.commit(host, &Attempts::new(host.random()), commit).await
    }

    /// Renews the rows of this member's long transactions, and deletes those that it has abandoned.
    async fn keep_own_ids(self: &Arc<Tables>, host: &SharedHost, interval: Duration) {
        let commits: Vec<Commit> = {
            let TransactionIds { held, abandoned, .. } = &mut *lock(&self.transaction_ids);
            let long = held.iter().filter(|(_, (_, taken))| host.now().since(*taken) >= interval);
            let renewals = long.map(|(&row, &(at, _))| TransactionId { row, at }.renewal());
            renewals.chain(abandoned.drain(..).map(OpenRow::closing)).collect()
        };
        all(commits.into_iter().map(|commit| self.commit_once(host, commit))).await;
    }

    /// Deletes the open rows of a database whose lease has passed. Returns the other ones.
    async fn expire_ids(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        before: &Sightings,
    ) -> Result<Sightings, String> {
        let (known, wait_reason) = (self.database(database), Arc::default());
        let snapshot = self.read_for(host, Some(&known), Groups::Home, &wait_reason).await?;
        let open = move |rows: Arc<dyn RowSnapshot>| OpenRow::all(&*rows, database).ok();
        let open = self.read_settled(&**host, &snapshot, open).await?;
        let (seen, now) = (snapshot.timestamp(), host.now());
        drop(snapshot);
        let (mut sightings, mut expiries) = (Sightings::new(), Vec::new());
        for row in open {
            let (since, first) = before.get(&row).copied().unwrap_or((seen, now));
            let is_own = lock(&self.transaction_ids).held.contains_key(&row);
            let is_due = now.since(first) >= self.id_lease() && !is_own;
            expiries.extend(is_due.then(|| row.expiry(since)));
            sightings.insert(row, if is_due { (seen, now) } else { (since, first) });
        }
        all(expiries.into_iter().map(|commit| self.commit_once(host, commit))).await;
        Ok(sightings)
    }
}

/// Works until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    let first_use = Arc::clone(&lock(&tables.transaction_ids).first_use);
    first_use.wait().await;
    let interval = tables.id_lease() / ID_RENEWALS;
    let renew = async {
        loop {
            host.pause(interval).await;
            tables.keep_own_ids(&host, interval).await;
        }
    };
    let expire = async {
        let mut watched: BTreeMap<u32, Sightings> = BTreeMap::new();
        loop {
            host.pause(interval).await;
            for database in std::mem::take(&mut lock(&tables.transaction_ids).used) {
                watched.entry(database).or_default();
            }
            for (database, sightings) in &mut watched {
                // After a failure, the lease begins again with the next use of ids.
                let found = tables.expire_ids(&host, *database, sightings).await;
                *sightings = found.unwrap_or_default();
            }
            watched.retain(|_, sightings| !sightings.is_empty());
        }
    };
    first_of(renew, expire).await;
}
