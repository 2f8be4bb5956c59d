//! One connection after its handshake: sends frames from the outgoing queue, and passes received
//! frames to the log machine.

use super::sender::Sender;
use super::{Network, Peer};
use crate::LogInput;
use crate::clients::tls::SecureStream;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use crate::runtime::update_queue::UpdateQueue;
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use peer::limits::FRAME_BYTES_MAX;
use peer::{FRAME_HEADER_BYTES, Fragments, Frame, FrameError, decode_frame, decode_message};
use replica::{LogEvent, PeerMessage};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, ReadHalf};
use tokio::sync::Semaphore;

/// Size of a receive buffer, and so the most that one read returns.
const READ_BYTES: usize = 64 << 10;
/// A buffer with less free space than this is replaced.
const LEFT_BYTES: usize = 4 << 10;
/// Most received bytes that wait for the log machine. Beyond it, the socket is not read.
const ROOM_BYTES: usize = FRAME_BYTES_MAX + FRAME_HEADER_BYTES;

pub(super) struct Connection {
    stream: SecureStream,
    /// Bytes that were read after the handshake.
    received: BytesMut,
}

/// Tells the log machine that the connection is up, and when dropped that it is down.
pub(super) struct Announced<'a> {
    peer: &'a Peer,
    log: &'a UpdateQueue<LogInput>,
}

impl<'a> Announced<'a> {
    pub(super) fn new(peer: &'a Peer, log: &'a UpdateQueue<LogInput>) -> Announced<'a> {
        peer.outgoing.set_connected(true);
        peer.meters.set_connected(true);
        log.push(LogEvent::Connected(peer.id).into());
        Announced { peer, log }
    }
}

impl Drop for Announced<'_> {
    fn drop(&mut self) {
        self.peer.outgoing.set_connected(false);
        self.peer.meters.set_connected(false);
        self.log.push(LogEvent::Disconnected(self.peer.id).into());
    }
}

impl Connection {
    pub(super) fn new(stream: SecureStream, received: BytesMut) -> Connection {
        Connection { stream, received }
    }

    /// Runs until either direction ends. Returns the reason.
    pub(super) async fn run(self, peer: &Peer, network: &Network) -> String {
        let (reading, writing) = tokio::io::split(self.stream);
        tokio::select! {
            Err(error) = Sender::new(writing, peer).run(network) => error.to_string(),
            end = receive(reading, self.received, peer, network) => end,
        }
    }
}

async fn receive(
    mut stream: ReadHalf<SecureStream>,
    mut received: BytesMut,
    peer: &Peer,
    network: &Network,
) -> String {
    let room = Arc::new(Semaphore::new(ROOM_BYTES));
    let mut fragments = Fragments::default();
    loop {
        if let Err(end) = take_frames(&mut received, &mut fragments, &room, peer, network).await {
            return end;
        }
        make_room(&mut received);
        match stream.read_buf(&mut received).await {
            Ok(0) => return "it was closed at the other end".to_owned(),
            Ok(count) => peer.meters.received_bytes.add(count as u64),
            Err(error) => return error.to_string(),
        }
    }
}

/// Each buffer is filled before the next one is allocated.
fn make_room(received: &mut BytesMut) {
    if received.capacity() - received.len() < LEFT_BYTES {
        received.reserve(READ_BYTES);
    }
}

/// Log entries are slices of their frame, and stay in their group's cache for long. So a short
/// frame is copied, or it would keep the whole buffer, with entries that other groups have dropped.
fn next_frame(received: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
    let mut frame = decode_frame(received)?;
    if let Some(Frame { payload, .. }) = &mut frame
        && payload.len() < READ_BYTES
    {
        *payload = Bytes::copy_from_slice(payload);
    }
    Ok(frame)
}

/// Passes every complete frame to the log machine, with one wake-up while there is room.
async fn take_frames(
    received: &mut BytesMut,
    fragments: &mut Fragments,
    room: &Arc<Semaphore>,
    peer: &Peer,
    network: &Network,
) -> Result<(), String> {
    let mut batch = Vec::new();
    while let Some(frame) = next_frame(received).map_err(|error| error.to_string())? {
        let Some(frame) = fragments.join(frame).map_err(|error| error.to_string())? else {
            continue;
        };
        let weight = FRAME_HEADER_BYTES + frame.payload.len();
        let weight = u32::try_from(weight).expect("a frame is bounded");
        let message = decode_message(frame).map_err(|error| error.to_string())?;
        check_addresses(&message, peer.id, network.local.id)?;
        if injected().is_some_and(|faults| faults.drops_from(peer.id, real_monotonic_now())) {
            continue;
        }
        let taken = match Arc::clone(room).try_acquire_many_owned(weight) {
            Ok(taken) => taken,
            Err(_) => {
                network.log.push_all(batch.drain(..));
                // The semaphore is never closed.
                Arc::clone(room).acquire_many_owned(weight).await.map_err(|e| e.to_string())?
            }
        };
        let event = LogEvent::Peer { from: peer.id, message };
        batch.push(LogInput { event, room: Some(taken) });
    }
    if !batch.is_empty() {
        peer.meters.note_heard();
    }
    network.log.push_all(batch);
    Ok(())
}

/// Checks that the message names its sender and this member correctly.
fn check_addresses(message: &PeerMessage, peer: NodeId, own: NodeId) -> Result<(), String> {
    let (from, to) = match message {
        PeerMessage::Consensus(message) => (message.from, message.to),
        PeerMessage::Heartbeats(heartbeats) => (heartbeats.from, heartbeats.to),
        _ => return Ok(()),
    };
    if (from, to) == (peer, own) {
        return Ok(());
    }
    Err(format!("{peer} sent a message from {from} to {to}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_message_keeps_no_long_one_in_memory() {
        let mut received = BytesMut::new();
        for bytes in [256 << 10, 300] {
            let (group, commands) = (clocks::GroupId(1), vec![Bytes::from(vec![1; bytes])]);
            peer::encode_message(&mut received, &PeerMessage::Propose { group, commands });
        }
        let mut next = || next_frame(&mut received).expect("it is sound").expect("it is whole");
        let (long, short) = (next(), next());
        assert!(short.payload.is_unique());
        assert!(!long.payload.is_unique(), "it is copied");
    }
}
