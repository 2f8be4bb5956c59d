//! First Deadlines: when the next key expires.
//!
//! Keys that were deleted before their deadline leave nothing but work: the engine passes each of
//! them on the way to the first deadline that still counts. So the first ones are kept in memory,
//! and a search begins behind them.

use crate::limits::{DEADLINE_BYTES, DEADLINES_KNOWN};
use crate::space::Space;
use bytes::Bytes;
use mutants::Threshold;
use std::collections::BTreeSet;
use std::ops::Bound;
use store::codec::get_u64;
use store::{EngineError, EngineSnapshot, Layout, PREFIX_LENGTH, as_slices};

/// Invariant: `names` holds all deadlines before `end`.
#[derive(Debug)]
pub(crate) struct FirstDeadlines {
    /// Their records' names in [`Space::Deadlines`].
    names: BTreeSet<Bytes>,
    bytes: usize,
    /// `None`: there are no others.
    end: Option<Bytes>,
}

impl FirstDeadlines {
    pub(crate) fn open(state: &dyn EngineSnapshot, layout: Layout) -> Result<Self, EngineError> {
        let mut first =
            FirstDeadlines { names: BTreeSet::new(), bytes: 0, end: Some(Bytes::new()) };
        first.find(state, layout)?;
        Ok(first)
    }

    pub(crate) fn add(&mut self, name: &Bytes) {
        if self.end.as_ref().is_some_and(|end| name >= end) {
            return;
        }
        // The name would keep the whole command in memory.
        if self.names.insert(Bytes::copy_from_slice(name)) {
            self.bytes += name.len();
        }
        while Threshold::KnownDeadlines.is_exceeded(self.names.len(), DEADLINES_KNOWN)
            || self.bytes > DEADLINE_BYTES
        {
            let Some(last) = self.names.pop_last() else { break };
            self.bytes -= last.len();
            self.end = Some(last);
        }
    }

    pub(crate) fn remove(&mut self, name: &Bytes) {
        if self.names.remove(name) {
            self.bytes -= name.len();
        }
    }

    /// Looks for the next ones if none is known. `state` holds everything that was added.
    pub(crate) fn find(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
    ) -> Result<(), EngineError> {
        if !self.names.is_empty() {
            return Ok(());
        }
        let Some(from) = self.end.take() else { return Ok(()) };
        let space = Space::Deadlines as u8;
        let bounds =
            (Bound::Included(layout.key(space, &from)), Bound::Excluded(layout.after(space)));
        let (from, to) = as_slices(&bounds);
        // Half of them, so that those which are added next fit.
        let half = Threshold::KnownDeadlines.of(DEADLINES_KNOWN) / 2;
        for pair in state.scan(from, to) {
            let name = pair?.0.slice(PREFIX_LENGTH..);
            if self.names.len() >= half || self.bytes > DEADLINE_BYTES / 2 {
                self.end = Some(name);
                break;
            }
            self.bytes += name.len();
            self.names.insert(name);
        }
        Ok(())
    }

    pub(crate) fn first_ms(&self) -> Option<u64> {
        let mut first = self.names.first()?.clone();
        get_u64(&mut first).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::GroupId;
    use store::{Engine, MemEngine, WriteBatch};

    const LAYOUT: Layout = Layout { group: GroupId(16), generation: 1 };

    fn name(deadline: u64, key: &str) -> Bytes {
        [&deadline.to_be_bytes()[..], key.as_bytes()].concat().into()
    }

    struct Deadlines {
        engine: MemEngine,
        first: FirstDeadlines,
    }

    impl Deadlines {
        fn change(&mut self, name: &Bytes, is_there: bool) {
            let (mut batch, key) =
                (WriteBatch::default(), LAYOUT.key(Space::Deadlines as u8, name));
            if is_there {
                batch.put(key, Bytes::new());
                self.first.add(name);
            } else {
                batch.delete(key);
                self.first.remove(name);
            }
            self.engine.write(batch).expect("memory does not fail");
            // To take a snapshot is slow here.
            if self.first.names.is_empty() {
                self.first.find(&*self.engine.snapshot(), LAYOUT).expect("memory does not fail");
            }
        }
    }

    #[test]
    fn the_first_of_many_deadlines_is_known_whatever_comes_and_goes() {
        let engine = MemEngine::new();
        let first = FirstDeadlines::open(&*engine.snapshot(), LAYOUT).expect("an empty engine");
        let mut deadlines = Deadlines { engine, first };
        let mut expected = BTreeSet::new();
        let mut random: u64 = 1;
        for step in 0..20_000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let deadline = (random >> 40) % 4_000;
            let name = name(deadline, ["a", "b"][(random >> 33) as usize % 2]);
            // There are many at first, and few at the end.
            let is_there = (random >> 20) % 20_000 > step;
            deadlines.change(&name, is_there);
            if is_there {
                expected.insert(name)
            } else {
                expected.remove(&name)
            };
            let first = expected.first().and_then(|name| get_u64(&mut name.clone()).ok());
            assert_eq!(deadlines.first.first_ms(), first, "after {step} changes");
        }
    }
}
