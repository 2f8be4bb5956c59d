//! Streams: nodes of entries, then marks, then consumer groups.
//!
//! | Layout | Since | Adds |
//! |---|---|---|
//! | 1 | Redis 5.0 | |
//! | 2 | 7.0 | counters of added and read entries, the greatest deleted id |
//! | 3 | 7.2 | when a consumer was last active |
//! | 4 | 8.6 | the ids by which `XADD … IDMP` recognises repetitions |
//! | 5 | 8.8 | entries that XNACK has released |

use crate::error::{Problem, Result, ensure};
use crate::input::Input;
use crate::item::{Id, Item, StreamMarks, Text};
use crate::limits::ENTRY_FIELDS_MAX;
use crate::packed::{Packed, Packing};
use crate::value::ValueReader;

/// Flags of an entry.
const DELETED: i64 = 1;
const HAS_FIELDS_OF_NODE: i64 = 2;

/// Commands take counters as signed numbers.
const COUNTER_MAX: u64 = i64::MAX as u64;

/// The entries so far.
#[derive(Default)]
struct Seen {
    count: u64,
    last: Id,
}

/// An entry in the group's list, which comes before the consumers that own the entries.
struct Delivery {
    id: Id,
    delivered_ms: i64,
    deliveries: u64,
    is_owned: bool,
}

impl ValueReader<'_, '_> {
    pub(crate) fn stream(&mut self, layout: u8) -> Result<()> {
        let mut seen = Seen::default();
        for _ in 0..self.input.length()? {
            let (base, node) = (self.input.text()?, self.input.text()?);
            if self.input.oversized.is_none() {
                let base = base.try_into().map_err(|_| Problem::Damaged("an id has 16 bytes"))?;
                self.node(raw_id(base), &node, &mut seen)?;
            }
        }
        let (length, last) = (self.input.length()?, id(self.input)?);
        let (mut deleted, mut added) = (Id::default(), length);
        if layout >= 2 {
            let _first = id(self.input)?;
            (deleted, added) = (id(self.input)?.min(last), self.input.length()?.max(length));
        }
        let is_whole = length == seen.count || self.input.oversized.is_some();
        ensure(is_whole && added <= COUNTER_MAX, "a stream has the wrong number of entries")?;
        ensure(seen.last <= last, "a stream has an entry behind its last id")?;
        self.emit(Item::Marks(StreamMarks { length, last, deleted, added }))?;
        let mut previous = None;
        for _ in 0..self.input.length()? {
            let name = self.next_name(&mut previous)?;
            self.group(name, layout)?;
        }
        if layout >= 4 { self.producers() } else { Ok(()) }
    }

    /// A node begins with two counts and the fields that its entries may share. Ids are relative.
    fn node(&mut self, base: Id, bytes: &[u8], seen: &mut Seen) -> Result<()> {
        let mut packed = Packed::open(Packing::Listpack, bytes)?;
        let _counts = (packed.integer()?, packed.integer()?);
        let shared = (0..field_count(&mut packed)?).map(|_| packed.text());
        let shared = shared.collect::<Result<Vec<Text>>>()?;
        ensure(packed.integer()? == 0, "a node of a stream has a wrong header")?;
        while packed.has_more()? {
            let flags = packed.integer()?;
            let ms = base.ms.wrapping_add_signed(packed.integer()?);
            let id = Id { ms, sequence: base.sequence.wrapping_add_signed(packed.integer()?) };
            let (is_live, mut pairs) = (flags & DELETED == 0, Vec::new());
            if flags & HAS_FIELDS_OF_NODE == 0 {
                for _ in 0..2 * field_count(&mut packed)? {
                    pairs.push(packed.text()?);
                }
            } else {
                for field in &shared {
                    pairs.extend(is_live.then(|| field.clone()));
                    pairs.push(packed.text()?);
                }
            }
            let _elements = packed.integer()?;
            if is_live {
                ensure(id > seen.last, "the ids of a stream are out of order")?;
                ensure(!pairs.is_empty(), "an entry of a stream has no fields")?;
                *seen = Seen { count: seen.count + 1, last: id };
                self.emit(Item::Entry { id, pairs })?;
            }
        }
        Ok(())
    }

    /// Groups and consumers are written in the order of their names, so none comes twice.
    fn next_name(&mut self, previous: &mut Option<Text>) -> Result<Text> {
        let name = self.input.text()?;
        let is_next = previous.replace(name.clone()).is_none_or(|previous| previous < name);
        ensure(is_next || self.input.oversized.is_some(), "names in a stream are out of order")?;
        Ok(name)
    }

    fn group(&mut self, name: Text, layout: u8) -> Result<()> {
        let last = id(self.input)?;
        let read = if layout >= 2 { self.input.length()? } else { u64::MAX };
        self.emit(Item::Group { name, last, read: Some(read).filter(|it| *it <= COUNTER_MAX) })?;
        let mut pending = Vec::<Delivery>::new();
        for _ in 0..self.input.length()? {
            let (id, delivered_ms) = (raw_id(self.input.array()?), self.input.time_ms()?);
            let deliveries = self.input.length()?.min(COUNTER_MAX);
            let is_next = pending.last().is_none_or(|previous| previous.id < id);
            ensure(is_next, "the pending entries of a group are out of order")?;
            pending.push(Delivery { id, delivered_ms, deliveries, is_owned: false });
        }
        let mut previous = None;
        for _ in 0..self.input.length()? {
            let (name, seen_ms) = (self.next_name(&mut previous)?, self.input.time_ms()?);
            let active_ms = if layout >= 3 { self.input.time_ms()? } else { seen_ms };
            let active_ms = Some(active_ms).filter(|ms| *ms >= 0);
            self.emit(Item::Consumer { name, seen_ms, active_ms })?;
            let count = self.input.length()?;
            self.owned(count, &mut pending)?;
        }
        let released = if layout >= 5 { self.input.length()? } else { 0 };
        if released > 0 {
            self.emit(Item::Consumer { name: Text::new(), seen_ms: 0, active_ms: None })?;
            self.owned(released, &mut pending)?;
        }
        ensure(pending.iter().all(|entry| entry.is_owned), "a pending entry has no consumer")
    }

    fn owned(&mut self, count: u64, pending: &mut [Delivery]) -> Result<()> {
        for _ in 0..count {
            let id = raw_id(self.input.array()?);
            let found = pending.binary_search_by_key(&id, |entry| entry.id).ok();
            let found = found.map(|place| &mut pending[place]).filter(|entry| !entry.is_owned);
            let entry = found.ok_or(Problem::Damaged("a consumer has an entry of no group"))?;
            entry.is_owned = true;
            let Delivery { delivered_ms, deliveries, .. } = *entry;
            self.emit(Item::Pending { id, delivered_ms, deliveries })?;
        }
        Ok(())
    }

    fn producers(&mut self) -> Result<()> {
        let _settings = (self.input.length()?, self.input.length()?);
        let producers = self.input.length()?;
        for _ in 0..producers {
            self.input.text()?;
            for _ in 0..self.input.length()? {
                let _repetition = (self.input.text()?, id(self.input)?);
            }
        }
        let _counters = (self.input.length()?, self.input.length()?);
        if producers > 0 { self.emit(Item::Omitted("its idempotency ids (IDMP)")) } else { Ok(()) }
    }
}

fn field_count(packed: &mut Packed<'_>) -> Result<u64> {
    match packed.integer()?.cast_unsigned() {
        count @ ..=ENTRY_FIELDS_MAX => Ok(count),
        count => Err(Problem::Unsupported(format!(
            "an entry of a stream has {count} fields, and the limit is {ENTRY_FIELDS_MAX}"
        ))),
    }
}

fn id(input: &mut Input<'_>) -> Result<Id> {
    Ok(Id { ms: input.length()?, sequence: input.length()? })
}

fn raw_id(bytes: [u8; 16]) -> Id {
    let number = u128::from_be_bytes(bytes);
    Id { ms: (number >> 64) as u64, sequence: number as u64 }
}
