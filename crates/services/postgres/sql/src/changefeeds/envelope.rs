//! Envelope: a change as Debezium's JSON.
//!
//! Invariant: a value's form depends on no setting of the session, so each `before` equals the
//! `after` of the record before it. Not here: the end of a value, with its time (`outbox`).

use std::fmt::Write;

use outbox::limits::FEED_RECORD_BYTES;
use outbox::{FeedRecord, Tail};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, element_of, is_integer, oid};
use sql_types::value::datum::Datum;
use sql_types::value::json::write_string;
use sql_types::value::text_form::{Forms, Style, to_text};
use sql_types::work::bytes_of;

use super::connect_schema::{key_schema, write_value_schema};
use super::key_columns;
use crate::catalog::{Changefeed, Relation};
use crate::context::Context;

/// Of key and value. The batch around them takes the rest.
const RECORD_BYTES: usize = FEED_RECORD_BYTES - 1024;

/// What has happened to a row.
#[derive(Clone, Copy)]
pub(crate) enum RowChange<'a> {
    /// The initial snapshot has found it.
    Read(&'a [Datum]),
    Create(&'a [Datum]),
    Update {
        old: &'a [Datum],
        new: &'a [Datum],
    },
    Delete(&'a [Datum]),
}

/// How an array with several dimensions is written. A schema allows only one depth.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrays {
    Nested,
    Flat,
}

/// The primary key, as an object.
pub(super) fn key(context: &Context, table: &Relation, row: &[Datum]) -> Result<String, Error> {
    let mut out = String::new();
    write_row(context, table, key_columns(table), row, Arrays::Nested, &mut out)?;
    Ok(out)
}

/// Fails with 54000 if it is too large.
pub(super) fn record(
    context: &Context,
    table: &Relation,
    feed: &Changefeed,
    change: RowChange<'_>,
) -> Result<FeedRecord, Error> {
    let (operation, row, before, after) = match change {
        RowChange::Read(row) => (b'r', row, None, Some(row)),
        RowChange::Create(row) => (b'c', row, None, Some(row)),
        RowChange::Update { old, new } => (b'u', new, Some(old), Some(new)),
        RowChange::Delete(row) => (b'd', row, Some(row), None),
    };
    let (mut key, mut out) = (String::new(), String::with_capacity(512));
    let (arrays, end) = if feed.has_schemas { (Arrays::Flat, "}") } else { (Arrays::Nested, "") };
    if feed.has_schemas {
        key = format!("{{\"schema\":{},\"payload\":", key_schema(table, feed));
        out.push_str("{\"schema\":");
        write_value_schema(table, feed, &mut out);
        out.push_str(",\"payload\":");
    }
    write_row(context, table, key_columns(table), row, arrays, &mut key)?;
    key.push_str(end);
    for (field, row) in [("{\"before\":", before), (",\"after\":", after)] {
        out.push_str(field);
        match row {
            Some(row) => {
                write_row(context, table, feed.sent_columns(table), row, arrays, &mut out)?
            }
            None => out.push_str("null"),
        }
    }
    out.push_str(",\"source\":{\"connector\":\"quorate\"");
    let root = feed.root.and_then(|root| context.known_catalog.relation(root));
    let named = root.map_or(table, |root| &**root);
    let schema = context.known_catalog.schema_name(named.schema);
    for (field, name) in [("db", &*context.database), ("schema", schema), ("table", &named.name)] {
        let _ = write!(out, ",\"{field}\":");
        write_string(name, &mut out);
    }
    let _ = write!(out, ",\"snapshot\":\"{}\"", operation == b'r');
    if key.len() + out.len() > RECORD_BYTES {
        return Err(too_large(table));
    }
    let tail = Tail { operation, is_wrapped: feed.has_schemas };
    Ok(FeedRecord { topic: feed.topic_id(), key: key.into(), head: out.into(), tail })
}

fn too_large(table: &Relation) -> Error {
    let (name, most) = (&table.name, FEED_RECORD_BYTES >> 20);
    let message = format!("a changefeed's record of table \"{name}\" would exceed {most} MiB");
    Error::new(state::PROGRAM_LIMIT, message)
        .detail("The record of an update has the old row and the new one.")
        .hint("A changefeed with a list of columns can leave out the large ones.")
}

fn write_row(
    context: &Context,
    table: &Relation,
    columns: impl Iterator<Item = usize>,
    row: &[Datum],
    arrays: Arrays,
    out: &mut String,
) -> Result<(), Error> {
    let style = Style::default();
    let forms = Forms { style: &style, roles: None, search_path: &[], ..context.forms() };
    out.push('{');
    for (number, position) in columns.enumerate() {
        if out.len() + bytes_of(&row[position..=position]) / 8 > RECORD_BYTES {
            return Err(too_large(table));
        }
        out.push_str(if number > 0 { "," } else { "" });
        write_string(&table.columns[position].name, out);
        out.push(':');
        let (value, kind) = (&row[position], table.columns[position].data_type);
        match (value, arrays) {
            (Datum::Array(array), Arrays::Flat) if element_of(kind.oid).is_some() => {
                let element = DataType { oid: array.element, ..kind };
                write_array(&array.values, &[], element, &forms, out);
            }
            (Datum::Array(_), Arrays::Flat) => write_string(&to_text(value, kind, &forms), out),
            _ => write_value(value, kind, &forms, out),
        }
    }
    out.push('}');
    Ok(())
}

fn write_value(value: &Datum, kind: DataType, forms: &Forms<'_>, out: &mut String) {
    match (value, kind.oid) {
        (Datum::Null, _) => out.push_str("null"),
        (Datum::Bool(value), _) => out.push_str(if *value { "true" } else { "false" }),
        (Datum::Int(value), _) if is_integer(kind.oid) || kind.oid == oid::OID => {
            let _ = write!(out, "{value}");
        }
        (Datum::Float(number), _) if number.is_finite() => {
            out.push_str(&to_text(value, kind, forms));
        }
        (Datum::Text(text), oid::TEXT | oid::VARCHAR) => write_string(text, out),
        (Datum::Bytes(bytes), oid::BYTEA) => {
            write_string(&data_encoding::BASE64.encode(bytes), out);
        }
        (Datum::Array(array), _) => {
            let element = DataType { oid: array.element, ..kind };
            write_array(&array.values, &array.dimensions, element, forms, out);
        }
        (_, oid::TIMESTAMP | oid::TIMESTAMPTZ) => {
            write_string(&iso_8601(to_text(value, kind, forms)), out);
        }
        _ => write_string(&to_text(value, kind, forms), out),
    }
}

fn write_array(
    values: &[Datum],
    dimensions: &[(i32, i32)],
    element: DataType,
    forms: &Forms<'_>,
    out: &mut String,
) {
    let inner = dimensions.get(1..).unwrap_or_default();
    let each: usize = inner.iter().map(|(length, _)| length.unsigned_abs() as usize).product();
    out.push('[');
    for (number, part) in values.chunks(each.max(1)).enumerate() {
        out.push_str(if number > 0 { "," } else { "" });
        match inner {
            [] => write_value(&part[0], element, forms, out),
            _ => write_array(part, inner, element, forms, out),
        }
    }
    out.push(']');
}

/// Of a timestamp in UTC. One before the year 1 keeps its text.
fn iso_8601(text: String) -> String {
    if text.ends_with("BC") { text } else { text.replacen(' ', "T", 1).replace("+00", "Z") }
}
