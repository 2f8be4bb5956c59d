//! Inheritance: partitions have the columns, indexes and constraints of the table above them.
//!
//! Tables with INHERITS have only the columns and checks of their parents: see `parents` and
//! `children`.

pub(super) mod children;
pub(super) mod parents;

use std::sync::Arc;

use sql_syntax::definition::{ColumnChange, ConstraintDef, TableChange, TableConstraint};
use sql_syntax::tree::Ident;
use sql_types::error::state;

use super::alter_table::{alter_column, drop_column, drop_constraint, fill_column, rename_column};
use super::constraints::{Table, deferral, free_index_name, refuse_second_primary_key};
use super::indexes::index_build::Fill;
use super::partitions::refuse_partial_key;
use super::rebuild::{self, Work};
use super::triggers::switch_references;
use crate::catalog::stored_text;
use crate::catalog::{
    Catalog, Check, Constraint, ConstraintKind, ForeignKey, Index, IndexKey, Relation,
};
use crate::context::Context;
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::partitions::Layout;

/// Whether a partition has to bring the checks of its table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checks {
    AreThere,
    AreAdded,
}

/// Gives a partition what it lacks of its table's indexes and constraints.
pub(super) fn settle(
    catalog: &mut Catalog,
    parent: &Relation,
    table: &mut Table,
    checks: Checks,
) -> Result<()> {
    let layout = Layout::new(parent, &table.relation);
    for constraint in &parent.constraints {
        settle_constraint(catalog, &layout, constraint, table, checks)?;
    }
    for index in &parent.indexes {
        let is_linked = |own: &Index| own.parent == Some(index.oid);
        if table.relation.indexes.iter().any(is_linked) {
            continue;
        }
        let wanted = placed(index, &layout);
        let is_same =
            |own: &Index| own.parent.is_none() && !own.building && is_equivalent(own, &wanted);
        if let Some(own) = table.relation.indexes.iter_mut().find(|own| is_same(own)) {
            own.parent = Some(index.oid);
            continue;
        }
        if index.is_declared_primary() {
            refuse_second_primary_key(&table.relation)?;
        }
        add_index(catalog, Some(index.oid), wanted, table);
    }
    // The table may be divided again.
    let unique = table
        .relation
        .indexes
        .iter()
        .filter(|own| own.is_declared_unique() && own.parent.is_some());
    for index in unique {
        let kind = if index.is_declared_primary() { "PRIMARY KEY" } else { "UNIQUE" };
        refuse_partial_key(&table.relation, &index.keys, kind)?;
    }
    Ok(())
}

fn settle_constraint(
    catalog: &mut Catalog,
    layout: &Layout,
    constraint: &Constraint,
    table: &mut Table,
    checks: Checks,
) -> Result<()> {
    let relation = &mut table.relation;
    let places = |columns: &[usize]| -> Vec<usize> {
        columns.iter().filter_map(|&column| layout.place(column)).collect()
    };
    let own = relation.constraints.iter_mut().find(|own| own.name == constraint.name);
    if let Some(own) = own {
        let is_same = match (&own.kind, &constraint.kind) {
            (ConstraintKind::Check(own), ConstraintKind::Check(above)) => {
                stored_text::is_same(&own.condition, &above.condition)
            }
            (ConstraintKind::ForeignKey(own), ConstraintKind::ForeignKey(above)) => {
                (own.table, &own.referred) == (above.table, &above.referred)
                    && own.columns == places(&above.columns)
            }
            _ => false,
        };
        if !(is_same || (own.is_inherited && relation.partition.is_some())) {
            let (table, name) = (&relation.name, &constraint.name);
            let message = format!(
                "child table \"{table}\" has different definition for check constraint \"{name}\""
            );
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        // The table above promises it for all rows.
        if own.not_valid && !constraint.not_valid {
            own.not_valid = false;
            table.work.enforced.push(own.oid);
        }
        own.is_inherited |= relation.partition.is_some();
        return Ok(());
    }
    let kind = match &constraint.kind {
        ConstraintKind::Check(_) if checks == Checks::AreThere => {
            let message = format!("child table is missing constraint \"{}\"", constraint.name);
            return refuse(state::DATATYPE_MISMATCH, message);
        }
        ConstraintKind::Check(check) => {
            table.work.validate |= !constraint.not_valid;
            let columns = places(&check.columns);
            ConstraintKind::Check(Check { columns, ..check.clone() })
        }
        ConstraintKind::ForeignKey(key) => {
            let (columns, set_columns) = (places(&key.columns), places(&key.set_columns));
            ConstraintKind::ForeignKey(ForeignKey { columns, set_columns, ..key.clone() })
        }
    };
    let oid = catalog.take_oid_in(relation.schema);
    if matches!(kind, ConstraintKind::ForeignKey(_)) && !constraint.not_valid {
        table.work.new_references.push(oid);
    }
    let constraint =
        Constraint { oid, kind, is_inherited: true, comment: None, ..constraint.clone() };
    relation.constraints.push(constraint);
    Ok(())
}

/// The index as it looks in a partition.
pub(super) fn placed(index: &Index, layout: &Layout) -> Index {
    let key = |key: &IndexKey| IndexKey {
        column: key.column.and_then(|column| layout.place(column)),
        ..key.clone()
    };
    Index {
        keys: index.keys.iter().map(key).collect(),
        included: index.included.iter().filter_map(|&column| layout.place(column)).collect(),
        constraint_comment: None,
        ..index.clone()
    }
}

fn is_equivalent(own: &Index, wanted: &Index) -> bool {
    let same_text = |own: &Option<String>, wanted: &Option<String>| match (own, wanted) {
        (Some(own), Some(wanted)) => stored_text::is_same(own, wanted),
        _ => own == wanted,
    };
    let same_key = |(own, wanted): (&IndexKey, &IndexKey)| {
        own.column == wanted.column
            && same_text(&own.expression, &wanted.expression)
            && own.collation == wanted.collation
            && own.descending == wanted.descending
            && own.nulls_first == wanted.nulls_first
    };
    own.is_declared_unique() == wanted.is_declared_unique()
        && own.is_declared_primary() == wanted.is_declared_primary()
        && (own.constraint || !wanted.constraint)
        && same_text(&own.predicate, &wanted.predicate)
        && own.method == wanted.method
        && own.keys.len() == wanted.keys.len()
        && own.keys.iter().zip(&wanted.keys).all(same_key)
}

/// Adds an index like one of another table, which it may be a part of.
pub(super) fn add_index(
    catalog: &mut Catalog,
    parent: Option<u32>,
    wanted: Index,
    table: &mut Table,
) {
    let relation = &mut table.relation;
    let label = match (wanted.is_declared_primary(), wanted.constraint) {
        (true, _) => "pkey",
        (false, true) if wanted.excludes => "excl",
        (false, true) => "key",
        (false, false) => "idx",
    };
    let name = free_index_name(catalog, relation, &wanted.keys, &wanted.included, label);
    let oid = catalog.take_oid_in(relation.schema);
    // The constraint that an index stands for has the next number.
    catalog.take_oid_in(relation.schema);
    let storage = if wanted.primary { relation.storage } else { oid };
    let index = Index { oid, name, storage, parent, comment: None, building: false, ..wanted };
    if index.is_declared_primary() {
        for column in index.keys.iter().filter_map(|key| key.column) {
            relation.columns[column].not_null = true;
        }
        table.work.validate = true;
    }
    if index.primary {
        table.work.rewrite = true;
        relation.indexes.insert(0, index);
    } else {
        table.work.new_indexes.push(index.oid);
        relation.indexes.push(index);
    }
}

/// Has the partitions follow a change of their table.
pub(super) fn follow(
    context: &mut Context,
    before: &Relation,
    changes: &[&TableChange],
    fill: Fill,
) -> Result<()> {
    let catalog = context.catalog()?;
    let Some(parent) = catalog.relation(before.oid).cloned() else { return Ok(()) };
    let partitions: Vec<Arc<Relation>> = catalog.partitions_of(parent.oid).collect();
    // An older index that was made with ONLY gets its parts from the client.
    let mut added = Relation::clone(&parent);
    added.indexes.retain(|index| before.indexes.iter().all(|old| old.oid != index.oid));
    for partition in partitions {
        let own: Vec<_> = changes.iter().map(|it| in_partition(before, &partition, it)).collect();
        let mut table = Table { relation: (*partition).clone(), work: Work::default() };
        context.change_catalog(|context, catalog| {
            for change in &own {
                inherit(context, catalog, &parent, &mut table, change)?;
            }
            settle(catalog, &added, &mut table, Checks::AreAdded)?;
            if !changes.is_empty()
                && !context.principal()?.may_alter(partition.securable())
                && crate::catalog::encode(&table.relation) != crate::catalog::encode(&*partition)
            {
                return Err(partition.securable().not_owned());
            }
            table.schedule(fill);
            crate::write::keep_checksums(&partition, &mut table.relation, context)?;
            if table.work.rewrite {
                rebuild::new_storages(context, catalog, &mut table.relation)?;
            }
            catalog.put_relation(table.relation.clone());
            Ok(())
        })?;
        rebuild::finish(context, &partition, &table.work)?;
        if partition.partitioning.is_some() {
            follow(context, &partition, &own.iter().collect::<Vec<_>>(), fill)?;
        }
    }
    Ok(())
}

/// A change as a partition would name it: its part of a key has a name of its own.
fn in_partition(parent: &Relation, partition: &Relation, change: &TableChange) -> TableChange {
    let mut change = change.clone();
    if let TableChange::DropConstraint { name, .. } = &mut change
        && let Some(key) = parent.indexes.iter().find(|it| it.constraint && it.name == folded(name))
        && let Some(part) = partition.indexes.iter().find(|it| it.parent == Some(key.oid))
    {
        *name = Ident::new(&part.name);
    }
    change
}

fn inherit(
    context: &mut Context,
    catalog: &mut Catalog,
    parent: &Relation,
    table: &mut Table,
    change: &TableChange,
) -> Result<()> {
    match change {
        TableChange::AlterConstraint { name, timing } => {
            deferral::alter(&mut table.relation, &folded(name), *timing)
        }
        TableChange::AddConstraint(
            not_null @ TableConstraint { kind: ConstraintDef::NotNull(_), .. },
        ) => super::constraints::add(context, catalog, table, not_null),
        TableChange::AddColumn { column, .. } => {
            let name = folded(&column.name);
            let added = parent.column_named(&name).map(|place| parent.columns[place].clone());
            if let Some(mut column) = added.filter(|_| table.relation.column_named(&name).is_none())
            {
                (column.identity, column.missing, column.comment) = (None, None, None);
                table.relation.columns.push(column);
                let position = table.relation.columns.len() - 1;
                fill_column(context, catalog, table, position)?;
            }
            Ok(())
        }
        TableChange::DropColumn { name, cascade, .. } => {
            table.relation.partition.take().map_or(Ok(()), |partition| {
                let dropped = drop_column(context, catalog, table, &folded(name), true, *cascade);
                table.relation.partition = Some(partition);
                dropped
            })
        }
        TableChange::RenameColumn { name, to } => rename_column(&mut table.relation, name, to),
        TableChange::AlterColumn { change: ColumnChange::AddIdentity(_), .. } => Ok(()),
        TableChange::AlterColumn { name, change } => {
            alter_column(context, catalog, table, &folded(name), change)
        }
        TableChange::DropConstraint { name, cascade, .. } => {
            drop_constraint(context, catalog, table, &folded(name), true, *cascade)
        }
        TableChange::SwitchTriggers { triggers, disabled } => {
            switch_references(context, catalog, &mut table.relation, triggers, *disabled)
        }
        TableChange::RenameConstraint { name, to } => {
            let old = folded(name);
            let own = table.relation.constraints.iter_mut().find(|own| own.name == old);
            if let Some(own) = own {
                own.name = folded(to);
            }
            Ok(())
        }
        _ => Ok(()),
    }
}
