//! Held locks: those that end with the transaction, or with a savepoint or a failed block.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::is_advisory;

use super::LockManager;
use super::marks::HeldLock;
use crate::locks::{GrantTime, Strength};
use crate::outcome::{Fail, Result};

#[derive(Default)]
pub(super) struct HeldLocks {
    by_name: BTreeMap<Bytes, Held>,
    /// How many savepoints and blocks with exception handlers are open.
    depth: usize,
    /// Locks that were taken within these, the innermost last. Some are free again.
    nested: Vec<(usize, Bytes)>,
    /// Those of a transaction that is replayed. They stay until the replay ends.
    kept: BTreeSet<Bytes>,
}

struct Held {
    /// The depth at which it was taken.
    depth: usize,
    /// The statement that took it; 0 if it stays whatever that one does.
    statement: u64,
    /// As the table of this node has it. `None` if only the leader has it.
    strength: Option<Strength>,
    /// For the lock of a new unique value: when no row had it.
    free_at: Option<Timestamp>,
    /// When it got its strength.
    since: GrantTime,
}

impl HeldLocks {
    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub(super) fn contains(&self, key: &Bytes) -> bool {
        self.by_name.contains_key(key)
    }

    /// No row had the unique value of this lock at that time.
    pub(super) fn note_free(&mut self, key: &Bytes, at: Timestamp) {
        self.by_name.get_mut(key).into_iter().for_each(|held| held.free_at = Some(at));
    }

    /// The locks of rows that exist. The lock of a new key has no row that others could share.
    pub(super) fn of_rows(&self) -> impl Iterator<Item = HeldLock<'_>> + Clone {
        let held = self.by_name.iter().filter(|(_, held)| held.free_at.is_none());
        held.filter_map(|(name, held)| {
            Some(HeldLock {
                name,
                strength: held.strength?,
                since: held.since,
                statement: held.statement,
            })
        })
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Bytes> {
        self.by_name.keys()
    }

    pub(super) fn since_mut(&mut self, key: &Bytes) -> Option<&mut GrantTime> {
        self.by_name.get_mut(key).map(|held| &mut held.since)
    }

    /// Those that were taken at this depth or a greater one.
    fn take_nested(&mut self, depth: usize) -> Vec<Bytes> {
        let outer = self.nested.partition_point(|(own, _)| *own < depth);
        self.nested.drain(outer..).map(|(_, key)| key).collect()
    }

    fn remove_nested(&mut self, depth: usize) -> Vec<Bytes> {
        let mut keys = self.take_nested(depth);
        keys.retain(|key| {
            self.by_name.get(key).is_some_and(|held| held.depth >= depth)
                && self.by_name.remove(key).is_some()
        });
        keys
    }
}

impl LockManager {
    /// The session has this lock until its transaction ends.
    pub(crate) fn hold(&mut self, key: &Bytes) {
        self.hold_with(key, None, GrantTime::default());
    }

    /// Returns whether the transaction has not had the lock so strongly before.
    pub(super) fn hold_with(
        &mut self,
        key: &Bytes,
        strength: Option<Strength>,
        since: GrantTime,
    ) -> bool {
        self.statement.claims.note_used(key);
        let HeldLocks { by_name, depth, nested, .. } = &mut self.held;
        let (depth, statement) = (*depth, self.statement.number);
        let held = by_name.entry(key.clone()).or_insert_with(|| {
            nested.extend((depth > 0).then(|| (depth, key.clone())));
            Held { depth, statement, strength: None, free_at: None, since }
        });
        let is_stronger = held.strength < strength;
        if is_stronger {
            (held.strength, held.since) = (strength, since);
        }
        is_stronger
    }

    /// As [`Self::hold`], also past ROLLBACK TO.
    pub(super) fn hold_to_the_end(&mut self, key: Bytes) {
        let since = GrantTime::default();
        let held = Held { depth: 0, statement: 0, strength: None, free_at: None, since };
        self.held.by_name.insert(key, held);
    }

    /// Whether the transaction has this lock of a row, at least as strongly.
    pub(super) fn holds(&self, key: &Bytes, strength: Strength) -> bool {
        self.held.by_name.get(key).is_some_and(|held| held.strength >= Some(strength))
    }

    pub(in crate::context) fn is_held(&self, key: &Bytes) -> bool {
        self.held.contains(key)
    }

    pub(in crate::context) fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// The names of advisory locks come first.
    pub(crate) fn holds_advisory(&self) -> bool {
        self.held.by_name.keys().next().is_some_and(|key| is_advisory(key))
    }

    /// `None` without this lock. Otherwise when no row had its unique value, if that was new.
    pub(in crate::context) fn free_at(&self, key: &Bytes) -> Option<Option<Timestamp>> {
        self.held.by_name.get(key).map(|held| held.free_at)
    }

    /// Must come before a committed transaction frees its locks.
    pub(crate) fn note_commit(&self, at: Timestamp) {
        let at_leader =
            |key| if self.has_claimed_alone(key) { Strength::Exclusive } else { Strength::Shared };
        let held = self.held.by_name.iter();
        let mut locks =
            held.map(|(key, held)| (key, held.strength.unwrap_or_else(|| at_leader(key))));
        self.table.note_commit(&mut locks, at);
    }

    /// Frees some of the locks that the running statement has taken. It may ask for them again.
    pub(super) fn free_new_locks(&mut self, is_meant: impl Fn(&Bytes) -> bool) {
        let statement = self.statement.number;
        let is_new = |key: &Bytes, held: &mut Held| held.statement == statement && is_meant(key);
        let new: Vec<Bytes> = self.held.by_name.extract_if(.., is_new).map(|it| it.0).collect();
        if !new.is_empty() {
            self.unlock(&new);
        }
    }

    /// The same for those with these names.
    pub(super) fn free_if_new<'a>(&mut self, keys: impl IntoIterator<Item = &'a Bytes>) {
        let (by_name, statement) = (&mut self.held.by_name, self.statement.number);
        let is_new = |key: &&Bytes| {
            by_name.get(*key).is_some_and(|held| held.statement == statement)
                && by_name.remove(*key).is_some()
        };
        let new: Vec<Bytes> = keys.into_iter().filter(is_new).cloned().collect();
        if !new.is_empty() {
            self.unlock(&new);
        }
    }

    pub(crate) fn depth(&self) -> usize {
        self.held.depth
    }

    /// So many savepoints and blocks with handlers are open now.
    pub(crate) fn set_depth(&mut self, depth: usize) {
        self.held.depth = depth;
        for key in self.held.take_nested(depth + 1) {
            let Some(held) = self.held.by_name.get_mut(&key) else { continue };
            held.depth = depth.min(held.depth);
            self.held.nested.extend((depth > 0).then_some((depth, key)));
        }
    }

    /// A program that began at this depth has ended. If it will run again, its open blocks have to
    /// take their locks again, so that their failure frees them.
    pub(crate) fn leave_blocks<T>(&mut self, depth: usize, result: &Result<T>) {
        match result {
            Err(Fail::Pause(_)) if self.held.depth > depth => self.free_above(depth),
            _ => self.set_depth(depth),
        }
    }

    /// A block with handlers has failed, which began at this depth. Frees what it has locked.
    pub(crate) fn free_above(&mut self, depth: usize) {
        let free = self.held.remove_nested(depth + 1);
        self.held.depth = depth;
        self.free_unless_of_session(free);
    }

    /// Frees what the transaction has locked since it had so many savepoints.
    pub(crate) fn free_from(&mut self, depth: usize) {
        let mut free = match depth {
            0 => {
                self.tables.end_grants();
                self.held.nested.clear();
                match self.held.is_empty() {
                    true => Vec::new(),
                    false => std::mem::take(&mut self.held.by_name).into_keys().collect(),
                }
            }
            _ => self.held.remove_nested(depth),
        };
        if let Some(unused) = self.statement.claims.take_unused() {
            free.extend(unused.into_iter().filter(|key| !self.held.contains(key)));
            free.sort_unstable();
            free.dedup();
        }
        self.held.depth = self.held.depth.min(depth);
        self.free_unless_of_session(free);
    }

    fn free_unless_of_session(&mut self, mut keys: Vec<Bytes>) {
        keys.retain(|key| !self.advisory.has(key));
        if !keys.is_empty() || std::mem::take(&mut self.has_waited) {
            self.unlock(&keys);
        }
    }

    /// Gives locks back, and the session's place in line for another one.
    pub(super) fn unlock(&mut self, keys: &[Bytes]) {
        if self.held.kept.is_empty() {
            self.table.unlock(self.owner, keys);
        } else {
            let free = keys.iter().filter(|key| !self.held.kept.contains(*key));
            self.table.unlock(self.owner, &free.cloned().collect::<Vec<_>>());
        }
        // A replay asks again for those that are kept, since they may have been lost.
        self.forget_freed_sets(keys);
        self.forget_claims(keys);
    }

    /// The transaction will be replayed. Those who wait for its locks go on waiting.
    pub(in crate::context) fn keep_locks(&mut self) {
        self.held.kept.extend(self.held.by_name.keys().cloned());
    }

    /// Frees what [`Self::keep_locks`] has kept, unless the running transaction has taken it too.
    pub(crate) fn free_kept_locks(&mut self) {
        let mut kept = std::mem::take(&mut self.held.kept);
        kept.retain(|key| !self.held.contains(key));
        self.free_unless_of_session(kept.into_iter().collect());
    }
}
