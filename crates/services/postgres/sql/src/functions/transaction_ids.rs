//! The ids of transactions, and the snapshots that tell which of them have ended.
//!
//! A transaction gets its id when it first asks for one, which takes a commit of its own
//! (`sql_transactions::TransactionId`). Each function has an older form whose ids are `bigint`.

use sql_rows::limits::TRANSACTION_IDS_LEVEL;
use sql_transactions::OpenIds;
use sql_types::error::{Error, state};
use sql_types::transaction_snapshot::TransactionSnapshot;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::context::Context;
use crate::outcome::{Fail, Result};
use crate::plan::Signature;
use crate::step::Need;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_current_xact_id", &[], XID8, current_id).stable(),
    function("txid_current", &[], INT8, older_current_id).stable(),
    function("pg_current_xact_id_if_assigned", &[], XID8, assigned_id).stable(),
    function("txid_current_if_assigned", &[], INT8, assigned_id).stable(),
    function("pg_current_snapshot", &[], PG_SNAPSHOT, current_snapshot).stable(),
    function("txid_current_snapshot", &[], TXID_SNAPSHOT, current_snapshot).stable(),
    function("pg_snapshot_xmin", &[PG_SNAPSHOT], XID8, xmin),
    function("txid_snapshot_xmin", &[TXID_SNAPSHOT], INT8, xmin),
    function("pg_snapshot_xmax", &[PG_SNAPSHOT], XID8, xmax),
    function("txid_snapshot_xmax", &[TXID_SNAPSHOT], INT8, xmax),
    function("pg_snapshot_xip", &[PG_SNAPSHOT], XID8, in_progress).set(),
    function("txid_snapshot_xip", &[TXID_SNAPSHOT], INT8, in_progress).set(),
    function("pg_visible_in_snapshot", &[XID8, PG_SNAPSHOT], BOOL, is_visible),
    function("txid_visible_in_snapshot", &[INT8, TXID_SNAPSHOT], BOOL, is_visible),
];

fn has_ids(context: &mut Context) -> Result<bool> {
    if context.transaction.id.is_some()
        || context.transaction()?.feature_level() >= TRANSACTION_IDS_LEVEL
    {
        return Ok(true);
    }
    context.check_snapshot().map(|()| false)
}

fn require_ids(context: &mut Context) -> Result<()> {
    if has_ids(context)? {
        return Ok(());
    }
    let message = format!("transaction ids need feature level {TRANSACTION_IDS_LEVEL}");
    let hint = "Upgrade all nodes, and finalize the upgrade.";
    Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).hint(hint).into())
}

fn current_id(context: &mut Context, _: &[Datum], _: &Signature) -> Result<Datum> {
    require_ids(context)?;
    loop {
        match context.transaction.id.take() {
            None => context.wait(Need::TransactionId(context.transaction_number))?,
            Some(Err(error)) => return Err(Fail::Error(error)),
            Some(Ok(id)) => {
                context.transaction.id = Some(Ok(id));
                return Ok(Datum::Int(id.number()));
            }
        }
    }
}

/// Below the feature level of ids, it is the start of the transaction, as in earlier releases.
fn older_current_id(context: &mut Context, none: &[Datum], signature: &Signature) -> Result<Datum> {
    match has_ids(context)? {
        true => current_id(context, none, signature),
        false => Ok(Datum::Int(context.transaction_number)),
    }
}

/// In PostgreSQL, the first write assigns the id.
fn assigned_id(context: &mut Context, none: &[Datum], signature: &Signature) -> Result<Datum> {
    match context.transaction.id.is_some() || context.has_writes() {
        true => current_id(context, none, signature),
        false => Ok(Datum::Null),
    }
}

fn current_snapshot(context: &mut Context, _: &[Datum], _: &Signature) -> Result<Datum> {
    context.refuse_in_past("pg_current_snapshot()")?;
    require_ids(context)?;
    // The bound speaks of the rows in all groups.
    context.require_wide()?;
    let (database, rows) = (context.known_catalog.database, context.transaction()?.snapshot());
    let known = context.statement.run.open_ids.take().filter(|(at, _)| *at == rows.timestamp());
    let snapshot = match known {
        Some((_, snapshot)) => snapshot,
        None => {
            let ids = OpenIds::read(&*rows, database)?;
            context.charge(1 + ids.open.len())?;
            context.has_read_ids |= !ids.open.is_empty();
            TransactionSnapshot { xmin: ids.lower_bound(), xmax: ids.next, in_progress: ids.open }
                .to_value()
        }
    };
    context.statement.run.open_ids = Some((rows.timestamp(), snapshot.clone()));
    Ok(snapshot)
}

fn xmin(_: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Datum::Int(TransactionSnapshot::of(&arguments[0]).xmin))
}

fn xmax(_: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    Ok(Datum::Int(TransactionSnapshot::of(&arguments[0]).xmax))
}

fn in_progress(_: &mut Context, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    let ids = TransactionSnapshot::of(&arguments[0]).in_progress.into_iter().map(Datum::Int);
    Ok(Datum::array(signature.result.oid, ids.collect()))
}

fn is_visible(_: &mut Context, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let id = arguments[0].as_int().unwrap_or_default();
    Ok(Datum::Bool(TransactionSnapshot::of(&arguments[1]).has_ended(id)))
}
