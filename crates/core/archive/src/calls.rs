//! The calls between a coordinator and the members, its own included.

use crate::archiver::Report;
use crate::cut::{self, Released};
use crate::manifest::{decode, encode};
use crate::uploads::{BaseOrder, LogOrder};
use crate::{Archiver, Base, CutName, Error, Position, Span, entries};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId};
use replica::{Ask, CutAsk, CutReply, Reply, RequestError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tasks::{DirectHost, Host, Pending, SharedHost};

/// The first byte of these calls. The host passes each such call to [`answer`].
pub const CALL: u8 = 131;

#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    Hold {
        attempt: u64,
        lapse: Duration,
        groups: Vec<u32>,
    },
    Release {
        attempt: u64,
        groups: Vec<u32>,
    },
    ReadLog {
        group: u32,
        after: Position,
        through: Position,
    },
    /// Only for `quorate revive`. Members before 0.7 do not answer it.
    InspectLog {
        group: u32,
        from: LogIndex,
    },
    UploadLog(LogOrder),
    /// Repeated until the base is written.
    WriteBase(BaseOrder),
    Report(Report),
    /// Repeated until the member acknowledges no further write.
    CheckFenced,
    /// To the coordinator: publish a cut that begins after this call.
    Publish {
        timeout: Duration,
    },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    Held(BTreeMap<u32, Position>),
    Released(BTreeMap<u32, Released>),
    /// They are attached.
    Entries,
    /// Entries that follow this index are attached.
    EntriesAfter(LogIndex),
    /// The entries of a span without a piece are attached.
    Uploaded(Vec<Span>),
    EntriesLost,
    /// The member has the entries, but the store did not take them.
    UploadFailed(String),
    /// `None` while it is being written.
    Base(Option<Base>),
    Reported {
        wall_ms: i64,
        key: u64,
    },
    Published(CutName),
    Fenced {
        /// That of the member's leaderless state.
        version: Option<Vec<u8>>,
    },
    Failed(String),
}

/// Answers a call. Members without an archive still take part in cuts.
pub fn answer(
    host: SharedHost,
    archiver: Option<Arc<Archiver>>,
    content: Bytes,
) -> Pending<Option<Bytes>> {
    Box::pin(async move {
        let (call, _) = decode(content.slice(content.len().min(1)..))?;
        Some(match serve(&host, archiver, call).await {
            Ok((answer, attached)) => encode(&answer, &attached),
            Err(error) => encode(&Answer::Failed(error.to_string()), &[]),
        })
    })
}

async fn serve(
    host: &SharedHost,
    archiver: Option<Arc<Archiver>>,
    call: Call,
) -> Result<(Answer, Bytes), Error> {
    let archiver = archiver.ok_or_else(|| Error::Failed("it runs without --archive".to_owned()));
    let answer = match call {
        Call::Hold { attempt, lapse, groups } => cut::hold(&**host, attempt, lapse, groups).await?,
        Call::Release { attempt, groups } => cut::release(&**host, attempt, groups).await?,
        Call::ReadLog { group, after, through } => {
            return entries::serve(&**host, group, after, through).await;
        }
        Call::InspectLog { group, from } => {
            return entries::serve_inspection(&**host, group, from).await;
        }
        Call::UploadLog(order) => return archiver?.upload_log(&**host, &order).await,
        Call::WriteBase(order) => Answer::Base(archiver?.poll_base(host, order).await?),
        Call::Report(report) => archiver?.on_report(&**host, report).await?,
        Call::CheckFenced => archiver?.check_fenced(&**host).await?,
        Call::Publish { timeout } => Answer::Published(archiver?.next_cut(&**host, timeout).await?),
    };
    Ok((answer, Bytes::new()))
}

/// Calls a member. `Error::Failed` is its own answer; the sentence names the member.
pub(crate) async fn call(
    host: &dyn Host,
    member: NodeId,
    call: &Call,
    timeout: Duration,
) -> Result<(Answer, Bytes), Error> {
    let content = [&[CALL][..], &encode(call, &[])].concat().into();
    match host.within(timeout, host.call(member, content)).await.flatten().and_then(decode) {
        Some((Answer::Failed(why), _)) => {
            Err(Error::Failed(format!("node {}: {why}", name_of(host, member))))
        }
        Some(answer) => Ok(answer),
        None => Err(no_response(host, member)),
    }
}

pub(crate) fn no_response(host: &dyn Host, member: NodeId) -> Error {
    Error::Unavailable(format!("node {} does not answer", name_of(host, member)))
}

pub(crate) fn unexpected() -> Error {
    Error::Unavailable("a node gave an answer that does not fit the call".to_owned())
}

/// Asks this member's own log machine.
pub(crate) async fn ask(
    host: &dyn Host,
    group: u32,
    ask: CutAsk,
    timeout: Duration,
) -> Result<CutReply, Error> {
    match host.request(GroupId(group), Ask::Cut(Box::new(ask)), timeout).await {
        Ok(Reply::Cut(reply)) => Ok(*reply),
        Ok(_) => unreachable!("a step of a backup is answered as one"),
        Err(RequestError::TimedOut) => Err(Error::Unavailable(format!("group {group} timed out"))),
        Err(error) => Err(Error::Unavailable(format!("group {group}: {error}"))),
    }
}

pub(crate) fn members(host: &dyn Host) -> Result<Vec<NodeId>, Error> {
    Ok(host.cluster()?.members()?.iter().map(|member| member.id).collect())
}

pub(crate) fn leader_of(host: &dyn Host, group: u32) -> Result<NodeId, Error> {
    let leader = host.leader(GroupId(group));
    leader.ok_or_else(|| Error::Unavailable(format!("group {group} has no leader")))
}

fn name_of(host: &dyn Host, id: NodeId) -> String {
    let members = host.cluster().and_then(|core| core.members()).unwrap_or_default();
    let named = members.into_iter().find(|member| member.id == id && !member.name.is_empty());
    named.map_or_else(|| id.to_string(), |member| member.name)
}
