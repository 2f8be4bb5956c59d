//! State: the keys of a database, as a command reads and changes them.
//!
//! Invariants: a database counts its keys and bytes; a key with a deadline has a record in the
//! order of deadlines; a structure that no key has any more is on the list of deleted ones.

use crate::arguments::check_name;
use crate::available::needs_one_order;
use crate::awaited::handovers::ReadyKeys;
use crate::budgets::{Budgets, sizes};
use crate::data_types::streams::groups::forget_groups;
use crate::data_types::strings::pieces::text_in;
use crate::failure::{Failure, Result, WRONG_TYPE, refuse};
use crate::limits::{DATABASES, SIZES_FEATURE_LEVEL};
use crate::notifications::changed_keys::ChangedKeys;
use crate::notifications::events::{Fate, Notices, Touched};
use crate::ranges::Scope;
use crate::records::Records;
use crate::scripts::ScriptRunner;
use crate::surroundings::Surroundings;
use crate::value::{
    Counting, DatabaseRecord, FIRST_NUMBER, KeyRecord, Kind, NEXT_STRUCTURE, Structure, Value, hash,
};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use std::ops::Range;
use store::StoreFailure;
use store::codec::get_u64;
use structures::Space;

pub(crate) struct State<'a> {
    pub(crate) records: Records<'a>,
    /// As clients choose it.
    pub(crate) index: u8,
    pub(crate) database: DatabaseRecord,
    /// The group's time, as it is logged: keys whose deadline it has passed are gone.
    pub(crate) time_ms: u64,
    /// The group's time now. A member that only reads estimates it.
    pub(crate) now_ms: u64,
    /// The date, as the client's member has it.
    pub(crate) wall_ms: u64,
    /// The number of this decision.
    pub(crate) stamp: u64,
    chance: u64,
    pub(crate) scripts: ScriptRunner,
    /// Scripts may use no database but the chosen one.
    pub(crate) is_confined: bool,
    /// Which events clients are told.
    pub(crate) notices: Notices,
    /// The leader, if it serves the clients of the Redis Cluster port.
    pub(crate) server: Option<NodeId>,
    /// What the current command has done with keys, if clients are told of any.
    pub(crate) touched: Vec<Touched>,
    /// What this program has changed, if clients keep copies of keys.
    pub(crate) changed: Option<ChangedKeys>,
    /// The database is available: members write elements again that are there, since another one
    /// may remove them at the same time.
    pub(crate) is_available: bool,
    /// What the call has added to a number. Scores have 10^17 parts.
    pub(crate) added: Option<i128>,
    /// In an available database: the names of the order that a range removal has left for its next
    /// step. The call then runs again.
    pub(crate) unremoved: Option<Range<Bytes>>,
    /// Keys that this program has found expired, and removed or replaced.
    pub(crate) expired: u64,
    /// The number of this program's first message.
    pub(crate) first_message: Option<u64>,
    /// In a group with ranges of slots. The times and the stamp above are then those of a range.
    pub(crate) scope: Option<Box<Scope>>,
    /// At the leader, while something limits the group's bytes.
    pub(crate) budgets: Option<&'a mut Budgets>,
    /// The current call has run a command that can add data.
    pub(crate) may_grow: bool,
    pub(crate) ready: ReadyKeys,
}

impl<'a> State<'a> {
    pub(crate) fn new(records: Records<'a>, (time_ms, wall_ms): (u64, u64), stamp: u64) -> Self {
        let database = DatabaseRecord::empty(0);
        let chance = stamp ^ wall_ms.rotate_left(32) ^ time_ms;
        State {
            records,
            index: 0,
            database,
            time_ms,
            now_ms: time_ms,
            wall_ms,
            stamp,
            chance,
            scripts: ScriptRunner::default(),
            is_confined: false,
            notices: Notices::default(),
            server: None,
            touched: Vec::new(),
            changed: None,
            is_available: false,
            added: None,
            unremoved: None,
            expired: 0,
            first_message: None,
            scope: None,
            budgets: None,
            may_grow: false,
            ready: ReadyKeys::default(),
        }
    }

    /// As a member reads that has this much more to go by than the records.
    pub(crate) fn beside(mut self, surroundings: &Surroundings<'_>) -> Self {
        self.now_ms += surroundings.since_applied_ms;
        self.chance ^= surroundings.seed;
        self
    }

    /// Chooses the database of the next call.
    pub(crate) fn select(&mut self, index: u8) -> Result<()> {
        if index >= DATABASES {
            return refuse("ERR DB index is out of range");
        }
        let database = self.database_at(index)?;
        if database.number == DatabaseRecord::ELSEWHERE {
            return refuse(needs_one_order("this", index));
        }
        (self.index, self.database) = (index, database);
        Ok(())
    }

    /// The same for a call that uses no key, so that the database may be an available one.
    pub(crate) fn select_without_keys(&mut self, index: u8) -> Result<()> {
        if index >= DATABASES {
            return refuse("ERR DB index is out of range");
        }
        (self.index, self.database) = (index, self.database_at(index)?);
        Ok(())
    }

    pub(crate) fn database_at(&self, index: u8) -> Result<DatabaseRecord> {
        let database = match &self.scope {
            None => self.records.database(index),
            Some(scope) => scope.database(self, index),
        };
        database.map(|database| self.counted_if_empty(database))
    }

    /// A database without keys needs no backfill.
    pub(crate) fn counted_if_empty(&self, mut database: DatabaseRecord) -> DatabaseRecord {
        if database.counting == Counting::NotBegun
            && database.keys == 0
            && !self.is_available
            && self.records.reader.feature_level() >= SIZES_FEATURE_LEVEL
        {
            database.counting = Counting::Done;
        }
        database
    }

    /// Gives the current database another record.
    pub(crate) fn put_database(&mut self, database: DatabaseRecord) {
        self.database = database;
        match self.scope {
            None => self.records.put_database(self.index, database),
            Some(_) => self.put_range_database(database),
        }
    }

    pub(crate) fn corrupt(&self, record: &'static str) -> StoreFailure {
        self.records.reader.corrupt(record)
    }

    /// The next number of a counter: `NEXT_STRUCTURE` or `NEXT_DATABASE`. A range counts its
    /// structures itself, since their numbers move with it.
    pub(crate) fn new_number(&mut self, counter: &'static [u8]) -> Result<u64> {
        let of_range = self.scope.as_deref().and_then(Scope::counter);
        match of_range.filter(|_| counter == NEXT_STRUCTURE) {
            Some(counter) => self.count_up(&counter),
            None => self.count_up(counter),
        }
    }

    pub(crate) fn count_up(&mut self, counter: &[u8]) -> Result<u64> {
        let next = self.counter(counter)?;
        self.put_counter(counter, next + 1);
        Ok(next)
    }

    pub(crate) fn counter(&self, name: &[u8]) -> Result<u64> {
        let Some(mut next) = self.records.get(name)? else { return Ok(FIRST_NUMBER) };
        get_u64(&mut next).map_err(|_| self.broken("the next number"))
    }

    pub(crate) fn put_counter(&mut self, name: &[u8], number: u64) {
        let name = self.records.join(name, &[]);
        self.records.put(name, self.records.join(&number.to_be_bytes(), &[]));
    }

    /// A random number below `bound`.
    pub(crate) fn random(&mut self, bound: u64) -> u64 {
        self.chance = self.chance.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.chance ^ self.chance >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % bound.max(1)
    }

    fn note(&mut self, key: &[u8], fate: Fate) {
        self.expired += u64::from(matches!(fate, Fate::Expired));
        if self.notices.is_any() || self.changed.is_some() {
            let (database, key) = (self.index, Bytes::copy_from_slice(key));
            self.touched.push(Touched { database, key, fate });
        }
    }

    /// Tells clients of an event that no change of the key's record stands for.
    pub(crate) fn tell(&mut self, event: &'static str, key: &[u8]) {
        self.note(key, Fate::Named(event));
    }

    /// The record of a key, also if the key has expired.
    pub(crate) fn stored(&self, key: &[u8]) -> Result<Option<KeyRecord>> {
        if let Some(scope) = &self.scope {
            scope.check_key(key)?;
        }
        let record = self.records.key(self.database.number, key)?;
        let record = record.map(KeyRecord::decode).transpose();
        Ok(record.map_err(|_| self.corrupt("a key"))?)
    }

    pub(crate) fn is_over(&self, record: &KeyRecord) -> bool {
        record.deadline_ms.is_some_and(|deadline| deadline <= self.time_ms)
    }

    pub(crate) fn find(&self, key: &[u8]) -> Result<Option<KeyRecord>> {
        Ok(self.stored(key)?.filter(|record| !self.is_over(record)))
    }

    pub(crate) fn string(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let Some(record) = self.find(key)? else { return Ok(None) };
        text_in(self, record.value)?.map_or_else(|| refuse(WRONG_TYPE), |text| Ok(Some(text)))
    }

    /// The structure of a key, which must be of this kind.
    pub(crate) fn structure(&self, key: &[u8], kind: Kind) -> Result<Option<Structure>> {
        match self.find(key)?.map(|record| record.value) {
            None => Ok(None),
            Some(Value::Structure(structure)) if structure.kind == kind => Ok(Some(structure)),
            Some(_) => refuse(WRONG_TYPE),
        }
    }

    /// The structure of a key, or a new one without elements.
    pub(crate) fn structure_or_new(&mut self, key: &[u8], kind: Kind) -> Result<Structure> {
        if let Some(structure) = self.structure(key, kind)? {
            return Ok(structure);
        }
        Ok(Structure::new(kind, self.new_number(NEXT_STRUCTURE)?))
    }

    /// Gives a key this value. The deadline stays.
    pub(crate) fn put_value(&mut self, key: &[u8], value: Value) -> Result<()> {
        let deadline_ms = self.find(key)?.and_then(|record| record.deadline_ms);
        self.put(key, value, deadline_ms)
    }

    /// Gives a key a changed structure, or deletes the key if no element is left.
    pub(crate) fn put_structure(&mut self, key: &[u8], structure: Structure) -> Result<()> {
        if structure.length == 0 {
            self.remove(key)?;
            return Ok(());
        }
        self.put_value(key, Value::Structure(structure))
    }

    pub(crate) fn put(&mut self, key: &[u8], value: Value, deadline_ms: Option<u64>) -> Result<()> {
        check_name(key)?;
        let old = self.stored(key)?;
        let old_deadline = old.as_ref().and_then(|old| old.deadline_ms);
        let mut database = self.database;
        database.keys += u64::from(old.is_none());
        database.count_deadline(old_deadline, deadline_ms);
        database.bytes =
            sizes::with_key(self, key, old.as_ref().map(|old| &old.value), Some(&value))?;
        if database != self.database {
            self.put_database(database);
        }
        let is_over = old.as_ref().is_some_and(|old| self.is_over(old));
        if is_over {
            self.note(key, Fate::Expired);
        }
        self.note(key, if is_over || old.is_none() { Fate::Created } else { Fate::Changed });
        self.note_if_ready(key, old.as_ref(), &value)?;
        if old_deadline != deadline_ms {
            self.move_deadline(key, old_deadline, deadline_ms);
        }
        let kept = if let Value::Structure(kept) = &value { Some(kept.number) } else { None };
        self.delete_structure_of(old, kept)?;
        let record = KeyRecord { deadline_ms, stamp: self.stamp, value };
        let record = record.encode_by(|head, tail| self.records.join(head, tail));
        self.records.put(self.records.key_name(self.database.number, key), record);
        Ok(())
    }

    /// Deletes a key. Returns whether it was there.
    pub(crate) fn remove(&mut self, key: &[u8]) -> Result<bool> {
        Ok(self.take(key, false)?.is_some())
    }

    /// Deletes a key if this is its deadline.
    pub(crate) fn expire(&mut self, key: &[u8], deadline_ms: u64) -> Result<()> {
        if self.stored(key)?.is_some_and(|record| record.deadline_ms == Some(deadline_ms)) {
            self.take(key, false)?;
        }
        Ok(())
    }

    /// Removes a key, and returns its record if it was there. `keeps`: its structure goes on under
    /// another key.
    pub(crate) fn take(&mut self, key: &[u8], keeps: bool) -> Result<Option<KeyRecord>> {
        let Some(old) = self.stored(key)? else { return Ok(None) };
        let is_over = self.is_over(&old);
        let mut database = self.database;
        database.keys = database.keys.saturating_sub(1);
        database.count_deadline(old.deadline_ms, None);
        database.bytes = sizes::with_key(self, key, Some(&old.value), None)?;
        self.put_database(database);
        self.move_deadline(key, old.deadline_ms, None);
        self.records.delete(self.records.key_name(self.database.number, key));
        let kept = match &old.value {
            Value::Structure(structure) if keeps && !is_over => Some(structure.number),
            _ => None,
        };
        self.delete_structure_of(Some(old.clone()), kept)?;
        self.note(key, if is_over { Fate::Expired } else { Fate::Removed });
        Ok((!is_over).then_some(old))
    }

    fn delete_structure_of(&mut self, old: Option<KeyRecord>, kept: Option<u64>) -> Result<()> {
        let Some(Value::Structure(structure)) = old.map(|old| old.value) else { return Ok(()) };
        if kept != Some(structure.number) {
            if structure.kind == Kind::Stream {
                forget_groups(self, &structure)?;
            }
            let name = self.within(Space::Deleted, &structure).freeze();
            self.records.put(name, Bytes::new());
        }
        Ok(())
    }

    fn move_deadline(&mut self, key: &[u8], from: Option<u64>, to: Option<u64>) {
        if let Some(from) = from {
            self.records.delete(self.deadline_name(from, key));
        }
        if let Some(to) = to {
            let date = self.wall_ms + to.saturating_sub(self.time_ms);
            self.records
                .put(self.deadline_name(to, key), Bytes::copy_from_slice(&date.to_be_bytes()));
        }
    }

    /// The date of a key's deadline, as the client named it or as it was when the deadline was set.
    /// `None` if a member without dates has set it.
    pub(crate) fn date_of(&self, key: &[u8], deadline_ms: u64) -> Result<Option<Bytes>> {
        let date = self.records.get(&self.deadline_name(deadline_ms, key))?;
        Ok(date.filter(|date| date.len() == size_of::<u64>()))
    }

    /// Gives the deadline of a key the date that it has under another name.
    pub(crate) fn put_date(&mut self, key: &[u8], deadline_ms: u64, date: Bytes) {
        self.records.put(self.deadline_name(deadline_ms, key), date);
    }

    /// The name of a deadline's record in the current database.
    pub(crate) fn deadline_name(&self, deadline_ms: u64, key: &[u8]) -> Bytes {
        match self.scope {
            None => deadline_name(deadline_ms, self.database.number, key),
            Some(_) => range_deadline_name(deadline_ms, self.database.number, key),
        }
    }

    /// The start of the names of a structure's records in a space.
    pub(crate) fn within(&self, space: Space, structure: &Structure) -> BytesMut {
        let mut name = BytesMut::with_capacity(64);
        name.put_u8(space as u8);
        name.put_u32(self.database.number);
        name.put_u64(structure.number);
        name
    }

    /// The name of an element that has a name: a field or a member.
    pub(crate) fn element(&self, structure: &Structure, element: &[u8]) -> Bytes {
        let mut name = self.within(Space::Elements, structure);
        name.put_u32(hash(element));
        name.put_slice(element);
        name.freeze()
    }

    pub(crate) fn broken(&self, record: &'static str) -> Failure {
        self.corrupt(record).into()
    }
}

/// The name of a deadline's record: the earliest first.
pub(crate) fn deadline_name(deadline_ms: u64, database: u32, key: &[u8]) -> Bytes {
    let mut name = BytesMut::with_capacity(13 + key.len());
    name.put_u8(Space::Deadlines as u8);
    name.put_u64(deadline_ms);
    name.put_u32(database);
    name.put_slice(key);
    name.freeze()
}

/// What the names of a range's deadlines have in common.
pub(crate) const RANGE_DEADLINES_PREFIX: usize = 13;

/// The same in a range, whose deadlines are the order of a structure with the unused number 0.
pub(crate) fn range_deadline_name(deadline_ms: u64, database: u32, key: &[u8]) -> Bytes {
    let mut name = BytesMut::with_capacity(RANGE_DEADLINES_PREFIX + 8 + key.len());
    name.put_u8(Space::Order as u8);
    name.put_u32(database);
    name.put_u64(0);
    name.put_u64(deadline_ms);
    name.put_slice(key);
    name.freeze()
}
