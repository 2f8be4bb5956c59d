//! Which relations and columns the query of a view reads.

use std::sync::Arc;

use super::{Definition, Object, Site};
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::outcome::Result;

/// `None` for a view that can no longer be read.
pub(super) fn read(context: &mut Context, view: &Relation) -> Result<Option<Definition<'static>>> {
    Definition::read(context, Site::View, view.schema, view.query.as_deref().unwrap_or_default())
}

pub(crate) fn relations_of_view(context: &mut Context, view: &Relation) -> Result<Vec<u32>> {
    Ok(read(context, view)?.map(|definition| definition.relations()).unwrap_or_default())
}

/// Whether the text of a view has the name of a relation. That is much cheaper than binding it.
fn may_read(view: &Relation, relation: u32, catalog: &Catalog) -> bool {
    let query = view.query.as_deref().unwrap_or_default();
    catalog.relation(relation).is_none_or(|relation| may_hold_name(query, &relation.name))
}

/// The views that lie in the schema of one of these relations, or name it.
fn views_near<'a>(
    context: &Context,
    catalog: &'a Catalog,
    relations: &[u32],
) -> Vec<&'a Arc<Relation>> {
    let known = &context.known_catalog;
    let schemas = relations.iter().map(|oid| known.relation(*oid).map(|found| found.schema));
    catalog.naming(schemas).into_iter().filter(|view| view.is_view()).collect()
}

/// All views that read one of these relations.
pub(crate) fn views_of(
    context: &mut Context,
    catalog: &Catalog,
    relations: &[u32],
) -> Result<Vec<Arc<Relation>>> {
    let mut found = Vec::new();
    for view in views_near(context, catalog, relations) {
        if relations.iter().any(|oid| may_read(view, *oid, &context.known_catalog))
            && relations_of_view(context, view)?.iter().any(|oid| relations.contains(oid))
        {
            found.push(view.clone());
        }
    }
    Ok(found)
}

/// All views that use the column at this position of a table.
pub(crate) fn views_of_column(
    context: &mut Context,
    catalog: &Catalog,
    table: u32,
    position: usize,
) -> Result<Vec<Arc<Relation>>> {
    let mut found = Vec::new();
    for view in views_near(context, catalog, &[table]) {
        if may_read(view, table, &context.known_catalog)
            && read(context, view)?
                .is_some_and(|it| it.uses(catalog).contains(&Object::Column(table, position)))
        {
            found.push(view.clone());
        }
    }
    Ok(found)
}
