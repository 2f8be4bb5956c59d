//! Properties: what an index can do, and which statements can change a relation.

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::bind::accepts_write;
use crate::catalog::index_methods::access_method;
use crate::catalog::{Catalog, Index, TriggerEvent};
use crate::context::Context;
use crate::outcome::Result;

/// The bits of `pg_relation_is_updatable`.
const UPDATE: i64 = 4;
const INSERT: i64 = 8;
const DELETE: i64 = 16;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_indexam_has_property", &[OID, TEXT], BOOL, |_, a, _| {
        Ok(of_method(number(&a[0]), a[1].as_text()).map_or(Datum::Null, Datum::Bool))
    })
    .stable(),
    function("pg_index_has_property", &[REGCLASS, TEXT], BOOL, |c, a, _| {
        let found = index(&*c.catalog()?, &a[0]).and_then(|it| of_index(it, a[1].as_text()));
        Ok(found.map_or(Datum::Null, Datum::Bool))
    })
    .stable(),
    function("pg_index_column_has_property", &[REGCLASS, INT4, TEXT], BOOL, |c, a, _| {
        let catalog = c.catalog()?;
        let column = index(&catalog, &a[0]).zip(position(&a[1]));
        let found = column.and_then(|(index, at)| of_column(index, at, a[2].as_text()));
        Ok(found.map_or(Datum::Null, Datum::Bool))
    })
    .stable(),
    function("pg_relation_is_updatable", &[REGCLASS, BOOL], INT4, |c, a, _| {
        writes(c, &a[0], None, &a[1]).map(Datum::Int)
    })
    .stable(),
    function("pg_column_is_updatable", &[REGCLASS, INT2, BOOL], BOOL, |c, a, _| {
        let Some(column) = position(&a[1]) else { return Ok(Datum::Bool(false)) };
        Ok(Datum::Bool(writes(c, &a[0], Some(column), &a[2])? & !INSERT == UPDATE | DELETE))
    })
    .stable(),
];

fn number(value: &Datum) -> u32 {
    value.as_int().and_then(|value| u32::try_from(value).ok()).unwrap_or(0)
}

fn position(column: &Datum) -> Option<usize> {
    (number(column) as usize).checked_sub(1)
}

fn index<'a>(catalog: &'a Catalog, oid: &Datum) -> Option<&'a Index> {
    let oid = number(oid);
    catalog.relation_or_indexed(oid)?.indexes.iter().find(|index| index.oid == oid)
}

fn is_among(method: u32, names: &[&str]) -> bool {
    names.iter().any(|name| access_method(name) == method)
}

fn of_method(method: u32, name: &str) -> Option<bool> {
    Some(match name {
        "can_order" | "can_unique" => is_among(method, &["btree"]),
        "can_include" => is_among(method, &["btree", "gist", "spgist"]),
        "can_multi_col" => is_among(method, &["btree", "gin", "gist", "brin"]),
        "can_exclude" => is_among(method, &["btree", "hash", "gist", "spgist"]),
        _ => return None,
    })
}

fn of_index(index: &Index, name: &str) -> Option<bool> {
    let method = access_method(&index.method);
    Some(match name {
        "clusterable" => is_among(method, &["btree", "gist"]),
        "index_scan" => !is_among(method, &["gin", "brin"]),
        "bitmap_scan" => true,
        "backward_scan" => is_among(method, &["btree", "hash"]),
        _ => return None,
    })
}

fn of_column(index: &Index, position: usize, name: &str) -> Option<bool> {
    let is_ordered = is_among(access_method(&index.method), &["btree"]);
    let key = index.keys.get(position);
    let holds = match name {
        _ if position >= index.keys.len() + index.included.len() => return None,
        "asc" => !key?.descending,
        "desc" => key?.descending,
        "nulls_first" => key?.nulls_first,
        "nulls_last" => !key?.nulls_first,
        "orderable" => key.is_some(),
        "distance_orderable" => false,
        "returnable" => true,
        "search_array" | "search_nulls" => key.map(|_| true)?,
        _ => return None,
    };
    Some(holds && is_ordered)
}

fn writes(
    context: &mut Context,
    oid: &Datum,
    column: Option<usize>,
    with_triggers: &Datum,
) -> Result<i64> {
    let catalog = context.catalog()?;
    let Some(relation) = catalog.relation(number(oid)) else { return Ok(0) };
    let with_triggers = matches!(with_triggers, Datum::Bool(true));
    let mut bits = 0;
    for (event, bit) in [
        (TriggerEvent::Update, UPDATE),
        (TriggerEvent::Insert, INSERT),
        (TriggerEvent::Delete, DELETE),
    ] {
        if accepts_write(context, relation, event, column, with_triggers)? {
            bits |= bit;
        }
    }
    Ok(bits)
}
