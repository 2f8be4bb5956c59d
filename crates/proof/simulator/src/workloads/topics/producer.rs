//! Producers of a partition: plain ones, and idempotent ones that number their batches.
//!
//! As Kafka's clients do, an idempotent producer has up to five batches under way, repeats those
//! whose answers were lost, and must never be stuck. Copies of its last batches arrive late. Not
//! here: what the partitions must hold in the end (`checkers::record_log`).

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::topics::metadata::{PARTITIONS, TopicMetadata};
use crate::workloads::topics::records::{BATCH_RECORDS_MAX, encode};
use crate::workloads::topics::{TopicJudge, log_violation};
use checkers::record_log::Record;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use std::collections::VecDeque;
use topics::{Append, Command, Outcome, Producer, Refusal};

/// Batches from the oldest that is not answered on, as `max.in.flight.requests.per.connection`.
const UNDER_WAY_MAX: u64 = 5;
/// How often a copy of an answered batch arrives late.
const LATE_COPY: Chance = Chance::percent(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Batch {
    /// How many came before it.
    place: u64,
    /// The numbers of its records, from 1 on. The sequence numbers are one less.
    first: u64,
    count: u64,
}

/// One producer, which writes to one partition.
pub(crate) struct ProducerClient {
    number: u64,
    rng: Rng,
    metadata: TopicMetadata,
    /// What it numbers its batches with; `None`: it does not.
    id: Option<Option<i64>>,
    written: u64,
    batches: u64,
    /// Batches that were sent and not answered, the oldest first.
    under_way: VecDeque<Batch>,
    answered: VecDeque<Batch>,
    asking: Option<Batch>,
    /// The place of the first batch that began after the cluster was replaced, until it is
    /// answered. So long, batches go in their order: a restored partition lets the first batch that
    /// it lacks skip numbers, and would refuse those that arrive after this one.
    in_order_until: Option<u64>,
}

impl ProducerClient {
    /// A producer that has written nothing.
    pub(crate) fn new(number: u64, is_idempotent: bool, rng: Rng) -> ProducerClient {
        ProducerClient {
            number,
            rng,
            metadata: TopicMetadata::default(),
            id: is_idempotent.then_some(None),
            written: 0,
            batches: 0,
            under_way: VecDeque::new(),
            answered: VecDeque::new(),
            asking: None,
            in_order_until: None,
        }
    }

    /// The next batch: a new one while there is room, or one that was not answered.
    fn choose(&mut self) -> Batch {
        if !self.answered.is_empty() && self.id.is_some() && self.rng.chance(LATE_COPY) {
            return self.answered[self.rng.index(self.answered.len())];
        }
        if let Some(oldest) = self.under_way.front().filter(|_| self.in_order_until.is_some()) {
            return *oldest;
        }
        let oldest = self.under_way.front().map(|batch| batch.place);
        let has_room = oldest.is_none_or(|oldest| self.batches - oldest < UNDER_WAY_MAX);
        let may_send_ahead = has_room && self.id.is_some();
        if self.under_way.is_empty() || may_send_ahead && self.rng.flip() {
            let count = self.rng.between(1, BATCH_RECORDS_MAX);
            let (place, first) = (self.batches, self.written + 1);
            self.under_way.push_back(Batch { place, first, count });
            self.written += count;
            self.batches += 1;
            return *self.under_way.back().expect("it was added");
        }
        // Mostly in order; what was sent on a connection of its own may arrive at any time.
        let index = if self.rng.flip() { 0 } else { self.rng.index(self.under_way.len()) };
        self.under_way[index]
    }

    fn records(&self, batch: Batch) -> Vec<Record> {
        let numbers = batch.first..batch.first + batch.count;
        numbers.map(|number| Record { producer: self.number, number, transaction: 0 }).collect()
    }

    fn on_refused(&self, batch: Batch, refusal: Refusal) -> Result<(), Violation> {
        let is_oldest = self.under_way.front() == Some(&batch);
        if refusal == Refusal::OutOfOrderSequence && !is_oldest {
            // An earlier one has not arrived, or so many came later that this one is forgotten.
            return Ok(());
        }
        let detail = format!("producer {}: {batch:?} was refused: {refusal:?}", self.number);
        Err(Violation { invariant: "a producer can repeat its oldest batch", detail })
    }
}

impl Client for ProducerClient {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        self.asking = None;
        if let Some(request) = self.metadata.request() {
            return request;
        }
        let propose = |group, command: Command| {
            let action = Action::Propose(command.into());
            Request { group, caller: None, action }
        };
        let id = match self.id {
            Some(None) => return propose(self.metadata.coordinating(), Command::NewProducer),
            Some(Some(id)) => Some(Producer { id, epoch: 0 }),
            None => None,
        };
        if id.is_none() {
            judges.of::<TopicJudge>().record_logs.is_plain(self.number);
        }
        let batch = self.choose();
        self.asking = Some(batch);
        let at_ms = (now.0 / MILLISECOND) as i64;
        let sequence = (batch.first - 1) as i32;
        let records = encode(&self.records(batch), id.map(|id| (id, sequence)), at_ms);
        let place = self.metadata.place(self.number % PARTITIONS);
        let appends = vec![Append { partition: place.id, batch: records }];
        propose(place.group, Command::Append { appends, at_ms })
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        if self.metadata.on_response(&response) {
            return Ok(());
        }
        let Response::Answered(_, answer) = response else { return Ok(()) };
        let appended = match answer.open() {
            Some(Outcome::Producer(id)) => {
                self.id = Some(Some(*id));
                return Ok(());
            }
            Some(Outcome::Appended(appended)) => appended[0],
            _ => return Ok(()),
        };
        let batch = self.asking.take().expect("it asked to append");
        let appended = match appended {
            Ok(appended) => appended,
            // It asks for the new place, and sends the batch again.
            Err(Refusal::Moved | Refusal::Deleted) => {
                self.metadata.forget_places();
                return Ok(());
            }
            Err(refusal) => {
                judges.marks.reach(Mark::BatchOutOfOrder);
                return self.on_refused(batch, refusal);
            }
        };
        judges.marks.reach(Mark::RecordsAppended);
        self.in_order_until.take_if(|place| *place == batch.place);
        if let Some(at) = self.under_way.iter().position(|other| *other == batch) {
            self.under_way.remove(at);
            self.answered.push_back(batch);
            if self.answered.len() as u64 > UNDER_WAY_MAX {
                self.answered.pop_front();
            }
        }
        let partition = self.number % PARTITIONS;
        for (offset, record) in (appended.offset..).zip(self.records(batch)) {
            log_violation(
                judges.of::<TopicJudge>().record_logs.acknowledged(partition, offset, record),
            )?;
        }
        Ok(())
    }

    /// As a client does, it repeats what was not answered on its last connection. There, answers
    /// come in order.
    fn on_restored(&mut self) {
        let last = self.answered.iter().map(|batch| batch.place).max();
        self.under_way.retain(|batch| last.is_none_or(|last| batch.place > last));
        self.answered.clear();
        self.in_order_until = Some(self.batches);
    }

    fn on_reconnected(&mut self) {
        self.in_order_until = Some(self.batches);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(150 * MILLISECOND)
    }
}
