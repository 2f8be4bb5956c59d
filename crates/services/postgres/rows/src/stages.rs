//! Stages: a large transaction enters the log in many small entries, and commits with one more.
//!
//! 1. Each [`StageCommand::Add`] checks some keys, and stores them apart from the rows. Until the
//!    decision, no other transaction writes them. Readers ignore the stage.
//! 2. A commit names the stage, and only gives it a timestamp. From then on the stage is a layer
//!    over the rows (`layer`).
//! 3. [`StageCommand::Fold`] moves the writes into the rows, a few at a time (`folding`).
//!
//! The rows of new storages take a shorter way, by [`StageCommand::Ingest`] (`ingestion`).
//!
//! So no entry costs more than a small transaction. After TiDB's pipelined DML and YugabyteDB's
//! provisional records. Invariant: two undecided stages have no key in common that one writes.

mod blocks;
mod command;
mod folding;
mod head;
mod ingestion;
mod layer;
mod newest_versions;
mod sorted_rows;
mod staging;

pub(crate) use blocks::Blocks;
pub use command::{IngestEntry, StageCommand, StageEntry};
pub(crate) use head::Head;
pub use head::{StageHolder, StageState, StageStatus};
pub(crate) use layer::{Versions, is_among_layers, latest};
pub use sorted_rows::{SortedRows, SortedRowsBuilder};

use crate::command::Outcome;
use crate::commit::Timestamp;
use crate::key_layout;
use crate::row_machine::RowMachine;
use std::collections::BTreeMap;
use store::{Batch, StateView, Stop, StoreFailure};

/// The heads of a group's stages. Their keys stay in the engine.
#[derive(Debug)]
pub(crate) struct Stages(BTreeMap<u128, Head>);

impl Stages {
    pub(crate) fn open(view: &StateView, transactions: &[u128]) -> Result<Stages, StoreFailure> {
        let read = |transaction: &u128| {
            let record = view.snapshot().get(&key_layout::stage(view.layout(), *transaction))?;
            let head = record.and_then(|record| Head::decode(record).ok());
            Ok((*transaction, head.ok_or_else(|| view.corrupt("the head of a stage"))?))
        };
        transactions.iter().map(read).collect::<Result<_, _>>().map(Stages)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn transactions(&self) -> Vec<u128> {
        self.0.keys().copied().collect()
    }

    pub(crate) fn heads(&self) -> impl Iterator<Item = &Head> {
        self.0.values()
    }

    /// Those that are committed, with their timestamps, the earliest first.
    pub(crate) fn committed(&self) -> Vec<(Timestamp, &Head)> {
        let mut all: Vec<_> =
            self.heads().filter_map(|head| Some((head.committed_at()?, head))).collect();
        all.sort_by_key(|(at, _)| *at);
        all
    }

    /// How far old versions may be removed. A deletion must stay while it hides a staged write.
    /// Ingested rows must stay while they are claimed, since all members delete the same ones.
    pub(crate) fn collectable(&self, horizon: Timestamp) -> Timestamp {
        let earliest = self.heads().filter_map(|head| match head.state {
            StageState::Prepared(_, at) | StageState::Committed(at) => Some(at.0.saturating_sub(1)),
            StageState::Open | StageState::Discarded => None,
        });
        let claims = self.heads().filter_map(|head| Some(head.claim.at()?.0));
        Timestamp(earliest.chain(claims).fold(horizon.0, u64::min))
    }

    fn save(&mut self, batch: &mut Batch, head: Head) {
        head.note(&mut batch.hash);
        let record = head.encode();
        batch.bytes += record.len();
        batch.overlay.put(key_layout::stage(batch.layout, head.transaction), record);
        self.0.insert(head.transaction, head);
    }

    fn remove(&mut self, batch: &mut Batch, transaction: u128) {
        batch.hash.note("unstaged", &transaction.to_be_bytes());
        batch.overlay.delete(key_layout::stage(batch.layout, transaction));
        self.0.remove(&transaction);
    }

    pub(crate) fn set_state(&mut self, batch: &mut Batch, transaction: u128, state: StageState) {
        if let Some(head) = self.0.remove(&transaction) {
            self.save(batch, Head { state, ..head });
        }
    }

    /// The stage that a transaction over several groups has prepared here.
    pub(crate) fn prepared_by(&self, transaction: u128) -> Option<u128> {
        let is_its = |head: &&Head| head.holder().is_some_and(|one| one.transaction == transaction);
        self.heads().find(is_its).map(|head| head.transaction)
    }

    /// For a new cluster: discards what was not committed or prepared by `until`.
    pub(crate) fn discard_after(&mut self, batch: &mut Batch, until: Option<Timestamp>) {
        let goes = |head: &&Head| match head.state {
            StageState::Open => true,
            StageState::Prepared(_, at) | StageState::Committed(at) => {
                until.is_some_and(|until| at > until)
            }
            StageState::Discarded => false,
        };
        let gone: Vec<u128> = self.heads().filter(goes).map(|head| head.transaction).collect();
        gone.into_iter().for_each(|stage| self.set_state(batch, stage, StageState::Discarded));
    }
}

impl RowMachine {
    pub(crate) fn stage(
        &mut self,
        batch: &mut Batch,
        command: StageCommand,
    ) -> Result<Outcome, Stop> {
        Ok(match command {
            StageCommand::Add(entry) => self.add_entry(batch, entry)?,
            StageCommand::Ingest(entry) => self.ingest(batch, entry)?,
            StageCommand::Renew(transaction) => self.renew_stage(batch, transaction),
            StageCommand::Discard { transaction, renewed } => {
                self.discard_stage(batch, transaction, renewed)
            }
            StageCommand::Fold { transaction, keys, bytes, .. } => {
                self.fold(batch, transaction, (keys as usize, bytes as usize))?;
                Outcome::Done
            }
        })
    }

    fn renew_stage(&mut self, batch: &mut Batch, transaction: u128) -> Outcome {
        let Some(head) = self.stages.0.get(&transaction).filter(|head| head.is_undecided()) else {
            return Outcome::Aborted;
        };
        self.main.clock.0 += 1;
        self.stages.save(batch, Head { renewed: self.main.clock, ..head.clone() });
        Outcome::Done
    }

    fn discard_stage(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        renewed: Option<Timestamp>,
    ) -> Outcome {
        let Some(head) = self.stages.0.get(&transaction) else { return Outcome::Done };
        match head.state {
            StageState::Prepared(holder, _) => return Outcome::Held(holder),
            StageState::Open if renewed.is_none_or(|renewed| renewed == head.renewed) => {
                self.stages.set_state(batch, transaction, StageState::Discarded);
            }
            StageState::Open | StageState::Committed(_) | StageState::Discarded => {}
        }
        Outcome::Done
    }

    /// From now on, the stage is a layer over the rows. One that has only ingested ends here.
    pub(crate) fn commit_stage(
        &mut self,
        batch: &mut Batch,
        transaction: u128,
        at: Timestamp,
    ) -> Result<(), Stop> {
        if let Some(head) = self.stages.0.get_mut(&transaction).filter(|one| !one.claim.is_empty())
        {
            let has_blocks = head.bounds.iter().any(|lane| !lane.is_empty());
            let claim = std::mem::take(&mut head.claim);
            self.publish(batch, &claim, at)?;
            if !has_blocks {
                self.stages.remove(batch, transaction);
                self.main.stages = self.stages.transactions();
                return Ok(());
            }
        }
        self.stages.set_state(batch, transaction, StageState::Committed(at));
        self.recent.forget_until(at);
        Ok(())
    }
}
