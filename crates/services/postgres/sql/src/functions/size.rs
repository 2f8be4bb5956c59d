//! Functions that tell how large tables and indexes are: the bytes of their rows, once, and without
//! older versions.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::cast::integer_out_of_range;
use sql_types::value::data_type::oid::{ANY, INT8, NUMERIC, REGCLASS, TEXT};
use sql_types::value::datum::Datum;
use sql_types::value::numeric::Numeric;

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
    // Tablespaces hold the tables of other databases too, which a session cannot read.
    function("pg_tablespace_size", &[ANY], INT8, |_, _, _| Ok(Datum::Null)).stable(),
    function("pg_size_pretty", &[INT8], TEXT, |_, a, _| pretty(a[0].as_numeric())),
    function("pg_size_pretty", &[NUMERIC], TEXT, |_, a, _| pretty(a[0].as_numeric())),
    function("pg_size_bytes", &[TEXT], INT8, |_, a, _| bytes_in(a[0].as_text())),
];

/// The table with this number, or the one with this index, and the storage of the index.
fn find(context: &mut Context, oid: &Datum) -> Result<(Option<Arc<Relation>>, Option<u32>)> {
    let catalog = context.catalog()?;
    let oid = u32::try_from(oid.as_int().unwrap_or(0)).unwrap_or(0);
    if let Some(relation) = catalog.relation(oid) {
        return Ok((Some(Arc::clone(relation)), None));
    }
    Ok(catalog.index(oid).map(|(table, index)| (Arc::clone(table), index.storage)).unzip())
}

fn table_storages(table: &Relation) -> Vec<u32> {
    [table.storage].into_iter().chain(table.witness).collect()
}

/// The primary key has no rows of its own.
fn index_storages(table: &Relation) -> Vec<u32> {
    let storages = table.stored_indexes().map(|index| index.storage);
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

const UNITS: [&str; 6] = ["bytes", "kB", "MB", "GB", "TB", "PB"];

fn pretty(bytes: Numeric) -> Result<Datum> {
    let (mut size, mut unit) = (bytes.clone(), 0);
    while size.absolute() >= Numeric::from(10_240_i64) && unit + 1 < UNITS.len() {
        unit += 1;
        let halves = bytes.divide_whole(&Numeric::from(1_i64 << (10 * unit - 1)))?;
        size = halves.divide(&Numeric::from(2_i64))?.round(0)?;
    }
    Ok(Datum::text(format!("{size} {}", UNITS[unit])))
}

fn bytes_in(text: &str) -> Result<Datum> {
    let invalid =
        || Error::new(state::INVALID_PARAMETER_VALUE, format!("invalid size: \"{text}\""));
    let number = text.trim().trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let name = &text.trim()[number.len()..];
    let size = Numeric::parse(number.trim()).ok_or_else(invalid)??;
    let unit = UNITS.iter().position(|unit| name.is_empty() || unit.eq_ignore_ascii_case(name));
    let unit = unit.ok_or_else(|| invalid().detail(format!("Invalid size unit: \"{name}\".")))?;
    let bytes = size.multiply(&Numeric::from(1_i64 << (10 * unit)))?.to_integer();
    Ok(Datum::Int(bytes.ok_or_else(|| integer_out_of_range(INT8))?))
}
