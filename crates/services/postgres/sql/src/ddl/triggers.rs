//! Triggers: CREATE, ALTER and DROP.

use std::sync::Arc;

use sql_rows::limits::STAGES_LEVEL;
use sql_syntax::definition::{CreateTrigger, Event, Timing, Triggers};
use sql_syntax::tree::{Expr, ExprKind, Ident, Name, Step};
use sql_syntax::visit::{Flow, NodeMut};
use sql_types::error::{Error, SqlState, state};

use super::{find_in, require_level_6, skipping};
use crate::access::Privileges;
use crate::bind::definitions::{Site, stored_expression};
use crate::bind::{column_of, trigger_condition};
use crate::catalog::Link;
use crate::catalog::routine::TriggerConstraint;
use crate::catalog::{
    Catalog, ConstraintKind, Deferral, Relation, RelationKind, Trigger, TriggerEvent,
};
use crate::context::Context;
use crate::names::{self, folded};
use crate::outcome::{Result, refuse};
use crate::partitions::referring;
use crate::plpgsql::builtin_triggers::{SUPPRESS_UPDATES, SUPPRESS_UPDATES_LEVEL};
use crate::write::named_columns;

const INVALID_DEFINITION: SqlState = SqlState("42P17");

pub(super) fn create(context: &mut Context, create: &CreateTrigger) -> Result<()> {
    let table = super::find_table(context, &create.table)?;
    refuse_wrong_tables(&table, create)?;
    refuse_other_kind(&table, create)?;
    let (schema, plain) = names::qualified(&create.function)?;
    let found = context.routines(schema.as_deref(), &plain)?;
    let shown = names::parts(&create.function).join(".");
    let function = found.into_iter().find(|one| one.inputs().next().is_none());
    let builtin = || crate::plpgsql::builtin_triggers::named(schema.as_deref(), &plain);
    let Some(function) = function.or_else(builtin) else {
        let message = format!("function {shown}() does not exist");
        return refuse(state::UNDEFINED_FUNCTION, message);
    };
    if function.oid == SUPPRESS_UPDATES {
        super::require_level(context, SUPPRESS_UPDATES_LEVEL, &function.name)?;
    }
    context.require_on_schema(Privileges::USAGE, function.schema)?;
    context.require(Privileges::EXECUTE, function.securable())?;
    if !function.is_trigger() {
        let message = format!("function {shown} must return type trigger");
        return refuse(INVALID_DEFINITION, message);
    }
    if create.per_row && create.events.contains(&Event::Truncate) {
        let message = "TRUNCATE FOR EACH ROW triggers are not supported";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let columns = create.columns.iter().map(|name| column_of(&table, &folded(name)));
    let columns = columns.collect::<Result<Vec<usize>>>()?;
    let condition = condition(context, &table, create)?;
    let name = folded(&create.name);
    let owner = context.owner_of_new_code()?;
    if create.timing.is_some() {
        require_level_6(context, "a constraint trigger")?;
    }
    if table.partitioning.is_some() && (create.old_table.is_some() || create.new_table.is_some()) {
        require_level_6(context, "a transition table of a partitioned table")?;
    }
    context.change_catalog(|context, catalog| {
        let mut table = (*find_in(catalog, context, &create.table)?).clone();
        let replaced = remove_replaced(&mut table, create)?;
        let oid = replaced.unwrap_or_else(|| catalog.take_oid_in(table.schema));
        let constraint = constraint(context, catalog, &table, create)?;
        table.triggers.push(Trigger {
            oid,
            name,
            owner,
            function: function.oid,
            is_before: create.is_before,
            is_instead: create.is_instead,
            per_row: create.per_row,
            events: create.events.iter().copied().map(event_of).collect(),
            columns,
            condition,
            arguments: create.arguments.clone(),
            old_table: create.old_table.as_ref().map(folded),
            new_table: create.new_table.as_ref().map(folded),
            constraint,
            disabled: false,
            comment: None,
        });
        catalog.put_relation(table);
        Ok(())
    })
}

fn event_of(event: Event) -> TriggerEvent {
    match event {
        Event::Insert => TriggerEvent::Insert,
        Event::Delete => TriggerEvent::Delete,
        Event::Update => TriggerEvent::Update,
        Event::Truncate => TriggerEvent::Truncate,
    }
}

/// Returns the number of the trigger that OR REPLACE removes.
fn remove_replaced(table: &mut Relation, create: &CreateTrigger) -> Result<Option<u32>> {
    let name = folded(&create.name);
    let Some(place) = table.triggers.iter().position(|one| one.name == name) else {
        return Ok(None);
    };
    let fault = match (create.replaces, table.triggers[place].constraint) {
        (false, _) => "already exists",
        (true, Some(_)) => "is a constraint trigger",
        (true, None) => return Ok(Some(table.triggers.remove(place).oid)),
    };
    let message = format!("trigger \"{name}\" for relation \"{}\" {fault}", table.name);
    refuse(state::DUPLICATE_OBJECT, message)
}

fn constraint(
    context: &Context,
    catalog: &mut Catalog,
    table: &Relation,
    create: &CreateTrigger,
) -> Result<Option<TriggerConstraint>> {
    let Some(Timing { deferrable, deferred }) = create.timing else { return Ok(None) };
    let deferral = Deferral { deferrable, deferred };
    let referenced = create.referenced.as_ref().map(|name| find_in(catalog, context, name));
    let referenced = referenced.transpose()?;
    if let Some(referenced) = &referenced {
        super::constraints::refuse_mixed(table, referenced)?;
    }
    let referenced = referenced.map(|other| other.oid);
    Ok(Some(TriggerConstraint { oid: catalog.take_oid_in(table.schema), deferral, referenced }))
}

/// Drops the constraint triggers that name a table after FROM.
pub(super) fn drop_referencing(catalog: &mut Catalog, dropped: u32) {
    let names_it = |one: &Trigger| one.constraint.is_some_and(|it| it.referenced == Some(dropped));
    let tables = catalog.relations.with(Link::RefersTo(dropped));
    let tables = tables.filter(|table| table.triggers.iter().any(names_it));
    for mut table in tables.map(|table| Relation::clone(table)).collect::<Vec<_>>() {
        table.triggers.retain(|trigger| !names_it(trigger));
        catalog.put_relation(table);
    }
}

/// Refuses triggers that a table or view cannot have.
fn refuse_other_kind(table: &Relation, create: &CreateTrigger) -> Result<()> {
    let name = &table.name;
    let wrong = |message: String, detail: &str| {
        Err(Error::new(state::WRONG_OBJECT_TYPE, message).detail(detail).into())
    };
    match (table.kind, create.is_instead) {
        (RelationKind::Table, false) => Ok(()),
        (RelationKind::Table, true) => {
            wrong(format!("\"{name}\" is a table"), "Tables cannot have INSTEAD OF triggers.")
        }
        (RelationKind::View, true) if create.per_row => Ok(()),
        (RelationKind::View, true) => {
            refuse(state::FEATURE_NOT_SUPPORTED, "INSTEAD OF triggers must be FOR EACH ROW")
        }
        (RelationKind::View, false) if create.per_row => wrong(
            format!("\"{name}\" is a view"),
            "Views cannot have row-level BEFORE or AFTER triggers.",
        ),
        (RelationKind::View, false) => {
            Err(Error::unsupported("A trigger for each statement on a view").into())
        }
        _ => refuse(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")),
    }
}

/// Refuses names for changed rows that the trigger cannot have.
fn refuse_wrong_tables(table: &Relation, create: &CreateTrigger) -> Result<()> {
    let (old, new) = (create.old_table.as_ref(), create.new_table.as_ref());
    if old.is_none() && new.is_none() {
        return Ok(());
    }
    let never = |event: Event| !create.events.contains(&event);
    let without_update = never(Event::Update);
    if table.is_view() {
        let message = format!("\"{}\" is a view", table.name);
        let detail = "Triggers on views cannot have transition tables.";
        return Err(Error::new(state::WRONG_OBJECT_TYPE, message).detail(detail).into());
    }
    let is_child = table.partition.is_some() || !table.parents.is_empty();
    if create.per_row && (is_child || table.partitioning.is_some()) {
        let what = "A row trigger with transition tables on a partitioned or child table";
        return Err(Error::unsupported(what).into());
    }
    let (code, message) = if create.is_before {
        (INVALID_DEFINITION, "transition table name can only be specified for an AFTER trigger")
    } else if !never(Event::Truncate) {
        let message = "TRUNCATE triggers with transition tables are not supported";
        (state::FEATURE_NOT_SUPPORTED, message)
    } else if create.events.len() > 1 {
        let message = "transition tables cannot be specified for triggers with more than one event";
        (state::FEATURE_NOT_SUPPORTED, message)
    } else if !create.columns.is_empty() {
        let message = "transition tables cannot be specified for triggers with column lists";
        (state::FEATURE_NOT_SUPPORTED, message)
    } else if new.is_some() && never(Event::Insert) && without_update {
        (INVALID_DEFINITION, "NEW TABLE can only be specified for an INSERT or UPDATE trigger")
    } else if old.is_some() && never(Event::Delete) && without_update {
        (INVALID_DEFINITION, "OLD TABLE can only be specified for a DELETE or UPDATE trigger")
    } else if old.map(folded) == new.map(folded) {
        (INVALID_DEFINITION, "OLD TABLE name and NEW TABLE name cannot be the same")
    } else {
        return Ok(());
    };
    refuse(code, message)
}

/// Checks WHEN, and returns the text that is stored.
fn condition(
    context: &mut Context,
    table: &Relation,
    create: &CreateTrigger,
) -> Result<Option<String>> {
    let Some(condition) = &create.condition else { return Ok(None) };
    let condition = &with_plain_columns(condition.clone());
    let columns = named_columns(table);
    let bound = trigger_condition(context, condition, &columns)?;
    let used = bound.columns();
    let refers = |old: bool| used.iter().any(|column| (*column < columns.len()) == old);
    let is_for = |event: Event| create.events.contains(&event);
    let message = if !create.per_row && !used.is_empty() {
        "statement trigger's WHEN condition cannot reference column values"
    } else if is_for(Event::Insert) && refers(true) {
        "INSERT trigger's WHEN condition cannot reference OLD values"
    } else if is_for(Event::Delete) && refers(false) {
        "DELETE trigger's WHEN condition cannot reference NEW values"
    } else {
        return stored_expression(context, Site::Trigger(table), condition).map(Some);
    };
    refuse(INVALID_DEFINITION, message)
}

/// Writes `(new).a` as `new.a`, which is the form that follows a rename of the column.
fn with_plain_columns(mut condition: Expr) -> Expr {
    NodeMut::Expr(&mut condition).walk(&mut |node| {
        if let NodeMut::Expr(expr) = node
            && let ExprKind::Indirection { base, steps } = &mut expr.kind
            && let ExprKind::Column(name) = &mut base.kind
            && matches!(name.parts()[..], ["old" | "new"])
            && let Some(Step::Field(field)) = steps.first()
        {
            name.0.push(field.clone());
            steps.remove(0);
            if steps.is_empty() {
                expr.kind = base.kind.clone();
            }
        }
        Flow::Descend
    });
    condition
}

pub(super) fn drop(
    context: &mut Context,
    name: &Ident,
    table: &Name,
    if_exists: bool,
) -> Result<()> {
    let name = folded(name);
    context.change_catalog(|context, catalog| {
        let relation = match find_in(catalog, context, table) {
            Ok(relation) => relation,
            Err(crate::outcome::Fail::Error(error)) if if_exists => {
                skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
                return Ok(());
            }
            Err(fail) => return Err(fail),
        };
        let mut relation = (*relation).clone();
        let Some(place) = relation.triggers.iter().position(|trigger| trigger.name == name) else {
            let message = missing(&name, &relation);
            if if_exists {
                let message = message.replace("for table", "for relation");
                skipping(context, state::SUCCESS, message + ", skipping");
                return Ok(());
            }
            return refuse(state::UNDEFINED_OBJECT, message);
        };
        relation.triggers.remove(place);
        catalog.put_relation(relation);
        Ok(())
    })
}

fn missing(name: &str, table: &Relation) -> String {
    format!("trigger \"{name}\" for table \"{}\" does not exist", table.name)
}

pub(super) fn rename(context: &mut Context, name: &Ident, table: &Name, new: &Ident) -> Result<()> {
    let new = folded(new);
    change(context, name, table, |table, place| {
        if table.triggers.iter().any(|trigger| trigger.name == new) {
            let message =
                format!("trigger \"{new}\" for relation \"{}\" already exists", table.name);
            return refuse(state::DUPLICATE_OBJECT, message);
        }
        table.triggers[place].name = new;
        Ok(())
    })
}

pub(super) fn comment(
    context: &mut Context,
    name: &Ident,
    table: &Name,
    comment: Option<String>,
) -> Result<()> {
    change(context, name, table, |table, place| {
        table.triggers[place].comment = comment;
        Ok(())
    })
}

fn change(
    context: &mut Context,
    name: &Ident,
    table: &Name,
    change: impl FnOnce(&mut Relation, usize) -> Result<()>,
) -> Result<()> {
    let name = folded(name);
    context.change_catalog(|context, catalog| {
        let mut table = (*find_in(catalog, context, table)?).clone();
        let found = table.triggers.iter().position(|trigger| trigger.name == name);
        let message = missing(&name, &table);
        let place = found.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
        change(&mut table, place)?;
        catalog.put_relation(table);
        Ok(())
    })
}

/// ENABLE and DISABLE TRIGGER, for one or for all.
pub(super) fn switch(table: &mut Relation, triggers: &Triggers, disabled: bool) -> Result<()> {
    let name = if let Triggers::Named(name) = triggers { Some(folded(name)) } else { None };
    if let Some(name) = &name
        && table.triggers.iter().all(|one| one.name != *name)
    {
        return refuse(state::UNDEFINED_OBJECT, missing(name, table));
    }
    let meant = table.triggers.iter_mut().filter(|one| name.iter().all(|name| one.name == *name));
    meant.for_each(|trigger| trigger.disabled = disabled);
    Ok(())
}

/// The same for foreign keys, which are triggers in PostgreSQL: ALL includes those of the table,
/// and those that refer to it.
pub(super) fn switch_references(
    context: &mut Context,
    catalog: &Catalog,
    table: &mut Relation,
    triggers: &Triggers,
    disabled: bool,
) -> Result<()> {
    if !matches!(triggers, Triggers::All) {
        return Ok(());
    }
    let is_key =
        |one: &crate::catalog::Constraint| matches!(one.kind, ConstraintKind::ForeignKey(_));
    let has_keys = table.constraints.iter().any(is_key) || !referring(catalog, table).is_empty();
    if has_keys && !context.principal()?.administers() {
        let message = "permission denied: foreign keys are system triggers";
        return refuse(state::INSUFFICIENT_PRIVILEGE, message);
    }
    table.disabled_references.clear();
    // Members below that level would go on checking them.
    if disabled && context.transaction()?.feature_level() >= STAGES_LEVEL {
        let referring = referring(catalog, table);
        let all = table.constraints.iter().chain(referring.iter().map(|(_, key)| key));
        let keys = all.filter(|one| is_key(one));
        table.disabled_references = keys.map(|key| key.oid).collect();
    }
    Ok(())
}

/// Triggers that run a function, with their tables.
pub(super) fn running(catalog: &Catalog, function: u32) -> Vec<(Arc<Relation>, String)> {
    let mut found = Vec::new();
    for table in catalog.relations.with(Link::Runs(function)) {
        let triggers = table.triggers.iter().filter(|trigger| trigger.function == function);
        found.extend(triggers.map(|trigger| (table.clone(), trigger.name.clone())));
    }
    found
}
