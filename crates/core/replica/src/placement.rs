//! Placement Driver: chooses which members vote in each founded group, and which one leads it.
//!
//! Used by TiKV (its placement driver), CockroachDB (the allocator) and Kafka (replica assignment
//! and preferred leaders). A cluster with many members commits no faster if all of them vote in
//! every group, and has no more room if all of them keep every group. So each group is on three or
//! five members, and the groups are spread. The others serve its clients, too (`copy_state`), some
//! from a non-voting copy. Its voters are in different racks as far as the members have said where
//! they are.
//!
//! Invariant: a placement changes only once its group has adopted the last one, so a group never
//! loses more than the votes that one change moves.
//!
//! Not here: the record of a placement (`cluster`), how a group gets other voters
//! (`membership_reconciler`), and when placements are looked at (`log_machine::placement`).

use crate::limits::COPIED_MEMBERS_MAX;
use clocks::{GroupId, NodeId};
use cluster::{Duty, FoundedGroup, GroupTable, MemberTable};
use mutants::{Bug, planted};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The feature level from which leaders follow writers, and all groups of a kind are counted by
/// rank. An older leader would undo both.
pub(crate) const WRITERS_LEVEL: u32 = 8;

/// What the leader of the consistent core knows about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    /// It answers and keeps up, so it may get votes.
    Up,
    /// It keeps the votes that it has.
    Unclear,
    /// It was silent for so long that others are to vote in its place.
    Lost,
}

/// The members that a founded group must have.
pub(crate) fn table_of(group: &FoundedGroup, table: &MemberTable) -> MemberTable {
    let placed = group.placement.iter().copied().filter(|member| table.voters.contains(member));
    let voters: BTreeSet<NodeId> = placed.collect();
    if voters.is_empty() {
        // All were removed before others had taken their place.
        return table.clone();
    }
    let keeps = |member: &NodeId| may_copy(*member, table) && !voters.contains(member);
    let places = COPIED_MEMBERS_MAX.saturating_sub(group.placement.len());
    let learners = group.copies.iter().copied().filter(keeps).take(places).collect();
    MemberTable { voters, learners, ..table.clone() }
}

/// Whether a member may have non-voting copies. The promotion of a learner would wait for them.
pub(crate) fn may_copy(member: NodeId, table: &MemberTable) -> bool {
    table.voters.contains(&member) && !table.drained.contains(&member)
}

/// The member that is to lead a group, unless the group follows its writers (`writer_tally`).
pub(crate) fn wanted_leader(
    group: &FoundedGroup,
    groups: &GroupTable,
    table: &MemberTable,
    feature_level: u32,
) -> Option<NodeId> {
    let can_lead =
        |member: &NodeId| table.voters.contains(member) && !table.drained.contains(member);
    if !group.placement.is_empty() {
        return group.placement.iter().copied().find(can_lead);
    }
    // Without a placement, the group's number chooses among all voters.
    let voters: Vec<NodeId> = table.voters.iter().copied().filter(can_lead).collect();
    // The numbers of a kind's groups may have gaps, so these are counted from the first one.
    let is_ranked = group.duty == Duty::Share || feature_level >= WRITERS_LEVEL;
    let peers = groups.values().filter(|one| one.kind == group.kind && one.duty == group.duty);
    let peers: Vec<GroupId> = peers.map(|one| one.id).collect();
    let number = match peers.binary_search(&group.id) {
        Ok(rank) if is_ranked => peers[0].0 as usize + rank,
        _ => group.id.0 as usize,
    };
    voters.get(number % voters.len().max(1)).copied()
}

/// The next change of a placement. Only groups change that are steady: they have a leader, and have
/// adopted the last change.
pub(crate) fn next_placement(
    table: &MemberTable,
    groups: &GroupTable,
    health: impl Fn(NodeId) -> Health,
    is_steady: impl Fn(GroupId) -> bool,
) -> Option<(GroupId, Vec<NodeId>)> {
    let factor = table.replication_factor.voters();
    let is_stuck = |group: &FoundedGroup| {
        (1..factor).contains(&group.placement.len()) && planted(Bug::PlacementNotGrown)
    };
    let steady = || groups.values().filter(|group| is_steady(group.id) && !is_stuck(group));
    if table.voters.len() <= factor {
        let placed = steady().find(|group| !group.placement.is_empty());
        return placed.map(|group| (group.id, Vec::new()));
    }
    let voters = || table.voters.iter().filter(|member| !table.drained.contains(member));
    let is_up = |member: &&NodeId| table.started.contains(member) && health(**member) == Health::Up;
    let fit: BTreeSet<NodeId> = voters().filter(is_up).copied().collect();
    let makeshift = table.drained.iter().filter(|member| table.voters.contains(member));
    let makeshift: BTreeSet<NodeId> = makeshift.filter(is_up).copied().collect();
    let may_stay = |member: &&NodeId| health(**member) != Health::Lost;
    let staying: BTreeSet<NodeId> = voters().filter(may_stay).copied().collect();
    let is_complete = |group: &FoundedGroup| {
        group.placement.len() == factor
            && group.placement.iter().all(|member| staying.contains(member))
    };
    let incomplete = steady().filter(|group| !is_complete(group));
    let mut completed = incomplete.filter_map(|group| {
        let kept = group.placement.iter().copied().filter(|member| staying.contains(member));
        let mut kept: Vec<NodeId> = kept.collect();
        let mut holders = BTreeSet::new();
        if group.placement.len() > factor {
            // The factor has fallen. The leader stays, and the best of the others that are up.
            kept.retain(|member| fit.contains(member));
            holders.extend(kept.split_off(kept.len().min(1)));
        }
        let placement = completed(group, kept, (groups, table), [&holders, &fit, &makeshift])?;
        let is_same = placement.iter().all(|member| group.placement.contains(member));
        (!is_same || group.placement.len() != factor).then_some((group.id, placement))
    });
    completed.next().or_else(|| {
        let movable = steady().filter(|group| is_complete(group) && group.duty != Duty::Idle);
        let movable = movable.collect::<Vec<_>>();
        spread_over_racks(&movable, (groups, table), &fit)
            .or_else(|| levelled(&movable, (groups, table), &fit))
            .or_else(|| led_along_a_chain(&movable, groups, &fit))
    })
}

/// How many pairs of these members are in different racks. Counting racks would not do: five voters
/// in three racks survive the loss of one as 2, 2 and 1, but not as 3, 1 and 1.
///
/// Zero until all voters have said their racks: the first one to say it would be the only one in
/// another rack, and get all groups.
fn rack_spread<'a>(table: &MemberTable, members: impl IntoIterator<Item = &'a NodeId>) -> usize {
    if !table.voters.iter().all(|voter| table.racks.contains_key(voter)) {
        return 0;
    }
    let racks: Vec<_> = members.into_iter().map(|member| table.racks.get(member)).collect();
    racks.iter().map(|rack| racks.iter().filter(|other| rack < *other).count()).sum()
}

/// The placement with another member in the place of one.
fn with(placement: &[NodeId], member: NodeId, other: NodeId) -> Vec<NodeId> {
    let replace = |one: &NodeId| if *one == member { other } else { *one };
    placement.iter().map(replace).collect()
}

/// Fills the free places of a group with the members that vote in the fewest groups. A set of
/// candidates is used up before the next one. `None` if there are too few.
fn completed(
    group: &FoundedGroup,
    mut placement: Vec<NodeId>,
    (groups, table): (&GroupTable, &MemberTable),
    candidates: [&BTreeSet<NodeId>; 3],
) -> Option<Vec<NodeId>> {
    let others =
        || groups.values().filter(|other| other.id != group.id && other.duty != Duty::Idle);
    while placement.len() < table.replication_factor.voters() {
        let load = |member: &NodeId| {
            let (mut of_kind, mut all) = (0, 0);
            for other in others().filter(|other| other.placement.contains(member)) {
                all += 1;
                of_kind += usize::from(other.kind == group.kind);
            }
            let spread = rack_spread(table, placement.iter().chain([member]));
            (Reverse(spread), of_kind, all, *member)
        };
        let free = |members: &BTreeSet<NodeId>| {
            let free = members.iter().filter(|member| !placement.contains(member)).copied();
            free.min_by_key(|member| load(member))
        };
        placement.push(candidates.into_iter().find_map(free)?);
    }
    Some(placement)
}

/// The number of groups of one kind that each member votes in, or is to lead.
fn loads<'a>(
    groups: &'a GroupTable,
    fit: &BTreeSet<NodeId>,
    kind: u8,
    members: impl Fn(&'a FoundedGroup) -> &'a [NodeId],
) -> BTreeMap<NodeId, usize> {
    let mut loads: BTreeMap<NodeId, usize> = fit.iter().map(|member| (*member, 0)).collect();
    for group in groups.values().filter(|group| group.kind == kind && group.duty != Duty::Idle) {
        for member in members(group) {
            *loads.entry(*member).or_default() += 1;
        }
    }
    loads
}

/// Moves one vote of a group to a member in a rack where the group has fewer.
fn spread_over_racks(
    movable: &[&FoundedGroup],
    (groups, table): (&GroupTable, &MemberTable),
    fit: &BTreeSet<NodeId>,
) -> Option<(GroupId, Vec<NodeId>)> {
    movable.iter().find_map(|group| {
        let votes = loads(groups, fit, group.kind, |group| &group.placement);
        // If possible, its leader stays.
        let replaced = group.placement.iter().rev().flat_map(|member| {
            let others = fit.iter().filter(|other| !group.placement.contains(other));
            others.map(|other| (*other, with(&group.placement, *member, *other)))
        });
        let better = replaced
            .filter(|(_, next)| rack_spread(table, next) > rack_spread(table, &group.placement));
        let (_, next) = better.min_by_key(|(other, _)| votes[other])?;
        Some((group.id, next))
    })
}

/// Moves one vote, or else one leadership, from a member with many to one with few. Each such move
/// makes the differences smaller, so there is a last one.
fn levelled(
    movable: &[&FoundedGroup],
    (groups, table): (&GroupTable, &MemberTable),
    fit: &BTreeSet<NodeId>,
) -> Option<(GroupId, Vec<NodeId>)> {
    let kinds: BTreeSet<u8> = movable.iter().map(|group| group.kind).collect();
    let of_kind = |kind: u8| movable.iter().filter(move |group| group.kind == kind);
    for kind in &kinds {
        let votes = loads(groups, fit, *kind, |group| &group.placement);
        for group in of_kind(*kind) {
            let others = || fit.iter().filter(|other| !group.placement.contains(other));
            let moves = group.placement.iter().flat_map(|member| {
                others().filter(|other| votes[member] > votes[other] + 1).map(|other| {
                    (votes[member] - votes[other], with(&group.placement, *member, *other))
                })
            });
            let allowed = moves.filter(|(_, next)| {
                rack_spread(table, next) >= rack_spread(table, &group.placement)
            });
            if let Some((_, next)) = allowed.max_by_key(|(difference, _)| *difference) {
                return Some((group.id, next));
            }
        }
    }
    for kind in &kinds {
        let led = loads(groups, fit, *kind, |group| group.placement.get(..1).unwrap_or_default());
        for group in of_kind(*kind) {
            let (first, others) = group.placement.split_first()?;
            let next = others.iter().filter(|member| fit.contains(member));
            let Some(next) = next.min_by_key(|member| led[member]) else { continue };
            if led[first] > led[next] + 1 {
                return Some(led_by(group, *next));
            }
        }
    }
    None
}

fn led_by(group: &FoundedGroup, leader: NodeId) -> (GroupId, Vec<NodeId>) {
    let rest = group.placement.iter().copied().filter(|member| *member != leader);
    (group.id, [leader].into_iter().chain(rest).collect())
}

/// A member with two groups to lead may vote in no group with one that leads none. Then leaderships
/// move along a chain of members between them (an augmenting path). This finds a shortest chain,
/// and moves its last link, so the next chain is shorter.
fn led_along_a_chain(
    movable: &[&FoundedGroup],
    groups: &GroupTable,
    fit: &BTreeSet<NodeId>,
) -> Option<(GroupId, Vec<NodeId>)> {
    let kinds: BTreeSet<u8> = movable.iter().map(|group| group.kind).collect();
    kinds.into_iter().find_map(|kind| {
        let led = loads(groups, fit, kind, |group| group.placement.get(..1).unwrap_or_default());
        let most = led.values().copied().max()?;
        let mut reached: Vec<NodeId> = led.keys().copied().filter(|id| led[id] == most).collect();
        let mut visited = 0;
        while let Some(giver) = reached.get(visited).copied() {
            visited += 1;
            for group in movable.iter().filter(|one| one.kind == kind && one.placement[0] == giver)
            {
                for taker in group.placement[1..].iter().filter(|member| fit.contains(member)) {
                    if led[taker] + 1 < most {
                        return Some(led_by(group, *taker));
                    }
                    if !reached.contains(taker) {
                        reached.push(*taker);
                    }
                }
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::ReplicationFactor;
    use proptest::prelude::*;

    fn table(voters: impl IntoIterator<Item = u64>) -> MemberTable {
        let voters: BTreeSet<NodeId> = voters.into_iter().map(NodeId).collect();
        MemberTable { started: voters.clone(), voters, ..MemberTable::default() }
    }

    fn groups(kinds: &[u8]) -> GroupTable {
        let group = |(number, kind): (usize, &u8)| {
            let id = GroupId(16 + number as u32);
            let (voters, placement, copies) = (BTreeSet::new(), Vec::new(), Vec::new());
            (id, FoundedGroup { id, kind: *kind, voters, placement, copies, duty: Duty::Unknown })
        };
        kinds.iter().enumerate().map(group).collect()
    }

    /// Makes all changes that are due, and returns their number.
    fn settle(table: &MemberTable, groups: &mut GroupTable, up: impl Fn(NodeId) -> bool) -> usize {
        for changes in 0.. {
            let health = |member| if up(member) { Health::Up } else { Health::Lost };
            let next = next_placement(table, groups, health, |_| true);
            let Some((id, placement)) = next else { return changes };
            let group = groups.get_mut(&id).expect("it exists");
            assert_ne!(group.placement, placement);
            let drained = |member: &NodeId| table.drained.contains(member);
            let unfit = |member: &&NodeId| drained(member) || !up(**member);
            let gone = group.placement.iter().filter(|member| !placement.contains(member)).count();
            let surplus = group.placement.len().saturating_sub(placement.len());
            let most = group.placement.iter().filter(unfit).count().max(surplus).max(1);
            assert!(placement.is_empty() || gone <= most, "no vote moves without need");
            group.placement = placement;
            assert!(changes < 1000, "it never ends");
        }
        unreachable!()
    }

    fn spread(groups: &GroupTable, table: &MemberTable, kind: u8, leaders: bool) -> [usize; 2] {
        let members = |group: &FoundedGroup| match leaders {
            true => group.placement[..1].to_vec(),
            false => group.placement.clone(),
        };
        let of_kind: Vec<NodeId> =
            groups.values().filter(|group| group.kind == kind).flat_map(members).collect();
        let count = |voter| of_kind.iter().filter(|member| *member == voter).count();
        let counts: Vec<usize> = table.voters.iter().map(count).collect();
        [*counts.iter().min().unwrap(), *counts.iter().max().unwrap()]
    }

    #[test]
    fn a_group_is_on_three_of_many_members() {
        let (table, mut groups) = (table(1..=5), groups(&[4; 5]));
        settle(&table, &mut groups, |_| true);
        assert_eq!(spread(&groups, &table, 4, false), [3, 3]);
        assert_eq!(spread(&groups, &table, 4, true), [1, 1]);
        let wanted = table_of(&groups[&GroupId(16)], &table);
        assert_eq!((wanted.voters.len(), wanted.learners.len()), (3, 0));
    }

    #[test]
    fn the_earliest_copies_fill_a_group_up_to_nine_members() {
        let (mut table, mut groups) = (table(1..=12), groups(&[4]));
        settle(&table, &mut groups, |_| true);
        table.drained.insert(NodeId(11));
        let mut group = groups[&GroupId(16)].clone();
        group.copies = [13, 1, 12, 11, 4, 5, 6, 7, 8, 9, 10].map(NodeId).into();
        assert_eq!(table_of(&group, &table).learners, [12, 4, 5, 6, 7, 8].map(NodeId).into());
    }

    #[test]
    fn a_group_is_in_as_many_racks_as_there_are() {
        let (mut table, mut groups) = (table(1..=6), groups(&[4; 6]));
        settle(&table, &mut groups, |_| true);
        table.racks.insert(NodeId(1), "a".to_owned());
        assert_eq!(settle(&table, &mut groups, |_| true), 0, "the others have not said theirs");
        let racks = ["a", "a", "a", "a", "b", "c"].map(str::to_owned);
        table.racks = (1..).map(NodeId).zip(racks).collect();
        settle(&table, &mut groups, |_| true);
        let in_racks = |table: &MemberTable, groups: &GroupTable| {
            groups.values().map(|group| rack_spread(table, &group.placement)).min()
        };
        assert_eq!(in_racks(&table, &groups), Some(3));
        let votes = |id| groups.values().filter(|group| group.placement.contains(&id)).count();
        assert!((1..=4).all(|id| (1..=2).contains(&votes(NodeId(id)))), "level within a rack");
        settle(&table, &mut groups, |member| member.0 != 6);
        assert_eq!(in_racks(&table, &groups), Some(2), "a rack was lost");
        settle(&table, &mut groups, |_| true);
        assert_eq!(in_racks(&table, &groups), Some(3));
    }

    #[test]
    fn no_rack_has_three_of_five_voters() {
        let (mut table, mut groups) = (table(1..=9), groups(&[4; 9]));
        table.replication_factor = ReplicationFactor::Five;
        settle(&table, &mut groups, |_| true);
        table.racks = (1..).map(NodeId).zip("aaaaaabbc".chars().map(String::from)).collect();
        settle(&table, &mut groups, |_| true);
        for group in groups.values() {
            assert_eq!(group.placement.iter().filter(|id| table.racks[id] == "a").count(), 2);
        }
    }

    #[test]
    fn a_lower_factor_keeps_the_leader_and_voters_that_are_up() {
        let (table, mut groups) = (table(1..=7), groups(&[4]));
        let five = [7, 3, 4, 5, 6].map(NodeId).into();
        groups.get_mut(&GroupId(16)).expect("it exists").placement = five;
        let health = |id: NodeId| if [3, 4].contains(&id.0) { Health::Unclear } else { Health::Up };
        let (_, three) = next_placement(&table, &groups, health, |_| true).expect("it shrinks");
        assert_eq!(three, [7, 5, 6].map(NodeId));
    }

    #[test]
    fn all_members_of_a_small_cluster_vote() {
        let (five, three, mut groups) = (table(1..=5), table(1..=3), groups(&[4, 4]));
        assert_eq!(settle(&three, &mut groups, |_| true), 0);
        assert_eq!(table_of(&groups[&GroupId(16)], &three), three);
        settle(&five, &mut groups, |_| true);
        settle(&three, &mut groups, |_| true);
        assert!(groups.values().all(|group| group.placement.is_empty()), "after it has shrunk");
    }

    #[test]
    fn a_drained_and_a_lost_member_are_replaced_and_come_back() {
        let (mut table, mut groups) = (table(1..=5), groups(&[4; 5]));
        settle(&table, &mut groups, |_| true);
        table.drained.insert(NodeId(2));
        settle(&table, &mut groups, |member| member != NodeId(5));
        let votes = |groups: &GroupTable, id| {
            groups.values().filter(|group| group.placement.contains(&NodeId(id))).count()
        };
        assert_eq!([1, 2, 3, 4, 5].map(|id| votes(&groups, id)), [5, 0, 5, 5, 0]);
        let leader = wanted_leader(&groups[&GroupId(16)], &groups, &table, WRITERS_LEVEL);
        assert!(leader.is_some_and(|leader| ![2, 5].contains(&leader.0)));
        table.drained.clear();
        settle(&table, &mut groups, |_| true);
        assert_eq!(spread(&groups, &table, 4, false), [3, 3]);
    }

    #[test]
    fn too_few_fit_members_change_nothing() {
        let (table, mut groups) = (table(1..=5), groups(&[4]));
        settle(&table, &mut groups, |_| true);
        let health = |member: NodeId| if member.0 < 3 { Health::Up } else { Health::Lost };
        assert_eq!(next_placement(&table, &groups, health, |_| true), None);
    }

    #[test]
    fn a_drained_member_votes_if_there_are_too_few_others() {
        let (mut table, mut groups) = (table(1..=4), groups(&[4, 4]));
        settle(&table, &mut groups, |_| true);
        table.drained.extend([NodeId(1), NodeId(2)]);
        settle(&table, &mut groups, |_| true);
        let is_led_well = |group: &FoundedGroup| {
            group.placement.len() == 3
                && wanted_leader(group, &groups, &table, WRITERS_LEVEL)
                    .is_some_and(|leader| leader.0 > 2)
        };
        assert!(groups.values().all(is_led_well), "{groups:?}");
    }

    #[test]
    fn members_that_a_new_leader_has_not_heard_keep_their_votes_and_get_no_others() {
        let (table, mut groups) = (table(1..=5), groups(&[4; 8]));
        settle(&table, &mut groups, |member| member.0 != 5);
        let unclear = |member: NodeId| if member.0 == 1 { Health::Up } else { Health::Unclear };
        assert_eq!(next_placement(&table, &groups, unclear, |_| true), None);
        let up = |_| Health::Up;
        assert!(next_placement(&table, &groups, up, |_| true).is_some());
        assert_eq!(next_placement(&table, &groups, up, |_| false), None, "no group is steady");
    }

    #[test]
    fn after_a_voter_was_removed_the_others_go_on_until_another_is_chosen() {
        let (five, mut groups) = (table(1..=5), groups(&[4]));
        settle(&five, &mut groups, |_| true);
        let group = &groups[&GroupId(16)];
        let lost = group.placement[1].0;
        let four = table((1..=5).filter(|id| *id != lost));
        assert_eq!(table_of(group, &four).voters.len(), 2);
        let others = table((1..=5).filter(|id| !group.placement.contains(&NodeId(*id))));
        assert_eq!(table_of(group, &others), others, "none of its members is left");
    }

    /// Gives the first groups a share, and the others none.
    fn share(groups: &mut GroupTable, shares: u64) {
        for (rank, group) in (0..).zip(groups.values_mut()) {
            group.duty = if rank < shares { Duty::Share } else { Duty::Idle };
        }
    }

    fn leaders_of_shares(table: &MemberTable, groups: &GroupTable) -> BTreeSet<NodeId> {
        let shares = groups.values().filter(|group| group.duty == Duty::Share);
        shares.filter_map(|group| wanted_leader(group, groups, table, WRITERS_LEVEL)).collect()
    }

    #[test]
    fn three_members_lead_one_group_of_tables_each_though_others_were_founded_between() {
        let (table, groups) = (table(1..=3), groups(&[4, 5, 4, 4]));
        let leaders = |level| -> BTreeSet<NodeId> {
            let of_tables = groups.values().filter(|group| group.kind == 4);
            of_tables.filter_map(|group| wanted_leader(group, &groups, &table, level)).collect()
        };
        assert_eq!([WRITERS_LEVEL - 1, WRITERS_LEVEL].map(|level| leaders(level).len()), [2, 3]);
    }

    #[test]
    fn three_members_lead_one_share_each_whatever_the_numbers_of_the_groups() {
        let (table, mut groups) = (table(1..=3), groups(&[8; 4]));
        share(&mut groups, 4);
        groups.get_mut(&GroupId(17)).expect("it exists").duty = Duty::Idle;
        assert_eq!(leaders_of_shares(&table, &groups), table.voters);
    }

    proptest! {
        #[test]
        fn groups_follow_the_factor_and_stay_level(members in 5_u64..10, count in 1_usize..12) {
            use ReplicationFactor::{Five, Three};
            let (mut table, mut groups) = (table(1..=members), groups(&vec![4; count]));
            for factor in [Three, Five, Three] {
                table.replication_factor = factor;
                settle(&table, &mut groups, |_| true);
                for group in groups.values() {
                    prop_assert_eq!(table_of(group, &table).voters.len(), factor.voters());
                }
                let [fewest, most] = spread(&groups, &table, 4, false);
                prop_assert!(most <= fewest + 1);
            }
        }

        #[test]
        #[ignore = "processes"]
        fn each_member_leads_one_share_as_the_cluster_grows_and_shrinks(
            sizes in proptest::collection::vec(4_u64..13, 1..5),
        ) {
            let mut groups = groups(&[8; 12]);
            for members in sizes {
                let mut table = table(1..=12);
                table.drained.extend((members + 1..=12).map(NodeId));
                share(&mut groups, members);
                settle(&table, &mut groups, |_| true);
                prop_assert_eq!(leaders_of_shares(&table, &groups).len() as u64, members);
            }
        }

        #[test]
        #[ignore = "processes"]
        fn votes_and_leaders_of_each_kind_end_up_level(
            members in 4_u64..9,
            kinds in proptest::collection::vec(3_u8..5, 1..24),
            lost in 1_u64..9,
        ) {
            let (table, mut groups) = (table(1..=members), groups(&kinds));
            settle(&table, &mut groups, |_| true);
            if members > 4 {
                settle(&table, &mut groups, |member| member.0 != lost);
            }
            settle(&table, &mut groups, |_| true);
            for kind in kinds {
                let [fewest, most] = spread(&groups, &table, kind, false);
                prop_assert!(most <= fewest + 1);
                let [_, most] = spread(&groups, &table, kind, true);
                let all = groups.values().filter(|group| group.kind == kind).count();
                prop_assert!(most <= all.div_ceil(members as usize) + 1);
            }
        }
    }
}
