//! Files in backups: the snapshot of the names comes first, and those of the chunks follow once the
//! member has caught up.
//!
//! Every block of a named file was acknowledged before the name was set, so the later snapshots
//! have it, unless a collector has dropped it in between. The names tell whether one may have.

use crate::error::Error;
use clocks::GroupId;
use mutants::{Bug, planted};
use s3_files::Reader;

/// The groups whose snapshots are taken before the others.
#[must_use]
pub fn early_groups(names: GroupId, chunks: &[GroupId]) -> Vec<GroupId> {
    if planted(Bug::BackupChunksFirst) { chunks.to_vec() } else { vec![names] }
}

/// Whether the snapshots have all chunks that `saved` refers to. `now` are the names after all
/// snapshots were taken and the member has caught up again.
///
/// # Errors
/// The names cannot be read.
pub fn is_whole(saved: &Reader, now: &Reader) -> Result<bool, Error> {
    Ok(now.census()?.collected <= saved.decisions())
}
