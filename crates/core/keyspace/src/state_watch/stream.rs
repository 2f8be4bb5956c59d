//! One stream of responses: its queue, and the bytes that its client has not consumed yet.

use super::{COMPACTED, DUPLICATE_ID, EMPTY_RANGE, TOO_MANY, WatchRequest, WatchResponse};
use crate::event::Event;
use crate::range::KeyRange;
use crate::state_watch::watcher_index::WatcherKey;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Bytes that a response counts for in addition to its events.
pub(super) const RESPONSE_OVERHEAD: usize = 64;
/// Bytes that an event counts for in addition to its keys and values.
const EVENT_OVERHEAD: usize = 64;

#[derive(Default)]
pub(super) struct Stream {
    /// The watchers by their watch id.
    pub(super) watchers: BTreeMap<i64, WatcherKey>,
    /// The watchers that wait until the stream has consumed responses.
    pub(super) blocked: BTreeSet<WatcherKey>,
    /// Number of watchers that are not synced, including the blocked ones.
    pub(super) unsynced: usize,
    /// Whether the client requested the current revision and has no answer yet.
    pub(super) progress_wanted: bool,
    pub(super) queue: VecDeque<WatchResponse>,
    /// Weight of all responses that are queued, or sent and not consumed yet.
    outstanding: usize,
    next_id: i64,
}

impl Stream {
    pub(super) fn outstanding(&self) -> usize {
        self.outstanding
    }

    /// The id of a new watcher, or the reason why it is not possible. Checks reasons in etcd's
    /// order.
    pub(super) fn choose_id(
        &mut self,
        request: &WatchRequest,
        watchers_max: usize,
    ) -> Result<i64, &'static str> {
        if request.start_revision < 0 {
            return Err(COMPACTED);
        }
        if matches!(&request.keys, KeyRange::Span { start, end } if end <= start) {
            return Err(EMPTY_RANGE);
        }
        if self.watchers.len() >= watchers_max {
            return Err(TOO_MANY);
        }
        match request.watch_id {
            Some(id) if self.watchers.contains_key(&id) => Err(DUPLICATE_ID),
            Some(id) => Ok(id),
            None => {
                while self.watchers.contains_key(&self.next_id) {
                    self.next_id += 1;
                }
                self.next_id += 1;
                Ok(self.next_id - 1)
            }
        }
    }

    /// Whether a response may be queued. It must fit into `limit`, or half of the limit must be
    /// free. While another watcher waits for room, there is none, since it could otherwise wait for
    /// ever.
    pub(super) fn has_room(&self, weight: usize, limit: usize) -> bool {
        let fits = self.outstanding <= limit / 2 || self.outstanding + weight <= limit;
        fits && self.blocked.is_empty()
    }

    pub(super) fn push(&mut self, response: WatchResponse) {
        self.outstanding += response.weight;
        self.queue.push_back(response);
    }

    pub(super) fn consume(&mut self, weight: usize) {
        assert!(weight <= self.outstanding, "no more is consumed than was handed out");
        self.outstanding -= weight;
    }
}

/// Approximate size of an event, in bytes. Includes the replaced version, even if the watcher did
/// not request it.
pub(super) fn weigh(event: &Event) -> usize {
    let pairs = [Some(&event.pair), event.previous.as_ref()].into_iter().flatten();
    EVENT_OVERHEAD + pairs.map(|pair| pair.key.len() + pair.value.len()).sum::<usize>()
}

/// Splits a response that is heavier than `bytes_max` between events. Marks all parts except the
/// last as fragments.
pub(super) fn split(response: WatchResponse, bytes_max: usize) -> Vec<WatchResponse> {
    if response.weight <= bytes_max || response.events.len() < 2 {
        return vec![response];
    }
    let part = |from: usize, to: usize, weight| {
        let (events, fragment) = (response.events[from..to].into(), to < response.events.len());
        WatchResponse { events, fragment, weight, ..response.clone() }
    };
    let mut parts = Vec::new();
    let (mut from, mut weight) = (0, RESPONSE_OVERHEAD);
    for (place, event) in response.events.iter().enumerate() {
        let event = weigh(event);
        if place > from && weight + event > bytes_max {
            parts.push(part(from, place, weight));
            (from, weight) = (place, RESPONSE_OVERHEAD);
        }
        weight += event;
    }
    parts.push(part(from, response.events.len(), weight));
    parts
}
