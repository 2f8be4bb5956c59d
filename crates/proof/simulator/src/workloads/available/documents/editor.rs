//! Editor: a client with a copy of one document, which counts unsaved messages as Hocuspocus does.

use super::super::clients::{COPIED_DOCUMENTS, DOCUMENTS};
use super::super::gossip_host::run_tasks;
use super::super::judge::require;
use super::super::member::member_at;
use super::editors;
use super::room_host::{OpenGate, ProcessRooms, is_declared};
use super::word_judge::{Edits, STAYS, Updates, apply, text_of};
use crate::cluster::network::Slot;
use crate::cluster::world::{Phase, World};
use crate::mark::Mark;
use bytes::Bytes;
use clocks::NodeId;
use crdt_available_tasks::Host;
use crdt_documents::wire::Message;
use crdt_documents::{Conversation, DocumentId};
use determinism::{Chance, MILLISECOND, Rng, SECOND};
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use yrs::updates::encoder::Encode;
use yrs::{Doc, IdSet, ReadTxn, Text, Transact};

/// Nanoseconds for which editors work on one document.
const DOCUMENT_LIFETIME: u64 = 3 * SECOND;
/// This one only reads documents that the others have closed. Its reconnects bring nothing new.
const LATE_READER: usize = 0;
/// Mean nanoseconds between two steps.
const PAUSE: u64 = 80 * MILLISECOND;

pub(super) struct Editor {
    index: usize,
    rng: Rng,
    pub(super) document: DocumentId,
    copy: Doc,
    /// All that it has made or got. Its copy may show less while updates arrive out of order.
    pub(super) known: Updates,
    /// Counts its copies and its words.
    made: u64,
    unsaved: Edits,
    link: Option<Link>,
}

/// A connection to the process of a member.
struct Link {
    slot: Slot,
    member: NodeId,
    life: u64,
    conversation: Conversation,
    /// Messages that were not answered with *saved* yet. The missing part counts from the start.
    unanswered: usize,
    is_synced: bool,
    /// An update that it sends after later ones.
    held_back: Option<Bytes>,
}

pub(super) fn plan_step(world: &mut World, index: usize, delay: u64) {
    world.after(delay, move |world| {
        let mut editor = editors(world).all[index].take().expect("it is in no other step");
        editor.step(world);
        let pause = editor.rng.exponential(PAUSE);
        editors(world).all[index] = Some(editor);
        plan_step(world, index, pause);
    });
}

impl Editor {
    pub(super) fn new(index: usize, rng: Rng) -> Editor {
        let document = DocumentId { database: DOCUMENTS, name: String::new() };
        let (copy, unsaved) = (Doc::with_client_id(0), Edits::default());
        Editor {
            index,
            rng,
            document,
            copy,
            known: Updates::default(),
            made: 0,
            unsaved,
            link: None,
        }
    }

    pub(super) fn is_saved(&self) -> bool {
        self.link.as_ref().is_some_and(|link| link.is_synced && link.unanswered == 0)
    }

    fn step(&mut self, world: &mut World) {
        let is_editing = world.phase == Phase::Safety;
        let lag = if self.index == LATE_READER { 2 } else { 0 };
        let number = (world.heap.now().0 / DOCUMENT_LIFETIME).saturating_sub(lag);
        if is_editing && self.document.name != number.to_string() {
            let database = if number % 4 == 3 { COPIED_DOCUMENTS } else { DOCUMENTS };
            self.document = DocumentId { database, name: number.to_string() };
            self.close_tab();
        }
        if self.link.as_ref().is_some_and(|link| world.nodes[link.slot].life != link.life) {
            // The process has ended, and its rooms with it.
            self.link = None;
            if is_editing && self.rng.flip() {
                self.close_tab();
            }
        }
        if self.link.as_ref().is_some_and(|link| world.nodes[link.slot].paused) {
            return;
        }
        self.read(world);
        match self.rng.below(100) {
            _ if self.link.is_none() && self.rng.flip() => self.connect(world),
            0..12 => self.send_held_back(),
            _ if !is_editing => self.send_held_back(),
            12..18 => self.link = None,
            18 => self.close_tab(),
            19..24 => self.move_cursor(),
            24..80 if self.index != LATE_READER => self.edit(world),
            _ => {}
        }
        if let Some(link) = &self.link {
            run_tasks(world, link.slot);
        }
    }

    /// Begins again without a copy.
    fn close_tab(&mut self) {
        self.made += 1;
        self.copy = Doc::with_client_id(100 * self.made + self.index as u64);
        (self.link, self.known, self.unsaved) = Default::default();
    }

    fn connect(&mut self, world: &mut World) {
        let (slot, database) = (self.rng.index(world.nodes.len()), self.document.database);
        if world.nodes[slot].paused || !is_declared(world, slot, database) {
            return;
        }
        if !self.unsaved.insertions.is_empty() {
            world.marks.reach(Mark::OfflineEditsMerged);
        }
        let rooms = ProcessRooms::of(world, slot).rooms;
        self.link = Some(Link {
            slot,
            member: world.nodes[slot].id,
            life: world.nodes[slot].life,
            conversation: Conversation::hocuspocus(rooms, Box::new(OpenGate), database),
            unanswered: 1,
            is_synced: false,
            held_back: None,
        });
        let vector = self.copy.transact().state_vector().encode_v1();
        self.send(&Message::Ticket(String::new()));
        self.send(&Message::StateVector(vector.into()));
    }

    fn send(&mut self, message: &Message) {
        if let Some(link) = &mut self.link {
            link.conversation.receive(message.encode(Some(&self.document.name)));
        }
    }

    fn send_held_back(&mut self) {
        if let Some(update) = self.link.as_mut().and_then(|link| link.held_back.take()) {
            self.send(&Message::Update(update));
        }
    }

    fn move_cursor(&mut self) {
        self.made += 1;
        let [client, clock] = [self.index as u64, self.made % 128].map(|it| it.to_le_bytes()[0]);
        self.send(&Message::Awareness(vec![1, client, clock, 2, b'{', b'}'].into()));
    }

    /// Inserts a new word between two others, or deletes one.
    fn edit(&mut self, world: &mut World) {
        let (shown, text) = (text_of(&self.copy), self.copy.get_or_insert_text("text"));
        let words: Vec<&str> = shown.split_whitespace().collect();
        let place = self.rng.index(words.len() + 1);
        let length = |word: &&str| u32::try_from(word.len() + 1).expect("it is short");
        let at = words[..place].iter().map(length).sum();
        let judged = editors(world).judge.of(&self.document);
        let mut change = self.copy.transact_mut();
        if let Some(word) = words.get(place).filter(|_| self.rng.chance(Chance::percent(30))) {
            text.remove_range(&mut change, at, length(word));
            judged.deleted.insert((*word).to_owned());
            self.unsaved.deletions.push((*word).to_owned());
        } else {
            self.made += 1;
            let word = format!("{}.{}", self.index, self.made);
            text.insert(&mut change, at, &format!("{word} "));
            judged.inserted.insert(word.clone());
            self.unsaved.insertions.push(word);
        }
        let update = Bytes::from(change.encode_update_v1());
        drop(change);
        self.known.0.push(update.clone());
        let Some(link) = &mut self.link else { return };
        link.unanswered += 1;
        match link.held_back.is_none() && self.rng.chance(Chance::percent(10)) {
            true => link.held_back = Some(update),
            false => self.send(&Message::Update(update)),
        }
    }

    /// Takes all that the member has sent.
    fn read(&mut self, world: &mut World) {
        while let Some(link) = &mut self.link {
            let outbox = link.conversation.outbox().clone();
            let next = pin!(outbox.next()).poll(&mut Context::from_waker(Waker::noop()));
            let message = match next {
                Poll::Ready(Ok(message)) => Message::decode_routed(message).expect("it is sound").1,
                Poll::Ready(Err(_)) => return self.link = None,
                Poll::Pending => return self.compare_with_member(world),
            };
            match message {
                Message::StateVector(vector) => {
                    let missing = yrs::diff_updates_v1(&self.known.merged(), &vector);
                    self.send(&Message::MissingPart(missing.expect("it is sound").into()));
                }
                Message::MissingPart(update) => {
                    link.is_synced = true;
                    self.take(update);
                }
                Message::Update(update) => self.take(update),
                Message::Saved(true) => {
                    link.unanswered -= 1;
                    if link.unanswered == 0 {
                        world.marks.reach(Mark::DocumentSaved);
                        let saved = std::mem::take(&mut self.unsaved);
                        editors(world).judge.of(&self.document).on_saved(link.member, saved);
                    }
                }
                Message::Close(why) => unreachable!("no edit is refused for good, but {why}"),
                _ => {}
            }
        }
    }

    fn take(&mut self, update: Bytes) {
        apply(&self.copy, &update);
        self.known.0.push(update);
    }

    /// Its member has what it has called saved. While the rooms there are idle, it has no more.
    fn compare_with_member(&mut self, world: &mut World) {
        let Some(link) = self.link.as_ref().filter(|link| link.is_synced) else { return };
        if !self.rng.chance(Chance::percent(20)) {
            return;
        }
        let engine = member_at(world, link.slot).expect("it runs").host.engine();
        let (stored, known) = (Updates::stored(&engine, &self.document).ids(), self.known.ids());
        let check = |all: &[IdSet; 2], some: &[IdSet; 2], invariant| {
            let lacking = [0, 1].map(|kind| all[kind].diff(&some[kind]));
            require(lacking.iter().all(IdSet::is_empty), invariant, || {
                format!("editor {} and member {} differ by {lacking:?}", self.index, link.member)
            })
        };
        // A comparison of states may bring the removals of a compaction before its result.
        if link.unanswered == 0 && world.marks.count(Mark::StatesCompared) == 0 {
            world.check(check(&known, &stored, STAYS));
        }
        if ProcessRooms::of(world, link.slot).is_idle() {
            world.check(check(&stored, &known, "an editor gets what its member has"));
        }
    }
}
