//! Consumer groups of streams.
//!
//! A group is a structure within its stream: its elements are consumers, and its order holds the
//! entries that were delivered and not acknowledged. So a large group is deleted in the background.
//! Moments are in the group's time of the cluster, and become dates only in answers.

use crate::arguments::check_name;
use crate::data_types::streams::{Id, Marks, entries, marks, returned_entries, stream};
use crate::failure::{Result, refuse};
use crate::records::tombstones::{self, Tombstone};
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::RangeInclusive;
use store::after_prefix;
use store::codec::{get_i64, get_u64};
use structures::{Space, frame};

/// Tags in the order of a stream and of a group.
const GROUP: u8 = 1;
const PENDING: u8 = 2;
const OF_CONSUMER: u8 = 3;
pub(super) const RETURNED: u8 = 4;

/// For counters that are not known.
const UNKNOWN: u64 = u64::MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) name: Bytes,
    /// Its length is the number of pending entries, and `first` that of returned ones. Its flags
    /// are those of the stream.
    pub(crate) records: Structure,
    /// The last entry that was delivered.
    pub(crate) last: Id,
    /// How many entries the stream has had up to that one, if it is known.
    pub(crate) read: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Consumer {
    pub(crate) name: Bytes,
    /// Never used again.
    number: u64,
    pub(crate) pending: u64,
    /// When it was heard of last.
    pub(crate) seen_ms: i64,
    /// When it got an entry last.
    pub(crate) active_ms: Option<i64>,
}

/// An entry that a consumer has not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) id: Id,
    pub(crate) delivered_ms: i64,
    pub(crate) deliveries: u64,
    pub(crate) consumer: Bytes,
}

pub(crate) fn now_ms(state: &State<'_>) -> i64 {
    state.now_ms.cast_signed()
}

/// The date of a moment, in milliseconds.
pub(crate) fn date_ms(state: &State<'_>, moment_ms: i64) -> i64 {
    state.wall_ms.cast_signed() - now_ms(state).saturating_sub(moment_ms)
}

fn group_prefix(state: &State<'_>, stream: &Structure) -> BytesMut {
    let mut name = state.within(Space::Order, stream);
    name.put_u8(GROUP);
    name
}

fn read_group(
    state: &State<'_>,
    stream: &Structure,
    name: Bytes,
    mut record: Bytes,
) -> Result<Group> {
    let mut number = || get_u64(&mut record).map_err(|_| state.corrupt("a consumer group"));
    let (own, pending) = (number()?, number()?);
    let (last, read) = (Id(number()?, number()?), number()?);
    let first = get_i64(&mut record).unwrap_or(0);
    let records = Structure { number: own, length: pending, first, ..*stream };
    Ok(Group { name, records, last, read: Some(read).filter(|read| *read != UNKNOWN) })
}

/// All groups of a stream, in the order of their names.
pub(crate) fn groups(state: &State<'_>, stream: &Structure) -> Result<Vec<Group>> {
    let prefix = group_prefix(state, stream);
    let end = after_prefix(&prefix);
    let found = state.records.scan(&prefix, &end).map(|pair| {
        let (name, record) = pair?;
        read_group(state, stream, name.slice(prefix.len()..), record)
    });
    found.collect()
}

pub(crate) fn group(state: &State<'_>, stream: &Structure, name: &Bytes) -> Result<Option<Group>> {
    let mut record_name = group_prefix(state, stream);
    record_name.put_slice(name);
    let record = state.records.get(&record_name)?;
    record.map(|record| read_group(state, stream, name.clone(), record)).transpose()
}

/// A stream and its group, or the error that clients know. `command` ends its text.
pub(crate) fn known_group(
    state: &State<'_>,
    key: &[u8],
    name: &Bytes,
    command: &str,
) -> Result<(Structure, Group)> {
    if let Some(stream) = stream(state, key)?
        && let Some(group) = group(state, &stream, name)?
    {
        return Ok((stream, group));
    }
    let (key, name) = (String::from_utf8_lossy(key), String::from_utf8_lossy(name));
    refuse(format!("NOGROUP No such key '{key}' or consumer group '{name}'{command}"))
}

pub(crate) fn put_group(state: &mut State<'_>, stream: &Structure, group: &Group) {
    let mut name = group_prefix(state, stream);
    name.put_slice(&group.name);
    let Group { records, last, read, .. } = group;
    let numbers = [records.number, records.length, last.0, last.1, read.unwrap_or(UNKNOWN)];
    let returned = Some(returned_entries::count(group)).filter(|count| *count > 0);
    let record = numbers.into_iter().chain(returned).flat_map(u64::to_be_bytes);
    state.records.put(name.freeze(), record.collect());
}

/// The groups of a stream belong to another structure from now on.
pub(crate) fn move_groups(state: &mut State<'_>, from: &Structure, to: &Structure) -> Result<()> {
    for group in groups(state, from)? {
        let mut name = group_prefix(state, from);
        name.put_slice(&group.name);
        state.records.delete(name.freeze());
        put_group(state, to, &group);
    }
    Ok(())
}

/// A new group without consumers.
pub(crate) fn create_group(
    state: &mut State<'_>,
    stream: &Structure,
    name: &Bytes,
    (last, read): (Id, Option<u64>),
) -> Result<Group> {
    check_name(name)?;
    let number = state.new_number(NEXT_STRUCTURE)?;
    let records = Structure::new(Kind::Stream, number);
    let group = Group { name: name.clone(), records, last, read };
    put_group(state, stream, &group);
    Ok(group)
}

/// The records below a group are removed in the background.
pub(crate) fn delete_group(state: &mut State<'_>, stream: &Structure, group: &Group) {
    let mut name = group_prefix(state, stream);
    name.put_slice(&group.name);
    state.records.delete(name.freeze());
    forget_records(state, group);
}

fn forget_records(state: &mut State<'_>, group: &Group) {
    let name = state.within(Space::Deleted, &group.records).freeze();
    state.records.put(name, Bytes::new());
}

/// Deletes what the groups of a deleted stream leave.
pub(crate) fn forget_groups(state: &mut State<'_>, stream: &Structure) -> Result<()> {
    for group in groups(state, stream)? {
        forget_records(state, &group);
    }
    Ok(())
}

fn read_consumer(state: &State<'_>, name: Bytes, mut record: Bytes) -> Result<Consumer> {
    let corrupt = |_| state.corrupt("a consumer");
    let number = get_u64(&mut record).map_err(corrupt)?;
    let pending = get_u64(&mut record).map_err(corrupt)?;
    let seen_ms = get_i64(&mut record).map_err(corrupt)?;
    let active_ms = get_i64(&mut record).map_err(corrupt)?;
    let active_ms = Some(active_ms).filter(|active| *active != i64::MIN);
    Ok(Consumer { name, number, pending, seen_ms, active_ms })
}

fn consumer_name(state: &State<'_>, group: &Group, consumer: &[u8]) -> Bytes {
    let mut name = state.within(Space::Elements, &group.records);
    name.put_slice(consumer);
    name.freeze()
}

pub(crate) fn consumers(state: &State<'_>, group: &Group) -> Result<Vec<Consumer>> {
    let prefix = state.within(Space::Elements, &group.records);
    let end = after_prefix(&prefix);
    let found = state.records.scan(&prefix, &end).map(|pair| {
        let (name, record) = pair?;
        read_consumer(state, name.slice(prefix.len()..), record)
    });
    found.collect()
}

pub(crate) fn consumer(state: &State<'_>, group: &Group, name: &Bytes) -> Result<Option<Consumer>> {
    let record = state.records.get(&consumer_name(state, group, name))?;
    record.map(|record| read_consumer(state, name.clone(), record)).transpose()
}

/// The consumer, which is heard of now, or a new one. Tells whether it is new.
pub(crate) fn consumer_or_new(
    state: &mut State<'_>,
    group: &Group,
    name: &Bytes,
) -> Result<(Consumer, bool)> {
    let seen_ms = now_ms(state);
    if let Some(known) = consumer(state, group, name)? {
        return Ok((Consumer { seen_ms, ..known }, false));
    }
    check_name(name)?;
    let number = state.new_number(NEXT_STRUCTURE)?;
    let new = Consumer { name: name.clone(), number, pending: 0, seen_ms, active_ms: None };
    if group.records.flags.has_tombstones {
        // Its entries would count as orphans until the caller stores it.
        put_consumer(state, group, &new);
    }
    Ok((new, true))
}

pub(crate) fn put_consumer(state: &mut State<'_>, group: &Group, consumer: &Consumer) {
    let mut record = BytesMut::with_capacity(32);
    record.put_u64(consumer.number);
    record.put_u64(consumer.pending);
    record.put_i64(consumer.seen_ms);
    record.put_i64(consumer.active_ms.unwrap_or(i64::MIN));
    state.records.put(consumer_name(state, group, &consumer.name), record.freeze());
}

/// Deletes a consumer with its pending entries. Returns how many these were.
pub(crate) fn delete_consumer(
    state: &mut State<'_>,
    key: &[u8],
    group: &mut Group,
    consumer: &Consumer,
) -> Result<u64> {
    let [first, last] = [Id::default(), Id::LAST].map(|id| own_name(state, group, consumer, id));
    let count = consumer.pending as usize;
    if tombstones::is_needed(state, count, 2 * count * first.len()) {
        let tombstone = Tombstone::of(first..tombstones::behind(&last));
        tombstones::add(state, key, &mut group.records, &tombstone)?;
    } else {
        for id in ids_of(state, group, consumer, Id::default()..=Id::LAST, usize::MAX)? {
            let names = (pending_name(state, group, id), own_name(state, group, consumer, id));
            state.records.delete(names.0);
            state.records.delete(names.1);
        }
    }
    group.records.length = group.records.length.saturating_sub(consumer.pending);
    state.records.delete(consumer_name(state, group, &consumer.name));
    Ok(consumer.pending)
}

fn pending_name(state: &State<'_>, group: &Group, id: Id) -> Bytes {
    let mut name = state.within(Space::Order, &group.records);
    name.put_u8(PENDING);
    name.put_slice(&id.bytes());
    name.freeze()
}

/// Of an entry in the list of its consumer.
fn own_name(state: &State<'_>, group: &Group, consumer: &Consumer, id: Id) -> Bytes {
    let mut name = state.within(Space::Order, &group.records);
    name.put_u8(OF_CONSUMER);
    name.put_u64(consumer.number);
    name.put_slice(&id.bytes());
    name.freeze()
}

fn read_pending(state: &State<'_>, id: Id, mut record: Bytes) -> Result<Pending> {
    let corrupt = |_| state.corrupt("a pending entry");
    let delivered_ms = get_i64(&mut record).map_err(corrupt)?;
    let deliveries = get_u64(&mut record).map_err(corrupt)?;
    Ok(Pending { id, delivered_ms, deliveries, consumer: record })
}

pub(crate) fn pending(state: &State<'_>, group: &Group, id: Id) -> Result<Option<Pending>> {
    let record = state.records.get(&pending_name(state, group, id))?;
    let Some(record) = record else { return Ok(None) };
    let entry = read_pending(state, id, record)?;
    Ok((!is_orphan(state, group, &entry)?).then_some(entry))
}

/// Whether the entry's consumer was deleted with a tombstone. A new one may have the same name.
fn is_orphan(state: &State<'_>, group: &Group, entry: &Pending) -> Result<bool> {
    if !group.records.flags.has_tombstones {
        return Ok(false);
    }
    let Some(owner) = consumer(state, group, &entry.consumer)? else { return Ok(true) };
    Ok(state.records.get(&own_name(state, group, &owner, entry.id))?.is_none())
}

/// Deletes the entry that a deleted consumer's list names, unless it was delivered again.
pub(crate) fn delete_orphan_of(
    state: &mut State<'_>,
    records: &Structure,
    own: &[u8],
) -> Result<()> {
    let group = Group { name: Bytes::new(), records: *records, last: Id::default(), read: None };
    let id = Id::at_end_of(own);
    if pending(state, &group, id)?.is_none() {
        state.records.delete(pending_name(state, &group, id));
    }
    Ok(())
}

/// The name behind that of `end`, where `name` belongs to another id of the same list.
fn name_after(name: &Bytes, end: Id, name_of: impl Fn(Id) -> Bytes) -> Bytes {
    let prefix = name.len() - size_of::<Id>();
    end.next().map_or_else(|| after_prefix(&name[..prefix]), name_of)
}

/// Pending entries in a range of ids, in their order.
pub(crate) fn pending_in(
    state: &State<'_>,
    group: &Group,
    range: RangeInclusive<Id>,
    count: usize,
) -> Result<Vec<Pending>> {
    let from = pending_name(state, group, *range.start());
    let to = name_after(&from, *range.end(), |id| pending_name(state, group, id));
    let found = state.records.scan(&from, &to).map(|pair| {
        let (name, record) = pair?;
        let entry = read_pending(state, Id::at_end_of(&name), record)?;
        Ok((!is_orphan(state, group, &entry)?).then_some(entry))
    });
    let found = found.filter_map(Result::transpose);
    match group.records.flags.has_tombstones {
        true => frame::traversal(|| found.take(count.min(group.records.length as usize)).collect()),
        false => found.take(count).collect(),
    }
}

/// The pending entries of a consumer in a range of ids.
pub(crate) fn ids_of(
    state: &State<'_>,
    group: &Group,
    consumer: &Consumer,
    range: RangeInclusive<Id>,
    count: usize,
) -> Result<Vec<Id>> {
    let own = |id| own_name(state, group, consumer, id);
    let from = own(*range.start());
    let to = name_after(&from, *range.end(), own);
    let found = state.records.scan(&from, &to).take(count);
    found.map(|pair| Ok(Id::at_end_of(&pair?.0))).collect()
}

/// The last pending entry of a consumer that has any.
pub(crate) fn last_id_of(state: &State<'_>, group: &Group, consumer: &Consumer) -> Result<Id> {
    let from = own_name(state, group, consumer, Id::default());
    let to = name_after(&from, Id::LAST, |id| own_name(state, group, consumer, id));
    let last = state.records.scan_back(&from, &to).next().transpose()?;
    Ok(last.map_or(Id::default(), |(name, _)| Id::at_end_of(&name)))
}

/// Gives an entry to a consumer. It may be another one's, or its own already.
pub(crate) fn put_pending(
    state: &mut State<'_>,
    group: &mut Group,
    consumer: &mut Consumer,
    entry: &Pending,
) -> Result<()> {
    let old = pending(state, group, entry.id)?;
    let is_own = old.as_ref().is_some_and(|old| old.consumer == consumer.name);
    if !is_own {
        match &old {
            Some(old) => take_from(state, group, old)?,
            None => group.records.length += 1,
        }
        consumer.pending += 1;
        let own = own_name(state, group, consumer, entry.id);
        state.records.put(own, Bytes::new());
    }
    let mut record = BytesMut::with_capacity(16 + consumer.name.len());
    record.put_i64(entry.delivered_ms);
    record.put_u64(entry.deliveries);
    record.put_slice(&consumer.name);
    state.records.put(pending_name(state, group, entry.id), record.freeze());
    Ok(())
}

/// Removes an entry from the list of its consumer.
fn take_from(state: &mut State<'_>, group: &Group, entry: &Pending) -> Result<()> {
    if let Some(mut owner) = consumer(state, group, &entry.consumer)? {
        let own = own_name(state, group, &owner, entry.id);
        state.records.delete(own);
        owner.pending = owner.pending.saturating_sub(1);
        put_consumer(state, group, &owner);
    }
    Ok(())
}

/// An entry is acknowledged or gone.
pub(crate) fn remove_pending(
    state: &mut State<'_>,
    group: &mut Group,
    entry: &Pending,
) -> Result<()> {
    take_from(state, group, entry)?;
    let name = pending_name(state, group, entry.id);
    state.records.delete(name);
    group.records.length = group.records.length.saturating_sub(1);
    Ok(())
}

/// What a group has to know of its stream to count what it has read.
pub(crate) struct Counting {
    pub(crate) marks: Marks,
    length: u64,
    /// The first entry that is there.
    first: Id,
}

impl Counting {
    pub(crate) fn of(state: &State<'_>, stream: &Structure) -> Result<Counting> {
        let first = entries(state, stream, Id::default()..=Id::LAST, 1, false)?;
        let first = first.first().map_or(Id::default(), |(id, _)| *id);
        Ok(Counting { marks: marks(state, stream)?, length: stream.length, first })
    }

    /// Whether entries from this id on may have been deleted one by one.
    fn has_gaps_from(&self, id: Id) -> bool {
        let deleted = self.marks.deleted;
        self.length > 0 && deleted != Id::default() && id <= deleted
    }

    /// How many entries the stream has had up to this id, if that can be told.
    pub(crate) fn up_to(&self, id: Id) -> Option<u64> {
        let Marks { last, deleted, added } = self.marks;
        if added == 0 || self.length == 0 && id <= last || id == last {
            return Some(added);
        }
        if id > last {
            return None;
        }
        let has_no_gap = deleted == Id::default() || deleted < self.first;
        match id.cmp(&self.first) {
            std::cmp::Ordering::Less if has_no_gap => Some(added - self.length),
            std::cmp::Ordering::Equal if has_no_gap => Some(added - self.length + 1),
            _ => None,
        }
    }

    /// How many entries a group has read once it has passed this one.
    pub(crate) fn after(&self, group: &Group, id: Id) -> Option<u64> {
        match group.read {
            // Entries between its last one and the first may have been cut off unread.
            Some(_) if group.last < self.first && self.up_to(id).is_some() => self.up_to(id),
            Some(read) if !self.has_gaps_from(id) => Some(read + 1),
            _ if self.marks.added > 0 => self.up_to(id),
            read => read,
        }
    }

    /// How many entries are left for a group.
    pub(crate) fn lag(&self, group: &Group) -> Option<u64> {
        let read = match group.read {
            _ if self.marks.added == 0 => Some(0),
            _ if self.length == 0 || group.last == self.marks.last => Some(self.marks.added),
            _ if group.last < self.first && self.marks.deleted < self.first => {
                self.up_to(group.last)
            }
            Some(read) if !self.has_gaps_from(group.last) => Some(read),
            _ => self.up_to(group.last),
        };
        read.map(|read| self.marks.added.saturating_sub(read) + returned_entries::count(group))
    }
}
