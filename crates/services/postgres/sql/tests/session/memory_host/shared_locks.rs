//! The locks of one node in memory, and those of the leader.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use sql::{Attempt, GivenLocks, Guard, LockAnswer, LockRequest, Locks, Owner, Strength};
use sql_rows::Timestamp;
use sql_transactions::{
    FreedLocks, GivenEnd, GrantTime, LockAsk, LockKeeper, LockMode, LockName, LockTable,
    OpenChanges, RecentHolders, Scope, WaitPolicy, Wakes, WantedLock, guard_key,
};

use super::{MemoryHost, Store};

/// Locks that all nodes know, and how many calls there were about them.
type Keeper = Arc<Mutex<(LockKeeper, u64)>>;

#[derive(Default)]
pub(super) struct SharedLocks {
    pub(super) table: Arc<Mutex<LockTable>>,
    /// The tables of the nodes that have asked the leader.
    pub(super) nodes: Arc<Mutex<Vec<Arc<Mutex<LockTable>>>>>,
    pub(super) store: Arc<Mutex<Store>>,
    pub(super) keeper: Option<Keeper>,
    /// As from feature level 6, for tables that other nodes use too: nothing is delegated.
    pub(super) asks_for_writes: bool,
    /// All locks are delegated to this node after all.
    pub(super) is_delegate: bool,
    /// As in a split table, only the locks whose names end with this byte are delegated.
    pub(super) delegated_ending: Mutex<Option<u8>>,
    pub(super) holders: Mutex<RecentHolders>,
    pub(super) catalogs: Arc<sql::SharedCatalogs>,
    pub(super) statements: Arc<sql::StatementCache>,
}

impl MemoryHost {
    /// This node gives the locks of the rows with this small number as their key.
    pub(crate) fn delegate_row(&self, id: u8) {
        *self.locks.delegated_ending.lock().unwrap() = Some(id);
    }

    /// The leader cannot tell when it gives locks, as while a transaction is prepared.
    pub(crate) fn hide_grant_times(&self) {
        self.locks.store.lock().unwrap().hides_grant_times = true;
    }
}

impl SharedLocks {
    fn open_changes(&self, held: impl Iterator<Item = Bytes>) -> OpenChanges {
        let mut nodes = self.nodes.lock().unwrap();
        if !nodes.iter().any(|table| Arc::ptr_eq(table, &self.table)) {
            nodes.push(self.table.clone());
        }
        let is_changed = |row: &Bytes| {
            nodes.iter().any(|table| table.lock().unwrap().changers(row).next().is_some())
        };
        held.filter(is_changed).collect()
    }

    /// Asks for locks that all nodes know, as the host's leader does.
    pub(super) fn ask(&self, session: u64, request: &LockRequest) -> LockAnswer {
        let mut keeper = self.keeper.as_ref().expect("no other session asks").lock().unwrap();
        keeper.1 += 1;
        let ask = LockAsk {
            wants_index: false,
            member: Default::default(),
            session,
            turn: keeper.1,
            delegates: self.asks_for_writes,
            wait_policy: request.wait_policy,
            enough: 0,
            seen: request.seen,
            waits: Vec::new(),
            locks: request.locks.clone(),
        };
        let changes = self.open_changes(keeper.0.held_rows(&ask).into_values().flatten());
        let locked = keeper.0.ask(&ask, (0, request.enough), &changes, &mut Wakes::new());
        let locked = locked.expect("calls come in their order");
        let store = self.store.lock().unwrap();
        let taken = |place: &usize| {
            let lock = &request.locks[*place];
            let row =
                if let LockName::KeysOf(row) = LockName::of(&lock.key) { row } else { &lock.key };
            let last = store.rows.get(row).and_then(|versions| versions.last());
            (lock.clone(), last.map_or(Timestamp(0), |(written, _)| *written))
        };
        let held = match locked.end {
            GivenEnd::Deadlock(_) => {
                let names = locked.taken.iter().flat_map(|place| request.locks[*place].names());
                let table = self.table.lock().unwrap();
                let keys = names.filter(|key| !table.has(session, key, false)).collect();
                keeper.1 += 1;
                let freed = FreedLocks { session, turn: keeper.1, keys };
                keeper.0.free(&freed, &mut Wakes::new());
                return LockAnswer::Deadlock;
            }
            GivenEnd::Held(place) => Some(request.locks[place as usize].key.clone()),
            GivenEnd::Whole => None,
        };
        let guard = Some(Guard { key: guard_key(Default::default()), value: None });
        let taken = locked.taken.iter().map(taken).collect();
        let has_waited = held.is_some() && request.wait_policy == WaitPolicy::Waits;
        let granted = match store.hides_grant_times {
            true => GrantTime::Unknown,
            false => GrantTime::At(Timestamp(store.clock)),
        };
        let examined = locked.examined;
        LockAnswer::Given(GivenLocks {
            taken,
            examined,
            held,
            has_waited,
            granted,
            guards: Vec::from_iter(guard),
        })
    }
}

impl Locks for SharedLocks {
    fn lock(&self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt {
        self.table.lock().unwrap().lock_in_turn(
            owner.0,
            key,
            strength == Strength::Exclusive,
            waits,
        )
    }

    fn await_change(&self, owner: Owner, row: &Bytes) -> Attempt {
        self.table.lock().unwrap().await_change(owner.0, row)
    }

    fn note_unchanged(&self, row: &Bytes) {
        self.table.lock().unwrap().note_unchanged(row);
    }

    fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool {
        let store = self.store.lock().unwrap();
        let last = store.rows.get(key).and_then(|versions| versions.last());
        store.prepared.contains(key) || last.is_some_and(|(written, _)| *written > seen)
    }

    fn note_commit(&self, locks: &mut dyn Iterator<Item = (&Bytes, Strength)>, at: Timestamp) {
        let holders = &mut self.holders.lock().unwrap();
        for (key, strength) in locks {
            holders.note(key, strength == Strength::Exclusive, at);
        }
    }

    fn last_conflicting_commit(&self, key: &Bytes, strength: Strength) -> Timestamp {
        self.holders.lock().unwrap().last_conflicting(key, strength == Strength::Exclusive)
    }

    fn unlock(&self, owner: Owner, keys: &[Bytes]) {
        self.table.lock().unwrap().unlock(owner.0, keys);
        if let Some(keeper) = &self.keeper {
            let mut keeper = keeper.lock().unwrap();
            keeper.1 += 1;
            let freed = FreedLocks { session: owner.0, turn: keeper.1, keys: keys.to_vec() };
            keeper.0.free(&freed, &mut Wakes::new());
        }
    }

    fn are_shared(&self) -> bool {
        self.keeper.is_some()
    }

    fn are_delegated(&self) -> bool {
        self.asks_for_writes
    }

    fn needs_leader(&self, owner: Owner, key: &Bytes, mode: LockMode) -> bool {
        let has = |name| self.table.lock().unwrap().has(owner.0, &name, mode.is_exclusive());
        let mut names = WantedLock { key: key.clone(), mode }.names();
        let is_delegated =
            self.is_delegate || key.last().copied() == *self.delegated_ending.lock().unwrap();
        self.asks_for_writes && !is_delegated && Scope::of(key).is_some() && !names.all(has)
    }

    fn lock_if_delegated(
        &self,
        owner: Owner,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Option<Attempt> {
        (!self.needs_leader(owner, key, strength.into()))
            .then(|| self.lock(owner, key, strength, waits))
    }
}
