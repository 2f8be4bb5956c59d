//! pg_index and pg_constraint.

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use super::relations::key_type;
use super::{Table, access_method, int, letter, list, number, optional, vector};
use crate::bind::builtins;
use crate::catalog::definition::constraint_oid;
use crate::catalog::{
    Catalog, Constraint, ConstraintKind, ForeignKey, Index, ReferentialAction, Relation,
    operator_classes,
};
use crate::context::Context;
use crate::outcome::Result;

fn attribute(column: usize) -> i64 {
    i64::try_from(column + 1).unwrap_or(0)
}

pub(super) fn indexes(context: &mut Context, catalog: &Catalog, table: &mut Table) -> Result<()> {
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
            let types = index.keys.iter().map(|key| key_type(context, relation, key));
            let typed_keys: Vec<_> =
                index.keys.iter().zip(types.collect::<Result<Vec<_>>>()?).collect();
            let classes = typed_keys.iter().map(|(key, kind)| {
                let (method, class) = (access_method(&index.method), key.operator_class.as_deref());
                i64::from(operator_classes::find(method, class, kind.oid))
            });
            let collations = typed_keys.iter();
            let collations =
                collations.map(|(key, kind)| key.collation.unwrap_or(kind.collation_oid()).into());
            table.add(&[
                ("indexrelid", number(index.oid)),
                ("indrelid", number(relation.oid)),
                ("indnatts", int(index.keys.len() + index.included.len())),
                ("indnkeyatts", int(index.keys.len())),
                ("indisunique", Datum::Bool(index.is_declared_unique())),
                ("indisexclusion", Datum::Bool(index.excludes)),
                ("indnullsnotdistinct", Datum::Bool(index.nulls_not_distinct)),
                ("indisprimary", Datum::Bool(index.is_declared_primary())),
                (
                    "indisreplident",
                    Datum::Bool(
                        relation.replica_identity
                            == crate::catalog::publication::ReplicaIdentity::Index(index.oid),
                    ),
                ),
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
    Ok(())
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
                    let is_alone = relation.partitioning.is_none() && !constraint.is_inherited;
                    values.push(("connoinherit", Datum::Bool(is_alone)));
                    values.extend(foreign_key(catalog, relation, key));
                }
            }
            table.add(&values);
        }
    }
    let actions = ["confupdtype", "confdeltype", "confmatchtype"];
    table.fill(["confrelid"], actions, |[referred]| (referred == 0).then(|| [' '; 3].map(letter)));
}

fn foreign_key(
    catalog: &Catalog,
    relation: &Relation,
    key: &ForeignKey,
) -> [(&'static str, Datum); 12] {
    let numbers =
        |columns: &[usize]| list(oid::INT2, columns.iter().map(|&column| attribute(column)));
    let types = |table: &Relation, columns: &[usize]| -> Vec<u32> {
        columns.iter().map(|&at| table.columns[at].data_type.oid).collect()
    };
    let own = types(relation, &key.columns);
    let referred = catalog.relation(key.table).map(|table| types(table, &key.referred));
    let referred = referred.unwrap_or_default();
    let operators = |left: &[u32], right: &[u32]| {
        list(oid::OID, left.iter().zip(right).map(|(left, right)| equality(*left, *right).into()))
    };
    [
        ("contype", letter('f')),
        ("conindid", number(key.index)),
        ("confrelid", number(key.table)),
        ("confupdtype", letter(action(key.on_update))),
        ("confdeltype", letter(action(key.on_delete))),
        ("confmatchtype", letter(if key.match_full { 'f' } else { 's' })),
        ("conkey", numbers(&key.columns)),
        ("confkey", numbers(&key.referred)),
        ("conpfeqop", operators(&referred, &own)),
        ("conppeqop", operators(&referred, &referred)),
        ("conffeqop", operators(&own, &own)),
        (
            "confdelsetcols",
            if key.set_columns.is_empty() { Datum::Null } else { numbers(&key.set_columns) },
        ),
    ]
}

/// The operator that compares two types. If there is none, the right side is cast to the left type.
fn equality(left: u32, right: u32) -> u32 {
    let find = |pair: (u32, u32)| {
        let mut all = builtins::operators().iter();
        all.find(|operator| (operator.left, operator.right) == pair && operator.symbol == "=")
    };
    let [_, general] = operator_classes::accepted_as(left);
    let candidates = [(left, right), (left, left), (general, general)];
    candidates.into_iter().find_map(find).map_or(0, |operator| operator.oid)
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
                ("convalidated", Datum::Bool(!check.not_valid)),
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
