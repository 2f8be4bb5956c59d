//! Whether the other members can spare a damaged one: without it, each of its groups has a majority
//! that votes, and a voter whose state is sound. Then every committed entry has a copy elsewhere.
//!
//! Of two damaged members, at most one counts on the other: before a member discards its state, it
//! asks while it is down, and gives no report itself. A member with a damaged log reports no vote.

use crate::NodeHandle;
use crate::clients::tls::CertificateRotation;
use crate::peers::ask_health;
use crate::storage::damage::FileKind;
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use clocks::{GroupId, NodeId};
use peer::{GroupHealth, HealthQuestion, HealthReport};
use replica::GroupStatus;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Time limit for the core to report its status; shorter than that of a handshake.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for a member to be reached and to answer.
const REPORTED_WITHIN: Duration = Duration::from_secs(4);

/// The report of this member.
pub(crate) async fn health_of(node: &NodeHandle) -> Result<HealthReport, String> {
    let status = node.status(STATUS_TIMEOUT).await.map_err(|error| error.to_string())?;
    let member = node.member_id();
    // It may start again at any moment, and then cuts its log.
    let has_whole_log = node.meters().damage.first(FileKind::Log).is_none();
    let health = |group: GroupStatus| {
        let voters = group.membership_settled.then_some(group.membership.voters);
        let voters = voters.unwrap_or_default();
        let votes = voters.contains(&member) && !group.is_recovering && has_whole_log;
        GroupHealth { group: group.group, votes, voters }
    };
    // The thread of the log answers, and must not wait for the engine.
    let reading = node.clone();
    let has_copy = tokio::task::spawn_blocking(move || reading.has_leaderless_copy());
    let is_sound = has_copy.await.unwrap_or(false) && node.meters().damage.is_state_sound();
    // A parked group sends no snapshot.
    let is_sound = is_sound && node.meters().panics.parked_groups().is_empty();
    let is_sound = is_sound && !node.is_stopping();
    Ok(HealthReport { member, is_sound, groups: status.groups.into_iter().map(health).collect() })
}

/// How a member reaches the others.
#[derive(Clone)]
pub(crate) struct Others {
    pub(crate) own: NodeId,
    cluster: u64,
    tls: Option<Arc<CertificateRotation>>,
}

/// The reports of the members that have answered.
pub(super) struct Reports {
    own: NodeId,
    of: BTreeMap<NodeId, HealthReport>,
}

impl Others {
    pub(crate) fn of(
        identity: &DirectoryIdentity,
        tls: Option<Arc<CertificateRotation>>,
    ) -> Others {
        Others { own: identity.node, cluster: identity.cluster, tls }
    }

    /// Asks all of these members but this one.
    pub(super) async fn reports(&self, members: Vec<KnownMember>) -> Reports {
        let question = HealthQuestion { cluster_id: self.cluster };
        let mut asking = JoinSet::new();
        for member in members.into_iter().filter(|member| member.id != self.own) {
            let tls = self.tls.clone();
            asking.spawn(async move {
                let asked = ask_health(tls.as_deref(), &member.address, question);
                timeout(REPORTED_WITHIN, asked).await.ok()?.ok()
            });
        }
        let reports = asking.join_all().await.into_iter().flatten();
        let reports = reports.filter(|report| report.member != self.own);
        Reports { own: self.own, of: reports.map(|report| (report.member, report)).collect() }
    }
}

impl Reports {
    pub(super) fn has_sound_member(&self) -> bool {
        self.of.values().any(|report| report.is_sound)
    }

    /// Why the others cannot spare this member, if they cannot.
    pub(super) fn objection(&self) -> Option<String> {
        if !self.has_sound_member() {
            return Some("no other node reports a sound replica".to_owned());
        }
        let all = || self.of.values().flat_map(|report| &report.groups);
        let groups: BTreeSet<GroupId> = all().map(|health| health.group).collect();
        let needy = groups.into_iter().find(|group| {
            let known = all().filter(|health| health.group == *group && !health.voters.is_empty());
            let mut known = known.peekable();
            known.peek().is_none() || known.any(|health| self.is_needed(health))
        });
        needy.map(|group| format!("group {group} lacks a majority or a sound replica without it"))
    }

    fn is_needed(&self, known: &GroupHealth) -> bool {
        let votes = |report: &&HealthReport| {
            report.groups.iter().any(|health| health.group == known.group && health.votes)
        };
        let voting = known.voters.iter().filter_map(|voter| self.of.get(voter)).filter(votes);
        let is_served = voting.clone().count() > known.voters.len() / 2
            && voting.clone().any(|report| report.is_sound);
        known.voters.contains(&self.own) && !is_served
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member that votes in a group with these voters, if it is one.
    fn report(member: u64, voters: &[u64]) -> HealthReport {
        let (votes, group) = (voters.contains(&member), GroupId(16));
        let voters = voters.iter().copied().map(NodeId).collect();
        let groups = vec![GroupHealth { group, votes, voters }];
        HealthReport { member: NodeId(member), is_sound: true, groups }
    }

    fn spares_first(reports: impl IntoIterator<Item = HealthReport>) -> bool {
        let of = reports.into_iter().map(|report| (report.member, report)).collect();
        Reports { own: NodeId(1), of }.objection().is_none()
    }

    #[test]
    fn a_member_is_spared_only_beside_a_majority_that_votes() {
        let three = [1, 2, 3];
        assert!(spares_first([report(2, &three), report(3, &three)]));
        assert!(!spares_first([]), "a single node");
        assert!(!spares_first([report(2, &[1, 2])]), "one of two");
        assert!(!spares_first([report(2, &three)]), "another one is down");
        assert!(!spares_first([report(2, &three), report(4, &three)]), "4 has no copy");
        let mut copying = report(3, &three);
        copying.groups[0].votes = false;
        assert!(!spares_first([report(2, &three), copying]));
        assert!(!spares_first([report(2, &[]), report(3, &[])]), "its voters are unknown");
        assert!(spares_first([report(2, &[2, 3, 4])]), "it is not in that group");
    }

    #[test]
    fn one_of_the_voters_must_be_sound() {
        let three = [1, 2, 3];
        let damaged = |member| HealthReport { is_sound: false, ..report(member, &three) };
        assert!(spares_first([damaged(2), report(3, &three)]));
        assert!(!spares_first([damaged(2), damaged(3), report(4, &three)]));
    }
}
