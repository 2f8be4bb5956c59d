//! Materialized views: tables that a query fills, and that REFRESH fills again.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sqlparser::ast::{CreateView, RefreshMaterializedView};

use super::create_table::{fill, storage_options};
use super::{any_target, rebuild, skipping};
use crate::bind::{Binder, view_text};
use crate::catalog::stored_text::printed;
use crate::catalog::{Column, Relation, RelationKind};
use crate::context::Context;
use crate::names::folded;
use crate::outcome::{Result, refuse};

/// Returns the command tag.
pub(super) fn create(
    context: &mut Context,
    create: &CreateView,
    with_data: bool,
) -> Result<String> {
    let bound = Binder::of_kept(context).settled_query(&create.query)?;
    let query = view_text(context, &printed(&create.query), &[])?;
    let created = context.change_catalog(|context, catalog| {
        let (schema, name) = any_target(catalog, context, &create.name, false)?;
        if catalog.is_taken(schema, &name) {
            let message = format!("relation \"{name}\" already exists");
            if create.if_not_exists {
                skipping(context, state::DUPLICATE_TABLE, message + ", skipping");
                return Ok(None);
            }
            return refuse(state::DUPLICATE_TABLE, message);
        }
        let mut named = create.columns.iter().map(|column| folded(&column.name));
        let column = |column: &crate::plan::OutputColumn| {
            let name = named.next().unwrap_or_else(|| column.name.clone());
            Column::new(name, column.data_type)
        };
        let columns: Vec<Column> = bound.columns.iter().map(column).collect();
        super::objects::refuse_equal_names(&columns)?;
        let oid = catalog.take_oid_in(schema);
        let mut view = Relation::new(oid, schema, name, RelationKind::MaterializedView);
        (view.columns, view.query, view.is_unpopulated) = (columns, Some(query), !with_data);
        view.options = storage_options(&create.options);
        catalog.put_relation(view);
        Ok(Some(oid))
    })?;
    let view = created.and_then(|oid| context.known_catalog.relation(oid).cloned());
    match view.filter(|_| with_data) {
        Some(view) => Ok(format!("SELECT {}", fill(context, &view, bound.node)?)),
        None => Ok("CREATE MATERIALIZED VIEW".to_owned()),
    }
}

pub(super) fn refresh(context: &mut Context, refresh: &RefreshMaterializedView) -> Result<()> {
    let view = super::find_table(context, &refresh.name)?;
    if view.kind != RelationKind::MaterializedView {
        let message = format!("\"{}\" is not a materialized view", view.name);
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let with_data = refresh.with_data != Some(false);
    if refresh.concurrently {
        refuse_concurrently(context, &view, with_data)?;
    }
    // Its functions cannot set the role, also if the caller owns it.
    let caller = context.principal()?;
    context.as_owner(&caller.name, |context| {
        context.maintain(&view, |context| fill_again(context, &view, with_data))
    })
}

fn fill_again(context: &mut Context, view: &Relation, with_data: bool) -> Result<()> {
    let bound = Binder::of_kept(context).view_rows(view)?;
    let oid = view.oid;
    context.change_catalog(|context, catalog| {
        let mut view = (*view).clone();
        rebuild::new_storages(context, catalog, &mut view)?;
        view.is_unpopulated = !with_data;
        catalog.put_relation(view);
        Ok(())
    })?;
    if let Some(view) = context.known_catalog.relation(oid).cloned().filter(|_| with_data) {
        fill(context, &view, bound)?;
    }
    Ok(())
}

/// Readers never wait for a refresh. So this one differs in what it asks for only.
fn refuse_concurrently(context: &Context, view: &Arc<Relation>, with_data: bool) -> Result<()> {
    if !with_data {
        let message = "REFRESH options CONCURRENTLY and WITH NO DATA cannot be used together";
        return refuse(state::SYNTAX_ERROR, message);
    }
    if view.is_unpopulated {
        let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let is_enough = |index: &crate::catalog::Index| {
        index.unique
            && !index.building
            && index.predicate.is_none()
            && index.keys.iter().all(|key| key.column.is_some())
    };
    if !view.indexes.iter().any(is_enough) {
        let name = context.known_catalog.shown_relation(view.oid, &[]).unwrap_or_default();
        let message = format!("cannot refresh materialized view \"{name}\" concurrently");
        let hint = "Create a unique index with no WHERE clause on one or more columns of the \
                    materialized view.";
        return Err(Error::new(state::NOT_IN_PREREQUISITE_STATE, message).hint(hint).into());
    }
    Ok(())
}
