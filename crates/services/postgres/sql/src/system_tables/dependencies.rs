//! pg_depend and pg_rewrite: what has to exist before what, for programs that dump or drop.

use std::collections::{BTreeMap, BTreeSet};

use sql_types::value::data_type::{oid, row_type};
use sql_types::value::datum::Datum;

use super::collations::PG_COLLATION;
use super::relations::{PG_CLASS, default_oid};
use super::{Table, int, letter, number};
use crate::bind::definitions::{Object, Part, Stored};
use crate::catalog::definition::constraint_oid;
use crate::catalog::{Catalog, ConstraintKind, Index, Relation, RelationKind};
use crate::context::Context;
use crate::outcome::Result;

const PG_ATTRDEF: u32 = 2604;
const PG_CONSTRAINT: u32 = 2606;
const PG_EXTENSION: u32 = 3079;
const PG_POLICY: u32 = 3256;
const PG_REWRITE: u32 = 2618;
const PG_TYPE: u32 = 1247;
pub(super) const PG_PROC: u32 = 1255;
pub(super) const PG_TRIGGER: u32 = 2620;

/// PostgreSQL keeps the query of a view as a rule, which has a number of its own.
pub(super) fn rule_oid(view: &Relation) -> u32 {
    0xc000_0000 | view.oid
}

pub(super) fn rules(catalog: &Catalog, table: &mut Table) {
    for view in catalog.relations.values().filter(|view| view.is_view()) {
        table.add(&[
            ("oid", number(rule_oid(view))),
            ("rulename", Datum::text("_RETURN")),
            ("ev_class", number(view.oid)),
            ("ev_type", letter('1')),
            ("ev_enabled", letter('O')),
            ("is_instead", Datum::Bool(true)),
        ]);
    }
}

/// One object needs another. Each is named by the relation that lists it, and its number there.
fn add_whole(table: &mut Table, object: (u32, u32), on: (u32, u32), kind: char) {
    if !table.wanted.has("refobjid", on.1) {
        return;
    }
    table.add(&[
        ("classid", number(object.0)),
        ("objid", number(object.1)),
        ("refclassid", number(on.0)),
        ("refobjid", number(on.1)),
        ("deptype", letter(kind)),
    ]);
}

/// Functions need types, triggers their table and function.
fn programs(catalog: &Catalog, table: &mut Table) {
    let mut add = |object, on, kind| add_whole(table, object, on, kind);
    for routine in catalog.routines.values() {
        let types = routine.parameters.iter().map(|one| one.domain.unwrap_or(one.data_type.oid));
        let result = routine.domain.unwrap_or(routine.result.oid);
        for kind in types.chain([result]).filter(|kind| *kind >= oid::FIRST_USER) {
            add((PG_PROC, routine.oid), (PG_TYPE, kind), 'n');
        }
        for function in routine.support_functions().filter(|it| *it >= oid::FIRST_USER) {
            add((PG_PROC, routine.oid), (PG_PROC, function), 'n');
        }
    }
    for relation in catalog.relations.values() {
        if relation.kind != RelationKind::Sequence {
            let row = row_type(relation.oid);
            add((PG_TYPE, row), (PG_CLASS, relation.oid), 'i');
            add((PG_TYPE, row + 1), (PG_TYPE, row), 'i');
        }
        for trigger in &relation.triggers {
            add((PG_TRIGGER, trigger.oid), (PG_CLASS, relation.oid), 'a');
            add((PG_TRIGGER, trigger.oid), (PG_PROC, trigger.function), 'n');
        }
    }
}

/// One object, by the relation that lists it and its number there, needs a relation or its column.
struct Dependency {
    object: (u32, u32),
    on: u32,
    column: usize,
    /// n for any, a if it is dropped with it, i if it is a part of it.
    kind: char,
}

impl Dependency {
    fn add(&self, table: &mut Table) {
        if !table.wanted.has("refobjid", self.on) {
            return;
        }
        table.add(&[
            ("classid", number(self.object.0)),
            ("objid", number(self.object.1)),
            ("refclassid", number(PG_CLASS)),
            ("refobjid", number(self.on)),
            ("refobjsubid", int(self.column)),
            ("deptype", letter(self.kind)),
        ]);
    }
}

/// An object needs these columns, or the relation if there are none.
fn add_columns(table: &mut Table, object: (u32, u32), on: u32, columns: &[usize], kind: char) {
    for column in columns.iter().map(|column| column + 1).chain(columns.is_empty().then_some(0)) {
        Dependency { object, on, column, kind }.add(table);
    }
}

/// `pg_restore --jobs` learns from these rows what an index or constraint has to wait for.
fn indexes_and_constraints(relation: &Relation, table: &mut Table) {
    for index in &relation.indexes {
        index_rows(relation, index, table);
    }
    for constraint in &relation.constraints {
        let object = (PG_CONSTRAINT, constraint.oid);
        match &constraint.kind {
            ConstraintKind::Check(check) => {
                add_columns(table, object, relation.oid, &check.columns, 'a');
            }
            ConstraintKind::ForeignKey(key) => {
                add_columns(table, object, relation.oid, &key.columns, 'a');
                add_columns(table, object, key.table, &key.referred, 'n');
                add_whole(table, object, (PG_CLASS, key.index), 'n');
            }
        }
    }
}

fn index_rows(relation: &Relation, index: &Index, table: &mut Table) {
    let (object, constraint) = ((PG_CLASS, index.oid), (PG_CONSTRAINT, constraint_oid(index)));
    let keys = index.keys.iter().filter_map(|key| key.column);
    let columns: Vec<usize> = keys.chain(index.included.iter().copied()).collect();
    if index.constraint {
        add_whole(table, object, constraint, 'i');
    }
    let user = if index.constraint { constraint } else { object };
    add_columns(table, user, relation.oid, &columns, 'a');
    if let Some(parent) = index.parent {
        add_whole(table, object, (PG_CLASS, parent), 'P');
        add_whole(table, object, (PG_CLASS, relation.oid), 'S');
    }
}

/// The row of `pg_depend`'s `classid` and `objid` that stands for a definition.
fn listed_as(catalog: &Catalog, stored: &Stored) -> Option<(u32, u32)> {
    let relation = catalog.relation(stored.owner);
    Some(match stored.part {
        Part::View => (PG_REWRITE, rule_oid(relation?)),
        Part::PartitionKey => (PG_CLASS, stored.owner),
        Part::Default(position) if relation?.columns[position].identity.is_some() => return None,
        Part::Default(position) => (PG_ATTRDEF, default_oid(relation?, position)),
        Part::Check(oid) | Part::DomainCheck(oid) => (PG_CONSTRAINT, oid),
        Part::Index(oid) => (PG_CLASS, oid),
        Part::Trigger(oid) => (PG_TRIGGER, oid),
        Part::Policy(oid) => (PG_POLICY, oid),
        Part::DomainDefault => (PG_TYPE, stored.owner),
        Part::Routine => (PG_PROC, stored.owner),
    })
}

/// Stored SQL needs what the binder finds in it.
fn definitions(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    let may_be_named = table.wanted.may_be_named(catalog);
    let mut all: BTreeMap<(u32, u32), BTreeSet<Object>> = BTreeMap::new();
    for stored in Stored::all(catalog) {
        let is_own =
            matches!(stored.part, Part::Policy(_)) && table.wanted.has("refobjid", stored.owner);
        if let Some(object) =
            listed_as(catalog, &stored).filter(|_| is_own || may_be_named(stored.text))
        {
            all.entry(object).or_default().extend(stored.uses(context)?);
        }
    }
    for (object, uses) in all {
        for used in &uses {
            let has_columns = |oid| uses.range(Object::Column(oid, 0)..Object::Column(oid + 1, 0));
            let on = match *used {
                Object::Column(on, position) => {
                    Dependency { object, on, column: position + 1, kind: 'n' }.add(table);
                    continue;
                }
                Object::Relation(oid) if has_columns(oid).next().is_some() => continue,
                Object::Relation(oid) => (PG_CLASS, oid),
                Object::Key(_, oid) => (PG_CONSTRAINT, oid),
                Object::Type(oid) => (PG_TYPE, oid),
                Object::Routine(oid) => (PG_PROC, oid),
                Object::Collation(oid) => (PG_COLLATION, oid),
                Object::SearchConfiguration(oid) => (super::search::PG_TS_CONFIG, oid),
                Object::Extension(oid) => (PG_EXTENSION, oid),
            };
            add_whole(table, object, on, 'n');
        }
    }
    Ok(())
}

pub(super) fn rows(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
    programs(catalog, table);
    definitions(context, catalog, table)?;
    super::user_types::dependencies(catalog, table);
    for relation in catalog.relations.values() {
        indexes_and_constraints(relation, table);
        for parent in &relation.parents {
            add_whole(table, (PG_CLASS, relation.oid), (PG_CLASS, *parent), 'n');
        }
        let owner = relation.sequence.as_ref().and_then(|sequence| sequence.owner);
        if let Some((owner, column)) = owner {
            let is_identity = |table: &Relation| table.columns[column].identity.is_some();
            let identity = catalog.relation(owner).is_some_and(|table| is_identity(table));
            let kind = if identity { 'i' } else { 'a' };
            let object = (PG_CLASS, relation.oid);
            Dependency { object, on: owner, column: column + 1, kind }.add(table);
        }
        if relation.is_view() {
            let object = (PG_REWRITE, rule_oid(relation));
            Dependency { object, on: relation.oid, column: 0, kind: 'i' }.add(table);
            Dependency { object, on: relation.oid, column: 0, kind: 'n' }.add(table);
        }
        for policy in &relation.row_security.policies {
            add_whole(table, (PG_POLICY, policy.oid), (PG_CLASS, relation.oid), 'a');
        }
        for (position, column) in relation.live_columns() {
            if column.default.is_none() || column.identity.is_some() {
                continue;
            }
            let object = (PG_ATTRDEF, default_oid(relation, position));
            Dependency { object, on: relation.oid, column: position + 1, kind: 'a' }.add(table);
        }
    }
    Ok(())
}
