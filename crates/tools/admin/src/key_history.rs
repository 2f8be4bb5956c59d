//! Gives back the space of old versions of keys: compaction, defragmentation, and the alarm that a
//! full quota raises.

use clients::first_answering::Answering;
use etcd_api::etcdserverpb::alarm_request::AlarmAction;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::{
    AlarmRequest, AlarmType, CompactionRequest, DefragmentRequest, Member, RangeRequest,
};

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;

/// Drops the versions that were replaced or deleted before a revision; `None`: before the current
/// one. Returns that revision.
pub async fn compact(
    cluster: TargetCluster<'_>,
    revision: Option<i64>,
) -> Result<i64, CommandError> {
    let member = cluster.contact().await?;
    let compaction = async |channel| {
        let mut keys = KvClient::new(channel);
        let any_key =
            RangeRequest { key: "\0".into(), count_only: true, ..RangeRequest::default() };
        let at = match revision {
            Some(revision) => revision,
            None => keys.range(any_key).await?.into_inner().header.unwrap_or_default().revision,
        };
        match keys.compact(CompactionRequest { revision: at, physical: true }).await {
            Ok(_) => Ok(at),
            Err(status) if status.message().ends_with("has been compacted") => Ok(at),
            Err(status) => Err(status.into()),
        }
    };
    cluster.at_length(&member, compaction).await
}

/// What each member is asked to do for itself.
#[derive(Debug, Clone, Copy)]
pub enum Maintenance {
    /// Rewrite its files without what was deleted.
    Defragment,
    /// End its alarm about the quota, and take writes until the state grows.
    Disarm,
}

/// Asks one voter after the other. `done` hears the name and the outcome of each.
pub async fn at_each_member(
    cluster: TargetCluster<'_>,
    maintenance: Maintenance,
    mut done: impl FnMut(&str, Result<(), CommandError>),
) -> Result<(), CommandError> {
    let Answering { mut members, .. } = cluster.contact().await?;
    // Learners refuse these requests.
    members.retain(|member| !member.is_learner && !member.name.is_empty());
    members.sort_by(|one, other| one.name.cmp(&other.name));
    for member in &members {
        done(&member.name, at_member(cluster, maintenance, member).await);
    }
    Ok(())
}

async fn at_member(
    cluster: TargetCluster<'_>,
    maintenance: Maintenance,
    member: &Member,
) -> Result<(), CommandError> {
    let cluster = TargetCluster { endpoints: &member.client_ur_ls, ..cluster };
    let disarm = AlarmRequest {
        action: AlarmAction::Deactivate.into(),
        member_id: member.id,
        alarm: AlarmType::Nospace.into(),
    };
    let work = async |channel| {
        let mut client = MaintenanceClient::new(channel);
        match maintenance {
            Maintenance::Defragment => drop(client.defragment(DefragmentRequest {}).await?),
            Maintenance::Disarm => drop(client.alarm(disarm).await?),
        }
        Ok(())
    };
    cluster.at_length(&cluster.contact().await?, work).await
}
