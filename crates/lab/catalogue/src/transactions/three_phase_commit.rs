//! Three-phase commit, after Skeen (1981), with the recovery of Keidar and Dolev (1995).
//!
//! Between the votes and the commit lies a third phase, `Precommit`. It spreads the fact that all
//! have voted yes before any site acts on it. So the other sites can finish without the
//! coordinator: one of them collects their states, and leads them to `Precommit` if one is there
//! already, and otherwise to `Preabort`. That is the *termination protocol*.
//!
//! The parameter `termination` says which sites must take part:
//!
//! - `survivors`, Skeen's rule: those that answer in time. A single site is enough, but a site that
//!   is only cut off or slow may decide the other way. A site that has restarted may have missed a
//!   decision, so it needs all others.
//! - `quorum`: a majority of the transaction's sites. This is safe unless a site loses its log. A
//!   minority blocks, so a transaction of two sites needs both. Attempts are numbered, and the
//!   latest one that a site has joined counts.
//!
//! The coordinator is always one of the sites, even if it has none of the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol::{About, Case, Effects, Input, NodeId, Now, Parameter, Protocol, Setup, View};
use serde::{Deserialize, Serialize};

use super::SHARDED;
use super::locked_shard::{LockedShard, Part};
use super::transaction::{CONFLICT, Item, Outcome, Transaction, TransactionId, Values};
use super::transaction::{gather, shown};

const PARTITION: Case = Case {
    name: "partition",
    summary: "Each side of a partition takes the other for crashed. The side that has seen \
              Precommit commits, and the other aborts.",
    source: "Skeen's termination protocol of 1981, outside its assumptions",
    breaks: "atomic-commit",
    parameters: &["termination=survivors"],
    recorded: include_str!("../../runs/3pc/partition.run"),
    ..Case::BUG
};

const TERMINATION: Parameter = Parameter::choice(
    "termination",
    &["quorum", "survivors"],
    "The sites that may decide: a majority, or all that answer in time",
);

pub(super) struct ThreePhaseCommit {
    setup: Setup,
    shard: LockedShard,
    /// One for each transaction that is prepared here.
    sites: BTreeMap<TransactionId, Site>,
    /// The transactions whose clients wait for this node.
    requests: BTreeMap<TransactionId, Waiting>,
    led: BTreeMap<TransactionId, Leadership>,
}

/// Numbers an attempt to decide. The first coordinator has round 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Election {
    round: u64,
    leader: NodeId,
}

/// `Precommit` or `Preabort`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Attempt {
    election: Election,
    outcome: Outcome,
}

#[derive(Default)]
struct Site {
    last_elected: Option<Election>,
    /// `None`: the site has only voted.
    last_attempt: Option<Attempt>,
    has_restarted: bool,
}

struct Waiting {
    transaction: Transaction,
    reads: Values,
}

struct Leadership {
    election: Election,
    sites: BTreeSet<NodeId>,
    phase: Phase,
    /// The sites that have answered in this phase.
    answered: BTreeSet<NodeId>,
}

#[derive(Clone, Copy)]
enum Phase {
    Voting,
    Electing { latest: Option<Attempt> },
    Attempting(Outcome),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Prepare { part: Part },
    Yes { id: TransactionId, reads: Vec<Item> },
    No { id: TransactionId },
    Precommit { id: TransactionId, election: Election },
    Preabort { id: TransactionId, election: Election },
    Ack { id: TransactionId, election: Election },
    Commit { id: TransactionId },
    Abort { id: TransactionId },
    StateRequest { id: TransactionId, election: Election },
    State { id: TransactionId, election: Election, last_attempt: Option<Attempt> },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    Prepared(Part),
    Elected { id: TransactionId, election: Election },
    Attempted { id: TransactionId, attempt: Attempt },
    Decided { id: TransactionId, outcome: Outcome },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    /// At a leader: answers are missing.
    Overdue(TransactionId),
    /// At a site: the leader is silent.
    Terminate(TransactionId),
}

type Out = Effects<ThreePhaseCommit>;

impl Protocol for ThreePhaseCommit {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "3pc",
        summary: "Three-phase commit: one more round, and the sites finish without the coordinator",
        source: "Skeen 1981, after textbook accounts; the quorums of Keidar and Dolev's E3PC, \
                 after Amir's lecture notes",
        left_out: "weighted quorums, recovery by the last site to fail, waiting for locks, \
                   trimming the log",
        promises: &["atomic-commit", "termination", "strict-serializability", "progress"],
        parameters: &[TERMINATION],
        cases: &[PARTITION],
        ..SHARDED
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> ThreePhaseCommit {
        let (shard, sites, requests, led) = Default::default();
        let mut node = ThreePhaseCommit { setup: setup.clone(), shard, sites, requests, led };
        records.into_iter().for_each(|record| node.apply(record));
        node.sites.values_mut().for_each(|site| site.has_restarted = true);
        for (id, part) in node.shard.prepared() {
            out.report(id.prepared(&part.participants));
            out.set_timer(Timer::Terminate(*id), Duration::ZERO);
        }
        node
    }

    fn handle(&mut self, _: Now, input: Input<Self>, out: &mut Out) {
        match input {
            Input::Request(request) => {
                if let Some(transaction) = Transaction::of(request, out) {
                    self.begin(transaction, out);
                }
            }
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Overdue(id)) => self.on_overdue(id, out),
            Input::Timer(Timer::Terminate(id)) => self.start_termination(id, out),
            Input::Synced(_) | Input::LinkReset(_) | Input::EndOfBatch => {}
        }
    }

    fn view(&self) -> View {
        let leaning = |outcome| {
            let leans =
                move |site: &Site| site.last_attempt.is_some_and(|it| it.outcome == outcome);
            shown(self.sites.iter().filter(|(_, site)| leans(site)).map(|it| it.0))
        };
        self.shard
            .view()
            .field("precommitted", leaning(Outcome::Commit))
            .field("preaborted", leaning(Outcome::Abort))
            .field("leads", shown(self.led.keys()))
    }
}

impl ThreePhaseCommit {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Prepare { part } => self.on_prepare(from, part, out),
            Message::Yes { id, reads } => self.on_yes(from, id, reads, out),
            Message::No { id } => self.abort_voting(id, out),
            Message::Precommit { id, election } => {
                self.on_attempt(id, Attempt { election, outcome: Outcome::Commit }, out);
            }
            Message::Preabort { id, election } => {
                self.on_attempt(id, Attempt { election, outcome: Outcome::Abort }, out);
            }
            Message::Ack { id, election } => self.on_ack(from, id, election, out),
            Message::Commit { id } => self.learn(id, Outcome::Commit, out),
            Message::Abort { id } => self.learn(id, Outcome::Abort, out),
            Message::StateRequest { id, election } => self.on_state_request(id, election, out),
            Message::State { id, election, last_attempt } => {
                self.on_state(from, id, election, last_attempt, out);
            }
        }
    }

    /// What a record means, when it is written and again in recovery.
    fn apply(&mut self, record: Record) {
        match record {
            Record::Prepared(part) => {
                self.sites.insert(part.transaction.id, Site::default());
                self.shard.prepare(part);
            }
            Record::Elected { id, election } => {
                self.sites.entry(id).and_modify(|site| site.last_elected = Some(election));
            }
            Record::Attempted { id, attempt } => {
                self.apply(Record::Elected { id, election: attempt.election });
                self.sites.entry(id).and_modify(|site| site.last_attempt = Some(attempt));
            }
            Record::Decided { id, outcome } => {
                self.sites.remove(&id);
                self.shard.decide(id, outcome);
            }
        }
    }

    fn write(&mut self, record: Record, out: &mut Out) {
        out.append(record.clone());
        self.apply(record);
    }
}

fn decision(id: TransactionId, outcome: Outcome) -> Message {
    match outcome {
        Outcome::Commit => Message::Commit { id },
        Outcome::Abort => Message::Abort { id },
    }
}

/// The leader: first the coordinator, then any site that runs the termination protocol.
impl ThreePhaseCommit {
    fn begin(&mut self, transaction: Transaction, out: &mut Out) {
        let (id, mut sites) = (transaction.id, transaction.shards(&self.setup));
        sites.insert(self.setup.me);
        for site in &sites {
            let transaction = transaction.at(*site, &self.setup);
            let part = Part { transaction, participants: sites.clone() };
            out.send(*site, Message::Prepare { part });
        }
        self.requests.insert(id, Waiting { transaction, reads: Values::new() });
        self.lead(id, Election { round: 0, leader: self.setup.me }, sites, Phase::Voting, out);
    }

    fn lead(
        &mut self,
        id: TransactionId,
        election: Election,
        sites: BTreeSet<NodeId>,
        phase: Phase,
        out: &mut Out,
    ) {
        self.led.insert(id, Leadership { election, sites, phase, answered: BTreeSet::new() });
        out.set_timer(Timer::Overdue(id), self.setup.timing.timeout);
    }

    fn on_yes(&mut self, from: NodeId, id: TransactionId, reads: Vec<Item>, out: &mut Out) {
        if let Some(Leadership { phase: Phase::Voting, sites, answered, .. }) =
            self.led.get_mut(&id)
            && let Some(waiting) = self.requests.get_mut(&id)
        {
            gather(&mut waiting.reads, reads);
            answered.insert(from);
            if answered == sites {
                self.end_phase(id, out);
            }
        }
    }

    /// Until the coordinator has sent `Precommit`, no site can commit.
    fn abort_voting(&mut self, id: TransactionId, out: &mut Out) {
        if let Some(Leadership { phase: Phase::Voting, sites, .. }) = self.led.get(&id) {
            self.announce(id, sites.clone(), Outcome::Abort, out);
        }
    }

    fn start_termination(&mut self, id: TransactionId, out: &mut Out) {
        let own = self.led.get(&id).map(|leadership| leadership.election);
        let round = self.sites[&id].last_elected.max(own).map_or(0, |last| last.round) + 1;
        let election = Election { round, leader: self.setup.me };
        let sites = self.shard.prepared()[&id].participants.clone();
        out.broadcast(sites.iter().copied(), Message::StateRequest { id, election });
        self.lead(id, election, sites, Phase::Electing { latest: None }, out);
        self.await_leader(id, out);
        out.count("terminations");
    }

    fn on_state(
        &mut self,
        from: NodeId,
        id: TransactionId,
        election: Election,
        last_attempt: Option<Attempt>,
        out: &mut Out,
    ) {
        let Some(leadership) = self.led.get_mut(&id).filter(|it| it.election == election) else {
            return;
        };
        let Phase::Electing { latest } = &mut leadership.phase else { return };
        *latest = latest.iter().chain(&last_attempt).copied().max_by_key(|it| it.election);
        self.count_answer(from, id, out);
    }

    fn on_ack(&mut self, from: NodeId, id: TransactionId, election: Election, out: &mut Out) {
        let is_current = |it: &Leadership| it.election == election;
        if self.led.get(&id).is_some_and(is_current) {
            self.count_answer(from, id, out);
        }
    }

    /// The leader's own answer shows that its election is durable, so it never uses that one again.
    fn count_answer(&mut self, from: NodeId, id: TransactionId, out: &mut Out) {
        let trusts_timeouts = self.trusts_timeouts();
        let Some(Leadership { sites, answered, .. }) = self.led.get_mut(&id) else { return };
        answered.insert(from);
        let needed = if trusts_timeouts { sites.len() } else { sites.len() / 2 + 1 };
        if answered.len() >= needed && answered.contains(&self.setup.me) {
            self.end_phase(id, out);
        }
    }

    fn on_overdue(&mut self, id: TransactionId, out: &mut Out) {
        self.abort_voting(id, out);
        let has_survived = self.sites.get(&id).is_some_and(|site| !site.has_restarted);
        let has_answered = self.led.get(&id).is_some_and(|it| it.answered.contains(&self.setup.me));
        if self.trusts_timeouts() && has_survived && has_answered {
            self.end_phase(id, out);
        }
    }

    fn trusts_timeouts(&self) -> bool {
        self.setup.choice(TERMINATION.name) == "survivors"
    }

    fn end_phase(&mut self, id: TransactionId, out: &mut Out) {
        let Some(Leadership { election, sites, phase, .. }) = self.led.remove(&id) else { return };
        let outcome = match phase {
            Phase::Voting => Outcome::Commit,
            // A decision follows an attempt that enough sites have joined. If none of these has
            // joined any, nothing is decided.
            Phase::Electing { latest } => latest.map_or(Outcome::Abort, |attempt| attempt.outcome),
            Phase::Attempting(outcome) => return self.announce(id, sites, outcome, out),
        };
        let message = match outcome {
            Outcome::Commit => Message::Precommit { id, election },
            Outcome::Abort => Message::Preabort { id, election },
        };
        out.broadcast(sites.iter().copied(), message);
        self.lead(id, election, sites, Phase::Attempting(outcome), out);
    }

    /// A leader passes an outcome on, since the other sites wait for it.
    fn learn(&mut self, id: TransactionId, outcome: Outcome, out: &mut Out) {
        let sites = self.led.remove(&id).map(|leadership| leadership.sites);
        self.announce(id, sites.unwrap_or_default(), outcome, out);
    }

    fn announce(
        &mut self,
        id: TransactionId,
        mut sites: BTreeSet<NodeId>,
        outcome: Outcome,
        out: &mut Out,
    ) {
        sites.remove(&self.setup.me);
        out.broadcast(sites, decision(id, outcome));
        self.decide(id, outcome, out);
    }
}

/// A site.
impl ThreePhaseCommit {
    fn on_prepare(&mut self, from: NodeId, part: Part, out: &mut Out) {
        let id = part.transaction.id;
        if self.sites.contains_key(&id) {
            return;
        }
        if self.shard.outcome(id).is_some() || !self.shard.can_lock(&part) {
            return out.send(from, Message::No { id });
        }
        out.report(id.prepared(&part.participants));
        self.write(Record::Prepared(part), out);
        out.send_after_sync(from, Message::Yes { id, reads: self.shard.reads(id) });
        self.await_leader(id, out);
    }

    /// A site waits longer than a leader does, and for a random time, so that leaders seldom
    /// compete.
    fn await_leader(&self, id: TransactionId, out: &mut Out) {
        let timeout = self.setup.timing.timeout;
        let max_wait = timeout + out.jitter(timeout / 4);
        out.set_timer(Timer::Terminate(id), max_wait);
    }

    fn on_state_request(&mut self, id: TransactionId, election: Election, out: &mut Out) {
        if self.follows(id, election, out) {
            self.write(Record::Elected { id, election }, out);
            let last_attempt = self.sites[&id].last_attempt;
            out.send_after_sync(election.leader, Message::State { id, election, last_attempt });
        }
    }

    fn on_attempt(&mut self, id: TransactionId, attempt: Attempt, out: &mut Out) {
        let election = attempt.election;
        if self.follows(id, election, out) {
            self.write(Record::Attempted { id, attempt }, out);
            out.send_after_sync(election.leader, Message::Ack { id, election });
        }
    }

    /// Whether the site is in doubt and knows of no later leader. Otherwise it tells the outcome,
    /// if it can: a site that has not voted yes aborts.
    fn follows(&mut self, id: TransactionId, election: Election, out: &mut Out) -> bool {
        let Some(site) = self.sites.get(&id) else {
            let outcome = self.shard.outcome(id).unwrap_or(Outcome::Abort);
            self.decide(id, outcome, out);
            out.send_after_sync(election.leader, decision(id, outcome));
            return false;
        };
        let is_latest = Some(election) >= site.last_elected;
        if is_latest {
            self.await_leader(id, out);
        }
        is_latest
    }

    fn decide(&mut self, id: TransactionId, outcome: Outcome, out: &mut Out) {
        if self.shard.outcome(id).is_some() {
            return;
        }
        if self.sites.contains_key(&id) {
            out.report(id.decided(outcome));
        }
        self.write(Record::Decided { id, outcome }, out);
        self.led.remove(&id);
        out.cancel_timer(Timer::Overdue(id));
        out.cancel_timer(Timer::Terminate(id));
        let Some(Waiting { transaction, mut reads }) = self.requests.remove(&id) else { return };
        match outcome {
            Outcome::Commit => out.reply(id.0, transaction.execute(&mut reads)),
            Outcome::Abort => {
                out.reply(id.0, CONFLICT);
                out.count("aborts");
            }
        }
    }
}
