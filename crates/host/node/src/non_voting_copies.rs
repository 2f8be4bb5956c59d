//! The host's part in non-voting copies: it tells the log machine which of them fit on the disk,
//! and wakes tasks that follow a copy when readers leave it.
//!
//! Not here: adding, dropping and watching copies (`replica`).

use crate::NodeHandle;
use clocks::{GroupId, LogIndex};
use replica::{CopyRoom, LogEvent};
use std::pin::pin;
use std::sync::atomic::Ordering;
use store::Shortage;

impl NodeHandle {
    /// As [`NodeHandle::applied_beyond`], but also returns once the group is read at other members.
    pub async fn applied_here_beyond(&self, group: GroupId, index: LogIndex) {
        let progress = self.shared.progress_of(group);
        loop {
            let mut changes = pin!(progress.changes.notified());
            changes.as_mut().enable();
            if progress.applied.load(Ordering::Acquire) > index || !self.engine().holds(group) {
                return;
            }
            changes.await;
        }
    }

    /// Copies leave one more reserve than a shortage needs, so they go before any write is refused.
    pub(crate) fn tell_copy_room(&self, free_bytes: u64, reserve_bytes: u64) {
        let kept = Shortage::Streams.begins_below(reserve_bytes).saturating_add(reserve_bytes);
        let free_bytes = free_bytes.saturating_sub(kept);
        let room = CopyRoom { free_bytes, group_bytes: self.counted_group_bytes() };
        self.shared.log.leave([LogEvent::CopyRoom(room).into()]);
    }
}
