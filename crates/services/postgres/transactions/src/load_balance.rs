//! Load Balance: which databases move to other homes, so that the busiest node has less to do.
//!
//! The sessions of a database that has moved run at its home's leader. Those of the first group run
//! where their clients connect, which spreads their reads. So a move can also do harm, and the
//! model below decides. It plans greedily, and keeps the plan only if the busiest node gains
//! enough. A database that is too busy for any node can be split (`tenant_split`).
//!
//! Not here: counting the work, and the moves (`table_tasks`).

use clocks::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// Moves in one plan.
const MOVES_MAX: usize = 16;
/// The busiest node must lose this part of its load.
const LEAST_GAIN_PART: u64 = 10;
/// After a split, it may keep at most this part.
const SPLIT_LOAD_MAX: f64 = 0.8;

/// A move costs sessions their transparent failover, so a database with less than this part of the
/// busiest load stays.
const LEAST_LOAD_PART: u64 = 100;

/// What the sessions of one database have done at one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    pub snapshots: u64,
    pub commits: u64,
    /// Those of the snapshots that have taken stamps.
    pub wide: u64,
}

/// The work of one database.
#[derive(Clone, Debug)]
pub struct DatabaseLoad {
    pub home: GroupId,
    /// Only whole databases move.
    pub is_whole: bool,
    /// It is spread, and its sessions run at the leaders of their rows.
    pub is_routed: bool,
    pub work: BTreeMap<NodeId, Work>,
}

/// What a cluster has done in one period.
#[derive(Clone, Debug)]
pub struct LoadBalance {
    pub first: GroupId,
    pub leaders: BTreeMap<GroupId, NodeId>,
    pub databases: BTreeMap<u32, DatabaseLoad>,
}

type Loads = BTreeMap<NodeId, u64>;

/// Costs are relative CPU times, rounded from measurements of point reads and updates.
impl Work {
    /// The cost of one snapshot at the leader.
    pub const UNIT: u64 = 2;

    /// For the leader, if the session runs there.
    fn at_leader(self) -> u64 {
        Work::UNIT * self.snapshots + 4 * self.commits
    }

    /// For the leader of the first group, if the database is spread.
    fn for_stamps(self) -> u64 {
        self.commits + self.wide
    }

    /// For each leader, which has to advance its group for a wide snapshot.
    fn for_advances(self) -> u64 {
        4 * self.wide
    }

    /// For the leader and for the session's node, if they differ.
    fn apart(self) -> (u64, u64) {
        (self.snapshots + 4 * self.commits, 3 * self.snapshots + 2 * self.commits)
    }
}

impl DatabaseLoad {
    fn total(&self) -> Work {
        let sum = |count: fn(&Work) -> u64| self.work.values().map(count).sum();
        let (snapshots, commits) = (sum(|it| it.snapshots), sum(|it| it.commits));
        Work { snapshots, commits, wide: sum(|it| it.wide) }
    }
}

impl LoadBalance {
    /// The load of the busiest node, in the [units](Work::UNIT) of its work.
    #[must_use]
    pub fn busiest(&self) -> u64 {
        self.loads().into_values().max().unwrap_or(0)
    }

    /// Databases with their new homes. Empty unless that relieves the busiest node.
    #[must_use]
    pub fn plan(mut self) -> BTreeMap<u32, GroupId> {
        let before = self.busiest();
        let (mut moves, mut best) = (BTreeMap::new(), (before, BTreeMap::new()));
        while moves.len() < MOVES_MAX
            && let Some((database, to)) = self.best_move(&moves)
        {
            let load = self.databases.get_mut(&database).expect("the move is one of them");
            *load = moved(load, to, self.leaders[&to]);
            moves.insert(database, to);
            // Several nodes may be equally busy, so only a later move shows the gain.
            if self.busiest() < best.0 {
                best = (self.busiest(), moves.clone());
            }
        }
        if best.0 <= before - before / LEAST_GAIN_PART { best.1 } else { BTreeMap::new() }
    }

    /// The whole database that costs the busiest node most.
    #[must_use]
    pub fn hottest(&self) -> Option<u32> {
        let (busiest, _) = self.loads().into_iter().max_by_key(|(_, load)| *load)?;
        let there =
            |load| self.costs(load).filter(|it| it.0 == busiest).map(|it| it.1).sum::<u64>();
        let hottest = self.databases.iter().max_by_key(|(_, load)| there(load));
        hottest.filter(|(_, load)| load.is_whole).map(|(database, _)| *database)
    }

    /// One group for each node that leads any, this one first.
    #[must_use]
    pub fn groups_from(&self, home: GroupId) -> Vec<GroupId> {
        let mut nodes = BTreeSet::new();
        let all = [home].into_iter().chain(self.leaders.keys().copied());
        all.filter(|group| self.leaders.get(group).is_some_and(|it| nodes.insert(*it))).collect()
    }

    /// The load of the busiest node, if these groups had such shares of a database's work.
    #[must_use]
    pub fn busiest_after_split(&self, database: u32, groups: &[GroupId], shares: &[f64]) -> u64 {
        let (mut after, load) = (self.clone(), &self.databases[&database]);
        let part = |(group, share): (&GroupId, &f64)| {
            let (all, of) = (load.total(), |count: u64| (count as f64 * share) as u64);
            let work = Work { snapshots: of(all.snapshots), commits: of(all.commits), wide: 0 };
            (self.leaders[group], work)
        };
        let work = groups.iter().zip(shares).map(part).collect();
        let split = DatabaseLoad { home: load.home, is_whole: false, is_routed: true, work };
        after.databases.insert(database, split);
        after.busiest()
    }

    /// The load of the busiest node for each commit of a database.
    #[must_use]
    pub fn cost_of_commit(&self, database: u32) -> f64 {
        let commits = self.databases.get(&database).map_or(0, |load| load.total().commits);
        self.busiest() as f64 / commits.max(1) as f64
    }

    /// Whether a split is worth its risks.
    #[must_use]
    pub fn gains(before: f64, after: f64) -> bool {
        after <= before * SPLIT_LOAD_MAX
    }

    /// The move that evens the loads out most, if any does.
    fn best_move(&self, planned: &BTreeMap<u32, GroupId>) -> Option<(u32, GroupId)> {
        let loads = self.loads();
        let descending = |loads: Loads| {
            let mut loads: Vec<u64> = loads.into_values().collect();
            loads.sort_unstable_by(|one, other| other.cmp(one));
            loads
        };
        let (mut least, mut best) = (descending(loads.clone()), None);
        let least_load = least.first().map_or(0, |busiest| busiest / LEAST_LOAD_PART);
        let is_busy = |load| self.costs(load).map(|(_, cost)| cost).sum::<u64>() >= least_load;
        let movable = self.databases.iter().filter(|(_, load)| load.is_whole && is_busy(load));
        for (database, load) in movable.filter(|(database, _)| !planned.contains_key(database)) {
            let mut without = loads.clone();
            self.costs(load).for_each(|(node, cost)| *without.entry(node).or_default() -= cost);
            for (to, leader) in self.leaders.iter().filter(|(to, _)| **to != self.first) {
                let (mut after, there) = (without.clone(), moved(load, *to, *leader));
                self.costs(&there).for_each(|(node, cost)| *after.entry(node).or_default() += cost);
                let after = descending(after);
                if after < least && *to != load.home {
                    (least, best) = (after, Some((*database, *to)));
                }
            }
        }
        best
    }

    fn loads(&self) -> Loads {
        let mut loads: Loads = self.leaders.values().map(|leader| (*leader, 0)).collect();
        for (node, cost) in self.databases.values().flat_map(|load| self.costs(load)) {
            *loads.entry(node).or_default() += cost;
        }
        loads
    }

    /// What a database costs each node. A node may come several times.
    fn costs(&self, load: &DatabaseLoad) -> impl Iterator<Item = (NodeId, u64)> {
        let leader = self.leaders.get(&load.home).copied();
        let leader = leader.filter(|_| !load.is_routed);
        let own =
            load.work.iter().flat_map(move |(node, work)| match leader.filter(|it| it != node) {
                Some(leader) => [(leader, work.apart().0), (*node, work.apart().1)],
                None => [(*node, work.at_leader()), (*node, 0)],
            });
        let (first, all) = (self.first, load.total());
        let leaders = self.leaders.iter().filter(|_| load.is_routed);
        own.chain(leaders.map(move |(group, node)| {
            (*node, all.for_advances() + if *group == first { all.for_stamps() } else { 0 })
        }))
    }
}

/// The same work, with all sessions at the leader of another home.
fn moved(load: &DatabaseLoad, home: GroupId, leader: NodeId) -> DatabaseLoad {
    DatabaseLoad { home, is_whole: true, is_routed: false, work: [(leader, load.total())].into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITES: Work = Work { snapshots: 1_000, commits: 1_000, wide: 0 };
    const READS: Work = Work { snapshots: 1_000, commits: 0, wide: 0 };

    /// Node n leads group n. All databases are in the first one, with this work at three nodes.
    fn cluster(nodes: u32, databases: u32, work: Work) -> LoadBalance {
        let work = (1..=3).map(|node| (NodeId(node), work)).collect();
        let load = DatabaseLoad { home: GroupId(1), is_whole: true, is_routed: false, work };
        LoadBalance {
            first: GroupId(1),
            leaders: (1..=nodes).map(|node| (GroupId(node), NodeId(node.into()))).collect(),
            databases: (0..databases).map(|database| (database, load.clone())).collect(),
        }
    }

    fn after_plan(mut balance: LoadBalance) -> LoadBalance {
        for (database, to) in balance.clone().plan() {
            let there = moved(&balance.databases[&database], to, balance.leaders[&to]);
            balance.databases.insert(database, there);
        }
        balance
    }

    #[test]
    fn a_single_database_stays_since_no_move_relieves_anything() {
        assert_eq!(cluster(3, 1, WRITES).plan(), BTreeMap::new());
        assert_eq!(cluster(9, 1, READS).plan(), BTreeMap::new());
    }

    #[test]
    fn a_split_gains_only_if_most_commits_stay_in_one_group() {
        let balance = cluster(3, 1, WRITES);
        let (groups, before) = (balance.groups_from(GroupId(1)), balance.busiest() as f64);
        assert_eq!((balance.hottest(), groups.len()), (Some(0), 3));
        let gains = |shares: [f64; 3]| {
            LoadBalance::gains(before, balance.busiest_after_split(0, &groups, &shares) as f64)
        };
        assert!(gains([0.34, 0.33, 0.33]));
        assert!(!gains([1.67, 0.67, 0.67]));
    }

    #[test]
    fn tenants_spread_and_then_stay() {
        let before = cluster(3, 9, WRITES);
        let after = after_plan(before.clone());
        assert!(2 * after.busiest() <= before.busiest(), "{after:?}");
        assert_eq!(after.plan(), BTreeMap::new());
    }

    #[test]
    fn new_nodes_get_databases_although_no_single_move_lowers_the_maximum() {
        let mut balance = after_plan(cluster(3, 9, WRITES));
        let before = balance.busiest();
        balance.leaders = cluster(6, 0, WRITES).leaders;
        assert!(4 * after_plan(balance).busiest() <= 3 * before);
    }

    #[test]
    fn a_nearly_idle_database_stays_while_busy_ones_move() {
        let mut balance = cluster(3, 9, WRITES);
        let work = [(NodeId(2), Work { snapshots: 10, commits: 0, wide: 0 })].into();
        balance
            .databases
            .insert(99, DatabaseLoad { home: GroupId(1), is_whole: true, is_routed: false, work });
        let plan = balance.plan();
        assert!(!plan.is_empty() && !plan.contains_key(&99), "{plan:?}");
    }

    #[test]
    fn spread_databases_stay() {
        let mut balance = cluster(3, 9, WRITES);
        balance.databases.values_mut().for_each(|load| load.is_whole = false);
        assert_eq!(balance.plan(), BTreeMap::new());
    }
}
