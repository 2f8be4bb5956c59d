//! The keeper's part in quorum calls: it runs the programs of clients between the two questions
//! to a quorum (`crdt_leaderless`).

use crate::refusals::{FULL, NO_COPY, NO_QUORUM, NOT_SETTLED};
use crate::{Done, Host, Keeper, Ran, Urgent};
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, NodeId};
use crdt_leaderless::{QuorumCalls, Scope, Vector};
use mutants::{Bug, planted};
use redis_commands::{ViewProgram, Viewed};
use std::collections::BTreeSet;
use std::time::Duration;
use store::{Shortage, StoreFailure};

/// How long a client waits for a quorum.
const QUORUM_WITHIN: Duration = Duration::from_secs(3);

pub(crate) struct Views<H: Host> {
    pub(crate) calls: QuorumCalls<Work<H>>,
    /// The change of the member table and the list of members with which a quorum has caught up.
    settled: Option<(LogIndex, u64)>,
    is_settling: bool,
}

impl<H: Host> Default for Views<H> {
    fn default() -> Views<H> {
        Views { calls: QuorumCalls::default(), settled: None, is_settling: false }
    }
}

pub(crate) enum Work<H: Host> {
    Run {
        program: Box<ViewProgram>,
        ran: Ran,
        done: Done<H>,
    },
    /// Gives a quorum all that a quorum has, after the members have changed.
    Settle(LogIndex, u64),
}

impl<H: Host> Keeper<H> {
    pub(crate) fn begin_view(&mut self, program: ViewProgram, scope: Scope, done: Done<H>) {
        if !self.merger.is_ready() {
            return H::reply(done, Err(NO_COPY.to_owned()));
        }
        let ran = Ran { answers: Vec::new(), rests_on: None };
        let until = self.host.now().after(QUORUM_WITHIN);
        let program = Box::new(program);
        self.views.calls.begin(Work::Run { program, ran, done }, scope, until);
    }

    /// Has a quorum catch up if the members have changed.
    pub(crate) fn settle_members(&mut self) {
        self.views.calls.ask_again();
        let current = (self.electorate.changed_at, self.electorate.number());
        if planted(Bug::Unsettled) {
            return self.host.settled(current.0, &self.electorate.voters);
        }
        if self.views.settled != Some(current)
            && !self.views.is_settling
            && !self.electorate.members.is_empty()
            && self.merger.is_ready()
        {
            self.views.is_settling = true;
            let until = self.host.now().after(QUORUM_WITHIN);
            self.views.calls.begin(Work::Settle(current.0, current.1), Scope::Cluster, until);
        }
    }

    /// Takes the answer to a question of a quorum call.
    pub(crate) fn told(
        &mut self,
        member: NodeId,
        round: u64,
        answer: Option<Bytes>,
    ) -> Result<(), StoreFailure> {
        if let Some(answer) = answer
            && self.engine.room_before(Shortage::Keys) > 0
        {
            self.hear(member, answer, round)?;
        }
        if let Some(round) = self.views.calls.round_for(member, &self.exchange) {
            self.repeated.push((member, round));
        }
        Ok(())
    }

    /// Runs the programs for which a quorum has answered.
    pub(crate) fn run_views(&mut self) -> Result<(), StoreFailure> {
        let is_whole = self.merger.is_whole();
        let may_run = |work: &Work<H>| match work {
            Work::Run { program, .. } => is_whole || !program.has_several_keys(),
            Work::Settle(..) => true,
        };
        let answered = self.views.calls.take_answered(&self.exchange, self.merger.seen(), may_run);
        for mut call in answered {
            let result = match &mut call.work {
                Work::Settle(..) => self.merger.seen().clone(),
                Work::Run { program, ran, .. } => {
                    if let Some(why) = self.refuses(program) {
                        if let Work::Run { done, .. } = call.work {
                            H::reply(done, Err(why));
                        }
                        continue;
                    }
                    let Viewed { answers, result, last } =
                        program.run(&mut self.merger, self.host.wall())?;
                    *ran = Ran { answers, rests_on: last.map(|dot| [dot].into_iter().collect()) };
                    result
                }
            };
            self.views.calls.settle(call, result);
        }
        Ok(())
    }

    fn refuses(&self, program: &ViewProgram) -> Option<String> {
        match program.frees_space() {
            true => (!self.may_delete()).then(|| FULL.to_owned()),
            false => self.growth_refusal(program.calls()),
        }
    }

    /// Answers the clients whose results a quorum has. Call it when all is synced.
    pub(crate) fn end_views(&mut self, now: Monotonic) {
        for work in self.views.calls.take_settled(&self.exchange) {
            match work {
                Work::Run { ran, done, .. } => H::reply(done, Ok(ran)),
                Work::Settle(changed_at, list) => {
                    self.views.is_settling = false;
                    let settled = (changed_at, list);
                    if settled == (self.electorate.changed_at, self.electorate.number()) {
                        self.views.settled = Some(settled);
                        self.host.settled(changed_at, &self.electorate.voters);
                    }
                }
            }
        }
        let (unanswered, unsettled) = self.views.calls.take_late(now);
        let late = unanswered.into_iter().map(|work| (work, NO_QUORUM));
        for (work, why) in late.chain(unsettled.into_iter().map(|work| (work, NOT_SETTLED))) {
            match work {
                Work::Run { done, .. } => H::reply(done, Err(why.to_owned())),
                Work::Settle(..) => self.views.is_settling = false,
            }
        }
    }

    /// Sends the questions of a round. `has` in them is synced by now.
    pub(crate) fn ask_at_once(&mut self, round: Option<(u64, BTreeSet<NodeId>)>) {
        let seen: &Vector = self.merger.seen();
        let (round, members) = round.unwrap_or_default();
        let new = members.into_iter().map(|member| (member, round, false));
        let repeated = self.repeated.drain(..).map(|(member, round)| (member, round, true));
        for (member, round, is_repeated) in new.chain(repeated) {
            let question = self.exchange.urgent_question(member, seen);
            self.host.ask(Urgent { member, round, question, is_repeated });
        }
    }
}
