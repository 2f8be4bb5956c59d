//! Turns: where a session works, and what stops it while it does.
//!
//! Short turns run on the front end's thread, between those of other clients. A statement that
//! turns out to take long goes on in a pool. It ends when its time is up or its client has left,
//! also while it waits for a thread.

use super::{Connection, Ended};
use crate::fair_queue::Place;
use crate::front_end::Shared;
use crate::limits::LEFT_CLIENT;
use crate::message_reader::MessageReader;
use crate::statement_pool::{REMOTE_TURN, StatementPool};
use crate::turn;
use clocks::Monotonic;
use node::SecureStream;
use sql::{Interrupt, Interrupter, Session};
use sql_tasks::{Turn, passed};
use tokio::time::{Instant, sleep_until};

impl Connection {
    /// Waits for a thread. `None` if the statement was interrupted: it needs no thread to end.
    async fn place(
        &mut self,
        pool: Pool,
        interrupter: &Interrupter,
        ends_at: Option<Monotonic>,
    ) -> Option<Place> {
        tokio::select! {
            biased;
            place = pool.of(&self.shared).place(&self.counted_as) => return Some(place),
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

    /// There is no turn if the statement was interrupted while it waited for a thread.
    pub(super) async fn turn_in(
        &mut self,
        pool: Pool,
        session: Box<Session>,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> Result<(Box<Session>, Option<Turn>), Ended> {
        let Some(place) = self.place(pool, &session.interrupter(), ends_at).await else {
            return Ok((session, None));
        };
        let (session, turn) = self.turn_apart(pool, place, session, ends_at, now).await?;
        Ok((session, Some(turn)))
    }

    async fn turn_apart(
        &mut self,
        pool: Pool,
        place: Place,
        mut session: Box<Session>,
        ends_at: Option<Monotonic>,
        now: i64,
    ) -> Result<(Box<Session>, Turn), Ended> {
        let (interrupter, mut out) = (session.interrupter(), std::mem::take(&mut self.out));
        let mut working = pool.of(&self.shared).run(place, move || {
            session.begin_turn((pool == Pool::Remote).then_some(REMOTE_TURN));
            let turn = turn::take(&mut session, &mut out, now);
            session.end_turn();
            (session, out, turn)
        })?;
        let (mut is_late, mut is_alone) = (false, false);
        let worked = loop {
            tokio::select! {
                worked = &mut working => break worked,
                () = passed(&*self.host, ends_at), if !is_late => {
                    is_late = true;
                    interrupter.interrupt(Interrupt::TimedOut);
                }
                () = left(&mut self.reader, &mut self.stream, &mut self.left_at), if !is_alone => {
                    is_alone = true;
                    interrupter.interrupt(Interrupt::Cancelled);
                }
            }
        };
        let (session, out, turn) = worked.map_err(|error| Ended(error.to_string()))?;
        self.out = out;
        Ok((session, turn))
    }
}

/// Which threads a statement runs on: see `statement_pool`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pool {
    Long,
    Remote,
}

impl Pool {
    fn of(self, shared: &Shared) -> &StatementPool {
        if self == Pool::Long { &shared.pool } else { &shared.remote_pool }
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
