//! Functions for advisory locks, each with one `bigint` or two integers as its key.
//!
//! Not here: the locks themselves (`context::locking`).

use bytes::Bytes;
use sql_types::error::{Error, state};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, SessionBody, function};
use crate::context::Context;
use crate::locks::Strength::{self, Exclusive, Shared};
use crate::outcome::Result;
use crate::plan::Signature;

pub(super) static FUNCTIONS: [[Function; 2]; 10] = [
    keyed("pg_advisory_lock", VOID, |c, a, s| lock(c, a, s, Exclusive, Scope::Session)),
    keyed("pg_advisory_lock_shared", VOID, |c, a, s| lock(c, a, s, Shared, Scope::Session)),
    keyed("pg_try_advisory_lock", BOOL, |c, a, s| lock(c, a, s, Exclusive, Scope::Session)),
    keyed("pg_try_advisory_lock_shared", BOOL, |c, a, s| lock(c, a, s, Shared, Scope::Session)),
    keyed("pg_advisory_xact_lock", VOID, |c, a, s| lock(c, a, s, Exclusive, Scope::Transaction)),
    keyed("pg_advisory_xact_lock_shared", VOID, |c, a, s| {
        lock(c, a, s, Shared, Scope::Transaction)
    }),
    keyed("pg_try_advisory_xact_lock", BOOL, |c, a, s| {
        lock(c, a, s, Exclusive, Scope::Transaction)
    }),
    keyed("pg_try_advisory_xact_lock_shared", BOOL, |c, a, s| {
        lock(c, a, s, Shared, Scope::Transaction)
    }),
    keyed("pg_advisory_unlock", BOOL, |c, a, _| unlock(c, a, Exclusive)),
    keyed("pg_advisory_unlock_shared", BOOL, |c, a, _| unlock(c, a, Shared)),
];

pub(super) static UNLOCK_ALL: &[Function] =
    &[function("pg_advisory_unlock_all", &[], VOID, |c, _, _| {
        c.begin_ordered_effect()?;
        if c.locks.counts_session_locks() {
            c.statements.forbid_retry();
        }
        c.locker().unlock_all_advisory();
        Ok(Datum::text(""))
    })
    .volatile()];

#[derive(PartialEq)]
enum Scope {
    Session,
    Transaction,
}

const fn keyed(name: &'static str, result: u32, body: SessionBody) -> [Function; 2] {
    [
        function(name, &[INT8], result, body).volatile(),
        function(name, &[INT4, INT4], result, body).volatile(),
    ]
}

/// Advisory locks share the table with row locks, under keys that no row has.
fn key(context: &Context, arguments: &[Datum]) -> Bytes {
    let mut key = vec![0; 4];
    key.extend_from_slice(context.database.as_bytes());
    for value in arguments {
        key.push(0);
        key.extend_from_slice(&value.as_int().unwrap_or(0).to_be_bytes());
    }
    key.into()
}

/// The functions without a result wait for the lock.
fn lock(
    context: &mut Context,
    arguments: &[Datum],
    signature: &Signature,
    strength: Strength,
    scope: Scope,
) -> Result<Datum> {
    let (key, waits) = (key(context, arguments), signature.result.oid == VOID);
    let taken = context.locker().lock_advisory(&key, strength, waits, scope == Scope::Session)?;
    // The first lock of a statement needs no thread to wait for. Later ones do.
    context.begin_effects()?;
    Ok(if waits { Datum::text("") } else { Datum::Bool(taken) })
}

fn unlock(context: &mut Context, arguments: &[Datum], strength: Strength) -> Result<Datum> {
    context.begin_ordered_effect()?;
    let key = key(context, arguments);
    let had = context.locker().unlock_advisory(&key, strength);
    if had && !context.locks.counts_session_lock(&key) {
        context.statements.forbid_retry();
    }
    if !had {
        let mode = if strength == Shared { "ShareLock" } else { "ExclusiveLock" };
        let message = format!("you don't own a lock of type {mode}");
        context.notice("WARNING", Error::new(state::WARNING, message));
    }
    Ok(Datum::Bool(had))
}
