//! Committed entries on their way from a log, through an archive or a backup file, into a restored
//! state.

use crate::calls::{Answer, Call, ask, call, leader_of, unexpected};
use crate::limits::{CALL_TIMEOUT, DISK_TIMEOUT, READ_BYTES};
use crate::{Error, Position};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{LogIndex, LogPosition, NodeId, Term};
use replica::{CutAsk, CutReply};
use store::codec::{get_bytes, get_u8, get_u64, put_bytes};
use store::{Content, DecodeError, StateMachine, StoreFailure, ToApply};
use tasks::Host;

const BARRIER: u8 = 0;
const COMMAND: u8 = 1;
const MEMBERSHIP: u8 = 2;
/// Term, index, kind and length.
const HEADER_BYTES: usize = 21;
/// Records in a step of the background work that follows replayed entries.
const BACKGROUND_STEP: usize = 4096;

/// Encoded entries that follow each other.
pub struct Run {
    pub after: Position,
    pub through: Position,
    pub bytes: BytesMut,
}

impl Run {
    pub(crate) fn after(after: Position) -> Run {
        Run { after, through: after, bytes: BytesMut::new() }
    }

    pub(crate) fn push(&mut self, entry: &ToApply) {
        assert_eq!(entry.position.index, self.through.index + 1, "a run has no gaps");
        let (kind, content) = parts(entry);
        self.through = entry.position.into();
        self.bytes.put_u64(self.through.term);
        self.bytes.put_u64(self.through.index);
        self.bytes.put_u8(kind);
        put_bytes(&mut self.bytes, content);
    }
}

fn parts(entry: &ToApply) -> (u8, &[u8]) {
    match &entry.content {
        Content::Barrier => (BARRIER, &[]),
        Content::Command(command) => (COMMAND, command),
        Content::Membership(membership) => (MEMBERSHIP, membership),
    }
}

/// Decodes a run, and checks that it follows `last`. Moves `last` to its end.
pub fn decode(mut bytes: Bytes, last: &mut LogPosition) -> Result<Vec<ToApply>, DecodeError> {
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let position = LogPosition::new(Term(get_u64(&mut bytes)?), get_u64(&mut bytes)?);
        let content = match (get_u8(&mut bytes)?, get_bytes(&mut bytes)?) {
            (BARRIER, _) => Content::Barrier,
            (COMMAND, command) => Content::Command(command),
            (MEMBERSHIP, membership) => Content::Membership(membership),
            _ => return Err(DecodeError("the kind of an entry is unknown")),
        };
        if !follows(position, *last) {
            return Err(DecodeError("its entries are out of order"));
        }
        *last = position;
        entries.push(ToApply { position, content });
    }
    Ok(entries)
}

pub(crate) fn follows(position: LogPosition, last: LogPosition) -> bool {
    last.index.checked_add(1) == Some(position.index) && position.term >= last.term
}

/// Applies the entries that follow the machine's state, and frees what they have deleted.
pub fn replay(machine: &mut StateMachine, mut entries: Vec<ToApply>) -> Result<(), StoreFailure> {
    while !entries.is_empty() {
        entries = machine.apply(entries)?.rest;
    }
    while machine.background_step(BACKGROUND_STEP)? {}
    machine.events();
    Ok(())
}

/// The first entries between two positions, from the group's leader.
pub async fn fetch(
    host: &dyn Host,
    group: u32,
    after: Position,
    through: Position,
) -> Result<Run, Error> {
    let (leader, read) = (leader_of(host, group)?, Call::ReadLog { group, after, through });
    let (_, bytes) = call(host, leader, &read, DISK_TIMEOUT + CALL_TIMEOUT).await?;
    let mut last = after.into();
    match decode(bytes.clone(), &mut last) {
        Ok(_) if !bytes.is_empty() => Ok(Run { after, through: last.into(), bytes: bytes.into() }),
        _ => Err(Error::Unavailable(format!("the log of group {group} has moved on"))),
    }
}

/// The first entries of a member's log from an index on, committed or not. They begin later if the
/// log does, and there are none at its end.
pub async fn inspect(
    host: &dyn Host,
    member: NodeId,
    group: u32,
    from: LogIndex,
) -> Result<Vec<ToApply>, Error> {
    let inspect = Call::InspectLog { group, from };
    let (answer, bytes) = call(host, member, &inspect, DISK_TIMEOUT + CALL_TIMEOUT).await?;
    let Answer::EntriesAfter(index) = answer else { return Err(unexpected()) };
    decode(bytes, &mut LogPosition::new(Term(0), index)).map_err(|_| unexpected())
}

pub(crate) async fn serve_inspection(
    host: &dyn Host,
    group: u32,
    from: LogIndex,
) -> Result<(Answer, Bytes), Error> {
    let inspect = CutAsk::InspectLog { from: from.max(1), max_bytes: READ_BYTES };
    let CutReply::Entries(entries) = ask(host, group, inspect, DISK_TIMEOUT).await? else {
        return Err(Error::Unavailable(format!("it cannot read the log of group {group}")));
    };
    let index = entries.first().map_or(0, |first| first.position.index - 1);
    let mut run = Run::after(Position { term: 0, index });
    entries.iter().for_each(|entry| run.push(entry));
    Ok((Answer::EntriesAfter(index), run.bytes.freeze()))
}

pub(crate) async fn serve(
    host: &dyn Host,
    group: u32,
    after: Position,
    through: Position,
) -> Result<(Answer, Bytes), Error> {
    Ok(match read(host, group, after, Some(through), READ_BYTES).await? {
        Some(run) => (Answer::Entries, run.bytes.freeze()),
        None => (Answer::EntriesLost, Bytes::new()),
    })
}

/// Reads this member's log, up to `through` or else the high-water mark. Only a single entry
/// exceeds `bytes_max`. `None` if the log does not have the entries.
pub(crate) async fn read(
    host: &dyn Host,
    group: u32,
    after: Position,
    through: Option<Position>,
    bytes_max: usize,
) -> Result<Option<Run>, Error> {
    let mut run = Run::after(after);
    while Some(run.through) != through && run.bytes.len() < bytes_max {
        let read = CutAsk::ReadLog {
            after: run.through.into(),
            through: through.map(Into::into),
            max_bytes: READ_BYTES.min(bytes_max - run.bytes.len()),
        };
        let CutReply::Entries(entries) = ask(host, group, read, DISK_TIMEOUT).await? else {
            return Ok(None);
        };
        if entries.is_empty() {
            break;
        }
        for entry in &entries {
            let bytes = run.bytes.len() + HEADER_BYTES + parts(entry).1.len();
            if bytes > bytes_max && !run.bytes.is_empty() {
                return Ok(Some(run));
            }
            run.push(entry);
        }
    }
    Ok(Some(run))
}
