//! Moves: a session leaves the node of its client for the leader of its database, and comes back.
//!
//! The session ends at one node and is restored at the other, which serves it as a *guest*. A
//! session returns to its gateway before it goes to a third node, and runs there while no other
//! node takes it. Not here: passing its bytes on (`relay`), and the shorter way of `redirects`.

use super::peer::Peer;
use super::rare_event::RareEvent;
use super::relay::{Relay, Stop, Unanswered};
use super::{Connection, Ended, Next, now_micros};
use crate::limits::{
    MESSAGE_BYTES_MAX, MOVE_PAUSE, MOVE_PAUSE_MAX, MOVE_TIMEOUT, NEW_ACCOUNTS_WAIT,
};
use crate::wire::backend::{self, Severity};
use crate::wire::relayed::{self, HEAD, Opening, Progress, message_length, revision_of};
use bytes::{Buf, BytesMut};
use clocks::GroupId;
use clocks::NodeId;
use node::{ConnectionLimit, MemberStream};
use sql::{Activity, Checkpoint, LostBlock, Session, TransactionStatus};
use sql_tasks::gateway_loss;
use sql_tasks::{Answered, Gateway, Loss, LostAnswer, Report, SessionRunner};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use table_tasks::RelayName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

/// A session whose client is connected to another node.
pub(super) struct Guest {
    pub(super) client: Option<SocketAddr>,
    pub(super) has_tls: bool,
    /// As its gateway was told last.
    is_pinned: bool,
    /// The number of its relay at the gateway.
    pub(super) relay: u64,
    /// What it counts against.
    pub(super) limit: ConnectionLimit,
}

/// When a session that could not move tries again, and the pause before that.
pub(super) struct MovePause(Instant, Duration);

/// A session that has come back.
pub(super) struct Returned {
    /// It ends before its runner.
    pub(super) session: Box<Session>,
    pub(super) runner: SessionRunner,
    /// Its client has got an error, and has yet to send a Sync.
    pub(super) skips_to_sync: bool,
}

/// At the gateway.
impl Connection {
    /// Has another node take over the session, if it belongs there. It must then end here.
    pub(super) async fn try_to_move(
        &mut self,
        runner: &SessionRunner,
        session: &mut Session,
    ) -> Option<Box<Relay>> {
        let may_move =
            self.guest.is_none() && runner.wanted_group(session).is_some() && self.may_move();
        let mut gateway = may_move.then(|| runner.gateway(session))??;
        let peer = Box::pin(self.open_elsewhere(&mut gateway, false)).await?;
        self.dormant = None;
        Some(Box::new(self.new_relay(gateway, peer)))
    }

    /// False for a while after another node has not taken the session.
    pub(super) fn may_move(&self) -> bool {
        self.move_pause.as_ref().is_none_or(|MovePause(until, _)| Instant::now() >= *until)
    }

    pub(super) fn new_relay(&self, gateway: Gateway, peer: Peer) -> Relay {
        Relay::new(gateway, peer, Arc::clone(&self.host), Arc::clone(&self.shared.tables))
    }

    pub(super) async fn open_elsewhere(
        &mut self,
        gateway: &mut Gateway,
        is_redirected: bool,
    ) -> Option<Peer> {
        let opening = timeout(MOVE_TIMEOUT, self.send_opening(gateway, is_redirected));
        let opened = Box::pin(opening).await.ok().flatten();
        let pause = self
            .move_pause
            .take()
            .map_or(MOVE_PAUSE, |MovePause(_, last)| (2 * last).min(MOVE_PAUSE_MAX));
        self.move_pause = opened.is_none().then(|| MovePause(Instant::now() + pause, pause));
        opened
    }

    async fn send_opening(&mut self, gateway: &mut Gateway, is_redirected: bool) -> Option<Peer> {
        let (mut activity, mut message) = (None, BytesMut::new());
        self.registration.show(|shown| activity.clone_from(shown));
        let open = self.shared.tables.open_relay(&*self.host);
        let opening = Opening {
            activity: activity?,
            relay: open.name().number,
            secret: self.registration.secret,
            revision: revision_of(self.caller.as_ref()),
            connects_by_privilege: self.connects_by_privilege,
            group: gateway.group(),
            is_redirected,
            checkpoint: gateway.checkpoint().clone(),
        };
        opening.encode(&mut message);
        (message.len() <= MESSAGE_BYTES_MAX).then_some(())?;
        let opened = self.node.open_stream(gateway.node()).await;
        let opened =
            opened.inspect_err(|why| tracing::debug!("a session stays at this node: {why}"));
        let MemberStream { mut stream, received, .. } = opened.ok()?;
        stream.write_all(&message).await.ok()?;
        stream.flush().await.ok()?;
        let mut peer = Peer { stream, answers: received, open };
        let Progress::Report { report, .. } = peer.next_progress().await? else { return None };
        gateway.note_report(*report, false);
        Some(peer)
    }

    /// Relays a session until it leaves the other node.
    pub(super) async fn relay(&mut self, mut relay: Box<Relay>) -> Result<Next, Ended> {
        self.registration.relay();
        let (unread, termination) =
            (self.reader.replace_unread(BytesMut::new()), self.registration.termination.clone());
        let stop = tokio::select! {
            biased;
            stop = relay.run(unread, &mut self.stream, &mut self.out) => Some(stop),
            () = termination.told() => None,
            () = self.node.stopping() => None,
        };
        match stop {
            None if relay.is_between_messages() => return Err(self.terminate().await),
            None | Some(Stop::ClientLeft) => return Ok(Next::Left),
            Some(Stop::Ended) => return self.flush().await.map(|()| Next::Left),
            Some(Stop::Redirect(redirect)) => return self.redirect_relayed(relay, redirect).await,
            Some(Stop::Leaves) => {
                drop(timeout(MOVE_TIMEOUT / 2, relay.ask_for_last_report()).await)
            }
            Some(Stop::Lost) if relay.peer.open.is_ended() => {
                return Err(self.end_relayed(&mut relay, &Gateway::ending()).await);
            }
            Some(Stop::Lost) => {}
        }
        let (block, skips_to_sync) = self.take_back(&mut relay).await?;
        self.adopt_revision(relay.revision);
        self.dormant = None;
        let (gateway, _) = relay.into_parts();
        let group = gateway.group();
        let mut here = self.come_back(gateway.into_checkpoint(), false).await?;
        here.runner.arrive(group, false);
        block.into_iter().for_each(|block| here.session.enter_lost_block(block));
        self.show_rest(here.session.transaction_status());
        self.flush().await?;
        Ok(Next::Here(Box::new(Returned { skips_to_sync, ..here })))
    }

    /// The session may have set its own password at another node.
    pub(super) fn adopt_revision(&mut self, revision: Option<u64>) {
        if let (Some(Caller::User { name, revision: known }), Some(revision)) =
            (&self.caller, revision)
            && *known != revision
        {
            self.set_caller(Some(Caller::User { name: name.clone(), revision }));
        }
    }

    /// `reports` says that its gateway goes on keeping a checkpoint.
    pub(super) async fn come_back(
        &mut self,
        checkpoint: Checkpoint,
        reports: bool,
    ) -> Result<Returned, Ended> {
        self.registration.resume(u64::from_be_bytes(node::random_bytes()?));
        let mut runner = self.new_runner();
        let session = Box::pin(self.restore(&mut runner, checkpoint, reports)).await?;
        Ok(Returned { runner, session, skips_to_sync: false })
    }

    /// Answers the requests that the other node has left, or has them read again. Returns the block
    /// in which the session goes on, and whether it skips to the next Sync.
    async fn take_back(&mut self, relay: &mut Relay) -> Result<(Option<LostBlock>, bool), Ended> {
        let Some(Unanswered { requests, mut bytes, whole_bytes }) = relay.take_unanswered() else {
            return Err(self.end_relayed(relay, &Gateway::ending()).await);
        };
        let after = match relay.gateway.on_loss(&requests, relay.output.has_any) {
            Loss::Ends(error) => return Err(self.end_relayed(relay, &error).await),
            Loss::Resends(block) => (block, false),
            Loss::Answers(answers, block) => {
                let skips_to_sync = answers.last().is_some_and(|last| last.status.is_none());
                for (place, LostAnswer { error, status }) in answers.into_iter().enumerate() {
                    if place > 0 || !relay.output.has_error {
                        backend::put_error(&mut self.out, Severity::Error, &error);
                    }
                    status.into_iter().for_each(|status| backend::put_ready(&mut self.out, status));
                }
                bytes.advance(whole_bytes);
                (block, skips_to_sync)
            }
        };
        self.reader.replace_unread(bytes);
        Ok(after)
    }

    pub(super) async fn end_relayed(&mut self, relay: &mut Relay, error: &sql::Error) -> Ended {
        match relay.is_between_messages() {
            true => self.dismiss(error.code, &error.message).await,
            false => Ended(error.message.clone()),
        }
    }

    /// Continues the session of a checkpoint at this node.
    async fn restore(
        &mut self,
        runner: &mut SessionRunner,
        checkpoint: Checkpoint,
        reports: bool,
    ) -> Result<Box<Session>, Ended> {
        let mut session = self.new_session(runner, &[]).await?;
        session.restore(checkpoint, reports);
        let Answered { session, result } = runner.resume(self, session, now_micros()).await?;
        match result {
            Ok(()) => Ok(session),
            Err(error) => Err(self.dismiss(error.code, &error.message).await),
        }
    }
}

/// At the node that runs the session.
impl Connection {
    /// Serves a session for its gateway. `received` is what was read of the stream already.
    pub(crate) async fn serve_guest(
        &mut self,
        gateway: NodeId,
        received: BytesMut,
        limit: ConnectionLimit,
    ) -> Result<(), Ended> {
        let opening = timeout(MOVE_TIMEOUT, self.read_opening(received)).await;
        let opening = opening.map_err(|_| Ended("its gateway said nothing".to_owned()))??;
        let Opening { activity, secret, relay, revision, connects_by_privilege, .. } = opening;
        let has_tls = matches!(activity.encryption, sql::Encryption::Tls(_));
        self.guest =
            Some(Guest { client: activity.client, has_tls, is_pinned: false, relay, limit });
        self.registration.adopt(activity.process_id, secret);
        (self.user, self.database) = (activity.user.clone(), activity.database.clone());
        self.connects_by_privilege = connects_by_privilege;
        if revision.is_some_and(|revision| revision > self.node.accounts().revision()) {
            // The login may be that of a user which was created just now.
            let _ = self.node.read_barrier(GroupId::KEYSPACE, NEW_ACCOUNTS_WAIT).await;
        }
        self.set_caller(
            revision.map(|revision| Caller::User { name: self.user.clone(), revision }),
        );
        self.count_as_user();
        let number = self.registration.number;
        self.registration.show(|shown| *shown = Some(Activity { number, ..activity }));
        let mut runner = self.new_runner();
        let mut session = self.restore(&mut runner, opening.checkpoint, true).await?;
        runner.arrive(opening.group, opening.is_redirected);
        if runner.wanted_group(&session).is_none_or(|group| self.host.leads(group).is_none()) {
            return Err(Ended("this node does not lead its rows".to_owned()));
        }
        let relay = RelayName { gateway, number: relay };
        runner.serve_relay(relay);
        let report = runner.report(&mut session);
        self.put_progress(report, None);
        self.flush().await?;
        self.serve_relayed(relay, Returned { runner, session, skips_to_sync: false }).await
    }

    /// Runs a guest until it ends, or its gateway takes it back or is lost.
    async fn serve_relayed(&mut self, relay: RelayName, here: Returned) -> Result<(), Ended> {
        let (host, tables) = (Arc::clone(&self.host), Arc::clone(&self.shared.tables));
        let loss =
            RareEvent::new(async move { gateway_loss(&*host, &tables, relay.gateway).await });
        let interrupter = here.session.interrupter();
        let served = tokio::select! {
            biased;
            served = self.serve_session(here) => served,
            () = loss => {
                interrupter.interrupt(sql::Interrupt::Terminated);
                return Err(Ended("its gateway does not answer".to_owned()));
            }
        };
        // A client that takes no answers keeps the gateway from hearing of the end in time.
        if served.is_err() && !self.out.is_empty() && !self.node.is_stopping() {
            relay.end(&*self.host).await;
        }
        served
    }

    async fn read_opening(&mut self, mut received: BytesMut) -> Result<Opening, Ended> {
        let refuse = |why: &str| Ended(format!("the opening of a session {why}"));
        loop {
            match message_length(&received) {
                Some(length) if received[0] != relayed::KIND || length > MESSAGE_BYTES_MAX => {
                    return Err(refuse("is damaged"));
                }
                Some(length) if length <= received.len() => {
                    let body = received.split_to(length).freeze().slice(HEAD..);
                    return Opening::decode(body).map_err(|_| refuse("is damaged"));
                }
                _ if self.stream.read_buf(&mut received).await? == 0 => {
                    return Err(refuse("ends early"));
                }
                _ => {}
            }
        }
    }

    /// Tells a guest's gateway what a request has changed, if it needs to know that before the
    /// answer ends.
    pub(super) fn report_changes(&mut self, runner: &SessionRunner, session: &mut Session) {
        let Some(guest) = &self.guest else { return };
        let report = runner.report(session);
        if report.changes.is_some() || report.is_pinned != guest.is_pinned {
            self.put_progress(report, None);
        }
    }

    /// Ends an answer. For a guest, the gateway does that.
    pub(super) fn put_ready(&mut self, runner: &SessionRunner, session: &mut Session) {
        match self.guest {
            Some(_) => self.put_progress(runner.report(session), Some(true)),
            None => {
                self.dormant.iter_mut().for_each(|dormant| dormant.note_changes(session));
                backend::put_ready(&mut self.out, session.transaction_status());
            }
        }
    }

    /// For a Flush after messages that have only prepared statements. Some drivers send no Sync
    /// then, and their sessions count as idle.
    pub(super) async fn flush_prepared(
        &mut self,
        runner: &SessionRunner,
        session: &mut Session,
    ) -> Result<(), Ended> {
        if self.guest.is_some() {
            self.put_progress(runner.report(session), Some(false));
        }
        self.flush().await
    }

    /// The client has ended the session. If that is a guest, its gateway must not reopen it.
    pub(super) async fn report_end(&mut self) -> Result<(), Ended> {
        if self.guest.is_none() {
            return Ok(());
        }
        Progress::Ended.encode(&mut self.out);
        self.flush().await
    }

    /// The stream of a session has ended. If that is a guest, its gateway may want it back.
    pub(super) async fn report_last_changes(
        &mut self,
        runner: &SessionRunner,
        session: &mut Session,
    ) {
        if self.guest.is_some() && session.transaction_status() == TransactionStatus::Idle {
            let changes = Some(session.last_checkpoint_changes());
            self.put_progress(Report { changes, ..runner.report(session) }, None);
            drop(self.flush().await);
        }
    }

    /// Adds the error that ends a connection. A guest whose node stops gets none, and goes on at
    /// its gateway.
    pub(super) fn put_dismissal(&mut self, error: &sql::Error) {
        if self.guest.is_none() || !self.node.is_stopping() {
            backend::put_error(&mut self.out, Severity::Fatal, error);
            self.guest.iter().for_each(|_| Progress::Ended.encode(&mut self.out));
        }
    }

    /// `answered` says that all requests so far are answered, and whether ReadyForQuery follows.
    fn put_progress(&mut self, report: Report, answered: Option<bool>) {
        let (taken, is_ready) =
            (answered.map(|_| self.reader.taken_bytes()), answered == Some(true));
        self.guest.iter_mut().for_each(|guest| guest.is_pinned = report.is_pinned);
        let revision = revision_of(self.caller.as_ref());
        Progress::Report { report: Box::new(report), taken, is_ready, revision }
            .encode(&mut self.out);
    }
}
