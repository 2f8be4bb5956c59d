//! Plan: spreads the ranges evenly over a number of groups, with the fewest moves.
//!
//! The groups that have the most keep the most: they stay in use, and they get the larger shares.
//! Each keeps its lowest ranges. So only ranges move that some group has too many of.

use clocks::GroupId;
use cluster::RANGES;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Where each range is to be. `owners` says where it is; it is empty at first. `shares` of the
/// `groups` get ranges.
pub(crate) fn plan(
    owners: &[GroupId],
    groups: &[GroupId],
    shares: usize,
) -> Box<[GroupId; RANGES]> {
    assert!((1..=groups.len()).contains(&shares), "the groups are founded first");
    let mut used = groups.to_vec();
    used.sort_by_key(|group| (Reverse(owners.iter().filter(|one| *one == group).count()), *group));
    used.truncate(shares);
    let share = |rank: usize| RANGES / shares + usize::from(rank < RANGES % shares);
    let mut room: BTreeMap<GroupId, usize> =
        used.iter().enumerate().map(|(rank, group)| (*group, share(rank))).collect();
    let mut stays = |range: usize| {
        let owner = owners.get(range)?;
        let room = room.get_mut(owner).filter(|room| **room > 0)?;
        *room -= 1;
        Some(*owner)
    };
    let kept: [Option<GroupId>; RANGES] = std::array::from_fn(&mut stays);
    let mut free = room.into_iter().flat_map(|(group, room)| std::iter::repeat_n(group, room));
    Box::new(kept.map(|kept| kept.or_else(|| free.next()).expect("the shares add up")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn groups(count: u32) -> Vec<GroupId> {
        (16..16 + count).map(GroupId).collect()
    }

    fn held(owners: &[GroupId], group: GroupId) -> usize {
        owners.iter().filter(|one| **one == group).count()
    }

    fn moves(before: &[GroupId], after: &[GroupId]) -> usize {
        before.iter().zip(after).filter(|(before, after)| before != after).count()
    }

    #[test]
    fn a_fourth_group_takes_a_quarter_and_gives_it_back() {
        let three = plan(&[], &groups(3), 3);
        assert!(three.is_sorted());
        let four = plan(&three[..], &groups(4), 4);
        assert_eq!((held(&four[..], GroupId(19)), moves(&three[..], &four[..])), (64, 64));
        assert_eq!(plan(&four[..], &groups(4), 3), three);
    }

    proptest! {
        /// Compared with all choices of groups, and of those that get one range more.
        #[test]
        fn no_even_spread_needs_fewer_moves(
            owners in proptest::collection::vec((16_u32..21).prop_map(GroupId), RANGES),
            shares in 1_usize..=6,
        ) {
            let (all, small) = (groups(6), RANGES / shares);
            let planned = plan(&owners, &all, shares);
            let sizes = all.iter().map(|group| held(&planned[..], *group)).filter(|size| *size > 0);
            prop_assert!(sizes.clone().all(|size| size == small || size == small + 1));
            prop_assert_eq!(sizes.count(), shares);
            let choices = (0..3_u32.pow(6)).map(|choice| -> Vec<usize> {
                let size = |at| [0, small, small + 1][(choice / 3_u32.pow(at) % 3) as usize];
                (0..6).map(size).collect()
            });
            let is_even = |sizes: &Vec<usize>| {
                sizes.iter().sum::<usize>() == RANGES
                    && sizes.iter().filter(|size| **size > 0).count() == shares
            };
            let owned: Vec<usize> = all.iter().map(|group| held(&owners, *group)).collect();
            let needs = |sizes: Vec<usize>| -> usize {
                owned.iter().zip(sizes).map(|(owned, size)| owned.saturating_sub(size)).sum()
            };
            let fewest = choices.filter(is_even).map(needs).min();
            prop_assert_eq!(Some(moves(&owners, &planned[..])), fewest);
        }
    }
}
