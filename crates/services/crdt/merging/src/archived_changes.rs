//! Archived Changes: the log of changes in pages for a continuous backup, and their replay.
//!
//! The archive is like a member that only listens: a vector says what it has. Replay merges the
//! entries as that member would, so it skips those that its base has already.

use crate::change::Head;
use crate::key_layout::{self, AHEAD, LAYOUT, LOG};
use crate::merger::{Merger, Start};
use crate::records::{corrupt, read_origins, trimmed_of};
use bytes::{Bytes, BytesMut};
use clocks::{Monotonic, NodeId};
use crdt_leaderless::{Origin, Vector};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;
use store::codec::{get_bytes, put_bytes};
use store::{Engine, StoreFailure, WriteBatch, as_slices};

/// Reads this member's log, and remembers its place.
#[derive(Default)]
pub struct ChangeReader {
    /// Invariant: `read` has all entries up to this one.
    serial: u64,
    read: Vector,
}

impl ChangeReader {
    /// A page of the changes that `through` has and `after` lacks, and the vector after them. That
    /// is `through` for the last page. `through` must be a vector that this member has had. `None`
    /// if the log lacks some of the changes.
    ///
    /// # Errors
    /// If the engine fails; the same holds for the other functions.
    pub fn page(
        &mut self,
        engine: &dyn Engine,
        after: &Vector,
        through: &Vector,
        bytes_max: usize,
    ) -> Result<Option<(Bytes, Vector)>, StoreFailure> {
        let snapshot = engine.snapshot();
        let mut trimmed = trimmed_of(&read_origins(&*snapshot)?);
        trimmed.meet(through);
        if !after.covers(&trimmed) {
            return Ok(None);
        }
        if !after.covers(&self.read) {
            self.serial = 0;
        }
        self.read = after.clone();
        let mut page = BytesMut::new();
        let (from, to) = (key_layout::entry(self.serial + 1), LAYOUT.after(LOG));
        for pair in snapshot.scan(Bound::Included(&from[..]), Bound::Excluded(&to[..])) {
            let (key, entry) = pair?;
            let last = Head::decode(&mut entry.clone()).map_err(|_| corrupt("an entry"))?.last();
            if !through.has(last) {
                break;
            }
            if !after.has(last) {
                if page.len() >= bytes_max {
                    return Ok(Some((page.freeze(), self.read.clone())));
                }
                put_bytes(&mut page, &entry);
                self.read.advance(last);
            }
            self.serial = u64::from_be_bytes(*key.last_chunk().ok_or(corrupt("an entry"))?);
        }
        Ok(self.read.covers(through).then(|| (page.freeze(), through.clone())))
    }
}

/// Advances the clock of a copy that is being restored, and then merges a page of changes.
///
/// # Errors
/// See [`ChangeReader::page`]. Also if the page does not follow the copy.
pub fn replay_page(
    engine: &Arc<dyn Engine>,
    elapsed: Duration,
    mut page: Bytes,
) -> Result<(), StoreFailure> {
    // It changes nothing itself, so this origin stays unused.
    let start = Start { member: NodeId(u64::MAX), origin: Origin(u64::MAX), is_founder: true };
    let mut merger = Merger::open(Arc::clone(engine), start, Monotonic(0))?;
    merger.pass_time(Monotonic(0).after(elapsed));
    while !page.is_empty() {
        let entry = get_bytes(&mut page).map_err(|_| corrupt("an archived change"))?;
        if !merger.merge(entry)? {
            return Err(corrupt("the order of the archived changes"));
        }
    }
    // All members of the new cluster begin with these changes, so none needs the log.
    while merger.trim(&Vector::default(), 0)? {}
    match merger.finish()? {
        Some(batch) => merger.publish(batch),
        None => Ok(engine.write(merger.record.batch())?),
    }
}

/// Ends a replay: forgets the removals of changes that have not arrived, since none can any more.
///
/// # Errors
/// See [`ChangeReader::page`].
pub fn end_replay(engine: &dyn Engine) -> Result<(), StoreFailure> {
    let (bounds, mut batch) = (LAYOUT.space_bounds(AHEAD), WriteBatch::default());
    let (from, to) = as_slices(&bounds);
    for pair in engine.snapshot().scan(from, to) {
        batch.delete(pair?.0);
    }
    Ok(engine.write(batch)?)
}
