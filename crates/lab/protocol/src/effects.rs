//! Effects: what a node asks its host to do. The host carries them out in order, after the step.
//!
//! Storage is a journal. A kill keeps it. A power loss keeps the synced records and any prefix of
//! the rest. A wipe keeps nothing.

use std::collections::VecDeque;
use std::fmt::Display;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::time::Duration;

use determinism::Rng;

use crate::host::{Datum, Effect};
use crate::{NodeId, Protocol, Reply, Report, RequestId, Signed};

/// Collects the effects of a node.
pub struct Effects<P: Protocol> {
    pub(crate) outbox: Outbox,
    protocol: PhantomData<P>,
}

impl<P: Protocol> Effects<P> {
    pub(crate) fn new(outbox: Outbox) -> Effects<P> {
        Effects { outbox, protocol: PhantomData }
    }

    /// Sends a message now. A node may send to itself; that message too is a step of its own.
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.outbox.effects.push(Effect::Send { to, message: Datum::new(message) });
    }

    /// Sends a message to each of `nodes`.
    pub fn broadcast(&mut self, nodes: impl IntoIterator<Item = NodeId>, message: P::Message) {
        let message = Datum::new(message);
        let sends = nodes.into_iter().map(|to| Effect::Send { to, message: message.clone() });
        self.outbox.effects.extend(sends);
    }

    /// Sends a message once all that was appended so far is durable: for votes and
    /// acknowledgements. One sync at the end of the batch serves all such messages, and gives no
    /// [`Input::Synced`](crate::Input::Synced). They keep their order among each other, but a plain
    /// [`send`](Effects::send) may overtake them.
    pub fn send_after_sync(&mut self, to: NodeId, message: P::Message) {
        self.outbox.hold(Held { to, message: Datum::new(message) });
    }

    /// Answers a request. Any node may answer, and the client takes the first reply.
    pub fn reply(&mut self, request: RequestId, reply: Reply) {
        self.outbox.effects.push(Effect::Reply { request, reply });
    }

    /// Starts a timer that fires once. If it is running, it restarts.
    pub fn set_timer(&mut self, timer: P::Timer, after: Duration) {
        self.outbox.effects.push(Effect::SetTimer { timer: Datum::new(timer), after });
    }

    /// Stops a timer, if it is running.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.outbox.effects.push(Effect::CancelTimer(Datum::new(timer)));
    }

    /// Adds a record to the journal. It is durable after the next sync.
    pub fn append(&mut self, record: P::Record) {
        self.outbox.write(Effect::Append(Datum::new(record)));
    }

    /// Replaces the whole journal, to compact it. This counts as one write: until the next sync, a
    /// power loss leaves the old journal or the new one.
    pub fn rewrite(&mut self, records: impl IntoIterator<Item = P::Record>) {
        self.outbox.write(Effect::Rewrite(records.into_iter().map(Datum::new).collect()));
    }

    /// Makes all earlier writes durable. [`Input::Synced`](crate::Input::Synced) returns the tag.
    pub fn sync(&mut self, tag: u64) {
        self.outbox.sync(Some(tag));
    }

    /// The node's random numbers, which differ after each restart.
    pub fn random(&mut self) -> &mut Rng {
        &mut self.outbox.random
    }

    /// A random time from `least` to twice that.
    pub fn jitter(&mut self, least: Duration) -> Duration {
        let micros = u64::try_from(least.as_micros()).unwrap_or(u64::MAX / 2);
        least + Duration::from_micros(self.random().between(0, micros))
    }

    /// Signs a value in this node's name.
    #[must_use]
    pub fn sign<T>(&self, value: T) -> Signed<T> {
        Signed::new(self.outbox.me, value)
    }

    /// States a fact for the checkers.
    pub fn report(&mut self, report: Report) {
        self.outbox.effects.push(Effect::Report(report));
    }

    /// Reports [`Report::Executed`] for a protocol with one log.
    pub fn executed(&mut self, position: u64, entry: impl Display) {
        self.report(Report::Executed { log: String::new(), position, entry: entry.to_string() });
    }

    /// Reports [`Report::Count`].
    pub fn count(&mut self, plural: &'static str) {
        self.report(Report::Count(plural));
    }
}

/// The part of [`Effects`] that is the same for all protocols. It lives as long as the process.
#[derive(Clone)]
pub(crate) struct Outbox {
    me: NodeId,
    random: Rng,
    pub(crate) effects: Vec<Effect>,
    /// Whether a write has come since the last sync began.
    written: bool,
    /// Messages that wait for a sync which has not begun.
    held: Vec<Held>,
    /// The syncs in progress, oldest first.
    syncs: VecDeque<PendingSync>,
}

#[derive(Clone, Hash)]
struct Held {
    to: NodeId,
    message: Datum,
}

#[derive(Clone, Hash)]
struct PendingSync {
    /// `None`: only held messages wait for it.
    tag: Option<u64>,
    held: Vec<Held>,
}

impl Outbox {
    pub(crate) fn new(me: NodeId, random: Rng) -> Outbox {
        let (effects, held) = (Vec::new(), Vec::new());
        Outbox { me, random, effects, written: false, held, syncs: VecDeque::new() }
    }

    fn write(&mut self, write: Effect) {
        self.written = true;
        self.effects.push(write);
    }

    fn hold(&mut self, held: Held) {
        match self.syncs.back_mut() {
            _ if self.written => self.held.push(held),
            Some(sync) => sync.held.push(held),
            None => self.effects.push(Effect::Send { to: held.to, message: held.message }),
        }
    }

    fn sync(&mut self, tag: Option<u64>) {
        self.written = false;
        self.syncs.push_back(PendingSync { tag, held: std::mem::take(&mut self.held) });
        self.effects.push(Effect::Sync);
    }

    pub(crate) fn end_batch(&mut self) {
        if !self.held.is_empty() {
            self.sync(None);
        }
    }

    /// Sends what waited for the oldest sync, and returns its tag.
    pub(crate) fn complete_sync(&mut self) -> Option<u64> {
        let sync = self.syncs.pop_front()?;
        let sends = sync.held.into_iter().map(|Held { to, message }| Effect::Send { to, message });
        self.effects.extend(sends);
        sync.tag
    }
}

/// Leaves the random stream out: the exhaustive search does not tell states apart by it.
impl Hash for Outbox {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.written, &self.held, &self.syncs).hash(hasher);
    }
}
