//! Takeover: makes a standby's directory that of a member, after a seal or by force.
//!
//! Each step can be repeated, since the new ids follow from the cut and the settings.

use super::{StandbyNode, plain};
use crate::backup::disaster_recovery::founders;
use crate::config::ClusterIdentity;
use crate::{DataDirectory, NodeConfig, Refounding, Restoration, Service};
use archive::{Archive, Error, Keys, MemoryStore, Point, Standby, Takeover, format_time};
use std::sync::Arc;

/// Added to etcd's revision, so that no fencing token of the old cluster is issued again. etcd's
/// manual recommends this number for restores.
const REVISION_BUMP: u64 = 1_000_000_000;

/// Takes over at the last cut that the directory has. It uses no store.
pub(super) async fn force(config: &NodeConfig, services: &[Service]) -> Result<(), String> {
    let path = config.data_dir.display();
    let refused = |why: String| format!("no new cluster is made of the standby in {path}: {why}");
    let no_copy = || refused("it has not followed an archive".to_owned());
    if !DataDirectory::is_of_standby(&config.data_dir) {
        return Err(no_copy());
    }
    let mut directory = DataDirectory::open(&config.data_dir)?;
    let node = StandbyNode::open(config, services, &directory)?;
    let cluster = Standby::source(&*node.engine).map_err(plain)?.ok_or_else(no_copy)?;
    let keys = config.standby.as_ref().map(|source| &source.keys);
    let keys = keys.or(config.archive.as_ref().map(|own| &own.keys));
    let keys = keys.cloned().unwrap_or_else(Keys::none);
    let archive = Archive::new(Arc::new(MemoryStore::default()), keys, cluster);
    let mut standby = node.standby(&archive)?;
    let (last, takeover) = standby.last_copy().await.map_err(|error| match error {
        Error::WrongKey { .. } => refused(format!("{error}; keep --standby-of in its settings")),
        error => refused(error.to_string()),
    })?;
    node.take_over(standby, cluster, (&last, takeover), &mut directory)?;
    tracing::warn!(
        "forced a new cluster with the data of {}: later writes are lost; the archive is not \
         sealed, so the old primary must never start again",
        format_time(last.cut.time_ms)
    );
    if takeover == Takeover::Together && !config.drop_missing_groups {
        tracing::warn!(
            "the Raft groups are spread: start the standby's other nodes with \
             --force-new-cluster too; those that are at cut:{} join it",
            last.cut.number
        );
    }
    std::mem::forget((node, directory));
    Ok(())
}

impl StandbyNode<'_> {
    pub(super) fn take_over(
        &self,
        standby: Standby<'_>,
        source: u64,
        (last, takeover): (&Point, Takeover),
        directory: &mut DataDirectory,
    ) -> Result<(), String> {
        let mut config = self.config.clone();
        if takeover == Takeover::Alone {
            config.cluster = alone(&config)?;
        }
        // Watchers must start over if they may have seen writes that are lost.
        let mark_compacted = takeover != Takeover::HandedOver;
        let refounding = Refounding { bump_revision: REVISION_BUMP, mark_compacted };
        let (config, services) = (&config, self.services);
        let restoration = Restoration { config, services, refounding, only: &[] };
        let mut plan = restoration.plan_promotion(source, last)?;
        let promoted = standby.promote(last, &mut |restore, placements| {
            if takeover != Takeover::Alone {
                plan.take_placements(placements, &config.cluster);
            }
            restoration.refound(&plan, restore.engine).map(drop).map_err(Error::Failed)
        });
        promoted.map_err(plain)?;
        if directory.identity().is_none() {
            directory.record(plan.cluster.id, plan.cluster.node, founders(&plan.cluster))?;
        }
        // Otherwise the option makes a cluster of one at the start that follows.
        if takeover == Takeover::Alone
            || takeover == Takeover::Together && !config.drop_missing_groups
        {
            directory.force_is_done()?;
        }
        directory.finish_promotion()?;
        tracing::info!("promoted at cut:{} to the cluster {:x}", last.cut.number, plan.cluster.id);
        Ok(())
    }
}

/// The standby without its other nodes. Each node gets another id for its cluster.
fn alone(config: &NodeConfig) -> Result<ClusterIdentity, String> {
    let ClusterIdentity { id, node, mut members, .. } = config.cluster.clone();
    members.retain(|member| member.name == config.name);
    ClusterIdentity { id, node, members, ids: vec![node] }.salted(&config.name, &node.to_string())
}
