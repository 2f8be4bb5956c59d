//! Turns: where a session works, and what stops it while it does.
//!
//! Short turns run on the front end's thread, between those of other clients. A statement that
//! turns out to take long goes on in a pool. It ends when its time is up or its client has left,
//! also while it waits for a thread.

use super::{Connection, Ended};
use crate::fair_queue::Place;
use crate::limits::LEFT_CLIENT;
use crate::message_reader::MessageReader;
use crate::turn::{self, Turn};
use node::SecureStream;
use sql::limits::SHORT_TURN;
use sql::{Interrupt, Interrupter, Session};
use std::time::SystemTime;
use tokio::time::{Instant, sleep_until};

impl Connection {
    /// Lets the session work until it needs something. `now` is when the request came.
    pub(super) async fn turn(
        &mut self,
        mut session: Box<Session>,
        ends_at: Option<Instant>,
        now: i64,
    ) -> Result<(Box<Session>, Turn), Ended> {
        if self.is_apart
            && let Some(place) = self.place(&session.interrupter(), ends_at).await
        {
            return self.turn_apart(place, session, ends_at, now).await;
        }
        session.begin_turn(Some(SHORT_TURN));
        let turn = turn::take(&mut session, &mut self.out, now);
        session.end_turn();
        session.take_overtaken();
        Ok((session, turn))
    }

    /// Waits for a thread. `None` if the statement was interrupted: it needs no thread to end.
    async fn place(
        &mut self,
        interrupter: &Interrupter,
        ends_at: Option<Instant>,
    ) -> Option<Place> {
        tokio::select! {
            biased;
            place = self.shared.pool.place(&self.counted_as) => return Some(place),
            () = self.registration.cancelled.notified() => return None,
            () = passed(ends_at), if !self.was_stopped => {
                interrupter.interrupt(Interrupt::TimedOut);
            }
            () = left(&mut self.reader, &mut self.stream, &mut self.left_at),
                if !self.was_stopped =>
            {
                interrupter.interrupt(Interrupt::Cancelled);
            }
        }
        self.was_stopped = true;
        None
    }

    async fn turn_apart(
        &mut self,
        place: Place,
        mut session: Box<Session>,
        ends_at: Option<Instant>,
        now: i64,
    ) -> Result<(Box<Session>, Turn), Ended> {
        let (interrupter, mut out) = (session.interrupter(), std::mem::take(&mut self.out));
        let mut working = self.shared.pool.run(place, move || {
            session.begin_turn(None);
            let turn = turn::take(&mut session, &mut out, now);
            session.end_turn();
            (session, out, turn)
        })?;
        let (mut is_late, mut is_alone) = (false, false);
        let worked = loop {
            tokio::select! {
                worked = &mut working => break worked,
                () = passed(ends_at), if !is_late => {
                    is_late = true;
                    interrupter.interrupt(Interrupt::TimedOut);
                }
                () = left(&mut self.reader, &mut self.stream, &mut self.left_at), if !is_alone => {
                    is_alone = true;
                    interrupter.interrupt(Interrupt::Cancelled);
                }
            }
        };
        let (mut session, out, turn) = worked.map_err(|error| Ended(error.to_string()))?;
        self.out = out;
        // A short statement soon finds a moment between two changes.
        let overtaken = session.take_overtaken();
        if !overtaken.is_empty() {
            self.commits.attempts.on_overtaken(&overtaken);
        }
        Ok((session, turn))
    }
}

pub(super) async fn passed(end: Option<Instant>) {
    match end {
        Some(end) => sleep_until(end).await,
        None => std::future::pending().await,
    }
}

/// Returns a moment after the client has left.
pub(super) async fn left(
    reader: &mut MessageReader,
    stream: &mut SecureStream,
    at: &mut Option<Instant>,
) {
    if at.is_none() {
        reader.left(stream).await;
    }
    sleep_until(*at.get_or_insert_with(Instant::now) + LEFT_CLIENT).await;
}

pub(crate) fn now_micros() -> i64 {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    i64::try_from(since_1970.unwrap_or_default().as_micros()).unwrap_or(i64::MAX)
}
