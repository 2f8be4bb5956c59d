//! Decided Group: a group whose leader decides requests before they are logged (`structures`), as
//! faces use it. It is founded with the first request of the cluster.

use crate::{NodeHandle, processor_time};
use clocks::GroupId;
use replica::RequestError;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use store::Refusal;
use structures::frame::Budget;
use structures::{Outcome, Request};

/// How long the cluster may take for a request.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a group is asked again that this node is still opening.
const OPENING_INTERVAL: Duration = Duration::from_millis(20);

impl NodeHandle {
    /// What one read of records may take. Its memory is a share of the pool of all clients.
    #[must_use]
    pub fn read_budget(&self) -> Budget {
        Budget::of_read(Some(Arc::clone(self.memory())), Some(processor_time))
    }
}

/// The group of one kind.
#[derive(Debug)]
pub struct DecidedGroup {
    kind: u8,
    /// From this feature level on, members know the kind.
    since: u32,
    id: OnceLock<GroupId>,
}

impl DecidedGroup {
    #[must_use]
    pub fn new(kind: u8, since: u32) -> DecidedGroup {
        DecidedGroup { kind, since, id: OnceLock::new() }
    }

    /// The group, if there is one already.
    pub fn known(&self, node: &NodeHandle) -> Option<GroupId> {
        if let Some(id) = self.id.get() {
            return Some(*id);
        }
        let groups = node.cluster().and_then(|core| core.groups()).ok()?;
        let id = groups.values().find(|group| group.kind == self.kind)?.id;
        Some(*self.id.get_or_init(|| id))
    }

    /// The group, which is founded if there is none.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn id(&self, node: &NodeHandle) -> Result<GroupId, RequestError> {
        if let Some(id) = self.known(node) {
            return Ok(id);
        }
        let (kind, since) = (self.kind, self.since);
        let command = cluster::Command::FoundGroup { kind, wanted: 1, since };
        let founded = node.write(GroupId::CONSISTENT_CORE, command, CLUSTER_TIMEOUT).await?;
        match founded {
            cluster::Outcome::Groups(groups) if !groups.is_empty() => {
                Ok(*self.id.get_or_init(|| groups[0].id))
            }
            _ => Err(RequestError::NotCapable),
        }
    }

    /// Has the leader decide a request, once. Returns the answer after this node has applied it.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn run(
        &self,
        node: &NodeHandle,
        takes_space: bool,
        body: bytes::Bytes,
    ) -> Result<bytes::Bytes, RequestError> {
        let group = self.id(node).await?;
        let give_up = Instant::now() + CLUSTER_TIMEOUT;
        loop {
            let request = Request { takes_space, body: body.clone() };
            let left = give_up.saturating_duration_since(Instant::now());
            match node.write(group, request, left).await {
                Ok(Outcome::Done(answer)) => return Ok(answer),
                // In both cases, nothing has happened.
                Ok(Outcome::Lost) | Err(RequestError::Refused(Refusal::SESSION_EXPIRED)) => {}
                // The group is new, and this node opens it just now.
                Err(RequestError::Refused(Refusal::WRONG_GROUP)) if !left.is_zero() => {
                    tokio::time::sleep(OPENING_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns once this node has everything that was acknowledged before the call.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn caught_up(&self, node: &NodeHandle) -> Result<GroupId, RequestError> {
        let group = self.id(node).await?;
        let give_up = Instant::now() + CLUSTER_TIMEOUT;
        loop {
            match node.read_barrier(group, CLUSTER_TIMEOUT).await {
                Ok(()) => return Ok(group),
                Err(RequestError::Refused(Refusal::WRONG_GROUP)) if Instant::now() < give_up => {
                    tokio::time::sleep(OPENING_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}
