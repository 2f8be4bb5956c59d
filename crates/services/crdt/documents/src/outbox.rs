//! Outbox: what waits to be sent on one connection, and what waits of it in rooms.
//!
//! Invariants: a room never waits for a client; one that reads too slowly is closed, and syncs when
//! it returns. Both queues count as clients' memory.

use crate::closing::{Closing, Reason};
use crate::limits::{MESSAGE_OVERHEAD_BYTES, UNSENT_BYTES_MAX, WAITING_BYTES_MAX};
use crate::wire::Message;
use bytes::Bytes;
use memory::{Pool, Share};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// A message with its route.
type Routed = (Option<Arc<str>>, Message);

pub struct Outbox {
    queues: Mutex<Queues>,
    has_unsent: Notify,
    has_room: Notify,
}

struct Queues {
    unsent: VecDeque<Routed>,
    unsent_bytes: usize,
    /// Of the client's messages that rooms have not dealt with yet.
    waiting_bytes: usize,
    share: Share,
    closing: Option<Closing>,
}

/// One document on one connection.
pub(crate) struct Seat {
    /// No other seat of the member has it.
    pub(crate) number: u64,
    /// `None` for y-websocket.
    route: Option<Arc<str>>,
    outbox: Arc<Outbox>,
    is_closed: AtomicBool,
    /// It was asked for its whole copy, since the document could not be merged.
    pub(crate) sends_all: AtomicBool,
}

/// Counts a message of a client until it is dropped.
pub(crate) struct Waiting {
    pub(crate) seat: Arc<Seat>,
    bytes: usize,
}

impl Outbox {
    pub(crate) fn new(memory: &Arc<Pool>) -> Outbox {
        let queues = Queues {
            unsent: VecDeque::new(),
            unsent_bytes: 0,
            waiting_bytes: 0,
            share: Share::new(Arc::clone(memory)),
            closing: None,
        };
        Outbox { queues: Mutex::new(queues), has_unsent: Notify::new(), has_room: Notify::new() }
    }

    /// The next message for the client. Nothing is lost if this is cancelled.
    ///
    /// # Errors
    /// The connection is to be closed.
    pub async fn next(&self) -> Result<Bytes, Closing> {
        loop {
            let next = self.queues().pop()?;
            match next {
                Some((route, message)) => return Ok(message.encode(route.as_deref())),
                None => self.has_unsent.notified().await,
            }
        }
    }

    /// Backpressure: returns once the client's next message may be read.
    pub async fn has_room(&self) {
        while self.queues().waiting_bytes >= WAITING_BYTES_MAX {
            self.has_room.notified().await;
        }
    }

    /// Closes the connection after what is queued. The first reason counts.
    pub fn close(&self, closing: Closing) {
        self.queues().closing.get_or_insert(closing);
        self.has_unsent.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.queues().closing.is_some()
    }

    pub(crate) fn send(&self, route: Option<Arc<str>>, message: Message) {
        let mut queues = self.queues();
        if queues.closing.is_none()
            && let Err(closing) = queues.push(route, message)
        {
            queues.unsent.clear();
            (queues.unsent_bytes, queues.closing) = (0, Some(closing));
        }
        self.has_unsent.notify_one();
    }

    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queues {
    fn push(&mut self, route: Option<Arc<str>>, message: Message) -> Result<(), Closing> {
        if self.unsent_bytes > UNSENT_BYTES_MAX {
            return Err(Reason::TryAgain.because("the client reads too slowly"));
        }
        self.unsent_bytes += MESSAGE_OVERHEAD_BYTES + message.weight();
        self.unsent.push_back((route, message));
        Ok(self.count()?)
    }

    fn pop(&mut self) -> Result<Option<Routed>, Closing> {
        let Some((route, message)) = self.unsent.pop_front() else {
            return self.closing.clone().map_or(Ok(None), Err);
        };
        self.unsent_bytes -= MESSAGE_OVERHEAD_BYTES + message.weight();
        // Less always fits.
        let _ = self.count();
        Ok(Some((route, message)))
    }

    fn drop_route(&mut self, route: Option<&str>) {
        self.unsent.retain(|(other, _)| other.as_deref() != route);
        let weights = self.unsent.iter().map(|(_, one)| MESSAGE_OVERHEAD_BYTES + one.weight());
        self.unsent_bytes = weights.sum();
        // Less always fits.
        let _ = self.count();
    }

    fn count(&mut self) -> Result<(), memory::Shortage> {
        self.share.resize(self.unsent_bytes + self.waiting_bytes)
    }
}

impl Seat {
    pub(crate) fn new(number: u64, route: Option<Arc<str>>, outbox: Arc<Outbox>) -> Arc<Seat> {
        let (is_closed, sends_all) = Default::default();
        Arc::new(Seat { number, route, outbox, is_closed, sends_all })
    }

    pub(crate) fn send(&self, message: Message) {
        if !self.is_closed() {
            self.outbox.send(self.route.clone(), message);
        }
    }

    /// Only Hocuspocus has a message for this.
    pub(crate) fn tell_saved(&self, is_saved: bool) {
        if self.route.is_some() {
            self.send(Message::Saved(is_saved));
        }
    }

    /// Closes the connection. Hocuspocus' other documents go on, unless it has to reconnect.
    pub(crate) fn close(&self, closing: Closing) {
        if self.route.is_none() || closing.reason == Reason::TryAgain {
            self.outbox.close(closing);
        } else {
            self.send(Message::Close(closing.sentence));
        }
        self.is_closed.store(true, Ordering::Relaxed);
    }

    /// Closes it without what is queued, which the client may no longer read.
    pub(crate) fn expel(&self, closing: Closing) {
        self.drop_unsent();
        self.close(closing);
    }

    pub(crate) fn drop_unsent(&self) {
        self.outbox.queues().drop_route(self.route.as_deref());
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Counts a message with so many bytes of content.
    pub(crate) fn wait_with(self: &Arc<Seat>, bytes: usize) -> Result<Waiting, Closing> {
        let waiting = Waiting { seat: Arc::clone(self), bytes: MESSAGE_OVERHEAD_BYTES + bytes };
        let counted = {
            let mut queues = self.outbox.queues();
            queues.waiting_bytes += waiting.bytes;
            queues.count()
        };
        Ok(counted.map(|()| waiting)?)
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let outbox = &self.seat.outbox;
        let mut queues = outbox.queues();
        queues.waiting_bytes -= self.bytes;
        let _ = queues.count();
        outbox.has_room.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    fn now<T>(future: impl Future<Output = T>) -> Poll<T> {
        pin!(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    fn seat(pool: &Arc<Pool>) -> Arc<Seat> {
        Seat::new(1, None, Arc::new(Outbox::new(pool)))
    }

    #[test]
    fn a_client_that_does_not_read_is_closed_at_either_limit() {
        let update = Message::Update(vec![0; UNSENT_BYTES_MAX / 2].into());
        for (memory, taken) in [(usize::MAX, 2), (UNSENT_BYTES_MAX, 1)] {
            let pool = Arc::new(Pool::new(memory));
            let seat = seat(&pool);
            (0..taken).for_each(|_| seat.send(update.clone()));
            assert!(!seat.outbox.is_closed() && pool.taken() > taken * update.weight());
            seat.send(update.clone());
            let closed = now(seat.outbox.next()).map_err(|closing| closing.reason);
            assert_eq!(closed, Poll::Ready(Err(Reason::TryAgain)));
        }
    }

    #[test]
    fn a_client_without_the_right_gets_nothing_of_what_was_queued() {
        let pool = Arc::new(Pool::new(usize::MAX));
        let seat = seat(&pool);
        seat.send(Message::Update("secret".into()));
        seat.expel(Reason::Forbidden.because("no"));
        let next = now(seat.outbox.next()).map_err(|closing| closing.reason);
        assert_eq!((next, pool.taken()), (Poll::Ready(Err(Reason::Forbidden)), 0));
    }

    #[test]
    fn a_client_is_not_read_while_much_of_it_waits() {
        let pool = Arc::new(Pool::new(2 * WAITING_BYTES_MAX));
        let seat = seat(&pool);
        let waiting = seat.wait_with(WAITING_BYTES_MAX).expect("it fits");
        assert!(now(seat.outbox.has_room()).is_pending());
        assert!(seat.wait_with(WAITING_BYTES_MAX).is_err());
        drop(waiting);
        assert_eq!((now(seat.outbox.has_room()), pool.taken()), (Poll::Ready(()), 0));
    }
}
