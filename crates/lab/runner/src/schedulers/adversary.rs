//! The adversary: chooses steps freely, without regard to delays.
//!
//! Bugs of consensus need a few changes of leader, each at a bad moment. So a run is a series of
//! short *scenes*. In a scene some servers, mostly a bare majority, talk to each other and the rest
//! hear nothing. A scene tends to end right after an election, a commit or a sync, and crashes
//! follow votes and syncs. Messages of earlier scenes stay in flight and may arrive at any time.
//! Each seed draws its own habits (swarm testing).
//!
//! With twins, most scenes alternate between two fixed *sides*. Each side has one copy of every
//! twin, and its own correct servers and clients. The other scenes mix the sides.
//!
//! A protocol that tolerates no late message gets its assumption: timers fire in the order in which
//! they are due, and only when all messages have arrived.

use std::collections::BTreeSet;

use determinism::{Chance, Rng, Seed};
use protocol::{Fault, NodeId, Report};

use super::withholding;
use crate::network::Ticket;
use crate::promises::PROGRESS;
use crate::workloads::{self, Generator, Shape};
use crate::world::{Copies, SchedulerEvent};
use crate::{Crash, Detail, Outcome, Plan, PlanError, Selector, Step, Subject, Travel, World};

const CLIENTS: u32 = 3;

/// What one seed's adversary likes to do.
struct Habits {
    steps: usize,
    /// After any step.
    change_scene: Chance,
    /// After a step in which a node took the lead or executed an entry.
    change_at_milestone: Chance,
    /// After a step in which a node wrote to its journal, synced it or reached a milestone.
    crash: Chance,
    restart_at_once: Chance,
    call: Chance,
    /// While messages are still on their way.
    early_timer: Chance,
    old_message: Chance,
    duplicate: Chance,
    /// When it could deliver a message as well.
    sync: Chance,
    /// A delivery takes the oldest message of the scene, not any.
    in_order: Chance,
}

struct Adversary {
    world: World,
    random: Rng,
    habits: Habits,
    faults: Vec<Fault>,
    /// See [`Plan::is_synchronous`].
    is_synchronous: bool,
    generator: Box<dyn Generator>,
    /// The servers that take part in this scene.
    cast: BTreeSet<NodeId>,
    /// With twins: the two sides, of which the first has played last.
    sides: Option<[BTreeSet<NodeId>; 2]>,
    /// The clients that take no part in this scene.
    absent_clients: BTreeSet<NodeId>,
    /// Messages before this one belong to earlier scenes.
    first_message: u64,
    /// The server that clients believe to lead.
    hint: Option<NodeId>,
}

/// Runs a plan under the adversary of its seed.
pub fn attack(subject: &Subject, plan: &Plan, detail: Detail) -> Result<Outcome, PlanError> {
    let mut world = World::new(subject, plan, detail)?;
    world.announced = Some(Vec::new());
    let mut random = Seed(plan.seed).stream("adversary", 0);
    let shape = Shape { keys: random.pick(&[1, 1, 2]), ..Shape::default() };
    let mut adversary = Adversary {
        world,
        habits: Habits::draw(&mut random),
        random,
        faults: plan.allowed_faults(),
        is_synchronous: plan.is_synchronous(),
        generator: (workloads::find(&plan.workload)?.generator)(shape),
        cast: plan.servers().collect(),
        sides: (plan.twins > 0).then(|| draw_sides(plan)),
        absent_clients: BTreeSet::new(),
        first_message: 0,
        hint: None,
    };
    for step in withholding::draw(plan) {
        let _ = adversary.world.take(&step);
    }
    if plan.twins > 0 {
        adversary.change_scene();
    }
    for _ in 0..adversary.habits.steps {
        if adversary.world.has_ended() {
            break;
        }
        adversary.act();
    }
    let Adversary { mut world, mut random, .. } = adversary;
    world.announced = None;
    if plan.is_synchronous() {
        let _ = world.take(&Step::Settle(Vec::new()));
    }
    // Healing brings out what the scenes have damaged, but it takes as long as they do.
    if random.flip() || plan.case.is_some_and(|case| case.breaks == PROGRESS) {
        let _ = world.take(&Step::Heal);
    }
    Ok(world.finish())
}

fn draw_sides(plan: &Plan) -> [BTreeSet<NodeId>; 2] {
    let mut random = Seed(plan.seed).stream("sides", 0);
    let originals = plan.twin_servers().map(NodeId::identity).collect();
    let mut sides = [originals, BTreeSet::from_iter(plan.twin_servers())];
    let mut correct: Vec<_> = plan.servers().filter(|it| !plan.is_byzantine(*it)).collect();
    for index in 0..correct.len() {
        sides[index % 2].insert(correct.swap_remove(random.index(correct.len())));
    }
    for number in 1..=CLIENTS {
        sides[number as usize % 2].insert(NodeId::client(number));
    }
    sides
}

impl Habits {
    fn draw(random: &mut Rng) -> Habits {
        let steps = random.pick(&[100, 200, 400, 800]);
        let mut percent = |choices: &[u32]| Chance::percent(random.pick(choices));
        Habits {
            steps,
            change_scene: percent(&[1, 3, 8]),
            change_at_milestone: percent(&[0, 20, 50]),
            crash: percent(&[0, 2, 6, 20]),
            restart_at_once: percent(&[50, 100]),
            call: percent(&[2, 6, 15]),
            early_timer: percent(&[0, 2, 10]),
            old_message: percent(&[0, 3, 15]),
            duplicate: percent(&[0, 0, 5]),
            sync: percent(&[5, 40, 100]),
            in_order: percent(&[0, 70, 95]),
        }
    }
}

impl Adversary {
    fn act(&mut self) {
        let reports = self.world.reports.len();
        let actor = self.take_a_step();
        let is_milestone =
            |report: &Report| matches!(report, Report::Leads { .. } | Report::Executed { .. });
        let milestone = self.world.reports[reports..].iter().any(|it| is_milestone(&it.report));
        self.handle_announced();
        if let Some(Actor { node, has_synced }) = actor {
            let has_written = self.world.machine(node).is_some_and(|it| it.journal.unsynced() > 0);
            if (milestone || has_synced || has_written) && self.random.chance(self.habits.crash) {
                self.crash(node);
            }
        }
        let change =
            if milestone { self.habits.change_at_milestone } else { self.habits.change_scene };
        if self.random.chance(change) {
            self.change_scene();
        }
    }

    fn take_a_step(&mut self) -> Option<Actor> {
        if self.random.chance(self.habits.call) {
            return self.call();
        }
        if !self.is_synchronous && self.random.chance(self.habits.early_timer) {
            return self.fire_timer();
        }
        if self.allows(&[Fault::Delay, Fault::Reordering])
            && self.random.chance(self.habits.old_message)
        {
            let old = self.deliverable(0, |_| true);
            return self.deliver(&old);
        }
        let first = self.first_message;
        let mut fresh = self.deliverable(first, |node| self.takes_part(node));
        let syncing: Vec<NodeId> = self.actors().filter(|node| self.is_syncing(*node)).collect();
        if !syncing.is_empty() && (fresh.is_empty() || self.random.chance(self.habits.sync)) {
            let node = self.random.pick(&syncing);
            self.world.take(&Step::Sync(node)).ok()?;
            return Some(Actor { node, has_synced: true });
        }
        if fresh.is_empty() {
            return if self.random.below(4) == 0 { self.call() } else { self.fire_timer() };
        }
        if self.random.chance(self.habits.in_order) {
            fresh.sort_by_key(|ticket| ticket.number);
            fresh.truncate(1);
        }
        self.deliver(&fresh)
    }

    /// The messages from this number on that could arrive now, between nodes that take part.
    fn deliverable(&self, first: u64, takes_part: impl Fn(NodeId) -> bool) -> Vec<Ticket> {
        let mut tickets = Vec::new();
        for queue in self.world.network.queues() {
            let link = queue[0].ticket.link;
            if !takes_part(link.from) || !takes_part(link.to) || self.world.is_open(link).is_err() {
                continue;
            }
            if link.is_loop() || self.world.is_ordered(link) {
                tickets.push(queue[0].ticket);
                continue;
            }
            let newest_first = queue.iter().rev().map(|envelope| envelope.ticket);
            let fresh = newest_first.take_while(|ticket| ticket.number >= first);
            if self.allows(&[Fault::Reordering]) {
                tickets.extend(fresh);
            } else {
                tickets.extend(fresh.last());
            }
        }
        tickets
    }

    fn deliver(&mut self, tickets: &[Ticket]) -> Option<Actor> {
        let ticket = *tickets.get(self.random.index(tickets.len().max(1)))?;
        let copies =
            self.allows(&[Fault::Duplication]) && self.random.chance(self.habits.duplicate);
        self.world.deliver(ticket, if copies { Copies::More } else { Copies::Last }).ok()?;
        Some(Actor { node: ticket.link.to, has_synced: false })
    }

    /// Fires the timer that is due first, as time would, or any that is no heartbeat.
    fn fire_timer(&mut self) -> Option<Actor> {
        let (now, heartbeats) = (self.world.now(), self.world.plan.about.heartbeats);
        let any = !self.is_synchronous && self.random.below(3) == 0;
        let machines = self.actors().filter_map(|node| Some((node, self.world.machine(node)?)));
        let mut timers: Vec<_> = machines
            .flat_map(|(node, it)| {
                it.timers.iter().map(move |(name, timer)| (it.due(timer, now), node, name))
            })
            .collect();
        timers.sort();
        if any && timers.iter().any(|(_, _, name)| !heartbeats.contains(&name.as_str())) {
            timers.retain(|(_, _, name)| !heartbeats.contains(&name.as_str()));
        }
        // Of the timers that are overdue, none comes first.
        let overdue = timers.iter().take_while(|(due, ..)| *due <= now).count();
        let overdue = if self.is_synchronous { 1 } else { overdue };
        let choices = if any { timers.len() } else { overdue };
        let (_, node, name) = *timers.get(self.random.index(choices.max(1)))?;
        self.world.take(&Step::Timer { node, name: name.clone() }).ok()?;
        Some(Actor { node, has_synced: false })
    }

    fn call(&mut self) -> Option<Actor> {
        let client = NodeId::client(self.random.index(CLIENTS as usize) as u32 + 1);
        let cast: Vec<NodeId> = self.cast.iter().copied().collect();
        let hint = self.hint.or(self.world.leader).filter(|hint| self.cast.contains(hint));
        let server = hint.filter(|_| self.random.below(5) > 0).unwrap_or(self.random.pick(&cast));
        let travel = Travel::AtOnce;
        let retries = self.random.below(4) == 0;
        if !retries || self.world.take(&Step::Retry { client, server, travel }).is_err() {
            let operation = self.generator.next(client, &mut self.random);
            self.world.take(&Step::Call { client, server, operation, travel }).ok()?;
        }
        Some(Actor { node: server, has_synced: false })
    }

    fn crash(&mut self, node: NodeId) {
        let unsynced = self.world.machine(node).map_or(0, |machine| machine.journal.unsynced());
        let keep = if self.random.flip() { 0 } else { self.random.index(unsynced + 1) };
        let power_loss = Crash::PowerLoss { keep };
        let mut crashes = vec![Crash::Kill, power_loss, power_loss, Crash::Wipe];
        crashes.retain(|how| self.allows(&[how.fault()]));
        if node.is_client() || crashes.is_empty() {
            return;
        }
        let how = self.random.pick(&crashes);
        if self.world.take(&Step::Crash(node, how)).is_ok()
            && self.random.chance(self.habits.restart_at_once)
        {
            let _ = self.world.take(&Step::Restart(node));
        }
    }

    fn change_scene(&mut self) {
        let may_divide = self.allows(&[Fault::Partition, Fault::Delay, Fault::Loss]);
        if let Some(sides) = self.sides.as_mut().filter(|_| may_divide && self.random.below(8) > 0)
        {
            sides.swap(0, 1);
            self.cast = sides[0].iter().copied().filter(|node| !node.is_client()).collect();
            self.absent_clients = sides[1].iter().copied().filter(|it| it.is_client()).collect();
            return self.restart_cast();
        }
        self.absent_clients.clear();
        let mut servers: Vec<NodeId> = self.world.plan.servers().collect();
        let has_twins = self.world.plan.twins > 0;
        let majority = if has_twins { 2 * servers.len() / 3 + 1 } else { servers.len() / 2 + 1 };
        let size = match self.random.below(10) {
            _ if !may_divide => servers.len(),
            0 => 1 + self.random.index(servers.len()),
            1 | 2 => majority + self.random.index(servers.len() - majority + 1),
            _ => majority,
        };
        self.cast.clear();
        while self.cast.len() < size {
            self.cast.insert(servers.swap_remove(self.random.index(servers.len())));
        }
        for twin in self.world.plan.twin_servers() {
            if self.cast.contains(&twin.identity()) && self.random.flip() {
                self.cast.insert(twin);
                if self.random.below(4) > 0 {
                    self.cast.remove(&twin.identity());
                }
            }
        }
        self.restart_cast();
        if self.allows(&[Fault::Partition, Fault::Loss]) && self.random.below(4) > 0 {
            self.lose_messages();
        }
        let node = *self.cast.first().expect("a scene has a server");
        if self.allows(&[Fault::ClockStep]) && self.random.below(20) == 0 {
            let millis = self.random.between(0, 4_000).cast_signed() - 2_000;
            let _ = self.world.take(&Step::StepClock(node, millis));
        }
    }

    fn restart_cast(&mut self) {
        for node in self.cast.clone() {
            let _ = self.world.take(&Step::Restart(node));
        }
    }

    fn lose_messages(&mut self) {
        self.first_message = self.world.network.sent();
        let links = self
            .world
            .network
            .queues()
            .map(|queue| (queue[0].ticket.link, &queue[queue.len() - 1].kind));
        let ordered =
            links.filter(|(link, kind)| self.world.is_ordered(*link) && *kind != "LinkReset");
        let drops: Vec<_> = ordered.map(|(link, _)| Selector::any(link.from, link.to)).collect();
        for selector in drops {
            if self.random.flip() {
                let kind = self.world.network.matches(&selector).last();
                let kind = kind.and_then(|it| self.world.network.get(it)).map(|it| it.kind.clone());
                let _ = self.world.take(&Step::Drop(Selector { kind, ..selector }));
            }
        }
    }

    fn handle_announced(&mut self) {
        for event in self.world.announced.replace(Vec::new()).unwrap_or_default() {
            match event {
                SchedulerEvent::Redirected { to, .. } => self.hint = to,
                SchedulerEvent::Ended { request, reply } => {
                    self.generator.observe(request.id.client, &request.operation, &reply);
                }
                SchedulerEvent::Sent(_)
                | SchedulerEvent::TimerSet { .. }
                | SchedulerEvent::SyncBegun(_) => {}
            }
        }
    }

    /// The running nodes of this scene, clients that are nodes included.
    fn actors(&self) -> impl Iterator<Item = NodeId> {
        let running = self.world.machines().filter(|(_, machine)| machine.is_up()).map(|it| it.0);
        running.filter(|node| self.takes_part(*node))
    }

    fn takes_part(&self, node: NodeId) -> bool {
        self.cast.contains(&node) || (node.is_client() && !self.absent_clients.contains(&node))
    }

    fn is_syncing(&self, node: NodeId) -> bool {
        self.world.machine(node).is_some_and(|machine| machine.journal.syncs_in_progress() > 0)
    }

    fn allows(&self, any_of: &[Fault]) -> bool {
        any_of.iter().any(|fault| self.faults.contains(fault))
    }
}

/// The node that took the last step.
struct Actor {
    node: NodeId,
    has_synced: bool,
}
