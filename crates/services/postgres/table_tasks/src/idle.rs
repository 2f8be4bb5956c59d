//! Idle tasks: those of the first group's leader wait while that group applies nothing.
//!
//! All their work begins with an entry: a commit, the first entry of a new leader, or the one in
//! the consistent core that founds the group.

use crate::Tables;
use clocks::GroupId;
use std::time::Duration;
use tasks::Host;

impl Tables {
    /// Returns at the latest when the first group has changed since this call, which must come
    /// before the task looks for work. See [`Host::idle`].
    pub fn next_change<'a>(&'a self, host: &'a dyn Host) -> impl Future<Output = ()> + Send + 'a {
        let first = self.first();
        let group = first.unwrap_or(GroupId::CONSISTENT_CORE);
        let seen = host.visible(group);
        async move {
            if self.first() == first {
                host.idle(group, seen, Duration::ZERO).await;
            }
        }
    }

    /// Waits for a [change](Tables::next_change), unless this member leads the first group.
    pub(crate) async fn idle_unless_leading(
        &self,
        host: &dyn Host,
        change: impl Future<Output = ()>,
    ) {
        if self.first().is_none_or(|first| host.leads(first).is_none()) {
            change.await;
        }
    }
}
