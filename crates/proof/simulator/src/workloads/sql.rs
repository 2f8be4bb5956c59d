//! SQL: writers with row locks, and migrations of their tables, at all members.
//!
//! Sessions run as in the PostgreSQL face (`sql_tasks`), with the leader of the locks. The rows of
//! `tables` would lie where SQL keeps its own, so a seed has one of the two workloads.

mod audits;
mod closing;
pub(crate) mod connection;
mod contention;
mod events;
mod feed_judge;
mod feeds;
mod handover;
mod homes;
mod ledger;
mod local_session;
mod migrations;
mod periods;
mod probes;
mod relay;
mod sequences;
mod sql_client;
mod subscribers;
mod tallies;
mod transfers;
mod writes;

use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::workloads::Workload;
use crate::workloads::roster::Roster;
use ledger::SharedLedger;
use mutants::Bug;
use sql_client::{Role, SqlClient};
use std::collections::BTreeSet;
use std::time::Duration;
use store::Kind;
use transfers::Task;

impl Feature {
    /// Clients send SQL statements, and migrate their tables.
    pub const SQL: Feature = Feature::new(58, "Sql", 20).busy();
    /// These tables are in several groups, and move between them.
    pub const SQL_SHARDS: Feature = Feature::new(50, "SqlShards", 50);
    /// A process stands still during a migration, until it has lost its locks and reservations.
    pub const STALLED_MIGRATIONS: Feature = Feature::new(51, "StalledMigrations", 30);
    /// A second client migrates the same tables.
    pub const CONCURRENT_MIGRATIONS: Feature = Feature::new(52, "RivalMigrations", 60);
    /// Changefeeds are created for a table that is being written.
    pub const CHANGEFEEDS: Feature = Feature::new(53, "Changefeeds", 50).late();
    /// Clients draw numbers from a sequence.
    pub const SEQUENCES: Feature = Feature::new(57, "Sequences", 50).late();
    /// Clients write at one member after the other, and look whether each write sees the last one.
    pub const PROBES: Feature = Feature::new(193, "Probes", 50).late();
    /// Functions and transaction blocks keep an invariant with shared and exclusive locks.
    pub const PERIODS: Feature = Feature::new(196, "Periods", 50).late();
    /// Further posters keep their shared locks for seconds, so a failover often meets a holder.
    pub const SLOW_POSTERS: Feature = Feature::new(197, "SlowPosters", 20).late();
    /// Whole databases move between groups, and their sessions follow them.
    pub const HOMES: Feature = Feature::new(198, "Homes", 50).late();
    /// Each session draws where it runs (`quorate.route`).
    pub const ROUTES: Feature = Feature::new(199, "Routes", 50).late();
    /// A database is split by tenant, and its requests go to the leaders of their rows.
    pub const SPLIT_DATABASE: Feature = Feature::new(200, "SplitDatabase", 50).late();
    /// Writers stamp rows with the ids of their transactions, and readers follow the lower bound.
    pub const TRANSACTION_IDS: Feature = Feature::new(201, "TransactionIds", 40).late();
    /// Coordinators prepare transfers, and other clients finish them.
    pub const PREPARED_TRANSFERS: Feature = Feature::new(202, "PreparedTransfers", 40).late();
    /// Clients read the split database as of some seconds ago.
    pub const PAST_READS: Feature = Feature::new(203, "PastReads", 50).late();
    /// A subscriber copies a published table, and follows its changes through a replication slot.
    pub const SUBSCRIBERS: Feature = Feature::new(204, "Subscribers", 30).late();
}

/// How long members keep replaced versions. A migration that was stalled can still commit.
const RETENTION: Duration = Duration::from_secs(30);

const ROLES: [(Feature, Role, usize); 25] = [
    (Feature::SQL, Role::Writer, 5),
    (Feature::SQL, Role::Migrator, 1),
    (Feature::CONCURRENT_MIGRATIONS, Role::Migrator, 1),
    (Feature::SQL, Role::Auditor, 1),
    (Feature::SQL_SHARDS, Role::Mover, 1),
    (Feature::CHANGEFEEDS, Role::FeedWriter, 3),
    (Feature::CHANGEFEEDS, Role::FeedManager, 1),
    (Feature::SEQUENCES, Role::SequenceUser, 4),
    (Feature::PROBES, Role::Prober, 2),
    (Feature::PERIODS, Role::Poster, 4),
    (Feature::PERIODS, Role::Closer, 2),
    (Feature::SLOW_POSTERS, Role::SlowPoster, 3),
    (Feature::HOMES, Role::DatabaseMover, 1),
    (Feature::HOMES, Role::TenantVisitor, 4),
    (Feature::SPLIT_DATABASE, Role::TenantMover, 1),
    (Feature::SPLIT_DATABASE, Role::TallyClient, 6),
    (Feature::PAST_READS, Role::PastReader, 2),
    (Feature::TRANSACTION_IDS, Role::EventWriter, 4),
    (Feature::TRANSACTION_IDS, Role::EventFollower, 2),
    (Feature::PREPARED_TRANSFERS, Role::Teller(Task::Prepare), 3),
    (Feature::PREPARED_TRANSFERS, Role::Teller(Task::Finish), 2),
    (Feature::PREPARED_TRANSFERS, Role::Teller(Task::Pay), 2),
    (Feature::PREPARED_TRANSFERS, Role::Teller(Task::Move), 1),
    (Feature::SUBSCRIBERS, Role::Holder, 3),
    (Feature::SUBSCRIBERS, Role::Subscriber, 1),
];

pub(super) struct Sql;

impl Workload for Sql {
    fn features(&self) -> &'static [Feature] {
        &[
            Feature::SQL,
            Feature::SQL_SHARDS,
            Feature::STALLED_MIGRATIONS,
            Feature::CONCURRENT_MIGRATIONS,
            Feature::CHANGEFEEDS,
            Feature::SEQUENCES,
            Feature::PROBES,
            Feature::PERIODS,
            Feature::SLOW_POSTERS,
            Feature::HOMES,
            Feature::ROUTES,
            Feature::SPLIT_DATABASE,
            Feature::PAST_READS,
            Feature::TRANSACTION_IDS,
            Feature::PREPARED_TRANSFERS,
            Feature::SUBSCRIBERS,
        ]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        let rows = runs(features).then(|| sql_rows::kind_with(RETENTION));
        let lacks_topics = has_feeds(features) && !features.contains(&Feature::TOPICS);
        rows.into_iter().chain(lacks_topics.then(topics::kind)).collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        if runs(roster.features) {
            for (feature, role, count) in ROLES {
                roster.add(feature, count, move |_, rng| SqlClient::new(role, rng));
            }
        }
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        world.judges.of::<SharedLedger>().clone().report(&mut world.marks)
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::SPLIT_DATABASE) {
            drawn.remove(&Feature::PAST_READS);
        }
        // A restored cluster may lack what was acknowledged.
        if !runs(drawn) || drawn.contains(&Feature::RESTORES) {
            drawn.retain(|feature| !self.features().contains(feature));
        }
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if runs(&world.swarm.features) {
            connection::begin_member(world, slot);
        }
    }

    fn on_crashed(&self, world: &mut World, _: Slot) {
        closing::call_off(world);
    }

    fn is_settled(&self, world: &mut World) -> bool {
        !runs(&world.swarm.features) || closing::is_done(world)
    }
}

/// The features with which a bug of SQL shows; none for other bugs.
pub(crate) fn features_of(bug: Bug) -> &'static [Feature] {
    match bug {
        Bug::MigrationUnchecked => &[Feature::SQL, Feature::STALLED_MIGRATIONS],
        Bug::RowLocksNotHandedOver | Bug::CommitNotRechecked | Bug::ClaimsForgotten => {
            &[Feature::SQL]
        }
        Bug::FeedMarkUnchecked
        | Bug::FeedCopyUnchecked
        | Bug::UncopiedRowsSend
        | Bug::FeedMarkCommitsApart => &[Feature::SQL, Feature::CHANGEFEEDS],
        Bug::NumberBeforeMark
        | Bug::CounterSurvivesSetval
        | Bug::DeposedCounterCounts
        | Bug::NumberDuringWriteBack => &[Feature::SQL, Feature::SEQUENCES],
        Bug::EndedIdCommits => &[Feature::SQL, Feature::TRANSACTION_IDS],
        Bug::WriterPassesPledge => &[Feature::SQL, Feature::PREPARED_TRANSFERS],
        Bug::SlotBeginsLate | Bug::UnconfirmedTrimmed => &[Feature::SQL, Feature::SUBSCRIBERS],
        Bug::IndexBeforeGrant => &[Feature::SQL, Feature::PROBES],
        Bug::SharedLocksUnmarked => {
            &[Feature::SQL, Feature::PERIODS, Feature::SLOW_POSTERS, Feature::STALLED_MIGRATIONS]
        }
        Bug::EarlierHolderMissed => &[Feature::SQL, Feature::PERIODS],
        Bug::FirstGroupDecides => &[Feature::SQL, Feature::HOMES, Feature::CHANGEFEEDS],
        Bug::WholeDatabaseSplit => &[Feature::SQL, Feature::HOMES, Feature::SQL_SHARDS],
        Bug::OldHomeCounts => &[Feature::SQL, Feature::HOMES, Feature::ROUTES, Feature::SEQUENCES],
        Bug::PreparedDefinitionIgnored
        | Bug::CommitResent
        | Bug::CheckpointLacksRole
        | Bug::PinnedSessionMoves
        | Bug::FailedBlockAutocommits => &[Feature::SQL, Feature::HOMES],
        Bug::CommitUnstamped
        | Bug::StampBeforeCommit
        | Bug::CommitPassesStamp
        | Bug::CounterRepeatsStamps
        | Bug::WideSnapshotNotAdvanced
        | Bug::NarrowIgnoresPrepared
        | Bug::NarrowKeepsTimestamp
        | Bug::NarrowReadsTwoGroups
        | Bug::DormantSessionMissesChanges => &[Feature::SQL, Feature::SPLIT_DATABASE],
        _ => &[],
    }
}

fn runs(features: &BTreeSet<Feature>) -> bool {
    features.contains(&Feature::SQL) && !features.contains(&Feature::TABLES)
}

fn has_feeds(features: &BTreeSet<Feature>) -> bool {
    runs(features) && features.contains(&Feature::CHANGEFEEDS)
}
