//! Network: the messages in flight, by link and in the order of sending.
//!
//! A lost message is one that no step delivers. It stays here, so that a [`Selector`] counts the
//! same messages in a run and in its replay. Not here: when a message arrives (`schedulers`).

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use protocol::host::Datum;
use protocol::{NodeId, Reply, Request, RequestId};

use crate::{Cut, Selector};

/// The kinds of messages that every protocol has beside its own.
pub(crate) const COMMON_KINDS: [&str; 3] = [REQUEST, REPLY, LINK_RESET];
const REQUEST: &str = "Request";
const REPLY: &str = "Reply";
const LINK_RESET: &str = "LinkReset";

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
}

/// Names one message of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    pub(crate) link: Link,
    /// Grows with each message of the run.
    pub(crate) number: u64,
}

#[derive(Clone)]
pub(crate) struct Envelope {
    pub(crate) ticket: Ticket,
    pub(crate) kind: String,
    pub(crate) content: Content,
}

#[derive(Clone)]
pub(crate) enum Content {
    Message(Datum),
    Request(Request),
    Reply(RequestId, Reply),
    /// Marks the gap in an ordered link.
    LinkReset,
}

#[derive(Default)]
pub(crate) struct Network {
    /// Invariant: no queue is empty, and numbers grow along each.
    links: BTreeMap<Link, VecDeque<Envelope>>,
    pub(crate) cuts: Vec<Cut>,
    /// What Byzantine servers never send. The receivers are identities.
    pub(crate) withheld: Vec<Cut>,
    sent: u64,
    in_flight: usize,
    longest_queue: usize,
}

impl Link {
    pub(crate) fn reversed(self) -> Link {
        Link { from: self.to, to: self.from }
    }

    pub(crate) fn is_loop(self) -> bool {
        self.from == self.to
    }

    pub(crate) fn joins_servers(self) -> bool {
        !self.is_loop() && !self.from.is_client() && !self.to.is_client()
    }
}

impl Network {
    /// The number that the next message gets.
    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// The most messages that one link has held.
    pub(crate) fn longest_queue(&self) -> usize {
        self.longest_queue
    }

    pub(crate) fn is_cut(&self, link: Link) -> bool {
        self.cuts.iter().any(|cut| cut.severs(link.from, link.to))
            || self
                .withheld
                .iter()
                .any(|cut| !link.is_loop() && cut.severs(link.from, link.to.identity()))
    }

    pub(crate) fn post(&mut self, link: Link, content: Content) -> &Envelope {
        let kind = match &content {
            Content::Message(message) => message.kind(),
            Content::Request(_) => REQUEST.to_owned(),
            Content::Reply(..) => REPLY.to_owned(),
            Content::LinkReset => LINK_RESET.to_owned(),
        };
        let ticket = Ticket { link, number: self.sent };
        self.sent += 1;
        self.in_flight += 1;
        let queue = self.links.entry(link).or_default();
        queue.push_back(Envelope { ticket, kind, content });
        self.longest_queue = self.longest_queue.max(queue.len());
        &queue[queue.len() - 1]
    }

    /// Oldest first.
    pub(crate) fn on(&self, link: Link) -> impl DoubleEndedIterator<Item = &Envelope> {
        self.links.get(&link).into_iter().flatten()
    }

    /// The queue of each link that has messages in flight.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &VecDeque<Envelope>> {
        self.links.values()
    }

    pub(crate) fn get(&self, ticket: Ticket) -> Option<&Envelope> {
        let queue = self.links.get(&ticket.link)?;
        queue.get(position(queue, ticket).ok()?)
    }

    /// Newest first, and regardless of `older`.
    pub(crate) fn matches(&self, selector: &Selector) -> impl Iterator<Item = Ticket> {
        let matches = |envelope: &&Envelope| {
            let has = |part: &String| envelope.content.to_string().contains(part);
            selector.kind.as_ref().is_none_or(|kind| *kind == envelope.kind)
                && selector.with.as_ref().is_none_or(has)
        };
        let link = Link { from: selector.from, to: selector.to };
        self.on(link).rev().filter(matches).map(|envelope| envelope.ticket)
    }

    /// The selector that names this message now.
    pub(crate) fn selector(&self, envelope: &Envelope) -> Selector {
        let Ticket { link, number } = envelope.ticket;
        let newer = self.on(link).rev().take_while(|other| other.ticket.number > number);
        let older = newer.filter(|other| other.kind == envelope.kind).count();
        Selector { kind: Some(envelope.kind.clone()), older, ..Selector::any(link.from, link.to) }
    }

    pub(crate) fn remove(&mut self, ticket: Ticket) -> Option<Envelope> {
        let queue = self.links.get_mut(&ticket.link)?;
        let envelope = queue.remove(position(queue, ticket).ok()?)?;
        if queue.is_empty() {
            self.links.remove(&ticket.link);
        }
        self.in_flight -= 1;
        Some(envelope)
    }

    /// Removes the link's messages from this number on.
    pub(crate) fn truncate(&mut self, link: Link, number: u64) {
        let newest = |network: &Network| network.on(link).next_back().map(|it| it.ticket);
        while let Some(ticket) = newest(self).filter(|ticket| ticket.number >= number) {
            self.remove(ticket);
        }
    }
}

fn position(queue: &VecDeque<Envelope>, ticket: Ticket) -> Result<usize, usize> {
    queue.binary_search_by_key(&ticket.number, |envelope| envelope.ticket.number)
}

/// What `with` in a selector searches.
impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Message(message) => write!(f, "{message:?}"),
            Content::Request(request) => request.fmt(f),
            Content::Reply(request, reply) => write!(f, "{reply} ({request})"),
            Content::LinkReset => f.write_str("LinkReset"),
        }
    }
}
