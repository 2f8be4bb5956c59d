//! Redirects: a request goes to the node that leads its rows, and its session with it.
//!
//! The session stays *dormant* at each node that it leaves this way. So its next visit takes only
//! one message, with what has changed meanwhile. Not here: which requests are redirected
//! (`sql_tasks`), and the first visit (`moves`).

use super::moves::Returned;
use super::peer::Peer;
use super::relay::Relay;
use super::{Connection, Ended, Next};
use crate::limits::{DORMANT_GUEST, DORMANT_PEER, MESSAGE_BYTES_MAX, MOVE_TIMEOUT, READ_BYTES};
use crate::wire::relayed::{Progress, Waking, message_length, revision_of};
use bytes::{Buf, BytesMut};
use clocks::NodeId;
use sql::Session;
use sql_tasks::{Gateway, Redirect};
use std::collections::BTreeMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

/// What a gateway keeps of a session that was redirected.
#[derive(Default)]
pub(super) struct Dormant {
    /// With when the session has left each.
    peers: BTreeMap<NodeId, (Peer, Instant)>,
    here: Option<Returned>,
    /// While the session runs at this node. Otherwise the relay has it.
    gateway: Option<Gateway>,
}

impl Dormant {
    /// For a session that runs at its gateway.
    pub(super) fn note_changes(&mut self, session: &mut Session) {
        if let Some((gateway, changes)) = self.gateway.as_mut().zip(session.checkpoint_changes()) {
            gateway.note_changes(changes);
        }
    }
}

/// At the gateway.
impl Connection {
    /// The session has withdrawn the request that was read last.
    pub(super) async fn redirect(
        &mut self,
        here: Returned,
        redirect: Box<Redirect>,
    ) -> Result<Next, Ended> {
        self.reader.put_back();
        if self.guest.is_some() {
            return self.lie_dormant(here, redirect).await;
        }
        let dormant = self.dormant.get_or_insert_default();
        let first = || Gateway::new(here.session.checkpoint(), None, self.host.member());
        let gateway = dormant.gateway.take().unwrap_or_else(first);
        dormant.here = Some(here);
        self.follow_redirect(gateway, *redirect).await
    }

    /// The other node has withdrawn the request that follows so many of the client's bytes.
    pub(super) async fn redirect_relayed(
        &mut self,
        mut relay: Box<Relay>,
        (redirect, taken, stays): (Box<Redirect>, u64, bool),
    ) -> Result<Next, Ended> {
        let (unread, is_reusable) = match relay.take_from(taken) {
            Some((unread, is_whole)) => (unread, is_whole && stays),
            None => match timeout(MOVE_TIMEOUT, relay.fetch_from(taken)).await {
                Ok(Some(unread)) => (unread, false),
                _ => return Err(self.end_relayed(&mut relay, &Gateway::ending()).await),
            },
        };
        self.reader.replace_unread(unread);
        self.adopt_revision(relay.revision);
        let (gateway, peer) = relay.into_parts();
        if is_reusable {
            let dormant = self.dormant.get_or_insert_default();
            dormant.peers.insert(gateway.node(), (peer, Instant::now()));
        }
        self.follow_redirect(gateway, *redirect).await
    }

    /// The session runs here if the other node does not take it.
    async fn follow_redirect(
        &mut self,
        mut gateway: Gateway,
        redirect: Redirect,
    ) -> Result<Next, Ended> {
        let (node, own) = (redirect.node, self.host.member());
        gateway.note_redirect(redirect.report);
        let (dormant, now) = (self.dormant.get_or_insert_default(), Instant::now());
        dormant.peers.retain(|_, (_, since)| now.duration_since(*since) < DORMANT_PEER);
        if node != own {
            let (mut known, changes) = (dormant.peers.remove(&node), gateway.go_to(node));
            known.take_if(|(peer, _)| !peer.is_silent());
            let mut preface = BytesMut::new();
            let peer = match known.zip(changes) {
                Some(((peer, _), changes)) => {
                    let (relay, revision) =
                        (peer.open.name().number, revision_of(self.caller.as_ref()));
                    Waking { relay, revision, group: gateway.group(), changes }
                        .encode(&mut preface);
                    Some(peer)
                }
                None if self.may_move() => self.open_elsewhere(&mut gateway, true).await,
                None => None,
            };
            if let Some(peer) = peer {
                return Ok(Next::Away(Box::new(self.new_relay(gateway, peer).redirected(preface))));
            }
        }
        let (group, changes) = (gateway.group().filter(|_| node == own), gateway.go_to(own));
        let mut here = match self.dormant.get_or_insert_default().here.take().zip(changes) {
            Some((mut here, changes)) => {
                self.registration.resume(self.registration.number);
                self.registration.attach(here.session.interrupter());
                here.session.wake(changes);
                here
            }
            None => self.come_back(gateway.checkpoint().clone(), true).await?,
        };
        here.runner.arrive(group, true);
        self.dormant.get_or_insert_default().gateway = Some(gateway);
        Ok(Next::Here(Box::new(here)))
    }
}

/// At the node that runs the session.
impl Connection {
    async fn lie_dormant(
        &mut self,
        mut here: Returned,
        redirect: Box<Redirect>,
    ) -> Result<Next, Ended> {
        let guest = self.guest.as_ref().expect("only guests are woken by a gateway");
        let (relay, stays) = (guest.relay, !guest.limit.is_scarce());
        let (taken, revision) = (self.reader.taken_bytes(), revision_of(self.caller.as_ref()));
        self.registration.set_dormant(true);
        Progress::Redirect { redirect, taken, stays, revision }.encode(&mut self.out);
        self.flush().await?;
        let (termination, node) = (self.registration.termination.clone(), self.node.clone());
        let waking = tokio::select! {
            biased;
            waking = self.read_waking(relay) => waking?,
            () = termination.told() => None,
            () = node.stopping() => None,
            () = sleep(DORMANT_GUEST) => None,
        };
        let Some(Waking { revision, group, changes, .. }) = waking else { return Ok(Next::Left) };
        self.adopt_revision(revision);
        self.registration.set_dormant(false);
        here.session.wake(changes);
        here.runner.arrive(group, true);
        Ok(Next::Here(Box::new(here)))
    }

    /// Passes over the client's messages that were sent here in vain. If the gateway ends the
    /// stream instead, it gets them back: it keeps only so many.
    async fn read_waking(&mut self, relay: u64) -> Result<Option<Waking>, Ended> {
        let (mut unread, mut passed) = (self.reader.replace_unread(BytesMut::new()), 0);
        while unread.len() < MESSAGE_BYTES_MAX / 2 {
            while let Some(end) = message_length(&unread[passed..]).map(|length| passed + length)
                && end <= unread.len()
            {
                if let Some(waking) = Waking::decode(&unread[passed..end], relay) {
                    unread.advance(end);
                    self.reader.replace_unread(unread);
                    return Ok(Some(waking));
                }
                passed = end;
            }
            if unread.capacity() - unread.len() < READ_BYTES / 4 {
                unread.reserve(READ_BYTES);
            }
            if self.stream.read_buf(&mut unread).await? == 0 {
                Progress::Unread(unread.freeze()).encode(&mut self.out);
                drop(self.flush().await);
                break;
            }
        }
        self.out.clear();
        drop(self.stream.shutdown().await);
        Ok(None)
    }
}
