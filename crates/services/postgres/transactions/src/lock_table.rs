//! Lock table: who may write a row next. Each node has one for its own writers, and the leader of
//! the first group one for the locks that it has not delegated (`lock_keeper`).
//!
//! Locks are hints in memory. Losing them costs a retry and never correctness, because the commit
//! checks what a transaction has read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

/// What became of an attempt to lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The owner has it now, or had it already.
    Taken,
    Held,
    /// Its holders wait for the one who asks.
    Deadlock,
}

/// A lock that a session holds or waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionLock {
    pub session: u64,
    pub key: Bytes,
    pub is_exclusive: bool,
    pub is_granted: bool,
}

/// What an owner waits for.
#[derive(Debug)]
struct Wanted {
    key: Bytes,
    exclusive: bool,
}

#[derive(Debug, Default)]
struct Lock {
    exclusive: bool,
    owners: BTreeSet<u64>,
}

/// Owners are numbers of sessions.
#[derive(Debug, Default)]
pub struct LockTable {
    locks: BTreeMap<Bytes, Lock>,
    waiting: BTreeMap<u64, Wanted>,
    /// Who gets an exclusive lock next. Others who would share the lock come later, so that they
    /// cannot hold it in turns for ever.
    next: BTreeMap<Bytes, u64>,
    /// Who waits for whom in other tables.
    waits_elsewhere: BTreeMap<u64, Vec<u64>>,
}

impl LockTable {
    /// Who waits for whom here.
    #[must_use]
    pub fn waits(&self) -> Vec<(u64, u64)> {
        let holders = |(waiting, wanted): (&u64, &Wanted)| {
            let (waiting, lock) = (*waiting, self.locks.get(&wanted.key));
            let owners = lock.into_iter().flat_map(|lock| lock.owners.iter().copied());
            let others = owners.filter(move |holder| *holder != waiting);
            others.map(move |holder| (waiting, holder)).collect::<Vec<_>>()
        };
        self.waiting.iter().flat_map(holders).collect()
    }

    /// Has deadlocks found that lead through other tables.
    pub fn set_waits_elsewhere(&mut self, waits: impl IntoIterator<Item = (u64, u64)>) {
        self.waits_elsewhere.clear();
        for (waiting, holder) in waits {
            self.waits_elsewhere.entry(waiting).or_default().push(holder);
        }
    }

    /// `waits` says that the owner will ask again if the lock is held.
    pub fn lock(&mut self, owner: u64, key: &Bytes, exclusive: bool, waits: bool) -> Attempt {
        let was_next = self.stop_waiting(owner).is_some_and(|wanted| wanted == *key);
        if self.can_take(owner, key, exclusive) {
            self.insert(owner, key, exclusive);
            return Attempt::Taken;
        }
        if !waits {
            return Attempt::Held;
        }
        if self.waits_for(key, owner) {
            return Attempt::Deadlock;
        }
        self.waiting.insert(owner, Wanted { key: key.clone(), exclusive });
        if exclusive {
            match was_next {
                true => _ = self.next.insert(key.clone(), owner),
                false => _ = self.next.entry(key.clone()).or_insert(owner),
            }
        }
        Attempt::Held
    }

    /// Whether the owner would get the lock now.
    pub(crate) fn can_take(&self, owner: u64, key: &Bytes, exclusive: bool) -> bool {
        // The next owner in line may itself wait for this one, and then waits a little longer.
        self.is_compatible(owner, key, exclusive)
            && (!self.comes_later(owner, key) || self.waits_for(key, owner))
    }

    /// Adds the owner to the holders of a lock, without a check for conflicts.
    pub(crate) fn insert(&mut self, owner: u64, key: &Bytes, exclusive: bool) {
        let lock = self.locks.entry(key.clone()).or_default();
        lock.owners.insert(owner);
        lock.exclusive |= exclusive;
    }

    /// Whether the owner has the lock, at least as strongly.
    pub fn has(&self, owner: u64, key: &Bytes, exclusive: bool) -> bool {
        let is_enough =
            |lock: &Lock| lock.owners.contains(&owner) && (lock.exclusive || !exclusive);
        self.locks.get(key).is_some_and(is_enough)
    }

    /// Returns the lock that the owner would have got next.
    fn stop_waiting(&mut self, owner: u64) -> Option<Bytes> {
        let wanted = self.waiting.remove(&owner)?;
        (self.next.get(&wanted.key) == Some(&owner)).then(|| {
            self.next.remove(&wanted.key);
            wanted.key
        })
    }

    fn is_compatible(&self, owner: u64, key: &Bytes, exclusive: bool) -> bool {
        self.locks.get(key).is_none_or(|lock| {
            (!exclusive && !lock.exclusive) || lock.owners.iter().all(|&holder| holder == owner)
        })
    }

    /// Whether another owner gets the lock before this one, who does not have it yet.
    fn comes_later(&self, owner: u64, key: &Bytes) -> bool {
        let has = self.locks.get(key).is_some_and(|lock| lock.owners.contains(&owner));
        !has && self.next(key).is_some_and(|next| next != owner)
    }

    /// Who gets the exclusive lock next, of those who wait.
    pub fn next(&self, key: &Bytes) -> Option<u64> {
        self.next.get(key).copied()
    }

    /// Whether the owner waits for a lock that nobody else may have.
    pub fn wants_exclusive(&self, owner: u64) -> bool {
        self.waiting.get(&owner).is_some_and(|wanted| wanted.exclusive)
    }

    /// Whether an owner who waits for this lock has to go on waiting.
    pub fn is_closed_to(&self, owner: u64, key: &Bytes) -> bool {
        !self.is_compatible(owner, key, self.wants_exclusive(owner)) || self.comes_later(owner, key)
    }

    /// Whether a holder of `key` waits, over any number of others, for `owner`.
    fn waits_for(&self, key: &Bytes, owner: u64) -> bool {
        let holders = |key: &Bytes| {
            let lock = self.locks.get(key);
            lock.map(|lock| lock.owners.iter().copied().collect()).unwrap_or_default()
        };
        let mut seen = BTreeSet::from([owner]);
        let mut others: Vec<u64> = holders(key);
        others.retain(|&other| other != owner);
        while let Some(other) = others.pop() {
            if !seen.insert(other) {
                continue;
            }
            let wanted = self.waiting.get(&other).map(|wanted| &wanted.key);
            let mut next: Vec<u64> = wanted.map(&holders).unwrap_or_default();
            next.extend(self.waits_elsewhere.get(&other).into_iter().flatten());
            if next.contains(&owner) {
                return true;
            }
            others.extend(next);
        }
        false
    }

    /// Frees those of these locks that the owner has.
    pub fn unlock(&mut self, owner: u64, keys: &[Bytes]) {
        self.stop_waiting(owner);
        for key in keys {
            let Some(lock) = self.locks.get_mut(key) else { continue };
            lock.owners.remove(&owner);
            if lock.owners.is_empty() {
                self.locks.remove(key);
            }
        }
    }

    /// Who holds the locks with such names.
    pub fn holders(&self, is_meant: impl Fn(&Bytes) -> bool) -> Vec<SessionLock> {
        let locks = self.locks.iter().filter(|(key, _)| is_meant(key));
        let holders = locks.flat_map(|(key, lock)| {
            let is_exclusive = lock.exclusive;
            lock.owners.iter().map(move |&session| SessionLock {
                session,
                key: key.clone(),
                is_exclusive,
                is_granted: true,
            })
        });
        holders.collect()
    }

    /// Who waits for which lock.
    #[must_use]
    pub fn waiters(&self) -> Vec<SessionLock> {
        let waiter = |(&session, Wanted { key, exclusive }): (&u64, &Wanted)| SessionLock {
            session,
            key: key.clone(),
            is_exclusive: *exclusive,
            is_granted: false,
        };
        self.waiting.iter().map(waiter).collect()
    }

    /// The lock that the owner waits for.
    #[must_use]
    pub fn wanted_by(&self, owner: u64) -> Option<&Bytes> {
        self.waiting.get(&owner).map(|wanted| &wanted.key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROW: Bytes = Bytes::from_static(b"row");
    const OTHER: Bytes = Bytes::from_static(b"other");

    #[test]
    fn the_next_owner_waits_until_the_first_one_is_done() {
        let mut table = LockTable::default();
        assert_eq!(table.lock(1, &ROW, true, true), Attempt::Taken);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Held);
        assert!(table.wanted_by(2) == Some(&ROW) && table.is_closed_to(2, &ROW));
        table.unlock(1, &[ROW]);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Taken);
        assert_eq!(table.wanted_by(2), None);
    }

    #[test]
    fn shared_locks_exclude_writers_only() {
        let mut table = LockTable::default();
        assert_eq!(table.lock(1, &ROW, false, true), Attempt::Taken);
        assert_eq!(table.lock(2, &ROW, false, true), Attempt::Taken);
        assert_eq!(table.lock(3, &ROW, true, false), Attempt::Held);
        assert_eq!(table.lock(1, &ROW, true, true), Attempt::Held);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Deadlock);
    }

    #[test]
    fn others_cannot_share_a_lock_for_ever_while_one_wants_it_alone() {
        let mut table = LockTable::default();
        assert_eq!(table.lock(1, &ROW, false, true), Attempt::Taken);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Held);
        assert_eq!(table.lock(3, &ROW, false, true), Attempt::Held);
        // One who has it already goes on.
        assert_eq!(table.lock(1, &ROW, false, true), Attempt::Taken);
        table.unlock(1, &[ROW]);
        assert!(table.is_closed_to(3, &ROW) && !table.is_closed_to(2, &ROW));
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Taken);
        table.unlock(2, &[ROW]);
        assert_eq!(table.lock(3, &ROW, false, true), Attempt::Taken);
    }

    #[test]
    fn whoever_the_next_one_waits_for_is_let_through() {
        let mut table = LockTable::default();
        table.lock(1, &ROW, false, true);
        table.lock(3, &OTHER, true, true);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Held);
        assert_eq!(table.lock(1, &OTHER, true, true), Attempt::Held);
        assert_eq!(table.lock(3, &ROW, false, true), Attempt::Taken);
    }

    #[test]
    fn a_circle_through_another_table_is_a_deadlock() {
        let (mut table, mut other) = (LockTable::default(), LockTable::default());
        table.lock(1, &ROW, true, true);
        other.lock(2, &OTHER, true, true);
        assert_eq!(other.lock(1, &OTHER, true, true), Attempt::Held);
        assert_eq!(other.waits(), [(1, 2)]);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Held);
        table.set_waits_elsewhere(other.waits());
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Deadlock);
    }

    #[test]
    fn a_circle_of_waiters_is_a_deadlock() {
        let mut table = LockTable::default();
        table.lock(1, &ROW, true, true);
        table.lock(2, &OTHER, true, true);
        assert_eq!(table.lock(1, &OTHER, true, true), Attempt::Held);
        assert_eq!(table.lock(2, &ROW, true, true), Attempt::Deadlock);
        table.unlock(2, &[OTHER]);
        assert_eq!(table.lock(1, &OTHER, true, true), Attempt::Taken);
    }
}
