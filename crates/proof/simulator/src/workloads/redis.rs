//! Redis: clients send commands, which a leader decides.

mod blocking_client;
mod cache_client;
mod command_client;
mod watch_client;

use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::redis::blocking_client::BlockingClient;
use crate::workloads::redis::cache_client::{CacheClient, cache_decider};
use crate::workloads::redis::command_client::{CommandClient, StructureJudge};
use crate::workloads::redis::watch_client::WatchClient;
use crate::workloads::roster::Roster;
use crate::workloads::tallies::tally_violation;
use crate::workloads::{Committed, Workload};
use clocks::GroupId;
use mutants::Bug;
use redis_commands::{Answer, Layout};
use std::collections::{BTreeMap, BTreeSet};
use store::Kind;
use structures::Reader;

impl Feature {
    /// Commands of Redis are decided by a leader.
    pub const STRUCTURES: Feature = Feature::new(23, "Structures", 20).busy();
    /// One of its databases is a cache that evicts.
    pub const CACHES: Feature = Feature::new(75, "Caches", 50);
    /// Clients wait for elements in the lines of its leader.
    pub const BLOCKED_CLIENTS: Feature = Feature::new(76, "BlockedClients", 60).late();
}

/// Features that must be on for a bug to show. None if it is no bug of Redis' commands.
pub(crate) const fn features_of(bug: Bug) -> &'static [Feature] {
    match bug {
        Bug::PendingUnread | Bug::WatchIgnored => &[Feature::STRUCTURES],
        Bug::OverwrittenKeyCounts | Bug::LastingKeyEvicted => {
            &[Feature::STRUCTURES, Feature::CACHES]
        }
        Bug::HandoverDropped => &[Feature::STRUCTURES, Feature::BLOCKED_CLIENTS],
        _ => &[],
    }
}

const COMMAND_CLIENTS: usize = 5;
const CACHE_CLIENTS: usize = 2;
const BLOCKING_CLIENTS: usize = 4;
const WATCH_CLIENTS: usize = 3;

/// What was acknowledged in each group.
#[derive(Default)]
pub(crate) struct RedisJudge {
    groups: BTreeMap<GroupId, StructureJudge>,
}

pub(super) struct Redis;

impl Workload for Redis {
    fn features(&self) -> &'static [Feature] {
        &[Feature::STRUCTURES, Feature::CACHES, Feature::BLOCKED_CLIENTS]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        let is_used = features.contains(&Feature::STRUCTURES);
        let decider = if features.contains(&Feature::CACHES) {
            cache_decider
        } else {
            redis_commands::decider
        };
        is_used.then(|| structures::kind(decider)).into_iter().collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::STRUCTURES, COMMAND_CLIENTS, CommandClient::new);
        roster.add(Feature::STRUCTURES, WATCH_CLIENTS, |_, rng| WatchClient::new(rng));
        if roster.features.contains(&Feature::STRUCTURES) {
            roster.add(Feature::CACHES, CACHE_CLIENTS, CacheClient::new);
            roster.add(Feature::BLOCKED_CLIENTS, BLOCKING_CLIENTS, BlockingClient::new);
        }
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::STRUCTURES) {
            drawn.remove(&Feature::CACHES);
            drawn.remove(&Feature::BLOCKED_CLIENTS);
        }
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        let decisions = committed.commands(structures::CODE);
        decisions.for_each(|_| judges.marks.reach(Mark::CommittedDecisionOnRequest));
        Ok(())
    }

    /// Every member has the counters and the queue that clients were told of.
    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        for (group, judge) in std::mem::take(&mut world.judges.of::<RedisJudge>().groups) {
            for state in world.final_states() {
                let seen = command_client::look(&state, group);
                seen.check()?;
                judge.check_queue(&seen)?;
                judge.blocking.check_final(&state, group)?;
                tally_violation(group, judge.tally.ended(seen.counters[0]))?;
                tally_violation(group, judge.watched.ended(watch_client::sum(&state, group)))?;
                let reader = Reader::open(&state.0, group).expect("memory does not fail");
                check_bytes(&reader, Layout::Databases)?;
            }
        }
        Ok(())
    }
}

/// Whether the leader has rejected a call on a short disk. The other calls of its pipeline may run.
pub(crate) fn is_rejected(answer: &Answer) -> bool {
    matches!(answer, Answer::Error(why) if why.starts_with("OOM") && why.contains("short of disk"))
}

pub(crate) fn check_bytes(reader: &Reader, layout: Layout) -> Result<(), Violation> {
    let found = redis_commands::find_miscount(reader, layout).expect("memory does not fail");
    let invariant = "counted bytes equal a recount";
    found.map_or(Ok(()), |miscount| Err(Violation { invariant, detail: format!("{miscount:?}") }))
}
