//! Row sets: how a large transaction locks its rows, from feature level 7.
//!
//! Beyond `LOCKED_ROWS` locks, a statement *gathers* its rows and goes on as if it had them. It
//! takes one lock for each table and mode, which lists them. Only too many for a list become a
//! range. If a row may have changed before that lock, the statement restarts with a newer snapshot.
//!
//! Invariant: no run ends well with gathered rows, unless the transaction has reached a limit.
//! The commit checks each row in any case.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::{LockMark, Span};
use sql_transactions::{LockMode, LockName, RowParts, RowSet, row_hash};

use super::{Claim, LockManager, Locker, TableMode};
use crate::catalog::temporary;
use crate::lazy::LazyMap;
use crate::limits::{LOCKED_ROWS, ROW_LOCK_RESTARTS};
use crate::locks::Strength;
use crate::outcome::{Fail, Result};
use crate::plan::RowLock;
use crate::step::Need;

/// Single locks that each further statement of a large transaction can take …
pub(super) const FEW_LOCKS: usize = 100;
/// … until the transaction has so many.
pub(super) const SINGLE_LOCKS_MAX: usize = 100_000;
/// A large statement takes a range once its transaction would list this multiple of `LOCKED_ROWS`.
const RANGE_FACTOR: usize = 25;
/// Rows that a transaction lists, and its sets. Smaller statements then lock no more: as ranges,
/// their scattered rows would block whole tables.
const LISTED_ROWS_MAX: usize = 400_000;
const SETS_MAX: usize = 4096;
/// A large statement that finds new rows in so many snapshots locks their whole table …
const WIDENING_RESTARTS: u32 = 8;
/// … and any statement goes on without them after so many.
const RESTARTS_MAX: u32 = 32;

/// Of one transaction.
#[derive(Default)]
pub(super) struct RowSets {
    names: Vec<(Bytes, RowLock)>,
    /// What these sets have.
    listed: LazyMap<u64, RowLock>,
    ranges: Vec<(Span, RowLock)>,
    /// Locks of new keys. They do not count as locks of rows.
    pub(super) new_keys: usize,
    /// The node has no room for another list.
    pub(super) is_full: bool,
}

#[derive(Default)]
pub(super) struct StatementSets {
    /// By storage and mode.
    gathered: LazyMap<([u8; 4], RowLock), Gathered>,
    /// Sets that it has to take next, also in another run.
    wanted: VecDeque<(Bytes, RowLock)>,
    single_locks_before: usize,
    /// Single locks of new keys that the transaction had before the statement.
    pub(super) new_keys_before: usize,
    has_asked: bool,
    /// The commit depends on the rows between those that it changes.
    needs_ranges: bool,
    /// Runs that have ended with more locks than the last one, and how many that had.
    restarts: u32,
    locks_at_restart: usize,
}

#[derive(Clone)]
struct Gathered {
    first: Bytes,
    last: Bytes,
    /// `None` for a range.
    hashes: Option<BTreeSet<u64>>,
    /// `None` if they are too many to look at each for a change.
    keys: Option<Vec<Bytes>>,
}

pub(super) fn many() -> usize {
    Threshold::ReservedRows.of(LOCKED_ROWS)
}

fn strength(mode: RowLock) -> Strength {
    if mode >= RowLock::NoKeyUpdate { Strength::Exclusive } else { Strength::Shared }
}

impl From<LockMode> for RowLock {
    fn from(mode: LockMode) -> RowLock {
        match mode {
            LockMode::WaitOnly | LockMode::Shared => RowLock::Share,
            LockMode::Exclusive => RowLock::NoKeyUpdate,
            LockMode::WithKeys => RowLock::Update,
        }
    }
}

impl Gathered {
    fn has(&self, row: &Bytes) -> bool {
        let is_listed = |hashes: &BTreeSet<u64>| hashes.contains(&row_hash(row));
        self.first <= row && self.last >= row && self.hashes.as_ref().is_none_or(is_listed)
    }

    fn name(&self, mode: RowLock) -> Bytes {
        let parts = match mode {
            RowLock::KeyShare => RowParts::Keys,
            RowLock::Share | RowLock::NoKeyUpdate => RowParts::Row,
            RowLock::Update => RowParts::Both,
        };
        let hashes: Vec<_> = self.hashes.iter().flatten().map(|hash| hash.to_be_bytes()).collect();
        LockName::Rows(RowSet { parts, first: &self.first, last: &self.last, hashes: &hashes })
            .key()
    }

    fn widen(&mut self, storage: [u8; 4]) {
        // No row has the bare number of a storage for its key.
        let first = Bytes::copy_from_slice(&storage);
        let last = u32::from_be_bytes(storage).saturating_add(1).to_be_bytes().to_vec().into();
        *self = Gathered { first: Span::key(&first).end, last, hashes: None, keys: None };
    }
}

impl RowSets {
    fn add(&mut self, name: Bytes, mode: RowLock) {
        let LockName::Rows(set) = LockName::of(&name) else { unreachable!("it names a set") };
        if set.hashes.is_empty() {
            let span = Span { start: name.slice_ref(set.first), ..Span::of_key(set.last.to_vec()) };
            self.ranges.push((span, mode));
        }
        for hash in set.hashes {
            let known = self.listed.entry(u64::from_be_bytes(*hash)).or_insert(mode);
            *known = mode.max(*known);
        }
        self.names.push((name, mode));
    }
}

impl StatementSets {
    /// For a statement whose transaction has so many single locks, and so many of new keys.
    pub(super) fn after(single_locks_before: usize, new_keys_before: usize) -> Self {
        Self { single_locks_before, new_keys_before, ..Self::default() }
    }

    pub(super) fn forget_gathered(&mut self) {
        self.gathered.clear();
    }
}

impl LockManager {
    /// A stronger mode excludes all that a weaker one does.
    pub(super) fn is_in_set(&self, row: &Bytes, mode: RowLock) -> bool {
        self.row_sets.ranges.iter().any(|(span, held)| *held >= mode && span.contains(row))
            || (!self.row_sets.listed.is_empty()
                && self.row_sets.listed.get(&row_hash(row)) >= Some(&mode))
            || self
                .statement
                .sets
                .gathered
                .iter()
                .any(|((_, own), rows)| *own >= mode && rows.has(row))
    }

    /// Returns whether the row completes a list that is large enough to be taken.
    fn gather_row(&mut self, row: &Bytes, mode: RowLock, keeps_keys: bool) -> bool {
        let storage = row.first_chunk().copied().unwrap_or_default();
        let rows =
            self.statement.sets.gathered.entry((storage, mode)).or_insert_with(|| Gathered {
                first: row.clone(),
                last: row.clone(),
                hashes: Some(BTreeSet::new()),
                keys: Some(Vec::new()),
            });
        if rows.first > row {
            rows.first = row.clone();
        } else if rows.last < row {
            rows.last = row.clone();
        }
        let Some(hashes) = &mut rows.hashes else { return false };
        hashes.insert(row_hash(row));
        rows.keys.take_if(|keys| keys.len() > many() && !keeps_keys);
        rows.keys.iter_mut().for_each(|keys| keys.push(row.clone()));
        let is_large = Threshold::ReservedRows.is_exceeded(hashes.len(), LOCKED_ROWS);
        let is_full = self.row_sets.is_full || self.row_sets.names.len() >= SETS_MAX;
        let is_listed = !is_full && !self.statement.sets.needs_ranges;
        if is_large
            && (!is_listed || self.row_sets.listed.len() + hashes.len() > RANGE_FACTOR * many())
        {
            (rows.hashes, rows.keys) = (None, None);
        }
        is_large && rows.keys.is_some()
    }

    /// The rows that are listed or about to be. `None` if the statement should list no more.
    pub(super) fn listed_rows(&self) -> Option<usize> {
        let StatementSets { gathered, needs_ranges, restarts, .. } = &self.statement.sets;
        let is_full = self.row_sets.is_full || self.row_sets.names.len() >= SETS_MAX;
        let gathered = gathered.values().flat_map(|rows| &rows.hashes).map(BTreeSet::len);
        (!is_full && !needs_ranges && *restarts <= 2 * ROW_LOCK_RESTARTS)
            .then(|| self.row_sets.listed.len() + gathered.sum::<usize>())
    }

    /// Has many rows locked as a range.
    pub(super) fn prefer_ranges(&mut self) {
        self.statement.sets.needs_ranges = true;
    }

    /// The host cannot keep this lock. Returns whether the statement can ask for a range instead.
    pub(super) fn note_no_room(&mut self, name: &Bytes) -> bool {
        let is_list = matches!(LockName::of(name), LockName::Rows(set) if !set.hashes.is_empty());
        if is_list {
            self.row_sets.is_full = true;
            self.statement.sets.wanted.clear();
        }
        is_list
    }

    /// Each row of a COPY can take as many single locks as a statement.
    pub(crate) fn allow_few_locks(&mut self) {
        self.statement.sets.single_locks_before = self.held.len();
    }

    /// How many locks of new keys the transaction has. A savepoint takes the count back.
    pub(in crate::context) fn new_keys(&self) -> usize {
        self.row_sets.new_keys
    }

    pub(in crate::context) fn set_new_keys(&mut self, count: usize) {
        self.row_sets.new_keys = count;
    }

    /// Must follow whatever frees locks.
    pub(super) fn forget_freed_sets(&mut self, freed: &[Bytes]) {
        let (sets, held) = (&mut self.row_sets, &self.held);
        let is_set = |key: &Bytes| matches!(LockName::of(key), LockName::Rows(_));
        if sets.names.is_empty() || !freed.iter().any(is_set) {
            return;
        }
        (sets.listed, sets.ranges) = Default::default();
        let kept = std::mem::take(&mut sets.names).into_iter();
        kept.filter(|(name, _)| held.contains(name)).for_each(|(name, mode)| sets.add(name, mode));
    }
}

impl Locker<'_> {
    /// Returns whether the row completes a list that is large enough to be taken. A run with
    /// effects keeps the keys of a list, so that only a change of one restarts it.
    pub(super) fn gather(&mut self, row: &Bytes, mode: RowLock) -> bool {
        self.locks.gather_row(row, mode, self.waiter.has_effects())
    }

    /// Whether the statement can lock so many more rows one by one.
    pub(super) fn has_room_for(&self, rows: usize) -> bool {
        let sets = &self.row_sets;
        let few = self.statement.sets.single_locks_before + FEW_LOCKS.min(many());
        let most = (many() + sets.new_keys).max(few).min(SINGLE_LOCKS_MAX);
        self.held.len() + self.statement.assumed.count() + rows <= most
    }

    /// Returns whether the row is in a set, or will be before the run ends. Otherwise it needs a
    /// lock of its own.
    pub(crate) fn lock_in_set(&mut self, row: &Bytes, mode: RowLock, waits: bool) -> Result<bool> {
        self.resume_row_sets()?;
        if self.is_in_set(row, mode) {
            return Ok(true);
        }
        let can_gather = waits && self.statement.assumed.are_allowed && !temporary::is_key(row);
        if !can_gather || self.has_room_for(1) || !self.has_row_sets() || self.is_single(row, mode)
        {
            return Ok(false);
        }
        // A request to the leader would have the statement restart for each list.
        if self.gather(row, mode) && !self.lacks_claim(row, strength(mode).into()) {
            self.lock_gathered_early()?;
        }
        Ok(true)
    }

    /// Whether the row has a lock of its own already, or is about to.
    pub(super) fn is_single(&self, row: &Bytes, mode: RowLock) -> bool {
        let is_known = |key: &Bytes| {
            self.held.contains(key)
                || self.statement.assumed.has(key)
                || self.claim_of(key) == Claim::Ours
        };
        is_known(row) || (mode == RowLock::KeyShare && is_known(&LockName::KeysOf(row).key()))
    }

    /// Whether others keep adding rows that the statement has to change.
    pub(super) fn chases_rows(&self) -> bool {
        self.statement.sets.restarts >= WIDENING_RESTARTS
    }

    /// Has the lock for this gathered row take its whole table.
    pub(super) fn widen_gathered(&mut self, row: &Bytes, mode: RowLock) {
        let storage = row.first_chunk().copied().unwrap_or_default();
        let rows = self.statement.sets.gathered.get_mut(&(storage, mode));
        rows.into_iter().for_each(|rows| rows.widen(storage));
    }

    /// For a statement that finds its rows while it writes. If they are too many for a list, it
    /// takes their table now, and not a range after all its work.
    pub(super) fn lock_table_ahead(&mut self, row: &Bytes, mode: RowLock) -> Result<()> {
        let storage = row.first_chunk().copied().unwrap_or_default();
        let rows = self.statement.sets.gathered.get(&(storage, mode));
        if rows.is_none_or(|rows| rows.hashes.is_some()) {
            return Ok(());
        }
        self.widen_gathered(row, mode);
        self.lock_gathered_early()
    }

    /// Comes before much work that a wait would waste. A plain statement that has restarted too
    /// often takes all further sets at its end.
    pub(super) fn lock_gathered_early(&mut self) -> Result<()> {
        let is_late = self.statement.sets.restarts >= ROW_LOCK_RESTARTS && !self.has_effects();
        if is_late && self.statement.assumed.are_allowed { Ok(()) } else { self.lock_gathered() }
    }

    pub(super) fn lock_gathered(&mut self) -> Result<()> {
        if self.statement.sets.gathered.is_empty() {
            return Ok(());
        }
        self.stop_guess()?;
        let mut taken = Vec::new();
        for ((storage, mode), rows) in std::mem::take(&mut *self.statement.sets.gathered) {
            if mode != RowLock::KeyShare {
                self.refuse_if_reader()?;
            }
            let is_own = self.has_table_alone(u32::from_be_bytes(storage));
            let sets = &self.row_sets;
            let is_full = sets.is_full
                || sets.listed.len() >= LISTED_ROWS_MAX
                || sets.names.len() >= SETS_MAX;
            if is_own {
                self.row_sets.ranges.push((Span::prefix(&storage), RowLock::Update));
            } else if self.statement.sets.restarts >= RESTARTS_MAX
                || (is_full && rows.hashes.is_some())
                || planted(Bug::RowSetsNotLocked)
            {
                self.transaction.dependencies.lacks_locks = true;
            } else {
                self.statement.sets.has_asked = true;
                self.statement.sets.wanted.push_back((rows.name(mode), mode));
                taken.push((rows.keys, mode));
            }
        }
        let needs_leader = |(name, mode): &(Bytes, RowLock)| {
            self.table.needs_leader(self.owner, name, strength(*mode).into())
        };
        let is_given_by_leader = self.statement.sets.wanted.iter().any(needs_leader);
        self.take_wanted_sets()?;
        if is_given_by_leader && self.has_effects() {
            self.catch_up()?;
        }
        taken.into_iter().try_for_each(|(keys, mode)| match keys {
            Some(keys) => {
                self.transaction.remote().inspect(|rows| rows.prefetch_keys(keys.iter().cloned()));
                keys.iter().try_for_each(|key| self.refuse_changed(key, mode))
            }
            None => self.begin_after_sets(),
        })
    }

    fn has_table_alone(&self, storage: u32) -> bool {
        self.catalog.stored_in(storage).is_some_and(|table| {
            self.locks.tables.created.contains(&table.oid)
                || self.holds_table(table.oid, TableMode::Exclusive)
        })
    }

    /// For a row of a set that this node has just given.
    fn refuse_changed(&mut self, row: &Bytes, mode: RowLock) -> Result<()> {
        let lock = match mode {
            RowLock::KeyShare => LockMark::KeysShared,
            RowLock::Share => LockMark::RowShared,
            RowLock::NoKeyUpdate | RowLock::Update => LockMark::RowExclusive,
        };
        self.pass_pledges(row, lock, true)?;
        let matters = mode != RowLock::KeyShare || self.is_read_committed();
        if matters && self.has_write_conflict(row)? {
            return Err(self.write_conflict(row));
        }
        self.statement.staleness.lacks_children |=
            mode == RowLock::Update && self.has_later_holder(&LockName::KeysOf(row).key());
        // Gathered rows may have been searched for before their lock.
        self.look_for_children();
        Ok(())
    }

    /// Takes the sets that an earlier run has waited for. It comes before rows are looked for, so
    /// that a wait does not repeat the search.
    pub(crate) fn resume_row_sets(&mut self) -> Result<()> {
        if self.statement.sets.wanted.is_empty() {
            return Ok(());
        }
        self.take_wanted_sets()?;
        self.begin_after_sets()
    }

    fn begin_after_sets(&mut self) -> Result<()> {
        if self.renew_unused_snapshot() { Err(Need::Snapshot.into()) } else { Ok(()) }
    }

    fn take_wanted_sets(&mut self) -> Result<()> {
        while let Some((name, mode)) = self.statement.sets.wanted.front().cloned() {
            let taken = self.lock_here(&name, strength(mode), true);
            if matches!(taken, Err(Fail::Error(_))) {
                self.statement.sets.wanted.clear();
            }
            taken?;
            self.statement.sets.wanted.pop_front();
            self.row_sets.add(name, mode);
        }
        Ok(())
    }

    /// The run has ended for a lock or a newer snapshot. Waits for the same lock count once.
    pub(super) fn count_set_restart(&mut self) {
        let (sets, locks) = (&mut self.locks.statement.sets, self.locks.held.len());
        let is_further = std::mem::replace(&mut sets.locks_at_restart, locks) != locks;
        sets.restarts += u32::from(is_further && sets.has_asked);
    }
}
