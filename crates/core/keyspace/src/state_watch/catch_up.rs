//! Catching up: sends missed events to watchers from the history.
//!
//! Watchers take turns. The watcher whose turn it is begins a pass over the history at the first
//! revision that it misses. Watchers that miss the same or later revisions take part in the pass.
//! So every watcher makes progress in each round, and many watchers that start together need only
//! one pass.

use super::selection::Selections;
use super::watcher_index::{WatcherIndex, WatcherKey};
use super::{COMPACTED, WatchHub, WatchResponse, stream};
use crate::event::{Event, RevisionEvents};
use crate::range::Revision;
use crate::reader::{Previous, Reader};
use mutants::Threshold;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::StoreFailure;

/// The events that a watcher gets in its next response.
#[derive(Default)]
struct Pending {
    events: Vec<Event>,
    weight: usize,
    /// Revision of the first event.
    first: Revision,
    /// Revision of the last event.
    last: Revision,
}

impl Pending {
    fn add<'a>(
        &mut self,
        revision: Revision,
        events: impl Iterator<Item = &'a Event>,
        weight: usize,
    ) {
        if self.events.is_empty() {
            self.first = revision;
        }
        self.last = revision;
        self.weight += weight;
        self.events.extend(events.cloned());
    }
}

/// One pass over the history.
struct Pass {
    watchers: BTreeMap<WatcherKey, Pending>,
    index: WatcherIndex,
    /// The last revision that was read.
    done: Revision,
}

impl WatchHub {
    /// Sends missed events to watchers, and reads about `budget` events of the history. Returns
    /// whether there is more to do, with this reader or with a newer one.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn catch_up(&mut self, reader: &Reader, budget: usize) -> Result<bool, StoreFailure> {
        let mut budget = budget.max(1);
        while budget > 0 {
            let Some((turn, key)) = self.turns.first_key_value() else { return Ok(false) };
            let (turn, mut key) = (*turn, *key);
            if self.watchers[&key].next > reader.revision() {
                // The watcher needs events that are newer than this reader. Others may still need
                // older ones.
                let Some((next, other)) = self.waiting.first() else { return Ok(false) };
                if *next > reader.revision() {
                    return Ok(true);
                }
                key = *other;
            }
            if self.watchers[&key].next < reader.compacted() {
                self.cancel_compacted(key, reader.compacted());
                budget -= 1;
                continue;
            }
            self.pass(reader, key, &mut budget)?;
            if self.turns.get(&turn) == Some(&key) {
                // The watcher continues after all others.
                self.set_pace_of(key);
            }
        }
        Ok(self.wants_catch_up())
    }

    fn cancel_compacted(&mut self, key: WatcherKey, compact_revision: Revision) {
        let (stream, id) = (self.watchers[&key].stream, self.watchers[&key].id);
        self.remove(key);
        let response = WatchResponse {
            canceled: true,
            compact_revision,
            cancel_reason: COMPACTED.to_owned(),
            ..WatchResponse::of(id, self.revision)
        };
        self.queue(stream, response);
        self.settle_progress(stream);
    }

    /// Makes a pass over the history, from the first revision that `front` misses.
    fn pass(
        &mut self,
        reader: &Reader,
        front: WatcherKey,
        budget: &mut usize,
    ) -> Result<(), StoreFailure> {
        let from = self.watchers[&front].next;
        // The reader may be newer than the hub. The hub will distribute those events itself, so
        // they must not be sent here too.
        let to = reader.revision().min(self.revision);
        let mut pass = self.begin_pass(front, from);
        let wants_previous = |key: &WatcherKey| self.watchers[key].request.prev_kv;
        let previous =
            if pass.watchers.keys().any(wants_previous) { Previous::Read } else { Previous::Omit };
        let mut bytes = 0;
        let mut history = reader.history(from, previous);
        loop {
            let change = history.next().transpose()?;
            let Some(change) = change.filter(|change| change.revision <= to) else {
                pass.done = to;
                break;
            };
            bytes += change.events.iter().map(stream::weigh).sum::<usize>();
            *budget = budget.saturating_sub(change.events.len());
            self.spread(&mut pass, &change);
            pass.done = change.revision;
            let is_full = Threshold::CatchUpBytes.is_reached(bytes, self.limits.catch_up_bytes_max);
            if *budget == 0 || is_full || pass.watchers.is_empty() {
                break;
            }
        }
        self.end_pass(pass);
        Ok(())
    }

    fn begin_pass(&self, front: WatcherKey, from: Revision) -> Pass {
        let sharers = self.waiting.range((from, 0)..).map(|(_, key)| *key);
        let chosen = [front].into_iter().chain(sharers.filter(|key| *key != front));
        let mut pass = Pass { watchers: BTreeMap::new(), index: WatcherIndex::default(), done: 0 };
        for key in chosen.take(self.limits.catch_up_watchers_max) {
            pass.watchers.insert(key, Pending::default());
            pass.index.insert(&self.watchers[&key].request.keys, key);
        }
        pass
    }

    /// Distributes the events of a revision to the watchers that take part in the pass.
    fn spread(&mut self, pass: &mut Pass, change: &RevisionEvents) {
        let mut selections = Selections::of(change);
        let bytes_max = self.limits.response_bytes_max;
        let is_too_much = |weight| stream::RESPONSE_OVERHEAD + weight > bytes_max;
        for (key, places) in self.wanted(&pass.index, change) {
            let weight = places.weigh(&change.events);
            let pending = pass.watchers.get_mut(&key).expect("the index holds the pass");
            let mut has_room = true;
            if !pending.events.is_empty() && is_too_much(pending.weight + weight) {
                has_room = self.send_pending(key, std::mem::take(pending));
            }
            if has_room && is_too_much(weight) {
                let revisions = (change.revision, change.revision);
                has_room = self.send(key, revisions, weight, || selections.events(places));
            } else if has_room {
                pending.add(change.revision, places.of(&change.events), weight);
            }
            if !has_room {
                pass.watchers.remove(&key);
                pass.index.remove(&self.watchers[&key].request.keys, key);
            }
        }
    }

    fn end_pass(&mut self, pass: Pass) {
        let mut watchers: Vec<_> = pass.watchers.into_iter().collect();
        watchers.sort_by_key(|(key, _)| self.watchers[key].served);
        for (key, pending) in watchers {
            if !pending.events.is_empty() && !self.send_pending(key, pending) {
                continue;
            }
            let next = self.watchers[&key].next.max(pass.done + 1);
            self.move_on(key, next);
        }
    }

    fn send_pending(&mut self, key: WatcherKey, pending: Pending) -> bool {
        let Pending { events, weight, first, last } = pending;
        self.send(key, (first, last), weight, || events.into())
    }

    /// Sends the collected events to a watcher. If its stream has no room, the watcher continues
    /// later at the first of them.
    fn send(
        &mut self,
        key: WatcherKey,
        (first, last): (Revision, Revision),
        weight: usize,
        events: impl FnOnce() -> Arc<[Event]>,
    ) -> bool {
        let before = self.watchers[&key].next;
        if self.offer(key, last, weight, events) {
            let next = self.watchers[&key].next;
            self.waiting.remove(&(before, key));
            self.waiting.insert((next, key));
            return true;
        }
        self.move_on(key, first);
        self.block(key);
        false
    }

    /// Sets the revision at which a waiting watcher continues. If it misses nothing, it becomes
    /// synced.
    fn move_on(&mut self, key: WatcherKey, next: Revision) {
        let watcher = self.watchers.get_mut(&key).expect("watchers of a pass exist");
        let stream = watcher.stream;
        self.waiting.remove(&(watcher.next, key));
        watcher.next = next;
        self.waiting.insert((next, key));
        if next > self.revision {
            self.set_pace_of(key);
            self.settle_progress(stream);
        }
    }
}
