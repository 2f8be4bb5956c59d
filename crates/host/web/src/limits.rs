//! Limits of the web port.

use std::time::Duration;

/// A login is valid this long, at every member.
pub(crate) const LOGIN_TIME: Duration = Duration::from_secs(12 * 3600);
/// The body of a login.
pub(crate) const LOGIN_BYTES_MAX: usize = 4 << 10;
/// Passwords that are checked at a time, and logins that are checked or wait.
pub(crate) const LOGINS_RUNNING_MAX: usize = 2;
pub(crate) const LOGINS_MAX: usize = 64;
/// Logins from one IP address that are checked or wait. The rest is left for other addresses.
pub(crate) const ADDRESS_LOGINS_MAX: usize = 32;

/// A ticket for a document is valid this long, unless another time is asked for.
pub(crate) const TICKET_TIME: Duration = Duration::from_secs(3600);
pub(crate) const TICKET_TIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Pings and pongs of a WebSocket between two of its ticks, which are five seconds apart at most.
/// The library queues an answer to each ping, whether the client reads or not.
pub(crate) const PINGS_MAX: usize = 100;
/// A message of a WebSocket that has shown no ticket yet.
pub(crate) const STRANGER_BYTES_MAX: usize = 64 << 10;
/// What a WebSocket reads at once.
pub(crate) const SOCKET_BUFFER_BYTES: usize = 8 << 10;

/// The memory of a child process, on a machine with plenty.
pub(crate) const CHILD_BYTES_MAX: usize = 1 << 30;
/// A child is ended after so long without a job.
pub(crate) const CHILD_IDLE: Duration = Duration::from_secs(60);
pub(crate) const JOB_TIME: Duration = Duration::from_secs(10);
/// A job, or its output.
pub(crate) const JOB_BYTES_MAX: usize = 256 << 20;
/// These bound how deeply the values of a document can be nested.
pub(crate) const CHECK_STACK_BYTES: usize = 1 << 20;
pub(crate) const MERGE_STACK_BYTES: usize = 8 << 20;

/// The parameters of a question, as they stand in the URL.
pub(crate) const QUERY_BYTES_MAX: usize = 16 << 10;
/// All headers of a request.
pub(crate) const HEADER_BYTES_MAX: u32 = 64 << 10;
/// The time for the headers of a request, and for its body. A connection without requests ends
/// after once or twice this time.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Requests at a time on one HTTP/2 connection.
pub(crate) const STREAMS_MAX: u32 = 32;
/// A connection is closed at this age, idle or not. Browsers open another.
pub(crate) const CONNECTION_AGE_MAX: Duration = Duration::from_secs(600);
/// The time that requests in progress have then.
pub(crate) const CLOSING_TIMEOUT: Duration = Duration::from_secs(10);

/// From this size on, a reply counts as clients' memory until it is sent.
pub(crate) const LARGE_REPLY_BYTES: usize = 64 << 10;
/// All large replies that are not sent yet.
pub(crate) const REPLIES_BYTES_MAX: usize = 32 << 20;

/// Different questions with parameters whose answers are kept for other viewers.
pub(crate) const SHARED_ANSWERS_MAX: usize = 32;
/// A failure is shared this long at most.
pub(crate) const FAILURE_SHARED: Duration = Duration::from_secs(1);

const _: () = assert!(LOGINS_RUNNING_MAX < ADDRESS_LOGINS_MAX && ADDRESS_LOGINS_MAX < LOGINS_MAX);
const _: () = assert!(QUERY_BYTES_MAX < HEADER_BYTES_MAX as usize);
