//! The lag of each copy.

use crate::cluster::{Cluster, TOPICS, id};
use diagnosis::AVAILABLE;

fn lags(cluster: &Cluster, service: &str) -> Vec<Option<u64>> {
    let groups = cluster.diagnosis().groups;
    let group = groups.into_iter().find(|group| group.service == service).expect("it is listed");
    group.members.iter().map(|member| member.lag).collect()
}

#[test]
fn a_copy_lacks_what_it_has_not_applied_or_not_synced() {
    let cluster = Cluster::of(3).group(3, TOPICS, |group| group.applied = 40);
    let cluster = cluster.group(2, TOPICS, |group| group.synced = [(id(1), 90)].into());
    assert_eq!(lags(&cluster, "topics"), [Some(10), Some(0), Some(60)]);
    assert_eq!(lags(&cluster, "keys"), [Some(0); 3]);
}

#[test]
fn only_the_leader_can_tell_the_lag_of_a_silent_member() {
    let cluster = Cluster::of(3).down(3);
    let cluster = cluster.group(2, TOPICS, |group| group.synced = [(id(3), 70)].into());
    assert_eq!(lags(&cluster, "topics"), [Some(0), Some(0), Some(30)]);
    assert_eq!(lags(&cluster, "keys"), [Some(0), Some(0), None]);
}

#[test]
fn members_without_a_copy_have_no_lag() {
    assert_eq!(lags(&Cluster::of(5), "topics").len(), 3);
    assert_eq!(lags(&Cluster::of(5), "keys").len(), 5);
}

#[test]
fn a_copy_of_available_databases_lacks_what_any_other_one_has() {
    let changes = |a, b| [("a".to_owned(), a), ("b".to_owned(), b)].into();
    let cluster = Cluster::of(4).available(1).down(4);
    let cluster = cluster.copy(1, |copy| copy.changes = changes(7, 1));
    let cluster = cluster.copy(2, |copy| copy.changes = changes(5, 4));
    assert_eq!(lags(&cluster, AVAILABLE), [Some(3), Some(2), Some(11), None]);
}

#[test]
fn the_leader_of_the_latest_term_counts() {
    let cluster = Cluster::of(3).group(3, TOPICS, |group| {
        (group.term, group.leader) = (4, Some(id(3)));
    });
    assert_eq!(cluster.diagnosis().groups[1].leader.as_deref(), Some("n3"));
}
