//! Foreign keys: checked when a statement ends, or when the transaction does.
//!
//! Keys are equal by the collation of the referred columns. A referred key has *changed* unless it
//! is identical, so `ann` to `Ann` in a `citext` cascades.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use sql_transactions::{Check, KeySet, LockMode};
use sql_types::error::{Error, state};
use sql_types::value::cast::{Strictness, cast};
use sql_types::value::data_type::have_same_keys;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::text_form::to_text;

use super::entries::is_identical;
use super::event::{Event, Subject};
use super::keys::is_witnessed;
use super::prefetch::{prefetch_from, prefetch_referring, prefetch_rows};
use super::{Change, Queue, Queued, Referring, TableWriter, Window};
use crate::access::{Privileges, denied};
use crate::bind::Binder;
use crate::catalog::{
    Constraint, ConstraintKind, Deferral, ForeignKey, Index, ReferentialAction, Relation,
    TriggerEvent, storage_prefix,
};
use crate::context::{ChangedRows, Context, TableMode, TableUse};
use crate::execute::{row_key, visit_rows};
use crate::functions::TextOrder;
use crate::limits;
use crate::locks::Strength;
use crate::outcome::{Result, refuse};

/// A check that waits for the end of the statement or transaction.
#[derive(Clone, Debug)]
pub(crate) struct DeferredCheck {
    pub(super) table: Arc<Relation>,
    pub(super) constraint: Arc<Constraint>,
    /// Of the referring table's key columns, or of the referred ones.
    pub(super) values: Vec<Datum>,
    kind: CheckKind,
}

#[derive(Clone, Debug)]
enum CheckKind {
    /// A row with these values must exist in the referred table.
    Refers,
    /// The same for a row that is older than its constraint. It locks nothing.
    Proves,
    /// The referred row is gone, or has these values now.
    Gone { new: Option<Vec<Datum>> },
    /// No row may have these values, unless there is a referred one.
    Settled,
}

impl Queued for DeferredCheck {
    fn bytes(&self) -> usize {
        self.values.bytes() + self.new_values().map_or(0, Row::bytes)
    }

    fn is_like(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.table, &other.table)
            && self.constraint.oid == other.constraint.oid
            && std::mem::discriminant(&self.kind) == std::mem::discriminant(&other.kind)
            && self.new_values().is_some() == other.new_values().is_some()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.values.encode(out);
        self.new_values().into_iter().for_each(|new| new.encode(out));
    }

    fn decode(&self, bytes: &mut &[u8]) -> Result<Self> {
        let values = self.values.decode(bytes)?;
        let kind = match &self.kind {
            CheckKind::Gone { new } => CheckKind::Gone { new: new.decode(bytes)? },
            kind => kind.clone(),
        };
        Ok(Self { table: self.table.clone(), constraint: self.constraint.clone(), values, kind })
    }
}

impl DeferredCheck {
    pub(super) fn subject(&self) -> Subject {
        let Constraint { oid, deferrable, deferred, .. } = *self.constraint;
        Subject {
            table: self.table.oid,
            constraint: oid,
            deferral: Deferral { deferrable, deferred },
        }
    }

    /// If not, it looks for the rows that refer to its values.
    pub(super) fn looks_for_parent(&self) -> bool {
        matches!(self.kind, CheckKind::Refers | CheckKind::Proves)
    }

    fn new_values(&self) -> Option<&Row> {
        if let CheckKind::Gone { new } = &self.kind { new.as_ref() } else { None }
    }

    /// What is to be done with referring rows besides a check: the constraint, and whether referred
    /// rows are still there.
    fn action(&self) -> Option<(u32, bool)> {
        let CheckKind::Gone { new } = &self.kind else { return None };
        let action = foreign_key(&self.constraint).action(new.is_some());
        (action != ReferentialAction::NoAction).then_some((self.constraint.oid, new.is_some()))
    }

    /// Whether it holds values of this column, or is compared with them.
    pub(super) fn concerns(&self, table: &Relation, column: usize) -> bool {
        let key = foreign_key(&self.constraint);
        self.table.oid == table.oid && key.columns.contains(&column)
            || key.table == table.oid && key.referred.contains(&column)
    }

    /// See [`Binder::equalities_of_key`].
    fn equalities(&self, context: &mut Context) -> Result<Vec<TextOrder>> {
        let (key, catalog) = (foreign_key(&self.constraint), context.catalog()?);
        let Some(referred) = catalog.relation(key.table) else { return Ok(Vec::new()) };
        Binder::equalities_of_key(context, referred, &key.referred)
    }

    /// Runs a search for rows with its values. The commit only needs that none is an orphan.
    fn search<T>(
        &self,
        context: &mut Context,
        search: impl FnOnce(&mut Context) -> Result<T>,
    ) -> Result<T> {
        if !context.may_recheck() {
            return search(context);
        }
        let check = self.clone();
        context.with_recheck(search, move |context| check.finds_no_orphan(context))
    }

    fn finds_no_orphan(&self, context: &mut Context) -> Result<bool> {
        let (key, catalog) = (foreign_key(&self.constraint), context.catalog()?);
        let Some(referred) = catalog.relation(key.table) else { return Ok(false) };
        let has_parent = |context: &mut Context| {
            first_row(referred, &key.referred, self, context).map(|row| row.is_some())
        };
        Ok((matches!(self.kind, CheckKind::Refers) && has_parent(context)?)
            || first_row(&self.table, &key.columns, self, context)?.is_none()
            || has_parent(context)?)
    }

    /// The check for its table as it is now, since a trigger or a later statement may have given
    /// the rows another storage. `None` if the constraint is gone.
    fn renewed(&self, context: &mut Context) -> Result<Option<Cow<'_, Self>>> {
        let catalog = context.catalog()?;
        let Some(table) = catalog.relation(self.table.oid) else { return Ok(None) };
        if Arc::ptr_eq(table, &self.table) {
            return Ok(Some(Cow::Borrowed(self)));
        }
        let constraint = table.constraints.iter().find(|own| own.oid == self.constraint.oid);
        Ok(constraint.map(|constraint| {
            let (table, constraint) = (table.clone(), Arc::new(constraint.clone()));
            Cow::Owned(Self { table, constraint, ..self.clone() })
        }))
    }
}

impl ForeignKey {
    fn action(&self, is_update: bool) -> ReferentialAction {
        if is_update { self.on_update } else { self.on_delete }
    }
}

pub(super) fn foreign_key(constraint: &Constraint) -> &ForeignKey {
    match &constraint.kind {
        ConstraintKind::ForeignKey(key) => key,
        ConstraintKind::Check(_) => unreachable!("only foreign keys are queued"),
    }
}

fn chosen(row: &[Datum], columns: &[usize]) -> Vec<Datum> {
    columns.iter().map(|&column| row[column].clone()).collect()
}

impl TableWriter {
    pub(super) fn queue_references(
        &self,
        new: &[Datum],
        old: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<()> {
        if context.settings.is_replica {
            return Ok(());
        }
        for constraint in &self.references {
            if self.table.disabled_references.contains(&constraint.oid) {
                continue;
            }
            let key = foreign_key(constraint);
            let values = chosen(new, &key.columns);
            if old.is_some_and(|old| chosen(old, &key.columns) == values) {
                continue;
            }
            self.refuse_some_nulls(constraint, &values)?;
            if !values.iter().any(Datum::is_null) {
                let (table, constraint) = (self.table.clone(), constraint.clone());
                let kind = CheckKind::Refers;
                context.statement.pending.push(DeferredCheck { table, constraint, values, kind });
                context.spill_queues()?;
            }
        }
        Ok(())
    }

    fn refuse_some_nulls(&self, constraint: &Constraint, values: &[Datum]) -> Result<()> {
        let nulls = values.iter().filter(|value| value.is_null()).count();
        if !foreign_key(constraint).match_full || nulls == 0 || nulls == values.len() {
            return Ok(());
        }
        let message = format!(
            "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
            self.table.name, constraint.name
        );
        Err(Error::new(state::FOREIGN_KEY_VIOLATION, message)
            .detail("MATCH FULL does not allow mixing of null and nonnull key values.")
            .into())
    }

    /// Queues the checks of certain foreign keys for a row that was there before them.
    pub(crate) fn check_references(
        &self,
        row: &[Datum],
        constraints: &[u32],
        context: &mut Context,
    ) -> Result<()> {
        for constraint in self.references.iter().filter(|known| constraints.contains(&known.oid)) {
            let values = chosen(row, &foreign_key(constraint).columns);
            self.refuse_some_nulls(constraint, &values)?;
            if !values.iter().any(Datum::is_null) {
                let (table, constraint) = (self.table.clone(), constraint.clone());
                let kind = CheckKind::Proves;
                let referred = foreign_key(&constraint).table;
                let mark = context.transaction()?.read_mark();
                run(&DeferredCheck { table, constraint, values, kind }, context)?;
                if context.locks.holds_table(referred, TableMode::Share) {
                    // The lock depends on all its rows at once.
                    context.transaction()?.forget_reads_since(mark);
                }
            }
        }
        Ok(())
    }

    pub(super) fn queue_referring(
        &self,
        old: &[Datum],
        new: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<()> {
        if context.settings.is_replica {
            return Ok(());
        }
        for Referring { table, constraint, columns } in &self.referring {
            if self.table.disabled_references.contains(&constraint.oid) {
                continue;
            }
            let values = chosen(old, columns);
            let new = new.map(|new| chosen(new, columns));
            let is_kept = |new: &Row| values.iter().zip(new).all(|(a, b)| is_identical(a, b));
            if new.as_ref().is_some_and(is_kept) || values.iter().any(Datum::is_null) {
                continue;
            }
            let (table, constraint) = (table.clone(), constraint.clone());
            let kind = CheckKind::Gone { new };
            context.statement.pending.push(DeferredCheck { table, constraint, values, kind });
            context.spill_queues()?;
        }
        Ok(())
    }
}

/// Checks what the statement has left open, but for what waits until COMMIT.
pub(crate) fn end_statement(context: &mut Context) -> Result<()> {
    context.adopt_newest_snapshot();
    let mut rounds = 0;
    while !context.statement.pending.is_empty() || !context.statement.after.is_empty() {
        if context.statement.pending.is_empty() {
            std::mem::take(&mut context.statement.after).fire(context)?;
        }
        rounds += 1;
        if rounds > limits::CASCADES {
            return refuse(state::TOO_COMPLEX, "foreign keys cascade too far");
        }
        let checks = std::mem::take(&mut context.statement.pending);
        if !checks.is_empty() {
            context.run_checks(|context| run_round(&checks, context))?;
        }
    }
    context.end_written();
    Ok(())
}

/// Actions and triggers may queue further checks, for the next round.
fn run_round(checks: &Queue<DeferredCheck>, context: &mut Context) -> Result<()> {
    let mut settled = BTreeSet::new();
    for (position, check) in checks.items(0).enumerate() {
        let check = check?;
        context.charge(1)?;
        prefetch_from(checks, position, context, |check, spans| {
            if check.action().is_none() && !context.transaction.deferred.has(check.subject()) {
                check.add_reads(context, spans);
            }
        });
        if let Some(action) = check.action() {
            // All rows that a constraint changes are changed at once.
            if settled.insert(action) {
                let mut alike = Queue::default();
                for other in checks.items(position) {
                    let other = other?;
                    if other.action() == Some(action) {
                        alike.add(other.into_owned(), context)?;
                    }
                }
                act_as_owner(&check, alike, context)?;
            }
        } else if context.transaction.deferred.has(check.subject()) {
            // The check keeps the table as it is now, and COMMIT has a newer snapshot.
            context.depend_on(&check.table)?;
            context.transaction.deferred.push(Event::Reference(check.into_owned()));
            context.spill_queues()?;
        } else {
            run(&check, context)?;
        }
    }
    Ok(())
}

pub(super) fn run(check: &DeferredCheck, context: &mut Context) -> Result<()> {
    let Some(check) = check.renewed(context)? else { return Ok(()) };
    let check = &*check;
    match &check.kind {
        CheckKind::Refers | CheckKind::Proves => check_reference(check, context),
        CheckKind::Gone { .. } | CheckKind::Settled => refuse_referring(check, false, context),
    }
}

fn shown(table: &Relation, columns: &[usize], values: &[Datum], context: &Context) -> String {
    let forms = context.forms();
    let names = columns.iter().map(|&column| table.columns[column].name.as_str());
    let texts = columns
        .iter()
        .zip(values)
        .map(|(&column, value)| to_text(value, table.columns[column].data_type, &forms));
    format!("({})=({})", names.collect::<Vec<_>>().join(", "), texts.collect::<Vec<_>>().join(", "))
}

/// Whether a referred row exists, and keeps it. Looks at its key alone, so that changes of other
/// columns do not matter.
fn is_there(
    referred: &Arc<Relation>,
    check: &DeferredCheck,
    context: &mut Context,
) -> Result<bool> {
    let key = foreign_key(&check.constraint);
    let equalities = Binder::equalities_of_key(context, referred, &key.referred)?;
    let entry = referred_entry(&check.table, referred, key, &check.values);
    let Some((index, entry)) = entry.filter(|_| equalities.iter().all(TextOrder::is_plain)) else {
        return is_among_rows(referred, check, context);
    };
    if matches!(check.kind, CheckKind::Refers) && !context.transaction()?.writes(&entry) {
        let place = match index.primary {
            true => Some(entry.slice(sql_rows::limits::STORAGE_BYTES..)),
            false => context.get(&entry, Check::Never)?,
        };
        if let Some(place) = place {
            context.locker().lock_key(
                referred,
                &row_key(referred, &place),
                Strength::Shared,
                true,
            )?;
            if !index.primary {
                context.locker().look_again_if_changed(&entry)?;
            }
        }
    }
    match index.primary {
        true => is_witnessed(referred, &entry, context),
        false => Ok(context.get(&entry, Check::AtCommit)?.is_some()),
    }
}

/// The unique index that a foreign key of `table` refers to, and the entry or the witness for these
/// values. `None` if no single entry tells whether a row has them.
pub(super) fn referred_entry<'a>(
    table: &Relation,
    referred: &'a Relation,
    key: &ForeignKey,
    values: &[Datum],
) -> Option<(&'a Index, Bytes)> {
    let index = referred.indexes.iter().find(|index| index.oid == key.index && index.unique)?;
    let same_form = key.columns.iter().zip(&key.referred).all(|(&own, &other)| {
        have_same_keys(table.columns[own].data_type.oid, referred.columns[other].data_type.oid)
    });
    if referred.partitioning.is_some() || !same_form {
        return None;
    }
    let mut entry = storage_prefix(if index.primary { referred.witness? } else { index.storage });
    for part in &index.keys {
        let place = key.referred.iter().position(|&column| Some(column) == part.column);
        let value = place.map_or(Datum::Null, |place| values[place].clone());
        index.key_format.encode(&value, part.descending, part.nulls_first, &mut entry);
    }
    Some((index, entry.into()))
}

/// As [`is_there`], where no single entry tells it.
fn is_among_rows(
    referred: &Arc<Relation>,
    check: &DeferredCheck,
    context: &mut Context,
) -> Result<bool> {
    let columns = &foreign_key(&check.constraint).referred;
    let found = check.search(context, |it| first_row(referred, columns, check, it))?;
    let Some(found) = found else { return Ok(false) };
    if matches!(check.kind, CheckKind::Refers) {
        share_key(referred, &found, context)?;
    }
    Ok(true)
}

/// Locks a row of [`first_row`] as FOR KEY SHARE does.
fn share_key(table: &Arc<Relation>, row: &[Datum], context: &mut Context) -> Result<()> {
    let Some(Datum::Bytes(key)) = row.last() else { return Ok(()) };
    let has_it = |leaf: &Arc<Relation>| key.starts_with(&leaf.storage.to_be_bytes());
    let leaves = crate::partitions::leaves(&*context.catalog()?, table);
    let Some(leaf) = leaves.into_iter().find(has_it) else { return Ok(()) };
    context.locker().lock_key(&leaf, &Bytes::copy_from_slice(key), Strength::Shared, true).map(drop)
}

/// One of the rows in which columns have the values of a check, with its key as last column.
fn first_row(
    table: &Arc<Relation>,
    columns: &[usize],
    check: &DeferredCheck,
    context: &mut Context,
) -> Result<Option<Row>> {
    let (mut first, equalities) = (None, check.equalities(context)?);
    visit_rows(table, columns, &check.values, &equalities, context, |row, _| {
        first = Some(row);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(first)
}

/// Must come before rows are looked for that refer to a row which is gone.
fn use_referring(table: &Relation, usage: TableUse, context: &mut Context) -> Result<()> {
    let changed = (usage == TableUse::Write).then_some(table.oid);
    crate::ddl::lock_referring(context, &[table.oid], changed)?;
    context.note_search(table.oid)?;
    context.locks.look_for_children();
    context.use_table(table.oid, usage)
}

fn check_reference(check: &DeferredCheck, context: &mut Context) -> Result<()> {
    let key = foreign_key(&check.constraint);
    let catalog = context.catalog()?;
    let Some(referred) = catalog.relation(key.table) else { return Ok(()) };
    require_of_owner(referred, [Privileges::SELECT, Privileges::UPDATE], context)?;
    context.use_table(referred.oid, TableUse::Refer)?;
    if is_there(referred, check, context)? {
        return Ok(());
    }
    // A deferred check counts only if the row is still there.
    let find_child = |it: &mut Context| first_row(&check.table, &key.columns, check, it);
    if context.transaction.deferred.is_used() && check.search(context, find_child)?.is_none() {
        return Ok(());
    }
    let (table, name) = (&check.table, &check.constraint.name);
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{name}\"",
        table.name
    );
    let values = shown(table, &key.columns, &check.values, context);
    Err(Error::new(state::FOREIGN_KEY_VIOLATION, message)
        .detail(format!("Key {values} is not present in table \"{}\".", referred.name))
        .of_table(catalog.schema_name(table.schema), &table.name)
        .of_constraint(name)
        .into())
}

/// Refuses to leave rows that refer to nothing. `strictly` says that another row with the values
/// is no help.
fn refuse_referring(check: &DeferredCheck, strictly: bool, context: &mut Context) -> Result<()> {
    let key = foreign_key(&check.constraint);
    let catalog = context.catalog()?;
    let Some(referred) = catalog.relation(key.table) else { return Ok(()) };
    use_referring(&check.table, TableUse::Refer, context)?;
    let orphan = check.search(context, |context| {
        let child = first_row(&check.table, &key.columns, check, context)?;
        let has_parent = child.is_some()
            && !strictly
            && first_row(referred, &key.referred, check, context)?.is_some();
        Ok(child.filter(|_| !has_parent))
    })?;
    let Some(orphan) = orphan else { return Ok(()) };
    // An open transaction may have deleted it.
    share_key(&check.table, &orphan, context)?;
    let (table, name) = (&check.table, &check.constraint.name);
    let message = format!(
        "update or delete on table \"{}\" violates foreign key constraint \"{name}\" on table \
         \"{}\"",
        referred.name, table.name
    );
    let values = shown(referred, &key.referred, &check.values, context);
    Err(Error::new(state::FOREIGN_KEY_VIOLATION, message)
        .detail(format!("Key {values} is still referenced from table \"{}\".", table.name))
        .of_table(catalog.schema_name(table.schema), &table.name)
        .of_constraint(name)
        .into())
}

/// As in PostgreSQL, a foreign key reads and writes a table with the privileges of its owner.
fn require_of_owner(
    table: &Relation,
    wanted: [Privileges; 2],
    context: &mut Context,
) -> Result<()> {
    if table.access.acl.is_none() || context.principal()?.permissions.writes {
        return Ok(());
    }
    let owner = context.roles.principal(table.access.owner());
    match wanted.into_iter().all(|one| owner.has_on_any_column(one, table.securable())) {
        true => Ok(()),
        false => Err(denied(table.securable()).into()),
    }
}

fn act_as_owner(
    first: &DeferredCheck,
    checks: Queue<DeferredCheck>,
    context: &mut Context,
) -> Result<()> {
    if context.principal()?.permissions.writes && context.other_owner(&first.table).is_none() {
        return act(first, checks, context);
    }
    let deletes = matches!(first.kind, CheckKind::Gone { new: None })
        && foreign_key(&first.constraint).on_delete == ReferentialAction::Cascade;
    let writing = if deletes { Privileges::DELETE } else { Privileges::UPDATE };
    require_of_owner(&first.table, [Privileges::SELECT, writing], context)?;
    context.as_owner(first.table.access.owner(), |context| act(first, checks, context))
}

/// Does with referring rows what their constraint says. They are found before the first one is
/// written: what is new for one may be what another one has had.
fn act(first: &DeferredCheck, checks: Queue<DeferredCheck>, context: &mut Context) -> Result<()> {
    let Some(first) = first.renewed(context)? else { return Ok(()) };
    let deletes = matches!(first.kind, CheckKind::Gone { new: None });
    let action = foreign_key(&first.constraint).action(!deletes);
    if action == ReferentialAction::Restrict {
        return checks.into_items().try_for_each(|check| match check?.renewed(context)? {
            Some(check) => refuse_referring(&check, true, context),
            None => Ok(()),
        });
    }
    let (table, key) = (&first.table, foreign_key(&first.constraint));
    let columns =
        if deletes && !key.set_columns.is_empty() { &key.set_columns } else { &key.columns };
    let removes = deletes && action == ReferentialAction::Cascade;
    let mode = if removes { LockMode::WithKeys } else { LockMode::Exclusive };
    let found = referring_rows(&first, &checks, mode, context)?;
    // The statement triggers of a table that refers to itself have fired for its own statement.
    let has_statement_triggers = || table.triggers.iter().any(|trigger| !trigger.per_row);
    if found.is_empty() && (key.table == table.oid || !has_statement_triggers()) {
        return Ok(());
    }
    let writer = TableWriter::new(context, table)?;
    context.note_written_table(table.oid);
    let event = match action {
        ReferentialAction::Cascade if deletes => TriggerEvent::Delete,
        _ => TriggerEvent::Update,
    };
    writer.fire_for_statement(event, true, columns, context)?;
    if event == TriggerEvent::Delete {
        let (mut window, mut found) = (Window::new(true, context), found.into_items());
        let announce = |all: &[((Bytes, Row), _)], context: &Context| {
            prefetch_rows(all.iter().map(|((key, _), _)| key.clone()), context);
        };
        while let Some(((key, row), _)) =
            window.next(|_| found.next().transpose(), announce, context)?
        {
            writer.delete(&key, &row, context)?;
        }
    } else {
        let defaults = match action {
            ReferentialAction::SetDefault => crate::ddl::default_row(context, table)?,
            _ => vec![Datum::Null; table.columns.len()],
        };
        let mut changes = Queue::default();
        for found in found.into_items() {
            let ((key, old), referred) = found?;
            let values = match (action, referred) {
                (ReferentialAction::Cascade, Some(new)) => assigned(&first, &new, context)?,
                _ => chosen(&defaults, columns),
            };
            let mut new = old.clone();
            columns.iter().zip(values).for_each(|(&column, value)| new[column] = value);
            changes.add(Change::new(key, old, new), context)?;
        }
        writer.update(changes, columns, &[], context)?;
    }
    if action == ReferentialAction::SetDefault {
        // Rows that had the defaults already refer to what is gone.
        for check in checks.into_items() {
            context.statement.pending.push(DeferredCheck { kind: CheckKind::Settled, ..check? });
            context.spill_queues()?;
        }
    }
    writer.fire_for_statement(event, false, columns, context)
}

/// A referring row with its key, and the new values of the row that it refers to.
type ReferringRow = ((Bytes, Row), Option<Row>);

/// The rows that some checks of one constraint concern, each once. They are locked or reserved.
fn referring_rows(
    first: &DeferredCheck,
    checks: &Queue<DeferredCheck>,
    mode: LockMode,
    context: &mut Context,
) -> Result<Queue<ReferringRow>> {
    let (table, columns) = (&first.table, &foreign_key(&first.constraint).columns);
    let (mut found, mut seen) = (Queue::default(), KeySet::default());
    let mut changed = ChangedRows::new(mode, &context.locker());
    if !table.triggers.is_empty() {
        changed = changed.before_code();
    }
    use_referring(table, TableUse::Write, context)?;
    let equalities = first.equalities(context)?;
    for (position, check) in checks.items(0).enumerate() {
        let check = check?;
        prefetch_referring(table, checks, position, context);
        let visit = |mut row: Row, context: &mut Context| {
            if let Some(Datum::Bytes(key)) = row.pop() {
                let key = Bytes::copy_from_slice(&key);
                if context.add_new_key(&mut seen, &key)? {
                    changed.add(&key, &mut context.locker());
                    found.add(((key, row), check.new_values().cloned()), context)?;
                }
            }
            Ok(ControlFlow::Continue(()))
        };
        let values = &check.values;
        check.search(context, |it| visit_rows(table, columns, values, &equalities, it, visit))?;
    }
    context.locker().lock_changed(changed)?;
    Ok(found)
}

/// Values of the referred columns, as the referring ones hold them.
fn assigned(check: &DeferredCheck, values: &[Datum], context: &mut Context) -> Result<Vec<Datum>> {
    let (key, catalog) = (foreign_key(&check.constraint), context.catalog()?);
    let Some(referred) = catalog.relation(key.table) else { return Ok(values.to_vec()) };
    let columns = key.referred.iter().zip(&key.columns);
    let assigned = values.iter().zip(columns).map(|(value, (&from, &to))| {
        let (from, to) = (referred.columns[from].data_type, check.table.columns[to].data_type);
        Ok(cast(value.clone(), from, to, Strictness::Assignment, &context.forms())?)
    });
    assigned.collect()
}
