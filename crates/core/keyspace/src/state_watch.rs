//! State Watch: sends changes of keys to clients as soon as they are applied, from any revision on.
//!
//! Used by etcd, whose semantics apply here, ZooKeeper, Consul and Kubernetes. The hub is sans-IO.
//! The host passes in the applied changes, lends it a reader for the history, and takes the
//! responses one by one.
//!
//! Invariants:
//!
//! - A watcher receives each of its events once, in order of revision. All events of a revision
//!   come together.
//! - The revision of a response is never higher than what the watcher has received.
//! - A watcher is *synced* if it has received everything up to the hub's revision. For any other
//!   watcher, the hub stores only the revision at which it continues. So a slow stream uses bounded
//!   memory and delays only itself.
//!
//! Not here: encoding (faces), when to tick (`node`), reading the history (`reader`).

mod catch_up;
mod selection;
mod stream;
mod watcher_index;

use crate::event::{Event, EventKind, RevisionEvents};
use crate::limits::WatchLimits;
use crate::range::{KeyRange, Revision};
use selection::{Places, Selections};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stream::Stream;
use watcher_index::{WatcherIndex, WatcherKey};

/// Identifies a stream of watches. The host chooses it and never uses it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub u64);

/// The watch id of responses that concern no watcher, or all watchers of the stream.
pub const NO_WATCH: i64 = -1;

/// A request to create a watcher (etcd `WatchCreateRequest`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchRequest {
    /// The id that the client chose. `None`: the hub chooses one.
    pub watch_id: Option<i64>,
    pub keys: KeyRange,
    /// The first revision to send. 0: only later changes.
    pub start_revision: Revision,
    /// Whether to leave out puts.
    pub no_put: bool,
    /// Whether to leave out deletions.
    pub no_delete: bool,
    /// Whether to send the replaced versions too.
    pub prev_kv: bool,
    /// Whether to send the current revision regularly while there are no events.
    pub progress_notify: bool,
    /// Whether large responses may be split.
    pub fragment: bool,
}

/// A response to send on a stream (etcd `WatchResponse`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchResponse {
    /// The watcher, or [`NO_WATCH`].
    pub watch_id: i64,
    /// Revision for the header. The watcher has received everything up to it.
    pub revision: Revision,
    /// The events. Watchers with the same events share them. The encoding depends only on this
    /// field and on `with_previous`, so it can be shared too.
    pub events: Arc<[Event]>,
    /// Whether the watcher requested the replaced versions.
    pub with_previous: bool,
    /// Whether this answers a request to create a watcher.
    pub created: bool,
    /// Whether the watcher was cancelled or not created.
    pub canceled: bool,
    /// If the watcher was cancelled because its revision is compacted, the compacted revision.
    /// Otherwise 0.
    pub compact_revision: Revision,
    /// The reason in etcd's words. Empty if the client cancelled the watcher.
    pub cancel_reason: String,
    /// Whether more events of the same revision follow in the next response.
    pub fragment: bool,
    /// Whether the response only reports the revision.
    pub progress: bool,
    /// The host passes this to `consumed` once the response is sent.
    pub weight: usize,
}

/// The state of the hub, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchStats {
    pub streams: usize,
    pub watchers: usize,
    /// Number of synced watchers.
    pub synced: usize,
    /// Number of watchers that wait until their stream has consumed responses.
    pub blocked: usize,
    /// Bytes of responses that the streams have not consumed yet.
    pub outstanding_bytes: usize,
}

/// The watchers of one keyspace on one node.
pub struct WatchHub {
    limits: WatchLimits,
    /// The last revision whose events were distributed to the synced watchers.
    revision: Revision,
    streams: BTreeMap<StreamId, Stream>,
    watchers: BTreeMap<WatcherKey, Watcher>,
    next_key: WatcherKey,
    /// The synced watchers.
    synced: WatcherIndex,
    /// The watchers that can continue from the history, by turn.
    turns: BTreeMap<u64, WatcherKey>,
    next_turn: u64,
    /// The same watchers, by the revision at which they continue.
    waiting: BTreeSet<(Revision, WatcherKey)>,
    /// The streams with queued responses.
    ready: BTreeSet<StreamId>,
    /// The stream that was polled last.
    polled: StreamId,
    /// The watchers with `progress_notify`.
    progress: BTreeSet<WatcherKey>,
}

struct Watcher {
    stream: StreamId,
    id: i64,
    request: WatchRequest,
    /// For a synced watcher, the first revision that it wants. Otherwise, the first revision that
    /// it has not received.
    next: Revision,
    pace: Pace,
    /// Whether the watcher had no event since the last tick.
    idle: bool,
    /// The turn at which the watcher last received events.
    served: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    /// Has received everything.
    Synced,
    /// Continues from the history when its turn comes.
    Waiting { turn: u64 },
    /// Continues from the history once its stream has consumed responses.
    Blocked,
}

/// Messages of etcd (`api/v3rpc/rpctypes/error.go`, `server/storage/mvcc/watcher.go`).
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
/// A message that etcd does not have.
const TOO_MANY: &str = "quorate: too many watches on this stream";

impl WatchHub {
    /// A hub that begins at the applied revision. Clients must not know `seed` (see
    /// `watcher_index`).
    #[must_use]
    pub fn new(limits: WatchLimits, revision: Revision, seed: u64) -> WatchHub {
        WatchHub {
            limits,
            revision,
            streams: BTreeMap::new(),
            watchers: BTreeMap::new(),
            next_key: 0,
            synced: WatcherIndex::seeded(seed),
            turns: BTreeMap::new(),
            next_turn: 0,
            waiting: BTreeSet::new(),
            ready: BTreeSet::new(),
            polled: StreamId(0),
            progress: BTreeSet::new(),
        }
    }

    /// The last revision whose events were distributed to the synced watchers.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Whether the host should call `catch_up`.
    #[must_use]
    pub fn wants_catch_up(&self) -> bool {
        !self.turns.is_empty()
    }

    #[must_use]
    pub fn stats(&self) -> WatchStats {
        WatchStats {
            streams: self.streams.len(),
            watchers: self.watchers.len(),
            synced: self.synced.len(),
            blocked: self.streams.values().map(|stream| stream.blocked.len()).sum(),
            outstanding_bytes: self.streams.values().map(Stream::outstanding).sum(),
        }
    }

    pub fn open_stream(&mut self, stream: StreamId) {
        let known = self.streams.insert(stream, Stream::default());
        assert!(known.is_none(), "stream ids are not reused");
    }

    /// Closes a stream with all its watchers. Ignores unknown streams.
    pub fn close_stream(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get(&id) else { return };
        for key in stream.watchers.values().copied().collect::<Vec<_>>() {
            self.remove(key);
        }
        self.streams.remove(&id);
        self.ready.remove(&id);
    }

    /// Whether the stream has room for the answer to another request. While it has not, the host
    /// must not read more of its requests.
    #[must_use]
    pub fn accepts_requests(&self, stream: StreamId) -> bool {
        let limit = self.limits.stream_bytes_max;
        self.streams.get(&stream).is_some_and(|stream| stream.outstanding() < limit)
    }

    /// Answers a request for a watcher that the host refuses.
    pub fn refuse(&mut self, stream: StreamId, reason: String) {
        if !self.streams.contains_key(&stream) {
            return;
        }
        let response = WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason,
            ..WatchResponse::of(NO_WATCH, self.revision)
        };
        self.queue(stream, response);
    }

    /// Cancels the watchers of a stream that are no longer allowed. `refusal` returns the reason.
    pub fn revoke(&mut self, stream_id: StreamId, refusal: &dyn Fn(&KeyRange) -> Option<String>) {
        let Some(stream) = self.streams.get(&stream_id) else { return };
        let watchers: Vec<(i64, WatcherKey)> =
            stream.watchers.iter().map(|(&id, &key)| (id, key)).collect();
        for (id, key) in watchers {
            let Some(reason) = refusal(&self.watchers[&key].request.keys) else { continue };
            self.remove(key);
            let response = WatchResponse {
                canceled: true,
                cancel_reason: reason,
                ..WatchResponse::of(id, self.revision)
            };
            self.queue(stream_id, response);
        }
        self.settle_progress(stream_id);
    }

    /// Creates a watcher. If this is not possible, answers with the reason.
    pub fn create(&mut self, stream_id: StreamId, request: WatchRequest) {
        let Some(stream) = self.streams.get_mut(&stream_id) else { return };
        let id = match stream.choose_id(&request, self.limits.stream_watchers_max) {
            Ok(id) => id,
            Err(reason) => return self.refuse(stream_id, reason.to_owned()),
        };
        // The watcher may exist for long, so it must not keep the request's buffer in memory.
        let request = WatchRequest { keys: request.keys.detached(), ..request };
        let key = self.next_key;
        self.next_key += 1;
        stream.watchers.insert(id, key);
        let next =
            if request.start_revision == 0 { self.revision + 1 } else { request.start_revision };
        if request.progress_notify {
            self.progress.insert(key);
        }
        let pace = Pace::Blocked;
        let watcher = Watcher { stream: stream_id, id, request, next, pace, idle: true, served: 0 };
        self.watchers.insert(key, watcher);
        self.enter_pace(key, pace);
        let response = WatchResponse { created: true, ..WatchResponse::of(id, self.revision) };
        self.queue(stream_id, response);
        self.set_pace_of(key);
    }

    /// Cancels a watcher. Ignores unknown ones.
    pub fn cancel(&mut self, stream: StreamId, watch_id: i64) {
        let known = self.streams.get(&stream);
        let Some(key) = known.and_then(|stream| stream.watchers.get(&watch_id)).copied() else {
            return;
        };
        self.remove(key);
        let response =
            WatchResponse { canceled: true, ..WatchResponse::of(watch_id, self.revision) };
        self.queue(stream, response);
        self.settle_progress(stream);
    }

    /// Sends the current revision on the stream as soon as all its watchers are synced. As in etcd,
    /// there is no answer if a watcher waits for a future revision, or if there are no watchers.
    pub fn request_progress(&mut self, stream: StreamId) {
        if let Some(known) = self.streams.get_mut(&stream) {
            known.progress_wanted = true;
            self.settle_progress(stream);
        }
    }

    /// The stream has sent responses of this total weight.
    pub fn consumed(&mut self, id: StreamId, weight: usize) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.consume(weight);
        if stream.outstanding() <= self.limits.stream_bytes_max / 2 {
            let mut blocked: Vec<WatcherKey> = stream.blocked.iter().copied().collect();
            // The watcher that was served last gets the last turn. Otherwise a watcher with many
            // missing events could take all the room each time.
            blocked.sort_by_key(|key| self.watchers[key].served);
            for key in blocked {
                self.set_pace_of(key);
            }
        }
        self.settle_progress(id);
    }

    /// The keyspace has reached `revision` with these changes. Distributes them to the synced
    /// watchers.
    ///
    /// # Panics
    /// If the changes do not follow the last distributed revision.
    pub fn handle_applied(&mut self, revision: Revision, changes: &[RevisionEvents]) {
        for change in changes {
            assert_eq!(change.revision, self.revision + 1, "revisions are dense and in order");
            self.revision = change.revision;
            self.fan_out(change);
        }
        assert_eq!(revision, self.revision, "every revision has its events");
    }

    fn fan_out(&mut self, change: &RevisionEvents) {
        let mut selections = Selections::of_applied(change);
        for (key, places) in self.wanted(&self.synced, change) {
            let weight = places.weigh(&change.events);
            if !self.offer(key, change.revision, weight, || selections.events(places)) {
                let watcher = self.watchers.get_mut(&key).expect("it was found by key");
                watcher.next = change.revision;
                self.block(key);
            }
        }
    }

    /// The events of a revision for each watcher of an index.
    fn wanted(
        &self,
        index: &WatcherIndex,
        change: &RevisionEvents,
    ) -> BTreeMap<WatcherKey, Places> {
        let mut wanted: BTreeMap<WatcherKey, Places> = BTreeMap::new();
        for (place, event) in change.events.iter().enumerate() {
            index.visit(&event.pair.key, |key| {
                let watcher = &self.watchers[&key];
                if watcher.next <= change.revision && watcher.wants(event) {
                    wanted.entry(key).or_default().push(place);
                }
            });
        }
        wanted
    }

    /// A snapshot replaced the keyspace, which is now at `revision`. Watchers that miss earlier
    /// events continue from the history.
    pub fn reset_after_snapshot(&mut self, revision: Revision) {
        assert!(revision >= self.revision, "a snapshot is newer than what it replaces");
        let sent = std::mem::replace(&mut self.revision, revision);
        for key in self.watchers.keys().copied().collect::<Vec<_>>() {
            let watcher = self.watchers.get_mut(&key).expect("just listed");
            if watcher.pace == Pace::Synced {
                watcher.next = watcher.next.max(sent + 1);
                self.set_pace_of(key);
            }
        }
    }

    /// Sends the current revision to each synced watcher with `progress_notify` that had no event
    /// since the last tick.
    pub fn handle_tick(&mut self) {
        for key in self.progress.iter().copied().collect::<Vec<_>>() {
            let watcher = self.watchers.get_mut(&key).expect("listed watchers exist");
            let due = std::mem::replace(&mut watcher.idle, true)
                && watcher.pace == Pace::Synced
                && self.revision >= watcher.request.start_revision;
            let (stream, id) = (watcher.stream, watcher.id);
            if due && self.accepts_requests(stream) {
                let progress =
                    WatchResponse { progress: true, ..WatchResponse::of(id, self.revision) };
                self.queue(stream, progress);
            }
        }
    }

    /// The next response to send. The streams take turns.
    pub fn poll(&mut self) -> Option<(StreamId, WatchResponse)> {
        let behind = (std::ops::Bound::Excluded(self.polled), std::ops::Bound::Unbounded);
        let id = *self.ready.range(behind).next().or_else(|| self.ready.first())?;
        self.polled = id;
        let stream = self.streams.get_mut(&id).expect("ready streams are open");
        let response = stream.queue.pop_front().expect("ready streams have responses");
        if stream.queue.is_empty() {
            self.ready.remove(&id);
        }
        Some((id, response))
    }

    /// Queues events of this weight for a watcher. Returns false if the stream has no room. Then
    /// nothing is queued, and `events` is not called.
    fn offer(
        &mut self,
        key: WatcherKey,
        revision: Revision,
        weight: usize,
        events: impl FnOnce() -> Arc<[Event]>,
    ) -> bool {
        let watcher = self.watchers.get_mut(&key).expect("events are offered to watchers");
        let stream = self.streams.get_mut(&watcher.stream).expect("watchers have a stream");
        let weight = stream::RESPONSE_OVERHEAD + weight;
        if !stream.has_room(weight, self.limits.stream_bytes_max) {
            return false;
        }
        let (events, with_previous) = (events(), watcher.request.prev_kv);
        let response = WatchResponse::of(watcher.id, revision);
        let response = WatchResponse { events, with_previous, weight, ..response };
        if watcher.request.fragment {
            let parts = stream::split(response, self.limits.response_bytes_max);
            parts.into_iter().for_each(|part| stream.push(part));
        } else {
            stream.push(response);
        }
        watcher.idle = false;
        watcher.served = self.next_turn;
        watcher.next = revision + 1;
        self.ready.insert(watcher.stream);
        true
    }

    /// Queues an answer. There is always room for it, because of `accepts_requests`.
    fn queue(&mut self, stream: StreamId, response: WatchResponse) {
        self.streams.get_mut(&stream).expect("answers go to open streams").push(response);
        self.ready.insert(stream);
    }

    fn settle_progress(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let room = stream.outstanding() < self.limits.stream_bytes_max;
        if !stream.progress_wanted || stream.unsynced > 0 || !room {
            return;
        }
        stream.progress_wanted = false;
        let mut watchers = stream.watchers.values().map(|key| &self.watchers[key]);
        let begun = |watcher: &Watcher| watcher.request.start_revision <= self.revision;
        if watchers.len() > 0 && watchers.all(begun) {
            let progress =
                WatchResponse { progress: true, ..WatchResponse::of(NO_WATCH, self.revision) };
            self.queue(id, progress);
        }
    }

    fn remove(&mut self, key: WatcherKey) {
        self.leave_pace(key);
        let watcher = self.watchers.remove(&key).expect("only watchers are removed");
        let stream = self.streams.get_mut(&watcher.stream).expect("watchers have a stream");
        stream.watchers.remove(&watcher.id);
        self.progress.remove(&key);
    }

    /// Decides whether a watcher is synced, waits for its turn, or waits for its stream.
    fn set_pace_of(&mut self, key: WatcherKey) {
        let watcher = &self.watchers[&key];
        let stream = &self.streams[&watcher.stream];
        let pace = if watcher.next > self.revision {
            Pace::Synced
        } else if stream.outstanding() < self.limits.stream_bytes_max {
            self.next_turn += 1;
            Pace::Waiting { turn: self.next_turn }
        } else {
            Pace::Blocked
        };
        self.leave_pace(key);
        self.enter_pace(key, pace);
    }

    fn block(&mut self, key: WatcherKey) {
        self.leave_pace(key);
        self.enter_pace(key, Pace::Blocked);
    }

    fn leave_pace(&mut self, key: WatcherKey) {
        let watcher = self.watchers.get_mut(&key).expect("only watchers have a pace");
        let stream = self.streams.get_mut(&watcher.stream).expect("watchers have a stream");
        match watcher.pace {
            Pace::Synced => self.synced.remove(&watcher.request.keys, key),
            Pace::Waiting { turn } => {
                self.turns.remove(&turn);
                let found = self.waiting.remove(&(watcher.next, key));
                assert!(found, "the next revision of a waiting watcher changes only in its turn");
                stream.unsynced -= 1;
            }
            Pace::Blocked => {
                stream.blocked.remove(&key);
                stream.unsynced -= 1;
            }
        }
    }

    fn enter_pace(&mut self, key: WatcherKey, pace: Pace) {
        let watcher = self.watchers.get_mut(&key).expect("only watchers have a pace");
        let stream = self.streams.get_mut(&watcher.stream).expect("watchers have a stream");
        watcher.pace = pace;
        match pace {
            Pace::Synced => self.synced.insert(&watcher.request.keys, key),
            Pace::Waiting { turn } => {
                self.turns.insert(turn, key);
                self.waiting.insert((watcher.next, key));
                stream.unsynced += 1;
            }
            Pace::Blocked => {
                stream.blocked.insert(key);
                stream.unsynced += 1;
            }
        }
    }
}

impl Watcher {
    fn wants(&self, event: &Event) -> bool {
        match event.kind {
            EventKind::Put => !self.request.no_put,
            EventKind::Delete => !self.request.no_delete,
        }
    }
}

impl WatchResponse {
    /// A response without content.
    fn of(watch_id: i64, revision: Revision) -> WatchResponse {
        WatchResponse {
            watch_id,
            revision,
            events: Arc::new([]),
            with_previous: false,
            created: false,
            canceled: false,
            compact_revision: 0,
            cancel_reason: String::new(),
            fragment: false,
            progress: false,
            weight: stream::RESPONSE_OVERHEAD,
        }
    }
}
