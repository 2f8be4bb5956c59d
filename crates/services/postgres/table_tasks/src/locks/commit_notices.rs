//! Commit Notices: a follower's unlock travels beside its commit, so that COMMIT need not wait for
//! a further call.
//!
//! The notice names the session's locks, and one locked row that the commit writes. No other
//! transaction writes that row meanwhile. So the leader frees the locks once it finds a newer
//! version there. It looks before a request meets these locks, and after each entry while sessions
//! wait for them. The member still frees them after the commit, but no session waits for that.
//!
//! Invariant: a member skips that wait only if the leader has the notice, and the member's own copy
//! shows what the leader looks for.

use crate::limits::LOCK_CALL;
use crate::locks::lock_leader::{Leading, wake};
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::Term;
use sql_rows::{Commit, Timestamp};
use sql_transactions::{CommitNotice, FreedLocks, LockAnswer, LockAsk, LockCall, LockSite, Wakes};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// At the leader: the notices of commits that it has not seen yet, by session.
#[derive(Default)]
pub(crate) struct Notices(BTreeMap<u64, CommitNotice>);

/// At the member: the notice of one commit.
pub struct Announcement {
    site: LockSite,
    notice: CommitNotice,
    /// The leader of this term has it.
    term: Mutex<Option<Term>>,
}

impl Notices {
    /// A later call of the session replaces its notice.
    pub(crate) fn note_freed(&mut self, freed: &FreedLocks) {
        if self.0.get(&freed.session).is_some_and(|notice| notice.freed.turn < freed.turn) {
            self.0.remove(&freed.session);
        }
    }
}

impl Leading {
    pub(crate) fn forget_old_notices(&mut self) {
        let Leading { notices, locks, .. } = self;
        notices.0.retain(|session, _| locks.knows(*session));
    }

    /// Whether a commit that has ended could change the answer to this request.
    fn may_be_outdated(&self, ask: &LockAsk) -> bool {
        !self.notices.0.is_empty()
            && (self.notices.0.contains_key(&ask.session) || !self.locks.are_free(ask))
    }
}

/// At the member.
impl Tables {
    /// For the commit that ends a session's transaction, whose last snapshot has this timestamp.
    /// `None` if a notice would save nothing.
    pub fn announcement(
        &self,
        host: &dyn Host,
        session: u64,
        commit: &Commit,
        since: Timestamp,
    ) -> Option<Announcement> {
        let group = self
            .first()
            .filter(|first| self.locks.has_any(session) && self.follows(host, *first))?;
        let first = self.first_group(host)?;
        let rows = commit.writes.iter().map(|write| &write.key).filter(|row| first.has(row));
        let (site, freed, row) = self.locks.announce(session, group, rows)?;
        Some(Announcement {
            site,
            notice: CommitNotice { freed, row, since },
            term: Mutex::default(),
        })
    }

    /// Sends the notice while the commit is under way. The commit does not wait for it.
    pub async fn announcing<T>(
        &self,
        host: &dyn Host,
        announcement: &Announcement,
        commit: impl Future<Output = T>,
    ) -> T {
        let announce = async {
            let call = LockCall::FreeWithCommit(announcement.notice.clone());
            if let Some(LockAnswer::Freed(term)) =
                self.call_leader(host, announcement.site, &call).await
            {
                *lock(&announcement.term) = Some(term);
            }
            std::future::pending().await
        };
        first_of(commit, announce).await
    }

    /// The transaction is committed. Its session need not wait for the locks that the leader frees
    /// by itself.
    pub fn note_committed(&self, host: &dyn Host, announcement: Announcement) {
        let CommitNotice { freed, row, since } = announcement.notice;
        let term = *lock(&announcement.term);
        if let Some(term) = term
            && self.first_group(host).is_some_and(|first| first.is_committed_after(&row, since))
        {
            self.locks.free_announced((announcement.site, term), freed);
        }
    }
}

/// At the leader.
impl Tables {
    pub(crate) fn on_notice(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        new: CommitNotice,
    ) -> LockAnswer {
        let session = new.freed.session;
        let kept = self.keep(&**host, site, |leading| {
            if !leading.locks.is_latest(&new.freed) {
                return None;
            }
            let is_awaited = leading.locks.is_awaited(&new.freed.keys);
            leading.notices.0.insert(session, new);
            Some((leading.name.term, is_awaited))
        });
        match kept {
            Ok(Some((term, is_awaited))) => {
                if is_awaited {
                    let (tables, watching) = (Arc::clone(self), Arc::clone(host));
                    host.spawn(Box::pin(async move {
                        let watch = tables.watch_commit(&watching, site, session);
                        watching.within(LOCK_CALL, watch).await;
                    }));
                }
                LockAnswer::Freed(term)
            }
            Ok(None) => LockAnswer::Later,
            Err(answer) => answer,
        }
    }

    /// Returns once the session has no notice here.
    async fn watch_commit(&self, host: &SharedHost, site: LockSite, session: u64) {
        loop {
            let seen = host.visible(site.group);
            self.free_committed(host, site, |one| one == session);
            if self.keep(&**host, site, |leading| leading.notices.0.contains_key(&session))
                != Ok(true)
            {
                return;
            }
            host.applied_beyond(site.group, seen).await;
        }
    }

    /// Must come before a request is answered. Its client may know of a commit that this member has
    /// yet to apply.
    pub(crate) async fn free_committed_for(
        &self,
        host: &SharedHost,
        site: LockSite,
        ask: &LockAsk,
    ) -> Result<(), LockAnswer> {
        let may_be_outdated = self.keep(&**host, site, |leading| {
            let may_be = leading.may_be_outdated(ask);
            if may_be {
                leading.locks.expect(ask);
            }
            may_be
        })?;
        if !may_be_outdated {
            return Ok(());
        }
        host.barrier_within(site.group, LOCK_CALL).await.map_err(|_| LockAnswer::Later)?;
        self.free_committed(host, site, |_| true);
        // A request that has waited is void if its session has ended meanwhile.
        let is_wanted = self.keep(&**host, site, |leading| leading.locks.knows(ask.session))?;
        if is_wanted { Ok(()) } else { Err(LockAnswer::Later) }
    }

    fn free_committed(&self, host: &SharedHost, site: LockSite, is_meant: impl Fn(u64) -> bool) {
        let signs = self.keep(&**host, site, |leading| -> Vec<(u64, u64, Bytes, Timestamp)> {
            let notices = leading.notices.0.iter().filter(|(session, _)| is_meant(**session));
            notices.map(|(at, it)| (*at, it.freed.turn, it.row.clone(), it.since)).collect()
        });
        let (Ok(mut signs), Some(first)) = (signs, self.first_group(&**host)) else { return };
        // Other requests do not wait for these reads.
        signs.retain(|(_, _, row, since)| first.is_committed_after(row, *since));
        let mut wakes = Wakes::new();
        let _ = self.keep(&**host, site, |leading| {
            for (session, turn, ..) in signs {
                let is_same = |notice: &CommitNotice| notice.freed.turn == turn;
                if leading.notices.0.get(&session).is_some_and(is_same)
                    && let Some(CommitNotice { freed, .. }) = leading.notices.0.remove(&session)
                {
                    leading.locks.free(&freed, &mut wakes);
                    leading.recalls.note_freed(&[freed]);
                }
            }
        });
        wake(host, wakes);
    }
}
