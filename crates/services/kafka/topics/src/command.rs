//! The commands of a group of partitions, and their answers. The encoding is in
//! docs/internals/formats.md, Commands.

use crate::committed_offset::{get_offset, get_place, put_offset, put_place};
use crate::limits::ADMISSION_LEVEL;
use crate::move_command::MoveCommand;
use crate::record_batch::BatchHeader;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::Term;
use store::codec::{
    get_bytes, get_i64, get_string, get_u8, get_u32, get_u64, put_bytes, put_count,
};
use store::{DecodeError, Needs, Proposable, TypedCommand};

/// A batch to append to a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    pub partition: u64,
    /// Must have been accepted by [`crate::check_batch`].
    pub batch: Bytes,
}

/// A partition, named by its topic and index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicPartition {
    pub topic: u128,
    pub index: u32,
}

/// The position of a consumer group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: u64,
    /// -1 if the consumer did not send it.
    pub leader_epoch: i32,
    /// A text that the consumer stores with the offset.
    pub metadata: String,
    /// Time of the commit, in milliseconds.
    pub at_ms: i64,
}

/// One instance of an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// Commits or aborts a producer's transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer: Producer,
    pub is_commit: bool,
    /// Kafka's coordinator epoch, which is written into the marker batch.
    pub coordinator_epoch: i32,
    /// The term in which the coordinator leads. A marker is ignored if a later coordinator has
    /// already written one.
    pub term: Term,
    /// The partitions of this group that the transaction wrote to.
    pub partitions: Vec<u64>,
    /// The consumer groups whose offsets the transaction committed.
    pub groups: Vec<String>,
    pub at_ms: i64,
}

/// Part of a partition that every member must compact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    pub partition: u64,
    /// Only records before this offset, which must be the first of a batch.
    pub until: u64,
    /// How long tombstones and transactions' markers are kept after they were first compacted, in
    /// milliseconds.
    pub delete_retention_ms: i64,
}

/// A command of a group of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Appends batches. If one is refused, the others are still appended.
    Append {
        appends: Vec<Append>,
        /// The time at the member that proposes the command, in milliseconds.
        at_ms: i64,
    },
    /// Deletes the records before an offset, for each of these partitions.
    Trim(Vec<(u64, u64)>),
    /// Deletes these partitions.
    Drop(Vec<u64>),
    /// Assigns a producer id that was never used.
    NewProducer,
    /// Forgets producers that have written nothing since a given time.
    ForgetProducers {
        since_ms: i64,
    },
    /// Registers partitions that a producer's transaction will write to. Without this, its batches
    /// are refused. Otherwise a late batch could begin a transaction that never ends.
    BeginTransaction {
        producer: Producer,
        /// The term in which the coordinator leads. The command has no effect after a later
        /// coordinator.
        term: Term,
        partitions: Vec<u64>,
    },
    EndTransaction(Marker),
    /// Stores or removes (`None`) committed offsets of a consumer group. Only takes effect if it is
    /// logged in `term`, so that a deposed coordinator changes nothing.
    CommitOffsets {
        term: Term,
        group: String,
        offsets: Vec<(TopicPartition, Option<CommittedOffset>)>,
        /// If set, the offsets take effect when this producer's transaction commits.
        producer: Option<Producer>,
    },
    /// Stores or removes (`None`) a record of a coordinator. Only takes effect if it is logged in
    /// `term`.
    Keep {
        term: Term,
        name: Bytes,
        record: Option<Bytes>,
    },
    /// Orders log compaction.
    Compact {
        compactions: Vec<Compaction>,
        /// The time at the member that proposes the command, in milliseconds.
        at_ms: i64,
    },
    /// Moves a partition to another group.
    Move(MoveCommand),
    /// Lets a producer that has written nothing to the partition begin with this sequence number.
    /// It goes on from an earlier topic of the same name.
    Admit {
        partition: u64,
        producer: Producer,
        sequence: i32,
    },
}

const ADMIT: u8 = 69;
const APPEND: u8 = 70;
const TRIM: u8 = 71;
const DROP: u8 = 72;
const NEW_PRODUCER: u8 = 73;
const FORGET_PRODUCERS: u8 = 74;
const END_TRANSACTION: u8 = 75;
const COMMIT_OFFSETS: u8 = 76;
const KEEP: u8 = 77;
const BEGIN_TRANSACTION: u8 = 78;
const COMPACT: u8 = 79;

/// Why a batch was not appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A batch before this one is missing.
    OutOfOrderSequence,
    /// A newer instance of the producer has written since.
    ProducerFenced,
    /// The batch does not fit the state of the producer's transaction.
    InvalidTransactionState,
    /// The partition's topic was deleted.
    Deleted,
    /// The partition moves to another group, or has moved there.
    Moved,
}

/// The position of an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub offset: u64,
    /// The partition's first offset.
    pub start: u64,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// One result for each batch, in order.
    Appended(Vec<Result<Appended, Refusal>>),
    Producer(i64),
    Done,
    /// The command was logged in another term, so it had no effect.
    Deposed,
    /// A newer instance of the producer or a later coordinator exists, or the partition to be moved
    /// was deleted, so the command had no effect.
    Fenced,
    /// The partition moves, and cannot begin a transaction or end its work here yet: try again.
    Busy,
    /// How far a partition has arrived.
    Arrived {
        /// The offset after its last record.
        end: u64,
        /// The group has taken it over.
        is_whole: bool,
        /// What is added to the group's term for the partition's leader epoch.
        epochs_before: i32,
    },
}

const APPENDED: u8 = 1;
const PRODUCER: u8 = 2;
const DONE: u8 = 3;
const DEPOSED: u8 = 4;
const FENCED: u8 = 5;
const BUSY: u8 = 6;
const ARRIVED: u8 = 7;

/// The refusals by their number in encoded answers, from 1.
const REFUSALS: [Refusal; 5] = [
    Refusal::OutOfOrderSequence,
    Refusal::ProducerFenced,
    Refusal::InvalidTransactionState,
    Refusal::Deleted,
    Refusal::Moved,
];

fn put_appended(out: &mut BytesMut, appended: &Result<Appended, Refusal>) {
    match appended {
        Ok(Appended { offset, start }) => {
            out.put_u8(0);
            out.put_u64(*offset);
            out.put_u64(*start);
        }
        Err(refusal) => {
            let place = REFUSALS.iter().position(|known| known == refusal);
            out.put_u8(place.expect("all are listed") as u8 + 1);
        }
    }
}

fn get_appended(input: &mut Bytes) -> Result<Result<Appended, Refusal>, DecodeError> {
    match usize::from(get_u8(input)?).checked_sub(1) {
        None => Ok(Ok(Appended { offset: get_u64(input)?, start: get_u64(input)? })),
        Some(place) => match REFUSALS.get(place) {
            Some(refusal) => Ok(Err(*refusal)),
            None => Err(DecodeError("a refusal is unknown")),
        },
    }
}

impl Outcome {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            Outcome::Appended(batches) => {
                out.put_u8(APPENDED);
                put_list(&mut out, batches, put_appended);
            }
            Outcome::Producer(id) => {
                out.put_u8(PRODUCER);
                out.put_i64(*id);
            }
            Outcome::Done => out.put_u8(DONE),
            Outcome::Deposed => out.put_u8(DEPOSED),
            Outcome::Fenced => out.put_u8(FENCED),
            Outcome::Busy => out.put_u8(BUSY),
            Outcome::Arrived { end, is_whole, epochs_before } => {
                out.put_u8(ARRIVED);
                out.put_u64(*end);
                out.put_u8(u8::from(*is_whole));
                out.put_i32(*epochs_before);
            }
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Outcome, DecodeError> {
        let input = &mut bytes;
        let outcome = match get_u8(input)? {
            APPENDED => Outcome::Appended(get_list(input, get_appended)?),
            PRODUCER => Outcome::Producer(get_i64(input)?),
            DONE => Outcome::Done,
            DEPOSED => Outcome::Deposed,
            FENCED => Outcome::Fenced,
            BUSY => Outcome::Busy,
            ARRIVED => Outcome::Arrived {
                end: get_u64(input)?,
                is_whole: get_option(input)?,
                epochs_before: get_i32(input)?,
            },
            _ => return Err(DecodeError("its answer is unknown")),
        };
        if bytes.is_empty() { Ok(outcome) } else { Err(DecodeError("bytes follow its end")) }
    }
}

fn get_i32(input: &mut Bytes) -> Result<i32, DecodeError> {
    get_u32(input).map(u32::cast_signed)
}

fn get_producer(input: &mut Bytes) -> Result<Producer, DecodeError> {
    let id = get_i64(input)?;
    let epoch = i16::try_from(get_i32(input)?);
    Ok(Producer { id, epoch: epoch.map_err(|_| DecodeError("an epoch is too large"))? })
}

fn put_producer(out: &mut BytesMut, producer: Producer) {
    out.put_i64(producer.id);
    out.put_i32(producer.epoch.into());
}

fn get_option(input: &mut Bytes) -> Result<bool, DecodeError> {
    match get_u8(input)? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(DecodeError("a flag is neither 0 nor 1")),
    }
}

pub(crate) fn get_list<T>(
    input: &mut Bytes,
    mut read: impl FnMut(&mut Bytes) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = get_u32(input)?;
    (0..count).map(|_| read(input)).collect()
}

impl Command {
    /// Reads a command.
    ///
    /// # Errors
    /// If the bytes are not exactly one command.
    pub fn decode(mut bytes: Bytes) -> Result<Command, DecodeError> {
        let input = &mut bytes;
        let command = match get_u8(input)? {
            code @ 100.. => Command::Move(MoveCommand::decode(code, input)?),
            APPEND => {
                let appends = get_list(input, |input| {
                    let (partition, batch) = (get_u64(input)?, get_bytes(input)?);
                    let is_whole = BatchHeader::read(&batch)
                        .is_ok_and(|header| header.bytes == batch.len() && !header.is_control());
                    if is_whole {
                        Ok(Append { partition, batch })
                    } else {
                        Err(DecodeError("a record batch is not whole"))
                    }
                })?;
                Command::Append { appends, at_ms: get_i64(input)? }
            }
            TRIM => Command::Trim(get_list(input, |input| Ok((get_u64(input)?, get_u64(input)?)))?),
            DROP => Command::Drop(get_list(input, get_u64)?),
            NEW_PRODUCER => Command::NewProducer,
            FORGET_PRODUCERS => Command::ForgetProducers { since_ms: get_i64(input)? },
            BEGIN_TRANSACTION => Command::BeginTransaction {
                producer: get_producer(input)?,
                term: Term(get_u64(input)?),
                partitions: get_list(input, get_u64)?,
            },
            END_TRANSACTION => Command::EndTransaction(Marker {
                producer: get_producer(input)?,
                is_commit: get_option(input)?,
                coordinator_epoch: get_i32(input)?,
                term: Term(get_u64(input)?),
                partitions: get_list(input, get_u64)?,
                groups: get_list(input, get_string)?,
                at_ms: get_i64(input)?,
            }),
            COMMIT_OFFSETS => Command::CommitOffsets {
                term: Term(get_u64(input)?),
                group: get_string(input)?,
                offsets: get_list(input, |input| {
                    let place = get_place(input)?;
                    let is_set = get_option(input)?;
                    Ok((place, is_set.then(|| get_offset(input)).transpose()?))
                })?,
                producer: get_option(input)?.then(|| get_producer(input)).transpose()?,
            },
            KEEP => Command::Keep {
                term: Term(get_u64(input)?),
                name: get_bytes(input)?,
                record: get_option(input)?.then(|| get_bytes(input)).transpose()?,
            },
            COMPACT => Command::Compact {
                compactions: get_list(input, |input| {
                    let (partition, until) = (get_u64(input)?, get_u64(input)?);
                    Ok(Compaction { partition, until, delete_retention_ms: get_i64(input)? })
                })?,
                at_ms: get_i64(input)?,
            },
            ADMIT => Command::Admit {
                partition: get_u64(input)?,
                producer: get_producer(input)?,
                sequence: get_i32(input)?,
            },
            _ => return Err(DecodeError("its command is unknown")),
        };
        if !bytes.is_empty() {
            return Err(DecodeError("bytes follow its end"));
        }
        Ok(command)
    }
}

pub(crate) fn put_list<T>(out: &mut BytesMut, items: &[T], mut put: impl FnMut(&mut BytesMut, &T)) {
    put_count(out, items.len());
    items.iter().for_each(|item| put(out, item));
}

fn put_compaction(out: &mut BytesMut, compaction: &Compaction) {
    out.put_u64(compaction.partition);
    out.put_u64(compaction.until);
    out.put_i64(compaction.delete_retention_ms);
}

fn put_new_offset(out: &mut BytesMut, (place, offset): &(TopicPartition, Option<CommittedOffset>)) {
    put_place(out, *place);
    out.put_u8(offset.is_some().into());
    offset.iter().for_each(|offset| put_offset(out, offset));
}

fn put_admission(out: &mut BytesMut, partition: u64, (producer, sequence): (Producer, i32)) {
    out.put_u8(ADMIT);
    out.put_u64(partition);
    put_producer(out, producer);
    out.put_i32(sequence);
}

impl Proposable for Command {
    fn encode(&self, out: &mut BytesMut) {
        match self {
            Command::Append { appends, at_ms } => {
                out.put_u8(APPEND);
                put_list(out, appends, |out, append| {
                    out.put_u64(append.partition);
                    put_bytes(out, &append.batch);
                });
                out.put_i64(*at_ms);
            }
            Command::Trim(starts) => {
                out.put_u8(TRIM);
                put_list(out, starts, |out, (partition, start)| {
                    out.put_u64(*partition);
                    out.put_u64(*start);
                });
            }
            Command::Drop(partitions) => {
                out.put_u8(DROP);
                put_list(out, partitions, |out, id| out.put_u64(*id));
            }
            Command::NewProducer => out.put_u8(NEW_PRODUCER),
            Command::ForgetProducers { since_ms } => {
                out.put_u8(FORGET_PRODUCERS);
                out.put_i64(*since_ms);
            }
            Command::BeginTransaction { producer, term, partitions } => {
                out.put_u8(BEGIN_TRANSACTION);
                put_producer(out, *producer);
                out.put_u64(term.0);
                put_list(out, partitions, |out, id| out.put_u64(*id));
            }
            Command::EndTransaction(marker) => {
                out.put_u8(END_TRANSACTION);
                put_producer(out, marker.producer);
                out.put_u8(marker.is_commit.into());
                out.put_i32(marker.coordinator_epoch);
                out.put_u64(marker.term.0);
                put_list(out, &marker.partitions, |out, id| out.put_u64(*id));
                put_list(out, &marker.groups, |out, group| put_bytes(out, group.as_bytes()));
                out.put_i64(marker.at_ms);
            }
            Command::CommitOffsets { term, group, offsets, producer } => {
                out.put_u8(COMMIT_OFFSETS);
                out.put_u64(term.0);
                put_bytes(out, group.as_bytes());
                put_list(out, offsets, put_new_offset);
                out.put_u8(producer.is_some().into());
                producer.iter().for_each(|producer| put_producer(out, *producer));
            }
            Command::Keep { term, name, record } => {
                out.put_u8(KEEP);
                out.put_u64(term.0);
                put_bytes(out, name);
                out.put_u8(record.is_some().into());
                record.iter().for_each(|record| put_bytes(out, record));
            }
            Command::Move(command) => command.encode(out),
            Command::Admit { partition, producer, sequence } => {
                put_admission(out, *partition, (*producer, *sequence));
            }
            Command::Compact { compactions, at_ms } => {
                out.put_u8(COMPACT);
                put_list(out, compactions, put_compaction);
                out.put_i64(*at_ms);
            }
        }
    }

    fn weight(&self) -> usize {
        const FIXED: usize = 64;
        FIXED
            + match self {
                Command::Append { appends, .. } => {
                    appends.iter().map(|append| append.batch.len() + 12).sum()
                }
                Command::Trim(starts) => 16 * starts.len(),
                Command::Move(command) => command.weight(),
                Command::Compact { compactions, .. } => 24 * compactions.len(),
                Command::Drop(partitions) | Command::BeginTransaction { partitions, .. } => {
                    8 * partitions.len()
                }
                Command::NewProducer | Command::ForgetProducers { .. } | Command::Admit { .. } => 0,
                Command::EndTransaction(marker) => {
                    let groups = marker.groups.iter().map(|group| group.len() + 4);
                    8 * marker.partitions.len() + groups.sum::<usize>()
                }
                Command::CommitOffsets { group, offsets, .. } => {
                    let metadata = |offset: &Option<CommittedOffset>| {
                        offset.as_ref().map_or(0, |offset| offset.metadata.len())
                    };
                    let offsets = offsets.iter().map(|(_, offset)| 48 + metadata(offset));
                    group.len() + offsets.sum::<usize>()
                }
                Command::Keep { name, record, .. } => {
                    name.len() + record.as_ref().map_or(0, Bytes::len)
                }
            }
    }

    fn needs(&self) -> Needs {
        // Commands of coordinators are allowed when disk space is short. Otherwise transactions
        // would stay open, and consumer groups could not work through their backlog.
        let takes_space = matches!(
            self,
            Command::Append { .. }
                | Command::BeginTransaction { .. }
                | Command::Move(MoveCommand::Arrive { .. })
        );
        let feature_level = if matches!(self, Command::Admit { .. }) { ADMISSION_LEVEL } else { 3 };
        Needs { feature_level, takes_space, is_leaders: false }
    }
}

impl TypedCommand for Command {
    type Answer = Outcome;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_survive_the_round_trip() {
        let appended = Appended { offset: 7, start: 3 };
        let batches = REFUSALS.into_iter().map(Err).chain([Ok(appended)]).collect();
        let answers = [
            Outcome::Appended(batches),
            Outcome::Producer(-5),
            Outcome::Done,
            Outcome::Deposed,
            Outcome::Fenced,
            Outcome::Busy,
            Outcome::Arrived { end: 9, is_whole: true, epochs_before: 1002 },
        ];
        for answer in answers {
            let bytes = answer.encode();
            assert_eq!(Outcome::decode(bytes.clone()), Ok(answer));
            assert!(Outcome::decode(bytes.slice(..bytes.len() - 1)).is_err(), "cut off");
        }
    }
}
