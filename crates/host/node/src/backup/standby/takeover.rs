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
    let is_together = is_at_chosen_cut(config, takeover);
    let founders = match takeover {
        _ if is_together => chosen(config, last.cut.number),
        _ if config.takeover.is_some() => {
            Err("--takeover is for spread Raft groups, without --drop-missing-groups".to_owned())
        }
        Takeover::Alone => only(config, &[&config.name]),
        _ => Ok(config.cluster.clone()),
    };
    let founders = founders.map_err(refused)?;
    let taken = node.take_over(standby, cluster, (&last, takeover), founders, &mut directory);
    taken.map_err(refused)?;
    tracing::warn!(
        "forced a new cluster with the data of {}: later writes are lost; the archive is not \
         sealed, so the old primary must never start again",
        format_time(last.cut.time_ms)
    );
    if is_together {
        tracing::warn!("start the other nodes of --takeover with the same options");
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
        cluster: ClusterIdentity,
        directory: &mut DataDirectory,
    ) -> Result<(), String> {
        let config = NodeConfig { cluster, ..self.config.clone() };
        let members = &config.cluster.members;
        let all = self.config.cluster.members.iter().zip(&self.config.cluster.ids);
        let founding: Vec<_> = all.filter(|(it, _)| members.contains(it)).map(|it| *it.1).collect();
        // Watchers must start over if they may have seen writes that are lost.
        let mark_compacted = takeover != Takeover::HandedOver;
        let refounding = Refounding { bump_revision: REVISION_BUMP, mark_compacted };
        let (config, services) = (&config, self.services);
        let restoration = Restoration { config, services, refounding, only: &[] };
        let mut plan = restoration.plan_promotion(source, last)?;
        let promoted = standby.promote(last, &mut |restore, placements| {
            if takeover != Takeover::Alone {
                plan.take_placements(placements, &founding).map_err(Error::Failed)?;
            }
            restoration.refound(&plan, restore.engine).map(drop).map_err(Error::Failed)
        });
        promoted.map_err(plain)?;
        if directory.identity().is_none() {
            directory.record(plan.cluster.id, plan.cluster.node, founders(&plan.cluster))?;
        }
        // Otherwise the option makes a cluster of one at the start that follows.
        if takeover == Takeover::Alone || is_at_chosen_cut(config, takeover) {
            directory.force_is_done()?;
        }
        directory.finish_promotion()?;
        tracing::info!("promoted at cut:{} to the cluster {:x}", last.cut.number, plan.cluster.id);
        Ok(())
    }
}

fn is_at_chosen_cut(config: &NodeConfig, takeover: Takeover) -> bool {
    takeover == Takeover::Together && !config.drop_missing_groups
}

/// The nodes that `takeover` names. Nodes at different cuts would each found a cluster without a
/// majority, so the operator chooses one cut.
fn chosen(config: &NodeConfig, cut: u64) -> Result<ClusterIdentity, String> {
    const HOW: &str = "start all nodes as a standby, and add the --takeover option that quorate \
                       standby status prints";
    let choice = config.takeover.as_deref().and_then(|text| text.split_once('='));
    let (at, names) = choice.ok_or_else(|| format!("its Raft groups are spread: {HOW}"))?;
    let names: Vec<&str> = names.split(',').collect();
    if at != format!("cut:{cut}") {
        return Err(format!("it is at cut:{cut}, not at {at}: {HOW}"));
    }
    if !names.contains(&config.name.as_str()) {
        return Err("--takeover does not name it: add it later, with an empty directory".to_owned());
    }
    only(config, &names)
}

/// The standby with only these nodes. Each choice gives other ids.
fn only(config: &NodeConfig, names: &[&str]) -> Result<ClusterIdentity, String> {
    let ClusterIdentity { id, node, members, ids } = config.cluster.clone();
    if let Some(name) = names.iter().find(|name| members.iter().all(|it| it.name != **name)) {
        return Err(format!("initial-cluster does not list {name:?}"));
    }
    let kept = members.into_iter().zip(ids).filter(|(it, _)| names.contains(&it.name.as_str()));
    let (members, ids): (Vec<_>, Vec<_>) = kept.unzip();
    let salt = ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    ClusterIdentity { id, node, members, ids }.salted(&config.name, &salt)
}
