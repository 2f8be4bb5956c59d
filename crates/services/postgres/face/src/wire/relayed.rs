//! What a gateway and the node that runs its session say beside the client's messages.
//!
//! The gateway begins with an [`Opening`], and then passes on the client's bytes unchanged. The
//! other node answers in PostgreSQL's messages, and adds [`Progress`] messages of its own, which
//! the client never sees. These also take the place of ReadyForQuery.

use crate::session_calls::{decode_answer, encode_answer};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use sql::{Activity, Checkpoint, ClusterActivity, TransactionStatus};
use sql_tasks::Report;
use store::codec::{get_bytes, get_flags, get_u8, get_u32, get_u64, put_bytes};
use store::{Caller, DecodeError};

/// The type of both messages. PostgreSQL has none like it.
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
    pub(crate) checkpoint: Checkpoint,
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
    /// The session has ended, and the client was told why.
    Ended,
}

const ENDED: u8 = 0;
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
            checkpoint: get_checkpoint(input)?,
        })
    }
}

impl Progress {
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        put_message(out, |out| {
            let Progress::Report { report, taken, is_ready, revision } = self else {
                return out.put_u8(ENDED);
            };
            let status = STATUSES.iter().position(|status| *status == report.status);
            out.put_u8(1 + status.expect("all are listed") as u8);
            out.put_u8(report.is_pinned.into());
            out.put_u8((*is_ready).into());
            put_number(out, report.group.map(|group| group.0.into()));
            put_number(out, *taken);
            put_number(out, *revision);
            report.changes.iter().for_each(|changes| out.put_slice(&changes.encode()));
        });
    }

    /// `body` follows the message's head.
    pub(crate) fn decode(mut body: Bytes) -> Result<Progress, DecodeError> {
        let input = &mut body;
        let Some(status) = get_u8(input)?.checked_sub(1) else { return Ok(Progress::Ended) };
        let status =
            *STATUSES.get(usize::from(status)).ok_or(DecodeError("a status is unknown"))?;
        let is_pinned = get_flags(input, 1)? == 1;
        let is_ready = get_flags(input, 1)? == 1;
        let group = get_number(input)?.map(|group| GroupId(group as u32));
        let (taken, revision) = (get_number(input)?, get_number(input)?);
        let changes = (!input.is_empty()).then(|| get_checkpoint(input)).transpose()?;
        Ok(Progress::Report {
            report: Box::new(Report { status, is_pinned, group, changes }),
            taken,
            is_ready,
            revision,
        })
    }
}
