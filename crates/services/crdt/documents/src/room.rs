//! Room: one open document at one member.
//!
//! Connections and notices leave work in its state. Five loops in one task do that work, so that
//! none waits for another: `saving`, `delivery`, `compaction`, and two for `presence`. A room holds
//! no copy of its document; it reads the fields when it needs them (`loading`).

mod compaction;
mod delivery;
mod loading;
mod presence;
mod saving;

use crate::awareness::Awareness;
use crate::closing::Closing;
use crate::host::{Event, Host, StartTask};
use crate::outbox::Seat;
use crate::rooms::{DocumentId, Rooms};
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tasks::join::first_of;
use tokio::sync::Notify;

pub(crate) struct Room {
    rooms: Arc<Rooms>,
    pub(crate) document: DocumentId,
    state: Mutex<State>,
    wake: Wakers,
}

#[derive(Default)]
struct State {
    /// By their numbers.
    seats: BTreeMap<u64, Arc<Seat>>,
    saving: saving::Saving,
    delivery: delivery::Delivery,
    growth: compaction::Growth,
    awareness: Awareness,
    /// The ids of stored updates that no job can read.
    unreadable: BTreeSet<Bytes>,
}

/// Each wakes one loop. A call before the loop waits is kept.
#[derive(Default)]
struct Wakers {
    saving: Notify,
    delivery: Notify,
    compaction: Notify,
    own_presence: Notify,
    others_presence: Notify,
}

impl Room {
    pub(crate) fn new(rooms: Arc<Rooms>, document: DocumentId) -> Arc<Room> {
        Arc::new(Room { rooms, document, state: Mutex::default(), wake: Wakers::default() })
    }

    /// The task of this room. It does not run twice: after a panic, edits that it had taken may be
    /// unsaved. Its clients reconnect and send them again.
    pub(crate) fn task(self: &Arc<Room>) -> StartTask {
        let (room, mut has_run) = (Arc::clone(self), false);
        Box::new(move || {
            if std::mem::replace(&mut has_run, true) {
                room.rooms.abandon(&room);
                return Box::pin(std::future::ready(()));
            }
            Box::pin(Arc::clone(&room).run())
        })
    }

    pub(crate) fn close_seats(&self, closing: &Closing) {
        self.state().seats.values().for_each(|seat| seat.close(closing.clone()));
    }

    /// Runs until the room has closed.
    async fn run(self: Arc<Room>) {
        let updates = first_of(self.save_updates(), self.deliver_updates());
        let presence = first_of(self.write_presence(), self.read_presence());
        first_of(first_of(updates, presence), self.compact_until_closed()).await;
    }

    pub(crate) fn seat(&self, seat: &Arc<Seat>) {
        self.state().seats.insert(seat.number, Arc::clone(seat));
    }

    /// What the client has sent is still saved.
    pub(crate) fn leave(&self, seat: &Seat) {
        let mut state = self.state();
        state.seats.remove(&seat.number);
        state.delivery.forget(seat);
        let ended = state.awareness.leave(seat.number, self.host().now());
        self.announce(&state, &ended);
        self.wake.compaction.notify_one();
    }

    pub(crate) fn is_idle(&self) -> bool {
        let state = self.state();
        state.seats.is_empty() && state.saving.is_idle()
    }

    fn host(&self) -> &dyn Host {
        &*self.rooms.host
    }

    fn report_call<T, E>(&self, name: &'static str, began: Monotonic, result: &Result<T, E>) {
        let (took, has_failed) = (self.host().now().since(began), result.is_err());
        self.host().report(&self.document, Event::Call { name, took, has_failed });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
