//! Parking: after a panic, the appliers of that kind stop, and the rest of the node goes on.
//!
//! An entry that causes a panic does so at every member and after every start. If that ended the
//! node, a bug in one service would take all others along. The state stays sound, since a batch
//! reaches the engine whole or not at all. The member still logs and votes in the parked groups, so
//! it costs them no majority. It rejects its own writes and read barriers for them.
//!
//! Invariant: a member hands over the leadership of a parked group whenever it gets it.
//!
//! Not here: catching the panic (`core_threads`), and appliers that damage has stopped (`repair`).

use crate::runtime::applier_queues::ApplierQueue;
use crate::{LogThrottle, NodeHandle};
use clocks::{GroupId, NodeId};
use diagnosis::ParkedApplier;
use replica::{ApplierEvent, Ask, RequestError};
use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a member with parked groups looks whether it leads one.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);
/// Least time between two handovers of one group. It may be parked at all its members.
const HAND_OVER_INTERVAL: Duration = Duration::from_secs(5);
/// Delay of a rejection. It paces the tasks and clients that retry without a pause.
const REJECTION_DELAY: Duration = Duration::from_millis(50);

/// Reports an applier as parked, and drops its events until the node stops. `batch` holds those
/// that it had taken already.
pub(super) fn park(
    node: &NodeHandle,
    kind: u8,
    mut parked: ParkedApplier,
    queue: &ApplierQueue,
    mut batch: VecDeque<ApplierEvent>,
) {
    let panics = &node.meters().panics;
    panics.park(kind, parked.clone());
    loop {
        for event in batch.drain(..) {
            if let ApplierEvent::Open { group, .. } = event {
                parked.groups.insert(group.0);
                panics.park(kind, parked.clone());
            }
        }
        if !queue.take(&mut batch, None) {
            return;
        }
    }
}

impl NodeHandle {
    /// Rejects a request that only a parked applier could answer. Nothing is proposed.
    ///
    /// # Errors
    /// `Behind`, which each protocol turns into an error that its clients retry.
    pub(crate) async fn reject_if_parked(
        &self,
        group: GroupId,
        ask: &Ask,
    ) -> Result<(), RequestError> {
        static THROTTLE: LazyLock<LogThrottle> = LazyLock::new(LogThrottle::default);
        if !matches!(ask, Ask::Write(_) | Ask::ReadBarrier) {
            return Ok(());
        }
        let Some(parked) = self.meters().panics.parked_applier(group) else { return Ok(()) };
        if THROTTLE.may_log() {
            tracing::warn!(%group, "a request is rejected, since this node {parked}");
        }
        self.meters().failed_requests.increment();
        // Boxed, so that the futures of other requests do not grow.
        Box::pin(sleep(REJECTION_DELAY)).await;
        Err(RequestError::Behind)
    }
}

/// The handovers of one group so far.
struct HandOvers {
    count: usize,
    next: Instant,
}

/// Hands over the parked groups that this member leads, and no others. Never returns.
pub(super) async fn hand_over_parked_groups(node: NodeHandle) {
    let panics = &node.meters().panics;
    let mut hand_overs: BTreeMap<GroupId, HandOvers> = BTreeMap::new();
    loop {
        let parked = panics.parked_groups();
        if parked.is_empty() {
            panics.parking.notified().await;
        }
        for group in parked.into_iter().filter(|group| node.led_term(*group).is_some()) {
            let now = Instant::now();
            let known = hand_overs.entry(group).or_insert(HandOvers { count: 0, next: now });
            if known.next <= now {
                hand_over(&node, group, known.count).await;
                *known = HandOvers { count: known.count + 1, next: now + HAND_OVER_INTERVAL };
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Each attempt chooses another voter, since the last one may have parked the group too.
async fn hand_over(node: &NodeHandle, group: GroupId, attempt: usize) {
    let timeout = node.timings().election_timeout;
    let Ok(status) = node.status(timeout).await else { return };
    let own = status.groups.iter().filter(|status| status.group == group);
    let voters = own.flat_map(|status| &status.membership.voters).copied();
    let is_up = |voter: &NodeId| *voter != node.member_id() && node.connected_for(*voter).is_some();
    let successors: Vec<NodeId> = voters.filter(is_up).collect();
    let Some(place) = attempt.checked_rem(successors.len()) else { return };
    let ask = Ask::TransferLeadership { to: Some(successors[place]) };
    if let Err(error) = node.ask(None, group, ask, 0, timeout).await {
        tracing::info!(%group, "the leadership of a parked group is not handed over: {error}");
    }
}
