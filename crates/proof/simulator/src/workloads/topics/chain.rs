//! Chains: instances of a transactional producer that read records, write what follows from them to
//! two partitions, and commit their offset, all in one transaction.
//!
//! Two instances of each chain take over from one another, and now and then one stops in the middle
//! of its work. Each input record must count once (`checkers::record_log`).

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::topics::coordinator_calls::{Coordinate, Coordinated};
use crate::workloads::topics::metadata::{
    PARTITIONS, TopicMetadata, open_partition, topic_partition,
};
use crate::workloads::topics::records::{committed, encode};
use crate::workloads::topics::{TopicJudge, log_violation};
use checkers::record_log::{Record, RecordLogs};
use cluster::PartitionPlace;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use kafka_coordinators::{TransactionError, TransactionRequest};
use std::collections::BTreeSet;
use topics::{Append, BatchHeader, Command, CommittedOffset, Outcome, Producer, Refusal};

const CHAINS: u64 = 2;
/// Chains, and their consumer groups, have these names and the following.
const FIRST_CHAIN: u64 = 1_000;
const TIMEOUT_MS: i64 = 2_500;
const FETCH_BYTES: usize = 300;
/// How often an instance stops in the middle of something, also when it hears nothing, and how
/// often it aborts.
const STOPS: Chance = Chance::percent(2);
const STOPS_UNHEARD: Chance = Chance::percent(40);
const ABORTS: Chance = Chance::percent(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    TakeOver,
    /// Asks for the committed offset.
    Resume,
    Read,
    AddPartitions,
    /// Writes to the output of this number.
    Write(usize),
    AddGroup,
    CommitOffset,
    End {
        is_commit: bool,
    },
}

/// One instance.
pub(crate) struct ChainInstance {
    number: u64,
    chain: u64,
    rng: Rng,
    metadata: TopicMetadata,
    stage: Stage,
    producer: Producer,
    /// The next sequence number at each output.
    sequences: [i32; 2],
    /// The number of its transaction, which no other has.
    transaction: u64,
    sessions: u64,
    /// What its group had committed when it asked.
    known: u64,
    position: u64,
    /// Where its outputs are in this transaction.
    places: Vec<PartitionPlace>,
    /// What is written in this transaction, and up to where it was read.
    outputs: [Vec<Record>; 2],
    read_until: u64,
    is_fenced: bool,
}

impl ChainInstance {
    /// An instance that has not begun.
    pub(crate) fn new(number: u64, rng: Rng) -> ChainInstance {
        ChainInstance {
            number,
            chain: FIRST_CHAIN + number % CHAINS,
            rng,
            metadata: TopicMetadata::default(),
            stage: Stage::TakeOver,
            producer: Producer { id: -1, epoch: -1 },
            sequences: [0; 2],
            transaction: 0,
            sessions: 0,
            known: 0,
            position: 0,
            places: Vec::new(),
            outputs: [Vec::new(), Vec::new()],
            read_until: 0,
            is_fenced: false,
        }
    }

    fn group(&self) -> String {
        format!("chain {}", self.chain)
    }

    /// The partition that it reads.
    fn input(&self) -> u64 {
        self.chain % PARTITIONS
    }

    /// One of the two partitions that it writes to, which begin in different groups.
    fn output(&self, number: usize) -> u64 {
        PARTITIONS + 2 * (self.chain - FIRST_CHAIN) + number as u64
    }

    fn transaction_request(&mut self) -> Option<TransactionRequest> {
        let producer = self.producer;
        Some(match self.stage {
            Stage::TakeOver => TransactionRequest::TakeOver {
                known: None,
                timeout_ms: TIMEOUT_MS,
                owner: String::new(),
            },
            Stage::AddPartitions => {
                // They cannot move while the transaction is open.
                self.places = [0, 1].map(|number| self.metadata.place(self.output(number))).into();
                let partitions: BTreeSet<(u32, u64)> =
                    self.places.iter().map(|place| (place.group.0, place.id)).collect();
                TransactionRequest::AddPartitions { producer, partitions, topics: BTreeSet::new() }
            }
            Stage::AddGroup => TransactionRequest::AddGroup { producer, group: self.group() },
            Stage::CommitOffset => {
                let (offset, metadata) = (self.read_until, String::new());
                let offset = CommittedOffset { offset, leader_epoch: -1, metadata, at_ms: 0 };
                let offsets = vec![(topic_partition(self.input()), Some(offset))];
                TransactionRequest::CommitOffsets { producer, group: self.group(), offsets }
            }
            Stage::End { is_commit } => TransactionRequest::End { producer, is_commit },
            Stage::Resume | Stage::Read | Stage::Write(_) => return None,
        })
    }

    /// It asks again, unless it was stopped together with what it asked.
    fn on_unheard(&mut self) {
        if self.rng.chance(STOPS_UNHEARD) {
            self.stage = Stage::TakeOver;
        }
    }

    fn restart(&mut self) {
        (self.stage, self.is_fenced) = (Stage::TakeOver, true);
    }

    fn on_transaction(&mut self, answer: &Result<Producer, TransactionError>, judges: &mut Judges) {
        let producer = match answer {
            Ok(producer) => *producer,
            Err(TransactionError::Unavailable) => return self.on_unheard(),
            Err(TransactionError::StillEnding | TransactionError::NotCoordinator) => return,
            Err(_) => {
                judges.marks.reach(Mark::ProducerFenced);
                return self.restart();
            }
        };
        self.stage = match self.stage {
            Stage::TakeOver => {
                (self.producer, self.sequences) = (producer, [0; 2]);
                Stage::Resume
            }
            Stage::AddPartitions => Stage::Write(0),
            Stage::AddGroup => Stage::CommitOffset,
            Stage::CommitOffset => Stage::End { is_commit: !self.rng.chance(ABORTS) },
            Stage::End { is_commit } => {
                judges.marks.reach(match is_commit {
                    true => Mark::TransactionCommitted,
                    false => Mark::TransactionAborted,
                });
                let logs = &mut judges.of::<TopicJudge>().record_logs;
                logs.ended(self.chain, self.transaction, is_commit);
                if is_commit {
                    logs.committed(self.chain, self.input(), self.read_until);
                    self.position = self.read_until;
                    Stage::Read
                } else {
                    Stage::Resume
                }
            }
            other => other,
        };
    }

    /// Reads committed records, and decides what follows from them.
    fn on_looked(&mut self, state: &State, judges: &mut Judges) -> Result<(), Violation> {
        let Some((reader, id)) = open_partition(state, self.input()) else { return Ok(()) };
        let partition = reader.partition(id).expect("memory does not fail");
        let (from, until) = (self.position.max(partition.start), partition.last_stable_offset());
        if from >= until {
            return Ok(());
        }
        let batches = reader.fetch(id, from, until, FETCH_BYTES);
        let batches = batches.expect("memory does not fail").batches;
        let aborted = reader.aborted(id, from, until).expect("memory does not fail");
        let session = self.number << 32 | self.sessions;
        judges.of::<TopicJudge>().transactions += 1;
        self.transaction = judges.of::<TopicJudge>().transactions;
        self.outputs = [Vec::new(), Vec::new()];
        let transaction = self.transaction;
        for (offset, record) in committed(&batches, aborted, from) {
            log_violation(judges.of::<TopicJudge>().record_logs.polled(
                session,
                self.input(),
                offset,
                record,
            ))?;
            let follows = Record { producer: self.chain, number: offset + 1, transaction };
            self.outputs[(offset % 2) as usize].push(follows);
        }
        let last = batches.last().and_then(|batch| BatchHeader::read(batch).ok());
        self.read_until = last.map_or(from, |last| last.last_offset() + 1);
        self.stage = Stage::AddPartitions;
        Ok(())
    }

    fn on_appended(
        &mut self,
        number: usize,
        outcome: &Outcome,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let Outcome::Appended(appended) = outcome else { return Ok(()) };
        match appended[0] {
            Ok(appended) => {
                let partition = self.output(number);
                for (offset, record) in (appended.offset..).zip(&self.outputs[number]) {
                    log_violation(
                        judges
                            .of::<TopicJudge>()
                            .record_logs
                            .acknowledged(partition, offset, *record),
                    )?;
                }
                self.sequences[number] += self.outputs[number].len() as i32;
                self.stage = if number == 0 { Stage::Write(1) } else { Stage::AddGroup };
                Ok(())
            }
            Err(Refusal::OutOfOrderSequence) => {
                let detail = format!("{}: {:?}", self.group(), self.outputs[number]);
                Err(Violation { invariant: "a producer can repeat its oldest batch", detail })
            }
            Err(_) => {
                self.restart();
                Ok(())
            }
        }
    }
}

impl Client for ChainInstance {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        if let Some(request) = self.metadata.request() {
            return request;
        }
        if self.rng.chance(STOPS) {
            self.stage = Stage::TakeOver;
        }
        if let Stage::Write(number) = self.stage
            && self.outputs[number].is_empty()
        {
            self.stage = if number == 0 { Stage::Write(1) } else { Stage::AddGroup };
        }
        let at = self.metadata.coordinating();
        let id = self.group();
        let (group, action) = match (self.stage, self.transaction_request()) {
            (_, Some(request)) => (at, Action::call(Coordinate::Transaction { id, request })),
            (Stage::Write(number), _) if !self.outputs[number].is_empty() => {
                let at_ms = (now.0 / MILLISECOND) as i64;
                let producer = Some((self.producer, self.sequences[number]));
                let batch = encode(&self.outputs[number], producer, at_ms);
                let place = self.places[number];
                let appends = vec![Append { partition: place.id, batch }];
                (place.group, Action::Propose(Command::Append { appends, at_ms }.into()))
            }
            (Stage::Read, _) => (self.metadata.place(self.input()).group, Action::Look),
            _ => {
                let (place, input) = (topic_partition(self.input()), self.input());
                self.known = judges.of::<TopicJudge>().record_logs.known(self.chain, input);
                (at, Action::call(Coordinate::Committed { group: id, place }))
            }
        };
        Request { group, caller: None, action }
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
        match (response.returned::<Coordinated>(), self.stage) {
            (Some(Coordinated::Transaction(answer)), _) => {
                self.on_transaction(&answer, judges);
            }
            (Some(Coordinated::Offset(Some(found))), Stage::Resume) => {
                log_violation(RecordLogs::resumed(self.input(), self.known, found))?;
                self.sessions += 1;
                judges
                    .of::<TopicJudge>()
                    .record_logs
                    .is_of_group(self.number << 32 | self.sessions, self.chain);
                (self.position, self.stage) = (found, Stage::Read);
            }
            _ => {}
        }
        match (response, self.stage) {
            (Response::Looked(_, state), Stage::Read) => self.on_looked(&state, judges)?,
            (Response::Answered(_, answer), Stage::Write(number)) => {
                if let Some(outcome) = answer.open() {
                    self.on_appended(number, outcome, judges)?;
                }
            }
            (Response::Unknown, _) => self.on_unheard(),
            _ => {}
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        // An instance that was replaced leaves the other alone for a while.
        let is_fenced = std::mem::take(&mut self.is_fenced);
        self.rng.exponential(if is_fenced { 3 * SECOND } else { 25 * MILLISECOND })
    }
}
