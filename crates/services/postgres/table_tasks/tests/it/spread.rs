//! A spread database: its stamps, and its narrow and wide snapshots.

use crate::client::{Client, addition, row, storage};
use crate::cluster::{Cluster, FIRST, SECOND, STORAGES, three_groups};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::MOVES_LEVEL;
use sql_rows::{Command, Commit, ShardCommand, Timestamp, Write};
use sql_transactions::{DatabaseRows, Home, HomeState, RowSnapshot, SnapshotScope, Unready};
use std::sync::Arc;
use table_tasks::{
    ClusterSnapshot, Database, DatabaseCatalog, Ending, Groups, LastWaitReason, Tables, Touched,
};

const DATABASE: u32 = 5;
const GROUPS: [GroupId; 3] = [FIRST, GroupId(FIRST.0 + 1), GroupId(FIRST.0 + 2)];
const CATALOG: DatabaseCatalog = DatabaseCatalog {
    slot_bytes: |_, _| None,
    numbers: |_| Some(vec![DATABASE]),
    retention: |_| Some(std::time::Duration::ZERO),
    rows: |_, database| {
        let storages = STORAGES.map(|storage| storage..storage + 1).into();
        Some(DatabaseRows { database, storages, sequences: Vec::new() })
    },
    tenant_keys: |_, _| Some(Vec::new()),
};

/// Three groups with one row of the database each, and a client at each member.
pub(crate) fn spread_database() -> (Cluster, [Bytes; 3], [Client; 3]) {
    let (mut cluster, rows) = three_groups();
    cluster.begin_stamps();
    let clients = [0, 1, 2].map(|member| {
        let tables = Arc::new(Tables::default().with_databases(CATALOG));
        tables.route_spread_databases(true);
        Client { host: cluster.host(member), tables }
    });
    cluster.answer_calls(&clients[0], 0);
    let (since, _) = cluster.run(clients[0].read(&rows));
    let reads = vec![Home::watch(DATABASE, since)];
    let value = Some(Home::first(FIRST, HomeState::Spread).encode());
    let writes = vec![Write { key: Home::key(DATABASE), value }];
    commit(&mut cluster, &clients[0], Commit { reads, writes, ..Commit::default() });
    cluster.pass(SECOND);
    for client in &clients {
        cluster.run(client.snapshot_of(Groups::All));
    }
    (cluster, rows, clients)
}

impl Client {
    pub(crate) async fn open_database(&self) -> Arc<Database> {
        self.tables.open_database(&self.host, 1, DATABASE).await.expect("it can be read")
    }

    /// For a new session of the spread database.
    pub(crate) async fn snapshot_of(&self, groups: Groups) -> (ClusterSnapshot, LastWaitReason) {
        self.snapshot_in(&*self.open_database().await, groups).await
    }

    pub(crate) async fn snapshot_in(
        &self,
        database: &Database,
        groups: Groups,
    ) -> (ClusterSnapshot, LastWaitReason) {
        let met = LastWaitReason::default();
        let snapshot = self.tables.read_for(&self.host, Some(database), groups, &met).await;
        (Arc::into_inner(snapshot.expect("it can be read")).expect("nobody shares it"), met)
    }
}

fn commit(cluster: &mut Cluster, client: &Client, commit: Commit) -> Timestamp {
    match cluster.run(client.commit(commit)) {
        Ending::Committed(at) => at,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_transaction_within_one_group_logs_one_entry() {
    let (mut cluster, rows, clients) = spread_database();
    let before = cluster.written().len();
    for place in [1, 2, 1, 2] {
        let (client, own) = (&clients[place], &rows[place..=place]);
        let snapshot = cluster.run(client.snapshot_of(Groups::One(GROUPS[place])));
        let numbers = cluster.run(client.read_in(&snapshot, own)).expect("it is settled");
        commit(&mut cluster, client, addition(own, &numbers));
    }
    let groups: Vec<GroupId> = cluster.written()[before..].iter().map(|it| it.0).collect();
    assert_eq!(groups, [1, 2, 1, 2].map(|place| GROUPS[place]));
}

#[test]
fn a_narrow_snapshot_names_the_group_that_it_lacks() {
    let (mut cluster, rows, [client, ..]) = spread_database();
    let (snapshot, _) = cluster.run(client.snapshot_of(Groups::One(GROUPS[1])));
    assert_eq!(snapshot.scope(), SnapshotScope::Group(GROUPS[1].0));
    assert_eq!(snapshot.get(&rows[2]), Err(Unready::TooNarrow));
    assert_eq!(snapshot.touched(), Touched::One(GROUPS[2]));
    assert!(matches!(snapshot.get(&rows[1]), Ok(Some(_))));
    assert_eq!(snapshot.touched(), Touched::Several);
}

#[test]
fn a_narrow_snapshot_reads_no_rows_that_have_arrived_since_its_beginning() {
    let (mut cluster, rows, [client, ..]) = spread_database();
    cluster.run(client.add(&rows[2..]));
    let (snapshot, _) = cluster.run(client.snapshot_of(Groups::One(GROUPS[1])));
    cluster.run(client.move_to(GROUPS[1].0, &STORAGES[2..]));
    cluster.run(client.snapshot_of(Groups::All));
    cluster.pass(2 * SECOND);
    assert_eq!(snapshot.get(&rows[2]), Err(Unready::TooNarrow));
}

/// It would take the shared rows of the first timestamp for current.
#[test]
fn a_group_that_has_seen_no_change_of_shared_rows_has_no_narrow_snapshots() {
    let (mut cluster, _, [client, ..]) = spread_database();
    let found =
        cluster::Command::FoundGroup { kind: sql_rows::CODE, wanted: 4, since: MOVES_LEVEL };
    cluster.enter(GroupId::CONSISTENT_CORE, found);
    let new = GroupId(FIRST.0 + 3);
    cluster.run(client.move_to(new.0, &STORAGES[2..]));
    cluster.run(client.snapshot_of(Groups::All));
    let (snapshot, _) = cluster.run(client.snapshot_of(Groups::One(new)));
    assert_eq!(snapshot.scope(), SnapshotScope::Database);
}

#[test]
fn commits_follow_real_time_although_a_clock_has_passed_the_counter() {
    let (mut cluster, rows, clients) = spread_database();
    let numbers = cluster.run(clients[1].read(&rows));
    let far = Timestamp(numbers.0.0 + 100 * sql_rows::stamp_block());
    cluster.enter(GROUPS[1], Command::Advance(far));
    let [first, second] =
        [1, 2].map(|it| commit(&mut cluster, &clients[it], addition(&rows[it..=it], &numbers)));
    let (wide, _) = cluster.run(clients[0].snapshot_of(Groups::Home));
    assert!(far < first && first < second && second <= wide.timestamp());
    let later = addition(&[row(STORAGES[2], 2)], &numbers);
    assert!(commit(&mut cluster, &clients[2], later) > wide.timestamp());
}

#[test]
fn snapshots_of_a_quiet_database_log_nothing() {
    let (mut cluster, rows, clients) = spread_database();
    let mut written = Vec::new();
    for client in &clients {
        let snapshot = cluster.run(client.snapshot_of(Groups::Home));
        cluster.run(client.read_in(&snapshot, &rows));
        written.push(cluster.written().len());
    }
    assert_eq!(written, [written[0]; 3]);
}

/// The state that a new leader gives a database which is marked as whole in the first group.
fn checked_state(cluster: &mut Cluster) -> HomeState {
    cluster.begin_stamps();
    let tables = Arc::new(Tables::default().with_databases(CATALOG));
    let client = Client { host: cluster.host(0), tables };
    let (since, _) = cluster.run(client.read(&[]));
    let value = Some(Home::first(FIRST, HomeState::Whole).encode());
    let writes = vec![Write { key: Home::key(DATABASE), value }];
    let reads = vec![Home::watch(DATABASE, since)];
    commit(cluster, &client, Commit { reads, writes, ..Commit::default() });
    cluster.begin_member(&client, 0);
    cluster.pass(5 * SECOND);
    let snapshot = cluster.run(client.tables.read(&client.host, &LastWaitReason::default()));
    let home = Home::read(&snapshot.expect("all groups answer"), DATABASE);
    home.expect("it is settled").expect("it has one").state
}

#[test]
fn a_new_leader_leaves_the_copy_of_a_beginning_split_alone() {
    let (mut cluster, _) = three_groups();
    cluster.run(Client::of(&cluster, 0).move_to(FIRST.0, &STORAGES[1..]));
    let span = storage(STORAGES[0]);
    cluster.enter(GROUPS[1], Command::Shard(ShardCommand::Expect { span: span.clone(), id: 7 }));
    let before = cluster.reader(GROUPS[1]).shards().expect("it is in memory").pieces(&span);
    assert_eq!(checked_state(&mut cluster), HomeState::Whole);
    assert_eq!(cluster.reader(GROUPS[1]).shards().expect("it is in memory").pieces(&span), before);
}

#[test]
fn a_new_leader_brings_back_the_rows_of_a_whole_database() {
    let (mut cluster, _) = three_groups();
    assert_eq!(checked_state(&mut cluster), HomeState::Whole);
    let shards = cluster.reader(FIRST).shards().expect("it is in memory").clone();
    assert!(STORAGES.iter().all(|number| shards.has(&storage(*number))));
}
