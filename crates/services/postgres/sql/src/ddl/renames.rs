//! Renames: stored expressions and the queries of views name relations, columns and types, and have
//! to follow when these get other names.
//!
//! Not here: the columns in CHECK and indexes (`alter_table`).

use std::sync::Arc;

use sql_types::value::data_type::row_type;

use super::expression_text::renamed;
use crate::bind::view_text_in;
use crate::catalog::stored_names::with_names_of;
use crate::catalog::stored_text::may_hold_name;
use crate::catalog::{Catalog, Column, Relation};
use crate::context::Context;
use crate::outcome::Result;

/// Has all that is stored use the names of `catalog`. The context still knows the catalog before.
pub(super) fn follow(context: &mut Context, catalog: &mut Catalog) -> Result<()> {
    let relations = catalog.relations.values().cloned().collect();
    follow_in(context, catalog, relations, |_| true, |_| true)
}

/// As [`follow`], if only one table has another name or other columns.
pub(super) fn follow_table(
    context: &mut Context,
    catalog: &mut Catalog,
    before: &Relation,
    after: &Relation,
) -> Result<()> {
    // A view can have the columns of a row type without naming it.
    let is_type = |column: &Column| {
        [0, 1].map(|array| row_type(before.oid) + array).contains(&column.data_type.oid)
    };
    let is_used_as_type = catalog.routines_with_rows_of(before.oid).next().is_some()
        || catalog.relations.values().flat_map(|one| &one.columns).any(is_type);
    let names_it =
        |text: &str| [before, after].iter().any(|table| may_hold_name(text, &table.name));
    let view_may_change = |query: &str| is_used_as_type || names_it(query);
    // Expressions name no columns of other tables.
    let text_may_change = |text: &str| before.name != after.name && names_it(text);
    let may_change = |relation: &&Arc<Relation>| {
        relation.oid == after.oid
            || relation.query.as_deref().is_some_and(view_may_change)
            || relation.texts().any(text_may_change)
    };
    let relations = catalog.relations.values().filter(may_change).cloned().collect();
    follow_in(context, catalog, relations, view_may_change, text_may_change)
}

fn follow_in(
    context: &mut Context,
    catalog: &mut Catalog,
    relations: Vec<Arc<Relation>>,
    view_may_change: impl Fn(&str) -> bool,
    text_may_change: impl Fn(&str) -> bool,
) -> Result<()> {
    let before = context.catalog()?;
    for relation in relations {
        let mut changed = false;
        let mut after = (*relation).clone();
        if relation.is_view() && relation.query.as_deref().is_some_and(&view_may_change) {
            let query = after.query.take().unwrap_or_default();
            let text = view_text_in(context, &query, catalog)?;
            changed = text != query;
            after.query = Some(text);
        }
        if let Some(known) = before.relation(relation.oid) {
            changed |= follow_in_triggers(known, &mut after)?;
        }
        let query = after.query.take();
        for text in after.texts_mut().filter(|text| text_may_change(text)) {
            if let Some(renamed) = with_names_of(text, &before, catalog) {
                *text = renamed;
                changed = true;
            }
        }
        if changed {
            catalog.put_relation(Relation { query, ..after });
        }
    }
    let after = catalog.clone();
    let follow = |text: &mut String| {
        text_may_change(text)
            && with_names_of(text, &before, &after).map(|renamed| *text = renamed).is_some()
    };
    for known in catalog.domains.values_mut() {
        let mut domain = (**known).clone();
        if domain.texts_mut().map(follow).filter(|changed| *changed).count() > 0 {
            *known = Arc::new(domain);
        }
    }
    for known in catalog.routines.values_mut() {
        let mut routine = (**known).clone();
        let defaults = routine.parameters.iter_mut().filter_map(|one| one.default.as_mut());
        if defaults.map(follow).filter(|changed| *changed).count() > 0 {
            *known = Arc::new(routine);
        }
    }
    Ok(())
}

/// Has WHEN use the new names of columns. Returns whether there are any.
fn follow_in_triggers(before: &Relation, after: &mut Relation) -> Result<bool> {
    let mut names = Vec::new();
    for (position, column) in after.live_columns() {
        let old = before.columns.get(position).filter(|old| old.name != column.name);
        names.extend(old.map(|old| (old.name.clone(), column.name.clone())));
    }
    for (old, new) in &names {
        for text in after.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut()) {
            *text = renamed(text, old, new)?;
        }
    }
    Ok(!names.is_empty())
}
