//! The sending half of a connection to a member.
//!
//! On a slow link, a large message goes in fragments, with the waiting small messages between them.
//! A fast link saves the copies that this takes.

use super::outgoing_queue::Large;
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

/// A link counts as slow if a mebibyte of large messages takes longer than this.
const SLOW_MEBIBYTE: Duration = Duration::from_millis(10);
/// Its speed is judged by about so many of the last bytes.
const JUDGED_BYTES: u64 = 8 << 20;
/// Small messages wait for one fragment, and for what the socket holds.
const FRAGMENT_BYTES: usize = 16 << 10;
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
        let mut speed = LinkSpeed::default();
        loop {
            let large = self.peer.outgoing.take(&mut self.batch).await;
            self.encode_batch();
            let Some(Large { group, message }) = large else {
                self.write().await?;
                continue;
            };
            let begun = Instant::now();
            let bytes = if speed.is_slow() && network.directory.feature_level() >= FRAGMENTS_LEVEL {
                self.send_fragments(group, &message).await?
            } else {
                encode_message(&mut self.bytes, &message);
                let bytes = self.bytes.len();
                self.write().await?;
                bytes
            };
            speed.on_sent(bytes, begun.elapsed());
        }
    }

    /// Returns the bytes of the message.
    async fn send_fragments(&mut self, group: GroupId, message: &PeerMessage) -> io::Result<usize> {
        let mut frame = BytesMut::new();
        encode_message(&mut frame, message);
        for piece in frame.chunks(FRAGMENT_BYTES) {
            self.peer.outgoing.take_beside(&mut self.batch, group);
            self.encode_batch();
            encode_fragment(&mut self.bytes, piece);
            self.write().await?;
        }
        Ok(frame.len())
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

/// The bytes of the last large messages, and the time that they took. A single message proves
/// nothing: the buffers of a slow link take it at once.
#[derive(Default)]
struct LinkSpeed {
    bytes: u64,
    time: Duration,
}

impl LinkSpeed {
    fn on_sent(&mut self, bytes: usize, time: Duration) {
        (self.bytes, self.time) = (self.bytes + bytes as u64, self.time + time);
        while self.bytes > JUDGED_BYTES {
            (self.bytes, self.time) = (self.bytes / 2, self.time / 2);
        }
    }

    fn is_slow(&self) -> bool {
        let mebibytes = (self.bytes >> 20) as u32;
        self.time >= SLOW_MEBIBYTE * mebibytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_stays_slow_while_its_buffers_take_some_messages_at_once() {
        let mut speed = LinkSpeed::default();
        // 300 kB take 12 ms at 25 MB/s.
        for millis in [0, 0, 12, 12, 12, 12].into_iter().cycle().take(100) {
            assert!(speed.is_slow());
            speed.on_sent(300_000, Duration::from_millis(millis));
        }
        for _ in 0..16 {
            speed.on_sent(1 << 20, Duration::from_millis(1));
        }
        speed.on_sent(1 << 20, Duration::from_millis(25));
        assert!(!speed.is_slow(), "one pause does not make a fast link slow");
    }
}
