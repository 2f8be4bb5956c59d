//! Limits of connections.

use std::time::Duration;

/// Simultaneous calls on one connection. No real client reaches this limit.
pub const STREAMS_PER_CONNECTION: u32 = 100_000;

/// Streams that a client may reset before this server has read their requests. Under load, clients
/// cancel many unary calls.
pub const PENDING_RESETS: usize = 1024;

/// Bytes that a client may send on one call before the service reads them.
pub const STREAM_WINDOW_BYTES: u32 = 2 * 1024 * 1024;

/// Bytes that a client may send on all calls of a connection before the services read them.
pub const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;

/// Bytes of one call's replies that are buffered while the client does not read.
pub const SEND_BUFFER_BYTES: usize = 512 * 1024;

/// Largest HTTP/2 frame. Large values need fewer frames than with the standard's 16 KiB.
pub const HTTP2_FRAME_BYTES: u32 = 64 * 1024;

/// A longer `:authority` is no host name, and is removed from its request.
pub const AUTHORITY_BYTES_MAX: usize = 1024;

/// What each buffer for a connection's headers keeps between requests.
pub const IDLE_BUFFER_BYTES: usize = 512;

/// How often an idle connection gets a keep-alive ping …
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(60);
/// … and how long the client may take to answer it.
pub const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Time limit for the head of an HTTP/1.1 request.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// How long calls in progress may continue after the node began to stop.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

const _: () = assert!(STREAM_WINDOW_BYTES <= CONNECTION_WINDOW_BYTES);
