//! Decided Group: a group whose leader decides requests before they are logged (`structures`), as
//! its clients use it. It is founded with the first request of the cluster.

use crate::found::{GroupKind, found_groups, known_groups};
use crate::host::DirectHost;
use crate::limits::{DECISION_TIMEOUT, OPENING_INTERVAL};
use bytes::Bytes;
use clocks::GroupId;
use replica::{Ask, Reply, RequestError};
use std::sync::OnceLock;
use store::Refusal;
use structures::{Outcome, Request};

/// The group of one kind.
#[derive(Debug)]
pub struct DecidedGroup {
    kind: GroupKind,
    id: OnceLock<GroupId>,
}

impl DecidedGroup {
    /// Members know the kind with this code from the feature level `since` on.
    #[must_use]
    pub fn new(code: u8, since: u32) -> DecidedGroup {
        DecidedGroup { kind: GroupKind { code, since }, id: OnceLock::new() }
    }

    /// One of several groups of a kind, which exists already.
    #[must_use]
    pub fn existing(kind: GroupKind, id: GroupId) -> DecidedGroup {
        DecidedGroup { kind, id: OnceLock::from(id) }
    }

    /// The group, if there is one already.
    pub fn known(&self, host: &(impl DirectHost + ?Sized)) -> Option<GroupId> {
        if let Some(id) = self.id.get() {
            return Some(*id);
        }
        let id = *known_groups(host.as_host(), self.kind).ok()?.first()?;
        Some(*self.id.get_or_init(|| id))
    }

    /// The group, which is founded if there is none.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn id(&self, host: &(impl DirectHost + ?Sized)) -> Result<GroupId, RequestError> {
        if let Some(id) = self.id.get() {
            return Ok(*id);
        }
        let groups = found_groups(host.as_host(), self.kind, 1, DECISION_TIMEOUT).await?;
        Ok(*self.id.get_or_init(|| groups[0]))
    }

    /// Has the leader decide a request, once. Returns the answer after this member has applied it.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn run(
        &self,
        host: &(impl DirectHost + ?Sized),
        takes_space: bool,
        body: Bytes,
    ) -> Result<Bytes, RequestError> {
        let group = self.id(host).await?;
        let give_up = host.as_host().now().after(DECISION_TIMEOUT);
        let mut left = DECISION_TIMEOUT;
        loop {
            let request = Request { takes_space, body: body.clone() };
            match host.request(group, Ask::Write(request.into()), left).await.map(outcome) {
                Ok(Outcome::Done(answer)) => return Ok(answer),
                // In both cases, nothing has happened.
                Ok(Outcome::Lost) | Err(RequestError::Refused(Refusal::SESSION_EXPIRED)) => {}
                // The group is new, and this member opens it just now.
                Err(RequestError::Refused(Refusal::WRONG_GROUP)) if !left.is_zero() => {
                    host.as_host().pause(OPENING_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
            left = give_up.since(host.as_host().now());
        }
    }

    /// Returns once this member has everything that was acknowledged before the call.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn caught_up(
        &self,
        host: &(impl DirectHost + ?Sized),
    ) -> Result<GroupId, RequestError> {
        let group = self.id(host).await?;
        match host.request(group, Ask::ReadBarrier, DECISION_TIMEOUT).await {
            // The group is new, and this member opens it just now.
            Err(RequestError::Refused(Refusal::WRONG_GROUP)) => {
                host.as_host().barrier_within(group, DECISION_TIMEOUT).await.map(|()| group)
            }
            answered => answered.map(|_| group),
        }
    }
}

fn outcome(reply: Reply) -> Outcome {
    match reply {
        Reply::Written(answer) => answer.unpack().expect("its state machine answers it"),
        _ => unreachable!("a write is answered as one"),
    }
}
