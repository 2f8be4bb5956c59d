//! Garbage collection by reference counts (GFS, section 4.4), and what ends at deadlines.
//!
//! Invariant: garbage never gets a reference again. So a collector may drop its chunks at any later
//! time, and several collectors may do so at once. A content's record stays until its chunks are
//! gone, so a collector that dies loses nothing.

use crate::exchange::{Answer, Collect, Collected, Forget};
use crate::limits::{MAINTENANCE_BYTES, MAINTENANCE_RECORDS};
use crate::records::{Bucket, Content, Garbage, Part, Upload};
use crate::refusal::{Failure, Result};
use crate::work::{Deadline, Due, Work};
use crate::{contents, names, uploads};
use bytes::Bytes;
use mutants::Threshold;

/// Hands out the contents that have been garbage for long enough. A joined one is taken apart, and
/// a later call hands out its parts.
pub(crate) fn collect(work: &mut Work<'_>, call: &Collect) -> Result<Answer> {
    let mut answer = Answer::default();
    let Some(due_ms) = work.now_ms.checked_sub(call.delay_ms) else { return Ok(answer) };
    let (from, to) = (names::GARBAGE.max(&call.from[..]), names::garbage_at(due_ms + 1));
    let most = Threshold::CollectedContents.of(MAINTENANCE_RECORDS);
    let due = work.between::<Garbage>(from, &to, most + 1)?;
    let mut totals = work.totals()?;
    let collected_before = totals.collected;
    for (place, (name, garbage)) in due.into_iter().enumerate() {
        if Threshold::CollectedContents.crossed_if(place == most) {
            answer.next = Some(name);
            break;
        }
        totals.collected = totals.collected.max(garbage.decision);
        match work.get::<Content>(&names::content(garbage.content))? {
            Some(content) if content.is_joined => {
                take_apart(work, garbage)?;
                answer.next = Some(names::garbage_at(garbage.since_ms));
                if work.draft.changed_bytes() >= MAINTENANCE_BYTES {
                    answer.next = Some(Bytes::from_static(names::GARBAGE));
                    break;
                }
            }
            Some(content) => answer.garbage.push(Collected { content, since_ms: garbage.since_ms }),
            None => work.draft.delete(name),
        }
    }
    if totals.collected > collected_before {
        work.put(names::TOTALS, &totals);
    }
    Ok(answer)
}

/// Releases some parts of a joined content, and deletes it after the last one. They have been
/// unreachable for as long as it has.
fn take_apart(work: &mut Work<'_>, garbage: Garbage) -> Result<()> {
    let most = Threshold::CollectedContents.of(MAINTENANCE_RECORDS);
    let parts = work.under::<Part>(&names::joined_parts(garbage.content), most)?;
    if parts.len() < most {
        work.draft.delete(names::content(garbage.content));
        work.draft.delete(names::garbage(&garbage));
    }
    for (name, part) in parts {
        work.draft.delete(name);
        contents::release_as(work, Garbage { content: part.content, ..garbage })?;
    }
    Ok(())
}

pub(crate) fn forget(work: &mut Work<'_>, call: &Forget) -> Result<()> {
    let mut totals = work.totals()?;
    for Collected { content, since_ms } in &call.garbage {
        let garbage = Garbage { content: content.id, since_ms: *since_ms, decision: 0 };
        let name = names::garbage(&garbage);
        // Another collector may have been first.
        if work.get::<Garbage>(&name)?.is_none() {
            continue;
        }
        work.draft.delete(name);
        work.draft.delete(names::content(content.id));
        for (_, group, bytes) in content.chunks() {
            let allotted = totals.allotted.entry(group.0).or_default();
            *allotted = allotted.saturating_sub(bytes);
        }
    }
    work.put(names::TOTALS, &totals);
    Ok(())
}

/// Ends what is due. What is left stays due, so the leader asks again.
pub(crate) fn on_time(work: &mut Work<'_>) -> Result<()> {
    let later = names::deadline(work.after(1), 0);
    for (name, deadline) in
        work.between::<Deadline>(names::DEADLINES, &later, MAINTENANCE_RECORDS)?
    {
        if work.draft.changed_bytes() >= MAINTENANCE_BYTES {
            break;
        }
        let has_ended = match deadline.due {
            Some(Due::OpenContent(id)) => contents::abandon(work, id).map(|()| true)?,
            Some(Due::Upload(path)) => match uploads::abort(work, &path) {
                Err(broken @ Failure::Broken(_)) => return Err(broken),
                // If its bucket is gone, the upload ends with the others there.
                Ok(()) | Err(Failure::Refused(_)) => true,
            },
            Some(Due::Record(record)) => {
                work.draft.delete(record);
                true
            }
            Some(Due::UploadsOf(bucket)) => discard_uploads(work, bucket)?,
            None => true,
        };
        if has_ended {
            work.draft.delete(name);
        }
    }
    Ok(())
}

/// Ends uploads of a deleted bucket. Returns whether none is left.
fn discard_uploads(work: &mut Work<'_>, number: u64) -> Result<bool> {
    let mut gone = Bucket { number, ..Bucket::default() };
    while work.draft.changed_bytes() < MAINTENANCE_BYTES {
        let Some((_, upload)) = work.under::<Upload>(&names::uploads(number, ""), 1)?.pop() else {
            return Ok(true);
        };
        uploads::discard(work, &mut gone, &upload)?;
    }
    Ok(false)
}
