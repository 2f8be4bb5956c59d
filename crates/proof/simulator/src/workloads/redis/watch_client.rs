//! Watch clients: clients of Redis that raise a counter by optimistic locking (`WATCH`). Others
//! raise the same counter in scripts.
//!
//! The counter is judged by the rules of a tally (`checkers::tally`): no increment is lost.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::redis::command_client::check_sound;
use crate::workloads::redis::{RedisJudge, is_rejected};
use crate::workloads::tallies::tally_violation;
use bytes::Bytes;
use clocks::GroupId;
use cluster::Command;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use redis_commands::{Answer, Call, Ending, Program, Surroundings, Watched};
use structures::{Outcome, Reader};

const COUNTER: &str = "watched";
const SCRIPTS: Chance = Chance::percent(30);
const SCRIPT: &str = "local sum = (redis.call('get', KEYS[1]) or 0) + ARGV[1]
    redis.call('set', KEYS[1], sum)
    return sum";

pub(crate) struct WatchClient {
    rng: Rng,
    group: Option<GroupId>,
    /// What was acknowledged when it asked.
    known: u64,
    amount: u64,
    /// What it has read, and relies on.
    read: Option<(u64, Vec<Watched>)>,
    /// What it read before it asked for more. `None` if it asked by a script.
    before: Option<u64>,
}

impl WatchClient {
    pub(crate) fn new(rng: Rng) -> WatchClient {
        WatchClient { rng, group: None, known: 0, amount: 0, read: None, before: None }
    }

    fn on_ending(&mut self, ending: &Ending, judges: &mut Judges, group: GroupId) -> Checked {
        if let Ending::Done(answers) = ending {
            check_sound(answers)?;
        }
        let sum = match (self.before, ending) {
            (_, Ending::Done(answers)) if answers.iter().any(is_rejected) => return Ok(()),
            (Some(before), Ending::Done(_)) => before + self.amount,
            (None, Ending::Done(answers)) => {
                let [Answer::Integer(sum)] = answers[..] else {
                    let detail = format!("{group}: a script answers {answers:?}");
                    return Err(Violation { invariant: "a script runs whole", detail });
                };
                sum.unsigned_abs()
            }
            (_, Ending::Changed) => {
                judges.marks.reach(Mark::WatchedKeyChanged);
                return Ok(());
            }
            (_, Ending::Unsure | Ending::TooLarge) => return Ok(()),
        };
        let tally = &mut judges.of::<RedisJudge>().groups.entry(group).or_default().watched;
        tally_violation(group, tally.counted(self.known, sum - self.amount, sum))
    }
}

type Checked = Result<(), Violation>;

fn call(arguments: &[&str]) -> Call {
    let arguments = arguments.iter().map(|word| Bytes::copy_from_slice(word.as_bytes()));
    Call { database: 0, arguments: arguments.collect() }
}

/// What a member has counted.
pub(crate) fn sum(state: &State, group: GroupId) -> u64 {
    let reader = Reader::open(&state.0, group).expect("memory does not fail");
    let read = redis_commands::read(&reader, &[call(&["get", COUNTER])], &Surroundings::default());
    match read.expect("memory does not fail") {
        Ending::Done(answers) => match &answers[..] {
            [Answer::Text(sum)] => {
                std::str::from_utf8(sum).ok().and_then(|sum| sum.parse().ok()).expect("a number")
            }
            _ => 0,
        },
        other => panic!("there is little to read: {other:?}"),
    }
}

impl Client for WatchClient {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        let Some(group) = self.group else {
            let command = Command::FoundGroup { kind: structures::CODE, wanted: 1, since: 3 };
            let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
            return Request { group, caller: None, action };
        };
        self.known = judges.of::<RedisJudge>().groups.entry(group).or_default().watched.known();
        let read = self.read.take();
        self.before = read.as_ref().map(|(before, _)| *before);
        if read.is_none() && !self.rng.chance(SCRIPTS) {
            return Request { group, caller: None, action: Action::LookAfter };
        }
        self.amount = self.rng.between(1, 9);
        let amount = self.amount.to_string();
        let (watched, change) = match read {
            Some((before, watched)) => {
                (watched, call(&["set", COUNTER, &(before + self.amount).to_string()]))
            }
            None => (Vec::new(), call(&["eval", SCRIPT, "1", COUNTER, &amount])),
        };
        let request = structures::Request {
            takes_space: true,
            body: Program::encode(0, &watched, &[change]),
        };
        Request { group, caller: None, action: Action::Propose(request.into()) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let (group, answer) = match response {
            Response::Answered(group, answer) => (group, answer),
            Response::Looked(group, state) => {
                let reader = Reader::open(&state.0, group).expect("memory does not fail");
                let keys = [Bytes::from_static(COUNTER.as_bytes())];
                let watched =
                    redis_commands::stamps(&reader, 0, &keys).expect("memory does not fail");
                let found = sum(&state, group);
                self.read = Some((found, watched));
                let tally = &mut judges.of::<RedisJudge>().groups.entry(group).or_default().watched;
                return tally_violation(group, tally.read(self.known, found));
            }
            _ => return Ok(()),
        };
        if let Some(cluster::Outcome::Groups(groups)) = answer.open() {
            self.group = groups.first().map(|group| group.id);
        }
        match answer.open::<Outcome>() {
            Some(Outcome::Done(ending)) => match Ending::decode(ending.clone()) {
                Ok(ending) => self.on_ending(&ending, judges, group),
                Err(_) => Ok(()),
            },
            Some(Outcome::Lost) | None => Ok(()),
        }
    }

    /// Its group is not in the backup.
    fn on_restored(&mut self) {
        (self.group, self.read) = (None, None);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(30 * MILLISECOND)
    }
}
