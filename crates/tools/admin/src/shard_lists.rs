//! Groups of data and the members that keep them, read through the first endpoint that answers;
//! draining a member; and moving a partition of a topic.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clients::client_access::{ClientAccess, Transport};
use clients::first_answering::first_answering;
use etcd_api::quorate::shards_client::ShardsClient;
use etcd_api::quorate::{
    DescribeShardsRequest, DescribeShardsResponse, DrainRequest, MovePartitionRequest,
};
use serde::Serialize;

use crate::member_names::named;
use crate::replication::{factor_of, founded_groups};
use crate::topic_lists::{Names, plain, table};

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a member may take to hand over what it leads, and its votes.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
const DRAIN_INTERVAL: Duration = Duration::from_millis(300);

/// Members with one log and one leader. Members are shown by name, or by id if they have none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ReplicationGroup {
    pub group: u32,
    /// What it keeps: cluster, keys, topics or tables.
    pub holds: String,
    /// `None` while there is no leader.
    pub leader: Option<String>,
    pub voters: Vec<String>,
    /// Members that keep a copy and have no vote.
    pub copies: Vec<String>,
}

/// All groups, ascending.
///
/// # Errors
/// One sentence: no member answers, or it refuses.
pub async fn groups(
    access: &ClientAccess,
    endpoints: &[String],
) -> Result<Vec<ReplicationGroup>, String> {
    let (member, members) = first_answering(access, endpoints, TIMEOUT).await?;
    let mut client = ShardsClient::new(member.channel());
    let names = Names::of(members);
    let groups = describe(&mut client).await?.groups.into_iter().map(|group| ReplicationGroup {
        group: group.id,
        holds: group.holds,
        leader: (group.leader != 0).then(|| names.one(group.leader)),
        voters: names.all(&group.voters),
        copies: names.all(&group.copies),
    });
    Ok(groups.collect())
}

pub(crate) async fn describe(
    client: &mut ShardsClient<Transport>,
) -> Result<DescribeShardsResponse, String> {
    let described = client.describe_shards(DescribeShardsRequest {}).await;
    Ok(described.map_err(plain)?.into_inner())
}

/// Drains a member. Returns once it leads no group, with the number of groups that it votes in
/// because there are too few others.
///
/// # Errors
/// One sentence: there is no such member, no member answers, or it takes too long.
pub async fn drain(
    access: &ClientAccess,
    endpoints: &[String],
    member: &str,
) -> Result<usize, String> {
    let (_, members) = first_answering(access, endpoints, TIMEOUT).await?;
    if named(&members, member).is_ok() && members.len() == 1 {
        return Err(format!("{member} is the only node, so no other one can take its work"));
    }
    let (mut client, id) = begin(access, endpoints, member, false).await?;
    let begun = Instant::now();
    loop {
        let described = describe(&mut client).await?;
        if let Some(left) = votes_left(&described, id) {
            return Ok(left);
        }
        if begun.elapsed() > DRAIN_TIMEOUT {
            let seconds = DRAIN_TIMEOUT.as_secs();
            return Err(format!(
                "{member} still leads or votes after {seconds} s, and continues handing over; see \
                 quorate shards"
            ));
        }
        tokio::time::sleep(DRAIN_INTERVAL).await;
    }
}

/// Begins to drain a member, and does not wait for the end.
///
/// # Errors
/// As [`drain`].
pub async fn begin_draining(
    access: &ClientAccess,
    endpoints: &[String],
    member: &str,
) -> Result<(), String> {
    begin(access, endpoints, member, false).await.map(drop)
}

/// Lets a member take its share again.
///
/// # Errors
/// As [`drain`].
pub async fn end_draining(
    access: &ClientAccess,
    endpoints: &[String],
    member: &str,
) -> Result<(), String> {
    begin(access, endpoints, member, true).await.map(drop)
}

async fn begin(
    access: &ClientAccess,
    endpoints: &[String],
    member: &str,
    end: bool,
) -> Result<(ShardsClient<Transport>, u64), String> {
    let (contact, members) = first_answering(access, endpoints, TIMEOUT).await?;
    let id = named(&members, member).map_err(|error| error.to_string())?.id;
    let mut client = ShardsClient::new(contact.channel());
    client.drain(DrainRequest { member: id, end }).await.map_err(plain)?;
    Ok((client, id))
}

/// Moves a partition of a topic to another group, or to the one with the fewest partitions. Returns
/// the group's number once clients find the partition there.
///
/// # Errors
/// One sentence: there is no such partition or group, or no member answers.
pub async fn move_partition(
    access: &ClientAccess,
    endpoints: &[String],
    (topic, partition): (&str, u32),
    group: Option<u32>,
) -> Result<u32, String> {
    let (contact, _) = first_answering(access, endpoints, TIMEOUT).await?;
    let mut client = ShardsClient::new(contact.channel());
    let topic = topic.to_owned();
    let mut request = MovePartitionRequest { topic, partition, group: group.unwrap_or(0) };
    loop {
        let moved = client.move_partition(request.clone()).await.map_err(plain)?.into_inner();
        if moved.done {
            return Ok(moved.group);
        }
        request.group = moved.group;
    }
}

/// In how many groups a drained member votes for want of others. `None` while it still leads one,
/// or votes where others could.
pub(crate) fn votes_left(described: &DescribeShardsResponse, member: u64) -> Option<usize> {
    let groups = &described.groups;
    // The first group has all members of the cluster.
    let all: BTreeSet<u64> = groups.first()?.voters.iter().copied().collect();
    let others = all.iter().filter(|id| !described.drained.contains(id)).count();
    let votes = founded_groups(described).filter(|group| group.voters.contains(&member)).count();
    let leads = groups.iter().any(|group| group.leader == member || group.leader == 0);
    let is_done = !leads && (votes == 0 || others < factor_of(described));
    is_done.then_some(votes)
}

/// One line of JSON.
#[must_use]
pub fn to_json(groups: &[ReplicationGroup]) -> String {
    crate::topic_lists::to_json(groups)
}

/// One line for each group.
#[must_use]
pub fn show(groups: &[ReplicationGroup]) -> String {
    let mut rows = vec![["GROUP", "HOLDS", "LEADER", "VOTERS", "COPIES"].map(String::from)];
    rows.extend(groups.iter().map(|group| {
        [
            group.group.to_string(),
            group.holds.clone(),
            group.leader.clone().unwrap_or_else(|| "none".to_owned()),
            group.voters.join(","),
            group.copies.join(","),
        ]
    }));
    table(&rows)
}

/// Words of the column HOLDS, and the names that `quorate status` has for these services.
const SERVICE_NAMES: [(&str, &str); 2] = [("structures", "redis"), ("slots", "redis-cluster")];

/// The name that `quorate status` has for the service of a group that holds `holds`.
pub(crate) fn service_name(holds: &str) -> &str {
    SERVICE_NAMES.into_iter().find(|(word, _)| *word == holds).map_or(holds, |(_, name)| name)
}

/// Explains the words of the column HOLDS that differ from the services of `quorate status`.
pub fn legend(groups: &[ReplicationGroup]) -> Option<String> {
    let names = SERVICE_NAMES.into_iter();
    let shown = names.filter(|(holds, _)| groups.iter().any(|group| group.holds == *holds));
    let lines: Vec<_> =
        shown.map(|(holds, name)| format!("\n{holds}: the service {name}")).collect();
    (!lines.is_empty()).then(|| lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd_api::quorate;

    fn group(id: u32, holds: &str, leader: u64, voters: &[u64]) -> quorate::ReplicationGroup {
        let (holds, voters, copies) = (holds.to_owned(), voters.to_vec(), Vec::new());
        quorate::ReplicationGroup { id, holds, leader, voters, copies, ..Default::default() }
    }

    #[test]
    fn the_legend_names_the_services_of_status() {
        let groups = ["tables", "slots"].map(|holds| ReplicationGroup {
            group: 16,
            holds: holds.to_owned(),
            leader: None,
            voters: Vec::new(),
            copies: Vec::new(),
        });
        assert_eq!(legend(&groups[..1]), None);
        assert_eq!(legend(&groups).as_deref(), Some("\nslots: the service redis-cluster"));
    }

    #[test]
    fn a_member_is_drained_once_it_leads_nothing_and_votes_where_it_must() {
        let all = [1, 2, 3, 4, 5];
        let state = |leader, voters: &[u64], drained: &[u64]| DescribeShardsResponse {
            addresses: Vec::new(),
            replication_factor: 3,
            groups: vec![group(0, "cluster", 1, &all), group(16, "tables", leader, voters)],
            drained: drained.to_vec(),
        };
        assert_eq!(votes_left(&state(2, &[2, 3, 4], &[2]), 2), None, "it leads");
        assert_eq!(votes_left(&state(0, &[1, 3, 4], &[2]), 2), None, "it might lead next");
        assert_eq!(votes_left(&state(3, &[2, 3, 4], &[2]), 2), None, "1 or 5 can vote instead");
        assert_eq!(votes_left(&state(3, &[1, 3, 4], &[2]), 2), Some(0));
        assert_eq!(votes_left(&state(3, &[2, 3, 4], &[1, 2, 5]), 2), Some(1), "nobody else can");
    }
}
