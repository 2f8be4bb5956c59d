//! A storage node of COPS: local writes, their replication, and dependency checks (§4.4, §4.5).
//!
//! Invariant: a committed write's dependencies are committed in this data centre. A node tells no
//! other of a write before it is durable, so a crash does not undo that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol::{NodeId, Now, RequestId, Setup, Value, View};
use serde::{Deserialize, Serialize};

use super::{Dependency, Layout, Message, NO_DEPENDENCY_CHECK, Out, Put, Timer, Write};
use crate::availability::timestamp::Timestamp;

/// The most batches of writes on their way to one node.
const WINDOW_BATCHES: usize = 16;

/// The viewer shows this many keys.
const KEYS_SHOWN: usize = 8;

pub(crate) struct Server {
    setup: Setup,
    layout: Layout,
    /// All versions, also those that lost: a get transaction or a dependency may name any.
    committed: BTreeMap<Timestamp, Write>,
    latest: BTreeMap<Value, Timestamp>,
    /// By client: its last put here, so that a repeated one makes no second version.
    last_puts: BTreeMap<NodeId, LastPut>,
    /// The replication queue. For each equivalent node: when a write is due to be sent again.
    queues: BTreeMap<NodeId, BTreeMap<Timestamp, Duration>>,
    /// Writes from other data centres, each with its unconfirmed dependencies.
    waiting: BTreeMap<Timestamp, Waiting>,
    /// By version: the local nodes whose dependency checks wait for it.
    blocked: BTreeMap<Timestamp, BTreeSet<NodeId>>,
}

struct LastPut {
    number: u64,
    version: Timestamp,
}

struct Waiting {
    write: Write,
    unconfirmed: BTreeSet<Dependency>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    Committed(Write),
    Replicated { to: NodeId, versions: Vec<Timestamp> },
}

impl Server {
    pub(super) fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Server {
        let (committed, latest, last_puts, queues, waiting, blocked) = Default::default();
        let (setup, layout) = (setup.clone(), Layout::new(setup));
        let mut server =
            Server { setup, layout, committed, latest, last_puts, queues, waiting, blocked };
        records.into_iter().for_each(|record| server.apply(record));
        server.resend(server.setup.now, out);
        server
    }

    pub(super) fn on_message(&mut self, now: Now, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::PutAfter(put) => self.on_put_after(now, put, out),
            Message::GetByVersion { id, key, version } => self.on_get(id, key, version, out),
            Message::Replicate(writes) => self.on_replicate(from, writes, out),
            Message::Committed(versions) => {
                self.store(Record::Replicated { to: from, versions }, out)
            }
            Message::DepCheck(versions) => self.on_dep_check(from, versions, out),
            Message::DepCheckOk(versions) => {
                for waiting in self.waiting.values_mut() {
                    waiting
                        .unconfirmed
                        .retain(|dependency| !versions.contains(&dependency.version));
                }
                self.commit_confirmed(out);
            }
            Message::PutOk { .. } | Message::GetOk { .. } => {}
        }
    }

    /// A local write needs no check: its client has seen its dependencies in this data centre.
    fn on_put_after(&mut self, now: Now, put: Put, out: &mut Out) {
        let RequestId { client, number } = put.id;
        let id = put.id;
        if self.last_puts.get(&client).is_none_or(|last| last.number < number) {
            let dependencies = put.dependencies.iter().map(|dependency| &dependency.version);
            let seen = dependencies.chain(self.committed.keys().next_back()).max();
            let version = Timestamp { time: seen.map_or(0, |it| it.time) + 1, node: self.setup.me };
            self.store(Record::Committed(Write { version, put }), out);
            self.resend(now, out);
        }
        let last = &self.last_puts[&client];
        if last.number == number {
            out.send_after_sync(client, Message::PutOk { id, version: last.version });
        }
    }

    fn on_get(&self, id: RequestId, key: Value, version: Option<Timestamp>, out: &mut Out) {
        let version = version.or(self.latest.get(&key).copied());
        let write = version.and_then(|version| self.committed.get(&version)).cloned();
        out.send_after_sync(id.client, Message::GetOk { id, key, write });
    }

    /// Sends the queued writes that are new or overdue, oldest first.
    pub(super) fn resend(&mut self, now: Now, out: &mut Out) {
        let max_wait = self.setup.timing.timeout / 2;
        for (node, queue) in &mut self.queues {
            let mut writes = Vec::new();
            let window = queue.iter_mut().take(WINDOW_BATCHES * self.setup.timing.batch);
            for (version, due) in window.filter(|(_, due)| **due <= now.monotonic) {
                *due = now.monotonic + max_wait;
                writes.push(self.committed[version].clone());
            }
            for batch in writes.chunks(self.setup.timing.batch) {
                out.send_after_sync(*node, Message::Replicate(batch.to_vec()));
            }
        }
        if self.queues.values().any(|queue| !queue.is_empty()) {
            out.set_timer(Timer::Resend, self.setup.timing.heartbeat);
        }
    }

    /// A write that comes again repeats its checks, which a crash or a loss may have ended.
    fn on_replicate(&mut self, from: NodeId, writes: Vec<Write>, out: &mut Out) {
        let mut checks: BTreeMap<NodeId, BTreeSet<Timestamp>> = BTreeMap::new();
        let mut known = Vec::new();
        for write in writes {
            if self.committed.contains_key(&write.version) {
                known.push(write.version);
                continue;
            }
            let is_checked = !self.setup.has_bug(NO_DEPENDENCY_CHECK.name);
            let unconfirmed = if is_checked { write.put.nearest.clone() } else { BTreeSet::new() };
            let waiting =
                self.waiting.entry(write.version).or_insert(Waiting { write, unconfirmed });
            for Dependency { key, version } in &waiting.unconfirmed {
                checks.entry(self.layout.primary(key)).or_default().insert(*version);
            }
        }
        for (node, versions) in checks {
            out.send(node, Message::DepCheck(versions.into_iter().collect()));
        }
        if !known.is_empty() {
            out.send_after_sync(from, Message::Committed(known));
        }
        self.commit_confirmed(out);
    }

    /// It takes the very version. A greater one may be concurrent, and imply nothing about what
    /// this one depends on.
    fn on_dep_check(&mut self, from: NodeId, versions: Vec<Timestamp>, out: &mut Out) {
        let (present, absent): (Vec<_>, Vec<_>) =
            versions.into_iter().partition(|version| self.committed.contains_key(version));
        if !present.is_empty() {
            out.send_after_sync(from, Message::DepCheckOk(present));
        }
        for version in absent {
            if self.blocked.entry(version).or_default().insert(from) {
                out.count("delayed commits");
            }
        }
    }

    fn commit_confirmed(&mut self, out: &mut Out) {
        let confirmed = self.waiting.extract_if(.., |_, waiting| waiting.unconfirmed.is_empty());
        for (version, Waiting { write, .. }) in confirmed.collect::<Vec<_>>() {
            self.store(Record::Committed(write), out);
            out.send_after_sync(version.node, Message::Committed(vec![version]));
            for node in self.blocked.remove(&version).unwrap_or_default() {
                out.send_after_sync(node, Message::DepCheckOk(vec![version]));
            }
        }
    }

    fn store(&mut self, record: Record, out: &mut Out) {
        out.append(record.clone());
        self.apply(record);
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Committed(write) => {
                let (version, Put { id, key, .. }) = (write.version, &write.put);
                let latest = self.latest.entry(key.clone()).or_insert(version);
                *latest = version.max(*latest);
                if version.node == self.setup.me {
                    self.last_puts.insert(id.client, LastPut { number: id.number, version });
                    for node in self.layout.equivalents(key) {
                        self.queues.entry(node).or_default().insert(version, Duration::ZERO);
                    }
                }
                self.committed.insert(version, write);
            }
            Record::Replicated { to, versions } => {
                let queue = self.queues.entry(to).or_default();
                for version in versions {
                    queue.remove(&version);
                }
            }
        }
    }

    pub(super) fn view(&self) -> View {
        let shown =
            |(key, version)| format!("{key}={} ({version:?})", self.committed[version].put.value);
        let store: Vec<String> = self.latest.iter().take(KEYS_SHOWN).map(shown).collect();
        View::new("server")
            .field("data centre", self.layout.local + 1)
            .field("store", store.join(" "))
            .field("waiting", format!("{:?}", self.waiting.keys().collect::<Vec<_>>()))
            .field("queued", self.queues.values().map(BTreeMap::len).sum::<usize>())
    }
}
