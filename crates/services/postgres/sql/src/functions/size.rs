//! Functions that tell how large tables and indexes are: the bytes of their rows, once, and without
//! older versions.

use std::sync::Arc;

use sql_types::value::data_type::oid::{ANY, INT8, REGCLASS, TEXT};
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_relation_size", &[REGCLASS], INT8, |c, a, _| {
        let (relation, index) = find(c, &a[0])?;
        sum(c, relation.map(|relation| index.unwrap_or(relation.storage)))
    })
    .stable(),
    // Rows have no maps beside them.
    function("pg_relation_size", &[REGCLASS, TEXT], INT8, |c, a, _| {
        let (relation, index) = find(c, &a[0])?;
        let relation = relation.filter(|_| a[1].as_text() == "main");
        sum(c, relation.map(|relation| index.unwrap_or(relation.storage)))
    })
    .stable(),
    function("pg_table_size", &[REGCLASS], INT8, |c, a, _| {
        let (relation, index) = find(c, &a[0])?;
        let table = relation.into_iter().flat_map(|table| table_storages(&table));
        let storages: Vec<u32> = index.map_or_else(|| table.collect(), |index| vec![index]);
        sum(c, storages)
    })
    .stable(),
    function("pg_indexes_size", &[REGCLASS], INT8, |c, a, _| {
        let relation = find(c, &a[0])?.0;
        sum(c, relation.into_iter().flat_map(|table| index_storages(&table)))
    })
    .stable(),
    function("pg_total_relation_size", &[REGCLASS], INT8, |c, a, _| {
        let (relation, index) = find(c, &a[0])?;
        let all = relation.into_iter().flat_map(|table| all_storages(&table));
        let storages: Vec<u32> = index.map_or_else(|| all.collect(), |index| vec![index]);
        sum(c, storages)
    })
    .stable(),
    // Only the session's own database can be read.
    function("pg_database_size", &[ANY], INT8, |c, _, _| {
        let catalog = c.catalog()?;
        let storages = catalog.relations.values().flat_map(|relation| all_storages(relation));
        sum(c, storages)
    })
    .stable(),
];

/// The table with this number, or the one with this index, and the storage of the index.
fn find(context: &mut Context, oid: &Datum) -> Result<(Option<Arc<Relation>>, Option<u32>)> {
    let catalog = context.catalog()?;
    let oid = u32::try_from(oid.as_int().unwrap_or(0)).unwrap_or(0);
    if let Some(relation) = catalog.relation(oid) {
        return Ok((Some(Arc::clone(relation)), None));
    }
    for relation in catalog.relations.values() {
        if let Some(index) = relation.indexes.iter().find(|index| index.oid == oid) {
            return Ok((Some(Arc::clone(relation)), Some(index.storage)));
        }
    }
    Ok((None, None))
}

fn table_storages(table: &Relation) -> Vec<u32> {
    [table.storage].into_iter().chain(table.witness).collect()
}

/// The primary key has no rows of its own.
fn index_storages(table: &Relation) -> Vec<u32> {
    let storages = table.indexes.iter().map(|index| index.storage);
    storages.filter(|storage| *storage != table.storage).collect()
}

fn all_storages(table: &Relation) -> Vec<u32> {
    [table_storages(table), index_storages(table)].concat()
}

fn sum(context: &mut Context, storages: impl IntoIterator<Item = u32>) -> Result<Datum> {
    let transaction = context.transaction()?;
    let mut bytes = 0;
    // Views have no storage.
    for storage in storages.into_iter().filter(|storage| *storage != 0) {
        bytes += transaction.count(storage)?.bytes;
    }
    Ok(Datum::Int(i64::try_from(bytes).unwrap_or(i64::MAX)))
}
