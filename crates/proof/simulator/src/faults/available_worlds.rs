//! Worlds in which a planted bug of the available databases shows soon.
//!
//! Invariant: without the bug such a world breaks nothing (`Options::control`). Not here: the
//! worlds of other bugs (`mutant_worlds`).

use crate::cluster::network::NetworkKind;
use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant_worlds::often;
use crate::feature::Feature;
use crate::swarm::Swarm;
use determinism::{MILLISECOND, SECOND};
use mutants::Bug;

/// Features that must be on for the bug to show. Other bugs are left to the slots.
pub(crate) const fn features(bug: Bug) -> &'static [Feature] {
    match bug {
        Bug::ContinueSum
        | Bug::EarlyEnd
        | Bug::AnyOrder
        | Bug::ForeignClock
        | Bug::BareTouch
        | Bug::LostDeadline
        | Bug::CountUnsynced
        | Bug::SendUnsynced => &[Feature::AVAILABLE],
        Bug::ForgetAhead | Bug::LateVector | Bug::ForgetLeaf | Bug::KeepMemory => {
            &[Feature::AVAILABLE, Feature::SHORT_LOGS]
        }
        Bug::ReuseOrigin => &[Feature::AVAILABLE, Feature::OLDER_DISKS],
        Bug::BareDelete | Bug::OneCopy => &[Feature::AVAILABLE, Feature::QUORUM_VIEWS],
        Bug::Unsettled | Bug::LateLeaver => {
            &[Feature::AVAILABLE, Feature::QUORUM_VIEWS, Feature::OPERATOR]
        }
        Bug::SavedBeforeSync
        | Bug::UnreadFieldsRemoved
        | Bug::OwnResultRemoved
        | Bug::WaitingUpdatesDropped
        | Bug::MergedNotPassedOn => &[Feature::AVAILABLE, Feature::DOCUMENTS],
        other => super::slot_worlds::features(other),
    }
}

pub(crate) fn shape_for(bug: Bug, swarm: &mut Swarm) {
    // etcd's keys have no part in it, so their clients ask for little.
    swarm.clients.clients_per_node = 2;
    swarm.clients.mean_think = SECOND / 2;
    swarm.network.kind = NetworkKind::Stream;
    swarm.network.capacity = swarm.network.capacity.max(1_024);
    swarm.nodes = 3;
    swarm.downtime_max = 300 * MILLISECOND;
    swarm.faults.clear();
    // Each of them is also an outage of gossip.
    often(swarm, &[(FaultKind::ConnectionReset, 1_500)]);
    match bug {
        Bug::ForgetAhead | Bug::LateVector | Bug::ForgetLeaf | Bug::KeepMemory => {
            // Comparisons take seconds, and several are under way at once.
            swarm.nodes = 4;
            swarm.network.min_delay = 20 * MILLISECOND;
            often(swarm, &[(FaultKind::ConnectionReset, 800)]);
        }
        Bug::ForeignClock => often(swarm, &[(FaultKind::WallStep, 2_000)]),
        Bug::ReuseOrigin | Bug::CountUnsynced | Bug::SendUnsynced => {
            often(swarm, &[(FaultKind::PowerLoss, 400), (FaultKind::ConnectionReset, 6_000)]);
        }
        Bug::SavedBeforeSync => {
            // Editors look at their messages while a sync is under way.
            swarm.disk.mean_latency = 15 * MILLISECOND;
            often(swarm, &[(FaultKind::PowerLoss, 1_000), (FaultKind::ConnectionReset, 6_000)]);
        }
        Bug::BareDelete => {
            // Calls overlap, and reach the members in different orders.
            swarm.nodes = 5;
            swarm.network.mean_jitter = 10 * MILLISECOND;
        }
        Bug::LateLeaver => {
            // Answers of a member are on their way while it is removed.
            swarm.network.min_delay = 15 * MILLISECOND;
            often(swarm, &[(FaultKind::ConnectionReset, 5_000)]);
        }
        Bug::Unsettled => often(swarm, &[(FaultKind::Kill, 3_000)]),
        _ => {}
    }
}
