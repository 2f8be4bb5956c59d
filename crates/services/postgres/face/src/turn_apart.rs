//! Turn apart: one turn of a session on a thread of the statement pool.
//!
//! A statement that waits in place blocks that thread, and its connection supplies the need. The
//! output travels with each wait, so the connection can send notices meanwhile.
//!
//! Invariant: either the thread or the connection works for the session, never both. If the
//! connection drops the turn, each wait fails, and the session ends on the thread.

use crate::fair_queue::{FairQueue, Place};
use crate::limits::OUTPUT_BYTES;
use crate::statement_pool::{StatementPool, adapt_priority, lock};
use crate::turn;
use bytes::BytesMut;
use sql::{Answer, Error, Interrupter, Session, StatementThread, Wait, state};
use sql_tasks::{Apart, Length, Turn};
use std::io;
use std::sync::{Arc, Mutex, mpsc};
use table_tasks::noticing_waits;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The connection's side. Neither channel ever holds more than one message.
pub(crate) struct TurnApart {
    pub(crate) interrupter: Interrupter,
    stops: UnboundedReceiver<(Apart, BytesMut)>,
    answers: mpsc::Sender<(Answer, BytesMut, Length)>,
    place: Arc<Mutex<Option<Place>>>,
    /// What its place is for. `None` for one to wait.
    pub(crate) runs_as: Option<Length>,
}

/// The thread's side.
struct Link {
    out: Mutex<BytesMut>,
    stops: UnboundedSender<(Apart, BytesMut)>,
    answers: Mutex<mpsc::Receiver<(Answer, BytesMut, Length)>>,
}

impl TurnApart {
    /// `now` is in microseconds since 1970.
    pub(crate) fn start(
        pool: &StatementPool,
        (place, length): (Place, Length),
        mut session: Box<Session>,
        out: BytesMut,
        now: i64,
    ) -> io::Result<TurnApart> {
        let ((stopped, stops), (answers, answered)) = (unbounded_channel(), mpsc::channel());
        let link = Link { out: Mutex::new(out), stops: stopped, answers: Mutex::new(answered) };
        let (interrupter, place) = (session.interrupter(), Arc::new(Mutex::new(Some(place))));
        let (own_place, remote) = (Arc::clone(&place), Arc::clone(&pool.remote));
        let job = move || {
            adapt_priority(length);
            let (link, held) = (Arc::new(link), Arc::clone(&own_place));
            let reads_remotely = move || _ = length == Length::Long && exchange(&held, &remote);
            session.begin_turn_apart(link.clone(), length.work_limit());
            let turn = noticing_waits(Box::new(reads_remotely), || link.take(&mut session, now));
            session.end_turn();
            drop(lock(&own_place).take());
            link.stop(Apart::Ended(session, Some(turn)));
        };
        pool.run(length, Box::new(job))?;
        Ok(TurnApart { interrupter, stops, answers, place, runs_as: Some(length) })
    }

    /// Returns once the turn has ended or waits, with the output. `None` if the thread has failed.
    pub(crate) async fn stopped(&mut self) -> Option<(Apart, BytesMut)> {
        self.stops.recv().await
    }

    /// Takes a place for waiting instead of its own. Returns false if none is free.
    pub(crate) fn yield_place(&mut self, pool: &StatementPool) -> bool {
        if self.runs_as.is_some() && exchange(&self.place, &pool.waiting) {
            self.runs_as = None;
        }
        self.runs_as.is_none()
    }

    pub(crate) fn take_place(&mut self, place: Place, length: Length) {
        (*lock(&self.place), self.runs_as) = (Some(place), Some(length));
    }

    pub(crate) fn resume(&self, answer: Answer, out: BytesMut, length: Length) {
        // A thread that has failed is noticed by the next `stopped`.
        let _ = self.answers.send((answer, out, length));
    }
}

/// Returns whether the other queue has had a free place.
fn exchange(place: &Mutex<Option<Place>>, other: &Arc<FairQueue>) -> bool {
    let mut place = lock(place);
    let new = place.as_ref().and_then(|old| old.beside(other));
    new.map(|new| *place = Some(new)).is_some()
}

impl Link {
    fn take(&self, session: &mut Session, now: i64) -> Turn {
        while lock(&self.out).len() < OUTPUT_BYTES {
            let step = session.next(now);
            if let Some(turn) = turn::put(step, &mut lock(&self.out)) {
                return turn;
            }
        }
        Turn::Output
    }

    fn stop(&self, why: Apart) {
        // Without a connection, the next answer fails.
        let _ = self.stops.send((why, std::mem::take(&mut lock(&self.out))));
    }
}

impl StatementThread for Link {
    fn wait(&self, wait: Wait) -> Answer {
        self.stop(Apart::Waits(wait));
        let Ok((answer, out, length)) = lock(&self.answers).recv() else {
            let error = Error::new(state::ADMIN_SHUTDOWN, "the connection has ended");
            return Answer::Refused(error.into());
        };
        *lock(&self.out) = out;
        adapt_priority(length);
        answer
    }
}
