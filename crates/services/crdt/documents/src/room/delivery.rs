//! Delivery: answers the state vectors of clients, and then passes on what is stored.
//!
//! A plain update goes out as it is. A merged one may be all that this member ever sees of its
//! parts, so after it, and after missed notices, clients get the difference from the room's vector.
//!
//! Invariant: each synced seat was sent at least what the room's vector covers.

use super::Room;
use super::loading::bytes_of;
use crate::closing::{Closing, Reason};
use crate::fields::{Stored, is_merged_or_cut};
use crate::host::Event;
use crate::job::{JobFailure, JobKind};
use crate::limits::{BATCH_UPDATES_MAX, REQUESTS_APART_MAX, VECTORS_AT_ONCE};
use crate::outbox::{Seat, Waiting};
use crate::state_vector::StateVector;
use crate::wire::{EMPTY_UPDATE, Message, place_in_order};
use bytes::Bytes;
use crdt_merging::ChangedKey;
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Default)]
pub(super) struct Delivery {
    /// The seats whose state vectors were answered, by their numbers.
    synced: BTreeMap<u64, Arc<Seat>>,
    vector: StateVector,
    /// State vectors without an answer.
    requests: VecDeque<(Bytes, Waiting)>,
    /// Fields with plain updates that were written since the last delivery.
    written: BTreeSet<Bytes>,
    /// Whether the synced seats may lack more than these.
    is_behind: bool,
    /// The seats that have sent plain updates, and do not need them back.
    authors: BTreeMap<Bytes, u64>,
}

/// One turn of the loop.
enum Work {
    Sync(Round),
    Pass(Vec<Bytes>),
}

/// Differences that one job computes.
struct Round {
    vectors: Vec<Bytes>,
    /// With the place of each one's vector.
    requests: Vec<(usize, Waiting)>,
    /// Whether the first vector is the room's.
    catches_up: bool,
}

impl Delivery {
    pub(super) fn forget(&mut self, seat: &Seat) {
        self.synced.remove(&seat.number);
        self.requests.retain(|(_, waiting)| waiting.seat.number != seat.number);
    }

    pub(super) fn note_author(&mut self, id: Bytes, seat: &Seat) {
        // Some notices never come. An echo does no harm.
        if self.authors.len() >= 2 * Threshold::BatchedUpdates.of(BATCH_UPDATES_MAX) {
            self.authors.clear();
        }
        self.authors.insert(id, seat.number);
    }

    /// Gives all requests the vector of what all their clients have.
    fn join_requests(&mut self) {
        let vectors = self.requests.iter().flat_map(|(one, _)| StateVector::decode(one.clone()));
        let common = vectors.reduce(|mut common, vector| {
            common.meet(&vector);
            common
        });
        let common = common.unwrap_or_default().encode();
        self.requests.iter_mut().for_each(|(vector, _)| vector.clone_from(&common));
    }

    fn next_work(&mut self) -> Option<Work> {
        let written = std::mem::take(&mut self.written);
        let is_behind = std::mem::take(&mut self.is_behind);
        let catches_up = (is_behind || !written.is_empty()) && !self.synced.is_empty();
        // A request loads the whole document anyway, and must not wait for a pause in the typing.
        if catches_up && !is_behind && self.requests.is_empty() {
            return Some(Work::Pass(written.into_iter().collect()));
        }
        if self.requests.len() > REQUESTS_APART_MAX {
            self.join_requests();
        }
        let vectors = catches_up.then(|| self.vector.encode()).into_iter().collect();
        let mut round = Round { vectors, requests: Vec::new(), catches_up };
        while let Some((vector, waiting)) = self.requests.pop_front() {
            let known = round.vectors.iter().position(|known| *known == vector);
            if known.is_none() && round.vectors.len() == VECTORS_AT_ONCE {
                self.requests.push_front((vector, waiting));
                break;
            }
            round.requests.push((known.unwrap_or(round.vectors.len()), waiting));
            round.vectors.extend(known.is_none().then_some(vector));
        }
        (!round.vectors.is_empty()).then_some(Work::Sync(round))
    }
}

impl Room {
    /// Answers with the missing part and with the vector of the document.
    pub(crate) fn sync(&self, seat: &Arc<Seat>, vector: Bytes) -> Result<(), Closing> {
        let vector = StateVector::decode(vector)?.encode();
        let waiting = seat.wait_with(vector.len())?;
        let requests = &mut self.state().delivery.requests;
        // Each may cost a load, so a client has one at a time.
        requests.retain(|(_, earlier)| earlier.seat.number != seat.number);
        requests.push_back((vector, waiting));
        self.wake.delivery.notify_one();
        Ok(())
    }

    pub(crate) fn on_changed(&self, changed: &ChangedKey) {
        let mut state = self.state();
        if changed.existed && !changed.exists {
            // Their next edits would rest on what is gone.
            let closing = Reason::TryAgain.because("the document was deleted");
            state.seats.values().for_each(|seat| seat.close(closing.clone()));
        }
        let delivery = &mut state.delivery;
        delivery.is_behind |= changed.fields.is_none();
        for field in changed.fields.iter().flatten() {
            if is_merged_or_cut(field) {
                delivery.is_behind |= !planted(Bug::MergedNotPassedOn);
            } else if Threshold::BatchedUpdates
                .is_reached(delivery.written.len(), BATCH_UPDATES_MAX)
            {
                delivery.is_behind = true;
            } else {
                delivery.written.insert(field.clone());
            }
        }
        self.wake.delivery.notify_one();
    }

    pub(crate) fn on_missed_notices(&self) {
        self.state().delivery.is_behind = true;
        self.wake.delivery.notify_one();
        self.on_presence();
    }

    pub(super) async fn deliver_updates(&self) {
        loop {
            let work = self.state().delivery.next_work();
            let delivered = match work {
                Some(Work::Pass(fields)) => self.pass_on(fields).await,
                Some(Work::Sync(round)) => self.sync_round(round).await,
                None => {
                    self.wake.delivery.notified().await;
                    continue;
                }
            };
            if let Err(closing) = delivered {
                // They get what they have missed when they return.
                let synced = std::mem::take(&mut self.state().delivery.synced);
                synced.values().for_each(|seat| seat.close(closing.clone()));
            }
        }
    }

    /// A field that is gone meanwhile is part of a merged update, whose notice follows.
    async fn pass_on(&self, fields: Vec<Bytes>) -> Result<(), Closing> {
        let mut updates = self.load_fields(fields).await?;
        let is_foreign = |one: &mut Stored| !self.state().delivery.authors.contains_key(&one.id);
        let mut others: Vec<Stored> = updates.extract_if(.., is_foreign).collect();
        if !others.is_empty() {
            self.screen(&mut others).await?;
            self.note_received(bytes_of(&others));
            updates.append(&mut others);
        }
        updates.sort_by_key(|stored| place_in_order(&stored.update));
        let delivery = &mut self.state().delivery;
        for stored in updates {
            let author = delivery.authors.remove(&stored.id);
            let readers = delivery.synced.values().filter(|seat| Some(seat.number) != author);
            readers.for_each(|seat| seat.send(Message::Update(stored.update.clone())));
        }
        Ok(())
    }

    /// Fails if the synced seats were to catch up, and have not.
    async fn sync_round(&self, round: Round) -> Result<(), Closing> {
        let began = self.host().now();
        let synced = self.answer(&round).await;
        for (_, waiting) in &round.requests {
            self.report_call(Event::SYNC, began, &synced);
            match &synced {
                Ok(()) => self.tell_presence(&waiting.seat),
                Err(closing) => waiting.seat.close(closing.clone()),
            }
        }
        if round.catches_up { synced } else { Ok(()) }
    }

    async fn answer(&self, round: &Round) -> Result<(), Closing> {
        let mut loaded = self.load().await?;
        let computed = self.compute(JobKind::Difference, &mut loaded.updates, &round.vectors).await;
        let (results, unmerged) = match computed {
            // Clients merge the updates themselves, and send all that they have.
            Err(JobFailure::Fatal) => (vec![StateVector::default().encode()], &loaded.updates[..]),
            computed => (computed?, &[][..]),
        };
        let vector = StateVector::decode(results.first().cloned().unwrap_or_default())?;
        let send = |seat: &Seat, place: usize, message: fn(Bytes) -> Message| {
            unmerged.iter().for_each(|one| seat.send(Message::Update(one.update.clone())));
            seat.send(message(results.get(1 + place).cloned().unwrap_or(EMPTY_UPDATE)));
        };
        let super::State { seats, delivery, .. } = &mut *self.state();
        if round.catches_up {
            delivery.synced.values().for_each(|seat| send(seat, 0, Message::Update));
        }
        match round.catches_up || delivery.synced.is_empty() {
            true => delivery.vector = vector.clone(),
            // The document has less than before while this member compares its keys with another.
            false => delivery.vector.meet(&vector),
        }
        let vector = vector.encode();
        for (place, Waiting { seat, .. }) in &round.requests {
            seat.sends_all.store(!unmerged.is_empty(), Ordering::Relaxed);
            // The vector comes first, so a client that counts as synced has sent its own part.
            seat.send(Message::StateVector(vector.clone()));
            send(seat, *place, Message::MissingPart);
            if seats.contains_key(&seat.number) {
                delivery.synced.insert(seat.number, Arc::clone(seat));
            }
        }
        Ok(())
    }
}
