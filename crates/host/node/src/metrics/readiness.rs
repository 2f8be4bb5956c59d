//! Reports once that the node can serve: with etcd's message in the log, which people and scripts
//! wait for, and to a service manager that started the node with `Type=notify`. It also reports
//! when it votes in every group, which takes a new member longer.
//!
//! A node is ready once it knows a leader and the cluster lists the node's name and addresses:
//! people and scripts read the list next.
//!
//! Not here: health checks (faces).

use crate::NodeHandle;
use clocks::{GroupId, NodeId};
use cluster::ReplicationFactor;
use replica::NodeStatus;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// How often to check whether the node is ready.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// How often a new member checks whether it votes, and how long its core may take to answer.
const VOTE_INTERVAL: Duration = Duration::from_secs(1);
/// The variable that names the service manager's socket (sd_notify(3)).
const SOCKET: &str = "NOTIFY_SOCKET";

impl NodeHandle {
    /// Whether the cluster lists this member under its present name and client URLs, as far as
    /// this member knows.
    #[must_use]
    pub fn is_listed(&self) -> bool {
        let (us, identity) = (self.member_id(), self.identity());
        let members = self.cluster().and_then(|reader| reader.members());
        members.is_ok_and(|members| {
            members.iter().any(|member| {
                member.id == us
                    && member.name == identity.name
                    && member.client_urls == identity.client_urls
            })
        })
    }

    /// Waits until the cluster lists this member, or until the node is stopping.
    pub async fn listed(&self) {
        while !self.is_listed() && !self.is_stopping() {
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }
}

/// Waits until the node is ready, then reports it.
pub(crate) async fn tell(handle: NodeHandle) {
    while handle.leader(GroupId::KEYSPACE).is_none() || !handle.is_listed() {
        if handle.is_stopping() {
            return;
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    if !handle.has_state(&[]).await || !handle.passes_gate().await {
        return;
    }
    tracing::info!("ready to serve client requests");
    tell_service_manager();
    tell_when_voting(&handle).await;
}

pub(crate) fn tell_service_manager() {
    if let Some(socket) = std::env::var_os(SOCKET)
        && let Err(error) = notify(&socket)
    {
        tracing::warn!("cannot tell the service manager at {}: {error}", socket.display());
    }
}

/// A new member copies the data before it votes. Until it votes wherever it is needed and has the
/// available databases, the cluster may not survive the loss of another member, though this one
/// serves clients already.
async fn tell_when_voting(handle: &NodeHandle) {
    let mut waited = false;
    while !handle.is_stopping() {
        let status = handle.status(VOTE_INTERVAL).await;
        let us = handle.member_id();
        let factor =
            handle.cluster().and_then(|core| core.replication_factor()).unwrap_or_default();
        if status.is_ok_and(|status| votes_everywhere(&status, us, factor))
            && handle.has_leaderless_copy()
        {
            // People wait for this line, also if the member has joined within a moment.
            let how = if waited { " now: it has joined" } else { "" };
            tracing::info!("this member votes in every group{how}");
            return;
        }
        if !waited {
            tracing::info!("this node copies the data and does not vote yet: keep the others up");
        }
        waited = true;
        tokio::time::sleep(VOTE_INTERVAL).await;
    }
}

/// Whether the node votes in every group that has fewer than `enough` voters without it.
pub(crate) fn votes_everywhere(
    status: &NodeStatus,
    node: NodeId,
    enough: ReplicationFactor,
) -> bool {
    status.groups.iter().all(|group| {
        // Larger clusters need only some members for a group of topics or tables.
        let has_others = group.membership.voters.len() >= enough.voters();
        match group.membership.is_voter(node) {
            true => !group.is_recovering,
            false => has_others && group.group > GroupId::KEYSPACE,
        }
    })
}

fn notify(socket: &OsStr) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1", &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_manager_is_told_by_path_or_by_abstract_name() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let by_path = UnixDatagram::bind(&path).expect("a socket");
        let name = format!("quorate-notify-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).expect("an address");
        let by_name = UnixDatagram::bind_addr(&address).expect("a socket");
        notify(path.as_os_str()).expect("told");
        notify(format!("@{name}").as_ref()).expect("told");
        for socket in [by_path, by_name] {
            let mut said = [0; 16];
            let length = socket.recv(&mut said).expect("a datagram");
            assert_eq!(&said[..length], b"READY=1");
        }
        assert!(notify(directory.path().join("missing").as_os_str()).is_err());
    }
}
