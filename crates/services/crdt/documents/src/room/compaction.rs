//! Compaction: replaces updates by one that contains them.
//!
//! A *join* merges the plain updates. A *rebuild* takes all updates and drops deleted content; it
//! costs the whole document, so it waits until the rest exceeds a quarter of the largest update.
//!
//! Invariant: one change writes the result and removes the fields that went into it. Several
//! members may do so at once. Each write outlives the removals that have not seen it, so the last
//! results stay, and together they contain everything.

use super::Room;
use super::loading::{Loaded, bytes_of};
use crate::closing::Closing;
use crate::fields::{Form, Stored};
use crate::host::Event;
use crate::job::{JobFailure, JobKind};
use crate::limits::LINGER;
use bytes::Bytes;
use mutants::{Bug, planted};

/// How the document has grown, as far as this member knows.
#[derive(Default)]
pub(super) struct Growth {
    /// Of all updates. `None` before the first load.
    stored_bytes: Option<usize>,
    /// What this member has saved since its last compaction.
    new_updates: usize,
    new_bytes: usize,
    /// Whether the document may be more than the result of one rebuild.
    is_untidy: bool,
    /// A rebuild has ended its process, and would do so again.
    cannot_rebuild: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    AsNeeded,
    Whole,
}

impl Room {
    pub(super) fn note_loaded(&self, updates: &[Stored]) {
        let growth = &mut self.state().growth;
        let plain = updates.iter().filter(|stored| stored.form() == Form::Plain).count();
        if growth.stored_bytes.replace(bytes_of(updates)).is_none() {
            // A process may have ended before its compaction.
            growth.new_updates += plain;
        }
        growth.is_untidy |= plain > 0 || updates.len() > 1;
    }

    pub(super) fn note_saved(&self, updates: usize, bytes: usize) {
        self.note_received(bytes);
        let growth = &mut self.state().growth;
        growth.new_updates += updates;
        growth.new_bytes += bytes;
        growth.is_untidy = true;
        self.wake.compaction.notify_one();
    }

    pub(super) fn note_received(&self, bytes: usize) {
        self.state().growth.stored_bytes.iter_mut().for_each(|stored| *stored += bytes);
    }

    /// The size of the document. It is compacted first if so many bytes more would not fit.
    pub(super) async fn stored_bytes(&self, more: usize) -> Result<usize, Closing> {
        let known = self.state().growth.stored_bytes;
        let fits = |bytes: &usize| more == 0 || bytes + more <= self.rooms.sizes.document_bytes;
        if let Some(bytes) = known.filter(fits) {
            return Ok(bytes);
        }
        let bytes = bytes_of(&self.load().await?.updates);
        if fits(&bytes) {
            return Ok(bytes);
        }
        self.compact(Extent::Whole).await?;
        Ok(self.state().growth.stored_bytes.unwrap_or(bytes))
    }

    /// Ends once the room is closed.
    pub(super) async fn compact_until_closed(&self) {
        loop {
            if self.has_grown() {
                drop(self.compact(Extent::AsNeeded).await);
            } else if !self.is_idle() {
                self.wake.compaction.notified().await;
            } else {
                // Clients that only reconnect cost no rebuild.
                self.host().sleep(LINGER).await;
                if self.is_idle() && self.state().growth.is_untidy {
                    drop(self.compact(Extent::Whole).await);
                } else if self.rooms.close(self) {
                    return;
                }
            }
        }
    }

    fn has_grown(&self) -> bool {
        let (growth, sizes) = (&self.state().growth, self.rooms.sizes);
        growth.new_updates >= sizes.compacted_after || growth.new_bytes > sizes.document_bytes / 8
    }

    /// After a failure the updates stay as they are, until the next compaction. It is reported.
    async fn compact(&self, extent: Extent) -> Result<(), Closing> {
        let began = self.host().now();
        let loaded = self.load().await;
        {
            let growth = &mut self.state().growth;
            (growth.new_updates, growth.new_bytes) = (0, 0);
            growth.is_untidy &= extent == Extent::AsNeeded;
        }
        let compacted = async { self.replace(loaded?, extent).await }.await;
        self.report_call(Event::COMPACT, began, &compacted);
        compacted
    }

    async fn replace(&self, mut loaded: Loaded<'_>, extent: Extent) -> Result<(), Closing> {
        let Some(result) = self.merge(&mut loaded.updates, extent).await? else { return Ok(()) };
        // Other rooms may load while this one waits for its copies.
        let (read, _share) = loaded.end_turn();
        let (result, fields) = Stored::cut(Form::Merged, result, self.rooms.sizes.field_bytes);
        let mut removed: Vec<Bytes> = read.iter().flat_map(|one| one.names.clone()).collect();
        if planted(Bug::UnreadFieldsRemoved) {
            removed = self.read(self.command("hkeys", [])).await?.into_iter().flatten().collect();
        }
        removed.retain(|name| !result.names.contains(name) || planted(Bug::OwnResultRemoved));
        if removed.is_empty() {
            return Ok(());
        }
        // Also if the result is there already: another member may be removing it.
        let written = self.command("hset", fields.into_iter().flat_map(<[Bytes; 2]>::from));
        self.change(vec![written, self.command("hdel", removed)]).await?;
        let mut state = self.state();
        let stored = state.growth.stored_bytes.unwrap_or(0) + result.update.len();
        state.growth.stored_bytes = Some(stored.saturating_sub(bytes_of(&read)));
        Ok(())
    }

    /// Leaves only those in `updates` that the result contains. `None` if there is nothing to gain.
    async fn merge(
        &self,
        updates: &mut Vec<Stored>,
        extent: Extent,
    ) -> Result<Option<Bytes>, JobFailure> {
        let largest = updates.iter().map(|stored| stored.update.len()).max().unwrap_or(0);
        let is_whole = extent == Extent::Whole || bytes_of(updates) - largest > largest / 4;
        updates.retain(|stored| is_whole || stored.form() == Form::Plain);
        if updates.len() <= 1 && updates.iter().all(|stored| stored.form() == Form::Merged) {
            return Ok(None);
        }
        if is_whole && !self.state().growth.cannot_rebuild {
            match self.compute(JobKind::Rebuild, updates, &[]).await {
                Err(JobFailure::Fatal) => self.state().growth.cannot_rebuild = true,
                rebuilt => return Ok(rebuilt?.pop()),
            }
        }
        Ok(self.compute(JobKind::Join, updates, &[]).await?.pop())
    }
}
