//! Hints: the runs that scans have found, for each group.
//!
//! Invariants: the spans of a group's hints do not overlap. A hint is kept only if no row can still
//! be written to its span at the timestamps for which it holds.

use super::Run;
use crate::commit::Timestamp;
use crate::limits::RUN_BYTES;
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use clocks::GroupId;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use store::StoreFailure;

#[derive(Default)]
pub(super) struct Hints(Mutex<BTreeMap<GroupId, GroupHints>>);

struct GroupHints {
    /// See [`Reader::places`]. Rows that arrive have old timestamps, so a move ends all hints.
    places: u32,
    /// By their first keys.
    hints: BTreeMap<Bytes, Run>,
    bytes: usize,
}

impl Hints {
    /// The first hint in a span that had begun at `at`.
    pub(super) fn first(
        &self,
        reader: &Reader,
        span: &Span,
        direction: Direction,
        at: Timestamp,
    ) -> Option<Run> {
        let groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = groups.get(&reader.view.layout().group);
        let known = known.filter(|known| known.places == reader.places())?;
        let mut hints = known.meeting(span).filter(|hint| hint.since <= at);
        match direction {
            Direction::Ascending => hints.next().cloned(),
            Direction::Descending => hints.next_back().cloned(),
        }
    }

    /// Replaces the hints within a span by those that hold at `at`. It does not if other scans know
    /// more, or if rows may still be written or folded there at this timestamp.
    pub(super) fn keep(
        &self,
        reader: &Reader,
        span: &Span,
        hints: &[Run],
        at: Timestamp,
    ) -> Result<(), StoreFailure> {
        if reader.holder(span, at)?.is_none() && !reader.is_layered(span, at)? {
            self.replace(reader, span, hints, at);
        }
        Ok(())
    }

    fn replace(&self, reader: &Reader, span: &Span, hints: &[Run], at: Timestamp) {
        let mut groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (group, places) = (reader.view.layout().group, reader.places());
        let known = groups.entry(group).or_insert_with(|| GroupHints::new(places));
        if known.places < places || known.bytes > RUN_BYTES {
            // Scans find those again that still matter.
            *known = GroupHints::new(places.max(known.places));
        }
        let is_covered = |hint: &Run| {
            hint.until <= at && span.start <= hint.span.start && hint.span.end <= span.end
        };
        if known.places > places || !known.meeting(span).all(is_covered) {
            return;
        }
        let old = known.hints.extract_if(span.start.clone()..span.end.clone(), |_, _| true);
        known.bytes -= old.map(|(_, hint)| hint.bytes()).sum::<usize>();
        known.bytes += hints.iter().map(Run::bytes).sum::<usize>();
        known.hints.extend(hints.iter().map(|hint| (hint.span.start.clone(), hint.clone())));
    }
}

impl GroupHints {
    fn new(places: u32) -> GroupHints {
        GroupHints { places, hints: BTreeMap::new(), bytes: 0 }
    }

    fn meeting(&self, span: &Span) -> impl DoubleEndedIterator<Item = &Run> {
        let before = self.hints.range::<Bytes, _>(..&span.start).next_back();
        let before = before.filter(|(_, hint)| hint.span.meets(span));
        let within =
            (!span.is_empty()).then(|| self.hints.range::<Bytes, _>(&span.start..&span.end));
        before.into_iter().chain(within.into_iter().flatten()).map(|(_, hint)| hint)
    }
}
