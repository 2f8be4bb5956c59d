//! The commands of a group of rows, and their answers. docs/internals/formats.md lists their
//! numbers.

use crate::commit::{Commit, Holder, Parts, Read, Staged, Timestamp, Write};
use crate::fence::RepairCommand;
use crate::limits::{
    ASIDE_LEVEL, INGESTION_LEVEL, LEVEL_4_STORAGE, LOCK_MARKS_LEVEL, PIECES_LEVEL, PLEDGES_LEVEL,
    REPAIR_LEVEL, STAGES_LEVEL, STAMPS_LEVEL,
};
use crate::lock_mark::is_lock_mark;
use crate::piece::is_piece;
use crate::pledges::{PledgeName, is_pledge};
use crate::reservations::Reservation;
use crate::shards::shard_command::ShardCommand;
use crate::span::Span;
use crate::stages::{StageCommand, StageHolder};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use store::codec::{
    get_bytes, get_flags, get_u8, get_u32, get_u64, get_u128, put_bytes, put_count,
};
use store::{DecodeError, Needs, Proposable, TypedCommand};

/// A command of a group of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Commit(Commit),
    /// Keeps writes of a large transaction, which nobody sees until its commit names them.
    Part {
        transaction: u128,
        number: u32,
        writes: Vec<Write>,
    },
    /// Gives up versions that were replaced at or before this. Proposed by the leader.
    MoveHorizon(Timestamp),
    /// Checks a part of a transaction over several groups, and holds what it reads and writes until
    /// the transaction is resolved.
    Prepare {
        transaction: u128,
        /// The group that will know the outcome.
        decided_in: GroupId,
        participants: Vec<GroupId>,
        commit: Commit,
    },
    /// Commits the transaction at a timestamp, or aborts it. The first decision counts, and is the
    /// answer to all later ones.
    Decide {
        transaction: u128,
        /// When the transaction read last.
        start: Timestamp,
        at: Option<Timestamp>,
    },
    /// Tells another participant the outcome.
    Resolve {
        transaction: u128,
        at: Option<Timestamp>,
    },
    /// All participants know the outcome of these.
    Forget(Vec<u128>),
    /// Later commits get later timestamps than this, so that readers can read at this one.
    Advance(Timestamp),
    /// Keeps the horizon from passing the oldest snapshot of a member. `None` ends that.
    Hold {
        member: NodeId,
        at: Option<Timestamp>,
        /// The snapshot's transaction only deletes, so a short disk takes this hold.
        frees_space: bool,
    },
    Shard(ShardCommand),
    Stage(StageCommand),
    Repair(RepairCommand),
    /// A `Commit`, `Decide`, `Resolve` or `Advance` whose sender has got this stamp.
    Stamped(Timestamp, Box<Command>),
    /// Gives the counter of stamps a new block, which reaches above this timestamp.
    ReserveStamps(Timestamp),
    /// Lets members move the deletions up to this out of the way of scans. Proposed by the leader.
    SetAside(Timestamp),
}

const COMMIT: u8 = 80;
const PART: u8 = 81;
const MOVE_HORIZON: u8 = 82;
const PREPARE: u8 = 83;
const DECIDE: u8 = 84;
const RESOLVE: u8 = 85;
const FORGET: u8 = 86;
const ADVANCE: u8 = 87;
const HOLD: u8 = 105;
const HOLD_FOR_DELETION: u8 = 106;
const STAMPED: u8 = 107;
const RESERVE_STAMPS: u8 = 108;
const SET_ASIDE: u8 = 111;

/// The answer to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Readers at this timestamp and later see the writes.
    Committed(Timestamp),
    /// Something that the transaction depends on has changed. Nothing was written.
    Changed,
    /// The horizon has passed what the transaction read, or its parts. Nothing was written.
    TooOld,
    /// A row has a key that is longer than [`crate::limits::KEY_BYTES_MAX`]. Nothing was written.
    KeyTooLong,
    Done,
    /// The part is prepared. The transaction commits at this timestamp or later.
    Prepared(Timestamp),
    /// The transaction is decided, or its stage is gone: it does not take place.
    Aborted,
    /// Another transaction holds some of these rows until it is resolved. Nothing was written.
    Held(Holder),
    /// Some of the rows are not this group's, or it lacks a participant. Nothing was written.
    Elsewhere,
    /// Another transaction has reserved some of these rows. Nothing was written.
    Reserved(Reservation),
    /// The stage of another transaction holds some of these rows. Nothing was written.
    Staged(StageHolder),
    /// The group has too many stages for a further one.
    Crowded,
    /// The commit needs a stamp above this timestamp. Nothing was written.
    Ahead(Timestamp),
    /// The block of stamps begins here.
    Stamps(Timestamp),
    /// A prepared SQL transaction has pledged some of these rows. Nothing was written.
    Pledged(GroupId, PledgeName),
}

const COMMITTED: u8 = 1;
const CHANGED: u8 = 2;
const TOO_OLD: u8 = 3;
const KEY_TOO_LONG: u8 = 4;
const DONE: u8 = 5;
const PREPARED: u8 = 6;
const ABORTED: u8 = 7;
const HELD: u8 = 8;
const ELSEWHERE: u8 = 9;
const RESERVED: u8 = 10;
const STAGED: u8 = 11;
const CROWDED: u8 = 12;
const AHEAD: u8 = 13;
const STAMPS: u8 = 14;
const PLEDGED: u8 = 15;

const HAS_PARTS: u8 = 1;
const HAS_STAGE: u8 = 2;

impl Outcome {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(32);
        match self {
            Outcome::Committed(at) => {
                out.put_u8(COMMITTED);
                out.put_u64(at.0);
            }
            Outcome::Changed => out.put_u8(CHANGED),
            Outcome::TooOld => out.put_u8(TOO_OLD),
            Outcome::KeyTooLong => out.put_u8(KEY_TOO_LONG),
            Outcome::Done => out.put_u8(DONE),
            Outcome::Prepared(at) => {
                out.put_u8(PREPARED);
                out.put_u64(at.0);
            }
            Outcome::Aborted => out.put_u8(ABORTED),
            Outcome::Held(holder) => {
                out.put_u8(HELD);
                out.put_u128(holder.transaction);
                out.put_u64(holder.start.0);
                out.put_u32(holder.decided_in.0);
            }
            Outcome::Elsewhere => out.put_u8(ELSEWHERE),
            Outcome::Reserved(Reservation { transaction, group, renewed }) => {
                out.put_u8(RESERVED);
                out.put_u128(*transaction);
                out.put_u32(group.0);
                out.put_u64(renewed.0);
            }
            Outcome::Staged(StageHolder { transaction, group, began }) => {
                out.put_u8(STAGED);
                out.put_u128(*transaction);
                out.put_u32(group.0);
                out.put_u64(*began);
            }
            Outcome::Crowded => out.put_u8(CROWDED),
            Outcome::Ahead(clock) => {
                out.put_u8(AHEAD);
                out.put_u64(clock.0);
            }
            Outcome::Stamps(start) => {
                out.put_u8(STAMPS);
                out.put_u64(start.0);
            }
            Outcome::Pledged(group, name) => {
                out.put_u8(PLEDGED);
                out.put_u32(group.0);
                out.put_slice(&name.0);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Outcome, DecodeError> {
        let input = &mut bytes;
        let outcome = match get_u8(input)? {
            COMMITTED => Outcome::Committed(Timestamp(get_u64(input)?)),
            CHANGED => Outcome::Changed,
            TOO_OLD => Outcome::TooOld,
            KEY_TOO_LONG => Outcome::KeyTooLong,
            DONE => Outcome::Done,
            PREPARED => Outcome::Prepared(Timestamp(get_u64(input)?)),
            ABORTED => Outcome::Aborted,
            HELD => Outcome::Held(Holder {
                transaction: get_u128(input)?,
                start: Timestamp(get_u64(input)?),
                decided_in: GroupId(get_u32(input)?),
            }),
            ELSEWHERE => Outcome::Elsewhere,
            RESERVED => Outcome::Reserved(Reservation {
                transaction: get_u128(input)?,
                group: GroupId(get_u32(input)?),
                renewed: Timestamp(get_u64(input)?),
            }),
            STAGED => Outcome::Staged(StageHolder {
                transaction: get_u128(input)?,
                group: GroupId(get_u32(input)?),
                began: get_u64(input)?,
            }),
            CROWDED => Outcome::Crowded,
            AHEAD => Outcome::Ahead(Timestamp(get_u64(input)?)),
            STAMPS => Outcome::Stamps(Timestamp(get_u64(input)?)),
            PLEDGED => Outcome::Pledged(GroupId(get_u32(input)?), PledgeName::decode(input)?),
            _ => return Err(DecodeError("its answer is unknown")),
        };
        if bytes.is_empty() { Ok(outcome) } else { Err(DecodeError("bytes follow its end")) }
    }
}

pub(crate) fn get_list<T>(
    input: &mut Bytes,
    mut read: impl FnMut(&mut Bytes) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = get_u32(input)?;
    (0..count).map(|_| read(input)).collect()
}

pub(crate) fn put_list<T>(out: &mut BytesMut, items: &[T], mut put: impl FnMut(&mut BytesMut, &T)) {
    put_count(out, items.len());
    items.iter().for_each(|item| put(out, item));
}

fn get_commit(input: &mut Bytes) -> Result<Commit, DecodeError> {
    let (reads, writes) = (get_list(input, get_read)?, get_writes(input)?);
    let flags = get_flags(input, HAS_PARTS | HAS_STAGE)?;
    let mut commit = Commit { reads, writes, ..Commit::default() };
    if flags & HAS_PARTS != 0 {
        commit.parts = Some(Parts { transaction: get_u128(input)?, count: get_u32(input)? });
    }
    if flags & HAS_STAGE != 0 {
        commit.stage = Some(Staged { transaction: get_u128(input)?, entries: get_u32(input)? });
    }
    Ok(commit)
}

fn put_commit(out: &mut BytesMut, Commit { reads, writes, parts, stage }: &Commit) {
    put_list(out, reads, put_read);
    put_writes(out, writes);
    out.put_u8(parts.map_or(0, |_| HAS_PARTS) | stage.map_or(0, |_| HAS_STAGE));
    if let Some(Parts { transaction, count }) = parts {
        out.put_u128(*transaction);
        out.put_u32(*count);
    }
    if let Some(Staged { transaction, entries }) = stage {
        out.put_u128(*transaction);
        out.put_u32(*entries);
    }
}

/// Such as the timestamp of a commit, or `None` for an abort.
pub(crate) fn get_timestamp(input: &mut Bytes) -> Result<Option<Timestamp>, DecodeError> {
    let is_there = get_flags(input, 1)? == 1;
    is_there.then(|| get_u64(input).map(Timestamp)).transpose()
}

pub(crate) fn put_timestamp(out: &mut BytesMut, at: Option<Timestamp>) {
    out.put_u8(at.is_some().into());
    at.iter().for_each(|at| out.put_u64(at.0));
}

fn get_read(input: &mut Bytes) -> Result<Read, DecodeError> {
    let (start, end) = (get_bytes(input)?, get_bytes(input)?);
    // A single row is sent without its end.
    let span = if end.is_empty() { Span::key(&start) } else { Span { start, end } };
    Ok(Read { span, since: Timestamp(get_u64(input)?) })
}

fn put_read(out: &mut BytesMut, read: &Read) {
    let Span { start, end } = &read.span;
    put_bytes(out, start);
    put_bytes(out, if read.span.is_key() { &[] } else { end });
    out.put_u64(read.since.0);
}

pub(crate) fn get_writes(input: &mut Bytes) -> Result<Vec<Write>, DecodeError> {
    get_list(input, |input| {
        let has_value = get_flags(input, 1)? == 1;
        let key = get_bytes(input)?;
        Ok(Write { key, value: has_value.then(|| get_bytes(input)).transpose()? })
    })
}

pub(crate) fn put_writes(out: &mut BytesMut, writes: &[Write]) {
    put_list(out, writes, |out, write| {
        out.put_u8(write.value.is_some().into());
        put_bytes(out, &write.key);
        write.value.iter().for_each(|value| put_bytes(out, value));
    });
}

/// Writes as the value of a row.
#[must_use]
pub fn encode_writes(writes: &[Write]) -> Bytes {
    let mut out = BytesMut::new();
    put_writes(&mut out, writes);
    out.freeze()
}

/// Reads what [`encode_writes`] has written.
///
/// # Errors
/// The value is damaged.
pub fn decode_writes(mut value: Bytes) -> Result<Vec<Write>, DecodeError> {
    let writes = get_writes(&mut value)?;
    if value.is_empty() { Ok(writes) } else { Err(DecodeError("bytes follow its end")) }
}

impl Command {
    /// The same command with this stamp, if there is one.
    #[must_use]
    pub fn stamped(self, stamp: Option<Timestamp>) -> Command {
        match stamp {
            Some(stamp) => Command::Stamped(stamp, Box::new(self)),
            None => self,
        }
    }

    /// The command within a stamped one, or this one.
    #[must_use]
    pub fn unstamped(&self) -> &Command {
        match self {
            Command::Stamped(_, command) => command,
            command => command,
        }
    }

    /// Reads a command.
    ///
    /// # Errors
    /// If the bytes are not exactly one command.
    pub fn decode(mut bytes: Bytes) -> Result<Command, DecodeError> {
        let input = &mut bytes;
        let command = match get_u8(input)? {
            COMMIT => Command::Commit(get_commit(input)?),
            PART => Command::Part {
                transaction: get_u128(input)?,
                number: get_u32(input)?,
                writes: get_writes(input)?,
            },
            MOVE_HORIZON => Command::MoveHorizon(Timestamp(get_u64(input)?)),
            PREPARE => Command::Prepare {
                transaction: get_u128(input)?,
                decided_in: GroupId(get_u32(input)?),
                participants: get_list(input, |input| get_u32(input).map(GroupId))?,
                commit: get_commit(input)?,
            },
            DECIDE => Command::Decide {
                transaction: get_u128(input)?,
                start: Timestamp(get_u64(input)?),
                at: get_timestamp(input)?,
            },
            RESOLVE => {
                Command::Resolve { transaction: get_u128(input)?, at: get_timestamp(input)? }
            }
            FORGET => Command::Forget(get_list(input, get_u128)?),
            ADVANCE => Command::Advance(Timestamp(get_u64(input)?)),
            STAMPED => {
                let stamp = Timestamp(get_u64(input)?);
                if !matches!(input.first(), Some(&(COMMIT | DECIDE | RESOLVE | ADVANCE))) {
                    return Err(DecodeError("this command takes no stamp"));
                }
                Command::decode(std::mem::take(input))?.stamped(Some(stamp))
            }
            RESERVE_STAMPS => Command::ReserveStamps(Timestamp(get_u64(input)?)),
            SET_ASIDE => Command::SetAside(Timestamp(get_u64(input)?)),
            RepairCommand::CODE => Command::Repair(RepairCommand::decode(input)?),
            code if StageCommand::has_code(code) => {
                Command::Stage(StageCommand::decode(code, input)?)
            }
            code @ (HOLD | HOLD_FOR_DELETION) => Command::Hold {
                member: NodeId(get_u64(input)?),
                at: get_timestamp(input)?,
                frees_space: code == HOLD_FOR_DELETION,
            },
            code => Command::Shard(ShardCommand::decode(code, input)?),
        };
        if bytes.is_empty() { Ok(command) } else { Err(DecodeError("bytes follow its end")) }
    }
}

impl Proposable for Command {
    /// Readers need the others, also to get past transactions that were under way.
    fn changes_data(&self) -> bool {
        !matches!(
            self.unstamped(),
            Command::Advance(_)
                | Command::ReserveStamps(_)
                | Command::SetAside(_)
                | Command::Hold { .. }
                | Command::Decide { at: None, .. }
                | Command::Resolve { .. }
                | Command::Forget(_)
        )
    }

    fn encode(&self, out: &mut BytesMut) {
        match self {
            Command::Commit(commit) => {
                out.put_u8(COMMIT);
                put_commit(out, commit);
            }
            Command::Part { transaction, number, writes } => {
                out.put_u8(PART);
                out.put_u128(*transaction);
                out.put_u32(*number);
                put_writes(out, writes);
            }
            Command::MoveHorizon(horizon) => {
                out.put_u8(MOVE_HORIZON);
                out.put_u64(horizon.0);
            }
            Command::Prepare { transaction, decided_in, participants, commit } => {
                out.put_u8(PREPARE);
                out.put_u128(*transaction);
                out.put_u32(decided_in.0);
                put_list(out, participants, |out, group| out.put_u32(group.0));
                put_commit(out, commit);
            }
            Command::Decide { transaction, start, at } => {
                out.put_u8(DECIDE);
                out.put_u128(*transaction);
                out.put_u64(start.0);
                put_timestamp(out, *at);
            }
            Command::Resolve { transaction, at } => {
                out.put_u8(RESOLVE);
                out.put_u128(*transaction);
                put_timestamp(out, *at);
            }
            Command::Forget(transactions) => {
                out.put_u8(FORGET);
                put_list(out, transactions, |out, transaction| out.put_u128(*transaction));
            }
            Command::Advance(clock) => {
                out.put_u8(ADVANCE);
                out.put_u64(clock.0);
            }
            Command::Hold { member, at, frees_space } => {
                out.put_u8(if *frees_space { HOLD_FOR_DELETION } else { HOLD });
                out.put_u64(member.0);
                put_timestamp(out, *at);
            }
            Command::Shard(command) => command.encode(out),
            Command::Stage(command) => command.encode(out),
            Command::Repair(command) => command.encode(out),
            Command::Stamped(stamp, command) => {
                out.put_u8(STAMPED);
                out.put_u64(stamp.0);
                command.encode(out);
            }
            Command::ReserveStamps(above) => {
                out.put_u8(RESERVE_STAMPS);
                out.put_u64(above.0);
            }
            Command::SetAside(until) => {
                out.put_u8(SET_ASIDE);
                out.put_u64(until.0);
            }
        }
    }

    fn weight(&self) -> usize {
        const FIXED: usize = 64;
        FIXED
            + match self.unstamped() {
                Command::Commit(commit) | Command::Prepare { commit, .. } => commit.weight(),
                Command::Part { writes, .. } => writes.iter().map(Write::weight).sum(),
                Command::Forget(transactions) => 16 * transactions.len(),
                Command::Shard(command) => command.weight(),
                Command::Stage(command) => command.weight(),
                Command::Repair(command) => command.weight(),
                _ => 0,
            }
    }

    fn needs(&self) -> Needs {
        let takes_space = match self.unstamped() {
            Command::Commit(commit) | Command::Prepare { commit, .. } => {
                commit.parts.is_some_and(|parts| parts.count > 0) || !commit.only_removes()
            }
            Command::Part { .. } => true,
            Command::Stage(command) => command.takes_space(),
            Command::Shard(ShardCommand::Arrive { .. } | ShardCommand::Reserve { .. }) => true,
            Command::Hold { at, frees_space, .. } => at.is_some() && !frees_space,
            // What is prepared can always be resolved.
            _ => false,
        };
        let is_leaders = matches!(self, Command::MoveHorizon(_) | Command::SetAside(_));
        let feature_level = match self {
            Command::Stamped(..) | Command::ReserveStamps(_) => STAMPS_LEVEL,
            Command::SetAside(_) => ASIDE_LEVEL,
            Command::Shard(command) => command.feature_level(),
            Command::Stage(StageCommand::Ingest(_)) => INGESTION_LEVEL,
            Command::Stage(StageCommand::Add(entry)) if entry.ends_pledge => {
                crate::limits::PLEDGES_LEVEL
            }
            Command::Stage(_)
            | Command::Commit(Commit { stage: Some(_), .. })
            | Command::Prepare { commit: Commit { stage: Some(_), .. }, .. } => STAGES_LEVEL,
            Command::Commit(commit) | Command::Prepare { commit, .. } => level_of(&commit.writes),
            Command::Part { writes, .. } => level_of(writes),
            Command::Hold { .. } => STAGES_LEVEL,
            Command::Repair(_) => REPAIR_LEVEL,
            _ => 3,
        };
        Needs { feature_level, takes_space, is_leaders }
    }
}

/// See [`LEVEL_4_STORAGE`], [`PIECES_LEVEL`], [`PLEDGES_LEVEL`] and [`LOCK_MARKS_LEVEL`].
fn level_of(writes: &[Write]) -> u32 {
    let mark = LEVEL_4_STORAGE.to_be_bytes();
    let level = |write: &Write| match write.key.starts_with(&mark) {
        true => 4,
        false if is_lock_mark(&write.key) => LOCK_MARKS_LEVEL,
        false if is_pledge(&write.key) => PLEDGES_LEVEL,
        false if is_piece(&write.key) => PIECES_LEVEL,
        false => 3,
    };
    writes.iter().map(level).max().unwrap_or(3)
}

impl TypedCommand for Command {
    type Answer = Outcome;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_that_older_members_cannot_read_need_their_level() {
        let write = |storage: u32| Write {
            key: Bytes::copy_from_slice(&storage.to_be_bytes()),
            value: Some(Bytes::new()),
        };
        let commit = |writes| Commit { writes, ..Commit::default() };
        let level = |command: Command| command.needs().feature_level;
        assert_eq!(level(Command::Commit(commit(vec![write(1), write(20_000)]))), 3);
        let marked = vec![write(1), write(LEVEL_4_STORAGE), write(20_000)];
        assert_eq!(level(Command::Commit(commit(marked))), 4);
        let piece = Write { key: crate::piece_key(b"tab:row", &[0; 26]), value: None };
        assert_eq!(level(Command::Commit(commit(vec![write(LEVEL_4_STORAGE), piece]))), 7);
        let mark = crate::LockMark::RowShared.write(b"tab:row");
        assert_eq!(level(Command::Commit(commit(vec![mark]))), 8);
    }

    #[test]
    fn answers_survive_the_round_trip() {
        let (at, decided_in) = (Timestamp(7), GroupId(16));
        let holder = Holder { transaction: 9, start: at, decided_in };
        let answers = [
            Outcome::Committed(at),
            Outcome::Changed,
            Outcome::TooOld,
            Outcome::KeyTooLong,
            Outcome::Done,
            Outcome::Prepared(at),
            Outcome::Aborted,
            Outcome::Held(holder),
            Outcome::Elsewhere,
            Outcome::Reserved(Reservation { transaction: 9, group: decided_in, renewed: at }),
            Outcome::Staged(StageHolder { transaction: 9, group: decided_in, began: 3 }),
            Outcome::Crowded,
            Outcome::Ahead(at),
            Outcome::Stamps(at),
            Outcome::Pledged(decided_in, PledgeName::new(5, 9)),
        ];
        for answer in answers {
            let bytes = answer.encode();
            assert_eq!(Outcome::decode(bytes.clone()), Ok(answer));
            assert!(Outcome::decode(bytes.slice(1..)).is_err(), "cut in front");
            assert!(Outcome::decode(bytes.slice(..bytes.len() - 1)).is_err(), "cut off");
        }
    }
}
