//! Children: they follow ALTER TABLE of a parent, and cannot change what they inherit.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_syntax::definition::{ColumnChange, ConstraintDef, TableChange, TableConstraint};
use sql_types::error::state;

use super::parents::{add_check, adopt_orphans, notice, push_column};
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::ddl::alter_table::{change_table, drop_column, fill_column, operate};
use crate::ddl::alter_table::{partition_rules, retyped_keys};
use crate::ddl::constraints::Table;
use crate::ddl::partitions;
use crate::names::folded;
use crate::outcome::{Result, refuse};

/// Rejects a change of what `table` inherits from a parent that does not make the change too.
pub(in crate::ddl) fn check_child(
    catalog: &Catalog,
    table: &Relation,
    change: &TableChange,
    changing: &BTreeSet<u32>,
) -> Result<()> {
    for parent in catalog.parents_of(table).iter().filter(|one| !changing.contains(&one.oid)) {
        let column = |verb: &str, name| {
            let name = folded(name);
            parent.column_named(&name).map(|_| format!("cannot {verb} inherited column \"{name}\""))
        };
        let check = |verb: &str, name| {
            let found = parent.inheritable_checks().find(|one| one.name == folded(name));
            found.map(|one| format!("cannot {verb} inherited constraint \"{}\"", one.name))
        };
        let message = match change {
            TableChange::RenameColumn { name, .. } => column("rename", name),
            TableChange::AlterColumn { name, change: ColumnChange::SetType { .. } } => {
                column("alter", name)
            }
            TableChange::RenameConstraint { name, .. } => check("rename", name),
            // What one parent drops, the child keeps for the others.
            _ if !changing.is_empty() => None,
            TableChange::DropColumn { name, .. } => column("drop", name),
            TableChange::DropConstraint { name, .. } => {
                check("drop", name).map(|text| format!("{text} of relation \"{}\"", table.name))
            }
            _ => None,
        };
        if let Some(message) = message {
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
    }
    Ok(())
}

/// Follows ALTER TABLE ONLY: the children keep what the parent has dropped.
pub(in crate::ddl) fn stay(
    context: &mut Context,
    before: &Relation,
    change: &TableChange,
) -> Result<()> {
    match change {
        TableChange::DropColumn { .. } | TableChange::DropConstraint { .. } => {}
        TableChange::AddConstraint(constraint) if !is_inheritable(constraint) => {
            return Ok(());
        }
        _ if changes_check(before, change) => {
            let message = "constraint must be changed in child tables too";
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        _ => return partition_rules::check_only(change),
    }
    context.change_catalog(|_, catalog| {
        for child in catalog.descendants(before) {
            let mut child = Relation::clone(&child);
            adopt_orphans(catalog, &mut child);
            catalog.put_relation(child);
        }
        Ok(())
    })
}

fn is_inheritable(constraint: &TableConstraint) -> bool {
    matches!(constraint.kind, ConstraintDef::Check { no_inherit: false, .. })
}

/// Whether it renames or validates a check that children have.
fn changes_check(parent: &Relation, change: &TableChange) -> bool {
    match change {
        TableChange::RenameConstraint { name, .. } | TableChange::ValidateConstraint(name) => {
            parent.inheritable_checks().any(|check| check.name == folded(name))
        }
        _ => false,
    }
}

/// Makes one change of a table in all its descendants, each after its parents.
pub(in crate::ddl) fn follow(
    context: &mut Context,
    before: &Relation,
    change: &TableChange,
) -> Result<()> {
    let is_repeated = match change {
        TableChange::AlterColumn { change: ColumnChange::AddIdentity(_), .. } => return Ok(()),
        TableChange::AlterColumn { .. } | TableChange::RenameColumn { .. } => true,
        TableChange::AddColumn { .. }
        | TableChange::AddConstraint(_)
        | TableChange::DropColumn { .. }
        | TableChange::DropConstraint { .. } => false,
        _ if changes_check(before, change) => true,
        _ => return Ok(()),
    };
    let catalog = context.catalog()?;
    let Some(after) = catalog.relation(before.oid) else { return Ok(()) };
    let mut waiting = catalog.descendants(after);
    let changing: BTreeSet<u32> = waiting.iter().chain([after]).map(|table| table.oid).collect();
    let mut done = BTreeSet::from([after.oid]);
    while let Some(next) = waiting.iter().position(|table| {
        table.parents.iter().all(|oid| done.contains(oid) || !changing.contains(oid))
    }) {
        let oid = waiting.remove(next).oid;
        done.insert(oid);
        let Some(child) = context.catalog()?.relation(oid).cloned() else { continue };
        context.require_owner(child.securable())?;
        change_table(context, &child, |context, catalog, table| {
            if is_repeated {
                check_child(catalog, &table.relation, change, &changing)?;
                return operate(context, catalog, table, change);
            }
            add_new(context, catalog, before, after, table)?;
            drop_orphans(context, catalog, table, change)
        })?;
        retyped_keys::prove(context, &child, &[change])?;
    }
    Ok(())
}

/// Adds the columns and checks that an ancestor has gained, and NOT NULL of its new primary key.
fn add_new(
    context: &mut Context,
    catalog: &mut Catalog,
    before: &Relation,
    after: &Relation,
    table: &mut Table,
) -> Result<()> {
    if after.columns[before.columns.len()..].iter().any(|column| column.identity.is_some()) {
        let message = "cannot recursively add identity column to table that has child tables";
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    for column in partitions::columns_of(after) {
        let (name, child) = (&column.name, table.relation.name.clone());
        let Some(position) = table.relation.column_named(name) else {
            push_column(&mut table.relation, column)?;
            let position = table.relation.columns.len() - 1;
            fill_column(context, catalog, table, position)?;
            continue;
        };
        let own = &mut table.relation.columns[position];
        match before.column_named(name).map(|old| &before.columns[old]) {
            Some(old) if column.not_null && !old.not_null => {
                (own.not_null, table.work.validate) = (true, true)
            }
            Some(_) => {}
            None if (own.data_type, own.domain) == (column.data_type, column.domain) => {
                let message =
                    format!("merging definition of column \"{name}\" for child \"{child}\"");
                notice(context, message);
            }
            None => {
                let message =
                    format!("child table \"{child}\" has different type for column \"{name}\"");
                return refuse(state::DATATYPE_MISMATCH, message);
            }
        }
    }
    let checks = after.inheritable_checks();
    let mut new = checks.filter(|one| before.constraints.iter().all(|old| old.oid != one.oid));
    new.try_for_each(|check| add_check(context, catalog, after, check, table))
}

/// Drops the inherited columns and checks that no parent has any more.
fn drop_orphans(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    change: &TableChange,
) -> Result<()> {
    let cascade = matches!(change, TableChange::DropColumn { cascade: true, .. });
    let child = table.relation.clone();
    // Generated columns lie behind those that they use.
    for column in child.columns.iter().rev().filter(|one| one.is_inherited && !one.dropped) {
        if catalog.parents_with_column(&child, &column.name) == 0 {
            drop_column(context, catalog, table, &column.name, true, cascade)?;
        }
    }
    let constraints = &mut table.relation.constraints;
    constraints
        .retain(|one| !one.is_inherited || catalog.parents_with_check(&child, &one.name) > 0);
    Ok(())
}

/// The descendants of a dropped table that are not dropped by name, each with a parent that goes.
pub(in crate::ddl) fn dependents(
    catalog: &Catalog,
    table: &Arc<Relation>,
    dropped: &[Arc<Relation>],
) -> Vec<(Arc<Relation>, Arc<Relation>)> {
    let all = catalog.descendants(table);
    let others = all.iter().filter(|child| dropped.iter().all(|one| one.oid != child.oid));
    let with_parent = others.map(|child| {
        let parent = all.iter().find(|one| child.parents.contains(&one.oid));
        (child.clone(), parent.unwrap_or(table).clone())
    });
    with_parent.collect()
}
