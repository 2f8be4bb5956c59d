//! Rows that move by themselves to groups with less to keep.

use crate::client::{Client, addition, row, storage};
use crate::cluster::{Cluster, FIRST, SECOND};
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use sql_rows::limits::{MOVES_LEVEL, STAGES_LEVEL};
use sql_transactions::{Route, RowSnapshot};
use std::sync::Arc;
use std::time::Duration;
use table_tasks::{Ending, Families, SpreadLimits, leader_tasks};

const APART: Families = |_| Some([20, 30, 40].map(|storage| [storage].into()).to_vec());
const RELATED: Families = |_| Some(vec![[20, 30].into(), [40].into()]);
const LARGE: SpreadLimits =
    SpreadLimits { interval: SECOND, large: 100_000, moves_databases: None, busy: u64::MAX };

/// Has a client add to these rows, one after the other, with pauses of this length.
fn begin_adding(cluster: &mut Cluster, rows: Vec<Vec<Bytes>>, pause: Duration) {
    let client = Client::of(cluster, 1);
    drop(cluster.begin(async move {
        for rows in rows.iter().cycle() {
            client.add(rows).await;
            client.host.sleep(client.host.now().after(pause)).await;
        }
    }));
}

fn begin_balancing(cluster: &mut Cluster, families: Families, limits: SpreadLimits) {
    for task in leader_tasks(&cluster.host(0), &Arc::default(), families, Some(limits)) {
        drop(cluster.begin(task));
    }
}

/// The group of each row.
fn places(cluster: &mut Cluster, rows: &[Bytes]) -> Vec<GroupId> {
    let client = Client::of(cluster, 0);
    cluster.run(client.read(rows));
    let routes = client.tables.routes().expect("it has read");
    let place = |row: &Bytes| match routes.of(row) {
        Route::In(group) | Route::MovingTo(group) => group,
    };
    rows.iter().map(place).collect()
}

fn storages() -> [Bytes; 3] {
    [20, 30, 40].map(|storage| row(storage, 1))
}

#[test]
#[ignore = "slow"]
fn nothing_moves_because_its_group_is_busy() {
    let mut cluster = Cluster::new(3);
    let rows = storages();
    for row in &rows {
        begin_adding(&mut cluster, vec![vec![row.clone()]], SECOND / 100);
    }
    begin_balancing(&mut cluster, APART, LARGE);
    cluster.pass(20 * SECOND);
    assert_eq!(places(&mut cluster, &rows), [FIRST; 3]);
}

/// Gives the rows a value, or deletes them.
fn write(cluster: &mut Cluster, rows: &[Bytes], value: Option<&'static [u8]>) {
    let client = Client::of(cluster, 0);
    let mut commit = addition(rows, &cluster.run(client.read(rows)));
    commit.writes.iter_mut().for_each(|write| write.value = value.map(Bytes::from_static));
    let ending = cluster.run(client.commit(commit));
    assert!(matches!(ending, Ending::Committed(_)), "{ending:?}");
}

const VALUE: Option<&[u8]> = Some(&[0; 10_000]);

fn rows_of(storage: u32, numbers: std::ops::Range<u32>) -> Vec<Bytes> {
    numbers.map(|number| row(storage, number)).collect()
}

/// Six members that balance these rows. Groups are placed on either half of them in turn.
fn two_halves(rows: &[Bytes]) -> Cluster {
    in_halves(Cluster::new(6), rows)
}

fn in_halves(mut cluster: Cluster, rows: &[Bytes]) -> Cluster {
    write(&mut cluster, rows, VALUE);
    for number in 0..6 {
        let found = cluster::Command::FoundGroup { kind: sql_rows::CODE, wanted: 6, since: 3 };
        cluster.enter(GroupId::CONSISTENT_CORE, found);
        let placement = (1..=3).map(|at| NodeId(u64::from(number % 2 * 3 + at))).collect();
        let place = cluster::Command::PlaceGroup { id: GroupId(FIRST.0 + number), placement };
        cluster.enter(GroupId::CONSISTENT_CORE, place);
    }
    begin_balancing(&mut cluster, RELATED, LARGE);
    cluster
}

fn rows_at_home(cluster: &mut Cluster, rows: &[Bytes]) -> usize {
    places(cluster, rows).into_iter().filter(|group| *group == FIRST).count()
}

#[test]
fn a_large_family_is_split_and_then_rests_and_merges_after_a_deletion() {
    let rows = [rows_of(20, 0..30), rows_of(30, 0..10)].concat();
    let mut cluster = two_halves(&rows);
    cluster.pass(20 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows), 20);
    cluster.pass(5 * SECOND);
    let written = cluster.written().len();
    cluster.pass(10 * SECOND);
    assert_eq!(cluster.written().len(), written, "nothing is logged at rest");
    write(&mut cluster, &rows[1..39], None);
    cluster.pass(3 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows), 40);
}

#[test]
fn a_small_range_merges_beside_a_large_one_of_the_same_group() {
    let rows = rows_of(20, 0..80);
    let mut cluster = two_halves(&rows);
    cluster.pass(20 * SECOND);
    write(&mut cluster, &rows[60..], None);
    cluster.pass(3 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows[..40]), 10, "the first rows have come back");
    write(&mut cluster, &[&rows[1..10], &rows[20..30]].concat(), None);
    cluster.pass(3 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows[..40]), 0);
}

#[test]
fn a_snapshot_outlives_a_split_into_a_new_group() {
    let rows = rows_of(20, 0..20);
    let mut cluster = two_halves(&rows);
    let client = Client::of(&cluster, 1);
    while cluster.run(client.snapshot()).0.places(&storage(20)).unwrap().len() == 1 {
        assert!(cluster.written().len() < 100, "the table is not split");
        let snapshot = cluster.run(client.snapshot());
        write(&mut cluster, &rows[..1], VALUE);
        cluster.pass(3 * SECOND);
        assert!(cluster.run(client.read_in(&snapshot, &rows)).is_some());
    }
}

#[test]
fn a_dropped_table_has_no_size() {
    let (dropped, kept) = (rows_of(99, 0..40), rows_of(20, 0..8));
    let mut cluster = two_halves(&[dropped, kept.clone()].concat());
    cluster.pass(20 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &kept), kept.len());
}

#[test]
fn large_tables_stay_if_all_members_keep_all_groups() {
    let (mut cluster, rows) = (Cluster::new(5), rows_of(20, 0..40));
    write(&mut cluster, &rows, VALUE);
    begin_balancing(&mut cluster, APART, LARGE);
    cluster.pass(30 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows), rows.len());
}

#[test]
fn nothing_moves_while_a_snapshot_is_held() {
    let rows = [rows_of(20, 0..30), rows_of(30, 0..10)].concat();
    let mut cluster = in_halves(Cluster::of_level(6, STAGES_LEVEL), &rows);
    for (at, expected) in [(Some(sql_rows::Timestamp(1)), 40), (None, 20)] {
        cluster.enter(FIRST, sql_rows::Command::Hold { member: NodeId(2), at, frees_space: false });
        cluster.pass(20 * SECOND);
        assert_eq!(rows_at_home(&mut cluster, &rows), expected);
    }
}

#[test]
fn nothing_moves_before_all_members_are_upgraded() {
    let rows = [rows_of(20, 0..30), rows_of(30, 0..10)].concat();
    let mut cluster = two_halves(&rows);
    cluster.upgrade_member(2, MOVES_LEVEL - 1);
    cluster.pass(20 * SECOND);
    assert_eq!(rows_at_home(&mut cluster, &rows), 40);
}
