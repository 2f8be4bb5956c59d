//! A member's first and last dealings with the archive. It looks for a seal before it takes writes,
//! and has its writes archived before it stops. The host bounds both waits.

use super::{Archiver, CORE, is_spoken};
use crate::calls::{Answer, Call, call, leader_of, unexpected};
use crate::coordinator::fence_of;
use crate::limits::{CALL_TIMEOUT, POLL_INTERVAL};
use crate::{CutName, Error, Note};
use cluster::WriteFence;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tasks::Host;

impl Archiver {
    /// Reads the archive's head, and returns [`Archiver::is_sealed`]. `directories` has the ids of
    /// members and of their data directories: an earlier cluster with the same id has had others.
    pub async fn look_for_seal(&self, directories: &BTreeMap<u64, u128>) -> Result<bool, Error> {
        let head = self.archive().head().await?;
        let is_own = head.directories.iter().any(|(id, it)| directories.get(id) == Some(it));
        if is_own && head.seal().is_some() {
            self.is_sealed.store(true, Ordering::Release);
        }
        Ok(self.is_sealed())
    }

    /// Whether this member has found that a standby was promoted. It must reject writes then.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.is_sealed.load(Ordering::Acquire)
    }

    /// Returns once the archive has this member's events, and all that was acknowledged before the
    /// call. `None` if the cluster does not archive.
    pub async fn drain(
        &self,
        host: &dyn Host,
        timeout: Duration,
    ) -> Result<Option<CutName>, Error> {
        if !is_spoken(host) || self.is_sealed() || fence_of(host) == WriteFence::Permanent {
            return Ok(None);
        }
        let until = host.now().after(timeout);
        let cut = loop {
            // The leader of group 0 may stop too.
            match publish(host, until.since(host.now())).await {
                Ok(cut) => break cut,
                Err(error) if host.now() >= until => return Err(error),
                Err(_) => host.pause(POLL_INTERVAL * 4).await,
            }
        };
        let is_awaited = || {
            let state = self.state();
            host.leads(CORE).is_some()
                && state.cut_wanted >= state.published.map(|(begun, _)| begun)
        };
        while host.now() < until && (is_awaited() || !self.waiting_events().is_empty()) {
            host.pause(POLL_INTERVAL).await;
        }
        // Other members that stop get their answers meanwhile.
        host.pause(POLL_INTERVAL * 4).await;
        Ok(Some(cut))
    }

    /// The events that the archive may lack.
    #[must_use]
    pub fn waiting_events(&self) -> Vec<Note> {
        let state = self.state();
        [&state.sent_events[..], &state.events].concat()
    }

    /// Takes over the waiting events of the member's last process.
    pub fn inherit_events(&self, events: Vec<Note>) {
        self.state().events.extend(events);
    }
}

async fn publish(host: &dyn Host, timeout: Duration) -> Result<CutName, Error> {
    let (leader, publish) = (leader_of(host, CORE.0)?, Call::Publish { timeout });
    match call(host, leader, &publish, timeout + CALL_TIMEOUT / 4).await? {
        (Answer::Published(cut), _) => Ok(cut),
        _ => Err(unexpected()),
    }
}
