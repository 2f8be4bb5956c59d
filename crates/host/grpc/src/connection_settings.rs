//! Settings of HTTP connections.

use crate::limits::{
    CONNECTION_WINDOW_BYTES, HEAD_TIMEOUT, HTTP2_FRAME_BYTES, KEEP_ALIVE_INTERVAL,
    KEEP_ALIVE_TIMEOUT, PENDING_RESETS, SEND_BUFFER_BYTES, STREAM_WINDOW_BYTES,
    STREAMS_PER_CONNECTION,
};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use hyper_util::server::conn::auto::Builder;

/// Most bytes of metadata in one request, as in grpc-go's server.
const METADATA_BYTES_MAX: u32 = 16 << 20;

/// grpc-go's clients send metadata in frames of this size, even if larger ones are allowed …
const METADATA_FRAME_BYTES: u32 = 16 << 10;

/// … and h2 limits their number by its own frame size. This value lets the same metadata pass.
const HEADER_LIST_BYTES: u32 = METADATA_BYTES_MAX * (HTTP2_FRAME_BYTES / METADATA_FRAME_BYTES);

/// An HTTP/1.1 and HTTP/2 server with this crate's windows, frame sizes and keep-alives. It takes
/// this many calls at a time on one connection; `None`: as many as any client makes.
#[must_use]
pub fn connection_builder(streams_max: Option<u32>) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(streams_max.unwrap_or(STREAMS_PER_CONNECTION))
        .max_pending_accept_reset_streams(PENDING_RESETS)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .max_frame_size(HTTP2_FRAME_BYTES)
        .max_header_list_size(HEADER_LIST_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    builder
}
