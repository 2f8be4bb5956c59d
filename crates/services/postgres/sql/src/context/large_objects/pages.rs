//! Pages: the bytes of a large object, in rows of 2 KiB as `pg_largeobject` shows them.
//!
//! A page that is missing or short reads as zeros. The end of the last page is the object's size.

use std::collections::BTreeMap;
use std::ops::Range;

use sql_types::error::state;
use sql_types::limits::TEXT_BYTES;
use sql_types::value::data_type::oid;
use sql_types::value::datum::{Datum, Row};

use super::number;
use super::statements::Statement;
use crate::context::Context;
use crate::outcome::{Result, refuse};

const PAGE_BYTES: u64 = 2048;
/// Pages have numbers of 31 bits, which makes almost 4 TiB.
pub(crate) const OBJECT_BYTES_MAX: u64 = i32::MAX as u64 * PAGE_BYTES;
/// The pages that one statement reads or writes.
const BATCH_PAGES: u64 = 512;

pub(crate) fn size(context: &mut Context, object: u32) -> Result<u64> {
    let last = Statement::LastPage.run(context, &[number(object)])?.pop();
    Ok(last.map(page_of).map_or(0, |(page, data)| page * PAGE_BYTES + data.as_bytes().len() as u64))
}

/// Fewer bytes than wanted if the object ends before.
pub(crate) fn read(context: &mut Context, object: u32, start: u64, wanted: u64) -> Result<Vec<u8>> {
    let end = size(context, object)?.min(start.saturating_add(wanted));
    let length = end.saturating_sub(start) as usize;
    if length > TEXT_BYTES {
        return refuse(state::PROGRAM_LIMIT, "large object read request is too large");
    }
    context.work.reserve(2 * length)?;
    let mut bytes = vec![0; length];
    for batch in batches(start..end) {
        for (page, data) in stored(context, object, batch)? {
            copy_common((data.as_bytes(), page * PAGE_BYTES), (&mut bytes, start));
        }
    }
    Ok(bytes)
}

pub(crate) fn write(context: &mut Context, object: u32, start: u64, bytes: &[u8]) -> Result<()> {
    let end = start + bytes.len() as u64;
    if end > OBJECT_BYTES_MAX {
        let message = format!("invalid large object write request size: {}", bytes.len());
        return refuse(state::INVALID_PARAMETER_VALUE, message);
    }
    for batch in batches(start..end) {
        let old = stored(context, object, batch.clone())?;
        let changed = batch.map(|page| {
            let mut data = old.get(&page).map_or(Vec::new(), |data| data.as_bytes().to_vec());
            let written = (end - page * PAGE_BYTES).min(PAGE_BYTES) as usize;
            data.resize(data.len().max(written), 0);
            copy_common((bytes, start), (&mut data, page * PAGE_BYTES));
            (page, data)
        });
        put(context, object, changed)?;
    }
    Ok(())
}

/// Cuts the object, or extends it with zeros.
pub(crate) fn truncate(context: &mut Context, object: u32, length: u64) -> Result<()> {
    let last = length / PAGE_BYTES;
    let old = stored(context, object, last..last + 1)?.remove(&last);
    let mut data = old.map_or(Vec::new(), |data| data.as_bytes().to_vec());
    data.resize((length % PAGE_BYTES) as usize, 0);
    Statement::RemovePages.run(context, &[number(object), page_number(last)])?;
    put(context, object, std::iter::once((last, data)))
}

/// The pages that hold these bytes.
fn batches(bytes: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = if bytes.is_empty() { 0 } else { bytes.end.div_ceil(PAGE_BYTES) };
    let firsts = (bytes.start / PAGE_BYTES..end).step_by(BATCH_PAGES as usize);
    firsts.map(move |first| first..end.min(first + BATCH_PAGES))
}

/// Copies the part of the object that both sides cover. Each comes with its offset.
fn copy_common((from, from_start): (&[u8], u64), (to, to_start): (&mut [u8], u64)) {
    let start = from_start.max(to_start);
    let from = from.get((start - from_start) as usize..).unwrap_or_default();
    let to = to.get_mut((start - to_start) as usize..).unwrap_or_default();
    let length = from.len().min(to.len());
    to[..length].copy_from_slice(&from[..length]);
}

fn page_number(page: u64) -> Datum {
    assert!(page <= i32::MAX as u64, "callers keep within the size of an object");
    Datum::Int(page.cast_signed())
}

fn page_of(mut row: Row) -> (u64, Datum) {
    (row[0].as_int().unwrap_or(0).cast_unsigned(), row.swap_remove(1))
}

fn stored(context: &mut Context, object: u32, pages: Range<u64>) -> Result<BTreeMap<u64, Datum>> {
    let bounds = [number(object), page_number(pages.start), page_number(pages.end - 1)];
    Ok(Statement::Pages.run(context, &bounds)?.into_iter().map(page_of).collect())
}

fn put(
    context: &mut Context,
    object: u32,
    pages: impl Iterator<Item = (u64, Vec<u8>)>,
) -> Result<()> {
    let (numbers, data) =
        pages.map(|(page, data)| (page_number(page), Datum::Bytes(data.into()))).unzip();
    let values = [number(object), Datum::array(oid::INT4, numbers), Datum::array(oid::BYTEA, data)];
    Statement::PutPages.run(context, &values).map(drop)
}
