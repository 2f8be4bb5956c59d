//! Salvage: saves the changes that lie behind damage in the journal or in the engine.
//!
//! The records of such a batch rely on lost ones, so they cannot be written as they are. But its
//! entries can be merged like those of another member, once the changes before them are here.
//!
//! Invariant: lost changes are given up only after every other member has said that it lacks them.
//! Not here: the files (`node`).

use crate::change::Head;
use crate::key_layout::{LAYOUT, LOG};
use crate::merger::Merger;
use crate::records::{StateRecord, SyncedBatch, corrupt};
use bytes::Bytes;
use crdt_leaderless::{Dot, Step, Vector};
use std::ops::Range;
use store::{Engine, PREFIX_LENGTH, StoreFailure};

/// In an encoded batch, the first key follows the version, a count and the key's length.
const FIRST_KEY_AT: usize = 8 + 4 + 4;

/// What became of a salvaged entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Salvaged {
    /// It is merged, now or earlier.
    Merged,
    /// It is merged, and so many changes before it are lost for good.
    MergedAfterLoss(u64),
    /// Other members may still bring changes that come before it.
    Later,
}

/// The engine keys of the entries that a member keeps for others, in the order of their merges.
#[must_use]
pub fn entry_keys() -> Range<Bytes> {
    LAYOUT.key(LOG, &[])..LAYOUT.after(LOG)
}

/// Whether these bytes begin as an encoded batch does. It is much cheaper than a checksum.
#[must_use]
pub fn may_be_batch(bytes: &[u8]) -> bool {
    let Some(key) = bytes.get(FIRST_KEY_AT..FIRST_KEY_AT + PREFIX_LENGTH - 1) else { return false };
    key[..4] == LAYOUT.group.0.to_be_bytes() && key[4..] == LAYOUT.generation.to_be_bytes()
}

/// The entries of an encoded batch, if it cannot be replayed because batches before it are lost.
///
/// # Errors
/// If the engine fails, or the bytes are no batch.
pub fn behind_gap(engine: &dyn Engine, record: Bytes) -> Result<Option<Vec<Bytes>>, StoreFailure> {
    let synced = SyncedBatch::decode(record).map_err(|_| corrupt("a batch in the journal"))?;
    let known = StateRecord::read(&*engine.snapshot())?.unwrap_or_default();
    if synced.version <= known.version + 1 {
        return Ok(None);
    }
    let (keys, mut changes) = (entry_keys(), synced.batch.changes);
    changes.retain(|(key, _)| keys.contains(key));
    changes.sort();
    Ok(Some(changes.into_iter().filter_map(|(_, entry)| entry).collect()))
}

impl Merger {
    /// Merges a salvaged entry. They must come in the order in which this member had merged them.
    /// `others` is what each other member has; `None` if one has not said so yet.
    ///
    /// # Errors
    /// If the engine fails, or the bytes are no entry.
    pub fn salvage(
        &mut self,
        entry: &Bytes,
        others: Option<&[&Vector]>,
    ) -> Result<Salvaged, StoreFailure> {
        let head = Head::decode(&mut entry.clone()).map_err(|_| corrupt("an entry"))?;
        let origin = head.first.origin;
        let known = self.seen.of(origin);
        let lost = head.first.number.saturating_sub(known + 1);
        let none_has_more = |others: &[&Vector]| others.iter().all(|has| has.of(origin) <= known);
        if !self.is_ready() || !self.is_whole() || lost > 0 && !others.is_some_and(none_has_more) {
            return Ok(Salvaged::Later);
        }
        if lost > 0 {
            // No log has them, so the other members compare their states with this one.
            let number = known + lost;
            let past = self.origins.entry(origin).or_default();
            (past.number, past.trimmed) = (number, number);
            self.touched.insert(origin);
            self.seen.advance(Dot { origin, number });
        }
        let step = Step::Merge { entries: vec![entry.clone()], has: Vector::default() };
        if !self.take(self.start.member, step)? {
            return Err(corrupt("a salvaged entry"));
        }
        Ok(if lost > 0 { Salvaged::MergedAfterLoss(lost) } else { Salvaged::Merged })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Deadline, KeyWrite, Kind, Start, replay};
    use clocks::{Monotonic, NodeId, WallTime};
    use crdt_leaderless::Origin;
    use std::sync::Arc;
    use store::MemEngine;

    fn open(engine: &Arc<dyn Engine>, origin: u64) -> Merger {
        let start = Start { member: NodeId(1), origin: Origin(origin), is_founder: true };
        Merger::open(Arc::clone(engine), start, Monotonic(0)).expect("memory does not fail")
    }

    fn key(name: &str) -> Bytes {
        [b"\x08placed", name.as_bytes()].concat().into()
    }

    /// One batch for each key.
    fn journal(names: [&str; 3]) -> [Bytes; 3] {
        let mut merger = open(&(Arc::new(MemEngine::new()) as _), 10);
        names.map(|name| {
            merger.begin(WallTime(5));
            let elements = vec![(Kind::Text, Bytes::new(), Action::Set("value".into()))];
            let write = KeyWrite { key: key(name), elements, deadline: Deadline::Kept };
            merger.write_key(write).expect("memory does not fail");
            let batch = merger.finish().expect("memory does not fail").expect("it has changed");
            let record = batch.encode();
            merger.publish(batch).expect("memory does not fail");
            record
        })
    }

    #[test]
    fn changes_behind_a_lost_batch_are_merged_once_no_member_has_the_lost_ones() {
        let [first, _, third] = journal(["a", "b", "c"]);
        assert!(may_be_batch(&first) && !may_be_batch(&first[1..]));
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        assert_eq!(behind_gap(&*engine, first.clone()), Ok(None));
        replay(&*engine, first).expect("it is the next one");
        let entries = behind_gap(&*engine, third).expect("sound").expect("one is missing");
        let [entry] = &entries[..] else { panic!("{} entries", entries.len()) };
        let mut merger = open(&engine, 11);
        let same = merger.seen().clone();
        let more = [Dot { origin: Origin(10), number: same.of(Origin(10)) + 1 }];
        assert_eq!(merger.salvage(entry, None), Ok(Salvaged::Later));
        let more = more.into_iter().collect();
        assert_eq!(merger.salvage(entry, Some(&[&same, &more])), Ok(Salvaged::Later));
        assert_eq!(merger.salvage(entry, Some(&[&same])), Ok(Salvaged::MergedAfterLoss(1)));
        assert_eq!(merger.salvage(entry, None), Ok(Salvaged::Merged), "after another start");
        let shown = ["a", "b", "c"].map(|name| {
            merger.keys().element(&key(name), Kind::Text, b"").expect("readable").is_some()
        });
        assert_eq!(shown, [true, false, true]);
    }
}
