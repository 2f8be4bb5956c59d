//! Change Watch: looks at what this node has applied, for clients that wait for keys or messages.
//!
//! One task for each group does it for all of them, and only while there are any. It looks at a key
//! when a client comes or goes there, and when one of the key's subjects has changed
//! (`node::Waiter`). It polls a group that this node has no copy of.

use crate::blocking::waiting_line::Look;
use crate::front_end::Shared;
use crate::limits::{AWAITED_QUICKLY, LOOKS_INTERVAL, REMOTE_INTERVAL};
use crate::slots::watching;
use clocks::{GroupId, LogIndex};
use node::{Changed, NodeHandle, Waiter};
use redis_commands::{Call, Found, database_number, database_subject, message_subject};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use store::{StoreFailure, Subject};
use structures::Reader;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

const CORE: GroupId = GroupId::CONSISTENT_CORE;

/// Subscribers hear what is published from now on. Returns whether they heard before.
pub(crate) async fn listen(node: &NodeHandle, shared: &Arc<Shared>) -> Result<bool, String> {
    if shared.slots.is_some() {
        return watching::listen(node, shared).await;
    }
    let group = shared.group.caught_up(node).await?;
    let engine = Arc::clone(node.engine());
    let read = move || redis_commands::next_message(&Reader::open(&engine, group)?);
    let next = node.read_group(group, read).await.map_err(|error| format!("ERR {error}"))?;
    let heard = shared.subscriptions.begin([(group, next)].into());
    begin(node, shared);
    Ok(heard)
}

/// Begins to watch, unless another client already has. This node must have opened the group.
pub(crate) fn begin(node: &NodeHandle, shared: &Arc<Shared>) {
    if shared.slots.is_some() {
        return watching::begin(node, shared);
    }
    let Some(group) = shared.group.known(node) else { return };
    if !shared.is_watching.swap(true, Ordering::Relaxed) {
        tokio::spawn(shared.supervised(node, move |node, shared| watch(node, shared, group)));
    }
    shared.waiting.wake_watches();
}

/// Watches one group until the node stops.
pub(crate) async fn watch(node: NodeHandle, shared: Arc<Shared>, group: GroupId) {
    let wake = Arc::<Notify>::default();
    shared.waiting.add_watch(group, &wake);
    while !node.is_stopping() {
        // A new watch looks at all keys.
        drop(shared.waiting.take_due(group));
        if is_idle(&shared) {
            wake.notified().await;
        } else if let Err(why) = ChangeWatch::new(&node, &shared, group, &wake).run(&wake).await {
            tracing::warn!(%group, "waiting clients were told nothing: {why}");
            sleep(REMOTE_INTERVAL).await;
        }
    }
}

fn is_idle(shared: &Shared) -> bool {
    shared.waiting.is_empty() && shared.subscriptions.is_empty()
}

struct ChangeWatch {
    node: NodeHandle,
    shared: Arc<Shared>,
    group: GroupId,
    waiter: Waiter,
    /// Invariant: each map is the reverse of the other.
    subjects_of: BTreeMap<Look, Vec<Subject>>,
    looks_of: BTreeMap<Subject, BTreeSet<Look>>,
    /// The numbers of the databases in which keys were looked at.
    databases: BTreeMap<u8, u32>,
    is_all_due: bool,
}

impl ChangeWatch {
    fn new(node: &NodeHandle, shared: &Arc<Shared>, group: GroupId, wake: &Arc<Notify>) -> Self {
        ChangeWatch {
            node: node.clone(),
            shared: Arc::clone(shared),
            group,
            waiter: node.waiter(group, wake),
            subjects_of: BTreeMap::new(),
            looks_of: BTreeMap::new(),
            databases: BTreeMap::new(),
            is_all_due: true,
        }
    }

    /// Returns once no client waits.
    async fn run(mut self, wake: &Notify) -> Result<(), String> {
        let (node, has_slots) = (self.node.clone(), self.shared.slots.is_some());
        let (mut next_poll, mut map_seen) = (Instant::now(), 0);
        while !is_idle(&self.shared) {
            let (begun, is_here) = (Instant::now(), node.engine().holds(self.group));
            if !is_here && begun >= next_poll {
                (self.is_all_due, next_poll) = (true, begun + REMOTE_INTERVAL);
            }
            // Group 0 has the map that says which keys may be in this group.
            if has_slots && node.applied(CORE) != map_seen {
                (self.is_all_due, map_seen) = (true, node.applied(CORE));
            }
            let due = self.take_due();
            // Another member's state is waited for, and patterns or many keys can take long.
            let is_quick = is_here
                && due.len() <= AWAITED_QUICKLY
                && !self.shared.subscriptions.has_patterns();
            let look = move || self.look(due).map(|()| self);
            let looked =
                if is_quick { Ok(look()) } else { tokio::task::spawn_blocking(look).await };
            self = looked.map_err(|why| why.to_string())?.map_err(|why| why.to_string())?;
            tokio::select! {
                () = std::future::ready(()), if self.is_all_due => {}
                () = wake.notified() => {}
                () = sleep_until(next_poll), if !is_here => {}
                () = node.applied_beyond(CORE, map_seen), if has_slots => {}
                () = node.stopping() => break,
            }
            sleep_until(begun + LOOKS_INTERVAL).await;
        }
        Ok(())
    }

    /// The keys that have to be looked at.
    fn take_due(&mut self) -> BTreeSet<Look> {
        let mut due = self.shared.waiting.take_due(self.group);
        match (self.waiter.take(), std::mem::take(&mut self.is_all_due)) {
            (Changed::Subjects(changed), false) => {
                let looks = changed.iter().filter_map(|subject| self.looks_of.get(subject));
                due.extend(looks.flatten().cloned());
            }
            _ => {
                self.databases.clear();
                due.extend(self.shared.waiting.looks());
            }
        }
        due
    }

    /// Calls the clients whose keys have something, and delivers messages.
    fn look(&mut self, due: BTreeSet<Look>) -> Result<(), StoreFailure> {
        let reader = Reader::open(self.node.engine(), self.group)?;
        for (index, known) in &self.databases {
            self.is_all_due |= database_number(&reader, *index)? != *known;
        }
        for look in due {
            let is_awaited = self.shared.waiting.has(&look);
            let found = if is_awaited { self.found(&reader, &look)? } else { Found::default() };
            self.shared.waiting.call(&look, found.clients);
            self.set_subjects(look, found.subjects, reader.applied());
        }
        let databases = self.databases.keys().map(|index| database_subject(*index));
        for subject in databases.chain([message_subject()]) {
            self.waiter.add(subject, reader.applied());
        }
        self.shared.subscriptions.deliver(self.group, &reader)
    }

    fn found(&mut self, reader: &Reader, (index, words): &Look) -> Result<Found, StoreFailure> {
        let look = Call { database: *index, arguments: words.clone() };
        if self.shared.slots.is_some() {
            return watching::found(&self.node, &self.shared, self.group, reader, &look);
        }
        if let Entry::Vacant(unknown) = self.databases.entry(*index) {
            unknown.insert(database_number(reader, *index)?);
        }
        redis_commands::found(reader, &look)
    }

    /// The key is looked at again when one of these has changed after the entry `seen`.
    fn set_subjects(&mut self, look: Look, subjects: Vec<Subject>, seen: LogIndex) {
        let before = self.subjects_of.remove(&look).unwrap_or_default();
        for gone in before.iter().filter(|subject| !subjects.contains(subject)) {
            if let Entry::Occupied(mut looks) = self.looks_of.entry(*gone) {
                looks.get_mut().remove(&look);
                if looks.get().is_empty() {
                    looks.remove();
                    self.waiter.remove(*gone);
                }
            }
        }
        for new in subjects.iter().filter(|subject| !before.contains(subject)) {
            self.looks_of.entry(*new).or_default().insert(look.clone());
            self.waiter.add(*new, seen);
        }
        if !subjects.is_empty() {
            self.subjects_of.insert(look, subjects);
        }
    }
}
