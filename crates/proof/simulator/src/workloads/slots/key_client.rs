//! Key clients: use registers, counters, hashes and expiring keys through the router.
//!
//! Registers are judged as a history, counters as tallies. Each increment also counts in a field of
//! its own, which shows at once if it runs twice.

use super::{TAGS, range_of};
use crate::client::{Action, Call, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::task_host::Lifetime;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::mark::Mark;
use crate::workloads::redis::is_rejected;
use bytes::Bytes;
use checkers::history::{History, Input, OperationId, Output};
use checkers::linearizability::{self, Verdict};
use checkers::tally::{self, Tally};
use clocks::GroupId;
use determinism::{Instant, MILLISECOND, Rng, SECOND};
use redis_commands::ranges::{self, Order, SlotCall, SlotProgram, Stamp};
use redis_commands::{Answer, Ending, Surroundings};
use redis_slot_tasks::{Router, Served, Unserved, catch_up, decide};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::Parcel;
use structures::Reader;
use tasks::Host;

/// Clients then move to fresh registers, so that unknown outcomes do not pile up.
const REGISTER_LIFETIME: u64 = 3 * SECOND;
const LEASE_MS: u64 = 400;
/// Clocks run fast by less than this.
const DRIFT_PERCENT: u64 = 5;

type Checked = Result<(), Violation>;

#[derive(Default)]
pub(super) struct KeyJudge {
    history: History,
    tallies: BTreeMap<&'static str, Tally>,
}

fn counted_once(tag: &str, checked: Result<(), tally::Violation>) -> Checked {
    checked.map_err(|violation| miscounted(format!("slot of {tag}: {violation}")))
}

fn miscounted(detail: String) -> Violation {
    Violation { invariant: "what is counted is counted once", detail }
}

impl KeyJudge {
    pub(super) fn check_history(&self) -> Checked {
        let detail = match linearizability::check(&self.history) {
            Verdict::Linearizable => return Ok(()),
            Verdict::Violation(violation) => violation.to_string(),
            Verdict::Unknown { why } => why,
        };
        Err(Violation { invariant: "operations are linearizable", detail })
    }

    /// `owner` opens the group that has a range in the end.
    pub(super) fn check_counters(&self, owner: impl Fn(u8) -> Reader) -> Checked {
        for (tag, tally) in &self.tallies {
            let get = [call(tag, "get counter")];
            let read = ranges::read(&owner(range_of(tag)), &get, &Surroundings::default());
            match read.expect("memory does not fail") {
                Ending::Done(answers) if let Some(sum) = number(&answers[0]) => {
                    counted_once(tag, tally.ended(sum))?;
                }
                other => {
                    return Err(miscounted(format!("the map's group for {tag} has {other:?}")));
                }
            }
        }
        Ok(())
    }
}

/// The second word is the key, which gets the tag.
fn call(tag: &str, words: &str) -> SlotCall {
    let word = |(at, word): (usize, &str)| match at {
        1 => key(tag, word),
        _ => Bytes::copy_from_slice(word.as_bytes()),
    };
    SlotCall::new(
        Some(ranges::slot(tag.as_bytes())),
        words.split(' ').enumerate().map(word).collect(),
    )
}

fn key(tag: &str, name: &str) -> Bytes {
    format!("{{{tag}}}{name}").into()
}

fn number(answer: &Answer) -> Option<u64> {
    match answer {
        Answer::Null => Some(0),
        Answer::Integer(number) => u64::try_from(*number).ok(),
        Answer::Text(text) => std::str::from_utf8(text).ok()?.parse().ok(),
        _ => None,
    }
}

/// What a client waits for.
enum Asked {
    Register(OperationId),
    /// `known` is the sum that was acknowledged when it asked.
    Increment {
        known: u64,
        amount: u64,
    },
    Watch {
        known: u64,
    },
    Exec {
        known: u64,
        before: u64,
        amount: u64,
    },
    Lease(String),
    /// Reads a key that was set with a deadline, by a request that left at this moment.
    Leased(Instant),
    /// Nothing is judged but the copies of the range.
    Churn,
}

pub(super) struct KeyClient {
    number: u64,
    rng: Rng,
    requests: u64,
    tag: &'static str,
    asked: Asked,
    /// The second half of what it does.
    next: Option<(Asked, Calls)>,
}

impl KeyClient {
    pub(super) fn new(number: u64, rng: Rng) -> KeyClient {
        KeyClient { number, rng, requests: 0, tag: TAGS[0], asked: Asked::Churn, next: None }
    }

    fn draw(&mut self, now: Instant, judge: &mut KeyJudge) -> (Asked, Vec<SlotCall>) {
        self.tag = self.rng.pick(&TAGS);
        self.requests += 1;
        let (tag, unique) = (self.tag, format!("{}.{}", self.number, self.requests));
        let (known, amount) =
            (judge.tallies.entry(tag).or_default().known(), self.rng.between(1, 9));
        let (register, second) = (format!("register{}", now.0 / REGISTER_LIFETIME), now.0 / SECOND);
        let mut begin = |input| {
            Asked::Register(judge.history.begin(self.number, &key(tag, &register), input, now.0))
        };
        let (asked, lines) = match self.rng.below(20) {
            0..3 => {
                let put = Input::Put { value: unique.clone().into() };
                (begin(put), format!("set {register} {unique}"))
            }
            3..9 => (begin(Input::Get), format!("get {register}")),
            9..14 => {
                let once = format!("hincrby once{second} {unique} 1\npexpire once{second} 3000");
                (Asked::Increment { known, amount }, format!("incrby counter {amount}\n{once}"))
            }
            14..17 => {
                let calls = vec![call(tag, "get counter"), Stamp::call(&key(tag, "counter"))];
                return (Asked::Watch { known }, calls);
            }
            17 => (
                Asked::Lease(format!("lease{unique}")),
                format!("set lease{unique} 1 px {LEASE_MS}"),
            ),
            _ => (Asked::Churn, self.churn(&unique)),
        };
        (asked, lines.lines().map(|line| call(tag, line)).collect())
    }

    /// Makes structures, gives their fields deadlines, and deletes them. The set is too large to be
    /// removed at once.
    fn churn(&mut self, unique: &str) -> String {
        match self.rng.below(4) {
            0 => format!("hset fields {unique} 1\nhpexpire fields 300 fields 1 {unique}"),
            1 => format!("zadd scores {} {unique}\nzremrangebyrank scores 0 -4", self.requests),
            2 => format!(
                "sadd members {}",
                ('a'..='r').map(String::from).collect::<Vec<_>>().join(" ")
            ),
            _ => "del members".to_owned(),
        }
    }

    fn on_answers(&mut self, answers: &[Answer], span: Span, judge: &mut KeyJudge) -> Checked {
        let tag = self.tag;
        let tally = judge.tallies.entry(tag).or_default();
        let wrong = || miscounted(format!("slot of {tag}: a client is answered {answers:?}"));
        match std::mem::replace(&mut self.asked, Asked::Churn) {
            _ if answers.iter().any(is_rejected) => {}
            _ if answers.iter().any(|answer| matches!(answer, Answer::Error(_))) => {
                return Err(wrong());
            }
            Asked::Register(id) => {
                let read = |value| Output::Get { value, mod_revision: None };
                let output = match &answers[0] {
                    Answer::Text(value) => read(Some(value.to_vec())),
                    Answer::Null => read(None),
                    _ => Output::Put,
                };
                judge.history.succeed(id, None, output, span.answered.0);
            }
            Asked::Increment { known, amount } => {
                let sum = number(&answers[0]).filter(|_| answers[1] == Answer::Integer(1));
                let sum = sum.filter(|sum| *sum >= amount).ok_or_else(wrong)?;
                counted_once(tag, tally.counted(known, sum - amount, sum))?;
            }
            Asked::Watch { known } => {
                let (before, amount) =
                    (number(&answers[0]).ok_or_else(wrong)?, self.rng.between(1, 9));
                counted_once(tag, tally.read(known, before))?;
                let watch = Stamp::of(&key(tag, "counter"), &answers[1]);
                let calls = vec![call(tag, &format!("set counter {}", before + amount))];
                let exec = Asked::Exec { known: tally.known(), before, amount };
                self.next = Some((exec, Calls { calls, watch: Some(watch.ok_or_else(wrong)?) }));
            }
            Asked::Exec { known, before, amount } => {
                counted_once(tag, tally.counted(known, before, before + amount))?;
            }
            Asked::Lease(name) => {
                let calls = vec![call(tag, &format!("get {name}"))];
                self.next = Some((Asked::Leased(span.asked), Calls { calls, watch: None }));
            }
            Asked::Leased(set) => {
                let lived_ms = (span.answered.0 - set.0) / MILLISECOND;
                if answers[0] == Answer::Null && lived_ms * 100 < LEASE_MS * (100 - DRIFT_PERCENT) {
                    let detail = format!("slot of {tag}: gone after {lived_ms} of {LEASE_MS} ms");
                    return Err(Violation { invariant: "no key expires early", detail });
                }
            }
            Asked::Churn => {}
        }
        Ok(())
    }
}

impl Client for KeyClient {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        let calls;
        (self.asked, calls) = self.next.take().unwrap_or_else(|| {
            let (asked, calls) = self.draw(now, judges.of());
            (asked, Calls { calls, watch: None })
        });
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action: Action::call(calls) }
    }

    fn on_response(&mut self, response: Response, span: Span, judges: &mut Judges) -> Checked {
        let Some(served) = response.returned::<Vec<Served>>() else { return Ok(()) };
        match served.into_iter().collect::<Result<Vec<Answer>, Unserved>>() {
            Ok(answers) => return self.on_answers(&answers, span, judges.of()),
            Err(Unserved::Changed) => judges.marks.reach(Mark::WatchedKeyChanged),
            Err(_) => {}
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        match self.next {
            Some((Asked::Leased(_), _)) => self.rng.below(LEASE_MS * MILLISECOND),
            _ => self.rng.exponential(25 * MILLISECOND),
        }
    }
}

/// Calls of one slot, which all write or all read.
struct Calls {
    calls: Vec<SlotCall>,
    watch: Option<Stamp>,
}

impl Call for Calls {
    fn max_wait(&self, timeout: u64) -> u64 {
        // It outlasts the pause of a process.
        timeout + 3 * SECOND
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let process = world.process(sent.slot);
        let (host, router) =
            (process.tasks.host(), Arc::clone(process.workloads.of::<Arc<Router>>()));
        world.begin_call(sent, Lifetime::OfClient, async move {
            let served = router.run(&*host, &self.calls, |group, calls| {
                let map =
                    router.known(&*host).expect("memory does not fail").expect("it was founded");
                let range = ranges::range_of(calls[0].slot.expect("all calls have keys"));
                assert!(map.place(range).repair().is_none(), "a call is sent during a repair");
                self.send(&*host, group, calls)
            });
            Response::Returned(Parcel::new(served.await))
        });
    }
}

impl Calls {
    async fn send(
        &self,
        host: &dyn Host,
        group: GroupId,
        calls: Vec<SlotCall>,
    ) -> Result<Ending, Unserved> {
        if calls[0].call.only_reads() {
            catch_up(host, group).await?;
            let reader = Reader::open(&host.engine(), group)?;
            return Ok(ranges::read(&reader, &calls, &Surroundings::default())?);
        }
        let watched = self.watch.iter().map(|stamp| stamp.watched.clone()).collect();
        let watched_since = self.watch.as_ref().map_or(0, |stamp| stamp.since);
        let program = SlotProgram { wall_ms: 0, watched, watched_since, calls };
        decide(host, group, true, Order::Run(program)).await
    }
}
