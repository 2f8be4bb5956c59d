//! A producer's transaction, as its coordinator keeps it.
//!
//! The outcome is decided once the record says *committing* or *aborting*; the coordinator of that
//! time tells the partitions, as often as it takes. Kafka calls these states PrepareCommit and
//! PrepareAbort. An instance of the producer that was replaced is known by its older epoch.

use bytes::{BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use std::collections::BTreeSet;
use store::DecodeError;
use store::codec::{get_i64, get_string, get_u8, get_u32, get_u64, put_bytes, put_count};

const VERSION: u8 = 1;

/// Where a transaction stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionPhase {
    /// Nothing was written since the producer came.
    Idle,
    Ongoing,
    /// It is decided; not all partitions may know it.
    Ending {
        is_commit: bool,
    },
    /// All partitions know it.
    Ended {
        is_commit: bool,
    },
}

/// What a producer with a transactional id has under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer_id: i64,
    pub epoch: i16,
    /// The epoch in which the producer itself asked for the next one; -1: another instance came.
    pub renewed_from: i16,
    pub timeout_ms: i64,
    pub phase: TransactionPhase,
    /// Replication group and partition.
    pub partitions: BTreeSet<(u32, u64)>,
    /// Consumer groups whose offsets it commits.
    pub groups: BTreeSet<String>,
    /// The user whose producer took over the transactional id last; empty if that is not known.
    pub owner: String,
    /// Ids of the topics that the last transaction with records wrote to. Partitions get other
    /// names when they move.
    pub topics: BTreeSet<u128>,
    /// When the phase began, by the wall clock of the coordinator of that time. Operators see it;
    /// timeouts do not depend on it.
    pub since_ms: i64,
}

/// Producer, phase, and when that began: changes whenever the transaction moves on.
pub(crate) type Stage = (i64, TransactionPhase, i64);

/// Why a request of a producer fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// The transactional id belongs to another producer id.
    WrongProducer,
    /// A newer instance has taken over.
    Fenced,
    /// The last transaction is not ended everywhere yet: try again.
    StillEnding,
    /// There is no transaction to end.
    NotOngoing,
    /// Another node coordinates the transaction now.
    NotCoordinator,
    /// It is not known whether the coordinator's last write was logged: try again.
    Unavailable,
    /// The coordinator cannot log so many partitions, groups or offsets at once.
    TooLarge,
}

impl Transaction {
    #[must_use]
    pub fn new(producer_id: i64, timeout_ms: i64, now_ms: i64) -> Transaction {
        Transaction {
            producer_id,
            epoch: 0,
            renewed_from: -1,
            timeout_ms,
            phase: TransactionPhase::Idle,
            partitions: BTreeSet::new(),
            groups: BTreeSet::new(),
            owner: String::new(),
            topics: BTreeSet::new(),
            since_ms: now_ms,
        }
    }

    /// Whether the request comes from the producer that the record knows.
    ///
    /// # Errors
    /// It does not.
    pub fn check(&self, producer_id: i64, epoch: i16) -> Result<(), TransactionError> {
        if producer_id != self.producer_id {
            Err(TransactionError::WrongProducer)
        } else if epoch != self.epoch && !planted(Bug::OldInstanceCounts) {
            Err(TransactionError::Fenced)
        } else {
            Ok(())
        }
    }

    /// Whether the producer asks again for an epoch that it was given, since the answer was lost.
    #[must_use]
    pub fn was_renewed_from(&self, producer_id: i64, epoch: i16) -> bool {
        let is_same = producer_id == self.producer_id && epoch == self.renewed_from;
        is_same && epoch >= 0 && self.phase == TransactionPhase::Idle
    }

    /// A new instance of the producer takes over. A transaction under way is aborted first: then
    /// the record is to be ended, and this called again. `None`: the epochs of the producer id are
    /// used up, and it needs another one.
    #[must_use]
    pub fn take_over(&self, timeout_ms: i64, now_ms: i64) -> Option<Transaction> {
        // The last epoch is left for an abort by the coordinator.
        let epoch = self.epoch.checked_add(1).filter(|epoch| *epoch < i16::MAX)?;
        let next = Transaction::new(self.producer_id, timeout_ms, now_ms);
        Some(Transaction { epoch, topics: self.topics.clone(), ..next })
    }

    /// Fences all instances that have this producer id; the next one gets another id. The data that
    /// a new cluster began with may be older in one partition than in another. So the id may be
    /// known there with epochs that this record lacks. A decided transaction keeps its epoch until
    /// it has ended: a marker with a higher one could commit a later transaction of the id.
    pub fn retire(&mut self) {
        if !matches!(self.phase, TransactionPhase::Ending { .. }) {
            self.epoch = i16::MAX;
            self.renewed_from = -1;
        }
    }

    /// The transaction writes to more partitions, or commits offsets of more groups.
    ///
    /// # Errors
    /// The last one has not ended.
    pub fn add(
        &mut self,
        partitions: impl IntoIterator<Item = (u32, u64)>,
        groups: impl IntoIterator<Item = String>,
        now_ms: i64,
    ) -> Result<(), TransactionError> {
        match self.phase {
            TransactionPhase::Ending { .. } => return Err(TransactionError::StillEnding),
            TransactionPhase::Ongoing => {}
            TransactionPhase::Idle | TransactionPhase::Ended { .. } => {
                (self.phase, self.since_ms) = (TransactionPhase::Ongoing, now_ms);
                self.partitions.clear();
                self.groups.clear();
            }
        }
        self.partitions.extend(partitions);
        self.groups.extend(groups);
        Ok(())
    }

    /// The transaction writes to partitions of these topics.
    ///
    /// # Errors
    /// The last one has not ended.
    pub fn add_partitions(
        &mut self,
        partitions: impl IntoIterator<Item = (u32, u64)>,
        topics: impl IntoIterator<Item = u128>,
        now_ms: i64,
    ) -> Result<(), TransactionError> {
        self.add([], [], now_ms)?;
        if self.partitions.is_empty() {
            self.topics.clear();
        }
        self.partitions.extend(partitions);
        self.topics.extend(topics);
        Ok(())
    }

    /// The producer ends its transaction. False: it has ended in this way before, and the answer
    /// was lost.
    ///
    /// # Errors
    /// There is none, or it ended in the other way.
    pub fn end(&mut self, is_commit: bool, now_ms: i64) -> Result<bool, TransactionError> {
        match self.phase {
            TransactionPhase::Ongoing => {
                (self.phase, self.since_ms) = (TransactionPhase::Ending { is_commit }, now_ms);
                Ok(true)
            }
            TransactionPhase::Ended { is_commit: known } if known == is_commit => Ok(false),
            TransactionPhase::Ending { is_commit: known } if known == is_commit => {
                Err(TransactionError::StillEnding)
            }
            _ => Err(TransactionError::NotOngoing),
        }
    }

    /// The coordinator aborts the transaction; its producer is fenced.
    pub fn abort(&mut self, now_ms: i64) {
        self.epoch = self.epoch.saturating_add(1);
        (self.phase, self.since_ms) = (TransactionPhase::Ending { is_commit: false }, now_ms);
    }

    /// All partitions know the outcome.
    pub fn ended(&mut self) {
        if let TransactionPhase::Ending { is_commit } = self.phase {
            self.phase = TransactionPhase::Ended { is_commit };
            self.partitions.clear();
            self.groups.clear();
        }
    }

    /// Where the transaction stands. The epoch is not part of it, since [`Transaction::retire`]
    /// changes it.
    pub(crate) fn stage(&self) -> Stage {
        (self.producer_id, self.phase, self.since_ms)
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(VERSION);
        out.put_i64(self.producer_id);
        out.put_i32(self.epoch.into());
        out.put_i32(self.renewed_from.into());
        out.put_i64(self.timeout_ms);
        out.put_u8(match self.phase {
            TransactionPhase::Idle => 0,
            TransactionPhase::Ongoing => 1,
            TransactionPhase::Ending { is_commit } => 2 + u8::from(is_commit),
            TransactionPhase::Ended { is_commit } => 4 + u8::from(is_commit),
        });
        out.put_i64(self.since_ms);
        put_count(&mut out, self.partitions.len());
        for (group, partition) in &self.partitions {
            out.put_u32(*group);
            out.put_u64(*partition);
        }
        put_count(&mut out, self.groups.len());
        self.groups.iter().for_each(|group| put_bytes(&mut out, group.as_bytes()));
        // Older releases do not read what follows.
        put_bytes(&mut out, self.owner.as_bytes());
        put_count(&mut out, self.topics.len());
        self.topics.iter().for_each(|topic| out.put_u128(*topic));
        out.freeze()
    }

    /// Reverses [`Transaction::encode`].
    ///
    /// # Errors
    /// If a newer version wrote it.
    pub fn decode(mut record: Bytes) -> Result<Transaction, DecodeError> {
        let input = &mut record;
        if get_u8(input)? != VERSION {
            return Err(DecodeError("a newer version wrote the transaction"));
        }
        let producer_id = get_i64(input)?;
        let (epoch, renewed_from) = (get_epoch(input)?, get_epoch(input)?);
        let timeout_ms = get_i64(input)?;
        let phase = match get_u8(input)? {
            0 => TransactionPhase::Idle,
            1 => TransactionPhase::Ongoing,
            phase @ 2..=3 => TransactionPhase::Ending { is_commit: phase == 3 },
            phase @ 4..=5 => TransactionPhase::Ended { is_commit: phase == 5 },
            _ => return Err(DecodeError("the phase of a transaction is unknown")),
        };
        let (since_ms, count) = (get_i64(input)?, get_u32(input)?);
        let partitions = (0..count).map(|_| Ok((get_u32(input)?, get_u64(input)?)));
        let partitions = partitions.collect::<Result<_, DecodeError>>()?;
        let count = get_u32(input)?;
        let groups = (0..count).map(|_| get_string(input)).collect::<Result<_, _>>()?;
        let (owner, topics) = match input.is_empty() {
            true => (String::new(), BTreeSet::new()),
            false => (get_string(input)?, get_topics(input)?),
        };
        Ok(Transaction {
            producer_id,
            epoch,
            renewed_from,
            timeout_ms,
            phase,
            partitions,
            groups,
            owner,
            topics,
            since_ms,
        })
    }
}

fn get_topics(input: &mut Bytes) -> Result<BTreeSet<u128>, DecodeError> {
    let half = |input: &mut Bytes| Ok(u128::from(get_u64(input)?));
    let count = get_u32(input)?;
    (0..count).map(|_| Ok(half(input)? << 64 | half(input)?)).collect()
}

fn get_epoch(input: &mut Bytes) -> Result<i16, DecodeError> {
    let epoch = i16::try_from(get_u32(input)?.cast_signed());
    epoch.map_err(|_| DecodeError("an epoch is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_goes_through_its_phases() {
        let mut transaction = Transaction::new(7, 100, 0);
        assert_eq!(transaction.end(true, 0), Err(TransactionError::NotOngoing));
        transaction.add([(16, 1), (17, 2)], [], 10).expect("it begins");
        transaction.add([(16, 1)], ["g".to_owned()], 20).expect("it goes on");
        assert_eq!(transaction.since_ms, 10);
        assert_eq!(transaction.end(true, 30), Ok(true));
        assert_eq!(transaction.add([], [], 40), Err(TransactionError::StillEnding));
        assert_eq!(Transaction::decode(transaction.encode()).as_ref(), Ok(&transaction));
        assert_eq!((transaction.partitions.len(), transaction.groups.len()), (2, 1));
        transaction.ended();
        assert_eq!(transaction.end(true, 50), Ok(false), "the answer was lost");
        assert_eq!(transaction.end(false, 50), Err(TransactionError::NotOngoing));
        transaction.add([(16, 3)], [], 60).expect("the next one");
        assert_eq!(transaction.partitions.len(), 1);
    }

    #[test]
    fn an_id_remembers_where_it_wrote() {
        let mut transaction = Transaction::new(7, 100, 0);
        transaction.owner = "ann".to_owned();
        transaction.add_partitions([(16, 1)], [1 << 70 | 3], 0).expect("it begins");
        transaction.add_partitions([(16, 2)], [4], 0).expect("it goes on");
        transaction.end(true, 0).expect("it is open");
        transaction.ended();
        let wrote = BTreeSet::from([1 << 70 | 3, 4]);
        assert!(transaction.partitions.is_empty(), "nothing is under way");
        assert_eq!(transaction.topics, wrote);
        assert_eq!(Transaction::decode(transaction.encode()).as_ref(), Ok(&transaction));
        let mut next = transaction.take_over(100, 0).expect("epochs are left");
        next.add([], ["g".to_owned()], 0).expect("it begins");
        assert_eq!(next.topics, wrote, "offsets alone change nothing");
        next.add_partitions([(16, 2)], [5], 0).expect("it goes on");
        assert_eq!(next.topics, BTreeSet::from([5]));
        // Records of older releases end before the owner.
        let old = Transaction::new(7, 100, 0);
        let record = old.encode();
        assert_eq!(Transaction::decode(record.slice(..record.len() - 8)), Ok(old));
    }

    #[test]
    fn a_new_instance_fences_the_one_before() {
        let mut transaction = Transaction::new(7, 100, 0);
        transaction.add([(16, 1)], [], 0).expect("it begins");
        let ongoing = transaction.clone();
        transaction.abort(5);
        assert_eq!(transaction.check(7, 0), Err(TransactionError::Fenced));
        transaction.ended();
        let next = transaction.take_over(100, 10).expect("epochs are left");
        assert_eq!((next.epoch, next.phase), (2, TransactionPhase::Idle));
        assert_eq!(next.check(8, 2), Err(TransactionError::WrongProducer));
        let renewed = Transaction { renewed_from: 1, ..next.clone() };
        assert!(renewed.was_renewed_from(7, 1) && !next.was_renewed_from(7, 1));
        let last = Transaction { epoch: i16::MAX - 1, ..next.clone() };
        assert_eq!(last.take_over(100, 10), None);
        let mut retired = renewed;
        retired.retire();
        assert_eq!(retired.check(7, 2), Err(TransactionError::Fenced));
        assert!(!retired.was_renewed_from(7, 1));
        assert_eq!(retired.take_over(100, 10), None);
        let mut decided = ongoing;
        decided.end(true, 10).expect("it is open");
        decided.retire();
        assert_eq!(decided.epoch, 0);
    }
}
