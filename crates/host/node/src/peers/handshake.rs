//! The handshake between two members, both sides. Beyond the frames of `peer`, it checks that the
//! other node is a member, that it was its turn to connect, and that it has the data directory that
//! the cluster knows.

use super::connection::Connection;
use super::{Network, Peer, admission, discovery};
use crate::clients::tls::{SecureStream, is_valid_for};
use crate::config::listen_url;
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use peer::{
    Frame, HealthQuestion, Hello, JoinRequest, LocalMember, PREAMBLE, PROTOCOL_VERSION, Question,
    Refusal, RefusalReason, check_preamble, decode_frame, decode_welcome, encode_welcome,
};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Time limit of the whole handshake.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
/// Most bytes of one handshake message.
const WORD_BYTES_MAX: usize = 4 << 10;

/// Why a handshake did not lead to a connection.
#[derive(Debug)]
pub(super) enum HandshakeError {
    /// The network failed, or the bytes were no handshake.
    Failed(String),
    /// One side refused the other.
    Refused(Refusal),
    /// The other member knows this one with a different data directory.
    OwnDirectoryRefused,
    /// The other member knows that this one was removed from the cluster.
    OwnRemoval,
    /// The caller only had a question (`discovery`), which was answered.
    Answered,
}

impl HandshakeError {
    /// Whether the caller should have waited for the other member to connect.
    pub(super) fn is_out_of_turn(&self) -> bool {
        matches!(self, HandshakeError::Refused(refusal)
            if refusal.reason == RefusalReason::ImpossibleSender)
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HandshakeError::Failed(reason) => f.write_str(reason),
            HandshakeError::Refused(refusal) => write!(f, "refused: {refusal}"),
            HandshakeError::OwnDirectoryRefused => {
                f.write_str("it knows this node by another data directory")
            }
            HandshakeError::OwnRemoval => f.write_str("this node was removed from the cluster"),
            HandshakeError::Answered => f.write_str("it only had a question"),
        }
    }
}

/// The handshake on the side that connects.
pub(super) async fn introduce(
    network: &Arc<Network>,
    to: NodeId,
    stream: SecureStream,
) -> Result<Connection, HandshakeError> {
    let mut talk = Talk::new(stream, WORD_BYTES_MAX);
    let exchange = async {
        let mut words = BytesMut::from(&PREAMBLE[..]);
        hello(network, to).encode(&mut words);
        talk.say(words).await?;
        talk.hear_preamble().await?;
        let frame = talk.hear().await?;
        if JoinRequest::is_asked_by(&frame) {
            admission::answer(network, frame, &mut talk, BytesMut::new()).await?;
            return Err(failed("the node at its address has an empty data directory"));
        }
        let answer = Hello::decode(frame).map_err(failed)?.map_err(refused_by_other)?;
        let mut last_word = BytesMut::new();
        if let Err(refusal) = check_answer(network, to, &answer) {
            refusal.encode(&mut last_word);
            talk.say(last_word).await?;
            return Err(HandshakeError::Refused(refusal));
        }
        encode_welcome(&mut last_word);
        talk.say(last_word).await
    };
    in_time(exchange).await?;
    Ok(Connection::new(talk.stream, talk.received))
}

/// Asks another member for a conversation in which this one reads from its state.
pub(super) async fn ask_to_read(
    network: &Arc<Network>,
    of: NodeId,
    stream: SecureStream,
) -> Result<(SecureStream, BytesMut), HandshakeError> {
    let mut talk = Talk::new(stream, WORD_BYTES_MAX);
    let exchange = async {
        let mut words = BytesMut::from(&PREAMBLE[..]);
        hello(network, of).encode_to_read(&mut words);
        talk.say(words).await?;
        talk.hear_preamble().await?;
        let frame = talk.hear().await?;
        let answer = Hello::decode(frame).map_err(failed)?.map_err(refused_by_other)?;
        check_answer(network, of, &answer).map_err(HandshakeError::Refused)
    };
    in_time(exchange).await?;
    Ok((talk.stream, talk.received))
}

/// The handshake on the side that accepts. An error includes the caller's id if it was received.
/// Returns `None` for a member that only wants to read.
pub(super) async fn receive(
    network: &Arc<Network>,
    stream: SecureStream,
) -> Result<Option<(Arc<Peer>, Connection)>, (Option<NodeId>, HandshakeError)> {
    let mut talk = Talk::new(stream, WORD_BYTES_MAX);
    let mut caller = None;
    let exchange = async {
        talk.hear_preamble().await?;
        let frame = talk.hear().await?;
        if Question::is_asked_by(&frame) {
            discovery::answer(network, frame, &mut talk).await?;
            return Err(HandshakeError::Answered);
        }
        if HealthQuestion::is_asked_by(&frame) {
            discovery::answer_health(network, frame, &mut talk).await?;
            return Err(HandshakeError::Answered);
        }
        let mut words = BytesMut::from(&PREAMBLE[..]);
        if JoinRequest::is_asked_by(&frame) {
            admission::answer(network, frame, &mut talk, words).await?;
            return Err(HandshakeError::Answered);
        }
        let is_to_read = Hello::is_to_read(&frame);
        let checked = Hello::decode(frame).map_err(failed)?.and_then(|hello| {
            caller = Some(hello.sender);
            check_caller(network, &hello, is_to_read).and_then(|peer| {
                check_certificate(network, peer.id, &talk.stream)?;
                Ok(peer)
            })
        });
        let peer = match checked {
            Ok(peer) => peer,
            Err(refusal) => {
                refusal.encode(&mut words);
                talk.say(words).await?;
                return Err(HandshakeError::Refused(refusal));
            }
        };
        hello(network, peer.id).encode(&mut words);
        talk.say(words).await?;
        if !is_to_read {
            let frame = talk.hear().await?;
            decode_welcome(frame).map_err(failed)?.map_err(refused_by_other)?;
        }
        Ok((peer, is_to_read))
    };
    match in_time(exchange).await {
        Ok((peer, false)) => Ok(Some((peer, Connection::new(talk.stream, talk.received)))),
        Ok((peer, true)) => {
            network.serve_reader(peer.id, talk.stream, talk.received);
            Ok(None)
        }
        Err(error) => Err((caller, error)),
    }
}

pub(super) async fn in_time<T>(
    exchange: impl Future<Output = Result<T, HandshakeError>>,
) -> Result<T, HandshakeError> {
    let too_slow = || HandshakeError::Failed("the handshake took too long".to_owned());
    tokio::time::timeout(TIMEOUT, exchange).await.unwrap_or_else(|_| Err(too_slow()))
}

fn hello(network: &Network, receiver: NodeId) -> Hello {
    Hello {
        protocol_version: PROTOCOL_VERSION,
        cluster_id: network.local.cluster,
        sender: network.local.id,
        receiver,
        feature_level: network.local.feature_level,
        directory_id: network.local.directory_id,
    }
}

fn check_caller(network: &Network, hello: &Hello, is_to_read: bool) -> Result<Arc<Peer>, Refusal> {
    check_words(network, hello)?;
    let own = network.local.id;
    let Some(peer) = network.peer(hello.sender) else {
        // A removed member may connect for as long as a group still needs it.
        let settled = network.tells_removed.load(Ordering::Acquire);
        if settled && network.directory.is_removed(hello.sender) {
            let text = format!("node {} was removed from the cluster", hello.sender);
            return Err(Refusal { reason: RefusalReason::Removed, text });
        }
        let text = format!("{} is not a node that {own} knows", hello.sender);
        return Err(Refusal { reason: RefusalReason::NotAMember, text });
    };
    if hello.sender > own && !is_to_read {
        let text = format!("{own} calls {}, not the other way round", hello.sender);
        return Err(Refusal { reason: RefusalReason::ImpossibleSender, text });
    }
    check_directory(network, hello)?;
    Ok(peer)
}

/// Checks the caller's certificate against its peer address. This is possible only now that the
/// caller's id is known. The same rule applies when this member connects to the caller.
fn check_certificate(
    network: &Network,
    caller: NodeId,
    stream: &SecureStream,
) -> Result<(), Refusal> {
    let checks = network.tls.as_ref().is_some_and(|tls| tls.port().checks_callers_host);
    let Some(certificate) = stream.certificate().filter(|_| checks) else { return Ok(()) };
    let addresses = network.directory.addresses(caller);
    let mut hosts = addresses.iter().map(|address| listen_url::host(address));
    if hosts.any(|host| is_valid_for(certificate, host)) {
        return Ok(());
    }
    let reached = addresses.join(", ");
    let text = format!("the certificate shown is not valid where {caller} is reached: {reached}");
    Err(Refusal { reason: RefusalReason::NotAMember, text })
}

fn check_answer(network: &Network, called: NodeId, hello: &Hello) -> Result<(), Refusal> {
    check_words(network, hello)?;
    if hello.sender != called {
        let text = format!("{called} was called, {} answered", hello.sender);
        return Err(Refusal { reason: RefusalReason::OtherMember, text });
    }
    check_directory(network, hello)
}

fn check_words(network: &Network, hello: &Hello) -> Result<(), Refusal> {
    let local = LocalMember {
        cluster_id: network.local.cluster,
        id: network.local.id,
        cluster_feature_level: network.directory.feature_level(),
    };
    local.check(hello)
}

fn check_directory(network: &Network, hello: &Hello) -> Result<(), Refusal> {
    let known = network.directory.directory_id(hello.sender);
    if known == 0 || known == hello.directory_id {
        return Ok(());
    }
    let text = format!("node {} had another data directory", hello.sender);
    Err(Refusal { reason: RefusalReason::OtherDirectory, text })
}

fn refused_by_other(refusal: Refusal) -> HandshakeError {
    match refusal.reason {
        RefusalReason::OtherDirectory => HandshakeError::OwnDirectoryRefused,
        RefusalReason::Removed => HandshakeError::OwnRemoval,
        _ => HandshakeError::Refused(refusal),
    }
}

pub(super) fn failed(error: impl fmt::Display) -> HandshakeError {
    HandshakeError::Failed(error.to_string())
}

/// Sends and receives the messages of one handshake.
pub(super) struct Talk {
    stream: SecureStream,
    received: BytesMut,
    /// Most bytes of one received message.
    bytes_max: usize,
}

impl Talk {
    pub(super) fn new(stream: SecureStream, bytes_max: usize) -> Talk {
        Talk { stream, received: BytesMut::new(), bytes_max }
    }

    pub(super) fn stream(&self) -> &SecureStream {
        &self.stream
    }

    pub(super) async fn say(&mut self, words: BytesMut) -> Result<(), HandshakeError> {
        self.stream.write_all(&words).await.map_err(failed)?;
        self.stream.flush().await.map_err(failed)
    }

    pub(super) async fn hear_preamble(&mut self) -> Result<(), HandshakeError> {
        loop {
            if check_preamble(&mut self.received).map_err(failed)? {
                return Ok(());
            }
            self.read().await?;
        }
    }

    pub(super) async fn hear(&mut self) -> Result<Frame, HandshakeError> {
        loop {
            if let Some(frame) = decode_frame(&mut self.received).map_err(failed)? {
                // Copied, so that the handshake's buffer can be freed.
                let payload = Bytes::copy_from_slice(&frame.payload);
                return Ok(Frame { kind: frame.kind, payload });
            }
            if self.received.len() > self.bytes_max {
                return Err(failed("the handshake is too long"));
            }
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), HandshakeError> {
        match self.stream.read_buf(&mut self.received).await.map_err(failed)? {
            0 => Err(failed("the connection was closed during the handshake")),
            _ => Ok(()),
        }
    }
}
