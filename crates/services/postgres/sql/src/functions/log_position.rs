//! What monitoring tools ask about PostgreSQL's write-ahead log.
//!
//! The position is the timestamp of the statement's snapshot, which grows with commits and counts
//! no bytes. From its first publication on, a database counts the bytes of its change log instead.
//! Each node answers as a primary with one empty segment file.

use std::sync::Arc;

use sql_types::value::data_type::oid::*;
use sql_types::value::datum::{Datum, Record};
use sql_types::value::log_position::{number, of_number};
use sql_types::value::numeric::Numeric;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::Signature;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_current_wal_lsn", &[], PG_LSN, current).volatile(),
    function("pg_current_wal_insert_lsn", &[], PG_LSN, current).volatile(),
    function("pg_current_wal_flush_lsn", &[], PG_LSN, current).volatile(),
    function("pg_wal_lsn_diff", &[PG_LSN, PG_LSN], NUMERIC, difference),
    function("-", &[PG_LSN, PG_LSN], NUMERIC, difference),
    function("pg_last_wal_receive_lsn", &[], PG_LSN, |_, _, _| Ok(Datum::Null)).volatile(),
    function("pg_last_wal_replay_lsn", &[], PG_LSN, |_, _, _| Ok(Datum::Null)).volatile(),
    function("pg_last_xact_replay_timestamp", &[], TIMESTAMPTZ, |_, _, _| Ok(Datum::Null))
        .volatile(),
    function("pg_ls_waldir", &[], RECORD, |_, _, _| Ok(segments())).volatile().set(),
];

/// postgres_exporter fails if the sum of the sizes is NULL, so there is one empty segment.
fn segments() -> Datum {
    let fields = super::tools::record_fields("pg_ls_waldir").unwrap_or_default();
    let values = vec![Datum::text("000000010000000000000001"), Datum::Int(0), Datum::Null];
    Datum::array(RECORD, vec![Datum::Record(Arc::new(Record { fields, values }))])
}

fn current(context: &mut Context, _: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(of_number(context.end_of_log()?.0))
}

fn difference(_: &mut Context, positions: &[Datum], _: &Signature) -> Result<Datum> {
    let bytes = i128::from(number(&positions[0])) - i128::from(number(&positions[1]));
    Ok(Datum::numeric(Numeric::parse(&bytes.to_string()).expect("it is an integer")?))
}
