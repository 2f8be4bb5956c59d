//! Parents: INHERITS in CREATE TABLE, and INHERIT and NO INHERIT in ALTER TABLE.
//!
//! Invariant: a child has each column of its parents with the same type, and each of their checks
//! but those with NO INHERIT. Both are matched by name.

use std::sync::Arc;

use sql_syntax::definition::{ColumnDef, ColumnOption, CreateTable, TableElement};
use sql_syntax::tree::Name;
use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::display_name;

use super::{Checks, settle_constraint};
use crate::catalog::stored_text::is_same;
use crate::catalog::{
    Catalog, Check, Column, Constraint, ConstraintKind, OnCommit, Relation, Trigger,
};
use crate::context::Context;
use crate::ddl::constraints::Table;
use crate::ddl::{create_table, find_in, partitions, require_level_6};
use crate::limits;
use crate::names::folded;
use crate::outcome::{Result, refuse};
use crate::partitions::Layout;

const INVALID_COLUMN_DEFINITION: SqlState = SqlState("42611");

/// Gives a new table its parents and their columns.
pub(in crate::ddl) fn add_columns(
    context: &mut Context,
    catalog: &Catalog,
    table: &mut Relation,
    create: &CreateTable,
) -> Result<()> {
    for name in &create.inherits {
        if create.partition_by.is_some() || create.partition_of.is_some() {
            let message = "cannot create partitioned table as inheritance child";
            return refuse(state::INVALID_DEFINITION, message);
        }
        let parent = add_parent(context, catalog, table, name)?;
        for column in partitions::columns_of(&parent) {
            let name = &column.name;
            let Some(position) = table.column_named(name) else {
                push_column(table, column)?;
                continue;
            };
            notice(context, format!("merging multiple inherited definitions of column \"{name}\""));
            let own = &mut table.columns[position];
            refuse_other_type("inherited column", own, &column)?;
            if own.generated != column.generated {
                let message = format!("inherited column \"{name}\" has a generation conflict");
                return refuse(state::DATATYPE_MISMATCH, message);
            }
            let mut defaults = own.default.iter().zip(&column.default);
            let has_own = |element: &TableElement| {
                matches!(element, TableElement::Column(one)
                    if folded(&one.name) == *name && has_default(one))
            };
            if defaults.any(|(one, other)| !is_same(one, other))
                && !create.elements.iter().any(has_own)
            {
                let message = format!("column \"{name}\" inherits conflicting default values");
                return refuse(INVALID_COLUMN_DEFINITION, message);
            }
            own.not_null |= column.not_null;
            own.default = own.default.take().or(column.default);
        }
    }
    Ok(())
}

fn has_default(definition: &ColumnDef) -> bool {
    definition.options.iter().any(|one| matches!(one, ColumnOption::Default(_)))
}

pub(super) fn push_column(table: &mut Relation, column: Column) -> Result<()> {
    if table.columns.len() >= limits::COLUMNS {
        return refuse(state::TOO_MANY_COLUMNS, "tables can have at most 1600 columns");
    }
    table.columns.push(Column { is_inherited: true, ..column });
    Ok(())
}

/// The position of an inherited column that a new table has not defined itself yet.
pub(in crate::ddl) fn inherited_column(table: &Relation, name: &str) -> Option<usize> {
    table.column_named(name).filter(|position| table.columns[*position].is_inherited)
}

/// Adds a column of a new table, which may inherit one with that name.
pub(in crate::ddl) fn define_column<'a>(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    definition: &'a ColumnDef,
    later: &mut create_table::SecondPass<'a>,
) -> Result<()> {
    let Some(position) = inherited_column(table, &folded(&definition.name)) else {
        return create_table::add_column(context, catalog, table, definition, later);
    };
    // A sequence knows its column by position, so the column is defined in its final place.
    let mut rest = table.columns.split_off(position);
    create_table::add_column(context, catalog, table, definition, later)?;
    let own = std::mem::replace(&mut table.columns[position], rest.remove(0));
    table.columns.append(&mut rest);
    merge_column(context, table, position, own)
}

pub(in crate::ddl) fn default_of_generated(column: &str) -> Error {
    let message =
        format!("column \"{column}\" inherits from generated column but specifies default");
    Error::new(INVALID_COLUMN_DEFINITION, message)
}

/// Merges a new table's own definition of a column into the inherited one.
pub(in crate::ddl) fn merge_column(
    context: &mut Context,
    table: &mut Relation,
    position: usize,
    mut own: Column,
) -> Result<()> {
    let message = format!("merging column \"{}\" with inherited definition", own.name);
    if table.columns.iter().filter(|column| !column.is_inherited).count() == position {
        notice(context, message);
    } else {
        let detail = "User-specified column moved to the position of the inherited column.";
        let moved = Error::new(state::SUCCESS, format!("moving and {message}"));
        context.notice("NOTICE", moved.detail(detail));
    }
    let inherited = &mut table.columns[position];
    refuse_other_type("column", inherited, &own)?;
    if inherited.generated && own.default.is_some() {
        return Err(default_of_generated(&own.name).into());
    }
    own.not_null |= inherited.not_null;
    own.generated |= inherited.generated;
    own.default = own.default.or(inherited.default.take());
    *inherited = own;
    Ok(())
}

fn refuse_other_type(what: &str, first: &Column, second: &Column) -> Result<()> {
    if (first.data_type, first.domain) == (second.data_type, second.domain) {
        return Ok(());
    }
    if first.data_type.oid == second.data_type.oid
        && first.data_type.collation != second.data_type.collation
    {
        let message = format!("{what} \"{}\" has a collation conflict", first.name);
        return refuse(state::COLLATION_MISMATCH, message);
    }
    let message = format!("{what} \"{}\" has a type conflict", first.name);
    let detail = [first, second].map(|one| display_name(one.data_type)).join(" versus ");
    Err(Error::new(state::DATATYPE_MISMATCH, message).detail(detail).into())
}

/// Gives a new table the checks of its parents. It has no rows, so they are valid.
pub(in crate::ddl) fn add_checks(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
) -> Result<()> {
    for parent in catalog.parents_of(&table.relation) {
        for check in parent.inheritable_checks() {
            add_check(
                context,
                catalog,
                &parent,
                &Constraint { not_valid: false, ..check.clone() },
                table,
            )?;
        }
    }
    Ok(())
}

pub(super) fn add_check(
    context: &mut Context,
    catalog: &mut Catalog,
    parent: &Relation,
    check: &Constraint,
    table: &mut Table,
) -> Result<()> {
    let name = &check.name;
    crate::ddl::whole_rows::refuse_copy_of_check(parent, check)?;
    settle_check(catalog, parent, check, table, Checks::AreAdded)?;
    if table.relation.constraints.iter().any(|own| own.name == *name && !own.is_inherited) {
        notice(context, format!("merging constraint \"{name}\" with inherited definition"));
    }
    Ok(())
}

/// Makes an inherited check the table's own too, if it equals a new one with its name.
pub(in crate::ddl) fn merge_check<'a>(
    context: &mut Context,
    table: &'a mut Relation,
    name: &str,
    new: &Check,
) -> Option<&'a mut Constraint> {
    let own = table.constraints.iter_mut().find(|own| own.is_inherited && own.name == name)?;
    let ConstraintKind::Check(old) = &own.kind else { return None };
    if table.partition.is_some() || new.no_inherit || !is_same(&old.condition, &new.condition) {
        return None;
    }
    notice(context, format!("merging constraint \"{name}\" with inherited definition"));
    own.is_inherited = false;
    Some(own)
}

fn settle_check(
    catalog: &mut Catalog,
    parent: &Relation,
    check: &Constraint,
    table: &mut Table,
    checks: Checks,
) -> Result<()> {
    settle_constraint(catalog, &Layout::new(parent, &table.relation), check, table, checks)?;
    if table.relation.inheritable_checks().any(|own| own.name == check.name) {
        return Ok(());
    }
    let message = format!(
        "constraint \"{}\" conflicts with non-inherited constraint on child table \"{}\"",
        check.name, table.relation.name
    );
    refuse(state::INVALID_DEFINITION, message)
}

/// ALTER TABLE … INHERIT.
pub(in crate::ddl) fn inherit(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &Name,
) -> Result<()> {
    let child = &mut table.relation;
    if !child.is_table() || child.partition.is_some() || child.partitioning.is_some() {
        let message = format!("cannot change inheritance of \"{}\"", child.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    let has_tables = |one: &Trigger| one.old_table.is_some() || one.new_table.is_some();
    if child.triggers.iter().any(|one| one.per_row && has_tables(one)) {
        let what = "A row trigger with transition tables on a child table";
        return Err(Error::unsupported(what).into());
    }
    let parent = add_parent(context, catalog, child, name)?;
    if parent.oid == child.oid || catalog.descendants(child).iter().any(|one| one.oid == parent.oid)
    {
        let detail = format!("\"{}\" is already a child of \"{}\".", parent.name, child.name);
        let error = Error::new(state::DUPLICATE_TABLE, "circular inheritance not allowed");
        return Err(error.detail(detail).into());
    }
    partitions::refuse_missing_columns(&parent, child)?;
    for (_, Column { name, .. }) in parent.live_columns().filter(|(_, one)| one.generated) {
        if child.column_named(name).is_some_and(|own| !child.columns[own].generated) {
            let message = format!("column \"{name}\" in child table must be a generated column");
            return refuse(state::DATATYPE_MISMATCH, message);
        }
    }
    for check in parent.inheritable_checks() {
        settle_check(catalog, &parent, check, table, Checks::AreThere)?;
    }
    Ok(())
}

/// ALTER TABLE … NO INHERIT.
pub(in crate::ddl) fn disinherit(
    context: &Context,
    catalog: &Catalog,
    table: &mut Relation,
    name: &Name,
) -> Result<()> {
    let parent = find_in(catalog, context, name)?;
    if !table.parents.contains(&parent.oid) {
        let message =
            format!("relation \"{}\" is not a parent of relation \"{}\"", parent.name, table.name);
        return refuse(state::UNDEFINED_TABLE, message);
    }
    table.parents.retain(|oid| *oid != parent.oid);
    adopt_orphans(catalog, table);
    Ok(())
}

/// Makes the columns and checks that no parent has any more the table's own.
pub(super) fn adopt_orphans(catalog: &Catalog, table: &mut Relation) {
    let before = table.clone();
    for column in &mut table.columns {
        column.is_inherited &= catalog.parents_with_column(&before, &column.name) > 0;
    }
    for check in &mut table.constraints {
        check.is_inherited &= catalog.parents_with_check(&before, &check.name) > 0;
    }
}

fn add_parent(
    context: &mut Context,
    catalog: &Catalog,
    table: &mut Relation,
    name: &Name,
) -> Result<Arc<Relation>> {
    require_level_6(context, "table inheritance")?;
    let parent = find_in(catalog, context, name)?;
    let name = &parent.name;
    let message = if !parent.is_table() {
        format!("inherited relation \"{name}\" is not a table or foreign table")
    } else if parent.partitioning.is_some() {
        format!("cannot inherit from partitioned table \"{name}\"")
    } else if parent.partition.is_some() {
        format!("cannot inherit from partition \"{name}\"")
    } else if parent.is_temporary() && !table.is_temporary() {
        format!("cannot inherit from temporary relation \"{name}\"")
    } else if table.is_temporary() && !parent.is_temporary() {
        // Other sessions could change the parent without the child.
        return Err(Error::unsupported("A temporary child of a permanent table").into());
    } else if parent.on_commit == Some(OnCommit::Drop) && table.on_commit != parent.on_commit {
        return Err(Error::unsupported("A child that outlasts a parent with ON COMMIT DROP").into());
    } else if table.parents.contains(&parent.oid) {
        let message = format!("relation \"{name}\" would be inherited from more than once");
        return refuse(state::DUPLICATE_TABLE, message);
    } else {
        table.parents.push(parent.oid);
        return Ok(parent);
    };
    refuse(state::WRONG_OBJECT_TYPE, message)
}

pub(super) fn notice(context: &mut Context, message: String) {
    context.notice("NOTICE", Error::new(state::SUCCESS, message));
}
