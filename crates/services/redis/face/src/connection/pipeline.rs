//! Request Pipeline: what a client sends without waiting shares one entry of the log.
//!
//! Requests are gathered as *parts*. All parts from one write to the last one travel to the leader
//! as one program, with the reads between them. Earlier and later reads stay at this node.
//!
//! Invariants: no part is answered before its program is applied, so no answer shows a write that
//! is not durable. A transaction is one part. If a program has done nothing, because it is too
//! large or writes are rejected, its parts run one by one.
//!
//! Not here: what the leader makes of such a program (`redis_commands`).

use super::{Connection, Ended, Run};
use crate::available::group::has_moved;
use crate::limits::JOINED_READS_MAX;
use crate::monitoring::call_spans;
use crate::slots::unserved;
use crate::structure_group::{Failed, wall_ms};
use crate::tracking::Together;
use crate::transaction::Queued;
use bytes::{Buf, Bytes};
use mutants::{Bug, planted};
use redis_commands::limits::PIPELINES_FEATURE_LEVEL;
use redis_commands::{
    Access, Answer, BROKEN, Call, END_OF_TRANSACTION, Ending, ProgramWriter, START_OF_PIPELINE,
    START_OF_TRANSACTION,
};
use redis_slot_tasks::{Served, Unserved};
use replica::RequestError;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::LazyLock;
use tokio::time::Instant;

/// Commands on the connection that neither need nor change what earlier requests answer.
const INDEPENDENT: [&str; 5] = ["multi", "discard", "ping", "echo", "select"];

static MARKS: LazyLock<[Call; 3]> = LazyLock::new(|| {
    [&START_OF_PIPELINE, &START_OF_TRANSACTION, &END_OF_TRANSACTION]
        .map(|mark| Call { database: 0, arguments: vec![mark.name.into()] })
});

/// Requests that are not answered yet. One batch of the request reader bounds them.
#[derive(Default)]
pub(super) struct Pipeline {
    pub(super) parts: VecDeque<Part>,
    /// The calls behind those parts.
    pub(super) run: Run,
}

pub(super) enum Part {
    Calls(Run),
    /// It has no watched keys, and all its commands are about keys.
    Transaction(Queued),
    /// It only waits for its turn.
    Answer(Answer),
}

/// What came of a part in a program.
pub(crate) struct Ran {
    pub(crate) begun: Instant,
    pub(crate) ending: Result<Ending, Failed>,
}

#[derive(PartialEq, Eq)]
enum Role {
    Writes,
    /// It joins a program that has writes before and after it.
    Follows,
    StaysApart,
}

impl Pipeline {
    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.run.calls.is_empty()
    }

    /// The next call begins another part.
    pub(super) fn end_run(&mut self) {
        if !self.run.calls.is_empty() {
            self.parts.push_back(Part::Calls(std::mem::take(&mut self.run)));
        }
    }

    pub(super) fn add(&mut self, part: Part) {
        self.end_run();
        self.parts.push_back(part);
    }
}

impl Part {
    /// Its calls in a program, between their marks.
    fn calls(&self) -> [&[Call]; 3] {
        match self {
            Part::Calls(run) => [&[], &run.calls, &[]],
            Part::Transaction(queued) if queued.takes_space => {
                [&MARKS[1..2], &queued.calls, &MARKS[2..]]
            }
            Part::Transaction(queued) => [&[], &queued.calls, &[]],
            Part::Answer(_) => [&[]; 3],
        }
    }

    fn length(&self) -> usize {
        self.calls().iter().map(|calls| calls.len()).sum()
    }

    fn takes_space(&self) -> bool {
        match self {
            Part::Calls(run) => run.has(|command| command.access == Access::Write),
            Part::Transaction(queued) => queued.takes_space,
            Part::Answer(_) => false,
        }
    }
}

impl Connection {
    /// Whether a command on the connection can run before earlier requests have.
    pub(super) fn is_independent(&self, name: &[u8]) -> bool {
        let is = |word: &&str| name.eq_ignore_ascii_case(word.as_bytes());
        match self.session.transaction.is_open() {
            true => !["exec", "reset"].iter().any(is),
            false => INDEPENDENT.iter().any(is),
        }
    }

    /// Ends the transaction if this is its EXEC, and it can be a part.
    pub(super) fn take_transaction(&mut self, arguments: &[Bytes]) -> Option<Part> {
        if !matches!(arguments, [name] if name.eq_ignore_ascii_case(b"exec")) {
            return None;
        }
        let calls = self.session.transaction.plain_calls()?;
        let is_apart = |call: &Call| is_config(call) || self.is_merged(call);
        if calls.iter().any(is_apart) || self.check_queued(calls).is_err() {
            return None;
        }
        self.session.transaction.end().ok().map(|(queued, _)| Part::Transaction(queued))
    }

    /// Runs and answers all parts, in their order.
    pub(super) async fn finish_parts(&mut self, parts: &mut VecDeque<Part>) -> Result<(), Ended> {
        let may_join = self.node.members().borrow().feature_level >= PIPELINES_FEATURE_LEVEL;
        loop {
            let joined = if may_join { self.joined_length(parts) } else { 0 };
            if joined > 1 {
                self.finish_joined(parts.drain(..joined).collect()).await?;
                continue;
            }
            let answer = match parts.pop_front() {
                Some(Part::Calls(mut run)) => {
                    self.finish_run(&mut run).await?;
                    continue;
                }
                Some(Part::Transaction(queued)) => self.execute_part(queued, None).await,
                Some(Part::Answer(answer)) => answer,
                None => return Ok(()),
            };
            self.put_and_send(answer).await?;
        }
    }

    /// How many of the first parts make a program that begins and ends with a write.
    fn joined_length(&self, parts: &VecDeque<Part>) -> usize {
        let mut length = 0;
        for (at, part) in parts.iter().enumerate() {
            match self.role_of(part) {
                Role::Writes => length = at + 1,
                Role::Follows if at > 0 => {}
                Role::Follows | Role::StaysApart => break,
            }
        }
        length
    }

    fn role_of(&self, part: &Part) -> Role {
        let [_, calls, _] = part.calls();
        let is_apart = |call: &Call| is_config(call) || self.is_merged(call) || self.is_wide(call);
        match calls.iter().all(Call::only_reads) {
            _ if calls.iter().any(is_apart) => Role::StaysApart,
            true if calls.len() > JOINED_READS_MAX => Role::StaysApart,
            true => Role::Follows,
            false => Role::Writes,
        }
    }

    async fn finish_joined(&mut self, parts: Vec<Part>) -> Result<(), Ended> {
        for part in &parts {
            let is_whole = matches!(part, Part::Transaction(_));
            self.note_reads(part.calls()[1], if is_whole { Together::Yes } else { Together::No });
        }
        self.ask_for_receivers(parts.iter().flat_map(|part| part.calls()[1]));
        let mut is_answered =
            planted(Bug::PipelineAnsweredEarly) && self.answer_early(&parts).await;
        let (begun, trace) = (Instant::now(), self.node.begin_trace(|| None));
        let served = trace.follow(pin!(self.run_joined(&parts))).await;
        let calls = parts.iter().map(|part| part.calls()[1].len()).sum();
        let first = &parts[0].calls()[1][0];
        trace.end(|| call_spans::of_pipeline(calls, first.index(), &served));
        self.note_if_slow("pipeline", first, begun.elapsed());
        let mut served = served.into_iter();
        for part in parts {
            let own = served.by_ref().take(part.length());
            match part {
                Part::Calls(run) => self.answer_calls(run, own.collect(), begun).await?,
                Part::Transaction(queued) => {
                    let ran = ran_transaction(&queued, own.collect(), begun);
                    let answer = self.execute_part(queued, ran).await;
                    self.put_and_send(answer).await?;
                }
                Part::Answer(answer) => self.put_and_send(answer).await?,
            }
            if std::mem::take(&mut is_answered) && self.out.starts_with(b"+OK\r\n") {
                self.out.advance(5);
            }
        }
        Ok(())
    }

    /// The planted bug: what SET answers is known beforehand.
    async fn answer_early(&mut self, parts: &[Part]) -> bool {
        if !matches!(&parts[0], Part::Calls(run) if run.commands[0].name == "set") {
            return false;
        }
        self.put(&Answer::OK);
        self.flush().await.is_ok()
    }

    /// What came of each call of the parts, with their marks.
    async fn run_joined(&self, parts: &[Part]) -> Vec<Served> {
        let takes_space = parts.iter().any(Part::takes_space);
        if self.shared.slots.is_some() {
            let mut calls = Vec::new();
            for part in parts {
                let queued = if let Part::Transaction(queued) = part { Some(queued) } else { None };
                calls.extend(Connection::slot_calls(part.calls().into_iter().flatten(), queued));
            }
            return self.run_pipeline_in_slots(&calls, takes_space).await;
        }
        let mut program = ProgramWriter::default();
        program.add(&MARKS[..1]);
        parts.iter().flat_map(Part::calls).for_each(|calls| program.add(calls));
        let (group, length) = (&self.shared.group, parts.iter().map(Part::length).sum());
        let program = self.with_origin(program.finish(wall_ms()));
        let ending = group.try_run(&self.node, takes_space, program).await;
        match ending
            .map(without_first_mark)
            .and_then(|ending| redis_slot_tasks::answers(ending, length))
        {
            Ok(answers) => answers.into_iter().map(Ok).collect(),
            Err(why) => vec![Err(why); length],
        }
    }

    /// Answers the calls of a part. Those that have not run do so now.
    async fn answer_calls(
        &mut self,
        run: Run,
        served: Vec<Served>,
        begun: Instant,
    ) -> Result<(), Ended> {
        for (mut run, answers) in by_outcome(run, served) {
            let database = run.calls[0].index();
            match ending_of(answers).filter(|ending| !has_moved(ending, database)) {
                Some(ending) => self.conclude(&mut run, begun..Instant::now(), ending).await?,
                None => self.finish_run(&mut run).await?,
            }
        }
        Ok(())
    }
}

/// Later writes must run under what it sets, and the face has a share in its work.
fn is_config(call: &Call) -> bool {
    call.arguments[0].eq_ignore_ascii_case(b"config")
}

/// The ending of a pipeline's program, for the calls behind its first one.
pub(crate) fn without_first_mark(ending: Ending) -> Ending {
    match ending {
        Ending::Done(mut answers) if answers.len() > 1 => match answers.remove(0) {
            // Nothing has happened, and only one of the parts is the cause.
            Answer::Error(why) if why == BROKEN => Ending::TooLarge,
            _ => Ending::Done(answers),
        },
        ending => ending,
    }
}

/// `None` if nothing has happened, so that the calls can run by themselves.
fn ending_of(answers: Result<Vec<Answer>, Unserved>) -> Option<Result<Ending, Failed>> {
    use RequestError::{Fenced, NoSpace, Overloaded, TooLarge};
    match answers {
        Ok(answers) => Some(Ok(Ending::Done(answers))),
        Err(Unserved::TooLarge | Unserved::Request(Fenced | NoSpace | Overloaded | TooLarge)) => {
            None
        }
        // Reads fail too: one that ran now might see a write that the client has sent after it.
        Err(why) => Some(Err(unserved(why))),
    }
}

fn ran_transaction(queued: &Queued, served: Vec<Served>, begun: Instant) -> Option<Ran> {
    let answers = served.into_iter().skip(usize::from(queued.takes_space)).collect();
    let ending = ending_of(answers)?.and_then(|ending| queued.without_marker(ending));
    Some(Ran { begun, ending })
}

/// Divides a part where the outcome changes: its calls may have gone to several groups.
fn by_outcome(run: Run, served: Vec<Served>) -> Vec<(Run, Result<Vec<Answer>, Unserved>)> {
    let mut pieces: Vec<(Run, Result<Vec<Answer>, Unserved>)> = Vec::new();
    let calls = run.calls.into_iter().zip(run.commands);
    for ((call, command), served) in calls.zip(served) {
        let failure = served.as_ref().err();
        if pieces.last().is_none_or(|(_, last)| last.as_ref().err() != failure) {
            let piece = Run { only_reads: run.only_reads, ..Run::default() };
            pieces.push((piece, failure.cloned().map_or(Ok(Vec::new()), Err)));
        }
        let (piece, answers) = pieces.last_mut().expect("there is one");
        piece.calls.push(call);
        piece.commands.push(command);
        if let (Ok(answers), Ok(answer)) = (answers, served) {
            answers.push(answer);
        }
    }
    pieces
}
