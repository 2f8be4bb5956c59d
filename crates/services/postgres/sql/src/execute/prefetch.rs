//! Prefetch: announces the reads of scans and joins, where rows lie at other members.
//!
//! A scan announces its next spans, and the rows that its next index entries name. A nested loop
//! reads some outer rows early, and announces their searches. So a plan takes a round trip for each
//! level and window of rows, and not for each row.
//!
//! Invariant: the reads themselves stay as they are, so results and their order do too. Not here:
//! the checks of constraints (`write::prefetch`).

use std::collections::VecDeque;

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Direction, Transaction};
use sql_types::value::datum::{Datum, Row};

use super::evaluate::with_outer;
use super::join::EarlyRows;
use super::spans::Spans;
use super::{Cursor, Demand, evaluate_all, may_be_noticed, row_key};
use crate::catalog::Relation;
use crate::context::Context;
use crate::limits::{PREFETCHED_KEYS, PREFETCHED_ROWS, PREFETCHING_BYTES};
use crate::outcome::Result;
use crate::plan::{Access, Join, Node, Scan};
use crate::planner::unless_refused;

/// Least rows that are asked for in each of many spans.
const ROWS_PER_SPAN: usize = 16;

/// How many rows are announced next. Under a LIMIT it begins with that, and doubles.
struct Window(usize);

impl Window {
    fn of(demand: Demand) -> Self {
        match demand {
            Demand::All => Self(PREFETCHED_ROWS),
            Demand::About(rows) | Demand::AtMost(rows) => Self(rows.clamp(1, PREFETCHED_ROWS)),
        }
    }

    fn next(&mut self) -> usize {
        let rows = self.0;
        self.0 = (2 * rows).min(PREFETCHED_ROWS);
        rows
    }
}

/// Announces spans that have about so many rows together.
fn announce(transaction: &Transaction, spans: Vec<Span>, direction: Direction, rows: usize) {
    let each = (rows / spans.len().max(1)).max(ROWS_PER_SPAN.min(rows));
    transaction.prefetch(spans, direction, each);
}

/// Adds the keys of the rows that entries in these spans name, until there are `keys_max`.
fn add_named_rows<'a>(
    transaction: &Transaction,
    scan: &Scan,
    spans: impl Iterator<Item = &'a Span>,
    [each_max, keys_max]: [usize; 2],
    keys: &mut Vec<Bytes>,
) {
    let (snapshot, table) = (transaction.snapshot(), &scan.table);
    for span in spans.filter(|span| !span.start.starts_with(&table.storage.to_be_bytes())) {
        let left = keys_max.saturating_sub(keys.len()).min(each_max);
        let places = match span.is_key() {
            _ if left == 0 => return,
            true => snapshot.get(&span.start).map(Vec::from_iter),
            false => (snapshot.scan(span, scan.direction, left))
                .map(|entries| entries.into_iter().map(|(_, place)| place).collect()),
        };
        // The scan meets the same, if it comes so far.
        let Ok(places) = places else { return };
        keys.extend(places.iter().map(|place| row_key(table, place)));
    }
}

/// Belongs to one scan.
pub(super) struct ScanPrefetch {
    spans: Window,
    rows: Window,
    /// So many of the scan's last spans are not announced yet.
    spans_left: usize,
    /// So many of its next entries have their rows announced.
    entries_ahead: usize,
    pub(super) has_remote_rows: bool,
}

impl ScanPrefetch {
    /// `None` if it reads everything here.
    pub(super) fn of(
        table: &Relation,
        spans: &[Span],
        demand: Demand,
        context: &Context,
    ) -> Option<Box<Self>> {
        let transaction = context.remote()?;
        let has_remote_rows = transaction.is_remote(table.storage);
        let (spans_left, entries_ahead) = (spans.len(), 0);
        let (spans, rows) = (Window::of(demand), Window::of(demand));
        (has_remote_rows || has_remote_index(table, transaction))
            .then(|| Box::new(Self { spans, rows, spans_left, entries_ahead, has_remote_rows }))
    }

    /// Must come before the scan reads the first of its spans.
    pub(super) fn before_span(&mut self, scan: &Scan, spans: &VecDeque<Span>, context: &Context) {
        let Some(transaction) = context.remote() else { return };
        if spans.len() <= self.spans_left {
            let rows = self.spans.next();
            let next: Vec<Span> = spans.iter().take(rows.min(PREFETCHED_KEYS)).cloned().collect();
            self.spans_left = spans.len() - next.len();
            announce(transaction, next, scan.direction, rows);
        }
    }

    /// How many entries the scan should have at hand, if it cannot look ahead in its spans.
    pub(super) fn entries_wanted(&self) -> usize {
        if self.has_remote_rows { self.rows.0.min(PREFETCHED_KEYS) } else { 1 }
    }

    /// Must come before the row of an entry is read. `places` are the values of that entry and of
    /// those at hand behind it. Further ones are in `spans`.
    pub(super) fn before_row<'a>(
        &mut self,
        scan: &Scan,
        places: impl Iterator<Item = &'a [u8]>,
        spans: &VecDeque<Span>,
        context: &Context,
    ) {
        if self.entries_ahead == 0
            && self.has_remote_rows
            && let Some(transaction) = context.remote()
        {
            let most = self.rows.next().min(PREFETCHED_KEYS);
            let mut keys = places.take(most).map(|place| row_key(&scan.table, place)).collect();
            let announced = spans.iter().take(spans.len().saturating_sub(self.spans_left));
            add_named_rows(transaction, scan, announced, [most, most], &mut keys);
            self.entries_ahead = keys.len();
            transaction.prefetch_keys(keys.into_iter());
        }
        self.entries_ahead = self.entries_ahead.saturating_sub(1);
    }
}

fn has_remote_index(table: &Relation, transaction: &Transaction) -> bool {
    table.stored_indexes().any(|index| !index.primary && transaction.is_remote(index.storage))
}

/// The outer rows of a nested loop that were read early.
pub(super) struct OuterRows {
    window: Window,
    early: EarlyRows,
}

/// The scan by which a join searches for the partners of a row, and its access.
fn search_of(join: &Join) -> Option<(&Scan, &Access)> {
    let mut node = if join.lateral { &join.right } else { join.lookup.by_index.as_ref()? };
    let scan = loop {
        node = match &**node {
            Node::Scan(scan) => break scan,
            Node::Measured { input, .. }
            | Node::Project { input, .. }
            | Node::Filter { input, .. }
            | Node::Sort { input, .. }
            | Node::Limit { input, .. }
            | Node::Distinct { input, .. }
            | Node::Aggregate { input, .. } => input,
            _ => return None,
        };
    };
    let access = match &scan.access {
        Access::Counted { access, .. } => access,
        access => access,
    };
    let may_compute = !node.expressions().into_iter().any(may_be_noticed);
    (may_compute && matches!(access, Access::Index { .. })).then_some((scan, access))
}

impl OuterRows {
    /// `None` if the join searches here, or must read its outer rows one by one.
    pub(super) fn of(join: &Join, demand: Demand, context: &Context) -> Option<Box<Self>> {
        let transaction = context.remote()?;
        let (Scan { table, .. }, _) = search_of(join)?;
        let must_wait = |node: &Node| {
            // A recursion may go on for ever behind the rows that a LIMIT needs.
            (demand != Demand::All && matches!(node, Node::Kept(_)))
                || node.expressions().into_iter().any(may_be_noticed)
        };
        let is_due = (transaction.is_remote(table.storage) || has_remote_index(table, transaction))
            && !join.left.locks_or_writes()
            && !join.left.contains(&must_wait)
            && !join.lookup.values.iter().any(may_be_noticed);
        let window = Window::of(demand);
        is_due.then(|| Box::new(Self { window, early: EarlyRows::default() }))
    }

    /// As [`Cursor::next_into`] of `left`. With `has_map`, the join searches no more.
    pub(super) fn next_into(
        &mut self,
        join: &Join,
        left: &mut dyn Cursor,
        has_map: bool,
        row: &mut Row,
        context: &mut Context,
    ) -> Result<bool> {
        if self.early.len() == 0 && !self.early.has_ended() && !has_map {
            let most = self.window.next().min(PREFETCHED_KEYS);
            while self.early.len() < most
                && self.early.bytes() < PREFETCHING_BYTES
                && self.early.read_one(left, context)?
            {}
            self.announce(join, context)?;
        }
        self.early.next_into(left, row, context)
    }

    fn announce(&self, join: &Join, context: &mut Context) -> Result<()> {
        let Some((scan, access)) = search_of(join).filter(|_| self.early.len() > 1) else {
            return Ok(());
        };
        let mut spans = Vec::new();
        for row in self.early.rows() {
            let found = unless_refused(spans_for(join, scan, access, row, context))?;
            spans.extend(found.into_iter().flatten().take(ROWS_PER_SPAN));
        }
        let Some(transaction) = context.remote() else { return Ok(()) };
        let rows = PREFETCHED_ROWS.min(4 * ROWS_PER_SPAN * spans.len());
        announce(transaction, spans.clone(), scan.direction, rows);
        if scan.covering.is_none() && transaction.is_remote(scan.table.storage) {
            let (most, mut keys) = ([ROWS_PER_SPAN, PREFETCHED_ROWS], Vec::new());
            add_named_rows(transaction, scan, spans.iter(), most, &mut keys);
            transaction.prefetch_keys(keys.into_iter());
        }
        Ok(())
    }
}

/// Where the search for the partners of a row reads.
fn spans_for(
    join: &Join,
    scan: &Scan,
    access: &Access,
    row: &[Datum],
    context: &mut Context,
) -> Result<Vec<Span>> {
    let mut outer = match join.lateral {
        true => row.to_vec(),
        false => evaluate_all(&join.lookup.values, row, context)?,
    };
    if !join.lateral && outer[..join.lookup.keys.len()].iter().any(Datum::is_null) {
        return Ok(Vec::new());
    }
    Ok(with_outer(&mut outer, context, |context| Spans::of(&scan.table, access, context))?.spans)
}
