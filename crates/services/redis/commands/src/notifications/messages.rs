//! Messages of PUBLISH, as every member reads them to tell its own subscribers.
//!
//! They are records like all others, so a subscriber who hears of a key finds it. Only the last
//! ones are kept: a member that falls far behind misses some, and sees that from their numbers.

use crate::answer::Answer;
use crate::command::Access::Write;
use crate::command::Merging::Apart;
use crate::command::{Command, command};
use crate::failure::{Result, refuse};
use crate::key_places::Keys;
use crate::limits::{
    CHANNEL_BYTES_MAX, MESSAGE_BYTES_MAX, MESSAGES_KEPT, MESSAGES_KEPT_BYTES, MESSAGES_READ_BYTES,
};
use crate::notifications::changed_keys;
use crate::state::State;
use crate::value::MESSAGES;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use store::codec::{get_bytes, get_u8, get_u64, put_bytes};
use store::{DecodeError, StoreFailure, after_prefix};
use structures::Reader;

pub(crate) const COMMANDS: &[Command] = &[
    command("publish", 3, Write, Apart, publish).keys(Keys::NONE).tells_nothing().docs(
        "pubsub",
        "2.0.0",
        "Sends a message to a channel",
    ),
    command("spublish", 3, Write, Apart, publish_sharded).keys(Keys::NONE).docs(
        "pubsub",
        "7.0.0",
        "Sends a message to a channel of a shard",
    ),
];

/// Whom a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Subscribers of its channel.
    Plain,
    /// Subscribers of a shard's channel, which has a name of its own.
    Sharded,
    /// Clients that keep copies of keys. From a feature level on.
    Changes,
    /// Subscribers of its channel at this node alone. From a feature level on.
    AtNode(NodeId),
}

impl Kind {
    fn encode(self, record: &mut BytesMut) {
        match self {
            Kind::Plain => record.put_u8(0),
            Kind::Sharded => record.put_u8(1),
            Kind::Changes => record.put_u8(2),
            Kind::AtNode(node) => {
                record.put_u8(3);
                record.put_u64(node.0);
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The database that its sender has chosen.
    pub database: u8,
    pub kind: Kind,
    pub channel: Bytes,
    pub text: Bytes,
}

impl Message {
    /// Tells of changed keys; without any, of all in the database.
    #[must_use]
    pub fn of_changes(database: u8, keys: &[Bytes]) -> Message {
        let text = changed_keys::text(keys);
        Message { database, kind: Kind::Changes, channel: Bytes::new(), text }
    }

    /// For [`Kind::Changes`]: the client that has made them and wants no word of them.
    #[must_use]
    pub fn origin(&self) -> Option<u64> {
        self.channel.first_chunk().copied().map(u64::from_be_bytes)
    }

    /// The keys of [`Kind::Changes`]. `None`: all keys of the database may have changed.
    #[must_use]
    pub fn changed_keys(&self) -> Option<Vec<Bytes>> {
        changed_keys::names(self.text.clone())
    }
}

fn name(number: u64) -> Bytes {
    [MESSAGES, &number.to_be_bytes()].concat().into()
}

/// The answer is the number of receivers, which only each member knows.
fn publish(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    send(state, Kind::Plain, &call[1], &call[2])
}

fn publish_sharded(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    send(state, Kind::Sharded, &call[1], &call[2])
}

pub(crate) fn send(
    state: &mut State<'_>,
    kind: Kind,
    channel: &Bytes,
    text: &Bytes,
) -> Result<Answer> {
    if channel.len() + text.len() > MESSAGE_BYTES_MAX {
        return refuse(format!("ERR a message has at most {MESSAGE_BYTES_MAX} bytes"));
    }
    if channel.len() > CHANNEL_BYTES_MAX {
        return refuse(format!("ERR a channel's name has at most {CHANNEL_BYTES_MAX} bytes"));
    }
    let record = state.records.get(MESSAGES)?;
    let kept = Kept::decode(record).map_err(|_| state.corrupt("the list of messages"))?;
    let own = *state.first_message.get_or_insert(kept.next);
    let mut record = BytesMut::with_capacity(14 + channel.len() + text.len());
    record.put_u64(kept.bytes);
    record.put_u8(state.index);
    kind.encode(&mut record);
    put_bytes(&mut record, channel);
    record.put_slice(text);
    let mut kept = Kept { next: kept.next + 1, bytes: kept.bytes + record.len() as u64, ..kept };
    let step = state.records.step();
    state.records.put(name(kept.next - 1), record.freeze());
    if let Err(failure) = forget(state, &mut kept, own) {
        state.records.take_back(step);
        return Err(failure);
    }
    state.records.put(Bytes::from_static(MESSAGES), kept.encode());
    Ok(Answer::Integer(0))
}

/// Which messages are kept.
#[derive(Clone, Copy, Default)]
struct Kept {
    first: u64,
    next: u64,
    /// Bytes of all messages that there ever were.
    bytes: u64,
    /// Bytes of all those before the first one. Older members do not write it.
    forgotten: Option<u64>,
}

impl Kept {
    fn decode(record: Option<Bytes>) -> std::result::Result<Kept, DecodeError> {
        let Some(mut record) = record else { return Ok(Kept::default()) };
        let input = &mut record;
        let (first, next, bytes) = (get_u64(input)?, get_u64(input)?, get_u64(input)?);
        Ok(Kept { first, next, bytes, forgotten: get_u64(input).ok() })
    }

    fn encode(self) -> Bytes {
        let parts = [Some(self.first), Some(self.next), Some(self.bytes), self.forgotten];
        let parts: Vec<[u8; 8]> = parts.into_iter().flatten().map(u64::to_be_bytes).collect();
        parts.concat().into()
    }
}

/// Deletes the oldest messages if there are too many. Each message is read once for that, and not
/// whenever another one comes. No member has seen those from `own` on.
fn forget(state: &mut State<'_>, kept: &mut Kept, own: u64) -> Result<()> {
    /// So that no message costs its sender much more than the others.
    const AT_ONCE: usize = 100;
    /// If they are small, so that members have time to read all of a burst.
    const SMALL_AT_ONCE: usize = 2;
    for deleted in 0..AT_ONCE {
        // A later message goes on, so that a round of deadlines can end.
        if !state.records.may_read(crate::limits::TELLING_BYTES / 2) {
            break;
        }
        if kept.forgotten.is_none() {
            kept.forgotten = bytes_before(state, kept.first)?;
        }
        let Some(forgotten) = kept.forgotten else { break };
        let are_many = kept.next - kept.first > MESSAGES_KEPT && deleted < SMALL_AT_ONCE;
        if kept.first >= own || !are_many && kept.bytes - forgotten <= MESSAGES_KEPT_BYTES {
            break;
        }
        state.records.delete(name(kept.first));
        (kept.first, kept.forgotten) = (kept.first + 1, None);
    }
    Ok(())
}

/// Bytes of all messages before this one.
fn bytes_before(state: &State<'_>, number: u64) -> Result<Option<u64>> {
    let Some(mut message) = state.records.get(&name(number))? else { return Ok(None) };
    Ok(Some(get_u64(&mut message).map_err(|_| state.corrupt("a message"))?))
}

/// The number of the next message.
///
/// # Errors
/// The node must stop.
pub fn next_message(reader: &Reader) -> std::result::Result<u64, StoreFailure> {
    let kept = Kept::decode(reader.get(MESSAGES)?);
    Ok(kept.map_err(|_| reader.corrupt("the list of messages"))?.next)
}

/// Messages from a number on, with the number behind them. There may be more.
///
/// # Errors
/// The node must stop.
pub fn messages_from(
    reader: &Reader,
    first: u64,
) -> std::result::Result<(u64, Vec<Message>), StoreFailure> {
    let (mut next, mut found, mut bytes) = (first, Vec::new(), 0);
    for pair in reader.scan(&name(first), &after_prefix(MESSAGES)) {
        let (name, mut record) = pair?;
        let corrupt = |_| reader.corrupt("a message");
        next = get_u64(&mut name.slice(MESSAGES.len()..)).map_err(corrupt)? + 1;
        bytes += record.len();
        get_u64(&mut record).map_err(corrupt)?;
        let database = get_u8(&mut record).map_err(corrupt)?;
        let kind = match get_u8(&mut record).map_err(corrupt)? {
            0 => Kind::Plain,
            1 => Kind::Sharded,
            2 => Kind::Changes,
            3 => Kind::AtNode(NodeId(get_u64(&mut record).map_err(corrupt)?)),
            _ => return Err(reader.corrupt("a message")),
        };
        let channel = get_bytes(&mut record).map_err(corrupt)?;
        found.push(Message { database, kind, channel, text: record });
        if bytes > MESSAGES_READ_BYTES {
            break;
        }
    }
    Ok((next, found))
}
