//! Locks that all nodes know: the part of the leader that keeps them, for one site.
//!
//! A new keeper first learns from all members what their sessions have. A member that stays silent
//! loses its locks. Others can have a row then: if the first session goes on after all, the check
//! at commit refuses one of both. Advisory locks need a guard for that (`guards`). Not here: when a
//! keeper runs (`keepers`), taking back the locks that members give by themselves (`lock_recalls`),
//! and locks that end with a commit (`commit_notices`).

use crate::limits::{
    DATABASE_IDLE, LISTENING_INTERVAL, LOCK_CALL, LOCK_INTERVAL, LOCK_SILENCE, RECALL_WAIT,
    REFUSED_CALLS,
};
use crate::locks::commit_notices::Notices;
use crate::locks::guards::Guards;
use crate::locks::keepers::KeeperName;
use crate::locks::lock_recalls::Recalls;
use crate::locks::{call_about, call_member};
use crate::waiting::remote_changes;
use crate::{LocalGroup, Tables};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use mutants::{Bug, planted};
use sql_rows::Timestamp;
use sql_rows::limits::LOCK_MARKS_LEVEL;
use sql_transactions::{
    Admission, Delegations, FreedLocks, Given, GivenEnd, Grant, GrantTime, LockAnswer, LockAsk,
    LockCall, LockKeeper, LockLayout, LockName, LockSite, Locked, OpenChanges, Route, Routes,
    Scope, SessionReport, WaitPolicy, Wakes, WantedLock,
};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;
use tasks::join::all;
use tasks::{Host, Pending, SharedHost};

/// Locks are given once the members were asked.
pub(super) struct Leading {
    pub(super) name: KeeperName,
    /// When it has last given a lock.
    used_at: Monotonic,
    pub(crate) locks: LockKeeper,
    pub(crate) delegations: Delegations,
    pub(crate) recalls: Recalls,
    pub(crate) notices: Notices,
    guards: Guards,
}

/// The calls to a member that have failed in a row.
pub(crate) struct Reach {
    since: Monotonic,
    /// The last ones that failed before their time was over.
    refusals: u32,
}

/// What the keeper has done with a request.
enum Admitted {
    Locks {
        term: Term,
        guard: u64,
        grant: Option<Grant>,
        locked: Locked,
    },
    /// Nothing yet: these members have to say which of these rows their sessions have changed.
    HeldRows(BTreeMap<NodeId, Vec<Bytes>>),
}

/// What a request got.
struct Examined {
    /// Places among its locks, and when each row was changed last.
    taken: Vec<(u32, Timestamp)>,
    examined: u32,
    end: GivenEnd,
    index: Option<LogIndex>,
    granted: GrantTime,
}

/// What the leader has read after it gave some locks.
struct Changes {
    /// For each lock: when its row was changed last.
    changed: Vec<Timestamp>,
    /// The read index of the first group, if that was confirmed.
    index: Option<LogIndex>,
    /// Of the locks of single rows.
    granted: GrantTime,
}

impl Reach {
    pub(crate) fn new(since: Monotonic) -> Reach {
        Reach { since, refusals: 0 }
    }

    pub(crate) fn note_failure(&mut self, called: Monotonic, now: Monotonic) {
        self.refusals = if now.since(called) < LOCK_CALL / 2 { self.refusals + 1 } else { 0 };
    }

    /// Whether the member's process has probably ended. A silent one may be back soon.
    pub(crate) fn is_down(&self) -> bool {
        self.refusals >= REFUSED_CALLS
    }

    pub(crate) fn silence(&self, now: Monotonic) -> Duration {
        now.since(self.since)
    }
}

impl Leading {
    pub(crate) fn guard(&self, member: NodeId) -> u64 {
        self.guards.get(&member).copied().unwrap_or_default()
    }

    /// No scope is delegated away from a member whose sessions have locks in it here.
    pub(crate) fn note_uses(&mut self) {
        let Leading { locks, delegations, .. } = self;
        locks.visit_uses(|member, scope, is_exclusive| {
            delegations.note_use(member, scope, is_exclusive);
        });
    }
}

/// Keeps the locks of a site, until this member has no reason to any more.
pub(super) async fn lead(
    host: &SharedHost,
    tables: &Arc<Tables>,
    name: KeeperName,
) -> Result<(), String> {
    let KeeperName { site, term, number } = name;
    let shared_since =
        || tables.newest_head(&**host, site.group).map(|(head, _)| head.shared_since);
    let mut checked = shared_since();
    if site.is_common() {
        // From now on, this member knows where the rows are.
        tables.look_again(&**host).await?;
    }
    let (_, mut guards) = tables.read_guards(host, site).await?;
    let members = host.cluster().and_then(|core| core.members());
    let members = members.map_err(|error| error.to_string())?.into_iter().map(|member| member.id);
    let mut delegations = Delegations::new(members.clone()).after_keepers(number);
    let give_up = host.now().after(LOCK_CALL);
    let layout = tables.locks.layout(site.database).filter(|layout| layout.has(site));
    let ask = async |member| {
        let guard = guards.get(&member).copied().unwrap_or_default();
        let whole = Some(layout.as_deref());
        (member, report_of(&**host, (member, guard), (name, whole), give_up).await.ok())
    };
    let reports = all(members.map(ask)).await;
    let silent = reports.iter().filter(|(_, report)| report.is_none());
    let silent: Vec<NodeId> = silent.map(|(member, _)| *member).collect();
    tables.raise_guards(host, site, &mut guards, &silent).await?;
    let mut locks = LockKeeper::default();
    for (member, report) in reports {
        locks.restore(member, &report.unwrap_or_default());
    }
    if tables.delegates_locks(&**host) {
        silent.iter().for_each(|member| delegations.give_up(*member));
    }
    let (recalls, notices) = Default::default();
    let mut leading =
        Leading { name, used_at: host.now(), locks, delegations, recalls, notices, guards };
    leading.note_uses();
    tables.keepers.open(name, leading);
    let mut heard = BTreeMap::new();
    while host.leads(site.group) == Some(term) && tables.keepers.has(name) {
        host.pause(LISTENING_INTERVAL).await;
        tables.look_after_delegations(host, name);
        tables.look_after_members(host, name, &mut heard).await?;
        if site.is_common() {
            continue;
        }
        // The database may have moved, or a repair may have taken its guards back.
        let now = shared_since();
        let guards = match std::mem::replace(&mut checked, now) == now {
            true => None,
            false => Some(tables.read_guards(host, site).await?.1),
        };
        let is_needed = |it: &mut Leading| {
            let is_idle =
                host.now().since(it.used_at) > DATABASE_IDLE && it.locks.members().is_empty();
            !is_idle && guards.is_none_or(|guards| guards == it.guards)
        };
        if tables.keep_as(&**host, name, is_needed) != Some(true) {
            break;
        }
    }
    Ok(())
}

/// What the sessions of a member have. It is asked until that time, and a few times if it refuses.
/// A new keeper asks for all their locks, and sends its layout.
async fn report_of(
    host: &dyn Host,
    (member, guard): (NodeId, u64),
    (KeeperName { site, term, .. }, whole): (KeeperName, Option<Option<&LockLayout>>),
    give_up: Monotonic,
) -> Result<Vec<SessionReport>, Reach> {
    let call = LockCall::Report { term, guard, is_whole: whole.is_some() };
    let (site, mut reach) = ((site, whole.flatten()), Reach::new(host.now()));
    loop {
        let called = host.now();
        if let Some(LockAnswer::Report(report)) = call_about(host, site, member, &call).await {
            return Ok(report);
        }
        reach.note_failure(called, host.now());
        if host.now() >= give_up && (reach.refusals == 0 || reach.is_down()) {
            return Err(reach);
        }
        host.pause(LOCK_INTERVAL).await;
    }
}

impl Tables {
    /// Lets old uses of scopes lapse, and calls the members that were given up.
    fn look_after_delegations(self: &Arc<Tables>, host: &SharedHost, name: KeeperName) {
        let has_left = |id| {
            let members = host.cluster().and_then(|core| core.members());
            members.is_ok_and(|members| members.iter().all(|member| member.id != id))
        };
        let absent = self.keep_as(&**host, name, |leading| {
            let absent = leading.delegations.begin_round(has_left);
            leading.note_uses();
            leading.forget_old_notices();
            absent
        });
        self.recall_from(host, name, absent.unwrap_or_default());
    }

    /// Hears from the members with locks, and gives up the silent ones.
    async fn look_after_members(
        self: &Arc<Tables>,
        host: &SharedHost,
        name: KeeperName,
        heard: &mut BTreeMap<NodeId, Monotonic>,
    ) -> Result<(), String> {
        let begun = self.keep_as(&**host, name, |leading| {
            let members = leading.locks.members().into_iter();
            let members: Vec<_> = members.map(|member| (member, leading.guard(member))).collect();
            (leading.locks.begin_round(), members)
        });
        let Some((round, members)) = begun else { return Ok(()) };
        heard.retain(|member, _| members.iter().any(|(known, _)| known == member));
        let ask = async |(member, guard)| {
            let now = host.now();
            (member, report_of(&**host, (member, guard), (name, None), now).await)
        };
        let (mut wakes, mut silent) = (Wakes::new(), Vec::new());
        for (member, report) in all(members.into_iter().map(ask)).await {
            let now = host.now();
            match report {
                Ok(report) => {
                    heard.insert(member, now);
                    self.keep_as(&**host, name, |leading| {
                        leading.locks.on_report(member, round, &report, &mut wakes);
                    });
                }
                Err(_) if now.since(*heard.entry(member).or_insert(now)) >= LOCK_SILENCE => {
                    silent.push(member);
                }
                Err(reach) if reach.is_down() && self.delegates_locks(&**host) => {
                    self.keep_as(&**host, name, |leading| {
                        leading.locks.end_scoped(member, &mut wakes)
                    });
                }
                Err(_) => {}
            }
        }
        if !silent.is_empty() {
            let guards = self.keep_as(&**host, name, |leading| leading.guards.clone());
            let Some(mut guards) = guards else { return Ok(()) };
            self.raise_guards(host, name.site, &mut guards, &silent).await?;
            self.keep_as(&**host, name, |leading| {
                leading.guards = guards;
                for member in silent {
                    leading.locks.end_member(member, &mut wakes);
                    if self.delegates_locks(&**host) {
                        leading.give_up(member);
                    }
                }
            });
        }
        wake(host, wakes);
        Ok(())
    }

    /// Gives locks, or says why not.
    pub(crate) fn on_ask(
        self: &Arc<Tables>,
        host: SharedHost,
        site: LockSite,
        ask: LockAsk,
    ) -> Pending<Option<Bytes>> {
        let tables = Arc::clone(self);
        Box::pin(async move {
            let answer =
                tables.give(&host, site, &ask).await.map_or_else(|why| why, LockAnswer::Given);
            Some(answer.encode())
        })
    }

    async fn give(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        ask: &LockAsk,
    ) -> Result<Given, LockAnswer> {
        let early = self.first().filter(|_| ask.wants_index && planted(Bug::IndexBeforeGrant));
        let early = early.map(|first| host.visible(first));
        self.free_committed_for(host, site, ask).await?;
        let mut changes = None;
        loop {
            match self.after_recalls(host, site, ask, changes.as_ref()).await? {
                Admitted::HeldRows(held) => changes = Some(open_changes(&**host, held).await),
                Admitted::Locks { term, guard, grant, locked } => {
                    let Examined { taken, examined, end, index, granted } =
                        self.examine(host, site, ask, locked).await?;
                    let index = early.or(index);
                    let is_understood = self.has_level(&**host, LOCK_MARKS_LEVEL);
                    let granted = if is_understood { granted } else { GrantTime::Unknown };
                    return Ok(Given { term, guard, taken, examined, end, grant, index, granted });
                }
            }
        }
    }

    async fn after_recalls(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        ask: &LockAsk,
        changes: Option<&OpenChanges>,
    ) -> Result<Admitted, LockAnswer> {
        // A request that has waited is void if its session has ended meanwhile.
        let resume = |waker: &Waker| match self
            .keep(&**host, site, |leading| leading.locks.knows(ask.session))
        {
            Ok(true) => self.admit(host, site, ask, changes, waker),
            _ => Poll::Ready(Err(LockAnswer::Later)),
        };
        let first = match changes {
            None => self.admit(host, site, ask, None, Waker::noop()),
            Some(_) => resume(Waker::noop()),
        };
        if let Poll::Ready(admitted) = first {
            return admitted;
        }
        let admitted = poll_fn(|context| resume(context.waker()));
        host.within(RECALL_WAIT, admitted).await.unwrap_or(Err(LockAnswer::Later))
    }

    /// Has the keeper give the locks, once no delegate can have given them too.
    fn admit(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        ask: &LockAsk,
        changes: Option<&OpenChanges>,
        waker: &Waker,
    ) -> Poll<Result<Admitted, LockAnswer>> {
        let (mut wakes, mut to_call, now) = (Wakes::new(), None, host.now());
        let admitted = self.keep(&**host, site, |leading| {
            let locks = if ask.delegates { &ask.locks[..] } else { &[] };
            let (name, guard) = (leading.name, leading.guard(ask.member));
            leading.used_at = now;
            let grant = match leading.delegations.admit(ask.member, locks) {
                Admission::Open(grant) => grant,
                Admission::Blocked(members) => {
                    leading.locks.expect(ask);
                    leading.recalls.blocked.insert(ask.session, waker.clone());
                    to_call = Some((name, members));
                    return None;
                }
            };
            let (held, none) = (leading.locks.held_rows(ask), OpenChanges::new());
            if changes.is_none() && !held.is_empty() {
                leading.locks.expect(ask);
                return Some(Admitted::HeldRows(held));
            }
            let wanted = (0, ask.enough as usize);
            let locked = leading.locks.ask(ask, wanted, changes.unwrap_or(&none), &mut wakes);
            locked.map(|locked| Admitted::Locks { term: name.term, guard, grant, locked })
        });
        wake(host, wakes);
        if let Some((name, members)) = to_call {
            self.recall_from(host, name, members);
            return Poll::Pending;
        }
        // Without locks, the session does not wait for this answer any more.
        Poll::Ready(admitted.and_then(|admitted| admitted.ok_or(LockAnswer::Later)))
    }

    /// Looks when the rows were changed that a session can have. One that skips rows skips those
    /// that others have changed since it read them.
    async fn examine(
        &self,
        host: &SharedHost,
        site: LockSite,
        ask: &LockAsk,
        mut locked: Locked,
    ) -> Result<Examined, LockAnswer> {
        let (mut taken, mut granted) = (Vec::new(), GrantTime::default());
        loop {
            let places = std::mem::take(&mut locked.taken);
            let keys: Vec<&Bytes> = places.iter().map(|place| &ask.locks[*place].key).collect();
            // A session that has to wait gets its index later.
            let reads_next = locked.end == GivenEnd::Whole || ask.wait_policy != WaitPolicy::Waits;
            let has_scope = |lock: &WantedLock| Scope::of(&lock.key).is_some();
            let wants_index = ask.wants_index && reads_next && ask.locks.iter().any(has_scope);
            let Some(changes) = self.changed(&**host, site, &keys, wants_index).await else {
                let (session, turn) = (ask.session, ask.turn + 1);
                let keys = ask.locks.iter().flat_map(WantedLock::names).collect();
                let _ = self.free_now(host, site, &[FreedLocks { session, turn, keys }]);
                return Err(LockAnswer::Later);
            };
            let Changes { changed, index, .. } = changes;
            let has_set = keys.iter().any(|key| matches!(LockName::of(key), LockName::Rows(_)));
            granted = granted.max(if has_set { GrantTime::Unknown } else { changes.granted });
            let (mut stale, at) = (Vec::new(), |place| u32::try_from(place).unwrap_or(u32::MAX));
            for (place, changed) in places.into_iter().zip(changed) {
                if ask.wait_policy == WaitPolicy::Skips && changed > ask.seen {
                    stale.extend(ask.locks[place].names());
                } else {
                    taken.push((at(place), changed));
                }
            }
            let missing = (ask.enough as usize).saturating_sub(taken.len());
            if stale.is_empty() {
                let (examined, index) = (at(locked.examined), index.filter(|_| wants_index));
                return Ok(Examined { taken, examined, end: locked.end, index, granted });
            }
            // The turn after the session's own frees only what it has got in this one.
            let freed = FreedLocks { session: ask.session, turn: ask.turn + 1, keys: stale };
            let examined = locked.examined;
            let more = self.keep(&**host, site, |leading| {
                let mut wakes = Wakes::new();
                leading.locks.give_back(&freed, &mut wakes);
                (
                    leading.locks.ask(ask, (examined, missing), &OpenChanges::new(), &mut wakes),
                    wakes,
                )
            });
            let (more, wakes) = more?;
            wake(host, wakes);
            locked = more.ok_or(LockAnswer::Later)?;
        }
    }

    /// All sessions that had these locks before have committed, so a read barrier suffices.
    /// `None`: this member may not lead any more.
    async fn changed(
        &self,
        host: &dyn Host,
        site: LockSite,
        keys: &[&Bytes],
        wants_index: bool,
    ) -> Option<Changes> {
        if !wants_index && keys.iter().all(|key| row_of(key).is_none()) {
            let changed = vec![Timestamp::default(); keys.len()];
            return Some(Changes { changed, index: None, granted: GrantTime::default() });
        }
        // Rows of this group need no word from the others. A whole database has all its sequences
        // here, so the lock of a table that lies elsewhere stands for no row.
        let is_whole =
            || !site.is_common() && self.database(site.database).whole_in() == Some(site.group);
        let has_all = |local: &LocalGroup| {
            keys.iter().all(|key| {
                row_of(key).is_none_or(|row| local.has(row))
                    || (matches!(LockName::of(key), LockName::Table(_)) && is_whole())
            })
        };
        if self.local_group(host, site.group).filter(has_all).is_some() {
            host.barrier_within(site.group, LOCK_CALL).await.ok()?;
            let index = host.visible(site.group);
            if let Some(local) = self.local_group(host, site.group).filter(has_all) {
                let changed = |key: &&Bytes| row_of(key).map(|row| local.changed_at(row));
                let changed = keys.iter().map(changed).map(Option::unwrap_or_default);
                let granted = local.last_decided().map_or(GrantTime::Unknown, GrantTime::At);
                return Some(Changes { changed: changed.collect(), index: Some(index), granted });
            }
        }
        Box::pin(self.changed_elsewhere(host, keys)).await
    }

    /// For rows that have moved ahead of their locks, and for all moved rows below feature level 8.
    async fn changed_elsewhere(&self, host: &dyn Host, keys: &[&Bytes]) -> Option<Changes> {
        let rows: Vec<&[u8]> = keys.iter().filter_map(|key| row_of(key)).collect();
        let routes = host.within(LOCK_CALL, self.catch_up_with_rows(host, &rows)).await??;
        let remote = remote_changes(host, &routes, rows.into_iter()).await;
        let (mut readers, mut granted) = (BTreeMap::new(), GrantTime::default());
        let mut changed = |key: &[u8]| {
            if let Some(changed) = remote.get(key) {
                granted = GrantTime::Unknown;
                return *changed;
            }
            let Route::In(group) = routes.of(key) else {
                granted = GrantTime::Unknown;
                return Timestamp::default();
            };
            let reader = readers.entry(group).or_insert_with(|| self.newest.of(host, group).ok());
            let decided = reader.as_ref().and_then(|reader| reader.last_decided());
            granted = granted.max(decided.map_or(GrantTime::Unknown, GrantTime::At));
            let changed = reader.as_ref().and_then(|reader| reader.changed_at(key).ok());
            changed.unwrap_or_default()
        };
        let changed = keys.iter().map(|key| row_of(key).map(&mut changed).unwrap_or_default());
        let changed = changed.collect();
        Some(Changes { changed, index: None, granted })
    }

    /// Has this member catch up with the groups of these rows. Returns where the rows are.
    async fn catch_up_with_rows(&self, host: &dyn Host, rows: &[&[u8]]) -> Option<Arc<Routes>> {
        if let Some(known) = self.routes.known() {
            let routes: Vec<Route> = rows.iter().map(|row| known.routes.of(row)).collect();
            let has_rows = |(group, _): &&(GroupId, u32)| routes.contains(&Route::In(*group));
            let used: Vec<(GroupId, u32)> = known.places.iter().filter(has_rows).copied().collect();
            let is_current = async |(group, places): (GroupId, u32)| {
                let is_heard = self.is_silent(group) || host.barrier(group).await.is_ok();
                // Old routes cost a conflict at most, and opening a remote group a round trip.
                is_heard && self.newest_head(host, group).is_none_or(|it| it.1.places() == places)
            };
            if routes.iter().all(|route| matches!(route, Route::In(_)))
                && !all(used.into_iter().map(is_current)).await.contains(&false)
            {
                return Some(Arc::clone(&known.routes));
            }
        }
        Box::pin(self.look_again(host)).await.ok()?;
        self.routes()
    }

    /// Frees locks, if this member keeps them.
    pub(crate) fn on_free(
        &self,
        host: &SharedHost,
        site: LockSite,
        freed: &[FreedLocks],
    ) -> LockAnswer {
        match self.free_now(host, site, freed) {
            Ok(term) => LockAnswer::Freed(term),
            Err(answer) => answer,
        }
    }

    fn free_now(
        &self,
        host: &SharedHost,
        site: LockSite,
        freed: &[FreedLocks],
    ) -> Result<Term, LockAnswer> {
        let mut wakes = Wakes::new();
        let term = self.keep(&**host, site, |leading| {
            freed.iter().for_each(|freed| leading.locks.free(freed, &mut wakes));
            freed.iter().for_each(|freed| leading.notices.note_freed(freed));
            leading.recalls.note_freed(freed);
            leading.name.term
        })?;
        wake(host, wakes);
        Ok(term)
    }
}

/// Asks members about the rows that their sessions hold. Those of a silent one count as changed.
async fn open_changes(host: &dyn Host, held: BTreeMap<NodeId, Vec<Bytes>>) -> OpenChanges {
    let ask = async |(member, rows): (NodeId, Vec<Bytes>)| {
        let call = LockCall::OpenChanges(rows.clone());
        match host.within(RECALL_WAIT, call_member(host, member, &call)).await.flatten() {
            Some(LockAnswer::OpenChanges(changed)) => changed,
            _ => rows,
        }
    };
    all(held.into_iter().map(ask)).await.into_iter().flatten().collect()
}

/// The row that the holders of this lock change. A sequence has the name of its table's lock.
fn row_of(lock: &[u8]) -> Option<&[u8]> {
    match LockName::of(lock) {
        LockName::Row(row) | LockName::KeysOf(row) => Some(row),
        LockName::Table(_) => Some(lock),
        _ => None,
    }
}

/// Tells sessions that they can ask again. If that is lost, they do so later.
pub(crate) fn wake(host: &SharedHost, wakes: Wakes) {
    for (member, sessions) in wakes {
        let caller = Arc::clone(host);
        host.spawn(Box::pin(async move {
            call_member(&*caller, member, &LockCall::Wake(sessions)).await;
        }));
    }
}
