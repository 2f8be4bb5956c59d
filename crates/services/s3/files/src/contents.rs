//! The life of a content: it is opened, committed, referred to, and released as garbage.

use crate::exchange::{Answer, Open, Renew, Shorten};
use crate::limits::{BLOCKS_MAX, CHUNKS_MAX, CONTENT_BYTES_MAX};
use crate::records::{Content, Garbage, Id};
use crate::refusal::{Code, Result, refuse};
use crate::work::{Due, Work};
use crate::{names, objects, uploads};
use mutants::{Bug, planted};
use std::collections::BTreeMap;

pub(crate) fn open(work: &mut Work<'_>, call: &Open) -> Result<Answer> {
    let Open { purpose, bytes, shape, groups, lifetime_ms } = call;
    if *bytes > CONTENT_BYTES_MAX {
        return refuse(Code::EntityTooLarge, format!("{bytes} bytes need a multipart upload"));
    }
    let is_possible = shape.chunk_bytes() > 0
        && shape.chunk_blocks <= BLOCKS_MAX
        && bytes.div_ceil(shape.chunk_bytes()) <= CHUNKS_MAX;
    if !is_possible || groups.is_empty() {
        return refuse(Code::InvalidRequest, format!("no chunks can hold {bytes} bytes"));
    }
    let mut totals = work.totals()?;
    let emptiest = |allotted: &BTreeMap<u32, u64>| {
        let least = groups.iter().min_by_key(|group| allotted.get(*group).copied().unwrap_or(0));
        *least.expect("there are groups")
    };
    let (mut first, scheme) = match purpose.upload {
        Some(id) => uploads::admit_part(work, call, id, emptiest(&totals.allotted))
            .map(|(group, scheme)| (Some(group), scheme))?,
        None => objects::admit(work, purpose, *bytes).map(|()| (None, None))?,
    };
    let until_ms = work.after(*lifetime_ms);
    let (id, bytes, shape) = (work.id, *bytes, *shape);
    let mut content =
        Content { id, bytes, shape, open_until_ms: Some(until_ms), ..Content::default() };
    for number in 0..bytes.div_ceil(shape.chunk_bytes()) {
        let group = first.take().unwrap_or_else(|| emptiest(&totals.allotted));
        let length = shape.chunk_bytes().min(bytes - number * shape.chunk_bytes());
        *totals.allotted.entry(group).or_default() += length;
        content.groups.push(group);
    }
    work.put(names::TOTALS, &totals);
    work.put(names::content(id), &content);
    work.set_deadline(until_ms, id, Due::OpenContent(id));
    Ok(Answer { content: Some(content), scheme, ..Answer::default() })
}

pub(crate) fn renew(work: &mut Work<'_>, call: &Renew) -> Result<()> {
    let Some(mut content) = close(work, call.content)? else { return expired() };
    let until_ms = work.after(call.lifetime_ms);
    content.open_until_ms = Some(until_ms);
    work.put(names::content(content.id), &content);
    work.set_deadline(until_ms, content.id, Due::OpenContent(content.id));
    Ok(())
}

/// The chunks beyond the new length were never written.
pub(crate) fn shorten(work: &mut Work<'_>, call: &Shorten) -> Result<()> {
    let content = work.get::<Content>(&names::content(call.content))?;
    let Some(long) = content.filter(|it| it.open_until_ms.is_some()) else { return expired() };
    if call.bytes > long.bytes {
        return refuse(Code::InvalidRequest, format!("no chunks can hold {} bytes", call.bytes));
    }
    let (mut short, mut totals) = (Content { bytes: call.bytes, ..long.clone() }, work.totals()?);
    for ((_, group, before), (.., after)) in long.chunks().zip(short.chunks()) {
        let allotted = totals.allotted.entry(group.0).or_default();
        *allotted = allotted.saturating_sub(before - after);
    }
    short.groups.truncate(short.bytes.div_ceil(short.shape.chunk_bytes()) as usize);
    work.put(names::TOTALS, &totals);
    work.put(names::content(short.id), &short);
    Ok(())
}

/// Makes an open content garbage. One that was committed meanwhile stays.
pub(crate) fn abandon(work: &mut Work<'_>, id: Id) -> Result<()> {
    if let Some(content) = close(work, id)? {
        work.put(names::content(id), &content);
        discard(work, Garbage { content: id, since_ms: work.now_ms, decision: work.id.decision });
    }
    Ok(())
}

/// Gives an open content its first reference. Returns its length.
pub(crate) fn commit(work: &mut Work<'_>, id: Id) -> Result<u64> {
    let mut content = close(work, id)?;
    if planted(Bug::ExpiredChunkCommitted) {
        content = work.get(&names::content(id))?;
    }
    let Some(content) = content else { return expired() };
    work.put(names::content(id), &Content { references: 1, open_until_ms: None, ..content });
    Ok(content.bytes)
}

/// Counts one more reference to a content that has one.
pub(crate) fn retain(work: &mut Work<'_>, id: Id) -> Result<()> {
    let Some(mut content) = referenced(work, id)? else { return Ok(()) };
    content.references += 1;
    work.put(names::content(id), &content);
    Ok(())
}

/// Counts one reference less.
pub(crate) fn release(work: &mut Work<'_>, id: Id) -> Result<()> {
    release_as(work, Garbage { content: id, since_ms: work.now_ms, decision: work.id.decision })
}

/// As [`release`]. After the last reference, the content is this garbage.
pub(crate) fn release_as(work: &mut Work<'_>, garbage: Garbage) -> Result<()> {
    let Some(mut content) = referenced(work, garbage.content)? else { return Ok(()) };
    content.references -= 1;
    work.put(names::content(content.id), &content);
    if content.references == 0 {
        discard(work, garbage);
    }
    Ok(())
}

/// A name without its content can still be deleted or replaced, so that is no failure.
fn referenced(work: &Work<'_>, id: Id) -> Result<Option<Content>> {
    Ok(work.get::<Content>(&names::content(id))?.filter(|content| content.references > 0))
}

fn discard(work: &mut Work<'_>, garbage: Garbage) {
    work.put(names::garbage(&garbage), &garbage);
}

/// The content if it is open, no longer with a deadline. The caller stores it.
fn close(work: &mut Work<'_>, id: Id) -> Result<Option<Content>> {
    let Some(mut content) = work.get::<Content>(&names::content(id))? else { return Ok(None) };
    let Some(until_ms) = content.open_until_ms.take() else { return Ok(None) };
    assert_eq!(content.references, 0, "an open content has no references");
    work.clear_deadline(until_ms, id);
    Ok(Some(content))
}

fn expired<T>() -> Result<T> {
    refuse(Code::Expired, "the write has stood still for too long; send it again")
}
