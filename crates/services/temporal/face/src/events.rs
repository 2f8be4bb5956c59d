//! Follows the group, for clients that wait here, and tells its leader that this node is there.

use crate::limits::{LOOK_INTERVAL, REMOTE_INTERVAL, REPORT_INTERVAL};
use crate::polls;
use crate::shared::Shared;
use bytes::Bytes;
use clocks::GroupId;
use node::NodeHandle;
use std::sync::Arc;
use structures::Reader;
use tokio::time::{Instant, sleep};
use workflows::{Ask, Call};

/// Delivers what others have done for clients that wait.
pub(crate) async fn follow(node: NodeHandle, shared: Arc<Shared>) {
    let Some(group) = founded(&node, &shared).await else { return };
    while !node.is_stopping() {
        let (seen, is_here) = (node.applied(group), node.engine().holds(group));
        let (reading, engine) = (Arc::clone(&shared), Arc::clone(node.engine()));
        let look = move || reading.deliver(&Reader::open(&engine, group)?);
        // Another member's state is waited for.
        let looked = if is_here { Ok(look()) } else { tokio::task::spawn_blocking(look).await };
        match looked {
            Ok(Ok(unclaimed)) => polls::pass_on(&node, &shared, unclaimed),
            Ok(Err(error)) => {
                tracing::warn!("workers and callers that wait were told nothing: {error}");
            }
            Err(_) => {}
        }
        if shared.is_awaited() == (false, false) {
            tokio::select! {
                () = shared.look_again.notified() => {}
                () = node.stopping() => {}
            }
            continue;
        }
        tokio::select! {
            () = node.applied_here_beyond(group, seen), if is_here => {}
            () = sleep(REMOTE_INTERVAL), if !is_here => {}
            () = node.stopping() => {}
        }
    }
}

/// Waits until the cluster has the group.
async fn founded(node: &NodeHandle, shared: &Shared) -> Option<GroupId> {
    while !node.is_stopping() {
        let seen = node.applied(GroupId::CONSISTENT_CORE);
        if let Some(group) = shared.group.known(node) {
            return Some(group);
        }
        tokio::select! {
            () = shared.look_again.notified() => {}
            () = node.applied_beyond(GroupId::CONSISTENT_CORE, seen) => {}
            () = node.stopping() => {}
        }
    }
    None
}

/// Each new leader has to hear the clocks of a majority, and of members at which workers wait.
pub(crate) async fn report(node: NodeHandle, shared: Arc<Shared>) {
    let Some(group) = founded(&node, &shared).await else { return };
    let (mut known_term, mut last) = (None, Instant::now());
    let mut known_absent = Vec::new();
    while !node.is_stopping() {
        let term = node.leader(group).map(|leader| (leader, node.term(group)));
        let is_new = term.is_some() && term != known_term;
        let has_workers = shared.is_awaited().0 && last.elapsed() >= REPORT_INTERVAL;
        // Tasks are given to workers of members that are there, and the leader knows it first.
        let is_leader = term.is_some_and(|(leader, _)| leader == node.member_id());
        let absent = if is_leader { absent(&node) } else { Vec::new() };
        let has_lost = absent.iter().any(|member| !known_absent.contains(member));
        if is_new || has_workers || has_lost {
            let voters = voters(&node, group).await;
            let more = Ask { absent: absent.clone(), voters, ..Ask::default() };
            let told = shared.ask(&node, Call::Report, Bytes::new(), more).await;
            if told.is_ok() {
                (known_term, last, known_absent) = (term, Instant::now(), absent);
            }
        } else {
            known_absent = absent;
        }
        tokio::select! {
            () = sleep(LOOK_INTERVAL) => {}
            () = node.stopping() => {}
        }
    }
}

/// Members to which there is no connection.
fn absent(node: &NodeHandle) -> Vec<u64> {
    let members = node.cluster().and_then(|core| core.members()).unwrap_or_default();
    let others = members.into_iter().map(|member| member.id).filter(|id| *id != node.member_id());
    others.filter(|id| node.connected_for(*id).is_none()).map(|id| id.0).collect()
}

/// How many members vote in the group. Those that join do not before they have its state. 0 if this
/// member does not know.
async fn voters(node: &NodeHandle, group: GroupId) -> u32 {
    let Ok(status) = node.status(REPORT_INTERVAL).await else { return 0 };
    let known = status.groups.into_iter().find(|known| known.group == group);
    known.map_or(0, |known| known.membership.voters.len() as u32)
}
