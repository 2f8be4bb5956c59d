//! The sending half of a connection to a member.
//!
//! On a slow link, a large message goes in fragments, with the waiting small messages between them.
//! A fast link saves the copies that this takes.

use super::outgoing_queue::{Large, SMALL_BYTES_MAX};
use super::{Network, Peer};
use crate::clients::tls::SecureStream;
use bytes::BytesMut;
use clocks::GroupId;
use peer::{FRAGMENTS_LEVEL, encode_fragment, encode_message};
use replica::PeerMessage;
use std::convert::Infallible;
use std::io;
use std::time::{Duration, Instant};
use tokio::io::{AsyncWriteExt, WriteHalf};

/// A link counts as slow if a large message has taken this long …
const SLOW_SEND: Duration = Duration::from_millis(25);
/// … until so many in a row have not.
const FAST_SENDS: u32 = 4;
/// A larger buffer is freed after its message.
const KEPT_BYTES: usize = 1 << 20;

pub(super) struct Sender<'a> {
    stream: WriteHalf<SecureStream>,
    peer: &'a Peer,
    batch: Vec<PeerMessage>,
    /// Frames for the next write.
    bytes: BytesMut,
}

impl Sender<'_> {
    pub(super) fn new(stream: WriteHalf<SecureStream>, peer: &Peer) -> Sender<'_> {
        Sender { stream, peer, batch: Vec::new(), bytes: BytesMut::new() }
    }

    pub(super) async fn run(mut self, network: &Network) -> io::Result<Infallible> {
        let mut fast_sends = 0;
        loop {
            let large = self.peer.outgoing.take(&mut self.batch).await;
            self.encode_batch();
            let Some(Large { group, message }) = large else {
                self.write().await?;
                continue;
            };
            let begun = Instant::now();
            if fast_sends < FAST_SENDS && network.directory.feature_level() >= FRAGMENTS_LEVEL {
                self.send_fragments(group, &message).await?;
            } else {
                encode_message(&mut self.bytes, &message);
                self.write().await?;
            }
            let is_slow = begun.elapsed() >= SLOW_SEND;
            fast_sends = if is_slow { 0 } else { FAST_SENDS.min(fast_sends + 1) };
        }
    }

    async fn send_fragments(&mut self, group: GroupId, message: &PeerMessage) -> io::Result<()> {
        let mut frame = BytesMut::new();
        encode_message(&mut frame, message);
        for piece in frame.chunks(SMALL_BYTES_MAX) {
            self.peer.outgoing.take_beside(&mut self.batch, group);
            self.encode_batch();
            encode_fragment(&mut self.bytes, piece);
            self.write().await?;
        }
        Ok(())
    }

    fn encode_batch(&mut self) {
        for message in self.batch.drain(..) {
            encode_message(&mut self.bytes, &message);
        }
    }

    async fn write(&mut self) -> io::Result<()> {
        self.peer.meters.sent_bytes.add(self.bytes.len() as u64);
        self.stream.write_all(&self.bytes).await?;
        self.stream.flush().await?;
        if self.bytes.capacity() > KEPT_BYTES {
            self.bytes = BytesMut::new();
        }
        self.bytes.clear();
        Ok(())
    }
}
