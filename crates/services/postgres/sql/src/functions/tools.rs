//! Functions that graphical tools and generators of interfaces ask: about sequences,
//! indexes and the server.

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::fields;
use sql_types::functions::operator::elements;
use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::date_time::{MICROS_PER_DAY, UNIX_EPOCH_DAYS};
use sql_types::value::datum::{Datum, Record};

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::system_tables::ObjectNames;

const TEXTS: u32 = 1009;
const INTEGERS: u32 = 1007;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_postmaster_start_time", &[], TIMESTAMPTZ, |c, _, _| {
        Ok(Datum::Int(c.outside.started_at() - UNIX_EPOCH_DAYS * MICROS_PER_DAY))
    })
    .stable(),
    // Rows of the catalog have the number of its last change, and so count as new each time.
    function("age", &[XID], INT4, |_, _, _| Ok(Datum::Int(0))).stable(),
    function("mxid_age", &[XID], INT4, |_, _, _| Ok(Datum::Int(0))).stable(),
    // No command reports its progress.
    function("pg_stat_get_progress_info", &[TEXT], RECORD, |_, _, _| {
        Ok(Datum::array(RECORD, Vec::new()))
    })
    .stable()
    .set(),
    function("pg_sequence_parameters", &[OID], RECORD, |c, a, _| sequence(c, &a[0])).stable(),
    function("parse_ident", &[TEXT], TEXTS, |_, a, _| parts_of_name(a[0].as_text(), true)),
    function("parse_ident", &[TEXT, BOOL], TEXTS, |_, a, _| {
        parts_of_name(a[0].as_text(), a[1].is_true())
    }),
    function("pg_blocking_pids", &[INT4], INTEGERS, |c, a, _| {
        let blockers = c.blocking_processes(a[0].as_int().unwrap_or(0))?;
        Ok(Datum::array(INT4, blockers.into_iter().map(|id| Datum::Int(id.into())).collect()))
    })
    .volatile(),
    function("pg_is_wal_replay_paused", &[], BOOL, |_, _, _| {
        let error = Error::new(state::NOT_IN_PREREQUISITE_STATE, "recovery is not in progress");
        Err(error.hint("Recovery control functions can only be executed during recovery.").into())
    })
    .volatile(),
    function("pg_current_logfile", &[], TEXT, |_, _, _| Ok(Datum::Null)).volatile(),
    function("pg_current_logfile", &[TEXT], TEXT, |_, _, _| Ok(Datum::Null)).volatile(),
    function("pg_get_ruledef", &[OID], TEXT, |_, _, _| Ok(Datum::Null)).stable(),
    function("oidvectortypes", &[OIDVECTOR], TEXT, |c, a, _| {
        let (catalog, path) = (c.catalog()?, c.settings.search_path.clone());
        let types = elements(&a[0]).iter().map(|kind| DataType::plain(type_of(kind)));
        let shown = types.map(|kind| catalog.shown_type(kind, &path));
        Ok(Datum::text(shown.collect::<Vec<_>>().join(", ")))
    })
    .stable(),
    function("pg_describe_object", &[OID, OID, INT4], TEXT, |c, a, _| described(c, a)).stable(),
];

/// The fields of the records that a function returns.
pub(super) fn record_fields(name: &str) -> Option<Arc<[(String, DataType)]>> {
    Some(match name {
        "sequence_state" => fields(&[("last_value", INT8), ("log_cnt", INT8), ("is_called", BOOL)]),
        "pg_ls_waldir" => fields(&[("name", TEXT), ("size", INT8), ("modification", TIMESTAMPTZ)]),
        "pg_create_logical_replication_slot" => fields(&[("slot_name", NAME), ("lsn", PG_LSN)]),
        "pg_replication_slot_advance" => fields(&[("slot_name", NAME), ("end_lsn", PG_LSN)]),
        "pg_get_publication_tables" => {
            fields(&[("pubid", OID), ("relid", OID), ("attrs", INT2VECTOR), ("qual", PG_NODE_TREE)])
        }
        "pg_partition_tree" => fields(&[
            ("relid", REGCLASS),
            ("parentrelid", REGCLASS),
            ("isleaf", BOOL),
            ("level", INT4),
        ]),
        "pg_stat_get_progress_info" => {
            let first = fields(&[("pid", INT4), ("datid", OID), ("relid", OID)]);
            let others = (1..=20).map(|place| (format!("param{place}"), DataType::plain(INT8)));
            first.iter().cloned().chain(others).collect()
        }
        "aclexplode" => fields(&[
            ("grantor", OID),
            ("grantee", OID),
            ("privilege_type", TEXT),
            ("is_grantable", BOOL),
        ]),
        "pg_sequence_parameters" => fields(&[
            ("start_value", INT8),
            ("minimum_value", INT8),
            ("maximum_value", INT8),
            ("increment", INT8),
            ("cycle_option", BOOL),
            ("cache_size", INT8),
            ("data_type", OID),
        ]),
        _ => return None,
    })
}

fn type_of(value: &Datum) -> u32 {
    u32::try_from(value.as_int().unwrap_or(0)).unwrap_or(0)
}

/// psql asks for the members of extensions.
fn described(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let (catalog, search_path) = (context.catalog()?, &context.settings.search_path);
    let [class, object, column] = [0, 1, 2].map(|at| type_of(&arguments[at]));
    let names = ObjectNames { catalog: &catalog, search_path };
    Ok(names.described(class, object, column)?.map_or(Datum::Null, Datum::text))
}

fn sequence(context: &mut Context, value: &Datum) -> Result<Datum> {
    let catalog = context.catalog()?;
    let found = catalog.relation(type_of(value));
    let Some(found) = found.and_then(|relation| relation.sequence.as_ref()) else {
        let message = format!("relation with OID {} is not a sequence", type_of(value));
        return refuse(state::WRONG_OBJECT_TYPE, message);
    };
    let mut values: Vec<Datum> =
        [found.start, found.least, found.greatest, found.increment].map(Datum::Int).into();
    values.extend([Datum::Bool(found.cycle), Datum::Int(found.cache)]);
    values.push(Datum::Int(i64::from(found.data_type.oid)));
    let fields = record_fields("pg_sequence_parameters").unwrap_or_else(|| Arc::from([]));
    Ok(Datum::Record(Arc::new(Record { fields, values })))
}

/// `schema."Table"` as an array. What follows the name is refused if `strict`.
fn parts_of_name(text: &str, strict: bool) -> Result<Datum> {
    let invalid = |detail: &str| {
        let message = format!("string is not a valid identifier: \"{text}\"");
        let error = Error::new(state::INVALID_PARAMETER_VALUE, message);
        Err(if detail.is_empty() { error } else { error.detail(detail) }.into())
    };
    let begins = |letter: char| letter.is_ascii_alphabetic() || letter == '_' || !letter.is_ascii();
    let goes_on = |letter: char| begins(letter) || letter.is_ascii_digit() || letter == '$';
    let (mut parts, mut rest) = (Vec::new(), text.trim_start());
    loop {
        let mut part = String::new();
        if let Some(quoted) = rest.strip_prefix('"') {
            rest = quoted;
            loop {
                let Some((before, after)) = rest.split_once('"') else {
                    return invalid("String has unclosed double quotes.");
                };
                part.push_str(before);
                rest = after;
                match rest.strip_prefix('"') {
                    Some(after) => rest = after,
                    None => break,
                }
                part.push('"');
            }
            if part.is_empty() {
                return invalid("Quoted identifier must not be empty.");
            }
        } else if rest.starts_with(begins) {
            let end = rest.find(|letter: char| !goes_on(letter)).unwrap_or(rest.len());
            part = rest[..end].to_ascii_lowercase();
            rest = &rest[end..];
        } else if rest.starts_with('.') {
            return invalid("No valid identifier before \".\".");
        } else {
            let detail = if parts.is_empty() { "" } else { "No valid identifier after \".\"." };
            return invalid(detail);
        }
        parts.push(Datum::text(part));
        rest = rest.trim_start();
        match rest.strip_prefix('.') {
            Some(after) => rest = after.trim_start(),
            None if rest.is_empty() || !strict => return Ok(Datum::array(TEXT, parts)),
            None => return invalid(""),
        }
    }
}
