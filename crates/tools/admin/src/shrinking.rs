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
        let members = retry(async || in_order(current_members(asked).await?, to)).await?;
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
                let why = "start the nodes that quorate status shows as down";
                Err(CommandError::Unreachable(format!("group {} has no leader: {why}", group.id)))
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
    const SOON: [&str; 4] =
        ["unhealthy cluster", "not enough started", "would remain", "has not started"];
    match error {
        CommandError::Refused(why) => SOON.iter().any(|soon| why.contains(soon)),
        _ => true,
    }
}

/// Sorts by number, so `n10` comes after `n9`. A member that has not started has no name yet. It
/// may be replacing one of those that should remain, so its host must tell its number.
fn in_order(mut members: Vec<Member>, to: usize) -> Result<Vec<Member>, CommandError> {
    let stems: Vec<String> = members.iter().map(|it| numbered(&it.name).1.to_owned()).collect();
    let rank = |member: &Member| {
        let (number, stem) =
            numbered(if member.name.is_empty() { host_label(member) } else { &member.name });
        let is_known =
            !member.name.is_empty() || !stem.is_empty() && stems.iter().any(|it| it == stem);
        is_known.then(|| (number, stem.to_owned()))
    };
    if let Some(unknown) = members.iter().find(|it| members.len() > to && rank(it).is_none()) {
        let (id, address) = (title(unknown), unknown.peer_ur_ls.join(","));
        return Err(CommandError::Refused(format!(
            "the node at {address} has not started yet: start it, or run quorate member remove {id}"
        )));
    }
    members.sort_by_key(rank);
    Ok(members)
}

fn numbered(name: &str) -> (Option<u64>, &str) {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    (name[stem.len()..].parse().ok(), stem)
}

/// `db-3` of `https://db-3.db:2380`.
fn host_label(member: &Member) -> &str {
    let url = member.peer_ur_ls.first().map_or("", String::as_str);
    let address = url.split_once("://").map_or(url, |(_, address)| address);
    address.split(['.', ':']).next().unwrap_or_default()
}

fn title(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, host: &str) -> Member {
        let peer_ur_ls = vec![format!("https://{host}:2380")];
        Member { name: name.to_owned(), peer_ur_ls, ..Member::default() }
    }

    #[test]
    fn the_highest_numbers_leave_first() {
        let members = ["db-10", "", "db-9", "main", "db-0"].map(|name| member(name, "db-1.db"));
        let names = in_order(members.to_vec(), 3).unwrap().into_iter().map(|member| member.name);
        assert_eq!(names.collect::<Vec<_>>(), ["main", "db-0", "", "db-9", "db-10"]);
    }

    #[test]
    fn a_member_without_a_number_stops_the_removal() {
        let members =
            vec![member("n1", "10.0.0.1"), member("", "10.0.0.2"), member("n3", "10.0.0.3")];
        let refusal = in_order(members.clone(), 2).unwrap_err();
        assert!(matches!(refusal, CommandError::Refused(why) if why.contains("10.0.0.2")));
        assert!(in_order(members, 3).is_ok());
    }
}
