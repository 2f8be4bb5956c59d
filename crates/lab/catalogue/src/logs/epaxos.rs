//! Egalitarian Paxos (Moraru, Andersen and Kaminsky 2013), as corrected in EPaxos\* (Ryabinin,
//! Gotsman and Sutra 2025). The code follows Siret's TLA+ specification of EPaxos\*.
//!
//! There is no leader and no common log. Any replica takes a command, and asks the others which
//! conflicting commands they know: its *dependencies*. If a fast quorum adds none, the command is
//! committed after one round trip. Otherwise the union of all answers goes through phase 2 of
//! Paxos. Either way, of two conflicting commands at least one depends on the other, and each
//! replica derives the same order from that (`execution`).
//!
//! The specification has no disks and loses no messages. Here every vote is synced, an open round
//! is sent again, and a replica asks for the commits that it has missed. Nothing is ever trimmed.
//! A replica takes a `Commit` of any ballot, and answers with one when it has committed.

mod execution;
mod instance;
mod recovery;

use std::collections::{BTreeMap, BTreeSet};

use protocol::{About, Case, Effects, ErrorCode, Input, LogEntry, NodeId, Now, Protocol, Reply};
use protocol::{Report, Request, Setup, Value, View};
use serde::{Deserialize, Serialize};

use self::execution::Execution;
use self::instance::{Dependencies, Instance, InstanceId, Phase, Proposal};
use self::recovery::Validation;
use super::ballot::Ballot;
use super::checkpointed_log::listed;

const ONE_BALLOT: Case = Case {
    name: "one-ballot",
    summary: "A replica keeps one ballot for both its promise and its vote. After a promise, its \
              old vote looks newer than the vote that committed the instance, and wins.",
    source: "the original EPaxos; found by Sutra 2019, On the correctness of Egalitarian Paxos",
    recorded: include_str!("../../runs/epaxos/one-ballot.run"),
    ..Case::BUG
};

/// One replica.
pub(super) struct Epaxos {
    setup: Setup,
    instances: BTreeMap<InstanceId, Instance>,
    /// The same instances, in the order in which this replica heard of them.
    arrivals: Vec<InstanceId>,
    keys: BTreeMap<Value, Key>,
    /// The instances that this replica knows to exist, and not to be committed.
    open: BTreeMap<InstanceId, Open>,
}

#[derive(Default)]
struct Key {
    /// The instances whose command this replica has seen. A new command depends on them.
    commands: Dependencies,
    /// The instances that it has seen or heard named.
    watched: Dependencies,
    execution: Execution,
}

#[derive(Default)]
struct Open {
    /// Whether it has stood still since the last `Resend`.
    is_overdue: bool,
    /// See [`Epaxos::on_waiting`].
    refutes_conflicts: bool,
    /// If this replica coordinates it.
    round: Option<Round>,
}

/// One message to all replicas, and their answers.
struct Round {
    ballot: Ballot,
    message: Message,
    stage: Stage,
}

enum Stage {
    PreAccepting(BTreeMap<NodeId, Dependencies>),
    Accepting(BTreeSet<NodeId>),
    Recovering(BTreeMap<NodeId, Instance>),
    Validating(Validation),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    PreAccept {
        id: InstanceId,
        proposal: Proposal,
    },
    PreAcceptOk {
        id: InstanceId,
        dependencies: Dependencies,
    },
    Accept {
        id: InstanceId,
        ballot: Ballot,
        proposal: Proposal,
    },
    AcceptOk {
        id: InstanceId,
        ballot: Ballot,
    },
    Commit {
        id: InstanceId,
        proposal: Proposal,
    },
    /// Asks for a `Commit`.
    CatchUp {
        id: InstanceId,
    },
    Recover {
        id: InstanceId,
        ballot: Ballot,
    },
    RecoverOk {
        id: InstanceId,
        ballot: Ballot,
        known: Instance,
    },
    Validate {
        id: InstanceId,
        ballot: Ballot,
        proposal: Proposal,
    },
    /// `is_refuted`: one of the conflicting commands is committed.
    ValidateOk {
        id: InstanceId,
        ballot: Ballot,
        #[serde(rename = "rivals")]
        conflicts: Vec<InstanceId>,
        is_refuted: bool,
    },
    /// The recovery of `id` waits for its conflicting commands.
    Waiting {
        id: InstanceId,
        supporters: usize,
    },
}

/// The new state of an instance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    id: InstanceId,
    instance: Instance,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    Resend,
    /// The instance has stood still for a timeout.
    Recover(InstanceId),
}

type Out = Effects<Epaxos>;

impl Protocol for Epaxos {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "epaxos",
        summary: "Egalitarian Paxos: no leader, and one round trip for commands without conflicts",
        source: "Siret's TLA+ specification of EPaxos* (Ryabinin, Gotsman and Sutra 2025)",
        left_out: "trimming, batching, thrifty quorums, reconfiguration; reads of a key conflict",
        fewest_nodes: 3,
        heartbeats: &["Resend"],
        cases: &[ONE_BALLOT],
        ..About::LOG
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Epaxos {
        let mut replica = Epaxos {
            setup: setup.clone(),
            instances: BTreeMap::new(),
            arrivals: Vec::new(),
            keys: BTreeMap::new(),
            open: BTreeMap::new(),
        };
        for Record { id, instance } in records {
            if let Some(proposal) = instance.committed() {
                let execution = &mut replica.keys.entry(id.key.clone()).or_default().execution;
                execution.commit(id.clone(), proposal.clone(), None, out);
            }
            replica.remember(&id, instance);
        }
        for id in replica.arrivals.clone() {
            replica.watch(&id, out);
        }
        replica.resend(out);
        replica
    }

    fn handle(&mut self, _: Now, input: Input<Epaxos>, out: &mut Out) {
        match input {
            Input::Request(request) => self.submit(request, out),
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::EndOfBatch => self.conclude_validations(out),
            Input::Timer(Timer::Resend) => self.resend(out),
            Input::Timer(Timer::Recover(id)) => self.start_recovery(&id, out),
            Input::Synced(_) | Input::LinkReset(_) => {}
        }
    }

    fn view(&self) -> View {
        let entries = (1..).zip(&self.arrivals).map(|(position, id)| {
            let instance = self.instance(id);
            let term = match &instance.phase {
                Phase::Accepted { ballot, .. } => ballot.to_string(),
                _ => String::new(),
            };
            let proposal = instance.proposal().map_or("unknown".to_owned(), Proposal::to_string);
            let committed = instance.committed().is_some();
            LogEntry { position, term, text: format!("{id:?}: {proposal}"), committed }
        });
        let open = self.open.keys().map(|id| (id, self.instance(id).promised));
        View::new("replica")
            .optional("promised", open.clone().map(|(_, promised)| promised).max())
            .field("open", listed(open.take(SHOWN).map(|(id, _)| format!("{id:?}"))))
            .field("store", listed(self.keys.values().take(SHOWN).map(|it| &it.execution.store)))
            .log(entries)
    }
}

/// The most keys and open instances in a view.
const SHOWN: usize = 8;

impl Epaxos {
    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        if let Message::PreAccept { id, .. }
        | Message::Accept { id, .. }
        | Message::CatchUp { id }
        | Message::Recover { id, .. }
        | Message::Validate { id, .. } = &message
            && let Some(proposal) = self.instance(id).committed().cloned()
        {
            return out.send(from, Message::Commit { id: id.clone(), proposal });
        }
        match message {
            Message::PreAccept { id, proposal } => self.on_pre_accept(&id, proposal, out),
            Message::PreAcceptOk { id, dependencies } => {
                if let Some(Stage::PreAccepting(answers)) = self.stage(&id, Ballot::ZERO) {
                    answers.insert(from, dependencies);
                    self.choose_path(&id, out);
                }
            }
            Message::Accept { id, ballot, proposal } => {
                self.on_accept(from, &id, ballot, proposal, out);
            }
            Message::AcceptOk { id, ballot } => self.on_accept_ok(from, &id, ballot, out),
            Message::Commit { id, proposal } => self.on_commit(&id, proposal, out),
            Message::CatchUp { .. } => {}
            Message::Recover { id, ballot } => self.on_recover(from, &id, ballot, out),
            Message::RecoverOk { id, ballot, known } => {
                self.on_recover_ok(from, &id, ballot, known, out);
            }
            Message::Validate { id, ballot, proposal } => {
                self.on_validate(from, &id, ballot, &proposal, out);
            }
            Message::ValidateOk { id, ballot, conflicts, is_refuted } => {
                self.on_validate_ok(from, &id, ballot, &conflicts, is_refuted, out);
            }
            Message::Waiting { id, supporters } => self.on_waiting(&id, supporters),
        }
    }

    /// `n - f`, where `f` replicas may fail.
    fn quorum(&self) -> usize {
        self.setup.majority()
    }

    /// `e`: a fast quorum is all replicas but so many. Recovery needs `n >= 2e + f - 1`.
    fn fast_path_failures(&self) -> usize {
        self.quorum().div_ceil(2).min(self.setup.nodes as usize - self.quorum())
    }
}

/// The commit protocol.
impl Epaxos {
    /// A retry becomes a second instance. The store executes only the first of the two.
    fn submit(&mut self, request: Request, out: &mut Out) {
        let Some(key) = request.operation.key().cloned() else {
            return out.reply(request.id, Reply::Error(ErrorCode::NOT_SUPPORTED));
        };
        let dependencies = self.keys.entry(key.clone()).or_default().commands.clone();
        let owner = self.setup.me;
        let id = InstanceId { key, owner, number: dependencies.highest(owner) + 1 };
        let proposal = Proposal { request: Some(request), dependencies };
        self.on_pre_accept(&id, proposal.clone(), out);
        let pre_accept = Message::PreAccept { id: id.clone(), proposal };
        self.start_round(&id, Ballot::ZERO, Stage::PreAccepting(BTreeMap::new()), pre_accept, out);
    }

    /// The replica adds the conflicting commands that it has seen first.
    fn on_pre_accept(&mut self, id: &InstanceId, proposal: Proposal, out: &mut Out) {
        if let Instance { promised: Ballot::ZERO, phase: Phase::Initial, .. } = self.instance(id) {
            let mut dependencies = self.keys.entry(id.key.clone()).or_default().commands.clone();
            dependencies.extend(&proposal.dependencies);
            self.update(id, out, |instance| {
                instance.initial = Some(proposal);
                instance.phase = Phase::PreAccepted(dependencies);
            });
        }
        if let Instance {
            promised: Ballot::ZERO, phase: Phase::PreAccepted(dependencies), ..
        } = self.instance(id).clone()
        {
            out.send_after_sync(id.owner, Message::PreAcceptOk { id: id.clone(), dependencies });
        }
    }

    /// The fast path if a fast quorum has added nothing, and otherwise the slow path.
    fn choose_path(&mut self, id: &InstanceId, out: &mut Out) {
        let Open { is_overdue, round, .. } = &self.open[id];
        let (Some(Round { stage: Stage::PreAccepting(answers), .. }), Some(mut proposal)) =
            (round, self.instance(id).initial.clone())
        else {
            return;
        };
        let agreeing = answers.values().filter(|it| **it == proposal.dependencies).count();
        if agreeing + self.fast_path_failures() >= self.setup.nodes as usize {
            // Recovery takes an owner without a vote as proof that the fast path was not taken.
            // So the owner's vote is durable before any replica learns of the commit.
            let phase = Phase::Accepted { ballot: Ballot::ZERO, proposal: proposal.clone() };
            self.update(id, out, |instance| instance.phase = phase);
            for replica in self.setup.servers() {
                let commit = Message::Commit { id: id.clone(), proposal: proposal.clone() };
                out.send_after_sync(replica, commit);
            }
            self.open.entry(id.clone()).or_default().round = None;
            out.count("fast paths");
        } else if answers.len() >= self.quorum() && (agreeing < answers.len() || *is_overdue) {
            for dependencies in answers.values() {
                proposal.dependencies.extend(dependencies);
            }
            self.start_accept(id, Ballot::ZERO, proposal, out);
            out.count("slow paths");
        }
    }

    /// The slow path, and the end of each recovery: phase 2 of Paxos.
    fn start_accept(&mut self, id: &InstanceId, ballot: Ballot, proposal: Proposal, out: &mut Out) {
        self.on_accept(self.setup.me, id, ballot, proposal.clone(), out);
        let accept = Message::Accept { id: id.clone(), ballot, proposal };
        self.start_round(id, ballot, Stage::Accepting(BTreeSet::new()), accept, out);
    }

    fn on_accept(
        &mut self,
        from: NodeId,
        id: &InstanceId,
        ballot: Ballot,
        proposal: Proposal,
        out: &mut Out,
    ) {
        if ballot >= self.instance(id).promised {
            self.update(id, out, |instance| {
                instance.promised = ballot;
                instance.phase = Phase::Accepted { ballot, proposal };
            });
            out.send_after_sync(from, Message::AcceptOk { id: id.clone(), ballot });
        }
    }

    fn on_accept_ok(&mut self, from: NodeId, id: &InstanceId, ballot: Ballot, out: &mut Out) {
        let Some(Stage::Accepting(acceptors)) = self.stage(id, ballot) else { return };
        acceptors.insert(from);
        if acceptors.len() >= self.quorum()
            && let Some(proposal) = self.instance(id).proposal().cloned()
        {
            let commit = Message::Commit { id: id.clone(), proposal: proposal.clone() };
            out.broadcast(self.setup.peers(), commit);
            self.on_commit(id, proposal, out);
        }
    }

    fn on_commit(&mut self, id: &InstanceId, proposal: Proposal, out: &mut Out) {
        if self.instance(id).committed().is_some() {
            return;
        }
        let log = format!("instances {}/{}", id.key, id.owner);
        out.report(Report::Executed { log, position: id.number, entry: proposal.to_string() });
        self.update(id, out, |instance| instance.phase = Phase::Committed(proposal.clone()));
        if id.owner == self.setup.me
            && proposal.request.is_none()
            && let Some(Proposal { request: Some(displaced), .. }) = &self.instance(id).initial
        {
            out.reply(displaced.id, Reply::Redirect(Some(self.setup.me)));
        }
        let execution = &mut self.keys.entry(id.key.clone()).or_default().execution;
        execution.commit(id.clone(), proposal, Some(self.setup.me), out);
    }
}

/// Instances, rounds and their timers.
impl Epaxos {
    fn instance(&self, id: &InstanceId) -> &Instance {
        self.instances.get(id).unwrap_or(const { &Instance::UNKNOWN })
    }

    /// Changes an instance, and writes it to the journal.
    fn update(&mut self, id: &InstanceId, out: &mut Out, change: impl FnOnce(&mut Instance)) {
        let mut instance = self.instance(id).clone();
        change(&mut instance);
        out.append(Record { id: id.clone(), instance: instance.clone() });
        let promised = instance.promised;
        if instance.committed().is_some() {
            self.open.remove(id);
            out.cancel_timer(Timer::Recover(id.clone()));
        } else {
            let open = self.open.entry(id.clone()).or_default();
            open.round.take_if(|round| round.ballot < promised);
            self.postpone_recovery(id, out);
        }
        self.remember(id, instance);
        self.watch(id, out);
    }

    fn remember(&mut self, id: &InstanceId, instance: Instance) {
        if instance.proposal().is_some() {
            self.keys.entry(id.key.clone()).or_default().commands.insert(id);
        }
        if self.instances.insert(id.clone(), instance).is_none() {
            self.arrivals.push(id.clone());
        }
    }

    /// Execution waits for `id` and its dependencies, so they must be committed even if their
    /// owners have failed.
    fn watch(&mut self, id: &InstanceId, out: &mut Out) {
        let proposal = self.instance(id).proposal();
        let mut named = proposal.map(|it| it.dependencies.clone()).unwrap_or_default();
        named.insert(id);
        let watched = &mut self.keys.entry(id.key.clone()).or_default().watched;
        let new = named.without(watched, &id.key);
        watched.extend(&named);
        for id in new {
            if self.instance(&id).committed().is_none() && !self.open.contains_key(&id) {
                self.postpone_recovery(&id, out);
                self.open.insert(id, Open::default());
            }
        }
    }

    /// Random timeouts keep two replicas from preempting each other for ever.
    fn postpone_recovery(&self, id: &InstanceId, out: &mut Out) {
        let timeout = out.jitter(self.setup.timing.timeout);
        out.set_timer(Timer::Recover(id.clone()), timeout);
    }

    /// The others hear of a round when this replica's own part in it is durable.
    fn start_round(
        &mut self,
        id: &InstanceId,
        ballot: Ballot,
        stage: Stage,
        message: Message,
        out: &mut Out,
    ) {
        for peer in self.setup.peers() {
            out.send_after_sync(peer, message.clone());
        }
        let open = self.open.entry(id.clone()).or_default();
        open.round = Some(Round { ballot, message, stage });
        open.is_overdue = false;
    }

    /// The answers so far, if this replica coordinates `id` in `ballot`.
    fn stage(&mut self, id: &InstanceId, ballot: Ballot) -> Option<&mut Stage> {
        let round = self.open.get_mut(id)?.round.as_mut()?;
        (round.ballot == ballot).then_some(&mut round.stage)
    }

    fn resend(&mut self, out: &mut Out) {
        for (id, open) in &mut self.open {
            if std::mem::replace(&mut open.is_overdue, true) {
                let message = open.round.as_ref().map(|round| round.message.clone());
                let message = message.unwrap_or_else(|| Message::CatchUp { id: id.clone() });
                for peer in self.setup.peers() {
                    out.send_after_sync(peer, message.clone());
                }
            }
        }
        out.set_timer(Timer::Resend, self.setup.timing.timeout / 2);
    }
}
