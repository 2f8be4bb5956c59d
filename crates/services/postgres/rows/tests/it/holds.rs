//! Members that keep the horizon from passing their snapshots.

use crate::support::{Group, key, read, write};
use clocks::NodeId;
use mutants::{Assertions, Bug, plant};
use sql_rows::limits::STAGES_LEVEL;
use sql_rows::{Command, Outcome, ReadError, Refounding, Span, Timestamp};
use store::Proposable;

fn hold(member: u64, at: Option<u64>) -> Command {
    Command::Hold { member: NodeId(member), at: at.map(Timestamp), frees_space: false }
}

fn move_horizon(group: &mut Group, to: u64) -> u64 {
    group.enter(&Command::MoveHorizon(Timestamp(to)));
    group.collect();
    group.reader().horizon().0
}

/// A row with versions at 1, 2 and 3. Member 1 holds the first one since 4.
fn held() -> Group {
    let mut group = Group::of_level(STAGES_LEVEL);
    for value in 1..=3 {
        group.commit(vec![], vec![write(&key("t001"), Some(value))]);
    }
    group.enter(&hold(1, Some(1)));
    group
}

fn first_version(group: &mut Group) -> Result<bool, ReadError> {
    move_horizon(group, 3);
    let row = key("t001");
    Ok(group.reader().get(&row, Timestamp(1))? == write(&row, Some(1)).value)
}

#[test]
fn a_held_snapshot_is_read_and_its_reads_are_checked() {
    let group = held();
    for mut group in [group.copied(), group.restarted(), group] {
        assert_eq!(first_version(&mut group), Ok(true));
        let (reads, writes) = (vec![read(Span::prefix(b"u"), 1)], vec![write(&key("u001"), None)]);
        assert_eq!(group.commit(reads, writes), Outcome::Committed(Timestamp(5)));
    }
}

#[test]
fn a_horizon_that_passes_a_hold_is_noticed() {
    let _planted = plant(Some(Bug::HoldPassed), Assertions::On);
    assert_eq!(first_version(&mut held()), Err(ReadError::TooOld));
}

#[test]
fn the_oldest_hold_counts_until_it_ends_or_lapses() {
    let mut group = held();
    group.enter(&hold(2, Some(2)));
    group.enter(&hold(3, Some(3)));
    assert_eq!(move_horizon(&mut group, 3), 1);
    group.enter(&hold(3, Some(3)));
    assert_eq!(move_horizon(&mut group, 4), 2, "member 1 has not renewed its hold");
    group.enter(&hold(2, None));
    assert_eq!(move_horizon(&mut group, 6), 3, "member 3 has");
    assert_eq!(move_horizon(&mut group, 8), 8);
    assert_eq!(group.restarted().reader().oldest_hold(), Ok(None));
}

#[test]
fn a_restored_cluster_has_no_holds() {
    let mut group = held();
    assert_eq!(group.reader().oldest_hold(), Ok(Some(Timestamp(1))));
    group.refound(Refounding::default());
    assert_eq!(group.reader().oldest_hold(), Ok(None));
    assert_eq!(move_horizon(&mut group, 3), 3);
}

#[test]
fn on_a_short_disk_a_hold_can_only_end_or_serve_a_deletion() {
    let [renewal, end] = [Some(1), None].map(|at| hold(1, at).needs());
    assert_eq!((renewal.takes_space, end.takes_space), (true, false));
    let deleting = Command::Hold { member: NodeId(1), at: Some(Timestamp(1)), frees_space: true };
    assert!(!deleting.needs().takes_space);
    assert_eq!((renewal.feature_level, end.feature_level), (STAGES_LEVEL, STAGES_LEVEL));
}

#[test]
fn on_a_short_disk_tables_can_be_dropped_and_the_outbox_drains() {
    let takes_space = |storages: &[u8]| {
        let put = |storage: &u8| sql_rows::Write {
            key: vec![0, 0, 0, *storage].into(),
            value: Some("v".into()),
        };
        let writes = storages.iter().map(put).collect();
        Command::Commit(sql_rows::Commit { writes, ..Default::default() }).needs().takes_space
    };
    assert!(!takes_space(&[1, 3, 5]) && !takes_space(&[8]));
    assert!(takes_space(&[1, 3]) && takes_space(&[1, 5, 20]) && takes_space(&[6, 8]));
}
