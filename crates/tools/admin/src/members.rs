//! Lists and changes the members of a cluster, and moves the leader of the keys.
//!
//! Not here: the steps by which a member is added (`cluster_admission`), draining (`shard_lists`).

use std::time::Duration;

use clients::first_answering::Answering;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{
    Member, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest,
    StatusRequest,
};
use serde::Serialize;

use crate::cluster_admission::{Admission, Admitted, admit};
use crate::command_error::CommandError;
use crate::member_names::named;
use crate::target_cluster::TargetCluster;
use crate::topic_lists::table;

/// How long to wait for a majority's list of members, before the member's own one is taken.
const MAJORITY_WITHIN: Duration = Duration::from_secs(3);

/// How often to look for a leader that is being elected, and the pause between attempts.
const LEADER_ATTEMPTS: u32 = 20;
const PAUSE: Duration = Duration::from_millis(250);

/// A member, as `quorate member list` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ListedMember {
    /// In hexadecimal.
    pub id: String,
    /// Empty until it has started.
    pub name: String,
    pub voter: bool,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
}

/// A member to add.
#[derive(Debug, Clone)]
pub struct NewMember {
    pub name: String,
    /// A URL or `host:port`.
    pub peer: String,
    pub learner: bool,
}

/// Connects to the first member that answers. Its list of members is the current one, unless the
/// cluster has no majority.
async fn contact(cluster: TargetCluster<'_>) -> Result<Answering, CommandError> {
    let mut member = cluster.contact().await?;
    if let Ok(Ok(now)) = tokio::time::timeout(MAJORITY_WITHIN, member.client.members_now()).await {
        member.members = now;
    }
    Ok(member)
}

/// All members, by name.
pub async fn list(cluster: TargetCluster<'_>) -> Result<Vec<ListedMember>, CommandError> {
    let mut members = contact(cluster).await?.members;
    members.sort_by(|one, other| one.name.cmp(&other.name));
    let listed = |member: Member| ListedMember {
        id: format!("{:x}", member.id),
        name: member.name,
        voter: !member.is_learner,
        peer_urls: member.peer_ur_ls,
        client_urls: member.client_ur_ls,
    };
    Ok(members.into_iter().map(listed).collect())
}

/// One line for each member.
pub fn show(members: &[ListedMember]) -> String {
    let mut rows = vec![["NAME", "ID", "ROLE", "PEER", "CLIENTS"].map(String::from)];
    rows.extend(members.iter().map(|member| {
        let name = if member.name.is_empty() { "(not started)" } else { &member.name };
        let role = if member.voter { "voter" } else { "learner" };
        let (peer, clients) = (member.peer_urls.join(","), member.client_urls.join(","));
        [name.to_owned(), member.id.clone(), role.to_owned(), peer, clients]
    }));
    table(&rows)
}

/// Adds a member that is started later. `tell` hears why a step is repeated.
pub async fn add(
    cluster: TargetCluster<'_>,
    new: NewMember,
    tell: impl FnOnce(&str),
) -> Result<Admitted, CommandError> {
    let members = contact(cluster).await?.members;
    let peer_url = peer_url(&members, &new.peer)?;
    let taken = |member: &&Member| {
        !member.name.is_empty()
            && (member.name == new.name || member.peer_ur_ls.contains(&peer_url))
    };
    if let Some(member) = members.iter().find(taken) {
        let (name, peer) = (&member.name, member.peer_ur_ls.join(","));
        return Err(CommandError::Refused(format!(
            "{name} at {peer} is in the cluster already: choose another name and address, \
             or remove it"
        )));
    }
    let wanted = Admission {
        access: cluster.access.clone(),
        from: cluster.endpoints.to_vec(),
        name: new.name,
        peer_url,
        learner: new.learner,
        replace: None,
    };
    admit(&wanted, tell).await.map_err(CommandError::Refused)
}

/// Lets a learner vote.
pub async fn promote(cluster: TargetCluster<'_>, name: &str) -> Result<(), CommandError> {
    let asked = contact(cluster).await?;
    let id = named(&asked.members, name)?.id;
    ClusterClient::new(asked.client.channel()).member_promote(MemberPromoteRequest { id }).await?;
    Ok(())
}

/// Changes where the others reach a member. Returns the new URLs.
pub async fn update(
    cluster: TargetCluster<'_>,
    name: &str,
    peers: &[String],
) -> Result<Vec<String>, CommandError> {
    let asked = contact(cluster).await?;
    let id = named(&asked.members, name)?.id;
    let urls = peers.iter().map(|peer| peer_url(&asked.members, peer));
    let urls = urls.collect::<Result<Vec<_>, _>>()?;
    let request = MemberUpdateRequest { id, peer_ur_ls: urls.clone() };
    ClusterClient::new(asked.client.channel()).member_update(request).await?;
    Ok(urls)
}

/// Removes a member for ever.
pub async fn remove(cluster: TargetCluster<'_>, name: &str) -> Result<(), CommandError> {
    let asked = contact(cluster).await?;
    let id = named(&asked.members, name)?.id;
    let mut client = ClusterClient::new(asked.client.channel());
    let Err(status) = client.member_remove(MemberRemoveRequest { id }).await else { return Ok(()) };
    let error = CommandError::from(status);
    // The member that was asked may be the one that has stopped, and a group without a majority
    // cannot confirm the change.
    let others = asked.members.iter().filter(|member| member.id != id);
    let mut endpoints = cluster.endpoints.to_vec();
    endpoints.extend(others.flat_map(|member| member.client_ur_ls.clone()));
    if matches!(error, CommandError::Unknown(_))
        && let Ok(after) = contact(TargetCluster { endpoints: &endpoints, ..cluster }).await
        && after.members.iter().all(|member| member.id != id)
    {
        return Ok(());
    }
    Err(error)
}

/// Has the leader of the keys hand over to this member, whichever member is asked.
pub async fn move_leader(cluster: TargetCluster<'_>, name: &str) -> Result<(), CommandError> {
    let asked = contact(cluster).await?;
    let target_id = named(&asked.members, name)?.id;
    for _ in 0..LEADER_ATTEMPTS {
        let mut client = MaintenanceClient::new(asked.client.channel());
        let status = client.status(StatusRequest {}).await?.into_inner();
        if status.leader == target_id {
            return Ok(());
        }
        if let Some(leader) = asked.members.iter().find(|member| member.id == status.leader) {
            if status.header.is_none_or(|header| header.member_id != leader.id) {
                let at_leader = TargetCluster { endpoints: &leader.client_ur_ls, ..cluster };
                client = MaintenanceClient::new(at_leader.channel().await?);
            }
            match client.move_leader(MoveLeaderRequest { target_id }).await {
                Ok(_) => return Ok(()),
                Err(status) if status.message().ends_with("not leader") => {}
                Err(status) => return Err(status.into()),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Err(CommandError::Unreachable("the cluster has no leader: see quorate status".to_owned()))
}

/// The URL for an address. All members use TLS with each other, or none does.
fn peer_url(members: &[Member], address: &str) -> Result<String, CommandError> {
    let mut urls = members.iter().flat_map(|member| &member.peer_ur_ls);
    let scheme = if urls.any(|url| url.starts_with("https://")) { "https" } else { "http" };
    match address.split_once("://") {
        None => Ok(format!("{scheme}://{address}")),
        Some((given, _)) if given == scheme => Ok(address.to_owned()),
        Some(_) => Err(CommandError::Refused(format!(
            "{address} does not fit: the nodes reach each other by {scheme}://"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_address_gets_the_scheme_of_the_others() {
        let members = [Member { peer_ur_ls: vec!["https://a:1".to_owned()], ..Member::default() }];
        for address in ["b:1", "https://b:1"] {
            assert_eq!(peer_url(&members, address).as_deref(), Ok("https://b:1"));
        }
        assert!(matches!(peer_url(&members, "http://b:1"), Err(CommandError::Refused(_))));
    }
}
