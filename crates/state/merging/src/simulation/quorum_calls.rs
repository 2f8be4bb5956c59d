//! Random schedules of calls through a quorum view, while members crash, join and leave. A checker
//! looks for an order that explains all answers.

use super::host::{Host, Late};
use super::judge::Broken;
use super::{Chance, key_name};
use crate::faults::{Fault, switch_on};
use crate::key_layout::{AHEAD, DECIDED, ELEMENTS, Kind, LAYOUT, SETTLED};
use crate::key_writes::{Action, Deadline, KeyWrite, Removal};
use crate::merger::Merger;
use bytes::Bytes;
use checkers::history::{History, Input, OperationId, Output};
use checkers::linearizability::{Verdict, check};
use clocks::{Monotonic, NodeId, WallTime};
use leaderless::{Dot, Question, QuorumCalls, Scope, Vector};
use std::collections::BTreeSet;
use std::time::Duration;

const REGISTER: &str = "register";
/// Members change it alone.
const COUNTER: &str = "counter";
const STEPS: usize = 250;
const FOREVER: Monotonic = Monotonic(u64::MAX);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Planted {
    /// A deletion leaves no mark.
    BareDelete,
    /// A quorum is one member. This is what a plain available database does.
    OneCopy,
    /// Members change before a quorum has caught up.
    Unsettled,
    /// Changes of a member that has left are merged when they arrive late.
    LateLeaver,
}

enum Work {
    Get(OperationId, Option<Bytes>),
    Set(OperationId, Bytes),
    Delete(OperationId, bool),
    /// Moves everything that a quorum has to a quorum, before the members change.
    Settle(usize),
}

struct Member {
    host: Host,
    calls: QuorumCalls<Work>,
    /// The list of members that it knows.
    list: usize,
    /// The members of that list.
    members: BTreeSet<NodeId>,
    /// It takes no more commands alone, since it is to leave.
    is_leaving: bool,
    has_left: bool,
}

struct World {
    chance: Chance,
    planted: Option<Planted>,
    members: Vec<Member>,
    /// Each list has one member more or less than the one before it.
    lists: Vec<BTreeSet<NodeId>>,
    is_settled: bool,
    /// Percentage of steps at which the members change.
    changes: u64,
    leaving: Option<usize>,
    /// Answers on their way, with the rounds that they are for.
    late: Vec<(u64, Late)>,
    /// Answers that arrive when all is over.
    very_late: Vec<(u64, Late)>,
    cut: Option<usize>,
    millis: u64,
    history: History,
    /// Increments that their members have synced.
    acknowledged: BTreeSet<Dot>,
}

fn write(merger: &mut Merger, key: &str, action: Action) {
    let (key, elements) = (key_name(key), vec![(Kind::Text, Bytes::new(), action)]);
    let write = KeyWrite { key, elements, deadline: Deadline::Ended };
    merger.write_key(write).expect("memory works");
}

fn read(merger: &mut Merger) -> Option<Bytes> {
    let value = merger.keys().element(&key_name(REGISTER), Kind::Text, b"");
    value.expect("memory works")
}

fn index(member: NodeId) -> usize {
    member.0 as usize - 1
}

impl World {
    fn new(seed: u64, planted: Option<Planted>) -> World {
        let first: BTreeSet<NodeId> = [1, 2, 3].map(NodeId).into();
        let mut chance = Chance(seed);
        let changes = *chance.pick(&[1, 10, 40]);
        let mut world = World {
            chance,
            changes,
            planted,
            members: Vec::new(),
            lists: vec![first.clone()],
            is_settled: false,
            leaving: None,
            late: Vec::new(),
            very_late: Vec::new(),
            cut: None,
            millis: 0,
            history: History::new(),
            acknowledged: BTreeSet::new(),
        };
        first.iter().for_each(|member| world.join(*member, true));
        world
    }

    fn join(&mut self, member: NodeId, is_founder: bool) {
        let host = Host::new(member, is_founder, self.chance.below(u64::MAX), self.now());
        let (calls, members) = (QuorumCalls::default(), BTreeSet::new());
        let (is_leaving, has_left) = (false, false);
        self.members.push(Member { host, calls, list: 0, members, is_leaving, has_left });
        self.learn(index(member));
    }

    /// A member hears of the latest list. One that has left stops.
    fn learn(&mut self, at: usize) {
        let (list, members) = (self.lists.len() - 1, self.lists[self.lists.len() - 1].clone());
        let member = &mut self.members[at];
        let own = member.host.member;
        if !members.contains(&own) {
            member.has_left = true;
            member.host.crash();
            member.calls = QuorumCalls::default();
            return;
        }
        if let Some(merger) = &mut member.host.merger {
            merger.adopt_list(list as u64 + 1);
        }
        let others = members.iter().copied().filter(|id| *id != own).collect();
        member.host.exchange.set_members(list as u64 + 1, &others);
        let alone: BTreeSet<NodeId> = [own].into();
        let voters = if self.planted == Some(Planted::OneCopy) { &alone } else { &members };
        member.calls.set_voters(own, voters, &alone);
        (member.list, member.members) = (list, members);
    }

    fn now(&self) -> Monotonic {
        Monotonic::default().after(Duration::from_millis(self.millis))
    }

    fn are_linked(&self, one: usize, other: usize) -> bool {
        let is_cut = self.cut.is_some_and(|cut| cut == one || cut == other);
        !is_cut && self.members[one].host.is_up() && self.members[other].host.is_up()
    }

    fn step(&mut self) {
        self.millis += self.chance.below(400);
        let at = self.chance.below(self.members.len() as u64) as usize;
        let other = self.chance.below(self.members.len() as u64) as usize;
        if self.chance.is(self.changes) {
            self.change_members(at);
            return self.go_on(at);
        }
        match self.chance.below(100) {
            0..18 => self.call(at),
            18..24 => self.count(at),
            24..36 => self.ask(at, other, 0),
            36..66 => self.deliver(),
            66..84 => self.save(at),
            84..88 => self.tidy(at),
            88..91 if !self.members[at].has_left => self.learn(at),
            91..96 => self.power(at),
            _ => self.cut = if self.cut.is_some() { None } else { Some(at) },
        }
        self.go_on(at);
    }

    fn is_ready(&self, at: usize) -> bool {
        let merger = self.members[at].host.merger.as_ref();
        merger.is_some_and(|merger| merger.is_ready())
    }

    /// A client begins a call.
    fn call(&mut self, at: usize) {
        if !self.is_ready(at) {
            return;
        }
        let (kind, now) = (self.chance.below(10), self.millis);
        let input = match kind {
            0..4 => Input::Get,
            4..8 => Input::Put { value: now.to_string().into() },
            _ => Input::Delete,
        };
        let id = self.history.begin(at as u64, REGISTER.as_bytes(), input, now);
        let work = match kind {
            0..4 => Work::Get(id, None),
            4..8 => Work::Set(id, now.to_string().into()),
            _ => Work::Delete(id, false),
        };
        self.members[at].calls.begin(work, Scope::Cluster, FOREVER);
    }

    /// A command that the member runs alone.
    fn count(&mut self, at: usize) {
        if self.is_ready(at) && !self.members[at].is_leaving {
            let merger = self.members[at].host.merger.as_mut().expect("it is up");
            merger.begin(WallTime(self.millis));
            if self.chance.is(75) {
                write(merger, COUNTER, Action::Add(1));
            } else {
                let mut removal = Removal::of_key(&key_name(COUNTER));
                merger.remove(&mut removal, &mut 10).expect("memory works");
            }
            let last = merger.end();
            self.members[at].host.waiting.extend(last.map(|dot| (dot, 1)));
        }
    }

    fn ask(&mut self, at: usize, other: usize, round: u64) {
        if at == other || !self.are_linked(at, other) {
            return;
        }
        let (member, now) = (self.members[other].host.member, self.now());
        let host = &self.members[at].host;
        let question = match round {
            0 => host.question(member, now),
            _ => host.exchange.urgent_question(member, &host.synced),
        };
        let question = Question::decode(question.encode()).expect("it was just written");
        let start = host.start;
        let answer = self.members[other].host.answer(&question, false);
        self.late.push((round, Late { asker: at, asked: other, start, answer }));
    }

    /// Some answers are lost, and some come late.
    fn deliver(&mut self) {
        if self.late.is_empty() || self.chance.is(10) {
            return;
        }
        let which = self.chance.below(self.late.len() as u64) as usize;
        let late = self.late.swap_remove(which);
        if self.very_late.len() < 20 && self.chance.is(5) {
            return self.very_late.push(late);
        }
        self.take(late);
    }

    fn take(&mut self, (round, late): (u64, Late)) {
        let Late { asker, asked, start, answer } = late;
        let (member, now) = (self.members[asked].host.member, self.now());
        let Member { host, members, .. } = &mut self.members[asker];
        if !host.is_up() || host.start != start || self.cut == Some(asker) {
            return;
        }
        let takes_all = self.planted == Some(Planted::LateLeaver) && !members.contains(&member);
        let step = match answer {
            leaderless::Answer::Changes { has, entries, .. } if takes_all => {
                leaderless::Step::Merge { entries, has }
            }
            answer => host.exchange.on_answer(member, answer, round, now),
        };
        let merger = host.merger.as_mut().expect("it is up");
        if !merger.take(member, step).expect("memory works") {
            host.exchange.begin_anew(member);
        }
        while merger.go_on().expect("memory works") {}
        self.go_on(asker);
    }

    /// Sends questions for open calls, and acts on those that a quorum has answered.
    fn go_on(&mut self, at: usize) {
        if !self.members[at].host.is_up() {
            return;
        }
        if self.chance.is(20) {
            self.members[at].calls.ask_anew();
        }
        if let Some((round, members)) = self.members[at].calls.next_round() {
            members.iter().for_each(|member| self.ask(at, index(*member), round));
        } else if self.chance.is(50) {
            let Member { host, calls, members, .. } = &self.members[at];
            let again = members.iter().filter_map(|member| {
                let round = calls.round_for(*member, &host.exchange);
                round.map(|round| (index(*member), round))
            });
            let again: Vec<_> = again.collect();
            again.into_iter().for_each(|(other, round)| self.ask(at, other, round));
        }
        let Member { host, calls, .. } = &mut self.members[at];
        let merger = host.merger.as_mut().expect("it is up");
        for mut call in calls.take_answered(&host.exchange, merger.seen(), |_| true) {
            // Clocks differ by up to a minute.
            merger.begin_after_all(WallTime(self.millis + 30_000 * at as u64));
            let mut result = Vector::default();
            match &mut call.work {
                Work::Get(_, value) => *value = read(merger),
                Work::Set(_, value) => write(merger, REGISTER, Action::Set(value.clone())),
                Work::Delete(_, deleted) => {
                    *deleted = read(merger).is_some();
                    let mut removal = Removal::of_key(&key_name(REGISTER)).with_marks();
                    merger.remove(&mut removal, &mut 10).expect("memory works");
                }
                Work::Settle(_) => result.join(merger.seen()),
            }
            merger.end();
            result.join(&merger.changes_of(&key_name(REGISTER)).expect("memory works"));
            calls.settle(call, result);
        }
    }

    fn save(&mut self, at: usize) {
        let Member { host, calls, list, .. } = &mut self.members[at];
        if !host.is_up() {
            return;
        }
        host.save(self.chance.is(30));
        self.acknowledged.extend(host.acknowledged(false));
        for work in calls.take_settled(&host.exchange) {
            let (id, output) = match work {
                Work::Get(id, value) => {
                    let value = value.map(|value| value.to_vec());
                    (id, Output::Get { value, mod_revision: None })
                }
                Work::Set(id, _) => (id, Output::Put),
                Work::Delete(id, deleted) => (id, Output::Delete { deleted }),
                Work::Settle(settled) => {
                    self.is_settled |= settled == *list && settled + 1 == self.lists.len();
                    continue;
                }
            };
            self.history.succeed(id, None, output, self.millis);
        }
    }

    fn tidy(&mut self, at: usize) {
        let Member { host, members, .. } = &mut self.members[at];
        if host.is_up() {
            let now = Monotonic::default().after(Duration::from_millis(self.millis));
            host.tidy(&members.clone(), now, WallTime(self.millis));
        }
    }

    fn power(&mut self, at: usize) {
        if self.members[at].host.is_up() {
            self.members[at].host.crash();
            self.members[at].calls = QuorumCalls::default();
        } else if !self.members[at].has_left {
            self.start(at);
        }
    }

    fn start(&mut self, at: usize) {
        let number = self.chance.below(u64::MAX);
        let now = self.now();
        self.members[at].host.start(number, false, now);
        self.learn(at);
    }

    /// Members join and leave, one at a time.
    fn change_members(&mut self, at: usize) {
        let (list, latest) = (self.lists.len() - 1, self.lists[self.lists.len() - 1].clone());
        if !self.is_settled && self.planted != Some(Planted::Unsettled) {
            if self.is_ready(at) && self.members[at].list == list {
                self.members[at].calls.begin(Work::Settle(list), Scope::Cluster, FOREVER);
            }
            return;
        }
        if latest.len() < 4 && self.members.len() < 7 && self.chance.is(60) {
            let new = NodeId(self.members.len() as u64 + 1);
            self.lists.push(latest.iter().copied().chain([new]).collect());
            self.join(new, false);
        } else if latest.len() > 2 {
            let leaving = *self.leaving.get_or_insert(at);
            self.members[leaving].is_leaving = true;
            let host = &self.members[leaving].host;
            if !latest.contains(&host.member) {
                self.leaving = None;
                return;
            }
            let mut others = latest.iter().filter(|other| **other != host.member);
            let has_all = |other: &NodeId| {
                let other = &self.members[index(*other)];
                other.host.is_up() && other.host.synced.covers(&host.seen())
            };
            if host.is_up() && (host.synced != host.seen() || !others.any(has_all)) {
                return;
            }
            let (left, is_lost) = (host.member, !host.is_up());
            if is_lost {
                // What only this member had is lost with it.
                let staying = self.members.iter().filter(|member| {
                    member.host.member != left && latest.contains(&member.host.member)
                });
                let known: Vec<_> = staying.map(|member| member.host.synced.clone()).collect();
                self.acknowledged.retain(|dot| known.iter().any(|synced| synced.has(*dot)));
                self.members[index(left)].has_left = true;
            }
            self.lists.push(latest.into_iter().filter(|member| *member != left).collect());
            self.leaving = None;
        } else {
            return;
        }
        self.is_settled = false;
    }

    /// Ends all faults, and lets the members exchange everything.
    fn heal(&mut self) {
        self.cut = None;
        for at in 0..self.members.len() {
            if !self.members[at].host.is_up() && !self.members[at].has_left {
                self.start(at);
            }
            if !self.members[at].has_left {
                self.learn(at);
            }
        }
        let mut quiet = 0;
        while quiet < 8 {
            self.millis += 700;
            let seen = |world: &World| -> Vec<_> {
                world.members.iter().map(|member| member.host.seen()).collect()
            };
            let before = seen(self);
            for at in 0..self.members.len() {
                for other in 0..self.members.len() {
                    self.ask(at, other, 0);
                }
                (0..self.late.len()).for_each(|_| self.deliver());
                self.tidy(at);
                self.save(at);
            }
            quiet = if before == seen(self) { quiet + 1 } else { 0 };
        }
    }

    fn run(mut self) -> Result<(), Broken> {
        (0..STEPS).for_each(|_| self.step());
        self.heal();
        let before: Vec<_> = self.members.iter().map(|member| member.host.seen()).collect();
        for (round, late) in std::mem::take(&mut self.very_late) {
            // Such an answer may have waited in a queue.
            let start = self.members[late.asker].host.start;
            self.take((round, Late { start, ..late }));
        }
        self.heal();
        if before != self.members.iter().map(|member| member.host.seen()).collect::<Vec<_>>() {
            return Err(Broken("a late message changes something"));
        }
        match check(&self.history) {
            Verdict::Linearizable => {}
            Verdict::Violation(_) => return Err(Broken("the view is not linearizable")),
            Verdict::Unknown { .. } => return Err(Broken("the history is too long to judge")),
        }
        let staying: Vec<&Host> =
            self.members.iter().filter(|member| !member.has_left).map(|one| &one.host).collect();
        let contents = |host: &Host, space| {
            let (prefix, all) = (LAYOUT.prefix(space, 0), host.contents());
            all.into_iter().filter(|(key, _)| key.starts_with(&prefix)).collect::<Vec<_>>()
        };
        for host in &staying {
            if host.seen() != staying[0].seen()
                || contents(host, ELEMENTS) != contents(staying[0], ELEMENTS)
            {
                return Err(Broken("members differ"));
            }
            if [AHEAD, DECIDED, SETTLED].iter().any(|space| !contents(host, *space).is_empty()) {
                return Err(Broken("the memory of removals does not end"));
            }
        }
        if !self.acknowledged.iter().all(|dot| staying[0].seen().has(*dot)) {
            return Err(Broken("an acknowledged write is lost"));
        }
        Ok(())
    }
}

/// The first seed with a broken promise.
fn first_broken(seeds: std::ops::Range<u64>, planted: Option<Planted>) -> Option<(u64, Broken)> {
    switch_on((planted == Some(Planted::BareDelete)).then_some(Fault::BareDelete));
    let run = |seed| World::new(seed, planted).run().err().map(|broken| (seed, broken));
    let found = seeds.into_iter().find_map(run);
    switch_on(None);
    found
}

#[test]
fn quorum_views_are_linearizable_while_members_change() {
    assert_eq!(first_broken(0..500, None), None);
}

#[test]
fn each_planted_fault_is_found() {
    use Planted::{BareDelete, LateLeaver, OneCopy, Unsettled};
    for planted in [LateLeaver, Unsettled, BareDelete, OneCopy] {
        let found = first_broken(0..5000, Some(planted));
        assert!(found.is_some(), "{planted:?} was not found");
        println!("{planted:?}: {found:?}");
    }
}
