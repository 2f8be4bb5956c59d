//! WAIT and WAITAOF: how many other nodes have a connection's writes.
//!
//! A node syncs a write before it reports it, so both commands count the same nodes. As in Redis,
//! the count is at most that of the connected ones.

use crate::administration::number;
use crate::blocking::waiting_pops::left;
use crate::connection::Connection;
use crate::own_commands::error;
use bytes::Bytes;
use clocks::NodeId;
use redis_commands::Answer;
use std::time::Duration;
use store::StoreFailure;

const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a command may wait. Within EXEC it may not.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Blocking {
    Allowed,
    Denied,
}

impl Connection {
    /// Answers WAIT, which has two arguments, or WAITAOF, which has three.
    pub(crate) async fn wait_for_copies(&self, arguments: &[Bytes], blocking: Blocking) -> Answer {
        let numbers = arguments.iter().map(number).collect::<Option<Vec<i64>>>();
        let Some([local @ .., wanted, millis]) = numbers.as_deref() else {
            return error("ERR value is not an integer or out of range");
        };
        let Ok(millis) = u64::try_from(*millis) else { return error("ERR timeout is negative") };
        let wanted = usize::try_from(*wanted).ok().filter(|_| blocking == Blocking::Allowed);
        let within = (millis > 0).then(|| Duration::from_millis(millis));
        match self.copies(wanted.unwrap_or(0), within).await {
            Ok(copies) if local.is_empty() => Answer::count(copies),
            Ok(copies) => Answer::List(vec![Answer::Integer(1), Answer::count(copies)]),
            Err(failure) => error(format!("ERR {failure}")),
        }
    }

    /// Only writes in available databases are waited for: a majority has all others already.
    async fn copies(&self, wanted: usize, within: Option<Duration>) -> Result<usize, StoreFailure> {
        let core = self.node.cluster()?;
        let voters = core.listed_members()?.into_iter().filter(|listed| !listed.learner);
        let voters: Vec<NodeId> = voters.map(|listed| listed.member.id).collect();
        let kind = if self.shared.slots.is_some() { cluster::SLOTS_KIND } else { structures::CODE };
        let mut groups = core.groups()?;
        groups.retain(|_, group| group.kind == kind);
        let group = groups.values().next();
        drop(core);
        let available = &self.shared.available;
        let is_available = available.is_available(self.session.database);
        let replicas = match group.filter(|group| !is_available && !group.placement.is_empty()) {
            Some(group) => group.placement.clone(),
            None => voters,
        };
        let most = match replicas.len() / 2 {
            _ if is_available => usize::MAX,
            followers @ 0..2 => followers,
            followers => followers.min(self.committing_followers(&groups).await),
        };
        let copies = match &self.session.written {
            Some(written) => tokio::select! {
                copies = available.copies_of(written, wanted.min(most), within) => copies,
                () = left(&self.stream) => 0,
                () = self.node.stopping() => 0,
            },
            None if is_available => 0,
            None => most,
        };
        let own = self.node.member_id();
        let is_connected = |id: &&NodeId| **id != own && self.node.connected_for(**id).is_some();
        Ok(copies.min(most).min(replicas.iter().filter(is_connected).count()))
    }

    /// The fewest followers that a commit of these groups needs. After the replication factor has
    /// risen, a group keeps three voters until the others have its data.
    async fn committing_followers(&self, groups: &cluster::GroupTable) -> usize {
        let status = self.node.status(STATUS_TIMEOUT).await.unwrap_or_default();
        let own = status.groups.iter().filter(|group| groups.contains_key(&group.group));
        own.map(|group| group.membership.voters.len() / 2).min().unwrap_or(1)
    }
}
