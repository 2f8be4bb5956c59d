//! Request Budget: the node's memory for requests on their way in.
//!
//! Small requests have memory of their own, which large ones cannot take. A request reserves its
//! whole length at once, so none waits for memory that another waiting request holds. While others
//! wait, a request that stops arriving loses its share, and its connection ends.
//!
//! A request is read into a buffer that has room for all of it. Those of full record batches are
//! reused, and an idle connection keeps none.

use crate::connection::refused;
use crate::limits::{
    ARRIVAL_BYTES, ARRIVAL_CHECK, BUDGET_UNIT_BYTES, FREE_REQUEST_BYTES, KEPT_BUFFERS,
    REQUEST_BUDGET_BYTES, REQUEST_BYTES_MAX, SMALL_BUDGET_BYTES, SMALL_REQUEST_BYTES,
};
use bytes::{Bytes, BytesMut};
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

pub(crate) struct RequestBudget {
    small: Part,
    large: Part,
    /// The empty ends of buffers. Each can take its buffer back once the request has ended.
    kept: Mutex<Vec<BytesMut>>,
}

struct Part {
    units: Arc<Semaphore>,
    /// Requests that wait for memory.
    waiting: AtomicUsize,
}

/// Counts a request as waiting until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Default for RequestBudget {
    fn default() -> RequestBudget {
        let large = memory::buffer_bytes(REQUEST_BYTES_MAX, REQUEST_BUDGET_BYTES);
        RequestBudget::new(SMALL_BUDGET_BYTES - KEPT_BUFFERS * SMALL_REQUEST_BYTES, large)
    }
}

impl RequestBudget {
    fn new(small_bytes: usize, large_bytes: usize) -> RequestBudget {
        let part = |bytes| Part {
            units: Arc::new(Semaphore::new(bytes / BUDGET_UNIT_BYTES)),
            waiting: AtomicUsize::new(0),
        };
        RequestBudget { small: part(small_bytes), large: part(large_bytes), kept: Mutex::default() }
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
        let part = if length <= SMALL_REQUEST_BYTES { &self.small } else { &self.large };
        let capacity = if is_reusable(length) { SMALL_REQUEST_BYTES } else { length };
        let memory = part.reserve(capacity).await;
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
            if received.len() - checked < ARRIVAL_BYTES && part.is_short() {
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

impl Part {
    /// Reserves the memory. Requests that wait are served in their order.
    async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        let _waiting = Waiting::new(&self.waiting);
        let units = bytes.div_ceil(BUDGET_UNIT_BYTES) as u32;
        let reserved = Arc::clone(&self.units).acquire_many_owned(units).await;
        reserved.expect("it is never closed")
    }

    fn is_short(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

impl Waiting<'_> {
    fn new(count: &AtomicUsize) -> Waiting<'_> {
        count.fetch_add(1, Ordering::Relaxed);
        Waiting(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    #[ignore = "processes"]
    async fn a_request_that_stops_arriving_holds_up_no_others() {
        // There is memory for one large request.
        let budget = Arc::new(RequestBudget::new(1 << 20, 3 << 20));
        let (mut client, mut stream) = tokio::io::duplex(4 << 20);
        client.write_all(&vec![0; 1 << 20]).await.expect("there is room");
        let own = Arc::clone(&budget);
        let stalled = tokio::spawn(async move {
            own.receive(&mut stream, &mut BytesMut::new(), 2 << 20).await.err()
        });
        tokio::time::sleep(ARRIVAL_CHECK + Duration::from_millis(500)).await;
        assert!(!stalled.is_finished(), "no other request needs its memory");

        let begun = Instant::now();
        for length in [40 << 10, 900 << 10, 2 << 20] {
            let (sent, mut received) = (vec![0; length], BytesMut::new());
            let memory = budget.receive(&mut &sent[..], &mut received, length).await;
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
        let (budget, mut received) = (RequestBudget::default(), BytesMut::new());
        let sent = (0..10).map(|number| vec![number; LENGTH]).collect::<Vec<_>>().concat();
        let mut stream = &sent[..];
        let mut next = async || {
            budget.receive(&mut stream, &mut received, LENGTH).await.expect("it arrives");
            let request = budget.split(&mut received, LENGTH);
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
        assert_eq!(budget.kept().len(), KEPT_BUFFERS);
    }
}
