//! Writing rows: a table's row, its entries in all indexes, and the constraints that it must meet.
//!
//! Invariant: a row and its index entries are written by one transaction. Not here: which rows a
//! statement writes (`execute::writes`).

mod after;
mod children;
mod collation_versions;
mod deferred;
mod entries;
mod event;
mod foreign_keys;
mod key_checks;
mod keys;
mod new_entries;
mod partitions;
mod prefetch;
mod queue;
mod row_versions;
mod stored_rows;
mod triggers;
mod updates;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_replication::Action;
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::text_form::to_text;

pub(crate) use after::{AfterMark, AfterTriggers};
pub(crate) use deferred::{Deferred, DeferredMark, check_deferred, check_immediate};
pub(crate) use entries::is_identical;
pub(crate) use foreign_keys::{DeferredCheck, end_statement};
pub(crate) use key_checks::Comparison;
pub(crate) use keys::witness_key;
pub(crate) use new_entries::NewEntries;
pub(crate) use prefetch::{Window, prefetch_rows};
pub(crate) use queue::{Queue, Queued};
pub(crate) use row_versions::{
    FIRST_XID, checksum, columns_by_name, keep_checksums, kept_version, next_version, stored_xmin,
    written_xmin,
};
pub(crate) use triggers::fire_for_truncate;
pub(crate) use updates::{Change, in_turn};

use crate::bind::TableColumns;
use crate::bind::definitions::bind_stored;
use crate::catalog::{Constraint, ConstraintKind, Relation, RelationKind, TriggerEvent};
use crate::changefeeds::published::Published;
use crate::changefeeds::{RowChange, capture};
use crate::context::Context;
use crate::execute::evaluate::{evaluate, is_true};
use crate::execute::row_key;
use crate::functions::domain::DomainRules;
use crate::outcome::Result;
use crate::partitions::{Layout, ancestors};
use crate::plan::{Expr, RowCheck};

use self::children::Child;
use self::entries::IndexWriter;
use self::key_checks::CheckedKey;
use self::partitions::{Belonging, Parts};
pub(crate) use self::stored_rows::encode_at_level;
use self::triggers::Triggers;

/// What is needed to write a table's rows, with all its expressions bound.
#[derive(Debug)]
pub(crate) struct TableWriter {
    table: Arc<Relation>,
    indexes: Vec<IndexWriter>,
    checked_keys: Vec<Arc<CheckedKey>>,
    checks: Vec<(String, Expr)>,
    generated: Vec<(usize, Expr)>,
    /// Columns that have a domain for a type.
    domains: Vec<(usize, DomainRules)>,
    /// Foreign keys of this table.
    references: Vec<Arc<Constraint>>,
    referring: Vec<Referring>,
    triggers: Option<Arc<Triggers>>,
    /// The tables that hold the rows, if this one holds none.
    parts: Option<Parts>,
    /// The tables that inherit from this one, by their storages.
    children: BTreeMap<u32, Child>,
    /// Of the parent that the statement names. Errors show only its columns.
    parent_layout: Option<Layout>,
    /// Conditions of the views through which the rows come, by name.
    pub(crate) views: Vec<(String, Expr)>,
    belonging: Option<Belonging>,
    published: Option<Published>,
    /// See [`Self::columns_read`].
    read: Option<Vec<bool>>,
}

/// A foreign key that refers to a table, or to one that it is a partition of.
#[derive(Debug)]
struct Referring {
    table: Arc<Relation>,
    constraint: Arc<Constraint>,
    /// The columns that it refers to, as this table has them.
    columns: Vec<usize>,
}

impl Referring {
    fn all(context: &mut Context, table: &Arc<Relation>) -> Result<Vec<Self>> {
        let catalog = context.catalog()?;
        let mut all = Vec::new();
        for referred in std::iter::once(table.clone()).chain(ancestors(&catalog, table)) {
            let layout = Layout::new(&referred, table);
            for (referring, constraint) in catalog.referring(referred.oid) {
                let ConstraintKind::ForeignKey(key) = &constraint.kind else { continue };
                let columns = key.referred.iter().filter_map(|&column| layout.place(column));
                let columns = columns.collect();
                all.push(Self { table: referring, constraint: Arc::new(constraint), columns });
            }
        }
        Ok(all)
    }
}

/// The names and types that a table's own expressions see.
pub(crate) fn named_columns(table: &Relation) -> TableColumns {
    let named = |column: &crate::catalog::Column| {
        let name = if column.dropped { String::new() } else { column.name.clone() };
        (name, column.declared_type())
    };
    TableColumns { table: table.name.clone(), columns: table.columns.iter().map(named).collect() }
}

/// Computes the expression of an index or generated column: in English, whatever language the
/// session searches in.
fn evaluate_stored(expr: &Expr, row: &[Datum], context: &mut Context) -> Result<Datum> {
    if context.settings.searches_english {
        return evaluate(expr, row, context);
    }
    let english = context.settings.in_english();
    let own = std::mem::replace(&mut context.settings, english);
    let value = evaluate(expr, row, context);
    context.settings = own;
    value
}

pub(crate) fn check_policies(
    checks: &[RowCheck],
    row: &[Datum],
    context: &mut Context,
) -> Result<()> {
    checks.iter().try_for_each(|check| match is_true(&check.condition, row, context)? {
        true => Ok(()),
        false => Err(check.violation.clone().into()),
    })
}

impl TableWriter {
    pub(crate) fn new(context: &mut Context, table: &Arc<Relation>) -> Result<Self> {
        let mut domains = Vec::new();
        for (position, column) in table.live_columns() {
            domains.extend(DomainRules::of_column(context, column)?.map(|rules| (position, rules)));
        }
        let mut bind = |text: &str, data_type| bind_stored(context, table, text, data_type);
        let mut checks = Vec::new();
        let mut references = Vec::new();
        for constraint in &table.constraints {
            match &constraint.kind {
                ConstraintKind::Check(check) => {
                    checks.push((constraint.name.clone(), bind(&check.condition, DataType::BOOL)?));
                }
                ConstraintKind::ForeignKey(_) => references.push(Arc::new(constraint.clone())),
            }
        }
        // As in PostgreSQL, the first violated check by name is reported.
        checks.sort_by(|(one, _), (other, _)| one.cmp(other));
        let mut generated = Vec::new();
        for (position, column) in table.live_columns().filter(|(_, column)| column.generated) {
            let text = column.default.as_deref().unwrap_or("NULL");
            generated.push((position, bind(text, column.data_type)?));
        }
        let mut indexes = IndexWriter::all(context, table)?;
        let checked_keys = CheckedKey::all(context, table, &mut indexes)?;
        let children = Child::all(&*context.catalog()?, table);
        let referring = Referring::all(context, table)?;
        let parts = Parts::of(context, table)?;
        let belonging = table.partition.as_ref().map(|_| Belonging::of(context, table));
        let belonging = belonging.transpose()?;
        let triggers = Triggers::of(context, table)?;
        let published = match table.published.is_empty() || parts.is_some() {
            true => None,
            false => Published::of(&*context.catalog()?, table),
        };
        let table = table.clone();
        Ok(Self {
            table,
            indexes,
            checked_keys,
            checks,
            generated,
            domains,
            references,
            referring,
            triggers,
            parts,
            children,
            parent_layout: None,
            views: Vec::new(),
            belonging,
            published,
            read: None,
        })
    }

    /// For the rows of a query whose columns have these domains already. As in PostgreSQL, the
    /// NULL of an outer join passes.
    pub(crate) fn without_domains(self) -> Self {
        Self { domains: Vec::new(), ..self }
    }

    /// Fills in generated columns, and checks what a row alone can violate.
    pub(crate) fn completed(&self, mut row: Row, context: &mut Context) -> Result<Row> {
        self.complete(&mut row, &[], context)?;
        Ok(row)
    }

    /// A NULL that stays from the `old` row has entered its domain before.
    fn complete(&self, row: &mut [Datum], old: &[Datum], context: &mut Context) -> Result<()> {
        for (column, value) in &self.generated {
            row[*column] = evaluate_stored(value, row, context)?;
        }
        for (position, rules) in &self.domains {
            if !(row[*position].is_null() && old.get(*position).is_some_and(Datum::is_null)) {
                rules.check(&row[*position], context)?;
            }
        }
        for (position, column) in self.table.live_columns() {
            // A variable can hold a value from before ALTER TYPE.
            if let Datum::Record(record) = &row[position]
                && let Some(fields) = context.known_catalog.row_fields(column.data_type.oid)
                && fields.len() != record.values.len()
            {
                let message = format!("the type of the value for \"{}\" was altered", column.name);
                return Err(Error::new(state::DATATYPE_MISMATCH, message).into());
            }
            if column.not_null && row[position].is_null() && !self.is_unread(position) {
                let message = format!(
                    "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                    column.name, self.table.name
                );
                let error = Error::new(state::NOT_NULL_VIOLATION, message)
                    .detail(format!("Failing row contains {}.", self.shown(row, context)))
                    .of_column(&column.name);
                return Err(self.located(error, context).into());
            }
        }
        for (name, condition) in &self.checks {
            if evaluate(condition, row, context)?.as_bool() == Some(false) {
                let message = format!(
                    "new row for relation \"{}\" violates check constraint \"{name}\"",
                    self.table.name
                );
                let error = Error::new(state::CHECK_VIOLATION, message)
                    .detail(format!("Failing row contains {}.", self.shown(row, context)))
                    .of_constraint(name);
                return Err(self.located(error, context).into());
            }
        }
        if let Some(belonging) = &self.belonging
            && !belonging.holds(row, context)?
        {
            let message = format!(
                "new row for relation \"{}\" violates partition constraint",
                self.table.name
            );
            let error = Error::new(state::CHECK_VIOLATION, message)
                .detail(format!("Failing row contains {}.", self.shown(row, context)));
            return Err(self.located(error, context).into());
        }
        Ok(())
    }

    /// Refuses a row that was written through views which do not show it.
    fn check_views(&self, row: &[Datum], context: &mut Context) -> Result<()> {
        for (view, condition) in &self.views {
            if !is_true(condition, row, context)? {
                let message = format!("new row violates check option for view \"{view}\"");
                let detail = format!("Failing row contains {}.", self.shown(row, context));
                let error = Error::new(state::CHECK_OPTION_VIOLATION, message).detail(detail);
                return Err(self.located(error, context).into());
            }
        }
        Ok(())
    }

    /// Its triggers have done all by the time that a row would be written.
    fn is_view(&self) -> bool {
        self.table.kind == RelationKind::View
    }

    fn located(&self, error: Error, context: &Context) -> Error {
        error.of_table(context.known_catalog.schema_name(self.table.schema), &self.table.name)
    }

    /// `(1, null, text)`, as error details show rows.
    fn shown(&self, row: &[Datum], context: &Context) -> String {
        let forms = context.forms();
        let positions: Vec<usize> = match &self.parent_layout {
            Some(layout) => layout.places().iter().flatten().copied().collect(),
            None => self.table.live_columns().map(|(position, _)| position).collect(),
        };
        let shown = positions.into_iter().map(|position| match &row[position] {
            Datum::Null => "null".to_owned(),
            value => {
                let text = to_text(value, self.table.columns[position].data_type, &forms);
                match text.char_indices().nth(64) {
                    Some((end, _)) => format!("{}...", &text[..end]),
                    None => text,
                }
            }
        });
        format!("({})", shown.collect::<Vec<_>>().join(", "))
    }

    pub(crate) fn has_triggers(&self) -> bool {
        self.triggers.is_some()
    }

    /// Fires the triggers of a statement that come before or after all its rows.
    pub(crate) fn fire_for_statement(
        &self,
        event: TriggerEvent,
        is_before: bool,
        set: &[usize],
        context: &mut Context,
    ) -> Result<()> {
        // As in PostgreSQL, a statement without rows fails too, so that a first test shows it.
        match (&self.published, event) {
            (Some(published), TriggerEvent::Update) => {
                published.require_identity(Action::Update)?
            }
            (Some(published), TriggerEvent::Delete) => {
                published.require_identity(Action::Delete)?
            }
            _ => {}
        }
        match &self.triggers {
            Some(triggers) => triggers.statement(event, is_before, set, context),
            None => Ok(()),
        }
    }

    /// A row as its triggers leave it, complete and checked. `None` if they leave it out.
    pub(crate) fn prepared(&self, row: Row, context: &mut Context) -> Result<Option<Row>> {
        if let Some(parts) = &self.parts {
            return parts.prepared(row, context);
        }
        let Some(triggers) = &self.triggers else { return self.completed(row, context).map(Some) };
        let row = triggers.before_row(TriggerEvent::Insert, None, Some(row), &[], context)?;
        row.map(|row| self.completed(row, context)).transpose()
    }

    /// Writes a new row, and returns it as it was stored. `None` if a trigger leaves it out.
    pub(crate) fn insert(&self, row: Row, context: &mut Context) -> Result<Option<Row>> {
        self.insert_checked(row, &[], context)
    }

    /// As [`Self::insert`], under row-level security.
    pub(crate) fn insert_checked(
        &self,
        row: Row,
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Option<Row>> {
        let Some(row) = self.prepared(row, context)? else { return Ok(None) };
        check_policies(checks, &row, context)?;
        self.insert_prepared(row, None, context).map(Some)
    }

    /// A row that comes from another partition brings its `version`.
    pub(crate) fn insert_prepared(
        &self,
        row: Row,
        version: Option<u32>,
        context: &mut Context,
    ) -> Result<Row> {
        if let Some(parts) = &self.parts {
            let row = parts.insert_prepared(row, version, context)?;
            self.capture(TriggerEvent::Insert, None, Some(&row), context)?;
            return Ok(row);
        }
        if self.is_view() {
            self.check_views(&row, context)?;
            return Ok(row);
        }
        let key = self.new_key(&row, context)?;
        self.write_entries(&key, &row, context)?;
        self.queue_key_checks(&key, &row, None, context)?;
        self.write_witness(&key, context)?;
        self.put_row(key.clone(), &row, version, context)?;
        self.record(&key, RowChange::Create(&row), context)?;
        context.tally.of(self.table.oid).inserted += 1;
        context.note_written(&key)?;
        self.queue_references(&row, None, context)?;
        if let Some(triggers) = &self.triggers {
            triggers.after_row(TriggerEvent::Insert, None, Some(&row), &[], context)?;
        }
        self.check_views(&row, context)?;
        Ok(row)
    }

    /// Passes a change to the table's changefeeds and publications.
    fn record(&self, key: &[u8], change: RowChange<'_>, context: &mut Context) -> Result<()> {
        capture::record(context, &self.table, key, change)?;
        self.published.as_ref().map_or(Ok(()), |published| published.record(context, change))
    }

    /// Whether the table holds its rows itself, and has no triggers.
    pub(crate) fn is_plain(&self) -> bool {
        self.triggers.is_none()
            && self.parts.is_none()
            && self.children.is_empty()
            && !self.is_view()
    }

    /// Returns whether the row is deleted, and not kept by a trigger.
    pub(crate) fn delete(&self, key: &Bytes, row: &[Datum], context: &mut Context) -> Result<bool> {
        let is_deleted = match (&self.parts, self.child_with(key)) {
            (Some(parts), _) => parts.remove(key, row, None, context)?,
            (None, Some(child)) => child.delete(key, row, context)?,
            (None, None) => return self.remove(key, row, None, context),
        };
        if is_deleted {
            self.capture(TriggerEvent::Delete, Some(row), None, context)?;
        }
        Ok(is_deleted)
    }

    /// Adds a row of a partition or child to this table's transition tables.
    fn capture(
        &self,
        event: TriggerEvent,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<()> {
        let Some(triggers) = &self.triggers else { return Ok(()) };
        triggers.capture(event, old, new, context);
        context.spill_queues()
    }

    /// Deletes a row, which may go on in another partition: those who refer to it follow it there.
    fn remove(
        &self,
        key: &Bytes,
        row: &[Datum],
        moved: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<bool> {
        if let Some(parts) = &self.parts {
            return parts.remove(key, row, moved, context);
        }
        let event = TriggerEvent::Delete;
        let old = self.triggers.as_ref().map(|_| row.to_vec());
        if let Some(triggers) = &self.triggers
            && triggers.precede(event)
            && triggers.before_row(event, old.as_ref(), None, &[], context)?.is_none()
        {
            return Ok(false);
        }
        if self.is_view() {
            return Ok(true);
        }
        let stored = self.take_row("deleted", key, row, context)?;
        self.remove_entries(key, row, None, true, context)?;
        self.delete_row(key, &stored, context)?;
        self.record(key, RowChange::Delete(row), context)?;
        context.tally.of(self.table.oid).deleted += 1;
        self.remove_witness(key, context)?;
        self.queue_referring(row, moved, context)?;
        if let Some(triggers) = &self.triggers {
            triggers.after_row(event, old.as_ref(), None, &[], context)?;
        }
        Ok(true)
    }

    /// Writes a row that was there in another form, whose references need no check. Its entries are
    /// only collected.
    pub(crate) fn load(
        &self,
        old_key: &Bytes,
        row: &[Datum],
        version: Option<u32>,
        entries: &mut NewEntries,
        context: &mut Context,
    ) -> Result<()> {
        let key = match self.table.primary_key() {
            Some(_) => self.new_key(row, context)?,
            // Rows without a primary key keep their order.
            None => row_key(&self.table, &old_key[4..]),
        };
        self.collect_entries(None, &key, row, entries, context)?;
        self.write_witness(&key, context)?;
        self.put_row(key, row, version, context)
    }
}
