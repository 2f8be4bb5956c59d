//! Registers the addresses of this member's faces in the consistent core, so that every member can
//! refer clients to them.

use crate::NodeHandle;
use clocks::GroupId;
use cluster::{Command, FaceAddress, RACK, REGION};
use std::time::Duration;
use store::Proposable;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(5);

/// Registers these addresses. Tries again until the consistent core lists them or the node stops. A
/// member that does not say its rack or region is still where it was.
pub(crate) async fn register(handle: NodeHandle, mut addresses: Vec<FaceAddress>) {
    addresses.sort_by(|one, other| one.face.cmp(&other.face));
    let id = handle.member_id();
    loop {
        // If the engine fails, the applier stops the node.
        let Ok(core) = handle.cluster() else { return };
        let known = core.addresses(id).unwrap_or_default();
        for kind in [RACK, REGION] {
            if !addresses.iter().any(|address| address.face == kind) {
                addresses.extend(known.iter().find(|address| address.face == kind).cloned());
                addresses.sort_by(|one, other| one.face.cmp(&other.face));
            }
        }
        if known == addresses {
            return;
        }
        let command = Command::RegisterAddresses { id, addresses: addresses.clone() };
        if core.feature_level() >= command.needs().feature_level {
            let written = handle.write(GroupId::CONSISTENT_CORE, command, TIMEOUT).await;
            if written.is_ok() {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
        let applied = core.applied().index;
        drop(core);
        // Wait for the next entry: the cluster's feature level may have been raised.
        tokio::select! {
            () = handle.applied_beyond(GroupId::CONSISTENT_CORE, applied) => {}
            () = handle.stopping() => return,
        }
    }
}
