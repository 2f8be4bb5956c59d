//! The director: code chooses the steps, and reacts to what the nodes report.
//!
//! A script names messages and timers, and so fits one implementation. A director only says who may
//! talk, and until when. So it can lead any Raft into Figure 8 of the paper.

use std::collections::BTreeSet;
use std::time::Duration;

use determinism::{Instant, MILLISECOND};
use protocol::{NodeId, Reply};

use crate::network::{Link, Ticket};
use crate::promises::PROGRESS;
use crate::world::Copies;
use crate::{Detail, Outcome, Plan, PlanError, Reported, Selector, Step, Subject, Verdict};
use crate::{Violation, World, nanos};

/// How long a client waits for its answer, and how long before it asks the next server.
const ANSWER_TIME: Duration = Duration::from_secs(20);
const RETRY_TIME: Duration = Duration::from_millis(300);

/// A world under direction.
pub struct Director {
    world: World,
    timers_fired: usize,
    keeps_copies: bool,
    /// Messages that were delivered and are still in flight. Only `deliver_copies` takes them.
    copies: BTreeSet<u64>,
}

/// The nodes and clients that take part for a while. The others stand still, and hear nothing.
#[derive(Clone, Copy, Debug)]
pub struct Cast<'a> {
    /// Names such as `n1 n2 c1`. Their syncs complete, and their messages to each other arrive.
    pub talking: &'a str,
    /// Those whose timers fire, once no such message is left.
    pub timing_out: &'a str,
}

impl<'a> From<&'a str> for Cast<'a> {
    fn from(all: &'a str) -> Cast<'a> {
        Cast { talking: all, timing_out: all }
    }
}

impl Director {
    /// Starts all servers.
    pub fn new(subject: &Subject, plan: &Plan, detail: Detail) -> Result<Director, PlanError> {
        let world = World::new(subject, plan, detail)?;
        Ok(Director { world, timers_fired: 0, keeps_copies: false, copies: BTreeSet::new() })
    }

    /// Takes steps in the words of a script, separated by semicolons. It skips impossible ones.
    pub fn take(&mut self, steps: &str) {
        for step in steps.split(';') {
            let _ =
                self.world.take(&step.trim().parse().expect("a director's step is well formed"));
        }
    }

    /// Runs single steps until `is_over` holds, for at most this time. Returns whether it holds.
    pub fn run_until<'a>(
        &mut self,
        cast: impl Into<Cast<'a>>,
        time: Duration,
        is_over: impl Fn(&Director) -> bool,
    ) -> bool {
        let Cast { talking, timing_out } = cast.into();
        let (talking, timing_out) = (names(talking), names(timing_out));
        let end = self.world.now().after(nanos(time));
        while !is_over(self) {
            if self.world.has_ended() || self.world.now() > end {
                return false;
            }
            if self.talk(&talking) {
                continue;
            }
            let _ = match self.next_timer(&timing_out).filter(|(due, _)| *due <= end) {
                Some((_, timer)) => {
                    self.timers_fired += 1;
                    self.world.take(&timer)
                }
                None => {
                    let left = end.0 - self.world.now().0 + MILLISECOND;
                    self.world.take(&Step::Wait(Duration::from_millis(left / MILLISECOND)))
                }
            };
        }
        true
    }

    /// Lets this time pass.
    pub fn run_for<'a>(&mut self, cast: impl Into<Cast<'a>>, time: Duration) {
        self.run_until(cast, time, |_| false);
    }

    /// Drops all messages in flight.
    pub fn lose_messages(&mut self) {
        let links: Vec<_> = self.world.network.queues().map(|queue| queue[0].ticket.link).collect();
        for link in links.into_iter().filter(|link| !link.is_loop()) {
            let _ = self.world.take(&Step::Drop(Selector::any(link.from, link.to)));
        }
    }

    /// Calls at the leader if it is among these servers, else at the first, and waits for the
    /// reply.
    pub fn ask(
        &mut self,
        client: &str,
        operation: &str,
        servers: &str,
    ) -> Result<Reply, Violation> {
        let all = names(servers);
        let first = self.world.leader.filter(|leader| all.contains(leader)).unwrap_or(all[0]);
        self.take(&format!("call {client} {first} {operation}"));
        self.await_reply(client, servers)
    }

    /// Runs these servers until the client has its reply. It tries each in turn, if it may retry.
    pub fn await_reply(&mut self, client: &str, servers: &str) -> Result<Reply, Violation> {
        let (name, cast) = (names(client)[0], format!("{servers} {client}"));
        let tries = (ANSWER_TIME.as_millis() / RETRY_TIME.as_millis()) as usize;
        for server in servers.split(' ').cycle().take(tries) {
            if self.run_until(&*cast, RETRY_TIME, |director| director.has_reply(client)) {
                break;
            }
            self.take(&format!("retry {client} {server}"));
        }
        let call = self.world.judge.history().iter().rfind(|call| call.request.id.client == name);
        let reply = call.and_then(|call| Some(call.end.as_ref()?.reply.clone()));
        reply.ok_or_else(|| {
            let operation = call.map(|call| call.request.operation.to_string()).unwrap_or_default();
            let sentence = format!(
                "{client} had no answer to \"{operation}\" after {ANSWER_TIME:?} in which \
                 {servers} ran and could talk"
            );
            Violation { promise: PROGRESS, sentence, witnesses: vec![name] }
        })
    }

    /// Sets whether the network keeps a copy of each message between servers that it delivers.
    pub fn keep_copies(&mut self, keeps: bool) {
        self.keeps_copies = keeps;
    }

    /// Delivers those copies among these nodes, oldest first, and completes their syncs.
    pub fn deliver_copies(&mut self, among: &str) {
        let among = names(among);
        let copies = std::mem::take(&mut self.copies);
        for ticket in self.in_flight(&among).into_iter().filter(|it| copies.contains(&it.number)) {
            let _ = self.world.deliver(ticket, Copies::Last);
            while self.world.take(&Step::Sync(ticket.link.to)).is_ok() {}
        }
    }

    /// Delivers all messages from one server to another, oldest first. The answers stay in flight.
    pub fn deliver_all(&mut self, from: NodeId, to: NodeId) {
        for ticket in self.in_flight(&[from, to]).into_iter().filter(|it| it.link.from == from) {
            let _ = self.world.deliver(ticket, Copies::Last);
            while self.world.take(&Step::Sync(to)).is_ok() {}
        }
    }

    /// Whether the client waits for nothing.
    #[must_use]
    pub fn has_reply(&self, client: &str) -> bool {
        self.world.open_request(names(client)[0]).is_none()
    }

    /// How many timers have fired while it ran the nodes.
    #[must_use]
    pub fn timers_fired(&self) -> usize {
        self.timers_fired
    }

    /// What the nodes have reported so far.
    #[must_use]
    pub fn reports(&self) -> &[Reported] {
        &self.world.reports
    }

    /// The node that has last reported that it leads.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.world.leader
    }

    /// The length of the durable records of a server's journal, as text.
    #[must_use]
    pub fn journal_bytes(&self, server: NodeId) -> usize {
        let records = self.world.machine(server).map_or(&[][..], |it| it.journal.records());
        records.iter().map(|record| format!("{record:?}").len()).sum()
    }

    /// Ends the run. What the checkers have found outweighs the director's own finding.
    #[must_use]
    pub fn finish(mut self, finding: Option<Violation>) -> Outcome {
        if let Some(violation) = finding.filter(|_| self.world.verdict().violation().is_none()) {
            self.world.judge.stop(Verdict::Broken(violation));
        }
        self.world.finish()
    }

    /// Completes a sync, or else delivers the oldest message. Returns false if there is neither.
    fn talk(&mut self, nodes: &[NodeId]) -> bool {
        if nodes.iter().any(|node| self.world.take(&Step::Sync(*node)).is_ok()) {
            return true;
        }
        let mut tickets = self.in_flight(nodes).into_iter();
        let Some(ticket) = tickets.find(|it| !self.copies.contains(&it.number)) else {
            return false;
        };
        let is_kept = self.keeps_copies && ticket.link.joins_servers() && !ticket.link.is_loop();
        self.copies.extend(is_kept.then_some(ticket.number));
        self.world.deliver(ticket, if is_kept { Copies::More } else { Copies::Last }).is_ok()
    }

    /// The messages among these nodes that could arrive now, oldest first.
    fn in_flight(&self, nodes: &[NodeId]) -> Vec<Ticket> {
        let is_open = |link: Link| {
            nodes.contains(&link.from)
                && nodes.contains(&link.to)
                && self.world.is_open(link).is_ok()
        };
        let queues = self.world.network.queues().filter(|queue| is_open(queue[0].ticket.link));
        let mut tickets: Vec<Ticket> = queues.flatten().map(|envelope| envelope.ticket).collect();
        tickets.sort_by_key(|ticket| ticket.number);
        tickets
    }

    fn next_timer(&self, nodes: &[NodeId]) -> Option<(Instant, Step)> {
        let machines = nodes.iter().filter_map(|node| Some((*node, self.world.ready(*node).ok()?)));
        let timers = machines.flat_map(|(node, machine)| {
            let due = |timer| machine.due(timer, self.world.now());
            machine.timers.iter().map(move |(name, timer)| (due(timer), node, name))
        });
        timers.min().map(|(due, node, name)| (due, Step::Timer { node, name: name.clone() }))
    }
}

fn names(text: &str) -> Vec<NodeId> {
    text.split_whitespace().map(|name| name.parse().expect("a director names nodes")).collect()
}
