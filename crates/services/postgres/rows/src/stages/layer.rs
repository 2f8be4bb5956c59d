//! Layer: what readers and the conflict check see of stages.
//!
//! A staged write that is committed is a version of its row like any other, wherever it lies. So
//! of the newest version among the rows and those in stages, the one with the latest timestamp
//! counts. Invariant: folding changes no answer.

use super::Stages;
use super::blocks::{Blocks, Probe};
use super::head::{Lane, StageHolder, StageState, StageStatus};
use crate::commit::{Holder, Read, Timestamp, Write};
use crate::key_layout::{NOW, space_of};
use crate::reader::{Direction, Reader};
use crate::row_counts::RowCount;
use crate::span::Span;
use crate::version::Version;
use bytes::Bytes;
use mutants::{Bug, planted};
use std::cmp::Ordering;
use store::StoreFailure;

pub(crate) type Versions<'a> =
    Box<dyn Iterator<Item = Result<(Bytes, Version), StoreFailure>> + 'a>;

/// The stages that were committed up to a timestamp, for looks at single rows.
pub(super) struct Layers<'a>(Vec<(Timestamp, Probe<'a, 'a>)>);

impl<'a> Layers<'a> {
    pub(super) fn new(blocks: Blocks<'a>, stages: &'a Stages, until: Timestamp) -> Layers<'a> {
        let committed = stages.committed().into_iter().filter(|(at, _)| *at <= until);
        Layers(committed.map(|(at, head)| (at, blocks.probe(head, Lane::Written))).collect())
    }

    /// The later of a row's newest version and its staged ones.
    pub(super) fn over(
        &mut self,
        key: &[u8],
        newest: Option<Version>,
    ) -> Result<Option<Version>, StoreFailure> {
        for (at, probe) in self.0.iter_mut().rev() {
            if newest.as_ref().is_some_and(|newest| newest.at >= *at) {
                break;
            }
            if let Some(write) = probe.find(key)? {
                return Ok(Some(staged_version(*at, write.value.clone())));
            }
        }
        Ok(newest)
    }
}

/// Only for readers at `at` or later, who look for no version before it.
fn staged_version(at: Timestamp, value: Option<Bytes>) -> Version {
    Version { at, value, replaced_another: false, is_ingested: false }
}

/// Whether a stage has changed what one of the reads has seen, and has not folded that yet.
pub(crate) fn is_among_layers(
    blocks: Blocks<'_>,
    stages: &Stages,
    reads: &[Read],
) -> Result<bool, StoreFailure> {
    for (at, head) in stages.committed().into_iter().filter(|_| !planted(Bug::LayerUnchecked)) {
        for read in reads.iter().filter(|read| read.since < at) {
            if blocks.has((head, Lane::Written), &read.span)? {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Stages {
    /// One that holds a key of the span, has still to fold one, or claims one of its storages.
    pub(super) fn in_span(
        &self,
        blocks: Blocks<'_>,
        span: &Span,
    ) -> Result<Option<StageHolder>, StoreFailure> {
        if let Some(head) = self.heads().find(|head| head.claim.meets(span)) {
            return Ok(Some(head.name(blocks.layout.group)));
        }
        for head in self.heads().filter(|head| head.state != StageState::Discarded) {
            if blocks.has((head, Lane::Written), span)?
                || (head.is_undecided() && blocks.has((head, Lane::Read), span)?)
            {
                return Ok(Some(head.name(blocks.layout.group)));
            }
        }
        Ok(None)
    }
}

impl Reader {
    /// The large transactions that the group has not finished.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn stages(&self) -> Result<Vec<StageStatus>, StoreFailure> {
        Ok(self.heads()?.heads().map(|head| head.status()).collect())
    }

    /// A stage that keeps these rows from moving.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn stage_in(&self, span: &Span) -> Result<Option<StageHolder>, StoreFailure> {
        self.heads()?.in_span(Blocks::of_view(&self.view), span)
    }

    /// The version of a row from which a reader at `at` begins.
    pub(crate) fn newest_at(
        &self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<Option<Version>, StoreFailure> {
        self.over_stages(key, self.newest_for(key, at)?, at)
    }

    /// The later of a row's newest version and those in the stages that a reader at `at` sees.
    pub(crate) fn over_stages(
        &self,
        key: &[u8],
        newest: Option<Version>,
        at: Timestamp,
    ) -> Result<Option<Version>, StoreFailure> {
        if !self.has_stages() {
            return Ok(newest);
        }
        if self.heads()?.hides(key) {
            return Ok(None);
        }
        Layers::new(Blocks::of_view(&self.view), self.heads()?, at).over(key, newest)
    }

    /// Whether a reader at `at` may find rows of the span in a stage, or must not find some.
    pub(crate) fn is_layered(&self, span: &Span, at: Timestamp) -> Result<bool, StoreFailure> {
        Ok(self.has_stages()
            && self.heads()?.heads().any(|head| {
                let is_seen = head.committed_at().is_some_and(|committed| committed <= at);
                head.claim.meets(span)
                    || (is_seen && head.may_have(Lane::Written, &span.start, &span.end))
            }))
    }

    /// As [`Reader::newest_at`], for each row of a span, or each piece if `space` is theirs.
    pub(crate) fn layered_versions(
        &self,
        space: u8,
        span: &Span,
        direction: Direction,
        until: Timestamp,
    ) -> Result<Versions<'_>, StoreFailure> {
        let mut parts = self.heads()?.unclaimed(span);
        if direction == Direction::Descending {
            parts.reverse();
        }
        let newest = move |part: Span| match space {
            NOW => self.newest_versions(&part, direction, until),
            _ => Box::new(self.newest_in(space, &part, direction)),
        };
        let mut versions: Versions<'_> = Box::new(parts.into_iter().flat_map(newest));
        if direction == Direction::Descending && planted(Bug::LayerSkippedBackward) {
            return Ok(versions);
        }
        for (at, head) in self.heads()?.committed().into_iter().filter(|(at, _)| *at <= until) {
            let writes =
                Blocks::of_view(&self.view).within((head, Lane::Written), span, direction)?;
            let version = move |Write { key, value }| (key, staged_version(at, value));
            let writes = writes.filter(move |write| match write {
                Ok(write) => space_of(&write.key) == space,
                Err(_) => true,
            });
            let staged = Box::new(writes.map(move |write| write.map(version)));
            versions = latest(versions, staged, direction);
        }
        Ok(versions)
    }

    /// The earliest commit with a write in the span that is not folded.
    pub(crate) fn first_unfolded(&self, span: &Span) -> Result<Option<Timestamp>, StoreFailure> {
        for (at, head) in self.heads()?.committed() {
            if Blocks::of_view(&self.view).has((head, Lane::Written), span)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// The prepared stages that write in a span, with the earliest timestamp of each.
    pub(crate) fn prepared_stages(
        &self,
        span: &Span,
    ) -> Result<Vec<(Holder, Timestamp)>, StoreFailure> {
        let mut prepared = Vec::new();
        for head in self.heads()?.heads() {
            if let StageState::Prepared(holder, at) = head.state
                && (head.claim.meets(span)
                    || Blocks::of_view(&self.view).has((head, Lane::Written), span)?)
            {
                prepared.push((holder, at));
            }
        }
        Ok(prepared)
    }

    /// A storage's count with the rows that are committed and not folded.
    pub(crate) fn with_unfolded(
        &self,
        storage: u32,
        count: RowCount,
    ) -> Result<RowCount, StoreFailure> {
        let committed = self.heads()?.committed().into_iter();
        Ok(committed
            .fold(count, |count, (_, head)| head.growth.added_to(storage.to_be_bytes(), count)))
    }
}

/// Merges two lists in the same order. Of two versions of a row, the later one counts.
pub(crate) fn latest<'a>(
    below: Versions<'a>,
    above: Versions<'a>,
    direction: Direction,
) -> Versions<'a> {
    let (mut below, mut above) = (below.peekable(), above.peekable());
    Box::new(std::iter::from_fn(move || {
        let (order, is_above_later) = match (below.peek(), above.peek()) {
            (Some(Ok((lower, old))), Some(Ok((upper, new)))) => match direction {
                Direction::Ascending => (lower.cmp(upper), new.at > old.at),
                Direction::Descending => (upper.cmp(lower), new.at > old.at),
            },
            (Some(Err(_)), _) | (_, None) => (Ordering::Less, false),
            (None, _) | (_, Some(Err(_))) => (Ordering::Greater, true),
        };
        match order {
            Ordering::Less => below.next(),
            Ordering::Greater => above.next(),
            Ordering::Equal => {
                let (old, new) = (below.next(), above.next());
                if is_above_later { new } else { old }
            }
        }
    }))
}
