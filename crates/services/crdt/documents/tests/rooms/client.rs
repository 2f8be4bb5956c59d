//! A client of Hocuspocus' protocol with a copy of the document `notes`.

use crate::member::{DATABASE, Member};
use bytes::Bytes;
use crdt_documents::wire::{Access, Message};
use crdt_documents::{Admission, Closing, Conversation, DocumentId, Gate, Reason, Rooms};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use yrs::updates::decoder::Decode;
use yrs::updates::encoder::Encode;
use yrs::{Doc, GetString, ReadTxn, StateVector, Text, Transact, Update};

pub(crate) const NAME: &str = "notes";

/// The tickets are `read` and `write`.
pub(crate) struct PlainTickets;

impl Gate for PlainTickets {
    fn admit(&self, _: &DocumentId, ticket: &str) -> Result<Admission, Closing> {
        let access = match ticket {
            "read" => Access::Read,
            "write" => Access::Write,
            _ => return Err(Reason::NoTicket.because("no ticket")),
        };
        Ok(Admission { access, time_left: Duration::MAX })
    }
}

pub(crate) struct Client {
    member: Member,
    pub(crate) copy: Doc,
    pub(crate) conversation: Conversation,
    pub(crate) route: String,
    pub(crate) closed: Option<Reason>,
}

impl Client {
    /// It has sent nothing yet.
    pub(crate) fn new((member, rooms): &(Member, Arc<Rooms>), copy: Doc) -> Client {
        let conversation =
            Conversation::hocuspocus(Arc::clone(rooms), Box::new(PlainTickets), DATABASE);
        Client { member: member.clone(), copy, conversation, route: NAME.to_owned(), closed: None }
    }

    /// Logs in and syncs. Returns what it has heard.
    pub(crate) fn open(&mut self, ticket: &str) -> Vec<Message> {
        self.send(&Message::Ticket(ticket.to_owned()));
        let vector = self.copy.transact().state_vector().encode_v1();
        self.send(&Message::StateVector(vector.into()));
        self.hear()
    }

    pub(crate) fn send(&mut self, message: &Message) {
        self.conversation.receive(message.encode(Some(&self.route)));
    }

    /// Applies updates and answers state vectors, until nothing more comes.
    pub(crate) fn hear(&mut self) -> Vec<Message> {
        let (mut heard, outbox) = (Vec::new(), Arc::clone(self.conversation.outbox()));
        loop {
            self.member.settle();
            let next = pin!(outbox.next()).poll(&mut Context::from_waker(Waker::noop()));
            let Poll::Ready(next) = next else { return heard };
            self.closed = next.as_ref().err().map(|closing| closing.reason);
            let Ok(next) = next else { return heard };
            let (route, message) = Message::decode_routed(next).expect("it is sound");
            assert_eq!(route, self.route);
            match &message {
                Message::StateVector(vector) => {
                    let vector = StateVector::decode_v1(vector).expect("it is sound");
                    let missing = self.copy.transact().encode_state_as_update_v1(&vector);
                    self.send(&Message::MissingPart(missing.into()));
                }
                Message::MissingPart(update) | Message::Update(update) => {
                    let update = Update::decode_v1(update).expect("it is sound");
                    self.copy.transact_mut().apply_update(update).expect("it is sound");
                }
                _ => {}
            }
            heard.push(message);
        }
    }

    /// Sends an update. Returns what it hears of saving.
    pub(crate) fn save(&mut self, update: Bytes) -> Vec<bool> {
        self.send(&Message::Update(update));
        saved(&self.hear())
    }

    pub(crate) fn insert(&self, at: u32, string: &str) -> Bytes {
        let text = self.copy.get_or_insert_text("text");
        let mut change = self.copy.transact_mut();
        text.insert(&mut change, at, string);
        change.encode_update_v1().into()
    }

    pub(crate) fn delete(&self, at: u32, length: u32) -> Bytes {
        let text = self.copy.get_or_insert_text("text");
        let mut change = self.copy.transact_mut();
        text.remove_range(&mut change, at, length);
        change.encode_update_v1().into()
    }

    pub(crate) fn text(&self) -> String {
        self.copy.get_or_insert_text("text").get_string(&self.copy.transact())
    }
}

pub(crate) fn saved(heard: &[Message]) -> Vec<bool> {
    let status = |one: &Message| if let Message::Saved(is) = one { Some(*is) } else { None };
    heard.iter().filter_map(status).collect()
}
