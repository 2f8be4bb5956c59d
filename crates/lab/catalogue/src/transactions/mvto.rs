//! Multiversion timestamp ordering (MVTO), after Reed (1978) and Bernstein and Goodman (1981).
//!
//! A *transaction manager* gives each transaction a timestamp, and that is its place in the serial
//! order. A read gets the latest version below its timestamp, and leaves that *read timestamp* on
//! the version. So a read is never rejected. A write is rejected if a later transaction has read
//! the version that it would follow.
//!
//! Writes commit in two phases. An accepted *prewrite* is a pending version, and a read that would
//! get it waits for its outcome. Readers wait only for older transactions, so there is no deadlock.
//! A manager logs only commits, and presumes abort.
//!
//! Clocks need not agree. But a slow clock gives a place in the past, so reads may be stale.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use protocol::{About, Case, Effects, Input, NodeId, Now, Protocol, Setup, View};
use serde::{Deserialize, Serialize};

use super::SHARDED;
use super::transaction::{CONFLICT, Item, Key, List, Outcome, Transaction, TransactionId, Values};
use super::transaction::{RESENDS_MAX, by_shard, gather, resend_interval, shard_of};
use super::transaction::{shown, shown_values};

const FORGOTTEN_READ: Case = Case {
    name: "forgotten-read",
    summary: "Read timestamps are not logged. After a restart, a shard accepts a write below a \
              read that it has answered, and an update is lost.",
    breaks: "serializability",
    recorded: include_str!("../../runs/mvto/forgotten-read.run"),
    ..Case::BUG
};

/// One server: the data manager of a shard, and the manager of the requests that it gets.
pub(super) struct Mvto {
    setup: Setup,
    /// The highest time that this manager has given out or been told of.
    clock: u64,
    running: BTreeMap<TransactionId, Running>,
    /// The transactions with a durable commit record.
    committed: BTreeSet<TransactionId>,
    /// Those whose commit records are being synced, oldest first.
    forced: VecDeque<TransactionId>,
    /// By key and write timestamp. `None` is the empty list before any write.
    versions: BTreeMap<Key, BTreeMap<Option<Timestamp>, Version>>,
    pending: BTreeMap<TransactionId, Prewrite>,
    /// The reads that are not answered yet, each with its manager.
    reads: BTreeMap<(Timestamp, Key), NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Timestamp {
    micros: u64,
    id: TransactionId,
}

#[derive(Default)]
struct Version {
    value: List,
    /// The highest timestamp that has read it.
    read: Option<Timestamp>,
}

/// A transaction's writes to one shard.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Prewrite {
    timestamp: Timestamp,
    items: Vec<Item>,
    manager: NodeId,
    shards: BTreeSet<NodeId>,
}

struct Running {
    transaction: Transaction,
    timestamp: Timestamp,
    reads: Values,
    phase: Phase,
    resends: u32,
}

/// Each phase has what is not answered yet.
enum Phase {
    Read(BTreeSet<Key>),
    Prewrite(BTreeMap<NodeId, Vec<Item>>),
    /// The commit record is not durable yet.
    Forcing,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Read {
        timestamp: Timestamp,
        key: Key,
    },
    Value {
        id: TransactionId,
        item: Item,
    },
    Prewrite {
        prewrite: Prewrite,
    },
    Accepted {
        id: TransactionId,
    },
    /// `read` is the read timestamp that is in the way.
    Rejected {
        id: TransactionId,
        read: Timestamp,
    },
    Commit {
        id: TransactionId,
    },
    Abort {
        id: TransactionId,
    },
    Inquire {
        id: TransactionId,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    /// A data manager's.
    Read {
        timestamp: Timestamp,
        key: Key,
    },
    Prewritten(Prewrite),
    Decided {
        id: TransactionId,
        outcome: Outcome,
    },
    /// A transaction manager's.
    Commit {
        id: TransactionId,
    },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    Resend(TransactionId),
    Inquire(TransactionId),
}

type Out = Effects<Mvto>;

impl Protocol for Mvto {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "mvto",
        summary: "Multiversion timestamp ordering: reads never abort, late writes do",
        source: "Bernstein and Goodman 1981, after textbook accounts",
        left_out: "restarting rejected transactions, removing old versions",
        promises: &["atomic-commit", "termination", "serializability", "progress"],
        cases: &[FORGOTTEN_READ],
        ..SHARDED
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Mvto {
        let (running, committed, forced, versions, pending, reads) = Default::default();
        let setup = setup.clone();
        let mut node =
            Mvto { setup, clock: 0, running, committed, forced, versions, pending, reads };
        records.into_iter().for_each(|record| node.apply(record));
        for (id, prewrite) in &node.pending {
            out.report(id.prepared(&prewrite.shards));
            node.inquire(*id, out);
        }
        node
    }

    fn handle(&mut self, now: Now, input: Input<Mvto>, out: &mut Out) {
        match input {
            Input::Request(request) => {
                if let Some(transaction) = Transaction::of(request, out) {
                    self.begin(transaction, now, out);
                }
            }
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Synced(_) => {
                let id = self.forced.pop_front().expect("each sync has its transaction");
                self.apply(Record::Commit { id });
                self.finish(id, Outcome::Commit, out);
            }
            Input::Timer(Timer::Resend(id)) => self.on_resend(id, out),
            Input::Timer(Timer::Inquire(id)) => self.inquire(id, out),
            Input::EndOfBatch => self.serve_reads(out),
            Input::LinkReset(_) => {}
        }
    }

    fn view(&self) -> View {
        let latest =
            self.versions.iter().filter_map(|(key, all)| Some((key, all.values().last()?)));
        let read = latest.clone().filter_map(|(key, it)| Some(format!("{key} by {}", it.read?.id)));
        View::new("shard")
            .field("pending", shown(self.pending.keys()))
            .field("store", shown_values(latest.map(|(key, version)| (key, &version.value))))
            .field("last read", shown(read))
            .field("runs", shown(self.running.keys()))
    }
}

impl Mvto {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Read { timestamp, key } => drop(self.reads.insert((timestamp, key), from)),
            Message::Prewrite { prewrite } => self.on_prewrite(prewrite, out),
            Message::Commit { id } => self.decide(id, Outcome::Commit, out),
            Message::Abort { id } => self.decide(id, Outcome::Abort, out),

            Message::Value { id, item } => {
                if let Some(Running { phase: Phase::Read(missing), reads, .. }) =
                    self.running.get_mut(&id)
                    && missing.remove(&item.key)
                {
                    gather(reads, vec![item]);
                    self.advance(id, out);
                }
            }
            Message::Accepted { id } => {
                if let Some(Running { phase: Phase::Prewrite(missing), .. }) =
                    self.running.get_mut(&id)
                {
                    missing.remove(&from);
                    self.advance(id, out);
                }
            }
            Message::Rejected { id, read } => {
                // Otherwise a manager with a slow clock could never write this key.
                self.clock = self.clock.max(read.micros);
                if let Some(Running { phase: Phase::Prewrite(_), .. }) = self.running.get(&id) {
                    self.finish(id, Outcome::Abort, out);
                }
            }
            Message::Inquire { id } if self.committed.contains(&id) => {
                out.send(from, Message::Commit { id });
            }
            Message::Inquire { id } if self.running.contains_key(&id) => {}
            Message::Inquire { id } => out.send(from, Message::Abort { id }),
        }
    }

    /// What a record means, when it is written and again in recovery.
    fn apply(&mut self, record: Record) {
        match record {
            Record::Read { timestamp, key } => {
                let version = self.version_below(key, timestamp);
                version.read = version.read.max(Some(timestamp));
            }
            Record::Prewritten(prewrite) => {
                drop(self.pending.insert(prewrite.timestamp.id, prewrite))
            }
            Record::Decided { id, outcome } => {
                let prewrite = self.pending.remove(&id).filter(|_| outcome == Outcome::Commit);
                let Some(Prewrite { timestamp, items, .. }) = prewrite else { return };
                for Item { key, value } in items {
                    let version = Version { value, read: None };
                    self.versions.entry(key).or_default().insert(Some(timestamp), version);
                }
            }
            Record::Commit { id } => drop(self.committed.insert(id)),
        }
    }

    fn write(&mut self, record: Record, out: &mut Out) {
        out.append(record.clone());
        self.apply(record);
    }
}

/// The transaction manager.
impl Mvto {
    fn begin(&mut self, transaction: Transaction, now: Now, out: &mut Out) {
        self.clock = (self.clock + 1).max(now.wall.as_micros() as u64);
        let (id, phase) = (transaction.id, Phase::Read(transaction.inputs()));
        let (timestamp, reads) = (Timestamp { micros: self.clock, id }, Values::new());
        self.running.insert(id, Running { transaction, timestamp, reads, phase, resends: 0 });
        self.send_round(id, out);
        self.advance(id, out);
    }

    /// Goes on if the phase has all its answers.
    fn advance(&mut self, id: TransactionId, out: &mut Out) {
        let running = self.running.get_mut(&id).expect("the transaction runs");
        match &running.phase {
            Phase::Read(missing) if missing.is_empty() => {
                let writes = running.transaction.writes(&running.reads);
                if writes.is_empty() {
                    return self.finish(id, Outcome::Commit, out);
                }
                running.phase = Phase::Prewrite(by_shard(writes, |item| &item.key, &self.setup));
                self.send_round(id, out);
            }
            Phase::Prewrite(missing) if missing.is_empty() => {
                running.phase = Phase::Forcing;
                out.cancel_timer(Timer::Resend(id));
                out.append(Record::Commit { id });
                out.sync(0);
                self.forced.push_back(id);
            }
            _ => {}
        }
    }

    fn send_round(&self, id: TransactionId, out: &mut Out) {
        let running = &self.running[&id];
        let (timestamp, manager) = (running.timestamp, self.setup.me);
        match &running.phase {
            Phase::Read(keys) => {
                for key in keys {
                    out.send(
                        shard_of(key, &self.setup),
                        Message::Read { timestamp, key: key.clone() },
                    );
                }
            }
            Phase::Prewrite(writes) => {
                for (shard, items) in writes.clone() {
                    let shards = running.written_shards(&self.setup);
                    let prewrite = Prewrite { timestamp, items, manager, shards };
                    out.send(shard, Message::Prewrite { prewrite });
                }
            }
            Phase::Forcing => return,
        }
        out.set_timer(Timer::Resend(id), resend_interval(&self.setup));
    }

    /// Pending versions keep readers waiting, so a writer has a shorter timeout than a reader.
    fn on_resend(&mut self, id: TransactionId, out: &mut Out) {
        let running = self.running.get_mut(&id).expect("the transaction runs");
        running.resends += 1;
        match running.phase {
            Phase::Prewrite(_) if running.resends > 1 => self.finish(id, Outcome::Abort, out),
            _ if running.resends > RESENDS_MAX => drop(self.running.remove(&id)),
            _ => self.send_round(id, out),
        }
    }

    fn finish(&mut self, id: TransactionId, outcome: Outcome, out: &mut Out) {
        let mut running = self.running.remove(&id).expect("the transaction runs");
        out.cancel_timer(Timer::Resend(id));
        let shards = running.written_shards(&self.setup);
        if outcome == Outcome::Commit {
            out.broadcast(shards, Message::Commit { id });
            out.reply(id.0, running.transaction.execute(&mut running.reads));
        } else {
            out.broadcast(shards, Message::Abort { id });
            out.reply(id.0, CONFLICT);
            out.count("aborts");
        }
    }
}

impl Running {
    fn written_shards(&self, setup: &Setup) -> BTreeSet<NodeId> {
        self.transaction.write_set().iter().map(|key| shard_of(key, setup)).collect()
    }
}

/// The data manager.
impl Mvto {
    /// The latest committed version below a timestamp.
    fn version_below(&mut self, key: Key, timestamp: Timestamp) -> &mut Version {
        let versions = self.versions.entry(key).or_default();
        versions.entry(None).or_default();
        versions.range_mut(..Some(timestamp)).next_back().expect("the first is there").1
    }

    /// Answers each read whose version is not a pending one.
    fn serve_reads(&mut self, out: &mut Out) {
        for ((timestamp, key), manager) in std::mem::take(&mut self.reads) {
            let below =
                self.versions.get(&key).and_then(|all| all.range(..Some(timestamp)).next_back());
            let between = below.and_then(|(written, _)| *written)..Some(timestamp);
            let mut earlier =
                self.pending.values().filter(|it| between.contains(&Some(it.timestamp)));
            if earlier.any(|prewrite| prewrite.items.iter().any(|item| item.key == key)) {
                self.reads.insert((timestamp, key), manager);
                continue;
            }
            let record = Record::Read { timestamp, key: key.clone() };
            if self.setup.has_bug(FORGOTTEN_READ.name) {
                self.apply(record);
            } else {
                self.write(record, out);
            }
            let item =
                Item { value: self.version_below(key.clone(), timestamp).value.clone(), key };
            out.send_after_sync(manager, Message::Value { id: timestamp.id, item });
        }
    }

    fn on_prewrite(&mut self, prewrite: Prewrite, out: &mut Out) {
        let Prewrite { timestamp, manager, .. } = prewrite;
        let id = timestamp.id;
        let versions = prewrite.items.first().and_then(|item| self.versions.get(&item.key));
        if versions.is_some_and(|all| all.contains_key(&Some(timestamp))) {
            return;
        }
        if !self.pending.contains_key(&id) {
            let keys = prewrite.items.iter().map(|item| item.key.clone());
            let read = keys.filter_map(|key| self.version_below(key, timestamp).read).max();
            if let Some(read) = read.filter(|read| *read > timestamp) {
                return out.send(manager, Message::Rejected { id, read });
            }
            out.report(id.prepared(&prewrite.shards));
            self.write(Record::Prewritten(prewrite), out);
            out.set_timer(Timer::Inquire(id), self.setup.timing.timeout);
        }
        out.send_after_sync(manager, Message::Accepted { id });
    }

    fn decide(&mut self, id: TransactionId, outcome: Outcome, out: &mut Out) {
        if self.pending.contains_key(&id) {
            out.report(id.decided(outcome));
            self.write(Record::Decided { id, outcome }, out);
            out.cancel_timer(Timer::Inquire(id));
        }
    }

    fn inquire(&self, id: TransactionId, out: &mut Out) {
        out.send(self.pending[&id].manager, Message::Inquire { id });
        out.set_timer(Timer::Inquire(id), resend_interval(&self.setup));
    }
}
