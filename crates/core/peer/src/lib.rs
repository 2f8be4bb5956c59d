//! The protocol between members: handshake, frames and the encoding of messages. The byte tables
//! are in docs/internals/formats.md, section "Peer protocol".
//!
//! Two members use one connection for all messages of consensus, in both directions. This pattern,
//! Single-Socket Channel, is also used between Kafka brokers, in ZooKeeper's ZAB and in
//! TigerBeetle.
//!
//! Invariant: `decode(encode(m)) == m`. The input is not trusted: invalid bytes give a clear error
//! and never a panic, and the decoder allocates no more than what has arrived.
//!
//! Not here: sockets, queues and reconnecting (`node`), the meaning of a message (`consensus`,
//! `replica`).

mod applicant;
mod consensus_codec;
mod cursor;
mod discovery;
mod fetched_ranges;
mod fragments;
mod frame;
mod handshake;
mod health;
mod joining;
pub mod limits;
mod remote_copy;
mod remote_reads;
mod remote_server;
mod replica_codec;

pub use applicant::{Applicant, ApplicantSettings, CALL_INTERVAL_MAX, JoinReplies, Step};
pub use cursor::DecodeError;
pub use discovery::{Answer, DiscoveredMember, Question};
pub use fragments::{FRAGMENTS_LEVEL, Fragments, encode_fragment};
pub use frame::{FRAME_HEADER_BYTES, Frame, FrameError, decode_frame};
pub use handshake::{
    Hello, LocalMember, NotAPeer, PREAMBLE, PROTOCOL_VERSION, Refusal, RefusalReason,
    check_preamble, decode_welcome, encode_stream_request, encode_welcome, is_stream_request,
};
pub use health::{GroupHealth, HealthQuestion, HealthReport, HealthReports};
pub use joining::{EmptyNode, JoinAction, JoinReply, JoinRequest, MemberView};
pub use remote_copy::{Awaited, Holders, RemoteCopy};
pub use remote_reads::{BATCHES_LEVEL, Found, FoundRange, Read, ReadAnswer, ReadRequest};
pub use remote_server::answer_read;
pub use replica_codec::{decode_message, encode_message};

/// The types of frames.
mod kind {
    pub(super) const HELLO: u8 = 1;
    pub(super) const REFUSAL: u8 = 2;
    pub(super) const CONSENSUS: u8 = 3;
    pub(super) const HEARTBEATS: u8 = 4;
    pub(super) const PROPOSE: u8 = 5;
    pub(super) const PROPOSE_REFUSED: u8 = 6;
    pub(super) const READ_INDEX: u8 = 7;
    pub(super) const READ_INDEX_REPLY: u8 = 8;
    pub(super) const STATE_HASHES: u8 = 9;
    pub(super) const MEMBER_CONDITION: u8 = 10;
    pub(super) const WELCOME: u8 = 11;
    pub(super) const LEARNERS_IN_SYNC: u8 = 12;
    pub(super) const REMOVED: u8 = 13;
    pub(super) const QUESTION: u8 = 14;
    pub(super) const ANSWER: u8 = 15;
    pub(super) const GROUP_MEMBERS: u8 = 16;
    pub(super) const ANSWERS: u8 = 17;
    pub(super) const READER: u8 = 18;
    pub(super) const READ: u8 = 19;
    pub(super) const FOUND: u8 = 20;
    pub(super) const LATEST_START: u8 = 21;
    pub(super) const HEALTH_QUESTION: u8 = 22;
    pub(super) const HEALTH_REPORT: u8 = 23;
    pub(super) const WATCH_PROGRESS: u8 = 24;
    pub(super) const PROGRESS: u8 = 25;
    pub(super) const FRAGMENT: u8 = 26;
    pub(super) const STREAM: u8 = 27;
    pub(super) const JOIN_REQUEST: u8 = 28;
    pub(super) const EMPTY_NODE: u8 = 29;
    pub(super) const MEMBER_VIEW: u8 = 30;
}
