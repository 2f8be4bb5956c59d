//! Trimmer: deletes the changes that all slots have confirmed, and gives up slots that retain too
//! much. It runs at the leader of a change log's group.
//!
//! Each of its commits depends on the log's head and on all slots. So a second trimmer, or a slot
//! that is created meanwhile, only causes a conflict.

use super::log_view::{LogPlace, LogView};
use super::slots::Slots;
use crate::limits::{IDLE_LOG_INTERVAL, TRIMMED_KEYS};
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use mutants::Threshold;
use sql_replication::limits::{REPLICATION_LEVEL, SHORT_DISK_BYTES};
use sql_replication::{ChangeLog, LogHead, Loss, Slot, SlotState};
use sql_rows::{Read, Reader, Span, Timestamp};
use sql_transactions::Direction;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use store::StoreFailure;
use tasks::{Host, SharedHost};

type DiskCheck = Box<dyn Fn() -> bool + Send + Sync>;

#[derive(Default)]
pub(crate) struct Trimmers {
    /// By database, for the logs whose groups this member leads.
    logs: Mutex<BTreeMap<u32, Trimmed>>,
    is_disk_short: OnceLock<DiskCheck>,
    /// So many groups have the list of logs, or are being sent it by this member.
    listing_groups: AtomicUsize,
}

#[derive(Default)]
struct Trimmed {
    is_running: bool,
    looked_at: Option<Monotonic>,
    slots: Vec<SlotState>,
    backlog: Backlog,
}

/// The rows that are next to be deleted, with their commits. It reaches beyond what the slots have
/// confirmed, because behind the horizon each look passes the whole log.
#[derive(Default)]
struct Backlog {
    keys: VecDeque<(Timestamp, Bytes)>,
    indexed_until: Timestamp,
}

impl Tables {
    /// Tells the trimmer how to find out whether this member is short of disk space.
    pub fn set_disk_check(&self, is_short: impl Fn() -> bool + Send + Sync + 'static) {
        drop(self.trimmers.is_disk_short.set(Box::new(is_short)));
    }

    /// The slots of the logs whose groups this member leads, as of a few seconds ago.
    #[must_use]
    pub fn led_slots(&self) -> Vec<SlotState> {
        lock(&self.trimmers.logs).values().flat_map(|log| log.slots.clone()).collect()
    }

    /// Begins to trim the logs that may need it. Call it from time to time.
    pub(crate) fn trim_logs(self: &Arc<Tables>, host: &SharedHost) {
        let routes = self.routes();
        let groups = routes.as_ref().map_or(&[][..], |routes| routes.groups());
        self.send_list(host, groups);
        let led = groups.iter().copied().filter(|group| host.leads(*group).is_some());
        // A node whose engine fails stops by itself.
        let found = led.flat_map(|group| logs_of(&**host, group).unwrap_or_default());
        let (found, now): (BTreeMap<_, _>, _) = (found.collect(), host.now());
        let mut logs = lock(&self.trimmers.logs);
        logs.retain(|database, log| log.is_running || found.contains_key(database));
        for (database, has_packs) in found {
            let log = logs.entry(database).or_default();
            let is_due =
                has_packs || log.looked_at.is_none_or(|at| now.since(at) > IDLE_LOG_INTERVAL);
            if is_due && !std::mem::replace(&mut log.is_running, true) {
                log.looked_at = Some(now);
                let (tables, trimming) = (Arc::clone(self), Arc::clone(host));
                let backlog = std::mem::take(&mut log.backlog);
                host.spawn(Box::pin(async move {
                    let trimmed = tables.trim(&trimming, database, backlog).await;
                    let logs = &mut *lock(&tables.trimmers.logs);
                    let log = logs.entry(database).or_default();
                    log.is_running = false;
                    match trimmed {
                        Ok(backlog) => log.backlog = backlog,
                        Err(why) => {
                            tracing::debug!(database, "a change log is trimmed later: {why}")
                        }
                    }
                }));
            }
        }
    }

    /// A leader finds its logs in its own group's list, but a new group gets only the shared rows
    /// that are written after it has joined. So the first group's leader writes the list again.
    fn send_list(self: &Arc<Tables>, host: &SharedHost, groups: &[GroupId]) {
        let [first, _, ..] = *groups else { return };
        let listing = &self.trimmers.listing_groups;
        if host.leads(first).is_none() || listing.load(Relaxed) == groups.len() {
            return;
        }
        let Ok(reader) = Reader::open(&host.engine(), first) else { return };
        let (span, since) = (ChangeLog::all_keys(), reader.clock());
        let Ok(list) = reader.scan(&span, Direction::Ascending, usize::MAX, since) else { return };
        listing.store(groups.len(), Relaxed);
        if list.is_empty() {
            return;
        }
        let writes = list.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let (tables, sending) = (Arc::clone(self), Arc::clone(host));
        host.spawn(Box::pin(async move {
            if tables.commit_slots(&sending, vec![Read { span, since }], writes).await != Ok(true) {
                tables.trimmers.listing_groups.store(0, Relaxed);
            }
        }));
    }

    /// Returns what is left of the backlog.
    async fn trim(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        mut backlog: Backlog,
    ) -> Result<Backlog, String> {
        const MOVES: &str = "it is on its way to another group";
        // Slots of a restored cluster are lost in any case, so that can wait for the first group.
        let restores = self.restores(host).await.unwrap_or_default();
        loop {
            let found = self.read_slots(host, database, true).await?;
            let Some(log) = found.log else { return Ok(Backlog::default()) };
            let mut place = LogPlace::of(log);
            let measure = |view: &LogView<'_>| Ok((view.head(), view.end()?));
            let (head, end) = place.look((&**host, self), measure).await?.ok_or(MOVES)?;
            let states = found.states(database, (end, restores), host.wall_ms());
            lock(&self.trimmers.logs).entry(database).or_default().slots = states;
            let all_slots = found.read_of(Slot::all_of(database));
            let ended = self.ended_slots(&**host, (database, &found), (end, restores));
            if !ended.is_empty() {
                self.commit_slots(host, vec![all_slots], ended).await?;
                continue;
            }
            let live = found.all.iter().filter(|slot| slot.loss.is_none());
            let needed = live.map(|slot| slot.restart).min();
            if needed.map_or(end, |needed| needed.bytes) <= head.trimmed_bytes {
                return Ok(backlog);
            }
            let until = needed.map_or(found.at, |needed| needed.at);
            let keys;
            let next = move |view: &LogView<'_>| Ok((backlog.next(view, head, until)?, backlog));
            (keys, backlog) = place.look((&**host, self), next).await?.ok_or(MOVES)?;
            let Some(&(trimmed_until, _)) = keys.last() else { return Ok(backlog) };
            let bytes: u64 = keys.iter().map(|(_, key)| ChangeLog::weight(key)).sum();
            let head = LogHead { trimmed_until, trimmed_bytes: head.trimmed_bytes + bytes };
            let deletions = keys.iter().map(|(_, key)| (key.clone(), None));
            let writes = deletions.chain([(log.head_key(), Some(head.encode()))]).collect();
            let reads = vec![all_slots, found.read_of(Span::key(&log.head_key()))];
            if !self.commit_slots(host, reads, writes).await? {
                keys.into_iter().rev().for_each(|key| backlog.keys.push_front(key));
            } else if keys.len() < trimmed_at_once() {
                return Ok(backlog);
            }
        }
    }

    /// The writes that delete temporary slots without a session, and mark others as lost.
    fn ended_slots(
        &self,
        host: &dyn Host,
        (database, found): (u32, &Slots),
        (end, restores): (u64, u32),
    ) -> Vec<(Bytes, Option<Bytes>)> {
        let is_short = self.trimmers.is_disk_short.get().is_some_and(|is_short| is_short());
        let write = |slot: &Slot| {
            let (key, retained) =
                (Slot::key(database, &slot.name), end.saturating_sub(slot.restart.bytes));
            if slot.is_over(host.wall_ms()) {
                return Some((key, None));
            }
            let is_idle = slot.reader(host.wall_ms()).is_none();
            let loss = match slot.clone().after_restores(restores).loss {
                _ if slot.loss.is_some() => return None,
                Some(loss) => loss,
                None if retained > found.limit_bytes => Loss::Limit,
                None if is_short && is_idle && retained > SHORT_DISK_BYTES => Loss::ShortDisk,
                None => return None,
            };
            tracing::warn!(
                slot = slot.name,
                database = slot.database,
                "a replication slot is lost: {loss}"
            );
            Some((key, Some(Slot { loss: Some(loss), ..slot.clone() }.encode())))
        };
        found.all.iter().filter_map(write).collect()
    }
}

impl Backlog {
    /// The next rows up to a commit. Only those that still exist may count as trimmed bytes.
    fn next(
        &mut self,
        view: &LogView<'_>,
        head: LogHead,
        until: Timestamp,
    ) -> Result<Vec<(Timestamp, Bytes)>, StoreFailure> {
        let begun = Timestamp(head.trimmed_until.0.saturating_sub(1));
        self.indexed_until = self.indexed_until.max(begun);
        let (settled, mut keys) = (view.settled()?, Vec::new());
        while keys.len() < trimmed_at_once() {
            match self.keys.pop_front_if(|(at, _)| *at <= until) {
                Some(next) => keys.extend(view.reader.last_value(&next.1)?.map(|_| next)),
                None if self.indexed_until >= until.min(settled) || !self.keys.is_empty() => break,
                None => {
                    let index = view.index(self.indexed_until, settled)?;
                    self.indexed_until = index.until;
                    for (at, added) in index.commits {
                        self.keys.extend(added.into_iter().map(|key| (at, key)));
                    }
                }
            }
        }
        Ok(keys)
    }
}

fn trimmed_at_once() -> usize {
    Threshold::FeedBytes.of(TRIMMED_KEYS).clamp(1, TRIMMED_KEYS)
}

/// The databases whose logs a group has, and whether each log has packs.
fn logs_of(host: &dyn Host, group: GroupId) -> Result<Vec<(u32, bool)>, StoreFailure> {
    let reader = Reader::open(&host.engine(), group)?;
    if reader.feature_level() < REPLICATION_LEVEL {
        return Ok(Vec::new());
    }
    // The list cannot be read while a new log is being committed.
    let all = reader.scan(&ChangeLog::all_keys(), Direction::Ascending, usize::MAX, reader.clock());
    let mut logs = Vec::new();
    for (key, value) in all.unwrap_or_default() {
        let log = ChangeLog::decode(value).map_err(|_| reader.corrupt("a change log"))?;
        if let (Some(database), Some(view)) = (key.last_chunk(), LogView::of(&reader, log)?) {
            logs.push((u32::from_be_bytes(*database), view.end()? > view.head().trimmed_bytes));
        }
    }
    Ok(logs)
}
