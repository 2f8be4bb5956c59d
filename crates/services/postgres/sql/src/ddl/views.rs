//! CREATE VIEW, and the options and columns of views.

pub(super) mod materialized;

use sql_syntax::definition::{CreateView, StorageParameter};
use sql_syntax::tree::Ident;
use sql_types::error::{Error, state};
use sql_types::value::data_type::element_of;
use sql_types::value::text_form::read_bool;

use super::any_target;
use crate::access::Privileges;
use crate::bind::definitions::{relations_of_view, stored_query};
use crate::bind::{Binder, refuse_wrong_check};
use crate::catalog::temporary;
use crate::catalog::{Catalog, Column, Relation, RelationKind};
use crate::context::Context;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};
use crate::plan::OutputColumn;

pub(super) fn create_view(context: &mut Context, create: &CreateView) -> Result<()> {
    let bound =
        context.describing(|context| Binder::of_kept(context).settled_query(&create.query))?;
    let query = stored_query(context, &create.query)?;
    let is_temporary = create.is_temporary || reads_temporary(context, create, &query)?;
    context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, &create.name, is_temporary)?;
        let existing = catalog.relation_in(schema, &name).cloned();
        let replaces = existing
            .as_ref()
            .is_some_and(|known| create.replaces && known.kind == RelationKind::View);
        if catalog.is_taken(schema, &name) && !replaces {
            return refuse(state::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"));
        }
        let columns = columns_of_query(context, &create.columns, &bound.columns)?;
        if let Some(known) = &existing {
            refuse_other_columns(context, known, &columns)?;
        }
        let new = |catalog: &mut Catalog| {
            let oid = catalog.take_oid_in(schema);
            Relation::new(oid, schema, name, RelationKind::View)
        };
        let mut known = existing.map_or_else(|| new(catalog), |known| (*known).clone());
        if replaces {
            context.require_on_schema(Privileges::CREATE, schema)?;
            take_over(context, &mut known)?;
        }
        let options = view_options(&create.parameters)?;
        let view = Relation { columns, query: Some(query), options, ..known };
        refuse_wrong_check(&view)?;
        catalog.put_relation(view);
        Ok(())
    })
}

/// A changed view must not read with the privileges of an owner that its author lacks.
fn take_over(context: &mut Context, view: &mut Relation) -> Result<()> {
    context.require_owner(view.securable())?;
    let principal = context.principal()?;
    if !principal.owns(&view.access) && context.stores_access()? {
        view.access.set_owner(&principal.name);
    }
    Ok(())
}

/// SET and RESET of a view's options.
pub(super) fn set_view_options(
    context: &mut Context,
    view: &mut Relation,
    removed: &[StorageParameter],
    added: &[StorageParameter],
) -> Result<()> {
    take_over(context, view)?;
    let is_named = |known: &str, name: &str| known.split('=').next() == Some(name);
    view.options.retain(|known| !removed.iter().any(|one| is_named(known, &one.name)));
    view.options.extend(view_options(added)?);
    refuse_wrong_check(view)
}

/// A view that reads temporary relations is one itself.
fn reads_temporary(context: &mut Context, create: &CreateView, query: &str) -> Result<bool> {
    if context.temporary_rows.is_empty() && !context.has_writes() {
        return Ok(false);
    }
    let name = parts(&create.name).pop().unwrap_or_default();
    let mut view = Relation::new(0, 0, name, RelationKind::View);
    view.query = Some(query.to_owned());
    let reads = relations_of_view(context, &view)?.into_iter().any(temporary::is_number);
    if reads {
        let message = format!("view \"{}\" will be a temporary view", view.name);
        context.notice("NOTICE", Error::new(state::SUCCESS, message));
    }
    Ok(reads)
}

/// The columns of a query, of which the first ones get other names.
pub(super) fn columns_of_query(
    context: &mut Context,
    names: &[Ident],
    outputs: &[OutputColumn],
) -> Result<Vec<Column>> {
    if names.len() > outputs.len() {
        return refuse(state::SYNTAX_ERROR, "too many column names were specified");
    }
    let mut names = names.iter().map(folded);
    let has_arrays = context.transaction()?.feature_level() >= super::DOMAIN_TYPES_LEVEL;
    let column = |output: &OutputColumn| {
        let domain = output.data_type.domain().filter(|it| has_arrays || element_of(*it).is_none());
        let data_type = output.data_type.in_domain(domain);
        Column::new(names.next().unwrap_or_else(|| output.name.clone()), data_type)
    };
    let columns: Vec<Column> = outputs.iter().map(column).collect();
    refuse_equal_names(&columns)?;
    Ok(columns)
}

pub(super) fn refuse_equal_names(columns: &[Column]) -> Result<()> {
    for (position, Column { name, .. }) in columns.iter().enumerate() {
        if columns[..position].iter().any(|other| other.name == *name) {
            let message = format!("column \"{name}\" specified more than once");
            return refuse(state::DUPLICATE_COLUMN, message);
        }
    }
    Ok(())
}

/// A view that is replaced keeps its columns, and may get more.
fn refuse_other_columns(context: &Context, view: &Relation, columns: &[Column]) -> Result<()> {
    if columns.len() < view.columns.len() {
        return refuse(state::INVALID_TABLE_DEFINITION, "cannot drop columns from view");
    }
    for (old, new) in view.columns.iter().zip(columns) {
        if old.name != new.name {
            let (old, new) = (&old.name, &new.name);
            let message = format!("cannot change name of view column \"{old}\" to \"{new}\"");
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
        // Other views and functions were bound for the old type. Earlier releases did not always
        // store a modifier.
        let [from, to] = [old, new].map(|column| column.data_type.settled());
        let has_modifiers = from.modifier >= 0 && to.modifier >= 0;
        if from.oid != to.oid || (has_modifiers && from.modifier != to.modifier) {
            let path = &context.settings.search_path;
            let [from, to] = [from, to].map(|kind| context.known_catalog.shown_type(kind, path));
            let name = &old.name;
            let message =
                format!("cannot change data type of view column \"{name}\" from {from} to {to}");
            return refuse(state::INVALID_TABLE_DEFINITION, message);
        }
    }
    Ok(())
}

/// The options of WITH or SET. They decide about privileges, so none may be misread or ignored.
fn view_options(parameters: &[StorageParameter]) -> Result<Vec<String>> {
    let checked = |parameter: &StorageParameter| {
        let (name, value) = (parameter.name.as_str(), parameter.value.to_lowercase());
        let message = match name {
            "security_barrier" | "security_invoker" => match read_bool(&value) {
                Some(is_on) => {
                    let is_usual = ["true", "on", "false", "off"].contains(&value.as_str());
                    let value = if is_usual { value } else { is_on.to_string() };
                    return Ok(format!("{name}={value}"));
                }
                None => format!("invalid value for boolean option \"{name}\": {value}"),
            },
            // `refuse_wrong_check` looks at its value.
            "check_option" => return Ok(format!("{name}={value}")),
            _ => format!("unrecognized parameter \"{name}\""),
        };
        refuse(state::INVALID_PARAMETER_VALUE, message)
    };
    parameters.iter().map(checked).collect()
}
