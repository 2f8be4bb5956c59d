//! State Watch: the thread that runs the keyspace's `WatchHub`, and the watch streams of the front
//! ends.
//!
//! A stream consists of a sender for requests and a receiver for responses.
//!
//! Invariants:
//!
//! - Everything that a stream has queued, received or requested is bounded, so that a slow client
//!   delays only itself. The hub counts bytes, and each request holds a permit until it is
//!   answered.
//! - If the hub falls behind the applier, this module drops events, and the watchers continue from
//!   history.
//! - Changes of users and roles arrive in order with the events, before those applied together with
//!   them. A watcher that lost its permission gets nothing that was written later. Responses that
//!   the stream received earlier may still be on their way.
//!
//! Not here: which watcher gets which event (`store`), the protocol (faces).

#[cfg(test)]
mod tests;

use crate::clients::mailbox::{Letter, Mailbox, Post};
use crate::runtime::update_queue::{QueueLimits, Refused, UpdateQueue};
use clocks::GroupId;
use keyspace::range::{KeyRange, Revision};
use keyspace::reply::AuthError;
use keyspace::{
    Accounts, Event, Reader, RevisionEvents, StreamId, WatchHub, WatchLimits, WatchRequest,
    WatchResponse, WatchStats,
};
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use store::Caller;
use store::{Engine, StoreFailure};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Bounds of the batches of events that wait for the hub.
const EVENTS: QueueLimits = QueueLimits { items: 8192, bytes: 64 << 20 };
/// Approximate size of a user in memory, for those bounds.
const ACCOUNT_BYTES: usize = 64;
/// Unanswered requests of one stream.
const REQUESTS_PER_STREAM: usize = 128;
/// Events from history that the hub reads before it checks its queue again.
const CATCH_UP_BUDGET: usize = 4096;
/// Turns the reason why keys may not be watched into a protocol's text.
pub type Wording = fn(AuthError) -> String;

/// The interface to the hub's thread; clones share it.
#[derive(Clone)]
pub(crate) struct WatchStreams {
    shared: Arc<Shared>,
}

struct Shared {
    inbox: UpdateQueue<Input>,
    next_stream: AtomicU64,
    /// Number of open streams. While there are none, the hub learns only the revision, and is not
    /// woken.
    streams: AtomicUsize,
    lag: Mutex<Lag>,
    stats: Mutex<WatchStats>,
}

/// What the hub must catch up with after events did not fit its queue.
#[derive(Default)]
struct Lag {
    /// Whether an `Input::Skip` is on its way.
    told: bool,
    /// Everything up to this revision was applied.
    revision: Revision,
    /// At least as new as all accounts that went through the queue before.
    accounts: Option<Arc<Accounts>>,
}

enum Input {
    Open(StreamId, OpenStream),
    Request(StreamId, StreamRequest, OwnedSemaphorePermit),
    Consumed(StreamId, usize),
    Close(StreamId),
    Applied(Revision, Arc<[RevisionEvents]>),
    Accounts(Arc<Accounts>),
    /// Events up to the revision in `Lag` were dropped.
    Skip,
}

enum StreamRequest {
    Create(Option<Caller>, WatchRequest),
    Refuse(String),
    Cancel(i64),
    Progress,
}

/// Sends the requests of one stream.
pub struct WatchSender {
    stream: StreamId,
    shared: Arc<Shared>,
    places: Arc<Semaphore>,
}

/// Receives the responses of one stream. Dropping it closes the stream.
pub struct WatchReceiver {
    stream: StreamId,
    shared: Arc<Shared>,
    responses: mpsc::UnboundedReceiver<WatchResponse>,
}

/// A response on its way to the client. Dropping it frees its room in the stream.
pub struct WatchDelivery {
    pub response: WatchResponse,
    stream: StreamId,
    shared: Arc<Shared>,
}

impl WatchStreams {
    pub(crate) fn new() -> WatchStreams {
        let shared = Shared {
            inbox: UpdateQueue::new(EVENTS),
            next_stream: AtomicU64::new(1),
            streams: AtomicUsize::new(0),
            lag: Mutex::default(),
            stats: Mutex::default(),
        };
        WatchStreams { shared: Arc::new(shared) }
    }

    /// Opens a stream. Its responses come through the mailbox, if there is one. `wording` turns a
    /// refusal into the text that the client gets.
    pub(crate) fn open(
        &self,
        mailbox: Option<Mailbox>,
        wording: Wording,
    ) -> (WatchSender, WatchReceiver) {
        let stream = StreamId(self.shared.next_stream.fetch_add(1, Ordering::Relaxed));
        self.shared.streams.fetch_add(1, Ordering::SeqCst);
        // The hub limits this channel: it counts what the client has not consumed.
        let (sender, responses) = mpsc::unbounded_channel();
        let open =
            OpenStream { responses: sender, mailbox, wording, owed: Vec::new(), owner: None };
        self.shared.inbox.push(Input::Open(stream, open));
        let shared = || Arc::clone(&self.shared);
        let places = Arc::new(Semaphore::new(REQUESTS_PER_STREAM));
        (
            WatchSender { stream, shared: shared(), places },
            WatchReceiver { stream, shared: shared(), responses },
        )
    }

    /// Called by the applier after changes of the keyspace.
    pub(crate) fn applied(&self, revision: Revision, events: Arc<[RevisionEvents]>) {
        if self.shared.streams.load(Ordering::SeqCst) == 0 {
            return self.skip(revision);
        }
        let weight = events.iter().map(weight).sum();
        let refused = self.shared.inbox.offer(Input::Applied(revision, events), weight);
        if let Err(Refused::Full(_)) = refused {
            self.skip(revision);
        }
    }

    /// Called by the applier after a change of users or roles, before the events that were applied
    /// with it and before any face sees the change. The hub is therefore never behind a face.
    pub(crate) fn accounts_changed(&self, accounts: Arc<Accounts>) {
        let weight = ACCOUNT_BYTES * accounts.user_names().count();
        let refused = self.shared.inbox.offer(Input::Accounts(Arc::clone(&accounts)), weight);
        let is_full = matches!(refused, Err(Refused::Full(_)));
        let mut lag = lock(&self.shared.lag);
        // The skip on its way may end up after these accounts, so it must carry them too.
        if is_full || lag.told {
            lag.accounts = Some(accounts);
        }
        drop(lag);
        if is_full {
            self.skip(0);
        }
    }

    /// Called by the applier if a snapshot replaced the keyspace, or if the hub is too far behind.
    pub(crate) fn skip(&self, revision: Revision) {
        let mut lag = lock(&self.shared.lag);
        lag.revision = lag.revision.max(revision);
        if !std::mem::replace(&mut lag.told, true) {
            self.shared.inbox.leave([Input::Skip]);
        }
        drop(lag);
        // A stream that was opened before this check must be told. One that is opened later wakes
        // the hub, which handles the skip first.
        if self.shared.streams.load(Ordering::SeqCst) > 0 {
            self.shared.inbox.wake_owner();
        }
    }

    /// The figures of the hub, updated regularly.
    pub(crate) fn stats(&self) -> WatchStats {
        *lock(&self.shared.stats)
    }

    /// Number of events and requests that wait for the hub.
    pub(crate) fn queue_len(&self) -> usize {
        self.shared.inbox.len()
    }

    pub(crate) fn close(&self) {
        self.shared.inbox.close();
    }

    /// Runs the hub until it is closed. Idle watchers that asked for it get a progress notification
    /// once in every `progress`.
    ///
    /// # Errors
    /// The engine failed.
    pub(crate) fn run(
        &self,
        engine: &Arc<dyn Engine>,
        group: GroupId,
        limits: WatchLimits,
        progress: Duration,
    ) -> Result<(), StoreFailure> {
        let revision = Reader::open(engine, group)?.revision();
        let mut thread = HubThread {
            hub: WatchHub::new(limits, revision, RandomState::new().hash_one(group)),
            streams: BTreeMap::new(),
            accounts: Arc::default(),
            shared: Arc::clone(&self.shared),
        };
        let (mut batch, mut next_tick) = (VecDeque::new(), Instant::now() + progress);
        let mut more_history = false;
        loop {
            let until_tick = next_tick.saturating_duration_since(Instant::now());
            let timeout = if more_history { Duration::ZERO } else { until_tick };
            if !self.shared.inbox.take(&mut batch, Some(timeout)) {
                return Ok(());
            }
            for input in batch.drain(..) {
                thread.handle(input);
            }
            if Instant::now() >= next_tick {
                thread.hub.handle_tick();
                next_tick = Instant::now() + progress;
            }
            let catch_up =
                |hub: &mut WatchHub| hub.catch_up(&Reader::open(engine, group)?, CATCH_UP_BUDGET);
            let caught_up = thread.hub.wants_catch_up().then(|| catch_up(&mut thread.hub));
            more_history = match caught_up {
                Some(Err(failure)) if crate::tells_of_damage(&failure.to_string()) => {
                    // The hub does not say whose history it is. Clients watch on where they were,
                    // perhaps at another member.
                    let streams = std::mem::take(&mut thread.streams);
                    streams.keys().for_each(|stream| thread.hub.close_stream(*stream));
                    false
                }
                caught_up => caught_up.unwrap_or(Ok(false))?,
            };
            thread.deliver();
        }
    }
}

struct HubThread {
    hub: WatchHub,
    streams: BTreeMap<StreamId, OpenStream>,
    /// At least as new as the events that the hub has processed.
    accounts: Arc<Accounts>,
    shared: Arc<Shared>,
}

struct OpenStream {
    responses: mpsc::UnboundedSender<WatchResponse>,
    wording: Wording,
    mailbox: Option<Mailbox>,
    /// Permits of requests whose responses found no room yet. They are returned once there is room.
    owed: Vec<OwnedSemaphorePermit>,
    /// The caller that created the stream's watchers. It is checked again for each new watcher, and
    /// then applies to all.
    owner: Option<Caller>,
}

impl HubThread {
    fn handle(&mut self, input: Input) {
        match input {
            Input::Open(stream, open) => {
                self.hub.open_stream(stream);
                self.streams.insert(stream, open);
            }
            Input::Close(stream) => {
                self.hub.close_stream(stream);
                self.streams.remove(&stream);
            }
            Input::Request(stream, request, place) => self.request(stream, request, place),
            Input::Consumed(stream, weight) => {
                self.hub.consumed(stream, weight);
                if self.hub.accepts_requests(stream)
                    && let Some(open) = self.streams.get_mut(&stream)
                {
                    open.owed.clear();
                }
            }
            // A skip, or the state at the hub's start, already covers these events.
            Input::Applied(revision, _) if revision <= self.hub.revision() => {}
            Input::Applied(revision, events) => {
                let known = self.hub.revision();
                let new = events.partition_point(|change| change.revision <= known);
                self.hub.handle_applied(revision, &events[new..]);
            }
            Input::Accounts(accounts) => self.accounts_changed(accounts),
            Input::Skip => {
                let (revision, accounts) = {
                    let mut lag = lock(&self.shared.lag);
                    lag.told = false;
                    (lag.revision, lag.accounts.take())
                };
                if let Some(accounts) = accounts {
                    self.accounts_changed(accounts);
                }
                self.hub.reset_after_snapshot(revision.max(self.hub.revision()));
            }
        }
    }

    fn request(&mut self, stream: StreamId, request: StreamRequest, place: OwnedSemaphorePermit) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        match request {
            StreamRequest::Create(caller, request) => {
                let refusal = refusal(&self.accounts, caller.as_ref(), &request.keys, open.wording);
                open.owner = caller;
                match refusal {
                    None => self.hub.create(stream, request),
                    Some(reason) => self.hub.refuse(stream, reason),
                }
            }
            StreamRequest::Refuse(reason) => self.hub.refuse(stream, reason),
            StreamRequest::Cancel(watch) => self.hub.cancel(stream, watch),
            StreamRequest::Progress => self.hub.request_progress(stream),
        }
        if !self.hub.accepts_requests(stream) {
            open.owed.push(place);
        }
    }

    /// Ends watchers whose owner lost the permission. An expired token does not matter here, only
    /// the user that it named.
    fn accounts_changed(&mut self, accounts: Arc<Accounts>) {
        // Newer accounts that did not fit the queue were delivered by a skip before these.
        if accounts.revision() < self.accounts.revision() {
            return;
        }
        self.accounts = accounts;
        if !self.accounts.is_enabled() {
            return;
        }
        for (stream, open) in &self.streams {
            let refusal =
                |keys: &KeyRange| refusal(&self.accounts, open.owner.as_ref(), keys, open.wording);
            self.hub.revoke(*stream, &refusal);
        }
    }

    fn deliver(&mut self) {
        let mut post = Post::default();
        while let Some((stream, response)) = self.hub.poll() {
            let open = self.streams.get(&stream).expect("the hub's streams are ours");
            // If the receiver has gone, the request to close the stream is on its way.
            post.send(open.mailbox.as_ref(), Letter::Watch(open.responses.clone(), response));
        }
        drop(post);
        *lock(&self.shared.stats) = self.hub.stats();
    }
}

impl WatchSender {
    /// Creates a watcher if `caller` may read its keys. The answer comes as a response. All
    /// watchers of the stream then belong to this caller.
    pub async fn create(&self, caller: Option<Caller>, request: WatchRequest) {
        self.ask(StreamRequest::Create(caller, request)).await;
    }

    /// Answers a request for a watcher that the face refused.
    pub async fn refuse(&self, reason: String) {
        self.ask(StreamRequest::Refuse(reason)).await;
    }

    /// Cancels a watcher. If it exists, the answer comes as a response.
    pub async fn cancel(&self, watch_id: i64) {
        self.ask(StreamRequest::Cancel(watch_id)).await;
    }

    /// Requests a progress response, which comes once all watchers of the stream have sent
    /// everything.
    pub async fn request_progress(&self) {
        self.ask(StreamRequest::Progress).await;
    }

    /// Waits while too many requests of this stream are unanswered (backpressure).
    async fn ask(&self, request: StreamRequest) {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.expect("the semaphore is never closed");
        self.shared.inbox.push(Input::Request(self.stream, request, place));
    }
}

impl WatchReceiver {
    /// The next response; `None` once the node is stopping.
    pub async fn next(&mut self) -> Option<WatchDelivery> {
        let response = self.responses.recv().await?;
        Some(self.delivery(response))
    }

    /// Like `next`, for callers that poll.
    pub fn poll_next(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<WatchDelivery>> {
        let polled = self.responses.poll_recv(context);
        polled.map(|response| response.map(|response| self.delivery(response)))
    }

    fn delivery(&self, response: WatchResponse) -> WatchDelivery {
        WatchDelivery { response, stream: self.stream, shared: Arc::clone(&self.shared) }
    }
}

impl Drop for WatchReceiver {
    fn drop(&mut self) {
        self.shared.streams.fetch_sub(1, Ordering::SeqCst);
        self.shared.inbox.push(Input::Close(self.stream));
    }
}

impl Drop for WatchDelivery {
    fn drop(&mut self) {
        self.shared.inbox.push(Input::Consumed(self.stream, self.response.weight));
    }
}

/// Why `caller` may not watch these keys; `None` if it may.
fn refusal(
    accounts: &Accounts,
    caller: Option<&Caller>,
    keys: &KeyRange,
    wording: Wording,
) -> Option<String> {
    let permitted = accounts.standing(caller).and_then(|standing| standing.may_read(keys));
    permitted.err().map(wording)
}

/// Approximate size of the events of a revision.
fn weight(revision: &RevisionEvents) -> usize {
    const FIXED: usize = 128;
    let of = |event: &Event| {
        let previous = event.previous.as_ref().map_or(0, |pair| pair.value.len());
        FIXED + event.pair.key.len() + event.pair.value.len() + previous
    };
    revision.events.iter().map(of).sum()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
