//! The steps that act on the network: deliver, duplicate, drop, partition and settle.
//!
//! Invariant of an ordered link: its messages arrive in order and once, and each gap is marked by a
//! `LinkReset` in both directions.

use protocol::host::Event;
use protocol::{Clients, Links, NodeId};

use super::{Impossible, SchedulerEvent, World};
use crate::limits::SETTLE_STEPS_MAX;
use crate::network::{Content, Envelope, Link, Ticket};
use crate::{Selector, Step, Verdict};

/// Whether a message stays in flight after a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copies {
    Last,
    More,
}

impl World {
    pub(crate) fn is_ordered(&self, link: Link) -> bool {
        self.plan.about.links == Links::Ordered && link.joins_servers()
    }

    /// Whether a message on this link could arrive now.
    pub(crate) fn is_open(&self, link: Link) -> Result<(), Impossible> {
        if self.network.is_cut(link) {
            return Err(Impossible::Cut);
        }
        let is_host_client = link.to.is_client() && self.plan.about.clients != Clients::Own;
        if is_host_client { Ok(()) } else { self.ready(link.to).map(drop) }
    }

    pub(crate) fn may_duplicate(&self, envelope: &Envelope) -> bool {
        let link = envelope.ticket.link;
        let is_request = matches!(envelope.content, Content::Request(_) | Content::Reply(..));
        let only_once = is_request && self.plan.about.clients == Clients::AtMostOnce;
        !(link.is_loop() || self.is_ordered(link) || only_once)
    }

    pub(super) fn post(&mut self, link: Link, content: Content) -> Ticket {
        if link.joins_servers() && matches!(content, Content::Message(_)) {
            self.traffic.messages += 1;
            for end in [link.from, link.to] {
                if let Some(count) = self.traffic.by_server.get_mut(end.index()) {
                    *count += 1;
                }
            }
        }
        let envelope = self.network.post(link, content);
        let ticket = envelope.ticket;
        self.picture.push_send(self.taken, self.now, envelope);
        self.announce(|| SchedulerEvent::Sent(ticket));
        ticket
    }

    pub(super) fn select(&self, selector: &Selector) -> Result<Ticket, Impossible> {
        self.network.matches(selector).nth(selector.older).ok_or(Impossible::NoMessage)
    }

    /// Delivers a message, after those ahead of it on an ordered link.
    pub(crate) fn deliver(&mut self, ticket: Ticket, copies: Copies) -> Result<(), Impossible> {
        let envelope = self.network.get(ticket).ok_or(Impossible::NoMessage)?;
        if copies == Copies::More && !self.may_duplicate(envelope) {
            return Err(Impossible::NoDuplicates);
        }
        self.is_open(ticket.link)?;
        while !self.has_ended() {
            let first = self.network.on(ticket.link).next().map(|envelope| envelope.ticket);
            let next = first.filter(|_| self.is_ordered(ticket.link)).unwrap_or(ticket);
            self.begin(|world| {
                let selector = world.network.selector(world.network.get(next).expect("in flight"));
                if copies == Copies::Last {
                    Step::Deliver(selector)
                } else {
                    Step::Duplicate(selector)
                }
            });
            self.arrive(next, copies);
            if next == ticket {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn arrive(&mut self, ticket: Ticket, copies: Copies) {
        let envelope = match copies {
            Copies::Last => self.network.remove(ticket),
            Copies::More => self.network.get(ticket).cloned(),
        };
        let Envelope { kind, content, .. } = envelope.expect("it is in flight");
        let (from, to) = (ticket.link.from.identity(), ticket.link.to);
        self.draw(|| viewer::Event::Deliver { message: ticket.number });
        self.kinds.insert(kind);
        let event = match content {
            Content::Message(message) => Event::Message { from, message },
            Content::Request(request) => Event::Request(request),
            Content::LinkReset => Event::LinkReset(from),
            Content::Reply(request, reply) => return self.receive_reply(from, request, reply),
        };
        // The host's client has no use for a protocol's message.
        if self.machines.contains_key(&to) {
            self.input(to, event);
        }
    }

    pub(super) fn drop_messages(&mut self, selector: &Selector) -> Result<(), Impossible> {
        let link = Link { from: selector.from, to: selector.to };
        let lost: Vec<Ticket> = self.network.matches(selector).skip(selector.older).collect();
        let breaks = self.is_ordered(link) && selector.kind.is_none() && selector.with.is_none();
        if lost.is_empty() && !breaks {
            return Err(Impossible::NoMessage);
        }
        self.begin(|_| Step::Drop(selector.clone()));
        self.draw(|| viewer::Event::Note { node: None, text: format!("drop {selector}") });
        if self.is_ordered(link) {
            self.network.truncate(link, lost.last().map_or(u64::MAX, |oldest| oldest.number));
            self.mark_gap(link);
        } else {
            lost.into_iter().for_each(|ticket| drop(self.network.remove(ticket)));
        }
        Ok(())
    }

    /// The connections of a restarted server are new ones.
    pub(super) fn reopen_links(&mut self, node: NodeId) {
        for from in self.plan.servers().chain(self.plan.twin_servers()) {
            let link = Link { from, to: node };
            if self.is_ordered(link) && from.identity() != node.identity() {
                self.network.truncate(link, 0);
                self.mark_gap(link);
            }
        }
    }

    fn mark_gap(&mut self, link: Link) {
        for link in [link, link.reversed()] {
            let newest = self.network.on(link).next_back();
            if !newest.is_some_and(|envelope| matches!(envelope.content, Content::LinkReset)) {
                self.post(link, Content::LinkReset);
            }
        }
    }

    pub(super) fn change_cuts(&mut self, step: &Step) -> Result<(), Impossible> {
        let cuts = self.network.cuts.len() as u64;
        if *step == Step::Reconnect && cuts == 0 {
            return Err(Impossible::NoChange);
        }
        self.begin(|_| step.clone());
        if let Step::Partition(cut) = step {
            self.network.cuts.push(cut.clone());
            self.draw(|| viewer::Event::Fault { number: cuts, text: step.to_string() });
        } else {
            self.network.cuts.clear();
            (0..cuts).for_each(|number| self.draw(|| viewer::Event::FaultEnd { number }));
        }
        Ok(())
    }

    /// Completes syncs first, and then delivers the oldest message.
    pub(super) fn settle(&mut self, nodes: &[NodeId]) {
        let takes_part = |node: NodeId| nodes.is_empty() || nodes.contains(&node);
        for _ in 0..SETTLE_STEPS_MAX {
            let syncing = self.machines().find(|(node, machine)| {
                let is_ready = takes_part(*node) && self.ready(*node).is_ok();
                is_ready && machine.journal.syncs_in_progress() > 0
            });
            let heads = self.network.queues().map(|queue| queue[0].ticket).filter(|ticket| {
                let link = ticket.link;
                takes_part(link.from) && takes_part(link.to) && self.is_open(link).is_ok()
            });
            let taken = match (syncing.map(|it| it.0), heads.min_by_key(|ticket| ticket.number)) {
                _ if self.has_ended() => return,
                (Some(node), _) => self.complete_sync(node),
                (None, Some(ticket)) => self.deliver(ticket, Copies::Last),
                (None, None) => return,
            };
            taken.expect("the step was found to be possible");
        }
        let why = format!("the nodes were not quiet after {SETTLE_STEPS_MAX} steps of `settle`");
        self.judge.stop(Verdict::Undecided(why));
    }

    /// The deliveries, syncs and timers that are possible now, and the restarts.
    #[must_use]
    pub fn possible_steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for queue in self.network.queues() {
            let link = queue[0].ticket.link;
            let reachable = if self.is_ordered(link) { 1 } else { queue.len() };
            let open = queue.iter().take(reachable).filter(|_| self.is_open(link).is_ok());
            steps.extend(open.map(|envelope| Step::Deliver(self.network.selector(envelope))));
        }
        for (node, machine) in self.machines() {
            if !machine.is_up() {
                steps.push(Step::Restart(node));
            } else if machine.is_paused {
                steps.push(Step::Resume(node));
            } else {
                steps.extend((machine.journal.syncs_in_progress() > 0).then_some(Step::Sync(node)));
                let timers = machine.timers.keys().cloned();
                steps.extend(timers.map(|name| Step::Timer { node, name }));
            }
        }
        steps
    }

    /// The content of the message that a step would deliver.
    #[must_use]
    pub fn content_of(&self, selector: &Selector) -> Option<String> {
        Some(self.network.get(self.select(selector).ok()?)?.content.to_string())
    }
}
