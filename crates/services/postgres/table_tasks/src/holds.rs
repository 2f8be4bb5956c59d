//! Holds: a member keeps the versions that its long transactions need (`sql_rows`, holds).
//!
//! Each session notes its oldest snapshot in memory. A task logs the oldest of those that are in
//! use for long, in all groups, and renews that. A short transaction logs nothing.
//!
//! A short disk rejects holds, and keeps versions for seconds only. So the snapshot of a running
//! DELETE is renewed often, and held alone if the usual hold is rejected.
//!
//! A database can ask for a longer history. Each leader then keeps a hold that trails the present.

use crate::limits::{CLUSTER_TIMEOUT, HOLD_RENEWALS, LONGEST_HOLD, RENEWALS_UNHELD};
use crate::{Groups, Tables, lock};
use clocks::{GroupId, Monotonic};
use replica::RequestError;
use sql_rows::limits::{RETENTION, SHORT_RETENTION, STAGES_LEVEL, TIME_MARKS_LEVEL};
use sql_rows::{Command, Past, RETENTION_HOLDER, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tasks::join::all;
use tasks::{Host, SharedHost};

/// How often the hold of a transaction that frees space is renewed, and from which age on.
const URGENT_INTERVAL: Duration = Duration::from_secs(SHORT_RETENTION.as_secs() / 5);

/// When snapshots are held.
#[derive(Clone, Copy, Debug)]
pub struct HoldLimits {
    /// How long the groups keep versions without a hold (`sql_rows::kind_with`).
    pub retention: Duration,
    /// A snapshot that is in use for longer is not held any more.
    pub longest: Duration,
}

impl Default for HoldLimits {
    fn default() -> HoldLimits {
        HoldLimits { retention: RETENTION, longest: LONGEST_HOLD }
    }
}

/// A snapshot that this member holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldSnapshot {
    pub session: u64,
    pub at: Timestamp,
    /// For how long the session has used it.
    pub age: Duration,
}

#[derive(Default)]
pub(crate) struct Holds {
    limits: HoldLimits,
    /// By the number of the session.
    sessions: Mutex<BTreeMap<u64, Slot>>,
    /// Groups in which this member may have a hold.
    groups: Mutex<BTreeSet<GroupId>>,
    /// When a transaction of this member last found no place for its stage.
    crowded_at: Mutex<Option<Monotonic>>,
}

/// Each session has a lock of its own, so that short transactions share none.
type Slot = Arc<Mutex<Option<Use>>>;

#[derive(Clone, Copy)]
struct Use {
    at: Timestamp,
    since: Monotonic,
    /// Another session has taken the snapshot, at an unknown time.
    is_imported: bool,
    frees_space: bool,
}

impl Use {
    fn new(host: &dyn Host, at: Timestamp) -> Use {
        Use { at, since: host.now(), is_imported: false, frees_space: false }
    }

    fn is_urgent(self, now: Monotonic) -> bool {
        self.frees_space && now.since(self.since) >= URGENT_INTERVAL
    }
}

/// The oldest snapshot that one session uses, until this is dropped.
pub struct SnapshotUse {
    tables: Arc<Tables>,
    session: u64,
    slot: Slot,
    at: Option<Timestamp>,
    frees_space: bool,
}

impl SnapshotUse {
    /// `session` is unique at this member.
    #[must_use]
    pub fn new(tables: &Arc<Tables>, session: u64) -> SnapshotUse {
        let slot = Slot::default();
        lock(&tables.holds.sessions).insert(session, Arc::clone(&slot));
        SnapshotUse { tables: Arc::clone(tables), session, slot, at: None, frees_space: false }
    }

    /// Must be called soon after a snapshot was taken. `None`: the session uses none.
    pub fn set(&mut self, host: &dyn Host, at: Option<Timestamp>) {
        if std::mem::replace(&mut self.at, at) != at {
            let frees_space = self.frees_space;
            *lock(&self.slot) = at.map(|at| Use { frees_space, ..Use::new(host, at) });
        }
    }

    /// Says whether the session is deleting rows, so that its hold must outlast a short disk.
    pub fn set_frees_space(&mut self, frees_space: bool) {
        if std::mem::replace(&mut self.frees_space, frees_space) != frees_space {
            lock(&self.slot).iter_mut().for_each(|used| used.frees_space = frees_space);
        }
    }

    /// Holds a snapshot at once, since it may be old already.
    pub async fn import(&mut self, host: &dyn Host, at: Timestamp) {
        self.at = Some(at);
        *lock(&self.slot) = Some(Use { is_imported: true, ..Use::new(host, at) });
        self.tables.renew_holds(host).await;
    }
}

impl Drop for SnapshotUse {
    fn drop(&mut self) {
        lock(&self.tables.holds.sessions).remove(&self.session);
    }
}

/// Works until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    let interval = tables.holds.interval();
    let (step, mut waited) = (interval.min(URGENT_INTERVAL), Duration::ZERO);
    loop {
        host.pause(step).await;
        waited += step;
        if waited >= interval
            && let Err(why) = tables.hold_history(&host).await
        {
            tracing::debug!("the history of databases is not held: {why}");
        }
        if waited >= interval || tables.holds.urgent(host.now()).is_some() {
            waited = Duration::ZERO;
            tables.renew_holds(&*host).await;
        }
    }
}

impl Holds {
    fn interval(&self) -> Duration {
        self.limits.retention / HOLD_RENEWALS
    }

    pub(crate) fn retention(&self) -> Duration {
        self.limits.retention
    }

    /// On a short disk, the stages that take the places may be waiting for the horizon. A hold
    /// would then keep them there for ever.
    pub(crate) fn note_crowded(&self, now: Monotonic) {
        *lock(&self.crowded_at) = Some(now);
    }

    /// The oldest snapshot that is to outlast a short disk.
    fn urgent(&self, now: Monotonic) -> Option<Timestamp> {
        if lock(&self.crowded_at).is_some_and(|at| now.since(at) < URGENT_INTERVAL) {
            return None;
        }
        let urgent = |slot: &Slot| lock(slot).filter(|used| used.is_urgent(now));
        lock(&self.sessions).values().filter_map(urgent).map(|used| used.at).min()
    }

    /// The snapshots that need a hold, the oldest first.
    fn due(&self, now: Monotonic) -> Vec<HeldSnapshot> {
        let due = |(session, slot): (&u64, &Slot)| {
            let used = (*lock(slot))?;
            let age = now.since(used.since);
            let is_old = used.is_imported || age >= self.interval() * RENEWALS_UNHELD;
            let is_due = (is_old || used.is_urgent(now)) && age < self.limits.longest;
            is_due.then_some(HeldSnapshot { session: *session, at: used.at, age })
        };
        let mut due: Vec<HeldSnapshot> = lock(&self.sessions).iter().filter_map(due).collect();
        due.sort_by_key(|held| held.at);
        due
    }
}

impl Tables {
    /// The same tables, whose snapshots are held within these limits.
    #[must_use]
    pub fn with_holds(mut self, limits: HoldLimits) -> Tables {
        self.holds.limits = limits;
        self
    }

    /// The oldest snapshot that this member holds.
    pub fn oldest_hold(&self, host: &dyn Host) -> Option<HeldSnapshot> {
        self.wanted_holds(host).into_values().min_by_key(|held| held.at)
    }

    /// For each group, the oldest snapshot that needs a hold and can still be read there.
    fn wanted_holds(&self, host: &dyn Host) -> BTreeMap<GroupId, HeldSnapshot> {
        let due = self.holds.due(host.now());
        if due.is_empty() {
            return BTreeMap::new();
        }
        let open = |group| sql_rows::Reader::open(&host.engine(), group).ok();
        let Some((first, reader)) = self.first().and_then(|first| Some((first, open(first)?)))
        else {
            // The holds stay as they are, until they lapse.
            return lock(&self.holds.groups).iter().map(|group| (*group, due[0])).collect();
        };
        let wanted = |group: GroupId| {
            // A member without a copy may be unable to read a group that takes writes.
            let own = open(group);
            let horizon = own.as_ref().map_or(Timestamp(0), sql_rows::Reader::horizon);
            let level = own.as_ref().unwrap_or(&reader).feature_level();
            let oldest = due.iter().find(|held| held.at >= horizon.max(reader.horizon()))?;
            (level >= STAGES_LEVEL).then_some((group, *oldest))
        };
        reader.groups().iter().copied().chain([first]).filter_map(wanted).collect()
    }

    /// Logs this member's holds, and ends those that it no longer needs. What fails is sent again
    /// with the next renewal, or lapses.
    async fn renew_holds(&self, host: &dyn Host) {
        let mut sent = BTreeMap::new();
        loop {
            let wanted = self.wanted_holds(host).into_iter().map(|(group, held)| (group, held.at));
            let wanted: BTreeMap<GroupId, Timestamp> = wanted.collect();
            let mut groups = lock(&self.holds.groups).clone();
            groups.extend(wanted.keys().chain(sent.keys()));
            // These entries may have replaced that of a snapshot which was imported meanwhile.
            if wanted == sent && groups.iter().eq(wanted.keys()) {
                return;
            }
            *lock(&self.holds.groups) = wanted.keys().copied().collect();
            let send = |group| self.send_hold(host, group, wanted.get(&group).copied());
            all(groups.into_iter().map(send)).await;
            sent = wanted;
        }
    }

    /// Keeps the history that databases have asked for, in the groups that this member leads.
    async fn hold_history(self: &Arc<Tables>, host: &SharedHost) -> Result<(), String> {
        let (Some(catalog), Some(first)) = (self.databases.catalog, self.first()) else {
            return Ok(());
        };
        let groups = self.routes().map_or(vec![first], |routes| routes.groups().to_vec());
        let led = Vec::from_iter(groups.into_iter().filter(|group| host.leads(*group).is_some()));
        if led.is_empty() || !self.has_level(&**host, TIME_MARKS_LEVEL) {
            return Ok(());
        }
        let own = self.first_group(&**host);
        let wanted = match own.as_ref().map(|first| first.stale_snapshot(self)) {
            Some(rows) => rows.and_then(catalog.retention).unwrap_or_default(),
            None => {
                let rows = self.read_for(host, None, Groups::Home, &Arc::default()).await?;
                self.read_settled(&**host, &rows, catalog.retention).await?
            }
        };
        drop(own);
        let since_ms = host.wall_ms().unsigned_abs().saturating_sub(wanted.as_millis() as u64);
        for group in led.into_iter().filter(|_| wanted > self.holds.retention()) {
            let Some(own) = self.local_group(&**host, group) else { continue };
            let at = match own.reader().past(since_ms).map_err(|failure| failure.to_string())? {
                Past::Present(mark) | Past::Earlier(mark) => mark.clock,
                Past::BeforeMarks | Past::Collected => own.reader().horizon(),
            };
            drop(own);
            let hold = Command::Hold { member: RETENTION_HOLDER, at: Some(at), frees_space: false };
            let written = host.write_within::<Command>(None, group, hold.into(), CLUSTER_TIMEOUT);
            written.await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn send_hold(&self, host: &dyn Host, group: GroupId, at: Option<Timestamp>) {
        let timeout = self.holds.interval().min(CLUSTER_TIMEOUT);
        let send = |at, frees_space| {
            let hold = Command::Hold { member: host.member(), at, frees_space };
            host.write_within::<Command>(None, group, hold.into(), timeout)
        };
        let mut written = send(at, false).await;
        if matches!(written, Err(RequestError::NoSpace))
            && let Some(urgent) = self.holds.urgent(host.now())
        {
            written = send(Some(urgent), true).await;
        }
        if let Err(error) = written {
            tracing::debug!(%group, "a snapshot is not held: {error}");
        }
    }
}
