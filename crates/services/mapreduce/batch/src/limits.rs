//! All limits of this crate.

use std::time::Duration;

/// Most input files of a job, and of one pattern on another machine, whose list is a payload.
pub(crate) const INPUT_FILES_MAX: usize = 200_000;
pub(crate) const LISTED_FILES_MAX: usize = 5_000;
/// Largest file that is shipped with a job. Each attempt gets a copy.
pub(crate) const SHIPPED_BYTES_MAX: u64 = 64 << 20;
/// Largest file with the graph of a job.
pub(crate) const JOB_FILE_BYTES_MAX: u64 = 16 << 20;

/// How long a request is repeated while no member answers it.
pub(crate) const CLUSTER_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two tries.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// Bytes that are read or written at once.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

/// How long one request to a bucket may take.
pub(crate) const S3_TIMEOUT: Duration = Duration::from_secs(45);

/// Larger files go to a bucket in parts of this size, each of which is in memory.
pub(crate) const UPLOADED_PART_BYTES: u64 = 16 << 20;

/// The first range that is read of a file in a bucket, the longest one, and the longest one of a
/// run that is merged with many others.
pub(crate) const FIRST_RANGE_BYTES: u64 = 64 << 10;
pub(crate) const RANGE_BYTES: u64 = 4 << 20;
pub(crate) const MERGED_RANGE_BYTES: u64 = 512 << 10;
