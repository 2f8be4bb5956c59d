//! Which relations and columns the query of a view reads.

use std::sync::Arc;

use super::notes::{Named, Source};
use super::{Definition, Site};
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::outcome::Result;

/// `None` for a view that can no longer be read.
pub(super) fn read(context: &mut Context, view: &Relation) -> Result<Option<Definition<'static>>> {
    Definition::read(context, Site::View, view.schema, view.query.as_deref().unwrap_or_default())
}

/// What must exist before a view.
#[derive(Default)]
pub(crate) struct ViewUses {
    pub(crate) relations: Vec<u32>,
    /// Primary keys that its GROUP BY depends on.
    pub(crate) constraints: Vec<u32>,
}

impl ViewUses {
    pub(crate) fn of(context: &mut Context, view: &Relation) -> Result<Self> {
        let relation = |named| match named {
            Named::Source(Source { relation, is_function: false, .. }) => relation,
            _ => None,
        };
        let Some(Definition { notes, .. }) = read(context, view)? else {
            return Ok(Self::default());
        };
        let relations = notes.names.into_values().filter_map(relation).collect();
        Ok(Self { relations, constraints: notes.keys.into_iter().collect() })
    }
}

pub(crate) fn relations_of_view(context: &mut Context, view: &Relation) -> Result<Vec<u32>> {
    Ok(ViewUses::of(context, view)?.relations)
}

/// Whether the text of a view has the name of a relation. That is much cheaper than binding it.
fn may_read(view: &Relation, relation: u32, catalog: &Catalog) -> bool {
    let query = view.query.as_deref().unwrap_or_default();
    catalog.relation(relation).is_none_or(|relation| may_hold_name(query, &relation.name))
}

/// All views that read one of these relations.
pub(crate) fn views_of(
    context: &mut Context,
    catalog: &Catalog,
    relations: &[u32],
) -> Result<Vec<Arc<Relation>>> {
    let mut found = Vec::new();
    for view in catalog.relations.values().filter(|view| view.is_view()) {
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
    for view in catalog.relations.values().filter(|view| view.is_view()) {
        if may_read(view, table, &context.known_catalog)
            && read(context, view)?.is_some_and(|it| it.columns().any(|at| at == (table, position)))
        {
            found.push(view.clone());
        }
    }
    Ok(found)
}
