//! The functions of publications and replication slots.

use std::sync::Arc;

use sql_replication::{Lsn, SlotAnswer, SlotRequest};
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::{Array, Datum, Record};
use sql_types::value::log_position::{number, of_number};

use super::tools::record_fields;
use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::Signature;
use crate::settings::PostgresVersion;

const CREATE: &str = "pg_create_logical_replication_slot";
const ADVANCE: &str = "pg_replication_slot_advance";
const TABLES: &str = "pg_get_publication_tables";

pub(super) static FUNCTIONS: &[Function] = &[
    function(CREATE, &[NAME, NAME], RECORD, create).volatile(),
    function(CREATE, &[NAME, NAME, BOOL], RECORD, create).volatile(),
    function(CREATE, &[NAME, NAME, BOOL, BOOL], RECORD, create).volatile(),
    function(CREATE, &[NAME, NAME, BOOL, BOOL, BOOL], RECORD, create).volatile(),
    function("pg_drop_replication_slot", &[NAME], VOID, |c, a, _| {
        c.change_slot(SlotRequest::Drop { name: text(&a[0]), waits: false })?;
        Ok(Datum::text(""))
    })
    .volatile(),
    function(ADVANCE, &[NAME, PG_LSN], RECORD, advance).volatile(),
    function(TABLES, &[TEXT], RECORD, tables).stable().variadic().set(),
    function("pg_get_replica_identity_index", &[REGCLASS], REGCLASS, |c, a, _| {
        let table = c.catalog()?.relation(oid_of(&a[0])).cloned();
        let index = table.as_ref().and_then(|table| table.identity_index());
        Ok(index.map_or(Datum::Null, |index| Datum::Int(index.oid.into())))
    })
    .stable(),
    function("pg_relation_is_publishable", &[REGCLASS], BOOL, |c, a, _| {
        let table = c.catalog()?.relation(oid_of(&a[0])).cloned();
        Ok(Datum::Bool(table.is_some_and(|table| table.is_publishable())))
    })
    .stable(),
];

fn text(value: &Datum) -> String {
    value.as_text().to_owned()
}

fn oid_of(value: &Datum) -> u32 {
    value.as_int().and_then(|oid| u32::try_from(oid).ok()).unwrap_or(0)
}

fn record(function: &str, values: Vec<Datum>) -> Datum {
    Datum::Record(Arc::new(Record { fields: record_fields(function).unwrap_or_default(), values }))
}

fn create(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let is_set = |at: usize| arguments.get(at).and_then(Datum::as_bool) == Some(true);
    if is_set(3) {
        return Err(Error::unsupported("Two-phase decoding").into());
    }
    let request = context.slot_creation(&text(&arguments[0]), &text(&arguments[1]), is_set(2))?;
    let SlotAnswer::Created(lsn, _) = context.change_slot(request)? else {
        unreachable!("that is the answer to a creation")
    };
    Ok(record(CREATE, vec![arguments[0].clone(), of_number(lsn.0)]))
}

fn advance(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (name, to, by) = (text(&arguments[0]), Lsn(number(&arguments[1])), context.slot_reader());
    let SlotAnswer::Position(lsn) = context.change_slot(SlotRequest::Advance { name, to, by })?
    else {
        unreachable!("that is the answer to an advance")
    };
    Ok(record(ADVANCE, vec![arguments[0].clone(), of_number(lsn.0)]))
}

fn tables(context: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let names = match arguments {
        [Datum::Array(names)] => &names.values[..],
        names => names,
    };
    let (catalog, mut publications, mut rows) = (context.catalog()?, Vec::new(), Vec::new());
    for name in names.iter().filter(|name| !name.is_null()).map(text) {
        let Some(publication) = catalog.publication_named(&name) else {
            return refuse(
                state::UNDEFINED_OBJECT,
                format!("publication \"{name}\" does not exist"),
            );
        };
        publications.push(publication);
    }
    for publication in &publications {
        for table in publication.sent_tables(&catalog) {
            // Another publication sends it under the name of its partitioned table.
            if publications.iter().any(|it| it.target(&catalog, table).is_some_and(|it| it.0 > 0)) {
                continue;
            }
            let columns =
                publication.columns_of(table).into_iter().map(|at| Datum::Int(at as i64 + 1));
            let columns = Datum::Array(Arc::new(Array::list(INT2, 0, columns.collect())));
            // Version 15 names only the columns of a list.
            let has_list =
                publication.tables.get(&table.oid).is_some_and(|it| it.columns.is_some());
            let is_named = has_list || context.version() != PostgresVersion::V15;
            let columns = if is_named { columns } else { Datum::Null };
            let [publication, table] =
                [publication.oid, table.oid].map(|oid| Datum::Int(oid.into()));
            rows.push(record(TABLES, vec![publication, table, columns, Datum::Null]));
        }
    }
    Ok(Datum::array(RECORD, rows))
}
