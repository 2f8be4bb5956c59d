//! What ALTER TABLE may not do, since partitions must have the columns and constraints of the table
//! above them, and keys decide where rows lie.

use std::sync::Arc;

use sql_syntax::definition::{ColumnChange, ConstraintDef, TableChange};
use sql_types::error::{Error, state};

use crate::catalog::stored_text::mentions;
use crate::catalog::{Catalog, ConstraintKind, PartitionKey, Relation};
use crate::names::folded;
use crate::outcome::{Result, refuse};

/// Refuses a change of a partition that only its table may make.
pub(in crate::ddl) fn check_partition(
    catalog: &Catalog,
    table: &Relation,
    change: &TableChange,
) -> Result<()> {
    let parent = table.partition.as_ref().and_then(|own| catalog.relation(own.parent));
    let Some(parent) = parent else { return Ok(()) };
    let is_inherited =
        |name: &str| table.constraints.iter().any(|own| own.is_inherited && own.name == name);
    let is_part_of_key = |name: &str| {
        table.indexes.iter().any(|own| own.constraint && own.parent.is_some() && own.name == name)
    };
    let message = match change {
        TableChange::AlterConstraint { name, .. } if is_inherited(&folded(name)) => {
            let (name, table) = (folded(name), &table.name);
            let message = format!("cannot alter constraint \"{name}\" on relation \"{table}\"");
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        TableChange::AddColumn { column, .. }
            if table.column_named(&folded(&column.name)).is_none() =>
        {
            return refuse(state::WRONG_OBJECT_TYPE, "cannot add column to a partition");
        }
        TableChange::RenameColumn { name, .. } => {
            format!("cannot rename inherited column \"{}\"", folded(name))
        }
        TableChange::AlterColumn { name, change } => {
            let name = folded(name);
            let Some(above) = parent.column_named(&name) else { return Ok(()) };
            match change {
                ColumnChange::SetType { .. } => {
                    format!("cannot alter inherited column \"{name}\"")
                }
                ColumnChange::DropNotNull if parent.columns[above].not_null => {
                    format!("column \"{name}\" is marked NOT NULL in parent table")
                }
                _ => return Ok(()),
            }
        }
        TableChange::DropConstraint { name, .. }
            if is_inherited(&folded(name)) || is_part_of_key(&folded(name)) =>
        {
            let (name, table) = (folded(name), &table.name);
            format!("cannot drop inherited constraint \"{name}\" of relation \"{table}\"")
        }
        TableChange::RenameConstraint { name, .. } if is_inherited(&folded(name)) => {
            format!("cannot rename inherited constraint \"{}\"", folded(name))
        }
        _ => return Ok(()),
    };
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

/// Whether the change drops a constraint other than a check.
pub(in crate::ddl) fn drops_key(table: &Relation, change: &TableChange) -> bool {
    let TableChange::DropConstraint { name, .. } = change else { return false };
    let mut checks =
        table.constraints.iter().filter(|it| matches!(it.kind, ConstraintKind::Check(_)));
    checks.all(|check| check.name != folded(name))
}

/// As [`check_only`], with the further changes that only partitions have to follow.
pub(in crate::ddl) fn check_only_with_partitions(
    catalog: &Catalog,
    table: &Relation,
    change: &TableChange,
) -> Result<()> {
    match change {
        TableChange::AlterColumn { name, change: ColumnChange::SetNotNull } => {
            let name = folded(name);
            let takes_null = |one: &Arc<Relation>| {
                one.column_named(&name).is_some_and(|at| !one.columns[at].not_null)
            };
            let Some(partition) = catalog.partitions_of(table.oid).find(takes_null) else {
                return Ok(());
            };
            let (message, partition) =
                ("constraint must be added to child tables too", &partition.name);
            let detail =
                format!("Column \"{name}\" of relation \"{partition}\" is not already NOT NULL.");
            Err(Error::new(state::INVALID_TABLE_DEFINITION, message).detail(detail).into())
        }
        TableChange::DropConstraint { .. } => {
            let message =
                "cannot remove constraint from only the partitioned table when partitions exist";
            refuse(state::INVALID_TABLE_DEFINITION, message)
        }
        _ => check_only(change),
    }
}

/// Refuses a change under ONLY that the partitions or children of the table would have to follow.
pub(in crate::ddl) fn check_only(change: &TableChange) -> Result<()> {
    let message = match change {
        TableChange::AlterConstraint { .. } => {
            "constraint must be altered in child tables too".to_owned()
        }
        TableChange::AddColumn { .. } => "column must be added to child tables too".to_owned(),
        TableChange::DropColumn { .. } => {
            "cannot drop column from only the partitioned table when partitions exist".to_owned()
        }
        TableChange::RenameColumn { name, .. } => {
            let name = folded(name);
            format!("inherited column \"{name}\" must be renamed in child tables too")
        }
        TableChange::AlterColumn { name, change: ColumnChange::SetType { .. } } => {
            let name = folded(name);
            format!("type of inherited column \"{name}\" must be changed in child tables too")
        }
        TableChange::AddConstraint(constraint) => match constraint.kind {
            ConstraintDef::Check { .. } => {
                "constraint must be added to child tables too".to_owned()
            }
            ConstraintDef::ForeignKey(_) => {
                let message = "cannot use ONLY for foreign key on partitioned table";
                return refuse(state::WRONG_OBJECT_TYPE, message);
            }
            _ => return Ok(()),
        },
        _ => return Ok(()),
    };
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

/// Refuses to drop a column that is inherited, or decides where rows lie.
pub(in crate::ddl) fn check_drop(table: &Relation, position: usize) -> Result<()> {
    refuse_if_key(table, position, "drop")?;
    if table.partition.is_some() {
        let message = format!("cannot drop inherited column \"{}\"", table.columns[position].name);
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    Ok(())
}

/// Whether a column decides in which partition of the table a row lies.
pub(in crate::ddl) fn is_in_key(table: &Relation, column: &str) -> bool {
    let mut keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    keys.any(|key: &PartitionKey| {
        key.column.is_some_and(|position| table.columns[position].name == column)
            || key.expression.as_deref().is_some_and(|text| mentions(text, column))
    })
}

/// Refuses to `verb` a column that decides where rows lie.
pub(in crate::ddl) fn refuse_if_key(table: &Relation, position: usize, verb: &str) -> Result<()> {
    let name = &table.columns[position].name;
    if !is_in_key(table, name) {
        return Ok(());
    }
    let message = format!(
        "cannot {verb} column \"{name}\" because it is part of the partition key of relation \
         \"{}\"",
        table.name
    );
    refuse(state::INVALID_TABLE_DEFINITION, message)
}
