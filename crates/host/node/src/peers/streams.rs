//! Streams: connections between members that a face uses for one client each.
//!
//! A stream begins like a connection for remote reads, so both members have proved who they are.
//! A front end then takes it over, and its bytes pass no other thread. Not here: what they mean.

use super::PeerNetwork;
use crate::NodeHandle;
use crate::clients::tls::SecureStream;
use bytes::BytesMut;
use clocks::NodeId;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use tokio::io::AsyncWriteExt;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// Streams that wait for a front end. Further ones are closed.
const WAITING_MAX: usize = 1_024;

/// A connection to another member.
pub struct MemberStream {
    pub member: NodeId,
    pub stream: SecureStream,
    /// What was read from it already.
    pub received: BytesMut,
}

pub(crate) struct Streams {
    /// Only while the node is connected to others.
    network: Mutex<Option<PeerNetwork>>,
    arrive: Sender<MemberStream>,
    /// Front ends take turns, since the lock is fair.
    arrived: tokio::sync::Mutex<Receiver<MemberStream>>,
    is_accepted: AtomicBool,
    /// Calls that have failed. The next one tries another address of its member.
    failures: AtomicUsize,
}

impl Default for Streams {
    fn default() -> Streams {
        let (arrive, arrived) = channel(WAITING_MAX);
        let (network, is_accepted, failures) = Default::default();
        Streams { network, arrive, arrived: arrived.into(), is_accepted, failures }
    }
}

impl Streams {
    pub(super) fn set_network(&self, network: Option<PeerNetwork>) {
        *self.network.lock().unwrap_or_else(PoisonError::into_inner) = network;
    }

    /// Closes the stream if no face takes any.
    pub(super) fn hand_over(&self, stream: MemberStream) {
        if self.is_accepted.load(Ordering::Relaxed) {
            drop(self.arrive.try_send(stream));
        }
    }
}

impl NodeHandle {
    /// Opens a stream to a face of another member. All members must know feature level 8.
    ///
    /// # Errors
    /// Why the member cannot be reached.
    pub async fn open_stream(&self, member: NodeId) -> Result<MemberStream, String> {
        let streams = &self.shared.streams;
        let network = streams.network.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let attempt = streams.failures.load(Ordering::Relaxed);
        let opened = network.ok_or("the node stops")?.read_from(member, attempt).await;
        let (mut stream, received) =
            opened.inspect_err(|_| _ = streams.failures.fetch_add(1, Ordering::Relaxed))?;
        let mut request = BytesMut::new();
        peer::encode_stream_request(&mut request);
        stream.write_all(&request).await.map_err(|error| error.to_string())?;
        stream.allow_slow_reader();
        Ok(MemberStream { member, stream, received })
    }

    /// The next stream that another member has opened. Only one face of a node may call this.
    pub async fn accept_stream(&self) -> MemberStream {
        let streams = &self.shared.streams;
        streams.is_accepted.store(true, Ordering::Relaxed);
        let arrived = streams.arrived.lock().await.recv().await;
        let mut arrived = arrived.expect("the sender lives as long as the receiver");
        if let Err(error) = arrived.stream.move_here() {
            tracing::debug!(%error, "a stream of another node wakes two threads");
        }
        arrived.stream.allow_slow_reader();
        arrived
    }
}
