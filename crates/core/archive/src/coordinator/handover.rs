//! Handover: the old cluster's part in a promotion. The write fence follows the archive.
//!
//! A planned promotion loses nothing: every member confirms that it acknowledges no further write,
//! and the last cut begins after that. A temporary fence is lifted only once the archive shows that
//! the promotion has not happened, so it stays while the store is away.

use super::{Activity, Coordinator, Head};
use crate::calls::{Answer, Call, ask, call, members, no_response, unexpected};
use crate::layout::MANIFESTS;
use crate::limits::{CALL_TIMEOUT, DISK_TIMEOUT, HANDOVER_TIMEOUT};
use crate::uploads::work;
use crate::{Archiver, Error, Manifest, Promotion, Stage};
use clocks::GroupId;
use cluster::{Command, FenceChange, WriteFence};
use replica::CutAsk;
use tasks::Host;
use tasks::join::all;

const CORE: GroupId = GroupId::CONSISTENT_CORE;

impl Coordinator<'_> {
    /// Ends the cluster's writes permanently. The coordinator is stopped then.
    pub(super) async fn obey_seal(&self, seal: &Promotion) {
        let fenced = self.set_fence(WriteFence::Permanent).await;
        if self.outcome(Activity::Publishing, fenced).is_some() {
            tracing::warn!("the standby {:016x} was promoted: writes are rejected", seal.standby);
        }
    }

    /// Runs beside the publisher. Returns once it has ended the promotion that `head` requests.
    pub(super) async fn hand_over(&self, head: &Manifest) {
        let Some(request) = head.request() else { return self.keep_open().await };
        tracing::warn!("writes stop for the promotion of the standby {:016x}", request.standby);
        let stage = match self.archive_all_writes().await {
            Ok(()) => Stage::HandedOver,
            Err(error) => Stage::Canceled(error.to_string()),
        };
        let ended = self.archiver.archive().end_handover(request, stage, self.host.random()).await;
        self.outcome(Activity::Publishing, ended);
    }

    /// Never ends.
    async fn keep_open(&self) {
        loop {
            self.has_fence.notified().await;
            if fence_of(self.host) == WriteFence::Temporary
                && self.set_fence(WriteFence::Open).await.is_ok()
            {
                tracing::warn!("the planned promotion was canceled: writes are accepted again");
            }
        }
    }

    async fn archive_all_writes(&self) -> Result<(), Error> {
        let until = self.host.now().after(HANDOVER_TIMEOUT);
        self.check_members_reachable()?;
        self.set_fence(WriteFence::Temporary).await?;
        while let Err(error) = self.check_members_fenced().await {
            if self.host.now() >= until {
                return Err(error);
            }
            // Leases cannot be renewed behind the fence, so it does not wait for a lost member.
            self.check_members_reachable()?;
            self.host.pause(self.limits.cut_interval / 10).await;
        }
        self.archiver.next_cut(self.host, until.since(self.host.now())).await.map(drop)
    }

    fn check_members_reachable(&self) -> Result<(), Error> {
        match members(self.host)?.into_iter().find(|it| self.is_unreachable(*it)) {
            Some(down) => Err(no_response(self.host, down)),
            None => Ok(()),
        }
    }

    /// Also fails while this member lacks changes that others have made to the leaderless state.
    async fn check_members_fenced(&self) -> Result<(), Error> {
        let check = |member| call(self.host, member, &Call::CheckFenced, DISK_TIMEOUT);
        for answer in all(members(self.host)?.into_iter().map(check)).await {
            let (Answer::Fenced { version }, _) = answer? else { return Err(unexpected()) };
            if let Some((state, version)) = self.archiver.settings.leaderless.clone().zip(version) {
                let now = self.host.now();
                work(self.host, move |engine| state.base(engine, &version, now).map(drop)).await?;
            }
        }
        Ok(())
    }

    async fn set_fence(&self, fence: WriteFence) -> Result<(), Error> {
        let change = FenceChange { fence, term: self.term, made: self.host.now() };
        self.host.write(CORE, Command::Fence(change)).await?;
        Ok(())
    }

    /// Whether another writer has created the next manifest.
    pub(super) async fn is_superseded(&self, head: &Head) -> bool {
        let next = self.archiver.archive().header(&MANIFESTS.name(head.manifest.number + 1));
        matches!(self.host.within(CALL_TIMEOUT, next).await, Some(Ok(Some(_))))
    }
}

impl Archiver {
    /// Fails while this member can acknowledge a write, now or after a restart.
    pub(crate) async fn check_fenced(&self, host: &dyn Host) -> Result<Answer, Error> {
        // The fence that it knows could be that of an earlier attempt, which was lifted.
        host.barrier_within(CORE, CALL_TIMEOUT).await?;
        let checked = ask(host, CORE.0, CutAsk::CheckFenced, CALL_TIMEOUT).await;
        checked.map_err(|_| Error::Unavailable("it still has writes under way".to_owned()))?;
        let state = self.settings.leaderless.clone();
        let version = work(host, move |engine| {
            engine.flush()?;
            state.map_or(Ok(None), |state| state.version(engine))
        });
        Ok(Answer::Fenced { version: version.await? })
    }
}

/// An engine that fails stops the node by itself.
pub(crate) fn fence_of(host: &dyn Host) -> WriteFence {
    host.cluster().and_then(|core| core.write_fence()).unwrap_or_default()
}
