//! Saving: checks the updates of a room's clients, and writes all that wait with one command.
//!
//! Invariants: only checked updates are stored. A client hears *saved* once for each update, in
//! order, and only when the database has its `w` copies. After a refusal, nothing of its seat is
//! stored.

use super::Room;
use crate::closing::{Closing, Reason};
use crate::fields::{Form, Stored};
use crate::host::Event;
use crate::job::JobFailure;
use crate::limits::{BATCH_UPDATES_MAX, DELETIONS_FACTOR};
use crate::outbox::{Seat, Waiting};
use crate::wire::{EMPTY_UPDATE, Message, only_deletes};
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Default)]
pub(super) struct Saving {
    /// Each connection has a limit for its part.
    edits: VecDeque<Edit>,
    is_busy: bool,
}

struct Edit {
    update: Bytes,
    waiting: Waiting,
}

impl Saving {
    pub(super) fn is_idle(&self) -> bool {
        self.edits.is_empty() && !self.is_busy
    }

    /// The edits that are saved next.
    fn begin_batch(&mut self, bytes_max: usize) -> Vec<Edit> {
        let mut bytes = 0;
        let most = Threshold::BatchedUpdates.of(BATCH_UPDATES_MAX);
        Threshold::BatchedUpdates.crossed_if(self.edits.len() > most);
        let fitting = self.edits.iter().take(most).take_while(|edit| {
            bytes += edit.update.len();
            bytes <= bytes_max
        });
        let count = fitting.count().max(1).min(self.edits.len());
        self.is_busy = count > 0;
        self.edits.drain(..count).collect()
    }
}

impl Edit {
    fn seat(&self) -> &Seat {
        &self.waiting.seat
    }

    fn refuse(&self, closing: Closing) {
        self.seat().tell_saved(false);
        self.seat().close(closing);
    }
}

impl Room {
    pub(crate) fn save(&self, seat: &Arc<Seat>, update: Bytes) -> Result<(), Closing> {
        let waiting = seat.wait_with(update.len())?;
        // Otherwise it would keep its whole message, which may be much longer.
        let update = Bytes::copy_from_slice(&update);
        self.state().saving.edits.push_back(Edit { update, waiting });
        self.wake.saving.notify_one();
        Ok(())
    }

    /// Tells the operator and the client that its edits are not saved. Applications take a closed
    /// document for a lost connection, but show a denial.
    pub(crate) fn deny_too_large(&self, seat: &Seat, closing: &Closing) {
        self.host().report(&self.document, Event::TooLarge);
        seat.send(Message::Denied(closing.sentence.clone()));
    }

    pub(super) async fn save_updates(&self) {
        loop {
            let mut edits = self.state().saving.begin_batch(self.rooms.sizes.document_bytes);
            if edits.is_empty() {
                self.wake.compaction.notify_one();
                self.wake.saving.notified().await;
                continue;
            }
            let began = self.host().now();
            let saved = self.save_batch(&mut edits).await;
            for edit in edits {
                self.report_call(Event::SAVE, began, &saved);
                match &saved {
                    Ok(()) if planted(Bug::SavedBeforeSync) => {}
                    Ok(()) => edit.seat().tell_saved(true),
                    Err(closing) => edit.refuse(closing.clone()),
                }
            }
        }
    }

    /// Takes the edits out that it refuses.
    async fn save_batch(&self, edits: &mut Vec<Edit>) -> Result<(), Closing> {
        self.refuse_what_is_unfit(edits).await?;
        if edits.is_empty() {
            return Ok(());
        }
        let mut fields = Vec::new();
        for edit in edits.iter().filter(|edit| edit.update != EMPTY_UPDATE) {
            let field_bytes = self.rooms.sizes.field_bytes;
            let (stored, own) = Stored::cut(Form::Plain, edit.update.clone(), field_bytes);
            self.state().delivery.note_author(stored.id, edit.seat());
            fields.extend(own.into_iter().flat_map(<[Bytes; 2]>::from));
        }
        if planted(Bug::SavedBeforeSync) {
            edits.iter().for_each(|edit| edit.seat().tell_saved(true));
        }
        if fields.is_empty() {
            // This member has all that the clients have. A write without effect waits until that
            // has its copies.
            return self.change(vec![self.command("hdel", [Bytes::new()])]).await;
        }
        let changed = self.change(vec![self.command("hset", fields)]).await;
        self.note_saved(edits.len(), edits.iter().map(|edit| edit.update.len()).sum());
        changed
    }

    async fn refuse_what_is_unfit(&self, edits: &mut Vec<Edit>) -> Result<(), Closing> {
        edits.retain(|edit| !edit.seat().is_closed());
        let sent = edits.iter().map(|edit| (edit.seat().number, edit.update.clone()));
        let unreadable = self.check(sent.collect()).await?;
        let insertions = edits.iter().filter(|edit| !only_deletes(&edit.update));
        let mut bytes = self.stored_bytes(insertions.map(|edit| edit.update.len()).sum()).await?;
        let (limit, began) = (self.rooms.sizes.document_bytes, self.host().now());
        for (place, edit) in std::mem::take(edits).into_iter().enumerate() {
            // Every client sends all deletions when it connects, and deletions make room.
            let most = if only_deletes(&edit.update) { DELETIONS_FACTOR * limit } else { limit };
            let refusal = if unreadable.contains(&place) {
                Reason::Malformed.because(
                    "an update is not one of Yjs, is nested too deeply, or needs feature level 6",
                )
            } else if edit.seat().is_closed() {
                continue;
            } else if bytes + edit.update.len() > most && edit.update != EMPTY_UPDATE {
                Reason::TooLarge.because(format!(
                    "edits are no longer saved: the document would exceed {limit} bytes"
                ))
            } else {
                bytes += edit.update.len();
                edits.push(edit);
                continue;
            };
            // Its edits alone may be fit, once it learns what the document has.
            let sends_all = edit.seat().sends_all.load(Ordering::Relaxed);
            let refusal = if sends_all { JobFailure::Fatal.into() } else { refusal };
            self.report_call(Event::SAVE, began, &Err::<(), _>(&refusal));
            if refusal.reason == Reason::TooLarge {
                self.deny_too_large(edit.seat(), &refusal);
            }
            edit.refuse(refusal);
        }
        Ok(())
    }
}
