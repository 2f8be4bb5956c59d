//! An engine for tests of what a request costs. It keeps every tombstone, as a real engine does
//! until it merges, and counts the entries that are looked at.
//!
//! A snapshot is no copy, so a test must not write while it uses one.

use crate::{Checkpoint, Engine, EngineError, EngineSnapshot, Gaps, Pair, WriteBatch};
use bytes::Bytes;
use clocks::GroupId;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

pub struct CountingEngine {
    entries: Entries,
    gaps: Option<Gaps>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Looks {
    pub entries: usize,
    pub tombstones: usize,
}

#[derive(Clone, Default)]
struct Entries(Arc<Mutex<Counted>>);

#[derive(Default)]
struct Counted {
    /// `None` is a tombstone.
    values: BTreeMap<Bytes, Option<Bytes>>,
    looks: Looks,
}

impl CountingEngine {
    /// With `gaps`, scans skip deleted ranges as they do on a node.
    pub fn new(gaps: Option<Gaps>) -> CountingEngine {
        CountingEngine { entries: Entries::default(), gaps }
    }

    /// What was looked at since the last call.
    pub fn take_looks(&self) -> Looks {
        std::mem::take(&mut self.entries.lock().looks)
    }
}

impl Entries {
    fn lock(&self) -> MutexGuard<'_, Counted> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pairs(&self, from: Bound<&[u8]>, to: Bound<&[u8]>, ascends: bool) -> Pairs<'_> {
        let mut rest = (from.map(Bytes::copy_from_slice), to.map(Bytes::copy_from_slice));
        Box::new(std::iter::from_fn(move || {
            let Counted { values, looks } = &mut *self.lock();
            let mut range = values.range::<Bytes, _>(rest.clone());
            loop {
                looks.entries += 1;
                let (key, value) = if ascends { range.next() } else { range.next_back() }?;
                let Some(value) = value else {
                    looks.tombstones += 1;
                    continue;
                };
                *(if ascends { &mut rest.0 } else { &mut rest.1 }) = Bound::Excluded(key.clone());
                return Some(Ok((key.clone(), value.clone())));
            }
        }))
    }
}

impl EngineSnapshot for Entries {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let mut counted = self.lock();
        counted.looks.entries += 1;
        Ok(counted.values.get(key).cloned().flatten())
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.pairs(from, to, true)
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Pairs<'a> {
        self.pairs(from, to, false)
    }
}

impl Engine for CountingEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let write = |batch: WriteBatch| {
            self.entries.lock().values.extend(batch.changes);
            Ok(())
        };
        match &self.gaps {
            Some(gaps) => gaps.write(batch, write),
            None => write(batch),
        }
    }

    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let open = || self.entries.clone();
        self.gaps.as_ref().map_or_else(|| Box::new(open()) as _, |gaps| gaps.snapshot(open))
    }

    fn flush(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn checkpoint_by(&self, _: GroupId, _: Checkpoint) {}

    fn disk_bytes(&self) -> u64 {
        0
    }
}
