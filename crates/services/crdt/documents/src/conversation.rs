//! Conversation: the protocol of one connection, for y-websocket with one document or for
//! Hocuspocus with several.
//!
//! Invariant: a message reaches a room only through a seat that the [`Gate`] has admitted, and an
//! update only with the right to write. Not here: the socket, which the caller serves with
//! [`Conversation::receive`], [`Conversation::tick`] and the [`Outbox`].

use crate::awareness;
use crate::closing::{Closing, Reason};
use crate::limits::{
    CONNECTION_DOCUMENTS_MAX, KEEP_ALIVE, NAME_BYTES_MAX, RECHECK, ROUTE_BYTES_MAX,
    TICKET_BYTES_MAX, TICKET_WITHIN,
};
use crate::outbox::{Outbox, Seat};
use crate::room::Room;
use crate::rooms::{DocumentId, Rooms};
use crate::state_vector::StateVector;
use crate::wire::{Access, Message, only_deletes};
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Decides on tickets.
pub trait Gate: Send + Sync {
    /// # Errors
    /// The ticket does not open this document, or no longer.
    fn admit(&self, document: &DocumentId, ticket: &str) -> Result<Admission, Closing>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    pub access: Access,
    /// Until the ticket expires.
    pub time_left: Duration,
}

pub struct Conversation {
    rooms: Arc<Rooms>,
    gate: Box<dyn Gate>,
    database: u8,
    outbox: Arc<Outbox>,
    /// By their routes. That of y-websocket is `None`.
    open: BTreeMap<Option<Arc<str>>, OpenDocument>,
    /// The routes that have sent a state vector before their ticket.
    early: Vec<String>,
    /// When it last had an open document, or began.
    used: Monotonic,
    keep_alive_due: Monotonic,
    next_tick: Monotonic,
}

/// Leaves its room when it is dropped.
struct OpenDocument {
    room: Arc<Room>,
    seat: Arc<Seat>,
    ticket: String,
    access: Access,
}

impl Drop for OpenDocument {
    fn drop(&mut self) {
        self.room.leave(&self.seat);
    }
}

impl Conversation {
    /// A connection of Hocuspocus, whose messages name their documents and bring their tickets.
    pub fn hocuspocus(rooms: Arc<Rooms>, gate: Box<dyn Gate>, database: u8) -> Conversation {
        let now = rooms.host.now();
        Conversation {
            outbox: Arc::new(Outbox::new(rooms.host.memory())),
            rooms,
            gate,
            database,
            open: BTreeMap::new(),
            early: Vec::new(),
            used: now,
            keep_alive_due: now.after(KEEP_ALIVE),
            next_tick: now.after(RECHECK),
        }
    }

    /// A connection of y-websocket. If the ticket is refused, its outbox is closed.
    pub fn y_websocket(
        rooms: Arc<Rooms>,
        gate: Box<dyn Gate>,
        document: DocumentId,
        ticket: String,
    ) -> Conversation {
        let mut conversation = Conversation::hocuspocus(rooms, gate, document.database);
        if let Err(closing) = conversation.enter(None, document.name, ticket) {
            conversation.outbox.close(closing);
        }
        conversation
    }

    #[must_use]
    pub fn outbox(&self) -> &Arc<Outbox> {
        &self.outbox
    }

    /// Whether a ticket has opened a document that is still open.
    #[must_use]
    pub fn has_documents(&self) -> bool {
        !self.open.is_empty()
    }

    /// Takes a message of the client.
    pub fn receive(&mut self, message: Bytes) {
        if self.outbox.is_closed() {
            return;
        }
        let taken = match self.open.get(&None) {
            Some(open) => Message::decode(message).map(|message| open.take(message)).map(Ok),
            None => Message::decode_routed(message).map(|(route, one)| self.route(&route, one)),
        };
        if let Err(closing) = taken.map_err(Closing::from).flatten() {
            self.outbox.close(closing);
        }
    }

    /// Closes the connection after a message that was too long to read. Any of its documents may
    /// have been meant.
    pub fn refuse_oversized(&mut self, closing: Closing) {
        for OpenDocument { room, seat, .. } in self.open.values() {
            seat.drop_unsent();
            room.deny_too_large(seat, &closing);
        }
        self.outbox.close(closing);
    }

    /// When [`Conversation::tick`] is due. A message may change that.
    #[must_use]
    pub fn next_tick(&self) -> Monotonic {
        self.next_tick
    }

    /// Checks the tickets again, and shows the client that the connection lives.
    pub fn tick(&mut self) {
        let now = self.rooms.host.now();
        self.next_tick = now.after(RECHECK);
        for open in self.open.values_mut() {
            self.used = now;
            match self.gate.admit(&open.room.document, &open.ticket) {
                Ok(Admission { access, time_left }) => {
                    open.access = access;
                    self.next_tick = self.next_tick.min(now.after(time_left.min(RECHECK)));
                }
                // A refusal is final for clients, though they may have a new ticket by now. They
                // show it when they connect again, and only that refusal ends their sync.
                Err(closing) => open.seat.expel(Reason::TryAgain.because(closing.sentence)),
            }
        }
        self.open.retain(|_, open| !open.seat.is_closed());
        if now.since(self.used) >= TICKET_WITHIN {
            self.outbox.close(Reason::NoTicket.because("no document was opened in time"));
        }
        if now >= self.keep_alive_due {
            self.keep_alive_due = now.after(KEEP_ALIVE);
            let nothing = Message::Awareness(awareness::encode(&[]));
            self.open.values().for_each(|open| open.seat.send(nothing.clone()));
        }
    }

    /// Takes a message of Hocuspocus.
    fn route(&mut self, route: &str, message: Message) -> Result<(), Closing> {
        if route.len() > ROUTE_BYTES_MAX {
            return Err(name_too_long());
        }
        let key = Some(Arc::from(route));
        self.open.retain(|_, open| !open.seat.is_closed());
        match (message, self.open.get(&key)) {
            (Message::Ticket(ticket), _) => self.log_in(route, ticket),
            (Message::Close(_), _) => drop(self.open.remove(&key)),
            (message, Some(open)) => open.take(message),
            (Message::StateVector(_), None) if self.early.len() < CONNECTION_DOCUMENTS_MAX => {
                self.early.push(route.to_owned());
            }
            // The sync after the ticket brings these edits again.
            _ => {}
        }
        Ok(())
    }

    fn log_in(&mut self, route: &str, ticket: String) {
        let name = route.split('\0').next().unwrap_or_default().to_owned();
        let has_asked = self.early.extract_if(.., |early| early == route).count() > 0;
        let key = Some(Arc::from(route));
        match self.enter(key.clone(), name, ticket) {
            Ok(open) => {
                open.seat.send(Message::Admitted(open.access));
                if has_asked {
                    // Nothing of a client without a ticket was kept, so it gets everything.
                    open.take(Message::StateVector(StateVector::default().encode()));
                }
            }
            Err(closing) if closing.reason == Reason::TryAgain => self.outbox.close(closing),
            Err(closing) => {
                self.open.remove(&key);
                self.outbox.send(key, Message::Denied(closing.sentence));
            }
        }
    }

    /// Opens a document, or gives an open one a new ticket.
    fn enter(
        &mut self,
        route: Option<Arc<str>>,
        name: String,
        ticket: String,
    ) -> Result<&OpenDocument, Closing> {
        if name.len() > NAME_BYTES_MAX {
            return Err(name_too_long());
        }
        if name.is_empty() || name.contains('\0') {
            return Err(Reason::Malformed.because("a document needs a name without zero bytes"));
        }
        if ticket.len() > TICKET_BYTES_MAX {
            return Err(Reason::NoTicket.because("the ticket is too long to be one"));
        }
        if self.open.len() == CONNECTION_DOCUMENTS_MAX && !self.open.contains_key(&route) {
            let limit = format!("a connection has at most {CONNECTION_DOCUMENTS_MAX} documents");
            return Err(Reason::TooLarge.because(limit));
        }
        let document = DocumentId { database: self.database, name };
        let Admission { access, time_left } = self.gate.admit(&document, &ticket)?;
        self.used = self.rooms.host.now();
        self.next_tick = self.next_tick.min(self.used.after(time_left.min(RECHECK)));
        let open = self.open.entry(route.clone()).or_insert_with(|| {
            let (room, seat) = self.rooms.enter(&document, route, &self.outbox);
            OpenDocument { room, seat, ticket: String::new(), access }
        });
        (open.ticket, open.access) = (ticket, access);
        Ok(open)
    }
}

impl OpenDocument {
    fn take(&self, message: Message) {
        let OpenDocument { room, seat, access, .. } = self;
        let taken = match (message, access) {
            (Message::StateVector(vector), _) => room.sync(seat, vector),
            (Message::MissingPart(update) | Message::Update(update), Access::Write) => {
                room.save(seat, update)
            }
            (Message::Awareness(states), _) => room.share_states(seat, states),
            // Every client answers the room's vector, with the deletions that it knows of.
            (Message::MissingPart(update), _) => return seat.tell_saved(only_deletes(&update)),
            (Message::Update(_), _) => return seat.tell_saved(false),
            (Message::AwarenessQuery, _) => return room.tell_presence(seat),
            _ => return,
        };
        if let Err(closing) = taken {
            seat.close(closing);
        }
    }
}

fn name_too_long() -> Closing {
    Reason::TooLarge.because(format!("the name of a document has at most {NAME_BYTES_MAX} bytes"))
}
