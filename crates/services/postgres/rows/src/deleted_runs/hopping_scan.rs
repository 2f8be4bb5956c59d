//! A scan in legs, each of which ends before a run of deleted rows. It also finds new runs.
//!
//! Scans at a slightly older timestamp are common, and cannot use a run with younger deletions. So
//! those form short runs of their own, and neighbours merge only after [`RUN_MERGE_AGE`] commits.

use super::hints::Hints;
use super::written_rows::WrittenRows;
use super::{Mark, Run};
use crate::commit::Timestamp;
use crate::limits::{RUN_MERGE_AGE, RUN_ROWS_MIN};
use crate::packed_rows::PackedRows;
use crate::reader::{Direction, Reader};
use crate::replaced_versions::ReplacedVersions;
use crate::span::Span;
use bytes::Bytes;
use mutants::Threshold;
use store::StoreFailure;

pub(super) struct HoppingScan<'a> {
    known: &'a Hints,
    reader: &'a Reader,
    direction: Direction,
    limit: usize,
    at: Timestamp,
    rows: PackedRows,
    /// What is left of the span behind the last streak.
    rest: Span,
    streak: Option<Streak>,
    written: WrittenRows,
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

impl<'a> HoppingScan<'a> {
    pub(super) fn new(
        known: &'a Hints,
        reader: &'a Reader,
        span: &Span,
        direction: Direction,
        limit: usize,
        at: Timestamp,
    ) -> HoppingScan<'a> {
        let (rows, rest, written) = (PackedRows::default(), span.clone(), WrittenRows::default());
        HoppingScan { known, reader, direction, limit, at, rows, rest, streak: None, written }
    }

    pub(super) fn rows(mut self) -> Result<PackedRows, StoreFailure> {
        self.read_legs()?;
        Ok(self.rows)
    }

    fn read_legs(&mut self) -> Result<(), StoreFailure> {
        // Where no run was looked for yet, and what has been neither read nor hopped over.
        let (mut unknown, mut unread) = (self.rest.clone(), self.rest.clone());
        while let Some(run) = self.known.first(self.reader, &unknown, self.direction, self.at) {
            unknown = self.direction.behind(&unknown, &run.span);
            if self.read(&self.direction.before(&unread, &run.span))? {
                return Ok(());
            }
            unread = self.direction.onward_from(&unread, &run.span);
            for part in self.renewed(run)? {
                if !part.span.meets(&unread) {
                    continue;
                }
                if self.read(&self.direction.before(&unread, &part.span))? {
                    return Ok(());
                }
                unread = self.direction.behind(&unread, &part.span);
                self.hop(&part)?;
            }
        }
        if !self.read(&unread)? {
            self.end_streak(None)?;
        }
        Ok(())
    }

    /// Reads a leg. Returns whether there are enough rows now.
    fn read(&mut self, leg: &Span) -> Result<bool, StoreFailure> {
        let reader = self.reader;
        let mut replaced = ReplacedVersions::new(reader, leg, self.direction, self.at);
        reader.visit_newest(leg, self.direction, self.at, |key, newest| {
            let older;
            let value = if newest.at <= self.at {
                newest.value
            } else {
                older = replaced.value(key, &newest)?;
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
                Some(last) => self.direction.behind(&self.rest, &Span::key(&last)),
                None => self.rest.clone(),
            },
            since: self.reader.all_deletions_since(self.at),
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
            (span, self.rest) =
                (self.direction.before(&onward, next), self.direction.onward_from(&onward, next));
        }
        let is_long = Threshold::DeletedRunRows.is_reached(passed, RUN_ROWS_MIN);
        if span.is_empty() || (!is_long && runs.len() < 2) {
            return Ok(());
        }
        for run in runs {
            span = Span { start: span.start.min(run.start), end: span.end.max(run.end) };
        }
        self.known.keep(self.reader, &span, &[Run::new(&span, since, self.at, marks)], self.at)
    }

    /// The parts of a run that hold at the scan's timestamp, as the scan meets them.
    fn renewed(&mut self, run: Run) -> Result<Vec<Run>, StoreFailure> {
        if self.at <= run.until {
            return Ok(vec![run]);
        }
        let written = self.written.within(self.reader, &run, self.at)?;
        let mut parts = written.map_or(Vec::new(), |written| run.cut(written, self.at));
        self.known.keep(self.reader, &run.span, &parts, self.at)?;
        if self.direction == Direction::Descending {
            parts.reverse();
        }
        Ok(parts)
    }
}
