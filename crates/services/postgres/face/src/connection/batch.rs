//! Batch: the messages of one statement become one request, if they have arrived together.
//!
//! These are the Parse of the unnamed statement, Bind, Describe, Execute and Sync. A named Parse
//! stays apart, since a retried transaction must not run it again. Invariant: the Sync stays in
//! the reader, where an error skips to it and a COPY ignores it.

use crate::message_reader::MessageReader;
use sql::{Request, Session};

const PARTS_MAX: usize = 5;

/// The batch that begins with `first`, or that message alone.
pub(super) fn gather(first: Request, reader: &mut MessageReader, session: &Session) -> Request {
    let Some(count) = count_rest(&first, reader.arrived()) else { return first };
    let mut parts = Vec::with_capacity(PARTS_MAX);
    parts.push(first);
    if !reader.take_requests(count, &mut parts) {
        return parts.swap_remove(0);
    }
    if reader.next_kind() == Some(b'S')
        && let Some(Request::Execute { sync_follows, .. }) = parts.last_mut()
    {
        *sync_follows = true;
        // The commit of earlier statements may conflict. As a request of its own, it can be
        // repeated even if the rows of this statement were sent.
        if !session.awaits_sync() {
            parts.push(Request::Sync);
        }
    }
    Request::Batch(parts)
}

/// How many messages lead to the Execute of the same statement, if that has arrived.
fn count_rest<'a>(first: &Request, arrived: impl Iterator<Item = (u8, &'a [u8])>) -> Option<usize> {
    let mut arrived = arrived.zip(1..).peekable();
    let portal = match first {
        Request::Bind { portal, .. } => portal.as_bytes(),
        Request::Parse { statement, .. } if statement.is_empty() => {
            let ((b'B', [0, 0, ..]), _) = arrived.next()? else { return None };
            b""
        }
        _ => return None,
    };
    arrived.next_if(|((kind, _), _)| *kind == b'D');
    let ((kind, body), count) = arrived.next()?;
    (kind == b'E' && body.strip_prefix(portal)?.first() == Some(&0)).then_some(count)
}
