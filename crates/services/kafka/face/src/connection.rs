//! One client's connection: frames come in, and answers go out in the same order.
//!
//! Producers send ahead: their batches are handed to the log in the order in which they came, and
//! each answer waits for its turn. Small requests that have arrived together go as one
//! (`produce_burst`). Any other request waits until those before it are answered.

use crate::api;
use crate::dispatch::{Caller, Dispatch, Request};
use crate::front_end::Shared;
use crate::limits::{
    BURST_BYTES, FREE_REQUEST_BYTES, IDLE_CLIENT, LOGIN_TIMEOUT, PIPELINED_MAX,
    PLAIN_REQUEST_BYTES_MAX, READ_AHEAD_BYTES, READ_AHEAD_BYTES_MIN, REQUEST_BYTES_MAX,
    SHUTDOWN_GRACE, SLOWEST_CLIENT, STALLED_CLIENT, STRANGER_REQUEST_BYTES_MAX,
};
use crate::records::produce_burst::ProduceBurst;
use crate::slow_answer::{SlowAnswer, StoredBatch, write_quickly};
use bytes::{Bytes, BytesMut};
use node::{ListenerName, NodeHandle, SecureStream};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until, timeout};

/// What goes back to the client.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// `None` for producers that want no answer.
    pub(crate) bytes: Option<Bytes>,
    /// Given back once the client has taken it, or takes too long.
    pub(crate) memory: Option<OwnedSemaphorePermit>,
    /// Where batches of records are in it, and where they can be read again.
    pub(crate) batches: Vec<(Range<usize>, StoredBatch)>,
    /// How long the client is not heard after it, since it has taken more than its quota.
    pub(crate) pause: Duration,
    /// The first error code in it that says that the call has failed.
    pub(crate) failure: Option<i16>,
}

type Answering = Pin<Box<dyn Future<Output = io::Result<Answer>> + Send>>;

enum Waiting {
    Answered(io::Result<Answer>),
    UnderWay(Answering),
}

pub(crate) struct Connection {
    node: NodeHandle,
    shared: Arc<Shared>,
    dispatch: Arc<Dispatch>,
    caller: Caller,
    received: BytesMut,
    /// The next request, if it has not fitted into a burst.
    ahead: Option<Bytes>,
    /// No request is read before.
    paused_until: Instant,
}

pub(crate) fn refused(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

impl Connection {
    pub(crate) fn new(
        node: NodeHandle,
        shared: Arc<Shared>,
        (from, listener): (SocketAddr, ListenerName),
        certified: Option<String>,
    ) -> Connection {
        let dispatch = Arc::new(Dispatch::new(node.clone(), Arc::clone(&shared), from, listener));
        let caller = Caller::new(&node, from, certified);
        let (received, paused_until) = (BytesMut::new(), Instant::now());
        Connection { node, shared, dispatch, caller, received, ahead: None, paused_until }
    }

    pub(crate) async fn serve(&mut self, mut stream: SecureStream) -> io::Result<()> {
        let node = self.node.clone();
        tokio::select! {
            served = self.requests(&mut stream) => served,
            () = grace(&node) => Ok(()),
        }
    }

    async fn requests(&mut self, stream: &mut SecureStream) -> io::Result<()> {
        let mut waiting: VecDeque<Waiting> = VecDeque::new();
        let login_by = Instant::now() + LOGIN_TIMEOUT;
        loop {
            let may_read = waiting.len() < PIPELINED_MAX;
            let is_stranger = !self.caller.is_let_in(&self.node);
            let (frame, memory) = tokio::select! {
                biased;
                frame = self.frame(stream), if may_read => match frame? {
                    Some(frame) => frame,
                    None => return Ok(()),
                },
                answer = next(&mut waiting), if !waiting.is_empty() => {
                    self.send(stream, answer?).await?;
                    continue;
                }
                () = sleep_until(login_by), if is_stranger => {
                    return Err(refused("the client did not log in"));
                }
            };
            if self.caller.sasl.speaks_bare() {
                let answer = self.dispatch.log_in_bare(frame, &mut self.caller).await?;
                self.send(stream, answer).await?;
                continue;
            }
            let room = BURST_BYTES.saturating_sub(frame.len());
            let request = Request::read(frame).map_err(refused)?;
            if request.key != api::PRODUCE {
                while !waiting.is_empty() {
                    self.send(stream, next(&mut waiting).await?).await?;
                }
                let answer = self.dispatch.answer(request, &mut self.caller).await?;
                drop(memory);
                self.send(stream, answer).await?;
                continue;
            }
            let mut burst = match ProduceBurst::new(request) {
                Ok(burst) => burst,
                Err(unreadable) => {
                    waiting.push_back(Waiting::Answered(Err(unreadable)));
                    continue;
                }
            };
            // A trace is that of one request.
            if room > 0 && !is_stranger && !self.node.exports_traces() {
                self.gather(stream, &mut burst, room).await?;
            }
            let (dispatch, caller) = (Arc::clone(&self.dispatch), self.caller.identity(&self.node));
            // No later request may overtake these meanwhile.
            let findings = dispatch.check_records(&burst.joined, &caller).await;
            let mut answering: Answering = Box::pin(async move {
                let _memory = memory;
                dispatch.produce(burst, findings, caller).await
            });
            // The first step hands its batches to the log, before any request behind it.
            let begun = poll_fn(|context| Poll::Ready(answering.as_mut().poll(context))).await;
            waiting.push_back(match begun {
                Poll::Ready(answer) => Waiting::Answered(answer),
                Poll::Pending => Waiting::UnderWay(answering),
            });
        }
    }

    /// Adds the requests with records that have arrived already, up to `room` bytes.
    async fn gather(
        &mut self,
        stream: &mut SecureStream,
        burst: &mut ProduceBurst,
        mut room: usize,
    ) -> io::Result<()> {
        loop {
            if let [a, b, c, d, e, f, ..] = self.received[..] {
                let length = 4 + u32::from_be_bytes([a, b, c, d]) as usize;
                if i16::from_be_bytes([e, f]) != api::PRODUCE || length > room {
                    return Ok(());
                }
                if length <= self.received.len() {
                    let frame = self.received.split_to(length).freeze().slice(4..);
                    if !Request::read(frame.clone()).is_ok_and(|request| burst.add(request)) {
                        self.ahead = Some(frame);
                        return Ok(());
                    }
                    room -= length;
                    continue;
                }
            }
            if self.received.capacity() - self.received.len() < READ_AHEAD_BYTES_MIN {
                self.received.reserve(READ_AHEAD_BYTES);
            }
            let mut read = pin!(stream.read_buf(&mut self.received));
            let read = poll_fn(|context| Poll::Ready(read.as_mut().poll(context))).await;
            match read? {
                Poll::Ready(1..) => {}
                Poll::Ready(0) | Poll::Pending => return Ok(()),
            }
        }
    }

    /// The next request with its share of the memory for requests; `None` once the client is gone.
    /// What was read of it is kept if the future is dropped.
    async fn frame(
        &mut self,
        stream: &mut SecureStream,
    ) -> io::Result<Option<(Bytes, Option<OwnedSemaphorePermit>)>> {
        // The length, and which call it is.
        const HEAD: usize = 6;
        if let Some(frame) = self.ahead.take() {
            return Ok(Some((frame, None)));
        }
        if !self.pause(stream).await? {
            return Ok(None);
        }
        while self.received.len() < HEAD {
            let read = timeout(IDLE_CLIENT, stream.read_buf(&mut self.received)).await;
            if read.map_err(|_| refused("the client said nothing for long"))?? == 0 {
                return Ok(None);
            }
        }
        let length = i32::from_be_bytes(self.received[..4].try_into().expect("4 bytes"));
        let length = usize::try_from(length).map_err(|_| refused("a length is negative"))?;
        let key = i16::from_be_bytes([self.received[4], self.received[5]]);
        let most = match key {
            _ if !self.caller.is_let_in(&self.node) => STRANGER_REQUEST_BYTES_MAX,
            api::PRODUCE if length > PLAIN_REQUEST_BYTES_MAX => self.most_records(),
            _ => PLAIN_REQUEST_BYTES_MAX,
        };
        if !(2..=most).contains(&length) {
            return Err(refused(format!("a request of {length} bytes; at most {most} are taken")));
        }
        let max_wait = STALLED_CLIENT + Duration::from_secs((length / SLOWEST_CLIENT) as u64);
        let reader = &self.shared.request_reader;
        let receiving = reader.receive(stream, &mut self.received, 4 + length);
        let memory = timeout(max_wait, receiving).await;
        let memory = memory.map_err(|_| refused("a request took too long to arrive"))??;
        Ok(Some((reader.split(&mut self.received, 4 + length).slice(4..), memory)))
    }

    /// Largest request with records of a client that has logged in.
    fn most_records(&self) -> usize {
        let who = self.caller.identity(&self.node);
        let may_write = self.dispatch.writes_some_topic(&who);
        if may_write { REQUEST_BYTES_MAX } else { PLAIN_REQUEST_BYTES_MAX }
    }

    /// Waits until the client is heard again. Returns false if it leaves meanwhile.
    async fn pause(&mut self, stream: &mut SecureStream) -> io::Result<bool> {
        let mut reads = true;
        while Instant::now() < self.paused_until {
            let has_room = reads && self.received.len() < FREE_REQUEST_BYTES;
            tokio::select! {
                read = stream.read_buf(&mut self.received), if has_room => match read? {
                    0 if self.received.is_empty() => return Ok(false),
                    // What it has sent still counts.
                    0 => reads = false,
                    _ => {}
                },
                () = sleep_until(self.paused_until) => {}
            }
        }
        Ok(true)
    }

    async fn send(&mut self, stream: &mut SecureStream, answer: Answer) -> io::Result<()> {
        self.paused_until = self.paused_until.max(Instant::now() + answer.pause);
        let Answer { bytes: Some(bytes), memory, batches, .. } = answer else { return Ok(()) };
        let mut taken = 0;
        if !batches.is_empty() {
            taken = write_quickly(stream, &bytes).await?;
            if taken < bytes.len() {
                let left = SlowAnswer::new(&bytes, &batches, taken);
                drop((bytes, batches, memory));
                return left.send(stream, self.node.engine(), &self.shared.fetch_budget).await;
            }
        }
        let sent = timeout(STALLED_CLIENT, async {
            stream.write_all(&bytes[taken..]).await?;
            stream.flush().await
        });
        sent.await.map_err(|_| refused("the client took no answer"))?
    }
}

/// Returns a moment after the node begins to stop.
async fn grace(node: &NodeHandle) {
    node.stopping().await;
    tokio::time::sleep(SHUTDOWN_GRACE).await;
}

/// Waits for the answer that is due. It stays first in line if the future is dropped.
async fn next(waiting: &mut VecDeque<Waiting>) -> io::Result<Answer> {
    let answer = match waiting.front_mut().expect("it is not empty") {
        Waiting::UnderWay(answering) => answering.await,
        Waiting::Answered(answer) => std::mem::replace(answer, Ok(Answer::default())),
    };
    waiting.pop_front();
    answer
}
