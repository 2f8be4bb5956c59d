//! Salvage: merges the entries again that were saved from behind damage. They add what only this
//! member had, once the others have brought what comes before them (`crdt_merging::salvage`).

use crate::{Host, Keeper};
use bytes::Bytes;
use clocks::Monotonic;
use crdt_merging::salvage::Salvaged;
use std::collections::VecDeque;
use std::time::Duration;
use store::StoreFailure;

/// Bytes of entries that are stored, or merged, as one batch. The last one may exceed it.
pub const SALVAGED_AT_ONCE: usize = 256 << 10;

/// How long clients wait while no salvaged entry can be merged. The member then serves what it has:
/// the others may be out of reach.
const CLIENTS_WAIT: Duration = Duration::from_secs(5);

/// The salvaged entries of a member.
#[derive(Debug, Default)]
pub struct Salvage {
    entries: VecDeque<Bytes>,
    /// Whether they have files.
    is_stored: bool,
    /// Whether the member has lost its keys, and has no new copy yet.
    pub(crate) is_copying: bool,
    /// When the last entry was merged, or the first one could have been.
    pub(crate) advanced: Monotonic,
}

impl Salvage {
    /// `stored` is `None` if the member has no files with such entries.
    #[must_use]
    pub fn new(stored: Option<VecDeque<Bytes>>, is_copying: bool) -> Salvage {
        let is_stored = stored.is_some();
        Salvage { entries: stored.unwrap_or_default(), is_stored, is_copying, ..Salvage::default() }
    }

    /// Whether the member has lost something, and has not dealt with that yet.
    pub(crate) fn has_damage(&self) -> bool {
        self.is_stored || self.is_copying
    }

    /// Whether clients have to wait, since they would miss writes that they have seen here.
    pub(crate) fn is_mending(&self, host: &impl Host) -> bool {
        !self.entries.is_empty() && host.now().since(self.advanced) < CLIENTS_WAIT
    }
}

impl<H: Host> Keeper<H> {
    /// Merges the next salvaged entries. Returns whether it has merged any. What it merged before
    /// must be synced.
    pub fn merge_salvaged(&mut self) -> Result<bool, StoreFailure> {
        let salvage = &mut self.salvage;
        if !self.merger.is_ready() {
            salvage.advanced = self.host.now();
        }
        self.host.set_mending(salvage.is_mending(&self.host));
        if salvage.is_copying && crdt_merging::Backup::open(&self.engine)?.is_some_and(is_whole) {
            salvage.is_copying = !self.host.end_copying();
        }
        if salvage.entries.is_empty() && std::mem::take(&mut salvage.is_stored) {
            self.host.end_salvage();
            tracing::info!("all saved writes of active-active databases are merged again");
        }
        if salvage.entries.is_empty() {
            return Ok(false);
        }
        let others = self.exchange.vectors().filter(|_| !self.electorate.members.is_empty());
        let mut bytes = 0;
        while let Some(entry) = salvage.entries.front().filter(|_| bytes < SALVAGED_AT_ONCE) {
            match self.merger.salvage(entry, others.as_deref())? {
                Salvaged::Later => break,
                Salvaged::Merged => {}
                Salvaged::MergedAfterLoss(changes) => tracing::error!(
                    "{changes} changes of active-active databases are lost to corruption, \
                     at all nodes"
                ),
            }
            bytes += entry.len();
            salvage.entries.pop_front();
            salvage.advanced = self.host.now();
        }
        Ok(bytes > 0)
    }
}

fn is_whole(copy: crdt_merging::Backup) -> bool {
    copy.has().is_ok_and(|has| has.is_some())
}
