//! ALTER TABLE.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, display_name, is_integer};
use sql_types::value::row_encoding::encode;
use sqlparser::ast::{
    self, AlterColumnOperation, AlterTableOperation, AlterViewOperation, ColumnDef, DropBehavior,
    Ident, ObjectName, RenameTableNameKind,
};

use super::constraints::{self, Table};
use super::expression_text::{Writer, mentions};
use super::index_build::Fill;
use super::inheritance::{children, parents};
use super::rebuild::{self, Work};
use super::widening::{self, Cost};
use super::{
    access, create_table, drops, inheritance, objects, partition_rules, partitions, proofs,
    renames, retyped_keys, skipping, triggers,
};
use crate::bind::{Binder, Typed, column_of, views_of_column};
use crate::catalog::{Catalog, ConstraintKind, Relation, Trigger};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::names::{folded, qualified};
use crate::outcome::{Fail, Result, refuse};
use crate::parser::indexes::{IndexChange, altered_constraint};
use crate::parser::query_clauses::foreign;
use crate::plan::Expr;
use crate::write::named_columns;

pub(super) fn run(context: &mut Context, alter: &ast::AlterTable) -> Result<()> {
    match &alter.operations[..] {
        [AlterTableOperation::AttachPartitionOf { partition, for_values }] => {
            return partitions::attach(context, &alter.name, partition, for_values);
        }
        [AlterTableOperation::DetachPartitionOf { partition, .. }] => {
            return partitions::detach(context, &alter.name, partition);
        }
        [AlterTableOperation::RenameTable { table_name: RenameTableNameKind::To(new) }]
            if super::is_index(context, &alter.name)? =>
        {
            let change = IndexChange::Rename(new.clone());
            return constraints::alter_index::run(context, &alter.name, false, &change);
        }
        _ => {}
    }
    let catalog = context.catalog()?;
    if let Ok(table) = super::find_table(context, &alter.name)
        && table.has_children
    {
        return run_with_children(context, &table, alter);
    }
    if alter.only
        && let Ok(table) = super::find_table(context, &alter.name)
        && catalog.partitions_of(table.oid).next().is_some()
    {
        alter.operations.iter().try_for_each(partition_rules::check_only)?;
    }
    let before = change(context, &alter.name, alter.if_exists, &alter.operations)?;
    let Some(before) = before else { return Ok(()) };
    if before.partitioning.is_some() && !alter.only {
        inheritance::follow(context, &before, &alter.operations, Fill::Now)?;
    }
    retyped_keys::prove(context, &before, &alter.operations)
}

/// The children follow each change before the next one is made.
fn run_with_children(
    context: &mut Context,
    table: &Relation,
    alter: &ast::AlterTable,
) -> Result<()> {
    let mut retyped: Vec<String> = Vec::new();
    for operation in in_order(table, &alter.operations) {
        if let AlterTableOperation::AlterColumn {
            column_name,
            op: ast::AlterColumnOperation::SetDataType { using, .. },
        } = operation
        {
            let using = using.as_ref().map(ToString::to_string).unwrap_or_default();
            if retyped.iter().any(|column| super::expression_text::mentions(&using, column)) {
                let what = "USING with a column that the same statement retypes in a parent table";
                return Err(Error::unsupported(what).into());
            }
            retyped.push(folded(column_name));
        }
        let alone = std::slice::from_ref(operation);
        let Some(before) = change(context, &alter.name, false, alone)? else { continue };
        match alter.only {
            true => children::stay(context, &before, operation)?,
            false => children::follow(context, &before, operation)?,
        }
        retyped_keys::prove(context, &before, alone)?;
    }
    Ok(())
}

/// ALTER VIEW, whose changes are also those of tables. Returns the command tag.
pub(super) fn run_view(context: &mut Context, alter: &ast::AlterView) -> Result<&'static str> {
    let operation = match alter.operation.clone() {
        AlterViewOperation::RenameTo { new_name } => {
            AlterTableOperation::RenameTable { table_name: RenameTableNameKind::To(new_name) }
        }
        AlterViewOperation::RenameColumn { old_column_name, new_column_name } => {
            AlterTableOperation::RenameColumn { old_column_name, new_column_name }
        }
        AlterViewOperation::SetOptions { options } => {
            AlterTableOperation::SetOptionsParens { options }
        }
        AlterViewOperation::ResetOptions { options } => AlterTableOperation::ResetOptions {
            options: options.into_iter().map(|name| vec![name].into()).collect(),
        },
        _ => return Err(Error::unsupported("This form of ALTER VIEW").into()),
    };
    if let Ok(relation) = super::find_table(context, &alter.name)
        && !relation.is_view()
    {
        let message = format!("\"{}\" is not a view", relation.name);
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    change(context, &alter.name, alter.if_exists, &[operation])?;
    Ok(if alter.materialized { "ALTER MATERIALIZED VIEW" } else { "ALTER VIEW" })
}

fn change(
    context: &mut Context,
    name: &ObjectName,
    if_exists: bool,
    operations: &[AlterTableOperation],
) -> Result<Option<Arc<Relation>>> {
    let before = match super::find_table(context, name) {
        Err(Fail::Error(error)) if if_exists && drops::is_missing(&error) => {
            let (_, name) = qualified(name)?;
            let message = format!("relation \"{name}\" does not exist, skipping");
            skipping(context, state::SUCCESS, message);
            return Ok(None);
        }
        found => found?,
    };
    change_table(context, &before, |context, catalog, table| {
        for operation in in_order(&before, operations) {
            partition_rules::check_partition(catalog, &table.relation, operation)?;
            children::check_child(catalog, &table.relation, operation, &BTreeSet::new())?;
            match altered_constraint(operation) {
                Some((name, new)) => constraints::deferral::alter(&mut table.relation, &name, new)?,
                None => operate(context, catalog, table, operation)?,
            }
        }
        Ok(())
    })?;
    Ok(Some(before))
}

/// As in PostgreSQL, old constraints go first, wherever the statement names them.
fn in_order<'a>(
    table: &Relation,
    operations: &'a [AlterTableOperation],
) -> Vec<&'a AlterTableOperation> {
    let mut sorted: Vec<_> = operations.iter().collect();
    sorted.sort_by_key(|operation| !drops_constraint_of(table, operation));
    sorted
}

/// Changes a table's descriptor, and has its rows and the stored texts follow.
pub(super) fn change_table(
    context: &mut Context,
    before: &Relation,
    change: impl FnOnce(&mut Context, &mut Catalog, &mut Table) -> Result<()>,
) -> Result<()> {
    let mut table = Table { relation: before.clone(), work: Work::default() };
    context.change_catalog(|context, catalog| {
        change(context, catalog, &mut table)?;
        if table.work.rewrite {
            rebuild::new_storages(context, catalog, &mut table.relation)?;
        }
        catalog.put_relation(table.relation.clone());
        if before.parents != table.relation.parents {
            catalog.renew_parents(&[&before.parents[..], &table.relation.parents].concat());
        }
        match has_other_names(before, &table.relation) {
            true => renames::follow_table(context, catalog, before, &table.relation),
            false => Ok(()),
        }
    })?;
    rebuild::finish(context, before, &table.work)
}

fn drops_constraint_of(table: &Relation, operation: &AlterTableOperation) -> bool {
    let AlterTableOperation::DropConstraint { name, .. } = operation else { return false };
    let constraints = table.constraints.iter().map(|constraint| &constraint.name);
    constraints.chain(table.indexes.iter().map(|index| &index.name)).any(|one| *one == folded(name))
}

fn has_other_names(before: &Relation, after: &Relation) -> bool {
    let names = |table: &'_ Relation| {
        table.live_columns().map(|(_, column)| column.name.clone()).collect::<Vec<_>>()
    };
    before.name != after.name || names(before) != names(after)
}

pub(super) fn operate(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    operation: &AlterTableOperation,
) -> Result<()> {
    let cascade = |behavior: &Option<DropBehavior>| *behavior == Some(DropBehavior::Cascade);
    match operation {
        AlterTableOperation::AddConstraint { constraint, not_valid } => {
            constraints::add(context, catalog, table, constraint, *not_valid)
        }
        AlterTableOperation::AddColumn { if_not_exists, column_def, .. } => {
            add_column(context, catalog, table, column_def, *if_not_exists)
        }
        AlterTableOperation::DropColumn { column_names, if_exists, drop_behavior, .. } => {
            let cascade = cascade(drop_behavior);
            let mut names = column_names.iter().map(folded);
            names.try_for_each(|name| {
                drop_column(context, catalog, table, &name, *if_exists, cascade)
            })
        }
        AlterTableOperation::DropConstraint { if_exists, name, drop_behavior } => {
            let (name, cascade) = (folded(name), cascade(drop_behavior));
            drop_constraint(context, catalog, table, &name, *if_exists, cascade)
        }
        AlterTableOperation::RenameColumn { old_column_name, new_column_name } => {
            rename_column(&mut table.relation, old_column_name, new_column_name)
        }
        AlterTableOperation::RenameTable { table_name } => {
            let (RenameTableNameKind::As(name) | RenameTableNameKind::To(name)) = table_name;
            rename_table(catalog, &mut table.relation, name)
        }
        AlterTableOperation::RenameConstraint { old_name, new_name } => {
            rename_constraint(&mut table.relation, &folded(old_name), folded(new_name))
        }
        AlterTableOperation::AlterColumn { column_name, op } => {
            alter_column(context, catalog, table, &folded(column_name), op)
        }
        AlterTableOperation::Inherit { parent } => {
            parents::inherit(context, catalog, table, parent)
        }
        AlterTableOperation::NoInherit { parent } => {
            parents::disinherit(context, catalog, &mut table.relation, parent)
        }
        AlterTableOperation::EnableTrigger { name } => {
            triggers::switch(&mut table.relation, name, false)?;
            triggers::switch_references(context, catalog, &mut table.relation, name, false)
        }
        AlterTableOperation::DisableTrigger { name } => {
            triggers::switch(&mut table.relation, name, true)?;
            triggers::switch_references(context, catalog, &mut table.relation, name, true)
        }
        AlterTableOperation::ValidateConstraint { name } => validate(table, &folded(name)),
        other => set_property(context, catalog, table, other),
    }
}

/// The operations that change neither columns nor constraints.
fn set_property(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    operation: &AlterTableOperation,
) -> Result<()> {
    match operation {
        AlterTableOperation::OwnerTo { new_owner } => {
            access::set_table_owner(context, catalog, &mut table.relation, new_owner)
        }
        AlterTableOperation::SetOptionsParens { options } if table.relation.is_view() => {
            objects::set_view_options(context, &mut table.relation, options, options)
        }
        AlterTableOperation::ResetOptions { options } if table.relation.is_view() => {
            objects::set_view_options(context, &mut table.relation, options, &[])
        }
        // Storage options and replica identities have no effect here.
        AlterTableOperation::ReplicaIdentity { .. }
        | AlterTableOperation::SetOptionsParens { .. }
        | AlterTableOperation::ResetOptions { .. }
        | AlterTableOperation::SetLogged => Ok(()),
        AlterTableOperation::EnableRowLevelSecurity
        | AlterTableOperation::DisableRowLevelSecurity
        | AlterTableOperation::ForceRowLevelSecurity
        | AlterTableOperation::NoForceRowLevelSecurity => {
            access::switch_row_security(context, catalog, &mut table.relation, operation)
        }
        other => Err(Error::unsupported(format!("ALTER TABLE … {other}")).into()),
    }
}

fn rename_table(catalog: &Catalog, relation: &mut Relation, name: &ObjectName) -> Result<()> {
    let (schema, name) = qualified(name)?;
    if schema.is_some_and(|schema| catalog.schema_named(&schema) != Some(relation.schema)) {
        return Err(foreign("RENAME TO another schema").hint("Use SET SCHEMA.").into());
    }
    if catalog.is_taken(relation.schema, &name) {
        return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
    }
    relation.name = name;
    Ok(())
}

fn rename_constraint(relation: &mut Relation, old: &str, new: String) -> Result<()> {
    let constraints = relation.constraints.iter_mut().map(|found| &mut found.name);
    let indexes = relation.indexes.iter_mut().filter(|index| index.constraint);
    let mut names = constraints.chain(indexes.map(|index| &mut index.name));
    match names.find(|name| *name == old) {
        Some(name) => *name = new,
        None => return Err(missing_constraint(old, &relation.name).into()),
    }
    Ok(())
}

fn validate(table: &mut Table, name: &str) -> Result<()> {
    let constraints = &mut table.relation.constraints;
    let Some(found) = constraints.iter_mut().find(|constraint| constraint.name == name) else {
        return Err(missing_constraint(name, &table.relation.name).into());
    };
    if std::mem::take(&mut found.not_valid) {
        table.work.enforced.push(found.oid);
    }
    Ok(())
}

pub(super) fn missing_constraint(name: &str, table: &str) -> Error {
    let message = format!("constraint \"{name}\" of relation \"{table}\" does not exist");
    Error::new(state::UNDEFINED_OBJECT, message)
}

fn add_column(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    definition: &ColumnDef,
    if_not_exists: bool,
) -> Result<()> {
    let name = folded(&definition.name);
    if table.relation.column_named(&name).is_some() {
        let message =
            format!("column \"{name}\" of relation \"{}\" already exists", table.relation.name);
        if if_not_exists {
            skipping(context, state::DUPLICATE_COLUMN, message + ", skipping");
            return Ok(());
        }
        return refuse(state::DUPLICATE_COLUMN, message);
    }
    let position = table.relation.columns.len();
    let mut later = Vec::new();
    create_table::add_column(context, catalog, &mut table.relation, definition, &mut later)?;
    fill_column(context, catalog, table, position)?;
    for constraint in &later {
        constraints::add(context, catalog, table, constraint, false)?;
    }
    Ok(())
}

/// Says what rows hold in a new column that are there already.
pub(super) fn fill_column(
    context: &mut Context,
    catalog: &Catalog,
    table: &mut Table,
    position: usize,
) -> Result<()> {
    let column = table.relation.columns[position].clone();
    let domains = || column.domain.into_iter().flat_map(|oid| catalog.domain_chain(oid));
    table.work.validate |= domains().any(|one| one.not_null || !one.checks.is_empty());
    let default =
        column.default.as_ref().or_else(|| domains().find_map(|one| one.default.as_ref()));
    if let Some(default) = default.filter(|_| !column.generated) {
        let ast = crate::parser::parse_expression(default)?;
        // The default may name the sequence that was just made for it.
        let known = std::mem::replace(&mut context.known_catalog, catalog.clone().into());
        let mut binder = Binder::of_kept(context);
        let typed = binder.in_scope(Vec::new(), |binder| binder.expression(&ast));
        let value = typed.and_then(|typed| binder.assigned(typed, &column));
        context.known_catalog = known;
        let mut value = value?;
        let mut differs = false;
        value.visit(0, &mut |expr, _| {
            differs |= expr.is_volatile_call();
        });
        if differs {
            // Each row gets a value of its own.
            table.work.rewrite = true;
            table.work.values.push((position, value));
        } else {
            let value = evaluate(&value, &[], context)?;
            table.work.validate |= column.not_null && value.is_null();
            let mut stored = Vec::new();
            encode(&value, &mut stored);
            table.relation.columns[position].missing = Some(stored);
            // Another change of the statement may write all rows anew.
            table.work.values.push((position, Expr::Constant(value)));
        }
    }
    table.work.rewrite |= column.generated;
    table.work.validate |= column.not_null && default.is_none();
    Ok(())
}

pub(super) fn drop_column(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &str,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let relation = &mut table.relation;
    let Some(position) = relation.column_named(name) else {
        let message = format!("column \"{name}\" of relation \"{}\" does not exist", relation.name);
        if if_exists {
            skipping(context, state::SUCCESS, message + ", skipping");
            return Ok(());
        }
        return refuse(state::UNDEFINED_COLUMN, message);
    };
    partition_rules::check_drop(relation, position)?;
    drops::settle_users_of_owned_sequences(
        context,
        catalog,
        relation,
        Some(position),
        &[],
        cascade,
    )?;
    drops::settle_views_of_column(context, catalog, relation, position, cascade)?;
    drop_computed(context, catalog, table, name, cascade)?;
    let relation = &mut table.relation;
    let of_column = |one: &Trigger| {
        one.columns.contains(&position)
            || one.condition.as_deref().is_some_and(|text| mentions(text, name))
    };
    let what = format!("column {name} of table {}", relation.name);
    let dependents = relation.triggers.iter().filter(|one| of_column(one));
    let dependents = dependents
        .map(|one| (format!("trigger {} on table {}", one.name, relation.name), what.clone()));
    drops::settle_dependents(context, &what, &dependents.collect::<Vec<_>>(), cascade)?;
    relation.triggers.retain(|trigger| !of_column(trigger));
    let indexes: Vec<u32> = relation
        .indexes
        .iter()
        .filter(|index| {
            let texts = index.keys.iter().filter_map(|key| key.expression.as_deref());
            index.keys.iter().any(|key| key.column == Some(position))
                || index.included.contains(&position)
                || texts.chain(index.predicate.as_deref()).any(|text| mentions(text, name))
        })
        .map(|index| index.oid)
        .collect();
    drops::refuse_if_referred(catalog, relation, &indexes, cascade, &what)?;
    if cascade {
        drops::drop_references_to(catalog, relation, &indexes);
    }
    drop_indexes(context, table, &indexes)?;
    let relation = &mut table.relation;
    relation.constraints.retain(|constraint| match &constraint.kind {
        ConstraintKind::Check(check) => !check.columns.contains(&position),
        ConstraintKind::ForeignKey(key) => !key.columns.contains(&position),
    });
    let column = &mut relation.columns[position];
    column.dropped = true;
    column.not_null = false;
    column.default = None;
    column.generated = false;
    column.identity = None;
    drops::drop_owned_sequences(catalog, relation.oid, Some(position));
    Ok(())
}

fn drop_indexes(context: &mut Context, table: &mut Table, dropped: &[u32]) -> Result<()> {
    let indexes = std::mem::take(&mut table.relation.indexes);
    let (gone, kept): (Vec<_>, Vec<_>) =
        indexes.into_iter().partition(|index| dropped.contains(&index.oid));
    table.relation.indexes = kept;
    for index in gone {
        if index.primary {
            // Without it, rows lie under keys of their own.
            table.work.rewrite = true;
        } else {
            rebuild::abandon(context, index.storage)?;
        }
    }
    Ok(())
}

/// Columns that are computed from one that is dropped go with it.
fn drop_computed(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &str,
    cascade: bool,
) -> Result<()> {
    let computed = table.relation.live_columns().filter(|(_, column)| {
        column.generated && column.default.as_deref().is_some_and(|text| mentions(text, name))
    });
    let computed: Vec<String> = computed.map(|(_, column)| column.name.clone()).collect();
    let of_table = &table.relation.name;
    let what = format!("column {name} of table {of_table}");
    let dependents = computed.iter();
    let dependents =
        dependents.map(|other| (format!("column {other} of table {of_table}"), what.clone()));
    drops::settle_dependents(context, &what, &dependents.collect::<Vec<_>>(), cascade)?;
    for other in computed {
        drop_column(context, catalog, table, &other, false, cascade)?;
    }
    Ok(())
}

pub(super) fn drop_constraint(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &str,
    if_exists: bool,
    cascade: bool,
) -> Result<()> {
    let relation = &mut table.relation;
    let constraint = relation.constraints.iter().position(|constraint| constraint.name == name);
    if let Some(constraint) = constraint {
        relation.constraints.remove(constraint);
        return Ok(());
    }
    let index = relation.indexes.iter().find(|index| index.constraint && index.name == name);
    let Some(oid) = index.map(|index| index.oid) else {
        let error = missing_constraint(name, &relation.name);
        if if_exists {
            skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
            return Ok(());
        }
        return Err(error.into());
    };
    let what = format!("constraint {name} on table {}", relation.name);
    drops::refuse_if_referred(catalog, relation, &[oid], cascade, &what)?;
    if cascade {
        drops::drop_references_to(catalog, relation, &[oid]);
    }
    drop_indexes(context, table, &[oid])
}

/// Stored expressions name columns, and have to follow.
pub(super) fn rename_column(relation: &mut Relation, old: &Ident, new: &Ident) -> Result<()> {
    let (old, new) = (folded(old), folded(new));
    let position = column_of(relation, &old)?;
    if relation.column_named(&new).is_some() {
        let message = format!("column \"{new}\" of relation \"{}\" already exists", relation.name);
        return refuse(state::DUPLICATE_COLUMN, message);
    }
    relation.columns[position].name.clone_from(&new);
    let renamed = |text: &mut String| -> Result<()> {
        *text = super::expression_text::renamed(text, &old, &new)?;
        Ok(())
    };
    for constraint in &mut relation.constraints {
        if let ConstraintKind::Check(check) = &mut constraint.kind {
            renamed(&mut check.condition)?;
        }
    }
    for index in &mut relation.indexes {
        index.predicate.iter_mut().try_for_each(renamed)?;
        index.keys.iter_mut().filter_map(|key| key.expression.as_mut()).try_for_each(renamed)?;
    }
    let generated = relation.columns.iter_mut().filter(|column| column.generated);
    generated.filter_map(|column| column.default.as_mut()).try_for_each(renamed)?;
    let keys = relation.partitioning.iter_mut().flat_map(|partitioning| &mut partitioning.keys);
    keys.filter_map(|key| key.expression.as_mut()).try_for_each(renamed)
}

pub(super) fn alter_column(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &str,
    operation: &AlterColumnOperation,
) -> Result<()> {
    let position = column_of(&table.relation, name)?;
    let relation = &mut table.relation;
    match operation {
        AlterColumnOperation::SetNotNull => {
            // Whatever else the statement adds or writes anew is proved by itself.
            table.work.validate |= !proofs::has_no_nulls(context, relation, position)?;
            relation.columns[position].not_null = true;
        }
        AlterColumnOperation::DropNotNull => {
            let in_key = |index: &crate::catalog::Index| {
                index.keys.iter().any(|key| key.column == Some(position))
            };
            if relation.declared_primary_key().is_some_and(in_key) {
                let message = format!("column \"{name}\" is in a primary key");
                return refuse(state::INVALID_TABLE_DEFINITION, message);
            }
            relation.columns[position].not_null = false;
        }
        // Its default takes numbers without a privilege on the sequence.
        AlterColumnOperation::SetDefault { .. }
            if relation.columns[position].identity.is_some() =>
        {
            let table = &relation.name;
            let message =
                format!("column \"{name}\" of relation \"{table}\" is an identity column");
            return refuse(state::SYNTAX_ERROR, message);
        }
        AlterColumnOperation::SetDefault { value } => {
            let text = create_table::default_text(context, &relation.columns[position], value)?;
            relation.columns[position].default = Some(text);
        }
        AlterColumnOperation::DropDefault => relation.columns[position].default = None,
        AlterColumnOperation::SetDataType { data_type: kind, using, .. } => {
            let (kind, domain) = Binder::new(context, Vec::new()).type_with_domain(kind)?;
            create_table::refuse_unstorable(context, &relation.columns[position].name, kind)?;
            let before = relation.clone();
            set_type(context, table, position, kind, using.as_ref())?;
            super::identity::follow_type(catalog, &table.relation, position);
            // The rules of a new domain have to be proved for all rows.
            let new = domain.filter(|_| domain != before.columns[position].domain);
            let mut chain = new.into_iter().flat_map(|new| catalog.domain_chain(new));
            table.work.validate |= chain.any(|one| one.not_null || !one.checks.is_empty());
            super::immutable::keep_indexes(context, &before, &table.relation)?;
            table.relation.columns[position].domain = domain;
        }
        AlterColumnOperation::AddGenerated { generated_as, sequence_options } => {
            let generated = generated_as.unwrap_or(ast::GeneratedAs::Always);
            let options = sequence_options.as_deref().unwrap_or_default();
            table.work.validate |= !relation.columns[position].not_null;
            create_table::make_identity(context, catalog, relation, position, generated, options)?;
        }
        other => return Err(Error::unsupported(format!("ALTER COLUMN … {other}")).into()),
    }
    Ok(())
}

fn set_type(
    context: &mut Context,
    table: &mut Table,
    position: usize,
    to: DataType,
    using: Option<&ast::Expr>,
) -> Result<()> {
    let catalog = context.catalog()?;
    if let [view, ..] = &views_of_column(context, &catalog, table.relation.oid, position)?[..] {
        let message = "cannot alter type of a column used by a view or rule";
        let column = &table.relation.columns[position].name;
        let detail = format!("rule _RETURN on view {} depends on column \"{column}\"", view.name);
        return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).detail(detail).into());
    }
    // Bounds hold their values alike for all integers.
    let old = table.relation.columns[position].data_type;
    if !(is_integer(old.oid) && is_integer(to.oid)) && old.oid != to.oid {
        partition_rules::refuse_if_key(&table.relation, position, "alter")?;
    }
    context.transaction.deferred.refuse_if_pending(&table.relation, position)?;
    let columns = named_columns(&table.relation);
    let (name, from) = (table.relation.columns[position].name.clone(), columns[position].1);
    let value = match using {
        Some(using) => crate::bind::bind_over(context, using, &columns, to)?,
        None => {
            if strictness(from.oid, to.oid).is_none_or(|how| how == Strictness::Explicit) {
                let shown = display_name(DataType::plain(to.oid));
                let message =
                    format!("column \"{name}\" cannot be cast automatically to type {shown}");
                return Err(Error::new(state::DATATYPE_MISMATCH, message)
                    .hint(format!("You might need to specify \"USING {name}::{shown}\"."))
                    .into());
            }
            let typed = Typed { expr: Expr::Column(position), data_type: from };
            Binder::new(context, Vec::new()).coerce(typed, to, Strictness::Assignment)?
        }
    };
    objects::collated::follow_type(&mut table.relation, position, to);
    let column = &mut table.relation.columns[position];
    column.data_type = to;
    if let Some(default) = &column.default
        && !column.generated
        && column.identity.is_none()
        && !default.starts_with("nextval(")
    {
        let ast = crate::parser::parse_expression(default)?;
        let plain = match &ast {
            ast::Expr::Cast { expr, .. } => (**expr).clone(),
            other => other.clone(),
        };
        column.default = Some(Writer::new(context, &[]).default(&plain, to));
    }
    let is_changed = table.work.values.iter().any(|(column, _)| *column == position);
    match widening::cost(context, &catalog, &table.relation, position, old, &value) {
        Cost::Nothing if !is_changed => {}
        Cost::Checks if !is_changed => table.work.validate = true,
        _ => {
            table.work.rewrite = true;
            table.work.values.push((position, value));
        }
    }
    Ok(())
}
