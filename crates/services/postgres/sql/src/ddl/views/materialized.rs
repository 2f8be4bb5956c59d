//! Materialized views: tables that a query fills, and that REFRESH fills again.

use std::sync::Arc;

use sql_syntax::definition::{CreateTableAs, Refresh, RowSource};
use sql_types::error::{Error, state};

use super::columns_of_query;
use crate::bind::Binder;
use crate::bind::definitions::stored_query;
use crate::catalog::{Relation, RelationKind};
use crate::context::Context;
use crate::ddl::create_table::{empty, fill, refuse_unstorable_rows};
use crate::ddl::rebuild;
use crate::outcome::{Result, refuse};

/// Returns the number of rows, if the query has run.
pub(in crate::ddl) fn create(
    context: &mut Context,
    create: &CreateTableAs,
) -> Result<Option<usize>> {
    let RowSource::Query(query) = &create.source else {
        return refuse(state::SYNTAX_ERROR, "syntax error at or near \"execute\"");
    };
    let (_, bound) = Binder::of_kept(context).with_system_columns(|it| it.settled_query(query))?;
    let query = stored_query(context, query)?;
    let created = context.change_catalog(|context, catalog| {
        let kind = RelationKind::MaterializedView;
        let Some(mut view) = empty(context, catalog, &create.table, kind)? else { return Ok(None) };
        view.columns = columns_of_query(context, &create.columns, &bound.columns)?;
        refuse_unstorable_rows(context, &view.columns)?;
        (view.query, view.is_unpopulated) = (Some(query), !create.with_data);
        let oid = view.oid;
        catalog.put_relation(view);
        Ok(Some(oid))
    })?;
    let view = created.and_then(|oid| context.known_catalog.relation(oid).cloned());
    view.filter(|_| create.with_data).map(|view| fill(context, &view, bound.node)).transpose()
}

pub(in crate::ddl) fn refresh(context: &mut Context, refresh: &Refresh) -> Result<()> {
    let view = crate::ddl::find_table(context, &refresh.name)?;
    if view.kind != RelationKind::MaterializedView {
        let message = format!("\"{}\" is not a materialized view", view.name);
        return refuse(state::FEATURE_NOT_SUPPORTED, message);
    }
    let with_data = refresh.with_data;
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
    let (_, bound) = Binder::of_kept(context).with_system_columns(|it| it.view_rows(view))?;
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
