//! Founding: machines with empty disks run the production applicant until they have founded a
//! cluster. Messages are slow or lost, processes crash, and disks are lost, several at once.
//!
//! A machine that has stored a founding only replies with it; no Raft group runs here. Checked: all
//! disks hold the same founding, and every disk that it lists stores it once faults have ended.

use super::applicants::{ONE_CLUSTER, address, settings};
use crate::cluster::witness::{Violation, violation};
use clocks::{Monotonic, NodeId};
use determinism::{Chance, EventHeap, MILLISECOND, Rng, SECOND, Seed};
use peer::{Answer, Applicant, HealthReport, JoinAction, JoinReplies, JoinReply, JoinRequest};
use peer::{MemberView, Step};

const FOUNDS: &str = "empty nodes found their cluster";

/// Worlds for each seed. The dangerous moments are short.
const WORLDS: u64 = 300;
const FAULTY_TIME: u64 = 60 * SECOND;
const HEALED_TIME: u64 = 60 * SECOND;
/// Longer than the real time limit of a round, as if its process were paused.
const ROUND_TIME: u64 = 15 * SECOND;
const LOST: Chance = Chance::percent(2);
const SLOW: Chance = Chance::percent(10);
/// How often a machine loses its disk just after it has stored a founding.
const LOSES_FOUNDING: Chance = Chance::percent(50);

type Founding = (u64, Vec<(NodeId, String)>);

struct Machine {
    /// On its disk, as the founding is.
    id: NodeId,
    founding: Option<Founding>,
    applicant: Applicant,
    /// Grows with each round and restart, so that late events are dropped.
    round: u64,
    awaited: usize,
    replies: JoinReplies,
}

enum Event {
    BeginRound { at: usize, round: u64 },
    EndRound { at: usize, round: u64 },
    Request { from: usize, round: u64, to: usize, request: JoinRequest },
    Reply { from: usize, round: u64, to: usize, reply: JoinReply },
    Restart { at: usize, loses_disk: bool },
}

struct Machines {
    heap: EventHeap<Event>,
    rng: Rng,
    all: Vec<Machine>,
    next_id: u64,
}

pub(super) fn check(seed: Seed) -> Result<(), Violation> {
    (0..WORLDS).try_for_each(|number| Machines::new(seed.stream("founding", number)).run())
}

impl Machines {
    fn new(mut rng: Rng) -> Machines {
        let count = rng.pick(&[1, 2, 3, 3, 3, 5]);
        let machine = |at: usize| Machine {
            id: NodeId(at as u64 + 1),
            founding: None,
            applicant: Applicant::new(
                NodeId(at as u64 + 1),
                settings(at, count, address),
                Monotonic(0),
            ),
            round: 0,
            awaited: 0,
            replies: JoinReplies::new(),
        };
        let (all, mut heap) = ((0..count).map(machine).collect(), EventHeap::default());
        (0..count).for_each(|at| heap.after(rng.below(SECOND), Event::BeginRound { at, round: 0 }));
        for _ in 0..rng.below(6) {
            let restart = Event::Restart { at: rng.index(count), loses_disk: rng.flip() };
            heap.after(rng.below(FAULTY_TIME), restart);
        }
        Machines { heap, rng, all, next_id: 100 }
    }

    fn run(mut self) -> Result<(), Violation> {
        while let Some(event) = self.heap.next_event()
            && self.heap.now().0 < FAULTY_TIME + HEALED_TIME
        {
            self.handle(event)?;
        }
        let Some((_, founders)) = self.all.iter().find_map(|it| it.founding.as_ref()) else {
            return violation(FOUNDS, "no disk has a founding".to_owned());
        };
        let is_left =
            |it: &&Machine| it.founding.is_none() && founders.iter().any(|f| f.0 == it.id);
        match self.all.iter().find(is_left) {
            Some(left) => violation(FOUNDS, format!("{} is one of {founders:?}", left.id)),
            None => Ok(()),
        }
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        let now = Monotonic(self.heap.now().0);
        match event {
            Event::BeginRound { at, round } if self.all[at].round == round => self.begin_round(at),
            Event::EndRound { at, round } if self.all[at].round == round => self.end_round(at)?,
            Event::Request { from, round, to, request } => {
                let machine = &mut self.all[to];
                let reply = match &machine.founding {
                    Some(founding) => view(machine.id, founding.clone()),
                    None => machine.applicant.on_request(&request, now),
                };
                self.send(Event::Reply { from: to, round, to: from, reply });
            }
            Event::Reply { from, round, to, reply } if self.all[to].round == round => {
                let machine = &mut self.all[to];
                machine.replies.insert(address(from), Ok(reply));
                if machine.replies.len() == machine.awaited {
                    self.end_round(to)?;
                }
            }
            Event::Restart { at, loses_disk } => self.restart(at, loses_disk),
            Event::BeginRound { .. } | Event::EndRound { .. } | Event::Reply { .. } => {}
        }
        Ok(())
    }

    fn begin_round(&mut self, at: usize) {
        let machine = &mut self.all[at];
        machine.replies.clear();
        machine.awaited = machine.applicant.begin_round().len();
        let (round, request) = (machine.round, machine.applicant.request(JoinAction::Probe));
        let time = if machine.awaited == 0 { 0 } else { ROUND_TIME };
        self.heap.after(time, Event::EndRound { at, round });
        for to in (0..self.all.len()).filter(|to| *to != at) {
            self.send(Event::Request { from: at, round, to, request: request.clone() });
        }
    }

    fn end_round(&mut self, at: usize) -> Result<(), Violation> {
        let machine = &mut self.all[at];
        machine.round += 1;
        let step = machine.applicant.end_round(&machine.replies, Monotonic(self.heap.now().0));
        let Step::Found { cluster, founders } = step else {
            self.heap.after(400 * MILLISECOND, Event::BeginRound { at, round: machine.round });
            return Ok(());
        };
        let founding = (cluster, founders);
        let mut stored = self.all.iter().filter_map(|machine| machine.founding.as_ref());
        if let Some(other) = stored.find(|other| **other != founding) {
            return violation(ONE_CLUSTER, format!("{founding:?} is stored beside {other:?}"));
        }
        self.all[at].founding = Some(founding);
        if self.is_faulty() && self.rng.chance(LOSES_FOUNDING) {
            self.heap.after(self.rng.below(SECOND), Event::Restart { at, loses_disk: true });
        }
        Ok(())
    }

    fn restart(&mut self, at: usize, loses_disk: bool) {
        let (settings, now) = (settings(at, self.all.len(), address), Monotonic(self.heap.now().0));
        let machine = &mut self.all[at];
        if loses_disk {
            self.next_id += 1;
            (machine.id, machine.founding) = (NodeId(self.next_id), None);
        }
        machine.applicant = Applicant::new(machine.id, settings, now);
        machine.round += 1;
        if machine.founding.is_none() {
            self.heap.after(0, Event::BeginRound { at, round: machine.round });
        }
    }

    fn send(&mut self, message: Event) {
        if self.is_faulty() && self.rng.chance(LOST) {
            return;
        }
        let is_slow = self.is_faulty() && self.rng.chance(SLOW);
        let delay = self.rng.below(if is_slow { ROUND_TIME } else { 50 * MILLISECOND });
        self.heap.after(delay, message);
    }

    fn is_faulty(&self) -> bool {
        self.heap.now().0 < FAULTY_TIME
    }
}

/// The reply of a founder that has no majority.
fn view(member: NodeId, (cluster_id, founders): Founding) -> JoinReply {
    JoinReply::Member(MemberView {
        cluster: Answer { cluster_id, cluster_feature_level: 1, members: Vec::new() },
        is_current: false,
        accepts_joins: true,
        founders,
        connected: Default::default(),
        health: HealthReport { member, is_sound: true, groups: Vec::new() },
    })
}
