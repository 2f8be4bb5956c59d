//! pg_index and pg_constraint.

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use super::{Table, access_method, int, letter, list, number, optional, vector};
use crate::catalog::definition::constraint_oid;
use crate::catalog::{
    Catalog, Constraint, ConstraintKind, Index, IndexKey, ReferentialAction, Relation,
    operator_classes,
};

fn attribute(column: usize) -> i64 {
    i64::try_from(column + 1).unwrap_or(0)
}

fn operator_class(relation: &Relation, index: &Index, key: &IndexKey) -> i64 {
    let kind = key.column.map_or(oid::TEXT, |column| relation.columns[column].data_type.oid);
    let method = access_method(&index.method);
    i64::from(operator_classes::find(method, key.operator_class.as_deref(), kind))
}

pub(super) fn indexes(catalog: &Catalog, table: &mut Table) {
    for relation in table.wanted.relations(catalog) {
        for index in &relation.indexes {
            if !table.wanted.has("indrelid", relation.oid)
                || !table.wanted.has("indexrelid", index.oid)
            {
                continue;
            }
            let keys = index.keys.iter().map(|key| key.column.map_or(0, attribute));
            let all = keys.chain(index.included.iter().map(|&column| attribute(column)));
            let options = index
                .keys
                .iter()
                .map(|key| i64::from(key.descending) | i64::from(key.nulls_first) << 1);
            let expressions = index.keys.iter().filter_map(|key| key.expression.as_deref());
            let expressions: Vec<String> = expressions.map(str::to_owned).collect();
            let expressions = (!expressions.is_empty()).then(|| expressions.join(", "));
            let classes = index.keys.iter().map(|key| operator_class(relation, index, key));
            let collations = index.keys.iter().map(|key| {
                let own = key.column.map(|at| relation.columns[at].data_type.collation_oid());
                i64::from(key.collation.or(own).unwrap_or(0))
            });
            table.add(&[
                ("indexrelid", number(index.oid)),
                ("indrelid", number(relation.oid)),
                ("indnatts", int(index.keys.len() + index.included.len())),
                ("indnkeyatts", int(index.keys.len())),
                ("indisunique", Datum::Bool(index.is_declared_unique())),
                ("indisexclusion", Datum::Bool(index.excludes)),
                ("indnullsnotdistinct", Datum::Bool(index.nulls_not_distinct)),
                ("indisprimary", Datum::Bool(index.is_declared_primary())),
                ("indimmediate", Datum::Bool(!index.deferrable)),
                (
                    "indisvalid",
                    Datum::Bool(crate::partitions::is_complete(catalog, relation, index.oid)),
                ),
                ("indisready", Datum::Bool(true)),
                ("indislive", Datum::Bool(true)),
                ("indkey", vector(oid::INT2, all)),
                ("indcollation", vector(oid::OID, collations)),
                ("indclass", vector(oid::OID, classes)),
                ("indoption", vector(oid::INT2, options)),
                ("indexprs", optional(expressions)),
                ("indpred", optional(index.predicate.as_ref())),
            ]);
        }
    }
}

pub(super) fn constraints(catalog: &Catalog, table: &mut Table) {
    domain_constraints(catalog, table);
    for relation in table.wanted.relations(catalog) {
        for index in relation.indexes.iter().filter(|index| index.constraint) {
            key_constraint(relation, index, table);
        }
        trigger_constraints(relation, table);
        for constraint in &relation.constraints {
            let parents = catalog.parents_with_check(relation, &constraint.name);
            let mut values = vec![
                ("oid", number(constraint.oid)),
                ("conname", Datum::text(&constraint.name)),
                ("connamespace", number(relation.schema)),
                ("conrelid", number(relation.oid)),
                ("condeferrable", Datum::Bool(constraint.deferrable)),
                ("condeferred", Datum::Bool(constraint.deferred)),
                ("convalidated", Datum::Bool(!constraint.not_valid)),
                ("conislocal", Datum::Bool(!constraint.is_inherited)),
                ("coninhcount", int(parents.max(constraint.is_inherited.into()))),
                ("conparentid", number(parent_constraint(catalog, relation, constraint))),
            ];
            match &constraint.kind {
                ConstraintKind::Check(check) => {
                    let columns = check.columns.iter().map(|&column| attribute(column));
                    values.extend([
                        ("contype", letter('c')),
                        ("connoinherit", Datum::Bool(check.no_inherit)),
                        ("conkey", list(oid::INT2, columns)),
                        ("conbin", Datum::text(&check.condition)),
                    ]);
                }
                ConstraintKind::ForeignKey(key) => {
                    let columns = key.columns.iter().map(|&column| attribute(column));
                    let referred = key.referred.iter().map(|&column| attribute(column));
                    let set_columns = match &key.set_columns[..] {
                        [] => Datum::Null,
                        columns => list(oid::INT2, columns.iter().map(|&column| attribute(column))),
                    };
                    values.extend([
                        ("contype", letter('f')),
                        ("conindid", number(key.index)),
                        ("confrelid", number(key.table)),
                        ("confupdtype", letter(action(key.on_update))),
                        ("confdeltype", letter(action(key.on_delete))),
                        ("confmatchtype", letter(if key.match_full { 'f' } else { 's' })),
                        ("conkey", list(oid::INT2, columns)),
                        ("confkey", list(oid::INT2, referred)),
                        ("confdelsetcols", set_columns),
                    ]);
                }
            }
            table.add(&values);
        }
    }
}

fn trigger_constraints(relation: &Relation, table: &mut Table) {
    for trigger in &relation.triggers {
        let Some(constraint) = trigger.constraint else { continue };
        table.add(&[
            ("oid", number(constraint.oid)),
            ("conname", Datum::text(&trigger.name)),
            ("connamespace", number(relation.schema)),
            ("contype", letter('t')),
            ("condeferrable", Datum::Bool(constraint.deferral.deferrable)),
            ("condeferred", Datum::Bool(constraint.deferral.deferred)),
            ("convalidated", Datum::Bool(true)),
            ("conrelid", number(relation.oid)),
            ("conislocal", Datum::Bool(true)),
            ("connoinherit", Datum::Bool(true)),
        ]);
    }
}

/// The foreign key that a partition has this one from.
fn parent_constraint(catalog: &Catalog, table: &Relation, constraint: &Constraint) -> u32 {
    let parent = table.partition.as_ref().and_then(|partition| catalog.relation(partition.parent));
    let is_one = |one: &&Constraint| {
        one.name == constraint.name && matches!(one.kind, ConstraintKind::ForeignKey(_))
    };
    let found = parent.and_then(|parent| parent.constraints.iter().find(is_one));
    found.filter(|_| constraint.is_inherited).map_or(0, |found| found.oid)
}

/// The checks of domains.
fn domain_constraints(catalog: &Catalog, table: &mut Table) {
    for domain in catalog.domains.values() {
        for check in &domain.checks {
            table.add(&[
                ("oid", number(check.oid)),
                ("conname", Datum::text(&check.name)),
                ("connamespace", number(domain.schema)),
                ("contype", letter('c')),
                ("contypid", number(domain.oid)),
                ("convalidated", Datum::Bool(true)),
                ("conislocal", Datum::Bool(true)),
                ("conbin", Datum::text(&check.condition)),
            ]);
        }
    }
}

fn action(action: ReferentialAction) -> char {
    match action {
        ReferentialAction::NoAction => 'a',
        ReferentialAction::Restrict => 'r',
        ReferentialAction::Cascade => 'c',
        ReferentialAction::SetNull => 'n',
        ReferentialAction::SetDefault => 'd',
    }
}

fn key_constraint(relation: &Relation, index: &Index, table: &mut Table) {
    let columns = index.keys.iter().map(|key| key.column.map_or(0, attribute));
    let kind = match (index.is_declared_primary(), index.excludes) {
        (true, _) => 'p',
        (false, true) => 'x',
        (false, false) => 'u',
    };
    table.add(&[
        ("oid", number(constraint_oid(index))),
        ("conname", Datum::text(&index.name)),
        ("connamespace", number(relation.schema)),
        ("contype", letter(kind)),
        ("condeferrable", Datum::Bool(index.deferrable)),
        ("condeferred", Datum::Bool(index.deferred)),
        ("convalidated", Datum::Bool(true)),
        ("conrelid", number(relation.oid)),
        ("conindid", number(index.oid)),
        ("conislocal", Datum::Bool(index.parent.is_none())),
        ("coninhcount", Datum::Int(i64::from(index.parent.is_some()))),
        ("conparentid", number(index.parent.map_or(0, |parent| parent + 1))),
        ("connoinherit", Datum::Bool(relation.partitioning.is_none() && index.parent.is_none())),
        ("conkey", list(oid::INT2, columns)),
    ]);
}
