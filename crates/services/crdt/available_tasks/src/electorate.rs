//! Which members of the member table count in quorums.

use available::Electorate;
use clocks::{LogIndex, NodeId};
use cluster::ListedMember;
use std::collections::{BTreeMap, BTreeSet};

/// The members as the keeper of `own` follows them. `changed_at` is the table's last change.
#[must_use]
pub fn electorate(
    own: NodeId,
    listed: &[ListedMember],
    regions: &BTreeMap<NodeId, String>,
    changed_at: LogIndex,
) -> Electorate {
    let members = listed.iter().map(|listed| listed.member.id).collect();
    let counts = listed.iter().filter(|one| !one.learner && one.member.directory_id != 0);
    let voters: BTreeSet<NodeId> = counts.map(|listed| listed.member.id).collect();
    let is_near = |id: &&NodeId| regions.get(id) == regions.get(&own);
    let region = voters.iter().filter(is_near).copied().collect();
    Electorate { members, voters, region, changed_at }
}
