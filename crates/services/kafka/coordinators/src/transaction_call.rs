//! One request of a transactional producer, from its coordinator's first write to the answer.
//!
//! The coordinator records what a transaction touches before anything is written there, and its
//! outcome before a partition is told. So the next coordinator can continue from the record. The
//! host runs the calls for one transactional id one after the other, reads the id's record before
//! each, and performs the writes: sans-IO, like the rest of this crate.

use crate::group_record::RECORD_BYTES_MAX;
use crate::transaction::{Transaction, TransactionError, TransactionPhase};
use bytes::Bytes;
use clocks::{GroupId, Term};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use topics::{Command, CommittedOffset, Marker, Outcome, Producer, TopicPartition};

/// What is asked of the coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionRequest {
    /// An instance of the producer takes over the transactional id. It may name the producer id and
    /// epoch that it has.
    TakeOver {
        known: Option<Producer>,
        timeout_ms: i64,
        /// The producer's user; empty without authentication.
        owner: String,
    },
    /// The transaction will write to these partitions, each with its replication group.
    AddPartitions {
        producer: Producer,
        partitions: BTreeSet<(u32, u64)>,
        /// Ids of their topics.
        topics: BTreeSet<u128>,
    },
    /// The transaction will commit offsets of this consumer group.
    AddGroup {
        producer: Producer,
        group: String,
    },
    /// Stores offsets that count once the transaction commits.
    CommitOffsets {
        producer: Producer,
        group: String,
        offsets: Vec<(TopicPartition, Option<CommittedOffset>)>,
    },
    End {
        producer: Producer,
        is_commit: bool,
    },
    /// Ends the transaction, or forgets a silent id. Does nothing if the transaction has moved on
    /// since the record looked like this. See [`crate::AbandonedTransactions`].
    LookAfter(Transaction),
}

/// What the host has to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextStep {
    /// Writes these commands at the same time, and calls [`TransactionCall::on_written`].
    Write(Vec<(GroupId, Command)>),
    /// The call is over. The answer names the producer's current instance.
    Answer(Result<Producer, TransactionError>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Assigns a producer id to a new transactional id.
    Identify {
        timeout_ms: i64,
    },
    /// Writes the transaction's record.
    Keep,
    /// Removes the record.
    Forget,
    /// Tells partitions that the transaction will write to them.
    Begin(BTreeSet<(u32, u64)>),
    /// Tells the partitions the outcome.
    Tell,
    /// Raises the epoch, once nothing is under way.
    Renew {
        timeout_ms: i64,
        from: i16,
    },
    CommitOffsets(String, Vec<(TopicPartition, Option<CommittedOffset>)>),
}

/// A call under way.
#[derive(Clone, Debug)]
pub struct TransactionCall {
    name: Bytes,
    /// The group that keeps the record, and the term in which this node leads it.
    group: GroupId,
    term: Term,
    transaction: Option<Transaction>,
    /// Who takes the transactional id over.
    owner: String,
    steps: VecDeque<Step>,
    answer: Option<Result<Producer, TransactionError>>,
    /// The outcome is recorded: what fails later is repeated by [`TransactionRequest::LookAfter`].
    is_decided: bool,
}

impl TransactionCall {
    /// The names of all records begin with this.
    pub const RECORDS: &[u8] = b"transaction/";

    /// The name of the record of a transactional id.
    #[must_use]
    pub fn record_name(id: &str) -> Bytes {
        [TransactionCall::RECORDS, id.as_bytes()].concat().into()
    }

    /// Begins a call. `kept` is the record of the id as of now, and `(group, term)` the leadership
    /// under which the coordinator writes.
    #[must_use]
    pub fn new(
        id: &str,
        request: TransactionRequest,
        kept: Option<Transaction>,
        (group, term): (GroupId, Term),
        now_ms: i64,
    ) -> TransactionCall {
        let mut call = TransactionCall {
            name: TransactionCall::record_name(id),
            group,
            term,
            transaction: kept,
            owner: String::new(),
            steps: VecDeque::new(),
            answer: None,
            is_decided: false,
        };
        match call.plan(request, now_ms) {
            Ok(steps) => call.steps.extend(steps),
            Err(error) => call.answer = Some(Err(error)),
        }
        call
    }

    /// Checks the request, changes the transaction, and says what has to be written for it.
    fn plan(
        &mut self,
        request: TransactionRequest,
        now_ms: i64,
    ) -> Result<Vec<Step>, TransactionError> {
        let known = self.transaction.as_mut();
        let checked = |producer: Producer| {
            let known = known.ok_or(TransactionError::WrongProducer)?;
            known.check(producer.id, producer.epoch)?;
            Ok(known)
        };
        match request {
            TransactionRequest::TakeOver { known: of, timeout_ms, owner } => {
                self.owner = owner;
                self.plan_take_over(of, timeout_ms, now_ms)
            }
            TransactionRequest::AddPartitions { producer, partitions, topics } => {
                let known = checked(producer)?;
                known.add_partitions(partitions.iter().copied(), topics, now_ms)?;
                check_size(known.encode().len())?;
                Ok(vec![Step::Keep, Step::Begin(partitions)])
            }
            TransactionRequest::AddGroup { producer, group } => {
                let known = checked(producer)?;
                known.add([], [group], now_ms)?;
                check_size(known.encode().len())?;
                Ok(vec![Step::Keep])
            }
            TransactionRequest::CommitOffsets { producer, group, offsets } => {
                let known = checked(producer)?;
                let is_open = known.phase == TransactionPhase::Ongoing;
                let is_open = is_open && known.groups.contains(&group);
                check_size(offsets.iter().map(offset_bytes).sum())?;
                let steps = vec![Step::CommitOffsets(group, offsets)];
                if is_open { Ok(steps) } else { Err(TransactionError::NotOngoing) }
            }
            TransactionRequest::End { producer, is_commit } => {
                let has_to_end = checked(producer)?.end(is_commit, now_ms)?;
                Ok(match has_to_end {
                    true if planted(Bug::OutcomeNotKept) => vec![Step::Tell],
                    true => vec![Step::Keep, Step::Tell],
                    false => Vec::new(),
                })
            }
            TransactionRequest::LookAfter(seen) => Ok(self.plan_look_after(&seen, now_ms)),
        }
    }

    fn plan_look_after(&mut self, seen: &Transaction, now_ms: i64) -> Vec<Step> {
        // Its producer may have come meanwhile.
        let is_same = |known: &&mut Transaction| known.stage() == seen.stage();
        let Some(known) = self.transaction.as_mut().filter(is_same) else { return Vec::new() };
        match known.phase {
            TransactionPhase::Ongoing => {
                known.abort(now_ms);
                vec![Step::Keep, Step::Tell]
            }
            TransactionPhase::Ending { .. } => vec![Step::Tell],
            TransactionPhase::Idle | TransactionPhase::Ended { .. } => vec![Step::Forget],
        }
    }

    fn plan_take_over(
        &mut self,
        of: Option<Producer>,
        timeout_ms: i64,
        now_ms: i64,
    ) -> Result<Vec<Step>, TransactionError> {
        if planted(Bug::RecordsNotLoaded) {
            self.transaction = None;
        }
        let Some(known) = &mut self.transaction else {
            return Ok(vec![Step::Identify { timeout_ms }, Step::Keep]);
        };
        if let Some(producer) = of {
            if known.was_renewed_from(producer.id, producer.epoch) {
                return Ok(Vec::new());
            }
            // Also with another producer id: Kafka's clients know no other refusal here.
            let is_current = known.check(producer.id, producer.epoch);
            is_current.map_err(|_| TransactionError::Fenced)?;
        }
        let renew = Step::Renew { timeout_ms, from: of.map_or(-1, |producer| producer.epoch) };
        Ok(match known.phase {
            TransactionPhase::Ongoing => {
                known.abort(now_ms);
                vec![Step::Keep, Step::Tell, renew]
            }
            TransactionPhase::Ending { .. } => vec![Step::Tell, renew],
            TransactionPhase::Idle | TransactionPhase::Ended { .. } => vec![renew],
        })
    }

    /// What to do next.
    pub fn next_step(&mut self, now_ms: i64) -> NextStep {
        loop {
            if let Some(answer) = self.answer.take() {
                return NextStep::Answer(answer);
            }
            let Some(step) = self.steps.front() else {
                let known = self.transaction.as_ref();
                let (id, epoch) = known.map_or((-1, -1), |known| (known.producer_id, known.epoch));
                return NextStep::Answer(Ok(Producer { id, epoch }));
            };
            let writes = self.writes(step, now_ms);
            if !writes.is_empty() {
                return NextStep::Write(writes);
            }
            self.end_step(None, now_ms);
        }
    }

    fn writes(&self, step: &Step, now_ms: i64) -> Vec<(GroupId, Command)> {
        let known = self.transaction.as_ref();
        let producer = known.map(|known| Producer { id: known.producer_id, epoch: known.epoch });
        let producer = producer.unwrap_or(Producer { id: -1, epoch: -1 });
        let (name, term) = (self.name.clone(), self.term);
        match step {
            Step::Identify { .. } => vec![(self.group, Command::NewProducer)],
            Step::Keep => {
                let record = known.map(Transaction::encode);
                vec![(self.group, Command::Keep { term, name, record })]
            }
            Step::Forget => vec![(self.group, Command::Keep { term, name, record: None })],
            Step::Begin(partitions) => {
                let begin = |partitions| Command::BeginTransaction { producer, term, partitions };
                let groups = by_group(partitions).into_iter();
                groups.map(|(group, partitions)| (group, begin(partitions))).collect()
            }
            Step::Tell => known.map_or_else(Vec::new, |known| self.markers(known, now_ms)),
            Step::Renew { .. } => Vec::new(),
            Step::CommitOffsets(group, offsets) => {
                let (group, offsets) = (group.clone(), offsets.clone());
                let producer = Some(producer);
                vec![(self.group, Command::CommitOffsets { term, group, offsets, producer })]
            }
        }
    }

    fn markers(&self, known: &Transaction, now_ms: i64) -> Vec<(GroupId, Command)> {
        let TransactionPhase::Ending { is_commit } = known.phase else { return Vec::new() };
        let mut partitions = by_group(&known.partitions);
        if !known.groups.is_empty() {
            partitions.entry(self.group).or_default();
        }
        let marker = |(group, partitions)| {
            let groups = known.groups.iter().filter(|_| group == self.group);
            let marker = Marker {
                producer: Producer { id: known.producer_id, epoch: known.epoch },
                is_commit,
                coordinator_epoch: i32::try_from(self.term.0).unwrap_or(i32::MAX),
                term: self.term,
                partitions,
                groups: groups.cloned().collect(),
                at_ms: now_ms,
            };
            (group, Command::EndTransaction(marker))
        };
        partitions.into_iter().map(marker).collect()
    }

    /// The commands of the last step were written, or not: `None` if that is not known.
    pub fn on_written(&mut self, outcomes: Vec<Option<Outcome>>, now_ms: i64) {
        let Some(step) = self.steps.front() else { return };
        let failure = outcomes.iter().find_map(|outcome| failure(step, outcome.as_ref()));
        match failure {
            None => self.end_step(outcomes.into_iter().flatten().next(), now_ms),
            Some(_) if self.is_decided => self.steps.clear(),
            Some(error) => self.answer = Some(Err(error)),
        }
    }

    fn end_step(&mut self, outcome: Option<Outcome>, now_ms: i64) {
        let step = self.steps.pop_front();
        let known = self.transaction.as_mut();
        match (step, known) {
            (Some(Step::Identify { timeout_ms }), known) => {
                if let Some(Outcome::Producer(id)) = outcome {
                    let topics = known.map(|known| std::mem::take(&mut known.topics));
                    self.transaction = Some(Transaction {
                        owner: self.owner.clone(),
                        topics: topics.unwrap_or_default(),
                        ..Transaction::new(id, timeout_ms, now_ms)
                    });
                }
            }
            (Some(Step::Keep), Some(known)) => {
                // A producer that takes over needs the rest, too.
                let renews = self.steps.iter().any(|step| matches!(step, Step::Renew { .. }));
                self.is_decided |=
                    matches!(known.phase, TransactionPhase::Ending { .. }) && !renews;
            }
            (Some(Step::Tell), Some(known)) => {
                known.ended();
                self.steps.push_front(Step::Keep);
            }
            (Some(Step::Renew { timeout_ms, from }), Some(known)) => {
                match known.take_over(timeout_ms, now_ms) {
                    Some(next) => {
                        let owner = self.owner.clone();
                        *known = Transaction { renewed_from: from, owner, ..next };
                    }
                    // The epochs of the producer id are used up.
                    None => self.steps.push_front(Step::Identify { timeout_ms }),
                }
                self.steps.push_back(Step::Keep);
            }
            _ => {}
        }
    }
}

/// A write that is refused for its size would be tried again for ever.
fn check_size(bytes: usize) -> Result<(), TransactionError> {
    if bytes <= RECORD_BYTES_MAX { Ok(()) } else { Err(TransactionError::TooLarge) }
}

/// What an offset takes in a command, at most.
fn offset_bytes((_, offset): &(TopicPartition, Option<CommittedOffset>)) -> usize {
    48 + offset.as_ref().map_or(0, |offset| offset.metadata.len())
}

fn by_group(partitions: &BTreeSet<(u32, u64)>) -> BTreeMap<GroupId, Vec<u64>> {
    let mut groups: BTreeMap<GroupId, Vec<u64>> = BTreeMap::new();
    for (group, partition) in partitions {
        groups.entry(GroupId(*group)).or_default().push(*partition);
    }
    groups
}

/// Why a step cannot go on after the outcome of one of its writes.
fn failure(step: &Step, outcome: Option<&Outcome>) -> Option<TransactionError> {
    match (step, outcome) {
        // It is decided; the next look finishes it.
        (Step::Tell, None) => Some(TransactionError::StillEnding),
        (Step::Tell, Some(_)) => None,
        (_, None) => Some(TransactionError::Unavailable),
        (_, Some(Outcome::Done | Outcome::Producer(_))) => None,
        // The partition moves to another group.
        (Step::Begin(_), Some(Outcome::Busy)) => Some(TransactionError::StillEnding),
        (Step::Begin(_), Some(_)) => Some(TransactionError::Fenced),
        (_, Some(_)) => Some(TransactionError::NotCoordinator),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: (GroupId, Term) = (GroupId(16), Term(3));

    fn call(request: TransactionRequest, kept: Option<&Transaction>) -> TransactionCall {
        TransactionCall::new("t", request, kept.cloned(), HERE, 1000)
    }

    /// The groups that the call writes to next, with the record or what else it writes.
    fn writes(call: &mut TransactionCall) -> Vec<(u32, String)> {
        let name = |command: &Command| match command {
            Command::Keep { record, .. } => match record.clone().map(Transaction::decode) {
                Some(Ok(kept)) => format!("keep {:?}", kept.phase),
                _ => "forget".to_owned(),
            },
            Command::EndTransaction(marker) => format!("end {}", marker.is_commit),
            Command::BeginTransaction { .. } => "begin".to_owned(),
            _ => "other".to_owned(),
        };
        match call.next_step(1000) {
            NextStep::Write(writes) => {
                writes.iter().map(|(group, command)| (group.0, name(command))).collect()
            }
            NextStep::Answer(answer) => vec![(0, format!("{answer:?}"))],
        }
    }

    fn take_over() -> TransactionRequest {
        TransactionRequest::TakeOver { known: None, timeout_ms: 100, owner: "ann".to_owned() }
    }

    fn done(call: &mut TransactionCall, count: usize) {
        call.on_written(vec![Some(Outcome::Done); count], 1000);
    }

    fn ongoing() -> Transaction {
        let mut transaction = Transaction::new(7, 100, 1000);
        transaction.add([(16, 1), (17, 2)], [], 1000).expect("it begins");
        transaction
    }

    const PRODUCER: Producer = Producer { id: 7, epoch: 0 };

    #[test]
    fn an_outcome_is_recorded_before_any_partition_is_told() {
        let end = TransactionRequest::End { producer: PRODUCER, is_commit: true };
        let mut call = call(end, Some(&ongoing()));
        assert_eq!(writes(&mut call), [(16, "keep Ending { is_commit: true }".to_owned())]);
        done(&mut call, 1);
        let markers = [(16, "end true".to_owned()), (17, "end true".to_owned())];
        assert_eq!(writes(&mut call), markers);
        let mut unheard = call.clone();
        unheard.on_written(vec![Some(Outcome::Done), None], 1000);
        assert_eq!(unheard.next_step(1000), NextStep::Answer(Ok(PRODUCER)), "it is decided");
        done(&mut call, 2);
        assert_eq!(writes(&mut call), [(16, "keep Ended { is_commit: true }".to_owned())]);
        done(&mut call, 1);
        assert_eq!(call.next_step(1000), NextStep::Answer(Ok(PRODUCER)));
    }

    #[test]
    fn a_partition_is_recorded_before_it_is_written_to() {
        let partitions = BTreeSet::from([(17, 1)]);
        let add = TransactionRequest::AddPartitions {
            producer: PRODUCER,
            partitions,
            topics: BTreeSet::from([3]),
        };
        let mut call = call(add, Some(&Transaction::new(7, 100, 0)));
        assert_eq!(writes(&mut call), [(16, "keep Ongoing".to_owned())]);
        let mut deposed = call.clone();
        deposed.on_written(vec![Some(Outcome::Deposed)], 1000);
        let answer = NextStep::Answer(Err(TransactionError::NotCoordinator));
        assert_eq!(deposed.next_step(1000), answer);
        done(&mut call, 1);
        assert_eq!(writes(&mut call), [(17, "begin".to_owned())]);
    }

    #[test]
    fn a_new_instance_waits_until_the_last_transaction_has_ended() {
        let take_over = take_over();
        let mut call = call(take_over, Some(&ongoing()));
        assert_eq!(writes(&mut call), [(16, "keep Ending { is_commit: false }".to_owned())]);
        done(&mut call, 1);
        assert_eq!(writes(&mut call).len(), 2);
        let mut unheard = call.clone();
        unheard.on_written(vec![None, None], 1000);
        let answer = NextStep::Answer(Err(TransactionError::StillEnding));
        assert_eq!(unheard.next_step(1000), answer);
        done(&mut call, 2);
        assert_eq!(writes(&mut call), [(16, "keep Ended { is_commit: false }".to_owned())]);
        done(&mut call, 1);
        assert_eq!(writes(&mut call), [(16, "keep Idle".to_owned())]);
        done(&mut call, 1);
        assert_eq!(call.next_step(1000), NextStep::Answer(Ok(Producer { id: 7, epoch: 2 })));
    }

    #[test]
    fn what_the_coordinator_cannot_log_is_refused() {
        let mut transaction = ongoing();
        let add = |transaction: &Transaction| {
            let add = TransactionRequest::AddGroup { producer: PRODUCER, group: "g".to_owned() };
            call(add, Some(transaction)).next_step(0)
        };
        transaction.groups = (10..40).map(|number| number.to_string().repeat(250_000)).collect();
        assert!(matches!(add(&transaction), NextStep::Write(_)));
        transaction.groups = (10..42).map(|number| number.to_string().repeat(250_000)).collect();
        assert_eq!(add(&transaction), NextStep::Answer(Err(TransactionError::TooLarge)));
    }

    #[test]
    fn a_producer_that_was_replaced_gets_no_new_epoch() {
        for known in [Producer { epoch: 3, ..PRODUCER }, Producer { id: 8, ..PRODUCER }] {
            let known = Some(known);
            let take_over =
                TransactionRequest::TakeOver { known, timeout_ms: 100, owner: String::new() };
            let fenced = NextStep::Answer(Err(TransactionError::Fenced));
            assert_eq!(call(take_over, Some(&ongoing())).next_step(0), fenced);
        }
    }

    #[test]
    fn a_new_id_gets_a_producer() {
        let mut call = call(take_over(), None);
        assert_eq!(call.next_step(0), NextStep::Write(vec![(GroupId(16), Command::NewProducer)]));
        call.on_written(vec![Some(Outcome::Producer(7))], 0);
        assert_eq!(writes(&mut call), [(16, "keep Idle".to_owned())]);
        done(&mut call, 1);
        assert_eq!(call.next_step(1000), NextStep::Answer(Ok(PRODUCER)));
    }

    #[test]
    fn what_was_abandoned_is_ended() {
        let seen = ongoing();
        let look = |seen: &Transaction, kept: &Transaction| {
            writes(&mut call(TransactionRequest::LookAfter(seen.clone()), Some(kept)))
        };
        let nothing = [(0, "Ok(Producer { id: 7, epoch: 0 })".to_owned())];
        assert_eq!(look(&seen, &seen), [(16, "keep Ending { is_commit: false }".to_owned())]);
        let mut kept = seen.clone();
        kept.end(true, 1000).expect("it is open");
        assert_eq!(look(&seen, &kept), nothing, "its producer has ended it");
        assert_eq!(look(&kept, &kept)[1], (17, "end true".to_owned()));
        kept.ended();
        assert_eq!(look(&kept, &kept), [(16, "forget".to_owned())]);
        let silent = kept.clone();
        kept.add([(16, 1)], [], 2000).expect("the next one");
        assert_eq!(look(&silent, &kept), nothing, "its producer has come back");
        kept.retire();
        assert_eq!(look(&kept, &kept).len(), 1);
    }
}
