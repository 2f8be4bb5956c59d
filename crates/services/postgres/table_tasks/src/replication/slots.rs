//! Creates, lists, changes and drops slots, each in a small transaction.
//!
//! A new slot depends on the head of the log, and the trimmer depends on the slots. So whichever
//! commits second runs again, and no slot begins in a part of the log that is gone.

use super::HeldSlot;
use super::log_view::{LogPlace, LogView};
use crate::limits::{CLUSTER_TIMEOUT, LOG_POLL, SLOT_GRACE};
use crate::{Attempts, Ending, Groups, Tables, lock, unread};
use bytes::Bytes;
use mutants::{Bug, planted};
use sql_replication::limits::{RETAINED_BYTES, SLOTS_MAX};
use sql_replication::{ChangeLog, Lsn, Position, Reader, Slot, SlotError, SlotState};
use sql_rows::{Commit, Read, Span, Timestamp, Write};
use sql_transactions::{Direction, RowSnapshot};
use std::sync::Arc;
use tasks::SharedHost;

/// What one snapshot has of a database.
pub(super) struct Slots {
    pub(super) at: Timestamp,
    pub(super) log: Option<ChangeLog>,
    pub(super) all: Vec<Slot>,
    /// What a slot may retain.
    pub(super) limit_bytes: u64,
}

impl Slots {
    pub(super) fn read_of(&self, span: Span) -> Read {
        Read { span, since: self.at }
    }

    /// Without a log, positions are timestamps.
    fn lsn(&self, slot: &Slot, bytes: u64) -> Lsn {
        self.log.map_or(Lsn(slot.restart.at.0), |log| log.lsn(bytes))
    }

    fn named(&self, name: &str, now_ms: i64) -> Option<&Slot> {
        self.all.iter().find(|slot| slot.name == name && !slot.is_over(now_ms))
    }
}

impl Tables {
    /// Returns where the slot begins. A temporary one lasts as long as it is held.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn create_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, name): (u32, &str),
        is_temporary: bool,
        by: &Reader,
    ) -> Result<(Lsn, Timestamp, Option<HeldSlot>), SlotError> {
        let restores = self.restores(host).await?;
        let give_up = host.now().after(CLUSTER_TIMEOUT);
        loop {
            let found = self.read_slots(host, database, false).await?;
            if found.named(name, host.wall_ms()).is_some() {
                return Err(SlotError::Exists);
            }
            if found.all.len() >= SLOTS_MAX {
                return Err(SlotError::TooMany);
            }
            let mut at = found.at;
            if planted(Bug::SlotBeginsLate) {
                at = self.read_slots(host, database, false).await?.at;
            }
            let mut bytes = 0;
            if let Some(log) = found.log {
                let measure = move |view: &LogView<'_>| view.bytes_until(at);
                bytes = LogPlace::of(log).await_answer((&**host, self), at, measure).await?;
            }
            let lease = is_temporary.then(|| HeldSlot::new_lease(&**host, by));
            let slot = Slot {
                name: name.to_owned(),
                database: by.database.clone(),
                restart: Position { at, bytes },
                confirmed: bytes,
                is_temporary,
                lease,
                loss: None,
                restores,
            };
            let key = Slot::key(database, name);
            // The root goes with its database, and changes with the first publication.
            let root = sql_transactions::DatabaseRows { database, ..Default::default() }.root();
            let head = found.log.map(|log| Span::key(&log.head_key()));
            let spans = [Span::key(&key), root].into_iter().chain(head);
            let reads = spans.map(|span| found.read_of(span)).collect();
            if self.commit_slots(host, reads, vec![(key, Some(slot.encode()))]).await? {
                let held = is_temporary.then(|| HeldSlot::keep(host, self, database, &slot));
                return Ok((found.lsn(&slot, bytes), found.at, held));
            }
            if host.now() > give_up {
                return Err("the slot could not be created in time".to_owned().into());
            }
        }
    }

    /// `own` is the session's hold of the slot, if it has one.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn drop_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        slot: (u32, &str),
        own: Option<&HeldSlot>,
    ) -> Result<(), SlotError> {
        let token = own.map(HeldSlot::token);
        self.change_free_slot(host, slot, token, |_| Ok(None)).await.map(drop)
    }

    /// Makes the caller the slot's only reader.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn hold_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, name): (u32, &str),
        by: &Reader,
    ) -> Result<HeldSlot, SlotError> {
        let restores = self.restores(host).await?;
        let token = HeldSlot::new_lease(&**host, by).token;
        let take = |slot: Slot| match slot.clone().after_restores(restores).loss {
            Some(loss) => Err(SlotError::Lost(loss)),
            None => {
                let lease = sql_replication::Lease { token, ..HeldSlot::new_lease(&**host, by) };
                Ok(Some(Slot { lease: Some(lease), ..slot }))
            }
        };
        let slot = self.change_free_slot(host, (database, name), Some(token), take).await?;
        Ok(HeldSlot::keep(host, self, database, &slot.expect("it was not dropped")))
    }

    /// # Errors
    /// One sentence: why the slots cannot be read now.
    pub async fn list_slots(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
    ) -> Result<Vec<SlotState>, String> {
        let found = self.read_slots(host, database, true).await?;
        if found.all.is_empty() {
            return Ok(Vec::new());
        }
        let (restores, mut end) = (self.restores(host).await?, 0);
        if let Some(log) = found.log {
            let measure = |view: &LogView<'_>| view.end().map(Some);
            end = LogPlace::of(log).await_answer((&**host, self), found.at, measure).await?;
        }
        Ok(found.states(database, (end, restores), host.wall_ms()))
    }

    /// A position behind all acknowledged commits of a database, and its log.
    ///
    /// # Errors
    /// One sentence: why the log cannot be read now.
    pub async fn end_of_log(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
    ) -> Result<(Lsn, Option<ChangeLog>), String> {
        let Slots { at, log, .. } = self.read_slots(host, database, false).await?;
        let Some(log) = log else { return Ok((Lsn(at.0), None)) };
        // The count has the commits of a stage before they are folded.
        let measure = move |view: &LogView<'_>| {
            let is_known =
                view.reader.clock() >= at && view.reader.unresolved(&log.rows(), at)?.is_none();
            is_known.then(|| view.end()).transpose()
        };
        let end = LogPlace::of(log).await_answer((&**host, self), at, measure).await?;
        Ok((log.lsn(end), Some(log)))
    }

    /// As [`Tables::change_slot`], unless another lease than the one with `token` has the slot. A
    /// reader that has just left needs a moment to give its lease back.
    async fn change_free_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        slot: (u32, &str),
        token: Option<u128>,
        change: impl Fn(Slot) -> Result<Option<Slot>, SlotError>,
    ) -> Result<Option<Slot>, SlotError> {
        let give_up = host.now().after(SLOT_GRACE);
        let if_free = |slot: Slot| match slot.reader(host.wall_ms()) {
            Some(other) if Some(other.token) != token => Err(SlotError::Active(other.process_id)),
            _ => change(slot),
        };
        loop {
            match self.change_slot(host, slot, &if_free).await {
                Err(SlotError::Active(_)) if host.now() < give_up => host.pause(5 * LOG_POLL).await,
                changed => return changed,
            }
        }
    }

    /// Replaces a slot by what `change` returns, and returns that.
    pub(super) async fn change_slot(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, name): (u32, &str),
        change: impl Fn(Slot) -> Result<Option<Slot>, SlotError>,
    ) -> Result<Option<Slot>, SlotError> {
        let (key, give_up) = (Slot::key(database, name), host.now().after(CLUSTER_TIMEOUT));
        while host.now() < give_up {
            let found = self.read_slots(host, database, false).await?;
            let new = change(found.named(name, host.wall_ms()).ok_or(SlotError::Missing)?.clone())?;
            let write = (key.clone(), new.as_ref().map(Slot::encode));
            if self.commit_slots(host, vec![found.read_of(Span::key(&key))], vec![write]).await? {
                return Ok(new);
            }
        }
        Err("the slot could not be changed in time".to_owned().into())
    }

    /// Returns `false` after a conflict.
    pub(super) async fn commit_slots(
        self: &Arc<Tables>,
        host: &SharedHost,
        reads: Vec<Read>,
        writes: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<bool, String> {
        let writes = writes.into_iter().map(|(key, value)| Write { key, value }).collect();
        let (commit, attempts) =
            (Commit { reads, writes, ..Commit::default() }, Attempts::new(host.random()));
        match self.commit(host, &attempts, commit).await {
            Ending::Committed(_) => Ok(true),
            Ending::Conflict => Ok(false),
            Ending::Refused(why) => Err(format!("the slot cannot be written now: {why}")),
            Ending::Unknown => Err("it is unknown whether the slot was written".to_owned()),
        }
    }

    /// The limit takes a look at all databases, so it is read only if it is wanted.
    pub(super) async fn read_slots(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        wants_limit: bool,
    ) -> Result<Slots, String> {
        let (known, wait_reason) = (self.database(database), Arc::default());
        let began = host.now();
        let snapshot = self.read_for(host, Some(&known), Groups::Home, &wait_reason).await?;
        let catalog = self.databases.catalog.filter(|_| wants_limit);
        let read = move |rows: Arc<dyn RowSnapshot>| {
            let log = rows.get(&ChangeLog::key(database)).ok()?.map(ChangeLog::decode);
            let all = rows.scan(&Slot::all_of(database), Direction::Ascending, usize::MAX).ok()?;
            let all = all.into_iter().map(|(_, value)| Slot::decode(value).ok());
            let (at, log, all) =
                (rows.timestamp(), log.transpose().ok()?, all.collect::<Option<Vec<_>>>()?);
            let catalog = catalog.filter(|_| !all.is_empty());
            let limit = catalog.map_or(Some(RETAINED_BYTES), |it| (it.slot_bytes)(rows, database));
            Some(Slots { at, log, all, limit_bytes: limit? })
        };
        let mut slots = self.read_settled(&**host, &snapshot, read).await?;
        let leases = slots.all.iter_mut().filter_map(|slot| slot.lease.as_mut());
        lock(&self.slot_leases).end_abandoned(database, leases, (began, host.now()));
        Ok(slots)
    }

    /// How often the cluster was restored or revived. Each of these involves the first group.
    pub(super) async fn restores(&self, host: &SharedHost) -> Result<u32, String> {
        let first = self.first().ok_or("the tables were never read")?;
        host.barrier_within(first, CLUSTER_TIMEOUT).await.map_err(|error| unread(&error))?;
        let read = host.read(move |engine| Ok(sql_rows::Reader::open(engine, first)?.restores()));
        read.await.ok_or("the node stops")?.map_err(|error: store::StoreFailure| error.to_string())
    }
}

impl Slots {
    /// In a log with this end, and a cluster with so many restores.
    pub(super) fn states(
        &self,
        database: u32,
        (end, restores): (u64, u32),
        now_ms: i64,
    ) -> Vec<SlotState> {
        let state = |slot: Slot| SlotState {
            database,
            is_temporary: slot.is_temporary,
            reader: slot.reader(now_ms).map(|lease| lease.process_id),
            restart: self.lsn(&slot, slot.restart.bytes),
            confirmed: self.lsn(&slot, slot.confirmed),
            retained_bytes: slot.loss.map_or(end.saturating_sub(slot.restart.bytes), |_| 0),
            limit_bytes: self.limit_bytes,
            loss: slot.loss,
            name: slot.name,
            database_name: slot.database,
        };
        let live = self.all.iter().filter(|slot| !slot.is_over(now_ms));
        live.map(|slot| state(slot.clone().after_restores(restores))).collect()
    }
}
