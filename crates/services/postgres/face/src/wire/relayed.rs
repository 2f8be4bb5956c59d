//! What a gateway and the node that runs its session say beside the client's messages.
//!
//! The gateway begins with an [`Opening`], and then passes on the client's bytes unchanged. The
//! other node answers in PostgreSQL's messages, and adds [`Progress`] messages of its own, which
//! the client never sees. These also take the place of ReadyForQuery. After a redirect, the
//! gateway goes on with a [`Waking`].

use crate::session_calls::{decode_answer, encode_answer};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use sql::{Activity, Checkpoint, ClusterActivity, TransactionStatus};
use sql_tasks::{Redirect, Report};
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes};
use store::{Caller, DecodeError};

/// The type of all these messages. PostgreSQL has none like it.
pub(crate) const KIND: u8 = b'@';
/// The type, and the length of what follows the type.
pub(crate) const HEAD: usize = 5;

/// A session that has logged in at its gateway.
pub(crate) struct Opening {
    /// Has its user, database, process id and client.
    pub(crate) activity: Activity,
    pub(crate) secret: [u8; 4],
    /// The number of the relay at the gateway.
    pub(crate) relay: u64,
    /// That of the accounts which its password was checked against, if it has shown one.
    pub(crate) revision: Option<u64>,
    pub(crate) connects_by_privilege: bool,
    /// The group whose leader it looks for.
    pub(crate) group: Option<GroupId>,
    /// Its next request was withdrawn at another node.
    pub(crate) is_redirected: bool,
    pub(crate) checkpoint: Checkpoint,
}

/// Continues a dormant session. The count of the client's bytes restarts behind it.
pub(crate) struct Waking {
    /// As in the opening. No client knows it, so none can send such a message.
    pub(crate) relay: u64,
    pub(crate) revision: Option<u64>,
    pub(crate) group: Option<GroupId>,
    pub(crate) changes: Checkpoint,
}

pub(crate) enum Progress {
    Report {
        report: Box<Report>,
        /// Counts the client's bytes up to the end of the answered request, if the answer has
        /// ended.
        taken: Option<u64>,
        /// It stands for ReadyForQuery.
        is_ready: bool,
        /// As in the opening. It changes when the session sets its own password.
        revision: Option<u64>,
    },
    /// The session has withdrawn a request, and is dormant.
    Redirect {
        redirect: Box<Redirect>,
        /// Counts the client's bytes before that request.
        taken: u64,
        /// The node has room to keep the session.
        stays: bool,
        revision: Option<u64>,
    },
    /// All bytes from that request on, once the gateway has ended its stream.
    Unread(Bytes),
    /// The session has ended, and the client was told why.
    Ended,
}

const ENDED: u8 = 0;
const REPORT: u8 = 1;
const REDIRECT: u8 = 2;
const UNREAD: u8 = 3;
const STATUSES: [TransactionStatus; 3] =
    [TransactionStatus::Idle, TransactionStatus::Open, TransactionStatus::Failed];

/// The revision of a caller that is a user.
pub(crate) fn revision_of(caller: Option<&Caller>) -> Option<u64> {
    match caller? {
        Caller::User { revision, .. } => Some(*revision),
        Caller::Cluster => None,
    }
}

/// The length of the message that these bytes begin with, once its head has arrived.
pub(crate) fn message_length(bytes: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(*bytes.get(1..)?.first_chunk()?);
    Some((1 + length as usize).max(HEAD))
}

fn put_message(out: &mut BytesMut, put: impl FnOnce(&mut BytesMut)) {
    let start = out.len();
    out.put_slice(&[KIND, 0, 0, 0, 0]);
    put(out);
    let length = u32::try_from(out.len() - start - 1).unwrap_or(u32::MAX);
    out[start + 1..start + HEAD].copy_from_slice(&length.to_be_bytes());
}

fn put_number(out: &mut BytesMut, number: Option<u64>) {
    out.put_u8(number.is_some().into());
    number.into_iter().for_each(|number| out.put_u64(number));
}

fn get_number(input: &mut Bytes) -> Result<Option<u64>, DecodeError> {
    (get_flags(input, 1)? == 1).then(|| get_u64(input)).transpose()
}

fn put_group(out: &mut BytesMut, group: Option<GroupId>) {
    put_number(out, group.map(|group| group.0.into()));
}

fn get_group(input: &mut Bytes) -> Result<Option<GroupId>, DecodeError> {
    Ok(get_number(input)?.map(|group| GroupId(group as u32)))
}

fn get_checkpoint(rest: &[u8]) -> Result<Checkpoint, DecodeError> {
    Checkpoint::decode(rest).ok_or(DecodeError("a checkpoint is damaged"))
}

impl Opening {
    pub(crate) fn encode(self, out: &mut BytesMut) {
        put_message(out, |out| {
            let sessions = vec![self.activity];
            put_bytes(
                out,
                &encode_answer(&ClusterActivity { sessions, ..ClusterActivity::default() }),
            );
            out.put_slice(&self.secret);
            out.put_u64(self.relay);
            put_number(out, self.revision);
            out.put_u8(self.connects_by_privilege.into());
            put_group(out, self.group);
            out.put_u8(self.is_redirected.into());
            out.put_slice(&self.checkpoint.encode());
        });
    }

    /// `body` follows the message's head.
    pub(crate) fn decode(mut body: Bytes) -> Result<Opening, DecodeError> {
        let input = &mut body;
        let activity = decode_answer(get_bytes(input)?)?.sessions.pop();
        Ok(Opening {
            activity: activity.ok_or(DecodeError("an opening names no session"))?,
            secret: get_u32(input)?.to_be_bytes(),
            relay: get_u64(input)?,
            revision: get_number(input)?,
            connects_by_privilege: get_flags(input, 1)? == 1,
            group: get_group(input)?,
            is_redirected: get_flags(input, 1)? == 1,
            checkpoint: get_checkpoint(input)?,
        })
    }
}

impl Waking {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        put_message(out, |out| {
            out.put_u64(self.relay);
            put_number(out, self.revision);
            put_group(out, self.group);
            out.put_slice(&self.changes.encode());
        });
    }

    /// `None` for any other whole message.
    pub(crate) fn decode(message: &[u8], relay: u64) -> Option<Waking> {
        let body =
            message[HEAD..].strip_prefix(&relay.to_be_bytes()).filter(|_| message[0] == KIND);
        let input = &mut Bytes::copy_from_slice(body?);
        let (revision, group) = (get_number(input).ok()?, get_group(input).ok()?);
        Some(Waking { relay, revision, group, changes: Checkpoint::decode(input)? })
    }
}

impl Progress {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        put_message(out, |out| match self {
            Progress::Report { report, taken, is_ready, revision } => {
                out.put_slice(&[REPORT, (*is_ready).into()]);
                put_number(out, *taken);
                put_number(out, *revision);
                put_report(out, report);
            }
            Progress::Redirect { redirect, taken, stays, revision } => {
                out.put_slice(&[REDIRECT, (*stays).into()]);
                out.put_u64(*taken);
                put_number(out, *revision);
                out.put_u64(redirect.node.0);
                put_report(out, &redirect.report);
            }
            Progress::Unread(bytes) => {
                out.put_u8(UNREAD);
                out.put_slice(bytes);
            }
            Progress::Ended => out.put_u8(ENDED),
        });
    }

    /// `body` follows the message's head.
    pub(crate) fn decode(mut body: Bytes) -> Result<Progress, DecodeError> {
        let input = &mut body;
        Ok(match get_u8(input)? {
            REPORT => Progress::Report {
                is_ready: get_flags(input, 1)? == 1,
                taken: get_number(input)?,
                revision: get_number(input)?,
                report: Box::new(get_report(input)?),
            },
            REDIRECT => Progress::Redirect {
                stays: get_flags(input, 1)? == 1,
                taken: get_u64(input)?,
                revision: get_number(input)?,
                redirect: Box::new(Redirect {
                    node: NodeId(get_u64(input)?),
                    report: get_report(input)?,
                }),
            },
            UNREAD => Progress::Unread(body),
            ENDED => Progress::Ended,
            _ => return Err(DecodeError("a message of a relayed session is unknown")),
        })
    }
}

/// It ends its message.
fn put_report(out: &mut BytesMut, report: &Report) {
    let status = STATUSES.iter().position(|status| *status == report.status);
    out.put_slice(&[status.expect("all are listed") as u8, report.is_pinned.into()]);
    put_group(out, report.group);
    report.changes.iter().for_each(|changes| out.put_slice(&changes.encode()));
}

fn get_report(input: &mut Bytes) -> Result<Report, DecodeError> {
    let status = STATUSES.get(usize::from(get_u8(input)?));
    Ok(Report {
        status: *status.ok_or(DecodeError("a status is unknown"))?,
        is_pinned: get_flags(input, 1)? == 1,
        group: get_group(input)?,
        changes: (!input.is_empty()).then(|| get_checkpoint(input)).transpose()?,
    })
}
