//! Relays: a session runs as a guest at another member than its client's.
//!
//! A *wire* stands for the connection between the two. It carries the messages, and is closed once
//! one end has dropped it. Each message is announced by a call between the members, which meets
//! the faults of the network.

use super::connection::{Member, lock};
use super::local_session::{Answer, LocalSession};
use bytes::Bytes;
use clocks::GroupId;
use sql::{Checkpoint, Error, TransactionStatus};
use sql_tasks::{Gateway, PROBE_INTERVAL, Redirect, Report, gateway_loss, is_lost};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use table_tasks::{OpenRelay, RelayName, Tables};
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// The first byte of these calls. No service has it.
const KIND: u8 = 250;
/// How long a gateway waits for a session to be opened or given back.
const MOVE_TIMEOUT: Duration = Duration::from_secs(1);
/// A member notices within this time that a gateway has closed its wire.
const CLOSE_DELAY: Duration = Duration::from_millis(200);

/// All wires of a world, by their numbers.
#[derive(Clone, Default)]
pub(super) struct Wires(Arc<Mutex<Vec<Weak<Wire>>>>);

#[derive(Default)]
struct Wire {
    request: Mutex<Option<Message>>,
    reply: Mutex<Option<Reply>>,
}

enum Message {
    Open {
        database: String,
        checkpoint: Bytes,
        relay: RelayName,
        arrival: Arrival,
    },
    /// With the changes that wake a dormant session.
    Query(String, Option<(Bytes, Arrival)>),
    Leave,
}

/// See [`sql_tasks::SessionRunner::arrive`].
type Arrival = (Option<GroupId>, bool);

/// How a query has ended at another member.
pub(super) enum Relayed {
    /// With whether the session goes on.
    Answered(Result<Answer, Error>, bool),
    Redirected(Box<Redirect>),
    Lost,
}

struct Reply {
    redirect: Option<Box<Redirect>>,
    answer: Result<Answer, Error>,
    /// `None`: the session was told to end.
    report: Option<Report>,
}

/// The sessions that wait at a member for their gateways, by the numbers of their wires.
#[derive(Default)]
pub(super) struct Guests(Mutex<BTreeMap<usize, (Arc<Wire>, LocalSession)>>);

/// A gateway's end of a wire.
pub(super) struct Peer {
    open: OpenRelay,
    wire: Arc<Wire>,
    call: Bytes,
}

/// A session that runs at another member.
pub(super) struct Relay {
    pub(super) gateway: Gateway,
    pub(super) status: TransactionStatus,
    pub(super) peer: Peer,
    /// Its next query was redirected, and goes to this member in any case.
    pub(super) is_redirected: bool,
    waking: Option<Checkpoint>,
    host: SharedHost,
    tables: Arc<Tables>,
}

impl Peer {
    /// `None` if the other member does not take the session.
    pub(super) async fn open(
        member: &Member,
        gateway: &mut Gateway,
        database: &str,
        is_redirected: bool,
    ) -> Option<Peer> {
        let wire = Arc::default();
        let number = {
            let mut wires = lock(&member.wires.0);
            wires.push(Arc::downgrade(&wire));
            wires.len() - 1
        };
        let call = [&[KIND][..], &number.to_be_bytes()].concat().into();
        let (database, checkpoint) = (database.to_owned(), gateway.checkpoint().encode());
        let peer = Peer { open: member.tables.open_relay(&*member.host), wire, call };
        let (relay, arrival) = (peer.open.name(), (gateway.group(), is_redirected));
        let message = Message::Open { database, checkpoint, relay, arrival };
        let opening = peer.send(&*member.host, gateway, message);
        let report = member.host.within(MOVE_TIMEOUT, opening).await??.report?;
        gateway.note_report(report, false);
        Some(peer)
    }

    pub(super) fn is_closed(&self) -> bool {
        Arc::strong_count(&self.wire) == 1
    }

    async fn send(&self, host: &dyn Host, gateway: &Gateway, message: Message) -> Option<Reply> {
        *lock(&self.wire.request) = Some(message);
        host.call(gateway.node(), self.call.clone()).await?;
        lock(&self.wire.reply).take()
    }
}

impl Relay {
    pub(super) fn new(member: &Member, gateway: Gateway, peer: Peer) -> Relay {
        let (host, tables) = (Arc::clone(&member.host), Arc::clone(&member.tables));
        let status = TransactionStatus::Idle;
        Relay { gateway, status, peer, is_redirected: false, waking: None, host, tables }
    }

    /// `waking` has the changes for a dormant session.
    pub(super) fn redirected(self, waking: Option<Checkpoint>) -> Relay {
        Relay { is_redirected: true, waking, ..self }
    }

    pub(super) async fn query(&mut self, text: &str) -> Relayed {
        self.gateway.note_request();
        self.is_redirected = false;
        let waking = self.waking.take().map(|it| (it.encode(), (self.gateway.group(), true)));
        let sent = self.send(Message::Query(text.to_owned(), waking));
        match first_of(sent, self.loss()).await {
            None => Relayed::Lost,
            Some(Reply { redirect: Some(redirect), .. }) => Relayed::Redirected(redirect),
            Some(Reply { answer, report: None, .. }) => Relayed::Answered(answer, false),
            Some(Reply { answer, report: Some(report), .. }) => {
                self.status = report.status;
                self.gateway.note_report(report, true);
                Relayed::Answered(answer, true)
            }
        }
    }

    /// Asks for the last changes of the session, which then ends at the other member.
    pub(super) async fn leave(&mut self) {
        let reply = self.host.within(MOVE_TIMEOUT, self.send(Message::Leave)).await;
        if let Some(report) = reply.flatten().and_then(|reply| reply.report) {
            self.gateway.note_report(report, false);
        }
    }

    async fn send(&self, message: Message) -> Option<Reply> {
        self.peer.send(&*self.host, &self.gateway, message).await
    }

    /// Returns once the other member has closed the wire without a reply, or is given up.
    async fn loss(&self) -> Option<Reply> {
        loop {
            self.host.pause(PROBE_INTERVAL).await;
            if self.peer.is_closed()
                || is_lost(&*self.host, &self.tables, self.gateway.node(), self.gateway.group())
                    .await
            {
                return lock(&self.peer.wire.reply).take().filter(|reply| reply.report.is_none());
            }
        }
    }
}

pub(super) fn is_call(content: &[u8]) -> bool {
    content.first() == Some(&KIND)
}

/// Serves the message that a call announces.
pub(super) async fn answer(member: Weak<Member>, call: Bytes) -> Option<Bytes> {
    let (member, number) = (member.upgrade()?, usize::from_be_bytes(*call.last_chunk()?));
    let wire = lock(&member.wires.0)[number].upgrade()?;
    let message = lock(&wire.request).take()?;
    let kept = lock(&member.guests.0).remove(&number).map(|(_, guest)| guest);
    let (mut guest, answer) = match message {
        Message::Open { database, checkpoint, relay, arrival } => {
            let checkpoint = Checkpoint::decode(&checkpoint).expect("a gateway has encoded it");
            let mut guest = member.open(&database, Some((checkpoint, true))).await.ok()?;
            guest.runner.arrive(arrival.0, arrival.1);
            member.host.leads(guest.runner.wanted_group(&guest.session)?)?;
            guest.runner.serve_relay(relay);
            let ending =
                end_when_closed(Arc::clone(&member), relay, (number, Arc::downgrade(&wire)));
            member.host.spawn(Box::pin(ending));
            (Some(guest), Ok(Answer::default()))
        }
        Message::Query(text, waking) => {
            let mut guest = kept?;
            if let Some((changes, arrival)) = waking {
                guest.session.wake(Checkpoint::decode(&changes).expect("a gateway has encoded it"));
                guest.runner.arrive(arrival.0, arrival.1);
            }
            guest.query(&text).await
        }
        Message::Leave => {
            let mut guest = kept?;
            let changes = Some(guest.session.last_checkpoint_changes());
            let report = Some(Report { changes, ..guest.runner.report(&mut guest.session) });
            *lock(&wire.reply) =
                Some(Reply { answer: Ok(Answer::default()), report, redirect: None });
            return Some(Bytes::new());
        }
    };
    let report = guest.as_mut().map(|guest| guest.runner.report(&mut guest.session));
    let redirect = guest.as_mut().and_then(|guest| guest.runner.take_redirect());
    *lock(&wire.reply) = Some(Reply { redirect, answer, report });
    lock(&member.guests.0).extend(guest.map(|guest| (number, (wire, guest))));
    Some(Bytes::new())
}

/// Ends a guest that waits, once its gateway has closed the wire or is lost.
async fn end_when_closed(
    member: Arc<Member>,
    relay: RelayName,
    (number, wire): (usize, Weak<Wire>),
) {
    let host: &dyn Host = &*member.host;
    let closed = async {
        while wire.strong_count() > 1 {
            host.pause(CLOSE_DELAY).await;
        }
    };
    first_of(closed, gateway_loss(host, &member.tables, relay.gateway)).await;
    while wire.strong_count() > 0 {
        let ended = lock(&member.guests.0).remove(&number);
        if ended.is_some() {
            return;
        }
        host.pause(CLOSE_DELAY).await;
    }
}
