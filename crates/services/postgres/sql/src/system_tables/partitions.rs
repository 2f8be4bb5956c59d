//! pg_inherits and pg_partitioned_table.

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;
use sql_types::value::text_form::Forms;

use super::{Table, int, letter, number, optional, vector};
use crate::catalog::definition::{shown_edge, shown_value};
use crate::catalog::{Bound, Catalog, PartitionKey, Relation, Strategy, operator_classes};

pub(super) fn inheritance(catalog: &Catalog, table: &mut Table) {
    let mut add = |child: u32, parent: u32, position: i64| {
        table.add(&[
            ("inhrelid", number(child)),
            ("inhparent", number(parent)),
            ("inhseqno", Datum::Int(position)),
        ]);
    };
    for relation in catalog.relations.values() {
        if let Some(partition) = &relation.partition {
            add(relation.oid, partition.parent, 1);
        }
        for (parent, position) in relation.parents.iter().zip(1..) {
            add(relation.oid, *parent, position);
        }
        for index in &relation.indexes {
            if let Some(parent) = index.parent {
                add(index.oid, parent, 1);
            }
        }
    }
}

pub(super) fn partitioned(catalog: &Catalog, table: &mut Table) {
    for relation in catalog.relations.values() {
        let Some(partitioning) = &relation.partitioning else { continue };
        let keys = &partitioning.keys;
        let place = |key: &PartitionKey| {
            key.column.map_or(0, |column| i64::try_from(column + 1).unwrap_or(0))
        };
        let class = |key: &PartitionKey| {
            let method = if partitioning.strategy == Strategy::Hash { 405 } else { 403 };
            i64::from(operator_classes::find(method, None, key.data_type.oid))
        };
        let collation = |key: &PartitionKey| i64::from(key.data_type.collation_oid());
        let expressions = keys.iter().filter_map(|key| key.expression.as_deref());
        let expressions: Vec<&str> = expressions.collect();
        let is_default = |one: &std::sync::Arc<Relation>| {
            one.partition.as_ref().is_some_and(|partition| partition.bound == Bound::Default)
        };
        let default = catalog.partitions_of(relation.oid).find(is_default);
        table.add(&[
            ("partrelid", number(relation.oid)),
            ("partstrat", letter(partitioning.strategy.letter())),
            ("partnatts", int(keys.len())),
            ("partdefid", number(default.map_or(0, |default| default.oid))),
            ("partattrs", vector(oid::INT2, keys.iter().map(place))),
            ("partclass", vector(oid::OID, keys.iter().map(class))),
            ("partcollation", vector(oid::OID, keys.iter().map(collation))),
            ("partexprs", optional((!expressions.is_empty()).then(|| expressions.join(", ")))),
        ]);
    }
}

/// The bound of a partition, as CREATE TABLE has it.
pub(super) fn bound(catalog: &Catalog, relation: &Relation, forms: &Forms<'_>) -> Option<String> {
    let partition = relation.partition.as_ref()?;
    let parent = catalog.relation(partition.parent)?;
    let keys = &parent.partitioning.as_ref()?.keys;
    Some(match &partition.bound {
        Bound::Default => "DEFAULT".to_owned(),
        Bound::List(values) => {
            let kind = keys.first()?.data_type;
            let values = values.iter().map(|value| shown_value(&value.value(), kind, forms));
            format!("FOR VALUES IN ({})", values.collect::<Vec<_>>().join(", "))
        }
        Bound::Range { from, to } => {
            let shown = |edges: &[crate::catalog::Edge]| {
                let edges = edges.iter().zip(keys);
                let edges = edges.map(|(edge, key)| shown_edge(edge, key.data_type, forms));
                edges.collect::<Vec<_>>().join(", ")
            };
            format!("FOR VALUES FROM ({}) TO ({})", shown(from), shown(to))
        }
        Bound::Hash { modulus, remainder } => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
    })
}
