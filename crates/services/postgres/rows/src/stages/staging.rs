//! Staging: checks the keys of an entry, and keeps other transactions away from them.

use super::blocks::{self, Blocks};
use super::command::StageEntry;
use super::head::{Head, Lane, StageHolder, StageState};
use super::layer::Layers;
use super::newest_versions::NewestVersions;
use crate::command::Outcome;
use crate::commit::{Read, Staged, Timestamp, Write};
use crate::limits::{KEY_BYTES_MAX, STAGES_MAX};
use crate::pledges::PledgeStep;
use crate::row_counts::storage_of;
use crate::row_machine::RowMachine;
use crate::span::Span;
use crate::staged_key::{Intent, StagedKey};
use bytes::Bytes;
use mutants::{Bug, planted};
use store::{Batch, DecodeError, Stop, StoreFailure};

impl RowMachine {
    pub(super) fn add_entry(
        &mut self,
        batch: &mut Batch,
        entry: StageEntry,
    ) -> Result<Outcome, Stop> {
        let StageEntry { transaction, number, began, reserver, keys, .. } = entry;
        let mut head = match self.head_for_entry(transaction, number, began) {
            Ok(head) => head,
            Err(answer) => return Ok(answer),
        };
        if keys.first().is_some_and(|first| first.key < head.next_key) {
            return Err(DecodeError("staged keys do not follow those before").into());
        }
        if let Some(refused) = self.check_places(&keys) {
            return Ok(refused);
        }
        if !self.are_unchanged(batch, &mut head, &keys)? {
            return Ok(Outcome::Changed);
        }
        if let Some(last) = keys.last() {
            head.next_key = Span::key(&last.key).end;
        }
        let [written, read_keys] = lanes(keys);
        if let Some(refused) =
            self.check_holders(batch, (transaction, reserver), &written, &read_keys)?
        {
            return Ok(refused);
        }
        blocks::append(batch, &mut head, Lane::Written, &written);
        if !planted(Bug::RelianceUnheld) {
            blocks::append(batch, &mut head, Lane::Read, &read_keys);
        }
        self.main.clock.0 += 1;
        self.stages.save(batch, Head { entries: number + 1, renewed: self.main.clock, ..head });
        Ok(Outcome::Done)
    }

    /// The head that the entry with this number continues, or else the answer to the entry.
    pub(super) fn head_for_entry(
        &self,
        transaction: u128,
        number: u32,
        began: u64,
    ) -> Result<Head, Outcome> {
        match self.stages.0.get(&transaction) {
            None if number > 0 && planted(Bug::StageReopened) => {
                Ok(Head { entries: number, ..Head::new(transaction, began) })
            }
            None if number > 0 => Err(Outcome::Aborted),
            None if self.stages.0.len() >= STAGES_MAX => Err(Outcome::Crowded),
            None => Ok(Head::new(transaction, began)),
            Some(head) if head.state != StageState::Open || number > head.entries => {
                Err(Outcome::Aborted)
            }
            Some(head) if number < head.entries => Err(Outcome::Done),
            Some(head) => Ok(head.clone()),
        }
    }

    fn check_places(&self, keys: &[StagedKey]) -> Option<Outcome> {
        if keys.iter().any(|one| one.since.is_some_and(|since| since < self.main.horizon)) {
            return Some(Outcome::TooOld);
        }
        if keys.iter().any(|one| one.key.len() > KEY_BYTES_MAX) {
            return Some(Outcome::KeyTooLong);
        }
        let has_all = self.shards.is_empty() && self.main.groups.is_empty();
        let is_here = has_all || keys.iter().all(|one| self.shards.has(&Span::key(&one.key)));
        (!is_here).then_some(Outcome::Elsewhere)
    }

    /// Whether each key is as it was read. Notes in the head what the writes add to the counts.
    fn are_unchanged(
        &self,
        batch: &Batch,
        head: &mut Head,
        keys: &[StagedKey],
    ) -> Result<bool, StoreFailure> {
        let blocks = Blocks::of_batch(batch);
        let mut layers = Layers::new(blocks, &self.stages, Timestamp(u64::MAX));
        for keys in keys.chunk_by(|one, next| storage_of(&one.key) == storage_of(&next.key)) {
            let mut versions = NewestVersions::of(self, blocks, keys.iter().map(|one| &one.key))?;
            for StagedKey { key, since, intent } in keys {
                let newest = layers.over(key, versions.next(key)?)?;
                // As in the check of a commit, an ingested row is no change.
                let changed = newest.as_ref().filter(|newest| !newest.is_ingested);
                if changed.zip(*since).is_some_and(|(changed, since)| changed.at > since) {
                    return Ok(false);
                }
                let before = newest.and_then(|newest| newest.value).map(|value| value.len());
                match intent {
                    Intent::Put(value) => head.growth.change(key, before, Some(value.len())),
                    Intent::Delete => head.growth.change(key, before, None),
                    Intent::Read => {}
                }
            }
        }
        Ok(true)
    }

    /// Whom the keys of an entry meet.
    fn check_holders(
        &self,
        batch: &Batch,
        (transaction, reserver): (u128, u128),
        written: &[Write],
        read_keys: &[Write],
    ) -> Result<Option<Outcome>, StoreFailure> {
        if self.held.len() > 0 {
            let read = |one: &Write| Read { span: Span::key(&one.key), since: Timestamp(0) };
            let reads: Vec<Read> = read_keys.iter().map(read).collect();
            if let Some(holder) = self.held.meets(&reads, written.iter()) {
                return Ok(Some(Outcome::Held(holder)));
            }
        }
        if let Some(refused) = self.stages.meets_claim(batch, Some(transaction), keys_of(written)) {
            return Ok(Some(refused));
        }
        let blocks = Blocks::of_batch(batch);
        for other in self.undecided_but(Some(transaction)) {
            if holds_any(blocks, other, keys_of(written))?
                || has_any(blocks, (other, Lane::Written), keys_of(read_keys))?
            {
                return Ok(Some(refusal_by(batch, other)));
            }
        }
        let reserved = self.reservations.meets(written.iter(), Some(reserver));
        let reserved = reserved.filter(|_| !self.pledges.has_number(reserver));
        Ok(reserved.map(|other| self.reserved_by(batch, other)))
    }

    fn undecided_but(&self, own: Option<u128>) -> impl Iterator<Item = &Head> {
        self.stages.heads().filter(move |head| head.is_undecided() && Some(head.transaction) != own)
    }

    /// The stage that keeps a commit waiting. What an open stage writes can still be read.
    pub(crate) fn meets_stage<'a>(
        &self,
        batch: &Batch,
        own: Option<Staged>,
        reads: &[Read],
        writes: impl Iterator<Item = &'a Write> + Clone,
    ) -> Result<Option<Outcome>, StoreFailure> {
        let (own, keys) = (own.map(|own| own.transaction), writes.map(|write| &write.key));
        if let Some(refused) = self.stages.meets_claim(batch, own, keys.clone()) {
            return Ok(Some(refused));
        }
        let blocks = Blocks::of_batch(batch);
        for other in self.undecided_but(own) {
            let mut is_met =
                !planted(Bug::WritersPassStage) && holds_any(blocks, other, keys.clone())?;
            for read in reads.iter().filter(|_| other.holder().is_some()) {
                is_met = is_met || blocks.has((other, Lane::Written), &read.span)?;
            }
            if is_met {
                return Ok(Some(refusal_by(batch, other)));
            }
        }
        Ok(None)
    }

    /// Why a stage cannot commit. Readers ignore it, so others may have prepared or reserved its
    /// rows since they were staged.
    pub(crate) fn check_stage(
        &self,
        batch: &Batch,
        Staged { transaction, entries }: Staged,
        reserver: Option<u128>,
        step: Option<&PledgeStep>,
    ) -> Result<Option<Outcome>, StoreFailure> {
        let Some(head) = self.stages.0.get(&transaction) else { return Ok(Some(Outcome::Aborted)) };
        if let Some(holder) = head.holder() {
            return Ok(Some(Outcome::Held(holder)));
        }
        let is_whole = head.entries == entries || planted(Bug::StageUncounted);
        if head.state != StageState::Open || !is_whole {
            return Ok(Some(Outcome::Aborted));
        }
        let writes = |span: &Span| Blocks::of_batch(batch).has((head, Lane::Written), span);
        for held in self.held.all().filter(|_| !planted(Bug::LaterReadsUnchecked)) {
            for span in &held.reads {
                if writes(span)? {
                    return Ok(Some(Outcome::Held(held.holder)));
                }
            }
        }
        if matches!(step, Some(PledgeStep::End)) {
            return Ok(None);
        }
        for (name, pledge) in self.pledges.iter().filter(|_| !planted(Bug::WriterPassesPledge)) {
            for span in pledge.writes.iter().chain(&pledge.reads) {
                if writes(span)? {
                    return Ok(Some(Outcome::Pledged(batch.layout.group, name)));
                }
            }
        }
        for (span, other) in self.reservations.all().filter(|(_, one)| Some(*one) != reserver) {
            if writes(&span)? {
                return Ok(Some(self.reserved_by(batch, other)));
            }
        }
        Ok(None)
    }

    /// A stage that keeps these rows from moving.
    pub(crate) fn stage_in(
        &self,
        batch: &Batch,
        span: &Span,
    ) -> Result<Option<StageHolder>, StoreFailure> {
        self.stages.in_span(Blocks::of_batch(batch), span)
    }
}

/// The written keys, and those that are only depended on.
fn lanes(keys: Vec<StagedKey>) -> [Vec<Write>; 2] {
    let (mut written, mut read_keys) = (Vec::with_capacity(keys.len()), Vec::new());
    for StagedKey { key, intent, .. } in keys {
        match intent {
            Intent::Put(value) => written.push(Write { key, value: Some(value) }),
            Intent::Delete => written.push(Write { key, value: None }),
            Intent::Read => read_keys.push(Write { key, value: None }),
        }
    }
    [written, read_keys]
}

fn keys_of(writes: &[Write]) -> impl Iterator<Item = &Bytes> + Clone {
    writes.iter().map(|write| &write.key)
}

fn has_any<'a>(
    blocks: Blocks<'_>,
    (head, lane): (&Head, Lane),
    keys: impl Iterator<Item = &'a Bytes>,
) -> Result<bool, StoreFailure> {
    let mut probe = blocks.probe(head, lane);
    for key in keys {
        if probe.find(key)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether the stage writes one of these keys, or depends on it.
fn holds_any<'a>(
    blocks: Blocks<'_>,
    head: &Head,
    keys: impl Iterator<Item = &'a Bytes> + Clone,
) -> Result<bool, StoreFailure> {
    Ok(has_any(blocks, (head, Lane::Written), keys.clone())?
        || has_any(blocks, (head, Lane::Read), keys)?)
}

pub(super) fn refusal_by(batch: &Batch, head: &Head) -> Outcome {
    head.holder().map_or(Outcome::Staged(head.name(batch.layout.group)), Outcome::Held)
}
