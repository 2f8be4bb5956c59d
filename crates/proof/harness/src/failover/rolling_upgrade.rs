//! Rolling upgrade: replaces the members by a newer version, one at a time and under load. etcd,
//! Kafka and CockroachDB are upgraded the same way.
//!
//! Promise: as long as one member runs the old version, commands that it does not know are refused
//! without effect. Soon after the last upgrade, all members accept them. Not here: the load and the
//! other promises (`failover_run`).

use std::time::{Duration, Instant};

use clients::member_client::{CallError, MemberClient};
use etcd_api::quorate::grants_client::GrantsClient;
use etcd_api::quorate::{GrantRequest, Right};
use local_cluster::LocalCluster;
use local_cluster::member_process::Server;

/// Time limit for a member's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How soon after the last upgrade all members must accept the new commands. Also how long a member
/// may leave all attempts unanswered.
const RAISE_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause between two attempts.
const TRY_INTERVAL: Duration = Duration::from_millis(100);
/// A role that does not exist. A member that looks for it has understood the command.
const TRIAL_ROLE: &str = "role-without-users";

/// Kills `member` and starts it with the program `to`.
pub(crate) async fn upgrade(
    cluster: &mut LocalCluster,
    member: usize,
    to: &Server,
) -> Result<(), String> {
    cluster.kill(&[member]).await?;
    cluster.run_as(member, to.clone());
    cluster.start(member)
}

/// Names members that accept a new command although another member runs the old version.
pub(crate) async fn serves_too_early(cluster: &LocalCluster) -> Vec<String> {
    let give_up = Instant::now() + RAISE_TIMEOUT;
    let mut complaints = Vec::new();
    for member in 0..cluster.len() {
        loop {
            match try_newest(cluster, member).await {
                Err(Trial::Refused(_)) => {}
                Ok(()) => complaints.push(format!(
                    "{} took a grant of a topic while an older build was a node",
                    cluster.spec(member).name
                )),
                // Neither accepted nor refused, for example during an election.
                Err(Trial::Unanswered(_)) if Instant::now() < give_up => {
                    tokio::time::sleep(TRY_INTERVAL).await;
                    continue;
                }
                Err(Trial::Unanswered(why)) => complaints.push(why),
            }
            break;
        }
    }
    complaints
}

/// Names members that still refuse a new command after all were upgraded.
pub(crate) async fn never_serves(cluster: &LocalCluster) -> Vec<String> {
    let give_up = Instant::now() + RAISE_TIMEOUT;
    let mut complaints = Vec::new();
    for member in 0..cluster.len() {
        while let Err(Trial::Refused(why) | Trial::Unanswered(why)) =
            try_newest(cluster, member).await
        {
            if Instant::now() > give_up {
                let name = &cluster.spec(member).name;
                complaints
                    .push(format!("{name} takes no grants of topics after the upgrade: {why}"));
                break;
            }
            tokio::time::sleep(TRY_INTERVAL).await;
        }
    }
    complaints
}

enum Trial {
    Refused(String),
    Unanswered(String),
}

/// Sends a command of the newest feature level.
async fn try_newest(cluster: &LocalCluster, member: usize) -> Result<(), Trial> {
    let spec = cluster.spec(member);
    let (access, address) = (cluster.access(), spec.addresses.etcd());
    let client = MemberClient::connect_by(access, address, ANSWER_TIMEOUT).await;
    let client = client.map_err(Trial::Unanswered)?;
    let grant = GrantRequest {
        role: TRIAL_ROLE.to_owned(),
        resource: "topic:trial".to_owned(),
        right: Right::Read.into(),
    };
    match GrantsClient::new(client.channel()).grant(grant).await.map_err(CallError::from) {
        Ok(_) => Ok(()),
        Err(CallError::Refused(why)) if why.contains("role name not found") => Ok(()),
        Err(CallError::Refused(why)) => Err(Trial::Refused(why)),
        Err(CallError::Unknown(why)) => Err(Trial::Unanswered(format!("{}: {why}", spec.name))),
    }
}
