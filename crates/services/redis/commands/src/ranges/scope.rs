//! Scope: the range that a call runs in. It stands in for the database that a client would choose.

use super::record::{RangeRecord, counter_name, database_name, record_name};
use super::{CROSS_SLOT, range_of, slot};
use crate::command::{Command, Merging};
use crate::failure::{Result, refuse};
use crate::state::State;
use crate::value::DatabaseRecord;
use bytes::Bytes;
use std::collections::BTreeMap;

pub(crate) struct Scope {
    pub(super) group_ms: u64,
    /// What a member that only reads adds to the logged time.
    estimated_ms: u64,
    pub(super) decision: u64,
    reach: Reach,
    /// The ranges that this program has used, with the numbers that their databases had before.
    pub(super) entered: BTreeMap<u8, u32>,
}

/// The keys that a call may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    Nothing,
    Slot(u16),
    Range(u8),
}

const NO_SLOT: &str = "CROSSSLOT A script that names no key in KEYS can use none";
const ONE_DATABASE: &str = "ERR SELECT is not allowed in cluster mode";

impl Scope {
    fn range(&self) -> Option<u8> {
        match self.reach {
            Reach::Nothing => None,
            Reach::Slot(slot) => Some(range_of(slot)),
            Reach::Range(range) => Some(range),
        }
    }

    /// A call that used a second slot would break once the two are in different groups.
    pub(crate) fn check_key(&self, key: &[u8]) -> Result<()> {
        match self.reach {
            Reach::Nothing => refuse(NO_SLOT),
            Reach::Slot(own) if slot(key) != own => refuse(CROSS_SLOT),
            Reach::Slot(_) | Reach::Range(_) => Ok(()),
        }
    }

    /// Whether a script may call this. Commands on a whole database see only the script's range.
    pub(crate) fn check_script(&self, command: &Command, call: &[Bytes]) -> Result<()> {
        match command.name {
            _ if command.spans_databases(call) => refuse(ONE_DATABASE),
            "flushdb" => refuse("ERR FLUSHDB is not allowed from script in cluster mode"),
            _ if self.reach == Reach::Nothing && command.merging != Merging::Apart => {
                refuse(NO_SLOT)
            }
            _ => Ok(()),
        }
    }

    /// The name of the counter for new structures.
    pub(crate) fn counter(&self) -> Option<[u8; 3]> {
        self.range().map(counter_name)
    }

    pub(crate) fn database(&self, state: &State<'_>, index: u8) -> Result<DatabaseRecord> {
        match self.range() {
            _ if index > 0 => refuse(ONE_DATABASE),
            Some(range) => state.database_of(range),
            None => Ok(DatabaseRecord::empty(0)),
        }
    }
}

impl State<'_> {
    /// Makes this the state of a group with ranges.
    pub(crate) fn begin_scope(&mut self) {
        self.scope = Some(Box::new(Scope {
            group_ms: self.time_ms,
            estimated_ms: self.now_ms - self.time_ms,
            decision: self.stamp,
            reach: Reach::Nothing,
            entered: BTreeMap::new(),
        }));
    }

    pub(super) fn scope(&mut self) -> &mut Scope {
        self.scope.as_mut().expect("work on ranges begins with a scope")
    }

    /// The next call uses the keys, the clock and the stamps of this range.
    pub(super) fn enter(&mut self, reach: Reach, record: &RangeRecord) -> Result<()> {
        let scope = self.scope();
        scope.reach = reach;
        let (time_ms, stamp) = (record.clock_ms(scope.group_ms), record.stamp(scope.decision));
        let (now_ms, range) = (time_ms + scope.estimated_ms, scope.range());
        (self.time_ms, self.now_ms, self.stamp) = (time_ms, now_ms, stamp);
        self.select(0)?;
        if let Some(range) = range {
            let number = self.database.number;
            self.scope().entered.entry(range).or_insert(number);
        }
        Ok(())
    }

    /// For the leader's own work on any key of a range that it serves.
    pub(crate) fn enter_range(&mut self, range: u8) -> Result<()> {
        self.enter(Reach::Range(range), &self.range(range)?)
    }

    pub(crate) fn served_databases(&self) -> Result<BTreeMap<u8, DatabaseRecord>> {
        let mut served = BTreeMap::new();
        for range in 0..=u8::MAX {
            if self.range(range)?.is_served() {
                served.insert(range, self.database_of(range)?);
            }
        }
        Ok(served)
    }

    pub(super) fn range(&self, range: u8) -> Result<RangeRecord> {
        let record = RangeRecord::decode(self.records.get(&record_name(range))?);
        record.map_err(|_| self.broken("a range"))
    }

    pub(super) fn put_range(&mut self, range: u8, record: &RangeRecord) {
        self.records.put(Bytes::copy_from_slice(&record_name(range)), record.encode());
    }

    /// The database of a range of which the group has a copy.
    pub(super) fn database_of(&self, range: u8) -> Result<DatabaseRecord> {
        let record = self.records.get(&database_name(range))?;
        let database = record.and_then(|record| DatabaseRecord::decode(0, Some(record)).ok());
        database.ok_or_else(|| self.broken("the database of a range"))
    }

    pub(super) fn put_database_of(&mut self, range: u8, database: DatabaseRecord) {
        let name = self.records.join(&database_name(range), &[]);
        self.records.put(name, database.encode_by(|record| self.records.join(record, &[])));
    }

    /// Gives the database of the current range another record.
    pub(crate) fn put_range_database(&mut self, database: DatabaseRecord) {
        let range = self.scope().range().expect("a call without a range reaches no key");
        self.put_database_of(range, database);
    }
}
