//! ZAB, ZooKeeper's atomic broadcast (Junqueira, Reed and Serafini 2011, §IV and §V). The code
//! follows the ZooKeeper project's TLA+ specification of that paper, `Zab.tla`, and uses its names.
//!
//! An elected server leads one *epoch*, in three phases:
//!
//! 1. **Discovery.** A majority promises to follow no earlier epoch, and reports its histories.
//! 2. **Synchronization.** A majority replaces its history by the most recent of these.
//! 3. **Broadcast.** The leader proposes transactions, and commits each when a majority has it.
//!
//! A new leader takes over one whole history, where Paxos takes the best vote of each slot. So a
//! transaction is only ever delivered behind the very transactions that its leader had before it.
//! This is *primary order*. ZooKeeper needs it, because its transactions are changes to the state
//! that the earlier ones leave.
//!
//! Links are ordered, as TCP is, and nothing is sent twice. A follower whose link breaks looks for
//! the leader again, and passes through the three phases alone.
//!
//! Reads pass through the log, unless `reads` makes them local as in ZooKeeper. Local reads may be
//! stale: they give sequential consistency, but not linearizability.

mod election;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::{About, Case, Effects, Input, Links, NodeId, Now, Protocol, Reply, Report};
use protocol::{Operation, Parameter, Request, RequestId, Seen, Setup, View};
use serde::{Deserialize, Serialize};

use self::election::{Candidate, Election, Vote};
use super::checkpointed_log::{CHECKPOINT, Entry, Log, Position, Replies, Suffix};
use super::checkpointed_log::{listed, reached_by, report_proposal};

const EPOCH_BEFORE_HISTORY: Case = Case {
    name: "epoch-before-history",
    summary: "A follower stores the new epoch, and loses power before it has stored that epoch's \
              history. Its old history now counts as the most recent, and replaces a committed \
              transaction.",
    source: "ZOOKEEPER-4643",
    recorded: include_str!("../../runs/zab/epoch-before-history.run"),
    ..Case::BUG
};

const LOCAL_READS: Case = Case {
    name: "local-reads",
    summary: "A follower answers a read from its own state, and misses a completed write of \
              another client. The run is still sequentially consistent.",
    source: "ZooKeeper's reads without sync",
    breaks: "linearizability",
    parameters: &["reads=local"],
    recorded: include_str!("../../runs/zab/local-reads.run"),
    ..Case::BUG
};

const READS: Parameter = Parameter::choice(
    "reads",
    &["log", "local", "local-unchecked"],
    "reads pass through the log; or a server answers them, if it has caught up with the client \
     or always",
);

type Epoch = u64;

/// One server.
pub(super) struct Zab {
    setup: Setup,
    /// The latest `NewEpoch` that the server has acknowledged. It follows no earlier epoch.
    accepted_epoch: Epoch,
    /// The latest `NewLeader` that it has acknowledged. Its history is one of that epoch.
    current_epoch: Epoch,
    history: Log<Transaction>,
    /// The round of its latest election.
    round: u64,
    state: State,
}

enum State {
    Looking(Election),
    Following { leader: NodeId, phase: FollowerPhase },
    Leading(Leader),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FollowerPhase {
    Discovery,
    Synchronization,
    /// The follower has the leader's history, and gets each later proposal.
    Broadcast,
}

struct Leader {
    phase: LeaderPhase,
    /// The followers with an unbroken link, and how far each has come.
    learners: BTreeMap<NodeId, Learner>,
    /// How far each server's history of this epoch is durable, the leader's included.
    acknowledged: BTreeMap<NodeId, Zxid>,
    /// The followers that have answered a ping since the last timeout.
    alive: BTreeSet<NodeId>,
}

enum LeaderPhase {
    /// The first half of discovery: the accepted epoch of each server that has joined.
    ChoosingEpoch(BTreeMap<NodeId, Epoch>),
    /// The second half: the history of each server that has promised.
    ChoosingHistory(BTreeMap<NodeId, Promise>),
    Synchronization,
    Broadcast {
        /// The position up to which `Propose` has gone out.
        sent: Position,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Learner {
    Joined,
    /// It has acknowledged the epoch, and needs the history after this position.
    Waiting {
        delivered: Position,
    },
    /// `NewLeader` has gone out.
    Synchronized,
}

/// Names a transaction. It shows as `2.7`: the seventh of epoch 2.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Zxid {
    epoch: Epoch,
    counter: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Transaction {
    zxid: Zxid,
    request: Request,
}

/// What a server held when it accepted an epoch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Promise {
    current_epoch: Epoch,
    last_zxid: Zxid,
    history: Suffix<Transaction>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// The sender is looking for a leader.
    Notification(Vote),
    Leading,
    NotLeading,
    /// `CEPOCH`: the sender wants to follow.
    FollowerInfo {
        accepted_epoch: Epoch,
    },
    NewEpoch {
        epoch: Epoch,
    },
    /// Without a promise if the sender had accepted this epoch before, perhaps from another server.
    AckEpoch {
        epoch: Epoch,
        delivered: Position,
        promise: Option<Promise>,
    },
    NewLeader {
        epoch: Epoch,
        history: Suffix<Transaction>,
    },
    /// `ACKLD`.
    AckLeader {
        epoch: Epoch,
        zxid: Zxid,
    },
    Propose {
        transactions: Vec<Transaction>,
    },
    Ack {
        epoch: Epoch,
        zxid: Zxid,
    },
    /// `COMMIT` and `COMMITLD`: all up to `zxid` is committed.
    Commit {
        zxid: Zxid,
    },
    Ping,
    Pong,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    AcceptedEpoch(Epoch),
    CurrentEpoch(Epoch),
    /// Replaces the end of the history.
    History(Suffix<Transaction>),
    Transaction(Transaction),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    /// A leader pings, and a looking server repeats its vote.
    Tick,
    /// A follower has not heard its leader, or a leader counts its followers.
    Timeout,
}

type Out = Effects<Zab>;

impl Protocol for Zab {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "zab",
        summary: "ZooKeeper's atomic broadcast: a new leader takes over one whole history",
        source: "Junqueira et al. 2011, Zab, §IV and §V, and the ZooKeeper project's Zab.tla",
        left_out: "observers, reconfiguration, sessions, discovery without whole histories; \
                   transactions are requests, not changes",
        promises: &["agreement", "linearizability", "primary-order", "progress"],
        links: Links::Ordered,
        fewest_nodes: 3,
        heartbeats: &["Ping", "Pong", "Tick"],
        parameters: &[CHECKPOINT, READS],
        cases: &[EPOCH_BEFORE_HISTORY, LOCAL_READS],
        ..About::LOG
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Zab {
        let mut server = Zab {
            setup: setup.clone(),
            accepted_epoch: 0,
            current_epoch: 0,
            history: Log::new(setup),
            round: 0,
            state: State::Following { leader: setup.me, phase: FollowerPhase::Discovery },
        };
        for record in records {
            match record {
                Record::AcceptedEpoch(epoch) => server.accepted_epoch = epoch,
                Record::CurrentEpoch(epoch) => server.current_epoch = epoch,
                Record::History(history) => server.history.install(history),
                Record::Transaction(transaction) => server.history.push(transaction),
            }
        }
        server.look(out);
        server
    }

    fn handle(&mut self, _: Now, input: Input<Zab>, out: &mut Out) {
        match input {
            Input::Request(request) => self.on_request(request, out),
            Input::EndOfBatch => self.propose(out),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Tick) => self.tick(out),
            Input::Timer(Timer::Timeout) => self.on_timeout(out),
            Input::LinkReset(peer) => self.on_link_reset(peer, out),
            Input::Synced(_) => {}
        }
    }

    fn view(&self) -> View {
        let role = |role| View::new(role).field("current epoch", self.current_epoch);
        let view = match &self.state {
            State::Looking(election) => {
                role("looking").field("votes for", election.vote().candidate.server)
            }
            State::Following { leader, phase } => role(match phase {
                FollowerPhase::Discovery => "follower in discovery",
                FollowerPhase::Synchronization => "follower in synchronization",
                FollowerPhase::Broadcast => "follower",
            })
            .field("leader", leader),
            State::Leading(leader) => role(match leader.phase {
                LeaderPhase::Broadcast { .. } => "leader",
                LeaderPhase::Synchronization => "elected, in synchronization",
                _ => "elected, in discovery",
            })
            .field("followers", listed(leader.learners.keys())),
        };
        view.field("accepted epoch", self.accepted_epoch)
            .field("last zxid", self.last_zxid())
            .field("delivered", self.history.executed())
            .field("store", self.history.service())
            .log(self.history.shown())
    }
}

impl Zab {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let phase = self.phase_under(from);
        match message {
            Message::Notification(vote) => self.on_notification(from, vote, out),
            Message::Leading if matches!(self.state, State::Looking(_)) => self.follow(from, out),
            Message::FollowerInfo { accepted_epoch } => {
                self.on_follower_info(from, accepted_epoch, out);
            }
            Message::AckEpoch { epoch, delivered, promise } if epoch == self.accepted_epoch => {
                self.on_ack_epoch(from, delivered, promise, out);
            }
            Message::AckLeader { epoch, zxid } | Message::Ack { epoch, zxid }
                if epoch == self.accepted_epoch =>
            {
                self.on_ack(from, zxid, out);
            }
            Message::Pong => {
                if let State::Leading(leader) = &mut self.state {
                    leader.alive.insert(from);
                }
            }
            // The rest counts only from this server's leader.
            _ if phase.is_none() => {}
            Message::NotLeading => self.look(out),
            Message::NewEpoch { epoch } => self.on_new_epoch(from, epoch, out),
            Message::NewLeader { epoch, history } if phase != Some(FollowerPhase::Discovery) => {
                self.on_new_leader(from, epoch, history, out);
            }
            Message::Propose { transactions } if phase == Some(FollowerPhase::Broadcast) => {
                self.on_propose(from, transactions, out);
            }
            Message::Commit { zxid } if phase == Some(FollowerPhase::Broadcast) => {
                self.deliver(zxid, Replies::Omit, out);
            }
            Message::Ping => {
                out.send(from, Message::Pong);
                out.set_timer(Timer::Timeout, self.setup.timing.timeout);
            }
            _ => {}
        }
    }

    /// This server's phase, if it follows `server`.
    fn phase_under(&self, server: NodeId) -> Option<FollowerPhase> {
        match self.state {
            State::Following { leader, phase } if leader == server => Some(phase),
            _ => None,
        }
    }

    fn last_zxid(&self) -> Zxid {
        self.history.last().map(|transaction| transaction.zxid).unwrap_or_default()
    }

    fn tick(&mut self, out: &mut Out) {
        match &self.state {
            State::Looking(election) => {
                out.broadcast(self.setup.peers(), Message::Notification(election.vote()));
            }
            State::Leading(leader) => out.broadcast(leader.learners.keys().copied(), Message::Ping),
            State::Following { .. } => return,
        }
        out.set_timer(Timer::Tick, self.setup.timing.heartbeat);
    }

    /// A leader goes on only if it has reached the broadcast phase and still hears a majority.
    fn on_timeout(&mut self, out: &mut Out) {
        if let State::Leading(Leader { phase: LeaderPhase::Broadcast { .. }, alive, .. }) =
            &mut self.state
            && std::mem::take(alive).len() + 1 >= self.setup.majority()
        {
            out.set_timer(Timer::Timeout, self.setup.timing.timeout);
        } else {
            self.look(out);
        }
    }

    fn on_link_reset(&mut self, peer: NodeId, out: &mut Out) {
        if let State::Leading(leader) = &mut self.state {
            leader.learners.remove(&peer);
        } else if self.phase_under(peer).is_some() {
            self.look(out);
        }
    }
}

/// Phase 0: election.
impl Zab {
    fn look(&mut self, out: &mut Out) {
        let (current_epoch, last_zxid) = (self.current_epoch, self.last_zxid());
        let own = Candidate { current_epoch, last_zxid, server: self.setup.me };
        self.round += 1;
        self.state = State::Looking(Election::new(self.round, own));
        out.cancel_timer(Timer::Timeout);
        self.tick(out);
    }

    fn on_notification(&mut self, from: NodeId, vote: Vote, out: &mut Out) {
        // In discovery, the vote may stem from the election that the sender is about to win.
        if self.phase_under(from).is_some_and(|phase| phase != FollowerPhase::Discovery) {
            self.look(out);
        }
        match &mut self.state {
            State::Looking(election) => {
                if election.hear(from, vote) {
                    self.round = vote.round;
                    out.broadcast(self.setup.peers(), Message::Notification(election.vote()));
                }
                match election.winner(self.setup.majority()) {
                    Some(winner) if winner == self.setup.me => self.lead(out),
                    Some(winner) => self.follow(winner, out),
                    None => {}
                }
            }
            State::Leading(leader) => {
                leader.learners.remove(&from);
                out.send(from, Message::Leading);
            }
            State::Following { .. } => {}
        }
    }

    fn lead(&mut self, out: &mut Out) {
        let joined = BTreeMap::from([(self.setup.me, self.accepted_epoch)]);
        self.state = State::Leading(Leader {
            phase: LeaderPhase::ChoosingEpoch(joined),
            learners: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            alive: BTreeSet::new(),
        });
        out.broadcast(self.setup.peers(), Message::Leading);
        out.set_timer(Timer::Timeout, self.setup.timing.timeout);
    }

    fn follow(&mut self, leader: NodeId, out: &mut Out) {
        self.enter(leader, FollowerPhase::Discovery, out);
        out.cancel_timer(Timer::Tick);
        out.send(leader, Message::FollowerInfo { accepted_epoch: self.accepted_epoch });
    }

    fn enter(&mut self, leader: NodeId, phase: FollowerPhase, out: &mut Out) {
        self.state = State::Following { leader, phase };
        out.set_timer(Timer::Timeout, self.setup.timing.timeout);
    }
}

/// Phase 1: discovery, steps f.1.1 to l.1.2.
impl Zab {
    /// The leader proposes an epoch above all that a majority has accepted.
    fn on_follower_info(&mut self, from: NodeId, accepted_epoch: Epoch, out: &mut Out) {
        if matches!(self.state, State::Looking(_)) {
            // The sender has seen the end of the election first.
            self.lead(out);
        }
        let State::Leading(leader) = &mut self.state else {
            return out.send(from, Message::NotLeading);
        };
        leader.learners.insert(from, Learner::Joined);
        match &mut leader.phase {
            LeaderPhase::ChoosingEpoch(joined) => {
                joined.insert(from, accepted_epoch);
                if joined.len() >= self.setup.majority() {
                    let epoch = joined.values().max().map_or(0, |highest| highest + 1);
                    leader.phase = LeaderPhase::ChoosingHistory(BTreeMap::new());
                    out.broadcast(leader.learners.keys().copied(), Message::NewEpoch { epoch });
                    out.set_timer(Timer::Timeout, self.setup.timing.timeout);
                    self.accept_epoch(self.setup.me, epoch, out);
                }
            }
            // The sender could never follow this epoch. A new election finds one that it can.
            _ if accepted_epoch > self.accepted_epoch => self.look(out),
            _ => out.send(from, Message::NewEpoch { epoch: self.accepted_epoch }),
        }
    }

    fn on_new_epoch(&mut self, leader: NodeId, epoch: Epoch, out: &mut Out) {
        if epoch < self.accepted_epoch {
            return self.look(out);
        }
        self.enter(leader, FollowerPhase::Synchronization, out);
        self.accept_epoch(leader, epoch, out);
    }

    /// A server promises each epoch once, so at most one leader gets a majority of promises. This
    /// is the paper's step f.1.2; `Zab.tla` also counts the answer to an epoch accepted before.
    fn accept_epoch(&mut self, leader: NodeId, epoch: Epoch, out: &mut Out) {
        let mut promise = None;
        if epoch > self.accepted_epoch {
            self.accepted_epoch = epoch;
            out.append(Record::AcceptedEpoch(epoch));
            let (current_epoch, last_zxid) = (self.current_epoch, self.last_zxid());
            promise = Some(Promise { current_epoch, last_zxid, history: self.history.whole() });
        }
        let delivered = self.history.executed();
        out.send_after_sync(leader, Message::AckEpoch { epoch, delivered, promise });
    }

    /// The leader takes the most recent history of a majority, its own included.
    fn on_ack_epoch(
        &mut self,
        from: NodeId,
        delivered: Position,
        promise: Option<Promise>,
        out: &mut Out,
    ) {
        let State::Leading(leader) = &mut self.state else { return };
        if matches!(leader.phase, LeaderPhase::ChoosingEpoch(_)) {
            return;
        }
        if let Some(learner) = leader.learners.get_mut(&from) {
            *learner = Learner::Waiting { delivered };
        }
        if let LeaderPhase::ChoosingHistory(promises) = &mut leader.phase {
            promises.extend(promise.map(|promise| (from, promise)));
            if promises.len() < self.setup.majority() || !promises.contains_key(&self.setup.me) {
                return;
            }
            // A majority has each committed transaction, so one of these servers has. Histories of
            // one epoch are prefixes of each other, and each later epoch began with all committed.
            let promises = std::mem::take(promises).into_values();
            let recent = promises.max_by_key(|it| (it.current_epoch, it.last_zxid));
            leader.phase = LeaderPhase::Synchronization;
            out.report(Report::Leads { epoch: self.accepted_epoch });
            out.set_timer(Timer::Timeout, self.setup.timing.timeout);
            let history = recent.expect("a majority has promised").history;
            self.accept_history(self.setup.me, history, out);
        }
        self.send_new_leader(out);
    }
}

/// Phase 2: synchronization, steps l.2.1 to f.2.2.
impl Zab {
    /// Each waiting follower gets what it has not delivered: transactions, or a checkpoint too.
    fn send_new_leader(&mut self, out: &mut Out) {
        // A follower that joins now must not get the same transactions in a later `Propose`.
        self.propose(out);
        let State::Leading(leader) = &mut self.state else { return };
        let committed = leader.committed(self.setup.majority());
        for (follower, learner) in &mut leader.learners {
            if let Learner::Waiting { delivered } = *learner {
                let history = self.history.suffix(delivered);
                out.send(*follower, Message::NewLeader { epoch: self.accepted_epoch, history });
                if let Some(zxid) = committed {
                    out.send(*follower, Message::Commit { zxid });
                }
                *learner = Learner::Synchronized;
            }
        }
    }

    fn on_new_leader(
        &mut self,
        leader: NodeId,
        epoch: Epoch,
        history: Suffix<Transaction>,
        out: &mut Out,
    ) {
        let fits = history.has_checkpoint() || history.after <= self.history.executed();
        if epoch != self.accepted_epoch || !fits {
            return self.look(out);
        }
        self.enter(leader, FollowerPhase::Broadcast, out);
        self.accept_history(leader, history, out);
        out.count("synchronizations");
    }

    /// In the specification, history and epoch change in one step. On a disk they are two writes,
    /// and the epoch must be the second: it vouches for the history.
    fn accept_history(&mut self, leader: NodeId, history: Suffix<Transaction>, out: &mut Out) {
        let epoch = self.accepted_epoch;
        let mut writes = [Record::History(history.clone()), Record::CurrentEpoch(epoch)];
        if self.setup.has_bug(EPOCH_BEFORE_HISTORY.name) {
            writes.reverse();
        }
        for write in writes {
            out.append(write);
        }
        self.history.install(history);
        self.current_epoch = epoch;
        out.send_after_sync(leader, Message::AckLeader { epoch, zxid: self.last_zxid() });
    }
}

/// Phase 3: broadcast, steps l.3.1 to f.3.3.
impl Zab {
    fn on_request(&mut self, request: Request, out: &mut Out) {
        if let Operation::Read { key } = &request.operation
            && self.reads_locally(request.id)
        {
            return out.reply(request.id, Reply::Value(self.history.service().get(key).cloned()));
        }
        match self.state {
            State::Leading(Leader { phase: LeaderPhase::Broadcast { .. }, .. }) => {}
            State::Following { leader, phase: FollowerPhase::Broadcast } => {
                return out.reply(request.id, Reply::Redirect(Some(leader)));
            }
            _ => return out.reply(request.id, Reply::Redirect(None)),
        }
        if self.history.admits(&request, out) {
            let (epoch, last) = (self.current_epoch, self.last_zxid());
            let counter = if last.epoch == epoch { last.counter + 1 } else { 1 };
            report_proposal(self.history.end() + 1, &request, self.history.last(), out);
            self.append(Transaction { zxid: Zxid { epoch, counter }, request }, out);
        }
    }

    /// A client's view must never go back. ZooKeeper's clients send the last zxid that they have
    /// seen; the lab's send none. So a read is local only if it is the client's first request, or
    /// follows a write that this server has delivered.
    fn reads_locally(&self, read: RequestId) -> bool {
        let has_caught_up = || {
            read.number <= 1 || {
                let before =
                    self.history.service().seen(RequestId { number: read.number - 1, ..read });
                matches!(before, Seen::Answered(reply) if !matches!(reply, Reply::Value(_)))
            }
        };
        match self.setup.choice(READS.name) {
            "local" => has_caught_up(),
            "local-unchecked" => true,
            _ => false,
        }
    }

    /// The leader proposes all new transactions, without waiting for earlier ones to commit.
    fn propose(&mut self, out: &mut Out) {
        let State::Leading(leader) = &mut self.state else { return };
        let LeaderPhase::Broadcast { sent } = &mut leader.phase else { return };
        let unsent = self.history.after(std::mem::replace(sent, self.history.end()));
        for batch in unsent.chunks(self.setup.timing.batch) {
            out.broadcast(leader.synchronized(), Message::Propose { transactions: batch.to_vec() });
        }
        if let Some(&Transaction { zxid, .. }) = unsent.last() {
            out.send_after_sync(self.setup.me, Message::Ack { epoch: zxid.epoch, zxid });
        }
    }

    /// The ordered link leaves no gap between `NewLeader` and the proposals that follow it.
    fn on_propose(&mut self, leader: NodeId, transactions: Vec<Transaction>, out: &mut Out) {
        for transaction in transactions {
            self.append(transaction, out);
        }
        let ack = Message::Ack { epoch: self.current_epoch, zxid: self.last_zxid() };
        out.send_after_sync(leader, ack);
    }

    fn append(&mut self, transaction: Transaction, out: &mut Out) {
        out.append(Record::Transaction(transaction.clone()));
        self.history.push(transaction);
    }

    /// What a majority has acknowledged is committed. The first majority ends synchronization.
    fn on_ack(&mut self, from: NodeId, zxid: Zxid, out: &mut Out) {
        let State::Leading(leader) = &mut self.state else { return };
        if !matches!(leader.phase, LeaderPhase::Synchronization | LeaderPhase::Broadcast { .. }) {
            return;
        }
        let majority = self.setup.majority();
        let before = leader.committed(majority);
        let known = leader.acknowledged.entry(from).or_default();
        *known = zxid.max(*known);
        let committed = leader.committed(majority);
        let Some(zxid) = committed.filter(|_| committed > before) else { return };
        if before.is_none() {
            leader.phase = LeaderPhase::Broadcast { sent: self.history.end() };
            out.set_timer(Timer::Timeout, self.setup.timing.timeout);
            out.count("epochs");
        }
        out.broadcast(leader.synchronized(), Message::Commit { zxid });
        self.deliver(zxid, Replies::Send, out);
    }

    fn deliver(&mut self, zxid: Zxid, replies: Replies, out: &mut Out) {
        let delivered = self.history.executed();
        let committed = self.history.after(delivered).partition_point(|it| it.zxid <= zxid);
        if self.history.execute(delivered + committed as u64, replies, out) {
            out.rewrite([
                Record::AcceptedEpoch(self.accepted_epoch),
                Record::History(self.history.whole()),
                Record::CurrentEpoch(self.current_epoch),
            ]);
        }
    }
}

impl Leader {
    fn committed(&self, majority: usize) -> Option<Zxid> {
        reached_by(majority, self.acknowledged.values().copied())
    }

    fn synchronized(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.learners.iter();
        learners.filter(|(_, learner)| **learner == Learner::Synchronized).map(|(id, _)| *id)
    }
}

impl Entry for Transaction {
    fn request(&self) -> Option<&Request> {
        Some(&self.request)
    }

    fn term(&self) -> String {
        self.zxid.epoch.to_string()
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.counter)
    }
}
