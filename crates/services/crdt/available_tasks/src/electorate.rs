//! Which members of the member table count in quorums.

use clocks::{LogIndex, NodeId};
use cluster::ListedMember;
use crdt_available::Electorate;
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
    let voters = counted_voters(listed);
    let is_near = |id: &&NodeId| regions.get(id) == regions.get(&own);
    let region = voters.iter().filter(is_near).copied().collect();
    Electorate { members, voters, region, changed_at }
}

/// A single voter that has never started is left out if it would enlarge the quorum. Several are
/// not: the founders of a restored cluster start at once, and no quorum catches up in between.
fn counted_voters(listed: &[ListedMember]) -> BTreeSet<NodeId> {
    let voters = listed.iter().filter(|one| !one.learner).map(|one| &one.member);
    let all: BTreeSet<NodeId> = voters.clone().map(|one| one.id).collect();
    let started: BTreeSet<NodeId> =
        voters.filter(|one| one.directory_id != 0).map(|one| one.id).collect();
    if all.len().is_multiple_of(2) && started.len() + 1 == all.len() { started } else { all }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::Member;

    fn quorum(voters: u64, started: u64) -> u64 {
        let member = |id| Member {
            id: NodeId(id),
            directory_id: (id <= started).into(),
            ..Member::default()
        };
        let listed = (1..=voters).map(|id| ListedMember { member: member(id), learner: false });
        counted_voters(&listed.collect::<Vec<_>>()).len() as u64 / 2 + 1
    }

    #[test]
    fn a_quorum_of_early_founders_meets_every_later_one() {
        for voters in 1..=7 {
            for started in 1..=voters {
                let both = quorum(voters, started) + quorum(voters, voters);
                assert!(both > voters, "{started} of {voters}");
            }
        }
    }

    #[test]
    fn a_new_voter_enlarges_no_quorum_before_it_starts() {
        (1..7).for_each(|old| assert_eq!(quorum(old + 1, old), quorum(old, old)));
    }
}
