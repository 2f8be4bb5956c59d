//! Subscriptions: which clients of this node hear the messages of which channels.
//!
//! Invariant: a subscriber gets every message of its channels, or its connection ends.

pub(crate) mod census;
pub(crate) mod trackers;

use crate::limits::{
    MATCHING_STEPS, PATTERN_STEPS, PATTERNS_MAX, SUBSCRIBED_BYTES_MAX, SUBSCRIBED_MAX,
    SUBSCRIPTION_BYTES, UNREAD_BYTES_MAX, UNREAD_MAX,
};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId};
use memory::{Pool, Share};
use node::NodeHandle;
use redis_commands::limits::CHANNEL_BYTES_MAX;
use redis_commands::{Message, MessageKind, fits_within, messages_from};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use store::StoreFailure;
use structures::Reader;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use trackers::Trackers;

/// What a client has subscribed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Channel,
    Pattern,
    /// Channels of a cluster's shard, which have names of their own.
    Shard,
    /// Changes of keys that the client keeps copies of.
    Changes,
}

/// A message, and the subscription through which it came.
pub(crate) struct Heard {
    pub(crate) topic: Topic,
    /// The channel, or the pattern that fits it.
    pub(crate) subscribed: Bytes,
    pub(crate) message: Message,
}

#[derive(Default)]
pub(crate) struct Subscriptions {
    board: Mutex<Board>,
    /// The last entry of each group whose messages were delivered. A delivery holds its lock.
    delivered: Mutex<BTreeMap<GroupId, Arc<Mutex<LogIndex>>>>,
    /// This node, once it serves the Redis Cluster port.
    pub(crate) server: Arc<OnceLock<NodeId>>,
}

#[derive(Default)]
struct Board {
    /// The next message that clients have not heard, in each group; `None` without subscribers.
    /// Of a group that was founded later, they hear all.
    next: Option<BTreeMap<GroupId, u64>>,
    clients: BTreeMap<u64, Client>,
    /// The clients of each subscription.
    listeners: BTreeMap<(Topic, Bytes), BTreeSet<u64>>,
    /// How many of them are patterns.
    patterns: usize,
    trackers: Trackers,
}

struct Client {
    /// `unread` bounds it.
    sender: UnboundedSender<Heard>,
    unread: Arc<Mutex<Unread>>,
}

/// The messages that a client has not taken.
struct Unread {
    count: usize,
    /// Of their channels and texts, which all subscribers share.
    bytes: usize,
    /// Of the node's memory, for what each subscriber has of its own.
    share: Share,
}

impl Unread {
    /// Returns whether there is room for it.
    fn add(&mut self, message: &Message) -> bool {
        (self.count, self.bytes) = (self.count + 1, self.bytes + weight(message));
        let is_shared = self.share.resize(self.count * size_of::<Heard>()).is_ok();
        is_shared && self.count <= UNREAD_MAX && self.bytes <= UNREAD_BYTES_MAX
    }

    fn remove(&mut self, message: &Message) {
        (self.count, self.bytes) = (self.count - 1, self.bytes - weight(message));
        // A share that could not grow belongs to a connection that ends.
        let _ = self.share.resize(self.count * size_of::<Heard>());
    }
}

fn weight(message: &Message) -> usize {
    message.text.len() + message.channel.len()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Which messages this node has missed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Missed {
    /// Those of any channel.
    Messages,
    /// Keyspace events alone.
    Events,
}

/// Whether a subscription can get keyspace events.
fn hears_events((topic, name): &(Topic, Bytes)) -> bool {
    const EVENTS: &[u8] = b"__key";
    let plain = name.split(|sign| b"*?[\\".contains(sign)).next().unwrap_or_default();
    match topic {
        Topic::Channel => name.starts_with(EVENTS),
        Topic::Pattern => plain.starts_with(EVENTS) || EVENTS.starts_with(plain),
        Topic::Shard | Topic::Changes => false,
    }
}

/// A client's end. Dropping it ends all of its subscriptions.
pub(crate) struct Listener {
    subscriptions: Arc<Subscriptions>,
    number: u64,
    receiver: UnboundedReceiver<Heard>,
    unread: Arc<Mutex<Unread>>,
    /// With their shares of the node's memory.
    topics: BTreeMap<(Topic, Bytes), Share>,
    /// Bytes of their names.
    bytes: usize,
    /// How many of them are of shards.
    shards: usize,
    /// Whether the client keeps copies of keys, and which it is always told of.
    tracked: Option<Option<Vec<Bytes>>>,
}

impl Subscriptions {
    fn board(&self) -> MutexGuard<'_, Board> {
        lock(&self.board)
    }

    pub(crate) fn listener(self: &Arc<Self>, number: u64, memory: &Arc<Pool>) -> Listener {
        let (sender, receiver) = unbounded_channel();
        let share = Share::new(Arc::clone(memory));
        let unread = Arc::new(Mutex::new(Unread { count: 0, bytes: 0, share }));
        let client = Client { sender, unread: Arc::clone(&unread) };
        self.board().clients.insert(number, client);
        let subscriptions = Arc::clone(self);
        let (topics, bytes, shards, tracked) = (BTreeMap::new(), 0, 0, None);
        Listener { subscriptions, number, receiver, unread, topics, bytes, shards, tracked }
    }

    /// Clients hear what is published from now on. For the first of them, `next` tells
    /// where that is. Returns whether they heard before.
    pub(crate) fn begin(&self, next: BTreeMap<GroupId, u64>) -> bool {
        let mut board = self.board();
        let heard = board.next.is_some();
        for group in next.keys() {
            lock(&self.delivered).entry(*group).or_default();
        }
        board.next.get_or_insert(next);
        heard
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.board().clients.is_empty()
    }

    /// Tells the clients what was published since the last time.
    pub(crate) fn deliver(&self, group: GroupId, reader: &Reader) -> Result<(), StoreFailure> {
        let last = Arc::clone(lock(&self.delivered).entry(group).or_default());
        let mut last = lock(&last);
        self.deliver_all(group, reader)?;
        *last = reader.applied();
        Ok(())
    }

    /// Delivers what this node has applied, unless that would wait or take long. Returns whether
    /// there may have been something.
    pub(crate) fn deliver_now(&self, node: &NodeHandle) -> bool {
        let (groups, mut is_any) = (lock(&self.delivered).clone(), false);
        for (group, last) in &groups {
            if let Ok(mut last) = last.try_lock()
                && node.applied(*group) > *last
                && node.engine().holds(*group)
                && !self.has_patterns()
                && let Ok(reader) = Reader::open(node.engine(), *group)
                && self.deliver_all(*group, &reader).is_ok()
            {
                (*last, is_any) = (reader.applied(), true);
            }
        }
        is_any
    }

    fn deliver_all(&self, group: GroupId, reader: &Reader) -> Result<(), StoreFailure> {
        loop {
            let first = self.board().next.as_ref().map(|all| all.get(&group).copied().unwrap_or(0));
            let Some(first) = first else { return Ok(()) };
            let (next, messages) = messages_from(reader, first)?;
            if messages.is_empty() {
                return Ok(());
            }
            if next - first > messages.len() as u64 {
                // This node was far behind, and some messages are gone.
                self.end_subscribers(Missed::Messages);
                self.distrust_copies();
            }
            // Others get their turn between two messages.
            let own = messages.iter().filter(|message| self.is_for_this_node(message));
            own.for_each(|message| self.board().tell(message));
            let Board { next: unheard, clients, .. } = &mut *self.board();
            unheard.take_if(|_| clients.is_empty());
            if let Some(unheard) = unheard {
                unheard.entry(group).and_modify(|known| *known = next.max(*known)).or_insert(next);
            }
        }
    }

    fn is_for_this_node(&self, message: &Message) -> bool {
        !matches!(&message.kind, MessageKind::AtNode(node) if Some(node) != self.server.get())
    }

    /// Ends the connections of those who may have missed something, once they have what came
    /// before. The protocol has no other way to tell them.
    pub(crate) fn end_subscribers(&self, missed: Missed) {
        let Board { listeners, clients, .. } = &mut *self.board();
        let concerned =
            listeners.iter().filter(|(key, _)| missed == Missed::Messages || hears_events(key));
        let numbers = concerned.flat_map(|(_, numbers)| numbers);
        let ended = numbers.filter(|number| clients.remove(number).is_some()).count();
        if ended > 0 {
            tracing::warn!("this node has missed messages, and disconnects {ended} subscribers");
        }
    }

    /// Whether clients keep copies of keys.
    pub(crate) fn has_trackers(&self) -> bool {
        !self.board().trackers.is_empty()
    }

    pub(crate) fn tracked_keys(&self) -> usize {
        self.board().trackers.keys()
    }

    /// Tells clients of this node alone.
    pub(crate) fn tell(&self, message: &Message) {
        self.board().tell(message);
    }

    /// Tells clients that any key may have changed.
    pub(crate) fn distrust_copies(&self) {
        self.board().tell(&Message::of_changes(0, &[]));
    }

    /// Whether clients listen to channels.
    pub(crate) fn has_topics(&self) -> bool {
        !self.board().listeners.is_empty()
    }

    /// Whether messages have to be compared with patterns, which can take long.
    pub(crate) fn has_patterns(&self) -> bool {
        self.board().patterns > 0
    }

    /// How many subscribers a channel has, without those of patterns.
    pub(crate) fn exact_count(&self, topic: Topic, channel: &Bytes) -> usize {
        self.board().listeners.get(&(topic, channel.clone())).map_or(0, BTreeSet::len)
    }

    /// How many subscriptions a message reaches.
    pub(crate) fn count(&self, topic: Topic, channel: &[u8]) -> usize {
        self.board().fitting(topic, channel).map(|(_, clients)| clients.len()).sum()
    }

    /// Channels or patterns with subscribers.
    pub(crate) fn channels(&self, topic: Topic) -> Vec<Bytes> {
        let board = self.board();
        let listeners = board.listeners.iter().filter(|((of, _), _)| *of == topic);
        listeners.map(|((_, name), _)| name.clone()).collect()
    }
}

impl Board {
    /// The subscriptions that a message on this channel reaches.
    fn fitting<'a>(
        &'a self,
        topic: Topic,
        channel: &'a [u8],
    ) -> impl Iterator<Item = (&'a (Topic, Bytes), &'a BTreeSet<u64>)> {
        let exact = self.listeners.get_key_value(&(topic, Bytes::copy_from_slice(channel)));
        let patterns = self.listeners.range((Topic::Pattern, Bytes::new())..);
        let patterns = patterns
            .take_while(move |((of, _), _)| *of == Topic::Pattern && topic == Topic::Channel);
        let each = MATCHING_STEPS / self.patterns.max(1);
        let each = each.clamp(*PATTERN_STEPS.start(), *PATTERN_STEPS.end());
        let is_fitting = move |pattern: &[u8]| {
            // It takes far fewer steps, unless both are made to take long.
            fits_within(pattern, channel, &mut { each }).unwrap_or(false)
        };
        exact.into_iter().chain(patterns.filter(move |((_, pattern), _)| is_fitting(pattern)))
    }

    fn tell(&mut self, message: &Message) {
        let topic = match message.kind {
            MessageKind::Plain | MessageKind::AtNode(_) => Topic::Channel,
            MessageKind::Sharded => Topic::Shard,
            MessageKind::Changes => return self.tell_of_changes(message),
        };
        let mut lost = Vec::new();
        for ((topic, subscribed), clients) in self.fitting(topic, &message.channel) {
            for number in clients {
                let message = message.clone();
                let heard = Heard { topic: *topic, subscribed: subscribed.clone(), message };
                if !self.send(*number, heard) {
                    lost.push(*number);
                }
            }
        }
        // Without its sender, the client's connection ends.
        lost.iter().for_each(|number| drop(self.clients.remove(number)));
    }

    fn tell_of_changes(&mut self, message: &Message) {
        for (number, keys) in self.trackers.changed(message.changed_keys(), message.origin()) {
            let message = Message::of_changes(message.database, &keys.unwrap_or_default());
            let heard = Heard { topic: Topic::Changes, subscribed: Bytes::new(), message };
            if !self.send(number, heard) {
                self.clients.remove(&number);
            }
        }
    }

    /// Returns whether the client can take it.
    fn send(&self, number: u64, heard: Heard) -> bool {
        let Some(client) = self.clients.get(&number) else { return true };
        let has_room = lock(&client.unread).add(&heard.message);
        has_room && client.sender.send(heard).is_ok()
    }
}

impl Listener {
    /// Subscribes to all of these channels or patterns, or to none if they are too much. Returns
    /// how many subscriptions the client has after each of them.
    pub(crate) fn subscribe(
        &mut self,
        topic: Topic,
        names: &[Bytes],
        memory: &Arc<Pool>,
    ) -> Result<Vec<usize>, String> {
        if names.iter().any(|name| name.len() > CHANNEL_BYTES_MAX) {
            return Err(format!("ERR a channel or pattern has at most {CHANNEL_BYTES_MAX} bytes"));
        }
        let bytes = self.bytes + names.iter().map(Bytes::len).sum::<usize>();
        if self.topics.len() + names.len() > SUBSCRIBED_MAX || bytes > SUBSCRIBED_BYTES_MAX {
            return Err(format!(
                "ERR a client has at most {SUBSCRIBED_MAX} subscriptions, with names of \
                 {SUBSCRIBED_BYTES_MAX} bytes together"
            ));
        }
        if topic == Topic::Pattern && self.counts()[1] + names.len() > PATTERNS_MAX {
            return Err(format!("ERR a client has at most {PATTERNS_MAX} patterns"));
        }
        let shares = names.iter().map(|name| memory.reserve(name.len() + SUBSCRIPTION_BYTES));
        let shares = shares.collect::<Result<Vec<_>, _>>();
        let shares = shares.map_err(|why| format!("ERR no memory for subscriptions: {why}"))?;
        Ok(names.iter().zip(shares).map(|(name, share)| self.add(topic, name, share)).collect())
    }

    fn add(&mut self, topic: Topic, name: &Bytes, share: Share) -> usize {
        // A copy, because the name is a part of a larger request.
        let key = (topic, Bytes::copy_from_slice(name));
        if !self.topics.contains_key(&key) {
            self.subscriptions.board().add(&key, self.number);
            self.bytes += name.len();
            self.shards += usize::from(topic == Topic::Shard);
            self.topics.insert(key, share);
        }
        self.count(topic)
    }

    pub(crate) fn unsubscribe(&mut self, topic: Topic, name: &Bytes) -> usize {
        let key = (topic, name.clone());
        if self.topics.remove(&key).is_some() {
            self.subscriptions.board().remove(&key, self.number);
            self.bytes -= name.len();
            self.shards -= usize::from(topic == Topic::Shard);
        }
        self.count(topic)
    }

    /// Subscriptions of this kind. Channels and patterns count together.
    pub(crate) fn count(&self, topic: Topic) -> usize {
        if topic == Topic::Shard { self.shards } else { self.topics.len() - self.shards }
    }

    /// Subscriptions to channels, patterns and channels of shards.
    pub(crate) fn counts(&self) -> [usize; 3] {
        let patterns = self.topics.range((Topic::Pattern, Bytes::new())..);
        let patterns = patterns.take_while(|((topic, _), _)| *topic == Topic::Pattern).count();
        [self.topics.len() - self.shards - patterns, patterns, self.shards]
    }

    pub(crate) fn names(&self, topic: Topic) -> Vec<Bytes> {
        let names = self.topics.keys().filter(|(of, _)| *of == topic);
        names.map(|(_, name)| name.clone()).collect()
    }

    /// Whether the client has subscribed to anything.
    pub(crate) fn has_topics(&self) -> bool {
        !self.topics.is_empty()
    }

    pub(crate) fn is_idle(&self) -> bool {
        !self.has_topics() && self.tracked.is_none()
    }

    /// The client keeps copies of keys: of those that it reads, or with these prefixes.
    pub(crate) fn track(&mut self, prefixes: Option<Vec<Bytes>>) {
        self.subscriptions.board().trackers.enter(self.number, prefixes.clone());
        self.tracked = Some(prefixes);
    }

    pub(crate) fn end_tracking(&mut self) {
        self.subscriptions.board().trackers.leave(self.number);
        self.tracked = None;
    }

    pub(crate) fn prefixes(&self) -> Vec<Bytes> {
        self.tracked.clone().flatten().unwrap_or_default()
    }

    pub(crate) fn note_reads(&self, keys: Vec<Bytes>) {
        if self.subscriptions.board().trackers.read(self.number, keys) {
            self.subscriptions.distrust_copies();
        }
    }

    /// Waits for the next message. `None`: the client has missed some.
    pub(crate) async fn next(&mut self) -> Option<Heard> {
        let heard = self.receiver.recv().await?;
        self.taken(&heard);
        Some(heard)
    }

    /// The next message, if it has come.
    pub(crate) fn ready(&mut self) -> Option<Heard> {
        let heard = self.receiver.try_recv().ok()?;
        self.taken(&heard);
        Some(heard)
    }

    fn taken(&self, heard: &Heard) {
        lock(&self.unread).remove(&heard.message);
    }
}

impl Board {
    fn add(&mut self, key: &(Topic, Bytes), number: u64) {
        let clients = self.listeners.entry(key.clone()).or_default();
        self.patterns += usize::from(clients.is_empty() && key.0 == Topic::Pattern);
        clients.insert(number);
    }

    fn remove(&mut self, key: &(Topic, Bytes), number: u64) {
        if let Some(clients) = self.listeners.get_mut(key) {
            clients.remove(&number);
            if clients.is_empty() {
                self.listeners.remove(key);
                self.patterns -= usize::from(key.0 == Topic::Pattern);
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let mut board = self.subscriptions.board();
        board.clients.remove(&self.number);
        board.trackers.leave(self.number);
        self.topics.keys().for_each(|key| board.remove(key, self.number));
        if board.clients.is_empty() {
            board.next = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc::error::TryRecvError;

    #[test]
    fn missed_events_end_only_those_who_could_have_heard_them() {
        let (all, pool) = (Arc::<Subscriptions>::default(), Arc::new(Pool::new(1 << 20)));
        let subscriptions = [
            (Topic::Channel, "__keyevent@8__:set", true),
            (Topic::Pattern, "__keyspace@*", true),
            (Topic::Pattern, "*", true),
            (Topic::Pattern, "news.*", false),
            (Topic::Channel, "news", false),
        ];
        let subscribe = |(number, (topic, name, _)): (u64, (Topic, &'static str, bool))| {
            let mut listener = all.listener(number, &pool);
            listener.subscribe(topic, &[name.into()], &pool).expect("there is room");
            listener
        };
        let mut listeners: Vec<Listener> = (0..).zip(subscriptions).map(subscribe).collect();
        let mut ended = |missed| {
            all.end_subscribers(missed);
            let has_ended = |one: &mut Listener| {
                matches!(one.receiver.try_recv(), Err(TryRecvError::Disconnected))
            };
            listeners.iter_mut().map(has_ended).collect::<Vec<_>>()
        };
        assert_eq!(ended(Missed::Events), subscriptions.map(|(.., hears)| hears));
        assert_eq!(ended(Missed::Messages), [true; 5]);
    }
}
