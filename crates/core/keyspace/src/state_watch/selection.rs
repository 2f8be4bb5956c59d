//! Selections: the events of a revision that match a watcher. Most watchers want all of them.
//!
//! Invariant: watchers that match the same events share them in memory.

use super::stream;
use crate::event::{Event, RevisionEvents};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The indexes of events within their revision, as ranges (from, to). If a range of keys was
/// deleted, each of its watchers needs only one such range.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Places(Vec<(usize, usize)>);

impl Places {
    /// Adds an index, which must be higher than all others.
    pub(super) fn push(&mut self, place: usize) {
        match self.0.last_mut() {
            Some((_, to)) if *to == place => *to += 1,
            _ => self.0.push((place, place + 1)),
        }
    }

    /// The events at these indexes.
    pub(super) fn of<'a>(&self, events: &'a [Event]) -> impl Iterator<Item = &'a Event> {
        self.0.iter().flat_map(|&(from, to)| &events[from..to])
    }

    /// Approximate size of these events, in bytes.
    pub(super) fn weigh(&self, events: &[Event]) -> usize {
        self.of(events).map(stream::weigh).sum()
    }
}

/// All selections from one revision.
pub(super) struct Selections<'a> {
    events: &'a Arc<[Event]>,
    made: BTreeMap<Places, Arc<[Event]>>,
    /// Whether to copy keys and values. Applied events are slices of a larger buffer, for example a
    /// frame from a peer. A slow stream must not keep that buffer in memory, since the events'
    /// weight does not include it.
    detaches: bool,
}

impl<'a> Selections<'a> {
    pub(super) fn of(change: &'a RevisionEvents) -> Selections<'a> {
        Selections { events: &change.events, made: BTreeMap::new(), detaches: false }
    }

    /// For a revision that was just applied, and not read from the history.
    pub(super) fn of_applied(change: &'a RevisionEvents) -> Selections<'a> {
        Selections { detaches: true, ..Selections::of(change) }
    }

    /// The events at these indexes. Copies them when they are first needed.
    pub(super) fn events(&mut self, places: Places) -> Arc<[Event]> {
        if !self.detaches && places.0 == [(0, self.events.len())] {
            return Arc::clone(self.events);
        }
        let copy = if self.detaches { detached } else { Event::clone };
        let copied = |places: &Places| places.of(self.events).map(copy).collect();
        Arc::clone(self.made.entry(places).or_insert_with_key(copied))
    }
}

fn detached(event: &Event) -> Event {
    let mut event = event.clone();
    event.pair.key = Bytes::copy_from_slice(&event.pair.key);
    event.pair.value = Bytes::copy_from_slice(&event.pair.value);
    if let Some(previous) = &mut event.previous {
        // The engine returned this value without a larger buffer.
        previous.key = event.pair.key.clone();
    }
    event
}
