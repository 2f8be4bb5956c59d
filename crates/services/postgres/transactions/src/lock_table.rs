//! Lock table: who may write a row next. Each node has one for its own writers, and the leader of
//! the first group one for the locks that it has not delegated (`lock_keeper`).
//!
//! Locks are hints in memory. Losing them costs a retry and never correctness, because the commit
//! checks what a transaction has read.
//!
//! A set of rows (`row_set`) conflicts with locks of other names, and is taken as a whole. While it
//! waits, later requests for its rows wait behind it, unless it waits for their owners.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Included;

use bytes::Bytes;

use crate::{LockName, locks_overlap};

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
    /// Lower for those that have waited longer.
    ticket: u64,
    /// As of its last request.
    blockers: Blockers,
}

/// What stands in the way of a lock under other names.
#[derive(Debug, Default)]
struct Blockers {
    /// One lock of each holder.
    held: BTreeMap<u64, Bytes>,
    /// Owners that wait for a set and come first, with their tickets.
    ahead: Vec<(u64, u64)>,
}

impl Blockers {
    fn is_empty(&self) -> bool {
        self.held.is_empty() && self.ahead.is_empty()
    }
}

/// Which waits a search follows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waits {
    ForHolders,
    /// Also those behind a waiting set, which end if they close a circle.
    All,
}

fn is_set(key: &[u8]) -> bool {
    matches!(LockName::of(key), LockName::Rows(_))
}

#[derive(Debug, Default)]
struct Lock {
    exclusive: bool,
    /// Its exclusive holder has only selected the row.
    is_unchanged: bool,
    owners: BTreeSet<u64>,
}

/// Owners are numbers of sessions.
#[derive(Debug, Default)]
pub struct LockTable {
    locks: BTreeMap<Bytes, Lock>,
    /// The sets among them, by owner.
    sets: BTreeMap<u64, BTreeSet<Bytes>>,
    waiting: BTreeMap<u64, Wanted>,
    /// Owners that wait for a set.
    wanting_sets: BTreeSet<u64>,
    tickets: u64,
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
        let waits = |owner: &u64| {
            let owner = *owner;
            self.awaited(owner, Waits::All).map(move |other| (owner, other))
        };
        self.waiting.keys().flat_map(waits).collect()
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
        let (ticket, blockers) = (self.ticket(owner, key), self.blockers(owner, key, exclusive));
        let left = self.stop_waiting(owner);
        let wanted = Wanted { key: key.clone(), exclusive, ticket, blockers };
        let attempt = self.take_or_wait(owner, wanted, waits, left.as_ref() == Some(key));
        left.into_iter().for_each(|key| self.pass_on(key));
        attempt
    }

    /// The same for an owner whose statement begins again when it is woken. It keeps its turn while
    /// it takes the locks that come before the awaited one, and must end by [`LockTable::unlock`].
    pub fn lock_in_turn(
        &mut self,
        owner: u64,
        key: &Bytes,
        exclusive: bool,
        waits: bool,
    ) -> Attempt {
        let has_turn = self.waiting.get(&owner).is_some_and(|wanted| {
            wanted.key != key
                && self.next(&wanted.key) == Some(owner)
                && !self.is_closed_to(owner, &wanted.key)
        });
        if has_turn && self.can_take(owner, key, exclusive) {
            self.insert(owner, key, exclusive);
            return Attempt::Taken;
        }
        self.lock(owner, key, exclusive, waits)
    }

    /// Has the owner that has waited longest get an exclusive lock next, unless another one does.
    /// A free lock goes to the first owner that asks, or two waiters could pass it back and forth.
    fn pass_on(&mut self, key: Bytes) {
        if self.is_free(&key) {
            return;
        }
        let is_in_line = |it: &Wanted| it.key == key && it.exclusive && it.blockers.is_empty();
        let in_line = self.waiting.iter().filter(|(_, wanted)| is_in_line(wanted));
        if let Some((owner, _)) = in_line.min_by_key(|(_, wanted)| wanted.ticket) {
            self.next.entry(key).or_insert(*owner);
        }
    }

    fn take_or_wait(&mut self, owner: u64, wanted: Wanted, waits: bool, was_next: bool) -> Attempt {
        let Wanted { ref key, exclusive, ticket, blockers } = wanted;
        let is_clear = blockers.is_empty();
        if is_clear && self.is_open(owner, key, exclusive) {
            self.insert(owner, key, exclusive);
            return Attempt::Taken;
        }
        if !waits {
            return Attempt::Held;
        }
        let is_named = is_clear || !self.is_compatible(owner, key, exclusive);
        let holders = self.other_holders(key, owner).filter(|_| is_named);
        if self.wait_for(holders.chain(blockers.held.keys().copied()), owner, Waits::ForHolders) {
            return Attempt::Deadlock;
        }
        self.tickets += 1;
        self.waiting.insert(owner, Wanted { key: key.clone(), exclusive, ticket, blockers });
        if is_set(key) {
            self.wanting_sets.insert(owner);
        } else if exclusive && is_clear {
            match was_next {
                true => _ = self.next.insert(key.clone(), owner),
                false => _ = self.next.entry(key.clone()).or_insert(owner),
            }
        }
        Attempt::Held
    }

    /// As [`LockTable::lock`] for an owner that takes nothing, and waits only for a change.
    pub fn await_change(&mut self, owner: u64, row: &Bytes) -> Attempt {
        if self.changers(row).any(|changer| changer != owner) {
            return self.lock(owner, row, false, true);
        }
        self.stop_waiting(owner).into_iter().for_each(|key| self.pass_on(key));
        Attempt::Taken
    }

    /// The owners that may have changed a row. An exclusive set counts as a change of all its rows.
    pub fn changers<'a>(&'a self, row: &'a Bytes) -> impl Iterator<Item = u64> + 'a {
        let single = self.locks.get(row).filter(|lock| lock.exclusive && !lock.is_unchanged);
        let in_sets = self.sets.iter().filter(|(holder, sets)| {
            sets.iter().any(|set| locks_overlap(set, row) && self.has(**holder, set, true))
        });
        let single = single.into_iter().flat_map(|lock| &lock.owners);
        single.chain(in_sets.map(|(holder, _)| holder)).copied()
    }

    /// The row's exclusive lock stands for no change, until its holder takes it again.
    pub fn note_unchanged(&mut self, row: &Bytes) {
        self.locks.get_mut(row).into_iter().for_each(|lock| lock.is_unchanged = true);
    }

    /// Whether the owner would get the lock now.
    pub(crate) fn can_take(&self, owner: u64, key: &Bytes, exclusive: bool) -> bool {
        self.is_open(owner, key, exclusive) && self.blockers(owner, key, exclusive).is_empty()
    }

    /// The same, apart from locks with other names.
    fn is_open(&self, owner: u64, key: &Bytes, exclusive: bool) -> bool {
        // The next owner in line may itself wait for this one, and then waits a little longer.
        self.is_compatible(owner, key, exclusive)
            && (!self.comes_later(owner, key)
                || self.wait_for(self.other_holders(key, owner), owner, Waits::All))
    }

    fn ticket(&self, owner: u64, key: &Bytes) -> u64 {
        let known = self.waiting.get(&owner).filter(|wanted| wanted.key == key);
        known.map_or(self.tickets, |wanted| wanted.ticket)
    }

    fn blockers(&self, owner: u64, key: &Bytes, exclusive: bool) -> Blockers {
        let mut found = Blockers::default();
        let has_sets = !self.sets.is_empty() || !self.wanting_sets.is_empty() || is_set(key);
        if !has_sets || self.has(owner, key, exclusive) {
            return found;
        }
        if let LockName::Rows(set) = LockName::of(key) {
            let prefix = set.name_prefix();
            let rows = self.locks.range::<[u8], _>((Included(set.first), Included(set.last)));
            let derived = self
                .locks
                .range(prefix.clone()..)
                .take_while(|(name, _)| name.starts_with(&prefix));
            for (name, lock) in rows.chain(derived).filter(|(_, lock)| exclusive || lock.exclusive)
            {
                for holder in lock.owners.iter().filter(|holder| **holder != owner) {
                    if !found.held.contains_key(holder) && set.overlaps(LockName::of(name)) {
                        found.held.insert(*holder, name.clone());
                    }
                }
            }
        } else {
            for (holder, sets) in self.sets.iter().filter(|(holder, _)| **holder != owner) {
                let conflicts = |set: &&Bytes| {
                    locks_overlap(set, key) && (exclusive || self.has(*holder, set, true))
                };
                found.held.extend(sets.iter().find(conflicts).map(|set| (*holder, set.clone())));
            }
        }
        let ticket = self.ticket(owner, key);
        for &other in self.wanting_sets.iter().filter(|other| **other != owner) {
            let wanted = &self.waiting[&other];
            if wanted.ticket < ticket
                && (exclusive || wanted.exclusive)
                && locks_overlap(&wanted.key, key)
                && !self.wait_for([other], owner, Waits::All)
            {
                found.ahead.push((other, wanted.ticket));
            }
        }
        found
    }

    /// Wanted locks that a set has delayed, or that are sets, and that may be free now. A release
    /// does not name them.
    #[must_use]
    pub fn freed_from_sets(&self) -> Vec<Bytes> {
        let delayed = self.waiting.iter().filter(|(_, wanted)| !wanted.blockers.is_empty());
        let freed = delayed.filter(|(owner, wanted)| !self.is_closed_to(**owner, &wanted.key));
        freed.map(|(_, wanted)| wanted.key.clone()).collect()
    }

    /// Adds the owner to the holders of a lock, without a check for conflicts.
    pub(crate) fn insert(&mut self, owner: u64, key: &Bytes, exclusive: bool) {
        let lock = self.locks.entry(key.clone()).or_default();
        lock.owners.insert(owner);
        lock.exclusive |= exclusive;
        lock.is_unchanged &= !exclusive;
        if is_set(key) {
            self.sets.entry(owner).or_default().insert(key.clone());
        }
    }

    /// Whether no owner holds a lock with this name.
    pub fn is_free(&self, key: &Bytes) -> bool {
        !self.locks.contains_key(key)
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
        self.wanting_sets.remove(&owner);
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
        !self.is_compatible(owner, key, self.wants_exclusive(owner))
            || self.comes_later(owner, key)
            || self.obstructing(owner, Waits::All).next().is_some()
    }

    fn other_holders(&self, key: &Bytes, owner: u64) -> impl Iterator<Item = u64> {
        let owners = self.locks.get(key).into_iter().flat_map(|lock| lock.owners.iter().copied());
        owners.filter(move |holder| *holder != owner)
    }

    /// The owners of a waiter's blockers that are still there.
    fn obstructing(&self, owner: u64, waits: Waits) -> impl Iterator<Item = u64> {
        self.waiting.get(&owner).into_iter().flat_map(move |wanted| {
            let Blockers { held, ahead } = &wanted.blockers;
            let held =
                held.iter().filter(move |(other, key)| self.has(**other, key, !wanted.exclusive));
            let ahead = ahead.iter().filter(move |(other, ticket)| {
                waits == Waits::All
                    && self.waiting.get(other).is_some_and(|one| one.ticket == *ticket)
            });
            held.map(|(other, _)| *other).chain(ahead.map(|(other, _)| *other))
        })
    }

    /// Whom an owner waits for in this table.
    fn awaited(&self, owner: u64, waits: Waits) -> impl Iterator<Item = u64> {
        let named = self.waiting.get(&owner).filter(|wanted| {
            wanted.blockers.is_empty() || !self.is_compatible(owner, &wanted.key, wanted.exclusive)
        });
        let holders = named.into_iter().flat_map(move |one| self.other_holders(&one.key, owner));
        holders.chain(self.obstructing(owner, waits))
    }

    /// Whether one of these waits, over any number of others, for `owner`.
    fn wait_for(&self, others: impl IntoIterator<Item = u64>, owner: u64, waits: Waits) -> bool {
        let (mut others, mut seen) = (Vec::from_iter(others), BTreeSet::new());
        while let Some(other) = others.pop() {
            if other == owner {
                return true;
            }
            if seen.insert(other) {
                others.extend(self.awaited(other, waits));
                others.extend(self.waits_elsewhere.get(&other).into_iter().flatten());
            }
        }
        false
    }

    /// Frees those of these locks that the owner has.
    pub fn unlock(&mut self, owner: u64, keys: &[Bytes]) {
        self.stop_waiting(owner).into_iter().for_each(|key| self.pass_on(key));
        for key in keys {
            let Some(lock) = self.locks.get_mut(key) else { continue };
            lock.owners.remove(&owner);
            if lock.owners.is_empty() {
                self.locks.remove(key);
            }
            if self.sets.get_mut(&owner).is_some_and(|sets| sets.remove(key) && sets.is_empty()) {
                self.sets.remove(&owner);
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
        let waiter = |(&session, Wanted { key, exclusive, .. }): (&u64, &Wanted)| SessionLock {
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
    fn writers_get_a_lock_in_the_order_of_their_requests() {
        let (mut table, row) = (LockTable::default(), Bytes::from_static(b"row"));
        for owner in [1, 4, 3, 2] {
            table.lock(owner, &row, true, true);
        }
        for [holder, next] in [[1, 4], [4, 3], [3, 2], [2, 1]] {
            table.unlock(holder, std::slice::from_ref(&row));
            assert_eq!(table.lock(next, &row, true, true), Attempt::Taken);
            assert_eq!(table.lock(holder, &row, true, true), Attempt::Held);
        }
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
