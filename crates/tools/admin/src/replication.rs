//! The replication factor: sets it, and shows how far the groups have followed.

use std::fmt;
use std::time::Duration;

use etcd_api::quorate::shards_client::ShardsClient;
use etcd_api::quorate::{
    DescribeShardsRequest, DescribeShardsResponse, ReplicationGroup, SetReplicationFactorRequest,
};

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;

/// Older versions have this factor, and report none.
pub(crate) const DEFAULT_FACTOR: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Polls that may fail in a row, as while a node restarts.
const FAILED_POLLS_MAX: u32 = 10;

/// The groups that the factor applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    factor: usize,
    /// Less than the factor in a smaller cluster.
    replicas: usize,
    groups: usize,
    /// The groups that have exactly so many voters.
    complete: usize,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress { factor, replicas, groups, complete } = self;
        write!(f, "replication factor {factor}")?;
        if replicas < factor {
            write!(f, ", limited to {replicas} by the number of nodes")?;
        }
        match groups {
            0 => Ok(()),
            _ => write!(f, ": reached in {complete} of {groups} Raft groups"),
        }
    }
}

/// Returns before the groups have followed.
pub async fn set(cluster: TargetCluster<'_>, factor: u32) -> Result<(), CommandError> {
    let mut client = ShardsClient::new(cluster.channel().await?);
    client.set_replication_factor(SetReplicationFactorRequest { factor }).await?;
    Ok(())
}

pub async fn progress(cluster: TargetCluster<'_>) -> Result<Progress, CommandError> {
    let mut client = ShardsClient::new(cluster.channel().await?);
    let described = client.describe_shards(DescribeShardsRequest {}).await?.into_inner();
    let factor = factor_of(&described);
    // The first group has all members of the cluster.
    let replicas = described.groups.first().map_or(factor, |core| core.voters.len().min(factor));
    let is_complete =
        |group: &&ReplicationGroup| group.voters.len() == replicas && !group.is_changing;
    let complete = founded_groups(&described).filter(is_complete).count();
    Ok(Progress { factor, replicas, groups: founded_groups(&described).count(), complete })
}

/// Waits until all groups have this factor, which takes as long as copying their data.
pub async fn wait(
    cluster: TargetCluster<'_>,
    factor: u32,
    on_change: impl Fn(Progress),
) -> Result<(), CommandError> {
    let (mut last, mut failures) = (None, 0);
    loop {
        match progress(cluster).await {
            Ok(now) if now.factor == factor as usize => {
                failures = 0;
                if last.replace(now) != Some(now) {
                    on_change(now);
                }
                if now.complete == now.groups {
                    return Ok(());
                }
            }
            // Another node may not have applied the new factor yet.
            _ if failures < FAILED_POLLS_MAX => failures += 1,
            Ok(now) => {
                let why = format!("the replication factor was set to {} meanwhile", now.factor);
                return Err(CommandError::Refused(why));
            }
            Err(error) => {
                return Err(CommandError::Unknown(format!("the factor is set, but {error}")));
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) fn factor_of(described: &DescribeShardsResponse) -> usize {
    DEFAULT_FACTOR.max(described.replication_factor as usize)
}

/// All members vote in the other groups.
pub(crate) fn founded_groups(
    described: &DescribeShardsResponse,
) -> impl Iterator<Item = &ReplicationGroup> {
    described.groups.iter().filter(|group| !["cluster", "keys"].contains(&&*group.holds))
}
