//! Large transactions over several groups, and members that stop in the middle of them.

use crate::client::{Client, addition, row};
use crate::cluster::{Cluster, FIRST, SECOND, STORAGES, three_groups};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{ShrunkThresholds, Threshold};
use sql_rows::limits::{SHORT_RETENTION, STAGES_LEVEL, STAGES_MAX};
use sql_rows::{Command, Commit, Intent, StageCommand, StageEntry, Staged, StagedKey};
use sql_transactions::{Bulk, NewStorages};
use std::sync::Arc;
use table_tasks::{
    Attempts, Blocker, Ending, SnapshotUse, Staging, Unstaged, WaitReason, leader_tasks,
};

const ROWS: u32 = 3;

pub(crate) fn tiny() -> ShrunkThresholds {
    ShrunkThresholds::new(&[(Threshold::StagedKeys, 2), (Threshold::FoldedKeys, 2)].into())
}

/// Three groups with some rows each, which have the number 0.
fn cluster() -> (Cluster, Vec<Bytes>) {
    let (mut cluster, _) = three_groups();
    cluster.raise_rules(STAGES_LEVEL);
    let of_storage = |storage: u32| (10..10 + ROWS).map(move |number| row(storage, number));
    (cluster, STORAGES.into_iter().flat_map(of_storage).collect())
}

pub(crate) async fn staging_of(client: &Client, rows: &[Bytes]) -> Staging {
    ingestion_of(client, rows, &[]).await
}

/// Adds one to each row, and says that the transaction has created the `new` storages.
pub(crate) async fn ingestion_of(client: &Client, rows: &[Bytes], new: &[u32]) -> Staging {
    let numbers = client.read(rows).await;
    let staged = |write: sql_rows::Write| {
        let intent = Intent::Put(write.value.expect("it adds"));
        StagedKey { key: write.key, since: Some(numbers.0), intent }
    };
    let keys: Vec<StagedKey> = addition(rows, &numbers).writes.into_iter().map(staged).collect();
    let new_storages = NewStorages { numbers: new.to_vec(), since: numbers.0 };
    let bulk = Bulk { keys: Arc::new(keys), ranges: Vec::new(), new_storages };
    Staging::new(&*client.host, bulk, Arc::default())
}

pub(crate) async fn commit(client: &Client, mut staging: Staging) -> Ending {
    let Client { host, tables } = client;
    let attempts = Attempts::new(host.random());
    loop {
        let blocker = match tables.stage(host, &attempts, &mut staging).await {
            Ok(()) => {
                match tables.commit_staged(host, &attempts, &mut staging, &Commit::default()).await
                {
                    Ok(ending) => return ending,
                    Err(blocker) => blocker,
                }
            }
            Err(Unstaged::Ended(ending)) => return ending,
            Err(Unstaged::Blocked(blocker)) => blocker,
        };
        if let Blocker::Stage(stage) = blocker {
            tables.settle(&**host, WaitReason::Staged(stage)).await.expect("the groups answer");
        }
    }
}

pub(crate) fn stages(cluster: &mut Cluster) -> usize {
    let of_group = |number| cluster.reader(GroupId(FIRST.0 + number)).stages().unwrap().len();
    (0..3).map(of_group).sum()
}

#[test]
#[ignore = "slow"]
fn a_staged_transaction_is_there_whole_or_not_at_all_wherever_its_member_stops() {
    let _tiny = tiny();
    for events in 0.. {
        let (mut cluster, rows) = cluster();
        let (client, other) = (Client::of(&cluster, 1), Client::of(&cluster, 2));
        let staging = cluster.run(staging_of(&client, &rows));
        cluster.lose_orphans(events % 2 == 0);
        let mut ending = None;
        let is_over = cluster.run_for(events, async {
            ending = Some(commit(&client, staging).await);
            client.host.pause(SECOND / 2).await;
        });
        cluster.kill_all();
        let (_, seen) = cluster.run(other.read(&rows));
        assert!(seen == [1; 9] || seen == [0; 9] && ending.is_none(), "{events}: {seen:?}");
        if is_over.is_some() {
            assert!(matches!(ending, Some(Ending::Committed(_))) && events > 20, "{ending:?}");
            assert_eq!(stages(&mut cluster), 0, "its own member folds");
            return;
        }
        // Either a writer or the leader ends what is left.
        let added = u64::from(events % 3 == 0);
        (0..added).for_each(|_| _ = cluster.run(other.add(&rows)));
        let (host, tables) = (cluster.host(0), Arc::default());
        let tasks = leader_tasks(&host, &tables, |_| None, None);
        tasks.into_iter().for_each(|task| drop(cluster.begin(task)));
        cluster.pass(20 * SECOND);
        assert_eq!(stages(&mut cluster), 0, "{events}");
        assert_eq!(cluster.run(other.read(&rows)).1, [seen[0] + added; 9]);
    }
}

#[test]
fn a_writer_waits_for_a_living_stage_however_long_it_stays_open() {
    let (mut cluster, rows) = cluster();
    let (client, other) = (Client::of(&cluster, 1), Client::of(&cluster, 2));
    let mut staging = cluster.run(staging_of(&client, &rows));
    let staged = cluster.run(client.tables.stage(&client.host, &Attempts::new(1), &mut staging));
    assert!(staged.is_ok());
    let first = [rows[0].clone()];
    drop(cluster.begin(async move { other.add(&first).await }));
    cluster.pass(100 * SECOND);
    assert!(matches!(cluster.run(commit(&client, staging)), Ending::Committed(_)));
    cluster.pass(SECOND);
    assert_eq!(cluster.run(client.read(&rows[..2])).1, [2, 1]);
}

#[test]
fn a_stage_that_is_dropped_is_discarded_at_once() {
    let (mut cluster, rows) = cluster();
    let client = Client::of(&cluster, 1);
    let mut staging = cluster.run(staging_of(&client, &rows));
    let staged = cluster.run(client.tables.stage(&client.host, &Attempts::new(1), &mut staging));
    assert!(staged.is_ok() && stages(&mut cluster) == 3);
    drop(staging);
    cluster.pass(SECOND);
    assert_eq!((stages(&mut cluster), cluster.run(client.read(&rows)).1), (0, vec![0; 9]));
}

#[test]
fn of_two_stages_with_the_same_rows_one_commits() {
    let _tiny = tiny();
    let (mut cluster, rows) = cluster();
    let clients = [1, 2].map(|member| Client::of(&cluster, member));
    let stagings = clients.each_ref().map(|client| cluster.run(staging_of(client, &rows)));
    let commits = clients.iter().zip(stagings).map(|(client, staging)| commit(client, staging));
    let endings = cluster.run(tasks::join::all(commits));
    assert_eq!(endings.iter().filter(|ending| **ending == Ending::Conflict).count(), 1);
    assert_eq!(cluster.run(clients[0].read(&rows)).1, [1; 9]);
}

#[test]
fn rows_move_once_their_stage_is_folded() {
    let _tiny = tiny();
    let (mut cluster, rows) = cluster();
    let (client, mover) = (Client::of(&cluster, 1), Client::of(&cluster, 2));
    let mut staging = cluster.run(staging_of(&client, &rows));
    let staged = cluster.run(client.tables.stage(&client.host, &Attempts::new(1), &mut staging));
    assert!(staged.is_ok());
    let route = |cluster: &mut Cluster| {
        cluster.run(client.snapshot());
        client.tables.routes().expect("it has read").of(&rows[8])
    };
    let before = route(&mut cluster);
    drop(cluster.begin(async move { mover.move_to(FIRST.0, &STORAGES[2..]).await }));
    cluster.pass(5 * SECOND);
    assert_eq!(route(&mut cluster), before);
    assert!(matches!(cluster.run(commit(&client, staging)), Ending::Committed(_)));
    cluster.pass(5 * SECOND);
    assert_ne!(route(&mut cluster), before);
    assert_eq!(cluster.run(client.read(&rows)).1, [1; 9]);
}

/// The stages wait for the horizon, which would wait for the hold of the DELETE.
#[test]
fn a_delete_that_finds_no_place_on_a_short_disk_gives_up_its_hold() {
    let (mut cluster, rows) = cluster();
    let client = Client::of(&cluster, 1);
    cluster.begin_member(&client, 1);
    let (at, _) = cluster.run(client.read(&rows));
    let deletion = |key| StagedKey { key, since: None, intent: Intent::Delete };
    cluster.fill_disks();
    for transaction in 0..STAGES_MAX as u128 {
        let keys = vec![deletion(row(STORAGES[0], 100 + transaction as u32))];
        let entry =
            StageEntry { transaction, number: 0, began: 0, reserver: 0, ends_pledge: false, keys };
        cluster.enter(FIRST, Command::Stage(StageCommand::Add(entry)));
        let stage = Some(Staged { transaction, entries: 1 });
        cluster.enter(FIRST, Command::Commit(Commit { stage, ..Commit::default() }));
    }
    let mut used = SnapshotUse::new(&client.tables, 7);
    used.set(&*client.host, Some(at));
    used.set_frees_space(true);
    let keys = Arc::new(vec![deletion(rows[0].clone())]);
    let bulk = Bulk { keys, ranges: Vec::new(), new_storages: NewStorages::default() };
    let staging = Staging::new(&*client.host, bulk, Arc::default());
    let waited = cluster.run(client.host.within(SHORT_RETENTION, commit(&client, staging)));
    assert!(waited.is_none() && stages(&mut cluster) == STAGES_MAX);
    assert_eq!(cluster.reader(FIRST).oldest_hold(), Ok(None));
}
