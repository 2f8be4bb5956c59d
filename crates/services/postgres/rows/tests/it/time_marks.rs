//! The clock that a group has had at a wall time.

use crate::support::{Group, key, write};
use sql_rows::{Command, Past, Timestamp};

/// A group with one commit for each of these times.
fn group_with(level: u32, times: &[u64]) -> Group {
    let mut group = Group::of_level(level);
    for wall_ms in times {
        group.wall_ms = *wall_ms;
        group.commit(vec![], vec![write(&key("t001"), Some(1))]);
    }
    group
}

fn clocks<const N: usize>(group: &Group, times: [u64; N]) -> [Result<u64, Past>; N] {
    times.map(|wall_ms| match group.reader().past(wall_ms).unwrap() {
        Past::Present(mark) | Past::Earlier(mark) => Ok(mark.clock.0),
        other => Err(other),
    })
}

#[test]
fn a_time_has_no_later_commit_even_if_a_clock_lags() {
    let group = group_with(8, &[100, 1_000, 1_004, 300, 5_000]);
    let expected = [Err(Past::BeforeMarks), Ok(1), Ok(1), Ok(4), Ok(4), Ok(5)];
    for member in [group.copied(), group.restarted(), group] {
        assert_eq!(clocks(&member, [109, 110, 1_009, 1_010, 5_009, 5_010]), expected);
        assert_eq!([4_999, 5_000].map(|time| member.reader().has_passed(time)), [true, false]);
    }
    assert_eq!(clocks(&group_with(7, &[100, 200]), [150]), [Err(Past::BeforeMarks)]);
}

#[test]
fn a_time_before_the_horizon_stays_unreadable_when_its_marks_are_collected() {
    let mut group = group_with(8, &Vec::from_iter((1..=20).map(|second| second * 1_000)));
    group.enter(&Command::MoveHorizon(Timestamp(15)));
    let expected = [Err(Past::Collected), Err(Past::Collected), Ok(15)];
    assert_eq!(clocks(&group, [2_500, 14_500, 15_500]), expected);
    let records = group.records();
    group.collect();
    assert_eq!(records - group.records(), 15 + 14 + 14, "lists, versions and marks");
    assert_eq!(clocks(&group, [2_500, 14_500, 15_500]), expected);
}
