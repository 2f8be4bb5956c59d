//! A scan in legs, each of which ends before a run of deleted rows. It also finds new runs.
//!
//! Scans at a slightly older timestamp are common, and cannot use a run with younger deletions. So
//! those form short runs of their own, and neighbours merge only after [`RUN_MERGE_AGE`] commits.

use super::{DeletedRuns, Mark, Run};
use crate::commit::Timestamp;
use crate::garbage::collection::read_changes;
use crate::key_layout;
use crate::limits::{RUN_MERGE_AGE, RUN_ROWS_MIN};
use crate::packed_rows::PackedRows;
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use mutants::Threshold;
use std::collections::BTreeMap;
use store::{StoreFailure, as_slices};

/// Reading so many changes of a list costs as much as passing one deleted row.
const CHANGES_PER_ROW: usize = 4;

pub(super) struct HoppingScan<'a> {
    known: &'a DeletedRuns,
    reader: &'a Reader,
    direction: Direction,
    limit: usize,
    at: Timestamp,
    rows: PackedRows,
    /// What is left of the span behind the last streak.
    rest: Span,
    streak: Option<Streak>,
    changes: Option<Changes>,
}

/// Deleted rows and runs that follow each other.
struct Streak {
    /// From its beginning to the end of the scan.
    onward: Span,
    since: Timestamp,
    marks: Vec<Mark>,
    /// The rows that were passed one by one.
    passed: usize,
    /// The runs that were hopped over, which may reach beyond the scan.
    runs: Vec<Span>,
}

/// The rows that were written after a timestamp and up to that of the scan.
struct Changes {
    after: Timestamp,
    /// Each with its last change.
    rows: BTreeMap<Bytes, Timestamp>,
}

impl<'a> HoppingScan<'a> {
    pub(super) fn new(
        known: &'a DeletedRuns,
        reader: &'a Reader,
        span: &Span,
        direction: Direction,
        limit: usize,
        at: Timestamp,
    ) -> HoppingScan<'a> {
        let (rows, rest, streak, changes) = (PackedRows::default(), span.clone(), None, None);
        HoppingScan { known, reader, direction, limit, at, rows, rest, streak, changes }
    }

    pub(super) fn rows(mut self) -> Result<PackedRows, StoreFailure> {
        // Where no run was looked for yet, and what has been neither read nor hopped over.
        let (mut unknown, mut unread) = (self.rest.clone(), self.rest.clone());
        while let Some(run) = self.known.first(self.reader, &unknown, self.direction, self.at) {
            unknown = self.behind(&unknown, &run.span);
            if self.read(&self.before(&unread, &run.span))? {
                return Ok(self.rows);
            }
            unread = self.onward_from(&unread, &run.span);
            for part in self.renewed(run)? {
                if !part.span.meets(&unread) {
                    continue;
                }
                if self.read(&self.before(&unread, &part.span))? {
                    return Ok(self.rows);
                }
                unread = self.behind(&unread, &part.span);
                self.hop(&part)?;
            }
        }
        if !self.read(&unread)? {
            self.end_streak(None)?;
        }
        Ok(self.rows)
    }

    /// Reads a leg. Returns whether there are enough rows now.
    fn read(&mut self, leg: &Span) -> Result<bool, StoreFailure> {
        let reader = self.reader;
        reader.visit_newest(leg, self.direction, |key, newest| {
            let older;
            let value = if newest.at <= self.at {
                newest.value
            } else {
                older = reader.seen_before(key, &newest, self.at)?;
                older.as_deref()
            };
            match value {
                Some(value) => self.take(key, value)?,
                None => self.pass(key, newest.at.min(self.at))?,
            }
            Ok(self.rows.len() < self.limit)
        })?;
        Ok(self.rows.len() == self.limit)
    }

    fn take(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreFailure> {
        if self.streak.is_some() {
            self.end_streak(Some(&Span::key(&Bytes::copy_from_slice(key))))?;
        }
        if self.rows.is_empty() {
            self.rows.reserve(self.limit, key.len() + value.len());
        }
        self.rows.push(key, value);
        Ok(())
    }

    /// A row has been missing since this timestamp.
    fn pass(&mut self, key: &[u8], since: Timestamp) -> Result<(), StoreFailure> {
        if self.streak.as_ref().is_some_and(|one| !one.runs.is_empty() && !self.merges(one, since))
        {
            self.end_streak(Some(&Span::key(&Bytes::copy_from_slice(key))))?;
        }
        let (streak, rows) = (self.streak_with(since), Threshold::DeletedRunRows.of(RUN_ROWS_MIN));
        match streak.marks.last_mut() {
            Some(mark) if !streak.passed.is_multiple_of(rows) => mark.rows += 1,
            _ => streak.marks.push(Mark { key: Bytes::copy_from_slice(key), rows: 1 }),
        }
        streak.passed += 1;
        Ok(())
    }

    fn hop(&mut self, run: &Run) -> Result<(), StoreFailure> {
        if self.streak.as_ref().is_some_and(|streak| !self.merges(streak, run.since)) {
            self.end_streak(Some(&run.span))?;
        }
        let streak = self.streak_with(run.since);
        streak.marks.extend_from_slice(&run.marks);
        streak.runs.push(run.span.clone());
        Ok(())
    }

    fn merges(&self, streak: &Streak, since: Timestamp) -> bool {
        streak.since.max(since).0.saturating_add(RUN_MERGE_AGE) <= self.at.0
    }

    /// The streak that rows join which have been missing since this timestamp.
    fn streak_with(&mut self, since: Timestamp) -> &mut Streak {
        let streak = self.streak.take().unwrap_or_else(|| Streak {
            onward: match self.rows.last_key() {
                Some(last) => self.behind(&self.rest, &Span::key(&last)),
                None => self.rest.clone(),
            },
            // An older snapshot of the engine may have rows whose records this one lacks.
            since: self.reader.horizon(),
            marks: Vec::new(),
            passed: 0,
            runs: Vec::new(),
        });
        self.streak.insert(Streak { since: streak.since.max(since), ..streak })
    }

    /// Ends the streak before a row or run, or with the scan. It may become a run.
    fn end_streak(&mut self, next: Option<&Span>) -> Result<(), StoreFailure> {
        let Some(Streak { onward, since, marks, passed, runs }) = self.streak.take() else {
            return Ok(());
        };
        let mut span = onward.clone();
        if let Some(next) = next {
            (span, self.rest) = (self.before(&onward, next), self.onward_from(&onward, next));
        }
        let is_long = Threshold::DeletedRunRows.is_reached(passed, RUN_ROWS_MIN);
        if span.is_empty() || (!is_long && runs.len() < 2) {
            return Ok(());
        }
        for run in runs {
            span = Span { start: span.start.min(run.start), end: span.end.max(run.end) };
        }
        self.keep(&span, &[Run::new(&span, since, self.at, marks)])
    }

    /// The parts of a run that hold at the scan's timestamp, as the scan meets them.
    fn renewed(&mut self, run: Run) -> Result<Vec<Run>, StoreFailure> {
        if self.at <= run.until {
            return Ok(vec![run]);
        }
        let has_all = |changes: &Changes| changes.after <= run.until;
        if !self.changes.as_ref().is_some_and(has_all) {
            self.changes = self.changes_after(run.until, run.rows())?;
        }
        let mut parts = self.changes.as_ref().map_or(Vec::new(), |changes| {
            let written = changes.rows.range::<Bytes, _>(&run.span.start..&run.span.end);
            run.cut(written.filter(|(_, at)| **at > run.until).map(|(key, _)| key), self.at)
        });
        self.keep(&run.span, &parts)?;
        if self.direction == Direction::Descending {
            parts.reverse();
        }
        Ok(parts)
    }

    /// `None` if the lists may be gone, or cost more than passing so many rows.
    fn changes_after(
        &self,
        after: Timestamp,
        mut budget: usize,
    ) -> Result<Option<Changes>, StoreFailure> {
        if after < self.reader.horizon() {
            return Ok(None);
        }
        let (view, mut rows) = (&self.reader.view, BTreeMap::new());
        let (first, _) = key_layout::changes_after(view.layout(), after);
        let bounds = (first, key_layout::changes_at(view.layout(), self.at).1);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let list = read_changes(&key, record);
            let (at, list) = list.map_err(|_| view.corrupt("a list of changes"))?;
            let Some(left) = budget.checked_sub(1 + list.len() / CHANGES_PER_ROW) else {
                return Ok(None);
            };
            budget = left;
            rows.extend(list.into_iter().map(|change| (change.key, at)));
        }
        Ok(Some(Changes { after, rows }))
    }

    /// Tells later scans, unless rows may still be written or folded there at this timestamp.
    fn keep(&self, span: &Span, runs: &[Run]) -> Result<(), StoreFailure> {
        if self.reader.holder(span, self.at)?.is_none() && !self.reader.is_layered(span, self.at)? {
            self.known.replace(self.reader, span, runs, self.at);
        }
        Ok(())
    }

    /// The part of a span that the scan meets before `other`.
    fn before(&self, span: &Span, other: &Span) -> Span {
        match self.direction {
            Direction::Ascending => span.below(&other.start),
            Direction::Descending => span.at_least(&other.end),
        }
    }

    /// All of a span but that part.
    fn onward_from(&self, span: &Span, other: &Span) -> Span {
        match self.direction {
            Direction::Ascending => span.at_least(&other.start),
            Direction::Descending => span.below(&other.end),
        }
    }

    /// The part of a span that the scan meets after `other`.
    fn behind(&self, span: &Span, other: &Span) -> Span {
        match self.direction {
            Direction::Ascending => span.at_least(&other.end),
            Direction::Descending => span.below(&other.start),
        }
    }
}
