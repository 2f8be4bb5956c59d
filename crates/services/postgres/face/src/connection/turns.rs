//! Turns: where a session works, and what stops it while it does.
//!
//! Short turns run on the front end's thread, between those of other clients. A statement that
//! takes long or waits in place goes on in a pool. It ends when its time is up or its client has
//! left, also while it waits for a thread.

use super::{Connection, Ended};
use crate::fair_queue::{FairQueue, Place};
use crate::limits::LEFT_CLIENT;
use crate::message_reader::MessageReader;
use crate::turn_apart::TurnApart;
use clocks::Monotonic;
use node::SecureStream;
use sql::{Answer, Interrupt, Interrupter, Session};
use sql_tasks::{Apart, Length, passed};
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};

impl Connection {
    /// Waits for a thread. `None` if the statement was interrupted: it needs no thread to end.
    async fn place(
        &mut self,
        queue: Arc<FairQueue>,
        interrupter: &Interrupter,
        ends_at: Option<Monotonic>,
    ) -> Option<Place> {
        tokio::select! {
            biased;
            place = queue.wait(&self.counted_as) => return Some(place),
            () = self.registration.cancelled.notified() => return None,
            () = passed(&*self.host, ends_at), if !self.was_stopped => {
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

    pub(super) async fn start_apart(
        &mut self,
        session: Box<Session>,
        length: Length,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> Result<Apart, Ended> {
        let pool = &self.shared.pool;
        let queue = if session.has_reserved_memory() { &pool.reserved } else { pool.queue(length) };
        let Some(place) = self.place(Arc::clone(queue), &session.interrupter(), ends_at).await
        else {
            return Ok(Apart::Ended(session, None));
        };
        let out = std::mem::take(&mut self.out);
        let turn = TurnApart::start(&self.shared.pool, (place, length), session, out, now)?;
        self.follow(turn, ends_at).await
    }

    /// A statement that was interrupted goes on without a place, since it is about to end.
    pub(super) async fn resume_apart(
        &mut self,
        answer: Answer,
        length: Length,
        ends_at: Option<Monotonic>,
    ) -> Result<Apart, Ended> {
        let mut turn = self.waiting_turn.take().expect("a statement waits");
        if turn.runs_as != Some(length)
            && !turn.interrupter.is_ending()
            && let Some(place) = self
                .place(Arc::clone(self.shared.pool.queue(length)), &turn.interrupter, ends_at)
                .await
        {
            turn.take_place(place, length);
        }
        turn.resume(answer, std::mem::take(&mut self.out), length);
        self.follow(turn, ends_at).await
    }

    /// Watches the time and the client while the thread works.
    async fn follow(
        &mut self,
        mut turn: TurnApart,
        ends_at: Option<Monotonic>,
    ) -> Result<Apart, Ended> {
        let (mut is_late, mut is_alone) = (false, false);
        let stopped = loop {
            tokio::select! {
                biased;
                () = passed(&*self.host, ends_at), if !is_late => {
                    is_late = true;
                    turn.interrupter.interrupt(Interrupt::TimedOut);
                }
                () = left(&mut self.reader, &mut self.stream, &mut self.left_at), if !is_alone => {
                    is_alone = true;
                    turn.interrupter.interrupt(Interrupt::Cancelled);
                }
                stopped = turn.stopped() => break stopped,
            }
        };
        let (stop, out) = stopped.ok_or_else(|| Ended("its statement has failed".to_owned()))?;
        self.out = out;
        self.waiting_turn = matches!(stop, Apart::Waits(_)).then_some(turn);
        Ok(stop)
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
    i64::try_from(node::wall_since_epoch().as_micros()).unwrap_or(i64::MAX)
}
