//! Intake: counts the buffers of a WebSocket as clients' memory.
//!
//! The library shows a message only once it is whole, so the bytes are counted as they are read.
//! Its two buffers stay as large as the longest message in each direction.

use crate::limits::STRANGER_BYTES_MAX;
use memory::{Pool, Share, Shortage};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Of one connection. It counts nothing until that has become a WebSocket.
#[derive(Clone, Default)]
pub(crate) struct Intake(Arc<Mutex<Option<Buffers>>>);

struct Buffers {
    /// Since the last whole message.
    read: usize,
    longest_read: usize,
    longest_written: usize,
    share: Share,
    /// It has yet to show a ticket.
    is_stranger: bool,
}

impl Buffers {
    fn count(&mut self) -> Result<(), Shortage> {
        self.longest_read = self.longest_read.max(self.read);
        self.share.resize(self.longest_read + self.longest_written)
    }
}

impl Intake {
    pub(super) fn begin(&self, memory: &Arc<Pool>, is_stranger: bool) {
        let share = Share::new(Arc::clone(memory));
        *self.buffers() =
            Some(Buffers { read: 0, longest_read: 0, longest_written: 0, share, is_stranger });
    }

    pub(super) fn on_message(&self) {
        self.buffers().iter_mut().for_each(|buffers| buffers.read = 0);
    }

    pub(super) fn on_admitted(&self) {
        self.buffers().iter_mut().for_each(|buffers| buffers.is_stranger = false);
    }

    /// Call it before a message is written.
    pub(super) fn make_room(&self, bytes: usize) -> Result<(), Shortage> {
        self.buffers().iter_mut().try_for_each(|buffers| {
            buffers.longest_written = buffers.longest_written.max(bytes);
            buffers.count()
        })
    }

    fn on_read(&self, bytes: usize) -> Result<(), String> {
        self.buffers().iter_mut().try_for_each(|buffers| {
            buffers.read += bytes;
            if buffers.is_stranger && buffers.read > STRANGER_BYTES_MAX {
                return Err(format!(
                    "a message before a ticket has at most {STRANGER_BYTES_MAX} bytes"
                ));
            }
            buffers.count().map_err(|why| why.to_string())
        })
    }

    fn buffers(&self) -> MutexGuard<'_, Option<Buffers>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A stream whose reads fail with `OutOfMemory` if its intake gets no more memory.
pub(crate) struct CountedStream<S> {
    pub(crate) stream: S,
    pub(crate) intake: Intake,
}

impl<S: AsyncRead + Unpin> AsyncRead for CountedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let counted = self.intake.on_read(buffer.filled().len() - before);
        Poll::Ready(counted.map_err(|why| io::Error::new(io::ErrorKind::OutOfMemory, why)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for CountedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn a_message_that_never_ends_is_cut_off_when_memory_is_short() {
        let (pool, intake) = (Arc::new(Pool::new(3 << 20)), Intake::default());
        let mut stream = CountedStream { stream: tokio::io::repeat(0), intake: intake.clone() };
        intake.begin(&pool, false);
        let message = &mut vec![0; 2 << 20];
        for _ in 0..3 {
            intake.on_message();
            stream.read_exact(message).await.expect("it fits");
        }
        assert_eq!(pool.taken(), 2 << 20);
        let error = stream.read_exact(message).await.expect_err("it is the same message");
        assert_eq!(error.kind(), io::ErrorKind::OutOfMemory);
        drop((stream, intake));
        assert_eq!(pool.taken(), 0);
    }

    #[tokio::test]
    async fn a_long_message_is_read_only_after_a_ticket() {
        for has_ticket in [false, true] {
            let (pool, intake) = (Arc::new(Pool::new(3 << 20)), Intake::default());
            let mut stream = CountedStream { stream: tokio::io::repeat(0), intake: intake.clone() };
            intake.begin(&pool, true);
            if has_ticket {
                intake.on_admitted();
            }
            let read = stream.read_exact(&mut vec![0; STRANGER_BYTES_MAX + 1]).await;
            assert_eq!(read.is_ok(), has_ticket);
        }
    }
}
