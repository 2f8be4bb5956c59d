//! Sends the stream of a replication slot, and passes the subscriber's confirmations on.
//!
//! Both directions run at once, so a subscriber that takes changes slowly can still show that it
//! lives. The next changes are read only when the last ones are sent.

use super::{Connection, Ended, now_micros};
use crate::limits::{ATTRIBUTE_INTERVAL, KEEPALIVE_INTERVAL, LOGIN_BYTES_MAX, SUBSCRIBER_TIMEOUT};
use crate::message_reader::ReadError;
use crate::wire::backend::{self, Plain};
use crate::wire::frontend::{FrontendMessage, Malformed};
use bytes::{Buf, Bytes, BytesMut};
use keyspace::command::PermissionKind;
use sql::{Format, Request, Session, state};
use sql_replication::Lsn;
use sql_tasks::{Answered, Client, SessionRunner, slot_error};
use table_tasks::ChangeStream;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep_until};

/// Microseconds from 1970 to 2000.
const EPOCH_MICROS: i64 = 946_684_800_000_000;

enum Event {
    /// Some of the output was taken.
    Sent,
    /// The log may have more, or a keepalive is due.
    Idle,
    Received(FrontendMessage),
    Malformed(&'static str),
    Terminated,
}

/// What the subscriber was last told, and when.
struct Told {
    position: Lsn,
    at: Instant,
    is_asked_for: bool,
}

impl Connection {
    /// Returns when the subscriber has ended the stream, and may send further commands.
    pub(super) async fn send_stream(
        &mut self,
        runner: &mut SessionRunner,
        mut session: Box<Session>,
        mut stream: Box<ChangeStream>,
    ) -> Result<Box<Session>, Ended> {
        runner.drop_snapshot();
        self.discard_answer();
        backend::put_copy(&mut self.out, b'W', Format::Text, 0);
        let mut told = Told { position: Lsn(0), at: Instant::now(), is_asked_for: false };
        let (mut heard_at, mut checked_at, mut is_flushed) = (told.at, told.at, false);
        loop {
            match self.next_event(&stream, &mut is_flushed, heard_at).await? {
                Event::Sent => {}
                Event::Idle if checked_at.elapsed() > ATTRIBUTE_INTERVAL => {
                    session = self.check_attribute(runner, session).await?;
                    checked_at = Instant::now();
                }
                Event::Idle => self.put_changes(&mut stream, &mut told, heard_at).await?,
                Event::Received(FrontendMessage::CopyData(status)) => {
                    heard_at = Instant::now();
                    if let Some((flushed, wants_reply)) = standby_status(status) {
                        stream.confirm(flushed);
                        told.is_asked_for |= wants_reply;
                    }
                }
                Event::Received(FrontendMessage::CopyDone) => break,
                Event::Received(FrontendMessage::Flush | FrontendMessage::Sync) => {}
                Event::Received(FrontendMessage::Terminate) => {
                    return Err(Ended("the subscriber left".to_owned()));
                }
                Event::Received(_) => {
                    let why = "invalid standby message type";
                    return Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await);
                }
                Event::Malformed(why) => {
                    return Err(self.dismiss(state::PROTOCOL_VIOLATION, why).await);
                }
                Event::Terminated => return Err(self.terminate().await),
            }
        }
        // Its next command may ask for the slot's position. Otherwise changes are sent again.
        drop(stream.slot().save().await);
        backend::put_plain(&mut self.out, Plain::CopyDone);
        ["COPY 0", "START_REPLICATION"]
            .iter()
            .for_each(|tag| backend::put_complete(&mut self.out, tag));
        Ok(session)
    }

    /// Ends the stream if its role has lost the REPLICATION attribute, which each command checks.
    async fn check_attribute(
        &mut self,
        runner: &mut SessionRunner,
        session: Box<Session>,
    ) -> Result<Box<Session>, Ended> {
        let request = Request::Query { text: "IDENTIFY_SYSTEM".to_owned() };
        let Answered { session, result } =
            runner.answer(self, session, request, now_micros()).await?;
        self.discard_answer();
        runner.drop_snapshot();
        match result {
            Err(error) if error.code == state::INSUFFICIENT_PRIVILEGE => {
                Err(self.dismiss(error.code, &error.message).await)
            }
            _ => Ok(session),
        }
    }

    async fn next_event(
        &mut self,
        changes: &ChangeStream,
        is_flushed: &mut bool,
        heard_at: Instant,
    ) -> Result<Event, Ended> {
        let Connection { stream, reader, out, registration, node, .. } = self;
        let (mut incoming, mut outgoing) = tokio::io::split(stream);
        let send = async {
            if !out.is_empty() {
                *is_flushed = false;
                let taken = outgoing.write_buf(out).await?;
                return if taken > 0 {
                    Ok(Event::Sent)
                } else {
                    Err(std::io::ErrorKind::WriteZero.into())
                };
            }
            if !*is_flushed {
                outgoing.flush().await?;
                *is_flushed = true;
            }
            changes.changed().await;
            Ok::<_, std::io::Error>(Event::Idle)
        };
        tokio::select! {
            biased;
            () = registration.termination.told() => Ok(Event::Terminated),
            () = node.stopping() => Ok(Event::Terminated),
            received = reader.next(&mut incoming, LOGIN_BYTES_MAX) => match received {
                Ok(Some(received)) => Ok(Event::Received(received.message)),
                Ok(None) => Ok(Event::Received(FrontendMessage::Terminate)),
                Err(ReadError::Lost(error)) => Err(error.into()),
                Err(ReadError::Malformed(Malformed(why))) => Ok(Event::Malformed(why)),
            },
            () = sleep_until(heard_at + SUBSCRIBER_TIMEOUT) => {
                Err(Ended("the subscriber has not replied in time".to_owned()))
            }
            sent = send => Ok(sent?),
        }
    }

    /// Adds the next changes to the output, or a keepalive.
    async fn put_changes(
        &mut self,
        stream: &mut ChangeStream,
        told: &mut Told,
        heard_at: Instant,
    ) -> Result<(), Ended> {
        let read = stream.read().await.map_err(|error| slot_error(stream.slot().name(), error));
        let messages = match self.check_access(PermissionKind::Read).and(read) {
            Ok(messages) => messages,
            Err(error) => {
                self.put_dismissal(&error);
                drop(self.flush().await);
                return Err(Ended(error.message.clone()));
            }
        };
        let now = now_micros() - EPOCH_MICROS;
        self.out = BytesMut::with_capacity(messages.iter().map(|it| 30 + it.content.len()).sum());
        messages.iter().for_each(|message| backend::put_change(&mut self.out, message, now));
        let is_due =
            std::mem::take(&mut told.is_asked_for) || told.at.elapsed() > KEEPALIVE_INTERVAL;
        // A subscriber confirms this position once it has stored all changes before it.
        if is_due || (messages.is_empty() && stream.position() > told.position) {
            let wants_reply = heard_at.elapsed() > KEEPALIVE_INTERVAL;
            backend::put_keepalive(&mut self.out, stream.position(), now, wants_reply);
            (told.position, told.at) = (stream.position(), Instant::now());
        }
        Ok(())
    }
}

/// The flushed position of a status update, and whether it asks for a reply.
fn standby_status(mut message: Bytes) -> Option<(Lsn, bool)> {
    (message.try_get_u8() == Ok(b'r') && message.len() >= 33).then_some(())?;
    Some((Lsn((&message[8..]).get_u64()), message[32] != 0))
}
