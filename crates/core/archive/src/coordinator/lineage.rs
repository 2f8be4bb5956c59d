//! Lineage: whether the cluster continues the history that its archive has.
//!
//! Ids of clusters follow from their settings, so a cluster that was wiped, or restored a second
//! time, finds an archive under its id. It must neither continue nor expire that one. A cluster
//! whose disks were all set back owns its archive, but needs new bases. So does one whose store
//! has lost objects that later cuts would build on.

use super::Coordinator;
use super::cutting::QueuedCut;
use crate::layout::MANIFESTS;
use crate::{Base, Error, Manifest, Stream};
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

    /// Whether another coordinator had this one's term. Positions may then name other entries.
    pub(super) fn repeats_term(&self, manifest: &Manifest) -> bool {
        manifest.term == self.term.0 && !self.state().has_written
    }

    /// Looks for the oldest objects that later cuts need: deletions and lifecycle rules take these
    /// first. `inspection` looks for others, and only `verify` reads all.
    pub(super) async fn check_foundations(&self, manifest: &Manifest) -> Result<(), Error> {
        let bases = manifest.streams.values().filter_map(|stream| stream.base.as_ref());
        let mut names: Vec<String> = bases.flat_map(Base::outer_pieces).collect();
        names.extend((manifest.number > 0).then(|| MANIFESTS.name(manifest.first_needed())));
        self.archiver.archive().require(&names).await
    }

    /// A member can have another location with a copy of the archive, and upload there.
    pub(super) async fn check_arrived(
        &self,
        member: NodeId,
        names: &[String],
    ) -> Result<(), Error> {
        self.archiver.archive().require(names).await.map_err(|error| match error {
            Error::Missing { .. } => {
                Error::Failed(format!("node {member} uploads to another location than the leader"))
            }
            error => error,
        })
    }

    /// Whether a cut lacks entries or groups of a manifest. A revived group may lack entries.
    pub(super) fn is_behind(&self, queued: &QueuedCut, manifest: &Manifest) -> bool {
        manifest.streams.iter().any(|(group, Stream { end, .. })| {
            let Some(at) = queued.cut.groups.get(group).map(|at| at.position) else {
                return self.archiver.leaderless(*group).is_none();
            };
            at < *end || at.index < end.index && at.term < end.term + TERMS_SKIPPED / 2
        })
    }
}
