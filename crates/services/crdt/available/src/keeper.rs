//! Keeper: the only writer of a member's copy of the available databases.
//!
//! Its host gives it all inputs that arrived during the last sync, and then ends the batch: their
//! changes are synced together.

use crate::members::Electorate;
use crate::quorum_calls::Views;
use crate::refusals::{FEW_MEMBERS, FULL, LEAVING, MENDING, NO_COPIES, NO_COPY, NO_SPACE};
use crate::{Done, Host, Input, Ran, Salvage};
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use crdt_leaderless::{Dot, Exchange, Question, Step, Vector};
use crdt_merging::limits::{COMPARED_AT_ONCE, LOG_BYTES_MAX};
use crdt_merging::{Merger, Start, SyncedBatch};
use mutants::{Bug, Threshold, planted};
use redis_commands::{Answer, AvailableProgram, Call};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, Shortage, StoreFailure};

/// Keys of a batch that are named to listeners.
const NAMED_MAX: usize = 10_000;
/// Bytes of programs in one batch. The last one may exceed it.
const TOGETHER_BYTES: usize = 64 << 20;
/// Room that must be left on the disk for deletions, so that the journal never fills it.
const DELETION_BYTES: u64 = 16 << 20;
/// After so long, no answer is on its way that another member has sent before.
const ANSWERS_OLD: Duration = Duration::from_secs(10);
/// How long a write waits for other members that must have it.
const COPIED_WITHIN: Duration = Duration::from_secs(10);

/// See [`Limits::resumed_within`]. The next tick ends the wait.
const RESUMED_WITHIN: Duration = Duration::from_millis(500);

/// Bounds of a keeper that its host can lower.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Bytes that the log keeps for members that are away.
    pub log_bytes: u64,
    /// Own elements that one batch compares with those of another member.
    pub compared_at_once: usize,
    /// How long writes wait after a start, until the others have told whether the member can go on
    /// in its last origin. `None`: it never does.
    pub resumed_within: Option<Duration>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            log_bytes: LOG_BYTES_MAX,
            compared_at_once: COMPARED_AT_ONCE,
            resumed_within: Some(RESUMED_WITHIN),
        }
    }
}

pub struct Keeper<H: Host> {
    pub(crate) host: H,
    pub(crate) member: NodeId,
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) salvage: Salvage,
    pub(crate) merger: Merger,
    pub(crate) exchange: Exchange,
    /// When this member last compared records with another one.
    compared: Monotonic,
    pub(crate) electorate: Electorate,
    pub(crate) views: Views<H>,
    /// Questions of quorum calls that are asked again.
    pub(crate) repeated: Vec<(NodeId, u64)>,
    /// Until then, this member takes no changes, since it is to be removed.
    pub(crate) leaving: Option<Monotonic>,
    pub(crate) handing_over: Vec<H::Reply<usize>>,
    running: VecDeque<(AvailableProgram, usize, Done<H>)>,
    /// Answers that other members' copies are missing for.
    waiting: Vec<Waiting<H>>,
    /// Clients that want to know how many other members have a change.
    counting: Vec<(Vector, usize, H::Reply<usize>)>,
    /// Members that wait for their next question.
    asking: Vec<(NodeId, H::Reply<Question>)>,
    /// The same, for members whose last answer was of no use. They wait for the next tick.
    held_back: Vec<(NodeId, H::Reply<Question>)>,
    /// Whether housekeeping goes on before the next tick.
    is_tidying: bool,
    /// Until then, it writes nothing while its origin is open.
    resumes_until: Monotonic,
}

struct Waiting<H: Host> {
    copies: usize,
    until: Monotonic,
    ran: Ran,
    done: Done<H>,
}

impl<H: Host> Keeper<H> {
    /// Opens the copy, to which all synced batches have been written, and merges what can be merged
    /// of the salvaged entries.
    ///
    /// # Errors
    /// The member must stop; so for all methods.
    pub fn open(
        host: H,
        engine: Arc<dyn Engine>,
        start: Start,
        mut salvage: Salvage,
        electorate: Electorate,
        limits: Limits,
    ) -> Result<Keeper<H>, StoreFailure> {
        let member = start.member;
        let start = Start { is_founder: start.is_founder && !salvage.is_copying, ..start };
        let mut merger = Merger::open(Arc::clone(&engine), start, host.expiry_now())?;
        merger.log_bytes_max = merger.log_bytes_max.min(limits.log_bytes);
        merger.compared_at_once = limits.compared_at_once;
        salvage.advanced = host.now();
        if limits.resumed_within.is_none() || salvage.has_damage() {
            merger.forgo_resumption();
        }
        let mut keeper = Keeper {
            compared: host.now(),
            resumes_until: host.now().after(limits.resumed_within.unwrap_or_default()),
            host,
            member,
            engine,
            salvage,
            merger,
            exchange: Exchange::default(),
            electorate: Electorate::default(),
            views: Views::default(),
            repeated: Vec::new(),
            leaving: None,
            handing_over: Vec::new(),
            running: VecDeque::new(),
            waiting: Vec::new(),
            counting: Vec::new(),
            asking: Vec::new(),
            held_back: Vec::new(),
            is_tidying: false,
        };
        keeper.note_members(electorate);
        if keeper.salvage.is_copying {
            keeper.host.allow_member_changes();
        }
        while keeper.merge_salvaged()? {
            keeper.turn()?;
        }
        Ok(keeper)
    }

    pub fn host(&mut self) -> &mut H {
        &mut self.host
    }

    /// Counts what is published.
    pub fn version(&self) -> u64 {
        self.merger.version()
    }

    /// What is merged here. Between batches, all of it is synced.
    pub fn seen(&self) -> &Vector {
        self.merger.seen()
    }

    /// Runs what was taken, syncs it, and answers. Returns whether there is more to do without a
    /// further input.
    pub fn end_batch(&mut self) -> Result<bool, StoreFailure> {
        let mut is_busy = self.may_delete() && self.merger.go_on()?;
        if std::mem::take(&mut self.is_tidying) && self.may_delete() {
            self.tidy()?;
            is_busy |= self.is_tidying;
        }
        self.turn()?;
        Ok(is_busy || !self.running.is_empty() && !self.waits_for_origin())
    }

    /// Adds an input to the batch.
    pub fn take(&mut self, input: Input<H>) -> Result<(), StoreFailure> {
        self.merger.pass_time(self.host.expiry_now());
        match input {
            Input::Run { program, copies, done } => {
                self.running.push_back((program, copies, done));
            }
            Input::Gossip { member, answer, next } => {
                let is_of_use = match answer {
                    Some(answer) => {
                        self.has_room(Shortage::Keys) && self.hear(member, answer, 0)?
                    }
                    None => true,
                };
                let asking = if is_of_use { &mut self.asking } else { &mut self.held_back };
                asking.push((member, next));
            }
            Input::View { program, scope, done } => match self.is_leaving(self.host.now()) {
                true => H::reply(done, Err(LEAVING.to_owned())),
                false => self.begin_view(program, scope, done),
            },
            Input::Told { member, round, answer } => self.told(member, round, answer)?,
            Input::Copies { changes, wanted, done } => self.counting.push((changes, wanted, done)),
            Input::Leave { leaves, done } => self.leave(leaves, done),
            Input::Tick => {
                self.asking.append(&mut self.held_back);
                self.settle_members();
                if self.may_delete() && !self.electorate.members.is_empty() {
                    self.tidy()?;
                }
            }
        }
        Ok(())
    }

    /// Whether writes wait until the member knows if it goes on in its last origin.
    fn waits_for_origin(&self) -> bool {
        self.merger.resumable_after().is_some() && self.host.now() < self.resumes_until
    }

    fn choose_origin(&mut self) {
        let is_member = self.electorate.members.contains(&self.member);
        if self.merger.resumable_after().is_none() || !is_member {
            return;
        }
        match (self.exchange.is_end_confirmed(), self.exchange.vectors()) {
            (Some(true), Some(others)) => self.merger.try_to_resume(&others),
            (Some(false), _) => self.merger.forgo_resumption(),
            _ => {}
        }
    }

    fn tidy(&mut self) -> Result<(), StoreFailure> {
        self.choose_origin();
        if self.waits_for_origin() {
            return Ok(());
        }
        let vectors = self.exchange.vectors();
        let settled = self.compared.after(ANSWERS_OLD);
        if let Some(others) = vectors.as_deref()
            && !self.merger.is_whole()
            && self.host.now() > settled
            && self.exchange.all_heard_after(settled)
        {
            self.merger.end_interrupted(others);
        }
        self.merger.archived = self.host.archived();
        let members = &self.electorate.members;
        self.is_tidying = self.merger.tidy(members, vectors.as_deref(), self.host.wall())?;
        Ok(())
    }

    fn has_room(&self, before: Shortage) -> bool {
        self.engine.room_before(before) > 0
    }

    pub(crate) fn may_delete(&self) -> bool {
        self.engine.can_flush(DELETION_BYTES)
    }

    /// Why a program cannot run now.
    fn refusal(&self, program: &AvailableProgram, copies: usize) -> Option<String> {
        if !self.merger.is_ready() {
            return Some(NO_COPY.to_owned());
        }
        if self.salvage.is_mending(&self.host) {
            return Some(MENDING.to_owned());
        }
        if self.is_leaving(self.host.now()) {
            return Some(LEAVING.to_owned());
        }
        if self.electorate.copies(copies) > self.electorate.members.len() {
            return Some(FEW_MEMBERS.to_owned());
        }
        match program.frees_space() {
            true => (!self.may_delete()).then(|| FULL.to_owned()),
            false => self.growth_refusal(program.calls()),
        }
    }

    /// Why calls that may add data cannot run now.
    pub(crate) fn growth_refusal(&self, calls: &[Call]) -> Option<String> {
        if !self.has_room(self.host.gives_way_at()) {
            return Some(NO_SPACE.to_owned());
        }
        let exceeded = calls.iter().find_map(|call| self.host.check_budgets(call.index()).err())?;
        Some(format!("OOM {exceeded}"))
    }

    /// Takes an answer. `round` is that of a quorum call, or 0. Returns false if it was of no use.
    pub(crate) fn hear(
        &mut self,
        member: NodeId,
        answer: Bytes,
        round: u64,
    ) -> Result<bool, StoreFailure> {
        let Ok(answer) = crdt_leaderless::Answer::decode(answer) else { return Ok(false) };
        let step = self.exchange.on_answer(member, answer, round, self.host.now());
        if matches!(step, Step::Compare { .. }) {
            self.compared = self.host.now();
        }
        let is_of_use = self.merger.take(member, step)?;
        if !is_of_use {
            let title = self.host.title_of(member);
            tracing::warn!("what node {title} has sent does not follow what is known: ask again");
            self.exchange.restart(member);
        }
        Ok(is_of_use)
    }

    /// Returns the programs that have ended, each with the copies that it needs.
    fn run_programs(&mut self) -> Result<Vec<(Ran, usize, Done<H>)>, StoreFailure> {
        self.choose_origin();
        if self.waits_for_origin() {
            return Ok(Vec::new());
        }
        self.run_views()?;
        let (mut done, mut bytes) = (Vec::new(), 0);
        for _ in 0..self.running.len() {
            if Threshold::SyncedProgramBytes.is_exceeded(bytes, TOGETHER_BYTES) {
                break;
            }
            let Some((mut program, copies, sender)) = self.running.pop_front() else { break };
            if let Some(why) = self.refusal(&program, copies) {
                H::reply(sender, Err(why));
                continue;
            }
            bytes += program.weight();
            match program.go_on(&mut self.merger, self.host.wall())? {
                Some((answers, last)) => done.push((self.ran(answers, last), copies, sender)),
                None => {
                    // It has removed a part of many elements.
                    bytes += Threshold::SyncedProgramBytes.of(TOGETHER_BYTES) / 4;
                    self.running.push_back((program, copies, sender));
                }
            }
        }
        Ok(done)
    }

    /// Runs the programs, syncs what has changed, and answers.
    fn turn(&mut self) -> Result<(), StoreFailure> {
        self.merger.pass_time(self.host.expiry_now());
        let round = self.views.calls.next_round();
        let mut done = self.run_programs()?;
        if planted(Bug::CountUnsynced) {
            for (ran, _, done) in done.extract_if(.., |(_, copies, _)| *copies == 1) {
                H::reply(done, Ok(ran));
            }
        }
        if let Some(batch) = self.merger.finish()? {
            let record = batch.encode();
            if planted(Bug::SendUnsynced) {
                self.publish(batch)?;
                self.host.sync(&record)?;
            } else {
                self.host.sync(&record)?;
                drop(record);
                self.publish(batch)?;
            }
        }
        let until = self.host.now().after(COPIED_WITHIN);
        for (ran, copies, done) in done {
            match ran.rests_on.is_some() && copies > 1 {
                true => self.waiting.push(Waiting { copies, until, ran, done }),
                false => H::reply(done, Ok(ran)),
            }
        }
        self.answer_copied();
        self.answer_handed_over();
        self.end_views(self.host.now());
        self.ask_at_once(round);
        let (seen, now) = (self.merger.seen(), self.host.now());
        let (later, ready): (Vec<_>, Vec<_>) =
            self.asking.drain(..).partition(|(member, _)| self.merger.is_comparing(*member));
        for (member, next) in ready {
            let end = self.merger.resumable_after();
            let of_end = end.and_then(|at| self.exchange.question_of_end(member, at, seen));
            H::reply(next, of_end.unwrap_or_else(|| self.exchange.question(member, seen, now)));
        }
        self.asking = later;
        Ok(())
    }

    fn publish(&mut self, batch: SyncedBatch) -> Result<(), StoreFailure> {
        let most = Threshold::NamedKeys.of(NAMED_MAX);
        let named = self.host.has_listeners().then(|| batch.changed_keys(&self.engine, most));
        let changes = named.transpose()?;
        Threshold::NamedKeys.crossed_if(matches!(changes, Some(None)));
        self.merger.publish(batch)?;
        self.host.published(self.merger.version(), changes)
    }

    /// A `DEL` that finds nothing may be the repetition of one that no other member has yet.
    fn ran(&self, answers: Vec<Answer>, last: Option<Dot>) -> Ran {
        let is_refused = answers.iter().all(|answer| matches!(answer, Answer::Error(_)));
        let rests_on = match last {
            Some(dot) => Some([dot].into_iter().collect()),
            None => (!is_refused).then(|| self.merger.seen().clone()),
        };
        Ran { answers, rests_on }
    }

    fn answer_copied(&mut self) {
        let now = self.host.now();
        for waiting in std::mem::take(&mut self.waiting) {
            let others = waiting.ran.rests_on.as_ref().map(|all| self.exchange.copies_of_all(all));
            if others.is_none_or(|others| 1 + others >= self.electorate.copies(waiting.copies)) {
                H::reply(waiting.done, Ok(waiting.ran));
            } else if waiting.until <= now {
                H::reply(waiting.done, Err(NO_COPIES.to_owned()));
            } else {
                self.waiting.push(waiting);
            }
        }
        for (changes, wanted, done) in std::mem::take(&mut self.counting) {
            let copies = self.exchange.copies_of_all(&changes);
            if copies >= wanted {
                H::reply(done, copies);
            } else if !H::has_left(&done) {
                self.counting.push((changes, wanted, done));
            }
        }
    }
}
