//! Serves one connection of a gRPC client until it ends.

use crate::http_connection::{Handler, HttpConnection};
use crate::lenient_authority::LenientAuthority;
use crate::limits::SHUTDOWN_GRACE;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use node::{NodeHandle, Pending, SecureStream};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Serves HTTP/2 and HTTP/1.1; the first bytes tell them apart. When the node stops, calls in
/// progress have some time left.
pub fn serve(
    handle: NodeHandle,
    stream: SecureStream,
    builder: &Builder<TokioExecutor>,
    handler: Handler,
) -> Pending<()> {
    let authority = LenientAuthority::default();
    let stream = MeteredStream { stream, authority, handle: handle.clone() };
    let mut connection = HttpConnection::new(builder, Box::new(stream), handler);
    Box::pin(async move {
        let result = tokio::select! {
            result = &mut connection => result,
            () = handle.stopping() => {
                connection.graceful_shutdown();
                let rest = tokio::time::timeout(SHUTDOWN_GRACE, connection).await;
                rest.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = result {
            tracing::debug!(%error, "a client's connection broke");
        }
    })
}

/// A client's socket that counts its traffic.
struct MeteredStream {
    stream: SecureStream,
    authority: LenientAuthority,
    handle: NodeHandle,
}

impl AsyncRead for MeteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let MeteredStream { stream, authority, handle } = &mut *self;
        let count = |bytes: usize| handle.meters().client_received_bytes.add(bytes as u64);
        authority.poll_read(stream, context, buffer, count)
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.count_sent(&polled);
        polled
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.count_sent(&polled);
        polled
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

impl MeteredStream {
    fn count_sent(&self, polled: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(sent)) = polled {
            self.handle.meters().client_sent_bytes.add(*sent as u64);
        }
    }
}
