//! Lock Keeper: the locks of the sessions of all nodes, at the leader of the first group with rows.
//! It does not know those that a delegate gives (`delegations`), until they are handed over.
//!
//! Calls can come late, twice or never. So each has a turn of its member, and a session loses only
//! what it got in an earlier turn than that of the call which frees it. A member says regularly
//! which sessions it has; those that are gone lose their locks. Not here: how members call each
//! other, and when a silent one is given up (`tasks`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clocks::NodeId;

use crate::lock_call::{FreedLocks, GivenEnd, Handover, LockAsk, SessionReport, WaitPolicy};
use crate::lock_names::{LockMode, Scope, WantedLock};
use crate::{Attempt, LockTable};

/// Sessions that can ask again, by member.
pub type Wakes = BTreeMap<NodeId, Vec<u64>>;

/// Rows with uncommitted changes, as the members of their holders have reported.
pub type OpenChanges = BTreeSet<Bytes>;

/// What a session got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Locked {
    /// Places among the keys that it asked for.
    pub taken: Vec<usize>,
    /// So many keys were looked at.
    pub examined: usize,
    pub end: GivenEnd,
}

#[derive(Debug)]
struct HeldBySession {
    member: NodeId,
    /// The last turn in which it asked or freed something. Earlier requests are void.
    freed: u64,
    /// The round of reports in which it asked last.
    round: u64,
    /// With the turn in which it got the lock.
    keys: BTreeMap<Bytes, u64>,
    waits_for: Option<Bytes>,
}

/// Belongs to one leadership.
#[derive(Debug, Default)]
pub struct LockKeeper {
    table: LockTable,
    sessions: BTreeMap<u64, HeldBySession>,
    /// Sessions that wait for a lock, the first to ask at the front.
    lines: BTreeMap<Bytes, VecDeque<u64>>,
    /// Which sessions wait for which at each member.
    waits: BTreeMap<NodeId, Vec<(u64, u64)>>,
    round: u64,
}

impl LockKeeper {
    /// Takes over what a member's sessions had from the last leader. That one may have freed a row
    /// at a commit that its member has not heard of yet. Then the next holder keeps it too.
    pub fn restore(&mut self, member: NodeId, report: &[SessionReport]) {
        for SessionReport { session, locks } in report {
            for (key, is_exclusive) in locks {
                if self.table.lock(*session, key, *is_exclusive, false) != Attempt::Taken {
                    if Scope::of(key).is_none() {
                        continue;
                    }
                    self.table.insert(*session, key, *is_exclusive);
                }
                self.session(*session, member).keys.insert(key.clone(), 0);
            }
        }
    }

    /// Takes over the locks that a delegate has given. Only after a fault can others have them too.
    pub fn take_over(&mut self, member: NodeId, Handover { turn, sessions }: &Handover) {
        let round = self.round;
        for SessionReport { session, locks } in sessions {
            for (key, is_exclusive) in locks {
                self.table.insert(*session, key, *is_exclusive);
                let known = self.session(*session, member);
                known.round = round;
                let since = known.keys.entry(key.clone()).or_default();
                *since = (*turn).max(*since);
            }
        }
    }

    /// Tells of each lock with a scope that a session holds or waits for, and if it is exclusive.
    pub fn visit_uses(&self, mut visit: impl FnMut(NodeId, Scope, bool)) {
        for (session, known) in &self.sessions {
            let held = known.keys.keys().map(|key| (key, self.table.has(*session, key, true)));
            let wanted =
                known.waits_for.iter().map(|key| (key, self.table.wants_exclusive(*session)));
            for (key, is_exclusive) in held.chain(wanted) {
                Scope::of(key)
                    .into_iter()
                    .for_each(|scope| visit(known.member, scope, is_exclusive));
            }
        }
    }

    fn session(&mut self, session: u64, member: NodeId) -> &mut HeldBySession {
        let round = self.round;
        self.sessions.entry(session).or_insert_with(|| HeldBySession {
            member,
            freed: 0,
            round,
            keys: BTreeMap::new(),
            waits_for: None,
        })
    }

    /// A request has to wait before [`LockKeeper::ask`]. If its session gives up meanwhile, that is
    /// noted. The request is void once the session is [unknown](LockKeeper::knows) again.
    pub fn expect(&mut self, ask: &LockAsk) {
        let round = self.round;
        self.session(ask.session, ask.member).round = round;
    }

    /// Whether the session has asked, and no report has lacked it since.
    #[must_use]
    pub fn knows(&self, session: u64) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Whether the session is known, and has made no later call.
    #[must_use]
    pub fn is_latest(&self, freed: &FreedLocks) -> bool {
        self.sessions.get(&freed.session).is_some_and(|known| known.freed < freed.turn)
    }

    /// Whether the session would get all of these locks now.
    #[must_use]
    pub fn are_free(&self, ask: &LockAsk) -> bool {
        ask.locks.iter().all(|lock| {
            let is_alone = lock.mode != LockMode::Shared;
            lock.names().all(|name| self.table.can_take(ask.session, &name, is_alone))
        })
    }

    /// Whether a session is in line for one of these locks.
    #[must_use]
    pub fn is_awaited(&self, keys: &[Bytes]) -> bool {
        keys.iter().any(|key| self.lines.contains_key(key))
    }

    /// The rows of [`LockMode::WaitOnly`] that other sessions hold, by their members. Only a member
    /// knows whether its session has changed a row, since that takes no further lock.
    #[must_use]
    pub fn held_rows(&self, ask: &LockAsk) -> BTreeMap<NodeId, Vec<Bytes>> {
        let mut held = BTreeMap::<NodeId, Vec<Bytes>>::new();
        for WantedLock { key, .. } in ask.locks.iter().filter(|it| it.mode == LockMode::WaitOnly) {
            let others = self.table.changers(key).filter(|holder| *holder != ask.session);
            for holder in others.filter_map(|holder| self.sessions.get(&holder)) {
                held.entry(holder.member).or_default().push(key.clone());
            }
        }
        held
    }

    /// Gives a session the locks that are free, beginning with the one at `from`. `None`: it has
    /// stopped asking.
    pub fn ask(
        &mut self,
        ask: &LockAsk,
        (from, enough): (usize, usize),
        changes: &OpenChanges,
        wakes: &mut Wakes,
    ) -> Option<Locked> {
        let round = self.round;
        let known = self.session(ask.session, ask.member);
        if ask.turn < known.freed {
            return None;
        }
        (known.round, known.freed) = (round, ask.turn);
        let waited_for = known.waits_for.clone();
        self.hear_waits(ask);
        let locked = self.lock_in_order(ask, (from, enough), changes);
        let wanted = self.table.wanted_by(ask.session).cloned();
        // Who asks again keeps its place.
        if wanted != waited_for {
            self.leave_line(ask.session);
            let freed = self.table.freed_from_sets();
            waited_for.iter().chain(&freed).for_each(|key| self.wake(key, wakes));
            if let Some(key) = wanted {
                self.lines.entry(key.clone()).or_default().push_back(ask.session);
                self.session(ask.session, ask.member).waits_for = Some(key);
            }
        }
        Some(locked)
    }

    fn lock_in_order(
        &mut self,
        ask: &LockAsk,
        (from, enough): (usize, usize),
        changes: &OpenChanges,
    ) -> Locked {
        let mut taken = Vec::new();
        for (place, wanted) in ask.locks.iter().enumerate().skip(from) {
            if ask.wait_policy == WaitPolicy::Skips && taken.len() >= enough {
                return Locked { taken, examined: place, end: GivenEnd::Whole };
            }
            let at = u32::try_from(place).unwrap_or(u32::MAX);
            let end = match self.lock(ask, wanted, changes) {
                Attempt::Taken => {
                    taken.push(place);
                    continue;
                }
                Attempt::Held if ask.wait_policy == WaitPolicy::Skips => continue,
                Attempt::Held => GivenEnd::Held(at),
                Attempt::Deadlock => GivenEnd::Deadlock(at),
            };
            return Locked { taken, examined: place, end };
        }
        Locked { taken, examined: ask.locks.len(), end: GivenEnd::Whole }
    }

    /// Takes all names of a lock, or none.
    fn lock(&mut self, ask: &LockAsk, wanted: &WantedLock, changes: &OpenChanges) -> Attempt {
        if wanted.mode == LockMode::WaitOnly {
            if changes.contains(&wanted.key) {
                return self.table.await_change(ask.session, &wanted.key);
            }
            self.table.unlock(ask.session, &[]);
            return Attempt::Taken;
        }
        let (is_exclusive, waits) =
            (wanted.mode.is_exclusive(), ask.wait_policy == WaitPolicy::Waits);
        if wanted.mode == LockMode::WithKeys
            && let Some(name) =
                wanted.names().find(|name| !self.table.can_take(ask.session, name, true))
        {
            return self.table.lock(ask.session, &name, true, waits);
        }
        for name in wanted.names() {
            match self.table.lock(ask.session, &name, is_exclusive, waits) {
                Attempt::Taken => {
                    _ = self.session(ask.session, ask.member).keys.insert(name, ask.turn)
                }
                other => return other,
            }
        }
        Attempt::Taken
    }

    fn hear_waits(&mut self, ask: &LockAsk) {
        let known = self.waits.entry(ask.member).or_default();
        if *known != ask.waits {
            known.clone_from(&ask.waits);
            self.table.set_waits_elsewhere(self.waits.values().flatten().copied());
        }
    }

    fn leave_line(&mut self, session: u64) {
        let known = self.sessions.get_mut(&session).and_then(|known| known.waits_for.take());
        let Some(key) = known else { return };
        let Some(line) = self.lines.get_mut(&key) else { return };
        line.retain(|waiting| *waiting != session);
        if line.is_empty() {
            self.lines.remove(&key);
        }
    }

    /// Frees locks, and says who can ask for them now. The session's calls of earlier turns count
    /// no more, so it waits for nothing.
    pub fn free(&mut self, freed: &FreedLocks, wakes: &mut Wakes) {
        let Some(known) = self.sessions.get_mut(&freed.session) else { return };
        let is_latest = freed.turn > known.freed;
        known.freed = known.freed.max(freed.turn);
        self.release(freed, |_| is_latest, wakes);
    }

    /// Frees locks that the session does not want after all.
    pub fn give_back(&mut self, freed: &FreedLocks, wakes: &mut Wakes) {
        self.release(freed, |wanted| freed.keys.contains(wanted), wakes);
    }

    fn release(
        &mut self,
        freed: &FreedLocks,
        ends_wait: impl Fn(&Bytes) -> bool,
        wakes: &mut Wakes,
    ) {
        let Some(known) = self.sessions.get_mut(&freed.session) else { return };
        let wanted = known.waits_for.clone().filter(ends_wait);
        let is_old = |key: &&Bytes| known.keys.get(*key).is_some_and(|turn| *turn < freed.turn);
        let keys: Vec<Bytes> = freed.keys.iter().filter(is_old).cloned().collect();
        keys.iter().for_each(|key| _ = known.keys.remove(key));
        if wanted.is_some() {
            self.leave_line(freed.session);
        }
        if wanted.is_some() || !keys.is_empty() {
            self.table.unlock(freed.session, &keys);
        }
        let freed = self.table.freed_from_sets();
        wanted.iter().chain(&keys).chain(&freed).for_each(|key| self.wake(key, wakes));
    }

    /// Those who can have the lock now: the first in line, and others who can share it.
    fn wake(&self, key: &Bytes, wakes: &mut Wakes) {
        for session in self.lines.get(key).into_iter().flatten() {
            if self.table.is_closed_to(*session, key) {
                continue;
            }
            if let Some(known) = self.sessions.get(session) {
                wakes.entry(known.member).or_default().push(*session);
            }
            if self.table.wants_exclusive(*session) {
                return;
            }
        }
    }

    /// Which sessions wait for which.
    #[must_use]
    pub fn waits(&self) -> Vec<(u64, u64)> {
        self.table.waits()
    }

    /// Members with sessions that have locks or want some.
    #[must_use]
    pub fn members(&self) -> Vec<NodeId> {
        let mut members: Vec<NodeId> = self.sessions.values().map(|known| known.member).collect();
        members.sort_unstable();
        members.dedup();
        members
    }

    /// The members are about to be asked for a report. Returns the number of the round.
    pub fn begin_round(&mut self) -> u64 {
        self.round += 1;
        self.round
    }

    /// A member has these sessions. Others that last asked before the round are gone.
    pub fn on_report(
        &mut self,
        member: NodeId,
        round: u64,
        report: &[SessionReport],
        wakes: &mut Wakes,
    ) {
        let reported: BTreeSet<u64> = report.iter().map(|known| known.session).collect();
        let gone = self.sessions.iter().filter(|(session, known)| {
            known.member == member && known.round < round && !reported.contains(session)
        });
        let gone: Vec<u64> = gone.map(|(session, _)| *session).collect();
        gone.into_iter().for_each(|session| self.end(session, wakes));
    }

    /// A member is given up, with all its sessions.
    pub fn end_member(&mut self, member: NodeId, wakes: &mut Wakes) {
        self.waits.remove(&member);
        let of_member = self.sessions.iter().filter(|(_, known)| known.member == member);
        let sessions: Vec<u64> = of_member.map(|(session, _)| *session).collect();
        sessions.into_iter().for_each(|session| self.end(session, wakes));
    }

    /// Frees the locks of a member that the check at commit can replace: those with a scope.
    pub fn end_scoped(&mut self, member: NodeId, wakes: &mut Wakes) {
        let of_member = self.sessions.iter().filter(|(_, known)| known.member == member);
        let scoped = of_member.map(|(session, known)| {
            let keys = known.keys.keys().chain(&known.waits_for);
            let keys = keys.filter(|key| Scope::of(key).is_some()).cloned().collect();
            FreedLocks { session: *session, turn: u64::MAX, keys }
        });
        scoped.collect::<Vec<_>>().iter().for_each(|freed| self.give_back(freed, wakes));
    }

    fn end(&mut self, session: u64, wakes: &mut Wakes) {
        let wanted = self.sessions.get(&session).and_then(|known| known.waits_for.clone());
        self.leave_line(session);
        let Some(known) = self.sessions.remove(&session) else { return };
        let keys: Vec<Bytes> = known.keys.into_keys().collect();
        self.table.unlock(session, &keys);
        let freed = self.table.freed_from_sets();
        wanted.iter().chain(&keys).chain(&freed).for_each(|key| self.wake(key, wakes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LockName;
    use sql_rows::Timestamp;

    const ROWS: [Bytes; 3] =
        [Bytes::from_static(b"a"), Bytes::from_static(b"b"), Bytes::from_static(b"c")];

    fn ask(session: u64, turn: u64, wait_policy: WaitPolicy, keys: &[Bytes]) -> LockAsk {
        LockAsk {
            member: NodeId(session / 10),
            session,
            turn,
            delegates: true,
            wants_index: false,
            wait_policy,
            enough: 1,
            seen: Timestamp(0),
            waits: Vec::new(),
            locks: in_mode(keys, LockMode::Exclusive),
        }
    }

    fn in_mode(keys: &[Bytes], mode: LockMode) -> Vec<WantedLock> {
        keys.iter().map(|key| WantedLock { key: key.clone(), mode }).collect()
    }

    fn taken(keeper: &mut LockKeeper, ask: &LockAsk) -> (Vec<usize>, GivenEnd) {
        let locked = keeper
            .ask(ask, (0, 1), &OpenChanges::new(), &mut Wakes::new())
            .expect("it has not stopped");
        (locked.taken, locked.end)
    }

    fn free(keeper: &mut LockKeeper, session: u64, turn: u64, keys: &[Bytes]) -> Wakes {
        let mut wakes = Wakes::new();
        keeper.free(&FreedLocks { session, turn, keys: keys.to_vec() }, &mut wakes);
        wakes
    }

    #[test]
    fn each_session_skips_what_others_have() {
        let mut keeper = LockKeeper::default();
        for (session, place) in [(10, 0), (20, 1), (30, 2)] {
            let got = taken(&mut keeper, &ask(session, 1, WaitPolicy::Skips, &ROWS));
            assert_eq!(got, (vec![place], GivenEnd::Whole));
        }
        let got = keeper
            .ask(
                &ask(40, 1, WaitPolicy::Skips, &ROWS),
                (0, 1),
                &OpenChanges::new(),
                &mut Wakes::new(),
            )
            .expect("it asks");
        assert_eq!((got.taken, got.examined), (Vec::new(), 3));
        assert_eq!(free(&mut keeper, 20, 2, &ROWS), Wakes::new(), "none waits");
        let got = taken(&mut keeper, &ask(40, 2, WaitPolicy::Skips, &ROWS));
        assert_eq!(got, (vec![1], GivenEnd::Whole));
    }

    #[test]
    fn the_first_in_line_is_woken() {
        let mut keeper = LockKeeper::default();
        let row = &ROWS[..1];
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, row));
        for session in [20, 30, 20] {
            let got = taken(&mut keeper, &ask(session, 1, WaitPolicy::Waits, row));
            assert_eq!(got, (Vec::new(), GivenEnd::Held(0)));
        }
        assert_eq!(free(&mut keeper, 10, 2, row), [(NodeId(2), vec![20])].into());
        // It has left meanwhile, so the next one is.
        assert_eq!(free(&mut keeper, 20, 2, row), [(NodeId(3), vec![30])].into());
        assert_eq!(taken(&mut keeper, &ask(30, 1, WaitPolicy::Waits, row)).0, [0]);
    }

    #[test]
    fn calls_that_come_late_change_nothing() {
        let mut keeper = LockKeeper::default();
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, &ROWS));
        // The session has freed the locks in its turn 2, and taken them again.
        taken(&mut keeper, &ask(10, 3, WaitPolicy::Waits, &ROWS));
        free(&mut keeper, 10, 2, &ROWS);
        let others = ask(20, 1, WaitPolicy::Refuses, &ROWS);
        assert_eq!(taken(&mut keeper, &others).1, GivenEnd::Held(0));
        free(&mut keeper, 10, 4, &ROWS);
        assert_eq!(
            keeper.ask(
                &ask(10, 3, WaitPolicy::Waits, &ROWS),
                (0, 1),
                &OpenChanges::new(),
                &mut Wakes::new()
            ),
            None
        );
        assert_eq!(taken(&mut keeper, &others).0, [0, 1, 2]);
    }

    /// Trap: after a commit with a notice, the session asks again before its unlock has arrived.
    #[test]
    fn a_late_unlock_leaves_a_later_request_in_line() {
        let (mut keeper, row) = (LockKeeper::default(), &ROWS[..1]);
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, row));
        free(&mut keeper, 10, 2, row);
        taken(&mut keeper, &ask(20, 1, WaitPolicy::Waits, row));
        assert_eq!(taken(&mut keeper, &ask(10, 4, WaitPolicy::Waits, row)).1, GivenEnd::Held(0));
        free(&mut keeper, 10, 3, row);
        assert_eq!(free(&mut keeper, 20, 2, row), [(NodeId(1), vec![10])].into());
    }

    /// Trap: its request waits for a recall, so the keeper has given the session nothing yet.
    #[test]
    fn a_session_that_gives_up_during_a_recall_gets_no_lock() {
        let mut keeper = LockKeeper::default();
        let [freed, replaced] = [10, 20].map(|session| ask(session, 1, WaitPolicy::Waits, &ROWS));
        keeper.expect(&freed);
        free(&mut keeper, 10, 2, &ROWS);
        taken(&mut keeper, &ask(20, 2, WaitPolicy::Waits, &[Bytes::from_static(b"other")]));
        for late in [freed, replaced] {
            assert_eq!(keeper.ask(&late, (0, 1), &OpenChanges::new(), &mut Wakes::new()), None);
        }
    }

    #[test]
    fn a_session_that_gives_up_an_upgrade_keeps_its_lock_and_leaves_the_line() {
        let (mut keeper, row) = (LockKeeper::default(), &ROWS[..1]);
        let shares = |session| LockAsk {
            locks: in_mode(row, LockMode::Shared),
            ..ask(session, 1, WaitPolicy::Waits, row)
        };
        [10, 20].iter().for_each(|session| _ = taken(&mut keeper, &shares(*session)));
        assert_eq!(taken(&mut keeper, &ask(10, 2, WaitPolicy::Waits, row)).1, GivenEnd::Held(0));
        assert_eq!(taken(&mut keeper, &shares(30)).1, GivenEnd::Held(0));
        assert_eq!(free(&mut keeper, 10, 3, &[]), [(NodeId(3), vec![30])].into());
        [20, 30].iter().for_each(|session| _ = free(&mut keeper, *session, 2, row));
        assert_eq!(taken(&mut keeper, &ask(40, 1, WaitPolicy::Refuses, row)).1, GivenEnd::Held(0));
    }

    #[test]
    fn a_deadlock_over_two_members_is_found() {
        let mut keeper = LockKeeper::default();
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, &ROWS[..1]));
        taken(&mut keeper, &ask(20, 1, WaitPolicy::Waits, &ROWS[1..2]));
        let got = taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, &ROWS[1..2]));
        assert_eq!(got.1, GivenEnd::Held(0));
        let got = taken(&mut keeper, &ask(20, 1, WaitPolicy::Waits, &ROWS[..1]));
        assert_eq!(got.1, GivenEnd::Deadlock(0));
    }

    #[test]
    fn sessions_that_are_gone_lose_their_locks() {
        let mut keeper = LockKeeper::default();
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, &ROWS[..1]));
        taken(&mut keeper, &ask(11, 1, WaitPolicy::Waits, &ROWS[1..2]));
        let round = keeper.begin_round();
        taken(&mut keeper, &ask(12, 1, WaitPolicy::Waits, &ROWS[2..]));
        taken(&mut keeper, &ask(20, 1, WaitPolicy::Waits, &ROWS[1..2]));
        let report = [SessionReport { session: 10, locks: Vec::new() }];
        let mut wakes = Wakes::new();
        keeper.on_report(NodeId(1), round, &report, &mut wakes);
        assert_eq!(wakes, [(NodeId(2), vec![20])].into());
        let others = ask(20, 2, WaitPolicy::Skips, &ROWS);
        assert_eq!(
            keeper
                .ask(&others, (0, 3), &OpenChanges::new(), &mut Wakes::new())
                .expect("it asks")
                .taken,
            [1]
        );
        keeper.end_member(NodeId(1), &mut wakes);
        assert_eq!(
            keeper
                .ask(&others, (0, 3), &OpenChanges::new(), &mut Wakes::new())
                .expect("it asks")
                .taken,
            [0, 1, 2]
        );
    }

    #[test]
    fn a_session_that_deletes_waits_for_a_row_or_its_keys_without_the_other() {
        let (row, keys) = (&ROWS[..1], &[LockName::KeysOf(&ROWS[0]).key()][..]);
        let wants = |session, keys, mode| LockAsk {
            locks: in_mode(keys, mode),
            ..ask(session, 1, WaitPolicy::Waits, keys)
        };
        let (refers, updates) =
            (wants(10, keys, LockMode::Shared), wants(10, row, LockMode::Exclusive));
        for (first, second) in [(&refers, &updates), (&updates, &refers)] {
            let (mut keeper, deletes) = (LockKeeper::default(), wants(20, row, LockMode::WithKeys));
            taken(&mut keeper, first);
            assert_eq!(taken(&mut keeper, &deletes), (Vec::new(), GivenEnd::Held(0)));
            assert_eq!(taken(&mut keeper, second), (vec![0], GivenEnd::Whole));
            assert_eq!(
                free(&mut keeper, 10, 2, &[row, keys].concat()),
                [(NodeId(2), vec![20])].into()
            );
            assert_eq!(taken(&mut keeper, &deletes), (vec![0], GivenEnd::Whole));
            assert_eq!(taken(&mut keeper, &wants(30, keys, LockMode::Shared)).1, GivenEnd::Held(0));
        }
    }

    #[test]
    fn a_member_that_is_down_keeps_only_its_advisory_locks() {
        let mut keeper = LockKeeper::default();
        let keys = [LockName::Advisory(b"a").key(), LockName::Writers(20).key()];
        taken(&mut keeper, &ask(10, 1, WaitPolicy::Waits, &keys));
        keeper.end_scoped(NodeId(1), &mut Wakes::new());
        assert_eq!(taken(&mut keeper, &ask(20, 1, WaitPolicy::Skips, &keys)).0, [1]);
    }

    #[test]
    fn a_row_that_two_members_report_is_free_once_both_have_freed_it() {
        let (mut keeper, row) = (LockKeeper::default(), [LockName::Row(&[0, 0, 0, 20, 1]).key()]);
        for session in [10, 20] {
            let locks = vec![(row[0].clone(), true)];
            keeper.restore(NodeId(session / 10), &[SessionReport { session, locks }]);
        }
        free(&mut keeper, 10, 1, &row);
        assert_eq!(taken(&mut keeper, &ask(30, 1, WaitPolicy::Refuses, &row)).1, GivenEnd::Held(0));
        free(&mut keeper, 20, 1, &row);
        assert_eq!(taken(&mut keeper, &ask(30, 2, WaitPolicy::Refuses, &row)).0, [0]);
    }

    #[test]
    fn a_new_leader_knows_what_members_report() {
        let mut keeper = LockKeeper::default();
        let locks = vec![(ROWS[0].clone(), true)];
        keeper.restore(NodeId(1), &[SessionReport { session: 10, locks }]);
        let others = ask(20, 1, WaitPolicy::Refuses, &ROWS[..1]);
        assert_eq!(taken(&mut keeper, &others).1, GivenEnd::Held(0));
        free(&mut keeper, 10, 1, &ROWS);
        assert_eq!(taken(&mut keeper, &others).0, [0]);
    }
}
