//! Structure clients: clients of Redis' commands. They raise two counters in one program, use a
//! list as a queue, and read all of it from any member.
//!
//! One counter is judged by the rules of a tally (`checkers::tally`), and the other one must always
//! be equal. The queue gives each element once, and has as many as it says.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::redis::blocking_client::BlockingJudge;
use crate::workloads::redis::{RedisJudge, is_rejected};
use crate::workloads::tallies::tally_violation;
use bytes::Bytes;
use checkers::tally::Tally;
use clocks::GroupId;
use cluster::Command;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use redis_commands::{Answer, BROKEN, Call, Ending, Program, Surroundings};
use std::collections::BTreeSet;
use structures::{Outcome, Reader};

/// The two counters.
const COUNTERS: [&str; 2] = ["one", "other"];
const QUEUE: &str = "queue";
const WHOLE: &str = "a program runs whole";
/// How often a client reads.
const READS: Chance = Chance::percent(30);
/// How often it uses the queue, and not a key that expires soon.
const QUEUES: Chance = Chance::percent(50);
/// The length of the queue from which it only takes.
const QUEUE_MAX: usize = 20;

/// What was acknowledged of a group.
#[derive(Default)]
pub(crate) struct StructureJudge {
    pub(crate) tally: Tally,
    /// The counter of `watch_client`.
    pub(crate) watched: Tally,
    pub(crate) blocking: BlockingJudge,
    /// Elements of the queue that were put there, and those that were taken.
    put: BTreeSet<Bytes>,
    taken: BTreeSet<Bytes>,
    /// Requests to take one whose outcome is not known.
    open: usize,
}

impl StructureJudge {
    /// What was put into the queue is there or was taken.
    pub(crate) fn check_queue(&self, seen: &Seen) -> Result<(), Violation> {
        let gone =
            |element: &&Bytes| !self.taken.contains(*element) && !seen.elements.contains(*element);
        let gone: Vec<&Bytes> = self.put.iter().filter(gone).collect();
        if gone.len() <= self.open {
            return Ok(());
        }
        let detail = format!("{gone:?} are gone, and only {} may have been taken", self.open);
        Err(Violation { invariant: "a queue keeps its elements", detail })
    }
}

pub(crate) struct CommandClient {
    rng: Rng,
    group: Option<GroupId>,
    /// What was acknowledged when it asked.
    known: u64,
    amount: u64,
    /// What it has put into the queue.
    pushed: u64,
    number: u64,
    /// The length of the queue when it last looked.
    queued: usize,
    asked: Option<Asked>,
    /// A key that only it sets, and until when the key must be there.
    lasting: Option<(String, Instant)>,
}

/// What a program does beside counting.
enum Asked {
    Push(Bytes),
    Pop,
    /// Sets a key for so many nanoseconds.
    Set(String, u64),
}

impl CommandClient {
    pub(crate) fn new(number: u64, rng: Rng) -> CommandClient {
        CommandClient {
            rng,
            group: None,
            known: 0,
            amount: 0,
            pushed: 0,
            number,
            queued: 0,
            asked: None,
            lasting: None,
        }
    }

    fn program(&mut self) -> structures::Request {
        let call = |arguments: &[&str]| Call {
            database: 0,
            arguments: arguments.iter().map(|argument| argument.to_string().into()).collect(),
        };
        self.amount = self.rng.between(1, 9);
        let amount = self.amount.to_string();
        let mut calls: Vec<Call> =
            COUNTERS.iter().map(|counter| call(&["incrby", counter, &amount])).collect();
        self.pushed += 1;
        let name = format!("{}.{}", self.number, self.pushed);
        self.asked = if !self.rng.chance(QUEUES) {
            let life = self.rng.between(1, 5_000);
            calls.push(call(&["set", &name, "x", "px", &life.to_string()]));
            Some(Asked::Set(name, life * MILLISECOND))
        } else if self.queued < QUEUE_MAX && self.rng.flip() {
            calls.push(call(&["rpush", QUEUE, &name]));
            Some(Asked::Push(name.into()))
        } else {
            calls.push(call(&["lpop", QUEUE]));
            Some(Asked::Pop)
        };
        structures::Request { takes_space: true, body: Program::encode(0, &[], &calls) }
    }
}

/// What a member has.
pub(crate) struct Seen {
    pub(crate) counters: [u64; 2],
    /// What the queue says of itself.
    length: usize,
    elements: Vec<Bytes>,
}

/// `key` is one more to look for. Returns whether it is there, too.
fn look_for(state: &State, group: GroupId, key: &str) -> (Seen, bool) {
    let reader = Reader::open(&state.0, group).expect("memory does not fail");
    let [one, other] = COUNTERS;
    let calls: [&[&str]; 5] = [
        &["get", one],
        &["get", other],
        &["llen", QUEUE],
        &["exists", key],
        &["lrange", QUEUE, "0", "-1"],
    ];
    let calls = calls.map(|words| {
        let arguments = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes()));
        Call { database: 0, arguments: arguments.collect() }
    });
    let read = redis_commands::read(&reader, &calls, &Surroundings::default())
        .expect("memory does not fail");
    let Ending::Done(answers) = read else { panic!("there is little to read") };
    let number = |answer: &Answer| match answer {
        Answer::Text(text) => std::str::from_utf8(text).ok()?.parse().ok(),
        Answer::Integer(number) => Some(number.unsigned_abs()),
        _ => None,
    };
    let [one, other, length, exists] = [0, 1, 2, 3].map(|at| number(&answers[at]).unwrap_or(0));
    let Answer::List(elements) = &answers[4] else { panic!("a range is a list") };
    let element = |answer: &Answer| match answer {
        Answer::Text(element) => element.clone(),
        other => panic!("an element is a text, not {other:?}"),
    };
    let elements = elements.iter().map(element).collect();
    (Seen { counters: [one, other], length: length as usize, elements }, exists > 0)
}

pub(crate) fn look(state: &State, group: GroupId) -> Seen {
    look_for(state, group, "").0
}

impl Seen {
    /// Programs run whole, and rely on nothing that was lost.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        let (length, elements) = (self.length, self.elements.len());
        if length != elements {
            let detail = format!("a list of {length} elements has {elements}");
            return Err(Violation { invariant: WHOLE, detail });
        }
        check_equal(self.counters)
    }
}

/// The leader survives its own mistakes, so they show in the answers only.
pub(crate) fn check_sound(answers: &[Answer]) -> Result<(), Violation> {
    let is_broken = |answer: &Answer| matches!(answer, Answer::Error(why) if why == BROKEN);
    match answers.iter().any(is_broken) {
        false => Ok(()),
        true => {
            let detail = "a program has panicked; the log of the run says where".to_owned();
            Err(Violation { invariant: "commands meet no mistakes of ours", detail })
        }
    }
}

fn check_equal([one, other]: [u64; 2]) -> Result<(), Violation> {
    if one == other {
        return Ok(());
    }
    let detail = format!("one counter is {one} and the other {other}");
    Err(Violation { invariant: WHOLE, detail })
}

impl Client for CommandClient {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        let Some(group) = self.group else {
            let command = Command::FoundGroup { kind: structures::CODE, wanted: 1, since: 3 };
            let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
            return Request { group, caller: None, action };
        };
        self.known = judges.of::<RedisJudge>().groups.entry(group).or_default().tally.known();
        let action = match self.rng.chance(READS) {
            true => Action::LookAfter,
            false => {
                let program = self.program();
                let is_pop = matches!(self.asked, Some(Asked::Pop));
                judges.of::<RedisJudge>().groups.entry(group).or_default().open +=
                    usize::from(is_pop);
                Action::Propose(program.into())
            }
        };
        Request { group, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let (group, answer) = match response {
            Response::Answered(group, answer) => (group, answer),
            Response::Looked(group, state) => {
                let (key, until) = self.lasting.clone().unwrap_or_default();
                let (seen, exists) = look_for(&state, group, &key);
                if !exists && span.answered < until {
                    let detail = format!("{key:?} is gone before its time");
                    return Err(Violation { invariant: "keys last as long as promised", detail });
                }
                seen.check()?;
                self.queued = seen.length;
                let tally = &mut judges.of::<RedisJudge>().groups.entry(group).or_default().tally;
                return tally_violation(group, tally.read(self.known, seen.counters[0]));
            }
            _ => return Ok(()),
        };
        if let Some(cluster::Outcome::Groups(groups)) = answer.open() {
            self.group = groups.first().map(|group| group.id);
        }
        match answer.open::<Outcome>() {
            Some(Outcome::Lost) => {
                judges.marks.reach(Mark::DecisionLost);
                let is_pop = matches!(self.asked.take(), Some(Asked::Pop));
                judges.of::<RedisJudge>().groups.entry(group).or_default().open -=
                    usize::from(is_pop);
            }
            Some(Outcome::Done(ending)) => {
                let Ok(Ending::Done(answers)) = Ending::decode(ending.clone()) else {
                    return Ok(());
                };
                check_sound(&answers)?;
                let [Answer::Integer(one), Answer::Integer(other), ..] = answers[..] else {
                    return Ok(());
                };
                let [one, other] = [one, other].map(i64::unsigned_abs);
                check_equal([one, other])?;
                let judge = judges.of::<RedisJudge>().groups.entry(group).or_default();
                tally_violation(group, judge.tally.counted(self.known, one - self.amount, one))?;
                match (self.asked.take(), answers.get(2)) {
                    (Some(Asked::Push(_) | Asked::Set(..)), Some(last)) if is_rejected(last) => {}
                    (Some(Asked::Push(element)), _) => drop(judge.put.insert(element)),
                    (Some(Asked::Set(key, life)), _) => {
                        // The leader's clock may be fast, and its time is counted in milliseconds.
                        let life = (life - life / 100).saturating_sub(2 * MILLISECOND);
                        self.lasting = Some((key, Instant(span.asked.0 + life)));
                    }
                    (Some(Asked::Pop), Some(taken)) => {
                        judge.open -= 1;
                        if let Answer::Text(taken) = taken
                            && !judge.taken.insert(taken.clone())
                        {
                            let detail = format!("{group}: {taken:?} was taken twice");
                            let invariant = "a queue gives each element once";
                            return Err(Violation { invariant, detail });
                        }
                    }
                    _ => {}
                }
            }
            None => {}
        }
        Ok(())
    }

    /// Its group is not in the backup.
    fn on_restored(&mut self) {
        (self.group, self.lasting) = (None, None);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(40 * MILLISECOND)
    }
}
