//! Shares partitions out among the members of a group: evenly and with as few moves as possible, or
//! by ranges.

use std::collections::{BTreeMap, BTreeSet};

/// How a group shares its partitions out, by Kafka's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    #[default]
    Uniform,
    /// A member gets the same numbers of all topics that have as many partitions, so that it can
    /// join their records.
    Range,
}

impl Assignor {
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    pub(crate) fn share_out(self, topics: &Topics, members: &[Share<'_>]) -> Vec<Partitions> {
        match self {
            Assignor::Uniform => share_out(topics, members),
            Assignor::Range => share_ranges(topics, members),
        }
    }
}

/// Partitions by topic id and index.
pub type Partitions = BTreeSet<(u128, i32)>;

/// The topics of a group by their names: id and number of partitions.
pub(crate) type Topics = BTreeMap<String, (u128, i32)>;

/// Returns the id and the number of partitions of a topic.
pub type FindTopic<'a> = &'a dyn Fn(&str) -> Option<(u128, i32)>;

/// Passes over all topics at most. Each makes the shares more equal.
const PASSES_MAX: usize = 8;

/// What one member subscribes to, and what it has.
pub(crate) struct Share<'a> {
    /// Ranges are in the order of these.
    pub(crate) name: &'a str,
    pub(crate) topics: &'a BTreeSet<String>,
    pub(crate) has: &'a Partitions,
}

/// The members' partitions in their order. Each partition goes to one subscriber of its topic.
fn share_out(topics: &Topics, members: &[Share<'_>]) -> Vec<Partitions> {
    let mut shares = vec![Partitions::new(); members.len()];
    let mut taken = Partitions::new();
    for (share, member) in shares.iter_mut().zip(members) {
        let known = member.topics.iter().filter_map(|name| topics.get(name));
        for (id, count) in known {
            let has = member.has.range((*id, 0)..(*id, *count));
            share.extend(has.filter(|partition| taken.insert(**partition)));
        }
    }
    let subscribers: Vec<(u128, i32, Vec<usize>)> = topics
        .iter()
        .map(|(name, (id, count))| {
            let subscribes = |at: &usize| members[*at].topics.contains(name);
            (*id, *count, (0..members.len()).filter(subscribes).collect())
        })
        .collect();
    for (id, count, subscribers) in &subscribers {
        let mut by_load: BTreeSet<(usize, usize)> =
            subscribers.iter().map(|at| (shares[*at].len(), *at)).collect();
        for partition in (0..*count).map(|index| (*id, index)).filter(|one| !taken.contains(one)) {
            let Some((load, at)) = by_load.pop_first() else { break };
            shares[at].insert(partition);
            by_load.insert((load + 1, at));
        }
    }
    for _ in 0..PASSES_MAX {
        let moved = subscribers.iter().map(|(id, _, members)| level(*id, members, &mut shares));
        if moved.sum::<usize>() == 0 {
            break;
        }
    }
    shares
}

/// Each subscriber of a topic gets a range of its partitions; the first ones get one more if there
/// is a rest.
fn share_ranges(topics: &Topics, members: &[Share<'_>]) -> Vec<Partitions> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    order.sort_by_key(|at| members[*at].name);
    let mut shares = vec![Partitions::new(); members.len()];
    for (name, (id, count)) in topics {
        let subscribes = |at: &&usize| members[**at].topics.contains(name);
        let subscribers: Vec<usize> = order.iter().filter(subscribes).copied().collect();
        let mut first = 0;
        for (at, left) in subscribers.iter().zip((1..=subscribers.len() as i32).rev()) {
            let next = first + (count - first + left - 1) / left;
            shares[*at].extend((first..next).map(|index| (*id, index)));
            first = next;
        }
    }
    shares
}

/// Moves partitions of one topic from members with many partitions to those with few. Returns how
/// many have moved.
fn level(topic: u128, subscribers: &[usize], shares: &mut [Partitions]) -> usize {
    let of_topic = (topic, 0)..=(topic, i32::MAX);
    let mut by_load: BTreeSet<(usize, usize)> =
        subscribers.iter().map(|at| (shares[*at].len(), *at)).collect();
    let has_some = |(_, at): &&(usize, usize)| shares[*at].range(of_topic.clone()).next().is_some();
    let mut donors: BTreeSet<(usize, usize)> = by_load.iter().filter(has_some).copied().collect();
    let mut moved = 0;
    while let (Some(&(most, from)), Some(&(least, to))) = (donors.last(), by_load.first()) {
        if most < least + 2 {
            break;
        }
        let partition = shares[from].range(of_topic.clone()).next_back().copied();
        let partition = partition.expect("a donor has one");
        shares[from].remove(&partition);
        shares[to].insert(partition);
        for (old, new, at) in [(most, most - 1, from), (least, least + 1, to)] {
            by_load.remove(&(old, at));
            donors.remove(&(old, at));
            by_load.insert((new, at));
            if shares[at].range(of_topic.clone()).next().is_some() {
                donors.insert((new, at));
            }
        }
        moved += 1;
    }
    moved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn assign(topics: &Topics, members: &[(BTreeSet<String>, Partitions)]) -> Vec<Partitions> {
        let members = members.iter().map(|(topics, has)| Share { name: "", topics, has });
        share_out(topics, &members.collect::<Vec<_>>())
    }

    #[test]
    fn a_new_member_takes_only_its_share() {
        let topics = Topics::from([("a".to_owned(), (1, 7)), ("b".to_owned(), (2, 2))]);
        let alone = assign(&topics, &[(names(&["a", "b"]), Partitions::new())]);
        assert_eq!(alone[0].len(), 9);
        let both = |has: &[Partitions]| -> Vec<(BTreeSet<String>, Partitions)> {
            has.iter().map(|has| (names(&["a", "b"]), has.clone())).collect()
        };
        let two = assign(&topics, &both(&[alone[0].clone(), Partitions::new()]));
        assert_eq!((two[0].len(), two[1].len()), (5, 4));
        assert!(two[0].is_subset(&alone[0]));
        let three = assign(&topics, &both(&[two[0].clone(), two[1].clone(), Partitions::new()]));
        assert!(three.iter().all(|share| share.len() == 3));
        assert!(three[0].is_subset(&two[0]) && three[1].is_subset(&two[1]));
    }

    #[test]
    fn ranges_give_a_member_the_same_numbers_of_all_topics() {
        let topics = ["a", "b", "c"].map(str::to_owned).into_iter().zip([(1, 7), (2, 7), (3, 2)]);
        let (all, none) = (names(&["a", "b", "c"]), Partitions::new());
        let share = |name| Share { name, topics: &all, has: &none };
        let shares = share_ranges(&topics.collect(), &["z", "a", "m"].map(share));
        let of = |at: usize, topic: u128| -> Vec<i32> {
            shares[at].range((topic, 0)..=(topic, i32::MAX)).map(|(_, index)| *index).collect()
        };
        for topic in [1, 2] {
            assert_eq!([1, 2, 0].map(|at| of(at, topic)), [vec![0, 1, 2], vec![3, 4], vec![5, 6]]);
        }
        assert_eq!([1, 2, 0].map(|at| of(at, 3)), [vec![0], vec![1], vec![]]);
    }

    #[test]
    fn only_subscribers_get_a_topic() {
        let topics = Topics::from([("a".to_owned(), (1, 4)), ("b".to_owned(), (2, 4))]);
        let some = Partitions::from([(1, 0), (2, 0), (2, 9)]);
        let members = [(names(&["a"]), some.clone()), (names(&["a", "b"]), Partitions::new())];
        let shares = assign(&topics, &members);
        assert_eq!((shares[0].len(), shares[1].len()), (4, 4));
        assert!(shares[0].iter().all(|(topic, _)| *topic == 1));
    }

    /// Random topics, and members that have random partitions.
    #[test]
    fn each_partition_has_one_owner_and_shares_are_even() {
        let mut seed = 7_u64;
        let mut random = |below: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) % below
        };
        for _ in 0..300 {
            let topics: Topics = (0..1 + random(4))
                .map(|id| (format!("t{id}"), (u128::from(id), random(20) as i32)))
                .collect();
            let all: BTreeSet<String> = topics.keys().cloned().collect();
            let members: Vec<(BTreeSet<String>, Partitions)> = (0..1 + random(5))
                .map(|_| {
                    let has = (0..random(30)).map(|_| (random(6).into(), random(25) as i32));
                    (all.clone(), has.collect())
                })
                .collect();
            let shares = assign(&topics, &members);
            let total = topics.values().map(|(_, count)| *count as usize).sum::<usize>();
            let union: Partitions = shares.iter().flatten().copied().collect();
            let loads: Vec<usize> = shares.iter().map(BTreeSet::len).collect();
            assert_eq!((loads.iter().sum::<usize>(), union.len()), (total, total));
            assert!(
                loads.iter().max() <= loads.iter().map(|load| load + 1).min().as_ref(),
                "{loads:?}"
            );
        }
    }
}
