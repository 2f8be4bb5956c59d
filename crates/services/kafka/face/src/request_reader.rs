//! Reads requests within the [`RequestBudget`] that all connections share. The connection of a
//! request that stalls while others wait ends.
//!
//! A request is read into a buffer that has room for all of it. Those of full record batches are
//! reused, and an idle connection keeps none.

use crate::connection::refused;
use crate::limits::{
    FREE_REQUEST_BYTES, KEPT_BUFFERS, REQUEST_BUDGET_BYTES, REQUEST_BYTES_MAX, SMALL_BUDGET_BYTES,
    SMALL_REQUEST_BYTES,
};
use bytes::{Bytes, BytesMut};
use node::RequestBudget;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

const ARRIVAL_CHECK: Duration = RequestBudget::ARRIVAL_CHECK;

pub(crate) struct RequestReader {
    budget: RequestBudget,
    /// The empty ends of buffers. Each can take its buffer back once the request has ended.
    kept: Mutex<Vec<BytesMut>>,
}

impl Default for RequestReader {
    fn default() -> RequestReader {
        let large = memory::buffer_bytes(REQUEST_BYTES_MAX, REQUEST_BUDGET_BYTES);
        RequestReader::new(SMALL_BUDGET_BYTES - KEPT_BUFFERS * SMALL_REQUEST_BYTES, large)
    }
}

impl RequestReader {
    fn new(small_bytes: usize, large_bytes: usize) -> RequestReader {
        RequestReader {
            budget: RequestBudget::new(small_bytes, large_bytes),
            kept: Mutex::default(),
        }
    }

    /// Reads on until there are `length` bytes. Requests up to a small size are free, so that they
    /// never wait.
    pub(crate) async fn receive(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        received: &mut BytesMut,
        length: usize,
    ) -> io::Result<Option<OwnedSemaphorePermit>> {
        received.reserve(length.min(FREE_REQUEST_BYTES).saturating_sub(received.len()));
        while received.len() < length.min(FREE_REQUEST_BYTES) {
            more(stream, received).await?;
        }
        if length <= FREE_REQUEST_BYTES {
            return Ok(None);
        }
        let capacity = if is_reusable(length) { SMALL_REQUEST_BYTES } else { length };
        let memory = self.budget.reserve(capacity).await;
        if received.capacity() < length {
            let reused = is_reusable(length).then(|| self.free_buffer()).flatten();
            let mut buffer = reused.unwrap_or_else(|| BytesMut::with_capacity(capacity));
            buffer.extend_from_slice(received);
            *received = buffer;
        }
        let mut rest = stream.take(length.saturating_sub(received.len()) as u64);
        let (mut check_at, mut checked) = (Instant::now() + ARRIVAL_CHECK, received.len());
        while received.len() < length {
            tokio::select! {
                read = more(&mut rest, received) => {
                    read?;
                    continue;
                }
                () = sleep_until(check_at) => {}
            }
            if self.budget.has_stalled(length, received.len() - checked) {
                return Err(refused("a request stopped arriving while others waited"));
            }
            (check_at, checked) = (Instant::now() + ARRIVAL_CHECK, received.len());
        }
        Ok(Some(memory))
    }

    /// Takes a request of `length` bytes from what was received.
    pub(crate) fn split(&self, received: &mut BytesMut, length: usize) -> Bytes {
        let request = received.split_to(length).freeze();
        if length > FREE_REQUEST_BYTES && received.is_empty() {
            let (end, mut kept) = (std::mem::take(received), self.kept());
            if is_reusable(length) {
                // The newest one makes room: older requests end sooner.
                kept.truncate(KEPT_BUFFERS - 1);
                kept.push(end);
            }
        }
        request
    }

    fn free_buffer(&self) -> Option<BytesMut> {
        let mut kept = self.kept();
        let free = kept.iter_mut().position(|end| end.try_reclaim(SMALL_REQUEST_BYTES))?;
        Some(kept.remove(free))
    }

    fn kept(&self) -> MutexGuard<'_, Vec<BytesMut>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a request fills most of a kept buffer.
fn is_reusable(length: usize) -> bool {
    (SMALL_REQUEST_BYTES / 2..=SMALL_REQUEST_BYTES).contains(&length)
}

async fn more(stream: &mut (impl AsyncRead + Unpin), received: &mut BytesMut) -> io::Result<()> {
    match stream.read_buf(received).await? {
        0 => Err(refused("the client left in the middle of a request")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    #[ignore = "processes"]
    async fn a_request_that_stops_arriving_holds_up_no_others() {
        // There is memory for one large request.
        let reader = Arc::new(RequestReader::new(1 << 20, 3 << 20));
        let (mut client, mut stream) = tokio::io::duplex(4 << 20);
        client.write_all(&vec![0; 1 << 20]).await.expect("there is room");
        let own = Arc::clone(&reader);
        let stalled = tokio::spawn(async move {
            own.receive(&mut stream, &mut BytesMut::new(), 2 << 20).await.err()
        });
        tokio::time::sleep(ARRIVAL_CHECK + Duration::from_millis(500)).await;
        assert!(!stalled.is_finished(), "no other request needs its memory");

        let begun = Instant::now();
        for length in [40 << 10, 900 << 10, 2 << 20] {
            let (sent, mut received) = (vec![0; length], BytesMut::new());
            let memory = reader.receive(&mut &sent[..], &mut received, length).await;
            let memory = memory.expect("it arrives");
            assert_eq!((received.len(), memory.is_some()), (length, length > FREE_REQUEST_BYTES));
            let is_small = length <= SMALL_REQUEST_BYTES;
            assert!(!is_small || !stalled.is_finished(), "it waited for the stalled one");
        }
        assert!(begun.elapsed() < costs::time_limit(2 * ARRIVAL_CHECK), "{:?}", begun.elapsed());
        let error = stalled.await.expect("it ends").expect("its share was needed");
        assert!(error.to_string().contains("while others waited"), "{error}");
    }

    #[tokio::test]
    async fn a_buffer_is_reused_only_after_its_request_has_ended() {
        const LENGTH: usize = 900 << 10;
        let (reader, mut received) = (RequestReader::default(), BytesMut::new());
        let sent = (0..10).map(|number| vec![number; LENGTH]).collect::<Vec<_>>().concat();
        let mut stream = &sent[..];
        let mut next = async || {
            reader.receive(&mut stream, &mut received, LENGTH).await.expect("it arrives");
            let request = reader.split(&mut received, LENGTH);
            assert_eq!(received.capacity(), 0, "the connection keeps no buffer");
            request
        };
        let address = next().await.as_ptr();
        let mut requests = Vec::new();
        for _ in 1..10 {
            requests.push(next().await);
        }
        assert_eq!(requests[0].as_ptr(), address);
        assert!(requests.concat() == sent[LENGTH..]);
        assert_eq!(reader.kept().len(), KEPT_BUFFERS);
    }
}
