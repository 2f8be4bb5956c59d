//! `quorate revive`: continues the groups that have lost their majority from their most current
//! replicas, and has the services repair what that tears.
//!
//! All nodes are asked, and the repair is foreseen, before anything changes. The command keeps no
//! state, so it can be repeated.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, Transport};
use clients::first_answering::first_answering;
use etcd_api::etcdserverpb::Member;
use etcd_api::quorate::shards_client::ShardsClient;
use etcd_api::quorate::{
    ChosenReplica, PreviewRepairRequest, RepairServicesRequest, RepairServicesResponse,
    ReplicationGroup, ReviveGroupRequest, ReviveGroupResponse,
};

use crate::shard_lists::{describe, service_name};
use crate::topic_lists::plain;

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// A preview reads the changes that a rollback would discard.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(3600);
/// A repair may rebuild all indexes.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
const TABLES: &str = "tables";
const CHOICE: &str = "run quorate revive --roll-back to discard these commits, or --keep-commits \
                      to keep them and leave transactions half applied";

/// What becomes of SQL transactions that a revived group lacks a part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TornCommits {
    /// They are rolled back, unless that discards commits of healthy groups.
    Ask,
    RollBack,
    Keep,
}

pub struct Revival<'a> {
    pub access: &'a ClientAccess,
    pub endpoints: &'a [String],
    /// `None`: all that have lost their majority.
    pub group: Option<u32>,
    pub torn: TornCommits,
    pub is_dry_run: bool,
    /// Gets each line of the report as soon as it is known.
    pub say: &'a dyn Fn(&str),
}

/// What one node knows.
struct NodeView {
    member: Member,
    groups: Vec<ReplicationGroup>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    /// It has a leader, or can elect one.
    Healthy,
    /// The node at this place has its most current replica.
    Revivable(usize),
    /// No replica is left.
    Lost,
}

struct Group {
    id: u32,
    holds: String,
    condition: Condition,
}

impl Group {
    fn keeps_tables_closed(&self) -> bool {
        self.holds == TABLES && self.is_revivable()
    }

    fn is_revivable(&self) -> bool {
        matches!(self.condition, Condition::Revivable(_))
    }
}

impl Revival<'_> {
    /// Returns once the groups have leaders and are repaired.
    ///
    /// # Errors
    /// One sentence: what is left to do.
    pub async fn run(&self) -> Result<(), String> {
        let (nodes, shown) = self.survey().await?;
        let groups = compare(&nodes);
        if let Some(id) = self.group.filter(|id| groups.iter().all(|group| group.id != *id)) {
            return Err(format!("there is no group {id}: see quorate shards"));
        }
        let hidden = self.group.map_or(Vec::new(), |id| hidden_beside(id, &groups, &shown, &nodes));
        let (chosen, others): (Vec<&Group>, Vec<&Group>) = groups.iter().partition(|group| {
            self.group.is_none_or(|id| id == group.id) || hidden.contains(&group.id)
        });
        if self.is_dry_run {
            return self.dry_run(&chosen, &groups, &nodes).await;
        }
        if self.torn == TornCommits::Ask && chosen.iter().any(|it| it.keeps_tables_closed()) {
            self.check_no_choice_is_due(&groups, &nodes).await?;
        }
        let mut has_worked = false;
        for group in &chosen {
            if let Condition::Revivable(place) = group.condition {
                self.revive(group, &nodes[place].member, &nodes).await?;
                has_worked = true;
            }
        }
        if chosen.iter().any(|group| group.holds == TABLES) {
            match listed(&others, Group::keeps_tables_closed) {
                Some(due) => (self.say)(&format!(
                    "the tables are compared and opened once {due} is revived too: run quorate \
                     revive without a group"
                )),
                None => has_worked |= self.repair(&groups).await?,
            }
        }
        if let Some(due) = listed(&others, Group::is_revivable) {
            (self.say)(&format!("still without a majority: {due}"));
        }
        if let Some(lost) = listed(&chosen, |group| group.condition == Condition::Lost) {
            return Err(format!("no node that is left has a replica of {lost}: restore a backup"));
        }
        match self.group {
            _ if has_worked => {}
            Some(id) => return Err(format!("group {id} has its majority and needs no help")),
            None => (self.say)("all groups have their majority, and no repair is due"),
        }
        Ok(())
    }

    async fn dry_run(
        &self,
        chosen: &[&Group],
        groups: &[Group],
        nodes: &[NodeView],
    ) -> Result<(), String> {
        for Group { id, holds, condition } in chosen {
            let service = service_name(holds);
            match *condition {
                Condition::Healthy => {}
                Condition::Revivable(place) => (self.say)(&format!(
                    "group {id} ({service}) would continue with the replica of {}; what only the \
                     lost nodes had would be lost",
                    nodes[place].member.name
                )),
                Condition::Lost => (self.say)(&format!(
                    "group {id} ({service}) has no replica left: restore a backup"
                )),
            }
        }
        if chosen.iter().all(|group| group.condition == Condition::Healthy) {
            (self.say)("no group needs to be revived");
        }
        if chosen.iter().any(|group| group.holds == TABLES) {
            let report = self.preview(groups, nodes).await?;
            self.say_report(&report);
            if report.needs_choice && self.torn == TornCommits::Ask {
                (self.say)(&format!("revive would stop for a choice: {CHOICE}"));
            }
        }
        (self.say)("nothing was changed");
        Ok(())
    }

    async fn check_no_choice_is_due(
        &self,
        groups: &[Group],
        nodes: &[NodeView],
    ) -> Result<(), String> {
        let report = self.preview(groups, nodes).await.map_err(|why| {
            format!(
                "nothing was changed: {why}; run quorate revive again, or choose --roll-back, \
                 which can discard commits of healthy groups, or --keep-commits"
            )
        })?;
        if !report.needs_choice {
            return Ok(());
        }
        self.say_report(&report);
        Err(format!("nothing was changed: {CHOICE}"))
    }

    /// The repair follows the last group of tables, so all of them count as revived.
    async fn preview(
        &self,
        groups: &[Group],
        nodes: &[NodeView],
    ) -> Result<RepairServicesResponse, String> {
        let replica = |group: &Group| match group.condition {
            Condition::Revivable(place) if group.holds == TABLES => {
                Some(ChosenReplica { group: group.id, member: nodes[place].member.id })
            }
            _ => None,
        };
        let revived = groups.iter().filter_map(replica).collect();
        let request = PreviewRepairRequest { repair: Some(self.repair_request(groups)), revived };
        let (node, _) = first_answering(self.access, self.endpoints, PREVIEW_TIMEOUT).await?;
        let report = ShardsClient::new(node.channel()).preview_repair(request).await;
        let report = report.map_err(|error| match error.code() {
            tonic::Code::Unimplemented => "nodes before 0.7 cannot foresee a repair".to_owned(),
            _ => format!("the repair cannot be foreseen: {}", plain(error)),
        });
        Ok(report?.into_inner())
    }

    fn repair_request(&self, groups: &[Group]) -> RepairServicesRequest {
        let lost = groups.iter().filter(|group| group.condition == Condition::Lost);
        RepairServicesRequest {
            keep_commits: self.torn == TornCommits::Keep,
            lost_groups: lost.map(|group| group.id).collect(),
            acknowledge: false,
            spare_healthy_commits: self.torn == TornCommits::Ask,
        }
    }

    fn say_report(&self, report: &RepairServicesResponse) {
        report.done.iter().for_each(|line| (self.say)(line));
        report.unrepaired.iter().for_each(|line| (self.say)(&format!("not repaired: {line}")));
    }

    /// Also returns the groups as `quorate shards` shows them.
    async fn survey(&self) -> Result<(Vec<NodeView>, Vec<ReplicationGroup>), String> {
        let (first, members) = first_answering(self.access, self.endpoints, TIMEOUT).await?;
        let shown = describe(&mut ShardsClient::new(first.channel())).await?.groups;
        let mut nodes = Vec::new();
        for member in members {
            let groups = describe(&mut self.connect(&member).await?).await?.groups;
            nodes.push(NodeView { member, groups });
        }
        Ok((nodes, shown))
    }

    async fn connect(&self, member: &Member) -> Result<ShardsClient<Transport>, String> {
        match first_answering(self.access, &member.client_ur_ls, TIMEOUT).await {
            Ok((node, _)) => Ok(ShardsClient::new(node.channel())),
            Err(_) => Err(format!(
                "{} does not answer, and may have a newer replica of a group: start it, or remove \
                 it from the cluster",
                member.name
            )),
        }
    }

    async fn revive(&self, group: &Group, at: &Member, nodes: &[NodeView]) -> Result<(), String> {
        let (id, name, mut client) = (group.id, &at.name, self.connect(at).await?);
        let compared = nodes.iter().map(|node| node.member.id).collect();
        let request = ReviveGroupRequest { group: id, compared, defers_repair: true };
        let revived = client.revive_group(request).await;
        let revived = revived.map_err(|error| format!("{name}: {}", plain(error)))?.into_inner();
        (self.say)(&format!(
            "group {id} continues with the replica of {name}, which ends at entry {}; what only \
             the lost nodes had is lost",
            revived.last_entry
        ));
        if let Some(damage) = damage(&group.holds, &revived) {
            (self.say)(&format!("not repaired: group {id}: {damage}"));
        }
        let begun = Instant::now();
        while begun.elapsed() < ELECTION_TIMEOUT {
            let groups = describe(&mut client).await?.groups;
            if groups.iter().any(|one| one.id == id && one.leader != 0) {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(format!("group {id} has no leader yet: run quorate revive again"))
    }

    /// Returns whether a repair was due.
    async fn repair(&self, groups: &[Group]) -> Result<bool, String> {
        let again = |error| format!("{}; run quorate revive again", plain(error));
        let (node, _) = first_answering(self.access, self.endpoints, REPAIR_TIMEOUT).await?;
        let mut client = ShardsClient::new(node.channel());
        let request = self.repair_request(groups);
        let report = match client.repair_services(request.clone()).await {
            Err(error) if error.code() == tonic::Code::Unimplemented => return Ok(false),
            report => report.map_err(again)?.into_inner(),
        };
        self.say_report(&report);
        // Such commits can come after the preview.
        if report.needs_choice {
            return Err(format!("the tables stay closed until you choose: {CHOICE}"));
        }
        if report.incomplete {
            return Err("the tables are open, but a rebuild or check has failed: remove its \
                        cause, such as duplicate rows, and run quorate revive again"
                .to_owned());
        }
        let request = RepairServicesRequest { acknowledge: true, ..request };
        client.repair_services(request).await.map_err(again)?;
        Ok(!report.done.is_empty() || !report.unrepaired.is_empty())
    }
}

fn listed(groups: &[&Group], is_meant: impl Fn(&Group) -> bool) -> Option<String> {
    let meant = groups.iter().filter(|group| is_meant(group));
    let names: Vec<_> =
        meant.map(|group| format!("group {} ({})", group.id, service_name(&group.holds))).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

fn compare(nodes: &[NodeView]) -> Vec<Group> {
    let all = nodes.iter().flat_map(|node| &node.groups);
    let all: BTreeSet<_> = all.map(|group| (group.id, group.holds.clone())).collect();
    all.into_iter()
        .map(|(id, holds)| Group { id, holds, condition: condition(nodes, id) })
        .collect()
}

/// The most current log has all that any survivor knows to be committed (Raft, section 5.4.1). The
/// member's id breaks ties, so that two commands at once choose the same replica.
fn condition(nodes: &[NodeView], id: u32) -> Condition {
    let replicas = nodes.iter().enumerate().filter_map(|(place, node)| {
        Some((place, node.groups.iter().find(|one| one.id == id && one.last_entry > 0)?))
    });
    let newest = replicas.max_by_key(|(place, one)| {
        let member = nodes[*place].member.id;
        (one.last_term, one.last_entry, !one.copies.contains(&member), member)
    });
    let Some((place, replica)) = newest else { return Condition::Lost };
    match has_majority(nodes, &replica.voters) && has_majority(nodes, &replica.outgoing) {
        true => Condition::Healthy,
        false => Condition::Revivable(place),
    }
}

fn has_majority(nodes: &[NodeView], voters: &[u64]) -> bool {
    let is_left = |member: &&u64| nodes.iter().any(|node| node.member.id == **member);
    voters.is_empty() || 2 * voters.iter().filter(is_left).count() > voters.len()
}

/// The groups of tables to revive with `named`: those without a majority that are `shown` with one,
/// as after a loss during a change of voters. Empty while another one is shown without a majority.
fn hidden_beside(
    named: u32,
    groups: &[Group],
    shown: &[ReplicationGroup],
    nodes: &[NodeView],
) -> Vec<u32> {
    let due = groups.iter().filter(|group| group.keeps_tables_closed()).map(|group| group.id);
    let (named, others): (Vec<u32>, Vec<u32>) = due.partition(|id| *id == named);
    let is_visible =
        |one: &ReplicationGroup| others.contains(&one.id) && !has_majority(nodes, &one.voters);
    if named.is_empty() || shown.iter().any(is_visible) { Vec::new() } else { others }
}

/// What the lost end of a group's log can mean, where no repair follows.
fn damage(holds: &str, revived: &ReviveGroupResponse) -> Option<String> {
    let text = match holds {
        TABLES if revived.fenced => return None,
        TABLES => {
            "SQL transactions may be half applied: check the data, or restore a backup. Only \
             losses after a finalized upgrade to 0.6.0 can be repaired"
        }
        "topics" => {
            let partitions = match revived.partitions.is_empty() {
                true => "none known".to_owned(),
                false => revived.partitions.join(", "),
            };
            return Some(format!(
                "Kafka records, committed offsets and parts of Kafka transactions may be missing, \
                 and offsets may be used again: restart the clients. Partitions: {partitions}"
            ));
        }
        "structures" => "the last writes to Redis keys may be missing",
        "slots" => "the last Redis Cluster writes may be missing; quorate slots lists lost ranges",
        "workflows" => "workflows may be missing or repeat activities: restart the workers",
        "files" => "S3 objects may be missing or unreadable: run quorate buckets check BUCKET",
        _ => "its last writes may be missing",
    };
    Some(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The members 1, 2, ... are left, and their logs end at these terms and indexes.
    fn of(voters: &[u64], outgoing: &[u64], ends: &[(u64, u64)]) -> Condition {
        let node = |(id, &(last_term, last_entry))| {
            let (voters, outgoing) = (voters.to_vec(), outgoing.to_vec());
            let group =
                ReplicationGroup { voters, outgoing, last_term, last_entry, ..Default::default() };
            NodeView { member: Member { id, ..Member::default() }, groups: vec![group] }
        };
        condition(&(1..).zip(ends).map(node).collect::<Vec<_>>(), 0)
    }

    #[test]
    fn the_most_current_of_two_survivors_wins() {
        let five = [1, 2, 7, 8, 9];
        assert_eq!(of(&five, &[], &[(3, 90), (3, 80), (0, 0)]), Condition::Revivable(0));
        assert_eq!(of(&five, &[], &[(3, 90), (4, 80), (0, 0)]), Condition::Revivable(1));
        assert_eq!(of(&[7, 8, 9], &[], &[(0, 0)]), Condition::Lost);
    }

    #[test]
    fn a_group_needs_a_majority_of_its_old_and_of_its_new_voters() {
        let ends = [(3, 90), (3, 80)];
        assert_eq!(of(&[1, 2, 9], &[], &ends), Condition::Healthy);
        assert_eq!(of(&[1, 2, 9], &[1, 8, 9], &ends), Condition::Revivable(0));
    }

    #[test]
    fn the_last_named_group_of_tables_takes_those_along_that_look_healthy() {
        let group = |id, holds: &str, voters: &[u64], outgoing: &[u64]| {
            let (holds, voters, outgoing) = (holds.to_owned(), voters.to_vec(), outgoing.to_vec());
            ReplicationGroup { id, holds, voters, outgoing, last_entry: 1, ..Default::default() }
        };
        let (few, enough) = (&[1, 8, 9], &[1, 2, 9]);
        let all = [
            group(16, TABLES, few, &[]),
            group(17, TABLES, few, &[]),
            group(18, TABLES, enough, few),
            group(19, "topics", enough, few),
            group(20, TABLES, enough, &[]),
        ];
        let hidden = |named, shown: &[ReplicationGroup]| {
            let member = |id| Member { id, ..Member::default() };
            let nodes = [1, 2].map(|id| NodeView { member: member(id), groups: shown.to_vec() });
            hidden_beside(named, &compare(&nodes), shown, &nodes)
        };
        assert!(hidden(16, &all).is_empty(), "group 17 is still to be named");
        assert_eq!(hidden(17, &all[1..]), [18]);
        assert!(hidden(19, &all[2..]).is_empty() && hidden(20, &all[2..]).is_empty());
    }
}
