//! Peer: a gateway's connection to another node that has its session, running or dormant.

use crate::limits::MESSAGE_BYTES_MAX;
use crate::wire::relayed::{self, HEAD, Progress, message_length};
use bytes::{Buf, BytesMut};
use node::SecureStream;
use std::pin::pin;
use std::task::{Context, Waker};
use table_tasks::OpenRelay;
use tokio::io::AsyncReadExt;

pub(super) struct Peer {
    pub(super) stream: SecureStream,
    /// What was read from the other node and not passed on.
    pub(super) answers: BytesMut,
    pub(super) open: OpenRelay,
}

impl Peer {
    /// Waits for the other node's next message of its own, and drops all else.
    pub(super) async fn next_progress(&mut self) -> Option<Progress> {
        loop {
            match message_length(&self.answers).filter(|it| *it <= self.answers.len()) {
                Some(length) if self.answers[0] == relayed::KIND => {
                    let body = self.answers.split_to(length).freeze().slice(HEAD..);
                    return Progress::decode(body).ok();
                }
                Some(length) => self.answers.advance(length),
                None if self.answers.len() > MESSAGE_BYTES_MAX => return None,
                None => {
                    _ = self.stream.read_buf(&mut self.answers).await.ok().filter(|it| *it > 0)?
                }
            }
        }
    }

    /// A dormant session says nothing, so anything that arrives means that it has ended.
    pub(super) fn is_silent(&mut self) -> bool {
        let context = &mut Context::from_waker(Waker::noop());
        self.answers.is_empty()
            && pin!(self.stream.read_buf(&mut self.answers)).poll(context).is_pending()
    }
}
