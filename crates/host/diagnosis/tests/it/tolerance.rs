//! How many failures a cluster survives.

use crate::cluster::{Cluster, TOPICS, id};
use diagnosis::Progress;

/// Five members with a letter for the rack of each, and so many voters for the topics.
fn five(factor: usize, voters: usize, racks: &str) -> Cluster {
    (1..=5).fold(Cluster::of(5), |cluster, number| {
        let progress = if number <= voters { Progress::CaughtUp } else { Progress::NoCopy };
        cluster
            .report(number, |report| report.replication_factor = Some(factor))
            .report(number, |report| report.rack = racks.chars().nth(number - 1).map(String::from))
            .group(number, TOPICS, |group| group.voters = (1..=voters).map(id).collect())
            .progress(number, TOPICS, progress)
    })
}

#[test]
fn the_weakest_group_and_the_fullest_racks_decide() {
    for (cluster, expected) in [
        (Cluster::of(1), "0 nodes"),
        (Cluster::of(3), "1 node"),
        (Cluster::of(3).down(3), "0 nodes"),
        (Cluster::of(3).available(3), "0 nodes; limited by w or r of an active-active database"),
        (
            five(3, 3, ""),
            "1 node; replication factor 3; to survive 2 with all data, run quorate replicas 5",
        ),
        (five(5, 3, ""), "1 node; replication factor 5"),
        (five(5, 5, "").progress(5, TOPICS, Progress::Behind), "1 node; replication factor 5"),
        (five(5, 5, "abcd"), "2 nodes; replication factor 5"),
        (five(5, 5, "abcde"), "2 nodes or 2 racks; replication factor 5"),
        (five(5, 5, "aabbc"), "2 nodes or 1 rack; replication factor 5"),
        (five(5, 5, "aaabc"), "2 nodes or 0 racks; replication factor 5"),
        (five(5, 5, "aabbc").down(5), "1 node or 0 racks; replication factor 5"),
    ] {
        let said = cluster.diagnosis().tolerance.map(|tolerance| tolerance.to_string());
        assert_eq!(said, Some(format!("survives the loss of {expected}")));
    }
}

#[test]
fn nothing_is_promised_without_all_reports_or_without_a_majority() {
    assert_eq!(Cluster::of(3).old(1).diagnosis().tolerance, None);
    let stopped = Cluster::of(5).down(1).down(2).progress(3, TOPICS, Progress::Unconfirmed);
    assert_eq!(stopped.diagnosis().tolerance, None);
}
