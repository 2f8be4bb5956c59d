//! Locked tables: which ones a schema change or LOCK TABLE locks, and how.
//!
//! The list follows from the catalog before and after a change, so that no statement can forget a
//! table. Not here: what a lock does (`context::locking::tables`).

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_syntax::definition::{Definition, TableChange};
use sql_syntax::session::{Lock, LockMode};

use crate::bind::definitions::relations_of_view;
use crate::bind::is_writable;
use crate::catalog::differences;
use crate::catalog::{Catalog, Constraint, ConstraintKind, Relation};
use crate::context::{Context, TableLock, TableMode, TableUse, not_available};
use crate::outcome::Result;
use crate::partitions::ancestors;

/// Locks each existing table or view that differs, and the tables that new or dropped foreign keys
/// refer to. The context still knows the catalog before.
pub(crate) fn lock_changed(context: &mut Context, before: &Catalog, after: &Catalog) -> Result<()> {
    let (mut changed, mut parents) = (Vec::new(), BTreeSet::new());
    let differences = differences(&before.relations, &after.relations);
    // PostgreSQL publishes tables beside their writers. If busy ones leave no gap, theirs are
    // therefore the transactions that run again.
    let passes_writers = differences.len() > 1 && !context.locker().may_yield_tables();
    for (old, new) in differences.iter().filter_map(|one| Some((one.old?, one.new))) {
        let mode = match new {
            // Its numbers stay unique whatever its name and owner are.
            new if old.sequence.is_some() && !counts_otherwise(old, new) => continue,
            Some(new) if passes_writers && differs_only_in_publications(old, new) => {
                TableMode::Commits
            }
            Some(new) if has_same_rows(old, new) => TableMode::Share,
            _ => TableMode::Exclusive,
        };
        changed.push(TableLock { table: old.clone(), mode });
    }
    for (old, new) in differences.iter().filter_map(|one| Some((one.old, one.new?))) {
        let known = old.map_or(&[][..], |old| &old.constraints);
        let added = new.constraints.iter().filter(|one| known.iter().all(|old| old.oid != one.oid));
        let dropped =
            known.iter().filter(|old| new.constraints.iter().all(|one| one.oid != old.oid));
        parents.extend(added.chain(dropped).filter_map(referred));
    }
    let referred = parents.iter().filter_map(|oid| before.relation(*oid).cloned());
    changed.extend(referred.map(|table| TableLock { table, mode: TableMode::Share }));
    // The order in which writers come to them.
    changed.sort_by_key(|TableLock { table, .. }| {
        (!table.is_view(), parents.contains(&table.oid), ancestors(before, table).len())
    });
    let mut wanted = Vec::new();
    for lock in changed {
        let view = lock.table.is_view().then(|| lock.table.clone());
        add_with_partitions(before, lock, &mut wanted);
        // The writers of a view write elsewhere, where only their commits can be kept away.
        if let Some(view) = view.filter(|view| !view.is_temporary() && is_writable(view)) {
            add_tables_behind(context, &view, TableMode::Commits, &mut wanted)?;
        }
    }
    context.locker().lock_tables(wanted, true)
}

/// Locks a relation whose rows a change reads or writes, such as the default partition beside a new
/// one, or a sequence that is restarted.
pub(super) fn lock_rows(context: &mut Context, relation: u32) -> Result<()> {
    let table = context.catalog()?.relation(relation).cloned();
    let lock = table.map(|table| TableLock { table, mode: TableMode::Share });
    context.locker().lock_tables(lock.into_iter().collect(), true)
}

/// Keeps writers away from a table and its partitions.
pub(super) fn lock_with_partitions(context: &mut Context, table: u32) -> Result<()> {
    let (catalog, mut wanted) = (context.catalog()?, Vec::new());
    if let Some(table) = catalog.relation(table).cloned() {
        add_with_partitions(&catalog, TableLock { table, mode: TableMode::Share }, &mut wanted);
    }
    context.locker().lock_tables(wanted, true)
}

/// Locks those of these tables that refer to an exclusively locked one, before they are read. In
/// PostgreSQL such a lock keeps new references away.
///
/// Open writers of the `changed` one are waited for. They may hold rows that the statement needs,
/// and could not commit any more.
pub(crate) fn lock_referring(
    context: &mut Context,
    tables: &[u32],
    changed: Option<u32>,
) -> Result<()> {
    if !context.locks.holds_tables() || !context.locks.can_restart() {
        return Ok(());
    }
    let (catalog, mut wanted) = (context.catalog()?, Vec::new());
    for table in tables.iter().filter_map(|oid| catalog.relation(*oid)) {
        let mut referred = table.constraints.iter().filter_map(referred);
        if referred.any(|oid| context.locks.holds_table(oid, TableMode::Exclusive)) {
            let mode =
                if changed == Some(table.oid) { TableMode::Share } else { TableMode::Commits };
            let lock = TableLock { table: table.clone(), mode };
            add_with_partitions(&catalog, lock, &mut wanted);
        }
    }
    context.locker().lock_tables(wanted, true)
}

/// LOCK TABLE.
pub(crate) fn lock_tables(context: &mut Context, lock: &Lock) -> Result<()> {
    super::access::authorize_lock(context, lock)?;
    context.defining(|context| lock_named(context, lock))
}

fn lock_named(context: &mut Context, lock: &Lock) -> Result<()> {
    let (usage, mode) = match lock.mode {
        LockMode::AccessShare => (None, None),
        LockMode::RowShare => (Some(TableUse::Refer), None),
        LockMode::RowExclusive => (Some(TableUse::Write), None),
        LockMode::Exclusive | LockMode::AccessExclusive => (None, Some(TableMode::Exclusive)),
        _ => (None, Some(TableMode::Share)),
    };
    let mut wanted = Vec::new();
    for target in &lock.tables {
        let table = super::find_table(context, &target.name)?;
        if table.sequence.is_some() {
            continue;
        }
        if let Some(usage) = usage
            && !context.locker().share_table(table.oid, usage, !lock.nowait)?
        {
            return Err(not_available(&table));
        }
        let Some(mode) = mode else { continue };
        let catalog = context.catalog()?;
        add_with_partitions(&catalog, TableLock { table: table.clone(), mode }, &mut wanted);
        if !target.only {
            wanted.extend(
                catalog.descendants(&table).into_iter().map(|table| TableLock { table, mode }),
            );
        }
        if table.is_view() {
            add_tables_behind(context, &table, mode, &mut wanted)?;
        }
    }
    context.locker().lock_tables(wanted, !lock.nowait)
}

/// Whether PostgreSQL lets writers pass this change.
pub(super) fn lets_writers_pass(definition: &Definition) -> bool {
    let passes = |change: &TableChange| {
        matches!(
            change,
            TableChange::ValidateConstraint(_) | TableChange::Detach { concurrently: true, .. }
        )
    };
    match definition {
        Definition::Comment { .. } => true,
        Definition::CreateIndex(create) => create.concurrently,
        Definition::Drop(drop) => drop.concurrently,
        Definition::AlterTable(alter) => alter.changes.iter().all(passes),
        _ => false,
    }
}

fn referred(constraint: &Constraint) -> Option<u32> {
    match &constraint.kind {
        ConstraintKind::ForeignKey(key) => Some(key.table),
        ConstraintKind::Check(_) => None,
    }
}

/// Whether a table differs only in indexes, triggers, changefeeds, publications and foreign keys,
/// so that its rows can be locked and referred to meanwhile.
fn has_same_rows(old: &Relation, new: &Relation) -> bool {
    let form = |table: &Relation| {
        let mut table = table.clone();
        (table.indexes, table.triggers, table.witness) = (Vec::new(), Vec::new(), None);
        (table.lacks_witnesses, table.disabled_references) = (false, Vec::new());
        table.changefeeds.clear();
        table.published.clear();
        table.constraints.retain(|constraint| referred(constraint).is_none());
        serde_json::to_vec(&table).ok()
    };
    old.has_rows() && form(old) == form(new)
}

fn differs_only_in_publications(old: &Relation, new: &Relation) -> bool {
    let as_before = || Relation { published: old.published.clone(), ..new.clone() };
    old.published != new.published
        && serde_json::to_vec(old).ok() == serde_json::to_vec(&as_before()).ok()
}

/// Whether a sequence stays, and gives other numbers than it would have.
fn counts_otherwise(old: &Relation, new: Option<&Arc<Relation>>) -> bool {
    let counting = |relation: &Relation| {
        relation.sequence.as_ref().map(|one| (one.increment, one.least, one.greatest, one.cycle))
    };
    new.is_some_and(|new| counting(old) != counting(new))
}

fn add_with_partitions(catalog: &Catalog, lock: TableLock, wanted: &mut Vec<TableLock>) {
    let TableLock { table, mode } = lock.clone();
    wanted.push(lock);
    if table.partitioning.is_some() {
        for table in catalog.partitions_of(table.oid) {
            add_with_partitions(catalog, TableLock { table, mode }, wanted);
        }
    }
}

/// Adds all that a view reads, also through other views.
fn add_tables_behind(
    context: &mut Context,
    view: &Arc<Relation>,
    mode: TableMode,
    wanted: &mut Vec<TableLock>,
) -> Result<()> {
    let catalog = context.catalog()?;
    let (mut views, mut seen) = (vec![view.clone()], BTreeSet::from([view.oid]));
    while let Some(view) = views.pop() {
        // A materialized view has rows of its own.
        let read = if view.has_rows() { Vec::new() } else { relations_of_view(context, &view)? };
        let read = read.into_iter().filter(|oid| seen.insert(*oid));
        let read = read.filter_map(|oid| catalog.relation(oid).cloned());
        for table in read.filter(|table| table.sequence.is_none()) {
            views.extend(table.is_view().then(|| table.clone()));
            wanted.extend(
                catalog.descendants(&table).into_iter().map(|table| TableLock { table, mode }),
            );
            add_with_partitions(&catalog, TableLock { table, mode }, wanted);
        }
    }
    Ok(())
}
