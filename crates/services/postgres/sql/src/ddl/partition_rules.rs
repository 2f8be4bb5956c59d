//! What ALTER TABLE may not do, since partitions must have the columns and constraints of the table
//! above them, and keys decide where rows lie.

use sql_types::error::state;
use sqlparser::ast::{AlterColumnOperation, AlterTableOperation, TableConstraint};

use super::expression_text::mentions;
use crate::catalog::{Catalog, PartitionKey, Relation};
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::parser::indexes::altered_constraint;

/// Refuses a change of a partition that only its table may make.
pub(super) fn check_partition(
    catalog: &Catalog,
    table: &Relation,
    operation: &AlterTableOperation,
) -> Result<()> {
    let parent = table.partition.as_ref().and_then(|own| catalog.relation(own.parent));
    let Some(parent) = parent else { return Ok(()) };
    let is_inherited =
        |name: &str| table.constraints.iter().any(|own| own.is_inherited && own.name == name);
    let is_part_of_key = |name: &str| {
        table.indexes.iter().any(|own| own.constraint && own.parent.is_some() && own.name == name)
    };
    if let Some((name, _)) = altered_constraint(operation).filter(|(name, _)| is_inherited(name)) {
        let message = format!("cannot alter constraint \"{name}\" on relation \"{}\"", table.name);
        return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
    }
    let message = match operation {
        AlterTableOperation::AddColumn { column_def, .. }
            if table.column_named(&folded(&column_def.name)).is_none() =>
        {
            return refuse(state::WRONG_OBJECT_TYPE, "cannot add column to a partition");
        }
        AlterTableOperation::RenameColumn { old_column_name, .. } => {
            format!("cannot rename inherited column \"{}\"", folded(old_column_name))
        }
        AlterTableOperation::AlterColumn { column_name, op } => {
            let name = folded(column_name);
            let Some(above) = parent.column_named(&name) else { return Ok(()) };
            match op {
                AlterColumnOperation::SetDataType { .. } => {
                    format!("cannot alter inherited column \"{name}\"")
                }
                AlterColumnOperation::DropNotNull if parent.columns[above].not_null => {
                    format!("column \"{name}\" is marked NOT NULL in parent table")
                }
                _ => return Ok(()),
            }
        }
        AlterTableOperation::DropConstraint { name, .. }
            if is_inherited(&folded(name)) || is_part_of_key(&folded(name)) =>
        {
            let (name, table) = (folded(name), &table.name);
            format!("cannot drop inherited constraint \"{name}\" of relation \"{table}\"")
        }
        AlterTableOperation::RenameConstraint { old_name, .. }
            if is_inherited(&folded(old_name)) =>
        {
            format!("cannot rename inherited constraint \"{}\"", folded(old_name))
        }
        _ => return Ok(()),
    };
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

/// Refuses a change under ONLY that the partitions of the table would have to follow.
pub(super) fn check_only(operation: &AlterTableOperation) -> Result<()> {
    let message = match operation {
        _ if altered_constraint(operation).is_some() => {
            "constraint must be altered in child tables too".to_owned()
        }
        AlterTableOperation::AddColumn { .. } => {
            "column must be added to child tables too".to_owned()
        }
        AlterTableOperation::DropColumn { .. } => {
            "cannot drop column from only the partitioned table when partitions exist".to_owned()
        }
        AlterTableOperation::RenameColumn { old_column_name, .. } => {
            let name = folded(old_column_name);
            format!("inherited column \"{name}\" must be renamed in child tables too")
        }
        AlterTableOperation::AlterColumn {
            column_name,
            op: AlterColumnOperation::SetDataType { .. },
        } => {
            let name = folded(column_name);
            format!("type of inherited column \"{name}\" must be changed in child tables too")
        }
        AlterTableOperation::AddConstraint { constraint: TableConstraint::Check(_), .. } => {
            "constraint must be added to child tables too".to_owned()
        }
        AlterTableOperation::AddConstraint {
            constraint: TableConstraint::ForeignKey(_), ..
        } => {
            let message = "cannot use ONLY for foreign key on partitioned table";
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        _ => return Ok(()),
    };
    refuse(state::INVALID_TABLE_DEFINITION, message)
}

/// Refuses to drop a column that is inherited, or decides where rows lie.
pub(super) fn check_drop(table: &Relation, position: usize) -> Result<()> {
    refuse_if_key(table, position, "drop")?;
    if table.partition.is_some() {
        let message = format!("cannot drop inherited column \"{}\"", table.columns[position].name);
        return refuse(state::INVALID_TABLE_DEFINITION, message);
    }
    Ok(())
}

/// Whether a column decides in which partition of the table a row lies.
pub(super) fn is_in_key(table: &Relation, column: &str) -> bool {
    let mut keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    keys.any(|key: &PartitionKey| {
        key.column.is_some_and(|position| table.columns[position].name == column)
            || key.expression.as_deref().is_some_and(|text| mentions(text, column))
    })
}

/// Refuses to `verb` a column that decides where rows lie.
pub(super) fn refuse_if_key(table: &Relation, position: usize, verb: &str) -> Result<()> {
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
