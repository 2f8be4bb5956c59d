//! Snapshots that a member holds for its long transactions, and those that a client names.

use crate::client::Client;
use crate::cluster::{Cluster, FIRST, SECOND, three_groups};
use clocks::GroupId;
use sql_rows::limits::STAGES_LEVEL;
use sql_rows::{Command, Timestamp};
use std::sync::Arc;
use table_tasks::{HoldLimits, LastWaitReason, SnapshotUse, Tables};

const GROUPS: [GroupId; 3] = [FIRST, GroupId(FIRST.0 + 1), GroupId(FIRST.0 + 2)];

/// Its member holds snapshots from their fourth second on, and for twenty.
fn holder(cluster: &mut Cluster) -> Client {
    let limits = HoldLimits { retention: 10 * SECOND, longest: 20 * SECOND };
    let tables = Arc::new(Tables::default().with_holds(limits));
    let client = Client { tables, ..Client::of(cluster, 1) };
    cluster.begin_member(&client, 1);
    client
}

fn holds(cluster: &mut Cluster) -> [Option<Timestamp>; 3] {
    GROUPS.map(|group| cluster.reader(group).oldest_hold().expect("memory does not fail"))
}

fn logged(cluster: &Cluster) -> usize {
    cluster.written().iter().filter(|(_, command)| matches!(command, Command::Hold { .. })).count()
}

/// As the leaders do for a moment that has become old.
fn move_horizons(cluster: &mut Cluster, to: Timestamp) {
    GROUPS.into_iter().for_each(|group| drop(cluster.enter(group, Command::MoveHorizon(to))));
}

#[test]
fn a_snapshot_in_long_use_is_held_in_all_groups_until_it_ends() {
    let (mut cluster, rows) = three_groups();
    cluster.raise_rules(STAGES_LEVEL);
    let client = holder(&mut cluster);
    cluster.run(client.add(&rows));
    let snapshot = cluster.run(client.snapshot());
    let before = cluster.run(client.read_in(&snapshot, &rows)).expect("all groups answer");
    let mut used = SnapshotUse::new(&client.tables, 7);
    used.set(&*client.host, Some(before.0));
    let changed = cluster.run(client.add(&rows));
    cluster.pass(6 * SECOND);
    assert_eq!(holds(&mut cluster), [Some(before.0); 3]);
    assert_eq!(client.tables.oldest_hold(&*client.host).map(|held| held.session), Some(7));
    move_horizons(&mut cluster, changed);
    cluster.pass(2 * SECOND);
    assert_eq!(cluster.run(client.read_in(&snapshot, &rows)), Some(before));
    drop(used);
    cluster.pass(2 * SECOND);
    assert_eq!(holds(&mut cluster), [None; 3]);
    let so_far = logged(&cluster);
    cluster.pass(5 * SECOND);
    assert_eq!(logged(&cluster), so_far);
}

#[test]
fn short_transactions_and_older_feature_levels_log_no_hold() {
    for (level, seconds) in [(STAGES_LEVEL, 3), (STAGES_LEVEL - 1, 12)] {
        let (mut cluster, rows) = three_groups();
        cluster.raise_rules(level);
        let client = holder(&mut cluster);
        let mut used = SnapshotUse::new(&client.tables, 7);
        for _ in 0..12 / seconds {
            used.set(&*client.host, Some(cluster.run(client.read(&rows)).0));
            cluster.pass(seconds * SECOND);
            used.set(&*client.host, None);
        }
        assert_eq!(logged(&cluster), 0);
    }
}

#[test]
fn on_a_short_disk_only_the_snapshot_of_a_delete_is_renewed() {
    let (mut cluster, rows) = three_groups();
    cluster.raise_rules(STAGES_LEVEL);
    let client = Client::of(&cluster, 1);
    cluster.begin_member(&client, 1);
    let (older, _) = cluster.run(client.read(&rows));
    let mut dump = SnapshotUse::new(&client.tables, 6);
    cluster.run(dump.import(&*client.host, older));
    let at = cluster.run(client.add(&rows));
    cluster.fill_disks();
    let mut used = SnapshotUse::new(&client.tables, 7);
    used.set(&*client.host, Some(at));
    used.set_frees_space(true);
    for _ in 0..3 {
        let so_far = logged(&cluster);
        cluster.pass(sql_rows::limits::SHORT_RETENTION / 2);
        assert!(logged(&cluster) > so_far);
        assert_eq!(holds(&mut cluster), [Some(at); 3]);
    }
}

#[test]
fn an_imported_snapshot_is_held_at_once_and_not_beyond_the_limit() {
    let (mut cluster, rows) = three_groups();
    cluster.raise_rules(STAGES_LEVEL);
    let client = holder(&mut cluster);
    let (at, _) = cluster.run(client.read(&rows));
    let mut used = SnapshotUse::new(&client.tables, 7);
    cluster.run(used.import(&*client.host, at));
    assert_eq!(holds(&mut cluster), [Some(at); 3]);
    cluster.pass(22 * SECOND);
    assert_eq!(holds(&mut cluster), [None; 3]);
}

#[test]
fn a_named_snapshot_is_read_at_another_member_unless_it_is_too_old_or_in_the_future() {
    let (mut cluster, rows) = three_groups();
    let [exporter, importer] = [0, 1].map(|member| Client::of(&cluster, member));
    let before = cluster.run(exporter.read(&rows));
    let changed = cluster.run(exporter.add(&rows));
    let met = LastWaitReason::default();
    let read_at = |cluster: &mut Cluster, at| {
        cluster.run(importer.tables.read_at(&importer.host, at, &met)).expect("the groups answer")
    };
    let snapshot = (read_at(&mut cluster, before.0).expect("it is young"), met.clone());
    assert_eq!(cluster.run(importer.read_in(&snapshot, &rows)).as_ref(), Some(&before));
    let written = cluster.written().len();
    assert!(read_at(&mut cluster, Timestamp(changed.0 + 1)).is_none());
    assert_eq!(cluster.written().len(), written, "no clock has moved");
    move_horizons(&mut cluster, changed);
    assert!(read_at(&mut cluster, before.0).is_none());
}
