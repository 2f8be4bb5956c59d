//! Founding: has the cluster create the groups of a kind that it needs. Every service founds its
//! groups here.

use crate::host::Host;
use clocks::GroupId;
use cluster::{Command, Outcome};
use replica::RequestError;
use std::time::Duration;
use store::StoreFailure;

/// A kind of group, as the consistent core knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupKind {
    /// See `store::MachineKind::code`.
    pub code: u8,
    /// The feature level from which members know the kind.
    pub since: u32,
}

/// The groups of a kind that this member knows. The first one is the first of the cluster.
///
/// # Errors
/// The engine failed.
pub fn known_groups(host: &dyn Host, kind: GroupKind) -> Result<Vec<GroupId>, StoreFailure> {
    let groups = host.cluster()?.groups()?.into_values();
    Ok(groups.filter(|group| group.kind == kind.code).map(|group| group.id).collect())
}

/// At least `wanted` groups of a kind, of which missing ones are founded. The cluster may take
/// `timeout` for each. Repeating the call is harmless.
///
/// # Errors
/// See [`RequestError`]. Some of the groups may have been founded.
pub async fn found_groups(
    host: &dyn Host,
    kind: GroupKind,
    wanted: u32,
    timeout: Duration,
) -> Result<Vec<GroupId>, RequestError> {
    // If the engine fails, so does the write.
    let mut groups = known_groups(host, kind).unwrap_or_default();
    // Each entry founds one group.
    while groups.len() < wanted as usize {
        let command = Command::FoundGroup { kind: kind.code, wanted, since: kind.since }.into();
        let founded =
            host.write_within::<Command>(None, GroupId::CONSISTENT_CORE, command, timeout);
        groups = match founded.await? {
            Outcome::Groups(more) if more.len() > groups.len() => {
                more.into_iter().map(|group| group.id).collect()
            }
            _ => return Err(RequestError::NotCapable),
        };
    }
    Ok(groups)
}
