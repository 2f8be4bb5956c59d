//! Backpressure for streamed replies: reads a reply of many parts no faster than the client
//! receives it.
//!
//! Each part is read on a separate thread, and only after the previous one was sent. A stream
//! therefore needs the memory of a few parts, and no thread while its client is slow.
//!
//! Invariants: a client that receives nothing for a while, or too little on average, is
//! disconnected, because its stream pins a snapshot of the engine. A reply that is cut short ends
//! with an error, never like a complete one.

use super::limits::{SLOW_READER_BYTES_PER_SECOND, STALLED_READER, STREAMED_PARTS};
use super::refusal;
use crate::wire::errors::STOPPED;
use crate::wire::{Code, ProtocolError};
use node::NodeHandle;
use prost::Message;
use std::borrow::Cow;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use store::StoreFailure;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio_stream::Stream;
use tonic::Status;

/// The error for a client that is disconnected.
pub(super) const SLOW_READER: ProtocolError = ProtocolError {
    code: Code::ResourceExhausted,
    message: Cow::Borrowed("quorate: cut off, since the client took the reply too slowly"),
};

/// A reply whose parts are read one after the other.
pub(super) struct StreamedReply<T> {
    parts: mpsc::Receiver<Part<T>>,
    /// The reason if the reply ends before it is complete.
    why: oneshot::Receiver<Status>,
    ended: bool,
}

enum Part<T> {
    Next(T),
    /// The reply is complete.
    End,
}

/// Streams the parts that `read` takes from `source`, until it returns that there are no more.
/// Holds `permit` until the end.
pub(super) fn streamed<S, T>(
    handle: NodeHandle,
    permit: OwnedSemaphorePermit,
    source: S,
    read: impl Fn(&mut S) -> Result<Option<T>, StoreFailure> + Clone + Send + 'static,
) -> StreamedReply<T>
where
    S: Send + 'static,
    T: Message + 'static,
{
    streamed_to(StallTimeout::new(STALLED_READER), handle, permit, source, read)
}

fn streamed_to<S, T>(
    stall_timeout: StallTimeout,
    handle: NodeHandle,
    permit: OwnedSemaphorePermit,
    source: S,
    read: impl Fn(&mut S) -> Result<Option<T>, StoreFailure> + Clone + Send + 'static,
) -> StreamedReply<T>
where
    S: Send + 'static,
    T: Message + 'static,
{
    let (sender, parts) = mpsc::channel(STREAMED_PARTS);
    let (tell, why) = oneshot::channel();
    tokio::spawn(async move {
        let _permit = permit;
        let sent = tokio::select! {
            sent = send_all(stall_timeout, source, read, &sender) => sent,
            () = handle.stopping() => Err(refusal::status(STOPPED)),
        };
        if let Err(status) = sent {
            // Sent before the channel of parts closes. The client may have gone.
            let _ = tell.send(status);
        }
    });
    StreamedReply { parts, why, ended: false }
}

/// How long a client may still receive nothing. The time runs down while it does, and received data
/// restores it. A slow client therefore needs a minimum average rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StallTimeout {
    most: Duration,
    left: Duration,
}

impl StallTimeout {
    fn new(most: Duration) -> StallTimeout {
        StallTimeout { most, left: most }
    }

    fn taken(&mut self, bytes: usize, waited: Duration) {
        let earned = Duration::from_secs(bytes as u64) / SLOW_READER_BYTES_PER_SECOND;
        self.left = (self.left.saturating_sub(waited) + earned).min(self.most);
    }
}

async fn send_all<S, T>(
    mut stall_timeout: StallTimeout,
    mut source: S,
    read: impl Fn(&mut S) -> Result<Option<T>, StoreFailure> + Clone + Send + 'static,
    sender: &mpsc::Sender<Part<T>>,
) -> Result<(), Status>
where
    S: Send + 'static,
    T: Message + 'static,
{
    loop {
        let read = read.clone();
        let reading = tokio::task::spawn_blocking(move || {
            let part = read(&mut source);
            (source, part)
        });
        let read = reading.await;
        let part;
        (source, part) =
            read.map_err(|error| Status::internal(format!("quorate: a read died: {error}")))?;
        let part = part.map_err(|failure| refusal::failed_read(&failure))?;
        let bytes = part.as_ref().map(Message::encoded_len);
        let part = part.map_or(Part::End, Part::Next);
        let began = Instant::now();
        let taken = tokio::time::timeout(stall_timeout.left, sender.send(part)).await;
        let taken = taken.map_err(|_| refusal::status(SLOW_READER))?;
        match bytes {
            Some(bytes) if taken.is_ok() => stall_timeout.taken(bytes, began.elapsed()),
            // The client has received everything, or has gone.
            _ => return Ok(()),
        }
    }
}

impl<T> Stream for StreamedReply<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let part = ready!(self.parts.poll_recv(context));
        Poll::Ready(match part {
            Some(Part::Next(part)) => Some(Ok(part)),
            Some(Part::End) => {
                self.ended = true;
                None
            }
            None => {
                self.ended = true;
                let why = self.why.try_recv();
                Some(Err(why.unwrap_or_else(|_| refusal::status(STOPPED))))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::RANGE_PART_BYTES;
    use crate::tests::{FakeCore, block_on};
    use crate::wire::pb::SnapshotResponse;
    use std::sync::Arc;
    use tokio::sync::Semaphore;
    use tokio_stream::StreamExt;
    use tonic::Code;

    fn endless(
        stall_timeout: StallTimeout,
        core: &FakeCore,
    ) -> (StreamedReply<SnapshotResponse>, Arc<Semaphore>) {
        let permits = Arc::new(Semaphore::new(1));
        let permit = Arc::clone(&permits).try_acquire_owned().expect("no reply has it");
        let read = |_: &mut ()| Ok(Some(SnapshotResponse::default()));
        (streamed_to(stall_timeout, core.handle.clone(), permit, (), read), permits)
    }

    #[test]
    fn a_client_that_takes_nothing_is_cut_off_gives_back_its_permit_and_hears_why() {
        let core = FakeCore::start();
        block_on(async {
            let stall_timeout = StallTimeout::new(Duration::from_millis(1));
            let (mut reply, permits) = endless(stall_timeout, &core);
            drop(permits.acquire().await.expect("it comes back"));
            for _ in 0..STREAMED_PARTS {
                assert!(reply.next().await.expect("a part").is_ok(), "what waited still arrives");
            }
            let end = reply.next().await.expect("no end as if it were all").unwrap_err();
            assert_eq!(end.code(), Code::ResourceExhausted);
            assert!(end.message().contains("too slowly"), "{end}");
            assert!(reply.next().await.is_none());
        });
    }

    #[test]
    fn a_reader_is_told_that_the_node_stops() {
        let core = FakeCore::start();
        block_on(async {
            let (mut reply, permits) = endless(StallTimeout::new(STALLED_READER), &core);
            reply.next().await.expect("a part").expect("it goes on");
            core.node.stop();
            drop(permits.acquire().await.expect("it comes back"));
            let end = loop {
                if let Err(end) = reply.next().await.expect("no end as if it were all") {
                    break end;
                }
            };
            assert_eq!(end.message(), STOPPED.message);
        });
    }

    #[test]
    fn a_slow_client_must_keep_up_a_rate_on_the_whole() {
        let second = Duration::from_secs(1);
        let mut stall_timeout = StallTimeout::new(STALLED_READER);
        let rate = SLOW_READER_BYTES_PER_SECOND as usize;
        for _ in 0..1000 {
            stall_timeout.taken(rate, second);
        }
        assert_eq!(stall_timeout.left, STALLED_READER, "as fast as asked for, for ever");
        stall_timeout.taken(100 * rate, Duration::ZERO);
        assert_eq!(stall_timeout.left, STALLED_READER, "nothing is saved up");
        // As slowly as allowed, each time.
        let mut waited = Duration::ZERO;
        for _ in 0..1000 {
            let wait = stall_timeout.left;
            waited += wait;
            stall_timeout.taken(RANGE_PART_BYTES, wait);
        }
        let allowed = Duration::from_secs(1000 * RANGE_PART_BYTES as u64 / rate as u64);
        assert!(waited <= STALLED_READER + allowed, "{waited:?}");
    }
}
