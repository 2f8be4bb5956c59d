//! Keys: etcd's keyspaces, which every cluster has.
//!
//! Every seed has clients and watchers that stay at one member each. Features add leases, locks,
//! users and conditional writes.

mod auth_clients;
mod churn_client;
mod counter_client;
mod final_checks;
mod judge;
mod lease_holder;
mod lease_storm;
mod lock_contender;
mod operations;
mod pinned_clients;
mod requests;
mod revisions;
mod watchers;

use crate::cluster::front_end::Origin;
use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::swarm::{KEYSPACES, Swarm};
use crate::workloads::keys::auth_clients::{AuthUser, Superuser};
use crate::workloads::keys::churn_client::{ChurnClient, Compacting};
use crate::workloads::keys::counter_client::CounterClient;
use crate::workloads::keys::judge::KeyJudge;
use crate::workloads::keys::lease_holder::LeaseHolder;
use crate::workloads::keys::lease_storm::LeaseStorm;
use crate::workloads::keys::lock_contender::LockContender;
use crate::workloads::keys::revisions::KeyspaceHistory;
use crate::workloads::keys::watchers::{HubWork, push_hub};
use crate::workloads::roster::{Roster, Round};
use crate::workloads::{Committed, Workload};
use clocks::{GroupId, Term};
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND, Seed};
use keyspace::range::Revision;
use keyspace::{KeyspaceEvent, LeaseStatus, Previous, RevisionEvents};
use replica::LogEvent;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::Parcel;

impl Feature {
    /// Leases are granted, kept alive, revoked and left to expire.
    pub const LEASES: Feature = Feature::new(1, "Leases", 40).busy();
    /// A lock is taken in turns, and fences what it guards.
    pub const LOCKS: Feature = Feature::new(2, "Locks", 25).busy();
    /// Users come and go, and what they may do changes.
    pub const ACCOUNTS: Feature = Feature::new(4, "Accounts", 25).busy();
    /// Counters are counted and amounts transferred, on conditions, in nested transactions.
    pub const COUNTERS: Feature = Feature::new(11, "Counters", 25).busy();
    /// Keys come and go under ranges.
    pub const CHURN: Feature = Feature::new(12, "Churn", 25).busy();
    /// History is compacted at the edge of the present.
    pub const COMPACTION_RACES: Feature = Feature::new(13, "CompactionRaces", 15).busy();
    /// Many leases begin and end together.
    pub const LEASE_STORMS: Feature = Feature::new(14, "LeaseStorms", 15);
    /// All clients want the same few keys.
    pub const HOT_KEYS: Feature = Feature::new(15, "HotKeys", 10);
    /// Some values are large.
    pub const BIG_VALUES: Feature = Feature::new(16, "BigValues", 10);
}

/// Clients of each keyspace.
const LEASE_HOLDERS: usize = 4;
const LOCK_CONTENDERS: usize = 3;
const AUTH_USERS: usize = 4;
const COUNTER_CLIENTS: usize = 4;
const CHURN_CLIENTS: usize = 3;
const LEASE_STORM: usize = 16;

pub(super) struct Keys;

impl Workload for Keys {
    fn features(&self) -> &'static [Feature] {
        &[
            Feature::LEASES,
            Feature::LOCKS,
            Feature::ACCOUNTS,
            Feature::COUNTERS,
            Feature::CHURN,
            Feature::COMPACTION_RACES,
            Feature::LEASE_STORMS,
            Feature::HOT_KEYS,
            Feature::BIG_VALUES,
        ]
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.round = Round::First;
        for group in KEYSPACES {
            roster.add(Feature::LEASES, LEASE_HOLDERS, move |number, rng| {
                LeaseHolder::new(number, group, rng)
            });
            roster.add(Feature::LOCKS, LOCK_CONTENDERS, move |number, rng| {
                LockContender::new(number, group, rng)
            });
        }
        for group in KEYSPACES {
            roster.add(Feature::ACCOUNTS, 1, move |_, rng| Superuser::new(group, rng));
            roster.add(Feature::ACCOUNTS, AUTH_USERS, move |number, rng| {
                AuthUser::new(number, group, rng)
            });
        }
        roster.round = Round::Second;
        for group in KEYSPACES {
            roster.add(Feature::COUNTERS, COUNTER_CLIENTS, move |number, rng| {
                CounterClient::new(number, group, rng)
            });
            let churn =
                |compacting| move |number, rng| ChurnClient::new(number, group, compacting, rng);
            roster.add(Feature::CHURN, CHURN_CLIENTS, churn(Compacting::Never));
            roster.add(Feature::COMPACTION_RACES, CHURN_CLIENTS, churn(Compacting::AtTheEdge));
            roster.add(Feature::LEASE_STORMS, LEASE_STORM, move |number, rng| {
                LeaseStorm::new(number, group, rng)
            });
        }
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        judges.workloads.of::<KeyJudge>().on_committed(committed, &mut judges.marks);
        Ok(())
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        final_checks::check_final(world)
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if drawn.contains(&Feature::CHURN) {
            drawn.remove(&Feature::COMPACTION_RACES);
        }
    }

    fn shape(&self, feature: Feature, swarm: &mut Swarm, rng: &mut Rng) {
        match feature {
            // Which request came first must not hang on which session was given up.
            Feature::ACCOUNTS => swarm.sizes.sessions_max = 1_024,
            Feature::HOT_KEYS => {
                swarm.clients.keys = rng.between(2, 4);
                swarm.clients.key_lifetime = 2 * SECOND;
            }
            Feature::BIG_VALUES => swarm.clients.big_value = (Chance::percent(2), 64 << 10),
            _ => {}
        }
    }

    fn on_created(&self, world: &mut World, seed: Seed) {
        *world.judges.of() = KeyJudge::new(&world.swarm);
        watchers::create(world);
        pinned_clients::create(world, seed);
    }

    /// Witnesses the changes that the process kept: it may have crashed before it reported them.
    fn on_started(&self, world: &mut World, slot: Slot) {
        watchers::open_hubs(world, slot);
        for group in KEYSPACES {
            let reader = world.process(slot).keyspace(group);
            let kept = reader.history(last_revision(world, group) + 1, Previous::Read);
            let kept: Vec<RevisionEvents> =
                kept.map(|revision| revision.expect("memory does not fail")).collect();
            witness_changes(world, slot, group, reader.revision(), &kept);
        }
    }

    fn on_crashed(&self, world: &mut World, slot: Slot) {
        watchers::lose_watchers(world, slot);
        pinned_clients::abandon_pinned(world, slot);
    }

    fn on_elected(&self, world: &mut World, group: GroupId, _: Term) {
        if let Some(leases) = world.judges.of::<KeyJudge>().leases.get_mut(&group) {
            leases.leader_changed();
        }
    }

    fn on_request(&self, world: &mut World, origin: Origin, request: &mut replica::Request) {
        if matches!(origin, Origin::Client(_)) {
            requests::on_client_request(world, request);
        }
    }

    /// The planted bugs: what the leader is told of the lease clock is not what was logged.
    fn on_applier_report(&self, world: &mut World, slot: Slot, event: &mut LogEvent) {
        let LogEvent::Applied { told: Some(told), .. } = event else { return };
        let Some(mut leases) = told.open::<LeaseStatus>().copied() else { return };
        match world.mutant {
            Some(Mutant::LeaseClockFromZero) => leases.clock_ms = 0,
            Some(Mutant::LeaseClockFromOwn) => {
                let own = world.nodes[slot].clock.monotonic(world.heap.now());
                leases.clock_ms = own.0 / MILLISECOND;
            }
            _ => return,
        }
        *told = Parcel::new(leases);
    }

    fn on_event(&self, world: &mut World, slot: Slot, group: GroupId, event: &Parcel) {
        match event.open() {
            Some(KeyspaceEvent::Changed { revision, events }) => {
                witness_changes(world, slot, group, *revision, events);
                push_hub(world, slot, HubWork::Applied(group, *revision, Arc::clone(events)));
            }
            Some(KeyspaceEvent::Replaced { revision }) => {
                world.marks.reach(Mark::WatchReset);
                push_hub(world, slot, HubWork::Reset(group, *revision));
            }
            Some(KeyspaceEvent::Accounts(_) | KeyspaceEvent::Compacted { .. }) | None => {}
        }
    }

    fn check_deadlines(&self, judges: &mut Judges, now: Instant) -> Result<(), Violation> {
        judges.of::<KeyJudge>().check(now)
    }

    fn on_healed(&self, world: &mut World) {
        pinned_clients::expect_progress(world);
    }

    fn check_progress(&self, world: &mut World) -> Result<(), Violation> {
        pinned_clients::check_progress(world)
    }

    fn is_settled(&self, world: &mut World) -> bool {
        watchers::watchers_have_caught_up(world) && pinned_clients::are_idle(world)
    }
}

/// The last revision that any member has told of.
fn last_revision(world: &mut World, group: GroupId) -> Revision {
    world.judges.of::<KeyJudge>().revisions.keyspace(group).map_or(0, KeyspaceHistory::revision)
}

/// A member tells of changes up to this revision.
fn witness_changes(
    world: &mut World,
    slot: Slot,
    group: GroupId,
    revision: Revision,
    changes: &[RevisionEvents],
) {
    let (known, now) = (last_revision(world, group), world.heap.now());
    for change in changes.iter().filter(|change| change.revision > known) {
        let checked = world.judges.of::<KeyJudge>().changed(group, change, now, &mut world.marks);
        world.check(checked);
    }
    let checked = world.judges.of::<KeyJudge>().revisions.events(slot, group, revision, changes);
    world.check(checked);
}
