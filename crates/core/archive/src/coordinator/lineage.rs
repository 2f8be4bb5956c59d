//! Lineage: whether the cluster continues the history that its archive has.
//!
//! Ids of clusters follow from their settings, so a cluster that was wiped, or restored a second
//! time, finds an archive under its id. It must neither continue nor expire that one. A cluster
//! whose disks were all set back owns its archive, but needs new bases.

use super::Coordinator;
use super::cutting::QueuedCut;
use crate::{Error, Manifest, Stream};
use clocks::NodeId;
use consensus::TERMS_SKIPPED;
use std::collections::BTreeMap;

impl Coordinator<'_> {
    /// See [`Manifest::directories`]. Members that have never started have none.
    pub(super) fn directories(&self) -> Result<BTreeMap<u64, u128>, Error> {
        let members = self.host.cluster()?.members()?;
        let started = members.iter().filter(|member| member.directory_id != 0);
        Ok(started.map(|member| (member.id.0, member.directory_id)).collect())
    }

    /// The cluster must still have a directory of the manifest, or have removed all of its members.
    pub(super) fn check_owner(&self, head: &Manifest) -> Result<(), Error> {
        let (core, own) = (self.host.cluster()?, self.directories()?);
        if head.directories.iter().any(|(member, directory)| own.get(member) == Some(directory)) {
            return Ok(());
        }
        for member in head.directories.keys() {
            if !core.is_removed_member(NodeId(*member))? {
                let why = "the archive belongs to an earlier cluster with the same id: choose \
                           another --archive location";
                return Err(Error::Failed(why.to_owned()));
            }
        }
        Ok(())
    }

    /// Whether a cut lacks entries or groups of a manifest. A revived group may lack entries.
    pub(super) fn is_behind(&self, queued: &QueuedCut, manifest: &Manifest) -> bool {
        manifest.streams.iter().any(|(group, Stream { kind, end, .. })| {
            let Some(at) = queued.cut.groups.get(group).map(|at| at.position) else {
                let is_left_out = self.archiver.settings.left_out.contains(kind);
                return !is_left_out && self.archiver.leaderless(*group).is_none();
            };
            at < *end || at.index < end.index && at.term < end.term + TERMS_SKIPPED / 2
        })
    }
}
