//! Lock Recalls: the leader takes a delegation back, and learns the locks that were given under it.
//!
//! One task for each member recalls all that is wanted from it. Sessions that need those scopes
//! wait meanwhile. A member that does not answer is given up: its writers are then kept apart from
//! the others only by the check at commit, until it answers again.

use crate::Tables;
use crate::limits::{LOCK_INTERVAL, LOCK_SILENCE};
use crate::locks::call_about;
use crate::locks::keepers::KeeperName;
use crate::locks::lock_leader::{Leading, Reach, wake};
use clocks::NodeId;
use sql_transactions::{FreedLocks, Handover, LockAnswer, LockCall, Recall, Wakes};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;
use tasks::SharedHost;

/// The recalls that are under way.
#[derive(Default)]
pub(crate) struct Recalls {
    /// What was freed since each member was called. Its answer may still list these locks.
    freed: BTreeMap<NodeId, Vec<FreedLocks>>,
    /// Sessions whose requests are blocked.
    pub(crate) blocked: BTreeMap<u64, Waker>,
}

impl Recalls {
    pub(crate) fn note_freed(&mut self, freed: &[FreedLocks]) {
        self.freed.values_mut().for_each(|since| since.extend_from_slice(freed));
    }

    fn unblock(&mut self) {
        std::mem::take(&mut self.blocked).into_values().for_each(Waker::wake);
    }
}

impl Leading {
    fn begin_recall(&mut self, member: NodeId) -> Option<(Recall, u64)> {
        let recall = self.delegations.next_recall(member)?;
        self.recalls.freed.insert(member, Vec::new());
        Some((recall, self.guard(member)))
    }

    fn take_over(&mut self, member: NodeId, recall: &Recall, handover: &Handover) -> Wakes {
        let mut wakes = Wakes::new();
        self.locks.take_over(member, handover);
        for freed in self.recalls.freed.remove(&member).unwrap_or_default() {
            self.locks.free(&freed, &mut wakes);
        }
        self.note_uses();
        self.delegations.on_handed_over(member, recall);
        self.recalls.unblock();
        wakes
    }

    /// Others do not wait for the delegations of this member any more.
    pub(crate) fn give_up(&mut self, member: NodeId) {
        self.delegations.give_up(member);
        self.recalls.unblock();
    }
}

impl Tables {
    /// Begins the recalls that the delegations have asked for.
    pub(super) fn recall_from(
        self: &Arc<Tables>,
        host: &SharedHost,
        name: KeeperName,
        all: Vec<NodeId>,
    ) {
        for member in all {
            host.spawn(Box::pin(Arc::clone(self).recall(Arc::clone(host), name, member)));
        }
    }

    async fn recall(self: Arc<Tables>, host: SharedHost, name: KeeperName, member: NodeId) {
        let mut reach = Reach::new(host.now());
        while let Some((recall, guard)) =
            self.keep_as(&*host, name, |leading| leading.begin_recall(member)).flatten()
        {
            let (call, called) =
                (LockCall::Recall { term: name.term, guard, recall: recall.clone() }, host.now());
            if let Some(LockAnswer::HandedOver(handover)) =
                call_about(&*host, (name.site, None), member, &call).await
            {
                let take_over =
                    |leading: &mut Leading| leading.take_over(member, &recall, &handover);
                wake(&host, self.keep_as(&*host, name, take_over).unwrap_or_default());
                reach = Reach::new(host.now());
                continue;
            }
            reach.note_failure(called, host.now());
            let is_lost = reach.is_down() || reach.silence(host.now()) >= LOCK_SILENCE;
            self.keep_as(&*host, name, |leading| {
                leading.recalls.freed.remove(&member);
                if is_lost || leading.delegations.is_absent(member) {
                    leading.give_up(member);
                }
            });
            host.pause(LOCK_INTERVAL).await;
        }
    }
}
