//! Locks that all nodes know: the part of the member whose sessions want them.
//!
//! The leader of a database's home keeps them, or that of their row's group (`lock_leader`). This
//! member remembers what its sessions have, so that a new keeper can learn it (`member_locks`).
//! Invariant: a lock that the keeper may have given, or was handed, is either known here or about
//! to be freed there.

pub(crate) mod commit_notices;
mod deadlocks;
mod guards;
pub(crate) mod keepers;
pub(crate) mod lock_leader;
pub(crate) mod lock_recalls;
mod member_locks;

pub use deadlocks::LocalWait;
pub(crate) use member_locks::MemberLocks;

use crate::homes::load_balancer;
use crate::limits::{
    ASKED_BYTES_MAX, CLUSTER_TIMEOUT, DELEGATIONS_LEVEL, LOCK_BYTES_MAX, LOCK_CALL, LOCK_INTERVAL,
    LOCKS_LEVEL, RETRY_INTERVAL, UNSORTED_ASKS, WRITER_TIMEOUT,
};
use crate::snapshots::group_heads;
use crate::{Groups, LastWaitReason, Tables, lock, sequences, stamps};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId, Term};
use member_locks::Asking;
use sql_rows::Timestamp;
use sql_transactions::{
    Given, GivenEnd, Grant, GrantTime, Handover, KeeperRole, LockAnswer, LockAsk, LockCall,
    LockLayout, LockName, LockSite, Recall, RowSnapshot, Scope, SequenceCall, SessionLock, SiteId,
    WaitPolicy, WantedLock, is_advisory,
};
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tasks::join::{UnderWay, first_of};
use tasks::{Host, Pending, SharedHost};

/// Locks that a session wants.
#[derive(Clone, Debug)]
pub struct LockWish {
    pub session: u64,
    pub wait_policy: WaitPolicy,
    /// How many it needs, if it skips some.
    pub enough: usize,
    /// When the rows were read. Those that were changed later are skipped.
    pub seen: Timestamp,
    /// Which sessions of this member wait for which, for locks that only it knows.
    pub waits: Vec<(u64, u64)>,
    pub locks: Vec<WantedLock>,
}

/// What a session got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockEnding {
    Given {
        /// When each row was changed last.
        taken: Vec<(WantedLock, Timestamp)>,
        /// So many of the locks were looked at.
        examined: usize,
        /// What the session waits for, or was refused.
        held: Option<Bytes>,
        /// The value of the member's guard at the keeper.
        guard: u64,
        /// The keeper is that of the session's database, and not the common one.
        has_home: bool,
        /// For [`Tables::read_from`].
        index: Option<LogIndex>,
        granted: GrantTime,
    },
    /// Those who have the lock wait for this session.
    Deadlock {
        /// It has these all the same.
        taken: Vec<WantedLock>,
    },
    /// The locks of this member have to do: some members are of a version that knows no others,
    /// there are too many, or a writer's request got no answer.
    Unknown,
    /// One sentence: why there are no locks now.
    Refused(String),
}

/// The sessions of this member.
pub trait LockOwners: Send + Sync {
    /// The session can ask again.
    fn wake(&self, session: u64);

    /// The session has lost an advisory lock, and must end.
    fn end(&self, session: u64);

    /// From now on this member gives these locks by itself. Their earlier holders, at any member,
    /// have committed no later than `clock`.
    fn accept(&self, keeper: (LockSite, Term), grant: &Grant, clock: Timestamp);

    /// It gives these locks no more. Passes on those that its sessions hold, and lets none of them
    /// be freed before `note` returns.
    fn hand_over(
        &self,
        keeper: (LockSite, Term),
        recall: &Recall,
        note: &mut dyn FnMut(Vec<SessionLock>),
    );

    /// Whether an open transaction may have changed this row.
    fn has_open_change(&self, row: &Bytes) -> bool;

    /// Which sessions wait for which, for locks that this member gives by itself.
    fn waits(&self) -> Vec<(u64, u64)> {
        Vec::new()
    }

    /// From now on, only these keepers delegate the locks of their database, or later ones.
    fn follow_layout(&self, _layout: &Arc<LockLayout>) {}

    /// The database has no keeper of its own any more.
    fn forget_site(&self, _database: u32) {}
}

impl Tables {
    /// Sets whom this member tells of locks that are free or lost.
    pub fn set_lock_owners(&self, owners: Arc<dyn LockOwners>) {
        let _ = self.locks.owners.set(owners);
    }

    /// Whether all members know such locks, as far as this one knows.
    pub fn shares_locks(&self, host: &dyn Host) -> bool {
        self.has_level(host, LOCKS_LEVEL)
    }

    /// Whether writers ask for their locks too, unless these are delegated to their member.
    pub fn delegates_locks(&self, host: &dyn Host) -> bool {
        self.has_level(host, DELEGATIONS_LEVEL)
    }

    pub(crate) fn has_level(&self, host: &dyn Host, needed: u32) -> bool {
        let MemberLocks { level, level_stale_at, .. } = &self.locks;
        if level.load(Ordering::Relaxed) < needed && host.member() != NodeId(0) {
            let index = host.visible(GroupId::CONSISTENT_CORE);
            if index >= level_stale_at.load(Ordering::Acquire)
                && let Ok(core) = host.cluster()
            {
                level.fetch_max(core.feature_level(), Ordering::Relaxed);
                level_stale_at.fetch_max(index + 1, Ordering::Release);
            }
        }
        level.load(Ordering::Relaxed) >= needed
    }

    /// Asks for the first locks of a wish, as far as one keeper has them. A session that waits is
    /// woken once it can ask again.
    pub async fn lock(self: &Arc<Tables>, host: &SharedHost, wish: &LockWish) -> LockEnding {
        let Some(first) = self.first().filter(|_| self.shares_locks(&**host)) else {
            return LockEnding::Unknown;
        };
        let bytes = self.locks.bytes();
        let is_for_rows = !wish.locks.iter().any(|lock| is_advisory(&lock.key));
        if is_for_rows && !wish.locks.iter().all(|lock| has_room(bytes, &lock.key)) {
            return LockEnding::Unknown;
        }
        if bytes > LOCK_BYTES_MAX {
            return LockEnding::Refused("the sessions of this node have too many locks".into());
        }
        let mut bytes = 0;
        let fits = |lock: &&WantedLock| {
            bytes += lock.key.len();
            bytes <= ASKED_BYTES_MAX || bytes == lock.key.len()
        };
        let locks = wish.locks.iter().take_while(fits).cloned().collect();
        let wish = LockWish { locks, waits: wish.waits.clone(), ..*wish };
        let can_do_without = self.delegates_locks(&**host)
            && wish.locks.iter().all(|lock| Scope::of(&lock.key).is_some());
        let give_up =
            host.now().after(if can_do_without { WRITER_TIMEOUT } else { CLUSTER_TIMEOUT });
        while host.now() < give_up {
            if let Some(ending) = self.ask_keepers(host, &wish, first).await {
                return ending;
            }
        }
        match can_do_without {
            true => LockEnding::Unknown,
            false => LockEnding::Refused("the leader of the tables does not answer".to_owned()),
        }
    }

    /// The same locks in the order of their keepers, if that saves many requests.
    pub fn by_keeper(&self, session: u64, locks: &[WantedLock]) -> Option<Vec<WantedLock>> {
        let layout = (locks.len() > UNSORTED_ASKS).then(|| self.locks.layout_of(session))??;
        let keeper = |lock: &WantedLock| layout.ranges.keepers(&lock.key).next();
        let keepers: Vec<_> = locks.iter().map(keeper).collect();
        (keepers.chunk_by(PartialEq::eq).count() > UNSORTED_ASKS).then(|| {
            let mut sorted: Vec<_> = keepers.into_iter().zip(locks).collect();
            sorted.sort_by_key(|(keeper, _)| *keeper);
            sorted.into_iter().map(|(_, lock)| lock.clone()).collect()
        })
    }

    /// `None`: the session has to ask again.
    async fn ask_keepers(
        self: &Arc<Tables>,
        host: &SharedHost,
        wish: &LockWish,
        first: GroupId,
    ) -> Option<LockEnding> {
        let (asking, mut place) = (Asking::begin(&self.locks, wish, first), 0);
        loop {
            let (site, wanted) = (asking.sites[place], asking.wanted);
            let call = LockCall::Ask(self.ask_of(&**host, site, wish, wanted));
            let answer = self.call_leader(&**host, site, &call).await;
            let Some(LockAnswer::Given(mut given)) = answer else {
                // What it may have got is freed before it asks again.
                drop(asking);
                Box::pin(self.prepare_next_call(host, site, answer)).await;
                return None;
            };
            if let Some(grant) = given.grant.take().filter(|_| asking.accepts(site, &given)) {
                let accept = Arc::clone(self).accept(Arc::clone(host), (site, given.term), grant);
                host.spawn(Box::pin(accept));
            }
            place += 1;
            if place < asking.sites.len() && !given.taken.is_empty() && asking.accepts(site, &given)
            {
                continue;
            }
            if asking.note((site, &given), wish.wait_policy, host.wall_ms().unsigned_abs()) {
                let changes = given.taken.iter().map(|(_, at)| *at);
                changes.max().into_iter().for_each(|at| self.stamps.note_change(at));
                return Some(ending(wish, site, &given));
            }
            // The old leader may be this member, which answers without any wait.
            host.pause(RETRY_INTERVAL).await;
            return None;
        }
    }

    /// A session that takes a delegated lock looks here whether the row has changed since it read
    /// it. So this member first applies what the earlier holders have committed.
    async fn accept(
        self: Arc<Tables>,
        host: SharedHost,
        (site, term): (LockSite, Term),
        grant: Grant,
    ) {
        let database = (!site.is_common()).then(|| self.database(site.database));
        let is_whole = database.as_ref().is_some_and(|database| !database.is_spread());
        let (groups, met) =
            (if is_whole { Groups::Home } else { Groups::All }, LastWaitReason::default());
        let clock = self.read_for(&host, database.as_deref(), groups, &met).await;
        let clock = clock.map(|snapshot| snapshot.timestamp());
        if let (Ok(clock), Some(owners)) = (clock, self.locks.owners.get()) {
            owners.accept((site, term), &grant, clock);
        }
    }

    /// Pauses after a call without success. The database may have another home by now.
    async fn prepare_next_call(
        self: &Arc<Tables>,
        host: &SharedHost,
        site: LockSite,
        answer: Option<LockAnswer>,
    ) {
        host.pause(if answer.is_some() { LOCK_INTERVAL } else { RETRY_INTERVAL }).await;
        if !site.is_common() && matches!(answer, None | Some(LockAnswer::Elsewhere(None))) {
            host.within(LOCK_CALL, self.verify_home(host, site.database)).await;
        }
    }

    fn ask_of(
        &self,
        host: &dyn Host,
        site: LockSite,
        wish: &LockWish,
        locks: &[WantedLock],
    ) -> LockAsk {
        LockAsk {
            member: host.member(),
            session: wish.session,
            turn: self.locks.next_turn(),
            delegates: self.delegates_locks(host),
            wants_index: self.first() == Some(site.group)
                && site.role == KeeperRole::Only
                && self.follows(host, site.group),
            wait_policy: wish.wait_policy,
            enough: u32::try_from(wish.enough).unwrap_or(u32::MAX),
            seen: wish.seen,
            waits: wish.waits.clone(),
            locks: locks.to_vec(),
        }
    }

    /// `None`: the leader is not known, or does not answer.
    pub(crate) async fn call_leader(
        &self,
        host: &dyn Host,
        site: LockSite,
        call: &LockCall,
    ) -> Option<LockAnswer> {
        let leader = self.likely_leader(host, site.group)?;
        let answer = call_about(host, (site, None), leader, call).await;
        self.note_leader(
            site.group,
            match answer {
                Some(LockAnswer::Elsewhere(leader)) => leader,
                Some(_) => Some(leader),
                None => None,
            },
        );
        answer
    }

    /// A member without a copy of the group does not know its leader, but others do.
    pub(crate) fn likely_leader(&self, host: &dyn Host, group: GroupId) -> Option<NodeId> {
        host.leader(group).or_else(|| *lock(&self.locks.leaders).get(&group)?).or_else(|| {
            let members = host.cluster().and_then(|core| core.members()).unwrap_or_default();
            let others = members.len().max(1);
            let place = usize::try_from(host.random() % others as u128).unwrap_or(0);
            members.get(place).map(|member| member.id)
        })
    }

    /// Notes what the last call has shown about the leader.
    pub(crate) fn note_leader(&self, group: GroupId, leader: Option<NodeId>) {
        lock(&self.locks.leaders).insert(group, leader);
    }

    /// Frees those of these locks that the session has.
    pub fn unlock(&self, session: u64, keys: &[Bytes]) {
        self.locks.unlock(session, keys);
    }

    /// Returns once the leader knows which locks the session has freed. Others may be refused them
    /// until then.
    pub async fn freed(&self, session: u64) {
        self.locks.freed(session).await;
    }

    /// The session waits for no lock any more.
    pub fn stop_waiting(&self, session: u64) {
        self.unlock(session, &[]);
    }

    /// The session is over.
    pub fn end_locks(&self, session: u64) {
        self.locks.close_session(session);
    }

    /// Whether the leader has yet to learn of locks that the session has freed.
    pub fn is_freeing(&self, session: u64) -> bool {
        self.locks.is_freeing(session)
    }

    /// What this member's sessions wait for at the leader, and those of their locks there that have
    /// such names.
    pub fn leader_locks(&self, is_meant: impl Fn(&Bytes) -> bool) -> Vec<SessionLock> {
        self.locks.shown(is_meant)
    }

    /// Begins to answer a call of another member's tasks. `None`: it is not known here.
    pub fn on_call(
        self: &Arc<Tables>,
        host: SharedHost,
        mut content: Bytes,
    ) -> Pending<Option<Bytes>> {
        match content.first().copied() {
            Some(SequenceCall::KIND | sequences::KIND) => {
                return self.on_sequence_call(host, content);
            }
            Some(group_heads::KIND) => return self.on_head_call(host, &content),
            Some(crate::homes::relays::KIND) => {
                return Box::pin(ready(Some(self.on_relay_call(&content))));
            }
            Some(stamps::KIND) => return self.on_stamp_call(host, content),
            Some(deadlocks::KIND) => return Box::pin(ready(Some(self.own_waits().encode()))),
            Some(load_balancer::KIND) => return Box::pin(ready(Some(self.take_work()))),
            _ => {}
        }
        let (Ok(site), Ok(call)) = (LockSite::unwrap(&mut content), LockCall::decode(content))
        else {
            return Box::pin(ready(None));
        };
        // Without a first group, this member leads nothing.
        let common = LockSite::common(self.first().unwrap_or(GroupId::CONSISTENT_CORE));
        let Some((site, layout)) = site else { return self.on_lock_call(host, common, call) };
        if !self.is_of_tables(&*host, site.group) {
            return Box::pin(ready(None));
        }
        // The entry keeps the database's keepers from ending as idle.
        drop(self.database(site.database));
        layout.into_iter().for_each(|layout| self.adopt_layout(layout));
        if self.locks.layout(site.database).is_some_and(|known| known.main.epoch >= site.epoch) {
            return self.on_lock_call(host, site, call);
        }
        let tables = Arc::clone(self);
        Box::pin(async move {
            host.within(LOCK_CALL / 2, tables.verify_home(&host, site.database)).await;
            tables.on_lock_call(host, site, call).await
        })
    }

    fn on_lock_call(
        self: &Arc<Tables>,
        host: SharedHost,
        site: LockSite,
        call: LockCall,
    ) -> Pending<Option<Bytes>> {
        let answer = match call {
            LockCall::Ask(_) | LockCall::Free(_) | LockCall::FreeWithCommit(_)
                if site.group == GroupId::CONSISTENT_CORE =>
            {
                LockAnswer::Elsewhere(None)
            }
            LockCall::Ask(ask) => return self.on_ask(host, site, ask),
            LockCall::Free(freed) => self.on_free(&host, site, &freed),
            LockCall::FreeWithCommit(notice) => self.on_notice(&host, site, notice),
            LockCall::Report { term, guard, is_whole } => {
                self.locks.report((site, term), guard, is_whole)
            }
            LockCall::Wake(sessions) => {
                let owners = self.locks.owners.get();
                owners.iter().for_each(|all| sessions.iter().for_each(|one| all.wake(*one)));
                LockAnswer::Done
            }
            LockCall::Recall { .. } if !self.locks.is_current(site) => LockAnswer::Elsewhere(None),
            LockCall::Recall { term, guard, recall } => {
                let mut handover = Handover { turn: 0, sessions: Vec::new() };
                let note = &mut |held| handover = self.locks.note_handover(guard, held);
                if let Some(owners) = self.locks.owners.get() {
                    // Another thread may have adopted it just now, and not told them yet.
                    self.locks.layout(site.database).inspect(|it| owners.follow_layout(it));
                    owners.hand_over((site, term), &recall, note);
                }
                LockAnswer::HandedOver(handover)
            }
            LockCall::OpenChanges(mut rows) => {
                let owners = self.locks.owners.get();
                rows.retain(|row| owners.is_some_and(|all| all.has_open_change(row)));
                LockAnswer::OpenChanges(rows)
            }
        };
        Box::pin(ready(Some(answer.encode())))
    }
}

/// Listed sets leave space to single rows, and those to advisory locks: the check at commit cannot
/// replace these.
fn has_room(used_bytes: usize, key: &[u8]) -> bool {
    match LockName::of(key) {
        LockName::Rows(set) if !set.hashes.is_empty() => {
            used_bytes + key.len() <= LOCK_BYTES_MAX / 2
        }
        _ => used_bytes <= LOCK_BYTES_MAX / 4 * 3,
    }
}

fn ending(wish: &LockWish, site: LockSite, given: &Given) -> LockEnding {
    let lock = |(place, written): &(u32, Timestamp)| {
        wish.locks.get(*place as usize).map(|lock| (lock.clone(), *written))
    };
    let taken = given.taken.iter().filter_map(lock);
    let held = match given.end {
        GivenEnd::Deadlock(_) => {
            return LockEnding::Deadlock { taken: taken.map(|(lock, _)| lock).collect() };
        }
        GivenEnd::Held(place) => wish.locks.get(place as usize).map(|lock| lock.key.clone()),
        GivenEnd::Whole => None,
    };
    let (taken, examined) = (taken.collect(), given.examined as usize);
    let Given { guard, index, granted, .. } = *given;
    LockEnding::Given { taken, examined, held, guard, has_home: !site.is_common(), index, granted }
}

/// `None`: the member does not answer in time.
pub(crate) async fn call_member(
    host: &dyn Host,
    member: NodeId,
    call: &LockCall,
) -> Option<LockAnswer> {
    let answer = host.within(LOCK_CALL, host.call(member, call.encode())).await??;
    LockAnswer::decode(answer).ok()
}

/// The same for a call to or from the keeper of a site.
pub(crate) async fn call_about(
    host: &dyn Host,
    (site, layout): (LockSite, Option<&LockLayout>),
    member: NodeId,
    call: &LockCall,
) -> Option<LockAnswer> {
    let answer =
        host.within(LOCK_CALL, host.call(member, site.wrap(layout, call.encode()))).await??;
    LockAnswer::decode(answer).ok()
}

/// Tells the keepers which locks are free, until it is dropped. A silent one delays no other.
pub(crate) async fn free((host, tables): (SharedHost, Arc<Tables>)) {
    let mut telling = UnderWay::new();
    tables.locks.end_all_telling();
    loop {
        let next = async { Some(tables.locks.next_freed().await) };
        let told = async {
            match telling.next().await {
                Some(()) => None,
                None => std::future::pending().await,
            }
        };
        if let Some((site, freed)) = first_of(next, told).await {
            telling.push(tell_freed(&host, &tables, site, LockCall::Free(freed)));
        }
    }
}

async fn tell_freed(host: &SharedHost, tables: &Arc<Tables>, id: SiteId, call: LockCall) {
    while let Some(site) = tables.first().and_then(|first| tables.locks.site(id, first)) {
        let answer = tables.call_leader(&**host, site, &call).await;
        if let Some(LockAnswer::Freed(term)) = answer
            && tables.locks.is_last_keeper(site, term)
        {
            break;
        }
        Box::pin(tables.prepare_next_call(host, site, answer)).await;
    }
    tables.locks.end_telling(id);
}
