//! Repair: how a member gets rid of damage in its files, without an operator.
//!
//! - A value is fetched from another member and written to its place (`lsm_engine`).
//! - For damage in the log, the node starts again. Recovery cuts the log there.
//! - For all else, the node starts again and discards its state and its log (`renewal`). It then
//!   copies every group like a member that has just joined.
//!
//! The last two leave the member without a vote for a while. Invariant: it takes them only if the
//! other members can spare it (`spare`). Until then it serves what is sound, and leads nothing that
//! a sound member can lead. `healer` takes these decisions, and `scrub` finds damage that no read
//! meets.

mod healer;
mod renewal;
mod scrub;
mod spare;

pub(crate) use healer::{Healer, Outcome};
pub(crate) use renewal::Renewal;
pub(crate) use scrub::Scrub;
pub(crate) use spare::{Others, health_of};

use crate::NodeHandle;
use crate::clients::client_port::ClientPort;
use crate::handle::{Erased, Shared};
use crate::peers::remote_reads;
use crate::storage::lsm_engine::ValueSource;
use clocks::NodeId;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often a member that is behind looks for clients to turn away.
const BEHIND_INTERVAL: Duration = Duration::from_millis(20);

impl NodeHandle {
    /// Whether this member has damage that no other member can repair now. Clients should be told
    /// so, since trying again does not help.
    #[must_use]
    pub fn has_lasting_damage(&self) -> bool {
        self.shared.meters.damage.is_lasting.load(Ordering::Acquire)
    }

    /// Waits while this member has discarded its state and lacks keys, users or members. Closes the
    /// connections to `ports` meanwhile, so that their clients try another member. Returns false if
    /// the node stops first.
    pub(crate) async fn has_state(&self, ports: &[ClientPort]) -> bool {
        while self.shared.meters.damage.is_behind.load(Ordering::Acquire) {
            if self.is_stopping() {
                return false;
            }
            // The listeners do not block.
            ports.iter().for_each(|port| while port.listener.accept().is_ok() {});
            tokio::time::sleep(BEHIND_INTERVAL).await;
        }
        true
    }
}

/// Fetches damaged values from the members that are connected.
pub(crate) fn value_source(shared: &Erased<Shared>) -> ValueSource {
    // The engine belongs to what the threads share.
    let upgrade = shared.downgrade();
    Box::new(move |key, is_right| {
        let node = NodeHandle::new(upgrade()?);
        if std::thread::current().name() == Some(remote_reads::THREAD) {
            return None;
        }
        let members: Vec<NodeId> = {
            let listed = node.shared.member_list.borrow();
            listed.members.iter().map(|listed| listed.member.id).collect()
        };
        let is_up = |id: &NodeId| *id != node.member_id() && node.connected_for(*id).is_some();
        let fetch = |member| node.shared.copies.value_at(member, key);
        members.into_iter().filter(is_up).filter_map(fetch).find(|value| is_right(value))
    })
}
