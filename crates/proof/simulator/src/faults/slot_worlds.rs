//! Worlds in which a planted bug of the moving slots shows soon.
//!
//! Invariant: without the bug such a world breaks nothing (`Options::control`). Not here: the
//! worlds of other bugs (`mutant_worlds`).

use crate::cluster::network::NetworkKind;
use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant_worlds::often;
use crate::feature::Feature;
use crate::swarm::Swarm;
use determinism::{Chance, MILLISECOND, SECOND};
use mutants::Bug;

/// Features that must be on for the bug to show. None if it is no bug of the slots.
pub(crate) const fn features(bug: Bug) -> &'static [Feature] {
    match bug {
        Bug::WritePassesFence
        | Bug::LastPassSkipped
        | Bug::RangeClockDropped
        | Bug::StampsRestart
        | Bug::MovedBytesForgotten
        | Bug::UnsettledWriteFollows
        | Bug::SourceDeletesEarly => &[Feature::SLOTS],
        Bug::ReadIgnoresFence | Bug::OldAttemptTaken => &[Feature::SLOTS, Feature::STALLED_MOVERS],
        _ => &[],
    }
}

pub(crate) fn shape_for(bug: Bug, swarm: &mut Swarm) {
    // etcd's keys have no part in it, so their clients ask for little.
    swarm.clients.clients_per_node = 2;
    swarm.clients.mean_think = SECOND / 2;
    swarm.network.kind = NetworkKind::Stream;
    swarm.network.capacity = swarm.network.capacity.max(1_024);
    swarm.sizes.waiting_requests = 1_024;
    swarm.sizes.flush_bytes = 256 << 10;
    swarm.nodes = 3;
    swarm.faults.clear();
    often(swarm, &[(FaultKind::ConnectionReset, 5_000)]);
    if matches!(bug, Bug::UnsettledWriteFollows | Bug::ReadIgnoresFence) {
        // One member falls behind, while the others move a range.
        swarm.clients.timeout = 250 * MILLISECOND;
        swarm.disk.stall = Chance::percent(1);
        swarm.disk.mean_stall = 100 * MILLISECOND;
        often(swarm, &[(FaultKind::Pause, 1_000), (FaultKind::Tangle, 700)]);
    }
}
