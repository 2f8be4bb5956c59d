//! Output: writes a connection's answers, and sends them also to a client that is slow to read.

use super::{Connection, Ended, TOO_LARGE};
use crate::client_commands::Replies;
use crate::limits::{
    OUTPUT_BYTES, OUTPUT_KEPT_BYTES, READ_AHEAD_DELAY, SLOWEST_CLIENT, STALLED_CLIENT,
    UNSHARED_ANSWER_BYTES, UNSHARED_ANSWER_TIME,
};
use crate::wire::reply_writer;
use bytes::{Buf, BytesMut};
use redis_commands::{Answer, Ending};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

impl Connection {
    pub(super) fn put_ending(&mut self, ending: Result<Ending, String>, calls: usize) {
        let why = match ending {
            Ok(Ending::Done(answers)) => {
                // They are one buffer then, which the share stands for.
                self.out.reserve(answers.iter().map(Answer::weight).sum());
                return answers.into_iter().for_each(|answer| self.put(&answer));
            }
            Ok(Ending::Changed | Ending::Unsure | Ending::TooLarge) => TOO_LARGE.to_owned(),
            Err(why) => why,
        };
        (0..calls).for_each(|_| self.put(&Answer::Error(why.clone())));
    }

    /// Adds an answer, and sends what has gathered if that is much.
    pub(super) async fn put_and_send(&mut self, answer: Answer) -> Result<(), Ended> {
        self.put(&answer);
        drop(answer);
        self.send_if_much().await
    }

    pub(crate) async fn send_if_much(&mut self) -> Result<(), Ended> {
        if self.out.len() > OUTPUT_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    pub(super) fn put(&mut self, answer: &Answer) {
        if let Answer::Error(_) = answer {
            self.shared.calls.count_errors(answer);
        }
        if self.session.replies != Replies::All {
            return;
        }
        reply_writer::put(&mut self.out, answer, self.session.protocol);
    }

    /// Sends the answers. The socket mostly takes them at once, and then no timer is needed.
    pub(crate) async fn flush(&mut self) -> Result<(), Ended> {
        let is_small = self.out.len() <= OUTPUT_KEPT_BYTES && self.share.is_none();
        let tried = std::future::poll_fn(|context| {
            Poll::Ready(if is_small { self.poll_send(context) } else { Poll::Pending })
        });
        match tried.await {
            Poll::Ready(sent) => sent?,
            Poll::Pending => Box::pin(self.send_slowly()).await?,
        }
        self.out.clear();
        self.share = None;
        if self.out.capacity() > OUTPUT_KEPT_BYTES {
            self.out = BytesMut::new();
        }
        Ok(())
    }

    /// If it is pending, `out` keeps what the socket has not taken.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.out.is_empty() {
            let sent = ready!(Pin::new(&mut self.stream).poll_write(context, &self.out))?;
            if sent < self.out.len() {
                self.out.advance(sent);
                return Poll::Pending;
            }
            self.out.clear();
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Many clients take no answers before they have sent all their requests, so those are read
    /// meanwhile.
    async fn send_slowly(&mut self) -> Result<(), Ended> {
        if self.out.len() > UNSHARED_ANSWER_BYTES && self.share.is_none() {
            self.share = self.node.memory().reserve(self.out.len()).ok();
        }
        // A write has happened, so its answer is sent without a share too, but not for long.
        let is_unshared = self.out.len() > UNSHARED_ANSWER_BYTES && self.share.is_none();
        let slowest = Duration::from_secs((UNSHARED_ANSWER_BYTES / SLOWEST_CLIENT) as u64);
        let timeout = if is_unshared { UNSHARED_ANSWER_TIME } else { STALLED_CLIENT + slowest };
        let (mut from, mut to) = tokio::io::split(&mut self.stream);
        let (mut left, taken) = (&self.out[..], Notify::new());
        let mut sending = pin!(async {
            while !left.is_empty() {
                let (mut part, rest) = left.split_at(left.len().min(UNSHARED_ANSWER_BYTES));
                to.write_all_buf(&mut part).await?;
                left = rest;
                taken.notify_one();
            }
            to.flush().await
        });
        let mut give_up = Instant::now() + timeout;
        let (mut reads_ahead, begins) = (true, Instant::now() + READ_AHEAD_DELAY);
        loop {
            let read = async {
                sleep_until(begins).await;
                self.reader.read_ahead(&mut from).await
            };
            tokio::select! {
                biased;
                sent = &mut sending => return Ok(sent?),
                () = taken.notified() => {}
                read = read, if reads_ahead => reads_ahead = read?,
                () = sleep_until(give_up) => {
                    return Err(Ended("the client takes no answers".to_owned()));
                }
            }
            if !is_unshared {
                give_up = Instant::now() + timeout;
            }
        }
    }
}
