//! Throttles: the services whose clients write faster than the cluster accepts, and the cause.
//! The cluster is healthy in this state.

use crate::member::{Member, with_id};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The writes of one member's clients to one group have waited for most of the last second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupThrottle {
    pub service: String,
    pub bytes_per_second: u64,
    /// `None`: the majority itself is no faster.
    pub slow_replica: Option<SlowReplica>,
    /// The replicas that are too slow to wait for.
    pub unpaced: BTreeSet<String>,
}

/// A replica that bulk writes wait for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SlowReplica {
    pub member: String,
    /// `link`, `disk` or `apply`.
    pub stage: String,
}

/// The throttles of one service, over all groups and members. It names members by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ServiceThrottle {
    pub service: String,
    /// The members whose clients wait.
    pub members: BTreeSet<String>,
    pub bytes_per_second: u64,
    pub slow_replicas: BTreeSet<SlowReplica>,
    pub unpaced: BTreeSet<String>,
}

impl std::fmt::Display for ServiceThrottle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let list = |names: &BTreeSet<String>| Vec::from_iter(names.clone()).join(", ");
        let slow = self.slow_replicas.iter().map(|it| format!("{} ({})", it.member, it.stage));
        let slow = list(&slow.collect());
        let cause = if slow.is_empty() { "the speed of the majority" } else { &slow };
        let (service, members) = (&self.service, list(&self.members));
        let rate = self.bytes_per_second as f64 / 1e6;
        write!(f, "bulk writes to {service} at {members} are slowed to {rate:.1} MB/s by {cause}")?;
        if !self.unpaced.is_empty() {
            write!(f, "; too slow to wait for: {}", list(&self.unpaced))?;
        }
        Ok(())
    }
}

pub(crate) fn of(members: &[Member]) -> Vec<ServiceThrottle> {
    let name = |id: &String| with_id(members, id).map_or(id, |member| &member.name).clone();
    let mut services: BTreeMap<&str, ServiceThrottle> = BTreeMap::new();
    for member in members {
        for group in member.report().into_iter().flat_map(|report| &report.throttles) {
            let sum = services.entry(&group.service).or_default();
            sum.service.clone_from(&group.service);
            sum.members.insert(member.name.clone());
            sum.bytes_per_second = sum.bytes_per_second.saturating_add(group.bytes_per_second);
            let slow = group.slow_replica.clone();
            sum.slow_replicas.extend(slow.map(|it| SlowReplica { member: name(&it.member), ..it }));
            sum.unpaced.extend(group.unpaced.iter().map(name));
        }
    }
    services.into_values().collect()
}
