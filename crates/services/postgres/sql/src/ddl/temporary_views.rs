//! The shared relations that a temporary view reads.
//!
//! No other session knows the view, so their renames do not reach its text, which could then mean
//! another table or column. The view records what its names meant, and fails once that has changed.

use crate::bind::definitions::{Definition, Object, Site};
use crate::catalog::shared_names::name_in;
use crate::catalog::{Catalog, Link, Relation, SharedName, temporary};
use crate::context::Context;
use crate::outcome::Result;

/// Records the names of new queries, and follows the session's own renames. The context still knows
/// the catalog `before`, and no text has followed a rename yet.
pub(crate) fn record_shared_names(
    context: &mut Context,
    before: &Catalog,
    after: &mut Catalog,
) -> Result<()> {
    let mut changed = Vec::new();
    for view in after.relations.with(Link::InSchema(temporary::SCHEMA)) {
        let Some(query) = &view.query else { continue };
        let mut names = view.shared_names.clone();
        if before.relation(view.oid).is_none_or(|old| old.query != view.query) {
            let definition = Definition::read(context, Site::View, view.schema, query)?;
            let objects = definition.map(|it| it.uses(before)).unwrap_or_default();
            names = objects.into_iter().filter_map(|object| shared_name(before, object)).collect();
        }
        for known in &mut names {
            if name_in(before, known).is_some_and(|name| name == known.name)
                && let Some(name) = name_in(after, known)
            {
                known.name = name;
            }
        }
        if names != view.shared_names {
            changed.push(Relation { shared_names: names, ..Relation::clone(view) });
        }
    }
    changed.into_iter().for_each(|view| after.put_relation(view));
    Ok(())
}

fn shared_name(catalog: &Catalog, object: Object) -> Option<SharedName> {
    let (relation, column) = match object {
        Object::Relation(relation) => (relation, None),
        Object::Column(relation, position) => (relation, Some(position)),
        _ => return None,
    };
    let mut known = SharedName { relation, column, name: String::new() };
    known.name = name_in(catalog, &known).filter(|_| !temporary::is_number(relation))?;
    Some(known)
}
