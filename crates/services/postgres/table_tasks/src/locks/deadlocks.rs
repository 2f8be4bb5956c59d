//! Deadlocks: collects the waits of all members, for cycles through several keepers
//! (`sql_transactions::WaitGraph`).
//!
//! The sessions of a member share these calls. A member that does not answer adds no waits.

use crate::limits::LOCK_CALL;
use crate::{Tables, lock};
use bytes::Bytes;
use sql_transactions::{WaitGraph, WaitingSession};
use std::sync::Arc;
use std::time::Duration;
use tasks::join::all;
use tasks::{Host, SharedHost};

/// The first byte of a call for the waits of a member.
pub(crate) const KIND: u8 = 71;

/// While it exists, other sessions learn that this one waits for a lock of its member.
pub struct LocalWait(Arc<Tables>, u64);

impl Drop for LocalWait {
    fn drop(&mut self) {
        lock(&self.0.locks.local_waits).remove(&self.1);
    }
}

impl Tables {
    /// Whether the locks of this session's database lie at several keepers.
    pub fn has_several_keepers(&self, session: u64) -> bool {
        self.locks.layout_of(session).is_some_and(|layout| !layout.ranges.is_empty())
    }

    /// For a session that has `waited` for that lock before.
    pub fn begin_local_wait(
        self: &Arc<Tables>,
        host: &dyn Host,
        session: u64,
        waited: Duration,
    ) -> LocalWait {
        let since = host.wall_ms().unsigned_abs().saturating_sub(waited.as_millis() as u64);
        lock(&self.locks.local_waits).insert(session, WaitingSession { group: None, since });
        LocalWait(Arc::clone(self), session)
    }

    /// Whether a session that waits has to give up, to end a deadlock.
    pub async fn is_deadlock_victim(&self, host: &SharedHost, session: u64) -> bool {
        let first = self.all_waits(host).await.filter(|graph| graph.is_victim(session));
        let Some(first) = first else { return false };
        let Some(mut second) = self.all_waits(host).await.map(Arc::unwrap_or_clone) else {
            return false;
        };
        second.confirm(&first);
        second.is_victim(session)
    }

    async fn all_waits(&self, host: &SharedHost) -> Option<Arc<WaitGraph>> {
        let calling = Arc::clone(host);
        let call = move |()| {
            let host = Arc::clone(&calling);
            async move { collect(&*host).await.map(Arc::new) }
        };
        self.locks.wait_calls.ask(host, ((), |_, ()| {}), call).await
    }

    /// The waits of this member's sessions, and those at its keepers.
    pub(crate) fn own_waits(&self) -> WaitGraph {
        let local = self.locks.owners.get().map(|owners| owners.waits()).unwrap_or_default();
        let local = local.into_iter().map(|(waiter, holder)| (waiter, holder, None));
        let edges = local.chain(self.keepers.waits()).collect();
        let mut waiting = self.locks.waiting();
        waiting.extend(lock(&self.locks.local_waits).iter());
        WaitGraph { waiting, edges }
    }
}

async fn collect(host: &dyn Host) -> Option<WaitGraph> {
    let members = host.cluster().and_then(|core| core.members()).ok()?;
    let members: Vec<_> = members.iter().map(|member| member.id).collect();
    let ask = async |member| {
        let answer = host.within(LOCK_CALL / 4, host.call(member, Bytes::from_static(&[KIND])));
        WaitGraph::decode(answer.await??).ok()
    };
    let mut graph = WaitGraph::default();
    all(members.into_iter().map(ask)).await.into_iter().flatten().for_each(|own| graph.add(own));
    Some(graph)
}
