//! Rooms: the documents that are open at one member, and the task that tells them of changed keys.
//!
//! Invariants: a document has one room, which closes only without seats or after a panic. A member
//! without rooms does not listen, so its other writes cost nothing more.

use crate::closing::Reason;
use crate::host::Host;
use crate::limits::{LOADS_MAX, Sizes};
use crate::outbox::{Outbox, Seat};
use crate::room::Room;
use bytes::Bytes;
use clocks::NodeId;
use crdt_merging::ChangedKey;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Semaphore;
use tokio::sync::broadcast::error::RecvError;

const DOCUMENT: &str = "doc:";
const PRESENCE: &str = "presence:";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DocumentId {
    pub database: u8,
    pub name: String,
}

impl DocumentId {
    /// The hash with its updates.
    #[must_use]
    pub fn key(&self) -> Bytes {
        format!("{DOCUMENT}{}", self.name).into()
    }

    /// The string with the awareness states of one member's clients.
    pub(crate) fn presence_key(&self, member: NodeId) -> Bytes {
        format!("{PRESENCE}{}:{}", self.name, suffix(member)).into()
    }
}

fn suffix(member: NodeId) -> String {
    format!("{:x}", member.0)
}

pub struct Rooms {
    pub(crate) host: Box<dyn Host>,
    pub(crate) sizes: Sizes,
    /// Bulkhead for whole documents in memory.
    pub(crate) loads: Semaphore,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    rooms: BTreeMap<DocumentId, Arc<Room>>,
    is_listening: bool,
    /// Counts the seats that were ever taken.
    seats: u64,
}

impl Rooms {
    pub fn new(host: impl Host + 'static, sizes: Sizes) -> Arc<Rooms> {
        let (host, loads) = (Box::new(host), Semaphore::new(LOADS_MAX));
        Arc::new(Rooms { host, sizes, loads, open: Mutex::default() })
    }

    /// How many documents are open.
    pub fn count(&self) -> usize {
        self.open().rooms.len()
    }

    /// Takes a seat in the room of a document.
    pub(crate) fn enter(
        self: &Arc<Rooms>,
        document: &DocumentId,
        route: Option<Arc<str>>,
        outbox: &Arc<Outbox>,
    ) -> (Arc<Room>, Arc<Seat>) {
        let mut open = self.open();
        if !std::mem::replace(&mut open.is_listening, true) {
            let rooms = Arc::clone(self);
            self.host.spawn(Box::new(move || Box::pin(Arc::clone(&rooms).listen())));
        }
        open.seats += 1;
        let seat = Seat::new(open.seats, route, Arc::clone(outbox));
        let room = open.rooms.entry(document.clone()).or_insert_with(|| {
            let room = Room::new(Arc::clone(self), document.clone());
            self.host.spawn(room.task());
            room
        });
        room.seat(&seat);
        (Arc::clone(room), seat)
    }

    /// Closes a room if it is still idle. Returns whether it was.
    pub(crate) fn close(&self, room: &Room) -> bool {
        let mut open = self.open();
        room.is_idle() && open.rooms.remove(&room.document).is_some()
    }

    /// Closes a room with all its seats. The next client of its document gets a new room.
    pub(crate) fn abandon(&self, room: &Arc<Room>) {
        let mut open = self.open();
        if open.rooms.get(&room.document).is_some_and(|known| Arc::ptr_eq(known, room)) {
            open.rooms.remove(&room.document);
        }
        room.close_seats(&Reason::TryAgain.because("the document is opened again after an error"));
    }

    async fn listen(self: Arc<Rooms>) {
        let mut notices = self.host.databases().notices().await;
        // Rooms may have read before the first notice.
        let mut changed: Option<Arc<Vec<ChangedKey>>> = None;
        loop {
            {
                let mut open = self.open();
                match &changed {
                    Some(keys) => keys.iter().for_each(|key| self.tell(&open, key)),
                    None => open.rooms.values().for_each(|room| room.on_missed_notices()),
                }
                if open.rooms.is_empty() {
                    open.is_listening = false;
                    return;
                }
            }
            changed = match notices.recv().await {
                Ok(changed) => changed,
                Err(RecvError::Lagged(_)) => None,
                Err(RecvError::Closed) => return,
            };
        }
    }

    fn tell(&self, open: &Open, changed: &ChangedKey) {
        let Ok(key) = std::str::from_utf8(&changed.key) else { return };
        let room_of = |name: &str| {
            open.rooms.get(&DocumentId { database: changed.database, name: name.to_owned() })
        };
        if let Some(room) = key.strip_prefix(DOCUMENT).and_then(room_of) {
            room.on_changed(changed);
        } else if let Some(rest) = key.strip_prefix(PRESENCE)
            && let Some((name, member)) = rest.rsplit_once(':')
            && member != suffix(self.host.member())
            && let Some(room) = room_of(name)
        {
            room.on_presence();
        }
    }

    fn open(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
