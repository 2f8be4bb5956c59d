//! Functions that tell how large tables and indexes are: the bytes of their rows, once, and without
//! older versions.

use std::sync::Arc;

use sql_transactions::Check;
use sql_types::error::{Error, state};
use sql_types::value::binary_form;
use sql_types::value::cast::integer_out_of_range;
use sql_types::value::data_type::oid::{ANY, INT4, INT8, NAME, NUMERIC, OID, REGCLASS, TEXT};
use sql_types::value::data_type::{DataType, builtin};
use sql_types::value::datum::Datum;
use sql_types::value::numeric::Numeric;
use sql_types::value::text_form::Forms;

use super::{Function, function};
use crate::access::denied;
use crate::catalog::databases::Databases;
use crate::catalog::{self, Relation};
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
    function("pg_database_size", &[NAME], INT8, |c, a, _| database_size(c, a[0].as_text()))
        .stable(),
    function("pg_database_size", &[OID], INT8, |c, a, _| {
        let databases = Databases::load(c.transaction()?, Check::Never)?;
        let found = databases.all().find(|(oid, _)| a[0].as_int() == Some(i64::from(*oid)));
        found.map_or(Ok(Datum::Null), |(_, name)| database_size(c, name))
    })
    .stable(),
    function("pg_column_size", &[ANY], INT4, |c, a, s| {
        Ok(Datum::Int(value_size(&a[0], s.arguments[0], &c.forms()).try_into().unwrap_or(i64::MAX)))
    })
    .stable(),
    // No rows lie in a tablespace.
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

fn database_size(context: &mut Context, name: &str) -> Result<Datum> {
    let roles = crate::ddl::access::roles_in(context, name)?;
    let principal = roles.principal(&context.principal()?.name);
    if !principal.may_connect(&roles) && !principal.inherits("pg_read_all_stats") {
        return Err(denied(roles.database()).into());
    }
    let own = context.catalog()?;
    let catalog = match roles.database().oid {
        database if database == own.database => own,
        database => catalog::load(context.transaction()?, database)?,
    };
    sum(context, catalog.relations.values().flat_map(|relation| all_storages(relation)))
}

/// The bytes that PostgreSQL needs for a computed value, which is never compressed.
fn value_size(value: &Datum, data_type: DataType, forms: &Forms<'_>) -> usize {
    const LENGTH_WORD: usize = 4;
    let binary_size = || {
        let mut bytes = Vec::new();
        binary_form::write(value, data_type, forms, &mut bytes);
        bytes.len()
    };
    let bitmap = |values: &[Datum]| match values.iter().any(Datum::is_null) {
        true => values.len().div_ceil(8),
        false => 0,
    };
    match (usize::try_from(data_type.size()), value) {
        (Ok(fixed), _) => fixed,
        (_, Datum::Text(text)) if data_type.size() == -2 => text.len() + 1,
        (_, Datum::Array(array)) => {
            let header = 16 + 8 * array.dimensions.len() + bitmap(&array.values);
            let (header, element) = (header.next_multiple_of(8), DataType::plain(array.element));
            let values = array.values.iter().filter(|value| !value.is_null());
            let sizes = values.map(|value| value_size(value, element, forms));
            header + sizes.map(|size| size.next_multiple_of(alignment(element))).sum::<usize>()
        }
        (_, Datum::Record(record)) => {
            let header = (23 + bitmap(&record.values)).next_multiple_of(8);
            let fields = record.values.iter().zip(record.fields.iter());
            let fields = fields.filter(|(value, _)| !value.is_null());
            fields.fold(header, |end, (value, (_, kind))| match value_size(value, *kind, forms) {
                // Within a row, a short value has its length in one byte.
                size @ ..=130 if kind.size() == -1 => end + size - 3,
                size => end.next_multiple_of(alignment(*kind)) + size,
            })
        }
        // Its sign, weight and scale take two bytes instead of eight.
        (_, Datum::Numeric(_)) => LENGTH_WORD + binary_size() - 6,
        _ => LENGTH_WORD + binary_size(),
    }
}

fn alignment(data_type: DataType) -> usize {
    match builtin(data_type.oid).map(|kind| kind.align) {
        Some('c') => 1,
        Some('s') => 2,
        Some('d') => 8,
        _ => 4,
    }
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
