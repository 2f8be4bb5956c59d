//! Keepers: begins and ends the keepers of locks at this member (`lock_leader`).
//!
//! The common keeper runs whenever this member leads the first group. That of a database begins
//! with the first call for it, and ends when the database moves or has been idle for long. So an
//! election costs nothing for the databases that are not in use.

use super::lock_leader::{Leading, lead};
use crate::limits::{LEAD_INTERVAL, LOCKS_LEVEL};
use crate::{Tables, lock};
use clocks::{GroupId, Term};
use sql_transactions::{LockAnswer, LockSite, SiteId};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use tasks::{Host, SharedHost};

#[derive(Default)]
pub(crate) struct Keepers(Mutex<State>);

#[derive(Default)]
struct State {
    all: BTreeMap<SiteId, Keeper>,
    /// How many have begun.
    count: u32,
    /// Those that have no task yet.
    wanted: Vec<KeeperName>,
    starter: Option<Waker>,
}

/// Tells a keeper from all others of this member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct KeeperName {
    pub(super) site: LockSite,
    pub(super) term: Term,
    pub(super) number: u32,
}

struct Keeper {
    name: KeeperName,
    /// `None` until the members were asked.
    leading: Option<Leading>,
}

/// Ends a keeper when its task ends or is dropped.
struct Running(Arc<Tables>, KeeperName);

impl State {
    fn add(&mut self, site: LockSite, term: Term) -> KeeperName {
        self.count = self.count.wrapping_add(1);
        let name = KeeperName { site, term, number: self.count };
        self.all.insert(site.id(), Keeper { name, leading: None });
        name
    }
}

impl Keepers {
    /// Has a keeper give locks from now on, unless it was ended.
    pub(super) fn open(&self, name: KeeperName, leading: Leading) {
        let mut state = lock(&self.0);
        let keeper = state.all.get_mut(&name.site.id()).filter(|keeper| keeper.name == name);
        keeper.into_iter().zip([leading]).for_each(|(keeper, it)| keeper.leading = Some(it));
    }

    pub(super) fn has(&self, name: KeeperName) -> bool {
        lock(&self.0).all.get(&name.site.id()).is_some_and(|keeper| keeper.name == name)
    }

    pub(crate) fn end(&self, database: u32) {
        lock(&self.0).all.retain(|(own, _), _| *own != database);
    }

    /// Ends the keepers that a database had in earlier epochs.
    pub(crate) fn end_earlier(&self, site: LockSite) {
        let is_earlier = |own: LockSite| own.database == site.database && own.epoch < site.epoch;
        lock(&self.0).all.retain(|_, keeper| !is_earlier(keeper.name.site));
    }

    /// Which sessions wait for which at each keeper, with the keeper's group.
    pub(super) fn waits(&self) -> Vec<(u64, u64, Option<GroupId>)> {
        let state = lock(&self.0);
        let open = state.all.values().filter_map(|keeper| keeper.leading.as_ref());
        let waits = |it: &Leading| {
            let group = Some(it.name.site.group);
            it.locks.waits().into_iter().map(move |(waiter, holder)| (waiter, holder, group))
        };
        open.flat_map(waits).collect()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        lock(&self.0.keepers.0).all.retain(|_, keeper| keeper.name != self.1);
    }
}

impl Running {
    async fn run(self, host: SharedHost) {
        if let Err(why) = lead(&host, &self.0, self.1).await {
            tracing::debug!("locks are given later: {why}");
        }
    }
}

/// Runs the common keeper whenever this member leads the first group, until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    loop {
        let change = tables.next_change(&*host);
        // A node whose engine fails stops by itself.
        let first = tables.find_first(&*host).ok().flatten();
        if let Some(first) = first
            && let Some(term) = host.leads(first)
            && host.cluster().is_ok_and(|core| core.feature_level() >= LOCKS_LEVEL)
        {
            let name = lock(&tables.keepers.0).add(LockSite::common(first), term);
            Running(Arc::clone(&tables), name).run(Arc::clone(&host)).await;
        }
        host.pause(LEAD_INTERVAL).await;
        tables.idle_unless_leading(&*host, change).await;
    }
}

/// Begins the keepers that calls have asked for, until it is dropped.
pub(crate) async fn run_for_homes((host, tables): (SharedHost, Arc<Tables>)) {
    loop {
        let wanted = poll_fn(|context| {
            let mut state = lock(&tables.keepers.0);
            state.starter = Some(context.waker().clone());
            state.wanted.pop().map_or(Poll::Pending, Poll::Ready)
        });
        let running = Running(Arc::clone(&tables), wanted.await);
        host.spawn(Box::pin(running.run(Arc::clone(&host))));
    }
}

impl Tables {
    /// Does something with the locks of a site, if this member leads it and knows them.
    pub(super) fn keep<T>(
        &self,
        host: &dyn Host,
        site: LockSite,
        work: impl FnOnce(&mut Leading) -> T,
    ) -> Result<T, LockAnswer> {
        let Some(term) = host.leads(site.group) else {
            return Err(LockAnswer::Elsewhere(host.leader(site.group)));
        };
        let is_meant = |keeper: &&mut Keeper| (keeper.name.site, keeper.name.term) == (site, term);
        if let Some(keeper) = lock(&self.keepers.0).all.get_mut(&site.id()).filter(is_meant) {
            return keeper.leading.as_mut().map(work).ok_or(LockAnswer::Later);
        }
        if !self.locks.is_current(site) {
            return Err(LockAnswer::Elsewhere(None));
        }
        let mut state = lock(&self.keepers.0);
        if !site.is_common() && state.all.get_mut(&site.id()).filter(is_meant).is_none() {
            let name = state.add(site, term);
            state.wanted.push(name);
            state.starter.take().into_iter().for_each(Waker::wake);
        }
        Err(LockAnswer::Later)
    }

    /// The same, unless this keeper has ended.
    pub(super) fn keep_as<T>(
        &self,
        host: &dyn Host,
        name: KeeperName,
        work: impl FnOnce(&mut Leading) -> T,
    ) -> Option<T> {
        (host.leads(name.site.group) == Some(name.term)).then_some(())?;
        let mut state = lock(&self.keepers.0);
        let keeper = state.all.get_mut(&name.site.id()).filter(|keeper| keeper.name == name)?;
        keeper.leading.as_mut().map(work)
    }
}
