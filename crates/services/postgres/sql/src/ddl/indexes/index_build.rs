//! Index build: CREATE INDEX CONCURRENTLY and REINDEX, as several transactions of one statement.
//!
//! 1. *Define* commits the index as `building`. Each commit depends on its tables' descriptors,
//!    so all later ones maintain the index.
//! 2. *Fill* passes the table in batches. A batch depends on its rows and writes their entries.
//! 3. *Publish* commits that the index is valid.
//!
//! Invariant: each entry of a building index belongs to a row. So any step can run twice, and a
//! build that fails leaves an index that a later one completes. This is the online schema change of
//! F1 (Rae et al., 2013) without its delete-only state, since two schemas never write at once.
//!
//! Other schema changes can commit between two steps, so each step looks its index up by number.
//! Not here: the commits (`session::commands::index_build`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::Span;
use sql_rows::limits::{STAGED_BYTES, STAGED_KEYS};
use sql_syntax::definition::{CreateIndex, Reindex};
use sql_transactions::{Check, Direction, Phase};
use sql_types::error::{Error, state};

use super::reindex;
use crate::catalog::differences;
use crate::catalog::{Catalog, Index, Relation, storage_prefix};
use crate::context::{Context, TableUse};
use crate::ddl::constraints::create_index;
use crate::ddl::rebuild;
use crate::execute::{stored_row, whole_bytes};
use crate::limits::CHUNK_BYTES;
use crate::outcome::Result;
use crate::write::TableWriter;

/// Entries of a batch, and so its rows. With what else it depends on, its commit is not staged.
const BATCH_KEYS: usize = STAGED_KEYS - 100;
/// The same in bytes.
const BATCH_BYTES: usize = STAGED_BYTES / 2;
/// Rows that one read fetches.
const CHUNK_ROWS: usize = 100;

/// When a new index gets the entries of the rows that are there.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::ddl) enum Fill {
    Now,
    /// It stays `building`.
    Later,
}

/// A statement that builds indexes in steps.
#[derive(Clone, Copy)]
pub(crate) enum BuildStatement<'a> {
    Create(&'a CreateIndex),
    Reindex(&'a Reindex),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::ddl) struct IndexId {
    pub(in crate::ddl) table: u32,
    pub(in crate::ddl) index: u32,
}

impl IndexId {
    pub(in crate::ddl) fn find(self, catalog: &Catalog) -> Option<(&Arc<Relation>, &Index)> {
        let table = catalog.relation(self.table)?;
        Some((table, table.indexes.iter().find(|index| index.oid == self.index)?))
    }
}

pub(crate) struct IndexBuild {
    /// What REINDEX has left. The first ones are being built.
    waiting: VecDeque<Vec<IndexId>>,
    /// The indexes that are being filled: one for each partition.
    targets: Vec<Target>,
    step: Step,
    /// What follows once the step is committed.
    next: Step,
    /// Most rows of the next batch.
    batch_rows: usize,
    /// Rows of the batch that has run.
    rows_read: usize,
    rows_done: usize,
}

struct Target {
    id: IndexId,
    name: String,
    /// A rewrite of the table gives the index another storage, and fills that.
    storage: u32,
    /// REINDEX: the index that gets the entries of this one in the end.
    replaces: Option<u32>,
}

#[derive(Clone)]
enum Step {
    Define,
    /// `rest` is `None` before the target's first batch.
    Fill {
        target: usize,
        rest: Option<Span>,
    },
    Publish,
    Done,
}

impl IndexBuild {
    pub(crate) fn new(context: &mut Context, statement: BuildStatement<'_>) -> Result<Self> {
        let waiting = match statement {
            BuildStatement::Create(_) => VecDeque::new(),
            BuildStatement::Reindex(statement) => reindex::groups(context, statement)?.into(),
        };
        Ok(Self {
            waiting,
            targets: Vec::new(),
            step: Step::Define,
            next: Step::Define,
            batch_rows: Threshold::IndexedRows.of(BATCH_KEYS),
            rows_read: 0,
            rows_done: 0,
        })
    }

    /// Runs the current step in the open transaction, which has written nothing yet.
    pub(crate) fn run_step(
        &mut self,
        context: &mut Context,
        statement: BuildStatement<'_>,
    ) -> Result<()> {
        context.temp_space.progress.begin(Some(Phase::Indexing));
        context.temp_space.progress.add_rows(self.rows_done);
        self.rows_read = 0;
        self.next = match self.step.clone() {
            Step::Define => self.define(context, statement)?,
            Step::Fill { target, rest } => match self.fill(context, target, rest)? {
                None => self.first_batch(target + 1),
                rest => Step::Fill { target, rest },
            },
            Step::Publish => {
                self.publish(context)?;
                Step::Done
            }
            Step::Done => unreachable!("no step follows the last one"),
        };
        Ok(())
    }

    /// The step is committed. Returns whether it was the last one.
    pub(crate) fn on_commit(&mut self) -> bool {
        self.rows_done += self.rows_read;
        self.batch_rows = (2 * self.batch_rows).min(Threshold::IndexedRows.of(BATCH_KEYS));
        self.step = self.next.clone();
        if !matches!(self.step, Step::Done) {
            return false;
        }
        self.waiting.pop_front();
        self.targets.clear();
        self.step = Step::Define;
        self.waiting.is_empty()
    }

    /// A writer came first, and the step runs again.
    pub(crate) fn on_conflict(&mut self) {
        if self.rows_read > 0 {
            self.batch_rows = self.rows_read.div_ceil(2);
        }
    }

    fn first_batch(&self, target: usize) -> Step {
        if target < self.targets.len() { Step::Fill { target, rest: None } } else { Step::Publish }
    }

    fn define(&mut self, context: &mut Context, statement: BuildStatement<'_>) -> Result<Step> {
        let before = context.catalog()?;
        // The outcome of an earlier attempt was unknown. No other session has its numbers.
        if self.targets.iter().any(|target| target.id.find(&before).is_some()) {
            return Ok(self.first_batch(0));
        }
        self.targets = match (statement, self.waiting.front().map(Vec::as_slice)) {
            (BuildStatement::Create(create), _) => {
                context.refuse_if_read_only("CREATE INDEX")?;
                create_index(context, create, Fill::Later)?;
                added_targets(&before, &*context.catalog()?)
            }
            (BuildStatement::Reindex(Reindex { concurrently: true, .. }), Some(&[id]))
                if !crate::catalog::temporary::is_number(id.table)
                    && id.find(&before).is_none_or(|(_, index)| !index.primary) =>
            {
                define_again(context, id)?.into_iter().collect()
            }
            (BuildStatement::Reindex(_), indexes) => {
                reindex::rebuild_now(context, indexes.unwrap_or_default())?;
                Vec::new()
            }
        };
        Ok(self.first_batch(0))
    }

    /// Writes one batch. Returns the rows that are left.
    fn fill(
        &mut self,
        context: &mut Context,
        target: usize,
        rest: Option<Span>,
    ) -> Result<Option<Span>> {
        let (catalog, target) = (context.catalog()?, &self.targets[target]);
        let found = target.id.find(&catalog);
        let found = found.filter(|(_, index)| index.building && index.storage == target.storage);
        let Some((table, index)) = found else { return Ok(None) };
        context.use_table(table.oid, TableUse::Write)?;
        let rest = match rest {
            Some(rest) => rest,
            None => rows_so_far(context, table)?,
        };
        let writer = TableWriter::new(context, table)?;
        let mut batch = Batch { writer, table, index: index.oid, size: BatchSize::default() };
        let end =
            context.maintain(table, |context| batch.write(context, &rest, self.batch_rows))?;
        self.rows_read = batch.size.rows;
        if !planted(Bug::BuildUnchecked) {
            let transaction = context.transaction()?;
            let read = Span { start: rest.start, end: end.clone() };
            transaction.depend_on(read, transaction.timestamp());
        }
        let rest = Span { start: end, end: rest.end };
        Ok(Threshold::IndexedRows.crossed_if(!rest.is_empty()).then_some(rest))
    }

    fn publish(&self, context: &mut Context) -> Result<()> {
        let (catalog, mut filled) = (context.catalog()?, Vec::new());
        for target in &self.targets {
            match target.id.find(&catalog) {
                Some((_, index)) if index.building => filled.push(target),
                // In PostgreSQL, DROP waits for the build, and both succeed as well.
                None if target.replaces.is_none() => {
                    let message = format!("index \"{}\" was dropped during its build", target.name);
                    context.notice("WARNING", Error::new(state::WARNING, message));
                }
                _ => {}
            }
        }
        if filled.is_empty() {
            return Ok(());
        }
        context.change_catalog(|context, catalog| {
            filled.iter().try_for_each(|target| target.publish(context, catalog))
        })
    }
}

impl Target {
    fn new(table: &Relation, index: &Index) -> Self {
        let id = IndexId { table: table.oid, index: index.oid };
        Self { id, name: index.name.clone(), storage: index.storage, replaces: None }
    }

    fn publish(&self, context: &mut Context, catalog: &mut Catalog) -> Result<()> {
        let Some((table, built)) = self.id.find(catalog) else { return Ok(()) };
        let (mut table, mut storage) = (Relation::clone(table), built.storage);
        match self.replaces {
            None => {
                let own = table.indexes.iter_mut().filter(|index| index.oid == self.id.index);
                own.for_each(|index| index.building = false);
            }
            // The old index keeps its number, by which foreign keys know it.
            Some(old) => {
                table.indexes.retain(|index| index.oid != self.id.index);
                let old = table.indexes.iter_mut().find(|index| index.oid == old);
                if let Some(old) = old.filter(|old| !old.primary) {
                    std::mem::swap(&mut old.storage, &mut storage);
                    old.collation_version = built.collation_version;
                    (old.structure, old.key_format) = (built.structure, built.key_format);
                }
                rebuild::abandon(context, storage)?;
            }
        }
        catalog.put_relation(table);
        Ok(())
    }
}

/// The building indexes that only `after` has.
fn added_targets(before: &Catalog, after: &Catalog) -> Vec<Target> {
    let mut targets = Vec::new();
    let changed = differences(&before.relations, &after.relations).into_iter();
    for table in changed.filter_map(|changed| changed.new) {
        let building = table.indexes.iter().filter(|index| index.building);
        targets.extend(building.map(|index| Target::new(table, index)));
    }
    targets.retain(|target| target.id.find(before).is_none());
    targets
}

/// What REINDEX CONCURRENTLY fills: an invalid index itself, or a copy of a valid one.
fn define_again(context: &mut Context, id: IndexId) -> Result<Option<Target>> {
    context.refuse_if_read_only("REINDEX")?;
    let catalog = context.catalog()?;
    let Some((table, index)) = id.find(&catalog).filter(|(_, index)| !index.primary) else {
        return Ok(None);
    };
    if index.building {
        return Ok(Some(Target::new(table, index)));
    }
    context.change_catalog(|context, catalog| {
        let is_taken = |name: &str| catalog.is_taken(table.schema, name);
        let name = crate::names::made(&index.name, "", "ccnew", is_taken);
        let oid = catalog.take_oid();
        // The constraint that an index stands for has the next number.
        catalog.take_oid();
        let mut copy = Index { oid, name, storage: oid, building: true, ..index.clone() };
        (copy.constraint, copy.deferrable, copy.deferred) = (false, false, false);
        (copy.parent, copy.comment) = (None, None);
        copy.take_newest_format(context.transaction()?.feature_level());
        let target = Target { replaces: Some(index.oid), ..Target::new(table, &copy) };
        let mut table = Relation::clone(table);
        table.indexes.push(copy);
        catalog.put_relation(table);
        Ok(Some(target))
    })
}

/// Up to the table's last row. Writers make the entries of all rows behind it.
fn rows_so_far(context: &mut Context, table: &Relation) -> Result<Span> {
    let all = Span::prefix(&storage_prefix(table.storage));
    let last = context.scan(&all, Direction::Descending, 1, Check::Never)?.pop();
    let end = last.map_or_else(|| all.start.clone(), |(key, _)| Span::key(&key).end);
    Ok(Span { start: all.start, end })
}

struct Batch<'a> {
    writer: TableWriter,
    table: &'a Arc<Relation>,
    index: u32,
    size: BatchSize,
}

#[derive(Default)]
struct BatchSize {
    rows: usize,
    row_bytes: usize,
    keys: usize,
    key_bytes: usize,
}

impl Batch<'_> {
    /// Writes the entries of the first rows of a span, and returns the key before which it stopped.
    fn write(&mut self, context: &mut Context, span: &Span, most_rows: usize) -> Result<Bytes> {
        let mut rest = span.clone();
        while self.size.rows < most_rows && self.size.row_bytes < CHUNK_BYTES {
            let wanted = CHUNK_ROWS.min(most_rows - self.size.rows);
            let rows = context.scan(&rest, Direction::Ascending, wanted, Check::Never)?;
            for (key, stored) in &rows {
                if !self.add(context, key, stored)? {
                    return Ok(key.clone());
                }
            }
            match rows.last().filter(|_| rows.len() == wanted) {
                Some((last, _)) => rest.start = Span::key(last).end,
                None => return Ok(rest.end),
            }
        }
        Ok(rest.start)
    }

    /// Returns whether the row had room. The first one always has.
    fn add(&mut self, context: &mut Context, key: &Bytes, stored: &Bytes) -> Result<bool> {
        let (before, size) = (context.savepoint(), &mut self.size);
        let row = stored_row(self.table, key, stored, context)?;
        let written = self.writer.fill_index(self.index, key, &row, context);
        let (keys, bytes) = written.map_err(|fail| rebuild::explained(fail, self.table))?;
        (size.keys, size.key_bytes) = (size.keys + keys, size.key_bytes + bytes);
        if size.rows > 0 && (size.keys > BATCH_KEYS || size.key_bytes > BATCH_BYTES) {
            context.roll_back_to(&before);
            return Ok(false);
        }
        size.rows += 1;
        size.row_bytes += whole_bytes(key, stored);
        Ok(true)
    }
}
