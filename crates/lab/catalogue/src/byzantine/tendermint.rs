//! Tendermint, after Buchman, Kwon and Milosevic, *The latest gossip on BFT consensus* (2018).
//!
//! Each height decides one block, in rounds whose proposer rotates. A round has the steps propose,
//! prevote and precommit. A validator that sees a quorum prevote a block *locks* it and precommits
//! it, and a quorum of precommits decides. A locked validator prevotes no other block, unless a
//! quorum has prevoted that one in a later round.
//!
//! There is no view change. A proposer repeats the latest block that it has seen a quorum prevote,
//! its *valid value*. For that to be the latest of all, a failed round waits for a timeout even
//! when a quorum has voted.
//!
//! The paper assumes that gossip brings each message to all. Here a validator that is stuck asks,
//! and its peers relay the signed messages that they have. A height begins only when there is work.

mod message_log;

use protocol::{About, Case, Effects, Input, NodeId, Now, Protocol, Request, Setup};
use protocol::{Signed, View};
use serde::{Deserialize, Serialize};

use super::client::{Answer, Client, Service};
use super::ledger::Ledger;
use super::quorum::{one_correct, quorum, signers};
use super::timers::Stall;
use super::{FAMILY, broadcast_after_sync};
use message_log::{Block, Entry, MessageLog, Proposal, Round, Step, Vote, proposer};

const NO_VALID_VALUE: Case = Case {
    name: "no-valid-value",
    summary: "Each proposer makes a new block. Two of four validators are locked on a block that \
              was not decided, so no other block gets a quorum, in any round.",
    source: "planted: algorithm 1 without its valid value",
    breaks: "progress",
    recorded: include_str!("../../runs/tendermint/no-valid-value.run"),
    ..Case::BUG
};

/// The latest blocks that the viewer shows.
const SHOWN_BLOCKS: usize = 16;

pub(super) enum Tendermint {
    Validator(Box<Validator>),
    Client(Box<Client>),
}

pub(super) struct Validator {
    setup: Setup,
    /// The block of height h is at h - 1.
    decisions: Vec<Decision>,
    state: Height,
    /// Messages for the next height, from validators that have decided sooner.
    early: MessageLog,
    ledger: Ledger,
    stall: Stall,
}

/// The variables of algorithm 1 that each height resets.
#[derive(Default)]
struct Height {
    has_begun: bool,
    round: Round,
    step: Step,
    locked: Option<Polka>,
    valid: Option<Polka>,
    log: MessageLog,
    /// The rules that apply only "for the first time" in a round.
    awaits_prevotes: bool,
    awaits_precommits: bool,
}

/// A block that a quorum has prevoted in a round.
#[derive(Clone, Copy)]
struct Polka {
    round: Round,
    id: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Decision {
    block: Block,
    round: Round,
    precommits: Vec<Signed<Vote>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Message {
    Request(Request),
    Reply(Answer),
    Proposal(Signed<Proposal>),
    Prevote(Signed<Vote>),
    Precommit(Signed<Vote>),
    /// The sender is stuck.
    Status {
        height: u64,
        round: Round,
    },
    Relay(Vec<Entry>),
    Decisions(Vec<Decision>),
}

/// A validator records all that it sends and gets. Its lock and its step follow from its own votes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Record {
    Entry(Entry),
    Decision(Decision),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Timer {
    Resend,
    Stall,
    Propose,
    Prevote,
    Precommit,
}

type Out = Effects<Tendermint>;

impl Protocol for Tendermint {
    type Message = Message;
    type Record = Record;
    type Timer = Timer;
    const ABOUT: About = About {
        name: "tendermint",
        summary: "One block at a time, with locks and a proposer that rotates",
        source: "Buchman, Kwon and Milosevic 2018, The latest gossip on BFT consensus, algorithm 1",
        left_out: "voting power, changes of validators, evidence of double votes, signed requests, \
                   the application's check valid(v), trimming of blocks and journal",
        heartbeats: &["Stall"],
        cases: &[NO_VALID_VALUE],
        ..FAMILY
    };

    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Tendermint {
        if setup.me.is_client() {
            Tendermint::Client(Box::new(Client::new(setup, one_correct(setup))))
        } else {
            Tendermint::Validator(Box::new(Validator::start(setup, records, out)))
        }
    }

    fn handle(&mut self, _: Now, input: Input<Tendermint>, out: &mut Out) {
        match (self, input) {
            (Tendermint::Validator(validator), input) => validator.handle(input, out),
            (Tendermint::Client(client), Input::Request(request)) => client.call(request, out),
            (Tendermint::Client(client), Input::Timer(_)) => client.resend(out),
            (Tendermint::Client(client), Input::Message { from, message: Message::Reply(it) }) => {
                client.on_answer(from, it, out);
            }
            (Tendermint::Client(_), _) => {}
        }
    }

    fn view(&self) -> View {
        match self {
            Tendermint::Validator(validator) => validator.view(),
            Tendermint::Client(client) => client.view(),
        }
    }
}

impl Service for Tendermint {
    const RESEND: Timer = Timer::Resend;

    fn request(request: Request) -> Message {
        Message::Request(request)
    }

    fn answer(answer: Answer) -> Message {
        Message::Reply(answer)
    }
}

impl Validator {
    fn start(setup: &Setup, records: Vec<Record>, out: &mut Out) -> Validator {
        let (decisions, state, early, ledger, stall) = Default::default();
        let mut validator =
            Validator { setup: setup.clone(), decisions, state, early, ledger, stall };
        for record in records {
            match record {
                Record::Entry(entry) => drop(validator.insert(entry)),
                Record::Decision(decision) => validator.commit(decision, out),
            }
        }
        validator.resume(out);
        validator
    }

    /// Goes on after the last message that an earlier process has signed at this height.
    fn resume(&mut self, out: &mut Out) {
        let (state, quorum) = (&mut self.state, quorum(&self.setup));
        for entry in state.log.entries().filter(|entry| entry.signer() == self.setup.me) {
            (state.has_begun, state.round, state.step) = (true, entry.round(), entry.step());
            if let Entry::Vote(vote) = entry
                && let Vote { step: Step::Precommit, round, id: Some(id), .. } = *vote.value()
            {
                state.locked = Some(Polka { round, id });
            }
        }
        state.valid = (0..=state.round).rev().find_map(|round| {
            Some(Polka { round, id: state.log.backed(round, Step::Prevote, quorum)? })
        });
        if state.has_begun {
            self.schedule(Timer::Propose, out);
            self.stall.watch(&self.ledger, Timer::Stall, &self.setup, out);
        }
    }

    fn handle(&mut self, input: Input<Tendermint>, out: &mut Out) {
        match input {
            Input::Message { from, message } => self.on_message(from, message, out),
            Input::Timer(Timer::Propose) if self.state.step == Step::Propose => {
                self.vote(Step::Prevote, None, out);
            }
            Input::Timer(Timer::Prevote) if self.state.step == Step::Prevote => {
                self.vote(Step::Precommit, None, out);
            }
            Input::Timer(Timer::Precommit) => self.start_round(self.state.round + 1, out),
            Input::Timer(Timer::Stall) => self.on_stall(out),
            Input::EndOfBatch => {
                while self.apply_a_rule(out) {}
                if self.state.has_begun {
                    self.stall.watch(&self.ledger, Timer::Stall, &self.setup, out);
                }
            }
            _ => {}
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Request(request) => self.ledger.admit(request, out),
            Message::Reply(_) => {}
            Message::Proposal(proposal) => self.receive(Entry::Proposal(proposal), out),
            Message::Prevote(vote) | Message::Precommit(vote) => {
                self.receive(Entry::Vote(vote), out)
            }
            Message::Status { height, round } => self.on_status(from, height, round, out),
            Message::Relay(entries) => entries.into_iter().for_each(|it| self.receive(it, out)),
            Message::Decisions(decisions) => self.on_decisions(from, decisions, out),
        }
    }

    fn receive(&mut self, entry: Entry, out: &mut Out) {
        if self.insert(entry.clone()) && entry.signer() != self.setup.me {
            out.append(Record::Entry(entry));
        }
    }

    /// Returns whether the entry is new, and for this height or the next.
    fn insert(&mut self, entry: Entry) -> bool {
        match entry.height().checked_sub(self.height()) {
            _ if !entry.is_valid(&self.setup) => false,
            Some(0) => self.state.log.insert(entry),
            Some(1) => self.early.insert(entry),
            _ => false,
        }
    }

    fn height(&self) -> u64 {
        self.decisions.len() as u64 + 1
    }

    fn view(&self) -> View {
        let state = &self.state;
        let round_of = |polka: Option<Polka>| polka.map(|polka| polka.round);
        let latest = &self.decisions[self.decisions.len().saturating_sub(SHOWN_BLOCKS)..];
        let entry =
            |it: &Decision| self.ledger.entry(it.block.height, it.round, &it.block.requests);
        let is_proposer = proposer(&self.setup, self.height(), state.round) == self.setup.me;
        View::new(if is_proposer { "proposer" } else { "validator" })
            .field("height", self.height())
            .field("round", state.round)
            .field("step", format!("{:?}", state.step))
            .optional("locked round", round_of(state.locked))
            .optional("valid round", round_of(state.valid))
            .field("store", self.ledger.store())
            .log(latest.iter().map(entry))
    }
}

/// Algorithm 1.
impl Validator {
    /// Applies one of the "upon" rules, and returns false if none applies.
    fn apply_a_rule(&mut self, out: &mut Out) -> bool {
        self.upon_decision(out)
            || self.upon_work(out)
            || (self.state.has_begun
                && (self.upon_later_round(out)
                    || self.upon_proposal(out)
                    || self.upon_polka(out)
                    || self.upon_nil_polka(out)
                    || self.upon_any_quorum(out)))
    }

    fn upon_work(&mut self, out: &mut Out) -> bool {
        let has_work = !self.ledger.pending().is_empty() || !self.state.log.is_empty();
        let begins = has_work && !self.state.has_begun;
        if begins {
            self.start_round(0, out);
        }
        begins
    }

    fn start_round(&mut self, round: Round, out: &mut Out) {
        let state = &mut self.state;
        (state.has_begun, state.round, state.step) = (true, round, Step::Propose);
        (state.awaits_prevotes, state.awaits_precommits) = (false, false);
        out.cancel_timer(Timer::Prevote);
        out.cancel_timer(Timer::Precommit);
        self.schedule(Timer::Propose, out);
        let (height, me) = (self.height(), self.setup.me);
        if proposer(&self.setup, height, round) != me {
            return;
        }
        let valid = self.state.valid.filter(|_| !self.setup.has_bug(NO_VALID_VALUE.name));
        let block = match valid {
            Some(valid) => self.state.log.block(valid.id).expect("a polka has its block").clone(),
            None => {
                let pending = self.ledger.pending().iter().take(self.setup.timing.batch);
                Block { height, made_in: round, requests: pending.cloned().collect() }
            }
        };
        let proposal = out.sign(Proposal { round, block, valid_round: valid.map(|it| it.round) });
        out.append(Record::Entry(Entry::Proposal(proposal.clone())));
        broadcast_after_sync(self.setup.servers(), &Message::Proposal(proposal), out);
        if round > 0 {
            out.count("later rounds");
        }
    }

    /// A lock yields only to a block that a quorum has prevoted since.
    fn upon_proposal(&mut self, out: &mut Out) -> bool {
        let (state, quorum) = (&self.state, quorum(&self.setup));
        let is_justified = |(id, proposal): &(u64, &Proposal)| {
            let has_polka = |round| state.log.count(round, Step::Prevote, Some(*id)) >= quorum;
            proposal.valid_round.is_none_or(|round| round < state.round && has_polka(round))
        };
        let mut proposals =
            state.log.proposals(state.round).filter(|_| state.step == Step::Propose);
        let Some((id, proposal)) = proposals.find(is_justified) else { return false };
        let yields = |locked: Polka| locked.id == id || Some(locked.round) <= proposal.valid_round;
        let id = state.locked.is_none_or(yields).then_some(id);
        drop(proposals);
        self.vote(Step::Prevote, id, out);
        true
    }

    fn upon_polka(&mut self, out: &mut Out) -> bool {
        let (round, state) = (self.state.round, &mut self.state);
        let is_known = state.valid.is_some_and(|valid| valid.round == round);
        if state.step == Step::Propose || (is_known && state.step == Step::Precommit) {
            return false;
        }
        let Some(id) = state.log.backed(round, Step::Prevote, quorum(&self.setup)) else {
            return false;
        };
        state.valid = Some(Polka { round, id });
        if state.step == Step::Prevote {
            state.locked = state.valid;
            self.vote(Step::Precommit, Some(id), out);
        }
        true
    }

    fn upon_nil_polka(&mut self, out: &mut Out) -> bool {
        let state = &self.state;
        let applies = state.step == Step::Prevote
            && state.log.count(state.round, Step::Prevote, None) >= quorum(&self.setup);
        if applies {
            self.vote(Step::Precommit, None, out);
        }
        applies
    }

    /// A quorum has voted, but not alike. The other votes get a timeout to arrive.
    fn upon_any_quorum(&mut self, out: &mut Out) -> bool {
        let state = &mut self.state;
        let have_voted = |step| state.log.voters(state.round, step) >= quorum(&self.setup);
        if state.step == Step::Prevote && !state.awaits_prevotes && have_voted(Step::Prevote) {
            state.awaits_prevotes = true;
            self.schedule(Timer::Prevote, out);
        } else if !state.awaits_precommits && have_voted(Step::Precommit) {
            state.awaits_precommits = true;
            self.schedule(Timer::Precommit, out);
        } else {
            return false;
        }
        true
    }

    /// The precommits of any round decide.
    fn upon_decision(&mut self, out: &mut Out) -> bool {
        let (log, quorum) = (&self.state.log, quorum(&self.setup));
        let decided = |round| Some((round, log.backed(round, Step::Precommit, quorum)?));
        let Some((round, id)) = log.rounds().find_map(decided) else { return false };
        let precommits = log.votes(round, Step::Precommit).filter(|it| it.value().id == Some(id));
        let block = log.block(id).expect("it was proposed").clone();
        let decision = Decision { block, round, precommits: precommits.cloned().collect() };
        self.decide(decision, out);
        true
    }

    /// Of f + 1 validators in a later round one is correct.
    fn upon_later_round(&mut self, out: &mut Out) -> bool {
        let log = &self.state.log;
        let later = log.rounds().rev().take_while(|round| *round > self.state.round);
        let joined = { later }.find(|round| log.senders(*round) >= one_correct(&self.setup));
        joined.map(|round| self.start_round(round, out)).is_some()
    }

    fn vote(&mut self, step: Step, id: Option<u64>, out: &mut Out) {
        assert!(step > self.state.step, "a validator votes once in a step");
        self.state.step = step;
        let vote = out.sign(Vote { step, height: self.height(), round: self.state.round, id });
        out.append(Record::Entry(Entry::Vote(vote.clone())));
        let kind = if step == Step::Prevote { Message::Prevote } else { Message::Precommit };
        broadcast_after_sync(self.setup.servers(), &kind(vote), out);
    }

    /// Timeouts grow with the round, so that they come to exceed any delay.
    fn schedule(&self, timer: Timer, out: &mut Out) {
        let quarters = if matches!(timer, Timer::Propose) { 4 } else { 1 };
        out.set_timer(timer, self.setup.timing.timeout / 4 * (quarters + self.state.round as u32));
    }

    fn decide(&mut self, decision: Decision, out: &mut Out) {
        out.append(Record::Decision(decision.clone()));
        for timer in [Timer::Propose, Timer::Prevote, Timer::Precommit] {
            out.cancel_timer(timer);
        }
        self.commit(decision, out);
    }

    fn commit(&mut self, decision: Decision, out: &mut Out) {
        assert_eq!(decision.block.height, self.height());
        self.ledger.execute(&decision.block.requests, out);
        self.decisions.push(decision);
        self.state = Height { log: std::mem::take(&mut self.early), ..Height::default() };
    }
}

/// What stands in for gossip.
impl Validator {
    fn on_stall(&mut self, out: &mut Out) {
        if self.stall.expire(&self.ledger) && self.state.has_begun {
            out.broadcast(self.setup.peers(), self.status());
            self.ledger.relay(proposer(&self.setup, self.height(), self.state.round), out);
        }
    }

    fn status(&self) -> Message {
        Message::Status { height: self.height(), round: self.state.round }
    }

    fn on_status(&mut self, from: NodeId, height: u64, round: Round, out: &mut Out) {
        if height > self.height() {
            out.send(from, self.status());
        } else if height < self.height() {
            let missed = self.decisions.iter().skip(height.saturating_sub(1) as usize);
            let decisions = missed.take(self.setup.timing.batch).cloned().collect();
            out.send_after_sync(from, Message::Decisions(decisions));
        } else if self.state.has_begun {
            // An earlier round matters only if it has a block that may be proposed again.
            let (log, quorum) = (&self.state.log, quorum(&self.setup));
            let matters =
                |it: &Round| *it >= round || log.backed(*it, Step::Prevote, quorum).is_some();
            let entries = log.rounds().filter(matters).flat_map(|it| log.entries_of(it));
            out.send_after_sync(from, Message::Relay(entries.collect()));
        } else {
            self.start_round(0, out);
        }
    }

    fn on_decisions(&mut self, from: NodeId, decisions: Vec<Decision>, out: &mut Out) {
        let (before, is_full) = (self.height(), decisions.len() == self.setup.timing.batch);
        for decision in decisions.into_iter().filter(|it| it.block.height >= before) {
            let (height, round, id) = (self.height(), decision.round, Some(decision.block.id()));
            let precommit = Vote { step: Step::Precommit, height, round, id };
            if signers(&decision.precommits, &precommit).len() >= quorum(&self.setup) {
                self.decide(decision, out);
            }
        }
        if is_full && self.height() > before {
            out.send(from, self.status());
        }
    }
}
