//! Registers the addresses of this member's faces in the consistent core, so that every member can
//! refer clients to them. A named listener is registered as `FACE@NAME`.

use crate::NodeHandle;
use clocks::GroupId;
use cluster::{Command, FaceAddress, RACK, REGION};
use std::sync::Arc;
use std::time::Duration;
use store::Proposable;

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The name of a listener, which stands for the network of its clients. The default is the listener
/// without a name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerName(Option<Arc<str>>);

impl ListenerName {
    pub(crate) fn new(name: &str) -> ListenerName {
        ListenerName(Some(name.into()))
    }

    /// Whether a registered address is that of a named listener.
    #[must_use]
    pub fn is_named(address: &FaceAddress) -> bool {
        address.face.contains('@')
    }

    /// Where this listener's clients reach a face of the member with these addresses. If it has no
    /// listener of this name, that is its listener without a name.
    #[must_use]
    pub fn address<'a>(&self, face: &str, addresses: &'a [FaceAddress]) -> Option<&'a str> {
        let own = self.0.as_deref().map(|name| (face, name));
        let named = addresses.iter().find(|it| own.is_some() && it.face.split_once('@') == own);
        let found = named.or_else(|| addresses.iter().find(|address| address.face == face));
        found.map(|found| found.address.as_str())
    }

    pub(crate) fn registered(&self, face: &str, address: String) -> FaceAddress {
        let face = self.0.as_ref().map_or_else(|| face.to_owned(), |name| format!("{face}@{name}"));
        FaceAddress { face, address }
    }
}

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
