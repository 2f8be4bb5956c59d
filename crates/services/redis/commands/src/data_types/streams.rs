//! Streams: entries with fields, in the order of their ids.
//!
//! Each entry has a record of its own. A further one holds the last id, which no deletion gives
//! free again. Unlike other structures, a stream without entries still exists.

pub(crate) mod groups;
pub(crate) mod pending_entries;
pub(crate) mod reads;
pub(crate) mod references;
pub(crate) mod restored;
pub(crate) mod returned_entries;
pub(crate) mod xgroup;
pub(crate) mod xinfo;

use crate::answer::Answer;
use crate::arguments::Arguments;
use crate::command::Access::{Free, Read, Write};
use crate::command::Merging::Refused;
use crate::command::{Command, command};
use crate::data_types::streams::groups::{groups, move_groups};
use crate::data_types::streams::references::References;
use crate::failure::{Result, SYNTAX, refuse};
use crate::limits::{CUT_AT_ONCE, CUT_RESERVE_BYTES, STREAMS_FEATURE_LEVEL};
use crate::records::counts::Span;
use crate::records::tombstones::{self, Tombstone};
use crate::state::State;
use crate::value::{Kind, NEXT_STRUCTURE, Structure, Value};
use bytes::{BufMut, Bytes, BytesMut};
use std::ops::RangeInclusive;
use store::after_prefix;
use store::codec::{get_bytes, get_u32, get_u64, put_bytes, put_count};
use structures::{Space, frame};

pub(crate) const COMMANDS: &[Command] = &[
    command("xadd", -5, Write, Refused, add).event("xadd").docs("stream", "5.0.0", "Adds an entry"),
    command("xdel", -3, Free, Refused, delete).event("xdel").docs(
        "stream",
        "5.0.0",
        "Deletes entries",
    ),
    command("xlen", 2, Read, Refused, length).docs("stream", "5.0.0", "Counts the entries"),
    command("xrange", -4, Read, Refused, range).docs("stream", "5.0.0", "Tells a range of entries"),
    command("xrevrange", -4, Read, Refused, range_back).docs(
        "stream",
        "5.0.0",
        "Tells a range of entries, the last first",
    ),
    command("xsetid", -3, Write, Refused, set_last_id).event("xsetid").docs(
        "stream",
        "5.0.0",
        "Changes the last id of a stream",
    ),
    command("xtrim", -4, Free, Refused, trim).event("xtrim").docs(
        "stream",
        "5.0.0",
        "Deletes the first entries",
    ),
];

/// Milliseconds and a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(pub(crate) u64, pub(crate) u64);

const WRONG_ID: &str = "ERR Invalid stream ID specified as stream command argument";

impl Id {
    pub(crate) const LAST: Id = Id(u64::MAX, u64::MAX);

    /// Reads `MS-NUMBER`, or `MS` with this number.
    pub(crate) fn read(text: &[u8], number: u64) -> Result<Id> {
        let read = || {
            let text = str::from_utf8(text).ok()?;
            let is_right = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
            match text.split_once('-') {
                Some((ms, number)) if is_right(ms) && is_right(number) => {
                    Some(Id(ms.parse().ok()?, number.parse().ok()?))
                }
                None if is_right(text) => Some(Id(text.parse().ok()?, number)),
                _ => None,
            }
        };
        read().map_or_else(|| refuse(WRONG_ID), Ok)
    }

    pub(crate) fn next(self) -> Option<Id> {
        match self.1.checked_add(1) {
            Some(number) => Some(Id(self.0, number)),
            None => Some(Id(self.0.checked_add(1)?, 0)),
        }
    }

    fn previous(self) -> Option<Id> {
        match self.1.checked_sub(1) {
            Some(number) => Some(Id(self.0, number)),
            None => Some(Id(self.0.checked_sub(1)?, u64::MAX)),
        }
    }

    pub(crate) fn text(self) -> Answer {
        Answer::Text(format!("{}-{}", self.0, self.1).into())
    }

    pub(crate) fn bytes(self) -> [u8; 16] {
        (u128::from(self.0) << 64 | u128::from(self.1)).to_be_bytes()
    }

    /// The id at the end of a record's name.
    pub(crate) fn at_end_of(name: &[u8]) -> Id {
        let id = name.last_chunk().map(|id| u128::from_be_bytes(*id)).unwrap_or_default();
        Id((id >> 64) as u64, id as u64)
    }
}

/// What a stream remembers beside its entries.
#[derive(Clone, Copy, Default)]
pub(crate) struct Marks {
    pub(crate) last: Id,
    pub(crate) deleted: Id,
    pub(crate) added: u64,
}

pub(crate) fn stream(state: &State<'_>, key: &[u8]) -> Result<Option<Structure>> {
    state.structure(key, Kind::Stream)
}

fn marks_name(state: &State<'_>, stream: &Structure) -> Bytes {
    state.within(Space::Order, stream).freeze()
}

pub(crate) fn marks(state: &State<'_>, stream: &Structure) -> Result<Marks> {
    let Some(mut record) = state.records.get(&marks_name(state, stream))? else {
        return Ok(Marks::default());
    };
    let mut number = || get_u64(&mut record).map_err(|_| state.corrupt("a stream"));
    let (last, deleted) = (Id(number()?, number()?), Id(number()?, number()?));
    Ok(Marks { last, deleted, added: number()? })
}

pub(crate) fn put_marks(state: &mut State<'_>, stream: &Structure, marks: Marks) {
    let Marks { last, deleted, added } = marks;
    let record = [last.0, last.1, deleted.0, deleted.1, added].map(u64::to_be_bytes).concat();
    state.records.put(marks_name(state, stream), record.into());
}

/// A new stream without entries. Members of older versions could not read it.
pub(crate) fn create(state: &mut State<'_>) -> Result<Structure> {
    if state.records.reader.feature_level() < STREAMS_FEATURE_LEVEL {
        return refuse("ERR streams can be used once all members have been upgraded");
    }
    let number = state.new_number(NEXT_STRUCTURE)?;
    Ok(Structure::new(Kind::Stream, number))
}

fn entry_name(state: &State<'_>, stream: &Structure, id: Id) -> Bytes {
    let mut name = state.within(Space::Elements, stream);
    name.put_slice(&id.bytes());
    name.freeze()
}

fn entry_record(fields: &[Bytes]) -> Bytes {
    let mut record = BytesMut::new();
    put_count(&mut record, fields.len());
    fields.iter().for_each(|field| put_bytes(&mut record, field));
    record.freeze()
}

pub(crate) type Entry = (Id, Vec<Answer>);

pub(crate) fn read_entry(state: &State<'_>, name: &Bytes, mut record: Bytes) -> Result<Entry> {
    let corrupt = |_| state.corrupt("an entry of a stream");
    let count = get_u32(&mut record).map_err(corrupt)?;
    let fields = (0..count).map(|_| Ok(Answer::Text(get_bytes(&mut record).map_err(corrupt)?)));
    Ok((Id::at_end_of(name), fields.collect::<Result<_>>()?))
}

/// The names around the entries in a range of ids.
pub(crate) fn around(
    state: &State<'_>,
    stream: &Structure,
    range: &RangeInclusive<Id>,
) -> (Bytes, Bytes) {
    // Deleted entries before the first one cost time.
    let from = (*range.start()).max(Id(stream.first.cast_unsigned(), 0));
    let to = match range.end().next() {
        Some(next) => entry_name(state, stream, next),
        None => after_prefix(&state.within(Space::Elements, stream)),
    };
    (entry_name(state, stream, from), to)
}

/// Up to `count` entries in a range of ids.
pub(crate) fn entries(
    state: &State<'_>,
    stream: &Structure,
    range: RangeInclusive<Id>,
    count: usize,
    is_back: bool,
) -> Result<Vec<Entry>> {
    let (from, to) = around(state, stream, &range);
    let read = |pair: Result<(Bytes, Bytes)>| {
        let (name, record) = pair?;
        read_entry(state, &name, record)
    };
    match is_back {
        true => tombstones::scan_back(state, stream, &from, &to).take(count).map(read).collect(),
        false => tombstones::scan(state, stream, &from, &to).take(count).map(read).collect(),
    }
}

pub(crate) fn entry_answer((id, fields): Entry) -> Answer {
    Answer::List(vec![id.text(), Answer::List(fields)])
}

pub(crate) fn list(entries: Vec<Entry>) -> Answer {
    Answer::List(entries.into_iter().map(entry_answer).collect())
}

/// How much of a stream is kept.
enum Kept {
    Length(u64),
    From(Id),
}

struct Trim {
    kept: Kept,
    /// Entries that are deleted at most.
    limit: u64,
    /// Some that should go may stay, if they are too many for one command.
    may_leave_some: bool,
    references: References,
}

/// The options of XADD and XTRIM, which come in any order.
#[derive(Default)]
struct TrimOptions {
    kept: Option<Kept>,
    is_rough: bool,
    limit: Option<u64>,
    references: Option<References>,
}

impl TrimOptions {
    /// Takes the next option. Returns whether it is one of these.
    fn take(&mut self, arguments: &mut Arguments<'_>) -> Result<bool> {
        if self.references.is_none()
            && let Some(references) = References::take(arguments)
        {
            self.references = Some(references);
            return Ok(true);
        }
        if arguments.rest().len() < 2 {
            return Ok(false);
        }
        if arguments.takes("LIMIT") {
            let Ok(limit) = u64::try_from(arguments.integer()?) else {
                return refuse("ERR The LIMIT argument must be >= 0.");
            };
            self.limit = Some(limit);
            return Ok(true);
        }
        let is_length = arguments.takes("MAXLEN");
        if !is_length && !arguments.takes("MINID") {
            return Ok(false);
        }
        if self.kept.is_some() {
            return refuse(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
            );
        }
        self.is_rough = arguments.takes("~");
        let _ = self.is_rough || arguments.takes("=");
        self.kept = Some(match is_length {
            true => match u64::try_from(arguments.integer()?) {
                Ok(length) => Kept::Length(length),
                Err(_) => return refuse("ERR The MAXLEN argument must be >= 0."),
            },
            false => Kept::From(Id::read(arguments.next()?, 0)?),
        });
        Ok(true)
    }

    fn finish(self) -> Result<Option<Trim>> {
        let TrimOptions { kept, is_rough, limit, references } = self;
        let limit = match limit {
            Some(1..) if kept.is_none() => {
                return refuse(
                    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
                );
            }
            Some(_) if !is_rough => {
                return refuse(
                    "ERR syntax error, LIMIT cannot be used without the special ~ option",
                );
            }
            Some(limit @ 1..) => limit,
            None if is_rough => CUT_AT_ONCE,
            Some(0) | None => u64::MAX,
        };
        let references = references.unwrap_or_default();
        Ok(kept.map(|kept| Trim { kept, limit, may_leave_some: is_rough, references }))
    }
}

impl Trim {
    /// Deletes the first entries, and returns how many.
    fn cut(&self, state: &mut State<'_>, key: &[u8], stream: &mut Structure) -> Result<u64> {
        let (end, most) = match &self.kept {
            Kept::Length(length) => (Id::LAST, stream.length.saturating_sub(*length)),
            Kept::From(id) => match id.previous() {
                Some(end) => (end, stream.length),
                None => return Ok(0),
            },
        };
        let most = most.min(self.limit) as usize;
        if most == 0 {
            return Ok(0);
        }
        if self.references != References::Kept {
            return self.cut_released(state, stream, end, most as u64);
        }
        let (before, step) = (stream.length, most.min(tombstones::deleted_max()));
        let (mut ids, mut has_more) =
            first_ids(state, stream, Id::default()..=end, step, CUT_RESERVE_BYTES)?;
        has_more &= ids.len() < most;
        if has_more && self.limit == u64::MAX && self.keep_few(state, stream)? {
            return Ok(before - stream.length);
        }
        if has_more && self.limit > CUT_AT_ONCE && tombstones::are_supported(state) {
            return frame::traversal(|| hide_first(state, key, stream, end, most as u64));
        }
        if let Some(next) = ids.last().and_then(|last| last.next()).filter(|_| has_more) {
            let reserve = if self.may_leave_some { CUT_RESERVE_BYTES } else { 0 };
            ids.extend(first_ids(state, stream, next..=end, most - ids.len(), reserve)?.0);
        }
        for id in &ids {
            let name = entry_name(state, stream, *id);
            state.records.delete(name);
            stream.first = id.0.cast_signed();
        }
        stream.length -= ids.len() as u64;
        Ok(before - stream.length)
    }

    /// Deletes up to `most` entries, none behind `end`, and asks the groups about each.
    fn cut_released(
        &self,
        state: &mut State<'_>,
        stream: &mut Structure,
        mut end: Id,
        most: u64,
    ) -> Result<u64> {
        let mut groups = groups(state, stream)?;
        if self.references == References::Respected {
            end = groups.iter().map(|group| group.last).fold(end, Id::min);
        }
        let (mut count, mut next, mut has_passed) = (0, Some(Id::default()), false);
        while let Some(from) = next.filter(|from| *from <= end && count < most) {
            let wanted = (most - count).min(CUT_AT_ONCE) as usize;
            let (ids, has_more) = first_ids(state, stream, from..=end, wanted, 0)?;
            next = ids.last().filter(|_| has_more).and_then(|last| last.next());
            for id in ids {
                if self.references.release(state, (stream, &mut groups), id)? {
                    state.records.delete(entry_name(state, stream, id));
                    count += 1;
                    stream.first = if has_passed { stream.first } else { id.0.cast_signed() };
                } else {
                    has_passed = true;
                }
            }
        }
        stream.length -= count;
        Ok(count)
    }

    /// If little is left of much, that moves to a new structure, and the old one is deleted in the
    /// background.
    fn keep_few(&self, state: &mut State<'_>, stream: &mut Structure) -> Result<bool> {
        let (first, count) = match &self.kept {
            Kept::Length(length) => (Id::default(), *length as usize),
            Kept::From(id) => (*id, usize::MAX),
        };
        let (from, to) = around(state, stream, &(first..=Id::LAST));
        let Some(kept) = tombstones::few_left(
            state,
            tombstones::scan_back(state, stream, &from, &to).take(count),
        )?
        else {
            return Ok(false);
        };
        let (old, marks) = (*stream, marks(state, stream)?);
        let (number, length) = (state.new_number(NEXT_STRUCTURE)?, kept.len() as u64);
        *stream = Structure { number, length, first: 0, ..old };
        move_groups(state, &old, stream)?;
        put_marks(state, stream, marks);
        for (name, entry) in kept {
            let name = entry_name(state, stream, Id::at_end_of(&name));
            state.records.put(name, entry);
        }
        Ok(true)
    }
}

/// Removes up to `most` entries, none behind `end`, with a tombstone. Returns how many.
fn hide_first(
    state: &mut State<'_>,
    key: &[u8],
    stream: &mut Structure,
    end: Id,
    most: u64,
) -> Result<u64> {
    let (from, to) = around(state, stream, &(Id::default()..=end));
    let (count, last) = if end == Id::LAST {
        let all = Span { from: from.clone(), to, count: stream.length };
        (most, all.record_at(state, stream, most - 1)?.0)
    } else {
        let mut first = tombstones::scan(state, stream, &from, &to).take(most as usize);
        first
            .try_fold((0, Bytes::new()), |(count, _), pair| pair.map(|pair| (count + 1, pair.0)))?
    };
    tombstones::add(state, key, stream, &Tombstone::of(from..tombstones::behind(&last)))?;
    stream.first = Id::at_end_of(&last).0.cast_signed();
    stream.length -= count;
    Ok(count)
}

/// Ids of the first entries in a range, as long as so much may still be read. Tells whether there
/// may be more.
fn first_ids(
    state: &State<'_>,
    stream: &Structure,
    range: RangeInclusive<Id>,
    count: usize,
    reserve: usize,
) -> Result<(Vec<Id>, bool)> {
    let (from, to) = around(state, stream, &range);
    let mut ids = Vec::new();
    for pair in tombstones::scan(state, stream, &from, &to) {
        ids.push(Id::at_end_of(&pair?.0));
        if ids.len() >= count || !state.records.may_read(reserve) {
            return Ok((ids, true));
        }
    }
    Ok((ids, false))
}

/// The id of a new entry: given, or made from the time.
fn new_id(state: &State<'_>, wanted: &[u8], last: Id) -> Result<Id> {
    const TOO_SMALL: &str =
        "ERR The ID specified in XADD is equal or smaller than the target stream top item";
    const FULL: &str =
        "ERR The stream has exhausted the last possible ID, unable to add more items";
    let Some(next) = last.next() else { return refuse(FULL) };
    if wanted == b"*" {
        return Ok(next.max(Id(state.wall_ms, 0)));
    }
    if let Some(ms) = wanted.strip_suffix(b"-*") {
        let id = next.max(Id(Id::read(ms, 0)?.0, 0));
        return if id.0 == Id::read(ms, 0)?.0 { Ok(id) } else { refuse(TOO_SMALL) };
    }
    match Id::read(wanted, 0)? {
        Id(0, 0) => refuse("ERR The ID specified in XADD must be greater than 0-0"),
        id if id > last => Ok(id),
        _ => refuse(TOO_SMALL),
    }
}

fn add(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let (key, mut creates, mut options) = (arguments.name()?, true, TrimOptions::default());
    let wanted = loop {
        if arguments.takes("NOMKSTREAM") {
            creates = false;
        } else if !options.take(&mut arguments)? {
            break arguments.next()?;
        }
    };
    let trim = options.finish()?;
    let fields = arguments.rest();
    if fields.is_empty() || !fields.len().is_multiple_of(2) {
        return refuse("ERR wrong number of arguments for 'xadd' command");
    }
    let mut stream = match stream(state, key)? {
        Some(stream) => stream,
        None if !creates => return Ok(Answer::Null),
        None => create(state)?,
    };
    let mut marks = marks(state, &stream)?;
    let id = new_id(state, wanted, marks.last)?;
    let (name, record) = (entry_name(state, &stream, id), entry_record(fields));
    match stream.flags.has_tombstones {
        // After XSETID, a hidden entry can have this id.
        true => tombstones::put(state, &stream, name, record)?,
        false => state.records.put_new(name, record),
    }
    stream.length += 1;
    (marks.last, marks.added) = (id, marks.added + 1);
    let mut cut = 0;
    if let Some(trim) = trim {
        // The next entries cut off what this one leaves.
        cut = Trim { may_leave_some: true, ..trim }.cut(state, key, &mut stream)?;
    }
    put_marks(state, &stream, marks);
    state.put_value(key, Value::Structure(stream))?;
    if cut > 0 {
        state.tell("xtrim", key);
    }
    Ok(id.text())
}

fn trim(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let mut arguments = Arguments::of(call);
    let key = arguments.next()?;
    let mut options = TrimOptions::default();
    while options.take(&mut arguments)? {}
    arguments.end()?;
    if options.kept.is_none() {
        options.limit.take_if(|limit| *limit == 0);
    }
    let Some(trim) = options.finish()? else {
        return refuse("ERR syntax error, XTRIM must be called with a trimming strategy");
    };
    let Some(mut stream) = stream(state, key)? else { return Ok(Answer::Integer(0)) };
    let count = trim.cut(state, key, &mut stream)?;
    if count > 0 {
        state.put_value(key, Value::Structure(stream))?;
    }
    Ok(Answer::count(count as usize))
}

fn delete(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let ids = call[2..].iter().map(|id| Id::read(id, 0)).collect::<Result<Vec<_>>>()?;
    let Some(stream) = stream(state, &call[1])? else { return Ok(Answer::Integer(0)) };
    let were_there = delete_entries(state, &call[1], stream, ids)?;
    Ok(Answer::count(were_there.into_iter().filter(|was_there| *was_there).count()))
}

/// Returns for each id whether the stream had such an entry.
fn delete_entries(
    state: &mut State<'_>,
    key: &[u8],
    mut stream: Structure,
    ids: impl IntoIterator<Item = Id>,
) -> Result<Vec<bool>> {
    let (mut marks, mut were_there) = (marks(state, &stream)?, Vec::new());
    for id in ids {
        let name = entry_name(state, &stream, id);
        let is_stored = frame::traversal(|| state.records.get(&name))?.is_some();
        let is_there = is_stored && !tombstones::covers(state, &stream, &name)?;
        if is_there {
            state.records.delete(name);
            stream.length -= 1;
            marks.deleted = marks.deleted.max(id);
        }
        were_there.push(is_there);
    }
    if were_there.contains(&true) {
        put_marks(state, &stream, marks);
        state.put_value(key, Value::Structure(stream))?;
    }
    Ok(were_there)
}

fn length(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    Ok(Answer::count(stream(state, &call[1])?.map_or(0, |stream| stream.length as usize)))
}

/// A bound of a range: `-`, `+`, an id, or `(` and an id, which is then outside.
pub(crate) fn bound(text: &[u8], is_end: bool) -> Result<Id> {
    let number = if is_end { u64::MAX } else { 0 };
    match text {
        b"-" => Ok(Id::default()),
        b"+" => Ok(Id::LAST),
        [b'(', id @ ..] => {
            let id = Id::read(id, number)?;
            let inner = if is_end { id.previous() } else { id.next() };
            inner.map_or_else(|| refuse("ERR invalid start ID for the interval"), Ok)
        }
        id => Id::read(id, number),
    }
}

fn range_from(state: &State<'_>, call: &[Bytes], is_back: bool) -> Result<Answer> {
    let (start, end) = if is_back { (&call[3], &call[2]) } else { (&call[2], &call[3]) };
    let (start, end) = (bound(start, false)?, bound(end, true)?);
    let mut arguments = Arguments::all(&call[4..]);
    let mut count = usize::MAX;
    while !arguments.is_empty() {
        if !arguments.takes("COUNT") {
            return refuse(SYNTAX);
        }
        count = usize::try_from(arguments.integer()?).unwrap_or(0);
    }
    let Some(stream) = stream(state, &call[1])? else { return Ok(Answer::List(Vec::new())) };
    if count == 0 {
        return Ok(Answer::NullList);
    }
    if start > end {
        return Ok(Answer::List(Vec::new()));
    }
    Ok(list(entries(state, &stream, start..=end, count, is_back)?))
}

fn range(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    range_from(state, call, false)
}

fn range_back(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    range_from(state, call, true)
}

/// XSETID: gives a stream another last id, and what it remembers of entries that are gone.
fn set_last_id(state: &mut State<'_>, call: &[Bytes]) -> Result<Answer> {
    let last = Id::read(&call[2], 0)?;
    let (mut added, mut deleted) = (None, None);
    let mut arguments = Arguments::all(&call[3..]);
    while !arguments.is_empty() {
        if arguments.takes("ENTRIESADDED") {
            added = match u64::try_from(arguments.integer()?) {
                Ok(added) => Some(added),
                Err(_) => return refuse("ERR entries_added must be positive"),
            };
        } else if arguments.takes("MAXDELETEDID") {
            let id = Id::read(arguments.next()?, 0)?;
            if last < id {
                return refuse(
                    "ERR The ID specified in XSETID is smaller than the provided \
                     max_deleted_entry_id",
                );
            }
            deleted = Some(id);
        } else {
            return refuse(SYNTAX);
        }
    }
    let Some(mut stream) = stream(state, &call[1])? else { return refuse("ERR no such key") };
    let marks = marks(state, &stream)?;
    if last < marks.deleted {
        return refuse(
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        );
    }
    let top = entries(state, &stream, Id::default()..=Id::LAST, 1, true)?;
    if top.first().is_some_and(|(id, _)| *id > last) {
        return refuse("ERR The ID specified in XSETID is smaller than the target stream top item");
    }
    if added.is_some_and(|added| added < stream.length) {
        return refuse(
            "ERR The entries_added specified in XSETID is smaller than the target stream length",
        );
    }
    let (added, deleted) = (added.unwrap_or(marks.added), deleted.unwrap_or(marks.deleted));
    put_marks(state, &stream, Marks { last, deleted, added });
    // The next entries may have lower ids than those that were cut.
    stream.first = stream.first.cast_unsigned().min(last.0).cast_signed();
    state.put_value(&call[1], Value::Structure(stream))?;
    Ok(Answer::OK)
}
