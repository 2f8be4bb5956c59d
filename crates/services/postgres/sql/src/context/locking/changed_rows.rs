//! Changed rows: how a statement keeps other writers away from the existing rows that it changes.
//!
//! Up to `LOCKED_ROWS` rows are locked one by one, and more as a set (`row_sets`).
//!
//! Below feature level 7, the statement instead takes the leader's lock of their table, has the
//! span from the first row to the last reserved, and restarts. Commits that meet the span then
//! wait for that lock. Nothing depends on the reservation: the commit checks each row, and would be
//! refused again and again without it.

use std::collections::BTreeMap;

use bytes::Bytes;
use mutants::Threshold;
use sql_rows::Span;
use sql_transactions::{Check, LockMode, WaitPolicy};
use sql_types::error::state;

use super::Locker;
use crate::catalog::temporary;
use crate::limits::{LOCKED_ROWS, TABLE_LOCK_RESTARTS};
use crate::outcome::{Fail, Result};
use crate::step::Need;

/// A statement with more rows takes a set of its own, before it writes.
const SHARING_ROWS: usize = 100;

/// The keys of such rows, but for those that are reserved or in a set already.
pub(crate) struct ChangedRows {
    mode: LockMode,
    uses_sets: bool,
    /// The keys were too many, and go to a set.
    is_gathered: bool,
    /// Triggers or functions run before the rows are deleted, so their keys are locked at once.
    locks_keys_early: bool,
    count: usize,
    /// Those that `spans` do not cover yet.
    keys: Vec<Bytes>,
    /// By storage.
    spans: BTreeMap<[u8; 4], Span>,
}

impl ChangedRows {
    pub(crate) fn new(mode: LockMode, locker: &Locker<'_>) -> Self {
        let (uses_sets, keys, spans) = (locker.has_row_sets(), Vec::new(), BTreeMap::new());
        Self { mode, uses_sets, is_gathered: false, locks_keys_early: false, count: 0, keys, spans }
    }

    /// For a statement that runs code of users before it changes the rows.
    pub(crate) fn before_code(self) -> Self {
        Self { locks_keys_early: self.mode == LockMode::WithKeys, ..self }
    }

    pub(crate) fn add(&mut self, key: &Bytes, locker: &mut Locker<'_>) {
        if self.uses_sets {
            self.count += 1;
            if !temporary::is_key(key) && !locker.is_in_set(key, self.mode.into()) {
                self.keys.push(key.clone());
            }
            if self.is_gathered || Threshold::ReservedRows.is_exceeded(self.keys.len(), LOCKED_ROWS)
            {
                self.gather(locker);
            }
            return;
        }
        if locker.tables.reserved.values().any(|span| span.contains(key)) {
            return;
        }
        self.count += 1;
        self.keys.push(key.clone());
        if self.keys.len() > LOCKED_ROWS {
            self.cover_keys();
        }
    }

    /// Whether a statement with so many rows has found new ones too often.
    fn is_chasing(&self, locker: &Locker<'_>) -> bool {
        locker.chases_rows() && self.count > Threshold::ReservedRows.of(LOCKED_ROWS)
    }

    fn gather(&mut self, locker: &mut Locker<'_>) {
        let (mode, is_chasing) = (self.mode.into(), self.is_chasing(locker));
        self.is_gathered = true;
        if locker.transaction.look() == Check::AtCommit
            && self.count > Threshold::ReservedRows.of(LOCKED_ROWS)
        {
            locker.prefer_ranges();
        }
        for key in self.keys.drain(..) {
            locker.gather(&key, mode);
            if is_chasing {
                locker.widen_gathered(&key, mode);
            }
        }
    }

    fn cover_keys(&mut self) {
        self.keys.sort_unstable();
        for keys in self.keys.chunk_by(|one, next| one.first_chunk::<4>() == next.first_chunk()) {
            let Some(storage) = keys[0].first_chunk() else { continue };
            let span = Span { start: keys[0].clone(), ..Span::key(&keys[keys.len() - 1]) };
            widen(self.spans.entry(*storage).or_insert_with(|| span.clone()), span);
        }
        self.keys.clear();
    }
}

fn widen(span: &mut Span, other: Span) {
    *span =
        Span { start: other.start.min(span.start.clone()), end: other.end.max(span.end.clone()) };
}

impl Locker<'_> {
    /// Locks or reserves rows that the statement is about to change.
    pub(crate) fn lock_changed(&mut self, mut rows: ChangedRows) -> Result<()> {
        let mode = rows.mode;
        if !rows.uses_sets {
            let keys = self.reserve_if_many(rows)?;
            return self.lock_all(&keys, mode);
        }
        self.resume_row_sets()?;
        let fits = self.has_room_for(rows.keys.len())
            || rows.keys.iter().all(|key| self.is_single(key, mode.into()));
        if fits && !rows.is_gathered && !rows.is_chasing(self) {
            self.lock_all(&rows.keys, mode)?;
            let mut deleted = rows.keys.iter().filter(|_| rows.locks_keys_early);
            return deleted.try_for_each(|row| self.lock_key_of_locked(row));
        }
        // The rows that foreign keys change in small rounds share their sets.
        if rows.count <= Threshold::ReservedRows.of(SHARING_ROWS) {
            return self.lock_all(&rows.keys, mode);
        }
        rows.gather(self);
        self.lock_gathered_early()
    }

    /// For a statement that finds its rows while it writes. Once they are too many, it takes their
    /// tables as a whole, since it does not know the rest.
    pub(crate) fn lock_next(&mut self, rows: &mut ChangedRows, key: &Bytes) -> Result<()> {
        if !rows.uses_sets {
            rows.add(key, self);
        }
        if rows.count > Threshold::ReservedRows.of(LOCKED_ROWS) {
            rows.cover_keys();
            rows.spans.iter_mut().for_each(|(storage, span)| *span = Span::prefix(storage));
            let next = ChangedRows::new(rows.mode, self);
            self.reserve_if_many(std::mem::replace(rows, next))?;
        }
        self.lock_all(std::slice::from_ref(key), rows.mode)?;
        self.lock_table_ahead(key, rows.mode.into())
    }

    /// Has the statement restart if it gets a reservation. Returns the keys if they are few.
    fn reserve_if_many(&mut self, mut rows: ChangedRows) -> Result<Vec<Bytes>> {
        if !Threshold::ReservedRows.is_exceeded(rows.count, LOCKED_ROWS) {
            return Ok(rows.keys);
        }
        let restarts = self.statement.tables.restarts;
        if restarts >= TABLE_LOCK_RESTARTS
            || !self.can_restart()
            || !self.transaction.current()?.may_stage()
        {
            return Ok(Vec::new());
        }
        rows.cover_keys();
        let (locks, wanted) = (&self.locks.tables, &mut self.locks.statement.tables.wanted);
        let stored_in = |storage: &[u8; 4]| self.catalog.stored_in(u32::from_be_bytes(*storage));
        for table in rows.spans.keys().filter_map(stored_in).collect::<Vec<_>>() {
            let storage = table.storage.to_be_bytes();
            let Some(span) = rows.spans.remove(&storage) else { continue };
            if !locks.is_own(table.oid) && !table.is_temporary() {
                // A statement that changes a table piece by piece would restart for each piece.
                let is_again = restarts > 1 && locks.reserved.contains_key(&table.oid);
                wanted.insert(table.oid, if is_again { Span::prefix(&storage) } else { span });
            }
        }
        self.reserve_wanted().map(|()| Vec::new())
    }

    /// Goes on with the reservation that an earlier attempt has asked for. It comes before rows are
    /// looked for, so that a wait does not repeat the search.
    pub(crate) fn reserve_wanted(&mut self) -> Result<()> {
        self.resume_row_sets()?;
        if self.statement.tables.wanted.is_empty() {
            return Ok(());
        }
        self.refuse_if_reader()?;
        let tables = self.statement.tables.wanted.keys();
        let keys: Vec<Bytes> = tables.map(|table| self.leader_lock(*table)).collect();
        match self.claim_all(&keys, LockMode::Exclusive, WaitPolicy::Waits, usize::MAX) {
            // The holder waits for this transaction, so it goes without.
            Err(Fail::Error(error)) if error.code == state::DEADLOCK_DETECTED => {
                self.statement.tables.wanted.clear();
                self.statement.tables.restarts = TABLE_LOCK_RESTARTS;
                return Ok(());
            }
            claimed => claimed?,
        }
        for key in keys {
            self.hold(&key);
            self.hold_to_the_end(key);
        }
        let locks = &mut self.locks.tables;
        for (table, span) in std::mem::take(&mut *self.locks.statement.tables.wanted) {
            widen(locks.reserved.entry(table).or_insert_with(|| span.clone()), span);
        }
        let spans = locks.spans();
        self.statement.tables.restarts += 1;
        self.renew_unused_snapshot();
        Err(Need::Reserve(spans).into())
    }
}
