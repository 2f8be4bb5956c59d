//! Sends records to clients that take them slowly, without keeping these in memory.
//!
//! Clients read from the network when the application asks for records, which may be minutes later.
//! So an answer that was not taken at once gives its memory back. Its batches are read again from
//! the partition, one at a time, as the client takes them.

use crate::connection::refused;
use crate::limits::{BUDGET_UNIT_BYTES, IDLE_CLIENT, SLOW_CLIENT, SLOW_CLIENT_BYTES};
use bytes::Bytes;
use clocks::GroupId;
use node::SecureStream;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use store::Engine;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};
use topics::{HEADER_BYTES, Reader};

/// Where a batch of an answer comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredBatch {
    pub(crate) group: GroupId,
    pub(crate) partition: u64,
    pub(crate) offset: u64,
}

/// A part of an answer.
enum Part {
    Small(Bytes),
    Batch {
        stored: StoredBatch,
        bytes: usize,
        /// With the checksum of the records: the batch that is read again must be the same.
        header: Bytes,
    },
}

/// What is left of an answer.
pub(crate) struct SlowAnswer {
    parts: Vec<Part>,
    /// What the client has taken of the first part.
    taken: usize,
}

impl SlowAnswer {
    /// `batches` are the places of all batches within `bytes`, in their order, and `taken` is what
    /// the client has already.
    pub(crate) fn new(
        bytes: &Bytes,
        batches: &[(Range<usize>, StoredBatch)],
        taken: usize,
    ) -> SlowAnswer {
        let copy = |range: Range<usize>| Bytes::copy_from_slice(&bytes[range]);
        let (mut parts, mut at, mut skipped) = (Vec::new(), 0, 0);
        let mut add = |range: Range<usize>, part: Part| {
            if range.end > taken && !range.is_empty() {
                parts.push(part);
            } else if range.end <= taken {
                skipped = range.end;
            }
        };
        for (range, stored) in batches {
            add(at..range.start, Part::Small(copy(at..range.start)));
            let header = copy(range.start..range.start + HEADER_BYTES);
            add(range.clone(), Part::Batch { stored: *stored, bytes: range.len(), header });
            at = range.end;
        }
        add(at..bytes.len(), Part::Small(copy(at..bytes.len())));
        SlowAnswer { parts, taken: taken - skipped }
    }

    pub(crate) async fn send(
        self,
        stream: &mut SecureStream,
        engine: &Arc<dyn Engine>,
        budget: &Arc<Semaphore>,
    ) -> io::Result<()> {
        let mut taken = self.taken;
        for part in self.parts {
            match part {
                Part::Small(bytes) => write_within(stream, &bytes[taken..], IDLE_CLIENT).await?,
                Part::Batch { stored, bytes, header } => {
                    while taken < bytes {
                        let batch = read(engine, stored, (bytes, &header))?;
                        // A client that takes nothing keeps no more than this.
                        let next = taken.saturating_add(SLOW_CLIENT_BYTES).min(bytes);
                        let piece = Bytes::copy_from_slice(&batch[taken..next]);
                        drop(batch);
                        write_within(stream, &piece, IDLE_CLIENT).await?;
                        taken = next;
                        let units = (bytes - taken).div_ceil(BUDGET_UNIT_BYTES) as u32;
                        if taken < bytes
                            && let Ok(_memory) = budget.try_acquire_many(units)
                        {
                            let batch = read(engine, stored, (bytes, &header))?;
                            taken += write_quickly(stream, &batch[taken..]).await?;
                        }
                    }
                }
            }
            taken = 0;
        }
        stream.flush().await
    }
}

/// Reads a batch again.
fn read(
    engine: &Arc<dyn Engine>,
    stored: StoredBatch,
    (bytes, header): (usize, &Bytes),
) -> io::Result<Bytes> {
    let reader = Reader::open(engine, stored.group);
    let found =
        reader.and_then(|reader| reader.fetch(stored.partition, stored.offset, u64::MAX, 1));
    let batch = found.ok().and_then(|found| found.batches.into_iter().next());
    let is_same = |batch: &Bytes| batch.len() == bytes && batch.starts_with(header);
    // The client asks again, and finds what is there now.
    let gone = || refused("the client took its records so slowly that they were deleted");
    batch.filter(is_same).ok_or_else(gone)
}

async fn write_within(
    stream: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
    max_wait: Duration,
) -> io::Result<()> {
    let written = timeout(max_wait, stream.write_all(bytes)).await;
    written.map_err(|_| refused("the client took no answer"))?
}

/// Writes for a moment, and returns how much the client has taken.
pub(crate) async fn write_quickly(
    stream: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
) -> io::Result<usize> {
    let (mut taken, until) = (0, Instant::now() + SLOW_CLIENT);
    while taken < bytes.len() {
        match timeout_at(until, stream.write(&bytes[taken..])).await {
            Ok(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => taken += written?,
            Err(_) => break,
        }
    }
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_left_begins_where_the_client_is() {
        let bytes = Bytes::from(vec![7; 1000]);
        let stored = StoredBatch { group: GroupId(16), partition: 1, offset: 0 };
        let batches = [(10..400, stored), (400..900, stored)];
        let left = |taken| {
            let left = SlowAnswer::new(&bytes, &batches, taken);
            let length = |part: &Part| match part {
                Part::Small(bytes) => bytes.len(),
                Part::Batch { bytes, .. } => *bytes,
            };
            let all: usize = left.parts.iter().map(length).sum();
            (left.parts.len(), left.taken, all - left.taken)
        };
        assert_eq!(left(0), (4, 0, 1000));
        assert_eq!(left(9), (4, 9, 991));
        assert_eq!(left(10), (3, 0, 990));
        assert_eq!(left(500), (2, 100, 500));
        assert_eq!(left(1000), (0, 0, 0));
    }
}
