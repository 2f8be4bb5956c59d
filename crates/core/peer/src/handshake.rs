//! Handshake: two members check version, cluster and identity before they exchange messages.
//!
//! Both sides first send the preamble. The member that opened the connection then sends a hello,
//! the other answers with its own hello, and the first ends the handshake with a welcome. Each side
//! can send a refusal with a clear reason instead, and close the connection.

use super::cursor::{Cursor, DecodeError};
use super::frame::{Frame, encode_frame};
use super::kind;
use super::limits::REFUSAL_TEXT_BYTES_MAX;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::NodeId;
use std::fmt;

/// The first bytes in both directions of every connection. Other programs do not send them.
pub const PREAMBLE: [u8; 8] = *b"quorate\x01";

/// The version of everything after the preamble.
pub const PROTOCOL_VERSION: u16 = 1;

/// Removes the preamble from the front of `buffer`. `Ok(false)` while it is not complete.
///
/// # Errors
/// As soon as a byte differs, because the sender is not a member.
pub fn check_preamble(buffer: &mut BytesMut) -> Result<bool, NotAPeer> {
    let have = buffer.len().min(PREAMBLE.len());
    if buffer[..have] != PREAMBLE[..have] {
        return Err(NotAPeer);
    }
    if have < PREAMBLE.len() {
        return Ok(false);
    }
    buffer.advance(PREAMBLE.len());
    Ok(true)
}

/// The other side does not speak this protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotAPeer;

impl fmt::Display for NotAPeer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("this is the port for nodes of the cluster; clients use the etcd port")
    }
}

impl std::error::Error for NotAPeer {}

/// Introduces the sender, and names the member that it wants to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The protocol version of the sender.
    pub protocol_version: u16,
    /// The cluster that the sender belongs to.
    pub cluster_id: u64,
    pub sender: NodeId,
    /// The member that the sender wants to reach.
    pub receiver: NodeId,
    /// The highest feature level that the sender supports.
    pub feature_level: u32,
    /// Identity of the sender's data directory. It shows whether the directory was emptied.
    pub directory_id: u128,
}

impl Hello {
    /// Appends the hello as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        self.encode_as(kind::HELLO, out);
    }

    /// The same, for a member that wants to read from the other one's state.
    pub fn encode_to_read(&self, out: &mut BytesMut) {
        self.encode_as(kind::READER, out);
    }

    /// Whether the sender of this hello wants to read.
    #[must_use]
    pub fn is_to_read(frame: &Frame) -> bool {
        frame.kind == kind::READER
    }

    fn encode_as(&self, kind: u8, out: &mut BytesMut) {
        encode_frame(out, kind, |out| {
            out.put_u16(self.protocol_version);
            out.put_u64(self.cluster_id);
            out.put_u64(self.sender.0);
            out.put_u64(self.receiver.0);
            out.put_u32(self.feature_level);
            out.put_u128(self.directory_id);
        });
    }

    /// Reads a hello, from either side. The inner error is a refusal: the one that was received, or
    /// the one to send if the hello has another protocol version. The fields of another version are
    /// not read.
    pub fn decode(frame: Frame) -> Result<Result<Hello, Refusal>, DecodeError> {
        match frame.kind {
            kind::HELLO | kind::READER => {
                let mut input = Cursor::new(frame.payload);
                let protocol_version = input.u16("the hello's version")?;
                if protocol_version != PROTOCOL_VERSION {
                    return Ok(Err(Refusal::version(protocol_version)));
                }
                let hello = Hello {
                    protocol_version,
                    cluster_id: input.u64("the hello's cluster id")?,
                    sender: input.node("the hello's sender")?,
                    receiver: input.node("the hello's receiver")?,
                    feature_level: input.u32("the hello's feature level")?,
                    directory_id: input.u128("the hello's directory id")?,
                };
                input.finish()?;
                Ok(Ok(hello))
            }
            kind::REFUSAL => Refusal::decode(frame.payload).map(Err),
            tag => Err(DecodeError::UnknownTag { field: "the first frame's kind", tag }),
        }
    }
}

/// Appends the welcome, which ends the handshake. Messages follow.
pub fn encode_welcome(out: &mut BytesMut) {
    encode_frame(out, kind::WELCOME, |_| {});
}

/// Appends the first and only frame of a reader's connection that a face takes over. What follows
/// is in the face's own format. From feature level 8.
pub fn encode_stream_request(out: &mut BytesMut) {
    encode_frame(out, kind::STREAM, |_| {});
}

/// Whether this is such a frame.
#[must_use]
pub fn is_stream_request(frame: &Frame) -> bool {
    frame.kind == kind::STREAM
}

/// Reads the last frame of the handshake. The inner error is the refusal that was received.
///
/// # Errors
/// If the frame is neither a welcome nor a refusal.
pub fn decode_welcome(frame: Frame) -> Result<Result<(), Refusal>, DecodeError> {
    match frame.kind {
        kind::WELCOME => Cursor::new(frame.payload).finish().map(Ok),
        kind::REFUSAL => Refusal::decode(frame.payload).map(Err),
        tag => Err(DecodeError::UnknownTag { field: "the kind of the caller's second frame", tag }),
    }
}

/// The data of this member that a hello is checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalMember {
    pub cluster_id: u64,
    pub id: NodeId,
    /// The feature level of the cluster.
    pub cluster_feature_level: u32,
}

impl LocalMember {
    /// Checks a hello from either side.
    ///
    /// # Errors
    /// The refusal to send before the connection is closed.
    pub fn check(&self, hello: &Hello) -> Result<(), Refusal> {
        let refuse = |reason, text: String| Err(Refusal { reason, text });
        if hello.protocol_version != PROTOCOL_VERSION {
            return Err(Refusal::version(hello.protocol_version));
        }
        if hello.cluster_id != self.cluster_id {
            return refuse(
                RefusalReason::OtherCluster,
                format!(
                    "node {} belongs to cluster {:x}, this node to cluster {:x}",
                    hello.sender, hello.cluster_id, self.cluster_id
                ),
            );
        }
        if hello.receiver != self.id {
            return refuse(
                RefusalReason::OtherMember,
                format!("node {} was called, but {} answers here", hello.receiver, self.id),
            );
        }
        if hello.sender == self.id || hello.sender == NodeId(0) {
            return refuse(
                RefusalReason::ImpossibleSender,
                format!("node id {} cannot be the caller's", hello.sender),
            );
        }
        if hello.feature_level < self.cluster_feature_level {
            return refuse(
                RefusalReason::FeatureLevel,
                format!(
                    "node {} speaks feature level {}, the cluster already uses {}: \
                     start a newer version",
                    hello.sender, hello.feature_level, self.cluster_feature_level
                ),
            );
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RefusalReason {
    /// The protocol versions differ.
    Version = 1,
    /// The sender belongs to another cluster.
    OtherCluster = 2,
    /// The hello is for another member.
    OtherMember = 3,
    /// The sender's id is zero or that of the receiver.
    ImpossibleSender = 4,
    /// The sender does not support the cluster's feature level.
    FeatureLevel = 5,
    /// The receiver does not know the sender as a member. It may not have heard of it yet.
    NotAMember = 6,
    /// The sender's data directory is not the known one. It was emptied or replaced.
    OtherDirectory = 7,
    /// The sender was removed from the cluster. Its id is never used again.
    Removed = 8,
}

/// The sender refuses the connection and closes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The reason, for programs.
    pub reason: RefusalReason,
    /// The reason, as a message for the operator.
    pub text: String,
}

impl Refusal {
    pub(super) fn version(theirs: u16) -> Refusal {
        let text =
            format!("protocol version {theirs} was offered, {PROTOCOL_VERSION} is spoken here");
        Refusal { reason: RefusalReason::Version, text }
    }

    /// Appends the refusal as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        let end = self.text.floor_char_boundary(REFUSAL_TEXT_BYTES_MAX);
        encode_frame(out, kind::REFUSAL, |out| {
            out.put_u8(self.reason as u8);
            out.put_slice(&self.text.as_bytes()[..end]);
        });
    }

    pub(super) fn decode(payload: Bytes) -> Result<Refusal, DecodeError> {
        let field = "the refusal's reason";
        let mut input = Cursor::new(payload);
        let reason = match input.u8(field)? {
            1 => RefusalReason::Version,
            2 => RefusalReason::OtherCluster,
            3 => RefusalReason::OtherMember,
            4 => RefusalReason::ImpossibleSender,
            5 => RefusalReason::FeatureLevel,
            6 => RefusalReason::NotAMember,
            7 => RefusalReason::OtherDirectory,
            8 => RefusalReason::Removed,
            tag => return Err(DecodeError::UnknownTag { field, tag }),
        };
        let text = input.rest();
        let text = &text[..text.len().min(REFUSAL_TEXT_BYTES_MAX)];
        // The text is shown on terminals, so control characters are replaced.
        let printable = String::from_utf8_lossy(text).replace(char::is_control, " ");
        Ok(Refusal { reason, text: printable })
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Refusal {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode_frame;

    const LOCAL: LocalMember =
        LocalMember { cluster_id: 0xc1, id: NodeId(1), cluster_feature_level: 2 };
    const CALLER: Hello = Hello {
        protocol_version: PROTOCOL_VERSION,
        cluster_id: 0xc1,
        sender: NodeId(2),
        receiver: NodeId(1),
        feature_level: 2,
        directory_id: 0xd1,
    };

    fn refused(hello: Hello) -> RefusalReason {
        let refusal = LOCAL.check(&hello).unwrap_err();
        let mut wire = BytesMut::new();
        refusal.encode(&mut wire);
        let frame = decode_frame(&mut wire).unwrap().unwrap();
        assert_eq!(Hello::decode(frame), Ok(Err(refusal.clone())), "the caller reads another");
        refusal.reason
    }

    #[test]
    fn a_member_of_the_same_cluster_is_let_in() {
        let mut wire = BytesMut::new();
        CALLER.encode(&mut wire);
        let frame = decode_frame(&mut wire).unwrap().unwrap();
        assert_eq!(Hello::decode(frame), Ok(Ok(CALLER)));
        assert_eq!(LOCAL.check(&CALLER), Ok(()));
        assert_eq!(LOCAL.check(&Hello { feature_level: 9, ..CALLER }), Ok(()));
    }

    #[test]
    fn other_callers_are_refused_with_a_reason() {
        use RefusalReason as R;
        assert_eq!(refused(Hello { cluster_id: 0xc2, ..CALLER }), R::OtherCluster);
        assert_eq!(refused(Hello { receiver: NodeId(3), ..CALLER }), R::OtherMember);
        assert_eq!(refused(Hello { sender: NodeId(1), ..CALLER }), R::ImpossibleSender);
        assert_eq!(refused(Hello { sender: NodeId(0), ..CALLER }), R::ImpossibleSender);
        assert_eq!(refused(Hello { feature_level: 1, ..CALLER }), R::FeatureLevel);
        assert_eq!(refused(Hello { protocol_version: 7, ..CALLER }), R::Version);
    }

    #[test]
    fn the_caller_ends_with_a_welcome_or_a_refusal() {
        let mut wire = BytesMut::new();
        encode_welcome(&mut wire);
        let refusal = Refusal { reason: RefusalReason::OtherDirectory, text: "emptied".to_owned() };
        refusal.encode(&mut wire);
        CALLER.encode(&mut wire);
        let mut next = || decode_welcome(decode_frame(&mut wire).unwrap().unwrap());
        assert_eq!(next(), Ok(Ok(())));
        assert_eq!(next(), Ok(Err(refusal)));
        assert!(next().is_err(), "a second hello");
    }

    #[test]
    fn another_version_is_refused_by_its_number_whatever_follows_it() {
        let frame = Frame { kind: kind::HELLO, payload: Bytes::from_static(&[0, 9, 1, 2, 3]) };
        let refusal = Hello::decode(frame).unwrap().unwrap_err();
        assert_eq!(refusal.reason, RefusalReason::Version);
        assert!(refusal.text.contains("version 9"), "{refusal}");
    }

    #[test]
    fn an_http_client_on_the_peer_port_is_told_apart_at_its_first_byte() {
        let mut buffer = BytesMut::from(&b"G"[..]);
        assert_eq!(check_preamble(&mut buffer), Err(NotAPeer));
        let mut partial = BytesMut::from(&PREAMBLE[..5]);
        assert_eq!(check_preamble(&mut partial), Ok(false));
        partial.put_slice(&PREAMBLE[5..]);
        partial.put_u8(42);
        assert_eq!(check_preamble(&mut partial), Ok(true));
        assert_eq!(&partial[..], [42]);
    }

    #[test]
    fn a_refusal_prints_no_control_characters() {
        let payload = Bytes::from_static(b"\x02\x1b[2Jgone\xff");
        let frame = Frame { kind: kind::REFUSAL, payload };
        let refusal = Hello::decode(frame).unwrap().unwrap_err();
        assert_eq!(refusal.text, " [2Jgone\u{fffd}");
    }
}
