//! Connect Schema: describes a record as Kafka Connect's `JsonConverter` expects it in the field
//! `schema`, with the names that Debezium gives.

use std::fmt::Write;

use sql_types::value::data_type::{element_of, oid};
use sql_types::value::json::write_string;

use super::key_columns;
use crate::catalog::{Changefeed, Relation};

const SOURCE: &str = concat!(
    r#"{"type":"struct","fields":["#,
    r#"{"type":"string","optional":false,"field":"connector"},"#,
    r#"{"type":"string","optional":false,"field":"db"},"#,
    r#"{"type":"string","optional":false,"field":"schema"},"#,
    r#"{"type":"string","optional":false,"field":"table"},"#,
    r#"{"type":"string","optional":true,"field":"snapshot"},"#,
    r#"{"type":"int64","optional":false,"field":"ts_ms"},"#,
    r#"{"type":"int64","optional":true,"field":"txId"},"#,
    r#"{"type":"int64","optional":true,"field":"lsn"}"#,
    r#"],"optional":false,"name":"quorate.Source","field":"source"},"#,
    r#"{"type":"string","optional":false,"field":"op"},"#,
    r#"{"type":"int64","optional":true,"field":"ts_ms"}"#,
);

/// It is part of each key, and so must never change.
pub(crate) fn key_schema(table: &Relation, feed: &Changefeed) -> String {
    let mut out = String::new();
    write_fields(table, key_columns(table).map(|at| (at, false)), &mut out);
    let _ = write!(out, r#""optional":false,"name":"{}.Key"}}"#, feed.topic);
    out
}

/// The name of a topic needs no escapes.
pub(super) fn write_value_schema(table: &Relation, feed: &Changefeed, out: &mut String) {
    out.push_str(r#"{"type":"struct","fields":["#);
    for field in ["before", "after"] {
        let columns = feed.sent_columns(table).map(|at| (at, !table.columns[at].not_null));
        write_fields(table, columns, out);
        let _ =
            write!(out, r#""optional":true,"name":"{}.Value","field":"{field}"}},"#, feed.topic);
    }
    let _ = write!(out, r#"{SOURCE}],"optional":false,"name":"{}.Envelope"}}"#, feed.topic);
}

/// Begins a struct. Each column comes with whether it can be null.
fn write_fields(table: &Relation, columns: impl Iterator<Item = (usize, bool)>, out: &mut String) {
    out.push_str(r#"{"type":"struct","fields":["#);
    for (number, (position, is_optional)) in columns.enumerate() {
        let column = &table.columns[position];
        out.push_str(if number > 0 { "," } else { "" });
        let _ = match element_of(column.data_type.oid).map(type_name) {
            Some(items) => {
                write!(out, r#"{{"type":"array","items":{{"type":"{items}","optional":true}}"#)
            }
            None => write!(out, r#"{{"type":"{}""#, type_name(column.data_type.oid)),
        };
        let _ = write!(out, r#","optional":{is_optional},"field":"#);
        write_string(&column.name, out);
        out.push('}');
    }
    out.push_str("],");
}

fn type_name(kind: u32) -> &'static str {
    match kind {
        oid::BOOL => "boolean",
        oid::INT2 => "int16",
        oid::INT4 => "int32",
        oid::INT8 | oid::OID => "int64",
        oid::FLOAT4 => "float",
        oid::FLOAT8 => "double",
        oid::BYTEA => "bytes",
        _ => "string",
    }
}
