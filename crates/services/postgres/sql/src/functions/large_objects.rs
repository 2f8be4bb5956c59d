//! The functions of large objects (PostgreSQL manual, chapter "Large Objects").
//!
//! `lo_open` checks the privileges for all calls with its descriptor.

use sql_types::error::state;
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::Datum;

use super::{Function, function};
use crate::access::Privileges;
use crate::context::Context;
use crate::context::large_objects::descriptors::Descriptor;
use crate::context::large_objects::pages::{self, OBJECT_BYTES_MAX};
use crate::context::large_objects::{LargeObject, Purpose};
use crate::outcome::{Result, refuse};

/// The flags of `lo_open`.
const FOR_WRITING: i64 = 0x2_0000;
const FOR_READING: i64 = 0x4_0000;

/// As with a user's function, the caller keeps its snapshot if a statement in here has waited.
macro_rules! volatile {
    ($name:literal, $arguments:expr, $result:ident, $body:expr) => {
        function($name, &$arguments, $result, |context, arguments, _| {
            let body: fn(&mut Context, &[Datum]) -> Result<Datum> = $body;
            context.keeping_snapshot(|context| body(context, arguments))
        })
        .volatile()
    };
}

pub(super) static FUNCTIONS: &[Function] = &[
    volatile!("lo_creat", [INT4], OID, |c, _| create(c, "lo_creat()", 0, &[])),
    volatile!("lo_create", [OID], OID, |c, a| create(c, "lo_create()", oid_of(&a[0]), &[])),
    volatile!("lo_from_bytea", [OID, BYTEA], OID, |c, a| {
        create(c, "lo_from_bytea()", oid_of(&a[0]), a[1].as_bytes())
    }),
    volatile!("lo_unlink", [OID], INT4, unlink),
    volatile!("lo_get", [OID], BYTEA, |c, a| get(c, &a[0], 0, u64::MAX)),
    volatile!("lo_get", [OID, INT8, INT4], BYTEA, |c, a| match u64::try_from(int(&a[2])) {
        Ok(length) => get(c, &a[0], int(&a[1]), length),
        Err(_) => refuse(state::INVALID_PARAMETER_VALUE, "requested length cannot be negative"),
    }),
    volatile!("lo_put", [OID, INT8, BYTEA], VOID, put),
    volatile!("lo_open", [OID, INT4], INT4, open),
    volatile!("lo_close", [INT4], INT4, |c, a| {
        c.transaction.large_objects.close(int(&a[0])).map(|()| Datum::Int(0))
    }),
    volatile!("loread", [INT4, INT4], BYTEA, read),
    volatile!("lowrite", [INT4, BYTEA], INT4, write),
    volatile!("lo_lseek", [INT4, INT4, INT4], INT4, |c, a| narrow("lo_lseek", seek(c, a)?, a)),
    volatile!("lo_lseek64", [INT4, INT8, INT4], INT8, seek),
    volatile!("lo_tell", [INT4], INT4, |c, a| narrow("lo_tell", tell(c, a)?, a)),
    volatile!("lo_tell64", [INT4], INT8, tell),
    volatile!("lo_truncate", [INT4, INT4], INT4, |c, a| truncate(c, "lo_truncate()", a)),
    volatile!("lo_truncate64", [INT4, INT8], INT4, |c, a| truncate(c, "lo_truncate64()", a)),
];

fn int(value: &Datum) -> i64 {
    value.as_int().unwrap_or(0)
}

fn oid_of(value: &Datum) -> u32 {
    int(value) as u32
}

/// `target` says in an error what the number was for.
fn offset(value: i64, target: &str) -> Result<u64> {
    match u64::try_from(value) {
        Ok(offset @ ..=OBJECT_BYTES_MAX) => Ok(offset),
        _ => {
            let message = format!("invalid large object {target} target: {value}");
            refuse(state::INVALID_PARAMETER_VALUE, message)
        }
    }
}

fn create(context: &mut Context, caller: &str, wanted: u32, bytes: &[u8]) -> Result<Datum> {
    context.refuse_if_read_only(caller)?;
    let object = LargeObject::create(context, wanted)?;
    pages::write(context, object, 0, bytes)?;
    Ok(Datum::Int(object.into()))
}

fn unlink(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.refuse_if_read_only("lo_unlink()")?;
    let object = LargeObject::owned(context, oid_of(&arguments[0]))?;
    object.remove(context)?;
    context.transaction.large_objects.close_all_of(object.oid);
    Ok(Datum::Int(1))
}

fn get(context: &mut Context, object: &Datum, start: i64, length: u64) -> Result<Datum> {
    let object = LargeObject::permitted(context, oid_of(object), Purpose::Read)?;
    Ok(Datum::Bytes(pages::read(context, object.oid, offset(start, "seek")?, length)?.into()))
}

fn put(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    context.refuse_if_read_only("lo_put()")?;
    let object = LargeObject::permitted(context, oid_of(&arguments[0]), Purpose::Write)?;
    context.require(Privileges::SELECT, object.securable())?;
    pages::write(
        context,
        object.oid,
        offset(int(&arguments[1]), "seek")?,
        arguments[2].as_bytes(),
    )?;
    Ok(Datum::text(""))
}

/// Every descriptor can read. The first write locks the object.
fn open(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let flags = int(&arguments[1]);
    if flags & (FOR_READING | FOR_WRITING) == 0 {
        let message = format!("invalid flags for opening a large object: {flags}");
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    let is_writable = flags & FOR_WRITING != 0;
    if is_writable {
        context.refuse_if_read_only("lo_open(INV_WRITE)")?;
    }
    let object = LargeObject::permitted(context, oid_of(&arguments[0]), Purpose::Read)?;
    if is_writable {
        context.require(Privileges::UPDATE, object.securable())?;
    }
    let version = object.version.filter(|_| !is_writable);
    let descriptor = Descriptor { object: object.oid, position: 0, is_writable, version };
    Ok(Datum::Int(context.transaction.large_objects.open(descriptor)? as i64))
}

/// The one that the first argument names.
fn descriptor<'c>(context: &'c mut Context, arguments: &[Datum]) -> Result<&'c mut Descriptor> {
    context.transaction.large_objects.get_mut(int(&arguments[0]))
}

/// The same if it can write. Its object is locked.
fn writing(context: &mut Context, caller: &str, arguments: &[Datum]) -> Result<Descriptor> {
    context.refuse_if_read_only(caller)?;
    let found = *descriptor(context, arguments)?;
    if !found.is_writable {
        let number = int(&arguments[0]);
        let message = format!("large object descriptor {number} was not opened for writing");
        return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
    }
    LargeObject::find(context, found.object, Purpose::Write).map(|_| found)
}

fn read(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let Descriptor { object, position, version, .. } = *descriptor(context, arguments)?;
    let bytes = pages::read(context, object, position, int(&arguments[1]).max(0).cast_unsigned())?;
    // An object that another transaction has removed must not look as if it had ended, and a reader
    // must not get parts of two versions.
    let found = LargeObject::find(context, object, Purpose::Read)?;
    if version.is_some() && version != found.version {
        let message =
            format!("could not serialize access due to concurrent update of large object {object}");
        return refuse(state::SERIALIZATION_FAILURE, message);
    }
    descriptor(context, arguments)?.position += bytes.len() as u64;
    Ok(Datum::Bytes(bytes.into()))
}

fn write(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let Descriptor { object, position, .. } = writing(context, "lowrite()", arguments)?;
    let bytes = arguments[1].as_bytes();
    pages::write(context, object, position, bytes)?;
    descriptor(context, arguments)?.position += bytes.len() as u64;
    Ok(Datum::Int(bytes.len() as i64))
}

fn seek(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let Descriptor { object, position, .. } = *descriptor(context, arguments)?;
    let from = match int(&arguments[2]) {
        0 => 0,
        1 => position,
        2 => pages::size(context, object)?,
        other => {
            return refuse(
                state::INVALID_PARAMETER_VALUE,
                format!("invalid whence setting: {other}"),
            );
        }
    };
    let target = offset(from.cast_signed().saturating_add(int(&arguments[1])), "seek")?;
    descriptor(context, arguments)?.position = target;
    Ok(Datum::Int(target.cast_signed()))
}

fn tell(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int(descriptor(context, arguments)?.position.cast_signed()))
}

/// A position as a function of 32 bits returns it.
fn narrow(caller: &str, position: Datum, arguments: &[Datum]) -> Result<Datum> {
    if i32::try_from(int(&position)).is_ok() {
        return Ok(position);
    }
    let number = int(&arguments[0]);
    let message = format!("{caller} result out of range for large-object descriptor {number}");
    refuse(state::NUMERIC_OUT_OF_RANGE, message)
}

fn truncate(context: &mut Context, caller: &str, arguments: &[Datum]) -> Result<Datum> {
    let Descriptor { object, .. } = writing(context, caller, arguments)?;
    pages::truncate(context, object, offset(int(&arguments[1]), "truncation")?)?;
    Ok(Datum::Int(0))
}
