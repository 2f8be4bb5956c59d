//! ALTER TABLE.

mod applicable;
pub(super) mod identity;
pub(super) mod partition_rules;
mod passes;
mod retyped_calls;
pub(super) mod retyped_keys;
pub(super) mod widening;

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_syntax::definition::{
    AlterTable, ColumnChange, ColumnDef, IdentityChange, IndexChange, ObjectKind, TableChange,
};
use sql_syntax::tree::{self as ast, Ident, Name};
use sql_types::error::{Error, state};
use sql_types::identifier::quoted;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, is_integer};

use self::widening::Cost;
use super::constraints::{self, Table};
use super::indexes::index_build::Fill;
use super::inheritance::{children, parents};
use super::rebuild::{self, Work};
use super::{
    access, collations, create_table, drops, inheritance, partitions, proofs, skipping, triggers,
    views, whole_rows,
};
use crate::bind::definitions::{retyped_default, views_of_column};
use crate::bind::{Binder, Typed, column_of};
use crate::catalog::stored_text::{mentions, mentions_in};
use crate::catalog::{Catalog, ConstraintKind, Relation, Trigger, differences};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::functions::domain::has_rules;
use crate::names::{folded, qualified};
use crate::outcome::{Fail, Result, refuse};
use crate::plan::Expr;
use crate::write::{encode_at_level, keep_checksums, named_columns};

pub(super) fn run(context: &mut Context, alter: &AlterTable) -> Result<()> {
    if matches!(alter.kind, ObjectKind::Table | ObjectKind::Index)
        && matches!(alter.changes[..], [] | [TableChange::Rename(_)])
        && super::is_index(context, &alter.name)?
    {
        let [TableChange::Rename(new)] = &alter.changes[..] else { return Ok(()) };
        let change = IndexChange::Rename(Ident::new(qualified(new)?.1));
        return constraints::alter_index::run(context, &alter.name, false, &change);
    }
    let Some(table) = find(context, alter)? else { return Ok(()) };
    match &alter.changes[..] {
        [TableChange::Attach { partition, bound }] => {
            return partitions::attach(context, &alter.name, partition, bound);
        }
        [TableChange::Detach { partition, .. }] => {
            return partitions::detach(context, &alter.name, partition);
        }
        _ => {}
    }
    // An identity ends before its column changes, and gets its options afterwards.
    let (mut changes, mut later) = (Vec::new(), Vec::new());
    let ordered = passes::in_order(&table, &alter.changes);
    for change in &ordered {
        match &**change {
            TableChange::AlterIdentity { column, change: drop @ IdentityChange::Drop { .. } } => {
                identity::alter(context, &alter.name, column, drop)?;
            }
            TableChange::AlterIdentity { column, change } => later.push((column, change)),
            other => changes.push(other),
        }
    }
    match table.has_children {
        _ if changes.is_empty() => {}
        true => run_with_children(context, alter, &changes)?,
        false => run_with_partitions(context, alter, &changes)?,
    }
    let mut later = later.into_iter();
    later.try_for_each(|(column, change)| identity::alter(context, &alter.name, column, change))
}

/// `None` if IF EXISTS skips the statement.
fn find(context: &mut Context, alter: &AlterTable) -> Result<Option<Arc<Relation>>> {
    let relation = match super::find_table(context, &alter.name) {
        Err(Fail::Error(error)) if alter.if_exists && drops::is_missing(&error) => {
            let (_, name) = qualified(&alter.name)?;
            let message = format!("relation \"{name}\" does not exist, skipping");
            skipping(context, state::SUCCESS, message);
            return Ok(None);
        }
        found => found?,
    };
    let fits = match alter.kind {
        ObjectKind::View | ObjectKind::MaterializedView => relation.is_view(),
        ObjectKind::Sequence => relation.sequence.is_some(),
        _ => true,
    };
    if !fits {
        let message = format!("\"{}\" is not a {}", relation.name, alter.kind.noun());
        return refuse(state::WRONG_OBJECT_TYPE, message);
    }
    Ok(Some(relation))
}

fn run_with_partitions(
    context: &mut Context,
    alter: &AlterTable,
    changes: &[&TableChange],
) -> Result<()> {
    let table = super::find_table(context, &alter.name)?;
    let catalog = context.catalog()?;
    // The parts of a key go with it, also under ONLY.
    let drops_keys = changes.iter().all(|change| partition_rules::drops_key(&table, change));
    let only = alter.only && !drops_keys;
    if only && catalog.partitions_of(table.oid).next().is_some() {
        let check = |change: &&TableChange| {
            partition_rules::check_only_with_partitions(&catalog, &table, change)
        };
        changes.iter().try_for_each(check)?;
    }
    change_own(context, &table, changes)?;
    if table.partitioning.is_some() && !only {
        inheritance::follow(context, &table, changes, Fill::Now)?;
    }
    retyped_keys::prove(context, &table, changes)
}

/// The children follow each change before the next one is made.
fn run_with_children(
    context: &mut Context,
    alter: &AlterTable,
    changes: &[&TableChange],
) -> Result<()> {
    let mut retyped: Vec<String> = Vec::new();
    for &change in changes {
        if let TableChange::AlterColumn { name, change: ColumnChange::SetType { using, .. } } =
            change
        {
            if using.iter().any(|using| retyped.iter().any(|column| mentions_in(using, column))) {
                let what = "USING with a column that the same statement retypes in a parent table";
                return Err(Error::unsupported(what).into());
            }
            retyped.push(folded(name));
        }
        let before = super::find_table(context, &alter.name)?;
        change_own(context, &before, &[change])?;
        match alter.only {
            true => children::stay(context, &before, change)?,
            false => children::follow(context, &before, change)?,
        }
        retyped_keys::prove(context, &before, &[change])?;
    }
    Ok(())
}

/// Changes one table, without its partitions or children.
fn change_own(context: &mut Context, before: &Relation, changes: &[&TableChange]) -> Result<()> {
    change_table(context, before, |context, catalog, table| {
        for change in changes {
            partition_rules::check_partition(catalog, &table.relation, change)?;
            children::check_child(catalog, &table.relation, change, &BTreeSet::new())?;
            let has_new_sequence =
                differences(&context.known_catalog.relations, &catalog.relations)
                    .iter()
                    .any(|relation| relation.old.is_none());
            match has_new_sequence {
                true => create_table::binding_in(context, catalog.clone(), |context| {
                    operate(context, catalog, table, change)
                })?,
                false => operate(context, catalog, table, change)?,
            }
        }
        Ok(())
    })
}

/// Changes a table's descriptor, and has its rows follow.
pub(super) fn change_table(
    context: &mut Context,
    before: &Relation,
    change: impl FnOnce(&mut Context, &mut Catalog, &mut Table) -> Result<()>,
) -> Result<()> {
    let mut table = Table { relation: before.clone(), work: Work::default() };
    context.change_catalog(|context, catalog| {
        change(context, catalog, &mut table)?;
        whole_rows::follow_columns(before, &mut table)?;
        keep_checksums(before, &mut table.relation, context)?;
        if table.work.rewrite {
            rebuild::new_storages(context, catalog, &mut table.relation)?;
        }
        catalog.put_relation(table.relation.clone());
        if before.parents != table.relation.parents {
            catalog.renew_parents(&[&before.parents[..], &table.relation.parents].concat());
        }
        Ok(())
    })?;
    rebuild::finish(context, before, &table.work)
}

pub(super) fn operate(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    change: &TableChange,
) -> Result<()> {
    let relation = &mut table.relation;
    applicable::check(relation, change)?;
    match change {
        TableChange::AddConstraint(added) => constraints::add(context, catalog, table, added),
        TableChange::AddColumn { column, if_not_exists } => {
            add_column(context, catalog, table, column, *if_not_exists)
        }
        TableChange::DropColumn { name, if_exists, cascade } => {
            drop_column(context, catalog, table, &folded(name), *if_exists, *cascade)
        }
        TableChange::DropConstraint { name, if_exists, cascade } => {
            drop_constraint(context, catalog, table, &folded(name), *if_exists, *cascade)
        }
        TableChange::RenameColumn { name, to } => rename_column(relation, name, to),
        TableChange::Rename(name) => rename_table(catalog, relation, name),
        TableChange::RenameConstraint { name, to } => {
            rename_constraint(relation, &folded(name), folded(to))
        }
        TableChange::AlterColumn { name, change } => {
            alter_column(context, catalog, table, &folded(name), change)
        }
        TableChange::AlterConstraint { name, timing } => {
            constraints::deferral::alter(relation, &folded(name), *timing)
        }
        TableChange::ValidateConstraint(name) => validate(table, &folded(name)),
        TableChange::Inherit(parent) => parents::inherit(context, catalog, table, parent),
        TableChange::NoInherit(parent) => parents::disinherit(context, catalog, relation, parent),
        TableChange::SwitchTriggers { triggers: named, disabled } => {
            triggers::switch(relation, named, *disabled)?;
            triggers::switch_references(context, catalog, relation, named, *disabled)
        }
        TableChange::ReplicaIdentity(identity) => {
            super::publications::set_identity(context, relation, identity)
        }
        TableChange::Owner(role) => access::set_table_owner(context, catalog, relation, role),
        TableChange::SetParameters(given) if relation.is_view() => {
            views::set_view_options(context, relation, given, given)
        }
        TableChange::ResetParameters(given) if relation.is_view() => {
            views::set_view_options(context, relation, given, &[])
        }
        // Those of tables have no effect.
        TableChange::SetParameters(_) | TableChange::ResetParameters(_) => Ok(()),
        TableChange::EnableRowSecurity(_) | TableChange::ForceRowSecurity(_) => {
            access::switch_row_security(context, catalog, relation, change)
        }
        TableChange::AlterIdentity { .. }
        | TableChange::Attach { .. }
        | TableChange::Detach { .. } => unreachable!("these are changes of their own"),
    }
}

fn rename_table(catalog: &Catalog, relation: &mut Relation, name: &Name) -> Result<()> {
    let (schema, name) = qualified(name)?;
    if schema.is_some_and(|schema| catalog.schema_named(&schema) != Some(relation.schema)) {
        let message = "RENAME TO another schema is not valid in PostgreSQL";
        return Err(Error::new(state::SYNTAX_ERROR, message).hint("Use SET SCHEMA.").into());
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
    let mut later = create_table::SecondPass::default();
    create_table::add_column(context, catalog, &mut table.relation, definition, &mut later)?;
    later.bind_values(context, &mut table.relation)?;
    fill_column(context, catalog, table, position)?;
    constraints::add_all(context, catalog, table, later.constraints)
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
    table.work.validate |= has_rules(catalog, column.declared_type());
    let default =
        column.default.as_ref().or_else(|| domains().find_map(|one| one.default.as_ref()));
    if let Some(default) = default.filter(|_| !column.generated) {
        // The default may name the sequence that was just made for it.
        let mut value = create_table::binding_in(context, catalog.clone(), |context| {
            let mut binder = Binder::of_kept(context);
            let typed = binder.stored_value(table.relation.schema, default)?;
            binder.assigned(typed, &column)
        })?;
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
            encode_at_level(&value, context.transaction()?.feature_level(), &mut stored);
            table.relation.columns[position].missing = Some(stored);
            // Another change of the statement may write all rows again.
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
    relation.constraints.retain(|constraint| match &constraint.kind {
        ConstraintKind::Check(check) => !check.columns.contains(&position),
        ConstraintKind::ForeignKey(key) => !key.columns.contains(&position),
    });
    drops::settle_references(context, catalog, relation, &indexes, cascade, &what)?;
    drop_indexes(context, table, &indexes)?;
    let relation = &mut table.relation;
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
    drops::settle_references(context, catalog, relation, &[oid], cascade, &what)?;
    drop_indexes(context, table, &[oid])
}

pub(super) fn rename_column(relation: &mut Relation, old: &Ident, new: &Ident) -> Result<()> {
    let (old, new) = (folded(old), folded(new));
    let position = column_of(relation, &old)?;
    if relation.column_named(&new).is_some() {
        let message = format!("column \"{new}\" of relation \"{}\" already exists", relation.name);
        return refuse(state::DUPLICATE_COLUMN, message);
    }
    // Earlier releases have stored this form, which no rename reaches.
    let fields = ["old", "new"].map(|row| format!("({row}).{}", quoted(&old)));
    let continues_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
    let has_field = |text: &String| {
        let mut rests = fields.iter().flat_map(|field| text.split(field.as_str()).skip(1));
        rests.any(|rest| !rest.starts_with(continues_name))
    };
    if let Some(trigger) = relation.triggers.iter().find(|it| it.condition.iter().any(has_field)) {
        let what = format!("Renaming a field in the condition of trigger \"{}\"", trigger.name);
        return Err(Error::unsupported(what).hint("Create the trigger again first.").into());
    }
    relation.columns[position].name = new;
    Ok(())
}

pub(super) fn alter_column(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Table,
    name: &str,
    change: &ColumnChange,
) -> Result<()> {
    let position = column_of(&table.relation, name)?;
    let relation = &mut table.relation;
    match change {
        ColumnChange::SetNotNull => {
            // Whatever else the statement adds or writes again is proved by itself.
            table.work.validate |= !proofs::has_no_nulls(context, relation, position)?;
            relation.columns[position].not_null = true;
        }
        ColumnChange::DropNotNull => {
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
        ColumnChange::SetDefault(value) => {
            let text = create_table::default_text(context, &relation.columns[position], value)?;
            relation.columns[position].default = Some(text);
        }
        ColumnChange::DropDefault => relation.columns[position].default = None,
        ColumnChange::SetExpression(_) | ColumnChange::DropExpression { .. } => {
            change_expression(context, table, position, change)?;
        }
        ColumnChange::SetType { data_type: kind, using } => {
            let (kind, domain) = super::declared_type(context, kind)?;
            create_table::refuse_unstorable(context, &relation.columns[position].name, kind)?;
            let before = relation.clone();
            set_type(context, table, position, kind, using.as_ref())?;
            retyped_calls::resolve(context, &mut table.relation)?;
            identity::follow_type(catalog, &table.relation, position);
            // The rules of a new domain have to be proved for all rows.
            let (old, new) = (before.columns[position].declared_type(), kind.in_domain(domain));
            table.work.validate |=
                old.declared_oid() != new.declared_oid() && has_rules(catalog, new);
            super::immutable::keep_indexes(context, &before, &table.relation)?;
            table.relation.columns[position].domain = domain;
        }
        ColumnChange::AddIdentity(identity) => {
            table.work.validate |= !relation.columns[position].not_null;
            create_table::make_identity(context, catalog, relation, position, identity)?;
        }
    }
    Ok(())
}

/// SET EXPRESSION and DROP EXPRESSION.
fn change_expression(
    context: &mut Context,
    table: &mut Table,
    position: usize,
    change: &ColumnChange,
) -> Result<()> {
    let column = &mut table.relation.columns[position];
    if !column.generated {
        let (column, table) = (&column.name, &table.relation.name);
        let stored = if matches!(change, ColumnChange::SetExpression(_)) { "" } else { "stored " };
        let message = format!(
            "column \"{column}\" of relation \"{table}\" is not a {stored}generated column"
        );
        if !matches!(change, ColumnChange::DropExpression { if_exists: true }) {
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        skipping(context, state::SUCCESS, message + ", skipping");
        return Ok(());
    }
    let ColumnChange::SetExpression(value) = change else {
        (column.generated, column.default) = (false, None);
        return Ok(());
    };
    table.work.rewrite = true;
    create_table::make_generated(context, &mut table.relation, position, value)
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
    // All new values are computed from the row as it was before the statement.
    let columns =
        named_columns(catalog.relation(table.relation.oid).map_or(&table.relation, |it| it));
    let (name, from) = (table.relation.columns[position].name.clone(), old);
    if columns.get(position).is_none_or(|(_, first)| *first != old) {
        let message = format!("cannot alter type of column \"{name}\" twice");
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let value = match using {
        Some(using) => crate::bind::bind_over(context, using, &columns, to)?,
        None => {
            if strictness(from.oid, to.oid).is_none_or(|how| how == Strictness::Explicit) {
                let shown = context.type_name(to);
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
    collations::collated::follow_type(&mut table.relation, position, to);
    table.relation.columns[position].data_type = to;
    let column = &table.relation.columns[position];
    if let Some(default) = &column.default
        && !column.generated
        && column.identity.is_none()
        && !default.starts_with("nextval(")
    {
        let retyped = retyped_default(context, &table.relation, default, to)?;
        table.relation.columns[position].default = Some(retyped);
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
