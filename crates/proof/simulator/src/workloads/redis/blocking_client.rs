//! Blocking clients: they push jobs, and wait for them at the leader as a node does for `BLPOP`.
//! Some leave, and some are dismissed like those of a node that is down.
//!
//! Every job is taken once or still there, whatever became of the client that it was handed to. No
//! job stays in the list while a client waits, and clients are served in the order of their
//! arrival.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::workloads::redis::RedisJudge;
use crate::workloads::redis::command_client::check_sound;
use bytes::Bytes;
use clocks::GroupId;
use cluster::Command;
use determinism::{Instant, MILLISECOND, Rng};
use redis_commands::{Answer, Call, Ending, Program, Standing, Surroundings, Ticket};
use std::collections::{BTreeMap, BTreeSet};
use structures::{Outcome, Reader};

const JOBS: &str = "jobs";

type Checked = Result<(), Violation>;

/// What was acknowledged of a group's jobs.
#[derive(Default)]
pub(crate) struct BlockingJudge {
    pushed: BTreeSet<Bytes>,
    taken: BTreeSet<Bytes>,
    /// Requests that may have taken a job, and whose outcome is not known.
    open: usize,
    /// All tickets that may be registered.
    tickets: BTreeSet<Ticket>,
    /// When those were registered whose every request was answered.
    arrivals: BTreeMap<Ticket, Span>,
}

pub(crate) struct BlockingClient {
    rng: Rng,
    group: Option<GroupId>,
    /// Its current or next ticket.
    ticket: Ticket,
    is_registered: bool,
    /// It does not know what became of its last call.
    is_unsure: bool,
    asked: Asked,
}

enum Asked {
    Nothing,
    /// With a pop in the same program, if the flag is set.
    Push(Bytes, bool),
    Wait,
    Leave,
}

fn call(words: &[&str]) -> Call {
    Call { database: 0, arguments: words.iter().map(|word| word.to_string().into()).collect() }
}

/// The job in the answer to a pop.
fn job_in(answer: &Answer) -> Option<&Bytes> {
    match answer {
        Answer::Text(job) => Some(job),
        Answer::List(key_and_job) => job_in(key_and_job.last()?),
        _ => None,
    }
}

impl BlockingJudge {
    fn take(&mut self, answer: &Answer) -> Checked {
        match job_in(answer) {
            Some(job) if !self.taken.insert(job.clone()) => Err(Violation {
                invariant: "a queue gives each element once",
                detail: format!("{job:?} was taken twice"),
            }),
            _ => Ok(()),
        }
    }

    /// Checks the order in which a member has served clients. Returns the jobs that it has.
    fn look(&self, state: &State, group: GroupId) -> Result<BTreeSet<Bytes>, Violation> {
        let reader = Reader::open(&state.0, group).expect("memory does not fail");
        let all = [call(&["lrange", JOBS, "0", "-1"])];
        let read = redis_commands::read(&reader, &all, &Surroundings::default());
        let Ok(Ending::Done(answers)) = read else { panic!("there is little to read") };
        let [Answer::List(listed)] = &answers[..] else { panic!("a range is a list") };
        let mut jobs: BTreeSet<Bytes> = listed.iter().filter_map(job_in).cloned().collect();
        let (mut waiting, mut served) = (Vec::new(), Vec::new());
        for ticket in &self.tickets {
            match ticket.standing(&reader).expect("memory does not fail") {
                Standing::Absent => {}
                Standing::Waiting => waiting.push(ticket),
                Standing::Served(answer) => {
                    jobs.extend(job_in(&answer).cloned());
                    served.extend(self.arrivals.get(ticket));
                }
            }
        }
        let is_skipped = |ticket: &Ticket| {
            let arrival = self.arrivals.get(ticket);
            arrival.is_some_and(|own| served.iter().any(|other: &&Span| own.answered < other.asked))
        };
        match waiting.into_iter().find(|ticket| !listed.is_empty() || is_skipped(ticket)) {
            Some(ticket) => Err(Violation {
                invariant: "blocked clients are served first and in order",
                detail: format!("{group}: {ticket:?} waits, and the list has {listed:?}"),
            }),
            None => Ok(jobs),
        }
    }

    pub(crate) fn check_final(&self, state: &State, group: GroupId) -> Checked {
        let there = self.look(state, group)?;
        if let Some(job) = there.intersection(&self.taken).next() {
            let detail = format!("{group}: {job:?} was taken, and is still there");
            return Err(Violation { invariant: "a queue gives each element once", detail });
        }
        let gone = self.pushed.difference(&self.taken).filter(|job| !there.contains(*job)).count();
        if gone <= self.open {
            return Ok(());
        }
        let detail = format!("{group}: {gone} are gone, and {} may have been taken", self.open);
        Err(Violation { invariant: "a blocked client's element is not lost", detail })
    }
}

impl BlockingClient {
    pub(crate) fn new(number: u64, rng: Rng) -> BlockingClient {
        let (ticket, asked) = (Ticket { owner: number, number: 0 }, Asked::Nothing);
        BlockingClient { rng, group: None, ticket, is_registered: false, is_unsure: false, asked }
    }

    fn choose(&mut self, judge: &mut BlockingJudge) -> (Asked, Vec<Call>) {
        if self.is_unsure {
            judge.arrivals.remove(&self.ticket);
            return (Asked::Leave, vec![Ticket::dismiss(self.ticket.owner)]);
        }
        match (self.is_registered, self.rng.between(0, 9)) {
            (_, 0 | 1) => (Asked::Nothing, Vec::new()),
            (true, 2 | 3) => (Asked::Leave, vec![self.ticket.leave()]),
            (true, 4) => (Asked::Leave, vec![Ticket::dismiss(self.ticket.owner)]),
            (false, choice @ 2..=4) => {
                self.ticket.number += 1;
                let job = format!("{}.{}", self.ticket.owner, self.ticket.number);
                let mut calls = vec![call(&["rpush", JOBS, &job])];
                calls.extend((choice == 2).then(|| call(&["lpop", JOBS])));
                judge.open += calls.len() - 1;
                (Asked::Push(job.into(), choice == 2), calls)
            }
            _ => {
                judge.open += 1;
                judge.tickets.insert(self.ticket);
                (Asked::Wait, vec![self.ticket.wait(&call(&["blpop", JOBS, "0"]))])
            }
        }
    }

    /// Without answers, the request had no effect.
    fn on_answers(&mut self, answers: &[Answer], span: Span, judge: &mut BlockingJudge) -> Checked {
        check_sound(answers)?;
        match (std::mem::replace(&mut self.asked, Asked::Nothing), answers.first()) {
            (Asked::Push(job, pops), first) => {
                judge.open -= usize::from(pops);
                judge.pushed.extend(matches!(first, Some(Answer::Integer(_))).then_some(job));
                answers.get(1).map_or(Ok(()), |popped| judge.take(popped))?;
            }
            (Asked::Wait, first) => {
                (judge.open, self.is_unsure) = (judge.open - 1, false);
                if first.is_some_and(Answer::is_null) {
                    self.is_registered = true;
                    judge.arrivals.entry(self.ticket).or_insert(span);
                } else if let Some(popped @ Answer::List(_)) = first {
                    judge.take(popped)?;
                    self.next_ticket(judge);
                }
            }
            (Asked::Leave, Some(Answer::Integer(_))) => self.next_ticket(judge),
            // Below the feature level, no ticket was registered.
            (Asked::Leave, Some(Answer::Error(_))) if !self.is_registered => {
                self.next_ticket(judge)
            }
            (Asked::Leave | Asked::Nothing, _) => {}
        }
        Ok(())
    }

    fn next_ticket(&mut self, judge: &mut BlockingJudge) {
        // A request whose outcome was unknown may still register it.
        if judge.arrivals.remove(&self.ticket).is_some() {
            judge.tickets.remove(&self.ticket);
        }
        self.ticket.number += 1;
        (self.is_registered, self.is_unsure) = (false, false);
    }
}

impl Client for BlockingClient {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        let Some(group) = self.group else {
            let command = Command::FoundGroup { kind: structures::CODE, wanted: 1, since: 3 };
            let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
            return Request { group, caller: None, action };
        };
        let judge = &mut judges.of::<RedisJudge>().groups.entry(group).or_default().blocking;
        let (asked, calls) = self.choose(judge);
        let takes_space = matches!(asked, Asked::Push(..));
        (self.is_unsure, self.asked) = (matches!(asked, Asked::Wait | Asked::Leave), asked);
        let request = structures::Request { takes_space, body: Program::encode(0, &[], &calls) };
        let action =
            if calls.is_empty() { Action::LookAfter } else { Action::Propose(request.into()) };
        Request { group, caller: None, action }
    }

    fn on_response(&mut self, response: Response, span: Span, judges: &mut Judges) -> Checked {
        if let Response::Answered(_, answer) = &response
            && let Some(cluster::Outcome::Groups(groups)) = answer.open()
        {
            self.group = groups.first().map(|group| group.id);
        }
        let Some(group) = self.group else { return Ok(()) };
        let judge = &mut judges.of::<RedisJudge>().groups.entry(group).or_default().blocking;
        match response {
            Response::Looked(_, state) => judge.look(&state, group).map(drop),
            Response::Answered(_, answer) => match answer.open::<Outcome>() {
                Some(Outcome::Done(ending)) => match Ending::decode(ending.clone()) {
                    Ok(Ending::Done(answers)) => self.on_answers(&answers, span, judge),
                    _ => self.on_answers(&[], span, judge),
                },
                Some(Outcome::Lost) => self.on_answers(&[], span, judge),
                None => Ok(()),
            },
            Response::Undone => self.on_answers(&[], span, judge),
            _ => Ok(()),
        }
    }

    /// Its group is not in the backup.
    fn on_restored(&mut self) {
        self.ticket.number += 1;
        (self.group, self.asked) = (None, Asked::Nothing);
        (self.is_registered, self.is_unsure) = (false, false);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(30 * MILLISECOND)
    }
}
