//! Relay: passes the bytes of a session between its client and the node that runs it.
//!
//! It reads only the heads of the answers, and the client's messages only once that node is lost.
//! Each direction has a bounded buffer, so a slow reader slows its sender down. Not here: what
//! becomes of the session then (`sql_tasks::Gateway`), and how it leaves and comes back (`moves`).

use super::peer::Peer;
use super::rare_event::RareEvent;
use crate::limits::{KEPT_BYTES, MESSAGE_BYTES_MAX, READ_BYTES, RELAY_BYTES, UNANSWERED_BYTES_MAX};
use crate::wire::backend;
use crate::wire::frontend::FrontendMessage;
use crate::wire::relayed::{self, HEAD, Progress, message_length};
use bytes::{Buf, BytesMut};
use node::SecureStream;
use sql::Request;
use sql_tasks::{Gateway, PROBE_INTERVAL, Redirect, is_lost};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use table_tasks::Tables;
use tasks::SharedHost;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

const ERROR_RESPONSE: u8 = b'E';
const COPY_IN_RESPONSE: u8 = b'G';
/// Notices and changed settings answer no request.
const ASYNCHRONOUS: [u8; 3] = *b"NSA";

pub(super) struct Relay {
    pub(super) gateway: Gateway,
    host: SharedHost,
    tables: Arc<Tables>,
    pub(super) peer: Peer,
    /// What the client has sent, from the first request without an answer on if `is_kept`.
    requests: BytesMut,
    /// How many of these bytes the other node was sent, and how many came before them.
    sent: usize,
    forgotten: u64,
    /// The count of the client's bytes up to the last answered request.
    answered: u64,
    /// So many bytes before the client's are the gateway's own, and not sent yet.
    preface: usize,
    /// Its first request was redirected, and so goes to this node in any case.
    is_redirected: bool,
    /// What is missing of a message that the client has begun to get.
    rest_of_message: usize,
    pub(super) output: Output,
    /// See [`relayed::Opening::revision`].
    pub(super) revision: Option<u64>,
    watch: Watch,
}

/// What the client has got since the end of the last answer.
#[derive(Clone, Copy, Default)]
pub(super) struct Output {
    pub(super) has_any: bool,
    pub(super) has_error: bool,
    has_begun_copy: bool,
}

/// Finds out whether a node that does not answer is still there.
enum Watch {
    Off,
    /// With whether anything has arrived since it was set.
    Timer(RareEvent<()>, bool),
    Probe(RareEvent<bool>),
}

/// Why a relay has stopped.
pub(super) enum Stop {
    ClientLeft,
    /// The other node has ended the session, and said why.
    Ended,
    /// The session belongs elsewhere, and its next request has arrived.
    Leaves,
    /// See [`Progress::Redirect`].
    Redirect((Box<Redirect>, u64, bool)),
    Lost,
}

/// The requests without an answer, and what has arrived of the next one.
pub(super) struct Unanswered {
    pub(super) requests: Vec<Request>,
    pub(super) bytes: BytesMut,
    /// How many of the bytes are whole messages.
    pub(super) whole_bytes: usize,
}

impl Relay {
    pub(super) fn new(
        gateway: Gateway,
        peer: Peer,
        host: SharedHost,
        tables: Arc<Tables>,
    ) -> Relay {
        Relay {
            gateway,
            host,
            tables,
            peer,
            requests: BytesMut::new(),
            sent: 0,
            forgotten: 0,
            answered: 0,
            preface: 0,
            is_redirected: false,
            rest_of_message: 0,
            output: Output::default(),
            revision: None,
            watch: Watch::Off,
        }
    }

    /// For a request that another node has withdrawn. The preface goes before it.
    pub(super) fn redirected(self, preface: BytesMut) -> Relay {
        Relay { preface: preface.len(), requests: preface, is_redirected: true, ..self }
    }

    /// Relays until there is a reason to stop. `unread` is what the client has sent already.
    pub(super) async fn run(
        &mut self,
        unread: BytesMut,
        client: &mut SecureStream,
        out: &mut BytesMut,
    ) -> Stop {
        self.requests.unsplit(unread);
        let stop = poll_fn(|context| {
            loop {
                match self.step(context, client, out) {
                    Ok(true) => {}
                    Ok(false) => return Poll::Pending,
                    Err(stop) => return Poll::Ready(stop),
                }
            }
        });
        let stop = stop.await;
        self.requests.advance(std::mem::take(&mut self.preface));
        stop
    }

    /// Ends the stream, which the other node takes as the sign to send its last report.
    pub(super) async fn ask_for_last_report(&mut self) {
        if self.peer.stream.shutdown().await.is_ok()
            && let Some(Progress::Report { report, revision, .. }) = self.peer.next_progress().await
        {
            self.gateway.note_report(*report, false);
            self.revision = revision;
        }
    }

    pub(super) fn into_parts(self) -> (Gateway, Peer) {
        (self.gateway, self.peer)
    }

    /// The client's bytes behind the first so many, if they are kept. Also returns whether the
    /// other node has got only whole messages.
    pub(super) fn take_from(&mut self, taken: u64) -> Option<(BytesMut, bool)> {
        let start = usize::try_from(taken.checked_sub(self.forgotten)?).ok()?;
        (start <= self.sent).then(|| self.forget(start))?;
        let mut end = 0;
        while let Some(length) = self.requests.get(end..self.sent).and_then(message_length) {
            end += length;
        }
        Some((std::mem::take(&mut self.requests), end == self.sent))
    }

    /// The same bytes from the other node, whose session then ends.
    pub(super) async fn fetch_from(&mut self, taken: u64) -> Option<BytesMut> {
        self.peer.stream.shutdown().await.ok()?;
        let Progress::Unread(unread) = self.peer.next_progress().await? else { return None };
        let is_all = taken.checked_add(unread.len() as u64)? == self.forgotten + self.sent as u64;
        is_all.then(|| [&unread[..], &self.requests[self.sent..]].concat()[..].into())
    }

    /// Whether the client has only whole messages, so that others can follow.
    pub(super) fn is_between_messages(&self) -> bool {
        self.rest_of_message == 0
    }

    /// `None` if the conversation cannot go on with another node.
    pub(super) fn take_unanswered(&mut self) -> Option<Unanswered> {
        let is_kept = self.forgotten == self.answered;
        (is_kept && self.is_between_messages() && !self.output.has_begun_copy).then_some(())?;
        let bytes = std::mem::take(&mut self.requests);
        let (all, mut requests, mut whole_bytes) = (bytes.clone().freeze(), Vec::new(), 0);
        // What the other node cannot have got whole is sent to the next one.
        while let Some(length) =
            message_length(&all[whole_bytes..]).filter(|it| whole_bytes + it <= self.sent)
        {
            let body = all.slice(whole_bytes + HEAD..whole_bytes + length);
            match FrontendMessage::decode(all[whole_bytes], body).ok()? {
                FrontendMessage::Whole(query @ Request::Query { .. }) => requests.push(query),
                FrontendMessage::Extended(request) => requests.push(request),
                FrontendMessage::Sync => requests.push(Request::Sync),
                FrontendMessage::Flush => {}
                // The session ends once it is back.
                FrontendMessage::Terminate => break,
                _ => return None,
            }
            whole_bytes += length;
        }
        Some(Unanswered { requests, bytes, whole_bytes })
    }

    /// Does what needs no wait. Returns whether there was anything.
    fn step(
        &mut self,
        context: &mut Context<'_>,
        client: &mut SecureStream,
        out: &mut BytesMut,
    ) -> Result<bool, Stop> {
        let mut has_worked = false;
        if self.requests.len() - self.sent < RELAY_BYTES {
            has_worked |= poll_read(context, client, &mut self.requests).ok_or(Stop::ClientLeft)?;
        }
        // A node that has closed its side may have left answers, so only a read tells of its loss.
        if self.sent < self.requests.len() {
            let is_answered = self.forgotten + self.sent as u64 == self.answered;
            let may_leave = is_answered && (self.answered > 0 || !self.is_redirected);
            if may_leave && self.gateway.should_leave(&*self.host) {
                return Err(Stop::Leaves);
            }
            self.gateway.note_request();
        }
        let unsent = &self.requests[self.sent..];
        let written = poll_write(context, &mut self.peer.stream, unsent).unwrap_or(0);
        let own = self.preface.min(written);
        self.requests.advance(own);
        (self.preface, self.sent) = (self.preface - own, self.sent + written - own);
        if self.sent > UNANSWERED_BYTES_MAX {
            self.forget(self.sent);
        }
        let mut has_heard = false;
        if out.len() < RELAY_BYTES {
            let Peer { stream, answers, .. } = &mut self.peer;
            has_heard = poll_read(context, stream, answers).ok_or(Stop::Lost)?;
            self.pass_on_answers(out)?;
        }
        let taken = poll_write(context, client, out).map_err(|_| Stop::ClientLeft)?;
        out.advance(taken);
        self.poll_watch(context, has_heard || !out.is_empty())?;
        Ok(has_worked || written > 0 || has_heard || taken > 0)
    }

    fn pass_on_answers(&mut self, out: &mut BytesMut) -> Result<(), Stop> {
        loop {
            let part = self.rest_of_message.min(self.peer.answers.len());
            out.extend_from_slice(&self.peer.answers[..part]);
            self.peer.answers.advance(part);
            self.rest_of_message -= part;
            let Some(length) = message_length(&self.peer.answers) else { return Ok(()) };
            let kind = self.peer.answers[0];
            // A short message goes on only whole, so that an error can follow it after a loss.
            let waits =
                length > self.peer.answers.len() && (kind == relayed::KIND || length <= READ_BYTES);
            match kind {
                _ if waits && length > MESSAGE_BYTES_MAX => return Err(Stop::Lost),
                _ if waits => return Ok(()),
                relayed::KIND => self.take_progress(length, out)?,
                _ => {
                    self.output.has_any |= !ASYNCHRONOUS.contains(&kind);
                    self.output.has_error |= kind == ERROR_RESPONSE;
                    self.output.has_begun_copy |= kind == COPY_IN_RESPONSE;
                    self.rest_of_message = length;
                }
            }
        }
    }

    fn take_progress(&mut self, length: usize, out: &mut BytesMut) -> Result<(), Stop> {
        let body = self.peer.answers.split_to(length).freeze().slice(HEAD..);
        let (report, taken, is_ready, revision) = match Progress::decode(body) {
            Ok(Progress::Report { report, taken, is_ready, revision }) => {
                (report, taken, is_ready, revision)
            }
            Ok(Progress::Redirect { redirect, taken, stays, revision }) => {
                self.revision = revision;
                return Err(Stop::Redirect((redirect, taken, stays)));
            }
            Ok(Progress::Ended) => return Err(Stop::Ended),
            Ok(Progress::Unread(_)) | Err(_) => return Err(Stop::Lost),
        };
        if let Some(taken) = taken.filter(|taken| *taken <= self.forgotten + self.sent as u64) {
            if is_ready {
                backend::put_ready(out, report.status);
            }
            self.forget(taken.saturating_sub(self.forgotten) as usize);
            (self.answered, self.output) = (taken, Output::default());
        }
        self.gateway.note_report(*report, is_ready);
        self.revision = revision;
        Ok(())
    }

    /// Drops the first bytes of the requests, which were sent.
    fn forget(&mut self, bytes: usize) {
        self.requests.advance(bytes);
        (self.sent, self.forgotten) = (self.sent - bytes, self.forgotten + bytes as u64);
        if self.requests.is_empty() && self.requests.capacity() > KEPT_BYTES / 4 {
            self.requests = BytesMut::new();
        }
    }

    /// The timer outlasts many requests, so the usual one sets up nothing.
    fn poll_watch(&mut self, context: &mut Context<'_>, has_heard: bool) -> Result<(), Stop> {
        let is_waiting =
            self.forgotten + self.requests.len() as u64 > self.answered || self.gateway.is_pinned();
        loop {
            self.watch = match &mut self.watch {
                Watch::Off if !is_waiting => return Ok(()),
                Watch::Off => {
                    Watch::Timer(RareEvent::new(tokio::time::sleep(PROBE_INTERVAL)), false)
                }
                Watch::Timer(timer, was_heard) => {
                    *was_heard |= has_heard;
                    if Pin::new(timer).poll(context).is_pending() {
                        return Ok(());
                    }
                    if *was_heard || !is_waiting {
                        Watch::Off
                    } else {
                        let (host, node, group) =
                            (Arc::clone(&self.host), self.gateway.node(), self.gateway.group());
                        let tables = Arc::clone(&self.tables);
                        Watch::Probe(RareEvent::new(async move {
                            is_lost(&*host, &tables, node, group).await
                        }))
                    }
                }
                Watch::Probe(_) if has_heard => Watch::Off,
                Watch::Probe(probe) => match Pin::new(probe).poll(context) {
                    Poll::Pending => return Ok(()),
                    Poll::Ready(true) => return Err(Stop::Lost),
                    Poll::Ready(false) => Watch::Off,
                },
            };
        }
    }
}

/// Whether something has arrived. `None`: the other side is gone.
fn poll_read(
    context: &mut Context<'_>,
    stream: &mut SecureStream,
    into: &mut BytesMut,
) -> Option<bool> {
    if into.capacity() - into.len() < READ_BYTES / 4 {
        into.reserve(READ_BYTES);
    }
    match pin!(stream.read_buf(into)).poll(context) {
        Poll::Pending => Some(false),
        Poll::Ready(Ok(1..)) => Some(true),
        Poll::Ready(_) => None,
    }
}

/// How many bytes the stream has taken.
fn poll_write(
    context: &mut Context<'_>,
    stream: &mut SecureStream,
    bytes: &[u8],
) -> io::Result<usize> {
    let mut written = 0;
    if !bytes.is_empty()
        && let Poll::Ready(count) = Pin::new(&mut *stream).poll_write(context, bytes)
    {
        written = count?;
    }
    // TLS may have kept some.
    if let Poll::Ready(Err(error)) = Pin::new(stream).poll_flush(context) {
        return Err(error);
    }
    Ok(written)
}
