//! `quorate member shrink`: drains and removes members in turn, until so many remain.
//!
//! Each step begins with the list of members that a majority has confirmed. So an interrupted run
//! continues when it is repeated, and success means that all removals have committed.

use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::Member;
use etcd_api::quorate::shards_client::ShardsClient;

use crate::command_error::CommandError;
use crate::replication::factor_of;
use crate::target_cluster::TargetCluster;
use crate::{members, shard_lists};

/// How long a step is repeated, as while a group has an election or adopts the last change.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);

/// Returns the names of the remaining members. `tell` hears of each step.
pub async fn shrink(
    cluster: TargetCluster<'_>,
    to: usize,
    tell: impl Fn(String),
) -> Result<Vec<String>, CommandError> {
    let mut endpoints = cluster.endpoints.to_vec();
    loop {
        let asked = TargetCluster { endpoints: &endpoints, ..cluster };
        let mut members = retry(async || current_members(asked).await).await?;
        members.sort_by(|one, other| rank(one).cmp(&rank(other)));
        let Some(leaving) = members.get(to..).and_then(<[Member]>::last) else {
            return Ok(members.iter().map(title).collect());
        };
        // The given endpoints may be those of the members that leave.
        let staying = members[..to].iter().flat_map(|member| member.client_ur_ls.clone());
        let known: Vec<String> = staying.filter(|url| !endpoints.contains(url)).collect();
        endpoints.extend(known);
        let cluster = TargetCluster { endpoints: &endpoints, ..cluster };
        check_remaining(cluster, &members[..to]).await?;
        let (id, name) = (format!("{:x}", leaving.id), title(leaving));
        if !leaving.is_learner && !leaving.name.is_empty() {
            tell(format!("draining {name}"));
            drain(cluster, leaving.id).await?;
        }
        retry(async || {
            let is_listed = current_members(cluster).await?.iter().any(|it| it.id == leaving.id);
            if is_listed { members::remove(cluster, &id).await } else { Ok(()) }
        })
        .await?;
        tell(format!("removed {name}"));
    }
}

async fn current_members(cluster: TargetCluster<'_>) -> Result<Vec<Member>, CommandError> {
    let listed = cluster.contact().await?.client.members_now().await;
    listed
        .map_err(|error| CommandError::Unreachable(format!("no majority lists the nodes: {error}")))
}

/// The remaining members take all data, so they must be voters that are up and not drained.
async fn check_remaining(
    cluster: TargetCluster<'_>,
    remaining: &[Member],
) -> Result<(), CommandError> {
    retry(async || {
        let mut client = ShardsClient::new(cluster.channel().await?);
        let described =
            shard_lists::describe(&mut client).await.map_err(CommandError::Unreachable)?;
        let factor = factor_of(&described);
        if factor > crate::replication::DEFAULT_FACTOR && remaining.len() < factor {
            return Ok(Err(format!("the replication factor is {factor}: run quorate replicas 3")));
        }
        let voters = described.groups.first().map_or(&[][..], |core| &core.voters);
        let report = crate::status_report::collect(cluster.access, cluster.endpoints).await;
        let report = report.map_err(CommandError::Unreachable)?;
        for member in remaining {
            let name = title(member);
            if described.drained.contains(&member.id) {
                return Ok(Err(format!("{name} is drained: run quorate drain {name} --end")));
            }
            let id = format!("{:x}", member.id);
            let is_up = report.members.iter().any(|status| status.id == id && status.answered());
            if !voters.contains(&member.id) || !is_up {
                let why = format!("{name} would remain, but it is down or does not vote");
                return Err(CommandError::Refused(why));
            }
        }
        Ok(Ok(()))
    })
    .await?
    .map_err(CommandError::Refused)
}

/// Waits for as long as copying the member's groups takes.
async fn drain(cluster: TargetCluster<'_>, id: u64) -> Result<(), CommandError> {
    let (access, endpoints, name) = (cluster.access, cluster.endpoints, format!("{id:x}"));
    let begin = async || shard_lists::begin_draining(access, endpoints, &name).await;
    retry(async || begin().await.map_err(CommandError::Unreachable)).await?;
    let describe = async || {
        let mut client = ShardsClient::new(cluster.channel().await?);
        let described = shard_lists::describe(&mut client).await;
        let described = described.map_err(CommandError::Unreachable)?;
        match described.groups.iter().find(|group| group.leader == 0) {
            Some(group) => {
                Err(CommandError::Unreachable(format!("group {} has no leader", group.id)))
            }
            None => Ok(described),
        }
    };
    while shard_lists::votes_left(&retry(&describe).await?, id).is_none() {
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

async fn retry<T>(step: impl AsyncFn() -> Result<T, CommandError>) -> Result<T, CommandError> {
    let give_up = Instant::now() + RETRY_TIMEOUT;
    loop {
        match step().await {
            Err(error) if Instant::now() < give_up && is_temporary(&error) => {}
            ended => return ended,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn is_temporary(error: &CommandError) -> bool {
    const SOON: [&str; 3] = ["unhealthy cluster", "not enough started", "would remain"];
    match error {
        CommandError::Refused(why) => SOON.iter().any(|soon| why.contains(soon)),
        _ => true,
    }
}

/// Those that never started and learners are the last, and then `n10` comes after `n9`.
fn rank(member: &Member) -> (bool, bool, Option<u64>, &str) {
    let stem = member.name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let number = member.name[stem.len()..].parse().ok();
    (member.name.is_empty(), member.is_learner, number, &member.name)
}

fn title(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_numbers_leave_first() {
        let named = |name: &str| Member { name: name.to_owned(), ..Member::default() };
        let mut members = ["db-10", "", "db-9", "main", "db-0"].map(named);
        members.sort_by(|one, other| rank(one).cmp(&rank(other)));
        assert_eq!(members.map(|member| member.name), ["main", "db-0", "db-9", "db-10", ""]);
    }
}
