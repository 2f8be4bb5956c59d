//! Envelope: a command in a log entry, with its session, its number and its caller. The byte table
//! is in docs/internals/formats.md, Commands.
//!
//! With the session and the number, the state machine applies a repeated request only once. The
//! command itself is opaque here; only the group's machine can read it. Invariant:
//! `decode(encode(e)) == e`.

use crate::codec::{DecodeError, get_string, get_u8, get_u32, get_u64, put_bytes};
use crate::limits::{ENVELOPE_VERSION, ENVELOPE_VERSION_WITH_CALLER};
use crate::proposal::{Needs, Proposable};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;

/// A session of one member with one group. Its requests have consecutive numbers. A member opens a
/// new session after each start, and when the old one has expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    /// The member that accepted the requests from clients.
    pub member: NodeId,
    /// Greater than in any earlier session of this member. So an expired session can never be
    /// opened again, and late repetitions of its requests are refused.
    pub incarnation: u64,
}

impl SessionId {
    /// The session of commands that a leader proposes by itself. They have no numbers and no
    /// replies.
    pub const LEADER: SessionId = SessionId { member: NodeId(0), incarnation: 0 };
}

/// The content of an entry: a command, and the fields that make repeating it safe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Envelope {
    /// The session of the request. It must be open, except for the request that opens it.
    pub session: SessionId,
    /// Number of the request within the session, from 1.
    pub sequence: u64,
    /// All requests of the session below this number have been answered, so the state machine can
    /// forget them.
    pub answered_below: u64,
    /// Wall time at the proposing member, in milliseconds. No order depends on it.
    pub advisory_time_ms: u64,
    /// The user or member that the command is executed for. `None` while authentication is off.
    pub caller: Option<Caller>,
    /// The encoded command. Its first byte is the kind of the command.
    pub command: Bytes,
}

/// The caller that a command is executed for. Permissions are checked when the command is applied,
/// with the users and roles at that position of the log.
///
/// Members can read a caller only from feature level 2 on. The check of levels in `replica` looks
/// at commands only, so the code that sets a caller must respect this rule. Front ends name a user
/// only if authentication is on, which takes a command of level 2. `Caller::Cluster` is used only
/// with commands of that level, or once the cluster has reached it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A user that the accepting member has authenticated.
    User {
        name: String,
        /// The auth revision at the time of the login. If the user changed since (a new password,
        /// or deleted and created again), the command is refused.
        revision: u64,
    },
    /// The cluster itself, for its own maintenance. Never used for clients.
    Cluster,
}

impl Caller {
    /// From this feature level on, members can read callers, and users can exist.
    pub const FEATURE_LEVEL: u32 = 2;

    /// Approximate size in memory and when encoded, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        const FIXED: usize = 16;
        match self {
            Caller::User { name, .. } => FIXED + name.len(),
            Caller::Cluster => FIXED,
        }
    }
}

// Kinds of commands that every group supports. Those of the machines are listed in
// docs/internals/formats.md. No number is used twice.
const OPEN_SESSION: u8 = 1;
const RAISE_RULES: u8 = 13;

const CALLER_USER: u8 = 1;
const CALLER_CLUSTER: u8 = 2;

/// Offset of the caller or, without one, of the command's kind.
const CALLER_OFFSET: usize = 41;

/// A command that the common part of every state machine executes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameCommand {
    /// Opens the envelope's session.
    OpenSession,
    /// Applies all later entries of the group by the rules of this feature level.
    RaiseRules {
        /// At least 3, since older builds cannot read the command.
        level: u32,
    },
}

impl FrameCommand {
    /// The lowest feature level that supports [`FrameCommand::RaiseRules`].
    pub const RULES_FEATURE_LEVEL: u32 = 3;

    /// The requirements of the command.
    #[must_use]
    pub fn needs(self) -> Needs {
        match self {
            FrameCommand::OpenSession => Needs::NOTHING,
            FrameCommand::RaiseRules { level } => {
                let feature_level = level.max(FrameCommand::RULES_FEATURE_LEVEL);
                Needs { feature_level, is_leaders: true, ..Needs::NOTHING }
            }
        }
    }

    /// The bytes for [`Envelope::command`].
    #[must_use]
    pub fn encode(self) -> Bytes {
        match self {
            FrameCommand::OpenSession => Bytes::from_static(&[OPEN_SESSION]),
            FrameCommand::RaiseRules { level } => {
                let mut out = BytesMut::with_capacity(5);
                out.put_u8(RAISE_RULES);
                out.put_u32(level);
                out.freeze()
            }
        }
    }

    /// Reads a command. `None` if it belongs to the group's machine.
    ///
    /// # Errors
    /// If it is a command of the common part, but invalid.
    pub fn decode(command: &Bytes) -> Result<Option<FrameCommand>, DecodeError> {
        let mut input = command.clone();
        let read = match get_u8(&mut input)? {
            OPEN_SESSION => FrameCommand::OpenSession,
            RAISE_RULES => FrameCommand::RaiseRules { level: get_u32(&mut input)? },
            _ => return Ok(None),
        };
        if input.is_empty() { Ok(Some(read)) } else { Err(DecodeError("bytes follow its end")) }
    }
}

impl Envelope {
    /// Encodes the envelope as the content of a log entry.
    ///
    /// # Panics
    /// If a field is longer than 4 GiB.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = self.head(self.command.len());
        out.put_slice(&self.command);
        out.freeze()
    }

    /// As `encode`, but encodes `command` directly into the entry. `self.command` must be empty.
    #[must_use]
    pub fn encode_around(&self, command: &dyn Proposable) -> Bytes {
        assert!(self.command.is_empty(), "an envelope holds one command");
        let mut out = self.head(command.weight());
        command.encode(&mut out);
        out.freeze()
    }

    fn head(&self, command_bytes: usize) -> BytesMut {
        let caller_bytes = self.caller.as_ref().map_or(0, Caller::weight);
        let mut out = BytesMut::with_capacity(64 + caller_bytes + command_bytes);
        out.put_u8(match self.caller {
            None => ENVELOPE_VERSION,
            Some(_) => ENVELOPE_VERSION_WITH_CALLER,
        });
        out.put_u64(self.session.member.0);
        out.put_u64(self.session.incarnation);
        out.put_u64(self.sequence);
        out.put_u64(self.answered_below);
        out.put_u64(self.advisory_time_ms);
        match &self.caller {
            None => {}
            Some(Caller::User { name, revision }) => {
                out.put_u8(CALLER_USER);
                put_bytes(&mut out, name.as_bytes());
                out.put_u64(*revision);
            }
            Some(Caller::Cluster) => out.put_u8(CALLER_CLUSTER),
        }
        out
    }

    /// Reads an envelope. Does not check its command, which only the group's machine can read.
    ///
    /// # Errors
    /// If the bytes are not an envelope of a known version.
    pub fn decode(mut bytes: Bytes) -> Result<Envelope, DecodeError> {
        let input = &mut bytes;
        let has_caller = match get_u8(input)? {
            ENVELOPE_VERSION => false,
            ENVELOPE_VERSION_WITH_CALLER => true,
            _ => return Err(DecodeError("its version is unknown")),
        };
        let session = SessionId { member: NodeId(get_u64(input)?), incarnation: get_u64(input)? };
        Ok(Envelope {
            session,
            sequence: get_u64(input)?,
            answered_below: get_u64(input)?,
            advisory_time_ms: get_u64(input)?,
            caller: has_caller.then(|| get_caller(input)).transpose()?,
            command: bytes,
        })
    }

    /// The kind of the command in these bytes of an envelope.
    #[must_use]
    pub fn kind_in(bytes: &Bytes) -> Option<u8> {
        if bytes.len() <= CALLER_OFFSET {
            return None;
        }
        let mut rest = bytes.slice(CALLER_OFFSET..);
        if bytes[0] == ENVELOPE_VERSION_WITH_CALLER {
            get_caller(&mut rest).ok()?;
        }
        rest.first().copied()
    }
}

fn get_caller(input: &mut Bytes) -> Result<Caller, DecodeError> {
    match get_u8(input)? {
        CALLER_USER => Ok(Caller::User { name: get_string(input)?, revision: get_u64(input)? }),
        CALLER_CLUSTER => Ok(Caller::Cluster),
        _ => Err(DecodeError("a kind of caller is unknown")),
    }
}
