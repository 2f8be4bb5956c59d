//! Backup Rules: what a service adds to backups and restores, if its groups refer to each other or
//! to those of other services.
//!
//! A consistent cut needs no rules of a service but `refounding`. Below feature level 6 and without
//! a majority there is none, and a backup takes the snapshots one after another. A group that
//! refers to others comes before them, and the member catches up in between. Then each service
//! checks whether the snapshots agree; if not, the backup begins again.

use crate::{BackupLabel, NodeHandle};
use clocks::{GroupId, NodeId};
use cluster::Placements;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Engine, Parcel, SnapshotReader, StoreFailure};
use tasks::Pending;

/// The rules of one service. `groups` are those of its kinds, ascending.
pub trait BackupRules: Send + Sync {
    /// Whether backups leave the service's groups out. They are empty in a restored cluster.
    fn is_left_out(&self) -> bool {
        false
    }

    /// Runs once before a backup, after the member has caught up.
    fn prepare(
        &self,
        _node: NodeHandle,
        _groups: Vec<GroupId>,
    ) -> Pending<Result<(), StoreFailure>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Begins an attempt, before any snapshot is taken. May block.
    ///
    /// # Errors
    /// The engine failed.
    fn begin(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
    ) -> Result<Agreement, StoreFailure>;

    /// What `Machine::refound` gets for each group. It is called before any group is changed.
    ///
    /// # Errors
    /// The engine failed.
    fn refounding(
        &self,
        engine: &Arc<dyn Engine>,
        groups: &[GroupId],
        new: &NewCluster<'_>,
    ) -> Result<BTreeMap<GroupId, Parcel>, StoreFailure>;
}

/// The snapshots of a backup.
pub type Snapshots = BTreeMap<GroupId, SnapshotReader>;

/// Whether the snapshots agree with each other. It may read the engine, which has moved on. With
/// an error, no backup is made of them, however long the search has taken.
type Check = Box<dyn FnOnce(&Snapshots) -> Result<bool, StoreFailure> + Send>;

/// What one attempt at a backup owes a service.
pub struct Agreement {
    /// The groups whose snapshots are taken before the others.
    pub early: Vec<GroupId>,
    pub turn: Turn,
    /// Runs once all snapshots are taken.
    pub check: Check,
}

/// The order among early groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Turn {
    /// They refer to groups of other services.
    First,
    /// They refer only to groups of their own service.
    Second,
}

/// The cluster that a restore or `--force-new-cluster` makes.
#[derive(Clone, Copy, Debug)]
pub struct NewCluster<'a> {
    /// A clone's clocks continue from the backup, however old it is.
    pub is_clone: bool,
    pub id: u64,
    pub member: NodeId,
    /// The groups that only some members begin with. Rules see only those of this member.
    pub placements: &'a Placements,
    /// The groups that only lost members had. They go on empty.
    pub missing: &'a BTreeSet<GroupId>,
    /// That of the backup, if the cluster begins with one that has a label.
    pub label: Option<&'a BackupLabel>,
}

impl NewCluster<'_> {
    /// Whether the groups are from one instant, so that they need not be compared.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.label.is_some_and(BackupLabel::is_cut)
    }
}
