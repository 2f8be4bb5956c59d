//! Paxos for a single decree: Lamport, "Paxos Made Simple", 2001, section 2.
//!
//! Each node is proposer, acceptor and learner. A proposer first asks a majority to promise that
//! they will accept no lower ballot, and learns what they have accepted (phase 1). Then it asks
//! them to accept the value of the highest such proposal, or its client's value if there is none
//! (phase 2). A value is chosen when a majority has accepted it under one ballot.
//!
//! Invariant (the paper's P2b): once a value is chosen, every proposal with a higher ballot has it.
//! Not here: a log, and a leader that keeps proposers from preempting each other (`multi_paxos`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::{About, Case, Effects, ErrorCode, Input, LogEntry, NodeId, Now, Operation};
use protocol::{Protocol, Reply, Request, RequestId, Setup, Value, View};
use serde::{Deserialize, Serialize};

/// The paper's proposal number. Node k of n uses k, k + n, k + 2n and so on; 0 is below them all.
type Ballot = u64;

const PROMISE_NOT_RAISED: &str = "promise-not-raised";

#[derive(Clone, Hash)]
pub(crate) struct Paxos {
    setup: Setup,
    stable: Stable,
    phase: Phase,
    /// The value that this node proposes if it is free to.
    wanted: Option<Value>,
    /// By client: the request that waits for the chosen value.
    waiting: BTreeMap<NodeId, RequestId>,
    chosen: Option<Value>,
}

/// What a node must remember across a restart (section 2.5).
#[derive(Clone, Debug, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Stable {
    /// Proposer: the last ballot that it has tried. No ballot is used twice.
    tried: Ballot,
    /// Acceptor: it accepts no lower ballot.
    promised: Ballot,
    /// Acceptor: the proposal with the highest ballot that it has accepted.
    accepted: Option<Proposal>,
}

/// Ordered by ballot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Proposal {
    ballot: Ballot,
    value: Value,
}

#[derive(Clone, Hash)]
enum Phase {
    Idle,
    Preparing { promised_by: BTreeSet<NodeId>, highest: Option<Proposal> },
    Proposing { value: Value, accepted_by: BTreeSet<NodeId> },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    Prepare { ballot: Ballot },
    Promise { ballot: Ballot, accepted: Option<Proposal> },
    Accept(Proposal),
    Accepted { ballot: Ballot },
    Chosen { value: Value },
}

/// Runs while this node's ballot has not been decided.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Retry;

impl Protocol for Paxos {
    type Message = Message;
    type Record = Stable;
    type Timer = Retry;

    const ABOUT: About = About {
        name: "paxos",
        summary: "Consensus on one value, without a leader",
        source: "Lamport, Paxos Made Simple, 2001, section 2",
        left_out: "rejections and the distinguished proposer: proposers time out at random instead",
        workloads: &["propose"],
        promises: &["agreement", "validity", "progress"],
        cases: &[Case {
            name: PROMISE_NOT_RAISED,
            summary: "An acceptor that accepts a ballot without having seen its Prepare does not \
                raise its promise. A late Accept of a lower ballot then replaces the chosen value.",
            source: "Brooker, The Bug in Paxos Made Simple, 2021",
            recorded: include_str!("../../runs/paxos/promise-not-raised.run"),
            ..Case::BUG
        }],
        ..About::LOG
    };

    fn start(setup: &Setup, mut records: Vec<Stable>, _: &mut Effects<Self>) -> Paxos {
        Paxos {
            setup: setup.clone(),
            stable: records.pop().unwrap_or_default(),
            phase: Phase::Idle,
            wanted: None,
            waiting: BTreeMap::new(),
            chosen: None,
        }
    }

    fn handle(&mut self, _: Now, input: Input<Self>, out: &mut Effects<Self>) {
        match input {
            Input::Request(request) => self.on_request(request, out),
            Input::Timer(Retry) => self.prepare(out),
            Input::Message { from, message } => match message {
                Message::Prepare { ballot } => self.on_prepare(from, ballot, out),
                Message::Promise { ballot, accepted } => {
                    self.on_promise(from, ballot, accepted, out)
                }
                Message::Accept(proposal) => self.on_accept(from, proposal, out),
                Message::Accepted { ballot } => self.on_accepted(from, ballot, out),
                Message::Chosen { value } => self.learn(value, out),
            },
            Input::Synced(_) | Input::LinkReset(_) | Input::EndOfBatch => {}
        }
    }

    fn view(&self) -> View {
        let role = match self.phase {
            Phase::Idle => "acceptor".to_owned(),
            Phase::Preparing { .. } => format!("preparing {}", self.stable.tried),
            Phase::Proposing { .. } => format!("proposing {}", self.stable.tried),
        };
        let entry = self.stable.accepted.iter().map(|proposal| LogEntry {
            position: 1,
            term: proposal.ballot.to_string(),
            text: proposal.value.to_string(),
            committed: self.chosen.as_ref() == Some(&proposal.value),
        });
        View::new(role)
            .field("promised", self.stable.promised)
            .optional("accepted", self.stable.accepted.as_ref())
            .optional("chosen", self.chosen.as_ref())
            .log(entry)
    }
}

/// Choosing a value (section 2.2).
impl Paxos {
    fn on_request(&mut self, Request { id, operation }: Request, out: &mut Effects<Self>) {
        let value = match operation {
            Operation::Other { name, mut arguments } if name == "propose" => arguments.pop(),
            _ => None,
        };
        let Some(value) = value else {
            return out.reply(id, Reply::Error(ErrorCode::NOT_SUPPORTED));
        };
        if self.chosen.is_some() {
            return out.reply(id, Reply::Value(self.chosen.clone()));
        }
        let waiting = self.waiting.entry(id.client).or_insert(id);
        *waiting = id.max(*waiting);
        if self.wanted.is_none() {
            self.wanted = Some(value);
            self.prepare(out);
        }
    }

    /// Phase 1a. An acceptor ignores a ballot that is too low, so the proposer needs a timer. Its
    /// length is random: two proposers that take turns never decide (section 2.4).
    fn prepare(&mut self, out: &mut Effects<Self>) {
        let step = if self.stable.tried == 0 { self.setup.me.number() } else { self.setup.nodes };
        self.stable.tried += Ballot::from(step);
        out.rewrite([self.stable.clone()]);
        self.phase = Phase::Preparing { promised_by: BTreeSet::new(), highest: None };
        for acceptor in self.setup.servers() {
            out.send_after_sync(acceptor, Message::Prepare { ballot: self.stable.tried });
        }
        let backoff = out.jitter(self.setup.timing.timeout);
        out.set_timer(Retry, backoff);
        out.count("ballots");
    }

    /// Phase 1b.
    fn on_prepare(&mut self, proposer: NodeId, ballot: Ballot, out: &mut Effects<Self>) {
        if ballot <= self.stable.promised {
            return;
        }
        self.stable.promised = ballot;
        out.rewrite([self.stable.clone()]);
        let accepted = self.stable.accepted.clone();
        out.send_after_sync(proposer, Message::Promise { ballot, accepted });
    }

    /// Phase 2a.
    fn on_promise(
        &mut self,
        acceptor: NodeId,
        ballot: Ballot,
        accepted: Option<Proposal>,
        out: &mut Effects<Self>,
    ) {
        let is_current = ballot == self.stable.tried;
        let (true, Phase::Preparing { promised_by, highest }) = (is_current, &mut self.phase)
        else {
            return;
        };
        promised_by.insert(acceptor);
        *highest = highest.take().max(accepted);
        if promised_by.len() < self.setup.majority() {
            return;
        }
        // P2c: if a value may have been chosen, it is the highest that this majority has accepted.
        let value = highest.take().map(|proposal| proposal.value).or(self.wanted.clone());
        let value = value.expect("a request began this ballot");
        self.phase = Phase::Proposing { value: value.clone(), accepted_by: BTreeSet::new() };
        out.broadcast(self.setup.servers(), Message::Accept(Proposal { ballot, value }));
    }

    /// Phase 2b.
    fn on_accept(&mut self, proposer: NodeId, proposal: Proposal, out: &mut Effects<Self>) {
        let ballot = proposal.ballot;
        if ballot < self.stable.promised {
            return;
        }
        // Accept goes to all acceptors, not only to those that promised. This one may have missed
        // the ballot's Prepare, so accepting must count as a promise.
        if !self.setup.has_bug(PROMISE_NOT_RAISED) {
            self.stable.promised = ballot;
        }
        self.stable.accepted = Some(proposal);
        out.rewrite([self.stable.clone()]);
        out.send_after_sync(proposer, Message::Accepted { ballot });
    }
}

/// Learning a chosen value (section 2.3). The proposer is the distinguished learner of its ballot.
/// A node that misses the decision, or forgets it in a crash, learns the value by proposing one.
impl Paxos {
    fn on_accepted(&mut self, acceptor: NodeId, ballot: Ballot, out: &mut Effects<Self>) {
        let is_current = ballot == self.stable.tried;
        let (true, Phase::Proposing { value, accepted_by }) = (is_current, &mut self.phase) else {
            return;
        };
        accepted_by.insert(acceptor);
        if accepted_by.len() >= self.setup.majority() {
            let value = value.clone();
            out.broadcast(self.setup.peers(), Message::Chosen { value: value.clone() });
            self.learn(value, out);
        }
    }

    fn learn(&mut self, value: Value, out: &mut Effects<Self>) {
        if self.chosen.as_ref() == Some(&value) {
            return;
        }
        out.executed(1, format_args!("propose {value}"));
        (self.phase, self.wanted, self.chosen) = (Phase::Idle, None, Some(value));
        out.cancel_timer(Retry);
        for request in std::mem::take(&mut self.waiting).into_values() {
            out.reply(request, Reply::Value(self.chosen.clone()));
        }
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in ballot {}", self.value, self.ballot)
    }
}
