//! Scans: rows of tables, as a whole or found by an index, in either direction.
//!
//! A scan reads in chunks that grow, and depends only on the chunks that it has fetched. Not here:
//! where the rows lie (`spans`).

mod blocks;
mod cell_spans;
mod decoding;
mod index_filter;
mod merged_spans;
mod nearest;
mod neighbours;

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::{PackedRows, Span};
use sql_transactions::{Check, Direction};
use sql_types::error::{Error, state};
use sql_types::value::datum::{Datum, Row};

pub(crate) use self::blocks::{Blocks, is_selected};
pub(crate) use self::cell_spans::spans_of_searches;
use self::decoding::{Decoder, meets_condition, prepare};
pub(crate) use self::decoding::{large_value, stored_columns, stored_row, whole_bytes, whole_row};
use self::index_filter::IndexFilter;
use self::merged_spans::MergedSpans;
use self::neighbours::Neighbours;
use super::intersection::{self, Intersection, Method, is_element};
use super::prefetch::ScanPrefetch;
use super::sorted_rows::RowSet;
use super::spans::{Spans, values_of};
use super::{Cursor, Demand, evaluate, next_owned, offset, proven, sort};
use crate::bind::{bind_indexes, partition_rows};
use crate::catalog::system::SystemRelation;
use crate::catalog::{ConstraintKind, Relation};
use crate::context::Context;
use crate::functions::TextOrder;
use crate::limits::{CHUNK_BYTES, PREFETCHED_KEYS, PREFETCHED_ROWS};
use crate::outcome::Result;
use crate::plan::{Access, Expr, KeyPart, Node, Scan, SystemColumns};
use crate::planner::{GET_COST, SEEK_COST, plan_without_probes, unless_refused};
use crate::system_tables::{self, Wanted};

/// Rows that one read fetches. It grows, so that few rows cost little and a whole table few reads.
const FIRST_CHUNK: usize = 16;
const LARGEST_CHUNK: usize = 1024;
/// The same for index entries whose rows are fetched in sorted batches.
const LARGEST_BATCH: usize = 4096;
/// The first chunk under a LIMIT, at most: the size of the rows is not known yet.
const LARGEST_FIRST_CHUNK: usize = 32;

struct TableScan {
    node: Arc<Node>,
    reader: Reader,
    /// What is still to be read, in order.
    spans: VecDeque<Span>,
    /// Takes the place of the spans if they are merged.
    merged: Option<Box<MergedSpans>>,
    /// They name the rows that follow those of the spans.
    intersections: Vec<Intersection>,
    filter: Option<IndexFilter>,
    /// Rows, or index entries whose values name rows.
    ready: Fetched,
    /// How many of them were used.
    position: usize,
    chunk: usize,
    neighbours: Neighbours,
    /// If rows or entries lie at other members.
    prefetch: Option<Box<ScanPrefetch>>,
    decoder: Decoder,
    /// Rows that several spans may name, and that were found already.
    seen: Option<RowSet>,
    /// The table or index in whose statistics the rows count.
    searched: Option<u32>,
}

/// The result of a get or of a scan.
enum Fetched {
    One { key: Bytes, value: Bytes },
    Chunk(PackedRows),
}

impl Fetched {
    fn none() -> Self {
        Self::Chunk(PackedRows::default())
    }

    fn get(&self, position: usize) -> Option<(&[u8], &[u8])> {
        match self {
            Self::One { key, value } => (position == 0).then_some((key, value)),
            Self::Chunk(rows) => rows.get(position),
        }
    }
}

/// How a scan reads.
#[derive(Clone, Copy)]
pub(super) struct Reader {
    check: Check,
    /// See `Run::sees_earlier`.
    sees_earlier: bool,
}

impl Reader {
    pub(super) fn scan(
        self,
        span: &Span,
        direction: Direction,
        limit: usize,
        context: &mut Context,
    ) -> Result<PackedRows> {
        let found = match self.sees_earlier {
            true => context.scan_earlier(span, direction, limit, self.check)?,
            false => context.scan_packed(span, direction, limit, self.check)?,
        };
        context.statement.run.meter.note_read(found.len(), SEEK_COST + found.len() as u64);
        Ok(found)
    }

    fn get(self, key: &Bytes, context: &mut Context) -> Result<Option<Bytes>> {
        context.statement.run.meter.note_read(1, GET_COST);
        match self.sees_earlier {
            true => Ok(context.transaction()?.get_earlier(key, self.check)?),
            false => context.get(key, self.check),
        }
    }
}

pub(super) fn open(
    node: &Arc<Node>,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let scan = scan_of(node);
    if !finds_one_row(scan) {
        context.note_search(scan.table.oid)?;
    }
    let check = context.look();
    if check == Check::AtCommit {
        context.depend_on(&scan.table)?;
    }
    table_scan(node, check, demand, context)
}

/// For a [`Node::SystemScan`].
pub(super) fn open_system(
    relation: &'static SystemRelation,
    key: Option<&(&'static str, KeyPart)>,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let wanted = match key {
        Some((column, values)) => Wanted::of(column, values_of(values, context)?),
        None => Wanted::default(),
    };
    let (cursor, cost) = system_tables::scan(relation, wanted, context)?;
    context.statement.run.meter.note_read(0, cost);
    Ok(cursor)
}

fn scan_of(node: &Node) -> &Scan {
    let Node::Scan(scan) = node else { unreachable!("the node is a scan") };
    scan
}

/// Whether the scan names its row by a primary key that refers to no other row.
fn finds_one_row(scan: &Scan) -> bool {
    let Access::Index { index, .. } = &scan.access else { return false };
    let index = scan.table.stored_index(*index);
    let refers = |column: usize| {
        let mut kinds = scan.table.constraints.iter().map(|one| &one.kind);
        kinds.any(
            |kind| matches!(kind, ConstraintKind::ForeignKey(key) if key.columns.contains(&column)),
        )
    };
    index.primary
        && scan.access.is_one_row(&scan.table)
        && !index.keys.iter().filter_map(|key| key.column).any(refers)
}

fn table_scan(
    node: &Arc<Node>,
    check: Check,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let scan = scan_of(node);
    // Not when it is bound: a dump defines the views of such a view before it fills that.
    if scan.table.is_unpopulated {
        let message = format!("materialized view \"{}\" has not been populated", scan.table.name);
        let error = Error::new(state::NOT_IN_PREREQUISITE_STATE, message);
        return Err(error.hint("Use the REFRESH MATERIALIZED VIEW command.").into());
    }
    let access = match &scan.access {
        Access::Nearest(search) => return nearest::open(node, search, check, demand, context),
        Access::Counted { access, entries_max, is_exact: true, .. }
            if demand.most().is_some_and(|rows| rows <= *entries_max)
                && unless_refused(Spans::of(&scan.table, access, context))?.is_some() =>
        {
            access
        }
        access => access,
    };
    let spans = match compares_with_null(scan.conjuncts(), context)? {
        true => Spans::none(),
        false => Spans::of(&scan.table, access, context)?,
    };
    scan_of_spans(node, spans, check, demand, context)
}

fn scan_of_spans(
    node: &Arc<Node>,
    spans: Spans,
    check: Check,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let scan = scan_of(node);
    let Spans {
        mut spans,
        searches,
        mut keeps_order,
        merged: prefixes,
        mut repeats,
        searched,
        also_searched,
        mut proven,
        filter,
    } = spans;
    searched.into_iter().chain(also_searched).for_each(|oid| context.tally.of(oid).scans += 1);
    let reader = Reader { check, sees_earlier: context.statement.run.sees_earlier };
    let mut intersections = Vec::new();
    for clauses in searches {
        let (method, has_all_clauses) = intersection::choose(clauses, reader, context)?;
        proven.retain(|_| has_all_clauses);
        match method {
            Method::Intersection(intersection) => intersections.push(intersection),
            Method::Spans(more) => {
                repeats |= more.len() > 1 || !more.iter().all(is_element);
                spans.extend(more);
            }
        }
    }
    let mut merged = None;
    if let Some(prefixes) = prefixes.filter(|_| keeps_order && spans.len() > 1) {
        let order = (scan.direction, first_chunk(demand));
        merged = MergedSpans::open((&spans, &prefixes), order, reader, context)?.map(Box::new);
        keeps_order = merged.is_some();
        spans.retain(|_| merged.is_none());
    }
    if scan.direction == Direction::Descending && !planted(Bug::RangesNotReversed) {
        spans.reverse();
    }
    let filter = filter.filter(|_| !spans.is_empty());
    let filter = filter.map(|spans| IndexFilter::read(spans, reader, context)).transpose()?;
    let cursor = Box::new(TableScan {
        node: if proven.is_empty() { node.clone() } else { proven::without(scan, &proven) },
        reader,
        prefetch: ScanPrefetch::of(&scan.table, &spans, demand, context),
        spans: spans.into(),
        merged,
        intersections,
        filter: filter.flatten(),
        ready: Fetched::none(),
        position: 0,
        chunk: first_chunk(demand),
        neighbours: Neighbours::new(demand),
        decoder: Decoder::default(),
        seen: repeats.then(RowSet::default),
        searched,
    });
    match keeps_order || scan.order.is_empty() {
        true => Ok(cursor),
        false => sort::sorted(cursor, &scan.order, 0, demand, context),
    }
}

/// Whether a value from outside is NULL, so that no row can pass. A correlated query would read the
/// whole table for each such value.
fn compares_with_null(conditions: &[Expr], context: &mut Context) -> Result<bool> {
    for condition in conditions {
        let Expr::Compare { left, right, .. } = condition else { continue };
        for side in [left, right] {
            let is_outside = matches!(**side, Expr::Outer { .. } | Expr::Parameter(_));
            if is_outside && evaluate(side, &[], context)?.is_null() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl TableScan {
    /// Reads some more rows or entries; false if there are none.
    fn fill(&mut self, context: &mut Context) -> Result<bool> {
        let direction = scan_of(&self.node).direction;
        (self.ready, self.position) = (Fetched::none(), 0);
        if let Some(merged) = &mut self.merged {
            let found = merged.next(self.chunk, self.reader, context)?;
            self.chunk = next_chunk(self.chunk, &found, context);
            self.ready = Fetched::Chunk(found);
            return Ok(self.ready.get(0).is_some());
        }
        while !self.spans.is_empty() {
            if let Some(prefetch) = &mut self.prefetch {
                prefetch.before_span(scan_of(&self.node), &self.spans, context);
            }
            let span = self.spans.pop_front().expect("there is one");
            if span.is_key() {
                let Some(value) = self.reader.get(&span.start, context)? else { continue };
                self.ready = Fetched::One { key: span.start, value };
                return Ok(true);
            }
            let chunk = Threshold::ScanChunk.of(self.chunk);
            let found = self.reader.scan(&span, direction, chunk, context)?;
            if found.is_empty() {
                continue;
            }
            if Threshold::ScanChunk.crossed_if(found.len() == chunk)
                && let Some(last) = found.last_key()
            {
                self.spans.push_front(match direction {
                    Direction::Ascending => Span { start: Span::key(&last).end, ..span },
                    Direction::Descending => Span { end: last, ..span },
                });
                let is_batch = self.neighbours.gains_by_larger_batches();
                let largest = if is_batch { LARGEST_BATCH } else { LARGEST_CHUNK };
                self.chunk = next_chunk_up_to(largest, self.chunk, &found, context);
            }
            self.ready = Fetched::Chunk(self.filtered(found, context)?);
            return Ok(true);
        }
        while let Some(intersection) = self.intersections.last_mut() {
            if let Some(place) = intersection.next(self.reader, context)? {
                // It stands for an entry of each clause.
                self.ready = Fetched::One { key: Bytes::new(), value: place };
                self.gather_places(context)?;
                return Ok(true);
            }
            self.intersections.pop();
        }
        Ok(false)
    }

    /// Leaves out the entries whose rows cannot meet the condition.
    fn filtered(&self, entries: PackedRows, context: &mut Context) -> Result<PackedRows> {
        let Some(filter) = &self.filter else { return Ok(entries) };
        context.charge(entries.len())?;
        let mut admitted = PackedRows::default();
        let entries = entries.iter().filter(|(_, place)| filter.admits(place));
        entries.for_each(|(key, place)| admitted.push(key, place));
        Ok(admitted)
    }

    /// Takes further places from the intersection, so that remote rows are fetched together.
    fn gather_places(&mut self, context: &mut Context) -> Result<()> {
        let Some(wanted) = self.prefetch.as_ref().map(|one| one.entries_wanted()) else {
            return Ok(());
        };
        let mut places = PackedRows::default();
        self.ready.get(0).into_iter().for_each(|(key, place)| places.push(key, place));
        while places.len() < wanted
            && let Some(intersection) = self.intersections.last_mut()
        {
            match intersection.next(self.reader, context)? {
                Some(place) => places.push(&[], &place),
                None => _ = self.intersections.pop(),
            }
        }
        self.ready = Fetched::Chunk(places);
        Ok(())
    }
}

impl Cursor for TableScan {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        next_owned(self, context)
    }

    fn next_into(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        prepare(row, scan_of(&self.node));
        loop {
            let Some((key, value)) = self.ready.get(self.position) else {
                match self.fill(context)? {
                    true => continue,
                    false => return Ok(false),
                }
            };
            self.position += 1;
            let scan @ Scan { table, covering, system_columns, .. } = scan_of(&self.node);
            let covering = covering.as_ref().filter(|_| self.seen.is_none());
            if let Some(searched) = self.searched {
                let counts = context.tally.of(searched);
                counts.read += 1;
                counts.fetched += u64::from(searched != table.oid && covering.is_none());
            }
            row.truncate(table.columns.len());
            if covering.and_then(|one| one.decode(key, value, row)).is_some() {
                match system_columns {
                    SystemColumns::Omitted => {}
                    SystemColumns::Key => row.push(Datum::Bytes(row_key(table, value)[..].into())),
                    // An entry covers the scan only if neither is used.
                    SystemColumns::KeyAndXmin => row.extend([Datum::Null, Datum::Null]),
                }
                match meets_condition(scan, row, context)? {
                    true => return Ok(true),
                    false => continue,
                }
            }
            let is_row = key.first_chunk() == Some(&table.storage.to_be_bytes());
            let named = (!is_row).then(|| row_key(table, value));
            let places = (self.position - 1..).map_while(|next| Some(self.ready.get(next)?.1));
            if let Some(prefetch) = self.prefetch.as_mut().filter(|_| !is_row) {
                prefetch.before_row(scan, places.clone(), &self.spans, context);
            }
            let key = named.as_deref().unwrap_or(key);
            if let Some(seen) = &mut self.seen
                && !seen.insert(vec![Datum::Bytes(key.into())], context)?
            {
                continue;
            }
            let passes = if let Some(key) = &named {
                if !self.prefetch.as_ref().is_some_and(|prefetch| prefetch.has_remote_rows) {
                    self.neighbours.prepare_get(table, key, places, context)?;
                }
                let Some(stored) = self.reader.get(key, context)? else { continue };
                self.neighbours.note_row(stored.len());
                self.decoder.read(scan, key, &stored, row, context)?
            } else {
                self.decoder.read(scan, key, value, row, context)?
            };
            if passes {
                return Ok(true);
            }
        }
    }

    fn skip(&mut self, rows: u64, context: &mut Context) -> Result<u64> {
        let counting = offset::counting(scan_of(&self.node));
        // A decoder knows the columns of one scan.
        let own = (std::mem::replace(&mut self.node, counting), std::mem::take(&mut self.decoder));
        let skipped = offset::read_and_drop(self, rows, context);
        (self.node, self.decoder) = own;
        skipped
    }
}

/// Whether spans have more than `entries_max` entries. That decides a plan only, so no commit
/// depends on it.
pub(super) fn has_more_entries(
    spans: &[Span],
    entries_max: usize,
    context: &mut Context,
) -> Result<bool> {
    let (mut entries, mut chunk) = (0, FIRST_CHUNK);
    if let Some(transaction) = context.remote() {
        let first = &spans[..spans.len().min(PREFETCHED_KEYS)];
        let each = (entries_max / first.len().max(1)).saturating_add(1).min(PREFETCHED_ROWS);
        transaction.prefetch(first.to_vec(), Direction::Ascending, each.max(FIRST_CHUNK));
    }
    for span in spans {
        let mut rest = span.clone();
        loop {
            let limit = Threshold::ScanChunk.of(chunk).min(entries_max - entries + 1);
            let found = context.scan_packed(&rest, Direction::Ascending, limit, Check::Never)?;
            context.statement.run.meter.note_read(found.len(), SEEK_COST + found.len() as u64);
            entries += found.len();
            if entries > entries_max {
                return Ok(true);
            }
            let Some(last) = found.last_key().filter(|_| found.len() == limit) else { break };
            rest.start = Span::key(&last).end;
            chunk = next_chunk(chunk, &found, context);
        }
    }
    Ok(false)
}

fn first_chunk(demand: Demand) -> usize {
    match demand {
        Demand::All => FIRST_CHUNK,
        Demand::About(rows) | Demand::AtMost(rows) => rows.clamp(1, LARGEST_FIRST_CHUNK),
    }
}

/// How many rows to read after these: fewer if they are large.
fn next_chunk(chunk: usize, found: &PackedRows, context: &Context) -> usize {
    next_chunk_up_to(LARGEST_CHUNK, chunk, found, context)
}

fn next_chunk_up_to(largest: usize, chunk: usize, found: &PackedRows, context: &Context) -> usize {
    let bytes = CHUNK_BYTES.min(context.operator_floor());
    let each = 1 + found.bytes() / found.len().max(1);
    (chunk * 4).min(largest).min((bytes / each).max(1))
}

/// The key of a row that an index entry names.
pub(crate) fn row_key(table: &Relation, place: &[u8]) -> Bytes {
    // With spare capacity, the conversion would allocate a second time.
    [&table.storage.to_be_bytes()[..], place].concat().into()
}

/// Visits the rows of a table in which columns have these values, with their keys as last
/// column. They are checked at commit, whatever the isolation. `visit` must not write.
/// Columns without an entry in `equalities` compare as they are.
pub(crate) fn visit_rows(
    table: &Arc<Relation>,
    columns: &[usize],
    values: &[Datum],
    equalities: &[TextOrder],
    context: &mut Context,
    mut visit: impl FnMut(Row, &mut Context) -> Result<ControlFlow<()>>,
) -> Result<()> {
    let equal = |(place, (&column, value)): (usize, (&usize, &Datum))| {
        let order = equalities.get(place).cloned().unwrap_or_default();
        Expr::equal(order.key(Expr::Column(column)), order.key(Expr::Constant(value.clone())))
    };
    let condition = Expr::and(columns.iter().zip(values).enumerate().map(equal).collect());
    let all = match table.partitioning {
        Some(_) => partition_rows(context, table, SystemColumns::Key)?,
        None => {
            bind_indexes(context, table)?;
            Node::Scan(Scan::of(table, true))
        }
    };
    let root = plan_without_probes(all.filtered(condition), context)?;
    // Constraints hold for what the statement has written so far, and are no part of its plan.
    let run = std::mem::take(&mut context.statement.run);
    let visited = context.checked(|context| {
        let mut cursor = match &*root {
            Node::Scan(_) => table_scan(&root, Check::AtCommit, Demand::All, context)?,
            _ => super::open(&root, context)?,
        };
        while let Some(mut row) = cursor.next(context)? {
            context.charge(1)?;
            // The number of the partition follows the key.
            row.truncate(table.columns.len() + 1);
            if visit(row, context)?.is_break() {
                break;
            }
        }
        Ok(())
    });
    context.statement.run = run;
    visited
}
