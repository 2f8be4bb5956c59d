//! Groups lose the ends of their logs amid transactions, stages and moves, and are repaired.
//!
//! In each of its storages, a transaction raises a counter and adds a row of its own. So it is
//! whole if it has all of its rows or none, and lacks nothing that it has read if the counters
//! equal the numbers of rows.

use crate::client::{Client, addition, row, storage};
use crate::cluster::{Cluster, FIRST, Fate, SECOND};
use crate::commits::command;
use crate::stages::{commit, ingestion_of, staging_of, tiny};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Assertions, Bug, plant};
use sql_rows::limits::{ABANDONED_STORAGES, REPAIR_LEVEL, STAGED_KEYS};
use sql_rows::{Command, RepairCommand};
use sql_transactions::RowSnapshot;
use std::collections::BTreeSet;
use std::time::Duration;
use table_tasks::{
    Ending, Findings, LastWaitReason, Repair, RepairError, RepairOptions, TornTransactions,
};
use tasks::Pending;

/// The first three lie in one group each, and the others in the first group.
const STORAGES: [u32; 5] = [20, 30, 40, 50, 60];
/// The last one is unused at first.
const GROUPS: [GroupId; 4] = [FIRST, GroupId(17), GroupId(18), GroupId(19)];
/// The first group has not given out this storage, nor later ones.
const UNUSED: u32 = 70;
const SEEDS: u64 = 60;
/// Rows move to a group that comes into use after the end of a lost log.
const NEW_GROUP_SEEDS: [u64; 2] = [73, 615];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Moves {
    None,
    Some,
    /// One storage moves again and again.
    Restless,
}

struct World {
    cluster: Cluster,
    random: u64,
    /// The storages of each transaction. Its rows have its number, from 1 on.
    transactions: Vec<Vec<u32>>,
    /// The storages that have begun to move.
    moved: BTreeSet<u32>,
    /// A second move can remove old versions before their time.
    has_moved_twice: bool,
}

async fn repair(client: Client, torn: TornTransactions) -> Option<Findings> {
    coordinator(&client, torn).run().await.expect("all groups answer")
}

/// It cannot read logs.
fn coordinator(client: &Client, torn: TornTransactions) -> Repair<'_> {
    Repair {
        host: &*client.host,
        options: RepairOptions { torn, ..RepairOptions::default() },
        unused_storages: |_| Ok(std::iter::once(UNUSED..u32::MAX).collect()),
        catalog: None,
        end_sessions: &|| Box::pin(async { Ok(()) }),
        read_log: &|_, _| Box::pin(async { Vec::new() }),
    }
}

impl World {
    fn new(seed: u64) -> World {
        let cluster = Cluster::of_level(2, REPAIR_LEVEL);
        let mut world = World {
            cluster,
            random: seed,
            transactions: Vec::new(),
            moved: BTreeSet::new(),
            has_moved_twice: false,
        };
        world.add(&STORAGES);
        world.cluster.spread(&STORAGES[..3]);
        let found = cluster::Command::FoundGroup { kind: sql_rows::CODE, wanted: 4, since: 4 };
        world.cluster.enter(GroupId::CONSISTENT_CORE, found);
        world.add(&STORAGES);
        world
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random = self.random.wrapping_add(1).wrapping_mul(6_364_136_223_846_793_005);
        (self.random >> 33) as usize % limit
    }

    fn client(&mut self) -> Client {
        let member = self.below(2);
        Client::of(&self.cluster, member)
    }

    fn next_rows(&mut self, storages: &[u32]) -> Vec<Bytes> {
        self.transactions.push(storages.to_vec());
        let number = self.transactions.len() as u32;
        storages.iter().flat_map(|storage| [row(*storage, 0), row(*storage, number)]).collect()
    }

    fn add(&mut self, storages: &[u32]) {
        let (client, rows) = (self.client(), self.next_rows(storages));
        self.cluster.run(client.add(&rows));
        self.cluster.pass(SECOND);
    }

    /// Begins a transaction or a move, and lets a moment pass.
    fn act(&mut self, moves: Moves) {
        let (client, kind) = (self.client(), self.below(8));
        let mut storages: Vec<u32> = (0..2).map(|_| STORAGES[self.below(5)]).collect();
        if moves == Moves::Restless && kind > 3 {
            // A move takes longer than most pauses.
            self.cluster.pass(SECOND / 4);
            storages[0] = STORAGES[3];
        }
        if (kind < 2 && moves != Moves::None) || (kind > 5 && moves == Moves::Restless) {
            self.has_moved_twice |= !self.moved.insert(storages[0]);
            let (spans, to) = ([storage(storages[0])], Some(GROUPS[self.below(4)].0));
            self.cluster
                .begin(async move { client.tables.move_rows(&*client.host, &spans, to).await });
        } else {
            storages.sort_unstable();
            storages.dedup();
            let rows = self.next_rows(&storages);
            self.cluster.begin(async move {
                match kind {
                    2 => commit(&client, staging_of(&client, &rows).await).await,
                    _ => client.commit(addition(&rows, &client.read(&rows).await)).await,
                }
            });
        }
        let longest = [4, 4, 30, 90][self.below(4)];
        let pause = Duration::from_millis(1 + self.below(longest) as u64);
        self.cluster.pass(pause);
    }

    fn revive(&mut self, group: GroupId, entries: usize) {
        self.cluster.restore(group, entries);
        self.cluster.enter(group, Command::Repair(RepairCommand::Revived));
    }

    /// Some coordinators die, and then two work at once.
    fn repair(&mut self, torn: TornTransactions) -> Findings {
        for _ in 0..self.below(4) {
            let (client, events) = (self.client(), self.below(200));
            self.cluster.run_for(events, repair(client, torn));
        }
        let (competitor, client) = (self.client(), self.client());
        let competitor = self.cluster.begin(repair(competitor, torn));
        let lead = Duration::from_millis(self.below(30) as u64);
        self.cluster.pass(lead);
        self.cluster.run(repair(client, torn));
        let findings = self.cluster.run(competitor).expect("a group was revived");
        // Each entry is followed by a step of the collection.
        for group in GROUPS.repeat(4) {
            self.cluster.enter(group, Command::Forget(Vec::new()));
        }
        findings
    }

    /// Which transactions exist, or what is torn.
    fn audit(&mut self) -> Result<Vec<bool>, String> {
        let (client, count) = (self.client(), self.transactions.len());
        let (mut found, mut torn) = (vec![0; count], None);
        for storage in STORAGES {
            let rows: Vec<Bytes> = (0..=count as u32).map(|number| row(storage, number)).collect();
            let (_, numbers) = self.cluster.run(client.read(&rows));
            let counted =
                self.cluster.run(client.snapshot()).0.count(storage).expect("it is readable");
            assert_eq!(counted.rows, numbers.iter().filter(|number| **number > 0).count() as u64);
            if numbers[0] != numbers[1..].iter().sum::<u64>() {
                torn = Some(format!("storage {storage} has {numbers:?}"));
            }
            found.iter_mut().zip(&numbers[1..]).for_each(|(found, one)| *found += *one as usize);
        }
        let exists = |(found, storages): (usize, &Vec<u32>)| match found {
            0 => Ok(false),
            _ if found == storages.len() => Ok(true),
            _ => Err(format!("a transaction has {found} of its rows in {storages:?}")),
        };
        torn.map_or_else(|| found.into_iter().zip(&self.transactions).map(exists).collect(), Err)
    }
}

fn run(seed: u64) -> Result<Findings, String> {
    let (_tiny, mut world) = (tiny(), World::new(seed));
    let moves = [Moves::None, Moves::Some, Moves::Restless, Moves::Some][seed as usize % 4];
    let (acts, lacks_history) = (if moves == Moves::Restless { 24 } else { 8 }, seed % 5 == 4);
    let (mut ends, first) = (Vec::new(), world.below(4));
    for group in (first..=first + world.below(3)).map(|place| GROUPS[place % 4]) {
        (0..=world.below(8)).for_each(|_| world.act(moves));
        ends.push((group, world.cluster.entries(group).saturating_sub(world.below(2)).max(2)));
    }
    (0..world.below(acts)).for_each(|_| world.act(moves));
    world.cluster.kill_all();
    for group in GROUPS.into_iter().filter(|_| lacks_history) {
        let clock = world.cluster.reader(group).clock();
        world.cluster.enter(group, Command::MoveHorizon(clock));
    }
    ends.into_iter().for_each(|(group, entries)| world.revive(group, entries));
    if world.below(4) == 0 {
        // Recovery meets what the revived groups hold.
        world.cluster.begin_member(&Client::of(&world.cluster, 0), 0);
        world.cluster.pass(5 * SECOND);
        world.cluster.kill_all();
    }
    let findings = world.repair(TornTransactions::RollBack);
    assert!(!findings.is_torn || lacks_history || world.has_moved_twice, "all versions were there");
    // All rows can be written and moved again.
    world.add(&STORAGES);
    let (client, to) = (world.client(), GROUPS[world.below(4)]);
    let before = world.audit();
    world.cluster.run(client.move_to(to.0, &STORAGES));
    assert_eq!(world.audit(), before);
    if !findings.is_torn && !before?[0] {
        return Err("a transaction that all replicas had is gone".to_owned());
    }
    Ok(findings)
}

#[test]
#[ignore = "slow"]
fn transactions_are_whole_after_a_repair_unless_it_says_otherwise() {
    let (mut rolled_back, mut torn) = (0, 0);
    for seed in (0..SEEDS).chain(NEW_GROUP_SEEDS) {
        println!("seed {seed}");
        let findings = run(seed).expect("the repair has reported no tear");
        rolled_back += u64::from(findings.discarded_commits > 0);
        torn += u64::from(findings.is_torn);
    }
    assert!(rolled_back > SEEDS / 4 && torn > 0);
}

#[test]
fn planted_bugs_of_the_comparison_are_caught() {
    for (bug, seed) in [(Bug::RevivedPartsIgnored, 11), (Bug::LostMoveIgnored, 257)] {
        assert!(run(seed).is_ok());
        let _planted = plant(Some(bug), Assertions::On);
        // Later seeds step in if a change has given this one another course.
        assert!((seed..seed + 1_000).any(|seed| run(seed).is_err()), "{bug:?} is not caught");
    }
}

/// The second group loses a transaction in these storages, and then the first one commits another.
fn after_losing(storages: &[u32]) -> World {
    let mut world = World::new(0);
    let entries = world.cluster.entries(GROUPS[1]);
    world.add(storages);
    world.add(&[50]);
    world.revive(GROUPS[1], entries);
    world
}

#[test]
fn other_groups_keep_their_commits_if_nothing_is_torn() {
    let mut world = after_losing(&[30]);
    assert_eq!(world.repair(TornTransactions::RollBack), Findings::default());
    assert_eq!(world.audit(), Ok(vec![true, true, false, true]));
}

#[test]
fn a_group_without_rows_loses_nothing() {
    let mut world = World::new(0);
    world.revive(GROUPS[3], world.cluster.entries(GROUPS[3]));
    assert_eq!(world.repair(TornTransactions::RollBack), Findings::default());
}

#[test]
fn a_rollback_reports_what_it_discards() {
    let mut world = after_losing(&[20, 30]);
    let client = world.client();
    let closed = world.cluster.run(client.tables.read(&client.host, &LastWaitReason::default()));
    assert!(closed.is_err_and(|why| why.contains("quorate revive")));
    let findings = world.repair(TornTransactions::RollBack);
    assert_eq!(findings.discarded_commits, 2);
    assert_eq!(findings.discarded_writes, [(20, 2), (50, 2)].into());
    assert_eq!(world.audit(), Ok(vec![true, true, false, false]));
}

/// The second group loses the first of these transactions. Returns the writes of healthy commits
/// that the forecast finds, and checks that the repair stops exactly if there are any.
fn healthy_writes(transactions: &[&[u32]]) -> Vec<(u32, u64)> {
    let mut world = World::new(0);
    let (client, entries) = (world.client(), world.cluster.entries(GROUPS[1]));
    transactions.iter().for_each(|storages| world.add(storages));
    world.revive(GROUPS[1], entries);
    let logs = world.cluster.log_reader();
    let read_log = |group, from| -> Pending<_> { Box::pin(std::future::ready(logs(group, from))) };
    let repair = Repair { read_log: &read_log, ..coordinator(&client, TornTransactions::Ask) };
    let before = GROUPS.map(|group| world.cluster.entries(group));
    let forecast = world.cluster.run(repair.forecast(&client.host.engine(), &BTreeSet::new()));
    let forecast = forecast.expect("all groups answer").expect("a group was revived");
    assert_eq!(GROUPS.map(|group| world.cluster.entries(group)), before, "it changes nothing");
    let findings = match world.cluster.run(repair.run()) {
        Err(RepairError::NeedsChoice(found)) => {
            assert!(forecast.healthy_commits > 0 && *found == forecast);
            world.repair(TornTransactions::RollBack)
        }
        ended => {
            assert_eq!(forecast.healthy_commits, 0);
            ended.expect("all groups answer").expect("a group was revived")
        }
    };
    assert_eq!(findings, forecast.findings);
    forecast.healthy_writes.into_iter().collect()
}

#[test]
fn a_repair_asks_only_before_it_discards_commits_of_healthy_groups() {
    assert_eq!(healthy_writes(&[&[30], &[50]]), [], "nothing is torn");
    assert_eq!(healthy_writes(&[&[20, 30], &[30, 40], &[20, 30, 40]]), [], "all are torn");
    assert_eq!(healthy_writes(&[&[20, 30], &[50]]), [(50, 2)]);
    let between = healthy_writes(&[&[20, 30], &[20], &[40, 50], &[20, 30, 40]]);
    assert_eq!(between, [(20, 2), (40, 2), (50, 2)]);
}

#[test]
#[ignore = "slow"]
fn a_further_loss_during_a_repair_is_repaired_or_reported() {
    for (events, group) in (0..120).step_by(3).zip(GROUPS[..3].iter().cycle()) {
        let mut world = after_losing(&[20, 30, 40]);
        let (client, entries) = (world.client(), world.cluster.entries(*group));
        world.cluster.run_for(events, repair(client, TornTransactions::RollBack));
        let logged = world.cluster.entries(*group) - entries;
        let kept = world.below(logged + 1);
        world.revive(*group, entries + kept);
        if !world.repair(TornTransactions::RollBack).is_torn {
            assert_eq!(world.audit(), Ok(vec![true, true, false, false]), "{events} events");
        }
    }
}

#[test]
fn a_tear_that_the_operator_keeps_is_reported() {
    let mut world = after_losing(&[20, 30]);
    assert!(world.repair(TornTransactions::Keep).is_torn);
    assert!(world.audit().is_err());
}

#[test]
fn a_transaction_that_has_read_discarded_rows_cannot_commit() {
    let mut world = World::new(0);
    let (client, entries) = (world.client(), world.cluster.entries(GROUPS[1]));
    world.add(&[20, 30]);
    let rows = [row(30, 0)];
    let stale = addition(&rows, &world.cluster.run(client.read(&rows)));
    world.revive(GROUPS[1], entries);
    assert!(matches!(world.cluster.run(client.commit(stale.clone())), Ending::Refused(_)));
    world.repair(TornTransactions::RollBack);
    assert!(matches!(world.cluster.run(client.commit(stale)), Ending::Refused(_)));
}

#[test]
fn a_storage_keeps_its_rows_if_the_first_group_has_lost_its_drop() {
    let keeps_rows = |torn| {
        let mut world = World::new(0);
        let (client, entries) = (world.client(), world.cluster.entries(FIRST));
        world.cluster.run(client.add(&[row(ABANDONED_STORAGES, 30)]));
        world.cluster.pass(SECOND);
        world.revive(FIRST, entries);
        world.repair(torn);
        world.audit().is_ok()
    };
    assert!(keeps_rows(TornTransactions::RollBack) && keeps_rows(TornTransactions::Keep));
    let _planted = plant(Some(Bug::RevokedDropCollected), Assertions::On);
    assert!(!keeps_rows(TornTransactions::RollBack));
}

#[test]
fn a_storage_loses_its_moved_rows_if_the_first_group_has_lost_its_creation() {
    let mut world = World::new(0);
    let (client, entries) = (world.client(), world.cluster.entries(FIRST));
    let rows: Vec<Bytes> = (0..=STAGED_KEYS as u32).map(|number| row(UNUSED, number)).collect();
    rows.chunks(500).for_each(|some| _ = world.cluster.run(client.add(some)));
    world.cluster.run(client.move_to(GROUPS[1].0, &[UNUSED, 60]));
    world.revive(FIRST, entries);
    world.repair(TornTransactions::Keep);
    let (_, numbers) = world.cluster.run(client.read(&rows));
    assert_eq!(numbers.iter().sum::<u64>(), 0);
    assert_eq!(
        world.cluster.run(client.snapshot()).0.count(UNUSED).expect("it is readable").rows,
        0
    );
    assert_eq!(world.audit(), Ok(vec![true, true]));
}

/// Trap: the rows are older than their commit, so the rollback does not reach their timestamp.
#[test]
fn a_rollback_deletes_the_rows_that_a_discarded_commit_has_published() {
    const NEW: u32 = 65;
    let (_tiny, mut world) = (tiny(), World::new(0));
    world.cluster.begin_stamps();
    let client = world.client();
    let rows: Vec<Bytes> = (0..7).map(|number| row(NEW, number)).collect();
    let mut staging = world.cluster.run(ingestion_of(&client, &rows, &[NEW]));
    let attempts = table_tasks::Attempts::new(1);
    assert!(world.cluster.run(client.tables.stage(&client.host, &attempts, &mut staging)).is_ok());
    world.add(&[20, 30]);
    let entries = world.cluster.entries(GROUPS[1]);
    world.add(&[20, 30]);
    assert!(matches!(world.cluster.run(commit(&client, staging)), Ending::Committed(_)));
    world.cluster.run(client.add(&rows[5..]));
    world.revive(GROUPS[1], entries);
    let findings = world.repair(TornTransactions::RollBack);
    assert_eq!(findings.discarded_writes.get(&NEW), Some(&7));
    let reader = world.cluster.reader(FIRST);
    let left = reader.scan(&storage(NEW), sql_rows::Direction::Ascending, 9, reader.clock());
    assert_eq!((left, reader.count(NEW)), (Ok(Vec::new()), Ok(Default::default())));
}

#[test]
fn a_group_loses_nothing_if_all_its_rows_have_left_again() {
    let mut world = World::new(0);
    let (client, entries) = (world.client(), world.cluster.entries(GROUPS[3]));
    world.cluster.run(client.move_to(GROUPS[3].0, &[50]));
    world.add(&[30, 50]);
    for group in [FIRST, GROUPS[2]] {
        world.cluster.run(client.move_to(group.0, &[50]));
    }
    world.revive(GROUPS[3], entries);
    assert!(!world.repair(TornTransactions::RollBack).is_torn);
    assert_eq!(world.audit(), Ok(vec![true; 3]));
}

#[test]
fn a_lost_decision_is_noticed_after_all_rows_have_left_its_group() {
    let (mut world, fifth) = (World::new(0), GroupId(20));
    let found = cluster::Command::FoundGroup { kind: sql_rows::CODE, wanted: 5, since: 4 };
    world.cluster.enter(GroupId::CONSISTENT_CORE, found);
    world.cluster.pass(SECOND);
    let (client, entries) = (world.client(), world.cluster.entries(GROUPS[3]));
    world.cluster.run(client.move_to(fifth.0, &[60]));
    world.cluster.run(client.move_to(GROUPS[3].0, &[50]));
    world.cluster.decide(|_, ask| match command(ask) {
        Some(Command::Resolve { .. }) => Fate::Lost,
        _ => Fate::Answered,
    });
    world.add(&[50, 60]);
    for group in [FIRST, GROUPS[2]] {
        world.cluster.run(client.move_to(group.0, &[50]));
    }
    world.revive(GROUPS[3], entries);
    assert!(!world.repair(TornTransactions::RollBack).is_torn);
    assert_eq!(world.audit(), Ok(vec![true, true, false]));
}
