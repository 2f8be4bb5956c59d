//! Nemesis: a timed run under faults that a seed draws, followed by healing.

use std::collections::BTreeSet;
use std::time::Duration;

use determinism::{Chance, MICROSECOND, MILLISECOND, Rng, Seed};
use protocol::{Fault, NodeId};

use super::timed::Due;
use super::{Conditions, Load, Pace, Timed, withholding};
use crate::limits::ANSWERS_MIN;
use crate::workloads::Shape;
use crate::{
    Crash, Cut, Detail, Outcome, Plan, PlanError, Step, Subject, Traffic, Verdict, World, nanos,
};

/// The length of a run before healing, in the protocol's timeouts.
const FAULTY_TIMEOUTS: u64 = 20;

/// A lasting fault. Its `length` is the time until it ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// Servers stop without a word, and restart after `length`.
    Crash {
        /// Which servers.
        target: Target,
        /// What they lose.
        how: Crash,
        /// How long they are down.
        length: Duration,
    },
    /// Servers stand still.
    Pause {
        /// Which servers.
        target: Target,
        /// For how long.
        length: Duration,
    },
    /// Each input of some servers takes `cost`.
    SlowNode {
        /// Which servers.
        target: Target,
        /// The processor time of one input.
        cost: Duration,
        /// For how long.
        length: Duration,
    },
    /// Each sync of some servers takes `cost`.
    SlowDisk {
        /// Which servers.
        target: Target,
        /// The time of one sync.
        cost: Duration,
        /// For how long.
        length: Duration,
    },
    /// A server is cut off from some or all others, in one direction or in both.
    Partition {
        /// The server on one side.
        target: Target,
        /// Until all partitions end.
        length: Duration,
    },
    /// One step of a script, such as a partition with named sides.
    Step(Step),
}

/// The servers that an [`Incident`] strikes, chosen when it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// This one.
    Node(NodeId),
    /// The one that last reported that it leads, or else the busiest.
    Leader,
    /// The server after that one.
    Follower,
    /// The one that has sent and received most messages.
    Busiest,
    /// As many as the protocol's assumptions allow.
    All,
}

/// Runs a plan in time: load and faults, then healing.
pub fn run(subject: &Subject, plan: &Plan, detail: Detail) -> Result<Outcome, PlanError> {
    run_with(subject, plan, Traffic::default(), detail)
}

/// The same, with this latency and rate until healing.
pub fn run_with(
    subject: &Subject,
    plan: &Plan,
    traffic: Traffic,
    detail: Detail,
) -> Result<Outcome, PlanError> {
    let mut world = World::new(subject, plan, detail)?;
    let mut random = Seed(plan.seed).stream("nemesis", 0);
    let faults = plan.drawn_faults();
    let timeout = nanos(plan.timing.timeout);
    let pause = timeout / random.pick(&[4, 8, 16]);
    let pace = Pace::Closed { clients: random.pick(&[2, 3, 4, 5]), pause };
    let pace = traffic.rate.map_or(pace, |rate| Pace::Open { rate });
    let load = Load::new(plan, Shape::default(), pace);
    let conditions = Conditions { traffic, ..draw_conditions(&faults, &mut random) };
    let mut timed = Timed::new(&mut world, conditions, load, 0);

    let lasting: Vec<Fault> = faults.into_iter().filter(|it| *it >= Fault::Partition).collect();
    let mean_gap = timeout / 2 * random.pick(&[1, 2, 4]);
    let mut at = random.exponential(mean_gap / 2);
    while at < FAULTY_TIMEOUTS * timeout && !lasting.is_empty() {
        let fault = random.pick(&lasting);
        timed.plan_incident(at, draw_incident(fault, plan, &mut random));
        at += random.exponential(mean_gap);
    }
    for step in withholding::draw(plan) {
        timed.plan_incident(random.below(FAULTY_TIMEOUTS * timeout), Incident::Step(step));
    }
    timed.run_for(FAULTY_TIMEOUTS * timeout);
    drop(timed);
    // The script's `heal` has no time of its own, so the last step must show how late it is.
    let _ = world.take(&Step::Wait(Duration::ZERO));
    let _ = world.take(&Step::Heal);

    let mut outcome = world.finish();
    if matches!(outcome.verdict, Verdict::Held(_)) && outcome.answers() < ANSWERS_MIN {
        let why = format!("only {} operations were answered", outcome.answers());
        outcome.verdict = Verdict::Undecided(why);
    }
    Ok(outcome)
}

fn draw_conditions(faults: &[Fault], random: &mut Rng) -> Conditions {
    let mut rate = |fault, choices: &[u32]| {
        let per_thousand = random.pick(choices);
        Chance(if faults.contains(&fault) { per_thousand * 1000 } else { 0 })
    };
    Conditions {
        loss: rate(Fault::Loss, &[5, 20, 100]),
        duplication: rate(Fault::Duplication, &[10, 100]),
        reordering: rate(Fault::Reordering, &[20, 300]),
        delay: rate(Fault::Delay, &[1, 5]),
        jitter: random.pick(&[1, 3, 10]) * MILLISECOND,
        processor: random.pick(&[10, 100, 400]) * MICROSECOND,
        sync: random.pick(&[1, 5, 20]) * MILLISECOND,
        ..Conditions::default()
    }
}

fn draw_incident(fault: Fault, plan: &Plan, random: &mut Rng) -> Incident {
    let timeout = plan.timing.timeout;
    let node = NodeId::server(random.index(plan.nodes as usize) as u32 + 1);
    let target = if random.flip() { Target::Leader } else { Target::Node(node) };
    let length = timeout / 10 * random.pick(&[1, 5, 10, 20, 40]);
    let victims = if random.below(8) == 0 { Target::All } else { target };
    match fault {
        Fault::Kill => Incident::Crash { target: victims, how: Crash::Kill, length },
        Fault::PowerLoss => {
            let how = Crash::PowerLoss { keep: random.pick(&[0, 0, 1, 2]) };
            Incident::Crash { target: victims, how, length }
        }
        Fault::Wipe => Incident::Crash { target, how: Crash::Wipe, length },
        Fault::Pause => Incident::Pause { target, length },
        Fault::SlowNode => Incident::SlowNode { target, cost: timeout / 30, length },
        Fault::SlowDisk => Incident::SlowDisk { target, cost: timeout / 3, length },
        Fault::ClockDrift => {
            Incident::Step(Step::Drift(node, random.between(0, 80_000).cast_signed() - 40_000))
        }
        Fault::ClockStep => {
            Incident::Step(Step::StepClock(node, random.between(0, 10_000).cast_signed() - 5_000))
        }
        Fault::Partition => Incident::Partition { target, length },
        Fault::Loss | Fault::Duplication | Fault::Reordering | Fault::Delay => {
            unreachable!("{fault} strikes single messages")
        }
    }
}

impl Timed<'_> {
    pub(crate) fn plan_incident(&mut self, after: u64, incident: Incident) {
        self.after(after, Due::Incident(incident));
    }

    pub(super) fn strike(&mut self, incident: &Incident) {
        let (target, length) = match incident {
            Incident::Step(step) => return self.after(0, Due::Step(step.clone())),
            Incident::Crash { target, length, .. }
            | Incident::Pause { target, length }
            | Incident::SlowNode { target, length, .. }
            | Incident::SlowDisk { target, length, .. }
            | Incident::Partition { target, length } => (*target, nanos(*length)),
        };
        for node in self.resolve(target) {
            let (begin, end) = match incident {
                Incident::Crash { how, .. } => (Step::Crash(node, *how), Step::Restart(node)),
                Incident::Pause { .. } => (Step::Pause(node), Step::Resume(node)),
                Incident::Partition { .. } if self.world.plan.nodes > 1 => {
                    (Step::Partition(self.draw_cut(node)), Step::Reconnect)
                }
                Incident::SlowNode { cost, .. } => {
                    self.processor(node).slow_input = Some(nanos(*cost));
                    self.after(length, Due::Speedup(node));
                    continue;
                }
                Incident::SlowDisk { cost, .. } => {
                    self.processor(node).slow_sync = Some(nanos(*cost));
                    self.after(length, Due::Speedup(node));
                    continue;
                }
                Incident::Partition { .. } | Incident::Step(_) => continue,
            };
            if self.try_step(&begin) {
                self.after(length, Due::Step(end));
            }
        }
    }

    fn resolve(&self, target: Target) -> Vec<NodeId> {
        let (plan, work) = (&self.world.plan, &self.world.traffic.by_server);
        let busiest = plan.servers().max_by_key(|server| work[server.index()]);
        let leader = self.world.leader.or(busiest).expect("a cluster has a server");
        match target {
            Target::Node(node) => vec![node],
            Target::Leader => vec![leader],
            Target::Follower => vec![NodeId::server(leader.number() % plan.nodes + 1)],
            Target::Busiest => busiest.into_iter().collect(),
            Target::All => plan.servers().collect(),
        }
    }

    /// Half of the cuts divide the servers in two. The others are one-way, or leave servers that
    /// reach both sides. A twin is on the other side than its original.
    fn draw_cut(&mut self, node: NodeId) -> Cut {
        let mut others: Vec<NodeId> = self.world.plan.servers().filter(|it| *it != node).collect();
        let mut left = BTreeSet::from([node]);
        for _ in 0..self.random.index(others.len().div_ceil(2)) {
            left.insert(others.swap_remove(self.random.index(others.len())));
        }
        let shape = self.random.below(6);
        if shape == 0 && others.len() > 1 {
            others.swap_remove(self.random.index(others.len()));
        }
        let mut right: BTreeSet<NodeId> = others.into_iter().collect();
        for twin in self.world.plan.twin_servers() {
            if left.contains(&twin.identity()) { &mut right } else { &mut left }.insert(twin);
        }
        match shape {
            1 => Cut { left, right, one_way: true },
            2 => Cut { left: right, right: left, one_way: true },
            _ => Cut { left, right, one_way: false },
        }
    }
}
