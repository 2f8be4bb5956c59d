//! The timed scheduler: things happen after drawn delays, and each node has one processor.
//!
//! An input waits in its node's queue while the processor is busy. Inputs that have waited together
//! form a batch. Each input, and each message that it causes, costs processor time; so a node
//! saturates. Not here: what clients do (`load`), and lasting faults (`nemesis`).

use std::collections::{BTreeMap, VecDeque};

use determinism::{Chance, EventHeap, Instant, MICROSECOND, MILLISECOND, Rng, Seed};
use protocol::NodeId;

use super::load::{ClientEvent, Load};
use super::nemesis::Incident;
use crate::network::{Content, Link, Ticket};
use crate::world::{Copies, SchedulerEvent};
use crate::{Impossible, Regions, Selector, Step, Traffic, World, nanos};

/// The most inputs in one batch.
const BATCH_INPUTS_MAX: usize = 64;

/// How often a broken ordered link tries to connect across a partition.
const RECONNECT_INTERVAL: u64 = 50 * MILLISECOND;

/// The speed of machines and network, in nanoseconds, and the faults of single messages.
#[derive(Clone, Debug)]
pub(crate) struct Conditions {
    pub(crate) regions: Regions,
    /// Its latency is added between servers.
    pub(crate) traffic: Traffic,
    /// The mean of the random time that is added to each message's way.
    pub(crate) jitter: u64,
    /// What it costs to take one input, or to send one message.
    pub(crate) processor: u64,
    pub(crate) sync: u64,
    pub(crate) loss: Chance,
    pub(crate) duplication: Chance,
    pub(crate) reordering: Chance,
    pub(crate) delay: Chance,
}

impl Default for Conditions {
    fn default() -> Conditions {
        let [loss, duplication, reordering, delay] = [Chance(0); 4];
        let (regions, jitter, processor) = (Regions::local(), 50 * MICROSECOND, 20 * MICROSECOND);
        Conditions {
            regions,
            traffic: Traffic::default(),
            jitter,
            processor,
            sync: MILLISECOND,
            loss,
            duplication,
            reordering,
            delay,
        }
    }
}

pub(crate) struct Timed<'w> {
    pub(crate) world: &'w mut World,
    pub(super) load: Load,
    pub(super) random: Rng,
    pub(super) conditions: Conditions,
    heap: EventHeap<Due>,
    processors: BTreeMap<NodeId, Processor>,
    /// When the newest message that keeps its link's order arrives.
    last_arrivals: BTreeMap<Link, Instant>,
}

/// Something that is planned for a time.
pub(super) enum Due {
    Input(NodeId, Input),
    /// The node's processor is free.
    Work(NodeId),
    Client(ClientEvent),
    Incident(Incident),
    /// The end of a fault.
    Step(Step),
    /// The end of a slowdown.
    Speedup(NodeId),
    Stop,
}

pub(super) enum Input {
    Message(Ticket, Copies),
    Timer {
        name: String,
        serial: u64,
    },
    /// `starts` tells the process that asked for it.
    Sync {
        starts: u64,
    },
}

#[derive(Default)]
pub(super) struct Processor {
    queue: VecDeque<Input>,
    /// Whether a [`Due::Work`] is planned.
    is_busy: bool,
    batched: usize,
    /// When the disk begins and ends its latest sync.
    sync_begins: Instant,
    sync_ends: Instant,
    /// In place of the costs in [`Conditions`].
    pub(super) slow_input: Option<u64>,
    pub(super) slow_sync: Option<u64>,
}

impl<'w> Timed<'w> {
    /// Takes over a world in any state. Messages before `first_message` count as lost, unless their
    /// link cannot lose them unnoticed.
    pub(crate) fn new(
        world: &'w mut World,
        conditions: Conditions,
        load: Load,
        first_message: u64,
    ) -> Timed<'w> {
        let mut announced = Vec::new();
        let tickets = world.network.queues().flatten().map(|envelope| envelope.ticket);
        let arrives = |it: &Ticket| {
            it.number >= first_message || it.link.is_loop() || world.is_ordered(it.link)
        };
        announced.extend(tickets.filter(arrives).map(SchedulerEvent::Sent));
        for (node, machine) in world.machines() {
            announced.extend(
                (0..machine.journal.syncs_in_progress()).map(|_| SchedulerEvent::SyncBegun(node)),
            );
            for (name, timer) in &machine.timers {
                announced.push(SchedulerEvent::TimerSet {
                    node,
                    name: name.clone(),
                    serial: timer.serial,
                });
            }
        }
        world.announced = Some(announced);
        let random = Seed(world.plan.seed).stream("timed", world.healed_after.is_some().into());
        let (heap, processors, last_arrivals) = Default::default();
        let mut timed = Timed { world, load, random, conditions, heap, processors, last_arrivals };
        timed.handle_announced();
        timed.begin_load();
        timed
    }

    /// Runs for this many nanoseconds, or until a finding.
    pub(crate) fn run_for(&mut self, time: u64) {
        self.after(time, Due::Stop);
        while let Some(due) = self.heap.next_event().filter(|_| !self.world.has_ended()) {
            self.world.set_time(Some(self.heap.now()));
            match due {
                Due::Input(node, input) => self.enqueue(node, input),
                Due::Work(node) => self.work(node),
                Due::Client(event) => self.on_client(event),
                Due::Incident(incident) => self.strike(&incident),
                Due::Step(step) => {
                    self.try_step(&step);
                    step.nodes().into_iter().for_each(|node| self.wake(node));
                }
                Due::Speedup(node) => {
                    let processor = self.processor(node);
                    (processor.slow_input, processor.slow_sync) = (None, None);
                }
                Due::Stop => return,
            }
            self.handle_announced();
        }
    }

    pub(super) fn after(&mut self, time: u64, due: Due) {
        self.heap.at(self.world.now().after(time), due);
    }

    /// Takes a step that an earlier one may have made impossible, and returns whether it happened.
    pub(super) fn try_step(&mut self, step: &Step) -> bool {
        self.world.take(step).is_ok()
    }

    pub(super) fn processor(&mut self, node: NodeId) -> &mut Processor {
        self.processors.entry(node).or_default()
    }

    fn handle_announced(&mut self) {
        for event in self.world.announced.replace(Vec::new()).unwrap_or_default() {
            match event {
                SchedulerEvent::Sent(ticket) => self.plan_arrival(ticket),
                SchedulerEvent::TimerSet { node, name, serial } => {
                    self.plan_timer(node, name, serial)
                }
                SchedulerEvent::SyncBegun(node) => self.plan_sync(node),
                SchedulerEvent::Redirected { client, by, to } => self.on_redirect(client, by, to),
                SchedulerEvent::Ended { request, reply } => self.on_reply(&request, &reply),
            }
        }
    }

    fn plan_arrival(&mut self, ticket: Ticket) {
        let link = ticket.link;
        let arrival = |copies| Due::Input(link.to, Input::Message(ticket, copies));
        let Some(envelope) = self.world.network.get(ticket) else { return };
        if link.is_loop() {
            return self.after(0, arrival(Copies::Last));
        }
        let may_duplicate = self.world.may_duplicate(envelope);
        let is_reset = matches!(envelope.content, Content::LinkReset);
        if self.random.chance(self.conditions.loss) && !is_reset {
            return self.lose(ticket);
        }
        let timeout = nanos(self.world.plan.timing.timeout);
        let way = self.conditions.regions.one_way(link.from, link.to, self.world.plan.nodes);
        let mut at = self.world.now().after(way + self.random.exponential(self.conditions.jitter));
        if link.joins_servers() {
            at = at.after(nanos(self.conditions.traffic.draw_latency(&mut self.random)));
        }
        if self.random.chance(self.conditions.delay) {
            at = at.after(self.random.below(3 * timeout));
        }
        if !self.world.is_ordered(link) && self.random.chance(self.conditions.reordering) {
            at = at.after(self.random.exponential(timeout / 20));
        } else {
            let last = self.last_arrivals.entry(link).or_default();
            at = at.max(*last);
            *last = at;
        }
        if may_duplicate && self.random.chance(self.conditions.duplication) {
            self.heap.at(at, arrival(Copies::More));
            at = at.after(self.random.exponential(timeout / 4));
        }
        self.heap.at(at, arrival(Copies::Last));
    }

    /// A lost message needs no step, unless its link must break.
    fn lose(&mut self, ticket: Ticket) {
        if self.world.is_ordered(ticket.link) {
            let kind = self.world.network.get(ticket).map(|envelope| envelope.kind.clone());
            let selector = Selector { kind, ..Selector::any(ticket.link.from, ticket.link.to) };
            self.try_step(&Step::Drop(selector));
            self.handle_announced();
        }
    }

    fn plan_timer(&mut self, node: NodeId, name: String, serial: u64) {
        if let Some(due) = self.timer_due(node, &name, serial) {
            self.heap.at(due, Due::Input(node, Input::Timer { name, serial }));
        }
    }

    /// `None`: the timer was cancelled or set again, or its process has ended.
    fn timer_due(&self, node: NodeId, name: &str, serial: u64) -> Option<Instant> {
        let machine = self.world.machine(node)?;
        let timer = machine.timers.get(name).filter(|timer| timer.serial == serial)?;
        Some(machine.due(timer, self.world.now()))
    }

    /// Syncs that wait for the disk together end together (group commit).
    fn plan_sync(&mut self, node: NodeId) {
        let (now, usual) = (self.world.now(), self.conditions.sync);
        let starts = self.world.machine(node).map_or(0, |machine| machine.starts);
        let disk = self.processor(node);
        if now >= disk.sync_begins {
            disk.sync_begins = now.max(disk.sync_ends);
            disk.sync_ends = disk.sync_begins.after(disk.slow_sync.unwrap_or(usual));
        }
        let ends = disk.sync_ends;
        self.heap.at(ends, Due::Input(node, Input::Sync { starts }));
    }

    fn enqueue(&mut self, node: NodeId, input: Input) {
        match &input {
            Input::Message(ticket, copies) if self.world.machine(node).is_none() => {
                // The host's client needs no processor.
                let _ = self.world.deliver(*ticket, *copies);
                return;
            }
            Input::Timer { name, serial } if self.timer_due(node, name, *serial).is_none() => {
                return;
            }
            _ => {}
        }
        self.processor(node).queue.push_back(input);
        self.wake(node);
    }

    fn wake(&mut self, node: NodeId) {
        if !self.processor(node).is_busy {
            self.work(node);
        }
    }

    fn work(&mut self, node: NodeId) {
        let Some(machine) = self.world.machine(node) else { return };
        let (is_up, is_paused) = (machine.is_up(), machine.is_paused);
        let processor = self.processor(node);
        processor.is_busy = false;
        while let Some(input) = self.processor(node).queue.pop_front_if(|_| !is_paused) {
            let more_waits = !self.processor(node).queue.is_empty();
            if more_waits && is_up && self.try_step(&Step::Batch(node)) {
                self.processor(node).batched = 0;
            }
            let (sent, taken) = (self.world.network.sent(), self.world.taken());
            self.feed(node, input);
            let was_fed = self.world.taken() > taken;
            self.processor(node).batched += 1;
            if !more_waits || self.processor(node).batched >= BATCH_INPUTS_MAX {
                self.try_step(&Step::EndBatch(node));
            }
            let work = u64::from(was_fed) + self.world.network.sent() - sent;
            if work > 0 {
                let usual = self.conditions.processor;
                let processor = self.processor(node);
                processor.is_busy = true;
                let cost = processor.slow_input.unwrap_or(usual) + usual * (work - 1);
                return self.after(cost, Due::Work(node));
            }
        }
    }

    fn feed(&mut self, node: NodeId, input: Input) {
        match input {
            Input::Message(ticket, copies) => {
                if self.world.deliver(ticket, copies) != Err(Impossible::Cut) {
                    return;
                }
                match self.world.network.get(ticket).map(|envelope| &envelope.content) {
                    Some(Content::LinkReset) => {
                        self.after(RECONNECT_INTERVAL, Due::Input(node, input))
                    }
                    _ => self.lose(ticket),
                }
            }
            Input::Timer { name, serial } => match self.timer_due(node, &name, serial) {
                // The clock has slowed down since.
                Some(due) if due > self.world.now() => self.plan_timer(node, name, serial),
                Some(_) => drop(self.try_step(&Step::Timer { node, name })),
                None => {}
            },
            Input::Sync { starts } => {
                if self.world.machine(node).is_some_and(|machine| machine.starts == starts) {
                    self.try_step(&Step::Sync(node));
                }
            }
        }
    }
}

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        self.world.announced = None;
    }
}
