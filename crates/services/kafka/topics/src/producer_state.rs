//! Idempotent Receiver, as in Kafka: a partition remembers the last batches of each producer. So it
//! appends a repeated batch only once, and notices a missing one.

use crate::command::Refusal;
use crate::limits::PRODUCER_BATCHES;
use crate::record_batch::{BatchHeader, sequence_after};
use mutants::{Bug, planted};
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerBatch {
    pub(crate) first_sequence: i32,
    pub(crate) last_sequence: i32,
    pub(crate) offset: u64,
}

/// Sequence numbers begin again after the largest one. Beyond this distance, a number is an earlier
/// one.
const SKIPPED_MAX: i32 = 1 << 30;

/// The state of one producer in a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerState {
    /// Grows when a new instance of the producer starts. Older instances are refused.
    pub(crate) epoch: i16,
    /// The term of the last coordinator that began or ended one of its transactions.
    pub(crate) coordinator: u64,
    /// Time of the last write, by the clock of the member that proposed it.
    pub(crate) at_ms: i64,
    /// The last batches, the newest at the end.
    pub(crate) batches: VecDeque<ProducerBatch>,
    /// An older cluster may have taken later batches, which this one has not inherited. So the next
    /// one need not follow the last.
    pub(crate) may_skip: bool,
    /// The number of its first batch, if the partition was told one (`Command::Admit`) and the
    /// batch has not come yet.
    pub(crate) expects: Option<i32>,
}

/// The decision about a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Append,
    /// The batch was already appended, at this offset.
    Known(u64),
}

impl ProducerState {
    /// Compares a batch with the producer's earlier ones. A new producer must begin with sequence
    /// number 0. Producers send ahead, so if its first batch was refused and its second one were
    /// taken, it could not repeat the first. Only a producer that the partition may have forgotten
    /// goes on with any number, and one that was admitted with the number that it named. Kafka
    /// takes any number from all.
    pub(crate) fn judge(
        known: Option<&ProducerState>,
        header: &BatchHeader,
        may_be_forgotten: bool,
    ) -> Result<Verdict, Refusal> {
        if planted(Bug::SequenceUnchecked) {
            return Ok(Verdict::Append);
        }
        let is_expected = known.is_some_and(|known| known.expects == Some(header.base_sequence));
        let begins = header.base_sequence == 0 || may_be_forgotten || is_expected;
        let first = if begins { Ok(Verdict::Append) } else { Err(Refusal::OutOfOrderSequence) };
        let Some(known) = known else { return first };
        if header.producer_epoch < known.epoch {
            return Err(Refusal::ProducerFenced);
        }
        if header.producer_epoch > known.epoch {
            let begins = header.base_sequence == 0 || known.may_skip;
            return if begins { Ok(Verdict::Append) } else { Err(Refusal::OutOfOrderSequence) };
        }
        let is_same = |batch: &&ProducerBatch| {
            let sequences = (batch.first_sequence, batch.last_sequence);
            sequences == (header.base_sequence, header.last_sequence())
        };
        if let Some(same) = known.batches.iter().find(is_same) {
            return Ok(Verdict::Known(same.offset));
        }
        let Some(last) = known.batches.back() else { return first };
        let skipped =
            sequences_between(sequence_after(last.last_sequence, 1), header.base_sequence);
        if skipped == 0 || known.may_skip && skipped <= SKIPPED_MAX {
            Ok(Verdict::Append)
        } else {
            Err(Refusal::OutOfOrderSequence)
        }
    }

    pub(crate) fn appended(&mut self, header: &BatchHeader, offset: u64, at_ms: i64) {
        self.begin_epoch(header.producer_epoch);
        self.at_ms = at_ms;
        (self.may_skip, self.expects) = (false, None);
        self.batches.push_back(ProducerBatch {
            first_sequence: header.base_sequence,
            last_sequence: header.last_sequence(),
            offset,
        });
        if self.batches.len() > PRODUCER_BATCHES {
            self.batches.pop_front();
        }
    }

    /// Begins a new epoch, in which the sequence numbers start again.
    pub(crate) fn begin_epoch(&mut self, epoch: i16) {
        if epoch > self.epoch {
            (self.epoch, self.batches, self.expects) = (epoch, VecDeque::new(), None);
        }
    }
}

/// How many records lie between two sequence numbers.
fn sequences_between(from: i32, to: i32) -> i32 {
    to.wrapping_sub(from) & i32::MAX
}
