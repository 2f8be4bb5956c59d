//! All limits of this crate. Those of names, files and parts are in `s3_files::limits`.

use std::time::Duration;

/// A request's line and headers, and what a connection reads at once.
pub(crate) const CONNECTION_BUFFER_BYTES: usize = 128 << 10;

/// A longer id of an access key is not logged: its client may have swapped id and secret.
pub(crate) const LOGGED_KEY_BYTES_MAX: usize = 24;

/// Calls at a time on one connection with HTTP/2.
pub(crate) const STREAMS_MAX: u32 = 32;

/// A user's metadata of a file, and all its headers.
pub(crate) const METADATA_BYTES_MAX: usize = 2 << 10;
pub(crate) const FILE_HEADER_BYTES_MAX: usize = 8 << 10;

/// An XML body. A completion of 10,000 parts with checksums has 2 MiB and 40,000 elements.
pub(crate) const XML_BYTES_MAX: u64 = 4 << 20;
pub(crate) const XML_ELEMENTS_MAX: usize = 50_000;
pub(crate) const XML_DEPTH_MAX: usize = 6;

/// A parsed XML body takes at most this many times its length.
pub(crate) const XML_GROWTH: usize = 8;

/// What one entry of a listing may take while the page is read, also with its headers and tags.
pub(crate) const ENTRY_BYTES: usize = 2 << 10;
pub(crate) const WHOLE_ENTRY_BYTES: usize = 16 << 10;

/// S3's limits of tags, policies and rules.
pub(crate) const FILE_TAGS_MAX: usize = 10;
pub(crate) const BUCKET_TAGS_MAX: usize = 50;
pub(crate) const TAG_KEY_CHARS_MAX: usize = 128;
pub(crate) const TAG_VALUE_CHARS_MAX: usize = 256;
pub(crate) const POLICY_BYTES_MAX: usize = 20 << 10;
pub(crate) const CORS_RULES_MAX: usize = 100;
pub(crate) const CORS_BYTES_MAX: usize = 64 << 10;
pub(crate) const LIFECYCLE_RULES_MAX: usize = 1000;
pub(crate) const RULE_ID_CHARS_MAX: usize = 255;

/// Headers that a preflight may ask for, and how long its answer holds in a bucket without rules.
pub(crate) const PREFLIGHT_HEADERS_MAX: usize = 100;
pub(crate) const PREFLIGHT_SECONDS: u32 = 600;

/// A form before its file, and after it. Like a request's head, it is read before the login.
pub(crate) const FORM_FIELDS_BYTES_MAX: u64 = 32 << 10;

/// A line of the framing of a chunked body, and its trailers.
pub(crate) const FRAMING_LINE_BYTES: usize = 512;
pub(crate) const TRAILERS_MAX: usize = 2;

/// The framing of a chunked body may take so much, beyond the length of the payload.
pub(crate) const FRAMING_BYTES_MIN: u64 = 64 << 10;

/// So much of a body is decoded and hashed at once. Less than [`INLINE_BYTES`] needs no thread.
pub(crate) const HASHED_AT_ONCE: usize = 256 << 10;
pub(crate) const INLINE_BYTES: usize = 16 << 10;

/// A frame of a body with so many bytes fills most of the buffer that it keeps in memory.
pub(crate) const FULL_FRAME_BYTES: usize = CONNECTION_BUFFER_BYTES / 4 * 3;

/// Memory of a write, beside the window: what is being hashed, and the block that is being filled.
pub(crate) const UPLOAD_BYTES: u64 = 768 << 10;

/// Memory of a copy that reads its source.
pub(crate) const COPY_BYTES: u64 = 3 << 20;

/// What a download reads at once while memory is plentiful, and while it is short.
pub(crate) const LONG_READ_BYTES: u64 = 1 << 20;
pub(crate) const SHORT_READ_BYTES: u64 = 64 << 10;

/// A download waits while so many sixteenths of this face's memory are taken.
#[derive(Clone, Copy)]
pub(crate) struct DownloadBounds {
    /// Before it keeps more bytes for its client.
    pub(crate) unsent: usize,
    /// Before it reads a block.
    pub(crate) read: usize,
}

/// Visitors of public files stop first, so they cannot take the share of signed downloads. These
/// leave the rest to uploads and listings.
pub(crate) const PUBLIC_BOUNDS: DownloadBounds = DownloadBounds { unsent: 10, read: 11 };
pub(crate) const SIGNED_BOUNDS: DownloadBounds = DownloadBounds { unsent: 13, read: 14 };
const _: () = assert!(PUBLIC_BOUNDS.read < SIGNED_BOUNDS.unsent);

/// How long a transfer waits for memory before it is refused, and how often it looks.
pub(crate) const MEMORY_WAIT: Duration = Duration::from_secs(10);
pub(crate) const MEMORY_INTERVAL: Duration = Duration::from_millis(20);

/// What the kernel keeps for a connection beyond the bytes in flight.
pub(crate) const SOCKET_UNSENT_BYTES: u32 = 128 << 10;

/// Smaller replies are not counted.
pub(crate) const SMALL_REPLY_BYTES: usize = 16 << 10;

/// This face takes at most one of so many parts of `clients-mib`.
pub(crate) const MEMORY_PARTS: usize = 2;

/// A client that neither sends nor reads for so long is disconnected.
pub(crate) const SILENCE: Duration = Duration::from_secs(60);

/// A refused request's body is read for so long, since many clients see no answer before its end.
pub(crate) const DRAIN_TIME: Duration = Duration::from_secs(2);

/// How long calls may go on once the node stops.
pub(crate) const CLOSING_TIME: Duration = Duration::from_secs(2);

/// How far a signature's date may be off, and how long a presigned URL may last.
pub(crate) const SKEW_SECONDS: u64 = 15 * 60;
pub(crate) const PRESIGNED_SECONDS_MAX: u64 = 7 * 24 * 60 * 60;

/// How long a member tries to catch up with the accounts before it refuses a client.
pub(crate) const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a health check waits for a majority.
pub(crate) const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the metrics of buckets are read, and for how many buckets by name.
pub(crate) const CENSUS_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const METERED_BUCKETS: usize = 100;

/// Ignored headers, and ignored parameters, that the metrics count by name; and the longest name.
pub(crate) const METERED_FIELDS: usize = 50;
pub(crate) const METERED_NAME_BYTES_MAX: usize = 64;

/// An error leaves out a longer field. Every object key fits.
pub(crate) const ERROR_FIELD_BYTES_MAX: usize = 4 << 10;

/// Once this member's chunks have shrunk by so much, the engine is asked to free the space.
pub(crate) const RECLAIMED_BYTES: u64 = 256 << 20;

/// Rows of one table in the console.
pub(crate) const LISTED_BYTES: usize = 512 << 10;
