//! Dependents: defaults, checks, indexes and views whose text uses a function or a sequence. They
//! go with it, or keep it from being dropped.

use std::sync::Arc;

use sql_syntax::tree::{Expr, ExprKind, Name};
use sql_syntax::visit::Node;
use sql_types::error::Error;
use sql_types::value::data_type::{builtin, element_of, oid};

use super::alter_table::drop_column;
use super::constraints::Table;
use super::rebuild::Work;
use super::{drops, rebuild};
use crate::catalog::stored_text::{
    Named, has_expression, has_node, may_call, may_hold_name, named_objects,
};
use crate::catalog::{Catalog, ConstraintKind, Relation, Routine};
use crate::context::Context;
use crate::outcome::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    View,
    /// The default of a column, or what computes it.
    Default(usize),
    Check(u32),
    Index(u32),
}

pub(super) struct Dependent {
    relation: u32,
    part: Part,
    /// As messages name it.
    pub(super) shown: String,
}

/// All whose text meets a condition.
pub(super) fn find(catalog: &Catalog, uses: impl Fn(&str) -> bool) -> Vec<Dependent> {
    find_in_schemas(catalog, |_, text| uses(text))
}

/// As [`find`]. The condition also gets the schema of the text's owner.
fn find_in_schemas(catalog: &Catalog, uses: impl Fn(u32, &str) -> bool) -> Vec<Dependent> {
    // As they were created.
    let mut found = Vec::new();
    for relation in catalog.relations.values() {
        let (oid, name) = (relation.oid, &relation.name);
        let uses = |text: &str| uses(relation.schema, text);
        let mut add = |order: u32, part, shown| {
            found.push((order, Dependent { relation: oid, part, shown }));
        };
        if relation.query.as_deref().is_some_and(uses) {
            add(oid, Part::View, format!("view {name}"));
        }
        for (place, column) in relation.live_columns() {
            if column.default.as_deref().is_some_and(uses) {
                let what = if column.generated { "column" } else { "default value for column" };
                let shown = format!("{what} {} of table {name}", column.name);
                add(oid, Part::Default(place), shown);
            }
        }
        for constraint in &relation.constraints {
            if matches!(&constraint.kind, ConstraintKind::Check(check) if uses(&check.condition)) {
                let shown = format!("constraint {} on table {name}", constraint.name);
                add(constraint.oid, Part::Check(constraint.oid), shown);
            }
        }
        for index in &relation.indexes {
            let keys = index.keys.iter().filter_map(|key| key.expression.as_deref());
            if keys.chain(index.predicate.as_deref()).any(uses) {
                add(index.oid, Part::Index(index.oid), format!("index {}", index.name));
            }
        }
    }
    found.sort_by(|(left, one), (right, two)| (left, one.part).cmp(&(right, two.part)));
    found.into_iter().map(|(_, dependent)| dependent).collect()
}

/// What names a collation in its text or behind a key.
pub(super) fn of_collation(catalog: &Catalog, oid: u32) -> Vec<Dependent> {
    let mut found =
        find(catalog, |text| catalog.collations_of(text).iter().any(|it| it.oid == oid));
    for table in catalog.relations.values() {
        for index in &table.indexes {
            if index.keys.iter().any(|key| key.collation == Some(oid)) {
                let (part, shown) = (Part::Index(index.oid), format!("index {}", index.name));
                found.push(Dependent { relation: table.oid, part, shown });
            }
        }
    }
    found
}

/// What calls a function by its name.
pub(super) fn of_routine(catalog: &Catalog, routine: &Routine) -> Vec<Dependent> {
    let is_call =
        |kind: &ExprKind| matches!(kind, ExprKind::Call(call) if may_call(call, routine, catalog));
    find(catalog, |text| has_expression(text, &routine.name, is_call))
}

/// Whether a text calls a function with this one's name, in any schema.
pub(super) fn calls(text: &str, routine: &Routine) -> bool {
    let name = &routine.name;
    has_expression(text, name, |kind| matches!(kind, ExprKind::Call(it) if it.name.last() == name))
}

/// Whether a text casts to a type or to its array, or calls its constructor.
pub(super) fn names_type(catalog: &Catalog, text: &str, kind: u32) -> bool {
    let kind = element_of(kind).unwrap_or(kind);
    let of_user = catalog.securable_of_type(kind);
    let own = of_user.map(|found| found.name).or(builtin(kind).map(|found| found.name.as_str()));
    let Some(own) = own.filter(|name| may_hold_name(text, name)) else { return false };
    let schema = of_user.and_then(|found| found.schema).map_or("", |oid| catalog.schema_name(oid));
    let path = ["public".to_owned(), schema.to_owned()];
    let is_meant =
        |name: &Name| name.last() == own && catalog.find_type(&name.parts(), &path) == Some(kind);
    let is_range =
        kind >= oid::FIRST_USER && catalog.domains.get(&kind).is_some_and(|it| it.is_range());
    has_node(text, |node| match node {
        Node::Type(name) => is_meant(&name.name),
        Node::Expr(Expr { kind: ExprKind::Call(call), .. }) => is_range && is_meant(&call.name),
        _ => false,
    })
}

/// What takes numbers of a sequence, but for relations that are dropped as well.
pub(super) fn of_sequence(
    catalog: &Catalog,
    sequence: &Relation,
    dropped: &[Arc<Relation>],
) -> Vec<Dependent> {
    let takes = |schema: u32, text: &str| {
        may_hold_name(text, &sequence.name)
            && named_objects(text, catalog, schema).contains(&Named::Relation(sequence.oid))
    };
    let mut found = find_in_schemas(catalog, takes);
    found.retain(|one| !dropped.iter().any(|other| other.oid == one.relation));
    found
}

pub(super) fn drop_all(
    context: &mut Context,
    catalog: &mut Catalog,
    dependents: &[Dependent],
) -> Result<()> {
    for dependent in dependents {
        let Some(relation) = catalog.relation(dependent.relation).cloned() else { continue };
        let mut changed = (*relation).clone();
        match dependent.part {
            Part::View => {
                drops::drop_relations(context, catalog, &[relation], true)?;
                continue;
            }
            Part::Default(place) if changed.columns[place].generated => {
                let name = changed.columns[place].name.clone();
                let mut table = Table { relation: changed, work: Work::default() };
                drop_column(context, catalog, &mut table, &name, false, true)?;
                if table.work.rewrite {
                    let what = "DROP … CASCADE of what computes a primary key";
                    return Err(Error::unsupported(what).into());
                }
                changed = table.relation;
            }
            Part::Default(place) => changed.columns[place].default = None,
            Part::Check(oid) => changed.constraints.retain(|constraint| constraint.oid != oid),
            Part::Index(oid) => {
                let storages = changed.indexes.iter().filter(|index| index.oid == oid);
                for storage in storages.map(|index| index.storage) {
                    rebuild::abandon(context, storage)?;
                }
                changed.indexes.retain(|index| index.oid != oid);
            }
        }
        catalog.put_relation(changed);
    }
    Ok(())
}
